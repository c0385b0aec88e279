#include "clusterctl/import/takeover/disk_users.h"
#include "clusterctl/import/takeover/takeover_steps.h"

#include <errno.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/cluster/domain_etag.h"
#include "lib/cluster/next_spec.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/takeover/disk_location.h"
#include "clusterctl/import/takeover/firmware_import.h"
#include "clusterctl/import/takeover/takeover_plan.h"
#include "clusterctl/import/takeover/takeover_record.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/fault.h"
#include "lib/pb/pb.h"
#include "lib/spec/domain_finish.h"

#define POLL_MS 200
#define GOAL_RUNNING GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING

static void free_domain_spec(Gantry__DomainSpec **spec)
{
	if (*spec)
		gantry__domain_spec__free_unpacked(*spec, NULL);
}
#define _cleanup_spec_ __attribute__((cleanup(free_domain_spec)))

static void print_takeover_step(const struct takeover *t, const struct machine *m, const char *step)
{
	if (t->verbose)
		fprintf(stderr, "%s: %s\n", machine_domain_name(m), step);
}

/* ---- commands of the cluster ---- */

int takeover_refresh_cluster_state(struct takeover *t)
{
	Gantry__CtlModel *model = NULL;
	int rc = cmd_fetch_cluster_state_subset(t->inv,
						&(struct model_needs){.kinds = NEEDS(DOMAIN) | NEEDS(VOLUME) |
									       NEEDS(POOL) | NEEDS(SNAPSHOT) |
									       NEEDS(IMAGE) | NEEDS(HOST),
								      .host_facts = true},
						&model);

	if (rc < 0)
		return rc;
	if (t->model)
		gantry__ctl_model__free_unpacked(t->model, NULL);
	t->model = model;
	return 0;
}

/* Carries a command out. Nothing that was borrowed from the model is valid afterwards. */
static int run_cluster_command(struct takeover *t, ProtobufCMessage *body)
{
	int rc = task_run(t->inv, body, NULL);

	fault_point(body->descriptor->short_name); /* such as "CmdVolumeAdopt" */
	return rc == 0 ? takeover_refresh_cluster_state(t) : rc;
}

/* Waits for a task that an interrupted call has left. The model shows its result. */
static int wait_for_task(struct takeover *t, uint64_t task)
{
	Gantry__CtlTask *end = NULL;
	int rc = task != 0 ? task_wait(t->inv, task, &end) : 0;

	if (end)
		gantry__ctl_task__free_unpacked(end, NULL);
	return rc > 0 || task == 0 ? rc : takeover_refresh_cluster_state(t);
}

static const Gantry__Domain *find_domain(const struct takeover *t, const char *uuid)
{
	return view_find_domain(t->model, uuid);
}

/* Removes the disks and the network, so that the domain does no harm if somebody starts it. A TPM needs a disk. */
static void strip_spec_to_placeholder(Gantry__DomainSpec *spec)
{
	for (size_t i = spec->n_disks; i-- > 0;)
		PB_REMOVE(spec, disks, i);
	spec->isolated = true;
	spec->protected_ = spec->tpm = false;
}

static int create_placeholder_domain(struct takeover *t, const Gantry__DomainSpec *whole, Gantry__HaPolicy *policy)
{
	Gantry__CmdDomainCreate body = GANTRY__CMD_DOMAIN_CREATE__INIT;
	_cleanup_spec_ Gantry__DomainSpec *spec = pb_clone(whole);

	strip_spec_to_placeholder(spec);
	body.spec = spec;
	body.policy = policy;
	return run_cluster_command(t, &body.base);
}

enum edit { EDIT_NOTHING, EDIT_FILL, EDIT_EMPTY };

/* Changes the domain of `whole` and its labels in one command. The cluster refuses it if the domain is no longer as the
 * model has it, so of a takeover and a hand-back at the same time only one goes on. record NULL: no labels. */
