gantry-xl.cfg(5)

# NAME

gantry-xl.cfg - domain files for clusterctl create

# DESCRIPTION

*clusterctl create* reads the files of Xen's *xl*, which *xl.cfg*(5), *xl-disk-configuration*(5) and
*xl-network-configuration*(5) describe. This page lists the differences, because the domains run on QEMU instead of
Xen.

Errors and warnings contain file, line and column. Unlike *xl*, *clusterctl* warns about unknown keys, keys without
an equivalent, and *rate*, *vlan* and *ip* of a *vif*, which are not applied yet. Misspelled keys, invalid numbers
and a missing *memory* are errors. So are things that *xl* misreads silently: hexadecimal and octal escapes, values
other than strings in *disk*, *vif* or *vfb*, and an abbreviated *type*.

# TYPES OF DOMAINS

*type="hvm"*
	A full PC. It has a display unless *vnc=0*; *vfb* has no effect. A *vif* without *model* is virtio; with
	*type=ioemu* it is an e1000e. *firmware="uefi"* boots it with OVMF.

*type="pv"*
	(the default) Virtio disks and NICs. It boots a *kernel* from the host, or uses *bootloader* or
	pv-grub, with which the kernel is read from the first disk at each start. *bootloader_args* takes
	pygrub's *--entry*, *--kernel*, *--ramdisk*, *--args* and *--offset*.

*type="pvh"*
	Like *pv*, with only the necessary devices.

The guest sees its disks in the order of *vdev*; virtio names them vda, vdb and so on. *root=/dev/xvda1* and
*console=hvc0* of a pv or pvh domain are converted accordingly, with a warning. A disk with the name of a partition
(xvda1 without xvda) becomes a whole disk.

# DISKS

A *target* _POOL/VOLUME_ (with one slash, not at the beginning) is a volume in a pool of the cluster:

```
disk = [ 'vms/web1,qcow2,xvda,rw' ]
```

A target that begins with / is a file or device of the host. Others are below /dev, as with *xl*, and so is
*phy:vg/lv*; *file:a.img* is relative to the directory where *create* runs. *rbd:* is an error.

# HOTPLUG SCRIPTS

*script=*_NAME_ in a *disk* or *vif* has the host run /etc/xen/scripts/_NAME_ as root, as *xl* does: before the guest
gets the device, and after it has lost it. *iscsi:* and *drbd:* before a target stand for *block-iscsi* and
*block-drbd*.

```
disk = [ 'script=block-drbd,vdev=xvda,target=web1' ]
vif = [ 'script=vif-route,ip=192.0.2.7,gatewaydev=eth0' ]
```

The script must be on every host that may run the domain, belong to root, and be writable by nobody else. Naming one
needs the right *cluster*. A script that fails, or takes more than 40 seconds, fails the start, migration or hot plug.
A target may have letters, digits, spaces and / . \_ - : , = @ +, and no part of it may begin with -. A cdrom or a
volume of a pool cannot have a script. A host without *vif-bridge* or *vif-openvswitch* connects such a NIC itself.

# WHEN A GUEST ENDS

