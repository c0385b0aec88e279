/* xl.cfg: the domain's display: vfb=[], or the top-level keys of a full PC. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/xlcfg_reader.h"

#define VNC_DISPLAY_MAX 59635 /* port 5900 + N */

static const char *const top_keys[] = {"vnc", "vnclisten", "vncdisplay", "vncunused", "vncpasswd", "keymap"};

struct display {
	Gantry__Display *display;
	bool vnc;
	bool listen_has_display; /* vnclisten is ADDRESS:N */
};

static int parse_xlcfg_display_int_option(struct xlcfg_reader *r, const struct xlcfg_pos *pos, const char *key,
					  const char *value, int64_t max, int64_t *ret)
{
	if (!xlcfg__parse_integer(value, ret) || *ret < 0 || *ret > max)
		return xlcfg__fail_at(pos, r->err, "'%s' is '%.60s', but must be a number from 0 to %lld", key, value,
				      (long long)max);
	return 0;
}

static int fail_vnc_display_conflict(struct xlcfg_reader *r, const struct xlcfg_pos *pos)
{
	return xlcfg__fail_at(
		pos, r->err,
		"the display's number is given twice, in 'vnclisten' and in 'vncdisplay'; remove one of them");
}

/* ADDRESS[:N]; an IPv6 address has brackets when N follows. */
static int parse_xlcfg_vnclisten(struct xlcfg_reader *r, const struct xlcfg_pos *pos, struct display *display,
				 const char *value)
{
	const char *colon = strrchr(value, ':');
	bool bracket = value[0] == '[';
	int64_t number;

	if (colon && (bracket ? colon > value && colon[-1] == ']' : strchr(value, ':') == colon)) {
		int rc = parse_xlcfg_display_int_option(r, pos, "vnclisten", colon + 1, VNC_DISPLAY_MAX, &number);
		if (rc < 0)
			return rc;
		if (display->display->vnc_display != 0)
			return fail_vnc_display_conflict(r, pos);
		display->display->vnc_display = (uint32_t)number;
		display->listen_has_display = true;
	} else {
		colon = value + strlen(value);
	}
	_cleanup_free_ char *address =
		str_printf("%.*s", (int)(colon - value - 2 * bracket * (colon > value + 1)), value + bracket);
	pb_set_string(&display->display->vnc_listen, address);
	return 0;
}

/* Sets one key of a display. *ret_known: whether the key exists. */
static int set_xlcfg_display_option(struct xlcfg_reader *r, const struct xlcfg_pos *pos, struct display *display,
				    const char *key, const char *value, bool *ret_known)
{
	Gantry__Display *d = display->display;
	int64_t number = 0;
	int rc = 0;

	*ret_known = true;
	if (strcmp(key, "vnc") == 0) {
		rc = parse_xlcfg_display_int_option(r, pos, key, value, INT32_MAX, &number);
		display->vnc = number != 0;
	} else if (strcmp(key, "vncdisplay") == 0) {
		rc = parse_xlcfg_display_int_option(r, pos, key, value, VNC_DISPLAY_MAX, &number);
		if (rc == 0 && number != 0 && display->listen_has_display)
			return fail_vnc_display_conflict(r, pos);
		if (number != 0 || !display->listen_has_display)
			d->vnc_display = (uint32_t)number;
	} else if (strcmp(key, "vncunused") == 0) {
		rc = parse_xlcfg_display_int_option(r, pos, key, value, INT32_MAX, &number);
		d->vnc_unused = number != 0;
	} else if (strcmp(key, "vnclisten") == 0) {
		rc = parse_xlcfg_vnclisten(r, pos, display, value);
	} else if (strcmp(key, "vncpasswd") == 0) {
		pb_set_string(&d->vnc_password, value);
	} else if (strcmp(key, "keymap") == 0) {
		pb_set_string(&d->keymap, value);
	} else {
		*ret_known = false;
	}
	return rc;
}

static struct display new_display_spec(bool vnc)
{
	struct display display = {.display = PB_NEW(Gantry__Display, gantry__display__init), .vnc = vnc};

	display.display->vnc_unused = true; /* xl's default */
	return display;
}

/* Adds the display to the domain if VNC is on. Takes the display over. */
static void add_vnc_display_if_enabled(struct xlcfg_reader *r, struct display *display)
{
	if (!display->vnc) {
		gantry__display__free_unpacked(display->display, NULL);
		return;
	}
	display->display->vnc = true;
	PB_APPEND(r->spec, displays, display->display);
}

/* Reads one `k=v` of a vfb item. offset: its place in the item. */
static int parse_xlcfg_vfb_option(struct xlcfg_reader *r, struct display *display, const struct xlcfg_item *item,
				  size_t offset, char *pair)
{
	struct xlcfg_pos pos = xlcfg__source_pos_in_string(item, offset);
	char *value = strchr(pair, '=');
	bool known;

	if (!value)
		return xlcfg__fail_at(&pos, r->err, "vfb: '%.60s' must have the form key=value", pair);
	*value++ = '\0';
	/* xl ignores blanks after numbers here. */
	for (size_t n = strlen(value); n > 0 && value[n - 1] == ' '; n--)
		value[n - 1] = '\0';
	int rc = set_xlcfg_display_option(r, &pos, display, pair, value, &known);
	/* xm wrote type=vnc for vnc=1. */
	if (rc == 0 && !known && strcmp(value, "0") != 0 && (strcmp(pair, "type") != 0 || strcmp(value, "vnc") != 0))
		xlcfg__warn(r, &pos, "vfb: '%.60s' has no effect on this platform", pair);
	return rc;
}

