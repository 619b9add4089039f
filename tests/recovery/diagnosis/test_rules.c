/* The boundaries of the rules, and states that are hard to bring about with real members. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <math.h>
#include <stdlib.h>

#include "base/string_list.h"
#include "base/text.h"
#include "recovery/diagnosis/summary.h"

#define NOW_MS 9000U
#define WALL_S 10000000 /* the rows' times are near it */

#define NEVER_REACHED "age 9000|failure 1"
#define UNTIL(s) "pintle_certificate_expiry_timestamp_seconds{file=\"/f\"} " #s "|"
#define USED(n) "etcd_mvcc_db_total_size_in_use_in_bytes " #n "|"
#define FORM(used, plain) USED(used) "pintle_store_plain_size_bytes " #plain "|"
#define KEYS(n) "etcd_debugging_mvcc_keys_total " #n "|"
#define GROWN "revision 2001|" KEYS(1000) USED(250001)
#define COMPACTED(revision, s)                                                                     \
    "etcd_debugging_mvcc_compact_revision " #revision "|process_start_time_seconds 1|"             \
    "etcd_debugging_mvcc_db_compaction_last " #s "|"
#define BUCKET(name) "pintle_backup_offsite_" name
#define SEES BUCKET("lag_seconds 600|") BUCKET("known 1|") BUCKET("fault{fault=\"full\"} 0|")
#define BLIND BUCKET("lag_seconds 600|") BUCKET("known 0|")
#define LOCAL(name) "pintle_backup_local_" name "|"
#define REPORTS LOCAL("info{directory=\"/b\"} 1") LOCAL("known 1")
#define SPAN(n, from, to)                                                                          \
    LOCAL("span_start_timestamp_seconds{span=\"" #n "\"} " #from)                                  \
    LOCAL("span_end_timestamp_seconds{span=\"" #n "\"} " #to)
#define CONTACT(id, is) "etcd_network_active_peers{Local=\"a\",Remote=\"" #id "\"} " #is "|"
#define ALARM "!memberID:10 alarm:NOSPACE|"
#define UP "pintle_certificate_renewal_enabled 1|"
#define ADOPTED "pintle_certificate_renewal_enabled 0|"
#define ETCD_IS(id) "pintle_peer_runs_etcd{To=\"" #id "\"} 1|"
#define HAS(fault) BUCKET("fault{fault=\"" fault "\"} 1|")

/* The cluster has the members a and b, and a leads. A row gives what differs at their endpoints, and
 * at a third one that nobody advertises. Each item is an error after "!", or a name and a number:
 * one of the names in set(), or else a series. */
static const struct {
    const char *claim, *endpoints[3], *wanted;
} rows[] = {
    {"all is well", {"", ""}, ""},
    {"the newer term wins", {"!alarm:NOSPACE", "leader 11|term 3"}, ""},
    {"no leader", {"leader 0|!etcdserver: no leader", "leader 0"}, ":no-leader "},
    {"a leader without its followers", {CONTACT(b, 0), "failure 1"}, ":no-leader b:unreachable "},
    {"one that still reaches them", {CONTACT(b, 1), "failure 1"}, "b:unreachable "},
    {"one member without it", {"", "leader 0"}, "b:cut-off "},
    {"an answer at the limit", {"", "age 2500"}, ""},
    {"an old answer is none", {"", "age 2501"}, "b:unreachable "},
    {"the last metrics are no sign of life", {"", "failure 1"}, "b:unreachable "},
    {"later ones are", {"", "age 3000|metrics_age 0|failure 1"}, "b:no-status "},
    {"a refusal is no fault", {"", "failure 3"}, "b:status "},
    {"but its metrics count", {"", "failure 3|" UNTIL(1)}, "b:certificate b:status "},
    {"old metrics", {"", "metrics_age 3501|" UNTIL(1)}, "b:metrics "},
    {"a URL that leads to another member", {"", "id 10"}, "b:wrong-address "},
    {"a tunnel stands in for it", {"", "id 10", "id 11"}, ""},
    {"only a tunnel leads into the cluster", {NEVER_REACHED, NEVER_REACHED, "id 10"}, "b:address "},
    {"the member behind it has no leader",
     {NEVER_REACHED, NEVER_REACHED, "id 10|leader 0"},
     ":no-leader b:unreachable "},
    {"another advertised URL can be reached", {"", NEVER_REACHED, "id 10"}, "b:unreachable "},
    {"a stranger", {"", "", "id 11|cluster 2"}, ":other-cluster "},
    {"two ways to one stray", {"", "cluster 2", "id 11|cluster 2"}, "b:other-cluster "},
    {"a stray's own word is no repair", {"!repair of cluster (x): y", ""}, "a:other-cluster "},

    {"a former member that is off", {"", "", "former 1|" NEVER_REACHED}, ""},
    {"one that was also given", {"", "", "former 0|" NEVER_REACHED}, ":endpoint "},
    {"its answer is awaited", {"", "", "former 1|age 9000|asked_since 2500"}, "wait "},
    {"but not for ever", {"", "", "former 1|age 9000|asked_since 2501"}, ""},
    {"one that answers", {"", "", "former 1|id 11|cluster 2"}, ":former-member "},
    {"one that has stopped again", {"", "", "former 1|cluster 2|failure 1|metrics_failure 1"}, ""},
    {"one with only its metrics", {"", "", "former 1|failure 2"}, ":former-member "},
    {"one with other CAs",
     {"", "", "former 1|metrics_failure 4|" NEVER_REACHED},
     ":former-member "},
    {"a member has taken its address", {"", "", "former 1|id 11"}, ""},

    {"a client with thirty days left", {"client_x 12592000", ""}, ""},
    {"one with a second less", {"client_x 12591999", ""}, ":client-certificate "},
    {"one client of two members", {"client_x 1|client_x 1", "client_x 1"}, ":client-certificate "},
    {"two clients", {"client_x 1", "client_y 1"}, ":client-certificate :client-certificate "},
    {"a client of a member without metrics",
     {"", "client_x 1|metrics_age 3501"},
     ":client-certificate b:metrics "},
    {"only root learns of clients", {"client_x 1|clients_failure 3", ""}, ""},
    {"the clients are awaited", {"clients_age 9000|asked_since 1", ""}, "wait "},

    {"lag at the limit", {"commit 5100", ""}, ""},
    {"more lag", {"commit 5101", ""}, "b:behind "},
    {"later commits are no lag", {"commit 9999|commit_age 0", ""}, ""},
    {"a cause explains the lag",
     {"commit 9999", "!this member is unfit: its disk hangs"},
     "b:unhealthy "},
    {"the cause from the metrics", {"", "pintle_member_unfit{cause=\"behind\"} 1"}, "b:behind "},
    {"a cause that has gone", {"", "pintle_member_unfit{cause=\"disk\"} 0"}, ""},
    {"a follower's old alarm", {"", "!memberID:10 alarm:NOSPACE "}, ""},
    {"both alarms of space",
     {"size 999999|!memberID:1684632427  alarm:NOSPACE|!memberID:10 alarm:NOSPACE ", ""},
     ":disks-full :quota-reached "},
    {"an error that is not known", {"", "!something new"}, "b:repair "},
    {"a store at the warning", {"", "size 800000"}, ""},
    {"a larger one", {"", "size 800001"}, ":quota-near "},
    {"its history is awaited",
     {"usage_age 9000", "size 800001|usage_age 9000"},
     "wait :quota-near "},
    {"unless it is refused",
     {"usage_age 9000|usage_failure 3", "size 800001|usage_age 9000"},
     ":quota-near "},
    {"or free pages fill it",
     {"usage_age 9000", "size 800001|used 1|usage_age 9000"},
     ":quota-near "},
    {"a commit is awaited under the alarm",
     {ALARM "pintle_store_pending_bytes 50001", ""},
     "wait :quota-reached "},
    {"one without a quota", {"", "size 800001|quota -1"}, ""},

    {"syncs at the limit", {"", "sync 0.05|sync 0.05|sync 0.05"}, ""},
    {"slower ones", {"", "sync 0.051|sync 0.051|sync 0.051"}, "b:slow-disk "},
    {"one fast sync among them", {"", "sync 1|sync 0.001|sync 1"}, ""},
    {"two slow syncs need a third", {"", "sync 1|sync 1"}, "wait "},

    {"thirty days left", {UNTIL(12592000), ""}, ""},
    {"a second less", {UNTIL(12591999), ""}, "a:certificate "},
    {"an expired one comes first",
     {UNTIL(10000000), UNTIL(9999999)},
     "b:certificate a:certificate "},
    {"no end", {UNTIL(9.2e18), ""}, ""},

    {"history grows", {GROWN, ""}, ":no-compaction "},
    {"a dead member comes first", {GROWN, "failure 1"}, "b:unreachable :no-compaction "},
    {"in a small store", {GROWN USED(250000), ""}, ""},
    {"keys grow", {GROWN KEYS(1001), ""}, ""},
    {"the leader will compact", {GROWN "pintle_auto_compaction_enabled 1", ""}, ""},
    {"only a follower would", {GROWN, "pintle_auto_compaction_enabled 1"}, ":no-compaction "},
    {"a client has compacted today", {GROWN "revision 3001|" COMPACTED(1000, 9913600), ""}, ""},
    {"it has stopped", {GROWN "revision 3001|" COMPACTED(1000, 9913599), ""}, ":no-compaction "},
    {"few revisions since", {GROWN "revision 3000|" COMPACTED(1000, 1), ""}, ""},
    {"a restart forgets the time",
     {GROWN COMPACTED(0.5, 0) "process_start_time_seconds 9999000", ""},
     ""},
    {"etcd before its first compaction", {GROWN COMPACTED(-1, 9999999), ""}, ":no-compaction "},

    {"a plain member", {FORM(1e5, 1e6), FORM(1e6, 1e6)}, "b:uncompressed "},
    {"one that cannot compress", {FORM(1e5, 1e6), USED(1e6)}, "b:uncompressed "},
    {"one that has converted little", {FORM(1e5, 1e6), FORM(9e5, 1e6)}, "b:uncompressed "},
    {"one that has committed less", {FORM(1e5, 1e6), FORM(2e4, 2e4)}, ""},
    {"one that has committed more", {FORM(1e5, 1e6), FORM(2e6, 2.9e6)}, ""},
    {"few saved bytes", {FORM(1e4, 75535), FORM(75535, 75535)}, ""},
    {"a small saved share", {FORM(1e6, 1.24e6), FORM(1.24e6, 1.24e6)}, ""},

    {"the first backup is under way", {REPORTS LOCAL("snapshots 0"), ""}, ""},
    {"it has failed", {REPORTS LOCAL("none_usable 1"), ""}, "a:no-backup "},
    {"a small disk", {"", REPORTS LOCAL("missing_bytes 1")}, "b:backup-space "},
    {"a stale report", {LOCAL("info{directory=\"/b\"} 1") LOCAL("missing_bytes 1"), ""}, ""},

    {"one member's lag is not the bucket's",
     {SEES, BLIND HAS("lag") HAS("list") HAS("upload")},
     "b:bucket-fails "},
    {"a member that gets no writes misses none",
     {SEES HAS("lag"), SEES "leader 0"},
     "b:cut-off :bucket-lags "},
    {"nobody knows the bucket", {BLIND, ""}, ":bucket-unknown "},
    {"a missed snapshot", {BLIND, SEES HAS("snapshot-overdue")}, ":bucket-backup-missed "},
    {"plain backups that nobody chose",
     {SEES HAS("unencrypted"), SEES HAS("unencrypted") HAS("upload")},
     "a:bucket-unencrypted b:bucket-fails "},
    {"a hole", {SEES BUCKET("holes 1"), ""}, ":bucket-holes "},
};

static void set(struct endpoint_facts *e, const char *name, double value)
{
    struct status_facts *s = &e->status;
    const struct {
        const char *name;
        uint64_t *field;
    } numbers[] = {{"id", &s->member_id},
                   {"cluster", &s->cluster_id},
                   {"leader", &s->leader_id},
                   {"term", &s->term},
                   {"commit", &s->commits[0].index},
                   {"revision", (uint64_t *)&s->revision},
                   {"size", (uint64_t *)&s->size_bytes},
                   {"used", (uint64_t *)&s->used_bytes},
                   {"quota", (uint64_t *)&s->quota_bytes}};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        if (str_eq(name, numbers[i].name)) {
            *numbers[i].field = (uint64_t)(int64_t)value;
        }
    }
    if (str_eq(name, "age")) {
        e->for_status.answered_ms = e->for_metrics.answered_ms = NOW_MS - (uint64_t)value;
    } else if (str_eq(name, "metrics_age")) {
        e->for_metrics.answered_ms = NOW_MS - (uint64_t)value;
    } else if (str_eq(name, "commit_age")) {
        s->commits[0].answered_ms = NOW_MS - (uint64_t)value;
    } else if (str_eq(name, "failure")) {
        e->for_status.failure = (enum asking_failure)value;
    } else if (str_eq(name, "metrics_failure")) {
        e->for_metrics.failure = (enum asking_failure)value;
    } else if (str_eq(name, "clients_failure")) {
        e->for_clients.failure = (enum asking_failure)value;
    } else if (str_eq(name, "asked_since")) {
        e->since_ms = NOW_MS - (uint64_t)value;
    } else if (str_eq(name, "clients_age")) {
        e->for_clients.answered_ms = NOW_MS - (uint64_t)value;
    } else if (str_eq(name, "usage_age")) {
        e->for_usage.answered_ms = NOW_MS - (uint64_t)value;
    } else if (str_eq(name, "usage_failure")) {
        e->for_usage.failure = (enum asking_failure)value;
    } else if (str_eq(name, "history")) {
        e->usage.history_share = value;
    } else if (str_eq(name, "learner")) {
        s->is_learner = true;
    } else if (str_eq(name, "former")) {
        e->former = e->target;
        e->is_only_former = value > 0;
    } else if (str_starts(name, "client_")) {
        client_facts_add(&e->clients, name, "host:1", (int64_t)value);
    } else if (str_eq(name, "is_pintle")) {
        e->metrics.is_pintle = value > 0;
    } else if (str_eq(name, "sync")) {
        memmove(e->metrics.syncs_s + 1, e->metrics.syncs_s, (FACTS_SYNCS - 1) * sizeof(value));
        e->metrics.syncs_s[0] = value;
    } else {
        metric_facts_add(&e->metrics, name, value);
    }
}

static struct endpoint_facts endpoint_of(struct arena *a, size_t i, const char *items)
{
    const char *url = STRINGS("a", "b", "x", "y", "z")[i];
    const struct asking answered = {NOW_MS, ASKING_OK, ""};
    struct endpoint_facts e = {url,
                               i < 2 ? url : "",
                               1,
                               .for_status = answered,
                               .for_list = answered,
                               .for_metrics = answered,
                               .for_clients = answered,
                               .for_usage = answered,
                               .usage = {NAN, 10, 1e6},
                               .status = {.asked_ms = NOW_MS - 1,
                                          .cluster_id = 1,
                                          .member_id = 10 + i,
                                          .leader_id = 10,
                                          .term = 2,
                                          .quota_bytes = 1000000,
                                          .commits = {{2, 100, 2}, {1, 100, 1}}}};
    metric_facts_init(&e.metrics);
    e.metrics.has_interval = e.metrics.is_pintle = true;
    STRINGS_EACH (item, str_split(a, items, '|')) {
        const char *space = strrchr(*item, ' ');
        if (**item == '!') {
            status_facts_add_error(&e.status, *item + 1);
        } else if (space != NULL) {
            set(&e, str_of_slice(a, slice_of(*item, (size_t)(space - *item))), strtod(space, NULL));
        }
    }
    e.metrics.member_id = e.status.member_id;
    e.status.applied_index = e.status.commits[0].index;
    return e;
}

static const struct store_view *view_of(struct arena *a, const char *const items[3])
{
    static const char *const urls[][2] = {{"a"}, {"b"}};
    static const struct listed_member members[] = {{11, "b", "", urls[1], false},
                                                   {10, "a", "", urls[0], false}};
    struct endpoint_facts *endpoints = xarena_calloc(a, 3, sizeof(*endpoints));
    struct store_facts *facts = xarena_alloc(a, sizeof(*facts));
    *facts = (struct store_facts){NOW_MS, WALL_S,  2500, endpoints, 0,
                                  1,      members, 2,    "ctl",     .endpoint_form = FORM_FLAG};
    for (size_t i = 0; i < 3 && items[i] != NULL; i++) {
        endpoints[facts->n_endpoints++] = endpoint_of(a, i, items[i]);
    }
    struct store_view *view = xarena_alloc(a, sizeof(*view));
    *view = store_view_of(a, facts);
    return view;
}

static void each_row_has_its_findings(void **state)
{
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct store_view *view = view_of(*state, rows[i].endpoints);
        const char *found = view->needs_time ? "wait " : "";
        for (const struct store_finding *f = store_findings_of(*state, view); f != NULL;
             f = f->next) {
            found = str_printf(*state, "%s%s:%s ", found, f->member != NULL ? f->member->name : "",
                               f->kind);
        }
        if (!str_eq(found, rows[i].wanted)) {
            fail_msg("%s: \"%s\"", rows[i].claim, found);
        }
    }
}

