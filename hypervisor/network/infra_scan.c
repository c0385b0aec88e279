#include "hypervisor/network/infra_scan.h"

#include <arpa/inet.h>
#include <errno.h>
#include <glob.h>
#include <ifaddrs.h>
#include <mntent.h>
#include <netpacket/packet.h>
#include <stdio.h>
#include <string.h>

#include <netlink/route/neighbour.h>

#include "hypervisor/network/link_util.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/corosync_conf.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"

#define MAC_BYTES 6
#define SYSFS_FILE_BYTES 65536

/* ---- lists ---- */

void infra_list_add(struct infra_list *list, const char *item)
{
	pb_string_append(&list->items, &list->n, item);
}

void infra_list_add_all(struct infra_list *list, char *const *items, size_t n)
{
	for (size_t i = 0; i < n; i++)
		infra_list_add(list, items[i]);
}

static int compare_items(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

void infra_list_sort(struct infra_list *list)
{
	size_t n = 0;

	if (list->n)
		qsort(list->items, list->n, sizeof(*list->items), compare_items);
	for (size_t i = 0; i < list->n; i++) {
		if (n && strcmp(list->items[n - 1], list->items[i]) == 0)
			free(list->items[i]);
		else
			list->items[n++] = list->items[i];
	}
	list->n = n;
}

bool infra_list_has(const struct infra_list *list, const char *item)
{
	return list->n && bsearch(&item, list->items, list->n, sizeof(*list->items), compare_items);
}

bool infra_list_replace(struct infra_list *list, struct infra_list *from)
{
	bool changed;

	infra_list_sort(from);
	changed = list->n != from->n;
	for (size_t i = 0; !changed && i < list->n; i++)
		changed = strcmp(list->items[i], from->items[i]) != 0;
	infra_list_free(list);
	*list = *from;
	*from = (struct infra_list){0};
	return changed;
}

void infra_list_free(struct infra_list *list)
{
	while (list->n)
		free(list->items[--list->n]);
	free(TAKE_PTR(list->items));
}

/* ---- interfaces and neighbours ---- */

static void add_mac(struct infra_list *list, const uint8_t *mac, size_t len)
{
	char text[3 * MAC_BYTES];

	if (len != MAC_BYTES || mem_is_zero(mac, len) || mac[0] & 1)
		return;
	snprintf(text, sizeof(text), "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2], mac[3], mac[4], mac[5]);
	infra_list_add(list, text);
}

/* Returns whether it is an IP address, and no loopback address. */
static bool format_interface_ip(const struct sockaddr *address, char ret[INET6_ADDRSTRLEN])
{
	const void *ip = address->sa_family == AF_INET ? (const void *)&((const struct sockaddr_in *)address)->sin_addr
						       : &((const struct sockaddr_in6 *)address)->sin6_addr;

	return inet_ntop(address->sa_family, ip, ret, INET6_ADDRSTRLEN) && strncmp(ret, "127.", 4) != 0 &&
	       strcmp(ret, "::1") != 0;
}

static bool is_local_interface(const char *name)
{
	return strncmp(name, "gnet", 4) == 0 || strncmp(name, "vif", 3) == 0 || strncmp(name, "veth", 4) == 0;
}

int infra_scan_interfaces(struct infra_list *shared, struct infra_list *local, struct err *err)
{
	struct infra_list with_ip = {0};
	char ip[INET6_ADDRSTRLEN];
	struct ifaddrs *all;

	if (getifaddrs(&all) < 0)
		return err_set(err, errno, "it cannot list its addresses: %s", strerror(errno));
	for (const struct ifaddrs *i = all; i; i = i->ifa_next) {
		if (!i->ifa_addr || !format_interface_ip(i->ifa_addr, ip))
			continue;
		infra_list_add(is_local_interface(i->ifa_name) ? local : shared, ip);
		infra_list_add(&with_ip, i->ifa_name);
	}
	infra_list_sort(&with_ip);
	for (const struct ifaddrs *i = all; i; i = i->ifa_next) {
		const struct sockaddr_ll *link = (const void *)i->ifa_addr;

		if (link && link->sll_family == AF_PACKET && infra_list_has(&with_ip, i->ifa_name))
			add_mac(is_local_interface(i->ifa_name) ? local : shared, link->sll_addr, link->sll_halen);
	}
	infra_list_free(&with_ip);
	freeifaddrs(all);
	return 0;
}

void infra_scan_neighbours(const struct infra_list *addresses, struct infra_list *ret)
{
	struct nl_cache *cache = NULL;
	struct nl_sock *sock = NULL;
	char text[INET6_ADDRSTRLEN];

	if (link_open_netlink(&sock, NULL) == 0 && rtnl_neigh_alloc_cache(sock, &cache) == 0) {
		for (struct nl_object *o = nl_cache_get_first(cache); o; o = nl_cache_get_next(o)) {
			struct nl_addr *ip = rtnl_neigh_get_dst((struct rtnl_neigh *)o);
			struct nl_addr *mac = rtnl_neigh_get_lladdr((struct rtnl_neigh *)o);

			if (ip && mac && infra_list_has(addresses, nl_addr2str(ip, text, sizeof(text))))
				add_mac(ret, nl_addr_get_binary_addr(mac), nl_addr_get_len(mac));
		}
	}
	nl_cache_free(cache);
	nl_socket_free(sock);
}

/* ---- servers ---- */

/* Adds the IP address that follows `key` at the beginning of the text, if there is one. */
static void add_address_after(struct infra_list *list, const char *text, const char *key)
{
	char address[IP_SITE_CHARS], canonical[IP_SITE_CHARS];

	if (!text || strncmp(text, key, strlen(key)) != 0)
		return;
	text += strlen(key);
	snprintf(address, sizeof(address), "%.*s", (int)strcspn(text, ",%\n"), text);
	if (ip_canonical_address(address, canonical))
		infra_list_add(list, canonical);
}

/* NFS and SMB have the option addr. */
static void scan_mounts(const char *root, struct infra_list *ret)
{
	_cleanup_free_ char *path = str_printf("%s/proc/mounts", root);
	FILE *file = setmntent(path, "re");
	struct mntent mount;
	char line[8192];

	if (!file)
		return;
	while (getmntent_r(file, &mount, line, sizeof(line)))
		add_address_after(ret, hasmntopt(&mount, "addr"), "addr=");
	endmntent(file);
}

static void scan_sessions(const char *root, const char *pattern, const char *key, struct infra_list *ret)
{
	_cleanup_free_ char *paths = str_printf("%s" PATH_SYS "/class/%s", root, pattern);
	glob_t found;

	if (glob(paths, 0, NULL, &found) != 0)
		return;
	for (size_t i = 0; i < found.gl_pathc; i++) {
		struct buf text = {0};

		if (atomic_file_read(found.gl_pathv[i], SYSFS_FILE_BYTES, &text, NULL) == 0)
			add_address_after(ret, buf_str(&text), key);
		buf_free(&text);
	}
	globfree(&found);
}

static void scan_quorum_device(const char *root, struct infra_list *ret)
{
	_cleanup_free_ char *path = str_printf("%s" PATH_COROSYNC_CONF, root);
	struct buf text = {0};

	if (atomic_file_read(path, COROSYNC_CONF_MAX, &text, NULL) == 0)
		for (struct corosync_conf_reader r = {.at = buf_str(&text)}; corosync_conf_next_line(&r);)
			if (r.type == COROSYNC_CONF_KEY && r.depth == 3 && strcmp(r.section[0], "quorum") == 0 &&
			    strcmp(r.key, "host") == 0)
				infra_list_add(ret, r.value);
	buf_free(&text);
}

void infra_scan_servers(const char *root, struct infra_list *ret)
{
	scan_mounts(root, ret);
	scan_sessions(root, "iscsi_connection/*/persistent_address", "", ret);
	scan_sessions(root, "nvme/*/address", "traddr=", ret);
	scan_quorum_device(root, ret);
}
