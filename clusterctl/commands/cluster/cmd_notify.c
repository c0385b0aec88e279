/* notify create, list, test, delete: who is told about incidents and problems. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "lib/cluster/notify_target.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/view/secret_source.h"

#define MAIL "mail:"

/* Reads a secret from a file; path NULL: there is none. */
static int read_notify_secret_file(struct invocation *inv, const char *path, char **field)
{
	_cleanup_free_ char *how = path ? str_printf(CLUSTER_FILE_FILE "%s", path) : NULL, *secret = NULL;
	int rc = path ? cmd_prompt_or_read_password(NULL, "", how, &secret, &inv->err) : 0;

	if (rc == 0 && path && !*secret)
		return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "%s is empty", path);
	pb_set_string(field, secret);
	return rc;
}

static int read_notify_ca_file(struct invocation *inv, Gantry__NotifyTarget *t)
{
	const char *path = invocation_option(inv, "ca-file");
	struct buf pem = {0};
	int rc = path ? cmd_read_file(path, LIMIT_NOTIFY_CA_BYTES, &pem, &inv->err) : 0;

	if (rc == 0 && path && !*buf_str(&pem))
		rc = err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "%s has no certificate in PEM format", path);
	pb_set_string(&t->ca, buf_str(&pem));
	buf_free(&pem);
	return rc;
}

static int read_notify_target_options(struct invocation *inv, Gantry__NotifyTarget *t)
{
	const char *where = inv->args[1], *wanted = invocation_option(inv, "for") ?: "all";
	int rc = 0;

	pb_set_string(&t->name, inv->args[0]);
	pb_set_string(&t->server, invocation_option(inv, "server"));
	pb_set_string(&t->from, invocation_option(inv, "from"));
	pb_set_string(&t->user, invocation_option(inv, "user"));
	t->no_tls = invocation_option(inv, "no-tls") != NULL;
	t->errors_only = strcmp(wanted, "errors") == 0;
	if (!t->errors_only && strcmp(wanted, "all") != 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--for must be all or errors, not '%.40s'",
				      wanted);
	if (strncmp(where, MAIL, strlen(MAIL)) == 0)
		cmd_split_comma_list(where + strlen(MAIL), &t->to, &t->n_to);
	else if (strncmp(where, CLUSTER_FILE_FILE, strlen(CLUSTER_FILE_FILE)) == 0)
		rc = read_notify_secret_file(inv, where + strlen(CLUSTER_FILE_FILE), &t->url);
	else if (strncmp(where, "http", strlen("http")) == 0)
		pb_set_string(&t->url, where);
	else
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "the target must be mail:ADDRESS, https://HOST/PATH or file:PATH");
	rc = rc ?: read_notify_secret_file(inv, invocation_option(inv, "password-file"), &t->password);
	rc = rc ?: read_notify_secret_file(inv, invocation_option(inv, "signing-key-file"), &t->signing_key);
	rc = rc ?: read_notify_secret_file(inv, invocation_option(inv, "header-file"), &t->header);
	return rc ?: read_notify_ca_file(inv, t);
}

static int cmd_notify_create(struct invocation *inv)
{
	Gantry__CmdNotifyTargetCreate body = GANTRY__CMD_NOTIFY_TARGET_CREATE__INIT;
	_cleanup_free_ char *done = str_printf("notification target %s is set; try it with 'clusterctl notify test %s'",
					       inv->args[0], inv->args[0]);
	int rc;

	body.target = PB_NEW(Gantry__NotifyTarget, gantry__notify_target__init);
	body.change = invocation_has_verb(inv, "set");
	rc = read_notify_target_options(inv, body.target);
	if (rc == 0)
		rc = task_run(inv, &body.base, done);
	gantry__notify_target__free_unpacked(body.target, NULL);
	return rc;
}

static int cmd_notify_delete(struct invocation *inv)
{
	Gantry__CmdNotifyTargetDelete body = GANTRY__CMD_NOTIFY_TARGET_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("notification target %s is deleted", inv->args[0]);

	body.name = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

static char *notify_target_state_to_string(const Gantry__NotifyProgress *p)
{
	_cleanup_free_ char *since = cmd_format_time(p->failing_ms);
	_cleanup_free_ char *dropped = p->dropped ? str_printf(" (%u dropped)", p->dropped) : str_dup("");
	_cleanup_free_ char *refused = p->refused ? str_printf(" (%u refused)", p->refused) : str_dup("");

	return p->failing_ms ? str_printf("FAILING since %s%s%s: %s", since, dropped, refused, p->reason)
			     : str_printf("%s%s%s", p->sent_ms ? "ok" : "not used yet", dropped, refused);
}

static int cmd_notify_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Name", .rows = "notification targets"},
						       {"To", false},
						       {"For", false},
						       {"Last sent", false},
						       {"Waiting", true},
						       {"State", false}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, 0, &m);

	if (rc < 0)
		return rc;
	struct output_table *table = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_notify_targets; i++) {
		const Gantry__NotifyTarget *t = m->model->notify_targets[i];
		char *const cells[] = {str_dup(t->name),
				       notify_target_to_string(t),
				       str_dup(t->errors_only ? "errors" : "all"),
				       cmd_format_time(t->progress->sent_ms),
				       str_printf("%u", t->progress->waiting),
				       notify_target_state_to_string(t->progress)};

		output_table_add_row(table, cells, pbjson_from_message(&t->base, true));
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return cmd_list_or_show(inv, table, NULL);
}

