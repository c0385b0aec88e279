/* The section `copy` of a domain: its periodic copy. An empty one ends it. */
#include "lib/cluster/periodic_copy.h"
#include "lib/cluster/units.h"
#include "clusterctl/cluster_file/cluster_file_internal.h"
#include "lib/base/cleanup.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x

static int read_time(struct reading *r, const yaml_node_t *value, const char *what, uint64_t min, uint32_t *ret_s)
{
	struct err why;
	const char *text;
	uint64_t seconds;
	int rc = file_read_text(r, value, &text);

	if (rc < 0)
		return rc;
	if (units_parse_seconds(what, text, min, PERIODIC_S_MAX, &seconds, &why) < 0)
		return yaml_tree_refuse(&r->tree, value, r->err, "%s", why.text);
	*ret_s = (uint32_t)seconds;
	return 0;
}

static int read_to(struct reading *r, void *into, const yaml_node_t *value)
{
	const Gantry__Host *h;
	const char *name;
	int rc = file_read_text(r, value, &name) ?: file_find_host(r, value, name, &h);

	if (rc == 0)
		((Gantry__CmdDomainCopySet *)into)->host = h->name;
	return rc;
}

static int read_every(struct reading *r, void *into, const yaml_node_t *value)
{
	return read_time(r, value, "every", PERIODIC_EVERY_S_MIN, &((Gantry__CmdDomainCopySet *)into)->every_s);
}

static int read_may_lose(struct reading *r, void *into, const yaml_node_t *value)
{
	return read_time(r, value, "may-lose", 0, &((Gantry__CmdDomainCopySet *)into)->may_lose_s);
}

const struct file_section file_copy = {"a periodic copy",
				       {{"to", read_to}, {"every", read_every}, {"may-lose", read_may_lose}}};

static char *copy_text(const char *host, uint32_t every_s, uint32_t may_lose_s)
{
	_cleanup_free_ char *every = units_format_seconds(every_s), *lose = units_format_seconds(may_lose_s);

	return str_printf("to %s every %s, may lose %s", host, every, may_lose_s ? lose : "nothing");
}

int file_read_copy(struct reading *r, const Gantry__Domain *d, const yaml_node_t *node)
{
	Gantry__CmdDomainCopySet set = GANTRY__CMD_DOMAIN_COPY_SET__INIT;
	Gantry__CmdDomainCopyEnd end = GANTRY__CMD_DOMAIN_COPY_END__INIT;
	const Gantry__DomainCopy *was = d->copy;
	_cleanup_free_ char *from = was ? copy_text(was->host, was->every_s, was->may_lose_s) : NULL, *to = NULL;
	int rc = file_read_section(r, node, &file_copy, &set);
	bool wanted = *set.host || set.every_s || set.may_lose_s;

	if (rc < 0 || (!wanted && !was))
		return rc;
	if (wanted && (!*set.host || !set.every_s))
		return yaml_tree_refuse(&r->tree, node, r->err, "a periodic copy needs 'to' and 'every'");
	/* A failover has turned it round since the file was written. */
	if (was && strcmp(set.host, was->from) == 0)
		set.host = was->host;
	to = wanted ? copy_text(set.host, set.every_s, set.may_lose_s) : NULL;
	if (from && to && strcmp(from, to) == 0)
		return 0;
	cluster_plan_say(r->plan,
			 !was					       ? PLAN_ADD
			 : !wanted || strcmp(set.host, was->host) != 0 ? PLAN_REMOVE
								       : PLAN_CHANGE,
			 str_printf("domain %s: periodic copy", d->spec->name), TAKE_PTR(from), TAKE_PTR(to));
	set.domain = end.domain = d->spec->uuid;
	if (wanted)
		cluster_plan_add(r->plan, file_place(node), CHANGE(DOMAIN_COPY_SET), &set);
	else
		cluster_plan_add(r->plan, file_place(node), CHANGE(DOMAIN_COPY_END), &end);
	return 0;
}
