/* regex.c - matches(), find() and findAll(). */
#include "api/kube/cel/library.h"

enum { TEST, FIRST, ALL };

static bool search(struct cel_run *run, const struct kube_regex *regex, struct slice text,
                   size_t from, struct slice *match)
{
    int64_t budget = REGEX_STEPS_MAX;
    enum regex_result result = kube_regex_find(regex, text, from, &budget, match);
    uint64_t steps = result == REGEX_TOO_COSTLY ? UINT64_MAX : (uint64_t)(REGEX_STEPS_MAX - budget);
    return cel_step(run, steps) && result == REGEX_MATCH;
}

static struct cel_value find_all(const struct cel_call *call, const struct kube_regex *regex)
{
    struct slice text = call->args[0].text;
    uint64_t limit = call->n == 3 ? call->args[2].natural : UINT64_MAX;
    struct cel_value found = cel_collection_new(call->run, CEL_TYPE_OF(LIST));
    struct slice match;
    size_t last_end = SIZE_MAX;
    size_t from = 0;
    while (from <= text.len && cel_size(found) < limit &&
           search(call->run, regex, text, from, &match)) {
        size_t end = (size_t)(match.data - text.data) + match.len;
        if (end != last_end) { /* an empty match directly behind another one does not count */
            cel_append(call->run, found, cel_string(match));
        }
        last_end = end;
        from = match.len > 0 ? end : end + 1;
        while (from < text.len && (text.data[from] & 0xc0) == 0x80) {
            from++;
        }
    }
    return found;
}

static struct cel_value find(const struct cel_call *call)
{
    struct cel_run *run = call->run;
    const struct kube_regex *regex = call->regex;
    if (regex == NULL) {
        const char *error = kube_regex_compile(run->arena, call->args[1].text, &regex);
        cel_step(run, CEL_SLOW_STEPS + call->args[1].text.len);
        if (error != NULL) {
            return cel_errorf(run, "%s%s", call->variant == TEST ? "" : "Illegal regex: ", error);
        }
    }
    if (call->variant == ALL) {
        return find_all(call, regex);
    }
    if (call->variant == TEST) {
        return cel_bool(search(run, regex, call->args[0].text, 0, NULL));
    }
    struct slice match;
    return search(run, regex, call->args[0].text, 0, &match) ? cel_string(match) : cel_str("");
}

const struct cel_function cel_regex_functions[] = {
    {"matches", "string.(string) bool", find, COST_REGEX, TEST},
    {"matches", "(string,string) bool", find, COST_UNIT, TEST},
    {"find", "string.(string) string", find, COST_REGEX, FIRST},
    {"findAll", "string.(string) list(string)", find, COST_REGEX, ALL},
    {"findAll", "string.(string,int) list(string)", find, COST_REGEX, ALL},
    {0},
};
