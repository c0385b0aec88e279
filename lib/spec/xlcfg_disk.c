#include "lib/spec/xlcfg_disk.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/cluster/units.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/spec/disk_limits.h"
#include "lib/spec/vdev.h"
#include "lib/spec/xlcfg.h"
#include "lib/spec/xlcfg_reader.h"

/* The parameters so far. Strings are NULL until they are set; positional parameters skip those that are set. */
struct disk_state {
	const char *text, *at; /* all of it; the parameter in hand */
	char *target, *vdev, *script, *backend, *backendtype, *serial, *wwn;
	uint64_t logical_block_size, physical_block_size;
	bool have_format, have_access; /* have_access: by place */
	Gantry__DiskFormat format;
	Gantry__DiskLimits *limits;
	bool readonly, cdrom, have_discard, discard, direct_io_safe, sata, ssd;
	bool had_prefix; /* an outdated prefix: then the format slot is skipped, and the target is a path */
	bool is_device;	 /* the prefix was phy: */
	xlcfg_note_fn note;
	void *data;
	struct err *err;
};

static int fail_xl_disk_parse(struct disk_state *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static int fail_xl_disk_parse(struct disk_state *s, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	return err_set_status(s->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "disk: %s", text);
}

static void emit_xl_disk_warning(struct disk_state *s, const char *text)
{
	if (s->note)
		s->note(s->data, (size_t)(s->at - s->text), text);
}

/* Setting a text twice is an error, as for xl; an empty one may be replaced. */
static int set_xl_disk_option_once(struct disk_state *s, const char *what, char **field, const char *value, size_t len)
{
	if (*field && **field != '\0')
		return fail_xl_disk_parse(s, "'%s' is given twice: '%.60s' and '%.*s'", what, *field,
					  (int)(len > 60 ? 60 : len), value);
	free(*field);
	*field = str_printf("%.*s", (int)len, value);
	return 0;
}

static int set_xl_disk_format(struct disk_state *s, const char *value)
{
	static const struct {
		const char *name;
		Gantry__DiskFormat format;
	} names[] = {{"raw", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW},	{"", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW},
		     {"qcow2", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2}, {"qcow", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW},
		     {"vhd", GANTRY__DISK_FORMAT__DISK_FORMAT_VHD},	{"qed", GANTRY__DISK_FORMAT__DISK_FORMAT_QED},
		     {"empty", GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY}};

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		if (strcmp(names[i].name, value) != 0)
			continue;
		if (s->have_format && s->format != names[i].format)
			return fail_xl_disk_parse(s, "the format is given twice, with different meanings");
		s->have_format = true;
		s->format = names[i].format;
		return 0;
	}
	struct vdev vdev;
	if (vdev_parse(value, &vdev) == 0)
		return fail_xl_disk_parse(s, "'%.60s' is in the place of the format: the order is TARGET,raw,%.60s",
					  value, value);
	return fail_xl_disk_parse(s, "unknown format '%.60s'; known are raw, qcow2, qcow, vhd, qed, empty", value);
}

static int set_xl_disk_access(struct disk_state *s, const char *value)
{
	bool readonly = strcmp(value, "r") == 0 || strcmp(value, "ro") == 0;

	if (!readonly && strcmp(value, "") != 0 && strcmp(value, "w") != 0 && strcmp(value, "rw") != 0)
		return fail_xl_disk_parse(s, "unknown access '%.60s'; known are r, ro, w, rw", value);
	s->readonly = readonly;
	return 0;
}

static int set_xl_disk_devtype(struct disk_state *s, const char *value)
{
	bool cdrom = strcmp(value, "cdrom") == 0;

	if (!cdrom && strcmp(value, "disk") != 0)
		return fail_xl_disk_parse(s, "unknown devtype '%.60s'; known are cdrom, disk", value);
	s->cdrom = cdrom;
	return 0;
}

