/* Certificates: renewal for other hosts, the rotation of the CA, the console's own certificate, and the list of all. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/auth/cert_issuer.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "clusterd/core/model/cluster/certificates.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/cluster/derived.h"
#include "lib/pb/pb.h"

/* Returns whether this host knows the present CA and hosts. If not, sends the client an error. */
static bool check_ca_is_current(struct api_client *client, uint64_t id)
{
	struct api *api = client->api;

	if (!api->ops.is_current(api->data))
		api__send_error(client, id, STATUS(NO_QUORUM), "host %s has no quorum", api->config.host);
	else if (!api__model(api)->state->n_authorities)
		api__send_error(client, id, STATUS(RETRY), "the cluster has not recorded its CA yet: try again");
	else
		return true;
	return false;
}

static void on_certificate_renew(struct api_client *client, uint64_t id, const Gantry__CtlCertificateRenew *request)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	struct err err = {0};
	int rc;

	if (!check_ca_is_current(client, id))
		return;
	rc = cert_issuer_renew(api__model(client->api), client->api->config.ca_key, request,
			       &message.certificate_renewed, &err);
	if (rc == -EACCES)
		api__audit_request(client, STATUS(PERMISSION), err.text);
	if (rc < 0) {
		api__send_error(client, id, err_exit_status(&err, rc), "%s", err.text);
		return;
	}
	message.body_case = GANTRY__CTL_MESSAGE__BODY_CERTIFICATE_RENEWED;
	api__send(client, id, &message);
	gantry__ctl_certificate_renewed__free_unpacked(message.certificate_renewed, NULL);
}

static void on_ca_rotate(struct api_client *client, uint64_t id)
{
	struct api_request *r = check_ca_is_current(client, id) ? api__request_new(client, id) : NULL;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	struct api *api = client->api;
	struct err err = {0};

	if (!r)
		return;
	if (cert_issuer_create_next_ca(api__model(api)->state, api->config.ca_key, &command.ca_add, &err) < 0) {
		err_prefix(&err, -EIO,
			   "host %s cannot rotate the CA now (try again in a few seconds, or on another member)",
			   api->config.host);
		api__end_request_with_status(r, STATUS(UNAVAILABLE), err.text);
		return;
	}
	command.body_case = GANTRY__COMMAND__BODY_CA_ADD;
	api__propose(r, &command);
	gantry__cmd_ca_add__free_unpacked(command.ca_add, NULL);
}

/* ---- the console's certificate */

/* The audit entry has nothing of the request, because a key may be in either of its fields. */
static void finish_console_request(struct api_request *r, const char *action, Gantry__Status status, const char *text)
{
	_cleanup_free_ char *object = str_printf("host %s", r->api->config.host);

	api__audit_action(r->client, action, object, status, status == STATUS(OK) ? "" : text);
	api__end_request_with_status(r, status, text);
}

/* gantry-httpd keeps its previous certificate until it can read the file. */
static int write_console_certificate(const struct api *api, const struct buf *pem, struct err *err)
{
	int rc = atomic_file_write(api->config.console_cert, pem->data, pem->len, 0400, err);

	if (rc == 0 && geteuid() == 0 && chown(api->config.console_cert, api->config.httpd_uid, (gid_t)-1) < 0)
		return err_set(err, errno, "cannot give %s to gantry-httpd: %s", api->config.console_cert,
			       strerror(errno));
	return rc;
}

static void describe_installed_certificate(const char *host, struct buf *pem, struct buf *out)
{
	Gantry__Certificate *c = pki_describe(pem);

	buf_printf(out, "the console of %s uses the certificate for", host);
	for (size_t i = 0; i < c->n_names && i < 3; i++)
		buf_printf(out, "%s %s", i ? "," : "", c->names[i]);
	if (c->n_names > 3)
		buf_printf(out, " and %zu more names", c->n_names - 3);
	if (strcmp(c->subject, c->issuer) != 0 && !strstr(pki_chain_text(buf_str(pem)), "BEGIN CERTIFICATE"))
		buf_printf(out, "; it has no chain, so clients must know its issuer (%s)", c->issuer);
	gantry__certificate__free_unpacked(c, NULL);
}

static void on_console_certificate_set(struct api_client *client, uint64_t id,
				       const Gantry__CtlConsoleCertificateSet *request)
{
	const struct buf chain = pki_borrow_text(request->certificate), key = pki_borrow_text(request->key);
	struct api_request *r = api__request_new(client, id);
	struct buf pem = {0}, text = {0};
	Gantry__Status status = STATUS(OK);
	struct err err = {0};

	if (!r)
		return;
	if (pki_check_server_cert(&chain, &key, &pem, &err) < 0)
		status = STATUS(BAD_DATA);
	else if (write_console_certificate(client->api, &pem, &err) < 0)
		status = STATUS(FAILED);
	else
		describe_installed_certificate(client->api->config.host, &pem, &text);
	finish_console_request(r, "console_certificate_set", status, text.len ? buf_str(&text) : err.text);
	explicit_bzero(key.data, key.len);
	pki_wipe(&pem);
	buf_free(&text);
}

