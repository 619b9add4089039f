/* test_basis.c - no change is missed, and few others count. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "api/kube/request/basis.h"

#define NOW_S 1000
#define N_BASES 5000u

static struct kube_basis basis_of(const struct kube_changes *changes, uint32_t topic)
{
    struct kube_basis basis = kube_basis_begin(changes);
    kube_basis_note(&basis, SOURCE_PODS, topic);
    return basis;
}

static uint32_t topic_of(const char *kind, unsigned number)
{
    char name[16];
    (void)snprintf(name, sizeof(name), "%u", number);
    return kube_topic(kind, "default", name);
}

static void only_a_later_change_of_its_own_counts(void **state)
{
    (void)state;
    struct kube_changes *changes = kube_changes_create();
    kube_changes_announce(changes, 1);
    struct kube_basis basis = basis_of(changes, 1);
    kube_changes_announce(changes, 2);
    kube_changes_announce_all(changes, SOURCE_SECRETS);
    assert_true(kube_basis_holds(&basis, changes, NOW_S));
    struct kube_basis twin = basis;
    kube_changes_announce_all(changes, SOURCE_PODS);
    assert_false(kube_basis_holds(&twin, changes, NOW_S));
    basis = basis_of(changes, 1);
    kube_changes_announce(changes, 1);
    assert_false(kube_basis_holds(&basis, changes, NOW_S));
    assert_false(kube_basis_holds(&basis, changes, NOW_S));
    kube_changes_destroy(&changes);
}

static void a_flood_of_other_changes_hides_none(void **state)
{
    (void)state;
    struct kube_changes *changes = kube_changes_create();
    struct kube_basis basis = basis_of(changes, topic_of("pods", 0));
    for (unsigned i = 0; i < 200000; i++) {
        kube_changes_announce(changes, topic_of("pods", i));
    }
    assert_false(kube_basis_holds(&basis, changes, NOW_S));
    kube_changes_destroy(&changes);
}

/* Each round stands for a second in which 100 other pods are deleted. */
static void steady_churn_causes_few_needless_checks(void **state)
{
    (void)state;
    struct kube_changes *changes = kube_changes_create();
    struct kube_basis *bases = test_malloc(N_BASES * sizeof(*bases));
    for (unsigned i = 0; i < N_BASES; i++) {
        bases[i] = basis_of(changes, topic_of("watched", i));
    }
    unsigned n_checks = 0;
    for (unsigned round = 0; round < 100; round++) {
        for (unsigned i = 0; i < 100; i++) {
            kube_changes_announce(changes, topic_of("pods", round * 100 + i));
        }
        for (unsigned i = 0; i < N_BASES; i++) {
            if (!kube_basis_holds(&bases[i], changes, NOW_S)) {
                n_checks++;
                bases[i] = basis_of(changes, topic_of("watched", i));
            }
        }
    }
    assert_in_range(n_checks, 0, 200);
    test_free(bases);
    kube_changes_destroy(&changes);
}

static void too_many_topics_make_every_change_count(void **state)
{
    (void)state;
    struct kube_changes *changes = kube_changes_create();
    struct kube_basis part = kube_basis_begin(changes);
    for (uint32_t topic = 0; topic <= BASIS_TOPICS_MAX; topic++) {
        kube_basis_note(&part, SOURCE_VIEWS, topic);
    }
    struct kube_basis whole = kube_basis_begin(changes);
    kube_basis_merge(&whole, &part);
    assert_true(kube_basis_holds(&whole, changes, NOW_S));
    kube_changes_announce(changes, BASIS_TOPICS_MAX);
    assert_false(kube_basis_holds(&whole, changes, NOW_S));
    kube_changes_destroy(&changes);
}

static void a_merge_keeps_the_older_start_and_the_first_end(void **state)
{
    (void)state;
    struct kube_changes *changes = kube_changes_create();
    struct kube_basis cached = basis_of(changes, 1);
    kube_basis_note_end(&cached, NOW_S + 1);
    struct kube_basis whole = kube_basis_begin(changes);
    kube_basis_note_end(&whole, NOW_S + 5);
    kube_basis_merge(&whole, &cached);
    assert_true(kube_basis_holds(&whole, changes, NOW_S));
    assert_false(kube_basis_holds(&whole, changes, NOW_S + 1));
    kube_changes_announce(changes, 1);
    whole = kube_basis_begin(changes);
    kube_basis_merge(&whole, &cached);
    assert_false(kube_basis_holds(&whole, changes, NOW_S));
    kube_changes_destroy(&changes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_later_change_of_its_own_counts),
        cmocka_unit_test(a_flood_of_other_changes_hides_none),
        cmocka_unit_test(steady_churn_causes_few_needless_checks),
        cmocka_unit_test(too_many_topics_make_every_change_count),
        cmocka_unit_test(a_merge_keeps_the_older_start_and_the_first_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
