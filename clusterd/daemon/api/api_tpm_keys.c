/* The keys that encrypt the state of TPMs. The model has no random numbers, and most clients do not see secrets, so the
 * clusterd that proposes a command fills them in. So it does with the other secrets of a backup. */
#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/api/spec_secrets.h"
#include "lib/pb/pb.h"

/* Replaces what the client has sent: a clone must not get the key of its source. */
static int set_new_tpm_key(Gantry__DomainSpec *spec)
{
	uint8_t key[FIRMWARE_TPM_KEY_BYTES];

	if (!spec)
		return 0;
	if (spec->tpm && getrandom(key, sizeof(key), 0) != sizeof(key))
		return -EIO;
	pb_set_bytes(&spec->tpm_key, key, spec->tpm ? sizeof(key) : 0);
	return 0;
}

/* A domain keeps its key. It gets one with its first TPM. */
static int set_tpm_key_on_edit(const struct model *model, Gantry__CmdDomainEdit *c)
{
	const Gantry__Domain *d = model_domain(model, c->domain);

	if (!d || !c->seen || !c->spec)
		return 0;
	pb_set_bytes(&c->seen->tpm_key, NULL, 0);
	pb_set_bytes(&c->spec->tpm_key, NULL, 0);
	return d->spec->tpm_key.len ? 0 : set_new_tpm_key(c->spec);
}

/* The store gets a key that the other cluster does not know. The model refuses an offer without the stream's key. */
static int set_tpm_key_for_incoming_domain(const Gantry__PeerRequest *request)
{
	Gantry__DomainSpec *spec = request && request->offer ? request->offer->spec : NULL;
	uint8_t keys[2 * FIRMWARE_TPM_KEY_BYTES];

	if (!spec || !firmware_tpm_has_keys(spec))
		return 0;
	if (getrandom(keys, FIRMWARE_TPM_KEY_BYTES, 0) != FIRMWARE_TPM_KEY_BYTES)
		return -EIO;
	memcpy(keys + FIRMWARE_TPM_KEY_BYTES, firmware_tpm_migration_key(spec), FIRMWARE_TPM_KEY_BYTES);
	pb_set_bytes(&spec->tpm_key, keys, sizeof(keys));
	return 0;
}

void api__cache_backup_secrets(struct api *api, const Gantry__Backup *backup)
{
	Gantry__Backup part = GANTRY__BACKUP__INIT, **slot;

	if (api->closing || !backup->spec)
		return;
	part.domain_uuid = backup->domain_uuid;
	part.time_ms = backup->time_ms;
	part.spec = backup->spec;
	slot = &api->redacted_backups[api->n_redacted_backups++ % API_REDACTED_BACKUPS];
	gantry__backup__free_unpacked(*slot, NULL);
	*slot = pb_clone(&part);
}

/* The model refuses a TPM without a key by itself. */
static bool may_have_lost_secrets(const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_displays; i++)
		if (*spec->displays[i]->vnc_listen)
			return true;
	return spec->cloud_init;
}

/* A client looks at a backup just before it restores it. The model checks its right to that backup. */
bool api__restore_backup_secrets(const struct api *api, Gantry__CmdBackupRestore *c)
{
	const Gantry__BackupPart *part = c->n_volumes ? c->volumes[0]->backup : NULL;

	if (!part || !c->spec)
		return true;
	for (size_t i = 0; i < API_REDACTED_BACKUPS; i++) {
		const Gantry__Backup *b = api->redacted_backups[i];

		if (!b || b->time_ms != part->time_ms || strcmp(b->domain_uuid, part->domain_uuid) != 0)
			continue;
		spec_secrets_fill_displays(b->spec, c->spec);
		spec_secrets_fill_cloud_init(b->spec, c->spec);
		if (firmware_tpm_has_keys(b->spec))
			pb_set_bytes(&c->spec->tpm_key, b->spec->tpm_key.data, FIRMWARE_TPM_KEY_BYTES);
		return true;
	}
	return !may_have_lost_secrets(c->spec);
}

int api__add_tpm_keys_to_command(struct api *api, Gantry__Command *command)
{
	int rc = 0;

	switch (command->body_case) {
	case GANTRY__COMMAND__BODY_DOMAIN_CREATE:
		return set_new_tpm_key(command->domain_create->spec);
	case GANTRY__COMMAND__BODY_TEMPLATE_CREATE:
		return set_new_tpm_key(command->template_create->spec);
	case GANTRY__COMMAND__BODY_DOMAIN_EDIT:
		return set_tpm_key_on_edit(api->ops.model(api->data), command->domain_edit);
	case GANTRY__COMMAND__BODY_DOMAIN_CLONE:
		for (size_t i = 0; rc == 0 && i < command->domain_clone->n_clones; i++)
			rc = set_new_tpm_key(command->domain_clone->clones[i]);
		return rc;
	case GANTRY__COMMAND__BODY_PEER_REQUEST:
		return set_tpm_key_for_incoming_domain(command->peer_request->request);
	default:
		return 0;
	}
}
