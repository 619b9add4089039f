/* renewing.h - a client whose credentials expire.
 *
 * What        Calls wait until a source has supplied credentials. It is asked at the first call,
 *             and again at the first call after their expiry or after a 401. It makes no tunnels.
 * Callers     api/kube/kubeconfig, for credential plugins.
 * Thread      the client's loop.
 */
#ifndef API_FETCH_RENEWING_H
#define API_FETCH_RENEWING_H

#include "api/fetch/fetch.h"

struct fetch_source {
    /* Leads to one later call of fetch_supply or fetch_refuse, straight from the loop. */
    void (*renew)(void *arg);
    void (*free)(void *arg); /* the client is gone, perhaps during a renewal */
    void *arg;
};

struct fetch_client *fetch_client_create_renewing(struct loop *loop, struct fetch_source source);
/* Calls go through `inner`, which is taken, with the bearer token unless that is "".
 * Those that wait get them even if `expires_ms`, on the loop's clock, has passed. */
void fetch_supply(struct fetch_client *client, struct fetch_client **inner, const char *token,
                  uint64_t expires_ms);
/* End the waiting calls with ERR_PERM. */
void fetch_refuse(struct fetch_client *client, const char *error);

#endif
