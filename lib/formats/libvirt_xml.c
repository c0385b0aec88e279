#include "lib/formats/foreign_hardware.h"
#include "lib/formats/libvirt_xml.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "lib/formats/foreign_text.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/cluster/guest/cpu_features.h"
#include "lib/formats/libvirt_devices.h"
#include "lib/formats/libvirt_metadata.h"
#include "lib/spec/spec.h"
#include "lib/formats/xmlfile_reader.h"

#define MIB (1024ull * 1024)
#define SHARES_PER_WEIGHT 4   /* libvirt's 1024 shares are xl's weight of 256 */
#define CPU_SHARES_MAX 262144 /* of libvirt, as its longest period */
#define PERIOD_MAX_US 1000000

static const struct irrelevant irrelevant[] = {
	{"it is a fact of the old host or of a past run",
	 "@(type|id) @(resource|seclabel)/* devices/emulator "
	 "devices/@(disk|interface|video|memballoon|watchdog|input|panic|controller|serial|console|tpm)/alias/* "
	 "devices/disk/source/seclabel/* devices/disk/@(source/index|backingStore|driver/name) "
	 "devices/graphics/@(port|autoport|socket|listen/*) devices/@(serial|console)/source/path=/dev/pts/* "
	 "devices/console/tty "
	 "os/loader/@(readonly|type|format) os/nvram/@(format|templateFormat|type) devices/interface/source/portid"},
	{"a domain lays out its own buses; a note says what that means for NICs",
	 "devices/@(disk|interface|video|memballoon|watchdog|input|panic)/address/* "
	 "devices/controller/type=@(pci|usb|sata|ide|virtio-serial|xenbus) "
	 "devices/controller/@(index|ports|model|model/*|target/*|master/*|address/*)"},
	{"each host tunes its own I/O",
	 "iothreads devices/@(disk|controller|interface)/driver/@(io|iothread|queues|name)"},
	{"every domain has it",
	 "features/@(apic|pae|hap|smm/state) "
	 "devices/@(serial|console)/@(type=pty|target/type=?(isa-)serial|target/port=0|target/model/name=isa-serial) "
	 "devices/input/@(type=@(tablet|mouse|keyboard)|bus=*) devices/memballoon/@(model=virtio*|stats/*) "
	 "devices/panic?(/model) devices/watchdog/model=i6300esb "
	 "devices/tpm/@(model=tpm-crb|backend/type=emulator|backend/version=2.0) clock/timer:@(rtc|pit)/tickpolicy "
	 "clock/timer:@(kvmclock|hypervclock)/present=yes"},
	{"viridian stands for the enlightenments that all hosts have",
	 "features/hyperv/"
	 "@(mode|@(relaxed|vapic|spinlocks|vpindex|runtime|synic|stimer|reset|frequencies|tlbflush|ipi)/*)"},
	{"it is the default here, too",
	 "vcpu/placement=static features/vmport/state=off pm/*/enabled=no os/bootmenu/enable=no os/firmware=bios "
	 "os/loader/secure=no "
	 "cputune/quota=-1 devices/audio/@(id=*|type=none) "
	 "devices/disk/@(device=disk|driver/cache=none|driver/discard=ignore|driver/error_policy=stop) "
	 "devices/interface/@(link/state=up|ip/family=*) "
	 "devices/video/model/@(heads=1|primary=yes|?(v)ram=65536|@(vram|vgamem)=16384)"},
	{"the cluster checks the CPU, and derives the cores",
	 "cpu/@(match|check|migratable|vendor|model/fallback|topology/@(cores|dies|clusters))"},
	{NULL},
};

static char *libvirt_path_step(const xmlNode *node)
{
	return xmlfile__is_element(node, "timer") || xmlfile__is_element(node, "entry") ||
			       xmlfile__is_element(node, "feature")
		       ? str_printf("%s:%s", node->name, xmlfile__attribute(node, "name"))
		       : NULL;
}

