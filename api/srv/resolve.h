/* resolve.h - host names to addresses and back, with c-ares.
 *
 * What        A lookup reads /etc/hosts and asks the name servers of /etc/resolv.conf. It uses no
 *             thread, so a silent name server delays nothing else, and it can be cancelled.
 *             See api/README.md, "Names".
 * Callers     api/http, api/fetch, api/peer, api/client, api/proxy, tools.
 * Thread      the loop's. The functions that wait: any.
 * Invariants  A callback runs once, in a later turn of the loop, unless the lookup is cancelled.
 *             Every lookup has ended or is cancelled before its loop is destroyed.
 */
#ifndef API_SRV_RESOLVE_H
#define API_SRV_RESOLVE_H

#include <netinet/in.h>
#include <stdbool.h>

#include "base/err.h"
#include "base/slice.h"

#define RESOLVE_ADDRESSES_MAX 32u /* the limit of `addresses`; the field `all` has no such limit */

struct uv_loop_s;
struct lookup;

struct host_address {
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    };
    socklen_t len;
    char ip[INET6_ADDRSTRLEN]; /* without brackets and port */
};

struct resolved {
    enum err err;      /* ERR_NOT_FOUND, ERR_DEADLINE or ERR_IO */
    struct err_ctx ec; /* in Go's words, such as "lookup NAME: no such host" */
    struct host_address addresses[RESOLVE_ADDRESSES_MAX]; /* in the order to try them */
    size_t n;                                             /* at least 1 for a resolved host */
    /* All names of a reverse lookup, or all addresses of a host, as consecutive NUL-terminated
     * texts (resolve_next). Only the size of a DNS message or of the hosts file bounds it. It is
     * empty after resolve_wait. */
    struct slice all;
};

/* The lookup is freed after this callback, so the caller must not cancel it any more. `result` is
 * borrowed. */
typedef void resolve_done_fn(void *arg, const struct resolved *result);

/* Whether `host` is an IP address (without brackets). If so, `out` is filled. */
bool resolve_literal(const char *host, uint16_t port, struct host_address *out);

/* Find the addresses of `host`, which is a name or an IP address. */
struct lookup *resolve_host(struct uv_loop_s *loop, const char *host, uint16_t port,
                            resolve_done_fn *done, void *arg);
/* Find all names of the IP address `ip`. */
struct lookup *resolve_reverse(struct uv_loop_s *loop, const char *ip, resolve_done_fn *done,
                               void *arg);
/* Accepts a NULL lookup, and leaves NULL. */
void resolve_cancel(struct lookup **lookup);

/* resolve_host for a thread without a loop. `timeout_ms` 0: as long as resolv.conf allows.
 * Returns out->err. */
MUST_CHECK enum err resolve_wait(const char *host, uint16_t port, uint64_t timeout_ms,
                                 struct resolved *out);
/* Wait for the records of DNS type `type`, and append the whole answer to `message`. */
MUST_CHECK enum err resolve_records_wait(const char *name, int type, struct bytes *message);

/* Take the next text off `all`. NULL at its end. */
const char *resolve_next(struct slice *all);

/* Whether two results are the same host: all addresses of one are among the other's, in any order.
 * One common address is not enough, because different hosts may each list the same address of a
 * local bridge, such as Docker's. */
bool resolve_same_host(const struct resolved *x, const struct resolved *y);

/* The address that stands for a resolved host: the first IPv4 address, else the first. */
const struct host_address *resolve_preferred(const struct resolved *result);

#endif
