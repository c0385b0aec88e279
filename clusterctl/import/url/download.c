#include "clusterctl/import/url/download.h"

#include <curl/curl.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/credential.h"
#include "lib/base/limits.h"

#define PAUSE_STEP_MS 100
#define BUFFER_BYTES (128L << 10)
#define SILENT_BYTES_PER_S 100L
#define FAIL(d, code, ...) err_set_status((d)->file->err, code, STATUS(FAILED), __VA_ARGS__)

struct checksum {
	const char *name, *expected; /* "": none */
	EVP_MD_CTX *state;
};

/* In this file -EAGAIN means that another attempt may help. */
struct download {
	CURL *curl;
	struct download_file *file;
	struct checksum sums[2];
	bool has_checksum;
	char *validator;      /* of the version that the file is a part of; "": the server gave none */
	uint64_t total_bytes; /* of that version; 0: unknown */
	bool reached;	      /* a server has answered once */
	bool accepted;	      /* the body of this attempt's response continues the file */
	int rc;		      /* why a callback has ended this attempt */
	char curl_error[CURL_ERROR_SIZE];
};

static int discard_downloaded_part(struct download *d)
{
	for (size_t i = 0; i < ARRAY_SIZE(d->sums); i++)
		if (EVP_DigestInit_ex(d->sums[i].state, EVP_get_digestbyname(d->sums[i].name), NULL) != 1)
			abort();
	return download_file_set_size(d->file, 0);
}

/* ---- responses ---- */

static const char *response_header(const struct download *d, const char *name)
{
	struct curl_header *h;

	return curl_easy_header(d->curl, name, 0, CURLH_HEADER, -1, &h) == CURLHE_OK ? h->value : "";
}

/* If-Range takes no weak entity tag. */
static const char *response_validator(const struct download *d)
{
	const char *tag = response_header(d, "ETag"), *best = *tag == '"' ? tag : response_header(d, "Last-Modified");

	return strpbrk(best, "\r\n") ? "" : best;
}

static int accept_whole_file(struct download *d)
{
	curl_off_t length = 0;

	curl_easy_getinfo(d->curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length);
	d->total_bytes = (uint64_t)MAX(length, 0);
	str_set(&d->validator, response_validator(d));
	return download_file_check_size(d->file, d->total_bytes) ?: discard_downloaded_part(d);
}

/* Some servers and proxies ignore If-Range. */
static bool accept_rest_of_file(struct download *d)
{
	const char *validator = response_validator(d);
	uint64_t first, total;

	if (sscanf(response_header(d, "Content-Range"), "bytes %" SCNu64 "-%*[0-9]/%" SCNu64, &first, &total) != 2 ||
	    first == 0 || first != d->file->bytes || (d->total_bytes && total != d->total_bytes) ||
	    (*validator && strcmp(validator, d->validator) != 0))
		return false;
	d->total_bytes = total;
	return true;
}

static int check_response_status(struct download *d)
{
	long status = 0;

	curl_easy_getinfo(d->curl, CURLINFO_RESPONSE_CODE, &status);
	d->reached = true;
	d->accepted = status == 200 || (status == 206 && accept_rest_of_file(d));
	if (d->accepted)
		return status == 200 ? accept_whole_file(d) : 0;
	if (status == 206 || status == 416)
		return discard_downloaded_part(d) ?: FAIL(d, EAGAIN, "the server does not send the rest of the file");
	if (status == 408 || status == 429 || status >= 500)
		return FAIL(d, EAGAIN, "the server answers with HTTP status %ld", status);
	return FAIL(d, EREMOTEIO, "the server answers with HTTP status %ld: check %s", status,
		    status == 401 || status == 403 ? "the credentials in the URL" : "the URL");
}

static size_t on_response_data(char *data, size_t one, size_t len, void *download)
{
	struct download *d = download;

	if (d->rc == 0 && !d->accepted)
		d->rc = check_response_status(d);
	d->rc = d->rc ?: download_file_append(d->file, data, len);
	for (size_t i = 0; d->rc == 0 && i < ARRAY_SIZE(d->sums); i++)
		if (*d->sums[i].expected)
			EVP_DigestUpdate(d->sums[i].state, data, len);
	return d->rc == 0 ? len : 0;
}

