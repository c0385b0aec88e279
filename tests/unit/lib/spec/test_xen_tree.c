/* The nodes that describe a domain in XenStore. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/vdev.h"
#include "lib/spec/xen_tree.h"

#define UUID "00000000-0000-4000-8000-000000000001"
#define HOME "/local/domain/7"
#define VBD "/local/domain/0/backend/vbd/7/"
#define VIF "/local/domain/0/backend/vif/7/"

static const struct xen_domain_state running = {.domid = 7,
						.name = "web",
						.state = XEN_CONNECTED,
						.pid = 4711,
						.start_ms = 1700000000050,
						.vnc = "127.0.0.1:5901",
						.nics = {{2, "vif-web.2", "br0"}}};

static Gantry__Disk *add_disk(Gantry__DomainSpec *spec, const char *vdev, const char *volume)
{
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);

	pb_set_string(&disk->vdev, vdev);
	pb_set_string(&disk->pool, "vms");
	pb_set_string(&disk->volume, volume);
	PB_APPEND(spec, disks, disk);
	return disk;
}

static Gantry__DomainSpec *web(void)
{
	Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	Gantry__Disk *drive;

	pb_set_string(&spec->uuid, UUID);
	spec->memory_bytes = 512 << 20;
	spec->max_memory_bytes = 1 << 30;
	spec->vcpus = 1;
	spec->max_vcpus = 2;
	add_disk(spec, "xvda", "web");
	drive = add_disk(spec, "hdc", "");
	drive->cdrom = drive->readonly = drive->empty = true;
	PB_APPEND(spec, nics, PB_NEW(Gantry__Nic, gantry__nic__init));
	pb_set_string(&spec->nics[0]->mac, "00:16:3e:00:00:01");
	return spec;
}

static const struct xen_node *find(const struct xen_tree *tree, const char *path)
{
	for (size_t i = 0; i < tree->n; i++)
		if (!strcmp(tree->nodes[i].path, path))
			return &tree->nodes[i];
	return NULL;
}

static bool is_within(const char *path, const char *directory)
{
	return !strncmp(path, directory, strlen(directory)) && strchr("/", path[strlen(directory)]);
}

/* Those of the nearest node above that has some. */
static const char *permissions_of(const struct xen_tree *tree, const char *path)
{
	const char *found = "n0";

	for (size_t i = 0; i < tree->n; i++)
		if (tree->nodes[i].permissions && is_within(path, tree->nodes[i].path))
			found = tree->nodes[i].permissions;
	return found;
}

