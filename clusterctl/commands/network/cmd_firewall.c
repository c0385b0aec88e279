/* fw add, remove, use, unuse, delete, list, show, log, test: the guests' firewall. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lib/cluster/firewall.h"
#include "lib/cluster/object_strings.h"
#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define BODY(x) GANTRY__CTL_MESSAGE__BODY_##x
#define COMMAND(x) GANTRY__COMMAND__BODY_##x

/* body: of the kind `asked`, borrowed. Owner of *ret: caller. */
static int call_clusterd(struct invocation *inv, Gantry__CtlMessage__BodyCase request_type, void *body,
			 Gantry__CtlMessage__BodyCase reply, Gantry__CtlMessage **ret)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	request.body_case = request_type;
	request.firewall_status = body; /* a union: each body has this place */
	return rc ?: ctl_call(c, &request, reply, ret, &inv->err);
}

static bool is_machine_readable_output(const struct invocation *inv)
{
	return inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML;
}

static int print_protobuf_message(struct invocation *inv, const void *reply)
{
	return output_print_object(inv->format, pbjson_from_message(reply, true), &inv->err);
}

static void print_firewall_warnings(char *const *notes, size_t n)
{
	fflush(stdout);
	for (size_t i = 0; i < n; i++)
		fprintf(stderr, "note: %s\n", notes[i]);
}

/* ---- flows --------------------------------------------------------------------- */

static char *firewall_flow_remote_to_string(const Gantry__FirewallDomainFlow *f)
{
	const char *address = *f->peer_ip ? f->peer_ip : f->peer_mac;

	return *f->peer_domain ? str_printf("%s (%s)", f->peer_domain, address) : str_dup(address);
}

static int print_firewall_flows(struct invocation *inv, const Gantry__CtlFirewallFlows *flows, bool dry)
{
	static const struct output_column columns[] = {{"Domain", .rows = "connections"},
						       {"Direction", false},
						       {"Service", false},
						       {"Peer", false},
						       {"Count", true},
						       {"Last", false},
						       {"Verdict", false}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < flows->n_flows; i++) {
		const Gantry__FirewallDomainFlow *f = flows->flows[i];
		char *const cells[] = {
			str_dup(f->domain),
			str_dup(firewall_direction_to_string(f->direction)),
			str_dup(f->service),
			firewall_flow_remote_to_string(f),
			str_printf("%" PRIu64, f->count),
			cmd_format_time(f->last_ms),
			str_printf("%s%s%s", dry ? "would be " : "", f->refused ? "refused" : "allowed",
				   f->spoofed ? ": it posed as this peer" : ""),
		};
		output_table_add_row(t, cells, NULL);
	}
	return output_table_print_and_free(t, &inv->err);
}

static void print_firewall_dry_run_summary(const Gantry__CtlFirewallFlows *flows)
{
	_cleanup_free_ char *since = cmd_format_time(flows->since_ms);
	size_t refused = 0;

	for (size_t i = 0; i < flows->n_flows; i++)
		refused += flows->flows[i]->refused;
	if (flows->since_ms)
		printf("of %" PRIu64 " flow%s seen since %s, %zu more would be refused and %zu more allowed; ",
		       flows->judged, flows->judged == 1 ? "" : "s", since, refused, flows->n_flows - refused);
	else
		printf("the hosts have seen no flows yet; ");
	puts("nothing was changed");
}

