#include "clusterctl/cmdline/help.h"

#include <string.h>

#include "clusterctl/cmdline/lookup.h"
#include "clusterctl/cmdline/other_tools.h"
#include "clusterctl/text_wrap.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/settings.h"

#define HELP_WIDTH_MAX 80 /* longer lines are hard to read */
#define EXAMPLE "  clusterctl "

static const struct subject {
	const char *name, *title;
	const char *members; /* nouns and single verbs; the first page has as many as fit into a line */
	const char *guide;
} subjects[] = {
	{"domains", "Domains",
	 "list show start shutdown console delete template import create clone reboot destroy pause unpause save vnc "
	 "edit rename label notes autostart protect cloud-init export takeover hand-back screenshot send-key sysrq "
	 "trigger dump-core set-data domid domname showcmd",
	 "From a cloud image to a login; 'show' has the address:\n"
	 "  clusterctl template create debian https://example.org/debian.qcow2 --pool vms\n"
	 "  clusterctl create web1 --template debian --memory 2G --ssh-key key.pub\n"
	 "  clusterctl show web1\n"},
	{"hardware", "The hardware of domains",
	 "mem-set vcpu-set block-attach network-attach cd-insert mem-max vcpu-list vcpu-pin sched cpu-baseline "
	 "block-detach block-list block-limit network-detach network-list cd-eject device pci-attach pci-detach "
	 "pci-list "
	 "usbdev-attach usbdev-detach usb-list enroll-keys reset-nvram",
	 "A second disk:\n"
	 "  clusterctl vol create vms/data 100G\n"
	 "  clusterctl block-attach web1 vms/data\n"},
	{"hosts", "The cluster, its hosts and their maintenance", "cluster host live-update cert",
	 "A new cluster, on its first host and on each further one:\n"
	 "  clusterctl cluster init mycluster --bridge br0\n"
	 "  clusterctl cluster join 192.0.2.1 --token TOKEN --bridge br0\n"
	 "\nMaintenance of one host, and of all in turn:\n"
	 "  clusterctl host drain hostA\n"
	 "  clusterctl host return hostA\n"
	 "  clusterctl cluster roll --reboot\n"},
	{"availability", "Migration, failover and balancing", "migrate ha fence whatif balance rule plan peer",
	 "The domains of a failed host restart once it is confirmed off, so each host needs a fence device:\n"
	 "  clusterctl fence set hostB fence_ipmilan ip=192.0.2.102 username=U password=P\n"
	 "  clusterctl whatif fail hostB\n"
	 "\nEqual load on all hosts:\n"
	 "  clusterctl balance set even\n"
	 "  clusterctl balance status\n"},
	{"storage", "Storage", "pool vol image snapshot replication",
	 "A pool that all hosts share, and a volume in it:\n"
	 "  clusterctl pool create vms nfs://192.0.2.9/vms\n"
	 "  clusterctl vol create vms/data 100G\n"},
	{"networks", "Networks and the firewall", "net fw",
	 "A VLAN, and a domain that accepts only HTTPS:\n"
	 "  clusterctl net create dmz vlan:br0.20\n"
	 "  clusterctl fw add web in tcp/443 from any\n"
	 "  clusterctl fw use web --for web1\n"},
	{"backups", "Backups", "repo backup backup-plan restore objective",
	 "A first backup, one each night, and a restore in place:\n"
	 "  clusterctl repo create nas nfs://192.0.2.9/backup --key-file /root/nas.key\n"
	 "  clusterctl backup create web1\n"
	 "  clusterctl backup-plan set nightly --for web1 --at 02:00\n"
	 "  clusterctl shutdown web1\n"
	 "  clusterctl restore --backup web1@last\n"},
	{"access", "Users, rights and logins",
	 "user role grant revoke token project login context logout group mfa oidc",
	 "An administrator, who then logs in from another machine:\n"
	 "  clusterctl user create anna\n"
	 "  clusterctl grant anna admin\n"
	 "  clusterctl login https://hostA.example.com --user anna\n"},
	{"monitoring", "Monitoring", "status events top task notify audit metrics uptime report",
	 "Whether all is well, and what has happened:\n"
	 "  clusterctl status\n"
	 "  clusterctl events --since 2h\n"},
};

