/* clusterd_api_fixture.h with an audit log, and clients that are other users of the host. Needs root. */
#pragma once

#include "tests/unit/clusterd_api_fixture.h"

#include <sys/stat.h>
#include <sys/un.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/audit/audit_log.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

#define WAY(x) GANTRY__WAY__WAY_##x
#define REFUSED GANTRY__AUDIT_OUTCOME__AUDIT_OUTCOME_REFUSED

static struct audit_log *audit;
static Gantry__AuditPage *page;
static char db_path[100];
static struct sockaddr_un syslog_at = {.sun_family = AF_UNIX};

static void open_log(void)
{
	const struct audit_log_options options = {.host = "hostA", .path = db_path, .syslog = syslog_at.sun_path};

	w.api->config.audit = audit = audit_log_new(&w.loop, &options);
}

static void on_log_closed(void *data)
{
	w.api->config.audit = audit = NULL;
}

static void close_log(void)
{
	audit_log_close(audit, on_log_closed, NULL);
	UNTIL(!audit);
}

static int set_up_audit(void **state)
{
	set_up(state);
	chmod(getenv(TEMP_DIR_MARK), 0711);
	chmod(w.dir, 0711);
	snprintf(db_path, sizeof(db_path), "%s/audit.db", w.dir);
	snprintf(syslog_at.sun_path, sizeof(syslog_at.sun_path), "%s/log", w.dir);
	open_log();
	return 0;
}

static int tear_down_audit(void **state)
{
	close_log();
	gantry__audit_page__free_unpacked(TAKE_PTR(page), NULL);
	return tear_down(state);
}

static int query(struct audit_db *db, void *data, struct err *err)
{
	Gantry__AuditQuery all = GANTRY__AUDIT_QUERY__INIT;

	all.limit = LIMIT_AUDIT_LOG_PAGE;
	return audit_db_query(db, &all, page, err);
}

static void on_queried(void *data, int rc, const struct err *err)
{
	*(int *)data = rc;
}

/* Fills `page`, the newest entry first. */
static int read_log(void)
{
	int rc = 1;

	gantry__audit_page__free_unpacked(page, NULL);
	page = PB_NEW(Gantry__AuditPage, gantry__audit_page__init);
	audit_log_queue_job(audit, query, on_queried, &rc);
	UNTIL(rc <= 0);
	audit_log_describe_gaps(audit, &page->missing, &page->n_missing);
	return rc;
}

static void open_as(struct client *c, uid_t uid)
{
	int rc;

	*c = (struct client){0};
	assert_int_equal(seteuid(uid), 0);
	rc = rpc_connect_unix(&w.loop, w.path[P_SOCKET], 1u << FRAME_CTL, &client_callbacks, c, &c->conn, NULL);
	assert_int_equal(seteuid(0), 0);
	assert_int_equal(rc, 0);
	UNTIL(c->open);
}

static void check_actor(const Gantry__Actor *by, const char *user, const char *token, const char *address, int via)
{
	assert_non_null(by);
	assert_string_equal(by->user, user);
	assert_string_equal(by->token, token);
	assert_string_equal(by->address, address);
	assert_int_equal(by->via, via);
	assert_string_equal(by->host, "hostA");
}

/* The text is JSON with ' in place of ". Owner: caller. */
static void *message_of(const ProtobufCMessageDescriptor *kind, const char *text)
{
	_cleanup_free_ char *copy = str_dup(text);
	ProtobufCMessage *m = NULL;
	struct err err = {0};
	json_t *json;

	for (char *quote; (quote = strchr(copy, '\''));)
		*quote = '"';
	json = json_loads(copy, 0, NULL);
	if (pbjson_to_message(json, kind, &m, &err) < 0)
		fail_msg("%s: %s", text, err.text);
	json_decref(json);
	return m;
}

#define AUDIT_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_audit, tear_down_audit)
