#include "clusterd/daemon/audit/audit_log.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "clusterd/daemon/audit/audit_entry.h"
#include "clusterd/daemon/audit/audit_syslog.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

#define BATCH_DELAY_MS 200 /* entries share a transaction, because the replicated log needs the same disk */
#define RETRY_MS 5000	   /* of the entry that names a gap */
#define CLEANUP_MS 60000
#define CLEANUPS_PER_EXPIRY 60		/* not at the start, when the clock may still be wrong */
#define DEFERRED_DETAILS_MAX_BYTES 2048 /* a larger command is described at once, so that the queue stays small */
#define KINDS 8				/* of refusals: see audit_rate_limit_class() */

struct job {
	struct job *next;
	int (*run)(struct audit_db *db, void *data, struct err *err);
	void (*done)(void *data, int rc, const struct err *err);
	void *data;
};

/* A command whose entry is in the queue. The worker adds the details, which cost more than applying the command. */
struct pending_details {
	struct pending_details *next;
	Gantry__Command *command;
	Gantry__AuditEntry *entry;
};

/* The limit of one kind of refusals. */
struct refusals {
	uint64_t free_ms;	  /* from this time of the loop on, a whole row may be recorded again */
	Gantry__AuditEntry *held; /* the newest one that was only counted */
};

/* A screenshot that has an entry. */
struct screenshot {
	char *key;	   /* who has taken it of which domain */
	uint64_t until_ms; /* time of the loop */
};

/* What the worker does in one turn. The loop does not touch it meanwhile. */
struct write_batch {
	Gantry__AuditPage *batch;
	struct pending_details *undescribed;
	uint64_t lost; /* to be noted before the batch */
	struct job *job;
	int write_rc, job_rc, syslog_rc;
	struct err write_err, job_err;
	struct audit_log_state state; /* heads NULL: not known */
};

struct audit_log {
	uv_loop_t *loop;
	struct audit_log_options options;
	struct audit_db *db; /* the worker's; NULL: not open */
	uv_work_t work;
	bool busy;
	struct write_batch turn;
	Gantry__AuditPage *queue;
	struct pending_details *undescribed;
	struct job *jobs;
	struct refusals refusals[KINDS];
	struct screenshot screenshots[LIMIT_AUDIT_LOG_SCREENSHOTS];
	uint64_t lost; /* entries that were not written, and that no entry tells of yet */
	struct err why_lost;
	bool syslog_hangs;
	struct audit_log_state state;
	uv_timer_t gather, tidy;
	unsigned tidies;
	void (*on_closed)(void *data); /* not NULL: it is being closed */
	void *closed_data;
};

/* ---- the worker */

/* Waits for a syslog that hangs only once in a turn. */
static void send_audit_entry_to_syslog(struct audit_log *log, const Gantry__AuditEntry *e, const char *hash)
{
	if (!log->turn.syslog_rc)
		log->turn.syslog_rc = audit_syslog_send(log->options.syslog, e, hash);
}

static void on_audit_entry_appended(void *data, const Gantry__AuditEntry *e, const char *hash)
{
	struct audit_log *log = data;

	log->turn.state.appended++;
	send_audit_entry_to_syslog(log, e, hash);
}

static void add_audit_entry_details(struct pending_details *list)
{
	for (struct pending_details *next; list; list = next) {
		next = list->next;
		audit_entry_add_details(list->entry, list->command);
		gantry__command__free_unpacked(list->command, NULL);
		free(list);
	}
}

static void write_audit_batch(uv_work_t *request)
{
	struct audit_log *log = request->data;
	struct write_batch *t = &log->turn;

	add_audit_entry_details(TAKE_PTR(t->undescribed));
	if (log->db && audit_db_is_read_only(log->db))
		audit_db_close(TAKE_PTR(log->db));
	if (!log->db)
		t->write_rc = audit_db_open(log->options.path, log->options.host, on_audit_entry_appended, log,
					    &log->db, &t->write_err);
	if (log->db && t->batch->n_entries)
		t->write_rc = audit_db_add(log->db, t->batch->entries, t->batch->n_entries, &t->write_err);
	for (size_t i = 0; t->write_rc < 0 && i < t->batch->n_entries; i++) {
		const Gantry__AuditEntry *e = t->batch->entries[i];

		if (e->by && strcmp(e->by->host, log->options.host) == 0)
			send_audit_entry_to_syslog(log, e, "");
	}
	if (!log->db) {
		t->job_rc = t->write_rc;
		t->job_err = t->write_err;
		return;
	}
	if (t->job)
		t->job_rc = t->job->run(log->db, t->job->data, &t->job_err);
	t->state.heads = PB_NEW(Gantry__AuditFetch, gantry__audit_fetch__init);
	audit_db_chain_heads(log->db, t->state.heads, &t->state.waiting, NULL);
}

