/* test_announce.c - the log lines and metrics that operators' scripts and alert rules rely on. */
#include "tests/raft/member/rig.h"

static void elections_are_told_in_the_words_of_etcd(void **state)
{
    struct rig *r = rig_create(state, 3);
    rig_open(r);
    rig_elect(r);
    assert_logged(r, "a1 is starting a new election at term 1,logger:raft,local-member-id:a1");
    assert_logged(r, "a1 became pre-candidate at term 1");
    assert_logged(r, "a1 became candidate at term 2");
    assert_logged(r, "a1 became leader at term 2");
    assert_logged(r, "raft.node: a1 elected leader a1 at term 2");
    rig_follow(r, 1);
    assert_logged(r, "raft.node: a1 changed leader from a1 to b2 at term 3");
    raft_forget_leader(r->m->raft);
    rig_settle(r);
    assert_logged(r, "raft.node: a1 lost leader b2 at term 3");
    assert_logged(r, "a1 became follower at term 3");
    rig_follow(r, 2);
    assert_logged(r, "a1 became follower at term 4");
    rig_deliver(r, rig_message(r, 2, RAFT_MSG_TIMEOUT_NOW, 0));
    assert_logged(r, "a1 is starting a new election at term 4");
    assert_int_equal(rig_logged(r, "is starting a new election"), 2);
    assert_int_equal(rig_logged(r, "raft.node:"), 5);
    assert_int_equal(r->calls.n_leader_changed, 5);
    assert_int_equal(rig_metric(r, "etcd_server_leader_changes_seen_total"), 3);
}

static void changes_of_membership_are_told_once_they_are_applied(void **state)
{
    static const struct {
        enum member_change_kind kind;
        const char *line, *configuration;
    } rows[] = {
        {MEMBER_ADD_LEARNER,
         "added "
         "member,cluster-id:c1,local-member-id:a1,added-peer-id:d4,added-peer-peer-urls:[http://"
         "d:1,http://d:2],added-peer-is-learner:true}",
         "a1 switched to configuration voters=(161 178) learners=(212),logger:raft}"},
        {MEMBER_UPDATE,
         "updated-remote-peer-id:d4,updated-remote-peer-urls:[http://d:1,http://d:2]}",
         "voters=(161 178) learners=(212),"},
        {MEMBER_PROMOTE, "promoted-member-id:d4}", "voters=(161 178 212),"},
        {MEMBER_REMOVE, "removed-remote-peer-id:d4}", "voters=(161 178),"},
    };
    struct rig *r = rig_leader(state, 2);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_answer(rig_change(r, rows[i].kind, 3), OK);
        assert_logged(r, rows[i].line);
        assert_logged(r, rows[i].configuration);
        assert_int_equal(rig_logged(r, "msg:"), 2);
        assert_int_equal(r->calls.n_members_changed, 1);
        rig_run(r, TICK);
        rig_forget(r);
    }
    assert_answer(rig_change(r, MEMBER_ADD, 1), ERR_MEMBER_EXISTS);
    assert_logged(r, "refused configuration change");
    assert_logged(r, err_text(ERR_MEMBER_EXISTS));
    assert_logged(r, "msg:");
    assert_int_equal(r->calls.n_members_changed, 0);
    assert_answer(rig_change(r, MEMBER_UPDATE, 0), OK);
    assert_logged(r, "updated-remote-peer-id:a1");
    assert_answer(rig_change(r, MEMBER_ADD, 2), OK);
    assert_logged(
        r, "added-peer-id:c3,added-peer-peer-urls:[http://c:1],added-peer-is-learner:false}");
}

static void users_and_roles_are_audited_without_passwords(void **state)
{
    static const struct {
        struct request request;
        const char *line;
    } rows[] = {
        {{1100, .texts = {"root", "secret", "\10\1"}}, "added a user,user-name:root}"},
        {{1200, .texts = {"root"}}, "created a role,role-name:root}"},
        {{1200, .texts = {"r"}}, "created a role,role-name:r}"},
        {{1104, .texts = {"root", "root"}}, "to a user,user-name:root,added-role-name:root}"},
        {{1104, .texts = {"root", "r"}}, "to a user,user-name:root,added-role-name:r}"},
        {{1103, .texts = {"root", "secret"}}, "changed a password of a user,user-name:root}"},
        {{1203, .texts = {"r", "\22\1k"}}, "granted/updated a permission to a user,user-name:r}"},
        {{1204, .texts = {"r", "k"}}, "revoked a permission on range,role-name:r,key:k}"},
        {{.field = 1000}, "enabled authentication}"},
        {{.field = 1011}, "disabled authentication}"},
        {{1105, .texts = {"root", "r"}}, "from a user,user-name:root,revoked-role-name:r}"},
        {{1201, .texts = {"r"}}, "deleted a role,role-name:r}"},
        {{1101, .texts = {"root"}}, "deleted a user,user-name:root}"},
    };
    struct rig *r = rig_leader(state, 1);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_answer(rig_request(r, rows[i].request), OK);
        assert_logged(r, rows[i].line);
        assert_int_equal(rig_logged(r, "msg:"), i + 1);
    }
    rig_request(r, rows[ARRAY_LEN(rows) - 1].request); /* it fails this time */
    assert_logged(r, "deleted a user");
    assert_int_equal(rig_logged(r, "secret"), 0);
}

