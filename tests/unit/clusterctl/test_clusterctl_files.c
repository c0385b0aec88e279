/* clusterctl's commands for domain files, without a cluster: `create -N` reads their output in all formats. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <jansson.h>
#include <cmocka.h>

#include "clusterctl/command.h"
#include "clusterctl/import/domain_file.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"
#include "lib/spec/domain_finish.h"
#include "lib/spec/spec.h"
#include "lib/spec/xlcfg.h"
#include "tests/unit/temp_dir.h"

#define ARGS_MAX 8

static char directory[100];

/* Runs a command of up to ARGS_MAX words with its stdout in `path`. 0, or the exit status with the text in *ret_error.
 */
static int run(const char *path, char **ret_error, ...)
{
	struct invocation inv = {0};
	char *argv[ARGS_MAX];
	int n = 0, saved = dup(STDOUT_FILENO), saved_stderr = dup(STDERR_FILENO);
	int out = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600), null = open("/dev/null", O_WRONLY);
	va_list args;

	va_start(args, ret_error);
	for (char *arg = va_arg(args, char *); arg && n < ARGS_MAX; arg = va_arg(args, char *))
		argv[n++] = arg;
	va_end(args);
	fflush(stdout);
	dup2(out, STDOUT_FILENO);
	dup2(null, STDERR_FILENO);
	int rc = command_parse_argv(n, argv, &inv, &inv.err);
	if (rc == 0)
		rc = inv.command->run(&inv);
	fflush(stdout);
	dup2(saved, STDOUT_FILENO);
	dup2(saved_stderr, STDERR_FILENO);
	close(saved);
	close(saved_stderr);
	close(out);
	close(null);
	if (ret_error)
		*ret_error = str_dup(rc < 0 ? inv.err.text : "");
	rc = rc < 0 ? err_exit_status(&inv.err, rc) : rc;
	invocation_clear(&inv);
	return rc;
}

static char *temp_path(const char *name)
{
	return str_printf("%s/%s", directory, name);
}

static char *read_file(const char *path)
{
	FILE *f = fopen(path, "r");
	char *text = mem_alloc(65537);

	assert_non_null(f);
	text[fread(text, 1, 65536, f)] = '\0';
	fclose(f);
	return text;
}

/* Exports what a file came to in every form; each reads back to the same. false: the file is refused. */
static bool check_forms(const char *file)
{
	static const char *const formats[] = {"xl", "xml", "json"};
	_cleanup_free_ char *first = temp_path("first.json"), *form = temp_path("form"),
			    *again = temp_path("again.json");

	if (run(first, NULL, "create", "-N", file, NULL) != 0)
		return false;
	json_t *want = json_load_file(first, 0, NULL);
	assert_non_null(want);
	for (size_t i = 0; i < ARRAY_SIZE(formats); i++) {
		_cleanup_free_ char *error = NULL;
		assert_int_equal(run(form, NULL, "export", "--format", formats[i], first, NULL), 0);
		if (run(again, &error, "create", "-N", form, NULL) != 0)
			fail_msg("%s as %s is not read: %s", file, formats[i], error);
		json_t *got = json_load_file(again, 0, NULL);
		if (!json_equal(want, got)) {
			_cleanup_free_ char *text = read_file(again), *before = read_file(first);
			fail_msg("%s as %s: of\n%s\ncomes\n%s", file, formats[i], before, text);
		}
		json_decref(got);
	}
	json_decref(want);
	return true;
}

static void test_every_domain_config_format_round_trips(void **state)
{
	DIR *dir = opendir(XLCFG_CORPUS);
	int taken = 0;

	assert_non_null(dir);
	for (struct dirent *entry = readdir(dir); entry; entry = readdir(dir)) {
		const char *dot = strrchr(entry->d_name, '.');
		if (!dot || (strcmp(dot, ".cfg") != 0 && strcmp(dot, ".xml") != 0))
			continue;
		_cleanup_free_ char *path = str_printf("%s/%s", XLCFG_CORPUS, entry->d_name);
		taken += check_forms(path);
	}
	closedir(dir);
	assert_true(taken >= 45);
}

static void write_file(const char *path, const char *text)
{
	FILE *f = fopen(path, "w");

	assert_non_null(f);
	fputs(text, f);
	fclose(f);
}

