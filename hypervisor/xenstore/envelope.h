/* The envelopes in which gantry-guest and gantry-xenstored exchange messages over a guest's port. Pure.
 *
 * A port can lose its connection at any byte and get a new one without the guest noticing. Plain messages do not
 * survive that: the rest of a value could pass for a request. So an envelope begins and ends with ENVELOPE_MARK, and
 * has each byte of its contents as two of the sixteen bytes below that mark. No part of it is a valid plain header, and
 * a reader finds the next envelope from any position. The contents are a session number and one message.
 *
 * The guest opens a session with ENVELOPE_HELLO and a new number, and repeats only that until the host has echoed it.
 * A session lives as long as the host's connection. The host answers envelopes of any other session with
 * ENVELOPE_UNKNOWN. */
#pragma once

#include "hypervisor/xenstore/wire.h"

#define ENVELOPE_MARK 0xb0

/* Types of messages without a payload that exist only in envelopes. */
enum {
	ENVELOPE_HELLO = 0x10000, /* ends the former session; the echo has the domain's id as tx_id */
	ENVELOPE_PING,		  /* has no answer while the session lives */
	ENVELOPE_UNKNOWN,
};

struct envelope {
	uint32_t session; /* 0 if there was no valid envelope */
	struct xs_message message;
	uint8_t contents[sizeof(uint32_t) + sizeof(struct xs_header) + XS_PAYLOAD_MAX];
};

/* Returns whether a byte can be a part of an envelope. */
bool envelope_is_valid_byte(uint8_t byte);
/* Puts the plain message that begins at out->data[start] and ends the buffer into an envelope. */
void envelope_wrap_xs_message(struct buf *out, size_t start, uint32_t session);
/* Reads the bytes at the start of data that belong together: an envelope, or something to skip (ret->session is 0).
 * Returns their number, or 0 if it needs more. It leaves an envelope's closing mark, which it later skips. */
size_t envelope_parse_xs_message(const uint8_t *data, size_t size, struct envelope *ret);
