/* Repositories in S3 buckets. S3 servers agree on little more than GET, HEAD, PUT and DELETE of whole objects and on
 * the first version of listings, so the store uses nothing else. Requests are signed (AWS Signature Version 4), so a
 * query's parameters must be in alphabetical order and each have a '='. The signature covers the body's hash, so that
 * servers refuse a damaged object. libcurl does not sign them: that of Debian 13 gets a '+' in a query wrong, and
 * prefixes and version IDs may have one. */
#include "storage/backup/store_s3.h"

#include <curl/curl.h>
#include <errno.h>
#include <libxml/parser.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/credential.h"
#include "lib/base/limits.h"
#include "lib/cluster/repository_kind.h"
#include "storage/backup/repo_store.h"

struct store_s3 {
	struct store store;
	struct store_ops ops; /* with the list_lag_s of this server */
	CURL *curl;	      /* keeps its connection between requests */
	char *server;	      /* "HOST:PORT" for messages */
	char *bucket;	      /* "https://HOST:PORT/BUCKET" */
	char *prefix;	      /* of the objects' keys: empty, or ends with '/' */
	char *region, *access_key, *secret_key;
	bool replied; /* the server has answered once, so that it is worth waiting for */
};

struct s3_request {
	const char *verb, *what; /* for messages: "cannot VERB WHAT" */
	const char *method;	 /* NULL: GET */
	const char *name;	 /* of the object; NULL: the bucket */
	const char *query;	 /* encoded; NULL: none */
	const void *body;
	size_t body_len;
	size_t max; /* size of the answer's body */
};

#define S3_REGION "us-east-1"
#define S3_ATTEMPTS_MIN 3 /* even if a stalled one has used up the time for retries */
#define S3_RETRY_FIRST_MS 250
#define S3_RETRY_LONGEST_MS 8000
#define MD5_BYTES 16
#define SHA256_HEX (2 * SHA256_DIGEST_LENGTH + 1)
#define S3_STALLED_BYTES_PER_S 1024
/* OpenStack Swift may update its lists some time after the object, in rounds of five minutes. */
#define S3_SWIFT_HEADER "X-Trans-Id"
#define S3_SWIFT_LIST_LAG_S 600

struct store_s3_timeouts store_s3_patience = {.connect_ms = 10000, .stalled_s = 60, .retry_ms = 60000};

struct s3_reply {
	CURL *curl;
	struct buf *body; /* the answer is appended */
	size_t begin;	  /* of the answer in it */
	size_t max;
	bool too_large;
};

/* Errors of which the HTTP status says too little. EAGAIN: a later try may succeed. */
static const struct s3_error {
	const char *code;
	int errnum;
	const char *remedy;
} s3_errors[] = {
	{"AccessDenied", EACCES,
	 "the access key needs the rights to list the bucket and to read, write and delete objects"},
	{"AuthorizationHeaderMalformed", EINVAL, "set the repository's region to the bucket's"},
	{"EntityTooLarge", ENOSPC, "the bucket may have reached its quota"},
	{"InvalidAccessKeyId", EACCES, "check the access key and the secret key"},
	{"NoSuchBucket", ENXIO, "create the bucket first"},
	{"PermanentRedirect", EINVAL, "use the address of the bucket's region"},
	{"QuotaExceeded", ENOSPC, NULL},
	{"RequestTimeTooSkewed", EINVAL, "correct this host's clock"},
	{"RequestTimeout", EAGAIN, NULL},
	{"SignatureDoesNotMatch", EACCES, "check the access key and the secret key"},
};

/* Encodes everything but letters, digits, "-_.~" and the characters of keep, as signatures require it. */
static void s3_uri_encode(struct buf *to, const char *text, const char *keep)
{
	static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.~";

	for (; *text; text++)
		buf_printf(to, strchr(plain, *text) || strchr(keep, *text) ? "%c" : "%%%02X", (unsigned char)*text);
}

/* ---- Answers are XML documents. */

