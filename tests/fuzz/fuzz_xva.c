/* XenServer's ova.xml: any document gives a specification or an error; a disk's path names pieces in the archive. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/spec/spec.h"
#include "lib/formats/xva.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const uint8_t zeros[64];
	struct xlcfg_warnings warnings = {0};
	Gantry__DomainSpec *spec = NULL;
	struct foreign_extras extras;
	struct err err = {0};

	int rc = xva_parse_ova_xml("fuzz", (const char *)data, size, &spec, &extras, &warnings, &err);
	if (rc < 0 && (err.text[0] == '\0' || spec))
		abort();
	xlcfg_warnings_free(&warnings);
	if (rc < 0)
		return 0;
	for (size_t i = 0; i < spec->n_disks; i++)
		if (spec->disks[i]->path[0] != '\0' && (strncmp(spec->disks[i]->path, "Ref:", 4) != 0 ||
							foreign_extras_image(&extras, spec->disks[i]).size_bytes == 0))
			abort();
	/* No two disks are one to the guest. */
	for (size_t i = 0; i < spec->n_disks; i++)
		for (size_t k = 0; k < i; k++)
			if (strcmp(spec->disks[i]->vdev, spec->disks[k]->vdev) == 0)
				abort();
	spec_fill_defaults(spec, zeros);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return 0;
}
