#include "clusterd/daemon/audit/audit_entry.h"

#include <string.h>

#include "clusterd/core/model/access/access.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/pb/secrets.h"

#define OUTCOME(x) GANTRY__AUDIT_OUTCOME__AUDIT_OUTCOME_##x
#define VERB(x) GANTRY__BACKUP_VERB__BACKUP_VERB_##x

/* Returns at most max printable ASCII characters, because clients choose these texts and terminals show them. */
static char *sanitize_audit_text(const char *text, size_t max)
{
	char *plain = str_printf("%.*s%s", (int)max, text, strlen(text) > max ? "..." : "");

	for (char *c = plain; *c; c++)
		if ((unsigned char)*c < ' ' || (unsigned char)*c > '~')
			*c = '?';
	return plain;
}

static void set_audit_text(char **field, const char *text, size_t max)
{
	_cleanup_free_ char *plain = sanitize_audit_text(text, max);

	pb_set_string(field, plain);
}

Gantry__AuditEntry *audit_entry_new(const Gantry__Actor *by, const char *action, uint64_t time_ms)
{
	Gantry__AuditEntry *e = PB_NEW(Gantry__AuditEntry, gantry__audit_entry__init);

	e->time_ms = time_ms;
	e->by = by ? pb_clone(by) : NULL;
	e->outcome = OUTCOME(OK);
	pb_set_string(&e->action, action);
	return e;
}

void audit_entry_set_outcome(Gantry__AuditEntry *e, Gantry__Status status, const char *reason)
{
	if (status == STATUS(OK))
		return;
	e->outcome = status == STATUS(PERMISSION) ? OUTCOME(REFUSED) : OUTCOME(FAILED);
	set_audit_text(&e->reason, reason, ERR_TEXT_MAX);
}

/* ---- objects */

/* Returns the message in the oneof of a Command or a CtlMessage, and its name; NULL and "unknown" if there is none. */
static const ProtobufCMessage *message_oneof_body(const ProtobufCMessage *m, unsigned body_case, const char **ret_name)
{
	const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field(m->descriptor, body_case);

	*ret_name = f ? f->name : "unknown";
	return f ? *(const ProtobufCMessage *const *)((const char *)m + f->offset) : NULL;
}

/* Returns the value of a field that is neither repeated nor in a oneof, or NULL. */
static const void *get_protobuf_pointer_field(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
					      ProtobufCType type)
{
	if (!f || f->type != type || f->label == PROTOBUF_C_LABEL_REPEATED || (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF))
		return NULL;
	return *(const void *const *)((const char *)m + f->offset);
}

static const char *get_protobuf_string_field(const ProtobufCMessage *m, const char *field)
{
	const char *text = get_protobuf_pointer_field(
		m, protobuf_c_message_descriptor_get_field_by_name(m->descriptor, field), PROTOBUF_C_TYPE_STRING);

	return text ? text : "";
}

/* Finds the name by the usual names of fields, in the message or in one that it contains. Returns NULL without one. */
static char *find_protobuf_name_field(const ProtobufCMessage *m)
{
	static const char *const fields[] = {"name", "user", "who", "host", "repository", "image"};
	char *name = NULL;

	if (*get_protobuf_string_field(m, "pool") && *get_protobuf_string_field(m, "name"))
		return str_printf("%s/%s", get_protobuf_string_field(m, "pool"), get_protobuf_string_field(m, "name"));
	for (size_t i = 0; !name && i < m->descriptor->n_fields && !*get_protobuf_string_field(m, "name"); i++) {
		const ProtobufCMessage *inner =
			get_protobuf_pointer_field(m, &m->descriptor->fields[i], PROTOBUF_C_TYPE_MESSAGE);

		name = inner ? find_protobuf_name_field(inner) : NULL;
	}
	for (size_t i = 0; !name && i < ARRAY_SIZE(fields); i++)
		name = *get_protobuf_string_field(m, fields[i]) ? str_dup(get_protobuf_string_field(m, fields[i]))
								: NULL;
	return name;
}

