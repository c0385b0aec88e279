#include "storage/backup/repo_keys.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/credential.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

/* No backup can be read without the list, so it is stored twice. */
static const char *const list_directories[] = {"keys", "keys-copy"};

struct repo_keys {
	struct store *store;
	const Gantry__RepositoryMark *mark;
	const Gantry__Repository *address;
	uint8_t key[LIMIT_REPO_KEYS][REPO_KEY_BYTES]; /* newest first */
	size_t n;
	bool previous_is_retired;
};

/* Owner: caller. */
static char *repo_key_id(const struct repo_keys *k, size_t i)
{
	char *id = mem_alloc(2 * REPO_DIGEST_BYTES + 1);
	uint8_t check[REPO_DIGEST_BYTES];

	repo_crypt_key_check_value(k->key[i], k->mark, check);
	credential_bytes_to_hex(check, sizeof(check), id);
	return id;
}

/* Reads the object about key i, which no other key can have written. */
static int get_key_object(const struct repo_keys *k, const char *directory, size_t i,
			  const ProtobufCMessageDescriptor *type, void *ret, struct err *err)
{
	_cleanup_free_ char *id = repo_key_id(k, i), *path = str_printf("%s/%s", directory, id);
	struct buf object = {0};
	int rc = k->store->ops->get(k->store, path, repo_crypt_max_object_size(sizeof(k->key)), &object, err);
	struct repo_crypt *crypt = rc == 0 ? repo_crypt_new(k->key[i], 1) : NULL;

	if (rc == -EFBIG || (rc == 0 && repo_crypt_decrypt_message(crypt, path, &object, type, ret) < 0))
		rc = err_set(err, EBADMSG, "its file '%s' is damaged; restore it", path);
	repo_crypt_free(crypt);
	buf_free(&object);
	return rc;
}

static int put_key_object(const struct repo_keys *k, const char *directory, size_t i, const void *message,
			  struct err *err)
{
	_cleanup_free_ char *id = repo_key_id(k, i), *path = str_printf("%s/%s", directory, id);
	struct repo_crypt *crypt = repo_crypt_new(k->key[i], 1);
	struct buf packed = {0}, object = {0};
	int rc;

	pb_pack(message, &packed);
	repo_crypt_encrypt_object(crypt, path, packed.data, packed.len, &object);
	rc = k->store->ops->put(k->store, path, object.data, object.len, err);
	repo_crypt_free(crypt);
	OPENSSL_cleanse(packed.data, packed.len);
	buf_free(&packed);
	buf_free(&object);
	return rc;
}

static bool ends_with_first_key(const struct repo_keys *k)
{
	uint8_t check[REPO_DIGEST_BYTES];

	repo_crypt_key_check_value(k->key[k->n - 1], k->mark, check);
	return k->mark->key_check.len == sizeof(check) &&
	       CRYPTO_memcmp(k->mark->key_check.data, check, sizeof(check)) == 0;
}

static int load_earlier_keys(struct repo_keys *k, struct err *err)
{
	Gantry__RepositoryKeys *list = NULL;
	int rc = -ENOENT;

	for (size_t i = 0; i < ARRAY_SIZE(list_directories) && (rc == -ENOENT || rc == -EBADMSG); i++)
		rc = get_key_object(k, list_directories[i], 0, &gantry__repository_keys__descriptor, &list, err);
	if (rc < 0 && rc != -ENOENT)
		return rc;
	for (; list && k->n < LIMIT_REPO_KEYS && k->n * REPO_KEY_BYTES <= list->earlier.len; k->n++)
		memcpy(k->key[k->n], list->earlier.data + (k->n - 1) * REPO_KEY_BYTES, REPO_KEY_BYTES);
	gantry__repository_keys__free_unpacked(list, NULL);
	return ends_with_first_key(k)
		       ? 0
		       : err_set(err, EKEYREJECTED, "the repository at '%s' has another key", k->address->url);
}

int repo_keys_load(struct store *store, const Gantry__RepositoryMark *mark, const Gantry__Repository *r,
		   struct repo_keys **ret, struct err *err)
{
	struct repo_keys *k = mem_alloc(sizeof(*k));
	int rc;

	*k = (struct repo_keys){.store = store, .mark = mark, .address = r, .n = 1};
	memcpy(k->key[0], r->key.data, REPO_KEY_BYTES);
	rc = ends_with_first_key(k) ? 0 : load_earlier_keys(k, err);
	if (rc < 0)
		repo_keys_free(k);
	else
		*ret = k;
	return rc;
}

