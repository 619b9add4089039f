/* regex_internal.h - what the files of regular expressions share.
 *
 * What        The parser's state, the tree that it makes, and sets of characters.
 * Callers     regex*.c.
 * Thread      any; a finished tree is read only.
 */
#ifndef API_KUBE_OBJECT_REGEX_INTERNAL_H
#define API_KUBE_OBJECT_REGEX_INTERNAL_H

#include "api/kube/object/regex.h"

#define REGEX_INSTRUCTIONS_MAX 200000u /* with repetitions written out; over: too large */
#define REGEX_TOO_LARGE "expression too large"
#define REGEX_BAD_RANGE "invalid character class range"

struct regex_set {
    uint64_t ascii[2]; /* final, with `negated` applied */
    /* Any other character is a member if one of these two says so, unless the set is negated. */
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
    REGEX_CHOICE, /* of sequences */
    REGEX_GROUP,
    REGEX_REPEAT,
};

struct regex_node {
    enum regex_kind kind;
    uint32_t value;   /* the character, the place, or the number of the group */
    uint32_t size;    /* instructions */
    uint16_t copies;  /* the most that nested repetitions make of anything below */
    int16_t min, max; /* REPEAT; a max of -1 is no limit */
    bool lazy;        /* REPEAT */
    union {
        struct regex_node *child;
        const struct regex_set *set;
    };
    struct regex_node *next;
};

enum regex_flag { REGEX_FOLD = 1, REGEX_LINES = 2, REGEX_DOT_ALL = 4, REGEX_UNGREEDY = 8 };

struct regex_parser {
    struct arena *arena;
    const char *start, *at, *end; /* a NUL is at the end; after a refusal, so is `at` */
    unsigned flags;
    unsigned depth;
    unsigned n_stacked; /* repetitions whose operand is a repetition without parentheses */
    uint32_t n_nodes;
    struct val *groups; /* a list of their names, from group 1 on; NULL: groups are not wanted */
    struct dict tables; /* the text of a class of PCRE2 -> struct regex_set */
    uint64_t table_work;
    const char *problem;
    struct slice culprit;
};

/* NULL or a partial tree when p->problem is set. */
const struct regex_node *regex_parse(struct regex_parser *p);
/* Note the first problem, with the text from `from` to the cursor, or with all if that is NULL. */
void regex_refuse(struct regex_parser *p, const char *problem, const char *from);
/* Take a character that is written as itself or as an escape. */
uint32_t regex_take_character(struct regex_parser *p);

/* Take [...], a dot, or an escape such as \d or \pL. NULL when something else is at the cursor. */
const struct regex_set *regex_take_set(struct regex_parser *p);
/* The character in either case. */
const struct regex_set *regex_set_of_cases(struct regex_parser *p, uint32_t c);

/* Zero-initialise. */
struct regex_scratch {
    struct pcre2_real_match_data_8 *match;
    struct bytes text;
};

/* For a character beyond ASCII. */
bool regex_set_has_other(const struct regex_set *set, uint32_t c, struct regex_scratch *scratch);
void regex_scratch_deinit(struct regex_scratch *scratch);

#endif
