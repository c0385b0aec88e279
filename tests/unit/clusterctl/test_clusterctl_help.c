/* How a user finds a command: synonyms, abbreviations, other tools' verbs, the help, and the kinds for completion. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "clusterctl/cmdline/help.h"
#include "clusterctl/cmdline/other_tools.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"

/* Returns "command(arguments)", a page of the help, or "error: text". The line ends at a pipe or at two blanks. */
static char *interpret(const char *text)
{
	_cleanup_free_ char *line = str_dup(text);
	struct invocation inv = {0};
	struct buf out = {0};
	char *argv[32];
	int argc = 0;

	for (char *rest = line; rest && !strchr(" |&<>", *rest);) {
		const char end[] = {strchr("'\"", *rest) ? *rest++ : ' ', '\0'};
		argv[argc++] = strsep(&rest, end);
		if (*end != ' ' && rest && *rest)
			rest++;
	}
	int rc = command_parse_argv(argc, argv, &inv, &inv.err);
	if (rc == 0 && (inv.help || !inv.command->run)) {
		rc = help_write(&inv, 80, &out);
	} else if (rc == 0) {
		buf_printf(&out, "%s(", inv.command->name);
		for (size_t i = 0; i < inv.n_args; i++)
			buf_printf(&out, "%s%s", i ? " " : "", inv.args[i]);
		buf_printf(&out, ")");
		for (size_t i = 0; i < COMMAND_OPTIONS_MAX; i++)
			if (inv.values[i])
				buf_printf(&out, " %s=%s", inv.command->options[i].name, inv.values[i]);
	}
	assert_true(rc == 0 || inv.err.status == STATUS(USAGE));
	char *result = rc < 0 ? str_printf("error: %s", inv.err.text) : str_dup(buf_str(&out));
	buf_free(&out);
	invocation_clear(&inv);
	return result;
}

static void expect_beginning(const char *line, const char *want)
{
	_cleanup_free_ char *got = interpret(line);

	if (strncmp(got, want, strlen(want)) != 0)
		fail_msg("'%s' gives \"%s\", not \"%s\"", line, got, want);
}

static void expect_valid(const char *line)
{
	_cleanup_free_ char *got = interpret(line);

	if (token_list_matches("error:*", got))
		fail_msg("'%s' gives %s", line, got);
}

static void test_synonyms_lead_to_their_command(void **state)
{
	expect_beginning("ls", "list()");
	expect_beginning("rm a", "delete(a)");
	expect_beginning("undefine a", "delete(a)");
	expect_beginning("stop a", "shutdown(a)");
	expect_beginning("pool add p dir:/p", "pool create(p dir:/p)");
	expect_beginning("repositories rm r", "repo delete(r)");
	expect_beginning("firewall rm f in tcp/22 from any", "fw remove(f in");
	expect_beginning("fw delete f", "fw delete(f)");
	expect_beginning("volumes", "vol list()");
	expect_beginning("vms", "list()");
	expect_beginning("domain start a", "start(a)");
	expect_beginning("vm status a", "show(a)");
	expect_beginning("rule label a b=c", "label(a b=c)");
	expect_beginning("backup plans", "backup-plan list()");
	expect_beginning("backup plan show p", "backup-plan show(p)");
	expect_beginning("backup restore a@last --as b", "restore() backup=a@last as=b");
	expect_beginning("backup restore", "error: restore: name one DOMAIN@TIME");
	expect_beginning("cluster init c --token 900", "cluster init(c) token-timeout=900");
	expect_beginning("cluster join h --token t", "cluster join(h) token=t");
}

static void test_verb_may_precede_noun(void **state)
{
	expect_beginning("get domains", "list()");
	expect_beginning("get nodes", "host list()");
	expect_beginning("get node h", "host show(h)");
	expect_beginning("describe pod a", "show(a)");
	expect_beginning("describe a", "show(a)");
	expect_beginning("create user anna", "user create(anna)");
	expect_beginning("drain node h", "host drain(h)");
}

static void test_domain_named_like_noun_is_not_mistaken(void **state)
{
	expect_beginning("list backups", "list(backups)");
	expect_beginning("show backup a", "show(backup a)");
	expect_beginning("describe backup", "show(backup)");
	expect_beginning("stop guest a", "shutdown(guest a)");
	expect_beginning("create backup memory=64", "create(backup memory=64)");
	expect_beginning("rm cert", "delete(cert)");
	expect_beginning("drain node", "host drain(node)");
	expect_beginning("delete backup a", "error: 'backup' could be a domain");
	expect_beginning("domain delete backup a", "delete(backup a)");
}

