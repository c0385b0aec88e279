/* DomainSpec -> xl.cfg, in the order of the table of fields. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/spec/cloud_init.h"
#include "lib/spec/disk_limits.h"
#include "lib/spec/fields.h"
#include "lib/spec/guest_os.h"
#include "lib/spec/spec.h"
#include "lib/spec/xlcfg.h"

/* Appends a text in double quotes, with escapes. */
static void append_xlcfg_quoted(struct buf *out, const char *text)
{
	static const char raw[] = "\"\\\a\b\f\n\r\t\v", escaped[] = "\"\\abfnrtv";

	buf_append(out, "\"", 1);
	for (; *text != '\0'; text++) {
		const char *found = strchr(raw, *text);
		if (found)
			buf_append(out, "\\", 1);
		buf_append(out, found ? &escaped[found - raw] : text, 1);
	}
	buf_append(out, "\"", 1);
}

static void write_xlcfg_string(struct buf *out, const char *key, const char *value)
{
	if (value[0] == '\0')
		return;
	buf_printf(out, "%s = ", key);
	append_xlcfg_quoted(out, value);
	buf_append(out, "\n", 1);
}

/* Writes item i of n. The first one begins the list, the last one ends it. Takes the text over. */
static void write_xlcfg_list_item(struct buf *out, const char *key, size_t i, size_t n, char *text)
{
	if (i == 0)
		buf_printf(out, "%s = [\n", key);
	buf_append(out, "\t", 1);
	append_xlcfg_quoted(out, text);
	buf_printf(out, i + 1 < n ? ",\n" : ",\n]\n");
	free(text);
}

/* A single text pins all vCPUs, a list each one. */
static void write_xlcfg_cpu_sets(struct buf *out, const char *key, char *const *items, size_t n)
{
	if (n == 1)
		write_xlcfg_string(out, key, items[0]);
	for (size_t i = 0; n > 1 && i < n; i++)
		write_xlcfg_list_item(out, key, i, n, str_dup(items[i]));
}

static void write_xlcfg_hard_affinity(struct buf *out, const Gantry__DomainSpec *s)
{
	write_xlcfg_cpu_sets(out, "cpus", s->cpus, s->n_cpus);
}

static void write_xlcfg_soft_affinity(struct buf *out, const Gantry__DomainSpec *s)
{
	write_xlcfg_cpu_sets(out, "cpus_soft", s->cpus_soft, s->n_cpus_soft);
}

static void append_xl_device_option(struct buf *out, const char *key, const char *value)
{
	if (value[0] != '\0')
		buf_printf(out, "%s%s=%s", out->len > 0 ? "," : "", key, value);
}

static void append_xl_device_int_option(struct buf *out, const char *key, uint64_t value)
{
	if (value != 0)
		buf_printf(out, "%s%s=%" PRIu64, out->len > 0 ? "," : "", key, value);
}

static char *buffer_to_owned_string(struct buf *b)
{
	char *text = str_dup(buf_str(b));

	buf_free(b);
	return text;
}

static char *disk_to_xlcfg_string(const Gantry__Disk *d)
{
	static const char *const formats[] = {"raw", "qcow2", "qcow", "vhd", "qed", "empty"};
	struct buf out = {0};

	buf_printf(&out, "vdev=%s,format=%s", d->vdev,
		   formats[d->format <= GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY ? d->format : 0]);
	buf_printf(&out, d->cdrom ? ",devtype=cdrom" : d->readonly ? ",access=ro" : ",access=rw");
	if (d->discard == d->readonly) /* not the default */
		buf_printf(&out, d->discard ? ",discard" : ",no-discard");
	if (d->direct_io_safe)
		buf_printf(&out, ",direct-io-safe");
	append_xl_device_option(&out, "backend", d->backend);
	append_xl_device_option(&out, "backendtype", d->backendtype);
	append_xl_device_option(&out, "script", d->script);
	append_xl_device_option(&out, "serial", d->serial);
	append_xl_device_option(&out, "wwn", d->wwn);
	append_xl_device_int_option(&out, "logical-block-size", d->logical_block_size);
	append_xl_device_int_option(&out, "physical-block-size", d->physical_block_size);
	buf_printf(&out, "%s%s", d->sata ? ",sata" : "", d->ssd ? ",ssd" : "");
	_cleanup_free_ char *limits = disk_limits_to_string(d->limits);
	buf_printf(&out, "%s%s", *limits ? "," : "", limits);
	/* The target is last because it may contain commas. The reader drops one comma at the end. */
	const char *path = d->path;
	if (d->pool[0] != '\0')
		buf_printf(&out, ",target=%s/%s", d->pool, d->volume);
	else if (path[0] != '\0')
		buf_printf(&out, ",target=%s%s", path, path[strlen(path) - 1] == ',' ? "," : "");
	return buffer_to_owned_string(&out);
}