#define TO_B(name, labels, value) "pintle_peer_" name "{To=\"b\"" labels "} " #value "|"
#define REACHED TO_B("reached", ",error=\"\"", 1)
#define REFUSED TO_B("reached", ",error=\"connection refused\"", 0)
#define PREPARING TO_B("snapshot_sent_bytes", "", 0)
#define SENDING TO_B("snapshot_sent_bytes", "", 3e6) TO_B("snapshot_size_bytes", "", 3e7)
#define FAILING TO_B("snapshot_failing", ",error=\"no progress\"", 1)

static void a_member_that_joins_is_judged_by_the_leaders_report(void **state)
{
    static const char *const none[] = {NULL}, *const urls[][2] = {{"a"}, {"b"}};
    static const struct {
        const char *claim, *report;
        bool is_learner, has_started;
        const char *health, *kind, *text; /* `text` is part of the detail, or of the progress */
    } cases[] = {
        {"a copy", REACHED SENDING, true, false, "copying", "", "3.0 MB of about 30 MB"},
        {"one without a size", REACHED PREPARING, true, false, "copying", "", "prepares"},
        {"one that crowds dials out", REFUSED SENDING, true, false, "copying", "", "3.0 MB"},
        {"a voter's copy", REACHED SENDING, false, false, "behind", "behind", "voter"},
        {"a futile copy", REACHED SENDING FAILING, true, false, "never-joined", "never-joined",
         "no progress"},
        {"a closed port", REFUSED SENDING FAILING, true, false, "never-joined", "never-joined",
         "connection refused"},
        {"after the copy", REACHED, true, false, "unknown", "joining", "reaches it"},
        {"a leader that reports nothing", "", true, false, "never-joined", "never-joined", "URL"},
        {"a report on another member", "pintle_peer_snapshot_sent_bytes{To=\"c\"} 1", true, false,
         "never-joined", "never-joined", "URL"},
        {"a learner whose port has closed", REFUSED, true, true, "cut-off", "cut-off", "refused"},
        {"a learner that serves", REACHED, true, true, "serving", "", ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const struct listed_member members[] = {
            {10, "a", "", urls[0], false},
            {11, "b", "", cases[i].has_started ? urls[1] : none, cases[i].is_learner}};
        struct store_facts facts =
            *view_of(*state, STRINGS(cases[i].report, cases[i].has_started ? "" : NULL))->facts;
        facts.members = members;
        const struct store_view view = store_view_of(*state, &facts);
        const struct store_finding *f = store_findings_of(*state, &view);
        const char *health = store_health_of(&view.members[1], f);
        const char *text = f != NULL ? f->detail : view.members[1].joining.text;
        if (!str_eq(health, cases[i].health) || !str_eq(f != NULL ? f->kind : "", cases[i].kind) ||
            strstr(text, cases[i].text) == NULL) {
            fail_msg("%s: %s, %s", cases[i].claim, health, text);
        }
    }
}

static void spans_are_shown_with_their_gaps(void **state)
{
    const char *series = REPORTS LOCAL("snapshots 2") LOCAL("first_revision 5")
        LOCAL("last_revision 9") LOCAL("oldest_snapshot_timestamp_seconds 9000000")
            LOCAL("newest_snapshot_timestamp_seconds 9999700") SPAN(0, 600, 660) SPAN(1, 61, 120)
                SPAN(2, 50, 0) SPAN(3, 30, 59) SPAN(4, 1, 2) SPAN(8, 3, 4) SPAN(5, 1, 1e18);
    const struct store_view *view = view_of(*state, STRINGS(series, ""));
    const char *const *lines = local_backups_lines(*state, &view->members[0].backups, WALL_S);
    assert_string_equal(lines[0], "/b: 2 snapshots, 5 min to 11 days old; revisions 5 to 9");
    assert_string_equal(lines[1],
                        "  1970-01-01T00:00:30Z to 1970-01-01T00:00:59Z, after 1 earlier span");
    assert_string_equal(lines[2],
                        "  1970-01-01T00:01:01Z to 1970-01-01T00:02:00Z, after a gap of 2 s");
    assert_string_equal(lines[3],
                        "  1970-01-01T00:10:00Z to 1970-01-01T00:11:00Z, after a gap of 8 min");
    assert_null(lines[4]);
    assert_null(local_backups_lines(*state, &view->members[1].backups, WALL_S)[0]);
}

static void a_pod_gets_the_fixes_of_the_chart(void **state)
{
    const char *series =
        REPORTS LOCAL("none_usable 1") LOCAL("missing_bytes 2e9") LOCAL("shares_disk 1");
    const struct store_view *view = view_of(*state, STRINGS(series, ""));
    view->members[0].peer_url = "https://a.store-headless.shop.svc.cluster.local:2380";
    const struct store_finding *f = store_findings_of(*state, view);
    assert_string_equal(f->commands[0], "kubectl -n shop logs a | grep backup");
    assert_string_equal(f->next->title,
                        "a lacks 2.0 GB of disk space for its backups and its quota");
    assert_non_null(strstr(f->next->fix, "env.ETCD_QUOTA_BACKEND_BYTES"));

    const char *const others[][2] = {{"leader 0", "failure 1"}, {"pintle_other_cluster 1", ""}};
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        view = view_of(*state, STRINGS(others[i][0], others[i][1]));
        view->members[0].peer_url = "https://a.store-headless.shop.svc.cluster.local:2380";
        f = store_findings_of(*state, view);
        assert_non_null(strstr(f->fix, "docs/chart.md"));
        assert_null(f->commands[0]);
    }
}

