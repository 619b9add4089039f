/* test_fields.c - sets against bit masks, and applies against a model of ownership. */
#include "api/kube/fields/fields.h"
#include "api/kube/fields/fieldset.h"
#include "api/kube/object/timestamp.h"
#include "tests/api/kube/trees.h"

#define N_VARIABLES 6u
#define N_MANAGERS 3u

static struct fields_writer writer_of(struct arena *a, const char *manager)
{
    return (struct fields_writer){.arena = a,
                                  .resource = KUBE_RESOURCE(pods),
                                  .subresource = "",
                                  .api_version = "v1",
                                  .type = KUBE_TYPE(core_v1_Pod),
                                  .manager = manager};
}

static const struct val *owned_by(const struct val *object, const char *manager)
{
    return val_get(val_find(val_at(object, "metadata.managedFields"), "manager", manager),
                   "fieldsV1");
}

static const struct val *set_of_bits(struct arena *a, unsigned bits)
{
    static const char *const paths[] = {"b", "a.y", "a", "a.x.z", "a.x"};
    const struct val *set = NULL;
    for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
        if ((bits & (1u << i)) != 0) {
            set = fieldset_union(a, set, fieldset_of_path(a, paths[i]));
        }
    }
    return set;
}

static void sets_behave_like_bit_masks(void **state)
{
    struct arena *a = *state;
    assert_string_equal(kube_json_text(a, set_of_bits(a, 7)),
                        "{\"f:a\":{\".\":{},\"f:y\":{}},\"f:b\":{}}");
    for (unsigned x = 0; x < 32; x++) {
        for (unsigned y = 0; y < 32; y++) {
            const struct val *xs = set_of_bits(a, x);
            const struct val *ys = set_of_bits(a, y);
            tree_expect(a, "union", fieldset_union(a, xs, ys), set_of_bits(a, x | y));
            tree_expect(a, "intersection", fieldset_intersect(a, xs, ys), set_of_bits(a, x & y));
            tree_expect(a, "difference", fieldset_subtract(a, xs, ys), set_of_bits(a, x & ~y));
        }
    }
}

static void an_update_takes_what_it_changes(void **state)
{
    struct arena *a = *state;
    struct val *old = tree(a, "{'metadata':{'name':'p','labels':{'a':'1','b':'1','c':'1'}}}");
    struct val *object =
        tree(a, "{'metadata':{'labels':{'a':'1','b':'2'}},'status':{'phase':'x'}}");
    struct fields_writer first = writer_of(a, "first");
    struct fields_writer second = writer_of(a, "second");
    assert_null(fields_update(&first, NULL, old));
    assert_null(fields_update(&second, old, object));
    tree_expect(a, "the creator keeps the rest", owned_by(object, "first"),
                tree(a, "{'f:metadata':{'f:labels':{'.':{},'f:a':{}}}}"));
    tree_expect(a, "the status is not the updater's", owned_by(object, "second"),
                tree(a, "{'f:metadata':{'f:labels':{'f:b':{}}}}"));
}

static void a_new_time_alone_is_no_change(void **state)
{
    struct arena *a = *state;
    struct fields_writer writer = writer_of(a, "one");
    struct val *old = tree(a, "{'spec':{'hostname':'a'}}");
    assert_null(fields_update(&writer, NULL, old));
    struct val *object = tree(a, "{'spec':{'hostname':'b'}}");
    writer.now_us = TIMESTAMP_SECOND;
    assert_null(fields_update(&writer, old, object));
    fields_keep_times(a, writer.type, old, object);
    assert_false(val_equal(val_get(old, "metadata"), val_get(object, "metadata")));
    val_set_str(a, object, "spec.hostname", "a"); /* as a mutating webhook might */
    fields_keep_times(a, writer.type, old, object);
    tree_expect(a, "the time is restored", object, old);
}

