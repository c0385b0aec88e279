#include "lib/base/corosync_conf.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/deadlines.h"
#include "lib/base/limits.h"

/* By default corosync considers a link down after half a token timeout without a ping. Even a corosync that stalls for
 * less than the token timeout then causes a new membership (in 5 of 12 tries). With tokens up to 400 ms idle links fail
 * every few seconds, because knet's thread only wakes every 200 ms. So the link timeout is well above the token's. With
 * a second link the opposite is needed: the first one has to fail before the token is lost. */
#define PING_INTERVAL_MIN_MS 250
#define PING_TIMEOUT_MIN_MS 1000

/* A new membership takes the token timeout, the consensus timeout (1.2 times that), and the quorum device's. */
#define MEMBERSHIP_MAX_MS (COROSYNC_CONF_TOKEN_MAX_MS * 22 / 10 + COROSYNC_CONF_DEVICE_SYNC_TIMEOUT_MS)
#define LOG_SYNC_RESERVE_MS 5000
_Static_assert(MEMBERSHIP_MAX_MS + LOG_SYNC_RESERVE_MS < DEADLINE_KILL_MS,
	       "the survivors of a host failure must have a quorum again before they fence themselves");

static bool is_valid_corosync_conf_value(const char *text)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.:-";

	return text && *text != '\0' && text[strspn(text, allowed)] == '\0';
}

static bool corosync_nodes_are_valid(const struct corosync_conf *c)
{
	for (size_t i = 0; i < c->n_nodes; i++)
		if (!is_valid_corosync_conf_value(c->nodes[i].name) ||
		    !is_valid_corosync_conf_value(c->nodes[i].address) || c->nodes[i].node_id == 0)
			return false;
	return c->n_nodes > 0;
}

static uint32_t max_u32(uint32_t a, uint32_t b)
{
	return a > b ? a : b;
}

static void append_corosync_node(const struct corosync_conf_node *node, struct buf *out)
{
	buf_printf(out, "\tnode {\n\t\tring0_addr: %s\n\t\tname: %s\n\t\tnodeid: %u\n\t}\n", node->address, node->name,
		   node->node_id);
}

static void append_corosync_two_node(struct buf *out)
{
	buf_printf(out, "\ttwo_node: 1\n\twait_for_all: 1\n");
}

int corosync_conf_render(const struct corosync_conf *c, struct buf *out)
{
	uint32_t token_ms = c->token_ms ? c->token_ms : COROSYNC_CONF_TOKEN_DEFAULT_MS;

	if (!corosync_nodes_are_valid(c) || !is_valid_corosync_conf_value(c->cluster_name) ||
	    token_ms < COROSYNC_CONF_TOKEN_MIN_MS || token_ms > COROSYNC_CONF_TOKEN_MAX_MS)
		return -EINVAL;
	buf_printf(out, "# Written by gantry from the cluster's list of hosts; the list (addresses too) and two_node "
			"follow it, the rest is yours.\n");
	/* token_coefficient 0: the token timeout does not depend on the number of hosts. seqno_unchanged_const: the
	 * number of rounds of the token after a message before it rests. With the default of 30, corosync's real-time
	 * priority takes CPU time from guests. */
	buf_printf(out,
		   "totem {\n\tversion: 2\n\tcluster_name: %s\n\ttransport: knet\n\tcrypto_cipher: aes256\n"
		   "\tcrypto_hash: sha256\n\ttoken: %u\n\ttoken_coefficient: 0\n\tseqno_unchanged_const: 5\n",
		   c->cluster_name, token_ms);
	buf_printf(out,
		   "\t# For one link: remove this section when you add ring1_addr.\n\tinterface {\n\t\tlinknumber: "
		   "0\n\t\tknet_ping_interval: %u\n"
		   "\t\tknet_ping_timeout: %u\n\t}\n",
		   max_u32(token_ms / 4, PING_INTERVAL_MIN_MS), max_u32(2 * token_ms, PING_TIMEOUT_MIN_MS));
	buf_printf(out, "}\n\nnodelist {\n");
	for (size_t i = 0; i < c->n_nodes; i++)
		append_corosync_node(&c->nodes[i], out);
	buf_printf(out, "}\n\nquorum {\n\tprovider: corosync_votequorum\n");
	if (c->n_nodes == 2)
		append_corosync_two_node(out);
	buf_printf(out, "}\n\nsystem {\n\tsched_rr: yes\n\tmove_to_root_cgroup: no\n}\n\n"
			"logging {\n\tto_stderr: yes\n\tto_logfile: no\n\tto_syslog: no\n\ttimestamp: hires\n}\n");
	return 0;
}

/* ---- changing an existing file */

