#include "agent/daemon/migration/migration_facts.h"

#include <errno.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_ports.h"
#include "agent/daemon/domain/network/host_beacons.h"
#include "agent/daemon/migration/dirty_rate.h"
#include "lib/cluster/network_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/spec/spec.h"
#include "migrate/bandwidth_probe.h"
#include "hypervisor/network/bridge.h"
#include "hypervisor/network/l2_probe.h"
#include "lib/pb/pb.h"

#define L2_PROBE_EVERY_MS 25
#define L2_PROBE_SENT 40       /* in a dry run; the listener may start a little later than the sender */
#define L2_PROBE_SENT_MAX 2400 /* for a real migration, whose destination may be slow to begin */
#define L2_PROBE_AWAITED 120

struct migration_facts {
	struct host *host;
	struct check base; /* of a dry run */
	bool dry_run, freed;
	bool awaits_marks; /* they are one of the open parts */
	Gantry__MigrationCheck *check;
	Gantry__MigrationChecked *reply;
	unsigned pending; /* open parts; the answer is sent when the last one is done */
	uv_work_t files;
	uv_timer_t marks;
	int marked, *sockets; /* one for each of answer->bridges; -1: none */
	bool measured;
	uint64_t bytes_per_s; /* bandwidth to the peer; 0: not known */
};

/* ---- the answer */

static void on_migration_precheck_closed(uv_handle_t *handle)
{
	struct migration_facts *f = handle->data;

	f->host->n_checks -= f->dry_run;
	gantry__migration_check__free_unpacked(f->check, NULL);
	gantry__migration_checked__free_unpacked(f->reply, NULL);
	free(f->sockets);
	free(f);
}

/* Or the reason why there is none. */
static void add_prediction_to_precheck(struct migration_facts *f, const struct domain *d)
{
	struct err err = {.text = "the domain has ended during the measurement"};

	if (d && d->spec)
		f->reply->prediction = dirty_rate_predict_migration(d, f->bytes_per_s, f->check->limit_bytes_per_s,
								    f->check->options, &err);
	if (!f->reply->prediction)
		pb_set_string(&f->reply->no_prediction, err.text);
}

static void finish_migration_precheck_step(struct migration_facts *f)
{
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;

	if (--f->pending != 0)
		return;
	if (f->freed)
		uv_close((uv_handle_t *)&f->marks, on_migration_precheck_closed);
	if (!f->dry_run) {
		host_schedule_reconcile(f->host);
		return;
	}
	const struct domain *d = host_find_domain(f->host, f->check->spec->uuid);
	f->reply->pool_latency_ms = d ? storage_leases_latency_ms(d->leases) : 0;
	if (f->measured && *f->reply->no_prediction == '\0')
		add_prediction_to_precheck(f, d);
	message.body_case = GANTRY__AGENT_MESSAGE__BODY_MIGRATION_CHECKED;
	message.migration_checked = f->reply;
	client_send_check_result(&f->base, &message);
	uv_close((uv_handle_t *)&f->marks, on_migration_precheck_closed);
}

/* ---- files: on a thread, because the file system may not answer */

static void add_file_to_migration_precheck(Gantry__MigrationChecked *reply, const char *path)
{
	Gantry__FileFact *fact;

	if (*path != '/')
		return;
	for (size_t i = 0; i < reply->n_files; i++)
		if (strcmp(reply->files[i]->path, path) == 0)
			return;
	fact = PB_NEW(Gantry__FileFact, gantry__file_fact__init);
	pb_set_string(&fact->path, path);
	PB_APPEND(reply, files, fact);
}

static void stat_migration_precheck_files(uv_work_t *work)
{
	struct migration_facts *f = work->data;

	for (size_t i = 0; i < f->reply->n_files; i++) {
		Gantry__FileFact *fact = f->reply->files[i];
		struct stat st;

		fact->found = stat(fact->path, &st) == 0;
		if (!fact->found)
			continue;
		fact->size_bytes = (uint64_t)st.st_size;
		fact->inode = st.st_ino;
		fact->modified_ns = (uint64_t)st.st_mtim.tv_sec * 1000000000u + (uint64_t)st.st_mtim.tv_nsec;
		fact->device = S_ISBLK(st.st_mode);
	}
}

static void on_migration_files_checked(uv_work_t *work, int status)
{
	finish_migration_precheck_step(work->data);
}

static void precheck_migration_files(struct migration_facts *f)
{
	const Gantry__DomainSpec *spec = f->check->spec;

	if (spec_is_direct_kernel_boot(spec)) {
		add_file_to_migration_precheck(f->reply, spec->kernel);
		add_file_to_migration_precheck(f->reply, spec->ramdisk);
	}
	add_file_to_migration_precheck(f->reply, spec->firmware);
	for (size_t i = 0; i < spec->n_disks; i++)
		if (*spec->disks[i]->pool == '\0')
			add_file_to_migration_precheck(f->reply, spec->disks[i]->path);
	if (f->reply->n_files == 0)
		return;
	f->files.data = f;
	f->pending++;
	if (uv_queue_work(f->host->loop, &f->files, stat_migration_precheck_files, on_migration_files_checked) < 0)
		f->pending--;
}

