#include "api/httpd/domain_config.h"

#include <errno.h>
#include <string.h>

#include "lib/view/view_find.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/domain_finish.h"
#include "lib/spec/xlcfg.h"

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

	if ((!config) == (!given))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "to create a domain, send '" NAME "' or 'spec'");
	rc = config ? parse_xlcfg_in_http_request(config, warnings, &spec, err)
		    : pbjson_to_message(given, &gantry__domain_spec__descriptor, (ProtobufCMessage **)&spec, err);
	if (rc < 0) {
		err->status = STATUS(BAD_DATA);
		return rc;
	}
	rc = reject_relative_paths_in_spec(spec, err);
	if (rc == 0)
		rc = domain_complete_and_check_spec(spec, NULL, err);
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
