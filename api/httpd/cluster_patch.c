/* PATCH of the cluster's own settings: keys and values are those of 'clusterctl cluster set'. What is sent is put over
 * what there is, and refused if any setting was changed since that was read. */
#include "api/httpd/cluster_patch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/settings.h"
#include "api/httpd/object_patch.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

json_t *cluster_patch_current_settings_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (Gantry__SettingKey key = 1; settings_key_name(key); key++) {
		_cleanup_free_ char *value = settings_current_value_string(m, key);
		json_object_set_new(json, settings_key_name(key), json_string(value));
	}
	return json;
}

/* Who may not see the cluster gets a model without its settings. */
static const void *find_cluster_settings(const Gantry__ClusterModel *m, const char *name)
{
	return *m->cluster_uuid != '\0' ? m : NULL;
}

static void cluster_settings_etag(const void *object, char ret[DOMAIN_TAG_CHARS])
{
	json_t *now = cluster_patch_current_settings_json(object);
	_cleanup_free_ char *text = json_dumps(now, JSON_COMPACT | JSON_SORT_KEYS);

	json_decref(now);
	etag_of_bytes(text, strlen(text), ret);
}

/* Adds it to the changes if it is one. */
static int add_changed_cluster_setting(const Gantry__ClusterModel *m, const char *name, const json_t *value,
				       Gantry__CmdClusterSet *set, struct err *err)
{
	_cleanup_free_ char *text = json_is_string(value) ? str_dup(json_string_value(value))
				    : json_is_integer(value)
					    ? str_printf("%" JSON_INTEGER_FORMAT, json_integer_value(value))
					    : NULL;
	Gantry__Setting *s;

	if (!text)
		return err_set(err, EINVAL, "%.40s must be a text or a number, as 'clusterctl cluster set' takes it",
			       name);
	if (settings_parse_key_value(name, text, &s, err) < 0)
		return -EINVAL;
	_cleanup_free_ char *was = settings_current_value_string(m, s->key), *is = settings_format_value(s);
	if (strcmp(was, is) == 0)
		gantry__setting__free_unpacked(s, NULL);
	else
		PB_APPEND(set, settings, s);
	return 0;
}

/* Takes ownership of set. Owner of the message: caller. */
static Gantry__CtlMessage *build_cluster_settings_command(uint64_t revision, Gantry__CmdClusterSet *set)
{
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	Gantry__CmdClusterApply *apply = PB_NEW(Gantry__CmdClusterApply, gantry__cmd_cluster_apply__init);
	Gantry__ClusterChange *change = PB_NEW(Gantry__ClusterChange, gantry__cluster_change__init);

	change->body_case = GANTRY__CLUSTER_CHANGE__BODY_CLUSTER_SET;
	change->cluster_set = set;
	apply->revision = revision;
	PB_APPEND(apply, changes, change);
	m->body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	m->propose = PB_NEW(Gantry__CtlPropose, gantry__ctl_propose__init);
	m->propose->command = PB_NEW(Gantry__Command, gantry__command__init);
	m->propose->command->body_case = GANTRY__COMMAND__BODY_CLUSTER_APPLY;
	m->propose->command->cluster_apply = apply;
	return m;
}

static int settings_http_patch_to_command(const Gantry__ClusterModel *m, const void *object, const json_t *patch,
					  Gantry__CtlMessage **ret, struct err *err)
{
	Gantry__CmdClusterSet *set = PB_NEW(Gantry__CmdClusterSet, gantry__cmd_cluster_set__init);
	const char *name;
	json_t *value;
	int rc = json_is_object(patch) ? 0 : err_set(err, EINVAL, "the settings must be a JSON object");

	*ret = NULL;
	json_object_foreach ((json_t *)(uintptr_t)patch, name, value) {
		if (rc == 0)
			rc = add_changed_cluster_setting(m, name, value, set, err);
	}
	if (rc < 0)
		err->status = STATUS(BAD_DATA);
	else if (set->n_settings)
		*ret = build_cluster_settings_command(m->revision, TAKE_PTR(set));
	gantry__cmd_cluster_set__free_unpacked(set, NULL);
	return rc;
}

const struct object_patch patch_cluster = {.what = "cluster",
					   .list = "cluster set",
					   .kinds = KIND(SETTINGS) | KIND(HOST),
					   .find = find_cluster_settings,
					   .tag = cluster_settings_etag,
					   .message_of = settings_http_patch_to_command};
