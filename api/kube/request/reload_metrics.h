/* reload_metrics.h - apiserver_SUBJECT_config_controller_*: which files are in effect.
 *
 * What        The reloads that succeeded and failed, their last times, and the hash in effect.
 * Callers     api/kube/auth, and api/kube/serve for the encryption keys.
 * Thread      the server's loop. Only the primary loop records, so a change counts once.
 */
#ifndef API_KUBE_REQUEST_RELOAD_METRICS_H
#define API_KUBE_REQUEST_RELOAD_METRICS_H

#include "api/kube/request/server.h"

struct reload_subject {
    /* The SUBJECT in the metrics' names, such as "authentication". With NULL nothing is
     * recorded. */
    const char *name;
    const char *plugin; /* the value of the metrics' label `plugin`; NULL: no such label */
};

enum reload_outcome { RELOAD_FIRST, RELOAD_TAKEN, RELOAD_REFUSED };

void reload_metrics_note(const struct kube_server *server, struct reload_subject subject,
                         enum reload_outcome outcome, struct slice text);

#endif
