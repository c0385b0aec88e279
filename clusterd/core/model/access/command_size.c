#include "clusterd/core/model/access/command_size.h"

#include <errno.h>
#include <string.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/model_commands.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define COMMAND_LABELS (16 * LIMIT_LABELS)
#define REPORT_BYTES LIMIT_DATA_BYTES	/* of each text, and of most reports */
#define REPORT_ITEMS LIMIT_HOST_DEVICES /* of each list: handlers compare each item with all others */

/* A command may also remove labels ("KEY="), and release 1.0 has stored any number of them, also in backups. */
static int check_labels(const ProtobufCMessage *m, const char *const *labels, size_t n, const char *what,
			struct err *err)
{
	size_t set = 0;

	for (size_t i = 0; i < n; i++)
		set += strcspn(labels[i], "=") + 1 < strlen(labels[i]);
	if (n > COMMAND_LABELS || (set > LIMIT_LABELS && m->descriptor != &gantry__cmd_backup_restore__descriptor))
		return err_set(err, E2BIG, "%s: %zu labels are too many; a domain or host can have %d", what, n,
			       LIMIT_LABELS);
	return 0;
}

/* Adds the size of the specifications in the message to *spec_bytes. The model checks their texts, and those of
 * notification targets, with limits of their own. */
static int check_fields(const ProtobufCMessage *m, const char *what, size_t *spec_bytes, struct err *err)
{
	int rc = 0;

	if (m->descriptor == &gantry__notify_target__descriptor)
		return 0;
	if (m->descriptor == &gantry__domain_spec__descriptor) {
		size_t bytes = protobuf_c_message_get_packed_size(m);

		*spec_bytes += bytes;
		if (bytes > LIMIT_SPEC_BYTES)
			return err_set(err, E2BIG, "%s: its specification has %zu bytes, the limit is %u", what, bytes,
				       LIMIT_SPEC_BYTES);
		return 0;
	}
	for (unsigned i = 0; !rc && i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
		size_t n;
		const void *const *items = pb_field_values(m, f, &n);

		if (f->type == PROTOBUF_C_TYPE_STRING && strcmp(f->name, "labels") == 0)
			rc = check_labels(m, (const char *const *)items, n, what, err);
		for (size_t k = 0; !rc && k < n; k++) {
			if (f->type == PROTOBUF_C_TYPE_MESSAGE && items[k])
				rc = check_fields(items[k], what, spec_bytes, err);
			else if (f->type == PROTOBUF_C_TYPE_STRING && strlen(items[k]) > LIMIT_PATH_CHARS)
				rc = err_set(err, E2BIG, "%s: '%s' has more than %d characters", what, f->name,
					     LIMIT_PATH_CHARS);
		}
	}
	return rc;
}

int command_size_check(const Gantry__Command *command, struct err *err)
{
	const char *what = command_description(command);
	struct access_object on = {0};
	enum right right = access_right_for_command(command, &on);
	size_t limit = LIMIT_COMMAND_BYTES, bytes;
	int rc = check_fields(&command->base, what, &limit, err);

	/* Commands of administrators can list all hosts or rules. The log has a limit of its own. */
	if (rc < 0 || right == RIGHT_CLUSTER || right == RIGHT_HOSTS || right == RIGHT_ACCESS || on.of_cluster)
		return rc;
	if (on.n_volumes <= LIMIT_DOMAIN_DISKS)
		limit += on.n_volumes * LIMIT_COMMAND_VOLUME_BYTES;
	if (command->body_case == GANTRY__COMMAND__BODY_DOMAIN_CLONE && on.n_specs <= LIMIT_CLONES)
		limit += on.n_specs * LIMIT_COMMAND_CLONE_BYTES;
	bytes = gantry__command__get_packed_size(command);
	if (bytes > limit)
		return err_set(err, E2BIG, "%s: the request has %zu bytes, the limit is %zu; shorten its lists", what,
			       bytes, limit);
	return 0;
}

static bool do_report_fields_fit(const ProtobufCMessage *m)
{
	bool fit = true;

	for (unsigned i = 0; fit && m && i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
		size_t n;
		const void *items = pb_field_values(m, f, &n);

		fit = n <= REPORT_ITEMS;
		for (size_t k = 0; fit && k < n; k++) {
			if (f->type == PROTOBUF_C_TYPE_MESSAGE)
				fit = do_report_fields_fit(((ProtobufCMessage *const *)items)[k]);
			else if (f->type == PROTOBUF_C_TYPE_STRING)
				fit = strlen(((char *const *)items)[k]) <= REPORT_BYTES;
			else if (f->type == PROTOBUF_C_TYPE_BYTES)
				fit = ((const ProtobufCBinaryData *)items)[k].len <= REPORT_BYTES;
		}
	}
	return fit;
}

bool command_size_fits_report(const Gantry__Command *command)
{
	/* The state has only the last one of these, or their handlers have limits. So has the log. */
	bool may_be_long = command->body_case == GANTRY__COMMAND__BODY_HOST_INFO ||
			   command->body_case == GANTRY__COMMAND__BODY_HOST_CERTIFICATES ||
			   command->body_case == GANTRY__COMMAND__BODY_XENSTORE_DATA_REPORT;

	return do_report_fields_fit(&command->base) &&
	       (may_be_long || gantry__command__get_packed_size(command) <= REPORT_BYTES);
}
