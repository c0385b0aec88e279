clusterctl(8)

# NAME

clusterctl - manage a cluster of hosts that run virtual machines

# SYNOPSIS

*clusterctl* [options] _COMMAND_ [arguments] [options]

# DESCRIPTION

*clusterctl* sends commands and queries to *clusterd*(8), on this host or another one. Every command works on every
host of the cluster, wherever a domain (a virtual machine) runs.

Commands can be abbreviated if they stay unique: *clusterctl mig web1 hostB*. Those that can do damage, such as
*destroy* or *vol delete*, have to be written in full. Data go to stdout; progress, warnings
and errors go to stderr. A command that starts a task waits until the task ends. Ctrl-C ends the waiting, not the
task.

Commands for domains have the names of *xl*. Those for other objects are a noun and a verb, and all nouns use the same
verbs: *create* makes a new object; *set* configures something, whether it was configured before or not; *list* prints
a line for each object; *show* prints one with all its details; *delete* undoes *create* or *set*. *add*
and *remove* are accepted for *create* and *delete*, except that *fw add* and *fw remove* change single rules of a rule
set. Other verbs, such as *test* or *drain*, are actions.

Common synonyms work as well: *ls*, *rm*, *get*, *describe*, *firewall*, *node*, *domain start*, *backup restore*, a
plural for a list (*pools*), and the verb before the noun (*get pools*, *create user anna*). *stop* is *shutdown*. A
domain that is called like a noun comes first in *list* and *show*; *delete pool vms* is refused as ambiguous.

Verbs of *virsh*, *qm* and *kubectl* run if they mean the same here and lose no data (*dominfo*, *drain*); for the
others the error names the command to use. Where these tools disagree, Xen's meaning counts: *destroy* pulls the plug
and deletes nothing, and *suspend* is *save*. *clusterctl qm destroy* only prints the translation.

If an answer is lost, *clusterctl* repeats the request for 10 seconds. The cluster carries it out only once.

# SEVERAL NAMES

In place of one domain, commands take several (*web1 web2* or *web1,web2*), ranges (*'app[01-20]'*) and labels
(*@tier=web*). The commands that show or delete other objects take several names and ranges. If a name is unknown or a
label matches nothing, nothing is done. Otherwise up to 32 actions run at a time, and one that fails does not stop the
others. The exit status is that of the failures, or 1 if they differ. *-o json* prints one array. See
*docs/admin/several-domains.md*.

# OPTIONS OF EVERY COMMAND

*-o*, *--output* _FORMAT_
	_table_ (the default), _json_, _yaml_, or _name_ (only names, one a line).

*--all-fields*
	With _json_ or _yaml_: print objects as the cluster stores them, for debugging. Their fields may change in any
	release.

*--timeout* _S_
	Timeout in seconds. The default is 30 for answers, and none for tasks.

*--progress* _FORM_
	Progress of a task: _text_ on stderr (the default), _all_ (one line for each report), _none_, or _json_: one
	object a line on stdout, the last of which is the finished task. *docs/admin/migration.md* lists the fields.

*-y*, *--yes*
	Do not ask. A command that destroys data names them and asks once on the terminal. Without a terminal it needs
	this option, and otherwise ends with status 107.

*--no-wait*
	Do not wait for the task; print its number.

*--committed*
	Fail with status 106 if the host has no quorum. Without this option such a host answers with its last known
	state and a warning.

*--project* _PROJECT_
	The project that gets new domains and volumes, whose objects a list shows, or on which *grant* gives a role.

*--context* _NAME_
	The cluster that gets the command; see *FROM ANOTHER MACHINE*.

*--socket* _PATH_
	The socket of the clusterd on this host.

*--host* _ADDRESS_
	Before the command: send it to the clusterd of another host, over TLS with this host's certificate. In a
	remote context only this host may answer.

*-h*, *--help*
	Show help for the command, or the list of commands.

*--version*
	Print the version.

The options that *xl* accepts before its commands also work: *-N* (the command's *--dry-run*), *-v* (*--progress*
_all_), *-t*, *-T* and *-f*.

# DOMAINS

_DOMAIN_ is a name, UUID or ID. All changes work for running and stopped domains. If the guest or its host refuses a
change, the domain stays as it was.

*create* _NAME_ *--image* _SOURCE_|*--iso* _SOURCE_|*--template* _TEMPLATE_ [*--memory* _SIZE_] [*--vcpus* _N_] [*--disk* _SIZE_] [*--pool* _POOL_] [*--network* _NETWORK_,...] [_KEY=VALUE_...]
	Create a domain without a file, start it, and say how to log in. _SOURCE_ is _POOL/VOLUME_, a file or a URL
	(with *--sha256*, *--sha512*, *--ca-file*); the image stays in the pool. *--template* works like *clone*, also
	with *--full* and a range of names. Otherwise the defaults are 2G of memory, 2 vCPUs, a disk of the image's
	size (32G with *--iso*, for Windows 64G), a NIC in the only network or else in the host's bridge, *--firmware*
	bios, and *--ha*. *--max-memory* and *--max-vcpus* leave room to grow. The options of *cloud-init* and of the
	next form apply, too. *--format* names the format of an image that cannot be detected.

*create* _FILE_ [_KEY=VALUE_...] [*--host* _HOST_] [*--no-start*] [*--no-ha*] [*-c*|*--console*] [*-p*|*--paused*] [*-q*|*--quiet*] [*--python*] [*--label* _KEY=VALUE_,...] [*-N*|*--dry-run*]
	Create a domain from an xl.cfg file (*gantry-xl.cfg*(5); _-_ is stdin) and start it, on a host that the
	cluster chooses or on _HOST_. _KEY=VALUE_ overrides settings of the file. If the host fails, the domain
	restarts on another one, unless *--no-ha* is given. *--console* attaches to its console; *--paused* starts
	it paused, until *unpause*; *--quiet* prints errors only. *--python* runs a file of the older *xm*, which is
	a Python program. *--label* sets labels, so that rules for them apply from the first start. *--dry-run* fails
	where the real command would, or prints the resulting configuration as JSON. Without a cluster it checks only
	the file, as *-n*, *--dryrun* always does. *-f*, *--defconfig* _FILE_ and *-e*, *--no-monitor* exist for
	scripts that were written for *xl*.

	A domain with a disk that is a file or device of this host starts on this host.

	A domain is not started if HA domains would lack capacity after a host failure (*reserve-hosts* in
	*gantry-cluster*(5)). *create*, *start* and *restore* start it anyway with *--break-reserve*. The same holds for
	*edit*, *mem-set*, *mem-max*, *vcpu-set* and *snapshot revert*, if they enlarge a running domain.

	If a stopped domain of this name exists, it gets the new configuration, keeps its UUID and MAC addresses,
	and starts. The command is refused if the domain has other disks or is saved.

*start* _DOMAIN_ [*--host* _HOST_] [*-p*|*--paused*] [*--discard*]
	Start a stopped domain. A saved domain continues from its image; *--discard* deletes the image and boots.
	While a pool of its disks is full, the domain waits. With *--host* it only starts on that host, unless that
	host fails in the meantime and the domain is HA.

*list* [*-l*|*--long*] [*-v*|*--verbose*] [_DOMAIN_...]
	List domains in xl's columns, with their host, status, CPU usage (100 is one CPU), IP address and the date of
	their last backup. *--long* prints all details, *--verbose* UUIDs, all IP addresses and reasons.
	The letters are xl's: *r* running, *b* blocked (nearly idle), *p* paused, *s* shut down or shutting
	down, *c* crashed, *d* dying. Reasons why domains wait or have failed follow on stderr.

*domid* _DOMAIN_, *domname* _ID_
	Print the ID of a domain, or the name that belongs to an ID.

*show* _DOMAIN_
	Show a domain's state, addresses, hardware, last backup, replicas and rule sets. Like all *show* commands it
	writes for people; *-o yaml* and *-o json* have all fields, where _pending_ lists changes that take effect at
	its next start.

*top* [*-b*|*--batch*] [*-n*|*--count* _N_] [*-d*|*--delay* _S_]
	Show the CPU usage (in percent of one CPU) and memory of hosts and domains every 3 seconds until Ctrl-C.
	*top -b -n 1* prints it once. JSON: an object with _hosts_ and _domains_ each time.

*top* [_DOMAIN_|*--of-host* _HOST_] [*--since* _TIME_]
	Show the past, up to 366d ago: CPU, memory (MiB), disks and network (KiB/s). With *--since* alone: the
	averages of all hosts and domains in that time, the busiest first. With _DOMAIN_ or *--of-host*: the history of
	that one, by default for an hour; a step without measurements has dashes.

*uptime* [_DOMAIN_]
	Show how long domains have been running. Migrations do not reset the uptime.

*console* _DOMAIN_ [*--history* _SIZE_] [*--read-only*]
	Attach to the serial console, on any host. Ctrl-] detaches. One user can type, others can watch. The
	connection survives migrations. The last 64K of output are printed first, or _SIZE_. *-t*, *--type*
	_pv_|_serial_ and *-n*, *--num* _0_ of *xl* are accepted; a domain has one console.

*shutdown* _DOMAIN_... [*-w*|*--wait*] [*-F*|*--acpi*], *destroy* _DOMAIN_... [*-f*|*--force*]
	Shut domains down through their guests, or stop them immediately. The options exist for scripts that were
	written for *xl* and have no effect. A domain that is crashed, failed or waiting becomes stopped.

*shutdown* *-a*|*--all* [_HOST_]
	Shut down all domains of a host (default: the one that answers the command). They stay off, even if they are
	HA. To restart a host use *host drain*.

*reboot* _DOMAIN_ [*-F*|*--force*]
	Restart the guest through ACPI, in the same QEMU on the same host. *--force* resets it immediately.
	If the domain migrates or is saved before the guest has shut down, the restart follows where it continues.

*pause* _DOMAIN_, *unpause* _DOMAIN_
	Pause and resume a domain.

*cloud-init* _DOMAIN_
	*--show* the domain's cloud-init data, or change them with *--ssh-key* _FILE_, *--user* _NAME_,
	*--user-data* _FILE_,
	*--hostname* _NAME_ and *--ip* _ADDRESS_/_PREFIX_[,gateway=_A_][,dns=_A_]. *create* and *clone* accept these
	options, too. Changes take effect at the next start; the guest then treats itself as a new machine.
	*--forget* deletes user-data and password after the guest has used them.

