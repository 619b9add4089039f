/* yaml_tree.c - a tree from libyaml's events.
 *
 * libyaml's own loader is not used, because its nodes do not tell `!!str 5` from `5`.
 */
#include "base/yaml_tree.h"

#include <ctype.h>
#include <stdlib.h>
#include <yaml.h>

#include "base/dict.h"

#define TAG_PREFIX "tag:yaml.org,2002:"
#define TAG_DIRECTIVES_MAX 1000u /* libyaml compares each one with all earlier ones */

/* After a failure, the functions return nodes of no meaning, and `error` stays as it is. */
struct reader {
    struct arena *arena;
    const struct doc_options *options;
    yaml_parser_t parser;
    yaml_event_t event;
    struct dict anchors;
    size_t n_values, alias_bytes;
    const char *error;
};

static PRINTF_LIKE(2, 3) struct doc_node fail(struct reader *r, const char *fmt, ...)
{
    if (r->error == NULL) {
        STR_FORMAT_ARGUMENTS(r->error, r->arena, fmt);
    }
    return (struct doc_node){0};
}

/* Read the next event. Returns false at an event of the type `end`, and after a failure. */
static bool advance(struct reader *r, yaml_event_type_t end)
{
    yaml_event_delete(&r->event);
    if (r->error == NULL && !yaml_parser_parse(&r->parser, &r->event)) {
        /* go-yaml counts from 1 for errors of the scanner only, and never names the first line. */
        size_t line = r->parser.problem_mark.line;
        const char *problem = r->parser.problem == NULL ? "out of memory" : r->parser.problem;
        if (line == 0) {
            fail(r, "yaml: %s", problem);
        } else {
            fail(r, "yaml: line %zu: %s", line + (r->parser.error == YAML_SCANNER_ERROR), problem);
        }
    }
    return r->error == NULL && r->event.type != end;
}

static bool within_limits(struct reader *r, unsigned depth)
{
    if (r->n_values > r->options->values_max) {
        fail(r, "yaml: the document has more than %u values", r->options->values_max);
    } else if (depth >= r->options->depth_max) {
        fail(r, "yaml: exceeded max depth of %u", r->options->depth_max);
    }
    return r->error == NULL;
}

/* Counts a repeated tree against the limits, because the callers walk or copy it again. */
static void count_copy(struct reader *r, const struct doc_node *v, unsigned depth)
{
    r->alias_bytes += (size_t)v->key_len + (v->kind == DOC_STRING ? v->text_len : 0);
    if (r->n_values > r->options->values_max || r->alias_bytes > r->options->alias_bytes_max) {
        fail(r, "yaml: document contains excessive aliasing");
    }
    if (within_limits(r, depth)) {
        for (uint32_t i = 0; i < v->n; i++) {
            r->n_values++;
            count_copy(r, &v->children[i], depth + 1);
        }
    }
}

static struct doc_node read_alias(struct reader *r, unsigned depth)
{
    const char *name = (const char *)r->event.data.alias.anchor;
    const struct doc_node *anchored = dict_get(&r->anchors, slice_str(name));
    if (anchored == NULL) {
        return fail(r, "yaml: unknown anchor '%s' referenced", name);
    }
    count_copy(r, anchored, depth);
    return *anchored;
}

static bool is_verbatim(struct doc_scalar scalar, const char *written)
{
    int64_t integer = 0;
    return scalar.kind == DOC_NULL ||
           (str_eq(scalar.text, written) &&
            (scalar.kind != DOC_NUMBER || str_to_int(written, &integer)));
}

