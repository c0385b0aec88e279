/* From a domain's file to QEMU: queues, vhost-net, I/O threads, limits of disks, and shared directories. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_plug.h"
#include "lib/spec/fields.h"
#include "lib/spec/shares.h"
#include "lib/spec/spec.h"
#include "lib/spec/xlcfg.h"

#define DISK(limits) "disk = ['/a,raw,xvda,rw," limits "']"

static Gantry__DomainSpec *parse(const char *text, struct err *err)
{
	static const uint8_t random[64];
	Gantry__DomainSpec *spec = NULL;

	if (xlcfg_parse("a.cfg", text, strlen(text), NULL, 0, &spec, NULL, err) < 0)
		return NULL;
	spec_fill_defaults(spec, random);
	if (spec_check(spec, err) == 0)
		return spec;
	gantry__domain_spec__free_unpacked(spec, NULL);
	return NULL;
}

static Gantry__DomainSpec *domain(const char *lines, struct err *err)
{
	_cleanup_free_ char *text = str_printf("name = 'a'\nmemory = 64\nkernel = '/k'\n%s\n", lines);

	return parse(text, err);
}

/* words: texts that it has, and after '!' those that it lacks; with ' for ". Frees text. */
static void expect(struct buf *text, const char *const *expected)
{
	for (size_t i = 0; i < text->len; i++)
		text->data[i] = text->data[i] == '"' ? '\'' : text->data[i];
	for (; *expected; expected++)
		if (!strstr(buf_str(text), *expected + (**expected == '!')) != (**expected == '!'))
			fail_msg("%s: %s", *expected, buf_str(text));
	buf_free(text);
}

static const struct qemu_args_host fast_host = {
	.binary = "qemu",
	.accel = "kvm",
	.qemu_version = 0x070216,
	.run_dir = "/run",
	.uid = 70000,
	.disks = (const struct qemu_args_disk[]){{.uri = "/a", .thread = true, .io_uring = true},
						 {.uri = "/dev/b", .io_uring = true}},
	.nics = (const struct qemu_args_nic[]){{.ifname = "vif0", .vhost = true}},
};

