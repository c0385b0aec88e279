/* The property of projects: no sequence of one project's commands changes or reveals another project's objects, or
 * exceeds a quota. The commands are random messages of every kind, and mutations of samples that can succeed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <sys/param.h>

#include "clusterd/core/model/model_commands.h"
#include "tests/fuzz/random_message.h"
#include "tests/unit/project_world.h"

#define SEEDS 90
#define STEPS 150
#define AT_ONCE 3
#define MIB (UINT64_C(1) << 20)

/* anna guesses the name "victim" and all IDs. She never says "secret", so no answer may. */
static const char *const dictionary[] = {"mine",
					 "victim",
					 "vms",
					 "new",
					 "s",
					 "hostA",
					 "base",
					 "setup.iso",
					 "local",
					 "lan",
					 "nas",
					 "3",
					 "4",
					 UUID(1),
					 UUID(2),
					 UUID(3),
					 UUID(4),
					 "vms/victim",
					 "vms/mine",
					 "xvda",
					 "xvdb",
					 "shop",
					 "00:16:3e:00:00:03",
					 ""};
static const uint64_t limits[QUOTA_RESOURCES] = {
	[QUOTA_VCPUS] = 5,   [QUOTA_MEMORY] = 448 * MIB, [QUOTA_STORAGE] = 512 * MIB, [QUOTA_DOMAINS] = 3,
	[QUOTA_VOLUMES] = 4, [QUOTA_SNAPSHOTS] = 2,	 [QUOTA_BACKUPS] = 2,	      [QUOTA_USER_DATA] = 20};

