/* Says who has sent a request, records requests in the audit log, and answers queries of it. */
#include <arpa/inet.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/audit/audit_entry.h"
#include "clusterd/daemon/audit/audit_peers.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define WAY(x) GANTRY__WAY__WAY_##x
#define MAPPED "::ffff:"

/* ---- who */

/* Returns the address of the HTTPS client for which the message was sent, or NULL. Only gantry-httpd and root can name
 * one. */
static const char *https_address(const struct api_client *client, const Gantry__CtlMessage *m)
{
	bool login = m->body_case == GANTRY__CTL_MESSAGE__BODY_LOGIN;
	const char *address = login ? m->login->address : m->address;
	struct in6_addr bytes;

	if ((!login && !*m->credential) || client->remote ||
	    (client->stranger && client->uid != client->api->config.httpd_uid))
		return NULL;
	/* A socket for IPv6 reports its IPv4 clients in this form. */
	if (strncmp(address, MAPPED, strlen(MAPPED)) == 0 && strchr(address, '.'))
		address += strlen(MAPPED);
	return inet_pton(AF_INET, address, &bytes) == 1 || inet_pton(AF_INET6, address, &bytes) == 1 ? address : NULL;
}

static char *own_address(const struct api_client *client)
{
	const char *peer = rpc_conn_peer(client->conn), *label = rpc_conn_address(client->conn);
	const char *port = strrchr(label, ':');

	if (!client->remote)
		return client->stranger ? str_printf("uid %u", (unsigned)client->uid) : str_dup("");
	return peer ? str_dup(peer) : str_printf("%.*s", port ? (int)(port - label) : 0, label);
}

Gantry__Actor *api__actor(const struct api_client *client)
{
	const Gantry__CtlMessage *m = client->message;
	const struct model *model = client->api->ops.model(client->api->data);
	Gantry__Actor *by = PB_NEW(Gantry__Actor, gantry__actor__init);
	bool trusted = client->remote ? rpc_conn_peer(client->conn) != NULL : !client->stranger;
	const char *https = https_address(client, m);
	_cleanup_free_ char *own = own_address(client);
	const Gantry__Token *token = NULL;

	if (*m->credential) {
		char hash[CREDENTIAL_HEX + 1];

		credential_hash(m->credential, hash);
		token = access_token(model, hash);
	} else if (trusted && m->body_case != GANTRY__CTL_MESSAGE__BODY_LOGIN) {
		pb_set_string(&by->user, "root");
	}
	if (token && m->body_case != GANTRY__CTL_MESSAGE__BODY_LOGIN) {
		pb_set_string(&by->user, token->user);
		pb_set_string(&by->token, token->name);
	}
	by->via = !https ? WAY(CLI) : !*m->credential || (token && token->session) ? WAY(CONSOLE) : WAY(API);
	pb_set_string(&by->address, https ? https : own);
	pb_set_string(&by->host, client->api->config.host);
	return by;
}

void api__sign(const struct api_request *r, Gantry__Command *command)
{
	command->by = r->by;
	command->object = audit_entry_object(r->api->ops.model(r->api->data), command);
}

/* ---- recording */

static void record(struct api *api, Gantry__AuditEntry *e, Gantry__Status status, const char *why)
{
	audit_entry_end(e, status, why);
	if (api->config.audit)
		audit_log_add(api->config.audit, e);
	else
		gantry__audit_entry__free_unpacked(e, NULL);
}

void api__audit_later(struct api *api, const Gantry__Actor *by, const Gantry__CtlMessage *m, Gantry__Status status,
		      const char *why)
{
	Gantry__AuditEntry *e = audit_entry_of_request(api__model(api), by, m, audit_log_now());

	/* Strangers do not get to write texts into the log. */
	if (!*by->user) {
		pb_set_string(&e->object, NULL);
		pb_set_string(&e->details, NULL);
	}
	record(api, e, status, why);
}

void api__audit(struct api_client *client, Gantry__Status status, const char *why)
{
	Gantry__Actor *by = api__actor(client);

	api__audit_later(client->api, by, client->message, status, why);
	gantry__actor__free_unpacked(by, NULL);
}

void api__audit_as(struct api_client *client, const char *action, const char *object, Gantry__Status status,
		   const char *why)
{
	Gantry__AuditEntry *e = audit_entry_new(NULL, action, audit_log_now());

	e->by = api__actor(client);
	pb_set_string(&e->object, object);
	record(client->api, e, status, why);
}

void api__audit_checked(struct api_client *client, const struct err *refusal)
{
	struct access_object on;

	if (!refusal && audit_entry_is_due(client->message))
		api__audit(client, STATUS(OK), "");
	/* The web console keeps asking about the cluster, also for users who may only see some domains. */
	else if (refusal && access_of_question(client->message, &on) != RIGHT_VIEW)
		api__audit(client, STATUS(PERMISSION), refusal->text);
}

void api__audit_unlogged(struct api_request *r, const Gantry__CommandResult *result)
{
	Gantry__Command *command;
	Gantry__AuditEntry *e;

	/* Clients repeat a command after RETRY. */
	if (result->log_index || result->status == STATUS(RETRY) || !r->command.len)
		return;
	command = gantry__command__unpack(NULL, r->command.len, r->command.data);
	if (!command)
		return;
	command->time_ms = audit_log_now();
	e = audit_entry_of_command(command);
	audit_entry_describe(e, command);
	record(r->api, e, result->status, result->text);
	gantry__command__free_unpacked(command, NULL);
}

void api__audit_login(struct api *api, const Gantry__Actor *from, const char *user, const char *why)
{
	Gantry__AuditEntry *e = audit_entry_new(from, "login", audit_log_now());
	bool unknown = user && !access_user(api__model(api), user);

	if (user)
		pb_set_string(&e->by->user, unknown ? NULL : user);
	record(api, e, STATUS(PERMISSION), unknown ? "there is no such user" : why);
}

/* ---- queries */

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
		return audit_db_verify(db, q->asked->audit_verify, audit_log_now(), q->answer->audit_verified, err);
	rc = q->asked->audit_fetch->own_only
		     ? audit_db_check_own(db, q->request->by->address, q->asked->audit_fetch, audit_log_now(), err)
		     : 0;
	rc = rc ?: audit_db_give(db, q->asked->audit_fetch, given, err);
	if (rc < 0 || !q->asked->audit_fetch->verify)
		return rc;
	file_only.since_ms = UINT64_MAX;
	found = PB_NEW(Gantry__AuditVerified, gantry__audit_verified__init);
	rc = audit_db_verify(db, &file_only, audit_log_now(), found, err);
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
