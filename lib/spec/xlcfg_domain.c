/* xl.cfg: the plain fields by their table, then type, sizes, CPU affinity and boot. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cpu_mask.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/spec/cpu_topology.h"
#include "lib/spec/fields.h"
#include "lib/spec/guest_os.h"
#include "lib/spec/spec.h"
#include "lib/spec/xlcfg_reader.h"

#define MIB (1024ull * 1024)

static bool is_hvm_domain(const struct xlcfg_reader *r)
{
	return r->spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
}

static int fail_at_xlcfg_key(struct xlcfg_reader *r, const char *key, const char *text)
{
	return xlcfg__fail_at(&xlcfg__find_key(r, key)->pos, r->err, "%s", text);
}

/* Reads os, and type or the older builder. The default is pv, as in xl, but hvm for Windows. */
int xlcfg__read_domain_type(struct xlcfg_reader *r)
{
	static const char *const builders[] = {"hvm", "generic", "linux", NULL};
	const char *const *types = spec_field_by_xlcfg_key("type")->choices;
	int64_t type = -1, builder = -1;
	int64_t os = GANTRY__GUEST_OS__GUEST_OS_OTHER;
	int rc = xlcfg__read_choice(r, "type", types, &type);

	if (rc == 0)
		rc = xlcfg__read_choice(r, "os", spec_field_by_xlcfg_key("os")->choices, &os);
	if (rc == 0)
		rc = xlcfg__read_choice(r, "builder", builders, &builder);
	if (rc < 0)
		return rc;
	if (builder >= 0) {
		int64_t meant =
			builder == 0 ? GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM : GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV;
		if (type >= 0 && type != meant)
			return xlcfg__fail_at(&xlcfg__find_key(r, "builder")->pos, r->err,
					      "builder \"%s\" contradicts type \"%s\"; remove 'builder'",
					      builders[builder], types[type]);
		xlcfg__warn(r, &xlcfg__find_key(r, "builder")->pos, "'builder' is outdated; write type=\"%s\"",
			    types[meant]);
		type = meant;
	}
	r->spec->os = (Gantry__GuestOs)os;
	if (type < 0 && os == GANTRY__GUEST_OS__GUEST_OS_WINDOWS)
		type = GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
	r->spec->type = type >= 0 ? (Gantry__DomainType)type : GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV;
	return 0;
}

static int parse_xlcfg_field(struct xlcfg_reader *r, const struct spec_field *f)
{
	ProtobufCType type = spec_field_type(f);
	const char *text = NULL;
	int64_t number = 0;
	int rc;

	if (!xlcfg__find_key(r, f->key))
		return 0;
	if (f->choices)
		rc = xlcfg__read_choice(r, f->key, f->choices, &number);
	else if (type == PROTOBUF_C_TYPE_STRING)
		rc = xlcfg__read_string(r, f->key, &text);
	else if (type == PROTOBUF_C_TYPE_BOOL)
		rc = xlcfg__read_bool(r, f->key, &number);
	else
		rc = xlcfg__read_number(r, f->key, f->min, f->max, &number);
	if (rc == 0 && type == PROTOBUF_C_TYPE_STRING)
		pb_set_string((char **)((char *)r->spec + f->offset), text ? text : f->choices[number]);
	else if (rc == 0)
		spec_field_set_number(r->spec, f, number);
	return rc;
}

int xlcfg__read_simple_spec_fields(struct xlcfg_reader *r)
{
	int rc = 0;

	for (const struct spec_field *f = spec_fields; rc == 0 && f->key; f++)
		if (!(f->flags & FIELD_COMPOSED) && (is_hvm_domain(r) || !(f->flags & FIELD_HVM)))
			rc = parse_xlcfg_field(r, f);
	if (rc < 0)
		return rc;
	if (r->spec->name[0] == '\0')
		return err_set_status(r->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "%s: the domain has no name; add a line like name = \"web1\"",
				      r->file.sources[0]);
	for (char *p = r->spec->uuid; *p != '\0'; p++)
		if (*p >= 'A' && *p <= 'F')
			*p = (char)(*p - 'A' + 'a');
	if (r->spec->huge_pages > GANTRY__HUGE_PAGES__HUGE_PAGES_1G) /* 1: the usual size */
		r->spec->huge_pages = GANTRY__HUGE_PAGES__HUGE_PAGES_2M;
	return 0;
}

