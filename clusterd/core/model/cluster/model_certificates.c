/* The cluster's CAs, and the certificates that the hosts have reported (docs/internals/certificates.md). */
#include "clusterd/core/model/model_internal.h"
#include "clusterd/core/model/cluster/certificates.h"
#include "lib/cluster/condition.h"

#define CA_PEM_BYTES (LIMIT_PEM_BYTES / (4 * LIMIT_CA_GENERATIONS)) /* all of them fit into host.crt */

/* All hosts trust what these commands say. */
static int refuse_unless_by_member(struct model_apply *a)
{
	const Gantry__Host *h = model_host_by_node_id(a->m, a->cmd->proposer);

	return h && !h->worker ? 0 : model__refuse(a, STATUS(PERMISSION), "only a member can change the cluster's CA");
}

static const char *newest_ca_fingerprint(const Gantry__ClusterModel *s)
{
	return s->n_authorities ? s->authorities[0]->certificate->fingerprint : "";
}

int model__ca_add(struct model_apply *a, const Gantry__CmdCaAdd *c)
{
	const Gantry__CertificateAuthority *ca = c->authority;

	if (refuse_unless_by_member(a))
		return (int)a->result->status;
	if (!ca || !certificate_is_well_formed(ca->certificate) || ca->retired || !*ca->pem ||
	    strlen(ca->pem) > CA_PEM_BYTES || strlen(ca->cross_pem) > CA_PEM_BYTES)
		return model__refuse(a, STATUS(BAD_DATA), "the certificate is not that of a certificate authority");
	if (!model_str_equal(c->previous, newest_ca_fingerprint(a->s)))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "the CA was replaced meanwhile; see 'clusterctl cert list'");
	if (a->s->n_authorities == LIMIT_CA_GENERATIONS) {
		if (!a->s->authorities[LIMIT_CA_GENERATIONS - 1]->retired)
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"%d rotations of the CA are not complete; 'clusterctl cert list' names the "
				"hosts that they wait for",
				LIMIT_CA_GENERATIONS - 1);
		PB_REMOVE(a->s, authorities, LIMIT_CA_GENERATIONS - 1);
	}
	PB_INSERT(a->s, authorities, 0, pb_clone(ca));
	if (*c->previous)
		model__log_event(a, INFO, "cluster", a->s->cluster_name, "ca-rotation-started",
				 "the cluster has a new CA with the fingerprint %s", ca->certificate->fingerprint);
	return 0;
}

int model__ca_retire(struct model_apply *a, const Gantry__CmdCaRetire *c)
{
	if (refuse_unless_by_member(a))
		return (int)a->result->status;
	if (!certificates_is_rotating(a->s) || !model_str_equal(c->newest, newest_ca_fingerprint(a->s)) ||
	    certificates_rotation_obstacle(a->s))
		return model__refuse(a, STATUS(RETRY), "no CA can be retired now");
	for (size_t i = 1; i < a->s->n_authorities; i++)
		a->s->authorities[i]->retired = true;
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "ca-rotated",
			 "the hosts trust only the new CA now: give /etc/gantry/pki/ca.crt to all clients");
	return 0;
}

static const char *fingerprint_of(const Gantry__Certificate *c)
{
	return c ? c->fingerprint : "";
}

static void log_certificate_changes(struct model_apply *a, const Gantry__Host *h, const Gantry__HostCertificates *now)
{
	if (!model_str_equal(h->certificates->host->fingerprint, now->host->fingerprint))
		model__log_event(a, INFO, "host", h->name, "certificate-renewed", "%s has a new certificate", h->name);
	if (!model_str_equal(fingerprint_of(h->certificates->console), fingerprint_of(now->console)))
		model__log_event(a, INFO, "host", h->name, "console-certificate-changed", "the console of %s has %s",
				 h->name, now->console ? "a new certificate" : "only the built-in certificate");
}

int model__host_certificates(struct model_apply *a, const Gantry__CmdHostCertificates *c)
{
	Gantry__Host *h = model_host_by_node_id(a->m, a->cmd->proposer);
	Gantry__Condition failing = GANTRY__CONDITION__INIT;
	const Gantry__HostCertificates *now = c->certificates;

	failing.type = CONDITION(HOST_CERTIFICATE_RENEWAL_FAILING);
	failing.message = c->error;
	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "the proposer is no host of the cluster");
	if (!now || !certificate_is_well_formed(now->host) ||
	    (now->console && !certificate_is_well_formed(now->console)) ||
	    strlen(now->ca) > LIMIT_CERTIFICATE_TEXT_CHARS || !condition_is_valid_host_report(&failing))
		return model__refuse(a, STATUS(BAD_DATA), "host '%s': invalid report on its certificates", h->name);
	if (h->certificates)
		log_certificate_changes(a, h, now);
	gantry__host_certificates__free_unpacked(h->certificates, NULL);
	h->certificates = pb_clone(now);
	/* The first host of a new or restored cluster has not joined. */
	if (!*h->key_fingerprint)
		pb_set_string(&h->key_fingerprint, now->host->key_fingerprint);
	model__condition_set(a, h->name, &h->conditions, &h->n_conditions, failing.type, failing.message);
	return 0;
}
