/* kept_flags.h - which flags `up` keeps, and how later ones change them.
 *
 * What        Flags as lists of words "--NAME=VALUE", with one word for each item of a list. A flag's
 *             key is its name. For a flag that holds other flags or pairs, it includes the inner
 *             name, as in "node-flag=max-pods".
 * Callers     up_plan.c, and `up` when it reads its flags.
 * Thread      the arena's owner. Lists end with NULL, and NULL is an empty one.
 */
#ifndef CLUSTER_UP_KEPT_FLAGS_H
#define CLUSTER_UP_KEPT_FLAGS_H

#include "base/text.h"

enum flag_scope {
    SCOPE_HOST,    /* it stays in flags.yaml */
    SCOPE_CLUSTER, /* only for servers; it is in flags.yaml until the cluster has taken it */
    SCOPE_ONCE,    /* it is not kept */
};

enum flag_scope flag_scope_of(const char *name);
/* Of a word, or of a key. */
const char *kept_flag_name(struct arena *a, const char *word);

/* `later`, and those of `earlier` with other keys. An empty list in `later` drops all items. */
const char *const *kept_flags_merge(struct arena *a, const char *const *earlier,
                                    const char *const *later);
/* Without the flags of these names or keys. Dashes before a name do not count. */
const char *const *kept_flags_drop(struct arena *a, const char *const *words,
                                   const char *const *names);
const char *const *kept_flags_of(struct arena *a, const char *const *words, enum flag_scope scope);
/* Those that go into flags.yaml. Of --unset, only the names of the cluster's flags do. */
const char *const *kept_flags_lasting(struct arena *a, const char *const *words);
/* A line for each key that differs: "set WORDS" or "drop WORDS". */
const char *const *kept_flags_diff(struct arena *a, const char *const *before,
                                   const char *const *after);

#endif
