/* Reads keys and values, for all sections of the cluster file. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/cluster_file/cluster_file.h"
#include "clusterd/cluster_file/cluster_file_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/view/similar_name.h"

/* More than any object can have. They keep the work on a file in proportion to its size. */
#define KEY_BYTES_MAX (2 * LIMIT_NAME_CHARS)
#define VALUE_BYTES_MAX 65536

struct cluster_plan_place file_yaml_node_position(const yaml_node_t *at)
{
	return (struct cluster_plan_place){at->start_mark.line + 1, at->start_mark.column + 1};
}

int file_reject_unknown_yaml_name(struct file_reader *r, const yaml_node_t *at, const char *what, const char *name,
				  struct buf *names)
{
	_cleanup_free_ char *hint = similar_name_suggest_or_list(name, names);
	int rc = yaml_tree_fail_at(&r->tree, at, r->err, "%s '%.60s'%s%s", what, name, hint ? "; " : "",
				   hint ? hint : "");

	buf_free(names);
	return rc;
}

int file_check_yaml_sizes(struct file_reader *r)
{
	const yaml_node_t *key, *value;

	for (const yaml_node_t *node = r->tree.document.nodes.start; node < r->tree.document.nodes.top; node++) {
		if (yaml_tree_list_item(&r->tree, node, LIMIT_DOMAINS, &value))
			return yaml_tree_fail_at(&r->tree, value, r->err, "a list has at most %d items", LIMIT_DOMAINS);
		if (yaml_tree_mapping_pair(&r->tree, node, LIMIT_DOMAINS, &key, &value))
			return yaml_tree_fail_at(&r->tree, key, r->err, "a section has at most %d names",
						 LIMIT_DOMAINS);
		if (node->type == YAML_SCALAR_NODE && node->data.scalar.length > VALUE_BYTES_MAX)
			return yaml_tree_fail_at(&r->tree, node, r->err, "a value has at most %d bytes",
						 VALUE_BYTES_MAX);
	}
	return 0;
}

static int compare_yaml_keys(const void *a, const void *b)
{
	const yaml_node_t *x = *(const yaml_node_t *const *)a, *y = *(const yaml_node_t *const *)b;

	return strcmp(yaml_tree_scalar(x), yaml_tree_scalar(y)) ?: (x > y) - (x < y);
}

static int check_yaml_keys(struct file_reader *r, const yaml_node_t *node)
{
	size_t n = (size_t)(node->data.mapping.pairs.top - node->data.mapping.pairs.start);
	_cleanup_free_ const yaml_node_t **keys = mem_alloc((n + 1) * sizeof(*keys));
	const yaml_node_t *ignored;

	for (size_t i = 0; yaml_tree_mapping_pair(&r->tree, node, i, &keys[i], &ignored); i++)
		if (!yaml_tree_scalar(keys[i]) || keys[i]->data.scalar.length > KEY_BYTES_MAX)
			return yaml_tree_fail_at(&r->tree, keys[i], r->err, "expected a name");
	qsort(keys, n, sizeof(*keys), compare_yaml_keys);
	for (size_t i = 1; i < n; i++)
		if (strcmp(yaml_tree_scalar(keys[i - 1]), yaml_tree_scalar(keys[i])) == 0)
			return yaml_tree_fail_at(&r->tree, keys[i], r->err, "duplicate '%.60s', see line %zu",
						 yaml_tree_scalar(keys[i]), keys[i - 1]->start_mark.line + 1);
	return 0;
}

int file_next_yaml_key(struct file_reader *r, const yaml_node_t *node, size_t i, const char **ret_name,
		       const yaml_node_t **ret_key, const yaml_node_t **ret_value)
{
	if (yaml_tree_is_null(node))
		return 0;
	if (node->type != YAML_MAPPING_NODE)
		return yaml_tree_fail_at(&r->tree, node, r->err, "expected lines of 'NAME: VALUE'");
	if (i == 0 && check_yaml_keys(r, node) < 0)
		return -EINVAL;
	if (!yaml_tree_mapping_pair(&r->tree, node, i, ret_key, ret_value))
		return 0;
	*ret_name = yaml_tree_scalar(*ret_key);
	return 1;
}

bool file_has_yaml_key(struct file_reader *r, const yaml_node_t *node, const char *name)
{
	const yaml_node_t *key, *value;

	for (size_t i = 0; yaml_tree_mapping_pair(&r->tree, node, i, &key, &value); i++)
		if (strcmp(yaml_tree_scalar(key), name) == 0)
			return true;
	return false;
}

int file_read_yaml_section(struct file_reader *r, const yaml_node_t *node, const struct file_section *section,
			   void *into)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++) {
		const struct file_key *k = section->keys;
		while (k->name && strcmp(k->name, name) != 0)
			k++;
		if (!k->name) {
			_cleanup_free_ char *what = str_printf("%s has no", section->what);
			struct buf names = {0};
			for (k = section->keys; k->name; k++)
				buf_printf(&names, "%s\n", k->name);
			return file_reject_unknown_yaml_name(r, key, what, name, &names);
		}
		rc = k->read(r, into, value);
		if (rc < 0)
			return rc;
	}
	return rc;
}

