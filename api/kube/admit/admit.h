/* admit.h - the admission chain.
 *
 * What        Plugins that change or refuse a write after it was authorized. The mutating phase
 *             runs before validation of the object and the validating phase after it. Deletes and
 *             connects run one phase right after the other.
 * Callers     api/kube/write and api/kube/connect.
 * Thread      the server's loop. Both phases may suspend the request's task.
 * Invariants  The order of the plugins is that of the list in admit.c, whatever the flags say.
 */
#ifndef API_KUBE_ADMIT_ADMIT_H
#define API_KUBE_ADMIT_ADMIT_H

#include "api/kube/request/request.h"

/* The flags of the admission chain. Each list ends with NULL, or is NULL itself. */
struct kube_admit_config {
    const char *const *enable;        /* --enable-admission-plugins */
    const char *const *disable;       /* --disable-admission-plugins */
    const char *config_file;          /* --admission-control-config-file; may be NULL */
    int64_t not_ready_toleration_s;   /* --default-not-ready-toleration-seconds */
    int64_t unreachable_toleration_s; /* --default-unreachable-toleration-seconds */
    /* Returns why `range` must not be added to a ServiceCIDR, or NULL if it may be. It is called
     * from any event loop. The function pointer may be NULL. */
    const char *(*check_service_range)(void *arg, struct kube_request *r, const char *range);
    void *check_arg;
};

enum admit_operation { ADMIT_CREATE = 1, ADMIT_UPDATE = 2, ADMIT_DELETE = 4, ADMIT_CONNECT = 8 };

/* One attempt at one write, as admission sees it. The resource, subresource, namespace and user are
 * those of `request`. The objects are normalized and defaulted, and have the request's version and
 * kind: a Scale for /scale, an Eviction for /eviction, PodExecOptions for /exec. */
struct kube_admission {
    struct kube_request *request;
    /* A patch counts as an update, or as a create if it creates the object. */
    enum admit_operation operation;
    const char *name;          /* "" while it is still to be generated */
    struct val *object;        /* changed in place; NULL for a delete */
    const struct val *old;     /* the stored object, in an update or a delete */
    const struct val *options; /* CreateOptions, UpdateOptions, DeleteOptions, or NULL */
    bool dry_run;

    /* The chain sets the rest for its plugins. */
    struct arena *arena;
    const char *group, *plural, *subresource;
    const char *namespace; /* "" for cluster-wide resources */
    void *state;           /* what the running plugin's `create` made */
    /* The running plugin may keep a pointer of its own in *memo. It lasts through both rounds of
     * mutating admission. */
    void **memo;
    bool reinvoke;        /* a plugin sets it to ask for a second mutating round */
    bool is_reinvocation; /* this is the second round */
};

/* Errors: ERR_INVALID for a plugin that is unknown or in both lists, and for a bad file. */
MUST_CHECK enum err kube_admit_create(struct kube_server *server,
                                      const struct kube_admit_config *config,
                                      struct kube_admit **out, struct err_ctx *ec);
void kube_admit_destroy(struct kube_admit **admit);

/* Run the mutating or the validating plugins in order. The first refusal ends the phase, and is
 * returned. */
struct kube_status *kube_admit_mutate(struct kube_admission *admission);
struct kube_status *kube_admit_validate(struct kube_admission *admission);

/* Refuse an admission policy or binding whose parameters r->user may not read. `old` is NULL on
 * create. Other resources pass. */
struct kube_status *kube_check_param_access(struct kube_request *r, const struct val *object,
                                            const struct val *old);

/* The handler of a create for which kube_is_review is true: decode, admit, answer. */
struct kube_status *kube_review_create(struct kube_request *r);

#endif
