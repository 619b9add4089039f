/* flags.h - what the server adds to tools/cli: etcd's types of values, and the ETCD_ environment.
 *
 * What        The keys of flags.def, and values with the texts of Go's flag package.
 * Callers     tools/pintle/config.c.   Thread  main.
 * Source      etcd-server.md 1.1, 1.2.
 */
#ifndef TOOLS_PINTLE_FLAGS_H
#define TOOLS_PINTLE_FLAGS_H

#include "tools/cli/flags.h"
#include "tools/pintle/flags.def"

/* More kinds for the rows of flags.def. Every value keeps the text that it was read from. */
enum { FORM_UINT32 = 1, FORM_URLS, FORM_ORIGINS, FORM_NAMES, FORM_ENUM, FORM_ENUMS, FORM_GATES, FORM_IGNORED };
#define FLAG_UINT32 FLAG_UINT, .form = FORM_UINT32
#define FLAG_URLS FLAG_STRINGS, .form = FORM_URLS       /* a list of URLs, sorted, each once */
#define FLAG_ORIGINS FLAG_STRINGS, .form = FORM_ORIGINS /* the same, or "*" alone */
#define FLAG_NAMES FLAG_STRINGS, .form = FORM_NAMES     /* a list of any words, sorted, each once */
#define FLAG_ENUM FLAG_STRING, .form = FORM_ENUM        /* one of `choices` */
#define FLAG_ENUMS FLAG_STRING, .form = FORM_ENUMS      /* a list of them */
#define FLAG_GATES FLAG_STRING, .form = FORM_GATES      /* feature gates; several such flags add up */
#define FLAG_IGNORED FLAG_BOOL, .form = FORM_IGNORED    /* takes any value, and means nothing */

/* By name, in the order of the alphabet. */
enum flag_gate_id {
    GATE_COMPACT_HASH_CHECK,
    GATE_FAST_LEASE_KEEP_ALIVE,
    GATE_INITIAL_CORRUPT_CHECK,
    GATE_LEASE_CHECKPOINT,
    GATE_LEASE_CHECKPOINT_PERSIST,
    GATE_PRIORITY_REQUEST,
    GATE_SET_MEMBER_LOCAL_ADDR,
    GATE_STOP_GRPC_ON_DEFRAG,
    GATE_TXN_SHARED_BUFFER,
    FLAG_N_GATES
};
struct flag_gate {
    const char *name;
    bool alpha; /* else beta */
    bool fallback;
    bool works; /* has its effect here; else the log says so when it is set to something else than its default */
};
extern const struct flag_gate flag_gates[FLAG_N_GATES];

void flag_set_init(struct flag_set *s, const struct flag *flags);
void flag_set_deinit(struct flag_set *s);
size_t flag_index(const struct flag_set *s, const char *name); /* the flag exists */

uint64_t flag_count(const struct flag_set *s, const struct flag_key *key);
char **flag_urls(const struct flag_set *s, const struct flag_key *key); /* ends with NULL; NULL when empty */
bool flag_is_set(const struct flag_set *s, const struct flag_key *key); /* on the command line or in the environment */
bool flag_gate_named(struct flag_set *s, enum flag_gate_id id);    /* --feature-gates names it */
bool flag_gate(struct flag_set *s, enum flag_gate_id id);          /* that gate is on */
bool flag_gate_stage(struct flag_set *s, bool alpha);              /* AllAlpha or AllBeta was said, and true */

/* The flag has no variable and no key in a configuration file. */
bool flag_is_command_line_only(const char *name);

/* Set a flag as if the command line said so; the text is copied. ERR_INVALID with Go's reason. */
MUST_CHECK enum err flag_set_assign(struct flag_set *s, const char *name, const char *text, struct err_ctx *ec);

/* The same for an element of a closed list, without looking whether it is one. */
void flag_set_unchecked(struct flag_set *s, const char *name, const char *text);

/* Hand what was set under names of etcd 3.4 to 3.6 on to today's. `each` hears of every one, with what to use instead
 * (NULL: nothing). ERR_INVALID with etcd's text when the two names disagree. */
MUST_CHECK enum err flag_set_modernize(struct flag_set *s, void (*each)(void *arg, const char *old, const char *instead), void *arg, struct err_ctx *ec);

/* Add "Name=bool,..." to a value of type GATES; all or nothing. */
MUST_CHECK enum err flag_gates_parse(struct flag_value *v, const char *text, struct err_ctx *ec);

/* Take ETCD_* variables. `each` is called for every one: `known` says whether there is such a flag; a variable that a flag of
 * the command line contradicts gives ERR_EXISTS with the variable's name in `ec`; a bad value ERR_INVALID with etcd's line. */
MUST_CHECK enum err flag_set_environment(struct flag_set *s, char **environ_list, void (*each)(void *arg, const char *entry, bool known), void *arg,
                                         struct err_ctx *ec);

#endif