int file_read_yaml_string(struct file_reader *r, const yaml_node_t *value, const char **ret)
{
	const char *text = yaml_tree_scalar(value);

	if (!text)
		return yaml_tree_fail_at(&r->tree, value, r->err, "expected a single value");
	*ret = text;
	return 0;
}

int file_read_yaml_bool(struct file_reader *r, const yaml_node_t *value, bool *ret)
{
	const char *text = yaml_tree_scalar(value);

	if (!text || (strcmp(text, "yes") != 0 && strcmp(text, "true") != 0 && strcmp(text, "no") != 0 &&
		      strcmp(text, "false") != 0))
		return yaml_tree_fail_at(&r->tree, value, r->err, "expected yes or no");
	*ret = text[0] == 'y' || text[0] == 't';
	return 0;
}

int file_read_yaml_string_list(struct file_reader *r, const yaml_node_t *value, char ***strings, size_t *n)
{
	const yaml_node_t *item;
	const char *text;
	int rc = 0;

	if (yaml_tree_is_null(value))
		return 0;
	if (value->type != YAML_SEQUENCE_NODE) {
		rc = file_read_yaml_string(r, value, &text);
		if (rc == 0)
			pb_string_append(strings, n, text);
		return rc;
	}
	for (size_t i = 0; rc == 0 && yaml_tree_list_item(&r->tree, value, i, &item); i++) {
		rc = file_read_yaml_string(r, item, &text);
		if (rc == 0)
			pb_string_append(strings, n, text);
	}
	return rc;
}

int file_read_yaml_list_as_csv(struct file_reader *r, const yaml_node_t *value, char **ret)
{
	struct buf text = {0};
	char **strings = NULL;
	size_t n = 0;
	int rc = file_read_yaml_string_list(r, value, &strings, &n);

	for (size_t i = 0; i < n; i++) {
		buf_printf(&text, "%s%s", i ? "," : "", strings[i]);
		free(strings[i]);
	}
	free(strings);
	if (rc == 0)
		*ret = str_dup(text.len ? buf_str(&text) : "");
	buf_free(&text);
	return rc;
}

/* Adds the place in the file to the caller's error. */
int file_read_yaml_secret(struct file_reader *r, const yaml_node_t *value, const char *of, const char *key,
			  const char *now, char **ret)
{
	_cleanup_free_ char *what = str_printf("%s, %s", of, key);
	struct err why = {0};
	const char *how;
	int rc = file_read_yaml_string(r, value, &how);

	if (rc < 0)
		return rc;
	if (strcmp(how, CLUSTER_FILE_KEPT) == 0) {
		if (!now)
			return yaml_tree_fail_at(&r->tree, value, r->err,
						 "%s has no '%.40s' to keep: use ask or file:/PATH", of, key);
		*ret = str_dup(now);
		return 0;
	}
	if (strcmp(how, CLUSTER_FILE_PROMPT) != 0 && strncmp(how, CLUSTER_FILE_FILE, strlen(CLUSTER_FILE_FILE)) != 0)
		return yaml_tree_fail_at(
			&r->tree, value, r->err,
			"'%.40s' is a password and must not be in this file: use kept (unchanged), ask or "
			"file:/PATH",
			key);
	if (r->file->secret(r->file->data, what, how, file_yaml_node_position(value), ret, &why) < 0)
		return yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	return 0;
}

int file_resolve_yaml_domain_name(struct file_reader *r, const yaml_node_t *at, const char *name,
				  const Gantry__Domain **ret)
{
	struct buf names = {0};

	for (size_t i = r->domains.n; i < r->now->n_domains; i++)
		hash_table_add(&r->domains, hash_string(r->now->domains[i]->spec->name))->position = i;
	HASH_TABLE_EACH_MATCH (e, &r->domains, hash_string(name)) {
		if (strcmp(r->now->domains[e->position]->spec->name, name) != 0)
			continue;
		*ret = r->now->domains[e->position];
		return 0;
	}
	for (size_t i = 0; i < r->now->n_domains; i++)
		buf_printf(&names, "%s\n", r->now->domains[i]->spec->name);
	return file_reject_unknown_yaml_name(r, at, "no domain", name, &names);
}

int file_resolve_yaml_host_name(struct file_reader *r, const yaml_node_t *at, const char *name,
				const Gantry__Host **ret)
{
	struct buf names = {0};

	for (size_t i = 0; i < r->now->n_hosts; i++) {
		if (strcmp(r->now->hosts[i]->name, name) != 0)
			continue;
		*ret = r->now->hosts[i];
		return 0;
	}
	for (size_t i = 0; i < r->now->n_hosts; i++)
		buf_printf(&names, "%s\n", r->now->hosts[i]->name);
	return file_reject_unknown_yaml_name(r, at, "no host", name, &names);
}
