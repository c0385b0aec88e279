#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/firmware_store.h"
#include "lib/cluster/guest_defaults.h"
#include "lib/cluster/huge_pages.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "hypervisor/qemu/guest_end.h"
#include "hypervisor/qemu/qemu_args_internal.h"
#include "lib/spec/cpu_topology.h"
#include "lib/spec/spec.h"

#define KIB UINT64_C(1024)
#define PLUG_BUS "plug"
#define RAM_ALIGN (8 * KIB)	     /* QEMU rounds RAM up to this */
#define TCG_UNSAFE_ALIGN (256 * KIB) /* 64 guest pages: one word of QEMU's dirty bitmap */
#define QEMU_9_0 0x090000u
#define QEMU_9_1 0x090100u /* has -run-with user=; 10.0 no longer has -runas */
#define SANDBOX "on,obsolete=deny,elevateprivileges=%s,spawn=deny,resourcecontrol=deny"
/* The enlightenments that Windows needs for good performance and that every current KVM has. */
#define VIRIDIAN ",hv-relaxed,hv-vapic,hv-spinlocks=0x1fff,hv-vpindex,hv-synic,hv-stimer,hv-time,hv-frequencies"
#define BOOT_KIND_STRIDE 100

void strv_free(char **v)
{
	for (char **p = v; p && *p; p++)
		free(*p);
	free(v);
}

static void push(struct qemu_args *a, char *owned)
{
	a->v = mem_realloc(a->v, (a->n + 2) * sizeof(*a->v));
	a->v[a->n++] = owned;
	a->v[a->n] = NULL;
}

void qemu_args__add(struct qemu_args *a, const char *option, const char *fmt, ...)
{
	char *value = NULL;
	va_list args;

	push(a, str_dup(option));
	if (!fmt)
		return;
	va_start(args, fmt);
	if (vasprintf(&value, fmt, args) < 0)
		abort();
	va_end(args);
	push(a, value);
}

void qemu_args__add_json(struct qemu_args *a, const char *option, json_t *object)
{
	char *text = json_dumps(object, JSON_COMPACT);

	if (text) {
		push(a, str_dup(option));
		push(a, text);
	}
	a->bad_text |= !text;
	json_decref(object);
}

int qemu_args__check_texts(const struct qemu_args *a)
{
	if (!a->bad_text)
		return 0;
	return err_set_status(
		a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
		"domain '%s': QEMU cannot use its configuration: a text is not UTF-8; see 'clusterctl edit %s'",
		a->spec->name, a->spec->name);
}

char *qemu_args__escape(const char *text)
{
	struct buf out = {0};

	for (; *text; text++)
		buf_append(&out, *text == ',' ? ",," : text, *text == ',' ? 2 : 1);
	buf_append(&out, "", 1);
	return (char *)out.data;
}

int qemu_args__check_word(struct qemu_args *a, const char *key, const char *word, const char *more)
{
	const char *p = word;

	while (isalnum((unsigned char)*p) || (*p != '\0' && strchr(more, *p)))
		p++;
	if (*p == '\0' && *word != '-')
		return 0;
	return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
			      "domain '%s': %s '%.60s' may only have letters, digits and %s, without options",
			      a->spec->name, key, word, more);
}

int qemu_args__put_pci(struct qemu_args *a, json_t *device, int first, int slots, size_t place, size_t total)
{
	size_t per_slot = (total + (size_t)slots - 1) / (size_t)slots;
	char address[16];

	if (per_slot > QEMU_SLOT_FUNCTIONS)
		return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "domain '%s': %zu devices of one kind; the limit is %d", a->spec->name, total,
				      slots * QEMU_SLOT_FUNCTIONS);
	snprintf(address, sizeof(address), "%x.%zx", (unsigned int)first + (unsigned int)(place / per_slot),
		 place % per_slot);
	json_object_set_new(device, "bus", json_string(a->q35 ? "pcie.0" : "pci.0"));
	json_object_set_new(device, "addr", json_string(address));
	if (per_slot > 1)
		json_object_set_new(device, "multifunction", json_true());
	return 0;
}

void qemu_args__put_slot(struct qemu_args *a, json_t *device, unsigned slot)
{
	const char *driver = json_string_value(json_object_get(device, "driver"));
	char address[16];

	snprintf(address, sizeof(address), "%x.0", slot);
	json_object_set_new(device, "bus", json_string(a->q35 ? PLUG_BUS : "pci.0"));
	json_object_set_new(device, "addr", json_string(address));
	/* A bridge has few I/O ports: they are reserved for devices that need them. */
	if (a->q35 && driver && !strncmp(driver, "virtio-", strlen("virtio-")))
		json_object_set_new(device, "disable-legacy", json_string("on"));
}

