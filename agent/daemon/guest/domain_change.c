#include "agent/daemon/guest/domain_change.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/core/domain_diff.h"
#include "agent/daemon/domain/domain.h"
#include "agent/daemon/domain/domain_devices.h"
#include "agent/daemon/domain/domain_cdrom.h"
#include "agent/daemon/domain/domain_hotplug.h"
#include "agent/daemon/domain/domain_launch.h"
#include "agent/daemon/domain/domain_nfs.h"
#include "agent/daemon/domain/hotplug_devs.h"
#include "agent/daemon/domain/domain_ports.h"
#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/domain/domain_tuning.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/guest/domain_balloon.h"
#include "agent/daemon/guest/domain_io.h"
#include "agent/daemon/guest/guest_agent.h"
#include "hypervisor/network/bridge.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/qemu_plug.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/guest/domain_memory.h"
#include "lib/cluster/guest/tcg_quirks.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "lib/spec/disk_hardware.h"
#include "lib/spec/spec.h"
#include "lib/base/fault.h"

#define CHANGE_GUEST_MS 20000
#define CHANGE_TRAY_MS 5000 /* for the guest to unlock a drive */
#define CHANGE_NODE_MS 3000 /* after either, for QEMU to release a block node */

/* One difference that is being resolved. */
struct domain_change {
	struct domain_diff diff;
	Gantry__DomainSpec *want;
	uint64_t task_id;     /* 0: no task requests it */
	char description[80]; /* the difference, for people */
	struct qemu_steps steps, undo;
	size_t step;
	bool leased;	     /* the disk that is attached or detached has its lease */
	bool failed;	     /* the change is being undone */
	bool guest_notified; /* the guest has been asked */
	uint64_t again_ms, until_ms;
	uint64_t balloon_gap; /* bytes between the guest's memory and the target, at its last progress; 0: not known */
	bool balloon_moved;
	uint64_t check_until_ms; /* until when the guest may say whether it uses the disk; 0: it is not asked */
	char *tap;
	char *tap_name; /* of a NIC that is attached, also before its tap exists; the steps refer to it */
	struct err err;
};

#define QUERY_MS 300
#define FSINFO_TIMEOUT_MS 3000 /* for a guest agent to list its file systems */
#define FSINFO_POLL_MS 50

#define CHANGE_QUERY_MS 500
#define CHANGE_SILENT_MS 10000
#define CHANGE_RETRY_MS                                                                                                \
	10000 /* for changes that no task requests: a device that the guest released too late is attached again */

/* The result of the last comparison with the goal. */
struct last_reconfig {
	uint64_t task; /* the goal's task, which has ended here; 0: none */
	bool failed;
	char *reason;
	uint64_t again_ms;
	uint64_t alike_goals; /* the goals (goals_count) with which the domain was found to match; 0: compare again */
	uint64_t cdroms_seen; /* domain_cdrom_pool_health_hash() */
	char **released;      /* vdevs of the disks that the guest has released unasked, and that the spec still has */
	size_t n_released;
};

DOMAIN_PART_DATA(struct last_reconfig, past_of, domain_change)

/* Compares the domain with its goal again, although the goal has not changed. */
static void request_domain_spec_recheck(struct domain *d)
{
	past_of(d)->alike_goals = 0;
}

static void fail_live_reconfig(struct domain *d, const char *reason)
{
	struct domain_change *c = d->change;
	_cleanup_free_ char *own = str_printf("domain '%s': ", d->name);
	size_t prefix_len = strncmp(reason, own, strlen(own)) == 0 ? strlen(own) : 0;

	c->failed = true;
	c->step = 0;
	err_set(&c->err, EIO, "%scannot %s: %s", own, c->description, reason + prefix_len);
	host_schedule_reconcile(d->host);
}

/* ---- memory ---- */

static uint64_t balloon_target(const struct domain *d, uint64_t bytes)
{
	return bytes < d->run->ram_bytes ? bytes : d->run->ram_bytes;
}

static void set_balloon(struct domain *d, uint64_t bytes)
{
	domain_qmp_execute(d, "balloon", json_pack("{s:I}", "value", (json_int_t)balloon_target(d, bytes)),
			   domain_log_qmp_failure);
}

void domain_set_initial_balloon(struct domain *d)
{
	if (d->spec->max_memory_bytes > d->spec->memory_bytes)
		set_balloon(d, d->spec->memory_bytes);
}

