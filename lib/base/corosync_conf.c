#include "lib/base/corosync_conf.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/deadlines.h"
#include "lib/base/fnv.h"
#include "lib/base/ip_prefix.h"

/* By default corosync considers a link down after half a token timeout without a ping. Even a corosync that stalls for
 * less than the token timeout then causes a new membership (in 5 of 12 tries). With tokens up to 400 ms idle links fail
 * every few seconds, because knet's thread only wakes every 200 ms. So the link timeout is well above the token's. With
 * a second link the opposite is needed: the first one has to fail before the token is lost. knet sends on all links
 * (link_mode: active), but stops at one whose interface is down until that link has failed. A link that returns is used
 * after two pings, so their interval does not grow with the token timeout (COROSYNC_CONF_DLM_LOSS_MS). */
#define PING_INTERVAL_MS 250
#define PING_TIMEOUT_MIN_MS 1000
#define REDUNDANT_PING_INTERVAL_MS 100
#define REDUNDANT_PING_TIMEOUT_MIN_MS 500
#define COROSYNC_TOKEN_MS 3000 /* corosync's own default */

#define CHECKSUM_COMMENT "# gantry's checksum of the addresses: "
#define REVISION_COMMENT "# gantry's revision and checksum of the nodelist: "
#define FORMER_TIMERS_COMMENT "\t# For one link: remove this section when you add ring1_addr.\n"
#define DLM_COMMENT                                                                                                    \
	"\t# Written by gantry while dlm runs: a short loss of the network must not change the membership.\n"

/* A new membership takes the token timeout, the consensus timeout (1.2 times that, or more with dlm), and the quorum
 * device's. The members count as quorate for a part of that time, until they have not heard each other for long. */
#define MEMBERSHIP_MAX_MS (COROSYNC_CONF_DLM_LOSS_MS + COROSYNC_CONF_DEVICE_SYNC_TIMEOUT_MS)
#define STILL_QUORATE_MS (DEADLINE_HEARD_MS - DEADLINE_GOSSIP_MS - DEADLINE_HEARTBEAT_MS)
#define LOG_SYNC_RESERVE_MS 5000
static_assert(COROSYNC_CONF_TOKEN_MAX_MS * 22 / 10 <= COROSYNC_CONF_DLM_LOSS_MS,
	      "with dlm the consensus timeout must be at least 1.2 times the token timeout");
static_assert(MEMBERSHIP_MAX_MS + LOG_SYNC_RESERVE_MS < STILL_QUORATE_MS + DEADLINE_KILL_MS,
	      "the survivors of a host failure must have a quorum again before they fence themselves");

static bool is_valid_corosync_conf_value(const char *text)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.:-";

	return text && *text != '\0' && text[strspn(text, allowed)] == '\0';
}

static bool corosync_node_is_valid(const struct corosync_node *node)
{
	bool has_address = false;

	for (unsigned link = 0; link < LIMIT_LINKS; link++) {
		if (*node->addresses[link] && !is_valid_corosync_conf_value(node->addresses[link]))
			return false;
		has_address = has_address || *node->addresses[link];
	}
	return has_address && node->node_id && is_valid_corosync_conf_value(node->name);
}

static bool corosync_nodes_are_valid(const struct corosync_conf *c)
{
	for (size_t i = 0; i < c->n_nodes; i++)
		if (!corosync_node_is_valid(&c->nodes[i]))
			return false;
	return c->n_nodes > 0;
}

static uint32_t max_u32(uint32_t a, uint32_t b)
{
	return a > b ? a : b;
}

static uint32_t checksum_of_addresses(const struct corosync_node *node)
{
	uint64_t hash = FNV_BASIS;

	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		hash = fnv_add_string(hash, node->addresses[link]);
	return (uint32_t)(hash ^ hash >> 32) ?: 1;
}

/* The order of the nodes differs between hosts. */
static uint32_t checksum_of_nodes(const struct corosync_nodes *nodes)
{
	uint32_t sum = 0;

	for (size_t i = 0; i < nodes->n; i++)
		sum += (uint32_t)fnv_add(checksum_of_addresses(&nodes->node[i]), nodes->node[i].node_id);
	return sum;
}

static void append_node_addresses(const struct corosync_node *node, struct buf *out)
{
	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		if (*node->addresses[link])
			buf_printf(out, "\t\tring%u_addr: %s\n", link, node->addresses[link]);
}

static void append_node_checksum(const struct corosync_node *node, struct buf *out)
{
	buf_printf(out, "\t\t" CHECKSUM_COMMENT "%08x\n", checksum_of_addresses(node));
}

