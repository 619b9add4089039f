/* test_diagnose.c - what `status` on the server a advises, for each thing that a call can show. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "cluster/status/diagnose.h"

#define NOW_S 1800000000
#define RECORD                                                                                     \
    "{\"id\":\"x\",\"serviceRanges\":\"10.96.0.0/16\",\"domain\":\"d\",\"servers\":["              \
    "{\"name\":\"a\",\"url\":\"https://a:1\",\"member\":\"a\",\"enrolled\":true},"                 \
    "{\"name\":\"b\",\"url\":\"https://b:1\",\"member\":\"b\",\"enrolled\":true},"                 \
    "{\"name\":\"c\",\"url\":\"https://c:1\",\"member\":\"c\",\"enrolled\":true}]}"
/* Serves, no leader, waits, closed port, silent, untrusted, failed, and gone by the operator's word. */
#define SIGHTS "SnwcxufGbB"

static const char *const names[] = {"a", "b", "c"};

static struct server_report *report_of(struct arena *a, const struct cluster_record *record,
                                       size_t i, bool serves)
{
    struct server_report *report = xarena_calloc(a, 1, sizeof(*report));
    assert_true(shape_decode(a, report_shape, NULL, report));
    report->member = names[i];
    report->has_leader = serves;
    report->record = *record;
    report->time_s = NOW_S;
    report->committed_index = 100 + (int64_t)i;
    for (; report->n_members < ARRAY_LEN(names); report->n_members++) {
        const char *name = names[report->n_members];
        report->members[report->n_members] =
            (struct store_member){.id = name, .name = name, .peer_url = "https://x:2380"};
    }
    return report;
}

/* `sights` has a letter of SIGHTS for each server. With b and B it is starting, and only with b is its peer port open. */
static struct cluster_facts *facts_of(struct arena *a, const char *own, const char *sights)
{
    struct host_state *state = xarena_alloc(a, sizeof(*state));
    *state = host_state_empty(a);
    state->has_store = str_eq(own, "a");
    state->identity =
        (struct host_identity){.name = own, .role = state->has_store ? "server" : "worker"};
    state->record = record_parse(a, slice_str(RECORD));
    state->runs_node = false;
    struct cluster_facts *facts = xarena_calloc(a, 1, sizeof(*facts));
    const char **gone = xarena_calloc(a, ARRAY_LEN(names) + 1, sizeof(*gone));
    facts->own = (struct own_facts){.state = state, .runs = true, .now_s = NOW_S};
    facts->gone = gone;
    STRINGS_EACH (url, diagnose_unasked(a, facts)) {
        static const enum call_outcome outcomes[] = {
            CALL_ANSWERED,  CALL_ANSWERED, CALL_PORT_CLOSED, CALL_PORT_CLOSED, CALL_SILENT,
            CALL_UNTRUSTED, CALL_FAILED,   CALL_SILENT,      CALL_FAILED,      CALL_FAILED};
        size_t i = facts->n_probes++;
        enum call_outcome outcome = outcomes[strchr(SIGHTS, sights[i]) - SIGHTS];
        facts->probes[i] = (struct server_probe){
            *url,
            outcome,
            "error",
            outcome == CALL_ANSWERED ? report_of(a, state->record, i, sights[i] == 'S') : NULL,
            false,
            strchr("bB", sights[i]) != NULL};
        facts->checks[i].store_listens = strchr("wb", sights[i]) != NULL;
        if (sights[i] == 'G') {
            *gone++ = names[i];
        }
    }
    assert_null(diagnose_unasked(a, facts)[0]);
    return facts;
}

static const char *kinds_of(struct arena *a, const struct cluster_facts *facts)
{
    const struct diagnosis found = diagnose(a, facts);
    const char *text = "";
    for (size_t i = 0; i < found.n_faults; i++) {
        text = str_printf(a, "%s%s:%s ", text, found.faults[i].host,
                          fault_kind_name(found.faults[i].kind));
    }
    return text;
}

