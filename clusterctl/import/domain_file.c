#include "clusterctl/import/domain_file.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/xm_run.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/domain_finish.h"
#include "lib/formats/libvirt_xml.h"
#include "lib/spec/spec.h"
#include "lib/spec/xlcfg.h"

/* Parses our own JSON, as printed by `export --format json`, `create -N` and `show -o json`. */
static int read_domain_json(struct invocation *inv, const char *path, const struct buf *text, Gantry__DomainSpec **ret)
{
	ProtobufCMessage *message = NULL;
	json_error_t where;
	json_t *json = json_loadb((const char *)text->data, text->len, JSON_REJECT_DUPLICATES, &where);

	if (!json)
		return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "%s:%d:%d: invalid JSON: %.200s", path,
				      where.line, where.column, where.text);
	const json_t *spec = json_object_get(json, "spec");
	struct err err = {0};
	int rc =
		pbjson_to_message(json_is_object(spec) ? spec : json, &gantry__domain_spec__descriptor, &message, &err);
	json_decref(json);
	if (rc < 0)
		return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "%s: %s", path, err.text);
	*ret = (Gantry__DomainSpec *)message;
	return 0;
}

/* Detects the format by the first character: '<' for XML, '{' for JSON; xl.cfg begins with neither. */
static char first_nonblank_character(const struct buf *text)
{
	size_t i = 0;

	if (text->len >= 3 && memcmp(text->data, "\xef\xbb\xbf", 3) == 0)
		i = 3;
	while (i < text->len && strchr(" \t\r\n", text->data[i]) && text->data[i] != '\0')
		i++;
	return i < text->len ? (char)text->data[i] : '\0';
}

static int read_xm_config(struct invocation *inv, const char *path, const struct buf *text, const char *const *extra,
			  size_t n_extra, struct xlcfg_warnings *warnings, Gantry__DomainSpec **ret)
{
	struct buf settings = {0};
	int rc = xm_run_config(path, text, extra, n_extra, &settings, &inv->err);

	if (rc == 0)
		rc = xlcfg_parse_xm(path, buf_str(&settings), settings.len, extra, n_extra, ret, warnings, &inv->err);
	buf_free(&settings);
	return rc;
}

static int read_domain_spec_file(struct invocation *inv, const char *path, const char *const *extra, size_t n_extra,
				 struct xlcfg_warnings *warnings, Gantry__DomainSpec **ret)
{
	struct buf text = {0};
	int rc = cmd_read_file(path, LIMIT_XLCFG_BYTES, &text, &inv->err);
	char first = first_nonblank_character(&text);

	if (rc == 0 && inv->python)
		rc = read_xm_config(inv, path, &text, extra, n_extra, warnings, ret);
	else if (rc == 0 && (first == '<' || first == '{') && n_extra > 0)
		rc = err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA),
				    "%s is %s: settings like '%.60s' are only for xl.cfg files; edit the file instead",
				    path, first == '<' ? "XML" : "JSON", extra[0]);
	else if (rc == 0 && first == '<')
		rc = libvirt_xml_read(path, (const char *)text.data, text.len, ret, warnings, &inv->err);
	else if (rc == 0 && first == '{')
		rc = read_domain_json(inv, path, &text, ret);
	else if (rc == 0)
		rc = xlcfg_parse(path, (const char *)text.data, text.len, extra, n_extra, ret, warnings, &inv->err);
	buf_free(&text);
	/* Only xl.cfg files get xl's default model for NICs; in others a missing model means virtio. */
	if (rc == 0 && !inv->python && (first == '<' || first == '{'))
		spec_default_hvm_nic_models(*ret, "e1000e");
	return rc;
}

/* These commands read a domain's disks themselves. All others leave that to a host. */
static bool reads_disks_here(const struct invocation *inv)
{
	return strcmp(inv->command->name, "import") == 0 || strcmp(inv->command->name, "template create") == 0;
}

/* xl accepts relative paths of kernels, but the agent runs elsewhere and needs absolute ones. */
static int make_path_absolute(struct invocation *inv, char **path)
{
	if ((*path)[0] == '\0' || (*path)[0] == '/')
		return 0;
	if (inv->remote && !reads_disks_here(inv))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "the hosts cannot open '%.200s' on this machine: give its absolute path on them, "
				      "or upload a disk with 'clusterctl vol import'",
				      *path);
	_cleanup_free_ char *here = getcwd(NULL, 0);
	if (!here)
		return err_set(&inv->err, errno, "cannot determine the current directory: %s", strerror(errno));
	_cleanup_free_ char *whole = str_printf("%s/%s", here, *path);
	pb_set_string(path, whole);
	return 0;
}

