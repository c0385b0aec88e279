/* fence set, list, confirm, delete: the fence devices of hosts. */
#include <errno.h>
#include <string.h>

#include "lib/cluster/object_strings.h"
#include "lib/cluster/host/fence_limits.h"
#include "lib/cluster/units.h"
#include "clusterctl/commands/cluster/settings_write.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define LEVEL_MAX 16
#define WATCHDOG "watchdog" /* FENCE_WATCHDOG of fencing/fence_agent.h */
#define STORAGE "storage:"  /* Expands storage:POOL to fence_pool pool=POOL. */

static char *fence_params_to_string(const Gantry__Host *h, const Gantry__FenceDevice *d)
{
	struct buf text = {0};

	if (strcmp(d->agent, WATCHDOG) == 0)
		return h->watchdog[0] ? str_dup(h->watchdog)
				      : str_dup("its agent does not report one, so it cannot confirm anything");
	for (size_t i = 0; i < d->n_params; i++)
		buf_printf(&text, "%s%s=%s", i ? " " : "", d->params[i]->key,
			   d->params[i]->secret ? "***" : d->params[i]->value);
	if (d->timeout_s)
		buf_printf(&text, "%s(timeout %us)", text.len ? " " : "", d->timeout_s);
	char *result = str_dup(buf_str(&text));
	buf_free(&text);
	return result;
}

int cmd_fence_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Host", .rows = "fence devices"}, {"Level", true}, {"Agent", false}, {"Parameters", false}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(HOST), &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_hosts; i++) {
		const Gantry__Host *h = m->model->hosts[i];
		for (size_t j = 0; j < h->n_fence; j++) {
			const Gantry__FenceDevice *d = h->fence[j];
			json_t *item = pbjson_from_message(&d->base, true);
			char *const cells[] = {str_dup(h->name), str_printf("%u", d->level), str_dup(d->agent),
					       fence_params_to_string(h, d)};
			json_object_set_new(item, "host", json_string(h->name));
			output_table_add_row(t, cells, item);
		}
		if (h->n_fence == 0) {
			char *const cells[] = {str_dup(h->name), str_dup("-"), str_dup("none"),
					       str_dup("no fence device; see 'clusterctl help fence set'")};
			output_table_add_row(t, cells, json_pack("{s:s, s:n}", "host", h->name, "agent"));
		}
	}
	rc = cmd_list_or_show(inv, t, &(struct show_options){.rows_key = "devices"});
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int add_fence_param(struct invocation *inv, Gantry__FenceDevice *d, const char *text)
{
	_cleanup_free_ char *key = NULL, *value = NULL;
	int rc = cmd_split_key_value(inv, text, &key, &value);

	if (rc < 0)
		return rc;
	Gantry__FenceParam *param = PB_NEW(Gantry__FenceParam, gantry__fence_param__init);
	pb_set_string(&param->key, key);
	pb_set_string(&param->value, value);
	param->secret = fence_param_is_secret(key);
	PB_APPEND(d, params, param);
	return 0;
}

static bool is_storage_fence_agent(const char *arg)
{
	return strncmp(arg, STORAGE, strlen(STORAGE)) == 0;
}

static int new_fence_device(struct invocation *inv, const char *arg, uint32_t level, Gantry__CmdFenceSet *body)
{
	if (!is_storage_fence_agent(arg) &&
	    (strchr(arg, '=') || (strncmp(arg, "fence_", 6) != 0 && strcmp(arg, WATCHDOG) != 0)))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "invalid fence agent '%.60s': use the name of an agent such as fence_ipmilan, "
				      "'watchdog', or storage:POOL",
				      arg);
	Gantry__FenceDevice *d = PB_NEW(Gantry__FenceDevice, gantry__fence_device__init);
	pb_set_string(&d->agent, is_storage_fence_agent(arg) ? "fence_pool" : arg);
	d->level = level;
	PB_APPEND(body, devices, d);
	if (!is_storage_fence_agent(arg))
		return 0;
	_cleanup_free_ char *pool = str_printf("pool=%s", arg + strlen(STORAGE));
	return add_fence_param(inv, d, pool);
}

/* Parses devices, AGENT k=v..., beginning with `level`. "+" separates levels, and "," the devices of one. */
static int parse_fence_device_args(struct invocation *inv, uint32_t level, Gantry__CmdFenceSet *body)
{
	bool begin = true;
	int rc = 0;

	for (size_t i = 1; rc == 0 && i < inv->n_args; i++) {
		if ((strcmp(inv->args[i], "+") == 0 || strcmp(inv->args[i], ",") == 0) && !begin) {
			level += inv->args[i][0] == '+';
			begin = true;
		} else if (begin) {
			rc = new_fence_device(inv, inv->args[i], level, body);
			begin = false;
		} else {
			Gantry__FenceDevice *d = body->devices[body->n_devices - 1];
			if (strcmp(d->agent, WATCHDOG) == 0)
				return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
						      "'%.60s': the watchdog has no parameters here; the host's "
						      "host.yaml selects the device",
						      inv->args[i]);
			rc = add_fence_param(inv, d, inv->args[i]);
		}
	}
	if (rc == 0 && begin)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "a fence agent is missing after the last '%s'",
				      inv->args[inv->n_args - 1]);
	return rc;
}

