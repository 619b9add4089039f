/* test_patch.c - the three kinds of patch: examples, limits, and seeded round trips. */
#include "api/kube/object/limits.h"
#include "api/kube/patch/patch.h"
#include "tests/api/kube/trees.h"

#define N_SEEDS 500u

struct row {
    const char *claim, *object, *patch;
    const char *result; /* the patched object, or the code of the failure */
};

typedef struct kube_status *patch_fn(struct arena *a, struct val *object, const struct val *patch);

static struct kube_status *merge(struct arena *a, struct val *object, const struct val *patch)
{
    kube_patch_merge(a, object, patch);
    return NULL;
}

static struct kube_status *on_container(struct arena *a, struct val *object,
                                        const struct val *patch)
{
    return kube_patch_strategic(a, KUBE_TYPE(core_v1_Container), object, patch);
}

static struct kube_status *on_metadata(struct arena *a, struct val *object, const struct val *patch)
{
    return kube_patch_strategic(a, KUBE_TYPE(meta_v1_ObjectMeta), object, patch);
}

static struct val *outcome(struct arena *a, patch_fn *apply, struct val *object,
                           const struct val *patch)
{
    struct kube_status *status = apply(a, object, patch);
    return status != NULL ? val_new_int(a, status->code) : object;
}

static void run_rows(struct arena *a, patch_fn *apply, const struct row *rows, size_t n)
{
    for (const struct row *row = rows; row < rows + n; row++) {
        struct val *patch = tree(a, row->patch);
        tree_expect(a, row->claim, outcome(a, apply, tree(a, row->object), patch),
                    tree(a, row->result));
        tree_expect(a, "the patch stays as it was", patch, tree(a, row->patch));
    }
}

static void json_patches(void **state)
{
    static const struct row rows[] = {
        {"add inserts into a list", "[1,3]", "[{'op':'add','path':'/1','value':2}]", "[1,2,3]"},
        {"a dash appends", "[1]", "[{'op':'add','path':'/-','value':2}]", "[1,2]"},
        {"add leaves no gap", "[1]", "[{'op':'add','path':'/2','value':2}]", "422"},
        {"add needs the parent", "{}", "[{'op':'add','path':'/a/b','value':2}]", "422"},
        {"a negative index counts from the end", "[1,2]", "[{'op':'remove','path':'/-1'}]", "[1]"},
        {"escapes are read once", "{}", "[{'op':'add','path':'/~01~1','value':1}]", "{'~1/':1}"},
        {"replace adds a member", "{}", "[{'op':'replace','path':'/a','value':1}]", "{'a':1}"},
        {"replace adds no element", "[]", "[{'op':'replace','path':'/0','value':1}]", "422"},
        {"the root can be replaced", "{}", "[{'op':'replace','path':'','value':[1]}]", "[1]"},
        {"move removes first", "[1,2,3]", "[{'op':'move','from':'/0','path':'/2'}]", "[2,3,1]"},
        {"nothing moves into itself", "{'a':{}}", "[{'op':'move','from':'/a','path':'/a/b'}]",
         "422"},
        {"a copy is independent", "{'a':[1]}",
         "[{'op':'copy','from':'/a','path':'/b'},{'op':'remove','path':'/a/0'}]",
         "{'a':[],'b':[1]}"},
        {"a missing member tests as null", "{}", "[{'op':'test','path':'/a','value':null}]", "{}"},
        {"a test compares types", "{'a':1}", "[{'op':'test','path':'/a','value':'1'}]", "422"},
        {"a map is no patch", "{}", "{}", "400"},
    };
    run_rows(*state, kube_patch_json, rows, ARRAY_LEN(rows));
}

static void merge_patches(void **state)
{
    static const struct row rows[] = {
        {"maps merge", "{'a':{'b':1}}", "{'a':{'c':2}}", "{'a':{'b':1,'c':2}}"},
        {"null removes", "{'a':1,'b':2}", "{'a':null,'c':null}", "{'b':2}"},
        {"lists are replaced", "{'a':[1,2]}", "{'a':[null]}", "{'a':[null]}"},
        {"a new map loses its nulls", "{'a':1}", "{'a':{'b':null}}", "{'a':{}}"},
    };
    run_rows(*state, merge, rows, ARRAY_LEN(rows));
}

