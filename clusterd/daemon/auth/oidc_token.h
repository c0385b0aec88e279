/* Checks the ID token of an OpenID provider (OpenID Connect Core 1.0, section 3.1.3.7), and reads its claims. No clock,
 * files or sockets. Errors of all functions: -EACCES with the reason. */
#pragma once

#include <jansson.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* Returns the number of keys in a JWK set that can sign ID tokens. */
size_t oidc_token_count_signing_keys(const json_t *jwks);
/* Checks that one of the provider's public keys has signed the token. Owner of *ret_claims: caller. */
int oidc_token_verify_signature(const char *token, const json_t *jwks, json_t **ret_claims, struct err *err);
/* Checks that the claims are from this provider, for this cluster and this login, and valid at now_s (wall clock). */
int oidc_token_check_claims(const json_t *claims, const Gantry__OidcProvider *p, const char *nonce, int64_t now_s,
			    struct err *err);
/* Returns a claim, or NULL. "a.b" is the claim of this name, or else the member b of the claim a. It is borrowed from
 * the claims. */
json_t *oidc_token_claim(const json_t *claims, const char *name);
/* Returns {"subject", "name", "groups"} from checked claims, and "mfa": true after a second factor. The name is that of
 * the user in the cluster. Owner of *ret: caller. */
int oidc_token_user(const json_t *claims, const Gantry__OidcProvider *p, json_t **ret, struct err *err);
