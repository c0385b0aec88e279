/* A cluster with two projects, whose requests take the way that they take in clusterd. Include cmocka.h before. */
#pragma once

#include "clusterd/core/model/access/access_projects.h"
#include "clusterd/core/model/model_internal.h"
#include "clusterd/core/model/projects/projects.h"
#include "clusterd/daemon/api/model_page.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

#define SHOP 1 /* the project of the user anna; bert has the other one */
#define UUID(n) "00000000-0000-4000-8000-00000000000" #n
#define MIB_64 "67108864"
#define MIB_256 "268435456"
#define DISK(volume) "{'vdev': 'xvda', 'pool': 'vms', 'volume': '" volume "', 'format': 'qcow2'}"
#define NIC(n, network) "{'mac': '00:16:3e:00:00:0" #n "', 'bridge': '" network "'}"
#define SPEC(name, uuid, more)                                                                                         \
	"{'name': '" name "', 'uuid': '" uuid "', 'memory_bytes': " MIB_64 ", 'vcpus': 1" more "}"
#define CREATE(name, uuid, more) "{'domain_create': {'spec': " SPEC(name, uuid, more) "}}"
#define NEW_VOLUME(name, more) "{'pool': 'vms', 'name': '" name "', 'format': 'qcow2', 'host': 'hostA'" more "}"
#define CREATE_VOLUME(name, bytes) "{'volume_create': {'volume': " NEW_VOLUME(name, ", 'size_bytes': " bytes) "}}"
#define FROM_BACKUP(uuid) ", 'size_bytes': " MIB_64 ", 'backup': {'repository': 'nas', 'domain_uuid': '" uuid "'}"
#define RESTORE(name, uuid, of, more)                                                                                  \
	"{'backup_restore': {'spec': " SPEC(name, uuid, ", 'disks': [" DISK("back") "]") ", 'volumes': [" NEW_VOLUME(  \
		"back", FROM_BACKUP(of)) "]" more "}}"
#define SET_SHOP(more)                                                                                                 \
	"{'project_create': {'project': {'name': 'shop', 'pools': ['vms', 'local'], 'networks': ['lan'], "             \
	"'repositories': ['nas'], 'templates': ['base']" more "}, 'change': true}}"
#define QUOTA(resource, limit) "{'resource': '" resource "', 'limit': " limit "}"

/* text: JSON with ' for ". Owner: caller. */
static inline void *world_parse(const char *text, const ProtobufCMessageDescriptor *kind)
{
	_cleanup_free_ char *copy = str_dup(text);

	for (char *p = copy; (p = strchr(p, '\''));)
		*p = '"';
	json_t *json = fixture_json(copy);
	void *message = fixture_message(json, kind);

	json_decref(json);
	return message;
}

static inline Gantry__CtlMessage *world_proposal(const char *command)
{
	_cleanup_free_ char *text = str_printf("{'propose': {'command': %s}}", command);

	return world_parse(text, &gantry__ctl_message__descriptor);
}

/* Returns the status. user "root": no user. */
static inline int world_authorize(struct fixture *f, const char *name, Gantry__CtlMessage *m, struct err *err)
{
	const Gantry__User *user = access_find_user(&f->m, name);

	if (access_resolve_project(&f->m, user, m, err) < 0 || (user && access_check_query(&f->m, user, m, err) < 0))
		return err->status;
	access_names_to_uuids(&f->m, m);
	return 0;
}

/* refusal: a part of its text; NULL: the command has to succeed. */
static inline void world_expect(struct fixture *f, const char *user, const char *refusal, const char *command)
{
	Gantry__CtlMessage *m = world_proposal(command);
	struct err err = {0};
	int status = world_authorize(f, user, m, &err) ?: fixture_apply(f, m->propose->command);
	const char *text = *err.text ? err.text : f->result->text;

	if (refusal ? !status || !strstr(text, refusal) : status != 0)
		fail_msg("%s: status %d: %s", command, status, text);
	gantry__ctl_message__free_unpacked(m, NULL);
}

/* A report that is not due is refused, and has no effect. */
__attribute__((format(printf, 2, 3))) static inline void world_report(struct fixture *f, const char *format, ...)
{
	char text[2048];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	Gantry__Command *c = world_parse(text, &gantry__command__descriptor);

	c->epoch = c->body_case == GANTRY__COMMAND__BODY_DOMAIN_PLACE;
	fixture_apply(f, c);
	gantry__command__free_unpacked(c, NULL);
}

static inline void world_advance_domain(struct fixture *f, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(&f->m, d);
	unsigned generation = (unsigned)d->generation, id = (unsigned)d->task_id;
	bool on_disks = task && !task->disks_done && (task->kind == KIND(BACKUP) || *task->snapshot);

	if (model_domain_needs_placement(d))
		world_report(f, "{'domain_place': {'uuid': '%s', 'host': 'hostA', 'generation': %u, 'task_id': %u}}",
			     d->spec->uuid, generation + 1, id);
	else if (d->state == DOM(STOPPING) || (d->state == DOM(STARTING) && !on_disks))
		world_report(f, "{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': %u, 'state': '%s'}}",
			     d->spec->uuid, d->host, generation, d->state == DOM(STOPPING) ? "stopped" : "running");
	else if (task && task->kind == KIND(LIVE_UPDATE))
		world_report(f, "{'live_update_report': {'task_id': %u, 'host': '%s'}}", id, d->host);
	else if (task && task->kind == KIND(MIGRATE))
		world_report(f, "{'migrate_abort': {'task_id': %u, 'reason': 'test'}}", id);
	else if (task && (task->kind == KIND(CHANGE) || (*task->volume && task->kind != KIND(SNAPSHOT_REVERT))))
		world_report(f, "{'%s': {'task_id': %u, 'host': '%s', 'ok': true}}",
			     task->kind == KIND(CHANGE) ? "domain_changed" : "image_report", id, d->host);
	else if (on_disks)
		world_report(f, "{'%s_report': {'task_id': %u, 'host': '%s', 'generation': %u, 'ok': true}}",
			     task->kind == KIND(BACKUP) ? "backup" : "snapshot", id, d->host, generation);
}