static void on_console_certificate_delete(struct api_client *client, uint64_t id)
{
	const struct api_config *config = &client->api->config;
	_cleanup_free_ char *done = str_printf("the console of %s uses only the built-in certificate", config->host);
	struct api_request *r = api__request_new(client, id);
	struct err err = {0};

	if (r && atomic_file_delete(config->console_cert, &err) < 0)
		finish_console_request(r, "console_certificate_delete", STATUS(FAILED), err.text);
	else if (r)
		finish_console_request(r, "console_certificate_delete", STATUS(OK), done);
}

/* ---- the list */

static Gantry__CertificatesOfHost *list_host_certificates(const struct api *api, const Gantry__Host *h)
{
	Gantry__CertificatesOfHost *item = PB_NEW(Gantry__CertificatesOfHost, gantry__certificates_of_host__init);

	pb_set_string(&item->name, h->name);
	item->certificates = h->certificates ? pb_clone(h->certificates) : NULL;
	/* A client sees what it has just set, before this host has reported it. */
	if (item->certificates && strcmp(h->name, api->config.host) == 0) {
		gantry__certificate__free_unpacked(item->certificates->console, NULL);
		item->certificates->console = pki_describe_file(api->config.console_cert);
	}
	return item;
}

static void on_certificates_request(struct api_client *client, uint64_t id)
{
	Gantry__CtlCertificates *list = PB_NEW(Gantry__CtlCertificates, gantry__ctl_certificates__init);
	const Gantry__ClusterModel *s = api__model(client->api)->state;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;

	pb_set_string(&list->host, api__request_host(client));
	for (size_t i = 0; i < s->n_authorities; i++)
		PB_APPEND(list, authorities, pb_clone(s->authorities[i]));
	for (size_t i = 0; i < s->n_hosts; i++) {
		PB_APPEND(list, hosts, list_host_certificates(client->api, s->hosts[i]));
		if (certificates_rotation_waits_for(s, s->hosts[i]))
			pb_string_append(&list->waiting_for, &list->n_waiting_for, s->hosts[i]->name);
	}
	if (s->corosync_key)
		list->corosync_key = pb_clone(s->corosync_key);
	message.body_case = GANTRY__CTL_MESSAGE__BODY_CERTIFICATES;
	message.certificates = list;
	api__send(client, id, &message);
	gantry__ctl_certificates__free_unpacked(list, NULL);
}

/* Workers are left out: a client must not send its token to one unless its user has named it. */
static void on_endpoints_request(struct api_client *client, uint64_t id)
{
	Gantry__CtlEndpoints *body = PB_NEW(Gantry__CtlEndpoints, gantry__ctl_endpoints__init);
	const struct model *m = api__model(client->api);
	bool sees_hosts =
		client->user && access_check(m, client->user, RIGHT_VIEW, &(struct access_object){0}, NULL) == 0;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	struct buf cas = {0};

	certificates_append_trusted(m->state, &cas);
	if (!cas.len) /* a new cluster records its CA a moment later */
		atomic_file_read(PATH_PKI_CA, LIMIT_PEM_BYTES, &cas, NULL);
	pb_set_string(&body->ca, buf_str(&cas));
	body->quorate = client->api->ops.is_current(client->api->data);
	if (client->user) {
		pb_set_string(&body->user, client->user->name);
		pb_set_string(&body->cluster_name, m->state->cluster_name);
	}
	for (size_t i = 0; sees_hosts && i < m->state->n_hosts; i++) {
		Gantry__Endpoint member = GANTRY__ENDPOINT__INIT;

		member.host = m->state->hosts[i]->name;
		member.address = m->state->hosts[i]->address;
		if (derived_is_corosync_member(m->state->hosts[i]))
			PB_APPEND(body, members, pb_clone(&member));
	}
	message.body_case = GANTRY__CTL_MESSAGE__BODY_ENDPOINTS;
	message.endpoints = body;
	api__send(client, id, &message);
	gantry__ctl_endpoints__free_unpacked(body, NULL);
	buf_free(&cas);
}

bool api__on_certificate_request(struct api_client *client, const Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CERTIFICATE_RENEW)
		on_certificate_renew(client, m->id, m->certificate_renew);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CA_ROTATE)
		on_ca_rotate(client, m->id);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_CERTIFICATE_SET)
		on_console_certificate_set(client, m->id, m->console_certificate_set);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_CERTIFICATE_DELETE)
		on_console_certificate_delete(client, m->id);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CERTIFICATES_REQUEST)
		on_certificates_request(client, m->id);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_ENDPOINTS_REQUEST)
		on_endpoints_request(client, m->id);
	else
		return false;
	return true;
}