/* Reads <memory unit='GiB'>2</memory> or a NUMA cell, rounded up to MiB; without a unit it is in KiB. */
static int parse_libvirt_memory(struct foreign_reader *r, const xmlNode *node, uint64_t *ret)
{
	static const struct {
		const char *unit;
		uint64_t bytes;
	} units[] = {{"", 1024},       {"k", 1024},	   {"KiB", 1024},	 {"KB", 1000},
		     {"b", 1},	       {"bytes", 1},	   {"M", MIB},		 {"MiB", MIB},
		     {"MB", 1000000},  {"G", 1024 * MIB},  {"GiB", 1024 * MIB},	 {"GB", 1000000000},
		     {"T", MIB * MIB}, {"TiB", MIB * MIB}, {"TB", 1000000000000}};
	const char *unit = xmlfile__attribute(node, "unit");
	_cleanup_free_ char *text =
		xmlfile__is_element(node, "cell") ? str_dup(xmlfile__attribute(node, "memory")) : xmlfile__text(node);
	uint64_t value, bytes;

	for (size_t i = 0; i < ARRAY_SIZE(units); i++) {
		if (strcmp(units[i].unit, unit) != 0)
			continue;
		if (!xmlfile__parse_number(text, &value) || ckd_mul(&bytes, value, units[i].bytes) ||
		    bytes > LIMIT_DOMAIN_MEMORY_BYTES)
			return xmlfile__fail(r, node, "<%s>: '%.40s' is not a memory size", node->name, text);
		*ret = (bytes + MIB - 1) / MIB * MIB;
		return 0;
	}
	return xmlfile__fail(r, node, "<%s>: unknown unit '%.20s'", node->name, unit);
}

static int sum_libvirt_numa_cells(struct foreign_reader *r, const xmlNode *domain)
{
	XMLFILE_EACH (cell, xmlfile__child(xmlfile__child(domain, "cpu"), "numa"), "cell") {
		uint64_t bytes = 0;
		int rc = parse_libvirt_memory(r, cell, &bytes);

		if (rc < 0)
			return rc;
		r->spec->max_memory_bytes += bytes;
	}
	return r->spec->max_memory_bytes ? 0 : xmlfile__fail(r, domain, "<memory> is missing");
}

static int parse_libvirt_memory_and_vcpus(struct foreign_reader *r, const xmlNode *domain)
{
	const xmlNode *memory = xmlfile__child(domain, "memory"), *current = xmlfile__child(domain, "currentMemory");
	const xmlNode *vcpu = xmlfile__child(domain, "vcpu");
	_cleanup_free_ char *most = xmlfile__text(vcpu);
	const char *now = xmlfile__attribute(vcpu, "current"), *cpuset = xmlfile__attribute(vcpu, "cpuset");
	uint64_t max_vcpus = 1, vcpus;
	int rc = memory ? parse_libvirt_memory(r, memory, &r->spec->max_memory_bytes)
			: sum_libvirt_numa_cells(r, domain);

	r->spec->memory_bytes = r->spec->max_memory_bytes;
	if (rc == 0 && current)
		rc = parse_libvirt_memory(r, current, &r->spec->memory_bytes);
	if (rc < 0)
		return rc;
	if (vcpu && (!xmlfile__parse_number(most, &max_vcpus) || max_vcpus == 0 || max_vcpus > LIMIT_DOMAIN_VCPUS))
		return xmlfile__fail(r, vcpu, "<vcpu>: '%.20s' must be a number from 1 to %d", most,
				     LIMIT_DOMAIN_VCPUS);
	vcpus = max_vcpus;
	if (now[0] != '\0' && (!xmlfile__parse_number(now, &vcpus) || vcpus == 0 || vcpus > max_vcpus))
		return xmlfile__fail(r, vcpu, "<vcpu current>: '%.20s' must be a number from 1 to %" PRIu64, now,
				     max_vcpus);
	r->spec->max_vcpus = (uint32_t)max_vcpus;
	r->spec->vcpus = (uint32_t)vcpus;
	if (cpuset[0] != '\0')
		pb_string_append(&r->spec->cpus, &r->spec->n_cpus, cpuset);
	return 0;
}

/* Reads the host CPUs of each vCPU. vCPUs without an entry are not pinned. */
static int parse_libvirt_vcpu_pins(struct foreign_reader *r, const xmlNode *cputune)
{
	const char *sets[LIMIT_DOMAIN_VCPUS] = {0};
	size_t n = 0;

	for (const xmlNode *c = cputune->children; c; c = c->next) {
		uint64_t vcpu;
		if (!xmlfile__is_element(c, "vcpupin"))
			continue;
		if (!xmlfile__parse_number(xmlfile__attribute(c, "vcpu"), &vcpu) || vcpu >= r->spec->max_vcpus)
			return xmlfile__fail(r, c, "<vcpupin>: there is no vCPU '%.20s'",
					     xmlfile__attribute(c, "vcpu"));
		sets[vcpu] = xmlfile__attribute(c, "cpuset");
		n = vcpu + 1 > n ? vcpu + 1 : n;
	}
	if (n == 0)
		return 0;
	while (r->spec->n_cpus > 0)
		free(r->spec->cpus[--r->spec->n_cpus]);
	/* One text would pin all of them. */
	n += n == 1 && r->spec->max_vcpus > 1;
	for (size_t i = 0; i < n; i++)
		pb_string_append(&r->spec->cpus, &r->spec->n_cpus, sets[i] ? sets[i] : "all");
	return 0;
}