static int parse_xlcfg_vfb(struct xlcfg_reader *r, const struct xlcfg_item *item)
{
	struct display display = new_display_spec(true);
	_cleanup_free_ char *copy = str_dup(item->text);
	char *p = copy;

	while (*p != '\0') {
		p += strspn(p, " \t,");
		char *next = p + strcspn(p, ",");
		bool last = *next == '\0';
		*next = '\0';
		int rc = *p == '\0' ? 0 : parse_xlcfg_vfb_option(r, &display, item, (size_t)(p - copy), p);
		if (rc < 0) {
			gantry__display__free_unpacked(display.display, NULL);
			return rc;
		}
		p = last ? next : next + 1;
	}
	add_vnc_display_if_enabled(r, &display);
	return 0;
}

/* An hvm domain has a display unless vnc=0; a pv domain only with vnc=1. */
static int parse_xlcfg_top_level_vnc(struct xlcfg_reader *r, bool hvm)
{
	struct display display = new_display_spec(hvm);

	for (size_t i = 0; i < ARRAY_SIZE(top_keys); i++) {
		const char *value = NULL;
		bool known;
		int rc = xlcfg__read_string(r, top_keys[i], &value);
		if (rc == 0 && value)
			rc = set_xlcfg_display_option(r, &xlcfg__find_key(r, top_keys[i])->items[0].pos, &display,
						      top_keys[i], value, &known);
		if (rc < 0) {
			gantry__display__free_unpacked(display.display, NULL);
			return rc;
		}
	}
	add_vnc_display_if_enabled(r, &display);
	return 0;
}

static int parse_xlcfg_vga(struct xlcfg_reader *r)
{
	static const char *const names[] = {"none", "stdvga", "cirrus", "qxl", "virtio", NULL};
	static const char *const qemu_names[] = {"none", "std", "cirrus", "qxl", "virtio"};
	int64_t choice = -1, stdvga = 0;
	int rc = xlcfg__read_choice(r, "vga", names, &choice);

	if (rc == 0)
		rc = xlcfg__read_bool(r, "stdvga", &stdvga);
	if (rc == 0 && (choice >= 0 || xlcfg__find_key(r, "stdvga")))
		pb_set_string(&r->spec->vga, choice >= 0 ? qemu_names[choice] : stdvga ? "std" : "cirrus");
	return rc;
}

/* As with xl: a full PC has the one display of the top-level keys, other domains have those of vfb. Only a pv domain
 * without vfb takes the top-level keys too, if vnc is on. */
int xlcfg__read_display(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *vfb = NULL, *top = NULL;
	bool hvm = r->spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
	int rc = xlcfg__read_list(r, "vfb", &vfb);

	if (rc == 0 && hvm)
		rc = parse_xlcfg_vga(r);
	if (rc < 0)
		return rc;
	for (size_t i = 0; i < ARRAY_SIZE(top_keys) && !top; i++)
		top = xlcfg__find_key(r, top_keys[i]);
	bool has_vfb = vfb && vfb->n_items > 0;
	if (hvm && has_vfb)
		xlcfg__warn(r, &vfb->pos,
			    "'vfb' has no effect with type=\"hvm\"; write its keys on separate lines, such as "
			    "vnclisten = \"0.0.0.0\"");
	if (hvm || (!has_vfb && r->spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV))
		return parse_xlcfg_top_level_vnc(r, hvm);
	if (top)
		xlcfg__warn(r, &top->pos, "'%s' has no effect %s", top->key,
			    has_vfb ? "beside 'vfb'" : "with type=\"pvh\"; write vfb = [ 'vnc=1' ]");
	if (has_vfb && vfb->n_items > 1)
		xlcfg__warn(r, &vfb->items[1].pos, "only the first vfb is shown: the domain has one display");
	for (size_t i = 0; rc == 0 && has_vfb && i < vfb->n_items; i++)
		rc = parse_xlcfg_vfb(r, &vfb->items[i]);
	return rc;
}

int xlcfg__warn_if_usb_key_ignored(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *setting = xlcfg__find_key(r, "usb");
	bool has_display = r->spec->n_displays > 0 || (r->spec->vga[0] != '\0' && strcmp(r->spec->vga, "none") != 0);
	int64_t usb = has_display;
	int rc = xlcfg__read_bool(r, "usb", &usb);

	if (rc == 0 && usb != has_display && r->spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM)
		xlcfg__warn(r, &setting->pos,
			    "'usb' has no effect: domains with a display have USB for the tablet, others have none");
	return rc;
}
