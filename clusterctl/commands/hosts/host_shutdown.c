#include "clusterctl/commands/hosts/host_shutdown.h"

#include <errno.h>
#include <string.h>
#include <systemd/sd-daemon.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/paths.h"
#include "lib/cluster/guest/drain.h"
#include "lib/cluster/object_strings.h"
#include "lib/pb/pb.h"
#include "lib/rpc/rpc.h"

#define NO_QUORUM_MS 20000	 /* the quorum may return, and guests could still migrate */
#define NO_QUORUM_FENCED_MS 3000 /* if the self-fence is about to end them */
#define NO_PROGRESS_MS 600000
#define UNIT_MS 900000 /* TimeoutStopSec of gantry-domains.service */
#define AGENT_POLL_MS 250
#define AGENT_SILENT_MS 30000
#define AGENT_STUCK_MS 60000
static_assert(NO_PROGRESS_MS + 2 * CTL_REPLY_TIMEOUT_MS < UNIT_MS, "the agent is asked before systemd ends the guests");

/* Has no effect outside of a unit. */
static void extend_unit_timeout(void)
{
	sd_notifyf(0, "EXTEND_TIMEOUT_USEC=%llu", UNIT_MS * 1000ull);
}

/* ---- the cluster */

struct host_shutdown host_shutdown_begin(void)
{
	return (struct host_shutdown){.quorate_ms = clock_monotonic_ms(), .progress_ms = clock_monotonic_ms()};
}

/* Other hosts count, too: this one may be waiting for them. */
static bool is_going_down(const Gantry__CtlModel *m, const char *host)
{
	const Gantry__Host *h = view_find_host(m, host);

	return h && h->drain && h->drain->going_down;
}

static uint64_t hash_drain_progress(const Gantry__CtlModel *m)
{
	uint64_t hash = 0;

	for (size_t i = 0; i < m->model->n_domains; i++) {
		const Gantry__Domain *d = m->model->domains[i];

		if (!*d->host || !is_going_down(m, d->host))
			continue;
		hash += d->id;
		/* The leader limits the time of a shutdown. */
		if (d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPING && strcmp(d->stop_how, "shutdown") == 0 &&
		    clock_wall_ms() <
			    d->state_since_ms + drain_shutdown_ms(view_find_host(m, d->host)->drain->shutdown_s,
								  d->spec->memory_bytes))
			hash += clock_monotonic_ms();
	}
	for (size_t i = 0; i < m->model->n_tasks; i++) {
		const Gantry__Task *task = m->model->tasks[i];
		const Gantry__MigrationProgress *progress =
			task->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING && is_going_down(m, task->source)
				? view_find_task_progress(m, task)
				: NULL;

		hash += progress ? progress->transferred_bytes : 0;
	}
	return hash;
}

static bool is_self_fence_due(struct invocation *inv)
{
	Gantry__CtlStatus *status = NULL;
	struct err err;
	bool due = cmd_query_cluster_status(inv->client, &status, &err) == 0 && status->guests_end;

	gantry__ctl_status__free_unpacked(status, NULL);
	return due;
}

bool host_shutdown_waits_for_cluster(struct host_shutdown *s, struct invocation *inv, const Gantry__CtlModel *m)
{
	const uint64_t now = clock_monotonic_ms(), state = m && m->quorate ? hash_drain_progress(m) : s->state;

	if (m && m->quorate)
		s->quorate_ms = now;
	if (state != s->state) {
		s->state = state;
		s->progress_ms = now;
		extend_unit_timeout();
	}
	s->given_up = s->given_up || now - s->progress_ms >= NO_PROGRESS_MS || now - s->quorate_ms >= NO_QUORUM_MS ||
		      (now - s->quorate_ms >= NO_QUORUM_FENCED_MS && is_self_fence_due(inv));
	return !s->given_up;
}

/* ---- the agent */

struct agent_session {
	struct rpc_conn *conn; /* NULL: not connected */
	bool open;
	Gantry__HostShutdownStatus *status; /* the newest one; NULL: none yet */
	uint64_t heard_ms, progress_ms;
};