static void on_balloon_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct domain_change *c = d->change;
	uint64_t target = balloon_target(d, c->want->memory_bytes), now = host_now_ms(d->host);
	uint64_t actual = rc == 0 ? (uint64_t)json_integer_value(json_object_get(ret, "actual")) : 0;
	uint64_t gap = actual > target ? actual - target : target - actual;
	bool shrinks = c->want->memory_bytes < d->spec->memory_bytes;

	c->again_ms = now + QUERY_MS;
	host_schedule_reconcile(d->host);
	if (rc == 0 && (shrinks ? actual <= target + BALLOON_NEAR_BYTES : actual + BALLOON_NEAR_BYTES >= target)) {
		domain_balloon_record(d, actual);
		c->step = 1;
		return;
	}
	/* A large guest needs minutes: its time begins again whenever it has come closer. */
	if (rc == 0 && (c->balloon_gap == 0 || gap + BALLOON_NEAR_BYTES <= c->balloon_gap)) {
		c->balloon_moved = c->balloon_gap != 0;
		c->balloon_gap = gap;
		c->until_ms = now + CHANGE_GUEST_MS;
	}
	if (now < c->until_ms)
		return;
	_cleanup_free_ char *text =
		rc < 0 ? str_dup(err->text)
		       : str_printf("the guest has %" PRIu64 " MiB and does not %s to %" PRIu64 " MiB: %s",
				    actual >> 20, shrinks ? "shrink" : "grow", target >> 20,
				    !c->balloon_moved ? "it needs a balloon driver, and free memory"
				    : shrinks	      ? "it has no more free memory; choose a larger size"
						      : "its balloon driver has stopped");
	set_balloon(d, d->spec->memory_bytes);
	fail_live_reconfig(d, text);
}

/* Requests the next step if there is one, and returns true if nothing is left to do. */
static bool step_balloon_to_target(struct domain *d)
{
	struct domain_change *c = d->change;

	if (c->step == 1)
		return true;
	if (!c->guest_notified)
		set_balloon(d, c->want->memory_bytes);
	c->guest_notified = true;
	domain_job_send_qmp(d, JOB_CHANGE, "query-balloon", NULL, on_balloon_reply);
	return false;
}

/* ---- vCPUs ---- */

static json_int_t cpu_topology_id(json_t *cpu, const char *name)
{
	return json_integer_value(json_object_get(json_object_get(cpu, "props"), name));
}

/* Returns a number that sorts vCPUs as QEMU creates them at a start: by socket, core and thread. */
static json_int_t vcpu_sort_key(json_t *cpu)
{
	return (cpu_topology_id(cpu, "socket-id") * LIMIT_DOMAIN_VCPUS + cpu_topology_id(cpu, "core-id")) *
		       LIMIT_DOMAIN_VCPUS +
	       cpu_topology_id(cpu, "thread-id");
}

/* The next vCPU to add is the lowest missing one, the next to remove the highest: both sides of a migration have the
 * first ones. */
static json_t *next_vcpu_to_hotplug(json_t *cpus, bool more)
{
	json_t *best = NULL, *cpu;
	size_t i;

	json_array_foreach (cpus, i, cpu) {
		bool there = json_object_get(cpu, "qom-path") != NULL;

		if (there == more)
			continue;
		if (!best ||
		    (more ? vcpu_sort_key(cpu) < vcpu_sort_key(best) : vcpu_sort_key(cpu) > vcpu_sort_key(best)))
			best = cpu;
	}
	return best;
}

static uint32_t count_plugged_vcpus(json_t *cpus)
{
	uint32_t there = 0;
	json_t *cpu;
	size_t i;

	json_array_foreach (cpus, i, cpu)
		there += json_object_get(cpu, "qom-path") != NULL;
	return there;
}

static void on_vcpu_hotplug_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	/* Asking again for one that is already being released is no error. */
	if (rc < 0 && d->change->want->vcpus > d->spec->vcpus)
		fail_live_reconfig(d, err->text);
}

static void hotplug_vcpu(struct domain *d, json_t *cpu, bool more)
{
	json_t *args;

	if (more) {
		_cleanup_free_ char *id = str_printf("vcpu%" PRIu64, (uint64_t)vcpu_sort_key(cpu));
		args = json_copy(json_object_get(cpu, "props"));
		json_object_set(args, "driver", json_object_get(cpu, "type"));
		json_object_set_new(args, "id", json_string(id));
	} else {
		args = json_pack("{s:O}", "id", json_object_get(cpu, "qom-path"));
	}
	domain_job_send_qmp(d, JOB_CHANGE, more ? "device_add" : "device_del", args, on_vcpu_hotplug_reply);
}

