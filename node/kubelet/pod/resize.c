/* resize.c - gives running containers the resources that the node has granted. */
#include "api/kube/object/json.h"
#include "node/kubelet/pod/step.h"

static struct container_size size_within(const struct step *s, const struct val *container,
                                         const struct val *of_pod)
{
    struct container_size size = {val_at(container, "resources"), val_new_map(s->a)};
    VAL_EACH (limit, of_pod) {
        if (val_get(val_get(size.own, "limits"), limit->key) == NULL) {
            val_put(s->a, val_ensure(s->a, size.inherited, "limits", VAL_MAP), limit->key,
                    val_clone(s->a, limit));
        }
    }
    return size;
}

struct container_size step_size_of(const struct step *s, const struct val *container)
{
    return size_within(s, container, val_at(s->pod, "spec.resources.limits"));
}

struct container_size step_size_reported(const struct step *s, const struct val *status)
{
    return size_within(s, status, s->memory->first_limits);
}

static const char *summary(const struct step *s)
{
    struct val *out = val_new_map(s->a);
    EACH_SLOT (c, s) {
        if (c->role != ROLE_EPHEMERAL) {
            const char *list = c->role == ROLE_MAIN ? "containers" : "initContainers";
            struct val *item = val_push(val_ensure(s->a, out, list, VAL_LIST), val_new_map(s->a));
            val_set_str(s->a, item, "name", c->name);
            val_carry(s->a, item, c->spec, "resources");
        }
    }
    val_set_int(s->a, out, "generation", s->memory->resize_generation);
    return kube_json_text(s->a, out);
}

/* Returns true when the running container has its size. */
static bool resize_container(struct step *s, struct slot *c)
{
    static const char *const resizable[] = {"cpu", "memory", NULL};
    struct container_size has = c->memory->applied;
    struct container_size wants = step_size_of(s, c->spec);
    bool differs = false;
    bool restart = false;
    for (const char *const *name = resizable; *name != NULL; name++) {
        if (pod_resource_differs(has.own, wants.own, *name) ||
            pod_resource_differs(has.inherited, wants.inherited, *name)) {
            const struct val *policy =
                val_find(val_get(c->spec, "resizePolicy"), "resourceName", *name);
            differs = true;
            restart |= val_str_is(policy, "restartPolicy", "RestartContainer");
        }
    }
    if (restart) {
        c->memory->run.must_restart = true;
        step_stop(s, c, step_grace_s(s),
                  str_printf(s->a, "Container %s resize requires restart", c->name));
    } else if (differs && s->memory->cgroup_fresh &&
               step_try(s, POD_RESIZE_CONTAINER, c, c->latest->id) != NULL) {
        step_keep_size(&s->memory->resizing, wants);
    }
    return !differs;
}

void step_resize(struct step *s)
{
    struct pod_memory *memory = s->memory;
    if (memory->resize_pending.reason != NULL && !memory->resize_pending_told) {
        const char *reason = memory->resize_pending.reason;
        step_event(s, NULL, "Warning", str_printf(s->a, "Resize%s", reason), "Pod resize %s: %s",
                   reason, memory->resize_pending.message);
        memory->resize_pending_told = true;
    }
    if (memory->resize == RESIZE_GRANTED) {
        step_event(s, NULL, "Normal", "ResizeStarted", "Pod resize started: %s", summary(s));
        memory->resize = RESIZE_CONTAINERS;
    }
    if (memory->resize == RESIZE_CONTAINERS) {
        bool done = !memory->busy;
        EACH_SLOT (c, s) {
            done &= !c->running || resize_container(s, c);
        }
        if (done) {
            step_keep(&memory->widened, NULL);
            memory->cgroup_fresh = false;
            memory->resize = RESIZE_CGROUP;
        }
    } else if (memory->resize == RESIZE_CGROUP && memory->cgroup_fresh && !memory->busy) {
        step_event(s, NULL, "Normal", "ResizeCompleted", "Pod resize completed: %s", summary(s));
        memory->resize = RESIZE_NONE;
    }
}
