#include "api/httpd/domain_config.h"

#include <errno.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/cluster/ha_defaults.h"
#include "lib/view/view_find.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/domain_finish.h"
#include "lib/spec/xlcfg.h"

#define CLOUD_CONFIG "#cloud-config\n"
#define NAME "config" /* of the file, in errors */

/* Refuses relative paths: a request has no current directory. */
static int reject_relative_paths_in_spec(const Gantry__DomainSpec *spec, struct err *err)
{
	const char *bad = NULL;

	if ((*spec->kernel && *spec->kernel != '/') || (*spec->ramdisk && *spec->ramdisk != '/'))
		bad = *spec->kernel != '/' ? spec->kernel : spec->ramdisk;
	for (size_t i = 0; i < spec->n_disks; i++)
		if (strncmp(spec->disks[i]->path, XLCFG_CWD_PREFIX, strlen(XLCFG_CWD_PREFIX)) == 0)
			bad = spec->disks[i]->path + strlen(XLCFG_CWD_PREFIX);
	return !bad ? 0
		    : err_set_status(
			      err, EINVAL, STATUS(BAD_DATA),
			      NAME ": '%.100s' is neither a volume (POOL/NAME) nor an absolute path on the hosts", bad);
}

static int parse_xlcfg_in_http_request(const json_t *config, json_t *warnings, Gantry__DomainSpec **ret,
				       struct err *err)
{
	struct xlcfg_warnings found = {0};
	int rc;

	if (!json_is_string(config))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "'" NAME "' must be the text of an xl.cfg");
	rc = xlcfg_parse(NAME, json_string_value(config), json_string_length(config), NULL, 0, ret, &found, err);
	for (size_t i = 0; i < found.n; i++)
		json_array_append_new(warnings, json_string(found.lines[i]));
	xlcfg_warnings_free(&found);
	return rc;
}

int domain_config_xlcfg_to_spec(const Gantry__CtlModel *m, json_t *body, json_t *warnings, struct err *err)
{
	const json_t *config = json_object_get(body, NAME), *given = json_object_get(body, "spec");
	_cleanup_free_ char *bridge = NULL;
	Gantry__DomainSpec *spec = NULL;
	int rc;

	if (given)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "to create a domain, send '" NAME "' or 'spec'");
	rc = parse_xlcfg_in_http_request(config, warnings, &spec, err);
	if (rc < 0) {
		err->status = STATUS(BAD_DATA);
		return rc;
	}
	rc = reject_relative_paths_in_spec(spec, err);
	if (rc == 0 && spec->cloud_init)
		rc = cloud_init_check_user_data("user-data", spec->cloud_init->user_data, err);
	if (rc == 0) {
		bridge = view_bridge_no_uplink_warning(m, spec);
		if (bridge)
			json_array_append_new(warnings, json_string(bridge));
		json_object_del(body, NAME);
		json_object_set_new(body, "spec", pbjson_from_message(&spec->base, false));
	}
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}

/* ---- In JSON, unlike in a message, a missing key differs from an empty value. */

static void fill_policy_defaults(json_t *owner)
{
	json_t *defaults = json_pack("{s:i, s:i, s:i}", "priority", HA_PRIORITY_DEFAULT, "ready_s", HA_READY_S_DEFAULT,
				     "restarts", HA_RESTARTS_DEFAULT);

	json_object_update_missing(json_object_get(owner, "policy"), defaults);
	json_decref(defaults);
}

/* GET shows a secret as "", so only null removes one. A list of displays keeps its passwords unless it is empty. */
static bool keeps_secret_of_source(const char *key, const json_t *value)
{
	if (strcmp(key, "displays") == 0)
		return json_array_size(value) > 0;
	return !json_is_null(value) && (strcmp(key, "user_data") == 0 || strcmp(key, "password_hash") == 0);
}

static void list_given_fields(json_t *object, const char *prefix, json_t *ret)
{
	const char *key;
	json_t *value;

	json_object_foreach (object, key, value)
		if (!json_is_object(value) && !keeps_secret_of_source(key, value))
			json_array_append_new(ret, json_sprintf("%s%s", prefix, key));
}

/* Leaves only the fields of a specification in the clone, and returns its CloneOptions. */
static json_t *take_clone_options(json_t *clone)
{
	const ProtobufCMessageDescriptor *kind = &gantry__clone_options__descriptor;
	json_t *cleared = json_array(), *options = json_pack("{s:o}", "cleared", cleared);

	for (unsigned i = 0; i < kind->n_fields; i++) {
		const char *key = kind->fields[i].name;

		if (!json_object_get(options, key) && json_object_set(options, key, json_object_get(clone, key)) == 0)
			json_object_del(clone, key);
	}
	fill_policy_defaults(options);
	list_given_fields(clone, "", cleared);
	list_given_fields(json_object_get(clone, "cloud_init"), "cloud_init.", cleared);
	return options;
}

int domain_config_adapt_body(const char *target, json_t *body, struct err *err)
{
	json_t *options, *clone;
	size_t i;

	if (strcmp(target, "domain_create") == 0)
		fill_policy_defaults(body);
	if (strcmp(target, "import_start") == 0)
		fill_policy_defaults(json_object_get(body, "domain"));
	if (strcmp(target, "domain_clone") != 0 || !json_is_object(body))
		return 0;
	if (json_object_get(body, "options"))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "unknown key 'options': put them into each clone");
	options = json_array();
	json_object_set_new(body, "options", options);
	json_array_foreach (json_object_get(body, "clones"), i, clone) {
		if (json_array_size(json_object_get(clone, "disks")) > 0)
			return err_set_status(
				err, EINVAL, STATUS(BAD_DATA),
				"a clone has the disks of its source: leave 'disks' out; 'disk_bytes' sets the size");
		json_array_append_new(options, take_clone_options(clone));
	}
	return 0;
}

/* ---- user-data */

/* Returns the specification at this position in the body, or NULL. */
static const json_t *requested_spec(const char *target, const json_t *body, size_t i)
{
	if (strcmp(target, "domain_clone") == 0)
		return json_array_get(json_object_get(body, "clones"), i);
	if (strcmp(target, "import_start") == 0)
		body = json_object_get(body, "domain");
	else if (strcmp(target, "domain_create") != 0 && strcmp(target, "domain_edit") != 0)
		return NULL;
	return i == 0 ? json_object_get(body, "spec") : NULL;
}

/* Returns NULL for other kinds of user-data: programs also send MIME archives. */
static const char *cloud_config_of_spec(const json_t *spec)
{
	const char *text = json_string_value(json_object_get(json_object_get(spec, "cloud_init"), "user_data"));

	return text && strncmp(text, CLOUD_CONFIG, strlen(CLOUD_CONFIG)) == 0 ? text : NULL;
}

bool domain_config_has_user_data(const char *target, const json_t *body)
{
	for (size_t i = 0; requested_spec(target, body, i); i++)
		if (cloud_config_of_spec(requested_spec(target, body, i)))
			return true;
	return false;
}

int domain_config_check_user_data(const char *target, const json_t *body, struct err *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < LIMIT_CLONES && requested_spec(target, body, i); i++)
		rc = cloud_init_check_user_data("user-data",
						cloud_config_of_spec(requested_spec(target, body, i)) ?: "", err);
	return rc;
}
