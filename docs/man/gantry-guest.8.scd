gantry-guest(8)

# NAME

gantry-guest - XenStore inside a guest of a Gantry cluster

# SYNOPSIS

*gantry-guest* [*--port* _PATH_ [*--duties*]]

# DESCRIPTION

*gantry-guest* runs in a guest and serves the host's XenStore on _/run/xenstored/socket_, so that Xen's own clients work
there: *xenstore-read*(1), *xenstore-watch*(1), libxenstore, pyxs. They have the rights and quotas of the guest's
domain. Only root can connect.

Clients stay connected when the guest migrates or is restored. Each watch then fires once, and transactions that were
open end with EAGAIN. While no host answers, requests wait.

When the host writes *poweroff*, *halt* or *reboot* to _control/shutdown_, it empties that node and runs *poweroff*(8)
or *reboot*(8). It publishes the addresses of the guest's NICs as _attr/vif/N/ipv4/I_ and _attr/vif/N/ipv6/I_.

# OPTIONS

*--port* _PATH_
	Use this device or unix socket instead of the virtio port *org.gantry.xenstore.0*, and only serve the store.

*--duties*
	With *--port*: answer _control/shutdown_ and publish addresses all the same.

*--help*, *--version*
	Print that, and exit.

# ENVIRONMENT

*XENSTORED_PATH*, *XENSTORED_RUNDIR*
	The socket to listen on, or its directory.

# EXIT STATUS

0 after SIGTERM or SIGINT, 1 if it cannot listen, 2 for a wrong argument.

# SEE ALSO

*xenstore*(1), *gantry-xenstored*(8)
