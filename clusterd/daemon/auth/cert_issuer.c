#include "clusterd/daemon/auth/cert_issuer.h"

#include <errno.h>
#include <string.h>

#include "lib/base/atomic_file.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "clusterd/core/model/cluster/certificates.h"
#include "lib/pb/pb.h"

const Gantry__CertificateAuthority *cert_issuer_find_ca(const Gantry__ClusterModel *s, const char *certificate,
							const char *host)
{
	const struct buf chain = pki_borrow_text(certificate);

	for (size_t i = 0; i < s->n_authorities; i++) {
		const struct buf ca = pki_borrow_text(s->authorities[i]->pem);

		if (pki_is_host_cert_of(&chain, &ca, host))
			return s->authorities[i];
	}
	return NULL;
}

/* ---- keys */

/* Returns whether the keys include the CA's. */
static bool read_ca_keys(const char *key_path, const Gantry__CertificateAuthority *ca, struct buf *ret_keys)
{
	const struct buf cert = pki_borrow_text(ca->pem);

	return atomic_file_read(key_path, LIMIT_PEM_BYTES, ret_keys, NULL) == 0 && pki_find_key(&cert, ret_keys, NULL);
}

bool cert_issuer_has_key(const char *key_path, const Gantry__CertificateAuthority *ca)
{
	struct buf keys = {0};
	bool found = read_ca_keys(key_path, ca, &keys);

	pki_wipe(&keys);
	return found;
}

int cert_issuer_store_key(const char *key_path, const struct buf *key, struct err *err)
{
	struct buf keys = {0};
	int rc;

	buf_append(&keys, key->data, key->len);
	rc = atomic_file_read(key_path, LIMIT_PEM_BYTES / 2, &keys, err);
	if (rc == 0 || rc == -ENOENT)
		rc = atomic_file_write(key_path, keys.data, keys.len, 0600, err);
	pki_wipe(&keys);
	return rc;
}

/* The older keys include those of rotations that never got into the log. A newer one may be on its way there. */
int cert_issuer_delete_retired_keys(const Gantry__ClusterModel *s, const char *key_path, struct err *err)
{
	const struct buf newest = pki_borrow_text(s->authorities[0]->pem);
	struct buf keys = {0};
	int rc = 0;

	if (!certificates_is_rotating(s) && atomic_file_read(key_path, LIMIT_PEM_BYTES, &keys, NULL) == 0 &&
	    pki_drop_keys_after(&newest, &keys))
		rc = atomic_file_write(key_path, keys.data, keys.len, 0600, err);
	pki_wipe(&keys);
	return rc;
}

/* ---- renewal */

const char *cert_issuer_renewal_reason(const Gantry__ClusterModel *s, const Gantry__Host *h,
				       const Gantry__HostCertificates *has, const char *certificate,
				       const char *full_name)
{
	Gantry__Certificate *wanted = certificate_wanted_names(s, h, full_name);
	const char *why = certificate_renewal_reason(s, has, wanted, clock_wall_ms());
	struct buf chain = {0};

	certificates_append_chain(s, &chain);
	if (!why && strcmp(pki_chain_text(certificate), buf_str(&chain)) != 0)
		why = "its chain is outdated";
	buf_free(&chain);
	gantry__certificate__free_unpacked(wanted, NULL);
	return why;
}

/* The signature shows that the key once was this host's. The model shows that it still is: not that of a
 * replaced machine, nor one that somebody has signed with the stolen key of a retired CA. */
static bool is_present_key_of_host(const Gantry__Host *h, const Gantry__CertificateAuthority *ca,
				   const Gantry__Certificate *cert)
{
	if (h->given_up)
		return false;
	if (!*h->key_fingerprint)
		return !ca->retired;
	return strcmp(h->key_fingerprint, cert->key_fingerprint) == 0;
}