static void append_overview(struct buf *out)
{
	buf_printf(out, "Usage: clusterctl COMMAND ...    Manages hosts and virtual machines (domains).\n\n"
			"  New cluster   cluster init NAME; pool create POOL nfs://ADDRESS/EXPORT\n"
			"  What next?    status\n"
			"  First domain  template create debian URL --pool POOL\n"
			"                create web1 --template debian --memory 2G --ssh-key FILE\n"
			"  Migration     migrate web1 hostB\n"
			"  Failover      fence set HOST AGENT; whatif fail HOST\n"
			"  Maintenance   host drain HOST; host return HOST; cluster roll\n"
			"  Balancing     balance set even; balance status\n\n"
			"Subjects, for 'clusterctl help SUBJECT':\n");
	for (size_t i = 0; i < ARRAY_SIZE(subjects); i++) {
		const char *rest = subjects[i].members;
		size_t end = out->len + HELP_WIDTH_MAX - strlen(" ...");
		struct token member;

		buf_printf(out, "  %-13s", subjects[i].name);
		while (out->len + strcspn(rest, " ") < end && token_list_next(&rest, &member))
			buf_printf(out, " %s", member.text);
		buf_printf(out, *rest ? " ...\n" : "\n");
	}
	buf_printf(out, "\nMore: help COMMAND|--all|options|synonyms|completion, help xl|virsh|qm|kubectl\n");
}

static void append_options(struct buf *out, const char *title, const struct command_option *options)
{
	buf_printf(out, "%s:\n", title);
	for (size_t i = 0; i < COMMAND_OPTIONS_MAX && options[i].name; i++) {
		const struct command_option *o = &options[i];
		struct buf left = {0};
		if (o->letter)
			buf_printf(&left, "-%c, ", o->letter);
		buf_printf(&left, "--%s%s%s", o->name, o->value ? " " : "", o->value ? o->value : "");
		buf_printf(out, "  %-26s  %s\n", buf_str(&left), o->help);
		buf_free(&left);
	}
}

static void append_command_list(struct buf *out, const char *title, const char *members)
{
	const struct command *c;

	buf_printf(out, "%s:\n", title);
	for (struct token member; token_list_next(&members, &member);)
		for (size_t i = 0; (c = command_table_get_nth(i)); i++)
			if (strcmp(c->name, member.text) == 0 || lookup_verb_of(c, member.text))
				buf_printf(out, "  %-19s  %s\n", c->name, c->summary);
	buf_printf(out, "\n");
}

static void append_all_commands(struct buf *out)
{
	for (size_t i = 0; i < ARRAY_SIZE(subjects); i++)
		append_command_list(out, subjects[i].title, subjects[i].members);
	append_command_list(out, "About clusterctl", "help completion version");
	append_options(out, "Options of every command", command_globals);
}

static void append_names_and_confirmation(struct buf *out, const struct command *command)
{
	if (command->names)
		buf_printf(out, "\nIt takes several names%s.\n",
			   command->names & NAMES_BY_COMMA  ? ", joined by commas: a,b,app[01-20],@tier=web"
			   : command->names & NAMES_DOMAINS ? ", ranges and labels: a b app[01-20] @tier=web"
							    : " and ranges: a b app[01-20]");
	if (command->confirm.loss)
		buf_printf(out, "\nIt asks before it %s; --yes skips that.\n", command->confirm.loss);
}

static void append_command(struct buf *out, const struct command *command)
{
	struct buf others = {0};

	buf_printf(out, "Usage: clusterctl %s%s%s%s\n\n%s.\n", command->name, command->arguments[0] ? " " : "",
		   command->arguments, command->options[0].name ? " [OPTIONS]" : "", command->summary);
	if (command->details)
		buf_printf(out, "\n%s\n", command->details);
	if (command->kinds[0] == ARG_SETTING) {
		_cleanup_free_ char *settings = settings_help_for_all_keys();
		buf_printf(out, "\n%s", settings);
	}
	append_names_and_confirmation(out, command);
	if (command->options[0].name)
		append_options(out, "\nOptions", command->options);
	if (command->xl)
		buf_printf(&others, "; this is 'xl %s'", command->xl);
	other_tools_explain_verb(&others, command->name, "; ");
	if (others.len)
		buf_printf(out, "\nOther tools:%s.\n", buf_str(&others) + 1);
	buf_free(&others);
	buf_printf(out, "\nOptions of every command, such as -o json: clusterctl help options\n");
}

