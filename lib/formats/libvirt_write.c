/* DomainSpec -> libvirt's domain XML, for KVM. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <libxml/tree.h>

#include "lib/cluster/network_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/formats/libvirt_devices.h"
#include "lib/spec/cpu_topology.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/formats/libvirt_metadata.h"
#include "lib/formats/libvirt_xml.h"
#include "lib/spec/disk_hardware.h"
#include "lib/spec/spec.h"

#define PERIOD_US 100000u

/* Returns whether XML can represent the text. It cannot have most control characters: such texts go into the metadata.
 */
static bool is_xml_representable(const char *text)
{
	for (; *text != '\0'; text++)
		if ((unsigned char)*text < 0x20 && !strchr("\t\n\r", *text))
			return false;
	return true;
}

/* Adds an element below parent. text may be NULL. */
static xmlNode *add_xml_element(xmlNode *parent, const char *name, const char *text)
{
	return xmlNewTextChild(parent, NULL, (const xmlChar *)name, (const xmlChar *)text);
}

static void set_xml_attribute(xmlNode *node, const char *name, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
static void set_xml_attribute(xmlNode *node, const char *name, const char *fmt, ...)
{
	char *value = NULL;
	va_list args;

	va_start(args, fmt);
	if (vasprintf(&value, fmt, args) < 0)
		abort();
	va_end(args);
	if (value[0] != '\0' && is_xml_representable(value))
		xmlSetProp(node, (const xmlChar *)name, (const xmlChar *)value);
	free(value);
}

static void add_xml_text_element(xmlNode *parent, const char *name, const char *text)
{
	if (text[0] != '\0' && is_xml_representable(text))
		add_xml_element(parent, name, text);
}

static xmlNode *add_xml_number_element(xmlNode *parent, const char *name, uint64_t value)
{
	char text[24];

	snprintf(text, sizeof(text), "%" PRIu64, value);
	return add_xml_element(parent, name, text);
}

static bool is_libvirt_cpuset(const char *text)
{
	return text[0] != '\0' && text[strspn(text, "0123456789-,^")] == '\0';
}

static void add_libvirt_xml_memory_vcpus(xmlNode *domain, const Gantry__DomainSpec *s)
{
	set_xml_attribute(add_xml_number_element(domain, "memory", s->max_memory_bytes / 1024), "unit", "KiB");
	set_xml_attribute(add_xml_number_element(domain, "currentMemory", s->memory_bytes / 1024), "unit", "KiB");
	xmlNode *vcpu = add_xml_number_element(domain, "vcpu", s->max_vcpus);
	set_xml_attribute(vcpu, "current", "%u", s->vcpus);
	if (s->n_cpus == 1 && is_libvirt_cpuset(s->cpus[0]))
		set_xml_attribute(vcpu, "cpuset", "%s", s->cpus[0]);
	xmlNode *tune = add_xml_element(domain, "cputune", NULL);
	add_xml_number_element(tune, "shares", (uint64_t)s->cpu_weight * 4);
	if (s->cap_percent != 0 && s->max_vcpus != 0) {
		add_xml_number_element(tune, "period", PERIOD_US);
		add_xml_number_element(tune, "quota", (uint64_t)s->cap_percent * (PERIOD_US / 100) / s->max_vcpus);
	}
	for (size_t i = 0; s->n_cpus > 1 && i < s->n_cpus; i++) {
		if (!is_libvirt_cpuset(s->cpus[i]))
			continue;
		xmlNode *pin = add_xml_element(tune, "vcpupin", NULL);
		set_xml_attribute(pin, "vcpu", "%zu", i);
		set_xml_attribute(pin, "cpuset", "%s", s->cpus[i]);
	}
}

static void add_libvirt_xml_os(xmlNode *domain, const Gantry__DomainSpec *s)
{
	xmlNode *os = add_xml_element(domain, "os", NULL), *type = add_xml_element(os, "type", "hvm");
	bool uefi = strcmp(s->firmware, "uefi") == 0;

	set_xml_attribute(type, "arch", "x86_64");
	set_xml_attribute(type, "machine", "%s", s->machine);
	if (uefi)
		set_xml_attribute(os, "firmware", "efi");
	else if (s->firmware[0] == '/')
		add_xml_text_element(os, "loader", s->firmware);
	if (s->secure_boot)
		set_xml_attribute(add_xml_element(os, "loader", NULL), "secure", "yes");
	if (uefi && s->uefi_vars[0] != '\0')
		set_xml_attribute(add_xml_element(os, "nvram", NULL), "template", "%s", s->uefi_vars);
	add_xml_text_element(os, "kernel", s->kernel);
	add_xml_text_element(os, "initrd", s->ramdisk);
	add_xml_text_element(os, "cmdline", s->cmdline);
	for (const char *p = s->boot_order; *p != '\0'; p++)
		set_xml_attribute(add_xml_element(os, "boot", NULL), "dev", "%s",
				  *p == 'c'   ? "hd"
				  : *p == 'd' ? "cdrom"
					      : "network");
}

static void add_libvirt_cpu_feature(xmlNode *cpu, const char *policy, const char *name)
{
	xmlNode *feature = add_xml_element(cpu, "feature", NULL);

	set_xml_attribute(feature, "policy", "%s", policy);
	set_xml_attribute(feature, "name", "%s", name);
}

static void add_libvirt_cpu_features(xmlNode *cpu, const char *policy, struct cpu_features set)
{
	struct buf names = {0};
	char *rest;

	cpu_features_format(set, " ", SIZE_MAX, &names);
	for (char *name = strtok_r((char *)buf_str(&names), " ", &rest); name; name = strtok_r(NULL, " ", &rest))
		add_libvirt_cpu_feature(cpu, policy, name);
	buf_free(&names);
}

static void add_libvirt_xml_cpu(xmlNode *domain, const Gantry__DomainSpec *s)
{
	struct cpu_topology t;
	bool has_layout = cpu_topology_from_spec(s, &t, NULL) == 0 && t.cores * t.threads > 1;
	xmlNode *cpu =
		has_layout || s->cpu_model[0] != '\0' || s->nested_hvm ? add_xml_element(domain, "cpu", NULL) : NULL;
	struct cpu_request request;

	cpu_request_parse(s->cpu_model, &request, NULL);
	if (cpu_request_is_passthrough(&request)) {
		set_xml_attribute(cpu, "mode", "%s", request.model[0] == 'h' ? "host-passthrough" : "maximum");
	} else if (request.model[0] != '\0') {
		set_xml_attribute(cpu, "mode", "custom");
		add_xml_text_element(cpu, "model", request.model);
	} else if (s->nested_hvm) {
		set_xml_attribute(cpu, "mode", "host-model");
	}
	add_libvirt_cpu_features(cpu, "require", request.on);
	add_libvirt_cpu_features(cpu, "disable", request.off);
	/* Which of the two it is depends on the host. */
	if (s->nested_hvm && !cpu_features_has(cpu_features_union(request.on, request.off), "vmx"))
		add_libvirt_cpu_feature(cpu, "optional", "vmx");
	if (s->nested_hvm && !cpu_features_has(cpu_features_union(request.on, request.off), "svm"))
		add_libvirt_cpu_feature(cpu, "optional", "svm");
	if (has_layout) {
		xmlNode *topology = add_xml_element(cpu, "topology", NULL);
		set_xml_attribute(topology, "sockets", "%u", t.sockets);
		set_xml_attribute(topology, "cores", "%u", t.cores);
		set_xml_attribute(topology, "threads", "%u", t.threads);
	}
}

/* Those of lib/spec/hyperv.c. For libvirt hv-time is a timer, and hv-crash a device. */
static void add_libvirt_xml_hyperv(xmlNode *hyperv)
{
	static const char *const names[] = {"relaxed", "vapic", "spinlocks",   "vpindex",  "runtime", "synic",
					    "stimer",  "reset", "frequencies", "tlbflush", "ipi"};

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		xmlNode *feature = add_xml_element(hyperv, names[i], NULL);

		set_xml_attribute(feature, "state", "on");
		if (strcmp(names[i], "spinlocks") == 0)
			set_xml_attribute(feature, "retries", "8191");
		if (strcmp(names[i], "stimer") == 0)
			set_xml_attribute(add_xml_element(feature, "direct", NULL), "state", "on");
	}
}

