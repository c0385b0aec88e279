#include "lib/formats/vmx.h"

#include <errno.h>
#include <fnmatch.h>
#include <string.h>
#include <strings.h>

#include "lib/base/cleanup.h"
#include "lib/formats/foreign_hardware.h"
#include "lib/formats/foreign_text.h"
#include "lib/formats/vmware.h"
#include "lib/pb/pb.h"
#include "lib/spec/boot_disk.h"

#define BLANKS " \t\r"
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* "scsi0:1", with the keys that begin with "scsi0:1.". */
struct device {
	char *name;
	long line;
	struct foreign_settings options;
	bool read;
};

struct vmx {
	struct foreign_reader r;
	struct foreign_settings settings; /* those that belong to no device */
	struct device *devices;
	size_t n_devices;
};

/* ---- lines ---- */

bool vmx_is_format(const char *text)
{
	static const char *const keys[] = {".encoding", "config.version", "virtualHW.version"};

	if (text[strspn(text, BYTE_ORDER_MARK BLANKS "\n")] == '<')
		return false;
	for (; *(text += strspn(text, BYTE_ORDER_MARK BLANKS "\n")); text += strcspn(text, "\n"))
		for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
			if (strncasecmp(text, keys[i], strlen(keys[i])) == 0)
				return true;
	return false;
}