static void data_is_set_aside_only_on_the_strays_own_word(void **state)
{
    const struct store_view *view = view_of(*state, STRINGS("", "cluster 2"));
    assert_null(store_findings_of(*state, view)->commands[0]);
    view = view_of(*state, STRINGS("", "cluster 2|!repair of cluster (x): y"));
    assert_true(str_starts(store_findings_of(*state, view)->commands[1], "sudo mv "));
}

static void a_stray_among_members_of_etcd_is_stopped_by_its_own_unit(void **state)
{
    const struct store_view *view =
        view_of(*state, STRINGS("is_pintle 0", "cluster 2|!repair of cluster (x): y"));
    assert_string_equal(store_findings_of(*state, view)->commands[0], "sudo systemctl stop pintle");
}

static void one_member_tells_that_up_has_made_the_cluster(void **state)
{
    const struct store_view *view = view_of(*state, STRINGS("pintle_certificate_renewal_enabled 1",
                                                            "cluster 2|!repair of cluster (x): y"));
    view->members[0].address = "https://a:2379";
    const struct store_finding *finding = store_findings_of(*state, view);
    assert_string_equal(finding->commands[0], "ssh a sudo pintle invite | sudo pintle up --join -");
    assert_null(finding->commands[1]);

    view = view_of(*state,
                   STRINGS("is_pintle 0", ADOPTED, "id 11|cluster 2|!repair of cluster (x): y"));
    view->members[1].peer_url = "https://b:2380";
    assert_true(str_starts(store_findings_of(*state, view)->commands[0], "ssh b "));
}

