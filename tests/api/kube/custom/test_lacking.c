/* The search for a missing default, an unknown field or malformed metadata in JSON, against
 * changing a tree. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/custom/definition.h"
#include "api/kube/object/json.h"

#define N_SEEDS 3000u
#define DEPTH 3u

static const char *const names[] = {"a", "b", "metadata", "q\"x"};

struct drawing {
    struct arena *arena;
    uint64_t state;
    size_t n_names; /* the last one needs an escape */
};

static unsigned roll(struct drawing *d, size_t bound)
{
    d->state = d->state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)((d->state >> 33) % bound);
}

static struct val *draw_schema(struct drawing *d, unsigned depth)
{
    struct arena *a = d->arena;
    struct val *schema = val_new_map(a);
    unsigned shape = depth == 0 ? 0 : depth == DEPTH ? 3 : roll(d, 5);
    val_set_str(a, schema, "type", shape == 0 ? "string" : shape == 1 ? "array" : "object");
    if (shape == 1 || shape == 2) {
        val_put(a, schema, shape == 1 ? "items" : "additionalProperties",
                draw_schema(d, depth - 1));
    }
    for (size_t i = 0; shape > 2 && i < d->n_names; i++) {
        val_put(a, val_ensure(a, schema, "properties", VAL_MAP), names[i],
                draw_schema(d, depth - 1));
    }
    if (depth < DEPTH && roll(d, 4) == 0) {
        val_put(a, schema, "default",
                shape == 0 ? val_new_str(a, "on") : val_new(a, shape == 1 ? VAL_LIST : VAL_MAP));
    }
    val_set_bool(a, schema, "nullable", roll(d, 4) == 0);
    return schema;
}

/* It need not fit the schema, which may have changed since it was stored. */
static struct val *draw_value(struct drawing *d, unsigned depth)
{
    struct arena *a = d->arena;
    unsigned shape = depth == DEPTH ? 3 : roll(d, depth == 0 ? 2 : 7);
    if (shape < 2) {
        return shape == 0 ? val_new(a, VAL_NULL) : val_new_str(a, "null");
    }
    struct val *v = val_new(a, shape == 2 ? VAL_LIST : VAL_MAP);
    for (size_t i = 0; i < d->n_names; i++) {
        if (roll(d, 5) > 0) {
            struct val *child = draw_value(d, depth - 1);
            val_push(v, shape == 2 ? child : val_name(a, child, slice_str(names[i])));
        }
    }
    return v;
}

static void a_default_is_lacking_exactly_when_defaulting_changes_the_object(void **state)
{
    (void)state;
    unsigned n_changed = 0;
    for (unsigned seed = 1; seed <= N_SEEDS; seed++) {
        struct arena *a = xarena_create(0);
        struct drawing d = {a, seed, ARRAY_LEN(names) - (seed % 4 > 0)};
        struct custom_version version = {.schema = custom_compile(a, draw_schema(&d, DEPTH))};
        struct val *object = draw_value(&d, DEPTH);
        for (int round = 0; round < 2; round++) {
            struct slice json = kube_json_encode(a, object, NULL);
            custom_apply_defaults(a, version.schema, object);
            bool changed = !slice_eq(kube_json_encode(a, object, NULL), json);
            bool has_escapes = d.n_names == ARRAY_LEN(names);
            bool lacks = custom_may_lack_default(&version.resource, json.data, json.len);
            assert_true(lacks == changed || (lacks && has_escapes));
            n_changed += changed;
        }
        arena_destroy(&a);
    }
    assert_in_range(n_changed, N_SEEDS / 4, N_SEEDS - N_SEEDS / 20);
}

/* Remove some properties, and let some nodes preserve unknown fields. */
static void thin_out(struct drawing *d, struct val *schema)
{
    if (schema == NULL) {
        return;
    }
    val_set_bool(d->arena, schema, "x-kubernetes-preserve-unknown-fields", roll(d, 3) == 0);
    val_remove(val_get(schema, "properties"), names[roll(d, ARRAY_LEN(names))]);
    VAL_EACH (property, val_get(schema, "properties")) {
        thin_out(d, property);
    }
    thin_out(d, val_get(schema, "items"));
    thin_out(d, val_get(schema, "additionalProperties"));
}