static int cmd_notify_test(struct invocation *inv)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlNotifyTest test = GANTRY__CTL_NOTIFY_TEST__INIT;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	test.name = (char *)inv->args[0];
	request.body_case = GANTRY__CTL_MESSAGE__BODY_NOTIFY_TEST;
	request.notify_test = &test;
	if (rc == 0)
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_NOTIFY_TESTED, &reply, &inv->err);
	if (rc < 0)
		return rc;
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		rc = output_print_object(inv->format, pbjson_from_message(&reply->notify_tested->base, true),
					 &inv->err);
	else
		printf("%s has sent a test message; the server answered: %s\n", reply->notify_tested->host,
		       reply->notify_tested->reply);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

#define TARGET_OPTIONS                                                                                                 \
	{"server", 0, "URL", "mail: smtps://HOST[:PORT], or smtp://HOST[:PORT] for STARTTLS", ARG_TEXT},               \
		{"user", 0, "USER", "mail: the account on the server", ARG_NAME},                                      \
		{"password-file", 0, "FILE", "mail: file with its password", ARG_FILE},                                \
		{"from", 0, "ADDRESS", "mail: the sender; default: the user, or gantry@ the recipient's domain",       \
		 ARG_TEXT},                                                                                            \
		{"no-tls", 0, NULL, "mail: without STARTTLS, for a relay in a trusted network", ARG_NONE},             \
		{"signing-key-file", 0, "FILE", "webhook: file with the key that signs requests", ARG_FILE},           \
		{"header-file", 0, "FILE", "webhook: file with a header such as 'Authorization: Bearer TOKEN'",        \
		 ARG_FILE},                                                                                            \
		{"ca-file", 0, "FILE", "trust only these certificates (PEM), not those of the host", ARG_FILE},        \
		{"for", 0, "WHAT", "all (default) or errors", ARG_TEXT},

const struct command commands_notify[] = {
	{.name = "notify create",
	 .arguments = "NAME TARGET",
	 .min_args = 2,
	 .max_args = 2,
	 .kinds = {ARG_NAME, ARG_TEXT},
	 .run = cmd_notify_create,
	 .summary = "Send mail or call a webhook when something goes wrong",
	 .details = "TARGET is mail:ADDRESS[,ADDRESS...], the URL of a webhook, or file:PATH with that URL in the "
		    "file. The cluster reports failed hosts with what became of their domains, failed backups, "
		    "crashes, and what 'cluster verify' finds.\n\n"
		    "  clusterctl notify create ops mail:ops@example.com --server smtps://mail.example.com\n"
		    "  clusterctl notify create chat file:/root/chat.url --for errors",
	 .options = {TARGET_OPTIONS}},
	{.name = "notify set",
	 .arguments = "NAME TARGET",
	 .min_args = 2,
	 .max_args = 2,
	 .kinds = {ARG_NOTIFY_TARGET, ARG_TEXT},
	 .run = cmd_notify_create,
	 .summary = "Replace a notification target; its waiting messages stay",
	 .details = "The arguments are those of 'notify create'.",
	 .options = {TARGET_OPTIONS}},
	{.name = "notify list",
	 .arguments = "",
	 .run = cmd_notify_list,
	 .summary = "List the notification targets, and whether their messages are delivered"},
	{COMMAND_SHOW("notify show", "NAME", ARG_NOTIFY_TARGET, cmd_notify_list, "Show a notification target")},
	{.name = "notify test",
	 .arguments = "NAME",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_NOTIFY_TARGET},
	 .run = cmd_notify_test,
	 .summary = "Send a test message, and show what the server answers",
	 .details = "The host that answers sends it. Each host can become the leader, which sends the real messages, "
		    "so try it on all of them."},
	{.name = "notify delete",
	 .arguments = "NAME...",
	 .min_args = 1,
	 .max_args = 1,
	 .names = NAMES_LISTED,
	 .kinds = {ARG_NOTIFY_TARGET},
	 .run = cmd_notify_delete,
	 .summary = "Delete a notification target, and the messages that wait for it"},
	{NULL},
};
