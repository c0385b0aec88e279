#include "clusterctl/import/esxi/esxi_session.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <string.h>
#include <curl/curl.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"

#define CONNECT_S 20L
#define STALL_S 120L /* without a byte */
#define LOGOUT_S 5L
#define TRIES 7 /* with pauses that double: 32 s in all */
#define FIRST_PAUSE_MS 500u
#define POLL_US 200000 /* between two looks whether the import has to end */
#define PAGE_MACHINES 50
/* A host describes a machine with the types of the client's version, and the older one has none for a TPM. */
#define API_OLDEST "6.5"
#define API_WITH_TPM "6.7"
#define THUMBPRINT_CHARS (3 * EVP_MAX_MD_SIZE)

/* These objects have the same names on every ESXi host. */
#define SESSIONS "<_this type=\"SessionManager\">ha-sessionmgr</_this>"
#define COLLECTOR "<_this type=\"PropertyCollector\">ha-property-collector</_this>"

struct esxi {
	struct esxi_options options;
	CURL *curl;
	struct curl_slist *soap_headers;
	char *origin, *password;
	char sha256[THUMBPRINT_CHARS], sha1[THUMBPRINT_CHARS]; /* of the certificate that was last shown */
	bool logged_in, closing;
	/* The current request: */
	struct buf *reply;
	size_t reply_max;
	curl_off_t polled_at;
	long status;
	char problem[CURL_ERROR_SIZE];
};

/* ---- addresses ---- */

int esxi_address_parse(const char *text, struct esxi_address *ret, struct err *err)
{
	const char *rest = text + strlen(ESXI_SCHEME), *slash = strchrnul(rest, '/'),
		   *at = memrchr(rest, '@', (size_t)(slash - rest)), *host = at ? at + 1 : rest;
	size_t len = *host == '[' ? strspn(host + 1, "0123456789abcdefABCDEF:.") + 2 : strcspn(host, ":/?#%\\ ");
	const char *end = host + strnlen(host, len);
	size_t digits = *end == ':' ? strspn(end + 1, "0123456789") : 0;

	*ret = (struct esxi_address){.user = at ? str_printf("%.*s", (int)(at - rest), rest) : str_dup("root"),
				     .host = str_printf("%.*s", (int)len, host),
				     .port = digits ? str_printf("%.*s", (int)digits, end + 1) : str_dup("443"),
				     .machine = str_dup(*slash ? slash + 1 : "")};
	if (strchr(ret->user, ':'))
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "other users can see a password in the address: use --password-file");
	if (len == 0 || end + (digits ? digits + 1 : 0) != slash || (*host == '[' && end[-1] != ']'))
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "invalid address: use " ESXI_SCHEME "[USER@]HOST[:PORT]/MACHINE");
	return 0;
}

void esxi_address_clear(struct esxi_address *a)
{
	free(a->user);
	free(a->host);
	free(a->port);
	free(a->machine);
	*a = (struct esxi_address){0};
}

int esxi_datastore_path_split(const char *path, char **ret_datastore, const char **ret_file, struct err *err)
{
	const char *end = strstr(path, "] ");

	if (path[0] != '[' || !end)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "'%.200s' is not on a datastore", path);
	*ret_datastore = str_printf("%.*s", (int)(end - path - 1), path + 1);
	*ret_file = end + 2;
	return 0;
}

/* ---- HTTPS ---- */

static void certificate_thumbprint(X509 *certificate, const EVP_MD *digest, char ret[THUMBPRINT_CHARS])
{
	unsigned char bytes[EVP_MAX_MD_SIZE];
	unsigned n = 0;

	ret[0] = '\0';
	if (X509_digest(certificate, digest, bytes, &n) == 1)
		OPENSSL_buf2hexstr_ex(ret, THUMBPRINT_CHARS, NULL, bytes, n, ':');
}

