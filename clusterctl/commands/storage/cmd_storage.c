/* pool and vol: pools and volumes. */
#include <errno.h>
#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/iscsi_lun.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/units.h"
#include "lib/view/replica_view.h"
#include "lib/view/pool_capacity.h"
#include "lib/cluster/volume_name.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define MIN_PLAUSIBLE_BYTES (1u << 20)
#define KEY_IS "key = " /* in a keyring */

/* Splits POOL/NAME for a new volume. */
static int split_new_volume_name(struct invocation *inv, const char *text, char **ret_pool, char **ret_name)
{
	int rc = cmd_split_pool_and_volume(inv, text, ret_pool, ret_name);

	if (rc == 0 && !volume_name_is_valid(*ret_name))
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				    "invalid volume name '%.60s': use " VOLUME_NAME_RULE ", at most %d characters",
				    *ret_name, LIMIT_NAME_CHARS);
	return rc;
}

int cmd_parse_volume_size(struct invocation *inv, const char *text, uint64_t *ret)
{
	int rc = units_parse_bytes("the size", text, 0, ret, &inv->err);

	if (rc == 0 && *ret == 0)
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE), "the size of %s must not be 0", inv->args[0]);
	/* A number as small as 64 was meant with another unit. */
	if (rc == 0 && *ret < MIN_PLAUSIBLE_BYTES && text[strspn(text, "0123456789")] == '\0')
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				    "%s bytes are too small for a disk: add a unit, such as %sM or %sG", text, text,
				    text);
	return rc;
}

int cmd_parse_new_volume(struct invocation *inv, const char *format, char **ret_pool, char **ret_name,
			 Gantry__Volume *ret)
{
	int rc = split_new_volume_name(inv, inv->args[0], ret_pool, ret_name);

	if (rc == 0 && format && strcmp(format, "raw") != 0 && strcmp(format, "qcow2") != 0)
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE), "invalid format '%.40s': use raw or qcow2",
				    format);
	if (rc < 0)
		return rc;
	ret->pool = *ret_pool;
	ret->name = *ret_name;
	ret->format = format && strcmp(format, "raw") == 0 ? GANTRY__DISK_FORMAT__DISK_FORMAT_RAW
							   : GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	return 0;
}

int cmd_vol_create(struct invocation *inv)
{
	Gantry__CmdVolumeCreate body = GANTRY__CMD_VOLUME_CREATE__INIT;
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL, *done = str_printf("%s is created", inv->args[0]);
	int rc = cmd_parse_new_volume(inv, invocation_option(inv, "format"), &pool, &name, &volume);

	if (rc == 0)
		rc = cmd_parse_volume_size(inv, inv->args[1], &volume.size_bytes);
	if (rc < 0)
		return rc;
	body.volume = &volume;
	return task_run(inv, &body.base, done);
}

int cmd_vol_clone(struct invocation *inv)
{
	Gantry__CmdVolumeCreate body = GANTRY__CMD_VOLUME_CREATE__INIT;
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	_cleanup_free_ char *from = NULL, *source = NULL, *pool = NULL, *name = NULL, *done = NULL;
	int rc = cmd_split_pool_and_volume(inv, inv->args[0], &from, &source);

	if (rc == 0)
		rc = split_new_volume_name(inv, inv->args[1], &pool, &name);
	if (rc < 0)
		return rc;
	done = str_printf("%s is a copy of %s", inv->args[1], inv->args[0]);
	volume.pool = pool;
	volume.name = name;
	volume.copy_of = source;
	/* Users with rights to only this pool can copy within it. */
	if (strcmp(from, pool) != 0)
		volume.copy_from = from;
	body.volume = &volume;
	return task_run(inv, &body.base, done);
}

