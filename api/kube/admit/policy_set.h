/* policy_set.h - the admission policies of one kind, with their bindings and parameters.
 *
 * What        A reference-counted snapshot of the policies, rebuilt after each change, and the walk
 *             over those that apply to a request. Policies, bindings and parameters are taken in
 *             the order of their names. Policies from static manifests come before those from the
 *             store.
 * Callers     policy_validating.c, policy_mutating.c.
 * Thread      the server's loop. The walk may suspend the request's task.
 */
#ifndef API_KUBE_ADMIT_POLICY_SET_H
#define API_KUBE_ADMIT_POLICY_SET_H

#include "api/kube/admit/expressions.h"
#include "api/kube/admit/match.h"

/* The limit for a request's arena while policies run. Once the arena is larger, any further policy
 * that applies refuses the request. */
#define POLICY_MEMORY_BYTES_MAX ((size_t)256 << 20)
#define POLICY_OUT_OF_MEMORY "the admission policies for this request need too much memory"

struct policy {
    const char *name;
    const struct val *spec;
    bool is_static;       /* from a manifest */
    bool fails_open;      /* failurePolicy: Ignore */
    struct val *bindings; /* the specs of the policy's bindings, by name */
    struct admit_criteria criteria;

    /* The policy's expressions, which are compiled when it first applies to a request. */
    struct cel_policy *scope;
    const struct admit_expression *conditions, *validations, *annotations, *mutations;
};

/* One policy with one binding and one parameter. */
struct policy_call {
    struct kube_admission *ad;
    const struct policy *policy;
    /* The binding's spec, with the binding's name as its key. It is NULL if `error` concerns the
     * policy itself. */
    const struct val *binding;
    const char *error;                    /* if set, the call could not be prepared */
    const struct kube_resource *resource; /* the version that the policy asks for */
    struct admit_subject subject;         /* the request, converted to that version */
    struct admit_inputs inputs;
    void *arg;
};

/* Is called by policy_walk for each call. If it returns a failure, the walk ends. */
typedef struct kube_status *policy_visit_fn(struct policy_call *call);

/* Creates the state of the mutating or the validating policy plugin. `settings` may name a folder
 * of static manifests. */
MUST_CHECK enum err policy_source_create(struct kube_server *server, bool mutating,
                                         const struct val *settings, void **state,
                                         struct err_ctx *ec);
void policy_source_destroy(void *state);
/* Calls `visit` for each combination of policy, binding and parameter that applies to the request,
 * for the plugin that is running. Errors of policies with failurePolicy Ignore are not visited. */
struct kube_status *policy_walk(struct kube_admission *ad, policy_visit_fn *visit, void *arg);

/* --- policy_params.c --- */

/* The resource that a paramKind names; NULL when there is none. */
const struct kube_resource *policy_param_resource(const struct kube_request *r,
                                                  const struct val *kind);
/* Append copies of the objects that a paramRef selects to the map `found`. `views` keeps the views
 * that this opens. Returns NULL, or the error. */
MUST_CHECK const char *policy_find_params(struct kube_admission *ad, struct dict *views,
                                          const struct kube_resource *resource,
                                          const struct val *reference, struct val *found);

#endif
