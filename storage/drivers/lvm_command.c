#include "storage/drivers/lvm_command.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/base/run_command.h"

#define TIMEOUT_MS 60000 /* a lock space without quorum, or a disk without a path */
#define LOCKS_WITHIN_MS 20000
#define TRY_EVERY_MS 500
#define MOST_ARGS 24
#define OUTPUT_BYTES (4u << 20)
/* LVM of Debian 13 reports errors in the JSON output, and not on stderr, unless told otherwise. */
#define ERRORS_OUT "log/report_command_log=0"

/* ---- running a command ---- */

struct run {
	const struct lvm_scope *scope;
	int rc;
	char *out; /* NULL: not needed */
	bool keep;
	struct err *err;
};

/* LVM has only texts for most errors: its exit status is nearly always 5. */
static const struct {
	const char *text;
	int errnum;
} meanings[] = {
	{"locked by other host", EBUSY},
	{"is used by another device", EBUSY},
	{"in use", EBUSY},
	{"nsufficient free space", ENOSPC},
	{"insufficient free extents", ENOSPC},
	{"lock start in progress", EAGAIN},
	{"for sanlock leases", EIO}, /* waiting does not help: the host has to join again */
	{"due to failed lock", EAGAIN},
	{"already exists", EEXIST},
	{"not larger than existing size", EALREADY},
	{"matches existing size", EALREADY},
	{"Failed to find logical volume", ENOENT},
	{"not found", ENOENT},
};

/* Returns the first line that is not a warning: the later ones only tell what LVM could not do because of it. */
static const char *first_lvm_error_line(char *text)
{
	char *line = strtok_r(text, "\n", &text);

	while (line && strncmp(line + strspn(line, " "), "WARNING", 7) == 0)
		line = strtok_r(NULL, "\n", &text);
	return line ? line + strspn(line, " ") : "";
}

static int classify_lvm_error(const struct subprocess_result *result, struct err *err)
{
	_cleanup_free_ char *text = str_dup(result->err_out);
	const char *line;

	if (result->rc == 0 && result->exit_status == 0)
		return 0;
	line = first_lvm_error_line(text);
	if (result->rc < 0 || *line == '\0')
		return subprocess_check_exit(result, "lvm", err);
	for (size_t i = 0; i < ARRAY_SIZE(meanings); i++)
		if (strstr(result->err_out, meanings[i].text))
			return err_set(err, meanings[i].errnum, "LVM: %s", line);
	return err_set(err, EIO, "LVM: %s", line);
}

static void on_lvm_command_exit(void *data, const struct subprocess_result *result)
{
	struct run *r = data;

	r->rc = classify_lvm_error(result, r->err);
	if (r->rc == 0 && r->keep)
		r->out = str_dup(result->out);
}

static int run_lvm_command_once(const char *const *argv, struct run *r)
{
	const char *whole[MOST_ARGS] = {"lvm"};
	struct subprocess_options options = {.argv = whole,
					     .timeout_ms = r->scope->timeout_ms ?: TIMEOUT_MS,
					     .output_bytes = r->keep ? OUTPUT_BYTES : 0};
	_cleanup_free_ char *shared =
		str_printf("global/use_lvmlockd=1 local/host_id=%" PRIu32 " " ERRORS_OUT, r->scope->host_id);
	size_t n = 1;
	int rc;

	whole[n++] = *argv++;
	whole[n++] = "--config";
	whole[n++] = r->scope->shared ? shared : ERRORS_OUT;
	if (r->scope->sanlock && r->keep)
		whole[n++] = "--lockopt=skipvg";
	if (r->scope->device) {
		whole[n++] = "--devices";
		whole[n++] = r->scope->device;
	}
	while (*argv && n + 1 < MOST_ARGS)
		whole[n++] = *argv++;
	rc = command_run_blocking(&options, on_lvm_command_exit, r, r->err);
	return rc < 0 ? rc : r->rc;
}

/* A lock space takes some seconds to start. */
static int run_lvm_command_with_retry(const char *const *argv, struct run *r)
{
	int rc = run_lvm_command_once(argv, r);

	for (unsigned waited = 0; rc == -EAGAIN && waited < LOCKS_WITHIN_MS; waited += TRY_EVERY_MS) {
		command_retry_sleep(TRY_EVERY_MS);
		rc = run_lvm_command_once(argv, r);
	}
	return rc;
}

int lvm_run(const struct lvm_scope *scope, const char *const *argv, struct err *err)
{
	struct run r = {.scope = scope, .err = err};

	return run_lvm_command_with_retry(argv, &r);
}

/* ---- reports ---- */

/* Returns the rows of a report ("vg" or "lv"). Owner of *ret_report: caller. */
static int run_lvm_report(const struct lvm_scope *scope, const char *const *argv, const char *kind, json_t **ret_report,
			  json_t **ret_rows, struct err *err)
{
	struct run r = {.scope = scope, .err = err, .keep = true};
	int rc = run_lvm_command_with_retry(argv, &r);
	_cleanup_free_ char *out = r.out;

	if (rc < 0)
		return rc;
	*ret_report = json_loads(out, 0, NULL);
	*ret_rows = json_object_get(json_array_get(json_object_get(*ret_report, "report"), 0), kind);
	if (json_is_array(*ret_rows))
		return 0;
	json_decref(*ret_report);
	return err_set(err, EBADMSG, "LVM's report cannot be read");
}

