/* Differences between a running QEMU and its goal, and that removing them ends. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <string.h>

#include "agent/core/domain_diff.h"
#include "lib/pb/pb.h"

static Gantry__DomainSpec *spec_new(void)
{
	Gantry__DomainSpec *s = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);

	pb_set_string(&s->name, "web1");
	s->memory_bytes = 1 << 30;
	s->vcpus = 1;
	return s;
}

static Gantry__Disk *add_disk(Gantry__DomainSpec *s, const char *vdev, const char *path)
{
	Gantry__Disk *d = PB_NEW(Gantry__Disk, gantry__disk__init);

	pb_set_string(&d->vdev, vdev);
	pb_set_string(&d->path, path);
	d->cdrom = vdev[0] == 'h';
	PB_APPEND(s, disks, d);
	return d;
}

static void add_nic(Gantry__DomainSpec *s, const char *mac, uint32_t number)
{
	Gantry__Nic *n = PB_NEW(Gantry__Nic, gantry__nic__init);

	pb_set_string(&n->mac, mac);
	n->number = number;
	PB_APPEND(s, nics, n);
}

/* Closes one difference after the other, and says which they were. */
static void expect(Gantry__DomainSpec *have, Gantry__DomainSpec *want, const char *expected)
{
	char all[400] = "", name[80];

	for (int i = 0; i < 20; i++) {
		struct domain_diff diff = domain_diff_find_first(have, want);
		if (diff.op == DIFF_NONE || diff.op == DIFF_METADATA)
			break;
		strcat(strcat(all, domain_diff_to_string(have, want, &diff, name, sizeof(name))), "; ");
		domain_diff_apply(have, want, &diff);
	}
	assert_string_equal(all, expected);
	gantry__domain_spec__free_unpacked(have, NULL);
	gantry__domain_spec__free_unpacked(want, NULL);
}

static void test_domain_diff_treats_rename_as_metadata_only_change(void **state)
{
	Gantry__DomainSpec *have = spec_new(), *want = spec_new();

	assert_int_equal(domain_diff_find_first(have, want).op, DIFF_NONE);
	pb_set_string(&want->name, "web2");
	assert_int_equal(domain_diff_find_first(have, want).op, DIFF_METADATA);
	expect(have, want, "");
}

/* The host's rules for it change, and no device. */
static void test_ip_address_change_does_not_replug_nic(void **state)
{
	Gantry__DomainSpec *have = spec_new(), *want = spec_new();

	add_nic(have, "aa", 0);
	add_nic(want, "aa", 0);
	pb_set_string(&want->nics[0]->ip, "10.0.0.5");
	want->nics[0]->rate_bytes_per_interval = want->nics[0]->rate_interval_us = 50000;
	assert_int_equal(domain_diff_find_first(have, want).op, DIFF_METADATA);
	pb_set_string(&want->nics[0]->bridge, "br1");
	expect(have, want, "detach NIC aa; attach NIC aa; ");
}

static void test_domain_diff_lists_disk_and_cdrom_changes(void **state)
{
	Gantry__DomainSpec *have = spec_new(), *want = spec_new();

	add_disk(have, "xvda", "/v/a");
	add_disk(have, "hdc", "/v/old.iso");
	add_disk(have, "xvdb", "/v/b");
	add_disk(want, "xvda", "/v/other");
	add_disk(want, "hdc", "/v/new.iso");
	add_disk(want, "xvdc", "/v/b");
	expect(have, want,
	       "detach disk xvda; detach disk xvdb; change the medium in hdc; attach disk xvda; attach disk xvdc; ");
}

static void test_domain_diff_lists_nic_memory_and_vcpu_changes(void **state)
{
	Gantry__DomainSpec *have = spec_new(), *want = spec_new();

	add_nic(have, "aa", 0);
	add_nic(have, "bb", 0);
	add_nic(have, "cc", 0);
	add_nic(want, "bb", 2); /* what its place said is said in words: no difference */
	add_nic(want, "cc", 3);
	add_nic(want, "dd", 1);
	want->memory_bytes = 1 << 29;
	want->vcpus = 4;
	expect(have, want, "detach NIC aa; attach NIC dd; change its memory; change its vCPUs; ");
}

/* One that goes leaves the others their numbers, also if its task was ended before the whole was done. */
static void test_detach_keeps_numbers_of_other_devices(void **state)
{
	Gantry__DomainSpec *have = spec_new(), *want = spec_new();

	add_nic(have, "aa", 0);
	add_nic(have, "bb", 0);
	add_nic(want, "bb", 2);
	struct domain_diff diff = domain_diff_find_first(have, want);
	domain_diff_apply(have, want, &diff);
	assert_int_equal(have->n_nics, 1);
	assert_int_equal(have->nics[0]->number, 2);
	expect(have, want, "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_domain_diff_treats_rename_as_metadata_only_change),
		cmocka_unit_test(test_ip_address_change_does_not_replug_nic),
		cmocka_unit_test(test_domain_diff_lists_disk_and_cdrom_changes),
		cmocka_unit_test(test_domain_diff_lists_nic_memory_and_vcpu_changes),
		cmocka_unit_test(test_detach_keeps_numbers_of_other_devices),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
