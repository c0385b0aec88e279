#include "clusterd/daemon/jobs/cert_controller.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "clusterd/daemon/auth/cert_issuer.h"
#include "clusterd/daemon/jobs/controller.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/rpc/file_stamp.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "clusterd/core/model/cluster/certificates.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/derived.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/host_keys.h"
#include "lib/rpc/rpc_call.h"

#define POLL_MS 500
#define RETRY_FIRST_MS 1000
#define RETRY_MAX_MS 16000
#define CUT_OFF_MS 3000	 /* without the cluster's state; then the certificate may be the reason */
#define FAILING_MS 30000 /* until a failure is a condition */
#define HOUR_MS 3600000	 /* how often dates and the full name are checked if nothing else changes */
#define CONNECT_MS 3000
#define REPLY_MS 10000

struct name_lookup {
	uv_getaddrinfo_t request;
	struct cert_controller *controller; /* NULL: closed, without waiting for the resolver */
};

struct cert_controller {
	struct controller controller;
	char *full_name; /* "": none */
	uint64_t name_inputs;
	struct name_lookup *lookup;
	uint64_t model_index, model_inputs; /* what matters of the model, and when that was computed */
	uint64_t last_inputs;
	uint64_t keys_layout; /* model_layout_version() when the hosts' keys were last compared */
	uint64_t keys_stamp;  /* of these keys and their file, when that was last right */
	bool settled;	      /* with these there is nothing to do */
	uint64_t current_ms;  /* when this host last had the cluster's state */
	struct rpc_call *call;
	char *issuer;	   /* the member of that call */
	size_t n_requests; /* picks the next member */
	bool proposing;
	uint64_t due_ms, retry_ms;
	uint64_t failing_ms; /* since when; 0: nothing fails */
	char failure[CONDITION_MESSAGE_CHARS + 1];
};

static const struct model *cert_controller_model(const struct cert_controller *k)
{
	return cluster_node_model(k->controller.node);
}

static const char *own_host_name(const struct cert_controller *k)
{
	return cluster_node_local_host_name(k->controller.node);
}

/* Returns NULL unless this host has the cluster's present state. */
static const Gantry__Host *current_own_host(const struct cert_controller *k)
{
	return node_is_caught_up(cluster_node_state_machine(k->controller.node))
		       ? model_host_by_node_id(cert_controller_model(k), cluster_node_id(k->controller.node))
		       : NULL;
}

static void delay_next_attempt(struct cert_controller *k)
{
	k->retry_ms = k->retry_ms ? MIN(2 * k->retry_ms, RETRY_MAX_MS) : RETRY_FIRST_MS;
	k->due_ms = uv_now(k->controller.loop) + k->retry_ms;
}

static bool has_lasting_failure(const struct cert_controller *k)
{
	return k->failing_ms && uv_now(k->controller.loop) - k->failing_ms >= FAILING_MS;
}

/* A reported failure keeps its text, because each member may give another one. */
static void note_renewal_failure(struct cert_controller *k, const char *why)
{
	delay_next_attempt(k);
	log_debug("certificates: %s", why);
	if (!current_own_host(k) || has_lasting_failure(k))
		return;
	k->failing_ms = k->failing_ms ?: uv_now(k->controller.loop);
	condition_clean_message(why, k->failure);
}

/* ---- the full name, as `hostname --fqdn` finds it */

static void on_full_name_found(uv_getaddrinfo_t *request, int status, struct addrinfo *found)
{
	struct name_lookup *lookup = request->data;
	struct cert_controller *k = lookup->controller;

	if (k)
		k->lookup = NULL;
	/* The name stays while DNS is unreachable. */
	if (k && (status == 0 || status == UV_EAI_NONAME))
		str_set(&k->full_name, status == 0 && found->ai_canonname ? found->ai_canonname : "");
	uv_freeaddrinfo(found);
	free(lookup);
}

