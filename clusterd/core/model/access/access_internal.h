/* Who may do what. Shared within the model. */
#pragma once

#include "clusterd/core/model/model_internal.h"

/* An object on which a user has a right. Only one field is set; with none it is the cluster. */
struct access_part {
	const Gantry__Domain *domain;
	const char *pool, *network, *device;
	const Gantry__DomainSpec *made; /* on the pools of its disks */
};

/* ---- access.c */
/* Returns those of the wanted rights that the user has on the object. Both are sets of 1u << RIGHT_*. */
unsigned access__rights(const struct model *m, const Gantry__User *user, unsigned wanted, const struct access_part *p);
bool access__may(const struct model *m, const Gantry__User *user, enum right right, const struct access_part *p);
/* Returns 0 or the refusal. */
int access__check_pool(const struct model *m, const Gantry__User *user, enum right right, const char *name,
		       struct err *err);
int access__check_cluster(const struct model *m, const Gantry__User *user, enum right right, struct err *err);
int access__refuse(const Gantry__User *user, enum right right, const char *kind, const char *name, struct err *err);

/* ---- access_parts.c */
/* Checks the additional rights for devices that the domains get and `like` does not have. */
int access__check_parts(const struct model *m, const Gantry__User *user, enum right right,
			const struct access_object *on, struct err *err);

/* ---- model_access.c */
/* Call it only after all checks, because it changes the state. */
Gantry__Access *access__made(struct model_apply *a);
/* Returns the refusal. */
int access__no_user(struct model_apply *a, const char *name);

/* ---- model_factors.c */
/* Refuses the session of a user with second factors, unless one of them is used for the first time. */
int access__check_factor(struct model_apply *a, const Gantry__CmdTokenAdd *c);
/* Stores the counter of the factor that access__check_factor() has accepted, if there is one. */
void access__use_factor(struct model_apply *a, const Gantry__CmdTokenAdd *c);

/* ---- model_oidc.c */
/* Gives c->group the checked grant, or takes it away. Takes ownership of g. */
int access__group_grant_set(struct model_apply *a, const Gantry__CmdGrantSet *c, Gantry__Grant *g);
/* Refuses what would let a user of the OpenID provider in without the provider. what: "a password". */
int access__check_local(struct model_apply *a, const Gantry__User *u, const char *what);