static int query_firewall_flows(struct invocation *inv, Gantry__CtlMessage__BodyCase request_type, void *body)
{
	bool dry = request_type == BODY(FIREWALL_TRY);
	Gantry__CtlMessage *reply = NULL;
	int rc = call_clusterd(inv, request_type, body, BODY(FIREWALL_FLOWS), &reply);

	if (rc < 0)
		return rc;
	const Gantry__CtlFirewallFlows *flows = reply->firewall_flows;
	if (is_machine_readable_output(inv)) {
		rc = print_protobuf_message(inv, flows);
	} else {
		if (flows->n_flows || !dry)
			rc = print_firewall_flows(inv, flows, dry);
		if (dry && inv->format == OUTPUT_TABLE)
			print_firewall_dry_run_summary(flows);
		print_firewall_warnings(flows->notes, flows->n_notes);
	}
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

static int cmd_fw_log(struct invocation *inv)
{
	Gantry__CtlFirewallLog body = GANTRY__CTL_FIREWALL_LOG__INIT;

	if (inv->n_args)
		body.domain = (char *)inv->args[0];
	return query_firewall_flows(inv, BODY(FIREWALL_LOG), &body);
}

/* ---- changes ------------------------------------------------------------------- */

/* Proposes the command, or with --dry-run tries it on the flows. done: NULL for the cluster's own words. */
static int apply_firewall_change(struct invocation *inv, Gantry__Command__BodyCase which, void *body, const char *done)
{
	Gantry__CtlFirewallTry try = GANTRY__CTL_FIREWALL_TRY__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;

	if (!invocation_option(inv, "dry-run"))
		return task_run(inv, body, done);
	command.body_case = which;
	command.firewall_rule_create = body; /* a union: each body has this place */
	try.command = &command;
	return query_firewall_flows(inv, BODY(FIREWALL_TRY), &try);
}

/* Reads the rule behind the name of the set. */
static int parse_firewall_rule_args(struct invocation *inv, Gantry__FirewallRule **ret)
{
	int rc = firewall_rule_parse(inv->args + 1, inv->n_args - 1, ret, &inv->err);

	if (rc < 0)
		inv->err.status = STATUS(USAGE);
	return rc;
}

static int cmd_fw_add(struct invocation *inv)
{
	Gantry__CmdFirewallRuleCreate body = GANTRY__CMD_FIREWALL_RULE_CREATE__INIT;
	int rc = parse_firewall_rule_args(inv, &body.rule);

	if (rc < 0)
		return rc;
	body.set = (char *)inv->args[0];
	pb_set_string(&body.rule->comment, invocation_option(inv, "comment"));
	rc = apply_firewall_change(inv, COMMAND(FIREWALL_RULE_CREATE), &body, NULL);
	gantry__firewall_rule__free_unpacked(body.rule, NULL);
	return rc;
}

static int query_firewall_status(struct invocation *inv, const char *set, bool counters, Gantry__CtlMessage **ret)
{
	Gantry__CtlFirewallStatus body = GANTRY__CTL_FIREWALL_STATUS__INIT;

	body.set = (char *)set;
	body.counters = counters;
	return call_clusterd(inv, BODY(FIREWALL_STATUS), &body, BODY(FIREWALL_SETS), ret);
}

/* Finds the id of the rule that the arguments spell out. */
static int find_firewall_rule_id(struct invocation *inv, uint64_t *ret)
{
	Gantry__CtlMessage *reply = NULL;
	Gantry__FirewallRule *rule;
	int rc = parse_firewall_rule_args(inv, &rule);

	if (rc < 0)
		return rc;
	_cleanup_free_ char *text = firewall_rule_to_string(rule);
	gantry__firewall_rule__free_unpacked(rule, NULL);
	rc = query_firewall_status(inv, inv->args[0], false, &reply);
	if (rc < 0)
		return rc;
	const Gantry__FirewallSetStatus *set = *inv->args[0] ? reply->firewall_sets->sets[0] : NULL;
	*ret = 0;
	for (size_t i = 0; set && i < set->n_rules; i++)
		if (strcmp(set->rules[i]->text, text) == 0)
			*ret = set->rules[i]->id;
	gantry__ctl_message__free_unpacked(reply, NULL);
	return *ret ? 0
		    : err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
				     "rule set '%s' has no rule '%s'; see 'clusterctl fw show'", inv->args[0], text);
}