static bool is_same_thumbprint(const char *a, const char *b)
{
	for (;; a++, b++) {
		a += *a == ':';
		b += *b == ':';
		if (!*a || !*b || strncasecmp(a, b, 1) != 0)
			return !*a && !*b;
	}
}

static int verify_esxi_certificate(X509_STORE_CTX *store, void *data)
{
	struct esxi *e = data;

	certificate_thumbprint(X509_STORE_CTX_get0_cert(store), EVP_sha256(), e->sha256);
	certificate_thumbprint(X509_STORE_CTX_get0_cert(store), EVP_sha1(), e->sha1);
	if (!e->options.thumbprint)
		return X509_verify_cert(store) == 1;
	if (e->sha256[0] && is_same_thumbprint(e->options.thumbprint, e->sha256))
		return 1;
	X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_REJECTED);
	return 0;
}

static CURLcode set_esxi_tls_verify_callback(CURL *curl, void *context, void *data)
{
	SSL_CTX_set_cert_verify_callback(context, verify_esxi_certificate, data);
	return CURLE_OK;
}

static size_t on_esxi_http_data(char *data, size_t size, size_t n, void *user)
{
	struct esxi *e = user;
	long status = 0;

	curl_easy_getinfo(e->curl, CURLINFO_RESPONSE_CODE, &status);
	/* The page of an error may be longer than the bytes that were asked for. */
	if (e->reply->len + n > (status >= 300 ? LIMIT_XLCFG_BYTES : e->reply_max))
		return 0;
	buf_append(e->reply, data, n);
	return n;
}

/* libcurl calls this for each part that arrives, and once a second if none does. */
static int on_esxi_http_progress(void *data, curl_off_t total, curl_off_t now, curl_off_t up_total, curl_off_t up_now)
{
	struct esxi *e = data;
	curl_off_t us = 0;

	curl_easy_getinfo(e->curl, CURLINFO_TOTAL_TIME_T, &us);
	if (e->closing || us - e->polled_at < POLL_US)
		return 0;
	e->polled_at = us;
	return e->options.pause(e->options.data, 0, NULL) < 0;
}

static void set_soap_version(struct esxi *e, const char *version)
{
	_cleanup_free_ char *action = str_printf("SOAPAction: \"urn:vim25/%s\"", version);

	curl_slist_free_all(e->soap_headers);
	e->soap_headers = curl_slist_append(NULL, "Content-Type: text/xml; charset=utf-8");
	e->soap_headers = curl_slist_append(e->soap_headers, action);
}

