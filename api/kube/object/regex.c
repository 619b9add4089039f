/* regex.c - translation from RE2 to PCRE2, and bounded searches.
 *
 * The translation refuses what only PCRE2 has, and rewrites what it would read differently.
 * PCRE2 calls back before each item of the pattern, and the callback counts the work.
 */
#include "api/kube/object/regex.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <ctype.h>
#include <pcre2.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

#define REPEAT_MAX 1000 /* in {n,m}, as in Go */
#define BACKTRACK_KIB_MAX 16384u
#define BACKTRACK_STEPS_PER_BYTE 1000 /* then the automaton takes over */
#define AUTOMATON_INTS 6000u          /* PCRE2's workspace: about 1,000 states */
#define AUTOMATON_STEP_COST 4

struct translation {
    struct bytes out;
    const char *at, *end;
    const char *class_start;  /* inside [...]; else NULL */
    const char *repeat_start; /* when the last token was a repetition; else NULL */
    bool has_operand;
    bool captures;
    const char *problem;
    struct slice culprit;
};

struct meter {
    int64_t left;
    size_t position;
    bool automaton;
};

static void refuse(struct translation *t, const char *problem, const char *start, const char *end)
{
    t->problem = problem;
    t->culprit = slice_of(start, (size_t)((end < t->end ? end : t->end) - start));
}

/* Consume `len` bytes, and write `text` or else these bytes. */
static void emit(struct translation *t, size_t len, const char *text)
{
    bytes_add(&t->out, text == NULL ? t->at : text, text == NULL ? len : strlen(text));
    t->at += len;
}

static void translate_escape(struct translation *t)
{
    char c = t->at[1];
    bool octal = c == '0' || (c >= '1' && c <= '7' && t->at[2] >= '0' && t->at[2] <= '7');
    if (c == '\0') {
        refuse(t, "trailing backslash at end of expression", t->at, t->at);
    } else if (c == 'Q') {
        const char *close = strstr(t->at, "\\E");
        emit(t, (size_t)((close == NULL ? t->end : close + 2) - t->at), NULL);
    } else if (isalnum((uint8_t)c) && !octal && strchr("aftnrvxdDsSwWpPAbBz", c) == NULL) {
        refuse(t, "invalid escape sequence", t->at, t->at + 2);
    } else if (strchr("pPx", c) != NULL && t->at[2] == '{') {
        size_t len = strcspn(t->at, "}");
        emit(t, len + (t->at[len] == '}'), NULL);
    } else {
        emit(t, (c == 'p' || c == 'P') && t->at[2] != '\0' ? 3 : 2, c == 'v' ? "\\x0b" : NULL);
    }
    if (t->class_start != NULL && *t->at == '-' && strchr("dDsSwWpP", c) != NULL) {
        emit(t, 1, "\\-"); /* [\w-.] holds no range */
    }
}

static void translate_in_class(struct translation *t)
{
    size_t name = str_starts(t->at, "[:") ? strspn(t->at + 2, "^abcdefghijklmnopqrstuvwxyz") : 0;
    if (name > 0 && str_starts(t->at + 2 + name, ":]")) {
        emit(t, name + 4, NULL);
        emit(t, *t->at == '-', *t->at == '-' ? "\\-" : "");
        return;
    }
    if (*t->at == ']' && t->at > t->class_start + 1 + (t->class_start[1] == '^')) {
        t->class_start = NULL;
    } else if (strchr("[.:=", *t->at) != NULL) {
        emit(t, 0, "\\"); /* PCRE2 would look for a POSIX name */
    }
    emit(t, 1, NULL);
}

static void translate_group(struct translation *t)
{
    const char *at = t->at;
    size_t flags = at[1] == '?' ? strspn(at + 2, "imsU-") : 0;
    if (at[1] != '?') {
        emit(t, 1, t->captures ? NULL : "(?:");
    } else if (str_starts(at, "(?P<") || str_starts(at, "(?<")) {
        const char *end = strchr(at, '<') + 1;
        while (isalnum((uint8_t)*end) || *end == '_') {
            end++;
        }
        if (*end != '>' || end[-1] == '<') {
            refuse(t, "invalid named capture", at, at + strcspn(at, ">") + 1);
            return;
        }
        emit(t, (size_t)(end + 1 - at), t->captures ? NULL : "(?:");
    } else if (at[2 + flags] == ':' || at[2 + flags] == ')') {
        emit(t, flags + 3, NULL);
    } else {
        refuse(t, "invalid or unsupported Perl syntax", at, at + flags + 3);
    }
}

