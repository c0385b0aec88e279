/* Changes to domains in the model: when they take effect, refusals, and who owns a volume in the meantime. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/model/model_internal.h"
#include "tests/unit/model_fixture.h"

#define MIB (1ull << 20)
#define WEB "00000000-0000-4000-8000-000000000001"
#define DB "00000000-0000-4000-8000-000000000002"

static void create(struct fixture *f, const char *name, const char *uuid, const char *mac, const char *volume)
{
	char text[1024];

	snprintf(text, sizeof(text),
		 "{'volume_create': {'volume': {'pool': 'vms', 'name': '%s', 'size_bytes': 1048576, 'host': 'hostA'}}}",
		 volume);
	fixture_ok(f, text);
	snprintf(text, sizeof(text),
		 "{'volume_report': {'pool': 'vms', 'name': '%s', 'host': '%s', 'task_id': %llu, 'ok': true}}", volume,
		 model_volume(&f->m, "vms", volume)->host, (unsigned long long)f->result->task_id);
	fixture_ok(f, text);
	snprintf(text, sizeof(text),
		 "{'domain_create': {'spec': {'name': '%s', 'uuid': '%s', 'memory_bytes': 1073741824, "
		 "'max_memory_bytes': 2147483648, 'vcpus': 1, 'max_vcpus': 2,'nics': [{'mac': '%s'}], 'disks': "
		 "[{'vdev': 'xvda', 'pool': 'vms', 'volume': '%s'}, {'vdev': 'hdc', 'cdrom': true, 'empty': true, "
		 "'readonly': true}]}}}",
		 name, uuid, mac, volume);
	fixture_ok(f, text);
}

static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f,
		   "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms', 'shared': "
		   "true}}}");
	create(f, "web", WEB, "00:16:3e:00:00:01", "web");
	create(f, "db", DB, "00:16:3e:00:00:02", "db");
	fixture_ok(f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'data', 'size_bytes': 1048576, 'host': "
		      "'hostA'}}}");
	char text[256];
	snprintf(text, sizeof(text),
		 "{'volume_report': {'pool': 'vms', 'name': 'data', 'host': '%s', 'task_id': %llu, 'ok': true}}",
		 model_volume(&f->m, "vms", "data")->host, (unsigned long long)f->result->task_id);
	fixture_ok(f, text);
}

static void run_web(struct fixture *f)
{
	fixture_ok(f, "{'domain_start': {'domain': 'web', 'host': 'hostA'}}");
	fixture_ok(f, "{'domain_place': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1}}");
	fixture_ok(f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1, 'state': 'running'}}");
}

/* A restored guest gets the hardware that it was saved with, and the current hardware at its next boot. */
static void test_saved_domain_keeps_its_hardware_until_next_boot(void **state)
{
	struct fixture f;

	start(&f);
	run_web(&f);
	model_domain(&f.m, "web")->spec->spare_vcpu = false;
	model_domain(&f.m, "web")->spec->nic_queues = 0;
	fixture_ok(&f, "{'domain_save': {'domain': 'web'}}");
	char text[160];
	snprintf(text, sizeof(text),
		 "{'image_report': {'task_id': %llu, 'host': 'hostA', 'ok': true, 'size_bytes': 4711}}",
		 (unsigned long long)f.result->task_id);
	fixture_ok(&f, text);
	fixture_ok(&f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1}}");
	fixture_ok(&f, "{'domain_restore': {'image': 'web', 'host': 'hostA'}}");
	fixture_ok(&f, "{'domain_place': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 2}}");
	assert_false(model_domain(&f.m, "web")->spec->spare_vcpu);
	assert_int_equal(model_domain(&f.m, "web")->spec->nic_queues, 0);
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'how': 'destroy'}}");
	fixture_ok(&f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 2}}");
	fixture_ok(&f, "{'domain_start': {'domain': 'web', 'host': 'hostA', 'discard': true}}");
	fixture_ok(&f, "{'domain_place': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 3}}");
	assert_true(model_domain(&f.m, "web")->spec->spare_vcpu);
	assert_int_equal(model_domain(&f.m, "web")->spec->nic_queues, 2);
	fixture_end(&f);
}

static void report_result(struct fixture *f, uint64_t task, bool ok)
{
	char text[160];

	snprintf(text, sizeof(text),
		 "{'domain_changed': {'task_id': %llu, 'host': 'hostA', 'ok': %s, 'reason': 'the guest said no'}}",
		 (unsigned long long)task, ok ? "true" : "false");
	fixture_ok(f, text);
}

