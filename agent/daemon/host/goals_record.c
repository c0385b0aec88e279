#include "agent/daemon/host/goals_record.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "agent/core/goals_order.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/base/clock.h"
#include "lib/pb/pb.h"

#define GOALS_VERSION_FILE PATH_AGENT_STATE "/goals"
#define QUORUM_TIME_FILE PATH_RUN "/agent-quorum"
#define SELF_FENCE_GOAL_FILE PATH_RUN "/agent-self-fence"

#define FILE_BYTES 160
#define WRITE_AFTER_MS 200 /* new goals often need this disk themselves, for leases or the log, and a guest waits */

/* One write at a time; `again` if something newer has arrived meanwhile. */
struct goals_writer {
	uv_timer_t delay;
	uv_work_t work;
	struct agent *agent;
	char text[FILE_BYTES];
	int rc;
	struct err err;
	bool busy, again;
};

int goals_record_load_version(struct agent *a, struct err *err)
{
	struct buf text = {0};
	char cluster[64];
	uint64_t epoch, index;
	int rc;

	rc = path_make_dirs(PATH_AGENT_STATE, 0700, err);
	if (rc < 0)
		return rc;
	rc = atomic_file_read(GOALS_VERSION_FILE, FILE_BYTES, &text, err);
	if (rc == -ENOENT)
		return 0;
	if (rc == 0) {
		if (sscanf(buf_str(&text), "%63s %" SCNu64 " %" SCNu64, cluster, &epoch, &index) == 3) {
			str_set(&a->known_cluster, cluster);
			a->known_epoch = epoch;
			a->known_index = index;
		} else {
			rc = err_set(err, EINVAL,
				     GOALS_VERSION_FILE
				     ": is damaged; remove it if only the right clusterd can reach this host");
		}
	}
	buf_free(&text);
	return rc;
}

int goals_record_check_version(const struct agent *a, const Gantry__AgentGoals *goals, struct err *err)
{
	struct goals_order known = {a->known_cluster, a->known_epoch, a->known_index};

	if (!goals_order_is_stale(&known, goals))
		return 0;
	return err_set(err, ESTALE,
		       "goals of epoch %" PRIu64 " index %" PRIu64 " are older than those applied here (epoch %" PRIu64
		       " index %" PRIu64 "): this clusterd is behind",
		       goals->epoch, goals->index, a->known_epoch, a->known_index);
}

static void write_goals_version_file(uv_work_t *work)
{
	struct goals_writer *w = work->data;

	atomic_file_delete_leftovers(PATH_AGENT_STATE);
	w->rc = atomic_file_write(GOALS_VERSION_FILE, w->text, strlen(w->text), 0600, &w->err);
}

static void queue_goals_version_write(struct goals_writer *w);

static void on_goals_version_written(uv_work_t *work, int status)
{
	struct goals_writer *w = work->data;

	w->busy = false;
	if (w->rc < 0)
		log_warning("the newest goals could not be put on record: %s", w->err.text);
	if (w->again)
		queue_goals_version_write(w);
}

static void queue_goals_version_write(struct goals_writer *w)
{
	struct agent *a = w->agent;

	w->again = w->busy;
	if (w->busy)
		return;
	w->busy = true;
	snprintf(w->text, sizeof(w->text), "%s %" PRIu64 " %" PRIu64 "\n", a->known_cluster, a->known_epoch,
		 a->known_index);
	uv_queue_work(a->host.loop, &w->work, write_goals_version_file, on_goals_version_written);
}

static void on_goals_version_write_due(uv_timer_t *timer)
{
	queue_goals_version_write(timer->data);
}

/* The goals are applied without waiting for the write: it guards against a clusterd that is behind, which the log
 * already prevents, and the commit of a migration must not wait for this disk. */
void goals_record_save_version(struct agent *a, const Gantry__AgentGoals *goals)
{
	struct goals_writer *w = a->goals_writer;
	bool same = a->known_cluster && strcmp(a->known_cluster, goals->cluster_uuid) == 0 &&
		    a->known_epoch == goals->epoch && a->known_index == goals->index;

	if (same)
		return;
	str_set(&a->known_cluster, goals->cluster_uuid);
	a->known_epoch = goals->epoch;
	a->known_index = goals->index;
	if (!w) {
		w = a->goals_writer = mem_alloc(sizeof(*w));
		w->agent = a;
		uv_timer_init(a->host.loop, &w->delay);
		w->delay.data = w->work.data = w;
	}
	if (!uv_is_active((uv_handle_t *)&w->delay))
		uv_timer_start(&w->delay, on_goals_version_write_due, WRITE_AFTER_MS, 0);
}

/* /run is empty after a boot. */
void goals_record_load_self_fence(struct agent *a)
{
	struct selffence_record *r = &a->selffence_record;
	uint64_t now = clock_boot_ms();
	struct buf text = {0}, goal = {0};
	char *next;

	if (atomic_file_read(QUORUM_TIME_FILE, FILE_BYTES, &text, NULL) == 0 && text.len > 0) {
		r->confirmed_ms = strtoull(buf_str(&text), &next, 10);
		r->counted_ms = strtoull(next, &next, 10);
		r->renewed_ms = strtoull(next, &next, 10);
		a->heard_record_ms = strtoull(next, NULL, 10);
	}
	if (atomic_file_read(SELF_FENCE_GOAL_FILE, LIMIT_FRAME_BYTES, &goal, NULL) == 0)
		a->self_fence_goal = pb_unpack(&gantry__self_fence_goal__descriptor, goal.len, goal.data);
	buf_free(&text);
	buf_free(&goal);
	selffence_resume(&a->selffence, r, now);
	/* Without a record it is unknown what this host has accepted before its boot. */
	heartbeat_log_init(&a->heard, a->heard_record_ms && a->heard_record_ms < now ? a->heard_record_ms : now);
}

/* Written in place with a fixed length: a write within one page of a tmpfs is never torn. */
bool goals_record_save_self_fence(struct agent *a)
{
	struct selffence_record *r = &a->selffence_record;
	char text[FILE_BYTES];

	if (!selffence_update_record(&a->selffence, clock_boot_ms(), r) && a->heard_record_ms == a->heard.accepted_ms)
		return true;
	_cleanup_close_ int fd = open(QUORUM_TIME_FILE, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	int n = snprintf(text, sizeof(text), "%020" PRIu64 "\n%020" PRIu64 "\n%020" PRIu64 "\n%020" PRIu64 "\n",
			 r->confirmed_ms, r->counted_ms, r->renewed_ms, a->heard.accepted_ms);
	if (fd < 0 || pwrite(fd, text, (size_t)n, 0) != n) {
		log_warning("%s: the time of the last quorum could not be written: %s", QUORUM_TIME_FILE,
			    strerror(errno));
		return false;
	}
	a->heard_record_ms = a->heard.accepted_ms;
	return true;
}

void goals_record_save_self_fence_goal(struct agent *a, const Gantry__SelfFenceGoal *goal)
{
	struct buf packed = {0};
	struct err err;

	if (goal && a->self_fence_goal ? pb_equal(goal, a->self_fence_goal) : !goal && !a->self_fence_goal)
		return;
	gantry__self_fence_goal__free_unpacked(a->self_fence_goal, NULL);
	a->self_fence_goal = goal ? pb_clone(goal) : NULL;
	if (goal)
		pb_pack(goal, &packed);
	/* The next agent must not act on an outdated one. */
	if (!goal || atomic_file_write(SELF_FENCE_GOAL_FILE, packed.data, packed.len, 0600, &err) < 0)
		unlink(SELF_FENCE_GOAL_FILE);
	buf_free(&packed);
}