static void json_is_read_whenever_pruning_changes_it_and_seldom_otherwise(void **state)
{
    (void)state;
    unsigned n_changed = 0;
    unsigned n_needless = 0;
    for (unsigned seed = 1; seed <= N_SEEDS; seed++) {
        struct arena *a = xarena_create(0);
        struct drawing d = {a, seed, ARRAY_LEN(names) - (seed % 8 > 0)};
        struct val *schema = draw_schema(&d, DEPTH);
        thin_out(&d, schema);
        struct custom_version version = {.schema = custom_compile(a, schema)};
        struct val *object = draw_value(&d, DEPTH);
        val_remove(object, "metadata");
        for (int round = 0; round < 2; round++) {
            struct slice json = kube_json_encode(a, object, NULL);
            custom_prune(a, version.schema, object, NULL);
            custom_drop_nulls(version.schema, object);
            bool changed = !slice_eq(kube_json_encode(a, object, NULL), json);
            bool is_read = custom_may_be_pruned(&version.resource, json.data, json.len);
            if (changed && !is_read) {
                fail_msg("seed %u: %s", seed, json.data);
            }
            n_changed += changed;
            n_needless += is_read && !changed;
        }
        arena_destroy(&a);
    }
    assert_in_range(n_changed, N_SEEDS / 4, N_SEEDS - N_SEEDS / 20);
    assert_in_range(n_needless, 0, N_SEEDS / 3);
}

/* Now and then one member gets a value that is likely to be malformed. */
static struct val *draw_metadata(struct drawing *d)
{
    static const char *const good =
        "{\"annotations\":{\"a\":\"\"},\"creationTimestamp\":\"2020-01-01T00:00:00Z\","
        "\"deletionGracePeriodSeconds\":0,\"finalizers\":[\"a\"],\"generation\":2,\"name\":\"a\","
        "\"managedFields\":[{\"fieldsV1\":{\"f:a\":{}},\"time\":\"2020-01-01T00:00:00Z\"}],"
        "\"ownerReferences\":[{\"apiVersion\":\"v1\",\"controller\":false,\"kind\":\"A\"}]}";
    static const char *const others =
        "[null,42,1.5,true,\"\",\"2020-13-01T00:00:00Z\",[],{},[42],[null],{\"a\":42},{\"a\":null},"
        "[{\"unknown\":1}],[{\"time\":\"now\"}],[{\"controller\":\"yes\"}]]";
    struct arena *a = d->arena;
    struct val *metadata = kube_json_parse(a, slice_str(good), NULL);
    const struct val *choices = kube_json_parse(a, slice_str(others), NULL);
    if (roll(d, 4) == 0) {
        const struct val *member = val_index(metadata, roll(d, metadata->len + 1));
        val_put(a, metadata, member != NULL ? member->key : "unknown",
                val_clone(a, val_index(choices, roll(d, choices->len))));
    }
    return metadata;
}

static void json_is_read_exactly_when_its_metadata_needs_a_repair(void **state)
{
    (void)state;
    static const char *const schema = "{\"properties\":{\"z\":{\"items\":{\"additionalProperties\":"
                                      "{\"x-kubernetes-embedded-resource\":true}}}}}";
    unsigned n_changed = 0;
    for (unsigned seed = 1; seed <= N_SEEDS; seed++) {
        struct arena *a = xarena_create(0);
        struct drawing d = {a, seed, 0};
        struct custom_definition without_pruning = {0};
        struct custom_version version = {
            .resource.custom = &without_pruning.shared,
            .schema = custom_compile(a, kube_json_parse(a, slice_str(schema), NULL))};
        struct val *object = val_new_map(a);
        val_add(object, "metadata", draw_metadata(&d));
        val_set(a, val_append_map(a, object, "z"), "inner.metadata", draw_metadata(&d));
        val_set(a, object, "plain.metadata", draw_metadata(&d));
        struct slice json = kube_json_encode(a, object, NULL);
        custom_repair_metadata(a, version.schema, object);
        bool changed = !slice_eq(kube_json_encode(a, object, NULL), json);
        if (custom_may_change_on_read(&version.resource, json.data, json.len) != changed) {
            fail_msg("seed %u: %s", seed, json.data);
        }
        n_changed += changed;
        arena_destroy(&a);
    }
    assert_in_range(n_changed, N_SEEDS / 4, N_SEEDS / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_default_is_lacking_exactly_when_defaulting_changes_the_object),
        cmocka_unit_test(json_is_read_whenever_pruning_changes_it_and_seldom_otherwise),
        cmocka_unit_test(json_is_read_exactly_when_its_metadata_needs_a_repair),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