/* Frees spec. */
static void expect_arguments(Gantry__DomainSpec *spec, const struct qemu_args_host *host, const char *const *expected)
{
	struct buf text = {0};
	char **argv;

	assert_int_equal(qemu_args_build(spec, host, &argv, NULL), 0);
	for (char **arg = argv; *arg; arg++)
		buf_printf(&text, "%s ", *arg);
	expect(&text, expected);
	strv_free(argv);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_io_tuning_options_map_to_qemu_args(void **state)
{
	static const struct {
		const char *lines;
		uint32_t queues;
		const char *expected[5];
	} cases[] = {
		{"vif = ['']", 3, {"'mq':true,'vectors':8", "'vhost':true,'queues':3", "'queue_reset':false"}},
		{"vif = ['']", 1, {"'vhost':true", "'queue_reset':false", "!'mq'", "!'queues'"}},
		/* Booted without queues: its guest may use a feature that vhost-net lacks. */
		{"vif = ['']", 0, {"!vhost", "!queue_reset", "!'mq'"}},
		{"vif = ['model=e1000']", 3, {"!vhost", "!queue"}},
		{"vif = ['']\ngantry_isolated = 1", 3, {"!vhost", "!'mq'"}},
		{"disk = ['/a,raw,xvda,rw', '/dev/b,raw,xvdb,rw']",
		 0,
		 {"'qom-type':'iothread','id':'io-xvda'", "'iothread':'io-xvda'", "!io-xvdb",
		  "'disk-xvda-file','aio':'io_uring'"}},
		{"disk = ['/a,raw,xvda,rw', '/dev/b,raw,xvdb,rw']", 0, {"'disk-xvdb-file','aio':'native'", "!memfd"}},
		{"share = ['tag=t,path=/srv/t']",
		 0,
		 {"memory-backend=pc.ram", "'share':true", "path=/run/share0.sock", "'addr':'3.1'"}},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		Gantry__DomainSpec *spec = domain(cases[i].lines, NULL);

		spec->nic_queues = cases[i].queues;
		expect_arguments(spec, &fast_host, cases[i].expected);
	}
}

static void test_tcg_uses_the_same_virtio_notifications_as_kvm(void **state)
{
	static const struct {
		const char *accel;
		bool thread_and_vhost;
		const char *expected[4];
	} cases[] = {
		{"kvm", false, {"'id':'serial','ioeventfd':false", "!'num-queues':1,'ioeventfd'", "!'tx'"}},
		{"tcg", false, {"'id':'serial','ioeventfd':false", "!'num-queues':1,'ioeventfd'", "!'tx'"}},
		/* QEMU refuses an I/O thread without ioeventfd. */
		{"tcg", true, {"'num-queues':1,'iothread':'io-xvda','serial'", "!'tx'"}},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		Gantry__DomainSpec *spec = domain("vif = ['']\ndisk = ['/a,raw,xvda,rw']", NULL);
		struct qemu_args_disk disk = {.uri = "/a", .thread = cases[i].thread_and_vhost};
		struct qemu_args_nic nic = {.ifname = "vif0", .vhost = cases[i].thread_and_vhost};
		struct qemu_args_host host = fast_host;

		host.accel = cases[i].accel;
		host.disks = &disk;
		host.nics = &nic;
		spec->nic_queues = 1;
		expect_arguments(spec, &host, cases[i].expected);
	}
}

static void expect_steps(struct qemu_steps *steps, const char *const *expected)
{
	struct buf text = {0};

	for (const struct qemu_step *s = steps->v; s < steps->v + steps->n; s++) {
		_cleanup_free_ char *args = json_dumps(s->args, JSON_COMPACT);

		buf_printf(&text, "%s%s %s %s; ", s->tap ? "tap " : "", s->opens ? s->opens : "", s->command, args);
	}
	expect(&text, expected);
	qemu_steps_clear(steps);
}

static void test_hotplugged_devices_get_queues_and_io_limits(void **state)
{
	Gantry__DomainSpec *spec =
		domain("vcpus = 12\nvif = ['']\n" DISK("read-bps=1M,iops=10,iops-burst=30,burst-seconds=5"), NULL);
	struct qemu_steps steps = {0};

	spec->nic_queues = spec_nic_queues_at_boot(spec);
	assert_int_equal(qemu_plug_plan_attach_nic(spec, 0, &fast_host, &steps, NULL), 0);
	expect_steps(&steps, (const char *[]){"tap vif0 getfd {'fdname':'net0-fds7'}", "!fds8", "!ifname",
					      "; /dev/vhost-net getfd {'fdname':'net0-vhostfds7'}",
					      "'fds':'net0-fds0:net0-fds1:", "'vectors':18", NULL});
	assert_int_equal(qemu_plug_plan_attach_disk(spec, 0, &fast_host, &steps, NULL), 0);
	expect_steps(&steps, (const char *[]){"object-add {'qom-type':'iothread'", "vdev-xvda/virtio-backend",
					      "'bps':0,'bps_rd':1048576,'bps_wr':0",
					      "'iops':10,'iops_max':30,'iops_max_length':5", NULL});
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_hotplugged_nic_without_vhost_gets_its_tap_from_the_agent(void **state)
{
	Gantry__DomainSpec *spec = domain("vif = ['']", NULL);
	struct qemu_args_host host = fast_host;
	struct qemu_steps steps = {0};

	host.nics = &(struct qemu_args_nic){.ifname = "vif0"};
	assert_int_equal(qemu_plug_plan_attach_nic(spec, 0, &host, &steps, NULL), 0);
	expect_steps(&steps, (const char *[]){"tap vif0 getfd {'fdname':'net0-fds0'}",
					      "'vhost':false,'fds':'net0-fds0'}", "!ifname", "!vhostfds", NULL});
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_io_tuning_options_round_trip_through_xl_config(void **state)
{
	static const char *const lines[] = {DISK("write-bps=1500,write-bps-burst=2G,read-iops=7"),
					    "share = ['tag=t,path=/srv/a b', 'access=ro, tag=u, path=/srv/..u']",
					    "gantry_io_threads = 1"};

	for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
		Gantry__DomainSpec *spec = domain(lines[i], NULL);
		_cleanup_free_ char *text = xlcfg_write(spec);
		Gantry__DomainSpec *again = parse(text, NULL);

		assert_true(pb_equal(spec, again));
		gantry__domain_spec__free_unpacked(spec, NULL);
		gantry__domain_spec__free_unpacked(again, NULL);
	}
}

static void test_invalid_io_tuning_options_are_rejected(void **state)
{
	static const char *const cases[][2] = {
		{DISK("iops=many"), "iops"},
		{DISK("bps=2T"), "at most"},
		{DISK("bps=1M,read-bps=1K"), "exclude each other"},
		{DISK("iops=10,iops-burst=9"), "not be less"},
		{DISK("iops=10,burst-seconds=9"), "needs a burst"},
		{DISK("iops=10,iops-burst=20,burst-seconds=1001"), "at most 1000"},
		{DISK("cdrom,iops=10"), "CD-ROM"},
		{"share = ['path=/a']", "tag= is missing"},
		{"share = ['tag=t']", "absolute"},
		{"share = ['tag=t,path=/a/../b']", "absolute"},
		{"share = ['tag=t,path=/a/']", "absolute"},
		{"share = ['tag=t,path=/a,readonly']", "unknown parameter"},
		{"share = ['tag=t,path=/a', 'tag=t,path=/b']", "two directories"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct err err = {0};

		if (domain(cases[i][0], &err) || !strstr(err.text, cases[i][1]))
			fail_msg("%s: %s", cases[i][0], err.text);
	}
	assert_string_equal(shares_path_relative_to_dir("/srv/a/", "/srv/a/b/c"), "b/c");
	assert_null(shares_path_relative_to_dir("/srv/a", "/srv/ab/c"));
	assert_null(shares_path_relative_to_dir("/srv/a", "/srv/a"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_io_tuning_options_map_to_qemu_args),
		cmocka_unit_test(test_tcg_uses_the_same_virtio_notifications_as_kvm),
		cmocka_unit_test(test_hotplugged_devices_get_queues_and_io_limits),
		cmocka_unit_test(test_hotplugged_nic_without_vhost_gets_its_tap_from_the_agent),
		cmocka_unit_test(test_io_tuning_options_round_trip_through_xl_config),
		cmocka_unit_test(test_invalid_io_tuning_options_are_rejected),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
