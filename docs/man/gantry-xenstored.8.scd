gantry-xenstored(8)

# NAME

gantry-xenstored - XenStore of a Gantry host

# SYNOPSIS

*gantry-xenstored* [*--help* | *--version*]

# DESCRIPTION

*gantry-xenstored* serves XenStore, the small tree with watches and transactions by which a host and its guests tell
each other things. Xen's own clients work with it: *xenstore-ls*(1), *xenstore-read*(1), libxenstore, pyxs.

Whoever connects to its socket is domain 0 and may do everything. A guest reaches it over a virtio port, with the
rights and quotas of its own domain.

It keeps nothing on disk. After a restart *gantry-agent*(8) writes the trees of the domains again. What other programs
of the host wrote elsewhere is lost, and they have to connect again.

# ENVIRONMENT

*XENSTORED_PATH*
	The socket to listen on.

*XENSTORED_RUNDIR*
	The directory of the socket, if *XENSTORED_PATH* is not set.

# FILES

_/run/xenstored/socket_
	The socket, with mode 0600.

# EXIT STATUS

0 after SIGTERM or SIGINT, 1 if it cannot listen, 2 for a wrong argument.

# SEE ALSO

*gantry-agent*(8), *clusterctl*(8)