void repo_keys_free(struct repo_keys *k)
{
	if (k)
		OPENSSL_cleanse(k, sizeof(*k));
	free(k);
}

struct repo_crypt *repo_keys_new_crypt(const struct repo_keys *k)
{
	return repo_crypt_new((const uint8_t *)k->key, k->n);
}

uint32_t repo_keys_generation(const struct repo_keys *k)
{
	return (uint32_t)k->n - 1;
}

/* Checks that key i has no successor, or that this is key 0. A damaged record counts as none: it must not lock anybody
 * out, and the successor writes it again. */
static int check_successor_of_key(struct repo_keys *k, size_t i, struct err *err)
{
	_cleanup_free_ char *own = repo_key_id(k, 0), *id = repo_key_id(k, i);
	Gantry__RepositoryRetiredKey *retired = NULL;
	struct err why = {0};
	int rc = get_key_object(k, "retired", i, &gantry__repository_retired_key__descriptor, &retired, &why);

	if (rc < 0)
		return rc == -ENOENT || rc == -EBADMSG ? 0 : err_set(err, -rc, "%s", why.text);
	if (i && strcmp(retired->successor, own) == 0)
		k->previous_is_retired = true;
	else
		rc = err_set(err, EKEYREVOKED,
			     "its key was replaced (retired/%.12s...): use the new one; a cluster gets it by "
			     "'clusterctl repo rotate-key %s --key-file FILE'",
			     id, k->address->name);
	gantry__repository_retired_key__free_unpacked(retired, NULL);
	return rc;
}

int repo_keys_check_not_retired(struct repo_keys *k, struct err *err)
{
	return check_successor_of_key(k, 0, err);
}

int repo_keys_check_current(struct repo_keys *k, struct err *err)
{
	int rc = check_successor_of_key(k, 0, err);

	return rc == 0 && k->n > 1 ? check_successor_of_key(k, 1, err) : rc;
}

int repo_keys_retire_previous(struct repo_keys *k, struct err *err)
{
	Gantry__RepositoryRetiredKey retired = GANTRY__REPOSITORY_RETIRED_KEY__INIT;
	int rc;

	if (k->n == 1 || k->previous_is_retired)
		return 0;
	rc = check_successor_of_key(k, 1, err);
	if (rc < 0 || k->previous_is_retired)
		return rc;
	retired.successor = repo_key_id(k, 0);
	rc = put_key_object(k, "retired", 1, &retired, err);
	free(retired.successor);
	/* Another cluster may have chosen another successor at the same time. */
	return rc ?: check_successor_of_key(k, 1, err);
}

int repo_keys_reinstate(struct repo_keys *k, struct err *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < 2 && i < k->n; i++) {
		_cleanup_free_ char *id = repo_key_id(k, i), *path = str_printf("retired/%s", id);

		rc = check_successor_of_key(k, i, err);
		if (rc == -EKEYREVOKED)
			rc = k->store->ops->remove(k->store, path, err);
	}
	return rc;
}

int repo_keys_store(struct repo_keys *k, uint64_t locked_until_ms, struct err *err)
{
	Gantry__RepositoryKeys list = GANTRY__REPOSITORY_KEYS__INIT;
	int rc = 0;

	list.earlier = (ProtobufCBinaryData){.data = k->key[1], .len = (k->n - 1) * REPO_KEY_BYTES};
	k->store->lock_until_s = locked_until_ms / 1000;
	for (size_t i = 0; k->n > 1 && rc == 0 && i < ARRAY_SIZE(list_directories); i++)
		rc = put_key_object(k, list_directories[i], 0, &list, err);
	k->store->lock_until_s = 0;
	return rc;
}

int repo_keys_add(const struct repo_keys *k, const uint8_t key[REPO_KEY_BYTES], uint64_t locked_until_ms,
		  struct err *err)
{
	struct repo_keys next = {.store = k->store, .mark = k->mark, .n = k->n + 1};
	int rc;

	if (k->n == LIMIT_REPO_KEYS)
		return err_set(err, E2BIG, "it has had %d keys, which is the limit: sync it to a new repository",
			       LIMIT_REPO_KEYS);
	for (size_t i = 0; i < k->n; i++)
		if (CRYPTO_memcmp(k->key[i], key, REPO_KEY_BYTES) == 0)
			return err_set(err, EINVAL, "it has had this key before: use a new one");
	memcpy(next.key[0], key, REPO_KEY_BYTES);
	memcpy(next.key + 1, k->key, k->n * REPO_KEY_BYTES);
	rc = repo_keys_store(&next, locked_until_ms, err);
	OPENSSL_cleanse(&next, sizeof(next));
	return rc;
}