int qemu_args__bootindex(const Gantry__DomainSpec *spec, char kind, size_t i)
{
	const char *at = strchr(spec->boot_order, kind);

	return at && i < BOOT_KIND_STRIDE ? (int)(at - spec->boot_order) * BOOT_KIND_STRIDE + (int)i + 1 : -1;
}

bool qemu_args_scans_slowly(const char *accel, uint32_t qemu_version)
{
	return !strcmp(accel, "tcg") && qemu_version < QEMU_9_0;
}

uint64_t qemu_args_ram_bytes(const Gantry__DomainSpec *spec, const char *accel, uint32_t qemu_version)
{
	/* The balloon holds what exceeds memory_bytes. */
	uint64_t most = spec->max_memory_bytes > spec->memory_bytes ? spec->max_memory_bytes : spec->memory_bytes;
	uint64_t bytes = (most + RAM_ALIGN - 1) / RAM_ALIGN * RAM_ALIGN;

	/* QEMU before 9.0 loses writes of a migrating TCG guest where its dirty bitmap is read a whole word at a time
	 * (fixed by "physmem: Fix migration dirty bitmap coherency with TCG memory access"). Other sizes take the slow
	 * path, which is correct. */
	if (qemu_args_scans_slowly(accel, qemu_version) && bytes % TCG_UNSAFE_ALIGN == 0 && bytes > RAM_ALIGN)
		bytes -= RAM_ALIGN;
	return bytes;
}

/* QEMU has no offset for the clock, but an initial date. A migrated guest brings its clock with it. */
static void add_clock(struct qemu_args *a)
{
	const Gantry__DomainSpec *spec = a->spec;
	time_t begin = (time_t)(a->host->now_s + spec->rtc_offset_s);
	char date[32] = "";
	struct tm tm;

	if (spec->rtc_offset_s != 0 && a->host->now_s != 0 &&
	    (spec->localtime ? localtime_r(&begin, &tm) : gmtime_r(&begin, &tm)))
		strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%S", &tm);
	qemu_args__add(a, "-rtc", "base=%s,driftfix=slew", date[0] ? date : spec->localtime ? "localtime" : "utc");
}

/* The backend has the name of the machine's ordinary memory, so that a migration treats them as the same block. Huge
 * pages need one, and so does virtiofsd, which maps the guest's memory. */
static int add_memory_backend(struct qemu_args *a)
{
	const Gantry__DomainSpec *spec = a->spec;
	uint64_t bytes = qemu_args_ram_bytes(spec, a->host->accel, a->host->qemu_version),
		 page = huge_page_bytes(spec->huge_pages);
	json_t *backend;

	if (!spec->huge_pages && !spec->n_shares)
		return 0;
	if (spec->huge_pages &&
	    (page == 0 || qemu_args_scans_slowly(a->host->accel, a->host->qemu_version) || bytes % page != 0))
		return err_set_status(
			a->err, EINVAL, GANTRY__STATUS__STATUS_CONSTRAINT,
			"domain '%s': huge pages need KVM or QEMU 9 here, and memory that is a multiple of their size",
			spec->name);
	backend = json_pack("{s:s, s:s, s:I}", "qom-type", "memory-backend-memfd", "id", QEMU_RAM_ID, "size",
			    (json_int_t)bytes);
	if (spec->huge_pages)
		json_object_update_new(backend, json_pack("{s:b, s:I}", "hugetlb", 1, "hugetlbsize", (json_int_t)page));
	if (spec->n_shares)
		json_object_set_new(backend, "share", json_true());
	qemu_args__add_json(a, "-object", backend);
	return 0;
}

/* With a maximum of one vCPU, QEMU's emulator drops barriers and locked instructions. The guest's driver and the device
 * then sometimes miss each other's notifications, and a network card or disk hangs
 * (findings/qemu-one-vcpu-no-barriers.sh). */
static bool has_spare_vcpu(const struct qemu_args *a)
{
	return a->spec->max_vcpus == 1 && !strcmp(a->host->accel, "tcg") && a->spec->spare_vcpu;
}

static int add_vcpus(struct qemu_args *a)
{
	struct cpu_topology t;

	if (cpu_topology_of(a->spec, &t, a->err) < 0)
		return err_prefix(a->err, -EINVAL, "domain '%s'", a->spec->name);
	if (has_spare_vcpu(a))
		t.sockets = 2;
	qemu_args__add(a, "-smp", "cpus=%u,maxcpus=%u,sockets=%u,cores=%u,threads=%u", a->spec->vcpus,
		       t.sockets * t.cores * t.threads, t.sockets, t.cores, t.threads);
	return 0;
}

