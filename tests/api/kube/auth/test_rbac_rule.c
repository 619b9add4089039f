/* test_rbac_rule.c - the escalation check agrees with authorization, within bounded work. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/auth/rbac_index.h"
#include "api/kube/auth/rbac_rule.h"
#include "api/kube/object/words.h"
#include "api/kube/object/yaml.h"
#include "base/assert.h"

static const char *const verbs[] = {"*", "get", "list", "other"};
static const char *const groups[] = {"*", "", "apps", "other"};
static const char *const resources[] = {"*", "pods", "pods/log", "*/log", "*/scale", "jobs/scale"};
static const char *const names[] = {"a", "b", "", "other"};

static size_t draw(uint64_t *seed, size_t n)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return (*seed >> 33) % n;
}

static struct val *draw_words(struct arena *a, uint64_t *seed, const char *const *words, size_t n)
{
    struct val *list = val_new_list(a);
    for (size_t left = 1 + draw(seed, 2); left > 0; left--) {
        words_add(a, list, words[draw(seed, n)]);
    }
    return list;
}

static struct val *draw_rules(struct arena *a, uint64_t *seed, size_t n)
{
    struct val *rules = val_new_list(a);
    while (rules->len < n) {
        struct val *rule = val_push(rules, val_new_map(a));
        val_add(rule, "verbs", draw_words(a, seed, verbs, 3));
        val_add(rule, "apiGroups", draw_words(a, seed, groups, 3));
        val_add(rule, "resources", draw_words(a, seed, resources, ARRAY_LEN(resources)));
        if (draw(seed, 3) == 0) {
            val_add(rule, "resourceNames", draw_words(a, seed, names, 3));
        }
    }
    return rules;
}

static bool allows(const struct val *rules, const struct kube_access *access)
{
    VAL_EACH (rule, rules) {
        if (rbac_rule_allows(rule, access)) {
            return true;
        }
    }
    return false;
}

static bool allows_more(const struct val *wanted, const struct val *held)
{
    static const char *const plurals[] = {"pods", "jobs", "other"};
    static const char *const parts[] = {"", "log", "scale"};
    for (unsigned i = 0; i < 64 * 9; i++) {
        struct kube_access access = {.target = {true, verbs[i % 4], groups[i / 4 % 4], "v1",
                                                plurals[i / 64 % 3], parts[i / 192], "",
                                                names[i / 16 % 4]}};
        if (allows(wanted, &access) && !allows(held, &access)) {
            return true;
        }
    }
    return false;
}

static void rights_are_missing_exactly_when_a_request_shows_it(void **state)
{
    (void)state;
    struct arena *a = xarena_create(8192);
    uint64_t seed = 1;
    size_t n_covered = 0;
    for (int round = 0; round < 600; round++) {
        const struct val *held = draw_rules(a, &seed, 6);
        const struct val *wanted = draw_rules(a, &seed, 1);
        bool covered = *rbac_rules_missing(a, held, wanted) == '\0';
        assert_int_equal(covered, !allows_more(wanted, held));
        n_covered += covered;
        arena_reset(a);
    }
    assert_in_range(n_covered, 100, 500);
    arena_destroy(&a);
}

static void a_path_pattern_covers_only_what_is_below_it(void **state)
{
    (void)state;
    struct arena *a = xarena_create(8192);
    const char *error = NULL;
    const struct val *held =
        kube_yaml_parse(a, slice_str("[{verbs: [get], nonResourceURLs: [/logs/*]}]"), &error);
    const struct val *wanted = kube_yaml_parse(
        a, slice_str("[{verbs: [get], nonResourceURLs: [/logs/a*, /logs*]}]"), &error);
    assert_string_equal(rbac_rules_missing(a, held, wanted),
                        "{NonResourceURLs:[\"/logs*\"], Verbs:[\"get\"]}");
    arena_destroy(&a);
}

static void a_rule_with_a_trillion_rights_is_refused_in_little_memory(void **state)
{
    (void)state;
    struct arena *a = xarena_create(8192);
    struct val *wanted = val_new_list(a);
    struct val *rule = val_push(wanted, val_new_map(a));
    for (const char *const *key = STRINGS("verbs", "apiGroups", "resources", "resourceNames");
         *key != NULL; key++) {
        struct val *list = val_add(rule, *key, val_new_list(a));
        while (list->len < 1000) {
            words_addf(a, list, "w%u", list->len);
        }
    }
    assert_non_null(strstr(rbac_rules_missing(a, NULL, wanted), "more rights than can be checked"));
    assert_non_null(
        strstr(rbac_rules_missing(a, wanted, wanted), "more rights than can be checked"));
    assert_in_range(arena_used(a), 0, 4u << 20);
    arena_destroy(&a);
}

static void a_role_with_a_rule_for_each_of_many_resources_covers_itself(void **state)
{
    (void)state;
    struct arena *a = xarena_create(8192);
    struct val *rules = val_new_list(a);
    while (rules->len < 3000) {
        struct val *rule = val_push(rules, val_new_map(a));
        val_add(rule, "verbs", words_of(a, STRINGS("get", "list", "watch", "create", "delete")));
        val_add(rule, "apiGroups", words_of(a, STRINGS("example.com")));
        words_addf(a, val_add(rule, "resources", val_new_list(a)), "kind%u", rules->len);
    }
    assert_string_equal(rbac_rules_missing(a, rules, rules), "");

    struct rbac_index index = rbac_index_of(a, rules);
    const struct rbac_clause last[] = {rbac_index_verb(&index, "get"),
                                       rbac_index_resource(&index, "kind3000")};
    assert_true(rbac_index_grants(&index, last, ARRAY_LEN(last)));
    assert_in_range(index.n_steps, 1, 10);
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rights_are_missing_exactly_when_a_request_shows_it),
        cmocka_unit_test(a_path_pattern_covers_only_what_is_below_it),
        cmocka_unit_test(a_rule_with_a_trillion_rights_is_refused_in_little_memory),
        cmocka_unit_test(a_role_with_a_rule_for_each_of_many_resources_covers_itself),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
