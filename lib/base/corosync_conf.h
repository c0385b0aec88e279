/* Writes corosync.conf, which is the same on every host of a cluster. clusterctl creates it; clusterd changes only the
 * list of hosts and two_node when hosts join or leave, and keeps an administrator's other settings. Pure: text only.
 *
 * Every node has one vote in votequorum, but the replicated log counts its own quorum from its voters. It only uses the
 * vote of a quorum device from votequorum (clusterd/core/member/node_tiebreak.c). With two hosts, two_node lets
 * corosync be quorate with one of them; a quorum device replaces it, and the two exclude each other (votequorum(5)). */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"

#define COROSYNC_CONF_TOKEN_DEFAULT_MS 1000
#define COROSYNC_CONF_TOKEN_MIN_MS 200
/* After a host has failed, the others have no quorum until corosync has a new membership. With a longer timeout they
 * would all fence themselves meanwhile (see the assertion in corosync_conf.c). */
#define COROSYNC_CONF_TOKEN_MAX_MS 5000
/* Timeouts of the quorum device. While its server hangs, corosync cannot complete a new membership before these have
 * passed, and the log waits. The default is 10 s; these are slightly below 2 s. */
#define COROSYNC_CONF_DEVICE_TIMEOUT_MS 2000
#define COROSYNC_CONF_DEVICE_SYNC_TIMEOUT_MS 2500
#define COROSYNC_CONF_AUTHKEY_BYTES 256 /* corosync accepts 128 to 4096 */

struct corosync_conf_node {
	const char *name;
	const char *address;
	uint32_t node_id;
};

struct corosync_conf {
	const char *cluster_name;
	uint32_t token_ms; /* token timeout: a host that is silent for this long has failed; 0: the default */
	const struct corosync_conf_node *nodes;
	size_t n_nodes;
};

/* Appends the file's text to out. -EINVAL, without appending anything: no nodes, node ID 0, a token timeout out of
 * range, or a name or address with a character that the file format does not allow. */
int corosync_conf_render(const struct corosync_conf *c, struct buf *out);

/* Updates an existing file, `old`: keeps nodes that are in c as they are (second links, votes), removes others and adds
 * new ones; adds the timeouts of a quorum device if missing; and keeps two_node with its wait_for_all at the end of
 * quorum {} for exactly two nodes without a device. Applied to its own output it changes nothing. Ignores
 * c->cluster_name and token_ms. -EINVAL, without appending anything: nodes as above, or braces that do not match. */
int corosync_conf_update(const struct corosync_conf *c, const char *old, struct buf *out);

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
