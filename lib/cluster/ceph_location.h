/* Where a pool of a Ceph cluster is, as users write it after "rbd:" and the model stores it: POOL@MONITOR[,MONITOR].
 * Pure. */
#pragma once

#include <stddef.h>

#define CEPH_SCHEME "rbd:"
#define CEPH_POOL_CHARS_MAX 80

struct ceph_location {
	char pool[CEPH_POOL_CHARS_MAX + 1];
	const char *monitors; /* in the parsed text: "192.0.2.1,[fd00::1]:3300" */
};

/* False if the text is invalid. Monitors are IP addresses: the storage must not depend on DNS. */
bool ceph_location_parse(const char *text, struct ceph_location *ret);
bool ceph_location_is_valid(const char *text);
/* Whether this is a user's name, without "client.", and its key as Ceph prints it. They are written into files for
 * librados. */
bool ceph_account_is_valid(const char *user, const char *key);
/* Whether both texts mean the same pool: it has the same name, and they have a monitor in common. */
bool ceph_location_same_pool(const char *a, const char *b);

/* The address of an image, as qemu-img reads it: "rbd:POOL/IMAGE:id=USER:conf=PATH". Owner: caller. */
char *ceph_address_to_rbd_uri(const char *pool, const char *image, const char *user, const char *conf);
/* Returns where the key of that user is: beside `conf`, in a line that begins with CEPH_KEY_PREFIX. Owner: caller. */
char *ceph_keyring_path(const char *conf);
#define CEPH_KEY_PREFIX "\tkey = "
/* Its parts, in the address. */
struct ceph_address {
	const char *pool, *image, *user, *conf;
	int pool_len, image_len, user_len;
};
/* Splits the address of an image; *ret points into the text. Returns false if the text has another form. */
bool ceph_address_parse_rbd_uri(const char *text, struct ceph_address *ret);