static int issue_host_certificate(const Gantry__ClusterModel *s, const char *key_path, const Gantry__Host *h,
				  const Gantry__CtlCertificateRenew *request, struct buf *ret, struct err *err)
{
	const struct buf ca = pki_borrow_text(s->authorities[0]->pem), old = pki_borrow_text(request->certificate);
	Gantry__Certificate *wanted = certificate_wanted_names(s, h, request->full_name);
	struct buf keys = {0};
	int rc = read_ca_keys(key_path, s->authorities[0], &keys)
			 ? pki_renew_host_cert(&ca, &keys, &old, wanted->names, wanted->n_names, s->cluster_uuid, ret,
					       err)
			 : err_set_status(err, EAGAIN, STATUS(UNAVAILABLE),
					  "it does not have the key of the cluster's CA");

	certificates_append_chain(s, ret);
	pki_wipe(&keys);
	gantry__certificate__free_unpacked(wanted, NULL);
	return rc;
}

int cert_issuer_renew(const struct model *m, const char *key_path, const Gantry__CtlCertificateRenew *request,
		      Gantry__CtlCertificateRenewed **ret, struct err *err)
{
	const struct buf old = pki_borrow_text(request->certificate);
	Gantry__HostCertificates has = GANTRY__HOST_CERTIFICATES__INIT;
	const Gantry__CertificateAuthority *ca;
	struct buf cert = {0}, trusted = {0};
	const Gantry__Host *h;
	int rc = 0;

	has.host = pki_describe(&old);
	h = has.host && has.host->n_names ? model_host(m, has.host->names[0]) : NULL;
	ca = h ? cert_issuer_find_ca(m->state, request->certificate, h->name) : NULL;
	has.ca = ca ? ca->certificate->fingerprint : NULL;
	if (!ca || !is_present_key_of_host(h, ca, has.host))
		rc = err_set_status(
			err, EACCES, STATUS(PERMISSION),
			"the certificate is not that of a present host of the cluster: join the host again");
	else if (cert_issuer_renewal_reason(m->state, h, &has, request->certificate, request->full_name))
		rc = issue_host_certificate(m->state, key_path, h, request, &cert, err);
	if (rc == 0) {
		certificates_append_trusted(m->state, &trusted);
		*ret = PB_NEW(Gantry__CtlCertificateRenewed, gantry__ctl_certificate_renewed__init);
		pb_set_string(&(*ret)->certificate, buf_str(&cert));
		pb_set_string(&(*ret)->ca, buf_str(&trusted));
	}
	buf_free(&cert);
	buf_free(&trusted);
	gantry__certificate__free_unpacked(has.host, NULL);
	return rc;
}

/* ---- rotation */

int cert_issuer_create_next_ca(const Gantry__ClusterModel *s, const char *key_path, Gantry__CmdCaAdd **ret,
			       struct err *err)
{
	struct buf all = {0}, keys = {0}, cert = {0}, cross = {0}, key = {0};
	int rc = atomic_file_read(key_path, LIMIT_PEM_BYTES, &keys, err);

	/* If the key of the newest CA was lost with its only member, an earlier CA signs. */
	for (size_t i = 0; i < s->n_authorities; i++)
		buf_printf(&all, "%s", s->authorities[i]->pem);
	if (rc == 0)
		rc = pki_generate_next_ca(&all, &keys, &cert, &cross, &key, err);
	if (rc == 0)
		rc = cert_issuer_store_key(key_path, &key, err);
	if (rc == 0) {
		Gantry__CertificateAuthority *ca =
			PB_NEW(Gantry__CertificateAuthority, gantry__certificate_authority__init);

		ca->certificate = pki_describe(&cert);
		pb_set_string(&ca->pem, buf_str(&cert));
		pb_set_string(&ca->cross_pem, buf_str(&cross));
		*ret = PB_NEW(Gantry__CmdCaAdd, gantry__cmd_ca_add__init);
		(*ret)->authority = ca;
		pb_set_string(&(*ret)->previous, s->authorities[0]->certificate->fingerprint);
	}
	buf_free(&all);
	buf_free(&cert);
	buf_free(&cross);
	pki_wipe(&keys);
	pki_wipe(&key);
	return rc;
}
