#include "lib/spec/xlcfg_vif.h"

#include <errno.h>
#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/network_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/spec/spec_text.h"
#include "lib/spec/xlcfg_reader.h"

#define RATE_INTERVAL_DEFAULT_US 50000u
#define VLAN_MAX 4094

struct nic_state {
	Gantry__Nic *nic;
	const char *text, *at;
	bool paravirtual; /* type=vif */
	xlcfg_note_fn note;
	void *data;
	struct err *err;
};

static int fail_vif_parse(struct err *err, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static int fail_vif_parse(struct err *err, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "vif: %s", text);
}

static void emit_vif_warning(struct nic_state *s, const char *key, const char *why)
{
	_cleanup_free_ char *text = str_printf("'%.60s' %s", key, why);

	if (s->note)
		s->note(s->data, (size_t)(s->at - s->text), text);
}

/* [0-9]+[mu]?s? in microseconds; a bare number is seconds. */
static bool parse_vif_rate_interval_us(const char *p, uint64_t *ret)
{
	uint64_t value, factor = 1000000;

	if (!str_parse_number(&p, &value))
		return false;
	if (*p == 'm' || *p == 'u')
		factor = *p++ == 'm' ? 1000 : 1;
	p += *p == 's';
	return *p == '\0' && !ckd_mul(ret, value, factor) && *ret > 0 && *ret <= UINT32_MAX;
}

int xlcfg_parse_nic_rate_limit(const char *text, uint64_t *ret_bytes_per_interval, uint32_t *ret_interval_us,
			       struct err *err)
{
	uint64_t rate, interval = RATE_INTERVAL_DEFAULT_US, factor = 1;
	const char *p = text;

	if (!str_parse_number(&p, &rate))
		return fail_vif_parse(err, "rate '%.60s' must have the form 10Mb/s or 250KB/s@20ms", text);
	if (*p == 'G' || *p == 'M' || *p == 'K')
		factor = *p == 'G' ? 1000000000 : *p == 'M' ? 1000000 : 1000, p++;
	if ((*p != 'b' && *p != 'B') || strncmp(p + 1, "/s", 2) != 0 || (p[3] != '\0' && p[3] != '@'))
		return fail_vif_parse(err, "rate '%.60s' must have the form 10Mb/s or 250KB/s@20ms", text);
	if (ckd_mul(&rate, rate, factor))
		return fail_vif_parse(err, "rate '%.60s' is too large", text);
	if (*p == 'b')
		rate /= 8;
	if (p[3] == '@' && !parse_vif_rate_interval_us(p + 4, &interval))
		return fail_vif_parse(
			err, "the interval of rate '%.60s' must have the form 20ms, 500us or 1s, up to 4294 s", text);
	__uint128_t bytes = (__uint128_t)rate * interval / 1000000;
	if (bytes == 0)
		return fail_vif_parse(err, "rate '%.60s' is less than a byte per interval", text);
	if (bytes > UINT64_MAX)
		return fail_vif_parse(err, "rate '%.60s' is too large", text);
	*ret_bytes_per_interval = (uint64_t)bytes;
	*ret_interval_us = (uint32_t)interval;
	return 0;
}

/* Reads six octets of one or two digits, as xl does: 0:16:3e:1:2:3. */
static int parse_vif_mac(struct nic_state *s, const char *value)
{
	char mac[18], *end;
	const char *p = value;

	for (size_t i = 0; i < 6; i++) {
		unsigned long octet = strtoul(p, &end, 16);
		bool whole = strchr("0123456789abcdefABCDEF", *p) && *p != '\0' && end - p <= 2;
		if (!whole || (i < 5 ? *end != ':' && *end != '-' : *end != '\0'))
			return fail_vif_parse(s->err, "mac '%.60s' must have the form 00:16:3e:01:02:03", value);
		snprintf(mac + 3 * i, sizeof(mac) - 3 * i, "%02lx%s", octet & 0xff, i < 5 ? ":" : "");
		p = end + 1;
	}
	if (strchr("13579bdf", mac[1]))
		return fail_vif_parse(s->err, "mac %s is a multicast address; its first octet must be even", value);
	pb_set_string(&s->nic->mac, mac);
	return 0;
}

static int parse_vif_rate_limit(struct nic_state *s, const char *value)
{
	uint64_t bytes;
	uint32_t interval;
	int rc = xlcfg_parse_nic_rate_limit(value, &bytes, &interval, s->err);

	if (rc < 0)
		return rc;
	s->nic->rate_bytes_per_interval = bytes;
	s->nic->rate_interval_us = interval;
	return 0;
}

