/* janitor.c - see janitor.h. The child acts when the pipe from its parent closes. */
#include "recovery/offsite/janitor.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/files.h"

static const int stop_signals[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGPIPE, SIGALRM, SIGXCPU};

/* Global, because a signal handler has no argument. It changes only while signals are blocked. */
static struct {
    pid_t child; /* 0: none */
    int pipe;
    struct file_names paths;
    struct sigaction former[ARRAY_LEN(stop_signals)];
} janitor;

/* Returns the former mask. */
static sigset_t block_signals(void)
{
    sigset_t all, former;
    sigfillset(&all);
    ASSERT(pthread_sigmask(SIG_SETMASK, &all, &former) == 0);
    return former;
}

static void wait_for_removal(void)
{
    (void)close(janitor.pipe);
    (void)waitpid(janitor.child, NULL, 0); /* no signal interrupts it, since all are blocked */
}

static void on_stop_signal(int number)
{
    wait_for_removal();
    sigset_t only;
    sigemptyset(&only);
    sigaddset(&only, number);
    (void)signal(number, SIG_DFL);
    (void)pthread_sigmask(SIG_UNBLOCK, &only, NULL);
    (void)raise(number);
    _exit(128 + number); /* a container's first process survives its own signal */
}

static void remove_paths(void)
{
    for (size_t i = 0; i < janitor.paths.n; i++) {
        files_remove(janitor.paths.names[i]);
    }
    files_names_deinit(&janitor.paths);
}

static _Noreturn void run_child(const int ends[2])
{
    /* It must survive a SIGKILL for its parent's process group, or for its parent's name. */
    (void)setsid();
    (void)prctl(PR_SET_NAME, "janitor");
    (void)close(ends[1]);
    for (char byte; read(ends[0], &byte, 1) < 0 && errno == EINTR;) {
    }
    remove_paths();
    _exit(0);
}

static void catch_signals(void)
{
    struct sigaction caught = {.sa_handler = on_stop_signal};
    sigfillset(&caught.sa_mask);
    for (size_t i = 0; i < ARRAY_LEN(stop_signals); i++) {
        ASSERT(sigaction(stop_signals[i], NULL, &janitor.former[i]) == 0);
        if (janitor.former[i].sa_handler != SIG_IGN) { /* as under nohup */
            ASSERT(sigaction(stop_signals[i], &caught, NULL) == 0);
        }
    }
}

enum err janitor_begin(const char *const *paths, struct err_ctx *ec)
{
    ASSERT(janitor.child == 0);
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return files_fail("create", "a pipe", ec);
    }
    sigset_t mask = block_signals();
    STRINGS_EACH (path, paths) {
        files_names_add(&janitor.paths, *path);
    }
    pid_t child = fork();
    if (child == 0) {
        run_child(ends);
    }
    enum err e = OK;
    if (child < 0) {
        e = files_fail("start", "the process that removes temporary files", ec);
        file_close(ends[1]);
        remove_paths();
    } else {
        janitor.child = child;
        janitor.pipe = ends[1];
        catch_signals();
    }
    file_close(ends[0]);
    ASSERT(pthread_sigmask(SIG_SETMASK, &mask, NULL) == 0);
    return e;
}

void janitor_end(void)
{
    if (janitor.child == 0) {
        return;
    }
    sigset_t mask = block_signals();
    wait_for_removal();
    remove_paths(); /* in case someone has killed the child */
    janitor.child = 0;
    for (size_t i = 0; i < ARRAY_LEN(stop_signals); i++) {
        ASSERT(sigaction(stop_signals[i], &janitor.former[i], NULL) == 0);
    }
    ASSERT(pthread_sigmask(SIG_SETMASK, &mask, NULL) == 0);
}

bool janitor_start_thread(pthread_t *thread, void *(*run)(void *), void *arg)
{
    sigset_t mask = block_signals();
    bool has_started = pthread_create(thread, NULL, run, arg) == 0;
    ASSERT(pthread_sigmask(SIG_SETMASK, &mask, NULL) == 0);
    return has_started;
}
