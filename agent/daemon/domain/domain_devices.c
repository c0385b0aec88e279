#include "agent/daemon/domain/domain_devices.h"

#include <errno.h>
#include <string.h>
#include <sys/resource.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_call.h"
#include "lib/cluster/network_kind.h"
#include "hypervisor/devices/host_devices.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/base/run_command.h"

/* The kernel counts its events, so new devices are seen within seconds. Mounts and links make no event. */
#define UEVENT_COUNT "/sys/kernel/uevent_seqnum"
#define UEVENT_COUNT_BYTES 32
#define COUNT_EVERY_MS 5000
#define POLL_MS 60000
#define COMMAND_MS 60000
#define OPEN_MS 180000
#define OPEN_MS_PER_GIB 2000

/* Copies, because the domains may change while the thread works. */
struct hostdev_owners {
	struct device_owner *v;
	size_t n;
};

struct hostdev_job {
	struct hostdev_job *next;
	uv_work_t work;
	struct host *host;
	struct domain *domain; /* for which `take` is; NULL: none */
	struct domain_call *call;
	struct hostdev_owners take, keep;
	bool gives_back;
	char **nics; /* of the SR-IOV networks */
	size_t n_nics;
	int rc;
	struct err err, problem;
	Gantry__HostFacts *found;
};

struct host_devices {
	struct hostdev_job *waiting;
	bool busy, changed;
	uint64_t check_ms, count_ms, events;
	ssize_t networks;	  /* in the goals; -1: no goals yet */
	Gantry__HostFacts *found; /* NULL: not listed yet */
};

static int run_hostdev_helper_command(const char *const *argv, struct err *err)
{
	struct err ignored;

	return command_run_get_first_line(argv, COMMAND_MS, NULL, NULL, err ? err : &ignored);
}

static const struct device_tree tree = {.root = "", .run = run_hostdev_helper_command};

static struct host_devices *get_hostdev_state(struct host *h)
{
	if (!h->devices)
		h->devices = mem_alloc(sizeof(*h->devices));
	return h->devices;
}

static void hostdev_owners_add(struct hostdev_owners *all, const struct domain *d, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; spec && i < spec->n_held; i++) {
		if (!spec->held[i]->n_addresses)
			continue;
		all->v = mem_realloc(all->v, (all->n + 1) * sizeof(*all->v));
		all->v[all->n++] = (struct device_owner){str_dup(d->uuid), d->uid, pb_clone(spec->held[i])};
	}
}

static void hostdev_owners_free(struct hostdev_owners *all)
{
	for (size_t i = 0; i < all->n; i++) {
		free((char *)all->v[i].uuid);
		gantry__held_device__free_unpacked((Gantry__HeldDevice *)all->v[i].held, NULL);
	}
	free(all->v);
}

/* ---- a job ---- */

static void assign_and_scan_hostdevs(uv_work_t *w)
{
	struct hostdev_job *j = w->data;

	if (j->gives_back)
		host_devices_release_all_except(&tree, j->keep.v, j->keep.n, &j->problem);
	for (size_t i = 0; i < j->keep.n; i++)
		host_devices_track_usb_replug(&tree, &j->keep.v[i]);
	for (size_t i = 0; i < j->n_nics; i++)
		host_devices_create_vfs(&tree, j->nics[i], &j->problem);
	for (size_t i = 0; j->rc == 0 && i < j->take.n; i++)
		j->rc = host_devices_acquire(&tree, &j->take.v[i], &j->err);
	j->found = host_devices_scan(&tree);
}

static void on_hostdev_job_done(uv_work_t *w, int status)
{
	struct hostdev_job *j = w->data;
	struct host_devices *s = j->host->devices;

	s->busy = false;
	if (j->gives_back)
		host_condition_set(j->host, CONDITION(HOST_DEVICE_SETUP_FAILING), j->problem.text);
	s->changed |= !s->found || !pb_equal(s->found, j->found);
	gantry__host_facts__free_unpacked(s->found, NULL);
	s->found = j->found;
	if (j->domain)
		domain_call_run_callback(j->call, j->rc, &j->err);
	if (j->domain || s->changed || s->waiting || !s->check_ms)
		host_schedule_reconcile(j->host);
	hostdev_owners_free(&j->take);
	hostdev_owners_free(&j->keep);
	pb_set_string_array(&j->nics, &j->n_nics, NULL, 0);
	free(j->nics);
	free(j);
}

