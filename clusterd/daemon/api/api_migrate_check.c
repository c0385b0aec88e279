/* Checks a migration without changing anything: combines the findings of the model and of both hosts' agents. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "clusterd/core/manager/planner.h"
#include "clusterd/core/model/hosts/cpu_baseline.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"

#define CONNECT_MS 5000
#define REPLY_MS 20000 /* the guest is measured for 4 s */
#define MARK_BYTES 16
#define FAILED GANTRY__CHECK_RESULT__CHECK_FAILED
#define WARNING GANTRY__CHECK_RESULT__CHECK_WARNING
#define OK GANTRY__CHECK_RESULT__CHECK_OK

struct api_check;
/* The connection to one host's agent. */
struct agent_probe {
	struct api_check *check;
	Gantry__Host *host;
	struct rpc_conn *conn; /* NULL: not connected */
	bool open, done;
	Gantry__MigrationChecked *reply; /* NULL: no answer; trouble has the reason */
	char error[ERR_TEXT_MAX];
};

struct api_check {
	struct api_check *next;
	struct api *api;
	struct api_client *client; /* NULL: disconnected */
	uint64_t id;
	Gantry__Domain *domain; /* copied when the check was requested */
	Gantry__MigrationCheck *request;
	struct agent_probe sides[2]; /* source, destination */
	struct migration_findings findings;
	bool replied, closing;
	uv_timer_t timer;
};

/* ---- the answer */

static Gantry__CheckFinding *migration_finding_message(const struct migration_finding *f)
{
	Gantry__CheckFinding *m = PB_NEW(Gantry__CheckFinding, gantry__check_finding__init);

	pb_set_string(&m->check, f->check);
	m->result = f->result;
	pb_set_string(&m->text, f->text);
	return m;
}

static void send_migration_findings(struct api_client *client, uint64_t id, const Gantry__Domain *d,
				    const char *destination, const struct migration_findings *findings,
				    const Gantry__MigrationPrediction *prediction)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlMigrateChecked *body = PB_NEW(Gantry__CtlMigrateChecked, gantry__ctl_migrate_checked__init);

	pb_set_string(&body->domain, d->spec->name);
	pb_set_string(&body->source, d->host);
	pb_set_string(&body->destination, destination);
	for (size_t i = 0; i < findings->n; i++) {
		PB_APPEND(body, findings, migration_finding_message(&findings->v[i]));
		body->failed |= findings->v[i].result == FAILED;
	}
	if (prediction)
		body->prediction = pb_clone(prediction);
	message.body_case = GANTRY__CTL_MESSAGE__BODY_MIGRATE_CHECKED;
	message.migrate_checked = body;
	api__send(client, id, &message);
	gantry__ctl_migrate_checked__free_unpacked(body, NULL);
}

static void check_migration_convergence(const Gantry__MigrationChecked *source, struct migration_findings *findings)
{
	const Gantry__MigrationPrediction *p = source->prediction;

	if (!p)
		migration_check_add_finding(
			findings, "prediction", WARNING, STATUS(OK), "no prediction is possible: %s",
			*source->no_prediction ? source->no_prediction : "its agent does not say why");
	else if (!p->completes)
		migration_check_add_finding(findings, "prediction", FAILED, STATUS(CONSTRAINT),
					    "the migration would be aborted: %s", p->text);
	else
		migration_check_add_finding(findings, "prediction", OK, STATUS(OK), "%s",
					    *p->text ? p->text : "the migration completes within the limits");
}

static void check_pool_latency(const Gantry__MigrationChecked *source, const Gantry__MigrationOptions *options,
			       struct migration_findings *findings)
{
	if (!options->offline && source->pool_latency_ms > options->max_downtime_ms)
		migration_check_add_finding(
			findings, "pool-latency", WARNING, STATUS(OK),
			"its pool needs %" PRIu64 " ms for a write, and the guest is paused for one: "
			"that exceeds the downtime of %" PRIu64 " ms; migrate when the pool is less busy",
			source->pool_latency_ms, (uint64_t)options->max_downtime_ms);
}