static void copy_trimmed_text(char *to, size_t size, const char *from, size_t len)
{
	while (len && strchr(" \t\r", *from)) {
		from++;
		len--;
	}
	while (len && strchr(" \t\r", from[len - 1]))
		len--;
	if (len >= size)
		len = size - 1;
	memcpy(to, from, len);
	to[len] = '\0';
}

static void enter_corosync_section(struct corosync_conf_reader *r, const char *brace)
{
	r->type = COROSYNC_CONF_OPEN;
	copy_trimmed_text(r->key, sizeof(r->key), r->line, (size_t)(brace - r->line));
	if (r->depth < 3)
		memcpy(r->section[r->depth], r->key, sizeof(r->key));
	r->depth_after = r->depth + 1;
}

static void leave_corosync_section(struct corosync_conf_reader *r)
{
	r->type = COROSYNC_CONF_CLOSE;
	r->unmatched = r->unmatched || !r->depth;
	if (r->depth)
		r->depth--;
	r->depth_after = r->depth;
	if (r->depth < 3)
		memcpy(r->key, r->section[r->depth], sizeof(r->key));
}

/* Checks in the same order as corosync, where a brace in a value opens a section as well. */
bool corosync_conf_next_line(struct corosync_conf_reader *r)
{
	const char *brace, *colon, *text;

	r->depth = r->depth_after;
	if (!*r->at)
		return false;
	r->line = r->at;
	r->len = strcspn(r->line, "\n");
	r->at += r->len + (r->line[r->len] == '\n');
	r->type = COROSYNC_CONF_OTHER;
	r->key[0] = r->value[0] = '\0';
	text = r->line + strspn(r->line, " \t\r");
	brace = memchr(r->line, '{', r->len);
	colon = memchr(r->line, ':', r->len);
	if (*text == '#')
		return true;
	if (brace) {
		enter_corosync_section(r, brace);
	} else if (colon) {
		r->type = COROSYNC_CONF_KEY;
		copy_trimmed_text(r->key, sizeof(r->key), r->line, (size_t)(colon - r->line));
		copy_trimmed_text(r->value, sizeof(r->value), colon + 1, (size_t)(r->line + r->len - colon - 1));
	} else if (memchr(r->line, '}', r->len)) {
		leave_corosync_section(r);
	}
	return true;
}

/* A change to the file. */
struct update {
	const struct corosync_conf *conf;
	struct buf *out;
	bool has_nodelist, has_quorum, has_device, has_two_node, has_timeout, has_sync_timeout;
	bool kept[LIMIT_MEMBERS];
	struct buf node; /* section of a node, held back until its end shows whether it stays */
	struct corosync_conf_node seen;
	char name[256], address[256];
};

static bool is_corosync_section(const struct corosync_conf_reader *r, size_t level, const char *name)
{
	return r->depth > level && strcmp(r->section[level], name) == 0;
}

static bool is_corosync_quorum_key(const struct corosync_conf_reader *r, const char *key)
{
	return r->type == COROSYNC_CONF_KEY && r->depth == 1 && is_corosync_section(r, 0, "quorum") &&
	       strcmp(r->key, key) == 0;
}

/* Matches quorum { device { } } itself, not its contents. */
static bool is_corosync_qdevice_key(const struct corosync_conf_reader *r, const char *key)
{
	return r->type == COROSYNC_CONF_KEY && r->depth == 2 && is_corosync_section(r, 0, "quorum") &&
	       is_corosync_section(r, 1, "device") && strcmp(r->key, key) == 0;
}

static bool scan_corosync_conf(struct update *u, const char *old)
{
	struct corosync_conf_reader r = {.at = old};

	while (corosync_conf_next_line(&r)) {
		bool opens = r.type == COROSYNC_CONF_OPEN;

		u->has_nodelist = u->has_nodelist || (opens && !r.depth && !strcmp(r.key, "nodelist"));
		u->has_quorum = u->has_quorum || (opens && !r.depth && !strcmp(r.key, "quorum"));
		u->has_device = u->has_device || (opens && r.depth == 1 && is_corosync_section(&r, 0, "quorum") &&
						  !strcmp(r.key, "device"));
		u->has_timeout = u->has_timeout || is_corosync_qdevice_key(&r, "timeout");
		u->has_sync_timeout = u->has_sync_timeout || is_corosync_qdevice_key(&r, "sync_timeout");
		u->has_two_node = u->has_two_node || is_corosync_quorum_key(&r, "two_node");
	}
	return !r.unmatched && r.depth == 0;
}

static bool wants_corosync_two_node(const struct update *u)
{
	return u->conf->n_nodes == 2 && !u->has_device;
}

