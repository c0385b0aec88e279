#include "clusterctl/import/takeover/takeover_record.h"

#include <errno.h>
#include <string.h>
#include <openssl/sha.h>

#include "lib/view/view_find.h"
#include "lib/cluster/volume_name.h"
#include "lib/base/cleanup.h"
#include "lib/base/key_value.h"
#include "lib/base/uuid.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/spec.h"

#define VERSION 1
#define DIGEST_BYTES 16

static const char *const stages[] = {"", "arriving", "starting", "done", "leaving", "leaving-stopped"};

static const char *domain_label_value(const Gantry__Domain *d, const char *key)
{
	return (d ? key_value_find(d->labels, d->n_labels, key) : NULL) ?: "";
}

enum takeover_stage takeover_stage_of_domain(const Gantry__Domain *d)
{
	for (size_t i = 0; i < ARRAY_SIZE(stages); i++)
		if (strcmp(domain_label_value(d, TAKEOVER_LABEL), stages[i]) == 0)
			return (enum takeover_stage)i;
	return STAGE_NONE;
}

const char *takeover_stage_to_string(enum takeover_stage stage)
{
	return stages[stage];
}

bool takeover_is_placeholder_domain(const Gantry__Domain *d)
{
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (!d->spec->disks[i]->empty)
			return false;
	return d->spec->isolated && source_str_has_prefix(d->spec->notes, TAKEOVER_NOTES);
}

const Gantry__Domain *takeover_find_rehearsal_domain(const Gantry__CtlModel *model, const struct machine *m)
{
	_cleanup_free_ char *name = str_printf("%s" TAKEOVER_REHEARSAL, machine_domain_name(m));
	const Gantry__Domain *d = view_find_domain(model, name);

	return d && d->spec->isolated && source_str_has_prefix(d->spec->notes, TAKEOVER_REHEARSAL_NOTES) ? d : NULL;
}

/* Owner: caller. */
static char *short_sha256_hex(const char *text)
{
	uint8_t sum[SHA256_DIGEST_LENGTH];
	struct buf digits = {0};

	SHA256((const uint8_t *)text, strlen(text), sum);
	for (size_t i = 0; i < DIGEST_BYTES; i++)
		buf_printf(&digits, "%02x", sum[i]);
	return source_buf_to_string(&digits);
}

static char *takeover_record_path(const struct source *s, const char *uuid)
{
	return str_printf("%s/%s.json", s->kind->records, uuid);
}

int takeover_record_write(struct source *s, const Gantry__CtlModel *model, struct machine *m)
{
	json_auto_t *record =
		json_pack("{s:i, s:s, s:s, s:s, s:b, s:s, s:O, s:O, s:O, s:o}", "version", VERSION, "cluster",
			  model->model->cluster_uuid, "id", m->id, "place", m->place, "running", m->running, "config",
			  m->config, "facts", m->facts, "disks", m->disks, "networks", m->networks, "spec",
			  pbjson_from_message(&m->spec->base, false));
	_cleanup_free_ char *text = json_dumps(record, JSON_INDENT(1)), *path = takeover_record_path(s, m->spec->uuid);

	if (!text || strlen(text) > LIMIT_XLCFG_BYTES)
		return err_set_status(s->err, EFBIG, STATUS(BAD_DATA), "its configuration is too large");
	int rc = source_ssh_command(s, ARGV("mkdir", "-p", s->kind->records), NULL);
	if (rc == 0)
		rc = source_write_remote_file(s, m, path, text);
	if (rc == 0)
		m->record = short_sha256_hex(text);
	return rc;
}

int takeover_record_delete(struct source *s, const char *uuid)
{
	_cleanup_free_ char *path = takeover_record_path(s, uuid);

	return source_ssh_command(s, ARGV("rm", "-f", path), NULL);
}

static void replace_json_ref(json_t **field, const json_t *record, const char *key)
{
	json_decref(*field);
	*field = json_incref(json_object_get(record, key));
}

/* Takes spec over. */
static void apply_takeover_record(struct machine *m, const json_t *record, Gantry__DomainSpec *spec)
{
	if (m->spec)
		gantry__domain_spec__free_unpacked(m->spec, NULL);
	m->spec = spec;
	m->running = json_is_true(json_object_get(record, "running"));
	if (m->place[0] == '\0')
		str_set(&m->place, source_json_get_string(record, "place"));
	str_set(&m->config, source_json_get_string(record, "config"));
	replace_json_ref(&m->facts, record, "facts");
	replace_json_ref(&m->disks, record, "disks");
	replace_json_ref(&m->networks, record, "networks");
	xlcfg_warnings_free(&m->losses);
	xlcfg_warnings_free(&m->obstacles);
}

