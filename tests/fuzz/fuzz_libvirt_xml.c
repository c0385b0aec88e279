/* libvirt's XML: any document gives a specification or an error; what is read is completed, checked, written and read
 * again. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/formats/libvirt_xml.h"
#include "lib/spec/spec.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const uint8_t zeros[64];
	struct xlcfg_warnings warnings = {0};
	Gantry__DomainSpec *spec = NULL, *again = NULL;
	struct err err = {0};

	int rc = libvirt_xml_read("fuzz", (const char *)data, size, &spec, &warnings, &err);
	if (rc < 0 && (err.text[0] == '\0' || spec))
		abort();
	xlcfg_warnings_free(&warnings);
	if (rc < 0)
		return 0;
	spec_fill_defaults(spec, zeros);
	if (spec_check(spec, &err) == 0) {
		char *text = libvirt_xml_write(spec);
		if (libvirt_xml_read("export", text, strlen(text), &again, NULL, &err) < 0)
			abort();
		gantry__domain_spec__free_unpacked(again, NULL);
		free(text);
	} else if (err.text[0] == '\0') {
		abort();
	}
	gantry__domain_spec__free_unpacked(spec, NULL);
	return 0;
}
