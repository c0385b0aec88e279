#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/guest/domain_change.h"
#include "agent/daemon/guest/domain_change_internal.h"
#include "agent/daemon/guest/guest_agent.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "hypervisor/qemu/qemu_args.h"

#define ASK_MS 300
#define NEAR_BYTES (1u << 20)
#define LOOK_MS 3000 /* for a guest agent to list its file systems */
#define LOOK_AGAIN_MS 50

/* ---- memory ---- */

static uint64_t balloon_target(const struct domain *d, uint64_t bytes)
{
	const char *accel = "tcg";

	(void)host_accel_for(d->host, d->spec, &accel, NULL);
	uint64_t all = qemu_args_ram_bytes(d->spec, accel, d->host->accel.qemu_version);
	return bytes < all ? bytes : all;
}

static void minor_done(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	d->life.pending--;
	if (rc < 0)
		log_warning("domain %s: %s", d->name, err->text);
}

static void set_balloon(struct domain *d, uint64_t bytes)
{
	domain_ask(d, "balloon", json_pack("{s:I}", "value", (json_int_t)balloon_target(d, bytes)), minor_done);
}

void domain_change_first(struct domain *d)
{
	if (d->spec->max_memory_bytes > d->spec->memory_bytes)
		set_balloon(d, d->spec->memory_bytes);
}

static void balloon_is(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct domain_change *c = d->change;
	uint64_t target = balloon_target(d, c->want->memory_bytes), now = host_now_ms(d->host);
	uint64_t actual = rc == 0 ? (uint64_t)json_integer_value(json_object_get(ret, "actual")) : 0;
	bool shrinks = c->want->memory_bytes < d->spec->memory_bytes;

	d->life.pending--;
	c->asked = false;
	c->again_ms = now + ASK_MS;
	host_wake(d->host);
	if (rc == 0 && (shrinks ? actual <= target + NEAR_BYTES : actual + NEAR_BYTES >= target)) {
		c->step = 1;
		return;
	}
	if (now < c->until_ms)
		return;
	_cleanup_free_ char *text = rc < 0 ? str_dup(err->text)
					   : str_printf("the guest has %" PRIu64 " MiB and does not shrink to %" PRIu64
							" MiB: it needs a balloon driver, and free memory",
							actual >> 20, target >> 20);
	set_balloon(d, d->spec->memory_bytes);
	domain_change_fail(d, text);
}

bool domain_change_balloon(struct domain *d)
{
	struct domain_change *c = d->change;

	if (c->step == 1)
		return true;
	if (!c->guest_asked)
		set_balloon(d, c->want->memory_bytes);
	c->guest_asked = true;
	c->asked = domain_ask(d, "query-balloon", NULL, balloon_is) == 0;
	return false;
}

/* ---- vCPUs ---- */

static json_int_t id_of(json_t *cpu, const char *name)
{
	return json_integer_value(json_object_get(json_object_get(cpu, "props"), name));
}

/* Returns a number that sorts vCPUs as QEMU creates them at a start: by socket, core and thread. */
static json_int_t place_of(json_t *cpu)
{
	return (id_of(cpu, "socket-id") * LIMIT_DOMAIN_VCPUS + id_of(cpu, "core-id")) * LIMIT_DOMAIN_VCPUS +
	       id_of(cpu, "thread-id");
}

/* The next vCPU to add is the lowest missing one, the next to remove the highest: both sides of a migration have the
 * first ones. */
static json_t *next_cpu(json_t *cpus, bool more)
{
	json_t *best = NULL, *cpu;
	size_t i;

	json_array_foreach (cpus, i, cpu) {
		bool there = json_object_get(cpu, "qom-path") != NULL;

		if (there == more)
			continue;
		if (!best || (more ? place_of(cpu) < place_of(best) : place_of(cpu) > place_of(best)))
			best = cpu;
	}
	return best;
}

static uint32_t count_cpus(json_t *cpus)
{
	uint32_t there = 0;
	json_t *cpu;
	size_t i;

	json_array_foreach (cpus, i, cpu)
		there += json_object_get(cpu, "qom-path") != NULL;
	return there;
}

