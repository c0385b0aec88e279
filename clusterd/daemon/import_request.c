#include "clusterd/daemon/import_request.h"

#include <errno.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/pb/pb.h"
#include "lib/view/image_url.h"

static int choose_only_pool(const struct model *m, const Gantry__User *user, const Gantry__Project *project, char **ret,
			    struct err *err)
{
	const Gantry__Pool *only = NULL;
	size_t n = 0;

	if (project && !access_user_sees_object(m, user, project))
		project = NULL;
	for (size_t i = 0; i < m->state->n_pools; i++) {
		const Gantry__Pool *p = m->state->pools[i];

		if (access_user_sees_object(m, user, p) &&
		    (!project || pb_strings_contain(project->pools, project->n_pools, p->name))) {
			only = p;
			n++;
		}
	}
	if (n != 1)
		return err_set_status(err, EINVAL, STATUS(USAGE), "%s",
				      n ? "there are several pools: choose one with --pool; see 'clusterctl pool list'"
					: "there is no pool for the image; see 'clusterctl pool create'");
	pb_set_string(ret, only->name);
	return 0;
}

int import_request_complete(const struct model *m, const Gantry__User *user, Gantry__CtlMessage *request,
			    struct err *err)
{
	Gantry__Command *command =
		request->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE ? request->propose->command : NULL;

	if (!command || command->body_case != GANTRY__COMMAND__BODY_IMPORT_START || !command->import_start->url)
		return 0;
	int rc = image_url_complete(command->import_start->url, err);
	if (rc < 0 || *command->import_start->pool)
		return rc;
	return choose_only_pool(m, user, project_by_name(m->state, request->project), &command->import_start->pool,
				err);
}
