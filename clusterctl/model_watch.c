#include "clusterctl/model_watch.h"

#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"

#define LOOK_EVERY_MS 500

static int left(const struct model_watch *w, int rc)
{
	fprintf(stderr, "clusterctl: %s\n", w->left);
	return rc;
}

int model_watch(struct invocation *inv, const struct model_watch *w)
{
	uint64_t until_ms = inv->timeout_s ? clock_monotonic_ms() + inv->timeout_s * 1000ull : UINT64_MAX;
	_cleanup_free_ char *said = str_dup("");

	for (;;) {
		Gantry__CtlModel *m = NULL;
		int rc = w->kinds ? cmd_model_lists(inv, w->kinds, &m) : cmd_model(inv, &m);
		if (rc < 0)
			return rc == -EINTR ? left(w, 130) : rc;
		char *now = w->progress(w->data, m);
		if (!now)
			rc = w->over(w->data, inv, m);
		gantry__ctl_model__free_unpacked(m, NULL);
		if (!now)
			return rc;
		if (strcmp(now, said) != 0 && inv->progress != PROGRESS_NONE && !inv->quiet)
			fprintf(stderr, "%s\n", now);
		free(said);
		said = now;
		if (clock_monotonic_ms() >= until_ms)
			return left(w, STATUS(TIMEOUT));
		if (ctl_pause(inv->client, LOOK_EVERY_MS, &inv->err) == -EINTR)
			return left(w, 130);
	}
}