static void add_libvirt_xml_timer(xmlNode *clock, const char *name, const char *present)
{
	xmlNode *timer = add_xml_element(clock, "timer", NULL);

	set_xml_attribute(timer, "name", "%s", name);
	set_xml_attribute(timer, "present", "%s", present);
}

static void add_libvirt_features_cpu_clock_actions(xmlNode *domain, const Gantry__DomainSpec *s)
{
	/* In the order of LifecycleAction; libvirt has no soft reset. */
	static const char *const actions[] = {"",	  "destroy",	      "restart",	  "rename-restart",
					      "preserve", "coredump-destroy", "coredump-restart", ""};
	xmlNode *features = add_xml_element(domain, "features", NULL);

	if (!s->no_acpi)
		add_xml_element(features, "acpi", NULL);
	add_xml_element(features, "apic", NULL);
	if (s->secure_boot)
		set_xml_attribute(add_xml_element(features, "smm", NULL), "state", "on");
	if (s->viridian)
		add_libvirt_xml_hyperv(add_xml_element(features, "hyperv", NULL));
	add_libvirt_xml_cpu(domain, s);
	xmlNode *clock = add_xml_element(domain, "clock", NULL);
	set_xml_attribute(clock, "offset", "%s", s->rtc_offset_s ? "variable" : s->localtime ? "localtime" : "utc");
	if (s->rtc_offset_s != 0) {
		set_xml_attribute(clock, "adjustment", "%d", s->rtc_offset_s);
		set_xml_attribute(clock, "basis", "%s", s->localtime ? "localtime" : "utc");
	}
	if (s->no_hpet)
		add_libvirt_xml_timer(clock, "hpet", "no");
	if (s->viridian)
		add_libvirt_xml_timer(clock, "hypervclock", "yes");
	add_xml_text_element(domain, "on_poweroff", actions[s->on_poweroff % ARRAY_SIZE(actions)]);
	add_xml_text_element(domain, "on_reboot", actions[s->on_reboot % ARRAY_SIZE(actions)]);
	add_xml_text_element(domain, "on_crash", actions[s->on_crash % ARRAY_SIZE(actions)]);
}

