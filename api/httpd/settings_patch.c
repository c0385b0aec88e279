/* Pools, networks and placement rules are changed by 'cluster apply', as a file of it would: the old one goes and the
 * new one comes in one step, for the revision of the settings that was read. */
#include <errno.h>
#include <string.h>

#include "lib/cluster/network_kind.h"
#include "lib/cluster/object_strings.h"
#include "lib/cluster/pool_kind.h"
#include "api/httpd/domain_patch.h"
#include "api/httpd/object_patch.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x

/* What one kind has of its own. */
struct patchable_type {
	const ProtobufCMessageDescriptor *message;
	const struct object_patch *patch;
	/* The fields that can be changed, as GET shows them. */
	json_t *(*shown)(const void *object);
	/* The inverse, without the name. Owner of *ret: caller. */
	int (*read)(json_t *fields, ProtobufCMessage **ret, struct err *err);
	/* The old one out, the new one (taken over) in. */
	void (*replace)(const char *name, void *next, Gantry__ClusterChange *out, Gantry__ClusterChange *in);
};

/* All of these messages begin with the name: field 1. */
static char **pool_network_or_rule_name(const void *object)
{
	const ProtobufCMessageDescriptor *kind = ((const ProtobufCMessage *)object)->descriptor;

	return (char **)((char *)(uintptr_t)object +
			 protobuf_c_message_descriptor_get_field_by_name(kind, "name")->offset);
}

/* ---- pools ------------------------------------------------------------------------ */

static json_t *patchable_pool_fields_to_json(const void *object)
{
	const Gantry__Pool *p = object;

	return json_pack("{s:s, s:s, s:b, s:i}", "type",
			 pbjson_enum_to_string(&gantry__pool_type__descriptor, (int)p->type), "target", p->target,
			 "shared", p->shared, "replicas", (int)p->replicas);
}

static int pool_from_json(json_t *fields, ProtobufCMessage **ret, struct err *err)
{
	int rc = pbjson_to_message(fields, &gantry__pool__descriptor, ret, err);
	Gantry__Pool *p = (Gantry__Pool *)*ret;
	const struct pool_kind *kind;

	if (rc < 0)
		return rc;
	pool_kind_normalize_target(p);
	kind = pool_kind(p->type);
	if (kind && kind->sharing != POOL_MAY_BE_SHARED)
		p->shared = kind->sharing == POOL_IS_SHARED;
	return rc;
}

static void stage_pool_redefinition(const char *name, void *next, Gantry__ClusterChange *out, Gantry__ClusterChange *in)
{
	out->body_case = CHANGE(POOL_DELETE);
	out->pool_delete = PB_NEW(Gantry__CmdPoolDelete, gantry__cmd_pool_delete__init);
	pb_set_string(&out->pool_delete->name, name);
	in->body_case = CHANGE(POOL_CREATE);
	in->pool_create = PB_NEW(Gantry__CmdPoolCreate, gantry__cmd_pool_create__init);
	in->pool_create->pool = next;
}

/* ---- networks ----------------------------------------------------------------------- */

static json_t *network_kind_to_json(const void *object)
{
	_cleanup_free_ char *kind = network_kind_to_string(object);

	return json_pack("{s:s}", "kind", kind);
}

static int network_from_kind_json(json_t *fields, ProtobufCMessage **ret, struct err *err)
{
	const char *kind = json_string_value(json_object_get(fields, "kind"));
	Gantry__Network *n = PB_NEW(Gantry__Network, gantry__network__init);
	int rc = network_kind_parse(kind ? kind : "", n, err);

	if (rc < 0)
		gantry__network__free_unpacked(n, NULL);
	else
		*ret = &n->base;
	return rc;
}

static void stage_network_redefinition(const char *name, void *next, Gantry__ClusterChange *out,
				       Gantry__ClusterChange *in)
{
	out->body_case = CHANGE(NETWORK_DELETE);
	out->network_delete = PB_NEW(Gantry__CmdNetworkDelete, gantry__cmd_network_delete__init);
	pb_set_string(&out->network_delete->name, name);
	in->body_case = CHANGE(NETWORK_CREATE);
	in->network_create = PB_NEW(Gantry__CmdNetworkCreate, gantry__cmd_network_create__init);
	in->network_create->network = next;
}

