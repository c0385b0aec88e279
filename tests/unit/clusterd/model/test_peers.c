/* Migrations between clusters: what a destination refuses of a peer, and what a source makes of its answers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/cluster/firmware_store.h"
#include "clusterd/core/manager/whatif.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"
#include "tests/unit/peer_world.h"

#define MIGRATE(options) "{'migrate_start': {'domain': 'web1', 'options': {'cluster': 'other'" options "}}}"
#define ALLOW(labels)                                                                                                  \
	"{'peer_cluster_allow': {'name': 'other', 'pools': ['vms'], 'networks': ['lan'], 'secret_hash': '" PEER_HASH   \
	"', 'change': true, 'labels': [" labels "]}}"
#define DB1 "00000000-0000-4000-8000-000000000002"
#define TASK_ID 3 /* of the migration, in the source */

struct pair {
	struct fixture north, south;
};

static int setup(void **state)
{
	struct pair *p = *state = mem_alloc(sizeof(*p));

	peer_cluster_start(&p->north, 'a');
	peer_cluster_start(&p->south, 'b');
	peer_domain_create(&p->north);
	fixture_ok(&p->north,
		   "{'domain_report': {'uuid': '" WEB1 "', 'host': 'hostA', 'generation': 1, 'state': 'running'}}");
	fixture_ok(&p->south, "{'pool_create': {'pool': {'name': 'fast', 'type': 'dir', 'target': '/fast'}}}");
	fixture_ok(&p->south, "{'network_create': {'network': {'name': 'office', 'type': 'isolated'}}}");
	return 0;
}

static int teardown(void **state)
{
	struct pair *p = *state;

	fixture_end(&p->north);
	fixture_end(&p->south);
	free(p);
	return 0;
}

static Gantry__PeerRequest *due(struct pair *p)
{
	return peer_next_migration_request(&p->north.m, model_task(&p->north.m, TASK_ID));
}

/* Applies an answer in the source; returns the status. */
static int apply_reply(struct pair *p, Gantry__PeerVerb verb, Gantry__PeerState state, const char *host)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdPeerReply body = GANTRY__CMD_PEER_REPLY__INIT;
	Gantry__PeerReply reported = GANTRY__PEER_REPLY__INIT;

	reported.id = model_task(&p->north.m, TASK_ID)->remote->id;
	reported.state = state;
	reported.host = reported.address = (char *)host;
	reported.reason = (char *)"no\033[2J";
	body.task_id = TASK_ID;
	body.verb = verb;
	body.reply = &reported;
	command.body_case = GANTRY__COMMAND__BODY_PEER_REPLY;
	command.peer_reply = &body;
	return fixture_apply(&p->north, &command);
}

static void fall_into_doubt(struct pair *p)
{
	fixture_ok(&p->north, MIGRATE(""));
	assert_int_equal(apply_reply(p, PEER_VERB(OFFER), PEER_STATE(WAITING), "hostA"), 0);
	fixture_okf(&p->north, "{'peer_domain_handover': {'task_id': %d}}", TASK_ID);
}

/* Returns the real offer with these changes, written with ' for ". */
static Gantry__PeerRequest *changed(const Gantry__PeerRequest *real, const char *changes)
{
	_cleanup_free_ char *text = str_dup(changes);
	Gantry__PeerRequest *request = pb_clone(real);
	json_t *json = pbjson_from_message(&real->offer->base, false), *more;

	for (char *c = text; (c = strchr(c, '\''));)
		*c = '"';
	more = fixture_json(text);
	json_object_del(json, "token");
	json_object_update_recursive(json, more);
	gantry__peer_offer__free_unpacked(request->offer, NULL);
	request->offer = fixture_message(json, &gantry__peer_offer__descriptor);
	pb_set_bytes(&request->offer->token, real->offer->token.data, real->offer->token.len);
	json_decref(more);
	json_decref(json);
	return request;
}

#define DISK(fields) "{'spec': {'disks': [{'vdev': 'xvda', " fields "}]}}"
#define NIC(fields) "{'spec': {'nics': [{'mac': '00:16:3e:00:00:01', " fields "}]}}"