static void no_host_is_told_to_join_its_own_cluster(void **state)
{
    const struct store_view *view = view_of(
        *state, STRINGS("pintle_certificate_renewal_enabled 1|!repair of cluster (x): y", ""));
    assert_null(store_findings_of(*state, view)->commands[0]);
}

static void turning_on_compaction_discards_no_recent_history(void **state)
{
    const struct store_view *view = view_of(*state, STRINGS(GROWN "is_pintle 0", ""));
    const struct store_finding *finding = store_findings_of(*state, view);
    assert_string_equal(finding->commands[1], "sudo systemctl restart etcd");
    assert_null(finding->commands[2]);
}

static void a_store_near_its_quota_gets_the_remedy_of_its_mode(void **state)
{
    const char *const modes[][2] = {
        {"pintle_auto_compaction_follows_quota 1", "already compacted early"},
        {"pintle_auto_compaction_follows_quota 0|pintle_certificate_renewal_enabled 1",
         "pintle up --auto-compaction-retention auto"},
        {"pintle_auto_compaction_follows_quota 0", "a short --auto-compaction-retention"},
        /* Release 0.7 lacks that metric, and would refuse the value. */
        {"pintle_certificate_renewal_enabled 1", "a short --auto-compaction-retention"},
    };
    for (size_t i = 0; i < ARRAY_LEN(modes); i++) {
        const char *fullest = str_printf(*state, "size 800001|%s", modes[i][0]);
        const struct store_view *view = view_of(*state, STRINGS("", fullest));
        assert_non_null(strstr(store_findings_of(*state, view)->fix, modes[i][1]));
    }
}

