/* Checks the request that begins an upload. The model checks the volume only after the upload, which may take hours. */
#pragma once

#include "clusterd/core/model/model.h"
#include "proto/ctl.pb-c.h"

/* Checks the request for an upload. Errors have a status. -ENOENT: there is no such pool; -EINVAL: the name, size or
 * checksum is invalid; -EEXIST: the volume exists. */
int upload_check_request(const struct model *m, const Gantry__CtlUploadBegin *c, struct err *err);
bool upload_is_same_file(const Gantry__CtlUploadBegin *a, const Gantry__CtlUploadBegin *b);