static void add_libvirt_xml_disk_target(xmlNode *disk, const Gantry__DomainSpec *s, const Gantry__Disk *d)
{
	static const char *const buses[] = {[DISK_BUS_VIRTIO] = "virtio",
					    [DISK_BUS_SCSI] = "scsi",
					    [DISK_BUS_IDE] = "ide",
					    [DISK_BUS_SATA] = "sata"};
	xmlNode *target = add_xml_element(disk, "target", NULL);

	set_xml_attribute(target, "dev", "%s", d->vdev);
	set_xml_attribute(target, "bus", "%s", buses[disk_hardware_bus(s, d)]);
	if (d->ssd)
		set_xml_attribute(target, "rotation_rate", "1");
	add_xml_text_element(disk, "serial", d->serial);
	add_xml_text_element(disk, "wwn", d->wwn);
	xmlNode *sizes =
		d->logical_block_size || d->physical_block_size ? add_xml_element(disk, "blockio", NULL) : NULL;
	if (d->logical_block_size)
		set_xml_attribute(sizes, "logical_block_size", "%u", d->logical_block_size);
	if (sizes)
		set_xml_attribute(sizes, "physical_block_size", "%u", d->physical_block_size ?: d->logical_block_size);
}

/* Without it libvirt would choose an LSI controller. */
static void add_libvirt_xml_scsi_controller(xmlNode *devices, const Gantry__DomainSpec *s)
{
	xmlNode *controller = add_xml_element(devices, "controller", NULL);

	set_xml_attribute(controller, "type", "scsi");
	for (size_t i = 0; disk_scsi_controllers[i]; i++)
		if (i == 0 || strcmp(disk_scsi_controllers[i], s->scsi_controller) == 0)
			set_xml_attribute(controller, "model", "%s", libvirt__scsi_models[i]);
}

