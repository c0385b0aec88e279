#include "lib/base/local_address.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <string.h>

bool local_address_is_assigned(const char *ip)
{
	int family = strchr(ip, ':') ? AF_INET6 : AF_INET;
	struct in6_addr wanted;
	struct ifaddrs *list;
	bool found = false;

	if (inet_pton(family, ip, &wanted) != 1 || getifaddrs(&list) < 0)
		return false;
	for (const struct ifaddrs *i = list; i && !found; i = i->ifa_next) {
		const struct sockaddr_in6 *six = (const struct sockaddr_in6 *)i->ifa_addr;
		const struct sockaddr_in *four = (const struct sockaddr_in *)i->ifa_addr;

		if (!i->ifa_addr || i->ifa_addr->sa_family != family)
			continue;
		found = family == AF_INET ? !memcmp(&four->sin_addr, &wanted, sizeof(four->sin_addr))
					  : !memcmp(&six->sin6_addr, &wanted, sizeof(wanted));
	}
	freeifaddrs(list);
	return found;
}
