#include "agent/daemon/domain/offline/domain_bootloader.h"

#include <errno.h>
#include <inttypes.h>
#include <sysexits.h>
#include <unistd.h>

#include "agent/daemon/domain/offline/disk_server.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/boot/bootloader.h"
#include "lib/sandbox/sandbox.h"
#include "lib/spec/boot_disk.h"
#include "lib/spec/spec.h"

#define RESET_KERNEL PATH_RUN "/reset-kernel"
#define TIMEOUT_MS (LIMIT_BOOT_MS + 10000) /* for storage that hangs */

struct bootloader_state {
	struct subprocess *process;
	storage_cb cb;
	void *data;
	char *kernel, *initrd, *cmdline;
};

DOMAIN_PART_DATA(struct bootloader_state, bootloader_of, domain_bootloader)

bool domain_bootloader_is_needed(const struct domain *d)
{
	return spec_has_bootloader(d->spec) && d->life.actual == ACTUAL_STARTING && !d->life.run.incoming &&
	       !d->life.run.from_image;
}

static void delete_boot_file(char **path)
{
	if (*path)
		unlink(*path);
	str_set(path, NULL);
}

static void delete_boot_files(struct domain *d)
{
	delete_boot_file(&bootloader_of(d)->kernel);
	delete_boot_file(&bootloader_of(d)->initrd);
	str_set(&bootloader_of(d)->cmdline, NULL);
}

static void on_bootloader_exit(void *data, const struct subprocess_result *result)
{
	struct domain *d = data;
	struct bootloader_state *b = bootloader_of(d);
	Gantry__DomainSpec booted = *d->spec;
	struct err err;
	int rc = result->rc == 0 && result->exit_status == EX_DATAERR
			 ? err_set(&err, ENOEXEC, "%s", result->out)
			 : subprocess_check_exit(result, BOOTLOADER_PROGRAM, &err);

	b->process = NULL;
	if (rc < 0) {
		err_prefix(&err, rc, "cannot boot from %s", d->spec->disks[boot_disk_for_bootloader(d->spec)]->vdev);
	} else if (access(b->kernel, F_OK) < 0) {
		log_notice("domain %s: no boot menu found; its boot sector is started", d->name);
		delete_boot_files(d);
	} else {
		booted.cmdline = (char *)result->out;
		b->cmdline = spec_guest_kernel_cmdline(&booted);
		if (access(b->initrd, F_OK) < 0)
			str_set(&b->initrd, NULL);
	}
	host_schedule_reconcile(d->host);
	b->cb(b->data, rc, &err);
}

static int start_bootloader(struct domain *d, const char *export, const struct disk_server *server, struct err *err)
{
	struct bootloader_state *b = bootloader_of(d);
	const struct boot_request r = BOOT_REQUEST_OF_SPEC(d->spec);
	_cleanup_free_ char *max_bytes = str_printf("%" PRIu64, r.max_bytes);
	const char *const own[] = {BOOTLOADER_PROGRAM, b->kernel, b->initrd, max_bytes, r.kernel,
				   r.ramdisk,	       r.args,	  r.options, export};
	const char *const sandbox[] = {sandbox_program(), "--die-with-parent", "--descriptors=4"};
	struct buf argv = {0};

	buf_append(&argv, own, sizeof(own));
	buf_append(&argv, sandbox, sizeof(sandbox));
	buf_append(&argv, server->sandbox.args, server->sandbox.n_args * sizeof(char *));
	buf_append(&argv, server->argv, (server->n + 1) * sizeof(char *));
	const struct subprocess_options options = {.argv = (const char *const *)argv.data, .timeout_ms = TIMEOUT_MS};
	int rc = subprocess_run(d->host->loop, &options, on_bootloader_exit, d, &b->process, err);
	buf_free(&argv);
	return rc;
}

int domain_bootloader_run(struct domain *d, storage_cb cb, void *data, struct err *err)
{
	struct bootloader_state *b = bootloader_of(d);
	const size_t i = boot_disk_for_bootloader(d->spec);

	if (i == d->spec->n_disks)
		return err_set(err, ENOEXEC, "its bootloader has no disk to read a kernel from: attach one");
	delete_boot_files(d);
	*b = (struct bootloader_state){.cb = cb,
				       .data = data,
				       .kernel = str_printf(PATH_BOOT "/%s.kernel", d->uuid),
				       .initrd = str_printf(PATH_BOOT "/%s.initrd", d->uuid)};
	unlink(b->kernel); /* of an agent that has ended during a start */
	unlink(b->initrd);
	struct disk_server server = disk_server_new("addr.type=fd,addr.str=3");
	int rc = path_make_dirs(PATH_BOOT, 0700, err);
	rc = rc ?: disk_server_add_disk(&server, d, i, err);
	rc = rc ?: start_bootloader(d, d->spec->disks[i]->vdev, &server, err);
	disk_server_free(&server);
	return rc;
}

struct qemu_args_kernel domain_bootloader_kernel(const struct domain *d)
{
	const struct bootloader_state *b = bootloader_of(d);

	if (domain_bootloader_is_needed(d))
		return (struct qemu_args_kernel){b->kernel, b->initrd, b->cmdline};
	return (struct qemu_args_kernel){spec_has_bootloader(d->spec) ? RESET_KERNEL : NULL};
}

int domain_bootloader_write_reset_kernel(const struct domain *d, struct err *err)
{
	uint8_t kernel[BOOT_RESET_KERNEL_BYTES];

	if (!spec_has_bootloader(d->spec) || access(RESET_KERNEL, F_OK) == 0)
		return 0;
	boot_image_make_reset_kernel(kernel);
	return atomic_file_write(RESET_KERNEL, kernel, sizeof(kernel), 0644, err);
}

static void reconcile_bootloader(struct domain *d)
{
	if (d->life.actual == ACTUAL_STARTING)
		return;
	if (bootloader_of(d)->process)
		subprocess_cancel(TAKE_PTR(bootloader_of(d)->process));
	else if (d->life.actual != ACTUAL_STOPPING) /* then the program may not have ended yet */
		delete_boot_files(d);
}

const struct domain_part domain_bootloader_part = {
	.size = sizeof(struct bootloader_state),
	.reconcile = reconcile_bootloader,
	.forget = delete_boot_files,
};
