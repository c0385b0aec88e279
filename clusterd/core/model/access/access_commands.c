/* The right that a user needs for each command, one row each. test_access fails if a command of users
 * (model_commands.c) has no row. */
#include "clusterd/core/model/access/access.h"

/* The right is needed on the cluster as a whole. */
#define CLUSTER .domain = NULL
/* Also contains this name of a domain, which is not the object. */
#define NAMES(name) .named = &(name)
#define DOMAIN(name) NAMES(name), .domain = (name)
#define POOL(name) .pool = (name)
#define VOLUME(c) .pool = (c)->pool, .volume = (c)->name
/* What it creates belongs to the project that clusterd has chosen. */
#define CREATES(condition) .creates = (condition), .project_id = command->project_id
#define SPEC(spec) .specs = &(spec), .n_specs = (spec) ? 1 : 0

/* clang-format off */
/*	    body              field             right     what it is about; `c` is the command's message */
#define RIGHTS_NEEDED(ROW) \
	ROW(CLUSTER_INIT,     cluster_init,     CLUSTER,  CLUSTER) \
	ROW(CLUSTER_SET,      cluster_set,      CLUSTER,  CLUSTER) \
	ROW(CLUSTER_APPLY,    cluster_apply,    CLUSTER,  CLUSTER) \
	ROW(EVENT_RECORD,       event_record,       CLUSTER,  CLUSTER) \
	ROW(HOST_REMOVE,      host_remove,      CLUSTER,  CLUSTER) \
	ROW(HOST_ROLE,        host_role,        CLUSTER,  CLUSTER) \
	ROW(LINK_ADD,         link_add,         CLUSTER,  CLUSTER) \
	ROW(LINK_SET,         link_set,         CLUSTER,  CLUSTER) \
	ROW(LINK_REMOVE,      link_remove,      CLUSTER,  CLUSTER) \
	ROW(HOST_MODE,        host_mode,        HOSTS,    CLUSTER) \
	ROW(ROLL_START,       roll_start,       HOSTS,    CLUSTER) \
	ROW(ROLL_CONTROL,     roll_control,     HOSTS,    CLUSTER) \
	ROW(SELFTEST_START,   selftest_start,   HOSTS,    CLUSTER) \
	ROW(RULE_CREATE,         rule_create,         CLUSTER,  CLUSTER) \
	ROW(RULE_DELETE,      rule_delete,      CLUSTER,  CLUSTER) \
	/* labels decide who may do what */ \
	ROW(LABEL_SET,        label_set,        CLUSTER,  CLUSTER, NAMES(c->domain)) \
	ROW(USER_SET,         user_set,         ACCESS,   CLUSTER) \
	ROW(USER_DELETE,      user_delete,      ACCESS,   CLUSTER) \
	ROW(ROLE_CREATE,         role_create,         ACCESS,   CLUSTER) \
	ROW(ROLE_DELETE,      role_delete,      ACCESS,   CLUSTER) \
	ROW(GRANT_SET,        grant_set,        ACCESS,   CLUSTER, NAMES(c->domain)) \
	ROW(PROJECT_CREATE,   project_create,   CLUSTER,  CLUSTER) \
	ROW(PROJECT_DELETE,   project_delete,   CLUSTER,  CLUSTER) \
	ROW(PROJECT_ASSIGN,   project_assign,   CLUSTER,  CLUSTER, NAMES(c->domain)) \
	ROW(OIDC_SET,         oidc_set,         ACCESS,   CLUSTER) \
	ROW(OIDC_DELETE,      oidc_delete,      ACCESS,   CLUSTER) \
	ROW(TOKEN_CREATE,        token_create,        ACCESS,   CLUSTER) \
	ROW(TOKEN_DELETE,     token_delete,     ACCESS,   CLUSTER) \
	ROW(COROSYNC_KEY_ROTATE, corosync_key_rotate, ACCESS, CLUSTER) \
	ROW(FENCE_SET,        fence_set,        CLUSTER,  CLUSTER) \
	ROW(FENCE_CONFIRM,    fence_confirm,    HOSTS,    CLUSTER) \
	ROW(FENCE_RUN,        fence_run,        HOSTS,    CLUSTER) \
	ROW(HA_SET,           ha_set,           CHANGE,   DOMAIN(c->domain)) \
	ROW(HA_ARM,           ha_arm,           CLUSTER,  CLUSTER) \
	ROW(POOL_CREATE,         pool_create,         CLUSTER,  CLUSTER) \
	ROW(POOL_DELETE,      pool_delete,      CLUSTER,  CLUSTER) \
	ROW(NETWORK_CREATE,      network_create,      CLUSTER,  CLUSTER) \
	ROW(NETWORK_DELETE,   network_delete,   CLUSTER,  CLUSTER) \
	ROW(FIREWALL_RULE_CREATE,     firewall_rule_create,     CLUSTER,  CLUSTER) \
	ROW(FIREWALL_RULE_DELETE,  firewall_rule_delete,  CLUSTER,  CLUSTER) \
	ROW(FIREWALL_ASSIGN,     firewall_assign,     CLUSTER,  CLUSTER) \
	ROW(FIREWALL_SET,     firewall_set,     CLUSTER,  CLUSTER) \
	ROW(FIREWALL_DELETE,  firewall_delete,  CLUSTER,  CLUSTER) \
	ROW(DEVICE_MAPPING_CREATE,       device_mapping_create,       CLUSTER,  CLUSTER) \
	ROW(DEVICE_MAPPING_DELETE,    device_mapping_delete,    CLUSTER,  CLUSTER) \
	ROW(NOTIFY_TARGET_CREATE,       notify_target_create,       CLUSTER,  CLUSTER) \
	ROW(NOTIFY_TARGET_DELETE,    notify_target_delete,    CLUSTER,  CLUSTER) \
	ROW(VOLUME_CREATE,    volume_create,    STORAGE,  POOL(c->volume ? c->volume->pool : NULL), \
	    CREATES(true), .volumes = &c->volume, .n_volumes = c->volume ? 1 : 0, \
	    .of_cluster = c->volume && ((c->volume->file && !command->import_task) || *c->volume->firmware_of)) \
	/* each command of the import needs its own rights; ESXi lets the host connect to any address */ \
	ROW(IMPORT_START,     import_start,     STORAGE,  POOL(c->pool), CREATES(true), \
	    .of_cluster = *c->path || *c->directory || *c->temp_directory || c->esxi) \
	/* files of a pool that are no volumes belong to no project, and count in no quota */ \
	ROW(VOLUME_DELETE,    volume_delete,    STORAGE,  VOLUME(c), .whole_pool = c->forget) \
	ROW(VOLUME_ADOPT,     volume_adopt,     STORAGE,  POOL(c->pool), CREATES(true), .whole_pool = true) \
	ROW(VOLUME_MOVE,      volume_move,      STORAGE,  CLUSTER) \
	ROW(VOLUME_RESIZE,    volume_resize,    STORAGE,  VOLUME(c)) \
	ROW(VOLUME_VERIFY,    volume_verify,    STORAGE,  VOLUME(c)) \
	ROW(VOLUME_PROMOTE,   volume_promote,   CLUSTER,  CLUSTER) \
	ROW(VOLUME_EXPORT,    volume_export,    CLUSTER,  VOLUME(c), DOMAIN(c->domain), .of_cluster = true) \
	/* a replica takes capacity on another host, and decides how much a failure may cost */ \
	ROW(REPLICATION_SET,  replication_set,  STORAGE,  CLUSTER, NAMES(c->domain)) \
	ROW(REPLICATION_DELETE,  replication_delete,  STORAGE,  CLUSTER, NAMES(c->domain)) \
	ROW(REPLICATION_PROMOTE,  replication_promote,  CLUSTER,  CLUSTER, NAMES(c->domain)) \
	ROW(DOMAIN_CREATE,    domain_create,    CREATE,   .made = c->spec, SPEC(c->spec), CREATES(true), \
	    .volumes = c->n_new_volumes ? c->new_volumes : c->planned_volumes, \
	    .n_volumes = c->n_new_volumes ?: c->n_planned_volumes, .of_cluster = c->n_labels > 0, \
	    .against_hosts = c->to_cordoned || c->break_reserve) \
	ROW(DOMAIN_CLONE,     domain_clone,     CREATE,   CREATES(true), NAMES(c->source), .like = c->source, \
	    .source = c->source, .specs = c->clones, .n_specs = c->n_clones, .of_cluster = do_clones_get_labels(c)) \
	ROW(TEMPLATE_CREATE,  template_create,  CREATE,   CREATES(true), NAMES(c->domain), SPEC(c->spec), \
	    .source = c->spec ? NULL : c->domain) \
	ROW(DOMAIN_RESET_NVRAM, domain_reset_nvram, CREATE, DOMAIN(c->domain)) \
	ROW(DOMAIN_UNDEFINE,  domain_undefine,  CREATE,   DOMAIN(c->domain), \
	    .deleted_volumes = c->checked_volumes, .n_deleted_volumes = c->n_checked_volumes) \
	ROW(DOMAIN_START,     domain_start,     OPERATE,  DOMAIN(c->domain), \
	    .against_hosts = c->to_cordoned || c->break_reserve) \
	ROW(DOMAIN_GOAL,      domain_goal,      OPERATE,  DOMAIN(c->domain)) \
	ROW(DOMAIN_NEXT_HOST, domain_next_host, MIGRATE,  DOMAIN(c->domain)) \
	ROW(DOMAIN_RENAME,    domain_rename,    CHANGE,   DOMAIN(c->domain)) \
	/* labels decide who may do what */ \
	ROW(DOMAIN_EDIT,      domain_edit,      CHANGE,   DOMAIN(c->domain), .like = c->domain, SPEC(c->spec), \
	    .of_cluster = c->n_labels > 0, .against_hosts = c->break_reserve) \
	ROW(DOMAIN_CHANGE,    domain_change,    CHANGE,   DOMAIN(c->domain), .disk = disk_requested_by_command(c), \
	    .nic = nic_requested_by_command(c), \
	    .device = device_requested_by_command(c), .against_hosts = c->break_reserve) \
	ROW(XENSTORE_DATA_SET,         xenstore_data_set,         CHANGE,   DOMAIN(c->domain)) \
	ROW(DOMAIN_PIN,       domain_pin,       CHANGE,   DOMAIN(c->domain)) \
	ROW(DOMAIN_SCHED,     domain_sched,     CHANGE,   DOMAIN(c->domain)) \
	ROW(MIGRATE_START,    migrate_start,    MIGRATE,  DOMAIN(c->domain), \
	    .storage = c->options ? c->options->storage : NULL, .of_cluster = c->options && *c->options->cluster, \
	    .against_hosts = (c->options && c->options->to_cordoned) || c->balance || c->at_once || c->drain || \
			     c->evacuation || c->round_trip) \
	ROW(LIVE_UPDATE_START, live_update_start, MIGRATE, DOMAIN(c->domain)) \
	ROW(PEER_CLUSTER_CREATE,         peer_cluster_create,         CLUSTER,  CLUSTER) \
	ROW(PEER_CLUSTER_DELETE,      peer_cluster_delete,      CLUSTER,  CLUSTER) \
	ROW(PEER_MIGRATION_RESOLVE,     peer_migration_resolve,     CLUSTER,  CLUSTER, NAMES(c->domain)) \
	ROW(TASK_CANCEL,      task_cancel,      OPERATE,  .task_id = c->task_id) \
	/* a file that is named by its path is the host's; one that the cluster does not know may have anything */ \
	ROW(DOMAIN_SAVE,      domain_save,      SNAPSHOT, DOMAIN(c->domain), POOL(c->pool), .of_cluster = *c->path) \
	ROW(DOMAIN_RESTORE,   domain_restore,   SNAPSHOT, NAMES(c->image), \
	    .image = c->found || c->spec ? NULL : c->image, .of_cluster = c->found || c->spec, \
	    .against_hosts = c->break_reserve, CREATES(c->spec), SPEC(c->spec)) \
	ROW(SAVED_IMAGE_DELETE,     saved_image_delete,     SNAPSHOT, .image = c->place) \
	ROW(SNAPSHOT_CREATE,  snapshot_create,  SNAPSHOT, DOMAIN(c->domain)) \
	ROW(SNAPSHOT_REVERT,  snapshot_revert,  SNAPSHOT, DOMAIN(c->domain), .against_hosts = c->break_reserve) \
	ROW(SNAPSHOT_DELETE,  snapshot_delete,  SNAPSHOT, DOMAIN(c->domain)) \
	ROW(REPOSITORY_CREATE,   repository_create,   CLUSTER,  CLUSTER) \
	ROW(REPOSITORY_DELETE, repository_delete, CLUSTER, CLUSTER) \
	ROW(REPOSITORY_SYNC_SET, repository_sync_set, CLUSTER, CLUSTER) \
	ROW(REPOSITORY_SYNC,  repository_sync,  CLUSTER,  CLUSTER) \
	ROW(BACKUP_CREATE,    backup_create,    SNAPSHOT, DOMAIN(c->domain), .repository = c->repository) \
	/* labels decide who may do what */ \
	ROW(BACKUP_RESTORE,   backup_restore,   CREATE,   .domain = c->in_place && c->spec ? c->spec->uuid : NULL, \
	    .made = c->in_place ? NULL : c->spec, .specs = &c->spec, .n_specs = c->spec && !c->in_place, \
	    .volumes = c->volumes, .n_volumes = c->n_volumes, CREATES(!c->in_place), .of_cluster = c->n_labels > 0) \
	ROW(BACKUP_PLAN_SET,  backup_plan_set,  CLUSTER,  CLUSTER) \
	ROW(BACKUP_PLAN_DELETE, backup_plan_delete, CLUSTER, CLUSTER) \
	ROW(OBJECTIVE_SET,      objective_set,      CLUSTER,  CLUSTER) \
	ROW(OBJECTIVE_DELETE,   objective_delete,   CLUSTER,  CLUSTER)