static int parse_libvirt_cputune(struct foreign_reader *r, const xmlNode *cputune)
{
	uint64_t shares = 0, quota = 0, period = 100000;

	if (!cputune)
		return 0;
	xmlfile__text_number(xmlfile__child(cputune, "shares"), 0, UINT64_MAX, &shares);
	xmlfile__text_number(xmlfile__child(cputune, "quota"), 0, UINT64_MAX, &quota);
	xmlfile__text_number(xmlfile__child(cputune, "period"), 1, PERIOD_MAX_US, &period);
	if (shares > CPU_SHARES_MAX)
		shares = CPU_SHARES_MAX;
	shares = (shares + SHARES_PER_WEIGHT - 1) / SHARES_PER_WEIGHT;
	r->spec->cpu_weight = (uint32_t)(shares > 65535 ? 65535 : shares);
	/* libvirt's quota applies to each vCPU, xl's cap to the domain. */
	uint64_t cap = quota > period * 1000 ? 0 : quota * 100 / period * r->spec->max_vcpus;
	r->spec->cap_percent = (uint32_t)(cap > 100 * LIMIT_DOMAIN_VCPUS ? 0 : cap);
	return parse_libvirt_vcpu_pins(r, cputune);
}

/* UEFI is requested by firmware='efi', or by the path of its code. */
static void parse_libvirt_firmware(struct foreign_reader *r, const xmlNode *os)
{
	const xmlNode *loader = xmlfile__child(os, "loader"), *nvram = xmlfile__child(os, "nvram");
	_cleanup_free_ char *code = xmlfile__text(loader), *store = xmlfile__text(nvram);
	const char *template = xmlfile__attribute(nvram, "template"),
		   *file = xmlfile__attribute(xmlfile__child(nvram, "source"), "file");
	bool is_uefi = xmlfile__attribute_is(os, "firmware", "efi") || strstr(code, "OVMF") || strstr(code, "edk2") ||
		       strcmp(xmlfile__attribute(loader, "type"), "pflash") == 0;

	if (is_uefi)
		pb_set_string(&r->spec->firmware, "uefi");
	else if (code[0] == '/' && !strstr(code, "hvmloader"))
		pb_set_string(&r->spec->firmware, code);
	if (is_uefi)
		pb_set_string(&r->spec->uefi_vars, *file ? file : *store ? store : template);
	r->was.secure_boot = xmlfile__attribute_is(loader, "secure", "yes");
	/* Without keys, a firmware that has Secure Boot starts any program. */
	XMLFILE_EACH (feature, xmlfile__child(os, "firmware"), "feature")
		if (xmlfile__attribute_is(feature, "name", "enrolled-keys"))
			r->was.secure_boot = strcmp(xmlfile__attribute(feature, "enabled"), "yes") == 0;
		else if (xmlfile__attribute_is(feature, "name", "secure-boot") && loader)
			xmlfile__skip(feature); /* <loader> says the same */
}

static void parse_libvirt_boot(struct foreign_reader *r, const xmlNode *os)
{
	static const char *const devices[] = {"hd", "cdrom", "network"};

	XMLFILE_EACH (boot, os, "boot")
		for (size_t i = 0; i < ARRAY_SIZE(devices); i++)
			if (xmlfile__attribute_is(boot, "dev", devices[i]))
				foreign__add_boot_device(r, "cdn"[i]);
}

static void parse_libvirt_machine_type(struct foreign_reader *r, const xmlNode *domain, const xmlNode *type)
{
	const char *machine = xmlfile__attribute(type, "machine");

	XMLFILE_EACH (disk, xmlfile__child(domain, "devices"), "disk")
		if (!*machine && xmlfile__attribute_is(xmlfile__child(disk, "target"), "bus", "ide"))
			machine = "pc";
	if (strncmp(machine, "pc-q35-", 7) == 0 || strncmp(machine, "pc-i440fx-", 10) == 0) {
		pb_set_string(&r->spec->machine, machine);
		return;
	}
	if (*machine && !strstr(machine, "q35") && r->spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM)
		pb_set_string(&r->spec->machine, FOREIGN_I440FX);
	if (*machine && !foreign_text_list_has("pc q35", machine))
		xmlfile__warn(r, type, "machine '%.40s' is not supported: the guest gets %s", machine,
			      *r->spec->machine ? r->spec->machine : "the default one");
}