/* A change of a valid offer, and a part of its refusal. */
static const char *const bad_offers[][2] = {
	{"{'spec': {'kernel': '/etc/shadow'}}", "belongs to the hosts"},
	{"{'spec': {'firmware': '/etc/shadow'}}", "belongs to the hosts"},
	{"{'spec': {'shares': [{'tag': 'a', 'path': '/'}]}}", "belongs to the hosts"},
	{"{'spec': {'pci': ['0000:03:00.0']}}", "belongs to the hosts"},
	{"{'spec': {'usb': ['dongle']}}", "devices"},
	{"{'spec': {'held': [{'addresses': ['0000:03:00.0']}]}}", "devices of a host"},
	{"{'spec': {'firmware': 'uefi', 'uefi_vars': '/etc/shadow'}}", "belongs to the hosts"},
	{"{'spec': {'firmware': 'uefi', 'uefi_vars_of': '" DB1 "'}}", "belongs to the hosts"},
	{"{'spec': {'firmware': 'uefi', 'tpm': true}}", "key of its TPM"},
	{"{'spec': {'firmware': 'uefi', 'tpm': true, 'tpm_key': '00'}}", "its key has 1 bytes"},
	{"{'labels': ['tier=a', 'tier=b']}", "labels of the offer"},
	{"{'labels': ['tier=']}", "labels of the offer"},
	{"{'labels': ['tier']}", "labels of the offer"},
	{"{'labels': ['tier=a b']}", "is not a valid label"},
	{DISK("'pool': 'vms', 'volume': 'theirs', 'cdrom': true"), "has the ISO image"},
	{"{'spec': {'machine': 'pc-q35-7.2,kernel=/etc/shadow'}}", "machine"},
	{"{'spec': {'name': 'secret'}}", "exists already"},
	{"{'spec': {'name': '../x'}}", "name"},
	{"{'spec': {'memory_bytes': 17179869184, 'max_memory_bytes': 17179869184}}", "no host has that"},
	{DISK("'path': '/dev/sda'"), "not a volume that comes with"},
	{DISK("'pool': 'vms', 'volume': 'a', 'path': '/dev/sda'"), "belongs to the hosts"},
	{DISK("'pool': 'vms', 'volume': 'a', 'script': 'block-x'"), "belongs to the hosts"},
	{DISK("'pool': 'vms', 'volume': 'theirs', 'readonly': true"), "not a volume that comes with"},
	{DISK("'pool': 'vms', 'volume': 'theirs', 'cdrom': true, 'empty': true"), "not a volume that comes"},
	{DISK("'pool': 'vms', 'volume': 'theirs'"), "exists already"},
	{DISK("'pool': 'vms', 'volume': '../fast/a'"), "volume"},
	{DISK("'pool': 'fast', 'volume': 'a'"), "pool 'fast' is not open to you"},
	{NIC("'bridge': 'office'"), "network 'office' is not open to you"},
	{NIC("'bridge': 'br0'"), "not open to you"},
	{NIC("'bridge': ''"), "not open to you"},
	{NIC("'bridge': 'lan', 'vlan': '7'"), "belongs to the hosts"},
	{NIC("'bridge': 'lan', 'script': '/bin/sh'"), "belongs to the hosts"},
	{"{'spec': {'nics': [{'mac': '00:16:3e:00:00:09', 'bridge': 'lan'}]}}", "domain '(not yours)'"},
	{"{'disk_bytes': []}", "invalid"},
	{"{'disk_bytes': [0]}", "needs a size"},
	{"{'generation': 0}", "invalid"},
	{"{'source': {'name': 'a/b'}}", "invalid"},
	{"{'run': {'accel': 'kvm'}}", "choose a host with KVM"},
	{"{'run': {'accel': 'tcg,a=b'}}", "the accelerator of its guest"},
	{"{'run': {'qemu_version': '7.2 a'}}", "the QEMU version of its guest"},
	{"{'run': {'machine': 'microvm'}}", "the machine type of its guest"},
	{"{'run': {'ram_bytes': 17179869184}}", "the memory size of its guest"},
	{"{'run': {'cpu': {'model': 'max a'}}}", "the CPU of its guest"},
	{"{'destination': 'hostX'}", "no such host"},
	{"{'level': 1000}", "upgrade"},
	{"{'channels': 1000}", "channels"},
};

