#include "agent/daemon/migration/dirty_rate.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "agent/daemon/domain/domain_run.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "migrate/prediction.h"

#define MIB (UINT64_C(1) << 20)
#define GIB_OF(bytes) ((bytes) >> 30)
#define EMPTY_BYTES (1u << 20)
#define PERIODS 2
#define QUERY_EVERY_MS 100
#define LATE_MS                                                                                                        \
	7000 /* after the measured period itself: QEMU reads its samples first, and memory that was never touched is   \
		slow   \ */
#define LEAST_BYTES (128 * MIB) /* QEMU does not sample smaller guests */
/* Samples per GiB, so that a small guest is not judged by a handful: 512 is QEMU's default, at 4096 it reads 16 MiB. */
#define SAMPLES_LEAST 512
#define SAMPLES_MOST 4096
#define SAMPLES_ALL 32768
#define DUE_FIRST_MS 10000 /* after its start: a booting guest says nothing about its later behaviour */
#define DUE_AGAIN_MS 600000
#define POLL_MS 5000

static const unsigned period_s[PERIODS] = {1, 3};

struct dirty_rate_result {
	uint64_t at_ms; /* monotonic; 0: never */
	struct dirty_curve writes;
	bool now; /* a measurement is in progress */
};

const struct domain_part dirty_rate_measure_part = {.size = sizeof(struct dirty_rate_result)};

DOMAIN_PART_DATA(struct dirty_rate_result, measured, dirty_rate_measure)

struct dirty_rate_request {
	struct host *host;
	char *uuid;
	bool begun; /* this request has marked the domain as being measured */
	uint64_t memory_bytes, period_began_ms;
	struct dirty_point points[PERIODS];
	int at;
	uv_timer_t timer;
	guest_measure_cb cb; /* NULL: a periodic measurement */
	void *data;
};

static void on_dirty_rate_timer_closed(uv_handle_t *handle)
{
	struct dirty_rate_request *m = handle->data;

	free(m->uuid);
	free(m);
}

/* Includes the balloon: a migration checks that memory too. */
static uint64_t guest_max_memory_bytes(const struct domain *d)
{
	return d->spec->max_memory_bytes > d->spec->memory_bytes ? d->spec->max_memory_bytes : d->spec->memory_bytes;
}

uint64_t guest_resident_bytes(const struct domain *d)
{
	uint64_t memory = guest_max_memory_bytes(d), bytes = domain_run_memory_usage(d).data_bytes;

	return bytes != 0 && bytes < memory ? bytes : memory;
}

bool guest_memory_is_all_resident(const struct domain *d)
{
	return guest_resident_bytes(d) == guest_max_memory_bytes(d);
}

static void dirty_rate_finish(struct dirty_rate_request *m, int rc, const struct err *err)
{
	struct domain *d = host_find_domain(m->host, m->uuid);

	if (d && m->begun) {
		measured(d)->now = false;
		measured(d)->at_ms = host_now_ms(m->host);
		if (rc == 0)
			measured(d)->writes = dirty_curve_fit(m->points[0], m->points[1], m->memory_bytes);
	}
	if (m->cb)
		m->cb(m->data, rc, err);
	uv_close((uv_handle_t *)&m->timer, on_dirty_rate_timer_closed);
}

static void dirty_rate_on_result(void *data, int rc, json_t *ret, const struct err *err);

static void dirty_rate_send_qmp(struct dirty_rate_request *m, const char *command, json_t *args, qmp_reply_cb cb)
{
	struct qmp *qmp = domain_qmp(host_find_domain(m->host, m->uuid));
	struct err err;
	int rc;

	if (!qmp) {
		json_decref(args);
		rc = -ENOTCONN;
	} else {
		rc = qmp_execute(qmp, command, args, cb, m);
	}
	if (rc < 0)
		dirty_rate_finish(m, err_set(&err, -rc, "its QEMU does not answer"), &err);
}

static void dirty_rate_query(uv_timer_t *timer)
{
	dirty_rate_send_qmp(timer->data, "query-dirty-rate", NULL, dirty_rate_on_result);
}