static struct doc_node read_scalar(struct reader *r)
{
    const char *text = (const char *)r->event.data.scalar.value;
    struct slice content = slice_of(text, r->event.data.scalar.length);
    const char *tag = (const char *)r->event.data.scalar.tag;
    bool plain = tag == NULL && r->event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
    tag = tag != NULL && str_starts(tag, TAG_PREFIX) ? tag + strlen(TAG_PREFIX) : "";
    if (str_eq(tag, "binary") && !str_unbase64(r->arena, content, BASE64_PADDED, &content)) {
        return fail(r, "yaml: !!binary value contains invalid base64 data");
    }
    const struct doc_scalar string = {DOC_STRING, "str", text};
    bool typed = str_in(tag, STRINGS("null", "bool", "int", "float"));
    struct doc_scalar found = plain || typed ? doc_resolve(r->arena, text) : string;
    found = r->options->verbatim && plain && !is_verbatim(found, text) ? string : found;
    if (typed && !str_eq(tag, found.tag) && !(str_eq(found.tag, "int") && str_eq(tag, "float"))) {
        return fail(r, "yaml: cannot decode !!%s `%s` as a !!%s", found.tag, text, tag);
    }
    if (found.kind == DOC_NUMBER && !isdigit((uint8_t)found.text[found.text[0] == '-'])) {
        return fail(r, "json: unsupported value: %s", found.text);
    }
    bool is_string = found.kind == DOC_STRING;
    return (struct doc_node){.kind = found.kind,
                             .text = is_string ? str_of_slice(r->arena, content) : found.text,
                             .text_len = (uint32_t)(is_string ? content.len : strlen(found.text))};
}

static struct doc_node read_node(struct reader *r, unsigned depth);

/* Moves the nodes in `elements` into the arena, as the children of a list. */
static struct doc_node take_list(struct reader *r, struct bytes *elements)
{
    struct doc_node list = {.kind = DOC_LIST, .n = (uint32_t)(elements->len / sizeof(list))};
    if (list.n > 0) {
        list.children =
            memcpy(xarena_alloc(r->arena, elements->len), elements->data, elements->len);
    }
    bytes_deinit(elements);
    return list;
}

static struct doc_node read_sequence(struct reader *r, unsigned depth)
{
    struct bytes elements = {0};
    while (advance(r, YAML_SEQUENCE_END_EVENT)) {
        r->n_values++;
        struct doc_node element = read_node(r, depth + 1);
        bytes_add(&elements, &element, sizeof(element));
    }
    return take_list(r, &elements);
}

static struct slice key_of(const struct doc_node *member)
{
    return slice_of(member->key, member->key_len);
}

static int by_key(const void *x, const void *y)
{
    return slice_cmp(key_of(x), key_of(y));
}

struct mapping {
    struct dict members; /* on the heap, as are its values */
    size_t line;         /* of the current value */
};

static void set_member(struct reader *r, struct mapping *m, const struct doc_node *member)
{
    uint32_t n_before = m->members.n;
    *(struct doc_node *)dict_ensure(&m->members, key_of(member), sizeof(*member)) = *member;
    if (m->members.n == n_before && r->options->on_duplicate != NULL) {
        r->options->on_duplicate(r->options->arg, m->line, key_of(member));
    }
}

/* The value of `<<` is a map or a list of maps, of which the first has priority. */
static void merge(struct reader *r, struct mapping *m, const struct doc_node *value)
{
    struct dict merged = {0};
    bool is_list = value->kind == DOC_LIST;
    count_copy(r, value, 0);
    for (uint32_t k = 0; k < (is_list ? value->n : 1); k++) {
        const struct doc_node *source = is_list ? &value->children[k] : value;
        if (source->kind != DOC_MAP) {
            fail(r, "yaml: map merge requires map or sequence of maps as the value");
        }
        for (uint32_t i = 0; r->error == NULL && i < source->n; i++) {
            if (dict_add(&merged, key_of(&source->children[i]))) {
                set_member(r, m, &source->children[i]);
            }
        }
    }
    dict_deinit(&merged);
}

