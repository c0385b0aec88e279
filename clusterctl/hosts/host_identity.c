#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "clusterctl/hosts/host_setup.h"
#include "lib/base/corosync_conf.h"
#include "lib/base/uuid.h"
#include "proto/model.pb-c.h"
#include "lib/rpc/tls.h"

static int fill_random(void *data, size_t len, struct err *err)
{
	if (getrandom(data, len, 0) != (ssize_t)len)
		return err_set(err, EIO, "cannot get random numbers: %s", strerror(errno));
	return 0;
}

static int make_uuid(char ret[37], struct err *err)
{
	uint8_t b[16];
	int rc = fill_random(b, sizeof(b), err);

	if (rc < 0)
		return rc;
	uuid_make(b, ret);
	return 0;
}

static int make_corosync_authkey(struct buf *ret, struct err *err)
{
	int rc = fill_random(buf_reserve(ret, COROSYNC_CONF_AUTHKEY_BYTES), COROSYNC_CONF_AUTHKEY_BYTES, err);

	ret->len = rc == 0 ? COROSYNC_CONF_AUTHKEY_BYTES : 0;
	return rc;
}

int host_identity_make_cluster_keys(const char *cluster, const char *uuid, uint32_t node_id, const struct host_setup *s,
				    struct host_identity *id, struct err *err)
{
	struct corosync_node node = {.node_id = node_id};
	const struct corosync_conf conf = {
		.cluster_name = cluster, .token_ms = s->token_ms, .nodes = &node, .n_nodes = 1};
	struct buf csr = {0};
	char made[37] = "";
	int rc = uuid ? 0 : make_uuid(made, err);

	snprintf(node.name, sizeof(node.name), "%s", s->name);
	for (size_t i = 0; i <= s->n_links; i++)
		corosync_node_set_address(&node, (unsigned)i, i ? s->links[i - 1] : s->address);
	if (rc == 0 && !id->ca.len)
		rc = pki_generate_ca(cluster, uuid ? uuid : made, &id->ca, &id->ca_key, err);
	if (rc == 0)
		rc = pki_generate_key_and_csr(s->name, &csr, &id->key, err);
	if (rc == 0)
		rc = pki_sign_host_csr(&id->ca, &id->ca_key, &csr, s->name, s->address, uuid ? uuid : made, &id->cert,
				       err);
	buf_free(&csr);
	if (rc == 0 && !id->authkey.len)
		rc = make_corosync_authkey(&id->authkey, err);
	if (rc == 0 && corosync_conf_render(&conf, &id->corosync_conf) < 0)
		rc = err_set_status(err, EINVAL, STATUS(USAGE),
				    "invalid cluster name '%.60s': use letters, digits, '_', '.' and '-'", cluster);
	return rc;
}