int cmd_vol_adopt(struct invocation *inv)
{
	Gantry__CmdVolumeAdopt body = GANTRY__CMD_VOLUME_ADOPT__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL, *done = NULL;
	int rc = split_new_volume_name(inv, inv->args[0], &pool, &name);
	char *end;

	if (rc < 0)
		return rc;
	/* Accepts a file name as `ls` prints it. */
	end = strrchr(name, '.');
	if (end && end != name && (strcmp(end, ".qcow2") == 0 || strcmp(end, ".raw") == 0))
		*end = '\0';
	done = str_printf("%s/%s is registered as a volume", pool, name);
	body.pool = pool;
	body.name = name;
	body.shared = invocation_option(inv, "force") != NULL;
	return task_run(inv, &body.base, done);
}

int cmd_vol_delete(struct invocation *inv)
{
	Gantry__CmdVolumeDelete body = GANTRY__CMD_VOLUME_DELETE__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL, *done = str_printf("%s is deleted", inv->args[0]);
	int rc = cmd_split_pool_and_volume(inv, inv->args[0], &pool, &name);

	if (rc < 0)
		return rc;
	/* `image delete` comes here for ISO images, which have no replicas. */
	body.force = invocation_has_option(inv, "force");
	body.pool = pool;
	body.name = name;
	return task_run(inv, &body.base, done);
}

/* Returns "a, b", or "-" for none. Owner: caller. */
static char *comma_join_names(const json_t *names)
{
	struct buf text = {0};
	json_t *name;
	size_t i;

	json_array_foreach (names, i, name)
		buf_printf(&text, "%s%s", i ? ", " : "", json_string_value(name));
	char *joined = str_dup(text.len ? buf_str(&text) : "-");
	buf_free(&text);
	return joined;
}