static void update_full_name(struct cert_controller *k)
{
	static const struct addrinfo hints = {.ai_flags = AI_CANONNAME, .ai_socktype = SOCK_STREAM};
	char system_name[HOST_NAME_MAX + 1] = "";
	uint64_t inputs = file_stamp_add(fnv_add(FNV_BASIS, uv_now(k->controller.loop) / HOUR_MS), "/etc/hosts");

	gethostname(system_name, sizeof(system_name));
	inputs = fnv_add_string(inputs, system_name);
	if (k->lookup || inputs == k->name_inputs)
		return;
	k->name_inputs = inputs;
	if (certificate_is_full_name_of(own_host_name(k), system_name)) {
		str_set(&k->full_name, system_name);
		return;
	}
	k->lookup = mem_alloc(sizeof(*k->lookup));
	k->lookup->controller = k;
	k->lookup->request.data = k->lookup;
	if (uv_getaddrinfo(k->controller.loop, &k->lookup->request, on_full_name_found, own_host_name(k), NULL, &hints))
		free(TAKE_PTR(k->lookup));
}

/* ---- renewal */

static int write_if_different(const char *path, const char *text, struct err *err)
{
	return atomic_file_has_content(path, text) ? 0 : atomic_file_write(path, text, strlen(text), 0644, err);
}

/* A certificate that this host cannot use would cut it off. */
static int check_renewed_certificate(const struct cert_controller *k, const Gantry__CtlCertificateRenewed *renewed,
				     struct err *err)
{
	const struct buf cert = pki_borrow_text(renewed->certificate), ca = pki_borrow_text(renewed->ca);
	Gantry__Certificate *c = pki_describe(&cert);
	struct buf key = {0};
	int rc = atomic_file_read(PATH_PKI_KEY, LIMIT_PEM_BYTES, &key, err);

	if (rc == 0 && (!c || !pki_find_key(&cert, &key, NULL) || !pki_is_host_cert_of(&cert, &ca, own_host_name(k))))
		rc = err_set(err, EBADMSG, "the new certificate does not fit this host's name and key");
	else if (rc == 0 && (clock_wall_ms() < c->not_before_ms || clock_wall_ms() >= c->not_after_ms))
		rc = err_set(err, ERANGE, "the new certificate is not valid by this host's clock: check both clocks");
	pki_wipe(&key);
	gantry__certificate__free_unpacked(c, NULL);
	return rc;
}

static int install_renewed_certificate(struct cert_controller *k, const Gantry__CtlCertificateRenewed *renewed,
				       const char *issuer, struct err *err)
{
	const struct buf ca = pki_borrow_text(renewed->ca);
	char fingerprint[TLS_FINGERPRINT_HEX + 1];
	bool current = current_own_host(k) != NULL;
	int rc = *renewed->certificate ? check_renewed_certificate(k, renewed, err)
		 : current ? err_set(err, EAGAIN, "it sees no need for a new certificate: check both clocks")
			   : pki_last_cert_fingerprint(&ca, fingerprint, err);

	if (rc == 0 && !current)
		rc = write_if_different(PATH_PKI_CA, renewed->ca, err);
	if (rc < 0 || !*renewed->certificate)
		return rc;
	rc = write_if_different(PATH_PKI_CERT, renewed->certificate, err);
	if (rc == 0)
		log_notice("this host has a new certificate from %s", issuer);
	return rc;
}

static void on_renewal_reply(void *data, int rc, Gantry__CtlMessage *reply, const struct err *call_err)
{
	struct cert_controller *k = data;
	struct err err = *call_err;

	k->call = NULL;
	if (reply && reply->body_case == GANTRY__CTL_MESSAGE__BODY_CERTIFICATE_RENEWED)
		rc = install_renewed_certificate(k, reply->certificate_renewed, k->issuer, &err);
	else if (reply)
		rc = err_set(&err, EPROTO, "%s",
			     reply->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR ? reply->error->text
										 : "invalid reply");
	if (rc < 0) {
		err_prefix(&err, rc, "it gets no new certificate from %s", k->issuer);
		note_renewal_failure(k, err.text);
	} else if (!current_own_host(k)) {
		delay_next_attempt(k);
	}
	controller_job_ended(&k->controller);
}

