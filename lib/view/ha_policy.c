#include "lib/view/ha_policy.h"

#include <arpa/inet.h>
#include <errno.h>
#include <string.h>

#include "lib/cluster/ha_defaults.h"
#include "lib/cluster/units.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define READY(x) GANTRY__READY_BY__READY_BY_##x
#define LEAVE GANTRY__ISOLATION__ISOLATION_LEAVE
#define STOP GANTRY__ISOLATION__ISOLATION_STOP

Gantry__HaPolicy *ha_policy_of_domain(const Gantry__Domain *d)
{
	Gantry__HaPolicy *p;

	if (d->policy)
		return pb_clone(d->policy);
	p = PB_NEW(Gantry__HaPolicy, gantry__ha_policy__init);
	p->priority = HA_PRIORITY_DEFAULT;
	p->ready_s = HA_READY_S_DEFAULT;
	p->restarts = HA_RESTARTS_DEFAULT;
	return p;
}

/* ---- from the options */

/* Numeric options: how each is written, its maximum, and its field. */
static const struct figure {
	const char *key;
	int (*parse)(const char *what, const char *text, uint64_t min, uint64_t max, uint64_t *ret, struct err *err);
	uint64_t max;
	size_t field;
} figures[] = {
	{"priority", units_parse_number, HA_PRIORITY_MAX, offsetof(Gantry__HaPolicy, priority)},
	{"order", units_parse_number, HA_ORDER_MAX, offsetof(Gantry__HaPolicy, order)},
	{"restarts", units_parse_number, HA_RESTARTS_MAX, offsetof(Gantry__HaPolicy, restarts)},
	{"delay", units_parse_seconds, HA_SECONDS_MAX, offsetof(Gantry__HaPolicy, delay_s)},
	{"ready-time", units_parse_seconds, HA_SECONDS_MAX, offsetof(Gantry__HaPolicy, ready_s)},
	{"hung", units_parse_seconds, HA_SECONDS_MAX, offsetof(Gantry__HaPolicy, hung_s)},
};

static int set_ha_policy_numeric_field(const struct figure *f, const char *what, const char *text, Gantry__HaPolicy *p,
				       struct err *err)
{
	uint64_t figure;
	int rc = f->parse(what, text, 0, f->max, &figure, err);

	if (rc < 0)
		return rc;
	if (f->field == offsetof(Gantry__HaPolicy, hung_s) && figure != 0 && figure < HA_HUNG_S_MIN)
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "invalid %s '%u s': use 0 (never), or at least %d s, because the guest agent is "
				      "queried every 5 s",
				      what, (unsigned)figure, HA_HUNG_S_MIN);
	*(uint32_t *)((char *)p + f->field) = (uint32_t)figure;
	return 0;
}

/* Parses one of two words. */
static int parse_ha_policy_choice(const char *what, const char *text, const char *no, const char *yes, bool *ret,
				  struct err *err)
{
	if (strcmp(text, no) != 0 && strcmp(text, yes) != 0)
		return err_set_status(err, EINVAL, STATUS(USAGE), "invalid %s '%.40s': use '%s' or '%s'", what, text,
				      no, yes);
	*ret = strcmp(text, yes) == 0;
	return 0;
}

int ha_policy_parse_enabled(const char *what, const char *text, bool *ret, struct err *err)
{
	return parse_ha_policy_choice(what, text, "no", "yes", ret, err);
}

/* Parses ADDRESS:PORT, with IPv6 addresses in brackets. Names are not allowed, because the agent connects and a host
 * may be unable to resolve them. */
static int set_ha_readiness_port(const char *what, const char *text, Gantry__HaPolicy *p, struct err *err)
{
	const char *colon = strrchr(text, ':');
	struct in6_addr ignored;
	uint64_t port = 0;

	if (!colon)
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "invalid %s 'port:%.60s': use port:ADDRESS:PORT, such as port:10.0.0.5:80", what,
				      text);
	bool bracketed = text[0] == '[' && colon > text + 1 && colon[-1] == ']';
	_cleanup_free_ char *address = bracketed ? str_printf("%.*s", (int)(colon - text - 2), text + 1)
						 : str_printf("%.*s", (int)(colon - text), text);
	if (inet_pton(bracketed ? AF_INET6 : AF_INET, address, &ignored) != 1)
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "invalid %s 'port:%.60s': '%.40s' is not an IP address (IPv6 in brackets)", what,
				      text, address);
	_cleanup_free_ char *the_port = str_printf("%s: the port", what);
	int rc = units_parse_number(the_port, colon + 1, 1, 65535, &port, err);
	if (rc < 0)
		return rc;
	pb_set_string(&p->ready_address, address);
	p->ready_port = (uint32_t)port;
	p->ready_by = READY(PORT);
	return 0;
}

