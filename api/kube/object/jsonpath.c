/* jsonpath.c - a path is a chain of steps, searched depth first until one value is found. */
#include "api/kube/object/jsonpath.h"

#include <stdlib.h>

enum step_kind { STEP_SELF, STEP_MEMBER, STEP_CHILDREN, STEP_DESCEND, STEP_RANGE, STEP_FILTER };
enum outcome { LESS = 1, EQUAL = 2, GREATER = 4, NEVER = 8 };

struct operand {
    const struct jsonpath *path; /* relative to the element; NULL for a literal */
    const struct val *literal;
};

struct jsonpath {
    enum step_kind kind;
    struct jsonpath *next;
    struct jsonpath *alternative; /* the next part of `[a,b]` */
    struct slice name;            /* MEMBER */
    int64_t start, end, stride;   /* RANGE; negative positions count from the end */
    struct operand left, right;   /* FILTER */
    unsigned accepted;            /* FILTER: outcomes; 0 asks only that `left` exists */
};

struct parser {
    struct arena *arena;
    const char *at;
    const char *error;
    unsigned n_steps;
};

struct search {
    size_t n_visits;
    unsigned depth;
};

static struct jsonpath *parse_steps(struct parser *p, const char *name_ends);

static void fail(struct parser *p, const char *error)
{
    p->error = p->error != NULL ? p->error : error;
    p->at = "";
}

static bool take(struct parser *p, const char *token)
{
    p->at += strspn(p->at, " \t");
    bool found = str_starts(p->at, token);
    p->at += found ? strlen(token) : 0;
    return found;
}

static struct jsonpath *new_step(struct parser *p, enum step_kind kind)
{
    if (++p->n_steps > JSONPATH_STEPS_MAX) {
        fail(p, "too many steps");
    }
    struct jsonpath *step = xarena_calloc(p->arena, 1, sizeof(*step));
    step->kind = kind;
    return step;
}

/* The text before any of `ends`. A backslash takes the next character literally. */
static struct slice parse_name(struct parser *p, const char *ends)
{
    struct bytes name = {0};
    while (strchr(ends, *p->at) == NULL) {
        p->at += p->at[0] == '\\' && p->at[1] != '\0';
        bytes_add(&name, p->at++, 1);
    }
    return slice_str(str_take_bytes(p->arena, &name));
}

static bool parse_quoted(struct parser *p, struct slice *text)
{
    if (!take(p, "'") && !take(p, "\"")) {
        return false;
    }
    const char quote[] = {p->at[-1], '\0'};
    *text = parse_name(p, quote);
    if (!take(p, quote)) {
        fail(p, "unterminated quoted string");
    }
    return true;
}

static struct operand parse_operand(struct parser *p)
{
    struct slice text;
    if (parse_quoted(p, &text)) {
        return (struct operand){.literal = val_new_slice(p->arena, text)};
    }
    bool truth = take(p, "true");
    if (truth || take(p, "false")) {
        return (struct operand){.literal = val_new_bool(p->arena, truth)};
    }
    char *end;
    double number = strtod(p->at, &end);
    if (end != p->at) {
        p->at = end;
        return (struct operand){.literal = val_new_double(p->arena, number)};
    }
    return (struct operand){.path = parse_steps(p, " \t.,[]$@{})!<>=")};
}

static struct jsonpath *parse_filter(struct parser *p)
{
    static const struct {
        const char *token;
        unsigned accepted;
    } comparisons[] = {
        {"==", EQUAL}, {"!=", LESS | GREATER}, {"<=", LESS | EQUAL}, {">=", GREATER | EQUAL},
        {"<", LESS},   {">", GREATER},
    };
    struct jsonpath *step = new_step(p, STEP_FILTER);
    step->left = parse_operand(p);
    for (size_t i = 0; i < ARRAY_LEN(comparisons) && step->accepted == 0; i++) {
        if (take(p, comparisons[i].token)) {
            step->accepted = comparisons[i].accepted;
            step->right = parse_operand(p);
        }
    }
    if (take(p, ")]")) {
        return step;
    }
    /* Go parses a bare word or an unknown operator, and only then finds nothing. */
    const char *end = strstr(p->at, ")]");
    if (end == NULL) {
        fail(p, "unterminated filter");
    } else {
        p->at = end + strlen(")]");
        step->accepted = NEVER;
    }
    return step;
}

static int64_t parse_position(struct parser *p, int64_t fallback)
{
    char *end;
    long long position = strtoll(p->at, &end, 10);
    if (end == p->at || position < INT32_MIN || position > INT32_MAX) {
        return fallback;
    }
    p->at = end;
    return position;
}

/* What follows an opening bracket, or a comma inside one. */
static struct jsonpath *parse_subscript(struct parser *p)
{
    struct jsonpath *step = new_step(p, STEP_RANGE);
    step->end = INT32_MAX;
    step->stride = 1;
    if (parse_quoted(p, &step->name)) {
        step->kind = STEP_MEMBER;
    } else if (!take(p, "*")) {
        step->start = parse_position(p, 0);
        if (take(p, ":")) {
            step->end = parse_position(p, INT32_MAX);
            step->stride = take(p, ":") ? parse_position(p, 1) : 1;
        } else if (step->start != -1) {
            step->end = step->start + 1;
        }
    }
    if (take(p, ",")) {
        step->alternative = parse_subscript(p);
    } else if (!take(p, "]")) {
        fail(p, *p->at == '\0' ? "unterminated array" : "invalid array index");
    }
    return step;
}