*clone* _TEMPLATE_|_DOMAIN_ _NAME_ [*--set* _KEY=VALUE_...] [*--full*] [*--no-start*] [*--no-ha*] [*--disk-size* _SIZE_] [*--label* _KEY=VALUE_,...] [*-N*|*--dry-run*]
	Create domains from a template or a stopped domain, and start each on the host with the most free capacity.
	_web[1-20]_ creates twenty. Each has its own volumes, UUID and MAC addresses; the contents of the disks are
	not changed. *--set* overrides settings (*gantry-xl.cfg*(5)). The volumes of a template's clones store only
	the differences, unless *--full* is given; those of a domain's clones are full copies. If a volume cannot be
	created, that domain is removed again, and the others stay. *--disk-size* enlarges the first writable disk.
	*--no-ha* and *--label* are those of *create*; *--dry-run* only checks the request.

*template create* _NAME_ *--from* _DOMAIN_
	Turn a stopped domain into a template. It can no longer be started.

*template create* _NAME_ *--from* _FILE_ *--pool* _POOL_ [_KEY=VALUE_...]
	Import a disk image of this host as a template: a machine with 1024 MiB, one vCPU and one NIC,
	unless _KEY=VALUE_ changes this. An OVA or OVF contains these settings, as for *import*.

*template create* _NAME_ _URL_ [*--sha256*|*--sha512* _DIGITS_] [*--ca-file* _FILE_] [_KEY=VALUE_...]
	The same with an image that a host downloads over HTTPS or HTTP, verifies and unpacks (xz, gzip, zstd, bzip2,
	tar, ZIP). This needs the right *download*. The only pool and the only network are the defaults.
	*image create*, *vol import* and *import* also take a _URL_ with these options instead of a file.

*template list*, *template show* _NAME_
	List the templates; show one, and the volumes that depend on it.

*template delete* _NAME_... [*--volumes*]
	Delete a template. Refused while volumes depend on it. *--volumes* is as for *delete*.

*set-data* _DOMAIN_ _KEY_ [_VALUE_]
	Set a key in the domain's own part of XenStore, whether it runs or not. The guest finds it as _data/KEY_ on
	every host, and may change it. A _KEY_ that begins with _/_ is below _/local/domain/ID_: the guest can only read
	_/vm-data/role_. *--remove* removes the key and all below it. *show* lists the keys, also those that the guest
	has written.

*vcpu-list* [_DOMAIN_]
	List vCPUs in xl's columns: the host CPU that each last ran on, its state (_r_ running, _b_ idle, _p_
	offline or paused), its CPU time and its affinity.

*vcpu-pin* _DOMAIN_ _VCPU_|*all* _HARD_ [_SOFT_]
	Pin a vCPU to CPUs of its host, on every host that the domain runs on. _HARD_ is a list as in *cpus* of
	*gantry-xl.cfg*(5): _0-3,^2_, _node:1_, _all_; _-_ leaves it unchanged. On a host without any of these CPUs
	the vCPU runs anywhere, and the host's log has a warning. _SOFT_ lists preferred CPUs. Linux has no such
	preference, so a vCPU that runs elsewhere is moved back every 10 s. *-f*, *--force* exists for scripts that
	were written for *xl*.

*sched* [[*-d*|*--domain*] _DOMAIN_] [*-w*|*--weight* _N_] [*-c*|*--cap* _PERCENT_]
	Show or set the domain's CPU weight and cap, like *xl sched-credit2*. On a busy host a domain with weight
	512 gets twice the CPU time of one with 256. The cap is in percent of one CPU (0: none) and always applies,
	except during a migration. Both need cgroup v2 on the host.

*migrate* _DOMAIN_ [_HOST_] [options]
	Migrate a running domain. Without _HOST_ the cluster chooses one and explains the choice. The progress goes
	to stderr, the result to stdout. If the migration fails, the domain continues on its old host. A host takes
	part in two migrations at once (*cluster set*); others wait.

	*-N*, *--dry-run*
		Check everything that could prevent the migration, measure the guest for a few seconds, and predict
		duration and downtime. Nothing is migrated. The status is 113 if the migration would be refused or
		aborted. JSON: _domain_, _source_, _destination_, _failed_, _findings_ (_check_, _result_: _ok_,
		_warning_, _failed_, _text_), _prediction_.
	*--max-downtime* _MS_, *--deadline* _TIME_
		Maximum downtime (default 100); maximum duration of the migration, such as 90s or 10m.
	*--any-vendor*
		Migrate even if the CPU of _HOST_ is of another vendor, which may crash the guest.
	*--max-pause* _TIME_
		Longest downtime to accept if the guest dirties its memory faster than it can be sent, and throttling
		its vCPUs is not enough. Default: 2s, unless *--max-downtime* is given.
	*--no-post-copy*
		Do not let the guest run on the destination while some of its memory is still on the source (the
		default).
	*--post-copy*
		Instead of throttling such a guest, let it continue on the destination while its memory follows. It
		is lost if either host fails meanwhile.
	*--storage* _POOL_
		Also move its disks to this pool. Disks on the local storage of a host move to that of _HOST_.
	*--offline*, *--cold*
		Pause the guest during the whole copy; migrate a stopped domain.
	*-p*, *--paused*
		Leave the domain paused on the destination.
	*--bandwidth* _RATE_, *--channels* _N_, *--compression* off|zstd|auto
		Maximum bandwidth per second, such as 100M; parallel connections; compression (_auto_: only where it
		helps).
	*--plane* secure|direct
		_secure_ encrypts. _direct_ is faster and sends the guest's memory unencrypted; it needs
		*cluster set migration-trusted=yes*.
	*-l*, *--live*, *-e*, *--no-monitor*, *-D*, *--preserve-domid*, *--debug*, *-s*, *--ssh* _COMMAND_, *-C*,
	*--config* _FILE_
		For scripts that were written for *xl* or *xm*. *--debug* is *--progress all*, *--config* is an
		error, and the others have no effect.

*migrate* _DOMAIN_ [_HOST_] *--to-cluster* _PEER_ [*--storage* _POOLS_] [*--network* _NETWORKS_] [options]
	Migrate a running domain with its disks to another cluster (see *OTHER CLUSTERS*), and remove it here. _HOST_
	is a host there. Pools and networks keep their names, unless _POOLS_ and _NETWORKS_ give others: one name for
	all, or _HERE_=_THERE_, separated by commas. Post-copy is not used, and *--dry-run* predicts nothing. An ISO
	image must be there already, with the same size; *--iso* gives its name there in the same way. Each rule set
	of the domain must have one of the same name there that protects it, unless *--without-firewall* is given.

*save* _DOMAIN_ [_POOL/NAME_|_/PATH_] [*-c*|*--leave-running*] [*-p*|*--leave-paused*]
	Save the domain's memory to an image and stop it. By default the image is stored in the pool of its first
	volume, under the domain's name. _/PATH_ (also _./FILE_, _FILE_) is a file on its host, and the domain can
	be restored only there. If saving fails, the domain continues and no file is left. A domain that does not
	write to any disk can be left running or paused.

*restore* _DOMAIN_|_POOL/NAME_|[_HOST_:]_/PATH_ [*--host* _HOST_] [*-p*|*--paused*] [*--keep*] [*--force*] [*--verify*]
	Restore a saved domain. The image is verified while it is read, and deleted afterwards unless *--keep* is
	given. If the domain has run since, its disks no longer match and the command is refused (status 107); use
	*--force* only if the disks were reset as well. *--verify* only verifies the image and shows its contents.
	*--any-vendor* also allows hosts whose CPU is of another vendor, which may crash the guest.
	*suspend* and *resume* of *xm* are *save* and *restore*.

*restore* *--backup* _DOMAIN@TIME_ [*--as* _NAME_] [*--pool* _POOL_] [*--repo* _REPOSITORY_] [*--disk* _VDEV_,...] \
[*--skip-damaged*] [*--label* _KEY=VALUE_,...] [*--yes*] [*--start* | *--live*]
	Restore a backup (*backup list* _DOMAIN_) into new volumes. A stopped domain or a template gets them as its
	disks when all are complete; it keeps its configuration, and its former volumes stay. *--yes* confirms that it
	loses its snapshots, present UEFI variables and TPM, or asynchronous replica. An undefined domain is defined
	again, with its name, UUID and MAC addresses; *--as* creates another one. If the task fails or is cancelled,
	the cluster removes what it has created. *--disk* restores only these disks. *--skip-damaged* writes zeros
	where the backup is damaged, and lists these ranges. With *--start* the domain starts when its disks are
	complete, with *--live* at once, while they are still being restored.

*image create* _FILE.iso_ *--pool* _POOL_ [*--name* _NAME_]
	Store an ISO image in a pool and print its SHA-256 checksum. Any domain can use the volume _POOL/FILE.iso_
	in its CD-ROM drive, with *cd-insert* or in its file (_vms/debian.iso,raw,hdc,cdrom_).

*image check* _POOL/FILE.iso_
	Verify the checksum of an ISO image; status 65 if it has changed. *image list -o json* shows the checksum as
	_sha256_.

*image list*, *image show* _IMAGE_, *image delete* _IMAGE_
	List ISO images with the domains that use them, and images of saved domains: _ready_, or _used_ if the
	domain has run since. Delete one.

*snapshot create* _DOMAIN_ _NAME_ [*--memory*]
	Create a snapshot of the domain's disks, with *--memory* also of its memory. All writable disks must be
	qcow2 volumes. Without *--memory* a running guest hardly notices, and its disks look as after a power
	failure; with it the memory is copied while the guest runs, with a short pause at the end. If the guest
	changes its memory faster than the pool takes it, the snapshot fails: pause the domain first.

*snapshot revert* _DOMAIN_ _NAME_ [*--host* _HOST_] [*--force*] [*--break-reserve*]
	Revert the domain to a snapshot. With saved memory it continues from that point, on any host. Without, a
	stopped domain stays stopped and a running one reboots. Running and saved domains need *--force* (status
	107). The snapshot is kept.

*snapshot list* [_DOMAIN_], *snapshot show* _DOMAIN_ _NAME_, *snapshot delete* _DOMAIN_ _NAME_
	An _incomplete_ snapshot was interrupted: delete it, or create it again under the same name.

