#include "lib/cluster/settings.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/firewall.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/cluster/ha_defaults.h"
#include "lib/cluster/migration.h"
#include "lib/cluster/units.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define KEY(x) GANTRY__SETTING_KEY__SETTING_##x
/* The takeover of a NAS lasts up to 180 s. Then Linux's NFS client may pause for 60 s before it connects again, and TCP
 * for 64 s between two SYNs; no mount option shortens these. The rest is for the agent's next check of the pool. */
#define POOL_TIMEOUT_S 360

enum kind { NUMBER, SECONDS, RATE, CHOICE, ZONE, CPUS, NAMES, HOURS, SUBNETS }; /* the last three are lists */

static const struct setting_definition {
	const char *name;
	enum kind kind;
	uint64_t min, max; /* of the number, or of a list's length */
	uint64_t unset;	   /* the default */
	const char *names; /* CHOICE: all of them, numbered from min on. Others: what 0 is called, if it is below min */
	const char *help;
	const char *group, *title; /* in the console */
} rows[] = {
	[KEY(FENCE_SHARE)] = {"fence-share", NUMBER, 1, 100, 50, NULL,
			      "percentage of the other hosts; if more of them are lost at once, no host is fenced",
			      "High availability", "Most hosts fenced at once, in percent"},
	[KEY(ON_HOST_STOP)] = {"on-host-stop", CHOICE, 1, 3, 1, "migrate|save|shutdown",
			       "what a host that shuts down does with domains that do not set it themselves",
			       "High availability", "Domains of a drained host"},
	[KEY(MIGRATION_PLANE)] = {"migration-plane", CHOICE, 1, 2, 1, "secure|direct",
				  "how migrations send the memory of guests: encrypted, or faster and unencrypted",
				  "Migration", "Transport"},
	[KEY(MIGRATION_COMPRESSION)] = {"migration-compression", CHOICE, 1, 3, 1, "off|zstd|auto",
					"compression of migrations that do not choose one", "Migration", "Compression"},
	[KEY(MIGRATION_TRUSTED)] =
		{"migration-trusted", CHOICE, 0, 1, 0, "no|yes",
		 "whether only hosts have access to the migration network: migration-plane=direct needs it",
		 "Migration", "Trusted migration network"},
	[KEY(MIGRATION_CONCURRENT)] = {"migration-concurrent", NUMBER, 1, 32, 0, "auto",
				       "maximum of concurrent migrations per host; auto: 2, and more while a host is "
				       "drained",
				       "Migration", "Migrations per host"},
	[KEY(MIGRATION_BANDWIDTH)] = {"migration-bandwidth", RATE, MIGRATION_BANDWIDTH_MIN, UINT64_MAX, 0, "0",
				      "limit for all migrations from one host together; 0: no limit", "Migration",
				      "Migration bandwidth"},
	[KEY(HOST_RETURN)] = {"host-return", SECONDS, HA_HOST_BOOT_S, 604800, 600, NULL,
			      "how long HA domains that were stopped with their host wait for it, before they start "
			      "on another one",
			      "High availability", "Wait for a stopped host"},
	[KEY(POOL_TIMEOUT)] = {"pool-timeout", SECONDS, 10, 86400, POOL_TIMEOUT_S, "never",
			       "how long a host may lack a pool that others reach, before its HA domains with a disk "
			       "there are restarted elsewhere",
			       "High availability", "Wait for a lost pool"},
	[KEY(HOST_PROBATION)] = {"host-probation", SECONDS, 5, 86400, 600, "off",
				 "how long a host that has failed is the last choice for domains; doubled with each "
				 "further failure",
				 "High availability", "Probation of a failed host"},
	[KEY(RESERVE_HOSTS)] =
		{"reserve-hosts", NUMBER, 0, HA_RESERVE_HOSTS_MAX, 1, NULL,
		 "number of hosts that can fail while there is capacity for all HA domains on the others; "
		 "with fewer than three hosts the default is 0",
		 "High availability", "Host failures to reserve for"},
	[KEY(BALANCE)] = {"balance", CHOICE, 1, 4, 1, "rules|even|pack|off",
			  "why the cluster migrates domains by itself: to repair broken rules (rules); also to balance "
			  "the load (even); also to use as few hosts as possible (pack)",
			  "Balancing", "Policy"},
	[KEY(BALANCE_MODE)] =
		{"balance-mode", CHOICE, 0, 1, 0, "auto|advise",
		 "whether the cluster starts the moves of balancing (auto), or only proposes them (advise)",
		 "Balancing", "Mode"},
	[KEY(BALANCE_POWER)] = {"balance-power", CHOICE, 0, 1, 0, "off|on",
				"whether the policy pack (fewest hosts) switches off hosts that are not needed",
				"Balancing", "Switch off unused hosts"},
	[KEY(BALANCE_AT_ONCE)] = {"balance-at-once", NUMBER, 1, 16, 2, NULL,
				  "maximum of concurrent migrations for balancing", "Balancing", "Moves at once"},
	[KEY(BALANCE_REST)] = {"balance-rest", SECONDS, 60, 604800, 1800, NULL,
			       "how long balancing leaves a domain alone after a migration", "Balancing",
			       "Rest after a move"},
	[KEY(BALANCE_WARMUP)] = {"balance-warmup", SECONDS, 5, 600, 600, NULL,
				 "how long every host must have measured its load before even and pack begin",
				 "Balancing", "Warm-up"},
	[KEY(BALANCE_NEVER)] = {"balance-never", NAMES, 0, LIMIT_BALANCE_NEVER, 0, NULL,
				"domains that balancing never migrates", "Balancing", "Never move"},
	[KEY(BALANCE_HOURS)] = {"balance-hours", HOURS, 0, LIMIT_BALANCE_NEVER, 0, NULL,
				"domains that balancing migrates only at these hours (UTC)", "Balancing",
				"Move only at certain hours"},
	[KEY(BACKUP_PER_HOST)] = {"backup-per-host", NUMBER, 1, 32, 2, NULL,
				  "maximum of concurrent backups from one host that plans begin", "Backups",
				  "Backups per host"},
	[KEY(BACKUP_PER_REPOSITORY)] = {"backup-per-repository", NUMBER, 1, 256, 2, NULL,
					"maximum of concurrent backups to one repository that plans begin", "Backups",
					"Backups per repository"},
	[KEY(BACKUP_START_WITHIN)] = {"backup-start-within", SECONDS, 60, 604800, 28800, NULL,
				      "how long after the time of its plan a backup may begin; later it is left out",
				      "Backups", "Backup window"},
	[KEY(BACKUP_BANDWIDTH)] = {"backup-bandwidth", RATE, 1 << 20, UINT64_MAX, 0, "0",
				   "limit for the backups from one host; each gets the same share of it, one of "
				   "backup-per-host; 0: no limit",
				   "Backups", "Backup bandwidth"},
	[KEY(BACKUP_VERIFY_EVERY)] = {"backup-verify-every", SECONDS, 3600, 366 * 86400, 30 * 86400, "never",
				      "how often the cluster reads and verifies all backups of each repository",
				      "Backups", "Verify backups every"},
	[KEY(REPLICA_TIMEOUT)] = {"replica-timeout", SECONDS, 30, 604800, 3600, NULL,
				  "how long the secondary replica of a volume may be on a host that is off, before "
				  "another host gets one instead",
				  "Replicas", "Replace a missing replica after"},
	[KEY(REPLICA_VERIFY_EVERY)] = {"replica-verify-every", SECONDS, 10, 366 * 86400, 30 * 86400, "never",
				       "how often the cluster compares the two replicas of each volume", "Replicas",
				       "Verify replicas every"},
	[KEY(REPLICA_AUTO_REPAIR)] = {"replica-auto-repair", CHOICE, 0, 1, 0, "off|on",
				      "whether these comparisons overwrite the secondary replica where it differs, "
				      "although it may be the correct one",
				      "Replicas", "Repair differences"},
	[KEY(REQUIRE_MFA)] = {"require-mfa", CHOICE, 0, 2, 0, "off|local|all",
			      "who needs a second factor to log in: users with a password here or in PAM (local), or "
			      "those of the OpenID provider as well (all)",
			      "Security", "Require a second factor"},
	[KEY(NOTIFY_AFTER)] = {"notify-after", SECONDS, 1, 86400, 60, NULL,
			       "how long a finding of 'cluster verify' has to last before a notification is sent",
			       "General", "Notify after"},
	[KEY(INFRASTRUCTURE)] = {"infrastructure", SUBNETS, 0, LIMIT_INFRA_SUBNETS, 0, NULL,
				 "addresses and subnets that guests must not reach, besides the hosts and the servers "
				 "that the cluster uses",
				 "Security", "Addresses closed to guests"},
	[KEY(TIME_ZONE)] = {"time-zone", ZONE, 0, 0, 0, NULL,
			    "the time zone of backup plans and restore tests, such as Europe/Berlin; empty: that of "
			    "the leader's host",
			    "General", "Time zone"},
	[KEY(CPU_BASELINE)] = {"cpu-baseline", CPUS, 0, 0, 0, NULL,
			       "the CPU of domains without gantry_cpu; empty: what the hosts have in common", "General",
			       "CPU baseline"},
	[KEY(EVACUATE_AFTER)] = {"evacuate-after", SECONDS, 5, 86400, 60, "never",
				 "how long a host has to be degraded before its domains migrate to healthy hosts",
				 "High availability", "Evacuate a degraded host after"},
	[KEY(LIVE_UPDATE)] = {"live-update", CHOICE, 0, 1, 0, "off|on",
			      "whether domains without gantry_live_update get shared memory, which live updates need "
			      "and KSM does not merge",
			      "General", "Prepare domains for live updates"},
	[KEY(FENCE_GRACE)] = {"fence-grace", SECONDS, 0, 3600, 15, NULL,
			      "how long a lost host that is still on has to return, before it is switched off",
			      "High availability", "Grace time before fencing"},
	[KEY(FENCE_POWER_ON)] = {"fence-power-on", CHOICE, 0, 1, 1, "off|on",
				 "whether a host that the cluster has fenced is switched on again, at most once a day",
				 "High availability", "Switch a fenced host on again"},
	[KEY(HOST_BOOT_WAIT)] = {"host-boot-wait", SECONDS, 0, 7200, 600, NULL,
				 "how long a host that is on has to boot after a power failure, before it is fenced",
				 "High availability", "Wait for a booting host"},
};