/* Here each endpoint is that of a listed member, and a leads. `words` must be in the title, the
 * detail or the fix of the first finding of that kind. */
static const struct {
    const char *claim, *endpoints[6], *kind, *words, *commands;
} fixes[] = {
#define FULL "size 990000|revision 7|"
#define DOWN "failure 1"
#define AT_A "ctl --endpoints a "
#define DISCARD                                                                                    \
    AT_A "snapshot save before-compaction-$(date +%s).db; " AT_A                                   \
         "compaction --physical --command-timeout 10m 7; "
#define DEFRAG "defrag --command-timeout 1h"
#define DISARM AT_A "alarm disarm"
#define RESTART(line)                                                                              \
    "echo " line " | sudo tee -a /etc/default/pintle; sudo systemctl restart pintle"
#define LOOK "sudo journalctl -u pintle -n 50; sudo systemctl restart --no-block pintle"
#include "tests/recovery/diagnosis/fixes.def"
};

static struct store_view *view_of_members(struct arena *a, const char *const *items)
{
    size_t n = string_list_count(items);
    struct endpoint_facts *endpoints = xarena_calloc(a, n, sizeof(*endpoints));
    struct listed_member *members = xarena_calloc(a, n, sizeof(*members));
    for (size_t i = 0; i < n; i++) {
        endpoints[i] = endpoint_of(a, i, items[i]);
        const char *url = endpoints[i].advertised = endpoints[i].target;
        members[i] = (struct listed_member){10 + i, url, "", string_list_with(a, NULL, url),
                                            endpoints[i].status.is_learner};
        endpoints[i].usage = endpoints[0].usage;
    }
    struct store_facts *facts = xarena_alloc(a, sizeof(*facts));
    *facts =
        (struct store_facts){NOW_MS, WALL_S, 2500, endpoints, n, 1, members, n, .command = "ctl"};
    struct store_view *view = xarena_alloc(a, sizeof(*view));
    *view = store_view_of(a, facts);
    return view;
}