static int set_up_esxi_curl(struct esxi *e, struct err *err)
{
	CURL *c = e->curl = curl_easy_init();

	if (!c || curl_easy_setopt(c, CURLOPT_SSL_CTX_FUNCTION, set_esxi_tls_verify_callback) != CURLE_OK)
		return err_set(err, ENOTSUP, "libcurl cannot be used: it has to be built with OpenSSL");
	curl_easy_setopt(c, CURLOPT_SSL_CTX_DATA, e);
	curl_easy_setopt(c, CURLOPT_SSL_VERIFYHOST, e->options.thumbprint ? 0L : 2L);
	if (e->options.ca.len) {
		struct curl_blob ca = {e->options.ca.data, e->options.ca.len, CURL_BLOB_COPY};

		curl_easy_setopt(c, CURLOPT_CAINFO_BLOB, &ca);
		curl_easy_setopt(c, CURLOPT_CAPATH, NULL);
	}
	curl_easy_setopt(c, CURLOPT_PROTOCOLS_STR, "https");
	curl_easy_setopt(c, CURLOPT_PROXY, "");
	curl_easy_setopt(c, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	curl_easy_setopt(c, CURLOPT_COOKIEFILE, ""); /* keeps the session's cookie in memory */
	curl_easy_setopt(c, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(c, CURLOPT_CONNECTTIMEOUT, CONNECT_S);
	curl_easy_setopt(c, CURLOPT_LOW_SPEED_LIMIT, 1L);
	curl_easy_setopt(c, CURLOPT_LOW_SPEED_TIME, STALL_S);
	curl_easy_setopt(c, CURLOPT_BUFFERSIZE, 512L << 10);
	curl_easy_setopt(c, CURLOPT_ERRORBUFFER, e->problem);
	curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, on_esxi_http_data);
	curl_easy_setopt(c, CURLOPT_WRITEDATA, e);
	curl_easy_setopt(c, CURLOPT_XFERINFOFUNCTION, on_esxi_http_progress);
	curl_easy_setopt(c, CURLOPT_XFERINFODATA, e);
	curl_easy_setopt(c, CURLOPT_NOPROGRESS, 0L);
	set_soap_version(e, API_OLDEST);
	return 0;
}

static int fail_esxi_certificate(struct esxi *e, struct err *err)
{
	const char *host = e->options.address->host;

	if (e->options.thumbprint)
		return err_set_status(err, EACCES, STATUS(PERMISSION),
				      "the certificate of %s has another SHA-256 thumbprint: %s", host, e->sha256);
	return err_set_status(err, EACCES, STATUS(PERMISSION),
			      "cannot verify the certificate of %s (%.120s). Name its CA with --ca-file; or, if the "
			      "host's console shows the same thumbprint, add --thumbprint %s",
			      host, e->problem, e->sha256);
}

/* Returns -EAGAIN if another try may succeed. */
static int esxi_http_request_once(struct esxi *e, struct err *err)
{
	const char *host = e->options.address->host;

	e->reply->len = 0;
	e->polled_at = 0;
	e->problem[0] = '\0';
	CURLcode code = curl_easy_perform(e->curl);
	curl_easy_getinfo(e->curl, CURLINFO_RESPONSE_CODE, &e->status);
	if (code == CURLE_ABORTED_BY_CALLBACK)
		return e->options.pause(e->options.data, 0, err);
	if (code == CURLE_PEER_FAILED_VERIFICATION)
		return fail_esxi_certificate(e, err);
	if (code == CURLE_WRITE_ERROR)
		return err_set_status(err, EMSGSIZE, STATUS(BAD_DATA), "%s sends more than the %zu bytes expected",
				      host, e->reply_max);
	if (code != CURLE_OK)
		return err_set_status(err, EAGAIN, STATUS(UNAVAILABLE), "no answer from %s: %s", host,
				      e->problem[0] ? e->problem : curl_easy_strerror(code));
	/* ESXi answers so while it limits the rate of requests. */
	return e->status == 503 ? err_set_status(err, EAGAIN, STATUS(UNAVAILABLE), "%s is too busy (HTTP 503)", host)
				: 0;
}

static int esxi_http_request_with_retry(struct esxi *e, const char *url, struct buf *reply, size_t max, struct err *err)
{
	int rc;

	e->reply = reply;
	e->reply_max = max;
	curl_easy_setopt(e->curl, CURLOPT_URL, url);
	rc = esxi_http_request_once(e, err);
	/* Before the login, the address is probably wrong. */
	for (unsigned i = 0; rc == -EAGAIN && e->logged_in && !e->closing && i + 1 < TRIES; i++)
		rc = e->options.pause(e->options.data, FIRST_PAUSE_MS << i, err) ?: esxi_http_request_once(e, err);
	return rc;
}

/* ---- SOAP ---- */

static void wipe_buffer(struct buf *b)
{
	if (b->data)
		explicit_bzero(b->data, b->cap);
	buf_free(b);
}

static void append_xml_escaped(struct buf *b, const char *before, const char *text, const char *after)
{
	buf_printf(b, "%s", before);
	for (; *text; text++)
		if (strchr("<>&\"'", *text))
			buf_printf(b, "&#%d;", *text);
		else
			buf_append(b, text, 1);
	buf_printf(b, "%s", after);
}

static int esxi_soap_call_once(struct esxi *e, const char *method, const char *arguments, struct buf *reply,
			       struct err *err)
{
	_cleanup_free_ char *url = str_printf("%s/sdk", e->origin);
	struct buf body = {0};

	buf_printf(&body,
		   "<?xml version=\"1.0\" encoding=\"UTF-8\"?><Envelope "
		   "xmlns=\"http://schemas.xmlsoap.org/soap/envelope/\" "
		   "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\"><Body><%s "
		   "xmlns=\"urn:vim25\">%s</%s></Body></Envelope>",
		   method, arguments, method);
	curl_easy_setopt(e->curl, CURLOPT_RANGE, NULL);
	curl_easy_setopt(e->curl, CURLOPT_HTTPHEADER, e->soap_headers);
	curl_easy_setopt(e->curl, CURLOPT_POSTFIELDS, buf_str(&body));
	int rc = esxi_http_request_with_retry(e, url, reply, LIMIT_XLCFG_BYTES, err);
	wipe_buffer(&body);
	if (rc == 0 && e->status != 200 && e->status != 500)
		return err_set_status(err, EPROTO, STATUS(UNAVAILABLE), "%s answers with HTTP %ld: is it an ESXi host?",
				      url, e->status);
	if (rc < 0)
		return rc;
	rc = vsphere_check_response(buf_str(reply), reply->len, err);
	return rc < 0 ? err_prefix(err, rc, "%s", e->options.address->host) : 0;
}

static int send_esxi_soap_login(struct esxi *e, struct err *err)
{
	struct buf arguments = {0}, reply = {0};

	append_xml_escaped(&arguments, SESSIONS "<userName>", e->options.address->user, "</userName>");
	append_xml_escaped(&arguments, "<password>", e->password, "</password>");
	int rc = esxi_soap_call_once(e, "Login", buf_str(&arguments), &reply, err);
	e->logged_in |= rc == 0;
	wipe_buffer(&arguments);
	buf_free(&reply);
	return rc;
}

/* Frees the arguments. */
static int esxi_soap_call(struct esxi *e, const char *method, struct buf *arguments, struct buf *reply, struct err *err)
{
	int rc = esxi_soap_call_once(e, method, buf_str(arguments), reply, err);

	if (rc == -EKEYEXPIRED)
		rc = send_esxi_soap_login(e, err) ?: esxi_soap_call_once(e, method, buf_str(arguments), reply, err);
	buf_free(arguments);
	return rc;
}

int esxi_connect(const struct esxi_options *options, struct esxi **ret, struct err *err)
{
	struct esxi *e = *ret = mem_alloc(sizeof(*e));
	_cleanup_free_ char *type = NULL, *version = NULL;
	struct buf reply = {0};

	e->options = *options;
	e->origin = str_printf("https://%s:%s", options->address->host, options->address->port);
	int rc = set_up_esxi_curl(e, err);
	rc = rc
		     ?: esxi_soap_call_once(e, "RetrieveServiceContent",
					    "<_this type=\"ServiceInstance\">ServiceInstance</_this>", &reply, err);
	rc = rc ?: vsphere_extract_soap_value(buf_str(&reply), reply.len, "about/apiType", &type, err);
	rc = rc ?: vsphere_extract_soap_value(buf_str(&reply), reply.len, "about/apiVersion", &version, err);
	buf_free(&reply);
	if (rc == 0 && strverscmp(version, API_WITH_TPM) >= 0)
		set_soap_version(e, API_WITH_TPM);
	if (rc == 0 && strcmp(type, "HostAgent") != 0)
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "%s is no ESXi host but a %.40s: name the host that has the machine",
				      options->address->host, type);
	return rc;
}