static void dirty_rate_on_started(void *data, int rc, json_t *ret, const struct err *err)
{
	struct dirty_rate_request *m = data;

	if (rc < 0) {
		dirty_rate_finish(m, rc, err);
		return;
	}
	m->period_began_ms = host_now_ms(m->host);
	uv_timer_start(&m->timer, dirty_rate_query, period_s[m->at] * 1000, 0);
}

static void start_dirty_rate_sampling(struct dirty_rate_request *m)
{
	uint64_t gib = GIB_OF(m->memory_bytes), samples = SAMPLES_ALL / (gib != 0 ? gib : 1);

	samples = samples > SAMPLES_MOST ? SAMPLES_MOST : samples < SAMPLES_LEAST ? SAMPLES_LEAST : samples;
	/* Never dirty-bitmap: it crashes QEMU 7.2 without KVM. */
	dirty_rate_send_qmp(m, "calc-dirty-rate",
			    json_pack("{s:i, s:I, s:s}", "calc-time", (int)period_s[m->at], "sample-pages",
				      (json_int_t)samples, "mode", "page-sampling"),
			    dirty_rate_on_started);
}

static void dirty_rate_on_result(void *data, int rc, json_t *ret, const struct err *err)
{
	struct dirty_rate_request *m = data;
	const char *status = json_string_value(json_object_get(ret, "status"));
	uint64_t since_ms = host_now_ms(m->host) - m->period_began_ms;
	struct err late;

	if (rc < 0) {
		dirty_rate_finish(m, rc, err);
	} else if (status && strcmp(status, "measured") == 0) {
		double seconds = period_s[m->at], mib = (double)json_integer_value(json_object_get(ret, "dirty-rate"));
		m->points[m->at] = (struct dirty_point){seconds, mib * MIB * seconds};
		if (++m->at < PERIODS)
			start_dirty_rate_sampling(m);
		else
			dirty_rate_finish(m, 0, NULL);
	} else if (since_ms > period_s[m->at] * 1000 + LATE_MS) {
		dirty_rate_finish(m, err_set(&late, ETIMEDOUT, "QEMU does not complete its measurement"), &late);
	} else {
		uv_timer_start(&m->timer, dirty_rate_query, QUERY_EVERY_MS, 0);
	}
}

/* QEMU runs one measurement at a time. The previous one always ends. */
static void dirty_rate_begin(uv_timer_t *timer)
{
	struct dirty_rate_request *m = timer->data;
	struct domain *d = host_find_domain(m->host, m->uuid);

	if (d && measured(d)->now) {
		uv_timer_start(timer, dirty_rate_begin, QUERY_EVERY_MS, 0);
		return;
	}
	if (d &&
	    d->life.actual == ACTUAL_PAUSED) { /* a paused guest writes nothing, and its last measurement stays valid */
		dirty_rate_finish(m, 0, NULL);
		return;
	}
	m->begun = d != NULL;
	if (d)
		measured(d)->now = true;
	start_dirty_rate_sampling(m);
}

/* Reading a hole in shared memory allocates it, maybe as a transparent huge page, so the samples would take back what
 * the guest has returned. Huge pages are reserved anyway, and a paused guest is not sampled. */
static bool sampling_allocates_memory(const struct domain *d)
{
	return (d->run->shared_memory || d->spec->n_shares) && !d->spec->huge_pages &&
	       d->life.actual != ACTUAL_PAUSED && !guest_memory_is_all_resident(d);
}

int dirty_rate_measure(struct host *h, const char *uuid, guest_measure_cb cb, void *data, struct err *err)
{
	const struct domain *d = host_find_domain(h, uuid);
	struct dirty_rate_request *m;

	if (!d || !d->spec || !domain_qmp(d))
		return err_set(err, ENOTCONN, "it does not run here");
	if (d->spec->memory_bytes < LEAST_BYTES)
		return err_set(
			err, ERANGE,
			"guests with less than 128 MiB are not measured, because they migrate almost immediately");
	if (sampling_allocates_memory(d))
		return err_set(err, ENOTSUP, "a measurement would allocate the free pages of its shared memory");
	m = mem_alloc(sizeof(*m));
	*m = (struct dirty_rate_request){
		.host = h, .uuid = str_dup(uuid), .memory_bytes = guest_max_memory_bytes(d), .cb = cb, .data = data};
	uv_timer_init(h->loop, &m->timer);
	m->timer.data = m;
	uv_timer_start(&m->timer, dirty_rate_begin, 0, 0);
	return 0;
}

