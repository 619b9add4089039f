/* test_planted.c - memory errors, made on purpose, that the strict build has to report.
 *
 * Each error runs in a process of its own. `strict_test_planted NAME` shows its report. Where memory
 * could be reused, the error first asks for more, because reuse is what hides a stale pointer.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/client/client_internal.h"
#include "api/grpc/call.h"
#include "api/kube/schema/resource.h"
#include "api/kube/storage/shared_view.h"
#include "api/task/long_work.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/slab.h"
#include "tests/api/kube/storage/model_store.h"

#define ANNOUNCEMENT "the planted error comes now\n"
#define LARGE_BYTES 300000u /* more than an arena shares, and more than an array ever moves */

/* The announcement tells the test that no earlier step has caused the report. */
_Noreturn static void read_and_exit(const void *at)
{
    (void)fputs(ANNOUNCEMENT, stderr);
    (void)printf("nothing was reported; the byte is %d\n", *(const volatile uint8_t *)at);
    (void)fflush(stdout);
    _exit(0);
}

/* Hides from the compiler where a pointer comes from. It would refuse the errors that it sees. */
static void *disguised(void *pointer)
{
    __asm__ volatile("" : "+r"(pointer));
    return pointer;
}

/* --- base --- */

static void after_free(void)
{
    void *block = xalloc(24);
    void *stale = disguised(block);
    free(block);
    read_and_exit(stale);
}

/* Returns the second of three blocks. */
static uint8_t *between_neighbours(struct arena *a, size_t size)
{
    (void)xarena_alloc(a, 16);
    uint8_t *block = xarena_alloc(a, size);
    (void)xarena_alloc(a, 16);
    return block;
}

static void past_an_arena_block_of_odd_size(void)
{
    read_and_exit(between_neighbours(xarena_create(4096), 13) + 13);
}

static void past_an_arena_block_of_round_size(void)
{
    read_and_exit(between_neighbours(xarena_create(4096), 32) + 32);
}

static void before_an_arena_block(void)
{
    read_and_exit(between_neighbours(xarena_create(4096), 32) - 1);
}

static void after_arena_reset(void)
{
    struct arena *a = xarena_create(4096);
    void *stale = between_neighbours(a, 32);
    arena_reset(a);
    read_and_exit(stale);
}

static void after_arena_reset_and_reuse(void)
{
    struct arena *a = xarena_create(4096);
    void *stale = between_neighbours(a, 32);
    arena_reset(a);
    (void)between_neighbours(a, 32);
    read_and_exit(stale);
}

static void after_arena_destroy(void)
{
    struct arena *a = xarena_create(4096);
    void *stale = between_neighbours(a, 32);
    arena_destroy(&a);
    read_and_exit(stale);
}

static void past_a_slab_block(void)
{
    struct slab slab = {0};
    read_and_exit((uint8_t *)slab_malloc(40, &slab) + 40);
}

static void after_slab_free(void)
{
    struct slab slab = {0};
    void *stale = slab_malloc(40, &slab);
    slab_free(stale, &slab);
    (void)slab_malloc(40, &slab);
    read_and_exit(stale);
}

static void add_zeros(struct bytes *b, size_t n)
{
    static const uint8_t zeros[LARGE_BYTES];
    bytes_add(b, zeros, n);
}

static void past_the_length_of_bytes(void)
{
    struct bytes b = {0};
    add_zeros(&b, 5);
    read_and_exit(b.data + b.len);
}

static void past_the_length_of_large_bytes(void)
{
    struct bytes b = {0};
    add_zeros(&b, LARGE_BYTES);
    bytes_reset(&b);
    add_zeros(&b, LARGE_BYTES / 2);
    add_zeros(&b, 5);
    read_and_exit(b.data + b.len);
}

static void after_bytes_add(void)
{
    struct bytes b = {0};
    add_zeros(&b, 5);
    const void *stale = b.data;
    add_zeros(&b, 5);
    read_and_exit(stale);
}

static void after_bytes_reset(void)
{
    struct bytes b = {0};
    add_zeros(&b, 5);
    bytes_reset(&b);
    read_and_exit(b.data);
}