static int set_xl_disk_backendtype(struct disk_state *s, const char *value)
{
	static const char *const names[] = {"phy", "tap", "qdisk", "standalone"};

	if (s->backendtype && strcmp(s->backendtype, value) == 0)
		return 0;
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strcmp(names[i], value) == 0)
			return set_xl_disk_option_once(s, "backendtype", &s->backendtype, value, strlen(value));
	return fail_xl_disk_parse(s, "unknown backendtype '%.60s'; known are phy, tap, qdisk", value);
}

static int set_xl_disk_script(struct disk_state *s, const char *value)
{
	return set_xl_disk_option_once(s, "script", &s->script, value, strlen(value));
}

static int set_xl_disk_io_limit(struct disk_state *s, const char *key, const char *value)
{
	struct err why;

	return disk_limits_set_option(&s->limits, key, value, &why) < 0 ? fail_xl_disk_parse(s, "%s", why.text) : 0;
}

static int set_xl_disk_block_size(struct disk_state *s, const char *key, const char *value, uint64_t *ret)
{
	struct err why;

	return units_parse_number(key, value, 0, LIMIT_DISK_BLOCK_BYTES, ret, &why) < 0
		       ? fail_xl_disk_parse(s, "%s", why.text)
		       : 0;
}

/* key=value up to the comma. */
static int parse_xl_disk_key_value(struct disk_state *s, const char *key, const char *value)
{
	static const char *const idle[] = {"colo-host",	  "colo-port",	 "colo-export",
					   "active-disk", "hidden-disk", "grant_usage"};

	if (strcmp(key, "format") == 0)
		return set_xl_disk_format(s, value);
	if (strcmp(key, "access") == 0)
		return set_xl_disk_access(s, value);
	if (strcmp(key, "devtype") == 0)
		return set_xl_disk_devtype(s, value);
	if (strcmp(key, "backendtype") == 0)
		return set_xl_disk_backendtype(s, value);
	if (strcmp(key, "script") == 0)
		return set_xl_disk_script(s, value);
	if (disk_limits_is_option_name(key))
		return set_xl_disk_io_limit(s, key, value);
	if (strcmp(key, "serial") == 0)
		return set_xl_disk_option_once(s, key, &s->serial, value, strlen(value));
	if (strcmp(key, "wwn") == 0)
		return set_xl_disk_option_once(s, key, &s->wwn, value, strlen(value));
	if (strcmp(key, "logical-block-size") == 0)
		return set_xl_disk_block_size(s, key, value, &s->logical_block_size);
	if (strcmp(key, "physical-block-size") == 0)
		return set_xl_disk_block_size(s, key, value, &s->physical_block_size);
	if (strcmp(key, "vdev") == 0)
		return set_xl_disk_option_once(s, "vdev", &s->vdev, value, strlen(value));
	if (strcmp(key, "backend") == 0) {
		if (strcmp(value, "0") != 0 && strcmp(value, "Domain-0") != 0)
			emit_xl_disk_warning(s, "'backend' has no effect: each host serves its own disks");
		return set_xl_disk_option_once(s, "backend", &s->backend, value, strlen(value));
	}
	if (strcmp(key, "specification") == 0) {
		if (strcmp(value, "xen") != 0 && strcmp(value, "virtio") != 0)
			return fail_xl_disk_parse(s, "unknown specification '%.60s'; known are xen, virtio", value);
		emit_xl_disk_warning(s, "'specification' has no effect: 'type' and 'vdev' decide what the guest sees");
		return 0;
	}
	for (size_t i = 0; i < ARRAY_SIZE(idle); i++) {
		if (strcmp(key, idle[i]) == 0) {
			emit_xl_disk_warning(
				s, "replication (colo) and grant_usage are Xen's own, and have no effect here");
			return 0;
		}
	}
	return fail_xl_disk_parse(
		s, "unknown parameter '%.60s'; a target with '=' in it is written last, as target=...", key);
}