static void check_takeover_record(struct machine *m, const json_t *record, const Gantry__CtlModel *model)
{
	const Gantry__Domain *d = view_find_domain(model, m->spec->uuid);
	enum takeover_stage stage = takeover_stage_of_domain(d);

	if (strcmp(source_json_get_string(record, "cluster"), model->model->cluster_uuid) != 0)
		machine_block_takeover(m, "another cluster has taken it over (%s)",
				       source_json_get_string(record, "cluster"));
	else if (d && (stage == STAGE_NONE || strcmp(domain_label_value(d, TAKEOVER_RECORD_LABEL), m->record) != 0))
		machine_block_takeover(
			m,
			"its record at the source or the labels of domain '%s' were changed: if you trust the "
			"record, set the labels " TAKEOVER_LABEL "=done and " TAKEOVER_RECORD_LABEL "=%s",
			d->spec->name, m->record);
	else if (!m->held && stage < STAGE_LEAVING)
		machine_block_takeover(m, "the source has a machine '%s' again: remove that one first", m->id);
}

/* Returns the specification if the record has everything, else NULL. Owner: caller. */
static Gantry__DomainSpec *spec_from_takeover_record(const json_t *record)
{
	const json_t *disks = json_object_get(record, "disks");
	ProtobufCMessage *spec = NULL;
	bool whole = json_integer_value(json_object_get(record, "version")) == VERSION && json_is_array(disks) &&
		     json_array_size(disks) <= LIMIT_DOMAIN_DISKS && json_is_object(json_object_get(record, "facts")) &&
		     json_is_object(json_object_get(record, "networks")) &&
		     json_is_object(json_object_get(record, "spec"));

	for (size_t i = 0; i < json_array_size(disks); i++)
		whole = whole && volume_name_is_valid(source_json_get_string(json_array_get(disks, i), "volume"));
	if (!whole ||
	    pbjson_to_message(json_object_get(record, "spec"), &gantry__domain_spec__descriptor, &spec, NULL) < 0)
		return NULL;
	if (uuid_is_valid(((Gantry__DomainSpec *)spec)->uuid) && spec_check((Gantry__DomainSpec *)spec, NULL) == 0)
		return (Gantry__DomainSpec *)spec;
	protobuf_c_message_free_unpacked(spec, NULL);
	return NULL;
}

/* Returns whether the domain is the empty one of an attempt with this record, and not that of another takeover. */
static bool is_placeholder_of_takeover(const Gantry__Domain *d, const char *digest)
{
	enum takeover_stage stage = takeover_stage_of_domain(d);

	return takeover_is_placeholder_domain(d) && stage < STAGE_LEAVING &&
	       (stage == STAGE_NONE || strcmp(domain_label_value(d, TAKEOVER_RECORD_LABEL), digest) == 0);
}

static int read_takeover_record(struct source *s, const Gantry__CtlModel *model, const char *path)
{
	_cleanup_free_ char *text = NULL;
	int rc = source_ssh_command(s, ARGV("cat", "--", path), &text);

	if (rc < 0)
		return rc;
	json_auto_t *record = json_loads(text, 0, NULL);
	Gantry__DomainSpec *spec = spec_from_takeover_record(record);
	if (!spec)
		return err_set_status(s->err, EINVAL, STATUS(BAD_DATA),
				      "a record in %s at the source is damaged, or of a newer release",
				      s->kind->records);
	const Gantry__Domain *d = view_find_domain(model, spec->uuid);
	struct machine *m = source_find_takeover_vm(s, source_json_get_string(record, "id"));
	_cleanup_free_ char *digest = short_sha256_hex(text);
	bool unused = m && !m->held && (!d || is_placeholder_of_takeover(d, digest));
	if (unused)
		str_set(&m->old_uuid, spec->uuid);
	else if (!m && (rc = source_add_takeover_vm(s, source_json_get_string(record, "id"), "", &m)) == 0)
		m->held = true;
	if (unused || rc < 0) {
		gantry__domain_spec__free_unpacked(spec, NULL);
		return rc;
	}
	apply_takeover_record(m, record, spec);
	str_set(&m->record, digest);
	check_takeover_record(m, record, model);
	return 0;
}

int takeover_records_read(struct source *s, const Gantry__CtlModel *model)
{
	_cleanup_free_ char *paths = NULL;
	bool any;
	int rc = source_has_remote_file(s, s->kind->records, &any);

	if (rc == 0 && any)
		rc = source_ssh_command(s, ARGV("find", s->kind->records, "-name", "*.json"), &paths);
	FOR_LINES (path, paths)
		if (rc == 0 && path[0] != '\0')
			rc = read_takeover_record(s, model, path);
	return rc;
}
