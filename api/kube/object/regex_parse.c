/* regex_parse.c - from Go's syntax to a tree, with Go's messages. */
#include "api/kube/object/regex_internal.h"

#include <ctype.h>

#include "base/utf8.h"

#define REPEAT_MAX 1000 /* in {n,m}, and for the product of nested counts, as in Go */
#define DEPTH_MAX 250u  /* of parentheses, and of stacked repetitions; bounds the recursion */
#define CHARACTER_MAX 0x10FFFFu
#define BAD_COUNT "invalid repeat count"
#define TOO_DEEP "expression nests too deeply"

void regex_refuse(struct regex_parser *p, const char *problem, const char *from)
{
    if (p->problem == NULL) {
        p->problem = problem;
        p->culprit = from != NULL ? slice_of(from, (size_t)(p->at - from))
                                  : slice_of(p->start, (size_t)(p->end - p->start));
    }
    p->at = p->end;
}

static bool take(struct regex_parser *p, const char *token)
{
    bool found = str_starts(p->at, token);
    p->at += found ? strlen(token) : 0;
    return found;
}

/* 0 at the end. The pattern is valid UTF-8. */
static uint32_t take_plain(struct regex_parser *p)
{
    uint32_t c = 0;
    p->at += p->at < p->end ? utf8_first(slice_of(p->at, (size_t)(p->end - p->at)), &c) : 0;
    return c;
}

/* What follows \x. Returns a number above CHARACTER_MAX for a mistake. */
static uint32_t take_hexadecimal(struct regex_parser *p)
{
    bool braced = take(p, "{");
    uint32_t value = 0;
    for (size_t n = 0; value <= CHARACTER_MAX && (braced || n < 2); n++) {
        uint32_t c = take_plain(p);
        if (braced && c == '}' && n > 0) {
            break;
        }
        value =
            c < 0x80 && isxdigit((int)c) ? value * 16 + (c & 15) + (c > '9' ? 9 : 0) : UINT32_MAX;
    }
    return value;
}

static bool is_octal(uint32_t c)
{
    return c >= '0' && c <= '7';
}

uint32_t regex_take_character(struct regex_parser *p)
{
    static const char controls[0x80] = {
        ['a'] = '\a', ['f'] = '\f', ['n'] = '\n', ['r'] = '\r', ['t'] = '\t', ['v'] = '\v'};
    const char *start = p->at;
    if (!take(p, "\\")) {
        return take_plain(p);
    }
    if (p->at == p->end) {
        regex_refuse(p, "trailing backslash at end of expression", p->at);
    }
    uint32_t c = take_plain(p);
    uint32_t value = UINT32_MAX;
    if (c == '0' || (is_octal(c) && is_octal((uint8_t)*p->at))) {
        for (value = c - '0'; p->at < start + 4 && is_octal((uint8_t)*p->at); p->at++) {
            value = value * 8 + (uint32_t)(*p->at - '0');
        }
    } else if (c == 'x') {
        value = take_hexadecimal(p);
    } else if (c < 0x80 && (controls[c] != 0 || !isalnum((int)c))) {
        value = controls[c] != 0 ? (uint8_t)controls[c] : c;
    }
    if (value > CHARACTER_MAX) {
        regex_refuse(p, "invalid escape sequence", start);
    }
    return value > CHARACTER_MAX ? 0 : value;
}

/* --- nodes --- */

static struct regex_node *new_node(struct regex_parser *p, enum regex_kind kind, uint32_t value)
{
    if (++p->n_nodes > REGEX_INSTRUCTIONS_MAX) {
        regex_refuse(p, REGEX_TOO_LARGE, NULL);
    }
    struct regex_node *node = xarena_alloc(p->arena, sizeof(*node));
    *node =
        (struct regex_node){.kind = kind, .value = value, .size = kind <= REGEX_PLACE, .copies = 1};
    return node;
}

static struct regex_node *set_node(struct regex_parser *p, const struct regex_set *set)
{
    struct regex_node *node = new_node(p, REGEX_SET, 0);
    node->set = set;
    return node;
}

static struct regex_node *character_node(struct regex_parser *p, uint32_t c)
{
    bool has_cases = (p->flags & REGEX_FOLD) != 0 && (c >= 0x80 || isalpha((int)c));
    return has_cases ? set_node(p, regex_set_of_cases(p, c)) : new_node(p, REGEX_CHARACTER, c);
}

static void grow(struct regex_parser *p, struct regex_node *node, uint64_t instructions)
{
    if (node->size + instructions > REGEX_INSTRUCTIONS_MAX) {
        regex_refuse(p, REGEX_TOO_LARGE, NULL);
    } else {
        node->size += (uint32_t)instructions;
    }
}