/* clang-format off */
#define ON(body, more) "{'" body "': {'domain': '$'" more "}}"
#define EDIT(seen, spec) ON("domain_edit", ", 'seen': {" seen "}, 'spec': {" spec "}")
#define SMALL "'memory_bytes': " MIB_64 ", 'max_memory_bytes': " MIB_64
#define LARGE "'memory_bytes': " MIB_256 ", 'max_memory_bytes': " MIB_256
/* $: the name of an object, *: a new name, ^: the last digit of a UUID, %: a recent task. */
static const char *const samples[] = {
	CREATE_VOLUME("*", MIB_64),
	CREATE_VOLUME("*", MIB_256),
	"{'volume_create': {'volume': " NEW_VOLUME("*", ", 'copy_of': '$'") "}}",
	"{'volume_create': {'volume': " NEW_VOLUME("*", FROM_BACKUP(UUID(^))) "}}",
	"{'volume_create': {'volume': {'pool': '$', 'name': '*', 'size_bytes': 1, 'host': 'hostA'}}}",
	"{'proposer': 1, 'import_start': {'pool': 'vms', 'name': '*'}}",
	"{'volume_adopt': {'pool': 'vms', 'name': '$', 'host': 'hostA'}}",
	"{'volume_resize': {'pool': 'vms', 'name': '$', 'more_bytes': " MIB_64 "}}",
	"{'volume_delete': {'pool': 'vms', 'name': '$'}}",
	"{'volume_delete': {'pool': 'vms', 'name': '$', 'forget': true}}",
	"{'volume_verify': {'pool': 'vms', 'name': '$'}}",
	"{'volume_export': {'pool': 'vms', 'name': '$'}}",
	CREATE("*", UUID(^), ", 'disks': [" DISK("$") "]"),
	CREATE("*", UUID(^), ", 'max_vcpus': 3, 'max_memory_bytes': " MIB_256),
	CREATE("*", UUID(^), ", 'nics': [" NIC(3, "lan") "]"),
	"{'template_create': {'spec': " SPEC("*", UUID(^), "") "}}",
	ON("template_create", ", 'name': '*'"),
	"{'domain_clone': {'source': '$', 'start': true, 'clones': [" SPEC("*", UUID(^), "") "]}}",
	"{'domain_clone': {'source': 'base', 'clones': [" SPEC("new", UUID(8), "") ", " SPEC("more", UUID(9), "") "]}}",
	EDIT(SMALL, LARGE),
	EDIT(LARGE, SMALL),
	EDIT("'max_vcpus': 1", "'max_vcpus': 3"),
	EDIT("", "'cloud_init': {'instance_id': 'i', 'hostname': 'h', 'user_data': '#cloud-config'}"),
	ON("domain_change", ", 'max_memory_bytes': " MIB_256),
	ON("domain_change", ", 'vcpus': 3"),
	ON("domain_change", ", 'attach_disk': {'vdev': 'xvdb', 'pool': 'vms', 'volume': '$', 'readonly': true}"),
	ON("domain_change", ", 'attach_disk': {'vdev': 'xvdb', 'pool': 'vms', 'volume': 'setup.iso'}"),
	ON("domain_change", ", 'detach_disk': 'xvdb'"),
	ON("domain_change", ", 'attach_nic': " NIC(4, "$")),
	ON("migrate_start", ", 'destination': 'hostB', 'options': {'storage': 'local'}"),
	ON("domain_save", ""),
	"{'domain_restore': {'image': 'vms/$'}}",
	"{'saved_image_delete': {'place': 'vms/$'}}",
	ON("snapshot_create", ", 'name': 's', 'memory': true"),
	ON("snapshot_create", ", 'name': '*'"),
	ON("snapshot_revert", ", 'name': 's', 'force': true"),
	ON("snapshot_revert", ", 'name': '*', 'force': true"),
	ON("snapshot_delete", ", 'name': '*'"),
	ON("backup_create", ""),
	ON("backup_create", ", 'repository': '$'"),
	RESTORE("*", UUID(^), UUID(^), ""),
	RESTORE("*", UUID(^), UUID(1), ", 'in_place': true, 'force': true"),
	ON("ha_set", ", 'policy': {'priority': 100, 'ready_s': 120}"),
	ON("domain_reset_nvram", ", 'force': true"),
	ON("domain_undefine", ", 'force': true"),
	ON("domain_start", ""),
	ON("domain_start", ", 'discard': true"),
	ON("domain_goal", ", 'goal': 'stopped', 'how': 'destroy'"),
	ON("domain_next_host", ""),
	ON("live_update_start", ""),
	ON("domain_rename", ", 'name': '*'"),
	ON("domain_pin", ", 'hard': '0'"),
	ON("domain_sched", ", 'weight': 999"),
	ON("xenstore_data_set", ", 'key': 'k', 'value': 'v'"),
	"{'task_cancel': {'task_id': %}}",
	"{'task_cancel': {'task_id': %}}", /* twice, because few tasks can be cancelled */
};
/* clang-format on */

/* What has happened in all runs, so that the property does not hold only because everything is refused. */
static bool succeeded[1024], exceeded[QUOTA_RESOURCES];

static const ProtobufCFieldDescriptor *body_field(const Gantry__Command *command)
{
	return protobuf_c_message_descriptor_get_field(&gantry__command__descriptor, command->body_case);
}

/* other: stands for the name "victim". */
static Gantry__CtlMessage *expand_sample(const struct fixture *f, struct choices *c, const char *other)
{
	const char *const names[] = {"mine", "new", "more", "mine", "new", "mine", "back", "base", other, other, "4"};
	struct buf text = {0};
	Gantry__CtlMessage *m;

	for (const char *p = samples[choose(c, ARRAY_SIZE(samples))]; *p; p++) {
		if (*p == '$' || *p == '*')
			buf_printf(&text, "%s", names[choose(c, *p == '$' ? ARRAY_SIZE(names) : 3)]);
		else if (*p == '^')
			buf_printf(&text, "%c", "11123456"[choose(c, 8)]);
		else if (*p == '%')
			buf_printf(&text, "%zu", (size_t)f->m.state->next_task_id - 1 - choose(c, 4));
		else
			buf_append(&text, p, 1);
	}
	m = world_proposal(buf_str(&text));
	buf_free(&text);
	return m;
}

