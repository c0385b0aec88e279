#include "clusterctl/describe.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>
#include <time.h>

#include "clusterctl/text_wrap.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/units.h"
#include "lib/pb/pb.h"

#define EARLIEST_DATE_MS 500000000000ull /* in 1985; smaller numbers are durations */
#define TABLE_WIDTH_MAX 120
#define INDENT 2
#define IS_AMONG(text, ...)                                                                                            \
	pb_strings_contain((char *const *)(const char *const[]){__VA_ARGS__},                                          \
			   sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *), text)

enum unit { UNIT_RATE, UNIT_BYTES, UNIT_MS, UNIT_US, UNIT_NS, UNIT_S, UNIT_NONE };

static const char *const suffixes[] = {"_bytes_per_s", "_bytes", "_ms", "_us", "_ns", "_s", ""};

/* ---- labels */

static enum unit unit_of_key(const char *key)
{
	size_t len = strlen(key);
	enum unit u = 0;

	while (len < strlen(suffixes[u]) || strcmp(key + len - strlen(suffixes[u]), suffixes[u]) != 0)
		u++;
	return u;
}

static void append_label_token(struct buf *label, const char *token)
{
	static const char *const spellings[] = {"CA",  "CPU", "CPUs", "DNS",  "GC",   "HA",    "ID",   "IP",  "MAC",
						"MFA", "MTU", "OIDC", "OK",   "PAM",  "QEMU",  "RPO",  "RTO", "SHA256",
						"SSH", "TLS", "URL",  "URLs", "UUID", "vCPUs", "VLAN", "VNC"};
	int initial = label->len ? token[0] : toupper((unsigned char)token[0]);

	buf_printf(label, "%s", label->len ? " " : "");
	for (size_t i = 0; i < ARRAY_SIZE(spellings); i++)
		if (strcasecmp(token, spellings[i]) == 0) {
			buf_printf(label, "%s", spellings[i]);
			return;
		}
	buf_printf(label, "%c%s", initial, token + 1);
}

/* Owner: caller. */
static char *label_of_key(const char *key)
{
	_cleanup_free_ char *tokens = str_printf("%.*s", (int)(strlen(key) - strlen(suffixes[unit_of_key(key)])), key);
	struct buf label = {0};
	char *rest = NULL;

	for (char *token = strtok_r(tokens, "_", &rest); token; token = strtok_r(NULL, "_", &rest))
		append_label_token(&label, token);
	char *printable = text_escape_controls(buf_str(&label), false);
	buf_free(&label);
	return printable;
}

/* ---- values */

char *describe_time(uint64_t ms, uint64_t now_ms)
{
	uint64_t s = (ms > now_ms ? ms - now_ms : now_ms - ms) / 1000;
	_cleanup_free_ char *distance = s < 120		? str_printf("%" PRIu64 " s", s)
					: s < 2 * 3600	? str_printf("%" PRIu64 " min", s / 60)
					: s < 2 * 86400 ? str_printf("%" PRIu64 " h", s / 3600)
							: str_printf("%" PRIu64 " days", s / 86400);
	char date[32] = "";
	struct tm tm;

	if (localtime_r(&(time_t){(time_t)(ms / 1000)}, &tm))
		strftime(date, sizeof(date), "%Y-%m-%d %H:%M", &tm);
	return str_printf(ms > now_ms ? "%s (in %s)" : "%s (%s ago)", date, distance);
}

static char *format_number(enum unit unit, json_int_t value, uint64_t now_ms)
{
	uint64_t n = (uint64_t)value;
	_cleanup_free_ char *bytes = units_format_bytes(n);

	switch (value < 0 ? UNIT_NONE : unit) {
	case UNIT_RATE:
		return str_printf("%s/s", bytes);
	case UNIT_BYTES:
		return TAKE_PTR(bytes);
	case UNIT_MS:
		return n >= EARLIEST_DATE_MS ? describe_time(n, now_ms) : n ? units_format_ms(n) : str_dup("-");
	case UNIT_US:
		return units_format_ms(n / 1000);
	case UNIT_NS:
		return units_format_ms(n / 1000000);
	case UNIT_S:
		return units_format_seconds(n);
	default:
		return str_printf("%lld", (long long)value);
	}
}

/* Returns a value without objects in it as text. Items that are phrases get a line each, if `lines` allows several.
 * Owner: caller. */
static char *format_value(const char *key, json_t *value, bool lines, uint64_t now_ms)
{
	const char *separator = ", ";
	struct buf list = {0};
	json_t *item;
	size_t i;

	if (json_is_string(value))
		return text_escape_controls(json_string_value(value), lines);
	if (json_is_integer(value))
		return format_number(unit_of_key(key), json_integer_value(value), now_ms);
	if (json_is_real(value))
		return str_printf("%.2f", json_real_value(value));
	if (json_is_boolean(value))
		return str_dup(json_is_true(value) ? "yes" : "no");
	json_array_foreach (value, i, item)
		if (lines && strchr(json_string_value(item) ?: "", ' '))
			separator = "\n";
	json_array_foreach (value, i, item) {
		_cleanup_free_ char *text = format_value(key, item, false, now_ms);

		buf_printf(&list, "%s%s", i ? separator : "", text);
	}
	return (char *)buf_str(&list);
}

