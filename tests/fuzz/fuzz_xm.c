/* What the program of an xm file left: any text gives a specification or an error. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include "lib/spec/spec.h"
#include "lib/spec/xlcfg.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const args[] = {"vmid=3", "memory=64"};
	static const uint8_t zeros[64];
	struct xlcfg_warnings warnings = {0};
	Gantry__DomainSpec *spec = NULL;
	struct err err = {0};

	int rc = xlcfg_parse_xm("fuzz", (const char *)data, size, args, 2, &spec, &warnings, &err);
	if (rc < 0 && (err.text[0] == '\0' || spec))
		abort();
	if (rc == 0) {
		spec_fill_defaults(spec, zeros);
		if (spec_check(spec, &err) < 0 && err.text[0] == '\0')
			abort();
		gantry__domain_spec__free_unpacked(spec, NULL);
	}
	xlcfg_warnings_free(&warnings);
	return 0;
}
