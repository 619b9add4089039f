/* wait.c - calls that suspend a task. */
#include "api/fetch/fetch.h"
#include "base/assert.h"

struct wait {
    struct task *task;
    struct arena *arena;
    struct fetch_call *call; /* NULL once it has ended */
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

static void wake(struct wait *wait, const struct fetch_result *result)
{
    wait->result = *result;
    wait->result.error = (const char *)keep(wait->arena, slice_str(result->error)).data;
    wait->result.fields = keep(wait->arena, result->fields);
    wait->result.body = keep(wait->arena, result->body);
    wait->done = true;
    task_wake(wait->task);
}

static void on_done(void *arg, const struct fetch_result *result)
{
    struct wait *wait = arg;
    wait->call = NULL;
    wake(wait, result);
}

static void on_head(void *arg, int status, struct slice fields)
{
    struct wait *wait = arg;
    fetch_pause(wait->call, true);
    wake(wait, &(struct fetch_result){.error = "", .status = status, .fields = fields});
}

/* Its presence makes the call a stream. The pause keeps it from being called. */
static void on_data(void *arg, struct slice piece)
{
    (void)arg;
    (void)piece;
    UNREACHABLE();
}

static const struct fetch_callbacks until_end = {.done = on_done};
static const struct fetch_callbacks until_head = {
    .head = on_head, .data = on_data, .done = on_done};

struct fetch_result fetch_wait(struct task *task, struct fetch_client *client,
                               const struct fetch_request *request, struct arena *a)
{
    struct wait wait = {.task = task, .arena = a};
    wait.call = fetch_start(client, request, &until_end, &wait);
    task_await(task, &wait.done);
    return wait.result;
}

struct fetch_call *fetch_wait_head(struct task *task, struct fetch_client *client,
                                   const struct fetch_request *request, struct arena *a,
                                   struct fetch_result *out)
{
    struct wait wait = {.task = task, .arena = a};
    wait.call = fetch_start(client, request, &until_head, &wait);
    task_await(task, &wait.done);
    *out = wait.result;
    return wait.call;
}

struct fetch_result fetch_wait_body(struct task *task, struct fetch_call **call,
                                    uint64_t timeout_ms, struct arena *a)
{
    struct wait wait = {.task = task, .arena = a, .call = *call};
    *call = NULL;
    fetch_follow(wait.call, &until_end, &wait);
    if (!task_await_for(task, &wait.done, timeout_ms)) {
        fetch_cancel(&wait.call);
        return (struct fetch_result){
            .err = ERR_DEADLINE, .error = "context deadline exceeded", .body = slice_str("")};
    }
    return wait.result;
}
