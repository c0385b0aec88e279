/* takeover and hand-back: which machines are meant, one after the other, and what follows a failure. */
#include <errno.h>
#include <string.h>

#include "clusterctl/import/takeover/boot_check.h"
#include "clusterctl/import/takeover/disk_users.h"
#include "lib/cluster/next_spec.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/takeover/source_ssh.h"
#include "clusterctl/import/takeover/takeover_plan.h"
#include "clusterctl/import/takeover/takeover_record.h"
#include "clusterctl/import/takeover/takeover_report.h"
#include "clusterctl/import/takeover/takeover_steps.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/fault.h"
#include "lib/pb/pb.h"

#define SHUTDOWN_S 180
#define SHUTDOWN_MAX_S 86400
#define EXIT_INTERRUPTED 130

struct run {
	struct takeover t;
	struct source_ssh *ssh;
	struct takeover_choices choices;
	bool acts; /* false: only the plan is printed */
	struct takeover_result *results;
	size_t n_results;
};

/* What a command does with each machine. */
struct action {
	/* Adds the obstacles, and sets *ret_status if nothing has to be done. */
	int (*plan)(struct run *r, struct machine *m, const char **ret_status);
	int (*run)(struct takeover *t, struct machine *m);
	const char *done;
};

/* ---- the source ---- */

static int parse_takeover_mappings(struct invocation *inv, const char *option, char ***ret, size_t *ret_n)
{
	int rc = 0;

	if (invocation_option(inv, option))
		cmd_split_comma_list(invocation_option(inv, option), ret, ret_n);
	for (size_t i = 0; rc == 0 && i < *ret_n; i++) {
		_cleanup_free_ char *key = NULL, *value = NULL;
		rc = cmd_split_key_value(inv, (*ret)[i], &key, &value);
	}
	return rc;
}

static int parse_takeover_timeout(struct invocation *inv, uint32_t *ret)
{
	const char *text = invocation_option(inv, "shutdown-timeout");
	uint64_t seconds = SHUTDOWN_S;

	if (text && (!str_parse_number(&text, &seconds) || *text != '\0' || seconds == 0 || seconds > SHUTDOWN_MAX_S))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--shutdown-timeout: use 1 to %d seconds",
				      SHUTDOWN_MAX_S);
	*ret = (uint32_t)seconds;
	return 0;
}

static int open_takeover_source(struct run *r)
{
	static const struct source_kind *const kinds[] = {&source_pve, &source_xen, &source_libvirt};
	struct invocation *inv = r->t.inv;
	struct source *s = &r->t.source;
	struct ctl_client *client;

	*s = (struct source){.url = inv->args[0], .run = source_ssh_run, .err = &inv->err};
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (source_str_has_prefix(s->url, kinds[i]->scheme))
			s->kind = kinds[i];
	const char *host = s->kind ? s->url + strlen(s->kind->scheme) : "", *path = host + strcspn(host, "/");
	if (!s->kind || (path[0] != '\0' && strcmp(path, "/") != 0 && strcmp(path, "/system") != 0))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "invalid source: use pve://HOST, xen://HOST or qemu+ssh://HOST");
	_cleanup_free_ char *address = str_printf("%.*s", (int)(path - host), host);
	struct source_ssh_options options = {address, invocation_option(inv, "fingerprint"),
					     invocation_option(inv, "identity")};
	int rc = takeover_refresh_cluster_state(&r->t);
	if (rc == 0)
		rc = invocation_get_ctl_client(inv, &client);
	if (rc == 0)
		rc = source_ssh_open(client, &options, &r->ssh, &inv->err);
	s->data = r->ssh;
	return rc == 0 ? takeover_list_source_vms(s, r->t.model) : rc;
}

/* ---- which machines ---- */

static void select_takeover_vm(struct run *r, struct machine *m)
{
	for (size_t i = 0; i < r->n_results; i++)
		if (r->results[i].machine == m)
			return;
	r->results[r->n_results++].machine = m;
}

