#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "clusterd/core/model/access/command_size.h"
#include "clusterd/core/model/model_commands.h"
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/jobs/selftest_runner.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/base/time_zone.h"
#include "lib/base/uuid.h"

#define TOKEN_BYTES 32

bool api__fill_random_secret(struct api_client *client, uint64_t id, ProtobufCBinaryData *secret)
{
	uint8_t random[TOKEN_BYTES];

	if (getrandom(random, sizeof(random), 0) != sizeof(random)) {
		api__send_error(client, id, STATUS(FAILED), "no random numbers for a token or key: %s",
				strerror(errno));
		return false;
	}
	pb_set_bytes(secret, random, sizeof(random));
	return true;
}

/* Returns whether the model would refuse the command, and if so, sends the reason to the client. The log removes a
 * voter as soon as it contains the command, even if the model then refuses it. So such a command must not get there. */
static bool refuse_if_dry_run_fails(struct api_client *client, uint64_t id, Gantry__Command *command)
{
	struct err err = {0};

	if (model_dry_run(api__model(client->api), command, &err) == 0)
		return false;
	api__send_error(client, id, err_exit_status(&err, -EINVAL), "%s", err.text);
	return true;
}

/* The model cannot read the time zone database. */
static bool refuse_unknown_time_zone(struct api_client *client, uint64_t id, const Gantry__CmdClusterSet *c)
{
	for (size_t i = 0; i < c->n_settings; i++) {
		const Gantry__Setting *s = c->settings[i];

		if (s->key != GANTRY__SETTING_KEY__SETTING_TIME_ZONE || !*s->text || time_zone_exists(s->text))
			continue;
		api__send_error(client, id, STATUS(BAD_DATA), "no time zone '%.60s'; see 'timedatectl list-timezones'",
				s->text);
		return true;
	}
	return false;
}

/* Who may read the backup may also restore its domain. */
static bool restores_same_domain(const Gantry__Command *command)
{
	const Gantry__CmdBackupRestore *c =
		command->body_case == GANTRY__COMMAND__BODY_BACKUP_RESTORE ? command->backup_restore : NULL;

	return c && c->n_volumes && c->volumes[0]->backup &&
	       strcmp(c->volumes[0]->backup->domain_uuid, c->spec->uuid) == 0;
}

/* Backups, grants and rules outlive a domain under its UUID, and other clusters have backups in the same repository. So
 * the cluster chooses the UUIDs of new domains, except for its administrators. */
static int assign_new_domain_uuids(const struct model *m, const Gantry__User *user, Gantry__Command *command)
{
	struct access_object on = {0};
	struct err ignored = {0};

	if (!user || access_right_for_command(command, &on) != RIGHT_CREATE || !on.n_specs ||
	    restores_same_domain(command) ||
	    access_check(m, user, RIGHT_CLUSTER, &(const struct access_object){0}, &ignored) == 0)
		return 0;
	for (size_t i = 0; i < on.n_specs; i++) {
		Gantry__DomainSpec *spec = on.specs[i];
		char uuid[UUID_CHARS + 1];
		uint8_t random[16];

		if (getrandom(random, sizeof(random), 0) != sizeof(random))
			return -EIO;
		uuid_make(random, uuid);
		if (spec->cloud_init && strcmp(spec->cloud_init->instance_id, spec->uuid) == 0)
			pb_set_string(&spec->cloud_init->instance_id, uuid);
		pb_set_string(&spec->uuid, uuid);
	}
	return 0;
}

static void fill_in_volume_hosts(const struct api_client *client, Gantry__Volume *const *volumes, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!volumes[i]->host[0])
			pb_set_string(&volumes[i]->host, api__request_host(client));
}

static bool fill_in_restore(struct api_client *client, uint64_t id, Gantry__CmdBackupRestore *c)
{
	fill_in_volume_hosts(client, c->volumes, c->n_volumes);
	/* Root got the backup with its secrets. */
	if (!client->user || api__restore_backup_secrets(client->api, c))
		return true;
	api__send_error(
		client, id, STATUS(CONSTRAINT),
		"domain '%s' would lack its passwords, because its backup was read too long ago: restore it again",
		c->spec->name);
	return false;
}