static void test_create_dry_run_prints_json_with_overrides(void **state)
{
	_cleanup_free_ char *cfg = temp_path("web.cfg"), *out = temp_path("out");

	write_file(cfg, "name='web'\ntype='hvm'\nmemory=64\nlocaltime=1\n");
	assert_int_equal(run(out, NULL, "create", "-N", cfg, "memory=128", "name=web2", NULL), 0);
	json_t *spec = json_load_file(out, 0, NULL);
	assert_non_null(spec);
	assert_string_equal(json_string_value(json_object_get(spec, "name")), "web2");
	assert_string_equal(json_string_value(json_object_get(spec, "type")), "hvm");
	assert_int_equal(json_integer_value(json_object_get(spec, "memory_bytes")), 128 << 20);
	assert_true(json_is_true(json_object_get(spec, "localtime")));
	assert_true(json_is_false(json_object_get(spec, "nomigrate")));
	assert_null(json_object_get(spec, "kernel"));
	json_decref(spec);
}

/* As xl takes them: settings in front of the file, letters together, a file: from here. Nothing is asked of a cluster.
 */
static void test_create_accepts_xl_argument_syntax(void **state)
{
	_cleanup_free_ char *cfg = temp_path("web.cfg"), *out = temp_path("out"), *here = getcwd(NULL, 0);
	_cleanup_free_ char *want = str_printf("%s/images/a.img", here);

	write_file(cfg, "name='web'\ntype='hvm'\nmemory=64\ndisk=['file:images/a.img,xvda,w','phy:vg/"
			"b,0x01,w']\nvif=['','type=ioemu','model=e1000']\n");
	assert_int_equal(run(out, NULL, "create", "-Nc", "memory=99", cfg, "vcpus=2", NULL), 0);
	json_t *spec = json_load_file(out, 0, NULL);
	assert_non_null(spec);
	assert_int_equal(json_integer_value(json_object_get(spec, "memory_bytes")), 99 << 20);
	assert_int_equal(json_integer_value(json_object_get(spec, "vcpus")), 2);
	json_t *disks = json_object_get(spec, "disks"), *nics = json_object_get(spec, "nics");
	assert_string_equal(json_string_value(json_object_get(json_array_get(disks, 0), "path")), want);
	assert_string_equal(json_string_value(json_object_get(json_array_get(disks, 1), "path")), "/dev/vg/b");
	/* A new full PC has virtio for its disks and for its NICs, unless it asks for another one. */
	assert_string_equal(json_string_value(json_object_get(json_array_get(nics, 0), "model")), "virtio");
	assert_null(json_object_get(json_array_get(nics, 1), "model"));
	assert_string_equal(json_string_value(json_object_get(json_array_get(nics, 2), "model")), "e1000");
	json_decref(spec);
}

/* An hvm domain whose specification names no model has an e1000e: 'create' of the same file, and a file made of it,
 * leave it that. */
static void test_existing_domain_keeps_its_nic_model(void **state)
{
	_cleanup_free_ char *cfg = temp_path("old.cfg");
	struct invocation inv = {0};
	Gantry__DomainSpec *old = NULL, *again = NULL, *back = NULL;

	write_file(cfg, "name='old'\ntype='hvm'\nmemory=64\nvif=['']\n");
	assert_int_equal(domain_file_parse(&inv, cfg, NULL, 0, &old), 0);
	assert_string_equal(old->nics[0]->model, "");
	assert_int_equal(domain_file_parse(&inv, cfg, NULL, 0, &again), 0);
	assert_int_equal(domain_complete_and_check_spec(again, old, &inv.err), 0);
	assert_string_equal(again->nics[0]->model, "e1000e");
	_cleanup_free_ char *text = xlcfg_write(old);
	assert_int_equal(xlcfg_parse_existing_domain("old", text, &back, NULL), 0);
	assert_string_equal(back->nics[0]->model, "e1000e");
	assert_string_equal(spec_nic_model(old, old->nics[0]), "e1000e");
	gantry__domain_spec__free_unpacked(old, NULL);
	gantry__domain_spec__free_unpacked(again, NULL);
	gantry__domain_spec__free_unpacked(back, NULL);
}

