gantry-agent(8)

# NAME

gantry-agent - runs the domains of one host

# SYNOPSIS

*gantry-agent* [*--config* _FILE_] [*--debug*]

*gantry-agent* *--test-kvm*

# DESCRIPTION

*gantry-agent* runs on each host. The *clusterd*(8) of the host tells it which domains the host should run. The
agent compares this with what runs, and removes the differences: it manages QEMU, disks and their leases, NICs and
migrations.

Domains keep running while the agent restarts, because each QEMU is a separate process that the agent finds again.
They also keep running if the host loses the quorum. The agent then sends heartbeats, so that the host is not fenced.

With *watchdog: /dev/watchdog* in _host.yaml_ the agent feeds that watchdog. When it stops doing so, the watchdog
resets the host after *watchdog_timeout_s* seconds (5 to 10, default 10). On hosts without a hardware watchdog load
the module *softdog*. If the watchdog is one of the host's fence levels, the agent ends the HA domains and the
keepalives after 20 s in which it had no quorum, and fewer than half of the voters accepted its heartbeats. An agent
that is stopped disarms the watchdog, unless it needs a quorum to withdraw it from the cluster and has none.

The agent probes QEMU after each boot, and whenever QEMU, its modules or _/dev/kvm_ change. With *accel: auto* in
_host.yaml_, the default, it uses KVM if a test guest finishes within 8 seconds. Otherwise it emulates, reports the
condition *kvm-unavailable*, and tries again later. *accel: kvm* skips the test guest and never emulates; *accel: tcg*
always does.

*ksm: on* or *off* in _host.yaml_ enables or disables kernel samepage merging when the agent starts.

Each QEMU gets an AppArmor profile of its own, unless _host.yaml_ has *apparmor: off*. Weaker confinement is a
condition, unless it has *weak_confinement: accept*.

With *nfs_mount: off* the host uses libnfs for *nfs://* pools, even if its kernel could mount them.

*io_threads: off*, *io_uring: off* and *vhost_net: off* keep the QEMUs that start on this host from using these; the
default is *auto*. That uses vhost-net only with KVM; *vhost_net: on* also without. _share_directories_ lists the
directories below which domains may share directories with their guests; by default there are none.

The agent accepts migrations on TCP port 8002 of the host's address on each cluster link, and of _migration_address_ in
_host.yaml_. Only
hosts of the cluster can connect, or those in _migration_hosts_allow_: IP addresses, and prefixes such as
10.1.0.0/16.

# OPTIONS

*-c*, *--config* _FILE_
	Read this host's settings from _FILE_ instead of _/etc/gantry/host.yaml_.

*-d*, *--debug*
	Write more log messages.

*--test-kvm*
	Run the test of *accel: auto*, print _kvm_ or _tcg_ and the reason, and exit. It changes nothing. The exit
	status is 1 if QEMU does not run.

*-h*, *--help*; *-V*, *--version*
	Show the usage; print the version.

# FILES

_/run/gantry/domains/UUID/_
	The pid file, QMP sockets, console and notes of a running domain.

_/var/lib/gantry/agent/_
	State that has to survive a reboot of the host.

_/etc/gantry/maintenance.d/_
	Executables that *clusterctl cluster roll* runs on this host in the order of their names: while it is
	drained, or with *--live-update* beside its guests. Their latest output is in
	_/var/lib/gantry/maintenance/log_. All hosts of a roll need the same names.

_/var/log/gantry/domains/ID-UUID/qemu.log_, _console.log_
	The output of QEMU and its helpers, and of the guest's serial console. At 1 MiB the contents move to a file
	that ends in _.1_. They are deleted with the domain.

_/var/log/gantry/qemu-NAME.log_, _console-NAME.log_
	Links to these, by the name with which the domain was started.

TCP port 8002 accepts migrations and console connections from the agents of other hosts, over TLS.

# SEE ALSO

*clusterctl*(8), *clusterd*(8), *qemu-system-x86_64*(1)
