/* gantry-bootloader: see BOOTLOADER_PROGRAM. This process only copies bytes. */
#include <errno.h>
#include <fcntl.h>
#include <libnbd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sysexits.h>

#include "lib/base/cleanup_fd.h"
#include "lib/base/write_all.h"
#include "lib/boot/bootloader.h"

enum { KERNEL_FILE = 1, INITRD_FILE, MAX_BYTES, KERNEL, RAMDISK, ARGS, OPTIONS, EXPORT, SERVER };

static int read_export(void *nbd, void *buffer, size_t len, uint64_t offset, struct err *err)
{
	const uint64_t size = (uint64_t)nbd_get_size(nbd);

	if (offset < size && nbd_pread(nbd, buffer, MIN(len, size - offset), offset, 0) < 0)
		return err_set(err, EIO, "%s", nbd_get_error());
	return 0;
}

static int write_unless_empty(const char *path, const struct buf *content, struct err *err)
{
	if (content->len == 0)
		return 0;
	_cleanup_close_ int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0 || write_all(fd, content->data, content->len) < 0)
		return err_set(err, errno, "cannot write %s: %s", path, strerror(errno));
	return 0;
}

int main(int argc, char **argv)
{
	struct boot_result result = {0};
	struct err err;
	int rc = 0;

	if (argc <= SERVER) {
		fputs(BOOTLOADER_PROGRAM " is started by gantry-agent, to read a kernel from a guest's disk\n", stderr);
		return EX_USAGE;
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	const struct boot_request request = {
		argv[KERNEL], argv[RAMDISK], argv[ARGS], argv[OPTIONS], strtoull(argv[MAX_BYTES], NULL, 10),
		LIMIT_BOOT_MS};
	struct nbd_handle *nbd = nbd_create();
	if (!nbd || nbd_set_export_name(nbd, argv[EXPORT]) < 0 ||
	    nbd_connect_systemd_socket_activation(nbd, argv + SERVER) < 0)
		rc = err_set(&err, EIO, "%s", nbd_get_error());
	rc = rc ?: bootloader_read(&(struct boot_image){read_export, nbd}, &request, &result, &err);
	if (nbd)
		nbd_shutdown(nbd, 0);
	nbd_close(nbd); /* waits for the server, whose locks would be in QEMU's way */
	rc = rc ?: write_unless_empty(argv[KERNEL_FILE], &result.kernel, &err);
	rc = rc ?: write_unless_empty(argv[INITRD_FILE], &result.initrd, &err);
	fputs(rc == 0 ? buf_str(&result.cmdline) : err.text, rc == 0 || rc == -ENOEXEC ? stdout : stderr);
	boot_result_free(&result);
	return rc == 0 ? 0 : rc == -ENOEXEC ? EX_DATAERR : EX_IOERR;
}
