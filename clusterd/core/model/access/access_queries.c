/* The right that a user needs for each query to clusterd, one row each. Queries without a row are reserved for root and
 * the cluster's hosts. */
#include <errno.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/access/access_internal.h"

#define CLUSTER .domain = NULL
#define DOMAIN(name) .named = &(name), .domain = (name)
#define UPDATES_DOMAIN(c) ((c)->query == GANTRY__PLAN_QUERY__PLAN_QUERY_LIVE_UPDATE)

/* clang-format off */
/*	    body            field           right                what it is about; `c` is the question's message */
#define RIGHTS_NEEDED(ROW) \
	ROW(STATUS_REQUEST, status_request, RIGHT_VIEW,          CLUSTER) \
	/* else he gets what he may see */ \
	ROW(MODEL_REQUEST, model_request, right_for_model_query(c),   .domain = c->secrets_of, \
	    .named = *c->secrets_of ? &c->secrets_of : NULL) \
	ROW(OVERVIEW_REQUEST, overview_request, RIGHT_NONE,      CLUSTER) \
	ROW(WATCH_EVENTS,   watch_events,   RIGHT_NONE,          CLUSTER) \
	ROW(WATCH_TASK,     watch_task,     RIGHT_VIEW,          .task_id = c->task_id) \
	/* users manage their own */ \
	ROW(FACTORS,        factors,        *c->user ? RIGHT_ACCESS : RIGHT_NONE, CLUSTER) \
	ROW(OIDC_REQUEST,   oidc_request,   RIGHT_ACCESS,        CLUSTER) \
	ROW(LOGIN,          login,          RIGHT_NONE,          CLUSTER) \
	ROW(PRESENT,        present,        RIGHT_NONE,          CLUSTER) \
	ROW(SETUP_REQUEST,  setup_request,  RIGHT_NONE,          CLUSTER) \
	ROW(ENDPOINTS_REQUEST, endpoints_request, RIGHT_NONE,    CLUSTER) \
	/* it names any file of a host or pool */ \
	ROW(IMAGE_READ,     image_read,     RIGHT_CLUSTER,       CLUSTER) \
	/* about the user who asks */ \
	ROW(WHO_AM_I,       who_am_i,       RIGHT_NONE,          CLUSTER) \
	ROW(OWN_PASSWORD,   own_password,   RIGHT_NONE,          CLUSTER) \
	ROW(OWN_TOKEN,      own_token,      RIGHT_NONE,          CLUSTER) \
	ROW(USER_ADD,       user_add,       RIGHT_ACCESS,        CLUSTER) \
	ROW(PASSWORD_SET,   password_set,   RIGHT_ACCESS,        CLUSTER) \
	ROW(TOKEN_MAKE,     token_make,     RIGHT_ACCESS,        CLUSTER) \
	/* a host that joins gets the cluster's keys */ \
	ROW(TOKEN,          token,          RIGHT_ACCESS,        CLUSTER) \
	ROW(CONSOLE_OPEN,   console_open,   RIGHT_CONSOLE,       DOMAIN(c->domain)) \
	/* of what was opened */ \
	ROW(CONSOLE_DATA,   console_data,   RIGHT_NONE,          CLUSTER) \
	ROW(CONSOLE_CLOSE,  console_close,  RIGHT_NONE,          CLUSTER) \
	ROW(DOMAIN_ACT,     domain_act,     access_right_for_guest_action(c), DOMAIN(c->domain)) \
	ROW(DOMAIN_ACT_MORE, domain_act_more, RIGHT_NONE,        CLUSTER) \
	ROW(MIGRATE_CHECK,  migrate_check,  RIGHT_MIGRATE,       DOMAIN(c->domain), \
	    .storage = c->options ? c->options->storage : NULL, .of_cluster = c->options && *c->options->cluster) \
	/* the token lets its holder create domains */ \
	ROW(PEER_ALLOW_TOKEN, peer_allow_token, RIGHT_ACCESS,    CLUSTER) \
	/* totals: he gets what he may see */ \
	ROW(USAGE_REQUEST,  usage_request,  *c->domain || *c->host ? RIGHT_VIEW : RIGHT_NONE, DOMAIN(c->domain)) \
	ROW(WHAT_IF,        what_if,        RIGHT_VIEW,          CLUSTER) \
	ROW(PLAN_REQUEST,   plan_request,   UPDATES_DOMAIN(c) ? RIGHT_MIGRATE : RIGHT_VIEW, \
	    .domain = UPDATES_DOMAIN(c) ? c->name : NULL, .named = UPDATES_DOMAIN(c) ? &c->name : NULL) \
	ROW(CPU_BASELINE,   cpu_baseline,   RIGHT_VIEW,          CLUSTER) \
	ROW(FIREWALL_STATUS, firewall_status, RIGHT_VIEW,        CLUSTER) \
	ROW(FIREWALL_TEST,  firewall_test,  RIGHT_VIEW,          CLUSTER) \
	ROW(FIREWALL_LOG,   firewall_log,   RIGHT_VIEW,          DOMAIN(c->domain)) \
	ROW(FIREWALL_TRY,   firewall_try,   RIGHT_VIEW,          CLUSTER) \
	ROW(AUDIT_QUERY,    audit_query,    RIGHT_AUDIT,         CLUSTER) \
	ROW(AUDIT_VERIFY,   audit_verify,   RIGHT_AUDIT,         CLUSTER) \
	ROW(FENCE_TEST,     fence_test,     RIGHT_HOSTS,         CLUSTER) \
	ROW(HOST_POWER_ON,  host_power_on,  RIGHT_HOSTS,         CLUSTER) \
	ROW(NOTIFY_TEST,    notify_test,    RIGHT_CLUSTER,       CLUSTER) \
	ROW(CERTIFICATES_REQUEST, certificates_request, RIGHT_VIEW, CLUSTER) \
	/* whoever has the console's key can collect the passwords of its users */ \
	ROW(CONSOLE_CERTIFICATE_SET, console_certificate_set, RIGHT_ACCESS, CLUSTER) \
	ROW(CONSOLE_CERTIFICATE_DELETE, console_certificate_delete, RIGHT_ACCESS, CLUSTER) \
	ROW(CA_ROTATE,      ca_rotate,      RIGHT_ACCESS,        CLUSTER) \
	ROW(CHECK_POOL,     check_pool,     RIGHT_CLUSTER,       CLUSTER) \
	ROW(CHECK_NETWORK,  check_network,  RIGHT_CLUSTER,       CLUSTER) \
	ROW(CLUSTER_EXPORT, cluster_export, RIGHT_VIEW,          CLUSTER) \
	ROW(CLUSTER_FILE_COMPARE, cluster_file_compare, RIGHT_CLUSTER, CLUSTER) \
	/* the command that it leads to is checked, too */ \
	ROW(CLUSTER_FILE_APPLY, cluster_file_apply, RIGHT_CLUSTER, CLUSTER) \
	ROW(BALANCE_APPLY,  balance_apply,  RIGHT_HOSTS,         CLUSTER) \
	ROW(HOST_LIVE_UPDATE, host_live_update, RIGHT_MIGRATE,   CLUSTER) \
	ROW(REPOSITORY_REQUEST, repository_request, right_for_backup_query(c),  DOMAIN(c->domain), \
	    .backups_of = c->uuid, .repository = c->repository) \
	ROW(UPLOAD_BEGIN,   upload_begin,   RIGHT_STORAGE,       .pool = c->pool, .creates = true, \
	    .project_id = c->project_id) \
	/* it shows the data of a guest, as the files of a backup do */ \
	ROW(EXPORT_BEGIN,   export_begin,   RIGHT_SNAPSHOT,      .pool = c->pool, .volume = c->name, \
	    .storage = c->pool, DOMAIN(c->domain), .with_volumes = true) \
	/* of the user's own transfers, whose rights api_transfer.c checks again */ \
	ROW(TRANSFER_REQUEST, transfer_request, RIGHT_NONE,          CLUSTER) \
	/* it has files of the hosts */ \
	ROW(BUG_REPORT,     bug_report,     RIGHT_CLUSTER,       CLUSTER) \
	/* with it he has all that there is */ \
	ROW(BACKUP,         backup,         RIGHT_ACCESS,        CLUSTER)
