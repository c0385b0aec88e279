/* Helpers for protobuf-c messages as mutable state. All these messages are allocated with malloc and freed with their
 * __free_unpacked(msg, NULL). */
#pragma once

#include <stdint.h>
#include <protobuf-c/protobuf-c.h>

#include "lib/base/buf.h"

/* Replaces a string field; NULL sets the empty string. Not for elements of a repeated field: protobuf-c always frees
 * those, and its shared empty string is not on the heap. Use pb_string_append() or str_dup() there. */
void pb_set_string(char **field, const char *value);
void pb_set_bytes(ProtobufCBinaryData *field, const void *data, size_t len);
/* Sets the field from hexadecimal digits. -EINVAL: the text has others, or an odd number of them. */
int pb_set_bytes_from_hex(ProtobufCBinaryData *field, const char *digits);
bool pb_bytes_equal(const ProtobufCBinaryData *a, const ProtobufCBinaryData *b);
/* Repeated message fields: PB_APPEND(m, domains, d) takes ownership of d; PB_INSERT inserts at position i; PB_REMOVE(m,
 * domains, i) frees the element. */
void pb_array_insert(void *array_field, size_t *n, size_t pos, void *message);
void pb_array_remove(void *array_field, size_t *n,
		     size_t pos); /* Removes without freeing: the caller has the pointer. */
#define PB_APPEND(m, field, p) pb_array_insert(&(m)->field, &(m)->n_##field, (m)->n_##field, (p))
#define PB_INSERT(m, field, i, p) pb_array_insert(&(m)->field, &(m)->n_##field, (i), (p))
#define PB_REMOVE(m, field, i)                                                                                         \
	do {                                                                                                           \
		ProtobufCMessage *pb_gone_ = (ProtobufCMessage *)(m)->field[i];                                        \
		pb_array_remove(&(m)->field, &(m)->n_##field, (i));                                                    \
		protobuf_c_message_free_unpacked(pb_gone_, NULL);                                                      \
	} while (0)
/* Appends a copy: pb_string_append(&spec->cpus, &spec->n_cpus, "0-3"). */
void pb_string_append(char ***array, size_t *n, const char *value);
bool pb_strings_contain(char *const *array, size_t n, const char *value);
/* Replaces the elements by copies of another array's. */
void pb_set_string_array(char ***array, size_t *n, char *const *from, size_t n_from);
void pb_u32_append(uint32_t **array, size_t *n, uint32_t value);
/* Returns a deep copy with the same descriptor. Owner: caller. Omits fields that this release does not know. */
void *pb_clone(const void *message);
bool pb_equal(const void *a, const void *b);
/* Copies one field between two messages of the same type; not for a oneof. swap: exchange the values instead */
bool pb_field_equal(const void *a, const void *b, const ProtobufCFieldDescriptor *f);
void pb_field_swap(void *a, void *b, const ProtobufCFieldDescriptor *f);
/* Packs a message and appends it to out. Omits fields that this release does not know: protobuf-c would read some of
 * them (field number 0) and write them in a form that it cannot read again, which must never get into the log. */
void pb_pack(const void *message, struct buf *out);
/* Returns whether all texts in the message are UTF-8. protobuf-c does not check this, but JSON needs it. */
bool pb_strings_are_utf8(const void *message);
/* Replaces the bytes that are not UTF-8 by '?'. */
void pb_repair_utf8(char *text);
/* Unpacks a message from outside. Returns NULL if it is invalid, contains text that is not UTF-8, or would take far
 * more memory than its size suggests (LIMIT_UNPACKED_BYTES). Owner: caller. */
void *pb_unpack(const ProtobufCMessageDescriptor *descriptor, size_t len, const uint8_t *data);
/* The same for a message of another host, whose texts may quote a program's output and so need not be UTF-8. */
void *pb_unpack_bounded(const ProtobufCMessageDescriptor *descriptor, size_t len, const uint8_t *data);
/* Returns the field's *ret_n values as an array, whether it is repeated or not. An alternative of a oneof that is not
 * selected has none; an absent message is one NULL. Borrowed. */
const void *pb_field_values(const void *message, const ProtobufCFieldDescriptor *f, size_t *ret_n);
/* Returns the size of a value of this type in its struct or array. */
size_t pb_field_element_size(ProtobufCType type);
/* Allocates a zeroed message: PB_NEW(Gantry__Host, gantry__host__init). */
#define PB_NEW(type, init_fn)                                                                                          \
	({                                                                                                             \
		type *pb_new_ = mem_alloc(sizeof(type));                                                               \
		init_fn(pb_new_);                                                                                      \
		pb_new_;                                                                                               \
	})
