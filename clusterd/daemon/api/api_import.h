/* The imports of this host (docs/internals/imports.md). */
#pragma once

#include "clusterd/daemon/api/api_internal.h"

/* Keeps the request of an IMPORT_START for gantry-import, and proposes what the log may have of it. */
void api__propose_import(struct api_request *r, Gantry__Command *command);
/* Starts and stops programs as their tasks require, and reports their ends. */
void api__imports_poll(struct api *api);
/* Stops all programs. Their tasks fail when clusterd is back. */
void api__imports_close(struct api *api);
/* Returns whether the client is gantry-import. It is from its first request on, whatever it sends later. */
bool api__identify_importer(struct api_client *client, const Gantry__CtlMessage *m);
/* Gives a request of gantry-import the user and project of its task. Returns false if it has answered the request. */
bool api__admit_importer_request(struct api_client *client, Gantry__CtlMessage *m);

/* ---- api_transfer.c */
/* Adds a complete upload of this user ("": root) to the job. -ENOENT: there is none; -EAGAIN: it is incomplete;
 * -EBADMSG: its checksum is wrong. */
int api__add_upload_to_import(struct api *api, const char *id, const char *user, Gantry__ImportJob *job,
			      struct err *err);
/* A task that only makes a plan leaves its uploads for the real import. */
void api__delete_uploads_of_import(struct api *api, uint64_t task_id);
