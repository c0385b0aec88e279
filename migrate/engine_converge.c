/* Follows the progress of the source's QEMU, and acts if a migration does not complete by itself (convergence.h
 * decides). */
#include <inttypes.h>
#include <string.h>

#include "hypervisor/qemu/qemu_migration.h"
#include "migrate/engine_internal.h"
#include "lib/pb/pb.h"

#define THROTTLE_NONE 1	      /* per cent: the lowest value, which has no effect */
#define LIMIT_MOST_MS 2000000 /* QEMU's maximum for downtime-limit */
#define REST_BYTES (1 << 20)
#define PROGRESS_MS 500
#define ROUND_POLL_MS 5
#define STATS_QUERIES_MAX 50

static uint64_t get_json_number(json_t *object, const char *key)
{
	json_t *value = json_object_get(object, key);

	return json_is_number(value) ? (uint64_t)json_number_value(value) : 0;
}

static void begin_convergence(struct engine *en)
{
	const Gantry__MigrationOptions *o = en->goal->task->options;
	uint64_t spent_ms = uv_now(en->loop) - en->started_ms; /* space was made on the destination meanwhile */
	struct convergence_limits limits = {
		.max_downtime_ms = o->max_downtime_ms,
		.deadline_ms = o->deadline_ms > spent_ms ? o->deadline_ms - spent_ms : o->deadline_ms != 0,
		.max_pause_ms = o->max_pause_ms,
		.post_copy = engine__can_post_copy(en),
		.auto_converge = !engine__can_post_copy(en),
	};

	convergence_init(&en->convergence, &limits);
	/* A small share of the allowed downtime: a guest that dirties little reaches it after a short round or two. */
	en->limit_ms = en->convergence.limits.max_downtime_ms / CONVERGENCE_FIRST_PART;
	if (!en->limit_ms)
		en->limit_ms = 1;
}

static void set_migration_parameter(struct engine *en, const char *name, uint64_t value)
{
	engine__send_qmp(en, "migrate-set-parameters", json_pack("{s:I}", name, (json_int_t)value), NULL);
}

static uint64_t effective_migration_bandwidth(const struct engine *en)
{
	return en->goal->bandwidth_bytes_per_s ? en->goal->bandwidth_bytes_per_s : QEMU_MIGRATION_UNLIMITED_BYTES_PER_S;
}

void engine_set_migration_bandwidth(struct engine *en, uint64_t bytes_per_s)
{
	bool changed = en->goal->bandwidth_bytes_per_s != bytes_per_s;

	en->goal->bandwidth_bytes_per_s = bytes_per_s;
	if (changed && en->state == ENGINE_MIRRORING)
		engine_disks__set_mirror_speed(en);
	if (!changed || engine__is_incoming_migration(en) || en->state < ENGINE_COPYING || en->state > ENGINE_POST_COPY)
		return;
	set_migration_parameter(en, "max-bandwidth", effective_migration_bandwidth(en));
	set_migration_parameter(en, "max-postcopy-bandwidth", effective_migration_bandwidth(en));
}

json_t *engine_converge__init_get_qmp_params(struct engine *en)
{
	uint64_t rate = effective_migration_bandwidth(en);

	begin_convergence(en);
	return json_pack("{s:i, s:I, s:I, s:I, s:i, s:i}", "multifd-channels",
			 en->way == MODE_MULTIFD ? (int)en->n_channels - 1 : 2, "max-bandwidth", (json_int_t)rate,
			 "max-postcopy-bandwidth", (json_int_t)rate, "downtime-limit", (json_int_t)en->limit_ms,
			 "cpu-throttle-initial", THROTTLE_NONE, "max-cpu-throttle", THROTTLE_NONE);
}

/* QEMU sends bitmaps while the guest is paused, which takes hardly any time. But until then it counts each bit as a
 * byte that remains. If the guest is idle, QEMU's rate is low, and so is the number of bytes that may remain: it would
 * never be paused. So the limit is raised, but not before the memory is copied: with a higher rate, much more may
 * remain. */
static uint64_t downtime_limit_with_dirty_bitmaps(const struct engine *en, uint64_t limit_ms, uint64_t qemu_rate)
{
	uint64_t more_ms = qemu_rate ? en->bitmap_bits * 2000 / qemu_rate : 0;

	if (en->progress.remaining_bytes > REST_BYTES)
		return limit_ms;
	return limit_ms + more_ms < LIMIT_MOST_MS ? limit_ms + more_ms : LIMIT_MOST_MS;
}