/* ---- periodic measurements ---- */

static bool is_dirty_rate_known_since_start(const struct domain *d)
{
	return measured(d)->at_ms > d->run_at_ms;
}

static bool dirty_rate_is_due(const struct domain *d, uint64_t now)
{
	if (d->life.actual != ACTUAL_RUNNING || d->life.run.task_id != 0 || !d->spec ||
	    d->spec->memory_bytes < LEAST_BYTES || d->run_at_ms == 0)
		return false;
	return is_dirty_rate_known_since_start(d) ? now - measured(d)->at_ms >= DUE_AGAIN_MS
						  : now - d->run_at_ms >= DUE_FIRST_MS;
}

void dirty_rate_measure_next_guest(struct host *h)
{
	uint64_t now = host_now_ms(h);
	struct domain *next = NULL;

	if (now < h->measure_at_ms)
		return;
	h->measure_at_ms = now + POLL_MS;
	for (struct domain *d = h->domains; d; d = d->next) {
		if (measured(d)->now)
			return;
		if (dirty_rate_is_due(d, now) && (!next || measured(d)->at_ms < measured(next)->at_ms) &&
		    !sampling_allocates_memory(d))
			next = d;
	}
	if (next)
		(void)dirty_rate_measure(h, next->uuid, NULL, NULL, NULL);
}

/* How fast this host processes memory that was never written to, as QEMU does on both sides: mostly the kernel's time
 * for each page. */
static uint64_t benchmark_zero_page_scan(void)
{
	uint64_t began = uv_hrtime(), ns, sum = 0;
	const volatile uint64_t *qwords =
		mmap(NULL, EMPTY_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	if (qwords == MAP_FAILED)
		return 0;
	for (size_t i = 0; i < EMPTY_BYTES / sizeof(*qwords); i++)
		sum |= qwords[i];
	munmap((void *)qwords, EMPTY_BYTES);
	ns = uv_hrtime() - began;
	return sum == 0 && ns != 0 ? (uint64_t)((double)EMPTY_BYTES * 1e9 / (double)ns) : 0;
}

bool guest_memory_is_mostly_resident(const struct domain *d)
{
	return guest_resident_bytes(d) >= guest_max_memory_bytes(d) / 10 * 9;
}

Gantry__MigrationPrediction *dirty_rate_predict_migration(const struct domain *d, uint64_t bytes_per_s, uint64_t limit,
							  const Gantry__MigrationOptions *options, struct err *err)
{
	/* Several channels and post-copy exclude each other; in `direct` mode there is always one. */
	bool several = options && options->channels > 1 && options->plane != GANTRY__DATA_PLANE__DATA_PLANE_DIRECT;
	bool post_copy = !several && options && options->post_copy == GANTRY__POST_COPY__POST_COPY_ALLOW;
	struct prediction_input in = {.bytes_per_s = limit != 0 && limit < bytes_per_s ? limit : bytes_per_s};

	if (d->life.actual != ACTUAL_PAUSED && !is_dirty_rate_known_since_start(d)) {
		err_set(err, EAGAIN, "the guest was started or resumed during the measurement: try again");
		return NULL;
	}
	if (bytes_per_s == 0) {
		err_set(err, EAGAIN, "no data reached the destination during the measurement: check the network");
		return NULL;
	}
	if (d->life.actual != ACTUAL_PAUSED)
		in.curve = measured(d)->writes;
	in.copy_bytes = guest_resident_bytes(d);
	in.empty_bytes = guest_max_memory_bytes(d) - in.copy_bytes;
	in.empty_bytes_per_s = benchmark_zero_page_scan();
	in.limits = (struct convergence_limits){.post_copy = post_copy, .auto_converge = !post_copy};
	if (options) {
		in.offline = options->offline;
		in.limits.max_downtime_ms = options->max_downtime_ms;
		in.limits.deadline_ms = options->deadline_ms;
		in.limits.max_pause_ms = options->max_pause_ms;
	}
	Gantry__MigrationPrediction *prediction = prediction_simulate_migration(&in);
	auto latency_ms = storage_leases_latency_ms(d->leases);
	prediction->downtime_ms += latency_ms;
	prediction->total_ms += latency_ms;
	return prediction;
}