/* ---- turns */

static void schedule_audit_batch(struct audit_log *log);

static void count_lost_audit_entries(struct audit_log *log, uint64_t n, const char *why)
{
	if (!log->lost && n)
		log_error("the audit log loses entries: %s", why);
	log->lost += n;
	err_set(&log->why_lost, EIO, "%s", why);
}

static void on_audit_batch_written(uv_work_t *request, int status)
{
	struct audit_log *log = request->data;
	struct write_batch *t = &log->turn;

	if (t->write_rc < 0)
		count_lost_audit_entries(log, t->batch->n_entries - (t->lost > 0), t->write_err.text);
	else
		log->lost -= t->lost;
	if (t->syslog_rc == -EAGAIN && !log->syslog_hangs)
		log_warning("syslog takes no messages, and misses entries of the audit log");
	if (t->state.appended)
		log->syslog_hangs = t->syslog_rc == -EAGAIN;
	if (t->state.heads) {
		gantry__audit_fetch__free_unpacked(log->state.heads, NULL);
		t->state.appended += log->state.appended;
		log->state = t->state;
	}
	gantry__audit_page__free_unpacked(t->batch, NULL);
	if (t->job)
		t->job->done(t->job->data, t->job_rc, &t->job_err);
	free(t->job);
	log->busy = false;
	schedule_audit_batch(log);
}

static char *describe_lost_audit_entries(const struct audit_log *log)
{
	return str_printf("%s could not write %" PRIu64 " entries: %s", log->options.host, log->lost,
			  log->why_lost.text);
}

static void begin_audit_batch(struct audit_log *log)
{
	log->turn = (struct write_batch){.batch = log->queue, .job = log->jobs, .lost = log->lost};
	log->turn.undescribed = TAKE_PTR(log->undescribed);
	log->queue = PB_NEW(Gantry__AuditPage, gantry__audit_page__init);
	log->jobs = log->jobs ? log->jobs->next : NULL;
	if (log->lost) {
		Gantry__AuditEntry *note = audit_entry_new(NULL, "audit_gap", clock_wall_ms());
		_cleanup_free_ char *text = describe_lost_audit_entries(log);

		audit_entry_set_outcome(note, STATUS(FAILED), text);
		PB_INSERT(log->turn.batch, entries, 0, note);
	}
	uv_timer_stop(&log->gather);
	log->busy = true;
	uv_queue_work(log->loop, &log->work, write_audit_batch, on_audit_batch_written);
}

static void on_audit_batch_timer(uv_timer_t *timer)
{
	begin_audit_batch(timer->data);
}

static void on_audit_batch_timer_closed(uv_handle_t *handle)
{
	struct audit_log *log = handle->data;
	void (*on_closed)(void *) = log->on_closed;
	void *data = log->closed_data;

	audit_db_close(log->db);
	gantry__audit_page__free_unpacked(log->queue, NULL);
	gantry__audit_fetch__free_unpacked(log->state.heads, NULL);
	for (size_t i = 0; i < ARRAY_SIZE(log->screenshots); i++)
		free(log->screenshots[i].key);
	free(log);
	on_closed(data);
}

static void on_audit_cleanup_timer_closed(uv_handle_t *handle)
{
	uv_close((uv_handle_t *)&((struct audit_log *)handle->data)->gather, on_audit_batch_timer_closed);
}