/* ---- bridges */

static void add_bridge_to_migration_precheck(struct migration_facts *f, const Gantry__Nic *nic)
{
	char name[NETWORK_IFNAME_BYTES];
	Gantry__BridgeFact *fact;

	if (!host_resolve_bridge(f->host, nic, name))
		return;
	for (size_t i = 0; i < f->reply->n_bridges; i++)
		if (strcmp(f->reply->bridges[i]->name, name) == 0)
			return;
	fact = PB_NEW(Gantry__BridgeFact, gantry__bridge_fact__init);
	pb_set_string(&fact->name, name);
	fact->network = str_printf("%s%s%s", nic->bridge, *nic->vlan ? " vlan=" : "", nic->vlan);
	fact->found = host_prepare_bridge_for_probe(f->host, nic);
	fact->silent = host_beacons_is_bridge_silent(f->host, name);
	PB_APPEND(f->reply, bridges, fact);
}

static void observe_bridge_uplinks(struct migration_facts *f)
{
	struct link_table links;

	if (link_table_read(&links, NULL) < 0)
		return;
	for (size_t i = 0; i < f->reply->n_bridges; i++)
		f->reply->bridges[i]->no_uplink = !link_table_has_working_uplink(&links, f->reply->bridges[i]->name);
	free(links.links);
}

static void end_l2_probes(struct migration_facts *f)
{
	uv_timer_stop(&f->marks);
	for (size_t i = 0; f->sockets && i < f->reply->n_bridges; i++)
		if (f->sockets[i] >= 0)
			close(f->sockets[i]);
	free(TAKE_PTR(f->sockets));
	if (!f->awaits_marks)
		return;
	f->awaits_marks = false;
	finish_migration_precheck_step(f);
}

static void on_precheck_l2_probe_tick(uv_timer_t *timer)
{
	struct migration_facts *f = timer->data;
	const int most = f->check->incoming ? L2_PROBE_AWAITED : f->dry_run ? L2_PROBE_SENT : L2_PROBE_SENT_MAX;
	bool open = false;

	for (size_t i = 0; i < f->reply->n_bridges; i++) {
		Gantry__BridgeFact *b = f->reply->bridges[i];

		if (f->sockets[i] < 0)
			continue;
		if (f->check->incoming)
			b->heard |= l2_probe_was_received(f->sockets[i], f->check->segment.data);
		else
			(void)l2_probe_send(f->sockets[i], 0, f->check->segment.data, 0, NULL);
		/* Without an uplink nothing can arrive. */
		open |= !b->heard && !b->no_uplink;
	}
	if (!open || ++f->marked == most)
		end_l2_probes(f);
}

/* Each host has a default bridge of its own: the hosts only have to be connected. */
static void precheck_migration_bridges(struct migration_facts *f)
{
	const Gantry__DomainSpec *spec = f->check->spec;

	for (size_t i = 0; i < spec->n_nics && !spec->isolated; i++)
		add_bridge_to_migration_precheck(f, spec->nics[i]);
	if (f->reply->n_bridges == 0 || f->check->segment.len != L2_PROBE_TOKEN_BYTES)
		return;
	observe_bridge_uplinks(f);
	f->sockets = mem_alloc(f->reply->n_bridges * sizeof(*f->sockets));
	for (size_t i = 0; i < f->reply->n_bridges; i++)
		f->sockets[i] = l2_probe_open(f->reply->bridges[i]->name, NULL);
	f->awaits_marks = f->dry_run || f->check->incoming;
	f->pending += f->awaits_marks;
	uv_timer_start(&f->marks, on_precheck_l2_probe_tick, f->check->incoming ? L2_PROBE_EVERY_MS : 0,
		       L2_PROBE_EVERY_MS);
}

/* ---- certificate */

static void read_host_cert_validity(struct migration_facts *f)
{
	Gantry__Certificate *cert = f->host->tls ? pki_describe_file(f->host->tls->cert_path) : NULL;

	if (!cert)
		return;
	f->reply->certificate_from_ms = cert->not_before_ms;
	f->reply->certificate_until_ms = cert->not_after_ms;
	gantry__certificate__free_unpacked(cert, NULL);
}

/* ---- devices: whatever prevents QEMU from migrating them */

static void on_migration_blockers(void *data, int rc, json_t *ret, const struct err *err)
{
	struct migration_facts *f = data;
	const json_t *reasons = json_object_get(ret, "blocked-reasons"); /* no text: nothing blocks the migration */
	size_t i;
	json_t *reason;

	if (rc == 0) {
		json_array_foreach (reasons, i, reason)
			if (json_is_string(reason))
				pb_string_append(&f->reply->blockers, &f->reply->n_blockers, json_string_value(reason));
	}
	finish_migration_precheck_step(f);
}

