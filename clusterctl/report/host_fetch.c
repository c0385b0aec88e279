/* Fetches the files of the hosts, several at a time: from a host's clusterd, or else from its agent. */
#include <errno.h>
#include <sys/param.h>

#include "clusterctl/report/report.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/rpc/report_program.h"
#include "lib/rpc/tls.h"
#include "proto/ctl.pb-c.h"

#define CONCURRENT_FETCHES 32
#define NAMES_BYTES (LIMIT_BUG_REPORT_HOST_FILES * 1024) /* what a host may send besides the data of its files */

struct host_result {
	Gantry__BugReportFiles *files; /* NULL: see failures */
	struct buf failures;
};

struct fetcher {
	const struct report_host *hosts;
	struct host_result *results;
	size_t next, n;
	Gantry__HostFilesRequest request;
	uint64_t deadline_ms;
	struct tls_context *tls; /* NULL: see tls_err */
	struct err tls_err;
};

/* Works on one host after the other. */
struct fetch {
	struct fetcher *fetcher;
	uv_timer_t timer;
	const struct report_host *host;
	struct host_result *result;
	bool from_agent;
	struct rpc_conn *conn;
	struct buf packed;
	bool complete;
	struct err err;
};

static void begin_attempt(uv_timer_t *timer);

static void fetch_next_host(struct fetch *f)
{
	f->from_agent = false;
	if (f->fetcher->next == f->fetcher->n) {
		uv_close((uv_handle_t *)&f->timer, NULL);
		return;
	}
	f->host = &f->fetcher->hosts[f->fetcher->next];
	f->result = &f->fetcher->results[f->fetcher->next++];
	uv_timer_start(&f->timer, begin_attempt, 0, 0);
}

/* err: the reason of a failure, unless an earlier one is known; may be NULL. */
static void end_attempt(void *data, const struct err *err)
{
	struct fetch *f = data;
	const char *reason = *f->err.text ? f->err.text : err ? err->text : "its reply is invalid";

	if (f->complete)
		f->result->files =
			pb_unpack_bounded(&gantry__bug_report_files__descriptor, f->packed.len, f->packed.data);
	buf_free(&f->packed);
	f->conn = NULL;
	if (!f->result->files && f->host->addresses && !f->from_agent) {
		buf_printf(&f->result->failures, "clusterd: %s; agent: ", reason);
		f->from_agent = true;
		uv_timer_start(&f->timer, begin_attempt, 0, 0);
		return;
	}
	if (!f->result->files)
		buf_printf(&f->result->failures, "%s", reason);
	fetch_next_host(f);
}

static void abort_attempt(struct fetch *f, const char *reason)
{
	err_set(&f->err, EIO, "%s", reason);
	if (f->conn)
		rpc_conn_abort(f->conn, NULL);
}

static void on_attempt_timeout(uv_timer_t *timer)
{
	abort_attempt(timer->data, "it has not replied in time");
}

static void on_host_part(void *data, Gantry__BugReportPart *part)
{
	struct fetch *f = data;

	if (f->packed.len + part->data.len > f->fetcher->request.max_bytes + NAMES_BYTES) {
		abort_attempt(f, "it sends more than was requested");
		return;
	}
	buf_append(&f->packed, part->data.data, part->data.len);
	f->complete = part->last;
	if (f->complete && f->conn)
		rpc_conn_close(f->conn, NULL);
}

static void on_clusterd_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__CtlMessage *m = pb_unpack_bounded(&gantry__ctl_message__descriptor, frame->len, frame->payload);

	if (m && m->body_case == GANTRY__CTL_MESSAGE__BODY_BUG_REPORT_PART)
		on_host_part(data, m->bug_report_part);
	else
		abort_attempt(data, m && m->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR ? m->error->text : "");
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void on_agent_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__AgentMessage *m = pb_unpack_bounded(&gantry__agent_message__descriptor, frame->len, frame->payload);

	if (m && m->body_case == GANTRY__AGENT_MESSAGE__BODY_BUG_REPORT_PART)
		on_host_part(data, m->bug_report_part);
	else
		abort_attempt(data, m && m->body_case == GANTRY__AGENT_MESSAGE__BODY_ERROR ? m->error->text : "");
	gantry__agent_message__free_unpacked(m, NULL);
}

