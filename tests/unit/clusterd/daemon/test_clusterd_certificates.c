/* Who gets which certificate from a member, and when a CA is retired. */
#include "tests/unit/clusterd_api_fixture.h"

#include "clusterd/daemon/auth/cert_issuer.h"
#include "lib/base/cleanup.h"
#include "clusterd/core/model/cluster/certificates.h"

#define ONLINE GANTRY__HOST_STATE__HOST_STATE_ONLINE
#define LOST GANTRY__HOST_STATE__HOST_STATE_LOST

static void keep_status(void *data, const Gantry__CommandResult *result)
{
	*(Gantry__Status *)data = result->status;
}

static Gantry__Status propose_as(const char *host, Gantry__Command *command)
{
	Gantry__Status status;

	command->proposer = model_host(&w.model, host)->node_id;
	op_propose(NULL, command, keep_status, &status);
	return status;
}

#define PROPOSE(host, BODY, field, value)                                                                              \
	({                                                                                                             \
		Gantry__Command c_ = GANTRY__COMMAND__INIT;                                                            \
		c_.body_case = GANTRY__COMMAND__BODY_##BODY;                                                           \
		c_.field = (value);                                                                                    \
		propose_as(host, &c_);                                                                                 \
	})

static Gantry__Host *add_worker(const char *name, const char *address)
{
	Gantry__CmdHostAdmit admit = GANTRY__CMD_HOST_ADMIT__INIT;
	Gantry__Host host = GANTRY__HOST__INIT;

	host.node_id = model_next_node_id(&w.model);
	host.name = (char *)name;
	host.address = (char *)address;
	host.worker = true;
	admit.host = &host;
	assert_int_equal(PROPOSE("hostA", HOST_ADMIT, host_admit, &admit), STATUS(OK));
	return model_host(&w.model, name);
}

static int set_up_with_ca(void **state)
{
	Gantry__CertificateAuthority ca = GANTRY__CERTIFICATE_AUTHORITY__INIT;
	Gantry__CmdCaAdd add = GANTRY__CMD_CA_ADD__INIT;

	set_up(state);
	ca.certificate = pki_describe(&w.ca);
	ca.pem = (char *)buf_str(&w.ca);
	add.authority = &ca;
	assert_int_equal(PROPOSE("hostA", CA_ADD, ca_add, &add), STATUS(OK));
	gantry__certificate__free_unpacked(ca.certificate, NULL);
	add_worker("hostW", "10.0.0.9");
	return 0;
}

/* Returns a certificate with a new key. Owner: caller. */
static char *signed_by(const struct buf *ca, const struct buf *ca_key, const char *host)
{
	struct buf csr = {0}, key = {0}, cert = {0};

	assert_int_equal(pki_generate_key_and_csr(host, &csr, &key, NULL), 0);
	assert_int_equal(pki_sign_host_csr(ca, ca_key, &csr, host, NULL, UUID, &cert, NULL), 0);
	buf_free(&csr);
	buf_free(&key);
	return (char *)buf_str(&cert);
}

static void report(const char *host, const char *certificate, bool has_ca_key)
{
	Gantry__CmdHostCertificates body = GANTRY__CMD_HOST_CERTIFICATES__INIT;
	Gantry__HostCertificates has = GANTRY__HOST_CERTIFICATES__INIT;
	const struct buf pem = pki_borrow_text(certificate);

	has.host = pki_describe(&pem);
	has.ca = cert_issuer_find_ca(w.model.state, certificate, host)->certificate->fingerprint;
	has.has_ca_key = has_ca_key;
	body.certificates = &has;
	assert_int_equal(PROPOSE(host, HOST_CERTIFICATES, host_certificates, &body), STATUS(OK));
	gantry__certificate__free_unpacked(has.host, NULL);
}

