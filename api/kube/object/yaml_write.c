/* yaml_write.c - a tree as events for libyaml's emitter.
 *
 * The emitter chooses the quotes that syntax needs. This file adds double quotes around strings
 * that a reader would take for another type.
 */
#include "api/kube/object/yaml.h"

#include <ctype.h>
#include <yaml.h>

#include "api/kube/object/json.h"
#include "api/kube/object/limits.h"
#include "api/kube/object/yaml_scalar.h"
#include "base/assert.h"
#include "base/utf8.h"

#define DIGITS "0123456789"
#define ARENA_FIRST_BYTES 4096u
#define LINE_COLUMNS 80

struct writer {
    struct arena *arena;
    yaml_emitter_t emitter;
    yaml_event_t event;
};

static int append(void *out, unsigned char *data, size_t len)
{
    bytes_add(out, data, len);
    return 1;
}

/* Events are well formed and hold valid UTF-8, so only a lack of memory fails here. */
static void emit(struct writer *w, int initialized)
{
    ASSERT(initialized);
    int emitted = yaml_emitter_emit(&w->emitter, &w->event);
    ASSERT(emitted);
}

/* A date such as 2026-01-31, with or without a time, or a number in base 60 such as 12:30. */
static bool looks_like_time(const char *text)
{
    if (strspn(text, DIGITS) == 4 && text[4] == '-' && strchr(text + 5, '-') != NULL) {
        return text[strspn(text, DIGITS "-+:.TtZ ")] == '\0';
    }
    text += *text == '+' || *text == '-';
    const char *at = text + strspn(text, DIGITS "_");
    if (!isdigit((uint8_t)*text) || *at != ':') {
        return false;
    }
    while (*at == ':' && isdigit((uint8_t)at[1])) {
        at += at[1] <= '5' && isdigit((uint8_t)at[2]) ? 3 : 2;
    }
    return *at == '\0' || (*at == '.' && at[1 + strspn(at + 1, DIGITS "_")] == '\0');
}

static void write_scalar(struct writer *w, struct slice text, yaml_scalar_style_t style)
{
    emit(w, yaml_scalar_event_initialize(&w->event, NULL, NULL, text.data, (int)text.len, 1, 1,
                                         style));
}

static void write_string(struct writer *w, struct slice string)
{
    if (!utf8_valid(string)) { /* the JSON writer replaces the invalid bytes */
        struct slice json = kube_json_encode(w->arena, val_new_slice(w->arena, string), NULL);
        string = val_slice(kube_json_parse_stored(w->arena, json, NULL), "");
    }
    const char *text = (const char *)string.data;
    if (strchr(text, '\n') != NULL) {
        write_scalar(w, string, YAML_LITERAL_SCALAR_STYLE);
    } else if (kube_yaml_resolve(w->arena, text) != NULL || looks_like_time(text) ||
               str_eq(text, "<<")) {
        write_scalar(w, string, YAML_DOUBLE_QUOTED_SCALAR_STYLE);
    } else {
        write_scalar(w, string, YAML_PLAIN_SCALAR_STYLE);
    }
}

/* go-yaml's order: "a2" comes before "a10", and letters come after all other characters. */
static int natural_order(const struct val *x, const struct val *y)
{
    size_t at = 0;
    while (x->key[at] == y->key[at] && x->key[at] != '\0') {
        at++;
    }
    uint8_t a = (uint8_t)x->key[at];
    uint8_t b = (uint8_t)y->key[at];
    int order = (isalpha(a) || a >= 0x80) - (isalpha(b) || b >= 0x80);
    if (order == 0) {
        order = (int)strspn(x->key + at, DIGITS) - (int)strspn(y->key + at, DIGITS);
    }
    return order != 0 ? order : a - b;
}

static void write_node(struct writer *w, struct val *v, unsigned depth)
{
    bool flow = depth >= KUBE_INDENT_MAX;
    yaml_emitter_set_width(&w->emitter, flow ? INT32_MAX : LINE_COLUMNS);
    if (val_is(v, VAL_MAP)) {
        emit(w, yaml_mapping_start_event_initialize(&w->event, NULL, NULL, 1,
                                                    flow ? YAML_FLOW_MAPPING_STYLE
                                                         : YAML_BLOCK_MAPPING_STYLE));
        val_sort(v, natural_order);
        VAL_EACH (member, v) {
            write_string(w, val_key(member));
            write_node(w, member, depth + 1);
        }
        emit(w, yaml_mapping_end_event_initialize(&w->event));
    } else if (val_is(v, VAL_LIST)) {
        emit(w, yaml_sequence_start_event_initialize(&w->event, NULL, NULL, 1,
                                                     flow ? YAML_FLOW_SEQUENCE_STYLE
                                                          : YAML_BLOCK_SEQUENCE_STYLE));
        VAL_EACH (element, v) {
            write_node(w, element, depth + 1);
        }
        emit(w, yaml_sequence_end_event_initialize(&w->event));
    } else if (val_is(v, VAL_STRING)) {
        write_string(w, val_slice(v, ""));
    } else {
        write_scalar(w, slice_str(kube_json_text(w->arena, v)), YAML_PLAIN_SCALAR_STYLE);
    }
}

void kube_yaml_write(struct bytes *out, const struct val *v)
{
    struct writer w = {.arena = xarena_create(ARENA_FIRST_BYTES)};
    int initialized = yaml_emitter_initialize(&w.emitter);
    ASSERT(initialized);
    yaml_emitter_set_output(&w.emitter, append, out);
    yaml_emitter_set_unicode(&w.emitter, 1);
    emit(&w, yaml_stream_start_event_initialize(&w.event, YAML_UTF8_ENCODING));
    emit(&w, yaml_document_start_event_initialize(&w.event, NULL, NULL, NULL, 1));
    write_node(&w, val_clone(w.arena, v), 0);
    /* This event flushes. The end of the stream is left out, because it may print "...". */
    emit(&w, yaml_document_end_event_initialize(&w.event, 1));
    yaml_emitter_delete(&w.emitter);
    arena_destroy(&w.arena);
}
