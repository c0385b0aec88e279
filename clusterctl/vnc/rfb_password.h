/* VNC's authentication (RFC 6143 section 7.2.2): encrypts the challenge with the password. */
#pragma once

#include <stdint.h>

#define RFB_CHALLENGE_BYTES 16

/* Computes the response of VNC authentication. Only the first eight characters of the password count. */
void rfb_password_response(const char *password, const uint8_t challenge[RFB_CHALLENGE_BYTES],
			   uint8_t ret[RFB_CHALLENGE_BYTES]);
