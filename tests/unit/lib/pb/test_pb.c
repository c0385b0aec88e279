/* Helpers for messages, buffers and error texts: the pure base. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "lib/cluster/next_spec.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/err.h"
#include "lib/base/limits.h"
#include "proto/agent.pb-c.h"
#include "proto/ctl.pb-c.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"

static Gantry__Host *host_new(const char *name, uint32_t node_id)
{
	Gantry__Host *h = PB_NEW(Gantry__Host, gantry__host__init);

	pb_set_string(&h->name, name);
	h->node_id = node_id;
	return h;
}

static void test_protobuf_string_and_bytes_fields_are_set(void **state)
{
	Gantry__Task *task = PB_NEW(Gantry__Task, gantry__task__init);

	assert_string_equal(task->reason, "");
	pb_set_string(&task->reason, "because");
	pb_set_string(&task->reason, task->reason + 2);
	assert_string_equal(task->reason, "cause");
	pb_set_string(&task->reason, NULL);
	assert_string_equal(task->reason, "");
	pb_set_string(&task->reason, "");
	pb_set_bytes(&task->token, "\0\1\2", 3);
	assert_int_equal(task->token.len, 3);
	pb_set_bytes(&task->token, task->token.data + 1, 2);
	assert_memory_equal(task->token.data, "\1\2", 2);
	pb_set_bytes(&task->token, NULL, 0);
	assert_null(task->token.data);
	gantry__task__free_unpacked(task, NULL);
}

static uint64_t chance(uint64_t below)
{
	static uint64_t x = 88172645463325252ull;

	x ^= x << 13;
	x ^= x >> 7;
	x ^= x << 17;
	return x % below;
}

static void *any_message(const ProtobufCMessageDescriptor *d, unsigned depth);

/* Numbers of all lengths, also negative ones. */
static void any_value(const ProtobufCFieldDescriptor *f, void *at, unsigned depth)
{
	uint64_t number = chance(3) ? chance(UINT64_MAX) >> chance(64) : 0;
	char text[400];

	memset(text, 'x', sizeof(text));
	text[chance(3) ? chance(20) : chance(sizeof(text))] = '\0';
	if (f->type == PROTOBUF_C_TYPE_STRING)
		*(char **)at = str_dup(text);
	else if (f->type == PROTOBUF_C_TYPE_MESSAGE)
		*(void **)at = any_message(f->descriptor, depth + 1);
	else if (f->type == PROTOBUF_C_TYPE_BYTES)
		pb_set_bytes(at, text, strlen(text));
	else if (f->type == PROTOBUF_C_TYPE_BOOL)
		*(protobuf_c_boolean *)at = number & 1;
	else
		memcpy(at, &number, pb_field_element_size(f->type));
}

static void *any_message(const ProtobufCMessageDescriptor *d, unsigned depth)
{
	uint8_t *m = mem_alloc(d->sizeof_message);

	protobuf_c_message_init(d, m);
	for (unsigned i = 0; i < d->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &d->fields[i];
		size_t n = chance(4), size = pb_field_element_size(f->type);
		uint8_t *items;

		if (chance(4) == 0 || (f->type == PROTOBUF_C_TYPE_MESSAGE && (depth > 3 || chance(depth + 1))))
			continue;
		if (f->label == PROTOBUF_C_LABEL_REPEATED && n) {
			items = mem_alloc(n * size);
			*(size_t *)(m + f->quantifier_offset) = n;
			memcpy(m + f->offset, &items, sizeof(items));
			while (n-- > 0)
				any_value(f, items + n * size, depth);
		} else if (f->label != PROTOBUF_C_LABEL_REPEATED) {
			if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
				if (*(uint32_t *)(m + f->quantifier_offset))
					continue;
				*(uint32_t *)(m + f->quantifier_offset) = f->id;
			}
			any_value(f, m + f->offset, depth);
		}
	}
	return m;
}