static int cmd_fw_remove(struct invocation *inv)
{
	Gantry__CmdFirewallRuleDelete body = GANTRY__CMD_FIREWALL_RULE_DELETE__INIT;
	uint64_t id;
	int rc = inv->n_args == 2 ? units_parse_number("the rule's ID", inv->args[1], 1, UINT32_MAX, &id, &inv->err)
				  : find_firewall_rule_id(inv, &id);

	if (rc < 0)
		return rc;
	body.set = (char *)inv->args[0];
	body.rule_id = (uint32_t)id;
	return apply_firewall_change(inv, COMMAND(FIREWALL_RULE_DELETE), &body, NULL);
}

static int change_fw_rule_set_domains(struct invocation *inv, bool stop)
{
	const char *who = invocation_option(inv, "for");
	Gantry__CmdFirewallAssign *body;
	int rc;

	if (!who)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--for is missing: name the domains with --for DOMAIN or --for @LABEL");
	body = PB_NEW(Gantry__CmdFirewallAssign, gantry__cmd_firewall_assign__init);
	pb_set_string(&body->set, inv->args[0]);
	cmd_split_comma_list(who, &body->who, &body->n_who);
	body->stop = stop;
	rc = apply_firewall_change(inv, COMMAND(FIREWALL_ASSIGN), body, NULL);
	gantry__cmd_firewall_assign__free_unpacked(body, NULL);
	return rc;
}

static int cmd_firewall_assign(struct invocation *inv)
{
	return change_fw_rule_set_domains(inv, false);
}

static int cmd_fw_unuse(struct invocation *inv)
{
	return change_fw_rule_set_domains(inv, true);
}

static int cmd_fw_delete(struct invocation *inv)
{
	Gantry__CmdFirewallDelete body = GANTRY__CMD_FIREWALL_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("rule set %s is deleted", inv->args[0]);

	body.set = (char *)inv->args[0];
	body.force = invocation_option(inv, "force") != NULL;
	return apply_firewall_change(inv, COMMAND(FIREWALL_DELETE), &body, done);
}

/* ---- the sets ------------------------------------------------------------------ */

static int cmd_fw_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Set", .rows = "rule sets"}, {"Rules", true}, {"Used for", false}, {"Domains", true}};
	Gantry__CtlMessage *reply = NULL;
	int rc = query_firewall_status(inv, "", false, &reply);

	if (rc < 0)
		return rc;
	const Gantry__CtlFirewallSets *all = reply->firewall_sets;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < all->n_sets; i++) {
		const Gantry__FirewallSetStatus *set = all->sets[i];
		char *const cells[] = {str_dup(set->name), str_printf("%zu", set->n_rules),
				       set->n_who ? strings_join_with_commas(set->who, set->n_who) : str_dup("-"),
				       str_printf("%u", set->domain_count)};

		output_table_add_row(t, cells, pbjson_from_message(&set->base, true));
	}
	rc = output_table_print_and_free(t, &inv->err);
	if (inv->format == OUTPUT_TABLE && all->unprotected)
		printf("%u domain%s no set, and accept%s all connections\n", all->unprotected,
		       all->unprotected == 1 ? " uses" : "s use", all->unprotected == 1 ? "s" : "");
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

static int print_firewall_rule_set(struct invocation *inv, const Gantry__FirewallSetStatus *set)
{
	static const struct output_column columns[] = {
		{"ID", true, .rows = "rules"}, {"Allows", false}, {"Connections", true}, {"Comment", false}};
	_cleanup_free_ char *who = strings_join_with_commas(set->who, set->n_who),
			    *domains = strings_join_with_commas(set->domains, set->n_domains);
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	if (inv->format == OUTPUT_TABLE) {
		printf("Set:      %s\nUsed for: %s\n", set->name, *who ? who : "-");
		printf("Domains:  %s%s\n", *domains ? domains : "-", set->n_domains < set->domain_count ? ", ..." : "");
		printf("Refused:  %" PRIu64 " frames in, %" PRIu64 " out\n", set->refused_in, set->refused_out);
	}
	for (size_t i = 0; i < set->n_rules; i++) {
		const Gantry__FirewallRuleStatus *rule = set->rules[i];
		char *const cells[] = {str_printf("%u", rule->id), str_dup(rule->text),
				       str_printf("%" PRIu64, rule->connections), str_dup(rule->comment)};

		output_table_add_row(t, cells, NULL);
	}
	return output_table_print_and_free(t, &inv->err);
}

