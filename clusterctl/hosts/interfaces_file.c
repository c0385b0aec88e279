#include "clusterctl/hosts/interfaces_file.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/cleanup.h"

#define WORDS_MAX 32

struct line {
	const char *words[WORDS_MAX];
	size_t n;
	char *copy; /* the line with the words */
};

struct change {
	const char *card, *bridge;
	size_t stanzas, seen; /* lines about the card: their number, and how many were written */
	bool has_address;
	struct buf *out;
	struct err *err;
};

static void line_read(struct line *l, const char *text, size_t len)
{
	char *rest = NULL;

	*l = (struct line){.copy = str_printf("%.*s", (int)len, text)};
	for (char *word = strtok_r(l->copy, " \t", &rest); word && l->n < WORDS_MAX;
	     word = strtok_r(NULL, " \t", &rest))
		l->words[l->n++] = word;
	if (l->n && l->words[0][0] == '#')
		l->n = 0;
}

static bool begins_stanza(const struct line *l, const char *card)
{
	return l->n >= 4 && !strcmp(l->words[0], "iface") && !strcmp(l->words[1], card);
}

/* `auto` and `allow-hotplug`: interfaces that are configured at boot */
static bool lists(const struct line *l, const char *card)
{
	bool found = false;

	for (size_t i = 1; i < l->n; i++)
		found |= !strcmp(l->words[i], card);
	return found && (!strcmp(l->words[0], "auto") || !strncmp(l->words[0], "allow-", strlen("allow-")));
}

/* Matches the card itself, a VLAN on it, or an alias. */
static bool is_about(const char *word, const char *card)
{
	size_t len = strlen(card);

	return !strncmp(word, card, len) && (word[len] == '\0' || word[len] == '.' || word[len] == ':');
}

static void write_list(struct change *c, const struct line *l)
{
	size_t left = 0;

	for (size_t i = 1; i < l->n; i++) {
		if (!strcmp(l->words[i], c->card))
			continue;
		buf_printf(c->out, "%s %s", left++ ? "" : l->words[0], l->words[i]);
	}
	if (left)
		buf_printf(c->out, "\n");
}

/* Moves the card's addresses to the bridge. Without forward_delay 0 the kernel would block a new port for 15 s. */
static void write_stanza(struct change *c, const struct line *l)
{
	const char *bridge = c->bridge, *card = c->card;

	if (!c->seen)
		buf_printf(c->out, "auto %s\n", bridge);
	buf_printf(c->out, "iface %s", bridge);
	for (size_t i = 2; i < l->n; i++)
		buf_printf(c->out, " %s", l->words[i]);
	buf_printf(c->out, "\n");
	if (!c->seen++)
		buf_printf(c->out,
			   "    pre-up ip link add %s type bridge forward_delay 0\n"
			   "    pre-up ip address flush dev %s scope global\n"
			   "    pre-up ip link set dev %s master %s up\n",
			   bridge, card, card, bridge);
	if (c->seen == c->stanzas)
		buf_printf(c->out, "    post-down ip link delete %s\n", bridge);
}

static int change_line(struct change *c, const struct line *l, size_t number, const char *text, size_t len)
{
	if (l->n == WORDS_MAX)
		return err_set(c->err, ENOTSUP,
			       "line %zu of /etc/network/interfaces is too long to be changed safely: configure the "
			       "bridge with %s manually (interfaces(5))",
			       number, c->card);
	if (begins_stanza(l, c->card)) {
		write_stanza(c, l);
		return 0;
	}
	if (lists(l, c->card)) {
		write_list(c, l);
		return 0;
	}
	for (size_t i = 0; i < l->n; i++)
		if (is_about(l->words[i], c->card))
			return err_set(c->err, ENOTSUP,
				       "line %zu of /etc/network/interfaces also refers to %s: configure the bridge "
				       "manually (interfaces(5))",
				       number, c->card);
	buf_printf(c->out, "%.*s\n", (int)len, text);
	return 0;
}

static void find_stanzas(struct change *c, const char *text)
{
	for (size_t len; *text; text += len + (text[len] == '\n')) {
		struct line l;

		len = strcspn(text, "\n");
		line_read(&l, text, len);
		if (begins_stanza(&l, c->card)) {
			c->stanzas++;
			c->has_address |= strcmp(l.words[3], "manual") != 0;
		}
		free(l.copy);
	}
}

int interfaces_file_bridge(const char *text, const char *card, const char *bridge, struct buf *ret, struct err *err)
{
	struct change c = {.card = card, .bridge = bridge, .out = ret, .err = err};
	size_t number = 0;
	int rc = 0;

	find_stanzas(&c, text);
	if (!c.has_address)
		return err_set(err, ENOENT,
			       "/etc/network/interfaces sets no address for %s: create the bridge with the tool that "
			       "does (systemd-networkd, NetworkManager, or an included file)",
			       card);
	for (size_t len; *text && rc == 0; text += len + (text[len] == '\n')) {
		struct line l;

		len = strcspn(text, "\n");
		line_read(&l, text, len);
		rc = change_line(&c, &l, ++number, text, len);
		free(l.copy);
	}
	return rc;
}