static bool is_shown(const char *key, json_t *value)
{
	const char *inner_key;
	json_t *inner;

	/* Other fields have the same as words or names. */
	if (IS_AMONG(key, "reason_codes", "why", "node_id", "project_id", "domain_uuid", "cluster_uuid", "sha256_bytes",
		     "pem", "sequence", "tag"))
		return false;
	json_object_foreach (value, inner_key, inner)
		if (is_shown(inner_key, inner))
			return true;
	/* Here "no" and 0 are news. */
	if (json_is_false(value) || (json_is_number(value) && json_number_value(value) == 0))
		return IS_AMONG(key, "ok", "shared", "agent_connected", "link", "domains", "free", "memory_free_bytes");
	return json_is_true(value) || json_is_number(value) || json_string_length(value) || json_array_size(value);
}

static bool has_objects(json_t *value)
{
	return json_is_object(value) || json_is_object(json_array_get(value, 0));
}

/* ---- layout */

struct layout {
	struct buf *out;
	uint64_t now_ms;
	int indent;
};

static int width_of(const char *text)
{
	return (int)text_count_chars(text, strlen(text));
}

/* Returns the width of each column by its key, or NULL if the rows make no narrow table. New reference. */
static json_t *measure_columns(struct layout l, json_t *rows)
{
	json_t *columns = json_object(), *row, *value;
	bool flat = true;
	int total = 0;
	const char *key;
	size_t i;

	json_array_foreach (rows, i, row)
		json_object_foreach (row, key, value)
			/* A pool may be full on all hosts. */
			if (is_shown(key, value) || strcmp(key, "free_bytes") == 0) {
				flat &= !has_objects(value);
				json_object_set_new(columns, key, json_integer(0));
			}
	json_object_foreach (columns, key, value) {
		_cleanup_free_ char *label = label_of_key(key);
		int width = width_of(label);

		json_array_foreach (rows, i, row) {
			_cleanup_free_ char *cell = format_value(key, json_object_get(row, key), false, l.now_ms);

			width = width_of(cell) > width ? width_of(cell) : width;
		}
		json_integer_set(value, width);
		total += width + INDENT;
	}
	if (flat && total <= TABLE_WIDTH_MAX)
		return columns;
	json_decref(columns);
	return NULL;
}

/* row NULL: the titles. */
static void append_row(struct layout l, json_t *columns, json_t *row)
{
	int blanks = l.indent;
	const char *key;
	json_t *width;

	json_object_foreach (columns, key, width) {
		_cleanup_free_ char *cell =
			row ? format_value(key, json_object_get(row, key), false, l.now_ms) : label_of_key(key);
		const char *shown = *cell ? cell : "-";

		buf_printf(l.out, "%*s%s", blanks, "", shown);
		blanks = (int)json_integer_value(width) - width_of(shown) + INDENT;
	}
	buf_printf(l.out, "\n");
}

static void append_field(struct layout l, const char *key, json_t *value, int label_width)
{
	_cleanup_free_ char *label = label_of_key(key), *text = format_value(key, value, true, l.now_ms);
	int blanks = label_width - width_of(label) + INDENT;
	char *rest = text;

	buf_printf(l.out, "%*s%s:", l.indent, "", label);
	for (char *line; (line = strsep(&rest, "\n")); blanks = l.indent + label_width + 1 + INDENT)
		buf_printf(l.out, "%*s%s\n", *line ? blanks : 0, "", line);
}

static void append_object(struct layout l, json_t *object);

static void append_section(struct layout l, const char *key, json_t *value)
{
	_cleanup_free_ char *label = label_of_key(key);
	json_t *columns = json_is_array(value) ? measure_columns(l, value) : NULL, *row;
	size_t i;

	buf_printf(l.out, "%*s%s:\n", l.indent, "", label);
	l.indent += INDENT;
	if (json_is_object(value))
		append_object(l, value);
	if (columns)
		append_row(l, columns, NULL);
	json_array_foreach (value, i, row) {
		if (columns) {
			append_row(l, columns, row);
		} else {
			buf_printf(l.out, "%s", i ? "\n" : "");
			append_object(l, row);
		}
	}
	json_decref(columns);
}

static void append_object(struct layout l, json_t *object)
{
	const char *key;
	json_t *value;
	int width = 0;

	json_object_foreach (object, key, value) {
		_cleanup_free_ char *label = label_of_key(key);

		if (is_shown(key, value) && !has_objects(value) && width_of(label) > width)
			width = width_of(label);
	}
	json_object_foreach (object, key, value)
		if (is_shown(key, value) && !has_objects(value))
			append_field(l, key, value, width);
	json_object_foreach (object, key, value)
		if (is_shown(key, value) && has_objects(value))
			append_section(l, key, value);
}

void describe_object(struct buf *out, json_t *object, uint64_t now_ms)
{
	append_object((struct layout){.out = out, .now_ms = now_ms}, object);
}

void describe_add_line(json_t *object, const char *label, const char *fmt, ...)
{
	_cleanup_free_ char *line = NULL;
	const char *before = json_string_value(json_object_get(object, label));
	va_list args;

	va_start(args, fmt);
	if (vasprintf(&line, fmt, args) < 0)
		abort();
	va_end(args);
	_cleanup_free_ char *printable = text_escape_controls(line, false);
	if (*line)
		json_object_set_new(object, label, json_sprintf("%s%s%s", before ?: "", before ? "\n" : "", printable));
}