/* Hashes of packed states are compared between releases: each byte counts. */
static void test_protobuf_encoding_matches_protobuf_c_and_omits_unknown_fields(void **state)
{
	const ProtobufCMessageDescriptor *kinds[] = {
		&gantry__cluster_model__descriptor, &gantry__command__descriptor, &gantry__agent_report__descriptor,
		&gantry__agent_goals__descriptor, &gantry__domain_spec__descriptor};

	for (unsigned i = 0; i < 2000; i++) {
		ProtobufCMessage *m = any_message(kinds[i % ARRAY_SIZE(kinds)], 0);
		uint8_t *theirs = mem_alloc(protobuf_c_message_get_packed_size(m));
		size_t len = protobuf_c_message_pack(m, theirs);
		struct buf ours = {0};

		m->n_unknown_fields = 1;
		m->unknown_fields = mem_alloc(sizeof(*m->unknown_fields));
		buf_append(&ours, "before", chance(7));
		pb_pack(m, &ours);
		assert_true(ours.len >= len && ours.len - len < 7);
		assert_memory_equal(ours.data + ours.len - len, theirs, len);
		assert_memory_equal(ours.data, "before", ours.len - len);
		buf_free(&ours);
		free(theirs);
		protobuf_c_message_free_unpacked(m, NULL);
	}
}

static void test_protobuf_repeated_fields_are_edited(void **state)
{
	Gantry__ClusterModel *m = PB_NEW(Gantry__ClusterModel, gantry__cluster_model__init);

	PB_APPEND(m, hosts, host_new("b", 2));
	PB_APPEND(m, hosts, host_new("d", 4));
	PB_INSERT(m, hosts, 0, host_new("a", 1));
	PB_INSERT(m, hosts, 2, host_new("c", 3));
	assert_int_equal(m->n_hosts, 4);
	for (uint32_t i = 0; i < 4; i++)
		assert_int_equal(m->hosts[i]->node_id, i + 1);
	PB_REMOVE(m, hosts, 1);
	assert_int_equal(m->n_hosts, 3);
	assert_int_equal(m->hosts[1]->node_id, 3);
	PB_REMOVE(m, hosts, 2);
	PB_REMOVE(m, hosts, 0);
	PB_REMOVE(m, hosts, 0);
	assert_int_equal(m->n_hosts, 0);
	assert_null(m->hosts);
	pb_u32_append(&m->voters, &m->n_voters, 7);
	pb_u32_append(&m->voters, &m->n_voters, 9);
	assert_int_equal(m->voters[1], 9);
	gantry__cluster_model__free_unpacked(m, NULL);
}

static void test_protobuf_clone_equals_original(void **state)
{
	Gantry__Host *a = host_new("a", 1), *b;
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	b = pb_clone(a);
	assert_ptr_not_equal(a->name, b->name);
	assert_true(pb_equal(a, b));
	b->incarnation++;
	assert_false(pb_equal(a, b));
	assert_false(pb_equal(a, d));
	assert_false(pb_equal(a, NULL));
	assert_true(pb_equal(NULL, NULL));
	gantry__host__free_unpacked(a, NULL);
	gantry__host__free_unpacked(b, NULL);

	/* An empty message packs to no bytes at all. */
	Gantry__Domain *e = pb_clone(d);
	assert_true(pb_equal(d, e));
	gantry__domain__free_unpacked(d, NULL);
	gantry__domain__free_unpacked(e, NULL);
}

static void test_protobuf_clone_covers_every_field_type(void **state)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init), *copy;

	c->time_ms = UINT64_MAX;
	c->body_case = GANTRY__COMMAND__BODY_MIGRATE_START;
	c->migrate_start = PB_NEW(Gantry__CmdMigrateStart, gantry__cmd_migrate_start__init);
	pb_set_bytes(&c->migrate_start->token, "\0\1\2\3", 4);
	copy = pb_clone(c);
	assert_true(pb_equal(c, copy));
	assert_ptr_not_equal(c->migrate_start->token.data, copy->migrate_start->token.data);
	gantry__command__free_unpacked(c, NULL);
	assert_memory_equal(copy->migrate_start->token.data, "\0\1\2\3", 4);
	gantry__command__free_unpacked(copy, NULL);

	Gantry__DomainSpec *s = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init), *t;
	s->rtc_offset_s = -7;
	pb_string_append(&s->cpus, &s->n_cpus, "");
	pb_string_append(&s->cpus, &s->n_cpus, "1-3");
	PB_APPEND(s, disks, PB_NEW(Gantry__Disk, gantry__disk__init));
	pb_set_string(&s->disks[0]->vdev, "xvda");
	t = pb_clone(s);
	gantry__domain_spec__free_unpacked(s, NULL);
	assert_int_equal(t->rtc_offset_s, -7);
	assert_string_equal(t->cpus[0], "");
	assert_string_equal(t->cpus[1], "1-3");
	assert_string_equal(t->disks[0]->vdev, "xvda");
	gantry__domain_spec__free_unpacked(t, NULL);
}

