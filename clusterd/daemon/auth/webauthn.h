/* Verifies what browsers get from security keys (Web Authentication, level 2, sections 7.1 and 7.2). The make of a key
 * is not checked: there is no attestation. No clock, files or sockets.
 *
 * A key works at the origin where it was added. If the first label of that origin is the name of a host of the cluster,
 * the key works for all hosts in that DNS domain: its origin is stored with a '*' in the place of the label. */
#pragma once

#include "clusterd/core/model/model.h"
#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

/* Returns the origin as it is stored, or NULL if keys cannot work there: they need https and a DNS name. Owner:
 * caller. */
char *webauthn_origin(const struct model *m, const char *page);
/* Returns the relying party's ID for a stored origin. Owner: caller. */
char *webauthn_rp_id(const char *origin);
/* Checks a new key, and fills in the factor except for its name. challenge: the text whose bytes the browser has
 * passed to the key. -EACCES with the reason. */
int webauthn_register(const struct model *m, const Gantry__KeyResponse *response, const char *challenge,
		      Gantry__SecondFactor *factor, struct err *err);
/* Checks that the factor's key has signed the challenge. The caller checks the counter. -EACCES with the reason. */
int webauthn_verify(const struct model *m, const Gantry__KeyResponse *response, const char *challenge,
		    const Gantry__SecondFactor *factor, uint32_t *ret_counter, struct err *err);