static void on_hotpluggable_cpus(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct domain_change *c = d->change;
	uint32_t there = rc == 0 ? count_plugged_vcpus(ret) : 0;
	bool more = there < c->want->vcpus;
	uint64_t now = host_now_ms(d->host);

	if (rc == 0 && there == c->want->vcpus) {
		c->step = 1;
		return;
	}
	json_t *cpu = rc == 0 ? next_vcpu_to_hotplug(ret, more) : NULL;
	if (now < c->until_ms && (cpu || rc < 0)) {
		c->again_ms = now + (more ? 0 : QUERY_MS);
		if (cpu)
			hotplug_vcpu(d, cpu, more);
		return;
	}
	_cleanup_free_ char *text =
		rc < 0 ? str_dup(err->text)
		       : str_printf("the guest keeps %u of them: has it booted, and does it support CPU hot-plug?",
				    there);
	/* Those that it did release are added again when the goal returns to the old number. */
	if (rc == 0) {
		d->spec->vcpus = there;
		request_domain_spec_recheck(d);
	}
	fail_live_reconfig(d, text);
}

/* Whether this QEMU supports the change at all. */
static int check_vcpu_hotplug_support(const struct domain *d, struct err *err)
{
	const char *blocker = tcg_vcpu_hotplug_blocker(d->run->accel, d->spec, d->change->want->vcpus);

	return blocker ? err_set(err, ENOTSUP, "%s; stop the domain first", blocker) : 0;
}

static bool step_vcpu_count_to_target(struct domain *d)
{
	if (d->change->step == 1)
		return true;
	domain_job_send_qmp(d, JOB_CHANGE, "query-hotpluggable-cpus", NULL, on_hotpluggable_cpus);
	return false;
}

/* ---- a disk that is to be detached ---- */

/* Asks the guest agent, if it answers, whether the guest uses the disk that is to be detached. */
static void query_disk_in_use_by_guest(struct domain *d, const char *vdev)
{
	const Gantry__Disk *disk = derived_disk_by_vdev(d->spec, vdev);
	_cleanup_free_ char *serial =
		str_printf("%.*s", DISK_VIRTIO_SERIAL_CHARS, disk ? disk_hardware_serial(disk) : vdev);

	d->change->check_until_ms =
		guest_agent_query_disk_in_use(d, serial) ? host_now_ms(d->host) + FSINFO_TIMEOUT_MS : 0;
}

static bool check_disk_unmounted_in_guest(struct domain *d)
{
	struct domain_change *c = d->change;
	const char *where = NULL;

	if (c->check_until_ms == 0)
		return true;
	enum qga_disk prefix_len = guest_agent_disk_in_use_result(d, &where);
	if (prefix_len == QGA_DISK_PENDING && host_now_ms(d->host) < c->check_until_ms) {
		c->again_ms = host_now_ms(d->host) + FSINFO_POLL_MS;
		return false;
	}
	c->check_until_ms = 0;
	/* One file system that does not answer can block the guest agent: the guest does not hang. */
	if (prefix_len == QGA_DISK_PENDING)
		guest_watch_reset_liveness(guest_agent_liveness(d));
	if (prefix_len != QGA_DISK_MOUNTED)
		return true;
	_cleanup_free_ char *text =
		str_printf("the guest has it mounted at %s: unmount it there first; --force detaches it anyway", where);
	fail_live_reconfig(d, text);
	return false;
}

/* ---- the end of one difference ---- */

static void live_reconfig_free(struct domain_change *c)
{
	qemu_steps_clear(&c->steps);
	qemu_steps_clear(&c->undo);
	gantry__domain_spec__free_unpacked(c->want, NULL);
	free(c->tap);
	free(c->tap_name);
	free(c);
}

static void clear_released_disks(struct domain *d)
{
	pb_set_string_array(&past_of(d)->released, &past_of(d)->n_released, NULL, 0);
}

static void clear_live_reconfig_state(struct domain *d)
{
	clear_released_disks(d);
	if (d->change)
		live_reconfig_free(d->change);
	d->change = NULL;
	domain_job_end(d, JOB_CHANGE);
	free(past_of(d)->reason);
}

static void finish_live_reconfig(struct domain *d)
{
	struct domain_change *c = d->change;

	fault_point("change.applied");
	if (c->diff.op == DIFF_NIC_DETACH)
		domain_tap_delete(d, c->tap);
	if (c->diff.op == DIFF_HOSTDEV_DETACH)
		domain_devices_request_rescan(d->host);
	domain_diff_apply(d->spec, c->want, &c->diff);
	log_notice("domain %s: changed by '%s'", d->name, c->description);
	d->change = NULL;
	domain_job_end(d, JOB_CHANGE);
	live_reconfig_free(c);
	domain_record_try_write_state_file(d);
	host_schedule_reconcile(d->host);
}

