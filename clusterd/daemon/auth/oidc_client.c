#include "clusterd/daemon/auth/oidc_client.h"

#include <cjose/base64.h>
#include <curl/curl.h>
#include <errno.h>
#include <grp.h>
#include <openssl/sha.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "clusterd/daemon/auth/json_text.h"
#include "clusterd/daemon/auth/oidc_token.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/ctl.pb-c.h"
#include "lib/pb/pb.h"

#define NOBODY 65534
#define NICENESS 5
#define JOB_BYTES (LIMIT_OIDC_CA_BYTES + LIMIT_RPC_ANONYMOUS_FRAME_BYTES)

struct request {
	const char *url;
	const char *form;	  /* NULL: GET */
	const char *access_token; /* or NULL */
	bool basic;		  /* with the client's ID and secret */
};

/* ---- HTTP */

/* Owner: caller. */
static char *url_escape(const char *text)
{
	char *own = curl_easy_escape(NULL, text, 0), *copy = str_dup(own ?: "");

	curl_free(own);
	return copy;
}

static void add_url_parameter(struct buf *form, const char *name, const char *value)
{
	_cleanup_free_ char *text = url_escape(value);

	buf_printf(form, "%s%s=%s", form->len ? "&" : "", name, text);
}

static size_t on_oidc_response_data(char *data, size_t size, size_t n, void *to)
{
	struct buf *body = to;

	if (body->len + n > LIMIT_OIDC_REPLY_BYTES)
		return 0;
	buf_append(body, data, n);
	return n;
}

static void set_oidc_http_request(CURL *curl, const Gantry__OidcProvider *p, const struct request *r)
{
	_cleanup_free_ char *id = url_escape(p->client_id), *secret = url_escape(p->client_secret);
	struct curl_blob ca = {p->ca.data, p->ca.len, CURL_BLOB_COPY};

	curl_easy_setopt(curl, CURLOPT_URL, r->url);
	curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "https");
	curl_easy_setopt(curl, CURLOPT_USERAGENT, "Gantry/" GANTRY_VERSION);
	curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)LIMIT_OIDC_REQUEST_MS);
	if (ca.len > 0) {
		curl_easy_setopt(curl, CURLOPT_CAINFO_BLOB, &ca);
		curl_easy_setopt(curl, CURLOPT_CAINFO, NULL);
		curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
	}
	if (r->form)
		curl_easy_setopt(curl, CURLOPT_POSTFIELDS, r->form);
	if (r->basic) {
		curl_easy_setopt(curl, CURLOPT_USERNAME, id);
		curl_easy_setopt(curl, CURLOPT_PASSWORD, secret);
	}
	if (r->access_token) {
		curl_easy_setopt(curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
		curl_easy_setopt(curl, CURLOPT_XOAUTH2_BEARER, r->access_token);
	}
}

/* Gets a JSON object. -EACCES: the provider refuses; -EIO: other errors. Owner of *ret, also after an error: caller. */
static int fetch_oidc_json(const Gantry__OidcProvider *p, const struct request *r, json_t **ret, struct err *err)
{
	char detail[CURL_ERROR_SIZE] = "";
	CURL *curl = curl_easy_init();
	struct buf body = {0};
	long status = 0;
	CURLcode code;

	set_oidc_http_request(curl, p, r);
	curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_oidc_response_data);
	curl_easy_setopt(curl, CURLOPT_WRITEDATA, &body);
	curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, detail);
	code = curl_easy_perform(curl);
	curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
	curl_easy_cleanup(curl);
	*ret = json_loads(buf_str(&body), JSON_REJECT_DUPLICATES, NULL);
	buf_free(&body);
	if (code != CURLE_OK)
		return err_set(err, EIO,
			       "the OpenID provider does not answer at '%.200s': %s; local users can still log in",
			       r->url, *detail ? detail : curl_easy_strerror(code));
	if (r->form && status >= 400 && status < 500)
		return err_set(err, EACCES, "the OpenID provider refuses the code or the client (%ld %.40s): %.200s",
			       status, get_json_string_field(*ret, "error"),
			       *get_json_string_field(*ret, "error_description")
				       ? get_json_string_field(*ret, "error_description")
				       : "log in again");
	if (status != 200 || !json_is_object(*ret))
		return err_set(err, EIO,
			       "the OpenID provider answers at '%.200s' with status %ld instead of a JSON object",
			       r->url, status);
	return 0;
}

/* ---- the steps */

