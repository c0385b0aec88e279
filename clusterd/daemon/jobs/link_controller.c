#include "clusterd/daemon/jobs/link_controller.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/corosync/corosync_sync.h"
#include "clusterd/daemon/corosync/dlm_links.h"
#include "clusterd/daemon/jobs/controller.h"
#include "clusterd/daemon/jobs/key_rotation.h"
#include "clusterd/daemon/jobs/link_health.h"
#include "clusterd/daemon/jobs/nodelist_fetcher.h"
#include "lib/base/cleanup.h"
#include "lib/base/local_address.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/base/run_command.h"
#include "lib/cluster/cluster_link.h"
#include "lib/cluster/condition.h"
#include "lib/pb/pb.h"
#include "lib/rpc/tcp_connect.h"

#define POLL_MS 100 /* for a change of the model */
#define ROUND_MS 1000
#define PROBE_MS 10000 /* between a worker's probes of links that are up */
#define PROBE_TIMEOUT_MS 1000
#define RESET_TIMEOUT_MS 5000
#define HOLD_MS 3000	     /* a shorter fault is no condition */
#define RELOAD_HOLD_MS 15000 /* the members need some steps for a new address */
#define KEY_HOLD_MS 20000

enum { FAULT_MISSING, FAULT_MISMATCH, FAULT_COROSYNC, FAULT_DLM, FAULT_KEY, N_FAULTS };

struct lasting_fault {
	char message[CONDITION_MESSAGE_CHARS + 1]; /* "": none */
	uint64_t since_ms;
	bool lasts;
};

/* What a round in the thread pool reads and writes. */
struct link_round {
	bool worker, current;
	struct corosync_node own; /* in the model, if `current` */
	char previous_address[COROSYNC_VALUE_BYTES];
	struct corosync_node former;   /* addresses that the cluster has replaced, until the host loses them */
	struct corosync_sync corosync; /* of a member */
	bool probes;		       /* a worker connects to the member `upstream` on each link */
	struct corosync_node upstream;
	unsigned reached; /* a bit for each link */
	char missing[COROSYNC_VALUE_BYTES];
	char file_address[COROSYNC_VALUE_BYTES]; /* of host.yaml */
	struct err file_fault, dlm_fault, reset_fault, key_fault;
};

struct link_controller {
	struct controller controller;
	const struct hostconf *conf;
	uv_work_t work;
	bool busy, reporting;
	struct link_round round;
	struct key_rotation *rotation;
	struct nodelist_fetcher *fetcher;
	char cluster[COROSYNC_VALUE_BYTES + 1];
	uint64_t layout, due_ms, probe_due_ms, logged_write_ms;
	struct link_health health[LIMIT_LINKS];
	struct lasting_fault faults[N_FAULTS];
	char missing[COROSYNC_VALUE_BYTES];
};

/* ---- in the thread pool */

static void probe_links_of_worker(struct link_round *r)
{
	r->reached = 0;
	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		if (*r->own.addresses[link] &&
		    tcp_probe_blocking(r->own.addresses[link], r->upstream.addresses[link], PORT_CTL, PROBE_TIMEOUT_MS))
			r->reached |= 1u << link;
}

/* Only the address that the cluster has replaced is replaced in the file. Any other is an administrator's. */
static void sync_host_config(struct link_round *r)
{
	struct hostconf conf = {0};

	r->file_fault = (struct err){0};
	if (hostconf_read(PATH_HOST_CONFIG, &conf, NULL) == 0)
		snprintf(r->file_address, sizeof(r->file_address), "%s", conf.address);
	hostconf_free(&conf);
	if (r->current && corosync_addresses_equal(r->file_address, r->previous_address) &&
	    hostconf_set_address(PATH_HOST_CONFIG, r->own.addresses[0], &r->file_fault) == 0)
		memcpy(r->file_address, r->own.addresses[0], sizeof(r->file_address));
}

