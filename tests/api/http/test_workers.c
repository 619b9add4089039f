/* Costly jobs: in which order they run, which are refused, and how many threads they get. */
#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "api/http/workers.h"
#include "base/assert.h"
#include "base/mem.h"

#define JOBS_MAX 2000u
#define JOB_BYTES 100u

struct job {
    struct worker_job job;
    struct rig *rig;
    char name;
    pthread_t thread; /* that ran it */
};

struct rig {
    struct clock clock;
    _Atomic uint64_t now_ms;
    struct loop *loop;
    struct workers *workers;
    sem_t begun, released;
    struct job jobs[JOBS_MAX];
    size_t n_jobs, n_due;
    char connections[26];
    char order[JOBS_MAX + 1]; /* the names of the jobs that are done */
    size_t n_done;
};

static uint64_t now_ns(void *self)
{
    const struct rig *r = self;
    return r->now_ms * 1000000u;
}

static struct rig *rig_create(unsigned threads_max, size_t jobs_max)
{
    struct rig *r = xcalloc(1, sizeof(*r));
    r->clock = (struct clock){.monotonic_ns = now_ns, .self = r};
    r->loop = loop_create(0);
    r->workers = workers_create(&r->clock, threads_max, jobs_max * JOB_BYTES);
    assert_int_equal(sem_init(&r->begun, 0, 0), 0);
    assert_int_equal(sem_init(&r->released, 0, 0), 0);
    return r;
}

static void rig_destroy(struct rig *r)
{
    workers_stop(r->workers);
    loop_destroy(&r->loop);
    assert_int_equal(r->n_done, r->n_due);
    workers_destroy(&r->workers);
    free(r);
}

static void run_at_once(struct worker_job *job)
{
    CONTAINER_OF(job, struct job, job)->thread = pthread_self();
}

static void run_until_released(struct worker_job *job)
{
    struct rig *r = CONTAINER_OF(job, struct job, job)->rig;
    run_at_once(job);
    ASSERT(sem_post(&r->begun) == 0);
    ASSERT(sem_wait(&r->released) == 0);
}

static void note_done(struct worker_job *job)
{
    const struct job *j = CONTAINER_OF(job, struct job, job);
    j->rig->order[j->rig->n_done++] = j->name;
    if (j->rig->n_done == j->rig->n_due) {
        loop_stop(job->loop); /* within loop_destroy, the rig no longer has it */
    }
}

/* A name in either case stands for one connection. */
static struct worker_job *job_named(struct rig *r, char name)
{
    struct job *j = &r->jobs[r->n_jobs++];
    *j = (struct job){.rig = r, .name = name};
    j->job = (struct worker_job){.run = run_at_once,
                                 .done = note_done,
                                 .loop = r->loop,
                                 .connection = &r->connections[(name | ' ') - 'a'],
                                 .bytes = JOB_BYTES,
                                 .timeout_ms = UINT64_MAX};
    return &j->job;
}

static bool submit(struct rig *r, struct worker_job *job)
{
    bool is_accepted = workers_submit(r->workers, job) == OK;
    r->n_due += is_accepted;
    return is_accepted;
}

static bool withdraw(struct rig *r, struct worker_job *job)
{
    bool is_withdrawn = workers_withdraw(r->workers, job);
    r->n_due -= is_withdrawn;
    return is_withdrawn;
}

/* Keep one thread busy with a job named z. */
static struct worker_job *occupy(struct rig *r)
{
    struct worker_job *job = job_named(r, 'z');
    job->run = run_until_released;
    assert_true(submit(r, job));
    assert_int_equal(sem_wait(&r->begun), 0);
    return job;
}

static void finish_all(struct rig *r, unsigned n_occupied)
{
    for (unsigned i = 0; i < n_occupied; i++) {
        assert_int_equal(sem_post(&r->released), 0);
    }
    loop_run(r->loop);
}

/* The jobs in capitals are sequels, or have 1,000 ms. */
static const struct {
    const char *claim, *submitted;
    bool are_sequels;
    uint64_t waited_ms;
    const char *done;
} orders[] = {
    {"one connection's jobs keep their order", "aAaaA", false, 0, "zaAaaA"},
    {"connections take turns", "aaaabbc", false, 0, "zabcabaa"},
    {"a sequel goes before all lines", "aabBA", true, 0, "zBAaba"},
    {"a job with a tenth of its time keeps its place", "AaBc", false, 899, "zABca"},
    {"a job with less lets all others go first", "AaBc", false, 900, "zacAB"},
};

