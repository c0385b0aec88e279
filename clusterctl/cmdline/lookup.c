#include "clusterctl/cmdline/lookup.h"

#include <errno.h>
#include <string.h>

#include "clusterctl/xl_commands.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"

/* Finds the n-th word of a command's name; returns its length, or 0 if there is none. */
static size_t nth_token_of_cli_command(const struct command *command, size_t n, const char **ret)
{
	const char *p = command->name;

	for (; n > 0 && *p != '\0'; n--) {
		p += strcspn(p, " ");
		p += strspn(p, " ");
	}
	*ret = p;
	return strcspn(p, " ");
}

enum match { MATCH_NO, MATCH_PREFIX, MATCH_EXACT };

static enum match match_cli_command_token(const struct command *command, size_t n, const char *token)
{
	const char *have;
	size_t len = nth_token_of_cli_command(command, n, &have), want = strlen(token);

	if (len < want || want == 0 || strncmp(have, token, want) != 0)
		return MATCH_NO;
	return len == want ? MATCH_EXACT : MATCH_PREFIX;
}

/* Finds the one command whose word n matches, among those that share the first n words of `like` (NULL: among all).
 * Lists candidates if there are several or none. */
static const struct command *find_cli_command_by_token(const struct command *like, size_t n, const char *token,
						       struct buf *candidates)
{
	const struct command *found = NULL, *last = NULL;
	bool several = false;
	const char *have, *first_have;

	for (size_t i = 0; command_table_get_nth(i); i++) {
		const struct command *c = command_table_get_nth(i);
		if (like) {
			size_t len = nth_token_of_cli_command(like, 0, &first_have);
			if (nth_token_of_cli_command(c, 0, &have) != len || strncmp(have, first_have, len) != 0)
				continue;
		}
		enum match match = match_cli_command_token(c, n, token);
		if (match == MATCH_EXACT)
			return c;
		size_t len = nth_token_of_cli_command(c, n, &have);
		if (len == 0 || (match == MATCH_NO && !like))
			continue;
		bool same = last && nth_token_of_cli_command(last, n, &first_have) == len &&
			    strncmp(have, first_have, len) == 0;
		if (!same)
			buf_printf(candidates, "%s%.*s", candidates->len ? ", " : "", (int)len, have);
		if (match == MATCH_PREFIX) {
			several = several || (found && !same);
			found = found ? found : c;
		}
		last = c;
	}
	return several ? NULL : found;
}

/* Common longer forms of short words, and the abbreviations that xl's users type. */
static const char *resolve_command_alias(const char *token)
{
	if (strcmp(token, "l") == 0 || strcmp(token, "li") == 0)
		return "list";
	if (strcmp(token, "con") == 0)
		return "console";
	return strcmp(token, "volume") == 0 ? "vol" : token;
}

/* Returns the verb that other tools' "add" or "remove" stands for, or NULL. */
static const char *canonical_cli_verb(const char *verb)
{
	return strcmp(verb, "add") == 0 ? "create" : strcmp(verb, "remove") == 0 ? "delete" : NULL;
}

/* Finds a command by the name that Xen's users know. */
static int find_xl_command(const char *token, const struct command **ret, struct err *err)
{
	const char *here = xl_command_equivalent(token), *hint = xl_command_hint(token);

	for (size_t i = 0; here && command_table_get_nth(i); i++)
		if (strcmp(command_table_get_nth(i)->name, here) == 0) {
			*ret = command_table_get_nth(i);
			return 0;
		}
	for (size_t i = 0; !hint && command_table_get_nth(i); i++)
		if (str_is_typo_of(token, command_table_get_nth(i)->name))
			return err_set_status(err, EINVAL, STATUS(USAGE), "unknown command '%.40s'; did you mean '%s'?",
					      token, command_table_get_nth(i)->name);
	return err_set_status(err, EINVAL, STATUS(USAGE), "unknown command '%.40s'%s%s", token,
			      hint ? ": " : "; see 'clusterctl help'", hint ? hint : "");
}

int command_find_by_argv(const char *const *tokens, size_t n, const struct command **ret, size_t *ret_used,
			 struct err *err)
{
	struct buf candidates = {0};
	const struct command *first = find_cli_command_by_token(NULL, 0, resolve_command_alias(tokens[0]), &candidates),
			     *second;
	const char *second_name;
	int rc = 0;

	if (!first) {
		rc = candidates.len ? err_set_status(err, EINVAL, STATUS(USAGE), "'%.40s' is ambiguous: %s", tokens[0],
						     buf_str(&candidates))
				    : find_xl_command(tokens[0], ret, err);
		*ret_used = rc == 0 ? 1 : *ret_used;
		buf_free(&candidates);
		return rc;
	}
	buf_free(&candidates);
	if (nth_token_of_cli_command(first, 1, &second_name) == 0) {
		*ret = first;
		*ret_used = 1;
		return 0;
	}
	const char *group;
	int group_len = (int)nth_token_of_cli_command(first, 0, &group);
	second = find_cli_command_by_token(first, 1, n > 1 ? tokens[1] : "", &candidates);
	if (!second && n > 1 && canonical_cli_verb(tokens[1])) {
		buf_free(&candidates);
		second = find_cli_command_by_token(first, 1, canonical_cli_verb(tokens[1]), &candidates);
	}
	if (!second && n > 1)
		rc = err_set_status(err, EINVAL, STATUS(USAGE), "unknown command '%.*s %.40s'; use one of: %s",
				    group_len, group, tokens[1], buf_str(&candidates));
	else if (!second)
		rc = err_set_status(err, EINVAL, STATUS(USAGE), "'%.*s' needs one of: %s", group_len, group,
				    buf_str(&candidates));
	buf_free(&candidates);
	if (rc < 0)
		return rc;
	*ret = second;
	*ret_used = 2;
	return 0;
}
