/* The answers of an ESXi host: any text gives a result or an error. */
#include <stdlib.h>
#include <string.h>

#include "lib/formats/vsphere.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* These texts get into a rule of udev and into the arguments of virt-v2v. */
static void check_machine(const struct vsphere_machine *m)
{
	for (size_t i = 0; i < m->spec->n_nics; i++) {
		const char *mac = m->spec->nics[i]->mac, *address = m->nics[i].address ?: "";
		if (mac[strspn(mac, "0123456789abcdef:")] || address[strspn(address, "0123456789.,")])
			abort();
	}
	for (size_t i = 0; i < m->n_disks; i++)
		if (m->disks[i].n_layers == 0 || strcmp(m->spec->disks[i]->path, m->disks[i].label) != 0)
			abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const char *text = (const char *)data;
	struct vsphere_list list = {0};
	struct vsphere_machine m;
	struct err err = {0};
	char *token = NULL;

	if (vsphere_parse_vm_config(text, size, &m, &err) == 0)
		check_machine(&m);
	else if (err.text[0] == '\0')
		abort();
	vsphere_vm_config_clear(&m);
	vsphere_vm_list_read(text, size, &list, &token, &err);
	vsphere_vm_list_clear(&list);
	free(token);
	vsphere_vm_has_autostart(text, size, "1");
	return 0;
}