/* The guest sees <sysinfo> only with <smbios mode='sysinfo'/>. Its UUID has to be the domain's. */
static void parse_libvirt_sysinfo(struct foreign_reader *r, const xmlNode *domain)
{
	static const char *const tables[] = {[SMBIOS_BIOS] = "bios",
					     [SMBIOS_SYSTEM] = "system",
					     [SMBIOS_BASEBOARD] = "baseBoard",
					     [SMBIOS_ENCLOSURE] = "chassis",
					     [SMBIOS_OEM] = "oemStrings"};
	const xmlNode *sysinfo = xmlfile__child(domain, "sysinfo");

	if (!xmlfile__attribute_is(xmlfile__child(xmlfile__child(domain, "os"), "smbios"), "mode", "sysinfo") ||
	    !xmlfile__attribute_is(sysinfo, "type", "smbios"))
		return;
	for (size_t i = 0; i < ARRAY_SIZE(tables); i++) {
		XMLFILE_EACH (entry, xmlfile__child(sysinfo, tables[i] ?: ""), "entry") {
			const char *name = i == SMBIOS_OEM ? "value" : xmlfile__attribute(entry, "name");
			_cleanup_free_ char *text = xmlfile__peek_text(entry);

			if (strcmp(name, "uuid") == 0 || foreign__add_smbios(r, (enum smbios_table)i, name, text))
				xmlfile__skip(entry);
		}
	}
}

static void parse_libvirt_os_element(struct foreign_reader *r, const xmlNode *domain)
{
	const xmlNode *os = xmlfile__child(domain, "os"), *type = xmlfile__child(os, "type");
	const struct {
		const char *element;
		char **field;
	} texts[] = {{"kernel", &r->spec->kernel}, {"initrd", &r->spec->ramdisk}, {"cmdline", &r->spec->cmdline}};
	_cleanup_free_ char *kind = xmlfile__text(type),
			    *bootloader = xmlfile__text(xmlfile__child(domain, "bootloader")),
			    *arguments = xmlfile__text(xmlfile__child(domain, "bootloader_args"));
	const char *arch = xmlfile__attribute(type, "arch");

	if (strcmp(kind, "linux") == 0 || strcmp(kind, "xen") == 0)
		r->spec->type = GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV;
	else if (strcmp(kind, "xenpvh") == 0)
		r->spec->type = GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PVH;
	if (strcmp(arch, "x86_64") != 0 && strcmp(arch, "i686") != 0 && arch[0] != '\0')
		xmlfile__warn(r, type, "arch '%.20s' is not supported: the guest gets an x86-64 machine", arch);
	parse_libvirt_machine_type(r, domain, type);
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		_cleanup_free_ char *text = xmlfile__text(xmlfile__child(os, texts[i].element));
		pb_set_string(texts[i].field, text);
	}
	pb_set_string(&r->spec->bootloader, bootloader);
	pb_set_string(&r->spec->bootloader_args, arguments);
	parse_libvirt_firmware(r, os);
	parse_libvirt_boot(r, os);
}

static void parse_libvirt_cpu_feature(struct foreign_reader *r, const xmlNode *feature)
{
	const char *name = xmlfile__attribute(feature, "name"), *policy = xmlfile__attribute(feature, "policy");
	bool off = strcmp(policy, "disable") == 0 || strcmp(policy, "forbid") == 0;
	struct cpu_features known = {0};

	if (strcmp(name, "vmx") == 0 || strcmp(name, "svm") == 0) {
		r->spec->nested_hvm |= !off;
	} else if (r->spec->cpu_model[0] == '\0' || strcmp(policy, "optional") == 0 ||
		   !cpu_features_add(&known, name) ||
		   strlen(r->spec->cpu_model) + strlen(name) + 2 > LIMIT_CPU_MODEL_CHARS) {
		xmlfile__warn(r, feature, "<cpu>: <feature name='%.40s'> is ignored", name);
	} else if (!cpu_features_count(cpu_features_intersection(known, cpu_features_of_kind(CPU_FEATURES_NESTED)))) {
		_cleanup_free_ char *cpu = str_printf("%s,%c%s", r->spec->cpu_model, off ? '-' : '+', name);

		pb_set_string(&r->spec->cpu_model, cpu);
	}
}

