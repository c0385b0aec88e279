/* What a member does with the key of the cluster's CA (docs/internals/certificates.md). key_path is its ca.key. The
 * model must be current, and have a CA. */
#pragma once

#include "clusterd/core/model/model.h"
#include "lib/rpc/pki.h"
#include "proto/ctl.pb-c.h"

/* Returns the CA that has signed this host's certificate, even a retired one, or NULL. */
const Gantry__CertificateAuthority *cert_issuer_find_ca(const Gantry__ClusterModel *s, const char *certificate,
							const char *host);
/* Returns whether this host has the CA's key. */
bool cert_issuer_has_key(const char *key_path, const Gantry__CertificateAuthority *ca);
/* Adds a key at the front of the file. Fails like atomic_file_read() or atomic_file_write(). */
int cert_issuer_store_key(const char *key_path, const struct buf *key, struct err *err);
/* Deletes the keys that were stored before that of the newest CA, unless a rotation is in progress. Fails like
 * atomic_file_write(). */
int cert_issuer_delete_retired_keys(const Gantry__ClusterModel *s, const char *key_path, struct err *err);

/* Returns why the host needs another host.crt than this one, or NULL. has: what that says. */
const char *cert_issuer_renewal_reason(const Gantry__ClusterModel *s, const Gantry__Host *h,
				       const Gantry__HostCertificates *has, const char *certificate,
				       const char *full_name);
/* Answers a request, which may come from anybody. -EACCES: the certificate is not that of a present host; -EAGAIN: this
 * host lacks the key. Also fails like pki_renew_host_cert(). Owner of *ret: caller. */
int cert_issuer_renew(const struct model *m, const char *key_path, const Gantry__CtlCertificateRenew *request,
		      Gantry__CtlCertificateRenewed **ret, struct err *err);
/* Creates the CA's successor and stores its key. Fails like pki_generate_next_ca() or cert_issuer_store_key(). Owner of
 * *ret: caller. */
int cert_issuer_create_next_ca(const Gantry__ClusterModel *s, const char *key_path, Gantry__CmdCaAdd **ret,
			       struct err *err);
