/* A catalog, against a list of every version of every object. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "api/kube/storage/catalog.h"
#include "base/assert.h"
#include "tests/api/kube/storage/draw.h"

#define SECRETS KUBE_RESOURCE(secrets)
#define N_SEEDS 6u
#define N_NAMES 300u
#define N_KEYS (3 * N_NAMES)
#define N_CHANGES 6000
#define ALL_COLUMNS (~0u)

struct version {
    const struct version *older;
    int64_t revision;
    const struct val *secret; /* NULL: deleted */
    struct slice json;
};

struct object {
    const char *namespace, *name;
    struct slice key;
    const struct version *newest;
};

struct world {
    struct dice dice;
    struct arena *arena, *scratch;
    struct catalog *catalog;
    struct object objects[N_KEYS]; /* by key */
    int64_t revision;
    unsigned n_answers, n_refusals, n_outlines;
};

static int by_key(const void *x, const void *y)
{
    return slice_cmp(((const struct object *)x)->key, ((const struct object *)y)->key);
}

static struct world *create_world(unsigned seed)
{
    struct arena *a = xarena_create(0);
    struct world *w = xarena_calloc(a, 1, sizeof(*w));
    w->dice.state = seed;
    w->arena = a;
    w->scratch = xarena_create(0);
    w->catalog = catalog_create(ALL_COLUMNS, 1);
    w->revision = 1;
    for (unsigned i = 0; i < N_KEYS; i++) {
        struct object *o = &w->objects[i];
        o->namespace = i % 3 == 0 ? "a" : i % 3 == 1 ? "a-b" : "a0";
        o->name = str_printf(a, "s%u", i / 3);
        o->key = slice_str(str_printf(a, "%s/%s", o->namespace, o->name));
    }
    qsort(w->objects, N_KEYS, sizeof(*w->objects), by_key);
    return w;
}

static void destroy_world(struct world *w)
{
    struct arena *a = w->arena;
    catalog_destroy(&w->catalog);
    arena_destroy(&w->scratch);
    arena_destroy(&a);
}

static void change(struct world *w, struct object *o, bool deletes)
{
    struct version *v = xarena_alloc(w->arena, sizeof(*v));
    *v = (struct version){.older = o->newest, .revision = ++w->revision};
    if (!deletes) {
        /* One in four keeps its labels and fields. */
        bool keeps = v->older != NULL && v->older->secret != NULL && roll(&w->dice, 4) == 0;
        struct val *secret = keeps ? val_clone(w->arena, v->older->secret)
                                   : draw_secret(&w->dice, w->arena, o->namespace, o->name, 4);
        v->json = storage_encode(w->arena, SECRETS, secret);
        v->secret = secret;
    }
    o->newest = v;
    arena_reset(w->scratch);
    struct object_row row = {.resource = SECRETS, .scratch = w->scratch, .json = v->json};
    catalog_put(w->catalog, o->key, v->revision, &row, roll(&w->dice, 8) > 0);
}

static const struct version *version_at(const struct object *o, int64_t revision)
{
    const struct version *v = o->newest;
    while (v != NULL && v->revision > revision) {
        v = v->older;
    }
    return v != NULL && v->secret != NULL ? v : NULL;
}

/* Move *at behind the objects before `key`, or behind all if it is empty. None may match. */
static void pass_over(const struct world *w, const struct storage_scan *scan, size_t *at,
                      struct slice key)
{
    for (; *at < N_KEYS && (key.len == 0 || slice_cmp(w->objects[*at].key, key) < 0); ++*at) {
        const struct version *v = version_at(&w->objects[*at], scan->revision);
        assert_false(v != NULL && tree_matches(scan, v->secret));
    }
}

static void check_end_of_span(const struct storage_scan *scan, const struct version *v)
{
    assert_non_null(v);
    assert_true(tree_matches(scan, v->secret) || val_slice(v->secret, "type").len > 640);
}

static void check_span(struct world *w, const struct storage_scan *scan, size_t *at,
                       const struct catalog_span *span)
{
    pass_over(w, scan, at, span->first);
    assert_true(slice_eq(w->objects[*at].key, span->first));
    const struct version *v = version_at(&w->objects[*at], scan->revision);
    check_end_of_span(scan, v);
    if (span->outline.json.len > 0) {
        struct object_row row = {.resource = SECRETS, .scratch = w->scratch, .json = v->json};
        assert_true(scan->outlines && tree_matches(scan, v->secret));
        assert_true(slice_eq(span->outline.json, row_outline(&row)));
        assert_int_equal(span->outline.revision, v->revision);
        w->n_outlines++;
    }
    size_t n_keys = 0;
    for (; *at < N_KEYS && slice_cmp(w->objects[*at].key, span->last) <= 0; ++*at) {
        v = version_at(&w->objects[*at], scan->revision);
        n_keys += v != NULL;
    }
    check_end_of_span(scan, v);
    assert_int_equal(n_keys, span->n_keys);
}

