#include "hypervisor/xenstore/guest/guest_tools.h"

#include "hypervisor/xenstore/wire.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netpacket/packet.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/spawn.h"

enum {
	POLL_MS = 10000,   /* between two looks at the addresses */
	ADDRESSES_MAX = 8, /* of each family on one NIC */
	MAC_SIZE = sizeof("00:16:3e:00:00:00"),
	VIFS_MAX = 1000,
};

/* The id of a request says what to do with its answer. */
enum { IGNORE, SHUTDOWN_VALUE, POWER_OFF, REBOOT, VIF_LIST, MAC_OF_VIF_0 };

struct address {
	char mac[MAC_SIZE];
	char text[INET6_ADDRSTRLEN];
	int version;
};

static void send_xenstore_request(struct guest_tools *duties, uint32_t type, uint32_t id, const char *path,
				  const char *value)
{
	size_t len = strlen(value) + (type == XS_WATCH);

	xs_append_text_message(&duties->client->in, (struct xs_header){.type = type, .req_id = id}, path, value, len);
}

/* Each new session fires the watches again. */
void guest_tools_init(struct guest_tools *duties, struct relay *relay)
{
	duties->client = relay_add_xs_client(relay, -1);
	send_xenstore_request(duties, XS_WATCH, IGNORE, "control/shutdown", "shutdown");
	send_xenstore_request(duties, XS_WATCH, IGNORE, "device/vif", "vif");
}

void guest_tools_free(struct guest_tools *duties)
{
	buf_free(&duties->addresses);
}

static bool find_interface_mac(const struct ifaddrs *all, const char *name, char mac[MAC_SIZE])
{
	size_t len = strcspn(name, ":"); /* eth0:1 is a label on eth0 */

	for (const struct ifaddrs *nic = all; nic; nic = nic->ifa_next) {
		const uint8_t *bytes;

		if (!nic->ifa_addr || nic->ifa_addr->sa_family != AF_PACKET || strlen(nic->ifa_name) != len ||
		    strncmp(nic->ifa_name, name, len))
			continue;
		bytes = ((const struct sockaddr_ll *)nic->ifa_addr)->sll_addr;
		snprintf(mac, MAC_SIZE, "%02x:%02x:%02x:%02x:%02x:%02x", bytes[0], bytes[1], bytes[2], bytes[3],
			 bytes[4], bytes[5]);
		return true;
	}
	return false;
}

/* Returns whether the addresses have changed. */
static bool refresh_guest_ip_addresses(struct guest_tools *duties)
{
	struct buf found = {0};
	struct ifaddrs *all;
	bool changed;

	if (getifaddrs(&all) < 0)
		return false;
	for (const struct ifaddrs *one = all; one; one = one->ifa_next) {
		int family = one->ifa_addr ? one->ifa_addr->sa_family : AF_UNSPEC;
		struct address address = {.version = family == AF_INET ? 4 : 6};

		if (family == AF_INET)
			inet_ntop(family, &((struct sockaddr_in *)one->ifa_addr)->sin_addr, address.text,
				  INET_ADDRSTRLEN);
		else if (family == AF_INET6)
			inet_ntop(family, &((struct sockaddr_in6 *)one->ifa_addr)->sin6_addr, address.text,
				  INET6_ADDRSTRLEN);
		if (address.text[0] && find_interface_mac(all, one->ifa_name, address.mac))
			buf_append(&found, &address, sizeof(address));
	}
	freeifaddrs(all);
	changed = found.len != duties->addresses.len ||
		  (found.len && memcmp(found.data, duties->addresses.data, found.len));
	buf_free(&duties->addresses);
	duties->addresses = found;
	return changed;
}

static void publish_guest_ips_to_xenstore(struct guest_tools *duties, uint32_t vif, const char *mac, int version)
{
	const struct address *all = (const struct address *)duties->addresses.data;
	char path[64];
	int n = 0, len = snprintf(path, sizeof(path), "attr/vif/%u/ipv%d", vif, version);

	for (size_t i = 0; i < duties->addresses.len / sizeof(*all) && n < ADDRESSES_MAX; i++) {
		if (all[i].version == version && !strcasecmp(all[i].mac, mac)) {
			snprintf(path + len, sizeof(path) - (size_t)len, "/%d", n++);
			send_xenstore_request(duties, XS_WRITE, IGNORE, path, all[i].text);
		}
	}
	if (!n)
		send_xenstore_request(duties, XS_RM, IGNORE, path, "");
	while (n && n < ADDRESSES_MAX) {
		snprintf(path + len, sizeof(path) - (size_t)len, "/%d", n++);
		send_xenstore_request(duties, XS_RM, IGNORE, path, "");
	}
}

