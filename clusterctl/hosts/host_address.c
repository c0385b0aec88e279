#include "clusterctl/hosts/host_address.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/paths.h"
#include "proto/model.pb-c.h"

#define ANY_PORT "9"  /* no packet is sent */
#define STACKED_MAX 4 /* levels of devices, such as a bridge on a VLAN on a bond on a NIC */

static void ip_address_to_string(const struct sockaddr *address, char text[INET6_ADDRSTRLEN])
{
	text[0] = '\0';
	if (address && address->sa_family == AF_INET)
		inet_ntop(AF_INET, &((const struct sockaddr_in *)address)->sin_addr, text, INET6_ADDRSTRLEN);
	else if (address && address->sa_family == AF_INET6 &&
		 !IN6_IS_ADDR_LINKLOCAL(&((const struct sockaddr_in6 *)address)->sin6_addr))
		inet_ntop(AF_INET6, &((const struct sockaddr_in6 *)address)->sin6_addr, text, INET6_ADDRSTRLEN);
}

static bool has_physical_uplink(const char *interface, int depth)
{
	_cleanup_free_ char *directory = str_printf(PATH_SYS "/class/net/%s", interface);
	_cleanup_free_ char *device = str_printf("%s/device", directory);
	struct dirent *entry;
	bool out = access(device, F_OK) == 0;
	DIR *dir = out || depth == 0 ? NULL : opendir(directory);

	while (dir && !out && (entry = readdir(dir)))
		out = strncmp(entry->d_name, "lower_", 6) == 0 && has_physical_uplink(entry->d_name + 6, depth - 1);
	if (dir)
		closedir(dir);
	return out;
}

bool host_interface_has_uplink(const char *interface)
{
	return has_physical_uplink(interface, STACKED_MAX);
}

/* ---- choosing the cluster's address */

struct candidates {
	struct buf all; /* the interfaces' names, for messages */
	char first[INET6_ADDRSTRLEN];
	size_t n;
};

static void find_candidate_host_addresses(const struct ifaddrs *list, int family, bool only_outward,
					  struct candidates *c)
{
	char text[INET6_ADDRSTRLEN];

	for (const struct ifaddrs *i = list; i; i = i->ifa_next) {
		if (!i->ifa_addr || i->ifa_addr->sa_family != family || (i->ifa_flags & IFF_LOOPBACK))
			continue;
		ip_address_to_string(i->ifa_addr, text);
		if (text[0] == '\0' || (only_outward && !host_interface_has_uplink(i->ifa_name)))
			continue;
		buf_printf(&c->all, "%s%s (%s)", c->n ? ", " : "", text, i->ifa_name);
		if (c->n++ == 0)
			memcpy(c->first, text, sizeof(text));
	}
}

static int find_sole_host_address(char **ret, struct err *err)
{
	static const int families[] = {AF_INET, AF_INET6};
	struct candidates c = {0};
	struct ifaddrs *list;
	int rc = 0;

	if (getifaddrs(&list) < 0)
		return err_set(err, errno, "cannot determine this host's addresses: %s; specify --address",
			       strerror(errno));
	/* In a container no interface is a physical NIC, so all interfaces count. */
	for (size_t i = 0; i < 2 * ARRAY_SIZE(families) && c.n == 0; i++)
		find_candidate_host_addresses(list, families[i % 2], i < ARRAY_SIZE(families), &c);
	freeifaddrs(list);
	if (c.n == 1)
		*ret = str_dup(c.first);
	else if (c.n > 1)
		rc = err_set_status(err, EINVAL, STATUS(USAGE),
				    "this host has several addresses: use --address to select one that the other hosts "
				    "can reach: %s",
				    buf_str(&c.all));
	else
		rc = err_set_status(err, EINVAL, STATUS(USAGE), "this host has no address: specify --address");
	buf_free(&c.all);
	return rc;
}

/* Finds the local and remote address of a connection: connect() on a datagram socket makes the kernel choose the local
 * one. */
static int find_route_addresses(const char *peer, char own[INET6_ADDRSTRLEN], char there[INET6_ADDRSTRLEN],
				struct err *err)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_DGRAM};
	struct addrinfo *to;
	struct sockaddr_storage from;
	socklen_t len = sizeof(from);
	int rc = getaddrinfo(peer, ANY_PORT, &hints, &to);

	if (rc != 0)
		return err_set_status(err, EINVAL, STATUS(USAGE), "invalid address '%.60s': %s", peer,
				      gai_strerror(rc));
	_cleanup_close_ int fd = socket(to->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || connect(fd, to->ai_addr, to->ai_addrlen) < 0 ||
	    getsockname(fd, (struct sockaddr *)&from, &len) < 0)
		rc = err_set(err, errno, "no route from this host to %.60s: %s; see 'ip route'", peer, strerror(errno));
	else
		ip_address_to_string((struct sockaddr *)&from, own);
	ip_address_to_string(to->ai_addr, there);
	freeaddrinfo(to);
	if (rc == 0 && (own[0] == '\0' || there[0] == '\0'))
		rc = err_set_status(err, EINVAL, STATUS(USAGE), "%.60s is a link-local address: use another one", peer);
	return rc;
}

int host_address_find_local(const char *peer, char **ret, struct err *err)
{
	char own[INET6_ADDRSTRLEN], there[INET6_ADDRSTRLEN];

	if (!peer)
		return find_sole_host_address(ret, err);
	int rc = find_route_addresses(peer, own, there, err);
	if (rc == 0)
		*ret = str_dup(own);
	return rc;
}

int host_address_resolve(const char *peer, char ret[INET6_ADDRSTRLEN], struct err *err)
{
	char own[INET6_ADDRSTRLEN];

	return find_route_addresses(peer, own, ret, err);
}

bool host_address_is_self(const char *peer)
{
	char own[INET6_ADDRSTRLEN], there[INET6_ADDRSTRLEN];

	return find_route_addresses(peer, own, there, NULL) == 0 &&
	       (strcmp(own, there) == 0 || host_address_is_loopback(there));
}

/* ---- properties of an address */

bool host_interface_has_address(const char *interface)
{
	char text[INET6_ADDRSTRLEN];
	struct ifaddrs *list;
	bool found = false;

	if (getifaddrs(&list) < 0)
		return false;
	for (const struct ifaddrs *i = list; i && !found; i = i->ifa_next) {
		ip_address_to_string(i->ifa_addr, text);
		found = text[0] != '\0' && strcmp(i->ifa_name, interface) == 0;
	}
	freeifaddrs(list);
	return found;
}

bool host_address_is_loopback(const char *ip)
{
	return ip_prefix_contains("127.0.0.0/8", ip) || ip_prefix_contains("::1", ip);
}