/* OpenID Connect Discovery 1.0, section 4. */
static int discover_oidc_provider(const Gantry__OidcProvider *p, json_t **ret, struct err *err)
{
	static const char *const needed[] = {"authorization_endpoint", "token_endpoint", "jwks_uri"};
	int len = (int)strlen(p->issuer);
	_cleanup_free_ char *url =
		str_printf("%.*s/.well-known/openid-configuration", len - (p->issuer[len - 1] == '/'), p->issuer);
	int rc = fetch_oidc_json(p, &(struct request){.url = url}, ret, err);

	if (rc == 0 && strcmp(get_json_string_field(*ret, "issuer"), p->issuer) != 0)
		return err_set(err, EIO,
			       "the OpenID provider calls itself '%.200s': give exactly this to 'clusterctl oidc set'",
			       get_json_string_field(*ret, "issuer"));
	for (size_t i = 0; rc == 0 && i < ARRAY_SIZE(needed); i++)
		if (strncmp(get_json_string_field(*ret, needed[i]), "https://", strlen("https://")) != 0)
			rc = err_set(err, EIO, "the OpenID provider has no %s with https", needed[i]);
	return rc;
}

static int fetch_oidc_signing_keys(const Gantry__OidcProvider *p, const json_t *config, json_t **ret, struct err *err)
{
	int rc = fetch_oidc_json(p, &(struct request){.url = get_json_string_field(config, "jwks_uri")}, ret, err);

	if (rc == 0 && oidc_token_count_signing_keys(*ret) == 0)
		return err_set(err, EIO, "the OpenID provider has no RSA or EC key: give it a signing key");
	return rc;
}

/* Returns the SHA-256 of both texts in base64url. Owner: caller. */
static char *sha256_base64url(const char *purpose, const char *text)
{
	_cleanup_free_ char *both = str_printf("%s%s", purpose, text);
	uint8_t hash[SHA256_DIGEST_LENGTH];
	char *encoded = NULL;
	size_t len;

	SHA256((const uint8_t *)both, strlen(both), hash);
	if (!cjose_base64url_encode(hash, sizeof(hash), &encoded, &len, NULL))
		abort(); /* no memory */
	return encoded;
}

static json_t *begin_oidc_login(const Gantry__OidcJob *job, const json_t *config)
{
	_cleanup_free_ char *state = sha256_base64url("state ", job->login->ticket),
			    *nonce = sha256_base64url("nonce ", job->login->ticket);
	_cleanup_free_ char *verifier = sha256_base64url("verifier ", job->login->ticket),
			    *challenge = sha256_base64url("", verifier);
	_cleanup_free_ char *scopes = str_printf("openid %s", job->provider->scopes), *url = NULL;
	const char *endpoint = get_json_string_field(config, "authorization_endpoint");
	struct buf query = {0};

	add_url_parameter(&query, "response_type", "code");
	add_url_parameter(&query, "client_id", job->provider->client_id);
	add_url_parameter(&query, "redirect_uri", job->login->redirect_uri);
	add_url_parameter(&query, "scope", scopes);
	add_url_parameter(&query, "state", state);
	add_url_parameter(&query, "nonce", nonce);
	add_url_parameter(&query, "code_challenge", challenge);
	add_url_parameter(&query, "code_challenge_method", "S256");
	url = str_printf("%s%c%s", endpoint, strchr(endpoint, '?') ? '&' : '?', buf_str(&query));
	buf_free(&query);
	return json_pack("{s:s, s:s}", "url", url, "state", state);
}

static bool oidc_supports_basic_auth(const json_t *config)
{
	const json_t *methods = json_object_get(config, "token_endpoint_auth_methods_supported"), *one;
	size_t i;

	json_array_foreach (methods, i, one)
		if (strcmp(json_string_value(one) ?: "", "client_secret_basic") == 0)
			return true;
	return json_array_size(methods) == 0;
}

static int redeem_oidc_auth_code(const Gantry__OidcJob *job, const json_t *config, json_t **ret, struct err *err)
{
	const Gantry__OidcProvider *p = job->provider;
	struct request r = {.url = get_json_string_field(config, "token_endpoint"),
			    .basic = *p->client_secret && oidc_supports_basic_auth(config)};
	_cleanup_free_ char *verifier = sha256_base64url("verifier ", job->login->ticket);
	struct buf form = {0};
	int rc;

	add_url_parameter(&form, "grant_type", "authorization_code");
	add_url_parameter(&form, "code", job->login->code);
	add_url_parameter(&form, "redirect_uri", job->login->redirect_uri);
	add_url_parameter(&form, "code_verifier", verifier);
	if (!r.basic)
		add_url_parameter(&form, "client_id", p->client_id);
	if (!r.basic && *p->client_secret)
		add_url_parameter(&form, "client_secret", p->client_secret);
	r.form = buf_str(&form);
	rc = fetch_oidc_json(p, &r, ret, err);
	buf_free(&form);
	return rc;
}

