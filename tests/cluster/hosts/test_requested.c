/* test_requested.c - what flags may change in the record, and which ranges are refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/record/ranges.h"
#include "cluster/up/kept_flags.h"

static struct cluster_record *founded(struct arena *a)
{
    const struct requested_settings requested = {
        .service_ranges = "10.96.0.0/16", .names = STRINGS("api.example"), .has_nodes = true};
    struct cluster_record *record =
        requested_seed(a, &requested, (struct record_seed){"x", 1, true, true, false});
    assert_null(requested_apply(a, &requested, record));
    return record;
}

static void assert_has(const char *text, const char *part)
{
    if (part == NULL ? text != NULL : text == NULL || strstr(text, part) == NULL) {
        fail_msg("\"%s\" does not fit \"%s\"", str_or(text, "(none)"), str_or(part, "(none)"));
    }
}

static void a_refusal_leaves_the_record_alone(void **state)
{
    struct arena *a = *state;
    const struct {
        struct requested_settings requested;
        const char *refusal;
    } rows[] = {
        {{.service_ranges = "10.97.0.0/16"}, "add --change-cluster"},
        {{.service_ranges = "10.96.0.0/2"}, "wider than /8"},
        {{.service_ranges = "64.0.0.0/2", .replaces = true}, "wider than /8"},
        {{.service_ranges = "10.96.0.0/10"}, "stands for 10.64.0.0/10"},
        {{.service_ranges = "10.0.0.0/8"}, "overlaps the cluster's other range"},
        {{.service_ranges = "127.1.0.0/16", .replaces = true}, "loopback"},
        {{.service_ranges = "many", .replaces = true}, "is no CIDR"},
        {{.service_ranges = "", .replaces = true}, "must not be empty"},
        {{.service_ranges = "fd00::/108", .replaces = true}, "the same IP families"},
        {{.pod_ranges = "10.244.0.0/1"}, "wider than /8"},
        {{.service_ranges = "10.96.0.0/12", .domain = "other"}, "the cluster has cluster.local"},
        {{.names = STRINGS("b.example"), .enable = STRINGS("warp")}, "is none of"},
        {{.names = STRINGS("a b")}, "no DNS name"},
        {{.unset = STRINGS("cluster-cidr")}, "give another value"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cluster_record *record = founded(a);
        struct requested_settings requested = rows[i].requested;
        requested.has_nodes = true;
        assert_has(requested_apply(a, &requested, record), rows[i].refusal);
        assert_true(shape_equal(a, record_shape, record, founded(a)));
    }
}

static void only_a_new_cluster_of_up_has_a_retention_unasked(void **state)
{
    struct arena *a = *state;
    const struct requested_settings none = {0};
    const struct record_seed adopted = {.id = "x", .under_up = true};
    const struct record_seed plain = {.id = "x", .is_new = true};
    assert_string_equal(requested_seed(a, &none, adopted)->backup_retention, "");
    assert_string_equal(requested_seed(a, &none, plain)->backup_retention, "");
    const char *const rows[][2] = {{NULL, "7d"}, {"030d", "30d"}, {"36h", "36h"}, {"0", ""}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cluster_record *record = founded(a);
        assert_null(requested_apply(a, &(struct requested_settings){.backup_retention = rows[i][0]},
                                    record));
        assert_string_equal(record->backup_retention, rows[i][1]);
    }
    STRINGS_EACH (bad, STRINGS("", "7", "d", "6m", "-1d", "3651d", "99999999999999999999d")) {
        assert_has(
            requested_apply(a, &(struct requested_settings){.backup_retention = *bad}, founded(a)),
            "--backup-retention");
    }
}

static void requests_that_are_met_change_nothing(void **state)
{
    struct arena *a = *state;
    const struct requested_settings requested = {.service_ranges = "10.96.0.0/16",
                                                 .names = STRINGS("API.example"),
                                                 .enable = STRINGS("vxlan"),
                                                 .replaces = true,
                                                 .has_nodes = true};
    struct cluster_record *record = founded(a);
    assert_null(requested_apply(a, &requested, record));
    assert_true(shape_equal(a, record_shape, record, founded(a)));
    assert_false(record->service_ranges_changed);
}

static void a_wider_range_and_a_second_family_need_no_force(void **state)
{
    struct arena *a = *state;
    const struct requested_settings requested = {.service_ranges = "10.96.0.0/12,fd00:1::/108",
                                                 .unset = STRINGS("tls-san", "v"),
                                                 .disable = STRINGS("vxlan"),
                                                 .has_nodes = true};
    struct cluster_record *record = founded(a);
    assert_null(requested_apply(a, &requested, record));
    assert_string_equal(record->service_ranges, requested.service_ranges);
    assert_true(record->service_ranges_changed);
    assert_string_equal(record->names, "");
    assert_false(record_has(record, "vxlan"));
}

static void a_record_of_an_earlier_release_has_proxy_and_network(void **state)
{
    struct arena *a = *state;
    struct cluster_record *record = record_parse(
        a, slice_str("{\"id\":\"1\",\"serviceRanges\":\"10.96.0.0/12\",\"domain\":\"d\","
                     "\"features\":[\"vxlan\"]}"));
    const struct cluster_record *before = record_copy(a, record);
    assert_string_equal(str_join(a, record_built_ins(a, record), ","),
                        "kube-proxy,pod-network,vxlan");
    assert_null(
        requested_apply(a, &(struct requested_settings){.disable = STRINGS("kube-proxy")}, record));
    record = record_copy(a, record);
    assert_string_equal(str_join(a, record_built_ins(a, record), ","), "pod-network,vxlan");
    assert_false(record_has(record, "kube-proxy"));
    assert_false(record_same_settings(before, record));
    assert_null(
        requested_apply(a, &(struct requested_settings){.enable = STRINGS("kube-proxy")}, record));
    assert_true(record_same_settings(before, record));
    assert_null(val_get(record_encode(a, record), "disabled"));
}

static void only_a_new_cluster_keeps_deleted_data_unasked(void **state)
{
    struct arena *a = *state;
    const struct requested_settings none = {.has_nodes = true};
    const struct requested_settings on = {.enable = STRINGS(RECORD_LOG_ARCHIVE)};
    const struct requested_settings off = {.disable = STRINGS(RECORD_LOG_ARCHIVE)};
    for (unsigned i = 0; i < 8; i++) {
        const struct record_seed seed = {"x", 1, (i & 1) != 0, (i & 2) != 0, (i & 4) != 0};
        const struct cluster_record *record = requested_seed(a, &none, seed);
        assert_true(record->loops_follow_cores); /* also after a takeover */
        assert_int_equal(record_has(record, "small-hosts"), seed.is_new && seed.under_up);
        assert_int_equal(record_has(record, "local-path"), seed.is_new && seed.under_up);
        assert_int_equal(record_has(record, "node-names"), seed.is_new && seed.under_up);
        assert_int_equal(record_has(record, "volume-undo"), seed.is_new && seed.under_up);
        assert_int_equal(requested_archive_log(&none, record, true, false),
                         seed.is_new && (seed.under_up || seed.schedules_backups));
        assert_true(requested_archive_log(&on, record, false, false));
        assert_false(requested_archive_log(&off, record, true, true));
        assert_true(requested_archive_log(&none, record, false, true));
    }
    assert_false(requested_archive_log(&none, NULL, false, false));
}