*repo create* _NAME_ _URL_ *--key-file* _FILE_ [*--access-key* _KEY_ *--secret-key-file* _FILE_] [*--region* _REGION_] \
[*--http*] [*--locked* _TIME_]
	Add a repository for backups: _dir:/PATH_, _nfs://SERVER/EXPORT[/PATH]_, _SERVER:/EXPORT_ or
	_s3://HOST[:PORT]/BUCKET[/PREFIX]_. Everything in it is encrypted with the key in _FILE_, 64 hexadecimal
	digits. If the file does not exist, it is created with a new key. Keep a copy outside of the cluster: without
	it the backups cannot be read. The other options are for S3: the account, the region, access without
	TLS, and for how long nobody can delete a backup (such as _30d_), which needs a bucket with object locks.

*repo list*, *repo show* _NAME_, *repo delete* _NAME_, *repo gc* _NAME_
	List, show or remove repositories. The backups in a removed repository stay, and it can be added again with
	the same key. *repo gc* runs the garbage collection, which frees the space of deleted backups. The cluster runs
	it once a day by itself.

*repo rotate-key* _NAME_ *--key-file* _FILE_
	Replace the repository's key by the one in _FILE_, which is created if it does not exist. The new key opens all
	backups. The old one is refused, and cannot decrypt later backups; earlier ones are not encrypted again. Run it
	with the same file in each cluster that uses the repository.

*repo recover* _NAME_ *--since* _TIME_
	Bring back what was deleted or overwritten after _TIME_ in a repository with *--locked*.

*repo sync* _FROM_ _TO_ [*--every* _TIME_|*--stop*]
	Sync the cluster's backups to another repository, once or regularly. The leader's host does it. Only what the
	other one does not have is copied. The plans decide what is kept in it, too.

*backup create* _DOMAIN_ [*--to* _REPOSITORY_]
	Back up a domain, while it runs or not. Only what has changed since the last backup is read and stored. A
	migration, a drain or a stop of the domain cancels the backup.

*backup list* [_DOMAIN_] [*--repo* _REPOSITORY_]
	List the last backup of each domain and why the last run failed, or all backups of one domain. The domain may
	no longer exist.

*backup show* _DOMAIN@TIME_, *backup verify* [_DOMAIN_[_@TIME_]], *backup delete* _DOMAIN@TIME_ [*--repo* _REPOSITORY_]
	Show a backup, read backups completely and verify their checksums, or delete one. _TIME_ is that of *backup
	list*, in UTC; its beginning is enough if it is unique. _web1@last_ is this cluster's last backup.
	The last good backup of a domain in a repository is deleted only with *--force*.

*backup files* _DOMAIN@TIME_ [_PATH_ [_FILE_]] [*--on* _FILE_SYSTEM_] [*--repo* _REPOSITORY_] [*--force*]
	Read single files of a backup: _PATH_ is a file, which is printed or saved as _FILE_, or a directory, which is
	listed. Without _PATH_ the file systems are listed, one of which *--on* can name. The host that answers needs
	the package guestfish.

*backup-plan set* _NAME_ *--for* _WHO_ *--at* _TIME_ [*--on* _DAYS_] [*--to* _REPOSITORY_] [*--keep* _RULES_]
	Let the cluster back up domains at these times of the day, in the cluster's time zone. _WHO_ are names,
	_@KEY=VALUE_ for all domains with a label, or _@all_. _DAYS_ are such as _sat,sun_. _RULES_ such as
	_daily=14,weekly=8,monthly=12_ keep the newest backup of each of the last 14 days, 8 weeks and 12 months;
	there are _last_, _hourly_ and _yearly_, too. The other backups of the plan are deleted.

*backup-plan delete* _NAME_, *backup-plan list*, *backup-plan show* _NAME_
	Delete a plan, or list all of them. The backups of a deleted plan stay.

*objective set* _WHO_ *--rpo* _TIME_ *--rto* _TIME_ [*--at* _TIME_]
	Set a recovery objective: the last backup may be as old as the RPO (_24h_), and a restore may take as long as
	the RTO (_15m_). Each night, at _03:00_ or *--at*, a restore test restores the last backup of each of these
	domains without a network, starts it until it is ready, and deletes it again. _WHO_ is a name, _@KEY=VALUE_ for
	all domains with a label, or _@all_.

*objective list*, *objective show* _WHO_, *objective delete* _WHO_
	Show whether the objectives are met and when they were last tested, or delete one.

*mem-set* _DOMAIN_ _SIZE_ [*--break-reserve*], *mem-max* _DOMAIN_ _SIZE_ [*--break-reserve*]
	Change the current memory with the guest's balloon driver, in MiB or with a unit (_2g_). The limit is the
	maximum memory, which *mem-max* changes for the next start.

*vcpu-set* _DOMAIN_ _N_ [*--break-reserve*]
	Change the number of vCPUs, up to _maxvcpus_ in the domain's file.

*block-attach* _DOMAIN_ _DISK_..., *block-detach* _DOMAIN_ _VDEV_ [*--force*], *block-list* _DOMAIN_
	Attach, detach and list disks. _DISK_ has the syntax of *gantry-xl.cfg*(5): _vms/data,raw,xvdb,rw_; without
	a device name it gets the next free one. Unmount a disk in the guest before you detach it. If the QEMU guest
	agent runs in the guest, mounted disks are refused, unless *--force* is given.

*block-limit* _DOMAIN_ _VDEV_ _LIMIT_=_VALUE_...|*none*
	Limit the bytes and operations a second of a disk, at once: *bps* and *iops*, or *read-bps*, *write-bps*,
	*read-iops* and *write-iops*. Each with *-burst* after its name allows a higher rate for *burst-seconds*
	(default: 1). Limits that are not named are removed.

*network-attach* _DOMAIN_ [_KEY=VALUE_...], *network-detach* _DOMAIN_ _IDX_|_MAC_, *network-list* _DOMAIN_
	Attach, detach and list NICs. The keys are those of _vif_.

*pci-attach* _DOMAIN_ _NAME_|_ADDRESS_, *pci-detach* _DOMAIN_ _NAME_|_ADDRESS_, *pci-list* _DOMAIN_
	Attach, detach and list PCI devices and mediated devices of the host. _NAME_ is one of *device list*.

*usbdev-attach* _DOMAIN_ _NAME_|_ADDRESS_..., *usbdev-detach* _DOMAIN_ _NAME_|_ADDRESS_..., *usb-list* _DOMAIN_
	The same for USB devices. _ADDRESS_ is *hostbus=*_N_ *hostaddr=*_N_, or _VENDOR:PRODUCT_.

*cd-insert* _DOMAIN_ _VDEV_ _TARGET_, *cd-eject* _DOMAIN_ _VDEV_
	Change the ISO image in a CD-ROM drive. _TARGET_ is _POOL/VOLUME_, or a path that exists on every host.

*rename* _DOMAIN_ _NAME_
	Rename a domain, even while it runs.

*edit* _DOMAIN_ [_FILE_] [_KEY=VALUE_...] [*--break-reserve*]
	Change a domain's configuration (*gantry-xl.cfg*(5)) in $VISUAL or $EDITOR, with _KEY=VALUE_, or with a new
	file. Changes that a running guest cannot accept take effect at its next start. Two users can change
	different keys at the same time; if both change the same key, the second change is refused.

*autostart* _DOMAIN_ on|off
	Set whether a domain without HA starts when its host boots. HA domains are always restarted, on another host
	if necessary.

*protect* _DOMAIN_ on|off
	Protect a domain or template against deletion. It cannot be undefined, and its disks cannot be detached, so
	their volumes cannot be deleted either. It can still be stopped, changed and reverted to a snapshot.

*notes* _DOMAIN_ [_TEXT_]
	Show or replace the notes of a domain. The text may have several lines; an empty one deletes the notes.

*enroll-keys* _DOMAIN_ [*--yes*]
	Give an older UEFI domain Secure Boot with Microsoft's keys of 2011 and 2023, at its next start. Its own keys
	and boot entries stay. BitLocker then asks for its recovery key, unless it was suspended in the guest.

*reset-nvram* _DOMAIN_ [*--yes*]
	Give a stopped domain new UEFI variables and an empty TPM at its next start. A domain does not start if those
	that it has run with are missing. *--yes* confirms that its boot entries and the keys in its TPM are lost.

*trigger* _DOMAIN_ nmi|reset|power|sleep|s3resume
	Press a button of the domain, or send it a non-maskable interrupt.

*sysrq* _DOMAIN_ _LETTER_, *send-key* _DOMAIN_ _KEYS_...
	Send a Magic SysRq command to a Linux guest, by keyboard if the domain has a display, otherwise as a break on
	its serial console; send key presses: _ctrl-alt-delete_, _ret_.

*screenshot* _DOMAIN_ _FILE.png_, *dump-core* _DOMAIN_ [_FILE_]
	Save a screenshot, or dump the domain's memory as an ELF core, to a file on this host (_-_: stdout; default:
	_DOMAIN.core_). The guest is paused during the dump.

*vnc* _DOMAIN_ [*-l*|*--listen* _PORT_]
	Show the VNC address of the domain's display: a Unix socket, unless it has *vnclisten*.
	With *--listen* this host accepts viewers of the same user, and of root, on _PORT_ of
	127.0.0.1 (0: any free port) until Ctrl-C and connects them to the domain. Viewers stay connected when the
	domain migrates or restarts on another host. They are disconnected when it is shut down, or has had no
	display for 10 minutes.

*delete* _DOMAIN_... [*--volumes*]
	Delete a stopped domain's definition, UEFI variables, snapshots, TPM and asynchronous replica. The answer names
	the volumes that stay. *--volumes* deletes them, too, except ISO images, read-only disks, volumes that another
	domain uses, and backing volumes of clones. It asks first if data are lost.

*import* _FILE_|_DIRECTORY_ [*--pool* _POOL_] [*--name* _NAME_] [*--network* _THEIRS=OURS_,...] [*--label* _KEY=VALUE_,...] [*--disk* _DISK=FILE_,...] [*--set* _KEY=VALUE_...] [*--start*] [*-N*|*--dry-run*]
	Import a virtual machine of another platform: a _.vmx_ file,
	an OVA or OVF of VirtualBox or VMware, an XVA of XenServer or
	XCP-ng, a _.conf_ file of Proxmox, libvirt's XML as printed by *virsh dumpxml*, or an xl.cfg file. A directory
	imports all machines in it that do not exist yet. Local disks become volumes of _POOL_; without *--pool*
	they stay files. Unsupported settings are listed. *--network* maps the machine's networks to those of the
	cluster; *--disk* gives the path of a Proxmox disk (_scsi0=/mnt/web.qcow2_); *--set* overrides settings.
	*--dry-run* only prints the resulting configuration. The import is a task: it outlives the terminal, and
	leaves no volumes if it fails or is cancelled. Files that its host cannot read are uploaded first.

