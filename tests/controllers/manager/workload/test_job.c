/* test_job.c - Jobs and CronJobs in simulated time. */
#include "controllers/manager/workload/job.h"
#include "tests/controllers/manager/workload/fixture.h"

#define JOB "jobs/w"
#define HOUR_S INT64_C(3600)
#define DAY_S (24 * HOUR_S)
#define TEMPLATE "template: {spec: {restartPolicy: Never, containers: [{name: c, image: %s}]}}"

static void put_job(struct world *w, const char *image, const char *spec)
{
    world_put(w, "{kind: Job, metadata: {name: w}, spec: {" TEMPLATE ", %s}}", image, spec);
}

static void put_cron_job(struct world *w, const char *image, const char *spec)
{
    world_put(
        w, "{kind: CronJob, metadata: {name: w}, spec: {jobTemplate: {spec: {" TEMPLATE "}}, %s}}",
        image, spec);
}

static void the_pause_after_a_failure_doubles_up_to_ten_minutes(void **state)
{
    static const int64_t pauses_s[] = {10, 20, 40, 80, 160, 320, 600, 600};
    struct world *w = *state;
    put_job(w, "exit-1-after-5", "backoffLimit: 8");
    world_advance(w, 3);
    world_fail(w, "PUT", "jobs:status", 500, 3);
    world_advance(w, HOUR_S);
    assert_string_equal(reason_of(w, JOB, "Failed"), "BackoffLimitExceeded");
    struct objects pods = world_list(w, "pods", "");
    objects_sort_by_age(pods);
    assert_int_equal(pods.n, ARRAY_LEN(pauses_s) + 1);
    for (size_t i = 0; i < ARRAY_LEN(pauses_s); i++) {
        assert_int_equal(meta_created_us(pods.items[i + 1]) - job_pod_end_us(pods.items[i]),
                         pauses_s[i] * TIMESTAMP_SECOND);
    }
}

static void each_pod_counts_once_despite_errors_and_restarts(void **state)
{
    struct world *w = *state;
    put_job(w, "exit-0-after-1", "completions: 18, parallelism: 3");
    for (int round = 0; round < 24; round++) {
        world_fail(w, round % 2 == 0 ? "PUT" : "PATCH", round % 2 == 0 ? "jobs:status" : "pods",
                   round % 3 == 0 ? ACTION_UNANSWERED : 500, 4);
        world_advance(w, 1);
        world_restart(w, round % 5 == 0);
    }
    world_advance(w, 60);
    assert_string_equal(reason_of(w, JOB, "Complete"), "CompletionsReached");
    assert_int_equal(status_of(w, JOB, "succeeded"), 18);
    assert_int_equal(world_list(w, "pods", "").n, 18);
}

static void an_index_keeps_its_failures_when_its_pods_are_deleted(void **state)
{
    struct world *w = *state;
    put_job(w, "exit-1-after-1",
            "completionMode: Indexed, completions: 3, parallelism: 3, backoffLimitPerIndex: 2");
    world_advance(w, 5);
    world_delete(w, "pods", "");
    world_restart(w, 0);
    world_advance(w, 25);
    assert_int_equal(world_count(w, "POST", "pods"), 6);
    world_advance(w, 10);
    assert_string_equal(reason_of(w, JOB, "Failed"), "FailedIndexes");
    assert_string_equal(val_str(world_get(w, JOB), "status.failedIndexes"), "0-2");
    assert_int_equal(status_of(w, JOB, "failed"), 9);
}

static void the_deadline_restarts_after_a_suspension(void **state)
{
    struct world *w = *state;
    put_job(w, "v1", "activeDeadlineSeconds: 600");
    world_advance(w, 500);
    world_patch(w, JOB, "{spec: {suspend: true}}");
    world_advance(w, HOUR_S);
    world_patch(w, JOB, "{spec: {suspend: false}}");
    world_advance(w, 599);
    assert_int_equal(status_of(w, JOB, "active"), 1);
    world_advance(w, 2);
    assert_string_equal(reason_of(w, JOB, "Failed"), "DeadlineExceeded");
    assert_int_equal(status_of(w, JOB, "failed"), 1);
}

static void the_pods_of_a_deleted_job_lose_their_finalizer(void **state)
{
    struct world *w = *state;
    put_job(w, "v1", "activeDeadlineSeconds: 9223372036854775807");
    world_advance(w, 5);
    assert_true(job_pod_is_tracked(world_list(w, "pods", "").items[0]));
    world_delete(w, JOB, "{propagationPolicy: Background}");
    world_advance(w, 1);
    assert_false(job_pod_is_tracked(world_list(w, "pods", "").items[0]));
}

