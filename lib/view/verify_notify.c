/* The part of `cluster verify` about notifications: targets that get no messages. */
#include "lib/view/cluster_verify.h"
#include "lib/base/buf.h"

void verify_notify(const struct verify_input *in, struct findings *out)
{
	for (size_t i = 0; i < in->m->model->n_notify_targets; i++) {
		const Gantry__NotifyTarget *t = in->m->model->notify_targets[i];

		if (t->progress && t->progress->failing_ms)
			findings_add(out, GANTRY__EVENT_SEVERITY__EVENT_ERROR, "notify-failing",
				     str_printf("notification %s", t->name),
				     str_printf("repair the server or the target; 'clusterctl notify test %s' tries it",
						t->name),
				     "%u message%s cannot be delivered: %s", t->progress->waiting,
				     t->progress->waiting == 1 ? "" : "s", t->progress->reason);
	}
}