static const struct setting_definition *find_setting_definition(Gantry__SettingKey key)
{
	return key && (size_t)key < ARRAY_SIZE(rows) ? &rows[key] : NULL;
}

const char *settings_key_name(Gantry__SettingKey key)
{
	return find_setting_definition(key) ? rows[key].name : NULL;
}

/* ---- in the model ------------------------------------------------------------ */

const Gantry__Setting *settings_find_in_model(const Gantry__ClusterModel *m, Gantry__SettingKey key)
{
	for (size_t i = 0; i < m->n_settings; i++)
		if (m->settings[i]->key == key)
			return m->settings[i];
	return NULL;
}

uint64_t settings_get_number(const Gantry__ClusterModel *m, Gantry__SettingKey key)
{
	const Gantry__Setting *s = settings_find_in_model(m, key);

	if (s)
		return s->number;
	/* With two hosts a reserve would keep one of them empty. */
	if (key == KEY(RESERVE_HOSTS) && m->n_hosts < 3)
		return 0;
	return rows[key].unset;
}

const char *settings_get_time_zone(const Gantry__ClusterModel *m)
{
	const Gantry__Setting *s = settings_find_in_model(m, KEY(TIME_ZONE));

	return s ? s->text : "";
}

void settings_store_in_model(Gantry__ClusterModel *m, Gantry__Setting *s)
{
	size_t i = 0;

	while (i < m->n_settings && m->settings[i]->key < s->key)
		i++;
	if (i < m->n_settings && m->settings[i]->key == s->key)
		PB_REMOVE(m, settings, i);
	PB_INSERT(m, settings, i, s);
}