static int choose_takeover_vms_by_name(struct run *r, const char *name)
{
	const struct source *s = &r->t.source;
	struct machine *found = source_find_takeover_vm(s, name);
	bool by_id = found != NULL;

	for (size_t i = 0; !by_id && i < s->n_machines; i++) {
		if (!takeover_machine_has_name(r->t.model, s->machines[i], name))
			continue;
		if (found)
			return err_set_status(s->err, EINVAL, STATUS(USAGE),
					      "two machines are called '%.60s': name one of them as %s or %s", name,
					      found->id, s->machines[i]->id);
		found = s->machines[i];
	}
	if (!found)
		return err_set_status(s->err, ENOENT, STATUS(NO_SUCH),
				      "no machine '%.60s'; see 'clusterctl takeover %s'", name, s->url);
	select_takeover_vm(r, found);
	return 0;
}

static int choose_takeover_vms(struct run *r, bool only_taken)
{
	struct invocation *inv = r->t.inv;
	const struct source *s = &r->t.source;
	const char *node = invocation_option(inv, "node");
	bool node_found = false;
	int rc = 0;

	r->results = mem_alloc((s->n_machines + 1) * sizeof(*r->results));
	for (size_t i = 1; rc == 0 && i < inv->n_args; i++)
		rc = choose_takeover_vms_by_name(r, inv->args[i]);
	for (size_t i = 0; inv->n_args == 1 && i < s->n_machines; i++) {
		struct machine *m = s->machines[i];
		if (node && strcmp(m->place, node) != 0)
			continue;
		node_found = true;
		if (!only_taken || m->record || m->old_uuid)
			select_takeover_vm(r, m);
	}
	if (node && !node_found)
		return err_set_status(&inv->err, ENOENT, STATUS(BAD_DATA), "%s has no machines on a node '%.60s'",
				      s->url, node);
	return rc;
}

/* ---- the actions ---- */

/* Adds the obstacles that do not keep a rehearsal from running. */
static int check_planned_machine(struct run *r, struct machine *m)
{
	struct source *s = &r->t.source;
	int rc = machine_block_takeover_on_error(s, m, disk_users_check_machine(s, m, m->running));

	if (rc == 0 && !invocation_option(r->t.inv, "no-boot-check"))
		rc = boot_check_machine(s, m);
	/* These domains would be in the way. The takeover asks when it has deleted them. */
	if (rc < 0 || m->old_uuid || takeover_find_rehearsal_domain(r->t.model, m))
		return rc;
	return machine_block_takeover_on_error(s, m, takeover_try_creation(&r->t, m));
}

static int plan_takeover(struct run *r, struct machine *m, const char **ret_status)
{
	const Gantry__Domain *d = m->record ? view_find_domain(r->t.model, m->spec->uuid) : NULL;

	if (takeover_stage_of_domain(d) >= STAGE_LEAVING)
		machine_block_takeover(m, "it is being handed back: run 'clusterctl hand-back' again");
	if (m->record && m->obstacles.n == 0 && (!d || takeover_stage_of_domain(d) == STAGE_DONE))
		*ret_status = d ? "already taken over" : "taken over and deleted";
	int rc = takeover_plan_machine(&r->t.source, m, r->t.model, &r->choices);
	if (rc == 0 && !m->record && m->spec && m->obstacles.n == 0)
		rc = check_planned_machine(r, m);
	if (!m->record && !m->running && !r->t.source.kind->is_cluster && r->t.inv->n_args == 1)
		machine_block_takeover(
			m, "it is stopped, so another host may run it: if none does, name it in the command");
	for (const struct takeover_result *other = r->results; !m->record && other->machine != m; other++)
		if (!other->refused && strcmp(machine_domain_name(other->machine), machine_domain_name(m)) == 0)
			machine_block_takeover(m, "%s has the same name: choose another one with --name",
					       other->machine->id);
	return rc;
}

static int plan_takeover_rehearsal(struct run *r, struct machine *m, const char **ret_status)
{
	if (m->record)
		*ret_status = "already taken over";
	return takeover_plan_machine(&r->t.source, m, r->t.model, &r->choices);
}

