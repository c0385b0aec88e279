#include "lib/formats/qm_config.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/spec/boot_disk.h"
#include "lib/formats/foreign_text.h"
#include "lib/spec/guest_os.h"
#include "lib/spec/xlcfg_lex.h"

#define MIB (1024ull * 1024)
#define RATE_INTERVAL_US 50000u /* as in libvirt_devices.c */

/* A line with a disk or a CD-ROM drive. */
struct drive {
	const char *key, *value;
	unsigned line, bus, number; /* bus: index in buses[] */
};

/* In the order in which Proxmox looks for a boot disk by default. */
static const char *const buses[][2] = {{"ide", "hd"}, {"scsi", "sd"}, {"virtio", "xvd"}, {"sata", "hd"}};

struct reader {
	const char *name;
	unsigned line;
	Gantry__DomainSpec *spec;
	char *const *disks;
	size_t n_disks;
	uint64_t disks_used; /* a bit for each */
	const char *boot, *boot_disk;
	struct buf cdroms; /* ";ide2;" */
	struct drive drives[LIMIT_DOMAIN_DISKS];
	const char *keys[LIMIT_DOMAIN_DISKS]; /* of the disks of the spec */
	size_t n_drives;
	uint64_t cores, sockets, vcpus;
	struct guest_os_import was;
	struct xlcfg_warnings *warnings;
	struct err *err;
};

static void add_proxmox_warning(struct reader *r, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static void add_proxmox_warning(struct reader *r, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	xlcfg_warnings_add_at_line(r->warnings, r->name, r->line, fmt, args);
	va_end(args);
}

static int fail_at_proxmox_line(struct reader *r, const char *key, const char *value, const char *why)
{
	return err_set_status(r->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "%s:%u: %s: '%.100s' %s", r->name,
			      r->line, key, value, why);
}

/* Returns the value of a word in "a,b=1,c=2", or ""; without a word, the first value, which has no name. Owner: caller.
 */
static char *get_proxmox_suboption(const char *value, const char *key)
{
	size_t len = key ? strlen(key) : 0;

	for (const char *p = value; *p != '\0'; p += strcspn(p, ","), p += *p == ',') {
		size_t n = strcspn(p, ",");
		if (!key)
			return str_printf("%.*s", (int)n, p);
		if (n > len && strncmp(p, key, len) == 0 && p[len] == '=')
			return str_printf("%.*s", (int)(n - len - 1), p + len + 1);
	}
	return str_dup("");
}

static int parse_proxmox_number(struct reader *r, const char *key, const char *value, uint64_t max, uint64_t *ret)
{
	const char *p = value;
	uint64_t n;

	if (!str_parse_number(&p, &n) || *p != '\0' || n == 0 || n > max)
		return fail_at_proxmox_line(r, key, value, "is not a valid number");
	*ret = n;
	return 0;
}

/* ---- disks ---- */

/* Names the disk as on its own bus, or differently if another bus already uses the name. */
static char *choose_proxmox_disk_name(const Gantry__DomainSpec *spec, const struct drive *d)
{
	char *vdev = boot_disk_find_unused_vdev(spec, buses[d->bus][1], d->number);

	return vdev ? vdev : boot_disk_find_unused_vdev(spec, buses[d->bus][1], 0);
}

/* Finds the image: the caller's file for this disk, or the path in the configuration. */
static int find_proxmox_disk_image(struct reader *r, const char *key, const char *place, char **ret)
{
	size_t len = strlen(key);

	for (size_t i = 0; i < r->n_disks; i++) {
		if (strncmp(r->disks[i], key, len) != 0 || r->disks[i][len] != '=')
			continue;
		r->disks_used |= 1ull << i;
		*ret = str_dup(r->disks[i] + len + 1);
		return 0;
	}
	if (place[0] != '/')
		return err_set_status(r->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "%s:%u: %s is '%.100s' in a Proxmox storage: name its image with --disk %s=FILE "
				      "('pvesm path %.100s' prints the path there)",
				      r->name, r->line, key, place, key, place);
	*ret = str_dup(place);
	return 0;
}

/* Returns the volume: the first value, or "file=". */
static char *proxmox_disk_volume_id(const char *value)
{
	char *first = get_proxmox_suboption(value, NULL);

	if (!strchr(first, '='))
		return first;
	free(first);
	return get_proxmox_suboption(value, "file");
}

static int parse_proxmox_disk(struct reader *r, const struct drive *d)
{
	const char *key = d->key, *value = d->value;
	_cleanup_free_ char *place = proxmox_disk_volume_id(value), *media = get_proxmox_suboption(value, "media"),
			    *discard = get_proxmox_suboption(value, "discard"),
			    *format = get_proxmox_suboption(value, "format"),
			    *readonly = get_proxmox_suboption(value, "ro"), *image = NULL;
	bool is_cdrom = strcmp(media, "cdrom") == 0;
	int rc = 0;

	/* Proxmox' cloud-init drive is not imported: ours is made from the settings. */
	if (is_cdrom && strstr(place, "cloudinit"))
		return 0;
	_cleanup_free_ char *vdev = choose_proxmox_disk_name(r->spec, d);
	if (!vdev)
		return fail_at_proxmox_line(r, key, value, "is one disk too many");
	if (is_cdrom)
		buf_printf(&r->cdroms, ";%s;", key);
	if (is_cdrom && strcmp(place, "none") != 0)
		add_proxmox_warning(r, "%s: the image %.100s is not imported: the CD-ROM drive is empty", key, place);
	if (!is_cdrom && (strstr(value, ",serial=") || strstr(value, ",wwn=")))
		add_proxmox_warning(
			r, "%s: its serial number and WWN are not imported: the guest must not find the disk by them",
			key);
	if (!is_cdrom && (rc = find_proxmox_disk_image(r, key, place, &image)) < 0)
		return rc;
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);
	pb_set_string(&disk->vdev, vdev);
	pb_set_string(&disk->path, image);
	disk->cdrom = disk->empty = is_cdrom;
	disk->readonly = is_cdrom || strcmp(readonly, "1") == 0;
	disk->discard = strcmp(discard, "on") == 0;
	disk->format = is_cdrom			      ? GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY
		       : strcmp(format, "qcow2") == 0 ? GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2
						      : GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	r->keys[r->spec->n_disks] = key;
	PB_APPEND(r->spec, disks, disk);
	return 0;
}