static void copy_corosync_conf_line(const struct corosync_conf_reader *r, struct buf *out)
{
	buf_append(out, r->line, r->len);
	buf_append(out, "\n", 1);
}

static void append_qdevice_timeouts(const struct update *u)
{
	if (!u->has_timeout)
		buf_printf(u->out, "\t\ttimeout: %u\n", COROSYNC_CONF_DEVICE_TIMEOUT_MS);
	if (!u->has_sync_timeout)
		buf_printf(u->out, "\t\tsync_timeout: %u\n", COROSYNC_CONF_DEVICE_SYNC_TIMEOUT_MS);
}

static void append_missing_corosync_nodes(struct update *u)
{
	for (size_t i = 0; i < u->conf->n_nodes; i++)
		if (!u->kept[i])
			append_corosync_node(&u->conf->nodes[i], u->out);
}

static void keep_corosync_node_if_wanted(struct update *u)
{
	for (size_t i = 0; i < u->conf->n_nodes; i++) {
		const struct corosync_conf_node *want = &u->conf->nodes[i];

		/* Names are optional, but must be right if present. */
		if (u->kept[i] || want->node_id != u->seen.node_id || strcmp(want->address, u->address) != 0 ||
		    (u->name[0] && strcmp(want->name, u->name) != 0))
			continue;
		u->kept[i] = true;
		buf_append(u->out, u->node.data, u->node.len);
	}
	buf_consume(&u->node, u->node.len);
	u->seen.node_id = 0;
	u->name[0] = u->address[0] = '\0';
}

/* Handles a line within nodelist {}. */
static void update_corosync_nodelist_line(struct update *u, const struct corosync_conf_reader *r)
{
	bool edge = r->type == COROSYNC_CONF_OPEN || r->type == COROSYNC_CONF_CLOSE;

	if (r->depth == 1 && !edge) {
		copy_corosync_conf_line(r, u->out);
		return;
	}
	copy_corosync_conf_line(r, &u->node);
	if (r->type == COROSYNC_CONF_CLOSE && r->depth == 1)
		keep_corosync_node_if_wanted(u);
	else if (r->type == COROSYNC_CONF_KEY && !strcmp(r->key, "nodeid"))
		u->seen.node_id = (uint32_t)strtoul(r->value, NULL, 10);
	else if (r->type == COROSYNC_CONF_KEY && !strcmp(r->key, "name"))
		memcpy(u->name, r->value, sizeof(u->name));
	else if (r->type == COROSYNC_CONF_KEY && !strcmp(r->key, "ring0_addr"))
		memcpy(u->address, r->value, sizeof(u->address));
}

static void update_corosync_conf_line(struct update *u, const struct corosync_conf_reader *r)
{
	bool ends = r->type == COROSYNC_CONF_CLOSE && !r->depth;
	bool ends_device = r->type == COROSYNC_CONF_CLOSE && r->depth == 1 && is_corosync_section(r, 0, "quorum") &&
			   !strcmp(r->key, "device");
	bool ours = is_corosync_quorum_key(r, "two_node") || is_corosync_quorum_key(r, "wait_for_all");

	if (is_corosync_section(r, 0, "nodelist")) {
		update_corosync_nodelist_line(u, r);
		return;
	}
	/* Without two_node, wait_for_all was set by an administrator. */
	if (ours && (u->has_two_node || wants_corosync_two_node(u)))
		return;
	if (ends && !strcmp(r->key, "nodelist"))
		append_missing_corosync_nodes(u);
	if (ends && !strcmp(r->key, "quorum") && wants_corosync_two_node(u))
		append_corosync_two_node(u->out);
	if (ends_device)
		append_qdevice_timeouts(u);
	copy_corosync_conf_line(r, u->out);
}

int corosync_conf_update(const struct corosync_conf *c, const char *old, struct buf *out)
{
	struct update u = {.conf = c, .out = out};
	struct corosync_conf_reader r = {.at = old};

	if (!corosync_nodes_are_valid(c) || c->n_nodes > LIMIT_MEMBERS || !scan_corosync_conf(&u, old))
		return -EINVAL;
	while (corosync_conf_next_line(&r))
		update_corosync_conf_line(&u, &r);
	if (!u.has_nodelist) {
		buf_printf(out, "nodelist {\n");
		append_missing_corosync_nodes(&u);
		buf_printf(out, "}\n");
	}
	if (!u.has_quorum)
		buf_printf(out, "quorum {\n\tprovider: corosync_votequorum\n");
	if (!u.has_quorum && wants_corosync_two_node(&u))
		append_corosync_two_node(out);
	if (!u.has_quorum)
		buf_printf(out, "}\n");
	buf_free(&u.node);
	return 0;
}
