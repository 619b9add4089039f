/* job_status.c - the states that a Job's status may take, and the moves between them.
 *
 * A status is reduced to a set of facts, and a table lists the contradictory sets. A contradiction
 * that is already stored is tolerated, so that a controller can always go on writing.
 */
#include "api/kube/object/timestamp.h"
#include "api/kube/rules/groups/groups.h"

enum fact {
    FAILED = 1 << 0,
    COMPLETE = 1 << 1,
    FAILING = 1 << 2,
    SUCCEEDING = 1 << 3,
    FINISHED = 1 << 4,
    HAS_END = 1 << 5,
    ENDS_BEFORE_START = 1 << 6,
    LACKS_START = 1 << 7,
    HAS_ACTIVE = 1 << 8,
    HAS_UNCOUNTED = 1 << 9,
    HAS_TERMINATING = 1 << 10,
    TOO_MANY_READY = 1 << 11,
    HAS_SUCCESS_POLICY = 1 << 12,
};

static const struct contradiction {
    unsigned with, without;
    const char *path, *detail;
} contradictions[] = {
    {COMPLETE | FAILED, 0, "conditions", "cannot set Complete=True and Failed=true conditions"},
    {COMPLETE | FAILING, 0, "conditions",
     "cannot set Complete=True and FailureTarget=true conditions"},
    {HAS_END, COMPLETE, "completionTime",
     "cannot set completionTime when there is no Complete=True condition"},
    {COMPLETE, HAS_END, "completionTime", "completionTime is required for Complete jobs"},
    {ENDS_BEFORE_START, 0, "completionTime", "must be equal to or after `startTime`"},
    {FAILED, FAILING, "conditions",
     "cannot set Failed=True condition without the FailureTarget=true condition"},
    {COMPLETE, SUCCEEDING, "conditions",
     "cannot set Complete=True condition without the SuccessCriteriaMet=true condition"},
    {FINISHED | HAS_ACTIVE, 0, "active", "active>0 is invalid for finished job"},
    {FINISHED | LACKS_START, 0, "startTime", "startTime is required for finished job"},
    {FINISHED | HAS_UNCOUNTED, 0, "uncountedTerminatedPods", "must be empty for finished job"},
    {FINISHED | HAS_TERMINATING, 0, "terminating", "terminating>0 is invalid for finished job"},
    {TOO_MANY_READY, 0, "ready", "cannot set more ready pods than active"},
    {SUCCEEDING | FAILED, 0, "conditions",
     "cannot set SuccessCriteriaMet=True and Failed=true conditions"},
    {SUCCEEDING | FAILING, 0, "conditions",
     "cannot set SuccessCriteriaMet=True and FailureTarget=true conditions"},
    {HAS_SUCCESS_POLICY | COMPLETE, SUCCEEDING, "conditions",
     "cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True"},
};

/* Reads a list such as "1,3-5" one interval at a time. */
struct intervals {
    struct arena *arena;
    char *rest;
    int64_t completions;
    int64_t first, last;
    const char *error;
};

static struct intervals intervals_of(const struct check *c, const char *path, int64_t completions)
{
    const char *text = val_str(c->v, path);
    return (struct intervals){c->arena, *text != '\0' ? str_copy(c->arena, text) : NULL,
                              completions, .last = -1};
}

static bool next_index(struct intervals *list, const char *text)
{
    struct arena *a = list->arena;
    int64_t previous = list->last;
    if (!str_to_int(text, &list->last)) {
        list->error =
            str_printf(a, "cannot convert string to integer for index: %s", str_quote(a, text));
    } else if (list->last >= list->completions) {
        list->error = str_printf(a, "too large index: %s", str_quote(a, text));
    } else if (list->last <= previous) {
        list->error =
            str_printf(a, "non-increasing order, previous: %" PRId64 ", current: %" PRId64,
                       previous, list->last);
    }
    return list->error == NULL;
}

