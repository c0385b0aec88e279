/* Shared folders: a virtiofs device for each, whose requests a virtiofsd answers. */
#include <errno.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "hypervisor/qemu/qemu_args_internal.h"

char *qemu_args_share_path(const char *run_dir, size_t i, const char *ending)
{
	return str_printf("%s/share%zu%s", run_dir, i, ending);
}

/* They are further functions of the balloon's slot: not every machine has a slot left. */
int qemu_args__shares(struct qemu_args *a)
{
	if (a->spec->n_shares > LIMIT_DOMAIN_SHARES)
		return err_set(a->err, EINVAL, "domain '%s': more than %d shares", a->spec->name, LIMIT_DOMAIN_SHARES);
	for (size_t i = 0; i < a->spec->n_shares; i++) {
		_cleanup_free_ char *id = str_printf("share%zu", i),
				    *path = qemu_args_share_path(a->host->run_dir, i, ".sock"),
				    *escaped = qemu_args__escape(path);
		json_t *device = json_pack("{s:s, s:s, s:s, s:s, s:i}", "driver", "vhost-user-fs-pci", "id", id,
					   "chardev", id, "tag", a->spec->shares[i]->tag, "queue-size", 1024);

		qemu_args__add(a, "-chardev", "socket,id=%s,path=%s", id, escaped);
		qemu_args__put_pci(a, device, QEMU_SLOT_BALLOON, 1, i + 1, QEMU_SLOT_FUNCTIONS);
		qemu_args__add_json(a, "-device", device);
	}
	return 0;
}