static void schedule_audit_batch(struct audit_log *log)
{
	uint64_t delay_ms = log->queue->n_entries ? BATCH_DELAY_MS : RETRY_MS;

	if (log->busy)
		return;
	if (log->jobs || (log->on_closed && log->queue->n_entries)) {
		begin_audit_batch(log);
	} else if (log->on_closed) {
		uv_timer_stop(&log->gather);
		uv_close((uv_handle_t *)&log->tidy, on_audit_cleanup_timer_closed);
	} else if ((log->queue->n_entries || log->lost) &&
		   (!uv_is_active((uv_handle_t *)&log->gather) || uv_timer_get_due_in(&log->gather) > delay_ms)) {
		uv_timer_start(&log->gather, on_audit_batch_timer, delay_ms, 0);
	}
}

void audit_log_queue_job(struct audit_log *log, int (*run)(struct audit_db *db, void *data, struct err *err),
			 void (*done)(void *data, int rc, const struct err *err), void *data)
{
	struct job **end = &log->jobs;

	while (*end)
		end = &(*end)->next;
	*end = mem_alloc(sizeof(**end));
	**end = (struct job){.run = run, .done = done, .data = data};
	schedule_audit_batch(log);
}

/* ---- entries */

static void enqueue_audit_entry(struct audit_log *log, Gantry__AuditEntry *e)
{
	if (log->queue->n_entries >= LIMIT_AUDIT_LOG_QUEUE) {
		count_lost_audit_entries(log, 1, "its disk is too slow");
		gantry__audit_entry__free_unpacked(e, NULL);
		return;
	}
	PB_APPEND(log->queue, entries, e);
	schedule_audit_batch(log);
}

/* Strangers cannot use up the limit for wrong passwords of users by other requests, nor that for logged-in users. */
static size_t audit_rate_limit_class(const Gantry__AuditEntry *e)
{
	if (!*e->by->user)
		return 0;
	return strcmp(e->action, "login") == 0 ? 1 : 2 + str_hash(e->by->user) % (KINDS - 2);
}

/* Records the held refusal if the limit allows it. */
static void flush_rate_limited_audit_entry(struct audit_log *log, struct refusals *r)
{
	uint64_t now_ms = uv_now(log->loop), free_ms = r->free_ms > now_ms ? r->free_ms : now_ms;

	if (!r->held || free_ms - now_ms > (LIMIT_AUDIT_LOG_REFUSALS - 1ull) * LIMIT_AUDIT_LOG_REFUSAL_MS)
		return;
	r->free_ms = free_ms + LIMIT_AUDIT_LOG_REFUSAL_MS;
	enqueue_audit_entry(log, TAKE_PTR(r->held));
}

/* The console's preview takes a screenshot every few seconds. Like an open display, it gets one entry. */
static bool is_repeated_screenshot(struct audit_log *log, const Gantry__AuditEntry *e)
{
	struct screenshot *oldest = log->screenshots;
	_cleanup_free_ char *key = NULL;

	if (e->outcome != GANTRY__AUDIT_OUTCOME__AUDIT_OUTCOME_OK || strcmp(e->action, "domain_screenshot") != 0)
		return false;
	key = str_printf("%s\n%s\n%s\n%s", e->by->user, e->by->token, e->by->address, e->object);
	for (struct screenshot *s = log->screenshots; s < log->screenshots + ARRAY_SIZE(log->screenshots); s++) {
		if (s->until_ms > uv_now(log->loop) && strcmp(s->key, key) == 0)
			return true;
		if (s->until_ms < oldest->until_ms)
			oldest = s;
	}
	free(oldest->key);
	*oldest = (struct screenshot){TAKE_PTR(key), uv_now(log->loop) + LIMIT_AUDIT_LOG_SCREENSHOT_MS};
	return false;
}

void audit_log_add(struct audit_log *log, Gantry__AuditEntry *e)
{
	struct refusals *r = &log->refusals[audit_rate_limit_class(e)];

	if (is_repeated_screenshot(log, e)) {
		gantry__audit_entry__free_unpacked(e, NULL);
		return;
	}
	if (e->outcome == GANTRY__AUDIT_OUTCOME__AUDIT_OUTCOME_OK || e->log_index) {
		enqueue_audit_entry(log, e);
		return;
	}
	e->omitted = r->held ? r->held->omitted + 1 : 0;
	gantry__audit_entry__free_unpacked(r->held, NULL);
	r->held = e;
	flush_rate_limited_audit_entry(log, r);
}