*import* esxi://[_USER_@]_HOST_[:_PORT_] *--list* [*--password-file* _FILE_] [*--thumbprint* _SHA256_|*--ca-file* _FILE_]
	List the machines of an ESXi host. The password is only sent to a host whose certificate has this thumbprint,
	or is signed by this CA or by one of the system's.

*import* esxi://[_USER_@]_HOST_[:_PORT_]/_MACHINE_ *--pool* _POOL_ [*--warm*|*--copy-only*|*--trial*] [*--no-convert*] [*--virtio-win* _PATH_] [*--vddk* _DIRECTORY_] [*--datastore* _NAME=DIRECTORY_,...] [*--force*]
	Import a machine from an ESXi host, and install its virtio drivers unless *--no-convert* is given. The options
	of both forms above apply. *--dry-run* names what is missing; *--force* ignores a lack of space. *--warm*
	copies a running machine up to its last snapshot, which you have to take, then shuts it down and copies the
	rest. Nothing else is changed on ESXi. *--copy-only* does only the first copy, for a later import. *--trial*
	also starts a copy as _NAME_-trial, without network. *--virtio-win* names the drivers for Windows. If ESXi
	locks the files of a running machine, *--vddk* reads them with VMware's VDDK, and *--datastore* from a mount
	on this host. The same command continues an interrupted import.

*takeover* _SOURCE_ [_MACHINE_...|*--node* _NODE_|*--all*] [*--network* _THEIRS=OURS_,...] [*--pool* _PLACE=POOL_,...] [*--name* _NAME_] [*--rehearse*|*--end-rehearsal*]
	Take machines over from _pve://HOST_, _xen://HOST_ or _qemu+ssh://HOST_: lock each at the source, shut it down,
	rename its disks to volumes in the same storage, copy its UEFI variables and its TPM, and start it here. Without
	machines, or with *--dry-run*, print the plan.
	A machine is blocked if another one uses its disks, or if it would not boot here;
	*--no-boot-check* overrides the latter.
	A failed takeover is undone; an interrupted one continues when you run the command again, on any host.
	*--pool* says which pool a directory or _/dev/VG_ of the source is. *--rehearse* only starts a copy without a
	network. The login is by SSH: *--identity* _FILE_ names the key, and *--fingerprint* _SHA256:..._ the source's
	host key if it is not in _known_hosts_. A guest has *--shutdown-timeout* _S_ seconds to shut down (180).

*hand-back* _SOURCE_ [_MACHINE_...|*--node* _NODE_|*--all*] [*--yes*]
	Return machines to their source with the present memory, vCPUs and NICs, or undo an interrupted
	takeover. The other options are those for the plan, the login and the shutdown of *takeover*.
	*--yes* is needed for a machine whose TPM has been in use here: the source has only its former state.

*export* _DOMAIN_ *--format* ova *-O* _FILE_|- [*--force*]
	Write a stopped domain with its disks to an OVA, for VirtualBox and VMware.

*export* _DOMAIN_|_FILE_ [*--format* xl|xml|json]
	Print a domain's configuration, or convert a domain's file, as xl.cfg (the default), libvirt XML or JSON.
	*create* accepts all three. The output includes the VNC password.

*showcmd* _DOMAIN_|_FILE_
	Print the QEMU command line of a domain, quoted for a shell. Values that the host chooses at the start, such
	as tap names, are examples. Such a QEMU waits for a client on each of its two QMP sockets.

If both a _DOMAIN_ and a _FILE_ are possible, an argument with _/_ or _._ is a file if that file exists.

# NETWORKS

*net create* _NAME_ _KIND_, *net list*, *net show* _NAME_, *net delete* _NAME_
	_KIND_ is *bridge:BRIDGE*, an existing bridge of the hosts; *vlan:BRIDGE.VLAN*, a VLAN on it;
	*ovs:BRIDGE*[*,vlan=VLAN*|*,trunk=1-10:20*], an Open vSwitch bridge; *sriov:NIC*[*,vlan=VLAN*], whose
	domains get virtual functions of a NIC; *nat:SUBNET*, whose domains reach other
	networks through the address of a host; *routed:SUBNET*, which other networks have a route to; or
	*isolated*[*:SUBNET*]. Domains use the network with _bridge=NAME_ in a vif, and get an address of the
	subnet.

*net check* [_NAME_]
	Check that all online hosts have a network configured alike; without _NAME_: all networks and the hosts' own
	bridges. Lists each difference with its remedy: missing or disconnected bridges, frames that exceed the MTU
	between hosts, duplicate addresses, gateways whose firewall does not forward. The status is 1 if there are
	any.

# FIREWALL

A domain that uses a _rule set_ accepts only the connections that a rule allows. It can open any connection until one
of its sets has an *out* rule. Replies always pass. With *--dry-run* a command changes nothing, and lists the flows of
the last hour that would get another verdict.

*fw add* _SET_ _RULE_... [*--comment* _TEXT_] [*--dry-run*]
	Add a rule; the first one creates the set. _RULE_ is *in* _SERVICE_ *from* _PEER_ or *out* _SERVICE_ *to*
	_PEER_. _SERVICE_ is *tcp*, *udp* or *sctp*, each with an optional /_PORT_ or /_FIRST_-_LAST_, or *icmp*, or
	another IP protocol by name or number (*vrrp*, *esp*, *gre*, *ip/*_NUMBER_), or
	*any*. _PEER_ is *any*, an address, a subnet, a domain, *@KEY=VALUE*, *@KEY* or *@all*. *in none* and *out
	none* allow nothing.

	No guest reaches the hosts and their servers, unless a rule *infra* _SERVICE_ *to* _PEER_ allows it.
	*spoof any from* _PEER_ lets it send from their addresses. _PEER_ is no domain in these exceptions, and a set
	that has only exceptions closes nothing.

*fw remove* _SET_ _RULE_... [*--dry-run*]
	Remove a rule, named by its ID or its words. Connections that only this rule has allowed are cut.

*fw use* _SET_ *--for* _WHO_ [*--dry-run*], *fw unuse* _SET_ *--for* _WHO_ [*--dry-run*]
	Begin or end to use the set for domains, *@KEY=VALUE*, *@KEY* or *@all*, separated by commas. The rules of all
	sets of a domain add up.

*fw delete* _SET_ [*--force*] [*--dry-run*]
	Delete a set. One that is in use needs *--force*.

*fw list*, *fw show* [_SET_]
	List the sets, or show their rules and domains, the connections that each rule has allowed, and the number of
	refused frames.

*fw log* [_DOMAIN_]
	List what the hosts have refused in the last hour, the newest first.

*fw test* _FROM_ _TO_:_PORT_
	Tell whether the rules allow a connection between two domains or addresses, and which set decides it. _PORT_
	is a TCP port, *udp/*_PORT_, *sctp/*_PORT_, *icmp*, or another IP protocol as in *fw add*.
	The status is 1 if it is refused.

# DEVICES

*device list* [_HOST_], *device show* _NAME_
	List the cluster's devices, and how many are free on each host. With _HOST_: its PCI, USB and mediated devices
	with IOMMU group, driver and domain, and why it keeps some of them for itself.

*device create* _NAME_ _MATCH_, *device set* _NAME_ _MATCH_, *device delete* _NAME_
	Give a name to devices that can replace each other. _MATCH_ is *pci:VENDOR:PRODUCT*,
	*usb:VENDOR:PRODUCT*[*,serial=TEXT*] or *mdev:TYPE*; *,host=HOST* and *,address=ADDRESS* narrow it. A domain
	with the name in *pci* or *usbdev* starts on a host that has a free one. It cannot migrate or be saved; a drain
	with *--may-stop* shuts it down and starts it on another host. *set* replaces an existing name.

# STORAGE

*pool create* _NAME_ _TARGET_ [*--shared*] [*--replicas* 2] [*--create* _DEVICE_...] [*--share-with* _CLUSTER_] [*--force*], *pool list*, *pool show* _NAME_, *pool delete* _NAME_
	_TARGET_ is *dir:/PATH*, a directory on each host (*--shared*: with the same files on all of them);
	*nfs://ADDRESS/EXPORT*[*/PATH*] or *ADDRESS:/EXPORT*, with NFS version 3 or else 4;
	*nfs4://ADDRESS/PATH*, only with version 4; *lvm:VG*, a volume group on
	each host's own disks; or *lvm-shared:VG*, a volume group that all hosts see, with the locks of dlm or, if
	workers use it, of sanlock. *--create* creates the volume group on empty disks of the host that answers the
	command, also when other hosts already have the pool. That host tests the pool first; *--force* adds it even
	if the test fails. A directory or export that another cluster uses is refused, unless *--share-with* names
	that cluster. With *--replicas* 2 each volume of a pool on the hosts' own disks is on two hosts, so that its
	domain can restart on the other one.

*pool create* _NAME_ iscsi://_PORTAL_[,_PORTAL_]/_IQN_ [*--lun* _N_] [*--vg* _NAME_] [*--create*] [*--chap-user* _USER_] [*--chap-mutual-user* _USER_] [*--chap-secret-file* _FILE_]
	Every host logs in to this iSCSI disk through all portals; the pool is the shared volume group on it. The
	group has the pool's name, or that of *--vg*. *--create* creates it on the disk, which must be empty. The
	command asks for the CHAP secrets, or reads them from _FILE_, one a line: that of the hosts, and that of the
	target.

*pool create* _NAME_ rbd:_POOL_@_MONITOR_[,_MONITOR_] *--user* _USER_ [*--key-file* _FILE_]
	A pool of a Ceph cluster. Monitors are IP addresses, optionally with a port. _USER_ is without *client.*, and
	needs mon 'profile rbd' and osd 'profile rbd pool=POOL'. The command asks for its key, or reads it from _FILE_,
	which may be a keyring.

*pool check* _POOL_
	Ask all online hosts about the pool, and list each difference with its remedy: different disks or sizes,
	missing paths or locks, unsuitable timeouts, missing volumes and UEFI variables, and volumes that nothing
	uses. The status is 1 if there are any.

*pool forget* _POOL_ [*--yes*], *vol forget* _POOL/NAME_ [*--yes*]
	Remove a pool or a volume whose storage is lost for good. Without *--yes* the command only lists what is
	lost. The storage itself is not touched.