static void test_xenstore_layout_matches_xl(void **state)
{
	static const char *const rows[][3] = {
		{HOME "/name", "web", "n0 r7"},
		{HOME "/domid", "7", "n0 r7"},
		{HOME "/vm", "/vm/" UUID, "n0 r7"},
		{HOME "/memory/target", "524288", "n0 r7"},
		{HOME "/memory/static-max", "1048576", "n0 r7"},
		{HOME "/cpu/0/availability", "online", "n0 r7"},
		{HOME "/cpu/1/availability", "offline", "n0 r7"},
		{HOME "/control/shutdown", NULL, "n7"},
		{HOME "/data", NULL, "n7"},
		{HOME "/attr", NULL, "n7"},
		{HOME "/console/vnc-port", "5901", "n0 r7"},
		{HOME "/image/device-model-pid", "4711", "n0 r7"},
		{HOME "/device/vbd/51712/backend", VBD "51712", "n7 r0"},
		{HOME "/device/vbd/5632/device-type", "cdrom", "n7 r0"},
		{HOME "/device/vif/2/mac", "00:16:3e:00:00:01", "n7 r0"},
		{VBD "51712/params", "vms/web", "n0 r7"},
		{VBD "51712/state", "4", "n0 r7"},
		{VBD "51712/hotplug-status", "connected", "n0 r7"},
		{VBD "5632/mode", "r", "n0 r7"},
		{VBD "5632/params", "", "n0 r7"},
		{VIF "2/frontend", HOME "/device/vif/2", "n0 r7"},
		{VIF "2/bridge", "br0", "n0 r7"},
		{"/vm/" UUID "/uuid", UUID, "n0 r7"},
		{"/vm/" UUID "/start_time", "1700000000.05", "n0 r7"},
		{"/libxl/7/type", "hvm", "n0"},
		{"/libxl/7/device/vbd/51712/dev", "xvda", "n0"},
		{"/local/domain/0/device-model/7/state", "running", "n0"},
	};
	Gantry__DomainSpec *spec = web();
	struct xen_tree tree = xen_tree_build_domain_xenstore(spec, &running);

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct xen_node *node = find(&tree, rows[i][0]);

		if (!node)
			fail_msg("%s is missing", rows[i][0]);
		assert_string_equal(node->value ?: "(directory)", rows[i][1] ?: "(directory)");
		assert_string_equal(permissions_of(&tree, rows[i][0]), rows[i][2]);
	}
	xen_tree_free_xenstore_nodes(&tree);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_xenstore_cleanup_paths_cover_every_node_of_domain(void **state)
{
	Gantry__DomainSpec *spec = web();
	struct xen_tree tree = xen_tree_build_domain_xenstore(spec, &running),
			roots = xen_tree_domain_root_paths(7, UUID);

	for (size_t i = 0; i < tree.n; i++) {
		bool covered = false;

		for (size_t k = 0; k < roots.n; k++)
			covered |= is_within(tree.nodes[i].path, roots.nodes[k].path);
		if (!covered || (i && strcmp(tree.nodes[i - 1].path, tree.nodes[i].path) >= 0))
			fail_msg("%s stays behind, or is out of order", tree.nodes[i].path);
	}
	xen_tree_free_xenstore_nodes(&tree);
	xen_tree_free_xenstore_nodes(&roots);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void note(void *data, const struct xen_node *was, const struct xen_node *is)
{
	buf_printf(data, "%s%s\n", !was ? "+" : !is ? "-" : "=", (is ? is : was)->path);
}

static void test_xenstore_tree_diff_lists_only_changed_nodes(void **state)
{
	Gantry__DomainSpec *spec = web();
	struct xen_tree before = xen_tree_build_domain_xenstore(spec, &running), after;
	struct buf changes = {0};

	spec->vcpus = 2;
	after = xen_tree_build_domain_xenstore(spec, &running);
	xen_tree_diff_xenstore_keys(&before, &after, note, &changes);
	assert_string_equal(buf_str(&changes), "=" HOME "/cpu/1/availability\n");
	xen_tree_free_xenstore_nodes(&after);

	PB_REMOVE(spec, nics, 0);
	pb_set_string(&add_disk(spec, "xvdb", "more")->script, "block-nbd");
	after = xen_tree_build_domain_xenstore(spec, &running);
	xen_tree_diff_xenstore_keys(&before, &after, note, &changes);
	assert_non_null(strstr(buf_str(&changes), "-" VIF "2\n"));
	assert_non_null(strstr(buf_str(&changes), "+" VBD "51728/script\n"));
	assert_null(strstr(buf_str(&changes), "51712"));
	assert_null(find(&after, VBD "51728/hotplug-status"));
	buf_free(&changes);
	xen_tree_free_xenstore_nodes(&before);
	xen_tree_free_xenstore_nodes(&after);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_disks_get_xen_device_numbers(void **state)
{
	static const struct {
		const char *name;
		uint32_t number;
	} rows[] = {{"xvda", 51712}, {"xvdb1", 51729}, {"xvdq", 268439552}, {"hda", 768},
		    {"hdb", 832},    {"hdd", 5696},    {"sda", 2048},	    {"d1", 51728}};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct vdev vdev;

		assert_int_equal(vdev_parse(rows[i].name, &vdev), 0);
		assert_int_equal(vdev_xenstore_number(&vdev), rows[i].number);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_xenstore_layout_matches_xl),
		cmocka_unit_test(test_xenstore_cleanup_paths_cover_every_node_of_domain),
		cmocka_unit_test(test_xenstore_tree_diff_lists_only_changed_nodes),
		cmocka_unit_test(test_disks_get_xen_device_numbers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