static void only_a_lost_majority_leads_to_a_restore(void **state)
{
    struct arena *a = *state;
    const size_t n = strlen(SIGHTS);
    for (size_t number = 0; number < 2 * n * n * n; number++) {
        const char sights[] = {SIGHTS[number % n], SIGHTS[number / n % n],
                               SIGHTS[number / n / n % n], '\0'};
        const struct diagnosis found =
            diagnose(a, facts_of(a, number < n * n * n ? "a" : "d", sights));
        const char *advice = "";
        for (size_t i = 0; i < found.n_faults; i++) {
            struct fault fault = found.faults[i];
            if (fault.if_gone_means != NULL) { /* a last resort, once the rest has not helped */
                assert_non_null(strchr(sights, 'G'));
                fault.if_gone.kind = FIX_NONE;
            }
            advice = str_printf(a, "%s %s", advice, fault_fix_text(a, &fault));
        }
        if (number < n * n * n && sights[0] != 'G') { /* a itself runs the command */
            STRINGS_EACH (harm, STRINGS("switch a", "--gone a", ",a", "remove a")) {
                assert_true(strstr(advice, *harm) == NULL || strstr(advice, "restore") != NULL);
            }
        }
        bool is_lost = strspn(sights, "nwbG") == 3 && strchr(sights, 'G') != strrchr(sights, 'G');
        if ((strstr(advice, "restore") != NULL) != is_lost || strstr(advice, "kube up`") != NULL ||
            (found.n_faults == 0) != str_eq(sights, "SSS")) {
            fail_msg("%s:%s", sights, advice);
        }
        assert_int_equal(found.quorum, strchr(sights, 'S') != NULL       ? QUORUM_YES
                                       : strpbrk(sights, "xufB") != NULL ? QUORUM_UNKNOWN
                                                                         : QUORUM_NO);
    }
}

static void each_sight_has_its_fault(void **state)
{
    static const char *const rows[][2] = {
        {"SSx", "c:server-silent "},
        {"SSc", "c:server-stopped "},
        {"SSu", "c:server-refuses "},
        {"SSw", "c:server-cut-off "},
        {"SSG", "c:host-gone "},
        {"nxx", "b:server-silent c:server-silent :quorum-unknown "},
        {"wwx", "c:server-silent :no-quorum "},
        {"wcG", "b:server-stopped :no-quorum "},
        {"nGG", ":quorum-lost "},
        {"xGG", "a:server-silent :quorum-unknown "},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_string_equal(kinds_of(*state, facts_of(*state, "a", rows[i][0])), rows[i][1]);
    }
}

static void a_dead_server_can_be_replaced_only_with_a_quorum(void **state)
{
    STRINGS_EACH (sights, STRINGS("SSx", "SSG", "wwx")) {
        const struct diagnosis found = diagnose(*state, facts_of(*state, "a", *sights));
        assert_int_equal(str_ends(fault_fix_text(*state, &found.faults[0]), "with --name c"),
                         found.quorum == QUORUM_YES);
    }
}

static void a_worker_that_reaches_only_the_endpoint_blames_no_server(void **state)
{
    struct arena *a = *state;
    struct cluster_facts *facts = facts_of(a, "d", "xxx");
    facts->probes[facts->n_probes++] =
        (struct server_probe){.url = "https://endpoint:1",
                              CALL_ANSWERED,
                              "",
                              report_of(a, facts->own.state->record, 1, true)};
    assert_string_equal(kinds_of(a, facts), "");
    assert_int_equal(diagnose(a, facts).hosts[0].store, STORE_UNKNOWN);
}

static void a_server_does_not_vouch_for_another_at_its_address(void **state)
{
    struct arena *a = *state;
    struct cluster_facts *facts = facts_of(a, "a", "SSS");
    facts->probes[2].report = facts->probes[1].report;
    assert_string_equal(kinds_of(a, facts), "c:server-silent ");
}

