/* Prints the tables that define Gantry's interfaces, as JSON for schemas.py. */
#include <stdlib.h>

#include "api/httpd/openapi.h"
#include "clusterctl/command.h"
#include "clusterd/cluster_file/cluster_file.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/settings.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/fields.h"
#include "lib/view/metrics_text.h"

/* "--name" for a flag, "--name=" with a value, and "-n --name" for its letter. */
static json_t *dump_options(const struct command_option *options)
{
	json_t *all = json_array();

	for (const struct command_option *o = options; o->name; o++) {
		json_array_append_new(all, json_sprintf("--%s%s", o->name, o->value ? "=" : ""));
		if (o->letter)
			json_array_append_new(all, json_sprintf("-%c --%s", o->letter, o->name));
	}
	return all;
}

static json_t *dump_command_line(void)
{
	json_t *all = json_pack("{s:o}", "global options", dump_options(command_globals));
	const struct command *c;

	for (size_t i = 0; (c = command_table_get_nth(i)); i++) {
		json_t *accepts = dump_options(c->options);

		if (c->names)
			json_array_append_new(accepts, json_string("several names"));
		if (!c->local)
			json_array_append_new(accepts, json_string("remote"));
		if (!c->confirm.loss)
			json_array_append_new(accepts, json_string("unconfirmed"));
		json_object_set_new(all, c->name,
				    json_pack("{s:I, s:I, s:o}", "at least", (json_int_t)c->min_args, "at most",
					      (json_int_t)c->max_args, "accepts", accepts));
	}
	return all;
}

static json_t *dump_domain_keys(void)
{
	json_t *all = json_object();

	for (const struct spec_field *f = spec_fields; f->key; f++) {
		json_t *key = json_pack("{s:b, s:[]}", "on by default", f->flags & FIELD_ON, "choices");

		if (f->max)
			json_object_update_new(key, json_pack("{s:I, s:I}", "at least", (json_int_t)f->min, "at most",
							      (json_int_t)f->max));
		for (const char *const *choice = f->choices; choice && *choice; choice++)
			json_array_append_new(json_object_get(key, "choices"), json_string(*choice));
		json_object_set_new(all, f->key, key);
	}
	return all;
}

static json_t *dump_settings(void)
{
	Gantry__ClusterModel empty_model = GANTRY__CLUSTER_MODEL__INIT;
	json_t *all = json_array();

	for (Gantry__SettingKey key = 1; settings_key_name(key); key++) {
		Gantry__SettingDescription *d = settings_describe(&empty_model, key);

		json_array_append_new(all, pbjson_from_message(&d->base, true));
		gantry__setting_description__free_unpacked(d, NULL);
	}
	return all;
}

static json_t *dump_cluster_file_keys(void)
{
	json_t *all = json_array();
	const char *key, *section;

	for (size_t i = 0; (key = cluster_file_nth_schema_key(i, &section)); i++)
		json_array_append_new(all, json_sprintf("%s of %s", key, section));
	return all;
}

static json_t *dump_conditions(void)
{
	const ProtobufCEnumDescriptor *types = &gantry__condition_type__descriptor;
	json_t *all = json_array();

	for (unsigned i = 1; i < types->n_values; i++)
		json_array_append_new(all, json_string(condition_kind_of(types->values[i].value)->name));
	return all;
}

static json_t *dump_metrics(void)
{
	Gantry__CtlModel reply = GANTRY__CTL_MODEL__INIT;
	Gantry__ClusterModel model = GANTRY__CLUSTER_MODEL__INIT;
	Gantry__Project project = GANTRY__PROJECT__INIT;
	struct buf text = {0};

	model.projects = (Gantry__Project *[]){&project}; /* without one, the metrics of projects are missing */
	model.n_projects = 1;
	reply.model = &model;
	metrics_render_prometheus(&reply, &text);
	json_t *all = json_string(buf_str(&text));
	buf_free(&text);
	return all;
}

int main(void)
{
	json_auto_t *tables = json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "clusterctl", dump_command_line(),
					"openapi", openapi_document(), "domain keys", dump_domain_keys(), "settings",
					dump_settings(), "cluster file", dump_cluster_file_keys(), "conditions",
					dump_conditions(), "metrics", dump_metrics());

	return json_dumpf(tables, stdout, 0) == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
