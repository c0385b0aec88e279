/* What the hosts' certificates should say, and when a rotation of the CA is complete (docs/internals/certificates.md).
 * Pure. */
#pragma once

#include "lib/base/buf.h"
#include "proto/model.pb-c.h"

/* Returns whether the description is complete, printable, and within the limits. */
bool certificate_is_well_formed(const Gantry__Certificate *c);
/* Returns whether the name is the host's name followed by a DNS domain. */
bool certificate_is_full_name_of(const char *host, const char *name);
/* Returns a description that has only the names for the host's certificate: its own, its full name ("": none), and its
 * addresses. A host chooses its full name and its migration address itself, so these are left out if another host has a
 * claim to them. Owner: caller. */
Gantry__Certificate *certificate_wanted_names(const Gantry__ClusterModel *s, const Gantry__Host *h,
					      const char *full_name);
/* Returns why the host needs a new certificate, or NULL. The cluster must have a CA. now_ms: the wall clock. */
const char *certificate_renewal_reason(const Gantry__ClusterModel *s, const Gantry__HostCertificates *has,
				       const Gantry__Certificate *wanted, uint64_t now_ms);

/* Appends the content of ca.crt: the CAs that are not retired. */
void certificates_append_trusted(const Gantry__ClusterModel *s, struct buf *out);
/* Appends what follows a host's certificate in host.crt: all that leads from it to each earlier CA. */
void certificates_append_chain(const Gantry__ClusterModel *s, struct buf *out);
/* Returns whether the host is online, and has reported a certificate and the key of the newest CA. */
bool certificates_host_can_sign(const Gantry__ClusterModel *s, const Gantry__Host *h);
/* Returns whether the hosts still trust an earlier CA. */
bool certificates_is_rotating(const Gantry__ClusterModel *s);
/* Returns whether the earlier CAs cannot be retired because of this host. */
bool certificates_rotation_waits_for(const Gantry__ClusterModel *s, const Gantry__Host *h);
/* Returns the first such host, or NULL. */
const Gantry__Host *certificates_rotation_obstacle(const Gantry__ClusterModel *s);
/* Moves the host's key to the revoked ones. */
void certificates_revoke_host_key(Gantry__ClusterModel *s, Gantry__Host *h);