/* Without a quorum the model may be outdated, and the files tell what this host is trying to use. */
static void find_missing_address(struct link_round *r)
{
	const struct corosync_node *own =
		r->current ? &r->own : corosync_nodes_find(&r->corosync.file, r->corosync.own_id);

	r->missing[0] = '\0';
	if (!r->current && !local_address_is_assigned(r->file_address))
		memcpy(r->missing, r->file_address, sizeof(r->missing));
	for (unsigned link = 0; own && !*r->missing && link < LIMIT_LINKS; link++)
		if (*own->addresses[link] && !local_address_is_assigned(own->addresses[link]))
			memcpy(r->missing, own->addresses[link], sizeof(r->missing));
}

/* A connection from an address that is gone hangs for a quarter of an hour, and with it the disks of guests. After a
 * reset, NFS, iSCSI and Ceph connect again. Any other address that is gone may be back in a moment. */
static void reset_connections_of_former_addresses(struct link_round *r)
{
	for (unsigned link = 0; link < LIMIT_LINKS; link++) {
		char *address = r->former.addresses[link], source[COROSYNC_VALUE_BYTES + 2];
		const char *const argv[] = {"ss", "--kill", "--tcp", "--numeric", "src", source, NULL};
		struct err err;

		if (!*address || local_address_is_assigned(address))
			continue;
		snprintf(source, sizeof(source), strchr(address, ':') ? "[%s]" : "%s", address);
		if (command_run_get_first_line(argv, RESET_TIMEOUT_MS, NULL, NULL, &err) < 0)
			err_set(&r->reset_fault, EIO, "connections from the former address %s may hang: %s", address,
				err.text);
		*address = '\0';
	}
}

static void run_link_round(uv_work_t *work)
{
	struct link_round *r = &((struct link_controller *)work->data)->round;

	if (!r->worker)
		corosync_sync_run_round(&r->corosync);
	if (r->probes)
		probe_links_of_worker(r);
	sync_host_config(r);
	find_missing_address(r);
	reset_connections_of_former_addresses(r);
	if (!r->current || dlm_links_check(DLM_CONFIGFS, &r->own, &r->dlm_fault) == 0)
		r->dlm_fault = (struct err){0};
}

/* ---- the report */

static uint64_t link_controller_now_ms(const struct link_controller *k)
{
	return uv_now(k->controller.loop);
}

static void observe_lasting_fault(struct link_controller *k, struct lasting_fault *f, const char *message,
				  uint64_t hold_ms)
{
	bool lasted = f->lasts;

	if (!*f->message)
		f->since_ms = link_controller_now_ms(k);
	condition_clean_message(message, f->message);
	f->lasts = *message && (lasted || link_controller_now_ms(k) - f->since_ms >= hold_ms);
	if (f->lasts && !lasted)
		log_error("host %s: %s", k->conf->name, f->message);
}

static void observe_faults_of_round(struct link_controller *k)
{
	const struct link_round *r = &k->round;
	const struct corosync_sync *c = &r->corosync;
	struct buf text = {0};

	if (*r->missing)
		buf_printf(&text, "no interface has its address %s", r->missing);
	observe_lasting_fault(k, &k->faults[FAULT_MISSING], buf_str(&text), HOLD_MS);
	buf_consume(&text, text.len);
	if (r->current && !corosync_config_find_edit(&c->file, &c->wanted, &text) &&
	    !corosync_addresses_equal(r->file_address, r->own.addresses[0]))
		buf_printf(&text, "its host.yaml has the address %s, but the cluster has %s%s%s", r->file_address,
			   r->own.addresses[0], *r->file_fault.text ? ": " : "", r->file_fault.text);
	observe_lasting_fault(k, &k->faults[FAULT_MISMATCH], buf_str(&text), HOLD_MS);
	buf_free(&text);
	observe_lasting_fault(k, &k->faults[FAULT_COROSYNC],
			      *c->file_fault.text ? c->file_fault.text : c->reload_fault.text,
			      *c->file_fault.text ? HOLD_MS : RELOAD_HOLD_MS);
	observe_lasting_fault(k, &k->faults[FAULT_DLM], r->dlm_fault.text, 0);
	observe_lasting_fault(k, &k->faults[FAULT_KEY], r->key_fault.text, KEY_HOLD_MS);
}

