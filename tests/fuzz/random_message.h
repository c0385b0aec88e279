/* A message of any kind whose fields are drawn from the fuzzer's input: names of things that there are, texts of any
 * form and length, numbers at limits. The same bytes give the same message. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <protobuf-c/protobuf-c.h>

struct choices {
	const uint8_t *data;
	size_t size, at; /* behind the end all choices are 0 */
	const char *const *dictionary;
	size_t n_dictionary;
};

/* A number below `limit`, which is at most 65536. */
size_t choose(struct choices *c, size_t limit);
/* Sets some of the message's fields; `often` of 8 stand for how many. */
void random_fields(struct choices *c, ProtobufCMessage *message, size_t often);
/* Owner: caller, with protobuf_c_message_free_unpacked(). */
ProtobufCMessage *random_message(struct choices *c, const ProtobufCMessageDescriptor *kind, size_t often);
