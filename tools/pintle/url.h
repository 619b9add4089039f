/* url.h - is this an address of a member?
 *
 * What        The rules that all lists of URLs share.
 * Callers     tools/pintle/flags.c, cluster.c; tools/pintleutl.   Thread  any.
 * Source      etcd-server.md 1.1.
 */
#ifndef TOOLS_PINTLE_URL_H
#define TOOLS_PINTLE_URL_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

/* A copy without surrounding white space, with the scheme in lower case, and with "unix:PATH"
 * written as "unix://PATH". The caller frees it. */
char *url_clean(const char *text, size_t len);

/* Whether these bytes are an IPv4 address, or an IPv6 address in brackets. */
bool url_host_is_ip(const char *host, size_t len);

/* Check a cleaned URL. ERR_INVALID with etcd's text. */
MUST_CHECK enum err url_check(const char *url, struct err_ctx *ec);

#endif
