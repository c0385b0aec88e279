#include "clusterd/daemon/api/upload_check.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "clusterd/core/model/projects/projects.h"
#include "lib/cluster/volume_name.h"
#include "clusterd/daemon/api/spool.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

int upload_check_request(const struct model *m, const Gantry__CtlUploadBegin *c, struct err *err)
{
	size_t digits = strspn(c->sha256, "0123456789abcdefABCDEF");
	const struct quota_amounts file = {.of = {[QUOTA_VOLUMES] = 1, [QUOTA_STORAGE] = c->size_bytes}};

	if (!model_pool(m, c->pool))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no pool '%.60s'; see 'clusterctl pool list'",
				      c->pool);
	if (c->for_import && (!*c->name || strlen(c->name) > LIMIT_PATH_CHARS))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "the name of a file has 1 to %d characters",
				      LIMIT_PATH_CHARS);
	if (!c->for_import && !volume_name_is_valid(c->name))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "invalid volume name '%.60s': use " VOLUME_NAME_RULE ", at most %d characters",
				      c->name, LIMIT_NAME_CHARS);
	if (!c->for_import && model_volume(m, c->pool, c->name))
		return err_set_status(err, EEXIST, STATUS(EXISTS), "volume '%s/%s' exists already: choose another name",
				      c->pool, c->name);
	if (c->size_bytes == 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "the file is empty, or size_bytes is missing");
	if (c->sha256[digits] != '\0' || (digits != 0 && digits != SPOOL_SHA256_CHARS))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "invalid sha256 '%.70s': it has %d hexadecimal digits", c->sha256,
				      SPOOL_SHA256_CHARS);
	return model_check_quotas(m, c->project_id, &file, err);
}

bool upload_is_same_file(const Gantry__CtlUploadBegin *a, const Gantry__CtlUploadBegin *b)
{
	return a->for_import == b->for_import && a->project_id == b->project_id && a->size_bytes == b->size_bytes &&
	       a->modified_ms == b->modified_ms && strcasecmp(a->sha256, b->sha256) == 0;
}
