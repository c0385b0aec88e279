/* Fills in what a client may leave out of the storage of an import or a new domain. Pure. */
#pragma once

#include "clusterd/core/model/model.h"
#include "proto/ctl.pb-c.h"

/* Chooses the only pool of the user (NULL: root), sets the form of a URL that may be recorded, and turns
 * CmdDomainCreate.storage into disks and new volumes. Call it before command_complete(); it ignores other messages.
 * -EINVAL, with a status: the user has to choose a pool, or `storage` is invalid. Also fails like image_url_complete().
 */
int storage_request_complete(const struct model *m, const Gantry__User *user, Gantry__CtlMessage *request,
			     struct err *err);
