#include "lib/formats/qm_config.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <openssl/evp.h>

#include "lib/base/cleanup.h"
#include "lib/base/uuid.h"
#include "lib/cluster/ha_defaults.h"
#include "lib/formats/foreign_hardware.h"
#include "lib/formats/foreign_settings.h"
#include "lib/formats/foreign_text.h"
#include "lib/pb/pb.h"
#include "lib/spec/boot_disk.h"
#include "lib/spec/spec.h"

#define MIB (1024ull * 1024)
#define DEFAULT_MEMORY_MIB 512
#define DEFAULT_CPU_UNITS 100
#define CPU_UNITS_MAX 10000
#define NICS_MAX 32

static const struct irrelevant irrelevant[] = {
	{"it is Proxmox's bookkeeping", "digest meta parent *.size efidisk0.@(efitype|format|ms-cert) smbios1.base64"},
	{"every domain has it", "agent.enabled agent.type=virtio agent.freeze-fs*=1 serial0=socket tablet=1 hotplug "
				"watchdog=?(model=)i6300esb"},
	{"it is the default here, too", "@(numa|onboot|protection|template|freeze)=0 @(acpi|kvm|reboot)=1 bios=seabios "
					"citype=nocloud *.@(backup|replicate)=1 "
					"*.@(ro|ssd|shared|snapshot|firewall|link_down|pre-enrolled-keys|fstrim_cloned_"
					"disks)=0 *.media=disk *.discard=ignore *.cache=none "
					"tpmstate0.version=v2.0"},
	{"no balloon shrinks a domain unless it is asked to", "balloon=0"},
	{"each host tunes its own I/O", "*.@(iothread|aio|queues)"},
	{NULL},
};

/* In the order in which Proxmox looks for a boot disk by default. */
static const char *const buses[] = {"ide", "scsi", "virtio", "sata"};

struct reader {
	struct foreign_reader r;
	struct foreign_settings settings;
	char *const *disks;
	size_t n_disks;
	uint64_t disks_used;		      /* a bit for each */
	const char *keys[LIMIT_DOMAIN_DISKS]; /* of the disks of the spec */
};

/* The options of a line, "a,b=1,c=2". When they go out of scope, the unread ones give a note. */
struct options {
	struct foreign_settings s;
	struct foreign_reader *r;
	const char *key; /* NULL: there is no such line */
	long line;
};

/* unnamed: the key of a value that has none. */
static struct options open_options(struct reader *q, const char *key, const char *unnamed)
{
	const struct foreign_setting *setting = settings__find(&q->settings, key);
	struct options o = {.r = &q->r, .key = setting ? setting->key : NULL, .line = setting ? setting->line : 0};
	_cleanup_free_ char *copy = str_dup(settings__text(&q->settings, key));

	for (char *rest = copy; rest;) {
		char *value = strsep(&rest, ","), *name = strsep(&value, "=");

		if (*name || value)
			settings__add(&o.s, o.line, value ? name : unnamed, value ?: name);
	}
	return o;
}

static void close_options(struct options *o)
{
	settings__note_unread(o->r, irrelevant, &o->s, o->key);
	settings__clear(&o->s);
}
#define _cleanup_options_ __attribute__((cleanup(close_options)))

static bool is_on(struct foreign_settings *s, const char *key)
{
	return settings__is(s, key, "1") || settings__is(s, key, "on") || settings__is(s, key, "yes") ||
	       settings__is(s, key, "true");
}

/* Returns a decimal fraction times the factor. 0: it is missing, or stays unread because it is invalid or above max. */
static uint64_t read_fraction(struct foreign_settings *s, const char *key, uint64_t factor, uint64_t max)
{
	char *end;
	double value = strtod(settings__peek(s, key), &end) * (double)factor;

	if (*end || !(value >= 0 && value <= (double)max))
		return 0;
	settings__text(s, key);
	return (uint64_t)(value + 0.5);
}

/* ---- disks ---- */

