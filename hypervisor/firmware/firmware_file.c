#include "hypervisor/firmware/firmware_file.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/spawn.h"
#include "lib/base/write_all.h"
#include "hypervisor/qemu/qemu_args.h"

int firmware_read_helper_config(const char *run_dir, struct firmware_job *ret, struct err *err)
{
	_cleanup_free_ char *path = str_printf("%s/" QEMU_FIRMWARE_JOB, run_dir);
	const char *store, *key, *stream_key = NULL;
	json_error_t why;
	int boots, enroll, arrives = 0, has_tpm_state = 0, rc = 0;
	json_t *job = json_load_file(path, 0, &why);

	if (!job || json_unpack_ex(job, &why, 0, "{s:s, s:s, s:b, s:b, s?s, s?b, s?b}", "store", &store, "tpm_key",
				   &key, "boots", &boots, "enroll", &enroll, "tpm_stream_key", &stream_key, "arrives",
				   &arrives, "has_tpm_state", &has_tpm_state) < 0)
		rc = err_set(err, EINVAL, "%s: %s", path, why.text);
	else if (strlen(store) >= sizeof(ret->store) || strlen(key) >= sizeof(ret->tpm_key) ||
		 (stream_key && strlen(stream_key) >= sizeof(ret->tpm_stream_key)))
		rc = err_set(err, EINVAL, "%s: a text is too long", path);
	if (rc == 0) {
		*ret = (struct firmware_job){
			.boots = boots, .enroll = enroll, .arrives = arrives, .has_tpm_state = has_tpm_state};
		ret->instance = json_is_true(json_object_get(job, "instance"));
		strcpy(ret->store, store);
		strcpy(ret->tpm_key, key);
		strcpy(ret->tpm_stream_key, stream_key ?: key);
	}
	json_decref(job);
	return rc;
}

/* Runs a tool with `data` as its standard input. It ends with this process, or with QEMU: the domain may run on another
 * host soon. Its messages go to QEMU's log. */
static int run_firmware_tool_with_stdin(const struct store_file *f, const char *const *argv, int data, struct err *err)
{
	const struct spawn_options options = {
		.argv = argv, SPAWN_FDS(data, STDERR_FILENO, STDERR_FILENO), .parent_death_signal = SIGKILL};
	pid_t pid;
	int rc = spawn_start(&options, &pid, err);

	if (rc < 0)
		return rc;
	_cleanup_close_ int ended = (int)syscall(SYS_pidfd_open, pid, 0);
	struct pollfd fds[] = {{.fd = ended, .events = POLLIN}, {.fd = f->qemu, .events = POLLRDHUP}};
	while (ended >= 0 && poll(fds, ARRAY_SIZE(fds), -1) < 0 && errno == EINTR)
		;
	if (fds[1].revents)
		kill(pid, SIGKILL);
	int status = spawn_wait(pid);
	if (fds[1].revents)
		return err_set(err, EPIPE, "QEMU has ended");
	return status == 0 ? 0 : err_set(err, EIO, "%s has failed: check the pool of its first volume", argv[0]);
}

int firmware_file_read_nvram(struct store_file *f, struct err *err)
{
	_cleanup_free_ char *from = str_printf("if=%s", f->name), *size = str_printf("bs=%d", FIRMWARE_STORE_BYTES);
	const char *argv[] = {"qemu-img", "dd", "-f", "raw", "-O", "raw", from, "of=/dev/stdin", size, "count=1", NULL};
	_cleanup_close_ int data = memfd_create("store", MFD_CLOEXEC);
	int rc = data < 0 ? err_set(err, errno, "memfd: %s", strerror(errno))
			  : run_firmware_tool_with_stdin(f, argv, data, err);
	ssize_t n;

	if (rc < 0)
		return err_prefix(err, rc, "its UEFI variables cannot be read");
	memset(f->content, 0, sizeof(f->content));
	n = pread(data, f->content, sizeof(f->content), 0);
	if (n < FIRMWARE_VARS_BYTES)
		return err_set(err, EBADMSG, "the file of its UEFI variables has only %zd bytes", n);
	f->len = (size_t)n;
	return 0;
}

int firmware_file_write_nvram(struct store_file *f, size_t at, size_t len, struct err *err)
{
	_cleanup_free_ char *grow = str_printf("truncate %d", FIRMWARE_STORE_BYTES),
			    *put = str_printf("write -q -s /dev/stdin %zu %zu", at, len);
	const char *argv[] = {"qemu-io", f->name, "-c", at + len > f->len ? grow : "flush", "-c", put,
			      "-c",	 "flush", NULL};
	_cleanup_close_ int data = memfd_create("store", MFD_CLOEXEC);
	int rc;

	if (data < 0 || write_all(data, f->content + at, len) < 0)
		return err_set(err, errno, "memfd: %s", strerror(errno));
	rc = run_firmware_tool_with_stdin(f, argv, data, err);
	return rc < 0 ? err_prefix(err, rc, "the file of its UEFI variables cannot be written") : 0;
}
