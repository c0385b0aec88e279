/* References to a domain in placement rules, firewall rule sets, backup plans, objectives and settings.
 *
 * A reference belongs to the domain's UUID. While the domain exists it is spelled as the name, which a rename changes
 * in the same command. When the domain is deleted it is spelled as the UUID, which no name can look like. So another
 * domain that takes the name inherits nothing, and one that is restored from a backup gets everything back. */
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "lib/cluster/derived.h"

static void rename_in_selector_list(char **names, size_t n, const char *old, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (model_str_equal(names[i], old))
			pb_set_string(&names[i], name);
}

void model__rename_domain_references(struct model_apply *a, const char *old, const char *name)
{
	for (size_t i = 0; i < a->s->n_rules; i++)
		rename_in_selector_list(a->s->rules[i]->who, a->s->rules[i]->n_who, old, name);
	for (size_t i = 0; i < a->s->n_settings; i++)
		if (a->s->settings[i]->key != GANTRY__SETTING_KEY__SETTING_INFRASTRUCTURE) /* it has addresses */
			rename_in_selector_list(a->s->settings[i]->names, a->s->settings[i]->n_names, old, name);
	for (size_t i = 0; i < a->s->n_plans; i++)
		rename_in_selector_list(a->s->plans[i]->who, a->s->plans[i]->n_who, old, name);
	for (size_t i = 0; i < a->s->n_projects; i++)
		rename_in_selector_list(a->s->projects[i]->templates, a->s->projects[i]->n_templates, old, name);
	model__rename_backup_objective(a, old, name);
	model__firewall_rename_domain(a, old, name);
}

/* Each of these appends ", KIND NAME" for what has the reference. */
static void list_rules_with_reference(const Gantry__ClusterModel *s, const char *reference, struct buf *ret)
{
	for (size_t i = 0; i < s->n_rules; i++)
		if (pb_strings_contain(s->rules[i]->who, s->rules[i]->n_who, reference))
			buf_printf(ret, ", placement rule %s", s->rules[i]->name);
	for (size_t i = 0; i < s->n_firewall_sets; i++)
		if (model__rule_set_names_domain(s->firewall_sets[i], reference))
			buf_printf(ret, ", firewall rule set %s", s->firewall_sets[i]->name);
}

static void list_plans_with_reference(const Gantry__ClusterModel *s, const char *reference, struct buf *ret)
{
	for (size_t i = 0; i < s->n_plans; i++)
		if (pb_strings_contain(s->plans[i]->who, s->plans[i]->n_who, reference))
			buf_printf(ret, ", backup plan %s", s->plans[i]->name);
	for (size_t i = 0; i < s->n_objectives; i++)
		if (model_str_equal(s->objectives[i]->who, reference))
			buf_printf(ret, ", a recovery objective");
}

static bool has_setting_with_reference(const Gantry__ClusterModel *s, const char *reference)
{
	for (size_t i = 0; i < s->n_settings; i++)
		if (pb_strings_contain(s->settings[i]->names, s->settings[i]->n_names, reference))
			return true;
	return false;
}

static bool may_be_restored(const Gantry__Domain *d)
{
	return d->n_backups || d->returned;
}

void model__attach_domain_references(struct model_apply *a, Gantry__Domain *d)
{
	struct buf found = {0};

	list_rules_with_reference(a->s, d->spec->uuid, &found);
	d->returned = found.len;
	list_plans_with_reference(a->s, d->spec->uuid, &found);
	if (found.len || has_setting_with_reference(a->s, d->spec->uuid))
		model__advance_config_revision(a);
	buf_free(&found);
	model__rename_domain_references(a, d->spec->uuid, d->spec->name);
}

void model__detach_domain_references(struct model_apply *a, const Gantry__Domain *d)
{
	if (!may_be_restored(d)) {
		model__remove_from_placement_rules(a, d->spec->name, NULL);
		model__firewall_remove_domain(a, d->spec->name);
	}
	model__rename_domain_references(a, d->spec->name, d->spec->uuid);
	model__mark_nics_dirty(a);
	if (!derived_is_test_domain(d))
		model__advance_config_revision(a);
}

void model__describe_detached_references(const Gantry__ClusterModel *s, const Gantry__Domain *d, struct buf *ret)
{
	struct buf removed = {0}, kept = {0};

	list_rules_with_reference(s, d->spec->name, may_be_restored(d) ? &kept : &removed);
	list_plans_with_reference(s, d->spec->name, &kept);
	if (removed.len)
		buf_printf(ret, ". It is removed from%s", buf_str(&removed) + 1);
	if (kept.len)
		buf_printf(ret, ". For a restore, but not for a new %s, its UUID %s stays in%s", d->spec->name,
			   d->spec->uuid, buf_str(&kept) + 1);
	buf_free(&removed);
	buf_free(&kept);
}
