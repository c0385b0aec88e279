#include "agent/daemon/migration/guest_measure.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "migrate/prediction.h"

#define MIB (UINT64_C(1) << 20)
#define GIB_OF(bytes) ((bytes) >> 30)
#define EMPTY_BYTES (1u << 20)
#define PERIODS 2
#define ASK_EVERY_MS 100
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
#define LOOK_EVERY_MS 5000

static const unsigned period_s[PERIODS] = {1, 3};

struct measured {
	uint64_t at_ms; /* monotonic; 0: never */
	struct dirty_curve writes;
	bool now; /* a measurement is in progress */
};

const struct domain_part guest_measure_part = {.size = sizeof(struct measured)};

DOMAIN_PART_DATA(struct measured, measured, guest_measure)

struct measure {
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

static void guest_measure_closed(uv_handle_t *handle)
{
	struct measure *m = handle->data;

	free(m->uuid);
	free(m);
}

/* Includes the balloon: a migration checks that memory too. */
static uint64_t guest_measure_memory(const struct domain *d)
{
	return d->spec->max_memory_bytes > d->spec->memory_bytes ? d->spec->max_memory_bytes : d->spec->memory_bytes;
}

/* Resident memory of QEMU: pages that the guest has never touched do not count, and no migration sends them. */
static uint64_t guest_measure_touched(const struct domain *d)
{
	uint64_t memory = guest_measure_memory(d);
	_cleanup_free_ char *path = d->qemu ? str_printf("/proc/%d/statm", (int)qemu_process_pid(d->qemu)) : NULL;
	FILE *f = path ? fopen(path, "re") : NULL;
	uint64_t pages = 0;

	if (!f)
		return memory;
	if (fscanf(f, "%*u %" SCNu64, &pages) != 1)
		pages = 0;
	fclose(f);
	pages *= (uint64_t)sysconf(_SC_PAGESIZE);
	return pages != 0 && pages < memory ? pages : memory;
}

static void guest_measure_end(struct measure *m, int rc, const struct err *err)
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
	uv_close((uv_handle_t *)&m->timer, guest_measure_closed);
}

static void guest_measure_on_result(void *data, int rc, json_t *ret, const struct err *err);

static void guest_measure_execute(struct measure *m, const char *command, json_t *args, qmp_reply_cb cb)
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
		guest_measure_end(m, err_set(&err, -rc, "its QEMU does not answer"), &err);
}

static void guest_measure_ask(uv_timer_t *timer)
{
	guest_measure_execute(timer->data, "query-dirty-rate", NULL, guest_measure_on_result);
}

static void guest_measure_on_started(void *data, int rc, json_t *ret, const struct err *err)
{
	struct measure *m = data;

	if (rc < 0) {
		guest_measure_end(m, rc, err);
		return;
	}
	m->period_began_ms = host_now_ms(m->host);
	uv_timer_start(&m->timer, guest_measure_ask, period_s[m->at] * 1000, 0);
}

static void guest_measure_period(struct measure *m)
{
	uint64_t gib = GIB_OF(m->memory_bytes), samples = SAMPLES_ALL / (gib != 0 ? gib : 1);

	samples = samples > SAMPLES_MOST ? SAMPLES_MOST : samples < SAMPLES_LEAST ? SAMPLES_LEAST : samples;
	/* Never dirty-bitmap: it crashes QEMU 7.2 without KVM. */
	guest_measure_execute(m, "calc-dirty-rate",
			      json_pack("{s:i, s:I, s:s}", "calc-time", (int)period_s[m->at], "sample-pages",
					(json_int_t)samples, "mode", "page-sampling"),
			      guest_measure_on_started);
}

static void guest_measure_on_result(void *data, int rc, json_t *ret, const struct err *err)
{
	struct measure *m = data;
	const char *status = json_string_value(json_object_get(ret, "status"));
	uint64_t since_ms = host_now_ms(m->host) - m->period_began_ms;
	struct err late;

	if (rc < 0) {
		guest_measure_end(m, rc, err);
	} else if (status && strcmp(status, "measured") == 0) {
		double seconds = period_s[m->at], mib = (double)json_integer_value(json_object_get(ret, "dirty-rate"));
		m->points[m->at] = (struct dirty_point){seconds, mib * MIB * seconds};
		if (++m->at < PERIODS)
			guest_measure_period(m);
		else
			guest_measure_end(m, 0, NULL);
	} else if (since_ms > period_s[m->at] * 1000 + LATE_MS) {
		guest_measure_end(m, err_set(&late, ETIMEDOUT, "QEMU does not complete its measurement"), &late);
	} else {
		uv_timer_start(&m->timer, guest_measure_ask, ASK_EVERY_MS, 0);
	}
}