/* Reads a word without a value. *ret_taken: whether it was one. */
static int parse_xl_disk_flag(struct disk_state *s, const char *token, bool *ret_taken)
{
	*ret_taken = true;
	if (strcmp(token, "cdrom") == 0)
		return set_xl_disk_devtype(s, "cdrom");
	if (strcmp(token, "discard") == 0 || strcmp(token, "no-discard") == 0)
		s->have_discard = true, s->discard = token[0] == 'd';
	else if (strcmp(token, "direct-io-safe") == 0)
		s->direct_io_safe = true;
	else if (strcmp(token, "sata") == 0)
		s->sata = true;
	else if (strcmp(token, "ssd") == 0)
		s->ssd = true;
	else if (strcmp(token, "colo") == 0)
		emit_xl_disk_warning(s, "replication (colo) has no effect on this platform");
	else if (strcmp(token, "no-colo") != 0 && strcmp(token, "trusted") != 0 && strcmp(token, "untrusted") != 0)
		*ret_taken = false;
	return 0;
}

/* Outdated prefixes of the older tools: "file:", "tap:aio:", "phy:", "qcow2:", "iscsi:". Returns how many bytes
 * were taken, 0 if there is none. */
static int parse_xl_disk_legacy_prefix(struct disk_state *s)
{
	static const char *const formats[] = {"raw", "qcow", "qcow2", "vhd"};
	static const char *const scripts[] = {"iscsi", "nbd", "enbd", "drbd"};
	static const char *const dropped[] = {"tap", "tap2", "tapdisk", "aio", "ioemu", "file", "phy"};
	size_t len = strspn(s->at, "abcdefghijklmnopqrstuvwxyz0123456789");
	char token[16] = "";
	int rc;

	if (len == 0 || s->at[len] != ':' || s->at[0] < 'a')
		return 0;
	if (len < sizeof(token))
		memcpy(token, s->at, len);
	for (size_t i = 0; i < ARRAY_SIZE(formats); i++) {
		if (strcmp(token, formats[i]) == 0) {
			s->had_prefix = true;
			rc = set_xl_disk_format(s, token);
			return rc < 0 ? rc : (int)len + 1;
		}
	}
	for (size_t i = 0; i < ARRAY_SIZE(scripts); i++) {
		if (strcmp(token, scripts[i]) == 0) {
			_cleanup_free_ char *script = str_printf("block-%s", token);
			s->had_prefix = true;
			rc = set_xl_disk_script(s, script);
			return rc < 0 ? rc : (int)len + 1;
		}
	}
	for (size_t i = 0; i < ARRAY_SIZE(dropped); i++) {
		if (strcmp(token, dropped[i]) == 0) {
			s->had_prefix = true;
			s->is_device |= strcmp(token, "phy") == 0;
			return (int)len + 1;
		}
	}
	char next = s->at[len + 1];
	if ((next >= 'a' && next <= 'z') || (next >= '0' && next <= '9'))
		return 0;
	return fail_xl_disk_parse(s, "unknown prefix '%.*s:'; a volume of a pool is written as POOL/VOLUME",
				  (int)(len > 40 ? 40 : len), s->at);
}

/* Reads "vdev", "vdev:cdrom" or "vdev:disk". */
static int parse_xl_disk_vdev(struct disk_state *s, const char *value)
{
	const char *colon = strchr(value, ':');
	size_t len = colon ? (size_t)(colon - value) : strlen(value);
	int rc = set_xl_disk_option_once(s, "vdev", &s->vdev, value, len);

	return rc == 0 && colon ? set_xl_disk_devtype(s, colon + 1) : rc;
}

/* Reads a positional parameter. The order is target, format, vdev, access, without those that are set. */
static int parse_xl_disk_positional(struct disk_state *s, const char *value)
{
	if (!s->target)
		return set_xl_disk_option_once(s, "target", &s->target, value, strlen(value));
	if (!s->have_format && !s->had_prefix) {
		if (s->target[0] != '\0' || !strchr(value, ':'))
			return set_xl_disk_format(s, value);
		/* ",hdc:cdrom,r": an empty drive, written by the older tools without its format. */
		int rc = set_xl_disk_format(s, "empty");
		return rc < 0 ? rc : parse_xl_disk_vdev(s, value);
	}
	if (!s->vdev)
		return parse_xl_disk_vdev(s, value);
	if (!s->have_access) {
		s->have_access = true;
		return set_xl_disk_access(s, value);
	}
	return fail_xl_disk_parse(s, "'%.60s' is too much: the fields are target, format, vdev, access", value);
}

