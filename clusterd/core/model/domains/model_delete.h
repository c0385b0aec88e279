/* The deletion of a domain, with or without its volumes. */
#pragma once

#include "clusterd/core/model/model.h"

/* Sets c->checked_volumes to the volumes that the command would delete now. */
void model_list_volumes_to_delete(const struct model *m, Gantry__CmdDomainUndefine *c);