static int edit_domain_spec_and_labels(struct takeover *t, const Gantry__DomainSpec *whole, enum edit what,
				       enum takeover_stage stage, const char *record)
{
	Gantry__CmdDomainEdit body = GANTRY__CMD_DOMAIN_EDIT__INIT;
	const Gantry__Domain *d = find_domain(t, whole->uuid);
	char tag[DOMAIN_TAG_CHARS];

	if (!d)
		return err_set_status(&t->inv->err, ENOENT, STATUS(RETRY), "somebody has deleted its domain meanwhile");
	_cleanup_spec_ Gantry__DomainSpec *seen = next_spec_of_domain(d), *spec = next_spec_of_domain(d);
	_cleanup_free_ char *first = str_printf(TAKEOVER_LABEL "=%s", takeover_stage_to_string(stage)),
			    *second = str_printf(TAKEOVER_RECORD_LABEL "=%s", record ? record : "");
	if (what != EDIT_NOTHING)
		strip_spec_to_placeholder(spec);
	for (size_t i = 0; what == EDIT_FILL && i < whole->n_disks; i++)
		PB_APPEND(spec, disks, pb_clone(whole->disks[i]));
	if (what == EDIT_FILL) {
		spec->isolated = whole->isolated;
		spec->protected_ = whole->protected_;
		spec->tpm = whole->tpm;
	}
	domain_etag(d, tag);
	body.domain = whole->uuid;
	body.seen = seen;
	body.spec = spec;
	body.tag = tag;
	body.labels = (char *[]){first, second};
	body.n_labels = record ? 2 : 0;
	return run_cluster_command(t, &body.base);
}

static int start_domain_in_cluster(struct takeover *t, const char *uuid)
{
	Gantry__CmdDomainStart body = GANTRY__CMD_DOMAIN_START__INIT;
	const Gantry__Domain *d = find_domain(t, uuid);
	int rc = wait_for_task(t, d ? d->task_id : 0);

	d = find_domain(t, uuid);
	body.domain = (char *)uuid;
	return rc != 0 || (d && d->host[0] != '\0') ? rc : run_cluster_command(t, &body.base);
}

/* how: "shutdown" or "destroy". */
static int stop_domain_in_cluster(struct takeover *t, const char *uuid, const char *how)
{
	Gantry__CmdDomainGoal body = GANTRY__CMD_DOMAIN_GOAL__INIT;
	const Gantry__Domain *d = find_domain(t, uuid);
	uint32_t timeout_s = t->inv->timeout_s;

	if (!d || (d->host[0] == '\0' && d->goal != GOAL_RUNNING))
		return 0;
	body.domain = (char *)uuid;
	body.goal = GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED;
	body.how = d->host[0] != '\0' ? (char *)how : "destroy";
	t->inv->timeout_s = t->shutdown_s;
	int rc = d->goal != GOAL_RUNNING && d->task_id != 0 && strcmp(d->stop_how, how) == 0
			 ? wait_for_task(t, d->task_id)
			 : run_cluster_command(t, &body.base);
	t->inv->timeout_s = timeout_s;
	d = find_domain(t, uuid);
	if (rc == STATUS(TIMEOUT) || (rc == 0 && d && d->host[0] != '\0'))
		return err_set_status(&t->inv->err, ETIMEDOUT, STATUS(TIMEOUT),
				      "the guest did not shut down within %u s: stop it ('clusterctl destroy')",
				      t->shutdown_s);
	return rc;
}

static int undefine_domain(struct takeover *t, const char *uuid)
{
	Gantry__CmdDomainUndefine body = GANTRY__CMD_DOMAIN_UNDEFINE__INIT;
	int rc = stop_domain_in_cluster(t, uuid, "destroy");

	body.domain = (char *)uuid;
	body.force = true; /* a rehearsal's TPM is a copy, and a hand-back has asked */
	return rc == 0 && find_domain(t, uuid) ? run_cluster_command(t, &body.base) : rc;
}