static const struct store_finding *finding_of(struct arena *a, const struct store_view *view,
                                              const char *kind)
{
    const struct store_finding *f = store_findings_of(a, view);
    while (f != NULL && !str_eq(f->kind, kind)) {
        f = f->next;
    }
    return f;
}

static void each_fix_fits_its_state(void **state)
{
    for (size_t i = 0; i < ARRAY_LEN(fixes); i++) {
        const struct store_finding *f =
            finding_of(*state, view_of_members(*state, fixes[i].endpoints), fixes[i].kind);
        const char *text =
            f != NULL ? str_printf(*state, "%s %s %s", f->title, f->detail, f->fix) : "";
        const char *commands = f != NULL ? str_join(*state, f->commands, "; ") : "no finding";
        if (strstr(text, fixes[i].words) == NULL || !str_eq(commands, fixes[i].commands)) {
            fail_msg("%s: %s\n%s", fixes[i].claim, text, commands);
        }
    }
}

static void of_two_members_with_one_name_the_lesser_is_removed(void **state)
{
    const char *const cases[][4] = {
        {"", "", "", AT_A "member remove b"},
        {"failure 1|leader 11", "leader 11", "leader 11", "ctl --endpoints b member remove a"},
        {"", "", DOWN, ""}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct store_view *view =
            view_of_members(*state, STRINGS(cases[i][0], cases[i][1], cases[i][2]));
        view->members[1].name = "a";
        ((struct store_facts *)(uintptr_t)view->facts)->is_on_host = true;
        const struct store_finding *f = finding_of(*state, view, "same-name");
        assert_string_equal(f->title, "2 members are named a");
        assert_string_equal(str_join(*state, f->commands, "; "), cases[i][3]);
        assert_null(f->next);
    }
}

