/* A client of XenStore on a libuv loop. It never blocks, and connects again by itself. A daemon that leaves a request
 * unanswered for XS_CLIENT_SILENT_MS counts as gone.
 *
 * Requests are carried out in the order in which they are made. Each callback is called exactly once and never from
 * within the request; it may be NULL, and it may make requests. Its rc is 0, the daemon's error, or -ENOTCONN if there
 * is no connection or it was lost. `tx` is the id of a transaction, or 0. A client lasts as long as its process. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#define XS_CLIENT_SILENT_MS 20000
#define XS_CLIENT_LISTING_BYTES (1u << 20)

struct xs_client;
struct xs_client_watch;

/* answer: len bytes and a NUL after them; valid during the call. Empty after an error. */
typedef void (*xs_reply_cb)(void *data, int rc, const char *reply, size_t len);
typedef void (*xs_event_cb)(void *data, const char *path);

/* Connects to $XENSTORED_PATH, or else to the daemon's usual socket. on_connection is called when a connection has been
 * made, and when it is lost: then after the callbacks of its requests. A new daemon has an empty store. */
struct xs_client *xs_client_new(uv_loop_t *loop, void (*on_connection)(void *data, bool connected), void *data);
bool xs_client_is_connected(const struct xs_client *c);

void xs_client_read(struct xs_client *c, uint32_t tx, const char *path, xs_reply_cb cb, void *data);
void xs_client_write(struct xs_client *c, uint32_t tx, const char *path, const void *value, size_t len, xs_reply_cb cb,
		     void *data);
void xs_client_mkdir(struct xs_client *c, uint32_t tx, const char *path, xs_reply_cb cb, void *data);
void xs_client_rm(struct xs_client *c, uint32_t tx, const char *path, xs_reply_cb cb, void *data);
/* The answer has the name of each child with a NUL after it. A long list is fetched in parts, so its callback may come
 * after those of later requests. -E2BIG: it is longer than XS_CLIENT_LISTING_BYTES. */
void xs_client_list_directory(struct xs_client *c, uint32_t tx, const char *path, xs_reply_cb cb, void *data);
/* Permissions are separated by blanks: "n0 r3". */
void xs_client_get_permissions(struct xs_client *c, uint32_t tx, const char *path, xs_reply_cb cb, void *data);
void xs_client_set_permissions(struct xs_client *c, uint32_t tx, const char *path, const char *permissions,
			       xs_reply_cb cb, void *data);

/* The answer is the id, in decimal digits. */
void xs_client_transaction_start(struct xs_client *c, xs_reply_cb cb, void *data);
/* -EAGAIN: others have interfered, and nothing was written. */
void xs_client_transaction_end(struct xs_client *c, uint32_t tx, bool commit, xs_reply_cb cb, void *data);

/* cb is called for each change at or below the path, and once whenever the watch is set: now, and on each new
 * connection. It is never called after xs_client_unwatch(), which frees the watch and accepts NULL. */
struct xs_client_watch *xs_client_watch(struct xs_client *c, const char *path, xs_event_cb cb, void *data);
void xs_client_unwatch(struct xs_client *c, struct xs_client_watch *w);

void xs_client_introduce_domain(struct xs_client *c, uint32_t domid, xs_reply_cb cb, void *data);
/* Tells those who watch @releaseDomain that the domain has shut down. */
void xs_client_notify_domain_shutdown(struct xs_client *c, uint32_t domid, xs_reply_cb cb, void *data);
void xs_client_release_domain(struct xs_client *c, uint32_t domid, xs_reply_cb cb, void *data);
/* Has gantry-xenstored connect to this unix socket, and treat it as the domain. */
void xs_client_attach_domain(struct xs_client *c, uint32_t domid, const char *socket, xs_reply_cb cb, void *data);