static char *nic_to_xlcfg_string(const Gantry__DomainSpec *s, const Gantry__Nic *n)
{
	struct buf out = {0};

	append_xl_device_option(&out, "type", n->ioemu ? "ioemu" : "");
	append_xl_device_option(&out, "mac", n->mac);
	append_xl_device_option(&out, "bridge", n->bridge);
	/* A file without a model means virtio; older domains without a model have another one. */
	append_xl_device_option(&out, "model",
				s->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM && !n->ioemu ? spec_nic_model(s, n)
											     : n->model);
	append_xl_device_option(&out, "ip", n->ip);
	append_xl_device_option(&out, "vifname", n->ifname);
	append_xl_device_option(&out, "script", n->script);
	append_xl_device_option(&out, "backend", n->backend);
	append_xl_device_option(&out, "gatewaydev", n->gatewaydev);
	append_xl_device_int_option(&out, "mtu", n->mtu);
	append_xl_device_option(&out, "vlan", n->vlan);
	append_xl_device_option(&out, "link", n->link_down ? "down" : "");
	if (n->rate_bytes_per_interval != 0 && n->rate_interval_us != 0) {
		/* The smallest rate that gives this number of bytes in an interval. */
		__uint128_t scaled = (__uint128_t)n->rate_bytes_per_interval * 1000000 + n->rate_interval_us - 1;
		buf_printf(&out, ",rate=%" PRIu64 "B/s@%uus", (uint64_t)(scaled / n->rate_interval_us),
			   n->rate_interval_us);
	}
	return buffer_to_owned_string(&out);
}

static char *display_to_xlcfg_string(const Gantry__Display *d)
{
	struct buf out = {0};

	buf_printf(&out, "vnc=%d,vncunused=%d", d->vnc, d->vnc_unused);
	append_xl_device_option(&out, "vnclisten", d->vnc_listen);
	append_xl_device_int_option(&out, "vncdisplay", d->vnc_display);
	append_xl_device_option(&out, "vncpasswd", d->vnc_password);
	append_xl_device_option(&out, "keymap", d->keymap);
	return buffer_to_owned_string(&out);
}

/* Returns whether the display is written as keys of its own (vnc, vnclisten, ...). A full PC has no others; for a pv
 * domain with one display they are preferred because a password in vfb cannot contain a comma. */
static bool uses_vnc_options_not_vfb(const Gantry__DomainSpec *s)
{
	return s->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM ||
	       (s->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV && s->n_displays == 1 && s->displays[0]->vnc);
}

static void write_xlcfg_disks(struct buf *out, const Gantry__DomainSpec *s)
{
	for (size_t i = 0; i < s->n_disks; i++)
		write_xlcfg_list_item(out, "disk", i, s->n_disks, disk_to_xlcfg_string(s->disks[i]));
}

static void write_xlcfg_virtiofs_shares(struct buf *out, const Gantry__DomainSpec *s)
{
	for (size_t i = 0; i < s->n_shares; i++)
		write_xlcfg_list_item(out, "share", i, s->n_shares,
				      str_printf("tag=%s,path=%s,access=%s", s->shares[i]->tag, s->shares[i]->path,
						 s->shares[i]->readonly ? "ro" : "rw"));
}

static void write_xlcfg_nics(struct buf *out, const Gantry__DomainSpec *s)
{
	for (size_t i = 0; i < s->n_nics; i++)
		write_xlcfg_list_item(out, "vif", i, s->n_nics, nic_to_xlcfg_string(s, s->nics[i]));
}

static void write_xlcfg_pci(struct buf *out, const Gantry__DomainSpec *s)
{
	for (size_t i = 0; i < s->n_pci; i++)
		write_xlcfg_list_item(out, "pci", i, s->n_pci, str_dup(s->pci[i]));
}

static void write_xlcfg_usb(struct buf *out, const Gantry__DomainSpec *s)
{
	for (size_t i = 0; i < s->n_usb; i++)
		write_xlcfg_list_item(out, "usbdev", i, s->n_usb, str_dup(s->usb[i]));
}

static void write_xlcfg_smbios(struct buf *out, const Gantry__DomainSpec *s)
{
	for (size_t i = 0; i < s->n_smbios; i++)
		write_xlcfg_list_item(out, "smbios", i, s->n_smbios, str_dup(s->smbios[i]));
}

