/* user, role, grant, revoke, token: access rights (docs/admin/rights.md). */
#include <errno.h>
#include <string.h>

#include "lib/cluster/project/quota.h"
#include "lib/cluster/units.h"
#include "lib/view/secret_source.h"
#include "lib/view/stable_json.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "clusterd/core/model/access/access.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/credential.h"
#include "lib/rpc/password.h"
#include "lib/pb/pb.h"

/* ---- users */

static int read_and_hash_password(struct invocation *inv, char **ret)
{
	const char *path = invocation_option(inv, "password-file");
	_cleanup_free_ char *how = path ? str_printf(CLUSTER_FILE_FILE "%s", path) : str_dup(CLUSTER_FILE_PROMPT);
	_cleanup_free_ char *password = NULL;
	int rc = cmd_prompt_or_read_password(NULL, inv->args[0], how, &password, &inv->err);

	if (rc == 0)
		rc = password_hash(password, ret, &inv->err);
	if (password)
		explicit_bzero(password, strlen(password));
	return rc;
}

/* Stores how the password is checked: by PAM, not at all, or against a hash in the cluster. */
static int set_user_password_or_pam(struct invocation *inv, bool is_new, const char *done)
{
	bool pam = invocation_option(inv, "pam") != NULL, none = is_new && invocation_option(inv, "no-password");
	Gantry__CmdUserSet body = GANTRY__CMD_USER_SET__INIT;
	_cleanup_free_ char *hash = NULL;
	int rc = 0;

	if (pam + none + (invocation_option(inv, "password-file") != NULL) > 1)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "user '%s': use only one of %s, --pam and --password-file", inv->args[0],
				      is_new ? "--no-password" : "a new password");
	if (!pam && !none)
		rc = read_and_hash_password(inv, &hash);
	if (rc < 0)
		return rc;
	body.name = (char *)inv->args[0];
	if (hash || pam)
		body.password_hash = pam ? (char *)CREDENTIAL_BY_PAM : hash;
	body.is_new = is_new;
	return task_run(inv, &body.base, done);
}

int cmd_user_create(struct invocation *inv)
{
	_cleanup_free_ char *done =
		str_printf("user %s is created but has no rights yet; 'clusterctl grant %s ROLE' gives it some",
			   inv->args[0], inv->args[0]);

	return set_user_password_or_pam(inv, true, done);
}

int cmd_user_passwd(struct invocation *inv)
{
	_cleanup_free_ char *done = str_printf("the password of user %s is changed", inv->args[0]);

	return set_user_password_or_pam(inv, false, done);
}

