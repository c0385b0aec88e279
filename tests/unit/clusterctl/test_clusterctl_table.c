/* The command table: verbs, options; also sizes, times and YAML. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "lib/cluster/units.h"
#include "clusterctl/command.h"
#include "clusterctl/name_hint.h"
#include "lib/view/yaml_emit.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"

static bool has_verb(const char *noun, const char *verb)
{
	_cleanup_free_ char *name = str_printf("%s %s", noun, verb);

	for (size_t i = 0; command_table_get_nth(i); i++)
		if (strcmp(command_table_get_nth(i)->name, name) == 0)
			return true;
	return false;
}

static void test_clusterctl_subcommands_use_consistent_verbs(void **state)
{
	static const char *const synonyms[] = {"add",	   "new",     "make",	"define", "remove", "rm",
					       "del",	   "destroy", "unset",	"ls",	  "get",    "info",
					       "describe", "edit",    "change", "update", "modify"};

	for (size_t i = 0; command_table_get_nth(i); i++) {
		const struct command *c = command_table_get_nth(i);
		_cleanup_free_ char *noun = str_printf("%.*s", (int)strcspn(c->name, " "), c->name);
		const char *verb = strchr(c->name, ' ') ? strchr(c->name, ' ') + 1 : "";
		/* The cluster, its balancing policy and a domain's HA policy always exist. */
		bool creates = !strcmp(verb, "create") || (!strcmp(verb, "set") && strcmp(noun, "cluster") &&
							   strcmp(noun, "ha") && strcmp(noun, "balance"));
		bool edits_rules = !strcmp(c->name, "fw add") || !strcmp(c->name, "fw remove");

		for (size_t k = 0; k < ARRAY_SIZE(synonyms); k++)
			if (!edits_rules && !strcmp(verb, synonyms[k]))
				fail_msg("'%s': use create, list, show, set or delete", c->name);
		if (creates && !(has_verb(noun, "delete") && (has_verb(noun, "list") || has_verb(noun, "show"))))
			fail_msg("'%s' needs 'delete', and 'list' or 'show'", noun);
		for (size_t k = 0; k < COMMAND_OPTIONS_MAX && c->options[k].name; k++)
			if (!strcmp(c->options[k].name, "delete") || (creates && !strcmp(c->options[k].name, "change")))
				fail_msg("'%s --%s' should be a verb", c->name, c->options[k].name);
	}
}

static void test_each_noun_with_named_objects_has_create_list_show_and_delete(void **state)
{
	static const char *const verbs[] = {"create", "list", "show", "delete"};
	/* There is at most one cluster, balancing policy, HA policy of a domain, and OpenID provider; the others are
	 * queries. */
	static const char unnamed[] = " cluster balance ha oidc plan whatif ";
	/* A host joins, the first rule creates a rule set, and commands start tasks, which expire. Groups are those of
	 * PAM or the OpenID provider. A login creates a context. */
	static const char implicit[] =
		",host create,fw create,task create,task delete,group create,group delete,context create,";

	for (size_t i = 0; command_table_get_nth(i); i++) {
		const char *name = command_table_get_nth(i)->name;
		_cleanup_free_ char *noun = str_printf("%.*s", (int)strcspn(name, " "), name);
		_cleanup_free_ char *padded = str_printf(" %s ", noun);

		for (size_t k = 0; strchr(name, ' ') && !strstr(unnamed, padded) && k < ARRAY_SIZE(verbs); k++) {
			_cleanup_free_ char *entry = str_printf(",%s %s,", noun, verbs[k]);
			bool set_creates = !strcmp(verbs[k], "create") && has_verb(noun, "set");

			if (!has_verb(noun, verbs[k]) && !set_creates && !strstr(implicit, entry))
				fail_msg("'%s %s' is missing", noun, verbs[k]);
		}
	}
}

