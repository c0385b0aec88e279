/* A backup of a domain that runs nowhere: OPEN -> READ -> TIDY -> ENDED. This host has its leases and volumes, as for a
 * start, but another program than QEMU has the disks open, and only reads. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_launch.h"
#include "agent/daemon/guest/domain_backup_internal.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_plug.h"

static char *disks_file(const struct domain *d, const char *end)
{
	return str_printf(PATH_SCRATCH "/%s%s", d->uuid, end);
}

/* ---- the program that serves the disks ---- */

struct words {
	char **v; /* NULL-terminated */
	size_t n;
};

static void add_word(struct words *w, char *word)
{
	w->v = mem_realloc(w->v, mem_room(w->n + 2) * sizeof(*w->v));
	w->v[w->n++] = word;
	w->v[w->n] = NULL;
}

/* Opens the disk as QEMU would, but does not write. */
static int add_disk(const struct domain *d, size_t i, struct words *w, struct err *err)
{
	Gantry__DomainSpec *spec = pb_clone(d->spec);
	struct qemu_args_disk *disks = mem_alloc(spec->n_disks * sizeof(*disks));
	struct qemu_steps steps = {0};
	_cleanup_free_ char *uri = NULL;
	int rc = storage_disk_uri(d->host->storage, spec->disks[i], &uri, err);

	disks[i].uri = uri;
	spec->disks[i]->readonly = true;
	if (rc == 0)
		rc = qemu_plug_nodes(spec, i, &(struct qemu_args_host){.disks = disks}, &steps, err);
	for (size_t k = 0; rc == 0 && k < steps.n; k++) {
		add_word(w, str_dup("--blockdev"));
		add_word(w, json_dumps(steps.v[k].args, JSON_COMPACT));
	}
	add_word(w, str_dup("--export"));
	add_word(w, str_printf("type=nbd,id=%s,name=%s,node-name=disk-%s", spec->disks[i]->vdev, spec->disks[i]->vdev,
			       spec->disks[i]->vdev));
	qemu_steps_clear(&steps);
	free(disks);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}

static void on_closed(void *data, const struct subprocess_result *result)
{
	struct domain *d = data;
	struct err err;

	d->life.pending--;
	d->backup->server = NULL;
	host_wake(d->host);
	if (subprocess_check(result, "qemu-storage-daemon", &err) == 0)
		err_set(&err, EIO, "qemu-storage-daemon has ended");
	domain_backup__fail(d, err.text);
}

static void open_disks(struct domain *d)
{
	static const char *const begin[] = {"setpriv", "--pdeathsig", "KILL", "--", "qemu-storage-daemon"};
	_cleanup_free_ char *socket = disks_file(d, ".sock"), *pid = disks_file(d, ".pid");
	struct words w = {0};
	struct err err;
	int rc = 0;

	domain_backup__next(d, BACKUP_OPEN);
	unlink(socket);
	unlink(pid);
	/* If this agent dies, nobody else would close the disks. */
	for (size_t i = 0; i < ARRAY_SIZE(begin); i++)
		add_word(&w, str_dup(begin[i]));
	add_word(&w, str_dup("--nbd-server"));
	add_word(&w, str_printf("addr.type=unix,addr.path=%s", socket));
	for (size_t i = domain_backup__disk_from(d, 0); rc == 0 && i < d->spec->n_disks;
	     i = domain_backup__disk_from(d, i + 1))
		rc = add_disk(d, i, &w, &err);
	/* Written when all disks are served. */
	add_word(&w, str_dup("--pidfile"));
	add_word(&w, str_dup(pid));
	if (rc == 0)
		rc = subprocess_run(d->host->loop, &(struct subprocess_options){.argv = (const char *const *)w.v},
				    on_closed, d, &d->backup->server, &err);
	strv_free(w.v);
	if (rc == 0)
		d->life.pending++;
	else
		domain_backup__fail(d, err.text);
}

/* ---- */

bool domain_backup_first(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;

	if (!goal || goal->generation != d->life.generation || !goal->backup || !goal->backup->on_disks)
		return false;
	domain_backup__forget(d);
	domain_backup__begin(d, goal);
	d->backup->on_disks = true;
	if (d->backup->phase < BACKUP_TIDY)
		open_disks(d);
	return true;
}

static void read_disks(struct domain *d)
{
	_cleanup_free_ char *socket = disks_file(d, ".sock"), *pid = disks_file(d, ".pid");

	if (access(pid, F_OK) < 0)
		return;
	d->backup->job->backup->time_ms = host_wall_ms();
	/* gantry-backup finds out the sizes. */
	for (size_t i = domain_backup__disk_from(d, 0); i < d->spec->n_disks; i = domain_backup__disk_from(d, i + 1))
		domain_backup__add_disk(d, i, 0, socket, NULL);
	domain_backup__read(d);
}

static void close_disks(struct domain *d)
{
	_cleanup_free_ char *socket = disks_file(d, ".sock"), *pid = disks_file(d, ".pid");

	if (!d->backup->server) {
		unlink(socket);
		unlink(pid);
		domain_backup__next(d, BACKUP_ENDED);
	} else if (!d->backup->closing) {
		d->backup->closing = true;
		subprocess_cancel(d->backup->server);
	}
}

/* The cluster knows how the backup has ended. */
static void go_on(struct domain *d, const Gantry__DomainGoal *goal)
{
	if (goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED) {
		domain_end(d, END_STOPPED, "its backup has ended");
	} else if (!goal->backup || goal->backup->id != d->backup->task_id) {
		domain_backup__forget(d);
		domain_launch(d);
	}
}

void domain_backup__tend_disks(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	struct domain_backup *b = d->backup;
	bool starts = d->life.actual == ACTUAL_STARTING && goal && goal->generation == d->life.generation;

	if (!starts || !goal->backup || goal->backup->id != b->task_id || goal->backup->cancel_requested)
		domain_backup__fail(d, "it was cancelled");
	if (b->phase == BACKUP_OPEN && domain_backup__has_bandwidth(d, b->job->bandwidth_bytes_per_s))
		read_disks(d);
	else if (b->phase == BACKUP_TIDY)
		close_disks(d);
	else if (b->phase == BACKUP_ENDED && starts)
		go_on(d, goal);
}
