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
#define ACTION_SKIPPED 0      /* a code: the action was not sent */
#define ACTION_UNANSWERED 599 /* a code: it may or may not have taken effect */

struct sync;

struct event_note {
    struct event_note *next; /* private */
    struct val *subject;     /* an ObjectReference */
    const char *type;        /* "Normal" or "Warning" */
    const char *reason;
    const char *message;
    bool append_name;      /* of the object that the action returned, to the message */
    const char *component; /* NULL: the controller's */
    const char *host;      /* optional: the node that reports it */
    const char *action;    /* set: an event in the style of events.k8s.io, as the scheduler's */
    struct val *related;   /* optional: an ObjectReference */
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
    bool blocks_nothing;  /* later ones go on if it is refused, but not if the cache was stale */
    const struct action *needs; /* an earlier one that has to succeed in any case; may be NULL */
    bool as_watcher;    /* a list with the rights of the program's watches, not the controller's */
    const char *news;   /* logged by default when it succeeds; deletions have one. NULL: routine */
    const char *detail; /* optional, for the log; like `memo` */
    int harmless_code;  /* no failure; 404 for changes and reads of a named object */
    bool wants_result;  /* sync the key again at once, with sync.previous */
    const void *memo;   /* for that sync; in this sync's arena, and not pointing into the cache */

    /* The result. */
    int code;
    const char *error;       /* the server's message, when the code is no success */
    const struct val *reply; /* with wants_result, or of an error; not normalized; may be NULL */

    /* Private. */
    struct slice json;
    int64_t revision; /* that the write got */
    int64_t based_on; /* the revision of `current`; else 0 */
    struct event_note *on_success, *on_failure;
    const struct controller *controller;
    struct work *work; /* NULL: it writes an event */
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

/* The action depends on no other, and none depends on it. Accepts NULL; returns its argument. */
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
/* A request to another path. For GET both set wants_result. */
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
/* The same on condition of its resourceVersion, so a lagging cache cannot cause the deletion. */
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