/* Some providers leave name and groups out of the ID token, and tell them only at their UserInfo endpoint. */
static int fetch_oidc_userinfo(const Gantry__OidcProvider *p, const json_t *config, const json_t *tokens,
			       json_t *claims, struct err *err)
{
	struct request r = {.url = get_json_string_field(config, "userinfo_endpoint"),
			    .access_token = get_json_string_field(tokens, "access_token")};
	json_auto_t *more = NULL;
	int rc;

	if (!*r.url || (oidc_token_claim(claims, p->user_claim) && oidc_token_claim(claims, p->groups_claim)))
		return 0;
	rc = fetch_oidc_json(p, &r, &more, err);
	if (rc == 0 && strcmp(get_json_string_field(more, "sub"), get_json_string_field(claims, "sub")) != 0)
		return err_set(err, EACCES,
			       "the OpenID provider's UserInfo is about another subject than its ID token");
	if (rc == 0)
		json_object_update_missing(claims, more);
	return rc;
}

static int finish_oidc_login(const Gantry__OidcJob *job, const json_t *config, json_t **ret, struct err *err)
{
	_cleanup_free_ char *nonce = sha256_base64url("nonce ", job->login->ticket);
	json_auto_t *tokens = NULL, *keys = NULL, *claims = NULL;
	int rc = redeem_oidc_auth_code(job, config, &tokens, err);

	if (rc == 0)
		rc = fetch_oidc_signing_keys(job->provider, config, &keys, err);
	if (rc == 0)
		rc = oidc_token_verify_signature(get_json_string_field(tokens, "id_token"), keys, &claims, err);
	if (rc == 0)
		rc = oidc_token_check_claims(claims, job->provider, nonce, time(NULL), err);
	if (rc == 0)
		rc = fetch_oidc_userinfo(job->provider, config, tokens, claims, err);
	return rc < 0 ? rc : oidc_token_user(claims, job->provider, ret, err);
}

static int run_oidc_job(const Gantry__OidcJob *job, json_t **ret, struct err *err)
{
	json_auto_t *config = NULL, *keys = NULL;
	int rc = discover_oidc_provider(job->provider, &config, err);

	if (rc < 0)
		return rc;
	if (job->login && *job->login->code)
		return finish_oidc_login(job, config, ret, err);
	if (!job->login)
		rc = fetch_oidc_signing_keys(job->provider, config, &keys, err);
	if (rc == 0)
		*ret = job->login ? begin_oidc_login(job, config)
				  : json_pack("{s:i}", "keys", (int)oidc_token_count_signing_keys(keys));
	return rc;
}

/* ---- the process */

/* The text contains words of the provider, and goes into the log. */
static json_t *oidc_error_to_json(int rc, struct err *err)
{
	for (char *c = err->text; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = '?';
	return json_pack("{s:s, s:i}", "error", err->text, "status",
			 rc == -EACCES ? STATUS(PERMISSION) : STATUS(UNAVAILABLE));
}

void oidc_client_main(void)
{
	static uint8_t packed[JOB_BYTES];
	Gantry__OidcJob *job =
		pb_unpack(&gantry__oidc_job__descriptor, fread(packed, 1, sizeof(packed), stdin), packed);
	json_t *reply = NULL;
	struct err err = {0};
	int rc;

	setpriority(PRIO_PROCESS, 0, NICENESS);
	if (getuid() == 0 && (setgroups(0, NULL) < 0 || setgid(NOBODY) < 0 || setuid(NOBODY) < 0))
		rc = err_set(&err, EIO, "cannot give up the privileges of root: %s", strerror(errno));
	else if (!job || !job->provider || !*job->provider->issuer)
		rc = err_set(&err, EIO, "expected a job of clusterd on stdin");
	else
		rc = run_oidc_job(job, &reply, &err);
	json_dumpf(rc < 0 ? oidc_error_to_json(rc, &err) : reply, stdout, JSON_COMPACT);
	/* Not exit(): LeakSanitizer cannot examine a process that has changed its user. */
	_exit(fflush(stdout) == 0 ? EXIT_SUCCESS : EXIT_FAILURE);
}
