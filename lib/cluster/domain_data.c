#include "lib/cluster/domain_data.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define KEY_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_@/"

const char *const domain_data_guest_directories[] = {"data", "attr", "drivers", "feature", "error", NULL};

static const Gantry__DomainData nothing = GANTRY__DOMAIN_DATA__INIT;

bool domain_data_is_guest_xs_dir(const char *key)
{
	for (const char *const *directory = domain_data_guest_directories; *directory; directory++)
		if (!strcmp(*directory, key))
			return true;
	return false;
}

static bool is_xenstore_key_under(const char *key, const char *directory)
{
	size_t len = strlen(directory);

	return !strncmp(key, directory, len) && (!key[len] || key[len] == '/');
}

const char *domain_data_validate_xs_key(const char *key)
{
	static const char *const of_host[] = {"name",	"vm",	   "domid", "memory",	 "cpu",	     "control",
					      "device", "console", "store", "hvmloader", "platform", "image"};
	size_t len = strlen(key);

	if (len > LIMIT_DATA_KEY_CHARS)
		return "it is too long";
	if (key[strspn(key, KEY_CHARS)])
		return "XenStore allows only letters, digits and - _ @ /";
	if (!len || *key == '/' || key[len - 1] == '/' || strstr(key, "//"))
		return "a part of it is empty";
	for (size_t i = 0; i < ARRAY_SIZE(of_host); i++)
		if (is_xenstore_key_under(key, of_host[i]))
			return "the host describes the domain there";
	return NULL;
}

Gantry__DataNode *domain_data_xs_node_new(const char *key, const void *value, size_t len)
{
	Gantry__DataNode *node = PB_NEW(Gantry__DataNode, gantry__data_node__init);
	_cleanup_free_ char *text = mem_alloc(len + 1);

	if (len)
		memcpy(text, value, len);
	pb_set_string(&node->key, key);
	pb_set_string(&node->value, text);
	if (strlen(text) != len || !pb_strings_are_utf8(node)) {
		pb_set_string(&node->value, NULL);
		pb_set_bytes(&node->binary, value, len);
	}
	return node;
}

ProtobufCBinaryData domain_data_xs_node_value(const Gantry__DataNode *node)
{
	return node->binary.len ? node->binary : (ProtobufCBinaryData){strlen(node->value), (uint8_t *)node->value};
}

/* Returns the position of the first node that does not come before the key. */
static size_t xenstore_key_lower_bound(const Gantry__DomainData *data, const char *key)
{
	size_t i = 0;

	while (i < data->n_nodes && strcmp(data->nodes[i]->key, key) < 0)
		i++;
	return i;
}

Gantry__DataNode *domain_data_find_xs_key(const Gantry__DomainData *data, const char *key)
{
	size_t i = data ? xenstore_key_lower_bound(data, key) : 0;

	return data && i < data->n_nodes && !strcmp(data->nodes[i]->key, key) ? data->nodes[i] : NULL;
}

void domain_data_put_xs_key(Gantry__DomainData *data, Gantry__DataNode *node)
{
	size_t i = xenstore_key_lower_bound(data, node->key);

	if (i < data->n_nodes && !strcmp(data->nodes[i]->key, node->key))
		PB_REMOVE(data, nodes, i);
	PB_INSERT(data, nodes, i, node);
}

size_t domain_data_remove_xs_subtree(Gantry__DomainData *data, const char *key)
{
	size_t before = data->n_nodes;

	for (size_t i = before; i-- > 0;)
		if (is_xenstore_key_under(data->nodes[i]->key, key))
			PB_REMOVE(data, nodes, i);
	return before - data->n_nodes;
}

size_t domain_data_xs_node_bytes(const Gantry__DataNode *node)
{
	return strlen(node->key) + strlen(node->value) + node->binary.len + strlen(node->permissions);
}

size_t domain_data_xenstore_bytes(const Gantry__DomainData *data)
{
	size_t bytes = 0;

	for (size_t i = 0; data && i < data->n_nodes; i++)
		bytes += domain_data_xs_node_bytes(data->nodes[i]);
	return bytes;
}

bool domain_data_xs_nodes_are_valid(const Gantry__DomainData *data)
{
	for (size_t i = 0; i < data->n_nodes; i++) {
		const Gantry__DataNode *node = data->nodes[i];

		if (domain_data_validate_xs_key(node->key) || (i && strcmp(data->nodes[i - 1]->key, node->key) >= 0) ||
		    strlen(node->permissions) > DOMAIN_DATA_PERMISSIONS_CHARS ||
		    node->permissions[strspn(node->permissions, "nrwb0123456789 ")])
			return false;
	}
	return data->n_nodes <= LIMIT_DATA_NODES && domain_data_xenstore_bytes(data) <= LIMIT_DATA_BYTES;
}

uint64_t domain_data_last_xs_write_seq(const Gantry__DomainData *data)
{
	return !data ? 0 : data->n_writes ? data->writes[data->n_writes - 1]->number : data->written;
}

static size_t size_of_xs_admin_write_log(const Gantry__DomainData *data)
{
	size_t bytes = 0;

	for (size_t i = 0; i < data->n_writes; i++)
		bytes += strlen(data->writes[i]->key);
	return bytes;
}

void domain_data_log_admin_xs_write(Gantry__DomainData *data, const char *key, bool remove)
{
	Gantry__DataWrite *write = PB_NEW(Gantry__DataWrite, gantry__data_write__init);

	write->number = domain_data_last_xs_write_seq(data) + 1;
	write->remove = remove;
	pb_set_string(&write->key, key);
	for (size_t i = data->n_writes; i-- > 0;) {
		const Gantry__DataWrite *old = data->writes[i];

		if (remove ? is_xenstore_key_under(old->key, key) : !old->remove && !strcmp(old->key, key))
			PB_REMOVE(data, writes, i);
	}
	PB_APPEND(data, writes, write);
	/* So many wait only while no store has the domain, and a new store gets all nodes anyway. */
	while (data->n_writes > LIMIT_DATA_NODES || size_of_xs_admin_write_log(data) > LIMIT_DATA_BYTES)
		PB_REMOVE(data, writes, 0);
}

Gantry__DomainData *domain_data_merge_xs_report(const Gantry__DomainData *known, const Gantry__DomainData *reported)
{
	Gantry__DomainData *data = pb_clone(known ? known : &nothing);

	while (data->n_nodes)
		PB_REMOVE(data, nodes, data->n_nodes - 1);
	for (size_t i = 0; i < reported->n_nodes; i++)
		PB_APPEND(data, nodes, pb_clone(reported->nodes[i]));
	data->cut = reported->cut;
	data->written = reported->written;
	while (data->n_writes && data->writes[0]->number <= data->written)
		PB_REMOVE(data, writes, 0);
	for (size_t i = 0; i < data->n_writes; i++) {
		const Gantry__DataNode *node = domain_data_find_xs_key(known, data->writes[i]->key);

		if (data->writes[i]->remove)
			domain_data_remove_xs_subtree(data, data->writes[i]->key);
		else if (node)
			domain_data_put_xs_key(data, pb_clone(node));
	}
	return data;
}

bool domain_data_xs_report_differs(const Gantry__DomainData *known, const Gantry__DomainData *reported)
{
	Gantry__DomainData *merged = domain_data_merge_xs_report(known, reported);
	bool news = (!known || reported->written >= known->written) && !pb_equal(merged, known ? known : &nothing);

	gantry__domain_data__free_unpacked(merged, NULL);
	return news;
}
