#include "clusterd/daemon/auth/webauthn.h"

#include <cjose/base64.h>
#include <errno.h>
#include <jansson.h>
#include <openssl/err.h>
#include <openssl/sha.h>
#include <openssl/x509.h>
#include <string.h>

#include "clusterd/daemon/auth/json_text.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define HTTPS "https://"
#define DIGITS "0123456789"
/* The authenticator data: the hash of the relying party's ID, flags, the counter; for a new key its make and ID. */
#define AT_FLAGS 32
#define AT_COUNTER 33
#define DATA_BYTES 37
#define AT_ID_LENGTH 53
#define AT_ID 55
#define USER_PRESENT 0x01
#define HAS_NEW_KEY 0x40
#define RSA_MIN_BITS 2048

static int refuse_webauthn_credential(struct err *err, const char *why)
{
	return err_set_status(err, EACCES, STATUS(PERMISSION), "the security key is refused: %s", why);
}

/* ---- origins */

/* Returns whether the DNS name belongs to a host, whose own name may be short or complete. */
static bool is_host_dns_name(const struct model *m, const char *name)
{
	size_t label = strcspn(name, ".");

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const char *host = m->state->hosts[i]->name;

		if (strcasecmp(host, name) == 0 || (strlen(host) == label && strncasecmp(host, name, label) == 0))
			return true;
	}
	return false;
}

char *webauthn_origin(const struct model *m, const char *page)
{
	_cleanup_free_ char *name = NULL;
	const char *port, *parent;

	if (strncmp(page, HTTPS, strlen(HTTPS)) != 0 || strlen(page) > LIMIT_ORIGIN_CHARS)
		return NULL;
	page += strlen(HTTPS);
	port = page + strspn(page, "abcdefghijklmnopqrstuvwxyz-_." DIGITS);
	name = str_printf("%.*s", (int)(port - page), page);
	if (!name[strspn(name, DIGITS ".")] || (*port && (*port != ':' || port[1 + strspn(port + 1, DIGITS)])))
		return NULL;
	/* Browsers do not accept a top-level domain as a relying party. */
	parent = strchr(name, '.');
	if (parent && strchr(parent + 1, '.') && is_host_dns_name(m, name))
		return str_printf(HTTPS "*%s%s", parent, port);
	return str_printf(HTTPS "%s", page);
}

char *webauthn_rp_id(const char *origin)
{
	const char *name = origin + strlen(HTTPS);

	name += *name == '*' ? strlen("*.") : 0;
	return str_printf("%.*s", (int)strcspn(name, ":"), name);
}

/* ---- responses */

/* Checks what the browser says about the page. Owner of *ret_origin, also after an error: caller. */
static int check_webauthn_client_data(const struct model *m, const ProtobufCBinaryData *data, const char *type,
				      const char *challenge, char **ret_origin, struct err *err)
{
	json_t *client = json_loadb((const char *)data->data, data->len, JSON_REJECT_DUPLICATES, NULL);
	const char *page = json_string_value(json_object_get(client, "origin"));
	_cleanup_free_ char *encoded = NULL;
	size_t len;
	int rc = 0;

	*ret_origin = page ? webauthn_origin(m, page) : NULL;
	if (!is_json_string_field_equal(client, "type", type))
		rc = refuse_webauthn_credential(err, "its response is of the wrong type");
	else if (!*challenge ||
		 !cjose_base64url_encode((const uint8_t *)challenge, strlen(challenge), &encoded, &len, NULL) ||
		 !is_json_string_field_equal(client, "challenge", encoded))
		rc = refuse_webauthn_credential(err, "its response is too old, or was used already: begin again");
	else if (!*ret_origin || json_is_true(json_object_get(client, "crossOrigin")))
		rc = refuse_webauthn_credential(err, "it was used on the page of another origin");
	json_decref(client);
	return rc;
}

static int check_authenticator_data(const ProtobufCBinaryData *data, const char *origin, uint32_t *ret_counter,
				    struct err *err)
{
	_cleanup_free_ char *rp_id = webauthn_rp_id(origin);
	uint8_t hash[SHA256_DIGEST_LENGTH];

	SHA256((const uint8_t *)rp_id, strlen(rp_id), hash);
	if (data->len < DATA_BYTES || memcmp(data->data, hash, sizeof(hash)) != 0)
		return refuse_webauthn_credential(err, "its response is for another site");
	if (!(data->data[AT_FLAGS] & USER_PRESENT))
		return refuse_webauthn_credential(err, "nobody has touched it");
	*ret_counter = 0;
	for (size_t i = AT_COUNTER; i < DATA_BYTES; i++)
		*ret_counter = *ret_counter << 8 | data->data[i];
	return 0;
}

