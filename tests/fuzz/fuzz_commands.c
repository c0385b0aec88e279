/* What users with valid tokens can ask of the cluster's model, and what becomes of it on the hosts: random commands of
 * an administrator of everything and of one of a single domain. Whatever they say,
 *  - the second one changes nothing of a domain that is not his,
 *  - what the hosts are told fits into a message, and QEMU's arguments can be made of it or are refused,
 *  - each domain can be destroyed and removed in the end. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/model.h"
#include "clusterd/core/model/model_commands.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/agent.pb-c.h"
#include "proto/ctl.pb-c.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_args.h"
#include "tests/fuzz/random_message.h"

#define MINE "00000000-0000-4000-8000-000000000001"
#define VICTIM "00000000-0000-4000-8000-000000000002"
#define STEPS_MAX 20
#define AT_ONCE 3
#define GIB (1ull << 30)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const dictionary[] = {
	"mine",	      "victim",
	"1",	      "2",
	MINE,	      VICTIM,
	"hostA",      "hostB",
	"vms",	      "disk",
	"xvda",	      "xvdb",
	"vms/disk",   "lan",
	"br0",	      "00:16:3e:00:00:07",
	"10.5.0.9",   "mallory",
	"admin",      "view",
	"tier=a",     "/images/x",
	"running",    "",
	"pc-q35-7.2", "nat:10.5.0.0/24",
};

struct world {
	struct model m;
	uint64_t index;
	Gantry__CommandResult *result; /* of the last command */
};

/* From the bytes that are in the log. */
static int apply(struct world *w, Gantry__Command *command)
{
	struct buf packed = {0};
	struct err err = {0};

	command->version = LEVEL_NEWEST;
	command->time_ms = 1000 + w->index;
	command->epoch = 0;
	pb_pack(command, &packed);
	if (w->result)
		gantry__command_result__free_unpacked(w->result, NULL);
	w->result = NULL;
	if (model_apply(&w->m, ++w->index, 1, packed.data, packed.len, &w->result, &err) < 0) {
		fprintf(stderr, "the model cannot go on: %s\n", err.text);
		abort();
	}
	buf_free(&packed);
	return (int)w->result->status;
}

#define APPLY(w, BODY, field, message)                                                                                 \
	({                                                                                                             \
		Gantry__Command command_ = GANTRY__COMMAND__INIT;                                                      \
		command_.body_case = GANTRY__COMMAND__BODY_##BODY;                                                     \
		command_.field = (message);                                                                            \
		apply(w, &command_);                                                                                   \
	})

static void must(const struct world *w, int status, const char *what)
{
	if (status == STATUS(OK))
		return;
	fprintf(stderr, "%s was refused: %s\n", what, w->result->text);
	abort();
}

/* ---- the cluster that they find ------------------------------------------------------- */

static void add_host(struct world *w, const char *name, uint32_t id)
{
	Gantry__Host host = GANTRY__HOST__INIT;
	Gantry__CmdHostAdd add = GANTRY__CMD_HOST_ADD__INIT;
	Gantry__CmdHostState state = GANTRY__CMD_HOST_STATE__INIT;
	Gantry__CmdHostInfo info = GANTRY__CMD_HOST_INFO__INIT;

	host.node_id = id;
	host.name = state.name = (char *)name;
	host.address = (char *)(id == 1 ? "10.79.0.1" : "10.79.0.2");
	add.host = info.host = &host;
	if (id > 1)
		must(w, APPLY(w, HOST_ADD, host_add, &add), "a host");
	state.state = GANTRY__HOST_STATE__HOST_STATE_ONLINE;
	state.incarnation = 1;
	must(w, APPLY(w, HOST_STATE, host_state, &state), "its state");
	host.memory_bytes = 64 * GIB;
	host.cpus = 16;
	host.accel = (char *)"tcg";
	host.agent_connected = true;
	must(w, APPLY(w, HOST_INFO, host_info, &info), "what it has");
}

static void add_domain(struct world *w, const char *name, const char *uuid)
{
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__CmdDomainCreate create = GANTRY__CMD_DOMAIN_CREATE__INIT;

	spec.name = (char *)name;
	spec.uuid = (char *)uuid;
	spec.memory_bytes = spec.max_memory_bytes = GIB;
	spec.vcpus = spec.max_vcpus = 1;
	create.spec = &spec;
	must(w, APPLY(w, DOMAIN_CREATE, domain_create, &create), "a domain");
}

static void add_user(struct world *w, const char *name, const char *domain)
{
	Gantry__CmdUserSet user = GANTRY__CMD_USER_SET__INIT;
	Gantry__Grant grant = GANTRY__GRANT__INIT;
	Gantry__CmdGrantSet set = GANTRY__CMD_GRANT_SET__INIT;

	user.name = set.user = (char *)name;
	user.is_new = true;
	grant.role = (char *)"admin";
	set.domain = (char *)domain;
	set.grant = &grant;
	must(w, APPLY(w, USER_SET, user_set, &user), "a user");
	must(w, APPLY(w, GRANT_SET, grant_set, &set), "a role");
}

