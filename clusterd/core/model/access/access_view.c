#include "clusterd/core/model/access/access_view.h"

#include <stdlib.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/access/access_internal.h"
#include "lib/base/credential.h"
#include "lib/cluster/project/quota.h"

#define ALL_RIGHTS ((1u << RIGHTS) - 1 - (1u << RIGHT_NONE))

static void add_permission_names(char ***names, size_t *n, unsigned rights)
{
	for (unsigned right = 1; right < RIGHTS; right++)
		if (rights & 1u << right)
			pb_string_append(names, n, right_to_string((enum right)right));
}

static Gantry__GrantInfo *build_grant_info(const struct model *m, const Gantry__Grant *g)
{
	Gantry__GrantInfo *info = PB_NEW(Gantry__GrantInfo, gantry__grant_info__init);
	const Gantry__Domain *d = *g->domain_uuid ? model_domain_by_uuid(m, g->domain_uuid) : NULL;

	pb_set_string(&info->role, g->role);
	pb_set_string(&info->domain, d ? d->spec->name : g->domain_uuid);
	pb_set_string(&info->project, project_name(m->state, g->project_id));
	pb_set_string(&info->pool, g->pool);
	pb_set_string(&info->label, g->label);
	pb_set_string(&info->network, g->network);
	pb_set_string(&info->device, g->device);
	pb_set_string(&info->group, g->group);
	return info;
}

static Gantry__UserInfo *build_user_info(const struct model *m, const Gantry__User *user)
{
	Gantry__UserInfo *info = PB_NEW(Gantry__UserInfo, gantry__user_info__init);

	pb_set_string(&info->name, user->name);
	info->pam = model_str_equal(user->password_hash, CREDENTIAL_BY_PAM);
	info->has_password = credential_is_password_hash(user->password_hash);
	info->oidc = *user->oidc_subject != '\0';
	info->factors = (uint32_t)user->n_factors;
	for (size_t i = 0; i < user->n_grants; i++)
		PB_APPEND(info, grants, build_grant_info(m, user->grants[i]));
	return info;
}

static Gantry__RoleInfo *build_role_info(const struct model *m, const char *name, bool built_in)
{
	Gantry__RoleInfo *info = PB_NEW(Gantry__RoleInfo, gantry__role_info__init);

	pb_set_string(&info->name, name);
	add_permission_names(&info->rights, &info->n_rights, access_role_rights(m, name));
	info->built_in = built_in;
	return info;
}

static Gantry__TokenInfo *build_token_info(const Gantry__Token *token)
{
	Gantry__TokenInfo *info = PB_NEW(Gantry__TokenInfo, gantry__token_info__init);

	pb_set_string(&info->name, token->name);
	pb_set_string(&info->user, token->user);
	info->created_ms = token->created_ms;
	info->expires_ms = token->expires_ms;
	info->login = token->session;
	return info;
}

Gantry__AccessLists *access_view_users_roles_tokens(const struct model *m, uint64_t now_ms)
{
	Gantry__AccessLists *lists = PB_NEW(Gantry__AccessLists, gantry__access_lists__init);
	const Gantry__Access *access = m->state->access;

	for (size_t i = 0; access_built_in_role(i); i++)
		PB_APPEND(lists, roles, build_role_info(m, access_built_in_role(i), true));
	if (!access)
		return lists;
	for (size_t i = 0; i < access->n_roles; i++)
		PB_APPEND(lists, roles, build_role_info(m, access->roles[i]->name, false));
	for (size_t i = 0; i < access->n_users; i++)
		PB_APPEND(lists, users, build_user_info(m, access->users[i]));
	for (size_t i = 0; i < access->n_group_grants; i++)
		PB_APPEND(lists, group_grants, build_grant_info(m, access->group_grants[i]));
	for (size_t i = 0; i < access->n_tokens; i++)
		if (access->tokens[i]->expires_ms > now_ms)
			PB_APPEND(lists, tokens, build_token_info(access->tokens[i]));
	return lists;
}

/* ---- the rights of one user -------------------------------------------------------- */

struct rights_listing {
	const struct model *m;
	const Gantry__User *user;
	unsigned lacking; /* the rights that the user does not have on the cluster */
	Gantry__CtlMe *me;
	unsigned *sets; /* the rights of each item of me->more */
};

/* Objects of one kind with the same rights share an item, because a label may give a role on thousands of domains. */
static void add_object_permissions(struct rights_listing *s, const char *kind, const char *name,
				   const struct access_part *p)
{
	unsigned rights = access__rights_on_object(s->m, s->user, s->lacking, p);
	size_t i = 0;

	if (!rights || (p->domain && s->lacking & ~rights & 1u << RIGHT_VIEW))
		return;
	while (i < s->me->n_more && (s->sets[i] != rights || !model_str_equal(s->me->more[i]->kind, kind)))
		i++;
	if (i == s->me->n_more) {
		Gantry__RightsOn *on = PB_NEW(Gantry__RightsOn, gantry__rights_on__init);

		pb_set_string(&on->kind, kind);
		add_permission_names(&on->rights, &on->n_rights, rights);
		PB_APPEND(s->me, more, on);
		s->sets = mem_realloc(s->sets, s->me->n_more * sizeof(*s->sets));
		s->sets[i] = rights;
	}
	pb_string_append(&s->me->more[i]->names, &s->me->more[i]->n_names, name);
}

Gantry__CtlMe *access_view_own_rights(const struct model *m, const Gantry__User *user, uint64_t now_ms)
{
	const Gantry__ClusterModel *state = m->state;
	unsigned everywhere = access__rights_on_object(m, user, ALL_RIGHTS, &(struct access_part){0});
	struct rights_listing s = {m, user, ALL_RIGHTS & ~everywhere, PB_NEW(Gantry__CtlMe, gantry__ctl_me__init),
				   NULL};

	s.me->user = build_user_info(m, user);
	add_permission_names(&s.me->rights, &s.me->n_rights, everywhere);
	for (size_t i = 0; i < state->n_domains; i++)
		add_object_permissions(&s, "domain", state->domains[i]->spec->name,
				       &(struct access_part){.domain = state->domains[i]});
	for (size_t i = 0; i < state->n_pools; i++)
		add_object_permissions(
			&s, "pool", state->pools[i]->name,
			&(struct access_part){.pool = state->pools[i]->name, .project_id = ACCESS_ANY_PROJECT});
	for (size_t i = 0; i < state->n_networks; i++)
		add_object_permissions(
			&s, "network", state->networks[i]->name,
			&(struct access_part){.network = state->networks[i]->name, .project_id = ACCESS_ANY_PROJECT});
	for (size_t i = 0; i < state->n_projects; i++)
		add_object_permissions(&s, "project", state->projects[i]->name,
				       &(struct access_part){.project_id = state->projects[i]->id});
	for (size_t i = 0; i < state->n_devices; i++)
		add_object_permissions(&s, "device", state->devices[i]->name,
				       &(struct access_part){.device = state->devices[i]->name});
	for (size_t i = 0; i < state->access->n_tokens; i++) {
		const Gantry__Token *token = state->access->tokens[i];

		if (model_str_equal(token->user, user->name) && token->expires_ms > now_ms)
			PB_APPEND(s.me, tokens, build_token_info(token));
	}
	free(s.sets);
	return s.me;
}