/* Returns NULL unless the key is one for ES256, EdDSA or RS256. */
static EVP_PKEY *parse_webauthn_public_key(const ProtobufCBinaryData *der)
{
	const uint8_t *p = der->data;
	EVP_PKEY *key = der->len > 0 && der->len <= LIMIT_KEY_BYTES ? d2i_PUBKEY(NULL, &p, (long)der->len) : NULL;

	if (key && ((EVP_PKEY_is_a(key, "EC") && EVP_PKEY_get_bits(key) == 256) || EVP_PKEY_is_a(key, "ED25519") ||
		    (EVP_PKEY_is_a(key, "RSA") && EVP_PKEY_get_bits(key) >= RSA_MIN_BITS)))
		return key;
	EVP_PKEY_free(key);
	ERR_clear_error(); /* the TLS connections of this thread read the same queue */
	return NULL;
}

static bool webauthn_data_has_credential_id(const ProtobufCBinaryData *data, const ProtobufCBinaryData *id)
{
	return id->len > 0 && data->len >= AT_ID + id->len && data->data[AT_FLAGS] & HAS_NEW_KEY &&
	       (size_t)(data->data[AT_ID_LENGTH] << 8 | data->data[AT_ID_LENGTH + 1]) == id->len &&
	       memcmp(data->data + AT_ID, id->data, id->len) == 0;
}

int webauthn_register(const struct model *m, const Gantry__KeyResponse *response, const char *challenge,
		      Gantry__SecondFactor *factor, struct err *err)
{
	_cleanup_free_ char *origin = NULL;
	uint32_t counter = 0;
	EVP_PKEY *key;
	int rc = check_webauthn_client_data(m, &response->client_data, "webauthn.create", challenge, &origin, err);

	if (rc == 0)
		rc = check_authenticator_data(&response->authenticator_data, origin, &counter, err);
	if (rc < 0)
		return rc;
	if (!webauthn_data_has_credential_id(&response->authenticator_data, &response->id))
		return refuse_webauthn_credential(err, "its response does not contain the new key");
	key = parse_webauthn_public_key(&response->public_key);
	if (!key)
		return refuse_webauthn_credential(err, "it does not sign with ES256, EdDSA or RS256");
	EVP_PKEY_free(key);
	pb_set_bytes(&factor->key_id, response->id.data, response->id.len);
	pb_set_bytes(&factor->public_key, response->public_key.data, response->public_key.len);
	pb_set_string(&factor->origin, origin);
	factor->counter = counter;
	return 0;
}

static bool is_webauthn_signature_valid(const Gantry__KeyResponse *response, const ProtobufCBinaryData *public_key)
{
	EVP_PKEY *key = parse_webauthn_public_key(public_key);
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	uint8_t hash[SHA256_DIGEST_LENGTH];
	struct buf text = {0};
	bool ok;

	SHA256(response->client_data.data, response->client_data.len, hash);
	buf_append(&text, response->authenticator_data.data, response->authenticator_data.len);
	buf_append(&text, hash, sizeof(hash));
	ok = key && context && response->signature.len > 0 &&
	     EVP_DigestVerifyInit(context, NULL, EVP_PKEY_is_a(key, "ED25519") ? NULL : EVP_sha256(), NULL, key) == 1 &&
	     EVP_DigestVerify(context, response->signature.data, response->signature.len, text.data, text.len) == 1;
	ERR_clear_error();
	buf_free(&text);
	EVP_MD_CTX_free(context);
	EVP_PKEY_free(key);
	return ok;
}

int webauthn_verify(const struct model *m, const Gantry__KeyResponse *response, const char *challenge,
		    const Gantry__SecondFactor *factor, uint32_t *ret_counter, struct err *err)
{
	_cleanup_free_ char *origin = NULL;
	int rc = check_webauthn_client_data(m, &response->client_data, "webauthn.get", challenge, &origin, err);

	if (rc == 0 && strcmp(origin, factor->origin) != 0)
		rc = refuse_webauthn_credential(err, "it was used on the page of another origin");
	if (rc == 0)
		rc = check_authenticator_data(&response->authenticator_data, origin, ret_counter, err);
	if (rc == 0 && !is_webauthn_signature_valid(response, &factor->public_key))
		rc = refuse_webauthn_credential(err, "its signature is wrong");
	return rc;
}