/* Returns whether corosync has the wanted addresses on this link. */
static bool is_link_loaded(const struct corosync_sync *c, unsigned link)
{
	for (size_t i = 0; c->running && i < c->wanted.n; i++) {
		const struct corosync_node *node = corosync_nodes_find(&c->status.nodes, c->wanted.node[i].node_id);

		if (node && !corosync_addresses_equal(node->addresses[link], c->wanted.node[i].addresses[link]))
			return false;
	}
	return c->running;
}

/* Fills in the peers that the link does not reach. A peer that no link reaches is a matter of the membership. */
static enum link_verdict judge_link(struct link_controller *k, Gantry__LinkFault *fault)
{
	const struct link_round *r = &k->round;
	const struct corosync_peer upstream = {.node_id = r->upstream.node_id, .connected = r->reached};
	const struct corosync_peer *peers = r->worker ? &upstream : r->corosync.status.peers;
	size_t n = r->worker ? r->probes : r->corosync.status.n_peers, present = 0;

	if (!r->worker && !is_link_loaded(&r->corosync, fault->link))
		return LINK_VERDICT_UNDECIDED;
	fault->unreached = mem_alloc(LIMIT_MEMBERS * sizeof(*fault->unreached));
	for (size_t i = 0; i < n; i++) {
		present += peers[i].connected != 0;
		if (peers[i].connected && !(peers[i].connected >> fault->link & 1))
			fault->unreached[fault->n_unreached++] = peers[i].node_id;
	}
	if (n && !present)
		return LINK_VERDICT_UNDECIDED;
	/* A worker knows only of one member, which may be the one to blame. */
	fault->isolated = !r->worker && present && fault->n_unreached == present;
	if (fault->isolated)
		fault->n_unreached = 0;
	return link_health_observe(&k->health[fault->link], fault->isolated	 ? LINK_REACHES_NONE
							    : fault->n_unreached ? LINK_REACHES_SOME
										 : LINK_REACHES_ALL);
}

static bool link_faults_equal(const Gantry__LinkFault *a, const Gantry__LinkFault *b)
{
	return a->isolated == b->isolated && a->n_unreached == b->n_unreached &&
	       (!a->n_unreached || !memcmp(a->unreached, b->unreached, a->n_unreached * sizeof(*a->unreached)));
}

/* Returns whether the faults differ from the model's. */
static bool add_faults_to_link_report(struct link_controller *k, const Gantry__Host *own, Gantry__CmdLinkReport *report)
{
	bool changed = false;

	for (unsigned link = 0; link < LIMIT_LINKS; link++) {
		const Gantry__LinkFault *known = cluster_link_fault(own, link);
		Gantry__LinkFault *fault;
		enum link_verdict verdict;

		if (!cluster_link_address(own, link)) {
			k->health[link] = (struct link_health){0};
			continue;
		}
		fault = PB_NEW(Gantry__LinkFault, gantry__link_fault__init);
		fault->link = link;
		verdict = judge_link(k, fault);
		changed |= verdict == LINK_VERDICT_UP && known;
		changed |= verdict == LINK_VERDICT_DOWN && (!known || !link_faults_equal(known, fault));
		if (verdict == LINK_VERDICT_DOWN || (verdict == LINK_VERDICT_UNDECIDED && known))
			PB_APPEND(report, faults, pb_clone(verdict == LINK_VERDICT_DOWN ? fault : known));
		if (verdict != LINK_VERDICT_UP)
			k->probe_due_ms = 0;
		gantry__link_fault__free_unpacked(fault, NULL);
	}
	return changed;
}