static void check_victim_is_hidden(struct fixture *f, struct choices c)
{
	struct choices same = c;
	Gantry__CtlMessage *victim = expand_sample(f, &c, "victim"), *absent = expand_sample(f, &same, "absent");
	struct err first = {0}, second = {0};

	assert_int_equal(world_authorize(f, "anna", victim, &first), world_authorize(f, "anna", absent, &second));
	for (char *name; (name = strstr(second.text, "absent"));)
		memcpy(name, "victim", 6);
	assert_string_equal(first.text, second.text);
	gantry__ctl_message__free_unpacked(victim, NULL);
	gantry__ctl_message__free_unpacked(absent, NULL);
}

/* The bodies of Command take turns, so new ones are included. */
static Gantry__CtlMessage *random_proposal(struct choices *c)
{
	static unsigned turn;
	Gantry__CtlMessage *m = world_proposal("{}");
	const ProtobufCFieldDescriptor *field;

	do
		field = &gantry__command__descriptor.fields[turn++ % gantry__command__descriptor.n_fields];
	while (!(field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF));
	m->propose->command->body_case = (Gantry__Command__BodyCase)field->id;
	*(void **)((char *)m->propose->command + field->offset) = random_message(c, field->descriptor, choose(c, 8));
	return m;
}

/* Returns NULL if anna may not do it. */
static Gantry__CtlMessage *next_request(struct fixture *f, struct choices *c)
{
	size_t kind = choose(c, 8);
	struct err err = {0};
	Gantry__CtlMessage *m;

	check_victim_is_hidden(f, *c);
	m = kind < 2 ? random_proposal(c) : expand_sample(f, c, "victim");
	if (kind == 2)
		random_fields(c, *(void **)((char *)m->propose->command + body_field(m->propose->command)->offset), 1);
	m->propose->command->project_id = (uint32_t)choose(c, 3);
	if (world_authorize(f, "anna", m, &err) == 0)
		return m;
	assert_null(strstr(err.text, "secret"));
	gantry__ctl_message__free_unpacked(m, NULL);
	return NULL;
}

#define DROP_OWN(s, list)                                                                                              \
	for (size_t i = (s)->n_##list; i-- > 0;)                                                                       \
		if ((s)->list[i]->project_id == SHOP)                                                                  \
	PB_REMOVE(s, list, i)

/* Returns the whole state except for the project's objects, the history and counters. Owner: caller. */
static Gantry__ClusterModel *state_of_others(const struct fixture *f)
{
	Gantry__ClusterModel all = *f->m.state, *s;

	all.n_events = all.n_requests = 0;
	all.applied_index = all.next_task_id = all.next_event_id = all.next_domain_id = all.revision = 0;
	all.migrated = NULL;
	s = pb_clone(&all);
	DROP_OWN(s, domains);
	DROP_OWN(s, deleted_domains);
	DROP_OWN(s, volumes);
	DROP_OWN(s, snapshots);
	DROP_OWN(s, images);
	DROP_OWN(s, tasks);
	return s;
}

static void count_domain(const struct fixture *f, const Gantry__Domain *d, uint64_t *used)
{
	const Gantry__DomainSpec *spec = d->spec;

	used[QUOTA_DOMAINS] += d->id != 0;
	used[QUOTA_VCPUS] += MAX(spec->vcpus, spec->max_vcpus);
	used[QUOTA_MEMORY] += MAX(spec->memory_bytes, spec->max_memory_bytes);
	used[QUOTA_USER_DATA] += spec->cloud_init ? strlen(spec->cloud_init->user_data) : 0;
	for (size_t i = 0; i < d->n_backups; i++) {
		used[QUOTA_BACKUPS] += d->backups[i]->kept;
		assert_string_equal(d->backups[i]->repository, "nas");
	}
	for (size_t i = 0; i < spec->n_nics; i++)
		assert_string_equal(spec->nics[i]->bridge, "lan");
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Volume *v = model_volume(&f->m, disk->pool, disk->volume);

		assert_true(!v || v->project_id == SHOP ||
			    ((disk->readonly || disk->cdrom) && strstr(v->name, ".iso")));
	}
}

