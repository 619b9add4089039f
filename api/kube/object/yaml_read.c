/* yaml_read.c - a tree from libyaml's events.
 *
 * An alias is a copy of its anchor's tree. The copy counts against all limits before it is made.
 */
#include "api/kube/object/yaml.h"

#include <math.h>
#include <yaml.h>

#include "api/kube/object/json.h"
#include "api/kube/object/limits.h"
#include "api/kube/object/words.h"
#include "api/kube/object/yaml_scalar.h"
#include "base/dict.h"

#define TAG_PREFIX "tag:yaml.org,2002:"
#define TAG_DIRECTIVES_MAX 1000u /* libyaml compares each one with all earlier ones */

struct reader {
    struct arena *arena;
    yaml_parser_t parser;
    yaml_event_t event;
    struct dict anchors;
    struct val *duplicates;
    size_t n_values, alias_bytes;
    bool verbatim;
    const char *error;
};

static PRINTF_LIKE(2, 3) struct val *fail(struct reader *r, const char *fmt, ...)
{
    if (r->error == NULL) {
        STR_FORMAT_ARGUMENTS(r->error, r->arena, fmt);
    }
    return NULL;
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
    if (r->n_values > KUBE_VALUES_MAX) {
        fail(r, "yaml: the document has more than %u values", KUBE_VALUES_MAX);
    } else if (depth >= KUBE_DEPTH_MAX) {
        fail(r, "yaml: exceeded max depth of %u", KUBE_DEPTH_MAX);
    }
    return r->error == NULL;
}

static void count_copy(struct reader *r, const struct val *v, unsigned depth)
{
    r->alias_bytes += v->key_len + (v->type == VAL_STRING ? v->len : 0);
    if (r->n_values > KUBE_VALUES_MAX || r->alias_bytes > KUBE_ALIAS_BYTES_MAX) {
        fail(r, "yaml: document contains excessive aliasing");
    }
    if (within_limits(r, depth)) {
        VAL_EACH (child, v) {
            r->n_values++;
            count_copy(r, child, depth + 1);
        }
    }
}

static struct val *read_alias(struct reader *r, unsigned depth)
{
    const char *name = (const char *)r->event.data.alias.anchor;
    const struct val *anchored = dict_get(&r->anchors, slice_str(name));
    if (anchored == NULL) {
        return fail(r, "yaml: unknown anchor '%s' referenced", name);
    }
    count_copy(r, anchored, depth);
    return r->error == NULL ? val_clone(r->arena, anchored) : NULL;
}

static struct val *read_scalar(struct reader *r)
{
    static const char *const tags[] = {
        [VAL_NULL] = "null", [VAL_BOOL] = "bool", [VAL_INT] = "int", [VAL_DOUBLE] = "float", NULL};
    const char *text = (const char *)r->event.data.scalar.value;
    struct slice content = slice_of(text, r->event.data.scalar.length);
    const char *tag = (const char *)r->event.data.scalar.tag;
    bool plain = tag == NULL && r->event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
    tag = tag != NULL && str_starts(tag, TAG_PREFIX) ? tag + strlen(TAG_PREFIX) : "";
    if (str_eq(tag, "binary") && !str_unbase64(r->arena, content, BASE64_PADDED, &content)) {
        return fail(r, "yaml: !!binary value contains invalid base64 data");
    }
    bool typed = str_in(tag, tags);
    struct val *v = plain || typed ? kube_yaml_resolve(r->arena, text) : NULL;
    if (r->verbatim && plain && v != NULL && v->type != VAL_NULL &&
        (v->type == VAL_DOUBLE || !str_eq(kube_json_text(r->arena, v), text))) {
        v = NULL;
    }
    const char *found = v == NULL ? "str" : tags[v->type];
    if (typed && !str_eq(tag, found) && !(val_is(v, VAL_INT) && str_eq(tag, "float"))) {
        return fail(r, "yaml: cannot decode !!%s `%s` as a !!%s", found, text, tag);
    }
    if (val_is(v, VAL_DOUBLE) && !isfinite(v->real)) {
        return fail(r, "json: unsupported value: %s",
                    isnan(v->real) ? "NaN"
                    : v->real < 0  ? "-Inf"
                                   : "+Inf");
    }
    return v != NULL ? v : val_new_slice(r->arena, content);
}

static struct val *read_node(struct reader *r, unsigned depth);

static struct val *read_sequence(struct reader *r, unsigned depth)
{
    struct val *list = val_new_list(r->arena);
    while (advance(r, YAML_SEQUENCE_END_EVENT)) {
        r->n_values++;
        struct val *element = read_node(r, depth + 1);
        if (element != NULL) {
            val_push(list, element);
        }
    }
    return list;
}

struct mapping {
    struct val *map;
    struct dict members;
    size_t line; /* of the current value */
};

static void set_member(struct reader *r, struct mapping *m, struct slice key, struct val *value)
{
    struct val *earlier = dict_get(&m->members, key);
    if (earlier == NULL) {
        dict_put(&m->members, key, val_push(m->map, val_name(r->arena, value, key)));
        return;
    }
    val_assign(earlier, value);
    if (r->duplicates != NULL && r->duplicates->len < KUBE_FINDINGS_MAX) {
        const char *text = str_printf(r->arena, "line %zu: key %s already set in map", m->line,
                                      str_quote_slice(r->arena, key));
        words_add(r->arena, r->duplicates, text);
    }
}