/* Parses an answer; NULL: it is no valid XML. Owner: caller, xmlFreeDoc(). */
static xmlDoc *s3_parse_xml(const struct buf *text, size_t begin)
{
	/* No options that expand entities, load DTDs or lift libxml2's limits. */
	xmlDoc *doc = xmlReadMemory((const char *)text->data + begin, (int)(text->len - begin), NULL, NULL,
				    XML_PARSE_NONET | XML_PARSE_NOERROR | XML_PARSE_NOWARNING);

	if (doc && (doc->intSubset || !xmlDocGetRootElement(doc))) {
		xmlFreeDoc(doc);
		doc = NULL;
	}
	return doc;
}

/* Returns the text of a child element, "" if there is none. It may be printed on a terminal, and no key of ours has
 * control characters, so they are replaced. Owner: caller. */
static char *s3_xml_child_text(const xmlNode *node, const char *name)
{
	const xmlNode *child = node->children;

	while (child && (child->type != XML_ELEMENT_NODE || strcmp((const char *)child->name, name) != 0))
		child = child->next;
	xmlChar *content = child ? xmlNodeGetContent(child) : NULL;
	char *text = str_dup(content ? (const char *)content : "");
	xmlFree(content);
	for (char *p = text; *p; p++)
		if ((unsigned char)*p < ' ' || *p == 0x7f)
			*p = ' ';
	return text;
}

/* ---- Requests */

static size_t s3_receive_body(char *data, size_t size, size_t n, void *arg)
{
	struct s3_reply *a = arg;
	long status = 0;

	curl_easy_getinfo(a->curl, CURLINFO_RESPONSE_CODE, &status);
	size_t capacity = (status < 300 ? a->max : LIMIT_S3_ERROR_BYTES) - (a->body->len - a->begin);
	if (n > capacity && status < 300) {
		a->too_large = true;
		return 0;
	}
	buf_append(a->body, data, n < capacity ? n : capacity);
	return n;
}

static int s3_set_connection_error(const struct store_s3 *s, const struct s3_request *r, CURLcode code,
				   const char *detail, struct err *err)
{
	const char *remedy = "";
	int errnum = ECONNRESET;

	if (code == CURLE_OPERATION_TIMEDOUT) {
		errnum = ETIMEDOUT;
	} else if (code == CURLE_PEER_FAILED_VERIFICATION) {
		errnum = EPERM;
		remedy = "; if the certificate is from a CA of your own, copy the CA's certificate to "
			 "/usr/local/share/ca-certificates/NAME.crt on each host and run 'update-ca-certificates'";
	} else if (code == CURLE_SSL_CONNECT_ERROR && !s->replied) {
		errnum = EPROTO;
		remedy = "; check the port, and whether the server uses TLS";
	}
	return err_set(err, errnum, "%.200s: cannot %s %.100s: %.150s%s", s->server, r->verb, r->what,
		       *detail ? detail : curl_easy_strerror(code), remedy);
}

/* Explains an answer that is no success, with the server's own words if there are any: HEAD has none. */
static int s3_set_http_status_error(const struct store_s3 *s, const struct s3_request *r, long status,
				    const struct s3_reply *a, struct err *err)
{
	xmlDoc *doc = s3_parse_xml(a->body, a->begin);
	_cleanup_free_ char *code = doc ? s3_xml_child_text(xmlDocGetRootElement(doc), "Code") : str_dup("");
	_cleanup_free_ char *message = doc ? s3_xml_child_text(xmlDocGetRootElement(doc), "Message") : str_dup("");
	_cleanup_free_ char *reason =
		*code ? str_printf("%.40s: %.150s", code, message) : str_printf("HTTP status %ld", status);
	struct s3_error e = {.errnum = EIO};

	xmlFreeDoc(doc);
	if (status == 403)
		e.errnum = EACCES;
	else if (status == 404)
		e.errnum = ENOENT;
	else if (status == 507)
		e.errnum = ENOSPC;
	else if (status == 408 || status == 429 || (status >= 500 && status != 501))
		e.errnum = EAGAIN;
	for (size_t i = 0; i < ARRAY_SIZE(s3_errors); i++)
		if (strcmp(code, s3_errors[i].code) == 0)
			e = s3_errors[i];
	return err_set(err, e.errnum, "%.200s: cannot %s %.100s: %s%s%s", s->server, r->verb, r->what, reason,
		       e.remedy ? "; " : "", e.remedy ? e.remedy : "");
}