int esxi_login(struct esxi *e, const char *password, struct err *err)
{
	e->password = str_dup(password);
	return send_esxi_soap_login(e, err);
}

void esxi_close(struct esxi *e)
{
	struct buf reply = {0};

	if (!e)
		return;
	e->closing = true;
	if (e->logged_in) {
		curl_easy_setopt(e->curl, CURLOPT_TIMEOUT, LOGOUT_S);
		esxi_soap_call_once(e, "Logout", SESSIONS, &reply, NULL);
	}
	buf_free(&reply);
	curl_easy_cleanup(e->curl);
	curl_slist_free_all(e->soap_headers);
	if (e->password)
		explicit_bzero(e->password, strlen(e->password));
	free(e->password);
	free(e->origin);
	free(e);
}

const char *esxi_password(const struct esxi *e)
{
	return e->password;
}

const char *esxi_sha1_thumbprint(const struct esxi *e)
{
	return e->sha1;
}

/* Asks for properties of an object, or, for a ContainerView, of the objects in it. */
static int retrieve_vsphere_properties(struct esxi *e, const char *type, const char *id, const char *const *properties,
				       struct buf *reply, struct err *err)
{
	bool view = strcmp(type, "ContainerView") == 0;
	struct buf b = {0};

	buf_printf(&b, COLLECTOR "<specSet><propSet><type>%s</type>", view ? "VirtualMachine" : type);
	for (; *properties; properties++)
		buf_printf(&b, "<pathSet>%s</pathSet>", *properties);
	buf_printf(&b, "</propSet><objectSet><obj type=\"%s\">", type);
	append_xml_escaped(&b, "", id, "</obj>");
	if (view)
		buf_printf(&b, "<skip>true</skip><selectSet xsi:type=\"TraversalSpec\"><type>ContainerView</type>"
			       "<path>view</path><skip>false</skip></selectSet>");
	buf_printf(&b, "</objectSet></specSet><options><maxObjects>%d</maxObjects></options>", PAGE_MACHINES);
	return esxi_soap_call(e, "RetrievePropertiesEx", &b, reply, err);
}

