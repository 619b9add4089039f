/* offload.c - blocking work beside the loop.
 *
 * Each job has a thread of its own, so a file server that hangs holds up only the pods that use it.
 * A task waits for its job, which bounds the threads.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "controllers/kubelet/host/files.h"

#define PROGRAM_MS_MAX 180000 /* then the program is killed */
#define OUTPUT_BYTES_MAX 1024

struct job {
    struct loop_item item;
    struct loop *loop;
    struct task *task;
    void (*work)(void *arg);
    void *arg;
    bool done;
};

struct path_job {
    host_path_fn *work;
    struct arena *arena;
    const char *path, *fault;
};

struct program_job {
    struct arena *arena;
    const char *const *words;
    const char *fault;
};

static void on_done(struct loop *loop, struct loop_item *item)
{
    (void)loop;
    struct job *job = CONTAINER_OF(item, struct job, item);
    job->done = true;
    task_wake(job->task);
}

static void *run_job(void *arg)
{
    struct job *job = arg;
    job->work(job->arg);
    loop_post(job->loop, &job->item);
    return NULL;
}

void host_offload(struct task *task, void (*work)(void *arg), void *arg)
{
    struct job job = {
        .item.run = on_done, .loop = task_loop(task), .task = task, .work = work, .arg = arg};
    pthread_t thread;
    if (pthread_create(&thread, NULL, run_job, &job) != 0) {
        work(arg); /* a node that is out of processes still has to evict */
        return;
    }
    task_await(task, &job.done);
    ASSERT(pthread_join(thread, NULL) == 0);
}

static void run_path_job(void *arg)
{
    struct path_job *job = arg;
    job->fault = job->work(job->arena, job->path);
}

const char *host_aside(struct task *task, struct arena *a, host_path_fn *work, const char *path)
{
    struct path_job job = {.work = work, .arena = a, .path = path};
    host_offload(task, run_path_job, &job);
    return job.fault;
}

const char *host_remove_tree_aside(struct task *task, struct arena *a, const char *path)
{
    return host_aside(task, a, host_remove_tree, path);
}

/* Returns a negative number with errno set on failure. */
static pid_t spawn(const char *const *words, int output)
{
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&actions, output, STDERR_FILENO);
    pid_t pid = -1;
    int error = posix_spawnp(&pid, words[0], &actions, NULL, (char *const *)words, environ);
    posix_spawn_file_actions_destroy(&actions);
    errno = error;
    return error == 0 ? pid : -1;
}

static bool succeeds(pid_t pid)
{
    struct pollfd ended = {.fd = (int)syscall(SYS_pidfd_open, pid, 0), .events = POLLIN};
    if (ended.fd >= 0 && TEMP_FAILURE_RETRY(poll(&ended, 1, PROGRAM_MS_MAX)) == 0) {
        (void)kill(pid, SIGKILL); /* it may have just ended */
    }
    host_close(ended.fd);
    int status = 0;
    return TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) == pid && status == 0;
}

static void run_program(void *arg)
{
    struct program_job *job = arg;
    int output = memfd_create("output", MFD_CLOEXEC);
    pid_t pid = output >= 0 ? spawn(job->words, output) : -1;
    if (pid < 0) {
        job->fault = host_fault(job->arena, "run", job->words[0]);
    } else if (!succeeds(pid)) {
        char text[OUTPUT_BYTES_MAX + 1] = "";
        bool spoke = pread(output, text, OUTPUT_BYTES_MAX, 0) > 0;
        job->fault = str_printf(job->arena, "%s failed: %s", job->words[0],
                                spoke ? str_trim(job->arena, text) : "no output");
    }
    host_close(output);
}

const char *host_run(struct task *task, struct arena *a, const char *const *words)
{
    struct program_job job = {.arena = a, .words = words};
    host_offload(task, run_program, &job);
    return job.fault;
}