static void test_unchanged_file_does_not_change_nics(void **state)
{
	static const char *const files[] = {"name='d'\ntype='pv'\nkernel='/k'\nmemory=64\nvif=['']\n",
					    "name='d'\ntype='hvm'\nmemory=64\nvif=['', 'type=ioemu']\n"};
	_cleanup_free_ char *cfg = temp_path("same.cfg");

	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		Gantry__DomainSpec *created = NULL, *again = NULL;
		struct invocation inv = {0};

		write_file(cfg, files[i]);
		assert_int_equal(domain_file_read(&inv, cfg, NULL, 0, NULL, &created), 0);
		assert_int_equal(domain_file_parse(&inv, cfg, NULL, 0, &again), 0);
		assert_int_equal(domain_complete_and_check_spec(again, created, &inv.err), 0);
		for (size_t k = 0; k < created->n_nics; k++)
			assert_string_equal(again->nics[k]->model, created->nics[k]->model);
		gantry__domain_spec__free_unpacked(created, NULL);
		gantry__domain_spec__free_unpacked(again, NULL);
	}
}

/* What a shell makes of the line is the arguments again. */
static void test_showcmd_prints_qemu_command_as_one_shell_quoted_line(void **state)
{
	_cleanup_free_ char *cfg = temp_path("odd.cfg"), *out = temp_path("out");

	write_file(cfg, "name='odd'\nkernel=\"/srv/it's a kernel\"\nmemory=64\nextra='a=\"$HOME\" "
			"`x`'\nvfb=['']\ngantry_accel='tcg'\n"
			"disk=['vms/odd,qcow2,xvda,w']\n");
	assert_int_equal(run(out, NULL, "showcmd", cfg, NULL), 0);
	_cleanup_free_ char *line = read_file(out);
	assert_ptr_equal(strchr(line, '\n'), line + strlen(line) - 1);
	assert_non_null(strstr(line, " -accel tcg "));
	assert_non_null(strstr(line, " -kernel '/srv/it'\\''s a kernel' -append 'a=\"$HOME\" `x`' "));
	assert_non_null(strstr(line, "\"filename\":\"/vms/odd.qcow2\""));
	assert_int_equal(run(out, NULL, "showcmd", "-o", "json", cfg, NULL), 0);
	json_t *json = json_load_file(out, 0, NULL);
	assert_true(json_array_size(json_object_get(json, "arguments")) > 40);
	json_decref(json);
}

static void test_invalid_create_arguments_are_rejected(void **state)
{
	_cleanup_free_ char *xml = temp_path("x.xml"), *json = temp_path("x.json"), *out = temp_path("out");
	const struct {
		const char *argv[4], *want;
		int status;
	} rows[] = {
		{{"create", xml, "memory=5"},
		 "is XML: settings like 'memory=5' are only for xl.cfg files",
		 GANTRY__STATUS__STATUS_BAD_DATA},
		{{"create", "-N", json}, "'colour'", GANTRY__STATUS__STATUS_BAD_DATA},
		{{"create", "-N", "/nowhere/x.cfg"}, "cannot read /nowhere/x.cfg", GANTRY__STATUS__STATUS_BAD_DATA},
		{{"create", "-c", "--no-start", xml},
		 "--console and --no-start exclude each other",
		 GANTRY__STATUS__STATUS_USAGE},
		{{"export", "--format", "toml", xml}, "use xl, xml, json or ova", GANTRY__STATUS__STATUS_USAGE},
		{{"import", "-N", "--name=a/b", xml}, "domain 'a/b': name: may have", GANTRY__STATUS__STATUS_BAD_DATA},
	};

	write_file(xml, "<domain type='kvm'><name>x</name><memory>65536</memory></domain>");
	write_file(json, "{\"name\": \"x\", \"colour\": \"red\"}");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *error = NULL;
		assert_int_equal(
			run(out, &error, rows[i].argv[0], rows[i].argv[1], rows[i].argv[2], rows[i].argv[3], NULL),
			rows[i].status);
		if (!strstr(error, rows[i].want))
			assert_string_equal(error, rows[i].want);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_domain_config_format_round_trips),
		cmocka_unit_test(test_create_dry_run_prints_json_with_overrides),
		cmocka_unit_test(test_create_accepts_xl_argument_syntax),
		cmocka_unit_test(test_existing_domain_keeps_its_nic_model),
		cmocka_unit_test(test_unchanged_file_does_not_change_nics),
		cmocka_unit_test(test_showcmd_prints_qemu_command_as_one_shell_quoted_line),
		cmocka_unit_test(test_invalid_create_arguments_are_rejected),
	};

	temp_dir_make(directory, sizeof(directory));
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	temp_dir_remove(directory);
	return failed;
}