/* Reads the parameter at s->at and moves after its comma. */
static int parse_xl_disk_parameter(struct disk_state *s)
{
	bool taken = false;
	int rc = parse_xl_disk_legacy_prefix(s);

	if (rc != 0) {
		s->at += rc > 0 ? rc : 0;
		return rc < 0 ? rc : 0;
	}
	if (strncmp(s->at, "target=", 7) == 0) {
		size_t len = strlen(s->at) - 7;
		if (len > 0 && s->at[7 + len - 1] == ',')
			len--;
		rc = set_xl_disk_option_once(s, "target", &s->target, s->at + 7, len);
		s->at += rc < 0 ? 0 : strlen(s->at);
		return rc;
	}
	size_t len = strcspn(s->at, ",");
	_cleanup_free_ char *token = str_printf("%.*s", (int)len, s->at);
	char *equals = strchr(token, '=');
	if (equals) {
		*equals = '\0';
		rc = parse_xl_disk_key_value(s, token, equals + 1);
	} else {
		rc = parse_xl_disk_flag(s, token, &taken);
		if (rc == 0 && !taken)
			rc = parse_xl_disk_positional(s, token);
	}
	if (rc == 0)
		s->at += len + (s->at[len] == ',');
	return rc;
}

static bool is_pool_or_volume_name(const char *p, size_t len)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.+-";

	return len > 0 && p[0] != '.' && p[0] != '-' && strspn(p, allowed) >= len;
}

/* Interprets the target: POOL/VOLUME, a path, an address with a scheme, a relative path after "file:", or, as in xl, a
 * name below /dev. */
static void resolve_xl_disk_target(struct disk_state *s, Gantry__Disk *disk)
{
	const char *target = s->target;
	const char *slash = strchr(target, '/');
	bool is_path = s->had_prefix || s->script || (s->backendtype && strcmp(s->backendtype, "phy") == 0);

	if (target[0] == '/' || s->script) {
		pb_set_string(&disk->path, target);
	} else if (strchr(target, ':') && strcspn(target, ":") < strcspn(target, "/")) {
		pb_set_string(&disk->path, target);
	} else if (!is_path && slash && !strchr(slash + 1, '/') &&
		   is_pool_or_volume_name(target, (size_t)(slash - target)) &&
		   is_pool_or_volume_name(slash + 1, strlen(slash + 1))) {
		_cleanup_free_ char *pool = str_printf("%.*s", (int)(slash - target), target);
		pb_set_string(&disk->pool, pool);
		pb_set_string(&disk->volume, slash + 1);
	} else if (s->had_prefix && !s->is_device) {
		_cleanup_free_ char *path = str_printf(XLCFG_CWD_PREFIX "%s", target);
		pb_set_string(&disk->path, path);
	} else {
		_cleanup_free_ char *path = str_printf("/dev/%s", target);
		_cleanup_free_ char *text = str_printf("a target that does not begin with '/' is in /dev: '%s'", path);
		s->at = s->text;
		if (!s->had_prefix)
			emit_xl_disk_warning(s, text);
		pb_set_string(&disk->path, path);
	}
}