static int compare_proxmox_drives(const void *a, const void *b)
{
	const struct drive *x = a, *y = b;

	return x->bus != y->bus ? (int)x->bus - (int)y->bus : (int)x->number - (int)y->number;
}

/* Returns whether the machine boots from this disk: "order=scsi1;ide2;net0", or the older "bootdisk: scsi1". */
static bool is_proxmox_boot_disk(const struct reader *r, const char *key)
{
	const char *list = r->boot && strncmp(r->boot, "order=", 6) == 0 ? r->boot + 6 : NULL;

	for (const char *p = list; p && *p != '\0'; p += strcspn(p, ";"), p += *p == ';') {
		for (size_t i = 0; i < r->spec->n_disks; i++)
			if (!r->spec->disks[i]->cdrom && strlen(r->keys[i]) == strcspn(p, ";") &&
			    strncmp(r->keys[i], p, strlen(r->keys[i])) == 0)
				return strcmp(r->keys[i], key) == 0;
	}
	return !list && r->boot_disk && strcmp(r->boot_disk, key) == 0;
}

/* Adds the disks by bus and number, and then moves the boot disk to the front. */
static int parse_proxmox_disks(struct reader *r)
{
	size_t first = 0, boot;
	int rc = 0;

	qsort(r->drives, r->n_drives, sizeof(*r->drives), compare_proxmox_drives);
	for (size_t i = 0; i < r->n_drives && rc == 0; i++) {
		r->line = r->drives[i].line;
		rc = i > 0 && compare_proxmox_drives(&r->drives[i - 1], &r->drives[i]) == 0
			     ? fail_at_proxmox_line(r, r->drives[i].key, r->drives[i].value, "is given twice")
			     : parse_proxmox_disk(r, &r->drives[i]);
	}
	if (rc < 0)
		return rc;
	while (first < r->spec->n_disks && r->spec->disks[first]->cdrom)
		first++;
	for (boot = first; boot < r->spec->n_disks && !is_proxmox_boot_disk(r, r->keys[boot]); boot++)
		;
	boot = boot < r->spec->n_disks ? boot : first;
	if (boot < r->spec->n_disks)
		boot_disk_move_to_first(r->spec, boot);
	return 0;
}

static int collect_proxmox_drive_line(struct reader *r, const char *key, unsigned bus, const char *value)
{
	uint64_t number;
	const char *digits = key + strlen(buses[bus][0]);

	if (!str_parse_number(&digits, &number) || *digits != '\0' || number >= LIMIT_DOMAIN_DISKS ||
	    r->n_drives == LIMIT_DOMAIN_DISKS)
		return fail_at_proxmox_line(r, key, value, "is one disk too many");
	r->drives[r->n_drives++] = (struct drive){key, value, r->line, bus, (unsigned)number};
	return 0;
}