static void request_vif_macs_from_xenstore(struct guest_tools *duties, const char *names, size_t len)
{
	for (const char *name = names; name < names + len; name += strlen(name) + 1) {
		char path[64];
		uint64_t vif;

		if (!str_parse_number(&name, &vif) || *name || vif >= VIFS_MAX)
			continue;
		snprintf(path, sizeof(path), "device/vif/%u/mac", (unsigned)vif);
		send_xenstore_request(duties, XS_READ, MAC_OF_VIF_0 + (uint32_t)vif, path, "");
	}
}

static void spawn_guest_power_command(char *program)
{
	const char *argv[] = {program, NULL};
	int rc = spawn_start(&(struct spawn_options){.argv = argv, SPAWN_INHERIT_STDIO, .daemon = true}, NULL, NULL);

	fprintf(stderr, "gantry-guest: the host asks for %s: %s\n", program, rc < 0 ? strerror(-rc) : "started it");
}

static void handle_xs_watch_event(struct guest_tools *duties, const char *path)
{
	if (strncmp(path, "control/", strlen("control/"))) {
		refresh_guest_ip_addresses(duties);
		send_xenstore_request(duties, XS_DIRECTORY, VIF_LIST, "device/vif", "");
		return;
	}
	send_xenstore_request(duties, XS_READ, SHUTDOWN_VALUE, "control/shutdown", "");
	send_xenstore_request(duties, XS_WRITE, IGNORE, "control/feature-poweroff", "1");
	send_xenstore_request(duties, XS_WRITE, IGNORE, "control/feature-reboot", "1");
}

static void handle_xenstore_message(struct guest_tools *duties, const struct xs_message *message)
{
	uint32_t id = message->header.req_id;
	char text[XS_PAYLOAD_MAX + 1];

	*(char *)mempcpy(text, message->payload, message->header.len) = '\0';
	if (message->header.type == XS_WATCH_EVENT) {
		handle_xs_watch_event(duties, text);
	} else if (id == SHUTDOWN_VALUE) {
		/* It acts only when its answer is written, or the request would still be there after the reboot. */
		if (!strcmp(text, "poweroff") || !strcmp(text, "halt") || !strcmp(text, "reboot"))
			send_xenstore_request(duties, XS_WRITE, *text == 'r' ? REBOOT : POWER_OFF, "control/shutdown",
					      "");
	} else if (id == POWER_OFF || id == REBOOT) {
		spawn_guest_power_command(id == REBOOT ? "reboot" : "poweroff");
	} else if (id == VIF_LIST) {
		request_vif_macs_from_xenstore(duties, text, message->header.len);
	} else if (id >= MAC_OF_VIF_0) {
		publish_guest_ips_to_xenstore(duties, id - MAC_OF_VIF_0, text, 4);
		publish_guest_ips_to_xenstore(duties, id - MAC_OF_VIF_0, text, 6);
	}
}

bool guest_tools_handle_xs_messages(struct guest_tools *duties, uint64_t now_ms)
{
	struct buf *replies = &duties->client->out;
	size_t requested = duties->client->in.len;
	struct xs_message message;
	int size;

	while ((size = xs_parse_message(replies->data, replies->len, &message)) > 0) {
		if (message.header.type != XS_ERROR)
			handle_xenstore_message(duties, &message);
		buf_consume(replies, (size_t)size);
	}
	if (now_ms >= duties->next_check_ms && !duties->client->in.len) {
		duties->next_check_ms = now_ms + POLL_MS;
		if (refresh_guest_ip_addresses(duties))
			send_xenstore_request(duties, XS_DIRECTORY, VIF_LIST, "device/vif", "");
	}
	return duties->client->in.len != requested;
}