static int finish_xl_disk_parse(struct disk_state *s, Gantry__Disk **ret)
{
	struct vdev vdev;
	bool has_target = s->target && s->target[0] != '\0';
	bool empty = s->have_format && s->format == GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;

	if (!s->vdev || s->vdev[0] == '\0')
		return fail_xl_disk_parse(s, "vdev is missing: name the disk as the guest sees it, e.g. vdev=xvda");
	if (vdev_parse(s->vdev, &vdev) < 0)
		return fail_xl_disk_parse(s, "vdev '%.60s' is not a disk name, such as xvda, sdb1 or hdc", s->vdev);
	if (!has_target && !s->cdrom)
		return fail_xl_disk_parse(s, "'%.60s' has no target; only a cdrom may be empty", s->vdev);
	if (has_target && empty)
		return fail_xl_disk_parse(s, "'%.60s' has format empty and the target '%.60s'; remove one of them",
					  s->vdev, s->target);
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);
	pb_set_string(&disk->vdev, s->vdev);
	pb_set_string(&disk->script, s->script);
	pb_set_string(&disk->backend, s->backend);
	pb_set_string(&disk->backendtype, s->backendtype);
	pb_set_string(&disk->serial, s->serial);
	pb_set_string(&disk->wwn, s->wwn);
	disk->logical_block_size = (uint32_t)s->logical_block_size;
	disk->physical_block_size = (uint32_t)s->physical_block_size;
	disk->sata = s->sata;
	disk->ssd = s->ssd;
	disk->cdrom = s->cdrom;
	disk->readonly = s->readonly || s->cdrom;
	disk->discard =
		s->have_discard ? s->discard : !disk->readonly; /* xl-disk-configuration(5): by default the guest may */
	disk->direct_io_safe = s->direct_io_safe;
	disk->limits = TAKE_PTR(s->limits);
	disk->empty = !has_target;
	disk->format = has_target ? s->format : GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
	if (has_target)
		resolve_xl_disk_target(s, disk);
	*ret = disk;
	return 0;
}

int xlcfg_disk_parse(const char *text, Gantry__Disk **ret, size_t *ret_offset, xlcfg_note_fn note_fn, void *data,
		     struct err *err)
{
	struct disk_state s = {.text = text, .at = text, .note = note_fn, .data = data, .err = err};
	int rc = 0;

	s.at += strspn(s.at, " \t\n");
	while (rc == 0 && *s.at != '\0') {
		rc = parse_xl_disk_parameter(&s);
		if (rc == 0)
			s.at += strspn(s.at, " \t\n");
	}
	if (rc == 0) {
		s.at = text;
		rc = finish_xl_disk_parse(&s, ret);
	}
	if (rc < 0 && ret_offset)
		*ret_offset = (size_t)(s.at - text);
	free(s.limits);
	free(s.target);
	free(s.vdev);
	free(s.script);
	free(s.backend);
	free(s.backendtype);
	free(s.serial);
	free(s.wwn);
	return rc;
}

struct disk_warning_context {
	struct xlcfg_reader *reader;
	const struct xlcfg_item *item;
};

static void on_xl_disk_parse_warning(void *data, size_t offset, const char *text)
{
	struct disk_warning_context *n = data;
	struct xlcfg_pos pos = xlcfg__source_pos_in_string(n->item, offset);

	xlcfg__warn(n->reader, &pos, "disk: %s", text);
}

int xlcfg__read_disks(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *setting = NULL;
	int rc = xlcfg__read_list(r, "disk", &setting);

	for (size_t i = 0; rc == 0 && setting && i < setting->n_items; i++) {
		struct disk_warning_context n = {r, &setting->items[i]};
		Gantry__Disk *disk = NULL;
		struct err err = {0};
		size_t offset = 0;

		rc = xlcfg_disk_parse(setting->items[i].text, &disk, &offset, on_xl_disk_parse_warning, &n, &err);
		if (rc < 0) {
			struct xlcfg_pos pos = xlcfg__source_pos_in_string(n.item, offset);
			return xlcfg__fail_at(&pos, r->err, "%s", err.text);
		}
		PB_APPEND(r->spec, disks, disk);
	}
	if (rc == 0 && r->spec->io_threads)
		xlcfg__warn(r, &xlcfg__find_key(r, "gantry_io_threads")->pos,
			    "with I/O threads the domain cannot be backed up or copied while it runs, nor can its "
			    "volumes move");
	return rc;
}
