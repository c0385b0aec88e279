/* Templates are domains that never run and that others are cloned from. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/commands/domains/describe_domain.h"
#include "clusterctl/import/domain_file.h"
#include "clusterctl/import/import_client.h"
#include "clusterctl/import/import_files.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

/* ---- create ---- */

static int propose_template_create(struct invocation *inv, Gantry__CmdTemplateCreate *body)
{
	_cleanup_free_ char *done = str_printf("%s is now a template", body->name);

	return task_run(inv, &body->base, done);
}

/* The file is read here first, to find errors before an upload, and the files that it refers to. */
static int create_template_from_file(struct invocation *inv, const char *file, const Gantry__CmdImportStart *request)
{
	struct import_machine m = {.package.fd = -1};
	Gantry__CtlModel *model = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(DOMAIN) | NEEDS(VOLUME) | NEEDS(POOL), &model);

	struct import_options options = import_options_of_request(request);
	options.model = model;
	rc = rc ?: import_begin_files(inv, file) ?: import_machine_read(inv, file, &options, &m);
	rc = rc ?: import_machine_check(inv, &options, &m) ?: import_run_files(inv, request, NULL);
	import_machine_clear(&m);
	import_files_clear();
	gantry__ctl_model__free_unpacked(model, NULL);
	return rc;
}

int cmd_template_create(struct invocation *inv)
{
	Gantry__CmdTemplateCreate body = GANTRY__CMD_TEMPLATE_CREATE__INIT;
	Gantry__CmdImportStart request = GANTRY__CMD_IMPORT_START__INIT;
	const char *from = invocation_option(inv, "from");
	const size_t first_setting = from ? 1 : 2;

	if (!from && (inv->n_args < 2 || inv->args[1][strcspn(inv->args[1], "=/")] == '='))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "the source is missing: use a URL, --from DOMAIN, or --from FILE --pool POOL");
	from = from ?: inv->args[1];
	request.target = GANTRY__IMPORT_TARGET__IMPORT_TARGET_TEMPLATE;
	request.name = (char *)inv->args[0];
	request.pool = (char *)(invocation_option(inv, "pool") ?: "");
	request.format = (char *)(invocation_option(inv, "format") ?: "");
	request.settings = (char **)inv->args + first_setting;
	request.n_settings = inv->n_args - first_setting;
	if (import_is_from_url(inv, from))
		return import_run_url(inv, from, &request);
	if (cmd_argument_is_file(from) || !invocation_option(inv, "from"))
		return create_template_from_file(inv, from, &request);
	if (inv->n_args > 1 || invocation_option(inv, "pool") || invocation_option(inv, "format"))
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
	static const struct output_column columns[] = {{"Template", .rows = "templates"},
						       {"Mem", true},
						       {"VCPUs", true},
						       {"Volumes", true},
						       {"Used by", true}};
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
		if (inv->format == OUTPUT_TABLE) {
			json_object_del(json, "memory_bytes");
			json_object_del(json, "vcpus");
			json_object_del(json, "volumes");
			describe_domain_hardware(json, m, d->spec);
		} else {
			json_object_set_new(json, "spec", domain_file_to_json(d->spec));
		}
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
