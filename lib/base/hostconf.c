#include "lib/base/hostconf.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <cyaml/cyaml.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/deadlines.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"

#define HOSTCONF_TEXT(key, flags, min)                                                                                 \
	CYAML_FIELD_STRING_PTR(#key, CYAML_FLAG_POINTER | (flags), struct hostconf, key, min, 255)
#define HOSTCONF_NUMBER(key) CYAML_FIELD_UINT(#key, CYAML_FLAG_OPTIONAL, struct hostconf, key)

static const cyaml_schema_value_t hostconf_prefix = {CYAML_VALUE_STRING(CYAML_FLAG_POINTER, char, 1, 63)};
static const cyaml_schema_value_t hostconf_directory = {CYAML_VALUE_STRING(CYAML_FLAG_POINTER, char, 1, 255)};
static const cyaml_schema_field_t hostconf_fields[] = {
	HOSTCONF_TEXT(name, 0, 1),
	HOSTCONF_TEXT(address, 0, 1),
	HOSTCONF_TEXT(bridge, CYAML_FLAG_OPTIONAL, 1),
	HOSTCONF_TEXT(uplink, CYAML_FLAG_OPTIONAL, 0),
	HOSTCONF_TEXT(accel, CYAML_FLAG_OPTIONAL, 1),
	HOSTCONF_NUMBER(memory_reserve_mib),
	HOSTCONF_NUMBER(memory_mib),
	HOSTCONF_NUMBER(cpus),
	HOSTCONF_TEXT(qemu_binary, CYAML_FLAG_OPTIONAL, 1),
	HOSTCONF_NUMBER(qemu_uid_first),
	HOSTCONF_TEXT(watchdog, CYAML_FLAG_OPTIONAL, 0),
	HOSTCONF_NUMBER(watchdog_timeout_s),
	HOSTCONF_TEXT(ksm, CYAML_FLAG_OPTIONAL, 0),
	HOSTCONF_TEXT(core_directory, CYAML_FLAG_OPTIONAL, 1),
	HOSTCONF_NUMBER(core_limit_mib),
	HOSTCONF_TEXT(migration_address, CYAML_FLAG_OPTIONAL, 0),
	CYAML_FIELD_SEQUENCE("migration_hosts_allow", CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL, struct hostconf,
			     migration_hosts_allow, &hostconf_prefix, 0, LIMIT_HOSTS_ALLOW),
	HOSTCONF_TEXT(io_threads, CYAML_FLAG_OPTIONAL, 1),
	HOSTCONF_TEXT(io_uring, CYAML_FLAG_OPTIONAL, 1),
	HOSTCONF_TEXT(nfs_mount, CYAML_FLAG_OPTIONAL, 1),
	HOSTCONF_TEXT(vhost_net, CYAML_FLAG_OPTIONAL, 1),
	HOSTCONF_TEXT(apparmor, CYAML_FLAG_OPTIONAL, 1),
	HOSTCONF_TEXT(weak_confinement, CYAML_FLAG_OPTIONAL, 1),
	CYAML_FIELD_SEQUENCE("share_directories", CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL, struct hostconf,
			     share_directories, &hostconf_directory, 0, LIMIT_SHARE_DIRECTORIES),
	CYAML_FIELD_END,
};
static const cyaml_schema_value_t hostconf_schema = {
	CYAML_VALUE_MAPPING(CYAML_FLAG_POINTER, struct hostconf, hostconf_fields),
};

enum { HOSTCONF_UID_MIN = 65536 }; /* lower IDs belong to the host's own users, and to nobody */
enum { HOSTCONF_DEFAULT_RESERVE_MIB = 512, HOSTCONF_DEFAULT_CORES_MIB = 16384, HOSTCONF_IFNAME_MAX = 15 };
enum { HOSTCONF_WATCHDOG_MIN_S = 5, HOSTCONF_WATCHDOG_MAX_S = DEADLINE_WATCHDOG_MS / 1000 };

/* Extracts the first sentence and the line number from libcyaml's error. */
struct yaml_error {
	char text[256];
	unsigned line;
};

static void hostconf_on_yaml_log(cyaml_log_t level, void *data, const char *fmt, va_list args)
{
	struct yaml_error *c = data;
	const char *prefix = "Load: ", *place;
	char line[256];

	vsnprintf(line, sizeof(line), fmt, args);
	line[strcspn(line, "\n")] = '\0';
	place = strstr(line, "(line: ");
	if (place && !c->line)
		c->line = (unsigned)strtoul(place + strlen("(line: "), NULL, 10);
	if (!*c->text)
		strcpy(c->text, strncmp(line, prefix, strlen(prefix)) == 0 ? line + strlen(prefix) : line);
}

/* Returns the line (from 1) of the last "key:" at the top level, or 0. */
static unsigned hostconf_line_of_key(const char *text, const char *key)
{
	size_t len = strlen(key);
	unsigned found = 0, number = 1;

	for (const char *line = text; line; number++) {
		const char *after = line + (*line == '"' || *line == '\'');

		if (strncmp(after, key, len) == 0 && strchr(":\"' \t", after[len]) && after[len])
			found = number;
		line = strchr(line, '\n');
		if (line)
			line++;
	}
	return found;
}

static int hostconf_set_parse_error(const char *path, const char *text, struct yaml_error *c, struct err *err)
{
	static const char *const about_keys[] = {"Unexpected key: ", "Mapping field already seen: "};

	/* libcyaml reports these at the previous value; this finds the line of the key itself. */
	for (size_t i = 0; i < ARRAY_SIZE(about_keys); i++)
		if (strncmp(c->text, about_keys[i], strlen(about_keys[i])) == 0)
			c->line = hostconf_line_of_key(text, c->text + strlen(about_keys[i]));
	if (strncmp(c->text, "Missing", strlen("Missing")) == 0 || !c->line)
		return err_set(err, EINVAL, "%s: %s", path, *c->text ? c->text : "this is not valid YAML");
	return err_set(err, EINVAL, "%s line %u: %s", path, c->line, c->text);
}

static bool hostconf_name_is_valid(const char *name)
{
	size_t len = strlen(name);

	if (!len || len > LIMIT_HOST_NAME_CHARS || !isalnum((unsigned char)name[0]))
		return false;
	for (size_t i = 0; i < len; i++)
		if (!isalnum((unsigned char)name[i]) && !strchr("-._", name[i]))
			return false;
	return true;
}

static bool hostconf_address_is_valid(const char *address)
{
	unsigned char ip[sizeof(struct in6_addr)];

	return inet_pton(AF_INET, address, ip) == 1 || inet_pton(AF_INET6, address, ip) == 1;
}

static bool hostconf_ifname_is_valid(const char *name)
{
	return strlen(name) <= HOSTCONF_IFNAME_MAX && !strpbrk(name, "/ \t\n:");
}

static const char *hostconf_find_bad_ip_prefix(const struct hostconf *conf)
{
	for (unsigned i = 0; i < conf->migration_hosts_allow_count; i++)
		if (!ip_prefix_is_valid(conf->migration_hosts_allow[i]))
			return conf->migration_hosts_allow[i];
	return NULL;
}

static int hostconf_set_bad_value_error(const char *path, const char *text, const char *key, const char *value,
					const char *wanted, struct err *err)
{
	return err_set(err, EINVAL, "%s line %u: %s: '%s' is not %s", path, hostconf_line_of_key(text, key), key, value,
		       wanted);
}

static bool hostconf_toggle_is_valid(const char *value)
{
	return strcmp(value, "auto") == 0 || strcmp(value, "off") == 0;
}

static int hostconf_check_io_and_shares(const struct hostconf *conf, const char *path, const char *text,
					struct err *err)
{
	if (!hostconf_toggle_is_valid(conf->io_threads))
		return hostconf_set_bad_value_error(path, text, "io_threads", conf->io_threads, "auto or off", err);
	if (!hostconf_toggle_is_valid(conf->io_uring))
		return hostconf_set_bad_value_error(path, text, "io_uring", conf->io_uring, "auto or off", err);
	if (!hostconf_toggle_is_valid(conf->nfs_mount))
		return hostconf_set_bad_value_error(path, text, "nfs_mount", conf->nfs_mount, "auto or off", err);
	if (!hostconf_toggle_is_valid(conf->vhost_net) && strcmp(conf->vhost_net, "on") != 0)
		return hostconf_set_bad_value_error(path, text, "vhost_net", conf->vhost_net, "auto, on or off", err);
	for (unsigned i = 0; i < conf->share_directories_count; i++) {
		const char *directory = conf->share_directories[i];

		if (*directory != '/' || directory[strspn(directory, "/")] == '\0')
			return hostconf_set_bad_value_error(path, text, "share_directories", directory,
							    "the absolute path of a directory other than /", err);
	}
	return 0;
}

static int hostconf_check(const struct hostconf *conf, const char *path, const char *text, struct err *err)
{
	const char *key = NULL, *value = NULL, *wanted = NULL;
	char number[16];

	if (!hostconf_name_is_valid(conf->name)) {
		key = "name", value = conf->name;
		wanted = "1 to 63 letters, digits, '-', '.', '_', beginning with a letter or digit";
	} else if (!hostconf_address_is_valid(conf->address)) {
		key = "address", value = conf->address, wanted = "an IP address of this host";
	} else if (strcmp(conf->accel, "auto") != 0 && strcmp(conf->accel, "kvm") != 0 &&
		   strcmp(conf->accel, "tcg") != 0) {
		key = "accel", value = conf->accel, wanted = "auto, kvm or tcg";
	} else if (!*conf->bridge || !hostconf_ifname_is_valid(conf->bridge)) {
		key = "bridge", value = conf->bridge, wanted = "the name of a bridge, at most 15 characters";
	} else if (!hostconf_ifname_is_valid(conf->uplink)) {
		key = "uplink", value = conf->uplink, wanted = "the name of a NIC, or empty";
	} else if (conf->qemu_uid_first < HOSTCONF_UID_MIN || conf->qemu_uid_first > UINT32_MAX - LIMIT_QEMU_UIDS) {
		snprintf(number, sizeof(number), "%u", conf->qemu_uid_first);
		key = "qemu_uid_first", value = number, wanted = "the first of 65536 unused user IDs, from 65536 on";
	} else if (*conf->watchdog && *conf->watchdog != '/') {
		key = "watchdog", value = conf->watchdog, wanted = "the absolute path of a watchdog device, or empty";
	} else if (conf->watchdog_timeout_s < HOSTCONF_WATCHDOG_MIN_S ||
		   conf->watchdog_timeout_s > HOSTCONF_WATCHDOG_MAX_S) {
		snprintf(number, sizeof(number), "%u", conf->watchdog_timeout_s);
		key = "watchdog_timeout_s", value = number,
		wanted = "5 to 10 seconds: it is fed every second, and the other hosts rely on the timeout";
	} else if (*conf->ksm && strcmp(conf->ksm, "on") != 0 && strcmp(conf->ksm, "off") != 0) {
		key = "ksm", value = conf->ksm, wanted = "on or off, or empty";
	} else if (!hostconf_toggle_is_valid(conf->apparmor)) {
		key = "apparmor", value = conf->apparmor, wanted = "auto or off";
	} else if (strcmp(conf->weak_confinement, "report") != 0 && strcmp(conf->weak_confinement, "accept") != 0) {
		key = "weak_confinement", value = conf->weak_confinement, wanted = "report or accept";
	} else if (*conf->core_directory != '/') {
		key = "core_directory", value = conf->core_directory, wanted = "the absolute path of a directory";
	} else if (*conf->migration_address && !hostconf_address_is_valid(conf->migration_address)) {
		key = "migration_address", value = conf->migration_address,
		wanted = "an IP address of this host, or empty";
	} else if (hostconf_find_bad_ip_prefix(conf)) {
		key = "migration_hosts_allow", value = hostconf_find_bad_ip_prefix(conf),
		wanted = "an IP address or a prefix such as 10.1.0.0/16";
	} else {
		return hostconf_check_io_and_shares(conf, path, text, err);
	}
	return hostconf_set_bad_value_error(path, text, key, value, wanted, err);
}

static void hostconf_default_if_unset(char **field, const char *value)
{
	if (!*field)
		*field = str_dup(value);
}

static void hostconf_set_defaults(struct hostconf *conf, const char *text)
{
	hostconf_default_if_unset(&conf->bridge, "gbr0");
	hostconf_default_if_unset(&conf->uplink, "");
	hostconf_default_if_unset(&conf->accel, "auto");
	hostconf_default_if_unset(&conf->qemu_binary, "qemu-system-x86_64");
	/* An explicit 0 stays 0; only missing values get the default. */
	if (!hostconf_line_of_key(text, "memory_reserve_mib"))
		conf->memory_reserve_mib = HOSTCONF_DEFAULT_RESERVE_MIB;
	if (!hostconf_line_of_key(text, "qemu_uid_first"))
		conf->qemu_uid_first = HOSTCONF_QEMU_UIDS;
	hostconf_default_if_unset(&conf->watchdog, "");
	hostconf_default_if_unset(&conf->migration_address, "");
	hostconf_default_if_unset(&conf->ksm, "");
	hostconf_default_if_unset(&conf->io_threads, "auto");
	hostconf_default_if_unset(&conf->io_uring, "auto");
	hostconf_default_if_unset(&conf->nfs_mount, "auto");
	hostconf_default_if_unset(&conf->vhost_net, "auto");
	hostconf_default_if_unset(&conf->apparmor, "auto");
	hostconf_default_if_unset(&conf->weak_confinement, "report");
	hostconf_default_if_unset(&conf->core_directory, PATH_CORES);
	if (!hostconf_line_of_key(text, "core_limit_mib"))
		conf->core_limit_mib = HOSTCONF_DEFAULT_CORES_MIB;
	if (!hostconf_line_of_key(text, "watchdog_timeout_s"))
		conf->watchdog_timeout_s = HOSTCONF_WATCHDOG_MAX_S;
}

uint64_t hostconf_memory_reserve_bytes(const struct hostconf *conf, uint64_t ram_bytes, uint64_t huge_bytes)
{
	uint64_t configured = (uint64_t)conf->memory_reserve_mib << 20, by_size = (2ull << 30) + ram_bytes / 64;
	uint64_t most = ram_bytes > huge_bytes ? (ram_bytes - huge_bytes) / 8 : 0;

	by_size = (by_size < most ? by_size : most) >> 20 << 20;
	return conf->memory_reserve_mib == HOSTCONF_DEFAULT_RESERVE_MIB && by_size > configured ? by_size : configured;
}

int hostconf_read(const char *path, struct hostconf *ret, struct err *err)
{
	struct yaml_error complaint = {0};
	cyaml_config_t config = {
		.log_fn = hostconf_on_yaml_log,
		.log_ctx = &complaint,
		.log_level = CYAML_LOG_ERROR,
		.mem_fn = cyaml_mem,
	};
	struct hostconf *conf = NULL;
	struct buf text = {0};
	int rc;

	rc = atomic_file_read(path, LIMIT_HOSTCONF_BYTES, &text, err);
	if (rc < 0)
		goto out;
	if (cyaml_load_data(text.data, text.len, &config, &hostconf_schema, (cyaml_data_t **)&conf, NULL) != CYAML_OK) {
		rc = hostconf_set_parse_error(path, buf_str(&text), &complaint, err);
		goto out;
	}
	if (!conf) {
		rc = err_set(err, EINVAL, "%s is empty: 'name' and 'address' are required", path);
		goto out;
	}
	hostconf_set_defaults(conf, buf_str(&text));
	rc = hostconf_check(conf, path, buf_str(&text), err);
	if (rc == 0)
		*ret = *conf;
	else
		hostconf_free(conf);
	free(conf);
out:
	buf_free(&text);
	return rc;
}

/* Writes a double-quoted YAML scalar, which can hold any text. */
static void hostconf_write_quoted(struct buf *out, const char *value)
{
	buf_printf(out, "\"");
	for (const char *c = value; *c; c++) {
		if (*c == '"' || *c == '\\')
			buf_printf(out, "\\%c", *c);
		else if ((unsigned char)*c < 0x20)
			buf_printf(out, "\\x%02x", (unsigned char)*c);
		else
			buf_append(out, c, 1);
	}
	buf_printf(out, "\"\n");
}

static void hostconf_write_string_option(struct buf *out, const char *comment, const char *key, const char *value)
{
	buf_printf(out, "# %s\n%s: ", comment, key);
	hostconf_write_quoted(out, value);
}

static void hostconf_write_number(struct buf *out, const char *comment, const char *key, uint32_t value)
{
	buf_printf(out, "# %s\n%s: %u\n", comment, key, value);
}

static void hostconf_write_allowlist(struct buf *out, const struct hostconf *conf)
{
	buf_printf(out, "# Addresses and prefixes that may connect to this host's agent, checked before any "
			"certificate. Default: the cluster's hosts.\n");
	if (!conf->migration_hosts_allow_count)
		buf_printf(out, "#migration_hosts_allow: [10.1.0.0/16]\n");
	for (unsigned i = 0; i < conf->migration_hosts_allow_count; i++)
		buf_printf(out, "%s\"%s\"", i ? ", " : "migration_hosts_allow: [", conf->migration_hosts_allow[i]);
	if (conf->migration_hosts_allow_count)
		buf_printf(out, "]\n");
}

/* Writes a default as a comment. */
static void hostconf_write_toggle(struct buf *out, const char *comment, const char *key, const char *value)
{
	bool is_default = !value || strcmp(value, "auto") == 0;

	buf_printf(out, "# %s\n%s%s: \"%s\"\n", comment, is_default ? "#" : "", key, is_default ? "auto" : value);
}

static void hostconf_write_io_and_shares(struct buf *out, const struct hostconf *conf)
{
	hostconf_write_toggle(out, "auto: domains with gantry_io_threads get a thread for each disk. Or off.",
			      "io_threads", conf->io_threads);
	hostconf_write_toggle(out, "auto: QEMU uses io_uring for files on local ext4 and XFS. Or off.", "io_uring",
			      conf->io_uring);
	hostconf_write_toggle(out, "auto: the kernel mounts nfs:// pools if it can. Or off.", "nfs_mount",
			      conf->nfs_mount);
	hostconf_write_toggle(out, "auto: with KVM the kernel copies the frames of virtio NICs. Or on, or off.",
			      "vhost_net", conf->vhost_net);
	buf_printf(out, "# Domains may share the directories below these (docs/admin/shares.md). Default: none.\n%s",
		   conf->share_directories_count ? "share_directories:\n" : "#share_directories: [/srv/shares]\n");
	for (unsigned i = 0; i < conf->share_directories_count; i++) {
		buf_printf(out, "  - ");
		hostconf_write_quoted(out, conf->share_directories[i]);
	}
}

static void hostconf_write_confinement(struct buf *out, const struct hostconf *conf)
{
	bool accepts = conf->weak_confinement && strcmp(conf->weak_confinement, "accept") == 0;

	hostconf_write_toggle(out, "auto: each QEMU gets a profile if the host has AppArmor. Or off.", "apparmor",
			      conf->apparmor);
	buf_printf(out, "# report: a weakly confined QEMU is a condition (docs/admin/confinement.md). Or accept.\n%s\n",
		   accepts ? "weak_confinement: \"accept\"" : "#weak_confinement: \"report\"");
}

int hostconf_write(const char *path, const struct hostconf *conf, struct err *err)
{
	struct buf out = {0};
	int rc;

	buf_printf(&out, "# Settings of this host. gantry-agent and clusterd read them when they start.\n\n");
	hostconf_write_string_option(
		&out, "The name of this host in the cluster. It does not change once the host is a member.", "name",
		conf->name);
	hostconf_write_string_option(
		&out, "Its IP address for corosync, the API and migrations. Change it with 'clusterctl host link set'.",
		"address", conf->address);
	hostconf_write_string_option(&out, "The default bridge for domains.", "bridge",
				     conf->bridge ? conf->bridge : "gbr0");
	hostconf_write_string_option(&out,
				     "The NIC that gantry-agent adds to that bridge when it starts; it must not have "
				     "an address of this host. Empty: none.",
				     "uplink", conf->uplink ? conf->uplink : "");
	hostconf_write_string_option(&out, "auto: KVM if it works, otherwise tcg (QEMU's emulator). Or kvm, or tcg.",
				     "accel", conf->accel ? conf->accel : "auto");
	hostconf_write_number(&out, "Memory in MiB that is reserved for the host itself; 512: more on a larger host.",
			      "memory_reserve_mib", conf->memory_reserve_mib);
	hostconf_write_number(&out, "Memory in MiB that guests can use; 0: all except the reserve and QEMU's overhead.",
			      "memory_mib", conf->memory_mib);
	hostconf_write_number(&out, "CPUs that domains can use; 0: all.", "cpus", conf->cpus);
	hostconf_write_string_option(&out, "The QEMU that runs the domains.", "qemu_binary",
				     conf->qemu_binary ? conf->qemu_binary : "qemu-system-x86_64");
	hostconf_write_number(&out, "The first of 65536 user IDs, one for each domain's QEMU.", "qemu_uid_first",
			      conf->qemu_uid_first ?: HOSTCONF_QEMU_UIDS);
	hostconf_write_string_option(
		&out, "A watchdog device (/dev/watchdog) that resets this host when it loses the quorum; empty: none.",
		"watchdog", conf->watchdog ? conf->watchdog : "");
	hostconf_write_number(&out, "Timeout of the watchdog in seconds, 5 to 10.", "watchdog_timeout_s",
			      conf->watchdog_timeout_s ? conf->watchdog_timeout_s : HOSTCONF_WATCHDOG_MAX_S);
	hostconf_write_string_option(&out, "Its IP address on a separate migration network; empty: the address above.",
				     "migration_address", conf->migration_address ? conf->migration_address : "");
	hostconf_write_string_option(
		&out, "on or off: kernel samepage merging (KSM) of the domains' memory; empty: do not change it.",
		"ksm", conf->ksm ? conf->ksm : "");
	hostconf_write_string_option(
		&out, "Directory for the memory of crashed guests (on_crash = 'coredump-restart' and the like).",
		"core_directory", conf->core_directory ? conf->core_directory : PATH_CORES);
	hostconf_write_number(&out, "Maximum size in MiB of all these files; 0: none are written.", "core_limit_mib",
			      conf->core_directory ? conf->core_limit_mib : HOSTCONF_DEFAULT_CORES_MIB);
	hostconf_write_allowlist(&out, conf);
	hostconf_write_confinement(&out, conf);
	hostconf_write_io_and_shares(&out, conf);
	rc = atomic_file_write(path, out.data, out.len, 0644, err);
	buf_free(&out);
	return rc;
}

int hostconf_set_address(const char *path, const char *address, struct err *err)
{
	struct buf old = {0}, out = {0};
	int rc = atomic_file_read(path, LIMIT_HOSTCONF_BYTES, &old, err);
	const char *text = buf_str(&old), *line = text;

	while (*line && strncmp(line, "address:", 8) != 0)
		line += strcspn(line, "\n") + (strchr(line, '\n') != NULL);
	if (rc == 0 && !*line)
		rc = err_set(err, EINVAL, "%s has no line that begins with 'address:'", path);
	if (rc == 0) {
		buf_printf(&out, "%.*saddress: \"%s\"%s", (int)(line - text), text, address,
			   line + strcspn(line, "\n"));
		rc = atomic_file_write(path, out.data, out.len, 0644, err);
	}
	buf_free(&old);
	buf_free(&out);
	return rc;
}

void hostconf_free(struct hostconf *conf)
{
	if (!conf)
		return;
	free(conf->name);
	free(conf->address);
	free(conf->bridge);
	free(conf->uplink);
	free(conf->accel);
	free(conf->qemu_binary);
	free(conf->ksm);
	free(conf->io_threads);
	free(conf->io_uring);
	free(conf->nfs_mount);
	free(conf->vhost_net);
	free(conf->apparmor);
	free(conf->weak_confinement);
	for (unsigned i = 0; i < conf->share_directories_count; i++)
		free(conf->share_directories[i]);
	free(conf->share_directories);
	free(conf->watchdog);
	free(conf->core_directory);
	free(conf->migration_address);
	for (unsigned i = 0; i < conf->migration_hosts_allow_count; i++)
		free(conf->migration_hosts_allow[i]);
	free(conf->migration_hosts_allow);
	*conf = (struct hostconf){0};
}

const char *hostconf_find_worker_file(void)
{
	if (!path_is_missing(PATH_WORKER))
		return PATH_WORKER;
	return path_is_missing(PATH_WORKER_PROVISIONAL) ? NULL : PATH_WORKER_PROVISIONAL;
}
