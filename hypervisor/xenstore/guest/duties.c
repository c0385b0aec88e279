#include "hypervisor/xenstore/guest/duties.h"

#include "hypervisor/xenstore/wire.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netpacket/packet.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/spawn.h"

enum {
	LOOK_MS = 10000,   /* between two looks at the addresses */
	ADDRESSES_MAX = 8, /* of each family on one card */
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

static void ask(struct duties *duties, uint32_t type, uint32_t id, const char *path, const char *value)
{
	size_t len = strlen(value) + (type == XS_WATCH);

	xs_append_text(&duties->client->in, (struct xs_header){.type = type, .req_id = id}, path, value, len);
}

/* Each new session fires the watches again. */
void duties_begin(struct duties *duties, struct relay *relay)
{
	duties->client = relay_open(relay, -1);
	ask(duties, XS_WATCH, IGNORE, "control/shutdown", "shutdown");
	ask(duties, XS_WATCH, IGNORE, "device/vif", "vif");
}

void duties_free(struct duties *duties)
{
	buf_free(&duties->addresses);
}

static bool find_mac(const struct ifaddrs *all, const char *name, char mac[MAC_SIZE])
{
	size_t len = strcspn(name, ":"); /* eth0:1 is a label on eth0 */

	for (const struct ifaddrs *card = all; card; card = card->ifa_next) {
		const uint8_t *bytes;

		if (!card->ifa_addr || card->ifa_addr->sa_family != AF_PACKET || strlen(card->ifa_name) != len ||
		    strncmp(card->ifa_name, name, len))
			continue;
		bytes = ((const struct sockaddr_ll *)card->ifa_addr)->sll_addr;
		snprintf(mac, MAC_SIZE, "%02x:%02x:%02x:%02x:%02x:%02x", bytes[0], bytes[1], bytes[2], bytes[3],
			 bytes[4], bytes[5]);
		return true;
	}
	return false;
}

/* Returns whether the addresses have changed. */
static bool look_at_addresses(struct duties *duties)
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
		if (address.text[0] && find_mac(all, one->ifa_name, address.mac))
			buf_append(&found, &address, sizeof(address));
	}
	freeifaddrs(all);
	changed = found.len != duties->addresses.len ||
		  (found.len && memcmp(found.data, duties->addresses.data, found.len));
	buf_free(&duties->addresses);
	duties->addresses = found;
	return changed;
}

static void publish(struct duties *duties, uint32_t vif, const char *mac, int version)
{
	const struct address *all = (const struct address *)duties->addresses.data;
	char path[64];
	int n = 0, len = snprintf(path, sizeof(path), "attr/vif/%u/ipv%d", vif, version);

	for (size_t i = 0; i < duties->addresses.len / sizeof(*all) && n < ADDRESSES_MAX; i++) {
		if (all[i].version == version && !strcasecmp(all[i].mac, mac)) {
			snprintf(path + len, sizeof(path) - (size_t)len, "/%d", n++);
			ask(duties, XS_WRITE, IGNORE, path, all[i].text);
		}
	}
	if (!n)
		ask(duties, XS_RM, IGNORE, path, "");
	while (n && n < ADDRESSES_MAX) {
		snprintf(path + len, sizeof(path) - (size_t)len, "/%d", n++);
		ask(duties, XS_RM, IGNORE, path, "");
	}
}

static void ask_for_macs(struct duties *duties, const char *names, size_t len)
{
	for (const char *name = names; name < names + len; name += strlen(name) + 1) {
		char path[64];
		uint64_t vif;

		if (!str_take_number(&name, &vif) || *name || vif >= VIFS_MAX)
			continue;
		snprintf(path, sizeof(path), "device/vif/%u/mac", (unsigned)vif);
		ask(duties, XS_READ, MAC_OF_VIF_0 + (uint32_t)vif, path, "");
	}
}

static void run(char *program)
{
	const char *argv[] = {program, NULL};
	int rc = spawn_start(&(struct spawn_options){.argv = argv, SPAWN_INHERIT_STDIO, .daemon = true}, NULL, NULL);

	fprintf(stderr, "gantry-guest: the host asks for %s: %s\n", program, rc < 0 ? strerror(-rc) : "started it");
}

static void take_event(struct duties *duties, const char *path)
{
	if (strncmp(path, "control/", strlen("control/"))) {
		look_at_addresses(duties);
		ask(duties, XS_DIRECTORY, VIF_LIST, "device/vif", "");
		return;
	}
	ask(duties, XS_READ, SHUTDOWN_VALUE, "control/shutdown", "");
	ask(duties, XS_WRITE, IGNORE, "control/feature-poweroff", "1");
	ask(duties, XS_WRITE, IGNORE, "control/feature-reboot", "1");
}

static void take(struct duties *duties, const struct xs_message *message)
{
	uint32_t id = message->header.req_id;
	char text[XS_PAYLOAD_MAX + 1];

	*(char *)mempcpy(text, message->payload, message->header.len) = '\0';
	if (message->header.type == XS_WATCH_EVENT) {
		take_event(duties, text);
	} else if (id == SHUTDOWN_VALUE) {
		/* It acts only when its answer is written, or the request would still be there after the reboot. */
		if (!strcmp(text, "poweroff") || !strcmp(text, "halt") || !strcmp(text, "reboot"))
			ask(duties, XS_WRITE, *text == 'r' ? REBOOT : POWER_OFF, "control/shutdown", "");
	} else if (id == POWER_OFF || id == REBOOT) {
		run(id == REBOOT ? "reboot" : "poweroff");
	} else if (id == VIF_LIST) {
		ask_for_macs(duties, text, message->header.len);
	} else if (id >= MAC_OF_VIF_0) {
		publish(duties, id - MAC_OF_VIF_0, text, 4);
		publish(duties, id - MAC_OF_VIF_0, text, 6);
	}
}

bool duties_step(struct duties *duties, uint64_t now_ms)
{
	struct buf *answers = &duties->client->out;
	size_t asked = duties->client->in.len;
	struct xs_message message;
	int size;

	while ((size = xs_parse(answers->data, answers->len, &message)) > 0) {
		if (message.header.type != XS_ERROR)
			take(duties, &message);
		buf_consume(answers, (size_t)size);
	}
	if (now_ms >= duties->next_look_ms && !duties->client->in.len) {
		duties->next_look_ms = now_ms + LOOK_MS;
		if (look_at_addresses(duties))
			ask(duties, XS_DIRECTORY, VIF_LIST, "device/vif", "");
	}
	return duties->client->in.len != asked;
}
