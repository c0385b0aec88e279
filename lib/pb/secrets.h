/* Removes passwords, keys and their hashes from answers for users who do not need them. In the .proto files such fields
 * are marked with "// [secret]", and therefore hidden in every specification or task in an answer. Pure. */
#pragma once

#include <protobuf-c/protobuf-c.h>

/* Generated from the marks by field_marks.py; ends with an entry without a message. FenceParam.value is secret only
 * if its `secret` is set, User.password_hash unless it is CREDENTIAL_BY_PAM. */
struct secret_field {
	const ProtobufCMessageDescriptor *of;
	const char *field;
};
extern const struct secret_field secret_fields[];

/* A secret that is not empty, in its message. */
struct secret {
	const ProtobufCMessageDescriptor *of;
	const ProtobufCFieldDescriptor *field;
	void *slot;		   /* the char * or ProtobufCBinaryData in the message */
	ProtobufCBinaryData value; /* not a copy; without a text's terminator */
};
typedef void (*secret_visitor)(const struct secret *s, void *data);

/* Calls visit, which may be NULL, for each secret in the message and those inside it. Returns their number. */
size_t secrets_for_each(const void *message, secret_visitor visit, void *data);
/* Returns whether the message, or one inside it, contains a secret. */
bool secrets_present_in_message(const void *message);
/* Clears all secrets. The message has to be on the heap, as created by pb_clone() and __unpack(). */
void secrets_redact(void *message);
