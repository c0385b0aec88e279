/* Completing and checking a DomainSpec. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/spec/fields.h"
#include "lib/spec/spec.h"

static const uint8_t zeros[64];

static Gantry__DomainSpec *spec_new(void)
{
	Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);

	pb_set_string(&spec->name, "web1");
	spec->memory_bytes = 64 << 20;
	return spec;
}

static void add_disk(Gantry__DomainSpec *spec, const char *vdev, const char *path, bool readonly)
{
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);

	pb_set_string(&disk->vdev, vdev);
	pb_set_string(&disk->path, path);
	disk->readonly = readonly;
	PB_APPEND(spec, disks, disk);
}

static void add_nic(Gantry__DomainSpec *spec, const char *mac)
{
	Gantry__Nic *nic = PB_NEW(Gantry__Nic, gantry__nic__init);

	pb_set_string(&nic->mac, mac);
	PB_APPEND(spec, nics, nic);
}

static void test_spec_defaults_fill_uuid_macs_and_machine_type(void **state)
{
	uint8_t random[64];
	Gantry__DomainSpec *spec = spec_new();

	for (size_t i = 0; i < sizeof(random); i++)
		random[i] = (uint8_t)(0xf0 + i);
	add_nic(spec, "");
	add_nic(spec, "00:16:3e:aa:bb:cc");
	add_nic(spec, "");
	spec_fill_defaults(spec, random);
	assert_string_equal(spec->uuid, "f0f1f2f3-f4f5-46f7-b8f9-fafbfcfdfeff");
	assert_string_equal(spec->nics[0]->mac, "00:16:3e:00:01:02");
	assert_string_equal(spec->nics[1]->mac, "00:16:3e:aa:bb:cc");
	assert_string_equal(spec->nics[2]->mac, "00:16:3e:06:07:08");
	assert_string_equal(spec->machine, "pc-q35-7.2");
	assert_string_equal(spec->boot_order, "cd");
	assert_int_equal(spec->vcpus, 1);
	assert_int_equal(spec->max_vcpus, 1);
	assert_int_equal(spec->max_memory_bytes, 64 << 20);
	assert_int_equal(spec->cpu_weight, 256);
	assert_int_equal(spec_check(spec, NULL), 0);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_spec_defaults_keep_explicit_values(void **state)
{
	Gantry__DomainSpec *spec = spec_new();

	add_nic(spec, "00:16:3e:aa:bb:cc");
	spec_fill_defaults(spec, zeros);
	Gantry__DomainSpec *before = pb_clone(spec);
	spec_fill_defaults(spec, (const uint8_t[64]){1, 2, 3});
	assert_true(pb_equal(spec, before));
	gantry__domain_spec__free_unpacked(before, NULL);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_generated_macs_are_unique(void **state)
{
	Gantry__DomainSpec *spec = spec_new();

	for (int i = 0; i < LIMIT_DOMAIN_NICS; i++)
		add_nic(spec, "");
	spec_fill_defaults(spec, zeros);
	assert_string_equal(spec->nics[15]->mac, "00:16:3e:00:00:0f");
	assert_int_equal(spec_check(spec, NULL), 0);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void change_name(Gantry__DomainSpec *s)
{
	pb_set_string(&s->name, "a/b");
}
static void change_name_dot(Gantry__DomainSpec *s)
{
	pb_set_string(&s->name, ".a");
}
static void change_name_number(Gantry__DomainSpec *s)
{
	pb_set_string(&s->name, "12");
}
static void change_name_uuid(Gantry__DomainSpec *s)
{
	pb_set_string(&s->name, s->uuid);
}
static void change_name_long(Gantry__DomainSpec *s)
{
	char name[LIMIT_NAME_CHARS + 2];

	memset(name, 'a', sizeof(name));
	name[sizeof(name) - 1] = '\0';
	pb_set_string(&s->name, name);
}
static void change_uuid(Gantry__DomainSpec *s)
{
	pb_set_string(&s->uuid, "x");
}
static void change_memory(Gantry__DomainSpec *s)
{
	s->memory_bytes = 0;
}
static void change_memory_odd(Gantry__DomainSpec *s)
{
	s->memory_bytes++;
}
static void change_maxmem(Gantry__DomainSpec *s)
{
	s->max_memory_bytes = 1 << 20;
}
static void change_vcpus(Gantry__DomainSpec *s)
{
	s->vcpus = 2;
}
static void change_many_vcpus(Gantry__DomainSpec *s)
{
	s->max_vcpus = 256;
}
static void change_kernel(Gantry__DomainSpec *s)
{
	pb_set_string(&s->kernel, "k");
}
static void change_ramdisk(Gantry__DomainSpec *s)
{
	pb_set_string(&s->ramdisk, "r");
}
static void change_kernel_line(Gantry__DomainSpec *s)
{
	pb_set_string(&s->kernel, "/a\nb");
}
static void change_boot(Gantry__DomainSpec *s)
{
	pb_set_string(&s->boot_order, "a");
}
static void change_vdev(Gantry__DomainSpec *s)
{
	add_disk(s, "foo", "/a", false);
}
static void change_no_target(Gantry__DomainSpec *s)
{
	add_disk(s, "xvda", "", false);
}
static void change_relative(Gantry__DomainSpec *s)
{
	add_disk(s, "xvda", "a", false);
}
static void change_target_line(Gantry__DomainSpec *s)
{
	add_disk(s, "xvda", "/a\nb", false);
}
static void change_same_vdev(Gantry__DomainSpec *s)
{
	add_disk(s, "xvda", "/a", false);
	add_disk(s, "51712", "/b", false);
}
static void change_same_store(Gantry__DomainSpec *s)
{
	add_disk(s, "xvda", "/a", true);
	add_disk(s, "xvdb", "/a", false);
}
static void change_volume(Gantry__DomainSpec *s)
{
	add_disk(s, "xvda", "", false);
	pb_set_string(&s->disks[0]->pool, "p");
	pb_set_string(&s->disks[0]->volume, "../x");
}
static void change_mac(Gantry__DomainSpec *s)
{
	add_nic(s, "01:16:3e:00:00:01");
}
static void change_same_mac(Gantry__DomainSpec *s)
{
	add_nic(s, "00:16:3e:00:00:01");
	add_nic(s, "00:16:3e:00:00:01");
}
static void change_bridge(Gantry__DomainSpec *s)
{
	add_nic(s, "00:16:3e:00:00:01");
	pb_set_string(&s->nics[0]->bridge, "0123456789abcdef");
}

static void change_bridge_space(Gantry__DomainSpec *s)
{
	add_nic(s, "00:16:3e:00:00:01");
	pb_set_string(&s->nics[0]->bridge, "br 0");
}

static void test_invalid_domain_spec_is_rejected(void **state)
{
	static const struct {
		void (*change)(Gantry__DomainSpec *);
		const char *want;
	} rows[] = {
		{change_name, "domain 'a/b': name: may have"},
		{change_name_dot, "domain '.a': name: may have"},
		{change_name_number, "domain '12': name: is a number"},
		{change_name_uuid, "name: looks like a uuid"},
		{change_name_long, "at most 200 characters"},
		{change_uuid, "domain 'web1': uuid: 'x' is not of the form"},
		{change_memory, "memory: is missing; add a line like memory = 1024"},
		{change_memory_odd, "memory: 67108865 bytes is not a whole number of MiB"},
		{change_maxmem, "maxmem: 1 MiB are less than memory, 64 MiB"},
		{change_vcpus, "maxvcpus: 1 is less than vcpus, 2"},
		{change_many_vcpus, "vcpus: must be between 1 and 255"},
		{change_kernel, "kernel: 'k' is not an absolute path"},
		{change_ramdisk, "ramdisk: 'r' is not an absolute path"},
		{change_kernel_line, "kernel: the path has a line break"},
		{change_boot, "boot: 'a' must consist of"},
		{change_vdev, "disk: vdev 'foo' is not a disk name"},
		{change_no_target, "disk xvda: has no target"},
		{change_relative, "disk xvda: 'a' is not an absolute path"},
		{change_target_line, "disk xvda: its target has a line break"},
		{change_same_vdev, "disk: two disks are called xvda"},
		{change_same_store, "disk: xvda and xvdb have the same target, and one of them is writable"},
		{change_volume, "disk xvda: 'p/../x' is not a volume name"},
		{change_mac, "vif: mac '01:16:3e:00:00:01' must have the form"},
		{change_same_mac, "vif: two NICs have the mac 00:16:3e:00:00:01"},
		{change_bridge, "is not an interface name: Linux allows 15 characters"},
		{change_bridge_space, "is not an interface name"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__DomainSpec *spec = spec_new();
		struct err err = {0};
		spec_fill_defaults(spec, zeros);
		rows[i].change(spec);
		assert_int_equal(spec_check(spec, &err), -EINVAL);
		assert_int_equal(err.status, GANTRY__STATUS__STATUS_BAD_DATA);
		if (!strstr(err.text, rows[i].want))
			assert_string_equal(err.text, rows[i].want);
		gantry__domain_spec__free_unpacked(spec, NULL);
	}
}

static void set_text(ProtobufCMessage *message, const char *field, const char *value)
{
	const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field_by_name(message->descriptor, field);

	assert_non_null(f);
	pb_set_string((char **)((char *)message + f->offset), value);
}

/* Takes the specification over. */
static void assert_refused(Gantry__DomainSpec *spec)
{
	struct err err = {0};

	assert_int_equal(spec_check(spec, &err), -EINVAL);
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_BAD_DATA);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