/* Returns the next member in turn, or NULL. A host that is cut off tries all that it knows of. */
static const Gantry__Host *pick_issuing_member(struct cert_controller *k)
{
	const struct node *core = cluster_node_state_machine(k->controller.node);
	const Gantry__ClusterModel *s = cert_controller_model(k)->state;
	const Gantry__Host *members[LIMIT_MEMBERS];
	bool current = current_own_host(k) != NULL;
	size_t n = 0;

	for (; !current && n < LIMIT_MEMBERS && node_upstream_candidate_at(core, n); n++)
		members[n] = node_upstream_candidate_at(core, n);
	for (size_t i = 0; (current || !node_is_worker(core)) && i < s->n_hosts && n < LIMIT_MEMBERS; i++)
		if (derived_is_corosync_member(s->hosts[i]) && strcmp(s->hosts[i]->name, own_host_name(k)) != 0 &&
		    (!current || certificates_host_can_sign(s, s->hosts[i])))
			members[n++] = s->hosts[i];
	return n ? members[(cluster_node_id(k->controller.node) + k->n_requests++) % n] : NULL;
}

/* The call presents no certificate, because the member would refuse an outdated one. Every later CA leads to the
 * oldest one that this host trusts. */
static int request_certificate(struct cert_controller *k, Gantry__CtlCertificateRenew *request, struct err *err)
{
	const Gantry__Host *member = pick_issuing_member(k);
	_cleanup_free_ char *addresses = NULL;
	char fingerprint[TLS_FINGERPRINT_HEX + 1];
	struct rpc_call_options options = {.port = PORT_CTL,
					   .fingerprint = fingerprint,
					   .seeks_members = true,
					   .connect_ms = CONNECT_MS,
					   .timeout_ms = REPLY_MS};
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	struct buf ca = {0};
	int rc = member ? atomic_file_read(PATH_PKI_CA, LIMIT_PEM_BYTES, &ca, err)
			: err_set(err, ENOKEY, "it gets no new certificate, because no online member has the CA's key");

	if (rc == 0)
		rc = pki_last_cert_fingerprint(&ca, fingerprint, err);
	buf_free(&ca);
	if (rc < 0 || !member)
		return rc;
	options.address = addresses = HOST_ADDRESSES(member);
	options.host = member->name;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_CERTIFICATE_RENEW;
	message.certificate_renew = request;
	str_set(&k->issuer, member->name);
	k->call = rpc_call(k->controller.loop, &options, &message, on_renewal_reply, k);
	k->controller.jobs++;
	return 0;
}

static int renew_certificate(struct cert_controller *k, const char *present, bool has_key, struct err *err)
{
	Gantry__CtlCertificateRenew request = GANTRY__CTL_CERTIFICATE_RENEW__INIT;
	Gantry__CtlCertificateRenewed *renewed = NULL;
	int rc;

	request.certificate = (char *)present;
	request.full_name = k->full_name;
	if (!has_key)
		return request_certificate(k, &request, err);
	rc = cert_issuer_renew(cert_controller_model(k), PATH_PKI_CA_KEY, &request, &renewed, err);
	if (rc == 0)
		rc = install_renewed_certificate(k, renewed, own_host_name(k), err);
	gantry__ctl_certificate_renewed__free_unpacked(renewed, NULL);
	return rc;
}

/* This host may have been away while its certificate expired or its CA was retired. */
static int query_member_while_cut_off(struct cert_controller *k, struct err *err)
{
	struct buf present = {0};
	int rc = atomic_file_read(PATH_PKI_CERT, LIMIT_PEM_BYTES, &present, err);

	if (rc == 0)
		rc = renew_certificate(k, buf_str(&present), false, err);
	buf_free(&present);
	return rc;
}

