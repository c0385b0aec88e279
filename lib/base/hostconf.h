/* Reads /etc/gantry/host.yaml, the settings of this host, with libcyaml. Unknown keys and invalid values are errors
 * with the file's line. Owner: caller; hostconf_free(). */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"

/* User IDs that neither distributions nor systemd assign. */
#define HOSTCONF_QEMU_UIDS 1900000000u

struct hostconf {
	char *name;		     /* required; the cluster's name of this host */
	char *address;		     /* required; IP for corosync, API and migrations */
	char *bridge;		     /* default bridge for domains; default gbr0 */
	char *uplink;		     /* NIC to add to the bridge; empty: none */
	char *accel;		     /* auto (default), kvm, tcg */
	uint32_t memory_reserve_mib; /* see hostconf_memory_reserve_bytes() */
	uint32_t memory_mib;	     /* for guests, without QEMU's overhead; 0 (default): RAM minus reserve, with it */
	uint32_t cpus;		     /* 0 (default): all CPUs of the host */
	char *qemu_binary;	     /* default qemu-system-x86_64 */
	uint32_t qemu_uid_first;     /* first of LIMIT_QEMU_UIDS user ids, one for each domain's QEMU; default
					HOSTCONF_QEMU_UIDS */
	char *watchdog; /* device that resets this host unless it is fed: /dev/watchdog; empty (default): none */
	uint32_t watchdog_timeout_s; /* 5 to 10 (default): timeout of the watchdog */
	char *ksm; /* on, off: the agent enables or disables the kernel's samepage merging; empty (default): unchanged
		    */
	char *core_directory;	      /* directory for core files of guests; default PATH_CORES */
	uint32_t core_limit_mib;      /* maximum total size of these files; default 16384 */
	char *migration_address;      /* IP on a separate migration network; empty (default): address */
	char **migration_hosts_allow; /* addresses and prefixes that may connect to the agent; none (default): the
					 cluster's hosts */
	unsigned migration_hosts_allow_count;
	char *io_threads, *io_uring; /* auto (default), off */
	char *nfs_mount;	     /* auto (default): the kernel mounts nfs:// pools if it can; off */
	char *vhost_net;	     /* auto (default): with KVM; on: also without; off */
	char *apparmor;		     /* auto (default): each QEMU gets a profile if the host has AppArmor; off */
	char *weak_confinement;	     /* report (default): it is a condition; accept */
	char **share_directories;    /* domains may share what is below these; none (default): nothing */
	unsigned share_directories_count;
};
/* Reads the file and fills in the defaults. -EINVAL: it is empty, or has an unknown key or an invalid value. Also fails
 * like atomic_file_read(). */
int hostconf_read(const char *path, struct hostconf *ret, struct err *err);
/* Writes a commented file for `cluster init`; durable (fsync, rename). Fails like atomic_file_write(). */
int hostconf_write(const char *path, const struct hostconf *conf, struct err *err);
/* Replaces the address in a file, durably, and keeps the rest. -EINVAL: no line begins with that key. Also fails like
 * atomic_file_read() or atomic_file_write(). */
int hostconf_set_address(const char *path, const char *address, struct err *err);
void hostconf_free(struct hostconf *conf);
/* Returns the memory that a host with this much RAM, of which huge_bytes are huge pages, keeps for itself. With the
 * default, which each host.yaml has from its beginning, that is 2 GiB and 1/64 of the RAM, but at most an eighth of the
 * ordinary pages and at least 512 MiB. Any other memory_reserve_mib counts as it is. */
uint64_t hostconf_memory_reserve_bytes(const struct hostconf *conf, uint64_t ram_bytes, uint64_t huge_bytes);

/* Returns the path of the file that makes this host a worker: PATH_WORKER, or PATH_WORKER_PROVISIONAL if only that
 * exists. NULL on a member. The string is static. */
const char *hostconf_find_worker_file(void);