/* Found by the fuzzer: protobuf-c reads field number 0 in a long form and writes it in one that it refuses. */
static void test_unknown_protobuf_fields_are_dropped(void **state)
{
	static const uint8_t strange[] = {0x0a, 0x0c, 0x0a, 4, 'w', 'e', 'b', '1', 0x80, 0x00, 0x0e, 0x98, 0x3f, 0x01};
	Gantry__CmdDomainCreate *c = gantry__cmd_domain_create__unpack(NULL, sizeof(strange), strange), *again;
	struct buf out = {0};

	assert_non_null(c);
	assert_int_equal(c->spec->base.n_unknown_fields, 2);
	pb_pack(c, &out);
	again = gantry__cmd_domain_create__unpack(NULL, out.len, out.data);
	assert_non_null(again);
	assert_int_equal(again->spec->base.n_unknown_fields, 0);
	assert_string_equal(again->spec->name, "web1");
	gantry__cmd_domain_create__free_unpacked(again, NULL);
	again = pb_clone(c);
	assert_int_equal(again->spec->base.n_unknown_fields, 0);
	gantry__cmd_domain_create__free_unpacked(again, NULL);
	gantry__cmd_domain_create__free_unpacked(c, NULL);
	buf_free(&out);
}

static void test_protobuf_pack_appends_to_buffer(void **state)
{
	Gantry__Host *a = host_new("a", 1), *b;
	struct buf out = {0};

	buf_append(&out, "head", 4);
	pb_pack(a, &out);
	assert_memory_equal(out.data, "head", 4);
	b = gantry__host__unpack(NULL, out.len - 4, out.data + 4);
	assert_non_null(b);
	assert_string_equal(b->name, "a");
	gantry__host__free_unpacked(a, NULL);
	gantry__host__free_unpacked(b, NULL);
	buf_free(&out);
}

static void test_buffer_appends_formats_and_consumes(void **state)
{
	struct buf b = {0};

	assert_string_equal(buf_str(&b), "");
	buf_printf(&b, "%s-%d", "abc", 42);
	buf_append(&b, NULL, 0);
	assert_string_equal(buf_str(&b), "abc-42");
	buf_consume(&b, 4);
	assert_string_equal(buf_str(&b), "42");
	buf_consume(&b, 2);
	assert_int_equal(b.len, 0);
	for (unsigned i = 0; i < 10000; i++)
		buf_append(&b, &(uint8_t){(uint8_t)i}, 1);
	assert_int_equal(b.len, 10000);
	assert_int_equal(b.data[9999], 9999 & 0xff);
	buf_free(&b);
	buf_free(&b);
	char *s = str_printf("%05d", 42);
	assert_string_equal(s, "00042");
	free(s);
	assert_null(str_dup(NULL));
}

static void test_error_message_never_ends_with_empty_reason(void **state)
{
	struct err err = {0};

	err_set(&err, EIO, "volume '%s': %s", "web1", "");
	assert_string_equal(err.text, "volume 'web1': no reason was given");
	err_set(&err, EIO, "%s could not be started: %s; another host is tried", "web1", "");
	assert_string_equal(err.text, "web1 could not be started; another host is tried");
	err_set(&err, EIO, "snapshot '%s' is incomplete (%s): delete it", "x", "");
	assert_string_equal(err.text, "snapshot 'x' is incomplete: delete it");
	err.text[0] = '\0';
	err_prefix(&err, -EIO, "pool '%s'", "vms");
	assert_string_equal(err.text, "pool 'vms': no reason was given");
	err_set(&err, EIO, "%s", "");
	assert_string_equal(err.text, "");
}

