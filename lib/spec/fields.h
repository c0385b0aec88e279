/* The fields of a DomainSpec, one row for each: its key in xl.cfg and its limits. By this table a domain's file is
 * read and written (xlcfg_domain.c, xlcfg_write.c), and specifications are checked (spec.c). Pure.
 * How to add a field: docs/internals/new-domain-field.md. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"
#include "lib/spec/spec_text.h"

enum field_flags {
	FIELD_HVM = 1,	    /* only a full PC has it */
	FIELD_COMPOSED = 2, /* its key is read by a function of its own, or together with others */
	FIELD_ON = 4,	    /* a flag that is 1 unless its key says 0: the specification has the opposite (no_acpi) */
};

struct spec_field {
	const char *key;
	size_t offset; /* in the message; the type that it has there decides how the key is read and written */
	const char *description; /* what the field does when it is set */
	unsigned flags;
	int64_t min, max;	      /* of a number, as the key has it: memory in MiB; of a text: its characters */
	const struct text_form *form; /* of a text */
	const char *const *choices; /* the only values of a text, or those of an enumeration in its order; "" is none */
};

/* In the order in which xlcfg_write() writes them. The last one has no key. */
extern const struct spec_field spec_fields[];

/* Returns the field with this key of xl.cfg, or NULL. */
const struct spec_field *spec_field_by_xlcfg_key(const char *key);
/* The row of a field of DomainSpec, or of a text in Disk, Nic or Display; NULL: it has none. */
const struct spec_field *spec_field_at_offset(const ProtobufCMessageDescriptor *message, size_t offset);
ProtobufCType spec_field_type(const struct spec_field *f);
/* A flag, a number or the place of a word, as the key has it. false: the field is a text or composed. */
bool spec_field_get_number(const Gantry__DomainSpec *spec, const struct spec_field *f, int64_t *ret);
void spec_field_set_number(Gantry__DomainSpec *spec, const struct spec_field *f, int64_t value);
/* "a, b or c". Owner: caller. */
char *spec_format_allowed_values(const char *const *choices);

/* Checks the form and length of every text in the message (DomainSpec, Disk, Nic or Display), that its enumerations
 * have known values, and that it has no fields that this release does not know. -EINVAL: the text begins with the key
 * of xl.cfg. */
int spec_fields_check_texts_and_enums(const ProtobufCMessage *message, struct err *err);