static int wait_for_volume(struct takeover *t, const json_t *disk)
{
	const Gantry__Volume *v = takeover_find_volume(t->model, disk);

	return wait_for_task(t, v ? v->task_id : 0);
}

static int adopt_takeover_volume(struct takeover *t, const json_t *disk)
{
	Gantry__CmdVolumeAdopt body = GANTRY__CMD_VOLUME_ADOPT__INIT;
	int rc = wait_for_volume(t, disk);

	body.pool = (char *)source_json_get_string(disk, "pool");
	body.name = (char *)source_json_get_string(disk, "volume");
	return rc != 0 || takeover_find_volume(t->model, disk) ? rc : run_cluster_command(t, &body.base);
}

/* The cluster refuses this while a domain has the volume. forget: the data stay. */
static int drop_takeover_volume(struct takeover *t, const json_t *disk, bool forget)
{
	Gantry__CmdVolumeDelete body = GANTRY__CMD_VOLUME_DELETE__INIT;
	int rc = wait_for_volume(t, disk);

	body.pool = (char *)source_json_get_string(disk, "pool");
	body.name = (char *)source_json_get_string(disk, "volume");
	body.forget = forget;
	return rc == 0 && takeover_find_volume(t->model, disk) ? run_cluster_command(t, &body.base) : rc;
}

/* Removes what an attempt has left that ended before it changed the source. */
static int drop_old_takeover_attempt(struct takeover *t, struct machine *m)
{
	int rc = m->old_uuid ? undefine_domain(t, m->old_uuid) : 0;

	return rc == 0 && m->old_uuid ? takeover_record_delete(&t->source, m->old_uuid) : rc;
}

/* ---- the rehearsal ---- */

/* Returns the planned disks with the names of their copies. New reference. */
static json_t *takeover_rehearsal_disks(const struct machine *m)
{
	json_t *copies = json_deep_copy(m->disks), *disk;
	size_t i;

	json_array_foreach (copies, i, disk) {
		const char *to = source_json_get_string(disk, "to"), *format = strrchr(to, '.');
		json_object_set_new(disk, "volume",
				    json_sprintf("%s" TAKEOVER_REHEARSAL, source_json_get_string(disk, "volume")));
		json_object_set_new(disk, "to",
				    json_sprintf("%.*s" TAKEOVER_REHEARSAL "%s", (int)(format - to), to, format));
	}
	return copies;
}

int takeover_delete_rehearsal_vm(struct takeover *t, struct machine *m)
{
	const Gantry__Domain *d = m->record ? NULL : takeover_find_rehearsal_domain(t->model, m);

	if (!d)
		return 0;
	_cleanup_spec_ Gantry__DomainSpec *spec = pb_clone(d->spec);
	json_auto_t *copies = takeover_rehearsal_disks(m);
	print_takeover_step(t, m, "deleting its rehearsal");
	int rc = stop_domain_in_cluster(t, spec->uuid, "destroy");
	if (rc == 0)
		rc = edit_domain_spec_and_labels(t, spec, EDIT_EMPTY, STAGE_NONE, NULL);
	for (size_t i = 0; rc == 0 && i < json_array_size(copies); i++) {
		bool adopted = takeover_find_volume(t->model, json_array_get(copies, i)) != NULL;
		rc = adopted ? drop_takeover_volume(t, json_array_get(copies, i), false)
			     : disk_location_delete_copy(&t->source, json_array_get(copies, i));
	}
	if (rc == 0)
		rc = firmware_import_delete_state(&t->source, m, spec->uuid);
	/* The domain goes last: it is the proof that the copies are a rehearsal's. */
	return rc == 0 ? undefine_domain(t, spec->uuid) : rc;
}