static void test_abbreviation_resolves_or_reports_ambiguity(void **state)
{
	expect_beginning("l", "list()");
	expect_beginning("liv", "live-update()");
	expect_beginning("mig a", "migrate(a)");
	expect_beginning("vo cr p/v 1G", "vol create(p/v 1G)");
	expect_beginning("sh", "error: 'sh' is ambiguous: show, shutdown, showcmd");
	expect_beginning("v cr", "error: 'v' is ambiguous: vcpu-list, vcpu-pin, vnc, vcpu-set, vol, version");
	expect_beginning("vol", "error: 'vol' needs one of: create, clone, adopt, list,");
	expect_beginning("vol x", "error: unknown command 'vol x'; use one of: create, clone,");
	expect_beginning("listing", "error: unknown command 'listing'; see 'clusterctl help'");
	expect_beginning("''", "error: unknown command ''; see 'clusterctl help'");
	expect_beginning("hots list", "error: unknown command 'hots'; did you mean 'host'?");
	expect_beginning("join", "error: unknown command 'join'; did you mean 'cluster join'?");
}

static void test_abbreviation_never_runs_destructive_command(void **state)
{
	expect_beginning("des a", "error: 'destroy' can do damage");
	expect_beginning("domain des a", "error: 'destroy' can do damage");
	expect_beginning("rese a", "error: 'reset-nvram' can do damage");
	expect_beginning("vol f p/v", "error: 'vol forget' can do damage");
	expect_beginning("fence r h", "error: 'fence run' can do damage");
	expect_beginning("snapshot r a s", "error: 'snapshot revert' can do damage");
	expect_beginning("poo delete p", "error: 'pool delete' can do damage");
}

static void test_verbs_of_other_tools_run_only_if_harmless(void **state)
{
	expect_beginning("dominfo a", "show(a)");
	expect_beginning("add h", "error: unknown command 'add': for 'pvecm add' use");
	expect_beginning("cordon h", "host cordon(h)");
	expect_beginning("suspend a", "save(a)");
	expect_beginning("resume a", "restore(a)");
	expect_beginning("reset a",
			 "error: unknown command 'reset': for 'virsh reset' use 'clusterctl trigger DOMAIN reset'");
	expect_beginning("vol-delete v", "error: unknown command 'vol-delete': for 'virsh vol-delete' use");
	expect_beginning("qm destroy 100", "error: qm destroy: use 'clusterctl delete DOMAIN --volumes'");
	expect_beginning("qm stop 100", "error: qm stop: use 'clusterctl destroy DOMAIN'");
	expect_beginning("virsh destroy a", "error: virsh destroy: use 'clusterctl destroy'");
	expect_beginning("vzdump 100", "error: vzdump 100: use 'clusterctl backup create DOMAIN'");
	expect_beginning("pvecm frob", "error: pvecm frob: see 'clusterctl help pvecm'");
}

static void test_help_explains_subjects_nouns_and_tools(void **state)
{
	expect_beginning("help storage", "Storage:\n  pool create");
	expect_beginning("help failover", "Migration, failover");
	expect_beginning("help firewall", "Commands:\n  fw add");
	expect_beginning("help pools", "Commands:\n  pool create");
	expect_beginning("vol --help", "Commands:\n  vol create");
	expect_beginning("help domain", "Domains:");
	expect_beginning("help stop", "Usage: clusterctl shutdown");
	expect_beginning("help qm", "From qm to");
	expect_beginning("help frob", "error: unknown command");
}

static void test_advice_for_other_tools_is_valid(void **state)
{
	for (const struct other_tool *tool = other_tools; tool->name; tool++)
		for (const struct tool_verb *row = tool->rows; row->verbs; row++)
			if (row->runs)
				assert_false(command_table_find(row->ours)->confirm.always &&
					     !command_table_find(row->ours)->confirm.option);
			else if (row->ours)
				expect_valid(row->ours);
}

static void test_first_help_fits_24_lines_with_the_prompt(void **state)
{
	_cleanup_free_ char *page = interpret("help");
	size_t n = 0;

	for (char *rest = page, *line; (line = strsep(&rest, "\n")); n++)
		assert_in_range(strlen(line), 0, 80);
	assert_in_range(n, 20, 24);
}