/* ---- proposals */

static void on_certificate_command_result(void *data, const Gantry__CommandResult *result)
{
	struct cert_controller *k = data;

	k->proposing = false;
	if (result->status == STATUS(OK))
		return;
	log_debug("certificates: %s", result->text);
	delay_next_attempt(k);
}

static void propose_certificate_command(struct cert_controller *k, Gantry__Command *command)
{
	k->proposing = true;
	cluster_node_propose(k->controller.node, command, on_certificate_command_result, k);
}

/* All hosts will replace their ca.crt by this one, so it has to be the right one. */
static int record_first_ca(struct cert_controller *k, struct err *err)
{
	Gantry__CertificateAuthority ca = GANTRY__CERTIFICATE_AUTHORITY__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdCaAdd add = GANTRY__CMD_CA_ADD__INIT;
	struct buf pem = {0}, own = {0};
	int rc = atomic_file_read(PATH_PKI_CA, LIMIT_PEM_BYTES, &pem, err)
			 ?: atomic_file_read(PATH_PKI_CERT, LIMIT_PEM_BYTES, &own, err);

	if (rc == 0) {
		pem.len -= strlen(pki_chain_text(buf_str(&pem)));
		ca.pem = (char *)buf_str(&pem);
		if (!pki_is_host_cert_of(&own, &pem, own_host_name(k)))
			rc = err_set(err, EBADMSG, PATH_PKI_CERT " is not signed by " PATH_PKI_CA);
	}
	if (rc == 0) {
		ca.certificate = pki_describe(&pem);
		add.authority = &ca;
		command.body_case = GANTRY__COMMAND__BODY_CA_ADD;
		command.ca_add = &add;
		propose_certificate_command(k, &command);
		gantry__certificate__free_unpacked(ca.certificate, NULL);
	}
	buf_free(&pem);
	buf_free(&own);
	return rc;
}

static void retire_earlier_cas(struct cert_controller *k)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdCaRetire retire = GANTRY__CMD_CA_RETIRE__INIT;

	retire.newest = cert_controller_model(k)->state->authorities[0]->certificate->fingerprint;
	command.body_case = GANTRY__COMMAND__BODY_CA_RETIRE;
	command.ca_retire = &retire;
	propose_certificate_command(k, &command);
}

/* Returns whether the model lacked something. */
static bool report_certificates(struct cert_controller *k, const Gantry__Host *own, Gantry__HostCertificates *has)
{
	const Gantry__Condition *failing =
		condition_find(own->conditions, own->n_conditions, CONDITION(HOST_CERTIFICATE_RENEWAL_FAILING));
	Gantry__CmdHostCertificates report = GANTRY__CMD_HOST_CERTIFICATES__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;

	report.certificates = has;
	if (has_lasting_failure(k))
		report.error = k->failure;
	if (own->certificates && pb_equal(own->certificates, has) &&
	    strcmp(failing ? failing->message : "", report.error) == 0)
		return false;
	command.body_case = GANTRY__COMMAND__BODY_HOST_CERTIFICATES;
	command.host_certificates = &report;
	propose_certificate_command(k, &command);
	return true;
}

/* ---- the keys of all hosts */

/* An earlier state, as while the log is replayed, would bring revoked keys back. */
static int update_host_keys_file(struct cert_controller *k, struct err *err)
{
	const Gantry__ClusterModel *s = cert_controller_model(k)->state;
	uint64_t inputs = FNV_BASIS;
	struct buf text = {0};
	int rc;

	if (!current_own_host(k))
		return 0;
	k->keys_layout = model_layout_version(cert_controller_model(k));
	for (size_t i = 0; i < s->n_hosts; i++)
		inputs = fnv_add_string(fnv_add(inputs, s->hosts[i]->given_up), s->hosts[i]->key_fingerprint);
	if (k->keys_stamp == file_stamp_add(inputs, PATH_PKI_HOST_KEYS))
		return 0;
	host_keys_render(s, &text);
	rc = write_if_different(PATH_PKI_HOST_KEYS, buf_str(&text), err);
	if (rc == 0)
		k->keys_stamp = file_stamp_add(inputs, PATH_PKI_HOST_KEYS);
	buf_free(&text);
	return rc;
}

