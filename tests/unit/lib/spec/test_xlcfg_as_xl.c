/* Files mean here what they mean to xl: xlcfg/NAME.xl is what `xl -N create NAME.cfg` of Xen 4.17 printed (its libxl
 * configuration as JSON), and is compared with our specification by meaning. Files whose reading differs on purpose
 * have none: docs/admin/xl-cfg.md says why. For more of them: xl runs without Xen if a preloaded library stands in for
 * xc_interface_open, xc_version, xc_get_max_cpus, xs_open, xs_fileno (any pointer and numbers will do) and
 * libxl_get_physinfo. */
#include <dirent.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <jansson.h>
#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/spec.h"
#include "lib/spec/xlcfg.h"

static const char *text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

static long long number_of(const json_t *object, const char *key, long long otherwise)
{
	const json_t *value = json_object_get(object, key);

	return json_is_integer(value) ? json_integer_value(value) : otherwise;
}

/* libxl's three-valued switches. */
static bool is_on(const json_t *object, const char *key, bool otherwise)
{
	const char *text = text_of(object, key);

	return text[0] != '\0' ? strcmp(text, "True") == 0 : otherwise;
}

/* xl leaves it to a script to put /dev/ in front. */
static const char *below_dev(const char *path)
{
	return strncmp(path, "/dev/", 5) == 0 ? path + 5 : path;
}

static void add_display(struct buf *out, const json_t *vnc)
{
	const char *listen = text_of(vnc, "listen"), *colon = strrchr(listen, ':');
	long long display = colon ? atoi(colon + 1) : number_of(vnc, "display", 0);

	if (is_on(vnc, "enable", true))
		buf_printf(out, "display %.*s:%lld %d '%s'\n", (int)(colon ? colon - listen : (long)strlen(listen)),
			   listen, display, is_on(vnc, "findunused", true), text_of(vnc, "passwd"));
}

