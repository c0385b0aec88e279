/* What the files of a domain's backup share: domain_backup.c is for a running domain, domain_backup_disks.c for a
 * stopped one. */
#pragma once

#include "agent/core/backup_pace.h"
#include "agent/daemon/guest/domain_backup.h"
#include "lib/base/subprocess.h"
#include "lib/rpc/backup_program.h"
#include "hypervisor/qemu/qemu_backup.h"

enum backup_phase {
	BACKUP_OPEN,	/* of a stopped domain: a program opens the disks and serves them */
	BACKUP_LOOK,	/* what does QEMU know since the last backup? */
	BACKUP_PREPARE, /* scratch files and filters, one disk after the other */
	BACKUP_FREEZE,	/* the guest agent flushes and freezes the file systems */
	BACKUP_SWITCH,	/* the moment */
	BACKUP_EXPORT,
	BACKUP_READ, /* gantry-backup works */
	BACKUP_TIDY,
	BACKUP_ENDED,
};

struct domain_backup {
	struct domain *domain; /* NULL: it has forgotten this backup, which only waits for gantry-backup */
	enum backup_phase phase;
	uint64_t task_id; /* 0: a round, or only removes what an earlier agent left */
	Gantry__BackupJob *job;
	struct qemu_backup moment;
	json_t *nodes;	  /* of LOOK */
	size_t at;	  /* PREPARE, EXPORT: the next disk */
	unsigned answers; /* commands that QEMU has not answered yet */
	uint64_t began_ms, paused_ms, again_ms, look_ms, tidy_ms;
	struct backup_program *program;
	struct backup_pace pace;   /* READ */
	struct subprocess *server; /* OPEN to TIDY */
	bool on_disks, closing;
	bool firmware_read; /* FREEZE: the firmware store was read before the moment */
	bool again;	    /* it has changed since: the backup begins anew after TIDY */
	uint64_t done_bytes, total_bytes;
	Gantry__Backup *result; /* NULL: it failed */
	struct err err;
};

/* Whether it is a round of a periodic copy (domain_round.h). */
static inline bool domain_backup__is_round(const struct domain_backup *b)
{
	return b->job && b->job->round;
}
/* domain_backup_job.c. Returns NULL if this host does not know the repository. Owner: caller. */
Gantry__BackupJob *domain_backup__job(const struct domain *d, const Gantry__DomainGoal *goal);
/* Fails at once if this host cannot make the backup; see its phase. */
void domain_backup__begin(struct domain *d, const Gantry__DomainGoal *goal);
void domain_backup__next(struct domain *d, enum backup_phase phase);
/* Does nothing from TIDY on. */
void domain_backup__fail(struct domain *d, const char *reason);
/* Returns the next disk that backups have, from i on, or n_disks. */
size_t domain_backup__disk_from(const struct domain *d, size_t i);
/* gantry-backup will read disk i there. base: see qemu_backup_export() */
void domain_backup__add_disk(struct domain *d, size_t i, uint64_t size, const char *socket, const char *base);
void domain_backup__start_program(struct domain *d);
void domain_backup__forget(struct domain *d);
/* Whether the backups of other domains leave so much of the host's limit. Users can begin more than the limit was
 * divided by. */
bool domain_backup__has_bandwidth(const struct domain *d, uint64_t wanted);

/* domain_backup_firmware.c. Reads the firmware store just before the moment. Returns false until that is done. */
bool domain_backup__has_firmware(struct domain *d);
/* Reads the firmware store after the moment, and starts gantry-backup. */
void domain_backup__read(struct domain *d);

/* domain_backup_disks.c; once per pass, while the domain starts or has to end. */
void domain_backup__tend_disks(struct domain *d);