static void apply_convergence_action(struct engine *en, const struct convergence_decision *a, uint64_t qemu_rate)
{
	uint64_t limit_ms = downtime_limit_with_dirty_bitmaps(en, a->limit_ms, qemu_rate);

	if (limit_ms != en->limit_ms)
		set_migration_parameter(en, "downtime-limit", limit_ms);
	en->limit_ms = limit_ms;
	if (a->text[0])
		engine__set_progress_message(en, "%s", a->text);
	en->progress.expected_ms = a->expected_ms;
	if (a->action == CONVERGENCE_POST_COPY) {
		en->post_copy_requested = true;
		engine_flow_control__end(en);
		engine_stream__set_socket_buffers(en);
		engine__send_qmp(en, "migrate-start-postcopy", NULL, NULL);
	} else if (a->action == CONVERGENCE_THROTTLE) {
		engine__send_qmp(en, "migrate-set-parameters",
				 json_pack("{s:i, s:b, s:i, s:i}", "cpu-throttle-increment", CONVERGENCE_THROTTLE_STEP,
					   "cpu-throttle-tailslow", 1, "throttle-trigger-threshold",
					   CONVERGENCE_THROTTLE_DIRTY, "max-cpu-throttle", CONVERGENCE_THROTTLE_MAX),
				 NULL);
	} else if (a->action == CONVERGENCE_GIVE_UP) {
		engine__fail_migration(en, "%s", a->text);
	}
}

static uint64_t parse_qemu_transfer_rate(json_t *ram)
{
	return (uint64_t)(json_number_value(json_object_get(ram, "mbps")) * 1e6 / 8);
}

/* With a limit, rounds and the memory that follows in post-copy take as long as the limit makes them, however fast the
 * network is. */
static uint64_t cap_rate_to_bandwidth(const struct engine *en, uint64_t rate)
{
	return rate < effective_migration_bandwidth(en) ? rate : effective_migration_bandwidth(en);
}

static void record_migration_transfer_rate(struct engine *en, json_t *ram)
{
	const struct pace_sample sample = {
		.elapsed_ms = uv_now(en->loop) - en->copying_ms,
		.round = en->progress.round,
		.data_bytes = get_json_number(ram, "normal-bytes"),
		.zero_bytes = get_json_number(ram, "duplicate") * get_json_number(ram, "page-size"),
		.written_bytes = get_json_number(ram, "transferred"),
		.sent_bytes = engine_channels__ram_stream_bytes(en),
		.busy_ns = engine_channels__busy_ns(en),
		.by_qemu = en->direct,
		.qemu_rate = parse_qemu_transfer_rate(ram),
	};

	pace_update_migration_rates(&en->pace, &sample);
}

static void run_convergence_step(struct engine *en, json_t *ram)
{
	struct convergence_decision reply;
	struct convergence_sample sample = {
		.elapsed_ms = uv_now(en->loop) - en->copying_ms,
		.round = en->progress.round,
		.remaining_bytes = en->progress.remaining_bytes,
		.copied_bytes = (get_json_number(ram, "normal") + get_json_number(ram, "duplicate")) *
				get_json_number(ram, "page-size"),
		.dirty_rate = en->progress.dirty_rate_bytes_per_s,
		.true_rate = cap_rate_to_bandwidth(en, en->pace.data_rate),
		.memory_rate = en->pace.memory_rate,
		.qemu_rate = parse_qemu_transfer_rate(ram),
		.buffered_bytes = engine_channels__buffered_bytes(en),
	};

	convergence_decide_next_action(&en->convergence, &sample, &reply);
	apply_convergence_action(en, &reply, sample.qemu_rate);
}