/* Adds the current devices of the other levels. Users without the right to read their secrets have to specify all
 * levels again. */
static int copy_devices_of_other_fence_levels(struct invocation *inv, const Gantry__Host *h, uint32_t level,
					      Gantry__CmdFenceSet *body)
{
	for (size_t i = 0; i < h->n_fence; i++) {
		const Gantry__FenceDevice *d = h->fence[i];
		if (d->level == level)
			continue;
		for (size_t j = 0; j < d->n_params; j++)
			if (d->params[j]->secret && !*d->params[j]->value)
				return err_set_status(
					&inv->err, EINVAL, STATUS(CONSTRAINT),
					"host '%s': %s of level %u has the secret %s, which you have no right to read; "
					"specify all levels in one command: fence set %s AGENT k=v... + AGENT k=v...",
					h->name, d->agent, d->level, d->params[j]->key, h->name);
		PB_APPEND(body, devices, (Gantry__FenceDevice *)pb_clone(d));
	}
	return 0;
}

static char *format_fence_device_count(const struct invocation *inv, const Gantry__CmdFenceSet *body)
{
	return str_printf("host %s has %zu fence device%s", inv->args[0], body->n_devices,
			  body->n_devices == 1 ? "" : "s");
}

static int set_fence_devices_at_level(struct invocation *inv, uint32_t level, Gantry__CmdFenceSet *body)
{
	Gantry__CtlModel *m = NULL;
	const Gantry__Host *h;
	int rc;

	if (body->devices[body->n_devices - 1]->level != level)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--level sets a single level: separate its devices by ','; those separated by "
				      "'+' get the levels 1, 2, ...");
	rc = cmd_fetch_cluster_state_subset(inv, &(struct model_needs){.kinds = NEEDS(HOST), .fence_secrets = true},
					    &m);
	if (rc < 0)
		return rc;
	rc = cmd_find_host(inv, m, &h);
	if (rc == 0)
		rc = copy_devices_of_other_fence_levels(inv, h, level, body);
	if (rc == 0) {
		_cleanup_free_ char *done = format_fence_device_count(inv, body);
		pb_set_string(&body->host, inv->args[0]);
		rc = settings_propose_fence_devices(inv, m, body, done);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int propose_fence_devices(struct invocation *inv, Gantry__CmdFenceSet *body)
{
	_cleanup_free_ char *done = format_fence_device_count(inv, body);

	pb_set_string(&body->host, inv->args[0]);
	return task_run(inv, &body->base, done);
}

static int try_set_fence_devices(struct invocation *inv)
{
	const char *level_text = invocation_option(inv, "level"), *timeout_text = invocation_option(inv, "timeout");
	Gantry__CmdFenceSet *body = PB_NEW(Gantry__CmdFenceSet, gantry__cmd_fence_set__init);
	uint64_t level = 1, timeout_s = 0;
	int rc = level_text ? units_parse_number("--level", level_text, 1, LEVEL_MAX, &level, &inv->err) : 0;

	if (rc == 0 && timeout_text)
		rc = units_parse_seconds("--timeout", timeout_text, 1, FENCE_TIMEOUT_MAX_S, &timeout_s, &inv->err);
	if (rc == 0)
		rc = parse_fence_device_args(inv, (uint32_t)level, body);
	for (size_t i = 0; i < body->n_devices; i++)
		if (strcmp(body->devices[i]->agent, WATCHDOG) != 0)
			body->devices[i]->timeout_s = (uint32_t)timeout_s;
	if (rc == 0)
		rc = level_text ? set_fence_devices_at_level(inv, (uint32_t)level, body)
				: propose_fence_devices(inv, body);
	gantry__cmd_fence_set__free_unpacked(body, NULL);
	return rc;
}

int cmd_fence_set(struct invocation *inv)
{
	return settings_write_with_retry(inv, try_set_fence_devices);
}

int cmd_fence_delete(struct invocation *inv)
{
	Gantry__CmdFenceSet *body = PB_NEW(Gantry__CmdFenceSet, gantry__cmd_fence_set__init);
	int rc = propose_fence_devices(inv, body);

	gantry__cmd_fence_set__free_unpacked(body, NULL);
	return rc;
}

int cmd_fence_confirm(struct invocation *inv)
{
	Gantry__CmdFenceConfirm body = GANTRY__CMD_FENCE_CONFIRM__INIT;
	_cleanup_free_ char *done =
		str_printf("host %s is confirmed off; its domains restart on other hosts", inv->args[0]);

	if (!inv->yes)
		return err_set_status(&inv->err, EPERM, STATUS(NEEDS_FORCE),
				      "if host '%s' is still running, two hosts will write to the same disks and "
				      "corrupt them: switch it off, check that it is off, then confirm with --yes",
				      inv->args[0]);
	body.host = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}