static int add_machine(struct qemu_args *a)
{
	const Gantry__DomainSpec *spec = a->spec;
	const char *machine = *spec->machine ? spec->machine : GUEST_MACHINE_DEFAULT;
	const char *model = *spec->cpu_model ? spec->cpu_model : GUEST_CPU_DEFAULT;
	bool kvm = !strcmp(a->host->accel, "kvm");
	int rc = qemu_args__check_word(a, "gantry_machine", machine, "._-");

	/* Features may follow the model; they name nothing of the host. */
	if (rc == 0)
		rc = qemu_args__check_word(a, "gantry_cpu", model, "._-+=,:");
	if (rc < 0)
		return rc;
	qemu_args__add(a, "-machine", "%s,vmport=off,dump-guest-core=off%s%s%s%s%s", machine,
		       spec->no_acpi ? ",acpi=off" : "", spec->no_hpet ? ",hpet=off" : "",
		       firmware_has_store(spec) ? ",pflash0=uefi-code,pflash1=" QEMU_UEFI_NODE : "",
		       spec->no_mem_merge ? ",mem-merge=off" : "",
		       spec->huge_pages || spec->n_shares ? ",memory-backend=" QEMU_RAM_ID : "");
	qemu_args__add(a, "-accel", "%s", a->host->accel);
	/* enforce: a host that lacks a feature fails at the start, not in the guest after a migration. */
	qemu_args__add(a, "-cpu", "%s,enforce%s", model, kvm && spec->viridian ? VIRIDIAN : "");
	rc = add_vcpus(a);
	qemu_args__add(a, "-m", "%" PRIu64 "K", qemu_args_ram_bytes(spec, a->host->accel, a->host->qemu_version) / KIB);
	add_clock(a);
	/* QEMU handles a guest's reboot unless it ends the domain. A panic ends QEMU and is reported by an event. If
	 * the watchdog fires, or if a core or the whole guest is to be kept, QEMU pauses and the agent decides. */
	qemu_args__add(a, "-action", "reboot=%s,shutdown=%s,panic=%s,watchdog=pause",
		       guest_end_by_reboot(spec) ? "shutdown" : "reset", guest_end_is_held(spec) ? "pause" : "poweroff",
		       guest_end_is_held(spec) ? "pause" : "shutdown");
	return rc;
}

static int add_firmware_and_kernel(struct qemu_args *a)
{
	const Gantry__DomainSpec *spec = a->spec;
	const char *fw = spec->firmware;

	int rc = firmware_has_store(spec) ? qemu_args__uefi(a) : 0;

	if (rc < 0)
		return rc;
	if (*fw == '/')
		qemu_args__add(a, "-bios", "%s", fw);
	else if (*fw && !firmware_has_store(spec) && strcmp(fw, "bios") && strcmp(fw, "seabios"))
		return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "domain '%s': firmware '%s' is unknown: use bios, uefi or an absolute path",
				      spec->name, fw);
	if (spec_boots_kernel(spec)) {
		_cleanup_free_ char *cmdline = spec_guest_cmdline(spec);
		qemu_args__add(a, "-kernel", "%s", spec->kernel);
		if (*spec->ramdisk)
			qemu_args__add(a, "-initrd", "%s", spec->ramdisk);
		if (*cmdline)
			qemu_args__add(a, "-append", "%s", cmdline);
	}
	return 0;
}

static void add_control(struct qemu_args *a)
{
	_cleanup_free_ char *run = qemu_args__escape(a->host->run_dir), *log = qemu_args__escape(a->host->log_dir);
	_cleanup_free_ char *name = qemu_args__escape(a->spec->name);

	/* Two monitors: the second one, out of band, still answers when the first is frozen by a stalled migration. */
	qemu_args__add(a, "-chardev", "socket,id=qmp,path=%s/qmp.sock,server=on,wait=off", run);
	qemu_args__add(a, "-mon", "chardev=qmp,mode=control");
	qemu_args__add(a, "-chardev", "socket,id=oob,path=%s/oob.sock,server=on,wait=off", run);
	qemu_args__add(a, "-mon", "chardev=oob,mode=control");
	qemu_args__add(
		a, "-chardev",
		"socket,id=console,path=%s/console.sock,server=on,wait=off,logfile=%s/console-%s.log,logappend=on", run,
		log, name);
	qemu_args__add(a, "-serial", "chardev:console");
	qemu_args__add(a, "-chardev", "socket,id=" QEMU_GUEST_AGENT_ID ",path=%s/agent.sock,server=on,wait=off", run);
}

/* Adds a device that is alone in its slot, so that it always fits. */
static void add_alone(struct qemu_args *a, int slot, json_t *device)
{
	qemu_args__put_pci(a, device, slot, 1, 0, 1);
	if (qemu_args__has_ports_in(a, slot))
		json_object_set_new(device, "multifunction", json_true());
	qemu_args__add_json(a, "-device", device);
}

