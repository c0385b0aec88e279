/* Adding and removing devices at run time: the result equals a new start; and interpreting QEMU's answers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <errno.h>
#include <string.h>

#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_mirror.h"
#include "hypervisor/qemu/qemu_plug.h"
#include "tests/unit/temp_dir.h"

static Gantry__DomainSpec *spec_new(const char *machine)
{
	Gantry__DomainSpec *s = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);

	pb_set_string(&s->name, "web1");
	pb_set_string(&s->uuid, "01234567-89ab-cdef-0123-456789abcdef");
	pb_set_string(&s->machine, machine);
	pb_set_string(&s->boot_order, "cdn");
	s->type = GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV;
	s->memory_bytes = s->max_memory_bytes = 1 << 28;
	s->vcpus = 1;
	s->max_vcpus = 3;
	return s;
}

static void add_disk(Gantry__DomainSpec *s, const char *vdev, bool cdrom)
{
	Gantry__Disk *d = PB_NEW(Gantry__Disk, gantry__disk__init);

	pb_set_string(&d->vdev, vdev);
	d->cdrom = d->readonly = cdrom;
	PB_APPEND(s, disks, d);
}

static void add_nic(Gantry__DomainSpec *s, const char *mac, uint32_t number)
{
	Gantry__Nic *n = PB_NEW(Gantry__Nic, gantry__nic__init);

	pb_set_string(&n->mac, mac);
	n->number = number;
	PB_APPEND(s, nics, n);
}

static const struct qemu_args_disk disks[8] = {{"/v/0"}, {"/v/1"}, {"/v/2"}, {"/v/3"},
					       {"/v/4"}, {"/v/5"}, {"/v/6"}, {"/v/7"}};
static const struct qemu_args_nic nics[8] = {{"t0"}, {"t1"}, {"t2"}, {"t3"}, {"t4"}, {"t5"}, {"t6"}, {"t7"}};
static const struct qemu_args_host host = {
	.binary = "q", .accel = "kvm", .qemu_version = 0x070216, .run_dir = "/r", .disks = disks, .nics = nics};

static void expect(struct qemu_steps *steps, const char *text)
{
	struct buf all = {0};

	for (size_t i = 0; i < steps->n; i++) {
		char *args = json_dumps(steps->v[i].args, JSON_COMPACT);
		buf_printf(&all, "%s %s\n", steps->v[i].command, args);
		free(args);
	}
	assert_string_equal(buf_str(&all), text);
	buf_free(&all);
	qemu_steps_clear(steps);
}

/* The device of this id on the command line, without what only the firmware reads. */
static char *started_as(const Gantry__DomainSpec *s, const char *id)
{
	struct err err;
	char **v, *found = NULL;

	assert_int_equal(qemu_args_build(s, &host, &v, &err), 0);
	for (size_t i = 0; v[i]; i++) {
		json_t *json = v[i][0] == '{' ? json_loads(v[i], 0, NULL) : NULL;
		if (json && json_object_get(json, "id") &&
		    !strcmp(json_string_value(json_object_get(json, "id")), id)) {
			json_object_del(json, "bootindex");
			found = json_dumps(json, JSON_COMPACT);
		}
		json_decref(json);
	}
	strv_free(v);
	assert_non_null(found);
	return found;
}

/* What a migration's other side builds from the specification is what came by hot-plug here. */
static void expect_same(const Gantry__DomainSpec *s, const char *id, struct qemu_steps *steps)
{
	char *start = started_as(s, id), *plugged = json_dumps(steps->v[steps->n - 1].args, JSON_COMPACT);

	assert_string_equal(steps->v[steps->n - 1].command, "device_add");
	assert_string_equal(plugged, start);
	free(start);
	free(plugged);
	qemu_steps_clear(steps);
}

static void test_hotplugged_device_matches_coldplugged_one(void **state)
{
	static const char *const machines[] = {"pc-q35-7.2", "pc-i440fx-7.2"};
	struct qemu_steps steps = {0};
	struct err err;

	for (int i = 0; i < 2; i++) {
		Gantry__DomainSpec *s = spec_new(machines[i]);
		add_disk(s, "xvda", false);
		add_disk(s, "xvdc", false);
		add_disk(s, "xvdb", false);
		add_nic(s, "00:16:3e:00:00:02", 3);
		add_nic(s, "00:16:3e:00:00:03", 1);
		assert_int_equal(qemu_plug_plan_attach_disk(s, 2, &host, &steps, &err), 0);
		expect_same(s, "vdev-xvdb", &steps);
		assert_int_equal(qemu_plug_plan_attach_nic(s, 0, &host, &steps, &err), 0);
		expect_same(s, "nic2", &steps);
		gantry__domain_spec__free_unpacked(s, NULL);
	}
}