/* ---- NICs ---- */

static int parse_proxmox_nic(struct reader *r, const char *key, const char *value)
{
	_cleanup_free_ char *first = get_proxmox_suboption(value, NULL),
			    *bridge = get_proxmox_suboption(value, "bridge"),
			    *tag = get_proxmox_suboption(value, "tag"), *rate = get_proxmox_suboption(value, "rate"),
			    *mtu = get_proxmox_suboption(value, "mtu"),
			    *trunks = get_proxmox_suboption(value, "trunks"),
			    *down = get_proxmox_suboption(value, "link_down");
	char *mac = strchr(first, '=');
	Gantry__Nic *nic = PB_NEW(Gantry__Nic, gantry__nic__init);
	double megabytes = strtod(rate, NULL);
	long bytes = strtol(mtu, NULL, 10);

	if (mac)
		*mac++ = '\0';
	for (char *p = mac; p && *p != '\0'; p++)
		*p = (char)tolower((unsigned char)*p);
	pb_set_string(&nic->model, strncmp(first, "e1000-", 6) == 0 ? "e1000" : first);
	pb_set_string(&nic->mac, mac);
	pb_set_string(&nic->bridge, bridge);
	if (tag[0] != '\0') {
		_cleanup_free_ char *vlan = str_printf("%.8sp", tag);
		pb_set_string(&nic->vlan, vlan);
	}
	if (megabytes > 0 && megabytes < 100000) {
		nic->rate_interval_us = RATE_INTERVAL_US;
		nic->rate_bytes_per_interval = (uint64_t)(megabytes * RATE_INTERVAL_US);
	}
	nic->mtu = bytes >= 68 && bytes <= 65535 ? (uint32_t)bytes : 0;
	if (trunks[0] != '\0' || strcmp(down, "1") == 0)
		add_proxmox_warning(r, "%s: %s is not imported", key, trunks[0] != '\0' ? "trunks" : "link_down");
	PB_APPEND(r->spec, nics, nic);
	return 0;
}

/* ---- cloud-init ---- */

static Gantry__CloudInit *ensure_spec_has_cloud_init(struct reader *r)
{
	if (!r->spec->cloud_init)
		r->spec->cloud_init = PB_NEW(Gantry__CloudInit, gantry__cloud_init__init);
	return r->spec->cloud_init;
}

static void parse_proxmox_ipconfig(struct reader *r, const char *value)
{
	_cleanup_free_ char *ip = get_proxmox_suboption(value, "ip"), *gateway = get_proxmox_suboption(value, "gw"),
			    *ip6 = get_proxmox_suboption(value, "ip6");
	Gantry__CloudInit *c = ensure_spec_has_cloud_init(r);

	if (strcmp(ip, "dhcp") != 0) {
		pb_set_string(&c->address, ip);
		pb_set_string(&c->gateway, gateway);
	}
	if (ip6[0] != '\0')
		add_proxmox_warning(r, "ipconfig0: ip6 is not imported");
}

static void split_into_string_list(const char *text, const char *between, char ***array, size_t *n)
{
	for (const char *p = text + strspn(text, between); *p != '\0'; p += strspn(p, between)) {
		size_t len = strcspn(p, between);
		_cleanup_free_ char *line = str_printf("%.*s", (int)len, p);
		pb_string_append(array, n, line);
		p += len;
	}
}

static int parse_proxmox_cloud_init(struct reader *r, const char *key, const char *value)
{
	if (strcmp(key, "ciuser") == 0) {
		pb_set_string(&ensure_spec_has_cloud_init(r)->user, value);
	} else if (strcmp(key, "cipassword") == 0) {
		pb_set_string(&ensure_spec_has_cloud_init(r)->password_hash, value);
	} else if (strcmp(key, "sshkeys") == 0) {
		_cleanup_free_ char *keys = foreign_text_percent_decode(value);
		split_into_string_list(keys, "\r\n", &ensure_spec_has_cloud_init(r)->ssh_keys,
				       &ensure_spec_has_cloud_init(r)->n_ssh_keys);
	} else if (strcmp(key, "nameserver") == 0) {
		split_into_string_list(value, " ", &ensure_spec_has_cloud_init(r)->dns,
				       &ensure_spec_has_cloud_init(r)->n_dns);
	} else {
		parse_proxmox_ipconfig(r, value);
	}
	return 0;
}

/* ---- the machine ---- */

static void parse_proxmox_smbios_uuid(struct reader *r, const char *value)
{
	_cleanup_free_ char *uuid = get_proxmox_suboption(value, "uuid");

	pb_set_string(&r->spec->uuid, foreign_text_to_lower(uuid));
}