static void add_conditions_to_link_report(const struct link_controller *k, const Gantry__Host *own,
					  Gantry__CmdLinkReport *report)
{
	static const Gantry__ConditionType types[N_FAULTS] = {[FAULT_MISSING] = CONDITION(HOST_ADDRESS_MISSING),
							      [FAULT_MISMATCH] = CONDITION(HOST_ADDRESS_MISMATCH),
							      [FAULT_COROSYNC] =
								      CONDITION(HOST_COROSYNC_CONFIG_FAILING),
							      [FAULT_DLM] = CONDITION(HOST_DLM_LINK_MISMATCH),
							      [FAULT_KEY] = CONDITION(HOST_KEY_ROTATION_STALLED)};

	for (size_t i = 0; i < N_FAULTS; i++) {
		const Gantry__Condition *known = condition_find(own->conditions, own->n_conditions, types[i]);
		const struct lasting_fault *f = &k->faults[i];
		Gantry__Condition *c;

		if ((*f->message && !f->lasts) || !strcmp(known ? known->message : "", f->message))
			continue;
		c = PB_NEW(Gantry__Condition, gantry__condition__init);
		c->type = types[i];
		pb_set_string(&c->message, f->message);
		PB_APPEND(report, conditions, c);
	}
}

/* Returns whether the nodes differ from the model's. There are none while corosync has yet to load a change. */
static bool add_nodes_to_link_report(const struct corosync_sync *c, const Gantry__Host *own,
				     Gantry__CmdLinkReport *report)
{
	size_t n = c->running && !c->wanted_changed && !c->reload_pending ? c->status.nodes.n : 0;
	bool changed = n != own->n_corosync_nodes;

	report->corosync_nodes = mem_alloc(LIMIT_MEMBERS * sizeof(*report->corosync_nodes));
	report->n_corosync_nodes = n;
	for (size_t i = 0; i < n; i++) {
		report->corosync_nodes[i] = c->status.nodes.node[i].node_id;
		changed = changed || report->corosync_nodes[i] != own->corosync_nodes[i];
	}
	return changed;
}

static void on_link_report_result(void *data, const Gantry__CommandResult *result)
{
	((struct link_controller *)data)->reporting = false;
}

static void report_links(struct link_controller *k, const Gantry__Host *own)
{
	Gantry__CmdLinkReport *report = PB_NEW(Gantry__CmdLinkReport, gantry__cmd_link_report__init);
	Gantry__Command command = GANTRY__COMMAND__INIT;
	bool changed = add_faults_to_link_report(k, own, report);

	changed |= add_nodes_to_link_report(&k->round.corosync, own, report);
	add_conditions_to_link_report(k, own, report);
	if ((changed || report->n_conditions) && !k->reporting) {
		pb_set_string(&report->host, own->name);
		command.body_case = GANTRY__COMMAND__BODY_LINK_REPORT;
		command.link_report = report;
		k->reporting = true;
		cluster_node_propose(k->controller.node, &command, on_link_report_result, k);
	}
	gantry__cmd_link_report__free_unpacked(report, NULL);
}

static void ignore_event_result(void *data, const Gantry__CommandResult *result)
{
}

static void record_correction_of_corosync_conf(struct link_controller *k)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdEventRecord event = GANTRY__CMD_EVENT_RECORD__INIT;
	_cleanup_free_ char *subject = str_printf("host %s", k->conf->name);
	_cleanup_free_ char *text = str_printf("%s has put the cluster's members back into " PATH_COROSYNC_CONF
					       "; the changed file is " PATH_COROSYNC_CONF COROSYNC_FORMER_SUFFIX,
					       k->conf->name);

	event.severity = GANTRY__EVENT_SEVERITY__EVENT_WARNING;
	event.subject = subject;
	event.kind = (char *)"corosync-conf-corrected";
	event.text = text;
	command.body_case = GANTRY__COMMAND__BODY_EVENT_RECORD;
	command.event_record = &event;
	cluster_node_propose(k->controller.node, &command, ignore_event_result, k);
}

/* ---- rounds */

/* Returns this host in the model, or NULL if that may be outdated or has another role for it. */
static const Gantry__Host *current_own_host(const struct link_controller *k)
{
	const struct node *core = cluster_node_state_machine(k->controller.node);
	const Gantry__Host *own = node_is_caught_up(core) ? model_host(node_model(core), k->conf->name) : NULL;

	return own && (k->round.worker || !own->worker) ? own : NULL;
}