static void add_libvirt_xml_disk(xmlNode *devices, const Gantry__DomainSpec *s, const Gantry__Disk *d)
{
	static const char *const formats[] = {"raw", "qcow2", "qcow",
					      "vpc", "qed",   "raw"}; /* in the order of DiskFormat */
	bool device = strncmp(d->path, "/dev/", 5) == 0, volume = d->pool[0] != '\0';
	xmlNode *disk = add_xml_element(devices, "disk", NULL), *driver = add_xml_element(disk, "driver", NULL);
	const char *colon = strchr(d->path, ':');

	set_xml_attribute(disk, "type", "%s",
			  volume		       ? "volume"
			  : d->path[0] != '/' && colon ? "network"
			  : device		       ? "block"
						       : "file");
	set_xml_attribute(disk, "device", "%s", d->cdrom ? "cdrom" : "disk");
	set_xml_attribute(driver, "name", "qemu");
	set_xml_attribute(driver, "type", "%s", formats[d->format % ARRAY_SIZE(formats)]);
	if (d->discard)
		set_xml_attribute(driver, "discard", "unmap");
	if (!d->empty) {
		xmlNode *source = add_xml_element(disk, "source", NULL);
		if (volume) {
			set_xml_attribute(source, "pool", "%s", d->pool);
			set_xml_attribute(source, "volume", "%s", d->volume);
		} else if (d->path[0] != '/' && colon) {
			set_xml_attribute(source, "protocol", "%.*s", (int)(colon - d->path), d->path);
			set_xml_attribute(source, "name", "%s", colon + 1);
		} else {
			set_xml_attribute(source, device ? "dev" : "file", "%s", d->path);
		}
	}
	add_libvirt_xml_disk_target(disk, s, d);
	if (d->readonly)
		add_xml_element(disk, "readonly", NULL);
}

static void add_libvirt_xml_vlan(xmlNode *interface, const char *vlan)
{
	/* libvirt has either tagged or untagged VLANs for a NIC: only a single untagged one is exported. */
	if (vlan_parse_untagged(vlan) != 0)
		set_xml_attribute(add_xml_element(add_xml_element(interface, "vlan", NULL), "tag", NULL), "id", "%u",
				  vlan_parse_untagged(vlan));
}

static void add_libvirt_xml_nic(xmlNode *devices, const Gantry__Nic *n)
{
	xmlNode *interface = add_xml_element(devices, "interface", NULL);

	set_xml_attribute(interface, "type", "%s", n->bridge[0] != '\0' ? "bridge" : "ethernet");
	set_xml_attribute(add_xml_element(interface, "mac", NULL), "address", "%s", n->mac);
	if (n->bridge[0] != '\0')
		set_xml_attribute(add_xml_element(interface, "source", NULL), "bridge", "%s", n->bridge);
	if (n->model[0] != '\0')
		set_xml_attribute(add_xml_element(interface, "model", NULL), "type", "%s", n->model);
	if (n->ifname[0] != '\0')
		set_xml_attribute(add_xml_element(interface, "target", NULL), "dev", "%s", n->ifname);
	for (const char *p = n->ip; *(p += strspn(p, " ")); p += strcspn(p, " ")) {
		xmlNode *ip = add_xml_element(interface, "ip", NULL);

		set_xml_attribute(ip, "address", "%.*s", (int)strcspn(p, " "), p);
		set_xml_attribute(ip, "family", "%s", p[strcspn(p, ": ")] == ':' ? "ipv6" : "ipv4");
	}
	if (n->link_down)
		set_xml_attribute(add_xml_element(interface, "link", NULL), "state", "down");
	if (n->mtu != 0)
		set_xml_attribute(add_xml_element(interface, "mtu", NULL), "size", "%u", n->mtu);
	if (n->rate_bytes_per_interval != 0 && n->rate_interval_us != 0) {
		uint64_t kilobytes_s = (uint64_t)((__uint128_t)n->rate_bytes_per_interval * 1000 / n->rate_interval_us);
		set_xml_attribute(add_xml_element(add_xml_element(interface, "bandwidth", NULL), "outbound", NULL),
				  "average", "%" PRIu64, kilobytes_s ? kilobytes_s : 1);
	}
	add_libvirt_xml_vlan(interface, n->vlan);
}

