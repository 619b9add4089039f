/* regex_internal.h - what the files of regular expressions share.
 *
 * What        The parser's state, the tree that it makes, and sets of characters.
 * Callers     regex*.c.
 * Thread      any; a finished tree is read only.
 */
#ifndef API_KUBE_OBJECT_REGEX_INTERNAL_H
#define API_KUBE_OBJECT_REGEX_INTERNAL_H

#include "api/kube/object/regex.h"

/* The most instructions of a compiled pattern, with its repetitions written out. A larger one is
 * refused with REGEX_TOO_LARGE. */
#define REGEX_INSTRUCTIONS_MAX 200000u
#define REGEX_TOO_LARGE "expression too large"
#define REGEX_BAD_RANGE "invalid character class range"

struct regex_set {
    uint64_t ascii[2]; /* one bit for each ASCII character in the set, with `negated` applied */
    /* A character beyond ASCII is in the set if `all_others` is set or `others` matches it.
     * `negated` reverses that. */
    bool all_others;
    const struct pcre2_real_code_8 *others; /* a class of PCRE2, or NULL */
    bool negated;
};

/* Positions between two characters. */
enum regex_place {
    REGEX_TEXT_START = 1,
    REGEX_TEXT_END = 2,
    REGEX_LINE_START = 4,
    REGEX_LINE_END = 8,
    REGEX_WORD_EDGE = 16,
    REGEX_NO_WORD_EDGE = 32,
};

enum regex_kind {
    REGEX_CHARACTER,
    REGEX_SET,
    REGEX_PLACE,
    REGEX_SEQUENCE,
    REGEX_CHOICE, /* an alternation, whose children are sequences */
    REGEX_GROUP,
    REGEX_REPEAT,
};

struct regex_node {
    enum regex_kind kind;
    uint32_t value; /* the character, the place, or the number of the group */
    uint32_t size;  /* the number of instructions that this node compiles to */
    /* The largest product of nested repetition counts in this node. Go's syntax limits it. */
    uint16_t copies;
    int16_t min, max; /* REGEX_REPEAT: the counts; a max of -1 is no limit */
    bool lazy;        /* REGEX_REPEAT: it is not greedy */
    union {
        struct regex_node *child;
        const struct regex_set *set;
    };
    struct regex_node *next;
};

enum regex_flag { REGEX_FOLD = 1, REGEX_LINES = 2, REGEX_DOT_ALL = 4, REGEX_UNGREEDY = 8 };

struct regex_parser {
    struct arena *arena;
    /* The pattern and the cursor in it. *end is a NUL. After an error, `at` is moved to `end`. */
    const char *start, *at, *end;
    unsigned flags;
    unsigned depth;
    unsigned n_stacked; /* repetitions whose operand is a repetition without parentheses */
    uint32_t n_nodes;
    /* The names of the capture groups, from group 1 on. It is NULL if groups are not wanted. */
    struct val *groups;
    struct dict tables; /* caches the struct regex_set for the text of each PCRE2 class */
    uint64_t table_work;
    const char *problem;
    struct slice culprit;
};

/* Parses the pattern into a tree. If p->problem is set afterwards, the result is NULL or
 * incomplete. */
const struct regex_node *regex_parse(struct regex_parser *p);
/* Records a syntax error, unless one is recorded already. The message quotes the pattern from
 * `from` to the cursor, or all of it if `from` is NULL. */
void regex_refuse(struct regex_parser *p, const char *problem, const char *from);
/* Take a character that is written as itself or as an escape. */
uint32_t regex_take_character(struct regex_parser *p);

/* Take [...], a dot, or an escape such as \d or \pL. NULL when something else is at the cursor. */
const struct regex_set *regex_take_set(struct regex_parser *p);
/* Returns the set of `c` in upper and lower case, for a case-insensitive match. */
const struct regex_set *regex_set_of_cases(struct regex_parser *p, uint32_t c);

/* Zero-initialise. */
struct regex_scratch {
    struct pcre2_real_match_data_8 *match;
    struct bytes text;
};

/* Whether the set contains `c`, which is a character beyond ASCII. */
bool regex_set_has_other(const struct regex_set *set, uint32_t c, struct regex_scratch *scratch);
void regex_scratch_deinit(struct regex_scratch *scratch);

#endif
