/* Requests that read or verify the audit log. */
#include <arpa/inet.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/audit/audit_peers.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

struct question {
	struct api *api;
	struct api_request *request;
	Gantry__CtlMessage *asked, *answer;
	uint64_t appended; /* of audit_log_state, when it was asked */
};

static void send_nothing(struct api_request *r, const Gantry__CommandResult *result)
{
}

static int run(struct audit_db *db, void *data, struct err *err)
{
	/* Each host has the notes about damage, so only the one that a user asks reports them. */
	Gantry__AuditVerify file_only = GANTRY__AUDIT_VERIFY__INIT;
	const struct question *q = data;
	Gantry__AuditVerified *found;
	Gantry__AuditFetched *given = q->answer->audit_fetched;
	int rc;

	if (q->asked->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_QUERY)
		return audit_db_query(db, q->asked->audit_query, q->answer->audit_page, err);
	if (q->asked->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFY)
		return audit_db_verify(db, q->asked->audit_verify, clock_wall_ms(), q->answer->audit_verified, err);
	rc = q->asked->audit_fetch->own_only
		     ? audit_db_check_own(db, q->request->by->address, q->asked->audit_fetch, clock_wall_ms(), err)
		     : 0;
	rc = rc ?: audit_db_give(db, q->asked->audit_fetch, given, err);
	if (rc < 0 || !q->asked->audit_fetch->verify)
		return rc;
	file_only.since_ms = UINT64_MAX;
	found = PB_NEW(Gantry__AuditVerified, gantry__audit_verified__init);
	rc = audit_db_verify(db, &file_only, clock_wall_ms(), found, err);
	pb_strings_set(&given->faults, &given->n_faults, found->faults, found->n_faults);
	gantry__audit_verified__free_unpacked(found, NULL);
	return rc;
}

static void on_done(void *data, int rc, const struct err *err)
{
	struct question *q = data;
	struct api_request *r = q->request;
	struct api *api = q->api;

	if (q->answer->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCHED)
		audit_log_missing(api->config.audit, &q->answer->audit_fetched->missing,
				  &q->answer->audit_fetched->n_missing);
	if (r->client && rc == 0 && q->answer->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCHED &&
	    q->asked->audit_fetch->own_only && !q->answer->audit_fetched->more)
		audit_peers_copied(api->config.audit_peers, q->appended);
	if (r->client && rc < 0)
		api__error(r->client, r->id, err->status ? err->status : STATUS(FAILED), "%s%s", err->text,
			   err->status ? "" : "; ask another host, and see 'Repair' in audit.md");
	else if (r->client)
		api__send(r->client, r->id, q->answer);
	api__refuse(r, STATUS(RETRY), "");
	gantry__ctl_message__free_unpacked(q->asked, NULL);
	gantry__ctl_message__free_unpacked(q->answer, NULL);
	free(q);
	api->n_audit_questions--;
	api->pending--;
	api__maybe_closed(api);
}

static void on_synced(void *data, const Gantry__AuditVerified *found)
{
	struct question *q = data;

	if (!found) {
		on_done(q, -1, &(struct err){.status = STATUS(UNAVAILABLE), .text = "clusterd is shutting down"});
		return;
	}
	if (q->asked->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFY) {
		q->answer->body_case = GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFIED;
		q->answer->audit_verified = pb_clone(found);
	} else {
		Gantry__AuditPage *page = PB_NEW(Gantry__AuditPage, gantry__audit_page__init);

		pb_strings_set(&page->missing, &page->n_missing, found->missing, found->n_missing);
		for (size_t i = 0; i < found->n_faults; i++)
			pb_string_append(&page->missing, &page->n_missing, found->faults[i]);
		q->answer->body_case = GANTRY__CTL_MESSAGE__BODY_AUDIT_PAGE;
		q->answer->audit_page = page;
	}
	audit_log_job(q->api->config.audit, run, on_done, q);
}

static void ask(struct api_client *client, const Gantry__CtlMessage *m)
{
	bool verify = m->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFY;
	bool fetch = m->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCH;
	struct api *api = client->api;
	struct api_request *r;
	struct question *q;

	if (!fetch && api__forward(client, "the audit log"))
		return;
	if (!api->config.audit || (!fetch && api->n_audit_questions >= LIMIT_AUDIT_LOG_QUESTIONS)) {
		api__error(client, m->id, STATUS(RETRY), "the audit log of %s is busy: try again", api->config.host);
		return;
	}
	r = api__request_new(client, m->id);
	if (!r)
		return;
	r->then = send_nothing;
	q = mem_alloc(sizeof(*q));
	*q = (struct question){api, r, pb_clone(m), PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init),
			       audit_log_state(api->config.audit)->appended};
	api->n_audit_questions++;
	api->pending++;
	if (fetch) {
		q->answer->body_case = GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCHED;
		q->answer->audit_fetched = PB_NEW(Gantry__AuditFetched, gantry__audit_fetched__init);
		audit_log_job(api->config.audit, run, on_done, q);
	} else if (!verify && *m->audit_query->after) {
		/* The first page has waited for the other hosts. */
		on_synced(q, audit_peers_found(api->config.audit_peers));
	} else {
		audit_peers_sync(api->config.audit_peers, verify, client->remote ? rpc_conn_peer(client->conn) : NULL,
				 on_synced, q);
	}
}

bool api__on_audit(struct api_client *client, const Gantry__CtlMessage *m)
{
	if (m->body_case != GANTRY__CTL_MESSAGE__BODY_AUDIT_QUERY &&
	    m->body_case != GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFY &&
	    m->body_case != GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCH)
		return false;
	ask(client, m);
	return true;
}