/* clang-format on */

/* The reply has those secrets of a domain that the user may have (model_page.c). */
static enum right right_for_model_query(const Gantry__CtlModelRequest *r)
{
	/* `cluster backup` has the cluster's secrets, too. */
	bool needs_access = r->access || r->access_lists || r->fence_secrets;

	/* A request has one object: a domain, or the cluster. */
	if (*r->secrets_of)
		return needs_access || r->metrics ? RIGHT_ROOT : RIGHT_VIEW;
	if (needs_access)
		return RIGHT_ACCESS;
	return r->metrics ? RIGHT_METRICS : RIGHT_NONE;
}

/* A backup can be restored by those who may snapshot its domain, but not deleted. */
static enum right right_for_backup_query(const Gantry__CtlRepositoryRequest *request)
{
	switch (request->verb) {
	case GANTRY__BACKUP_VERB__BACKUP_VERB_LIST:
	case GANTRY__BACKUP_VERB__BACKUP_VERB_SHOW:
	case GANTRY__BACKUP_VERB__BACKUP_VERB_VERIFY:
	case GANTRY__BACKUP_VERB__BACKUP_VERB_FILES:
		return RIGHT_SNAPSHOT;
	case GANTRY__BACKUP_VERB__BACKUP_VERB_DELETE:
		return RIGHT_STORAGE;
	default:
		return RIGHT_CLUSTER;
	}
}

