#include "lib/pb/pb.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/limits.h"

void pb_set_string(char **field, const char *value)
{
	/* Copies first, because value may be the old string or a part of it. */
	char *copy = value && *value ? str_dup(value) : (char *)protobuf_c_empty_string;

	if (*field != protobuf_c_empty_string)
		free(*field);
	*field = copy;
}

void pb_set_bytes(ProtobufCBinaryData *field, const void *data, size_t len)
{
	uint8_t *copy = len ? mem_dup(data, len) : NULL;

	free(field->data);
	field->data = copy;
	field->len = len;
}

int pb_set_bytes_from_hex(ProtobufCBinaryData *field, const char *digits)
{
	size_t len = strlen(digits);

	if (len % 2 || digits[strspn(digits, "0123456789abcdefABCDEF")])
		return -EINVAL;
	pb_set_bytes(field, digits, len / 2);
	for (size_t i = 0; i < len / 2; i++) {
		const char byte[] = {digits[2 * i], digits[2 * i + 1], '\0'};

		field->data[i] = (uint8_t)strtoul(byte, NULL, 16);
	}
	return 0;
}

bool pb_bytes_equal(const ProtobufCBinaryData *a, const ProtobufCBinaryData *b)
{
	return a->len == b->len && (!a->len || memcmp(a->data, b->data, a->len) == 0);
}

void pb_array_insert(void *array_field, size_t *n, size_t pos, void *message)
{
	void **array;

	assert(pos <= *n && message);
	/* The field is some T **; it is accessed as bytes, because C has no T ** that may alias all of them. */
	memcpy(&array, array_field, sizeof(array));
	array = mem_realloc(array, mem_round_up_array_capacity(*n + 1) * sizeof(*array));
	memmove(array + pos + 1, array + pos, (*n - pos) * sizeof(*array));
	array[pos] = message;
	++*n;
	memcpy(array_field, &array, sizeof(array));
}

void pb_array_remove(void *array_field, size_t *n, size_t pos)
{
	void **array;

	assert(pos < *n);
	memcpy(&array, array_field, sizeof(array));
	memmove(array + pos, array + pos + 1, (*n - pos - 1) * sizeof(*array));
	--*n;
	if (!*n) {
		/* An empty repeated field has no array, because free_unpacked() does not free one with a count of zero.
		 */
		free(array);
		array = NULL;
		memcpy(array_field, &array, sizeof(array));
	}
}

void pb_string_append(char ***array, size_t *n, const char *value)
{
	*array = mem_realloc(*array, (*n + 1) * sizeof(**array));
	(*array)[(*n)++] = str_dup(value ? value : "");
}

bool pb_strings_contain(char *const *array, size_t n, const char *value)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(array[i], value) == 0)
			return true;
	return false;
}

void pb_set_string_array(char ***array, size_t *n, char *const *from, size_t n_from)
{
	while (*n)
		free((*array)[--*n]);
	free(*array);
	*array = NULL;
	for (size_t i = 0; i < n_from; i++)
		pb_string_append(array, n, from[i]);
}

void pb_u32_append(uint32_t **array, size_t *n, uint32_t value)
{
	*array = mem_realloc(*array, (*n + 1) * sizeof(**array));
	(*array)[(*n)++] = value;
}

size_t pb_field_element_size(ProtobufCType type)
{
	switch (type) {
	case PROTOBUF_C_TYPE_INT32:
	case PROTOBUF_C_TYPE_SINT32:
	case PROTOBUF_C_TYPE_SFIXED32:
	case PROTOBUF_C_TYPE_UINT32:
	case PROTOBUF_C_TYPE_FIXED32:
	case PROTOBUF_C_TYPE_FLOAT:
		return sizeof(uint32_t);
	case PROTOBUF_C_TYPE_INT64:
	case PROTOBUF_C_TYPE_SINT64:
	case PROTOBUF_C_TYPE_SFIXED64:
	case PROTOBUF_C_TYPE_UINT64:
	case PROTOBUF_C_TYPE_FIXED64:
	case PROTOBUF_C_TYPE_DOUBLE:
		return sizeof(uint64_t);
	case PROTOBUF_C_TYPE_ENUM:
		return sizeof(int);
	case PROTOBUF_C_TYPE_BOOL:
		return sizeof(protobuf_c_boolean);
	case PROTOBUF_C_TYPE_STRING:
	case PROTOBUF_C_TYPE_MESSAGE:
		return sizeof(void *);
	case PROTOBUF_C_TYPE_BYTES:
		return sizeof(ProtobufCBinaryData);
	}
	abort();
}

