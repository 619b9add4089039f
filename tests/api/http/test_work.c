/* test_work.c - work that waits for a worker is cancelled when its loop stops. */
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/http/work.h"

enum { JOBS = 10 };

struct tally {
    sem_t began, may_end;
    int n_finished, n_cancelled;
};

static void run(uv_work_t *work)
{
    struct tally *t = work->data;
    sem_post(&t->began);
    sem_wait(&t->may_end);
    sem_post(&t->may_end);
}

static void done(uv_work_t *work, int status)
{
    struct tally *t = work->data;
    t->n_finished += status == 0;
    t->n_cancelled += status == UV_ECANCELED;
}

static void only_work_that_has_begun_is_finished(void **state)
{
    (void)state;
    assert_int_equal(setenv("UV_THREADPOOL_SIZE", "1", 1), 0);
    struct tally t = {0};
    sem_init(&t.began, 0, 0);
    sem_init(&t.may_end, 0, 0);
    struct loop *loop = loop_create(0);
    uv_work_t jobs[JOBS];
    for (int i = 0; i < JOBS; i++) {
        jobs[i].data = &t;
        loop_queue_work(loop, &jobs[i], run, done);
    }
    sem_wait(&t.began);
    loop_stop(loop);
    loop_run(loop);
    sem_post(&t.may_end);
    loop_destroy(&loop);
    assert_int_equal(t.n_finished, 1);
    assert_int_equal(t.n_cancelled, JOBS - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_work_that_has_begun_is_finished)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