*on_poweroff*, *on_reboot*, *on_crash* and *on_watchdog* accept *destroy*, *restart*, *coredump-destroy* and
*coredump-restart* (which first write the guest's memory to an ELF core in /var/lib/gantry/cores of its host),
*rename-restart* (the same as *coredump-restart*) and *preserve* (the domain stays as it is until it is destroyed).

# FILES OF XM

The files of the older *xm* are Python programs. A file that contains more than *xl*'s assignments is refused, with
the line. If you trust the file, run it:

```
clusterctl create --python vm.cfg vmid=3
```

Settings on the command line become variables of the program. It runs in */usr/bin/python3* without your own
modules, as *nobody* if you are root, cannot write files, and is stopped after 5 seconds of CPU time. xm's own keys
(*nics*, *cpu*, *restart*, *dhcp*, *ip*, *nfs_root*, *on_xend_start*) and defaults (128 MiB, *on_crash* restart)
apply, unless the file has *type*, which only *xl* knows.

# KEYS OF GANTRY

*gantry_accel*="auto"|"kvm"|"tcg"
	QEMU's accelerator.

*gantry_machine*="pc-q35-7.2"
	QEMU's machine type, with its version.

*gantry_cpu*="MODEL[,+FLAG][,-FLAG]..."
	A CPU model of QEMU, or *host* or *max* for the features of the host on which the domain boots. Default: the
	cluster's baseline (*clusterctl cpu-baseline*). Only with xl's *nestedhvm*=1 does the guest get VMX or SVM.

*gantry_autostart*=1
	Start the domain when its host boots, even if it is not HA.

*gantry_notes*="TEXT"
	Notes for people, at most 4096 bytes. \\n begins a new line.

*gantry_protected*=1
	Refuse to delete the domain and to detach its disks.

*gantry_hugepages*=1|"2M"|"1G"
	Use huge pages of this size (1: 2M), which have to be reserved on the hosts. *maxmem* has to equal *memory*.

*gantry_free_page_reporting*=0
	Keep memory that the guest frees allocated. By default the host gets it back, and migrations skip it.

*gantry_mem_merge*=0
	Exclude the memory from kernel samepage merging (KSM).

*gantry_live_update*=0|1|default
	Whether the domain gets shared memory, from its next start, restore or migration on. *clusterctl live-update*
	needs it to update the domain in place. KSM does not merge it. Default: the cluster's setting *live-update*.

*gantry_io_threads*=1
	Give each virtio disk a thread of its own in QEMU. While the domain runs, it cannot be backed up or replicated,
	and its volumes cannot move.

*share*=["tag=_NAME_,path=_DIRECTORY_[,access=ro]", ...]
	Directories of the host that the guest mounts with virtiofs. They must be below _share_directories_ of the host
	(*gantry-agent*(8)). The domain cannot be saved. It migrates only with QEMU 8.2 and virtiofsd 1.12 or later,
	to a host that has the same file systems at these paths.

*disk*=["...,_LIMIT_=_VALUE_", ...]
	Limits of a disk, as *clusterctl block-limit* takes them: _vms/web1,raw,xvda,rw,iops=500,bps=50M_.

*disk*=["...,serial=_TEXT_,wwn=_HEX_,logical-block-size=_N_,physical-block-size=_N_,ssd,sata", ...]
	What the guest sees of a disk. The serial number has up to 36 characters, of which only SCSI shows more than
	20; default: the disk's name. *wwn* (16 digits) and *ssd* are not for virtio, *logical-block-size* is not for
	hd disks. *sata* puts an hd disk of an i440fx machine on SATA instead of IDE.

*gantry_scsi_controller*="virtio-scsi|lsi53c895a|megasas|mptsas1068|pvscsi"
	The controller of the sd disks. UEFI boots only from the first, which is the default and the fastest.

*vif*=["...,link=down", ...]
	The NIC's cable is unplugged. A change applies from the next start on.

*smbios*=["_KEY_=_VALUE_", ...]
	Texts of the SMBIOS tables. The keys are xl's, except those of the battery, and also bios_date, system_sku,
	system_family, enclosure_version and enclosure_sku.

*gantry_device_host*="HOST"
	The host that addresses in *pci* and *usbdev* refer to; the domain runs only there. Default: the host on which
	it is created. These keys also take the names of *clusterctl device list*, which any host may provide.

*gantry_isolated*=1
	Connect the NICs to nothing, for example to try a restored backup while the original runs.

*gantry_on_host_stop*="migrate"|"save"|"shutdown"
	What to do with the domain when its host shuts down. If it fails, the next one is tried. Default:
	*cluster set on-host-stop=*.

*gantry_cloud_init*=[ 'hostname=web1', 'ssh_key=ssh-ed25519 AAAA...', 'ip=192.0.2.7/24', 'gateway=192.0.2.1' ]
	Data for the guest's cloud-init. Also *dns=*, *user=*, *password=* (a hash from *openssl passwd -6*) and
	*instance_id=*.

*gantry_user_data*="#cloud-config\\n"
	cloud-init's user-data; *+=* appends further lines.

*gantry_uefi_vars*="FILE"
	The initial contents of the domain's UEFI variable store: a file on the hosts. Default: the firmware's own.

*gantry_enroll_keys*=1
	With *secure_boot*, adds Microsoft's keys to those variables too. *clusterctl enroll-keys* sets it.

*os*="windows"
	Sets *type="hvm"*, *firmware="uefi"*, *secure_boot*, *tpm*, *viridian*, *localtime* and *hpet=0*, unless the
	file has these keys. The vCPUs are cores of one socket, and an empty CD-ROM drive *hdd* is added for the virtio
	drivers.

*gantry_hv_crash*=0
	With *viridian*, a blue screen is no crash of the domain: Windows writes its own dump, and restarts. Default:
	*on_crash* applies, and an event has the stop code.

*gantry_clock_sync*=0
	Leaves the guest's clock alone. Default: after a pause, migration, restore or revert, a clock that is more than
	a second behind is set through the QEMU guest agent.

*ms_vm_genid*="generate"|"none"
	Whether the guest has a VM generation ID. Unlike in *xl*, "generate" is the default, and the ID changes only
	with a revert, a clone, the restore of a backup and the like, not with each start.

*secure_boot*=1
	The UEFI firmware starts only signed programs. Without *gantry_uefi_vars* it gets Microsoft's keys of 2011 and
	2023.

*tpm*=1
	A TPM 2.0. It needs UEFI, and a volume in a pool, beside which its state is kept.

*sockets*=N, *cores*=N, *threads*=N
	The layout of the vCPUs; the product is *maxvcpus*. Missing ones follow from the others. Default: each vCPU is
	a socket.

# SEE ALSO

*clusterctl*(8)