static void a_longer_ttl_counts_before_the_cache_shows_it(void **state)
{
    struct world *w = *state;
    put_job(w, "exit-0-after-1", "ttlSecondsAfterFinished: 60");
    world_advance(w, 50);
    world_hold(w, "jobs", true);
    world_patch(w, JOB, "{spec: {ttlSecondsAfterFinished: 3600}}");
    world_advance(w, 50);
    world_hold(w, "jobs", false);
    world_advance(w, 3500);
    assert_false(meta_is_deleting(world_get(w, JOB)));
    world_advance(w, 2);
    assert_true(meta_is_deleting(world_get(w, JOB)));
}

static void a_month_has_one_job_for_each_working_day(void **state)
{
    struct world *w = *state;
    put_cron_job(w, "exit-0-after-60", "schedule: '30 2 * * 1-5', timeZone: Asia/Kolkata");
    world_advance(w, 31 * DAY_S);
    assert_int_equal(world_count(w, "POST", "jobs"), 21); /* the world starts after the first */
    struct objects jobs = world_list(w, "jobs", "");
    assert_int_equal(jobs.n, 3);
    assert_string_equal(
        meta_annotation(jobs.items[2], "batch.kubernetes.io/cronjob-scheduled-timestamp"),
        "2026-01-30T02:30:00+05:30");
}

static void only_the_last_missed_time_is_made_up_within_its_deadline(void **state)
{
    struct world *w = *state;
    put_cron_job(w, "exit-0-after-1", "schedule: '0,1 * * * *', timeZone: UTC");
    world_restart(w, 10 * DAY_S + 600);
    world_advance(w, 10);
    assert_string_equal(world_column(w, "cronjobs", "", "status.lastScheduleTime"),
                        "2026-01-11T00:01:00Z");
    assert_string_not_equal(world_event(w, "TooManyMissedTimes"), "");
    world_patch(w, "cronjobs/w", "{spec: {startingDeadlineSeconds: 300}}");
    world_restart(w, DAY_S);
    world_advance(w, 10);
    assert_int_equal(world_count(w, "POST", "jobs"), 1);
}

static void overlapping_runs_follow_the_policy(void **state)
{
    static const struct {
        const char *policy;
        size_t n_created, n_present;
    } rows[] = {{"Allow", 3, 3}, {"Replace", 6, 1}, {"Forbid", 6, 1}};
    struct world *w = *state;
    put_cron_job(w, "v1", "schedule: '@hourly', timeZone: UTC");
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        world_patch(w, "cronjobs/w", "{spec: {concurrencyPolicy: %s}}", rows[i].policy);
        world_advance(w, 3 * HOUR_S);
        assert_int_equal(world_count(w, "POST", "jobs"), rows[i].n_created);
        assert_int_equal(world_list(w, "jobs", "").n, rows[i].n_present);
    }
    assert_string_equal(world_event(w, "MissingJob"), "");
    world_delete(w, "jobs", "{propagationPolicy: Background}");
    world_advance(w, 1);
    assert_string_not_equal(world_event(w, "MissingJob"), "");
    assert_int_equal(world_list(w, "jobs", "").n, 1);
}

static void index_text_is_merged_and_cut_at_the_completions(void **state)
{
    static const char *const rows[][2] = {
        {"", ""},
        {"0-1", "0,1"},
        {"5,1,2,0,1-2", "0-2,5"},
        {"7-99,100", "7-9"},
        {",-,x,3-,-3,4-2,6,99999999999999999999", "6"},
    };
    struct arena *a = world_arena(*state);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_string_equal(index_set_text(a, index_set_parse(a, rows[i][0], 10)), rows[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        WORLD_TEST(the_pause_after_a_failure_doubles_up_to_ten_minutes),
        WORLD_TEST(each_pod_counts_once_despite_errors_and_restarts),
        WORLD_TEST(an_index_keeps_its_failures_when_its_pods_are_deleted),
        WORLD_TEST(the_deadline_restarts_after_a_suspension),
        WORLD_TEST(the_pods_of_a_deleted_job_lose_their_finalizer),
        WORLD_TEST(a_longer_ttl_counts_before_the_cache_shows_it),
        WORLD_TEST(a_month_has_one_job_for_each_working_day),
        WORLD_TEST(only_the_last_missed_time_is_made_up_within_its_deadline),
        WORLD_TEST(overlapping_runs_follow_the_policy),
        WORLD_TEST(index_text_is_merged_and_cut_at_the_completions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
