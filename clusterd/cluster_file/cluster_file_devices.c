/* The section `devices`: "gpu: pci:10de:2204". */
#include <string.h>

#include "lib/cluster/device_kind.h"
#include "clusterd/cluster_file/cluster_file_internal.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x

static int read_yaml_device_mapping(struct file_reader *r, const yaml_node_t *key, const char *name,
				    const yaml_node_t *value)
{
	const Gantry__Device *was = device_find_mapping_by_name(r->now, name);
	Gantry__CmdDeviceMappingCreate body = GANTRY__CMD_DEVICE_MAPPING_CREATE__INIT;
	Gantry__Device device = GANTRY__DEVICE__INIT;
	struct device_match match;
	struct err why = {0};
	const char *text;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc < 0 || (was && !strcmp(was->match, text)))
		return rc;
	if (device_parse_match_rule(text, &match, &why) < 0)
		return yaml_tree_fail_at(&r->tree, value, r->err, "device '%.60s': %s", name, why.text);
	device.name = (char *)name;
	device.match = (char *)text;
	body.device = &device;
	body.change = was != NULL;
	cluster_plan_add_diff_line(r->plan, was ? PLAN_CHANGE : PLAN_ADD, str_printf("device %s", name),
				   was ? str_dup(was->match) : NULL, str_dup(text));
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(key), CHANGE(DEVICE_MAPPING_CREATE), &body);
	return 0;
}

int file_read_yaml_device_mappings(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++)
		if ((rc = read_yaml_device_mapping(r, key, name, value)) < 0)
			return rc;
	for (size_t i = 0; rc == 0 && i < r->now->n_devices; i++) {
		Gantry__CmdDeviceMappingDelete body = GANTRY__CMD_DEVICE_MAPPING_DELETE__INIT;

		body.name = r->now->devices[i]->name;
		if (file_has_yaml_key(r, node, body.name))
			continue;
		cluster_plan_add_diff_line(r->plan, PLAN_REMOVE, str_printf("device %s", body.name),
					   str_dup(r->now->devices[i]->match), NULL);
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(DEVICE_MAPPING_DELETE),
					       &body);
	}
	return rc;
}