static int cmd_fw_show(struct invocation *inv)
{
	Gantry__CtlMessage *reply = NULL;
	int rc = query_firewall_status(inv, inv->n_args ? inv->args[0] : "", true, &reply);

	if (rc < 0)
		return rc;
	const Gantry__CtlFirewallSets *all = reply->firewall_sets;
	if (is_machine_readable_output(inv)) {
		rc = print_protobuf_message(inv, all);
	} else {
		for (size_t i = 0; rc == 0 && i < all->n_sets; i++) {
			if (i && inv->format == OUTPUT_TABLE)
				putchar('\n');
			rc = print_firewall_rule_set(inv, all->sets[i]);
		}
		print_firewall_warnings(all->notes, all->n_notes);
	}
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

/* ---- test ---------------------------------------------------------------------- */

static int cmd_fw_test(struct invocation *inv)
{
	Gantry__CtlFirewallTest body = GANTRY__CTL_FIREWALL_TEST__INIT;
	const char *target = inv->args[1], *colon = strrchr(target, ':');
	Gantry__CtlMessage *reply = NULL;
	int rc;

	if (!colon)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "'%.60s' has no port: write NAME:5432, NAME:udp/53 or NAME:icmp", target);
	int brackets = target[0] == '[' && colon[-1] == ']';
	_cleanup_free_ char *to = str_printf("%.*s", (int)(colon - target) - 2 * brackets, target + brackets);
	body.from = (char *)inv->args[0];
	body.to = to;
	body.service = (char *)colon + 1;
	rc = call_clusterd(inv, BODY(FIREWALL_TEST), &body, BODY(FIREWALL_TESTED), &reply);
	if (rc < 0)
		return rc;
	const Gantry__CtlFirewallTested *tested = reply->firewall_tested;
	if (is_machine_readable_output(inv)) {
		rc = print_protobuf_message(inv, tested);
	} else {
		puts(tested->allowed ? "allowed" : "refused");
		for (size_t i = 0; i < tested->n_verdicts; i++)
			printf("  %s, %s: %s\n", tested->verdicts[i]->domain,
			       firewall_direction_to_string(tested->verdicts[i]->direction), tested->verdicts[i]->why);
		print_firewall_warnings(tested->notes, tested->n_notes);
	}
	if (rc == 0 && !tested->allowed)
		rc = STATUS(FAILED);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

/* clang-format off */
#define DRY_RUN {"dry-run", 0, NULL, "change nothing; list the flows of the last hour that would get another verdict", \
		 ARG_NONE}
#define FOR {"for", 0, "WHO", "domains, @KEY=VALUE or @KEY for all with a label, or @all; separated by commas", \
	     ARG_DOMAIN}
/* clang-format on */

