#include "lib/pb/secrets.h"

#include <string.h>

#include "lib/base/credential.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"

static bool is_secret_field(const ProtobufCMessage *m, const struct secret_field *marks, const char *name)
{
	if (m->descriptor == &gantry__fence_param__descriptor && !((const Gantry__FenceParam *)m)->secret)
		return false;
	/* Not a hash, but the information that PAM checks the password. */
	if (m->descriptor == &gantry__user__descriptor &&
	    strcmp(((const Gantry__User *)m)->password_hash, CREDENTIAL_BY_PAM) == 0)
		return false;
	for (; marks->of == m->descriptor; marks++)
		if (strcmp(marks->field, name) == 0)
			return true;
	return false;
}

static size_t visit_secret(struct secret *s, secret_visitor visit, void *data)
{
	if (s->field->type == PROTOBUF_C_TYPE_BYTES)
		s->value = *(ProtobufCBinaryData *)s->slot;
	else
		s->value = (ProtobufCBinaryData){.data = *(uint8_t **)s->slot, .len = strlen(*(char **)s->slot ?: "")};
	if (s->value.len && visit)
		visit(s, data);
	return s->value.len > 0;
}

/* The recursion ends, because no message type contains itself. */
size_t secrets_for_each(const void *message, secret_visitor visit, void *data)
{
	const ProtobufCMessage *m = message;
	const struct secret_field *marks = secret_fields;
	size_t found = 0;

	while (marks->of && marks->of != m->descriptor)
		marks++;
	for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
		bool nested = f->type == PROTOBUF_C_TYPE_MESSAGE;
		size_t n;

		if (!nested && !is_secret_field(m, marks, f->name))
			continue;
		for (char *slot = (char *)pb_field_values(m, f, &n); n--; slot += pb_field_element_size(f->type))
			if (!nested)
				found += visit_secret(&(struct secret){.of = m->descriptor, .field = f, .slot = slot},
						      visit, data);
			else if (*(void **)slot)
				found += secrets_for_each(*(void **)slot, visit, data);
	}
	return found;
}

bool secrets_present_in_message(const void *message)
{
	return secrets_for_each(message, NULL, NULL) > 0;
}

static void clear_secret(const struct secret *s, void *data)
{
	if (s->field->type == PROTOBUF_C_TYPE_BYTES)
		pb_set_bytes(s->slot, NULL, 0);
	else if (s->field->label == PROTOBUF_C_LABEL_REPEATED) /* protobuf-c frees each element, even an empty one */
		memset(s->value.data, 0, s->value.len);
	else
		pb_set_string(s->slot, NULL);
}

void secrets_redact(void *message)
{
	secrets_for_each(message, clear_secret, NULL);
}
