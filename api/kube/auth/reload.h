/* reload.h - a configuration file whose changes count without a restart.
 *
 * What        Looks at the file when its settings are needed. A text that its owner refuses is
 *             logged once and tried again at each look. Meanwhile the previous settings stay.
 * Callers     the files of api/kube/auth.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_AUTH_RELOAD_H
#define API_KUBE_AUTH_RELOAD_H

#include "api/kube/request/server.h"

#define RELOAD_PAUSE_MS 1000u /* between two looks */

/* Set the first four members and zero the rest. */
struct reload {
    struct kube_server *server;
    const char *path; /* borrowed; NULL: there is no file */
    /* Put the text into effect, or change nothing and fail. `a` is scratch. */
    enum err (*apply)(void *owner, struct arena *a, struct slice text, struct err_ctx *ec);
    void *owner;

    uint64_t content_hash; /* of the last text that was read, valid or not */
    bool in_effect;        /* that text */
    uint64_t failure_hash; /* of that text and its error, which is logged; else 0 */
    uint64_t next_ms;
};

/* The first reading. Errors name the file. */
MUST_CHECK enum err reload_start(struct reload *reload, struct err_ctx *ec);
void reload_if_due(struct reload *reload);

#endif