static void append_corosync_node(const struct corosync_node *node, struct buf *out)
{
	buf_printf(out, "\tnode {\n");
	append_node_addresses(node, out);
	buf_printf(out, "\t\tname: %s\n\t\tnodeid: %u\n", node->name, node->node_id);
	append_node_checksum(node, out);
	buf_printf(out, "\t}\n");
}

static bool has_redundant_links(const struct corosync_node *node)
{
	for (unsigned link = 1; link < LIMIT_LINKS; link++)
		if (*node->addresses[link])
			return true;
	return false;
}

/* scaled: as release 1.0 has written them. */
static void append_link_timers(unsigned link, bool redundant, bool scaled, uint32_t token_ms, struct buf *out)
{
	uint32_t scaled_ms = scaled ? token_ms / (redundant ? 10 : 4) : 0;

	buf_printf(out,
		   "\tinterface {\n\t\tlinknumber: %u\n\t\tknet_ping_interval: %u\n\t\tknet_ping_timeout: %u\n\t}\n",
		   link, max_u32(scaled_ms, redundant ? REDUNDANT_PING_INTERVAL_MS : PING_INTERVAL_MS),
		   redundant ? max_u32(token_ms / 2, REDUNDANT_PING_TIMEOUT_MIN_MS)
			     : max_u32(2 * token_ms, PING_TIMEOUT_MIN_MS));
}

/* configured: a bit for each link that has a section already. */
static void append_timers_of_links(const struct corosync_node *node, unsigned configured, uint32_t token_ms,
				   struct buf *out)
{
	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		if (*node->addresses[link] && !(configured >> link & 1))
			append_link_timers(link, has_redundant_links(node), false, token_ms, out);
}

static void append_corosync_two_node(struct buf *out)
{
	buf_printf(out, "\ttwo_node: 1\n\twait_for_all: 1\n");
}

/* dlm binds one socket to all addresses of its host. */
static bool has_several_links_of_one_family(const struct corosync_node *node)
{
	unsigned n = 0, n_ipv6 = 0;

	for (unsigned link = 0; link < LIMIT_LINKS; link++) {
		n += *node->addresses[link] != '\0';
		n_ipv6 += strchr(node->addresses[link], ':') != NULL;
	}
	return n > 1 && (n_ipv6 == 0 || n_ipv6 == n);
}