/* Returns the caller's file for this disk, or the path in the configuration; NULL if it is in a storage of Proxmox. */
static const char *find_proxmox_disk_image(struct reader *q, const char *key, const char *volume)
{
	size_t len = strlen(key);

	for (size_t i = 0; i < q->n_disks; i++) {
		if (strncmp(q->disks[i], key, len) != 0 || q->disks[i][len] != '=')
			continue;
		q->disks_used |= 1ull << i;
		return q->disks[i] + len + 1;
	}
	return volume[0] == '/' ? volume : NULL;
}

static const char *proxmox_controller(struct reader *q, const char *bus)
{
	const char *model = settings__text(&q->settings, "scsihw");

	if (strcmp(bus, "scsi") == 0)
		return !*model || strcmp(model, "lsi") == 0 ? "lsi53c895a"
		       : strstr(model, "virtio-scsi")	    ? "virtio-scsi"
							    : model;
	return strcmp(bus, "ide") == 0 && strstr(q->r.spec->machine, "q35") ? "sata" : bus;
}

static void parse_proxmox_disk_limits(struct foreign_settings *s, Gantry__Disk *disk)
{
	static const char *const directions[][2] = {{"", ""}, {"_rd", "read-"}, {"_wr", "write-"}};
	static const struct {
		const char *theirs, *ours;
		uint64_t factor;
	} units[] = {{"bps", "bps", 1}, {"mbps", "bps", MIB}, {"iops", "iops", 1}};

	for (size_t u = 0; u < ARRAY_SIZE(units); u++) {
		for (size_t i = 0; i < 2 * ARRAY_SIZE(directions); i++) {
			_cleanup_free_ char *theirs = str_printf("%s%s%s", units[u].theirs, directions[i / 2][0],
								 i % 2 ? "_max" : ""),
					    *ours = str_printf("%s%s%s", directions[i / 2][1], units[u].ours,
							       i % 2 ? "-burst" : "");
			uint64_t value = read_fraction(s, theirs, units[u].factor, LIMIT_DISK_RATE);

			if (value > 0)
				foreign__set_disk_limit(disk, ours, value);
		}
	}
}

static void parse_proxmox_disk_options(struct options *o, Gantry__Disk *disk)
{
	/* Without a serial number, /dev/disk/by-id has the name of QEMU's drive for a SCSI disk. */
	_cleanup_free_ char *serial = foreign_text_unescape(settings__text(&o->s, "serial"), '%'),
			    *drive = str_printf("drive-%s", o->key);

	foreign__set_disk_identity(o->r, o->line, disk, !*serial && disk->vdev[0] == 's' ? drive : serial,
				   settings__text(&o->s, "wwn"));
	disk->readonly = is_on(&o->s, "ro");
	disk->discard = is_on(&o->s, "discard");
	disk->ssd = is_on(&o->s, "ssd");
	if (strcmp(settings__text(&o->s, "format"), "qcow2") == 0)
		disk->format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	parse_proxmox_disk_limits(&o->s, disk);
}

static int parse_proxmox_disk(struct reader *q, const char *bus, unsigned number)
{
	_cleanup_free_ char *key = str_printf("%s%u", bus, number);
	_cleanup_options_ struct options o = open_options(q, key, "file");
	const char *volume = settings__text(&o.s, settings__find(&o.s, "volume") ? "volume" : "file"),
		   *controller = proxmox_controller(q, bus);
	bool cdrom = settings__is(&o.s, "media", "cdrom");

	/* Our cloud-init drive is made from the settings. */
	if (!o.key || (cdrom && strstr(volume, "cloudinit")))
		return 0;
	const char *image = cdrom ? "" : find_proxmox_disk_image(q, key, volume);
	if (!image)
		return foreign__fail(&q->r, o.line,
				     "%s is '%.100s' in a Proxmox storage: name its image with --disk %s=FILE "
				     "('pvesm path %.100s' prints the path there)",
				     key, volume, key, volume);
	Gantry__Disk *disk = foreign__add_disk(&q->r, o.line, controller, number, cdrom);
	if (!disk)
		return cdrom ? 0 : -EINVAL;
	q->keys[q->r.spec->n_disks - 1] = o.key;
	pb_set_string(&disk->path, image);
	if (!cdrom)
		parse_proxmox_disk_options(&o, disk);
	else if (strcmp(volume, "none") != 0)
		foreign__note(&q->r, o.line, "%s: the image %.100s is not imported: the CD-ROM drive is empty", key,
			      volume);
	return 0;
}