static void test_error_message_is_formatted_and_prefixed(void **state)
{
	struct err err = {0};
	char big[2 * ERR_TEXT_MAX];

	assert_int_equal(err_set(&err, ENOENT, "volume '%s': no pool", "web1"), -ENOENT);
	assert_int_equal(err_prefix(&err, -ENOENT, "create %d", 3), -ENOENT);
	assert_string_equal(err.text, "create 3: volume 'web1': no pool");
	/* The old text as an argument. */
	err_set(&err, EIO, "<%s>", err.text);
	assert_string_equal(err.text, "<create 3: volume 'web1': no pool>");
	assert_int_equal(err_set(NULL, EIO, "x"), -EIO);
	assert_int_equal(err_prefix(NULL, -EIO, "x"), -EIO);
	memset(big, 'x', sizeof(big));
	big[sizeof(big) - 1] = '\0';
	err_set(&err, EIO, "%s", big);
	assert_int_equal(strlen(err.text), ERR_TEXT_MAX - 1);
	err_prefix(&err, -EIO, "%s", big);
	assert_int_equal(strlen(err.text), ERR_TEXT_MAX - 1);
}

static void test_errno_maps_to_protocol_status(void **state)
{
	struct err err = {0};

	assert_int_equal(err_exit_status(NULL, 0), GANTRY__STATUS__STATUS_OK);
	assert_int_equal(err_exit_status(NULL, -ENOENT), GANTRY__STATUS__STATUS_NO_SUCH);
	assert_int_equal(err_exit_status(NULL, -EEXIST), GANTRY__STATUS__STATUS_EXISTS);
	assert_int_equal(err_exit_status(NULL, -EINVAL), GANTRY__STATUS__STATUS_USAGE);
	assert_int_equal(err_exit_status(NULL, -EPROTO), GANTRY__STATUS__STATUS_BAD_DATA);
	assert_int_equal(err_exit_status(NULL, -EACCES), GANTRY__STATUS__STATUS_PERMISSION);
	assert_int_equal(err_exit_status(NULL, -EAGAIN), GANTRY__STATUS__STATUS_RETRY);
	assert_int_equal(err_exit_status(NULL, -ETIMEDOUT), GANTRY__STATUS__STATUS_TIMEOUT);
	assert_int_equal(err_exit_status(NULL, -ECONNREFUSED), GANTRY__STATUS__STATUS_UNAVAILABLE);
	assert_int_equal(err_exit_status(NULL, -EIO), GANTRY__STATUS__STATUS_FAILED);
	err_set_status(&err, EIO, GANTRY__STATUS__STATUS_NO_QUORUM, "no quorum");
	assert_int_equal(err_exit_status(&err, -EIO), GANTRY__STATUS__STATUS_NO_QUORUM);
	/* A later error does not inherit the status. */
	err_set(&err, ENOENT, "gone");
	assert_int_equal(err_exit_status(&err, -ENOENT), GANTRY__STATUS__STATUS_NO_SUCH);
}

static const ProtobufCFieldDescriptor *field(const char *name)
{
	return protobuf_c_message_descriptor_get_field_by_name(&gantry__domain_spec__descriptor, name);
}

static void test_protobuf_fields_are_compared_and_swapped(void **state)
{
	Gantry__DomainSpec *a = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init), *b;

	pb_set_string(&a->name, "a");
	a->memory_bytes = 1ull << 40;
	pb_string_append(&a->cpus, &a->n_cpus, "0-3");
	PB_APPEND(a, disks, PB_NEW(Gantry__Disk, gantry__disk__init));
	b = pb_clone(a);
	for (unsigned i = 0; i < gantry__domain_spec__descriptor.n_fields; i++)
		assert_true(pb_field_equal(a, b, &gantry__domain_spec__descriptor.fields[i]));
	pb_set_string(&b->name, "b");
	pb_set_string(&b->disks[0]->vdev, "xvda");
	pb_string_append(&b->cpus, &b->n_cpus, "4");
	b->memory_bytes = 7;
	assert_false(pb_field_equal(a, b, field("name")));
	assert_false(pb_field_equal(a, b, field("disks")));
	assert_false(pb_field_equal(a, b, field("cpus")));
	assert_false(pb_field_equal(a, b, field("memory_bytes")));
	assert_true(pb_field_equal(a, b, field("vcpus")));
	pb_field_swap(a, b, field("cpus"));
	pb_field_swap(a, b, field("memory_bytes"));
	pb_field_swap(a, b, field("disks"));
	assert_int_equal(a->n_cpus, 2);
	assert_int_equal(b->n_cpus, 1);
	assert_int_equal(a->memory_bytes, 7);
	assert_string_equal(a->disks[0]->vdev, "xvda");
	assert_string_equal(a->name, "a");
	gantry__domain_spec__free_unpacked(a, NULL);
	gantry__domain_spec__free_unpacked(b, NULL);
}

