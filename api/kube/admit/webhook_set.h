/* webhook_set.h - the configured admission webhooks of one kind, in the order of their calls.
 *
 * What        A reference-counted snapshot of all webhook configurations, rebuilt after each
 *             change.
 * Callers     webhooks.c.
 * Thread      the server's loop. Functions that take an admission may suspend.
 */
#ifndef API_KUBE_ADMIT_WEBHOOK_SET_H
#define API_KUBE_ADMIT_WEBHOOK_SET_H

#include "api/kube/admit/expressions.h"
#include "api/kube/admit/match.h"

struct webhook_entry {
    const char *configuration; /* the name of the configuration that has the webhook */
    const char *id; /* identifies the webhook, and stays the same from one snapshot to the next */
    const struct val *hook;
    struct admit_criteria criteria;
    const struct admit_expression *conditions;
};

struct webhook_set {
    unsigned refs;
    struct arena *arena; /* owned; holds the set itself */
    struct webhook_entry *entries;
    size_t n;
    /* The first n_static entries come from static manifests, and the others from the store. */
    size_t n_static;
    uint64_t generation; /* the manifests_generation at which the static entries were read */
};

/* The state of a webhook plugin: it follows the configurations in the store and in the folder that
 * `settings` may name. */
MUST_CHECK enum err webhook_source_create(struct kube_server *server, bool mutating,
                                          const struct val *settings, void **state,
                                          struct err_ctx *ec);
void webhook_source_destroy(void *state);

/* Sets *out to a new reference to the running plugin's webhooks. Only the first *n of them may see
 * this request. *out stays NULL when none can apply. */
struct kube_status *webhook_set_get(struct kube_admission *ad, struct webhook_set **out, size_t *n);
void webhook_set_unref(struct webhook_set **set);

/* Sets *selected to whether this webhook has to be called for the request. If so, `subject` holds
 * the request in the version that the webhook asks for. */
struct kube_status *webhook_select(struct kube_admission *ad, const struct webhook_entry *entry,
                                   struct admit_subject *subject, bool *selected);

#endif