static int report_download_progress(const struct download *d)
{
	return d->file->on_progress(d->file->data, "downloaded", d->file->bytes, d->total_bytes);
}

static int on_curl_progress(void *download, curl_off_t to_get, curl_off_t got, curl_off_t to_send, curl_off_t sent)
{
	struct download *d = download;

	d->rc = d->rc ?: report_download_progress(d);
	return d->rc < 0;
}

/* ---- attempts ---- */

static int explain_curl_error(struct download *d, CURLcode code)
{
	const char *text = *d->curl_error ? d->curl_error : curl_easy_strerror(code);

	switch (code) {
	case CURLE_UNSUPPORTED_PROTOCOL:
		return FAIL(
			d, EREMOTEIO,
			"the server leads to another protocol: only HTTP and HTTPS are allowed, and a redirect from "
			"HTTPS to HTTP needs --sha256 or --sha512");
	case CURLE_TOO_MANY_REDIRECTS:
		return FAIL(d, EREMOTEIO, "the server redirects more than %d times: check the URL",
			    LIMIT_DOWNLOAD_REDIRECTS);
	case CURLE_URL_MALFORMAT: /* its text may quote the URL */
		return FAIL(d, EREMOTEIO, "the URL, or one that it redirects to, is invalid");
	case CURLE_PEER_FAILED_VERIFICATION:
	case CURLE_SSL_CACERT_BADFILE:
		return FAIL(d, EREMOTEIO, "%s; --ca-file names the server's CA", text);
	case CURLE_COULDNT_RESOLVE_PROXY:
	case CURLE_COULDNT_RESOLVE_HOST:
	case CURLE_COULDNT_CONNECT:
	case CURLE_SSL_CONNECT_ERROR:
	case CURLE_OPERATION_TIMEDOUT:
		if (!d->reached)
			return FAIL(d, EREMOTEIO, "%s; check the URL, and that the hosts can reach its server", text);
		return FAIL(d, EAGAIN, "%s", text);
	default:
		return FAIL(d, EAGAIN, "%s", text);
	}
}

static int attempt_download(struct download *d)
{
	/* Without either of the two, nothing would notice parts of different versions. */
	const bool resumes = d->file->bytes > 0 && (*d->validator || d->has_checksum);
	_cleanup_free_ char *range = str_printf("%" PRIu64 "-", d->file->bytes),
			    *condition = str_printf("If-Range: %s", d->validator);
	struct curl_slist header = {.data = condition};
	CURLcode code;

	d->rc = 0;
	d->accepted = false;
	curl_easy_setopt(d->curl, CURLOPT_RANGE, resumes ? range : NULL);
	curl_easy_setopt(d->curl, CURLOPT_HTTPHEADER, resumes && *d->validator ? &header : NULL);
	code = curl_easy_perform(d->curl);
	if (d->rc == 0 && code != CURLE_OK)
		return explain_curl_error(d, code);
	if (d->rc == 0 && !d->accepted)
		d->rc = check_response_status(d);
	if (d->rc == 0 && d->total_bytes && d->file->bytes != d->total_bytes)
		return FAIL(d, EAGAIN, "the server has sent %" PRIu64 " of %" PRIu64 " bytes", d->file->bytes,
			    d->total_bytes);
	return d->rc;
}

static int pause_download(const struct download *d, uint32_t ms)
{
	int rc = 0;

	for (uint32_t slept = 0; rc == 0 && slept < ms; slept += PAUSE_STEP_MS) {
		usleep(PAUSE_STEP_MS * 1000);
		rc = report_download_progress(d);
	}
	return rc;
}

static int download_with_retries(struct download *d, uint32_t retry_ms)
{
	uint64_t furthest = 0;
	unsigned failures = 0;
	int rc;

	while ((rc = attempt_download(d)) == -EAGAIN) {
		failures = d->file->bytes > furthest ? 0 : failures + 1;
		furthest = MAX(furthest, d->file->bytes);
		if (failures == LIMIT_DOWNLOAD_ATTEMPTS)
			return err_prefix(d->file->err, -EREMOTEIO, "%u attempts got no further, try again later",
					  failures);
		rc = pause_download(d, retry_ms << failures);
		if (rc < 0)
			break;
	}
	return rc;
}

