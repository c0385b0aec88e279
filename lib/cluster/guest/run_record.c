#include "lib/cluster/guest/run_record.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/cluster/guest_defaults.h"
#include "lib/cluster/guest/tcg_quirks.h"
#include "lib/pb/pb.h"

#define RAM_ALIGN 8192 /* bytes; QEMU rounds -m up to this */
/* What release 0.1 gave a guest, and so what its saved images have. For a boot the model chooses more. */
#define HYPERV_OF_0_1 "hv-relaxed hv-vapic hv-spinlocks hv-vpindex hv-synic hv-time hv-stimer hv-frequencies"

unsigned qemu_release(const char *version)
{
	char *rest;
	unsigned long major = strtoul(version, &rest, 10), minor = *rest == '.' ? strtoul(rest + 1, NULL, 10) : 0;

	return (unsigned)(major * 100 + minor);
}

const char *run_record_accel_at_boot(const Gantry__DomainSpec *spec, const char *host_accel)
{
	if (strcmp(spec->accel, "kvm") == 0 || strcmp(spec->accel, "tcg") == 0)
		return spec->accel;
	return guest_cpu_is_host(spec->cpu_model) ? "kvm" : host_accel;
}

/* The balloon holds what exceeds memory_bytes. */
static uint64_t aligned_ram_bytes(const Gantry__DomainSpec *spec)
{
	uint64_t most = spec->max_memory_bytes > spec->memory_bytes ? spec->max_memory_bytes : spec->memory_bytes;

	return (most + RAM_ALIGN - 1) / RAM_ALIGN * RAM_ALIGN;
}

static const char *machine_of_spec(const Gantry__DomainSpec *spec)
{
	return *spec->machine ? spec->machine : GUEST_MACHINE_DEFAULT;
}

/* "q35" and "pc" mean the newest machine of their family that a QEMU has. Returns the family's prefix, or NULL. */
static const char *machine_family_of_alias(const char *machine)
{
	return strcmp(machine, "q35") == 0 ? "pc-q35-" : strcmp(machine, "pc") == 0 ? "pc-i440fx-" : NULL;
}

bool run_record_ram_is_unsafe(const Gantry__RunRecord *run, unsigned release)
{
	return release && tcg_needs_unaligned_ram(run->accel, release / 100) && run->ram_bytes > RAM_ALIGN &&
	       run->ram_bytes % TCG_UNSAFE_RAM_ALIGN == 0;
}

Gantry__RunRecord *run_record_new(const Gantry__DomainSpec *spec, const char *accel, const char *qemu_version,
				  unsigned oldest_release)
{
	Gantry__RunRecord *run = PB_NEW(Gantry__RunRecord, gantry__run_record__init);
	const char *family = machine_family_of_alias(machine_of_spec(spec));
	unsigned release = qemu_release(qemu_version);
	_cleanup_free_ char *versioned =
		family && release ? str_printf("%s%u.%u", family, release / 100, release % 100) : NULL;

	pb_set_string(&run->accel, accel);
	pb_set_string(&run->qemu_version, qemu_version);
	pb_set_string(&run->machine, versioned ?: machine_of_spec(spec));
	run->ram_bytes = aligned_ram_bytes(spec);
	if (!spec->huge_pages && run_record_ram_is_unsafe(run, oldest_release))
		run->ram_bytes -= RAM_ALIGN;
	run->cpu = PB_NEW(Gantry__GuestCpu, gantry__guest_cpu__init);
	pb_set_string(&run->cpu->model, *spec->cpu_model ? spec->cpu_model : GUEST_CPU_DEFAULT);
	if (spec->viridian && strcmp(accel, "kvm") == 0)
		pb_set_string(&run->hyperv, HYPERV_OF_0_1);
	return run;
}

static bool is_version(const char *text)
{
	size_t len = strspn(text, "0123456789.");

	return len <= LIMIT_KEYWORD_CHARS && text[len] == '\0';
}

static bool is_machine_of_spec(const char *machine, const Gantry__DomainSpec *spec)
{
	const char *family = machine_family_of_alias(machine_of_spec(spec));

	return strcmp(machine, machine_of_spec(spec)) == 0 ||
	       (family && strncmp(machine, family, strlen(family)) == 0 && is_version(machine + strlen(family)));
}

int run_record_check(const Gantry__RunRecord *run, const Gantry__DomainSpec *spec, struct err *err)
{
	const char *field = NULL;

	if (strcmp(run->accel, "kvm") != 0 && strcmp(run->accel, "tcg") != 0)
		field = "accelerator";
	else if (!is_version(run->qemu_version))
		field = "QEMU version";
	else if (!is_machine_of_spec(run->machine, spec))
		field = "machine type";
	else if (run->ram_bytes == 0 || run->ram_bytes > aligned_ram_bytes(spec))
		field = "memory size";
	else if (run->free_page_reporting && spec->huge_pages)
		field = "free page reporting";
	else if (!run->cpu || !guest_cpu_is_well_formed(run->cpu))
		field = "CPU";
	else if (strlen(run->hyperv) > LIMIT_CPU_MODEL_CHARS)
		field = "list of Hyper-V enlightenments";
	else if (*run->vm_genid && !uuid_is_valid(run->vm_genid))
		field = "VM generation ID";
	return field ? err_set(err, EINVAL, "the %s of its guest is invalid, or does not match its specification",
			       field)
		     : 0;
}
