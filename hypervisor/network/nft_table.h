/* An nftables table of this program: replaced in one step, and restored when somebody else has changed or flushed it.
 * It uses libnftables, because the kernel's own messages have no stable form that could be compared. Synchronous. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"

/* A set of this name is filled by the rules themselves: its content is kept when the table is replaced, and is no
 * change of the table. */
#define NFT_LEARNT "learnt"

struct nft_table {
	const char *family, *name;
	char *text;	 /* the content of its braces; NULL: the table should not exist */
	char *found;	 /* the kernel's listing after the table was created */
	bool known;	 /* set since this program started; before that the table may be there from an earlier run */
	bool has_meters; /* its rules fill all its named sets, whose elements are neither compared nor kept */
};

/* Replaces the whole table by this text, atomically for passing packets. NULL: deletes it. On failure the old one
 * stays. -EIO: nftables refuses the text; -ENOMEM: libnftables has no context. */
int nft_table_replace(struct nft_table *t, const char *text, struct err *err);
/* Checks that the table is unchanged. If it is not: *ret_mended, and the table is restored. Fails like
 * nft_table_replace(). */
int nft_table_repair(struct nft_table *t, bool *ret_mended, struct err *err);
/* Lists chains of any program, each as "ip filter FORWARD", that drop forwarded packets by default, in tables without a
 * rule for this interface. Fails like nft_table_replace(). Owner: caller frees array and strings. */
int nft_list_forward_drop_chains(const char *ifname, char ***ret, size_t *ret_n, struct err *err);
void nft_table_free(struct nft_table *t); /* the table stays in the kernel */