int xlcfg__default_memory_vcpus(struct xlcfg_reader *r)
{
	Gantry__DomainSpec *s = r->spec;

	if (s->max_memory_bytes != 0 && s->max_memory_bytes < s->memory_bytes) {
		xlcfg__warn(r, &xlcfg__find_key(r, "maxmem")->pos,
			    "maxmem (%" PRIu64 " MiB) is less than memory (%" PRIu64 " MiB) and is taken for that",
			    (uint64_t)(s->max_memory_bytes / MIB), (uint64_t)(s->memory_bytes / MIB));
		s->max_memory_bytes = s->memory_bytes;
	}
	if (s->max_vcpus != 0 && s->max_vcpus < s->vcpus)
		return xlcfg__fail_at(&xlcfg__find_key(r, "maxvcpus")->pos, r->err,
				      "maxvcpus (%u) is less than vcpus (%u)", s->max_vcpus, s->vcpus);
	if (s->memory_bytes == 0)
		s->memory_bytes = s->max_memory_bytes;
	if (s->max_memory_bytes == 0)
		s->max_memory_bytes = s->memory_bytes;
	if (s->vcpus == 0)
		s->vcpus = s->max_vcpus == 0 ? cpu_topology_min_vcpus(s) : 1;
	if (s->max_vcpus == 0)
		s->max_vcpus = s->vcpus;
	return 0;
}

static void append_to_string_list(char ***array, size_t *n, const char *text)
{
	*array = mem_realloc(*array, (*n + 1) * sizeof(**array));
	(*array)[(*n)++] = str_dup(text);
}

/* A single text pins all vCPUs. Item i of a list pins vCPU i; those without an item are not pinned. */
static int parse_xlcfg_cpu_affinity(struct xlcfg_reader *r, const char *key, char ***array, size_t *n)
{
	const struct xlcfg_setting *setting = xlcfg__find_key(r, key);

	if (!setting)
		return 0;
	if (!setting->is_list && setting->items[0].text[0] == '\0') {
		xlcfg__warn(r, &setting->pos, "'%s' is empty: the domain may run on all CPUs", key);
		return 0;
	}
	for (size_t i = 0; i < setting->n_items; i++) {
		const struct xlcfg_item *item = &setting->items[i];
		const char *mistake = item->text ? cpu_mask_parse(item->text, NULL, NULL) : "a list inside the list";
		if (mistake)
			return xlcfg__fail_at(&item->pos, r->err, "'%s': '%.60s': %s", key,
					      item->text ? item->text : "[", mistake);
		if (i < r->spec->max_vcpus)
			append_to_string_list(array, n, item->text);
	}
	/* A list of one item must not be taken for the text that pins all. */
	if (setting->is_list && *n == 1 && r->spec->max_vcpus > 1)
		append_to_string_list(array, n, "all");
	return 0;
}

int xlcfg__read_cpu_pinning(struct xlcfg_reader *r)
{
	int rc = parse_xlcfg_cpu_affinity(r, "cpus", &r->spec->cpus, &r->spec->n_cpus);

	return rc == 0 ? parse_xlcfg_cpu_affinity(r, "cpus_soft", &r->spec->cpus_soft, &r->spec->n_cpus_soft) : rc;
}

/* cmdline replaces root and extra; without it they are joined. */
static int parse_xlcfg_kernel_cmdline(struct xlcfg_reader *r)
{
	const char *cmdline = NULL, *root = NULL, *extra = NULL;
	int rc = xlcfg__read_string(r, "cmdline", &cmdline);

	if (rc == 0)
		rc = xlcfg__read_string(r, "root", &root);
	if (rc == 0)
		rc = xlcfg__read_string(r, "extra", &extra);
	if (rc < 0)
		return rc;
	if (cmdline && root)
		xlcfg__warn(r, &xlcfg__find_key(r, "root")->pos, "'root' is ignored, because 'cmdline' is set");
	if (cmdline && extra)
		xlcfg__warn(r, &xlcfg__find_key(r, "extra")->pos, "'extra' is ignored, because 'cmdline' is set");
	if (!cmdline && root) {
		_cleanup_free_ char *joined = str_printf("root=%s%s%s", root, extra ? " " : "", extra ? extra : "");
		pb_set_string(&r->spec->cmdline, joined);
	} else if (cmdline || extra) {
		pb_set_string(&r->spec->cmdline, cmdline ? cmdline : extra);
	}
	return 0;
}

