#include "clusterctl/output.h"

#include <errno.h>
#include <libsmartcols/libsmartcols.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "clusterctl/describe.h"
#include "clusterctl/text_wrap.h"
#include "lib/base/clock.h"
#include "lib/view/yaml_emit.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"

struct output_table {
	enum output_format format;
	const struct output_column *columns;
	size_t n_columns;
	struct output_column *own_columns; /* of a collected table */
	char **cells;			   /* row by row */
	size_t n_rows;
	json_t *json;
};

/* See output_collect_begin(). */
static struct output_collection {
	json_t *objects; /* NULL: nothing is being collected */
	struct output_table *table;
	const char *domain;
} collection;

int output_format_parse(const char *text, enum output_format *ret, struct err *err)
{
	static const char *const names[] = {"table", "json", "yaml", "name"};

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		if (strcmp(names[i], text) == 0) {
			*ret = (enum output_format)i;
			return 0;
		}
	}
	return err_set_status(err, EINVAL, STATUS(USAGE),
			      "invalid output format '%.40s': use table, json, yaml or name", text);
}

struct output_table *output_table_new(enum output_format format, const struct output_column *columns, size_t n_columns)
{
	struct output_table *t = mem_alloc(sizeof(*t));

	*t = (struct output_table){.format = format, .columns = columns, .n_columns = n_columns, .json = json_array()};
	return t;
}

void output_table_add_row(struct output_table *t, char *const *cells, json_t *item)
{
	t->cells = mem_realloc(t->cells, (t->n_rows + 1) * t->n_columns * sizeof(*t->cells));
	memcpy(t->cells + t->n_rows * t->n_columns, cells, t->n_columns * sizeof(*cells));
	t->n_rows++;
	json_array_append_new(t->json, item ?: json_null());
}

const char *output_table_row_name(const struct output_table *t, size_t row)
{
	return row < t->n_rows ? t->cells[row * t->n_columns] : NULL;
}

json_t *output_table_find_items(const struct output_table *t, const char *name)
{
	json_t *items = json_array();

	for (size_t i = 0; i < t->n_rows; i++)
		if (strcmp(t->cells[i * t->n_columns], name) == 0)
			json_array_append(items, json_array_get(t->json, i));
	return items;
}

static int print_json_or_yaml(enum output_format format, const json_t *json)
{
	if (format == OUTPUT_YAML)
		return yaml_emit(json, stdout);
	int rc = json_dumpf(json, stdout,
			    JSON_INDENT(2) | JSON_ENCODE_ANY | JSON_PRESERVE_ORDER | JSON_REAL_PRECISION(15));
	putchar('\n');
	return rc < 0 ? -EIO : 0;
}

size_t output_terminal_width(void)
{
	struct winsize size;

	return isatty(STDOUT_FILENO) && ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 ? size.ws_col : 0;
}

/* Returns the first columns, aligned, with a line for the titles and one for each row. Owner: caller. */
static char *align_table_columns(const struct output_table *t, size_t n_columns)
{
	struct libscols_table *scols = scols_new_table();
	char *text = NULL;

	/* Columns that do not fit are printed below each row instead. */
	scols_table_set_termforce(scols, SCOLS_TERMFORCE_NEVER);
	for (size_t i = 0; i < n_columns; i++)
		scols_table_new_column(scols, t->columns[i].title, 0, t->columns[i].right ? SCOLS_FL_RIGHT : 0);
	for (size_t row = 0; row < t->n_rows; row++) {
		struct libscols_line *line = scols_table_new_line(scols, NULL);
		for (size_t i = 0; i < n_columns; i++)
			scols_line_set_data(line, i, t->cells[row * t->n_columns + i]);
	}
	scols_print_table_to_string(scols, &text);
	scols_unref_table(scols);
	return text;
}

static bool table_fits_width(const char *text, size_t width)
{
	for (; *text != '\0'; text += strcspn(text, "\n"), text += *text == '\n')
		if (text_count_chars(text, strcspn(text, "\n")) > width)
			return false;
	return true;
}

/* Prints the cells that did not fit into the row. */
static void append_overflow_table_cells(struct buf *out, const struct output_table *t, size_t row, size_t from,
					size_t width)
{
	for (size_t i = from; i < t->n_columns; i++) {
		const char *cell = t->cells[row * t->n_columns + i];
		if (!cell || cell[0] == '\0' || strcmp(cell, "-") == 0)
			continue;
		_cleanup_free_ char *printable = text_escape_controls(cell, false);
		_cleanup_free_ char *line = str_printf("    %s:  %s\n", t->columns[i].title, printable);
		text_wrap(out, line, width);
	}
}

void output_table_to_string(const struct output_table *t, size_t width, struct buf *out)
{
	size_t n = t->n_columns;
	char *text;

	/* smartcols prints nothing for an empty table */
	for (size_t i = 0; t->n_rows == 0 && i < n; i++)
		buf_printf(out, "%s%s%s", i ? " " : "", t->columns[i].title, i + 1 == n ? "\n" : "");
	if (t->n_rows == 0)
		return;
	while (text = align_table_columns(t, n), width > 0 && n > 1 && !table_fits_width(text, width)) {
		free(text);
		n--;
	}
	const char *line = text;
	for (size_t row = 0; row <= t->n_rows; row++) {
		size_t len = strcspn(line, "\n");
		buf_printf(out, "%.*s\n", (int)len, line);
		line += len + (line[len] == '\n');
		if (row > 0)
			append_overflow_table_cells(out, t, row - 1, n, width);
	}
	free(text);
}

