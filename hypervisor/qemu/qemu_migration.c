#include "hypervisor/qemu/qemu_migration.h"

#include <string.h>

#include "lib/base/cleanup.h"

json_t *qemu_migration_capabilities(unsigned mask)
{
	static const struct {
		enum qemu_capability bit;
		const char *name;
	} all[] = {
		{QEMU_CAP_LATE_BLOCK_ACTIVATE, "late-block-activate"},
		{QEMU_CAP_RETURN_PATH, "return-path"},
		{QEMU_CAP_PAUSE_BEFORE_SWITCHOVER, "pause-before-switchover"},
		{QEMU_CAP_POSTCOPY_RAM, "postcopy-ram"},
		{QEMU_CAP_MULTIFD, "multifd"},
		{QEMU_CAP_AUTO_CONVERGE, "auto-converge"},
		{QEMU_CAP_DIRTY_BITMAPS, "dirty-bitmaps"},
		{QEMU_CAP_IGNORE_SHARED, "x-ignore-shared"},
	};
	json_t *list = json_pack("[{s:s, s:b}]", "capability", "events", "state", 1);

	for (size_t i = 0; i < ARRAY_SIZE(all); i++)
		json_array_append_new(
			list, json_pack("{s:s, s:b}", "capability", all[i].name, "state", (mask & all[i].bit) != 0));
	return json_pack("{s:o}", "capabilities", list);
}

json_t *qemu_migration_continue_args(const char *status)
{
	return json_pack("{s:s}", "state", status);
}

enum qemu_abort_step qemu_migration_abort_step(const char *status, bool continued)
{
	if (!status || !strcmp(status, "none") || !strcmp(status, "completed") || !strcmp(status, "failed") ||
	    !strcmp(status, "cancelled"))
		return QEMU_ABORT_DONE;
	if (!strcmp(status, "device"))
		return QEMU_ABORT_CUT;
	/* The status changes only when the thread wakes up, which is later than the reply to migrate-continue. */
	if (!strcmp(status, "cancelling") || (continued && !strcmp(status, "pre-switchover")))
		return QEMU_ABORT_CONTINUE;
	return QEMU_ABORT_CANCEL;
}
