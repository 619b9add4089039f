/* options_file.c - flags in a YAML file. */
#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/options.h"

struct val *options_load_file(struct arena *a, const char *path)
{
    struct slice text;
    struct err_ctx ec = {{0}};
    options_require(str_read_file(a, path, &text, &ec), &ec);
    const char *fault = NULL;
    struct val *repeated = val_new_list(a);
    struct val *file = kube_yaml_parse_strict(a, text, repeated, &fault);
    if (file == NULL || repeated->len > 0) {
        options_fail("%s: %s", path, file == NULL ? fault : val_first(repeated)->string);
    }
    if (!val_is(file, VAL_MAP) && !val_is(file, VAL_NULL)) {
        options_fail("%s must have lines such as \"cluster-cidr: 10.244.0.0/16\"", path);
    }
    return val_is(file, VAL_MAP) ? file : val_new_map(a);
}

static enum err give(struct flag_set *flags, size_t index, const struct val *value,
                     struct err_ctx *ec)
{
    if (val_is(value, VAL_MAP) || val_is(value, VAL_LIST) || val_is(value, VAL_NULL)) {
        return err_set(ec, ERR_INVALID, "it needs a text, a number, true or false");
    }
    flags->values[index].given = true;
    return flags_set(
        flags, index,
        val_is(value, VAL_STRING) ? value->string : kube_json_text(flags->arena, value), ec);
}

static enum err give_list(struct flag_set *flags, size_t index, const struct val *list,
                          struct err_ctx *ec)
{
    if (flags->flags[index]->kind != FLAG_STRINGS) {
        return err_set(ec, ERR_INVALID, "it takes no list");
    }
    enum err e = give(flags, index, val_new_str(flags->arena, ""), ec);
    VAL_EACH (item, list) {
        e = e == OK ? give(flags, index, item, ec) : e;
    }
    return e;
}

void options_read_file(struct flag_set *flags, const char *path)
{
    VAL_EACH (value, options_load_file(flags->arena, path)) {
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

struct val *options_given(struct arena *a, const struct flag_set *flags)
{
    struct val *given = val_new_map(a);
    for (size_t i = 0; i < flags->n; i++) {
        if (flags->values[i].given) {
            val_add(given, flags->flags[i]->name, option_value(a, flags, flags->flags[i]->name));
        }
    }
    return given;
}