/* ---- as text ------------------------------------------------------------------- */

/* The word with this number: "advise" of "auto|advise" for 1. */
static char *setting_choice_to_string(const struct setting_definition *row, uint64_t number)
{
	const char *name = row->names;

	for (uint64_t i = row->min; i < number; i++)
		name += strcspn(name, "|") + 1;
	return str_printf("%.*s", (int)strcspn(name, "|"), name);
}

static bool parse_setting_choice(const struct setting_definition *row, const char *text, uint64_t *ret)
{
	for (*ret = row->min; *ret <= row->max; ++*ret) {
		_cleanup_free_ char *name = setting_choice_to_string(row, *ret);

		if (strcmp(name, text) == 0)
			return true;
	}
	return false;
}

static char *setting_list_to_string(const Gantry__Setting *s)
{
	struct buf out = {0};
	char *text;

	for (size_t i = 0; i < s->n_names; i++) {
		buf_printf(&out, "%s%s", i ? "," : "", s->names[i]);
		if (2 * i + 1 < s->n_hours)
			buf_printf(&out, ":%u-%u", s->hours[2 * i], s->hours[2 * i + 1]);
	}
	text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

char *settings_format_value(const Gantry__Setting *s)
{
	const struct setting_definition *row = &rows[s->key];

	if (row->kind == CHOICE)
		return setting_choice_to_string(row, s->number);
	if (row->kind == ZONE || row->kind == CPUS)
		return str_dup(s->text);
	if (row->kind >= NAMES)
		return setting_list_to_string(s);
	if (!s->number && row->names)
		return str_dup(row->names);
	if (row->kind == RATE && s->number % (1 << 20) == 0)
		return str_printf("%" PRIu64 "M", s->number >> 20);
	return str_printf("%" PRIu64 "%s", s->number, row->kind == SECONDS ? "s" : "");
}

char *settings_current_value_string(const Gantry__ClusterModel *m, Gantry__SettingKey key)
{
	const Gantry__Setting *s = settings_find_in_model(m, key);
	Gantry__Setting unset = GANTRY__SETTING__INIT;

	unset.key = key;
	unset.number = settings_get_number(m, key);
	return settings_format_value(s ? s : &unset);
}

/* Moves the hours of "web1:22-6" from the word to the setting. Midnight may be 24. */
static bool parse_setting_hour_range(char *name, Gantry__Setting *s)
{
	char *colon = strrchr(name, ':');
	const char *text = colon ? colon + 1 : "";
	uint64_t from, to;

	if (!str_parse_number(&text, &from) || *text++ != '-' || !str_parse_number(&text, &to) || *text || from > 23 ||
	    to > 24)
		return false;
	*colon = '\0';
	pb_u32_append(&s->hours, &s->n_hours, (uint32_t)from);
	pb_u32_append(&s->hours, &s->n_hours, (uint32_t)to % 24);
	return true;
}

/* Reads "web1,@tier=db". An empty text is an empty list. */
static bool parse_setting_list(const struct setting_definition *row, const char *text, Gantry__Setting *s)
{
	for (size_t len; *text; text += len + (text[len] == ',')) {
		len = strcspn(text, ",");
		_cleanup_free_ char *name = str_printf("%.*s", (int)len, text);

		if (row->kind == HOURS && !parse_setting_hour_range(name, s))
			return false;
		pb_string_append(&s->names, &s->n_names, name);
	}
	return true;
}

static bool parse_setting_value(const struct setting_definition *row, const char *text, Gantry__Setting *s)
{
	if (row->kind == CHOICE)
		return parse_setting_choice(row, text, &s->number);
	if (row->kind == ZONE || row->kind == CPUS) {
		pb_set_string(&s->text, text);
		return true;
	}
	if (row->kind >= NAMES)
		return parse_setting_list(row, text, s);
	if (row->names && strcmp(text, row->names) == 0)
		return true;
	return (row->kind == RATE      ? units_parse_bytes("", text, 1, &s->number, NULL)
		: row->kind == SECONDS ? units_parse_seconds("", text, row->min, row->max, &s->number, NULL)
				       : units_parse_number("", text, row->min, row->max, &s->number, NULL)) == 0;
}

/* ---- limits -------------------------------------------------------------------- */

static bool is_time_zone_name(const char *text)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/_+-";

	return *text >= 'A' && *text <= 'Z' && !text[strspn(text, allowed)] && strlen(text) <= LIMIT_NAME_CHARS;
}

