#include "agent/daemon/guest/guest_agent.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/core/guest_clock.h"
#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_logs.h"
#include "agent/daemon/guest/guest_thaw.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/qga_addresses.h"
#include "hypervisor/qemu/qga_parser.h"

#define CONNECT_AGAIN_MS 5000
#define GUEST_AGENT_CHUNK_BYTES 4096
#define GUEST_AGENT_READ_BYTES (64u << 10)
#define THAW_AGAIN_MS 1000
#define ADDRESSES_EVERY_MS 30000
#define ADDRESSES_EARLY 12 /* the first questions come with each sign of life, while the guest sets its network up */

struct guest_agent {
	struct domain *domain; /* NULL after the domain has detached it; freed when the pipe is closed */
	uv_pipe_t pipe;
	uv_connect_t connect;
	bool up, failed, open;
	uint32_t first_id, last_id;
	uint64_t requested_at_ms;
	size_t budget; /* bytes that may still be read before the next question */
	struct qga_parser parser;
	struct {
		char *serial; /* NULL: no question */
		struct buf line;
		enum qga_disk result;
		char *where;
	} disk;
	/* Answers do not name their question. So one about addresses or the clock is followed by a question for a sign
	 * of life, and all lines up to that answer belong to it: its list is not one of file systems, and its error
	 * refuses no freeze. */
	bool query_open;
	struct {
		struct buf line;
		unsigned count;
		uint64_t requested_ms;
		struct qga_addresses result;
	} addresses;
	char chunk[GUEST_AGENT_CHUNK_BYTES];
};

/* The guest agent's port, whether the agent answers, and whether it has frozen the file systems. */
struct port {
	struct guest_agent *agent;
	struct guest_watch watch;
	struct {
		enum guest_freeze is;
		bool thaws;		  /* until the guest says that they are thawed */
		uint64_t requested_ms;	  /* the last time */
		struct guest_thaw *guard; /* while `is` is not NONE */
	} freeze;
	struct guest_clock clock;
	bool clock_known; /* what this QEMU has begun with was looked at */
};

DOMAIN_PART_DATA(struct port, port_of, guest_agent)

struct guest_watch *guest_agent_liveness(const struct domain *d)
{
	return &port_of(d)->watch;
}

static void clear_fsinfo_query(struct guest_agent *ga)
{
	free(ga->disk.serial);
	free(ga->disk.where);
	buf_free(&ga->disk.line);
	memset(&ga->disk, 0, sizeof(ga->disk));
}

static void guest_agent_on_closed(uv_handle_t *handle)
{
	struct guest_agent *ga = handle->data;

	clear_fsinfo_query(ga);
	buf_free(&ga->addresses.line);
	free(ga);
}

/* Lines are collected only while a question about a disk is open. */
static void parse_fsinfo_reply(struct guest_agent *ga, const char *bytes, size_t n)
{
	while (n > 0 && ga->disk.serial && ga->disk.result == QGA_DISK_PENDING) {
		const char *end = memchr(bytes, '\n', n);
		size_t part = end ? (size_t)(end - bytes) : n;

		if (ga->disk.line.len + part <= LIMIT_QGA_DISKS_BYTES)
			buf_append(&ga->disk.line, bytes, part);
		if (!end)
			return;
		ga->disk.result = qga_disk_parse_mounts(buf_str(&ga->disk.line), ga->disk.line.len, ga->disk.serial,
							&ga->disk.where);
		buf_free(&ga->disk.line);
		bytes += part + 1;
		n -= part + 1;
		if (ga->disk.result != QGA_DISK_PENDING)
			host_schedule_reconcile(ga->domain->host);
	}
}

static void clear_fsfreeze_state(struct domain *d)
{
	struct port *port = port_of(d);

	if (port->freeze.guard)
		guest_thaw_disarm_failsafe(port->freeze.guard);
	memset(&port->freeze, 0, sizeof(port->freeze));
	host_schedule_reconcile(d->host);
}

static void on_fsfreeze_status(struct domain *d, enum qga_freeze status)
{
	struct port *port = port_of(d);

	if (port->freeze.is == GUEST_FREEZE_NONE || status == QGA_FREEZE_UNKNOWN)
		return;
	if (status == QGA_FREEZE_THAWED || (status == QGA_FREEZE_REFUSED && port->freeze.is == GUEST_FREEZE_REQUESTED))
		clear_fsfreeze_state(d);
	else if (status == QGA_FREEZE_FROZEN)
		port->freeze.is = GUEST_FREEZE_DONE;
	host_schedule_reconcile(d->host);
}

