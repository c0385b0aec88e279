#include "agent/daemon/host/boot_id.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/paths.h"

#define BOOT_MARK PATH_RUN "/boot"

int boot_id_load_or_create(char ret[BOOT_ID_CHARS + 1], struct err *err)
{
	struct buf text = {0};
	uint64_t random;
	int rc = atomic_file_read(BOOT_MARK, BOOT_ID_CHARS, &text, err);

	if (rc == 0 && text.len == BOOT_ID_CHARS) {
		memcpy(ret, buf_str(&text), BOOT_ID_CHARS + 1);
		buf_free(&text);
		return 0;
	}
	buf_free(&text);
	if (rc < 0 && rc != -ENOENT)
		return rc;
	if (getrandom(&random, sizeof(random), 0) != sizeof(random))
		return err_set(err, EIO, "no random number for " BOOT_MARK);
	snprintf(ret, BOOT_ID_CHARS + 1, "%016" PRIx64, random);
	return atomic_file_write(BOOT_MARK, ret, BOOT_ID_CHARS, 0600, err);
}