/* Everything is as before. */
static void on_live_reconfig_rolled_back(struct domain *d)
{
	struct domain_change *c = d->change;

	if (c->diff.op == DIFF_NIC_ATTACH && c->tap)
		domain_tap_delete(d, c->tap);
	log_warning("domain %s: %s", d->name, c->err.text);
	if (c->task_id != 0) {
		past_of(d)->task = c->task_id;
		past_of(d)->failed = true;
		str_set(&past_of(d)->reason, c->err.text);
	}
	past_of(d)->again_ms = host_now_ms(d->host) + (c->task_id ? 0 : CHANGE_RETRY_MS);
	d->change = NULL;
	domain_job_end(d, JOB_CHANGE);
	live_reconfig_free(c);
	host_schedule_reconcile(d->host);
}

/* ---- leases ---- */

static void on_disk_lease_removed(void *data, int rc, const struct err *err)
{
	struct domain *d = data;
	struct domain_change *c = d->change;
	uint64_t now = host_now_ms(d->host);

	if (rc < 0 && now < c->until_ms) {
		c->again_ms = now + CHANGE_QUERY_MS;
		return;
	}
	if (rc < 0)
		log_warning("domain %s: the lease of a detached disk could not be released: %s", d->name, err->text);
	c->leased = false;
	c->until_ms = now; /* a slow pool must not count as a silent QEMU */
}

static const Gantry__Disk *disk_being_hotplugged(const struct domain *d)
{
	const struct domain_change *c = d->change;

	return c->diff.op == DIFF_DISK_DETACH ? d->spec->disks[c->diff.at] : c->want->disks[c->diff.at];
}

/* QEMU no longer uses the disk: its volume is available to others. */
static bool release_detached_disk_lease(struct domain *d)
{
	struct domain_call *call;
	struct domain_change *c = d->change;

	if (!c->leased)
		return true;
	call = domain_call_new_async(d, JOB_CHANGE, on_disk_lease_removed);
	c->leased =
		domain_call_end_if_start_failed(call, storage_leases_remove_disk(d->leases, disk_being_hotplugged(d),
										 domain_call_run_callback, call)) == 0;
	return !c->leased;
}

/* ---- scripts ---- */

/* QEMU no longer uses the device, or has never got it. Returns true if no script has to remove it. */
static bool remove_device_backend(struct domain *d)
{
	struct domain_change *c = d->change;
	const Gantry__DomainSpec *spec = c->failed ? c->want : d->spec;

	if (c->diff.op == (c->failed ? DIFF_DISK_ATTACH : DIFF_DISK_DETACH))
		hotplug_devs_mark_for_removal(d, spec->disks[c->diff.at]->vdev);
	else if (c->diff.op == (c->failed ? DIFF_NIC_ATTACH : DIFF_NIC_DETACH))
		hotplug_devs_mark_for_removal(d, spec->nics[c->diff.at]->mac);
	if (!domain_hotplug_run_scripts(d, JOB_CHANGE, NULL))
		return true;
	/* QEMU's part is over. */
	c->until_ms = UINT64_MAX - CHANGE_SILENT_MS;
	return false;
}

/* ---- QEMU's steps ---- */

static const char *unplug_refusal_reason(enum qemu_step_kind kind)
{
	return kind == QEMU_STEP_TRAY ? "the guest has locked the drive: unmount the medium there first"
				      : "the guest does not release it: has it booted, and does it support hot-plug?";
}

static int plan_disk_hotplug_qmp_steps(struct domain *d, const Gantry__DomainSpec *spec, size_t at,
				       struct qemu_steps *ret, struct err *err)
{
	struct qemu_args_disk *disks = mem_alloc((spec->n_disks + 1) * sizeof(*disks));
	const struct qemu_args_host host = {.disks = disks, .uid = d->uid};
	const Gantry__Disk *disk = spec->disks[at];
	_cleanup_free_ char *uri = NULL;
	int rc = 0;

	if (*disk->script)
		uri = hotplug_devs_block_dev_path(d, disk->vdev);
	else if (disk->pool[0] != '\0' && !disk->empty)
		rc = domain_disk_uri(d, disk, &uri, err);
	else
		uri = str_dup(disk->path);
	disks[at].uri = uri;
	domain_tuning_for_disk(d, disk, &disks[at]);
	if (rc == 0)
		rc = domain_nfs_prepare_hotplug(d, disk, err);
	if (rc == 0)
		rc = disk->cdrom ? qemu_plug_plan_change_medium(spec, at, &host, ret, err)
				 : qemu_plug_plan_attach_disk(spec, at, &host, ret, err);
	free(disks);
	return rc;
}