static bool is_subnet(const char *text)
{
	struct firewall_peer peer;

	return firewall_peer_parse(text, &peer, NULL) == 0 && peer.kind == FIREWALL_PEER_SUBNET;
}

static bool is_valid_setting_value(const struct setting_definition *row, const Gantry__Setting *s)
{
	if (*s->text && !(row->kind == ZONE && is_time_zone_name(s->text)) &&
	    !(row->kind == CPUS && cpu_pin_is_valid(s->text)))
		return false;
	if (row->kind < NAMES)
		return !s->n_names && !s->n_hours &&
		       ((s->number >= row->min && s->number <= row->max) || (!s->number && row->names));
	for (size_t i = 0; i < s->n_names; i++)
		if (!*s->names[i] || strchr(s->names[i], ',') || (row->kind == SUBNETS && !is_subnet(s->names[i])))
			return false;
	for (size_t i = 0; i + 1 < s->n_hours; i += 2)
		if (s->hours[i] > 23 || s->hours[i + 1] > 23 || s->hours[i] == s->hours[i + 1])
			return false;
	return !s->number && s->n_names <= row->max && s->n_hours == (row->kind == HOURS ? 2 * s->n_names : 0);
}

/* Returns which values are allowed: "a number from 1 to 100". Owner: caller. */
static char *describe_valid_setting_values(const struct setting_definition *row)
{
	_cleanup_free_ char *least = units_format_seconds(row->min), *most = units_format_seconds(row->max);

	switch (row->kind) {
	case SECONDS:
		return str_printf("a time such as 90s, 30m or 2h, from %s to %s%s%s", least, most,
				  row->names ? ", or " : "", row->names ?: "");
	case RATE:
		return str_printf("a rate such as 100M, at least %" PRIu64 "M, or %s", row->min >> 20, row->names);
	case CHOICE:
		return str_printf("one of %s", row->names);
	case ZONE:
		return str_dup("a time zone such as Europe/Berlin or UTC");
	case CPUS:
		return str_dup("a CPU model with known features, such as EPYC-Rome-v2,+amd-ssbd,phys-bits=46, or one "
			       "after each VENDOR: ('clusterctl cpu-baseline --pin' sets the present ones)");
	case NAMES:
		return str_printf("a list of at most %" PRIu64 " domains or labels, such as web1,@tier=db", row->max);
	case SUBNETS:
		return str_printf("a list of at most %" PRIu64 " addresses or subnets, such as 10.0.9.0/24,fd00::9",
				  row->max);
	case HOURS:
		return str_printf("a list of at most %" PRIu64
				  " domains or labels with full hours of UTC, such as web1:22-6,@tier=db:1-5",
				  row->max);
	default:
		return str_printf("a number from %" PRIu64 " to %" PRIu64 "%s%s", row->min, row->max,
				  row->names ? ", or " : "", row->names ? row->names : "");
	}
}

