/* yaml_read.c - copies what base/yaml_tree.h has read into a tree of values. */
#include "api/kube/object/yaml.h"

#include <stdlib.h>

#include "api/kube/object/limits.h"
#include "api/kube/object/words.h"
#include "api/kube/object/yaml_scalar.h"
#include "base/yaml_tree.h"

static struct val *val_of(struct arena *a, const struct doc_node *node)
{
    int64_t integer = 0;
    switch (node->kind) {
    case DOC_NULL:
        return val_new(a, VAL_NULL);
    case DOC_BOOL:
        return val_new_bool(a, str_eq(node->text, "true"));
    case DOC_NUMBER:
        return str_to_int(node->text, &integer) ? val_new_int(a, integer)
                                                : val_new_double(a, strtod(node->text, NULL));
    case DOC_STRING:
        return val_new_slice(a, slice_of(node->text, node->text_len));
    case DOC_LIST:
    case DOC_MAP:
        break;
    }
    bool is_map = node->kind == DOC_MAP;
    struct val *parent = is_map ? val_new_map(a) : val_new_list(a);
    for (uint32_t i = 0; i < node->n; i++) {
        const struct doc_node *child = &node->children[i];
        struct val *v = val_of(a, child);
        val_push(parent, is_map ? val_name(a, v, slice_of(child->key, child->key_len)) : v);
    }
    return parent;
}

struct val *kube_yaml_resolve(struct arena *a, const char *text)
{
    struct doc_scalar scalar = doc_resolve(a, text);
    const struct doc_node node = {.kind = scalar.kind, .text = scalar.text};
    return scalar.kind != DOC_STRING ? val_of(a, &node) : NULL;
}

struct findings {
    struct arena *arena;
    struct val *list; /* may be NULL */
};

static void note_duplicate(void *arg, size_t line, struct slice key)
{
    const struct findings *f = arg;
    if (f->list != NULL && f->list->len < KUBE_FINDINGS_MAX) {
        words_add(f->arena, f->list,
                  str_printf(f->arena, "line %zu: key %s already set in map", line,
                             str_quote_slice(f->arena, key)));
    }
}

static struct val *read_documents(struct arena *a, struct slice text, struct doc_options options,
                                  struct val *duplicates, const char **error)
{
    struct findings findings = {a, duplicates};
    options.values_max = KUBE_VALUES_MAX;
    options.depth_max = KUBE_DEPTH_MAX;
    options.alias_bytes_max = KUBE_ALIAS_BYTES_MAX;
    options.on_duplicate = note_duplicate;
    options.arg = &findings;
    struct arena *scratch = xarena_create(0);
    struct doc_node read = {0};
    const char *fault = doc_read(scratch, text, &options, &read);
    struct val *documents = fault == NULL ? val_of(a, &read) : NULL;
    if (fault != NULL && error != NULL) {
        *error = str_copy(a, fault);
    }
    arena_destroy(&scratch);
    return documents;
}

struct val *kube_yaml_parse(struct arena *a, struct slice text, const char **error)
{
    return kube_yaml_parse_strict(a, text, NULL, error);
}

struct val *kube_yaml_parse_strict(struct arena *a, struct slice text, struct val *duplicates,
                                   const char **error)
{
    struct val *documents = read_documents(a, text, (struct doc_options){0}, duplicates, error);
    return documents != NULL && documents->len == 0 ? val_new(a, VAL_NULL) : val_first(documents);
}

struct val *kube_yaml_parse_all(struct arena *a, struct slice text, const char **error)
{
    return read_documents(a, text, (struct doc_options){.reads_all = true}, NULL, error);
}

struct val *kube_yaml_parse_verbatim(struct arena *a, struct slice text, struct val *duplicates,
                                     const char **error)
{
    const struct doc_options options = {.reads_all = true, .verbatim = true};
    return read_documents(a, text, options, duplicates, error);
}