/* Asks as a stranger who trusts the first CA. Returns the new certificate, or NULL if that is denied. Owner: caller. */
static char *renewed(const char *certificate, const char *full_name)
{
	Gantry__CtlCertificateRenew request = GANTRY__CTL_CERTIFICATE_RENEW__INIT;
	const Gantry__CtlMessage *reply;
	char fingerprint[TLS_FINGERPRINT_HEX + 1], *text = NULL;
	struct tls_context *anonymous;
	struct client c;

	assert_int_equal(pki_cert_fingerprint(&w.ca, fingerprint, NULL), 0);
	assert_int_equal(tls_context_for_peer_cluster(fingerprint, &anonymous, NULL), 0);
	open_tls(&c, anonymous);
	request.certificate = (char *)certificate;
	request.full_name = (char *)full_name;
	REQUEST(&c, 1, CERTIFICATE_RENEW, certificate_renew, &request);
	reply = next_reply(&c);
	if (reply->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR)
		assert_int_equal(reply->error->status, STATUS(PERMISSION));
	else
		text = str_dup(reply->certificate_renewed->certificate);
	drop_client(&c);
	tls_context_free(anonymous);
	return text;
}

static void assert_gets_names(const char *certificate, const char *full_name, const char *expected)
{
	_cleanup_free_ char *text = renewed(certificate, full_name);
	struct buf old = pki_borrow_text(certificate), pem = pki_borrow_text(text), names = {0};
	Gantry__Certificate *before = pki_describe(&old), *c = pki_describe(&pem);

	for (size_t i = 0; i < c->n_names; i++)
		buf_printf(&names, "%s%s", i ? " " : "", c->names[i]);
	assert_string_equal(buf_str(&names), expected);
	assert_string_equal(c->key_fingerprint, before->key_fingerprint);
	buf_free(&names);
	gantry__certificate__free_unpacked(before, NULL);
	gantry__certificate__free_unpacked(c, NULL);
}

static void test_certificate_has_full_name_and_all_addresses_once(void **state)
{
	_cleanup_free_ char *own = signed_by(&w.ca, &w.ca_key, "hostW"), *fresh = NULL, *again = NULL;
	Gantry__Host *h = model_host(&w.model, "hostW");

	pb_set_string_array(&h->links, &h->n_links, (char *[]){"10.0.0.9", "", "FD00:0::9"}, 3);
	pb_set_string(&h->migration_address, "10.2.0.9");
	assert_gets_names(own, "hostw.example.org", "hostW hostw.example.org 10.0.0.9 fd00::9 10.2.0.9");
	fresh = renewed(own, "");
	again = renewed(fresh, "");
	assert_string_equal(again, "");
}

static void test_worker_gets_no_name_or_address_of_another_host(void **state)
{
	static const char *const names[] = {"hostA",	   "hostA.example.org",	  "hostW.b", "HOSTW.B.org",
					    "hostWeb.org", "hostW.org,DNS:hostA", "hostW.*", "10.0.0.1"};
	static const char *const addresses[] = {"10.0.0.1", "fd00:0:0::1", "10.2.0.1", "127.0.0.1", "hostA"};
	_cleanup_free_ char *own = signed_by(&w.ca, &w.ca_key, "hostW");
	Gantry__Host *a = model_host(&w.model, "hostA");
	Gantry__Certificate *wanted;

	add_worker("hostW.b", "10.0.0.10");
	pb_set_string_array(&a->links, &a->n_links, (char *[]){"10.0.0.1", "fd00::1"}, 2);
	pb_set_string(&a->migration_address, "10.2.0.1");
	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		pb_set_string(&model_host(&w.model, "hostW")->migration_address, addresses[i % ARRAY_SIZE(addresses)]);
		assert_gets_names(own, names[i], "hostW 10.0.0.9");
	}
	pb_set_string(&model_host(&w.model, "hostW")->migration_address, "10.0.0.1");
	wanted = certificate_wanted_names(w.model.state, a, "");
	assert_string_equal(wanted->names[1], "10.0.0.1");
	gantry__certificate__free_unpacked(wanted, NULL);
}

