#include "clusterctl/cmdline/completion.h"

#include <errno.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/settings.h"
#include "proto/model.pb-c.h"

static const char *bash_completer_for_arg_kind(enum arg_kind kind)
{
	switch (kind) {
	case ARG_FILE:
		return "_clusterctl_files";
	case ARG_DOMAIN:
		return "_clusterctl_ask list";
	case ARG_HOST:
		return "_clusterctl_ask host list";
	case ARG_POOL:
		return "_clusterctl_ask pool list";
	case ARG_VOLUME:
		return "_clusterctl_ask vol list";
	case ARG_IMAGE:
		return "_clusterctl_ask image list";
	case ARG_DISK:
		return "_clusterctl_ask block-list \"$first\"";
	case ARG_NIC:
		return "_clusterctl_ask network-list \"$first\"";
	case ARG_SNAPSHOT:
		return "_clusterctl_ask snapshot list \"$first\"";
	case ARG_RULE_SET:
		return "_clusterctl_ask fw list";
	case ARG_DIRECTION:
		return "_clusterctl_words \"in out infra spoof\"";
	case ARG_CONTEXT:
		return "_clusterctl_ask context list";
	case ARG_TASK:
		return "_clusterctl_ask task list";
	case ARG_TOPIC:
		return "_clusterctl_words \"$_clusterctl_commands\"";
	case ARG_READY:
		return "_clusterctl_words \"running agent time port:\"";
	case ARG_ISOLATION:
		return "_clusterctl_words \"stop leave\"";
	case ARG_YES_NO:
		return "_clusterctl_words \"yes no\"";
	case ARG_SETTING:
		return "_clusterctl_words \"$_clusterctl_settings\"";
	case ARG_PLANE:
		return "_clusterctl_words \"secure direct\"";
	case ARG_COMPRESSION:
		return "_clusterctl_words \"off zstd auto\"";
	case ARG_PROGRESS:
		return "_clusterctl_words \"text all json none\"";
	case ARG_ON_OFF:
		return "_clusterctl_words \"on off\"";
	case ARG_CHOICE:
		return "_clusterctl_words \"nmi reset power sleep s3resume\"";
	case ARG_VOLUME_FORMAT:
		return "_clusterctl_words \"raw qcow2\"";
	case ARG_IMAGE_FORMAT:
		return "_clusterctl_words \"qcow2 raw vmdk vhdx vdi vpc\"";
	case ARG_ACCEL:
		return "_clusterctl_words \"auto kvm tcg\"";
	case ARG_CONSOLE:
		return "_clusterctl_words \"pv serial\"";
	case ARG_DOMAIN_FORMAT:
		return "_clusterctl_words \"xl xml json ova\"";
	case ARG_FORMAT:
		return "_clusterctl_words \"table json yaml name\"";
	default:
		return "COMPREPLY=()";
	}
}

static void append_bash_completion_options(struct buf *out, const struct command_option *options, size_t max,
					   bool valued)
{
	for (size_t i = 0; i < max && options[i].name; i++)
		if (!valued || options[i].value)
			buf_printf(out, "%s--%s", out->len ? " " : "", options[i].name);
}

/* Collects the distinct first words, or the second words of a group. */
static void append_cli_subcommand_names(struct buf *out, const char *below)
{
	size_t below_len = below ? strcspn(below, " ") : 0;
	const char *last = "";
	size_t last_len = 0;

	for (size_t i = 0; command_table_get_nth(i); i++) {
		const char *name = command_table_get_nth(i)->name;
		size_t len = strcspn(name, " ");
		if (below) {
			if (len != below_len || strncmp(name, below, len) != 0)
				continue;
			buf_printf(out, "%s%s", out->len ? " " : "", name + len + 1);
		} else if (len != last_len || strncmp(name, last, len) != 0) {
			buf_printf(out, "%s%.*s", out->len ? " " : "", (int)len, name);
			last = name;
			last_len = len;
		}
	}
}

static void append_bash_command_completion(struct buf *out, const struct command *c)
{
	struct buf names = {0};

	append_bash_completion_options(&names, c->options, COMMAND_OPTIONS_MAX, false);
	append_bash_completion_options(&names, command_globals, SIZE_MAX, false);
	buf_printf(out, "\t\"%s\")\n\t\toptions=\"%s\"\n", c->name, buf_str(&names));
	buf_free(&names);
	for (size_t i = 0; i < COMMAND_OPTIONS_MAX && c->options[i].name; i++)
		if (c->options[i].value)
			buf_printf(out, "\t\t[ \"$previous\" = --%s ] && { %s; return; }\n", c->options[i].name,
				   bash_completer_for_arg_kind(c->options[i].kind));
	buf_printf(out, "\t\tcase $n in\n");
	for (size_t i = 0; i < 3; i++)
		buf_printf(out, "\t\t%s) argument='%s' ;;\n",
			   i == 0   ? "0"
			   : i == 1 ? "1"
				    : "*",
			   bash_completer_for_arg_kind(c->kinds[i]));
	buf_printf(out, "\t\tesac ;;\n");
}

