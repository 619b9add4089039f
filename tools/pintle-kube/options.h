/* options.h - command lines with upstream's flags.
 *
 * What        A flag of an upstream program is in one of three classes here: it works, it has
 *             nothing to tune and is ignored, or it asks for something missing and is refused.
 * Callers     the commands of pintle-kube.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_OPTIONS_H
#define TOOLS_PINTLE_KUBE_OPTIONS_H

#include "base/text.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/flags.def"

/* In place of the description of a flag or command with which Pintle starts its own processes. It
 * works, but no help lists it, so neither do the reference, the manual pages and the completions,
 * which are made from the help. It may change in any release. */
#define UNLISTED NULL

struct val; /* api/kube/object/val.h */

/* The flags of one component. Any member may be NULL. Names are separated by spaces.
 * Of two flags with one name in a command, a working one counts, and then the earlier one. */
struct option_group {
    const struct flag *flags;                          /* they work; the last one has no name */
    const struct flag *(*make_flags)(struct arena *a); /* more of them, from another table */
    const char *ignored;                               /* they take a value */
    const char *ignored_switches;                      /* they need no value */
    const char *refused;                               /* any value but "" ends the program */
    /* The rest counts only in a command's first group. */
    const struct flag_key *const *first;        /* --help lists only these, and in this order */
    const struct flag_key *const *hidden;       /* only other commands' help lists them */
    const struct flag *reworded;                /* the help shows these rows for their namesakes */
    void (*read_files)(struct flag_set *flags); /* calls options_read_file */
    const char *(*guess)(struct arena *a, const char *name); /* advice on an unknown flag */
};

/* What a command takes. */
struct option_usage {
    const char *program, *command, *summary;
    const char *argument; /* "NAME" or "[FILE]": one word; "-- WORDS": all the rest; NULL: none */
    const char *example;  /* lines; may be NULL */
    const struct option_group *const *groups; /* ends with NULL */
    bool brief; /* upstream has no such command, so its help leaves out upstream's flags */
};

/* Parse the words behind the command's name. This function ends the program after --help,
 * --help-all, --version and any mistake. */
struct flag_set *options_parse(struct arena *a, const struct option_usage *usage, char **words);
/* Whether a command with these groups has a working flag of this name. */
bool options_have(struct arena *a, const struct option_group *const *groups, const char *name);
/* The word beside the flags, or NULL. */
const char *options_argument(const struct flag_set *flags);

/* options_file.c. A file of flags is a YAML map from their names to values or lists. */
/* Give the flags of that file, except those that are given already. */
void options_read_file(struct flag_set *flags, const char *path);
/* The same for the content of such a file. Messages begin with `path`. */
void options_read_map(struct flag_set *flags, const struct val *map, const char *path);
/* The flags that are given, as such a map. */
struct val *options_given(struct arena *a, const struct flag_set *flags);
/* The same as words "--NAME=VALUE", with one for each item of a list. */
const char *const *options_words(struct arena *a, const struct flag_set *flags);
/* A set with the flags of `model`, of which only `words` are given. `words` may be NULL. */
struct flag_set *options_like(const struct flag_set *model, const char *const *words);

/* End the program without any cleanup. */
_Noreturn void options_exit(int status);
/* Print "Error: ..." and end the program with status 1. */
_Noreturn void options_fail(const char *fmt, ...) PRINTF_LIKE(1, 2);
/* options_fail, unless `e` is OK. */
void options_require(enum err e, const struct err_ctx *ec);
/* options_fail, unless `error` is NULL. */
void options_check(const char *error);

bool option_given(const struct flag_set *flags, const struct flag_key *key);
/* Set a flag, unless the command line did. `value` is borrowed as long as the flags. */
void option_default(struct flag_set *flags, const struct flag_key *key, const char *value);
/* Add items to a list, behind the given ones or the default. */
void option_append(struct flag_set *flags, const struct flag_key *key, const char *items);
bool option_on(const struct flag_set *flags, const struct flag_key *key);
const char *option_text(const struct flag_set *flags,
                        const struct flag_key *key); /* NULL when empty */
const char *const *option_list(const struct flag_set *flags,
                               const struct flag_key *key); /* likewise */
/* These two end the program when the value is out of range. */
int64_t option_number(const struct flag_set *flags, const struct flag_key *key, int64_t min,
                      int64_t max);
uint64_t option_duration_ms(const struct flag_set *flags, const struct flag_key *key);
/* The value with its type: a boolean, a number, a string or a list. A duration is a string. */
struct val *option_value(struct arena *a, const struct flag_set *flags,
                         const struct flag_value *value);

/* The names of the ignored flags that were given, and NULL. */
const char *const *options_ignored(struct arena *a, const struct flag_set *flags);
/* The flags that work, as a sorted map of strings without passwords. */
const struct val *options_describe(struct arena *a, const struct flag_set *flags);

#endif