static void evaluate_migration_probes(struct api_check *c)
{
	const struct agent_probe *source = &c->sides[0], *destination = &c->sides[1];

	c->replied = true;
	for (int i = 0; i < 2; i++)
		if (!c->sides[i].reply)
			migration_check_add_finding(&c->findings, "agents", FAILED, STATUS(RETRY),
						    "the agent of %s does not answer: %s", c->sides[i].host->name,
						    c->sides[i].error);
	if (source->reply && destination->reply)
		migration_check_agent_probes(c->domain->spec, source->host->name, source->reply,
					     destination->host->name, destination->reply,
					     c->request->options->to_cordoned, &c->findings);
	if (source->reply && c->request->predict)
		check_migration_convergence(source->reply, &c->findings);
	if (source->reply)
		check_pool_latency(source->reply, c->request->options, &c->findings);
	if (c->client)
		send_migration_findings(c->client, c->id, c->domain, destination->host->name, &c->findings,
					source->reply ? source->reply->prediction : NULL);
}

/* ---- the end */

static void on_migrate_check_timer_closed(uv_handle_t *handle)
{
	struct api_check *c = handle->data, **at = &c->api->checks;
	struct api *api = c->api;

	while (*at != c)
		at = &(*at)->next;
	*at = c->next;
	for (int i = 0; i < 2; i++) {
		gantry__host__free_unpacked(c->sides[i].host, NULL);
		gantry__migration_checked__free_unpacked(c->sides[i].reply, NULL);
	}
	gantry__migration_check__free_unpacked(c->request, NULL);
	gantry__domain__free_unpacked(c->domain, NULL);
	free(c);
	api__finish_close_if_idle(api);
}

static void finish_migrate_check_if_done(struct api_check *c)
{
	if (c->sides[0].done && c->sides[1].done && !c->replied)
		evaluate_migration_probes(c);
	if (!c->replied || c->sides[0].conn || c->sides[1].conn || c->closing)
		return;
	c->closing = true;
	uv_close((uv_handle_t *)&c->timer, on_migrate_check_timer_closed);
}

static void end_migration_probe(struct agent_probe *s, const char *error)
{
	if (!s->done && error)
		snprintf(s->error, sizeof(s->error), "%s", error);
	s->done = true;
	if (s->conn)
		rpc_conn_close(s->conn, NULL);
}

static void on_migrate_check_timeout(uv_timer_t *timer)
{
	struct api_check *c = timer->data;

	end_migration_probe(&c->sides[0], "it did not answer in time");
	end_migration_probe(&c->sides[1], "it did not answer in time");
	finish_migrate_check_if_done(c);
}

/* ---- the agents */

static void send_migration_probe(struct agent_probe *s)
{
	Gantry__AgentMessage m = GANTRY__AGENT_MESSAGE__INIT;
	struct api_check *c = s->check;
	const Gantry__Host *peer = c->sides[s == &c->sides[0]].host;
	_cleanup_free_ char *addresses = HOST_MIGRATION_ADDRESSES(peer);

	c->request->incoming = s != &c->sides[0];
	pb_set_string(&c->request->peer_host, peer->name);
	pb_set_string(&c->request->peer_address, addresses);
	m.body_case = GANTRY__AGENT_MESSAGE__BODY_MIGRATION_CHECK;
	m.migration_check = c->request;
	rpc_send_message(s->conn, FRAME_AGENT, &m.base);
}

/* Asks both agents at the same time, because their clocks are compared and one waits for packets of the other. */
static void on_migration_probe_open(struct rpc_conn *conn, void *data)
{
	struct agent_probe *s = data, *other = &s->check->sides[s == &s->check->sides[0]];

	s->open = true;
	if (!other->open)
		return;
	send_migration_probe(&s->check->sides[1]);
	send_migration_probe(&s->check->sides[0]);
}

static void on_migration_probe_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct agent_probe *s = data;
	Gantry__AgentMessage *m = pb_unpack_bounded(&gantry__agent_message__descriptor, frame->len, frame->payload);

	if (m && !s->done && m->body_case == GANTRY__AGENT_MESSAGE__BODY_MIGRATION_CHECKED) {
		s->reply = m->migration_checked;
		m->migration_checked = NULL;
		m->body_case = GANTRY__AGENT_MESSAGE__BODY__NOT_SET;
		end_migration_probe(s, NULL);
	} else if (!m || m->body_case != GANTRY__AGENT_MESSAGE__BODY_HELLO) {
		end_migration_probe(s, m && m->body_case == GANTRY__AGENT_MESSAGE__BODY_ERROR
					       ? m->error->text
					       : "it sent an unexpected answer");
	}
	if (m)
		gantry__agent_message__free_unpacked(m, NULL);
	finish_migrate_check_if_done(s->check);
}