static int fail_invalid_setting_value(const struct setting_definition *row, const char *text, struct err *err)
{
	_cleanup_free_ char *limits = describe_valid_setting_values(row);

	return err_set_status(err, EINVAL, STATUS(USAGE), "%s '%.60s' must be %s", row->name, text, limits);
}

int settings_validate_value(const Gantry__Setting *s, struct err *err)
{
	const struct setting_definition *row = find_setting_definition(s->key);

	if (!row)
		return err_set_status(err, EINVAL, STATUS(USAGE), "the cluster has no setting with the number %d",
				      s->key);
	_cleanup_free_ char *text = row->kind == CHOICE ? str_printf("%" PRIu64, s->number) : settings_format_value(s);
	return is_valid_setting_value(row, s) ? 0 : fail_invalid_setting_value(row, text, err);
}

static int fail_unknown_setting(const char *name, struct err *err)
{
	struct buf known = {0};

	for (Gantry__SettingKey key = 1; settings_key_name(key); key++)
		buf_printf(&known, " %s", settings_key_name(key));
	err_set_status(err, EINVAL, STATUS(USAGE), "the cluster has no setting '%.40s'; use one of:%s", name,
		       buf_str(&known));
	buf_free(&known);
	return -EINVAL;
}

int settings_parse_key_value(const char *name, const char *text, Gantry__Setting **ret, struct err *err)
{
	Gantry__SettingKey key = 1;

	while (settings_key_name(key) && strcmp(settings_key_name(key), name) != 0)
		key++;
	if (!settings_key_name(key))
		return fail_unknown_setting(name, err);
	*ret = PB_NEW(Gantry__Setting, gantry__setting__init);
	(*ret)->key = key;
	if (parse_setting_value(&rows[key], text, *ret) && is_valid_setting_value(&rows[key], *ret))
		return 0;
	gantry__setting__free_unpacked(*ret, NULL);
	*ret = NULL;
	return fail_invalid_setting_value(&rows[key], text, err);
}