static void alarms_come_with_a_next_step_and_reminders(void **state)
{
    struct rig *r = rig_create(state, 1);
    r->f.quota_bytes = 1000000;
    r->sizes.file_bytes = 999999;
    rig_open(r);
    rig_alarm(r, ALARM_RAISE, 1, ALARM_NOSPACE);
    assert_logged(r, "alarm raised,alarm:NOSPACE,from:1,next-step:once every member has room");
    r->sizes.file_bytes++;
    rig_flush(r);
    rig_alarm(r, ALARM_RAISE, 2, ALARM_NOSPACE);
    assert_logged(r, "alarm raised,alarm:NOSPACE,from:2,next-step:run `pintlectl compaction");
    member_raise_corrupt(r->m, 3);
    rig_settle(r);
    assert_logged(r, "alarm raised,alarm:CORRUPT,from:3,next-step:compare");
    rig_alarm(r, ALARM_RAISE, 4, 0);
    assert_int_equal(rig_logged(r, "alarm raised"), 3);

    rig_jump(r, 599000);
    assert_after(r, 1000, rig_logged(r, "an alarm is still active") > 0);
    assert_logged(
        r, "`alarm disarm`,alarm:NOSPACE,current-db-size-bytes:1000000,quota-size-bytes:1000000");
    assert_logged(r, "`alarm disarm`,alarm:CORRUPT");
    rig_alarm(r, ALARM_DISARM, 1, ALARM_NOSPACE);
    rig_alarm(r, ALARM_DISARM, 2, ALARM_NOSPACE);
    rig_alarm(r, 0, 5, ALARM_NOSPACE); /* only a question */
    assert_logged(r, "alarm disarmed");
    assert_logged(r, "alarm disarmed,alarm:NOSPACE,from:2}");
}

static void a_start_describes_the_store_and_warns_until_there_is_a_quorum(void **state)
{
    static const struct {
        int64_t quota;
        const char *line;
    } rows[] = {
        {INT64_MAX, "disabled backend quota}"},
        {INT64_C(2) << 30, "enabled backend quota with default value,"},
        {1000000, "enabled backend quota,quota-size-bytes:1000000"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_leader(state, 3);
        rig_put(r, 1);
        rig_publish(r, 2);
        if (i > 0) {
            rig_propose(r, (struct proposal){PROPOSE_COMPACT, .number = 1});
        }
        rig_flush(r);
        rig_close(r);
        r->f.quota_bytes = rows[i].quota;
        rig_open(r);
        for (unsigned n = 1; n <= 2; n++) {
            assert_after(r, REQUEST_TIMEOUT,
                         rig_logged(r, "through raft,local-member-id:a1,publish-timeout:7s") == n);
        }
        assert_logged(r, rows[i].line);
        assert_logged(r, "kvstore restored,current-rev:2}");
        assert_logged(
            r, "recovered-remote-peer-id:a1,recovered-remote-peer-urls:[http://127.0.0.1:2380]}");
        assert_int_equal(rig_logged(r, "recovered/added member from store"), 2);
        assert_int_equal(rig_logged(r, "restored last compact revision"), i > 0);
        rig_elect(r);
        rig_run(r, REQUEST_TIMEOUT);
        assert_int_equal(rig_logged(r, "failed to publish"), 2);
    }
}

static void requests_are_counted_by_kind_and_result(void **state)
{
    static const struct {
        const char *series;
        int64_t before, after;
    } rows[] = {
        {"etcd_server_apply_duration_seconds_count{op=Put,success=true,version=v3}", 0, 2},
        {"etcd_server_apply_duration_seconds_sum{op=Put,success=true,version=v3}", 0, 0},
        {"etcd_server_apply_duration_seconds_count{op=Put,success=false,version=v3}", -1, 1},
        {"etcd_server_apply_duration_seconds_count{op=Range,success=true,version=v3}", -1, 1},
        {"etcd_server_apply_duration_seconds_count{op=Compaction,success=true,version=v3}", -1, 2},
        {"etcd_server_apply_duration_seconds_count{op=unknown,success=true,version=v3}", -1, -1},
        {"etcd_server_request_duration_seconds_count{success=true,type=Put}", 0, 2},
        {"etcd_server_request_duration_seconds_sum{success=true,type=Put}", 0, 2},
        {"etcd_server_request_duration_seconds_count{success=false,type=Put}", -1, 1},
        {"etcd_server_request_duration_seconds_count{success=true,type=unknown}", -1, -1},
        {"etcd_server_request_duration_seconds_count{success=true,type=ClusterVersionSet}", 1, 1},
        {"etcd_server_proposals_pending", 0, 0},
        {"etcd_server_slow_apply_total", 0, 0},
    };
    struct rig *r = rig_leader(state, 1);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(rig_metric(r, rows[i].series), rows[i].before);
    }
    r->log_hangs = true;
    rig_put(r, 1);
    assert_int_equal(rig_metric(r, "etcd_server_proposals_pending"), 1);
    rig_run(r, 2000);
    r->log_hangs = false;
    rig_put(r, 1);
    rig_read(r);
    rig_request(r, (struct request){3, .texts = {"k"}});
    assert_answer(rig_propose(r, (struct proposal){.key = "k", .number = 9}), ERR_LEASE_NOT_FOUND);
    rig_propose(r, (struct proposal){PROPOSE_COMPACT, .number = 2});
    assert_answer(rig_propose(r, (struct proposal){PROPOSE_COMPACT, .number = 2}), ERR_COMPACTED);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(rig_metric(r, rows[i].series), rows[i].after);
    }
    assert_logged(r, "failed to apply request,took:0s,request:header:");
    assert_logged(r, ",response:,error:");
    assert_int_equal(measure_kind(slice_str("\377")), 0);
    assert_int_equal(measure_kind(slice_str("\10\1")), 0);
}

