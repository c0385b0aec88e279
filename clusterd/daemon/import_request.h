/* Fills in what a client may leave out of an import. Pure. */
#pragma once

#include "clusterd/core/model/model.h"
#include "proto/ctl.pb-c.h"

/* Chooses the only pool of the user (NULL: root) for an import from a URL, and sets the form of the URL that may be
 * recorded. Call it before the rights are checked; it ignores other messages. -EINVAL, with a status: the user has to
 * choose a pool. Also fails like image_url_complete(). */
int import_request_complete(const struct model *m, const Gantry__User *user, Gantry__CtlMessage *request,
			    struct err *err);
