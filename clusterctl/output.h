/* clusterctl's output on stdout: tables for people; JSON, YAML or names for programs. The output takes over the cells
 * and JSON values that it gets. */
#pragma once

#include <jansson.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

enum output_format { OUTPUT_TABLE, OUTPUT_JSON, OUTPUT_YAML, OUTPUT_NAME };

struct output_column {
	const char *title;
	bool right;	  /* aligned to the right: numbers */
	const char *rows; /* of the first column: what the rows are, such as "pools", for the note on an empty table */
};

struct output_table;

/* Parses "table", "json", "yaml" or "name". -EINVAL: any other text. */
int output_format_parse(const char *text, enum output_format *ret, struct err *err);
struct output_table *output_table_new(enum output_format format, const struct output_column *columns, size_t n_columns);
/* Adds a row, and takes its strings and item over. cells: one heap string per column (OUTPUT_NAME prints the first);
 * item: the object for JSON and YAML */
void output_table_add_row(struct output_table *t, char *const *cells, json_t *item);
/* Returns the first cell of a row, or NULL after the last row. Borrowed. */
const char *output_table_row_name(const struct output_table *t, size_t row);
/* Returns an array with the items of the rows whose first cell is `name`. New reference. */
json_t *output_table_find_items(const struct output_table *t, const char *name);
/* Returns the table as shown on a terminal of this width (0: unlimited). Columns that do not fit follow below each row.
 */
void output_table_to_string(const struct output_table *t, size_t width, struct buf *out);
/* Returns the width of the terminal in characters; 0 if stdout is not a terminal. */
size_t output_terminal_width(void);
/* Frees the table without printing it. */
void output_table_free(struct output_table *t);
/* Prints and frees the table. An empty one gets a note on stderr, which no script takes for a row.
 * -EPIPE: nobody reads stdout any more; -EIO: it cannot be written. */
int output_table_print_and_free(struct output_table *t, struct err *err);
/* Prints one object: for people (describe.h) with OUTPUT_TABLE, only its "name" for OUTPUT_NAME. Takes over
 * item. -EINVAL: item is NULL, as for a text that is not UTF-8. Also fails like output_table_print_and_free(). */
int output_print_object(enum output_format format, json_t *item, struct err *err);
/* Prints one of several successive objects, as a line for OUTPUT_JSON, so that readers can process it immediately, and
 * as a document for OUTPUT_YAML. Takes over item. */
void output_print_streamed_object(enum output_format format, json_t *item);

/* Until output_collect_end(), tables, and objects for JSON or YAML, are collected instead of printed. */
void output_collect_begin(void);
/* Says which domain the next tables are about. Those that do not name it get a column for it. Borrows the name. */
void output_collect_set_domain(const char *name);
/* Returns the rows of all collected tables as one table, or NULL, and an array of the objects. Owner of both: caller.
 */
struct output_table *output_collect_end(json_t **ret_objects);
