/* Users, roles, tokens and a user's rights, as the API shows them: without hashes, and with names in place of uuids.
 * Tokens that have expired at now_ms (wall clock) are left out. The caller owns the results. Pure. */
#pragma once

#include "clusterd/core/model/model.h"
#include "proto/ctl.pb-c.h"

Gantry__AccessLists *access_view_users_roles_tokens(const struct model *m, uint64_t now_ms);
/* Returns the user's rights as access_check() finds them. It names no domain that the user may not see. */
Gantry__CtlMe *access_view_own_rights(const struct model *m, const Gantry__User *user, uint64_t now_ms);
