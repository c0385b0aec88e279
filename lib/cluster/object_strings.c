#include "lib/cluster/object_strings.h"

#include <errno.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define RULE(x) GANTRY__RULE_KIND__RULE_##x

static const struct {
	const char *name;
	Gantry__RuleKind kind;
} kinds[] = {
	{"apart", RULE(APART)}, {"together", RULE(TOGETHER)}, {"hosts", RULE(HOSTS)}, {"not-hosts", RULE(NOT_HOSTS)}};

const char *rule_affinity_kind_to_string(Gantry__RuleKind kind)
{
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (kinds[i].kind == kind)
			return kinds[i].name;
	return "?";
}

int rule_affinity_kind_parse(const char *name, Gantry__RuleKind *ret, struct err *err)
{
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
		if (strcmp(kinds[i].name, name) != 0)
			continue;
		*ret = kinds[i].kind;
		return 0;
	}
	return err_set_status(err, EINVAL, STATUS(USAGE),
			      "invalid kind of rule '%.40s': use apart, together, hosts or not-hosts", name);
}

int data_plane_mode_parse(const char *what, const char *text, Gantry__DataPlane *ret, struct err *err)
{
	if (strcmp(text, "secure") == 0)
		*ret = GANTRY__DATA_PLANE__DATA_PLANE_SECURE;
	else if (strcmp(text, "direct") == 0)
		*ret = GANTRY__DATA_PLANE__DATA_PLANE_DIRECT;
	else
		return err_set_status(err, EINVAL, STATUS(USAGE), "%s '%.40s' must be secure or direct", what, text);
	return 0;
}

int compression_mode_parse(const char *what, const char *text, Gantry__Compression *ret, struct err *err)
{
	if (strcmp(text, "off") == 0)
		*ret = GANTRY__COMPRESSION__COMPRESSION_OFF;
	else if (strcmp(text, "zstd") == 0)
		*ret = GANTRY__COMPRESSION__COMPRESSION_ZSTD;
	else if (strcmp(text, "auto") == 0)
		*ret = GANTRY__COMPRESSION__COMPRESSION_AUTO;
	else
		return err_set_status(err, EINVAL, STATUS(USAGE), "%s '%.40s' must be off, zstd or auto", what, text);
	return 0;
}

bool fence_param_is_secret(const char *key)
{
	static const char *const marks[] = {"pass",   "secret",	 "token",   "community", "private", "priv_",
					    "apikey", "api_key", "api-key", "_kg",	 "-kg"};

	for (size_t i = 0; i < ARRAY_SIZE(marks); i++)
		if (strcasestr(key, marks[i]) && !strstr(key, "script"))
			return true;
	return false;
}

char *strings_join_with_commas(char *const *strings, size_t n)
{
	struct buf text = {0};
	char *ret;

	for (size_t i = 0; i < n; i++)
		buf_printf(&text, "%s%s", i ? ", " : "", strings[i]);
	ret = str_dup(text.len ? buf_str(&text) : "");
	buf_free(&text);
	return ret;
}