#define CHANGE(domain, what) "{'domain_change': {'domain': '" domain "', " what "}}"
#define DATA "'attach_disk': {'vdev': 'xvdb', 'pool': 'vms', 'volume': 'data'}"

static void test_invalid_memory_vcpu_and_device_changes_are_rejected(void **state)
{
	static const struct {
		int status;
		const char *expected, *command;
	} table[] = {
		{STATUS(NO_SUCH), "no domain 'x'", CHANGE("x", "'vcpus': 1")},
		{STATUS(BAD_DATA), "the minimum is 64 MiB", CHANGE("web", "'memory_bytes': 1048576")},
		{STATUS(CONSTRAINT), "at most 2048 MiB, not 3072; 'clusterctl mem-max web 3072'",
		 CHANGE("web", "'memory_bytes': 3221225472")},
		{STATUS(CONSTRAINT), "has 1024 MiB: its maximum cannot be 512 MiB",
		 CHANGE("web", "'max_memory_bytes': 536870912")},
		{STATUS(CONSTRAINT), "at most 2 vCPUs, not 3", CHANGE("web", "'vcpus': 3")},
		{STATUS(BAD_DATA), "at least one vCPU", CHANGE("web", "'vcpus': 0")},
		{STATUS(EXISTS), "has a disk xvda already",
		 CHANGE("web", "'attach_disk': {'vdev': 'xvda', 'pool': 'vms', 'volume': 'data'}")},
		{STATUS(CONSTRAINT), "'vms/db' is used for writing by domain 'db'",
		 CHANGE("web", "'attach_disk': {'vdev': 'xvdb', 'pool': 'vms', 'volume': 'db'}")},
		{STATUS(BAD_DATA), "is attached twice (xvda, xvdb)",
		 CHANGE("web", "'attach_disk': {'vdev': 'xvdb', 'pool': 'vms', 'volume': 'web'}")},
		{STATUS(NO_SUCH), "no volume 'none'",
		 CHANGE("web", "'attach_disk': {'vdev': 'xvdb', 'pool': 'vms', 'volume': 'none'}")},
		{STATUS(NO_SUCH), "has no disk 'xvdb'", CHANGE("web", "'detach_disk': 'xvdb'")},
		{STATUS(CONSTRAINT), "hdc is a CD-ROM drive, which cannot be detached",
		 CHANGE("web", "'detach_disk': 'hdc'")},
		{STATUS(NO_SUCH), "no CD-ROM drive 'xvda'", CHANGE("web", "'medium': {'vdev': 'xvda', 'empty': true}")},
		{STATUS(CONSTRAINT), "there is no ISO image in hdc",
		 CHANGE("web", "'medium': {'vdev': 'hdc', 'empty': true}")},
		{STATUS(EXISTS), "00:16:3e:00:00:02 is already used by domain 'db'",
		 CHANGE("web", "'attach_nic': {'mac': '00:16:3e:00:00:02'}")},
		{STATUS(BAD_DATA), "two interfaces with the MAC address",
		 CHANGE("web", "'attach_nic': {'mac': '00:16:3e:00:00:01'}")},
		{STATUS(NO_SUCH), "has no NIC '1'", CHANGE("web", "'detach_nic': '1'")},
		{STATUS(NO_SUCH), "has no NIC '00:16:3e:00:00:02'", CHANGE("web", "'detach_nic': '00:16:3e:00:00:02'")},
		{STATUS(BAD_DATA), "the command contains no change", "{'domain_change': {'domain': 'web'}}"},
	};
	struct fixture f;

	start(&f);
	/* The same whether it is stopped or runs. */
	for (int running = 0; running < 2; running++) {
		for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++)
			fixture_refused(&f, table[i].status, table[i].expected, table[i].command);
		if (!running)
			run_web(&f);
	}
	fixture_end(&f);
}

static void test_change_to_stopped_domain_applies_immediately(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start(&f);
	d = model_domain(&f.m, "web");
	fixture_ok(&f, CHANGE("web", DATA));
	assert_int_equal(f.result->task_id, 0);
	fixture_ok(&f, CHANGE("web", "'vcpus': 2"));
	fixture_ok(&f, CHANGE("web", "'max_memory_bytes': 4294967296"));
	fixture_ok(&f, CHANGE("web", "'memory_bytes': 4294967296"));
	fixture_ok(&f, CHANGE("web", "'medium': {'vdev': 'hdc', 'path': '/iso/x.iso'}"));
	assert_int_equal(d->spec->n_disks, 3);
	assert_true(d->spec->disks[1]->cdrom && d->spec->disks[1]->readonly && !d->spec->disks[1]->empty);
	assert_int_equal(d->spec->vcpus, 2);
	assert_int_equal(d->spec->memory_bytes, 4096 * MIB);
	fixture_end(&f);
}