static void after_bytes_reset_and_reuse(void)
{
    struct bytes b = {0};
    add_zeros(&b, 5000);
    const void *stale = b.data;
    bytes_reset(&b);
    add_zeros(&b, 5000);
    read_and_exit(stale);
}

__attribute__((noinline)) static void *address_of_a_local(void)
{
    uint8_t local[16] = {0};
    return disguised(local);
}

static void after_return(void)
{
    read_and_exit(address_of_a_local());
}

/* --- pools --- */

static void after_a_grpc_call(void)
{
    struct call_home home = {0};
    struct grpc_call *call = call_open(&home);
    const void *stale = call;
    call->closed = true;
    grpc_call_unref(&call);
    (void)call_open(&home);
    read_and_exit(stale);
}

static void after_a_call_of_the_client(void)
{
    struct client *client = xcalloc(1, sizeof(*client));
    struct exchange *stale = client_spare_take(client);
    client_spare_give(stale);
    (void)client_spare_take(client);
    read_and_exit(stale);
}

/* --- tasks --- */

struct stage {
    struct loop *loop;
    struct task_pool *pool;
};

static struct stage open_stage(void)
{
    struct loop *loop = loop_create(0);
    return (struct stage){loop, task_pool_create(loop)};
}

/* Returns when all tasks have returned. */
static void play(struct stage stage, void (*run)(struct task *task, void *arg), void *arg)
{
    task_start(stage.pool, run, arg);
    while (task_pool_count(stage.pool) > 0) {
        loop_skip(stage.loop, 1);
    }
}

static void read_argument(struct task *task, void *arg)
{
    (void)task;
    read_and_exit(arg);
}

static void publish_task(struct task *task, void *arg)
{
    *(void **)arg = task;
}

static void publish_local(struct task *task, void *arg)
{
    (void)task;
    *(void **)arg = address_of_a_local();
}

static void after_a_task(void)
{
    struct stage stage = open_stage();
    void *stale = NULL;
    play(stage, publish_task, &stale);
    play(stage, read_argument, stale);
}

static void after_return_in_a_task(void)
{
    struct stage stage = open_stage();
    void *stale = NULL;
    play(stage, publish_local, &stale);
    play(stage, read_argument, stale);
}

static void free_argument(struct task *task, void *arg)
{
    (void)task;
    free(arg);
}

static void share_and_read(struct task *task, void *pool)
{
    void *block = xcalloc(1, 24);
    task_start(pool, free_argument, block);
    task_share(task);
    read_and_exit(block);
}

static void after_task_share(void)
{
    struct stage stage = open_stage();
    play(stage, share_and_read, stage.pool);
}

/* --- views --- */

/* A view of one Namespace, which never changes. */
struct scene {
    struct store store;
    struct storage_call call;
    struct shared_views *views;
};

static void load_view(struct task *task, void *arg)
{
    struct scene *s = arg;
    struct arena *a = s->call.arena;
    struct storage_change change = {.action = STORAGE_PUT,
                                    .resource = KUBE_RESOURCE(namespaces),
                                    .namespace = "",
                                    .name = "n",
                                    .revision = STORAGE_ANY_REVISION};
    struct val *object = val_new_map(a);
    val_set_str(a, object, "metadata.name", change.name);
    change.json = storage_encode(a, change.resource, object);
    s->call.task = task;
    ASSERT(storage_commit(&s->call, &change, 1, NULL) == NULL);
    s->views =
        shared_views_create(s->call.storage, &(struct view_config){.resource = change.resource}, 1);
    ASSERT(shared_views_await(s->views, task));
}

static struct shared_views *open_view(struct stage stage)
{
    struct scene *s = xcalloc(1, sizeof(*s));
    s->store.arena = s->call.arena = xarena_create(0);
    s->store.revision = 1;
    s->call.storage = storage_create(
        &(struct storage_config){.store = &s->store, .loop = stage.loop, .tasks = stage.pool});
    play(stage, load_view, s);
    return s->views;
}

static void get_and_yield(struct task *task, void *views)
{
    const struct val *stale = view_get(shared_view(views, 0), "", "n");
    task_yield(task);
    read_and_exit(stale);
}

static void visit_and_sleep(struct task *task, void *views)
{
    VIEW_EACH (object, shared_view(views, 0), "") {
        const char *stale = val_str(object, "metadata.name");
        (void)task_sleep(task, 1);
        read_and_exit(stale);
    }
}

