/* runtime_choice.c - see runtime_choice.h. */
#include "controllers/cluster/runtime/runtime_choice.h"

struct runtime_choice runtime_settled(const struct runtime_facts *facts)
{
    if (facts->names_socket) {
        return (struct runtime_choice){RUNTIME_NAMED, "the node's settings name it"};
    }
    if (facts->wish != RUNTIME_NONE) {
        return (struct runtime_choice){facts->wish, "--runtime asks for it"};
    }
    if (facts->has_joined && !facts->is_noted) {
        return (struct runtime_choice){RUNTIME_SYSTEM, "this host is from an earlier release"};
    }
    return (struct runtime_choice){facts->kept, "this host has chosen it before"};
}

/* NULL when nothing would be lost without it. */
static const char *why_keep(struct arena *a, const struct runtime_facts *facts)
{
    const struct system_runtime *system = &facts->system;
    if (system->holds_pods) {
        return "it holds pods";
    }
    if (!system->is_installed || !system->has_cri) {
        return NULL;
    }
    if (system->settings != NULL) {
        return str_printf(a, "its configuration has %s", system->settings);
    }
    if (facts->has_store && !facts->is_noted) {
        return "`pintle-kube server` has run on this host";
    }
    return system->has_served ? "it has had pods, or has images for them" : NULL;
}

struct runtime_choice runtime_choose(struct arena *a, const struct runtime_facts *facts)
{
    const struct runtime_choice settled = runtime_settled(facts);
    if (settled.kind != RUNTIME_NONE) {
        return settled;
    }
    const char *reason = why_keep(a, facts);
    if (reason != NULL) {
        return (struct runtime_choice){RUNTIME_SYSTEM, reason};
    }
    return (struct runtime_choice){RUNTIME_OWN, facts->system.is_installed
                                                    ? "the system's is not set up for pods"
                                                    : "this host has no other"};
}

enum runtime_kind runtime_kind_of(const char *word)
{
    return str_eq(word, "own")      ? RUNTIME_OWN
           : str_eq(word, "system") ? RUNTIME_SYSTEM
                                    : RUNTIME_NONE;
}

const char *runtime_kind_name(enum runtime_kind kind)
{
    return kind == RUNTIME_OWN ? "own" : kind == RUNTIME_SYSTEM ? "system" : "none";
}
