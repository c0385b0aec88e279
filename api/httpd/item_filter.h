/* What of a list a client wants: one object, some fields, a part of it. Pure. */
#pragma once

#include <jansson.h>
#include <stdint.h>

#include "lib/base/err.h"

struct item_filter {
	const char *const *keys; /* that identify an object: "name"; "pool/name" */
	char *name, *fields, *after;
	uint64_t limit; /* 0: none */
	bool sorted, descending;
};

/* The parameters of a request; "": not given. */
struct item_query {
	const char *fields, *after, *limit, *order;
};

/* Sets the filter from a request's path and query. names: none, one, or the two of "pool/name". Copies the texts but
 * not keys. Returns -EINVAL for a limit, an order or a place that is not understood. The caller clears f in both
 * cases. */
int item_filter_from_http_request(struct item_filter *f, const char *const *keys, char *const *names, size_t n_names,
				  const struct item_query *query, struct err *err);
void item_filter_free_api_query(struct item_filter *f);
/* Takes the list over. Returns a new reference to an array or to the one object, or NULL if that or one of the
 * fields does not exist. Pages are sorted by the first key, so `after` also works when its object was deleted. */
json_t *item_filter_apply_to_api_list(const struct item_filter *f, json_t *list, struct err *err);