static int plan_takeover_rehearsal_cleanup(struct run *r, struct machine *m, const char **ret_status)
{
	int rc = takeover_plan_machine(&r->t.source, m, r->t.model, &r->choices);

	xlcfg_warnings_free(&m->obstacles);
	xlcfg_warnings_free(&m->losses);
	if (m->record || !takeover_find_rehearsal_domain(r->t.model, m))
		*ret_status = "no rehearsal";
	return rc;
}

static int plan_takeover_hand_back(struct run *r, struct machine *m, const char **ret_status)
{
	const Gantry__Domain *d = m->record ? view_find_domain(r->t.model, m->spec->uuid) : NULL;

	if (d && !r->acts) {
		Gantry__DomainSpec *now = next_spec_of_domain(d);
		free(takeover_hand_back_config(&r->t.source, m, now));
		gantry__domain_spec__free_unpacked(now, NULL);
	}
	/* Without the domain's label nothing proves the record, and a volume of that name may be another one by now. */
	for (size_t i = 0; m->record && !d && r->t.inv->n_args == 1 && i < json_array_size(m->disks); i++) {
		const Gantry__Volume *v = takeover_find_volume(r->t.model, json_array_get(m->disks, i));
		if (v)
			machine_block_takeover(
				m,
				"its domain was deleted: if the volume %s/%s is its disk, name the machine in "
				"the command",
				v->pool, v->name);
	}
	if (m->record)
		return takeover_check_hand_back(&r->t, m);
	xlcfg_warnings_free(&m->obstacles);
	xlcfg_warnings_free(&m->losses);
	*ret_status = m->old_uuid ? NULL : "not taken over";
	return 0;
}

static const struct action take = {plan_takeover, takeover_run, "taken over"},
			   rehearse = {plan_takeover_rehearsal, takeover_start_rehearsal_vm, "rehearsal runs"},
			   end_rehearsal = {plan_takeover_rehearsal_cleanup, takeover_delete_rehearsal_vm,
					    "rehearsal deleted"},
			   hand_back = {plan_takeover_hand_back, takeover_return_vm_to_source, "handed back"};

/* Returns whether the command has to stop where it is, because it cannot know what has happened. */
static bool takeover_must_abort(const struct invocation *inv, int rc)
{
	int status = rc < 0 ? err_exit_status(&inv->err, rc) : 0;

	return rc > 0 || rc == -EINTR || status == STATUS(UNAVAILABLE) || status == STATUS(NO_QUORUM) ||
	       status == STATUS(RETRY);
}

/* Hands a machine back whose takeover has failed. Reads the source again, as the command hand-back would. */
static int roll_back_takeover(struct run *r, const char *id)
{
	struct source *s = &r->t.source, planned = *s;

	*s = (struct source){.kind = s->kind, .url = s->url, .run = s->run, .data = s->data, .err = s->err};
	int rc = takeover_refresh_cluster_state(&r->t);
	if (rc == 0)
		rc = takeover_list_source_vms(s, r->t.model);
	struct machine *m = rc == 0 ? source_find_takeover_vm(s, id) : NULL;
	if (m && m->record && m->obstacles.n > 0)
		rc = err_set(s->err, EINVAL, "%s", m->obstacles.lines[0]);
	else if (m)
		rc = takeover_return_vm_to_source(&r->t, m);
	source_free_takeover_state(s);
	*s = planned;
	return rc;
}

/* Says what has failed and where the machine is. Returns the exit status. */
static int report_takeover_failure(struct run *r, const struct action *action, struct takeover_result *result, int rc)
{
	struct invocation *inv = r->t.inv;
	const char *name = machine_domain_name(result->machine);
	int status = rc > 0 ? rc : rc == -EINTR ? EXIT_INTERRUPTED : err_exit_status(&inv->err, rc);

	if (rc < 0)
		fprintf(stderr, "clusterctl: %s: %s\n", name, source_sanitize_text(inv->err.text));
	result->status = takeover_must_abort(inv, rc) ? "interrupted" : "failed";
	if (action == &take && !takeover_must_abort(inv, rc)) {
		rc = roll_back_takeover(r, result->machine->id);
		result->status = rc == 0 ? "failed, undone" : "interrupted";
		if (rc < 0)
			fprintf(stderr, "clusterctl: %s: cannot undo it: %s\n", name,
				source_sanitize_text(inv->err.text));
	}
	if (rc != 0)
		fprintf(stderr, "clusterctl: run the same command again to continue%s\n",
			action == &take ? ", or 'clusterctl hand-back' to undo" : "");
	return status;
}

