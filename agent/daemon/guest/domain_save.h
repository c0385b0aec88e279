/* Writes a domain's memory into an image. The guest is paused, QEMU's stream goes into the file, and the file is read
 * back; then the guest stays paused until the cluster decides: the image counts (and the domain ends), or it does not
 * (and the guest resumes). If a save fails before that, the guest resumes at once, and no file is left. A save that a
 * previous agent had begun has failed, but its guest waits for the decision as well, because nobody here knows how far
 * the save had come.
 *
 * The save is *live* if the guest is to continue anyway, as after a snapshot: its memory is pre-copied while it runs,
 * it is paused only for the snapshot of its disks and the last round, and it waits neither for the file nor for the
 * cluster (docs/internals/decisions/live-snapshots.md). */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Returns whether the cluster may count on the domain's image, so that its guest must not continue. */
bool domain_save_may_count(const struct domain *d);
/* Otherwise this fails the save, if there is one, and the guest resumes. */
void domain_save_give_up(struct domain *d, const char *why);
/* QEMU has ended. A complete image stays valid. */
void domain_save_qemu_died(struct domain *d);
/* Adds the saves and restores of all domains to the report. changing: includes the figures that differ each time. */
void host_report_saves_and_restores(const struct host *h, Gantry__AgentReport *report, bool changing);
/* Whether a save or a restore is in progress: reports are sent more often. */
bool host_has_active_save_or_restore(const struct host *h);