static void test_order(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(orders); i++) {
        struct rig *r = rig_create(1, JOBS_MAX);
        occupy(r);
        for (const char *name = orders[i].submitted; *name != '\0'; name++) {
            struct worker_job *job = job_named(r, *name);
            job->is_sequel = *name < 'a' && orders[i].are_sequels;
            job->timeout_ms = *name < 'a' ? 1000 : UINT64_MAX;
            assert_true(submit(r, job));
        }
        r->now_ms += orders[i].waited_ms;
        finish_all(r, 1);
        if (strcmp(r->order, orders[i].done) != 0) {
            fail_msg("%s: %s", orders[i].claim, r->order);
        }
        rig_destroy(r);
    }
}

static unsigned fill(struct rig *r, char name)
{
    unsigned n = 0;
    while (n < 100 && submit(r, job_named(r, name))) {
        n++;
    }
    return n;
}

static void test_a_connection_gets_half_of_what_the_others_leave(void **state)
{
    (void)state;
    struct rig *r = rig_create(1, 16);
    occupy(r);
    assert_int_equal(fill(r, 'a'), 8);
    assert_int_equal(fill(r, 'b'), 4);
    assert_int_equal(fill(r, 'c'), 2);
    assert_int_equal(fill(r, 'd'), 1);
    assert_int_equal(fill(r, 'e'), 0);
    struct worker_job *sequel = job_named(r, 'a');
    sequel->is_sequel = true;
    assert_true(submit(r, sequel));
    finish_all(r, 1);
    rig_destroy(r);
}

static void test_a_withdrawn_job_does_not_run_and_frees_its_bytes(void **state)
{
    (void)state;
    struct rig *r = rig_create(1, 4);
    struct worker_job *running = occupy(r);
    struct worker_job *waiting = job_named(r, 'A');
    assert_true(submit(r, waiting));
    assert_int_equal(fill(r, 'a'), 1);
    assert_true(withdraw(r, waiting));
    assert_false(withdraw(r, waiting));
    assert_false(withdraw(r, running));
    assert_int_equal(fill(r, 'a'), 1);
    finish_all(r, 1);
    assert_string_equal(r->order, "zaa");
    rig_destroy(r);
}

static void test_all_threads_work_at_once_and_no_more_start(void **state)
{
    (void)state;
    struct rig *r = rig_create(2, JOBS_MAX);
    occupy(r);
    occupy(r);
    assert_int_equal(fill(r, 'a'), 100);
    finish_all(r, 2);
    for (size_t i = 2; i < r->n_jobs; i++) {
        assert_true(pthread_equal(r->jobs[i].thread, r->jobs[0].thread) ||
                    pthread_equal(r->jobs[i].thread, r->jobs[1].thread));
    }
    rig_destroy(r);
}

static void submit_next(struct worker_job *job)
{
    struct rig *r = CONTAINER_OF(job, struct job, job)->rig;
    if (r->n_jobs < 50) {
        struct worker_job *next = job_named(r, 'a');
        next->done = submit_next;
        assert_true(submit(r, next));
    }
    note_done(job);
}

static void test_jobs_that_follow_each_other_share_one_thread(void **state)
{
    (void)state;
    struct rig *r = rig_create(8, JOBS_MAX);
    struct worker_job *first = job_named(r, 'a');
    first->done = submit_next;
    assert_true(submit(r, first));
    finish_all(r, 0);
    assert_int_equal(r->n_done, 50);
    for (size_t i = 1; i < r->n_jobs; i++) {
        assert_true(pthread_equal(r->jobs[i].thread, r->jobs[0].thread));
    }
    rig_destroy(r);
}

static void test_a_job_is_done_or_withdrawn_while_threads_race_for_it(void **state)
{
    (void)state;
    struct rig *r = rig_create(4, 2 * JOBS_MAX);
    for (size_t i = 0; i < JOBS_MAX; i++) {
        assert_true(submit(r, job_named(r, (char)('a' + i % 7))));
        if (i % 3 == 2) {
            (void)withdraw(r, &r->jobs[i - 1].job);
        }
    }
    finish_all(r, 0);
    rig_destroy(r);
}

static void test_a_job_that_runs_at_the_stop_is_still_done(void **state)
{
    (void)state;
    struct rig *r = rig_create(1, JOBS_MAX);
    occupy(r);
    loop_stop(r->loop);
    finish_all(r, 1);
    rig_destroy(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_order),
        cmocka_unit_test(test_a_connection_gets_half_of_what_the_others_leave),
        cmocka_unit_test(test_a_withdrawn_job_does_not_run_and_frees_its_bytes),
        cmocka_unit_test(test_all_threads_work_at_once_and_no_more_start),
        cmocka_unit_test(test_jobs_that_follow_each_other_share_one_thread),
        cmocka_unit_test(test_a_job_is_done_or_withdrawn_while_threads_race_for_it),
        cmocka_unit_test(test_a_job_that_runs_at_the_stop_is_still_done),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
