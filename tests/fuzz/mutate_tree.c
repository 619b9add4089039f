/* mutate_tree.c - libFuzzer's mutator for harnesses that read JSON or YAML.
 *
 * A changed byte mostly gives a syntax error, so the code behind the parser would hardly run.
 * This changes the tree instead. It knows the fields of every object that names its kind, and it
 * moves values between inputs. An input may have several parts, with a NUL between them.
 */
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"

#define DEPTH_MAX 3       /* of a value that is made from a type */
#define SAMPLE_SLOTS 4096 /* names with the same hash share a slot */
#define SAMPLES_A_SLOT 4
#define TEXT_BYTES_MAX 4096
#define PICK(m, array) ((array)[below(m, ARRAY_LEN(array))])

size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t size_max);

struct place {
    struct val *parent; /* NULL for the root */
    struct val *value;
    const struct kube_type *type; /* may be NULL */
};

struct mutation {
    struct arena *arena;
    unsigned seed;
    size_t n_seen;
    struct place chosen, other;
};

/* Members of earlier inputs, as JSON, by the hash of their name. */
static struct sample {
    char *name, *json;
} samples[SAMPLE_SLOTS][SAMPLES_A_SLOT];

static const char *const numbers[] = {"0",          "1",
                                      "-1",         "2",
                                      "100",        "65536",
                                      "2147483647", "-2147483648",
                                      "9223372037", "9223372036854775807",
                                      "1.5",        "1e308",
                                      "-0.0",       "-9223372036854775808"};
static const char *const quantities[] = {
    "0",    "1n",     "-1",   "0.1",  "1Gi",   "8Ei",          "-8Ei",
    "1e19", "1e-100", "100E", "500m", "1e100", "1e2147483647", "9223372036854775807m"};
static const char *const times[] = {"0001-01-01T00:00:00", "1969-12-31T23:59:59",
                                    "2024-02-29T12:00:00", "9999-12-31T23:59:59"};
static const char *const texts[] = {"",    "a",      "a.b/c",      "*",        "/",   "..",
                                    "0",   "100%",   "1h",         "-1s",      "é東", ("a" VAL_NUL),
                                    "cpu", "memory", "10.0.0.1",   "fd00::/8", "a\n", "%s%n",
                                    "{}",  "[null]", "https://a/", "a-"};
static const char *const shapes[] = {"null", "{}", "[]", "[null]", "[{}]", "[[]]", "true", "false"};

static size_t below(struct mutation *m, size_t n)
{
    return (size_t)rand_r(&m->seed) % n;
}

static struct sample *slot_of(const char *name)
{
    size_t hash = 0;
    for (; *name != '\0'; name++) {
        hash = hash * 31 + (uint8_t)*name;
    }
    return samples[hash % SAMPLE_SLOTS];
}

static void remember(struct mutation *m, const char *name, const struct val *v)
{
    const char *json = kube_json_text(m->arena, v);
    if (strlen(json) < TEXT_BYTES_MAX) {
        struct sample *sample = &slot_of(name)[below(m, SAMPLES_A_SLOT)];
        free(sample->name);
        free(sample->json);
        *sample = (struct sample){strdup(name), strdup(json)};
    }
}

static struct val *parsed(struct mutation *m, const char *json)
{
    return json != NULL ? kube_json_parse(m->arena, slice_str(json), NULL) : NULL;
}

static const struct kube_type *type_of(const char *version, const char *kind)
{
    const struct kube_type *type = kube_type_of_kind(version, kind);
    for (size_t i = 0; i < KUBE_TYPE_COUNT && type == NULL; i++) {
        const struct kube_type *file = &kube_types[i];
        if (str_starts(file->name, "config.") && str_eq(file->api_version, version) &&
            str_ends(file->name, kind)) {
            type = file;
        }
    }
    return type;
}

/* Choose two places, each with the same chance as any other. */
static void visit(struct mutation *m, struct place place)
{
    struct val *v = place.value;
    const char *kind = v->type == VAL_MAP ? val_get_str(v, "kind") : NULL;
    const char *version = kind != NULL ? val_get_str(v, "apiVersion") : NULL;
    if (version != NULL && (place.type == NULL || place.type->shape == KUBE_RAW)) {
        place.type = type_of(version, kind);
    }
    m->n_seen++;
    m->chosen = below(m, m->n_seen) == 0 ? place : m->chosen;
    m->other = below(m, m->n_seen) == 0 ? place : m->other;
    VAL_EACH (child, v) {
        const struct kube_type *type = v->type == VAL_MAP
                                           ? kube_member_type(place.type, val_key(child))
                                       : place.type != NULL ? place.type->element
                                                            : NULL;
        visit(m, (struct place){v, child, type});
    }
}

static struct val *changed_text(struct mutation *m, struct slice text)
{
    size_t len = text.len < TEXT_BYTES_MAX ? text.len : TEXT_BYTES_MAX;
    size_t room = len + 64;
    uint8_t *data = xarena_alloc(m->arena, room);
    memcpy(data, text.data, len);
    return val_new_slice(m->arena, slice_of(data, LLVMFuzzerMutate(data, len, room)));
}

static struct val *make(struct mutation *m, const struct kube_type *type, unsigned depth);

/* A value that the name had elsewhere, an allowed one, or any of the type. */
static struct val *make_member(struct mutation *m, const struct kube_type *owner, const char *name,
                               unsigned depth)
{
    const struct sample *sample = &slot_of(name)[below(m, SAMPLES_A_SLOT)];
    if (sample->name != NULL && str_eq(sample->name, name) && below(m, 2) == 0) {
        return parsed(m, sample->json);
    }
    const struct kube_field *field = kube_field_find(owner, slice_str(name));
    if (field != NULL && field->enum_values != NULL && field->type->shape == KUBE_STRING) {
        size_t n = 1;
        while (field->enum_values[n] != NULL) {
            n++;
        }
        return val_new_str(m->arena, field->enum_values[below(m, n)]);
    }
    return make(m, kube_member_type(owner, slice_str(name)), depth);
}

