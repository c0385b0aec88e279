#include "lib/spec/yaml_tree.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/limits.h"
#include "proto/model.pb-c.h"

#define BAD_DATA GANTRY__STATUS__STATUS_BAD_DATA
#define TOO_DEEP "nested more than %d levels deep, which is the limit"

static int fail_yaml_syntax(const yaml_parser_t *parser, const char *path, struct err *err)
{
	/* The parser has no line for bytes that are not UTF-8. */
	if (parser->error == YAML_READER_ERROR)
		return err_set_status(err, EINVAL, BAD_DATA, "%s: invalid YAML: %s (byte %zu)", path, parser->problem,
				      parser->problem_offset);
	return err_set_status(err, EINVAL, BAD_DATA, "%s:%zu:%zu: invalid YAML: %s%s%s", path,
			      parser->problem_mark.line + 1, parser->problem_mark.column + 1,
			      parser->problem ? parser->problem : "it cannot be read", parser->context ? " " : "",
			      parser->context ? parser->context : "");
}

/* Checks the limits that have to hold before a tree is built. Errors of syntax are left to the parser. */
static int check_yaml_tokens(const char *path, const char *text, size_t len, struct err *err)
{
	int flow = 0, anchors = 0, rc = 0;
	yaml_token_type_t type = YAML_NO_TOKEN;
	yaml_parser_t scanner;
	yaml_token_t token;

	if (!yaml_parser_initialize(&scanner))
		return err_set(err, ENOMEM, "%s: not enough memory to read it", path);
	yaml_parser_set_input_string(&scanner, (const unsigned char *)text, len);
	while (rc == 0 && type != YAML_STREAM_END_TOKEN && yaml_parser_scan(&scanner, &token)) {
		const struct yaml_tree t = {.path = path};
		const yaml_node_t at = {.start_mark = token.start_mark};

		type = token.type;
		flow += type == YAML_FLOW_SEQUENCE_START_TOKEN || type == YAML_FLOW_MAPPING_START_TOKEN;
		flow -= flow && (type == YAML_FLOW_SEQUENCE_END_TOKEN || type == YAML_FLOW_MAPPING_END_TOKEN);
		if (flow > LIMIT_YAML_DEPTH)
			rc = yaml_tree_fail_at(&t, &at, err, TOO_DEEP, LIMIT_YAML_DEPTH);
		else if (type == YAML_ANCHOR_TOKEN && ++anchors > LIMIT_YAML_ANCHORS)
			rc = yaml_tree_fail_at(&t, &at, err, "more than %d anchors, which is the limit",
					       LIMIT_YAML_ANCHORS);
		else if (type == YAML_TAG_DIRECTIVE_TOKEN)
			rc = yaml_tree_fail_at(&t, &at, err, "%%TAG is not supported: remove it");
		yaml_token_delete(&token);
	}
	yaml_parser_delete(&scanner);
	return rc;
}

/* Visits a node as often as a reader would: once for each alias. */
static int check_yaml_expansion(struct yaml_tree *t, const yaml_node_t *node, int depth, size_t *bytes, struct err *err)
{
	const yaml_node_t *key, *value;
	int rc = 0;

	*bytes += 1 + (node->type == YAML_SCALAR_NODE ? node->data.scalar.length : 0);
	if (depth > LIMIT_YAML_DEPTH)
		return yaml_tree_fail_at(t, node, err, TOO_DEEP, LIMIT_YAML_DEPTH);
	if (*bytes > LIMIT_YAML_EXPANDED_BYTES)
		return yaml_tree_fail_at(t, node, err,
					 "with its aliases the text has more than %u bytes, which is the limit",
					 LIMIT_YAML_EXPANDED_BYTES);
	for (size_t i = 0; rc == 0 && yaml_tree_list_item(t, node, i, &value); i++)
		rc = check_yaml_expansion(t, value, depth + 1, bytes, err);
	for (size_t i = 0; rc == 0 && yaml_tree_mapping_pair(t, node, i, &key, &value); i++)
		rc = check_yaml_expansion(t, key, depth + 1, bytes, err)
			     ?: check_yaml_expansion(t, value, depth + 1, bytes, err);
	return rc;
}

int yaml_tree_read(struct yaml_tree *t, const char *path, const char *text, size_t len, struct err *err)
{
	yaml_document_t second;
	yaml_parser_t parser;
	int rc = check_yaml_tokens(path, text, len, err);

	if (rc < 0)
		return rc;
	if (!yaml_parser_initialize(&parser))
		return err_set(err, ENOMEM, "%s: not enough memory to read it", path);
	yaml_parser_set_input_string(&parser, (const unsigned char *)text, len);
	t->path = path;
	if (!yaml_parser_load(&parser, &t->document)) {
		rc = fail_yaml_syntax(&parser, path, err);
	} else if (yaml_tree_root(t)) {
		if (!yaml_parser_load(&parser, &second)) {
			rc = fail_yaml_syntax(&parser, path, err);
		} else {
			const yaml_node_t *root = yaml_document_get_root_node(&second);
			if (root)
				rc = yaml_tree_fail_at(t, root, err,
						       "a second document begins here; only one is allowed");
			yaml_document_delete(&second);
		}
		if (rc == 0)
			rc = check_yaml_expansion(t, yaml_tree_root(t), 0, &(size_t){0}, err);
		if (rc < 0)
			yaml_tree_free(t);
	}
	yaml_parser_delete(&parser);
	return rc;
}

void yaml_tree_free(struct yaml_tree *t)
{
	yaml_document_delete(&t->document);
}

const yaml_node_t *yaml_tree_root(struct yaml_tree *t)
{
	return yaml_document_get_root_node(&t->document);
}

int yaml_tree_fail_at(const struct yaml_tree *t, const yaml_node_t *at, struct err *err, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	return err_set_status(err, EINVAL, BAD_DATA, "%s:%zu:%zu: %s", t->path, at->start_mark.line + 1,
			      at->start_mark.column + 1, text);
}

const char *yaml_tree_scalar(const yaml_node_t *node)
{
	const char *text = node->type == YAML_SCALAR_NODE ? (const char *)node->data.scalar.value : NULL;

	return text && strlen(text) == node->data.scalar.length ? text : NULL;
}

bool yaml_tree_is_null(const yaml_node_t *node)
{
	const char *text = yaml_tree_scalar(node);

	return text && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
	       (text[0] == '\0' || strcmp(text, "null") == 0 || strcmp(text, "~") == 0);
}

bool yaml_tree_mapping_pair(struct yaml_tree *t, const yaml_node_t *map, size_t i, const yaml_node_t **ret_key,
			    const yaml_node_t **ret_value)
{
	const yaml_node_pair_t *pair;

	if (map->type != YAML_MAPPING_NODE ||
	    i >= (size_t)(map->data.mapping.pairs.top - map->data.mapping.pairs.start))
		return false;
	pair = map->data.mapping.pairs.start + i;
	*ret_key = yaml_document_get_node(&t->document, pair->key);
	*ret_value = yaml_document_get_node(&t->document, pair->value);
	return true;
}

bool yaml_tree_list_item(struct yaml_tree *t, const yaml_node_t *list, size_t i, const yaml_node_t **ret)
{
	if (list->type != YAML_SEQUENCE_NODE ||
	    i >= (size_t)(list->data.sequence.items.top - list->data.sequence.items.start))
		return false;
	*ret = yaml_document_get_node(&t->document, list->data.sequence.items.start[i]);
	return true;
}
