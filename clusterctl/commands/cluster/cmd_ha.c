/* ha set, arm, disarm: HA policies and the switch for automatic actions. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "clusterctl/commands/cluster/cmd_ha.h"
#include "lib/cluster/domain_etag.h"
#include "lib/cluster/ha_defaults.h"
#include "lib/cluster/units.h"
#include "clusterctl/commands/cluster/settings_write.h"
#include "clusterctl/cmd.h"
#include "lib/view/ha_policy.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

#define NOT_HA "not HA: it is not restarted if its host fails"

int ha_policy_apply_options(const struct invocation *inv, Gantry__HaPolicy *p, bool *ret_changed, struct err *err)
{
	bool changed = false;
	int rc = 0;

	for (size_t i = 0; rc == 0 && ha_policy_field_name(i); i++) {
		const char *text = invocation_option(inv, ha_policy_field_name(i));
		_cleanup_free_ char *what = str_printf("--%s", ha_policy_field_name(i));

		if (!text)
			continue;
		rc = ha_policy_set_field(p, i, what, text, err);
		changed = true;
	}
	if (rc == 0)
		*ret_changed = changed;
	return rc;
}

/* ---- set */

static int show_ha_policy(struct invocation *inv, const Gantry__Domain *d, const Gantry__HaPolicy *p)
{
	_cleanup_free_ char *text = ha_policy_to_string(p);

	if (inv->format != OUTPUT_TABLE)
		return output_print_object(inv->format,
					   json_pack("{s:s, s:b, s:o}", "name", d->spec->name, "ha", d->ha, "policy",
						     pbjson_from_message(&p->base, true)),
					   &inv->err);
	printf("%s: %s\n", d->spec->name, d->ha ? text : NOT_HA);
	if (!d->ha && p->order)
		printf("%s: its starts keep the order %u\n", d->spec->name, p->order);
	return 0;
}

/* The policy is written as a whole, so this is refused if somebody else has changed the domain since it was read. */
static int propose_ha_policy(struct invocation *inv, const Gantry__Domain *d, Gantry__HaPolicy *p, bool changed)
{
	const char *enabled = invocation_option(inv, "enabled");
	_cleanup_free_ char *text = ha_policy_to_string(p), *done = NULL;
	Gantry__CmdDomainEdit edit = GANTRY__CMD_DOMAIN_EDIT__INIT;
	char tag[DOMAIN_TAG_CHARS];
	bool ha = d->ha;
	int rc = enabled ? ha_policy_parse_enabled("--enabled", enabled, &ha, &inv->err) : 0;

	if (rc < 0)
		return rc;
	if (!ha && changed && !enabled)
		fprintf(stderr,
			"clusterctl: warning: %s is not HA, so it is not restarted if its host fails: "
			"'--enabled yes' changes that\n",
			d->spec->name);
	done = str_printf("%s: %s", d->spec->name, ha || changed ? text : NOT_HA);
	edit.domain = d->spec->uuid;
	edit.policy = changed ? p : NULL;
	edit.ha = ha;
	if (enabled)
		edit.ha_choice_case = GANTRY__CMD_DOMAIN_EDIT__HA_CHOICE_HA;
	domain_etag(d, tag);
	edit.tag = tag;
	edit.seen = edit.spec = d->spec;
	return task_run(inv, &edit.base, done);
}

static int set_or_show_ha_policy(struct invocation *inv)
{
	Gantry__HaPolicy *p = NULL;
	Gantry__CtlModel *m = NULL;
	bool changed = false;
	int rc = cmd_fetch_domain_state(inv, inv->args[0], &m);

	if (rc < 0)
		return rc;
	const Gantry__Domain *d = view_find_domain(m, inv->args[0]);
	if (!d) {
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no domain '%.60s'; see 'clusterctl list'",
				    inv->args[0]);
	} else {
		p = ha_policy_of_domain(d);
		rc = ha_policy_apply_options(inv, p, &changed, &inv->err);
	}
	if (rc == 0)
		rc = changed || invocation_option(inv, "enabled") ? propose_ha_policy(inv, d, p, changed)
								  : show_ha_policy(inv, d, p);
	if (p)
		gantry__ha_policy__free_unpacked(p, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_ha_set(struct invocation *inv)
{
	return settings_write_with_retry(inv, set_or_show_ha_policy);
}

/* ---- arm, disarm */

char *cmd_format_ha_disarmed_notice(const Gantry__ClusterModel *m)
{
	uint64_t now_ms = (uint64_t)time(NULL) * 1000;

	if (!m->ha || !m->ha->disarmed)
		return NULL;
	_cleanup_free_ char *until = cmd_format_time(m->ha->until_ms);
	_cleanup_free_ char *left = units_format_ms(m->ha->until_ms > now_ms ? m->ha->until_ms - now_ms : 0);
	return str_printf("HA is DISARMED until %s (%s left)%s%s: no fencing, no restarts, no balancing", until, left,
			  m->ha->reason[0] ? ": " : "", m->ha->reason);
}

/* The cluster adds the user, but does not know who is behind root. */
static char *format_ha_disarm_reason(const struct invocation *inv, const char *reason)
{
	const char *user = getenv("SUDO_USER");

	if (inv->remote || !user || !*user)
		return str_dup(reason ?: "");
	return str_printf("%s%s%s used sudo", reason ?: "", reason ? ", " : "", user);
}

static int propose_ha_armed_state(struct invocation *inv, Gantry__CmdHaArm *body, const char *done)
{
	return task_run(inv, &body->base, done);
}

int cmd_ha_disarm(struct invocation *inv)
{
	const char *text = invocation_option(inv, "for");
	_cleanup_free_ char *reason = format_ha_disarm_reason(inv, invocation_option(inv, "reason"));
	Gantry__CmdHaArm body = GANTRY__CMD_HA_ARM__INIT;
	uint64_t seconds = HA_DISARM_MS_DEFAULT / 1000;
	int rc = text ? units_parse_seconds("--for", text, 1, HA_DISARM_MS_MAX / 1000, &seconds, &inv->err) : 0;

	if (rc < 0)
		return rc;
	body.for_ms = seconds * 1000;
	body.reason = reason;
	_cleanup_free_ char *until = cmd_format_time((uint64_t)time(NULL) * 1000 + body.for_ms),
			    *span = units_format_ms(seconds * 1000);
	_cleanup_free_ char *done = str_printf(
		"HA is disarmed until %s (for %s).\nUntil then the cluster does nothing automatically: no "
		"host is fenced, no domain is restarted or stopped to free capacity,\nand a host without quorum "
		"keeps its domains running. Commands still work. 'clusterctl ha arm' ends this earlier.",
		until, span);
	return propose_ha_armed_state(inv, &body, done);
}

int cmd_ha_arm(struct invocation *inv)
{
	Gantry__CmdHaArm body = GANTRY__CMD_HA_ARM__INIT;

	body.armed = true;
	return propose_ha_armed_state(inv, &body,
				      "HA is armed: failed hosts are fenced, and their domains restart on other hosts");
}