static void behind_a_tunnel_the_leader_tells_which_voter_is_missing(void **state)
{
    const char *const cases[][2] = {{GROWN, "one host after the other"},
                                    {GROWN CONTACT(b, 1) CONTACT(c, 1), "one host after the other"},
                                    {GROWN CONTACT(b, 0) CONTACT(c, 1), "first mend b."}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct store_facts facts =
            *view_of_members(*state, STRINGS(NEVER_REACHED, NEVER_REACHED, NEVER_REACHED))->facts;
        struct endpoint_facts endpoints[] = {facts.endpoints[0], facts.endpoints[1],
                                             facts.endpoints[2],
                                             endpoint_of(*state, 0, cases[i][0])};
        endpoints[3].advertised = "";
        facts.endpoints = endpoints;
        facts.n_endpoints = ARRAY_LEN(endpoints);
        const struct store_view view = store_view_of(*state, &facts);
        assert_true(view.is_behind_tunnel);
        assert_non_null(strstr(finding_of(*state, &view, "no-compaction")->fix, cases[i][1]));
    }
}

static void each_member_has_its_release(void **state)
{
    const struct store_view *view = view_of_members(
        *state, STRINGS("pintle_build_info{build_id=\"1\",commit=\"c\",release=\"0.8.3\\n\"} 1",
                        DOWN "|learner 1"));
    assert_string_equal(view->members[0].release, "0.8.3\\n");
    assert_string_equal(view->members[1].release, "");
    assert_string_equal(view->members[1].role, "learner");
    assert_int_equal(view->n_voters, 1);
}

