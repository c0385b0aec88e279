/* The section `notifications`. */
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/notify_target.h"
#include "clusterd/cluster_file/cluster_file_internal.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x

struct target_in_file {
	const char *what; /* "notification ops" */
	Gantry__NotifyTarget *is;
	const Gantry__NotifyTarget *was; /* NULL: it is new */
};

#define TEXT(field)                                                                                                    \
	static int target_##field(struct file_reader *r, void *into, const yaml_node_t *value)                         \
	{                                                                                                              \
		const char *text = NULL;                                                                               \
		int rc = file_read_yaml_string(r, value, &text);                                                       \
                                                                                                                       \
		pb_set_string(&((struct target_in_file *)into)->is->field, text);                                      \
		return rc;                                                                                             \
	}
#define SECRET(field, key)                                                                                             \
	static int target_##field(struct file_reader *r, void *into, const yaml_node_t *value)                         \
	{                                                                                                              \
		const struct target_in_file *f = into;                                                                 \
		_cleanup_free_ char *secret = NULL;                                                                    \
		int rc = file_read_yaml_secret(r, value, f->what, key, f->was ? f->was->field : NULL, &secret);        \
                                                                                                                       \
		pb_set_string(&f->is->field, secret);                                                                  \
		return rc;                                                                                             \
	}
TEXT(server)
TEXT(from)
TEXT(user)
TEXT(ca)
SECRET(password, "password")
SECRET(url, "url")
SECRET(signing_key, "signing-key")
SECRET(header, "header")

static int read_notify_mail_recipients(struct file_reader *r, void *into, const yaml_node_t *value)
{
	Gantry__NotifyTarget *t = ((struct target_in_file *)into)->is;

	return file_read_yaml_string_list(r, value, &t->to, &t->n_to);
}

static int read_notify_target_no_tls(struct file_reader *r, void *into, const yaml_node_t *value)
{
	bool no_tls = false;
	int rc = file_read_yaml_bool(r, value, &no_tls);

	((struct target_in_file *)into)->is->no_tls = no_tls;
	return rc;
}

static int read_notify_target_severity(struct file_reader *r, void *into, const yaml_node_t *value)
{
	const char *text;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc < 0)
		return rc;
	if (strcmp(text, "all") != 0 && strcmp(text, "errors") != 0)
		return yaml_tree_fail_at(&r->tree, value, r->err, "'for' must be all or errors, not '%.40s'", text);
	((struct target_in_file *)into)->is->errors_only = strcmp(text, "errors") == 0;
	return 0;
}

const struct file_section file_notify = {"a notification target",
					 {{"mail", read_notify_mail_recipients},
					  {"server", target_server},
					  {"from", target_from},
					  {"user", target_user},
					  {"password", target_password},
					  {"no-tls", read_notify_target_no_tls},
					  {"url", target_url},
					  {"signing-key", target_signing_key},
					  {"header", target_header},
					  {"ca", target_ca},
					  {"for", read_notify_target_severity}}};

static void plan_notify_target_change(struct file_reader *r, const yaml_node_t *key, const struct target_in_file *f)
{
	Gantry__CmdNotifyTargetCreate body = GANTRY__CMD_NOTIFY_TARGET_CREATE__INIT;
	Gantry__NotifyTarget was = f->was ? *f->was : *f->is;
	char *from, *to;

	was.progress = NULL;
	if (f->was && pb_equal(&was, f->is))
		return;
	from = f->was ? notify_target_to_string(f->was) : NULL;
	to = notify_target_to_string(f->is);
	if (from && strcmp(from, to) == 0)
		str_set(&to, "other options or secrets");
	cluster_plan_add_diff_line(r->plan, f->was ? PLAN_CHANGE : PLAN_ADD, str_dup(f->what), from, to);
	body.target = f->is;
	body.change = f->was != NULL;
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(key), CHANGE(NOTIFY_TARGET_CREATE), &body);
}

static int read_yaml_notify_target(struct file_reader *r, const yaml_node_t *key, const char *name,
				   const yaml_node_t *value)
{
	_cleanup_free_ char *what = str_printf("notification %s", name);
	struct target_in_file f = {.what = what,
				   .is = PB_NEW(Gantry__NotifyTarget, gantry__notify_target__init),
				   .was = notify_target_find(r->now, name)};
	struct err why = {0};
	int rc = file_read_yaml_section(r, value, &file_notify, &f);

	pb_set_string(&f.is->name, name);
	if (rc == 0 && notify_target_check(f.is, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, key, r->err, "%s: %s", what, why.text);
	if (rc == 0) {
		notify_target_set_webhook_server(f.is);
		plan_notify_target_change(r, key, &f);
	}
	gantry__notify_target__free_unpacked(f.is, NULL);
	return rc;
}

int file_read_yaml_notify_targets(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++)
		if ((rc = read_yaml_notify_target(r, key, name, value)) < 0)
			return rc;
	for (size_t i = 0; rc == 0 && i < r->now->n_notify_targets; i++) {
		Gantry__CmdNotifyTargetDelete body = GANTRY__CMD_NOTIFY_TARGET_DELETE__INIT;

		body.name = r->now->notify_targets[i]->name;
		if (file_has_yaml_key(r, node, body.name))
			continue;
		cluster_plan_add_diff_line(r->plan, PLAN_REMOVE, str_printf("notification %s", body.name),
					   notify_target_to_string(r->now->notify_targets[i]), NULL);
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(NOTIFY_TARGET_DELETE),
					       &body);
	}
	return rc;
}