static void append_to_string_field(char **field, const char *end)
{
	_cleanup_free_ char *text = str_printf("%s%s", *field, end);

	pb_set_string(field, text);
}

/* The copy keeps the MAC addresses, by which a guest knows its NICs. Owner: caller. */
static Gantry__DomainSpec *takeover_rehearsal_spec(const struct machine *m)
{
	Gantry__DomainSpec *spec = pb_clone(m->spec);

	append_to_string_field(&spec->name, TAKEOVER_REHEARSAL);
	pb_set_string(&spec->uuid, NULL);
	pb_set_string(&spec->vm_genid, NULL);
	pb_set_string(&spec->notes, TAKEOVER_REHEARSAL_NOTES ", on copies of the disks. The takeover deletes it.");
	spec->isolated = true;
	spec->autostart = spec->protected_ = false;
	for (size_t i = 0; i < spec->n_disks; i++)
		if (spec->disks[i]->volume[0] != '\0')
			append_to_string_field(&spec->disks[i]->volume, TAKEOVER_REHEARSAL);
	return spec;
}

int takeover_start_rehearsal_vm(struct takeover *t, struct machine *m)
{
	_cleanup_spec_ Gantry__DomainSpec *spec = takeover_rehearsal_spec(m);
	json_auto_t *copies = takeover_rehearsal_disks(m);
	bool exists = false;
	int rc = takeover_delete_rehearsal_vm(t, m);

	if (rc == 0)
		rc = drop_old_takeover_attempt(t, m);
	for (size_t i = 0; rc == 0 && i < json_array_size(copies); i++) {
		const json_t *copy = json_array_get(copies, i);
		rc = disk_location_exists(&t->source, copy, "to", &exists);
		if (rc == 0 && (exists || takeover_find_volume(t->model, copy)))
			return err_set(&t->inv->err, EEXIST, "%s exists: delete or rename it",
				       source_json_get_string(copy, "to"));
	}
	if (rc == 0)
		rc = domain_complete_and_check_spec(spec, NULL, &t->inv->err);
	if (rc == 0)
		rc = create_placeholder_domain(t, spec, NULL);
	for (size_t i = 0; rc == 0 && i < json_array_size(copies); i++) {
		print_takeover_step(t, m, "copying a disk");
		rc = disk_location_copy(&t->source, json_array_get(copies, i));
		if (rc == 0)
			rc = adopt_takeover_volume(t, json_array_get(copies, i));
	}
	if (rc == 0)
		rc = firmware_import_run(&t->source, m, spec->uuid);
	if (rc == 0)
		rc = edit_domain_spec_and_labels(t, spec, EDIT_FILL, STAGE_NONE, NULL);
	return rc == 0 ? start_domain_in_cluster(t, spec->uuid) : rc;
}

/* ---- the takeover ---- */

/* The plan may be an hour old when a machine's turn comes. */
static int recheck_takeover_plan(struct takeover *t, struct machine *m)
{
	struct source *s = &t->source;
	_cleanup_free_ char *config = NULL;
	int rc = s->kind->read_config(s, m, &config);

	if (rc == 0 && strcmp(config, m->config) != 0)
		return err_set(s->err, EAGAIN, "it was changed at the source after the plan was made");
	if (rc == 0)
		rc = takeover_refresh_cluster_state(t);
	takeover_check_conflicts(m, t->model);
	if (rc == 0 && m->obstacles.n > 0)
		return err_set_status(s->err, EEXIST, STATUS(EXISTS), "%s", m->obstacles.lines[0]);
	return rc == 0 ? s->kind->is_running(s, m, &m->running) : rc;
}