/* A saved domain may be edited so, and its memory still fits. */
static void test_metadata_edits_keep_saved_domain_compatible_but_hardware_edits_do_not(void **state)
{
	Gantry__DomainSpec *saved = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init), *now;

	pb_set_string(&saved->name, "old");
	saved->memory_bytes = 7;
	now = pb_clone(saved);
	pb_set_string(&now->name, "new");
	now->autostart = now->nomigrate = true;
	now->on_host_stop = GANTRY__HOST_STOP__HOST_STOP_SAVE;
	PB_APPEND(saved, nics, PB_NEW(Gantry__Nic, gantry__nic__init));
	PB_APPEND(now, nics, PB_NEW(Gantry__Nic, gantry__nic__init));
	pb_set_string(&now->nics[0]->ip, "10.0.0.5");
	now->nics[0]->rate_interval_us = now->nics[0]->rate_bytes_per_interval = 1;
	next_spec_copy_metadata(saved, now);
	assert_true(pb_equal(saved, now));
	pb_set_string(&now->nics[0]->bridge, "br1");
	next_spec_copy_metadata(saved, now);
	assert_false(pb_equal(saved, now));
	pb_set_string(&now->nics[0]->bridge, NULL);
	now->memory_bytes = 8;
	next_spec_copy_metadata(saved, now);
	assert_false(pb_equal(saved, now));
	gantry__domain_spec__free_unpacked(saved, NULL);
	gantry__domain_spec__free_unpacked(now, NULL);
}

/* Words that stand for something secret in a field's name. */
static bool sounds_secret(const ProtobufCMessage *m, const char *name)
{
	if (m->descriptor == &gantry__actor__descriptor) /* has only the name of a token */
		return false;
	return strstr(name, "password") || strstr(name, "passwd") || strstr(name, "token") || strstr(name, "secret");
}

/* Fills every text and byte field, also of what is inside: a new field that sounds secret is in it by itself. */
static void fill(ProtobufCMessage *m)
{
	for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
		uint8_t *at = (uint8_t *)m + f->offset;
		ProtobufCMessage *inner;

		if (f->type == PROTOBUF_C_TYPE_BOOL && f->label != PROTOBUF_C_LABEL_REPEATED)
			*(protobuf_c_boolean *)at = true;
		if (f->type == PROTOBUF_C_TYPE_STRING && f->label != PROTOBUF_C_LABEL_REPEATED)
			pb_set_string((char **)(void *)at, sounds_secret(m, f->name) ? "hunter2" : "plain");
		if (f->type == PROTOBUF_C_TYPE_BYTES)
			pb_set_bytes((ProtobufCBinaryData *)(void *)at,
				     sounds_secret(m, f->name) ? "hunter2" : "no word", 8);
		if (f->type != PROTOBUF_C_TYPE_MESSAGE)
			continue;
		inner = mem_alloc(((const ProtobufCMessageDescriptor *)f->descriptor)->sizeof_message);
		protobuf_c_message_init(f->descriptor, inner);
		fill(inner);
		if (f->label == PROTOBUF_C_LABEL_REPEATED)
			pb_array_insert(at, (size_t *)(void *)((uint8_t *)m + f->quantifier_offset), 0, inner);
		else
			memcpy(at, &inner, sizeof(inner));
	}
}

static void test_redaction_removes_all_secrets_from_state(void **state)
{
	Gantry__ClusterModel *m = PB_NEW(Gantry__ClusterModel, gantry__cluster_model__init);
	struct buf packed = {0};

	fill(&m->base);
	assert_true(secrets_present_in_message(m));
	assert_string_equal(m->domains[0]->next_spec->displays[0]->vnc_password, "hunter2");
	pb_set_string(&m->hosts[0]->fence[0]->params[0]->value, "hunter2");
	secrets_redact(m);
	assert_false(secrets_present_in_message(m));
	pb_pack(m, &packed);
	assert_null(memmem(packed.data, packed.len, "hunter2", 7));
	/* All else stays, and what a fence agent does not call secret too. */
	assert_string_equal(m->domains[0]->next_spec->displays[0]->keymap, "plain");
	m->hosts[0]->fence[0]->params[0]->secret = false;
	pb_set_string(&m->hosts[0]->fence[0]->params[0]->value, "10.0.0.9");
	secrets_redact(m);
	assert_string_equal(m->hosts[0]->fence[0]->params[0]->value, "10.0.0.9");
	buf_free(&packed);
	gantry__cluster_model__free_unpacked(m, NULL);
}

