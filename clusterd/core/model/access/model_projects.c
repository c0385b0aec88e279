/* The commands for projects. */
#include "clusterd/core/model/model_internal.h"

int model__project_create(struct model_apply *a, const Gantry__CmdProjectCreate *c)
{
	return model__refuse(a, STATUS(CONSTRAINT), "this release has no projects");
}

int model__project_delete(struct model_apply *a, const Gantry__CmdProjectDelete *c)
{
	return model__refuse(a, STATUS(CONSTRAINT), "this release has no projects");
}

int model__project_assign(struct model_apply *a, const Gantry__CmdProjectAssign *c)
{
	return model__refuse(a, STATUS(CONSTRAINT), "this release has no projects");
}