static bool matches(const char *pattern, const char *text)
{
	return fnmatch(pattern, text, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

/* The name ends before the first of these characters. */
static struct device *find_vmx_device(const struct vmx *v, const char *name, const char *ends)
{
	size_t len = strcspn(name, ends);

	for (size_t i = 0; i < v->n_devices; i++)
		if (strncasecmp(v->devices[i].name, name, len) == 0 && !v->devices[i].name[len])
			return &v->devices[i];
	return NULL;
}

static void add_vmx_setting(struct vmx *v, long line, const char *key, const char *value)
{
	struct device *d = find_vmx_device(v, key, ".");

	if (!matches("@(@(ide|scsi|sata|nvme|ethernet|floppy|serial|parallel|pciPassthru|sharedFolder)[0-9]*|sound|"
		     "vtpm).*",
		     key)) {
		settings__add(&v->settings, line, key, value);
		return;
	}
	if (!d) {
		v->devices = mem_realloc(v->devices, (v->n_devices + 1) * sizeof(*v->devices));
		d = &v->devices[v->n_devices++];
		*d = (struct device){foreign_text_to_lower(str_printf("%.*s", (int)strcspn(key, "."), key)), line};
	}
	settings__add(&d->options, line, strchr(key, '.') + 1, value);
}

static int parse_vmx_lines(struct vmx *v, char *rest)
{
	size_t n = 0;

	for (long line = 1; rest; line++) {
		char *key = strsep(&rest, "\n");

		key += strspn(key, BYTE_ORDER_MARK BLANKS);
		if (*key == '\0' || *key == '#')
			continue;
		char *end = key + strcspn(key, BLANKS "="), *value = end + strspn(end, BLANKS);
		if (*value != '=' || end - key > FOREIGN_PATH_CHARS)
			return foreign__fail(&v->r, line, "the line is not of the form key = \"value\"");
		if (n++ == LIMIT_IMPORT_SETTINGS)
			return foreign__fail(&v->r, line, "the file has more than %d settings", LIMIT_IMPORT_SETTINGS);
		value += 1 + strspn(value + 1, BLANKS);
		bool quoted = *value == '"';
		value += quoted;
		*end = value[strcspn(value, quoted ? "\"\r" : "#" BLANKS)] = '\0';
		_cleanup_free_ char *decoded = foreign_text_unescape(value, '|'), *utf8 = foreign_text_to_utf8(decoded);
		add_vmx_setting(v, line, key, utf8);
	}
	return 0;
}

/* ---- devices ---- */

/* In the order in which VMware's BIOS tries the disks. */
static int compare_vmx_devices(const void *a, const void *b)
{
	const char *x = ((const struct device *)a)->name, *y = ((const struct device *)b)->name;
	int rank_x = matches("ide*", x)	   ? 0
		     : matches("scsi*", x) ? 1
					   : 2,
	    rank_y = matches("ide*", y)	   ? 0
		     : matches("scsi*", y) ? 1
					   : 2;

	return rank_x != rank_y ? rank_x - rank_y : strverscmp(x, y);
}

static bool is_vmx_device(struct device *d, const char *pattern)
{
	return matches(pattern, d->name) && settings__is(&d->options, "present", "true");
}

static bool is_vmx_drive(struct device *d, bool cdrom)
{
	return is_vmx_device(d, "@(ide|scsi|sata|nvme)*:*") &&
	       (cdrom ? strcasestr(settings__peek(&d->options, "deviceType"), "cdrom") != NULL
		      : matches("@(|*disk)", settings__peek(&d->options, "deviceType")));
}

static const char *vmx_controller_of(struct vmx *v, const struct device *drive)
{
	struct device *controller = find_vmx_device(v, drive->name, ":");
	const char *type = controller ? settings__text(&controller->options, "virtualDev") : "";

	if (matches("scsi*", drive->name))
		return vmware__scsi_controller(&v->r, *type ? type : "buslogic");
	return drive->name[0] == 'i' ? "ide" : drive->name[0] == 's' ? "sata" : "nvme";
}

static int parse_vmx_drive(struct vmx *v, struct device *d, bool cdrom)
{
	const char *path = settings__text(&d->options, "fileName"), *type = settings__text(&d->options, "deviceType"),
		   *file = path;
	Gantry__Disk *disk =
		foreign__add_disk(&v->r, d->line, vmx_controller_of(v, d), (unsigned)v->r.spec->n_disks, cdrom);
	_cleanup_free_ char *cap = str_printf("sched.%s.throughputCap", d->name);
	uint64_t iops;

	d->read = true;
	if (cdrom) {
		if (!settings__is(&d->options, "startConnected", "false") && strcasestr(type, "image"))
			foreign__note(&v->r, d->line, "%s: the image %.100s is not imported: the CD-ROM drive is empty",
				      d->name, path);
		return 0;
	}
	if (!disk)
		return -EINVAL;
	/* A file must not make us read elsewhere. */
	while (strpbrk(file, "/\\"))
		file = strpbrk(file, "/\\") + 1;
	if (*file == '\0' || *file == '.')
		return foreign__fail(&v->r, d->line, "%s: '%.100s' is not the file of a disk", d->name, path);
	if (file != path)
		foreign__note(&v->r, d->line, "%s: %.200s is read from the directory of the .vmx file", d->name, path);
	disk->ssd = settings__is(&d->options, "virtualSSD", "1");
	if (settings__number(&v->settings, cap, 1, LIMIT_DISK_RATE, &iops))
		foreign__set_disk_limit(disk, "iops", iops);
	return foreign__set_disk_file(&v->r, d->line, disk, file);
}

/* boot: NULL for the first disk. CD-ROM drives come after all disks. */
static int parse_vmx_drives(struct vmx *v, struct device *boot)
{
	int rc = 0;

	for (size_t i = 0; i < v->n_devices; i++) {
		if (is_vmx_device(&v->devices[i], "ide*") && is_vmx_drive(&v->devices[i], false)) {
			foreign__set_machine(&v->r, FOREIGN_I440FX);
			break;
		}
	}
	if (boot)
		rc = parse_vmx_drive(v, boot, false);
	for (int cdrom = 0; cdrom <= 1; cdrom++)
		for (size_t i = 0; rc == 0 && i < v->n_devices; i++)
			if (!v->devices[i].read && is_vmx_drive(&v->devices[i], cdrom))
				rc = parse_vmx_drive(v, &v->devices[i], cdrom);
	if (rc == 0 && boot_disk_of_spec(v->r.spec))
		boot_disk_move_to_first(v->r.spec, 0);
	return rc;
}

static void parse_vmx_nic(struct vmx *v, struct device *d)
{
	static const char *const networks[] = {"connectionType", "vnet", "dvs.portgroupId", "networkName"};
	struct foreign_settings *o = &d->options;
	const char *model = settings__text(o, "virtualDev"), *network = "bridged";
	bool fixed = settings__is(o, "addressType", "static") || !*settings__peek(o, "generatedAddress");

	for (size_t i = 0; i < ARRAY_SIZE(networks); i++)
		if (*settings__text(o, networks[i]))
			network = settings__text(o, networks[i]);
	Gantry__Nic *nic = foreign__add_nic(&v->r, d->line, *model ? model : "vlance",
					    settings__text(o, fixed ? "address" : "generatedAddress"), network);
	nic->link_down = settings__is(o, "startConnected", "false");
	d->read = true;
}

static void parse_other_vmx_device(struct vmx *v, struct device *d)
{
	if (is_vmx_device(d, "ethernet*"))
		parse_vmx_nic(v, d);
	/* A controller matters only to its disks. */
	if (is_vmx_device(d, "@(ide|scsi|sata|nvme)[0-9]"))
		d->read = settings__text(&d->options, "virtualDev") != NULL;
	if (d->read)
		settings__note_unread(&v->r, vmware__irrelevant, &d->options, d->name);
	else if (is_vmx_device(d, "vtpm"))
		v->r.was.tpm = true;
	else if (!settings__is(&d->options, "present", "false"))
		foreign__note(&v->r, d->line, "the device %s is not imported", d->name);
}

/* ---- the machine ---- */

static int parse_vmx_machine(struct vmx *v)
{
	struct foreign_settings *s = &v->settings;
	struct foreign_reader *r = &v->r;
	struct device *boot = find_vmx_device(v, settings__peek(s, "bios.hddOrder"), ",");
	_cleanup_free_ char *name = foreign_text_name_of_machine(settings__text(s, "displayName"), r->name);
	uint64_t memory_mib = 0, vcpus = 1, cores = 0;
	int rc = settings__count(r, s, "memSize", LIMIT_DOMAIN_MEMORY_BYTES >> 20, &memory_mib)
			 ?: settings__count(r, s, "numvcpus", LIMIT_DOMAIN_VCPUS, &vcpus);

	if (rc < 0)
		return rc;
	if (memory_mib == 0)
		return foreign__fail(r, 0, "%s",
				     settings__find(s, "encryption.data")
					     ? "the machine is encrypted: remove the encryption in VMware"
					     : "memSize is missing");
	if (matches("arm*", settings__peek(s, "guestOS")))
		return foreign__fail(r, 0, "a guest for ARM cannot run here: a domain is an x86 PC");
	pb_set_string(&r->spec->name, name);
	r->spec->memory_bytes = memory_mib << 20;
	r->spec->vcpus = (uint32_t)vcpus;
	settings__number(s, "cpuid.coresPerSocket", 0, LIMIT_DOMAIN_VCPUS, &cores);
	foreign__set_cores(r, cores);
	r->was.windows = matches("@(win|longhorn)*", settings__text(s, "guestOS"));
	foreign__add_description(r, 0, settings__text(s, "annotation"));
	if (boot && is_vmx_drive(boot, false))
		settings__text(s, "bios.hddOrder");
	else
		boot = NULL;
	vmware__read_settings(r, s);
	if (vmware__set_uuid(r, settings__peek(s, "uuid.bios")))
		settings__text(s, "uuid.bios");
	if (!settings__is(s, "svga.present", "false"))
		foreign__add_display(r);
	if ((rc = parse_vmx_drives(v, boot)) < 0)
		return rc;
	for (size_t i = 0; i < v->n_devices; i++)
		parse_other_vmx_device(v, &v->devices[i]);
	settings__note_unread(r, vmware__irrelevant, s, NULL);
	foreign__note_other_emulator(r, "VMware");
	foreign__finish_hardware(r);
	return 0;
}

int vmx_read(const char *name, const char *text, size_t len, Gantry__DomainSpec **ret, struct xlcfg_warnings *warnings,
	     struct err *err)
{
	struct vmx v = {.r = {.name = name, .warnings = warnings, .err = err}};

	/* Workstation writes in the code page of its host. */
	if (len > LIMIT_XLCFG_BYTES || memchr(text, 0, len))
		return foreign__check_text(name, text, len, err);
	_cleanup_free_ char *copy = str_printf("%.*s", (int)len, text);
	v.r.spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	int rc = parse_vmx_lines(&v, copy);
	if (v.n_devices > 0)
		qsort(v.devices, v.n_devices, sizeof(*v.devices), compare_vmx_devices);
	rc = rc ?: parse_vmx_machine(&v);
	for (size_t i = 0; i < v.n_devices; i++) {
		free(v.devices[i].name);
		settings__clear(&v.devices[i].options);
	}
	free(v.devices);
	settings__clear(&v.settings);
	return foreign__return(&v.r, rc, ret, NULL);
}