static void test_every_field_marked_secret_is_redacted(void **state)
{
	size_t n = 0;

	for (const struct secret_field *s = secret_fields; s->of; s++, n++) {
		const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field_by_name(s->of, s->field);
		ProtobufCMessage *m = mem_alloc(s->of->sizeof_message);
		uint8_t *at = (uint8_t *)m + f->offset;
		struct buf packed = {0};

		protobuf_c_message_init(s->of, m);
		assert_false(secrets_present_in_message(m));
		fill(m);
		if (f->type == PROTOBUF_C_TYPE_BYTES)
			pb_set_bytes((ProtobufCBinaryData *)(void *)at, "hunter2", 7);
		else if (f->label == PROTOBUF_C_LABEL_REPEATED)
			pb_string_append((void *)at, (void *)((uint8_t *)m + f->quantifier_offset), "hunter2");
		else
			pb_set_string((char **)(void *)at, "hunter2");
		assert_true(secrets_present_in_message(m));
		secrets_redact(m);
		pb_pack(m, &packed);
		if (memmem(packed.data, packed.len, "hunter2", 7))
			fail_msg("%s.%s is still there", s->of->name, s->field);
		buf_free(&packed);
		protobuf_c_message_free_unpacked(m, NULL);
	}
	assert_true(n >= 12);
}

static bool is_marked(const ProtobufCMessageDescriptor *of, const char *field)
{
	for (const struct secret_field *s = secret_fields; s->of; s++)
		if (s->of == of && strcmp(s->field, field) == 0)
			return true;
	/* It names a domain. */
	return of == &gantry__ctl_model_request__descriptor && strcmp(field, "secrets_of") == 0;
}

static void check_marks(const ProtobufCMessageDescriptor *of, unsigned depth)
{
	static const char *const names[] = {"password", "passwd", "secret", "private"};

	if (depth > 100)
		fail_msg("%s contains itself: the schemas must bound the depth of a message", of->name);
	for (unsigned i = 0; i < of->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &of->fields[i];

		if (f->type == PROTOBUF_C_TYPE_MESSAGE)
			check_marks(f->descriptor, depth + 1);
		if (f->type != PROTOBUF_C_TYPE_STRING && f->type != PROTOBUF_C_TYPE_BYTES)
			continue;
		for (size_t k = 0; k < sizeof(names) / sizeof(names[0]); k++)
			if (strstr(f->name, names[k]) && !is_marked(of, f->name))
				fail_msg("%s.%s sounds secret: put \"// [secret]\" behind it in its .proto file",
					 of->name, f->name);
	}
}

static void test_fields_with_secret_like_names_are_marked_secret(void **state)
{
	check_marks(&gantry__ctl_message__descriptor, 0);
	check_marks(&gantry__agent_message__descriptor, 0);
	check_marks(&gantry__cluster_model__descriptor, 0);
}

/* In each place where a message can have one: alone, in a list, in a message below, and in the chosen one of several.
 */