static int verify_download_checksum(const struct checksum *sum, struct err *err)
{
	uint8_t digest[EVP_MAX_MD_SIZE];
	char found[2 * EVP_MAX_MD_SIZE + 1];
	unsigned len = 0;

	EVP_DigestFinal_ex(sum->state, digest, &len);
	credential_bytes_to_hex(digest, len, found);
	if (!*sum->expected || strcasecmp(found, sum->expected) == 0)
		return 0;
	return err_set_status(err, EBADMSG, STATUS(BAD_DATA),
			      "wrong checksum: the %s of the file, before it is unpacked, is %s; check the URL and the "
			      "checksum",
			      sum->name, found);
}

static void configure_download(struct download *d, const Gantry__ImportUrl *url)
{
	const bool needs_tls = strncasecmp(url->url, "https:", 6) == 0 && !d->has_checksum;
	struct curl_blob ca = {url->ca.data, url->ca.len, CURL_BLOB_COPY};

	curl_easy_setopt(d->curl, CURLOPT_URL, url->url);
	curl_easy_setopt(d->curl, CURLOPT_PROTOCOLS_STR, needs_tls ? "https" : "http,https");
	/* Fence agents would inherit an https_proxy of clusterd, too. */
	curl_easy_setopt(d->curl, CURLOPT_PROXY, getenv("GANTRY_DOWNLOAD_PROXY"));
	curl_easy_setopt(d->curl, CURLOPT_FOLLOWLOCATION, 1L);
	curl_easy_setopt(d->curl, CURLOPT_MAXREDIRS, (long)LIMIT_DOWNLOAD_REDIRECTS);
	curl_easy_setopt(d->curl, CURLOPT_USERAGENT, "gantry/" GANTRY_VERSION);
	curl_easy_setopt(d->curl, CURLOPT_CONNECTTIMEOUT, (long)LIMIT_DOWNLOAD_SILENT_S);
	curl_easy_setopt(d->curl, CURLOPT_LOW_SPEED_TIME, (long)LIMIT_DOWNLOAD_SILENT_S);
	curl_easy_setopt(d->curl, CURLOPT_LOW_SPEED_LIMIT, SILENT_BYTES_PER_S);
	curl_easy_setopt(d->curl, CURLOPT_BUFFERSIZE, BUFFER_BYTES);
	curl_easy_setopt(d->curl, CURLOPT_ERRORBUFFER, d->curl_error);
	curl_easy_setopt(d->curl, CURLOPT_WRITEFUNCTION, on_response_data);
	curl_easy_setopt(d->curl, CURLOPT_WRITEDATA, d);
	curl_easy_setopt(d->curl, CURLOPT_XFERINFOFUNCTION, on_curl_progress);
	curl_easy_setopt(d->curl, CURLOPT_XFERINFODATA, d);
	curl_easy_setopt(d->curl, CURLOPT_NOPROGRESS, 0L);
	if (ca.len) {
		curl_easy_setopt(d->curl, CURLOPT_CAINFO_BLOB, &ca);
		curl_easy_setopt(d->curl, CURLOPT_CAPATH, NULL);
	}
}

int download_url(const Gantry__ImportUrl *url, struct download_file *f, uint32_t retry_ms)
{
	struct download d = {
		.curl = curl_easy_init(),
		.file = f,
		.sums = {{"SHA256", url->sha256, EVP_MD_CTX_new()}, {"SHA512", url->sha512, EVP_MD_CTX_new()}},
		.has_checksum = *url->sha256 || *url->sha512,
		.validator = str_dup(""),
	};
	int rc;

	if (!d.curl || !d.sums[0].state || !d.sums[1].state)
		abort();
	configure_download(&d, url);
	rc = download_with_retries(&d, retry_ms) ?: download_file_set_size(f, f->bytes);
	if (rc == 0 && f->bytes == 0)
		rc = FAIL(&d, EREMOTEIO, "the file is empty: check the URL");
	for (size_t i = 0; i < ARRAY_SIZE(d.sums); i++) {
		rc = rc ?: verify_download_checksum(&d.sums[i], f->err);
		EVP_MD_CTX_free(d.sums[i].state);
	}
	curl_easy_cleanup(d.curl);
	free(d.validator);
	return rc;
}
