/* lean_library.h - OpenSSL's default provider without the decoders that no handshake needs.
 *
 * What        Before 3.2, OpenSSL searches all its decoders for each certificate that it receives,
 *             and takes shared locks thousands of times for that. Fewer decoders shorten the search.
 * Callers     context.c, for listeners.   Thread  any.
 * Source      raft/README.md, "In a container"
 */
#ifndef API_TLS_LEAN_LIBRARY_H
#define API_TLS_LEAN_LIBRARY_H

#include <openssl/types.h>

/* Returns a library context that lives as long as the process. It cannot read key files. Returns
 * NULL, which stands for OpenSSL's default context, if OpenSSL is 3.2 or later, or is configured
 * with FIPS or another provider. */
OSSL_LIB_CTX *tls_lean_library(void);

#endif