int takeover_try_creation(struct takeover *t, const struct machine *m)
{
	Gantry__CmdDomainCreate *body = PB_NEW(Gantry__CmdDomainCreate, gantry__cmd_domain_create__init);

	body->spec = pb_clone(m->spec);
	body->start = m->running;
	for (size_t i = 0; i < m->spec->n_disks; i++) {
		const Gantry__Disk *disk = m->spec->disks[i];
		if (disk->cdrom)
			continue;
		Gantry__Volume *volume = PB_NEW(Gantry__Volume, gantry__volume__init);
		pb_set_string(&volume->pool, disk->pool);
		pb_set_string(&volume->name, disk->volume);
		volume->format = disk->format;
		volume->size_bytes = 1 << 20; /* an adopted disk needs no space */
		PB_APPEND(body, planned_volumes, volume);
	}
	int rc = ctl_dry_run_command(t->inv->client, &body->base, NULL, &t->inv->err);
	gantry__cmd_domain_create__free_unpacked(body, NULL);
	return rc;
}

/* The cluster checks the domain before the machine is shut down. */
static int begin_takeover(struct takeover *t, struct machine *m)
{
	_cleanup_free_ char *notes = str_printf(TAKEOVER_NOTES "%s (%s). Its volumes are the machine's only disks. "
							       "'clusterctl hand-back' returns them.",
						t->source.url, m->id);
	int rc = recheck_takeover_plan(t, m);

	_cleanup_free_ char *both = str_printf("%s\n%s", notes, m->spec->notes);
	pb_set_string(&m->spec->notes, *m->spec->notes && strlen(both) <= LIMIT_DOMAIN_NOTES_BYTES ? both : notes);
	m->spec->protected_ = true;
	if (rc == 0)
		rc = takeover_delete_rehearsal_vm(t, m);
	if (rc == 0)
		rc = drop_old_takeover_attempt(t, m);
	if (rc == 0)
		rc = takeover_try_creation(t, m);
	if (rc == 0)
		rc = takeover_record_write(&t->source, t->model, m);
	if (rc == 0)
		rc = create_placeholder_domain(t, m->spec, m->policy);
	return rc == 0 ? edit_domain_spec_and_labels(t, m->spec, EDIT_NOTHING, STAGE_ARRIVING, m->record) : rc;
}

static int expect_takeover_stage(struct takeover *t, const struct machine *m, enum takeover_stage stage)
{
	int rc = takeover_refresh_cluster_state(t);

	if (rc == 0 && takeover_stage_of_domain(find_domain(t, m->spec->uuid)) != stage)
		return err_set_status(&t->inv->err, EBUSY, STATUS(RETRY),
				      "another command is moving it at the same time");
	return rc;
}

/* The last look, also for a takeover that continues days later. A refusal undoes it. */
static int check_before_shutdown(struct takeover *t, const struct machine *m)
{
	Gantry__CmdDomainStart start = GANTRY__CMD_DOMAIN_START__INIT;
	const Gantry__Domain *d = find_domain(t, m->spec->uuid);
	int rc = disk_users_check_machine(&t->source, m, true);

	if (rc == -EBUSY)
		t->inv->err.status = STATUS(CONSTRAINT);
	start.domain = m->spec->uuid;
	return rc < 0 || d->goal == GOAL_RUNNING ? rc
						 : ctl_dry_run_command(t->inv->client, &start.base, NULL, &t->inv->err);
}

static int shut_down_source_vm(struct takeover *t, struct machine *m, uint64_t *ret_requested_ms)
{
	struct source *s = &t->source;
	uint64_t deadline = clock_monotonic_ms() + t->shutdown_s * 1000ull;
	bool running;
	int rc = s->kind->is_running(s, m, &running);

	if (rc < 0 || !running)
		return rc;
	rc = check_before_shutdown(t, m);
	if (rc < 0)
		return rc;
	print_takeover_step(t, m, "shutting down at the source");
	*ret_requested_ms = clock_monotonic_ms();
	rc = s->kind->shut_down(s, m, t->shutdown_s);
	/* The request fails if the machine has just ended, or is paused. */
	struct err refusal = rc == -EIO ? *s->err : (struct err){0};
	for (rc = rc == -EIO ? 0 : rc; rc == 0;) {
		rc = s->kind->is_running(s, m, &running);
		if (rc < 0 || !running)
			break;
		if (refusal.text[0] != '\0' || clock_monotonic_ms() > deadline)
			return err_set_status(
				s->err, ETIMEDOUT, STATUS(TIMEOUT),
				"the guest did not shut down within %u s: shut it down yourself, or raise "
				"--shutdown-timeout%s%s",
				t->shutdown_s, refusal.text[0] != '\0' ? "; " : "", refusal.text);
		rc = ctl_sleep(t->inv->client, POLL_MS, s->err);
	}
	return rc;
}