/* The length of the repetition at the cursor, or 0. */
static size_t repetition(struct translation *t)
{
    if (*t->at == '*' || *t->at == '+' || *t->at == '?') {
        return t->at[1] == '?' ? 2 : 1;
    }
    if (*t->at != '{' || !isdigit((uint8_t)t->at[1])) {
        return 0;
    }
    char *end = NULL;
    long min = strtol(t->at + 1, &end, 10);
    end += *end == ',';
    long max = isdigit((uint8_t)*end) ? strtol(end, &end, 10) : min;
    if (*end != '}') {
        return 0;
    }
    if (max > REPEAT_MAX || max < min) {
        refuse(t, "invalid repeat count", t->at, end + 1);
    }
    return (size_t)(end - t->at) + (end[1] == '?' ? 2 : 1);
}

static void translate_token(struct translation *t)
{
    const char *start = t->at;
    size_t repeat = t->class_start == NULL ? repetition(t) : 0;
    if (*start == '\\') {
        translate_escape(t);
    } else if (t->class_start != NULL) {
        translate_in_class(t);
    } else if (repeat > 0 && t->repeat_start != NULL) {
        refuse(t, "invalid nested repetition operator", t->repeat_start, start + repeat);
    } else if (repeat > 0 && !t->has_operand) {
        refuse(t, "missing argument to repetition operator", start, start + repeat);
    } else if (repeat > 0) {
        emit(t, repeat, NULL);
    } else if (*start == '(') {
        translate_group(t);
    } else if ((*start == '^' || *start == '$') && strspn(start + 1, "*+?") > 0) {
        emit(t, 1, *start == '^' ? "(?:^)" : "(?:$)"); /* Go can repeat an anchor */
    } else {
        t->class_start = *start == '[' ? start : NULL;
        emit(t, 1, *start == '{' ? "\\{" : NULL);
    }
    t->repeat_start = repeat > 0 ? start : NULL;
    t->has_operand = *start != '(' && *start != '|';
}

static const char *go_problem(int pcre2_error)
{
    switch (pcre2_error) {
    case PCRE2_ERROR_MISSING_CLOSING_PARENTHESIS:
        return "missing closing )";
    case PCRE2_ERROR_UNMATCHED_CLOSING_PARENTHESIS:
        return "unexpected )";
    case PCRE2_ERROR_CLASS_RANGE_ORDER:
    case PCRE2_ERROR_CLASS_INVALID_RANGE:
    case PCRE2_ERROR_UNKNOWN_POSIX_CLASS:
    case PCRE2_ERROR_UNKNOWN_UNICODE_PROPERTY:
        return "invalid character class range";
    case PCRE2_ERROR_PATTERN_TOO_LARGE:
        return "expression too large";
    case PCRE2_ERROR_PARENTHESES_NEST_TOO_DEEP:
        return "expression nests too deeply";
    default:
        return "invalid or unsupported Perl syntax";
    }
}

static void *allocate_in_arena(size_t size, void *arena)
{
    return xarena_alloc(arena, size);
}

static void leave_in_arena(void *memory, void *arena)
{
    (void)memory;
    (void)arena;
}

static const char *compile(struct arena *a, struct slice pattern, bool captures,
                           const struct kube_regex **out)
{
    const char *text = str_of_slice(a, pattern);
    struct translation t = {
        .at = text, .end = text + pattern.len, .captures = captures, .culprit = pattern};
    bytes_reserve(&t.out, pattern.len);
    while (t.at < t.end && t.problem == NULL) {
        translate_token(&t);
    }
    if (t.problem == NULL && t.class_start != NULL) {
        refuse(&t, "missing closing ]", t.class_start, t.end);
    }
    if (t.problem == NULL) {
        pcre2_general_context *memory =
            pcre2_general_context_create(allocate_in_arena, leave_in_arena, a);
        uint32_t options = PCRE2_UTF | PCRE2_DOLLAR_ENDONLY | PCRE2_ALT_CIRCUMFLEX |
                           PCRE2_AUTO_CALLOUT | PCRE2_NO_AUTO_POSSESS;
        int error = 0;
        size_t offset = 0;
        *out = (const struct kube_regex *)pcre2_compile(
            t.out.data, t.out.len, options, &error, &offset, pcre2_compile_context_create(memory));
        t.problem = *out == NULL ? go_problem(error) : NULL;
    }
    bytes_deinit(&t.out);
    return t.problem == NULL ? NULL
                             : str_printf(a, "error parsing regexp: %s: `%s`", t.problem,
                                          str_of_slice(a, t.culprit));
}

const char *kube_regex_compile(struct arena *a, struct slice pattern, const struct kube_regex **out)
{
    return compile(a, pattern, false, out);
}

const char *kube_regex_compile_groups(struct arena *a, struct slice pattern,
                                      const struct kube_regex **out)
{
    return compile(a, pattern, true, out);
}