static void test_only_present_key_of_present_host_is_certified(void **state)
{
	struct buf ca = {0}, key = {0};
	_cleanup_free_ char *replaced = signed_by(&w.ca, &w.ca_key, "hostW"),
			    *own = signed_by(&w.ca, &w.ca_key, "hostW");
	_cleanup_free_ char *removed = signed_by(&w.ca, &w.ca_key, "hostZ"), *forged = NULL, *with_ca = NULL;

	assert_int_equal(pki_generate_ca("demo", UUID, &ca, &key, NULL), 0);
	forged = signed_by(&ca, &key, "hostA");
	with_ca = str_printf("%s%s", forged, buf_str(&ca));
	report("hostW", own, false);
	assert_gets_names(own, "", "hostW 10.0.0.9");
	assert_null(renewed(replaced, ""));
	assert_null(renewed(removed, ""));
	assert_null(renewed(forged, ""));
	assert_null(renewed(with_ca, ""));
	assert_null(renewed(buf_str(&w.ca), ""));
	assert_null(renewed("", ""));
	buf_free(&ca);
	buf_free(&key);
}

static Gantry__Status rotate(const char *host)
{
	Gantry__CmdCaAdd *add;
	Gantry__Status status;

	assert_int_equal(cert_issuer_create_next_ca(w.model.state, w.path[P_CA_KEY], &add, NULL), 0);
	status = PROPOSE(host, CA_ADD, ca_add, add);
	gantry__cmd_ca_add__free_unpacked(add, NULL);
	return status;
}

static Gantry__Status retire(const char *host)
{
	Gantry__CmdCaRetire body = GANTRY__CMD_CA_RETIRE__INIT;

	body.newest = w.model.state->authorities[0]->certificate->fingerprint;
	return PROPOSE(host, CA_RETIRE, ca_retire, &body);
}

static void test_worker_can_neither_add_a_ca_nor_get_a_join_token(void **state)
{
	Gantry__CtlToken token = GANTRY__CTL_TOKEN__INIT;
	struct client c;

	assert_int_equal(rotate("hostW"), STATUS(PERMISSION));
	assert_int_equal(retire("hostW"), STATUS(PERMISSION));
	add_worker("hostZ", "10.0.0.10");
	open_tls(&c, w.host_z);
	REQUEST(&c, 1, TOKEN, token, &token);
	EXPECT_ERROR(&c, PERMISSION, "is a worker");
	drop_client(&c);
}

static void test_ca_is_retired_only_when_no_host_is_locked_out(void **state)
{
	_cleanup_free_ char *member = signed_by(&w.ca, &w.ca_key, "hostA"),
			    *away = signed_by(&w.ca, &w.ca_key, "hostW");
	_cleanup_free_ char *fresh = NULL, *stolen = signed_by(&w.ca, &w.ca_key, "hostN");

	model_host(&w.model, "hostA")->state = ONLINE;
	model_host(&w.model, "hostW")->state = LOST;
	report("hostA", member, true);
	assert_int_equal(rotate("hostA"), STATUS(OK));
	assert_string_equal(certificates_rotation_obstacle(w.model.state)->name, "hostA");
	fresh = renewed(member, "");
	report("hostA", fresh, false);
	assert_string_equal(certificates_rotation_obstacle(w.model.state)->name, "hostA");
	report("hostA", fresh, true);
	assert_int_equal(retire("hostA"), STATUS(RETRY));
	report("hostW", away, false);
	assert_int_equal(retire("hostA"), STATUS(OK));
	assert_gets_names(away, "", "hostW 10.0.0.9");
	/* The retired CA's signature alone is worth nothing. */
	add_worker("hostN", "10.0.0.10");
	assert_null(renewed(stolen, ""));
}