static void a_slow_answer_is_no_wrong_clock(void **state)
{
    struct arena *a = *state;
    struct cluster_facts *facts = facts_of(a, "a", "SSS");
    facts->checks[1] = (struct server_checks){.asked_s = NOW_S - 90, .answered_s = NOW_S + 90};
    facts->checks[2] = (struct server_checks){.asked_s = NOW_S + 89, .answered_s = NOW_S + 90};
    assert_string_equal(kinds_of(a, facts), "c:clock-differs ");
}

static void a_node_is_named_as_soon_as_it_is_tainted(void **state)
{
    struct cluster_facts *facts = facts_of(*state, "a", "SSS");
    facts->nodes = &(struct node_facts){.name = "w", .is_silent = true};
    facts->n_nodes = 1;
    assert_string_equal(kinds_of(*state, facts), "w:node-silent ");
}

static void a_full_disk_is_not_blamed_on_the_quota(void **state)
{
    struct cluster_facts *facts = facts_of(*state, "a", "SSS");
    struct server_report *reports[3];
    for (size_t i = 0; i < 3; i++) {
        facts->probes[i].report = reports[i] = report_of(*state, facts->own.state->record, i, true);
    }
    reports[0]->refusal = "no space";
    assert_string_equal(kinds_of(*state, facts), "a:store-full ");
    reports[2]->health.disk = "/";
    reports[2]->health.disk_bytes = INT64_C(1) << 34;
    assert_string_equal(kinds_of(*state, facts), "c:disk-full ");
}

static void a_failing_disk_or_file_hides_only_the_faults_of_this_host(void **state)
{
    struct arena *a = *state;
    struct cluster_facts *facts = facts_of(a, "a", "cSx");
    facts->own.runs = false;
    assert_string_equal(kinds_of(a, facts), "a:host-stopped c:server-silent ");
    facts->own.disk = (struct disk_failure){.kind = DISK_READ_ONLY, .path = "/data"};
    assert_string_equal(kinds_of(a, facts), "a:disk-fails c:server-silent ");

    const char *const rows[][2] = {{"cSx", "a:file-unreadable c:server-silent "},
                                   {"nGG", "a:file-unreadable "}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        facts = facts_of(a, "a", rows[i][0]);
        struct host_state own = *facts->own.state;
        own.unread[STATE_SERVED] = "error";
        facts->own.state = &own;
        assert_string_equal(kinds_of(a, facts), rows[i][1]);
    }
}

static void a_command_has_each_name_and_path_as_one_word(void **state)
{
    struct arena *a = *state;
    struct cluster_facts *facts = facts_of(a, "a", "SSS");
    facts->own.health.unmounted = "/my disk";
    struct host_state own = *facts->own.state;
    own.has_store = false;
    facts->own.state = &own;
    facts->volumes = &(struct volume_facts){"v", "b", "/it's;x", "n", "c", .lacks_folder = true};
    const struct diagnosis found = diagnose(a, facts);
    assert_int_equal(found.n_faults, 2);
    assert_non_null(strstr(fault_fix_text(a, &found.faults[0]), "`mount '/my disk'`"));
    assert_non_null(strstr(fault_fix_text(a, &found.faults[1]), " 777 '/it'\\''s;x')`"));
    const struct fault gone = {.steps = {{FIX_STATUS_GONE, .names = STRINGS("b", "$(c)")}}};
    assert_non_null(strstr(fault_fix_text(a, &gone), " --gone b,'$(c)'`"));
}

static void backups_that_hang_are_not_checked(void **state)
{
    struct arena *a = *state;
    struct cluster_facts *facts = facts_of(a, "a", "SSS");
    struct server_report report = *facts->probes[1].report;
    facts->probes[1].report = &report;
    report.backups.directory = "/backups";
    assert_null(diagnose(a, facts).unchecked); /* the server has only just started */
    report.backup_error = "it has hung";
    assert_string_equal(diagnose(a, facts).unchecked[0], "the backups of b: it has hung");
}