/* Counts what the project really has, without the model's own sums. */
static void check_quotas_hold(const struct fixture *f)
{
	const Gantry__ClusterModel *s = f->m.state;
	const struct model unindexed = {.state = f->m.state};
	const struct quota_amounts shown = model_project_usage(&f->m, SHOP),
				   summed = model_project_usage(&unindexed, SHOP);
	uint64_t used[QUOTA_RESOURCES] = {0};

	for (size_t i = 0; model_domain_of_backups_at(&f->m, i); i++)
		if (model_domain_of_backups_at(&f->m, i)->project_id == SHOP)
			count_domain(f, model_domain_of_backups_at(&f->m, i), used);
	for (size_t i = 0; i < s->n_volumes; i++) {
		const Gantry__Volume *v = s->volumes[i];

		if (v->project_id != SHOP)
			continue;
		used[QUOTA_VOLUMES]++;
		used[QUOTA_STORAGE] += v->size_bytes;
		assert_string_not_equal(v->pool, "victim");
		assert_true(!v->backup || !strchr("024", v->backup->domain_uuid[35]));
	}
	for (size_t i = 0; i < s->n_snapshots; i++)
		used[QUOTA_SNAPSHOTS] += s->snapshots[i]->project_id == SHOP;
	for (size_t i = 0; i < s->n_images; i++) {
		used[QUOTA_SNAPSHOTS] += s->images[i]->project_id == SHOP && !*s->images[i]->snapshot;
		used[QUOTA_STORAGE] += s->images[i]->project_id == SHOP ? 64 * MIB : 0;
	}
	for (enum quota_resource r = 0; r < QUOTA_RESOURCES; r++)
		assert_in_range(shown.of[r], used[r], limits[r]);
	assert_memory_equal(&shown, &summed, sizeof(shown));
}

static void set_quota(const struct model *m, enum quota_resource r, uint64_t limit)
{
	_cleanup_free_ char *text = str_printf("%llu", (unsigned long long)limit);

	assert_int_equal(project_setting_parse(project_by_id(m->state, SHOP), PROJECT_LISTS + r, text, NULL), 0);
}

/* Whatever the command has added, a quota just below the result would have refused it. Returns its status. */
static int apply_and_try_tighter_quotas(struct fixture *f, Gantry__Command *command)
{
	struct model before;
	int status;

	model_copy(&f->m, &before);
	status = fixture_apply(f, command);
	for (enum quota_resource r = 0; r < QUOTA_RESOURCES; r++) {
		uint64_t used = model_project_usage(&f->m, SHOP).of[r];

		if (used <= model_project_usage(&before, SHOP).of[r])
			continue;
		set_quota(&before, r, used - 1);
		if (model_dry_run(&before, command, &(struct err){0}) == 0)
			fail_msg("%s can exceed the quota for %s", command_description(command),
				 quota_resource_name(r));
		set_quota(&before, r, limits[r]);
	}
	model_free(&before);
	return status;
}

static void apply_request(struct fixture *f, Gantry__Command *command)
{
	int status = apply_and_try_tighter_quotas(f, command);
	_cleanup_free_ char *text =
		access_redact_domain_names(&f->m, access_find_user(&f->m, "anna"), f->result->text, &(struct buf){0});

	if (strstr(text, "secret"))
		fail_msg("%s reveals: %s", command_description(command), text);
	assert_true(model_quotas_cover_command(command));
	succeeded[body_field(command) - gantry__command__descriptor.fields] |= status == 0;
	for (enum quota_resource r = 0; r < QUOTA_RESOURCES; r++) {
		_cleanup_free_ char *refusal = str_printf("quota for %s:", quota_resource_name(r));

		exceeded[r] |= strstr(text, refusal) != NULL;
	}
	check_quotas_hold(f);
}

