/* host link list, add, set, remove: the cluster links, and the hosts' addresses on them. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/hosts/host_readdress.h"
#include "clusterctl/model_watch.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/cluster_link.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/units.h"
#include "lib/pb/pb.h"

static int print_link_table(struct invocation *inv, const Gantry__CtlModel *m)
{
	static const struct output_column columns[] = {
		{"Host", false}, {"Link", true}, {"Address", false}, {"State", false}, {"Reason", false}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		for (size_t i = 0; i < m->model->n_hosts; i++) {
			const Gantry__Host *h = m->model->hosts[i];
			json_t *json = view_link_json(m, h, link);

			if (!json)
				continue;
			char *const cells[] = {str_dup(h->name), str_printf("%u", link),
					       str_dup(cluster_link_address(h, link)),
					       str_dup(json_string_value(json_object_get(json, "state"))),
					       str_dup(json_string_value(json_object_get(json, "reason")))};
			output_table_add_row(t, cells, json);
		}
	return output_table_print_and_free(t, &inv->err);
}

static int list_links(struct invocation *inv)
{
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(HOST), &m);

	if (rc < 0)
		return rc;
	rc = print_link_table(inv, m);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

/* ---- waiting for the new addresses */

struct link_wait {
	const Gantry__CmdLinkSet *change;
	Gantry__CtlModel *before;
};

/* Returns why the host will not use its new address by itself, or NULL. */
static const Gantry__Condition *find_obstacle_to_link(const Gantry__Host *h)
{
	static const Gantry__ConditionType types[] = {CONDITION(HOST_ADDRESS_MISSING),
						      CONDITION(HOST_COROSYNC_CONFIG_FAILING)};
	const Gantry__Condition *found = NULL;

	for (size_t i = 0; !found && i < ARRAY_SIZE(types); i++)
		found = condition_find(h->conditions, h->n_conditions, types[i]);
	return found;
}

/* Returns the state of the link that has this address; *ret_host: its host. */
static enum link_state state_of_link_address(const Gantry__CtlModel *m, const Gantry__LinkAddress *a,
					     const Gantry__Host **ret_host, struct buf *why)
{
	const Gantry__Host *h = *ret_host = view_find_host(m, a->host);
	int link = h ? cluster_link_find_address(h, a->address) : -1;

	return link < 0 ? LINK_STATE_UNKNOWN : cluster_link_state(m->model, h, (unsigned)link, why);
}

static char *link_change_progress(const void *data, const Gantry__CtlModel *m)
{
	const Gantry__CmdLinkSet *change = ((const struct link_wait *)data)->change;
	const Gantry__Host *h;

	for (size_t i = 0; i < change->n_addresses; i++)
		if (state_of_link_address(m, change->addresses[i], &h, NULL) == LINK_STATE_CONNECTING &&
		    !find_obstacle_to_link(h))
			return str_printf("%s: connecting at %s", h->name, change->addresses[i]->address);
	return NULL;
}

static void warn_of_dlm(const Gantry__Host *h)
{
	const Gantry__Condition *c = condition_find(h->conditions, h->n_conditions, CONDITION(HOST_DLM_LINK_MISMATCH));

	if (c)
		fprintf(stderr, "clusterctl: warning: host %s: %s; %s\n", h->name, c->message,
			condition_kind_of(c->type)->remedy);
}

static int on_link_change_done(const void *data, struct invocation *inv, const Gantry__CtlModel *m)
{
	const struct link_wait *wait = data;
	const Gantry__CmdLinkSet *change = wait->change;
	int rc = inv->quiet ? 0 : print_link_table(inv, m);

	for (size_t i = 0; rc == 0 && i < change->n_addresses; i++) {
		struct buf why = {0};
		const Gantry__Host *h;
		enum link_state state = state_of_link_address(m, change->addresses[i], &h, &why);
		const Gantry__Condition *obstacle = h ? find_obstacle_to_link(h) : NULL;
		const Gantry__Host *was = view_find_host(wait->before, change->addresses[i]->host);

		if (h)
			warn_of_dlm(h);
		if (state == LINK_STATE_UNKNOWN && was && was->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE)
			rc = err_set_status(&inv->err, EHOSTUNREACH, STATUS(FAILED),
					    "the cluster has the change, but has lost host %s; see 'clusterctl events'",
					    was->name);
		if (state == LINK_STATE_DOWN || state == LINK_STATE_CONNECTING)
			rc = err_set_status(
				&inv->err, EHOSTUNREACH, STATUS(FAILED),
				"the cluster has the change, but %s of host %s does not work yet: %s%s; see "
				"'clusterctl cluster verify'",
				change->addresses[i]->address, h->name, obstacle ? "" : "it ",
				obstacle ? obstacle->message : buf_str(&why));
		buf_free(&why);
	}
	return rc;
}