static void test_peer_cluster_gets_only_allowed_pools_and_networks(void **state)
{
	struct pair *p = *state;
	Gantry__PeerReply *reported;
	Gantry__PeerRequest *real;

	fixture_ok(&p->south, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'theirs', 'size_bytes': 1048576, "
			      "'host': 'hostA'}}}");
	fixture_ok(&p->south, "{'domain_create': {'spec': {'name': 'secret', 'uuid': "
			      "'00000000-0000-4000-8000-000000000009', 'memory_bytes': 134217728, 'vcpus': 1, 'nics': "
			      "[{'mac': '00:16:3e:00:00:09'}]}}}");
	fixture_ok(&p->south, ALLOW("'tier'"));
	fixture_ok(&p->north, MIGRATE(""));
	real = due(p);
	for (size_t i = 0; i < ARRAY_SIZE(bad_offers); i++) {
		Gantry__PeerRequest *request = changed(real, bad_offers[i][0]);

		reported = peer_take(&p->south, request);
		if (reported->state != PEER_STATE(REFUSED) || !strstr(reported->reason, bad_offers[i][1]))
			fail_msg("%s: %s", bad_offers[i][0], reported->reason);
		assert_int_equal(p->south.m.state->n_domains + p->south.m.state->n_volumes, 2);
		gantry__peer_reply__free_unpacked(reported, NULL);
		gantry__peer_request__free_unpacked(request, NULL);
	}
	reported = peer_take(&p->south, real);
	assert_int_equal(reported->state, PEER_STATE(PREPARING));
	gantry__peer_reply__free_unpacked(reported, NULL);
	gantry__peer_request__free_unpacked(real, NULL);
}

static void test_deleting_peer_cluster_aborts_its_incoming_migrations(void **state)
{
	struct pair *p = *state;
	Gantry__PeerReply *reported;
	Gantry__PeerRequest *request;

	fixture_ok(&p->north, MIGRATE(""));
	request = due(p);
	gantry__peer_reply__free_unpacked(peer_take(&p->south, request), NULL);
	fixture_refused(&p->south, STATUS(RETRY), "still arriving", "{'domain_undefine': {'domain': 'web1'}}");
	fixture_ok(&p->south, "{'peer_cluster_delete': {'name': 'other'}}");
	assert_null(model_domain(&p->south.m, "web1"));
	assert_int_equal(model_volume(&p->south.m, "vms", "web1")->state, VOL(DELETING));
	reported = peer_take(&p->south, request);
	assert_string_equal(reported->reason, "the token is no longer valid");
	gantry__peer_reply__free_unpacked(reported, NULL);
	gantry__peer_request__free_unpacked(request, NULL);
}

/* The simulated failure removes the arriving domain, so the others change their places. */
static void test_what_if_works_during_incoming_cross_cluster_migration(void **state)
{
	struct pair *p = *state;
	Gantry__CtlPlan *plan = NULL;
	Gantry__PeerRequest *request;

	fixture_ok(&p->north, MIGRATE(""));
	request = due(p);
	gantry__peer_reply__free_unpacked(peer_take(&p->south, request), NULL);
	fixture_ok(&p->south, "{'domain_create': {'start': true, 'spec': {'name': 'db1', 'uuid': '" DB1 "', "
			      "'memory_bytes': 134217728, 'vcpus': 1}}}");
	fixture_ok(&p->south, "{'domain_place': {'uuid': '" DB1 "', 'host': 'hostA', 'generation': 1}}");
	fixture_ok(&p->south, "{'fence_set': {'host': 'hostA', 'devices': [{'agent': 'fence_x', 'level': 1}]}}");
	assert_int_equal(whatif_fail_hosts(&p->south.m, (char *const[]){"hostA"}, 1, &plan, NULL), 0);
	assert_int_equal(plan->n_moves, 1);
	assert_string_equal(plan->moves[0]->domain, "db1");
	assert_string_not_equal(plan->moves[0]->to, "");
	gantry__ctl_plan__free_unpacked(plan, NULL);
	gantry__peer_request__free_unpacked(request, NULL);
}

