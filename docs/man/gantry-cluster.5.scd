gantry-cluster(5)

# NAME

gantry-cluster - the file of clusterctl cluster apply

# DESCRIPTION

One YAML file describes the configuration of the whole cluster. *clusterctl cluster export* writes it, and
*clusterctl cluster apply* _FILE_ changes the cluster accordingly: either completely, or not at all if a part is
refused. *--dry-run* shows the changes. Errors contain the line and the column.

```
settings:
  balance: even
  reserve-hosts: 1
pools:
  vms:
    target: nfs://10.0.0.9/vms
networks:
  lan: nat:10.5.0.0/24
rules:
  databases:
    kind: apart
    domains: [db1, db2]
repositories:
  nas: {url: "nfs://10.0.0.8/backup", key: file:/root/nas.key, sync-to: offsite, sync-every: 1h}
  offsite: {url: "nfs://192.0.2.9/backup", key: file:/root/offsite.key}
backup-plans:
  nightly: {domains: ["@all"], at: 02:00, repository: nas, keep: "daily=14,weekly=8"}
objectives:
  "@tier=db": {rpo: 24h, rto: 15m}
hosts:
  hostA:
    labels: {rack: r1}
    fence:
      - agent: fence_ipmilan
        parameters: {ip: 10.0.1.1, username: admin, password: file:/root/ipmi}
domains:
  db1:
    ha: {priority: 200}
```

Anything that the file does not mention stays unchanged: sections, settings, hosts, domains, and parts of an HA
policy. Lists are complete: pools, networks, devices, rules, repositories, backup plans, recovery objectives, labels and
fence devices that are missing from their list are removed, which needs *--yes*. The file neither creates nor removes
hosts and domains.

A time is a number with s, m, h or d (_90s_), or a number of seconds. _true_ and _false_ also mean _yes_ and _no_.

clusterd compares and applies the file. It refuses if the cluster has changed since the changes were shown. It probes
new pools and repositories first, also in a dry run, which creates nothing there. *clusterctl* reads the passwords that
the file refers to on its own machine, and sends them along.

The file has at most 1 MiB, or 2 MiB with its aliases expanded, 256 anchors, and 32 levels.

# KEYS

*cluster*
	The name of the cluster that the file is for. Other clusters refuse it. Without this key all clusters accept
	it.

*revision*
	The cluster's revision at the time of the export. If somebody has changed the cluster since, the file is
	refused, so that no changes are reverted accidentally. Each *apply* that changes something prints the new
	revision. Deleting or renaming a domain is a change, too, because its name may then stand for another one.
	Without this key nothing is checked.

*settings*
	The settings of the cluster, as in *clusterctl cluster set*.

*pools*
	Pools by name. The target of a pool can only change while it has no volumes.

*networks*
	Networks by name, with their kinds: _lan: nat:10.5.0.0/24_. A network can only change while no domain uses
	it.

*devices*
	Names for devices of the hosts, with what they stand for: _gpu: pci:10de:2204_.

*projects*
	Projects by name, each with the options of *clusterctl project set* as its keys: _shop: {pools: [vms], memory:
	64G}_. A key that is missing is not set. A project that is missing is deleted, if it is empty.

*firewall*
	The rule sets of the guests' firewall, by name. A set that is missing here is deleted, even if it is in use.

*rules*
	Rules for domains and hosts, by name.

*repositories*, *backup-plans*
	Where and when domains are backed up, by name. The backups in a repository stay when it is removed here.

*objectives*
	What a loss may cost, by domain, _@LABEL_ or _@all_.

*notifications*
	Who is told about incidents and problems, by name.

*hosts*, *domains*
	By name.

# SETTINGS

