#include "clusterctl/import/import_view.h"

#include <inttypes.h>

#include "lib/cluster/units.h"
#include "clusterctl/import/domain_file.h"
#include "clusterctl/output.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

static json_t *import_plan_to_json(const char *file, const char *pool, const Gantry__ImportPlan *plan,
				   const char *problem)
{
	json_t *disks = json_array(), *notes = json_array();

	for (size_t i = 0; i < plan->n_disks; i++)
		json_array_append_new(disks, json_pack("{s:s, s:s, s:I, s:o}", "vdev", plan->disks[i]->vdev, "file",
						       plan->disks[i]->file, "size_bytes",
						       (json_int_t)plan->disks[i]->size_bytes, "volume",
						       json_sprintf("%s/%s", pool, plan->disks[i]->volume)));
	for (size_t i = 0; i < plan->n_notes; i++)
		json_array_append_new(notes, json_string(plan->notes[i]));
	return json_pack("{s:s, s:o?, s:o, s:o, s:s?}", "file", file, "spec",
			 plan->spec ? domain_file_to_json(plan->spec) : NULL, "disks", disks, "not_taken_over", notes,
			 "problem", problem);
}

static void print_import_plan_disks(const char *pool, const Gantry__ImportPlan *plan)
{
	static const struct output_column columns[] = {
		{"Disk", .rows = "disks"}, {"Size", true}, {"Of", false}, {"Volume", false}};
	struct output_table *t = output_table_new(OUTPUT_TABLE, columns, ARRAY_SIZE(columns));
	struct err err;

	for (size_t i = 0; i < plan->n_disks; i++) {
		char *const cells[] = {str_dup(plan->disks[i]->vdev), units_format_bytes(plan->disks[i]->size_bytes),
				       str_dup(plan->disks[i]->file),
				       str_printf("%s/%s", pool, plan->disks[i]->volume)};
		output_table_add_row(t, cells, json_null());
	}
	output_table_print_and_free(t, &err);
}

void import_view_print_plan(const struct invocation *inv, const char *file, const char *pool,
			    const Gantry__ImportPlan *plan, const char *problem)
{
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML) {
		output_print_streamed_object(inv->format, import_plan_to_json(file, pool, plan, problem));
		return;
	}
	if (inv->format == OUTPUT_NAME) {
		puts(plan->spec ? plan->spec->name : file);
		return;
	}
	if (plan->spec)
		printf("%s, of %s: vCPUs: %u, memory: %" PRIu64 " MiB, firmware: %s, NICs: %zu\n", plan->spec->name,
		       file, plan->spec->vcpus, plan->spec->memory_bytes >> 20,
		       plan->spec->firmware[0] != '\0' ? plan->spec->firmware : "bios", plan->spec->n_nics);
	else
		printf("%s:\n", file);
	if (plan->n_disks > 0)
		print_import_plan_disks(pool, plan);
	for (size_t i = 0; i < plan->n_notes; i++)
		printf("  note: %s\n", plan->notes[i]);
	if (problem)
		printf("  cannot be imported: %s\n", problem);
}

struct findings import_view_findings(const Gantry__ImportPlan *plan)
{
	struct findings all = {0};

	for (size_t i = 0; i < plan->n_findings; i++) {
		const Gantry__ImportFinding *f = plan->findings[i];

		findings_add_health_issue(&all, f->severity, f->kind, str_dup(f->subject), str_dup(f->remedy), "%s",
					  f->text);
	}
	return all;
}

int import_view_print_esxi_machines(struct invocation *inv, const Gantry__ImportPlan *plan)
{
	static const struct output_column columns[] = {{"Name", .rows = "machines"},
						       {"ID", true},
						       {"State", false},
						       {"vCPUs", true},
						       {"Memory", true},
						       {"Storage", true},
						       {"Snapshot", false},
						       {"Guest", false}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < plan->n_machines; i++) {
		const Gantry__EsxiMachine *s = plan->machines[i];
		char *const cells[] = {str_dup(s->name),
				       str_dup(s->id),
				       str_dup(s->state),
				       str_printf("%" PRIu64, s->vcpus),
				       units_format_bytes(s->memory_bytes),
				       units_format_bytes(s->storage_bytes),
				       str_dup(s->snapshot ? "yes" : "no"),
				       str_dup(s->guest)};

		output_table_add_row(t, cells, pbjson_from_message(&s->base, true));
	}
	return output_table_print_and_free(t, &inv->err);
}