/* Count the children, each with `extra` instructions of the parent. */
static struct regex_node *total(struct regex_parser *p, struct regex_node *parent, uint32_t extra)
{
    for (const struct regex_node *child = parent->child; child != NULL; child = child->next) {
        grow(p, parent, child->size + extra);
        parent->copies = child->copies > parent->copies ? child->copies : parent->copies;
    }
    return parent;
}

/* --- repetitions --- */

static bool take_count(struct regex_parser *p, int *count)
{
    if (!isdigit((uint8_t)p->at[0]) || (p->at[0] == '0' && isdigit((uint8_t)p->at[1]))) {
        return false;
    }
    for (*count = 0; isdigit((uint8_t)*p->at); p->at++) {
        *count = *count > REPEAT_MAX ? *count : *count * 10 + (*p->at - '0');
    }
    return true;
}

/* A brace that starts no {n}, {n,} or {n,m} is an ordinary character. */
static bool take_bounds(struct regex_parser *p, int *min, int *max)
{
    const char *start = p->at;
    if (*start == '*' || *start == '+' || *start == '?') {
        *min = *start == '+';
        *max = *p->at++ == '?' ? 1 : -1;
        return true;
    }
    bool counted = take(p, "{") && take_count(p, min);
    *max = *min;
    if (counted && take(p, ",") && !take_count(p, max)) {
        *max = -1;
    }
    if (!counted || !take(p, "}")) {
        p->at = start;
        return false;
    }
    if (*min > REPEAT_MAX || *max > REPEAT_MAX || (*max >= 0 && *max < *min)) {
        regex_refuse(p, BAD_COUNT, start);
    }
    return true;
}

/* Turn `node` into a repetition of what it was. */
static void repeat(struct regex_parser *p, struct regex_node *node, int min, int max, bool lazy)
{
    struct regex_node *body = new_node(p, node->kind, 0);
    *body = *node;
    int n = max >= 0 ? max : min > 0 ? min : 1;
    *node = (struct regex_node){.kind = REGEX_REPEAT,
                                .min = (int16_t)min,
                                .max = (int16_t)max,
                                .lazy = lazy != ((p->flags & REGEX_UNGREEDY) != 0),
                                .child = body};
    node->copies = (uint16_t)(n * body->copies > REPEAT_MAX ? REPEAT_MAX + 1 : n * body->copies);
    if (node->copies <= REPEAT_MAX) {
        grow(p, node, (uint64_t)n * body->size + (uint64_t)(n - min) + (max < 0));
    }
}

/* --- the grammar --- */

static struct regex_node *parse_choice(struct regex_parser *p);

/* What follows "(?". Returns whether a group begins; otherwise only the flags have changed. */
static bool take_flags(struct regex_parser *p, const char *start)
{
    static const char letters[] = "imsU"; /* in the order of enum regex_flag */
    bool clears = false;
    bool complete = true;
    for (;;) {
        uint32_t c = take_plain(p);
        const char *letter = c != 0 && c < 0x80 ? strchr(letters, (int)c) : NULL;
        if (letter != NULL) {
            unsigned flag = 1u << (letter - letters);
            p->flags = clears ? p->flags & ~flag : p->flags | flag;
            complete = true;
        } else if (c == '-' && !clears) {
            clears = true;
            complete = false;
        } else {
            if (!complete || (c != ':' && c != ')')) {
                regex_refuse(p, "invalid or unsupported Perl syntax", start);
            }
            return c == ':';
        }
    }
}

static struct slice take_name(struct regex_parser *p, const char *start)
{
    const char *name = p->at;
    while (isalnum((uint8_t)*p->at) || *p->at == '_') {
        p->at++;
    }
    size_t len = (size_t)(p->at - name);
    if (len == 0 || !take(p, ">")) {
        const char *close = memchr(p->at, '>', (size_t)(p->end - p->at));
        p->at = close != NULL ? close + 1 : p->end;
        regex_refuse(p, "invalid named capture", start);
    }
    return slice_of(name, len);
}

