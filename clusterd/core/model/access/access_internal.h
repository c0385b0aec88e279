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
unsigned access__rights_on_object(const struct model *m, const Gantry__User *user, unsigned wanted,
				  const struct access_part *p);
/* Checks the additional rights for devices that the domains get and `like` does not have. -EACCES: one is missing;
 * -ENOENT: the user may not see a pool or network; -EINVAL: there are too many devices. */
int access__check_new_devices(const struct model *m, const Gantry__User *user, enum right right,
			      const struct access_object *on, struct err *err);
