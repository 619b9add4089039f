/* kept_flags.c - see kept_flags.h. */
#include "cluster/up/kept_flags.h"

#include "base/string_list.h"

/* The items of these flags are merged one by one, by their inner names. For any other flag, a later
 * value replaces all earlier ones. */
#define KEYED STRINGS("node-flag", "store-flag", "feature-gates", "runtime-config")

enum flag_scope flag_scope_of(const char *name)
{
    if (str_in(name, STRINGS("cluster-cidr", "service-cluster-ip-range", "cluster-domain",
                             "tls-san", "endpoint", "backup-retention", "enable", "disable",
                             "share-bucket", "change-cluster", "unset"))) {
        return SCOPE_CLUSTER;
    }
    if (str_in(name,
               STRINGS("join", "stdin", "peer", "data-dir", "foreground", "dry-run", "downgrade",
                       "same-host", "check", "check-settings", "share-settings", "config",
                       "end-with", "initial-cluster", "initial-cluster-state", "manifests"))) {
        return SCOPE_ONCE;
    }
    return SCOPE_HOST;
}

const char *kept_flag_name(struct arena *a, const char *word)
{
    word += strspn(word, "-\"");
    return str_of_slice(a, slice_of(word, strcspn(word, "=")));
}

static const char *key_of(struct arena *a, const char *word)
{
    const char *name = kept_flag_name(a, word);
    const char *value = strchr(word, '=');
    return str_in(name, KEYED) && value != NULL && value[1] != '\0'
               ? str_printf(a, "%s=%s", name, kept_flag_name(a, value + 1))
               : name;
}

static const char **room_for(struct arena *a, const char *const *x, const char *const *y)
{
    return xarena_calloc(a, string_list_count(x) + string_list_count(y) + 1, sizeof(const char *));
}

static const char *const *keys_of(struct arena *a, const char *const *words)
{
    const char **keys = room_for(a, words, NULL);
    size_t n = 0;
    STRINGS_EACH (word, words) {
        keys[n++] = key_of(a, *word);
    }
    return keys;
}

const char *const *kept_flags_drop(struct arena *a, const char *const *words,
                                   const char *const *names)
{
    const char *const *keys = keys_of(a, names);
    const char **rest = room_for(a, words, NULL);
    size_t n = 0;
    STRINGS_EACH (word, words) {
        if (!str_in(key_of(a, *word), keys) && !str_in(kept_flag_name(a, *word), keys)) {
            rest[n++] = *word;
        }
    }
    return rest;
}

const char *const *kept_flags_merge(struct arena *a, const char *const *earlier,
                                    const char *const *later)
{
    return string_list_concat(a, kept_flags_drop(a, earlier, later), later);
}

const char *const *kept_flags_of(struct arena *a, const char *const *words, enum flag_scope scope)
{
    const char **chosen = room_for(a, words, NULL);
    size_t n = 0;
    STRINGS_EACH (word, words) {
        if (flag_scope_of(kept_flag_name(a, *word)) == scope) {
            chosen[n++] = *word;
        }
    }
    return chosen;
}

const char *const *kept_flags_lasting(struct arena *a, const char *const *words)
{
    const char **lasting = room_for(a, words, NULL);
    size_t n = 0;
    STRINGS_EACH (word, words) {
        const char *name = kept_flag_name(a, *word);
        if (str_eq(name, "unset")) {
            name = kept_flag_name(a, strchr(*word, '=') + 1);
            if (flag_scope_of(name) == SCOPE_CLUSTER) {
                lasting[n++] = str_printf(a, "--unset=%s", name);
            }
        } else if (flag_scope_of(name) != SCOPE_ONCE) {
            lasting[n++] = *word;
        }
    }
    return lasting;
}

/* Joins the words that have this key, with a space before each. `keys` is parallel to `words`. */
static const char *words_with(struct arena *a, const char *const *words, const char *const *keys,
                              const char *key)
{
    struct bytes text = {0};
    for (size_t i = 0; keys[i] != NULL; i++) {
        if (str_eq(keys[i], key)) {
            bytes_add_str(&text, " ");
            bytes_add_str(&text, words[i]);
        }
    }
    return str_take_bytes(a, &text);
}

const char *const *kept_flags_diff(struct arena *a, const char *const *before,
                                   const char *const *after)
{
    const char *const *const keys[] = {keys_of(a, before), keys_of(a, after)};
    const char **lines = room_for(a, before, after);
    size_t n = 0;
    for (size_t side = 0; side < ARRAY_LEN(keys); side++) {
        STRINGS_EACH (key, keys[side]) {
            const char *was = words_with(a, before, keys[0], *key);
            const char *is = words_with(a, after, keys[1], *key);
            const char *line = is[0] == '\0'    ? str_printf(a, "drop%s", was)
                               : was[0] == '\0' ? str_printf(a, "set%s", is)
                                                : str_printf(a, "set%s in place of%s", is, was);
            if (!str_eq(was, is) && !str_in(line, lines)) {
                lines[n++] = line;
            }
        }
    }
    return lines;
}