/* A session typed from memory, with clusterctl for xl: it works, or the answer says what to use instead. */
static void test_xl_commands_work_or_suggest_replacement(void **state)
{
	static const char *const rows[][2] = {
		{"list -l", "list"},
		{"list -v web1 2", "list"},
		{"list -c", "error: list has no option '-c': CPU pools are not available"},
		{"info", "host show"},
		{"info -n", "error: host show has no option '-n': 'clusterctl host show' shows the CPUs, 'lscpu' on "
			    "the host its NUMA nodes"},
		{"vcpu-list", "vcpu-list"},
		{"vcpu-list web1", "vcpu-list"},
		{"dmesg", "error: unknown command 'dmesg': there is no hypervisor log"},
		{"create -c web1.cfg", "create"},
		{"create web1.cfg memory=512", "create"},
		{"create -c -p -q web1.cfg memory=512", "create"},
		{"create -q -f web1.cfg vcpus=2", "create"},
		{"create -F web1.cfg", "error: create has no option '-F': omit it"},
		{"-N create web1.cfg", "create"},
		{"-vvv -t create -e web1.cfg", "create"},
		{"-N list", "error: list has no --dry-run"},
		{"destroy 7", "destroy"},
		{"shutdown -F -w web1", "shutdown"},
		{"shutdown -a -w", "shutdown"},
		{"domid web1", "domid"},
		{"domname 7", "domname"},
		{"network-list web1", "network-list"},
		{"block-list web1", "block-list"},
		{"block-attach web1 phy:/dev/vg/x,xvdb,w", "block-attach"},
		{"cd-insert web1 hdc /iso/x.iso", "cd-insert"},
		{"mem-set 7 512m", "mem-set"},
		{"sched-credit -d web1 -w 512 -c 50", "sched"},
		{"sched-credit2 -d web1", "sched"},
		{"vncviewer web1", "vnc"},
		{"migrate --live web1 hostB", "migrate"},
		{"save -c web1 /srv/web1.save", "save"},
		{"restore -p /srv/web1.save", "restore"},
		{"config-update web1 memory=512", "edit"},
		{"config-update web1 web1.cfg", "edit"},
		{"console -t pv web1", "console"},
		{"vcpu-pin -f web1 all 0-3", "vcpu-pin"},
		{"block-detach web1 xvdb --force", "block-detach"},
		{"button-press web1 power", "trigger"},
		{"help --long", "help"},
		{"cpupool-list", "error: unknown command 'cpupool-list': CPU pools are not available"},
		{"usbctrl-attach web1", "error: unknown command 'usbctrl-attach': not needed"},
		{"rename web1 web2", "rename"},
		{"trigger web1 nmi", "trigger"},
		{"sysrq web1 s", "sysrq"},
		{"uptime", "uptime"},
		{"top", "top"},
		{"dump-core web1 /srv/core", "dump-core"},
		{"create -pc web1.cfg", "create"},
		{"create -pz web1.cfg", "error: option '-pz': --paused has no value"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *line = str_dup(rows[i][0]);
		char *argv[8], *rest = line;
		struct invocation inv = {0};
		struct err err = {0};
		int argc = 0;
		for (char *arg; (arg = strsep(&rest, " "));)
			argv[argc++] = arg;
		int rc = command_parse_argv(argc, argv, &inv, &err);
		_cleanup_free_ char *got = rc < 0 ? str_printf("error: %s", err.text) : str_dup(inv.command->name);
		/* Of long errors the beginning is enough. */
		if (strlen(got) > strlen(rows[i][1]) && rc < 0)
			got[strlen(rows[i][1])] = '\0';
		assert_string_equal(got, rows[i][1]);
		invocation_clear(&inv);
	}
}

/* No name, letter or option has two meanings. */
static void test_command_table_has_no_ambiguous_names_or_options(void **state)
{
	for (size_t i = 0; command_table_get_nth(i); i++) {
		const struct command *c = command_table_get_nth(i);

		assert_ptr_equal(command_table_find(c->name), c);
		assert_true(c->run || strcmp(c->name, "help") == 0);
		assert_true(c->min_args <= c->max_args);
		assert_true(isupper((unsigned char)c->summary[0]));
		assert_int_not_equal(c->summary[strlen(c->summary) - 1], '.');
		for (size_t j = 0; j < COMMAND_OPTIONS_MAX && c->options[j].name; j++)
			for (size_t k = 0; k < j; k++) {
				assert_string_not_equal(c->options[j].name, c->options[k].name);
				assert_true(!c->options[j].letter || c->options[j].letter != c->options[k].letter);
			}
	}
}

static int parse(struct invocation *inv, struct err *err, char *const *argv)
{
	int argc = 0;

	while (argv[argc])
		argc++;
	*inv = (struct invocation){0};
	return command_parse_argv(argc, argv, inv, err);
}

#define PARSE(inv, err, ...) parse(inv, err, (char *const[]){__VA_ARGS__, NULL})

static void test_clusterctl_options_are_parsed(void **state)
{
	struct invocation inv;
	struct err err = {0};

	assert_int_equal(PARSE(&inv, &err, "--host", "10.0.0.1", "-ojson", "create", "--host=hostB", "f", "vcpus=2",
			       "--no-ha", "-N", "--timeout", "7"),
			 0);
	assert_string_equal(inv.command->name, "create");
	assert_string_equal(inv.host, "10.0.0.1");
	assert_string_equal(invocation_option(&inv, "host"), "hostB");
	assert_string_equal(invocation_option(&inv, "no-ha"), "");
	assert_string_equal(invocation_option(&inv, "dry-run"), "");
	assert_null(invocation_option(&inv, "no-start"));
	assert_int_equal(inv.format, OUTPUT_JSON);
	assert_int_equal(inv.timeout_s, 7);
	assert_int_equal(inv.n_args, 2);
	assert_string_equal(inv.args[1], "vcpus=2");
	invocation_clear(&inv);

	assert_int_equal(PARSE(&inv, &err, "list", "--", "--odd"), 0);
	assert_string_equal(inv.args[0], "--odd");
	invocation_clear(&inv);

	/* Only commands without a host of their own take the global one behind them. */
	assert_int_equal(PARSE(&inv, &err, "list", "--host", "10.0.0.1"), 0);
	assert_string_equal(inv.host, "10.0.0.1");
	invocation_clear(&inv);

	/* As xl has it: in front of the command. */
	assert_int_equal(PARSE(&inv, &err, "-vN", "create", "f"), 0);
	assert_string_equal(invocation_option(&inv, "dry-run"), "");
	assert_int_equal(inv.progress, PROGRESS_ALL);
	invocation_clear(&inv);

	assert_int_equal(PARSE(&inv, &err, "create", "--help"), 0);
	assert_true(inv.help);
	invocation_clear(&inv);
	assert_int_equal(PARSE(&inv, &err, "--version"), 0);
	assert_true(inv.version);
	invocation_clear(&inv);
}

static void test_invalid_clusterctl_arguments_give_specific_usage_errors(void **state)
{
	static char *const rows[][5] = {
		{"list", "--foo", NULL, NULL, "list: unknown option '--foo'; see 'clusterctl help list'"},
		{"--foo", "list", NULL, NULL, "unknown option '--foo'; see 'clusterctl help'"},
		{"migrate", "a", "b", "--bandwidth", "option --bandwidth needs a value: --bandwidth RATE"},
		{"create", "f", "--no-ha=1", NULL, "option '--no-ha=1': --no-ha has no value"},
		{"show", NULL, NULL, NULL, "show: missing argument; usage: clusterctl show DOMAIN..."},
		{"console", "a", "b", NULL, "console: too many arguments; usage: clusterctl console DOMAIN"},
		{"-o", "xml", "list", NULL, "invalid output format 'xml': use table, json, yaml or name"},
		{"--timeout", "0", "list", NULL, "--timeout '0' must be a number from 1 to 1000000"},
		{NULL, NULL, NULL, NULL, "no command given; see 'clusterctl help'"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		char *const argv[] = {rows[i][0], rows[i][1], rows[i][2], rows[i][3], NULL};
		struct invocation inv;
		struct err err = {0};
		assert_int_equal(parse(&inv, &err, argv), -EINVAL);
		assert_int_equal(err.status, GANTRY__STATUS__STATUS_USAGE);
		assert_string_equal(err.text, rows[i][4]);
		invocation_clear(&inv);
	}
}

static void add_domain(Gantry__ClusterModel *m, uint32_t id, const char *name)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	d->id = id;
	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&d->spec->name, name);
	pb_set_string(&d->spec->uuid, name);
	PB_APPEND(m, domains, d);
}