/* Returns its index in the specification, or the number of disks. */
static size_t find_proxmox_disk(const struct reader *q, const char *key)
{
	size_t i = 0;

	while (i < q->r.spec->n_disks && strcmp(q->keys[i], key) != 0)
		i++;
	return i;
}

/* "order=scsi0;ide2;net0", or the older "cdn" with "bootdisk: scsi1". */
static void parse_proxmox_boot_order(struct reader *q)
{
	Gantry__DomainSpec *spec = q->r.spec;
	_cleanup_options_ struct options o = open_options(q, "boot", "legacy");
	_cleanup_free_ char *list = str_dup(settings__text(&o.s, "order"));
	size_t n = spec->n_disks, boot = find_proxmox_disk(q, settings__text(&q->settings, "bootdisk"));

	for (char *rest = list; rest && *rest;) {
		const char *key = strsep(&rest, ";");
		size_t i = find_proxmox_disk(q, key);

		if (i < n && !spec->disks[i]->cdrom && !strchr(spec->boot_order, 'c'))
			boot = i;
		if (i < n || strncmp(key, "net", 3) == 0)
			foreign__add_boot_device(&q->r, i == n ? 'n' : spec->disks[i]->cdrom ? 'd' : 'c');
		else if (settings__find(&q->settings, key))
			foreign__note(&q->r, o.line, "boot: the guest cannot boot from %.40s", key);
	}
	for (const char *p = settings__text(&o.s, "legacy"); *p; p++)
		if (strchr("cdn", *p))
			foreign__add_boot_device(&q->r, *p);
	for (size_t i = 0; i < n && (boot == n || spec->disks[boot]->cdrom); i++)
		boot = i;
	if (boot < n && !spec->disks[boot]->cdrom)
		boot_disk_move_to_first(spec, boot);
}

/* ---- NICs ---- */

static void parse_proxmox_nic(struct reader *q, unsigned number)
{
	_cleanup_free_ char *key = str_printf("net%u", number);
	_cleanup_options_ struct options o = open_options(q, key, "model");
	const char *model = settings__text(&o.s, "model"), *mac = settings__text(&o.s, "macaddr");
	uint64_t n;

	if (!o.key)
		return;
	/* The usual form is MODEL=MAC. */
	for (size_t i = 0; !*model && i < o.s.n; i++) {
		if (*o.s.v[i].key && strchr(o.s.v[i].value, ':') && !o.s.v[i].read) {
			model = o.s.v[i].key;
			mac = settings__text(&o.s, model);
		}
	}
	Gantry__Nic *nic = foreign__add_nic(&q->r, o.line, model, mac, settings__text(&o.s, "bridge"));
	if (settings__number(&o.s, "tag", 1, 4094, &n)) {
		_cleanup_free_ char *vlan = str_printf("%up", (unsigned)n);
		pb_set_string(&nic->vlan, vlan);
	}
	if (settings__number(&o.s, "mtu", 68, UINT16_MAX, &n))
		nic->mtu = (uint32_t)n;
	foreign__set_nic_rate(nic, read_fraction(&o.s, "rate", 1000000, LIMIT_DISK_RATE));
	nic->link_down = is_on(&o.s, "link_down");
	if (!*nic->bridge)
		foreign__note(&q->r, o.line, "%s: QEMU's own NAT is not imported: the NIC is on the hosts' bridge",
			      key);
	if (is_on(&o.s, "firewall"))
		foreign__note(&q->r, o.line,
			      "%s: the rules of Proxmox's firewall are not imported: see 'clusterctl help fw add'",
			      key);
}

