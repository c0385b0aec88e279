#include "agent/daemon/guest/guest_disks.h"

#include <errno.h>

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_event.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

static void clear_disk_activation_state(struct domain *d)
{
	str_set(d->parts[PART_guest_disks], NULL);
}

const struct domain_part guest_disks_part = {.size = sizeof(char *), .forget = clear_disk_activation_state};

static void record_disk_activation_error(struct domain *d, const char *text)
{
	_cleanup_free_ char *why = str_printf("QEMU cannot use its disks again while the guest is paused: %s", text);

	char **error = d->parts[PART_guest_disks];

	if (!*error)
		*error = TAKE_PTR(why);
}

static void on_disk_activation_nbd_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0)
		record_disk_activation_error(d, err->text);
}

static void finish_disk_activation(struct domain *d)
{
	_cleanup_free_ char *why = TAKE_PTR(*(char **)d->parts[PART_guest_disks]);

	domain_handle_event(d, (struct life_event){.kind = LIFE_DISKS_ACTIVATED, .rc = why ? -EIO : 0, .text = why},
			    NULL);
}

static void on_disk_activation_nbd_stopped(void *data, int rc, json_t *ret, const struct err *err)
{
	if (rc < 0)
		record_disk_activation_error(data, err->text);
	if (domain_is_alive(data))
		finish_disk_activation(data);
}

/* Nobody connects: the socket is in a directory that is closed to others, and exists only for a moment. */
static void activate_disks_via_nbd_export(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid);
	json_t *block;
	size_t i;

	if (!domain_is_alive(d))
		return;
	if (rc < 0)
		record_disk_activation_error(d, err->text);
	domain_qmp_execute(d, "nbd-server-stop", NULL, NULL); /* a previous agent may have left an export */
	domain_qmp_execute(d, "nbd-server-start",
			   json_pack("{s:{s:s, s:{s:s++}}}", "addr", "type", "unix", "data", "path", run_dir,
				     d->uid != 0 ? "/" QEMU_OWN_DIRECTORY : "", "/disks.sock"),
			   on_disk_activation_nbd_reply);
	json_array_foreach (ret, i, block) {
		json_t *node = json_object_get(json_object_get(block, "inserted"), "node-name");
		_cleanup_free_ char *id = str_printf("active-%zu", i);

		if (node)
			domain_qmp_execute(d, "block-export-add",
					   json_pack("{s:s, s:s, s:O}", "type", "nbd", "id", id, "node-name", node),
					   on_disk_activation_nbd_reply);
	}
	if (domain_qmp_execute(d, "nbd-server-stop", NULL, on_disk_activation_nbd_stopped) < 0) {
		record_disk_activation_error(d, "it does not answer");
		finish_disk_activation(d);
	}
}

void guest_disks_activate(struct domain *d)
{
	if (domain_qmp_execute(d, "query-block", NULL, activate_disks_via_nbd_export) == 0)
		return;
	record_disk_activation_error(d, "it does not answer");
	finish_disk_activation(d);
}
