/* wait.c - calls that suspend a task. */
#include "api/fetch/fetch.h"
#include "base/assert.h"

struct wait {
    struct task *task;
    struct arena *arena;
    struct fetch_result result;
    bool done;
};

static struct slice keep(struct arena *a, struct slice data)
{
    uint8_t *copy = arena_alloc(a, data.len + 1);
    ASSERT(copy != NULL);
    if (data.len > 0) {
        memcpy(copy, data.data, data.len);
    }
    copy[data.len] = '\0';
    return slice_of(copy, data.len);
}

static void on_done(void *arg, const struct fetch_result *result)
{
    struct wait *wait = arg;
    wait->result = *result;
    wait->result.error = (const char *)keep(wait->arena, slice_str(result->error)).data;
    wait->result.fields = keep(wait->arena, result->fields);
    wait->result.body = keep(wait->arena, result->body);
    wait->done = true;
    task_wake(wait->task);
}

struct fetch_result fetch_wait(struct task *task, struct fetch_client *client,
                               const struct fetch_request *request, struct arena *a)
{
    static const struct fetch_callbacks callbacks = {.done = on_done};
    struct wait wait = {.task = task, .arena = a};
    (void)fetch_start(client, request, &callbacks, &wait);
    task_await(task, &wait.done);
    return wait.result;
}
