/* table.c - finds a kind's columns and evaluates them. */
#include "api/kube/table/table.h"

#include "api/kube/object/jsonpath.h"
#include "api/kube/object/words.h"
#include "api/kube/table/column.h"

static const struct column plain_columns[] = {
    NAME_COLUMN,
    {"Created At", "metadata.creationTimestamp", .type = "date"},
    {0},
};
static const struct kube_table plain_table = {.columns = plain_columns};

static const struct column default_custom_columns[] = {
    NAME_COLUMN,
    {"Age", "metadata.creationTimestamp", .text = cell_age, .type = "date"},
    {0},
};
static const struct kube_table default_custom_table = {.columns = default_custom_columns};

static const char *custom_date(const struct cell *c, const struct val *text)
{
    int64_t time_us = TIMESTAMP_ZERO;
    if (!str_in(text->string, STRINGS("", "null")) &&
        !timestamp_parse(val_slice(text, ""), TIMESTAMP_SECONDS, &time_us)) {
        return "<invalid>";
    }
    return timestamp_age(c->arena, time_us, c->now_us);
}

/* A value that does not fit the declared type gives a null cell. */
static struct val *custom_cell(const struct cell *c)
{
    struct arena *a = c->arena;
    const char *type = c->column->type;
    const struct val *v = jsonpath_first(c->column->jsonpath, c->object);
    if (str_eq(type, "string") && v != NULL) {
        return val_new_str(a, v->type == VAL_NULL ? "<no value>" : cell_text_of(a, v));
    }
    if (str_eq(type, "date") && val_is(v, VAL_STRING)) {
        return val_new_str(a, custom_date(c, v));
    }
    if (str_eq(type, "integer") && val_is(v, VAL_DOUBLE) && v->real > -0x1p63 && v->real < 0x1p63) {
        return val_new_int(a, (int64_t)v->real);
    }
    bool fits = (val_is(v, VAL_INT) && str_in(type, STRINGS("integer", "number"))) ||
                (val_is(v, VAL_DOUBLE) && str_eq(type, "number")) ||
                (val_is(v, VAL_BOOL) && str_eq(type, "boolean"));
    return fits ? val_copy(a, v) : val_new(a, VAL_NULL);
}

static struct val *evaluate(const struct cell *c)
{
    const struct column *column = c->column;
    if (column->value != NULL) {
        return column->value(c);
    }
    if (column->text == NULL && val_is(c->v, VAL_INT)) {
        return cell_number(c);
    }
    const char *text = column->text != NULL ? column->text(c) : val_str(c->v, "");
    return val_new_str(c->arena, cell_first_of(text, str_or(column->empty, "")));
}

static const char *describe(struct arena *a, const struct column *column)
{
    if (column->description != NULL) {
        return column->description;
    }
    return str_printf(a, "Taken from %s.", column->path != NULL ? column->path : "several fields");
}

const struct kube_table *kube_table_find(const char *group, const char *kind)
{
    static const struct kube_table *const lists[] = {
        kube_pod_tables,     kube_core_tables,    kube_workload_tables,
        kube_network_tables, kube_storage_tables, kube_cluster_tables,
    };
    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        for (const struct kube_table *table = lists[i]; table->kind != NULL; table++) {
            if (str_eq(table->kind, kind) && str_eq(table->group, group)) {
                return table;
            }
        }
    }
    return &plain_table;
}

const struct kube_table *kube_table_custom(struct arena *a, const struct val *columns)
{
    if (val_first(columns) == NULL) {
        return &default_custom_table;
    }
    struct column *next = xarena_calloc(a, columns->len + 2, sizeof(*next));
    struct kube_table *table = xarena_calloc(a, 1, sizeof(*table));
    table->columns = next;
    *next++ = (struct column)NAME_COLUMN;
    VAL_EACH (column, val_copy(a, columns)) {
        const struct jsonpath *jsonpath;
        if (jsonpath_parse(a, val_str(column, "jsonPath"), &jsonpath) != NULL) {
            break; /* upstream too keeps only the columns before a bad one */
        }
        const char *unexplained =
            str_printf(a, "Custom resource definition column (in JSONPath format): %s",
                       val_str(column, "jsonPath"));
        *next++ = (struct column){
            .name = val_str(column, "name"),
            .value = custom_cell,
            .type = val_str(column, "type"),
            .format = val_str(column, "format"),
            .description = cell_first_of(val_str(column, "description"), unexplained),
            .priority = val_int(column, "priority"),
            .jsonpath = jsonpath,
        };
    }
    return table;
}

struct val *kube_table_reads(struct arena *a, const struct kube_table *table)
{
    if (!table->is_outlined) {
        return NULL;
    }
    struct val *paths = val_new_list(a);
    for (const struct column *column = table->columns; column->name != NULL; column++) {
        if (column->reads == NULL) {
            words_add(a, paths, str_or(column->path, ""));
            continue;
        }
        for (const char **path = str_split(a, column->reads, ','); *path != NULL; path++) {
            words_add(a, paths, *path);
        }
    }
    return paths;
}

bool kube_table_is_outlined(const struct kube_table *table)
{
    return table->is_outlined;
}

struct val *kube_table_columns(struct arena *a, const struct kube_table *table)
{
    struct val *list = val_new_list(a);
    for (const struct column *column = table->columns; *str_or(column->name, "") != '\0';
         column++) {
        struct val *definition = val_push(list, val_new_map(a));
        val_set_str(a, definition, "name", column->name);
        val_set_str(a, definition, "type", column->type != NULL ? column->type : "string");
        val_set_str(a, definition, "format", str_or(column->format, ""));
        val_set_str(a, definition, "description", describe(a, column));
        val_set_int(a, definition, "priority", column->priority);
    }
    return list;
}

struct val *kube_table_row(struct arena *a, const struct kube_table *table,
                           const struct val *object, int64_t now_us)
{
    struct val *row = val_new_map(a);
    struct val *cells = val_add(row, "cells", val_new_list(a));
    for (const struct column *column = table->columns; column->name != NULL; column++) {
        struct cell cell = {a, column, object, val_at(object, str_or(column->path, "")), now_us};
        val_push(cells, evaluate(&cell));
    }
    if (table->finish_row != NULL) {
        table->finish_row(a, object, row);
    }
    return row;
}

bool kube_table_is_sorted(const struct kube_table *table)
{
    return table->compare_rows != NULL;
}

void kube_table_sort(const struct kube_table *table, struct val *rows)
{
    if (table->compare_rows != NULL) {
        val_sort(rows, table->compare_rows);
    }
}