/* ---- the guest's clock */

/* The file exists while the clock has to be checked, for the next agent. Owner: caller. */
static char *clock_marker_path(const struct domain *d)
{
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid);

	return str_printf("%s/stood-still", run_dir);
}

static void on_guest_standstill(struct domain *d, json_t *event_data)
{
	struct guest_clock *clock = &port_of(d)->clock;

	if (clock->next == GUEST_CLOCK_IDLE) {
		_cleanup_free_ char *path = clock_marker_path(d);

		/* Without the file only a restart of the agent loses the check. */
		(void)atomic_file_write(path, "", 0, 0600, NULL);
	}
	guest_clock_on_standstill(clock);
}

static void end_clock_check(struct domain *d)
{
	_cleanup_free_ char *path = clock_marker_path(d);

	port_of(d)->clock = (struct guest_clock){0};
	unlink(path);
}

/* A guest has also stood still if its memory has come from elsewhere, or if the event was missed. */
static void reconcile_guest_clock(struct domain *d)
{
	struct port *port = port_of(d);
	bool stood_still = d->life.actual == ACTUAL_PAUSED;

	if (!port->clock_known) {
		_cleanup_free_ char *path = clock_marker_path(d);

		stood_still |= d->life.run.incoming || d->life.run.from_image || access(path, F_OK) == 0;
		port->clock_known = true;
	}
	if (stood_still)
		on_guest_standstill(d, NULL);
	else if (port->clock.next != GUEST_CLOCK_IDLE && (d->life.goal ? d->life.goal->spec : d->spec)->no_clock_sync)
		end_clock_check(d);
}

static void on_guest_query_reply(struct guest_agent *ga)
{
	struct domain *d = ga->domain;
	struct guest_clock *clock = &port_of(d)->clock;

	if (!clock->sent)
		return;
	if (!guest_clock_on_reply(clock, clock_wall_ms(), ga->parser.time_ms, d->spec->rtc_offset_s))
		log_guest(d, warning, "domain %s: its clock may be behind: its guest agent %s", d->name,
			  ga->parser.time_ms ? "does not set it, or answers too slowly" : "does not tell the time");
	if (clock->next == GUEST_CLOCK_SET || clock->next == GUEST_CLOCK_SET_FROM_RTC)
		log_guest(d, info, "domain %s: its clock differs by %.1f s, and is set", d->name,
			  (double)(ga->parser.time_ms - (int64_t)clock->sent_ms) / 1000);
	if (clock->next == GUEST_CLOCK_IDLE)
		end_clock_check(d);
	host_schedule_reconcile(d->host);
}

/* ---- answers */

/* Returns whether the bytes complete a sign of life. */
static bool parse_guest_ping_reply(struct guest_agent *ga, const char *bytes, size_t n)
{
	struct domain *d = ga->domain;

	if (ga->last_id == 0 || !qga_parser_feed(&ga->parser, bytes, n, ga->first_id, ga->last_id))
		return false;
	if (!guest_agent_liveness(d)->heard) {
		log_guest(d, info, "domain %s: its guest agent answers", d->name);
		host_schedule_reconcile(d->host);
	}
	guest_watch_on_ping_reply(guest_agent_liveness(d), host_now_ms(d->host));
	return true;
}

/* Takes the bytes up to the end of a line, and returns their number. */
static size_t parse_guest_query_reply(struct guest_agent *ga, const char *bytes, size_t n)
{
	const char *end = memchr(bytes, '\n', n);
	size_t part = end ? (size_t)(end - bytes) + 1 : n;
	struct buf *line = &ga->addresses.line;

	if (line->len <= LIMIT_QGA_ADDRESSES_BYTES)
		buf_append(line, bytes, part);
	ga->query_open = !parse_guest_ping_reply(ga, bytes, part);
	ga->parser.freeze = QGA_FREEZE_UNKNOWN;
	if (!ga->query_open)
		on_guest_query_reply(ga);
	if (end && line->len <= LIMIT_QGA_ADDRESSES_BYTES)
		qga_addresses_parse(buf_str(line), line->len - 1, ga->domain->spec, &ga->addresses.result);
	if (end)
		buf_free(line);
	return part;
}

