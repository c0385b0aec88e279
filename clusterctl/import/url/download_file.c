#include "clusterctl/import/url/download_file.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/base/write_all.h"
#include "proto/common.pb-c.h"

static int fail_download_file(const struct download_file *f)
{
	return err_set(f->err, errno, "cannot write a temporary file: %s", strerror(errno));
}

int download_file_check_size(const struct download_file *f, uint64_t bytes)
{
	if (bytes <= f->max_bytes)
		return 0;
	return err_set_status(f->err, EFBIG, STATUS(CONSTRAINT), "the file has more than %" PRIu64 " MiB, %s",
			      f->max_bytes >> 20,
			      f->max_bytes < LIMIT_DOWNLOAD_BYTES
				      ? "which is what the project's quota has left: delete volumes, or ask for more"
				      : "which is the limit of a download: import it as a file on a host");
}

int download_file_append(struct download_file *f, const void *data, size_t len)
{
	int rc = download_file_check_size(f, f->bytes + len);

	if (rc == 0 && !mem_is_zero(data, len) && write_all_at(f->fd, data, len, f->bytes) < 0)
		rc = fail_download_file(f);
	f->bytes += rc == 0 ? len : 0;
	return rc;
}

int download_file_set_size(struct download_file *f, uint64_t bytes)
{
	f->bytes = bytes;
	return ftruncate(f->fd, (off_t)bytes) < 0 ? fail_download_file(f) : 0;
}