static void append_other_tool(struct buf *out, const struct other_tool *tool)
{
	buf_printf(out, "From %s to clusterctl, which also accepts the verbs that have a '=':\n", tool->name);
	for (const struct tool_verb *row = tool->rows; row->verbs; row++) {
		const char *verbs = strcmp(row->verbs, "*") ? row->verbs : tool->name;
		for (struct token verb; token_list_next(&verbs, &verb);)
			buf_printf(out, "  %-20s  %c %s%s%s\n", verb.text, row->runs ? '=' : ' ', row->ours ?: "",
				   row->ours && row->note ? "; " : "", row->note ?: "");
	}
	if (*tool->same || strcmp(tool->name, "xl") == 0)
		buf_printf(out, "\nWith the same name: %s\n", *tool->same ? tool->same : "all others");
	buf_printf(out, "\nThere is such a page for:");
	for (tool = other_tools; tool->name; tool++)
		buf_printf(out, " %s", tool->name);
	buf_printf(out, "\n");
}

/* Returns false if there is no such topic. */
static bool append_topic(struct buf *out, const char *topic)
{
	size_t before = out->len;

	for (size_t i = 0; i < ARRAY_SIZE(subjects); i++)
		if (strcmp(subjects[i].name, topic) == 0) {
			append_command_list(out, subjects[i].title, subjects[i].members);
			buf_printf(out, "%s", subjects[i].guide);
		}
	/* The first page has these as headings. */
	if (token_list_matches("migration failover maintenance", topic))
		append_topic(out, strcmp(topic, "maintenance") ? "availability" : "hosts");
	if (other_tool_find(topic))
		append_other_tool(out, other_tool_find(topic));
	if (strcmp(topic, "options") == 0)
		append_options(out, "Options of every command", command_globals);
	if (strcmp(topic, "synonyms") == 0) {
		buf_printf(out,
			   "A plural lists its objects ('pools'), and the verb may come first ('get pools'). A command "
			   "can be abbreviated ('mig web1 hostB') if it stays unique and can do no damage.\n");
		lookup_append_synonyms(out);
	}
	return out->len > before;
}

void help_list_topics(struct buf *out)
{
	for (size_t i = 0; i < ARRAY_SIZE(subjects); i++)
		buf_printf(out, "%s ", subjects[i].name);
	for (const struct other_tool *tool = other_tools; tool->name; tool++)
		buf_printf(out, "%s ", tool->name);
	buf_printf(out, "options synonyms ");
}

static void append_noun(struct buf *out, const char *noun)
{
	if (strcmp(noun, NOUN_DOMAIN) == 0) {
		append_topic(out, "domains");
		return;
	}
	append_command_list(out, "Commands", noun);
	for (size_t i = 0; i < ARRAY_SIZE(subjects); i++)
		if (token_list_matches(subjects[i].members, noun))
			buf_printf(out, "Details: clusterctl help %s VERB. Examples: clusterctl help %s\n", noun,
				   subjects[i].name);
}

static int append_page(struct invocation *inv, struct buf *out)
{
	struct invocation about = {.command = inv->command, .noun = inv->noun};

	if (!inv->help) {
		about.command = NULL;
		if (invocation_option(inv, "all") || invocation_option(inv, "long")) {
			append_all_commands(out);
			return 0;
		}
		if (inv->n_args == 1 && append_topic(out, inv->args[0]))
			return 0;
		int rc = inv->n_args ? lookup_command(inv->args, inv->n_args, &about, &inv->err) : 0;
		if (rc < 0 && !*about.noun.text)
			return rc;
	}
	if (*about.noun.text)
		append_noun(out, about.noun.text);
	else if (about.command)
		append_command(out, about.command);
	else
		append_overview(out);
	return 0;
}

int help_write(struct invocation *inv, size_t width, struct buf *out)
{
	struct buf page = {0}, joined = {0};
	int rc = append_page(inv, &page);

	if (width == 0 || width > HELP_WIDTH_MAX)
		width = HELP_WIDTH_MAX;
	text_unwrap_paragraphs(&joined, buf_str(&page));
	_cleanup_free_ char *lines = str_dup(buf_str(&joined));
	for (char *rest = lines; rest && *rest;) {
		const char *line = strsep(&rest, "\n");
		/* An example stays in one line, so that it can be copied. */
		text_wrap(out, line, strncmp(line, EXAMPLE, strlen(EXAMPLE)) == 0 ? 0 : width);
		buf_printf(out, "\n");
	}
	buf_free(&page);
	buf_free(&joined);
	return rc;
}