/* QEMU runs one measurement at a time. The previous one always ends. */
static void guest_measure_begin(uv_timer_t *timer)
{
	struct measure *m = timer->data;
	struct domain *d = host_find_domain(m->host, m->uuid);

	if (d && measured(d)->now) {
		uv_timer_start(timer, guest_measure_begin, ASK_EVERY_MS, 0);
		return;
	}
	if (d &&
	    d->life.actual == ACTUAL_PAUSED) { /* a paused guest writes nothing, and its last measurement stays valid */
		guest_measure_end(m, 0, NULL);
		return;
	}
	m->begun = d != NULL;
	if (d)
		measured(d)->now = true;
	guest_measure_period(m);
}

int guest_measure(struct host *h, const char *uuid, guest_measure_cb cb, void *data, struct err *err)
{
	const struct domain *d = host_find_domain(h, uuid);
	struct measure *m;

	if (!d || !d->spec || !domain_qmp(d))
		return err_set(err, ENOTCONN, "it does not run here");
	if (d->spec->memory_bytes < LEAST_BYTES)
		return err_set(
			err, ERANGE,
			"guests with less than 128 MiB are not measured, because they migrate almost immediately");
	m = mem_alloc(sizeof(*m));
	*m = (struct measure){
		.host = h, .uuid = str_dup(uuid), .memory_bytes = guest_measure_memory(d), .cb = cb, .data = data};
	uv_timer_init(h->loop, &m->timer);
	m->timer.data = m;
	uv_timer_start(&m->timer, guest_measure_begin, 0, 0);
	return 0;
}

/* ---- periodic measurements ---- */

static bool guest_measure_is_of_this_run(const struct domain *d)
{
	return measured(d)->at_ms > d->run_at_ms;
}

static bool guest_measure_is_due(const struct domain *d, uint64_t now)
{
	if (d->life.actual != ACTUAL_RUNNING || d->life.run.task_id != 0 || !d->spec ||
	    d->spec->memory_bytes < LEAST_BYTES || d->run_at_ms == 0)
		return false;
	return guest_measure_is_of_this_run(d) ? now - measured(d)->at_ms >= DUE_AGAIN_MS
					       : now - d->run_at_ms >= DUE_FIRST_MS;
}

void guest_measure_tick(struct host *h)
{
	uint64_t now = host_now_ms(h);
	struct domain *next = NULL;

	if (now < h->measure_at_ms)
		return;
	h->measure_at_ms = now + LOOK_EVERY_MS;
	for (struct domain *d = h->domains; d; d = d->next) {
		if (measured(d)->now)
			return;
		if (guest_measure_is_due(d, now) && (!next || measured(d)->at_ms < measured(next)->at_ms))
			next = d;
	}
	if (next)
		(void)guest_measure(h, next->uuid, NULL, NULL, NULL);
}

/* How fast this host processes memory that was never written to, as QEMU does on both sides: mostly the kernel's time
 * for each page. */
static uint64_t guest_measure_empty_rate(void)
{
	uint64_t began = uv_hrtime(), ns, sum = 0;
	const volatile uint64_t *words =
		mmap(NULL, EMPTY_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	if (words == MAP_FAILED)
		return 0;
	for (size_t i = 0; i < EMPTY_BYTES / sizeof(*words); i++)
		sum |= words[i];
	munmap((void *)words, EMPTY_BYTES);
	ns = uv_hrtime() - began;
	return sum == 0 && ns != 0 ? (uint64_t)((double)EMPTY_BYTES * 1e9 / (double)ns) : 0;
}

bool guest_measure_is_full(const struct domain *d)
{
	return guest_measure_touched(d) >= guest_measure_memory(d) / 10 * 9;
}

Gantry__MigrationPrediction *guest_measure_predict(const struct domain *d, uint64_t bytes_per_s, uint64_t limit,
						   const Gantry__MigrationOptions *options)
{
	/* Several channels and post-copy exclude each other; in `direct` mode there is always one. */
	bool several = options && options->channels > 1 && options->plane != GANTRY__DATA_PLANE__DATA_PLANE_DIRECT;
	bool post_copy = !several && (!options || options->post_copy != GANTRY__POST_COPY__POST_COPY_NEVER);
	struct prediction_input in = {.bytes_per_s = limit != 0 && limit < bytes_per_s ? limit : bytes_per_s};

	if (d->life.actual != ACTUAL_PAUSED && !guest_measure_is_of_this_run(d))
		return NULL;
	if (d->life.actual != ACTUAL_PAUSED)
		in.curve = measured(d)->writes;
	in.copy_bytes = guest_measure_touched(d);
	in.empty_bytes = guest_measure_memory(d) - in.copy_bytes;
	in.empty_bytes_per_s = guest_measure_empty_rate();
	in.limits = (struct convergence_limits){.post_copy = post_copy, .auto_converge = !post_copy};
	if (options) {
		in.offline = options->offline;
		in.limits.max_downtime_ms = options->max_downtime_ms;
		in.limits.deadline_ms = options->deadline_ms;
		in.limits.max_pause_ms = options->max_pause_ms;
	}
	return prediction_make(&in);
}
