#include "hypervisor/qemu/qga_addresses.h"

#include <arpa/inet.h>
#include <jansson.h>
#include <string.h>
#include <strings.h>

static bool is_guest_nic_in_domain_spec(const json_t *interface, const Gantry__DomainSpec *spec)
{
	const char *mac = json_string_value(json_object_get(interface, "hardware-address"));

	for (size_t i = 0; mac && i < spec->n_nics; i++)
		if (strcasecmp(mac, spec->nics[i]->mac) == 0)
			return true;
	return false;
}

/* Returns whether the text is an address of this family at which another machine can reach the guest. */
static bool parse_reachable_guest_ip(const char *text, int family, char ret[INET6_ADDRSTRLEN])
{
	struct in6_addr a;
	const uint8_t *byte = a.s6_addr;

	if (!text || inet_pton(family, text, &a) != 1)
		return false;
	if (family == AF_INET ? byte[0] == 0 || byte[0] == 127 || byte[0] >= 224 || (byte[0] == 169 && byte[1] == 254)
			      : byte[0] == 0 || IN6_IS_ADDR_LINKLOCAL(&a) || IN6_IS_ADDR_MULTICAST(&a))
		return false;
	return inet_ntop(family, &a, ret, INET6_ADDRSTRLEN) != NULL;
}

static void collect_guest_nic_ips(const json_t *interface, int family, struct qga_addresses *found)
{
	json_t *one;
	size_t i;

	json_array_foreach (json_object_get(interface, "ip-addresses"), i, one) {
		size_t same = 0;

		if (found->n == LIMIT_GUEST_ADDRESSES)
			return;
		if (!parse_reachable_guest_ip(json_string_value(json_object_get(one, "ip-address")), family,
					      found->text[found->n]))
			continue;
		while (strcmp(found->text[same], found->text[found->n]) != 0)
			same++;
		found->n += same == found->n;
	}
}

static void collect_ips_of_guest_nics(const json_t *list, const Gantry__DomainSpec *spec, bool own,
				      struct qga_addresses *found)
{
	static const int families[] = {AF_INET, AF_INET6};
	json_t *interface;
	size_t i;

	for (size_t k = 0; k < 2; k++)
		json_array_foreach (list, i, interface)
			if (is_guest_nic_in_domain_spec(interface, spec) == own)
				collect_guest_nic_ips(interface, families[k], found);
}

bool qga_addresses_parse(const char *line, size_t len, const Gantry__DomainSpec *spec, struct qga_addresses *ret)
{
	json_t *root = json_loadb(line, len, 0, NULL), *list = json_object_get(root, "return");
	bool is_list = json_is_array(list);

	if (is_list) {
		ret->n = 0;
		collect_ips_of_guest_nics(list, spec, true, ret);
		collect_ips_of_guest_nics(list, spec, false, ret);
	}
	json_decref(root);
	return is_list;
}