int cmd_vol_show(struct invocation *inv)
{
	_cleanup_free_ char *pool = NULL, *name = NULL;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_split_pool_and_volume(inv, inv->args[0], &pool, &name);

	if (rc == 0)
		rc = cmd_fetch_objects(inv, NEEDS(VOLUME) | NEEDS(DOMAIN), &m);
	if (rc < 0)
		return rc;
	rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no volume '%s'; see 'clusterctl vol list'",
			    inv->args[0]);
	for (size_t i = 0; i < m->model->n_volumes; i++) {
		const Gantry__Volume *v = m->model->volumes[i];
		if (strcmp(v->pool, pool) == 0 && strcmp(v->name, name) == 0)
			rc = output_print_object(inv->format, view_volume_json(m, v, inv->whole), &inv->err);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_vol_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Volume", .rows = "volumes"},
						       {"Format", false},
						       {"Size", true},
						       {"State", false},
						       {"Host", false},
						       {"Used by", false}};
	const char *pool = inv->n_args ? inv->args[0] : NULL;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(VOLUME) | (inv->format == OUTPUT_NAME ? 0 : NEEDS(DOMAIN) | NEEDS(POOL)),
				   &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_volumes; i++) {
		const Gantry__Volume *v = m->model->volumes[i];
		if (pool && strcmp(pool, v->pool) != 0)
			continue;
		json_t *json = view_volume_json(m, v, inv->whole);
		char *const cells[] = {
			str_printf("%s/%s", v->pool, v->name),
			str_dup(pbjson_enum_to_string(&gantry__disk_format__descriptor, v->format)),
			units_format_bytes(v->size_bytes),
			str_dup(pbjson_enum_to_string(&gantry__volume_state__descriptor, v->state)),
			replica_view_hosts_text(m, v),
			comma_join_names(json_object_get(json, "used_by")),
		};
		output_table_add_row(t, cells, json);
	}
	rc = output_table_print_and_free(t, &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_client_with_pool_timeout(struct invocation *inv, struct ctl_client **ret)
{
	int rc = invocation_get_ctl_client(inv, ret);

	if (rc == 0 && inv->timeout_s == 0)
		ctl_client_set_timeout(*ret, LIMIT_REPOSITORY_PROBE_MS);
	return rc;
}

/* Reads the secrets of both sides from a file with one line each, or asks for them. */
static int read_chap_credentials(struct invocation *inv, Gantry__Pool *pool)
{
	const char *user = invocation_option(inv, "chap-user"), *mutual = invocation_option(inv, "chap-mutual-user");
	const char *path = invocation_option(inv, "chap-secret-file");
	_cleanup_free_ char *how = path ? str_printf("file:%s", path) : str_dup("ask"), *secret = NULL, *second = NULL;
	char *rest;
	int rc;

	if (!user)
		return mutual || path
			       ? err_set_status(&inv->err, EINVAL, STATUS(USAGE), "CHAP options need --chap-user")
			       : 0;
	rc = cmd_prompt_or_read_password(NULL, "CHAP secret of this cluster", how, &secret, &inv->err);
	if (rc == 0 && mutual && !path)
		rc = cmd_prompt_or_read_password(NULL, "CHAP secret of the target", how, &second, &inv->err);
	if (rc < 0)
		return rc;
	rest = secret;
	pb_set_string(&pool->chap_user, user);
	pb_set_string(&pool->chap_secret, strsep(&rest, "\n"));
	pb_set_string(&pool->chap_mutual_user, mutual);
	if (mutual)
		pb_set_string(&pool->chap_mutual_secret, second ? second : rest);
	if (iscsi_account_is_valid(pool->chap_user, pool->chap_secret) &&
	    iscsi_account_is_valid(pool->chap_mutual_user, pool->chap_mutual_secret))
		return 0;
	return err_set_status(
		&inv->err, EINVAL, STATUS(USAGE),
		"a CHAP secret is missing or contains blanks; the second line of the file is the target's secret");
}

/* Reads the key of a Ceph user: alone, or in a keyring. */
static int read_ceph_key(struct invocation *inv, Gantry__Pool *pool)
{
	const char *user = invocation_option(inv, "user"), *path = invocation_option(inv, "key-file"), *key;
	_cleanup_free_ char *how = path ? str_printf("file:%s", path) : str_dup("ask"), *text = NULL, *line = NULL;
	int rc = 0;

	if (user)
		rc = cmd_prompt_or_read_password(NULL, "key of the Ceph user", how, &text, &inv->err);
	if (rc < 0)
		return rc;
	key = text ? strstr(text, KEY_IS) : NULL;
	key = key ? key + strlen(KEY_IS) : text;
	line = key ? str_printf("%.*s", (int)strcspn(key, "\n"), key) : NULL;
	pb_set_string(&pool->ceph_user, user);
	pb_set_string(&pool->ceph_key, line);
	if (pool_kind_ceph_account_is_valid(pool) && (user || !path))
		return 0;
	return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
			      user ? "a Ceph user has letters, digits, '.', '_' and '-', and its key is that of 'ceph "
				     "auth get-key client.USER'; only rbd: needs them"
				   : "a pool of a Ceph cluster, and only that, needs --user and --key-file");
}