static void append_bash_subcommand_cases(struct buf *out)
{
	const char *last = "";

	buf_printf(out, "\tcase $verb in\n");
	for (size_t i = 0; command_table_get_nth(i); i++) {
		const char *name = command_table_get_nth(i)->name;
		size_t len = strcspn(name, " ");
		struct buf tokens = {0};
		if (name[len] == '\0' || strncmp(name, last, len + 1) == 0)
			continue;
		last = name;
		append_cli_subcommand_names(&tokens, name);
		buf_printf(out, "\t%.*s) _clusterctl_words \"%s\"; return ;;\n", (int)len, name, buf_str(&tokens));
		buf_free(&tokens);
	}
	buf_printf(out, "\tesac\n");
}

static const char helpers[] =
	"_clusterctl_words() { COMPREPLY=($(compgen -W \"$1\" -- \"$current\")); }\n"
	"_clusterctl_ask() { _clusterctl_words \"$(clusterctl \"$@\" -o name --timeout 2 2>/dev/null)\"; }\n"
	"_clusterctl_files() { compopt -o filenames 2>/dev/null; COMPREPLY=($(compgen -f -- \"$current\")); }\n";

/* The script finds the command's words, its first argument, and the number of arguments before the cursor. */
static const char scan[] =
	"_clusterctl() {\n"
	"\tlocal current=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD-1]} verb= first= options= "
	"argument= n=-1 i word skip=\n"
	"\tCOMPREPLY=()\n"
	"\tfor ((i = 1; i < COMP_CWORD; i++)); do\n"
	"\t\tword=${COMP_WORDS[i]}\n"
	"\t\tif [ -n \"$skip\" ]; then skip=; continue; fi\n"
	"\t\tcase $word in\n"
	"\t\t-*=*) continue ;;\n"
	"\t\t-*) [[ \" $_clusterctl_valued \" == *\" $word \"* ]] && skip=1; continue ;;\n"
	"\t\tesac\n"
	"\t\tif [ -z \"$verb\" ]; then verb=$word; [[ \" $_clusterctl_groups \" == *\" $word \"* ]] || n=0\n"
	"\t\telif [ $n -lt 0 ]; then verb=\"$verb $word\"; n=0\n"
	"\t\telse n=$((n + 1)); first=${first:-$word}; fi\n"
	"\tdone\n";

static void append_bash_completion_lists(struct buf *out)
{
	struct buf tokens = {0}, groups = {0}, valued = {0}, settings = {0};
	const char *last = "";

	append_cli_subcommand_names(&tokens, NULL);
	append_bash_completion_options(&valued, command_globals, SIZE_MAX, true);
	buf_printf(&valued, " -o");
	for (size_t i = 0; command_table_get_nth(i); i++) {
		const char *name = command_table_get_nth(i)->name;
		size_t len = strcspn(name, " ");
		append_bash_completion_options(&valued, command_table_get_nth(i)->options, COMMAND_OPTIONS_MAX, true);
		if (name[len] != '\0' && strncmp(name, last, len + 1) != 0) {
			buf_printf(&groups, "%s%.*s", groups.len ? " " : "", (int)len, name);
			last = name;
		}
	}
	for (Gantry__SettingKey key = 1; settings_key_name(key); key++)
		buf_printf(&settings, "%s%s=", key > 1 ? " " : "", settings_key_name(key));
	buf_printf(out,
		   "_clusterctl_commands=\"%s\"\n_clusterctl_groups=\"%s\"\n_clusterctl_valued=\"%s\"\n_clusterctl_"
		   "settings=\"%s\"\n",
		   buf_str(&tokens), buf_str(&groups), buf_str(&valued), buf_str(&settings));
	buf_free(&tokens);
	buf_free(&groups);
	buf_free(&valued);
	buf_free(&settings);
}

void completion_bash_script(struct buf *out)
{
	struct buf names = {0};

	buf_printf(out, "# bash completion for clusterctl %s\n", GANTRY_VERSION);
	append_bash_completion_lists(out);
	buf_printf(out, "%s%s", helpers, scan);
	append_bash_completion_options(&names, command_globals, SIZE_MAX, false);
	buf_printf(out, "\tif [ -z \"$verb\" ]; then _clusterctl_words \"$_clusterctl_commands %s\"; return; fi\n",
		   buf_str(&names));
	buf_free(&names);
	buf_printf(out, "\tif [ $n -lt 0 ]; then\n");
	append_bash_subcommand_cases(out);
	buf_printf(out, "\tfi\n\tcase $verb in\n");
	for (size_t i = 0; command_table_get_nth(i); i++)
		append_bash_command_completion(out, command_table_get_nth(i));
	buf_printf(out, "\tesac\n\tcase $previous in\n\t--context) %s; return ;;\n",
		   bash_completer_for_arg_kind(ARG_CONTEXT));
	buf_printf(out,
		   "\t-o|--output) %s; return ;;\n\t--timeout) return ;;\n\t--socket) %s; return ;;\n\t--progress) %s; "
		   "return ;;\n",
		   bash_completer_for_arg_kind(ARG_FORMAT), bash_completer_for_arg_kind(ARG_FILE),
		   bash_completer_for_arg_kind(ARG_PROGRESS));
	buf_printf(out, "\tesac\n\tcase $current in\n\t-*) _clusterctl_words \"$options\" ;;\n"
			"\t*) [ -n \"$argument\" ] && eval \"$argument\" ;;\n\tesac\n}\n"
			"complete -F _clusterctl clusterctl\n");
}