/* Copies a value, and what it points to. */
static void pb_copy_value(const ProtobufCFieldDescriptor *f, const void *from, void *to)
{
	const ProtobufCBinaryData *bytes = from;
	const void *pointer;
	void *copy;

	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		memcpy(&pointer, from, sizeof(pointer));
		/* The shared empty string stays shared, except in repeated fields (see pb.h). */
		if (pointer == protobuf_c_empty_string && f->label != PROTOBUF_C_LABEL_REPEATED)
			copy = (char *)protobuf_c_empty_string;
		else
			copy = str_dup(pointer);
		memcpy(to, &copy, sizeof(copy));
		break;
	case PROTOBUF_C_TYPE_MESSAGE:
		memcpy(&pointer, from, sizeof(pointer));
		copy = pointer ? pb_clone(pointer) : NULL;
		memcpy(to, &copy, sizeof(copy));
		break;
	case PROTOBUF_C_TYPE_BYTES:
		*(ProtobufCBinaryData *)to = (ProtobufCBinaryData){
			.len = bytes->len,
			.data = bytes->len ? mem_dup(bytes->data, bytes->len) : NULL,
		};
		break;
	default:
		memcpy(to, from, pb_field_element_size(f->type));
		break;
	}
}

static void pb_copy_repeated(const ProtobufCFieldDescriptor *f, const uint8_t *from, uint8_t *to)
{
	size_t n = *(const size_t *)(from + f->quantifier_offset), size = pb_field_element_size(f->type);
	const uint8_t *items;
	uint8_t *copies;

	if (!n)
		return;
	memcpy(&items, from + f->offset, sizeof(items));
	copies = mem_alloc(n * size);
	for (size_t i = 0; i < n; i++)
		pb_copy_value(f, items + i * size, copies + i * size);
	memcpy(to + f->offset, &copies, sizeof(copies));
	*(size_t *)(to + f->quantifier_offset) = n;
}

/* The recursion ends, because no message type contains itself. */
void *pb_clone(const void *message)
{
	const ProtobufCMessage *m = message;
	const uint8_t *from = message;
	uint8_t *to = mem_alloc(m->descriptor->sizeof_message);

	protobuf_c_message_init(m->descriptor, to);
	for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];

		if (f->label == PROTOBUF_C_LABEL_REPEATED) {
			pb_copy_repeated(f, from, to);
			continue;
		}
		if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
			/* The alternatives of a oneof share their memory; only the selected one is copied. */
			if (*(const uint32_t *)(from + f->quantifier_offset) != f->id)
				continue;
			*(uint32_t *)(to + f->quantifier_offset) = f->id;
		}
		pb_copy_value(f, from + f->offset, to + f->offset);
	}
	return to;
}

const void *pb_field_values(const void *message, const ProtobufCFieldDescriptor *f, size_t *ret_n)
{
	const void *at = (const char *)message + f->offset, *count = (const char *)message + f->quantifier_offset;

	if (f->label == PROTOBUF_C_LABEL_REPEATED) {
		*ret_n = *(const size_t *)count;
		return *(const void *const *)at;
	}
	*ret_n = !(f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) || *(const uint32_t *)count == f->id;
	return at;
}

static bool pb_has_unknown_fields(const ProtobufCMessage *m)
{
	for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
		size_t n = 0;
		const ProtobufCMessage *const *inner =
			f->type == PROTOBUF_C_TYPE_MESSAGE ? pb_field_values(m, f, &n) : NULL;

		for (size_t k = 0; k < n; k++)
			if (inner[k] && pb_has_unknown_fields(inner[k]))
				return true;
	}
	return m->n_unknown_fields > 0;
}

void pb_pack(const void *message, struct buf *out)
{
	ProtobufCMessage *known = pb_has_unknown_fields(message) ? pb_clone(message) : NULL;
	const ProtobufCMessage *m = known ? known : message;
	uint8_t *to = buf_reserve(out, protobuf_c_message_get_packed_size(m));

	out->len += protobuf_c_message_pack(m, to);
	protobuf_c_message_free_unpacked(known, NULL);
}

bool pb_equal(const void *a, const void *b)
{
	const ProtobufCMessage *x = a, *y = b;
	struct buf px = {0}, py = {0};
	bool equal;

	if (!x || !y)
		return x == y;
	if (x->descriptor != y->descriptor)
		return false;
	/* Fields are packed by number and without defaults, so equal contents give equal bytes. */
	pb_pack(x, &px);
	pb_pack(y, &py);
	equal = px.len == py.len && (!px.len || memcmp(px.data, py.data, px.len) == 0);
	buf_free(&px);
	buf_free(&py);
	return equal;
}

static size_t pb_field_storage_size(const ProtobufCFieldDescriptor *f)
{
	assert(!(f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF));
	return f->label == PROTOBUF_C_LABEL_REPEATED ? sizeof(void *) : pb_field_element_size(f->type);
}