/* The firmware of a full PC: `firmware`, or the older `bios`. */
static int parse_xlcfg_hvm_firmware(struct xlcfg_reader *r)
{
	static const struct {
		const char *name, *meaning;
	} names[] = {{"bios", "bios"}, {"seabios", "bios"}, {"rombios", "bios"}, {"uefi", "uefi"}, {"ovmf", "uefi"}};
	const char *key = xlcfg__find_key(r, "firmware") ? "firmware" : "bios", *value = NULL;
	int rc = xlcfg__read_string(r, key, &value);

	if (rc < 0 || !value)
		return rc;
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strcmp(names[i].name, value) == 0)
			pb_set_string(&r->spec->firmware, names[i].meaning);
	if (strcmp(value, "rombios") == 0)
		xlcfg__warn(r, &xlcfg__find_key(r, key)->pos, "the BIOS is SeaBIOS, not ROMBIOS");
	if (value[0] == '/')
		pb_set_string(&r->spec->firmware, value);
	if (r->spec->firmware[0] == '\0')
		return xlcfg__fail_at(&xlcfg__find_key(r, key)->pos, r->err,
				      "'%s' is '%.60s', but must be bios, seabios, uefi, ovmf or an absolute path", key,
				      value);
	return 0;
}

/* In a pv or pvh domain `firmware` names a boot loader, which replaces the kernel. */
static int parse_xlcfg_pv_firmware(struct xlcfg_reader *r)
{
	const char *value = NULL;
	int rc = xlcfg__read_string(r, "firmware", &value);

	if (rc < 0 || !value)
		return rc;
	const struct xlcfg_pos *pos = &xlcfg__find_key(r, "firmware")->pos;
	if (r->spec->kernel[0] != '\0')
		return xlcfg__fail_at(
			pos, r->err,
			"'firmware' and 'kernel' exclude each other in a pv or pvh domain; remove one of them");
	if (strcmp(value, "pvgrub32") != 0 && strcmp(value, "pvgrub64") != 0)
		return xlcfg__fail_at(pos, r->err,
				      "'firmware' is '%.60s', but a pv or pvh domain has only pvgrub32 and pvgrub64",
				      value);
	_cleanup_free_ char *loader = str_printf("/usr/lib/xen/boot/%s.bin", value);
	pb_set_string(&r->spec->kernel, loader);
	return 0;
}

static int parse_xlcfg_boot_order(struct xlcfg_reader *r)
{
	const char *order = NULL;
	int rc = xlcfg__read_string(r, "boot", &order);
	char known[8] = "";
	size_t n = 0;

	if (rc < 0 || !order)
		return rc;
	if (order[strspn(order, "acdn")] != '\0' || strlen(order) >= sizeof(known))
		return fail_at_xlcfg_key(r, "boot",
					 "'boot' must consist of the letters c (disk), d (cdrom) and n (network)");
	if (strchr(order, 'a'))
		xlcfg__warn(r, &xlcfg__find_key(r, "boot")->pos, "'boot': there is no floppy drive; 'a' is left out");
	for (const char *p = order; *p != '\0'; p++)
		if (*p != 'a' && !strchr(known, *p))
			known[n++] = *p;
	pb_set_string(&r->spec->boot_order, known);
	return 0;
}

/* Older files name Xen's own firmware as the kernel of a full PC. */
static void drop_xlcfg_hvmloader_kernel(struct xlcfg_reader *r)
{
	const char *slash = strrchr(r->spec->kernel, '/');

	if (strcmp(slash ? slash + 1 : r->spec->kernel, "hvmloader") != 0)
		return;
	xlcfg__warn(r, &xlcfg__find_key(r, "kernel")->pos,
		    "'kernel' is Xen's own firmware and is ignored, as xl does; the domain boots from its disk");
	pb_set_string(&r->spec->kernel, NULL);
}