/* ---- rules -------------------------------------------------------------------------- */

static json_t *placement_rule_to_json(const void *object)
{
	const Gantry__PlacementRule *r = object;
	json_t *json = pbjson_from_message(&r->base, true);

	json_object_set_new(json, "kind", json_string(rule_affinity_kind_to_string(r->kind)));
	json_object_del(json, "name");
	return json;
}

static int placement_rule_from_json(json_t *fields, ProtobufCMessage **ret, struct err *err)
{
	const char *name = json_string_value(json_object_get(fields, "kind"));
	Gantry__RuleKind kind = GANTRY__RULE_KIND__RULE_NONE;
	int rc = rule_affinity_kind_parse(name ? name : "", &kind, err);

	json_object_del(fields, "kind");
	if (rc == 0)
		rc = pbjson_to_message(fields, &gantry__placement_rule__descriptor, ret, err);
	if (rc == 0)
		((Gantry__PlacementRule *)*ret)->kind = kind;
	return rc;
}

static void stage_placement_rule_redefinition(const char *name, void *next, Gantry__ClusterChange *out,
					      Gantry__ClusterChange *in)
{
	out->body_case = CHANGE(RULE_DELETE);
	out->rule_delete = PB_NEW(Gantry__CmdRuleDelete, gantry__cmd_rule_delete__init);
	pb_set_string(&out->rule_delete->name, name);
	in->body_case = CHANGE(RULE_CREATE);
	in->rule_create = PB_NEW(Gantry__CmdRuleCreate, gantry__cmd_rule_create__init);
	in->rule_create->rule = next;
}

/* ---- all of them -------------------------------------------------------------------- */

static const struct patchable_type settings[] = {
	{&gantry__pool__descriptor, &patch_pool, patchable_pool_fields_to_json, pool_from_json,
	 stage_pool_redefinition},
	{&gantry__network__descriptor, &patch_network, network_kind_to_json, network_from_kind_json,
	 stage_network_redefinition},
	{&gantry__placement_rule__descriptor, &patch_rule, placement_rule_to_json, placement_rule_from_json,
	 stage_placement_rule_redefinition},
};

static const struct patchable_type *find_http_patch_object_type(const void *object)
{
	const struct patchable_type *s = settings;

	while (s->message != ((const ProtobufCMessage *)object)->descriptor)
		s++;
	return s;
}

static int reject_unknown_patch_fields(const struct patchable_type *s, const char *name, const json_t *now,
				       const json_t *patch, struct err *err)
{
	struct buf known = {0};
	const char *key, *unknown = NULL;
	json_t *value;

	json_object_foreach ((json_t *)(uintptr_t)patch, key, value) {
		if (!json_object_get(now, key))
			unknown = key;
	}
	if (json_is_object(patch) && !unknown)
		return 0;
	for (size_t i = 0; s->patch->fields[i]; i++)
		buf_printf(&known, "%s'%s'", i > 0 ? ", " : "", s->patch->fields[i]);
	err_set(err, EINVAL, "%s '%s': you can change %s%s%.40s%s", s->patch->what, name, buf_str(&known),
		unknown ? ", not '" : "", unknown ? unknown : "", unknown ? "'" : "");
	buf_free(&known);
	return -EINVAL;
}

/* Whoever reads it back finds what he has sent, or is told now: "shared" follows from some types, for one. */
static int check_patched_values_read_back(const struct patchable_type *s, const char *name, const json_t *patch,
					  const json_t *next, struct err *err)
{
	const char *key;
	json_t *value;

	json_object_foreach ((json_t *)(uintptr_t)patch, key, value) {
		_cleanup_free_ char *would_be = json_dumps(json_object_get(next, key), JSON_ENCODE_ANY | JSON_COMPACT);

		if (!json_is_null(value) && !json_equal(value, json_object_get(next, key)))
			return err_set(err, EINVAL, "%s '%s': '%s' would be %s: send that, or leave it out",
				       s->patch->what, name, key, would_be);
	}
	return 0;
}

static int check_pool_patch_allowed(const void *object, struct err *err)
{
	const Gantry__Pool *p = object;

	if (p->base.descriptor != &gantry__pool__descriptor || pool_kind_can_change_target(p))
		return 0;
	return err_set(err, EINVAL,
		       "pool '%s' has a secret, which cannot be read back: DELETE the pool and POST it again", p->name);
}

