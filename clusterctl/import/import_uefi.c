#include "clusterctl/import/import_uefi.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/import/import_files.h"
#include "hypervisor/firmware/uefi_keys.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/cluster/firmware_store.h"
#include "lib/pb/pb.h"
#include "lib/spec/guest_os.h"

static int read_uefi_variables(const char *path, uint8_t *vars, struct buf *list, struct err *err)
{
	_cleanup_free_ uint8_t *chip = mem_alloc(FIRMWARE_VARS_BYTES);
	_cleanup_close_ int fd = import_file_open(path, O_RDONLY | O_NONBLOCK);
	ssize_t n = fd < 0 ? -1 : pread(fd, chip, FIRMWARE_VARS_BYTES, 0);

	if (n < 0)
		return err_set(err, errno, "%s", strerror(errno));
	if (ova_image_header_size(chip))
		return err_set(err, ENOTSUP, "convert it with 'qemu-img convert -O raw'");
	int rc = uefi_keys_import_vars(vars, chip, (size_t)n, err);
	if (rc == 0)
		uefi_keys_list_valid_vars(vars, list);
	if (list->len > LIMIT_IMPORTED_UEFI_VARS_BYTES)
		return err_set(err, EFBIG, "they have more than %u KiB", LIMIT_IMPORTED_UEFI_VARS_BYTES >> 10);
	return rc;
}

void import_uefi_variables(struct import_machine *m)
{
	Gantry__DomainSpec *spec = m->spec;
	struct buf list = {0};
	struct err why = {0};
	size_t len;

	if (!*spec->uefi_vars)
		return;
	_cleanup_free_ uint8_t *vars = mem_alloc(FIRMWARE_VARS_BYTES);
	if (read_uefi_variables(spec->uefi_vars, vars, &list, &why) < 0) {
		xlcfg_warnings_add(&m->notes, str_printf("%s: the UEFI variables in %.200s are not imported (%s): the "
							 "guest gets new ones, and starts from EFI/BOOT/BOOTX64.EFI",
							 m->file, spec->uefi_vars, why.text));
	} else {
		pb_set_bytes(&spec->imported_uefi_vars, list.data, list.len);
		/* Secure Boot was on if the variables have a platform key, whatever the firmware supported. */
		bool was_on = uefi_keys_get_secure_boot_var(vars, "PK", &len);
		spec->secure_boot = was_on && guest_os_supports_secure_boot(spec);
		xlcfg_warnings_remove(&m->notes, GUEST_OS_NEW_SECURE_BOOT);
		if (was_on)
			xlcfg_warnings_add(
				&m->notes,
				str_printf("%s: %s", m->file,
					   spec->secure_boot ? "Secure Boot also gets Microsoft's certificates of 2023"
							     : "its keys for Secure Boot are unprotected without q35"));
	}
	buf_free(&list);
	pb_set_string(&spec->uefi_vars, NULL);
	spec->enroll_keys = false;
}