static void test_disk_hotplug_updates_domain_spec_only_after_host_confirms(void **state)
{
	const Gantry__Domain *d;
	Gantry__AgentGoals *goals;
	uint64_t task;
	struct fixture f;

	start(&f);
	run_web(&f);
	d = model_domain(&f.m, "web");
	fixture_ok(&f, CHANGE("web", DATA));
	task = f.result->task_id;
	assert_int_equal(d->spec->n_disks, 2);
	goals = model_build_agent_goals(&f.m, "hostA", 1, 1);
	assert_int_equal(goals->domains[0]->spec->n_disks, 3);
	assert_int_equal(goals->domains[0]->change_task, task);
	gantry__agent_goals__free_unpacked(goals, NULL);
	/* It is spoken for, and so is the domain. */
	fixture_refused(&f, STATUS(CONSTRAINT), "used for writing by domain 'web'", CHANGE("db", DATA));
	fixture_refused(&f, STATUS(CONSTRAINT), "'vms/data' is disk xvdb",
			"{'volume_delete': {'pool': 'vms', 'name': 'data'}}");
	fixture_refused(&f, STATUS(RETRY), "being changed by task", CHANGE("web", "'vcpus': 2"));
	report_result(&f, task, false);
	assert_int_equal(d->spec->n_disks, 2);
	assert_null(d->change);
	assert_int_equal(model_task(&f.m, task)->state, GANTRY__TASK_STATE__TASK_STATE_FAILED);
	assert_string_equal(model_task(&f.m, task)->reason, "the guest said no");
	fixture_ok(&f, CHANGE("web", DATA));
	report_result(&f, f.result->task_id, true);
	assert_int_equal(d->spec->n_disks, 3);
	/* On its way out it is still the domain's. */
	fixture_ok(&f, CHANGE("web", "'detach_disk': 'xvdb'"));
	task = f.result->task_id;
	fixture_refused(&f, STATUS(CONSTRAINT), "used for writing by domain 'web'", CHANGE("db", DATA));
	report_result(&f, task, true);
	fixture_ok(&f, CHANGE("db", DATA));
	fixture_end(&f);
}

static void test_memory_is_reserved_before_live_increase(void **state)
{
	uint64_t memory, task;
	uint32_t vcpus;
	struct fixture f;

	start(&f);
	run_web(&f);
	fixture_ok(&f, CHANGE("web", "'memory_bytes': 2147483648"));
	task = f.result->task_id;
	model_host_allocation(&f.m, "hostA", &memory, &vcpus);
	assert_int_equal(memory, 2048 * MIB);
	report_result(&f, task, true);
	fixture_ok(&f, CHANGE("web", "'memory_bytes': 536870912"));
	task = f.result->task_id;
	model_host_allocation(&f.m, "hostA", &memory, &vcpus);
	assert_int_equal(memory, 2048 * MIB);
	report_result(&f, task, true);
	model_host_allocation(&f.m, "hostA", &memory, &vcpus);
	assert_int_equal(memory, 512 * MIB);
	/* The maximum waits for its next start. */
	fixture_ok(&f, CHANGE("web", "'max_memory_bytes': 1073741824"));
	assert_int_equal(model_domain(&f.m, "web")->spec->max_memory_bytes, 2048 * MIB);
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	fixture_ok(&f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1, 'state': 'stopped'}}");
	fixture_ok(&f, "{'domain_start': {'domain': 'web', 'host': 'hostA'}}");
	fixture_ok(&f, "{'domain_place': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 2}}");
	assert_int_equal(model_domain(&f.m, "web")->spec->max_memory_bytes, 1024 * MIB);
	fixture_end(&f);
}