static void on_agent_open(struct rpc_conn *conn, void *data)
{
	((struct agent_session *)data)->open = true;
}

static void on_agent_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct agent_session *s = data;

	s->conn = NULL;
	s->open = false;
}

static void on_agent_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__AgentMessage *m = pb_unpack_bounded(&gantry__agent_message__descriptor, frame->len, frame->payload);
	struct agent_session *s = data;

	if (m && m->body_case == GANTRY__AGENT_MESSAGE__BODY_HOST_SHUTDOWN_STATUS) {
		const Gantry__HostShutdownStatus *now = m->host_shutdown_status;

		s->heard_ms = clock_monotonic_ms();
		if (now->n_domains && (!s->status || s->status->n_domains != now->n_domains)) {
			_cleanup_free_ char *names = strings_join_with_commas(now->domains, now->n_domains);

			fprintf(stderr, "shutting down: %s\n", names);
		}
		if (now->progresses) {
			s->progress_ms = s->heard_ms;
			extend_unit_timeout();
		}
		gantry__host_shutdown_status__free_unpacked(s->status, NULL);
		s->status = pb_clone(now);
	}
	gantry__agent_message__free_unpacked(m, NULL);
}

/* Connects again if the agent has restarted. */
static void request_shutdown(struct agent_session *s, uv_loop_t *loop, uint32_t shutdown_s)
{
	static const struct rpc_callbacks callbacks = {
		.on_open = on_agent_open, .on_frame = on_agent_frame, .on_close = on_agent_close};
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__HostShutdown request = GANTRY__HOST_SHUTDOWN__INIT;
	struct err err;

	request.shutdown_s = shutdown_s;
	message.body_case = GANTRY__AGENT_MESSAGE__BODY_HOST_SHUTDOWN;
	message.host_shutdown = &request;
	if (s->open)
		rpc_send_message(s->conn, FRAME_AGENT, &message.base);
	else if (!s->conn)
		rpc_connect_unix(loop, PATH_AGENT_SOCKET, 1u << FRAME_AGENT, &callbacks, s, &s->conn, &err);
}

static int check_agent_session(const struct agent_session *s, struct err *err)
{
	if (clock_monotonic_ms() - s->heard_ms >= AGENT_SILENT_MS)
		return err_set_status(err, ENOTCONN, STATUS(UNAVAILABLE),
				      "neither the cluster nor gantry-agent can shut the guests of this host down: see "
				      "'journalctl -u gantry-agent'");
	if (s->status && s->status->n_domains && clock_monotonic_ms() - s->progress_ms >= AGENT_STUCK_MS)
		return err_set_status(err, ETIMEDOUT, STATUS(TIMEOUT),
				      "the QEMU of %s does not exit: see 'journalctl -u gantry-agent'",
				      s->status->domains[0]);
	return 0;
}

int host_shutdown_by_agent(struct invocation *inv, uint32_t shutdown_s)
{
	struct agent_session s = {.heard_ms = clock_monotonic_ms(), .progress_ms = clock_monotonic_ms()};
	uv_loop_t *loop = ctl_client_get_event_loop(inv->client);
	int rc = 0;

	fprintf(stderr,
		"clusterctl: warning: the cluster cannot drain this host, so its agent shuts the guests down\n");
	inv->err = (struct err){0};
	while (rc == 0 && (!s.status || s.status->n_domains)) {
		request_shutdown(&s, loop, shutdown_s);
		rc = ctl_sleep(inv->client, AGENT_POLL_MS, &inv->err) ?: check_agent_session(&s, &inv->err);
	}
	if (s.conn)
		rpc_conn_abort(s.conn, "the shutdown has ended");
	while (s.conn)
		uv_run(loop, UV_RUN_ONCE);
	gantry__host_shutdown_status__free_unpacked(s.status, NULL);
	if (rc == 0 && inv->format == OUTPUT_TABLE && !inv->quiet)
		puts("this host has no guests any more, and may be switched off");
	return rc;
}
