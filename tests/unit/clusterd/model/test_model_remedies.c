/* Every refusal of the model names a remedy. This test follows each one in difficult states (a host is dead, its agent
 * is missing, there is no capacity); afterwards the command has to succeed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>

#include "lib/base/limits.h"
#include "tests/unit/model_fixture.h"

#define STEPS 12

#define LOCAL_POOL "{'pool_create': {'pool': {'name': 'local', 'type': 'dir', 'target': '/srv'}}}"
#define VOLUME(pool, host, task)                                                                                       \
	"{'volume_create': {'volume': {'pool': '" pool "', 'name': 'data', 'host': '" host                             \
	"', 'size_bytes': 1073741824, 'format': 'qcow2'}}}",                                                           \
		"{'volume_report': {'pool': '" pool "', 'name': 'data', 'host': '" host "', 'task_id': " task          \
		", 'ok': true}}"
#define UUID1 "00000000-0000-4000-8000-000000000001"
#define DOMAIN(start, disks)                                                                                           \
	"{'domain_create': {'start': " start ", 'spec': {'name': 'web1', 'uuid': '" UUID1                              \
	"', 'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [" disks "]}}}"
#define DISK(pool) "{'vdev': 'xvda', 'pool': '" pool "', 'volume': 'data', 'format': 'qcow2'}"
#define RUNS_ON(host)                                                                                                  \
	"{'domain_place': {'uuid': '" UUID1 "', 'host': '" host "', 'generation': 1}}",                                \
		"{'domain_report': {'uuid': '" UUID1 "', 'host': '" host "', 'generation': 1, 'state': 'running'}}"
#define LOST(host) "{'host_state': {'name': '" host "', 'state': 'lost', 'incarnation': 1, 'reason': 'it burned down'}}"
#define OFF(host) "{'fence_confirm': {'host': '" host "'}}"
#define BACK "{'host_state': {'name': 'hostC', 'state': 'online', 'incarnation': 2, 'reason': 'it is back'}}"
#define REMOVE_C "{'host_remove': {'name': 'hostC', 'node_id': 3}}"
#define REMOVE_C_YES "{'host_remove': {'name': 'hostC', 'node_id': 3, 'lost': true}}"
#define DESTROY "{'domain_goal': {'domain': 'web1', 'goal': 'stopped', 'how': 'destroy'}}"
#define UNDEFINE "{'domain_undefine': {'domain': 'web1'}}"
#define SAVED_ON_C(where)                                                                                              \
	DOMAIN("true", ""), RUNS_ON("hostC"), "{'domain_save': {'domain': 'web1', " where "}}",                        \
		"{'image_report': {'task_id': 2, 'host': 'hostC', 'ok': true, 'size_bytes': 1}}",                      \
		"{'domain_report': {'uuid': '" UUID1 "', 'host': 'hostC', 'generation': 1, 'state': 'stopped'}}"
#define START "{'domain_start': {'domain': 'web1'}}"

static const struct {
	const char *name;
	const char *before[STEPS]; /* after three hosts that are online */
	const char *refused;
	int status;
	const char *expected; /* of the refusal, and its remedy */
	const char *remedy[STEPS];
	const char *then; /* NULL: what was refused is accepted now; "": the last step of the remedy did it */
} situations[] = {
	/* ---- a host that burned down */
	{"dead host with a volume of its own",
	 {LOCAL_POOL, VOLUME("local", "hostC", "1"), LOST("hostC"), OFF("hostC")},
	 REMOVE_C,
	 STATUS(NEEDS_FORCE),
	 "'clusterctl host delete hostC --yes' accepts the loss; domains stay defined. It had: volumes local/data",
	 {REMOVE_C_YES},
	 ""},
	{"lost host with a volume of its own",
	 {LOCAL_POOL, VOLUME("local", "hostC", "1"), LOST("hostC")},
	 REMOVE_C_YES,
	 STATUS(CONSTRAINT),
	 "'clusterctl fence confirm hostC --yes'",
	 {OFF("hostC")},
	 NULL},
	{"volume of a dead host",
	 {LOCAL_POOL, VOLUME("local", "hostC", "1"), LOST("hostC"), OFF("hostC")},
	 "{'volume_delete': {'pool': 'local', 'name': 'data'}}",
	 STATUS(RETRY),
	 "'clusterctl host delete hostC'",
	 {REMOVE_C_YES},
	 ""},
	{"pool with a volume of a dead host",
	 {LOCAL_POOL, VOLUME("local", "hostC", "1"), LOST("hostC"), OFF("hostC")},
	 "{'pool_delete': {'name': 'local'}}",
	 STATUS(CONSTRAINT),
	 "delete its volumes first",
	 {REMOVE_C_YES},
	 NULL},
	{"host that died while it deleted a volume of its own",
	 {LOCAL_POOL, VOLUME("local", "hostC", "1"), "{'volume_delete': {'pool': 'local', 'name': 'data'}}",
	  LOST("hostC"), OFF("hostC")},
	 REMOVE_C,
	 STATUS(NEEDS_FORCE),
	 "--yes",
	 {REMOVE_C_YES},
	 ""},
	{"domain whose disk was lost with its host",
	 {LOCAL_POOL, VOLUME("local", "hostC", "1"), DOMAIN("true", DISK("local")), RUNS_ON("hostC"), LOST("hostC"),
	  OFF("hostC"), REMOVE_C_YES},
	 START,
	 STATUS(NO_SUCH),
	 "no volume 'data' in pool 'local'; create it with",
	 {VOLUME("local", "hostB", "4")},
	 NULL},
	{"domain that does without the disk that was lost",
	 {LOCAL_POOL, VOLUME("local", "hostC", "1"), DOMAIN("true", DISK("local")), RUNS_ON("hostC"), LOST("hostC"),
	  OFF("hostC"), REMOVE_C_YES},
	 START,
	 STATUS(NO_SUCH),
	 "no volume",
	 {"{'domain_change': {'domain': 'web1', 'detach_disk': 'xvda'}}"},
	 NULL},
	{"dead host whose domain finds no capacity elsewhere",
	 {DOMAIN("true", ""), RUNS_ON("hostC"), LOST("hostC"), OFF("hostC")},
	 NULL,
	 0,
	 "",
	 {REMOVE_C},
	 ""},
	{"domain whose next start was to be on a host that is gone",
	 {DOMAIN("false", ""), "{'domain_next_host': {'domain': 'web1', 'host': 'hostC'}}", LOST("hostC"),
	  OFF("hostC")},
	 START,
	 STATUS(CONSTRAINT),
	 "hostC",
	 {REMOVE_C},
	 NULL},
	{"domain whose next host has become impossible",
	 {DOMAIN("false", ""), "{'domain_next_host': {'domain': 'web1', 'host': 'hostC'}}", LOST("hostC")},
	 START,
	 STATUS(CONSTRAINT),
	 "migrate --cold",
	 {"{'domain_next_host': {'domain': 'web1'}}"},
	 NULL},
	{"the same machine, installed anew",
	 {LOST("hostC"), OFF("hostC")},
	 "{'host_admit': {'host': {'node_id': 4, 'name': 'hostC', 'address': '10.79.0.3'}}}",
	 STATUS(EXISTS),
	 "remove it first",
	 {REMOVE_C},
	 NULL},
	{"node id of a host that was removed",
	 {REMOVE_C},
	 "{'host_admit': {'host': {'node_id': 3, 'name': 'hostD', 'address': '10.79.0.4'}}}",
	 STATUS(EXISTS),
	 "cannot be reused",
	 {"{'host_admit': {'host': {'node_id': 4, 'name': 'hostD', 'address': '10.79.0.4'}}}"},
	 ""},
	{"lost host that runs a domain",
	 {DOMAIN("true", ""), RUNS_ON("hostC"), LOST("hostC")},
	 REMOVE_C,
	 STATUS(CONSTRAINT),
	 "'clusterctl fence confirm'",
	 {OFF("hostC")},
	 NULL},
	/* What a person saw a while ago is not true any more. */
	{"host that says of itself that it is off",
	 {LOST("hostC")},
	 "{'proposer': 3, 'fence_confirm': {'host': 'hostC'}}",
	 STATUS(CONSTRAINT),
	 "a member of the cluster again",
	 {BACK},
	 ""},
	{"host that has come back and works",
	 {LOST("hostC"), "{'proposer': 3, 'domain_create': {'spec': {'name': 'web1', 'uuid': '" UUID1
			 "', 'memory_bytes': 1073741824, 'vcpus': 1}}}"},
	 OFF("hostC"),
	 STATUS(CONSTRAINT),
	 "a member of the cluster again",
	 {BACK},
	 ""},
	{"host that was let in and never came",
	 {"{'host_admit': {'host': {'node_id': 4, 'name': 'hostD', 'address': '10.79.0.4'}}}"},
	 "{'host_admit': {'host': {'node_id': 5, 'name': 'hostD', 'address': '10.79.0.5'}}}",
	 STATUS(EXISTS),
	 "remove it first",
	 {"{'host_remove': {'name': 'hostD', 'node_id': 4}}"},
	 NULL},
	/* ---- what waits for a host that does not come */
	{"domain that finds no host after the death of its own",
	 {DOMAIN("true", ""), RUNS_ON("hostC"), LOST("hostC"), OFF("hostC")},
	 UNDEFINE,
	 STATUS(RETRY),
	 "'clusterctl destroy web1'",
	 {DESTROY},
	 NULL},
	{"volume of a domain that waits for its dead host",
	 {LOCAL_POOL, VOLUME("local", "hostC", "1"), DOMAIN("true", DISK("local")), RUNS_ON("hostC"), LOST("hostC"),
	  OFF("hostC")},
	 "{'volume_delete': {'pool': 'local', 'name': 'data'}}",
	 STATUS(CONSTRAINT),
	 "delete the domain first",
	 {DESTROY, UNDEFINE, REMOVE_C_YES},
	 ""},
	{"snapshot of a domain that lost a disk",
	 {LOCAL_POOL, VOLUME("local", "hostC", "1"), DOMAIN("true", DISK("local")), RUNS_ON("hostC"),
	  "{'snapshot_create': {'domain': 'web1', 'name': 'one'}}",
	  "{'snapshot_report': {'task_id': 3, 'host': 'hostC', 'generation': 1, 'ok': true}}", LOST("hostC"),
	  OFF("hostC"), REMOVE_C_YES},
	 "{'snapshot_delete': {'domain': 'web1', 'name': 'one'}}",
	 STATUS(NO_SUCH),
	 "no volume 'data'",
	 {"{'domain_change': {'domain': 'web1', 'detach_disk': 'xvda'}}"},
	 NULL},
	/* ---- memory that only a dead host has */
	{"domain whose memory is on a dead host",
	 {SAVED_ON_C("'path': '/srv/web1'"), LOST("hostC"), OFF("hostC")},
	 START,
	 STATUS(CONSTRAINT),
	 "'clusterctl start --discard web1'",
	 {"{'domain_start': {'domain': 'web1', 'discard': true}}"},
	 ""},
	{"domain whose memory was on a host that is gone",
	 {SAVED_ON_C("'path': '/srv/web1'"), LOST("hostC"), OFF("hostC")},
	 REMOVE_C,
	 STATUS(NEEDS_FORCE),
	 "saved images hostC:/srv/web1",
	 {REMOVE_C_YES},
	 START},
	{"pool whose image is to be deleted by a dead host",
	 {LOCAL_POOL, SAVED_ON_C("'pool': 'local', 'name': 'web1'"), LOST("hostC"), OFF("hostC"),
	  "{'saved_image_delete': {'place': 'local/web1'}}"},
	 "{'pool_delete': {'name': 'local'}}",
	 STATUS(CONSTRAINT),
	 "'clusterctl host delete hostC'",
	 {REMOVE_C},
	 NULL},
};

