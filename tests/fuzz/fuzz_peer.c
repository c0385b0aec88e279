/* What another cluster can say: random requests to a destination, and random answers to a source. Whatever they are,
 *  - a domain that arrives refers to nothing but its new volumes in the allowed pool, and the allowed network,
 *  - a source that has not released its domain keeps it, with its volume,
 *  - both states stay consistent, and deleting the peer removes what it has begun. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/cluster/firmware_store.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"
#include "tests/fuzz/random_message.h"
#include "tests/unit/peer_world.h"

#define STEPS 6
#define MIGRATION 3 /* the source's task */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const dictionary[] = {"web1",
					 "web2",
					 "vms",
					 "fast",
					 "lan",
					 "br0",
					 "hostA",
					 "xvdb",
					 "tcg",
					 "/etc/shadow",
					 "",
					 "uefi",
					 "00000000-0000-4000-8000-000000000002"};

static void must(bool holds, const char *what)
{
	if (holds)
		return;
	fprintf(stderr, "%s\n", what);
	abort();
}

static void check_state(const struct model *m)
{
	struct buf faults = {0};
	size_t n = model_check_invariants(m, &faults);

	must(!n, buf_str(&faults));
	buf_free(&faults);
}

static void check_arrival(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__DomainSpec *spec = d->spec;

	must(!*spec->kernel && !*spec->ramdisk &&
		     (!*spec->uefi_vars || model_str_equal(spec->uefi_vars, FIRMWARE_VARS_TEMPLATE)) &&
		     !*spec->uefi_vars_of && !strchr(spec->firmware, '/') && !spec->n_shares && !spec->n_pci &&
		     !spec->n_usb && !spec->n_held,
	     "a domain has something of a host");
	must(!d->n_labels, "a domain has a label that is not allowed");
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Volume *v = model_volume(m, disk->pool, disk->volume);

		must(!*disk->path && !*disk->script &&
			     (v ? model_str_equal(v->pool, "vms") && v->move_task == d->task_id : disk->empty),
		     "a domain has a disk that is not its own");
	}
	for (size_t i = 0; i < spec->n_nics; i++)
		must(model_str_equal(spec->nics[i]->bridge, "lan") && !*spec->nics[i]->script && !*spec->nics[i]->vlan,
		     "a domain is in another network");
}

/* Most random requests would be refused for their first field, so this changes a real one. */
static void fuzz_request(struct choices *c, struct fixture *south, const Gantry__PeerRequest *real)
{
	Gantry__PeerRequest *request = pb_clone(real);
	Gantry__DomainSpec *spec = request->offer->spec;
	ProtobufCMessage *const parts[] = {&request->base,	  &request->offer->base, &spec->base,
					   &spec->disks[0]->base, &spec->nics[0]->base,	 &request->offer->source->base};

	random_fields(c, parts[choose(c, ARRAY_SIZE(parts))], 1 + choose(c, 2));
	gantry__peer_reply__free_unpacked(peer_take(south, request), NULL);
	gantry__peer_request__free_unpacked(request, NULL);
	for (size_t i = 0; i < south->m.state->n_domains; i++)
		check_arrival(&south->m, south->m.state->domains[i]);
	check_state(&south->m);
}

static void fuzz_reply(struct choices *c, struct fixture *north, const char *id)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdPeerReply body = GANTRY__CMD_PEER_REPLY__INIT;

	body.task_id = MIGRATION;
	body.verb = peer_next_migration_request_type(&north->m, model_task(&north->m, MIGRATION));
	body.reply = (Gantry__PeerReply *)random_message(c, &gantry__peer_reply__descriptor, 6);
	pb_set_string(&body.reply->id, id);
	command.body_case = GANTRY__COMMAND__BODY_PEER_REPLY;
	command.peer_reply = &body;
	fixture_apply(north, &command);
	gantry__peer_reply__free_unpacked(body.reply, NULL);
	must(model_domain(&north->m, WEB1) && model_volume(&north->m, "vms", "web1")->state == VOL(READY),
	     "an answer has taken a domain that was not released");
	check_state(&north->m);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct choices c = {
		.data = data, .size = size, .dictionary = dictionary, .n_dictionary = ARRAY_SIZE(dictionary)};
	struct fixture north, south;
	Gantry__PeerRequest *real;

	peer_cluster_start(&north, 'a');
	peer_cluster_start(&south, 'b');
	peer_domain_create(&north);
	fixture_ok(&north,
		   "{'domain_report': {'uuid': '" WEB1 "', 'host': 'hostA', 'generation': 1, 'state': 'running'}}");
	fixture_ok(&north, "{'migrate_start': {'domain': 'web1', 'options': {'cluster': 'other'}}}");
	fixture_ok(&south, "{'pool_create': {'pool': {'name': 'fast', 'type': 'dir', 'target': '/fast'}}}");
	real = peer_next_migration_request(&north.m, model_task(&north.m, MIGRATION));
	for (int i = 0; i < STEPS; i++) {
		fuzz_request(&c, &south, real);
		fuzz_reply(&c, &north, real->id);
	}
	fixture_ok(&south, "{'peer_cluster_delete': {'name': 'other'}}");
	must(!south.m.state->n_domains, "a deleted peer has left a domain");
	gantry__peer_request__free_unpacked(real, NULL);
	fixture_end(&north);
	fixture_end(&south);
	return 0;
}
