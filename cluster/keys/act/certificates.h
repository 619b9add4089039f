/* certificates.h - what a server issues for its own host.
 *
 * What          pki/                   this host's certificates
 *               pki/issued-for         the names and CAs behind them; a change issues them again
 *               pki/kubelet-ca.*       signs the serving certificates of nodes that have joined
 *               pki/admin-revoked      the former keys of pki/admin; see revoke.c
 *               admin.kubeconfig
 *
 *             Their users read the files again when they change, so a renewal needs no restart.
 * Callers     the command `server`, and this folder.
 * Thread      the loop's.
 */
#ifndef CLUSTER_KEYS_ACT_CERTIFICATES_H
#define CLUSTER_KEYS_ACT_CERTIFICATES_H

#include "api/task/periodic.h"
#include "cluster/host/act/host.h"
#include "cluster/keys/rotation.h"

#define CERTIFICATES_KUBELET_BUNDLE "pki/kubelet-bundle.crt" /* verifies the kubelets */
#define CERTIFICATES_TOKEN_KEYS "pki/token-keys.pem"         /* verifies tokens */

/* The keys that this server's admin.kubeconfig has had, one a line. A restore forgets that they
 * were revoked, so each revocation names them all. */
#define CERTIFICATES_FORMER_KEYS "pki/admin-revoked"

#define CERTIFICATES_KUBELET_USER "kube-apiserver-kubelet-client"

/* Whether the authorizers let that user call the kubelets without the group system:masters. */
enum kubelet_rights { KUBELET_RIGHTS_UNKNOWN, KUBELET_RIGHTS_GRANTED, KUBELET_RIGHTS_DENIED };

/* Set the first group, and zero the rest. Its texts live as long as the process. */
struct server_certificates {
    const struct host *host;
    const char *url;        /* at which this host reaches its own API */
    const char *api_hosts;  /* with commas */
    const char *store_host; /* of the peer URL */
    bool has_nodes;
    const char *obstacle; /* why this server cannot take part in a rotation; may be NULL */

    enum kubelet_rights kubelet_rights;      /* server/publish.c finds out */
    char rotation_step[ROTATION_STEP_BYTES]; /* of the keys behind the certificates */
    struct err_ctx renewal_error;            /* empty unless the last attempt has failed */
    int64_t checked_s, due_s; /* while the clock is between them, nothing needs renewal */
    uint64_t inputs_hash;     /* of the first group, at that check */
    uint64_t pause_ms;
    struct periodic periodic;
};

/* Issue whatever is missing, damaged, due, not valid now, or made for other names or by another CA. It is
 * cheap while the names, the rotation's phase and the clock give no reason for that. */
MUST_CHECK const char *certificates_ensure(struct arena *a, struct server_certificates *c);
/* Repeat that whenever the clock or a rotation asks for it, until the task pool stops. */
void certificates_keep_valid(struct server_certificates *c);
/* pki/admin, which the commands need before the server has run. */
MUST_CHECK const char *certificates_ensure_administrator(struct arena *a, const struct host *host);
/* Give it a new key, and write admin.kubeconfig for the API at `url`. */
MUST_CHECK const char *certificates_replace_administrator(struct arena *a, const struct host *host,
                                                          const char *url);

#endif