static void add_common_devices(struct qemu_args *a)
{
	json_t *balloon =
		json_pack("{s:s, s:s, s:b}", "driver", "virtio-balloon-pci", "id", "balloon", "deflate-on-oom", 1);

	if (a->spec->n_shares)
		json_object_set_new(balloon, "multifunction", json_true());
	if (a->q35)
		add_alone(a, QEMU_SLOT_BRIDGE, json_pack("{s:s, s:s}", "driver", "pcie-pci-bridge", "id", PLUG_BUS));
	add_alone(a, QEMU_SLOT_BALLOON, balloon);
	qemu_args__add_json(a, "-device", json_pack("{s:s}", "driver", "pvpanic"));
	/* With ioeventfd each of its 64 queues has a descriptor, which QEMU's main loop polls at every turn, and which
	 * is removed and added again whenever the guest is paused. The guest does not see the difference. */
	add_alone(a, QEMU_SLOT_SERIAL,
		  json_pack("{s:s, s:s, s:b}", "driver", "virtio-serial-pci", "id", "serial", "ioeventfd", 0));
	qemu_args__add_json(a, "-device",
			    json_pack("{s:s, s:s, s:s, s:s, s:s}", "driver", "virtserialport", "id",
				      QEMU_GUEST_AGENT_ID, "bus", "serial.0", "chardev", QEMU_GUEST_AGENT_ID, "name",
				      "org.qemu.guest_agent.0"));
	/* The watchdog is inactive until the guest starts it. */
	add_alone(a, QEMU_SLOT_WATCHDOG, json_pack("{s:s, s:s}", "driver", "i6300esb", "id", "watchdog"));
}

/* Comes after the guest agent's port, whose number on the bus must not change. */
static void add_xenstore_port(struct qemu_args *a)
{
	_cleanup_free_ char *run = qemu_args__escape(a->host->run_dir);

	if (!a->spec->xenstore_port)
		return;
	qemu_args__add(a, "-chardev", "socket,id=xenstore,path=%s/" QEMU_XENSTORE_SOCKET ",server=on,wait=off", run);
	qemu_args__add_json(a, "-device",
			    json_pack("{s:s, s:s, s:s, s:s, s:s}", "driver", "virtserialport", "id", "xenstore", "bus",
				      "serial.0", "chardev", "xenstore", "name", "org.gantry.xenstore.0"));
}

static void add_identity(struct qemu_args *a)
{
	_cleanup_free_ char *name = qemu_args__escape(a->spec->name);

	qemu_args__add(a, "-name", "guest=%s,process=qemu:%s,debug-threads=on", name, name);
	qemu_args__add(a, "-uuid", "%s", a->spec->uuid);
	qemu_args__add(a, "-S", NULL);
	qemu_args__add(a, "-no-user-config", NULL);
	qemu_args__add(a, "-nodefaults", NULL);
	/* To give up its privileges QEMU needs this permission. It cannot gain any, because it may not start programs.
	 */
	qemu_args__add(a, "-sandbox", SANDBOX, a->host->uid ? "allow" : "deny");
	if (a->host->uid)
		qemu_args__add(a, a->host->qemu_version < QEMU_9_1 ? "-runas" : "-run-with", "%s%" PRIu32 ":%" PRIu32,
			       a->host->qemu_version < QEMU_9_1 ? "" : "user=", a->host->uid, a->host->uid);
	qemu_args__add(a, "-msg", "timestamp=on");
	qemu_args__add(a, "-display", "none");
	if (a->host->incoming)
		qemu_args__add(a, "-incoming", "defer");
}

int qemu_args_build(const Gantry__DomainSpec *spec, const struct qemu_args_host *host, char ***ret, struct err *err)
{
	struct qemu_args a = {.spec = spec, .host = host, .err = err};
	int rc;

	a.q35 = !*spec->machine || strstr(spec->machine, "q35");
	if (spec->secure_boot || spec->tpm)
		qemu_args__add(&a, QEMU_FIRMWARE_PROGRAM, "%s", host->run_dir);
	if (host->profile)
		qemu_args__add(&a, QEMU_PROFILE_PROGRAM, "--profile=%s", host->profile);
	push(&a, str_dup(host->binary));
	add_identity(&a);
	rc = add_machine(&a);
	if (rc == 0)
		rc = add_memory_backend(&a);
	if (rc == 0)
		rc = add_firmware_and_kernel(&a);
	add_control(&a);
	add_common_devices(&a);
	add_xenstore_port(&a);
	if (rc == 0)
		rc = qemu_args__display(&a);
	if (rc == 0)
		rc = qemu_args__disks(&a);
	if (rc == 0)
		rc = qemu_args__shares(&a);
	if (rc == 0)
		rc = qemu_args__nics(&a);
	if (rc == 0)
		rc = qemu_args__devices(&a);
	if (rc == 0)
		rc = qemu_args__check_texts(&a);
	if (rc < 0) {
		strv_free(a.v);
		return rc;
	}
	*ret = a.v;
	return 0;
}
