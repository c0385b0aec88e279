/* The UEFI variables and the TPM's state of another platform: any bytes give a result or an error. */
#include <stdint.h>
#include <stdlib.h>

#include "lib/cluster/firmware_store.h"
#include "hypervisor/firmware/swtpm_file.h"
#include "hypervisor/firmware/uefi_keys.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static uint8_t vars[FIRMWARE_VARS_BYTES];
	struct buf state = {0};
	size_t len;

	if (swtpm_file_extract_state(data, size, &state, NULL) < 0 ? state.len > 0 : state.len > size)
		abort();
	buf_free(&state);
	if (uefi_keys_import_vars(vars, data, size, NULL) == 0)
		uefi_keys_get_secure_boot_var(vars, "PK", &len);
	return 0;
}
