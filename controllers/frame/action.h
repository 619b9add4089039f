/* action.h - the requests that a sync returns, and the events that it records.
 *
 * What        Actions run in their order. Each depends on those before it, and is skipped when one
 *             of them fails, unless the options below say otherwise. Bodies are encoded when the
 *             sync returns, so they may borrow from the cache and may be changed until then.
 * Callers     controllers.
 * Thread      the manager's.
 * Invariants  A change of an existing object carries that object's UID as a precondition.
 */
#ifndef CONTROLLERS_FRAME_ACTION_H
#define CONTROLLERS_FRAME_ACTION_H

#include <sys/queue.h>

#include "controllers/frame/cache.h"

#define ACTION_MERGE_PATCH "application/merge-patch+json"
#define ACTION_STRATEGIC_PATCH "application/strategic-merge-patch+json"
#define ACTION_SKIPPED 0 /* action.code when the action was not sent */
/* action.code when no answer came, so the action may or may not have taken effect. */
#define ACTION_UNANSWERED 599

struct sync;

struct event_note {
    struct event_note *next; /* private */
    struct val *subject;     /* an ObjectReference */
    const char *type;        /* "Normal" or "Warning" */
    const char *reason;
    const char *message;
    /* If `append_name` is set, the name of the object that the action returned is appended to the
     * message. */
    bool append_name;
    const char *component; /* the event's source; NULL: that of the controller */
    const char *host;      /* optional: the node that reports it */
    /* If `action` is set, the event is written in the style of events.k8s.io, as the scheduler's
     * are. */
    const char *action;
    struct val *related; /* optional: an ObjectReference */
};

struct action {
    struct action *next;
    const char *method;
    const struct kube_resource *resource;             /* NULL for act_request */
    const char *namespace, *name, *uid, *subresource; /* may be "" */
    const char *path;                                 /* a controller may append a query */
    const char *content_type;
    const char *accept; /* NULL: JSON */
    struct val *body;   /* NULL after the sync */

    /* Options for the controller to set. */
    bool with_previous;   /* send it together with the action before it */
    bool despite_failure; /* send it even if an earlier action failed */
    /* With `blocks_nothing`, later actions are sent even if the server refuses this one. A Conflict
     * still stops them, because it shows that the cache was stale. */
    bool blocks_nothing;
    /* `needs` is an earlier action, or NULL. If it fails, this one is not sent, even with
     * `despite_failure`. */
    const struct action *needs;
    /* With `as_watcher`, the request is sent with the program's own credentials, as its watches
     * are, and not as the controller's service account. */
    bool as_watcher;
    /* `news` is the message that is logged at the level info if the action succeeds. Deletions have
     * one by default. With NULL, the action is logged only at the level debug. */
    const char *news;
    /* `detail` is an optional text for that log line. It has to live as long as `memo`. */
    const char *detail;
    /* An HTTP status that does not count as a failure. It is preset to 404 for changes and reads of
     * a named object. */
    int harmless_code;
    /* With `wants_result`, the key is synced again at once and finds the result in
     * sync.previous. */
    bool wants_result;
    /* `memo` is the controller's own data for that next sync. It has to be in this sync's arena,
     * and must not point into the cache. */
    const void *memo;

    /* The result. */
    int code;
    const char *error; /* the server's message, when the code is no success */
    /* The decoded answer, which is kept only with `wants_result` or after an error. It is not
     * normalized, and may be NULL. */
    const struct val *reply;

    /* Private. */
    struct slice json;
    int64_t revision; /* the resourceVersion that the write produced */
    int64_t based_on; /* the resourceVersion of the cached object that it changes, or 0 */
    struct event_note *on_success, *on_failure;
    const struct controller *controller;
    struct work *work; /* the key whose sync made it; NULL if it writes an Event */
    STAILQ_ENTRY(action) link;
};

static inline bool action_succeeded(const struct action *action)
{
    return action->code >= 200 && action->code < 300;
}

static inline bool action_failed(const struct action *action)
{
    return !action_succeeded(action) && action->code != ACTION_SKIPPED &&
           action->code != action->harmless_code;
}

/* Make the action independent of the others, by setting `despite_failure` and `blocks_nothing`.
 * Accepts NULL; returns its argument. */
static inline struct action *action_set_apart(struct action *action)
{
    if (action != NULL) {
        action->despite_failure = action->blocks_nothing = true;
    }
    return action;
}

/* Set `news` and `detail`. Accepts NULL; returns its argument. */
static inline struct action *action_announce(struct action *action, const char *news,
                                             const char *detail)
{
    if (action != NULL) {
        action->news = news;
        action->detail = detail;
    }
    return action;
}

/* Whether a Status refuses a write because its namespace is being deleted. Accepts NULL. */
static inline bool reply_names_terminating_namespace(const struct val *reply)
{
    return val_find(val_at(reply, "details.causes"), "reason", "NamespaceTerminating") != NULL;
}

/* The URL path of an object, or of a collection when `name` is "". */
const char *kube_path_of(struct arena *a, const struct kube_resource *resource,
                         const char *namespace, const char *name);

/* Any request about a resource. The others below are shorthands. `body` may be NULL. */
struct action *act_call(struct sync *s, const char *method, const struct kube_resource *resource,
                        const char *namespace, const char *name, const char *subresource,
                        struct val *body);
/* A request to a path that is no resource's. For a GET, this function and act_call set
 * wants_result. */
struct action *act_request(struct sync *s, const char *method, const char *path, struct val *body);

struct action *act_create(struct sync *s, const struct kube_resource *resource, struct val *object);
/* Replace `current` by a changed clone, on condition of its resourceVersion. `subresource` is ""
 * or "status". Returns NULL, and does nothing, when the two are the same on the wire. */
struct action *act_update(struct sync *s, const struct kube_resource *resource,
                          const char *subresource, const struct val *current, struct val *changed);
/* `type` is ACTION_MERGE_PATCH or ACTION_STRATEGIC_PATCH. */
struct action *act_patch(struct sync *s, const struct kube_resource *resource,
                         const char *subresource, const struct val *current, const char *type,
                         struct val *patch);
/* The action's body is DeleteOptions, to which a controller may add. */
struct action *act_delete(struct sync *s, const struct kube_resource *resource,
                          const struct val *current);
/* Like act_delete, but on condition of the resourceVersion of `current`, so that a lagging cache
 * cannot cause the deletion. */
struct action *act_delete_unchanged(struct sync *s, const struct kube_resource *resource,
                                    const struct val *current);
/* POST to a subresource such as "binding". */
struct action *act_post(struct sync *s, const struct kube_resource *resource,
                        const char *subresource, const struct val *current, struct val *body);

/* Record an event about an object. Repeats are counted. The caller may adjust the result. */
struct event_note *act_event(struct sync *s, const struct val *subject, const char *type,
                             const char *reason, const char *fmt, ...) PRINTF_LIKE(5, 6);
/* A Normal event, if `action` succeeds. With a NULL action nothing is recorded. */
struct event_note *act_on_success(struct sync *s, struct action *action, const struct val *subject,
                                  const char *reason, const char *fmt, ...) PRINTF_LIKE(5, 6);
/* A Warning, if `action` fails. The server's message is appended. */
struct event_note *act_on_failure(struct sync *s, struct action *action, const struct val *subject,
                                  const char *reason, const char *fmt, ...) PRINTF_LIKE(5, 6);

#endif