static int set_ha_readiness_check(const char *what, const char *text, Gantry__HaPolicy *p, struct err *err)
{
	if (strncmp(text, "port:", 5) == 0)
		return set_ha_readiness_port(what, text + 5, p, err);
	if (strcmp(text, "running") == 0)
		p->ready_by = READY(RUNNING);
	else if (strcmp(text, "agent") == 0)
		p->ready_by = READY(AGENT);
	else if (strcmp(text, "time") == 0)
		p->ready_by = READY(TIME);
	else
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "invalid %s '%.60s': use running, agent, time or port:ADDRESS:PORT", what, text);
	pb_set_string(&p->ready_address, NULL);
	p->ready_port = 0;
	return 0;
}

static int set_ha_isolation_response(const char *what, const char *text, Gantry__HaPolicy *p, struct err *err)
{
	bool leave = false;
	int rc = parse_ha_policy_choice(what, text, "stop", "leave", &leave, err);

	if (rc == 0)
		p->isolation = leave ? LEAVE : STOP;
	return rc;
}

static int set_ha_preemptible(const char *what, const char *text, Gantry__HaPolicy *p, struct err *err)
{
	bool way = false;
	int rc = parse_ha_policy_choice(what, text, "no", "yes", &way, err);

	if (rc == 0)
		p->preemptible = way;
	return rc;
}

static char *get_ha_readiness_check(const Gantry__HaPolicy *p)
{
	static const char *const names[] = {
		[READY(RUNNING)] = "running", [READY(AGENT)] = "agent", [READY(TIME)] = "time"};

	if (p->ready_by != READY(PORT))
		return str_dup(names[p->ready_by]);
	return str_printf(strchr(p->ready_address, ':') ? "port:[%s]:%u" : "port:%s:%u", p->ready_address,
			  p->ready_port);
}

static char *get_ha_isolation_response(const Gantry__HaPolicy *p)
{
	return str_dup(p->isolation == STOP ? "stop" : "leave");
}

static char *get_ha_preemptible(const Gantry__HaPolicy *p)
{
	return str_dup(p->preemptible ? "yes" : "no");
}

/* The options that are not numbers. */
static const struct {
	const char *key;
	int (*set)(const char *what, const char *text, Gantry__HaPolicy *p, struct err *err);
	char *(*get)(const Gantry__HaPolicy *p);
} names[] = {
	{"ready", set_ha_readiness_check, get_ha_readiness_check},
	{"isolation", set_ha_isolation_response, get_ha_isolation_response},
	{"preemptible", set_ha_preemptible, get_ha_preemptible},
};

const char *ha_policy_field_name(size_t i)
{
	if (i < ARRAY_SIZE(figures))
		return figures[i].key;
	i -= ARRAY_SIZE(figures);
	return i < ARRAY_SIZE(names) ? names[i].key : NULL;
}

int ha_policy_set_field(Gantry__HaPolicy *p, size_t i, const char *what, const char *text, struct err *err)
{
	if (i < ARRAY_SIZE(figures))
		return set_ha_policy_numeric_field(&figures[i], what, text, p, err);
	return names[i - ARRAY_SIZE(figures)].set(what, text, p, err);
}

char *ha_policy_get_field(const Gantry__HaPolicy *p, size_t i)
{
	if (i >= ARRAY_SIZE(figures))
		return names[i - ARRAY_SIZE(figures)].get(p);
	return str_printf(figures[i].parse == units_parse_seconds ? "%us" : "%u",
			  *(const uint32_t *)((const char *)p + figures[i].field));
}

/* ---- as text */

char *ha_policy_readiness_check_text(const Gantry__HaPolicy *p)
{
	switch (p->ready_by) {
	case READY(AGENT):
		return str_dup("agent");
	case READY(PORT):
		return str_printf(strchr(p->ready_address, ':') ? "port [%s]:%u" : "port %s:%u", p->ready_address,
				  p->ready_port);
	case READY(TIME):
		return str_printf("time %u s", p->ready_s);
	default:
		return str_dup("running");
	}
}

char *ha_policy_to_string(const Gantry__HaPolicy *p)
{
	_cleanup_free_ char *ready = ha_policy_readiness_check_text(p);
	struct buf text = {0};

	buf_printf(&text, "priority %u, order %u, ready by %s", p->priority, p->order, ready);
	if (p->ready_by == READY(AGENT) || p->ready_by == READY(PORT))
		buf_printf(&text, " (timeout %u s)", p->ready_s);
	if (p->delay_s)
		buf_printf(&text, ", then %u s before the next order", p->delay_s);
	buf_printf(&text, ", %u restart%s on one host, %s on a host without quorum", p->restarts,
		   p->restarts == 1 ? "" : "s", p->isolation == STOP ? "stopped" : "left running");
	if (p->preemptible)
		buf_printf(&text, ", preemptible");
	if (p->hung_s)
		buf_printf(&text, ", restarted after %u s without an answer", p->hung_s);
	char *all = str_dup(buf_str(&text));
	buf_free(&text);
	return all;
}
