#include "api/httpd/item_filter.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"

static bool parse_decimal_query_value(const char *text, uint64_t *ret)
{
	return str_parse_number(&text, ret) && *text == '\0';
}

static bool rest_collection_has_numeric_ids(const struct item_filter *f)
{
	return strcmp(f->keys[0], "id") == 0;
}

int item_filter_from_http_request(struct item_filter *f, const char *const *keys, char *const *names, size_t n_names,
				  const struct item_query *query, struct err *err)
{
	uint64_t number;

	*f = (struct item_filter){.keys = keys,
				  .sorted = *query->after || *query->limit || *query->order,
				  .descending = strcmp(query->order, "desc") == 0};
	if (n_names > 0)
		f->name = n_names > 1 ? str_printf("%s/%s", names[0], names[1]) : str_dup(names[0]);
	f->fields = *query->fields ? str_dup(query->fields) : NULL;
	f->after = *query->after ? str_dup(query->after) : NULL;
	if (*query->limit && (!parse_decimal_query_value(query->limit, &f->limit) || !f->limit))
		return err_set_status(err, EINVAL, STATUS(USAGE), "limit must be a number above 0, not '%.40s'",
				      query->limit);
	if (*query->order && !f->descending && strcmp(query->order, "asc") != 0)
		return err_set_status(err, EINVAL, STATUS(USAGE), "order must be asc or desc, not '%.40s'",
				      query->order);
	if (f->after && rest_collection_has_numeric_ids(f) && !parse_decimal_query_value(f->after, &number))
		return err_set_status(err, EINVAL, STATUS(USAGE), "after must be an id, not '%.40s'", f->after);
	return 0;
}

void item_filter_free_api_query(struct item_filter *f)
{
	free(f->name);
	free(f->fields);
	free(f->after);
	*f = (struct item_filter){0};
}

/* Owner: caller. */
static char *api_object_field_to_string(const json_t *item, const char *key)
{
	const json_t *value = json_object_get(item, key);

	if (strcmp(key, "pool/name") == 0)
		return str_printf("%s/%s", json_string_value(json_object_get(item, "pool")),
				  json_string_value(json_object_get(item, "name")));
	return json_is_integer(value) ? str_printf("%lld", (long long)json_integer_value(value))
				      : str_dup(json_is_string(value) ? json_string_value(value) : "");
}

static bool api_object_matches_name(const struct item_filter *f, const json_t *item, const char *name)
{
	for (size_t i = 0; i < 3 && f->keys[i]; i++) {
		_cleanup_free_ char *text = api_object_field_to_string(item, f->keys[i]);

		if (strcmp(text, name) == 0)
			return true;
	}
	return false;
}

static bool is_json_field_requested(const char *fields, const char *key)
{
	size_t len = strlen(key);

	for (const char *p = fields; p; p = strchr(p, ',')) {
		p += *p == ',';
		if (strncmp(p, key, len) == 0 && (p[len] == ',' || p[len] == '\0'))
			return true;
	}
	return false;
}

/* A new reference. */
static json_t *select_requested_json_fields(const struct item_filter *f, json_t *item)
{
	json_t *out, *value;
	const char *key;

	if (!f->fields)
		return json_incref(item);
	out = json_object();
	json_object_foreach (item, key, value)
		if (is_json_field_requested(f->fields, key))
			json_object_set(out, key, value);
	return out;
}

/* An empty list has no fields to compare with. */
static int check_fields_query_param(const struct item_filter *f, const json_t *list, struct err *err)
{
	for (const char *p = f->fields; p && json_array_size(list) > 0; p = strchr(p, ',')) {
		p += *p == ',';
		int len = (int)strcspn(p, ",");
		_cleanup_free_ char *field = str_printf("%.*s", len, p);
		size_t i = 0;

		while (i < json_array_size(list) && !json_object_get(json_array_get(list, i), field))
			i++;
		if (i == json_array_size(list))
			return err_set_status(err, EINVAL, STATUS(USAGE),
					      "there is no field '%.60s'; leave out 'fields' to see all of them",
					      field);
	}
	return 0;
}

static json_t *find_api_object_by_name(const struct item_filter *f, json_t *list, struct err *err)
{
	json_t *item;
	size_t i;

	json_array_foreach (list, i, item)
		if (api_object_matches_name(f, item, f->name))
			return select_requested_json_fields(f, item);
	err_set_status(err, ENOENT, STATUS(NO_SUCH), "there is no '%.200s'", f->name);
	return NULL;
}

struct entry {
	char *key;
	json_t *item;
};

static int compare_api_pagination_keys(const struct item_filter *f, const char *a, const char *b)
{
	uint64_t x = rest_collection_has_numeric_ids(f) ? strtoull(a, NULL, 10) : 0,
		 y = rest_collection_has_numeric_ids(f) ? strtoull(b, NULL, 10) : 0;
	int order = rest_collection_has_numeric_ids(f) ? (x > y) - (x < y) : strcmp(a, b);

	return f->descending ? -order : order;
}

static int compare_api_objects_by_key(const void *a, const void *b, void *f)
{
	return compare_api_pagination_keys(f, ((const struct entry *)a)->key, ((const struct entry *)b)->key);
}

static json_t *paginate_api_objects(const struct item_filter *f, json_t *list)
{
	size_t n = json_array_size(list);
	_cleanup_free_ struct entry *entries = mem_alloc((n + 1) * sizeof(*entries));
	json_t *out = json_array();

	for (size_t i = 0; i < n; i++) {
		entries[i].item = json_array_get(list, i);
		entries[i].key = f->sorted ? api_object_field_to_string(entries[i].item, f->keys[0]) : NULL;
	}
	if (f->sorted)
		qsort_r(entries, n, sizeof(*entries), compare_api_objects_by_key, (void *)f);
	for (size_t i = 0; i < n; i++) {
		if ((!f->limit || json_array_size(out) < f->limit) &&
		    (!f->after || compare_api_pagination_keys(f, entries[i].key, f->after) > 0))
			json_array_append_new(out, select_requested_json_fields(f, entries[i].item));
		free(entries[i].key);
	}
	return out;
}

json_t *item_filter_apply_to_api_list(const struct item_filter *f, json_t *list, struct err *err)
{
	json_t *out = check_fields_query_param(f, list, err) < 0 ? NULL
		      : f->name					 ? find_api_object_by_name(f, list, err)
								 : paginate_api_objects(f, list);

	json_decref(list);
	return out;
}
