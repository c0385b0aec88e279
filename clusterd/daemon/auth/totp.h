/* Time-based one-time codes (RFC 6238) as all authenticator apps make them: SHA-1, 6 digits, steps of 30 s. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

/* Fills in a new secret with its URI and QR code. The app shows the names of the cluster and the user. -EIO: the secret
 * or the QR code cannot be made. */
int totp_new_enrollment(const char *cluster, const char *user, Gantry__CtlFactorOffer *offer, struct err *err);
/* Returns whether the text is base32 of at least 128 bits, in capitals and without padding. */
bool totp_secret_ok(const char *secret);
/* Returns the time step of the code, or 0 if it is wrong. The step before and after now_ms (wall clock) count, too.
 * Blanks in the code are ignored. */
uint64_t totp_match_code(const char *secret, const char *code, uint64_t now_ms);
