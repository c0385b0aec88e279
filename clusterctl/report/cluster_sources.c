/* Finds the cluster's state and its hosts, also if this host's clusterd is down. */
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/cmd.h"
#include "clusterctl/commands/cluster/cluster_state.h"
#include "clusterctl/report/collector.h"
#include "clusterctl/report/report.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/corosync_conf.h"
#include "lib/base/hostconf.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/rpc/address_list.h"

#define STATE_TIMEOUT_S 10

static const struct {
	const char *name, *arguments;
} views[] = {
	{"status.txt", "status"},   {"verify.txt", "cluster verify"}, {"events.txt", "events"},
	{"hosts.txt", "host list"}, {"domains.txt", "list -v"},	      {"tasks.txt", "task list"},
};

/* This host, the other members, and then the workers: the last ones are left out if time or space runs short. */
struct host_list {
	struct report_host hosts[1 + LIMIT_MEMBERS + LIMIT_HOSTS];
	size_t n;
};

static bool is_host_listed(const struct host_list *list, const char *name)
{
	for (size_t i = 0; i < list->n; i++)
		if (strcmp(list->hosts[i].name, name) == 0)
			return true;
	return false;
}

static void list_host(struct host_list *list, const char *name, const char *addresses)
{
	if (list->n < ARRAY_SIZE(list->hosts) && !is_host_listed(list, name))
		list->hosts[list->n++] = (struct report_host){str_dup(name), str_dup(addresses)};
}

static void free_host_list(struct host_list *list)
{
	for (size_t i = 0; i < list->n; i++) {
		free(list->hosts[i].name);
		free(list->hosts[i].addresses);
	}
}

static void list_this_host(struct host_list *list)
{
	char name[HOST_NAME_MAX + 1] = "localhost";
	struct hostconf conf = {0};
	struct err err;

	(void)gethostname(name, sizeof(name));
	list_host(list, hostconf_read(PATH_HOST_CONFIG, &conf, &err) == 0 ? conf.name : name, NULL);
	hostconf_free(&conf);
}

static void list_corosync_members(struct host_list *list)
{
	struct corosync_nodes nodes = {0};
	struct buf text = {0};

	if (atomic_file_read(PATH_COROSYNC_CONF, COROSYNC_CONF_MAX, &text, NULL) == 0)
		corosync_conf_parse_nodes(buf_str(&text), &nodes);
	for (size_t i = 0; i < nodes.n; i++) {
		char *links[LIMIT_LINKS];

		for (size_t link = 0; link < LIMIT_LINKS; link++)
			links[link] = nodes.node[i].addresses[link];
		_cleanup_free_ char *addresses = address_list_new("", links, LIMIT_LINKS);
		list_host(list, nodes.node[i].name, addresses);
	}
	buf_free(&text);
}

/* clusterd has left out the secrets. Users and guests may have put others into notes and XenStore. */
static void remove_free_text(ProtobufCMessage *m)
{
	if (m->descriptor == &gantry__domain_spec__descriptor)
		pb_set_string(&((Gantry__DomainSpec *)m)->notes, NULL);
	if (m->descriptor == &gantry__data_node__descriptor) {
		pb_set_string(&((Gantry__DataNode *)m)->value, NULL);
		pb_set_bytes(&((Gantry__DataNode *)m)->binary, NULL, 0);
	}
	for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
		size_t n;

		if (m->descriptor->fields[i].type != PROTOBUF_C_TYPE_MESSAGE)
			continue;
		for (ProtobufCMessage *const *inner = pb_field_values(m, &m->descriptor->fields[i], &n); n--; inner++)
			if (*inner)
				remove_free_text(*inner);
	}
}

static void add_cluster_files(struct report_archive *archive, Gantry__CtlModel *state, const char *addresses)
{
	struct collector c;

	remove_free_text(&state->base);
	json_t *json = pbjson_from_message(&state->base, false);
	_cleanup_free_ char *text = json_dumps(json, JSON_INDENT(1));

	json_decref(json);
	collector_begin(&c, archive->redactor, LIMIT_BUG_REPORT_BYTES * 3 / 4);
	collector_add_text(&c, "state.json", text ?: "",
			   state->quorate ? NULL : "it is from a host without a quorum, and may be outdated");
	for (size_t i = 0; i < ARRAY_SIZE(views); i++) {
		_cleanup_free_ char *command =
			str_printf("clusterctl --context local%s%s %s", addresses ? " --host " : "", addresses ?: "",
				   views[i].arguments);

		collector_add_command(&c, views[i].name, command, false);
	}
	Gantry__BugReportFiles *files = collector_finish(&c);

	report_archive_add_files(archive, "cluster", files);
	gantry__bug_report_files__free_unpacked(files, NULL);
}

/* Adds the state of the first host that has one, and returns it; or NULL. Owner: caller. */
static Gantry__CtlModel *add_cluster_state(struct report_archive *archive, const struct host_list *list)
{
	uint64_t deadline_ms = clock_monotonic_ms() + LIMIT_BUG_REPORT_MS / 3;

	for (size_t i = 0; i < list->n && clock_monotonic_ms() < deadline_ms; i++) {
		struct invocation inv = {
			.host = list->hosts[i].addresses, .timeout_s = STATE_TIMEOUT_S, .warned = true};
		Gantry__CtlModel *state = NULL;
		int rc = cluster_state_fetch(&inv, &state);

		invocation_clear(&inv);
		if (rc < 0)
			continue;
		if (state->model->n_hosts) {
			add_cluster_files(archive, state, list->hosts[i].addresses);
			return state;
		}
		gantry__ctl_model__free_unpacked(state, NULL);
	}
	report_archive_note_missing(archive, "cluster", "no clusterd has sent the state, so workers are missing, too");
	return NULL;
}

void report_collect_cluster(const Gantry__BugReportRequest *request, struct report_archive *archive)
{
	uint64_t deadline_ms = clock_monotonic_ms() + LIMIT_BUG_REPORT_MS;
	bool is_worker = hostconf_find_worker_file() != NULL;
	struct host_list all = {0}, chosen = {0};
	Gantry__CtlModel *state;

	list_this_host(&all);
	if (is_worker)
		report_archive_note_missing(archive, "hosts", "a worker gets only its own files: run this on a member");
	else
		list_corosync_members(&all);
	state = add_cluster_state(archive, &all);
	for (size_t i = 0; state && !is_worker && i < state->model->n_hosts; i++) {
		_cleanup_free_ char *addresses = HOST_ADDRESSES(state->model->hosts[i]);

		list_host(&all, state->model->hosts[i]->name, addresses);
	}
	gantry__ctl_model__free_unpacked(state, NULL);
	for (size_t i = 0; i < all.n; i++)
		if (!request->n_hosts || pb_strings_contain(request->hosts, request->n_hosts, all.hosts[i].name))
			list_host(&chosen, all.hosts[i].name, all.hosts[i].addresses);
	for (size_t i = 0; i < request->n_hosts; i++)
		if (!is_host_listed(&chosen, request->hosts[i]))
			report_archive_note_missing(archive, request->hosts[i], "this host is not known here");
	report_fetch_hosts(archive, chosen.hosts, chosen.n, request->since_s, deadline_ms);
	free_host_list(&chosen);
	free_host_list(&all);
}