static void test_each_command_is_in_one_subject_and_has_its_page(void **state)
{
	_cleanup_free_ char *all = interpret("help --all");
	const struct command *c;

	for (size_t nth = 0; (c = command_table_get_nth(nth)); nth++) {
		_cleanup_free_ char *row = str_printf("\n  %s  ", c->name), *line = str_printf("help %s", c->name);
		_cleanup_free_ char *usage = str_printf("Usage: clusterctl %s", c->name), *page = interpret(line);

		if (!strstr(all, row) || strstr(strstr(all, row) + 1, row))
			fail_msg("'%s' has to be in one subject of help.c", c->name);
		expect_beginning(line, usage);
		for (size_t i = 0; i < COMMAND_OPTIONS_MAX && c->options[i].name; i++) {
			_cleanup_free_ char *option = str_printf(" --%s ", c->options[i].name);
			assert_non_null(strstr(page, option));
		}
	}
}

/* Returns their number. */
static size_t expect_valid_examples(const char *topic)
{
	static const char start[] = "  clusterctl ";
	_cleanup_free_ char *help = str_printf("help %s", topic), *page = interpret(help);
	size_t n = 0;

	for (char *rest = page, *line; (line = strsep(&rest, "\n"));)
		if (strncmp(line, start, strlen(start)) == 0) {
			expect_valid(line + strlen(start));
			n++;
		}
	return n;
}

static void test_examples_are_valid_and_common_commands_have_one(void **state)
{
	static const char common[] = "*create list show start shutdown reboot destroy delete console migrate label "
				     "cluster?init cluster?join cluster?roll cluster?set host?drain";
	const struct command *c;
	struct buf topics = {0};
	struct token topic;

	for (size_t nth = 0; (c = command_table_get_nth(nth)); nth++)
		if (expect_valid_examples(c->name) == 0 && token_list_matches(common, c->name))
			fail_msg("'%s' has no example", c->name);
	help_list_topics(&topics);
	for (const char *rest = buf_str(&topics); token_list_next(&rest, &topic);)
		expect_valid_examples(topic.text);
	buf_free(&topics);
}

static void expect_kind(const struct command *c, const char *placeholder, enum arg_kind kind)
{
	static const char objects[] =
		"NAME DOMAIN* HOST* POOL* VOLUME IMAGE ISO TASK USER ROLE RIGHT GROUP PROJECT REPO* "
		"NETWORK* TEMPLATE* DEVICE PEER SET LABEL WHO VDEV FILE FROM TO POLICY";
	const char *start = placeholder + strspn(placeholder, "[");
	_cleanup_free_ char *first = str_printf("%.*s", (int)strcspn(start, "[]|.,/@:"), start);

	if (kind == ARG_NONE || (kind == ARG_TEXT && token_list_matches(objects, first)))
		fail_msg("%s of '%s' needs a kind", placeholder, c->name);
}

static void test_each_argument_that_names_an_object_has_its_kind(void **state)
{
	const struct command *c;

	for (size_t nth = 0; (c = command_table_get_nth(nth)); nth++) {
		const char *usage = c->arguments;
		struct token t;

		for (size_t i = 0;
		     i < c->max_args && token_list_next(&usage, &t) && !token_list_matches("| *--*", t.text); i++)
			expect_kind(c, t.text, command_arg_kind(c, i));
		for (size_t i = 0; i < COMMAND_OPTIONS_MAX && c->options[i].name; i++)
			if (c->options[i].value)
				expect_kind(c, c->options[i].value, c->options[i].kind);
		if (token_list_matches("*show *delete", c->name))
			assert_int_not_equal(c->kinds[0], ARG_NAME);
	}
}

static void test_wrong_guess_gets_advice(void **state)
{
	expect_beginning("balancing on", "error: switch balancing on with");
	expect_beginning("node start a", "error: switch a host on");
	expect_beginning("ssh a", "error: use ssh itself");
	expect_beginning("create a --cores=2", "error: create has no option '--cores=2': use --vcpus");
	expect_beginning("rm a --purge", "error: delete has no option '--purge': --volumes");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_synonyms_lead_to_their_command),
		cmocka_unit_test(test_wrong_guess_gets_advice),
		cmocka_unit_test(test_verb_may_precede_noun),
		cmocka_unit_test(test_domain_named_like_noun_is_not_mistaken),
		cmocka_unit_test(test_abbreviation_resolves_or_reports_ambiguity),
		cmocka_unit_test(test_abbreviation_never_runs_destructive_command),
		cmocka_unit_test(test_verbs_of_other_tools_run_only_if_harmless),
		cmocka_unit_test(test_help_explains_subjects_nouns_and_tools),
		cmocka_unit_test(test_advice_for_other_tools_is_valid),
		cmocka_unit_test(test_first_help_fits_24_lines_with_the_prompt),
		cmocka_unit_test(test_each_command_is_in_one_subject_and_has_its_page),
		cmocka_unit_test(test_examples_are_valid_and_common_commands_have_one),
		cmocka_unit_test(test_each_argument_that_names_an_object_has_its_kind),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
