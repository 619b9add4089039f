/* cold.c - see cold.h. */
#include "api/etcd/cold.h"

#include <stdlib.h>

#include "api/http/work.h"
#include "base/mem.h"

struct job {
    uv_work_t work;
    struct grpc_call *call; /* ref */
    enum err (*run)(void *arg);
    void (*done)(void *arg, enum err e);
    void *arg;
    enum err err;
};

static void run_job(uv_work_t *work)
{
    struct job *job = CONTAINER_OF(work, struct job, work);
    job->err = job->run(job->arg);
}

static void end_job(uv_work_t *work, int status)
{
    struct job *job = CONTAINER_OF(work, struct job, work);
    job->done(job->arg, status == 0 ? job->err : ERR_STOPPED);
    grpc_call_unref(&job->call);
    free(job);
}

void cold_work(struct grpc_call *c, enum err (*run)(void *arg), void (*done)(void *arg, enum err e),
               void *arg)
{
    struct job *job = xalloc(sizeof(*job));
    *job = (struct job){.call = grpc_call_ref(c), .run = run, .done = done, .arg = arg};
    loop_queue_work(grpc_call_loop(c), &job->work, run_job, end_job);
}
