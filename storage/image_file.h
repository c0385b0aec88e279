/* Checks an image that comes from outside before anything in it is used, by qemu-img. */
#pragma once

#include <jansson.h>
#include <uv.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* Checks the output of `qemu-img info`. Refuses an image that needs another file (-ENOTSUP), which could be any file of
 * this host, and which nothing would protect from being changed or deleted; and an image that is marked as corrupt
 * (-EBADMSG). */
int image_file_check_standalone(json_t *info, struct err *err);

#define IMAGE_HEAD_BYTES 512
/* Checks the first bytes of an image (up to IMAGE_HEAD_BYTES) before qemu-img opens it: even `qemu-img info` opens the
 * files that the image names, which could be any file or device of this host. format: "" if unknown. -ENOTSUP: the
 * image names other files. */
int image_file_check_header(const void *head, size_t len, const char *format, struct err *err);
/* The same for the file at this path. Accepts a file that cannot be read: qemu-img will say why. Blocks. Fails like
 * image_file_check_header(), or with -EBADMSG for a truncated vdi. */
int image_file_check_header_at_path(const char *path, const char *format, struct err *err);

/* format: as qemu-img calls it; borrowed, like err. */
typedef void (*image_file_cb)(void *data, int rc, const char *format, uint64_t size_bytes, const struct err *err);
/* Finds out format and size of the disk in an image. Reads its tables, which detects a truncated file. An image without
 * a known format is raw only if file->format says so. Either fails at once (-EINVAL: file is invalid; the errors of
 * subprocess_run()) or calls back once. cb gets -EINVAL: the format cannot be detected; -ENOTSUP: it is unsupported or
 * encrypted, or needs other files; -EBADMSG: the image is corrupt or has no disk; or the errors of
 * subprocess_check_exit(). */
int image_file_probe(uv_loop_t *loop, const Gantry__ImageFile *file, image_file_cb cb, void *data, struct err *err);
