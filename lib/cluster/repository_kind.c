#include "lib/cluster/repository_kind.h"

#include <errno.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "lib/cluster/pool_kind.h"
#include "lib/pb/pb.h"

#define LOWER "abcdefghijklmnopqrstuvwxyz"
#define LETTERS LOWER "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"
#define HOST_CHARS LETTERS DIGITS ".-:[]"
#define PATH_CHARS LETTERS DIGITS "/._-+:@=~"
/* Amazon's rules for names of buckets. */
#define BUCKET_MIN 3
#define BUCKET_MAX 63
#define SECRET_CHARS_MAX 256

static bool string_has_only_chars(const char *text, const char *chars)
{
	return text[strspn(text, chars)] == '\0';
}

/* Returns whether the text begins with a host's name or address and a '/', and sets *ret_path to the rest. */
static bool is_valid_repo_host(const char *text, const char **ret_path)
{
	size_t len = strspn(text, HOST_CHARS);

	*ret_path = text + len + 1;
	return len > 0 && len <= LIMIT_NAME_CHARS && text[len] == '/' && *text != '-' && *text != '.';
}

static bool is_valid_repo_path(const char *path)
{
	return string_has_only_chars(path, PATH_CHARS) && !strstr(path, "//") && !strstr(path, "/.") && *path != '.' &&
	       *path != '/';
}

static bool is_valid_s3_bucket_and_prefix(const char *path)
{
	size_t len = strcspn(path, "/");

	return is_valid_repo_path(path) && len >= BUCKET_MIN && len <= BUCKET_MAX &&
	       strspn(path, LOWER DIGITS ".-") == len && *path != '-';
}

enum repository_kind repository_kind_from_url(const char *url)
{
	static const struct {
		const char *begins;
		enum repository_kind kind;
		bool has_host;
		bool (*rest_ok)(const char *rest);
	} forms[] = {{"dir:/", REPOSITORY_DIR, false, is_valid_repo_path},
		     {"nfs://", REPOSITORY_NFS, true, is_valid_repo_path},
		     {"s3://", REPOSITORY_S3, true, is_valid_s3_bucket_and_prefix}};

	for (size_t i = 0; i < ARRAY_SIZE(forms) && strlen(url) <= LIMIT_PATH_CHARS; i++) {
		size_t len = strlen(forms[i].begins);
		const char *rest = url + len;

		if (strncmp(url, forms[i].begins, len) == 0 &&
		    (!forms[i].has_host || is_valid_repo_host(rest, &rest)) && *rest && forms[i].rest_ok(rest))
			return forms[i].kind;
	}
	return REPOSITORY_NONE;
}

void repository_normalize_url(Gantry__Repository *r)
{
	_cleanup_free_ char *url =
		*r->url == '/' ? str_printf("dir:%s", r->url) : pool_kind_nfs_source_to_url("nfs://", r->url);

	/* s3:/BUCKET lacks a slash, and names no NFS server. */
	if (url && strncmp(r->url, "s3:", strlen("s3:")) != 0)
		pb_set_string(&r->url, url);
}

static int check_s3_keys_and_region(const Gantry__Repository *r, struct err *err)
{
	/* Both become parts of HTTP headers. */
	const struct {
		const char *what, *text;
	} secrets[] = {{"access key", r->access_key}, {"secret key", r->secret_key}};

	for (size_t i = 0; i < ARRAY_SIZE(secrets); i++)
		if (!*secrets[i].text || strlen(secrets[i].text) > SECRET_CHARS_MAX ||
		    !string_has_only_chars(secrets[i].text, LETTERS DIGITS "/+=._-~!@#$%^&*:"))
			return err_set_status(err, EINVAL, STATUS(BAD_DATA),
					      "the %s is missing, has blanks or other invalid characters, or is longer "
					      "than %d",
					      secrets[i].what, SECRET_CHARS_MAX);
	if (strlen(r->region) > LIMIT_KEYWORD_CHARS || !string_has_only_chars(r->region, LETTERS DIGITS "-"))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "invalid region '%.64s'", r->region);
	return 0;
}

/* Returns the first directory of the path if systemd keeps clusterd from writing to it (ProtectHome in
 * clusterd.service), otherwise NULL. */
static const char *find_systemd_sandboxed_dir(const char *path)
{
	static const char *const directories[] = {"/home", "/root", "/run/user"};

	for (size_t i = 0; i < ARRAY_SIZE(directories); i++) {
		size_t len = strlen(directories[i]);

		if (strncmp(path, directories[i], len) == 0 && (path[len] == '/' || path[len] == '\0'))
			return directories[i];
	}
	return NULL;
}

int repository_check_config(const Gantry__Repository *r, struct err *err)
{
	enum repository_kind kind = repository_kind_from_url(r->url);
	const char *hidden = kind == REPOSITORY_DIR ? find_systemd_sandboxed_dir(r->url + strlen("dir:")) : NULL;

	if (kind == REPOSITORY_NONE)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "invalid repository '%.100s': use " REPOSITORY_FORMS
				      ", with letters, digits and . _ - + : @ = ~",
				      r->url);
	if (hidden)
		return err_set_status(
			err, EINVAL, STATUS(BAD_DATA),
			"invalid repository '%.100s': the service clusterd has no access to %s; use another "
			"directory, such as dir:/srv/backup",
			r->url, hidden);
	if (kind == REPOSITORY_DIR && pool_kind_check_directory(r->url + strlen("dir:"), err) < 0)
		return -EINVAL;
	if (r->key.len != REPOSITORY_KEY_BYTES)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "the key has %zu bytes instead of %d", r->key.len,
				      REPOSITORY_KEY_BYTES);
	if (*r->id && !uuid_is_valid(r->id))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "'%.60s' is no id of a repository", r->id);
	if (r->lock_days > LIMIT_LOCK_DAYS)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "backups can be locked for %d days at most",
				      LIMIT_LOCK_DAYS);
	if (kind == REPOSITORY_S3)
		return check_s3_keys_and_region(r, err);
	if (r->lock_days)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "only an S3 bucket can lock backups");
	if (*r->access_key || *r->secret_key || *r->region || r->http)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "only a repository in S3 has access keys and a region");
	return 0;
}

const Gantry__RepositoryStatus *repository_get_status(const Gantry__Repository *r)
{
	static const Gantry__RepositoryStatus unknown = GANTRY__REPOSITORY_STATUS__INIT;

	return r->status ?: &unknown;
}

bool repository_backup_is_damaged(const Gantry__Repository *r, const char *domain_uuid, uint64_t time_ms)
{
	const Gantry__RepositoryStatus *status = repository_get_status(r);

	for (size_t i = 0; i < status->n_damaged; i++)
		if (status->damaged[i]->time_ms == time_ms && strcmp(status->damaged[i]->domain_uuid, domain_uuid) == 0)
			return true;
	return false;
}

bool repository_backup_may_be_damaged(const Gantry__Repository *r, const char *domain_uuid, uint64_t time_ms)
{
	return repository_get_status(r)->more_damaged || repository_backup_is_damaged(r, domain_uuid, time_ms);
}