static int set_validated_vif_option(struct nic_state *s, const char *key, const char *value)
{
	int64_t number;

	if (strcmp(key, "mac") == 0)
		return parse_vif_mac(s, value);
	if (strcmp(key, "rate") == 0)
		return parse_vif_rate_limit(s, value);
	if (strcmp(key, "type") == 0) {
		s->nic->ioemu = strcmp(value, "ioemu") == 0;
		/* xm wrote netfront for vif. */
		s->paravirtual = strcmp(value, "vif") == 0 || strcmp(value, "netfront") == 0;
		if (!s->nic->ioemu && !s->paravirtual)
			emit_vif_warning(s, value, "is not a type and is ignored; known are ioemu and vif");
		return 0;
	}
	if (strcmp(key, "link") == 0) {
		s->nic->link_down = strcmp(value, "down") == 0;
		if (!s->nic->link_down && strcmp(value, "up") != 0)
			return fail_vif_parse(s->err, "link '%.60s' must be up or down", value);
		return 0;
	}
	if (strcmp(key, "mtu") == 0) {
		if (value[strspn(value, "0123456789")] != '\0' || !xlcfg__parse_integer(value, &number) ||
		    number < 68 || number > 65535)
			return fail_vif_parse(s->err, "mtu '%.60s' must be a number from 68 to 65535", value);
		s->nic->mtu = (uint32_t)number;
		return 0;
	}
	if (!spec_text_is_vlan(value))
		return fail_vif_parse(
			s->err,
			"vlan '%.60s' is not made of V[p|u], A-B[u] or V+OFFSETxCOUNT[u], 1 to %d, joined by '/'",
			value, VLAN_MAX);
	if (vlan_parse_untagged(value) == 0)
		emit_vif_warning(s, "vlan", "is not applied: a NIC is in one VLAN, without tags, such as vlan=42p");
	pb_set_string(&s->nic->vlan, value);
	return 0;
}

static bool is_in_string_list(const char *name, const char *const *names, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(names[i], name) == 0)
			return true;
	return false;
}

/* Reads a parameter: key=value or a single word. The last one of a key counts, as in xl. */
static int parse_vif_parameter(struct nic_state *s, char *name)
{
	static const char *const checked[] = {"mac", "rate", "type", "mtu", "vlan", "link"};
	static const char *const idle[] = {"devid", "trusted", "untrusted"};
	Gantry__Nic *nic = s->nic;
	char *equals = strchr(name, '=');
	const char *value = equals ? equals + 1 : "";

	if (equals)
		*equals = '\0';
	if (is_in_string_list(name, idle, ARRAY_SIZE(idle)) || *name == '\0')
		return 0;
	if (equals && is_in_string_list(name, checked, ARRAY_SIZE(checked)))
		return set_validated_vif_option(s, name, value);
	const struct {
		const char *key;
		char **field;
	} texts[] = {{"bridge", &nic->bridge},	       {"model", &nic->model},	    {"ip", &nic->ip},
		     {"vifname", &nic->ifname},	       {"script", &nic->script},    {"backend", &nic->backend},
		     {"gatewaydev", &nic->gatewaydev}, {"netdev", &nic->gatewaydev}};
	for (size_t i = 0; equals && i < ARRAY_SIZE(texts); i++) {
		if (strcmp(name, texts[i].key) != 0)
			continue;
		if (strcmp(name, "backend") == 0 && strcmp(value, "0") != 0 && strcmp(value, "Domain-0") != 0)
			emit_vif_warning(s, name, "has no effect: each host serves its own NICs");
		if (strcmp(name, "ip") == 0 && !spec_text_is_ip_list(value))
			return fail_vif_parse(s->err, "ip '%.60s' must be IPv4 or IPv6 addresses, separated by spaces",
					      value);
		pb_set_string(texts[i].field, value);
		return 0;
	}
	emit_vif_warning(s, name, "is unknown and is ignored");
	return 0;
}

int xlcfg_vif_parse(const char *text, Gantry__Nic **ret, size_t *ret_offset, xlcfg_note_fn note_fn, void *data,
		    struct err *err)
{
	struct nic_state s = {.nic = PB_NEW(Gantry__Nic, gantry__nic__init),
			      .text = text,
			      .at = text,
			      .note = note_fn,
			      .data = data,
			      .err = err};
	int rc = 0;

	while (rc == 0 && *s.at != '\0') {
		s.at += strspn(s.at, " \t");
		size_t len = strcspn(s.at, ",");
		_cleanup_free_ char *name = str_printf("%.*s", (int)len, s.at);
		/* xl keeps blanks before a comma, and then does not find the bridge. */
		for (size_t n = len; n > 0 && (name[n - 1] == ' ' || name[n - 1] == '\t'); n--)
			name[n - 1] = '\0';
		rc = parse_vif_parameter(&s, name);
		if (rc == 0)
			s.at += len + (s.at[len] == ',');
	}
	if (rc < 0) {
		gantry__nic__free_unpacked(s.nic, NULL);
		if (ret_offset)
			*ret_offset = (size_t)(s.at - text);
		return rc;
	}
	if (s.paravirtual && s.nic->model[0] == '\0')
		pb_set_string(&s.nic->model, "virtio");
	*ret = s.nic;
	return 0;
}

struct nic_warning_context {
	struct xlcfg_reader *reader;
	const struct xlcfg_item *item;
};

static void on_vif_parse_warning(void *data, size_t offset, const char *text)
{
	struct nic_warning_context *n = data;
	struct xlcfg_pos pos = xlcfg__source_pos_in_string(n->item, offset);

	xlcfg__warn(n->reader, &pos, "vif: %s", text);
}

int xlcfg__read_nics(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *setting = NULL;
	int rc = xlcfg__read_list(r, "vif", &setting);

	for (size_t i = 0; rc == 0 && setting && i < setting->n_items; i++) {
		struct nic_warning_context n = {r, &setting->items[i]};
		Gantry__Nic *nic = NULL;
		struct err err = {0};
		size_t offset = 0;

		rc = xlcfg_vif_parse(setting->items[i].text, &nic, &offset, on_vif_parse_warning, &n, &err);
		if (rc < 0) {
			struct xlcfg_pos pos = xlcfg__source_pos_in_string(n.item, offset);
			return xlcfg__fail_at(&pos, r->err, "%s", err.text);
		}
		PB_APPEND(r->spec, nics, nic);
	}
	return rc;
}