/* A guest whose agent has stopped, or that restarts, may get other addresses. */
static void clear_guest_addresses(struct guest_agent *ga)
{
	if (!ga)
		return;
	ga->addresses.result.n = 0;
	ga->addresses.count = 0;
}

static void guest_agent_on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct guest_agent *ga = handle->data;

	*ret = uv_buf_init(ga->chunk, sizeof(ga->chunk));
}

static void guest_agent_on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct guest_agent *ga = stream->data;
	struct domain *d = ga->domain;
	size_t used = 0;

	if (!d || n == 0)
		return;
	if (n < 0) {
		/* QEMU has ended, or another program has connected to the socket. */
		ga->failed = true;
		uv_read_stop(stream);
		return;
	}
	while (ga->query_open && used < (size_t)n)
		used += parse_guest_query_reply(ga, chunk->base + used, (size_t)n - used);
	parse_fsinfo_reply(ga, chunk->base + used, (size_t)n - used);
	parse_guest_ping_reply(ga, chunk->base + used, (size_t)n - used);
	on_fsfreeze_status(d, ga->parser.freeze);
	ga->parser.freeze = QGA_FREEZE_UNKNOWN;
	ga->budget -= (size_t)n < ga->budget ? (size_t)n : ga->budget;
	if (ga->budget == 0)
		uv_read_stop(stream);
}

static void guest_agent_on_connected(uv_connect_t *connect, int status)
{
	struct guest_agent *ga = connect->data;

	if (!ga->domain)
		return;
	ga->up = status == 0;
	ga->failed = status < 0;
}

/* ---- is the port open in the guest? */

static void guest_agent_set_port_open(struct domain *d, bool open)
{
	if (!port_of(d)->agent)
		return;
	/* A guest that closes the port does not hang: its agent was stopped, or the guest shuts down. */
	if (!open) {
		guest_watch_reset_liveness(guest_agent_liveness(d));
		clear_guest_addresses(port_of(d)->agent);
		/* The next agent gets the question again. */
		port_of(d)->clock.sent = false;
	}
	if (open && !port_of(d)->agent->open)
		port_of(d)->agent->requested_at_ms = 0;
	port_of(d)->agent->open = open;
}

static void on_vserport_change(struct domain *d, json_t *event_data)
{
	const char *id = json_string_value(json_object_get(event_data, "id"));

	if (id && strcmp(id, QEMU_GUEST_AGENT_ID) == 0)
		guest_agent_set_port_open(d, json_is_true(json_object_get(event_data, "open")));
}

static void guest_agent_on_chardevs(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	json_t *chardev;
	size_t i;

	if (rc < 0)
		return;
	json_array_foreach (ret, i, chardev) {
		const char *label = json_string_value(json_object_get(chardev, "label"));
		if (label && strcmp(label, QEMU_GUEST_AGENT_ID) == 0)
			guest_agent_set_port_open(d, json_is_true(json_object_get(chardev, "frontend-open")));
	}
}

void guest_agent_query_port_open(struct domain *d)
{
	if (port_of(d)->agent)
		domain_qmp_execute(d, "query-chardev", NULL, guest_agent_on_chardevs);
}

/* ---- */

static void guest_agent_attach(struct domain *d)
{
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid), *path = str_printf("%s/agent.sock", run_dir);
	struct guest_agent *ga = mem_alloc(sizeof(*ga));

	ga->domain = d;
	ga->pipe.data = ga;
	ga->connect.data = ga;
	ga->requested_at_ms = host_now_ms(d->host);
	qga_parser_init(&ga->parser);
	uv_pipe_init(d->host->loop, &ga->pipe, 0);
	port_of(d)->agent = ga;
	uv_pipe_connect(&ga->connect, &ga->pipe, path, guest_agent_on_connected);
	guest_agent_query_port_open(d);
}

/* The agent must have answered everything before, or those answers would be taken for this one's. */
static bool may_query_guest_agent(const struct guest_agent *ga)
{
	const struct port *port = port_of(ga->domain);

	return port->watch.heard && port->watch.pending == 0 && port->freeze.is == GUEST_FREEZE_NONE &&
	       !ga->query_open && !(ga->disk.serial && ga->disk.result == QGA_DISK_PENDING);
}

static bool is_guest_clock_query_due(const struct guest_agent *ga)
{
	return port_of(ga->domain)->clock.next != GUEST_CLOCK_IDLE && may_query_guest_agent(ga);
}