void audit_log_add_command(struct audit_log *log, uint64_t index, const uint8_t *command, size_t len,
			   const Gantry__CommandResult *result, bool own_only)
{
	/* A request that a client has repeated gets the first result again. */
	Gantry__Command *c = result->log_index == index ? gantry__command__unpack(NULL, len, command) : NULL;

	/* A restart applies commands again whose entries may have expired. */
	if (c && c->by && (!own_only || strcmp(c->by->host, log->options.host) == 0) &&
	    c->time_ms + LIMIT_AUDIT_LOG_DAYS * 86400000ull > clock_wall_ms()) {
		Gantry__AuditEntry *e = audit_entry_of_command(c);

		audit_entry_set_outcome(e, result->status, result->text);
		e->task = result->task_id;
		e->log_index = index;
		if (len > DEFERRED_DETAILS_MAX_BYTES || log->queue->n_entries >= LIMIT_AUDIT_LOG_QUEUE) {
			audit_entry_add_details(e, c);
		} else {
			struct pending_details u = {.next = log->undescribed, .command = TAKE_PTR(c), .entry = e};

			log->undescribed = mem_dup(&u, sizeof(u));
		}
		enqueue_audit_entry(log, e);
	}
	gantry__command__free_unpacked(c, NULL);
}

const struct audit_log_state *audit_log_state(const struct audit_log *log)
{
	return &log->state;
}

void audit_log_describe_gaps(const struct audit_log *log, char ***list, size_t *n)
{
	_cleanup_free_ char *lost = log->lost ? describe_lost_audit_entries(log) : NULL, *counted = NULL;
	uint64_t held = 0;

	for (size_t i = 0; i < KINDS; i++)
		held += log->refusals[i].held ? log->refusals[i].held->omitted + 1 : 0;
	if (held) {
		counted = str_printf("%s has only counted %" PRIu64 " recent refusals, because there were too many",
				     log->options.host, held);
		pb_string_append(list, n, counted);
	}
	if (lost)
		pb_string_append(list, n, lost);
}

/* ---- beginning and end */

static int expire_audit_entries(struct audit_db *db, void *data, struct err *err)
{
	return audit_db_expire(db, clock_wall_ms(), err);
}

static void on_audit_entries_expired(void *data, int rc, const struct err *err)
{
	if (rc < 0)
		log_warning("old entries of the audit log were not deleted: %s", err->text);
}

static void on_audit_cleanup_timer(uv_timer_t *timer)
{
	struct audit_log *log = timer->data;

	for (size_t i = 0; i < KINDS; i++)
		flush_rate_limited_audit_entry(log, &log->refusals[i]);
	if (++log->tidies % CLEANUPS_PER_EXPIRY == 0)
		audit_log_queue_job(log, expire_audit_entries, on_audit_entries_expired, NULL);
}

struct audit_log *audit_log_new(uv_loop_t *loop, const struct audit_log_options *options)
{
	struct audit_log *log = mem_alloc(sizeof(*log));

	log->loop = loop;
	log->options = *options;
	log->queue = PB_NEW(Gantry__AuditPage, gantry__audit_page__init);
	log->state.heads = PB_NEW(Gantry__AuditFetch, gantry__audit_fetch__init);
	uv_timer_init(loop, &log->gather);
	uv_timer_init(loop, &log->tidy);
	log->work.data = log->gather.data = log->tidy.data = log;
	uv_timer_start(&log->tidy, on_audit_cleanup_timer, CLEANUP_MS, CLEANUP_MS);
	begin_audit_batch(log); /* reads the heads */
	return log;
}

void audit_log_close(struct audit_log *log, void (*on_closed)(void *data), void *data)
{
	for (size_t i = 0; i < KINDS; i++)
		if (log->refusals[i].held)
			enqueue_audit_entry(log, TAKE_PTR(log->refusals[i].held));
	log->on_closed = on_closed;
	log->closed_data = data;
	uv_timer_stop(&log->tidy);
	schedule_audit_batch(log);
}

const char *audit_log_failure(const struct audit_log *log)
{
	return log->lost ? log->why_lost.text : log->syslog_hangs ? "syslog takes no messages" : NULL;
}
