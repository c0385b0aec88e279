/* All paths and ports on a host, in one place for the daemons, the lab and the packages. */
#pragma once

#define PATH_CONFIG "/etc/gantry"
#define PATH_MAINTENANCE "/etc/gantry/maintenance.d" /* executables that rolling maintenance runs on each host */
#define PATH_HOST_CONFIG "/etc/gantry/host.yaml"     /* name, address, bridge, uplink, memory reserve, accel */
#define PATH_PKI_CA "/etc/gantry/pki/ca.crt"
#define PATH_PKI_CA_KEY                                                                                                \
	"/etc/gantry/pki/ca.key" /* on every member, mode 0600, because any member can accept new hosts */
#define PATH_PKI_CERT "/etc/gantry/pki/host.crt"
#define PATH_PKI_HOST_KEYS "/etc/gantry/pki/host-keys"
#define PATH_PKI_KEY "/etc/gantry/pki/host.key"
#define PATH_PKI_CONSOLE "/etc/gantry/pki/console.pem" /* chain and key of `cert set`; for gantry-httpd only */
#define PATH_STATE "/var/lib/gantry"
#define PATH_CLUSTER_DB "/var/lib/gantry/clusterd.db"
#define PATH_WORKER "/var/lib/gantry/worker" /* exists on workers only: clusterd/daemon/worker_config.h */
#define PATH_SYSTEMD "/run/systemd/system"   /* exists if systemd manages the services */
#define PATH_AUDIT_DB "/var/lib/gantry/audit.db"
#define PATH_SYSLOG "/dev/log"
#define PATH_USAGE_DB "/var/lib/gantry/usage.db"
#define PATH_AGENT_STATE "/var/lib/gantry/agent"	     /* durable state of the agent */
#define PATH_MAINTENANCE_STATE "/var/lib/gantry/maintenance" /* output of the last maintenance run */
#define PATH_POOLS "/var/lib/gantry/pools"		     /* POOL/: small files of pools whose volumes are devices */
#define PATH_UEFI "/var/lib/gantry/uefi"	       /* UUID.uefi: UEFI variable stores of domains without a volume */
#define PATH_REPLICAS_STATE "/var/lib/gantry/replicas" /* POOL/VOLUME: where both replicas may differ */
#define PATH_ASYNC_REPLICA                                                                                             \
	"/var/lib/gantry/async-replicas" /* UUID.ID/: the journal of an asynchronous replica, and its last round */
#define PATH_SCRATCH "/var/lib/gantry/scratch"	   /* what guests overwrite during a backup: files without a name */
#define PATH_TRANSFERS "/var/lib/gantry/transfers" /* ID: an image that is uploaded or downloaded */
#define PATH_CORES "/var/lib/gantry/cores" /* memory of guests that ended with coredump-*; host.yaml can change it */
#define PATH_BOOT                                                                                                      \
	"/var/lib/gantry/boot" /* UUID.kernel, UUID.initrd: from a guest's disk, until QEMU has loaded them            \
				*/
#define PATH_RUN "/run/gantry"
#define PATH_WORKER_PROVISIONAL "/run/gantry/worker" /* stands in for PATH_WORKER while that cannot be written */
#define PATH_CTL_SOCKET "/run/gantry/ctl.sock"
#define PATH_AGENT_SOCKET "/run/gantry/agent.sock"
#define PATH_DOMAINS "/run/gantry/domains"    /* UUID/: pid, qmp.sock, oob.sock, console.sock, state.json */
#define PATH_REPLICAS "/run/gantry/replicas"  /* POOL/VOLUME.{control,disk,nvram}: sockets of gantry-replica */
#define NBD_SOCKET_URI "nbd+unix:///?socket=" /* the path of a socket follows */
#define PATH_APPARMOR "/sys/kernel/security/apparmor"
#define PATH_ENDED "/run/gantry/ended"		   /* UUID: how the last generation ended */
#define PATH_DEVICES "/run/gantry/devices"	   /* ADDRESS: a device that was taken from the host for a domain */
#define PATH_LOG "/var/log/gantry"		   /* qemu-NAME.log, console-NAME.log: links into: */
#define PATH_DOMAIN_LOGS "/var/log/gantry/domains" /* ID-UUID/: qemu.log, console.log */
#define PATH_CACHE "/var/cache/gantry"
#define PATH_WEB "/usr/share/gantry/web"  /* static files of the web console */
#define PATH_NFS_MOUNTS "/run/gantry/nfs" /* a mount point for each NFS pool; only for root */
#define PATH_SYS "/sys"
#define PATH_CGROUP "/sys/fs/cgroup/gantry" /* UUID-GENERATION/: the control group of one QEMU */
#define PATH_COROSYNC_CONF "/etc/corosync/corosync.conf"
#define PATH_DLM_CONF "/etc/dlm/dlm.conf"
#define PATH_DLM_PID "/run/dlm_controld/dlm_controld.pid"
#define PATH_COROSYNC_PID "/run/corosync.pid"
#define PATH_COROSYNC_AUTHKEY "/etc/corosync/authkey"
#define PORT_COROSYNC 5405  /* UDP; corosync's own default */
#define PORT_CTL 8001	    /* clusterd: API and join over TLS */
#define PORT_MIGRATION 8002 /* agent: migration, as in xend */
#define PORT_HTTPS 8443	    /* gantry-httpd: API and web console */
/* gantry-replica: a port for each volume that exists on two hosts. Below those that the kernel gives to clients. */
#define PORT_REPLICAS 20000
#define PORT_REPLICAS_N 10000
/* gantry-backup: the host with the asynchronous replica of a domain listens on one of these (AsyncReplica.port). */
#define PORT_ASYNC_REPLICA 30000
#define PORT_ASYNC_REPLICA_N 2000