static int flush_stdout(int rc, struct err *err)
{
	bool broken = rc < 0 || fflush(stdout) != 0;

	/* The reader, such as head, may stop early. */
	if (broken && errno == EPIPE)
		return err_set_status(err, EPIPE, STATUS(FAILED), "%s", "");
	if (broken)
		return err_set_status(err, EIO, STATUS(FAILED), "cannot write the output: %s", strerror(errno));
	return 0;
}

void output_table_free(struct output_table *t)
{
	for (size_t i = 0; i < t->n_rows * t->n_columns; i++)
		free(t->cells[i]);
	free(t->cells);
	free(t->own_columns);
	json_decref(t->json);
	free(t);
}

void output_collect_begin(void)
{
	collection.objects = json_array();
}

void output_collect_set_domain(const char *name)
{
	collection.domain = name;
}

struct output_table *output_collect_end(json_t **ret_objects)
{
	struct output_table *t = collection.table;

	*ret_objects = collection.objects;
	collection = (struct output_collection){0};
	return t;
}

static bool table_needs_domain_column(const struct output_table *t)
{
	for (size_t i = 0; i < t->n_columns; i++)
		if (strcmp(t->columns[i].title, "Domain") == 0)
			return false;
	return collection.domain && t->format != OUTPUT_NAME && strcmp(t->columns[0].title, "Name") != 0;
}

/* All tables of a collection have the same columns. */
static int collect_table(struct output_table *t)
{
	size_t added = table_needs_domain_column(t), n = added + t->n_columns;
	_cleanup_free_ char **cells = mem_alloc(n * sizeof(*cells));

	if (!collection.table) {
		struct output_column *columns = mem_alloc(n * sizeof(*columns));

		columns[0] = (struct output_column){"Domain", .rows = t->columns[0].rows};
		memcpy(columns + added, t->columns, t->n_columns * sizeof(*columns));
		collection.table = output_table_new(t->format, columns, n);
		collection.table->own_columns = columns;
	}
	for (size_t row = 0; row < t->n_rows; row++) {
		json_t *item = json_incref(json_array_get(t->json, row));

		if (added && !json_object_get(item, "domain"))
			json_object_set_new(item, "domain", json_string(collection.domain));
		cells[0] = added ? str_dup(collection.domain) : NULL;
		memcpy(cells + added, t->cells + row * t->n_columns, t->n_columns * sizeof(*cells));
		output_table_add_row(collection.table, cells, item);
	}
	t->n_rows = 0;
	output_table_free(t);
	return 0;
}

int output_table_print_and_free(struct output_table *t, struct err *err)
{
	struct buf text = {0};
	int rc = 0;

	if (collection.objects)
		return collect_table(t);
	if (t->format == OUTPUT_NAME) {
		for (size_t i = 0; i < t->n_rows; i++)
			puts(t->cells[i * t->n_columns]);
	} else if (t->format != OUTPUT_TABLE) {
		rc = print_json_or_yaml(t->format, t->json);
	} else {
		output_table_to_string(t, output_terminal_width(), &text);
		fputs(buf_str(&text), stdout);
		buf_free(&text);
	}
	rc = flush_stdout(rc, err);
	if (rc == 0 && t->format == OUTPUT_TABLE && t->n_rows == 0)
		fprintf(stderr, "No %s.\n", t->columns[0].rows ?: "entries");
	output_table_free(t);
	return rc;
}

static void print_description(json_t *item)
{
	struct buf text = {0}, wrapped = {0};

	describe_object(&text, item, clock_wall_ms());
	text_wrap(&wrapped, buf_str(&text), output_terminal_width());
	fputs(buf_str(&wrapped), stdout);
	buf_free(&text);
	buf_free(&wrapped);
}

int output_print_object(enum output_format format, json_t *item, struct err *err)
{
	int rc = 0;

	if (!item)
		return err_set(err, EINVAL, "cannot print the answer: it contains text that is not UTF-8");
	if (collection.objects && (format == OUTPUT_JSON || format == OUTPUT_YAML))
		return json_array_append_new(collection.objects, item);
	if (format == OUTPUT_NAME) {
		const char *name = json_string_value(json_object_get(item, "name"));
		if (name)
			puts(name);
	} else if (format == OUTPUT_TABLE) {
		print_description(item);
	} else {
		rc = print_json_or_yaml(format, item);
	}
	json_decref(item);
	return flush_stdout(rc, err);
}

void output_print_streamed_object(enum output_format format, json_t *item)
{
	if (format == OUTPUT_YAML) {
		printf("---\n");
		output_print_object(OUTPUT_YAML, item, NULL);
		return;
	}
	json_dumpf(item, stdout, JSON_COMPACT | JSON_PRESERVE_ORDER | JSON_REAL_PRECISION(15));
	putchar('\n');
	json_decref(item);
}
