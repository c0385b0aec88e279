/* Requests that read or verify the audit log. */
#include <arpa/inet.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/audit/audit_peers.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

struct query {
	struct api *api;
	struct api_request *request;
	Gantry__CtlMessage *message, *reply;
	uint64_t appended; /* of audit_log_state, when it was asked */
};

static void suppress_default_audit_reply(struct api_request *r, const Gantry__CommandResult *result)
{
}

static int run_audit_query(struct audit_db *db, void *data, struct err *err)
{
	/* Each host has the notes about damage, so only the one that a user asks reports them. */
	Gantry__AuditVerify file_only = GANTRY__AUDIT_VERIFY__INIT;
	const struct query *q = data;
	Gantry__AuditVerified *found;
	Gantry__AuditFetched *given = q->reply->audit_fetched;
	int rc;

	if (q->message->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_QUERY)
		return audit_db_query(db, q->message->audit_query, q->reply->audit_page, err);
	if (q->message->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFY)
		return audit_db_verify(db, q->message->audit_verify, clock_wall_ms(), q->reply->audit_verified, err);
	rc = q->message->audit_fetch->own_only
		     ? audit_db_restart_chain_if_diverged(db, q->request->by->address, q->message->audit_fetch,
							  clock_wall_ms(), err)
		     : 0;
	rc = rc ?: audit_db_export_missing_entries(db, q->message->audit_fetch, given, err);
	if (rc < 0 || !q->message->audit_fetch->verify)
		return rc;
	file_only.since_ms = UINT64_MAX;
	found = PB_NEW(Gantry__AuditVerified, gantry__audit_verified__init);
	rc = audit_db_verify(db, &file_only, clock_wall_ms(), found, err);
	pb_set_string_array(&given->faults, &given->n_faults, found->faults, found->n_faults);
	gantry__audit_verified__free_unpacked(found, NULL);
	return rc;
}

static void on_audit_query_done(void *data, int rc, const struct err *err)
{
	struct query *q = data;
	struct api_request *r = q->request;
	struct api *api = q->api;

	if (q->reply->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCHED)
		audit_log_describe_gaps(api->config.audit, &q->reply->audit_fetched->missing,
					&q->reply->audit_fetched->n_missing);
	if (r->client && rc == 0 && q->reply->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCHED &&
	    q->message->audit_fetch->own_only && !q->reply->audit_fetched->more)
		audit_peers_mark_own_log_fetched(api->config.audit_peers, q->appended);
	if (r->client && rc < 0)
		api__send_error(r->client, r->id, err->status ? err->status : STATUS(FAILED), "%s%s", err->text,
				err->status ? "" : "; ask another host, and see 'Repair' in audit.md");
	else if (r->client)
		api__send(r->client, r->id, q->reply);
	api__end_request_with_status(r, STATUS(RETRY), "");
	gantry__ctl_message__free_unpacked(q->message, NULL);
	gantry__ctl_message__free_unpacked(q->reply, NULL);
	free(q);
	api->n_audit_queries--;
	api->pending--;
	api__finish_close_if_idle(api);
}

static void on_audit_peers_synced(void *data, const Gantry__AuditVerified *found)
{
	struct query *q = data;

	if (!found) {
		on_audit_query_done(q, -1,
				    &(struct err){.status = STATUS(UNAVAILABLE), .text = "clusterd is shutting down"});
		return;
	}
	if (q->message->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFY) {
		q->reply->body_case = GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFIED;
		q->reply->audit_verified = pb_clone(found);
	} else {
		Gantry__AuditPage *page = PB_NEW(Gantry__AuditPage, gantry__audit_page__init);

		pb_set_string_array(&page->missing, &page->n_missing, found->missing, found->n_missing);
		for (size_t i = 0; i < found->n_faults; i++)
			pb_string_append(&page->missing, &page->n_missing, found->faults[i]);
		q->reply->body_case = GANTRY__CTL_MESSAGE__BODY_AUDIT_PAGE;
		q->reply->audit_page = page;
	}
	audit_log_queue_job(q->api->config.audit, run_audit_query, on_audit_query_done, q);
}

static void start_audit_query(struct api_client *client, const Gantry__CtlMessage *m)
{
	bool verify = m->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFY;
	bool fetch = m->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCH;
	struct api *api = client->api;
	struct api_request *r;
	struct query *q;

	if (!api->config.audit || (!fetch && api->n_audit_queries >= LIMIT_AUDIT_LOG_QUERIES)) {
		api__send_error(client, m->id, STATUS(RETRY), "the audit log of %s is busy: try again",
				api->config.host);
		return;
	}
	r = api__request_new(client, m->id);
	if (!r)
		return;
	r->then = suppress_default_audit_reply;
	q = mem_alloc(sizeof(*q));
	*q = (struct query){api, r, pb_clone(m), PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init),
			    audit_log_state(api->config.audit)->appended};
	api->n_audit_queries++;
	api->pending++;
	if (fetch) {
		q->reply->body_case = GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCHED;
		q->reply->audit_fetched = PB_NEW(Gantry__AuditFetched, gantry__audit_fetched__init);
		audit_log_queue_job(api->config.audit, run_audit_query, on_audit_query_done, q);
	} else if (!verify && *m->audit_query->after) {
		/* The first page has waited for the other hosts. */
		on_audit_peers_synced(q, audit_peers_last_sync_result(api->config.audit_peers));
	} else {
		audit_peers_sync(api->config.audit_peers, verify,
				 client->remote ? rpc_conn_remote_cert_hostname(client->conn) : NULL,
				 on_audit_peers_synced, q);
	}
}

bool api__on_audit_query(struct api_client *client, const Gantry__CtlMessage *m)
{
	if (m->body_case != GANTRY__CTL_MESSAGE__BODY_AUDIT_QUERY &&
	    m->body_case != GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFY &&
	    m->body_case != GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCH)
		return false;
	start_audit_query(client, m);
	return true;
}