/* The value of `<<` is a map or a list of maps, of which the first has priority. */
static void merge(struct reader *r, struct mapping *m, const struct val *value)
{
    struct dict merged = {0};
    count_copy(r, value, 0);
    for (const struct val *source = value->type == VAL_LIST ? value->first : value; source != NULL;
         source = source->next) {
        if (source->type != VAL_MAP) {
            fail(r, "yaml: map merge requires map or sequence of maps as the value");
        }
        VAL_EACH (member, source) {
            if (r->error == NULL && dict_add(&merged, val_key(member))) {
                set_member(r, m, val_key(member), val_clone(r->arena, member));
            }
        }
    }
    dict_deinit(&merged);
}

static struct val *read_mapping(struct reader *r, unsigned depth)
{
    struct mapping m = {.map = val_new_map(r->arena)};
    while (advance(r, YAML_MAPPING_END_EVENT)) {
        r->n_values++;
        bool plain = r->event.type == YAML_SCALAR_EVENT &&
                     r->event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
        const struct val *key = read_node(r, depth + 1);
        advance(r, YAML_NO_EVENT);
        m.line = r->event.start_mark.line + 1;
        struct val *value = read_node(r, depth + 1);
        if (key == NULL || value == NULL) {
            break;
        }
        if (key->type == VAL_NULL || key->type >= VAL_LIST) {
            fail(r, "yaml: invalid map key: %.200s", kube_json_text(r->arena, key));
        } else if (plain && val_str_is(key, "", "<<")) {
            merge(r, &m, value);
        } else {
            set_member(r, &m,
                       key->type == VAL_STRING ? val_slice(key, "")
                                               : slice_str(kube_json_text(r->arena, key)),
                       value);
        }
    }
    dict_deinit(&m.members);
    val_sort_keys(m.map); /* as in the JSON text that upstream decodes */
    return m.map;
}

/* The node that starts with the current event; NULL after a failure. */
static struct val *read_node(struct reader *r, unsigned depth)
{
    yaml_event_type_t type = r->event.type;
    if (!within_limits(r, depth)) {
        return NULL;
    }
    if (type == YAML_ALIAS_EVENT) {
        return read_alias(r, depth);
    }
    /* The events of all three kinds of node start with the anchor. */
    const char *anchor = (const char *)r->event.data.scalar.anchor;
    anchor = anchor == NULL ? NULL : str_copy(r->arena, anchor);
    struct val *v = type == YAML_SCALAR_EVENT           ? read_scalar(r)
                    : type == YAML_SEQUENCE_START_EVENT ? read_sequence(r, depth)
                                                        : read_mapping(r, depth);
    if (v != NULL && anchor != NULL) {
        struct val *kept = xarena_alloc(r->arena, sizeof(*kept)); /* an equal key overwrites `v` */
        *kept = *v;
        dict_put(&r->anchors, slice_str(anchor), kept);
    }
    return r->error == NULL ? v : NULL;
}

static size_t count_tag_directives(struct slice text)
{
    size_t n = 0;
    for (size_t at = 0; at + 4 < text.len; at++) {
        n += memcmp(text.data + at, "%TAG", 4) == 0 && text.data[at + 4] <= ' ';
    }
    return n;
}

/* A list of the first document, or of all documents. Empty ones are left out. */
static struct val *read_documents(struct reader r, struct slice text, bool all, const char **error)
{
    struct arena *a = r.arena;
    struct val *documents = val_new_list(a);
    text = str_to_utf8(a, text);
    if (count_tag_directives(text) > TAG_DIRECTIVES_MAX) {
        fail(&r, "yaml: more than %u %%TAG directives", TAG_DIRECTIVES_MAX);
    } else if (!yaml_parser_initialize(&r.parser)) {
        fail(&r, "yaml: out of memory");
    } else {
        yaml_parser_set_input_string(&r.parser, text.len > 0 ? text.data : (const uint8_t *)"",
                                     text.len);
    }
    while (advance(&r, YAML_STREAM_END_EVENT) && (all || r.event.type != YAML_DOCUMENT_END_EVENT)) {
        if (r.event.type == YAML_DOCUMENT_START_EVENT && advance(&r, YAML_NO_EVENT)) {
            r.n_values++;
            struct val *document = read_node(&r, 0);
            if (val_has(document, "")) {
                val_push(documents, document);
            }
        }
    }
    yaml_event_delete(&r.event);
    yaml_parser_delete(&r.parser);
    dict_deinit(&r.anchors);
    if (r.error != NULL && error != NULL) {
        *error = r.error;
    }
    return r.error == NULL ? documents : NULL;
}

struct val *kube_yaml_parse(struct arena *a, struct slice text, const char **error)
{
    return kube_yaml_parse_strict(a, text, NULL, error);
}

struct val *kube_yaml_parse_strict(struct arena *a, struct slice text, struct val *duplicates,
                                   const char **error)
{
    struct val *documents =
        read_documents((struct reader){.arena = a, .duplicates = duplicates}, text, false, error);
    return documents != NULL && documents->len == 0 ? val_new(a, VAL_NULL) : val_first(documents);
}

struct val *kube_yaml_parse_all(struct arena *a, struct slice text, const char **error)
{
    return read_documents((struct reader){.arena = a}, text, true, error);
}

struct val *kube_yaml_parse_verbatim(struct arena *a, struct slice text, struct val *duplicates,
                                     const char **error)
{
    const struct reader r = {.arena = a, .duplicates = duplicates, .verbatim = true};
    return read_documents(r, text, true, error);
}