static void s3_add_header(struct curl_slist **headers, const char *name, const char *value)
{
	_cleanup_free_ char *line = str_printf("%s:%s", name, value);

	*headers = curl_slist_append(*headers, line);
	if (!*headers)
		abort();
}

static void s3_sha256_hex(const void *data, size_t len, char ret[SHA256_HEX])
{
	uint8_t hash[SHA256_DIGEST_LENGTH];

	SHA256(data ?: "", len, hash);
	credential_bytes_to_hex(hash, sizeof(hash), ret);
}

/* Writes the address without its query into url. Returns its path, which is borrowed from url. */
static const char *s3_object_url(const struct store_s3 *s, const struct s3_request *r, struct buf *url)
{
	buf_printf(url, "%s", s->bucket);
	if (r->name) {
		buf_printf(url, "/");
		s3_uri_encode(url, s->prefix, "/");
		s3_uri_encode(url, r->name, "/");
	}
	return strchr(strstr(buf_str(url), "://") + strlen("://"), '/');
}

/* headers: all are signed; in lower case and alphabetical order. now: as in x-amz-date. */
static void s3_sign(const struct store_s3 *s, const struct s3_request *r, const char *body_hash, const char *now,
		    struct curl_slist **headers)
{
	struct buf url = {0}, request = {0}, names = {0};
	char hex[SHA256_HEX];
	uint8_t key[SHA256_DIGEST_LENGTH], next[SHA256_DIGEST_LENGTH];

	buf_printf(&request, "%s\n%s\n%s\n", r->method ?: "GET", s3_object_url(s, r, &url), r->query ?: "");
	for (const struct curl_slist *h = *headers; h; h = h->next) {
		buf_printf(&request, "%s\n", h->data);
		buf_printf(&names, "%.*s%s", (int)strcspn(h->data, ":"), h->data, h->next ? ";" : "");
	}
	buf_printf(&request, "\n%s\n%s", buf_str(&names), body_hash);
	s3_sha256_hex(request.data, request.len, hex);

	_cleanup_free_ char *day = str_printf("%.8s", now), *secret = str_printf("AWS4%s", s->secret_key);
	_cleanup_free_ char *scope = str_printf("%s/%s/s3/aws4_request", day, s->region);
	_cleanup_free_ char *text = str_printf("AWS4-HMAC-SHA256\n%s\n%s\n%s", now, scope, hex);
	const char *const chain[] = {day, s->region, "s3", "aws4_request", text};

	for (size_t i = 0; i < ARRAY_SIZE(chain); i++) {
		if (!HMAC(EVP_sha256(), i ? key : (const uint8_t *)secret, (int)(i ? sizeof(key) : strlen(secret)),
			  (const uint8_t *)chain[i], strlen(chain[i]), next, NULL))
			abort();
		memcpy(key, next, sizeof(key));
	}
	credential_bytes_to_hex(key, sizeof(key), hex);

	_cleanup_free_ char *value = str_printf(" AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%s",
						s->access_key, scope, buf_str(&names), hex);
	s3_add_header(headers, "Authorization", value);
	buf_free(&url);
	buf_free(&request);
	buf_free(&names);
}

static struct curl_slist *s3_build_headers(const struct store_s3 *s, const struct s3_request *r)
{
	time_t now = (time_t)(clock_wall_ms() / 1000), until = r->body ? (time_t)s->store.lock_until_s : 0;
	char body_hash[SHA256_HEX], date[40], text[40];
	struct curl_slist *headers = NULL;
	struct tm tm;