static void a_host_that_knows_no_server_has_a_fault(void **state)
{
    struct arena *a = *state;
    struct cluster_facts *facts = facts_of(a, "a", "xxx");
    struct host_state own = *facts->own.state;
    struct cluster_record record = *own.record;
    record.n_servers = facts->n_probes = 0;
    facts->own.state = &own;
    own.record = &record;
    assert_string_equal(kinds_of(a, facts), ":quorum-unknown ");
    own.record = NULL;
    assert_string_equal(kinds_of(a, facts), ":quorum-unknown ");
}

static void a_copy_is_warned_if_its_original_may_be_gone(void **state)
{
    struct arena *a = *state;
    STRINGS_EACH (sights, STRINGS("SSS", "xxx")) {
        struct cluster_facts *facts = facts_of(a, "a", *sights);
        struct host_state own = *facts->own.state;
        own.is_clone = true;
        facts->own.state = &own;
        assert_int_equal(strstr(diagnose(a, facts).faults[0].text, "only copy") != NULL,
                         **sights == 'x');
    }
}

/* A restore for each letter, 100 seconds ago: F had --force, and u had not. */
static struct cluster_record *restored_by(struct arena *a, const char *by, const char *restores)
{
    struct cluster_record *record = record_parse(a, slice_str(RECORD));
    for (; *restores != '\0'; restores++) {
        history_begin(
            a, record,
            &(struct history_start){restores, by, NOW_S - 100, .forced = *restores == 'F'});
    }
    return record;
}

/* The first step against the first fault of that kind. */
static struct fix first_step(struct arena *a, const struct cluster_facts *facts,
                             enum fault_kind kind)
{
    const struct diagnosis found = diagnose(a, facts);
    for (size_t i = 0; i < found.n_faults; i++) {
        if (found.faults[i].kind == kind) {
            return found.faults[i].steps[0];
        }
    }
    return (struct fix){FIX_NONE};
}

/* `status` runs on a, which has been restored; b has not. */
static void a_split_shows_both_sides_and_the_command_for_each(void **state)
{
    static const struct {
        const char *restores, *sights, *first, *second;
    } rows[] = {
        {"u", "SSx", "this side's data and drop the other's, run `pintle-kube reset --force` on b",
         "that side's data and drop this one's, run `pintle-kube restore --force` on b"},
        {"u", "Snx", "reset --force` on b", "restore --force` on b"},
        {"u", "nSx", "that side's data and drop this one's, run `pintle-kube reset --force` on a",
         "restore --force` on a"},
        {"u", "nnx", "status` on b", ""},
        {"F", "SSx", "wait until", ""},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cluster_facts *facts = facts_of(a, "a", rows[i].sights);
        struct host_state own = *facts->own.state;
        for (size_t j = 0; j < 2; j++) {
            struct server_report *report =
                report_of(a, restored_by(a, "a", j == 0 ? rows[i].restores : ""), j,
                          rows[i].sights[j] == 'S');
            report->served = service_note_for(a, NULL, &report->record);
            report->served.written_s = j == 0 ? 60 : 120;
            facts->probes[j].report = report;
        }
        own.record = &facts->probes[0].report->record;
        own.served = facts->probes[0].report->served;
        facts->own.state = &own;
        const struct fault *fault = &diagnose(a, facts).faults[0];
        const char *text = str_printf(a, "%s. %s", fault->text, fault_fix_text(a, fault));
        STRINGS_EACH (
            part, STRINGS("00:02:00Z); this side", "00:01:00Z).", rows[i].first, rows[i].second)) {
            if (strstr(text, *part) == NULL) {
                fail_msg("no \"%s\" in: %s", *part, text);
            }
        }
    }
}

static void a_restored_server_that_the_backup_does_not_list_is_awaited(void **state)
{
    static const struct {
        const char *restorer, *sights;
        bool has_store, waits;
    } rows[] = {
        {"d", "GGG", true, true},
        {"d", "xcG", true, true},
        {"d", "GGG", false, false},
        {"a", "GGG", true, false},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cluster_facts *facts = facts_of(a, "d", rows[i].sights);
        struct host_state own = *facts->own.state;
        own.identity.role = "server";
        own.has_store = rows[i].has_store;
        own.record = restored_by(a, rows[i].restorer, "u");
        facts->own.state = &own;
        assert_int_equal(first_step(a, facts, FAULT_NO_QUORUM).kind == FIX_WAIT, rows[i].waits);
        assert_int_equal(first_step(a, facts, FAULT_QUORUM_LOST).kind == FIX_NONE, rows[i].waits);
    }
}

