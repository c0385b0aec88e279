/* Object locks. A bucket with locks keeps every version of an object. DELETE without a version only hides the object,
 * and PUT adds a version, so that whoever has the access key can hide backups or replace them, but not destroy them:
 * removing the newer versions brings them back. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "storage/backup/store_s3_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"

#define PROBE_NAME "probe/lock"
#define PROBE_LOCK_S 60

/* ---- one version */

static int remove_version(struct store_s3 *s, const char *name, const char *version, struct err *err)
{
	struct buf query = {0}, answer = {0};
	int rc;

	buf_printf(&query, "versionId=");
	s3__encode(&query, version, "");
	rc = s3__do(s,
		    &(struct s3_request){.verb = "delete a version of",
					 .what = name,
					 .method = "DELETE",
					 .name = name,
					 .query = buf_str(&query),
					 .max = LIMIT_S3_ERROR_BYTES},
		    &answer, err);
	buf_free(&query);
	buf_free(&answer);
	return rc;
}

int s3__prove_lock(struct store *store, struct err *err)
{
	static const char text[] = "proves that this bucket locks objects";
	struct store_s3 *s = (struct store_s3 *)store;
	_cleanup_free_ char *version = NULL;
	struct curl_header *header;
	int rc;

	store->lock_until_s = (uint64_t)time(NULL) + PROBE_LOCK_S;
	rc = store->ops->put(store, PROBE_NAME, text, strlen(text), err);
	store->lock_until_s = 0;
	if (rc < 0)
		return err_prefix(err, rc, "the bucket may have no object locks");
	if (curl_easy_header(s->curl, "x-amz-version-id", 0, CURLH_HEADER, -1, &header) == CURLHE_OK)
		version = str_dup(header->value);
	rc = version ? remove_version(s, PROBE_NAME, version, err) : 0;
	store->ops->remove(store, PROBE_NAME, NULL);
	if (rc == -EACCES)
		return 0;
	return rc < 0 ? rc
		      : err_set(err, ENOTSUP,
				"the bucket does not lock objects: create one with object locks, which cannot be "
				"turned on later on most servers");
}

/* ---- all versions */

struct version {
	char *name; /* of the object, without the prefix */
	char *id;
	uint64_t time_s;
	bool is_marker; /* the object was deleted then */
};

struct versions {
	struct version *list;
	size_t n;
};

static void versions_free(struct versions *v)
{
	for (size_t i = 0; i < v->n; i++) {
		free(v->list[i].name);
		free(v->list[i].id);
	}
	free(v->list);
}

static void add_versions(const struct store_s3 *s, const xmlDoc *page, struct versions *ret)
{
	size_t prefix_len = strlen(s->prefix);

	for (const xmlNode *n = xmlDocGetRootElement(page)->children; n; n = n->next) {
		bool is_marker = strcmp((const char *)n->name, "DeleteMarker") == 0;
		struct tm tm = {0};

		if (!is_marker && strcmp((const char *)n->name, "Version") != 0)
			continue;
		_cleanup_free_ char *key = s3__text(n, "Key");
		_cleanup_free_ char *time = s3__text(n, "LastModified");
		if (strncmp(key, s->prefix, prefix_len) != 0 || !strptime(time, "%Y-%m-%dT%H:%M:%S", &tm))
			continue;
		ret->list = mem_realloc(ret->list, mem_room(ret->n + 1) * sizeof(*ret->list));
		ret->list[ret->n++] = (struct version){.name = str_dup(key + prefix_len),
						       .id = s3__text(n, "VersionId"),
						       .time_s = (uint64_t)timegm(&tm),
						       .is_marker = is_marker};
	}
}

