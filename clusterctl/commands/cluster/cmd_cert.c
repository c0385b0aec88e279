/* cert list, show, set, delete, rotate-ca: the certificates of the CA, the hosts and the console.
 * cluster rotate-key: corosync's key. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/rpc/pki.h"

#define ROTATION_POLL_MS 500
#define ROTATION_WAIT_MS 120000

static int fetch_certificates(struct invocation *inv, Gantry__CtlCertificates **ret)
{
	Gantry__CtlCertificatesRequest body = GANTRY__CTL_CERTIFICATES_REQUEST__INIT;
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	request.body_case = GANTRY__CTL_MESSAGE__BODY_CERTIFICATES_REQUEST;
	request.certificates_request = &body;
	if (rc == 0)
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_CERTIFICATES, &reply, &inv->err);
	if (rc == 0)
		*ret = TAKE_PTR(reply->certificates);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

/* Returns "a, b, c and 2 more". Owner: caller. */
static char *join_first_names(char *const *names, size_t n)
{
	struct buf text = {0};

	for (size_t i = 0; i < n && i < 5; i++)
		buf_printf(&text, "%s%s", i ? ", " : "", names[i]);
	if (n > 5)
		buf_printf(&text, " and %zu more", n - 5);
	return (char *)buf_str(&text);
}

/* Takes ownership of name. pem may be NULL. */
static void add_certificate_row(struct output_table *table, char *name, const Gantry__Certificate *c, const char *state,
				const char *pem)
{
	json_t *item = json_pack("{s:s, s:s, s:s*}", "name", name, "state",
				 state
					 ?: clock_wall_ms() < c->not_after_ms ? "valid"
									      : "expired",
				 "pem", pem);
	char *const cells[] = {name, str_dup(json_string_value(json_object_get(item, "state"))),
			       cmd_format_time(c->not_after_ms),
			       c->n_names ? join_first_names(c->names, c->n_names) : str_dup(c->subject)};

	json_object_update_new(item, pbjson_from_message(&c->base, true));
	output_table_add_row(table, cells, item);
}

static int cmd_cert_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Name", false}, {"State", false}, {"Expires", false}, {"For", false}};
	Gantry__CtlCertificates *list = NULL;
	struct output_table *table;
	int rc = fetch_certificates(inv, &list);

	if (rc < 0)
		return rc;
	table = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < list->n_authorities; i++) {
		const Gantry__CertificateAuthority *ca = list->authorities[i];

		add_certificate_row(table, i ? str_printf("ca/previous-%zu", i) : str_dup("ca"), ca->certificate,
				    !i		  ? NULL
				    : ca->retired ? "retired"
						  : "retiring",
				    ca->pem);
	}
	for (size_t i = 0; list->n_authorities && i < list->n_hosts; i++) {
		const Gantry__HostCertificates *has = list->hosts[i]->certificates;

		if (!has)
			continue;
		add_certificate_row(table, str_printf("host/%s", list->hosts[i]->name), has->host,
				    strcmp(has->ca, list->authorities[0]->certificate->fingerprint) ? "outdated" : NULL,
				    NULL);
		if (has->console)
			add_certificate_row(table, str_printf("console/%s", list->hosts[i]->name), has->console, NULL,
					    NULL);
	}
	rc = cmd_list_or_show(inv, table, NULL);
	if (list->n_waiting_for) {
		_cleanup_free_ char *hosts = join_first_names(list->waiting_for, list->n_waiting_for);

		fprintf(stderr, "clusterctl: the rotation of the CA waits for %s\n", hosts);
	}
	gantry__ctl_certificates__free_unpacked(list, NULL);
	return rc;
}

static int change_console_certificate(struct invocation *inv, Gantry__CtlMessage *request)
{
	Gantry__CommandResult *result = NULL;
	int rc;

	invocation_disable_fallback(inv);
	rc = cmd_call_for_result(inv, request, &result);
	if (rc == 0)
		rc = task_print_command_result(inv, result, result->text);
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}

static int read_pem_file(struct invocation *inv, const char *path, struct buf *ret)
{
	int rc = cmd_read_file(path, LIMIT_PEM_BYTES, ret, &inv->err);

	if (rc < 0)
		return rc;
	/* Comments around the blocks may have any encoding. */
	for (size_t i = 0; i < ret->len; i++)
		ret->data[i] = ret->data[i] && ret->data[i] < 0x80 ? ret->data[i] : '?';
	return 0;
}

static int cmd_cert_set(struct invocation *inv)
{
	Gantry__CtlConsoleCertificateSet body = GANTRY__CTL_CONSOLE_CERTIFICATE_SET__INIT;
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	struct buf cert = {0}, key = {0};
	int rc = read_pem_file(inv, inv->args[0], &cert);

	if (rc == 0 && inv->n_args > 1)
		rc = read_pem_file(inv, inv->args[1], &key);
	body.certificate = (char *)buf_str(&cert);
	body.key = inv->n_args > 1 ? (char *)buf_str(&key) : body.certificate;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_CONSOLE_CERTIFICATE_SET;
	request.console_certificate_set = &body;
	if (rc == 0)
		rc = change_console_certificate(inv, &request);
	pki_wipe(&cert);
	pki_wipe(&key);
	return rc;
}

