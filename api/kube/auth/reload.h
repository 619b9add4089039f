/* reload.h - a configuration file whose changes count without a restart.
 *
 * What        Checks the file for changes when its settings are needed, or by a timer. If the owner
 *             of the settings refuses a new text, that is logged once, and the text is tried again
 *             at each check. Meanwhile the previous settings stay.
 * Callers     the files of api/kube/auth; admission, for its manifests.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_AUTH_RELOAD_H
#define API_KUBE_AUTH_RELOAD_H

#include <pthread.h>

#include "api/kube/request/reload_metrics.h"

#define RELOAD_PAUSE_MS 1000u /* the time between two checks of the file */

/* Set the members up to `subject`, and zero the rest. */
struct reload {
    struct kube_server *server;
    const char *path; /* borrowed; NULL: there is no file */
    /* Puts the text into effect, or changes nothing and fails. ERR_BUSY is no refusal: it means
     * that the owner cannot tell yet whether the text works. `a` is a scratch arena. */
    enum err (*apply)(void *owner, struct arena *a, struct slice text, struct err_ctx *ec);
    void *owner;
    /* Produces the text to apply, in the arena that `apply` then gets. If this is NULL, the text is
     * the content of the file at `path`. */
    enum err (*read)(void *owner, struct arena *a, struct slice *text, struct err_ctx *ec);
    /* The primary loop's struct for the same file, or NULL on the primary loop itself. The other
     * loops take the text that the primary has in effect, so two quick changes cannot leave loops
     * with different texts. */
    struct reload *primary;
    struct reload_subject subject;

    uint64_t content_hash; /* the hash of the last text that was read, valid or not */
    bool in_effect;        /* whether that text was applied successfully */
    /* A hash of the last text and its error, so that the same failure is logged only once. It is 0
     * after a success. */
    uint64_t failure_hash;
    uint64_t next_ms;
    struct loop_timer timer;
    pthread_mutex_t lock;
    struct bytes text; /* owned; the text in effect, guarded by `lock` */
    _Atomic uint64_t text_hash;
};

/* Reads and applies the file for the first time. Errors name the file. */
MUST_CHECK enum err reload_start(struct reload *reload, struct err_ctx *ec);
void reload_if_due(struct reload *reload);
/* Call before each use of the settings. A loop whose primary has a new text applies it at once, so
 * a right that one request has lost does not come back with the next. */
void reload_catch_up(struct reload *reload);
/* Also checks the file by a timer, until reload_stop. Call it after reload_start. */
void reload_follow(struct reload *reload);
/* Stops the timer and frees the text. It is needed if `subject` is set, and is safe without an
 * earlier reload_start. */
void reload_stop(struct reload *reload);

#endif
