/* Chooses the certificate for each new connection, and reads its files again when they have changed. A client gets the
 * console's own certificate (`clusterctl cert set`) for the names in it, and otherwise the host's. So clients that
 * trust only the cluster's CA keep working. */
#pragma once

#include <openssl/ssl.h>

struct server_certificates;

/* Call this before giving up the right to read key_path: a renewed certificate has the same key. console_path has chain
 * and key, and need not exist. The paths are borrowed. Owner: caller. */
struct server_certificates *server_certificates_new(const char *cert_path, const char *key_path,
						    const char *console_path);
/* The certificates must outlive the context. */
void server_certificates_attach(struct server_certificates *s, SSL_CTX *ctx);
void server_certificates_free(struct server_certificates *s);