/* Lists the versions of all objects of the repository. */
static int list_versions(struct store_s3 *s, struct versions *ret, struct err *err)
{
	_cleanup_free_ char *key = str_dup(""), *id = str_dup("");
	bool more = true;
	int rc = 0;

	while (more && rc == 0) {
		struct buf query = {0}, answer = {0};
		xmlDoc *page = NULL;

		buf_printf(&query, "key-marker=");
		s3__encode(&query, key, "");
		buf_printf(&query, "&prefix=");
		s3__encode(&query, s->prefix, "");
		if (*id) {
			buf_printf(&query, "&version-id-marker=");
			s3__encode(&query, id, "");
		}
		buf_printf(&query, "&versions=");
		rc = s3__do(s,
			    &(struct s3_request){.verb = "list",
						 .what = "versions of objects",
						 .query = buf_str(&query),
						 .max = LIMIT_S3_LIST_BYTES},
			    &answer, err);
		if (rc == 0)
			page = s3__parse(&answer, 0);
		if (page) {
			_cleanup_free_ char *truncated = s3__text(xmlDocGetRootElement(page), "IsTruncated");
			_cleanup_free_ char *last = key;

			add_versions(s, page, ret);
			key = s3__text(xmlDocGetRootElement(page), "NextKeyMarker");
			free(id);
			id = s3__text(xmlDocGetRootElement(page), "NextVersionIdMarker");
			more = strcmp(truncated, "true") == 0;
			if (more && strcmp(key, last) == 0 && !*id)
				rc = err_set(err, EPROTO, "%.200s: the server repeats a part of its list of versions",
					     s->server);
			xmlFreeDoc(page);
		} else if (rc == 0) {
			rc = err_set(err, EPROTO, "%.200s: the server's list of versions is not valid XML", s->server);
		}
		buf_free(&query);
		buf_free(&answer);
	}
	return rc;
}

/* By name; of each object the newest version first, and the deletion of a version before it. */
static int by_name_and_time(const void *a, const void *b)
{
	const struct version *x = a, *y = b;
	int order = strcmp(x->name, y->name);

	if (order || (x->time_s == y->time_s && x->is_marker == y->is_marker))
		return order;
	return x->time_s == y->time_s ? y->is_marker - x->is_marker : x->time_s < y->time_s ? 1 : -1;
}

/* Stores an old version again, because a newer one is locked, too. */
static int store_again(struct store_s3 *s, const struct version *old, struct err *err)
{
	struct buf query = {0}, content = {0};
	int rc;

	buf_printf(&query, "versionId=");
	s3__encode(&query, old->id, "");
	rc = s3__do(s,
		    &(struct s3_request){.verb = "read an old version of",
					 .what = old->name,
					 .name = old->name,
					 .query = buf_str(&query),
					 .max = 2 * LIMIT_REPO_RECORD_BYTES},
		    &content, err);
	if (rc == 0)
		rc = s->store.ops->put(&s->store, old->name, content.data, content.len, err);
	buf_free(&query);
	buf_free(&content);
	return rc;
}

/* Makes the version of that time the current one. v: all versions of an object. */
static int recover_one(struct store_s3 *s, const struct version *v, size_t n, uint64_t since_s, uint64_t *ret_n,
		       struct err *err)
{
	bool is_locked = false;
	size_t newer = 0;

	while (newer < n && v[newer].time_s > since_s)
		newer++;
	if (newer == 0 || newer == n || v[newer].is_marker)
		return 0;
	for (size_t i = 0; i < newer; i++) {
		int rc = remove_version(s, v[i].name, v[i].id, err);

		if (rc < 0 && rc != -EACCES)
			return rc;
		is_locked |= rc < 0;
	}
	++*ret_n;
	return is_locked ? store_again(s, &v[newer], err) : 0;
}

int s3__recover(struct store *store, uint64_t since_s, uint64_t *ret_n, struct err *err)
{
	struct store_s3 *s = (struct store_s3 *)store;
	struct versions v = {0};
	int rc = list_versions(s, &v, err);

	*ret_n = 0;
	if (v.n)
		qsort(v.list, v.n, sizeof(*v.list), by_name_and_time);
	for (size_t i = 0, end; i < v.n && rc == 0; i = end) {
		for (end = i + 1; end < v.n && strcmp(v.list[end].name, v.list[i].name) == 0;)
			end++;
		rc = recover_one(s, v.list + i, end - i, since_s, ret_n, err);
	}
	versions_free(&v);
	return rc;
}
