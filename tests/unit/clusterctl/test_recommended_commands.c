/* Each 'clusterctl ...' that a message or a help text recommends exists, and has the options that it is given. */
#include <ctype.h>
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "clusterctl/cmdline/lookup.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"

#define PROGRAM "clusterctl "

static unsigned n_checked, n_invalid;

/* line: what follows the program's name. A command whose name is filled in at run time passes. */
static bool is_valid_command_line(const char *line)
{
	_cleanup_free_ char *copy = str_dup(line);
	struct invocation inv = {0};
	const char *tokens[32] = {"", ""};
	size_t n = 0;

	for (char *t = strtok(copy, " "); t && n < ARRAY_SIZE(tokens); t = strtok(NULL, " "))
		tokens[n++] = t;
	if (!islower(*tokens[0]) || strchr(tokens[0], '%'))
		return true;
	if (lookup_command(tokens, *tokens[1] == '%' ? 1 : n, &inv, NULL) < 0)
		return *tokens[1] == '%' && *inv.noun.text;
	for (size_t i = 1; i < n; i++)
		if (strncmp(tokens[i], "--", 2) == 0 && islower(tokens[i][2]) &&
		    !command_match_option(inv.command, tokens[i]))
			return false;
	return true;
}

/* Joins string literals that continue on the next line. */
static void join_literals(char *text)
{
	char *to = text;

	while (*text) {
		size_t gap = *text == '"' ? strspn(text + 1, " \t\n\\") : 0;

		if (gap && text[gap + 1] == '"' && memchr(text, '\n', gap + 1))
			text += gap + 2;
		else
			*to++ = *text++;
	}
	*to = '\0';
}

static int check_source_file(const char *path, const struct stat *st, int type)
{
	const char *suffix = strrchr(path, '.') ?: "";
	struct buf source = {0};

	if (type != FTW_F || (strcmp(suffix, ".c") != 0 && strcmp(suffix, ".h") != 0))
		return 0;
	assert_int_equal(atomic_file_read(path, 1 << 20, &source, NULL), 0);
	_cleanup_free_ char *text = str_dup(buf_str(&source));

	buf_free(&source);
	join_literals(text);
	for (const char *at = text; (at = strstr(at + 1, PROGRAM));) {
		const char *rest = at + strlen(PROGRAM);
		_cleanup_free_ char *line = str_printf("%.*s", (int)strcspn(rest, "'\"\\\n|;"), rest);

		/* Only the remedy of a finding may be a command without quotes. */
		if (at[-1] != '\'' && !(at[-1] == '"' && strstr(path, "/lib/view/")))
			continue;
		n_checked++;
		if (!is_valid_command_line(line)) {
			print_error("%s: no such command or option: " PROGRAM "%s\n", path, line);
			n_invalid++;
		}
	}
	return 0;
}

static void test_unknown_commands_and_options_are_detected(void **state)
{
	assert_true(is_valid_command_line("fence confirm %s --yes"));
	assert_true(is_valid_command_line("host %s %s"));
	assert_false(is_valid_command_line("frobnicate %s"));
	assert_false(is_valid_command_line("host frobnicate %s"));
	assert_false(is_valid_command_line("fence confirm %s --frobnicate"));
}

static void test_messages_recommend_only_existing_commands_and_options(void **state)
{
	static const char *const directories[] = {"agent",	"api/httpd", "clusterctl", "clusterd", "fencing",
						  "hypervisor", "lib",	     "migrate",	   "storage"};

	for (size_t i = 0; i < ARRAY_SIZE(directories); i++) {
		_cleanup_free_ char *path = str_printf(SOURCE_ROOT "/%s", directories[i]);

		assert_int_equal(ftw(path, check_source_file, 8), 0);
	}
	assert_true(n_checked > 500);
	assert_int_equal(n_invalid, 0);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_unknown_commands_and_options_are_detected),
		cmocka_unit_test(test_messages_recommend_only_existing_commands_and_options),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
