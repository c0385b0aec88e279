#include "lib/view/similar_name.h"

#include <string.h>
#include <strings.h>

#include "lib/base/cleanup.h"

#define SUGGESTIONS_MAX 3
#define LIST_MAX 240 /* all names are listed if they have at most this many characters */
#define PREFIX_MIN 2 /* shorter names are too similar to each other */

/* Ways in which a name can match: exactly; except for case; except for one typing error; as a prefix of the other. */
enum name_match { MATCH_EXACT, MATCH_IGNORE_CASE, MATCH_ONE_TYPO, MATCH_PREFIX, N_MATCH_KINDS };

static bool is_similar_name(const char *a, const char *b, enum name_match how)
{
	size_t shorter = strlen(a) < strlen(b) ? strlen(a) : strlen(b);

	switch (how) {
	case MATCH_EXACT:
		return strcmp(a, b) == 0;
	case MATCH_IGNORE_CASE:
		return strcasecmp(a, b) == 0;
	case MATCH_ONE_TYPO:
		return str_is_typo_of(a, b);
	default:
		return shorter >= PREFIX_MIN && strncasecmp(a, b, shorter) == 0;
	}
}

/* Returns how many names match. The first ones are listed in `found`. */
static size_t find_matching_names(const char *name, struct buf *names, enum name_match how, struct buf *found)
{
	_cleanup_free_ char *all = str_dup(buf_str(names));
	char *rest = all;
	size_t n = 0;

	for (char *one; (one = strsep(&rest, "\n"));) {
		if (*one == '\0' || !is_similar_name(one, name, how))
			continue;
		if (n++ < SUGGESTIONS_MAX && found)
			buf_printf(found, "%s'%s'", found->len ? " or " : "", one);
	}
	return n;
}

static size_t find_similar_names(const char *name, struct buf *names, struct buf *found)
{
	size_t n = 0;

	for (enum name_match how = MATCH_IGNORE_CASE; n == 0 && how < N_MATCH_KINDS; how++)
		n = find_matching_names(name, names, how, found);
	return n;
}

static char *hint_existing_names(struct buf *names)
{
	_cleanup_free_ char *all = str_dup(buf_str(names));
	struct buf text = {0};
	char *rest = all, *ret;

	for (char *one; (one = strsep(&rest, "\n"));)
		if (*one != '\0')
			buf_printf(&text, "%s%s", text.len ? ", " : "there are: ", one);
	ret = text.len > 0 && text.len <= LIST_MAX ? str_dup(buf_str(&text)) : NULL;
	buf_free(&text);
	return ret;
}

bool similar_name_is_listed(const char *name, struct buf *names)
{
	return find_matching_names(name, names, MATCH_EXACT, NULL) > 0;
}

char *similar_name_suggest(const char *name, struct buf *names)
{
	struct buf found = {0};
	size_t n = find_similar_names(name, names, &found);
	char *hint = n > 0 && n <= SUGGESTIONS_MAX ? str_printf("did you mean %s?", buf_str(&found)) : NULL;

	buf_free(&found);
	return hint;
}

char *similar_name_suggest_or_list(const char *name, struct buf *names)
{
	return similar_name_suggest(name, names) ?: hint_existing_names(names);
}
