/* clients.h - HTTP clients that present one certificate and trust different authorities.
 *
 * What        One client, with its kept connections, for each CA bundle. The certificate's files
 *             are read again from time to time, so a renewed certificate needs no restart.
 * Callers     webhooks, api/kube/connect, api/kube/aggregate.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_WEBHOOK_CLIENTS_H
#define API_KUBE_WEBHOOK_CLIENTS_H

#include "api/fetch/fetch.h"
#include "base/dict.h"
#include "base/log.h"

/* The most CA bundles with a client. At the limit, all clients are closed, and made again when
 * needed. */
#define KUBE_CLIENTS_MAX 256u
/* A kubeconfig of webhook credentials is read again after this time. If it has become unusable, the
 * old credentials stay. */
#define KUBE_CLIENTS_RELOAD_MS 60000u
/* cert_file and key_file are read again after this time. If they have become unusable, the old pair
 * stays. */
#define KUBE_CLIENTS_PAIR_MS 1000u

/* Set the first four members and zero the rest. */
struct kube_clients {
    struct loop *loop;
    struct logger *log;               /* needed only if cert_file and key_file are set */
    const char *cert_file, *key_file; /* borrowed; NULL or "": no certificate */

    struct arena *pair; /* owned; holds cert_pem and key_pem */
    struct slice cert_pem, key_pem;
    uint64_t loaded_ms;
    bool has_failed; /* the last reload has failed, and that is logged already */
    struct dict by_bundle;
    struct fetch_client *unverified; /* owned */
};

/* Read the files. Errors name them. */
MUST_CHECK enum err kube_clients_load(struct kube_clients *clients, struct err_ctx *ec);
void kube_clients_deinit(struct kube_clients *clients);
void kube_clients_close_idle(struct kube_clients *clients);

/* Sets *out to a client that trusts `bundle`. This is PEM in base64, as in a caBundle, and an empty
 * one stands for the system's authorities. A client is valid only until the next call of these
 * functions, so start the request at once. Errors: ERR_INVALID if the bundle holds no
 * certificate. */
MUST_CHECK enum err kube_clients_trusting(struct kube_clients *clients, struct slice bundle,
                                          struct fetch_client **out, struct err_ctx *ec);
/* Returns a client that does not verify the server's certificate. */
struct fetch_client *kube_clients_unverified(struct kube_clients *clients);

#endif
