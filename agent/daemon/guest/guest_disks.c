#include "agent/daemon/guest/guest_disks.h"

#include <errno.h>

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_event.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

static void forget(struct domain *d)
{
	str_set(d->parts[PART_guest_disks], NULL);
}

const struct domain_part guest_disks_part = {.size = sizeof(char *), .forget = forget};

static void note_error(struct domain *d, const char *text)
{
	_cleanup_free_ char *why = str_printf("QEMU cannot use its disks again while the guest is paused: %s", text);

	char **error = d->parts[PART_guest_disks];

	if (!*error)
		*error = TAKE_PTR(why);
}

static void on_exported(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0)
		note_error(d, err->text);
}

static void taken(struct domain *d)
{
	_cleanup_free_ char *why = TAKE_PTR(*(char **)d->parts[PART_guest_disks]);

	domain_event(d, (struct life_event){.kind = LIFE_DISKS_TAKEN, .rc = why ? -EIO : 0, .text = why}, NULL);
}

static void on_closed(void *data, int rc, json_t *ret, const struct err *err)
{
	if (rc < 0)
		note_error(data, err->text);
	if (domain_is_alive(data))
		taken(data);
}

/* Nobody connects: the socket is in a folder that is closed to others, and exists only for a moment. */
static void on_blocks(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid);
	json_t *block;
	size_t i;

	if (!domain_is_alive(d))
		return;
	if (rc < 0)
		note_error(d, err->text);
	domain_ask(d, "nbd-server-stop", NULL, NULL); /* a previous agent may have left an export */
	domain_ask(d, "nbd-server-start",
		   json_pack("{s:{s:s, s:{s:s++}}}", "addr", "type", "unix", "data", "path", run_dir,
			     d->uid != 0 ? "/" QEMU_OWN_FOLDER : "", "/disks.sock"),
		   on_exported);
	json_array_foreach (ret, i, block) {
		json_t *node = json_object_get(json_object_get(block, "inserted"), "node-name");
		_cleanup_free_ char *id = str_printf("active-%zu", i);

		if (node)
			domain_ask(d, "block-export-add",
				   json_pack("{s:s, s:s, s:O}", "type", "nbd", "id", id, "node-name", node),
				   on_exported);
	}
	if (domain_ask(d, "nbd-server-stop", NULL, on_closed) < 0) {
		note_error(d, "it does not answer");
		taken(d);
	}
}

void guest_disks_take(struct domain *d)
{
	if (domain_ask(d, "query-block", NULL, on_blocks) == 0)
		return;
	note_error(d, "it does not answer");
	taken(d);
}
