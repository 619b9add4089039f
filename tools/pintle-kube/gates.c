/* gates.c - --feature-gates. An entry that is not honoured is logged, and never stops the start: a
 * host's saved flags may have any entry. */
#include "api/kube/schema/gates.h"

#include "api/kube/object/json.h"
#include "cluster/record/record.h"
#include "tools/pintle-kube/program.h"

static void apply(struct program *p, const char *entry, bool logs)
{
    const char *reason = kube_gates_set(p->gates, p->arena, entry);
    if (reason != NULL && logs) {
        log_warn(p->log, "a feature gate is not honoured", F_STR("entry", entry),
                 F_STR("reason", reason));
    }
}

void program_read_gates(struct program *program, const struct val *in_file)
{
    struct arena *a = program->arena;
    bool is_first = program->gates == NULL;
    if (is_first) {
        program->gates = xarena_calloc(a, 1, sizeof(*program->gates));
    }
    VAL_EACH (gate, in_file) {
        const char *value = gate->type == VAL_STRING ? gate->string : kube_json_text(a, gate);
        apply(program, str_printf(a, "%s=%s", gate->key, value), true);
    }
    STRINGS_EACH (entry, option_list(program->flags, OPT_FEATURE_GATES)) {
        apply(program, *entry, is_first);
    }
}

void program_hold_gates(struct program *program, const struct cluster_record *record)
{
    kube_gates_hold(program->gates, record != NULL ? (unsigned)record->founded_minor : 0);
    const char *const *off = kube_gates_off(program->gates, program->arena);
    if (off[0] != NULL) {
        log_info(program->log, "these feature gates are off", F_STRS("gates", off));
    }
}