*clusterctl cluster set* changes them, too: *balance-rest=1h*, with lists as *balance-never=web1,@tier=db*.

	*fence-share*: 1 to 100 per cent
		If a host loses contact with more than this share of the other hosts at once, it fences none of them: it
		is probably cut off itself. Default: 50.
	*on-host-stop*: migrate, save or shutdown
		What a host that shuts down does with domains whose file does not say it. Default: migrate.
	*migration-plane*: secure or direct
		How migrations send the memory of guests: encrypted, or faster and unencrypted. Default: secure.
	*migration-compression*: off, zstd or auto
		For migrations that do not choose a compression. Default: off.
	*migration-trusted*: yes or no
		Only the hosts have access to the migration network, so the memory of guests may cross it unencrypted.
		Default: no.
	*migration-concurrent*: 1 to 32, or auto
		Maximum of concurrent migrations per host; further ones wait. auto: 2, and up to 8 while a host is
		drained or filled again, as long as that is faster. Default: auto.
	*migration-bandwidth*: bytes per second, such as 100M, or 0
		Limit for all migrations from one host together. 0: no limit. Default: 0.
	*host-return*: a time
		How long an HA domain that was saved or shut down with its host waits for it. Then it starts on another
		host. Default: 600s.
	*pool-timeout*: a time, or never
		How long a host may lack a pool that other hosts reach. Then its HA domains with a disk there are
		stopped by force, and start on another host. It has to outlast a takeover of the storage by two
		minutes. Default: 360s.
	*host-probation*: a time, or off
		How long a host that has failed is the last choice for domains, from its return on. Each further failure
		doubles the time, up to 64 times as much. Default: 600s.
	*reserve-hosts*: 0 to 3
		Number of hosts that can fail at once while there is capacity for all HA domains on the others. Starts
		(*create*, *start*, *restore*) and enlargements that need this capacity are refused, unless
		*--break-reserve* is given;
		failovers, restarts and autostarts are not. Hosts in maintenance count as failed. Default: 1. With fewer
		than three hosts: 0.
	*balance*: rules, even, pack or off
		Why the cluster migrates running domains by itself: only to repair broken rules; also to balance the
		load; also to use as few hosts as possible; never. Default: rules.
	*balance-mode*: auto or advise
		advise: the cluster migrates nothing, and proposes these migrations in an event. Default: auto.
	*balance-power*: on or off
		With *balance: pack*, hosts that are not needed are switched off by their fence devices, and on again
		when capacity gets short. *host list* shows them as _asleep_. Default: off.
	*balance-at-once*: 1 to 16
		Maximum of concurrent migrations for balancing. Default: 2.
	*balance-rest*: a time
		How long balancing leaves a domain alone after a migration, also after one that failed. Default: 1800s.
	*balance-warmup*: a time
		How long every host must have measured its load before *even* and *pack* migrate anything. With less,
		they may react to a short peak. Default: 600s.
	*balance-never*: a list of domains and @LABELS
		Domains that balancing never migrates. Default: none.
	*balance-hours*: a list such as [web1:22-6, "@tier=db:1-5"]
		Balancing migrates these domains only at these full hours of UTC: web1 from 22:00 to 6:00. A domain that
		is listed several times may be migrated in any of its hours. Default: none.
	*backup-per-host*: 1 to 32
		Maximum of concurrent backups from one host that plans begin. Default: 2.
	*backup-per-repository*: 1 to 256
		Maximum of concurrent backups to one repository that plans begin. Default: 2.
	*backup-start-within*: a time
		How long after the time of its plan a backup may begin. Later it is left out. Default: 28800s.
	*backup-bandwidth*: a rate such as 100M, or 0 for no limit
		Limit for the data that the backups from one host store. Each gets the same share of it: with 100M and
		backup-per-host=2, each may store 50 MiB per second. Running backups keep theirs. Default: 0.
	*backup-verify-every*: a time, or never
		How often the cluster reads and verifies all backups of each repository. Default: 2592000s.

	*replica-timeout*: a time
		How long the secondary replica of a volume may be on a host that is off, before another host gets one
		instead. Default: 3600s.
	*replica-verify-every*: a time, or never
		How often the cluster compares the two replicas of each volume. Default: 2592000s.
	*replica-auto-repair*: off or on
		Whether these comparisons overwrite the secondary replica where it differs, although it may be the
		correct one. Default: off.
	*fence-grace*: a time
		How long a lost host has to return after its fence device has reported it as on. Then it is switched
		off. Default: 15s.
	*fence-power-on*: *off* or *on*
		Whether a host that the cluster has switched off to fence it is switched on again, at most once a day.
		Default: on.
	*host-boot-wait*: a time
		How long a host that is on has to boot after a power failure of the cluster, before it is fenced.
		Default: 600s.
	*evacuate-after*: a time, or *never*
		How long a host has to be degraded, as by a dead uplink or a nearly full system disk, before its domains
		migrate to healthy hosts. Default: 60s.
	*live-update*: *off* or *on*
		Whether domains without *gantry_live_update* get shared memory, from their next start, restore or
		migration on. *clusterctl live-update* needs it to update them in place. Default: off.
	*infrastructure*: addresses and subnets, separated by commas
		What guests must not reach, besides the hosts and the servers that the cluster uses. Default: none.
	*require-mfa*: *off*, *local* or *all*
		Who needs a second factor to log in: local and PAM users, or those of the OpenID provider as well.
		Changing it needs the right _access_, too. Default: off.
	*notify-after*: a time
		How long a finding of *cluster verify* has to last before a notification is sent. It counts as gone
		after five times as long. Default: 60s.
	*time-zone*: a name such as Europe/Berlin
		The time zone of backup plans, their retention and restore tests. If it is empty, that of the leader's
		host counts. Default: none.
	*cpu-baseline*: [VENDOR:]MODEL[,+FLAG][,-FLAG][,phys-bits=N] ...
		The CPU of domains without *gantry_cpu*; one for all hosts, or one for each vendor (*tcg* for hosts
		without KVM), separated by blanks. Each of these hosts must be able to provide it. If it is empty,
		guests get what the hosts of a vendor have in common. Default: none.