int cmd_user_delete(struct invocation *inv)
{
	Gantry__CmdUserDelete body = GANTRY__CMD_USER_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("user %s is deleted", inv->args[0]);

	body.name = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

/* Gets all users, roles and tokens; an answer always has them. */
static int query_users_roles_and_tokens(struct invocation *inv, Gantry__CtlModel **ret)
{
	int rc = cmd_fetch_cluster_state_subset(
		inv, &(struct model_needs){.kinds = NEEDS(SETTINGS) | NEEDS(DOMAIN), .brief = true, .access = true},
		ret);

	if (rc == 0 && !(*ret)->model->access)
		(*ret)->model->access = PB_NEW(Gantry__Access, gantry__access__init);
	return rc;
}

/* Returns a grant as "operator on pool vms". Owner: caller. */
static char *role_grant_to_string(const Gantry__CtlModel *m, const Gantry__Grant *g)
{
	const Gantry__Domain *d = g->domain_uuid[0] != '\0' ? view_find_domain(m, g->domain_uuid) : NULL;

	if (g->domain_uuid[0] != '\0')
		return str_printf("%s on domain %s", g->role, d ? d->spec->name : g->domain_uuid);
	if (g->project_id)
		return str_printf("%s on project %s", g->role, project_name(m->model, g->project_id));
	if (g->pool[0] != '\0')
		return str_printf("%s on pool %s", g->role, g->pool);
	if (g->network[0] != '\0')
		return str_printf("%s on network %s", g->role, g->network);
	if (g->device[0] != '\0')
		return str_printf("%s on device %s", g->role, g->device);
	return g->label[0] != '\0' ? str_printf("%s on %s", g->role, g->label) : str_dup(g->role);
}

int cmd_user_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"User", .rows = "users"}, {"PAM", false}, {"Roles", false}};
	Gantry__CtlModel *m = NULL;
	int rc = query_users_roles_and_tokens(inv, &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->access->n_users; i++) {
		const Gantry__User *u = m->model->access->users[i];
		bool pam = strcmp(u->password_hash, CREDENTIAL_BY_PAM) == 0;
		json_t *roles = json_array();
		struct buf text = {0};

		for (size_t k = 0; k < u->n_grants; k++) {
			_cleanup_free_ char *grant = role_grant_to_string(m, u->grants[k]);

			buf_printf(&text, "%s%s", k ? ", " : "", grant);
			if (*u->grants[k]->group)
				buf_printf(&text, " (group %s)", u->grants[k]->group);
			json_array_append_new(roles, json_string(grant));
		}
		char *const cells[] = {str_dup(u->name), str_dup(pam ? "yes" : "-"),
				       str_dup(text.len ? buf_str(&text) : "-")};
		output_table_add_row(
			t, cells,
			stable_json_apply_api_schema(STABLE_USER, json_pack("{s:s, s:o, s:b}", "name", u->name, "roles",
									    roles, "pam", pam)));
		buf_free(&text);
	}
	rc = cmd_list_or_show(inv, t, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_group_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Group", .rows = "groups with a role"}, {"Role", false}};
	Gantry__CtlModel *m = NULL;
	int rc = query_users_roles_and_tokens(inv, &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->access->n_group_grants; i++) {
		const Gantry__Grant *g = m->model->access->group_grants[i];
		char *const cells[] = {str_dup(g->group), role_grant_to_string(m, g)};

		output_table_add_row(t, cells, json_pack("{s:s, s:s}", "group", g->group, "role", cells[1]));
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return cmd_list_or_show(inv, t, &(struct show_options){.rows_key = "roles"});
}

/* ---- roles */

int cmd_role_create(struct invocation *inv)
{
	Gantry__CmdRoleCreate body = GANTRY__CMD_ROLE_CREATE__INIT;
	Gantry__Role role = GANTRY__ROLE__INIT;
	_cleanup_free_ char *done = str_printf("role %s is created", inv->args[0]);

	role.name = (char *)inv->args[0];
	role.rights = (char **)(uintptr_t)&inv->args[1];
	role.n_rights = inv->n_args - 1;
	body.role = &role;
	return task_run(inv, &body.base, done);
}

int cmd_role_delete(struct invocation *inv)
{
	Gantry__CmdRoleDelete body = GANTRY__CMD_ROLE_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("role %s is deleted", inv->args[0]);

	body.name = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

static void add_rbac_role_table_row(struct output_table *t, const char *name, unsigned rights)
{
	json_t *list = json_array();
	struct buf text = {0};

	for (unsigned r = 1; r < RIGHTS; r++) {
		if (!(rights & 1u << r))
			continue;
		buf_printf(&text, "%s%s", text.len ? ", " : "", right_to_string((enum right)r));
		json_array_append_new(list, json_string(right_to_string((enum right)r)));
	}
	char *const cells[] = {str_dup(name), str_dup(buf_str(&text))};
	output_table_add_row(t, cells, json_pack("{s:s, s:o}", "name", name, "rights", list));
	buf_free(&text);
}

int cmd_role_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Role", .rows = "roles"}, {"Rights", false}};
	Gantry__CtlModel *m = NULL;
	int rc = query_users_roles_and_tokens(inv, &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	const struct model model = {.state = m->model};
	for (size_t i = 0; access_built_in_role(i); i++)
		add_rbac_role_table_row(t, access_built_in_role(i),
					access_role_rights(&model, access_built_in_role(i)));
	for (size_t i = 0; i < m->model->access->n_roles; i++)
		add_rbac_role_table_row(t, m->model->access->roles[i]->name,
					access_role_rights(&model, m->model->access->roles[i]->name));
	rc = cmd_list_or_show(inv, t, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_grant_or_revoke(struct invocation *inv)
{
	Gantry__CmdGrantSet body = GANTRY__CMD_GRANT_SET__INIT;
	Gantry__Grant grant = GANTRY__GRANT__INIT;
	const char *domain = invocation_option(inv, "domain"), *pool = invocation_option(inv, "pool");
	const char *label = invocation_option(inv, "label"), *network = invocation_option(inv, "network");
	bool group = invocation_option(inv, "group") != NULL;

	body.take = strcmp(inv->command->name, "revoke") == 0;
	grant.role = (char *)inv->args[1];
	if (pool)
		grant.pool = (char *)pool;
	if (label)
		grant.label = (char *)label;
	if (network)
		grant.network = (char *)network;
	if (invocation_option(inv, "device"))
		grant.device = (char *)invocation_option(inv, "device");
	if (domain)
		body.domain = (char *)domain;
	*(group ? &body.group : &body.user) = (char *)inv->args[0];
	body.grant = &grant;
	return task_run(inv, &body.base, NULL);
}

/* ---- tokens */

int cmd_token_create(struct invocation *inv)
{
	Gantry__CmdTokenCreate body = GANTRY__CMD_TOKEN_CREATE__INIT;
	Gantry__Token token = GANTRY__TOKEN__INIT;
	const char *user = invocation_option(inv, "user"), *text = invocation_option(inv, "days");
	char secret[CREDENTIAL_HEX + 1], hash[CREDENTIAL_HEX + 1];
	uint64_t days = CREDENTIAL_DAYS;
	struct ctl_client *c;
	int rc = text ? units_parse_number("--days", text, 1, LIMIT_TOKEN_DAYS, &days, &inv->err) : 0;

	if (rc == 0 && !user)
		rc = err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"--user is missing: it names the user that the token acts as; see 'clusterctl user list'");
	if (rc == 0)
		rc = credential_generate(secret, &inv->err);
	if (rc == 0)
		rc = invocation_get_ctl_client(inv, &c);
	if (rc < 0)
		return rc;
	credential_hash(secret, hash);
	token.name = (char *)inv->args[0];
	token.user = (char *)user;
	token.hash = hash;
	body.token = &token;
	body.valid_ms = days * CREDENTIAL_DAY_MS;
	rc = ctl_propose_command(c, &body.base, NULL, &inv->err);
	if (rc == 0 && (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML))
		return output_print_object(inv->format, json_pack("{s:s, s:s}", "name", token.name, "token", secret),
					   &inv->err);
	if (rc == 0)
		puts(secret);
	return rc;
}

int cmd_token_delete(struct invocation *inv)
{
	Gantry__CmdTokenDelete body = GANTRY__CMD_TOKEN_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("token %s is revoked", inv->args[0]);

	body.name = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

int cmd_token_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Token", .rows = "API tokens"}, {"User", false}, {"Valid until", false}};
	Gantry__CtlModel *m = NULL;
	int rc = query_users_roles_and_tokens(inv, &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->access->n_tokens; i++) {
		const Gantry__Token *token = m->model->access->tokens[i];
		char *const cells[] = {str_dup(token->name), str_dup(token->user), cmd_format_time(token->expires_ms)};

		output_table_add_row(t, cells,
				     json_pack("{s:s, s:s, s:I, s:b}", "name", token->name, "user", token->user,
					       "expires_ms", (json_int_t)token->expires_ms, "login", token->session));
	}
	rc = cmd_list_or_show(inv, t, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