/* Xen does not list a guest for a moment while it restarts. Now that the disks are renamed, no restart can open them.
 */
static int check_source_vm_still_stopped(struct source *s, const struct machine *m)
{
	bool running;
	int rc = s->kind->is_running(s, m, &running);

	return rc == 0 && running ? err_set(s->err, EIO, "the source has started it again after its shutdown") : rc;
}

static int rename_unused_disk(struct source *s, const json_t *disk)
{
	bool has_old_name;
	int rc = disk_location_exists(s, disk, "from", &has_old_name);

	if (rc == 0 && has_old_name)
		rc = disk_users_check_none(s, source_json_get_string(disk, "from"));
	return rc ?: disk_location_move(s, disk, false);
}

/* Somebody may have opened it just before it was renamed. Nobody can find it now. */
static int adopt_unused_disk(struct takeover *t, const struct machine *m, const json_t *disk)
{
	int rc = disk_users_check_none(&t->source, source_json_get_string(disk, "to"));

	rc = rc ?: expect_takeover_stage(t, m, STAGE_ARRIVING);
	return rc ?: adopt_takeover_volume(t, disk);
}

static int move_source_vm_into_cluster(struct takeover *t, struct machine *m, uint64_t *ret_requested_ms)
{
	int rc = t->source.kind->hold(&t->source, m);

	if (rc == 0)
		rc = shut_down_source_vm(t, m, ret_requested_ms);
	if (rc == 0)
		print_takeover_step(t, m, "adopting its disks");
	for (size_t i = 0; rc == 0 && i < json_array_size(m->disks); i++) {
		rc = expect_takeover_stage(t, m, STAGE_ARRIVING);
		if (rc == 0)
			rc = rename_unused_disk(&t->source, json_array_get(m->disks, i));
	}
	if (rc == 0)
		rc = check_source_vm_still_stopped(&t->source, m);
	for (size_t i = 0; rc == 0 && i < json_array_size(m->disks); i++)
		rc = adopt_unused_disk(t, m, json_array_get(m->disks, i));
	if (rc == 0)
		rc = stop_domain_in_cluster(t, m->spec->uuid, "destroy");
	if (rc == 0)
		rc = expect_takeover_stage(t, m, STAGE_ARRIVING);
	if (rc == 0)
		rc = firmware_import_run(&t->source, m, m->spec->uuid);
	return rc == 0 ? edit_domain_spec_and_labels(t, m->spec, EDIT_FILL, STAGE_STARTING, m->record) : rc;
}

int takeover_run(struct takeover *t, struct machine *m)
{
	uint64_t requested_ms = 0;
	int rc = m->record ? takeover_refresh_cluster_state(t) : begin_takeover(t, m);

	if (rc == 0 && takeover_stage_of_domain(find_domain(t, m->spec->uuid)) == STAGE_ARRIVING)
		rc = move_source_vm_into_cluster(t, m, &requested_ms);
	if (rc != 0 || takeover_stage_of_domain(find_domain(t, m->spec->uuid)) == STAGE_DONE)
		return rc;
	rc = expect_takeover_stage(t, m, STAGE_STARTING);
	if (rc == 0 && m->running) {
		print_takeover_step(t, m, "starting");
		rc = start_domain_in_cluster(t, m->spec->uuid);
		t->down_ms = rc == 0 && requested_ms != 0 ? clock_monotonic_ms() - requested_ms : 0;
	}
	if (rc == 0)
		rc = expect_takeover_stage(t, m, STAGE_STARTING);
	return rc == 0 ? edit_domain_spec_and_labels(t, m->spec, EDIT_NOTHING, STAGE_DONE, m->record) : rc;
}