/* Writes the question that is due besides that for a sign of life, if any. size: at least QGA_QUERY_MAX. */
static void format_guest_query(struct guest_agent *ga, uint64_t now, char *ret, size_t size)
{
	struct guest_clock *clock = &port_of(ga->domain)->clock;

	if (is_guest_clock_query_due(ga)) {
		guest_clock_on_sent(clock, clock_wall_ms());
		ga->parser.time_ms = 0;
		if (clock->next == GUEST_CLOCK_SET)
			qga_format_set_time(ret, size, clock->sent_ms);
		else
			snprintf(ret, size, "%s",
				 clock->next == GUEST_CLOCK_READ ? QGA_GET_TIME : QGA_SET_TIME_FROM_RTC);
	} else if (may_query_guest_agent(ga) &&
		   (ga->addresses.count < ADDRESSES_EARLY || now - ga->addresses.requested_ms >= ADDRESSES_EVERY_MS)) {
		snprintf(ret, size, QGA_ADDRESSES_QUERY);
		ga->addresses.count++;
		ga->addresses.requested_ms = now;
	}
}

static void guest_agent_ping(struct guest_agent *ga, uint64_t now)
{
	char text[2 * QGA_QUERY_MAX] = "";
	size_t at, budget = GUEST_AGENT_READ_BYTES;
	uv_buf_t buf;

	format_guest_query(ga, now, text, QGA_QUERY_MAX);
	at = strlen(text);
	/* The first number differs from those of the previous agent, whose answers may still arrive. */
	if (ga->last_id == 0)
		ga->first_id = ga->last_id = (uint32_t)(uv_hrtime() / 1000000) % 1000000000 + 1;
	else
		ga->last_id++;
	buf = uv_buf_init(text, (unsigned)(at + qga_format_ping(text + at, sizeof(text) - at, ga->last_id)));
	if (uv_try_write((uv_stream_t *)&ga->pipe, &buf, 1) > 0)
		guest_watch_on_ping_sent(guest_agent_liveness(ga->domain));
	/* If nothing was written, the answer to a later question ends this one. */
	if (at > 0) {
		ga->first_id = ga->last_id;
		ga->query_open = true;
	}
	if (ga->query_open)
		budget += LIMIT_QGA_ADDRESSES_BYTES;
	ga->requested_at_ms = now;
	ga->budget = ga->budget > budget ? ga->budget : budget;
	uv_read_start((uv_stream_t *)&ga->pipe, guest_agent_on_alloc, guest_agent_on_read);
}

/* ---- frozen file systems */

static bool guest_agent_send(struct domain *d, const char *text)
{
	struct guest_agent *ga = port_of(d)->agent;
	uv_buf_t query = uv_buf_init((char *)text, (unsigned)strlen(text));

	if (!ga || !ga->up || !ga->open || ga->failed || !guest_agent_liveness(d)->heard ||
	    uv_try_write((uv_stream_t *)&ga->pipe, &query, 1) != (int)query.len)
		return false;
	ga->budget = ga->budget > GUEST_AGENT_READ_BYTES ? ga->budget : GUEST_AGENT_READ_BYTES;
	uv_read_start((uv_stream_t *)&ga->pipe, guest_agent_on_alloc, guest_agent_on_read);
	return true;
}

enum guest_freeze guest_agent_freeze_state(const struct domain *d)
{
	return port_of(d)->freeze.is;
}

void guest_agent_freeze(struct domain *d)
{
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid), *path = str_printf("%s/agent.sock", run_dir);
	struct port *port = port_of(d);
	struct err err;

	if (port->freeze.is != GUEST_FREEZE_NONE || !guest_agent_liveness(d)->heard)
		return;
	if (guest_thaw_arm_failsafe(d->host->loop, path, &port->freeze.guard, &err) < 0) {
		log_warning("domain %s: its file systems are not frozen: %s", d->name, err.text);
		return;
	}
	port->freeze.is = GUEST_FREEZE_REQUESTED;
	if (!guest_agent_send(d, QGA_FREEZE QGA_FREEZE_STATUS))
		clear_fsfreeze_state(d);
}

void guest_agent_thaw(struct domain *d)
{
	struct port *port = port_of(d);

	if (port->freeze.is == GUEST_FREEZE_NONE)
		return;
	port->freeze.thaws = true;
	port->freeze.requested_ms = host_now_ms(d->host);
	guest_agent_send(d, QGA_THAW QGA_FREEZE_STATUS);
}

