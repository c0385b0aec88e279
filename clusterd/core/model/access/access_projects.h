/* What clusterd needs to serve the users of projects. user NULL: root. Pure. */
#pragma once

#include "clusterd/core/model/access/access.h"

/* In the name of a group of PAM users. The OpenID provider cannot name such a group. */
#define ACCESS_PAM_GROUP "pam:"

/* Sets the project of a command or upload, whatever the client has put there; call it before access_check_query(). New
 * objects go to the project that the request names; else to that of what they are made from; else to none if the user
 * may do that; else to the user's only one. -ENOENT: the user sees no such project; -EINVAL: the user has to choose
 * one. Both have a status. */
int access_resolve_project(const struct model *m, const Gantry__User *user, Gantry__CtlMessage *query, struct err *err);
/* Returns the project whose share of a host's slots a request uses: project_id, that of its object, or else the user's
 * first one. 0: none, as for root and for users who have the right on the whole cluster. */
uint32_t access_charged_project(const struct model *m, const Gantry__User *user, enum right right, uint32_t project_id);
/* The same for a migration. Those that the cluster begins by itself use no project's share. */
uint32_t access_charged_project_of_migration(const struct model *m, const Gantry__Task *task);
/* Returns whether one of the user's projects may clone the template, and the user has the right there (access.c). */
bool access_shares_template(const struct model *m, const Gantry__User *user, enum right right, const Gantry__Domain *d);
/* Removes the names of domains that the user may not see from all reasons, events and findings in the message. */
void access_redact_reasons(const struct model *m, const Gantry__User *user, ProtobufCMessage *message);