static void add_child(struct mutation *m, struct val *v, const struct kube_type *type,
                      unsigned depth)
{
    if (v->type == VAL_LIST) {
        val_push(v, make(m, type != NULL ? type->element : NULL, depth));
        return;
    }
    const char *name = PICK(m, texts);
    if (type != NULL && type->n_fields > 0) {
        name = type->fields[below(m, type->n_fields)].name;
    } else if (below(m, 4) > 0) {
        size_t first = below(m, SAMPLE_SLOTS);
        for (size_t i = 0, column = below(m, SAMPLES_A_SLOT); i < SAMPLE_SLOTS; i++) {
            const char *known = samples[(first + i) % SAMPLE_SLOTS][column].name;
            if (known != NULL) {
                name = known;
                break;
            }
        }
    }
    val_put(m->arena, v, name, make_member(m, type, name, depth));
}

static struct val *make(struct mutation *m, const struct kube_type *type, unsigned depth)
{
    struct arena *a = m->arena;
    enum kube_shape shape = type != NULL ? type->shape : (enum kube_shape)below(m, KUBE_UNION);
    switch (shape) {
    case KUBE_INT_OR_STRING:
        return below(m, 2) == 0 ? val_new_str(a, PICK(m, texts)) : parsed(m, PICK(m, numbers));
    case KUBE_STRING:
        return val_new_str(a, PICK(m, texts));
    case KUBE_INT32:
    case KUBE_INT64:
    case KUBE_DOUBLE:
        return parsed(m, PICK(m, numbers));
    case KUBE_BOOL:
        return val_new_bool(a, below(m, 2) == 0);
    case KUBE_BYTES:
        return val_new_str(a, str_base64(a, slice_str(PICK(m, texts)), BASE64_PADDED));
    case KUBE_QUANTITY:
        return val_new_str(a, PICK(m, quantities));
    case KUBE_TIME:
    case KUBE_MICRO_TIME:
        return val_new_str(
            a, str_printf(a, "%s%sZ", PICK(m, times), shape == KUBE_TIME ? "" : ".000001"));
    case KUBE_UNION:
        return type != NULL ? make(m, type->fields[below(m, type->n_fields)].type, depth) : NULL;
    case KUBE_RAW:
        return parsed(m, PICK(m, shapes));
    case KUBE_LIST:
    case KUBE_MAP:
    case KUBE_STRUCT:
        break;
    }
    struct val *v = val_new(a, shape == KUBE_LIST ? VAL_LIST : VAL_MAP);
    for (size_t n = depth < DEPTH_MAX ? below(m, shape == KUBE_STRUCT ? 5 : 3) : 0; n > 0; n--) {
        add_child(m, v, type, depth + 1);
    }
    return v;
}

static void change(struct mutation *m, struct val *root)
{
    struct arena *a = m->arena;
    m->n_seen = 0;
    visit(m, (struct place){.value = root});
    if (val_is(m->other.parent, VAL_MAP)) {
        remember(m, m->other.value->key, m->other.value);
    }
    struct val *v = m->chosen.value;
    struct val *parent = m->chosen.parent;
    struct val *replacement = NULL;
    size_t way = parent != NULL ? below(m, 12) : 11;
    if (way == 0) {
        val_detach(parent, v);
    } else if (way == 1 && parent->type == VAL_LIST) {
        val_insert(parent, v, val_clone(a, v));
    } else if (way == 2) {
        replacement = below(m, 2) == 0 ? val_clone(a, m->other.value) : make(m, NULL, 0);
    } else if (way == 3 && parent->type == VAL_MAP) {
        val_put_slice(a, parent, val_slice(changed_text(m, val_key(v)), ""), val_clone(a, v));
    } else if (way <= 5 && parent->type == VAL_MAP) {
        replacement = make_member(m, NULL, v->key, 0);
    } else if (v->type >= VAL_LIST) {
        add_child(m, v, m->chosen.type, 0);
    } else if (v->type == VAL_STRING && way > 7) {
        replacement = changed_text(m, val_slice(v, ""));
    } else {
        replacement = make(m, m->chosen.type, 0);
    }
    if (replacement != NULL) {
        val_assign(v, replacement);
    }
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned seed)
{
    struct mutation m = {.arena = xarena_create(0), .seed = seed};
    size_t start = below(&m, size + 1);
    while (start > 0 && data[start - 1] != '\0') {
        start--;
    }
    struct slice part = slice_of(data + start, strnlen((const char *)data + start, size - start));
    struct val *root = NULL;
    if (below(&m, 8) > 0) {
        root = kube_json_parse(m.arena, part, NULL);
        root = root != NULL ? root : kube_yaml_parse(m.arena, part, NULL);
    }
    struct slice text = {0};
    if (root != NULL && root->type >= VAL_LIST) {
        for (size_t n = 1 + below(&m, 3); n > 0; n--) {
            change(&m, root);
        }
        text = slice_str(kube_json_text(m.arena, root));
    }
    if (text.len > 0 && size - part.len + text.len <= size_max) {
        memmove(data + start + text.len, data + start + part.len, size - start - part.len);
        memcpy(data + start, text.data, text.len);
        size = size - part.len + text.len;
    } else {
        size = LLVMFuzzerMutate(data, size, size_max);
    }
    arena_destroy(&m.arena);
    return size;
}
