#include "clusterctl/hosts/host_setup.h"

#include <arpa/inet.h>
#include <errno.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "clusterctl/hosts/host_address.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/corosync_conf.h"
#include "lib/base/corosync_file.h"
#include "lib/base/hostconf.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/paths.h"
#include "proto/model.pb-c.h"
#include "lib/rpc/tls.h"

#define PATH_PKI PATH_CONFIG "/pki"
#define MEMORY_RESERVE_MIB 512

int host_setup_require_root(struct err *err)
{
	if (geteuid() != 0)
		return err_set_status(err, EPERM, STATUS(PERMISSION),
				      "no permission to configure this host: run clusterctl as root");
	return 0;
}

/* ---- defaults of missing options */

static int default_host_name(char **ret, struct err *err)
{
	char name[256] = "";

	if (gethostname(name, sizeof(name) - 1) < 0)
		return err_set(err, errno, "cannot determine this host's name: %s; specify --host-name",
			       strerror(errno));
	name[strcspn(name, ".")] = '\0';
	*ret = str_dup(name);
	return 0;
}

static int validate_ip_address_option(const char *option, const char *address, struct err *err)
{
	uint8_t binary[16];

	if (inet_pton(AF_INET, address, binary) != 1 && inet_pton(AF_INET6, address, binary) != 1)
		return err_set_status(err, EINVAL, STATUS(USAGE), "invalid %s '%.60s': use an IP address", option,
				      address);
	return 0;
}

static int validate_interface_name(const char *option, const char *name, struct err *err)
{
	if (name[0] == '\0' || strlen(name) >= IFNAMSIZ || strpbrk(name, "/ \t\n"))
		return err_set_status(err, EINVAL, STATUS(USAGE), "invalid %s '%.40s': use the name of an interface",
				      option, name);
	return 0;
}

static int read_link_option(const char *list, struct host_setup *s, struct err *err)
{
	_cleanup_free_ char *copy = str_dup(list);
	int rc = 0;

	for (char *rest = copy; rc == 0 && rest;) {
		const char *address = strsep(&rest, ",");

		if (s->n_links == ARRAY_SIZE(s->links))
			return err_set_status(err, EINVAL, STATUS(USAGE),
					      "invalid --link: a cluster has at most %d links, including --address",
					      LIMIT_LINKS);
		rc = validate_ip_address_option("--link", address, err);
		for (size_t i = 0; rc == 0 && i <= s->n_links; i++)
			if (ip_prefix_contains(i ? s->links[i - 1] : s->address, address))
				rc = err_set_status(err, EINVAL, STATUS(USAGE),
						    "invalid --link: %s is the address of another link", address);
		s->links[s->n_links++] = str_dup(address);
	}
	return rc;
}

size_t host_setup_addresses(const struct host_setup *s, char *ret[LIMIT_LINKS])
{
	ret[0] = s->address;
	memcpy(ret + 1, s->links, s->n_links * sizeof(*ret));
	return s->n_links + 1;
}

int host_setup_read_options(struct invocation *inv, const char *peer, struct host_setup *ret)
{
	const char *name = invocation_option(inv, "host-name"), *address = invocation_option(inv, "address");
	const char *bridge = invocation_option(inv, "bridge"), *uplink = invocation_option(inv, "uplink");
	const char *accel = invocation_option(inv, "accel"), *watchdog = invocation_option(inv, "watchdog");
	const char *migration = invocation_option(inv, "migration-address");
	struct host_setup s = {.force = invocation_option(inv, "force") != NULL};
	struct err *err = &inv->err;
	int rc = 0;

	if (name)
		s.name = str_dup(name);
	else
		rc = default_host_name(&s.name, err);
	if (rc == 0 && !pki_host_name_is_valid(s.name))
		rc = err_set_status(err, EINVAL, STATUS(USAGE),
				    "invalid host name '%.60s': use letters, digits, '-', '.' and '_'; see --host-name",
				    s.name);
	if (rc == 0 && address)
		s.address = str_dup(address);
	else if (rc == 0)
		rc = host_address_find_local(peer, &s.address, err);
	if (rc == 0)
		rc = validate_ip_address_option("--address", s.address, err);
	if (rc == 0 && invocation_option(inv, "link"))
		rc = read_link_option(invocation_option(inv, "link"), &s, err);
	if (rc == 0 && migration)
		rc = validate_ip_address_option("--migration-address", migration, err);
	if (rc == 0 && bridge)
		rc = validate_interface_name("--bridge", bridge, err);
	if (rc == 0 && uplink)
		rc = validate_interface_name("--uplink", uplink, err);
	if (rc == 0 && accel && strcmp(accel, "auto") && strcmp(accel, "kvm") && strcmp(accel, "tcg"))
		rc = err_set_status(err, EINVAL, STATUS(USAGE), "invalid --accel '%s': use auto, kvm or tcg", accel);
	if (rc == 0 && watchdog && watchdog[0] != '/')
		rc = err_set_status(
			err, EINVAL, STATUS(USAGE),
			"invalid --watchdog '%.60s': use the absolute path of a device, such as /dev/watchdog",
			watchdog);
	if (rc < 0) {
		host_setup_clear(&s);
		return rc;
	}
	s.set_aside = s.force;
	s.migration_address = str_dup(migration ? migration : "");
	s.bridge = str_dup(bridge ? bridge : "gbr0");
	s.uplink = str_dup(uplink ? uplink : "");
	s.watchdog = str_dup(watchdog ? watchdog : "");
	s.accel = str_dup(accel ? accel : "auto");
	*ret = s;
	return 0;
}

void host_setup_clear(struct host_setup *s)
{
	free(s->name);
	free(s->address);
	for (size_t i = 0; i < s->n_links; i++)
		free(s->links[i]);
	free(s->migration_address);
	free(s->bridge);
	free(s->uplink);
	free(s->watchdog);
	free(s->accel);
	*s = (struct host_setup){0};
}

