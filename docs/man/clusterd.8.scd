clusterd(8)

# NAME

clusterd - keeps the state of the cluster and decides where domains run

# SYNOPSIS

*clusterd* [*--config* _FILE_] [*--debug*]

# DESCRIPTION

*clusterd* runs on each host. The daemons form a group with *corosync*(8) and replicate a log of commands, which
survives as long as the disks of a majority of the hosts (or half of two or four hosts, once the others are confirmed
dead). One of them, the leader, decides about failover and placement. Each *clusterd* tells the *gantry-agent*(8) of
its host what to run, and answers *clusterctl*(8).

On a worker (*cluster join --worker* in *clusterctl*(8)) it needs no corosync and keeps no log. It follows one of the
members over TLS, and takes another one when that member fails.

Domains keep running while *clusterd* is stopped, restarted or upgraded. On a host without quorum it refuses all
changes.

# OPTIONS

*-c*, *--config* _FILE_
	Read this host's settings from _FILE_ instead of _/etc/gantry/host.yaml_.

*-d*, *--debug*
	Write more log messages.

*-h*, *--help*; *-V*, *--version*
	Show the usage; print the version.

# SIGNALS

*SIGTERM* and *SIGINT* leave the group, close the log and exit with status 0. *SIGUSR1* writes the flight recorder.

# FILES

_/etc/gantry/host.yaml_
	Name, address, bridge and limits of this host.

_/etc/gantry/pki/_
	The cluster's CA with its key, which lets any member accept new hosts, and this host's certificate and key.

_/var/lib/gantry/clusterd.db_
	The log and the state. Never copy it to another host.

_/var/lib/gantry/worker_
	Makes this host a worker, and lists the members. If it exists, clusterd deletes the log, the CA's key and
	corosync's files. Never create or delete it by hand. While a demoted host cannot write it,
	_/run/gantry/worker_ stands in for it, and nothing is deleted.

_/var/lib/gantry/transfers/_
	Images that are uploaded or downloaded over HTTPS. clusterd deletes them when it starts and ends.

_/var/lib/gantry/audit.db_
	The audit log of all hosts; see *audit* in *clusterctl*(8).

_/var/lib/gantry/usage.db_
	The usage history of all domains and hosts.

_/run/gantry/ctl.sock_
	The socket for clusterctl and gantry-httpd; users other than root need a token. Other hosts connect to TCP
	port 8001, over TLS.

_/var/log/gantry/clusterd.blackbox_
	The flight recorder, written after a crash; *qb-blackbox*(8) reads it.

# SEE ALSO

*clusterctl*(8), *gantry-agent*(8), *corosync.conf*(5)
