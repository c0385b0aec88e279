#include "clusterd/core/model/access/access_worker.h"

#include "clusterd/core/model/access/command_size.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/ip_prefix.h"
#include "lib/pb/secrets.h"

#define REQUEST(x) GANTRY__CTL_MESSAGE__BODY_##x

static bool worker_runs_domain(const Gantry__Host *worker, const Gantry__Domain *d)
{
	return d && model_str_equal(d->host, worker->name);
}

/* The last report comes when the domain has left. The handler checks the generation. */
static bool is_own_xenstore_report(const struct model *m, const Gantry__Host *worker,
				   const Gantry__CmdXenstoreDataReport *c)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, c->uuid);

	if (!d || c->generation > d->generation)
		return false;
	return model_str_equal(*d->host && c->generation == d->generation ? d->host : d->previous_host, worker->name);
}

static bool worker_is_source(const Gantry__Host *worker, const Gantry__Task *task)
{
	return task && model_str_equal(task->source, worker->name);
}

static bool worker_is_destination(const Gantry__Host *worker, const Gantry__Task *task)
{
	return task && model_str_equal(task->destination, worker->name);
}

static bool worker_deletes_image(const struct model *m, const Gantry__Host *worker, const char *place)
{
	const Gantry__SavedImage *image = model_saved_image_by_name(m, place);

	return image && model__host_must_delete_saved_image(m, image, worker->name);
}

/* All hosts rely on the first report of a pool's identity. So it comes from a member, if one can make it. */
static bool do_only_workers_reach_pool(const struct model *m, const char *pool)
{
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (!h->worker && h->state == HOST(ONLINE) && !pb_strings_contain(h->lost_pools, h->n_lost_pools, pool))
			return false;
	}
	return true;
}

/* A worker can give its domains away, for its shutdown. It cannot end an administrator's cordon or drain, which would
 * bring it new domains and their secrets. */
static bool may_worker_set_mode(const Gantry__Host *worker, const Gantry__CmdHostMode *c)
{
	bool temporary = worker->mode == GANTRY__HOST_MODE__HOST_MODE_ACTIVE || worker->mode_until_boot;

	if (c->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING)
		return !c->drain || !*c->drain->destination;
	return temporary && !c->gives_up &&
	       (c->mode == GANTRY__HOST_MODE__HOST_MODE_CORDONED || c->mode == GANTRY__HOST_MODE__HOST_MODE_ACTIVE);
}

/* All hosts close it to their guests, so it must not be a subnet. */
static bool has_valid_migration_address(const Gantry__Host *reported)
{
	char address[IP_SITE_CHARS];

	return !*reported->migration_address || ip_canonical_address(reported->migration_address, address);
}

#define SELF(host) model_str_equal(host, worker->name)
#define SOURCE worker_is_source(worker, model_task(m, c->task_id))
#define DESTINATION worker_is_destination(worker, model_task(m, c->task_id))

/* clang-format off */
/* body, field, when it is about the worker; `c` is the command's message */
#define WORKER_COMMANDS(ROW) \
	ROW(HOST_INFO, host_info, c->host && SELF(c->host->name) && has_valid_migration_address(c->host)) \
	ROW(HOST_MODE, host_mode, SELF(c->host) && may_worker_set_mode(worker, c)) \
	ROW(EVENT_RECORD, event_record, strncmp(c->subject, "host ", 5) == 0 && SELF(c->subject + 5)) \
	/* is about its proposer */ \
	ROW(HOST_CERTIFICATES, host_certificates, true) \
	/* the handlers refuse these unless the domain, volume or task is that host's */ \
	ROW(LINK_REPORT, link_report, SELF(c->host)) \
	ROW(HOST_CONDITION, host_condition, SELF(c->host)) \
	ROW(ROLL_REPORT, roll_report, SELF(c->host)) \
	ROW(VOLUME_MOVED, volume_moved, SELF(c->host)) \
	ROW(VOLUME_REPORT, volume_report, SELF(c->host)) \
	ROW(SECONDARY_STATE, secondary_state, SELF(c->host)) \
	ROW(REPLICA_STATUS, replica_status, SELF(c->host)) \
	ROW(REPLICATION_REPORT, replication_report, SELF(c->host)) \
	ROW(DOMAIN_CHANGED, domain_changed, SELF(c->host)) \
	ROW(DOMAIN_REPORT, domain_report, SELF(c->host)) \
	ROW(GUEST_RESTARTED, guest_restarted, SELF(c->host)) \
	ROW(MIGRATE_GUEST_LOST, migrate_guest_lost, SELF(c->host)) \
	ROW(TASK_STAGE, task_stage, SELF(c->host)) \
	ROW(IMAGE_REPORT, image_report, SELF(c->host)) \
	ROW(SAVED_IMAGE_CONSUME, saved_image_consume, SELF(c->host)) \
	ROW(SNAPSHOT_REPORT, snapshot_report, SELF(c->host)) \
	ROW(LIVE_UPDATE_REPORT, live_update_report, SELF(c->host)) \
	ROW(BACKUP_REPORT, backup_report, SELF(c->host)) \
	/* these name no host */ \
	ROW(MIGRATE_COMMIT, migrate_commit, DESTINATION) \
	ROW(MIGRATE_ABORT, migrate_abort, SOURCE || DESTINATION) \
	ROW(IMPORT_REPORT, import_report, DESTINATION && !c->plan) \
	ROW(TASK_DONE, task_done, DESTINATION) \
	ROW(PEER_DOMAIN_HANDOVER, peer_domain_handover, SOURCE) \
	ROW(XENSTORE_DATA_REPORT, xenstore_data_report, is_own_xenstore_report(m, worker, c)) \
	ROW(XENSTORE_DOMAIN_REQUEST, xenstore_domain_request, \
	    worker_runs_domain(worker, model_domain_by_uuid(m, c->uuid))) \
	ROW(SAVED_IMAGE_DELETED, saved_image_deleted, worker_deletes_image(m, worker, c->place)) \
	ROW(POOL_DISK_REPORT, pool_disk_report, do_only_workers_reach_pool(m, c->pool)) \
	ROW(POOL_MARK_REPORT, pool_mark_report, do_only_workers_reach_pool(m, c->pool))
