#include "clusterctl/model_watch.h"

#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"

#define POLL_MS 500
#define UNAVAILABLE_POLLS_MAX 60

static int print_wait_interrupted_message(const struct model_watch *w, int rc)
{
	fprintf(stderr, "clusterctl: %s\n", w->left);
	return rc;
}

/* A host that changes its role knows no token until it has the cluster's state again. */
static int fetch_watched_state(struct invocation *inv, const struct model_watch *w, uint64_t until_ms,
			       Gantry__CtlModel **ret)
{
	for (unsigned polls = 0;; polls++) {
		int rc = w->kinds ? cmd_fetch_objects(inv, w->kinds, ret) : cmd_fetch_cluster_state(inv, ret);

		if (rc != -EREMOTEIO || inv->err.status != STATUS(UNAVAILABLE) || polls == UNAVAILABLE_POLLS_MAX ||
		    clock_monotonic_ms() >= until_ms)
			return rc;
		inv->err = (struct err){0};
		rc = ctl_sleep(inv->client, POLL_MS, &inv->err);
		if (rc < 0)
			return rc;
	}
}

int model_watch_poll_until_done(struct invocation *inv, const struct model_watch *w)
{
	uint64_t until_ms = inv->timeout_s ? clock_monotonic_ms() + inv->timeout_s * 1000ull : UINT64_MAX;
	_cleanup_free_ char *printed = str_dup("");

	for (;;) {
		Gantry__CtlModel *m = NULL;
		int rc = fetch_watched_state(inv, w, until_ms, &m);
		if (rc < 0)
			return rc == -EINTR ? print_wait_interrupted_message(w, 130) : rc;
		char *now = w->progress(w->data, m);
		if (!now)
			rc = w->over(w->data, inv, m);
		gantry__ctl_model__free_unpacked(m, NULL);
		if (!now)
			return rc;
		if (strcmp(now, printed) != 0 && inv->progress != PROGRESS_NONE && !inv->quiet)
			fprintf(stderr, "%s\n", now);
		free(printed);
		printed = now;
		if (clock_monotonic_ms() >= until_ms)
			return print_wait_interrupted_message(w, STATUS(TIMEOUT));
		if (ctl_sleep(inv->client, POLL_MS, &inv->err) == -EINTR)
			return print_wait_interrupted_message(w, 130);
	}
}
