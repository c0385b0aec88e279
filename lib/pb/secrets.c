#include "lib/pb/secrets.h"

#include <string.h>

#include "lib/base/credential.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"

static bool is_secret_field(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
	if (m->descriptor == &gantry__fence_param__descriptor && !((const Gantry__FenceParam *)m)->secret)
		return false;
	/* Not a hash, but the information that PAM checks the password. */
	if (m->descriptor == &gantry__user__descriptor &&
	    strcmp(((const Gantry__User *)m)->password_hash, CREDENTIAL_BY_PAM) == 0)
		return false;
	for (const struct secret_field *s = secret_fields; s->of; s++)
		if (s->of == m->descriptor && strcmp(s->field, f->name) == 0)
			return true;
	return false;
}

/* Clears the field if hide is set. Returns whether it had a value. */
static bool detect_or_clear_secret_field(void *field, ProtobufCType type, bool hide)
{
	ProtobufCBinaryData *bytes = field;
	char **text = field;
	bool full = type == PROTOBUF_C_TYPE_BYTES ? bytes->len > 0 : (*text)[0] != '\0';

	if (full && hide && type == PROTOBUF_C_TYPE_BYTES)
		pb_set_bytes(bytes, NULL, 0);
	else if (full && hide)
		pb_set_string(text, NULL);
	return full;
}

static bool find_or_redact_secrets(ProtobufCMessage *m, bool hide);

/* Handles messages in a field, one or several. */
static bool find_or_redact_nested_secrets(uint8_t *base, const ProtobufCFieldDescriptor *f, bool hide)
{
	bool found = false;
	void *at;

	memcpy(&at, base + f->offset, sizeof(at));
	if (f->label != PROTOBUF_C_LABEL_REPEATED)
		return at && find_or_redact_secrets(at, hide);
	for (size_t i = 0; i < *(const size_t *)(base + f->quantifier_offset) && (hide || !found); i++)
		found |= find_or_redact_secrets(((ProtobufCMessage **)at)[i], hide);
	return found;
}

/* The recursion ends, because no message type contains itself. */
static bool find_or_redact_secrets(ProtobufCMessage *m, bool hide)
{
	uint8_t *base = (uint8_t *)m;
	bool found = false;

	for (unsigned i = 0; i < m->descriptor->n_fields && (hide || !found); i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];

		if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) &&
		    *(const uint32_t *)(base + f->quantifier_offset) != f->id)
			continue;
		if (f->type == PROTOBUF_C_TYPE_MESSAGE)
			found |= find_or_redact_nested_secrets(base, f, hide);
		else if (is_secret_field(m, f))
			found |= detect_or_clear_secret_field(base + f->offset, f->type, hide);
	}
	return found;
}

bool secrets_present_in_message(const void *message)
{
	return find_or_redact_secrets((ProtobufCMessage *)message, false);
}

void secrets_redact(void *message)
{
	find_or_redact_secrets(message, true);
}