*vol create* _POOL/NAME_ _SIZE_ [*--format* raw|qcow2], *vol list* [_POOL_], *vol delete* _POOL/NAME_... [*--force*]
	*vol delete* needs *--force* if the volume is still part of the asynchronous replica of a stopped domain.
	Sizes have units, such as 512M or 10G, which are powers of 1024. The default format is qcow2; volumes in a Ceph
	pool, or in a replicated pool, are always raw.

*vol show* _POOL/NAME_, *vol attach* _POOL/NAME_ _DOMAIN_ [*--as* _VDEV_] [*--read-only*], *vol detach* _POOL/NAME_ [_DOMAIN_] [*--force*]
	Show a volume and the domains that use it; attach it to a domain, or detach it, like *block-attach* and
	*block-detach*.

*vol resize* _POOL/NAME_ _SIZE_|+_SIZE_
	Enlarge a volume. A running guest sees the new size immediately, but has to grow its partitions and file
	systems itself. Volumes cannot shrink, nor grow while their domain migrates or is saved. A revert to a
	snapshot restores the size of that time.

*vol verify* _POOL/NAME_ [*--repair*]
	Compare the two replicas of a volume, even while its guest runs, and fail if they differ. *--repair* overwrites
	the secondary replica where it differs from the primary. The setting *replica-verify-every* schedules this.

*vol promote* _POOL/NAME_ _HOST_ [*--yes*]
	Use the replica on _HOST_, even if it is old, and overwrite the other one. The domain must be stopped. Without
	*--yes* the command only says what would be lost.

*vol import* _POOL/NAME_ _FILE_|- [*--format* _FORMAT_] [*--to* raw|qcow2]
	Create a volume from a disk image on this host or from stdin. qcow2, vmdk, vhdx, vdi and vpc images are
	recognized; raw needs *--format*. Images that depend on other files are refused. Input from a pipe is first
	stored in _$TMPDIR_ (_/var/tmp_).

*vol export* _POOL/NAME_ _FILE_|- [*--format* _FORMAT_] [*--compress*] [*--force*]
	Export a volume to a file on this host, or to stdout (through _$TMPDIR_). Domains that write to it must be
	stopped. The file appears under its name when it is complete; only *--force* replaces an existing file.
	The default format is the one that the file's suffix names, or else qcow2.
	For root on a host the task writes the file by itself, also with *--no-wait*. *task cancel* ends it.

*vol clone* _POOL/NAME_ _POOL/NEW_
	Copy a volume, within its pool or to another. Domains that write to it must be stopped; snapshots are not
	copied. To copy whole domains use *clone*.

*vol adopt* _POOL/NAME_
	Register an existing image in the pool as a volume. First copy the image into the pool's directory or
	export, as _NAME_.qcow2 or _NAME_.raw. Its contents do not change.

*vol move* _POOL/NAME_ _POOL_ [*--bandwidth* _RATE_]
	Move a volume to another pool, under the same name. Its domain can run and is paused for a moment at the
	end. If a host or daemon fails in the meantime, the domain still has one complete disk. *task cancel*
	cancels the move. The domain must be stopped if the volume has snapshots, or if one of the pools is
	replicated. Snapshots do not move into or out of Ceph and replicated pools.

*replication set* _DOMAIN_ *--to* _HOST_ [*--every* _TIME_] [*--rpo* _TIME_] [*--yes*]
	Replicate the local disks of a running domain asynchronously to another host, by default every _15m_. Each round
	sends what has changed, of all disks at one moment. If the domain's host is confirmed dead, the domain starts
	from the replica if that loses at most the work of *--rpo*; otherwise it waits for its host. Options that are
	left out stay as they are. Another _HOST_ deletes the present replica; see *replication delete*.

*replication list* [_DOMAIN_], *replication show* _DOMAIN_
	List the asynchronous replicas and their age.

*replication promote* _DOMAIN_ [*--yes*] [*--undo*]
	Fail over to the replica, however old it is. The domain must be stopped, or its host confirmed dead. Without
	*--yes* it only says what would be lost. Once the domain runs, its former disks are overwritten and become the
	replica; until then *--undo* returns to them.

*replication delete* _DOMAIN_ [*--yes*]
	Stop replicating, and delete the replica. *--yes* is needed while the domain does not run, because the replica
	may then be all that is left of its disks.

# HOSTS

*cluster init* _NAME_ [*--address* _IP_] [*--link* _IP_,...] [*--migration-address* _IP_] [*--host-name* _NAME_] [*--bridge* _BRIDGE_] [*--uplink* _INTERFACE_] [*--watchdog* _DEVICE_] [*--accel* _MODE_] [*--token-timeout* _MS_] [*--no-start*] [*--force*]
	Create a cluster with this host as its first member: write the CA and its keys, corosync's configuration and
	_/etc/gantry/host.yaml_, start the services, and print the command that other hosts join with, the
	address of the web console, and the commands that create its first user. If it was interrupted, run it again.

	It first runs the checks of *cluster check-host*. Errors stop it before anything changes, unless *--force*
	is given; warnings do not.

	*--address* is only needed if the host has several suitable addresses. *--bridge* (gbr0) is the default
	bridge for domains; *--uplink* adds a NIC to it that the host does not use itself. Without either,
	domains can only reach each other. *--token-timeout* (or *--token*) is
	corosync's token timeout, 200 to 5000 ms: with a longer one,
	the failure of one host could make all others fence themselves. With *--no-start* something else
	has to start the services, and the command waits for them. *--force* also moves the files of a former
	cluster aside; nothing is deleted.

*cluster join* _ADDRESS_ *--token* _TOKEN_ [*--address* _IP_] [*--link* _IP_,...] [*--migration-address* _IP_] [*--host-name* _NAME_] [*--bridge* _BRIDGE_] [*--uplink* _INTERFACE_] [*--watchdog* _DEVICE_] [*--accel* _MODE_] [*--no-start*] [*--force*] [*--replace*] [*--worker*]
	Join this host to the cluster of the host at _ADDRESS_, and wait until it is online. The token contains the
	fingerprint of the cluster's CA, so that no other host can answer in its place. The checks are those of
	*cluster init*. If it was interrupted, run it again.

	A host that was removed while it was away joins again with its former settings, unless a domain still runs
	on it. With *--replace* this host replaces a dead host of the same name, for instance after a
	reinstallation. It keeps the labels and fence devices. Data that only the dead host had are lost, as
	with *host delete --yes*.

	The host becomes a member, which runs corosync, votes and keeps the log. With *--worker* it does none of
	these, and runs domains all the same. Three to nine members are enough; join further hosts as workers.

*cluster check-host* [_ADDRESS_ *--token* _TOKEN_] [_OPTIONS_ of *cluster join*]
	Check whether this host can create or join a cluster, and list each problem with its remedy. Nothing
	changes. It checks the host's address, NIC and bridge, KVM, the clock, and files of a former
	cluster. With the address of a cluster host and a token, which stays valid, it also checks whether the
	cluster would accept the host, compares clocks and releases, and tests the ports and the MTU in both
	directions. The status is 1 if there are problems. JSON: like *cluster verify*.

*cluster make-bridge* _BRIDGE_ _NIC_ | *--keep*
	Move this host's NIC and its addresses to a new bridge, for *--bridge* above. Connections to the
	host survive. The change is reverted after 60 s, or by a reboot, unless *cluster make-bridge --keep*
	confirms it. For hosts whose network is configured in _/etc/network/interfaces_.

*cluster token*
	Create another token. It is valid for one host and 24 hours. Users need the right *access*.

*cluster status*
	Show the members, the quorum and the replicated log, as seen by the host that answers.

*cluster recover* [_HOST_...] [*--yes*]
	For emergencies: most hosts are lost for good, and the rest has no quorum. Run it on a remaining host. The
	remaining hosts then continue without the named ones, which have to be all missing hosts. Changes that this
	host has not received are lost: without *--yes* the command shows since when, and does nothing. Lost hosts
	that return take no part, and have to join again.

*cluster rotate-key*
	Replace corosync's key on all members, without a restart. A member that is down gets it when it returns. The
	cluster does this by itself when a member is deleted, replaced or demoted.

*cluster backup* _FILE_|- [*--force*] [*--passphrase-file* _FILE_]
	Back up the cluster's state to a file for *cluster restore*, with all keys and passwords but without the
	domains' disks. The file appears when it is complete, and only its owner can read it. *--force* replaces an
	existing file. For root, and users with the right _access_.
	It is encrypted with a passphrase of at least 12 characters, from the terminal or from *--passphrase-file*.

*cluster restore* _FILE_|- [*--passphrase-file* _FILE_] [_options of_ *cluster init*]
	For emergencies: all hosts are lost. Run it on a newly installed host. It restores the cluster with this
	host alone and with all domains stopped. Make sure that no old host runs before you start them. The other
	hosts join with *cluster join --replace*. *--force* moves the files of a former cluster aside.

*cluster selftest* [*--fence* _HOST_ *--yes*]
	Test the cluster with a small guest. Each fence device is queried. The guest writes to a new volume in each
	shared pool, migrates round all hosts and back, and verifies its memory and disks on each. Every step prints
	its result and times, or why it was skipped. If one fails, the command ends with status 1. The cluster removes
	the guest and its volumes in any case. Ctrl-C cancels the test. JSON: the task, with its _steps_.

	*--fence* also cuts the power of _HOST_ while the guest runs there, verifies the guest's disks after the
	failover, and switches the host on again. This is refused if other domains run there, or if the cluster would
	lose its quorum.

*cluster roll* [*--hosts* _HOST_,...] [*--at-once* _N_] [*--live-update*] [*--reboot*] [*--may-stop*] [*--reason* _TEXT_] [*-N*|*--dry-run*]
	Maintain hosts one after another (default: all) while the domains keep running. Each host is drained, runs
	the executables in _/etc/gantry/maintenance.d_, reboots with *--reboot*, and gets its domains back before
	the next host follows. If a domain cannot migrate, the command lists it and does nothing (status 113);
	*--may-stop* saves such domains or shuts them down instead. If a host, a step or a migration back fails, or a
	host lacks a step of the others, the maintenance pauses, and the command ends with status 1. *--dry-run* names
	such hosts. Ctrl-C only ends the progress display.

	*--at-once* _N_ maintains up to _N_ hosts at the same time, or fewer if the others would lack capacity or the
	reserve; an event then says so. With *--reboot*, _N_ must not be so large that the others would lose the
	quorum. Workers do not count for that: if the roll includes some, _N_ may be larger, and the cluster reboots
	only as many members together as the quorum allows.

	*--live-update* drains no host. Each runs its executables beside its guests, and then all of its domains get the
	installed QEMU: in place, or by a migration to another host and back. A failed update in place pauses the
	maintenance. If a domain can be updated in neither way, the maintenance continues, and ends with status 1.
	*--dry-run* prints the table of *live-update*. Not with *--reboot* or *--may-stop*.