static void test_memory_hotplug_task_fails_if_domain_crashes(void **state)
{
	uint64_t memory, task;
	uint32_t vcpus;
	struct fixture f;

	start(&f);
	run_web(&f);
	fixture_ok(&f, CHANGE("web", "'memory_bytes': 2147483648"));
	task = f.result->task_id;
	fixture_ok(&f, "{'domain_report': {'uuid': '" WEB
		       "', 'host': 'hostA', 'generation': 1, 'state': 'crashed', 'reason': 'it is gone'}}");
	assert_int_equal(model_task(&f.m, task)->state, GANTRY__TASK_STATE__TASK_STATE_FAILED);
	assert_null(model_domain(&f.m, "web")->change);
	assert_int_equal(model_domain(&f.m, "web")->spec->memory_bytes, 1024 * MIB);
	model_host_allocation(&f.m, "hostA", &memory, &vcpus);
	assert_int_equal(memory, 0);
	fixture_end(&f);
}

/* A NIC keeps its number, whatever comes and goes before it. */
static void test_nic_numbers_are_stable_across_attach_and_detach(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start(&f);
	d = model_domain(&f.m, "web");
	fixture_ok(&f, CHANGE("web", "'attach_nic': {'mac': '00:16:3e:00:01:01'}"));
	fixture_ok(&f, CHANGE("web", "'attach_nic': {'mac': '00:16:3e:00:01:02'}"));
	fixture_ok(&f, CHANGE("web", "'detach_nic': '1'"));
	assert_int_equal(d->spec->n_nics, 2);
	assert_int_equal(d->spec->nics[1]->number, 3);
	fixture_ok(&f, CHANGE("web", "'attach_nic': {'mac': '00:16:3e:00:01:03'}"));
	assert_int_equal(d->spec->nics[2]->number, 2);
	fixture_ok(&f, CHANGE("web", "'detach_nic': '00:16:3E:00:00:01'"));
	assert_int_equal(d->spec->nics[0]->number, 3);
	fixture_end(&f);
}

/* What the agent is told beside the specification: that the guest shall not run yet, and that a disk goes although the
 * guest uses it. */
static void test_agent_receives_start_paused_and_force_detach_flags(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_start': {'domain': 'web', 'host': 'hostA', 'paused': true}}");
	fixture_ok(&f, "{'domain_place': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1}}");
	for (int forced = 0; forced < 2; forced++) {
		Gantry__AgentGoals *goals = model_build_agent_goals(&f.m, "hostA", 1, f.index);
		assert_int_equal(goals->domains[0]->goal, forced ? GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING
								 : GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_PAUSED);
		assert_int_equal(goals->domains[0]->change_force, forced);
		gantry__agent_goals__free_unpacked(goals, NULL);
		if (forced)
			break;
		fixture_ok(&f, "{'domain_report': {'uuid': '" WEB
			       "', 'host': 'hostA', 'generation': 1, 'state': 'paused'}}");
		fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'running'}}");
		fixture_ok(&f, "{'domain_report': {'uuid': '" WEB
			       "', 'host': 'hostA', 'generation': 1, 'state': 'running'}}");
		fixture_ok(&f, CHANGE("web", "'detach_disk': 'xvda', 'force': true"));
	}
	fixture_end(&f);
}

