/* regex.c - from the tree to a program, and searches with Pike's machine.
 *
 * All threads step through the text together, in the order of their priority, and no two of them
 * are at the same instruction. So a search takes at most the text's length times the program's.
 * See https://swtch.com/~rsc/regexp/regexp2.html.
 */
#include "api/kube/object/regex_internal.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/utf8.h"

/* A short pattern can stand for a long program. That is compiled again for each search, so that
 * what a client makes the server keep is proportional to what it has sent. */
#define KEPT_INSTRUCTIONS_MAX 2048u
#define SLOTS_MAX (1u << 20) /* instructions times the ends of groups; over: too large */
#define WORK_PER_STEP 4      /* a unit of work is a visit of an instruction */
#define SETUP_WORK 32
#define TABLE_LOOKUP_WORK 16
#define NOWHERE UINT32_MAX
#define REPLACEMENT_CHARACTER 0xFFFDu

enum operation { OP_CHARACTER, OP_SET, OP_MATCH, OP_PLACE, OP_SAVE, OP_JUMP, OP_SPLIT };

struct instruction {
    enum operation operation;
    uint32_t x; /* the character, the place, the slot, or the preferred target */
    union {
        uint32_t y; /* SPLIT: the other target */
        const struct regex_set *set;
    };
};

struct kube_regex {
    const struct regex_node *tree;
    const struct instruction *program; /* NULL: not kept */
    const struct val *groups;          /* their names; may be NULL */
};

/* --- programs --- */

static uint32_t emit(struct instruction *program, uint32_t at, const struct regex_node *node);

static struct instruction split(uint32_t on, uint32_t off, bool lazy)
{
    return (struct instruction){OP_SPLIT, lazy ? off : on, .y = lazy ? on : off};
}

/* x{2,4} is xx(x(x)?)?, x{2,} is xx+, and x* is (x+)?. */
static void emit_repeat(struct instruction *program, uint32_t at, const struct regex_node *node)
{
    uint32_t end = at + node->size;
    int n = node->max >= 0 ? node->max : node->min > 0 ? node->min : 1;
    for (int i = 0; i < n; i++) {
        if (i >= node->min) {
            program[at] = split(at + 1, end, node->lazy);
            at++;
        }
        at = emit(program, at, node->child);
    }
    if (node->max < 0) {
        program[at] = split(at - node->child->size, end, node->lazy);
    }
}

/* Returns the position behind the node's instructions. */
static uint32_t emit(struct instruction *program, uint32_t at, const struct regex_node *node)
{
    uint32_t end = at + node->size;
    switch (node->size > 0 ? node->kind : REGEX_SEQUENCE) {
    case REGEX_CHARACTER:
    case REGEX_PLACE:
        program[at] = (struct instruction){
            .operation = node->kind == REGEX_PLACE ? OP_PLACE : OP_CHARACTER, .x = node->value};
        break;
    case REGEX_SET:
        program[at] = (struct instruction){.operation = OP_SET, .set = node->set};
        break;
    case REGEX_GROUP:
        program[at] = (struct instruction){.operation = OP_SAVE, .x = 2 * node->value};
        at = emit(program, at + 1, node->child);
        program[at] = (struct instruction){.operation = OP_SAVE, .x = 2 * node->value + 1};
        break;
    case REGEX_REPEAT:
        emit_repeat(program, at, node);
        break;
    case REGEX_SEQUENCE:
    case REGEX_CHOICE:
        for (const struct regex_node *child = node->child; at < end; child = child->next) {
            if (node->kind == REGEX_SEQUENCE || child->next == NULL) {
                at = emit(program, at, child);
                continue;
            }
            program[at] = split(at + 1, at + child->size + 2, false);
            at = emit(program, at + 1, child);
            program[at++] = (struct instruction){.operation = OP_JUMP, .x = end};
        }
        break;
    }
    return end;
}

static size_t program_bytes(const struct regex_node *tree)
{
    return ((size_t)tree->size + 1) * sizeof(struct instruction);
}

static struct instruction *write_program(struct instruction *program, const struct regex_node *tree)
{
    program[emit(program, 0, tree)] = (struct instruction){.operation = OP_MATCH};
    return program;
}