/* NULL for a change of flags, which lasts to the end of the enclosing group. */
static struct regex_node *parse_group(struct regex_parser *p)
{
    const char *start = p->at++;
    unsigned outer_flags = p->flags;
    struct slice name = slice_str("");
    bool captures = p->groups != NULL;
    if (take(p, "?P<") || take(p, "?<")) {
        name = take_name(p, start);
    } else if (take(p, "?")) {
        captures = false;
        if (!take_flags(p, start)) {
            return NULL;
        }
    }
    struct regex_node *group = NULL;
    if (captures) {
        val_push(p->groups, val_new_slice(p->arena, name));
        group = new_node(p, REGEX_GROUP, p->groups->len);
    }
    if (++p->depth > DEPTH_MAX) {
        regex_refuse(p, TOO_DEEP, NULL);
    }
    struct regex_node *body = parse_choice(p);
    if (!take(p, ")")) {
        regex_refuse(p, "missing closing )", NULL);
    }
    p->depth--;
    p->flags = outer_flags;
    if (group == NULL) {
        return body;
    }
    group->child = body;
    return total(p, group, 2);
}

static struct regex_node *parse_atom(struct regex_parser *p)
{
    static const struct {
        const char *token;
        enum regex_place place, in_lines;
    } places[] = {
        {"^", REGEX_TEXT_START, REGEX_LINE_START},
        {"$", REGEX_TEXT_END, REGEX_LINE_END},
        {"\\A", REGEX_TEXT_START, REGEX_TEXT_START},
        {"\\z", REGEX_TEXT_END, REGEX_TEXT_END},
        {"\\b", REGEX_WORD_EDGE, REGEX_WORD_EDGE},
        {"\\B", REGEX_NO_WORD_EDGE, REGEX_NO_WORD_EDGE},
    };
    if (*p->at == '(') {
        return parse_group(p);
    }
    for (size_t i = 0; i < ARRAY_LEN(places); i++) {
        if (take(p, places[i].token)) {
            bool lines = (p->flags & REGEX_LINES) != 0;
            return new_node(p, REGEX_PLACE, lines ? places[i].in_lines : places[i].place);
        }
    }
    const struct regex_set *set = regex_take_set(p);
    return set != NULL ? set_node(p, set) : character_node(p, regex_take_character(p));
}

/* Apply a repetition at the cursor to `operand`. `previous` is where the last one began, if it
 * ended at the cursor. */
static bool parse_repetition(struct regex_parser *p, struct regex_node *operand,
                             const char *previous)
{
    const char *start = p->at;
    int min = 0;
    int max = 0;
    if (!take_bounds(p, &min, &max)) {
        return false;
    }
    bool lazy = take(p, "?");
    if (previous != NULL) {
        regex_refuse(p, "invalid nested repetition operator", previous);
    } else if (operand == NULL) {
        regex_refuse(p, "missing argument to repetition operator", start);
    } else if (operand->kind == REGEX_REPEAT && ++p->n_stacked > DEPTH_MAX) {
        regex_refuse(p, TOO_DEEP, NULL); /* as in a*(?i)*(?i)*... */
    } else if (p->problem == NULL) {
        repeat(p, operand, min, max, lazy);
        if (operand->copies > REPEAT_MAX) {
            regex_refuse(p, BAD_COUNT, start);
        }
    }
    return true;
}

static struct regex_node *parse_sequence(struct regex_parser *p)
{
    struct regex_node *sequence = new_node(p, REGEX_SEQUENCE, 0);
    struct regex_node *last = NULL;
    const char *repetition = NULL;
    bool quoted = false;
    while (p->at < p->end && (quoted || (*p->at != '|' && *p->at != ')'))) {
        const char *start = p->at;
        bool repeats = !quoted && parse_repetition(p, last, repetition);
        repetition = repeats ? start : NULL;
        if (repeats) {
            continue;
        }
        if (take(p, quoted ? "\\E" : "\\Q")) {
            quoted = !quoted;
            continue;
        }
        struct regex_node *node = quoted ? character_node(p, take_plain(p)) : parse_atom(p);
        if (node != NULL) {
            *(last != NULL ? &last->next : &sequence->child) = node;
            last = node;
        }
    }
    return total(p, sequence, 0);
}

static struct regex_node *parse_choice(struct regex_parser *p)
{
    struct regex_node *first = parse_sequence(p);
    if (*p->at != '|') {
        return first;
    }
    struct regex_node *choice = new_node(p, REGEX_CHOICE, 0);
    choice->child = first;
    for (struct regex_node *last = first; take(p, "|"); last = last->next) {
        last->next = parse_sequence(p);
        grow(p, choice, 2);
    }
    return total(p, choice, 0);
}

const struct regex_node *regex_parse(struct regex_parser *p)
{
    if (!utf8_valid(slice_of(p->start, (size_t)(p->end - p->start)))) {
        regex_refuse(p, "invalid UTF-8", NULL);
    }
    const struct regex_node *root = parse_choice(p);
    if (p->at < p->end) {
        regex_refuse(p, "unexpected )", NULL);
    }
    return root;
}