/* To xl a disk is raw that says nothing; a volume made without more ado is qcow2. */
static void test_disk_takes_format_of_its_volume(void **state)
{
	struct fixture f;
	char text[256];

	start(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'q', 'format': 'qcow2', 'size_bytes': "
		       "1048576, 'host': 'hostA'}}}");
	snprintf(text, sizeof(text),
		 "{'volume_report': {'pool': 'vms', 'name': 'q', 'host': 'hostA', 'task_id': %llu, 'ok': true}}",
		 (unsigned long long)f.result->task_id);
	fixture_ok(&f, text);
	fixture_ok(&f, CHANGE("web", "'attach_disk': {'vdev': 'xvdb', 'pool': 'vms', 'volume': 'q', 'format': 'raw'}"));
	assert_int_equal(model_domain(&f.m, "web")->spec->disks[2]->format, GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	fixture_ok(&f, CHANGE("web", "'detach_disk': 'xvdb'"));
	fixture_ok(&f, "{'domain_create': {'spec': {'name': 'new', 'uuid': '00000000-0000-4000-8000-000000000003', "
		       "'memory_bytes': 1073741824,'max_memory_bytes': 1073741824, 'vcpus': 1, 'max_vcpus': 1, "
		       "'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'q'}]}}}");
	assert_int_equal(model_domain(&f.m, "new")->spec->disks[0]->format, GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	fixture_end(&f);
}

#define EDIT(seen, spec) "{'domain_edit': {'domain': 'web', 'seen': {" seen "}, 'spec': {" spec "}}}"
#define WEB_DISK "{'vdev': 'xvda', 'pool': 'vms', 'volume': 'web'}"
#define DRIVE "{'vdev': 'hdc', 'cdrom': true, 'empty': true, 'readonly': true}"

static void test_protection_blocks_undefine_and_disk_detach(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, EDIT("", "'protected': true"));
	fixture_refused(&f, STATUS(CONSTRAINT), "protect web off", "{'domain_undefine': {'domain': 'web'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "protect web off", CHANGE("web", "'detach_disk': 'xvda'"));
	fixture_refused(&f, STATUS(CONSTRAINT), "protect web off",
			EDIT("'disks': [" WEB_DISK ", " DRIVE "]",
			     "'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'data'}]"));
	fixture_refused(&f, STATUS(CONSTRAINT), "of domain 'web'", "{'volume_delete': {'pool': 'vms', 'name': 'web'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "web",
			"{'volume_delete': {'pool': 'vms', 'name': 'web', 'forget': true}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "domain", "{'pool_delete': {'name': 'vms', 'forget': true}}");
	fixture_ok(&f, EDIT("'disks': [" WEB_DISK ", " DRIVE "]", "'disks': [" WEB_DISK "]"));
	fixture_ok(&f, EDIT("'protected': true", ""));
	fixture_ok(&f, "{'domain_undefine': {'domain': 'web'}}");
	fixture_end(&f);
}

static void test_notes_and_protection_apply_at_once_and_survive_pending_change(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;
	uint64_t task;

	start(&f);
	run_web(&f);
	fixture_ok(&f, CHANGE("web", DATA));
	task = f.result->task_id;
	fixture_ok(&f, EDIT("", "'protected': true, 'notes': 'one\\ntwo'"));
	fixture_refused(&f, STATUS(BAD_DATA), "control characters",
			EDIT("'notes': 'one\\ntwo'", "'notes': '\\u001b[2J'"));
	fixture_refused(&f, STATUS(BAD_DATA), "control characters",
			EDIT("'notes': 'one\\ntwo'", "'notes': '\\u009b2J'"));
	report_result(&f, task, true);
	d = model_domain(&f.m, "web");
	assert_int_equal(d->spec->n_disks, 3);
	assert_int_equal(d->n_pending, 0);
	assert_true(d->spec->protected_);
	assert_string_equal(d->spec->notes, "one\ntwo");
	fixture_end(&f);
}

#define DISKS(more) "'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'web'" more "}, " DRIVE "]"
#define NICS(more) "'nics': [{'mac': '00:16:3e:00:00:01'" more "}]"

static void hotplug(struct fixture *f, const char *command)
{
	fixture_ok(f, command);
	report_result(f, f->result->task_id, true);
}

static const Gantry__DomainSpec *stop_web(struct fixture *f)
{
	fixture_ok(f, "{'domain_goal': {'domain': 'web', 'how': 'destroy'}}");
	fixture_ok(f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1}}");
	return model_domain(&f->m, "web")->spec;
}

static void test_edits_during_hotplug_survive_it(void **state)
{
	struct fixture f;

	start(&f);
	run_web(&f);
	fixture_ok(&f, CHANGE("web", DATA));
	uint64_t task = f.result->task_id;
	fixture_ok(&f, EDIT("", "'autostart': true"));
	fixture_ok(&f, EDIT(DISKS(""), DISKS(", 'limits': {'iops': 500}")));
	fixture_ok(&f, "{'domain_sched': {'domain': 'web', 'weight': 400}}");
	fixture_ok(&f, "{'domain_pin': {'domain': 'web', 'all': true, 'hard': '0'}}");
	fixture_ok(&f, "{'domain_rename': {'domain': 'web', 'name': 'www'}}");
	report_result(&f, task, true);
	const Gantry__DomainSpec *spec = model_domain(&f.m, WEB)->spec;
	assert_true(spec->autostart);
	assert_non_null(spec->disks[0]->limits);
	assert_int_equal(spec->n_disks, 3);
	assert_int_equal(spec->cpu_weight, 400);
	assert_int_equal(spec->n_cpus, 1);
	assert_string_equal(spec->name, "www");
	fixture_end(&f);
}

static void test_pending_edits_and_hotplugged_devices_both_survive_restart(void **state)
{
	struct fixture f;

	start(&f);
	run_web(&f);
	fixture_ok(&f, EDIT(DISKS(""), DISKS(", 'discard': true")));
	fixture_ok(&f, EDIT(NICS(""), NICS(", 'mtu': 1400")));
	hotplug(&f, CHANGE("web", DATA));
	hotplug(&f, CHANGE("web", "'limit_disk': {'vdev': 'xvda', 'limits': {'iops': 500}}"));
	hotplug(&f, CHANGE("web", "'medium': {'vdev': 'hdc', 'path': '/iso/x.iso'}"));
	hotplug(&f, CHANGE("web", "'attach_nic': {'mac': '00:16:3e:00:00:09'}"));
	const Gantry__DomainSpec *spec = stop_web(&f);
	assert_int_equal(spec->n_disks, 3);
	assert_true(spec->disks[0]->discard && spec->disks[0]->limits);
	assert_string_equal(spec->disks[1]->path, "/iso/x.iso");
	assert_int_equal(spec->n_nics, 2);
	assert_int_equal(spec->nics[0]->mtu, 1400);
	fixture_end(&f);
}

static void test_later_command_replaces_pending_edit(void **state)
{
	struct fixture f;

	start(&f);
	run_web(&f);
	fixture_ok(&f, EDIT("'memory_bytes': 1073741824", "'memory_bytes': 268435456, 'cap_percent': 50"));
	hotplug(&f, CHANGE("web", "'memory_bytes': 536870912"));
	fixture_ok(&f, "{'domain_sched': {'domain': 'web', 'set_cap': true}}");
	assert_null(model_domain(&f.m, "web")->next_spec);
	fixture_ok(&f, CHANGE("web", "'max_memory_bytes': 4294967296"));
	fixture_ok(&f, EDIT("'max_memory_bytes': 4294967296", "'max_memory_bytes': 1073741824"));
	assert_int_equal(stop_web(&f)->max_memory_bytes, 1024 * MIB);
	fixture_end(&f);
}

static void test_hotplug_and_edit_that_conflict_are_refused(void **state)
{
	struct fixture f;

	start(&f);
	run_web(&f);
	fixture_ok(&f, EDIT("'max_vcpus': 2", "'max_vcpus': 1"));
	fixture_refused(&f, STATUS(CONSTRAINT), "edits for the next start", CHANGE("web", "'vcpus': 2"));
	fixture_ok(&f, EDIT("'max_vcpus': 1", "'max_vcpus': 2"));
	fixture_ok(&f, CHANGE("web", "'vcpus': 2"));
	fixture_refused(&f, STATUS(CONSTRAINT), "edits for the next start", EDIT("'max_vcpus': 2", "'max_vcpus': 1"));
	fixture_end(&f);
}

static void test_protection_can_be_removed_while_volume_is_missing(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, EDIT("", "'protected': true"));
	pb_set_string(&model_domain(&f.m, "web")->spec->disks[0]->volume, "lost");
	model__index_invalidate(&f.m);
	fixture_refused(&f, STATUS(NO_SUCH), "no volume 'lost'", EDIT("'vcpus': 1", "'vcpus': 2"));
	fixture_ok(&f, EDIT("'protected': true", ""));
	fixture_ok(&f, "{'domain_undefine': {'domain': 'web'}}");
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_agent_receives_start_paused_and_force_detach_flags),
		cmocka_unit_test(test_invalid_memory_vcpu_and_device_changes_are_rejected),
		cmocka_unit_test(test_saved_domain_keeps_its_hardware_until_next_boot),
		cmocka_unit_test(test_change_to_stopped_domain_applies_immediately),
		cmocka_unit_test(test_disk_hotplug_updates_domain_spec_only_after_host_confirms),
		cmocka_unit_test(test_memory_is_reserved_before_live_increase),
		cmocka_unit_test(test_memory_hotplug_task_fails_if_domain_crashes),
		cmocka_unit_test(test_nic_numbers_are_stable_across_attach_and_detach),
		cmocka_unit_test(test_disk_takes_format_of_its_volume),
		cmocka_unit_test(test_protection_blocks_undefine_and_disk_detach),
		cmocka_unit_test(test_notes_and_protection_apply_at_once_and_survive_pending_change),
		cmocka_unit_test(test_edits_during_hotplug_survive_it),
		cmocka_unit_test(test_pending_edits_and_hotplugged_devices_both_survive_restart),
		cmocka_unit_test(test_later_command_replaces_pending_edit),
		cmocka_unit_test(test_hotplug_and_edit_that_conflict_are_refused),
		cmocka_unit_test(test_protection_can_be_removed_while_volume_is_missing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
