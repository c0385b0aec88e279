#include "clusterctl/cmdline/candidates.h"

#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/cmdline/help.h"
#include "clusterd/core/model/access/access.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/settings.h"

static const struct source {
	const char *list;  /* the command that prints the names */
	bool of_first;	   /* it takes the first argument */
	const char *fixed; /* separated by blanks */
} sources[ARG_KINDS] = {
	[ARG_DOMAIN] = {.list = "list"},
	[ARG_HOST] = {.list = "host list"},
	[ARG_POOL] = {.list = "pool list"},
	[ARG_VOLUME] = {.list = "vol list"},
	[ARG_IMAGE] = {.list = "image list"},
	[ARG_TASK] = {.list = "task list"},
	[ARG_BACKUP_PLAN] = {.list = "backup-plan list"},
	[ARG_CERTIFICATE] = {.list = "cert list"},
	[ARG_CONTEXT] = {.list = "context list", .fixed = "local"},
	[ARG_DEVICE] = {.list = "device list"},
	[ARG_GROUP] = {.list = "group list"},
	[ARG_NETWORK] = {.list = "net list"},
	[ARG_NOTIFY_TARGET] = {.list = "notify list"},
	[ARG_OBJECTIVE] = {.list = "objective list"},
	[ARG_PEER] = {.list = "peer list"},
	[ARG_PROJECT] = {.list = "project list"},
	[ARG_REPOSITORY] = {.list = "repo list"},
	[ARG_ROLE] = {.list = "role list"},
	[ARG_RULE] = {.list = "rule list"},
	[ARG_RULE_SET] = {.list = "fw list"},
	[ARG_TEMPLATE] = {.list = "template list"},
	[ARG_TOKEN] = {.list = "token list"},
	[ARG_USER] = {.list = "user list"},
	[ARG_DISK] = {.list = "block-list", .of_first = true},
	[ARG_FACTOR] = {.list = "mfa list", .of_first = true},
	[ARG_NIC] = {.list = "network-list", .of_first = true},
	[ARG_SNAPSHOT] = {.list = "snapshot list", .of_first = true},
	[ARG_ACCEL] = {.fixed = "auto kvm tcg"},
	[ARG_COMPRESSION] = {.fixed = "off zstd auto"},
	[ARG_CONSOLE] = {.fixed = "pv serial"},
	[ARG_DIRECTION] = {.fixed = "in out infra spoof"},
	[ARG_DOMAIN_FORMAT] = {.fixed = "xl xml json ova"},
	[ARG_FORMAT] = {.fixed = "table json yaml name"},
	[ARG_IMAGE_FORMAT] = {.fixed = "qcow2 raw vmdk vhdx vdi vpc"},
	[ARG_ISOLATION] = {.fixed = "stop leave"},
	[ARG_LINK_ACTION] = {.fixed = "list add set remove"},
	[ARG_ON_OFF] = {.fixed = "on off"},
	[ARG_PLANE] = {.fixed = "secure direct"},
	[ARG_PROGRESS] = {.fixed = "text all json none"},
	[ARG_READY] = {.fixed = "running agent time port:"},
	[ARG_VOLUME_FORMAT] = {.fixed = "raw qcow2"},
	[ARG_YES_NO] = {.fixed = "yes no"},
};

static void append_split(struct buf *out, const char *text, const char *separators)
{
	while (*(text += strspn(text, separators))) {
		size_t len = strcspn(text, separators);
		buf_printf(out, "%.*s\n", (int)len, text);
		text += len;
	}
}

/* Runs `COMMAND [ARGUMENT] -o name` on the connection of inv. */
static void append_listed(struct invocation *inv, const char *command, const char *argument, const char *suffix,
			  struct buf *out)
{
	struct invocation list = {.command = command_table_find(command),
				  .args = &argument,
				  .n_args = argument ? 1 : 0,
				  .format = OUTPUT_NAME,
				  .format_given = true,
				  .socket = inv->socket,
				  .host = inv->host,
				  .project = inv->project,
				  .remote = inv->remote,
				  .timeout_s = inv->timeout_s,
				  .client = inv->client};
	json_t *objects;

	output_collect_begin();
	list.command->run(&list);
	struct output_table *t = output_collect_end(&objects);
	json_decref(objects);
	inv->client = list.client;
	if (!t)
		return;
	for (size_t row = 0; output_table_row_name(t, row); row++)
		buf_printf(out, "%s%s\n", output_table_row_name(t, row), suffix);
	output_table_free(t);
}

