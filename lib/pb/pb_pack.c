/* Packs messages from the end to the front. The length of a nested message is then known when it is written, so that
 * one pass is enough; protobuf-c needs another one for the sizes. The result is identical to protobuf-c's (compared in
 * tests/unit/lib/pb/test_pb.c). */
#include <assert.h>
#include <string.h>

#include "lib/pb/pb.h"

#define VARINT_MAX 10
#define FIRST_BYTES 256
#define FIELDS_AT_ONCE 32

enum wire { WIRE_VARINT = 0, WIRE_64 = 1, WIRE_BYTES = 2, WIRE_32 = 5 };

/* Free space, followed by the packed bytes. */
struct packing {
	struct buf *out;
	size_t free; /* of the part after out->len */
	size_t cap;
};

static void grow(struct packing *p, size_t len)
{
	size_t used = p->cap - p->free, cap = 2 * p->cap + len + FIRST_BYTES;
	uint8_t *bytes = buf_reserve(p->out, cap);

	memmove(bytes + cap - used, bytes + p->free, used);
	p->free = cap - used;
	p->cap = cap;
}

/* Reserves the next len bytes, before all others. */
static inline uint8_t *place(struct packing *p, size_t len)
{
	if (p->free < len)
		grow(p, len);
	p->free -= len;
	return p->out->data + p->out->len + p->free;
}

static inline void put(struct packing *p, const void *data, size_t len)
{
	if (len)
		memcpy(place(p, len), data, len);
}

static inline void put_varint(struct packing *p, uint64_t value)
{
	uint8_t bytes[VARINT_MAX];
	size_t n = 0;

	if (value < 0x80) {
		*place(p, 1) = (uint8_t)value;
		return;
	}
	for (; value >= 0x80; value >>= 7)
		bytes[n++] = (uint8_t)(value | 0x80);
	bytes[n++] = (uint8_t)value;
	put(p, bytes, n);
}

static void put_message(struct packing *p, const ProtobufCMessage *m);

static inline size_t used(const struct packing *p)
{
	return p->cap - p->free;
}

static enum wire put_string(struct packing *p, const char *text)
{
	size_t len = text ? strlen(text) : 0;

	put(p, text, len);
	put_varint(p, len);
	return WIRE_BYTES;
}

static enum wire put_inner(struct packing *p, const ProtobufCMessage *m)
{
	size_t before = used(p);

	if (m)
		put_message(p, m);
	put_varint(p, used(p) - before);
	return WIRE_BYTES;
}

/* Packs a value without its field number. */
static enum wire put_value(struct packing *p, ProtobufCType type, const void *at)
{
	const ProtobufCBinaryData *bytes = at;

	switch (type) {
	case PROTOBUF_C_TYPE_STRING:
		return put_string(p, *(char *const *)at);
	case PROTOBUF_C_TYPE_MESSAGE:
		return put_inner(p, *(ProtobufCMessage *const *)at);
	case PROTOBUF_C_TYPE_BYTES:
		put(p, bytes->data, bytes->len);
		put_varint(p, bytes->len);
		return WIRE_BYTES;
	case PROTOBUF_C_TYPE_BOOL:
		put_varint(p, *(const protobuf_c_boolean *)at != 0);
		return WIRE_VARINT;
	case PROTOBUF_C_TYPE_UINT32:
		put_varint(p, *(const uint32_t *)at);
		return WIRE_VARINT;
	case PROTOBUF_C_TYPE_ENUM:
	case PROTOBUF_C_TYPE_INT32:
		put_varint(p, (uint64_t)(int64_t) * (const int32_t *)at);
		return WIRE_VARINT;
	case PROTOBUF_C_TYPE_SINT32:
		put_varint(p, (uint32_t) * (const int32_t *)at << 1 ^ (uint32_t)(*(const int32_t *)at >> 31));
		return WIRE_VARINT;
	case PROTOBUF_C_TYPE_UINT64:
	case PROTOBUF_C_TYPE_INT64:
		put_varint(p, *(const uint64_t *)at);
		return WIRE_VARINT;
	case PROTOBUF_C_TYPE_SINT64:
		put_varint(p, (uint64_t) * (const int64_t *)at << 1 ^ (uint64_t)(*(const int64_t *)at >> 63));
		return WIRE_VARINT;
	case PROTOBUF_C_TYPE_FIXED32:
	case PROTOBUF_C_TYPE_SFIXED32:
	case PROTOBUF_C_TYPE_FLOAT:
		put(p, at, sizeof(uint32_t));
		return WIRE_32;
	default:
		put(p, at, sizeof(uint64_t));
		return WIRE_64;
	}
}

static void put_number(struct packing *p, const ProtobufCFieldDescriptor *f, enum wire wire)
{
	put_varint(p, (uint64_t)f->id << 3 | wire);
}