static void test_cross_cluster_migration_maps_pools_and_networks(void **state)
{
	struct pair *p = *state;
	Gantry__PeerRequest *request;

	fixture_refused(&p->north, STATUS(BAD_DATA), "names no pool", MIGRATE(", 'pools': ['vms=']"));
	fixture_ok(&p->north, MIGRATE(", 'pools': ['vms=fast', 'slow'], 'networks': ['la=x', 'office']"));
	request = due(p);
	assert_string_equal(request->offer->spec->disks[0]->pool, "fast");
	assert_string_equal(request->offer->spec->nics[0]->bridge, "office");
	gantry__peer_request__free_unpacked(request, NULL);
}

/* Sends the offer of the source's last task, with these changes. refusal: NULL if it must be accepted. */
static void assert_offer(struct pair *p, const char *changes, const char *refusal)
{
	Gantry__PeerRequest *real =
		peer_next_migration_request(&p->north.m, model_task(&p->north.m, p->north.m.state->next_task_id - 1));
	Gantry__PeerRequest *request = changes ? changed(real, changes) : pb_clone(real);
	Gantry__PeerReply *reported = peer_take(&p->south, request);

	if (reported->state != (refusal ? PEER_STATE(REFUSED) : PEER_STATE(PREPARING)) ||
	    !strstr(reported->reason, refusal ?: ""))
		fail_msg("state %d: %s", reported->state, reported->reason);
	gantry__peer_reply__free_unpacked(reported, NULL);
	gantry__peer_request__free_unpacked(request, NULL);
	gantry__peer_request__free_unpacked(real, NULL);
}

static void test_domain_migrated_from_peer_cluster_keeps_only_allowed_labels(void **state)
{
	struct pair *p = *state;
	const Gantry__Domain *d;

	fixture_refused(&p->south, STATUS(BAD_DATA), "is not a valid label", ALLOW("'@tier'"));
	fixture_refused(&p->south, STATUS(BAD_DATA), "is not a valid label", ALLOW("''"));
	fixture_ok(&p->south, ALLOW("'tier', 'team=a', 'zone=a', 'note'"));
	fixture_ok(&p->north, "{'label_set': {'domain': 'web1', 'labels': ['tier=web', 'tiers=x', 'team=admins', "
			      "'zone=a', 'note=\\u001b[2J']}}");
	fixture_ok(&p->north, MIGRATE(""));
	assert_offer(p, NULL, NULL);
	d = model_domain(&p->south.m, "web1");
	assert_int_equal(d->n_labels, 2);
	assert_string_equal(d->labels[0], "tier=web");
	assert_string_equal(d->labels[1], "zone=a");
}

static void protect(struct fixture *f, const char *set)
{
	fixture_okf(f, "{'firewall_rule_create': {'set': '%s', 'rule': {'protocol': 'any', 'peer': '10.0.0.0/8'}}}",
		    set);
	fixture_okf(f, "{'firewall_assign': {'set': '%s', 'who': ['@tier=web']}}", set);
}

static void test_incoming_domain_requires_its_firewall_rule_sets(void **state)
{
	struct pair *p = *state;

	protect(&p->north, "web");
	fixture_ok(&p->north, "{'label_set': {'domain': 'web1', 'labels': ['tier=web']}}");
	fixture_ok(&p->north, MIGRATE(""));
	fixture_ok(&p->south, ALLOW("'tier'"));
	protect(&p->south, "another");
	assert_offer(p, NULL, "no rule set 'web'");
	protect(&p->south, "web");
	fixture_ok(&p->south, ALLOW("'tier=db'"));
	assert_offer(p, NULL, "no rule set 'web'");
	fixture_ok(&p->south, ALLOW("'tier=web'"));
	assert_offer(p, NULL, NULL);
}

static void test_cross_cluster_migration_can_opt_out_of_firewall_rule_sets(void **state)
{
	struct pair *p = *state;

	protect(&p->north, "web");
	fixture_ok(&p->north, "{'label_set': {'domain': 'web1', 'labels': ['tier=web']}}");
	fixture_ok(&p->north, MIGRATE(", 'without_firewall': true"));
	assert_offer(p, NULL, NULL);
}

static void add_volume(struct fixture *f, const char *pool, const char *name)
{
	fixture_okf(f,
		    "{'volume_create': {'volume': {'pool': '%s', 'name': '%s', 'size_bytes': 1048576, 'format': 'raw', "
		    "'host': 'hostA'}}}",
		    pool, name);
	fixture_okf(f, "{'volume_report': {'pool': '%s', 'name': '%s', 'host': 'hostA', 'task_id': %d, 'ok': true}}",
		    pool, name, (int)f->m.state->next_task_id - 1);
}

