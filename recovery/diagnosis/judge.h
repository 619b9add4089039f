/* judge.h - collects the findings of the rules, and words the commands of their fixes.
 *
 * What        A command depends on what runs the member, and on which members answer.
 * Callers     rules.c, alarms.c.   Thread  the arena's owner. The functions are pure.
 */
#ifndef RECOVERY_DIAGNOSIS_JUDGE_H
#define RECOVERY_DIAGNOSIS_JUDGE_H

#include "base/text.h"
#include "recovery/diagnosis/rules.h"

struct judge {
    struct arena *arena;
    const struct store_view *view;
    const struct member_view *member; /* the member that new findings are about; may be NULL */
    struct store_finding *first;
};

/* These need a `struct judge *j` in scope. The arguments of FAULT and UNCHECKED are the fields of a
 * finding, and its commands come last. */
#define TEXT(...) str_printf(j->arena, __VA_ARGS__)
#define ESCAPED(text) store_view_text(j->arena, text)
#define FAULT(kind, ...)                                                                           \
    judge_report(j, (struct store_finding){kind, __VA_ARGS__, .member = j->member})
#define UNCHECKED(kind, ...) FAULT(kind, STORE_UNCHECKED, __VA_ARGS__)
#define SERVICE(verb) TEXT("sudo systemctl %s %s", verb, judge_unit(j))
#define SETTING(line) TEXT("echo %s | sudo tee -a /etc/default/%s", line, judge_unit(j))
#define JOURNAL(flags) TEXT("sudo journalctl -u %s %s", judge_unit(j), flags)

void judge_report(struct judge *j, struct store_finding finding);
const char *judge_unit(const struct judge *j);
bool judge_is_made_by_up(const struct judge *j);
const char *judge_join(struct judge *j);
const char *judge_ctl(struct judge *j, const char *words);

#endif
