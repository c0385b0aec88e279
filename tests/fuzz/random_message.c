#include "tests/fuzz/random_message.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define DEPTH_MAX 6
#define COMMON_ENTRIES 6

size_t choose(struct choices *c, size_t limit)
{
	size_t value = c->at < c->size ? c->data[c->at++] : 0;

	if (limit > 256)
		value = value << 8 | (c->at < c->size ? c->data[c->at++] : 0);
	return value % limit;
}

/* What would mean something to those behind the model, and texts around each limit. */
static char *random_text(struct choices *c)
{
	static const char *const odd[] = {"",	" ",	"-x",	    "../x", "a,b=c", "x}\n#",
					  "\"", "%s%n", "\xff\xfe", "\t",   "0",     "18446744073709551616",
					  "::1"};
	static const size_t lengths[] = {1,
					 15,
					 16,
					 63,
					 64,
					 LIMIT_NAME_CHARS,
					 LIMIT_NAME_CHARS + 1,
					 LIMIT_PATH_CHARS,
					 5000,
					 70000,
					 LIMIT_SPEC_BYTES};
	size_t kind = choose(c, 8), len;
	char *text;

	/* The first ones are those that others may have, too. */
	if (kind < 6)
		return str_dup(c->dictionary[choose(
			c, kind < 3 && c->n_dictionary > COMMON_ENTRIES ? COMMON_ENTRIES : c->n_dictionary)]);
	if (kind < 7)
		return str_dup(odd[choose(c, ARRAY_SIZE(odd))]);
	len = lengths[choose(c, ARRAY_SIZE(lengths))];
	text = mem_alloc(len + 1);
	memset(text, 'a' + (int)choose(c, 26), len);
	return text;
}

static uint64_t random_number(struct choices *c)
{
	static const uint64_t numbers[] = {0,	  1,	 2,	  3,	      5,	  100,
					   65535, 65536, 1 << 30, 1ull << 31, 1ull << 40, UINT64_MAX};

	return numbers[choose(c, ARRAY_SIZE(numbers))];
}

static void set_value(struct choices *c, const ProtobufCFieldDescriptor *f, void *at, size_t often, int depth);

static ProtobufCMessage *message_new(const ProtobufCMessageDescriptor *kind)
{
	ProtobufCMessage *message = mem_alloc(kind->sizeof_message);

	protobuf_c_message_init(kind, message);
	return message;
}

/* A oneof has one value only: whoever comes second is left out. */
static void set_field(struct choices *c, ProtobufCMessage *message, const ProtobufCFieldDescriptor *f, size_t often,
		      int depth)
{
	char *base = (char *)message;
	size_t n, size = pb_field_element_size(f->type);
	uint32_t *oneof;

	if (f->label == PROTOBUF_C_LABEL_REPEATED) {
		n = choose(c, 4);
		if (!n || *(size_t *)(base + f->quantifier_offset) > 0)
			return;
		char *items = mem_alloc(n * size);

		for (size_t i = 0; i < n; i++)
			set_value(c, f, items + i * size, often, depth);
		*(char **)(base + f->offset) = items;
		*(size_t *)(base + f->quantifier_offset) = n;
		return;
	}
	if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
		oneof = (uint32_t *)(base + f->quantifier_offset);
		if (*oneof)
			return;
		*oneof = f->id;
	}
	set_value(c, f, base + f->offset, often, depth);
}

static void set_fields(struct choices *c, ProtobufCMessage *message, size_t often, int depth)
{
	for (unsigned i = 0; i < message->descriptor->n_fields; i++)
		if (choose(c, 8) < often)
			set_field(c, message, &message->descriptor->fields[i], often, depth);
}

static void set_value(struct choices *c, const ProtobufCFieldDescriptor *f, void *at, size_t often, int depth)
{
	const ProtobufCEnumDescriptor *enum_type = f->descriptor;
	bool repeated = f->label == PROTOBUF_C_LABEL_REPEATED;
	ProtobufCMessage **message = at;
	char *text;

	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		text = random_text(c);
		if (repeated)
			*(char **)at = text;
		else
			pb_set_string(at, text);
		if (!repeated)
			free(text);
		break;
	case PROTOBUF_C_TYPE_BYTES:
		text = random_text(c);
		if (!repeated)
			free(((ProtobufCBinaryData *)at)->data);
		*(ProtobufCBinaryData *)at = (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
		break;
	case PROTOBUF_C_TYPE_MESSAGE:
		if (!repeated && *message)
			break;
		*message = message_new(f->descriptor);
		if (depth < DEPTH_MAX)
			set_fields(c, *message, often, depth + 1);
		break;
	case PROTOBUF_C_TYPE_ENUM:
		*(int *)at =
			choose(c, 8) ? enum_type->values[choose(c, enum_type->n_values)].value : (int)random_number(c);
		break;
	case PROTOBUF_C_TYPE_BOOL:
		*(protobuf_c_boolean *)at = choose(c, 2) > 0;
		break;
	default:
		if (pb_field_element_size(f->type) == 8)
			*(uint64_t *)at = random_number(c);
		else
			*(uint32_t *)at = (uint32_t)random_number(c);
	}
}

void random_fields(struct choices *c, ProtobufCMessage *message, size_t often)
{
	set_fields(c, message, often, 0);
}

ProtobufCMessage *random_message(struct choices *c, const ProtobufCMessageDescriptor *kind, size_t often)
{
	ProtobufCMessage *message = message_new(kind);

	random_fields(c, message, often);
	return message;
}
