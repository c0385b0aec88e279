/* What a hostile guest says in its guest agent's place, in pieces of all sizes: the first byte of the sample chooses
 * them. */
#include <stdlib.h>
#include <string.h>

#include "hypervisor/qemu/qga_addresses.h"
#include "hypervisor/qemu/qga_disks.h"
#include "hypervisor/qemu/qga_parser.h"

static void read_addresses(const uint8_t *data, size_t size)
{
	Gantry__Nic nic = {.mac = (char *)"00:16:3e:00:00:01"}, *nics = &nic;
	struct qga_addresses found = {0};

	qga_addresses_parse((const char *)data, size, &(Gantry__DomainSpec){.nics = &nics, .n_nics = 1}, &found);
	for (size_t i = 0; i < found.n; i++)
		if (i >= LIMIT_GUEST_ADDRESSES || found.text[i][strspn(found.text[i], "0123456789abcdef.:")] != '\0')
			abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char sound[] = "\xff{\"return\": 9}\n";
	struct qga_parser p;
	size_t step = size ? data[0] % 64 + 1 : 1;
	char *where = NULL;

	if (qga_disk_parse_mounts((const char *)data, size, "xvdb", &where) == QGA_DISK_MOUNTED &&
	    where[strcspn(where, "\n\r\x1b")] != '\0')
		abort();
	free(where);
	read_addresses(data, size);

	qga_parser_init(&p);
	for (size_t at = 1; at < size; at += step) {
		qga_parser_feed(&p, data + at, size - at < step ? size - at : step, 7, 8);
		if (p.len > sizeof(p.line))
			abort();
	}
	/* Whatever came before, a sound answer is understood, and one to another question is none. */
	if (qga_parser_feed(&p, sound, strlen(sound), 7, 8) || !qga_parser_feed(&p, sound, strlen(sound), 7, 9))
		abort();
	return 0;
}