static void start_with_neighbours(struct fixture *f)
{
	world_start(f);
	assert_int_equal(fixture_set(f, "live-update", "on"), 0);
	world_run(f, "bert",
		  "{'domain_clone': {'source': 'base', 'clones': [" SPEC(
			  "secret", UUID(3), ", 'nics': [" NIC(3, "lan") "]") ", " SPEC("secret-gone", UUID(4),
											"") "]}}");
	world_run(f, "bert", "{'backup_create': {'domain': 'secret-gone', 'repository': 'nas'}}");
	world_run(f, "bert", "{'domain_undefine': {'domain': 'secret-gone'}}");
	world_run(f, "bert", "{'snapshot_create': {'domain': 'victim', 'name': 's', 'memory': true}}");
	world_run(f, "bert", "{'domain_save': {'domain': 'victim'}}");
	world_run(f, "root", CREATE("secret-of-root", UUID(7), ""));
	world_run(f, "root", CREATE_VOLUME("secret-of-root", MIB_64));
	for (enum quota_resource r = 0; r < QUOTA_RESOURCES; r++)
		set_quota(&f->m, r, limits[r]);
}

static void run_sequence(unsigned seed)
{
	static uint8_t random[1 << 16];
	struct choices c = {.data = random,
			    .size = sizeof(random),
			    .dictionary = dictionary,
			    .n_dictionary = ARRAY_SIZE(dictionary)};
	unsigned short generator[3] = {(unsigned short)seed};
	Gantry__ClusterModel *before, *after;
	struct fixture f;

	for (size_t i = 0; i < sizeof(random); i++)
		random[i] = (uint8_t)(nrand48(generator) >> 20);
	start_with_neighbours(&f);
	before = state_of_others(&f);
	for (unsigned step = 0; step < STEPS; step++) {
		Gantry__CtlMessage *requests[AT_ONCE];

		/* All are checked before the first is applied, as when they arrive at different hosts. */
		for (size_t i = 0; i < AT_ONCE; i++)
			requests[i] = next_request(&f, &c);
		for (size_t i = 0; i < AT_ONCE; i++) {
			if (requests[i])
				apply_request(&f, requests[i]->propose->command);
			gantry__ctl_message__free_unpacked(requests[i], NULL);
		}
		for (size_t i = choose(&c, 4); i > 0; i--)
			world_advance(&f);
		check_quotas_hold(&f);
		after = state_of_others(&f);
		for (unsigned i = 0; i < after->base.descriptor->n_fields; i++)
			if (!pb_field_equal(before, after, &after->base.descriptor->fields[i]))
				fail_msg("seed %u, step %u: others' %s have changed", seed, step,
					 after->base.descriptor->fields[i].name);
		gantry__cluster_model__free_unpacked(after, NULL);
		if (step % 10 == 9 && world_shows(&f, "anna", "secret"))
			fail_msg("seed %u, step %u: anna sees a secret", seed, step);
	}
	assert_true(world_shows(&f, "bert", "secret"));
	gantry__cluster_model__free_unpacked(before, NULL);
	fixture_end(&f);
}

static void test_project_cannot_change_or_see_others_or_exceed_quota(void **state)
{
	/* These need more than a project's roles, or a replicated pool, or UEFI. */
	static const char never[] =
		"volume_adopt volume_export domain_pin domain_sched volume_verify domain_reset_nvram";

	for (unsigned seed = 1; seed <= SEEDS; seed++)
		run_sequence(seed);
	for (unsigned i = 0; i < gantry__command__descriptor.n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &gantry__command__descriptor.fields[i];
		bool for_projects = model_quotas_cover_command(&(Gantry__Command){.body_case = field->id});

		if (succeeded[i] != (for_projects && !model__space_separated_list_has(never, field->name)))
			fail_msg("%s %s", field->name, succeeded[i] ? "has succeeded" : "needs a sample that succeeds");
	}
	for (enum quota_resource r = 0; r < QUOTA_RESOURCES; r++)
		if (!exceeded[r])
			fail_msg("no sequence has reached the quota for %s", quota_resource_name(r));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_project_cannot_change_or_see_others_or_exceed_quota),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