static void query_migration_blockers(struct migration_facts *f)
{
	const struct domain *d = host_find_domain(f->host, f->check->spec->uuid);
	struct qmp *qmp = domain_qmp(d);

	if (f->check->incoming || !qmp)
		return;
	f->pending++;
	if (qmp_execute(qmp, "query-migrate", NULL, on_migration_blockers, f) < 0)
		f->pending--;
}

/* ---- prediction */

static void set_migration_prediction_error(struct migration_facts *f, const char *why)
{
	if (*f->reply->no_prediction == '\0')
		pb_set_string(&f->reply->no_prediction, why);
}

static void on_dirty_rate_measured(void *data, int rc, const struct err *err)
{
	struct migration_facts *f = data;

	f->measured = rc == 0;
	if (rc < 0)
		set_migration_prediction_error(f, err->text);
	finish_migration_precheck_step(f);
}

static void on_bandwidth_measured(void *data, int rc, uint64_t bytes_per_s, const struct err *err)
{
	struct migration_facts *f = data;

	f->bytes_per_s = bytes_per_s;
	if (rc < 0)
		set_migration_prediction_error(f, err->text);
	finish_migration_precheck_step(f);
}

static void start_migration_prediction(struct migration_facts *f)
{
	struct err err;
	int rc;

	f->pending++;
	rc = dirty_rate_measure(f->host, f->check->spec->uuid, on_dirty_rate_measured, f, &err);
	if (rc < 0)
		on_dirty_rate_measured(f, rc, &err);
	if (f->check->bandwidth_bytes_per_s != 0) {
		f->bytes_per_s = f->check->bandwidth_bytes_per_s;
		return;
	}
	f->pending++;
	if (!f->host->tls)
		rc = err_set(&err, ENOENT, "this host has no certificate of the cluster yet");
	else
		rc = bandwidth_probe_start(f->host->loop, f->host->tls, f->check->peer_host, f->check->peer_address,
					   PORT_MIGRATION, on_bandwidth_measured, f, &err);
	if (rc < 0)
		on_bandwidth_measured(f, rc, 0, &err);
}

/* One part stays open, for the caller to finish. */
static struct migration_facts *collect_migration_facts(struct host *h, const Gantry__MigrationCheck *check,
						       bool dry_run)
{
	struct migration_facts *f = mem_alloc(sizeof(*f));

	*f = (struct migration_facts){.host = h, .check = pb_clone(check), .dry_run = dry_run, .pending = 1};
	f->reply = PB_NEW(Gantry__MigrationChecked, gantry__migration_checked__init);
	f->reply->clock_ms = clock_wall_ms();
	uv_timer_init(h->loop, &f->marks);
	f->marks.data = f;
	read_host_cert_validity(f);
	precheck_migration_files(f);
	precheck_migration_bridges(f);
	query_migration_blockers(f);
	return f;
}

struct migration_facts *migration_facts_new(struct host *h, const Gantry__MigrationGoal *goal)
{
	Gantry__MigrationCheck check = GANTRY__MIGRATION_CHECK__INIT;
	uint8_t mark[SHA256_DIGEST_LENGTH];
	struct migration_facts *f;

	/* Both hosts know the task's token, which the guests in the network must not learn. */
	SHA256(goal->task->token.data, goal->task->token.len, mark);
	check.segment = (ProtobufCBinaryData){L2_PROBE_TOKEN_BYTES, mark};
	check.spec = goal->spec;
	check.incoming = goal->incoming;
	f = collect_migration_facts(h, &check, false);
	finish_migration_precheck_step(f);
	return f;
}

const Gantry__MigrationChecked *migration_facts_get(const struct migration_facts *f)
{
	return f->pending == 0 ? f->reply : NULL;
}

struct migration_facts *migration_facts_free(struct migration_facts *f)
{
	if (!f)
		return NULL;
	f->freed = true;
	f->pending++;
	end_l2_probes(f);
	finish_migration_precheck_step(f);
	return NULL;
}

int migration_facts_run_precheck(struct client *c, const Gantry__MigrationCheck *check, struct err *err)
{
	struct host *h = c->host;
	struct migration_facts *f;

	if (!check->spec || !check->options)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "a check without the domain's specification");
	if (c->checks[CHECK_MIGRATION] || h->n_checks >= LIMIT_AGENT_CHECKS)
		return err_set_status(err, EAGAIN, STATUS(RETRY), "host '%s' is busy with other checks: try again",
				      h->conf.name);
	f = collect_migration_facts(h, check, true);
	client_register_pending_check(c, &f->base, CHECK_MIGRATION);
	h->n_checks++;
	if (check->predict && !check->incoming)
		start_migration_prediction(f);
	finish_migration_precheck_step(f);
	return 0;
}
