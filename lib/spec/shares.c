#include "lib/spec/shares.h"

#include <errno.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/spec/fields.h"

/* Such a path is below a directory exactly if its text begins with that directory's. */
static bool is_normalized_path(const char *path)
{
	if (*path != '/')
		return false;
	for (size_t len; *path; path += 1 + len) {
		len = strcspn(path + 1, "/");
		if (len <= 2 && strspn(path + 1, ".") == len)
			return false;
	}
	return true;
}

int shares_validate_virtiofs_dir(const Gantry__DomainSpec *spec, size_t i, struct err *err)
{
	const Gantry__Share *share = spec->shares[i];

	if (i >= LIMIT_DOMAIN_SHARES)
		return err_set(err, EINVAL, "share: more than %d directories", LIMIT_DOMAIN_SHARES);
	if (spec_fields_check_texts_and_enums(&share->base, err) < 0)
		return -EINVAL;
	if (!*share->tag)
		return err_set(err, EINVAL, "share: tag= is missing: the name by which the guest mounts the directory");
	if (!is_normalized_path(share->path))
		return err_set(err, EINVAL,
			       "share %s: path '%.120s' must be absolute, without '.', '..', '//' or a '/' at its end",
			       share->tag, share->path);
	if (strchr(share->path, ','))
		return err_set(err, EINVAL, "share %s: its path must not have a comma", share->tag);
	for (size_t k = 0; k < i; k++)
		if (strcmp(spec->shares[k]->tag, share->tag) == 0)
			return err_set(err, EINVAL, "share: two directories have the tag %s", share->tag);
	return 0;
}

const char *shares_path_relative_to_dir(const char *directory, const char *path)
{
	size_t len = strlen(directory);

	while (len > 0 && directory[len - 1] == '/')
		len--;
	return strncmp(directory, path, len) == 0 && path[len] == '/' && path[len + 1] ? path + len + 1 : NULL;
}
