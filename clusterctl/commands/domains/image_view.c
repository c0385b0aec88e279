#include "clusterctl/commands/domains/image_view.h"

#include <inttypes.h>

#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

char *image_save_progress_to_string(const Gantry__CtlTask *now)
{
	const Gantry__MigrationProgress *p = now->progress;

	if (!p || p->transferred_bytes == 0 || now->task->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE ||
	    (now->task->volume[0] == '\0' && now->task->repository[0] == '\0'))
		return NULL;
	_cleanup_free_ char *moved = units_format_bytes(p->transferred_bytes),
			    *speed = units_format_bytes(p->throughput_bytes_per_s);
	_cleanup_free_ char *elapsed = units_format_ms(p->elapsed_ms);
	return str_printf("%s, %s at %s/s, %s", p->note, moved, speed, elapsed);
}

char *image_verify_result_text(const char *place, const Gantry__ImageIs *is, bool whole)
{
	const Gantry__ImageHeader *h = is->header;
	_cleanup_free_ char *memory = units_format_bytes(h->spec->memory_bytes),
			    *file = units_format_bytes(is->file_bytes);
	_cleanup_free_ char *content = units_format_bytes(is->memory_bytes), *when = cmd_format_time(h->created_ms);
	struct buf out = {0};

	buf_printf(&out, "%s %s\n", place, whole ? "is intact" : "is a saved image");
	buf_printf(&out, "domain:  %s, %s, %u vCPU%s, %s\n", h->spec->name, memory, h->spec->vcpus,
		   h->spec->vcpus == 1 ? "" : "s", h->spec->machine);
	buf_printf(&out, "saved:   %s on %s, by QEMU %s (%s), generation %" PRIu64 "\n", when, h->host,
		   h->run ? h->run->qemu_version : h->qemu_version, h->run ? h->run->accel : h->accel, h->generation);
	buf_printf(&out, "file:    %s", file);
	if (whole)
		buf_printf(&out, ", with %s in %" PRIu64 " chunks", content, is->chunks);
	char *text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}
