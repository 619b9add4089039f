/* flags.h - the flag parser of all programs, with the rules of Go's pflag and flag packages.
 *
 * What        A set of flags with their values, filled from words: --name value, --name=value, -n
 *             value, -nvalue, "--".
 * Callers     main (every command), txn and watch (a command in a line of input).
 * Thread      one.
 * Invariants  Every flag of a set has a value that its kind can have: its default at first.
 * Source      cli.md 1.
 */
#ifndef TOOLS_CLI_FLAGS_H
#define TOOLS_CLI_FLAGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/err.h"

#define FLAGS_MAX 384u       /* of one command with those it inherits */
#define FLAGS_LIST_MAX 1024u /* items of a list; over: refused */

enum flag_kind {
    FLAG_BOOL,
    FLAG_INT,
    FLAG_INT64,
    FLAG_UINT,
    FLAG_STRING,
    FLAG_STRINGS,
    FLAG_WORDS, /* flags for another program; a comma separates two only before a dash */
    FLAG_REPEATED, /* a list with one item for each use, whatever commas it has */
    FLAG_DURATION
};

enum flag_support {
    FLAG_WORKS,
    FLAG_ACCEPTED, /* it has no effect */
    FLAG_REFUSED   /* to ignore it would mislead, so the program does not start with it */
};

enum flag_syntax {
    FLAGS_PFLAG,
    FLAGS_PROXY, /* the same, but "--" is skipped, and only -h or --help asks for help, at once */
    FLAGS_GO     /* package flag: one dash or two, no letters, and an argument ends the flags */
};

struct flag {
    const char *name;
    char letter; /* '\0': none */
    enum flag_kind kind;
    const char *preset; /* the default as text; NULL: false, 0 or empty */
    const char *text;   /* for the help page */
    enum flag_support support;
    int form;            /* for a set's own `convert`: a narrower type than `kind`, or 0 */
    const char *choices; /* likewise: the allowed values, with commas between them */
};

/* Code names a flag by the constant that its row declares, so a misspelling does not compile. */
struct flag_key {
    char name[80];
};
#define FLAG_KEYS(...) ((const struct flag_key *const[]){__VA_ARGS__, NULL})
#define FLAG_KEYS_EACH(key, list)                                                                  \
    for (const struct flag_key *const *key = (list); (key) != NULL && *(key) != NULL; (key)++)

/* The rows of a program's flags.def. Here they declare; define_tables.h makes the tables of them.
 * `kind` lacks its FLAG_. The help text comes last, and other members may follow it by name.
 * FLAG_AGAIN gives another table a flag of the same name. */
#define FLAG_TABLE(table) extern const struct flag table[];
#define FLAG(key, name, letter, kind, preset, ...) static const struct flag_key key[1] = {{name}};
#define FLAG_AGAIN(key, letter, kind, preset, ...)
#define FLAG_TABLE_END

struct flag_value {
    bool changed; /* given, by word or environment */
    bool given;   /* by a word */
    bool yes;
    int64_t number; /* FLAG_UINT: the same bits */
    const char *text;
    const char **list; /* n_list texts and a NULL */
    size_t n_list;
};

/* Reads `text` into `v`. ERR_INVALID with the reason. */
typedef enum err flag_convert_fn(struct arena *a, const struct flag *f, struct flag_value *v,
                                 const char *text, struct err_ctx *why);
flag_convert_fn flags_convert; /* as pflag does */

struct flag_set {
    enum flag_syntax syntax;
    flag_convert_fn *convert; /* a program may replace these two before flags_add */
    struct arena *arena; /* borrowed as long as the values are used */
    const struct flag *flags[FLAGS_MAX];
    struct flag_value values[FLAGS_MAX];
    size_t n;
    size_t n_inherited; /* the first ones: what the command has from its parents */
    const char **args;  /* the words that are no flags */
    size_t n_args;
    size_t n_before; /* of them, those before "--"; SIZE_MAX: there was none */
    const char *unknown; /* the long flag at which flags_parse failed, if no table has it */
};

void flags_init(struct flag_set *s, struct arena *arena);
/* `flags` ends with a flag without a name; NULL: none. */
void flags_add(struct flag_set *s, const struct flag *flags);
/* Read all words. ERR_INVALID with Go's text. ERR_END: help was asked for. */
MUST_CHECK enum err flags_parse(struct flag_set *s, const char *const *words, size_t n,
                                struct err_ctx *why);
/* Set flag `i` from a text: ERR_INVALID with the text of the failed conversion. */
MUST_CHECK enum err flags_set(struct flag_set *s, size_t i, const char *text, struct err_ctx *why);
/* A flag of the set has this name; the other functions ask only for those that are there. */
bool flags_find(const struct flag_set *s, const char *name, size_t *i);
/* Whether `text` means the value that flag `i` has. */
bool flags_agree(const struct flag_set *s, size_t i, const char *text);
/* For a name that is known only at run time. */
const struct flag_value *flag_by_name(const struct flag_set *s, const char *name);
const struct flag_value *flag(const struct flag_set *s, const struct flag_key *key);
bool flag_yes(const struct flag_set *s, const struct flag_key *key);
int64_t flag_number(const struct flag_set *s, const struct flag_key *key);
const char *flag_text(const struct flag_set *s, const struct flag_key *key);

/* Memory of the arena; ends the program when there is no more. */
void *cli_alloc(struct arena *a, size_t n);
char *cli_dup(struct arena *a, const void *data, size_t len); /* with a NUL behind it */

#endif