static bool next_interval(struct intervals *list)
{
    char *text = strsep(&list->rest, ",");
    if (text != NULL && strchr(text, '-') != strrchr(text, '-')) {
        list->error = str_printf(list->arena,
                                 "the fragment %s violates the requirement that an index interval "
                                 "can have at most two parts separated by '-'",
                                 str_quote(list->arena, text));
        return false;
    }
    if (text == NULL || !next_index(list, strsep(&text, "-"))) {
        return false;
    }
    list->first = list->last;
    return text == NULL || next_index(list, text);
}

int64_t check_job_indexes(const struct check *c, const char *path, int64_t completions)
{
    struct intervals list = intervals_of(c, path, completions);
    int64_t n = 0;
    while (next_interval(&list)) {
        n += list.last - list.first + 1;
    }
    if (list.error != NULL) {
        cause_invalid(c, path, "error parsing %s: %s", path, list.error);
    }
    return list.error == NULL ? n : 0;
}

static void check_no_overlap(const struct check *c, int64_t completions)
{
    struct intervals done = intervals_of(c, "completedIndexes", completions);
    struct intervals failed = intervals_of(c, "failedIndexes", completions);
    bool more = next_interval(&done) && next_interval(&failed);
    while (more && (done.last < failed.first || failed.last < done.first)) {
        more = next_interval(done.last < failed.first ? &done : &failed);
    }
    if (more) {
        cause_invalid(c, "failedIndexes",
                      "failedIndexes and completedIndexes overlap at index: %" PRId64,
                      done.first > failed.first ? done.first : failed.first);
    }
}

static void check_indexes(const struct check *c)
{
    const struct val *spec = val_at(c->change->object, "spec");
    int64_t completions = val_int_or(spec, "completions", INT32_MAX);
    bool done = val_has(c->v, "completedIndexes") && check_changed(c, "completedIndexes");
    bool failed = val_has(c->v, "failedIndexes") && check_changed(c, "failedIndexes");
    if (done) {
        check_job_indexes(c, "completedIndexes", completions);
    }
    if (done && !val_str_is(spec, "completionMode", "Indexed")) {
        cause_invalid(c, "completedIndexes",
                      "cannot set non-empty completedIndexes when non-indexed completion mode");
    }
    if (failed && val_has(spec, "backoffLimitPerIndex")) {
        check_job_indexes(c, "failedIndexes", completions);
    } else if (failed) {
        cause_invalid(c, "failedIndexes",
                      "cannot set non-null failedIndexes when backoffLimitPerIndex is null");
    }
    if (done || failed) {
        check_no_overlap(c, completions);
    }
}

bool job_condition_holds(const struct val *status, const char *type)
{
    VAL_EACH (condition, val_at(status, "conditions")) {
        if (val_str_is(condition, "type", type) && val_str_is(condition, "status", "True")) {
            return true;
        }
    }
    return false;
}

static unsigned facts_of(const struct val *job)
{
    const struct val *status = val_at(job, "status");
    const struct val *uncounted = val_at(status, "uncountedTerminatedPods");
    bool never_starts =
        val_bool(job, "spec.suspend") && val_int_or(job, "spec.completions", 1) == 0;
    bool has_end = val_has(status, "completionTime");
    bool reversed = timestamp_at(status, "completionTime") < timestamp_at(status, "startTime");
    unsigned facts = job_condition_holds(status, "Failed") ? FAILED | FINISHED : 0;
    facts |= job_condition_holds(status, "Complete") ? COMPLETE | FINISHED : 0;
    facts |= job_condition_holds(status, "FailureTarget") ? FAILING : 0;
    facts |= job_condition_holds(status, "SuccessCriteriaMet") ? SUCCEEDING : 0;
    facts |= has_end ? HAS_END : 0;
    facts |= has_end && reversed ? ENDS_BEFORE_START : 0;
    facts |= !val_has(status, "startTime") && !never_starts ? LACKS_START : 0;
    facts |= val_int(status, "active") > 0 ? HAS_ACTIVE : 0;
    facts |= field_is_set(uncounted, "succeeded") || field_is_set(uncounted, "failed")
                 ? HAS_UNCOUNTED
                 : 0;
    facts |= val_int(status, "terminating") > 0 ? HAS_TERMINATING : 0;
    facts |=
        val_int_or(status, "ready", INT64_MIN) > val_int(status, "active") ? TOO_MANY_READY : 0;
    facts |= val_has(job, "spec.successPolicy") ? HAS_SUCCESS_POLICY : 0;
    return facts;
}