/* ---- cloud-init ---- */

static void split_into_string_list(const char *text, const char *between, char ***array, size_t *n)
{
	for (const char *p = text + strspn(text, between); *p != '\0'; p += strspn(p, between)) {
		size_t len = strcspn(p, between);
		_cleanup_free_ char *line = str_printf("%.*s", (int)len, p);
		pb_string_append(array, n, line);
		p += len;
	}
}

static void parse_proxmox_cloud_init(struct reader *q)
{
	static const Gantry__CloudInit nothing = GANTRY__CLOUD_INIT__INIT;
	Gantry__CloudInit *c = PB_NEW(Gantry__CloudInit, gantry__cloud_init__init);
	_cleanup_options_ struct options o = open_options(q, "ipconfig0", "ip");
	_cleanup_free_ char *keys = foreign_text_unescape(settings__text(&q->settings, "sshkeys"), '%');

	pb_set_string(&c->user, settings__text(&q->settings, "ciuser"));
	if (settings__peek(&q->settings, "cipassword")[0] == '$')
		pb_set_string(&c->password_hash, settings__text(&q->settings, "cipassword"));
	split_into_string_list(keys, "\r\n", &c->ssh_keys, &c->n_ssh_keys);
	split_into_string_list(settings__text(&q->settings, "nameserver"), " ", &c->dns, &c->n_dns);
	if (!settings__is(&o.s, "ip", "dhcp")) {
		pb_set_string(&c->address, settings__text(&o.s, "ip"));
		pb_set_string(&c->gateway, settings__text(&o.s, "gw"));
	}
	if (!o.key && pb_equal(c, &nothing)) {
		gantry__cloud_init__free_unpacked(c, NULL);
		return;
	}
	q->r.spec->cloud_init = c;
	foreign__note(&q->r, 0,
		      "its cloud-init instance is not imported: cloud-init runs again, and renews the SSH host keys");
}

/* ---- the machine ---- */

static void parse_proxmox_identity(struct reader *q)
{
	_cleanup_options_ struct options o = open_options(q, "smbios1", "uuid");
	_cleanup_free_ char *name = foreign_text_name_of_machine(settings__text(&q->settings, "name"), q->r.name),
			    *uuid = str_dup(settings__text(&o.s, "uuid")),
			    *genid = str_dup(settings__text(&q->settings, "vmgenid")),
			    *description = foreign_text_unescape(settings__text(&q->settings, "description"), '%');
	bool base64 = is_on(&o.s, "base64");

	pb_set_string(&q->r.spec->name, name);
	pb_set_string(&q->r.spec->uuid, foreign_text_to_lower(uuid));
	foreign__add_description(&q->r, 0, description);
	/* 0 is none, and 1 a new one. */
	q->r.spec->no_vm_genid = strcmp(genid, "0") == 0;
	pb_set_string(&q->r.spec->vm_genid, uuid_is_valid(foreign_text_to_lower(genid)) ? genid : NULL);
	for (size_t i = 0; i < o.s.n; i++) {
		struct foreign_setting *s = &o.s.v[i];
		_cleanup_free_ char *decoded = mem_alloc(strlen(s->value) + 1);

		if (!s->read &&
		    (!base64 || EVP_DecodeBlock((uint8_t *)decoded, (uint8_t *)s->value, (int)strlen(s->value)) >= 0))
			s->read = foreign__add_smbios(&q->r, SMBIOS_SYSTEM, s->key, base64 ? decoded : s->value);
	}
}