# POOLS

	*target*: dir:/PATH, nfs://ADDRESS/EXPORT[/PATH], lvm:VG, lvm-shared:VG, rbd:POOL@MONITOR[,MONITOR] or
	iscsi://PORTAL[,PORTAL]/IQN/LUN[?vg=NAME]
		Required. The host that answers the command tests a new target first; *--force* adds it even if the
		test fails.
	*shared*: yes or no
		Whether the directory has the same files on every host. NFS is always shared; other pools are not by
		default.

	*replicas*: 1 or 2
		2: each volume is on two hosts. Only for pools on the hosts' own disks. Default: 1.

# FIREWALL

	*for*: a list of domains and @LABELS, or "@all"
		The domains that use the set. Default: none.
	*allow*: a list of rules
		Each has the words of *clusterctl fw add*: _in tcp/443 from any_. A comment follows after a colon and a
		blank. Their order has no meaning.

# RULES

	*kind*: apart, together, hosts or not-hosts
		Required.
	*domains*: a list of domains and @LABELS
		Required.
	*hosts*: a list
		For the kinds hosts and not-hosts.
	*across*: the name of a label
		For the kind apart: hosts with the same value of this label count as one.
	*soft*: yes or no
		Whether the rule is only a preference. The default is no.

# REPOSITORIES, BACKUP PLANS AND RECOVERY OBJECTIVES

	*url*: dir:/PATH, nfs://SERVER/EXPORT[/PATH], SERVER:/EXPORT or s3://HOST[:PORT]/BUCKET[/PREFIX]
		Required. A new repository is created if the place is empty.
	*key*: kept, ask or file:/PATH
		Required. All backups are encrypted with this key, which has 64 hexadecimal digits and never changes.
		*clusterctl repo create* creates a new one.
	*region*, *access-key*, *secret-key*: for s3
		The secret key is kept, ask or file:/PATH, too.
	*http*: yes or no, for s3
		Whether to connect without TLS. The default is no.
	*lock-days*: a number, for s3
		For how many days nobody can delete a backup. The default is 0: backups can be deleted.
	*sync-to*: the name of another repository, and *sync-every*: a time from 10m to 31d
		The cluster syncs the backups there. Without these keys it does not.
	*domains*: a list of domains and @LABELS, or "@all"
		Required.
	*at*: times of the day such as 02:00 or [02:00, 14:00]
		Required. In the cluster's time zone.
	*on*: days such as [sat, sun]
		The default is every day.
	*repository*: the name of a repository
		Required.
	*keep*: a list of last=N, hourly=N, daily=N, weekly=N, monthly=N and yearly=N
		The newest backup of each of the last so many hours, days... is kept. The default is all.
	*rpo*: a time from 1m to 366d
		Required for a recovery objective: the work of this time may be lost.
	*rto*: a time from 1m to 366d
		Required for a recovery objective: a restored domain is ready after this time. *at* says when restores
		are tested; the default is 03:00.

