/* certificates.h - issues and renews the certificates that a server needs on its own host.
 *
 * What          pki/                   this host's certificates
 *               pki/issued-for         the names and CAs behind them; a change issues them again
 *               pki/kubelet-ca.*       signs the serving certificates of nodes that have joined
 *               pki/admin-revoked      the former keys of pki/admin; see revoke.c
 *               pki/set-aside/         the operator's certificates and keys that had to be replaced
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
#define CERTIFICATES_TOKEN_KEYS "pki/token-keys.pem"         /* verifies service account tokens */

/* The fingerprints of the keys that this server's admin.kubeconfig has had, one on each line. A
 * restore can undo their revocation, so each new revocation names them all again. */
#define CERTIFICATES_FORMER_KEYS "pki/admin-revoked"

#define CERTIFICATES_KUBELET_USER "kube-apiserver-kubelet-client"

/* Whether the authorizers let CERTIFICATES_KUBELET_USER call the kubelets without being in the
 * group system:masters. */
enum kubelet_rights { KUBELET_RIGHTS_UNKNOWN, KUBELET_RIGHTS_GRANTED, KUBELET_RIGHTS_DENIED };

/* Set the first group, and zero the rest. The strings have to live as long as the process. */
struct server_certificates {
    const struct host *host;
    const char *url;        /* at which this host reaches its own API */
    const char *api_hosts;  /* the names in the API's certificate, with commas */
    const char *store_host; /* the host in the store's peer URL */
    bool has_nodes;
    const char *obstacle; /* why this server cannot take part in a rotation; may be NULL */

    enum kubelet_rights kubelet_rights;      /* set by cluster/record/act/publish.c */
    char rotation_step[ROTATION_STEP_BYTES]; /* the step for whose keys they were issued */
    struct err_ctx renewal_error;            /* empty unless the last attempt has failed */
    int64_t checked_s, due_s; /* while the clock is between these, no renewal is needed */
    uint64_t inputs_hash;     /* a hash of what they depend on, as of checked_s */
    uint64_t pause_ms;
    struct periodic periodic;
};

/* Issue each certificate that is missing, damaged, due for renewal, not valid now, or made for
 * other names or by a former CA. One that the operator has supplied stays, or is set aside first.
 * The call is cheap unless the names, the rotation's step or the clock give a reason for that. */
MUST_CHECK const char *certificates_ensure(struct arena *a, struct server_certificates *c);
/* Start a task that calls certificates_ensure regularly, until the task pool stops. */
void certificates_keep_valid(struct server_certificates *c);
/* Issue pki/admin if it is not valid. Commands need it even before the server has run. */
MUST_CHECK const char *certificates_ensure_administrator(struct arena *a, const struct host *host);
/* Give pki/admin a new key, and write admin.kubeconfig for the API at `url`. */
MUST_CHECK const char *certificates_replace_administrator(struct arena *a, const struct host *host,
                                                          const char *url);

#endif