static int parse_proxmox_cpus_and_memory(struct reader *q)
{
	Gantry__DomainSpec *spec = q->r.spec;
	struct foreign_settings *s = &q->settings;
	_cleanup_options_ struct options memory = open_options(q, "memory", "memory"),
					 cpu = open_options(q, "cpu", "cputype");
	uint64_t mib = DEFAULT_MEMORY_MIB, cores = 1, sockets = 1, vcpus = LIMIT_DOMAIN_VCPUS, units;
	int rc = settings__count(&q->r, &memory.s, settings__find(&memory.s, "current") ? "current" : "memory",
				 LIMIT_DOMAIN_MEMORY_BYTES / MIB, &mib);

	rc = rc ?: settings__count(&q->r, s, "cores", LIMIT_DOMAIN_VCPUS, &cores);
	rc = rc ?: settings__count(&q->r, s, "sockets", LIMIT_DOMAIN_VCPUS, &sockets);
	rc = rc ?: settings__count(&q->r, s, "vcpus", LIMIT_DOMAIN_VCPUS, &vcpus);
	if (rc == 0 && cores * sockets > LIMIT_DOMAIN_VCPUS)
		return foreign__fail(&q->r, 0, "%u CPUs are more than a domain can have (%d)",
				     (unsigned)(cores * sockets), LIMIT_DOMAIN_VCPUS);
	spec->memory_bytes = mib * MIB;
	spec->max_vcpus = (uint32_t)(cores * sockets);
	spec->vcpus = vcpus < spec->max_vcpus ? (uint32_t)vcpus : spec->max_vcpus;
	spec->sockets = spec->max_vcpus > 1 ? (uint32_t)sockets : 0;
	spec->cap_percent = (uint32_t)read_fraction(s, "cpulimit", 100, 100 * LIMIT_DOMAIN_VCPUS);
	if (settings__number(s, "cpuunits", 1, CPU_UNITS_MAX, &units))
		spec->cpu_weight = (uint32_t)(units * SPEC_DEFAULT_WEIGHT / DEFAULT_CPU_UNITS);
	spec->nested_hvm = settings__is(&cpu.s, "flags", "+nested-virt") ||
			   strstr(settings__peek(&cpu.s, "flags"), "+nested-virt");
	if (*settings__peek(&cpu.s, "cputype"))
		foreign__note(&q->r, cpu.line,
			      "cpu: the guest gets the cluster's baseline instead of %.60s: see gantry_cpu",
			      settings__text(&cpu.s, "cputype"));
	return rc;
}

static void parse_proxmox_firmware(struct reader *q)
{
	_cleanup_options_ struct options efi = open_options(q, "efidisk0", "file"),
					 tpm = open_options(q, "tpmstate0", "file"),
					 machine = open_options(q, "machine", "type");
	const char *type = settings__text(&machine.s, "type");
	/* Without Proxmox's own revision, as in "pc-q35-8.1+pve0". */
	_cleanup_free_ char *upstream = str_printf("%.*s", (int)strcspn(type, "+"), type);
	bool uefi = settings__is(&q->settings, "bios", "ovmf");

	pb_set_string(&q->r.spec->firmware, uefi ? "uefi" : "");
	q->r.spec->no_acpi = settings__is(&q->settings, "acpi", "0");
	q->r.was.windows = settings__text(&q->settings, "ostype")[0] == 'w';
	q->r.was.tpm = *settings__text(&tpm.s, "file");
	q->r.was.secure_boot = uefi && is_on(&efi.s, "pre-enrolled-keys") && settings__is(&efi.s, "efitype", "4m");
	if (uefi && efi.key) {
		pb_set_string(&q->r.spec->uefi_vars,
			      find_proxmox_disk_image(q, efi.key, settings__text(&efi.s, "file")));
		if (!*q->r.spec->uefi_vars)
			foreign__note(&q->r, efi.line,
				      "efidisk0: the UEFI variables, with the boot entries, are only imported with "
				      "--disk efidisk0=FILE");
	}
	if (strstr(type, "pc-q35-") || strstr(type, "pc-i440fx-"))
		foreign__set_machine(&q->r, upstream);
	else
		foreign__set_machine(&q->r, strstr(type, "q35") ? FOREIGN_Q35 : FOREIGN_I440FX);
	if (*type && !foreign_text_list_has("pc q35", upstream) && !strstr(type, "q35-") && !strstr(type, "i440fx-"))
		foreign__note(&q->r, machine.line, "machine: the type %.60s is not imported", type);
}