static struct jsonpath *parse_member(struct parser *p, const char *name_ends)
{
    if (*p->at == '.') {
        return new_step(p, STEP_DESCEND); /* the second dot starts the next step */
    }
    struct slice name = parse_name(p, name_ends);
    if (name.len == 0) {
        return new_step(p, STEP_SELF);
    }
    struct jsonpath *step =
        new_step(p, slice_eq(name, slice_str("*")) ? STEP_CHILDREN : STEP_MEMBER);
    step->name = name;
    return step;
}

static struct jsonpath *parse_steps(struct parser *p, const char *name_ends)
{
    struct jsonpath *first = new_step(p, STEP_SELF);
    for (struct jsonpath *last = first; last != NULL; last = last->next) {
        if (take(p, "@") || take(p, "$")) {
            last->next = new_step(p, STEP_SELF);
        } else if (take(p, "[?(")) {
            last->next = parse_filter(p);
        } else if (take(p, "[")) {
            last->next = parse_subscript(p);
        } else if (take(p, ".")) {
            last->next = parse_member(p, name_ends);
        }
    }
    return first;
}

static const struct val *find(struct search *s, const struct jsonpath *step, const struct val *v);

static bool as_number(const struct val *v, double *number)
{
    if (!val_is(v, VAL_INT) && !val_is(v, VAL_DOUBLE)) {
        return false;
    }
    *number = v->type == VAL_INT ? (double)v->integer : v->real;
    return true;
}

/* An outcome, or 0 for values that cannot be compared. */
static unsigned compare(const struct val *x, const struct val *y)
{
    double left = 0;
    double right = 0;
    if (val_is(x, VAL_STRING) && val_is(y, VAL_STRING)) {
        left = slice_cmp(val_slice(x, ""), val_slice(y, ""));
    } else if (val_is(x, VAL_BOOL) && val_is(y, VAL_BOOL)) {
        left = x->boolean - y->boolean;
    } else if (!as_number(x, &left) || !as_number(y, &right)) {
        return 0;
    }
    return left < right ? LESS : left > right ? GREATER : EQUAL;
}

static const struct val *evaluate(struct search *s, struct operand o, const struct val *element)
{
    return o.path != NULL ? find(s, o.path, element) : o.literal;
}

static bool passes(struct search *s, const struct jsonpath *filter, const struct val *element)
{
    const struct val *left = evaluate(s, filter->left, element);
    if (filter->accepted == 0) {
        return left != NULL;
    }
    return (compare(left, evaluate(s, filter->right, element)) & filter->accepted) != 0;
}

static bool in_range(const struct jsonpath *range, int64_t index, int64_t n)
{
    int64_t start = range->start + (range->start < 0 ? n : 0);
    int64_t end = range->end + (range->end < 0 ? n : 0);
    return range->stride > 0 && index >= start && index < end &&
           (index - start) % range->stride == 0;
}

static bool selects(struct search *s, const struct jsonpath *step, const struct val *parent,
                    const struct val *child, int64_t index)
{
    switch (step->kind) {
    case STEP_MEMBER:
        return parent->type == VAL_MAP && slice_eq(val_key(child), step->name);
    case STEP_RANGE:
        return parent->type == VAL_LIST && in_range(step, index, parent->len);
    case STEP_FILTER:
        return parent->type == VAL_LIST && passes(s, step, child);
    case STEP_CHILDREN:
    case STEP_DESCEND:
        return true;
    case STEP_SELF:
        break;
    }
    return false;
}

static const struct val *find(struct search *s, const struct jsonpath *step, const struct val *v)
{
    if (step == NULL || v == NULL) {
        return v;
    }
    if (step->kind == STEP_SELF) {
        return find(s, step->next, v);
    }
    if (s->depth == JSONPATH_DEPTH_MAX) {
        return NULL;
    }
    s->depth++;
    bool descend = step->kind == STEP_DESCEND;
    const struct val *found = descend ? find(s, step->next, v) : NULL;
    for (const struct jsonpath *part = step; part != NULL; part = part->alternative) {
        int64_t index = 0;
        VAL_EACH (child, v) {
            if (found != NULL || ++s->n_visits > JSONPATH_VISITS_MAX) {
                break;
            }
            if (selects(s, part, v, child, index++)) {
                found = find(s, descend ? step : step->next, child);
            }
        }
    }
    s->depth--;
    return found;
}

const char *jsonpath_parse(struct arena *a, const char *text, const struct jsonpath **out)
{
    struct parser p = {.arena = a, .at = text};
    const struct jsonpath *path = parse_steps(&p, " \t\r\n.,[]$@{}");
    if (*p.at != '\0') {
        fail(&p, str_printf(a, "unrecognized text %s", str_quote(a, p.at)));
    }
    *out = p.error == NULL ? path : NULL;
    return p.error;
}

const struct val *jsonpath_first(const struct jsonpath *path, const struct val *root)
{
    return find(&(struct search){0}, path, root);
}
