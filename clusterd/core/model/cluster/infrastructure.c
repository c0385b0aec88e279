#include "clusterd/core/model/cluster/infrastructure.h"

#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/ip_prefix.h"
#include "lib/cluster/ceph_location.h"
#include "lib/cluster/network_kind.h"
#include "lib/cluster/repository_kind.h"
#include "lib/cluster/settings.h"
#include "lib/pb/pb.h"

#define DNS_NAME_CHARS 253

bool infrastructure_is_server_name(const char *text)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:";

	return *text && strlen(text) <= DNS_NAME_CHARS && !text[strspn(text, allowed)];
}

/* Cuts "user@nas:2049", "[fd00::9]:3260" or "fe80::9%eth0" down to the name or address. */
static char *strip_user_and_port(char *text)
{
	text = strchr(text, '@') ? strrchr(text, '@') + 1 : text;
	if (*text == '[')
		text++;
	else if (strchr(text, ':') == strrchr(text, ':'))
		text[strcspn(text, ":")] = '\0';
	text[strcspn(text, "]%")] = '\0';
	return text;
}

/* location: [SCHEME://]SERVER[,SERVER][/PATH]. may_be_public: a DNS name may be that of a provider's object store. */
static void add_servers(Gantry__Infrastructure *all, const char *location, bool may_be_public)
{
	const char *scheme = strstr(location, "://");
	_cleanup_free_ char *list = str_dup(scheme ? scheme + strlen("://") : location);
	char *rest = list;

	list[strcspn(list, "/?")] = '\0';
	for (char *item; (item = strsep(&rest, ", "));) {
		const char *name = strip_user_and_port(item);

		if (!infrastructure_is_server_name(name))
			continue;
		if (may_be_public && !ip_prefix_is_valid(name))
			pb_string_append(&all->object_stores, &all->n_object_stores, name);
		else
			pb_string_append(&all->servers, &all->n_servers, name);
	}
}

/* Fence agents have the standard parameters ip and ipaddr. Others count if their value looks like a server's. */
static void add_fence_device(Gantry__Infrastructure *all, const Gantry__FenceDevice *device)
{
	for (size_t i = 0; i < device->n_params; i++) {
		const Gantry__FenceParam *p = device->params[i];

		if (!p->secret && (strcmp(p->key, "ip") == 0 || strcmp(p->key, "ipaddr") == 0 ||
				   strstr(p->value, "://") || ip_prefix_is_valid(p->value)))
			add_servers(all, p->value, false);
	}
}

static void add_unreported_address(Gantry__Infrastructure *all, const Gantry__Host *h, char *address)
{
	if (*address && !pb_strings_contain(h->interface_addresses, h->n_interface_addresses, address))
		PB_APPEND(all, hosts, address);
}

static void add_host(Gantry__Infrastructure *all, const Gantry__Host *h)
{
	for (size_t i = 0; i < h->n_interface_addresses; i++)
		PB_APPEND(all, hosts, h->interface_addresses[i]);
	for (size_t i = 0; i < h->n_links; i++)
		add_unreported_address(all, h, h->links[i]);
	if (!h->n_links)
		add_unreported_address(all, h, h->address);
	add_unreported_address(all, h, h->migration_address);
	for (size_t i = 0; i < h->n_servers; i++)
		pb_string_append(&all->servers, &all->n_servers, h->servers[i]);
	for (size_t i = 0; i < h->n_fence; i++)
		add_fence_device(all, h->fence[i]);
}

static void add_pool(Gantry__Infrastructure *all, const Gantry__Pool *pool)
{
	if (strncmp(pool->target, CEPH_SCHEME, strlen(CEPH_SCHEME)) == 0 || strstr(pool->target, "://"))
		add_servers(all, pool->target, false);
	add_servers(all, pool->lun, false);
}

/* A host accepts packets for the gateway's address on all its interfaces. */
static void add_gateway(Gantry__Infrastructure *all, const Gantry__Network *n)
{
	struct subnet subnet;
	char address[16];

	if (!subnet_parse(n->subnet, &subnet))
		return;
	ipv4_to_string(subnet.first - 1, address);
	pb_string_append(&all->servers, &all->n_servers, address);
}

Gantry__Infrastructure *infrastructure_of_model(const Gantry__ClusterModel *s)
{
	const Gantry__Setting *more = settings_find_in_model(s, GANTRY__SETTING_KEY__SETTING_INFRASTRUCTURE);
	Gantry__Infrastructure *all = PB_NEW(Gantry__Infrastructure, gantry__infrastructure__init);

	for (size_t i = 0; i < s->n_hosts; i++)
		add_host(all, s->hosts[i]);
	for (size_t i = 0; i < s->n_pools; i++)
		add_pool(all, s->pools[i]);
	for (size_t i = 0; i < s->n_repositories; i++) {
		const Gantry__Repository *r = s->repositories[i];
		const enum repository_kind kind = repository_kind_from_url(r->url);

		if (kind != REPOSITORY_DIR)
			add_servers(all, r->url, kind == REPOSITORY_S3 && !r->http);
	}
	for (size_t i = 0; i < s->n_peers; i++)
		for (size_t k = 0; k < s->peers[i]->n_addresses; k++)
			add_servers(all, s->peers[i]->addresses[k], false);
	for (size_t i = 0; i < s->n_networks; i++)
		add_gateway(all, s->networks[i]);
	for (size_t i = 0; more && i < more->n_names; i++)
		pb_string_append(&all->servers, &all->n_servers, more->names[i]);
	return all;
}

void infrastructure_free(Gantry__Infrastructure *view)
{
	view->n_hosts = 0; /* the model owns these strings */
	gantry__infrastructure__free_unpacked(view, NULL);
}

bool infrastructure_has_address(const Gantry__ClusterModel *s, const char *address)
{
	Gantry__Infrastructure *all = infrastructure_of_model(s);
	bool found = false;

	for (size_t i = 0; !found && i < all->n_hosts; i++)
		found = ip_prefix_contains(all->hosts[i], address);
	for (size_t i = 0; !found && i < all->n_servers; i++)
		found = ip_prefix_contains(all->servers[i], address);
	infrastructure_free(all);
	return found;
}
