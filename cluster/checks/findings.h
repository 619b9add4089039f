/* findings.h - what the checks of a host have found, and how that is told.
 *
 * What        Findings go from the node to `up` as JSON, and to `status` as two conditions of the
 *             Node. Each line of a condition's message is "TEXT. Fix: FIX".
 * Callers     checks.c makes them; `up`, the node and diagnose_nodes.c read them.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_CHECKS_FINDINGS_H
#define CLUSTER_CHECKS_FINDINGS_H

#include "cluster/record/shape.h"

#define FINDINGS_MAX 24u /* further ones are left out */
#define FINDINGS_FAULT_CONDITION "HostProblem"
#define FINDINGS_WARNING_CONDITION "HostWarning"
#define FINDINGS_CAUSE "A possible cause: " /* before a suspect */

/* Bits. The numbers are in the JSON. */
enum finding_weight {
    FINDING_FAULT = 1,   /* pods cannot work here */
    FINDING_SUSPECT = 2, /* it may be wrong or pass, so it only explains a failure */
    FINDING_WARNING = 4, /* pods work, within limits; or the cause may be on another host */
    FINDING_UNCHECKED = 8,
};

struct finding {
    const struct val *source;
    int64_t weight;
    const char *text;            /* a clause */
    const char *fix;             /* in the imperative; NULL for FINDING_UNCHECKED */
    const char *const *commands; /* for a shell of root; they follow `fix`. May be NULL. */
    bool stays_off_node;         /* the Node shows it in another way, or only `up` tells it */
};

struct findings {
    const struct val *source;
    struct finding items[FINDINGS_MAX]; /* causes come before their effects */
    size_t n_items;
    const char *proven;    /* what a test pod has done, as a clause; may be NULL */
    const char *undecided; /* why it has to be tried again; may be NULL */
};

/* The texts are borrowed. */
void findings_add(struct findings *findings, struct finding finding);
/* The arguments are the weight, the text, and then the fix if there is one. */
#define ADD_FINDING(findings, ...) findings_add(findings, (struct finding){.weight = __VA_ARGS__})
/* `weights` is a set of enum finding_weight, here and below. */
bool findings_have(const struct findings *findings, unsigned weights);

/* One line of JSON, and back. Parsing returns NULL for any other text. */
const char *findings_encode(struct arena *a, const struct findings *findings);
struct findings *findings_parse(struct arena *a, const char *text);

/* For a terminal: each finding behind `lead`, its fix below it, and each command on a line of its
 * own. It has no final line end, and is "" without such findings. */
const char *findings_text(struct arena *a, const struct findings *findings, unsigned weights,
                          const char *lead);
/* The faults, and then the suspects; NULL when there is no fault. */
const char *findings_failure(struct arena *a, const struct findings *findings);

/* The message of a condition; NULL when it should be absent. */
const char *findings_message(struct arena *a, const struct findings *findings, unsigned weights);
/* The texts and fixes of such a message, which may be NULL. A node may have written anything. */
struct findings *findings_of_message(struct arena *a, const char *message);

#endif
