/* words.c - lists of strings, and how refusals print them. */
#include "api/kube/object/words.h"

#include "base/dict.h"

struct val *words_of(struct arena *a, const char *const *strings)
{
    struct val *list = val_new_list(a);
    for (; strings != NULL && *strings != NULL; strings++) {
        words_add(a, list, *strings);
    }
    return list;
}

const char **words_array(struct arena *a, const struct val *list)
{
    const char **strings = xarena_calloc(a, val_count(list, "") + 1, sizeof(*strings));
    size_t n = 0;
    VAL_EACH (word, list) {
        strings[n++] = str_copy(a, val_str(word, ""));
    }
    return strings;
}

void words_add(struct arena *a, struct val *list, const char *word)
{
    val_push(list, val_new_str(a, word));
}

void words_addf(struct arena *a, struct val *list, const char *fmt, ...)
{
    const char *word = NULL;
    STR_FORMAT_ARGUMENTS(word, a, fmt);
    words_add(a, list, word);
}

struct val *words_sort_unique(struct val *list)
{
    val_sort_strings(list);
    VAL_EACH (word, list) {
        while (word->next != NULL && val_equal(word, word->next)) {
            val_detach_after(list, word);
        }
    }
    return list;
}

const char *words_join(struct arena *a, const struct val *list, const char *separator)
{
    return words_join_at(a, list, "", separator);
}

const char *words_join_at(struct arena *a, const struct val *list, const char *path,
                          const char *separator)
{
    struct bytes text = {0};
    VAL_EACH (element, list) {
        bytes_printf(&text, "%s%s", val_str(element, path), element->next != NULL ? separator : "");
    }
    return str_take_bytes(a, &text);
}

const char *words_quoted(struct arena *a, const struct val *list)
{
    struct val *quoted = val_new_list(a);
    VAL_EACH (word, list) {
        words_add(a, quoted, str_quote(a, val_str(word, "")));
    }
    return str_printf(a, "[%s]", words_join(a, quoted, " "));
}

const char *words_aggregate(struct arena *a, const struct val *list)
{
    struct dict seen = {.arena = a};
    struct val *different = val_new_list(a);
    VAL_EACH (word, list) {
        if (dict_add(&seen, val_slice(word, ""))) {
            val_push(different, val_clone(a, word));
        }
    }
    const char *text = words_join(a, different, ", ");
    return different->len > 1 ? str_printf(a, "[%s]", text) : text;
}
