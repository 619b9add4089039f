/* model.h - an API server in memory.
 *
 * What        The built-in resources with their real defaults, validation and patches. Revisions,
 *             deletion, subresources and a little admission are modelled. An apply is a merge patch.
 * Callers     the simulated world.
 * Thread      one.
 * Lifetime    Every stored version of an object lives as long as the model.
 */
#ifndef TESTS_CONTROLLERS_MODEL_H
#define TESTS_CONTROLLERS_MODEL_H

#include "api/kube/object/status.h"
#include "base/dict.h"
#include "controllers/frame/meta.h"
#include "tests/sim/random.h"

struct model_event {
    const char *type;   /* as in a watch */
    struct val *object; /* owned, frozen */
};

struct model_table {
    struct dict objects;         /* by meta_key */
    struct model_event *history; /* owned */
    size_t n_events;
};

struct model {
    struct arena *arena; /* borrowed; it outlives the model */
    struct model_table tables[KUBE_RESOURCE_COUNT];
    int64_t revision, now_us;
    struct rng rng;
    bool adds_tolerations, needs_namespaces;
    /* Optional: called after each change. */
    void (*changed)(void *arg, const struct kube_resource *resource, const struct val *before,
                    const struct val *after);
    void *arg;
    /* Optional: a mutating policy for new objects. */
    void (*mutate)(struct arena *a, const struct kube_resource *resource, struct val *object);
};

struct call {
    struct model *model;
    struct arena *arena;
    const char *method;
    const struct kube_resource *resource;
    const char *namespace, *name, *subresource, *labels; /* may be "" */
    const char *content_type;                            /* of a patch */
    struct val *body;                                    /* the call changes it */
    bool is_fixture;         /* a create keeps the given uid, creationTimestamp and status */
    const struct val *reply; /* of a success; NULL stands for a Status */
};

/* model.c */
void model_deinit(struct model *m);
const struct val *model_get(const struct model *m, const struct kube_resource *resource,
                            const char *namespace, const char *name);
struct objects model_list(const struct model *m, struct arena *a,
                          const struct kube_resource *resource, const char *namespace,
                          const char *labels);
/* Store or remove without any check, and return the object with its new revision. */
const struct val *model_store(struct model *m, struct arena *a,
                              const struct kube_resource *resource, struct val *object);
const struct val *model_remove(struct model *m, struct arena *a,
                               const struct kube_resource *resource, struct val *object);
/* Set what a URL names. The resource is NULL for an unknown one. */
void model_route(struct call *c, const char *url);

/* model_calls.c */
struct kube_status *model_call(struct call *c);

/* model_admit.c: complete or refuse a new object. */
struct kube_status *model_admit(struct call *c, struct val *object);

#endif