/* web1 and web2, hostA to hostC, the pool vms with the volume web1, and task 16. */
static Gantry__ClusterModel *small_cluster(void)
{
	Gantry__ClusterModel *m = PB_NEW(Gantry__ClusterModel, gantry__cluster_model__init);
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);
	Gantry__Pool *pool = PB_NEW(Gantry__Pool, gantry__pool__init);
	Gantry__Task *task = PB_NEW(Gantry__Task, gantry__task__init);

	for (uint32_t i = 0; i < 3; i++) {
		static const char *const hosts[] = {"hostA", "hostB", "hostC"}, *const domains[] = {"web1", "web2",
												    "mail"};
		Gantry__Host *h = PB_NEW(Gantry__Host, gantry__host__init);
		pb_set_string(&h->name, hosts[i]);
		PB_APPEND(m, hosts, h);
		add_domain(m, i + 1, domains[i]);
	}
	pb_set_string(&pool->name, "vms");
	PB_APPEND(m, pools, pool);
	pb_set_string(&v->pool, "vms");
	pb_set_string(&v->name, "web1");
	PB_APPEND(m, volumes, v);
	task->id = 16;
	pb_set_string(&task->domain_name, "mail");
	PB_APPEND(m, tasks, task);
	return m;
}

static void test_misspelled_name_gets_suggestion(void **state)
{
	static const char *const rows[][2] = {
		{"start web22", "did you mean 'web2'?"},
		{"start Mail", "did you mean 'mail'?"},
		{"show web", "did you mean 'web1' or 'web2'?"},
		{"start frob", ""},
		{"start web1", ""},
		{"start 2", ""},
		{"start web1 --host hostb", "did you mean 'hostB'?"},
		{"migrate hostC web2", "'hostC' is a host; usage: clusterctl migrate DOMAIN... [HOST]"},
		{"migrate web2 hostc", "did you mean 'hostC'?"},
		{"shutdown --all hostCC", "did you mean 'hostC'?"},
		{"host show web1", "'web1' is a domain; usage: clusterctl host show [HOST...]"},
		{"pool delete vm", "did you mean 'vms'?"},
		{"vol create vsm/new 1G", "did you mean 'vms'?"},
		{"vol delete vms/wbe1", "did you mean 'vms/web1'?"},
		{"block-attach web1 vms/web11,raw,xvdb,w", "did you mean 'vms/web1'?"},
		{"task watch 17", "running now: 16 (mail)"},
		{"task watch mail", "'mail' is a domain; usage: clusterctl task watch TASK"},
	};
	Gantry__ClusterModel *m = small_cluster();

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *line = str_dup(rows[i][0]);
		char *argv[8], *rest = line;
		struct invocation inv = {0};
		int argc = 0;
		for (char *arg; (arg = strsep(&rest, " "));)
			argv[argc++] = arg;
		assert_int_equal(command_parse_argv(argc, argv, &inv, NULL), 0);
		_cleanup_free_ char *hint = name_hint_for_unknown_object(&inv, m);
		assert_string_equal(hint ? hint : "", rows[i][1]);
		invocation_clear(&inv);
	}
	gantry__cluster_model__free_unpacked(m, NULL);
}

