#include "agent/daemon/domain/xenstore_scan.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/domain_data.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "hypervisor/xenstore/wire.h"

#define VISITS_MAX (2 * LIMIT_DATA_NODES) /* directories that are left out count, too */

/* A node that has to be read. */
struct visit {
	struct visit *next;
	char *key;	 /* "": /local/domain/ID itself */
	char *inherited; /* the permissions that it has if nobody has changed them */
	bool given;	 /* every domain has it */
};

struct scan {
	struct xs_client *client;
	const struct store_scan_callbacks *cb;
	void *data;
	uint32_t domid, max_vcpus, tx;
	uint32_t vcpus_read;
	bool vcpus_invalid, failed;
	struct store_found found;
	struct visit *now, *stack;
	unsigned visits;
	size_t bytes;
	Gantry__DataNode *node; /* of `now` */
};

static char *absolute_xenstore_path(const struct scan *s, const char *key)
{
	return str_printf("/local/domain/%u%s%s", s->domid, *key ? "/" : "", key);
}

static void send_xenstore_scan_request(struct scan *s, typeof(xs_client_read) *request, const char *key, xs_reply_cb cb)
{
	_cleanup_free_ char *path = absolute_xenstore_path(s, key);

	s->found.requests++;
	request(s->client, s->tx, path, cb, s);
}

/* ---- keys that request something ---- */

static void on_xenstore_shutdown_key(void *data, int rc, const char *reply, size_t len)
{
	struct scan *s = data;

	snprintf(s->found.shutdown, sizeof(s->found.shutdown), "%s", reply);
}

static void on_xenstore_memory_target_key(void *data, int rc, const char *reply, size_t len)
{
	struct scan *s = data;
	uint64_t kib;

	if (str_parse_number(&reply, &kib) && !*reply && kib <= LIMIT_DOMAIN_MEMORY_BYTES >> 10)
		s->found.memory_kib = kib;
}

static void on_xenstore_vcpu_key(void *data, int rc, const char *reply, size_t len)
{
	struct scan *s = data;

	if (!strcmp(reply, "online") && s->found.vcpus == s->vcpus_read)
		s->found.vcpus++;
	else if (strcmp(reply, "offline") != 0)
		s->vcpus_invalid = true;
	s->vcpus_read++;
}

/* ---- the own part ---- */

static void push_xenstore_node_to_visit(struct scan *s, char *key, const char *inherited, bool given)
{
	struct visit *v = mem_alloc(sizeof(*v));

	*v = (struct visit){.next = s->stack, .key = key, .inherited = str_dup(inherited), .given = given};
	s->stack = v;
}

static struct visit *free_xenstore_scan_item(struct visit *v)
{
	struct visit *next = v->next;

	free(v->key);
	free(v->inherited);
	free(v);
	return next;
}

/* The guest's directories are read last, so that they cannot crowd out those that only its administrator writes. */
static void push_top_level_xenstore_nodes(struct scan *s, const char *names, size_t len, const char *permissions)
{
	_cleanup_free_ char *own = str_printf("n%u", s->domid);
	size_t n = 0;

	while (domain_data_guest_directories[n])
		n++;
	while (n--)
		push_xenstore_node_to_visit(s, str_dup(domain_data_guest_directories[n]), own, true);
	for (const char *name = names; name < names + len; name += strlen(name) + 1)
		if (!domain_data_is_guest_xs_dir(name) && !domain_data_validate_xs_key(name))
			push_xenstore_node_to_visit(s, str_dup(name), permissions, false);
}

/* Returns false if there is no capacity for the node. */
static bool add_scanned_xenstore_node(struct scan *s, bool has_children)
{
	Gantry__DataNode *node = s->node;

	if (!strcmp(node->permissions, s->now->inherited))
		pb_set_string(&node->permissions, NULL);
	if (!domain_data_xs_node_value(node).len && !*node->permissions && (has_children || s->now->given))
		return true;
	s->bytes += domain_data_xs_node_bytes(node);
	if (s->bytes > LIMIT_DATA_BYTES || s->found.data->n_nodes == LIMIT_DATA_NODES ||
	    domain_data_validate_xs_key(node->key) || strlen(node->permissions) > DOMAIN_DATA_PERMISSIONS_CHARS)
		return false;
	domain_data_put_xs_key(s->found.data, TAKE_PTR(s->node));
	return true;
}