static void append_labels_of(char *const *labels, size_t n, const char *prefix, bool keys_only, struct buf *out)
{
	for (size_t i = 0; i < n; i++)
		buf_printf(out, "%s%.*s\n", prefix, (int)strcspn(labels[i], keys_only ? "=" : ""), labels[i]);
}

static void append_labels(struct invocation *inv, bool of_hosts, const char *prefix, bool keys_only, struct buf *out)
{
	const struct model_needs needs = {.kinds = of_hosts ? NEEDS(HOST) : NEEDS(DOMAIN), .brief = true};
	Gantry__CtlModel *m;

	if (cmd_fetch_cluster_state_subset(inv, &needs, &m) < 0)
		return;
	for (size_t i = 0; i < m->model->n_hosts; i++)
		append_labels_of(m->model->hosts[i]->labels, m->model->hosts[i]->n_labels, prefix, keys_only, out);
	for (size_t i = 0; i < m->model->n_domains; i++)
		append_labels_of(m->model->domains[i]->labels, m->model->domains[i]->n_labels, prefix, keys_only, out);
	gantry__ctl_model__free_unpacked(m, NULL);
}

static void append_settings(bool with_values, struct buf *out)
{
	const Gantry__ClusterModel empty = GANTRY__CLUSTER_MODEL__INIT;

	for (Gantry__SettingKey key = 1; settings_key_name(key); key++) {
		Gantry__SettingDescription *d = settings_describe(&empty, key);

		if (!with_values || d->n_choices == 0)
			buf_printf(out, "%s=%s\n", d->name, with_values ? d->default_value : "");
		for (size_t i = 0; with_values && i < d->n_choices; i++)
			buf_printf(out, "%s=%s\n", d->name, d->choices[i]);
		gantry__setting_description__free_unpacked(d, NULL);
	}
}

/* Only the repositories know the times, so they are read only for one domain. */
static void append_backups(struct invocation *inv, const char *typed, struct buf *out)
{
	_cleanup_free_ char *domain = str_printf("%.*s", (int)strcspn(typed, "@"), typed);

	if (!strchr(typed, '@')) {
		append_listed(inv, "backup list", NULL, "@", out);
		return;
	}
	buf_printf(out, "%s@last\n", domain);
	append_listed(inv, "backup list", domain, "", out);
}

/* Appends the values that `sources` cannot describe. */
static void append_computed(struct invocation *inv, enum arg_kind kind, const char *placeholder, const char *typed,
			    struct buf *out)
{
	struct buf topics = {0};

	switch (kind) {
	case ARG_BACKUP:
		append_backups(inv, typed, out);
		break;
	case ARG_CHOICE:
		append_split(out, placeholder, "[|]");
		break;
	case ARG_LABEL:
	case ARG_HOST_LABEL:
		append_labels(inv, kind == ARG_HOST_LABEL, "", !strchr(placeholder, '='), out);
		break;
	case ARG_RIGHT:
		for (enum right right = 1; right < RIGHTS; right++)
			buf_printf(out, "%s\n", right_to_string(right));
		break;
	case ARG_SETTING:
		append_settings(strchr(typed, '='), out);
		break;
	case ARG_TOPIC:
		help_list_topics(&topics);
		append_split(out, buf_str(&topics), " ");
		buf_free(&topics);
		break;
	default:
		break;
	}
}

void candidates_append(struct invocation *inv, enum arg_kind kind, const char *placeholder, const char *typed,
		       struct buf *out)
{
	const struct source *s = &sources[kind];

	if (*typed == '@' && (kind == ARG_DOMAIN || kind == ARG_HOST)) {
		append_labels(inv, kind == ARG_HOST, "@", false, out);
		return;
	}
	if (s->fixed)
		append_split(out, s->fixed, " ");
	if (s->list && (!s->of_first || inv->n_args > 0))
		append_listed(inv, s->list, s->of_first ? inv->args[0] : NULL,
			      kind == ARG_POOL && strstr(placeholder, "POOL/") ? "/" : "", out);
	append_computed(inv, kind, placeholder, typed, out);
	/* Alternatives, such as TEMPLATE|DOMAIN. */
	if ((kind == ARG_TEMPLATE || kind == ARG_IMAGE || kind == ARG_FILE) && strstr(placeholder, "DOMAIN"))
		candidates_append(inv, ARG_DOMAIN, "", typed, out);
	if (strstr(placeholder, "|POOL/VOLUME"))
		candidates_append(inv, ARG_VOLUME, "", typed, out);
}
