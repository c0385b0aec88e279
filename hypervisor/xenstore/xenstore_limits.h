/* The limits of XenStore. They are apart from lib/base/limits.h because the guest's program is built from them, too.
 * Those for guests are at least what both of Xen's daemons allow by default. */
#pragma once

#define LIMIT_XS_PATH_BYTES 2048		  /* not counting /local/domain/ID/ */
#define LIMIT_XS_TRANSACTIONS (1u << 19)	  /* open ones of all clients; a node counts two references for each */
#define LIMIT_XS_SNAPSHOT_BYTES (32u << 20)	  /* nodes that only transactions hold; then guests lose theirs */
#define LIMIT_XS_HOST_BACKLOG_BYTES (16u << 20)	  /* unread by a client of domain 0; then events are merged */
#define LIMIT_XS_GUEST_BACKLOG_BYTES (256u << 10) /* the same for a guest */
#define LIMIT_XS_GUEST_NODES 1000
#define LIMIT_XS_GUEST_VALUE_BYTES 2048
#define LIMIT_XS_GUEST_PERMS 5 /* entries in a list that a guest sets */
#define LIMIT_XS_GUEST_WATCHES 128
#define LIMIT_XS_GUEST_TRANSACTIONS 10
#define LIMIT_XS_GUEST_TRANSACTION_NODES 1024 /* requests of one transaction, and the parents that they create */
#define LIMIT_XS_GUEST_LOG_BYTES (1u << 20)   /* paths and values in all open transactions of a guest */