/* What xl printed, a line a fact. */
static char *facts_of_xl(const json_t *xl)
{
	const json_t *c = json_object_get(xl, "c_info"), *b = json_object_get(xl, "b_info"), *one;
	const json_t *hvm = json_object_get(b, "type.hvm"), *sched = json_object_get(b, "sched_params");
	static const char *const texts[] = {"kernel", "ramdisk", "cmdline", "bootloader"};
	static const char *const ends[] = {"on_poweroff", "on_reboot"};
	long long vcpus = (long long)json_array_size(json_object_get(b, "avail_vcpus")),
		  memory = number_of(b, "max_memkb", 32768);
	struct buf out = {0};
	size_t i;

	buf_printf(&out, "%s %s\nmemory %lld %lld\n", text_of(c, "type"), text_of(c, "name"),
		   number_of(b, "target_memkb", memory), memory);
	buf_printf(&out, "vcpus %lld %lld\n", vcpus ? vcpus : 1, number_of(b, "max_vcpus", 1));
	buf_printf(&out, "sched %lld %lld\n", number_of(sched, "weight", 256), number_of(sched, "cap", 0));
	for (i = 0; i < ARRAY_SIZE(texts); i++)
		buf_printf(&out, "%s '%s'\n", texts[i], text_of(b, texts[i]));
	json_array_foreach (json_object_get(xl, "disks"), i, one)
		buf_printf(&out, "disk %s %s '%s' %d%d%d '%s'\n", text_of(one, "vdev"), text_of(one, "format"),
			   below_dev(text_of(one, "pdev_path")), number_of(one, "readwrite", 0) == 0,
			   number_of(one, "is_cdrom", 0) != 0,
			   is_on(one, "discard_enable", number_of(one, "readwrite", 0) != 0), text_of(one, "script"));
	json_array_foreach (json_object_get(xl, "nics"), i, one)
		buf_printf(&out, "nic %s '%s' '%.*s' '%s' %lld/%lld\n", text_of(one, "bridge"), text_of(one, "model"),
			   (int)strcspn(text_of(one, "ip"), " "),
			   text_of(one, "ip"), /* a blank in front of a comma stays, with xl */
			   text_of(one, "ifname"), number_of(one, "rate_bytes_per_interval", 0),
			   number_of(one, "rate_interval_usecs", 0));
	if (strcmp(text_of(c, "type"), "hvm") == 0)
		add_display(&out, json_object_get(hvm, "vnc"));
	json_array_foreach (json_object_get(xl, "vfbs"), i, one)
		add_display(&out, json_object_get(one, "vnc"));
	/* "destroy" is what libxl leaves out. */
	for (i = 0; i < ARRAY_SIZE(ends); i++)
		buf_printf(&out, "%s %s\n", ends[i], text_of(xl, ends[i])[0] ? text_of(xl, ends[i]) : "destroy");
	buf_printf(&out, "on_crash %s\n", text_of(xl, "on_crash"));
	char *text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

static char *facts_of_spec(const Gantry__DomainSpec *s)
{
	static const char *const types[] = {"hvm", "pv", "pvh"}, *const formats[] = {"raw", "qcow2", "qcow",
										     "vhd", "qed",   "empty"};
	static const char *const ends[] = {"",	       "destroy",	   "restart",	       "restart_rename",
					   "preserve", "coredump_destroy", "coredump_restart", "soft_reset"};
	struct buf out = {0};

	buf_printf(&out, "%s %s\nmemory %" PRIu64 " %" PRIu64 "\n", types[s->type], s->name, s->memory_bytes / 1024,
		   s->max_memory_bytes / 1024);
	buf_printf(&out, "vcpus %u %u\nsched %u %u\n", s->vcpus, s->max_vcpus, s->cpu_weight, s->cap_percent);
	buf_printf(&out, "kernel '%s'\nramdisk '%s'\ncmdline '%s'\nbootloader '%s'\n", s->kernel, s->ramdisk,
		   s->cmdline, s->bootloader);
	for (size_t i = 0; i < s->n_disks; i++) {
		const Gantry__Disk *d = s->disks[i];
		buf_printf(&out, "disk %s %s '%s%s%s' %d%d%d '%s'\n", d->vdev, formats[d->format],
			   d->pool[0] ? d->pool : below_dev(d->path), d->pool[0] ? "/" : "", d->volume, d->readonly,
			   d->cdrom, d->discard, d->script);
	}
	for (size_t i = 0; i < s->n_nics; i++) {
		const Gantry__Nic *n = s->nics[i];
		buf_printf(&out, "nic %s '%s' '%s' '%s' %" PRIu64 "/%u\n", n->bridge, n->model, n->ip, n->ifname,
			   n->rate_bytes_per_interval, n->rate_interval_us);
	}
	for (size_t i = 0; i < s->n_displays; i++)
		buf_printf(&out, "display %s:%u %d '%s'\n", s->displays[i]->vnc_listen, s->displays[i]->vnc_display,
			   s->displays[i]->vnc_unused, s->displays[i]->vnc_password);
	buf_printf(&out, "on_poweroff %s\non_reboot %s\non_crash %s\n", ends[s->on_poweroff], ends[s->on_reboot],
		   s->on_crash == GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DESTROY ? "" : ends[s->on_crash]);
	char *text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

static void check_file(const char *name)
{
	static const uint8_t zeros[64];
	_cleanup_free_ char *cfg = str_printf("%s/%.*s.cfg", XLCFG_CORPUS, (int)strlen(name) - 3, name);
	_cleanup_free_ char *path = str_printf("%s/%s", XLCFG_CORPUS, name);
	json_t *xl = json_load_file(path, 0, NULL);
	_cleanup_free_ char *text = mem_alloc(65536);
	Gantry__DomainSpec *spec = NULL;
	struct err err = {0};
	FILE *f = fopen(cfg, "r");

	if (!f || !xl)
		fail_msg("%s: it or its .cfg cannot be read", name);
	text[fread(text, 1, 65535, f)] = '\0';
	fclose(f);
	if (xlcfg_parse_existing_domain(name, text, &spec, &err) < 0)
		fail_msg("%s", err.text);
	spec_fill_defaults(spec, zeros);
	_cleanup_free_ char *want = facts_of_xl(xl), *got = facts_of_spec(spec);
	if (strcmp(want, got) != 0)
		fail_msg("%s: to xl it is\n%s\nand here\n%s", name, want, got);
	gantry__domain_spec__free_unpacked(spec, NULL);
	json_decref(xl);
}

static void test_configs_parse_the_same_as_in_xl(void **state)
{
	DIR *dir = opendir(XLCFG_CORPUS);
	int n = 0;

	assert_non_null(dir);
	for (struct dirent *entry = readdir(dir); entry; entry = readdir(dir)) {
		size_t len = strlen(entry->d_name);
		if (len < 4 || strcmp(entry->d_name + len - 3, ".xl") != 0)
			continue;
		check_file(entry->d_name);
		n++;
	}
	closedir(dir);
	assert_true(n >= 30);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_configs_parse_the_same_as_in_xl)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