static void a_learner_that_refuses_the_login_has_its_own_fix(void **state)
{
    const struct store_view *view = view_of(*state, STRINGS("", "failure 3"));
    view->members[1].is_learner = true;
    assert_non_null(strstr(store_findings_of(*state, view)->fix, "learner"));
}

/* Both members also advertise the load balancer x, and it was given first. */
static void a_members_own_url_comes_before_a_shared_one(void **state)
{
    const struct listed_member members[] = {{10, "a", "", STRINGS("a", "x"), false},
                                            {11, "b", "", STRINGS("b", "x"), false}};
    struct endpoint_facts endpoints[] = {endpoint_of(*state, 2, "id 10"),
                                         endpoint_of(*state, 0, ""),
                                         endpoint_of(*state, 1, NEVER_REACHED)};
    endpoints[0].advertised = "x";
    endpoints[0].metrics.member_id = 11;
    const struct store_facts facts = {NOW_MS, WALL_S,  2500, endpoints,       3,
                                      1,      members, 2,    .command = "ctl"};
    const struct store_view view = store_view_of(*state, &facts);
    assert_non_null(view.members[0].metrics);
    assert_int_equal(view.members[1].reach, REACH_DOWN);
}

static void an_address_in_a_command_is_one_word(void **state)
{
    struct endpoint_facts e = endpoint_of(*state, 0, "!alarm:CORRUPT");
    e.target = "a;b\n";
    const struct store_facts facts = {
        NOW_MS, WALL_S, 2500, &e, 1, .command = "ctl", .endpoint_form = FORM_FLAG};
    const struct store_view view = store_view_of(*state, &facts);
    assert_string_equal(store_findings_of(*state, &view)->commands[1],
                        "ctl --endpoints 'a;b\\n' alarm disarm");
}

static int create_arena(void **state)
{
    *state = xarena_create(4096);
    return 0;
}

static int destroy_arena(void **state)
{
    arena_destroy((struct arena **)state);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_row_has_its_findings),
        cmocka_unit_test(a_member_that_joins_is_judged_by_the_leaders_report),
        cmocka_unit_test(spans_are_shown_with_their_gaps),
        cmocka_unit_test(a_pod_gets_the_fixes_of_the_chart),
        cmocka_unit_test(data_is_set_aside_only_on_the_strays_own_word),
        cmocka_unit_test(a_stray_among_members_of_etcd_is_stopped_by_its_own_unit),
        cmocka_unit_test(one_member_tells_that_up_has_made_the_cluster),
        cmocka_unit_test(no_host_is_told_to_join_its_own_cluster),
        cmocka_unit_test(turning_on_compaction_discards_no_recent_history),
        cmocka_unit_test(a_store_near_its_quota_gets_the_remedy_of_its_mode),
        cmocka_unit_test(each_fix_fits_its_state),
        cmocka_unit_test(of_two_members_with_one_name_the_lesser_is_removed),
        cmocka_unit_test(behind_a_tunnel_the_leader_tells_which_voter_is_missing),
        cmocka_unit_test(each_member_has_its_release),
        cmocka_unit_test(a_learner_that_refuses_the_login_has_its_own_fix),
        cmocka_unit_test(a_members_own_url_comes_before_a_shared_one),
        cmocka_unit_test(an_address_in_a_command_is_one_word),
    };
    return cmocka_run_group_tests(tests, create_arena, destroy_arena);
}
