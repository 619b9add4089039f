/* restart.c - execve of the running program.
 *
 * One environment variable carries the state: "<process id> <restarts in a row> <enum err>
 * <reason>". A child process inherits it, and ignores it because the process id differs.
 */
#include "tools/pintle/heal/restart.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/back_off.h"
#include "base/input_file.h"
#include "base/log_queue.h"
#include "base/pulse_page.h"

#define VARIABLE "PINTLE_RESTARTED"
#define FIRST_OWN_DESCRIPTOR 3u

static sigset_t stop_signals(void)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    return set;
}

static unsigned wait_ms_of(unsigned in_a_row)
{
    return (unsigned)back_off_after(in_a_row > 0 ? in_a_row : 1, RESTART_WAIT_MIN_MS,
                                    RESTART_WAIT_MAX_MS);
}

/* Waits for SIGTERM or SIGINT for at most `wait_ms`, and returns the signal or 0. restart_in_place
 * has blocked both before execve, so they stay pending. Otherwise the kernel would discard them in
 * a container's first process, which has no handlers yet. */
static int wait_for_signal(unsigned wait_ms)
{
    const sigset_t set = stop_signals();
    const struct timespec wait = {wait_ms / 1000, (long)(wait_ms % 1000) * 1000000};
    int number = sigtimedwait(&set, NULL, &wait);
    (void)pthread_sigmask(SIG_UNBLOCK, &set, NULL);
    return number > 0 ? number : 0;
}

/* Reads at most `room` bytes of the process's arguments into `out`, or only counts them if `out` is
 * NULL. Returns their size, or 0. They come from /proc, because a program that embeds the server
 * has other arguments than it passes to server_main. */
static size_t read_arguments(char *out, size_t room)
{
    int fd = open("/proc/self/cmdline", O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return 0;
    }
    char chunk[1024];
    size_t size = 0;
    ssize_t n_read = 0;
    while ((n_read = read(fd, chunk, sizeof(chunk))) > 0 && (size_t)n_read <= room - size) {
        if (out != NULL) {
            memcpy(out + size, chunk, (size_t)n_read);
        }
        size += (size_t)n_read;
    }
    (void)close(fd);
    return n_read == 0 ? size : 0;
}

/* The arguments and the environment for execve. They are built in memory from mmap, because a crash
 * may have broken the heap or left the allocator locked. */
struct command {
    char **arguments; /* the start of the mapping; NULL: none */
    char **environment;
    size_t mapped_bytes;
};

static bool command_init(struct command *c, char *state)
{
    size_t text_bytes = read_arguments(NULL, SIZE_MAX);
    size_t n_variables = 0;
    while (environ[n_variables] != NULL) {
        n_variables++;
    }
    /* There are at most as many arguments as bytes of text. The mapping is zeroed, which terminates
     * both lists and the text. */
    size_t n_pointers = text_bytes + 1 + n_variables + 2;
    *c = (struct command){.mapped_bytes = n_pointers * sizeof(char *) + text_bytes + 1};
    void *memory =
        mmap(NULL, c->mapped_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) {
        return false;
    }
    c->arguments = memory;
    c->environment = c->arguments + text_bytes + 1;
    char *text = (char *)(c->arguments + n_pointers);
    text_bytes = read_arguments(text, text_bytes);
    for (size_t at = 0, n = 0; at < text_bytes; at += strlen(text + at) + 1) {
        c->arguments[n++] = text + at;
    }
    c->environment[0] = state;
    for (size_t i = 0, n = 1; i < n_variables; i++) {
        if (strncmp(environ[i], VARIABLE "=", strlen(VARIABLE "=")) != 0) {
            c->environment[n++] = environ[i];
        }
    }
    return text_bytes > 0;
}

static void command_deinit(struct command *c)
{
    if (c->arguments != NULL) {
        (void)munmap(c->arguments, c->mapped_bytes);
    }
}

static void wait_for_exec(int number)
{
    (void)number;
    for (;;) {
        (void)pause();
    }
}

/* Keeps other threads from aborting the process during execve. While execve runs, pthread_create
 * fails in every thread that shares the caller's file system context, and such a thread would
 * abort. Unsharing that context prevents it. A container may forbid unshare, so a thread that does
 * abort is also made to wait until execve ends it. */
static void protect_from_other_threads(void)
{
    (void)unshare(CLONE_FS);
    (void)signal(SIGABRT, wait_for_exec);
}

int restart_resume(struct restart *r, struct repairs *repairs)
{
    *r = (struct restart){.reason = "", .began_ms = clock_now_ms(clock_real())};
    (void)prctl(PR_GET_PDEATHSIG, &r->orphan_signal);
    char *state = getenv(VARIABLE);
    if (state == NULL || strtol(state, &state, 10) != getpid()) {
        return 0;
    }
    r->in_a_row = (unsigned)strtoul(state, &state, 10);
    r->cause = (enum err)strtol(state, &state, 10);
    r->reason = state + strspn(state, " ");
    /* execve of /proc/self/exe has named the process "exe". */
    (void)prctl(PR_SET_NAME, program_invocation_short_name);
    unsigned wait_ms = wait_ms_of(r->in_a_row);
    repair_step(repairs, REPAIR_RESTART, "restart", "restart %u from disk in %u ms after: %s",
                r->in_a_row, wait_ms, r->reason);
    return wait_for_signal(wait_ms);
}

void restart_in_place(const struct restart *r, enum err cause, const char *reason)
{
    bool calm = clock_now_ms(clock_real()) - r->began_ms >= RESTART_CALM_MS;
    char state[REPAIR_TEXT_BYTES];
    (void)snprintf(state, sizeof(state), VARIABLE "=%d %u %d %s", (int)getpid(),
                   calm ? 1 : r->in_a_row + 1, (int)cause, reason);
    log_queue_flush_all();
    struct command command;
    if (command_init(&command, state)) {
        const sigset_t set = stop_signals();
        (void)pthread_sigmask(SIG_SETMASK, &set, NULL);
        (void)prctl(PR_SET_PDEATHSIG, r->orphan_signal);
        protect_from_other_threads();
        /* LMDB opens its data file without O_CLOEXEC. */
        (void)close_range(FIRST_OWN_DESCRIPTOR, ~0u, CLOSE_RANGE_CLOEXEC);
        input_file_keep_for_exec();
        pulse_page_keep_for_exec();
        (void)execve("/proc/self/exe", command.arguments, command.environment);
    }
    command_deinit(&command);
}
