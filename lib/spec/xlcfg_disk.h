/* One disk as xl writes it: "/vm/web.qcow2,qcow2,xvda,rw", "format=raw, vdev=hda, target=/dev/vg/web",
 * "vms/web1,qcow2,xvda" (a pool's volume). Pure. Owner of *ret: caller. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"

/* Reports a part of the text that has no effect, by its byte offset. */
typedef void (*xlcfg_note_fn)(void *data, size_t offset, const char *text);

/* Parses a disk as in xl-disk-configuration(5). -EINVAL: err has the error, *ret_offset its place in the text. note may
 * be NULL. Owner of *ret: caller. */
int xlcfg_disk_parse(const char *text, Gantry__Disk **ret, size_t *ret_offset, xlcfg_note_fn note, void *data,
		     struct err *err);
