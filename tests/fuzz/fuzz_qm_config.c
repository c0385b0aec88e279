/* Proxmox's files: any text gives a specification or an error. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/formats/qm_config.h"
#include "lib/spec/spec.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const uint8_t zeros[64];
	char *disks[] = {"scsi0=/srv/web.raw"};
	struct xlcfg_warnings warnings = {0};
	Gantry__DomainSpec *spec = NULL;
	struct err err = {0};

	qm_config_is_proxmox_format((const char *)data, size);
	int rc = qm_config_read("fuzz", (const char *)data, size, disks, 1, &spec, NULL, &warnings, &err);
	if (rc < 0 && (err.text[0] == '\0' || spec))
		abort();
	xlcfg_warnings_free(&warnings);
	if (rc < 0)
		return 0;
	/* No two disks are one to the guest. */
	for (size_t i = 0; i < spec->n_disks; i++)
		for (size_t k = 0; k < i; k++)
			if (strcmp(spec->disks[i]->vdev, spec->disks[k]->vdev) == 0)
				abort();
	spec_fill_defaults(spec, zeros);
	if (spec_check(spec, &err) < 0 && err.text[0] == '\0')
		abort();
	gantry__domain_spec__free_unpacked(spec, NULL);
	return 0;
}