static void on_migration_probe_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct agent_probe *s = data;
	struct agent_probe *other = &s->check->sides[s == &s->check->sides[0]];

	s->conn = NULL;
	end_migration_probe(s, rc < 0 ? err->text : "it closed the connection");
	/* The other agent is not asked before both are connected. */
	if (!s->open)
		end_migration_probe(other, "it was not asked, as the other host does not answer");
	finish_migrate_check_if_done(s->check);
}

static int connect_migrate_check_agent(struct agent_probe *s, struct err *err)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_migration_probe_open,
						       .on_frame = on_migration_probe_frame,
						       .on_close = on_migration_probe_close};
	_cleanup_free_ char *addresses = HOST_ADDRESSES(s->host);
	struct api *api = s->check->api;

	if (!strcmp(s->host->name, api->config.host))
		return rpc_connect_unix(api->loop, api->config.agent_socket, 1u << FRAME_AGENT, &callbacks, s, &s->conn,
					err);
	if (!api->tls)
		return err_set(err, ENOENT, "this host has no certificate of the cluster yet");
	return rpc_connect_tls(api->loop, addresses, api->config.agent_port, api->tls, s->host->name, CONNECT_MS,
			       1u << FRAME_AGENT, &callbacks, s, &s->conn, err);
}

static Gantry__MigrationCheck *build_migration_probe(const struct model *m, const Gantry__Domain *d,
						     const Gantry__CtlMigrateCheck *requested)
{
	Gantry__MigrationCheck *r = PB_NEW(Gantry__MigrationCheck, gantry__migration_check__init);
	uint8_t mark[MARK_BYTES];

	r->spec = pb_clone(d->spec);
	r->options = requested->options ? pb_clone(requested->options)
					: PB_NEW(Gantry__MigrationOptions, gantry__migration_options__init);
	migration_complete_limits(m, d->spec, r->options);
	r->predict = requested->predict;
	r->bandwidth_bytes_per_s = migration_last_bandwidth(m, d->host, requested->destination);
	r->limit_bytes_per_s = migration_bandwidth_limit(m, d->host, r->options);
	if (getrandom(mark, sizeof(mark), 0) == sizeof(mark))
		pb_set_bytes(&r->segment, mark, sizeof(mark));
	return r;
}

static void start_migration_probes(struct api_client *client, uint64_t id, const Gantry__Domain *d,
				   const Gantry__CtlMigrateCheck *requested, const struct migration_findings *findings)
{
	struct api *api = client->api;
	const struct model *m = api->ops.model(api->data);
	struct api_check *c = mem_alloc(sizeof(*c));

	*c = (struct api_check){.next = api->checks,
				.api = api,
				.client = client,
				.id = id,
				.domain = pb_clone(d),
				.findings = *findings};
	api->checks = c;
	c->request = build_migration_probe(m, d, requested);
	uv_timer_init(api->loop, &c->timer);
	c->timer.data = c;
	uv_timer_start(&c->timer, on_migrate_check_timeout, REPLY_MS, 0);
	for (int i = 0; i < 2; i++)
		c->sides[i] = (struct agent_probe){
			.check = c, .host = pb_clone(model_host(m, i ? requested->destination : d->host))};
	for (int i = 0; i < 2; i++) {
		struct err err = {0};

		if (connect_migrate_check_agent(&c->sides[i], &err) < 0) {
			end_migration_probe(&c->sides[i], err.text);
			end_migration_probe(&c->sides[!i], "it was not asked, as the other host does not answer");
			break;
		}
	}
	finish_migrate_check_if_done(c);
}

/* ---- requests */

static bool is_agent_available(const struct model *m, const char *host)
{
	const Gantry__Host *h = model_host(m, host);

	return h && h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE && h->agent_connected;
}

static unsigned count_migrate_checks(const struct api *api)
{
	unsigned n = api->n_peer_checks;

	for (const struct api_check *c = api->checks; c; c = c->next)
		n++;
	return n;
}

