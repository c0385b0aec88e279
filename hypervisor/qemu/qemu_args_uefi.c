/* UEFI: the firmware, its variables, Secure Boot and the TPM. */
#include <errno.h>
#include <string.h>

#include "lib/cluster/firmware_store.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/qemu_args_internal.h"

/* As with disks: the next host must read what this one wrote. */
static json_t *store_node(const struct qemu_args *a, const char *uri)
{
	json_t *node = qemu_args__file_node(a, uri);

	if (node)
		json_object_set_new(node, "cache", json_pack("{s:b, s:b}", "direct", 1, "no-flush", 0));
	return node;
}

char *qemu_args_store_name(const char *uri)
{
	json_t *node = store_node(&(struct qemu_args){0}, uri), *raw;

	if (!node)
		return NULL;
	/* QEMU writes only the variables, and gantry-firmware only what is behind them. */
	if (json_object_get(node, "filename"))
		json_object_set_new(node, "locking", json_string("off"));
	raw = json_pack("{s:s, s:o}", "driver", "raw", "file", node);
	_cleanup_free_ char *text = json_dumps(raw, JSON_COMPACT);
	json_decref(raw);
	return str_printf("json:%s", text);
}

int qemu_args__uefi_vars(struct qemu_args *a, const char *uri)
{
	json_t *file = store_node(a, uri);

	if (!file)
		return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "domain '%s': the path of its UEFI variable store is invalid: '%s'",
				      a->spec->name, uri);
	json_object_set_new(file, "node-name", json_string(QEMU_UEFI_NODE "-file"));
	qemu_args__add_json(a, "-blockdev", file);
	/* A device, or a store with the state of a TPM, is larger than the flash chip. QEMU requires the same size. */
	qemu_args__add_json(a, "-blockdev",
			    json_pack("{s:s, s:s, s:i, s:s}", "driver", "raw", "node-name", QEMU_UEFI_NODE, "size",
				      FIRMWARE_VARS_BYTES, "file", QEMU_UEFI_NODE "-file"));
	return 0;
}

/* Only the firmware's code in system management mode may write the variables. This build cannot wake from S3. */
static void add_secure_boot(struct qemu_args *a)
{
	qemu_args__add(a, "-machine", "smm=on");
	qemu_args__add(a, "-global", "driver=cfi.pflash01,property=secure,value=on");
	qemu_args__add(a, "-global", "ICH9-LPC.disable_s3=1");
}

static void add_tpm(struct qemu_args *a)
{
	qemu_args__add(a, "-chardev", "socket,id=swtpm,fd=%d", QEMU_TPM_FD);
	qemu_args__add(a, "-tpmdev", "emulator,id=tpm,chardev=swtpm");
	qemu_args__add_json(a, "-device", json_pack("{s:s, s:s}", "driver", "tpm-crb", "tpmdev", "tpm"));
}

/* Adds two flash chips, as on the board of a PC: the firmware and its variables. */
int qemu_args__uefi(struct qemu_args *a)
{
	_cleanup_free_ char *shown = str_printf("%s/uefi-vars", a->host->run_dir);

	qemu_args__add_json(a, "-blockdev",
			    json_pack("{s:s, s:s, s:s, s:b}", "driver", "file", "filename",
				      a->spec->secure_boot ? QEMU_UEFI_SECURE_CODE : QEMU_UEFI_CODE, "node-name",
				      "uefi-code", "read-only", 1));
	if (a->spec->secure_boot)
		add_secure_boot(a);
	if (a->spec->tpm)
		add_tpm(a);
	return qemu_args__uefi_vars(a, a->host->uefi_vars ? a->host->uefi_vars : shown);
}
