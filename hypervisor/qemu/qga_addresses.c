#include "hypervisor/qemu/qga_addresses.h"

#include <arpa/inet.h>
#include <jansson.h>
#include <string.h>
#include <strings.h>

static bool is_configured_nic(const json_t *interface, const Gantry__DomainSpec *spec)
{
	const char *mac = json_string_value(json_object_get(interface, "hardware-address"));

	for (size_t i = 0; mac && i < spec->n_nics; i++)
		if (strcasecmp(mac, spec->nics[i]->mac) == 0)
			return true;
	return false;
}

/* Returns whether the text is an address of this family at which another machine can reach the guest. */
static bool read_address(const char *text, int family, char ret[INET6_ADDRSTRLEN])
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

static void add_addresses(const json_t *interface, int family, struct qga_addresses *found)
{
	json_t *one;
	size_t i;

	json_array_foreach (json_object_get(interface, "ip-addresses"), i, one) {
		size_t same = 0;

		if (found->n == LIMIT_GUEST_ADDRESSES)
			return;
		if (!read_address(json_string_value(json_object_get(one, "ip-address")), family, found->text[found->n]))
			continue;
		while (strcmp(found->text[same], found->text[found->n]) != 0)
			same++;
		found->n += same == found->n;
	}
}

static void add_interfaces(const json_t *list, const Gantry__DomainSpec *spec, bool own, struct qga_addresses *found)
{
	static const int families[] = {AF_INET, AF_INET6};
	json_t *interface;
	size_t i;

	for (size_t k = 0; k < 2; k++)
		json_array_foreach (list, i, interface)
			if (is_configured_nic(interface, spec) == own)
				add_addresses(interface, families[k], found);
}

bool qga_addresses_parse(const char *line, size_t len, const Gantry__DomainSpec *spec, struct qga_addresses *ret)
{
	json_t *root = json_loadb(line, len, 0, NULL), *list = json_object_get(root, "return");
	bool is_list = json_is_array(list);

	if (is_list) {
		ret->n = 0;
		add_interfaces(list, spec, true, ret);
		add_interfaces(list, spec, false, ret);
	}
	json_decref(root);
	return is_list;
}