/* clang-format on */

#define CASE(BODY, field, rule)                                                                                        \
	case GANTRY__COMMAND__BODY_##BODY: {                                                                           \
		[[maybe_unused]] const typeof(*command->field) *c = command->field;                                    \
		return rule;                                                                                           \
	}

static bool is_command_about_worker(const struct model *m, const Gantry__Host *worker, const Gantry__Command *command)
{
	switch (command->body_case) {
		WORKER_COMMANDS(CASE)
	default:
		return false;
	}
}

/* With another client's ID, that client's next command would count as a repetition, and not be applied. */
static bool is_client_id_of_worker(const Gantry__Host *worker, const char *client)
{
	size_t len = strlen(worker->name);

	return !*client || (strncmp(client, worker->name, len) == 0 && client[len] == '/' &&
			    strlen(client + len) <= LIMIT_NAME_CHARS);
}

static bool is_root_of_worker(const Gantry__Host *worker, const Gantry__Actor *by)
{
	return model_str_equal(by->user, "root") && !*by->token && SELF(by->host) &&
	       strlen(by->address) <= LIMIT_NAME_CHARS && !by->base.n_unknown_fields;
}

/* A secret would come back to the worker as its mask, which tells whether it has guessed a password. */
bool access_worker_may_propose(const struct model *m, const Gantry__Host *worker, const Gantry__Command *c)
{
	return c->proposer == worker->node_id && !worker->given_up && c->version <= model_feature_level(m) &&
	       !c->import_task && !c->idempotency && !c->dry_run && is_client_id_of_worker(worker, c->client) &&
	       (!c->by || is_root_of_worker(worker, c->by)) && is_command_about_worker(m, worker, c) &&
	       command_size_fits_report(c) && !secrets_present_in_message(c);
}

bool access_worker_may_request(const Gantry__CtlMessage *request)
{
	return request->body_case == REQUEST(LINK) || request->body_case == REQUEST(MEMBERSHIP_CHECK);
}

bool access_worker_serves_root(const struct model *m, const char *name, const Gantry__CtlMessage *request)
{
	const Gantry__Host *worker = model_host(m, name);

	switch (request->body_case) {
	case REQUEST(PROPOSE): /* without a state it is left to the member */
		return !worker || !request->propose->command ||
		       is_command_about_worker(m, worker, request->propose->command);
	case REQUEST(MODEL_REQUEST):
		return !*request->model_request->secrets_of && !request->model_request->fence_secrets;
	case REQUEST(CONSOLE_OPEN):
		return worker && worker_runs_domain(worker, model_domain(m, request->console_open->domain));
	case REQUEST(DOMAIN_ACT):
		return worker && worker_runs_domain(worker, model_domain(m, request->domain_act->domain));
	/* from the model */
	case REQUEST(STATUS_REQUEST):
	case REQUEST(OVERVIEW_REQUEST):
	case REQUEST(WATCH_TASK):
	case REQUEST(WATCH_EVENTS):
	case REQUEST(WHAT_IF):
	case REQUEST(PLAN_REQUEST):
	case REQUEST(CPU_BASELINE):
	case REQUEST(CLUSTER_EXPORT):
	case REQUEST(CERTIFICATES_REQUEST):
	case REQUEST(FIREWALL_STATUS):
	case REQUEST(FIREWALL_TEST):
	case REQUEST(WHO_AM_I):
	case REQUEST(SETUP_REQUEST):
	/* about this host */
	case REQUEST(CONSOLE_DATA):
	case REQUEST(CONSOLE_CLOSE):
	case REQUEST(DOMAIN_ACT_MORE):
	case REQUEST(CONSOLE_CERTIFICATE_SET):
	case REQUEST(CONSOLE_CERTIFICATE_DELETE):
	/* of other hosts */
	case REQUEST(LINK_PROBE):
	case REQUEST(AUDIT_FETCH):
	case REQUEST(HOST_FILES):
	case REQUEST(MEMBERSHIP_CHECK):
	case REQUEST(JOIN):
	case REQUEST(HOST_CHECK):
		return true;
	default:
		return false;
	}
}