/* Its mere place in the log takes a vote away: it is asked about, never applied (model_dry_run()). */
static void removal_refused(struct fixture *f, int status, const char *expected, const char *text)
{
	struct err err = {0};
	char *copy = str_dup(text);
	Gantry__Command *c;
	json_t *json;

	for (char *p = copy; *p; p++)
		*p = *p == '\'' ? '"' : *p;
	json = fixture_json(copy);
	c = fixture_message(json, &gantry__command__descriptor);
	c->version = LEVEL_NEWEST;
	assert_int_equal(model_dry_run(&f->m, c, &err), -EINVAL);
	assert_int_equal(err.status, status);
	if (!strstr(err.text, expected))
		fail_msg("'%s' is not in: %s", expected, err.text);
	gantry__command__free_unpacked(c, NULL);
	json_decref(json);
	free(copy);
}

static void test_remedies_suggested_by_errors_work(void **state)
{
	for (size_t i = 0; i < sizeof(situations) / sizeof(*situations); i++) {
		struct fixture f;

		printf("%s\n", situations[i].name);
		fixture_start(&f);
		fixture_three_hosts(&f);
		for (size_t k = 0; k < STEPS && situations[i].before[k]; k++)
			fixture_ok(&f, situations[i].before[k]);
		if (situations[i].refused && strstr(situations[i].refused, "host_remove"))
			removal_refused(&f, situations[i].status, situations[i].expected, situations[i].refused);
		else if (situations[i].refused)
			fixture_refused(&f, situations[i].status, situations[i].expected, situations[i].refused);
		for (size_t k = 0; k < STEPS && situations[i].remedy[k]; k++)
			fixture_ok(&f, situations[i].remedy[k]);
		if (!situations[i].then || *situations[i].then)
			fixture_ok(&f, situations[i].then ? situations[i].then : situations[i].refused);
		fixture_end(&f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_remedies_suggested_by_errors_work)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