/* Like settings_current_value_string(), but "30m" for "1800s". */
static char *readable_value_string(const Gantry__ClusterModel *m, Gantry__SettingKey key)
{
	uint64_t number = settings_get_number(m, key);

	return rows[key].kind == SECONDS && number ? units_format_seconds(number)
						   : settings_current_value_string(m, key);
}

Gantry__SettingDescription *settings_describe(const Gantry__ClusterModel *m, Gantry__SettingKey key)
{
	static const char *const types[] = {
		[NUMBER] = "number", [SECONDS] = "time",  [RATE] = "rate",   [CHOICE] = "choice",  [ZONE] = "zone",
		[CPUS] = "cpu",	     [NAMES] = "domains", [HOURS] = "hours", [SUBNETS] = "subnets"};
	Gantry__SettingDescription *d = PB_NEW(Gantry__SettingDescription, gantry__setting_description__init);
	const struct setting_definition *row = &rows[key];

	pb_set_string(&d->name, row->name);
	pb_set_string(&d->group, row->group);
	pb_set_string(&d->title, row->title);
	pb_set_string(&d->type, types[row->kind]);
	pb_set_string(&d->help, row->help);
	d->allowed = describe_valid_setting_values(row);
	d->default_value = readable_value_string(&(Gantry__ClusterModel){.n_hosts = m->n_hosts}, key);
	d->value = readable_value_string(m, key);
	for (uint64_t i = row->min; row->kind == CHOICE && i <= row->max; i++) {
		_cleanup_free_ char *choice = setting_choice_to_string(row, i);

		pb_string_append(&d->choices, &d->n_choices, choice);
	}
	return d;
}

char *settings_help_for_key(Gantry__SettingKey key)
{
	const struct setting_definition *row = &rows[key];
	Gantry__ClusterModel unset = GANTRY__CLUSTER_MODEL__INIT;

	unset.n_hosts = 3; /* see settings_get_number() */
	_cleanup_free_ char *value = settings_current_value_string(&unset, key);
	return str_printf("%s%s%s%s%s", row->kind == CHOICE ? row->names : "", row->kind == CHOICE ? "; " : "",
			  row->help, *value ? "; default " : "", value);
}

char *settings_help_for_all_keys(void)
{
	static const char *const values[] = {
		[NUMBER] = "N", [SECONDS] = "TIME",  [RATE] = "RATE",	      [CHOICE] = "WORD",       [ZONE] = "ZONE",
		[CPUS] = "CPU", [NAMES] = "WHO,...", [HOURS] = "WHO:H-H,...", [SUBNETS] = "SUBNET,..."};
	struct buf out = {0};
	char *text;

	for (Gantry__SettingKey key = 1; settings_key_name(key); key++) {
		_cleanup_free_ char *left = str_printf("%s=%s", rows[key].name, values[rows[key].kind]);
		_cleanup_free_ char *right = settings_help_for_key(key);

		buf_printf(&out, "%-26s  %s\n", left, right);
	}
	text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}