/* A man page that lacks a command or an option is wrong the day it is read. */
static void test_clusterctl_man_page_lists_all_commands_and_options(void **state)
{
	static char text[1 << 20];
	FILE *f = fopen(CLUSTERCTL_MAN, "r");

	assert_non_null(f);
	text[fread(text, 1, sizeof(text) - 1, f)] = '\0';
	fclose(f);
	for (size_t i = 0; command_table_get_nth(i); i++) {
		_cleanup_free_ char *name = str_printf("*%s*", command_table_get_nth(i)->name);
		if (!strstr(text, name))
			fail_msg("%s is not in the man page", name);
		for (size_t j = 0; j < COMMAND_OPTIONS_MAX && command_table_get_nth(i)->options[j].name; j++) {
			_cleanup_free_ char *option = str_printf("*--%s*", command_table_get_nth(i)->options[j].name);
			if (!strstr(text, option))
				fail_msg("%s of %s is not in the man page", option, name);
		}
	}
	for (size_t i = 0; command_globals[i].name; i++)
		assert_non_null(strstr(text, command_globals[i].name));
}

static void test_sizes_with_units_are_parsed(void **state)
{
	static const struct {
		const char *text;
		int rate;
		bool ok;
		uint64_t want;
	} rows[] = {
		{"0", 0, true, 0},
		{"4096", 0, true, 4096},
		{"4096B", 0, true, 4096},
		{"1K", 0, true, 1024},
		{"10G", 0, true, 10ull << 30},
		{"10GiB", 0, true, 10ull << 30},
		{"1T", 0, true, 1ull << 40},
		{"10GB", 0, true, 10ull << 30},
		{"100M/s", 1, true, 100 << 20},
		{"100MiB/s", 1, true, 100 << 20},
		{"100M/s", 0, false, 0},
		{"G", 0, false, 0},
		{"1.5G", 0, false, 0},
		{"-1", 0, false, 0},
		{"10g", 0, false, 0},
		{"10G ", 0, false, 0},
		{"99999999999999999999", 0, false, 0},
		{"18446744073709551615", 0, true, UINT64_MAX},
		{"16384P", 0, false, 0},
		{"10GiBB", 0, false, 0},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		uint64_t got = 7;
		struct err err = {0};
		int rc = units_parse_bytes("the size", rows[i].text, rows[i].rate, &got, &err);
		assert_int_equal(rc, rows[i].ok ? 0 : -EINVAL);
		assert_int_equal(got, rows[i].ok ? rows[i].want : 7);
		if (rc < 0)
			assert_non_null(strstr(err.text, rows[i].text));
	}
}