*cluster roll status*|*pause*|*resume*|*abort* [*--reason* _TEXT_]
	Show, pause, continue or cancel the maintenance. After *abort* a host that is being drained accepts domains
	again, and a drained one stays in maintenance. JSON: _host_ (or "hostA, hostB"), _step_ (_drain_, _work_,
	_reboot_, _health_, _return_, _update_, _done_, _aborted_), _paused_, _why_paused_, _hosts_, _not_updated_.

*host drain* _HOST_ [*--reason* _TEXT_] [*--may-stop*] [*--migrate-only*] [*--to* _HOST_] [*--no-migrate*] [*--no-save*] [*--time* _TIME_] [*--save-time* _TIME_] [*--until-boot*] [*--switch-on*] [*-N*|*--dry-run*]
	Migrate all domains off a host (_._: the one that receives the command), and keep it empty until *host
	return*, or with *--until-boot* until it has rebooted. A failed migration is repeated with another host.
	Domains that cannot migrate keep running; they are listed with the reason, and the status is 1.

	With *--may-stop* they are saved or shut down instead (*cluster set on-host-stop=*, _gantry_on_host_stop_), and
	continue when the host returns. *--no-migrate* treats all domains like that, and *--no-save* always shuts them
	down. *--time* is the time for a shutdown (default: 3 minutes, plus 1 s for each GiB), *--save-time* that for a
	save (default: no limit). These four options and *--until-boot* imply *--may-stop*, unless *--migrate-only* is
	given. *--to* names the only destination, and implies *--migrate-only*. *--force*, *--max-downtime*,
	*--deadline*, *--max-pause*, *--no-post-copy*, *--post-copy*, *--offline*, *-p*|*--paused*, *--bandwidth*,
	*--plane*, *--compression* and *--channels* apply to each migration as in *migrate*.

	The command shows the progress and the downtime of each migration. *--dry-run* predicts them, which takes a few
	seconds for each domain. A drain needs the right *hosts*; without it, use *migrate* for each domain.

	Ctrl-C only ends the progress display. *host list* shows the progress, and when the host can be switched
	off. A drained host is not fenced, however long it is away. Only in a cluster of two hosts without a quorum
	device the other host has to fence it; *--switch-on* powers it on again afterwards. The service
	*gantry-domains* runs this command with _._ and *--until-boot* when the host shuts down. If the cluster
	then has no quorum for 20 s, or makes no progress for ten minutes, the host's agent shuts the guests down.

*host return* _HOST_ [*--stay*]
	End a host's maintenance and migrate its domains back, except those that somebody has migrated since or that
	no longer fit; *--stay* migrates none. During a drain it stops the drain. A host that balancing has switched
	off is switched on.

*host power-on* _HOST_...
	Switch a host on with its fence devices, also without a quorum. It rejoins when it has booted. The status is 1
	if no level succeeded. JSON: like *fence test*.

*host cordon* _HOST_ [*--reason* _TEXT_], *host uncordon* _HOST_
	Keep new domains off a host: the cluster does not place or migrate domains there, and commands that name the
	host need *--force* (*create*, *start*, *migrate*). Running domains stay. Reboots do not end this.
	*host uncordon* also ends the probation of a host that has failed.

*host promote* _HOST_, *host demote* _HOST_
	Make a worker a member, or a member a worker, and wait until the host has done so. Its domains keep running.
	A promoted host starts corosync and gets the log and the cluster's keys; a demoted one stops corosync and
	deletes them. Ctrl-C only ends the progress display. Each command takes the other back.

*host link* [*list* | *add* _HOST=ADDRESS_... | *set* _HOST=ADDRESS_... [*--link* _NUMBER_] [*--offline*] [*--force*] | *remove* _NUMBER_ [*--force*]]
	*list* shows each host's address on each cluster link, and whether the link works there. Link 0 has the
	addresses of *--address*, and further links those of *--link*, in *cluster init* and *cluster join*.

	*add* adds a link with the lowest free number, and waits until it is up. Every member needs an address on it,
	and workers should have one. Configure the addresses on the hosts first.

	*set* changes the addresses of hosts on a link, by default link 0, and waits until those that are online use
	them. It needs *--force* if a host lacks its new address, or does not reach the members from it.
	*--offline* needs no quorum: it only changes _corosync.conf_ and _host.yaml_ of this host, and restarts
	its services. Run it on each host that has lost the cluster, and the command without it on a host with a
	quorum.

	*remove* removes a link other than link 0. It needs *--force* if a host has no other link that is up.

*label* _DOMAIN_ _KEY=VALUE_..., *host label* _HOST_ _KEY=VALUE_...
	Set labels, for use in rules. _KEY=_ removes a label. A domain or host can have 64.

*rule create* _NAME_ *apart*|*together* _DOMAIN_|_@LABEL_... [*--across* _LABEL_] [*--soft*], *rule create* _NAME_ *hosts*|*not-hosts* _HOST_... *--for* _DOMAIN_|_@LABEL_,... [*--soft*]
	Keep domains on different hosts, on the same host, only on certain hosts, or off them. Rules apply whenever
	the cluster chooses a host; a domain that a rule keeps from starting waits and shows the reason. Running
	domains stay where they are. *migrate* needs *--force* to break a rule. _@tier=db_ selects all domains with
	this label, _@tier_ those with any value of it. With *--across* hosts with the same value of their label
	count as one. *--soft* makes it a preference. A rule that contradicts others is refused.

*rule list*, *rule show* _NAME_, *rule delete* _NAME_
	List the rules; delete one. Rules follow renamed domains, and end when no domain or host is left in them.

*rule check*
	List broken rules, the domains that break them, and how many migrations would fix them. The status is 113 if
	a rule without *--soft* is broken. *cluster verify* shows them, too.

*host list*, *host show* _HOST_
	Show hosts with their memory and state.

*host delete* _HOST_ [*--yes*]
	Remove a host from the cluster permanently. It must not run domains, nor be the only one with certain
	volumes or saved images. If it is confirmed dead (by a fence device or *fence confirm*), *--yes* removes these
	as well; without it they are listed. A domain that loses a disk stays defined, and cannot start until a
	volume of that name exists again or the disk is detached. Other HA domains that waited for the host start
	elsewhere.

*live-update* _DOMAIN_...|*--host* _HOST_ [*--force*] [*--in-place*] [*-N*|*--dry-run*]
	Replace the QEMU of running domains by the installed one, and print the versions, the time and the downtime.
	*--host* updates the outdated domains of a host, and with *--force* all of them. A domain with shared memory
	(*cluster set live-update=on*, _gantry_live_update_) stays on its host, and its memory is not copied. Others
	migrate to a host whose QEMU is at least as new; *--in-place* refuses them instead. If an update fails, the old
	QEMU continues. The status is 1 if one of several domains was not updated.

	*--dry-run* shows how each domain would be updated; the status is 113 if one would be refused. JSON: _domain_,
	_host_, _method_ (_current_, _in_place_, _migration_, _busy_, _impossible_), _running_qemu_, _installed_qemu_,
	_destination_, _reason_.

*cpu-baseline* [*--pin*]
	Show the CPU of domains without *gantry_cpu*, for each vendor: model, flags, x86-64 level and address width, and
	which features each host lacks. *--pin* writes it to the setting *cpu-baseline*, so that it no longer follows
	the hosts. JSON: _baselines_, each with _accel_, _vendor_, _model_, _flags_, _level_, _phys_bits_, _pinned_,
	_pin_, _warnings_ and _hosts_.

*status*
	Show the cluster on one screen: whether all is well, the last failure of a host and what became of its
	domains, problems, running tasks, what the next failure would do, and what is left to set up.

*report* [_FILE_|-] [*-s*|*--since* _DURATION_] [*--only* _HOST_,...] [*--force*]
	Collect the logs and the state of all hosts for a bug report, as a tar.gz file without passwords, keys and the
	guests' consoles. It needs no quorum, and root of a host needs no clusterd either. *--since* sets how far back
	the journal is read (default: _1d_). *--force* replaces an existing file. Warnings name what is missing; the
	status is 0 all the same. JSON: the file's _name_, and these lines in _missing_.

*cluster verify*
	Check the cluster for problems, and for those that a host failure would cause, and show a remedy for each:
	hosts that are down, cannot be fenced or lack their agent; lost or differing pools; domains that do not run;
	HA domains that only one host can run; different versions; no capacity or no quorum after a failure. The status
	is 1 if there are any. JSON: _findings_, each with _severity_ (_error_: down or unprotected now; _warning_:
	after the next failure), _kind_ (stable), _subject_, _text_, _remedy_.

*cluster set* [_KEY=VALUE_...]
	Change settings of the whole cluster, such as *balance=even*; without any, show them. *clusterctl help cluster
	set* lists them all, and *gantry-cluster*(5) explains them.

*cluster export* [*--state*], *cluster apply* _FILE_ [*-N*|*--dry-run*] [*--yes*] [*--force*]
	Export the cluster's configuration to one file, and apply it: settings, pools, rules, labels, fence devices,
	HA policies (*gantry-cluster*(5)). *apply* lists the changes and makes all of them or none. _FILE_ can be
	_-_ for stdin. Removals need *--yes* (status 107). A file is refused if somebody has changed the cluster
	since it was exported (status 113). *--force* applies it even if the host that answers cannot use a new pool
	now. JSON: a list of _change_ (_added_, _changed_, _removed_), _what_, _from_, _to_. *export --state* prints
	the complete state with loads but without passwords as JSON, for *plan* *--state*.

*fence list*, *fence show* _HOST_, *fence set* _HOST_ _AGENT_ [_KEY=VALUE_...] [{*+*|*,*} _AGENT_ [_KEY=VALUE_...]]... [*--level* _N_] [*--timeout* _TIME_], *fence delete* _HOST_
	Configure the fence agents (such as *fence_ipmilan*(8)) that switch a host off. Domains of a failed host
	only restart elsewhere when the host is confirmed off. Agents separated by *+* get the levels 1, 2, ...; the
	next level is tried when one fails or is silent. Agents separated by *,* form one level, and all have to
	succeed. *--level* sets one level and keeps the others. *--timeout* limits each run of these agents (180s).
	The cluster tests the devices now and every hour. The agent *watchdog*
	stands for the host's own watchdog (_watchdog_ in its host.yaml), which resets the host when it is out of
	contact; the host then counts as off after a timeout. *storage:*_POOL_[,_POOL_...] makes the disks of iSCSI
	pools refuse the host's writes; it confirms nothing if the host can also write elsewhere.