/* 0 is none, and 1 a new one. */
static void parse_proxmox_vmgenid(struct reader *r, const char *value)
{
	_cleanup_free_ char *id = foreign_text_to_lower(str_dup(value));

	r->spec->no_vm_genid = strcmp(id, "0") == 0;
	pb_set_string(&r->spec->vm_genid, uuid_is_valid(id) ? id : NULL);
}

static int parse_proxmox_simple_setting(struct reader *r, const char *key, const char *value)
{
	/* Settings that concern only Proxmox, or that every domain has. */
	static const char *const silent[] = {"agent",	"digest", "meta",   "numa",	   "scsihw",	 "tablet",
					     "machine", "tags",	  "parent", "startup",	   "protection", "description",
					     "serial0", "vga",	  "rng0",   "searchdomain"};
	_cleanup_free_ char *first =
		get_proxmox_suboption(value, strncmp(value, "current=", 8) == 0 ? "current" : NULL);

	if (strcmp(key, "name") == 0) {
		_cleanup_free_ char *name = foreign_text_to_domain_name(value);
		pb_set_string(&r->spec->name, name);
		return 0;
	}
	if (strcmp(key, "memory") == 0) {
		int rc = parse_proxmox_number(r, key, first, LIMIT_DOMAIN_MEMORY_BYTES / MIB, &r->spec->memory_bytes);
		r->spec->memory_bytes *= MIB;
		return rc;
	}
	if (strcmp(key, "cores") == 0 || strcmp(key, "sockets") == 0 || strcmp(key, "vcpus") == 0)
		return parse_proxmox_number(r, key, value, LIMIT_DOMAIN_VCPUS,
					    key[0] == 'c'   ? &r->cores
					    : key[0] == 's' ? &r->sockets
							    : &r->vcpus);
	if (strcmp(key, "cpu") == 0 && strstr(value, "+nested-virt")) {
		r->spec->nested_hvm = true;
		add_proxmox_warning(r, "cpu: of '%.100s' only nested-virt is imported, as nestedhvm", value);
		return 0;
	}
	for (size_t i = 0; i < ARRAY_SIZE(silent); i++)
		if (strcmp(silent[i], key) == 0)
			return 0;
	add_proxmox_warning(r, "%s: '%.100s' is not imported", key, value);
	return 0;
}

static int parse_proxmox_setting(struct reader *r, const char *key, const char *value)
{
	static const char *const for_cloud_init[] = {"ciuser", "cipassword", "sshkeys", "nameserver", "ipconfig0"};
	size_t letters = strcspn(key, "0123456789");
	bool is_numbered = key[letters] != '\0';

	for (unsigned i = 0; i < ARRAY_SIZE(buses); i++)
		if (is_numbered && strlen(buses[i][0]) == letters && strncmp(key, buses[i][0], letters) == 0)
			return collect_proxmox_drive_line(r, key, i, value);
	for (size_t i = 0; i < ARRAY_SIZE(for_cloud_init); i++)
		if (strcmp(for_cloud_init[i], key) == 0)
			return parse_proxmox_cloud_init(r, key, value);
	if (is_numbered && letters == 3 && strncmp(key, "net", 3) == 0)
		return parse_proxmox_nic(r, key, value);
	if (strcmp(key, "efidisk0") == 0)
		r->was.secure_boot = strstr(value, "pre-enrolled-keys=1") && strstr(value, "efitype=4m");
	if (strcmp(key, "arch") == 0)
		return strcmp(value, "x86_64") == 0
			       ? 0
			       : fail_at_proxmox_line(r, key, value, "cannot run here: a domain is an x86 PC");
	if (strcmp(key, "boot") == 0)
		r->boot = value;
	else if (strcmp(key, "bootdisk") == 0)
		r->boot_disk = value;
	else if (strcmp(key, "ostype") == 0)
		r->was.windows = value[0] == 'w';
	else if (strcmp(key, "tpmstate0") == 0)
		r->was.tpm = true;
	else if (strcmp(key, "smbios1") == 0)
		parse_proxmox_smbios_uuid(r, value);
	else if (strcmp(key, "vmgenid") == 0)
		parse_proxmox_vmgenid(r, value);
	else if (strcmp(key, "bios") == 0)
		pb_set_string(&r->spec->firmware, strcmp(value, "ovmf") == 0 ? "uefi" : "");
	else if (strcmp(key, "onboot") == 0)
		r->spec->autostart = strcmp(value, "1") == 0;
	else
		return parse_proxmox_simple_setting(r, key, value);
	return 0;
}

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

