#include "lib/pb/secret_mask.h"

#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/base/credential.h"
#include "lib/base/fnv.h"
#include "lib/pb/pb.h"
#include "proto/command.pb-c.h"

#define MASK_BLOCK_BYTES 32   /* DomainSpec.tpm_key may be two keys, which the model takes apart */
#define MASK_HEX_CHARS_MIN 32 /* longer texts may have to be hexadecimal; shorter ones need all letters */

/* SHAKE256 with the key in front is a pseudorandom function (FIPS 202). */
static void replace_by_keyed_hash(const ProtobufCBinaryData *key, const char *label, uint8_t *data, size_t len)
{
	EVP_MD_CTX *ctx = EVP_MD_CTX_new();

	if (!ctx || !EVP_DigestInit_ex(ctx, EVP_shake256(), NULL) || !EVP_DigestUpdate(ctx, key->data, key->len) ||
	    !EVP_DigestUpdate(ctx, label, strlen(label) + 1) || !EVP_DigestUpdate(ctx, data, len) ||
	    !EVP_DigestFinalXOF(ctx, data, len))
		abort();
	EVP_MD_CTX_free(ctx);
}

/* Returns the length of the text's beginning that is no secret, and that the model reads. */
static size_t public_prefix_length(const struct secret *s)
{
	const char *text = (const char *)s->value.data, *server;

	if (strcmp(s->field->name, "password_hash") == 0)
		return strlen(strcmp(text, CREDENTIAL_BY_PAM) == 0 ? text : "$6$");
	if (s->of == &gantry__cmd_peer_cluster_create__descriptor)
		return strchr(text, '.') ? strcspn(text, ".") + 1 : 0; /* the fingerprint of the CA */
	server = strcmp(s->field->name, "url") == 0 ? strstr(text, "://") : NULL;
	return server ? (size_t)(server + 3 - text) + strcspn(server + 3, "/?") + 1 : 0;
}

/* With the field's name as the label, the mask of a VNC password tells nothing about a fence device's. */
static void mask_text(const ProtobufCBinaryData *key, const char *field, uint8_t *text, size_t len)
{
	static const char digits[] = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

	replace_by_keyed_hash(key, field, text, len);
	for (size_t i = 0; i < len; i++)
		text[i] = (uint8_t)digits[text[i] % (len < MASK_HEX_CHARS_MIN ? sizeof(digits) - 1 : 16)];
	if (strcmp(field, "header") == 0)
		text[1] = ':';
}

void secret_mask(const ProtobufCBinaryData *key, const struct secret *s, uint8_t *ret)
{
	size_t len = s->value.len, kept;

	memmove(ret, s->value.data, len);
	if (s->field->type == PROTOBUF_C_TYPE_BYTES) {
		for (size_t at = 0; at < len; at += MASK_BLOCK_BYTES)
			replace_by_keyed_hash(key, "", ret + at, MIN(len - at, MASK_BLOCK_BYTES));
		return;
	}
	kept = public_prefix_length(s);
	if (len >= kept + SECRET_MASK_CHARS_MIN)
		mask_text(key, s->field->name, ret + kept, len - kept);
}

struct masking {
	const ProtobufCBinaryData *key;
	struct buf saved; /* for each secret its ProtobufCBinaryData, and then its bytes */
};

static void save_and_mask_secret(const struct secret *s, void *data)
{
	struct masking *m = data;

	buf_append(&m->saved, &s->value, sizeof(s->value));
	buf_append(&m->saved, s->value.data, s->value.len);
	if (m->key)
		secret_mask(m->key, s, s->value.data);
	else
		memset(s->value.data, '*', s->value.len);
}

/* A copy of a large cluster's state would take several times as long. */
uint64_t secret_mask_pack(const ProtobufCBinaryData *key, void *message, struct buf *out)
{
	ProtobufCBinaryData own_key = {0}, value;
	struct masking m = {.key = key ? &own_key : NULL};
	uint64_t checksum = FNV_BASIS;

	/* The key may be one of the message's secrets. */
	if (key)
		pb_set_bytes(&own_key, key->data, key->len);
	secrets_for_each(message, save_and_mask_secret, &m);
	pb_pack(message, out);
	for (size_t at = 0; at < m.saved.len; at += sizeof(value) + value.len) {
		memcpy(&value, m.saved.data + at, sizeof(value));
		memcpy(value.data, m.saved.data + at + sizeof(value), value.len);
		checksum = fnv_add_bytes(checksum, value.data, value.len);
	}
	buf_free(&m.saved);
	free(own_key.data);
	return checksum;
}