static void under_up_the_undo_log_is_kept_unless_it_was_disabled(void **state)
{
    struct arena *a = *state;
    const struct requested_settings none = {.has_nodes = true};
    const struct requested_settings off = {.disable = STRINGS(RECORD_LOG_ARCHIVE)};
    struct cluster_record *old = requested_seed(a, &none, (struct record_seed){.id = "x"});
    assert_true(requested_archive_log(&none, old, false, true));
    assert_null(requested_apply(a, &off, old));
    assert_false(requested_archive_log(&none, record_copy(a, old), false, true));
    /* Release 0.7 has founded this one, and then disabled both built-ins without a note. */
    struct cluster_record *later =
        requested_seed(a, &none, (struct record_seed){"x", 1, true, true, true});
    record_switch(a, later, NULL, STRINGS(RECORD_LOG_ARCHIVE, "volume-undo"));
    later->declines_log_archive = false;
    assert_false(requested_archive_log(&none, later, false, true));
}

static void only_a_new_cluster_compresses_unless_a_store_flag_decides(void **state)
{
    const struct requested_settings none = {0};
    for (unsigned i = 0; i < 4; i++) {
        const struct record_seed seed = {"x", 1, .is_new = (i & 1) != 0, .under_up = (i & 2) != 0};
        assert_int_equal(record_has(requested_seed(*state, &none, seed), RECORD_COMPRESSION),
                         seed.is_new);
    }
    assert_true(requested_compression(true, NULL));
    assert_false(requested_compression(false, STRINGS("--name", "compress-values")));
    assert_true(requested_compression(false, STRINGS("--compress-values")));
    assert_true(requested_compression(false, STRINGS("-compress-values=1")));
    assert_false(
        requested_compression(true, STRINGS("--compress-values", "--compress-values=false")));
}

static void a_cluster_with_an_odd_range_still_starts(void **state)
{
    struct arena *a = *state;
    const struct requested_settings requested = {.service_ranges = "10.96.0.0/2",
                                                 .has_nodes = true};
    struct cluster_record *record = requested_seed(a, &requested, (struct record_seed){.id = "x"});
    assert_null(requested_apply(a, &requested, record));
    assert_null(requested_apply(a, &requested, record));
}