static int parse_proxmox_config_lines(struct reader *r, char *text)
{
	char *key, *value, *rest = text;
	int rc = 0;

	for (char *line = strsep(&rest, "\n"); line && rc == 0; line = strsep(&rest, "\n")) {
		r->line++;
		if (line[0] == '[') {
			add_proxmox_warning(r, "%.60s: snapshots are not imported", line);
			break;
		}
		if (!split_proxmox_key_value(line, &key, &value))
			return fail_at_proxmox_line(r, "a line", line, "is not 'key: value'");
		if (key)
			rc = parse_proxmox_setting(r, key, value);
	}
	return rc;
}

/* "order=scsi0;ide2;net0", or the older "cdn". */
static void import_proxmox_boot_order(struct reader *r)
{
	const char *list = r->boot && strncmp(r->boot, "order=", 6) == 0 ? r->boot + 6 : NULL;
	char order[4] = "";

	for (const char *p = list ? list : r->boot; p && *p != '\0'; p++) {
		char kind = *p;
		if (list) {
			size_t len = strcspn(p, ";");
			_cleanup_free_ char *item = str_printf(";%.*s;", (int)len, p);
			kind = strncmp(p, "net", 3) == 0 ? 'n' : strstr(buf_str(&r->cdroms), item) ? 'd' : 'c';
			p += len - (p[len] == '\0');
		}
		if (strchr("cdn", kind) && !strchr(order, kind))
			order[strlen(order)] = kind;
	}
	pb_set_string(&r->spec->boot_order, order);
}

static int finish_proxmox_import_spec(struct reader *r)
{
	uint64_t most = (r->cores ? r->cores : 1) * (r->sockets ? r->sockets : 1);
	const char *slash = strrchr(r->name, '/'), *base = slash ? slash + 1 : r->name;
	_cleanup_free_ char *number = str_printf("%.*s", (int)strcspn(base, "."), base),
			    *name = foreign_text_to_domain_name(number);

	for (size_t i = 0; i < r->n_disks; i++)
		if ((r->disks_used >> i & 1) == 0)
			return err_set_status(r->err, EINVAL, GANTRY__STATUS__STATUS_USAGE,
					      "--disk %.100s: %s has no such disk", r->disks[i], r->name);
	if (most > LIMIT_DOMAIN_VCPUS)
		return err_set_status(r->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "%s: %u CPUs are more than a domain can have (%d)", r->name, (unsigned)most,
				      LIMIT_DOMAIN_VCPUS);
	import_proxmox_boot_order(r);
	if (r->spec->name[0] == '\0')
		pb_set_string(&r->spec->name, name);
	if (r->spec->memory_bytes == 0)
		r->spec->memory_bytes = 512 * MIB; /* as Proxmox */
	r->spec->max_vcpus = (uint32_t)most;
	r->spec->vcpus = (uint32_t)(r->vcpus != 0 && r->vcpus < most ? r->vcpus : most);
	if (r->cores > 1 || r->sockets > 1)
		r->spec->sockets = (uint32_t)(r->sockets ?: 1);
	const char *warning = guest_os_apply_import_defaults(r->spec, &r->was);
	if (warning)
		add_proxmox_warning(r, "%s", warning);
	return 0;
}

int qm_config_read(const char *name, const char *text, size_t len, char *const *disks, size_t n_disks,
		   Gantry__DomainSpec **ret, struct xlcfg_warnings *warnings, struct err *err)
{
	struct reader r = {.name = name, .disks = disks, .n_disks = n_disks, .warnings = warnings, .err = err};

	if (len > LIMIT_XLCFG_BYTES || n_disks > LIMIT_DOMAIN_DISKS)
		return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "%s: more than a machine's file can have", name);
	for (size_t i = 0, n; i < len; i += n)
		if ((n = xlcfg__utf8_char_length(text + i, text + len)) == 0)
			return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
					      "%s: byte %zu is not UTF-8; save the file as UTF-8", name, i + 1);
	_cleanup_free_ char *copy = str_printf("%.*s", (int)len, text);
	/* What follows a zero byte would be ignored. */
	if (strlen(copy) != len)
		return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "%s: byte %zu is 0: this is not a text file", name, strlen(copy) + 1);
	r.spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	int rc = parse_proxmox_config_lines(&r, copy);
	if (rc == 0)
		rc = parse_proxmox_disks(&r);
	if (rc == 0)
		rc = finish_proxmox_import_spec(&r);
	buf_free(&r.cdroms);
	if (rc == 0)
		*ret = r.spec;
	else
		gantry__domain_spec__free_unpacked(r.spec, NULL);
	return rc;
}