static void begin(struct world *w)
{
	Gantry__Host host = GANTRY__HOST__INIT;
	Gantry__CmdClusterInit init = GANTRY__CMD_CLUSTER_INIT__INIT;
	Gantry__CmdEpochStart epoch = GANTRY__CMD_EPOCH_START__INIT;
	uint32_t synced = 1;

	*w = (struct world){0};
	model_init(&w->m);
	host.node_id = 1;
	host.name = (char *)"hostA";
	host.address = (char *)"10.79.0.1";
	init.name = (char *)"fuzz";
	init.uuid = (char *)"11111111-2222-4333-8444-555555555555";
	init.host = &host;
	must(w, APPLY(w, CLUSTER_INIT, cluster_init, &init), "a cluster");
	epoch.epoch = 1;
	epoch.leader = 1;
	epoch.synced = &synced;
	epoch.n_synced = 1;
	must(w, APPLY(w, EPOCH_START, epoch_start, &epoch), "an epoch");
	add_host(w, "hostA", 1);
	add_host(w, "hostB", 2);
	add_domain(w, "mine", MINE);
	add_domain(w, "victim", VICTIM);
	add_user(w, "root2", "");
	add_user(w, "mallory", MINE);
}

/* ---- what they ask --------------------------------------------------------------------------- */

/* Most random specifications would be refused for the first thing in them: one that is right, but for some fields. */
static void mend_spec(struct choices *c, Gantry__DomainSpec **spec, const Gantry__DomainSpec *like)
{
	if (!*spec || !choose(c, 4))
		return;
	gantry__domain_spec__free_unpacked(*spec, NULL);
	*spec = pb_clone(like);
	if (choose(c, 2)) {
		pb_set_string(&(*spec)->name, choose(c, 2) ? "new" : "new2");
		pb_set_string(&(*spec)->uuid, "00000000-0000-4000-8000-000000000003");
	}
	random_fields(c, &(*spec)->base, choose(c, 2));
}

static void mend(struct choices *c, const struct world *w, Gantry__Command *command)
{
	const Gantry__Domain *d = w->m.state->n_domains ? w->m.state->domains[0] : NULL;

	if (d && command->body_case == GANTRY__COMMAND__BODY_DOMAIN_CREATE)
		mend_spec(c, &command->domain_create->spec, d->spec);
	if (d && command->body_case == GANTRY__COMMAND__BODY_DOMAIN_EDIT) {
		mend_spec(c, &command->domain_edit->seen, d->spec);
		mend_spec(c, &command->domain_edit->spec, d->spec);
	}
}

/* As it comes over the socket; NULL: no user may propose such a one. */
static Gantry__CtlMessage *random_request(struct choices *c, const struct world *w)
{
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init), *read;
	Gantry__Command *command = PB_NEW(Gantry__Command, gantry__command__init);
	/* Names decide whom a command means: what changes them, and what hurts whom they mean, comes often. */
	static const char *const often[] = {"domain_rename", "domain_goal", "domain_undefine", "domain_change",
					    "domain_create"};
	const ProtobufCMessageDescriptor *kind = &gantry__command__descriptor;
	const ProtobufCFieldDescriptor *f =
		choose(c, 2)
			? &kind->fields[choose(c, kind->n_fields)]
			: protobuf_c_message_descriptor_get_field_by_name(kind, often[choose(c, ARRAY_SIZE(often))]);
	struct buf packed = {0};

	m->body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	m->propose = PB_NEW(Gantry__CtlPropose, gantry__ctl_propose__init);
	m->propose->command = command;
	if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
		command->body_case = (Gantry__Command__BodyCase)f->id;
		*(ProtobufCMessage **)((char *)command + f->offset) = random_message(c, f->descriptor, choose(c, 8));
		mend(c, w, command);
	}
	if (!command_lookup(command->body_case) || command_required_proposer(command, BY_USER)) {
		gantry__ctl_message__free_unpacked(m, NULL);
		return NULL;
	}
	pb_pack(m, &packed);
	gantry__ctl_message__free_unpacked(m, NULL);
	read = packed.len <= LIMIT_FRAME_BYTES ? gantry__ctl_message__unpack(NULL, packed.len, packed.data) : NULL;
	buf_free(&packed);
	return read;
}

static void check_victim(const struct world *w, const Gantry__Domain *before, const Gantry__Command *command)
{
	const Gantry__Domain *d = model_domain(&w->m, VICTIM);

	if (!before || (d && pb_equal(d, before)))
		return;
	fprintf(stderr, "who has rights on another domain alone changed this one by %s\n",
		command_description(command));
	abort();
}

