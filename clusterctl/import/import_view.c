#include "clusterctl/import/import_view.h"

#include <inttypes.h>

#include "lib/cluster/units.h"
#include "clusterctl/import/domain_file.h"
#include "clusterctl/output.h"
#include "lib/base/cleanup.h"

static json_t *import_plan_to_json(const char *pool, const struct import_machine *m, const char *problem)
{
	json_t *disks = json_array(), *notes = json_array();

	for (size_t i = 0; i < m->n_disks; i++)
		json_array_append_new(disks,
				      json_pack("{s:s, s:s, s:I, s:o}", "vdev", m->disks[i].vdev, "file",
						m->disks[i].file, "size_bytes", (json_int_t)m->disks[i].size_bytes,
						"volume", json_sprintf("%s/%s", pool, m->disks[i].volume)));
	for (size_t i = 0; i < m->notes.n; i++)
		json_array_append_new(notes, json_string(m->notes.lines[i]));
	return json_pack("{s:s, s:o?, s:o, s:o, s:s?}", "file", m->file, "spec",
			 m->spec ? domain_file_to_json(m->spec) : NULL, "disks", disks, "not_taken_over", notes,
			 "problem", problem);
}

static void print_import_plan_disks(const char *pool, const struct import_machine *m)
{
	static const struct output_column columns[] = {
		{"Disk", false}, {"Size", true}, {"Of", false}, {"Volume", false}};
	struct output_table *t = output_table_new(OUTPUT_TABLE, columns, ARRAY_SIZE(columns));
	struct err err;

	for (size_t i = 0; i < m->n_disks; i++) {
		char *const cells[] = {str_dup(m->disks[i].vdev), units_format_bytes(m->disks[i].size_bytes),
				       str_dup(m->disks[i].file), str_printf("%s/%s", pool, m->disks[i].volume)};
		output_table_add_row(t, cells, json_null());
	}
	output_table_print_and_free(t, &err);
}

void import_view_print_plan(const struct invocation *inv, const char *pool, const struct import_machine *m,
			    const char *problem)
{
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML) {
		output_print_streamed_object(inv->format, import_plan_to_json(pool, m, problem));
		return;
	}
	if (inv->format == OUTPUT_NAME) {
		puts(m->spec ? m->spec->name : m->file);
		return;
	}
	if (m->spec)
		printf("%s, of %s: vCPUs: %u, memory: %" PRIu64 " MiB, firmware: %s, NICs: %zu\n", m->spec->name,
		       m->file, m->spec->vcpus, m->spec->memory_bytes >> 20,
		       m->spec->firmware[0] != '\0' ? m->spec->firmware : "bios", m->spec->n_nics);
	else
		printf("%s:\n", m->file);
	if (m->n_disks > 0)
		print_import_plan_disks(pool, m);
	for (size_t i = 0; i < m->notes.n; i++)
		printf("  note: %s\n", m->notes.lines[i]);
	if (problem)
		printf("  cannot be imported: %s\n", problem);
}