/* ---- the hand-back ---- */

static bool is_imported_volume(const struct machine *m, const char *pool, const char *volume)
{
	for (size_t i = 0; i < json_array_size(m->disks); i++)
		if (strcmp(source_json_get_string(json_array_get(m->disks, i), "pool"), pool) == 0 &&
		    strcmp(source_json_get_string(json_array_get(m->disks, i), "volume"), volume) == 0)
			return true;
	return false;
}

static void check_volumes_for_hand_back(struct machine *m, const Gantry__CtlModel *model, const Gantry__Domain *own)
{
	for (size_t i = 0; i < model->model->n_domains; i++) {
		const Gantry__Domain *d = model->model->domains[i];
		for (size_t k = 0; k < d->spec->n_disks; k++) {
			const Gantry__Disk *disk = d->spec->disks[k];
			bool returns = is_imported_volume(m, disk->pool, disk->volume);
			if (d != own && returns)
				machine_block_takeover(m, "domain '%s' has its volume %s/%s: detach it", d->spec->name,
						       disk->pool, disk->volume);
			else if (d == own && !returns && !disk->cdrom)
				machine_block_takeover(
					m,
					"its disk %s did not come from the source, or was moved: detach it "
					"('clusterctl vol detach'), or move it back ('clusterctl vol move')",
					disk->vdev);
		}
	}
	for (size_t i = 0; i < model->model->n_volumes; i++)
		if (is_imported_volume(m, model->model->volumes[i]->pool, model->model->volumes[i]->stands_on))
			machine_block_takeover(m, "the volume %s is a linked clone of its disk",
					       model->model->volumes[i]->name);
	for (size_t i = 0; i < model->model->n_snapshots; i++)
		if (strcmp(model->model->snapshots[i]->domain_uuid, m->spec->uuid) == 0)
			machine_block_takeover(m, "it has snapshots: delete them ('clusterctl snapshot delete')");
	if (own && (view_find_saved_image(model, own) || own->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_PAUSED))
		machine_block_takeover(m, "it is saved or paused: let it continue, so that it can shut down");
}

int takeover_check_hand_back(struct takeover *t, struct machine *m)
{
	const Gantry__Domain *d = find_domain(t, m->spec->uuid);
	int rc = 0;

	check_volumes_for_hand_back(m, t->model, d);
	if (d && takeover_stage_of_domain(d) == STAGE_DONE && d->spec->tpm &&
	    d->nvram == GANTRY__NVRAM_STATE__NVRAM_STATE_REQUIRED && !t->inv->yes)
		machine_block_takeover(m, "it would lose the keys that it has stored in its TPM here: suspend "
					  "BitLocker if you have set that up here, and confirm with --yes");
	for (size_t i = 0; rc == 0 && i < json_array_size(m->disks); i++) {
		const json_t *disk = json_array_get(m->disks, i);
		bool here = false, there = false;
		rc = disk_location_exists(&t->source, disk, "to", &here);
		if (rc == 0)
			rc = disk_location_exists(&t->source, disk, "from", &there);
		if (rc == 0 && here && there)
			machine_block_takeover(m, "the source has a new %s: rename that",
					       source_json_get_string(disk, "from"));
		else if (rc == 0 && !here && !there)
			machine_block_takeover(m, "the source does not find %s: was the volume deleted?",
					       source_json_get_string(disk, "to"));
	}
	return machine_block_takeover_on_error(&t->source, m, rc);
}