static void test_message_with_invalid_utf8_is_rejected(void **state)
{
	static const struct {
		const char *text;
		bool good;
	} rows[] = {
		{"", true},
		{"web1 \xc3\xa4 \xe2\x82\xac \xf0\x9f\x90\x84", true},
		{"\xff\xfe", false},
		{"cut \xe2\x82", false},
		{"\xc0\xaf", false},	     /* longer than needed */
		{"\xed\xa0\x80", false},     /* half of a pair */
		{"\xf4\x90\x80\x80", false}, /* beyond the last one */
		{"\x80", false},
	};
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init), *read;
	Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	Gantry__CmdDomainCreate *create = PB_NEW(Gantry__CmdDomainCreate, gantry__cmd_domain_create__init);

	m->body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	m->propose = PB_NEW(Gantry__CtlPropose, gantry__ctl_propose__init);
	m->propose->command = PB_NEW(Gantry__Command, gantry__command__init);
	m->propose->command->body_case = GANTRY__COMMAND__BODY_DOMAIN_CREATE;
	m->propose->command->domain_create = create;
	create->spec = spec;
	PB_APPEND(spec, nics, PB_NEW(Gantry__Nic, gantry__nic__init));
	pb_string_append(&spec->cpus, &spec->n_cpus, "");
	for (size_t i = 0; i < 3 * ARRAY_SIZE(rows); i++) {
		char **places[] = {&create->host, &spec->cpus[0], &spec->nics[0]->mac}, **at = places[i % 3];
		struct buf packed = {0};

		if (i % 3 == 1)
			str_set(at, rows[i / 3].text);
		else
			pb_set_string(at, rows[i / 3].text);
		pb_pack(m, &packed);
		read = pb_unpack(&gantry__ctl_message__descriptor, packed.len, packed.data);
		assert_int_equal(read != NULL, rows[i / 3].good);
		if (read)
			gantry__ctl_message__free_unpacked(read, NULL);
		if (i % 3 == 1)
			str_set(at, "");
		else
			pb_set_string(at, "");
		buf_free(&packed);
	}
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void test_truncated_error_stays_valid_utf8(void **state)
{
	struct err err;
	Gantry__AgentError error = GANTRY__AGENT_ERROR__INIT;

	for (int before = 0; before < 4; before++) {
		struct buf text = {0};

		buf_printf(&text, "%.*s", before, "xxx");
		while (text.len < 2 * ERR_TEXT_MAX)
			buf_printf(&text, "\xe2\x82\xac");
		err_set(&err, EINVAL, "%s", buf_str(&text));
		error.text = err.text;
		assert_true(pb_strings_are_utf8(&error));
		assert_in_range(strlen(err.text), ERR_TEXT_MAX - 4, ERR_TEXT_MAX - 1);
		buf_free(&text);
	}
}

static bool unpacks_with_empty_clones(size_t n)
{
	struct buf packed = {0};
	Gantry__CmdDomainClone *read;

	for (size_t i = 0; i < n; i++)
		buf_append(&packed, "\x12\x00", 2);
	read = pb_unpack(&gantry__cmd_domain_clone__descriptor, packed.len, packed.data);
	buf_free(&packed);
	if (!read)
		return false;
	gantry__cmd_domain_clone__free_unpacked(read, NULL);
	return true;
}

static void test_protobuf_decoding_limits_memory_amplification(void **state)
{
	assert_true(unpacks_with_empty_clones(LIMIT_DOMAINS));
	assert_false(unpacks_with_empty_clones(8 * LIMIT_DOMAINS));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_protobuf_string_and_bytes_fields_are_set),
		cmocka_unit_test(test_protobuf_decoding_limits_memory_amplification),
		cmocka_unit_test(test_protobuf_encoding_matches_protobuf_c_and_omits_unknown_fields),
		cmocka_unit_test(test_protobuf_repeated_fields_are_edited),
		cmocka_unit_test(test_protobuf_clone_equals_original),
		cmocka_unit_test(test_protobuf_fields_are_compared_and_swapped),
		cmocka_unit_test(test_metadata_edits_keep_saved_domain_compatible_but_hardware_edits_do_not),
		cmocka_unit_test(test_protobuf_clone_covers_every_field_type),
		cmocka_unit_test(test_unknown_protobuf_fields_are_dropped),
		cmocka_unit_test(test_protobuf_pack_appends_to_buffer),
		cmocka_unit_test(test_redaction_removes_all_secrets_from_state),
		cmocka_unit_test(test_every_field_marked_secret_is_redacted),
		cmocka_unit_test(test_fields_with_secret_like_names_are_marked_secret),
		cmocka_unit_test(test_buffer_appends_formats_and_consumes),
		cmocka_unit_test(test_error_message_never_ends_with_empty_reason),
		cmocka_unit_test(test_error_message_is_formatted_and_prefixed),
		cmocka_unit_test(test_message_with_invalid_utf8_is_rejected),
		cmocka_unit_test(test_truncated_error_stays_valid_utf8),
		cmocka_unit_test(test_errno_maps_to_protocol_status),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