static void test_sizes_and_durations_are_formatted(void **state)
{
	static const struct {
		uint64_t value;
		const char *bytes, *ms;
	} rows[] = {
		{0, "0 B", "0 ms"},
		{999, "999 B", "999 ms"},
		{1536, "1.5 KiB", "1.5 s"},
		{61000, "59.6 KiB", "1 min 1 s"},
		{3 << 20, "3 MiB", "52 min 25 s"},
		{90061000, "85.9 MiB", "1 d 1 h"},
		{3ull << 30, "3 GiB", "37 d 6 h"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *bytes = units_format_bytes(rows[i].value), *ms = units_format_ms(rows[i].value);
		assert_string_equal(bytes, rows[i].bytes);
		assert_string_equal(ms, rows[i].ms);
	}
}

static void test_duration_format_round_trips(void **state)
{
	static const struct {
		uint64_t seconds;
		const char *text;
	} rows[] = {{0, "0s"},	    {90, "90s"},     {900, "15m"},   {5400, "90m"},
		    {86400, "24h"}, {129600, "36h"}, {604800, "7d"}, {604801, "604801s"}};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = units_format_seconds(rows[i].seconds);
		uint64_t read;
		assert_string_equal(text, rows[i].text);
		assert_int_equal(units_parse_seconds("the time", text, 0, UINT64_MAX / 1000, &read, NULL), 0);
		assert_int_equal(read, rows[i].seconds);
	}
}

static void test_yaml_output_quotes_ambiguous_scalars(void **state)
{
	json_t *json = json_pack("{s:s, s:s, s:s, s:s, s:i, s:b, s:n, s:[s,{s:s}], s:[], s:s}", "name", "web1", "truth",
				 "yes", "number", "12", "time", "10:20", "n", 5, "b", 1, "none", "list", "a", "k",
				 "x: y", "empty", "text", "a\n# b");
	char *text = NULL;
	size_t len = 0;
	FILE *out = open_memstream(&text, &len);

	assert_int_equal(yaml_emit(json, out), 0);
	fclose(out);
	assert_string_equal(
		text, "name: web1\ntruth: \"yes\"\nnumber: \"12\"\ntime: \"10:20\"\n\"n\": 5\nb: true\nnone: null\n"
		      "list:\n- a\n- k: \"x: y\"\nempty: []\ntext: \"a\\n# b\"\n");
	free(text);
	json_decref(json);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_clusterctl_subcommands_use_consistent_verbs),
		cmocka_unit_test(test_each_noun_with_named_objects_has_create_list_show_and_delete),
		cmocka_unit_test(test_xl_commands_work_or_suggest_replacement),
		cmocka_unit_test(test_command_table_has_no_ambiguous_names_or_options),
		cmocka_unit_test(test_clusterctl_options_are_parsed),
		cmocka_unit_test(test_invalid_clusterctl_arguments_give_specific_usage_errors),
		cmocka_unit_test(test_misspelled_name_gets_suggestion),
		cmocka_unit_test(test_clusterctl_man_page_lists_all_commands_and_options),
		cmocka_unit_test(test_sizes_with_units_are_parsed),
		cmocka_unit_test(test_sizes_and_durations_are_formatted),
		cmocka_unit_test(test_duration_format_round_trips),
		cmocka_unit_test(test_yaml_output_quotes_ambiguous_scalars),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
