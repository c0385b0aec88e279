#include "clusterctl/hosts/interfaces_file.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/cleanup.h"

#define TOKENS_MAX 32

struct line {
	const char *tokens[TOKENS_MAX];
	size_t n;
	char *copy; /* the line with the words */
};

struct change {
	const char *nic, *bridge;
	size_t stanzas, seen; /* lines about the NIC: their number, and how many were written */
	bool has_address;
	struct buf *out;
	struct err *err;
};

static void read_interfaces_line(struct line *l, const char *text, size_t len)
{
	char *rest = NULL;

	*l = (struct line){.copy = str_printf("%.*s", (int)len, text)};
	for (char *token = strtok_r(l->copy, " \t", &rest); token && l->n < TOKENS_MAX;
	     token = strtok_r(NULL, " \t", &rest))
		l->tokens[l->n++] = token;
	if (l->n && l->tokens[0][0] == '#')
		l->n = 0;
}

static bool begins_interfaces_stanza(const struct line *l, const char *nic)
{
	return l->n >= 4 && !strcmp(l->tokens[0], "iface") && !strcmp(l->tokens[1], nic);
}

/* `auto` and `allow-hotplug`: interfaces that are configured at boot */
static bool is_interfaces_auto_line(const struct line *l, const char *nic)
{
	bool found = false;

	for (size_t i = 1; i < l->n; i++)
		found |= !strcmp(l->tokens[i], nic);
	return found && (!strcmp(l->tokens[0], "auto") || !strncmp(l->tokens[0], "allow-", strlen("allow-")));
}

/* Matches the NIC itself, a VLAN on it, or an alias. */
static bool is_nic_or_its_vlan_or_alias(const char *token, const char *nic)
{
	size_t len = strlen(nic);

	return !strncmp(token, nic, len) && (token[len] == '\0' || token[len] == '.' || token[len] == ':');
}

static void write_interfaces_auto_line(struct change *c, const struct line *l)
{
	size_t left = 0;

	for (size_t i = 1; i < l->n; i++) {
		if (!strcmp(l->tokens[i], c->nic))
			continue;
		buf_printf(c->out, "%s %s", left++ ? "" : l->tokens[0], l->tokens[i]);
	}
	if (left)
		buf_printf(c->out, "\n");
}

/* Moves the NIC's addresses to the bridge, also its MAC address: udev would invent another one. Without
 * forward_delay 0 the kernel would block a new port for 15 s. */
static void write_bridge_stanza(struct change *c, const struct line *l)
{
	const char *bridge = c->bridge, *nic = c->nic;

	if (!c->seen)
		buf_printf(c->out, "auto %s\n", bridge);
	buf_printf(c->out, "iface %s", bridge);
	for (size_t i = 2; i < l->n; i++)
		buf_printf(c->out, " %s", l->tokens[i]);
	buf_printf(c->out, "\n");
	if (!c->seen++)
		buf_printf(c->out,
			   "    pre-up ip link add %s address $(cat /sys/class/net/%s/address) "
			   "type bridge forward_delay 0\n"
			   "    pre-up ip address flush dev %s scope global\n"
			   "    pre-up ip link set dev %s master %s up\n",
			   bridge, nic, nic, nic, bridge);
	if (c->seen == c->stanzas)
		buf_printf(c->out, "    post-down ip link delete %s\n", bridge);
}

static int rewrite_interfaces_line(struct change *c, const struct line *l, size_t number, const char *text, size_t len)
{
	if (l->n == TOKENS_MAX)
		return err_set(c->err, ENOTSUP,
			       "line %zu of /etc/network/interfaces is too long to be changed safely: configure the "
			       "bridge with %s manually (interfaces(5))",
			       number, c->nic);
	if (begins_interfaces_stanza(l, c->nic)) {
		write_bridge_stanza(c, l);
		return 0;
	}
	if (is_interfaces_auto_line(l, c->nic)) {
		write_interfaces_auto_line(c, l);
		return 0;
	}
	for (size_t i = 0; i < l->n; i++)
		if (is_nic_or_its_vlan_or_alias(l->tokens[i], c->nic))
			return err_set(c->err, ENOTSUP,
				       "line %zu of /etc/network/interfaces also refers to %s: configure the bridge "
				       "manually (interfaces(5))",
				       number, c->nic);
	buf_printf(c->out, "%.*s\n", (int)len, text);
	return 0;
}

static void find_interfaces_stanzas(struct change *c, const char *text)
{
	for (size_t len; *text; text += len + (text[len] == '\n')) {
		struct line l;

		len = strcspn(text, "\n");
		read_interfaces_line(&l, text, len);
		if (begins_interfaces_stanza(&l, c->nic)) {
			c->stanzas++;
			c->has_address |= strcmp(l.tokens[3], "manual") != 0;
		}
		free(l.copy);
	}
}

int interfaces_file_add_bridge(const char *text, const char *nic, const char *bridge, struct buf *ret, struct err *err)
{
	struct change c = {.nic = nic, .bridge = bridge, .out = ret, .err = err};
	size_t number = 0;
	int rc = 0;

	find_interfaces_stanzas(&c, text);
	if (!c.has_address)
		return err_set(err, ENOENT,
			       "/etc/network/interfaces sets no address for %s: create the bridge with the tool that "
			       "does (systemd-networkd, NetworkManager, or an included file)",
			       nic);
	for (size_t len; *text && rc == 0; text += len + (text[len] == '\n')) {
		struct line l;

		len = strcspn(text, "\n");
		read_interfaces_line(&l, text, len);
		rc = rewrite_interfaces_line(&c, &l, ++number, text, len);
		free(l.copy);
	}
	return rc;
}