static const char *compile(struct arena *a, struct slice pattern, struct val *groups,
                           const struct kube_regex **out)
{
    const char *text = str_of_slice(a, pattern);
    struct regex_parser p = {.arena = a,
                             .start = text,
                             .at = text,
                             .end = text + pattern.len,
                             .groups = groups,
                             .tables.arena = a};
    const struct regex_node *tree = regex_parse(&p);
    if (groups != NULL && (uint64_t)tree->size * 2 * groups->len > SLOTS_MAX) {
        regex_refuse(&p, REGEX_TOO_LARGE, NULL);
    }
    if (p.problem != NULL) {
        return str_printf(a, "error parsing regexp: %s: `%s`", p.problem,
                          val_text_copy(a, p.culprit));
    }
    struct kube_regex *regex = xarena_alloc(a, sizeof(*regex));
    *regex = (struct kube_regex){.tree = tree, .groups = groups};
    if (tree->size <= KEPT_INSTRUCTIONS_MAX) {
        regex->program = write_program(xarena_alloc(a, program_bytes(tree)), tree);
    }
    *out = regex;
    return NULL;
}

const char *kube_regex_compile(struct arena *a, struct slice pattern, const struct kube_regex **out)
{
    return compile(a, pattern, NULL, out);
}

const char *kube_regex_compile_groups(struct arena *a, struct slice pattern,
                                      const struct kube_regex **out)
{
    return compile(a, pattern, val_new_list(a), out);
}

/* --- searches --- */

/* Each thread is its instruction, followed by its slots: where groups begin and end. */
struct threads {
    uint32_t *words;
    size_t n_words;
};

struct machine {
    const struct instruction *program;
    struct slice text;
    uint32_t n_slots;
    uint32_t *seen;  /* by instruction: 1 + the position at which a thread last came by */
    uint32_t *stack; /* pairs: NOWHERE and an instruction to visit, or a slot and its old value */
    int64_t work;
    struct regex_scratch scratch;
};

static bool is_word(int c)
{
    return c == '_' || (c >= 0 && c < 0x80 && isalnum(c));
}

static bool is_place(struct slice text, uint32_t at, uint32_t place)
{
    int before = at > 0 ? text.data[at - 1] : -1;
    int after = at < text.len ? text.data[at] : -1;
    unsigned places = is_word(before) != is_word(after) ? REGEX_WORD_EDGE : REGEX_NO_WORD_EDGE;
    places |= before < 0       ? REGEX_TEXT_START | REGEX_LINE_START
              : before == '\n' ? REGEX_LINE_START
                               : 0;
    places |= after < 0 ? REGEX_TEXT_END | REGEX_LINE_END : after == '\n' ? REGEX_LINE_END : 0;
    return (places & place) != 0;
}

/* Add a thread for each instruction that reads or matches and that `pc` leads to at `at`.
 * `slots` is changed on the way, and put back. */
static void add_threads(struct machine *m, struct threads *list, uint32_t pc, uint32_t at,
                        uint32_t *slots)
{
    uint32_t *top = m->stack;
    for (;;) {
        const struct instruction *i = &m->program[pc];
        bool goes_on = m->seen[pc] != at + 1;
        m->seen[pc] = at + 1;
        m->work++;
        if (goes_on && i->operation <= OP_MATCH) {
            list->words[list->n_words++] = pc;
            memcpy(list->words + list->n_words, slots, m->n_slots * sizeof(*slots));
            list->n_words += m->n_slots;
            m->work += m->n_slots / 8;
            goes_on = false;
        } else if (goes_on && i->operation == OP_SPLIT) {
            *top++ = NOWHERE;
            *top++ = i->y;
        } else if (goes_on && i->operation == OP_SAVE && i->x < m->n_slots) {
            *top++ = i->x;
            *top++ = slots[i->x];
            slots[i->x] = at;
        } else if (goes_on && i->operation == OP_PLACE) {
            goes_on = is_place(m->text, at, i->x);
        }
        if (goes_on) {
            pc = i->operation >= OP_JUMP ? i->x : pc + 1;
            continue;
        }
        for (; top > m->stack && top[-2] != NOWHERE; top -= 2) {
            slots[top[-2]] = top[-1];
        }
        if (top == m->stack) {
            return;
        }
        top -= 2;
        pc = top[1];
    }
}

static bool reads(struct machine *m, const struct instruction *i, uint32_t c)
{
    m->work++;
    if (i->operation == OP_CHARACTER) {
        return i->x == c;
    }
    if (c < 0x80) {
        return (i->set->ascii[c / 64] >> c % 64 & 1) != 0;
    }
    m->work += i->set->others != NULL ? TABLE_LOOKUP_WORK : 0;
    return regex_set_has_other(i->set, c, &m->scratch);
}

/* Move the threads over the character at *at. Returns the slots of the first thread that matches
 * there, or NULL; the threads behind it end. */