static struct doc_node read_mapping(struct reader *r, unsigned depth)
{
    struct mapping m = {0};
    while (advance(r, YAML_MAPPING_END_EVENT)) {
        r->n_values++;
        bool plain = r->event.type == YAML_SCALAR_EVENT &&
                     r->event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
        struct doc_node key = read_node(r, depth + 1);
        advance(r, YAML_NO_EVENT);
        m.line = r->event.start_mark.line + 1;
        struct doc_node value = read_node(r, depth + 1);
        if (r->error != NULL) {
            break;
        }
        if (key.kind == DOC_NULL || key.text == NULL) {
            fail(r, "yaml: invalid map key: %s", doc_kind_name(key.kind));
        } else if (plain && str_eq(key.text, "<<")) {
            merge(r, &m, &value);
        } else {
            value.key = key.text;
            value.key_len = key.text_len;
            set_member(r, &m, &value);
        }
    }
    uint32_t n = m.members.n;
    struct doc_node *members = xarena_calloc(r->arena, n, sizeof(*members));
    for (uint32_t i = 0; i < n; i++) {
        members[i] = *(const struct doc_node *)dict_value_at(&m.members, i);
    }
    dict_clear(&m.members, free);
    qsort(members, n, sizeof(*members), by_key); /* as in the JSON text that Go decodes */
    return (struct doc_node){.kind = DOC_MAP, .n = n, .children = members};
}

/* The node that starts with the current event. */
static struct doc_node read_node(struct reader *r, unsigned depth)
{
    yaml_event_type_t type = r->event.type;
    if (!within_limits(r, depth)) {
        return (struct doc_node){0};
    }
    if (type == YAML_ALIAS_EVENT) {
        return read_alias(r, depth);
    }
    /* The events of all three kinds of node start with the anchor. */
    const char *anchor = (const char *)r->event.data.scalar.anchor;
    anchor = anchor == NULL ? NULL : str_copy(r->arena, anchor);
    struct doc_node v = type == YAML_SCALAR_EVENT           ? read_scalar(r)
                        : type == YAML_SEQUENCE_START_EVENT ? read_sequence(r, depth)
                                                            : read_mapping(r, depth);
    if (anchor != NULL) {
        struct doc_node *kept = xarena_alloc(r->arena, sizeof(*kept));
        *kept = v;
        dict_put(&r->anchors, slice_str(anchor), kept);
    }
    return v;
}

static size_t count_tag_directives(struct slice text)
{
    size_t n = 0;
    for (size_t at = 0; at + 4 < text.len; at++) {
        n += memcmp(text.data + at, "%TAG", 4) == 0 && text.data[at + 4] <= ' ';
    }
    return n;
}

const char *doc_read(struct arena *a, struct slice text, const struct doc_options *options,
                     struct doc_node *out)
{
    struct reader r = {.arena = a, .options = options};
    struct bytes documents = {0};
    ASSERT(text.len <= INT32_MAX);
    text = str_to_utf8(a, text);
    if (count_tag_directives(text) > TAG_DIRECTIVES_MAX) {
        fail(&r, "yaml: more than %u %%TAG directives", TAG_DIRECTIVES_MAX);
    } else if (!yaml_parser_initialize(&r.parser)) {
        fail(&r, "yaml: out of memory");
    } else {
        yaml_parser_set_input_string(&r.parser, text.len > 0 ? text.data : (const uint8_t *)"",
                                     text.len);
    }
    while (advance(&r, YAML_STREAM_END_EVENT) &&
           (options->reads_all || r.event.type != YAML_DOCUMENT_END_EVENT)) {
        if (r.event.type == YAML_DOCUMENT_START_EVENT && advance(&r, YAML_NO_EVENT)) {
            r.n_values++;
            struct doc_node document = read_node(&r, 0);
            if (document.kind != DOC_NULL) {
                bytes_add(&documents, &document, sizeof(document));
            }
        }
    }
    yaml_event_delete(&r.event);
    yaml_parser_delete(&r.parser);
    dict_deinit(&r.anchors);
    struct doc_node list = take_list(&r, &documents);
    if (r.error == NULL) {
        *out = list;
    }
    return r.error;
}

const char *doc_kind_name(enum doc_kind kind)
{
    static const char *const names[] = {"null", "bool", "number", "string", "array", "object"};
    return names[(unsigned)kind];
}
