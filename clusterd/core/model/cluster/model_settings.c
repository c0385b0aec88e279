/* `cluster set`: the settings of the cluster. lib/cluster/settings.c defines them. */
#include "clusterd/core/model/access/access_internal.h"
#include "lib/cluster/settings.h"

#include <stdlib.h>

#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/hosts/cpu_baseline.h"
#include "clusterd/core/model/hosts/cpu_conditions.h"
#include "lib/base/cleanup.h"

#define KEY(x) GANTRY__SETTING_KEY__SETTING_##x
#define DIRECT GANTRY__DATA_PLANE__DATA_PLANE_DIRECT

static int refuse_unencrypted_migration(struct model_apply *a)
{
	return model__refuse(
		a, STATUS(CONSTRAINT),
		"cluster '%s': migration-plane=direct sends the memory of guests unencrypted: everyone who "
		"has access to the network can read and change it. If no one else has access, set "
		"migration-trusted=yes",
		a->s->cluster_name);
}

static int check_cpu_baseline(struct model_apply *a, const char *value)
{
	char why[256];

	for (size_t i = 0; i < a->s->n_hosts; i++)
		if (cpu_baseline_pin_blocker(value, a->s->hosts[i], why, sizeof(why)))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "cpu-baseline: %s cannot provide it: %s; 'clusterctl cpu-baseline' shows "
					     "what the hosts have",
					     a->s->hosts[i]->name, why);
	return 0;
}

static int check_cluster_setting(struct model_apply *a, const Gantry__Setting *s)
{
	struct err err = {0};

	if (settings_validate_value(s, &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "%s", err.text);
	for (size_t i = 0; s->key != KEY(INFRASTRUCTURE) && i < s->n_names; i++)
		if (s->names[i][0] != '@' && !model__is_domain_reference(a->m, s->names[i]))
			return model__refuse(a, STATUS(NO_SUCH), "%s: no domain '%s'; see 'clusterctl list'",
					     settings_key_name(s->key), s->names[i]);
	return s->key == KEY(CPU_BASELINE) ? check_cpu_baseline(a, s->text) : 0;
}

/* Returns the value of a setting after the command. */
static uint64_t new_setting_value(const struct model_apply *a, const Gantry__CmdClusterSet *c, Gantry__SettingKey key)
{
	for (size_t i = c->n_settings; i-- > 0;)
		if (c->settings[i]->key == key)
			return c->settings[i]->number;
	return settings_get_number(a->s, key);
}

int model__cluster_set(struct model_apply *a, const Gantry__CmdClusterSet *c)
{
	struct buf done = {0};
	int rc = 0;

	if (!c->n_settings)
		return model__refuse(a, STATUS(BAD_DATA), "no setting of the cluster is named");
	for (size_t i = 0; !rc && i < c->n_settings; i++)
		rc = check_cluster_setting(a, c->settings[i]);
	if (!rc && new_setting_value(a, c, KEY(MIGRATION_PLANE)) == DIRECT &&
	    !new_setting_value(a, c, KEY(MIGRATION_TRUSTED)))
		rc = refuse_unencrypted_migration(a);
	if (rc)
		return rc;
	for (size_t i = 0; i < c->n_settings; i++) {
		settings_store_in_model(a->s, pb_clone(c->settings[i]));
		_cleanup_free_ char *text = settings_current_value_string(a->s, c->settings[i]->key);
		buf_printf(&done, "%s%s=%s", i ? " " : "", settings_key_name(c->settings[i]->key), text);
		if (c->settings[i]->key == KEY(CPU_BASELINE))
			model__update_cpu_conditions(a, NULL);
		if (c->settings[i]->key == KEY(REQUIRE_MFA))
			model__end_sessions_without_factor(a);
	}
	a->migrations_changed = true;
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "cluster-set", "%s", buf_str(&done));
	buf_free(&done);
	return 0;
}