static void reconcile_fsfreeze(struct domain *d)
{
	struct port *port = port_of(d);
	uint64_t now = host_now_ms(d->host);

	/* An agent that writes the guest's caches answers nothing else meanwhile. */
	if (port->freeze.is == GUEST_FREEZE_REQUESTED)
		guest_watch_on_ping_reply(guest_agent_liveness(d), now);
	if (port->freeze.thaws && now - port->freeze.requested_ms >= THAW_AGAIN_MS)
		guest_agent_thaw(d);
}

/* ---- */

static void guest_agent_detach(struct domain *d)
{
	struct guest_agent *ga = port_of(d)->agent;

	if (!ga)
		return;
	port_of(d)->agent = NULL;
	ga->domain = NULL;
	uv_close((uv_handle_t *)&ga->pipe, guest_agent_on_closed);
}

void guest_agent_reconcile(struct domain *d, uint32_t hung_s)
{
	struct guest_agent *ga = port_of(d)->agent;
	uint64_t now = host_now_ms(d->host);

	reconcile_fsfreeze(d);
	reconcile_guest_clock(d);
	if (!ga) {
		guest_agent_attach(d);
	} else if (ga->failed) {
		if (now - ga->requested_at_ms >= CONNECT_AGAIN_MS) {
			guest_agent_detach(d);
			guest_agent_attach(d);
		}
	} else if (ga->up && ga->open && d->life.actual == ACTUAL_RUNNING &&
		   (ga->requested_at_ms == 0 || is_guest_clock_query_due(ga) ||
		    now - ga->requested_at_ms >= guest_watch_ping_interval_ms(hung_s))) {
		guest_agent_ping(ga, now);
	}
}

/* The guest restarts. */
static void guest_agent_on_guest_reset(struct domain *d, json_t *event_data)
{
	guest_watch_reset_liveness(guest_agent_liveness(d));
	clear_guest_addresses(port_of(d)->agent);
	clear_fsfreeze_state(d);
	end_clock_check(d);
}

static void report_guest_ip_addresses(const struct domain *d, Gantry__DomainReport *report)
{
	const struct guest_agent *ga = port_of(d)->agent;

	for (size_t i = 0; ga && i < ga->addresses.result.n; i++)
		pb_string_append(&report->guest_addresses, &report->n_guest_addresses, ga->addresses.result.text[i]);
}

/* The guest is the same, and keeps its addresses. Answers that were on their way are lost. */
static void reattach_guest_agent(struct domain *d)
{
	const struct guest_agent *old = port_of(d)->agent;

	if (!old)
		return;
	guest_agent_detach(d); /* it is freed later */
	guest_agent_attach(d);
	port_of(d)->agent->addresses.result = old->addresses.result;
	guest_watch_reset_liveness(guest_agent_liveness(d));
}

static void clear_guest_agent_state(struct domain *d)
{
	guest_agent_detach(d);
	clear_fsfreeze_state(d);
}

const struct domain_part guest_agent_part = {
	.size = sizeof(struct port),
	.events = (const struct qemu_event[]){{"VSERPORT_CHANGE", on_vserport_change},
					      {"RESET", guest_agent_on_guest_reset},
					      {"STOP", on_guest_standstill},
					      {"WAKEUP", on_guest_standstill},
					      {0}},
	.report = report_guest_ip_addresses,
	.on_qemu_replaced = reattach_guest_agent,
	.forget = clear_guest_agent_state};

/* ---- a disk that is to be detached */

bool guest_agent_query_disk_in_use(struct domain *d, const char *serial)
{
	struct guest_agent *ga = port_of(d)->agent;

	if (!guest_agent_send(d, QGA_DISK_QUERY))
		return false;
	clear_fsinfo_query(ga);
	ga->disk.serial = str_dup(serial);
	ga->budget = LIMIT_QGA_DISKS_BYTES + GUEST_AGENT_READ_BYTES;
	return true;
}

enum qga_disk guest_agent_disk_in_use_result(const struct domain *d, const char **ret_where)
{
	const struct guest_agent *ga = port_of(d)->agent;

	if (!ga || ga->failed)
		return QGA_DISK_UNKNOWN;
	*ret_where = ga->disk.where;
	return ga->disk.result;
}
