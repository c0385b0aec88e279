#include "hypervisor/firmware/tpm_relay.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "hypervisor/firmware/tpm_slots.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/spawn.h"
#include "lib/base/write_all.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/sandbox/sandbox.h"

#define STATE_FILE "tpm2-00.permall" /* swtpm's name */
#define AGAIN_MS 1000
#define MESSAGE_BYTES 65536 /* a TPM's commands have at most 4096 */

/* QEMU sends the socket for the guest's commands over the control socket. Ends that belong together are neighbours. */
enum end { QEMU_CONTROL, SWTPM_CONTROL, QEMU_COMMANDS, SWTPM_COMMANDS, N_ENDS };

struct relay {
	const char *run_dir;
	struct firmware_job job; /* its store is the one that has `stored` */
	int dir_fd;
	struct pollfd ends[N_ENDS];
	struct buf stored;
	bool guest_ran; /* it has got an answer from a TPM with a state */
	struct store_file file;
	int qemu_end; /* of the control socket; the relay closes it to notice QEMU's exit */
};

/* ---- the state ---- */

/* swtpm is not trusted: its guest may have taken it over. Nothing is appended while it has no state. */
static int read_tpm_state(const struct relay *r, struct buf *ret, struct err *err)
{
	_cleanup_close_ int fd = openat(r->dir_fd, STATE_FILE, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : pread(fd, buf_reserve(ret, FIRMWARE_TPM_SLOT_BYTES), FIRMWARE_TPM_SLOT_BYTES, 0);

	if (n < 0)
		return errno == ENOENT ? 0 : err_set(err, errno, "swtpm's " STATE_FILE ": %s", strerror(errno));
	ret->len = (size_t)n;
	return 0;
}

static int write_tpm_state(struct relay *r, const char *store, const struct buf *state, struct err *err)
{
	size_t at, len;
	int rc;

	r->file.name = store;
	rc = firmware_file_read_nvram(&r->file, err);
	if (rc == 0)
		rc = tpm_slots_encode_state(r->file.content, r->job.tpm_key, state, &at, &len, err);
	return rc < 0 ? rc : firmware_file_write_nvram(&r->file, at, len, err);
}

/* Writes the state if it has changed, or if the agent has moved the store to another pool. */
static int try_persist_tpm_state(struct relay *r, struct err *err)
{
	struct firmware_job now;
	struct buf state = {0};
	int rc = firmware_read_helper_config(r->run_dir, &now, err);

	if (rc == 0)
		rc = read_tpm_state(r, &state, err);
	if (rc < 0 || state.len == 0) {
		buf_free(&state);
		return rc;
	}
	r->guest_ran = true;
	if (state.len != r->stored.len || memcmp(state.data, r->stored.data, state.len) != 0 ||
	    strcmp(now.store, r->job.store) != 0)
		rc = write_tpm_state(r, now.store, &state, err);
	buf_free(rc == 0 ? &r->stored : &state);
	if (rc == 0) {
		r->stored = state;
		strcpy(r->job.store, now.store);
	}
	return rc;
}

/* The guest waits for as long as the pool does not take the state. Returns false if QEMU has ended. */
static bool persist_tpm_state(struct relay *r)
{
	struct pollfd qemu = {.fd = r->ends[QEMU_CONTROL].fd, .events = POLLRDHUP};
	struct err err;

	for (int tries = 0; try_persist_tpm_state(r, &err) < 0; tries++) {
		if (poll(&qemu, 1, AGAIN_MS) > 0)
			return false;
		if (tries == 0)
			fprintf(stderr, QEMU_FIRMWARE_PROGRAM ": the TPM waits: %s\n", err.text);
	}
	return true;
}

/* ---- relaying ---- */

union one_fd {
	struct cmsghdr header;
	char bytes[CMSG_SPACE(sizeof(int))];
};

/* Keeps the socket that QEMU has sent, and puts another one for swtpm in its place. Returns that, or -1. */
static int interpose_swtpm_socket(struct relay *r, struct cmsghdr *sent)
{
	int pair[2];

	if (sent->cmsg_len != CMSG_LEN(sizeof(int)) || r->ends[QEMU_COMMANDS].fd >= 0 ||
	    socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return -1;
	memcpy(&r->ends[QEMU_COMMANDS].fd, CMSG_DATA(sent), sizeof(int));
	memcpy(CMSG_DATA(sent), &pair[1], sizeof(int));
	r->ends[SWTPM_COMMANDS].fd = pair[0];
	return pair[1];
}

/* The state that QEMU loads for a new store is stored before QEMU has finished loading, and so before COMMIT. That
 * of a new TPM is stored before QEMU is ready, and so before the cluster counts on it (Domain.has_tpm_state). */
static bool must_wait_for_tpm_persist(const struct relay *r, enum end from)
{
	return from == SWTPM_COMMANDS ||
	       (from == SWTPM_CONTROL && (r->job.arrives || r->job.boots) && r->stored.len == 0);
}

/* Passes on what has arrived at one end. Returns false if QEMU or swtpm has ended. */
static bool forward_tpm_relay_data(struct relay *r, enum end from)
{
	static uint8_t bytes[MESSAGE_BYTES];
	union one_fd control;
	struct iovec part = {.iov_base = bytes, .iov_len = sizeof(bytes)};
	struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1};
	_cleanup_close_ int for_swtpm = -1;
	ssize_t n;

	if (from == QEMU_CONTROL) {
		message.msg_control = &control;
		message.msg_controllen = CMSG_LEN(sizeof(int));
	}
	n = recvmsg(r->ends[from].fd, &message, MSG_CMSG_CLOEXEC);
	if (n <= 0 || (must_wait_for_tpm_persist(r, from) && !persist_tpm_state(r)))
		return false;
	if (CMSG_FIRSTHDR(&message) && (for_swtpm = interpose_swtpm_socket(r, CMSG_FIRSTHDR(&message))) < 0)
		return false;
	part.iov_len = (size_t)n;
	return sendmsg(r->ends[from ^ 1].fd, &message, MSG_NOSIGNAL) == n;
}

static void run_tpm_relay_loop(struct relay *r)
{
	for (;;) {
		int n = poll(r->ends, N_ENDS, AGAIN_MS);

		/* A write may have gone to the old store while the agent was copying it to another pool. */
		if (n == 0 && r->guest_ran && !persist_tpm_state(r))
			return;
		for (enum end e = 0; n > 0 && e < N_ENDS; e++)
			if (r->ends[e].revents && !forward_tpm_relay_data(r, e))
				return;
	}
}

/* ---- swtpm ---- */

/* Returns a pipe that has the key, for swtpm to inherit. */
static int create_swtpm_key_pipe(const char *key)
{
	int ends[2];

	if (pipe(ends) < 0 || write(ends[1], key, strlen(key)) < 0)
		return -1;
	close(ends[1]);
	return ends[0];
}

/* The migration key keeps the state encrypted in QEMU's stream, and so in saved images. */
static int start_swtpm(struct relay *r, struct err *err)
{
	_cleanup_close_ int key = create_swtpm_key_pipe(r->job.tpm_key),
			    migration_key = create_swtpm_key_pipe(r->job.tpm_stream_key);
	_cleanup_free_ char *directory = str_printf("%s/%s", r->run_dir, QEMU_TPM_DIRECTORY(r->job.instance));
	_cleanup_free_ char *state = str_printf("dir=%s,mode=0600", directory);
	int pair[2];

	if (key < 0 || migration_key < 0 || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return err_set(err, errno, "cannot run swtpm: %s", strerror(errno));
	_cleanup_close_ int control = pair[1];
	const struct spawn_options options = {
		.argv = (const char *[]){sandbox_program(), "--descriptors=6", "--write", directory, "swtpm", "socket",
					 "--tpm2", "--tpmstate", state, "--ctrl", "type=unixio,clientfd=3", "--key",
					 "fd=4,mode=aes-256-cbc", "--migration-key", "fd=5,mode=aes-256-cbc", NULL},
		SPAWN_FDS(SPAWN_DEV_NULL, STDOUT_FILENO, STDERR_FILENO, control, key, migration_key),
		.parent_death_signal = SIGKILL,
	};
	r->ends[SWTPM_CONTROL].fd = pair[0];
	pid_t pid;
	int rc = spawn_start(&options, &pid, err);

	/* swtpm sets the mode of its state when it loads it, so it has to own it. That follows a command of QEMU. */
	if (rc == 0 && r->stored.len > 0 && geteuid() == 0 &&
	    fchownat(r->dir_fd, STATE_FILE, SANDBOX_UID_FIRST + (uid_t)pid, (gid_t)-1, AT_SYMLINK_NOFOLLOW) < 0)
		return err_set(err, errno, "%s/" STATE_FILE ": %s", directory, strerror(errno));
	return rc;
}

static int tpm_relay_main(void *data)
{
	struct relay *r = data;
	struct err err;

	close(r->qemu_end);
	if (start_swtpm(r, &err) < 0) {
		fprintf(stderr, QEMU_FIRMWARE_PROGRAM ": its TPM: %s\n", err.text);
		return 1;
	}
	run_tpm_relay_loop(r);
	return 0;
}

static int create_swtpm_state_dir(struct relay *r, struct err *err)
{
	_cleanup_free_ char *path = str_printf("%s/%s", r->run_dir, QEMU_TPM_DIRECTORY(r->job.instance));
	_cleanup_close_ int fd = -1;

	if ((mkdir(path, 0700) < 0 && errno != EEXIST) || (r->dir_fd = open(path, O_DIRECTORY | O_CLOEXEC)) < 0)
		return err_set(err, errno, "directory %s: %s", path, strerror(errno));
	unlinkat(r->dir_fd, STATE_FILE, 0);
	if (r->stored.len > 0 &&
	    ((fd = openat(r->dir_fd, STATE_FILE, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)) < 0 ||
	     write_all(fd, r->stored.data, r->stored.len) < 0))
		return err_set(err, errno, "%s/" STATE_FILE ": %s", path, strerror(errno));
	return 0;
}

int tpm_relay_start(const char *run_dir, const struct firmware_job *job, const struct buf *state, struct err *err)
{
	static struct relay r;
	int pair[2], rc;
	pid_t pid;

	r.run_dir = run_dir;
	r.job = *job;
	if (state->len > 0)
		buf_append(&r.stored, state->data, state->len);
	rc = create_swtpm_state_dir(&r, err);
	if (rc < 0)
		return rc;
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return err_set(err, errno, "cannot start its TPM: %s", strerror(errno));
	for (enum end e = 0; e < N_ENDS; e++)
		r.ends[e] = (struct pollfd){.fd = -1, .events = POLLIN};
	r.ends[QEMU_CONTROL].fd = r.file.qemu = pair[0];
	r.qemu_end = pair[1];
	pid = spawn_function_in_child(tpm_relay_main, &r);
	close(pair[0]);
	if (pid > 0)
		return pair[1];
	close(pair[1]);
	return err_set(err, -pid, "cannot start its TPM: %s", strerror(-pid));
}