/* A text that no rule knows is refused: with a new field comes its rule. */
static void test_every_spec_string_has_validator(void **state)
{
	static const ProtobufCMessageDescriptor *const kinds[] = {&gantry__domain_spec__descriptor,
								  &gantry__disk__descriptor, &gantry__nic__descriptor,
								  &gantry__display__descriptor};

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		for (unsigned k = 0; k < kinds[i]->n_fields; k++)
			if (kinds[i]->fields[k].type == PROTOBUF_C_TYPE_STRING &&
			    !spec_field_at_offset(kinds[i], kinds[i]->fields[k].offset))
				fail_msg("%s.%s has no rule in lib/spec/fields.c", kinds[i]->short_name,
					 kinds[i]->fields[k].name);
}

/* Each text is tried with what would mean something to QEMU, nftables or a shell, and with far too much. */
static void test_spec_strings_reject_injection(void **state)
{
	static const struct {
		const char *field, *value;
	} rows[] = {
		{"machine", "pc-q35-7.2,kernel=/etc/hostname"},
		{"machine", "-machine"},
		{"cpu_model", "host -kernel x"},
		{"cpu_model", ",+aes"},
		{"accel", "kvm,dirty-ring-size=1"},
		{"firmware", "seabios,x"},
		{"vga", "std,x=1"},
		{"uefi_vars_of", "../../other"},
	};
	static const struct {
		const char *field, *value;
	} display_rows[] =
		{
			{"vnc_listen", "127.0.0.1:0,password=off"},
			{"vnc_listen", "unix"},
			{"keymap", "../en-us"},
		},
	  nic_rows[] = {
		  {"mac", "x}\ninclude \"/etc/hostname\"\n#"},
		  {"bridge", "br0;x"},
		  {"ip", "10.0.0.1; x"},
		  {"vlan", "42p x"},
		  {"gatewaydev", "a b"},
	  };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__DomainSpec *spec = spec_new();

		spec_fill_defaults(spec, zeros);
		set_text(&spec->base, rows[i].field, rows[i].value);
		assert_refused(spec);
	}
	for (size_t i = 0; i < ARRAY_SIZE(display_rows); i++) {
		Gantry__DomainSpec *spec = spec_new();

		spec_fill_defaults(spec, zeros);
		PB_APPEND(spec, displays, PB_NEW(Gantry__Display, gantry__display__init));
		set_text(&spec->displays[0]->base, display_rows[i].field, display_rows[i].value);
		assert_refused(spec);
	}
	for (size_t i = 0; i < ARRAY_SIZE(nic_rows); i++) {
		Gantry__DomainSpec *spec = spec_new();

		add_nic(spec, "00:16:3e:00:00:01");
		spec_fill_defaults(spec, zeros);
		set_text(&spec->nics[0]->base, nic_rows[i].field, nic_rows[i].value);
		assert_refused(spec);
	}
}

