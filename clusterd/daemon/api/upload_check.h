/* Checks the request that begins an upload. The model checks the volume only after the upload, which may take hours. */
#pragma once

#include "clusterd/core/model/model.h"
#include "proto/ctl.pb-c.h"

/* Returns 0 if the pool exists, the name is valid and free, and the file is described properly; otherwise an error with
 * a status. */
int upload_check(const struct model *m, const Gantry__CtlUploadBegin *c, struct err *err);
bool upload_is_same_file(const Gantry__CtlUploadBegin *a, const Gantry__CtlUploadBegin *b);