int domain_file_resolve_disk_path(struct invocation *inv, Gantry__Disk *disk)
{
	size_t here = strlen(XLCFG_CWD_PREFIX);

	if (strncmp(disk->path, XLCFG_CWD_PREFIX, here) != 0)
		return 0;
	_cleanup_free_ char *path = str_dup(disk->path + here);
	pb_set_string(&disk->path, path);
	return make_path_absolute(inv, &disk->path);
}

int domain_file_parse_with_warnings(struct invocation *inv, const char *path, const char *const *extra, size_t n_extra,
				    struct xlcfg_warnings *warnings, Gantry__DomainSpec **ret)
{
	Gantry__DomainSpec *spec = NULL;
	int rc = read_domain_spec_file(inv, path, extra, n_extra, warnings, &spec);

	if (rc < 0)
		return rc;
	rc = make_path_absolute(inv, &spec->kernel);
	if (rc == 0)
		rc = make_path_absolute(inv, &spec->ramdisk);
	for (size_t i = 0; rc == 0 && i < spec->n_disks; i++)
		rc = domain_file_resolve_disk_path(inv, spec->disks[i]);
	if (rc < 0) {
		gantry__domain_spec__free_unpacked(spec, NULL);
		return rc;
	}
	*ret = spec;
	return 0;
}

int domain_file_parse(struct invocation *inv, const char *path, const char *const *extra, size_t n_extra,
		      Gantry__DomainSpec **ret)
{
	struct xlcfg_warnings warnings = {0};
	int rc = domain_file_parse_with_warnings(inv, path, extra, n_extra, &warnings, ret);

	for (size_t i = 0; !inv->quiet && i < warnings.n; i++)
		fprintf(stderr, "clusterctl: warning: %s\n", warnings.lines[i]);
	xlcfg_warnings_free(&warnings);
	return rc;
}

int domain_file_read(struct invocation *inv, const char *path, const char *const *extra, size_t n_extra,
		     const char *rename, Gantry__DomainSpec **ret)
{
	Gantry__DomainSpec *spec = NULL;
	int rc = domain_file_parse(inv, path, extra, n_extra, &spec);

	if (rc < 0)
		return rc;
	if (rename)
		pb_set_string(&spec->name, rename);
	rc = domain_complete_and_check_spec(spec, NULL, &inv->err);
	if (rc < 0) {
		gantry__domain_spec__free_unpacked(spec, NULL);
		return rc;
	}
	*ret = spec;
	return 0;
}

/* Omits empty texts and lists, zeros, and values that stand for a default. */
static void prune_json_default_values(json_t *object)
{
	const char *key;
	json_t *value;
	void *next;

	json_object_foreach_safe(object, next, key, value)
	{
		const char *text = json_string_value(value);
		if ((text && (text[0] == '\0' || strcmp(text, "default") == 0)) ||
		    (json_is_array(value) && json_array_size(value) == 0) ||
		    (json_is_integer(value) && json_integer_value(value) == 0))
			json_object_del(object, key);
	}
}

json_t *domain_file_to_json(const Gantry__DomainSpec *spec)
{
	static const char *const lists[] = {"disks", "nics", "displays"};
	json_t *json = pbjson_from_message(&spec->base, true), *item;
	size_t k;

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
		json_array_foreach (json_object_get(json, lists[i]), k, item)
			prune_json_default_values(item);
	prune_json_default_values(json_object_get(json, "cloud_init"));
	prune_json_default_values(json);
	return json;
}

int domain_file_print(struct invocation *inv, const Gantry__DomainSpec *spec)
{
	return output_print_object(inv->format_given ? inv->format : OUTPUT_JSON, domain_file_to_json(spec), &inv->err);
}

static int dry_run_domain_create(struct invocation *inv, Gantry__CmdDomainCreate *body)
{
	Gantry__CommandResult *result = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c) ?: ctl_dry_run_command(c, &body->base, &result, &inv->err);

	if (rc == 0)
		rc = domain_file_print(inv, result->spec ?: body->spec);
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}

Gantry__CmdDomainCreate domain_file_create_request(Gantry__DomainSpec *spec, const struct domain_file_way *way)
{
	Gantry__CmdDomainCreate body = GANTRY__CMD_DOMAIN_CREATE__INIT;

	body.spec = spec;
	body.start = way->start;
	body.paused = way->paused;
	body.to_cordoned = way->to_cordoned;
	body.break_reserve = way->break_reserve;
	body.no_ha = way->no_ha;
	if (way->host)
		body.host = (char *)way->host;
	body.labels = way->labels;
	body.n_labels = way->n_labels;
	return body;
}

int domain_file_define_in_cluster(struct invocation *inv, Gantry__DomainSpec *spec, const struct domain_file_way *way)
{
	Gantry__CmdDomainCreate body = domain_file_create_request(spec, way);
	_cleanup_free_ char *done = way->start ? NULL : str_printf("%s is defined", spec->name);

	return way->dry_run ? dry_run_domain_create(inv, &body) : task_run(inv, &body.base, done);
}