static void strategic_patches(void **state)
{
    static const char two[] = "{'env':[{'name':'a'},{'name':'b'}]}";
    static const struct row containers[] = {
        {"a new element comes first", two, "{'env':[{'name':'c'}]}",
         "{'env':[{'name':'c'},{'name':'a'},{'name':'b'}]}"},
        {"a changed element stays", two, "{'env':[{'name':'b','value':'1'}]}",
         "{'env':[{'name':'a'},{'name':'b','value':'1'}]}"},
        {"a list can be replaced", two, "{'env':[{'$patch':'replace'},{'name':'c'}]}",
         "{'env':[{'name':'c'}]}"},
        {"delete removes every match", "{'ports':[{'containerPort':1},{'containerPort':1}]}",
         "{'ports':[{'containerPort':1,'$patch':'delete'}]}", "{'ports':[]}"},
        {"a list without a key is replaced", "{'args':['a']}", "{'args':['b']}", "{'args':['b']}"},
        {"an element needs its key", two, "{'env':[{'value':'1'}]}", "500"},
        {"the order names all of the patch", two,
         "{'env':[{'name':'c'}],'$setElementOrder/env':[{'name':'a'}]}", "500"},
        {"only retained keys stay", "{'name':'a','image':'b'}", "{'$retainKeys':['name']}",
         "{'name':'a'}"},
        {"a patched key must be retained", "{}", "{'$retainKeys':[],'name':'a'}", "400"},
    };
    static const struct row metadata[] = {
        {"scalars merge as a set", "{'finalizers':['a','b']}", "{'finalizers':['b','c']}",
         "{'finalizers':['a','b','c']}"},
        {"a scalar can be deleted", "{'finalizers':['a','b']}",
         "{'$deleteFromPrimitiveList/finalizers':['a']}", "{'finalizers':['b']}"},
        {"a map can be replaced", "{'labels':{'a':'1'}}", "{'labels':{'$patch':'replace','b':'2'}}",
         "{'labels':{'b':'2'}}"},
    };
    run_rows(*state, on_container, containers, ARRAY_LEN(containers));
    run_rows(*state, on_metadata, metadata, ARRAY_LEN(metadata));
}

/* The elements of the list `literal`, `n` times over. */
static struct val *repeated(struct arena *a, const char *literal, size_t n)
{
    const struct val *round = tree(a, literal);
    struct val *list = val_new_list(a);
    for (size_t i = 0; i < n; i++) {
        VAL_EACH (element, round) {
            val_push(list, val_clone(a, element));
        }
    }
    return list;
}

static void json_patches_are_bounded(void **state)
{
    struct arena *a = *state;
    const char *deepen =
        "[{'op':'add','path':'/b','value':[]},{'op':'move','from':'/a','path':'/b/0'},"
        "{'op':'move','from':'/b','path':'/a'}]";
    const struct val *unmet = tree(a, "[{'op':'test','path':'/a','value':2}]");
    const struct val *absent = tree(a, "[{'op':'remove','path':'/b'}]");
    assert_int_equal(kube_patch_json(a, tree(a, "{'a':1}"), unmet)->failure,
                     KUBE_PATCH_TEST_FAILED);
    assert_int_equal(kube_patch_json(a, tree(a, "{'a':1}"), absent)->failure, KUBE_FAILURE_OTHER);
    assert_null(kube_patch_json(a, tree(a, "{'a':1}"), repeated(a, deepen, KUBE_DEPTH_MAX / 2)));
    tree_expect(
        a, "moves cannot nest without end",
        outcome(a, kube_patch_json, tree(a, "{'a':1}"), repeated(a, deepen, KUBE_DEPTH_MAX)),
        tree(a, "422"));
    const struct val *doubling = repeated(a, "[{'op':'copy','from':'/0','path':'/0/-'}]", 64);
    tree_expect(a, "copies cannot double without end",
                outcome(a, kube_patch_json, tree(a, "[[]]"), doubling), tree(a, "413"));
    const struct val *far = repeated(a, "[{'op':'test','path':'/-1','value':0}]", 10000);
    assert_null(kube_patch_json(a, repeated(a, "[0]", 10000), far));
    struct val *large = val_new_list(a);
    val_push(large, repeated(a, "[0]", 10000));
    const struct val *moves = repeated(a, "[{'op':'move','from':'/0','path':'/0'}]", 10000);
    tree_expect(a, "the values of moves are counted", outcome(a, kube_patch_json, large, moves),
                tree(a, "413"));
}