static int cmd_cert_delete(struct invocation *inv)
{
	Gantry__CtlConsoleCertificateDelete body = GANTRY__CTL_CONSOLE_CERTIFICATE_DELETE__INIT;
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;

	request.body_case = GANTRY__CTL_MESSAGE__BODY_CONSOLE_CERTIFICATE_DELETE;
	request.console_certificate_delete = &body;
	return change_console_certificate(inv, &request);
}

static int wait_for_ca_retirement(struct invocation *inv)
{
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	for (unsigned waited_ms = 0; rc == 0; waited_ms += ROTATION_POLL_MS) {
		Gantry__CtlCertificates *list = NULL;
		_cleanup_free_ char *hosts = NULL;
		bool done;

		rc = ctl_sleep(c, ROTATION_POLL_MS, &inv->err) ?: fetch_certificates(inv, &list);
		if (rc < 0)
			break;
		done = list->n_authorities > 1 && list->authorities[1]->retired;
		hosts = join_first_names(list->waiting_for, list->n_waiting_for);
		gantry__ctl_certificates__free_unpacked(list, NULL);
		if (done)
			break;
		if (waited_ms >= ROTATION_WAIT_MS)
			rc = err_set_status(
				&inv->err, ETIMEDOUT, STATUS(TIMEOUT),
				"the rotation goes on, and waits for %s: see 'clusterctl cluster verify'; a "
				"host that is down has to return, or be deleted",
				*hosts ? hosts : "the leader");
	}
	return rc;
}

static int cmd_cert_rotate_ca(struct invocation *inv)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlCaRotate body = GANTRY__CTL_CA_ROTATE__INIT;
	bool waits = !inv->no_wait;
	Gantry__CommandResult *result = NULL;
	int rc;

	request.body_case = GANTRY__CTL_MESSAGE__BODY_CA_ROTATE;
	request.ca_rotate = &body;
	rc = cmd_call_for_result(inv, &request, &result);
	if (rc == 0 && waits)
		rc = wait_for_ca_retirement(inv);
	if (rc == 0)
		rc = task_print_command_result(
			inv, result,
			waits ? "The cluster has a new CA. Give /etc/gantry/pki/ca.crt to all clients, and make a new "
				"'cluster backup'."
			      : "The rotation of the CA has begun; see 'clusterctl cert list'.");
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}

static int wait_for_corosync_key(struct invocation *inv, struct ctl_client *c)
{
	for (unsigned waited_ms = 0; waited_ms < ROTATION_WAIT_MS; waited_ms += ROTATION_POLL_MS) {
		Gantry__CtlCertificates *list = NULL;
		int rc = ctl_sleep(c, ROTATION_POLL_MS, &inv->err) ?: fetch_certificates(inv, &list);
		bool done = rc == 0 && list->corosync_key && !list->corosync_key->requested &&
			    !list->corosync_key->activating;

		gantry__ctl_certificates__free_unpacked(list, NULL);
		if (rc < 0 || done)
			return rc;
	}
	return err_set_status(&inv->err, ETIMEDOUT, STATUS(TIMEOUT),
			      "the rotation goes on: 'clusterctl cluster verify' shows what it waits for");
}

int cmd_cluster_rotate_key(struct invocation *inv)
{
	Gantry__CmdCorosyncKeyRotate body = GANTRY__CMD_COROSYNC_KEY_ROTATE__INIT;
	Gantry__CommandResult *result = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc == 0)
		rc = ctl_propose_command(c, &body.base, &result, &inv->err);
	if (rc == 0 && !inv->no_wait)
		rc = wait_for_corosync_key(inv, c);
	if (rc == 0)
		rc = task_print_command_result(
			inv, result,
			inv->no_wait ? "The rotation of corosync's key has begun; see 'clusterctl events'."
				     : "Corosync has a new key.");
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}

const struct command commands_cert[] = {
	{.name = "cert list",
	 .arguments = "",
	 .run = cmd_cert_list,
	 .summary = "List the certificates of the CA, the hosts and their consoles"},
	{COMMAND_SHOW("cert show", "NAME", ARG_CERTIFICATE, cmd_cert_list,
		      "Show a certificate: ca, host/HOST or console/HOST")},
	{.name = "cert set",
	 .arguments = "CERTIFICATE [KEY]",
	 .min_args = 1,
	 .max_args = 2,
	 .kinds = {ARG_FILE, ARG_FILE},
	 .run = cmd_cert_set,
	 .summary = "Install your own certificate for this host's console and API",
	 .details =
		 "Both are files in PEM format. CERTIFICATE has the server's certificate and then its chain; without "
		 "KEY also the key. Clients get it at once for the names in it, and the built-in one for others.\n\n"
		 "  clusterctl cert set fullchain.pem privkey.pem\n"
		 "  clusterctl --host hostB cert set wildcard.pem"},
	{.name = "cert delete",
	 .arguments = "",
	 .run = cmd_cert_delete,
	 .summary = "Return this host's console to the built-in certificate"},
	{.name = "cert rotate-ca",
	 .arguments = "",
	 .run = cmd_cert_rotate_ca,
	 .summary = "Replace the cluster's CA, and the certificates of all hosts",
	 .details = "Nothing is restarted or interrupted. A host that is down gets its certificate when it returns. "
		    "Afterwards give /etc/gantry/pki/ca.crt to all clients."},
	{NULL},
};