/* Goes past machines with obstacles, but not past a failure, whose cause may concern all. */
static int run_takeover_action_per_vm(struct run *r, const struct action *action)
{
	int status = 0;
	bool failed = false;

	for (struct takeover_result *result = r->results; result < r->results + r->n_results; result++) {
		uint64_t began_ms = clock_monotonic_ms();
		if (result->refused && !failed && r->acts)
			status = STATUS(CONSTRAINT);
		if (result->status)
			continue;
		result->status = !r->acts ? result->machine->record && action == &take ? "interrupted" : "ready"
				 : failed ? "not begun"
					  : action->done;
		if (!r->acts || failed)
			continue;
		r->t.down_ms = 0;
		int rc = action->run(&r->t, result->machine);
		result->ms = clock_monotonic_ms() - began_ms;
		result->down_ms = r->t.down_ms;
		failed = result->refused = rc != 0;
		if (failed)
			status = report_takeover_failure(r, action, result, rc);
	}
	return status;
}

static int plan_and_run_takeover(struct run *r, const struct action *action)
{
	struct invocation *inv = r->t.inv;
	int selections = (inv->n_args > 1) + !!invocation_option(inv, "all") + !!invocation_option(inv, "node");

	if (selections > 1)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "use only one of MACHINE, --node and --all");
	if (selections == 0 && (action == &rehearse || action == &end_rehearsal))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "name the machines, or use --node or --all");
	r->acts = selections > 0 && !invocation_option(inv, "dry-run");
	int rc = parse_takeover_timeout(inv, &r->t.shutdown_s);
	if (rc == 0)
		rc = open_takeover_source(r);
	if (rc == 0 && action == &take)
		rc = disk_users_index_configurations(&r->t.source);
	if (rc == 0)
		rc = choose_takeover_vms(r, action == &hand_back);
	for (struct takeover_result *result = r->results; rc == 0 && result < r->results + r->n_results; result++) {
		rc = action->plan(r, result->machine, &result->status);
		result->refused = !result->status && result->machine->obstacles.n > 0;
		result->status = result->refused ? "blocked" : result->status;
	}
	if (rc < 0)
		return rc == -EINTR ? EXIT_INTERRUPTED : rc;
	int status = run_takeover_action_per_vm(r, action);
	inv->err = (struct err){0};
	rc = takeover_print_results(inv, &r->t.source, r->results, r->n_results, r->acts);
	return status != 0 ? status : rc;
}

/* rc: of reading the options. */
static int run_takeover_and_free(struct run *r, const struct action *action, int rc)
{
	struct invocation *inv = r->t.inv;

	fault_injection_init();
	r->t.verbose = inv->progress == PROGRESS_TEXT || inv->progress == PROGRESS_ALL;
	/* Each step waits for its task, says nothing itself, and must not act on an outdated state. */
	inv->no_wait = false;
	inv->progress = PROGRESS_NONE;
	inv->quiet = inv->committed = true;
	if (rc == 0)
		rc = plan_and_run_takeover(r, action);
	source_sanitize_text(inv->err.text);
	source_ssh_close(r->ssh);
	source_free_takeover_state(&r->t.source);
	if (r->t.model)
		gantry__ctl_model__free_unpacked(r->t.model, NULL);
	pb_set_string_array(&r->choices.pools, &r->choices.n_pools, NULL, 0);
	pb_set_string_array(&r->choices.networks, &r->choices.n_networks, NULL, 0);
	free(r->results);
	return rc;
}