static bool refuse_if_model_stale(struct api_client *client, uint64_t id)
{
	struct api *api = client->api;

	if (api->ops.is_current(api->data))
		return false;
	api__send_error(client, id, STATUS(NO_QUORUM),
			"host %s has no quorum, so its state may be outdated: use another host (clusterctl --host)",
			api->config.host);
	return true;
}

/* Lets the planner choose the destination, as for the real migration. */
static bool choose_migration_destination(const struct model *m, const Gantry__Domain *d,
					 Gantry__CtlMigrateCheck *requested, struct migration_findings *findings)
{
	struct buf why = {0};
	struct planner *p = planner_new(m);
	const Gantry__Host *h = planner_migration_destination(p, d, &why);

	if (h)
		requested->destination = h->name;
	migration_check_add_finding(findings, "host", h ? OK : FAILED, STATUS(CONSTRAINT), "%s", buf_str(&why));
	buf_free(&why);
	planner_free(p);
	return h;
}

static void check_dest_host_placement_rules(const struct model *m, const Gantry__Domain *d, const char *destination,
					    bool forced, struct migration_findings *findings)
{
	const Gantry__Host *h = model_host(m, destination);
	struct planner *p;
	struct buf why = {0};

	if (!h || !m->state->n_rules)
		return;
	p = planner_new(m);
	if (!planner_rule_forbids_host(p, d, h, &why))
		migration_check_add_finding(findings, "rules", OK, STATUS(OK), "no placement rule excludes %s",
					    h->name);
	else if (forced)
		migration_check_add_finding(findings, "rules", WARNING, STATUS(OK), "%s", buf_str(&why));
	else
		migration_check_add_finding(findings, "rules", FAILED, STATUS(CONSTRAINT),
					    "%s: choose another host, or --force", buf_str(&why));
	planner_free(p);
	buf_free(&why);
}

void api__on_migrate_check(struct api_client *client, uint64_t id, const Gantry__CtlMigrateCheck *requested)
{
	struct api *api = client->api;
	const struct model *m = api->ops.model(api->data);
	const Gantry__Domain *d = model_domain(m, requested->domain);
	struct migration_findings findings = {0};
	Gantry__CtlMigrateCheck chosen = *requested;
	bool forced;

	if (refuse_if_model_stale(client, id))
		return;
	if (!d) {
		api__send_error(client, id, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'",
				requested->domain);
		return;
	}
	if (count_migrate_checks(api) >= LIMIT_API_CHECKS) {
		api__send_error(client, id, STATUS(RETRY), "%d migrations are being checked already: try again",
				LIMIT_API_CHECKS);
		return;
	}
	if (requested->options && *requested->options->cluster) {
		api__on_remote_migrate_check(client, id, d, requested);
		return;
	}
	if (!*requested->destination && !choose_migration_destination(m, d, &chosen, &findings)) {
		send_migration_findings(client, id, d, "", &findings, NULL);
		return;
	}
	forced = requested->options && requested->options->to_cordoned;
	migration_check_cluster_state(m, d, chosen.destination, requested->options, &findings);
	check_dest_host_placement_rules(m, d, chosen.destination, forced, &findings);
	if (strcmp(d->host, chosen.destination) != 0 && is_agent_available(m, d->host) &&
	    is_agent_available(m, chosen.destination))
		start_migration_probes(client, id, d, &chosen, &findings);
	else
		send_migration_findings(client, id, d, chosen.destination, &findings, NULL);
}

void api__on_cpu_baseline(struct api_client *client, uint64_t id)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;

	if (refuse_if_model_stale(client, id))
		return;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_CPU_BASELINE_IS;
	message.cpu_baseline_is = cpu_baseline_describe(client->api->ops.model(client->api->data));
	api__send(client, id, &message);
	gantry__ctl_cpu_baseline_is__free_unpacked(message.cpu_baseline_is, NULL);
}

void api__migrate_checks_client_gone(struct api_client *client)
{
	for (struct api_check *c = client->api->checks; c; c = c->next)
		if (c->client == client)
			c->client = NULL;
}

void api__migrate_checks_close(struct api *api)
{
	for (struct api_check *c = api->checks; c; c = c->next)
		if (!c->closing)
			uv_timer_start(&c->timer, on_migrate_check_timeout, 0, 0);
}
