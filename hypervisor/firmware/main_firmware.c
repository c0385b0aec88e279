/* gantry-firmware RUN_DIR QEMU...: enrolls Secure Boot's keys, starts the TPM, and then becomes QEMU. See README.md. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "hypervisor/firmware/swtpm_file.h"
#include "hypervisor/firmware/tpm_relay.h"
#include "hypervisor/firmware/tpm_slots.h"
#include "hypervisor/firmware/uefi_keys.h"
#include "lib/base/atomic_file.h"
#include "lib/base/spawn.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/sandbox/sandbox.h"

/* Shared with the process that parses the variables, which the guest has written. */
struct enrollment {
	const uint8_t *template;
	uint8_t vars[FIRMWARE_VARS_BYTES];
	int rc;
	struct err err;
};

static int enrollment_main(void *data)
{
	struct enrollment *e = data;

	e->rc = sandbox_enter(&(struct sandbox){0}, &e->err) ?: uefi_keys_enroll(e->vars, e->template, &e->err);
	return 0;
}

/* Like uefi_keys_enroll(). */
static int enroll_in_sandbox(uint8_t *vars, const uint8_t *template, struct err *err)
{
	struct enrollment *e = mmap(NULL, sizeof(*e), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	pid_t pid;
	int rc;

	if (e == MAP_FAILED)
		return err_set(err, errno, "%s", strerror(errno));
	e->template = template;
	e->rc = err_set(&e->err, EIO, "the process that reads the variables has failed");
	memcpy(e->vars, vars, sizeof(e->vars));
	pid = spawn_function_in_child(enrollment_main, e);
	if (pid > 0)
		spawn_wait(pid);
	rc = e->rc < 0 ? err_set(err, EBADMSG, "%.*s", ERR_TEXT_MAX - 1, e->err.text) : e->rc;
	if (rc > 0)
		memcpy(vars, e->vars, sizeof(e->vars));
	munmap(e, sizeof(*e));
	return rc;
}

static int enroll_secure_boot_keys(struct store_file *f, struct err *err)
{
	struct buf template = {0};
	int rc = atomic_file_read(UEFI_KEYS_TEMPLATE, FIRMWARE_VARS_BYTES, &template, err);

	if (rc < 0 || template.len != FIRMWARE_VARS_BYTES)
		rc = err_set(err, ENOENT, "Secure Boot needs " UEFI_KEYS_TEMPLATE "; the package is called ovmf");
	if (rc == 0)
		rc = enroll_in_sandbox(f->content, template.data, err);
	buf_free(&template);
	if (rc < 0)
		return err_prefix(err, rc, "Microsoft's keys cannot be enrolled (secure_boot = 0 boots without)");
	return rc > 0 ? firmware_file_write_nvram(f, 0, FIRMWARE_VARS_BYTES, err) : 0;
}

/* Encrypts a state that a takeover has brought. The second write replaces the plain one. */
static int encrypt_tpm_state(const char *key, struct store_file *f, struct err *err)
{
	struct buf plain = {0}, state = {0};
	size_t at, len;

	if (tpm_slots_read_state(f->content, TPM_SLOTS_NO_KEY, &plain, NULL) < 0 || plain.len == 0)
		return 0;
	int rc = swtpm_file_encrypt(&plain, key, &state, err);
	for (int slot = 0; rc == 0 && slot < 2; slot++)
		rc = tpm_slots_encode_state(f->content, key, &state, &at, &len, err)
			     ?: firmware_file_write_nvram(f, at, len, err);
	buf_free(&plain);
	buf_free(&state);
	return rc;
}

static int start_tpm(const char *run_dir, const struct firmware_job *job, const struct store_file *f, struct err *err)
{
	struct buf state = {0};
	int rc = job->boots ? tpm_slots_read_state(f->content, job->tpm_key, &state, err) : 0;
	int fd;

	if (rc == 0 && job->has_tpm_state && state.len == 0)
		rc = err_set(
			err, ENODATA,
			"the state of its TPM is missing from the file of its UEFI variables: put the right file back, "
			"revert to a snapshot, restore a backup, or give it up with 'clusterctl reset-nvram'");
	fd = rc < 0 ? rc : tpm_relay_start(run_dir, job, &state, err);
	buf_free(&state);
	if (fd < 0)
		return fd;
	if (dup2(fd, QEMU_TPM_FD) < 0 || fcntl(QEMU_TPM_FD, F_SETFD, 0) < 0)
		return err_set(err, errno, "the socket of its TPM: %s", strerror(errno));
	return 0;
}

static int prepare_secure_boot_and_tpm(const char *run_dir, struct err *err)
{
	static struct firmware_job job;
	static struct store_file file;
	int rc = firmware_read_helper_config(run_dir, &job, err);

	file.name = job.store;
	file.qemu = -1;
	if (rc == 0 && job.boots)
		rc = firmware_file_read_nvram(&file, err);
	if (rc == 0 && job.boots && job.enroll)
		rc = enroll_secure_boot_keys(&file, err);
	if (rc == 0 && job.boots && job.tpm_key[0] != '\0')
		rc = encrypt_tpm_state(job.tpm_key, &file, err);
	return rc == 0 && job.tpm_key[0] != '\0' ? start_tpm(run_dir, &job, &file, err) : rc;
}

int main(int argc, char **argv)
{
	struct err err;

	if (argc < 3) {
		fputs(QEMU_FIRMWARE_PROGRAM " is started by gantry-agent for domains with Secure Boot or a TPM\n",
		      stderr);
		return 2;
	}
	if (prepare_secure_boot_and_tpm(argv[1], &err) == 0) {
		int rc = spawn_exec_in_place((const char *const *)argv + 2);

		err_set(&err, -rc, "cannot start %s: %s", argv[2], strerror(-rc));
	}
	fprintf(stderr, QEMU_FIRMWARE_PROGRAM ": %s\n", err.text);
	return 1;
}