int esxi_list_vms(struct esxi *e, struct vsphere_list *ret, struct err *err)
{
	_cleanup_free_ char *view = NULL;
	struct buf b = {0}, reply = {0};

	/* A view belongs to the session, and ends with it. */
	buf_printf(&b, "<_this type=\"ViewManager\">ViewManager</_this><container type=\"Folder\">ha-folder-root"
		       "</container><type>VirtualMachine</type><recursive>true</recursive>");
	int rc = esxi_soap_call(e, "CreateContainerView", &b, &reply, err);
	rc = rc ?: vsphere_extract_soap_value(buf_str(&reply), reply.len, "", &view, err);
	rc = rc ?: retrieve_vsphere_properties(e, "ContainerView", view, vsphere_summary_properties, &reply, err);
	while (rc == 0) {
		_cleanup_free_ char *token = NULL;
		size_t before = ret->n;
		rc = vsphere_vm_list_read(buf_str(&reply), reply.len, ret, &token, err);
		if (rc < 0 || !*token || ret->n == before)
			break;
		append_xml_escaped(&b, COLLECTOR "<token>", token, "</token>");
		rc = esxi_soap_call(e, "ContinueRetrievePropertiesEx", &b, &reply, err);
	}
	buf_free(&reply);
	return rc;
}

int esxi_get_vm_properties(struct esxi *e, const char *id, struct vsphere_machine *ret, struct err *err)
{
	struct buf reply = {0};
	int rc = retrieve_vsphere_properties(e, "VirtualMachine", id, vsphere_machine_properties, &reply, err);

	*ret = (struct vsphere_machine){0};
	rc = rc ?: vsphere_parse_vm_config(buf_str(&reply), reply.len, ret, err);
	buf_free(&reply);
	return rc;
}

bool esxi_has_autostart(struct esxi *e, const char *id)
{
	static const char *const properties[] = {"config", NULL};
	struct buf reply = {0};
	bool starts = retrieve_vsphere_properties(e, "HostAutoStartManager", "ha-autostart-mgr", properties, &reply,
						  NULL) == 0 &&
		      vsphere_vm_has_autostart(buf_str(&reply), reply.len, id);

	buf_free(&reply);
	return starts;
}