/* Returns a message with only this field, whose contents still belong to the other message. Owner: caller, free(). */
static void *pb_message_with_only_field(const void *message, const ProtobufCFieldDescriptor *f)
{
	const ProtobufCMessage *m = message;
	uint8_t *one = mem_alloc(m->descriptor->sizeof_message);

	protobuf_c_message_init(m->descriptor, one);
	memcpy(one + f->offset, (const uint8_t *)message + f->offset, pb_field_storage_size(f));
	if (f->label == PROTOBUF_C_LABEL_REPEATED)
		memcpy(one + f->quantifier_offset, (const uint8_t *)message + f->quantifier_offset, sizeof(size_t));
	return one;
}

bool pb_field_equal(const void *a, const void *b, const ProtobufCFieldDescriptor *f)
{
	void *x = pb_message_with_only_field(a, f), *y = pb_message_with_only_field(b, f);
	bool equal = pb_equal(x, y);

	free(x);
	free(y);
	return equal;
}

static void pb_swap_memory(uint8_t *a, uint8_t *b, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		uint8_t byte = a[i];

		a[i] = b[i];
		b[i] = byte;
	}
}

void pb_field_swap(void *a, void *b, const ProtobufCFieldDescriptor *f)
{
	pb_swap_memory((uint8_t *)a + f->offset, (uint8_t *)b + f->offset, pb_field_storage_size(f));
	if (f->label == PROTOBUF_C_LABEL_REPEATED)
		pb_swap_memory((uint8_t *)a + f->quantifier_offset, (uint8_t *)b + f->quantifier_offset,
			       sizeof(size_t));
}

/* ---- texts from outside */

/* Returns the length of the UTF-8 character that begins here, or 0 if there is none (RFC 3629: no surrogates, no
 * overlong forms). */
static size_t pb_utf8_char_length(const uint8_t *at)
{
	size_t len = at[0] < 0x80 ? 1 : at[0] >= 0xc2 && at[0] < 0xe0 ? 2 : (at[0] & 0xf0) == 0xe0 ? 3 : 4;

	if (at[0] >= 0x80 && (at[0] < 0xc2 || at[0] > 0xf4))
		return 0;
	/* The terminator is not a continuation byte, so nothing behind it is read. */
	for (size_t i = 1; i < len; i++)
		if ((at[i] & 0xc0) != 0x80)
			return 0;
	if ((at[0] == 0xe0 && at[1] < 0xa0) || (at[0] == 0xed && at[1] > 0x9f) || (at[0] == 0xf0 && at[1] < 0x90) ||
	    (at[0] == 0xf4 && at[1] > 0x8f))
		return 0;
	return len;
}

static bool pb_value_is_utf8(const ProtobufCFieldDescriptor *f, const void *at)
{
	const uint8_t *text;
	size_t len;

	memcpy(&text, at, sizeof(text));
	if (f->type == PROTOBUF_C_TYPE_MESSAGE)
		return !text || pb_strings_are_utf8(text);
	for (; text && *text; text += len) {
		len = pb_utf8_char_length(text);
		if (!len)
			return false;
	}
	return true;
}

bool pb_strings_are_utf8(const void *message)
{
	const ProtobufCMessage *m = message;

	for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
		const uint8_t *at;
		size_t n;

		if (f->type != PROTOBUF_C_TYPE_STRING && f->type != PROTOBUF_C_TYPE_MESSAGE)
			continue;
		at = pb_field_values(m, f, &n);
		for (size_t k = 0; k < n; k++)
			if (!pb_value_is_utf8(f, at + k * sizeof(void *)))
				return false;
	}
	return true;
}

static void *pb_alloc_within_budget(void *budget, size_t size)
{
	size_t *left = budget;

	if (size > *left)
		return NULL;
	*left -= size;
	return malloc(size);
}

static void pb_allocator_free(void *budget, void *p)
{
	free(p);
}

void *pb_unpack_bounded(const ProtobufCMessageDescriptor *descriptor, size_t len, const uint8_t *data)
{
	/* An empty part of two bytes can become a structure of several hundred. */
	size_t budget = LIMIT_UNPACKED_BYTES + LIMIT_UNPACKED_TIMES * len;
	ProtobufCAllocator allocator = {pb_alloc_within_budget, pb_allocator_free, &budget};

	return protobuf_c_message_unpack(descriptor, &allocator, len, data);
}

void *pb_unpack(const ProtobufCMessageDescriptor *descriptor, size_t len, const uint8_t *data)
{
	ProtobufCMessage *m = pb_unpack_bounded(descriptor, len, data);

	if (m && !pb_strings_are_utf8(m)) {
		protobuf_c_message_free_unpacked(m, NULL);
		return NULL;
	}
	return m;
}

void pb_repair_utf8(char *text)
{
	for (size_t len; *text; text += len ?: 1)
		if ((len = pb_utf8_char_length((const uint8_t *)text)) == 0)
			*text = '?';
}