/* The next disk with this vdev would get a node that stays, so the domain keeps the disk and its lease. */
static void fail_on_busy_block_node(struct domain *d, const char *reason)
{
	struct domain_change *c = d->change;
	struct err err;

	if (c->diff.op == DIFF_DISK_DETACH && plan_disk_hotplug_qmp_steps(d, d->spec, c->diff.at, &c->undo, &err) < 0) {
		log_warning("domain %s: the disk cannot be attached again: %s", d->name, err.text);
		qemu_steps_clear(&c->undo);
	}
	fail_live_reconfig(d, reason);
}

static void on_hotplug_qmp_step_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct domain_change *c = d->change;
	struct qemu_steps *steps = c->failed ? &c->undo : &c->steps;
	const struct qemu_step *step = &steps->v[c->step];
	uint64_t now = host_now_ms(d->host);
	uint64_t until_ms = c->until_ms + (step->kind == QEMU_STEP_CLOSE_NODE ? CHANGE_NODE_MS : 0);
	enum qemu_step_result result = qemu_plug_classify_qmp_reply(step->kind, rc);

	if (result == QEMU_STEP_DONE) {
		c->step++;
	} else if (result == QEMU_STEP_AGAIN && now < until_ms) {
		c->again_ms = now + CHANGE_QUERY_MS;
		/* If the guest has unlocked the tray in the meantime, the tray has to be opened too, which is the step
		 * before. */
		c->step -= step->kind == QEMU_STEP_TRAY ? 1 : 0;
	} else if (step->kind == QEMU_STEP_CLOSE_NODE && !c->failed) {
		fail_on_busy_block_node(d, err->text);
	} else if (c->failed) {
		log_warning("domain %s: %s could not be undone: %s", d->name, step->command,
			    rc < 0 ? err->text : "the guest does not agree");
		c->step++;
	} else {
		/* A drive that could not be opened keeps its medium. */
		if (step->kind != QEMU_STEP_REQUIRED)
			qemu_steps_clear(&c->undo);
		fail_live_reconfig(d, result == QEMU_STEP_AGAIN ? unplug_refusal_reason(step->kind) : err->text);
	}
}

/* The tap is opened by the agent, with its rights. */
static void send_qmp_step_with_tap(struct domain *d, const struct qemu_step *step)
{
	const struct domain_change *c = d->change;
	_cleanup_close_ int fd = tap_open(step->opens, qemu_args_nic_queues(c->want, c->diff.at), NULL);
	_cleanup_free_ char *why = fd < 0 ? str_printf("%s: %s", step->opens, strerror(-fd)) : NULL;

	if (fd >= 0)
		domain_job_send_qmp_fd(d, JOB_CHANGE, step->command, json_incref(step->args), fd,
				       on_hotplug_qmp_step_reply);
	else if (!d->change->failed)
		fail_live_reconfig(d, why);
	else
		d->change->step++;
}

/* Returns true if all steps are done. */
static bool run_next_hotplug_qmp_step(struct domain *d, struct qemu_steps *steps)
{
	struct domain_change *c = d->change;
	const struct qemu_step *step = &steps->v[c->step];

	if (c->step >= steps->n)
		return true;
	if (step->tap)
		send_qmp_step_with_tap(d, step);
	else if (step->opens)
		domain_job_send_qmp_file(d, JOB_CHANGE, step->command, json_incref(step->args), step->opens,
					 qemu_step_open_flags(step), on_hotplug_qmp_step_reply);
	else
		domain_job_send_qmp(d, JOB_CHANGE, step->command, qemu_step_qmp_args(step), on_hotplug_qmp_step_reply);
	return false;
}

static void advance_live_reconfig(struct domain *d)
{
	struct domain_change *c = d->change;

	if (domain_job_has_pending_call(d, JOB_CHANGE) || host_now_ms(d->host) < c->again_ms)
		return;
	if (!c->failed && host_now_ms(d->host) >= c->until_ms + CHANGE_SILENT_MS)
		fail_live_reconfig(d, "QEMU does not answer");
	if (c->failed) {
		if (run_next_hotplug_qmp_step(d, &c->undo) &&
		    (c->diff.op == DIFF_DISK_DETACH || release_detached_disk_lease(d)) && remove_device_backend(d))
			on_live_reconfig_rolled_back(d);
		return;
	}
	if (c->diff.op == DIFF_MEMORY) {
		if (step_balloon_to_target(d))
			finish_live_reconfig(d);
	} else if (c->diff.op == DIFF_VCPUS) {
		if (step_vcpu_count_to_target(d))
			finish_live_reconfig(d);
	} else if (check_disk_unmounted_in_guest(d) && run_next_hotplug_qmp_step(d, &c->steps) &&
		   (c->diff.op != DIFF_DISK_DETACH || release_detached_disk_lease(d)) && remove_device_backend(d)) {
		finish_live_reconfig(d);
	}
}