static void add_libvirt_xml_display(xmlNode *devices, const Gantry__DomainSpec *s)
{
	const Gantry__Display *d = s->n_displays > 0 ? s->displays[0] : NULL;

	if (d && d->vnc) {
		xmlNode *graphics = add_xml_element(devices, "graphics", NULL);
		set_xml_attribute(graphics, "type", "vnc");
		set_xml_attribute(graphics, "port", "%d", d->vnc_unused ? -1 : 5900 + (int)(d->vnc_display % 59636));
		set_xml_attribute(graphics, "autoport", "%s", d->vnc_unused ? "yes" : "no");
		set_xml_attribute(graphics, "listen", "%s", d->vnc_listen);
		set_xml_attribute(graphics, "passwd", "%s", d->vnc_password);
		set_xml_attribute(graphics, "keymap", "%s", d->keymap);
	}
	if (s->vga[0] != '\0' || d) {
		xmlNode *model = add_xml_element(add_xml_element(devices, "video", NULL), "model", NULL);
		set_xml_attribute(model, "type", "%s",
				  s->vga[0] == '\0' || strcmp(s->vga, "std") == 0 ? "vga" : s->vga);
		if (s->video_memory_mib != 0)
			set_xml_attribute(model, "vram", "%" PRIu64, (uint64_t)s->video_memory_mib * 1024);
	}
}

/* rest: the content of the metadata, or NULL. */
static char *render_libvirt_domain_xml(const Gantry__DomainSpec *s, const char *rest)
{
	xmlDoc *doc = xmlNewDoc((const xmlChar *)"1.0");
	xmlNode *domain = xmlNewNode(NULL, (const xmlChar *)"domain");
	xmlChar *text = NULL;
	int len = 0;

	xmlDocSetRootElement(doc, domain);
	set_xml_attribute(domain, "type", "%s", strcmp(s->accel, "tcg") == 0 ? "qemu" : "kvm");
	add_xml_text_element(domain, "name", s->name);
	add_xml_text_element(domain, "uuid", s->uuid);
	if (!s->no_vm_genid && !s->no_acpi)
		add_xml_element(domain, "genid", *s->vm_genid ? s->vm_genid : NULL);
	if (rest) {
		xmlNode *ours = xmlNewTextChild(add_xml_element(domain, "metadata", NULL), NULL,
						(const xmlChar *)LIBVIRT_ELEMENT, (const xmlChar *)rest);
		xmlSetNs(ours, xmlNewNs(ours, (const xmlChar *)LIBVIRT_NAMESPACE, (const xmlChar *)"gantry"));
	}
	add_libvirt_xml_memory_vcpus(domain, s);
	add_libvirt_xml_os(domain, s);
	add_libvirt_features_cpu_clock_actions(domain, s);
	xmlNode *devices = add_xml_element(domain, "devices", NULL);
	for (size_t i = 0; i < s->n_disks; i++)
		add_libvirt_xml_disk(devices, s, s->disks[i]);
	if (disk_hardware_has_bus(s, DISK_BUS_SCSI))
		add_libvirt_xml_scsi_controller(devices, s);
	for (size_t i = 0; i < s->n_nics; i++)
		add_libvirt_xml_nic(devices, s->nics[i]);
	set_xml_attribute(add_xml_element(devices, "serial", NULL), "type", "pty");
	add_libvirt_xml_display(devices, s);
	if (s->viridian && !s->no_hv_crash)
		set_xml_attribute(add_xml_element(devices, "panic", NULL), "model", "hyperv");
	if (s->tpm)
		set_xml_attribute(add_xml_element(add_xml_element(devices, "tpm", NULL), "backend", NULL), "type",
				  "emulator");
	xmlDocDumpFormatMemoryEnc(doc, &text, &len, "UTF-8", 1);
	char *result = str_dup(text ? (const char *)text : "");
	xmlFree(text);
	xmlFreeDoc(doc);
	return result;
}

char *libvirt_xml_write(const Gantry__DomainSpec *spec)
{
	_cleanup_free_ char *plain = render_libvirt_domain_xml(spec, NULL);
	Gantry__DomainSpec *read = NULL;

	if (libvirt_xml_read("export", plain, strlen(plain), &read, NULL, NULL) < 0)
		return TAKE_PTR(plain);
	/* Defaults do not count as differences: the reader completes them, too. */
	spec_fill_defaults(read, (const uint8_t[64]){0});
	_cleanup_free_ char *rest = libvirt__spec_diff_json(spec, read);
	gantry__domain_spec__free_unpacked(read, NULL);
	return rest ? render_libvirt_domain_xml(spec, rest) : TAKE_PTR(plain);
}