static void parse_libvirt_cpu(struct foreign_reader *r, const xmlNode *cpu)
{
	const xmlNode *model = xmlfile__child(cpu, "model");
	_cleanup_free_ char *name = xmlfile__text(model);
	const char *mode = xmlfile__attribute(cpu, "mode");

	if (strcmp(mode, "host-passthrough") == 0) {
		pb_set_string(&r->spec->cpu_model, "host");
		xmlfile__warn(
			r, cpu,
			"<cpu mode='host-passthrough'>: the domain needs a host with KVM, and only migrates between "
			"hosts with the same CPU; without <cpu>, it gets the features that all hosts have; nested "
			"virtualization needs nestedhvm = 1");
	} else if (strcmp(mode, "maximum") == 0) {
		pb_set_string(&r->spec->cpu_model, "max");
	} else if (strcmp(mode, "host-model") != 0) {
		pb_set_string(&r->spec->cpu_model, name);
	}
	XMLFILE_EACH (feature, cpu, "feature")
		parse_libvirt_cpu_feature(r, feature);
	XMLFILE_EACH (numa, cpu, "numa") {
		xmlfile__warn(r, numa, "<cpu>: <numa> is ignored");
		xmlfile__skip(numa);
	}
}

static void parse_libvirt_cpu_topology(struct foreign_reader *r, const xmlNode *topology)
{
	uint64_t sockets, threads;

	if (!xmlfile__parse_number(xmlfile__attribute(topology, "sockets"), &sockets) ||
	    !xmlfile__parse_number(xmlfile__attribute(topology, "threads"), &threads))
		return;
	if (sockets == 0 || threads == 0 || sockets > LIMIT_DOMAIN_VCPUS || threads > LIMIT_DOMAIN_VCPUS ||
	    r->spec->max_vcpus % (sockets * threads) != 0) {
		xmlfile__warn(r, topology, "<topology> does not fit <vcpu>, and is ignored");
		return;
	}
	r->spec->sockets = (uint32_t)sockets;
	r->spec->threads = threads > 1 ? (uint32_t)threads : 0;
}

/* virt-manager notes the system. Hyper-V's interfaces also tell, unless the file is one of our own exports, which
 * have no <emulator>. */
static bool is_libvirt_guest_windows(const struct foreign_reader *r, const xmlNode *domain)
{
	const xmlNode *noted = xmlfile__child(xmlfile__child(xmlfile__child(domain, "metadata"), "libosinfo"), "os");

	return noted ? strstr(xmlfile__attribute(noted, "id"), "microsoft.com/win") != NULL
		     : r->spec->viridian && xmlfile__child(xmlfile__child(domain, "devices"), "emulator");
}

static void parse_libvirt_guest_os(struct foreign_reader *r, const xmlNode *domain)
{
	bool localtime = r->spec->localtime, no_hpet = r->spec->no_hpet;

	r->was.windows = is_libvirt_guest_windows(r, domain) && r->spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
	foreign__finish_hardware(r);
	/* A Windows can be set to a clock in UTC, or to use the HPET. */
	if (xmlfile__child(domain, "clock")) {
		r->spec->localtime = localtime;
		r->spec->no_hpet = no_hpet;
	}
}

static void parse_libvirt_features(struct foreign_reader *r, const xmlNode *domain)
{
	const xmlNode *features = xmlfile__child(domain, "features"), *clock = xmlfile__child(domain, "clock");

	r->spec->no_acpi =
		features && !xmlfile__child(features, "acpi") && r->spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
	r->spec->viridian = xmlfile__child(features, "hyperv") || xmlfile__child(features, "viridian");
	for (const xmlNode *c = clock ? clock->children : NULL; c; c = c->next)
		if (xmlfile__is_element(c, "timer") && strcmp(xmlfile__attribute(c, "name"), "hpet") == 0)
			r->spec->no_hpet = strcmp(xmlfile__attribute(c, "present"), "no") == 0;
}

