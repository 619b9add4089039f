/* judge.h - collects the findings of the rules, and words the commands of their fixes.
 *
 * What        A command depends on what runs the member: a unit, `pintle up` or the chart. It also
 *             depends on which members answer. The rules leave both to this file.
 * Callers     rules.c, alarms.c.   Thread  the arena's owner. The functions are pure.
 * Source      README.md
 */
#ifndef RECOVERY_DIAGNOSIS_JUDGE_H
#define RECOVERY_DIAGNOSIS_JUDGE_H

#include "base/text.h"
#include "recovery/diagnosis/rules.h"

struct judge {
    struct arena *arena;
    const struct store_view *view;
    /* The member that new findings and commands are about. NULL: the cluster, or each member. */
    const struct member_view *member;
    struct store_finding *first;
};

/* These need a `struct judge *j` in scope. The arguments of FAULT and UNCHECKED are the fields of a
 * finding, and its commands come last. Both return the finding. */
#define TEXT(...) str_printf(j->arena, __VA_ARGS__)
#define ESCAPED(text) store_view_text(j->arena, text)
#define FAULT(kind, ...)                                                                           \
    judge_report(j, (struct store_finding){kind, __VA_ARGS__, .member = j->member})
#define UNCHECKED(kind, ...) FAULT(kind, STORE_UNCHECKED, __VA_ARGS__)

struct store_finding *judge_report(struct judge *j, struct store_finding finding);

/* Whether `m`, which may be NULL, has itself found a fault of this kind. */
bool judge_reports(const struct member_view *m, const char *kind);

/* What the commands of a step need of the cluster. */
enum needs {
    NEEDS_NOTHING,
    NEEDS_QUORUM,
    NEEDS_SPARE_VOTER, /* they restart or remove a member, so the others must be a quorum */
};

/* The sentence that says why such a step cannot be taken now, or NULL if it can. */
const char *judge_obstacle(struct judge *j, enum needs needs);
/* Append `text` and the commands to the fix. If they cannot work now, append only the obstacle. */
void judge_add_step(struct judge *j, struct store_finding *f, enum needs needs, const char *text,
                    const char *const *commands);
/* Append the step that gives the server's `flag` this value, and then runs `last`, which may be
 * NULL. `purpose` begins its sentence, as in "To raise the quota". */
void judge_add_setting(struct judge *j, struct store_finding *f, const char *purpose,
                       const char *flag, const char *value, const char *last);

/* Whether a member says that the cluster has the operator's certificates, or none. */
bool judge_is_adopted(const struct judge *j);
/* Whether `m` is in such a cluster, and `pintle up` has not taken its host over. `m` may be NULL. */
bool judge_awaits_adoption(const struct judge *j, const struct member_view *m);
bool judge_has_unadopted(const struct judge *j); /* any member awaits its adoption */
/* Whether the commands of `pintle up` work on the host of j->member, or else on some host. */
bool judge_is_made_by_up(const struct judge *j);
bool judge_is_pod(struct judge *j);
/* What follows "run" for the next two commands: " on its host", or "" for a pod. */
const char *judge_where(struct judge *j);
/* Shows the lines of the member's log that have `word`, or the last ones if that is NULL. */
const char *judge_log(struct judge *j, const char *word);
const char *judge_restart(struct judge *j, bool waits);

/* The command that joins the host on which it runs to this cluster. */
const char *judge_join(struct judge *j);
/* A command line of pintlectl for these addresses. */
const char *judge_ctl_at(struct judge *j, const char *const *addresses, const char *words);
/* The same for the best informed member, because the endpoints that the user gave may be dead, or
 * belong to another cluster that the command would harm. */
const char *judge_ctl(struct judge *j, const char *words);
/* The same for each member that can carry the command out now. */
const char *judge_ctl_each(struct judge *j, const char *words, bool with_learners);
/* The names of the members that do not answer Status, with commas. NULL: all answer. */
const char *judge_unheard(struct judge *j);

#endif
