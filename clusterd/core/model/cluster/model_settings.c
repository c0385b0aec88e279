/* `cluster set`: the settings of the cluster. lib/cluster/settings.c defines them. */
#include "lib/cluster/settings.h"

#include <stdlib.h>

#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "lib/base/cleanup.h"

#define KEY(x) GANTRY__SETTING_KEY__SETTING_##x
#define DIRECT GANTRY__DATA_PLANE__DATA_PLANE_DIRECT

static int refuse_direct(struct model_apply *a)
{
	return model__refuse(
		a, STATUS(CONSTRAINT),
		"cluster '%s': migration-plane=direct sends the memory of guests unencrypted: everyone who "
		"has access to the network can read and change it. If no one else has access, set "
		"migration-trusted=yes",
		a->s->cluster_name);
}

/* ---- release 0.1 ------------------------------------------------------------- */

static int check_as_0_1(struct model_apply *a, const Gantry__CmdClusterSet *c)
{
	Gantry__Setting s = GANTRY__SETTING__INIT;
	struct err err = {0};

	for (s.key = KEY(FENCE_SHARE); s.key <= KEY(MIGRATION_BANDWIDTH); s.key++) {
		s.number = settings_of_0_1(c, s.key);
		if (s.key == KEY(MIGRATION_TRUSTED) && !s.number && settings_of_0_1(c, KEY(MIGRATION_PLANE)) == DIRECT)
			return refuse_direct(a);
		if (s.number && settings_check(&s, LEVEL_0_1, &err) < 0)
			return model__refuse(a, STATUS(BAD_DATA), "%s", err.text);
	}
	return c->fence_share_percent || c->migration || c->on_host_stop
		       ? 0
		       : model__refuse(a, STATUS(BAD_DATA), "no setting of the cluster is named");
}

/* Creates the same state, and as many events, as release 0.1. */
static int set_as_0_1(struct model_apply *a, const Gantry__CmdClusterSet *c)
{
	int rc = check_as_0_1(a, c);

	if (rc)
		return rc;
	if (c->migration) {
		gantry__migration_policy__free_unpacked(a->s->migration, NULL);
		a->s->migration = pb_clone(c->migration);
		a->migrations_changed = true;
		model__event(a, c->migration->trusted_network ? WARNING : INFO, "cluster", a->s->cluster_name,
			     "cluster-set", "the settings of migrations were changed");
	}
	if (c->on_host_stop)
		a->s->on_host_stop = c->on_host_stop;
	if (!c->fence_share_percent)
		return 0;
	model__ha_state(a)->fence_share_percent = c->fence_share_percent;
	model__event(a, INFO, "cluster", a->s->cluster_name, "cluster-set", "fence-share=%u", c->fence_share_percent);
	return 0;
}

void model__settings_leave_0_1(struct model_apply *a)
{
	const Gantry__CmdClusterSet older = settings_model_0_1(a->s);

	for (Gantry__SettingKey key = KEY(FENCE_SHARE); key <= KEY(MIGRATION_BANDWIDTH); key++) {
		uint64_t number = settings_of_0_1(&older, key);
		Gantry__Setting *s = number ? PB_NEW(Gantry__Setting, gantry__setting__init) : NULL;

		if (!s)
			continue;
		s->key = key;
		s->number = number;
		settings_put(a->s, s);
	}
	if (a->s->ha)
		a->s->ha->fence_share_percent = 0;
	a->s->on_host_stop = GANTRY__HOST_STOP__HOST_STOP_DEFAULT;
	gantry__migration_policy__free_unpacked(a->s->migration, NULL);
	a->s->migration = NULL;
}

/* ---- release 0.2 and later --------------------------------------------------------------------- */

/* A name of a domain that was deleted meanwhile is harmless. */
static bool is_known(const struct model_apply *a, const char *who)
{
	for (size_t i = 0; i < a->s->n_settings; i++)
		if (pb_string_among(a->s->settings[i]->words, a->s->settings[i]->n_words, who))
			return true;
	return who[0] == '@' || model__domain_by_name(a->m, who);
}

static int check(struct model_apply *a, const Gantry__Setting *s)
{
	struct err err = {0};

	if (settings_check(s, model_level(a->m), &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "%s", err.text);
	for (size_t i = 0; i < s->n_words; i++)
		if (!is_known(a, s->words[i]))
			return model__refuse(a, STATUS(NO_SUCH), "%s: no domain '%s'; see 'clusterctl list'",
					     settings_name(s->key), s->words[i]);
	return 0;
}

/* Returns the value of a setting after the command. */
static uint64_t number_after(const struct model_apply *a, const Gantry__CmdClusterSet *c, Gantry__SettingKey key)
{
	for (size_t i = c->n_settings; i-- > 0;)
		if (c->settings[i]->key == key)
			return c->settings[i]->number;
	return settings_number(a->s, key);
}

int model__cluster_set(struct model_apply *a, const Gantry__CmdClusterSet *c)
{
	struct buf done = {0};
	int rc = 0;

	if (!model__speaks(a, LEVEL_0_2))
		return set_as_0_1(a, c);
	if (!c->n_settings) {
		a->result->overtaken = c->fence_share_percent || c->migration || c->on_host_stop;
		return model__refuse(a, a->result->overtaken ? STATUS(RETRY) : STATUS(BAD_DATA),
				     a->result->overtaken
					     ? "the cluster has a newer release than this command: try again"
					     : "no setting of the cluster is named");
	}
	for (size_t i = 0; !rc && i < c->n_settings; i++)
		rc = check(a, c->settings[i]);
	if (!rc && number_after(a, c, KEY(MIGRATION_PLANE)) == DIRECT && !number_after(a, c, KEY(MIGRATION_TRUSTED)))
		rc = refuse_direct(a);
	if (rc)
		return rc;
	for (size_t i = 0; i < c->n_settings; i++) {
		settings_put(a->s, pb_clone(c->settings[i]));
		_cleanup_free_ char *text = settings_text(a->s, c->settings[i]->key);
		buf_printf(&done, "%s%s=%s", i ? " " : "", settings_name(c->settings[i]->key), text);
	}
	a->migrations_changed = true;
	model__event(a, INFO, "cluster", a->s->cluster_name, "cluster-set", "%s", buf_str(&done));
	buf_free(&done);
	return 0;
}