static int propose_link_change(struct invocation *inv, ProtobufCMessage *body, const Gantry__CmdLinkSet *change)
{
	struct link_wait wait = {.change = change};
	const struct model_watch watch = {
		.data = &wait,
		.kinds = NEEDS(HOST),
		.progress = link_change_progress,
		.over = on_link_change_done,
		.left = "the hosts continue with the change; see 'clusterctl host link list'"};
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc == 0 && inv->no_wait)
		return task_run(inv, body, "the cluster has the new addresses");
	if (rc == 0)
		rc = cmd_fetch_objects(inv, NEEDS(HOST), &wait.before);
	if (rc == 0)
		rc = ctl_propose_command(c, body, NULL, &inv->err);
	if (rc >= 0)
		rc = model_watch_poll_until_done(inv, &watch);
	gantry__ctl_model__free_unpacked(wait.before, NULL);
	return rc;
}

/* ---- the commands */

static int parse_link_addresses(struct invocation *inv, Gantry__CmdLinkSet *change)
{
	for (size_t i = 1; i < inv->n_args; i++) {
		const char *equals = strchr(inv->args[i], '=');
		Gantry__LinkAddress *a;

		if (!equals)
			return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
					      "invalid argument '%.60s': use HOST=ADDRESS", inv->args[i]);
		a = PB_NEW(Gantry__LinkAddress, gantry__link_address__init);
		a->host = str_printf("%.*s", (int)(equals - inv->args[i]), inv->args[i]);
		pb_set_string(&a->address, equals + 1);
		PB_APPEND(change, addresses, a);
	}
	return 0;
}

static int parse_link_number(struct invocation *inv, const char *what, const char *text, uint32_t *ret)
{
	uint64_t link = 0;
	int rc = text ? units_parse_number(what, text, 0, LIMIT_LINKS - 1, &link, &inv->err) : 0;

	*ret = (uint32_t)link;
	return rc;
}

static int add_link(struct invocation *inv)
{
	Gantry__CmdLinkSet *change = PB_NEW(Gantry__CmdLinkSet, gantry__cmd_link_set__init);
	Gantry__CmdLinkAdd body = GANTRY__CMD_LINK_ADD__INIT;
	int rc = parse_link_addresses(inv, change);

	body.addresses = change->addresses;
	body.n_addresses = change->n_addresses;
	if (rc == 0)
		rc = propose_link_change(inv, &body.base, change);
	gantry__cmd_link_set__free_unpacked(change, NULL);
	return rc;
}

static int set_link_addresses(struct invocation *inv)
{
	Gantry__CmdLinkSet *change = PB_NEW(Gantry__CmdLinkSet, gantry__cmd_link_set__init);
	int rc = parse_link_number(inv, "--link", invocation_option(inv, "link"), &change->link);

	change->force = invocation_option(inv, "force") != NULL;
	if (rc == 0)
		rc = parse_link_addresses(inv, change);
	if (rc == 0)
		rc = invocation_option(inv, "offline") ? host_readdress_offline(inv, change)
						       : propose_link_change(inv, &change->base, change);
	gantry__cmd_link_set__free_unpacked(change, NULL);
	return rc;
}

static int remove_link(struct invocation *inv)
{
	Gantry__CmdLinkRemove body = GANTRY__CMD_LINK_REMOVE__INIT;
	int rc = parse_link_number(inv, "link", inv->args[1], &body.link);
	_cleanup_free_ char *done = str_printf("link %u is removed", body.link);

	body.force = invocation_option(inv, "force") != NULL;
	return rc < 0 ? rc : task_run(inv, &body.base, done);
}

int cmd_host_link(struct invocation *inv)
{
	const char *verb = inv->n_args ? inv->args[0] : "list";
	bool of_set = invocation_option(inv, "link") || invocation_option(inv, "offline");
	bool forced = invocation_option(inv, "force") != NULL;

	if (!strcmp(verb, "list") && inv->n_args <= 1 && !of_set && !forced)
		return list_links(inv);
	if (!strcmp(verb, "add") && inv->n_args > 1 && !of_set && !forced)
		return add_link(inv);
	if (!strcmp(verb, "set") && inv->n_args > 1)
		return set_link_addresses(inv);
	if (!strcmp(verb, "remove") && inv->n_args == 2 && !of_set)
		return remove_link(inv);
	return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
			      "use 'host link list', 'host link add HOST=ADDRESS...', 'host link set HOST=ADDRESS... "
			      "[--link NUMBER] [--offline] [--force]' or 'host link remove NUMBER [--force]'");
}