static char *audit_object_name(const struct model *m, const char *domain, const ProtobufCMessage *body)
{
	const Gantry__Domain *d = domain && *domain ? model_domain(m, domain) : NULL;
	_cleanup_free_ char *name = domain && *domain ? str_dup(d ? d->spec->name : domain)
				    : body	      ? find_protobuf_name_field(body)
						      : NULL;

	return sanitize_audit_text(name ? name : "", 2 * LIMIT_NAME_CHARS + 1);
}

char *audit_entry_command_target(const struct model *m, const Gantry__Command *command)
{
	struct access_object on = {0};
	const Gantry__Task *task;
	const char *action;

	if (command->body_case == GANTRY__COMMAND__BODY_SECOND_FACTOR_CREATE)
		return sanitize_audit_text(command->second_factor_create->user, LIMIT_NAME_CHARS);
	if (command->body_case == GANTRY__COMMAND__BODY_SECOND_FACTOR_DELETE)
		return sanitize_audit_text(command->second_factor_delete->user, LIMIT_NAME_CHARS);
	/* Its domain is only where the role applies. */
	if (command->body_case != GANTRY__COMMAND__BODY_GRANT_SET)
		access_right_for_command(command, &on);
	task = on.task_id ? model_task(m, on.task_id) : NULL;
	if (task)
		return str_dup(*task->domain_name ? task->domain_name : task->volume);
	return audit_object_name(m, on.named ? *on.named : NULL,
				 message_oneof_body(&command->base, command->body_case, &action));
}

/* ---- details */

/* Removes what may be a secret in a field that is not marked: the values of the parameters of fence devices, and a
 * server's URL with a user or a path, which the model will refuse. */
static void redact_possible_secret_fields(json_t *json)
{
	const char *scheme_end = strstr(json_string_value(json_object_get(json, "server")) ?: "", "://");
	json_t *value;
	const char *key;
	size_t i;

	if (scheme_end && strpbrk(scheme_end + strlen("://"), "@/?"))
		json_object_del(json, "server");
	json_array_foreach (json_object_get(json, "params"), i, value)
		json_object_del(value, "value");
	json_array_foreach (json, i, value)
		redact_possible_secret_fields(value);
	json_object_foreach (json, key, value)
		redact_possible_secret_fields(value);
}

static void set_audit_details(Gantry__AuditEntry *e, const ProtobufCMessage *body)
{
	ProtobufCMessage *shown = pb_clone(body);
	_cleanup_free_ char *text = NULL;
	json_t *json;

	secrets_redact(shown);
	json = pbjson_from_message(shown, false);
	redact_possible_secret_fields(json);
	/* What users type into a guest, or hand to it, is often a password. */
	if (body->descriptor == &gantry__domain_act__descriptor)
		json_object_del(json, "keys");
	if (body->descriptor == &gantry__cmd_xenstore_data_set__descriptor)
		json_object_del(json, "value");
	text = json_object_size(json) ? json_dumps(json, JSON_COMPACT | JSON_ENSURE_ASCII) : NULL;
	set_audit_text(&e->details, text ? text : "", LIMIT_AUDIT_LOG_TEXT_CHARS);
	json_decref(json);
	protobuf_c_message_free_unpacked(shown, NULL);
}

/* ---- commands */

static const char *audit_action_of_domain_goal(const Gantry__CmdDomainGoal *c)
{
	if (c->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED)
		return strcmp(c->how, "destroy") == 0 ? "domain_destroy" : "domain_shutdown";
	return c->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_PAUSED ? "domain_pause" : "domain_unpause";
}

/* That of a clusterctl shows only in its name (credential_login_token_name()). */
static bool is_login_session(const Gantry__Actor *by)
{
	return by->via == GANTRY__WAY__WAY_CONSOLE || strncmp(by->token, "login-", strlen("login-")) == 0;
}

