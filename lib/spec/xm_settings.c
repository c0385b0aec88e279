#include "lib/spec/xm_settings.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"

#define FIELDS_MAX 6 /* of a disk; one more than allowed */

/* Returns the text or number of a key, or "". Borrowed. */
static const char *get_xm_setting(const struct xlcfg_reader *r, const char *key)
{
	const struct xlcfg_setting *s = xlcfg__find_key(r, key);

	return s && !s->is_list ? s->items[0].text : "";
}

static int set_xm_setting(struct xlcfg_reader *r, const char *key, const struct xlcfg_pos *pos, const char *text)
{
	struct xlcfg_setting fresh = {.key = str_dup(key), .pos = *pos};
	int rc = xlcfg__setting_append_value(&fresh, pos, str_dup(text), r->err);

	if (rc == 0)
		return xlcfg__file_put_setting(&r->file, &fresh, r->err);
	xlcfg__setting_clear(&fresh);
	return rc;
}

/* Sets a key that the file does not set. */
static int set_xm_default(struct xlcfg_reader *r, const char *key, const struct xlcfg_pos *pos, const char *text)
{
	return xlcfg__find_key(r, key) ? 0 : set_xm_setting(r, key, pos, text);
}

static void remove_xm_settings(struct xlcfg_reader *r, const char *const *keys, size_t n)
{
	for (size_t i = 0; i < n; i++)
		xlcfg__file_drop_setting(&r->file, keys[i]);
}

/* xm accepted y, yes, n and no as booleans. */
static int translate_xm_booleans(struct xlcfg_reader *r)
{
	static const char *const keys[] = {"localtime", "vnc",	"vncunused", "sdl",  "stdvga", "nographic", "usb",
					   "acpi",	"apic", "pae",	     "hpet", "hap",    "opengl"};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < ARRAY_SIZE(keys); i++) {
		const char *text = get_xm_setting(r, keys[i]);
		bool yes = strcmp(text, "y") == 0 || strcmp(text, "yes") == 0;
		if (yes || strcmp(text, "n") == 0 || strcmp(text, "no") == 0) {
			struct xlcfg_pos pos = xlcfg__find_key(r, keys[i])->items[0].pos;
			rc = set_xm_setting(r, keys[i], &pos, yes ? "1" : "0");
		}
	}
	return rc;
}

/* Translates UNAME,DEV,MODE[,BACKEND[,PROTOCOL]] into named parameters of xl, with the target at the end. */
static int translate_xm_disk(struct xlcfg_reader *r, struct xlcfg_item *item)
{
	static const char *const formats[] = {"", "raw", "qcow", "qcow2", "vhd", "qed"};
	_cleanup_free_ char *copy = str_dup(item->text);
	char *fields[FIELDS_MAX] = {copy};
	size_t n = 1;

	for (char *p = copy; *p != '\0' && n < FIELDS_MAX; p++) {
		if (*p != ',')
			continue;
		*p = '\0';
		fields[n++] = p + 1;
	}
	if (strstr(item->text, "vdev="))
		return 0;
	if (n < 3 || n >= FIELDS_MAX)
		return xlcfg__fail_at(&item->pos, r->err,
				      "disk '%.80s' has %s; a file of xm has TARGET,DEVICE,MODE[,BACKEND[,PROTOCOL]]",
				      item->text, n < 3 ? "fewer than 3 fields" : "more than 5 fields");
	for (size_t i = 0; i < n; i++)
		fields[i] += strspn(fields[i], " ");
	/* Some files were partly converted: this disk already has xl's form. */
	for (size_t i = 0; i < ARRAY_SIZE(formats); i++)
		if (strcmp(fields[1], formats[i]) == 0)
			return 0;
	const char *mode = fields[2], *dev = strncmp(fields[1], "ioemu:", 6) == 0 ? fields[1] + 6 : fields[1];
	/* '!' skipped xend's check whether the disk is in use. Here leases protect disks. */
	size_t mode_len = strcspn(mode, "! ");
	const char *colon = strchr(dev, ':');
	bool cdrom = colon && strcmp(colon + 1, "cdrom") == 0, empty = fields[0][0] == '\0';
	char *text = str_printf("%s%s%s%s%svdev=%.*s,access=%.*s,%s%s", n > 3 && *fields[3] != '\0' ? "backend=" : "",
				n > 3 ? fields[3] : "", n > 3 && *fields[3] != '\0' ? "," : "",
				cdrom ? "devtype=cdrom," : "", empty ? "format=empty," : "",
				colon ? (int)(colon - dev) : (int)strlen(dev), dev, (int)mode_len, mode,
				empty || strchr(fields[0], ':') ? "" : "target=", fields[0]);
	free(item->text);
	item->text = text;
	return 0;
}

