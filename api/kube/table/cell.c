/* cell.c - the formats that the columns of several kinds share. */
#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/selector.h"
#include "api/kube/object/words.h"
#include "api/kube/table/column.h"

struct val *cell_number(const struct cell *c)
{
    return val_new_int(c->arena,
                       val_is(c->v, VAL_INT) ? c->v->integer : (int64_t)val_count(c->v, ""));
}

struct val *cell_bool(const struct cell *c)
{
    return val_new_bool(c->arena, val_bool(c->v, ""));
}

const char *cell_scalar(const struct cell *c)
{
    return cell_text_of(c->arena, c->v);
}

const char *cell_age(const struct cell *c)
{
    return c->v != NULL ? timestamp_age(c->arena, timestamp_at(c->v, ""), c->now_us) : "";
}

const char *cell_list(const struct cell *c)
{
    return words_join_at(c->arena, c->v, c->column->argument != NULL ? c->column->argument : "",
                         ",");
}

const char *cell_labels(const struct cell *c)
{
    struct val *pairs = val_new_list(c->arena);
    VAL_EACH (label, c->v) {
        words_addf(c->arena, pairs, "%s=%s", label->key, val_str(label, ""));
    }
    return cell_first_of(cell_join_set(c->arena, pairs), NONE);
}

const char *cell_selector(const struct cell *c)
{
    struct selector selector;
    if (selector_from_object(c->arena, c->v, &selector) != NULL) {
        return "<error>";
    }
    return cell_first_of(selector_text(c->arena, &selector), NONE);
}

const char *cell_reference(const struct cell *c)
{
    const char **parts = str_split(c->arena, c->column->argument, ',');
    for (const char **part = parts; *part != NULL; part++) {
        *part = val_str(c->v, *part);
    }
    return c->v != NULL ? str_join(c->arena, parts, "/") : "";
}

const char *cell_class_name(const struct cell *c)
{
    const char *name = meta_name(c->object);
    for (const char **key = str_split(c->arena, c->column->argument, ','); *key != NULL; key++) {
        if (val_str_is(val_get(val_at(c->object, "metadata.annotations"), *key), "", "true")) {
            return str_printf(c->arena, "%s (default)", name);
        }
    }
    return name;
}

const char *cell_text_of(struct arena *a, const struct val *scalar)
{
    return scalar == NULL || scalar->type == VAL_STRING ? val_str(scalar, "")
                                                        : kube_json_text(a, scalar);
}

const char *cell_first_of(const char *text, const char *fallback)
{
    return *text != '\0' ? text : fallback;
}

const char *cell_join_set(struct arena *a, struct val *strings)
{
    words_sort_unique(strings);
    val_detach(strings, val_find(strings, "", ""));
    return words_join(a, strings, ",");
}

const char *cell_join_some(struct arena *a, const struct val *shown, const char *separator,
                           size_t n_all)
{
    const char *text = words_join(a, shown, separator);
    return n_all > shown->len ? str_printf(a, "%s + %zu more...", text, n_all - shown->len) : text;
}