static void copy_addresses_of_host(const Gantry__Host *h, struct corosync_node *ret)
{
	ret->node_id = h->node_id;
	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		corosync_node_set_address(ret, link, cluster_link_address(h, link));
}

/* The model has that of link 0, which therefore outlasts a restart of clusterd. */
static void record_former_addresses(struct link_round *r, const struct corosync_node *was)
{
	corosync_node_set_address(&r->former, 0, r->previous_address);
	for (unsigned link = 1; link < LIMIT_LINKS; link++)
		if (strcmp(was->addresses[link], r->own.addresses[link]) != 0)
			corosync_node_set_address(&r->former, link, was->addresses[link]);
}

/* All members need the same timeouts, so none changes them before each can. */
static enum cluster_dlm find_use_of_dlm(const struct model *m)
{
	for (size_t i = 0; i < m->state->n_hosts && model_feature_level(m) >= LEVEL_1_1; i++)
		if (m->state->hosts[i]->runs_dlm)
			return DLM_USED;
	return DLM_UNUSED;
}

/* Gives the round the addresses in the model. Returns whether they have changed. */
static bool pass_addresses_to_round(struct link_controller *k, const Gantry__Host *own)
{
	const struct model *m = cluster_node_model(k->controller.node);
	struct link_round *r = &k->round;
	const struct corosync_node was = r->own;
	struct corosync_nodes wanted;
	bool changed;

	if (k->layout && k->layout == model_layout_version(m))
		return false;
	k->layout = model_layout_version(m);
	copy_addresses_of_host(own, &r->own);
	snprintf(r->previous_address, sizeof(r->previous_address), "%s", own->previous_address);
	changed = corosync_node_differing_link(&was, &r->own) >= 0;
	if (changed) {
		k->faults[FAULT_MISSING] = k->faults[FAULT_COROSYNC] = (struct lasting_fault){0};
		memset(k->health, 0, sizeof(k->health));
		record_former_addresses(r, &was);
	}
	if (r->worker)
		return changed;
	corosync_config_nodes_of_model(m, &wanted);
	if (corosync_nodes_equal(&wanted, &r->corosync.wanted) && r->corosync.cluster_dlm == find_use_of_dlm(m))
		return false;
	r->corosync.cluster_dlm = find_use_of_dlm(m);
	r->corosync.wanted = wanted;
	r->corosync.wanted_changed = true;
	return true;
}

static void on_link_round_done(uv_work_t *work, int status)
{
	struct link_controller *k = work->data;
	const Gantry__Host *own = k->controller.on_closed ? NULL : current_own_host(k);

	k->busy = false;
	memcpy(k->missing, k->round.missing, sizeof(k->missing));
	if (k->round.corosync.written_ms != k->logged_write_ms) {
		log_notice(PATH_COROSYNC_CONF " was updated with the cluster's hosts");
		k->logged_write_ms = k->round.corosync.written_ms;
		k->due_ms = link_controller_now_ms(k) + ROUND_MS;
	}
	if (k->round.corosync.killed)
		log_warning("corosync was restarted: it had missed a change of the members, and did not reload");
	if (*k->round.reset_fault.text)
		log_warning("%s", k->round.reset_fault.text);
	k->round.reset_fault = (struct err){0};
	observe_faults_of_round(k);
	if (own && k->round.corosync.corrected)
		record_correction_of_corosync_conf(k);
	/* What the round has seen says nothing about newer addresses. */
	if (own && pass_addresses_to_round(k, own))
		k->due_ms = 0;
	else if (own && k->round.current)
		report_links(k, own);
	else if (!own && !k->round.worker && !k->controller.on_closed)
		nodelist_fetcher_request(k->fetcher, &k->round.corosync.file);
	controller_job_ended(&k->controller);
}

/* Without a quorum, takes the members from the newest file of another member. Returns whether this host's is outdated.
 */