static void on_xenstore_node_value(void *data, int rc, const char *reply, size_t len)
{
	struct scan *s = data;

	s->node = domain_data_xs_node_new(s->now->key, reply, len);
}

static void on_xenstore_node_permissions(void *data, int rc, const char *reply, size_t len)
{
	struct scan *s = data;

	pb_set_string(&s->node->permissions, reply);
}

static void continue_xenstore_scan(struct scan *s);

static void on_xenstore_node_children(void *data, int rc, const char *names, size_t len)
{
	struct scan *s = data;
	_cleanup_free_ char *permissions = str_dup(s->node->permissions);

	s->found.requests += (unsigned)((rc == -E2BIG ? XS_CLIENT_LISTING_BYTES : len) / XS_PAYLOAD_MAX);
	if (rc == -E2BIG)
		s->found.data->cut = true;
	else if (rc < 0)
		s->failed = rc != -ENOENT || !*s->now->key;
	else if (!*s->now->key)
		push_top_level_xenstore_nodes(s, names, len, permissions);
	else if (!add_scanned_xenstore_node(s, len > 0))
		s->found.data->cut = true;
	else
		for (const char *name = names; name < names + len; name += strlen(name) + 1)
			push_xenstore_node_to_visit(s, str_printf("%s/%s", s->now->key, name), permissions, false);
	if (s->node)
		gantry__data_node__free_unpacked(TAKE_PTR(s->node), NULL);
	free_xenstore_scan_item(TAKE_PTR(s->now));
	continue_xenstore_scan(s);
}

static void finish_xenstore_scan(struct scan *s)
{
	if (s->tx && xs_client_is_connected(s->client))
		xs_client_transaction_end(s->client, s->tx, false, NULL, NULL);
	if (s->vcpus_invalid)
		s->found.vcpus = 0;
	s->cb->done(s->data, s->failed ? NULL : &s->found);
	while (s->stack)
		s->stack = free_xenstore_scan_item(s->stack);
	if (s->found.data)
		gantry__domain_data__free_unpacked(s->found.data, NULL);
	free(s);
}

static void continue_xenstore_scan(struct scan *s)
{
	if (s->stack && s->visits++ == VISITS_MAX)
		s->found.data->cut = true;
	if (s->failed || s->found.data->cut || !s->stack) {
		finish_xenstore_scan(s);
		return;
	}
	s->now = s->stack;
	s->stack = s->now->next;
	send_xenstore_scan_request(s, xs_client_read, s->now->key, on_xenstore_node_value);
	send_xenstore_scan_request(s, xs_client_get_permissions, s->now->key, on_xenstore_node_permissions);
	send_xenstore_scan_request(s, xs_client_list_directory, s->now->key, on_xenstore_node_children);
}

static void on_xenstore_transaction_started(void *data, int rc, const char *reply, size_t len)
{
	struct scan *s = data;

	s->tx = (uint32_t)strtoul(reply, NULL, 10);
	s->failed = rc < 0;
	if (s->failed) {
		finish_xenstore_scan(s);
		return;
	}
	s->cb->begun(s->data);
	send_xenstore_scan_request(s, xs_client_read, "control/shutdown", on_xenstore_shutdown_key);
	send_xenstore_scan_request(s, xs_client_read, "memory/target", on_xenstore_memory_target_key);
	for (uint32_t i = 0; i < s->max_vcpus; i++) {
		_cleanup_free_ char *key = str_printf("cpu/%u/availability", i);

		send_xenstore_scan_request(s, xs_client_read, key, on_xenstore_vcpu_key);
	}
	push_xenstore_node_to_visit(s, str_dup(""), "", true);
	continue_xenstore_scan(s);
}

void xenstore_scan_domain_keys(struct xs_client *c, uint32_t domid, uint32_t max_vcpus,
			       const struct store_scan_callbacks *cb, void *data)
{
	struct scan *s = mem_alloc(sizeof(*s));

	*s = (struct scan){.client = c, .cb = cb, .data = data, .domid = domid, .max_vcpus = max_vcpus};
	s->found.data = PB_NEW(Gantry__DomainData, gantry__domain_data__init);
	xs_client_transaction_start(c, on_xenstore_transaction_started, s);
}