/* ---- existing files */

bool host_setup_config_exists(void)
{
	return access(PATH_HOST_CONFIG, F_OK) == 0;
}

bool host_setup_has_corosync_peers(void)
{
	struct corosync_nodes nodes;

	return corosync_file_read_nodes(PATH_COROSYNC_CONF, &nodes, NULL) == 0 && nodes.n > 1;
}

/* Files of a former cluster are never deleted: they may be all that is left of it. */
static int move_file_aside(const char *path, struct err *err)
{
	_cleanup_free_ char *aside = str_printf("%s.before-%lld", path, (long long)time(NULL));

	if (access(path, F_OK) < 0)
		return 0;
	if (rename(path, aside) < 0)
		return err_set(err, errno, "cannot rename %s to %s: %s", path, aside, strerror(errno));
	fprintf(stderr, "clusterctl: %s is kept as %s\n", path, aside);
	return 0;
}

int host_setup_archive_old_state(struct err *err)
{
	static const char *const paths[] = {PATH_HOST_CONFIG,	    PATH_CLUSTER_DB, PATH_CLUSTER_DB "-wal",
					    PATH_CLUSTER_DB "-shm", PATH_PKI_CA,     PATH_PKI_CA_KEY,
					    PATH_PKI_CERT,	    PATH_PKI_KEY,    PATH_WORKER};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < ARRAY_SIZE(paths); i++)
		rc = move_file_aside(paths[i], err);
	return rc;
}

/* Recognizes the example in Debian's package: one node on the loopback interface. */
static bool is_example_corosync_conf(const char *text)
{
	return strstr(text, "cluster_name: debian") && strstr(text, "ring0_addr: 127.0.0.1");
}

bool host_setup_has_foreign_corosync(void)
{
	struct buf text = {0};
	bool foreign = atomic_file_read(PATH_COROSYNC_CONF, COROSYNC_CONF_MAX, &text, NULL) == 0 &&
		       !is_example_corosync_conf(buf_str(&text)) && !strstr(buf_str(&text), "Written by gantry");

	buf_free(&text);
	return foreign;
}

int host_setup_archive_corosync_conf(struct err *err)
{
	return move_file_aside(PATH_COROSYNC_CONF, err);
}

/* ---- writing */

void host_identity_free(struct host_identity *id)
{
	struct buf *const secrets[] = {&id->key, &id->ca_key, &id->authkey};

	for (size_t i = 0; i < ARRAY_SIZE(secrets); i++)
		if (secrets[i]->data)
			explicit_bzero(secrets[i]->data, secrets[i]->len);
	buf_free(&id->ca);
	buf_free(&id->cert);
	buf_free(&id->key);
	buf_free(&id->authkey);
	buf_free(&id->corosync_conf);
	buf_free(&id->ca_key);
	buf_free(&id->worker_file);
}

/* Configures the locks of shared volume groups: a host's locks are released only when the cluster has confirmed that
 * the host is off. An existing file is kept. */
static int write_dlm_conf(struct err *err)
{
	static const char text[] =
		"# Written by gantry. dlm_controld waits for the cluster's confirmation that a host is dead.\n"
		"fence_all fence_gantry\n";
	int rc = path_make_dirs("/etc/dlm", 0755, err);

	return rc < 0 || access(PATH_DLM_CONF, F_OK) == 0
		       ? rc
		       : atomic_file_write(PATH_DLM_CONF, text, sizeof(text) - 1, 0644, err);
}

int host_setup_write_config_files(const struct host_setup *s, const struct host_identity *id, struct err *err)
{
	const struct {
		const char *path;
		const struct buf *content;
		mode_t mode;
	} files[] = {
		{PATH_PKI_CA, &id->ca, 0644},
		{PATH_PKI_CA_KEY, &id->ca_key, 0600},
		{PATH_PKI_CERT, &id->cert, 0644},
		{PATH_PKI_KEY, &id->key, 0600},
		{PATH_COROSYNC_AUTHKEY, &id->authkey, 0400},
		{PATH_WORKER, &id->worker_file, 0644},
	};
	struct hostconf conf = {.name = s->name,
				.address = s->address,
				.bridge = s->bridge,
				.uplink = s->uplink,
				.accel = s->accel,
				.watchdog = s->watchdog,
				.migration_address = s->migration_address,
				.memory_reserve_mib = MEMORY_RESERVE_MIB,
				.qemu_uid_first = HOSTCONF_QEMU_UIDS};
	int rc = path_make_dirs(PATH_PKI, 0755, err);

	if (rc == 0)
		rc = atomic_file_delete(PATH_PKI_HOST_KEYS, err);
	if (rc == 0)
		rc = atomic_file_delete(PATH_WORKER_PROVISIONAL, err);
	if (rc == 0)
		rc = write_dlm_conf(err);
	if (rc == 0)
		rc = s->worker ? move_file_aside(PATH_COROSYNC_AUTHKEY, err) : atomic_file_delete(PATH_WORKER, err);
	if (rc == 0)
		rc = path_make_dirs(PATH_STATE, 0700, err);
	for (size_t i = 0; rc == 0 && i < ARRAY_SIZE(files); i++)
		if (files[i].content->len > 0)
			rc = atomic_file_write(files[i].path, files[i].content->data, files[i].content->len,
					       files[i].mode, err);
	if (rc == 0 && id->corosync_conf.len)
		rc = corosync_file_install(PATH_COROSYNC_CONF, id->corosync_conf.data, id->corosync_conf.len, err);
	return rc < 0 ? rc : hostconf_write(PATH_HOST_CONFIG, &conf, err);
}