static void record_migration_progress(struct engine *en, int rc, json_t *ret)
{
	json_t *ram = json_object_get(ret, "ram");
	const char *status = json_string_value(json_object_get(ret, "status"));
	Gantry__MigrationRound round = GANTRY__MIGRATION_ROUND__INIT;

	if (rc == 0 && en->post_copy && status && !strcmp(status, "completed"))
		engine_converge__on_qemu_completed(en);
	if (rc < 0 || !ram || en->state > ENGINE_POST_COPY)
		return;
	en->progress.remaining_bytes = get_json_number(ram, "remaining");
	en->progress.total_bytes = get_json_number(ram, "total");
	en->qemu_bytes = get_json_number(ram, "transferred");
	en->progress.dirty_rate_bytes_per_s =
		get_json_number(ram, "dirty-pages-rate") * get_json_number(ram, "page-size");
	en->progress.round = en->figures.rounds = (uint32_t)get_json_number(ram, "dirty-sync-count");
	record_migration_transfer_rate(en, ram);
	if (en->state == ENGINE_COPYING && !en->post_copy_requested)
		run_convergence_step(en, ram);
	if (en->state != ENGINE_COPYING && en->state != ENGINE_POST_COPY)
		return;
	round.round = en->progress.round;
	round.remaining_bytes = en->progress.remaining_bytes;
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_ROUND, &round);
}

static void on_migration_progress(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	en->querying_progress = false;
	record_migration_progress(en, rc, ret);
	en->side->on_ended(en); /* it may have waited for these figures */
}

void engine_converge__poll_progress(struct engine *en)
{
	if (en->querying_progress)
		return;
	en->requested_ms = uv_now(en->loop);
	en->querying_progress = true;
	engine__send_qmp(en, "query-migrate", NULL, on_migration_progress);
}

static void on_migration_poll_timer(uv_timer_t *timer)
{
	struct engine *en = timer->data;

	if (en->state == ENGINE_COPYING)
		engine_converge__poll_progress(en);
}

void engine_converge__on_precopy_round(struct engine *en)
{
	uv_timer_start(&en->poll_timer, on_migration_poll_timer, ROUND_POLL_MS, 0);
}

void engine_converge__on_guest_paused(struct engine *en)
{
	uv_timer_stop(&en->poll_timer);
	engine_flow_control__end(en);
}

void engine_converge__tick(struct engine *en)
{
	bool copying = (en->state >= ENGINE_COPYING && en->state <= ENGINE_SWITCHING) || en->state == ENGINE_POST_COPY;

	if (copying && uv_now(en->loop) - en->requested_ms >= PROGRESS_MS)
		engine_converge__poll_progress(en);
}

uint64_t engine_converge__measured_bandwidth(const struct engine *en)
{
	uint64_t rate = engine_channels__transfer_rate(en), memory = en->pace.memory_rate;

	if (en->pace.zeros_until)
		return en->pace.data_rate;
	/* If QEMU reads the guest's memory more slowly than the network accepts it, the next migration will be as
	 * slow. */
	return memory && !en->goal->bandwidth_bytes_per_s && memory < rate ? memory : rate;
}

static void on_final_migration_stats(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	Gantry__MigrationSourceFigures figures = GANTRY__MIGRATION_SOURCE_FIGURES__INIT;

	if (rc < 0 || en->state > ENGINE_POST_COPY)
		return;
	/* QEMU reports `completed` a moment before its figures are complete. */
	if (!get_json_number(ret, "total-time") && en->figures_requested++ < STATS_QUERIES_MAX) {
		engine_converge__query_final_stats(en);
		return;
	}
	en->figures.active_ms = figures.active_ms = get_json_number(ret, "total-time");
	en->figures.rounds = figures.rounds =
		(uint32_t)get_json_number(json_object_get(ret, "ram"), "dirty-sync-count");
	en->qemu_bytes = get_json_number(json_object_get(ret, "ram"), "transferred");
	figures.transferred_bytes = engine_channels__ram_stream_bytes(en);
	figures.way_bytes_per_s = engine_converge__measured_bandwidth(en);
	/* QEMU's own figure is the mean of the whole migration. It does not show the speed of the connection while it
	 * was limited, nor if there were many zeros: then it counts only if data were sent between two samples. */
	if (en->direct && !en->post_copy && !en->goal->bandwidth_bytes_per_s &&
	    (!en->pace.zeros_until || !figures.way_bytes_per_s))
		figures.way_bytes_per_s = parse_qemu_transfer_rate(json_object_get(ret, "ram"));
	figures.prediction = en->figures.prediction;
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_FIGURES, &figures);
}

void engine_converge__query_final_stats(struct engine *en)
{
	engine__send_qmp(en, "query-migrate", NULL, on_final_migration_stats);
}

void engine_converge__on_qemu_completed(struct engine *en)
{
	en->qemu_completed = true;
	if (en->state == ENGINE_POST_COPY && !en->figures_requested)
		engine_converge__query_final_stats(en);
}