*fence test* _HOST_ [*--really* *--yes*]
	Test each fence device: query its status; with *--really* also switch the host off and on again with each
	level, and wait in between until the cluster has noticed. The host must not run domains then, and the command
	has to run on another host. The status is 1 if a device failed or the host stayed up; that also becomes a
	condition of the host. JSON: a line for each step, with _agent_, _level_,
	_action_ (_status_, _off_, _seen_, _on_), _ok_, _text_, _took_ms_.

*fence run* _HOST_ *--yes* [*--reason* _TEXT_]
	Fence a host now, whether it responds or not, and wait until it is confirmed off. Its domains restart
	elsewhere. The status is 1 if its devices failed.

*fence wait* _HOST_ [*--reset*]
	Wait until a failed host is confirmed off. For programs with their own locks: *fence_gantry* calls it for
	*dlm_controld*(8), with the corosync node number. *--reset* fences a host that comes back alive, because it
	has lost its locks.

*fence history* [_HOST_]
	Print the failures of hosts and the actions of their fence devices. JSON: one event a line.

*fence confirm* _HOST_ *--yes*
	Confirm manually that a failed host is off, if no fence agent can. If it is still running, two hosts write
	to the same disks. With two or four hosts, of which half remain, this works without a quorum and lets them
	continue. Run it on a host that was up as long as the failed one, because changes that only the failed host
	received are lost.

# HIGH AVAILABILITY

*ha set* _DOMAIN_ [*--enabled* yes|no] [*--priority* _N_] [*--order* _N_] [*--delay* _S_] [*--ready* _BY_] [*--ready-time* _S_] [*--restarts* _N_] [*--isolation* stop|leave] [*--preemptible* yes|no] [*--hung* _S_]
	Set a domain's HA policy; without options show it. Times have units: 90s, 30m, 2h. JSON: _name_, _ha_,
	_policy_.

	*--enabled*
		Whether the domain restarts on another host if its own fails.
	*--priority*
		0 to 255 (default 100); higher priorities get capacity first.
	*--order*, *--delay*
		Start after all domains of lower orders are ready; seconds to wait before the next order starts.
	*--ready*, *--ready-time*
		When it counts as ready: when it is _running_ (default), when its guest _agent_ answers, when
		*port:*_ADDRESS:PORT_ accepts connections, or after a _time_. *--ready-time* is that time, or the
		timeout of the other checks (default 120).
	*--restarts*
		Restarts after successive crashes on one host (default 3), then as many on another one. After that
		the domain has failed.
	*--isolation*
		What a host without quorum does: _leave_ it running (default), or _stop_ it after 20 s, so that it can
		start elsewhere.
	*--preemptible*
		_yes_: stop it if a domain with a higher priority needs the capacity.
	*--hung*
		Restart it if its guest agent has stopped answering for this long (0: never).

*ha status*
	Show whether HA is armed; all HA domains with host, state, priority, order, readiness and restarts; and for
	each host how many domains would restart elsewhere, or lack capacity, if it failed now. JSON: _armed_,
	_until_ms_, _reason_, _domains_, and _hosts_, each like the answer of *whatif fail* with its _host_.

*ha disarm* [*--for* _TIME_] [*--reason* _TEXT_], *ha arm*
	Suspend all automatic actions (default 30m, at most 24h), and resume them. While HA is disarmed, the cluster
	does not fence, restart, migrate or stop anything automatically, and a host without quorum keeps its domains
	running. *cluster status* and *list* show this.

*whatif fail* _HOST_...
	Show where domains would restart if these hosts failed now, which would lack capacity, and whether the others
	keep the quorum. Nothing changes. The status is 113 if an HA domain would not run again. JSON: _failed_,
	_moves_ (_domain_, _from_, _to_, _reason_, _priority_), _quorate_, _quorum_text_, _notes_, _starts_,
	_no_room_, and _goes_on_: whether the remaining hosts may start domains.

*plan start* _DOMAIN_|_FILE_
	Show where a domain would start, or migrate if it runs, with the score of each host or the reason that rules
	it out. _FILE_ describes a domain that does not exist yet. The status is 113 if no host is possible. JSON:
	_host_, and _verdicts_ (_host_, _filter_, _why_, _score_, _parts_).

*plan drain* _HOST_, *plan balance*
	Show what the leader would do now: the migrations of a drain with their order and reasons, and the domains
	that cannot migrate; or the same as *balance status*. Nothing changes.
	The status is 113 if a domain cannot migrate. JSON: _steps_ (_action_, _domain_, _from_, _to_, _after_,
	_reason_), _blocked_ (_domain_, _why_) and _waits_.

All three, and *rule check*, accept *--state* _FILE_ from *cluster export --state* and then work without a cluster.

*balance status* [*--policy* _POLICY_]
	Show the balancing policy, each host's load before and after the proposed moves, and their reasons, or why
	there is no move. *--policy* previews another policy; while balancing is off, _even_ is previewed. JSON: as for
	*plan balance*, with _balance_ (_policy_, _summary_, _hosts_, _history_).

*balance set* even|pack|rules|off [*--mode* auto|advise]
	Choose the policy, and whether the cluster starts the moves or only proposes them. These are the settings
	_balance_ and _balance-mode_ of *cluster set*.

*balance apply* [*--policy* _POLICY_] [*--dry-run*]
	Start the moves of *balance status* now, and wait for them. The policy stays as it is. The status is 113 while
	balancing has to wait, for instance for a drain or another migration.

*balance history*
	List the recent moves of balancing, with their reasons and results.

# FROM ANOTHER MACHINE

A _context_ is a cluster and your login there, stored in _~/.config/gantry/contexts_. The first of these chooses it:
*--context*; _GANTRY_CONTEXT_; _GANTRY_HOSTS_ with _GANTRY_TOKEN_ and _GANTRY_CA_; *context use*. The context *local* is
this host. When a host is down, another member answers.

*login* [_URL_...] [*--user* _USER_] [*--password-file* _FILE_] [*--code* _CODE_] [*--token-file* _FILE_]
	Log in over HTTPS, and make this the current context. It has the cluster's name, or that of *--context*. Without
	a _URL_: log in again. If this machine does not trust the certificate, confirm the fingerprint of the cluster's
	CA, or give *--fingerprint* _SHA256_ or *--ca* _FILE_. *--server-name* _NAME_ is the name in the certificate,
	if the _URL_ has another one.

*logout*
	End the session, and forget the token.

*context list*, *context show* _NAME_, *context use* _NAME_, *context delete* _NAME_
	List the contexts, show one, make it the current one, or log out and delete it.

# USERS AND RIGHTS

Root of a host has all rights. Other users need a token, for HTTPS (*gantry-httpd*(8)) or in the environment
variable _GANTRY_TOKEN_ for *clusterctl* on a host, and have the rights of their roles.

*user create* _USER_ [*--password-file* _FILE_|*--pam*|*--no-password*]
	Create a user, without any rights yet. The command asks for the password, which is for HTTPS logins.

*user list*, *user show* _USER_, *user delete* _USER_
	List the users with their roles and type of password; delete one, with all of the user's tokens.

*user passwd* _USER_ [*--password-file* _FILE_|*--pam*]
	Change a user's password. This ends all sessions of the old password; API tokens stay valid.

*grant* _USER_ _ROLE_ [*--domain* _DOMAIN_|*--pool* _POOL_|*--label* _KEY=VALUE_|*--network* _NETWORK_|*--device* _DEVICE_], *revoke* _USER_ _ROLE_ [...]
	Grant or revoke a role: on everything; on one domain; on a pool with its volumes and the domains whose disks
	are all in it; on the domains with a label; on a network, to connect domains to it; or on a device, to give it
	to domains. Users only see objects that they have rights to.

*grant* *--group* _GROUP_ _ROLE_ [...], *revoke* *--group* _GROUP_ _ROLE_ [...]
	The same for a group of the OpenID provider, or as *pam:*_GROUP_ for one of PAM users. Members get a role at
	their next login, and lose it immediately.

*group list*, *group show* _GROUP_
	Show the roles of groups.

*project create* _PROJECT_ [_OPTIONS_], *project set* _PROJECT_ [*--name* _NAME_] [_OPTIONS_]
	Create or change a project: a tenant that owns domains, volumes and backups. *--pools*, *--networks*,
	*--repositories* and *--templates* list what it may use, separated by commas. Its quotas are *--vcpus*,
	*--memory*, *--storage*, *--domains*, *--volumes*, *--snapshots*, *--backups* and *--user-data*. The value
	_none_ removes a setting.

*project list*, *project show* _PROJECT_
	Show projects with their usage and quotas.

*project assign* _PROJECT_|*none* _DOMAIN_|_POOL/VOLUME_...
	Move objects to a project. A domain takes its volumes, snapshots and backups along.

*project delete* _PROJECT_ [*--yes*]
	Delete an empty project and the roles on it. *--yes* leaves the backups of its deleted domains to the cluster's
	administrators.

*mfa create* _USER_ _NAME_
	Give a local user one-time codes (TOTP) as a second factor: show a secret for an authenticator app, and ask for
	its first code. Users add codes and security keys for themselves in the web console.

*mfa list* _USER_, *mfa show* _USER_ _NAME_, *mfa delete* _USER_ _NAME_|*--all*
	List a user's second factors; delete one. *--all* deletes all of them and ends the user's sessions.

*oidc set* _ISSUER_ *--client-id* _ID_ [*--secret-file* _FILE_|*--public*] [*--ca-file* _FILE_] [*--label* _TEXT_] [*--scopes* _WORDS_] [*--user-claim* _CLAIM_] [*--groups-claim* _CLAIM_]
	Let the users of an OpenID provider log in to the web console, if one of their groups has a role. The command
	asks for the client's secret, and replaces all earlier settings. The defaults are the scope *profile* and the
	claims *preferred_username* and *groups*. Another _ISSUER_ deletes the users of the previous one.

*oidc show*, *oidc test*, *oidc delete*
	Show the provider and the roles of its groups; check that this host can read its configuration and keys;
	remove it with its users.