/* The timer repeats and reports what fails here. */
void cert_controller_model_changed(struct cert_controller *k)
{
	if (k->keys_layout != model_layout_version(cert_controller_model(k)))
		update_host_keys_file(k, NULL);
}

/* ---- reconciling */

/* Returns a hash of all that decides about this host's files. */
static uint64_t certificate_inputs(struct cert_controller *k, const Gantry__Host *own)
{
	static const char *const paths[] = {PATH_PKI_CA, PATH_PKI_CA_KEY, PATH_PKI_CERT, PATH_PKI_CONSOLE};
	const Gantry__ClusterModel *s = cert_controller_model(k)->state;
	uint64_t hash;

	if (k->model_index != s->applied_index) {
		Gantry__Certificate *wanted = certificate_wanted_names(s, own, k->full_name);

		hash = fnv_add(FNV_BASIS, certificates_is_rotating(s));
		hash = fnv_add_string(hash, s->authorities[0]->certificate->fingerprint);
		hash = fnv_add_string(hash, own->certificates ? own->certificates->host->fingerprint : "");
		for (size_t i = 0; i < wanted->n_names; i++)
			hash = fnv_add_string(hash, wanted->names[i]);
		gantry__certificate__free_unpacked(wanted, NULL);
		k->model_inputs = hash;
		k->model_index = s->applied_index;
	}
	hash = fnv_add(fnv_add_string(k->model_inputs, k->full_name), clock_wall_ms() / HOUR_MS);
	for (size_t i = 0; i < ARRAY_SIZE(paths); i++)
		hash = file_stamp_add(hash, paths[i]);
	return hash;
}

/* Owner of the result: caller. Its `host` is NULL if the text is no certificate. */
static Gantry__HostCertificates *observe_certificates(const Gantry__ClusterModel *s, const Gantry__Host *own,
						      const char *present)
{
	Gantry__HostCertificates *has = PB_NEW(Gantry__HostCertificates, gantry__host_certificates__init);
	const Gantry__CertificateAuthority *ca = cert_issuer_find_ca(s, present, own->name);
	const struct buf pem = pki_borrow_text(present);

	has->host = pki_describe(&pem);
	has->console = pki_describe_file(PATH_PKI_CONSOLE);
	pb_set_string(&has->ca, ca ? ca->certificate->fingerprint : "");
	has->has_ca_key = ca && cert_issuer_has_key(PATH_PKI_CA_KEY, ca);
	return has;
}

/* Returns 1 if all is as it should be, and 0 if a step was taken. */
static int update_certificate_files(struct cert_controller *k, const Gantry__Host *own,
				    const Gantry__HostCertificates *has, const char *present, struct err *err)
{
	const Gantry__ClusterModel *s = cert_controller_model(k)->state;
	const char *why = cert_issuer_renewal_reason(s, own, has, present, k->full_name);
	bool has_key = cert_issuer_has_key(PATH_PKI_CA_KEY, s->authorities[0]);
	struct buf trusted = {0};
	int rc;

	certificates_append_trusted(s, &trusted);
	rc = write_if_different(PATH_PKI_CA, buf_str(&trusted), err);
	buf_free(&trusted);
	if (rc < 0)
		return rc;
	if (why) {
		log_debug("this host needs a new certificate: %s", why);
		return renew_certificate(k, present, has_key, err);
	}
	if (!has_key && !node_is_worker(cluster_node_state_machine(k->controller.node)))
		return err_set(err, ENOKEY, "it does not get the key of the cluster's CA from another member");
	rc = cert_issuer_delete_retired_keys(s, PATH_PKI_CA_KEY, err) ?: update_host_keys_file(k, err);
	return rc ?: 1;
}