static void a_server_that_cannot_vote_says_so_to_the_next(void **state)
{
    static const struct {
        const char *sights;
        bool is_former;
        const char *gone;
    } rows[] = {
        {"ccG", false, "c"},
        {"ccG", true, "c,a"},
        {"ccc", false, ""},
        {"ccc", true, "a"},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cluster_facts *facts = facts_of(a, "a", rows[i].sights);
        struct host_state own = *facts->own.state;
        own.served.is_former = rows[i].is_former;
        facts->own.state = &own;
        assert_string_equal(str_join(a, first_step(a, facts, FAULT_NO_QUORUM).names, ","),
                            rows[i].gone);
    }
}

#define NO_BUCKET "{}"
#define BUCKET(members) "{\"bucketLagSeconds\":99,\"bucket\":{\"uploads\":true," members "}}"
#define BLIND(...) BUCKET("\"faults\":[" #__VA_ARGS__ "]")
#define SEES(end, ...)                                                                             \
    BUCKET("\"known\":true,\"to\":{\"revision\":" #end "},\"faults\":[" #__VA_ARGS__ "]")

static struct cluster_facts *bucket_facts(struct arena *a, const char *sights,
                                          const char *const *reports)
{
    struct cluster_facts *facts = facts_of(a, "a", sights);
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        struct val *tree = shape_encode(a, report_shape, facts->probes[i].report);
        VAL_EACH (member, kube_json_parse(a, slice_str(reports[i]), NULL)) {
            val_put(a, tree, member->key, val_clone(a, member));
        }
        facts->probes[i].report = report_decode(a, tree);
    }
    return facts;
}

static void the_best_informed_servers_speak_for_the_bucket(void **state)
{
    static const struct {
        const char *sights, *reports[3];
        int64_t end;
        const char *kinds;
    } rows[] = {
        {"SSS", {SEES(5, ), SEES(7, ), NO_BUCKET}, 7, ""},
        {"SSS", {BLIND("lag", "list"), SEES(7, ), BLIND()}, 7, "a:bucket-fails "},
        {"SSS", {SEES(5, "lag", "snapshot-overdue"), SEES(7, ), NO_BUCKET}, 7, ""},
        {"SSS", {SEES(9, "list"), SEES(7, "lag"), BLIND()}, 7, "a:bucket-fails b:bucket-lags "},
        {"SSS",
         {SEES(7, "remove"), SEES(7, "full"), NO_BUCKET},
         7,
         "a:bucket-fails b:bucket-fails "},
        {"SSS", {BLIND(), BLIND(), NO_BUCKET}, 0, "a:bucket-unknown "},
        {"SSS", {NO_BUCKET, SEES(7, "snapshot-overdue"), BLIND()}, 7, "b:bucket-backup-missed "},
        {"SSn", {SEES(7, "lag"), NO_BUCKET, SEES(7, )}, 7, "c:server-cut-off a:bucket-lags "},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct cluster_facts *facts = bucket_facts(*state, rows[i].sights, rows[i].reports);
        assert_string_equal(kinds_of(*state, facts), rows[i].kinds);
        const struct diagnosis found = diagnose(*state, facts);
        assert_int_equal(found.bucket != NULL ? found.bucket->to.revision : 0, rows[i].end);
        assert_null(found.warnings);
    }
}

static void holes_and_a_server_without_recipients_are_warned_of(void **state)
{
    const char *const mixed[] = {BUCKET("\"hasRecipients\":true"), SEES(7, ), NO_BUCKET};
    const struct warning *warning = diagnose(*state, bucket_facts(*state, "SSS", mixed)).warnings;
    assert_string_equal(warning->host, "b");
    assert_null(warning->next);
    const char *const holed[] = {BUCKET("\"known\":true,\"holes\":1"), NO_BUCKET, NO_BUCKET};
    warning = diagnose(*state, bucket_facts(*state, "SSS", holed)).warnings;
    assert_non_null(strstr(warning->text, "holes"));
}