static void test_member_stays_until_another_one_has_the_new_ca_key(void **state)
{
	_cleanup_free_ char *own = signed_by(&w.ca, &w.ca_key, "hostA"), *fresh = NULL;
	Gantry__CmdHostDemote demote = GANTRY__CMD_HOST_DEMOTE__INIT;
	Gantry__CmdHostRemove remove = GANTRY__CMD_HOST_REMOVE__INIT;
	Gantry__Host *leaving = model_host(&w.model, "hostW");

	leaving->worker = false;
	leaving->demoting = true;
	leaving->state = model_host(&w.model, "hostA")->state = ONLINE;
	remove.name = "hostW";
	remove.node_id = demote.node_id = leaving->node_id;
	report("hostA", own, true);
	assert_int_equal(rotate("hostW"), STATUS(OK));
	assert_int_equal(PROPOSE("hostA", HOST_DEMOTE, host_demote, &demote), STATUS(RETRY));
	assert_int_equal(PROPOSE("hostA", HOST_REMOVE, host_remove, &remove), STATUS(RETRY));
	fresh = renewed(own, "");
	report("hostA", fresh, true);
	assert_int_equal(PROPOSE("hostA", HOST_DEMOTE, host_demote, &demote), STATUS(OK));
}

static void test_rotations_never_drop_a_trusted_ca(void **state)
{
	for (int i = 1; i < LIMIT_CA_GENERATIONS; i++)
		assert_int_equal(rotate("hostA"), STATUS(OK));
	assert_int_equal(rotate("hostA"), STATUS(CONSTRAINT));
}

static void test_ca_whose_key_was_lost_can_be_replaced(void **state)
{
	_cleanup_free_ char *own = signed_by(&w.ca, &w.ca_key, "hostW"), *fresh = NULL;
	struct buf pem;

	assert_int_equal(rotate("hostA"), STATUS(OK));
	assert_int_equal(atomic_file_write(w.path[P_CA_KEY], w.ca_key.data, w.ca_key.len, 0600, NULL), 0);
	assert_int_equal(rotate("hostA"), STATUS(OK));
	fresh = renewed(own, "");
	pem = pki_borrow_text(fresh);
	assert_ptr_equal(cert_issuer_find_ca(w.model.state, fresh, "hostW"), w.model.state->authorities[0]);
	assert_true(pki_is_host_cert_of(&pem, &w.ca, "hostW"));
}

static void test_retirement_deletes_older_keys_but_not_that_of_a_proposed_ca(void **state)
{
	_cleanup_free_ char *own = signed_by(&w.ca, &w.ca_key, "hostA"), *away = signed_by(&w.ca, &w.ca_key, "hostW");
	const Gantry__ClusterModel *s = w.model.state;
	const char *path = w.path[P_CA_KEY];
	Gantry__CmdCaAdd *lost, *proposed;

	report("hostA", own, true);
	report("hostW", away, false);
	assert_int_equal(cert_issuer_create_next_ca(s, path, &lost, NULL), 0);
	assert_int_equal(rotate("hostA"), STATUS(OK));
	assert_int_equal(cert_issuer_delete_retired_keys(s, path, NULL), 0);
	assert_true(cert_issuer_has_key(path, s->authorities[1]));
	assert_int_equal(retire("hostA"), STATUS(OK));
	assert_int_equal(cert_issuer_create_next_ca(s, path, &proposed, NULL), 0);
	assert_int_equal(cert_issuer_delete_retired_keys(s, path, NULL), 0);
	assert_true(cert_issuer_has_key(path, s->authorities[0]) && cert_issuer_has_key(path, proposed->authority));
	assert_false(cert_issuer_has_key(path, s->authorities[1]) || cert_issuer_has_key(path, lost->authority));
	gantry__cmd_ca_add__free_unpacked(lost, NULL);
	gantry__cmd_ca_add__free_unpacked(proposed, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, set_up_with_ca, tear_down)
		T(test_certificate_has_full_name_and_all_addresses_once),
		T(test_worker_gets_no_name_or_address_of_another_host),
		T(test_only_present_key_of_present_host_is_certified),
		T(test_worker_can_neither_add_a_ca_nor_get_a_join_token),
		T(test_ca_is_retired_only_when_no_host_is_locked_out),
		T(test_member_stays_until_another_one_has_the_new_ca_key),
		T(test_rotations_never_drop_a_trusted_ca),
		T(test_ca_whose_key_was_lost_can_be_replaced),
		T(test_retirement_deletes_older_keys_but_not_that_of_a_proposed_ca),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
