/* VMware's .vmx: any text gives a specification or an error. Its disks lie beside it, and each has a place. */
#include <stdlib.h>
#include <string.h>

#include "lib/formats/vmx.h"
#include "lib/pb/pb.h"
#include "lib/spec/disk_hardware.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct xlcfg_warnings notes = {0};
	Gantry__DomainSpec *spec = NULL;
	struct err err = {0};
	int rc = vmx_read("fuzz", (const char *)data, size, &spec, &notes, &err);

	if (rc < 0 ? spec || !*err.text : !pb_strings_are_utf8(spec))
		abort();
	for (size_t i = 0; spec && i < spec->n_disks; i++)
		if (strchr(spec->disks[i]->path, '/') || disk_hardware_check_address(spec, spec->disks[i], NULL) < 0)
			abort();
	xlcfg_warnings_free(&notes);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return 0;
}
