/* Templates are domains that never run and that others are cloned from. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/import/domain_file.h"
#include "clusterctl/import/import_machine.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/pb/pb.h"
#include "lib/spec/domain_finish.h"
#include "lib/spec/xlcfg.h"

/* ---- create ---- */

static int propose_template_create(struct invocation *inv, Gantry__CmdTemplateCreate *body)
{
	_cleanup_free_ char *done = str_printf("%s is now a template", body->name);

	return task_run(inv, &body->base, done);
}

static int import_template_image(struct invocation *inv, const char *pool, const char *name, const char *file)
{
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	_cleanup_close_ int fd = -1;
	bool quiet = inv->quiet;
	int rc = cmd_open_disk_image_file(inv, file, &fd);

	volume.pool = (char *)pool;
	volume.name = (char *)name;
	volume.format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	inv->quiet = true;
	if (rc == 0)
		rc = cmd_volume_from_file(inv, &volume, fd, invocation_option(inv, "format"));
	inv->quiet = quiet;
	return rc;
}

/* An image does not describe its machine, so it gets a standard one with the user's settings. */
static int default_spec_for_disk_image(struct invocation *inv, const char *name, const char *place,
				       Gantry__DomainSpec **ret)
{
	_cleanup_free_ char *text = str_printf("name = \"%s\"\ntype = \"hvm\"\nmemory = 1024\nvcpus = 1\nvif = [ '' ]\n"
					       "disk = [ '%s,qcow2,xvda,rw' ]\n",
					       name, place);
	struct xlcfg_warnings warnings = {0};
	int rc = xlcfg_parse(name, text, strlen(text), inv->args + 1, inv->n_args - 1, ret, &warnings, &inv->err);

	xlcfg_warnings_free(&warnings);
	if (rc == 0 && (rc = domain_complete_and_check_spec(*ret, NULL, &inv->err)) < 0)
		gantry__domain_spec__free_unpacked(*ret, NULL);
	return rc;
}

static int check_template_name_unused(struct invocation *inv, const char *name)
{
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_domain_state(inv, name, &m);

	if (rc == 0 && view_find_domain(m, name))
		rc = err_set_status(&inv->err, EEXIST, STATUS(EXISTS), "'%.60s' already exists: use another name",
				    name);
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int create_template_from_image(struct invocation *inv, const char *file)
{
	Gantry__CmdTemplateCreate body = GANTRY__CMD_TEMPLATE_CREATE__INIT;
	const char *pool = invocation_option(inv, "pool"), *name = inv->args[0];
	int rc;

	if (!pool)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--pool is missing: it selects the pool that %s is imported into", file);
	_cleanup_free_ char *place = str_printf("%s/%s", pool, name);
	rc = default_spec_for_disk_image(inv, name, place, &body.spec);
	if (rc < 0)
		return rc;
	rc = check_template_name_unused(inv, name);
	if (rc == 0)
		rc = import_template_image(inv, pool, name, file);
	body.name = (char *)name;
	if (rc == 0 && (rc = propose_template_create(inv, &body)) < 0)
		cmd_delete_leftover_volume(inv, pool, name);
	gantry__domain_spec__free_unpacked(body.spec, NULL);
	return rc;
}

/* An OVA or OVF says itself what machine it is. */
static int create_template_from_ova(struct invocation *inv, const char *file)
{
	Gantry__CmdTemplateCreate body = GANTRY__CMD_TEMPLATE_CREATE__INIT;
	struct import_options options = {.name = inv->args[0],
					 .pool = invocation_option(inv, "pool"),
					 .settings = inv->args + 1,
					 .n_settings = inv->n_args - 1};
	Gantry__CtlModel *model = NULL;
	struct import_machine m = {0};
	int rc = cmd_fetch_objects(inv, NEEDS(DOMAIN) | NEEDS(VOLUME) | NEEDS(POOL), &model);

	if (rc < 0)
		return rc;
	options.model = model;
	rc = import_machine_read(inv, file, &options, &m);
	if (rc == 0)
		rc = import_machine_check_conflicts(inv, &options, &m);
	if (rc == 0)
		rc = import_machine_create_volumes(inv, options.pool, &m);
	body.name = (char *)inv->args[0];
	body.spec = m.spec;
	if (rc == 0 && (rc = propose_template_create(inv, &body)) < 0)
		import_machine_delete_volumes(inv, options.pool, &m);
	import_machine_clear(&m);
	gantry__ctl_model__free_unpacked(model, NULL);
	return rc;
}

int cmd_template_create(struct invocation *inv)
{
	Gantry__CmdTemplateCreate body = GANTRY__CMD_TEMPLATE_CREATE__INIT;
	const char *from = invocation_option(inv, "from");

	if (!from)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "the source is missing: use --from DOMAIN, or --from FILE --pool POOL");
	if (invocation_option(inv, "format") && (!cmd_argument_is_file(from) || import_is_ovf_or_xva_package(from)))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--format is only for images, but %.60s is not one", from);
	if (cmd_argument_is_file(from))
		return import_is_ovf_or_xva_package(from) ? create_template_from_ova(inv, from)
							  : create_template_from_image(inv, from);
	if (inv->n_args > 1 || invocation_option(inv, "pool"))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "'%.60s' is not a file on this host; --pool and --format do not apply to a "
				      "domain, which stays in its pool",
				      from);
	body.domain = (char *)from;
	body.name = (char *)inv->args[0];
	return propose_template_create(inv, &body);
}

/* ---- the others ---- */

int cmd_template_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Template", false}, {"Mem", true}, {"VCPUs", true}, {"Volumes", true}, {"Used by", true}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(DOMAIN) | NEEDS(VOLUME), &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_domains; i++) {
		const Gantry__Domain *d = m->model->domains[i];
		if (!d->is_template)
			continue;
		json_t *json = view_template_json(m, d);
		char *const cells[] = {
			str_dup(d->spec->name),
			str_printf("%llu", (unsigned long long)(d->spec->memory_bytes >> 20)),
			str_printf("%u", d->spec->vcpus),
			str_printf("%zu", json_array_size(json_object_get(json, "volumes"))),
			str_printf("%zu", json_array_size(json_object_get(json, "used_by"))),
		};
		output_table_add_row(t, cells, json);
	}
	rc = output_table_print_and_free(t, &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int find_template(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__Domain **ret)
{
	*ret = view_find_domain(m, inv->args[0]);
	return *ret && (*ret)->is_template
		       ? 0
		       : err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
					"no template '%.60s'; see 'clusterctl template list'", inv->args[0]);
}

int cmd_template_show(struct invocation *inv)
{
	const Gantry__Domain *d;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(DOMAIN) | NEEDS(VOLUME), &m);

	if (rc < 0)
		return rc;
	rc = find_template(inv, m, &d);
	if (rc == 0) {
		json_t *json = view_template_json(m, d);
		json_object_set_new(json, "spec", domain_file_to_json(d->spec));
		rc = output_print_object(inv->format, json, &inv->err);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_template_delete(struct invocation *inv)
{
	const Gantry__Domain *d;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_domain_state(inv, inv->args[0], &m);

	if (rc < 0)
		return rc;
	rc = find_template(inv, m, &d);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc < 0 ? rc : cmd_undefine(inv);
}