static bool pass_fetched_members_to_round(struct link_controller *k)
{
	struct corosync_sync *c = &k->round.corosync;
	const struct corosync_nodes *newer = nodelist_fetcher_update_for(k->fetcher, &c->file);

	if (!newer)
		return false;
	if (corosync_nodes_are_newer(newer, &c->wanted))
		c->wanted = *newer;
	c->wanted_changed = true;
	k->layout = 0;
	return true;
}

static void prepare_round_of_member(struct link_controller *k, const Gantry__Host *own)
{
	const struct model *m = cluster_node_model(k->controller.node);
	struct corosync_sync *c = &k->round.corosync;

	snprintf(k->cluster, sizeof(k->cluster), "%s", m->state->cluster_name);
	c->own_id = cluster_node_id(k->controller.node);
	if (own)
		nodelist_fetcher_reset(k->fetcher);
	c->current = own || pass_fetched_members_to_round(k);
	c->runs_dlm = own ? own->runs_dlm : c->runs_dlm;
	c->n_ring = cluster_node_ring(k->controller.node, c->ring);
	key_rotation_step(k->rotation, c, &k->round.key_fault);
}

static void prepare_round_of_worker(struct link_controller *k, const Gantry__Host *own)
{
	const struct node *core = cluster_node_state_machine(k->controller.node);
	const Gantry__Host *member = own ? model_host_by_node_id(node_model(core), node_upstream_member(core)) : NULL;

	k->round.probes = member && cluster_link_count(own) > 1 &&
			  (own->n_link_faults || link_controller_now_ms(k) >= k->probe_due_ms);
	if (!k->round.probes)
		return;
	copy_addresses_of_host(member, &k->round.upstream);
	k->probe_due_ms = link_controller_now_ms(k) + PROBE_MS;
}

/* The members then rewrite their files, which they should do at the same time. */
static bool has_ring_shrunk(const struct link_controller *k)
{
	uint32_t ring[LIMIT_MEMBERS];

	return !k->round.worker && cluster_node_ring(k->controller.node, ring) < k->round.corosync.n_ring;
}

static void start_link_round_if_due(uv_timer_t *timer)
{
	struct link_controller *k = timer->data;
	const Gantry__Host *own = k->busy ? NULL : current_own_host(k);

	if (k->busy ||
	    (!(own && pass_addresses_to_round(k, own)) && !has_ring_shrunk(k) && link_controller_now_ms(k) < k->due_ms))
		return;
	k->due_ms = link_controller_now_ms(k) + ROUND_MS;
	k->round.corosync.returning = !k->round.current && !k->round.corosync.runs_dlm;
	k->round.current = own != NULL;
	if (k->round.worker)
		prepare_round_of_worker(k, own);
	else
		prepare_round_of_member(k, own);
	k->busy = uv_queue_work(k->controller.loop, &k->work, run_link_round, on_link_round_done) == 0;
	k->controller.jobs += k->busy;
}

struct link_controller *link_controller_new(uv_loop_t *loop, struct cluster_node *node, const struct hostconf *conf)
{
	struct link_controller *k = mem_alloc(sizeof(*k));

	controller_start_poll_timer(&k->controller, loop, node, POLL_MS, start_link_round_if_due);
	k->conf = conf;
	k->rotation = key_rotation_new(&k->controller);
	k->fetcher = nodelist_fetcher_new(&k->controller);
	k->work.data = k;
	k->round.worker = node_is_worker(cluster_node_state_machine(node));
	k->round.corosync.path = PATH_COROSYNC_CONF;
	k->round.corosync.cluster = k->cluster;
	snprintf(k->round.file_address, sizeof(k->round.file_address), "%s", conf->address);
	return k;
}

const char *link_controller_missing_address(const struct link_controller *k)
{
	return *k->missing ? k->missing : NULL;
}

void link_controller_close(struct link_controller *k, void (*on_closed)(void *data), void *data)
{
	controller_close(&k->controller, on_closed, data);
	key_rotation_cancel_requests(k->rotation);
	nodelist_fetcher_close(k->fetcher);
}

void link_controller_free(struct link_controller *k)
{
	corosync_sync_clear(&k->round.corosync);
	key_rotation_free(k->rotation);
	free(k->fetcher);
	free(k);
}