/* A step that has failed waits, unless something has changed. */
static int reconcile_own_certificates(struct cert_controller *k, const Gantry__Host *own, struct err *err)
{
	uint64_t inputs = certificate_inputs(k, own);
	Gantry__HostCertificates *has;
	struct buf present = {0};
	int rc;

	if (inputs != k->last_inputs)
		k->due_ms = 0;
	k->settled &= inputs == k->last_inputs;
	k->last_inputs = inputs;
	if (k->settled || uv_now(k->controller.loop) < k->due_ms)
		return 0;
	rc = atomic_file_read(PATH_PKI_CERT, LIMIT_PEM_BYTES, &present, err);
	has = observe_certificates(cert_controller_model(k)->state, own, buf_str(&present));
	if (rc == 0 && !has->host)
		rc = err_set(err, EBADMSG, PATH_PKI_CERT " is damaged: join the host again");
	if (rc == 0)
		rc = update_certificate_files(k, own, has, buf_str(&present), err);
	if (rc == 1)
		k->failing_ms = k->retry_ms = 0;
	/* Without usable files the earlier report stays, and only the failure is new. */
	if (rc != 0 || k->failing_ms)
		k->settled = (has->host || own->certificates) &&
			     !report_certificates(k, own, has->host ? has : own->certificates) && rc == 1;
	gantry__host_certificates__free_unpacked(has, NULL);
	buf_free(&present);
	return rc;
}

static int reconcile_certificates(struct cert_controller *k, struct err *err)
{
	const Gantry__ClusterModel *s = cert_controller_model(k)->state;
	const Gantry__Host *own = current_own_host(k);
	uint64_t now = uv_now(k->controller.loop);
	bool leads = cluster_node_is_leader(k->controller.node) && now >= k->due_ms;

	if (!own) {
		k->last_inputs = k->failing_ms = 0;
		return now - k->current_ms >= CUT_OFF_MS && now >= k->due_ms ? query_member_while_cut_off(k, err) : 0;
	}
	k->current_ms = now;
	if (!s->n_authorities)
		return leads ? record_first_ca(k, err) : 0;
	if (!leads || !certificates_is_rotating(s) || certificates_rotation_obstacle(s))
		return reconcile_own_certificates(k, own, err);
	retire_earlier_cas(k);
	return 0;
}

static void on_cert_controller_timer(uv_timer_t *timer)
{
	struct cert_controller *k = timer->data;
	struct err err = {0};

	update_full_name(k);
	if (update_host_keys_file(k, NULL) < 0)
		k->settled = false;
	if (!k->call && !k->proposing && reconcile_certificates(k, &err) < 0)
		note_renewal_failure(k, err.text);
}

struct cert_controller *cert_controller_new(uv_loop_t *loop, struct cluster_node *node)
{
	struct cert_controller *k = mem_alloc(sizeof(*k));
	Gantry__Certificate *c = pki_describe_file(PATH_PKI_CERT);

	controller_start_poll_timer(&k->controller, loop, node, POLL_MS, on_cert_controller_timer);
	/* Until the resolver has answered. */
	k->full_name = str_dup(
		c && c->n_names > 1 && certificate_is_full_name_of(c->names[0], c->names[1]) ? c->names[1] : "");
	k->current_ms = uv_now(loop);
	gantry__certificate__free_unpacked(c, NULL);
	return k;
}

void cert_controller_close(struct cert_controller *k, void (*on_closed)(void *data), void *data)
{
	controller_close(&k->controller, on_closed, data);
	rpc_call_cancel(k->call);
	if (k->lookup) {
		k->lookup->controller = NULL;
		uv_cancel((uv_req_t *)&k->lookup->request);
	}
}

void cert_controller_free(struct cert_controller *k)
{
	free(k->full_name);
	free(k->issuer);
	free(k);
}