int esxi_shut_down_guest(struct esxi *e, const char *id, struct err *err)
{
	struct buf b = {0}, reply = {0};

	append_xml_escaped(&b, "<_this type=\"VirtualMachine\">", id, "</_this>");
	int rc = esxi_soap_call(e, "ShutdownGuest", &b, &reply, err);
	buf_free(&reply);
	return rc;
}

/* ---- files ---- */

static void append_url_encoded(struct buf *b, const char *text, const char *also_plain)
{
	for (const unsigned char *p = (const unsigned char *)text; *p; p++)
		buf_printf(b, isalnum(*p) || strchr("-_.", *p) || strchr(also_plain, *p) ? "%c" : "%%%02X", *p);
}

static int get_esxi_http_range(struct esxi *e, const char *url, uint64_t offset, size_t len, struct buf *out,
			       struct err *err)
{
	_cleanup_free_ char *range = str_printf("%" PRIu64 "-%" PRIu64, offset, offset + len - 1);

	curl_easy_setopt(e->curl, CURLOPT_HTTPGET, 1L);
	curl_easy_setopt(e->curl, CURLOPT_HTTPHEADER, NULL);
	curl_easy_setopt(e->curl, CURLOPT_RANGE, range);
	return esxi_http_request_with_retry(e, url, out, len, err);
}

/* Checks that the answer has exactly the bytes that were asked for. */
static int check_esxi_http_range(struct esxi *e, uint64_t offset, size_t len, size_t got, uint64_t *ret_size,
				 struct err *err)
{
	uint64_t first = 0, size = got;
	struct curl_header *range;

	if (e->status == 404)
		return err_set_status(err, ENOENT, STATUS(FAILED), "the host has no such file");
	if (e->status == 401 || e->status == 403)
		return err_set_status(err, EACCES, STATUS(PERMISSION), "the user may not read the datastore");
	if (e->status == 500)
		return err_set_status(err, EBUSY, STATUS(UNAVAILABLE), "the host does not release the file (HTTP 500)");
	if (e->status == 206 && curl_easy_header(e->curl, "Content-Range", 0, CURLH_HEADER, -1, &range) == CURLHE_OK) {
		if (sscanf(range->value, "bytes %18" SCNu64 "-%*18[0-9]/%18" SCNu64, &first, &size) != 2)
			first = UINT64_MAX;
	} else if (e->status != 200) {
		return err_set_status(err, EPROTO, STATUS(FAILED), "the host answers with HTTP %ld", e->status);
	}
	if (first != offset || size <= offset || got != (size - offset < len ? size - offset : len))
		return err_set_status(err, EPROTO, STATUS(BAD_DATA), "the host sends other bytes than were asked for");
	*ret_size = size;
	return 0;
}

int esxi_read_datastore_file(struct esxi *e, const char *path, uint64_t offset, size_t len, struct buf *out,
			     uint64_t *ret_size, struct err *err)
{
	_cleanup_free_ char *datastore = NULL;
	struct buf url = {0};
	const char *file;
	int rc = esxi_datastore_path_split(path, &datastore, &file, err);

	if (rc < 0)
		return rc;
	buf_printf(&url, "%s/folder/", e->origin);
	append_url_encoded(&url, file, "/");
	buf_printf(&url, "?dcPath=ha-datacenter&dsName=");
	append_url_encoded(&url, datastore, "");
	rc = get_esxi_http_range(e, buf_str(&url), offset, len, out, err);
	if (rc == 0 && e->status == 401)
		rc = send_esxi_soap_login(e, err) ?: get_esxi_http_range(e, buf_str(&url), offset, len, out, err);
	rc = rc ?: check_esxi_http_range(e, offset, len, out->len, ret_size, err);
	buf_free(&url);
	return rc < 0 && rc != -EINTR ? err_prefix(err, rc, "%.200s", path) : rc;
}
