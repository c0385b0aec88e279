#include "clusterctl/import/takeover/firmware_import.h"

#include <errno.h>
#include <string.h>

#include "lib/cluster/firmware_store.h"
#include "clusterctl/import/takeover/disk_location.h"
#include "hypervisor/firmware/swtpm_file.h"
#include "hypervisor/firmware/tpm_slots.h"
#include "hypervisor/firmware/uefi_keys.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/spec/guest_os.h"

/* A store that is being filled. */
struct store {
	uint8_t *content; /* FIRMWARE_STORE_BYTES */
	size_t len;
};

/* Begins with the variables of a new domain. Owner of ret->content: caller, also after an error. */
static int init_uefi_tpm_state_image(struct store *ret, struct err *err)
{
	struct buf template = {0};
	int rc = atomic_file_read(FIRMWARE_VARS_TEMPLATE, FIRMWARE_VARS_BYTES, &template, err);

	*ret = (struct store){mem_alloc(FIRMWARE_STORE_BYTES), FIRMWARE_VARS_BYTES};
	if (rc < 0 || template.len != FIRMWARE_VARS_BYTES)
		rc = err_set(err, ENOENT,
			     "UEFI needs " FIRMWARE_VARS_TEMPLATE " on this host; the package is called ovmf");
	else
		memcpy(ret->content, template.data, template.len);
	buf_free(&template);
	return rc;
}

static int store_tpm_state(struct store *store, const struct buf *file, struct err *err)
{
	struct buf state = {0};
	size_t at, len;
	int rc = swtpm_file_extract_state(file->data, file->len, &state, err);

	if (rc == 0 && state.len > 0) {
		rc = tpm_slots_encode_state(store->content, TPM_SLOTS_NO_KEY, &state, &at, &len, err);
		store->len = FIRMWARE_STORE_BYTES;
	}
	buf_free(&state);
	return rc;
}

/* Puts one part into the store, if the machine has it. -ENOTSUP and -EBADMSG: its content is of no use. */
static int fetch_uefi_vars_or_tpm_state(struct source *s, const struct machine *m, const char *part,
					struct store *store)
{
	const json_t *image = json_object_get(m->facts, part);
	struct buf file = {0};
	int rc = image ? disk_location_read_image_start(s, image, &file) : 0;

	if (rc == 0 && image)
		rc = strcmp(part, MACHINE_TPM) == 0
			     ? store_tpm_state(store, &file, s->err)
			     : uefi_keys_import_vars(store->content, file.data, file.len, s->err);
	buf_free(&file);
	return rc < 0 ? err_prefix(s->err, rc, "%s", source_json_get_string(image, "from")) : 0;
}

/* Returns the store as a planned disk. New reference. */
static json_t *uefi_tpm_image_location(const struct machine *m, const char *uuid)
{
	_cleanup_free_ char *name = str_printf("%s" FIRMWARE_STORE_END, uuid);

	return disk_location_new_in_same_pool(json_array_get(m->disks, 0), name);
}

static int plan_uefi_or_tpm_import(struct source *s, struct machine *m, const char *part, struct store *store)
{
	bool has_place = json_array_size(m->disks) > 0 && disk_location_is_file_or_rbd(json_array_get(m->disks, 0));

	if (!json_object_get(m->facts, part))
		return 0;
	int rc = has_place ? fetch_uefi_vars_or_tpm_state(s, m, part, store)
			   : err_set(s->err, ENOTSUP, "the first disk has to be a file, or an image in Ceph");
	/* What cannot be read just now is no reason to do without it. */
	if (rc != -ENOTSUP && rc != -EBADMSG && rc != -ENOENT)
		return machine_block_takeover_on_error(s, m, rc);
	machine_warn_firmware_skipped(m, part, s->err->text);
	*s->err = (struct err){0};
	return 0;
}

/* New keys would change what the TPM measures (PCR 7), and BitLocker would ask for its recovery key. The hosts enroll
 * none in variables that begin as a file of the specification. */
static void keep_secure_boot_keys(struct machine *m, const struct store *store)
{
	size_t len;

	m->spec->secure_boot |=
		uefi_keys_get_secure_boot_var(store->content, "PK", &len) && guest_os_supports_secure_boot(m->spec);
	if (m->spec->secure_boot)
		pb_set_string(&m->spec->uefi_vars, FIRMWARE_VARS_TEMPLATE);
	xlcfg_warnings_remove(&m->losses, GUEST_OS_NEW_SECURE_BOOT);
}

int firmware_import_plan(struct source *s, struct machine *m)
{
	struct store store;
	size_t len;

	if (!m->spec->tpm)
		json_object_del(m->facts, MACHINE_TPM);
	if (!firmware_has_nvram_store(m->spec))
		json_object_del(m->facts, MACHINE_UEFI_VARS);
	if (!firmware_import_is_needed(m))
		return 0;
	if (json_object_get(m->facts, MACHINE_TPM))
		xlcfg_warnings_remove(&m->losses, GUEST_OS_EMPTY_TPM);
	int rc = init_uefi_tpm_state_image(&store, s->err);
	_cleanup_free_ uint8_t *content = store.content;
	if (rc < 0)
		return machine_block_takeover_on_error(s, m, rc);
	rc = plan_uefi_or_tpm_import(s, m, MACHINE_UEFI_VARS, &store)
		     ?: plan_uefi_or_tpm_import(s, m, MACHINE_TPM, &store);
	if (json_object_get(m->facts, MACHINE_UEFI_VARS))
		keep_secure_boot_keys(m, &store);
	if (json_object_get(m->facts, MACHINE_TPM) && !uefi_keys_get_secure_boot_var(content, "PK", &len))
		machine_warn_not_imported(
			m, "keys that are sealed to the firmware itself, as BitLocker's are without Secure Boot: "
			   "suspend BitLocker first. The TPM's other contents come along");
	return rc;
}

bool firmware_import_is_needed(const struct machine *m)
{
	return json_object_get(m->facts, MACHINE_UEFI_VARS) || json_object_get(m->facts, MACHINE_TPM);
}

int firmware_import_run(struct source *s, const struct machine *m, const char *uuid)
{
	struct store store;
	int rc = firmware_import_delete_state(s, m, uuid);

	if (rc < 0 || !firmware_import_is_needed(m))
		return rc;
	json_auto_t *place = uefi_tpm_image_location(m, uuid);
	rc = init_uefi_tpm_state_image(&store, s->err) ?: fetch_uefi_vars_or_tpm_state(s, m, MACHINE_UEFI_VARS, &store);
	rc = rc ?: fetch_uefi_vars_or_tpm_state(s, m, MACHINE_TPM, &store);
	rc = rc ?: disk_location_create_image(s, place, store.content, store.len);
	free(store.content);
	return rc;
}

int firmware_import_delete_state(struct source *s, const struct machine *m, const char *uuid)
{
	if (!firmware_has_nvram_store(m->spec) || json_array_size(m->disks) == 0)
		return 0;
	json_auto_t *place = uefi_tpm_image_location(m, uuid);
	return disk_location_delete_copy(s, place);
}