/* Takes the disks from the domain. *ret_start: the machine has to run afterwards. */
static int detach_disks_for_hand_back(struct takeover *t, struct machine *m, bool *ret_start)
{
	const Gantry__Domain *d = find_domain(t, m->spec->uuid);
	enum takeover_stage stage = takeover_stage_of_domain(d);
	const char *how = takeover_is_placeholder_domain(d) ? "destroy" : "shutdown";

	*ret_start = stage < STAGE_DONE	   ? m->running
		     : stage == STAGE_DONE ? d->goal == GOAL_RUNNING
					   : stage == STAGE_LEAVING;
	stage = *ret_start ? STAGE_LEAVING : STAGE_LEAVING_STOPPED;
	if (d->host[0] != '\0')
		print_takeover_step(t, m, "shutting down");
	int rc = stage != takeover_stage_of_domain(d)
			 ? edit_domain_spec_and_labels(t, m->spec, EDIT_NOTHING, stage, m->record)
			 : 0;
	if (rc == 0)
		rc = stop_domain_in_cluster(t, m->spec->uuid, how);
	return rc == 0 ? edit_domain_spec_and_labels(t, m->spec, EDIT_EMPTY, stage, m->record) : rc;
}

static int restore_vm_on_source_hypervisor(struct takeover *t, struct machine *m, const Gantry__DomainSpec *now,
					   bool start)
{
	struct source *s = &t->source;
	_cleanup_free_ char *config = takeover_hand_back_config(s, m, now);
	bool running = false;
	int rc = m->held ? s->kind->release(s, m, config) : 0;

	if (rc == 0)
		rc = s->kind->is_running(s, m, &running);
	for (size_t i = 0; rc == 0 && start && !running && i < json_array_size(m->disks); i++)
		rc = disk_users_check_none(s, source_json_get_string(json_array_get(m->disks, i), "from"));
	if (rc == 0 && start && !running) {
		print_takeover_step(t, m, "starting at the source");
		rc = s->kind->start(s, m) ?: s->kind->is_running(s, m, &running);
	}
	/* pvesh succeeds even if the task that it has started fails. */
	if (rc == 0 && start && !running)
		return err_set(s->err, EIO,
			       "the source has it again, but has not started it: see the log of that task there");
	return rc == 0 ? s->kind->resume(s, m, now->autostart, running) : rc;
}

int takeover_return_vm_to_source(struct takeover *t, struct machine *m)
{
	uint64_t began_ms = clock_monotonic_ms();
	bool start = false;
	int rc = takeover_refresh_cluster_state(t);

	if (rc < 0 || !m->record)
		return rc < 0 ? rc : drop_old_takeover_attempt(t, m);
	const Gantry__Domain *d = find_domain(t, m->spec->uuid);
	_cleanup_spec_ Gantry__DomainSpec *now = d ? next_spec_of_domain(d) : pb_clone(m->spec);
	bool ran = d && d->host[0] != '\0';
	if (d)
		rc = detach_disks_for_hand_back(t, m, &start);
	if (rc == 0)
		print_takeover_step(t, m, "returning its disks");
	for (size_t i = 0; rc == 0 && i < json_array_size(m->disks); i++) {
		rc = drop_takeover_volume(t, json_array_get(m->disks, i), true);
		if (rc == 0)
			rc = disk_location_move(&t->source, json_array_get(m->disks, i), true);
	}
	if (rc == 0)
		rc = restore_vm_on_source_hypervisor(t, m, now, start);
	t->down_ms = rc == 0 && ran && start ? clock_monotonic_ms() - began_ms : 0;
	if (rc == 0)
		rc = firmware_import_delete_state(&t->source, m, m->spec->uuid);
	if (rc == 0)
		rc = undefine_domain(t, m->spec->uuid);
	return rc == 0 ? takeover_record_delete(&t->source, m->spec->uuid) : rc;
}