static void a_fault_has_its_error_or_else_the_command_that_finds_it(void **state)
{
    static const char *const rows[][2] = {
        {"{\"time\":99999,\"secondBackupDue\":1,\"backupError\":\"", "\"}"},
        {"{\"certificateExpiry\":1,\"renewalError\":\"", "\"}"},
        {"{\"bucket\":{\"uploads\":true,\"error\":\"", "\"}}"},
        {"{\"bucket\":{\"uploads\":true,\"known\":true,\"faults\":[\"upload\"],\"error\":\"",
         "\"}}"},
        {"{\"bucket\":{\"uploads\":true,\"known\":true,\"faults\":[\"lag\"]},\"backupError\":\"",
         "\"}"},
    };
    for (size_t i = 0; i < 2 * ARRAY_LEN(rows); i++) {
        bool has_error = i % 2 == 0;
        const char *report =
            str_join(*state, STRINGS(rows[i / 2][0], rows[i / 2][1]), has_error ? "no room" : "");
        const struct diagnosis found =
            diagnose(*state, bucket_facts(*state, "SSS", STRINGS(report, NO_BUCKET, NO_BUCKET)));
        assert_int_equal(found.n_faults, 1);
        assert_int_equal(str_ends(found.faults->text, ": no room"), has_error);
        assert_int_equal(strstr(fault_fix_text(*state, found.faults), "`journalctl") == NULL,
                         has_error);
    }
}

static void each_kind_has_a_name_of_its_own(void **state)
{
    (void)state;
    for (enum fault_kind x = 0; x < N_FAULT_KINDS; x++) {
        for (enum fault_kind y = 0; y < x; y++) {
            assert_string_not_equal(fault_kind_name(x), fault_kind_name(y));
        }
    }
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(only_a_lost_majority_leads_to_a_restore, a),
        cmocka_unit_test_prestate(each_sight_has_its_fault, a),
        cmocka_unit_test_prestate(a_dead_server_can_be_replaced_only_with_a_quorum, a),
        cmocka_unit_test_prestate(a_worker_that_reaches_only_the_endpoint_blames_no_server, a),
        cmocka_unit_test_prestate(a_server_does_not_vouch_for_another_at_its_address, a),
        cmocka_unit_test_prestate(a_slow_answer_is_no_wrong_clock, a),
        cmocka_unit_test_prestate(a_node_is_named_as_soon_as_it_is_tainted, a),
        cmocka_unit_test_prestate(a_full_disk_is_not_blamed_on_the_quota, a),
        cmocka_unit_test_prestate(a_failing_disk_or_file_hides_only_the_faults_of_this_host, a),
        cmocka_unit_test_prestate(a_command_has_each_name_and_path_as_one_word, a),
        cmocka_unit_test_prestate(backups_that_hang_are_not_checked, a),
        cmocka_unit_test_prestate(a_host_that_knows_no_server_has_a_fault, a),
        cmocka_unit_test_prestate(a_copy_is_warned_if_its_original_may_be_gone, a),
        cmocka_unit_test_prestate(a_split_shows_both_sides_and_the_command_for_each, a),
        cmocka_unit_test_prestate(a_restored_server_that_the_backup_does_not_list_is_awaited, a),
        cmocka_unit_test_prestate(a_server_that_cannot_vote_says_so_to_the_next, a),
        cmocka_unit_test_prestate(the_best_informed_servers_speak_for_the_bucket, a),
        cmocka_unit_test_prestate(holes_and_a_server_without_recipients_are_warned_of, a),
        cmocka_unit_test_prestate(a_fault_has_its_error_or_else_the_command_that_finds_it, a),
        cmocka_unit_test_prestate(each_kind_has_a_name_of_its_own, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