static Gantry__CtlMessage *build_config_replace_command(const Gantry__ClusterModel *m, const struct patchable_type *s,
							const char *name, void *next)
{
	Gantry__CmdClusterApply *apply = PB_NEW(Gantry__CmdClusterApply, gantry__cmd_cluster_apply__init);
	Gantry__ClusterChange *out = PB_NEW(Gantry__ClusterChange, gantry__cluster_change__init);
	Gantry__ClusterChange *in = PB_NEW(Gantry__ClusterChange, gantry__cluster_change__init);
	Gantry__CtlMessage *message = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);

	s->replace(name, next, out, in);
	apply->revision = m->revision;
	PB_APPEND(apply, changes, out);
	PB_APPEND(apply, changes, in);
	message->body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	message->propose = PB_NEW(Gantry__CtlPropose, gantry__ctl_propose__init);
	message->propose->command = PB_NEW(Gantry__Command, gantry__command__init);
	message->propose->command->body_case = GANTRY__COMMAND__BODY_CLUSTER_APPLY;
	message->propose->command->cluster_apply = apply;
	return message;
}

static int config_object_patch_to_command(const Gantry__ClusterModel *m, const void *object, const json_t *patch,
					  Gantry__CtlMessage **ret, struct err *err)
{
	const struct patchable_type *s = find_http_patch_object_type(object);
	json_t *now = s->shown(object), *whole = NULL, *then = NULL;
	const char *name = *pool_network_or_rule_name(object);
	ProtobufCMessage *next = NULL;
	int rc = reject_unknown_patch_fields(s, name, now, patch, err);

	*ret = NULL;
	if (rc == 0) {
		whole = patch_merge_json(json_deep_copy(now), patch);
		rc = s->read(whole, &next, err);
	}
	if (rc == 0) {
		then = s->shown(next);
		rc = check_patched_values_read_back(s, name, patch, then, err);
	}
	if (rc == 0 && !json_equal(now, then))
		rc = check_pool_patch_allowed(object, err);
	if (rc == 0 && !json_equal(now, then)) {
		pb_set_string(pool_network_or_rule_name(next), name);
		*ret = build_config_replace_command(m, s, name, next);
		next = NULL;
	}
	if (next)
		protobuf_c_message_free_unpacked(next, NULL);
	json_decref(now);
	json_decref(whole);
	json_decref(then);
	if (rc < 0)
		err->status = STATUS(BAD_DATA);
	return rc;
}

static void compute_config_object_etag(const void *object, char ret[DOMAIN_TAG_CHARS])
{
	json_t *now = find_http_patch_object_type(object)->shown(object);
	_cleanup_free_ char *text = json_dumps(now, JSON_COMPACT | JSON_SORT_KEYS);

	json_decref(now);
	etag_of_bytes(text, strlen(text), ret);
}

#define FIND(function, field)                                                                                          \
	static const void *function(const Gantry__ClusterModel *m, const char *wanted)                                 \
	{                                                                                                              \
		for (size_t i = 0; i < m->n_##field; i++)                                                              \
			if (strcmp(m->field[i]->name, wanted) == 0)                                                    \
				return m->field[i];                                                                    \
		return NULL;                                                                                           \
	}

FIND(find_pool, pools)
FIND(find_network, networks)
FIND(find_rule, rules)

const struct object_patch patch_pool = {"pool",
					"pool list",
					KIND(POOL),
					&gantry__pool__descriptor,
					{"type", "target", "shared", "replicas"},
					find_pool,
					compute_config_object_etag,
					config_object_patch_to_command};
const struct object_patch patch_network = {"network",
					   "net list",
					   KIND(SETTINGS),
					   &gantry__network__descriptor,
					   {"kind"},
					   find_network,
					   compute_config_object_etag,
					   config_object_patch_to_command};
const struct object_patch patch_rule = {"rule",
					"rule list",
					KIND(SETTINGS),
					&gantry__placement_rule__descriptor,
					{"kind", "soft", "who", "hosts", "across"},
					find_rule,
					compute_config_object_etag,
					config_object_patch_to_command};