static void put_repeated(struct packing *p, const ProtobufCFieldDescriptor *f, const uint8_t *base)
{
	size_t n = *(const size_t *)(base + f->quantifier_offset), size, before = used(p);
	const uint8_t *items = *(uint8_t *const *)(base + f->offset);

	if (!n)
		return;
	size = pb_field_size(f->type);
	while (n-- > 0) {
		enum wire wire;

		if (n && f->type == PROTOBUF_C_TYPE_MESSAGE)
			__builtin_prefetch(((void *const *)items)[n - 1]);
		wire = put_value(p, f->type, items + n * size);
		if (!(f->flags & PROTOBUF_C_FIELD_FLAG_PACKED))
			put_number(p, f, wire);
	}
	if (f->flags & PROTOBUF_C_FIELD_FLAG_PACKED) {
		put_varint(p, used(p) - before);
		put_number(p, f, WIRE_BYTES);
	}
}

/* Omits default values, which readers assume anyway. */
static inline bool is_default(const ProtobufCFieldDescriptor *f, const uint8_t *at)
{
	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		return !*(char *const *)at || !**(char *const *)at;
	case PROTOBUF_C_TYPE_MESSAGE:
		return !*(void *const *)at;
	case PROTOBUF_C_TYPE_BYTES:
		return !((const ProtobufCBinaryData *)at)->len;
	case PROTOBUF_C_TYPE_BOOL:
		return !*(const protobuf_c_boolean *)at;
	case PROTOBUF_C_TYPE_FLOAT:
		return *(const float *)at == 0;
	case PROTOBUF_C_TYPE_DOUBLE:
		return *(const double *)at == 0;
	case PROTOBUF_C_TYPE_UINT64:
	case PROTOBUF_C_TYPE_INT64:
	case PROTOBUF_C_TYPE_SINT64:
	case PROTOBUF_C_TYPE_FIXED64:
	case PROTOBUF_C_TYPE_SFIXED64:
		return !*(const uint64_t *)at;
	default:
		return !*(const uint32_t *)at;
	}
}

/* The selected member of a oneof is written even if it has its default value, except for a missing text or message. */
static bool is_chosen(const ProtobufCFieldDescriptor *f, const uint8_t *base)
{
	const void *at = base + f->offset;

	if (*(const uint32_t *)(base + f->quantifier_offset) != f->id)
		return false;
	return (f->type != PROTOBUF_C_TYPE_STRING && f->type != PROTOBUF_C_TYPE_MESSAGE) ||
	       (*(void *const *)at && *(void *const *)at != f->default_value);
}

#define TYPE(x) (1u << PROTOBUF_C_TYPE_##x)
#define POINTER_TYPES (TYPE(STRING) | TYPE(MESSAGE))
#define NARROW_TYPES                                                                                                   \
	(TYPE(INT32) | TYPE(SINT32) | TYPE(SFIXED32) | TYPE(UINT32) | TYPE(FIXED32) | TYPE(FLOAT) | TYPE(BOOL) |       \
	 TYPE(ENUM))

/* Returns false for most fields that are not written, and these are most fields. It also asks the processor for the
 * texts and messages of the others, so that it waits for memory once and not for each of them. */
static inline bool may_be_set(const ProtobufCFieldDescriptor *f, const uint8_t *base)
{
	const void *at = base + f->offset;
	uint64_t word;

	if (f->label == PROTOBUF_C_LABEL_REPEATED)
		return *(const size_t *)(base + f->quantifier_offset);
	if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
		return *(const uint32_t *)(base + f->quantifier_offset) == f->id;
	if (NARROW_TYPES >> f->type & 1)
		return *(const uint32_t *)at;
	if (POINTER_TYPES >> f->type & 1) {
		const void *to = *(void *const *)at;

		if (!to || to == protobuf_c_empty_string)
			return false;
		__builtin_prefetch(to);
		return true;
	}
	memcpy(&word, at, sizeof(word));
	return word;
}

static void put_field(struct packing *p, const ProtobufCFieldDescriptor *f, const uint8_t *base)
{
	/* proto3 has no other labels. */
	assert(f->label == PROTOBUF_C_LABEL_REPEATED || f->label == PROTOBUF_C_LABEL_NONE);
	if (f->label == PROTOBUF_C_LABEL_REPEATED)
		put_repeated(p, f, base);
	else if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF ? is_chosen(f, base) : !is_default(f, base + f->offset))
		put_number(p, f, put_value(p, f->type, base + f->offset));
}

static void put_message(struct packing *p, const ProtobufCMessage *m)
{
	const ProtobufCFieldDescriptor *fields = m->descriptor->fields, *set[FIELDS_AT_ONCE];

	for (unsigned left = m->descriptor->n_fields; left;) {
		size_t n = 0;

		while (left && n < FIELDS_AT_ONCE) {
			set[n] = &fields[--left];
			n += may_be_set(set[n], (const uint8_t *)m);
		}
		for (size_t i = 0; i < n; i++)
			put_field(p, set[i], (const uint8_t *)m);
	}
}

void pb_pack(const void *message, struct buf *out)
{
	struct packing p = {.out = out};

	buf_reserve(out, 1); /* shows that something was packed, even if it is empty */
	p.cap = p.free = out->cap - out->len;
	put_message(&p, message);
	if (p.cap > p.free)
		memmove(out->data + out->len, out->data + out->len + p.free, p.cap - p.free);
	out->len += p.cap - p.free;
}
