/* cluster set: shows and changes the cluster's settings. */
#include <errno.h>
#include <string.h>

#include "lib/cluster/settings.h"
#include "clusterctl/commands/cluster/settings_write.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

static int show_cluster_settings(struct invocation *inv, const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (Gantry__SettingKey key = 1; settings_key_name(key); key++) {
		_cleanup_free_ char *value = settings_current_value_string(m, key);

		if (inv->format == OUTPUT_TABLE)
			printf("%s=%s\n", settings_key_name(key), value);
		else if (inv->format == OUTPUT_NAME)
			puts(settings_key_name(key));
		json_object_set_new(json, settings_key_name(key), json_string(value));
	}
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		return output_print_object(inv->format, json, &inv->err);
	json_decref(json);
	return 0;
}

static int parse_cluster_setting_args(struct invocation *inv, Gantry__CmdClusterSet *body)
{
	for (size_t i = 0; i < inv->n_args; i++) {
		const char *arg = inv->args[i], *equals = strchr(arg, '=');
		Gantry__Setting *s;

		if (!equals)
			return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "'%.60s' is not of the form key=value",
					      arg);
		/* An empty value clears a list or the time zone. */
		_cleanup_free_ char *name = str_printf("%.*s", (int)(equals - arg), arg);
		int rc = settings_parse_key_value(name, equals + 1, &s, &inv->err);
		if (rc < 0)
			return rc;
		PB_APPEND(body, settings, s);
		if (s->key == GANTRY__SETTING_KEY__SETTING_MIGRATION_TRUSTED && s->number)
			fprintf(stderr,
				"clusterctl: warning: the migration network is marked as trusted: migrations may send "
				"guest memory unencrypted\n");
	}
	return 0;
}

static int set_or_show_cluster_settings(struct invocation *inv)
{
	Gantry__CmdClusterSet *body = PB_NEW(Gantry__CmdClusterSet, gantry__cmd_cluster_set__init);
	Gantry__CtlModel *m = NULL;
	struct buf done = {0};
	int rc = parse_cluster_setting_args(inv, body);

	if (rc == 0 && !inv->n_args)
		rc = cmd_fetch_objects(inv, NEEDS(SETTINGS) | NEEDS(HOST), &m);
	if (rc == 0 && !inv->n_args) {
		rc = show_cluster_settings(inv, m->model);
	} else if (rc == 0) {
		for (size_t i = 0; i < inv->n_args; i++)
			buf_printf(&done, "%s%s", i ? "\n" : "", inv->args[i]);
		rc = task_run(inv, &body->base, buf_str(&done));
	}
	buf_free(&done);
	gantry__cmd_cluster_set__free_unpacked(body, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_cluster_set(struct invocation *inv)
{
	return settings_write_with_retry(inv, set_or_show_cluster_settings);
}
