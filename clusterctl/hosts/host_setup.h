/* Writes the files that make a host a member of a cluster: /etc/gantry, its keys, and corosync's. host.yaml is always
 * written last, because its presence starts the daemons. Files are durable when a call returns. */
#pragma once

#include <stdint.h>

#include "clusterctl/command.h"
#include "lib/base/buf.h"
#include "lib/base/limits.h"

struct host_setup {
	char *name, *address, *migration_address, *bridge, *uplink, *watchdog, *accel;
	char *links[LIMIT_LINKS - 1]; /* its addresses on further cluster links */
	size_t n_links;
	uint32_t token_ms;
	bool force, replace; /* it replaces the dead host of the same name */
	bool worker;
	bool set_aside; /* move the files of a former cluster aside */
};

/* Reads the options --host-name, --address, --link, --migration-address, --bridge, --uplink, --watchdog, --accel,
 * and --force, and determines missing values on this host: the address is the one that reaches `peer` (NULL:
 * host_address_find_local()). -EINVAL: a value is invalid. Also fails like host_address_find_local(). The caller clears
 * *ret with host_setup_clear(). */
int host_setup_read_options(struct invocation *inv, const char *peer, struct host_setup *ret);
void host_setup_clear(struct host_setup *s);
/* Returns the number of the host's addresses, and these, borrowed: `address`, then `links`. */
size_t host_setup_addresses(const struct host_setup *s, char *ret[LIMIT_LINKS]);
/* Returns -EPERM unless root. */
int host_setup_require_root(struct err *err);
/* Returns whether this host is already configured. */
bool host_setup_config_exists(void);
/* Returns whether corosync.conf lists several hosts, so that this host joined a cluster and did not create it. */
bool host_setup_has_corosync_peers(void);
/* Removes host.yaml and moves the log aside (--force). Fails with the errno of rename(2). */
int host_setup_archive_old_state(struct err *err);
/* Returns whether there is a corosync.conf that Gantry did not write. */
bool host_setup_has_foreign_corosync(void);
/* Moves corosync.conf aside, if there is one. Fails with the errno of rename(2). */
int host_setup_archive_corosync_conf(struct err *err);

struct host_identity {
	struct buf ca, cert, key, authkey, corosync_conf;
	struct buf worker_file; /* of a worker, which has neither of corosync's files */
	struct buf ca_key;	/* empty if this host does not have it */
};
void host_identity_free(struct host_identity *id);
/* Creates the identity of a cluster's first host. uuid: the cluster's; NULL: a new one. Creates the CA with its key,
 * and corosync's key, if id has none. -EINVAL: a name is invalid; -EIO: OpenSSL has failed, or there are no random
 * numbers. */
int host_identity_make_cluster_keys(const char *cluster, const char *uuid, uint32_t node_id, const struct host_setup *s,
				    struct host_identity *id, struct err *err);
/* Writes all files, host.yaml last. Fails like path_make_dirs() or corosync_file_install(). */
int host_setup_write_config_files(const struct host_setup *s, const struct host_identity *id, struct err *err);

/* Starts corosync (not on a worker), gantry-agent and clusterd with systemd; without systemd (or with --no-start)
 * prints to stderr that they have to be started. -EIO: they do not start. Also fails like subprocess_run(). */
int host_services_start(struct invocation *inv, bool no_start);
/* Restarts them after a change of their files; without systemd prints that this is needed. Fails like
 * host_services_start(). */
int host_services_restart(struct invocation *inv);