#define WITH_ISO(name, bytes)                                                                                          \
	"{'disk_bytes': [1048576, " bytes                                                                              \
	"], 'spec': {'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'web1', 'format': 'raw'}, "                   \
	"{'vdev': 'hdc', 'pool': 'fast', 'volume': '" name "', 'cdrom': true}]}}"

static void test_incoming_cdrom_uses_only_iso_from_allowed_pool(void **state)
{
	struct pair *p = *state;
	const Gantry__Disk *drive;

	add_volume(&p->south, "vms", "theirs");
	add_volume(&p->south, "vms", "a.iso");
	add_volume(&p->south, "fast", "a.iso");
	add_volume(&p->south, "fast", "b.iso");
	fixture_ok(&p->north, MIGRATE(""));
	assert_offer(p, WITH_ISO("theirs", "1048576"), "cd-eject web1 hdc");
	assert_offer(p, WITH_ISO("b.iso", "1048576"), "cd-eject web1 hdc");
	assert_offer(p, WITH_ISO("a.iso", "2097152"), "cd-eject web1 hdc");
	assert_offer(p, WITH_ISO("a.iso", "1048576"), NULL);
	drive = model_domain(&p->south.m, "web1")->spec->disks[1];
	assert_string_equal(drive->pool, "vms");
	assert_true(drive->readonly);
	fixture_ok(&p->south, "{'peer_cluster_delete': {'name': 'other'}}");
	assert_int_equal(model_volume(&p->south.m, "vms", "a.iso")->state, VOL(READY));
}

static void test_incoming_disk_must_fit_whole_lvm_extents(void **state)
{
	struct pair *p = *state;

	model_pool(&p->south.m, "vms")->type = GANTRY__POOL_TYPE__POOL_TYPE_LVM_SHARED;
	fixture_ok(&p->north, MIGRATE(""));
	assert_offer(p, DISK("'pool': 'vms', 'volume': 'web1', 'format': 'raw'"), "multiple of 4 MiB");
}

/* It has come from a third cluster, with two keys, and it is a clone with a template of its own. */
static void test_migration_offer_omits_firmware_key_and_source_paths(void **state)
{
	struct pair *p = *state;
	Gantry__DomainSpec *spec = model_domain(&p->north.m, "web1")->spec;
	const Gantry__DomainSpec *arrived;

	pb_set_string(&spec->firmware, "uefi");
	pb_set_string(&spec->uefi_vars, "/srv/own.fd");
	pb_set_string(&spec->uefi_vars_of, DB1);
	spec->tpm = true;
	pb_set_bytes(&spec->tpm_key, "the key of the store: 32 bytes.." HEX32, 64);
	fixture_ok(&p->north, MIGRATE(""));
	assert_offer(p, NULL, NULL);
	arrived = model_domain(&p->south.m, "web1")->spec;
	assert_int_equal(arrived->tpm_key.len, 32);
	assert_memory_equal(arrived->tpm_key.data, HEX32, 32);
	assert_string_equal(arrived->uefi_vars, FIRMWARE_VARS_TEMPLATE);

	fixture_ok(&p->south, "{'peer_cluster_delete': {'name': 'other'}}");
	assert_int_equal(model_saved_image_by_name(&p->south.m, "vms/" WEB1 ".uefi")->state, IMAGE(REMOVING));
	fixture_ok(&p->south, ALLOW(""));
	assert_offer(p, NULL, "UEFI variables from its previous time");
}

static void test_peer_cluster_cannot_claim_unreleased_domain(void **state)
{
	struct pair *p = *state;

	fixture_ok(&p->north, MIGRATE(""));
	assert_int_equal(apply_reply(p, PEER_VERB(RELEASE), PEER_STATE(ARRIVED), ""), STATUS(RETRY));
	assert_int_equal(apply_reply(p, PEER_VERB(OFFER), PEER_STATE(ARRIVED), ""), 0);
	assert_int_equal(model_task(&p->north.m, TASK_ID)->state, TASK(FAILED));
	assert_string_equal(model_task(&p->north.m, TASK_ID)->why->args[1], "no?[2J");
	assert_int_equal(model_domain(&p->north.m, "web1")->state, DOM(RUNNING));
	assert_int_equal(model_volume(&p->north.m, "vms", "web1")->state, VOL(READY));
}