/* The goal counts, too: an agent that was killed while it attached a device has not recorded that. For the same reason
 * nothing is given back before there are goals. */
static void start_hostdev_job(struct host *h, struct hostdev_job *j)
{
	for (const struct domain *d = h->domains; d; d = d->next) {
		if (!d->qemu && d->life.actual != ACTUAL_STARTING)
			continue;
		hostdev_owners_add(&j->keep, d, d->spec);
		if (d->life.goal && d->life.goal->generation == d->life.generation)
			hostdev_owners_add(&j->keep, d, d->life.goal->spec);
	}
	for (size_t i = 0; h->goals && i < h->goals->n_networks; i++)
		if (network_is_sriov(h->goals->networks[i]))
			pb_string_append(&j->nics, &j->n_nics, h->goals->networks[i]->bridge);
	j->gives_back = h->goals;
	j->host = h;
	j->work.data = j;
	h->devices->busy = true;
	h->devices->check_ms = host_now_ms(h) + POLL_MS;
	uv_queue_work(h->loop, &j->work, assign_and_scan_hostdevs, on_hostdev_job_done);
}

/* The first goals say what can be given back, and a new network may need virtual functions. */
static void detect_hostdev_rescan_need(const struct host *h, struct host_devices *s)
{
	ssize_t networks = h->goals ? (ssize_t)h->goals->n_networks : -1;
	uint64_t events = s->events;
	struct buf text = {0};

	if (host_now_ms(h) >= s->count_ms) {
		s->count_ms = host_now_ms(h) + COUNT_EVERY_MS;
		if (atomic_file_read(UEVENT_COUNT, UEVENT_COUNT_BYTES, &text, NULL) == 0)
			events = strtoull(buf_str(&text), NULL, 10);
		buf_free(&text);
	}
	if (events != s->events || networks != s->networks)
		s->check_ms = 0;
	s->events = events;
	s->networks = networks;
}

void domain_devices_run_hostdev_job(struct host *h)
{
	struct host_devices *s = get_hostdev_state(h);
	struct hostdev_job *j = s->waiting;

	detect_hostdev_rescan_need(h, s);
	if (s->busy || (!j && host_now_ms(h) < s->check_ms))
		return;
	if (j)
		s->waiting = j->next;
	start_hostdev_job(h, j ? j : mem_alloc(sizeof(*j)));
}

void domain_devices_acquire_hostdevs(struct domain *d, enum job_kind job, const Gantry__DomainSpec *spec, storage_cb cb)
{
	struct hostdev_job *j = mem_alloc(sizeof(*j)), **end = &get_hostdev_state(d->host)->waiting;

	j->domain = d;
	j->call = domain_call_new_async(d, job, cb);
	hostdev_owners_add(&j->take, d, spec);
	while (*end)
		end = &(*end)->next;
	*end = j;
	host_schedule_reconcile(d->host);
}

void domain_devices_request_rescan(struct host *h)
{
	get_hostdev_state(h)->check_ms = 0;
}

/* ---- the rest ---- */

/* The service has no limit (LimitMEMLOCK); an agent that was started otherwise may have one. */
void domain_devices_raise_memlock(const struct domain *d)
{
	const struct rlimit none = {RLIM_INFINITY, RLIM_INFINITY};

	if (domain_has_qemu(d))
		prlimit(qemu_process_pid(d->qemu), RLIMIT_MEMLOCK, &none, NULL);
}

uint64_t domain_devices_vfio_timeout_ms(const struct domain *d)
{
	return OPEN_MS + (d->spec->memory_bytes >> 30) * OPEN_MS_PER_GIB;
}

bool domain_devices_host_scan_done(const struct host *h)
{
	return h->devices && h->devices->found;
}

bool domain_devices_hostdevs_changed(const struct host *h)
{
	return h->devices && h->devices->changed;
}

void domain_devices_report_hostdevs(struct host *h, Gantry__HostFacts *facts)
{
	struct host_devices *s = get_hostdev_state(h);

	s->changed = false;
	for (size_t i = 0; s->found && i < s->found->n_devices; i++)
		PB_APPEND(facts, devices, pb_clone(s->found->devices[i]));
}

int domain_devices_check_sriov_nic(const char *nic, struct err *err)
{
	return host_devices_check_sriov_nic(&tree, nic, err);
}

static void schedule_hostdev_release(struct domain *d)
{
	if (d->spec && d->spec->n_held)
		domain_devices_request_rescan(d->host);
}

const struct domain_part domain_devices_part = {.forget = schedule_hostdev_release};