static void on_host_open(struct rpc_conn *conn, void *data)
{
	Gantry__AgentMessage to_agent = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__CtlMessage to_clusterd = GANTRY__CTL_MESSAGE__INIT;
	struct fetch *f = data;

	to_agent.body_case = GANTRY__AGENT_MESSAGE__BODY_HOST_FILES;
	to_clusterd.body_case = GANTRY__CTL_MESSAGE__BODY_HOST_FILES;
	to_agent.host_files = to_clusterd.host_files = &f->fetcher->request;
	if (f->from_agent)
		rpc_send_message(conn, FRAME_AGENT, &to_agent.base);
	else
		rpc_send_message(conn, FRAME_CTL, &to_clusterd.base);
}

static void on_host_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	end_attempt(data, rc < 0 ? err : NULL);
}

static int connect_to_host(struct fetch *f)
{
	static const struct {
		int port;
		enum frame_kind kind;
		struct rpc_callbacks callbacks;
	} daemons[] = {
		{PORT_CTL,
		 FRAME_CTL,
		 {.on_open = on_host_open, .on_frame = on_clusterd_frame, .on_close = on_host_close}},
		{PORT_MIGRATION,
		 FRAME_AGENT,
		 {.on_open = on_host_open, .on_frame = on_agent_frame, .on_close = on_host_close}},
	};
	const typeof(*daemons) *to = &daemons[f->from_agent];

	if (!f->fetcher->tls)
		return err_set(&f->err, EACCES, "%s", f->fetcher->tls_err.text);
	if (clock_monotonic_ms() + REPORT_HOST_MS > f->fetcher->deadline_ms)
		return err_set(&f->err, ETIMEDOUT, "the time is up: choose fewer hosts");
	uv_update_time(f->timer.loop);
	uv_timer_start(&f->timer, on_attempt_timeout, REPORT_HOST_MS, 0);
	return rpc_connect_tls(f->timer.loop, f->host->addresses, to->port, f->fetcher->tls, f->host->name,
			       LIMIT_RPC_HANDSHAKE_MS, 1u << to->kind, &to->callbacks, f, &f->conn, &f->err);
}

/* This host's files need no daemon. They get a process of their own, because its disk may hang. */
static void begin_attempt(uv_timer_t *timer)
{
	struct fetch *f = timer->data;
	const struct report_program_options local = {
		.host = &f->fetcher->request, .on_part = on_host_part, .on_end = end_attempt, .data = f};
	struct report_program *program;

	f->complete = false;
	f->err = (struct err){0};
	if ((f->host->addresses ? connect_to_host(f) : report_program_start(timer->loop, &local, &program, &f->err)) <
	    0)
		end_attempt(f, NULL);
}

void report_fetch_hosts(struct report_archive *archive, const struct report_host *hosts, size_t n, uint32_t since_s,
			uint64_t deadline_ms)
{
	_cleanup_free_ struct host_result *results = mem_alloc((n + 1) * sizeof(*results));
	struct fetcher fetcher = {.hosts = hosts,
				  .results = results,
				  .n = n,
				  .request = GANTRY__HOST_FILES_REQUEST__INIT,
				  .deadline_ms = deadline_ms};
	struct fetch fetches[CONCURRENT_FETCHES];

	fetcher.request.since_s = since_s;
	fetcher.request.max_bytes = (uint32_t)MIN(LIMIT_BUG_REPORT_TEXT_BYTES / MAX(n, 1), LIMIT_BUG_REPORT_HOST_BYTES);
	(void)tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &fetcher.tls, &fetcher.tls_err);
	for (struct fetch *f = fetches; f < fetches + CONCURRENT_FETCHES; f++) {
		*f = (struct fetch){.fetcher = &fetcher, .timer.data = f};
		uv_timer_init(uv_default_loop(), &f->timer);
		fetch_next_host(f);
	}
	uv_run(uv_default_loop(), UV_RUN_DEFAULT);
	tls_context_free(fetcher.tls);
	/* Only now: compressing takes seconds, and daemons drop a peer that does not read. */
	for (size_t i = 0; i < n; i++) {
		_cleanup_free_ char *directory = str_printf("hosts/%s", hosts[i].name);

		if (results[i].files)
			report_archive_add_files(archive, directory, results[i].files);
		else
			report_archive_note_missing(archive, directory, buf_str(&results[i].failures));
		gantry__bug_report_files__free_unpacked(results[i].files, NULL);
		buf_free(&results[i].failures);
	}
}
