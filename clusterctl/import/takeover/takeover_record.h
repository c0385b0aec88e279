/* What a takeover remembers. Nothing is kept on the host where clusterctl runs.
 *
 * The source has a record for each machine: its configuration, and the old and new names of its disks. The record is
 * written before anything changes, and stays the same until the hand-back deletes it. The domain has two labels: the
 * stage, and the record's digest, so that a changed record is not believed. */
#pragma once

#include "clusterctl/import/takeover/source.h"
#include "proto/ctl.pb-c.h"

#define TAKEOVER_LABEL "takeover"
#define TAKEOVER_RECORD_LABEL "takeover-record"
#define TAKEOVER_NOTES "Taken over from "		   /* begins the notes of a domain */
#define TAKEOVER_REHEARSAL_NOTES "Rehearsal of a takeover" /* and those of a rehearsal */
#define TAKEOVER_REHEARSAL "-rehearsal"			   /* ends the names of its domain and its volumes */

enum takeover_stage {
	STAGE_NONE,	       /* no domain, or none with the label */
	STAGE_ARRIVING,	       /* the domain has neither disks nor a network yet */
	STAGE_STARTING,	       /* it has them */
	STAGE_DONE,	       /* and was started, if it ran at the source */
	STAGE_LEAVING,	       /* it is being handed back, and will be started there */
	STAGE_LEAVING_STOPPED, /* or will stay stopped */
};

/* d may be NULL. */
enum takeover_stage takeover_stage_of_domain(const Gantry__Domain *d);
/* Returns the value of the label. */
const char *takeover_stage_to_string(enum takeover_stage stage);
/* Returns whether this is a takeover's domain that has no volumes. */
bool takeover_is_placeholder_domain(const Gantry__Domain *d);
/* Returns the domain of the machine's rehearsal, or NULL. */
const Gantry__Domain *takeover_find_rehearsal_domain(const Gantry__CtlModel *model, const struct machine *m);

/* Reads all records, and replaces what the source lists with what they say. -EINVAL: a record is damaged or of a newer
 * release. Also fails like source_ssh_command() or source_add_takeover_vm(). */
int takeover_records_read(struct source *s, const Gantry__CtlModel *model);
/* Writes the machine's record, and sets m->record. -EFBIG: its configuration is too large. Also fails like
 * source_ssh_command(). */
int takeover_record_write(struct source *s, const Gantry__CtlModel *model, struct machine *m);
/* Deletes a machine's record, if there is one. Fails like source_ssh_command(). */
int takeover_record_delete(struct source *s, const char *uuid);
