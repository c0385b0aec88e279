/* A session with an ESXi host over HTTPS: its SOAP API (/sdk) and the files of its datastores (/directory). These are
 * all the requests that an import sends; only esxi_shut_down_guest() changes anything on the host.
 *
 * Calls block. They repeat requests that fail on the way, log in again if the session has ended, and return -EINTR if
 * pause() does. */
#pragma once

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "lib/formats/vsphere.h"

/* esxi://[USER@]HOST[:PORT][/MACHINE] */
struct esxi_address {
	char *user, *host, *port;
	char *machine; /* "": none */
};

/* Parses an esxi:// address. -EINVAL: it is malformed, or has a password. Always call esxi_address_clear()
 * afterwards. */
int esxi_address_parse(const char *text, struct esxi_address *ret, struct err *err);
void esxi_address_clear(struct esxi_address *a);

/* All members are borrowed for the life of the session. */
struct esxi_options {
	const struct esxi_address *address;
	const char *thumbprint; /* SHA-256 of the host's certificate; NULL: a CA has signed it */
	ProtobufCBinaryData ca; /* PEM; empty: the system's CAs */
	int (*pause)(void *data, uint32_t ms, struct err *err); /* waits; -EINTR if the user gives up */
	void *data;
};

struct esxi;

/* Connects and verifies the certificate; sends no secret yet. -EACCES: the certificate is
 * not trusted; -EAGAIN: the host is unreachable or busy; -EPROTO: an unexpected HTTP status; -EMSGSIZE: the reply is
 * too large; -EINVAL: it is no ESXi host; -ENOTSUP: libcurl lacks OpenSSL. Also fails like vsphere_check_response().
 * Owner of *ret: caller, also after an error. */
int esxi_connect(const struct esxi_options *options, struct esxi **ret, struct err *err);
/* Logs in. Keeps a copy of the password until esxi_close(). -EACCES: it is wrong. Also fails like esxi_connect(). */
int esxi_login(struct esxi *e, const char *password, struct err *err);
/* Logs out. e may be NULL. */
void esxi_close(struct esxi *e);
/* These return what another program needs for a session of its own: the password, and the SHA-1 thumbprint of the
 * verified certificate. Borrowed. */
const char *esxi_password(const struct esxi *e);
const char *esxi_sha1_thumbprint(const struct esxi *e);

/* Lists the machines of the host. Fails like esxi_login(). */
int esxi_list_vms(struct esxi *e, struct vsphere_list *ret, struct err *err);
/* Reads the properties of a machine. id: of the list. Always call vsphere_vm_config_clear() afterwards. Fails like
 * esxi_login(). */
int esxi_get_vm_properties(struct esxi *e, const char *id, struct vsphere_machine *ret, struct err *err);
/* Returns false if the host does not tell. */
bool esxi_has_autostart(struct esxi *e, const char *id);
/* Asks the guest to shut down, through VMware Tools, and does not wait. Fails like esxi_login(). */
int esxi_shut_down_guest(struct esxi *e, const char *id, struct err *err);

/* Splits "[datastore1] web1/web1.vmdk". *ret_file points into the path. -EINVAL: it has another form. Owner of
 * *ret_datastore: caller. */
int esxi_datastore_path_split(const char *path, char **ret_datastore, const char **ret_file, struct err *err);
/* Replaces the contents of `out` by len bytes of a file from this offset on; by fewer only at its end. *ret_size: of
 * the file. -EBUSY if the host does not release the file, as it does with those of running machines. -ENOENT: there is
 * no such file; -EACCES: the user may not read it. Also fails like esxi_login(). */
int esxi_read_datastore_file(struct esxi *e, const char *path, uint64_t offset, size_t len, struct buf *out,
			     uint64_t *ret_size, struct err *err);