*role list*, *role show* _ROLE_, *role create* _ROLE_ _RIGHT_..., *role delete* _ROLE_
	List the roles and their rights; create or delete a role. *viewer*, *auditor*, *operator*, *admin* and
	*scraper*, which only reads metrics, always exist.

*token create* _NAME_ *--user* _USER_ [*--days* _N_]
	Create an API token for a user, and print it once. The cluster only stores its hash. It expires after 90
	days, or _N_.

*token list*, *token show* _NAME_, *token delete* _NAME_
	List the tokens and their expiry dates; revoke one immediately.

# NOTIFICATIONS

The cluster reports failed hosts with what became of their domains, failed backups, crashes, the loss of the quorum,
and what *cluster verify* finds. Messages wait while a server is down.

*notify create* _NAME_ _TARGET_ [*--for* all|errors] [*--ca-file* _FILE_] [_OPTION_...], *notify set* _NAME_ _TARGET_ [_OPTION_...]
	Add a target, or replace one with *set*. _TARGET_ is *mail:*_ADDRESS_[,_ADDRESS_...], the URL of a
	webhook, or *file:*_PATH_ with that URL in the file, where other users cannot see it. With *--ca-file* only
	these certificates are trusted.

	Mail needs *--server* _smtps://HOST[:PORT]_ (TLS) or _smtp://HOST[:PORT]_ (STARTTLS, unless *--no-tls* is
	given). *--user* _USER_ and *--password-file* _FILE_ log in. *--from* _ADDRESS_ sets the sender.

	A webhook gets JSON. *--signing-key-file* _FILE_ signs it with HMAC-SHA256. *--header-file* _FILE_ adds a
	header such as _Authorization: Bearer TOKEN_.

*notify list*, *notify show* _NAME_, *notify delete* _NAME_
	List the targets, with the number of waiting messages and why they cannot be delivered, or delete one.

*notify test* _NAME_
	Send a test message from this host, and print what the server answers.

# CERTIFICATES

The hosts renew their own certificates.

*cert list*, *cert show* _NAME_
	List the certificates with their end and their names, or show one: _ca_, _host/HOST_ or _console/HOST_.

*cert set* _CERTIFICATE_ [_KEY_]
	Install a certificate for the console and API of this host, without a restart. The files are in PEM format.
	_CERTIFICATE_ has the server's certificate and then its chain; without _KEY_ also the key. Clients get it for
	the names in it, and the built-in one for others.

*cert delete*
	Return the console of this host to the built-in certificate.

*cert rotate-ca*
	On a member: replace the cluster's CA and the certificates of all hosts, and wait until the old CA is no longer
	trusted. A host that is down gets its certificate when it returns. Afterwards give _/etc/gantry/pki/ca.crt_ to
	all clients.

# OTHER CLUSTERS

*peer allow* _NAME_ [*--pool* _POOL_,...] [*--network* _NETWORK_,...] [*--label* _KEY_[=_VALUE_],...] [*--change*]
	Let another cluster migrate domains into these pools and networks, and print its token. Its domains keep only
	the listed labels; _KEY_ alone allows any value. *--change* replaces the three lists and the token.

*peer create* _NAME_ _ADDRESS_[,_ADDRESS_...] *--token-file* _FILE_, *peer set* _NAME_ _ADDRESS_[,_ADDRESS_...] *--token-file* _FILE_
	Add a cluster to which domains can be migrated, with the addresses of some of its hosts and the token that
	*peer allow* has printed there. _FILE_ may be *-*. *set* replaces the addresses and the token.

*peer list*, *peer show* _NAME_, *peer delete* _NAME_
	List the peers, or forget one and revoke its token.

*peer resolve* _DOMAIN_ *--here*|*--there*
	A domain is in doubt if its source has not heard whether the other cluster has taken it. The clusters settle
	this when they meet again. If the other one is lost for good, *--here* continues the guest in this cluster;
	it then runs twice if the other one has it after all. *--there* removes the domain here and keeps its volumes.

# TASKS AND EVENTS

*task list* [*--running*], *task show* _TASK_, *task watch* _TASK_, *task cancel* _TASK_...
	List, follow and cancel tasks. A migration can be cancelled until it is committed; the domain continues on
	its old host. If a *clone* is cancelled, the domains whose volumes are complete stay, and the others are
	removed.

*events* [_NAME_...] [*-s*|*--since* _TIME_] [*-n*|*--lines* _N_] [*-w*|*--watch*]
	Print events, of the whole cluster or of certain domains, hosts and pools. *--since* is a duration (_30m_,
	_2h_, _1d_) or a time (_07:30_, _'2026-11-21 07:30'_). *--lines* prints only the last ones. *--watch*
	continues with new events. An event that keeps repeating is counted. JSON: one event a line.

*audit* [*-u*|*--user* _USER_] [*--object* _NAME_] [*--action* _TEXT_] [*--refused*] \
[*-s*|*--since* _TIME_] [*--until* _TIME_] [*-n*|*--lines* _N_] [*-l*|*--long*]
	Show who did what: the commands, logins, consoles and refusals of all hosts, for a year. Without *--since* and
	*--lines* it shows the last 50 entries. *--action* selects actions that begin with _TEXT_. *--long* adds the
	token and the details of each request. A warning says which entries may be missing. Needs the right *audit*.

*audit* verify [*--hash* _HASH_] [*-s*|*--since* _TIME_]
	Check the hashes in the audit logs of all hosts, and compare the logs. Exits with 1 if an entry was changed or
	removed. *--hash* also checks that the entry with this hash, from syslog or an earlier run, still exists.
	*--since* leaves out damage that hosts have noted before that time.

*metrics* [*-f*|*--file* _FILE_]
	Print metrics of hosts, pools, domains and migrations in the OpenMetrics text format, for Prometheus.
	*--file* replaces the file atomically, as the textfile collector of node_exporter requires.

# MORE

*completion* bash|zsh|fish
	Print the script that completes commands, options, settings, labels and the names of all objects; the package
	installs it. Names come from the current context, or that of *--context*, with your rights. If the cluster does
	not answer within two seconds, or twice the *--timeout* on the line, none are offered.

*help* [_SUBJECT_|_NOUN_|_COMMAND_|_TOOL_] [*-a*|*--all*|*--long*]
	Without an argument: the first steps and the subjects. *--all* lists all commands.
	_TOOL_ is *xl*, *virsh*, *qm*, *kubectl*, *pvecm*, *pvesm*, *ha-manager* or *vzdump*.
	See also *help options* and *help synonyms*.

*version*

# OUTPUT FOR PROGRAMS

Names and words in the output of *-o json* stay the same in later releases; new ones can be added. States and
choices are words, sizes are in bytes. Fields that end in _\_ms_ are in milliseconds; points in time count from
1970. Errors go to stderr, and the exit status shows their kind.

- *list*, *show*: _name_, _id_, _uuid_, _state_, _reason_, _state\_since\_ms_, _host_, _last\_host_, _ha_,
  _memory\_bytes_, _max\_memory\_bytes_, _vcpus_, _max\_vcpus_, _cpu\_time\_ns_, _vnc_, _starts_, _created\_ms_,
  _up\_since\_ms_, _task_; *show* and *list --long* also _spec_ and _pending_.
- *host list*, *host show*: _name_, _node\_id_, _address_, _migration\_address_, _state_, _reason_,
  _state\_since\_ms_, _leader_, _agent\_connected_, _memory\_bytes_, _memory\_free\_bytes_, _cpus_, _domains_,
  _accel_, _watchdog_, _lost\_pools_, _qemu\_version_, _probing_, _missing\_components_, _conditions_, _version_.
- *task list*: _id_, _kind_, _state_, _stage_, _reason_, _domain_, _volume_, _snapshot_, _source_, _destination_,
  _created\_ms_, _ended\_ms_, _figures_.
- *events*, one object a line: _id_, _time\_ms_, _severity_, _subject_, _kind_, _text_, _count_,
  _first\_time\_ms_, _first\_id_.
- *vol list*, *vol show*: _pool_, _name_, _format_, _size\_bytes_, _state_, _reason_, _host_, _used\_by_.
- *pool list*: _name_, _type_, _target_, _shared_, _hosts_ (each _host_, _ok_, _reason_, _capacity\_bytes_,
  _free\_bytes_).
- Commands that wait for a task: _task_, as in *task list*; _ended_; and _domain_ with its current state, as in
  *list*.
- Commands with *--no-wait* or without a task: _status_ (_ok_), _text_, _task_id_ (0: none), _uuid_.
- *reboot*, *trigger*, *sysrq*, *send-key*, *screenshot*, *dump-core*: _name_, _text_.

*docs/admin/json.md* explains these fields. Above, other commands list theirs after "JSON".

# EXIT STATUS

][ *0*
:[ success
|[ *1*
:[ failed; the message has the reason
|[ *64*
:[ invalid command line
|[ *65*
:[ invalid file
|[ *69*
:[ clusterd does not answer
|[ *75*
:[ temporarily impossible; try again
|[ *77*
:[ no permission
|[ *105*
:[ no such domain, host, volume, pool or task
|[ *106*
:[ no quorum, so nothing can be changed on this host
|[ *107*
:[ needs *--force* or *--yes*
|[ *108*
:[ already exists
|[ *113*
:[ violates a rule or limit of the cluster
|[ *124*
:[ *--timeout* has passed
|[ *130*
:[ Ctrl-C

# EXAMPLES

```
clusterctl cluster init prod --bridge br0 --uplink eno2
clusterctl pool create vms nfs://10.0.0.9/export/vms
clusterctl vol create vms/web1 20G
clusterctl create web1.cfg memory=2048
clusterctl migrate web1 hostB
clusterctl host drain hostA
clusterctl list -o json
clusterctl fence set hostB fence_ipmilan ip=192.0.2.102 username=admin password=... + watchdog
clusterctl fence test hostB
clusterctl ha set db1 --priority 200 --order 1 --ready port:10.0.0.5:5432
clusterctl whatif fail hostB && ssh hostB poweroff
clusterctl cluster verify
```

# FOR USERS OF XEN

Replace *xl* with *clusterctl*: most commands have the same names. Commands with another name accept both: *info* is
*host show*, *vncviewer* is *vnc*, *sched-credit2* is *sched*, *config-update* is *edit*, *undefine* is *delete*.
For commands and options that do not exist here, such as *dmesg* or *cpupool-list*, the error names the alternative.

# SEE ALSO

*clusterd*(8), *gantry-agent*(8), *gantry-cluster*(5), *gantry-xl.cfg*(5)