# NOTIFICATIONS

The keys of a target, as in *clusterctl notify create*. Secrets are given as _kept_, _ask_ or _file:/PATH_.

	*mail*: a list of addresses
		With *server* (_smtps://HOST[:PORT]_ or _smtp://HOST[:PORT]_), and if needed *from*, *user*, the secret
		*password*, and *no-tls* (yes or no).
	*url*: a secret
		Of a webhook, instead of *mail*. If needed with the secrets *signing-key* and *header*.
	*ca*: certificates in PEM format
		The only ones that are trusted. Default: those of the hosts.
	*for*: all or errors
		Default: all.

# HOSTS AND DOMAINS

	*labels*: NAME: VALUE
		Labels for use in rules.
	*fence*: a list of fence devices, for hosts
		The devices that switch the host off and confirm that it is off.
	*agent*: fence_ipmilan, another fence agent, or watchdog
		Required.
	*level*: 1 to 16
		Level 1 is tried first; all devices of a level have to succeed. The default is the position in the
		list. Give the outlets of a host with two power supplies the same level.
	*timeout*: a time up to 1h, or *default*
		How long each run of the agent may take. Without this key it stays as it is. Default: 180s.
	*parameters*: NAME: VALUE
		Parameters of the agent. The file contains no passwords: _kept_ keeps the current one, _ask_ asks at
		the terminal, _file:/PATH_ reads it from a file.
	*replication*: the asynchronous replica, for domains
		As in *clusterctl replication set*, with the next three keys. If it is empty, replication ends and the
		replica is deleted.
	*to*: a host
		The host of the replica. Required. If a failover has moved the disks there, the replica stays where it
		is.
	*every*: a time
		The time between two rounds. Required.
	*rpo*: a time
		The recovery point objective: what a failover may lose. Default: 0, so the domain waits for its host.
	*ha*: the HA policy, for domains
		As in *clusterctl ha set*:

	*enabled*: yes or no
		Whether the domain restarts on another host if its own fails. Default: as it was created.
	*priority*: 0 to 255
		Higher priorities get capacity first. Default: 100.
	*order*: 0 to 1000
		Start after all domains of lower orders are ready; 0: immediately. Default: 0.
	*restarts*: a number
		Restarts after successive crashes on one host, then as many on another one. Default: 3.
	*delay*: a time
		Time to wait after it is ready before the next order starts. Default: 0s.
	*ready-time*: a time
		Maximum time to wait until it is ready. Default: 120s.
	*hung*: a time of at least 15s, or 0 for never
		Restart the guest if its guest agent has not answered for this long. Default: 0s.
	*ready*: running, agent, time or port:ADDRESS:PORT
		When the domain counts as ready. Default: running.
	*isolation*: stop or leave
		What a host without quorum does with the domain. Default: leave.
	*preemptible*: yes or no
		Whether the domain is stopped if one with a higher priority needs the capacity. Default: no.

# SEE ALSO

*clusterctl*(8)