static void parse_proxmox_display(struct reader *q)
{
	_cleanup_options_ struct options o = open_options(q, "vga", "type");
	const char *type = settings__text(&o.s, "type");
	uint64_t mib;

	if (strcmp(type, "none") == 0 || strncmp(type, "serial", 6) == 0)
		return;
	pb_set_string(&foreign__add_display(&q->r)->keymap, settings__text(&q->settings, "keyboard"));
	if (form_vga.is(type))
		pb_set_string(&q->r.spec->vga, type);
	else
		foreign__note(&q->r, o.line, "vga: '%.20s' is not supported: the guest gets a standard VGA", type);
	if (strncmp(type, "qxl", 3) == 0)
		foreign__note(&q->r, o.line, "vga: the domain gets VNC instead of SPICE");
	if ((!*type || strcmp(type, "std") == 0) && settings__number(&o.s, "memory", 1, 512, &mib))
		q->r.spec->video_memory_mib = (uint32_t)mib;
}

static void parse_proxmox_lifecycle(struct reader *q)
{
	_cleanup_options_ struct options startup = open_options(q, "startup", "order");
	struct options agent = open_options(q, "agent", "enabled");

	close_options(&agent);
	q->r.spec->autostart = is_on(&q->settings, "onboot");
	q->r.spec->protected_ = is_on(&q->settings, "protection");
	if (settings__is(&q->settings, "reboot", "0"))
		q->r.spec->on_reboot = GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DESTROY;
	settings__number(&startup.s, "order", 1, HA_ORDER_MAX, &q->r.extras.start_order);
	settings__number(&startup.s, "up", 0, HA_SECONDS_MAX, &q->r.extras.start_delay_s);
}

static int parse_proxmox_machine(struct reader *q)
{
	const struct foreign_setting *arch = settings__find(&q->settings, "arch");

	if (arch && !settings__is(&q->settings, "arch", "x86_64"))
		return foreign__fail(&q->r, arch->line, "arch: '%.100s' cannot run here: a domain is an x86 PC",
				     arch->value);
	int rc = parse_proxmox_cpus_and_memory(q);
	parse_proxmox_identity(q);
	parse_proxmox_firmware(q);
	for (size_t bus = 0; bus < ARRAY_SIZE(buses); bus++)
		for (unsigned i = 0; rc == 0 && i < LIMIT_DOMAIN_DISKS; i++)
			rc = parse_proxmox_disk(q, buses[bus], i);
	for (size_t i = 0; rc == 0 && i < q->n_disks; i++)
		if ((q->disks_used >> i & 1) == 0)
			rc = err_set_status(q->r.err, EINVAL, STATUS(USAGE), "--disk %.100s: %s has no such disk",
					    q->disks[i], q->r.name);
	if (rc < 0)
		return rc;
	parse_proxmox_boot_order(q);
	for (unsigned i = 0; i < NICS_MAX; i++)
		parse_proxmox_nic(q, i);
	foreign__note_nic_names(&q->r);
	parse_proxmox_display(q);
	parse_proxmox_cloud_init(q);
	parse_proxmox_lifecycle(q);
	foreign__finish_hardware(&q->r);
	if (is_on(&q->settings, "localtime") || settings__is(&q->settings, "localtime", "0"))
		q->r.spec->localtime = is_on(&q->settings, "localtime");
	settings__note_unread(&q->r, irrelevant, &q->settings, NULL);
	return 0;
}

/* ---- lines ---- */