/* A patch of one operation walks too little to index anything. */
static void a_long_json_patch_does_what_its_operations_do_one_by_one(void **state)
{
    static const char *const forms[] = {
        "[{'op':'add','path':'/map/k#','value':#}]",
        "[{'op':'remove','path':'/map/k#'}]",
        "[{'op':'add','path':'/list/#','value':#}]",
        "[{'op':'add','path':'/list/-','value':#}]",
        "[{'op':'remove','path':'/list/-#'}]",
        "[{'op':'move','from':'/list/#','path':'/map/k#'}]",
        "[{'op':'copy','from':'/map/k#','path':'/list/#'}]",
        "[{'op':'move','from':'/map','path':'/spare'},{'op':'move','from':'/spare','path':'/map'},"
        "{'op':'add','path':'/spare','value':0}]",
    };
    struct arena *a = *state;
    struct val *stepwise = tree(a, "{'map':{},'spare':0}");
    val_add(stepwise, "list", repeated(a, "[0]", 200));
    struct val *at_once = val_clone(a, stepwise);
    struct val *whole = val_new_list(a);
    for (uint64_t seed = 1; whole->len < 8000;) {
        struct bytes text = {0};
        seed = seed * 6364136223846793005u + 1442695040888963407u;
        for (const char *c = forms[(seed >> 33) % ARRAY_LEN(forms)]; *c != '\0'; c++) {
            if (*c == '#') {
                bytes_printf(&text, "%u", (unsigned)(seed >> 40) % 150);
            } else {
                bytes_add(&text, c, 1);
            }
        }
        const struct val *patch = tree(a, str_take_bytes(a, &text));
        VAL_EACH (operation, kube_patch_json(a, stepwise, patch) == NULL ? patch : NULL) {
            val_push(whole, val_clone(a, operation));
        }
    }
    assert_null(kube_patch_json(a, at_once, whole));
    assert_true(val_equal(at_once, stepwise));
}

/* The patch that kubectl computes between two lists of variables. */
static struct val *env_patch(struct arena *a, const struct val *from, const struct val *to)
{
    struct val *patch = tree(a, "{'env':[],'$setElementOrder/env':[]}");
    VAL_EACH (variable, to) {
        val_carry(a, val_push(patch->last, val_new_map(a)), variable, "name");
        if (!val_equal(variable, val_find(from, "name", val_str(variable, "name")))) {
            val_push(patch->first, val_clone(a, variable));
        }
    }
    VAL_EACH (variable, from) {
        if (val_find(to, "name", val_str(variable, "name")) == NULL) {
            val_carry(a, val_push(patch->first, tree(a, "{'$patch':'delete'}")), variable, "name");
        }
    }
    return patch;
}

static void a_computed_patch_reaches_its_target_and_stays_there(void **state)
{
    struct arena *a = *state;
    for (unsigned i = 0; i < N_SEEDS; i++) {
        uint64_t seed = i;
        struct val *object = val_new_map(a);
        const struct val *target = tree_draw_env(a, &seed);
        const struct val *patch =
            env_patch(a, val_add(object, "env", tree_draw_env(a, &seed)), target);
        for (unsigned round = 0; round < 2; round++) {
            assert_null(on_container(a, object, patch));
            tree_expect(a, str_printf(a, "seed %u", i), val_get(object, "env"), target);
        }
    }
}

static void moves_in_reverse_restore_a_list(void **state)
{
    struct arena *a = *state;
    for (unsigned i = 0; i < N_SEEDS; i++) {
        uint64_t seed = i;
        const struct val *list = tree_draw_env(a, &seed);
        struct val *patch = val_new_list(a);
        for (unsigned n = 0; n < 4; n++) {
            unsigned x = tree_draw(&seed, list->len);
            unsigned y = tree_draw(&seed, list->len);
            val_insert(patch, NULL,
                       tree(a, str_printf(a, "{'op':'move','from':'/%u','path':'/%u'}", x, y)));
            val_push(patch,
                     tree(a, str_printf(a, "{'op':'move','from':'/%u','path':'/%u'}", y, x)));
        }
        tree_expect(a, str_printf(a, "seed %u", i),
                    outcome(a, kube_patch_json, val_clone(a, list), patch), list);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TREE_TEST(json_patches),
        TREE_TEST(merge_patches),
        TREE_TEST(strategic_patches),
        TREE_TEST(json_patches_are_bounded),
        TREE_TEST(a_long_json_patch_does_what_its_operations_do_one_by_one),
        TREE_TEST(a_computed_patch_reaches_its_target_and_stays_there),
        TREE_TEST(moves_in_reverse_restore_a_list),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