/* ---- the start of one difference ---- */

static size_t disk_index_in_spec(const Gantry__DomainSpec *spec, const char *vdev)
{
	size_t i = 0;

	while (i < spec->n_disks && strcmp(spec->disks[i]->vdev, vdev) != 0)
		i++;
	return i;
}

/* The device's script has run, or it has none that has to; or a device was taken from the host. */
static void on_device_backend_ready(void *data, int rc, const struct err *err)
{
	struct domain *d = data;
	struct domain_change *c = d->change;
	struct err local;

	c->until_ms = host_now_ms(d->host) +
		      (c->diff.op == DIFF_HOSTDEV_ATTACH ? domain_devices_vfio_timeout_ms(d) : CHANGE_GUEST_MS);
	if (rc == 0 && c->diff.op == DIFF_DISK_ATTACH) {
		rc = plan_disk_hotplug_qmp_steps(d, c->want, c->diff.at, &c->steps, &local);
		err = &local;
	}
	if (rc < 0) {
		qemu_steps_clear(&c->undo);
		fail_live_reconfig(d, err->text);
	}
}

static int prepare_scripted_disk_attach(struct domain *d, struct domain_change *c, struct err *err)
{
	int rc = qemu_plug_plan_detach_disk(c->want, c->diff.at, &c->undo, err);

	if (rc == 0)
		rc = hotplug_devs_add_disk(d, c->want, c->diff.at, err);
	if (rc < 0)
		return rc;
	if (!domain_hotplug_run_scripts(d, JOB_CHANGE, on_device_backend_ready))
		on_device_backend_ready(d, 0, NULL);
	return 0;
}

static int prepare_nic_attach(struct domain *d, struct domain_change *c, struct err *err)
{
	struct qemu_args_nic *nics = mem_alloc((c->want->n_nics + 1) * sizeof(*nics));
	const struct qemu_args_host host = {.nics = nics, .uid = d->uid};
	const char *name = c->tap_name = domain_tap_name(d, c->want, c->diff.at);
	size_t n = 0;

	nics[c->diff.at] = domain_tuning_for_nic(d);
	nics[c->diff.at].ifname = name;
	int rc = qemu_plug_plan_attach_nic(c->want, c->diff.at, &host, &c->steps, err);
	free(nics);
	if (rc == 0)
		rc = qemu_plug_plan_detach_nic(c->want, c->diff.at, &c->undo, err);
	qemu_plug_plan_close_nic_fds(c->want, c->diff.at, &c->undo);
	if (rc == 0)
		rc = domain_tap_create(d, c->want, c->diff.at, &c->tap, err);
	while (d->taps && d->taps[n] && strcmp(d->taps[n], name) != 0)
		n++;
	if (rc == -EBUSY && d->taps && d->taps[n]) {
		/* The previous agent has given the tap to QEMU. */
		rc = 0;
		str_set(&c->tap, name);
		while (strcmp(c->steps.v[c->step].command, "device_add") != 0)
			c->step++;
	}
	if (rc < 0)
		return rc;
	if (!d->taps || !d->taps[n]) {
		d->taps = mem_realloc(d->taps, (n + 2) * sizeof(*d->taps));
		d->taps[n] = str_dup(name);
		d->taps[n + 1] = NULL;
	}
	/* If the agent is killed now, the next one finds the change in the record. */
	domain_record_try_write_state_file(d);
	rc = domain_ports_update_tap_rules(d->host, err);
	if (rc == 0)
		domain_hotplug_run_scripts(d, JOB_CHANGE, on_device_backend_ready);
	return rc;
}

static int plan_nic_detach(struct domain *d, struct domain_change *c, struct err *err)
{
	c->tap = domain_tap_name(d, d->spec, c->diff.at);
	return qemu_plug_plan_detach_nic(d->spec, c->diff.at, &c->steps, err);
}

static void on_disk_lease_added(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	d->change->leased = rc == 0;
	if (rc < 0) {
		qemu_steps_clear(&d->change->undo);
		fail_live_reconfig(d, err->text);
	}
	host_schedule_reconcile(d->host);
}

