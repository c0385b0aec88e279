#include "lib/pb/level_marks.h"

#include "lib/pb/pb.h"

static uint32_t raise_to_mark(const struct level_mark *marks, const void *of, int number, uint32_t level)
{
	for (; marks->of; marks++)
		if (marks->of == of && marks->number == number && marks->level > level)
			level = marks->level;
	return level;
}

/* Returns whether this value of the field is part of the packed message. */
static bool is_encoded(const ProtobufCFieldDescriptor *f, const void *value)
{
	if (f->label == PROTOBUF_C_LABEL_REPEATED || f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
		return true;
	if (f->type == PROTOBUF_C_TYPE_STRING)
		return *(char *const *)value && **(char *const *)value;
	if (f->type == PROTOBUF_C_TYPE_BYTES)
		return ((const ProtobufCBinaryData *)value)->len > 0;
	return !mem_is_zero(value, pb_field_element_size(f->type));
}

uint32_t level_marks_highest(const struct level_mark *marks, const void *message, uint32_t least)
{
	const ProtobufCMessage *m = message;

	for (unsigned i = 0; m && marks->of && i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
		size_t n;

		for (const char *value = pb_field_values(m, f, &n); n--; value += pb_field_element_size(f->type)) {
			if (!is_encoded(f, value))
				continue;
			least = raise_to_mark(marks, m->descriptor, (int)f->id, least);
			if (f->type == PROTOBUF_C_TYPE_ENUM)
				least = raise_to_mark(marks, f->descriptor, *(const int *)value, least);
			else if (f->type == PROTOBUF_C_TYPE_MESSAGE)
				least = level_marks_highest(marks, *(void *const *)value, least);
		}
	}
	return least;
}