const struct command commands_firewall[] = {
	{.name = "fw add",
	 .arguments = "SET RULE...",
	 .min_args = 3,
	 .max_args = 5,
	 .kinds = {ARG_RULE_SET, ARG_DIRECTION, ARG_TEXT},
	 .run = cmd_fw_add,
	 .summary = "Allow connections by a rule of the guests' firewall",
	 .details =
		 "RULE is 'in SERVICE from PEER' or 'out SERVICE to PEER'. SERVICE is tcp, udp or sctp, each with an "
		 "optional /PORT or /FIRST-LAST, or icmp, or another IP protocol by name or number (vrrp, esp, ip/47), "
		 "or any. PEER is any, an address, a subnet, a domain, "
		 "@KEY=VALUE, @KEY or @all. The first rule creates the set, which has no effect until 'fw use'.\n\n"
		 "A domain that uses a set accepts only the connections that a rule allows. It can open any "
		 "connection until one of its sets has an 'out' rule. 'in none' and 'out none' allow nothing.\n\n"
		 "No guest reaches the hosts and their servers, unless a rule 'infra SERVICE to PEER' allows it. "
		 "'spoof any from PEER' lets it send from their addresses. PEER is no domain in these exceptions, and "
		 "a set that has only exceptions closes nothing.\n\n"
		 "  clusterctl fw add monitoring infra tcp/9100 to any\n"
		 "  clusterctl fw add web in tcp/443 from any\n"
		 "  clusterctl fw add db in tcp/5432 from @tier=app",
	 .options = {{"comment", 0, "TEXT", "why the rule is there", ARG_TEXT}, DRY_RUN}},
	{.name = "fw remove",
	 .arguments = "SET RULE...",
	 .min_args = 2,
	 .max_args = 5,
	 .kinds = {ARG_RULE_SET, ARG_DIRECTION, ARG_TEXT},
	 .run = cmd_fw_remove,
	 .summary = "Remove a rule, and cut the connections that only it has allowed",
	 .details = "RULE is the rule's ID from 'fw show', or its words as in 'fw add'. Without its last 'out' rule a "
		    "set no longer limits outgoing connections.",
	 .options = {DRY_RUN}},
	{.name = "fw use",
	 .arguments = "SET",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_RULE_SET},
	 .run = cmd_firewall_assign,
	 .summary = "Protect domains with a rule set",
	 .details = "A label also stands for the domains that get it later. A domain can use several sets, whose rules "
		    "add up.\n\n"
		    "  clusterctl fw use db --for @tier=db --dry-run",
	 .options = {FOR, DRY_RUN}},
	{.name = "fw unuse",
	 .arguments = "SET",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_RULE_SET},
	 .run = cmd_fw_unuse,
	 .summary = "Stop using a rule set for names or labels that 'fw use' has added",
	 .options = {FOR, DRY_RUN}},
	{.name = "fw delete",
	 .arguments = "SET...",
	 .min_args = 1,
	 .max_args = 1,
	 .names = NAMES_LISTED,
	 .kinds = {ARG_RULE_SET},
	 .run = cmd_fw_delete,
	 .summary = "Delete a rule set",
	 .options = {{"force", 0, NULL, "although it is in use", ARG_NONE}, DRY_RUN}},
	{.name = "fw list", .arguments = "", .run = cmd_fw_list, .summary = "List the rule sets, and who uses them"},
	{.name = "fw show",
	 .arguments = "[SET]",
	 .max_args = 1,
	 .kinds = {ARG_RULE_SET},
	 .run = cmd_fw_show,
	 .summary = "Show the rules of one set or of all, with their counters"},
	{.name = "fw log",
	 .arguments = "[DOMAIN]",
	 .max_args = 1,
	 .kinds = {ARG_DOMAIN},
	 .run = cmd_fw_log,
	 .summary = "List what the firewall has refused in the last hour"},
	{.name = "fw test",
	 .arguments = "FROM TO:PORT",
	 .min_args = 2,
	 .max_args = 2,
	 .kinds = {ARG_DOMAIN, ARG_DOMAIN},
	 .run = cmd_fw_test,
	 .summary = "Tell whether the rules allow a connection, and why",
	 .details = "FROM and TO are domains or IP addresses. PORT is a TCP port, udp/PORT, sctp/PORT, icmp or another "
		    "IP protocol (vrrp, ip/47). Nothing "
		    "is sent. The exit status is 1 if the connection is refused.\n\n"
		    "  clusterctl fw test web1 db1:5432"},
	{NULL},
};