/* The leader and the hosts take one step with each object. */
static inline void world_advance(struct fixture *f)
{
	const Gantry__ClusterModel *s = f->m.state;

	for (size_t i = 0; i < s->n_volumes; i++)
		if (s->volumes[i]->task_id)
			world_report(f,
				     "{'volume_report': {'pool': '%s', 'name': '%s', 'host': '%s', 'task_id': %u, "
				     "'ok': true}}",
				     s->volumes[i]->pool, s->volumes[i]->name, s->volumes[i]->host,
				     (unsigned)s->volumes[i]->task_id);
	for (size_t i = 0; i < s->n_domains; i++)
		world_advance_domain(f, s->domains[i]);
	for (size_t i = 0; i < s->n_images; i++)
		if (s->images[i]->state == IMAGE(REMOVING))
			world_report(f, "{'saved_image_deleted': {'place': '%s', 'task_id': %u}}", s->images[i]->place,
				     (unsigned)s->images[i]->task_id);
}

/* The command has to succeed, and its task is completed. */
static inline void world_run(struct fixture *f, const char *user, const char *command)
{
	world_expect(f, user, NULL, command);
	for (int i = 0; i < 5; i++)
		world_advance(f);
}

/* Returns all that the user can read of the model. Owner: caller. */
static inline Gantry__CtlModel *world_view(const struct fixture *f, const char *name)
{
	const Gantry__User *user = access_find_user(&f->m, name);
	Gantry__CtlModelRequest request = GANTRY__CTL_MODEL_REQUEST__INIT;
	Gantry__CtlModel *view;

	request.events = request.project_usage = true;
	view = model_build_paginated_reply(&f->m, &(struct soft_state){0}, &request, user);
	access_redact_reasons(&f->m, user, &view->base);
	return view;
}

static inline bool world_shows(const struct fixture *f, const char *user, const char *text)
{
	Gantry__CtlModel *view = world_view(f, user);
	struct buf packed = {0};
	bool found;

	pb_pack(view, &packed);
	found = memmem(packed.data, packed.len, text, strlen(text));
	buf_free(&packed);
	gantry__ctl_model__free_unpacked(view, NULL);
	return found;
}

/* anna has `mine`, and bert has `victim`. Both run, each on a volume of its name. */
static inline void world_start(struct fixture *f)
{
	static const char *const setup[][2] = {
		{"root", "{'pool_create': {'pool': {'name': 'vms', 'target': '/vms', 'shared': true}}}"},
		{"root", "{'pool_create': {'pool': {'name': 'local', 'target': '/local'}}}"},
		{"root", "{'pool_create': {'pool': {'name': 'victim', 'target': '/secret', 'shared': true}}}"},
		{"root", "{'network_create': {'network': {'name': 'lan', 'type': 'bridge', 'bridge': 'br0'}}}"},
		{"root", "{'network_create': {'network': {'name': 'victim', 'type': 'bridge', 'bridge': 'secret'}}}"},
		{"root", "{'repository_create': {'repository': {'name': 'nas', 'url': 'dir:/secret1'}}}"},
		{"root", "{'repository_create': {'repository': {'name': 'victim', 'url': 'dir:/secret2'}}}"},
		{"root", CREATE_VOLUME("base", MIB_64)},
		{"root", CREATE_VOLUME("setup.iso", MIB_64)},
		{"root", "{'template_create': {'spec': " SPEC("base", UUID(0), ", 'disks': [" DISK("base") "]") "}}"},
		{"root", "{'project_create': {'project': {'name': 'shop'}}}"},
		{"root", SET_SHOP("")},
		{"root", "{'project_create': {'project': {'name': 'secret', 'pools': ['vms', 'victim'], 'networks': "
			 "['lan', 'victim'], 'repositories': ['nas', 'victim'], 'templates': ['base']}}}"},
		{"root", "{'user_set': {'name': 'anna', 'is_new': true}}"},
		{"root", "{'user_set': {'name': 'bert', 'is_new': true}}"},
		{"root", "{'grant_set': {'user': 'anna', 'project': 'shop', 'grant': {'role': 'admin'}}}"},
		{"root", "{'grant_set': {'user': 'bert', 'project': 'secret', 'grant': {'role': 'admin'}}}"},
		{"anna", CREATE_VOLUME("mine", MIB_64)},
		{"anna", CREATE("mine", UUID(1), ", 'disks': [" DISK("mine") "], 'nics': [" NIC(1, "lan") "]")},
		{"anna", "{'domain_start': {'domain': 'mine'}}"},
		{"bert", CREATE_VOLUME("victim", MIB_64)},
		{"bert", CREATE("victim", UUID(2), ", 'notes': 'secret', 'disks': [" DISK("victim") "]")},
		{"bert", "{'domain_start': {'domain': 'victim'}}"},
	};

	fixture_start(f);
	fixture_three_hosts(f);
	for (size_t i = 0; i < ARRAY_SIZE(setup); i++)
		world_run(f, setup[i][0], setup[i][1]);
}
