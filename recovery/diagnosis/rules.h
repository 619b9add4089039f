/* rules.h - what is wrong with a store, and what to do about it.
 *
 * What        The rules of `pintlectl status` and of the dashboard. A new rule is a condition with a
 *             FAULT in rules.c or alarms.c. tests/fault/test_status_faults.py then asks for a test that
 *             causes it and follows its fix, and for a row in docs/troubleshooting.md.
 * Callers     tools/pintlectl.
 * Thread      the arena's owner. The functions are pure.
 * Invariants  Texts from members are escaped, and in commands they are also quoted. No command
 *             deletes a member's files.
 */
#ifndef RECOVERY_DIAGNOSIS_RULES_H
#define RECOVERY_DIAGNOSIS_RULES_H

#include "recovery/diagnosis/view.h"

enum store_level {
    STORE_BAD,       /* clients fail now */
    STORE_WARN,      /* they may fail later, or after one more fault */
    STORE_UNCHECKED, /* not a fault, but something that could not be checked */
    STORE_ADVICE,    /* not a fault, but something that an adopted cluster lacks */
};

struct store_finding {
    const char *kind;
    enum store_level level;
    const char *title, *detail;       /* the title has no full stop; the detail may be empty */
    const char *fix;                  /* says on which host the commands run, unless any will do */
    const char *const *commands;      /* for a shell */
    const struct member_view *member; /* NULL: the cluster, or an endpoint outside it */
    struct store_finding *next;
};

/* The findings with the worst first. NULL: there are none. */
const struct store_finding *store_findings_of(struct arena *a, const struct store_view *view);

#endif