static void refuse_conditions(const struct check *c, const char *detail)
{
    cause_add(c, "conditions", CAUSE_INVALID, NULL, detail);
}

static void check_consistent(const struct check *c)
{
    unsigned now = facts_of(c->change->object);
    unsigned before = facts_of(c->change->old);
    for (size_t i = 0; i < ARRAY_LEN(contradictions); i++) {
        const struct contradiction *row = &contradictions[i];
        unsigned mask = row->with | row->without;
        if ((now & mask) != row->with || (before & mask) == row->with) {
            continue;
        }
        if (str_eq(row->path, "conditions")) {
            refuse_conditions(c, row->detail);
        } else if (val_has(c->v, row->path)) {
            cause_invalid(c, row->path, "%s", row->detail);
        } else {
            cause_required(c, row->path, row->detail);
        }
    }
}

static bool lost(const struct check *c, const char *type)
{
    return job_condition_holds(c->old, type) && !job_condition_holds(c->v, type);
}

static void check_outcome_stays(const struct check *c)
{
    for (const char *const *type = STRINGS("Failed", "Complete", "FailureTarget"); *type != NULL;
         type++) {
        if (lost(c, *type)) {
            refuse_conditions(
                c, str_printf(c->arena, "cannot disable the terminal %s=True condition", *type));
        }
    }
}

static void check_success_stays(const struct check *c)
{
    if (lost(c, "SuccessCriteriaMet")) {
        refuse_conditions(c, "cannot disable the SuccessCriteriaMet=True condition");
    }
    if ((facts_of(c->change->old) & (COMPLETE | SUCCEEDING)) == COMPLETE &&
        job_condition_holds(c->v, "SuccessCriteriaMet")) {
        refuse_conditions(
            c, "cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions");
    }
}

static void check_uncounted(const struct check *c)
{
    struct dict seen = {.arena = c->arena};
    for (const char *const *list = STRINGS("succeeded", "failed"); *list != NULL; list++) {
        CHECK_EACH (uid, c, *list) {
            if (uid->v->len == 0) {
                cause_invalid(uid, "", "must not be empty");
            } else {
                check_unique(uid, "", &seen);
            }
        }
    }
}

static void check_counter(const struct check *c)
{
    if (val_int(c->v, "") < val_int(c->old, "")) {
        cause_invalid_int(c, "", val_int(c->v, ""), "cannot decrease the %s counter", c->name);
    }
}

static bool cannot_shrink(const struct check *c)
{
    const struct val *spec = val_at(c->change->object, "spec");
    return !val_str_is(spec, "completionMode", "Indexed") ||
           val_int(spec, "completions") != val_int(spec, "parallelism");
}

static bool had_ended(const struct check *c)
{
    return val_has(c->old, "completionTime");
}

static bool keeps_running(const struct check *c)
{
    bool resumes =
        lost(c, "Suspended") &&
        val_str_is(val_find(val_at(c->v, "conditions"), "type", "Suspended"), "status", "False");
    return val_has(c->old, "startTime") && !val_bool(c->change->object, "spec.suspend") && !resumes;
}

const struct field_rule job_status[] = {
    {"active", NONNEGATIVE},
    {"succeeded", NONNEGATIVE},
    {"failed", NONNEGATIVE},
    {"ready", NONNEGATIVE},
    {"terminating", NONNEGATIVE},
    {"uncountedTerminatedPods", .check = check_uncounted},
    {"", .check = check_consistent},
    {"", .check = check_indexes},
    {"", .check = check_outcome_stays},
    {"failed", ALWAYS, .check = check_counter},
    {"succeeded", .applies = cannot_shrink, ALWAYS, .check = check_counter},
    {"completionTime", .when = "completionTime", .applies = had_ended, IMMUTABLE},
    {"startTime", .applies = keeps_running, .on = ON_CHANGE,
     .invalid = "field is immutable for unsuspended job once set"},
    {"", .check = check_success_stays},
    {0},
};
