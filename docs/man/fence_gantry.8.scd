fence_gantry(8)

# NAME

fence_gantry - wait until the cluster has confirmed a host dead

# SYNOPSIS

*fence_gantry* < _OPTIONS_

# DESCRIPTION

A fence agent for other programs of the cluster that have to wait until a failed host is off, such as
*dlm_controld*(8) with the locks of shared volume groups. It does not switch hosts off: Gantry does that with the
host's own fence devices, and this agent waits for the result (*clusterctl fence wait --reset*). A host that comes
back alive has lost its locks, and is fenced.

*clusterctl cluster init* and *join* configure it in _/etc/dlm/dlm.conf_, unless that file exists:

```
fence_all fence_gantry
```

# OPTIONS

The agent reads options from standard input, one a line, and ignores all others:

*node=*_NUMBER_
	The host's corosync node number (*nodeid* in _/etc/corosync/corosync.conf_).

# EXIT STATUS

*0*
	The host is confirmed dead.

Any other
	It is not; stderr has the reason.

# SEE ALSO

*clusterctl*(8), *dlm_controld*(8), *dlm.conf*(5), *fence_pool*(8)