static void test_every_spec_string_has_length_limit(void **state)
{
	const ProtobufCMessageDescriptor *kind = &gantry__domain_spec__descriptor;
	_cleanup_free_ char *long_text = mem_alloc(LIMIT_SPEC_BYTES / 2 + 1);

	memset(long_text, 'a', LIMIT_SPEC_BYTES / 2);
	for (unsigned k = 0; k < kind->n_fields; k++) {
		const ProtobufCFieldDescriptor *f = &kind->fields[k];
		Gantry__DomainSpec *spec = spec_new();

		spec_fill_defaults(spec, zeros);
		if (f->type == PROTOBUF_C_TYPE_STRING && f->label != PROTOBUF_C_LABEL_REPEATED) {
			*long_text = f->offset == offsetof(Gantry__DomainSpec, kernel) ? '/' : 'a';
			set_text(&spec->base, f->name, long_text);
			assert_refused(spec);
		} else {
			gantry__domain_spec__free_unpacked(spec, NULL);
		}
	}
}

static void test_total_spec_size_is_limited(void **state)
{
	char mask[LIMIT_CPU_MASK_CHARS + 1];
	Gantry__DomainSpec *spec = spec_new();

	for (size_t i = 0; i < sizeof(mask) - 1; i++)
		mask[i] = i % 2 ? ',' : '0';
	mask[sizeof(mask) - 2] = '\0';
	spec_fill_defaults(spec, zeros);
	for (size_t i = 0; i < LIMIT_DOMAIN_VCPUS; i++)
		pb_string_append(&spec->cpus, &spec->n_cpus, mask);
	assert_refused(spec);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_spec_defaults_fill_uuid_macs_and_machine_type),
		cmocka_unit_test(test_spec_defaults_keep_explicit_values),
		cmocka_unit_test(test_generated_macs_are_unique),
		cmocka_unit_test(test_invalid_domain_spec_is_rejected),
		cmocka_unit_test(test_every_spec_string_has_validator),
		cmocka_unit_test(test_spec_strings_reject_injection),
		cmocka_unit_test(test_every_spec_string_has_length_limit),
		cmocka_unit_test(test_total_spec_size_is_limited),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