static const uint32_t *step(struct machine *m, const struct threads *now, struct threads *next,
                            uint32_t *at)
{
    uint32_t c = 0;
    bool at_end = *at == m->text.len;
    size_t len = at_end ? 1 : utf8_first(slice_of(m->text.data + *at, m->text.len - *at), &c);
    c = len > 0 ? c : REPLACEMENT_CHARACTER;
    *at += len > 0 ? (uint32_t)len : 1;
    next->n_words = 0;
    for (uint32_t *t = now->words; t < now->words + now->n_words; t += 1 + m->n_slots) {
        const struct instruction *i = &m->program[*t];
        if (i->operation == OP_MATCH) {
            return t + 1;
        }
        if (!at_end && reads(m, i, c)) {
            add_threads(m, next, *t + 1, *at, t + 1);
        }
    }
    return NULL;
}

/* `found` has the machine's number of slots. Without slots any match ends the search. */
static enum regex_result run(struct machine *m, struct threads lists[2], uint32_t at,
                             int64_t work_max, uint32_t *found)
{
    bool anchored = m->program->operation == OP_PLACE && m->program->x == REGEX_TEXT_START;
    enum regex_result result = REGEX_NO_MATCH;
    for (size_t turn = 0; at <= m->text.len; turn ^= 1) {
        if (result == REGEX_NO_MATCH && (at == 0 || !anchored)) {
            found[0] = at;
            add_threads(m, &lists[turn], 0, at, found);
        } else if (lists[turn].n_words == 0) {
            break;
        }
        if (m->work > work_max) {
            return REGEX_TOO_COSTLY;
        }
        uint32_t end = at;
        const uint32_t *slots = step(m, &lists[turn], &lists[turn ^ 1], &at);
        if (slots != NULL && m->n_slots == 0) {
            return REGEX_MATCH;
        }
        if (slots != NULL) {
            memcpy(found, slots, m->n_slots * sizeof(*found));
            found[1] = end;
            result = REGEX_MATCH;
        }
    }
    return result;
}

/* `found` has room for `n_slots` positions, and for two at least. */
static enum regex_result search(const struct kube_regex *regex, struct slice text, size_t from,
                                int64_t *budget, uint32_t *found, uint32_t n_slots)
{
    ASSERT(text.len < NOWHERE - 1 && from <= text.len);
    size_t n = (size_t)regex->tree->size + 1;
    struct instruction *written =
        regex->program == NULL ? write_program(xalloc(program_bytes(regex->tree)), regex->tree)
                               : NULL;
    size_t list_words = n * (1 + n_slots);
    uint32_t *memory = xalloc((3 * n + 2 * list_words) * sizeof(*memory));
    struct machine m = {.program = written != NULL ? written : regex->program,
                        .text = text,
                        .n_slots = n_slots,
                        .seen = memset(memory, 0, n * sizeof(*memory)),
                        .stack = memory + n,
                        .work = SETUP_WORK + (int64_t)(written != NULL ? n : n / 16)};
    struct threads lists[2] = {{.words = memory + 3 * n}, {.words = memory + 3 * n + list_words}};
    memset(found, 0xFF, n_slots * sizeof(*found));
    enum regex_result result = run(&m, lists, (uint32_t)from, *budget * WORK_PER_STEP, found);
    *budget -= (m.work + WORK_PER_STEP - 1) / WORK_PER_STEP;
    regex_scratch_deinit(&m.scratch);
    free(memory);
    free(written);
    return result;
}

enum regex_result kube_regex_find(const struct kube_regex *regex, struct slice text, size_t from,
                                  int64_t *budget, struct slice *match)
{
    uint32_t ends[2] = {0};
    text = text.len > 0 ? text : slice_of(text.data != NULL ? (const char *)text.data : "", 0);
    enum regex_result result = search(regex, text, from, budget, ends, match != NULL ? 2 : 0);
    if (result == REGEX_MATCH && match != NULL) {
        *match = slice_of(text.data + ends[0], ends[1] - ends[0]);
    }
    return result;
}

struct val *kube_regex_groups(struct arena *a, const struct kube_regex *regex, const char *text,
                              int64_t budget)
{
    uint32_t n_groups = 1 + (uint32_t)val_count(regex->groups, "");
    uint32_t *ends = xarena_calloc(a, n_groups, 2 * sizeof(*ends));
    if (search(regex, slice_str(text), 0, &budget, ends, 2 * n_groups) != REGEX_MATCH) {
        return NULL;
    }
    struct val *groups = val_new_map(a);
    const struct val *name = NULL;
    for (uint32_t i = 0; i < n_groups; i++, ends += 2) {
        struct slice part =
            ends[1] != NOWHERE ? slice_of(text + ends[0], ends[1] - ends[0]) : slice_str("");
        if (part.len > 0) {
            val_add(groups, str_printf(a, "%u", i), val_new_slice(a, part));
        }
        if (name != NULL && name->len > 0) {
            val_add(groups, name->string, val_new_slice(a, part));
        }
        name = name != NULL ? name->next : val_first(regex->groups);
    }
    return groups;
}
