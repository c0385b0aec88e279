gantry-httpd(8)

# NAME

gantry-httpd - HTTPS API and web console of a Gantry cluster

# SYNOPSIS

*gantry-httpd* [_OPTION_]...

# DESCRIPTION

*gantry-httpd* runs on each host and answers for the whole cluster: API requests below _/api/v1/_ (described by
_/api/v1/openapi.json_), _/metrics_ for Prometheus, and the web console. It has no state of its own: it passes
requests to *clusterd* with the client's token (*clusterctl token create*), and can be stopped at any time.

Its unit runs it as the user gantry-httpd and passes the host's key as a credential (*systemd.exec*(5)). If root
starts it manually, it switches to that user, or to nobody if that user does not exist. *clusterd* trusts only this
user to report the client addresses of logins.

# OPTIONS

*-a*, *--address* _IP_
	Listen only on this address.

*-p*, *--port* _N_
	Listen on this port; default 8443.

*--cert* _FILE_, *--key* _FILE_
	Certificate and key in PEM format. The default is the host's own certificate, which browsers accept once
	they have imported the cluster's CA, _/etc/gantry/pki/ca.crt_. A changed certificate is used without a
	restart. For one of your own use *clusterctl cert set*.

*-w*, *--web* _DIRECTORY_
	The files of the web console; default _/usr/share/gantry/web_.

*--openapi*
	Print the OpenAPI description of the API and exit. This needs no cluster.

*-s*, *--socket* _PATH_
	The socket of *clusterd*.

*-d*, *--debug*
	Write more log messages.

# FILES

_/etc/gantry/pki/console.pem_
	The certificate and key that *clusterctl cert set* has installed. Clients get it for the names in it.

_/usr/share/gantry/acme-hook_
	Runs *clusterctl cert set* as a hook of *lego* (*--run-hook*, *--renew-hook*) or *dehydrated* (*--hook*).

# SEE ALSO

*clusterctl*(8), *clusterd*(8)
