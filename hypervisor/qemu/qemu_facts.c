#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "hypervisor/qemu/host_cpu.h"
#include "hypervisor/qemu/qemu_facts.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/subprocess.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/pb/pb.h"
#include "lib/spec/hyperv.h"

#define FACTS_TIMEOUT_MS 60000 /* 0.2 s on an idle host */

struct probe {
	uv_loop_t *loop;
	char *binary;
	char accel[8];
	Gantry__HostFacts *facts;
	qemu_facts_cb cb;
	void *data;
};

/* ---- lists of words ---- */

static int compare_strings(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Joins the words in order, without duplicates, separated by blanks. words[] are borrowed. */
static void join_sorted_unique_strings(const char **names, size_t n, char **field)
{
	struct buf text = {0};

	qsort(names, n, sizeof(*names), compare_strings);
	for (size_t i = 0; i < n; i++)
		if (!i || strcmp(names[i], names[i - 1]) != 0)
			buf_printf(&text, "%s%s", text.len ? " " : "", names[i]);
	pb_set_string(field, buf_str(&text));
	buf_free(&text);
}

/* ---- what QEMU says ---- */

/* Returns the answer to the command with this id, or NULL if there is none or an error. Owner: caller. */
static json_t *find_qmp_reply_by_id(const char *lines, const char *id)
{
	_cleanup_free_ char *quoted = str_printf("\"%s\"", id);

	for (const char *line = lines, *end; *line; line = end + (*end == '\n')) {
		json_t *message, *value;

		end = strchrnul(line, '\n');
		if (!memmem(line, (size_t)(end - line), quoted, strlen(quoted)))
			continue;
		message = json_loadb(line, (size_t)(end - line), 0, NULL);
		value = json_object_get(message, "return");
		if (value && json_is_string(json_object_get(message, "id")) &&
		    !strcmp(json_string_value(json_object_get(message, "id")), id)) {
			json_incref(value);
			json_decref(message);
			return value;
		}
		json_decref(message);
	}
	return NULL;
}

static const char *get_json_string(json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

static json_t *get_expanded_properties(json_t *expansion)
{
	return json_object_get(json_object_get(expansion, "model"), "props");
}

static struct cpu_features parse_enabled_cpu_features(json_t *expansion)
{
	struct cpu_features set = {0};
	const char *key;
	json_t *value;

	json_object_foreach (get_expanded_properties(expansion), key, value)
		if (json_is_true(value))
			cpu_features_add(&set, key);
	return set;
}

/* Returns the model's unavailable features. ret_unlisted: gets the first one that no set can hold; may be NULL. */
static struct cpu_features parse_unavailable_cpu_features(json_t *definition, char **ret_unlisted)
{
	struct cpu_features set = {0};
	json_t *feature;
	size_t i;

	json_array_foreach (json_object_get(definition, "unavailable-features"), i, feature) {
		const char *name = json_string_value(feature) ?: "";

		if (!cpu_features_add(&set, name) && ret_unlisted && !**ret_unlisted)
			pb_set_string(ret_unlisted, name);
	}
	return set;
}

static void parse_host_cpu(json_t *all, json_t *definitions, Gantry__HostFacts *facts)
{
	const char *vendor = get_json_string(get_expanded_properties(all), "vendor");
	struct cpu_features features = parse_enabled_cpu_features(all);
	json_t *one;
	size_t i;

	/* `max` leaves out topoext, although the host has it if it can run the models that do. */
	json_array_foreach (definitions, i, one)
		if (!strcmp(get_json_string(one, "name"), "EPYC-v1") &&
		    !cpu_features_has(parse_unavailable_cpu_features(one, NULL), "topoext"))
			cpu_features_add(&features, "topoext");
	facts->cpu = PB_NEW(Gantry__HostCpu, gantry__host_cpu__init);
	/* A few rare vendors have blanks in their names; these count as unknown. */
	if (guest_cpu_vendor_is_valid(vendor))
		pb_set_string(&facts->cpu->vendor, vendor);
	pb_set_string(&facts->cpu->name, get_json_string(get_expanded_properties(all), "model-id"));
	cpu_features_pack(features, &facts->cpu->features);
}

static Gantry__CpuModel *find_cpu_model(const Gantry__HostFacts *facts, const char *name)
{
	for (size_t i = 0; i < facts->n_cpu_models; i++)
		if (!strcmp(facts->cpu_models[i]->name, name))
			return facts->cpu_models[i];
	return NULL;
}

/* Returns whether an alias adds nothing: Haswell is Haswell-v1. */
static bool is_redundant_cpu_model_alias(const char *alias, const char *name)
{
	size_t len = strlen(alias);

	return !strncmp(alias, name, len) && !strcmp(name + len, "-v1");
}

/* Reads the models that are the same CPU on every host, so neither `host` nor `max`. */
static void parse_qemu_cpu_models(json_t *definitions, Gantry__HostFacts *facts)
{
	Gantry__CpuModel *model;
	json_t *one;
	size_t i;

	json_array_foreach (definitions, i, one) {
		if (!json_is_true(json_object_get(one, "migration-safe")) ||
		    json_is_true(json_object_get(one, "static")) || *get_json_string(one, "alias-of") ||
		    facts->n_cpu_models == LIMIT_CPU_MODELS)
			continue;
		model = PB_NEW(Gantry__CpuModel, gantry__cpu_model__init);
		pb_set_string(&model->name, get_json_string(one, "name"));
		parse_unavailable_cpu_features(one, &model->missing);
		PB_APPEND(facts, cpu_models, model);
	}
	json_array_foreach (definitions, i, one) {
		model = find_cpu_model(facts, get_json_string(one, "alias-of"));
		if (model && !is_redundant_cpu_model_alias(get_json_string(one, "name"), model->name))
			pb_set_string(&model->alias, get_json_string(one, "name"));
	}
}

static void parse_qemu_machine_types(json_t *machines, Gantry__HostFacts *facts)
{
	_cleanup_free_ const char **names = mem_alloc((2 * json_array_size(machines) + 1) * sizeof(*names));
	size_t i, n = 0;
	json_t *one;

	json_array_foreach (machines, i, one) {
		names[n++] = get_json_string(one, "name");
		if (*get_json_string(one, "alias"))
			names[n++] = get_json_string(one, "alias");
	}
	join_sorted_unique_strings(names, n, &facts->machines);
}

/* hv-spinlocks is a number. */
static bool has_hyperv_property(const void *props, const char *name)
{
	return json_object_get(props, name) && !json_is_false(json_object_get(props, name));
}

/* With hv-passthrough QEMU turns on what KVM has. */
static void parse_hyperv_enlightenments(const char *lines, Gantry__HostFacts *facts)
{
	json_auto_t *expansion = find_qmp_reply_by_id(lines, "hyperv");
	_cleanup_free_ char *set =
		hyperv_select(has_hyperv_property, json_object_get(json_object_get(expansion, "model"), "props"));

	pb_set_string(&facts->hyperv, set);
}

int qemu_facts_parse_capabilities(const char *lines, Gantry__HostFacts *facts, struct err *err)
{
	json_t *definitions = find_qmp_reply_by_id(lines, "definitions"),
	       *machines = find_qmp_reply_by_id(lines, "machines"), *all = find_qmp_reply_by_id(lines, "all");
	int rc = 0;

	if (definitions && machines && all) {
		parse_host_cpu(all, definitions, facts);
		parse_qemu_cpu_models(definitions, facts);
		parse_qemu_machine_types(machines, facts);
		parse_hyperv_enlightenments(lines, facts);
	} else {
		rc = err_set(err, EPROTO, "QEMU does not list the %s that it supports",
			     !definitions ? "processors"
			     : !machines  ? "machine types"
					  : "CPU features");
	}
	json_decref(definitions);
	json_decref(machines);
	json_decref(all);
	return rc;
}

int qemu_facts_parse_cpu_model_features(const char *lines, Gantry__HostFacts *facts, struct err *err)
{
	for (size_t i = 0; i < facts->n_cpu_models; i++) {
		Gantry__CpuModel *model = facts->cpu_models[i];
		json_t *expansion = find_qmp_reply_by_id(lines, model->name);

		if (!expansion)
			return err_set(err, EPROTO, "QEMU does not list the features of its CPU model '%s'",
				       model->name);
		cpu_features_pack(parse_enabled_cpu_features(expansion), &model->feature_set);
		json_decref(expansion);
	}
	return 0;
}

/* ---- asking ---- */

static void finish_qemu_caps_probe(struct probe *p, int rc, const struct err *err)
{
	if (rc < 0) {
		gantry__host_facts__free_unpacked(p->facts, NULL);
		p->facts = NULL;
	}
	p->cb(p->data, rc, p->facts, err);
	free(p->binary);
	free(p);
}

/* Starts a QEMU that answers the commands on its input and exits. It has neither a guest nor memory, so it is fast. */
static int spawn_qemu_for_caps_probe(struct probe *p, const char *commands, subprocess_cb cb, struct err *err)
{
	const char *const argv[] = {p->binary,	       "-M",	   "none", "-accel", p->accel, "-S", "-nodefaults",
				    "-no-user-config", "-display", "none", "-qmp",   "stdio",  NULL};
	const struct subprocess_options options = {.argv = argv,
						   .stdin_text = commands,
						   .output_bytes = LIMIT_QEMU_FACTS_BYTES,
						   .timeout_ms = FACTS_TIMEOUT_MS};

	return subprocess_run(p->loop, &options, cb, p, NULL, err);
}

static int check_qemu_caps_probe_exit(const struct probe *p, const struct subprocess_result *result, struct err *err)
{
	int rc = subprocess_check_exit(result, p->binary, err);

	return rc < 0 ? err_prefix(err, rc, "cannot query the features of %s", p->binary) : 0;
}

static void on_qemu_cpu_features_probed(void *data, const struct subprocess_result *result)
{
	struct probe *p = data;
	struct err err = {0};
	int rc = check_qemu_caps_probe_exit(p, result, &err);

	if (rc == 0)
		rc = qemu_facts_parse_cpu_model_features(result->out, p->facts, &err);
	finish_qemu_caps_probe(p, rc, &err);
}

static int probe_qemu_cpu_features(struct probe *p, struct err *err)
{
	struct buf commands = {0};
	int rc;

	buf_printf(&commands, "{\"execute\":\"qmp_capabilities\"}\n");
	for (size_t i = 0; i < p->facts->n_cpu_models; i++)
		buf_printf(&commands,
			   "{\"execute\":\"query-cpu-model-expansion\",\"id\":\"%s\",\"arguments\":{\"type\":"
			   "\"static\",\"model\":{\"name\":\"%s\",\"props\":{\"vmx\":true,\"svm\":true}}}}\n",
			   p->facts->cpu_models[i]->name, p->facts->cpu_models[i]->name);
	buf_printf(&commands, "{\"execute\":\"quit\"}\n");
	rc = spawn_qemu_for_caps_probe(p, buf_str(&commands), on_qemu_cpu_features_probed, err);
	buf_free(&commands);
	return rc;
}

static void on_qemu_cpu_models_probed(void *data, const struct subprocess_result *result)
{
	struct probe *p = data;
	struct err err = {0};
	int rc = check_qemu_caps_probe_exit(p, result, &err);

	if (rc == 0)
		rc = qemu_facts_parse_capabilities(result->out, p->facts, &err);
	if (rc == 0) {
		host_cpu_measure(p->accel, p->facts->cpu);
		rc = probe_qemu_cpu_features(p, &err);
	}
	if (rc < 0)
		finish_qemu_caps_probe(p, rc, &err);
}

static int probe_qemu_cpu_models(struct probe *p, struct err *err)
{
	return spawn_qemu_for_caps_probe(
		p,
		"{\"execute\":\"qmp_capabilities\"}\n"
		"{\"execute\":\"query-cpu-definitions\",\"id\":\"definitions\"}\n"
		"{\"execute\":\"query-cpu-model-expansion\",\"id\":\"hyperv\",\"arguments\":{\"type\":\"full\","
		"\"model\":{\"name\":\"max\",\"props\":{\"hv-passthrough\":true}}}}\n"
		"{\"execute\":\"query-machines\",\"id\":\"machines\"}\n"
		"{\"execute\":\"query-cpu-model-expansion\",\"id\":\"all\",\"arguments\":{\"type\":\"static\","
		"\"model\":{\"name\":\"max\",\"props\":{\"migratable\":false}}}}\n"
		"{\"execute\":\"quit\"}\n",
		on_qemu_cpu_models_probed, err);
}

int qemu_facts_probe_capabilities(uv_loop_t *loop, const char *binary, const struct accel_info *accel, qemu_facts_cb cb,
				  void *data, struct err *err)
{
	struct probe *p = mem_alloc(sizeof(*p));
	int rc;

	*p = (struct probe){.loop = loop, .binary = str_dup(binary), .cb = cb, .data = data};
	snprintf(p->accel, sizeof(p->accel), "%s", accel->accel);
	p->facts = PB_NEW(Gantry__HostFacts, gantry__host_facts__init);
	rc = probe_qemu_cpu_models(p, err);
	if (rc < 0) {
		gantry__host_facts__free_unpacked(p->facts, NULL);
		free(p->binary);
		free(p);
	}
	return rc;
}