/* Warns of keys that have no effect because the domain boots from its disk or network. */
static void warn_of_ignored_kernel_options(struct xlcfg_reader *r)
{
	static const char *const keys[] = {"cmdline", "root", "extra", "ramdisk"};
	const struct xlcfg_setting *loader = xlcfg__find_key(r, "bootloader");
	const struct xlcfg_setting *kernel = xlcfg__find_key(r, "kernel");

	if (spec_is_direct_kernel_boot(r->spec)) {
		if (loader)
			xlcfg__warn(r, &loader->pos, "'bootloader' has no effect with type=\"hvm\"");
		return;
	}
	if (!is_hvm_domain(r) && *r->spec->bootloader) {
		if (!strstr(r->spec->bootloader, "pygrub"))
			xlcfg__warn(r, &loader->pos, "'bootloader' is not run: the kernel is read as pygrub would");
		return;
	}
	if (!is_hvm_domain(r))
		xlcfg__warn(r, kernel ? &kernel->pos : &xlcfg__find_key(r, "firmware")->pos,
			    "Xen's boot loader is not run: the kernel is read as pygrub would");
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		const struct xlcfg_setting *idle = xlcfg__find_key(r, keys[i]);
		if (idle && !idle->is_list && idle->items[0].text[0] != '\0')
			xlcfg__warn(r, &idle->pos, "'%s' has no effect, because no kernel of the host is booted",
				    keys[i]);
	}
}

/* xl takes a list, or a text that it splits. */
static int parse_xlcfg_bootloader_args(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *args = xlcfg__find_key(r, "bootloader_args");
	struct buf line = {0};
	int rc = args && args->is_list ? xlcfg__read_list(r, "bootloader_args", &args) : 0;

	for (size_t i = 0; rc == 0 && args && i < args->n_items; i++) {
		buf_printf(&line, "%s", i > 0 ? " " : "");
		for (const char *p = args->items[i].text; *p; p++)
			buf_printf(&line, "%s%c", args->is_list && strchr(" \"'\\$#;{}", *p) ? "\\" : "", *p);
	}
	pb_set_string(&r->spec->bootloader_args, buf_str(&line));
	buf_free(&line);
	return rc;
}

int xlcfg__read_boot(struct xlcfg_reader *r)
{
	int rc = parse_xlcfg_kernel_cmdline(r) ?: parse_xlcfg_bootloader_args(r);

	if (rc == 0 && is_hvm_domain(r)) {
		drop_xlcfg_hvmloader_kernel(r);
		rc = parse_xlcfg_hvm_firmware(r);
		if (r->spec->os == GANTRY__GUEST_OS__GUEST_OS_WINDOWS && r->spec->firmware[0] == '\0')
			pb_set_string(&r->spec->firmware, "uefi");
		if (rc == 0)
			rc = parse_xlcfg_boot_order(r);
		if (rc == 0 && r->spec->uefi_vars[0] != '\0' &&
		    (r->spec->firmware[0] == '\0' || strcmp(r->spec->firmware, "bios") == 0))
			rc = fail_at_xlcfg_key(r, "gantry_uefi_vars", "'gantry_uefi_vars' needs firmware = \"uefi\"");
	} else if (rc == 0) {
		rc = parse_xlcfg_pv_firmware(r);
	}
	if (rc < 0)
		return rc;
	if (!is_hvm_domain(r) && r->spec->kernel[0] == '\0' && r->spec->bootloader[0] == '\0')
		return err_set_status(r->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "%s: a %s domain needs 'kernel' or 'bootloader'; to boot a whole PC from its "
				      "disk write type = \"hvm\"",
				      r->file.sources[0],
				      r->spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV ? "pv" : "pvh");
	warn_of_ignored_kernel_options(r);
	return 0;
}

/* Reads viridian = 1 or a list of enlightenments. QEMU always gets the same set. */
static int parse_xlcfg_viridian(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *setting = xlcfg__find_key(r, "viridian");

	if (!setting || !setting->is_list)
		return parse_xlcfg_field(r, spec_field_by_xlcfg_key("viridian"));
	r->spec->viridian = setting->n_items > 0;
	if (setting->n_items > 0 &&
	    (setting->n_items > 1 || !setting->items[0].text || strcmp(setting->items[0].text, "defaults") != 0))
		xlcfg__warn(r, &setting->pos, "'viridian': there is only one set of enlightenments");
	return 0;
}

int xlcfg__read_viridian(struct xlcfg_reader *r)
{
	return is_hvm_domain(r) ? parse_xlcfg_viridian(r) : 0;
}

/* Keys of the file come before what the operating system asks for. */
int xlcfg__apply_os_defaults(struct xlcfg_reader *r)
{
	for (const struct spec_field *f = spec_fields; f->key; f++)
		if (guest_os_sets_flag(r->spec, f) && !xlcfg__find_key(r, f->key))
			spec_field_set_number(r->spec, f, !(f->flags & FIELD_ON));
	guest_os_add_virtio_win_cdrom(r->spec);
	return 0;
}