static const char *get_lvm_report_field(const json_t *row, const char *name)
{
	const char *text = json_string_value(json_object_get(row, name));

	return text ? text : "";
}

/* Asks for some fields of a group or volume. */
static int query_lvm_fields(const struct lvm_scope *scope, const char *command, const char *fields, const char *of,
			    const char *kind, json_t **ret_report, json_t **ret_rows, struct err *err)
{
	const char *argv[] = {command, "--reportformat", "json", "--units", "b", "--nosuffix", "-o", fields, of, NULL};

	return run_lvm_report(scope, argv, kind, ret_report, ret_rows, err);
}

/* Tags are separated by commas. */
static bool has_gantry_lv_tag(const char *tags)
{
	for (size_t len; *tags; tags += len + (tags[len] == ',')) {
		len = strcspn(tags, ",");
		if (len == strlen(LVM_TAG) && strncmp(tags, LVM_TAG, len) == 0)
			return true;
	}
	return false;
}

int lvm_read_volume_group(const struct lvm_scope *scope, const char *group, struct lvm_group *ret, struct err *err)
{
	json_t *whole, *rows;
	int rc = query_lvm_fields(scope, "vgs", "vg_size,vg_free,vg_lock_type", group, "vg", &whole, &rows, err);

	if (rc < 0)
		return rc;
	ret->size_bytes = strtoull(get_lvm_report_field(json_array_get(rows, 0), "vg_size"), NULL, 10);
	ret->free_bytes = strtoull(get_lvm_report_field(json_array_get(rows, 0), "vg_free"), NULL, 10);
	snprintf(ret->lock, sizeof(ret->lock), "%s", get_lvm_report_field(json_array_get(rows, 0), "vg_lock_type"));
	json_decref(whole);
	return 0;
}

int lvm_read_vg_uuid_and_devices(const struct lvm_scope *scope, const char *group, Gantry__PoolFacts *facts,
				 struct err *err)
{
	json_t *whole, *rows, *row;
	size_t i;
	int rc = query_lvm_fields(scope, "vgs", "vg_uuid,pv_name,dev_size", group, "vg", &whole, &rows, err);

	if (rc < 0)
		return rc;
	pb_set_string(&facts->group_uuid, get_lvm_report_field(json_array_get(rows, 0), "vg_uuid"));
	json_array_foreach (rows, i, row) {
		Gantry__PoolDevice *d = PB_NEW(Gantry__PoolDevice, gantry__pool_device__init);

		pb_set_string(&d->name, get_lvm_report_field(row, "pv_name"));
		d->size_bytes = strtoull(get_lvm_report_field(row, "dev_size"), NULL, 10);
		PB_APPEND(facts, devices, d);
	}
	json_decref(whole);
	return 0;
}

int lvm_list_volumes(const struct lvm_scope *scope, const char *group, struct lvm_volume **ret, size_t *ret_n,
		     struct err *err)
{
	json_t *whole, *rows, *row;
	size_t i;
	int rc = query_lvm_fields(scope, "lvs", "lv_name,lv_active,lv_device_open,lv_tags", group, "lv", &whole, &rows,
				  err);

	if (rc < 0)
		return rc;
	*ret = mem_alloc((json_array_size(rows) + 1) * sizeof(**ret));
	*ret_n = 0;
	json_array_foreach (rows, i, row)
		(*ret)[(*ret_n)++] =
			(struct lvm_volume){.name = str_dup(get_lvm_report_field(row, "lv_name")),
					    .active = strcmp(get_lvm_report_field(row, "lv_active"), "active") == 0,
					    .open = strcmp(get_lvm_report_field(row, "lv_device_open"), "open") == 0,
					    .ours = has_gantry_lv_tag(get_lvm_report_field(row, "lv_tags"))};
	json_decref(whole);
	return 0;
}

void lvm_free_volume_list(struct lvm_volume *volumes, size_t n)
{
	for (size_t i = 0; i < n; i++)
		free(volumes[i].name);
	free(volumes);
}

/* Reads one field of a volume. Owner of *ret: caller. */
static int read_lv_field(const struct lvm_scope *scope, const char *group, const char *volume, const char *name,
			 char **ret, struct err *err)
{
	_cleanup_free_ char *path = str_printf("%s/%s", group, volume);
	json_t *whole, *rows;
	int rc = query_lvm_fields(scope, "lvs", name, path, "lv", &whole, &rows, err);

	if (rc < 0)
		return rc;
	*ret = str_dup(get_lvm_report_field(json_array_get(rows, 0), name));
	json_decref(whole);
	return 0;
}

int lvm_volume_size(const struct lvm_scope *scope, const char *group, const char *volume, uint64_t *ret,
		    struct err *err)
{
	_cleanup_free_ char *size = NULL;
	int rc = read_lv_field(scope, group, volume, "lv_size", &size, err);

	if (rc == 0)
		*ret = strtoull(size, NULL, 10);
	return rc;
}

int lvm_read_volume_tag_number(const struct lvm_scope *scope, const char *group, const char *volume, const char *begins,
			       uint64_t *ret, struct err *err)
{
	_cleanup_free_ char *tags = NULL;
	int rc = read_lv_field(scope, group, volume, "lv_tags", &tags, err);
	const char *at = rc == 0 ? strstr(tags, begins) : NULL;

	if (rc == 0)
		*ret = at ? strtoull(at + strlen(begins), NULL, 10) : 0;
	return rc;
}