static int prepare_disk_attach(struct domain *d, struct domain_change *c, struct err *err)
{
	struct domain_call *call;
	const Gantry__Disk *disk = c->want->disks[c->diff.at];
	int rc = domain_launch_check_disk(d, disk, err);

	if (rc == 0 && *disk->script)
		return prepare_scripted_disk_attach(d, c, err);
	if (rc == 0)
		rc = plan_disk_hotplug_qmp_steps(d, c->want, c->diff.at, &c->steps, err);
	if (rc == 0)
		rc = qemu_plug_plan_detach_disk(c->want, c->diff.at, &c->undo, err);
	if (rc < 0 || !storage_disk_needs_lease(disk))
		return rc;
	call = domain_call_new_async(d, JOB_CHANGE, on_disk_lease_added);
	return domain_call_end_if_start_failed(
		call, storage_leases_add_disk(d->leases, disk, domain_call_run_callback, call, err));
}

static int prepare_hostdev_attach(struct domain *d, struct domain_change *c, struct err *err)
{
	Gantry__DomainSpec only = GANTRY__DOMAIN_SPEC__INIT;
	int rc = qemu_plug_plan_attach_hostdev(c->want, c->diff.at, &c->steps, err);

	if (rc < 0)
		return rc;
	qemu_plug_plan_detach_hostdev(c->want->held[c->diff.at], &c->undo);
	only.held = c->want->held + c->diff.at;
	only.n_held = 1;
	domain_devices_raise_memlock(d);
	domain_devices_acquire_hostdevs(d, JOB_CHANGE, &only, on_device_backend_ready);
	return 0;
}

static int prepare_live_reconfig(struct domain *d, struct domain_change *c, struct err *err)
{
	int rc;

	switch (c->diff.op) {
	case DIFF_HOSTDEV_DETACH:
		qemu_plug_plan_detach_hostdev(d->spec->held[c->diff.at], &c->steps);
		return 0;
	case DIFF_HOSTDEV_ATTACH:
		return prepare_hostdev_attach(d, c, err);
	case DIFF_DISK_DETACH:
		c->leased = storage_disk_needs_lease(d->spec->disks[c->diff.at]);
		return qemu_plug_plan_detach_disk(d->spec, c->diff.at, &c->steps, err);
	case DIFF_DISK_ATTACH:
		return prepare_disk_attach(d, c, err);
	case DIFF_MEDIUM:
		rc = domain_launch_check_disk(d, c->want->disks[c->diff.at], err);
		if (rc == 0)
			rc = plan_disk_hotplug_qmp_steps(d, c->want, c->diff.at, &c->steps, err);
		return rc < 0 ? rc
			      : plan_disk_hotplug_qmp_steps(
					d, d->spec, disk_index_in_spec(d->spec, c->want->disks[c->diff.at]->vdev),
					&c->undo, err);
	case DIFF_LIMITS:
		qemu_plug_plan_io_limits(c->want, c->diff.at, &c->steps);
		return 0;
	case DIFF_NIC_DETACH:
		return plan_nic_detach(d, c, err);
	case DIFF_NIC_ATTACH:
		return prepare_nic_attach(d, c, err);
	case DIFF_VCPUS:
		return check_vcpu_hotplug_support(d, err);
	default:
		return 0;
	}
}

/* want: taken over. */
static void begin_live_reconfig(struct domain *d, const Gantry__DomainGoal *goal, Gantry__DomainSpec *want,
				const struct domain_diff *diff)
{
	struct domain_change *c = mem_alloc(sizeof(*c));
	struct err err;

	c->diff = *diff;
	c->want = want;
	c->task_id = goal->change_task;
	c->until_ms = host_now_ms(d->host) + (diff->op == DIFF_MEDIUM ? CHANGE_TRAY_MS : CHANGE_GUEST_MS);
	domain_diff_to_string(d->spec, c->want, diff, c->description, sizeof(c->description));
	d->change = c;
	domain_job_begin(d, JOB_CHANGE);
	if (spec_validate_strings(c->want, &err) < 0 || prepare_live_reconfig(d, c, &err) < 0) {
		qemu_steps_clear(&c->undo);
		fail_live_reconfig(d, err.text);
	} else if (diff->op == DIFF_DISK_DETACH && c->task_id != 0 && !goal->change_force) {
		query_disk_in_use_by_guest(d, d->spec->disks[diff->at]->vdev);
	}
}