static void get_and_unlock(struct task *task, void *views)
{
    (void)task;
    shared_views_lock(views);
    const struct val *stale = view_get(shared_view(views, 0), "", "n");
    shared_views_unlock(views);
    read_and_exit(stale);
}

static void a_tree_after_a_suspension(void)
{
    struct stage stage = open_stage();
    play(stage, get_and_yield, open_view(stage));
}

static void a_visited_string_after_a_suspension(void)
{
    struct stage stage = open_stage();
    play(stage, visit_and_sleep, open_view(stage));
}

static void a_tree_of_another_loop_after_the_unlock(void)
{
    play(open_stage(), get_and_unlock, open_view(open_stage()));
}

/* --- the test --- */

struct planted {
    const char *name;
    void (*commit)(void);
    const char *report; /* the sanitizer's name for the error */
};

#define NAMED(function) #function, function

static const struct planted errors[] = {
    {NAMED(after_free), "heap-use-after-free"},
    {NAMED(past_an_arena_block_of_odd_size), "use-after-poison"},
    {NAMED(past_an_arena_block_of_round_size), "use-after-poison"},
    {NAMED(before_an_arena_block), "use-after-poison"},
    {NAMED(after_arena_reset), "heap-use-after-free"},
    {NAMED(after_arena_reset_and_reuse), "heap-use-after-free"},
    {NAMED(after_arena_destroy), "heap-use-after-free"},
    {NAMED(past_a_slab_block), "heap-buffer-overflow"},
    {NAMED(after_slab_free), "heap-use-after-free"},
    {NAMED(past_the_length_of_bytes), "use-after-poison"},
    {NAMED(past_the_length_of_large_bytes), "use-after-poison"},
    {NAMED(after_bytes_add), "heap-use-after-free"},
    {NAMED(after_bytes_reset), "use-after-poison"},
    {NAMED(after_bytes_reset_and_reuse), "heap-use-after-free"},
    {NAMED(after_return), "stack-use-after-return"},
    {NAMED(after_a_grpc_call), "heap-use-after-free"},
    {NAMED(after_a_call_of_the_client), "heap-use-after-free"},
    {NAMED(after_a_task), "heap-use-after-free"},
    {NAMED(after_return_in_a_task), "stack-use-after-return"},
    {NAMED(after_task_share), "heap-use-after-free"},
    {NAMED(a_tree_after_a_suspension), "heap-use-after-free"},
    {NAMED(a_visited_string_after_a_suspension), "heap-use-after-free"},
    {NAMED(a_tree_of_another_loop_after_the_unlock), "heap-use-after-free"},
};

static void is_reported(void **state)
{
    const struct planted *error = *state;
    /* The runner fails a test that leaves a report in its folder, so this one goes to the pipe. */
    char *command = xasprintf("ASAN_OPTIONS=$ASAN_OPTIONS:log_path=stderr:symbolize=0 "
                              "/proc/%d/exe %s 2>&1",
                              (int)getpid(), error->name);
    FILE *child = popen(command, "r"); /* NOLINT(cert-env33-c): the command is our own */
    free(command);
    assert_non_null(child);
    char output[32768] = "";
    (void)fread(output, 1, sizeof(output) - 1, child);
    int status = pclose(child);
    char expected[64];
    (void)snprintf(expected, sizeof(expected), "ERROR: AddressSanitizer: %s ", error->report);
    if (status == 0 || !str_starts(output, ANNOUNCEMENT) || strstr(output, expected) == NULL) {
        fail_msg("expected a report of %s, but the output is:\n%s", error->report, output);
    }
}

int main(int argc, char **argv)
{
    struct CMUnitTest tests[ARRAY_LEN(errors)];
    for (size_t i = 0; i < ARRAY_LEN(errors); i++) {
        if (argc > 1 && str_eq(argv[1], errors[i].name)) {
            errors[i].commit();
        }
        tests[i] = (struct CMUnitTest){
            .name = errors[i].name, .test_func = is_reported, .initial_state = (void *)&errors[i]};
    }
    return argc > 1 ? EXIT_FAILURE : cmocka_run_group_tests(tests, NULL, NULL);
}
