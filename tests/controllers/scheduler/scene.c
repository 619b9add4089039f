/* scene.c - shorthands on top of world.h. */
#include "tests/controllers/scheduler/scene.h"

struct world *scene_create(void)
{
    struct world *w = WORLD_OF(&scheduler_controller, &resource_claim_controller);
    world_options(w)->binds_pods = false;
    return w;
}

int scene_set_up(void **state)
{
    *state = scene_create();
    world_add_node(*state, "n1", "a");
    world_add_node(*state, "n2", "b");
    return 0;
}

int scene_tear_down(void **state)
{
    struct world *w = *state;
    world_destroy(&w);
    return 0;
}

void scene_pod(struct world *w, const char *name, int cpus, const char *spec)
{
    world_put(w,
              "{kind: Pod, metadata: {name: %s, labels: {app: %s}}, spec: {containers: [{name: c, "
              "image: i, resources: {requests: {cpu: %d}}}], %s}}",
              name, name, cpus, spec);
}

const char *scene_outcome(const struct val *pod)
{
    if (val_has(pod, "spec.nodeName")) {
        return val_str(pod, "spec.nodeName");
    }
    return pod != NULL ? val_str(meta_condition(pod, "PodScheduled"), "message") : "gone";
}

const char *scene_look(struct world *w, const char *name, const char *part)
{
    world_advance(w, 0);
    const char *outcome = scene_outcome(world_get(w, str_printf(world_arena(w), "pods/%s", name)));
    return part[0] != '\0' && strstr(outcome, part) != NULL ? part : outcome;
}