static int cmd_takeover(struct invocation *inv)
{
	struct run r = {.t.inv = inv, .choices.name = invocation_option(inv, "name")};
	bool begins = invocation_option(inv, "rehearse"), ends = invocation_option(inv, "end-rehearsal");
	int rc = parse_takeover_mappings(inv, "pool", &r.choices.pools, &r.choices.n_pools);

	if (rc == 0)
		rc = parse_takeover_mappings(inv, "network", &r.choices.networks, &r.choices.n_networks);
	if (rc == 0 && r.choices.name && inv->n_args != 2)
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--name is for a single machine");
	if (rc == 0 && begins && ends)
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE), "use either --rehearse or --end-rehearsal");
	return run_takeover_and_free(&r, begins ? &rehearse : ends ? &end_rehearsal : &take, rc);
}

static int cmd_takeover_hand_back(struct invocation *inv)
{
	struct run r = {.t.inv = inv};

	return run_takeover_and_free(&r, &hand_back, 0);
}

/* clang-format off */
#define COMMON_OPTIONS \
	{"all", 0, NULL, "all machines, host after host", ARG_NONE}, \
	{"node", 0, "NODE", "the machines of this node of a Proxmox cluster", ARG_TEXT}, \
	{"dry-run", 'N', NULL, "only print the plan", ARG_NONE}, \
	{"shutdown-timeout", 0, "S", "time for a guest to shut down; default: 180", ARG_TEXT}, \
	{"fingerprint", 0, "SHA256:...", "of the source's SSH host key; default: use known_hosts", ARG_TEXT}, \
	{"identity", 0, "FILE", "private SSH key for the login at the source", ARG_FILE}
/* clang-format on */

const struct command commands_takeover[] = {
	{.name = "takeover",
	 .local = true,
	 .arguments = "SOURCE [MACHINE...]",
	 .min_args = 1,
	 .max_args = 1000,
	 .kinds = {ARG_TEXT, ARG_TEXT, ARG_TEXT},
	 .run = cmd_takeover,
	 .summary = "Take machines over from Proxmox, Xen or libvirt, without copying their disks",
	 .details =
		 "SOURCE is pve://HOST, xen://HOST or qemu+ssh://HOST; the command logs in there as root, with an "
		 "SSH key. Without machines it prints the plan. Otherwise it locks each machine at the source, shuts "
		 "it down, renames its disks to volumes in the same storage, and starts it here. If that fails, the "
		 "machine runs at the source again. If the command is interrupted, run it again, on any host.\n\n  "
		 "clusterctl takeover pve://pve1\n  clusterctl takeover pve://pve1 web1 --rehearse\n  clusterctl "
		 "takeover pve://pve1 --node pve2 --network vmbr0=lan",
	 .options = {COMMON_OPTIONS,
		     {"network", 0, "THEIRS=OURS,...", "map their bridges to the cluster's networks", ARG_TEXT},
		     {"pool", 0, "PLACE=POOL,...", "the pool that a directory or /dev/VG of the source is", ARG_TEXT},
		     {"name", 0, "NAME", "name of the new domain", ARG_NAME},
		     {"no-boot-check", 0, NULL, "also take machines that do not seem to boot here", ARG_NONE},
		     {"rehearse", 0, NULL, "only start a copy of the machine, without a network", ARG_NONE},
		     {"end-rehearsal", 0, NULL, "delete that copy", ARG_NONE}}},
	{.name = "hand-back",
	 .local = true,
	 .arguments = "SOURCE [MACHINE...]",
	 .min_args = 1,
	 .max_args = 1000,
	 .confirm = {.loss = "discards what a TPM has got here"},
	 .kinds = {ARG_TEXT, ARG_DOMAIN, ARG_DOMAIN},
	 .run = cmd_takeover_hand_back,
	 .summary = "Return machines to the platform that they were taken over from",
	 .details = "Shuts each domain down, gives its disks their old names, writes the source's configuration with "
		    "the present memory, vCPUs and NICs, starts the machine there, and undefines the domain. "
		    "It also undoes an interrupted takeover. Without machines it prints the plan.\n\n  clusterctl "
		    "hand-back pve://pve1 web1",
	 .options = {COMMON_OPTIONS}},
	{NULL},
};