/* Of one write: each is judged before the first is carried out, as happens between a host that is asked and the log. */
static void step(struct choices *c, struct world *w)
{
	const char *name = choose(c, 2) ? "mallory" : "root2";
	const Gantry__User *user = access_find_user(&w->m, name);
	/* He may have been given more meanwhile. */
	bool single = user && strcmp(name, "mallory") == 0 && user->n_grants == 1 && *user->grants[0]->domain_uuid;
	const Gantry__Domain *d = single ? model_domain(&w->m, VICTIM) : NULL;
	Gantry__Domain *before = d ? pb_clone(d) : NULL;
	Gantry__CtlMessage *requests[AT_ONCE] = {0};
	struct err err = {0};

	for (size_t i = 0; user && i < AT_ONCE; i++) {
		requests[i] = random_request(c, w);
		if (!requests[i])
			continue;
		if (access_check_query(&w->m, user, requests[i], &err) == 0) {
			access_names_to_uuids(&w->m, requests[i]);
			continue;
		}
		gantry__ctl_message__free_unpacked(requests[i], NULL);
		requests[i] = NULL;
	}
	for (size_t i = 0; i < AT_ONCE; i++) {
		if (!requests[i])
			continue;
		apply(w, requests[i]->propose->command);
		check_victim(w, before, requests[i]->propose->command);
		gantry__ctl_message__free_unpacked(requests[i], NULL);
	}
	if (before)
		gantry__domain__free_unpacked(before, NULL);
}

/* ---- what becomes of it ------------------------------------------------------------------------ */

static void check_arguments(const Gantry__DomainSpec *spec)
{
	struct qemu_args_disk disks[LIMIT_DOMAIN_DISKS] = {0};
	struct qemu_args_nic nics[LIMIT_DOMAIN_NICS];
	struct qemu_args_host host = {.binary = "qemu-system-x86_64",
				      .accel = "tcg",
				      .qemu_version = 0x070216,
				      .run_dir = "/run/x",
				      .disks = disks,
				      .nics = nics};
	struct err err = {0};
	char **argv = NULL;

	for (size_t i = 0; i < spec->n_disks; i++)
		disks[i].uri = spec->disks[i]->empty ? NULL : "/x";
	for (size_t i = 0; i < spec->n_nics; i++)
		nics[i].ifname = "tap0";
	if (qemu_args_build(spec, &host, &argv, &err) == 0)
		strv_free(argv);
	else if (!*err.text)
		abort();
}

static void check_goals(const struct world *w)
{
	static const char *const hosts[] = {"hostA", "hostB"};

	for (size_t i = 0; i < ARRAY_SIZE(hosts); i++) {
		Gantry__AgentGoals *goals = model_build_agent_goals(&w->m, hosts[i], 1, w->index);

		if (protobuf_c_message_get_packed_size(&goals->base) > LIMIT_FRAME_BYTES) {
			fprintf(stderr, "the goals of %s do not fit into a message\n", hosts[i]);
			abort();
		}
		gantry__agent_goals__free_unpacked(goals, NULL);
	}
	for (size_t i = 0; i < w->m.state->n_domains; i++)
		check_arguments(w->m.state->domains[i]->spec);
}

/* Its host has ended it, if one had it. */
static void report_ended(struct world *w, const char *uuid)
{
	const Gantry__Domain *d = model_domain(&w->m, uuid);
	Gantry__CmdDomainReport report = GANTRY__CMD_DOMAIN_REPORT__INIT;

	if (!d || !*d->host)
		return;
	report.uuid = (char *)uuid;
	report.host = str_dup(d->host);
	report.generation = d->generation;
	report.state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED;
	APPLY(w, DOMAIN_REPORT, domain_report, &report);
	free(report.host);
}

static void check_end(struct world *w)
{
	while (w->m.state->n_domains > 0) {
		char *uuid = str_dup(w->m.state->domains[0]->spec->uuid);
		Gantry__CmdDomainGoal destroy = GANTRY__CMD_DOMAIN_GOAL__INIT;
		Gantry__CmdDomainUndefine undefine = GANTRY__CMD_DOMAIN_UNDEFINE__INIT;

		destroy.domain = undefine.domain = uuid;
		destroy.goal = GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED;
		destroy.how = (char *)"destroy";
		if (APPLY(w, DOMAIN_GOAL, domain_goal, &destroy) != STATUS(OK))
			fprintf(stderr, "a domain was not destroyed: %s\n", w->result->text);
		report_ended(w, uuid);
		if (APPLY(w, DOMAIN_UNDEFINE, domain_undefine, &undefine) != STATUS(OK)) {
			fprintf(stderr, "a domain cannot be removed: %s\n", w->result->text);
			for (size_t i = 0; i < w->m.state->n_domains; i++)
				fprintf(stderr, "  %s is called %.80s\n", w->m.state->domains[i]->spec->uuid,
					w->m.state->domains[i]->spec->name);
			abort();
		}
		free(uuid);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct choices c = {
		.data = data, .size = size, .dictionary = dictionary, .n_dictionary = ARRAY_SIZE(dictionary)};
	struct world w;

	begin(&w);
	for (int i = 0; i < STEPS_MAX && c.at < c.size; i++)
		step(&c, &w);
	check_goals(&w);
	check_end(&w);
	gantry__command_result__free_unpacked(w.result, NULL);
	model_free(&w.m);
	return 0;
}
