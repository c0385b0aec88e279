/* Writes corosync.conf, which is the same on every host of a cluster. clusterctl creates it; clusterd changes only the
 * list of hosts, the timers of their links and for dlm, and two_node, and keeps an administrator's other settings.
 * Pure: text only.
 *
 * Every node has one vote in votequorum, but the replicated log counts its own quorum from its voters. It only uses the
 * vote of a quorum device from votequorum (clusterd/core/member/node_tiebreak.c). With two hosts, two_node lets
 * corosync be quorate with one of them; a quorum device replaces it, and the two exclude each other (votequorum(5)). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"

#define COROSYNC_CONF_TOKEN_DEFAULT_MS 1000
#define COROSYNC_CONF_TOKEN_MIN_MS 200
/* After a host has failed, the others have no quorum until corosync has a new membership. With a longer timeout they
 * would all fence themselves meanwhile (see the assertion in corosync_conf.c). */
#define COROSYNC_CONF_TOKEN_MAX_MS 5000
/* With dlm a host that leaves the ring loses its locks and has to be fenced. So it may be silent for this long: 10 s
 * without a network, and the time that ARP and knet need afterwards. */
#define COROSYNC_CONF_DLM_LOSS_MS 14000
/* Timeouts of the quorum device. While its server hangs, corosync cannot complete a new membership before these have
 * passed, and the log waits. The default is 10 s; these are slightly below 2 s. */
#define COROSYNC_CONF_DEVICE_TIMEOUT_MS 2000
#define COROSYNC_CONF_DEVICE_SYNC_TIMEOUT_MS 2500
#define COROSYNC_CONF_AUTHKEY_BYTES 256 /* corosync accepts 128 to 4096 */

#define COROSYNC_CONF_MAX (256u << 10)
#define COROSYNC_VALUE_BYTES 64

struct corosync_node {
	char name[COROSYNC_VALUE_BYTES + 1];
	char addresses[LIMIT_LINKS][COROSYNC_VALUE_BYTES]; /* by link number; "": none */
	uint32_t node_id;
	/* Of a node that was parsed: the checksum of the addresses that Gantry wrote, which a comment holds; 0: none.
	 */
	uint32_t checksum;
};

/* A point in the cluster's history. All zeros: unknown, which is older than any other. */
struct corosync_revision {
	/* Of the model. It rises with each recovery of the quorum, after which the log may be shorter than before. */
	uint64_t generation_floor;
	uint64_t index; /* in the replicated log */
};

struct corosync_nodes {
	struct corosync_node node[LIMIT_MEMBERS];
	size_t n;
	struct corosync_revision revision; /* at which these were the members */
	bool edited;			   /* parsed nodes are no longer those of that revision */
};

/* address: NULL for none. */
void corosync_node_set_address(struct corosync_node *node, unsigned link, const char *address);
/* Compares a key of a node's section, such as "ring1_addr", with those that `node` has, and stores the value. */
void corosync_node_set_key(struct corosync_node *node, const char *key, const char *value);
/* Returns whether two addresses are equal in any notation. */
bool corosync_addresses_equal(const char *a, const char *b);
/* Returns the first link on which the nodes' addresses differ, or -1. */
int corosync_node_differing_link(const struct corosync_node *a, const struct corosync_node *b);
/* Returns the node with this ID, or NULL. */
const struct corosync_node *corosync_nodes_find(const struct corosync_nodes *nodes, uint32_t node_id);
/* Returns whether `all` has each node of `part`, with the same addresses. */
bool corosync_nodes_include(const struct corosync_nodes *all, const struct corosync_nodes *part);
/* Returns whether both have the same node IDs with the same addresses. */
bool corosync_nodes_equal(const struct corosync_nodes *a, const struct corosync_nodes *b);
/* Returns whether an administrator has added a node of `file`, or has given it other addresses than both Gantry's
 * former ones and those of `want` (NULL: the cluster has no such member). */
bool corosync_node_is_edited(const struct corosync_nodes *file, const struct corosync_node *node,
			     const struct corosync_node *want);
/* Returns whether `a` has a later revision than `b`. */
bool corosync_nodes_are_newer(const struct corosync_nodes *a, const struct corosync_nodes *b);
/* Reads the first LIMIT_MEMBERS nodes of a file's text, and their revision. */
void corosync_conf_parse_nodes(const char *text, struct corosync_nodes *ret);

struct corosync_conf {
	const char *cluster_name;
	uint32_t token_ms; /* token timeout: a host that is silent for this long has failed; 0: the default */
	const struct corosync_node *nodes;
	size_t n_nodes;
};

/* Appends the file's text to out. -EINVAL, without appending anything: no nodes, node ID 0, a token timeout out of
 * range, or a name or address with a character that the file format does not allow. */
int corosync_conf_render(const struct corosync_conf *c, struct buf *out);

/* Updates an existing file, `old`: gives the nodes of c their addresses and keeps their other settings, removes other
 * nodes and adds new ones, but leaves those alone that an administrator has edited; adapts Gantry's own timers of the
 * links; adds the timeouts of a quorum device if missing; and keeps two_node with its wait_for_all at the end of
 * quorum {} for exactly two nodes without a device. Applied to its own output it changes nothing. Ignores
 * c->cluster_name and token_ms. -EINVAL, without appending anything: nodes as above, or braces that do not match. */
int corosync_conf_update(const struct corosync_conf *c, const char *old, struct buf *out);
/* Adds the timeout for COROSYNC_CONF_DLM_LOSS_MS to the file's `text`, or removes it. An administrator's own consensus
 * timeout stays. */
void corosync_conf_set_dlm(struct buf *text, bool runs_dlm);
/* Records the revision of `nodes` in a comment at the end of the file's `text`, in place of any former one. */
void corosync_conf_set_revision(struct buf *text, const struct corosync_nodes *nodes);
/* Appends `old` with another address of one node, as an administrator would edit it. -ENOENT, without appending
 * anything: the file has no such node or link. */
int corosync_conf_edit_address(const char *old, const char *name, unsigned link, const char *address, struct buf *out);

/* A line of the file in its section. The format (corosync's coroparse.c) has one `NAME {`, `KEY: VALUE`, `}` or `#
 * comment` per line. */
struct corosync_conf_reader {
	const char *at;	     /* remaining text; initialize it with the text, and everything else with zero */
	size_t depth;	     /* sections around this line; an opening or closing line is outside of its own section */
	char section[3][32]; /* their names, outermost first */
	const char *line;    /* the line without its newline */
	size_t len;
	enum corosync_conf_line {
		COROSYNC_CONF_OTHER,
		COROSYNC_CONF_OPEN,
		COROSYNC_CONF_KEY,
		COROSYNC_CONF_CLOSE
	} type;
	char key[32], value[256]; /* OPEN, CLOSE: key is the section's name */
	size_t depth_after;
	bool unmatched; /* a brace without a section */
};
/* Reads the next line into r. Returns false at the end of the text. */
bool corosync_conf_next_line(struct corosync_conf_reader *r);
