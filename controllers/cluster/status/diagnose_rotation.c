/* diagnose_rotation.c - what holds up a rotation of the keys. One that merely runs is no fault. */
#include "controllers/cluster/keys/rotation.h"
#include "controllers/cluster/status/diagnose_internal.h"

void diagnose_rotation(struct diagnoser *d)
{
    struct arena *a = d->arena;
    const struct rotation_progress *progress = &d->out.record->rotation;
    if (d->serving == NULL || !is_set(progress->reason) ||
        str_eq(progress->reason, ROTATION_REWRITES)) {
        return;
    }
    const char *name = str_or(progress->waits_for, "");
    const char *const *host = STRINGS(name);
    const char *const *server = STRINGS(d->serving_name);
    struct fault fault = {
        FAULT_ROTATION_WAITS,
        name,
        str_printf(a, "the rotation of the keys is held up: %s",
                   rotation_describe_wait(a, progress)),
        .steps = {{FIX_ACT, .text = "remove that cause; the rotation then goes on by itself"}},
    };
    bool is_server = record_server(d->out.record, name) != NULL;
    if (is_set(name) && (!is_server || str_eq(progress->reason, ROTATION_SILENT))) {
        fault.steps[0] = (struct fix){FIX_BRING_BACK, .hosts = host};
        fault.if_gone = diagnosis_if_gone(d, name);
    }
    if (is_set(name) && !is_server) {
        fault.instead =
            (struct fix){FIX_COMMAND, .hosts = server,
                         .text = str_printf(a, "pintle-kube rotate --leave-behind %s", name)};
        fault.instead_for = "to go on without it";
    }
    diagnosis_add(d, fault);
}