static void on_cpu(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	d->life.pending--;
	d->change->asked = false;
	host_wake(d->host);
	/* Asking again for one that is already being released is no error. */
	if (rc < 0 && d->change->want->vcpus > d->spec->vcpus)
		domain_change_fail(d, err->text);
}

static void tell_cpu(struct domain *d, json_t *cpu, bool more)
{
	json_t *args;

	if (more) {
		_cleanup_free_ char *id = str_printf("vcpu%" PRIu64, (uint64_t)place_of(cpu));
		args = json_copy(json_object_get(cpu, "props"));
		json_object_set(args, "driver", json_object_get(cpu, "type"));
		json_object_set_new(args, "id", json_string(id));
	} else {
		args = json_pack("{s:O}", "id", json_object_get(cpu, "qom-path"));
	}
	d->change->asked = domain_ask(d, more ? "device_add" : "device_del", args, on_cpu) == 0;
}

static void cpus_are(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct domain_change *c = d->change;
	uint32_t there = rc == 0 ? count_cpus(ret) : 0;
	bool more = there < c->want->vcpus;
	uint64_t now = host_now_ms(d->host);

	d->life.pending--;
	c->asked = false;
	host_wake(d->host);
	if (rc == 0 && there == c->want->vcpus) {
		c->step = 1;
		return;
	}
	json_t *cpu = rc == 0 ? next_cpu(ret, more) : NULL;
	if (now < c->until_ms && (cpu || rc < 0)) {
		c->again_ms = now + (more ? 0 : ASK_MS);
		if (cpu)
			tell_cpu(d, cpu, more);
		return;
	}
	_cleanup_free_ char *text =
		rc < 0 ? str_dup(err->text)
		       : str_printf("the guest keeps %u of them: has it booted, and does it support CPU hot-plug?",
				    there);
	/* Those that it did release are added again when the goal returns to the old number. */
	if (rc == 0) {
		d->spec->vcpus = there;
		domain_change_look(d);
	}
	domain_change_fail(d, text);
}

int domain_change_check_vcpus(const struct domain *d, struct err *err)
{
	const char *accel = "tcg";

	(void)host_accel_for(d->host, d->spec, &accel, NULL);
	/* QEMU 7.2 with TCG does not tell its memory code that a vCPU has gone, and crashes at the next device that is
	 * added or removed. */
	if (d->change->want->vcpus < d->spec->vcpus && strcmp(accel, "tcg") == 0)
		return err_set(err, ENOTSUP,
			       "without KVM a vCPU cannot be removed from a running guest; stop the domain first");
	/* The firmware takes part in this, in system management mode, and with TCG the guest then hangs. */
	if (d->change->want->vcpus > d->spec->vcpus && d->spec->secure_boot && strcmp(accel, "tcg") == 0)
		return err_set(err, ENOTSUP,
			       "without KVM a vCPU cannot be added to a guest with Secure Boot; stop the domain first");
	return 0;
}

bool domain_change_vcpus(struct domain *d)
{
	if (d->change->step == 1)
		return true;
	d->change->asked = domain_ask(d, "query-hotpluggable-cpus", NULL, cpus_are) == 0;
	return false;
}

/* ---- a disk that is to be detached ---- */

void domain_change_ask_disk(struct domain *d, const char *vdev)
{
	d->change->look_until_ms = guest_agent_ask_disk(d, vdev) ? host_now_ms(d->host) + LOOK_MS : 0;
}

bool domain_change_disk_free(struct domain *d)
{
	struct domain_change *c = d->change;
	const char *where = NULL;

	if (c->look_until_ms == 0)
		return true;
	enum qga_disk said = guest_agent_disk_is(d, &where);
	if (said == QGA_DISK_UNSAID && host_now_ms(d->host) < c->look_until_ms) {
		c->again_ms = host_now_ms(d->host) + LOOK_AGAIN_MS;
		return false;
	}
	c->look_until_ms = 0;
	/* One file system that does not answer can block the guest agent: the guest does not hang. */
	if (said == QGA_DISK_UNSAID)
		guest_watch_reset(guest_agent_watch(d));
	if (said != QGA_DISK_MOUNTED)
		return true;
	_cleanup_free_ char *text =
		str_printf("the guest has it mounted at %s: unmount it there first; --force detaches it anyway", where);
	domain_change_fail(d, text);
	return false;
}
