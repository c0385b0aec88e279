/* Returns the cluster's state and keys for `cluster backup`. They may be too large for one message, but must be from
 * one moment. So they are packed once, and the client fetches them in parts. */
#include <string.h>
#include <time.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/atomic_file.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define AUTHKEY_MAX 4096

static void wipe_cluster_backup_buffer(struct buf *b)
{
	if (b->data)
		explicit_bzero(b->data, b->len);
	buf_free(b);
}

void api__free_cluster_backup(struct api_client *client)
{
	wipe_cluster_backup_buffer(&client->backup);
}

static ProtobufCBinaryData to_protobuf_bytes(const struct buf *b)
{
	return (ProtobufCBinaryData){.data = b->data, .len = b->len};
}

static int build_cluster_backup(struct api *api, struct buf *out, struct err *err)
{
	Gantry__ClusterBackup backup = GANTRY__CLUSTER_BACKUP__INIT;
	struct buf state = {0}, ca = {0}, ca_key = {0}, authkey = {0};
	int rc = atomic_file_read(api->config.ca_cert, LIMIT_PEM_BYTES, &ca, err);

	if (rc == 0)
		rc = atomic_file_read(api->config.ca_key, LIMIT_PEM_BYTES, &ca_key, err);
	if (rc == 0)
		rc = atomic_file_read(api->config.corosync_authkey, AUTHKEY_MAX, &authkey, err);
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
	wipe_cluster_backup_buffer(&state);
	buf_free(&ca);
	wipe_cluster_backup_buffer(&ca_key);
	wipe_cluster_backup_buffer(&authkey);
	return rc;
}

void api__on_cluster_backup(struct api_client *client, uint64_t id, const Gantry__CtlBackup *request)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlBackupPart part = GANTRY__CTL_BACKUP_PART__INIT;
	struct api *api = client->api;
	struct err err = {0};
	uint64_t left;

	if (!api->ops.model(api->data)->state->n_hosts) {
		api__send_error(client, id, STATUS(UNAVAILABLE), "host %s is in no cluster yet", api->config.host);
		return;
	}
	if (!request->offset) {
		api__free_cluster_backup(client);
		if (build_cluster_backup(api, &client->backup, &err) < 0) {
			api__send_error(client, id, STATUS(UNAVAILABLE),
					"host %s does not have all keys of the cluster: %s", api->config.host,
					err.text);
			return;
		}
	}
	if (request->offset >= client->backup.len) {
		api__send_error(client, id, STATUS(RETRY), "the connection was lost in between: begin again");
		return;
	}
	left = client->backup.len - request->offset;
	part.total_bytes = client->backup.len;
	part.data.data = client->backup.data + request->offset;
	part.data.len = left < LIMIT_API_PAGE_BYTES ? left : LIMIT_API_PAGE_BYTES;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_BACKUP_PART;
	message.backup_part = &part;
	api__send_with_secrets(client, id, &message);
	if (left == part.data.len)
		api__free_cluster_backup(client);
}