static void an_entry_that_takes_longer_than_the_limit_is_reported(void **state)
{
    struct rig *r = rig_leader(state, 1);
    struct raft_entry entry = {.data = proposal_encode(&(struct proposal){.key = "k"}, 1)};
    struct apply_result result = {0};
    measure_apply(r->m, &entry, &result, 5000);
    r->m->cfg.slow_apply_ns = 100;
    measure_apply(r->m, &entry, &result, 100);
    measure_apply(r->m, &entry, &result, 101);
    assert_logged(
        r,
        "apply request took too long,took:101ns,expected-duration:100ns,prefix:,request:header:");
    assert_logged(r, ",response:size:0}");
    result.body = buf_copy(slice_str("abc"));
    measure_apply(r->m, &entry, &result, 200);
    assert_logged(r, ",response:size:3}");
    result.err = ERR_NO_SPACE;
    measure_apply(r->m, &entry, &result, 200);
    assert_int_equal(rig_logged(r, ",response:,error:"), 2);
    assert_int_equal(rig_metric(r, "etcd_server_slow_apply_total"), 3);
    buf_unref(&result.body);
    buf_unref(&entry.data);
}

static enum err shrink(struct backend *b, size_t step_bytes, struct copy_goal goal, bool *done,
                       struct err_ctx *ec)
{
    (void)step_bytes;
    (void)goal;
    *done = true;
    struct rig *r = CONTAINER_OF(b, struct rig, f.store.base);
    if (r->sizes.file_bytes == 300) {
        return err_set(ec, ERR_NO_DISK, "no room for the copy");
    }
    r->sizes = (struct backend_stats){.file_bytes = 300, .in_use_bytes = 200};
    fixture_advance(&r->f, 5);
    return OK;
}

static void compaction_and_defragmentation_say_what_they_did(void **state)
{
    struct rig *r = rig_leader(state, 1);
    ((struct backend_ops *)(uintptr_t)r->f.store.base.ops)->defrag_step = shrink;
    r->sizes = (struct backend_stats){.file_bytes = 900, .in_use_bytes = 250};
    rig_put(r, 1);
    rig_put(r, 1);
    rig_propose(r, (struct proposal){PROPOSE_COMPACT, .number = 3});
    rig_alarm(r, ALARM_RAISE, 1, ALARM_NOSPACE);
    rig_flush(r);
    assert_logged(
        r, "finished scheduled compaction,compact-revision:3,took:0s,number-of-keys-compacted:1,");
    assert_logged(r, "storing new hash");
    measure_compacted(r->m, &(struct compaction_report){.is_merged = true});
    assert_logged(r, "previous compaction was interrupted");

    for (unsigned n = 1; n <= 2; n++) {
        struct ask *a = rig_ask(r, (struct member_op){.kind = MEMBER_DEFRAG});
        rig_serve(r);
        assert_answer(a, n == 1 ? OK : ERR_NO_DISK);
        assert_int_equal(rig_logged(r, "starting defragment}"), n);
        assert_int_equal(rig_logged(r, "failed to defragment the store"), n - 1);
        assert_logged(r, "defragmenting,current-db-size-bytes:900");
        assert_logged(r, "directory,current-db-size-bytes-diff:-600,current-db-size-bytes:300");
        assert_logged(r, "current-db-size-in-use-bytes-diff:-50,");
        assert_logged(r, "took:5ms}");
        assert_logged(r, "finished defragment}");
        assert_logged(r, "an alarm is still active");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(elections_are_told_in_the_words_of_etcd),
        RIG_TEST(changes_of_membership_are_told_once_they_are_applied),
        RIG_TEST(users_and_roles_are_audited_without_passwords),
        RIG_TEST(alarms_come_with_a_next_step_and_reminders),
        RIG_TEST(a_start_describes_the_store_and_warns_until_there_is_a_quorum),
        RIG_TEST(requests_are_counted_by_kind_and_result),
        RIG_TEST(an_entry_that_takes_longer_than_the_limit_is_reported),
        RIG_TEST(compaction_and_defragmentation_say_what_they_did),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
