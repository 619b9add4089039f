/* options_file.c - flags to and from a YAML file, or a list of words. */
#include "api/kube/object/json.h"
#include "api/kube/object/yaml_scalar.h"
#include "cluster/up/act/flags_file.h"
#include "tools/pintle-kube/options.h"

static bool takes_text(enum flag_kind kind)
{
    return kind == FLAG_STRING || kind == FLAG_STRINGS || kind == FLAG_WORDS ||
           kind == FLAG_REPEATED;
}

/* A switch also takes YAML's `yes`, and a number 1e3. */
static enum err give(struct flag_set *flags, size_t index, const struct val *value,
                     struct err_ctx *ec)
{
    if (val_is(value, VAL_MAP) || val_is(value, VAL_LIST) || val_is(value, VAL_NULL)) {
        return err_set(ec, ERR_INVALID, "it needs a text, a number, true or false");
    }
    if (val_is(value, VAL_STRING) && !takes_text(flags->flags[index]->kind)) {
        const struct val *typed = kube_yaml_resolve(flags->arena, value->string);
        bool is_whole = val_is(typed, VAL_DOUBLE) && typed->real > -1e15 && typed->real < 1e15;
        value = val_is(typed, VAL_BOOL) || val_is(typed, VAL_INT) || is_whole ? typed : value;
    }
    flags->values[index].given = true;
    return flags_set(
        flags, index,
        val_is(value, VAL_STRING) ? value->string : kube_json_text(flags->arena, value), ec);
}

static enum err give_list(struct flag_set *flags, size_t index, const struct val *list,
                          struct err_ctx *ec)
{
    struct arena *a = flags->arena;
    if (flags->flags[index]->kind == FLAG_WORDS) {
        VAL_EACH (item, list) {
            if (item->type >= VAL_LIST) {
                return give(flags, index, item, ec);
            }
        }
        return give(flags, index, val_new_str(a, flags_file_join(a, list)), ec);
    }
    if (flags->flags[index]->kind != FLAG_STRINGS && flags->flags[index]->kind != FLAG_REPEATED) {
        return err_set(ec, ERR_INVALID, "it takes no list");
    }
    enum err e = give(flags, index, val_new_str(a, ""), ec);
    VAL_EACH (item, list) {
        e = e == OK ? give(flags, index, item, ec) : e;
    }
    return e;
}

void options_read_file(struct flag_set *flags, const char *path)
{
    struct val *file = NULL;
    options_check(flags_file_read(flags->arena, path, &file));
    options_read_map(flags, file, path);
}

void options_read_map(struct flag_set *flags, const struct val *map, const char *path)
{
    VAL_EACH (value, map) {
        size_t index = 0;
        struct err_ctx ec = {{0}};
        if (!flags_find(flags, value->key, &index)) {
            options_fail("%s: there is no flag %s; names are in lower case, without the \"--\"",
                         path, str_quote(flags->arena, value->key));
        }
        if (!flags->values[index].given) {
            enum err e = (val_is(value, VAL_LIST) ? give_list : give)(flags, index, value, &ec);
            options_require(err_wrap(&ec, e, "%s: %s", path, value->key), &ec);
        }
    }
}

/* A parser of lists would split this item, or refuse it. */
static const char *quote_item(struct arena *a, const char *item)
{
    if (item[0] != '\0' && strpbrk(item, ",\"") == NULL) {
        return item;
    }
    struct bytes text = {0};
    for (const char *c = item; *c != '\0'; c++) {
        bytes_add(&text, *c == '"' ? "\"\"" : c, *c == '"' ? 2 : 1);
    }
    return str_printf(a, "\"%s\"", str_take_bytes(a, &text));
}

struct val *options_given(struct arena *a, const struct flag_set *flags)
{
    struct val *given = val_new_map(a);
    for (size_t i = 0; i < flags->n; i++) {
        if (!flags->values[i].given) {
            continue;
        }
        const struct flag *row = flags->flags[i];
        struct val *value = val_add(given, row->name, option_value(a, flags, &flags->values[i]));
        VAL_EACH (item, row->kind == FLAG_STRINGS ? value : NULL) {
            val_assign(item, val_new_str(a, quote_item(a, item->string)));
        }
    }
    return given;
}

const char *const *options_words(struct arena *a, const struct flag_set *flags)
{
    const struct val *given = options_given(a, flags);
    size_t n = 0;
    VAL_EACH (value, given) {
        n += 1 + val_count(value, "");
    }
    const char **words = xarena_calloc(a, n + 1, sizeof(*words));
    n = 0;
    VAL_EACH (value, given) {
        VAL_EACH (item, value) {
            words[n++] = str_printf(a, "--%s=%s", value->key, item->string);
        }
        if (val_first(value) == NULL) {
            bool is_text = val_is(value, VAL_STRING) || val_is(value, VAL_LIST);
            words[n++] = str_printf(a, "--%s=%s", value->key,
                                    is_text ? val_str(value, "") : kube_json_text(a, value));
        }
    }
    return words;
}

struct flag_set *options_like(const struct flag_set *model, const char *const *words)
{
    struct flag_set *flags = xarena_alloc(model->arena, sizeof(*flags));
    struct err_ctx ec = {{0}};
    flags_init(flags, model->arena);
    for (; flags->n < model->n; flags->n++) {
        const struct flag *row = flags->flags[flags->n] = model->flags[flags->n];
        flags->values[flags->n].text = "";
        ASSERT(row->preset == NULL || flags_set(flags, flags->n, row->preset, NULL) == OK);
        flags->values[flags->n].changed = false;
    }
    size_t n = 0;
    STRINGS_EACH (word, words) {
        n++;
    }
    options_require(flags_parse(flags, words, n, &ec), &ec);
    return flags;
}