/* Returns the user's word for a command that serves several purposes, or NULL. */
static const char *audit_action_alias_of_command(const Gantry__Command *c)
{
	switch (c->body_case) {
	case GANTRY__COMMAND__BODY_DOMAIN_GOAL:
		return audit_action_of_domain_goal(c->domain_goal);
	case GANTRY__COMMAND__BODY_GRANT_SET:
		return c->grant_set->take ? "revoke" : "grant";
	case GANTRY__COMMAND__BODY_TOKEN_CREATE:
		return c->token_create->token && c->token_create->token->session &&
				       strcmp(c->token_create->token->name, c->by->token) == 0
			       ? "login"
			       : NULL;
	case GANTRY__COMMAND__BODY_TOKEN_DELETE:
		return is_login_session(c->by) && strcmp(c->token_delete->name, c->by->token) == 0 ? "logout" : NULL;
	default:
		return NULL;
	}
}

/* The token of a session is in `by`. */
static bool is_login_session_command(const char *action)
{
	return action && strncmp(action, "log", 3) == 0;
}

Gantry__AuditEntry *audit_entry_of_command(const Gantry__Command *command)
{
	const char *name, *action = audit_action_alias_of_command(command);
	Gantry__AuditEntry *e;

	message_oneof_body(&command->base, command->body_case, &name);
	e = audit_entry_new(command->by, action ? action : name, command->time_ms);
	if (!is_login_session_command(action))
		pb_set_string(&e->object, command->object);
	return e;
}

void audit_entry_add_details(Gantry__AuditEntry *e, const Gantry__Command *command)
{
	const char *name;
	const ProtobufCMessage *body = message_oneof_body(&command->base, command->body_case, &name);

	if (body && !is_login_session_command(audit_action_alias_of_command(command)) &&
	    protobuf_c_message_get_packed_size(body) <= LIMIT_CLOG_COMMAND_BYTES)
		set_audit_details(e, body);
}

/* ---- other requests */

/* Returns the action of a request that is recorded when it is allowed, or NULL. */
static char *audit_action_of_request(const Gantry__CtlMessage *m)
{
	switch (m->body_case) {
	case GANTRY__CTL_MESSAGE__BODY_CONSOLE_OPEN:
		return str_dup(m->console_open->vnc ? "screen_open" : "console_open");
	case GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACT:
		return str_printf("domain_%s", pbjson_enum_to_string(&gantry__domain_guest_command__descriptor,
								     m->domain_act->guest_command));
	case GANTRY__CTL_MESSAGE__BODY_FENCE_TEST:
		return str_dup("fence_test");
	case GANTRY__CTL_MESSAGE__BODY_HOST_POWER_ON:
		return str_dup("host_power_on");
	case GANTRY__CTL_MESSAGE__BODY_NOTIFY_TEST:
		return str_dup("notify_test");
	case GANTRY__CTL_MESSAGE__BODY_OIDC_REQUEST:
		return m->oidc_request->test ? str_dup("oidc_test") : NULL;
	case GANTRY__CTL_MESSAGE__BODY_UPLOAD_BEGIN:
		return str_dup("volume_upload");
	case GANTRY__CTL_MESSAGE__BODY_RECOVER:
		return str_dup("cluster_recover");
	case GANTRY__CTL_MESSAGE__BODY_TOKEN:
		return str_dup("cluster_token");
	case GANTRY__CTL_MESSAGE__BODY_BUG_REPORT:
		return str_dup("bug_report");
	case GANTRY__CTL_MESSAGE__BODY_BACKUP:
		return m->backup->offset ? NULL : str_dup("cluster_backup");
	case GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST:
		return (*m->model_request->secrets_of || m->model_request->fence_secrets) && !m->model_request->after
			       ? str_dup("secrets_read")
			       : NULL;
	case GANTRY__CTL_MESSAGE__BODY_REPOSITORY_REQUEST:
		switch (m->repository_request->verb) {
		case VERB(LIST):
		case VERB(SHOW):
		case VERB(VERIFY):
			return NULL;
		default:
			return str_printf("backup_%s", pbjson_enum_to_string(&gantry__backup_verb__descriptor,
									     m->repository_request->verb));
		}
	default:
		return NULL;
	}
}