/* The places of those that stay are the same when others have gone. */
static void test_pci_addresses_are_stable_after_unplug(void **state)
{
	Gantry__DomainSpec *s = spec_new("pc-q35-7.2");

	add_disk(s, "xvda", false);
	add_disk(s, "xvdb", false);
	add_nic(s, "00:16:3e:00:00:02", 1);
	add_nic(s, "00:16:3e:00:00:03", 2);
	char *disk = started_as(s, "vdev-xvdb"), *nic = started_as(s, "nic1");
	PB_REMOVE(s, disks, 0);
	PB_REMOVE(s, nics, 0);
	char *disk_alone = started_as(s, "vdev-xvdb"), *nic_alone = started_as(s, "nic1");
	assert_string_equal(disk, disk_alone);
	assert_non_null(strstr(disk, "\"num-queues\":3"));
	/* Its tap is another one of the list here: the list alone has changed. */
	assert_string_equal(nic, nic_alone);
	free(disk);
	free(nic);
	free(disk_alone);
	free(nic_alone);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_unplug_and_media_change_build_expected_qmp_commands(void **state)
{
	Gantry__DomainSpec *s = spec_new("pc-q35-7.2");
	struct qemu_steps steps = {0};
	struct err err;

	add_disk(s, "xvda", false);
	add_disk(s, "xvdd", true);
	add_nic(s, "00:16:3e:00:00:02", 0);
	assert_int_equal(qemu_plug_plan_detach_disk(s, 0, &steps, &err), 0);
	expect(&steps, "device_del {\"id\":\"vdev-xvda\"}\nblockdev-del {\"node-name\":\"disk-xvda\"}\nblockdev-del "
		       "{\"node-name\":\"disk-xvda-file\"}\n");
	assert_int_equal(qemu_plug_plan_detach_nic(s, 0, &steps, &err), 0);
	expect(&steps, "device_del {\"id\":\"nic0\"}\nnetdev_del {\"id\":\"net0\"}\n");
	assert_int_equal(qemu_plug_plan_change_medium(s, 1, &host, &steps, &err), 0);
	assert_int_equal(steps.n, 8);
	assert_string_equal(steps.v[6].command, "blockdev-insert-medium");
	qemu_steps_clear(&steps);
	s->disks[1]->empty = true;
	assert_int_equal(qemu_plug_plan_change_medium(s, 1, &host, &steps, &err), 0);
	expect(&steps, "blockdev-open-tray {\"id\":\"vdev-xvdd\"}\nblockdev-remove-medium "
		       "{\"id\":\"vdev-xvdd\"}\nblockdev-del {\"node-name\":\"disk-xvdd\"}\n"
		       "blockdev-del {\"node-name\":\"disk-xvdd-file\"}\nblockdev-close-tray {\"id\":\"vdev-xvdd\"}\n");
	gantry__domain_spec__free_unpacked(s, NULL);
}

/* QEMU is another user by now. */
static void test_hotplug_passes_disk_to_qemu_by_descriptor(void **state)
{
	const struct qemu_args_disk targets[] = {{"/dev/vg/a"}, {"nfs://10.0.0.1/v/b"}};
	struct qemu_args_host lowly = {.accel = "kvm", .qemu_version = 0x070216, .disks = targets, .uid = 700000};
	Gantry__DomainSpec *s = spec_new("pc-q35-7.2");
	struct qemu_steps steps = {0};
	char text[32];
	struct err err;

	add_disk(s, "xvda", false);
	add_disk(s, "xvdb", false);
	assert_int_equal(qemu_plug_plan_attach_disk(s, 0, &lowly, &steps, &err), 0);
	assert_int_equal(steps.n, 5);
	assert_string_equal(steps.v[0].command, "add-fd");
	assert_string_equal(steps.v[0].opens, "/dev/vg/a");
	assert_true(steps.v[0].writes);
	snprintf(text, sizeof(text), "/dev/fdset/%d",
		 (int)json_integer_value(json_object_get(steps.v[0].args, "fdset-id")));
	assert_string_equal(json_string_value(json_object_get(steps.v[1].args, "filename")), text);
	assert_string_equal(json_string_value(json_object_get(steps.v[1].args, "driver")), "host_device");
	assert_string_equal(steps.v[2].command, "remove-fd");
	qemu_steps_clear(&steps);
	/* A server is asked in the name of root, as at the start. */
	assert_int_equal(qemu_plug_plan_attach_disk(s, 1, &lowly, &steps, &err), 0);
	assert_int_equal(steps.n, 3);
	assert_int_equal(json_integer_value(json_object_get(steps.v[0].args, "user")), 0);
	assert_true(json_is_integer(json_object_get(steps.v[0].args, "group")));
	qemu_steps_clear(&steps);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_hotplug_passes_ceph_key_as_qemu_secret(void **state)
{
	static const char uri[] = "rbd:vms/web1.raw:id=gantry:conf=/run/gantry/ceph/fast.conf";
	static const char keyring[] = "[client.x]\n\tkey = AQ==\n";
	const struct qemu_args_disk targets[] = {{uri}};
	struct qemu_args_host lowly = {.accel = "kvm", .qemu_version = 0x070216, .disks = targets, .uid = 700000};
	char directory[64], path[96];
	Gantry__DomainSpec *s = spec_new("pc-q35-7.2");
	struct qemu_steps steps = {0};
	struct err err;
	json_t *args;

	add_disk(s, "xvda", false);
	assert_int_equal(qemu_plug_plan_attach_disk(s, 0, &lowly, &steps, &err), 0);
	assert_int_equal(steps.n, 6);
	assert_string_equal(steps.v[1].command, "object-add");
	assert_string_equal(steps.v[1].key_of, "/run/gantry/ceph/fast.conf");
	assert_string_equal(json_string_value(json_object_get(steps.v[2].args, "key-secret")), "key-disk-xvda-file");
	assert_string_equal(json_string_value(json_object_get(steps.v[2].args, "image")), "web1.raw");
	assert_string_equal(steps.v[3].command, "object-del");

	temp_dir_make(directory, sizeof(directory));
	snprintf(path, sizeof(path), "%s/a.keyring", directory);
	assert_int_equal(atomic_file_write(path, keyring, strlen(keyring), 0600, &err), 0);
	snprintf(path, sizeof(path), "%s/a.conf", directory);
	steps.v[1].key_of = path;
	args = qemu_step_qmp_args(&steps.v[1]);
	assert_string_equal(json_string_value(json_object_get(args, "data")), "AQ==");
	assert_null(json_object_get(steps.v[1].args, "data"));
	json_decref(args);
	temp_dir_remove(directory);
	qemu_steps_clear(&steps);
	/* As root it reads the key itself. */
	lowly.uid = 0;
	assert_int_equal(qemu_plug_plan_attach_disk(s, 0, &lowly, &steps, &err), 0);
	assert_int_equal(steps.n, 3);
	qemu_steps_clear(&steps);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_non_hotpluggable_devices_are_rejected(void **state)
{
	Gantry__DomainSpec *s = spec_new("pc-q35-7.2");
	struct qemu_steps steps = {0};
	struct err err;

	s->type = GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
	add_disk(s, "hda", false);
	assert_int_equal(qemu_plug_plan_detach_disk(s, 0, &steps, &err), -EINVAL);
	assert_non_null(strstr(err.text, "disk hda is on a bus without hotplug"));
	add_disk(s, "xvdb", false);
	add_disk(s, "xvdc1", false);
	assert_int_equal(qemu_plug_plan_attach_disk(s, 1, &host, &steps, &err), -EINVAL);
	assert_non_null(strstr(err.text, "not all disks are whole ones"));
	for (int i = 0; i < 9; i++)
		add_nic(s, "00:16:3e:00:00:02", 0);
	assert_int_equal(qemu_plug_plan_attach_nic(s, 8, &host, &steps, &err), -EINVAL);
	assert_non_null(strstr(err.text, "only the first eight"));
	assert_int_equal(steps.n, 0);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_qmp_hotplug_replies_are_classified(void **state)
{
	static const struct {
		enum qemu_step_kind kind;
		int rc;
		enum qemu_step_result result;
	} table[] = {
		{QEMU_STEP_REQUIRED, 0, QEMU_STEP_DONE},
		{QEMU_STEP_REQUIRED, -EEXIST, QEMU_STEP_DONE},
		{QEMU_STEP_REQUIRED, -EREMOTEIO, QEMU_STEP_FAILED},
		{QEMU_STEP_REQUIRED, -ECONNRESET, QEMU_STEP_AGAIN},
		{QEMU_STEP_OPTIONAL, -EREMOTEIO, QEMU_STEP_DONE},
		{QEMU_STEP_UNPLUG, 0, QEMU_STEP_AGAIN},
		{QEMU_STEP_UNPLUG, -EREMOTEIO, QEMU_STEP_AGAIN},
		{QEMU_STEP_UNPLUG, -ENOENT, QEMU_STEP_DONE},
		{QEMU_STEP_TRAY, 0, QEMU_STEP_DONE},
		{QEMU_STEP_TRAY, -EAGAIN, QEMU_STEP_AGAIN},
		{QEMU_STEP_TRAY, -EREMOTEIO, QEMU_STEP_FAILED},
		{QEMU_STEP_CLOSE_NODE, 0, QEMU_STEP_DONE},
		{QEMU_STEP_CLOSE_NODE, -ENOENT, QEMU_STEP_DONE},
		{QEMU_STEP_CLOSE_NODE, -EREMOTEIO, QEMU_STEP_AGAIN},
	};

	for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++)
		if (qemu_plug_classify_qmp_reply(table[i].kind, table[i].rc) != table[i].result)
			fail_msg("row %zu", i);
}

/* The names are the same before and after it, and no device is given the node that it has already. */
static void test_disk_mirror_keeps_qemu_block_node_names(void **state)
{
	Gantry__DomainSpec *s = spec_new("q35");
	struct qemu_steps steps = {0};
	struct err err;

	add_disk(s, "xvda", false);
	add_disk(s, "xvdb", false);
	assert_int_equal(qemu_mirror_plan_start(s, 1, &host, 5, &steps, &err), 0);
	expect(&steps,
	       "blockdev-add {\"driver\":\"file\",\"filename\":\"/v/1\",\"node-name\":\"copy-xvdb-file\","
	       "\"read-only\":false,\"discard\":\"unmap\",\"cache\":{\"direct\":true,\"no-flush\":false}}\n"
	       "blockdev-add {\"driver\":\"raw\",\"node-name\":\"copy-xvdb\",\"file\":\"copy-xvdb-file\","
	       "\"read-only\":false,\"discard\":\"unmap\",\"cache\":{\"direct\":true,\"no-flush\":false}}\n"
	       "blockdev-mirror {\"job-id\":\"move\",\"sync\":\"full\",\"copy-mode\":\"write-blocking\","
	       "\"on-source-error\":\"stop\",\"on-target-error\":\"stop\",\"auto-dismiss\":false,\"speed\":5,"
	       "\"device\":\"disk-xvdb\",\"target\":\"copy-xvdb\",\"filter-node-name\":\"disk-xvdb-copied\"}\n");
	assert_int_equal(qemu_mirror_plan_pivot(s, 1, &host, QEMU_DRIVE_ATTACHED, &steps, &err), 0);
	expect(&steps,
	       "blockdev-add {\"node-name\":\"none-xvdb\",\"driver\":\"null-co\"}\n"
	       "qom-set {\"path\":\"/machine/peripheral/vdev-xvdb\",\"property\":\"drive\",\"value\":\"none-xvdb\"}\n"
	       "blockdev-del {\"node-name\":\"disk-xvdb\"}\n"
	       "blockdev-del {\"node-name\":\"disk-xvdb-file\"}\n"
	       "blockdev-add {\"driver\":\"file\",\"filename\":\"/v/1\",\"node-name\":\"disk-xvdb-file\","
	       "\"read-only\":false,\"discard\":\"ignore\",\"cache\":{\"direct\":true,\"no-flush\":false}}\n"
	       "blockdev-add {\"driver\":\"raw\",\"node-name\":\"disk-xvdb\",\"file\":\"disk-xvdb-file\","
	       "\"read-only\":false,\"discard\":\"ignore\",\"cache\":{\"direct\":true,\"no-flush\":false}}\n"
	       "qom-set {\"path\":\"/machine/peripheral/vdev-xvdb\",\"property\":\"drive\",\"value\":\"disk-xvdb\"}\n"
	       "blockdev-del {\"node-name\":\"none-xvdb\"}\n");
	assert_int_equal(qemu_mirror_plan_pivot(s, 1, &host, QEMU_DRIVE_DETACHED, &steps, &err), 0);
	assert_string_equal(steps.v[0].command, "blockdev-del");
	qemu_steps_clear(&steps);
	assert_true(qemu_mirror_is_disk_block_node(s->disks[1], "disk-xvdb"));
	assert_false(qemu_mirror_is_disk_block_node(s->disks[1], "none-xvdb"));
	gantry__domain_spec__free_unpacked(s, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_hotplugged_device_matches_coldplugged_one),
		cmocka_unit_test(test_pci_addresses_are_stable_after_unplug),
		cmocka_unit_test(test_unplug_and_media_change_build_expected_qmp_commands),
		cmocka_unit_test(test_hotplug_passes_disk_to_qemu_by_descriptor),
		cmocka_unit_test(test_hotplug_passes_ceph_key_as_qemu_secret),
		cmocka_unit_test(test_disk_mirror_keeps_qemu_block_node_names),
		cmocka_unit_test(test_non_hotpluggable_devices_are_rejected),
		cmocka_unit_test(test_qmp_hotplug_replies_are_classified),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