static void parse_libvirt_clock(struct foreign_reader *r, const xmlNode *clock)
{
	const char *offset = xmlfile__attribute(clock, "offset"), *adjustment = xmlfile__attribute(clock, "adjustment");

	r->spec->localtime =
		strcmp(offset, "localtime") == 0 || strcmp(xmlfile__attribute(clock, "basis"), "localtime") == 0;
	if (strcmp(offset, "variable") == 0)
		r->spec->rtc_offset_s = (int32_t)strtol(adjustment, NULL, 10);
	else if (clock && strcmp(offset, "utc") != 0 && !r->spec->localtime)
		xmlfile__warn(r, clock, "<clock offset='%.20s'> is not supported: the clock shows UTC", offset);
}

static void parse_libvirt_lifecycle_actions(struct foreign_reader *r, const xmlNode *domain)
{
	/* In the order of LifecycleAction. */
	static const char *const actions[] = {"",	  "destroy",	      "restart",	 "rename-restart",
					      "preserve", "coredump-destroy", "coredump-restart"};
	const struct {
		const char *element;
		Gantry__LifecycleAction *field;
	} events[] = {{"on_poweroff", &r->spec->on_poweroff},
		      {"on_reboot", &r->spec->on_reboot},
		      {"on_crash", &r->spec->on_crash}};

	for (size_t i = 0; i < ARRAY_SIZE(events); i++) {
		const xmlNode *node = xmlfile__child(domain, events[i].element);
		_cleanup_free_ char *text = xmlfile__text(node);
		size_t action = 0;
		while (action < ARRAY_SIZE(actions) && strcmp(actions[action], text) != 0)
			action++;
		if (action < ARRAY_SIZE(actions))
			*events[i].field = (Gantry__LifecycleAction)action;
		else
			xmlfile__warn(r, node, "<%s>: '%.40s' is ignored", events[i].element, text);
	}
}

static int parse_libvirt_domain(struct foreign_reader *r, const xmlNode *domain)
{
	_cleanup_free_ char *name = xmlfile__text(xmlfile__child(domain, "name")),
			    *uuid = xmlfile__text(xmlfile__child(domain, "uuid")),
			    *genid = xmlfile__text(xmlfile__child(domain, "genid")),
			    *title = xmlfile__text(xmlfile__child(domain, "title")),
			    *description = xmlfile__text(xmlfile__child(domain, "description"));

	if (name[0] == '\0')
		return xmlfile__fail(r, domain, "the domain has no <name>");
	pb_set_string(&r->spec->name, name);
	pb_set_string(&r->spec->uuid, foreign_text_to_lower(uuid));
	if (uuid_is_valid(foreign_text_to_lower(genid)))
		pb_set_string(&r->spec->vm_genid, genid);
	int rc = parse_libvirt_memory_and_vcpus(r, domain);
	if (rc == 0)
		rc = parse_libvirt_cputune(r, xmlfile__child(domain, "cputune"));
	if (rc < 0)
		return rc;
	parse_libvirt_os_element(r, domain);
	parse_libvirt_cpu(r, xmlfile__child(domain, "cpu"));
	parse_libvirt_cpu_topology(r, xmlfile__child(xmlfile__child(domain, "cpu"), "topology"));
	parse_libvirt_clock(r, xmlfile__child(domain, "clock"));
	parse_libvirt_features(r, domain);
	parse_libvirt_lifecycle_actions(r, domain);
	parse_libvirt_sysinfo(r, domain);
	foreign__add_description(r, 0, title);
	foreign__add_description(r, 0, description);
	rc = libvirt__read_devices(r, xmlfile__child(domain, "devices"));
	if (rc < 0)
		return rc;
	parse_libvirt_guest_os(r, domain);
	rc = libvirt__apply_metadata_to_spec(r, domain);
	xmlfile__note_unread(r, domain, "", NULL);
	return rc;
}

int libvirt_xml_read(const char *name, const char *text, size_t len, Gantry__DomainSpec **ret,
		     struct xlcfg_warnings *warnings, struct err *err)
{
	struct foreign_reader r = {.name = name,
				   .warnings = warnings,
				   .err = err,
				   .irrelevant = irrelevant,
				   .path_step = libvirt_path_step};
	xmlDoc *doc;
	int rc = xmlfile__parse_document(name, text, len, "domain", "a libvirt domain; 'virsh dumpxml NAME' prints one",
					 &doc, err);

	if (rc < 0)
		return rc;
	r.spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	rc = parse_libvirt_domain(&r, xmlDocGetRootElement(doc));
	xmlFreeDoc(doc);
	return foreign__return(&r, rc, ret, NULL);
}