/* Returns the action of the command that clusterd makes of a request, or NULL. The request itself is only recorded if
 * it is refused. */
static const char *audit_action_of_derived_command(const Gantry__CtlMessage *m)
{
	switch (m->body_case) {
	case GANTRY__CTL_MESSAGE__BODY_USER_ADD:
	case GANTRY__CTL_MESSAGE__BODY_PASSWORD_SET:
	case GANTRY__CTL_MESSAGE__BODY_OWN_PASSWORD:
		return "user_set";
	case GANTRY__CTL_MESSAGE__BODY_TOKEN_MAKE:
	case GANTRY__CTL_MESSAGE__BODY_OWN_TOKEN:
		return "token_create";
	case GANTRY__CTL_MESSAGE__BODY_PEER_ALLOW_TOKEN:
		return "peer_cluster_allow";
	case GANTRY__CTL_MESSAGE__BODY_CA_ROTATE:
		return "ca_add";
	case GANTRY__CTL_MESSAGE__BODY_CLUSTER_FILE_APPLY:
		return "cluster_apply";
	case GANTRY__CTL_MESSAGE__BODY_BALANCE_APPLY:
		return "migrate_start";
	case GANTRY__CTL_MESSAGE__BODY_HOST_LIVE_UPDATE:
		return "live_update_start";
	case GANTRY__CTL_MESSAGE__BODY_EXPORT_BEGIN:
		return "volume_export";
	case GANTRY__CTL_MESSAGE__BODY_FACTORS:
		if (m->factors->verb == GANTRY__FACTOR_VERB__FACTOR_VERB_LIST)
			return NULL;
		return m->factors->verb == GANTRY__FACTOR_VERB__FACTOR_VERB_DELETE ? "second_factor_delete"
										   : "second_factor_create";
	default:
		return NULL;
	}
}

static char *audit_object_of_request(const struct model *m, const Gantry__Actor *by, const ProtobufCMessage *body)
{
	if (body->descriptor == &gantry__ctl_factors__descriptor ||
	    body->descriptor == &gantry__ctl_own_password__descriptor)
		return sanitize_audit_text(
			*get_protobuf_string_field(body, "user") ? get_protobuf_string_field(body, "user") : by->user,
			LIMIT_NAME_CHARS);
	return audit_object_name(m,
				 *get_protobuf_string_field(body, "domain")
					 ? get_protobuf_string_field(body, "domain")
					 : get_protobuf_string_field(body, "secrets_of"),
				 body);
}

bool audit_entry_is_required(const Gantry__CtlMessage *request)
{
	_cleanup_free_ char *action = audit_action_of_request(request);

	return action != NULL;
}

Gantry__AuditEntry *audit_entry_of_request(const struct model *m, const Gantry__Actor *by,
					   const Gantry__CtlMessage *request, uint64_t time_ms)
{
	_cleanup_free_ char *due = audit_action_of_request(request), *object = NULL;
	const char *name, *action = due ? due : audit_action_of_derived_command(request);
	const ProtobufCMessage *body = message_oneof_body(&request->base, request->body_case, &name);
	Gantry__AuditEntry *e;

	if (request->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE && request->propose->command) {
		Gantry__Command command = *request->propose->command;

		command.by = (Gantry__Actor *)by;
		command.object = object = audit_entry_command_target(m, &command);
		command.time_ms = time_ms;
		e = audit_entry_of_command(&command);
		/* Describing a command costs the loop ten times as much as reading it, which strangers must not cause.
		 */
		if (*by->user)
			audit_entry_add_details(e, &command);
		return e;
	}
	e = audit_entry_new(by, action ? action : name, time_ms);
	if (!action)
		return e;
	object = audit_object_of_request(m, by, body);
	pb_set_string(&e->object, object);
	set_audit_details(e, body);
	return e;
}
