/* libcurl and libnbd, which clusterctl loads only for an import from ESXi. Linking them, and the 26 libraries that they
 * use, would double the time of every short command. */
#pragma once

#include <curl/curl.h>
#include <libnbd.h>

#include "lib/base/err.h"

/* clang-format off */
#define ESXI_CURL_FUNCTIONS(X) \
	X(curl, easy_cleanup) X(curl, easy_getinfo) X(curl, easy_header) X(curl, easy_init) X(curl, easy_perform) \
	X(curl, easy_setopt) X(curl, easy_strerror) X(curl, slist_append) X(curl, slist_free_all)
#define ESXI_NBD_FUNCTIONS(X) \
	X(nbd, close) X(nbd, connect_systemd_socket_activation) X(nbd, create) X(nbd, flush) X(nbd, get_error) \
	X(nbd, get_size) X(nbd, pread) X(nbd, pwrite) X(nbd, zero)
/* clang-format on */
#define ESXI_POINTER(prefix, name) __typeof__(prefix##_##name) *name;

/* libcurl.easy_init is curl_easy_init(), and so on. */
extern struct esxi_curl {
	ESXI_CURL_FUNCTIONS(ESXI_POINTER)
} libcurl;
extern struct esxi_nbd {
	ESXI_NBD_FUNCTIONS(ESXI_POINTER)
} libnbd;

/* Fills both. -ENOTSUP if a library is missing. */
int esxi_libs_load(struct err *err);
