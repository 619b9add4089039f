/* yaml_tree.h - YAML documents as trees of JSON's types.
 *
 * What        etcd and Kubernetes both turn YAML 1.1 into JSON before they decode it, and this is
 *             that conversion. `yes` and `off` are booleans, 0644 is octal, tags such as !!str
 *             count, keys become strings, and aliases and `<<` are expanded. Of equal keys the last
 *             one counts, also when `<<` brings it. The input is UTF-8 or UTF-16.
 * Callers     tools/pintle/yaml.c, api/kube/object/yaml_read.c. They link the library pintle_yaml.
 * Thread      the arena's owner.
 * Invariants  A tree is read-only, because an alias shares the nodes of its anchor. The limits
 *             count those nodes once for each alias.
 * Source      sigs.k8s.io/yaml on go-yaml v2.
 */
#ifndef BASE_YAML_TREE_H
#define BASE_YAML_TREE_H

#include "base/text.h"

enum doc_kind { DOC_NULL, DOC_BOOL, DOC_NUMBER, DOC_STRING, DOC_LIST, DOC_MAP };

/* `text` and `key` are followed by a NUL, and may also contain one. */
struct doc_node {
    enum doc_kind kind;
    uint32_t n; /* the number of children */
    /* A list has its elements here, and a map its members, sorted by key. */
    const struct doc_node *children;
    /* A string's content, or any other scalar as JSON writes it. A list or map has NULL. */
    const char *text;
    const char *key; /* set in a member of a map */
    uint32_t text_len, key_len;
};

struct doc_options {
    /* The limits of all documents together. Aliases and merges may repeat `alias_bytes_max` bytes
     * of keys and strings. */
    unsigned values_max, depth_max, alias_bytes_max;
    bool reads_all; /* otherwise reading ends after the first document */
    /* A number or boolean stays a string if JSON would write it with other characters. So does
     * every number that is not an int64_t. */
    bool verbatim;
    /* May be NULL. It is called for each key that a map already has. */
    void (*on_duplicate)(void *arg, size_t line, struct slice key);
    void *arg;
};

/* Sets *out to a list of the documents that are not empty. `text` has less than 2 GiB. Returns
 * NULL, or an error in Go's words, such as "yaml: line 3: ...". */
MUST_CHECK const char *doc_read(struct arena *a, struct slice text,
                                const struct doc_options *options, struct doc_node *out);
/* As JSON names it: null, bool, number, string, array, object. */
const char *doc_kind_name(enum doc_kind kind);

/* yaml_scalar.c: what a scalar without quotes and without a tag means. */
struct doc_scalar {
    enum doc_kind kind;
    const char *tag;  /* YAML's name of its type: null, bool, int, float or str */
    const char *text; /* as in struct doc_node; a float may also be NaN, +Inf or -Inf */
};

/* The result may point to `text`. */
struct doc_scalar doc_resolve(struct arena *a, const char *text);

#endif