static void an_empty_object_has_no_owner_to_conflict_with(void **state)
{
    struct arena *a = *state;
    struct fields_writer writer = writer_of(a, "one");
    writer.type = KUBE_TYPE(rbac_v1_RoleBinding);
    struct val *object =
        kube_json_parse_stored(a, kube_json_encode(a, val_new_map(a), writer.type), NULL);
    assert_null(fields_apply(&writer, object, tree(a, "{'roleRef':{'name':'r'}}"), false, &object));
    assert_int_equal(val_count(object, "metadata.managedFields"), 1);
}

/* For each variable: its value, and the managers that own the element and the value. */
struct model {
    struct {
        const char *value;
        unsigned element_owners, value_owners;
    } variables[N_VARIABLES];
};

static const struct val *variable_in(struct arena *a, const struct val *env, unsigned i)
{
    return val_find(env, "name", str_printf(a, "v%u", i));
}

/* A forced apply by the manager with the bit `self`. Returns whether force was needed. */
static bool apply_to_model(struct arena *a, struct model *m, unsigned self, const struct val *env)
{
    bool conflict = false;
    for (unsigned i = 0; i < N_VARIABLES; i++) {
        const char *value = val_get_str(variable_in(a, env, i), "value");
        m->variables[i].element_owners &= ~self;
        m->variables[i].value_owners &= ~self;
        if (value == NULL) {
            continue;
        }
        if (m->variables[i].value_owners != 0 && !str_eq(m->variables[i].value, value)) {
            conflict = true;
            m->variables[i].value_owners = 0;
        }
        m->variables[i].value = value;
        m->variables[i].element_owners |= self;
        m->variables[i].value_owners |= self;
    }
    return conflict;
}

static void expect_model(struct arena *a, const struct model *m, const struct val *pod,
                         const struct val *applied_env)
{
    const struct val *env = val_get(val_first(val_at(pod, "spec.containers")), "env");
    for (unsigned i = 0; i < N_VARIABLES; i++) {
        const struct val *variable = variable_in(a, env, i);
        assert_int_equal(variable != NULL, m->variables[i].element_owners != 0);
        assert_string_equal(val_str(variable, "value"),
                            m->variables[i].value_owners != 0 ? m->variables[i].value : "");
    }
    const struct val *expected = val_first(applied_env);
    VAL_EACH (variable, env) {
        expected = expected != NULL && val_equal(variable, expected) ? expected->next : expected;
    }
    assert_null(expected); /* the applied elements are in the applied order */
}

static void applies_follow_the_model(void **state)
{
    struct arena *a = *state;
    uint64_t seed = 1;
    struct model model = {0};
    struct val *pod = tree(a, "{'metadata':{'name':'p'}}");
    for (unsigned step = 0; step < 600; step++) {
        unsigned manager = tree_draw(&seed, N_MANAGERS);
        struct fields_writer writer = writer_of(a, str_printf(a, "m%u", manager));
        struct val *config = tree(a, "{'spec':{'containers':[{'name':'c'}]}}");
        const struct val *env =
            val_add(val_first(val_at(config, "spec.containers")), "env", tree_draw_env(a, &seed));
        struct val *other = NULL;
        struct kube_status *unforced =
            fields_apply(&writer, val_clone(a, pod), config, false, &other);
        assert_int_equal(kube_status_is(unforced, "Conflict"),
                         apply_to_model(a, &model, 1u << manager, env));
        assert_null(fields_apply(&writer, pod, config, true, &pod));
        expect_model(a, &model, pod, env);
        writer.now_us = TIMESTAMP_SECOND;
        assert_null(fields_apply(&writer, val_clone(a, pod), config, false, &other));
        tree_expect(a, "a second apply changes nothing", other, pod);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TREE_TEST(sets_behave_like_bit_masks),
        TREE_TEST(an_update_takes_what_it_changes),
        TREE_TEST(a_new_time_alone_is_no_change),
        TREE_TEST(an_empty_object_has_no_owner_to_conflict_with),
        TREE_TEST(applies_follow_the_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
