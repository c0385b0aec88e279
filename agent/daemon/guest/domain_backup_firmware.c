/* The firmware store in a backup: UEFI variables and TPM of the same moment as the disks (firmware_moment.h). */
#include <errno.h>

#include "agent/daemon/domain/domain_firmware.h"
#include "agent/daemon/domain/firmware_moment.h"
#include "agent/daemon/guest/domain_backup_internal.h"
#include "lib/cluster/firmware_store.h"
#include "lib/pb/pb.h"

static void firmware_changed(struct domain *d)
{
	d->backup->again = ++d->backup_tries < FIRMWARE_MOMENT_TRIES;
	if (!d->backup->again)
		d->backup_tries = 0;
	domain_backup__fail(d, d->backup->again ? "the guest has just changed its UEFI variables or its TPM; the "
						  "backup begins again"
						: FIRMWARE_MOMENT_FAILED);
}

static void on_firmware(void *data, int rc, const struct buf *content, const struct err *err)
{
	struct domain *d = data;
	struct domain_backup *b = d->backup;

	d->life.pending--;
	host_wake(d->host);
	if (!b)
		return;
	b->answers--;
	if (b->phase != BACKUP_FREEZE && b->phase != BACKUP_READ)
		return;
	/* A domain that has never run has no store. */
	if (rc < 0 && rc != -ENOENT) {
		domain_backup__fail(d, err->text);
		return;
	}
	ProtobufCBinaryData *kept = &b->job->backup->firmware;
	if (b->firmware_read && !firmware_moment_holds(kept->data, kept->len, content)) {
		firmware_changed(d);
		return;
	}
	pb_set_bytes(kept, content->data, content->len);
	b->firmware_read = true;
	if (b->phase == BACKUP_READ) {
		d->backup_tries = 0;
		domain_backup__start_program(d);
	}
}

static void read_firmware(struct domain *d)
{
	struct err err;

	if (domain_firmware_read(d, on_firmware, d, &err) < 0) {
		domain_backup__fail(d, err.text);
		return;
	}
	d->life.pending++;
	d->backup->answers++;
}

bool domain_backup__has_firmware(struct domain *d)
{
	if (!firmware_has_store(d->spec) || d->backup->firmware_read)
		return true;
	read_firmware(d);
	return false;
}

void domain_backup__read(struct domain *d)
{
	domain_backup__next(d, BACKUP_READ);
	if (firmware_has_store(d->spec))
		read_firmware(d);
	else
		domain_backup__start_program(d);
}