int cmd_pool_create(struct invocation *inv)
{
	Gantry__CmdPoolCreate body = GANTRY__CMD_POOL_CREATE__INIT;
	_cleanup_free_ char *done = str_printf("pool %s is added", inv->args[0]);
	const char *lun = invocation_option(inv, "lun"), *group = invocation_option(inv, "vg");
	const char *replicas = invocation_option(inv, "replicas");
	_cleanup_free_ char *text = str_printf("%s%s%s%s%s", inv->args[1], lun ? "/" : "", lun ? lun : "",
					       group ? "?vg=" : "", group ? group : "");
	bool san = strncmp(text, ISCSI_SCHEME, strlen(ISCSI_SCHEME)) == 0;
	Gantry__CommandResult *result = NULL;
	Gantry__Pool *pool;
	struct ctl_client *c;
	int rc;

	body.create = invocation_option(inv, "create") != NULL;
	body.devices = (char **)inv->args + 2;
	body.n_devices = inv->n_args - 2;
	if (invocation_option(inv, "share-with"))
		body.share_with = (char *)invocation_option(inv, "share-with");
	if ((lun || group || invocation_option(inv, "chap-user")) && !san)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--lun, --vg and --chap-user are only for iSCSI: iscsi://PORTAL/IQN");
	if ((body.n_devices > 0) != (body.create && !san))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "devices are only for --create, which makes a volume group on them; for iSCSI it "
				      "uses the target's disk");
	pool = PB_NEW(Gantry__Pool, gantry__pool__init);
	pb_set_string(&pool->name, inv->args[0]);
	rc = pool_kind_parse(text, invocation_option(inv, "shared") != NULL, pool, &inv->err);
	if (rc == 0 && replicas)
		rc = pool_kind_parse_replica_count(replicas, pool, &inv->err);
	if (rc == 0)
		rc = read_chap_credentials(inv, pool);
	if (rc == 0)
		rc = read_ceph_key(inv, pool);
	body.pool = pool;
	body.force = invocation_option(inv, "force") != NULL;
	if (rc == 0)
		rc = cmd_client_with_pool_timeout(inv, &c) ?: ctl_propose_command(c, &body.base, &result, &inv->err);
	/* The log gets nothing if the pool exists, and this host has only added its volume group. */
	if (rc == 0)
		rc = task_finish(inv, result, result->log_index ? done : NULL);
	gantry__command_result__free_unpacked(result, NULL);
	gantry__pool__free_unpacked(pool, NULL);
	return rc;
}

int cmd_pool_delete(struct invocation *inv)
{
	Gantry__CmdPoolDelete body = GANTRY__CMD_POOL_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("pool %s is removed; its data still exist", inv->args[0]);

	body.name = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

/* Returns the pool's state on the hosts in one line. Owner of all: caller. */
static char *pool_status_to_string(const Gantry__CtlModel *m, const Gantry__Pool *p, char **ret_size, char **ret_free)
{
	struct buf text = {0};
	uint64_t size_bytes = 0, free_bytes = 0;
	size_t ok = 0;

	for (size_t i = 0; i < m->n_soft; i++) {
		const Gantry__PoolReport *report = derived_host_pool_report(m->soft[i], p);
		const Gantry__Host *host = view_host_by_node_id(m, m->soft[i]->node_id);

		if (!report)
			continue;
		ok += report->ok;
		if (report->ok && (free_bytes == 0 || report->free_bytes < free_bytes))
			size_bytes = report->capacity_bytes, free_bytes = report->free_bytes;
		if (report->reason[0] != '\0')
			buf_printf(&text, "%s%s: %s%s", text.len ? "; " : "", host ? host->name : "a removed host",
				   report->ok ? "works, but " : "", report->reason);
	}
	*ret_size = ok ? units_format_bytes(size_bytes) : str_dup("-");
	*ret_free = ok ? units_format_bytes(free_bytes) : str_dup("-");
	char *result = text.len ? str_dup(buf_str(&text))
		       : ok	? str_printf("ok on %zu host%s", ok, ok == 1 ? "" : "s")
				: str_dup("not reported yet");
	buf_free(&text);
	return result;
}

int cmd_pool_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Pool", .rows = "pools"}, {"Type", false},   {"Shared", false},   {"Size", true}, {"Free", true},
		{"Provisioned", true},	   {"Target", false}, {"Condition", false}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(HOST) | NEEDS(POOL) | NEEDS(VOLUME), &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_pools; i++) {
		const Gantry__Pool *p = m->model->pools[i];
		uint64_t provisioned = pool_provisioned_bytes(m->model, p->name);
		char *size, *free_text, *condition = pool_status_to_string(m, p, &size, &free_text);
		char *const cells[] = {
			str_dup(p->name),
			str_dup(pbjson_enum_to_string(&gantry__pool_type__descriptor, p->type)),
			str_dup(p->shared ? "yes" : "no"),
			size,
			free_text,
			units_format_bytes(provisioned),
			str_dup(p->target),
			condition,
		};
		output_table_add_row(t, cells, view_pool_json(m, p, inv->whole));
	}
	rc = cmd_list_or_show(inv, t, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
