/* OVF's envelope: any document gives a specification or an error; disks are files beside it, whatever it says. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/formats/ovf.h"
#include "lib/spec/spec.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const uint8_t zeros[64];
	struct xlcfg_warnings warnings = {0};
	Gantry__DomainSpec *spec = NULL;
	struct err err = {0};

	int rc = ovf_parse_descriptor("fuzz", (const char *)data, size, &spec, NULL, &warnings, &err);
	if (rc < 0 && (err.text[0] == '\0' || spec))
		abort();
	xlcfg_warnings_free(&warnings);
	if (rc < 0)
		return 0;
	for (size_t i = 0; i < spec->n_disks; i++)
		if (strchr(spec->disks[i]->path, '/') || spec->disks[i]->path[0] == '.')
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