/* NULL: the domain matched its goal, and nothing has changed since. */
static Gantry__DomainSpec *next_desired_domain_spec(struct domain *d, const Gantry__DomainGoal *goal)
{
	uint64_t cdroms = domain_cdrom_pool_health_hash(d->host, goal->spec);

	if (past_of(d)->alike_goals == d->host->goals_count && past_of(d)->cdroms_seen == cdroms)
		return NULL;
	past_of(d)->cdroms_seen = cdroms;
	return domain_cdrom_effective_spec(d, goal);
}

/* These jobs find their block nodes by the spec. A requested snapshot or save goes before the next attach. */
static bool is_disk_list_in_use(const struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;

	return d->mirror || d->backup || (goal && (goal->snapshot_work || goal->save));
}

static void remove_released_disks_from_spec(struct domain *d)
{
	for (size_t i = d->spec->n_disks; i-- > 0;) {
		if (!pb_strings_contain(past_of(d)->released, past_of(d)->n_released, d->spec->disks[i]->vdev))
			continue;
		PB_REMOVE(d->spec, disks, i);
		request_domain_spec_recheck(d);
	}
	clear_released_disks(d);
}

static void reconcile_live_reconfig(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	struct domain_diff diff = {0};
	Gantry__DomainSpec *want;

	if (d->change) {
		if (d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED)
			advance_live_reconfig(d);
		return;
	}
	if (past_of(d)->n_released > 0 && !is_disk_list_in_use(d))
		remove_released_disks_from_spec(d);
	if (goal && goal->change_task != past_of(d)->task)
		past_of(d)->task = 0;
	/* A finished task stays until the cluster knows its result. */
	if (past_of(d)->task != 0 || host_now_ms(d->host) < past_of(d)->again_ms ||
	    !domain_job_may_begin(d, JOB_CHANGE, domain_io_error_message(d)))
		return;
	want = next_desired_domain_spec(d, goal);
	if (want)
		diff = domain_diff_find_first(d->spec, want);
	if (diff.op == DIFF_METADATA) {
		gantry__domain_spec__free_unpacked(d->spec, NULL);
		d->spec = want;
		domain_record_try_write_state_file(d);
		d->host->ports_check_ms = 0; /* its NICs may have other addresses, or rates */
	} else if (diff.op != DIFF_NONE) {
		begin_live_reconfig(d, goal, want, &diff);
		host_schedule_reconcile(d->host);
		return;
	} else if (want) {
		gantry__domain_spec__free_unpacked(want, NULL);
	}
	past_of(d)->alike_goals = d->host->goals_count;
	past_of(d)->task = goal->change_task;
	past_of(d)->failed = false;
	if (past_of(d)->task != 0)
		host_schedule_reconcile(d->host);
}

static void report_live_reconfig_status(const struct domain *d, Gantry__DomainReport *report)
{
	const struct last_reconfig *past = past_of(d);

	if (past->task == 0 || past->task != d->life.goal->change_task || !domain_has_qemu(d))
		return;
	report->change_task = past->task;
	report->change_failed = past->failed;
	if (past->failed)
		pb_set_string(&report->change_reason, past->reason);
}

static void remove_hostdev_from_spec(struct domain *d, const char *id)
{
	for (size_t i = 0; i < d->spec->n_held; i++) {
		_cleanup_free_ char *own = str_printf(QEMU_DEVICE_ID "%u-0", d->spec->held[i]->slot);

		if (strcmp(id, own) != 0)
			continue;
		log_warning("domain %s: the guest released device %s unasked or too late: it is attached again",
			    d->name, d->spec->held[i]->item);
		domain_diff_apply(d->spec, d->spec, &(struct domain_diff){DIFF_HOSTDEV_DETACH, i});
		request_domain_spec_recheck(d);
		return;
	}
}

/* A device that was removed without a request is given back to the guest. */
static void on_qemu_device_deleted(struct domain *d, json_t *event_data)
{
	const char *device = json_string_value(json_object_get(event_data, "device"));

	if (device && !d->change && d->spec)
		remove_hostdev_from_spec(d, device);
	if (!device || d->change || !d->spec || strncmp(device, "vdev-", 5) != 0)
		return;
	if (disk_index_in_spec(d->spec, device + 5) == d->spec->n_disks)
		return;
	log_warning("domain %s: the guest released disk %s too late: it is attached again", d->name, device + 5);
	pb_string_append(&past_of(d)->released, &past_of(d)->n_released, device + 5);
}

const struct domain_part domain_change_part = {
	.size = sizeof(struct last_reconfig),
	.events = (const struct qemu_event[]){{"DEVICE_DELETED", on_qemu_device_deleted}, {0}},
	.reconcile = reconcile_live_reconfig,
	.report = report_live_reconfig_status,
	.forget = clear_live_reconfig_state,
};