static int translate_xm_disks(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *disks = xlcfg__find_key(r, "disk");
	int rc = 0;

	for (size_t i = 0; rc == 0 && disks && disks->is_list && i < disks->n_items; i++)
		if (disks->items[i].text)
			rc = translate_xm_disk(r, &disks->items[i]);
	return rc;
}

/* nics=N adds NICs until there are N. */
static int translate_xm_nics(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *nics = xlcfg__find_key(r, "nics"), *vif = xlcfg__find_key(r, "vif");
	int64_t wanted = 0;

	if (!nics || !xlcfg__parse_integer(get_xm_setting(r, "nics"), &wanted) || (vif && !vif->is_list))
		return 0;
	if (wanted > LIMIT_DOMAIN_NICS)
		return xlcfg__fail_at(&nics->pos, r->err, "'nics' is more than %d", LIMIT_DOMAIN_NICS);
	struct xlcfg_setting all = {.key = str_dup("vif"), .pos = vif ? vif->pos : nics->pos, .is_list = true};
	int rc = 0;
	for (size_t i = 0; rc == 0 && vif && i < vif->n_items; i++)
		rc = xlcfg__setting_append_value(&all, &vif->items[i].pos,
						 vif->items[i].text ? str_dup(vif->items[i].text) : NULL, r->err);
	while (rc == 0 && (int64_t)all.n_items < wanted)
		rc = xlcfg__setting_append_value(&all, &nics->pos, str_dup(""), r->err);
	if (rc == 0)
		return xlcfg__file_put_setting(&r->file, &all, r->err);
	xlcfg__setting_clear(&all);
	return rc;
}

/* Translates restart=, and sets xm's defaults. */
static int translate_xm_lifecycle_actions(struct xlcfg_reader *r, const struct xlcfg_pos *begin)
{
	static const struct {
		const char *name, *poweroff, *reboot, *crash;
	} modes[] = {{"onreboot", "destroy", "restart", "destroy"},
		     {"always", "restart", "restart", "restart"},
		     {"never", "destroy", "destroy", "destroy"},
		     {"", "destroy", "restart", "restart"}};
	const struct xlcfg_setting *restart = xlcfg__find_key(r, "restart");
	const char *text = get_xm_setting(r, "restart");
	struct xlcfg_pos pos = restart ? restart->pos : *begin;

	for (size_t i = 0; i < ARRAY_SIZE(modes); i++) {
		if (strcmp(modes[i].name, text) != 0)
			continue;
		int rc = set_xm_default(r, "on_poweroff", &pos, modes[i].poweroff);
		if (rc == 0)
			rc = set_xm_default(r, "on_reboot", &pos, modes[i].reboot);
		return rc == 0 ? set_xm_default(r, "on_crash", &pos, modes[i].crash) : rc;
	}
	return xlcfg__fail_at(&pos, r->err, "'restart' is '%.60s', but must be onreboot, always or never", text);
}

static const char *skip_string_prefix(const char *prefix, const char *text)
{
	return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : text;
}

/* Builds the kernel's command line in xend's order: ip=, root=, nfsroot=, extra. */
static int translate_xm_kernel_cmdline(struct xlcfg_reader *r, const struct xlcfg_pos *begin)
{
	const char *ip = skip_string_prefix("ip=", get_xm_setting(r, "ip")), *dhcp = get_xm_setting(r, "dhcp"),
		   *server = get_xm_setting(r, "nfs_server");
	const char *nfs_root = get_xm_setting(r, "nfs_root"),
		   *root = skip_string_prefix("root=", get_xm_setting(r, "root")), *extra = get_xm_setting(r, "extra");
	static const char *const parts[] = {"nfs_root", "ip", "dhcp", "extra",
					    "root"}; /* the last one gives the position for errors */
	const char *interface = xlcfg__find_key(r, "interface") ? get_xm_setting(r, "interface") : "eth0";
	struct buf line = {0};

	if (dhcp[0] == '\0')
		dhcp = "off";
	if (nfs_root[0] != '\0' && server[0] == '\0')
		return xlcfg__fail_at(&xlcfg__find_key(r, "nfs_root")->pos, r->err,
				      "'nfs_root' needs 'nfs_server', the address of the NFS server");
	if (ip[0] != '\0' || strcmp(dhcp, "off") != 0)
		buf_printf(&line, " ip=%s:%s:%s:%s:%s:%s:%s", ip, server[0] ? server : "127.0.255.255",
			   get_xm_setting(r, "gateway"), get_xm_setting(r, "netmask"), get_xm_setting(r, "hostname"),
			   interface, dhcp);
	if (nfs_root[0] != '\0')
		buf_printf(&line, " root=/dev/nfs nfsroot=%s:%s", server, nfs_root);
	else if (root[0] != '\0')
		buf_printf(&line, " root=%s", root);
	if (extra[0] != '\0')
		buf_printf(&line, " %s", extra);
	struct xlcfg_pos pos = *begin;
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		if (xlcfg__find_key(r, parts[i]))
			pos = xlcfg__find_key(r, parts[i])->pos;
	int rc = line.len == 0 ? 0 : set_xm_setting(r, "cmdline", &pos, buf_str(&line) + 1);
	buf_free(&line);
	xlcfg__file_drop_setting(&r->file, "root");
	xlcfg__file_drop_setting(&r->file, "extra");
	return rc;
}