static void search(struct world *w)
{
    arena_reset(w->scratch);
    struct storage_scan scan = draw_scan(&w->dice, w->scratch);
    unsigned age = roll(&w->dice, 2) == 0 ? 0 : roll(&w->dice, (size_t)w->revision);
    scan.revision = w->revision - age;
    size_t at = roll(&w->dice, 2) == 0 ? 0 : roll(&w->dice, N_KEYS);
    size_t end = roll(&w->dice, 2) == 0 ? N_KEYS : roll(&w->dice, N_KEYS);
    struct catalog_search search = {.scan = &scan, .start = w->objects[at].key};
    search.end = end < N_KEYS ? w->objects[end].key : (struct slice){0};
    search.matches_max = 1 + roll(&w->dice, 200);
    search.keys_max = 1 + roll(&w->dice, 200);
    search.bytes_max = 1 + roll(&w->dice, 100000);
    while (search.start.len > 0) {
        struct catalog_batch batch;
        if (!catalog_find(w->catalog, &search, w->scratch, &batch)) {
            assert_true(age > 100);
            w->n_refusals++;
            return;
        }
        for (size_t i = 0; i < batch.n_spans; i++) {
            check_span(w, &scan, &at, &batch.spans[i]);
            assert_true(at <= end);
        }
        search.start = batch.next;
    }
    pass_over(w, &scan, &at, search.end);
    w->n_answers++;
}

static void searches_name_each_match_once_at_any_revision_that_they_answer(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= N_SEEDS; seed++) {
        struct world *w = create_world(seed);
        while (w->revision < N_CHANGES) {
            change(w, &w->objects[roll(&w->dice, N_KEYS)], roll(&w->dice, 5) == 0);
            if (roll(&w->dice, 15) == 0) {
                search(w);
            }
        }
        assert_true(w->n_answers > 200 && w->n_refusals > 20 && w->n_outlines > 200);
        destroy_world(w);
    }
}

static void memory_follows_the_live_objects(void **state)
{
    (void)state;
    struct world *w = create_world(1);
    for (unsigned i = 0; i < 10 * N_KEYS; i++) {
        change(w, &w->objects[i % N_KEYS], false);
    }
    assert_in_range(catalog_bytes(w->catalog), N_KEYS * 300, N_KEYS * 1200);
    for (unsigned i = 0; i < N_KEYS; i++) {
        change(w, &w->objects[i], true);
    }
    assert_in_range(catalog_bytes(w->catalog), 0, 400 << 10);
    destroy_world(w);
}

static void an_outline_keeps_what_metadata_and_tables_show(void **state)
{
    (void)state;
    const struct {
        const struct kube_resource *resource;
        const char *head, *tail, *outline; /* the object has 4,000 blanks between the two */
    } cases[] = {
        {SECRETS, "{\"kind\":\"S\",\"metadata\":{\"a\":1},\"data\":{\"x\":\"1\",\"y\":\"",
         "\"},\"type\":\"t\"}",
         "{\"kind\":\"S\",\"metadata\":{\"a\":1},\"data\":{\"x\":\"\",\"y\":\"\"},\"type\":\"t\"}"},
        {KUBE_RESOURCE(configmaps), "{\"data\":{},\"binaryData\":{\"x\":\"", "\"}}",
         "{\"data\":{},\"binaryData\":{\"x\":\"\"}}"},
        {KUBE_RESOURCE(pods), "{\"apiVersion\":\"v1\",\"data\":\"", "\",\"metadata\":{}}",
         "{\"apiVersion\":\"v1\",\"metadata\":{}}"},
        {SECRETS, "{\"metadata\":{\"a\":\"", "\"}}", ""},
        {SECRETS, "{\"metadata\":{},\"data\":{\"", "\":\"1\"}}", ""},
    };
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const char *json = str_printf(a, "%s%4000s%s", cases[i].head, "", cases[i].tail);
        struct object_row row = {
            .resource = cases[i].resource, .scratch = a, .json = slice_str(json)};
        assert_string_equal(str_of_slice(a, row_outline(&row)), cases[i].outline);
    }
    arena_destroy(&a);
}

static void an_outline_keeps_all_that_a_printer_column_can_find(void **state)
{
    (void)state;
    const struct {
        const char *path, *outline; /* with ' for " */
    } cases[] = {
        {".s.n", "{'s':{'n':1}}"},
        {".s.nn.x", "{'s':{'nn':2}}"},
        {".s.list[?(@.a == 1)].b", "{'s':{'list':[{'a':1}]}}"},
        {".s.a\\.b", "{'s':{'n':1,'nn':2,'a.b':3,'list':[{'a':1}]}}"},
        {".s..a", "{'s':{'n':1,'nn':2,'a.b':3,'list':[{'a':1}]}}"},
        {".absent", "{}"},
        {"..n", ""},
        {".*.n", ""},
        {".s.n}{.large", ""},
        {".large", ""},
    };
    struct arena *a = xarena_create(0);
    const char *json = str_printf(
        a, "{\"large\":\"%4000s\",\"s\":{\"n\":1,\"nn\":2,\"a.b\":3,\"list\":[{\"a\":1}]}}", "");
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct val *definition = val_new_map(a);
        struct val *columns = val_ensure(a, definition, "additionalPrinterColumns", VAL_LIST);
        val_set_str(a, val_push(columns, val_new_map(a)), "jsonPath", cases[i].path);
        struct kube_resource resource = {.definition = definition,
                                         .custom = &(struct kube_custom){0}};
        struct object_row row = {.resource = &resource, .scratch = a, .json = slice_str(json)};
        char *outline = str_of_slice(a, row_outline(&row));
        for (char *quote = outline; (quote = strchr(quote, '"')) != NULL;) {
            *quote = '\'';
        }
        assert_string_equal(outline, cases[i].outline);
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(searches_name_each_match_once_at_any_revision_that_they_answer),
        cmocka_unit_test(memory_follows_the_live_objects),
        cmocka_unit_test(an_outline_keeps_what_metadata_and_tables_show),
        cmocka_unit_test(an_outline_keeps_all_that_a_printer_column_can_find),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