static void chosen_ranges_avoid_the_host_and_each_other(void **state)
{
    struct arena *a = *state;
    struct network_use route = {.kind = NETWORK_OTHER, .text = "a route"};
    struct network_use lan = {&route, NETWORK_VITAL, .text = "the LAN"};
    assert_true(cidr_parse(slice_str("10.244.3.0/24"), &route.range));
    assert_true(cidr_parse(slice_str("10.96.3.0/24"), &lan.range));
    struct requested_settings requested = {0};
    assert_string_equal(ranges_choose(a, &requested, &lan), "the LAN");
    assert_string_equal(requested.service_ranges, "10.43.0.0/16");
    assert_string_equal(requested.pod_ranges, "10.42.0.0/16");
    requested = (struct requested_settings){.pod_ranges = "10.40.0.0/13"};
    (void)ranges_choose(a, &requested, &lan);
    assert_string_equal(requested.service_ranges, "172.30.0.0/16");

    const struct cluster_record *record = founded(a);
    assert_has(ranges_check_change(a, NULL, record, &lan), "off from the LAN");
    assert_has(ranges_check_host(a, record, &lan), "off from the LAN");
    assert_null(ranges_check_host(a, record, &route));
    assert_null(ranges_check_change(a, record, record, &lan));
}

static const char *const *words(struct arena *a, const char *line)
{
    return str_split(a, line, ' ');
}

static void later_flags_replace_only_their_namesakes(void **state)
{
    struct arena *a = *state;
    static const char *const rows[][3] = {
        {"--v=1 --name=a", "--v=2", "--name=a --v=2"},
        {"--node-flag=--max-pods=9", "--node-flag=--max-pods-x=1",
         "--node-flag=--max-pods=9 --node-flag=--max-pods-x=1"},
        {"--node-flag=--l=a --node-flag=--l=b --store-flag=--l=c", "--node-flag=--l=d",
         "--store-flag=--l=c --node-flag=--l=d"},
        {"--node-flag=--on --node-flag=-v=1", "--node-flag=--on=false --node-flag=--v=2",
         "--node-flag=--on=false --node-flag=--v=2"},
        {"--node-flag=--a=1 --node-flag=--b=1", "--node-flag=", "--node-flag="},
        {"--runtime-config=a=true --runtime-config=b=true", "--runtime-config=a=false",
         "--runtime-config=b=true --runtime-config=a=false"},
        {"--authorization-mode=Node --authorization-mode=RBAC", "--authorization-mode=RBAC",
         "--authorization-mode=RBAC"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *const *later = words(a, rows[i][1]);
        const char *const *merged = kept_flags_merge(a, words(a, rows[i][0]), later);
        assert_string_equal(str_join(a, merged, " "), rows[i][2]);
        assert_null(kept_flags_diff(a, merged, kept_flags_merge(a, merged, later))[0]);
    }
}

static void flags_are_dropped_by_name_or_inner_name(void **state)
{
    struct arena *a = *state;
    const char *const *kept = words(a, "--v=1 --node-flag=--a=1 --node-flag=--b=2");
    static const char *const rows[][2] = {
        {"v", "drop --v=1"},
        {"node-flag=--a", "drop --node-flag=--a=1"},
        {"--node-flag=b", "drop --node-flag=--b=2"},
        {"node-flag", "drop --node-flag=--a=1;drop --node-flag=--b=2"},
        {"store-flag=--a", ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *const *rest = kept_flags_drop(a, kept, words(a, rows[i][0]));
        assert_string_equal(str_join(a, kept_flags_diff(a, kept, rest), ";"), rows[i][1]);
    }
}

static int create_arena(void **state)
{
    *state = xarena_create(0);
    return 0;
}

static int destroy_arena(void **state)
{
    struct arena *a = *state;
    arena_destroy(&a);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_refusal_leaves_the_record_alone),
        cmocka_unit_test(only_a_new_cluster_of_up_has_a_retention_unasked),
        cmocka_unit_test(requests_that_are_met_change_nothing),
        cmocka_unit_test(a_wider_range_and_a_second_family_need_no_force),
        cmocka_unit_test(a_record_of_an_earlier_release_has_proxy_and_network),
        cmocka_unit_test(only_a_new_cluster_keeps_deleted_data_unasked),
        cmocka_unit_test(under_up_the_undo_log_is_kept_unless_it_was_disabled),
        cmocka_unit_test(only_a_new_cluster_compresses_unless_a_store_flag_decides),
        cmocka_unit_test(a_cluster_with_an_odd_range_still_starts),
        cmocka_unit_test(chosen_ranges_avoid_the_host_and_each_other),
        cmocka_unit_test(later_flags_replace_only_their_namesakes),
        cmocka_unit_test(flags_are_dropped_by_name_or_inner_name),
    };
    return cmocka_run_group_tests(tests, create_arena, destroy_arena);
}