/* Fills in what clients leave to clusterd. Returns false if this has failed, after sending the client an error. */
static bool fill_in_client_command(struct api_client *client, uint64_t id, Gantry__Command *command)
{
	struct api *api = client->api;
	const struct model *model = api->ops.model(api->data);
	struct err err = {0};

	if (assign_new_domain_uuids(model, client->user, command) < 0 ||
	    api__add_tpm_keys_to_command(api, command) < 0) {
		api__send_error(client, id, STATUS(FAILED), "no random numbers for a UUID or the key of a TPM: %s",
				strerror(errno));
		return false;
	}
	switch (command->body_case) {
	case GANTRY__COMMAND__BODY_MIGRATE_START:
		return api__fill_random_secret(client, id, &command->migrate_start->token);
	case GANTRY__COMMAND__BODY_LIVE_UPDATE_START:
		pb_set_string(&command->live_update_start->destination, NULL); /* the planner's choice */
		return api__fill_random_secret(client, id, &command->live_update_start->token);
	case GANTRY__COMMAND__BODY_CLUSTER_INIT:
		return api__fill_random_secret(client, id, &command->cluster_init->mask_key);
	case GANTRY__COMMAND__BODY_VOLUME_CREATE:
		fill_in_volume_hosts(client, &command->volume_create->volume, command->volume_create->volume ? 1 : 0);
		return true;
	case GANTRY__COMMAND__BODY_DOMAIN_CREATE:
		fill_in_volume_hosts(client, command->domain_create->planned_volumes,
				     command->domain_create->n_planned_volumes);
		return true;
	case GANTRY__COMMAND__BODY_BACKUP_RESTORE:
		return fill_in_restore(client, id, command->backup_restore);
	case GANTRY__COMMAND__BODY_CLUSTER_SET:
		return !refuse_unknown_time_zone(client, id, command->cluster_set);
	case GANTRY__COMMAND__BODY_CLUSTER_APPLY:
		for (size_t i = 0; i < command->cluster_apply->n_changes; i++) {
			const Gantry__ClusterChange *change = command->cluster_apply->changes[i];

			if (change->body_case == GANTRY__CLUSTER_CHANGE__BODY_CLUSTER_SET &&
			    refuse_unknown_time_zone(client, id, change->cluster_set))
				return false;
		}
		return true;
	case GANTRY__COMMAND__BODY_VOLUME_EXPORT:
		pb_set_string(&command->volume_export->host, api__request_host(client));
		return true;
	case GANTRY__COMMAND__BODY_VOLUME_ADOPT:
		if (!command->volume_adopt->host[0])
			pb_set_string(&command->volume_adopt->host, api__request_host(client));
		return true;
	case GANTRY__COMMAND__BODY_DOMAIN_CLONE:
		if (api__check_clone_space(api, command->domain_clone, &err) == 0)
			return true;
		api__send_error(client, id, (Gantry__Status)err.status, "%s", err.text);
		return false;
	case GANTRY__COMMAND__BODY_SELFTEST_START:
		if (selftest_runner_fill_plan(model, command->selftest_start, &err) == 0)
			return true;
		api__send_error(client, id, STATUS(FAILED), "%s", err.text);
		return false;
	case GANTRY__COMMAND__BODY_LINK_SET: /* only valid addresses are probed */
		return !refuse_if_dry_run_fails(client, id, command);
	case GANTRY__COMMAND__BODY_HOST_REMOVE: {
		const Gantry__Host *host = model_host(model, command->host_remove->name);

		if (host)
			command->host_remove->node_id = host->node_id;
		return !refuse_if_dry_run_fails(client, id, command);
	}
	default:
		return true;
	}
}

struct api_request *api__prepare_proposal(struct api_client *client, uint64_t id, const Gantry__Actor *by,
					  Gantry__Command *command)
{
	const struct model *model = client->api->ops.model(client->api->data);
	const char *only = command ? command_required_proposer(command, BY_USER) : NULL;
	struct err err;
	struct api_request *r;

	if (!command) {
		api__send_error(client, id, STATUS(BAD_DATA), "a proposal without a command");
		return NULL;
	}
	if (only) {
		api__send_error(client, id, STATUS(PERMISSION), "%s is not for clients: only %s proposes it",
				command_description(command), only);
		return NULL;
	}
	if (command_size_check(command, &err) < 0) {
		api__send_error(client, id, STATUS(BAD_DATA), "%s", err.text);
		return NULL;
	}
	/* A client repeats a cluster_init whose answer was lost. The cluster exists by then, and the model returns
	 * the first answer again. */
	if (command->body_case == GANTRY__COMMAND__BODY_CLUSTER_INIT && model->state->n_hosts &&
	    !(command->client[0] && command->seq)) {
		api__send_error(client, id, STATUS(PERMISSION),
				"this host is in a cluster already; see 'clusterctl cluster status'");
		return NULL;
	}
	/* Not bound to an epoch: a user's command is valid under any leader. */
	command->epoch = 0;
	gantry__idempotency_key__free_unpacked(TAKE_PTR(command->idempotency), NULL);
	if (!fill_in_client_command(client, id, command))
		return NULL;
	r = by ? api__request_new_as_actor(client, id, by) : api__request_new(client, id);
	if (!r)
		return NULL;
	if (client->user)
		r->user = str_dup(client->user->name);
	return r;
}
