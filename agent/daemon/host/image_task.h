/* Deletes files of saved images on behalf of the cluster, and reads what an image contains. */
#pragma once

#include "agent/daemon/domain/client.h"
#include "agent/daemon/host/agent_state.h"

/* Called once per pass: deletes what the goals name; a failed deletion is tried again every few seconds. */
void image_task_delete_saved_images(struct agent *a);
void image_task_report_deleted_saves(const struct agent *a, Gantry__AgentReport *report);
/* Answers later with ImageIs or an error. One request for each client, LIMIT_IMAGE_READS in total: -EBUSY. -EINVAL: the
 * image's name is invalid; -ENOENT: its pool is unknown. */
int image_task_inspect_saved_image(struct client *c, const Gantry__ImageRead *request, struct err *err);
void image_task_end_save_file_query(struct client *c);
