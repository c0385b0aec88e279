/* Whole files: xlcfg/NAME.cfg (of xl; xm-NAME.cfg of xm) and NAME.xml (of libvirt) are read, and what they come to
 * (specification and warnings, or the error) is compared with xlcfg/NAME.json. What can be read is exported in every
 * form and read again. With XLCFG_CORPUS_WRITE set the .json files are written anew, to be looked at. */
#include <dirent.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <jansson.h>
#include <cmocka.h>

#include "clusterctl/import/xm_run.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/formats/libvirt_xml.h"
#include "lib/spec/spec.h"
#include "lib/spec/xlcfg.h"

#define FILE_MAX 65536

static char *read_file(const char *path)
{
	FILE *f = fopen(path, "r");
	char *text = mem_alloc(FILE_MAX + 1);

	if (!f)
		fail_msg("%s cannot be read", path);
	text[fread(text, 1, FILE_MAX, f)] = '\0';
	fclose(f);
	return text;
}

/* An export, read back, is the same specification. */
static void check_written(const char *name, const Gantry__DomainSpec *spec)
{
	static const uint8_t zeros[64];
	_cleanup_free_ char *text = xlcfg_write(spec);
	Gantry__DomainSpec *again = NULL;
	struct err err = {0};

	if (xlcfg_parse("export", text, strlen(text), NULL, 0, &again, NULL, &err) < 0)
		fail_msg("%s: its export is not read: %s\n%s", name, err.text, text);
	spec_fill_defaults(again, zeros);
	if (!pb_equal(spec, again)) {
		_cleanup_free_ char *second = xlcfg_write(again);
		fail_msg("%s: its export comes to something else:\n%s\nand then:\n%s", name, text, second);
	}
	gantry__domain_spec__free_unpacked(again, NULL);
}

static void check_xml(const char *name, const Gantry__DomainSpec *spec)
{
	static const uint8_t zeros[64];
	_cleanup_free_ char *text = libvirt_xml_write(spec);
	Gantry__DomainSpec *again = NULL;
	struct err err = {0};

	if (libvirt_xml_read("export", text, strlen(text), &again, NULL, &err) < 0)
		fail_msg("%s: its export is not read: %s\n%s", name, err.text, text);
	spec_fill_defaults(again, zeros);
	if (!pb_equal(spec, again)) {
		_cleanup_free_ char *second = libvirt_xml_write(again);
		fail_msg("%s: its export comes to something else:\n%s\nand then:\n%s", name, text, second);
	}
	gantry__domain_spec__free_unpacked(again, NULL);
}

/* As `create --python` does. */
static int read_xm(const char *name, const char *text, Gantry__DomainSpec **ret, struct xlcfg_warnings *warnings,
		   struct err *err)
{
	const struct buf program = {.data = (uint8_t *)(uintptr_t)text, .len = strlen(text)};
	struct buf settings = {0};
	int rc = xm_run_config(name, &program, NULL, 0, &settings, err);

	if (rc == 0)
		rc = xlcfg_parse_xm(name, buf_str(&settings), settings.len, NULL, 0, ret, warnings, err);
	buf_free(&settings);
	return rc;
}

static json_t *outcome(const char *name, const char *text)
{
	static const uint8_t zeros[64];
	struct xlcfg_warnings warnings = {0};
	Gantry__DomainSpec *spec = NULL;
	struct err err = {0};
	json_t *result = json_object();

	int rc = strcmp(name + strlen(name) - 4, ".xml") == 0
			 ? libvirt_xml_read(name, text, strlen(text), &spec, &warnings, &err)
		 : strncmp(name, "xm-", 3) == 0
			 ? read_xm(name, text, &spec, &warnings, &err)
			 : xlcfg_parse(name, text, strlen(text), NULL, 0, &spec, &warnings, &err);
	if (rc == 0) {
		spec_default_hvm_nic_models(spec, strcmp(name + strlen(name) - 4, ".xml") == 0 ? "e1000e" : "virtio");
		spec_fill_defaults(spec, zeros);
		rc = spec_check(spec, &err);
		if (rc == 0)
			check_written(name, spec);
		if (rc == 0)
			check_xml(name, spec);
		json_object_set_new(result, "spec", pbjson_from_message(&spec->base, false));
		gantry__domain_spec__free_unpacked(spec, NULL);
	}
	if (rc < 0)
		json_object_set_new(result, "error", json_string(err.text));
	json_t *lines = json_array();
	for (size_t i = 0; i < warnings.n; i++)
		json_array_append_new(lines, json_string(warnings.lines[i]));
	json_object_set_new(result, "warnings", lines);
	xlcfg_warnings_free(&warnings);
	return result;
}

static void check_file(const char *name)
{
	_cleanup_free_ char *cfg = str_printf("%s/%s", XLCFG_CORPUS, name);
	_cleanup_free_ char *json = str_printf("%s/%.*s.json", XLCFG_CORPUS, (int)strlen(name) - 4, name);
	_cleanup_free_ char *text = read_file(cfg);
	json_t *got = outcome(name, text);

	if (getenv("XLCFG_CORPUS_WRITE"))
		json_dump_file(got, json, JSON_INDENT(2) | JSON_PRESERVE_ORDER);
	_cleanup_free_ char *want_text = read_file(json);
	json_t *want = json_loads(want_text, 0, NULL);
	if (!want)
		fail_msg("%s is not JSON", json);
	if (!json_equal(got, want)) {
		_cleanup_free_ char *dump = json_dumps(got, JSON_INDENT(2) | JSON_PRESERVE_ORDER);
		fail_msg("%s comes to:\n%s", name, dump);
	}
	json_decref(got);
	json_decref(want);
}

static void test_sample_configs_match_expected_specs(void **state)
{
	DIR *dir = opendir(XLCFG_CORPUS);
	int n = 0;

	assert_non_null(dir);
	for (struct dirent *entry = readdir(dir); entry; entry = readdir(dir)) {
		size_t len = strlen(entry->d_name);
		if (len < 5 ||
		    (strcmp(entry->d_name + len - 4, ".cfg") != 0 && strcmp(entry->d_name + len - 4, ".xml") != 0))
			continue;
		check_file(entry->d_name);
		n++;
	}
	closedir(dir);
	assert_true(n >= 50);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_sample_configs_match_expected_specs)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