/* cpu pins vCPU 0; -1 leaves the choice to Xen. */
static int translate_xm_pin_cap_bootargs(struct xlcfg_reader *r)
{
	static const char *const renamed[][2] = {{"cpu_cap", "cap"}, {"bootargs", "bootloader_args"}};
	const struct xlcfg_setting *cpu = xlcfg__find_key(r, "cpu");
	int rc = 0;

	if (cpu && get_xm_setting(r, "cpu")[0] != '-' && get_xm_setting(r, "cpu")[0] != '\0' &&
	    !xlcfg__find_key(r, "cpus")) {
		struct xlcfg_setting list = {.key = str_dup("cpus"), .pos = cpu->pos, .is_list = true};
		rc = xlcfg__setting_append_value(&list, &cpu->pos, str_dup(get_xm_setting(r, "cpu")), r->err);
		if (rc == 0)
			rc = xlcfg__file_put_setting(&r->file, &list, r->err);
	}
	for (size_t i = 0; rc == 0 && i < ARRAY_SIZE(renamed); i++) {
		const struct xlcfg_setting *old = xlcfg__find_key(r, renamed[i][0]);
		if (old)
			rc = set_xm_setting(r, renamed[i][1], &old->pos, get_xm_setting(r, renamed[i][0]));
	}
	return rc;
}

/* Translates builder into type, and sets xend's defaults. */
static int translate_xm_builder_and_defaults(struct xlcfg_reader *r, const struct xlcfg_pos *begin,
					     const char *file_name)
{
	const struct xlcfg_setting *builder = xlcfg__find_key(r, "builder");
	bool hvm = strcmp(get_xm_setting(r, "builder"), "hvm") == 0;
	const char *slash = strrchr(file_name, '/');
	int rc = 0;

	if (builder && !hvm && strcmp(get_xm_setting(r, "builder"), "linux") != 0 &&
	    strcmp(get_xm_setting(r, "builder"), "generic") != 0)
		return xlcfg__fail_at(&builder->pos, r->err, "'builder' is '%.60s', but must be linux or hvm",
				      get_xm_setting(r, "builder"));
	rc = set_xm_setting(r, "type", builder ? &builder->pos : begin, hvm ? "hvm" : "pv");
	if (rc == 0 && hvm)
		rc = set_xm_default(r, "boot", begin, "c");
	if (rc == 0)
		rc = set_xm_default(r, "memory", begin, "128");
	if (rc == 0)
		rc = set_xm_default(r, "name", begin, slash ? slash + 1 : file_name);
	if (rc == 0 && strcmp(get_xm_setting(r, "on_xend_start"), "start") == 0)
		rc = set_xm_setting(r, "gantry_autostart", &xlcfg__find_key(r, "on_xend_start")->pos, "1");
	return rc;
}

int xm__translate_to_xlcfg(struct xlcfg_reader *r, const char *file_name)
{
	static const char *const done[] = {"builder", "nics",	       "cpu",	    "cpu_cap",	  "bootargs",
					   "restart", "on_xend_start", "ip",	    "dhcp",	  "netmask",
					   "gateway", "hostname",      "interface", "nfs_server", "nfs_root"};
	const struct xlcfg_pos begin = {r->file.sources[0], 1, 1};
	int rc = translate_xm_booleans(r);

	if (rc == 0)
		rc = translate_xm_disks(r);
	if (rc == 0)
		rc = translate_xm_nics(r);
	if (rc == 0)
		rc = translate_xm_lifecycle_actions(r, &begin);
	if (rc == 0)
		rc = translate_xm_kernel_cmdline(r, &begin);
	if (rc == 0)
		rc = translate_xm_pin_cap_bootargs(r);
	if (rc == 0)
		rc = translate_xm_builder_and_defaults(r, &begin, file_name);
	remove_xm_settings(r, done, ARRAY_SIZE(done));
	return rc;
}
