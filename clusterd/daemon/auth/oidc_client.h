/* Talks to the OpenID provider: discovery, and the authorization code flow with PKCE (RFC 7636). The provider may hang,
 * and its answers are foreign data. So each step runs in a separate process without privileges, a clusterd that does
 * nothing else. Nothing is cached, so the provider can change its keys at any time.
 *
 * State, nonce and PKCE verifier are hashes of the login's ticket, which only the browser keeps. So no host has to
 * remember a login that has begun. */
#pragma once

/* The only argument of that process. */
#define OIDC_CLIENT_ARGUMENT "--ask-oidc-provider"

/* Its main function: reads a packed OidcJob from stdin, and writes a JSON object to stdout:
 *   for a job without a login   {"keys"}
 *   for a login without a code  {"url", "state"}
 *   for a login with a code     {"subject", "name", "groups"}
 *   after an error              {"error", "status"} */
[[noreturn]] void oidc_client_main(void);
