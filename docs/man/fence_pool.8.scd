fence_pool(8)

# NAME

fence_pool - fence a host with the disks of a pool

# SYNOPSIS

*fence_pool* < _OPTIONS_

# DESCRIPTION

Fences a host with SCSI-3 persistent reservations on the disks of iSCSI pools. Each host of the cluster has a key on
each disk. *off* removes a host's key, so that the disk refuses the host's writes. Nothing is switched off.

The cluster runs this agent for hosts with the fence device *storage:POOL* (*clusterctl fence set*). Like all fence
agents it reads options from standard input, one a line. It needs *sg_persist*(8) from the package sg3-utils.

# OPTIONS

*action=*_ACTION_
	*off* (the default) and *status* refer to another host: a host cannot fence itself. *on* and *monitor* have
	no effect. The agent of a host runs the other actions for that host: *register* adds its key; *keep* adds
	the key to paths that have come back; *clear* removes all keys and the reservation.

*pool=*_NAME_[,_NAME_]...
	The pools whose disks refuse the host.

*plug=*_HOST_
	The host.

*reserve=1*
	With *keep*: create the reservation if it is missing.

*defer=1*
	With *clear*: examine the disk, but fail instead of removing anything.

*elsewhere=*_REASON_
	Set by the cluster if the host can also write to other storage. The agent then fails with this reason,
	because it could not confirm anything.

# EXIT STATUS

*0*
	Success. For *status*: the host can write to at least one of the disks.

*1*
	Failure; stderr has the reason.

*2*
	For *status*: all disks refuse the host. For *keep* and *clear*: no path of this host has its key.

*3*
	For *keep* and *clear*: as 2, and the disk is reserved, so it refuses this host's writes.

# EXAMPLE

```
printf 'action=status\\npool=san\\nplug=hostB\\n' | fence_pool; echo $?
```

# FILES

_/run/gantry/disk-key_
	This host's key.

# SEE ALSO

*clusterctl*(8), *fence_gantry*(8), *sg_persist*(8)
