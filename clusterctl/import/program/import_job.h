/* One import, as gantry-import carries it out. The program is a client of clusterd with the rights of the import's
 * user. It never tidies up: the model deletes the volumes of an import that fails, and temporary files have no names.
 *
 * Errors of all functions: they are in *job->err. -EINTR: the import was cancelled; -EREMOTEIO: the cluster has refused
 * a command, or its task has failed; otherwise those of ctl_call(). */
#pragma once

#include "clusterctl/import/import_plan.h"
#include "proto/import.pb-c.h"

struct import_job {
	const Gantry__ImportJob *input;
	const Gantry__CmdImportStart *request;
	struct import_options options; /* from the request, without a model */
	struct invocation session;     /* the connection to clusterd; it has no arguments, and prints nothing */
	struct err *err;
	uint64_t progress_ms;	/* of the last report */
	_Atomic bool cancelled; /* by the user */
	bool domain_checked;	/* CmdImportStart.domain has had its dry run */
};

/* Adds a line to the task's steps. Each one is an entry of the cluster's log. */
void import_job_step(struct import_job *job, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Reports how far a copy has come; call it as often as you like. note: "downloaded". total_bytes 0: unknown. */
int import_job_progress(struct import_job *job, const char *note, uint64_t done_bytes, uint64_t total_bytes);
int import_job_sleep(struct import_job *job, uint32_t ms);
/* Stores the plan in the task. m: adds its specification, disks and notes to it; may be NULL. */
int import_job_report_plan(struct import_job *job, const struct import_machine *m, const Gantry__ImportPlan *plan);
/* Proposes a command, and waits for its task. clusterd allows only those that create volumes, domains and templates. */
int import_job_run(struct import_job *job, ProtobufCMessage *body);
/* Creates the volume from the image in fd, or empty if that is -1. format: as in ImageFile, or NULL. */
int import_job_create_volume(struct import_job *job, const Gantry__Volume *volume, int fd, const char *format);
/* The volumes that it has created stay, even if it fails now. Fails like ctl_call(). */
int import_job_keep_volumes(struct import_job *job);
