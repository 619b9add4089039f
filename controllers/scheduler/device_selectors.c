/* device_selectors.c - run the CEL selectors of a node's search in slices, and within a limit.
 *
 * A search cannot keep its place, since its structs last for one slice. It is therefore interrupted
 * and begun again, and scheduler.sieve remembers how far each device has come through the selectors.
 * Most searches are too short for that, and nothing is remembered for them.
 */
#include <inttypes.h>

#include "api/kube/cel/device.h"
#include "controllers/scheduler/devices.h"

#define MISSING_KEY_ADVICE                                                                         \
    ". consider using CEL optional chaining (.? followed by orValue()) or guarding the check "     \
    "with has() for optional fields"

#define SHORT_WORK 30000u /* about a millisecond */
#define WORK_PER_LOOK 16u /* about what a repeated search spends on a device that is known */
#define MISMATCH SIZE_MAX

static const struct cel_program *compiled(struct cycle *c, struct slice expression)
{
    const struct cel_program *program = dict_get(&c->devices->programs, expression);
    if (program == NULL) {
        program = cel_device_compile(c->arena, expression, false);
        dict_put(&c->devices->programs, expression, program);
        c->sched->sieve.work += expression.len;
    }
    return program;
}

static bool matches(struct cycle *c, const struct val *owner, const struct val *selector,
                    size_t index, const struct device *device)
{
    bool does_match = false;
    const char *error = cel_device_matches(
        c->arena, compiled(c, val_slice(selector, "cel.expression")),
        val_str(device->slice, "driver"), device->spec, &does_match, &c->sched->sieve.work);
    if (error != NULL) {
        c->error = str_printf(c->arena,
                              "running \"DynamicResources\" filter plugin: %s %s: selector "
                              "#%zu on device %s: CEL runtime error: %s%s",
                              val_str_is(owner, "kind", "DeviceClass") ? "class" : "claim",
                              meta_key(c->arena, owner), index, device->id, error,
                              strstr(error, "no such key:") != NULL ? MISSING_KEY_ADVICE : "");
    }
    return does_match;
}

/* Ends the search if it must. A slice does at least as much new work as it has repeated. */
static bool may_go_on(struct cycle *c)
{
    struct pod_devices *devices = c->devices;
    uint64_t work = c->sched->sieve.work;
    if (work > DEVICE_WORK_OF_NODE + devices->spare_work) {
        devices->n_steps_left = -1;
    } else if (work - devices->earlier_work > SHORT_WORK + WORK_PER_LOOK * devices->n_looks &&
               sync_slice_is_over(c->sync)) {
        devices->n_steps_left = -1;
        c->is_interrupted = true;
    }
    return devices->n_steps_left >= 0;
}

/* How many selectors the device has passed, or MISMATCH. A claim's spec never changes. */
static size_t *progress_of(struct cycle *c, const struct device_request *request,
                           const struct device_option *option, const struct device *device)
{
    const char *key =
        str_printf(c->arena, "%s %s %" PRId64 " %s %" PRId64, meta_uid(request->claim),
                   option->name, meta_revision(option->class), device->id, device->revision);
    return dict_ensure(&c->sched->sieve.progress, slice_str(key), sizeof(size_t));
}

bool device_is_selected(struct cycle *c, const struct device_request *request,
                        const struct device_option *option, const struct device *device)
{
    const struct val *owners[] = {option->class, request->claim};
    const struct val *lists[] = {val_at(option->class, "spec.selectors"),
                                 val_get(option->spec, "selectors")};
    const struct device_sieve *sieve = &c->sched->sieve;
    size_t *known = sieve->work > SHORT_WORK ? progress_of(c, request, option, device) : NULL;
    size_t n_passed = known != NULL ? *known : 0;
    size_t n_seen = 0;
    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        size_t index = 0;
        VAL_EACH (selector, lists[i]) {
            if (n_seen++ == n_passed && may_go_on(c)) {
                n_passed = matches(c, owners[i], selector, index, device) ? n_seen : MISMATCH;
            }
            index++;
        }
    }
    if (sieve->work > SHORT_WORK) {
        *(known != NULL ? known : progress_of(c, request, option, device)) = n_passed;
    }
    return n_passed == n_seen;
}

void devices_begin_sieve(struct cycle *c, const struct sched_node *node)
{
    struct device_sieve *sieve = &c->sched->sieve;
    if (c->attempt->sieved != node) {
        c->attempt->sieved = node;
        arena_reset(sieve->progress.arena);
        *sieve = (struct device_sieve){.progress.arena = sieve->progress.arena};
    }
    c->devices->earlier_work = sieve->work;
    c->devices->n_looks = 0;
}

void devices_end_sieve(struct cycle *c)
{
    uint64_t work = c->sched->sieve.work;
    uint64_t excess = work > DEVICE_WORK_OF_NODE ? work - DEVICE_WORK_OF_NODE : 0;
    c->devices->spare_work -= MIN(c->devices->spare_work, excess);
}