static int count_step(pcre2_callout_block *block, void *arg)
{
    struct meter *meter = arg;
    int64_t moved = llabs((int64_t)block->current_position - (int64_t)meter->position);
    meter->position = block->current_position;
    meter->left -= meter->automaton ? AUTOMATON_STEP_COST * (1 + moved) : 1 + moved / 8;
    return meter->left < 0 ? PCRE2_ERROR_CALLOUT : 0;
}

enum regex_result kube_regex_find(const struct kube_regex *regex, struct slice text, size_t from,
                                  int64_t *budget, struct slice *match)
{
    const pcre2_code *code = (const pcre2_code *)regex;
    const uint8_t *data = text.len == 0 ? (const uint8_t *)"" : text.data;
    pcre2_match_data *found = pcre2_match_data_create(1, NULL);
    pcre2_match_context *context = pcre2_match_context_create(NULL);
    ASSERT(found != NULL && context != NULL);
    *budget -= (int64_t)(text.len - from) / 16; /* PCRE2 checks the encoding first */
    int64_t share = ((int64_t)text.len + 1) * BACKTRACK_STEPS_PER_BYTE;
    share = match != NULL ? *budget : share < *budget / 2 ? share : *budget / 2;
    struct meter meter = {.left = share, .position = from};
    pcre2_set_callout(context, count_step, &meter);
    pcre2_set_heap_limit(context, BACKTRACK_KIB_MAX);
    int result = pcre2_match(code, data, text.len, from, 0, found, context);
    meter.left += *budget - share;
    if (result < PCRE2_ERROR_NOMATCH && match == NULL) {
        int *workspace = xalloc(AUTOMATON_INTS * sizeof(int));
        meter.automaton = true;
        result = pcre2_dfa_match(code, data, text.len, from, PCRE2_DFA_SHORTEST, found, context,
                                 workspace, AUTOMATON_INTS);
        free(workspace);
    } else if (result >= 0 && match != NULL) {
        const size_t *ends = pcre2_get_ovector_pointer(found);
        *match = slice_of(data + ends[0], ends[1] - ends[0]);
    }
    *budget = meter.left;
    pcre2_match_context_free(context);
    pcre2_match_data_free(found);
    bool invalid_text = result <= PCRE2_ERROR_UTF8_ERR1 && result >= PCRE2_ERROR_UTF8_ERR21;
    return result >= 0                                     ? REGEX_MATCH
           : result == PCRE2_ERROR_NOMATCH || invalid_text ? REGEX_NO_MATCH
                                                           : REGEX_TOO_COSTLY;
}

struct val *kube_regex_groups(struct arena *a, const struct kube_regex *regex, const char *text,
                              int64_t budget)
{
    const pcre2_code *code = (const pcre2_code *)regex;
    uint32_t n_groups = 0;
    pcre2_pattern_info(code, PCRE2_INFO_CAPTURECOUNT, &n_groups);
    pcre2_match_data *found = pcre2_match_data_create(n_groups + 1, NULL);
    pcre2_match_context *context = pcre2_match_context_create(NULL);
    ASSERT(found != NULL && context != NULL);
    struct meter meter = {.left = budget};
    pcre2_set_callout(context, count_step, &meter);
    pcre2_set_heap_limit(context, BACKTRACK_KIB_MAX);
    int n = pcre2_match(code, (const uint8_t *)text, strlen(text), 0, 0, found, context);
    struct val *groups = n > 0 ? val_new_map(a) : NULL;
    const size_t *ends = pcre2_get_ovector_pointer(found);
    for (int i = 0; i < n; i++, ends += 2) {
        if (ends[1] > ends[0]) {
            val_add(groups, str_printf(a, "%d", i),
                    val_new_slice(a, slice_of(text + ends[0], ends[1] - ends[0])));
        }
    }
    uint32_t n_names = 0;
    uint32_t row_bytes = 0;
    const uint8_t *row = NULL; /* the group's number in two bytes, then its name */
    pcre2_pattern_info(code, PCRE2_INFO_NAMECOUNT, &n_names);
    pcre2_pattern_info(code, PCRE2_INFO_NAMEENTRYSIZE, &row_bytes);
    pcre2_pattern_info(code, PCRE2_INFO_NAMETABLE, &row);
    for (; groups != NULL && n_names > 0; n_names--, row += row_bytes) {
        const char *group = val_str(groups, str_printf(a, "%d", row[0] << 8 | row[1]));
        val_add(groups, (const char *)row + 2, val_new_str(a, group));
    }
    pcre2_match_context_free(context);
    pcre2_match_data_free(found);
    return groups;
}
