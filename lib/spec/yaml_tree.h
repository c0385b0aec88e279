/* A YAML file as a tree of nodes with their lines and columns, for good error messages. Pure. */
#pragma once

#include <stddef.h>
#include <yaml.h>

#include "lib/base/err.h"

struct yaml_tree {
	yaml_document_t document;
	const char *path; /* for errors */
};

/* Reads one document, which may be empty and need not be trusted: see LIMIT_YAML_*. -EINVAL, status 65, with line and
 * column. Call yaml_tree_free() after success. */
int yaml_tree_read(struct yaml_tree *t, const char *path, const char *text, size_t len, struct err *err);
void yaml_tree_free(struct yaml_tree *t);
/* Returns NULL if the document is empty. */
const yaml_node_t *yaml_tree_root(struct yaml_tree *t);
/* Sets err to "FILE:LINE:COLUMN: ..." with status 65; returns -EINVAL. */
int yaml_tree_fail_at(const struct yaml_tree *t, const yaml_node_t *at, struct err *err, const char *fmt, ...)
	__attribute__((format(printf, 4, 5)));
/* Returns the text of a scalar node, or NULL if it is not one. */
const char *yaml_tree_scalar(const yaml_node_t *node);
/* Returns whether the key has no value. */
bool yaml_tree_is_null(const yaml_node_t *node);
/* Returns the i-th KEY: VALUE of a mapping, or the i-th item of a list. False: there are no more. */
bool yaml_tree_mapping_pair(struct yaml_tree *t, const yaml_node_t *map, size_t i, const yaml_node_t **ret_key,
			    const yaml_node_t **ret_value);
bool yaml_tree_list_item(struct yaml_tree *t, const yaml_node_t *list, size_t i, const yaml_node_t **ret);