/* The peer may have been restored from a backup, and run the domain all the same. */
static void test_cross_cluster_migration_unknown_to_peer_needs_manual_resolution(void **state)
{
	struct pair *p = *state;

	fall_into_doubt(p);
	assert_int_equal(apply_reply(p, PEER_VERB(RELEASE), PEER_STATE(UNKNOWN), ""), 0);
	assert_int_equal(apply_reply(p, PEER_VERB(RELEASE), PEER_STATE(UNKNOWN), ""), STATUS(RETRY));
	assert_true(peer_migration_in_doubt(model_task(&p->north.m, TASK_ID)));
	fixture_refused(&p->north, STATUS(BAD_DATA), "--here or --there",
			"{'peer_migration_resolve': {'domain': 'web1'}}");
	fixture_ok(&p->north, "{'peer_migration_resolve': {'domain': 'web1', 'there': true}}");
	assert_null(model_domain(&p->north.m, "web1"));
	assert_int_equal(model_volume(&p->north.m, "vms", "web1")->state, VOL(READY));
}

static void test_cluster_restore_keeps_unresolved_cross_cluster_migration(void **state)
{
	struct pair *p = *state;
	struct err err = {0};
	uint32_t node_id;

	fall_into_doubt(p);
	assert_int_equal(model_restore_cluster(&p->north.m, "hostN", (char *[]){"10.79.0.9"}, 1, 2000, &node_id, &err),
			 0);
	assert_int_equal(model_domain(&p->north.m, "web1")->state, DOM(STOPPED));
	assert_int_equal(peer_next_migration_request_type(&p->north.m, model_task(&p->north.m, TASK_ID)),
			 PEER_VERB(RELEASE));
}

static void test_peer_cluster_loses_deleted_pool_and_network(void **state)
{
	struct pair *p = *state;

	fixture_ok(&p->south, ALLOW(""));
	const Gantry__Peer *peer = model_peer_cluster(&p->south.m, "other");

	fixture_ok(&p->south, "{'pool_delete': {'name': 'vms'}}");
	assert_false(pb_strings_contain(peer->pools, peer->n_pools, "vms"));
	assert_int_equal(peer->n_networks, 1);
	fixture_ok(&p->south, "{'network_delete': {'name': 'lan'}}");
	assert_int_equal(peer->n_networks, 0);
}

static void test_domain_cannot_be_edited_while_it_leaves(void **state)
{
	struct pair *p = *state;

	fixture_ok(&p->north, MIGRATE(""));
	fixture_refused(&p->north, STATUS(RETRY), "being migrated",
			"{'domain_edit': {'domain': 'web1', 'seen': {}, 'spec': {'protected': true}}}");
	fixture_refused(&p->north, STATUS(RETRY), "being migrated",
			"{'domain_rename': {'domain': 'web1', 'name': 'web2'}}");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	static const struct CMUnitTest tests[] = {
		TEST(test_peer_cluster_gets_only_allowed_pools_and_networks),
		TEST(test_deleting_peer_cluster_aborts_its_incoming_migrations),
		TEST(test_what_if_works_during_incoming_cross_cluster_migration),
		TEST(test_cross_cluster_migration_maps_pools_and_networks),
		TEST(test_domain_migrated_from_peer_cluster_keeps_only_allowed_labels),
		TEST(test_incoming_domain_requires_its_firewall_rule_sets),
		TEST(test_cross_cluster_migration_can_opt_out_of_firewall_rule_sets),
		TEST(test_incoming_cdrom_uses_only_iso_from_allowed_pool),
		TEST(test_incoming_disk_must_fit_whole_lvm_extents),
		TEST(test_migration_offer_omits_firmware_key_and_source_paths),
		TEST(test_peer_cluster_cannot_claim_unreleased_domain),
		TEST(test_cross_cluster_migration_unknown_to_peer_needs_manual_resolution),
		TEST(test_cluster_restore_keeps_unresolved_cross_cluster_migration),
		TEST(test_peer_cluster_loses_deleted_pool_and_network),
		TEST(test_domain_cannot_be_edited_while_it_leaves),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