/* vnc is always written: by default a full PC has a display. */
static void write_xlcfg_displays(struct buf *out, const Gantry__DomainSpec *s)
{
	const Gantry__Display *d = s->n_displays > 0 ? s->displays[0] : NULL;

	for (size_t i = 0; !uses_vnc_options_not_vfb(s) && i < s->n_displays; i++)
		write_xlcfg_list_item(out, "vfb", i, s->n_displays, display_to_xlcfg_string(s->displays[i]));
	if (!uses_vnc_options_not_vfb(s))
		return;
	buf_printf(out, "vnc = %d\n", d && d->vnc);
	if (!d)
		return;
	write_xlcfg_string(out, "vnclisten", d->vnc_listen);
	if (d->vnc_display != 0)
		buf_printf(out, "vncdisplay = %u\n", d->vnc_display);
	buf_printf(out, "vncunused = %d\n", d->vnc_unused);
	write_xlcfg_string(out, "vncpasswd", d->vnc_password);
	write_xlcfg_string(out, "keymap", d->keymap);
}

/* Writes user-data as one line of the file for each of its lines, which is easier to edit. */
static void write_xlcfg_cloud_init(struct buf *out, const Gantry__DomainSpec *s)
{
	const char *user_data = s->cloud_init ? s->cloud_init->user_data : "";
	size_t n = 0;
	char **items = s->cloud_init ? cloud_init_to_option_list(s, &n) : NULL;

	for (size_t i = 0; i < n; i++)
		write_xlcfg_list_item(out, "gantry_cloud_init", i, n, items[i]);
	free(items);
	for (const char *line = user_data, *end; *line != '\0'; line = end) {
		end = line + strcspn(line, "\n");
		end += *end == '\n';
		_cleanup_free_ char *text = str_printf("%.*s", (int)(end - line), line);
		buf_printf(out, "gantry_user_data %s ", line == user_data ? "=" : "+=");
		append_xlcfg_quoted(out, text);
		buf_append(out, "\n", 1);
	}
}

static void write_xlcfg_domain_type(struct buf *out, const Gantry__DomainSpec *s)
{
	write_xlcfg_string(out, "type",
			   spec_field_by_xlcfg_key("type")
				   ->choices[s->type <= GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PVH ? s->type : 0]);
}

static void write_xlcfg_vga(struct buf *out, const Gantry__DomainSpec *s)
{
	write_xlcfg_string(out, "vga", strcmp(s->vga, "std") == 0 ? "stdvga" : s->vga);
}

/* The fields that are more than one flag, number, word or text, or are always written. */
static const struct {
	const char *key;
	void (*put)(struct buf *out, const Gantry__DomainSpec *s);
} composed[] = {
	{"type", write_xlcfg_domain_type},
	{"cpus", write_xlcfg_hard_affinity},
	{"cpus_soft", write_xlcfg_soft_affinity},
	{"vga", write_xlcfg_vga},
	{"disk", write_xlcfg_disks},
	{"vif", write_xlcfg_nics},
	{"vfb", write_xlcfg_displays},
	{"gantry_cloud_init", write_xlcfg_cloud_init},
	{"share", write_xlcfg_virtiofs_shares},
	{"pci", write_xlcfg_pci},
	{"usbdev", write_xlcfg_usb},
	{"smbios", write_xlcfg_smbios},
};

static void write_xlcfg_field(struct buf *out, const Gantry__DomainSpec *s, const struct spec_field *f)
{
	const char *const *choice = f->choices;
	int64_t value;

	for (size_t i = 0; i < ARRAY_SIZE(composed); i++)
		if (strcmp(composed[i].key, f->key) == 0) {
			composed[i].put(out, s);
			return;
		}
	if (!spec_field_get_number(s, f, &value)) {
		write_xlcfg_string(out, f->key, *(char *const *)((const char *)s + f->offset));
	} else if (value == (!(f->flags & FIELD_ON) == guest_os_sets_flag(s, f))) { /* as without the key */
		return;
	} else if (choice) {
		while (*choice && value--)
			choice++;
		write_xlcfg_string(out, f->key, *choice ? *choice : "");
	} else {
		/* Negative numbers have to be quoted. */
		buf_printf(out, f->min < 0 ? "%s = \"%" PRId64 "\"\n" : "%s = %" PRId64 "\n", f->key, value);
	}
}

char *xlcfg_write(const Gantry__DomainSpec *s)
{
	struct buf out = {0};

	for (const struct spec_field *f = spec_fields; f->key; f++)
		if (s->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM || !(f->flags & FIELD_HVM))
			write_xlcfg_field(&out, s, f);
	return buffer_to_owned_string(&out);
}