int corosync_conf_render(const struct corosync_conf *c, struct buf *out)
{
	uint32_t token_ms = c->token_ms ? c->token_ms : COROSYNC_CONF_TOKEN_DEFAULT_MS;

	if (!corosync_nodes_are_valid(c) || !is_valid_corosync_conf_value(c->cluster_name) ||
	    token_ms < COROSYNC_CONF_TOKEN_MIN_MS || token_ms > COROSYNC_CONF_TOKEN_MAX_MS)
		return -EINVAL;
	buf_printf(out, "# Written by gantry from the cluster's list of hosts; the list and two_node follow it, the "
			"rest is yours.\n# To change addresses, use 'clusterctl host link'.\n");
	/* token_coefficient 0: the token timeout does not depend on the number of hosts. seqno_unchanged_const: the
	 * number of rounds of the token after a message before it rests. With the default of 30, corosync's real-time
	 * priority takes CPU time from guests. */
	buf_printf(out,
		   "totem {\n\tversion: 2\n\tcluster_name: %s\n\ttransport: knet\n\tcrypto_cipher: aes256\n"
		   "\tcrypto_hash: sha256\n\ttoken: %u\n\ttoken_coefficient: 0\n\tseqno_unchanged_const: 5\n"
		   "\tlink_mode: active\n",
		   c->cluster_name, token_ms);
	/* Not in dlm.conf: all hosts need the same protocol, and a host that joins gets this file from a member. */
	if (has_several_links_of_one_family(&c->nodes[0]))
		buf_printf(out, "\t# Makes dlm use SCTP on all links, instead of TCP on link 0.\n\trrp_mode: active\n");
	append_timers_of_links(&c->nodes[0], 0, token_ms, out);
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

/* ---- reading */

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

static bool is_corosync_section(const struct corosync_conf_reader *r, size_t level, const char *name)
{
	return r->depth > level && strcmp(r->section[level], name) == 0;
}

/* Returns the link of a key such as "ring1_addr", or -1. */
static int link_of_address_key(const char *key)
{
	if (strncmp(key, "ring", 4) != 0 || key[4] < '0' || key[4] >= '0' + LIMIT_LINKS ||
	    strcmp(key + 5, "_addr") != 0)
		return -1;
	return key[4] - '0';
}

void corosync_node_set_address(struct corosync_node *node, unsigned link, const char *address)
{
	snprintf(node->addresses[link], sizeof(node->addresses[link]), "%.*s", COROSYNC_VALUE_BYTES - 1, address ?: "");
}

void corosync_node_set_key(struct corosync_node *node, const char *key, const char *value)
{
	if (!strcmp(key, "nodeid"))
		node->node_id = (uint32_t)strtoul(value, NULL, 10);
	else if (!strcmp(key, "name"))
		snprintf(node->name, sizeof(node->name), "%.*s", COROSYNC_VALUE_BYTES, value);
	else if (link_of_address_key(key) >= 0)
		corosync_node_set_address(node, (unsigned)link_of_address_key(key), value);
}

static bool opens_corosync_node(const struct corosync_conf_reader *r)
{
	return r->type == COROSYNC_CONF_OPEN && r->depth == 1 && is_corosync_section(r, 0, "nodelist") &&
	       !strcmp(r->key, "node");
}

static bool is_within_corosync_node(const struct corosync_conf_reader *r)
{
	return is_corosync_section(r, 0, "nodelist") && is_corosync_section(r, 1, "node");
}

/* Returns the checksum in this line, or 0. */
static uint32_t parse_node_checksum(const struct corosync_conf_reader *r)
{
	const char *text = r->line + strspn(r->line, " \t");

	if (strncmp(text, CHECKSUM_COMMENT, strlen(CHECKSUM_COMMENT)) != 0)
		return 0;
	return (uint32_t)strtoul(text + strlen(CHECKSUM_COMMENT), NULL, 16);
}

/* Reads the node whose section r has just opened. r is a copy, so the caller's stays there. */
static struct corosync_node read_corosync_node(struct corosync_conf_reader r)
{
	struct corosync_node node = {0};

	while (corosync_conf_next_line(&r) && is_within_corosync_node(&r))
		if (r.type == COROSYNC_CONF_KEY)
			corosync_node_set_key(&node, r.key, r.value);
		else if (parse_node_checksum(&r))
			node.checksum = parse_node_checksum(&r);
	return node;
}

static void parse_nodelist_revision(const char *text, struct corosync_nodes *nodes)
{
	const char *comment = strstr(text, REVISION_COMMENT);
	char *end;

	nodes->revision = (struct corosync_revision){0};
	nodes->edited = false;
	if (!comment)
		return;
	nodes->revision.generation_floor = strtoull(comment + strlen(REVISION_COMMENT), &end, 10);
	nodes->revision.index = strtoull(end, &end, 10);
	nodes->edited = strtoull(end, NULL, 16) != checksum_of_nodes(nodes);
}

void corosync_conf_parse_nodes(const char *text, struct corosync_nodes *ret)
{
	struct corosync_conf_reader r = {.at = text};

	ret->n = 0;
	while (ret->n < LIMIT_MEMBERS && corosync_conf_next_line(&r))
		if (opens_corosync_node(&r))
			ret->node[ret->n++] = read_corosync_node(r);
	parse_nodelist_revision(text, ret);
}

/* ---- comparing */

bool corosync_addresses_equal(const char *a, const char *b)
{
	return !strcmp(a, b) || (ip_prefix_contains(a, b) && ip_prefix_contains(b, a));
}

int corosync_node_differing_link(const struct corosync_node *a, const struct corosync_node *b)
{
	for (int link = 0; link < LIMIT_LINKS; link++)
		if (!corosync_addresses_equal(a->addresses[link], b->addresses[link]))
			return link;
	return -1;
}

static const struct corosync_node *find_corosync_node(const struct corosync_node *nodes, size_t n, uint32_t node_id)
{
	for (size_t i = 0; i < n; i++)
		if (nodes[i].node_id == node_id)
			return &nodes[i];
	return NULL;
}

const struct corosync_node *corosync_nodes_find(const struct corosync_nodes *nodes, uint32_t node_id)
{
	return find_corosync_node(nodes->node, nodes->n, node_id);
}

bool corosync_nodes_include(const struct corosync_nodes *all, const struct corosync_nodes *part)
{
	for (size_t i = 0; i < part->n; i++) {
		const struct corosync_node *other = corosync_nodes_find(all, part->node[i].node_id);

		if (!other || corosync_node_differing_link(&part->node[i], other) >= 0)
			return false;
	}
	return true;
}

bool corosync_nodes_equal(const struct corosync_nodes *a, const struct corosync_nodes *b)
{
	return a->n == b->n && corosync_nodes_include(b, a);
}

bool corosync_nodes_are_newer(const struct corosync_nodes *a, const struct corosync_nodes *b)
{
	if (a->revision.generation_floor != b->revision.generation_floor)
		return a->revision.generation_floor > b->revision.generation_floor;
	return a->revision.index > b->revision.index;
}

bool corosync_node_is_edited(const struct corosync_nodes *file, const struct corosync_node *node,
			     const struct corosync_node *want)
{
	if (want && node->checksum)
		return corosync_node_differing_link(node, want) >= 0 && node->checksum != checksum_of_addresses(node);
	/* The releases that wrote no checksums never changed an address. */
	for (unsigned link = 0; want && link < LIMIT_LINKS; link++)
		if (*node->addresses[link] && !corosync_addresses_equal(node->addresses[link], want->addresses[link]))
			return true;
	for (size_t i = 0; !want && !node->checksum && i < file->n; i++)
		if (file->node[i].checksum)
			return true;
	return false;
}

/* ---- changing an existing file */

/* A change to the file. */
struct update {
	const struct corosync_conf *conf;
	struct buf *out;
	struct corosync_nodes old;
	bool has_nodelist, has_quorum, has_device, has_two_node, has_timeout, has_sync_timeout;
	bool kept[LIMIT_MEMBERS];
	bool sets_timers;
	unsigned configured_links; /* a bit for each link with an administrator's section */
	uint32_t token_ms;
};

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
		if (r.type == COROSYNC_CONF_KEY && is_corosync_section(&r, 0, "totem") &&
		    is_corosync_section(&r, 1, "interface") && !strcmp(r.key, "linknumber"))
			u->configured_links |= 1u << strtoul(r.value, NULL, 10) % LIMIT_LINKS;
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

/* Handles the node whose section r has just opened, up to its end. */
static void update_corosync_node(struct update *u, struct corosync_conf_reader *r)
{
	const struct corosync_node node = read_corosync_node(*r);
	const struct corosync_node *want = find_corosync_node(u->conf->nodes, u->conf->n_nodes, node.node_id);
	bool edited = corosync_node_is_edited(&u->old, &node, want), readdress;
	/* Names are optional, but must be right if present. */
	bool stays =
		edited || (want && !u->kept[want - u->conf->nodes] && (!*node.name || !strcmp(want->name, node.name)));

	readdress = stays && !edited && corosync_node_differing_link(&node, want) >= 0;
	if (stays && want)
		u->kept[want - u->conf->nodes] = true;
	if (stays)
		copy_corosync_conf_line(r, u->out);
	if (readdress)
		append_node_addresses(want, u->out);
	while (corosync_conf_next_line(r) && is_within_corosync_node(r)) {
		bool is_address = r->type == COROSYNC_CONF_KEY && link_of_address_key(r->key) >= 0;

		if (stays && !(readdress && is_address) && (edited || !parse_node_checksum(r)))
			copy_corosync_conf_line(r, u->out);
	}
	if (stays && !edited)
		append_node_checksum(readdress ? want : &node, u->out);
	if (stays)
		copy_corosync_conf_line(r, u->out);
}

static bool cut_out_text(char *text, const char *part)
{
	char *at = strstr(text, part);

	if (at)
		memmove(at, at + strlen(part), strlen(at + strlen(part)) + 1);
	return at != NULL;
}

static uint32_t read_token_ms(const char *text)
{
	struct corosync_conf_reader r = {.at = text};

	while (corosync_conf_next_line(&r))
		if (r.type == COROSYNC_CONF_KEY && r.depth == 1 && is_corosync_section(&r, 0, "totem") &&
		    !strcmp(r.key, "token"))
			return (uint32_t)strtoul(r.value, NULL, 10);
	return COROSYNC_TOKEN_MS;
}

/* Removes the sections with timers that are still as Gantry wrote them. Returns whether there were any. */
static bool cut_out_link_timers(char *text, uint32_t token_ms)
{
	bool found = false;

	cut_out_text(text, FORMER_TIMERS_COMMENT);
	for (unsigned i = 0; i < 4 * LIMIT_LINKS; i++) {
		struct buf section = {0};

		append_link_timers(i / 4, i & 1, i & 2, token_ms, &section);
		found |= cut_out_text(text, buf_str(&section));
		buf_free(&section);
	}
	return found;
}

static void update_corosync_conf_line(struct update *u, const struct corosync_conf_reader *r)
{
	bool ends = r->type == COROSYNC_CONF_CLOSE && !r->depth;
	bool ends_device = r->type == COROSYNC_CONF_CLOSE && r->depth == 1 && is_corosync_section(r, 0, "quorum") &&
			   !strcmp(r->key, "device");
	bool ours = is_corosync_quorum_key(r, "two_node") || is_corosync_quorum_key(r, "wait_for_all");

	/* Without two_node, wait_for_all was set by an administrator. */
	if (ours && (u->has_two_node || wants_corosync_two_node(u)))
		return;
	if (ends && !strcmp(r->key, "totem") && u->sets_timers)
		append_timers_of_links(&u->conf->nodes[0], u->configured_links, u->token_ms, u->out);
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
	struct update u = {.conf = c, .out = out, .token_ms = read_token_ms(old)};
	_cleanup_free_ char *text = str_dup(old);
	struct corosync_conf_reader r = {.at = text};

	u.sets_timers = cut_out_link_timers(text, u.token_ms);
	if (!corosync_nodes_are_valid(c) || c->n_nodes > LIMIT_MEMBERS || !scan_corosync_conf(&u, text))
		return -EINVAL;
	corosync_conf_parse_nodes(text, &u.old);
	while (corosync_conf_next_line(&r))
		if (opens_corosync_node(&r))
			update_corosync_node(&u, &r);
		else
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
	return 0;
}

static bool is_corosync_totem_key(const struct corosync_conf_reader *r, const char *key)
{
	return r->type == COROSYNC_CONF_KEY && r->depth == 1 && is_corosync_section(r, 0, "totem") &&
	       strcmp(r->key, key) == 0;
}

/* corosync gives a silent node up when the consensus timeout has passed after the token timeout. Until then it repeats
 * its join messages every 50 ms, and forms the ring anew with the same members as soon as they get through. A longer
 * token timeout would instead slow down the retransmissions. */
void corosync_conf_set_dlm(struct buf *text, bool runs_dlm)
{
	_cleanup_free_ char *old = str_dup(buf_str(text));
	char *ours = strstr(old, DLM_COMMENT "\tconsensus: ");
	const char *end = ours ? strchr(ours + strlen(DLM_COMMENT), '\n') : NULL;
	struct corosync_conf_reader r = {.at = old};
	uint32_t token_ms;

	if (end)
		memmove(ours, end + 1, strlen(end + 1) + 1);
	token_ms = read_token_ms(old);
	runs_dlm &= token_ms <= COROSYNC_CONF_TOKEN_MAX_MS;
	while (corosync_conf_next_line(&r))
		runs_dlm &= !is_corosync_totem_key(&r, "consensus");
	if (!runs_dlm && !end)
		return;
	buf_consume(text, text->len);
	for (r = (struct corosync_conf_reader){.at = old}; corosync_conf_next_line(&r);) {
		copy_corosync_conf_line(&r, text);
		if (runs_dlm && r.type == COROSYNC_CONF_OPEN && !r.depth && strcmp(r.key, "totem") == 0)
			buf_printf(text, DLM_COMMENT "\tconsensus: %u\n", COROSYNC_CONF_DLM_LOSS_MS - token_ms);
	}
}

void corosync_conf_set_revision(struct buf *text, const struct corosync_nodes *nodes)
{
	struct corosync_conf_reader r = {.at = buf_str(text)};
	struct buf out = {0};

	while (corosync_conf_next_line(&r))
		if (!memmem(r.line, r.len, REVISION_COMMENT, strlen(REVISION_COMMENT)) || r.type != COROSYNC_CONF_OTHER)
			copy_corosync_conf_line(&r, &out);
	buf_printf(&out, REVISION_COMMENT "%" PRIu64 " %" PRIu64 " %08x\n", nodes->revision.generation_floor,
		   nodes->revision.index, checksum_of_nodes(nodes));
	buf_free(text);
	*text = out;
}

int corosync_conf_edit_address(const char *old, const char *name, unsigned link, const char *address, struct buf *out)
{
	struct corosync_conf_reader r = {.at = old};
	bool named = false;

	while (corosync_conf_next_line(&r)) {
		if (opens_corosync_node(&r)) {
			const struct corosync_node node = read_corosync_node(r);

			named = !strcmp(node.name, name);
		}
		if (named && r.type == COROSYNC_CONF_KEY && is_within_corosync_node(&r) &&
		    link_of_address_key(r.key) == (int)link) {
			buf_append(out, old, (size_t)(r.line - old) + strspn(r.line, " \t"));
			buf_printf(out, "%s: %s\n%s", r.key, address, r.at);
			return 0;
		}
	}
	return -ENOENT;
}