enum right access_right_for_guest_action(const Gantry__DomainAct *act)
{
	switch (act->guest_command) {
	case GANTRY__DOMAIN_GUEST_COMMAND__GUEST_COMMAND_REBOOT:
	case GANTRY__DOMAIN_GUEST_COMMAND__GUEST_COMMAND_RESET:
	case GANTRY__DOMAIN_GUEST_COMMAND__GUEST_COMMAND_POWER:
	case GANTRY__DOMAIN_GUEST_COMMAND__GUEST_COMMAND_SLEEP:
	case GANTRY__DOMAIN_GUEST_COMMAND__GUEST_COMMAND_WAKE:
		return RIGHT_OPERATE;
	default:
		return RIGHT_CONSOLE;
	}
}

#define CASE(BODY, field, right_, ...)                                                                                 \
	case GANTRY__CTL_MESSAGE__BODY_##BODY: {                                                                       \
		[[maybe_unused]] typeof(query->field) c = query->field;                                                \
		*ret = (struct access_object){__VA_ARGS__};                                                            \
		return right_;                                                                                         \
	}

enum right access_right_for_query(const Gantry__CtlMessage *query, struct access_object *ret)
{
	*ret = (struct access_object){0};
	switch (query->body_case) {
		RIGHTS_NEEDED(CASE)
	default:
		return RIGHT_ROOT;
	}
}

/* That is how a project finds the backups of its deleted domains. api_repository.c leaves out those of others. */
static bool lists_repository_of_project(const struct model *m, const Gantry__User *user,
					const Gantry__CtlMessage *query)
{
	const Gantry__CtlRepositoryRequest *r = query->repository_request;

	return query->body_case == GANTRY__CTL_MESSAGE__BODY_REPOSITORY_REQUEST &&
	       r->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_LIST && !*r->domain && !*r->uuid &&
	       access__rights_on_object(
		       m, user, 1u << RIGHT_SNAPSHOT,
		       &(struct access_part){.repository = r->repository, .project_id = ACCESS_ANY_PROJECT});
}

int access_check_query(const struct model *m, const Gantry__User *user, const Gantry__CtlMessage *query,
		       struct err *err)
{
	struct access_object on;
	enum right right;

	if (query->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE)
		return query->propose->command ? access_check_command(m, user, query->propose->command, err) : 0;
	right = access_right_for_query(query, &on);
	if (right == RIGHT_ROOT)
		return err_set_status(err, EACCES, STATUS(PERMISSION), "only root of a host may ask that");
	return right == RIGHT_NONE || lists_repository_of_project(m, user, query)
		       ? 0
		       : access_check(m, user, right, &on, err);
}

/* ---- names ------------------------------------------------------------------------ */

static void replace_name_with_uuid(const struct model *m, char **name)
{
	const Gantry__Domain *d = name ? model_domain(m, *name) : NULL;

	if (d)
		pb_set_string(name, d->spec->uuid);
}

void access_resolve_names_in_changes(const struct model *m, const Gantry__CmdClusterApply *c)
{
	for (size_t i = 0; i < c->n_changes; i++) {
		if (c->changes[i]->body_case == GANTRY__CLUSTER_CHANGE__BODY_HA_SET)
			replace_name_with_uuid(m, &c->changes[i]->ha_set->domain);
		else if (c->changes[i]->body_case == GANTRY__CLUSTER_CHANGE__BODY_LABEL_SET)
			replace_name_with_uuid(m, &c->changes[i]->label_set->domain);
	}
}

void access_names_to_uuids(const struct model *m, Gantry__CtlMessage *query)
{
	const Gantry__Command *command =
		query->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE ? query->propose->command : NULL;
	struct access_object on = {0};

	if (command)
		access_right_for_command(command, &on);
	else
		access_right_for_query(query, &on);
	replace_name_with_uuid(m, on.named);
	if (command && command->body_case == GANTRY__COMMAND__BODY_CLUSTER_APPLY)
		access_resolve_names_in_changes(m, command->cluster_apply);
}