/* Splits "key: value". Comments and empty lines have no key. False: the line is invalid. */
static bool split_proxmox_key_value(char *line, char **ret_key, char **ret_value)
{
	char *colon = strchr(line, ':'), *end = line + strlen(line);

	while (end > line && isspace((unsigned char)end[-1]))
		*--end = '\0';
	*ret_key = NULL;
	if (line[0] == '#' || line[0] == '\0')
		return true;
	if (!colon || colon == line || strspn(line, "abcdefghijklmnopqrstuvwxyz0123456789_-") != (size_t)(colon - line))
		return false;
	*colon = '\0';
	*ret_key = line;
	*ret_value = colon + 1 + strspn(colon + 1, " \t");
	return true;
}

bool qm_config_is_proxmox_format(const char *text, size_t len)
{
	_cleanup_free_ char *copy = str_printf("%.*s", (int)(len < 65536 ? len : 65536), text);
	char *rest = copy, *key = NULL, *value;

	for (char *line = strsep(&rest, "\n"); line && !key; line = strsep(&rest, "\n"))
		if (!split_proxmox_key_value(line, &key, &value))
			return false;
	return key != NULL;
}

/* Two lines for one disk would lose one of them. */
static int add_proxmox_setting(struct reader *q, long line, const char *key, const char *value)
{
	if (q->settings.n == LIMIT_IMPORT_SETTINGS)
		return foreign__fail(&q->r, line, "the file has more than %d settings", LIMIT_IMPORT_SETTINGS);
	if (isdigit((unsigned char)key[strlen(key) - 1]) && settings__find(&q->settings, key))
		return foreign__fail(&q->r, line, "%.60s is given twice", key);
	settings__add(&q->settings, line, key, value);
	return 0;
}

/* Comments are the description. [special:...] has only Proxmox's bookkeeping. */
static int parse_proxmox_config_lines(struct reader *q, char *rest)
{
	struct buf comments = {0};
	bool in_section = false;
	char *key, *value;
	int rc = 0;

	for (long n = 1; rest && rc == 0; n++) {
		char *line = strsep(&rest, "\n");
		bool valid = split_proxmox_key_value(line, &key, &value);

		in_section |= line[0] == '[';
		if (line[0] == '[' && strncmp(line, "[special:", 9) != 0)
			foreign__note(&q->r, n, "%.60s: %s are not imported", line,
				      strcasecmp(line, "[PENDING]") == 0 ? "changes that wait for a restart"
									 : "snapshots");
		if (in_section)
			continue;
		if (!valid)
			rc = foreign__fail(&q->r, n, "a line: '%.100s' is not 'key: value'", line);
		else if (key)
			rc = add_proxmox_setting(q, n, key, value);
		else if (line[0] == '#')
			buf_printf(&comments, "%s%s", comments.len ? "\n" : "", line + 1);
	}
	_cleanup_free_ char *description = foreign_text_unescape(buf_str(&comments), '%');
	foreign__add_description(&q->r, 0, description);
	buf_free(&comments);
	return rc;
}

int qm_config_read(const char *name, const char *text, size_t len, char *const *disks, size_t n_disks,
		   Gantry__DomainSpec **ret, struct foreign_extras *ret_extras, struct xlcfg_warnings *warnings,
		   struct err *err)
{
	struct reader q = {.r = {.name = name, .warnings = warnings, .err = err}, .disks = disks, .n_disks = n_disks};
	int rc = n_disks > LIMIT_DOMAIN_DISKS
			 ? foreign__fail(&q.r, 0, "the machine has more than %d disks", LIMIT_DOMAIN_DISKS)
			 : foreign__check_text(name, text, len, err);

	if (rc < 0)
		return rc;
	_cleanup_free_ char *copy = str_printf("%.*s", (int)len, text);
	q.r.spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	rc = parse_proxmox_config_lines(&q, copy) ?: parse_proxmox_machine(&q);
	settings__clear(&q.settings);
	return foreign__return(&q.r, rc, ret, ret_extras);
}