	/* Servers take a lock only with a checksum of the old kind. */
	if (until) {
		uint8_t hash[EVP_MAX_MD_SIZE];

		if (EVP_Digest(r->body, r->body_len, hash, NULL, EVP_md5(), NULL) != 1)
			abort();
		EVP_EncodeBlock((uint8_t *)text, hash, MD5_BYTES);
		s3_add_header(&headers, "content-md5", text);
	}
	s3_sha256_hex(r->body, r->body_len, body_hash);
	strftime(date, sizeof(date), "%Y%m%dT%H%M%SZ", gmtime_r(&now, &tm));
	s3_add_header(&headers, "content-type", "application/octet-stream");
	s3_add_header(&headers, "host", s->server);
	s3_add_header(&headers, "x-amz-content-sha256", body_hash);
	s3_add_header(&headers, "x-amz-date", date);
	if (until) {
		strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&until, &tm));
		s3_add_header(&headers, "x-amz-object-lock-mode", "COMPLIANCE");
		s3_add_header(&headers, "x-amz-object-lock-retain-until-date", text);
	}
	s3_sign(s, r, body_hash, date, &headers);
	return headers;
}

static void s3_prepare_request(struct store_s3 *s, const struct s3_request *r, struct s3_reply *a)
{
	struct buf url = {0};

	s3_object_url(s, r, &url);
	if (r->query)
		buf_printf(&url, "?%s", r->query);
	curl_easy_reset(s->curl); /* keeps the connection */
	curl_easy_setopt(s->curl, CURLOPT_URL, buf_str(&url));
	buf_free(&url);
	curl_easy_setopt(s->curl, CURLOPT_PROTOCOLS_STR, "http,https");
	curl_easy_setopt(s->curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	curl_easy_setopt(s->curl, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(s->curl, CURLOPT_TCP_KEEPALIVE, 1L);
	curl_easy_setopt(s->curl, CURLOPT_CONNECTTIMEOUT_MS, (long)store_s3_patience.connect_ms);
	curl_easy_setopt(s->curl, CURLOPT_LOW_SPEED_LIMIT, (long)S3_STALLED_BYTES_PER_S);
	curl_easy_setopt(s->curl, CURLOPT_LOW_SPEED_TIME, (long)store_s3_patience.stalled_s);
	curl_easy_setopt(s->curl, CURLOPT_WRITEFUNCTION, s3_receive_body);
	curl_easy_setopt(s->curl, CURLOPT_WRITEDATA, a);
	if (r->method && strcmp(r->method, "HEAD") == 0) {
		curl_easy_setopt(s->curl, CURLOPT_NOBODY, 1L);
	} else if (r->method) {
		if (r->body) {
			curl_easy_setopt(s->curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)r->body_len);
			curl_easy_setopt(s->curl, CURLOPT_POSTFIELDS, r->body);
		}
		curl_easy_setopt(s->curl, CURLOPT_CUSTOMREQUEST, r->method);
	}
}

/* Sends a request once. -EAGAIN, -ETIMEDOUT and -ECONNRESET: a later try may succeed. */
static int s3_request_once(struct store_s3 *s, const struct s3_request *r, struct buf *body, struct err *err)
{
	struct s3_reply a = {.curl = s->curl, .body = body, .begin = body->len, .max = r->max};
	char detail[CURL_ERROR_SIZE] = "";
	struct curl_slist *headers = s3_build_headers(s, r);
	long status = 0;
	int rc = 0;

	s3_prepare_request(s, r, &a);
	curl_easy_setopt(s->curl, CURLOPT_HTTPHEADER, headers);
	curl_easy_setopt(s->curl, CURLOPT_ERRORBUFFER, detail);
	CURLcode code = curl_easy_perform(s->curl);
	curl_easy_setopt(s->curl, CURLOPT_ERRORBUFFER, NULL);
	curl_slist_free_all(headers);
	curl_easy_getinfo(s->curl, CURLINFO_RESPONSE_CODE, &status);
	if (a.too_large)
		rc = err_set(err, EFBIG, "%.200s: %.100s has more than %zu bytes", s->server, r->what, r->max);
	else if (code != CURLE_OK)
		rc = s3_set_connection_error(s, r, code, detail, err);
	else if (status < 200 || status >= 300)
		rc = s3_set_http_status_error(s, r, status, &a, err);
	if (rc < 0)
		body->len = a.begin;
	s->replied |= status != 0;
	return rc;
}

/* Sends a request, also again if the server is busy. Appends the answer to body. */
static int s3_request_with_retry(struct store_s3 *s, const struct s3_request *r, struct buf *body, struct err *err)
{
	int64_t until = (int64_t)clock_monotonic_ms() + store_s3_patience.retry_ms;
	int64_t wait_ms = S3_RETRY_FIRST_MS;

	for (unsigned attempt = 1;; attempt++) {
		int rc = s3_request_once(s, r, body, err);
		bool has_time = s->replied && (int64_t)clock_monotonic_ms() + wait_ms <= until;

		if ((rc != -EAGAIN && rc != -ETIMEDOUT && rc != -ECONNRESET) ||
		    (attempt >= S3_ATTEMPTS_MIN && !has_time))
			return rc;
		nanosleep(&(struct timespec){wait_ms / 1000, wait_ms % 1000 * 1000000}, NULL);
		wait_ms = 2 * wait_ms < S3_RETRY_LONGEST_MS ? 2 * wait_ms : S3_RETRY_LONGEST_MS;
	}
}

/* ---- Object locks. A bucket with locks keeps every version of an object. DELETE without a version only hides the
 * object, and PUT adds a version, so that whoever has the access key can hide backups or replace them, but not destroy
 * them: removing the newer versions brings them back. */

#define PROBE_NAME "probe/lock"
#define PROBE_LOCK_S 60

/* ---- one version */

static int s3_remove_object_version(struct store_s3 *s, const char *name, const char *version, struct err *err)
{
	struct buf query = {0}, reply = {0};
	int rc;

	buf_printf(&query, "versionId=");
	s3_uri_encode(&query, version, "");
	rc = s3_request_with_retry(s,
				   &(struct s3_request){.verb = "delete a version of",
							.what = name,
							.method = "DELETE",
							.name = name,
							.query = buf_str(&query),
							.max = LIMIT_S3_ERROR_BYTES},
				   &reply, err);
	buf_free(&query);
	buf_free(&reply);
	return rc;
}

static int s3_verify_object_lock(struct store *store, struct err *err)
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
	rc = version ? s3_remove_object_version(s, PROBE_NAME, version, err) : 0;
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

static void s3_object_versions_free(struct versions *v)
{
	for (size_t i = 0; i < v->n; i++) {
		free(v->list[i].name);
		free(v->list[i].id);
	}
	free(v->list);
}

static void s3_parse_object_versions(const struct store_s3 *s, const xmlDoc *page, struct versions *ret)
{
	size_t prefix_len = strlen(s->prefix);

	for (xmlNode *n = xmlFirstElementChild(xmlDocGetRootElement(page)); n; n = xmlNextElementSibling(n)) {
		bool is_marker = strcmp((const char *)n->name, "DeleteMarker") == 0;
		struct tm tm = {0};

		if (!is_marker && strcmp((const char *)n->name, "Version") != 0)
			continue;
		_cleanup_free_ char *key = s3_xml_child_text(n, "Key");
		_cleanup_free_ char *time = s3_xml_child_text(n, "LastModified");
		if (strncmp(key, s->prefix, prefix_len) != 0 || !strptime(time, "%Y-%m-%dT%H:%M:%S", &tm))
			continue;
		ret->list = mem_realloc(ret->list, mem_round_up_array_capacity(ret->n + 1) * sizeof(*ret->list));
		ret->list[ret->n++] = (struct version){.name = str_dup(key + prefix_len),
						       .id = s3_xml_child_text(n, "VersionId"),
						       .time_s = (uint64_t)timegm(&tm),
						       .is_marker = is_marker};
	}
}

/* Lists the versions of all objects of the repository. */
static int s3_list_object_versions(struct store_s3 *s, struct versions *ret, struct err *err)
{
	_cleanup_free_ char *key = str_dup(""), *id = str_dup("");
	bool more = true;
	int rc = 0;

	while (more && rc == 0) {
		struct buf query = {0}, reply = {0};
		xmlDoc *page = NULL;

		buf_printf(&query, "key-marker=");
		s3_uri_encode(&query, key, "");
		buf_printf(&query, "&prefix=");
		s3_uri_encode(&query, s->prefix, "");
		if (*id) {
			buf_printf(&query, "&version-id-marker=");
			s3_uri_encode(&query, id, "");
		}
		buf_printf(&query, "&versions=");
		rc = s3_request_with_retry(s,
					   &(struct s3_request){.verb = "list",
								.what = "versions of objects",
								.query = buf_str(&query),
								.max = LIMIT_S3_LIST_BYTES},
					   &reply, err);
		if (rc == 0)
			page = s3_parse_xml(&reply, 0);
		if (page) {
			_cleanup_free_ char *truncated = s3_xml_child_text(xmlDocGetRootElement(page), "IsTruncated");
			_cleanup_free_ char *last = key;

			s3_parse_object_versions(s, page, ret);
			key = s3_xml_child_text(xmlDocGetRootElement(page), "NextKeyMarker");
			free(id);
			id = s3_xml_child_text(xmlDocGetRootElement(page), "NextVersionIdMarker");
			more = strcmp(truncated, "true") == 0;
			if (more && strcmp(key, last) == 0 && !*id)
				rc = err_set(err, EPROTO, "%.200s: the server repeats a part of its list of versions",
					     s->server);
			xmlFreeDoc(page);
		} else if (rc == 0) {
			rc = err_set(err, EPROTO, "%.200s: the server's list of versions is not valid XML", s->server);
		}
		buf_free(&query);
		buf_free(&reply);
	}
	return rc;
}

/* By name; of each object the newest version first, and the deletion of a version before it. */
static int s3_compare_object_versions(const void *a, const void *b)
{
	const struct version *x = a, *y = b;
	int order = strcmp(x->name, y->name);

	if (order || (x->time_s == y->time_s && x->is_marker == y->is_marker))
		return order;
	return x->time_s == y->time_s ? y->is_marker - x->is_marker : x->time_s < y->time_s ? 1 : -1;
}

/* Stores an old version again, because a newer one is locked, too. */
static int s3_reupload_object_version(struct store_s3 *s, const struct version *old, struct err *err)
{
	struct buf query = {0}, content = {0};
	int rc;

	buf_printf(&query, "versionId=");
	s3_uri_encode(&query, old->id, "");
	rc = s3_request_with_retry(s,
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
static int s3_recover_object_version(struct store_s3 *s, const struct version *v, size_t n, uint64_t since_s,
				     uint64_t *ret_n, struct err *err)
{
	bool is_locked = false;
	size_t newer = 0;

	while (newer < n && v[newer].time_s > since_s)
		newer++;
	if (newer == 0 || newer == n || v[newer].is_marker)
		return 0;
	for (size_t i = 0; i < newer; i++) {
		int rc = s3_remove_object_version(s, v[i].name, v[i].id, err);

		if (rc < 0 && rc != -EACCES)
			return rc;
		is_locked |= rc < 0;
	}
	++*ret_n;
	return is_locked ? s3_reupload_object_version(s, &v[newer], err) : 0;
}

static int s3_roll_back_objects_to_time(struct store *store, uint64_t since_s, uint64_t *ret_n, struct err *err)
{
	struct store_s3 *s = (struct store_s3 *)store;
	struct versions v = {0};
	int rc = s3_list_object_versions(s, &v, err);

	*ret_n = 0;
	if (v.n)
		qsort(v.list, v.n, sizeof(*v.list), s3_compare_object_versions);
	for (size_t i = 0, end; i < v.n && rc == 0; i = end) {
		for (end = i + 1; end < v.n && strcmp(v.list[end].name, v.list[i].name) == 0;)
			end++;
		rc = s3_recover_object_version(s, v.list + i, end - i, since_s, ret_n, err);
	}
	s3_object_versions_free(&v);
	return rc;
}

/* ---- The store's functions */

static int s3_put(struct store *store, const char *name, const void *data, size_t len, struct err *err)
{
	struct buf reply = {0};
	int rc = s3_request_with_retry((struct store_s3 *)store,
				       &(struct s3_request){.verb = "store",
							    .what = name,
							    .method = "PUT",
							    .name = name,
							    .body = len > 0 ? data : "",
							    .body_len = len,
							    .max = LIMIT_S3_ERROR_BYTES},
				       &reply, err);

	buf_free(&reply);
	return rc;
}

static int s3_get(struct store *store, const char *name, size_t max, struct buf *ret, struct err *err)
{
	return s3_request_with_retry((struct store_s3 *)store,
				     &(struct s3_request){.verb = "read", .what = name, .name = name, .max = max}, ret,
				     err);
}

static int s3_exists(struct store *store, const char *name, uint64_t *ret_size, struct err *err)
{
	struct store_s3 *s = (struct store_s3 *)store;
	struct buf reply = {0};
	curl_off_t size = 0;
	int rc = s3_request_with_retry(
		s, &(struct s3_request){.verb = "find", .what = name, .method = "HEAD", .name = name}, &reply, err);

	if (rc == 0 && curl_easy_getinfo(s->curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &size) == CURLE_OK && ret_size)
		*ret_size = size > 0 ? (uint64_t)size : 0;
	buf_free(&reply);
	return rc;
}

static int s3_remove(struct store *store, const char *name, struct err *err)
{
	struct buf reply = {0};
	int rc = s3_request_with_retry(
		(struct store_s3 *)store,
		&(struct s3_request){
			.verb = "delete", .what = name, .method = "DELETE", .name = name, .max = LIMIT_S3_ERROR_BYTES},
		&reply, err);

	buf_free(&reply);
	return rc == -ENOENT ? 0 : rc;
}

/* Requests the objects below the directory ("": the prefix) whose keys are greater than the marker. */
static int s3_list_page(struct store_s3 *s, const char *directory, const char *marker, xmlDoc **ret, struct err *err)
{
	struct s3_request r = {.verb = "list", .what = directory, .max = LIMIT_S3_LIST_BYTES};
	struct buf query = {0}, reply = {0};

	if (!*directory) {
		r.verb = "list bucket";
		r.what = strrchr(s->bucket, '/') + 1;
	}
	buf_printf(&query, "marker=");
	s3_uri_encode(&query, marker, "");
	buf_printf(&query, "&prefix=");
	s3_uri_encode(&query, s->prefix, "");
	s3_uri_encode(&query, directory, "");
	buf_printf(&query, *directory ? "%%2F" : "");
	r.query = buf_str(&query);
	int rc = s3_request_with_retry(s, &r, &reply, err);
	if (rc == 0) {
		*ret = s3_parse_xml(&reply, 0);
		if (!*ret)
			rc = err_set(err, EPROTO,
				     "%.200s: the server's list of objects is not valid XML; check the address",
				     s->server);
	}
	buf_free(&query);
	buf_free(&reply);
	return rc;
}

/* Calls add() for each object of a page. Sets *marker to the last key. */
static int s3_visit_listed_objects(const struct store_s3 *s, const xmlDoc *page, char **marker,
				   int (*add)(void *data, const char *name, uint64_t size), void *data)
{
	size_t prefix_len = strlen(s->prefix);
	int rc = 0;

	for (const xmlNode *n = xmlDocGetRootElement(page)->children; n && rc == 0; n = n->next) {
		if (n->type != XML_ELEMENT_NODE || strcmp((const char *)n->name, "Contents") != 0)
			continue;
		_cleanup_free_ char *key = s3_xml_child_text(n, "Key");
		_cleanup_free_ char *size = s3_xml_child_text(n, "Size");
		if (strncmp(key, s->prefix, prefix_len) == 0)
			rc = add(data, key + prefix_len, strtoull(size, NULL, 10));
		str_set(marker, key);
	}
	return rc;
}

static int s3_list(struct store *store, const char *directory, int (*add)(void *data, const char *name, uint64_t size),
		   void *data, struct err *err)
{
	struct store_s3 *s = (struct store_s3 *)store;
	_cleanup_free_ char *marker = str_dup("");
	bool more = true;
	int rc = 0;

	while (more && rc == 0) {
		_cleanup_free_ char *last = str_dup(marker);
		xmlDoc *page;

		rc = s3_list_page(s, directory, marker, &page, err);
		if (rc < 0)
			break;
		_cleanup_free_ char *truncated = s3_xml_child_text(xmlDocGetRootElement(page), "IsTruncated");
		more = strcmp(truncated, "true") == 0;
		rc = s3_visit_listed_objects(s, page, &marker, add, data);
		xmlFreeDoc(page);
		if (rc == 0 && more && strcmp(marker, last) == 0)
			rc = err_set(err, EPROTO, "%.200s: the server repeats a part of its list of objects",
				     s->server);
	}
	return rc;
}

static void s3_close(struct store *store)
{
	struct store_s3 *s = (struct store_s3 *)store;

	curl_easy_cleanup(s->curl);
	free(s->server);
	free(s->bucket);
	free(s->prefix);
	free(s->region);
	free(s->access_key);
	free(s->secret_key);
	free(s);
}

static const struct store_ops s3_ops = {
	.close = s3_close,
	.put = s3_put,
	.get = s3_get,
	.exists = s3_exists,
	.remove = s3_remove,
	.list = s3_list,
	.verify_lock = s3_verify_object_lock,
	.recover = s3_roll_back_objects_to_time,
};

/* Returns the beginning of all keys for the rest of an address: "", "/" or "/PREFIX", maybe with a last '/'. */
static char *s3_key_prefix(const char *path)
{
	size_t len = strlen(path += strspn(path, "/"));

	while (len > 0 && path[len - 1] == '/')
		len--;
	return str_printf("%.*s%s", (int)len, path, len > 0 ? "/" : "");
}

/* Reads a page of the list, so that a wrong address, key or region is reported now and with the server's reason. Learns
 * whether lists are late: those of Amazon and of most other servers are not. */
static int s3_probe_bucket(struct store_s3 *s, struct err *err)
{
	struct curl_header *header;
	xmlDoc *page = NULL;
	int rc = s3_list_page(s, "", "", &page, err);

	if (curl_easy_header(s->curl, S3_SWIFT_HEADER, 0, CURLH_HEADER, -1, &header) == CURLHE_OK)
		s->ops.list_lag_s = S3_SWIFT_LIST_LAG_S;
	xmlFreeDoc(page);
	return rc;
}

int store_s3_open_repo(const Gantry__Repository *r, struct store **ret, struct err *err)
{
	const char *server = r->url + strlen("s3://");
	struct store_s3 *s;
	int rc;

	if (repository_kind_from_url(r->url) != REPOSITORY_S3)
		return err_set(err, EINVAL, "'%.200s' is no address of a bucket; use s3://HOST[:PORT]/BUCKET[/PREFIX]",
			       r->url);
	s = mem_alloc(sizeof(*s));
	s->ops = s3_ops;
	s->store.ops = &s->ops;
	s->curl = curl_easy_init();
	if (!s->curl)
		abort();
	int server_len = (int)strcspn(server, "/");
	int bucket_len = server_len + 1 + (int)strcspn(server + server_len + 1, "/");
	s->server = str_printf("%.*s", server_len, server);
	s->bucket = str_printf("%s://%.*s", r->http ? "http" : "https", bucket_len, server);
	s->prefix = s3_key_prefix(server + bucket_len);
	s->region = str_dup(*r->region ? r->region : S3_REGION);
	s->access_key = str_dup(r->access_key);
	s->secret_key = str_dup(r->secret_key);
	rc = s3_probe_bucket(s, err);
	if (rc < 0)
		s3_close(&s->store);
	else
		*ret = &s->store;
	return rc;
}
