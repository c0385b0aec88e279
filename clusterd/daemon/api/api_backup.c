/* Returns the cluster's state and keys for `cluster backup`; they leave clusterd only encrypted. They may be too large
 * for one message, but must be from one moment. So the file is made once, and the client fetches it in parts. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/atomic_file.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/rpc/cluster_backup_file.h"
#include "lib/rpc/pki.h"

/* The one backup that is in the thread pool. */
struct api_encryption {
	uv_work_t work;
	struct api *api;
	struct api_client *client; /* NULL: gone */
	uint64_t id;
	struct buf passphrase, packed, file;
	int rc;
	struct err err;
};

void api__free_cluster_backup(struct api_client *client)
{
	if (client->api->encryption && client->api->encryption->client == client)
		client->api->encryption->client = NULL;
	buf_free(&client->backup);
}

static ProtobufCBinaryData to_protobuf_bytes(const struct buf *b)
{
	return (ProtobufCBinaryData){.data = b->data, .len = b->len};
}

static int build_cluster_backup(struct api *api, struct buf *out, struct err *err)
{
	Gantry__ClusterBackup backup = GANTRY__CLUSTER_BACKUP__INIT;
	struct buf state = {0}, ca = {0}, ca_key = {0};
	int rc = atomic_file_read(api->config.ca_cert, LIMIT_PEM_BYTES, &ca, err);

	if (rc == 0)
		rc = atomic_file_read(api->config.ca_key, LIMIT_PEM_BYTES, &ca_key, err);
	/* A restore issues the host's certificate with it. */
	if (rc == 0 && !pki_find_key(&ca, &ca_key, NULL))
		rc = err_set(
			err, ENOKEY,
			"it is still fetching that of the newest CA: try again in a few seconds, or on another member");
	if (rc == 0) {
		model_serialize(api->ops.model(api->data), &state);
		backup.release = (char *)GANTRY_VERSION;
		backup.saved_ms = (uint64_t)time(NULL) * 1000;
		backup.host = (char *)api->config.host;
		backup.state = to_protobuf_bytes(&state);
		backup.ca = to_protobuf_bytes(&ca);
		backup.ca_key = to_protobuf_bytes(&ca_key);
		pb_pack(&backup, out);
	}
	pki_wipe(&state);
	buf_free(&ca);
	pki_wipe(&ca_key);
	return rc;
}

static void send_cluster_backup_part(struct api_client *client, uint64_t id, uint64_t offset)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlBackupPart part = GANTRY__CTL_BACKUP_PART__INIT;
	uint64_t left = client->backup.len - offset;

	if (offset >= client->backup.len) {
		api__send_error(client, id, STATUS(RETRY), "the connection was lost in between: begin again");
		return;
	}
	part.total_bytes = client->backup.len;
	part.data.data = client->backup.data + offset;
	part.data.len = left < LIMIT_API_PAGE_BYTES ? left : LIMIT_API_PAGE_BYTES;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_BACKUP_PART;
	message.backup_part = &part;
	api__send_with_secrets(client, id, &message);
	if (left == part.data.len)
		buf_free(&client->backup);
}

static void encrypt_cluster_backup(uv_work_t *work)
{
	struct api_encryption *e = work->data;

	e->rc = cluster_backup_file_encrypt(&e->packed, buf_str(&e->passphrase), CLUSTER_BACKUP_COST, &e->file,
					    &e->err);
}

static void on_cluster_backup_encrypted(uv_work_t *work, int status)
{
	struct api_encryption *e = work->data;
	struct api *api = e->api;

	api->encryption = NULL;
	if (e->client && e->rc < 0) {
		api__send_error(e->client, e->id, STATUS(FAILED), "host %s: %s", api->config.host, e->err.text);
	} else if (e->client) {
		e->client->backup = e->file;
		e->file = (struct buf){0};
		send_cluster_backup_part(e->client, e->id, 0);
	}
	pki_wipe(&e->passphrase);
	pki_wipe(&e->packed);
	buf_free(&e->file);
	free(e);
	api->pending--;
	api__finish_close_if_idle(api);
}

static void begin_cluster_backup(struct api_client *client, uint64_t id, const char *passphrase)
{
	struct api *api = client->api;
	struct api_encryption *e = mem_alloc(sizeof(*e));

	*e = (struct api_encryption){.work.data = e, .api = api, .client = client, .id = id};
	if (build_cluster_backup(api, &e->packed, &e->err) < 0) {
		api__send_error(client, id, STATUS(UNAVAILABLE), "host %s does not have all keys of the cluster: %s",
				api->config.host, e->err.text);
		free(e);
		return;
	}
	buf_free(&client->backup);
	buf_printf(&e->passphrase, "%s", passphrase);
	api->encryption = e;
	api->pending++;
	uv_queue_work(api->loop, &e->work, encrypt_cluster_backup, on_cluster_backup_encrypted);
}

void api__on_cluster_backup(struct api_client *client, uint64_t id, const Gantry__CtlBackup *request)
{
	struct api *api = client->api;
	struct err err = {0};

	if (!api__model(api)->state->n_hosts)
		api__send_error(client, id, STATUS(UNAVAILABLE), "host %s is in no cluster yet", api->config.host);
	else if (request->offset)
		send_cluster_backup_part(client, id, request->offset);
	else if (cluster_backup_file_check_passphrase(request->passphrase, &err) < 0)
		api__send_error(client, id, STATUS(BAD_DATA), "%s", err.text);
	else if (api->encryption)
		api__send_error(client, id, STATUS(RETRY), "host %s is making another cluster backup: try again",
				api->config.host);
	else
		begin_cluster_backup(client, id, request->passphrase);
}