/* clang-format on */

/* Returns the disk that the domain will have, or NULL. */
static const Gantry__Disk *disk_requested_by_command(const Gantry__CmdDomainChange *c)
{
	if (c->what_case == GANTRY__CMD_DOMAIN_CHANGE__WHAT_ATTACH_DISK)
		return c->attach_disk;
	return c->what_case == GANTRY__CMD_DOMAIN_CHANGE__WHAT_MEDIUM ? c->medium : NULL;
}

static const Gantry__Nic *nic_requested_by_command(const Gantry__CmdDomainChange *c)
{
	return c->what_case == GANTRY__CMD_DOMAIN_CHANGE__WHAT_ATTACH_NIC ? c->attach_nic : NULL;
}

static const char *device_requested_by_command(const Gantry__CmdDomainChange *c)
{
	if (c->what_case == GANTRY__CMD_DOMAIN_CHANGE__WHAT_ATTACH_PCI)
		return c->attach_pci;
	return c->what_case == GANTRY__CMD_DOMAIN_CHANGE__WHAT_ATTACH_USB ? c->attach_usb : NULL;
}

static bool do_clones_get_labels(const Gantry__CmdDomainClone *c)
{
	for (size_t i = 0; i < c->n_options; i++)
		if (c->options[i]->n_labels)
			return true;
	return false;
}

#define CASE(BODY, field, right_, ...)                                                                                 \
	case GANTRY__COMMAND__BODY_##BODY: {                                                                           \
		[[maybe_unused]] typeof(command->field) c = command->field;                                            \
		*ret = (struct access_object){__VA_ARGS__};                                                            \
		return RIGHT_##right_;                                                                                 \
	}

enum right access_right_for_command(const Gantry__Command *command, struct access_object *ret)
{
	switch (command->body_case) {
		RIGHTS_NEEDED(CASE)
	default:
		return RIGHT_NONE;
	}
}
