/* test_log_queue.c - loggers with writer threads, on pipes that are read late, slowly or never. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log_queue.h"
#include "base/mem.h"

#define PATIENCE_MS 60000
#define FEW_LINES 200u    /* more than a small pipe takes */
#define MANY_LINES 20000u /* more than a queue takes */
#define N_THREADS 4u

struct pipe {
    int reading, writing;
    char path[32];
};

static struct pipe small_pipe(void)
{
    int ends[2];
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    assert_true(fcntl(ends[1], F_SETPIPE_SZ, 4096) > 0);
    struct pipe p = {.reading = ends[0], .writing = ends[1]};
    (void)snprintf(p.path, sizeof(p.path), "/proc/self/fd/%d", p.writing);
    return p;
}

static void close_pipe(const struct pipe *p)
{
    (void)close(p->reading);
    (void)close(p->writing);
}

static struct logger *started(const char *const *outputs, const struct log_rotation *rotation)
{
    struct logger *l = NULL;
    struct err_ctx ec;
    ASSERT(log_open(outputs, rotation, LOG_INFO, LOG_JSON, clock_real(), &l, &ec) == OK);
    log_start_writers(l);
    return l;
}

/* Past the sampling. */
static void say(struct logger *l, const char *key, unsigned from, unsigned to)
{
    for (unsigned i = from; i < to; i++) {
        log_write(l, LOG_INFO, __FILE__, 1, "a line", &(struct log_field)F_UINT(key, i), 1);
    }
}

/* The text up to the line that contains `last`, or for NULL up to the end. */
static char *read_through(int fd, const char *last)
{
    struct bytes text = {0};
    size_t line_at = 0;
    for (bool found = false; !found;) {
        assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, PATIENCE_MS), 1);
        ssize_t n = read(fd, bytes_reserve(&text, 4096), 4096);
        assert_true(n > 0 || (n == 0 && last == NULL));
        text.len += (size_t)n;
        found = n == 0;
        if (last != NULL && text.data[text.len - 1] == '\n') {
            found = memmem(text.data + line_at, text.len - line_at, last, strlen(last)) != NULL;
            line_at = text.len;
        }
    }
    bytes_add(&text, "", 1);
    return (char *)text.data;
}

static bool number_of(const char *line, size_t len, const char *key, unsigned *out)
{
    char quoted[32];
    size_t n = (size_t)snprintf(quoted, sizeof(quoted), "\"%s\":", key);
    const char *at = memmem(line, len, quoted, n);
    *out = 0;
    for (const char *c = at != NULL ? at + n : ""; *c >= '0' && *c <= '9'; c++) {
        *out = *out * 10 + (unsigned)(*c - '0');
    }
    return at != NULL;
}

/* The lines of `key` count up to `end`, and each gap is announced in its place. Returns the sum of
 * the gaps. */
static unsigned check_count(const char *text, const char *key, unsigned end)
{
    unsigned next = 0;
    unsigned n_dropped = 0;
    for (const char *line = text, *stop = text; *stop != '\0'; stop++) {
        unsigned n;
        if (*stop != '\n') {
            continue;
        }
        if (number_of(line, (size_t)(stop - line), "dropped-lines", &n)) {
            next += n;
            n_dropped += n;
        } else if (number_of(line, (size_t)(stop - line), key, &n)) {
            assert_int_equal(n, next++);
        }
        line = stop + 1;
    }
    assert_int_equal(next, end);
    return n_dropped;
}

static void an_unread_output_keeps_the_newest_lines_and_counts_the_rest(void **state)
{
    (void)state;
    struct pipe p = small_pipe();
    struct logger *l = started((const char *[]){p.path, NULL}, NULL);
    uint64_t before = log_queue_dropped();
    say(l, "n", 0, MANY_LINES);
    char *text = read_through(p.reading, "\"n\":19999");
    unsigned n_dropped = check_count(text, "n", MANY_LINES);
    assert_true(n_dropped > 0);
    assert_int_equal(n_dropped, log_queue_dropped() - before);
    assert_in_range(strlen(text), LOG_QUEUE_BYTES_MAX / 2, LOG_QUEUE_BYTES_MAX + 65536);
    free(text);
    log_destroy(&l);
    close_pipe(&p);
}

static void a_blocked_output_does_not_hold_up_another(void **state)
{
    (void)state;
    struct pipe pipes[] = {small_pipe(), small_pipe()};
    struct logger *l = started((const char *[]){pipes[0].path, pipes[1].path, NULL}, NULL);
    say(l, "n", 0, FEW_LINES);
    for (size_t i = ARRAY_LEN(pipes); i-- > 0;) {
        char *text = read_through(pipes[i].reading, "\"n\":199");
        assert_int_equal(check_count(text, "n", FEW_LINES), 0);
        free(text);
        close_pipe(&pipes[i]);
    }
    log_destroy(&l);
}

static void a_non_blocking_descriptor_loses_nothing(void **state)
{
    (void)state;
    struct pipe p = small_pipe();
    assert_int_equal(fcntl(p.writing, F_SETFL, O_NONBLOCK), 0);
    struct logger *l = log_create(p.writing, LOG_INFO, LOG_JSON, clock_real());
    log_start_writers(l);
    say(l, "n", 0, FEW_LINES);
    char *text = read_through(p.reading, "\"n\":199");
    assert_int_equal(check_count(text, "n", FEW_LINES), 0);
    free(text);
    log_destroy(&l);
    close_pipe(&p);
}

static void failed_writes_are_counted_and_reported_to_the_next_reader(void **state)
{
    (void)state;
    struct pipe p = small_pipe();
    struct logger *l = started((const char *[]){p.path, NULL}, NULL);
    assert_int_equal(close(p.reading), 0);
    say(l, "n", 0, 3);
    log_queue_flush_all();
    p.reading = open(p.path, O_RDONLY | O_CLOEXEC);
    say(l, "n", 3, 4);
    char *text = read_through(p.reading, "\"n\":3");
    assert_int_equal(check_count(text, "n", 4), 3);
    free(text);
    log_destroy(&l);
    close_pipe(&p);
}

static void two_loggers_of_one_stream_keep_their_order(void **state)
{
    (void)state;
    struct pipe p = small_pipe();
    struct logger *loggers[2];
    for (size_t i = 0; i < 2; i++) {
        loggers[i] = log_create(p.writing, LOG_INFO, LOG_JSON, clock_real());
        log_start_writers(loggers[i]);
    }
    for (unsigned i = 0; i < FEW_LINES; i++) {
        say(loggers[i % 2], "n", i, i + 1);
    }
    char *text = read_through(p.reading, "\"n\":199");
    assert_int_equal(check_count(text, "n", FEW_LINES), 0);
    free(text);
    log_destroy(&loggers[0]);
    say(loggers[1], "alone", 0, 1);
    free(read_through(p.reading, "alone"));
    log_destroy(&loggers[1]);
    close_pipe(&p);
}

struct speaker {
    pthread_t thread;
    struct logger *log;
    char key[2];
};

static void *speak(void *arg)
{
    const struct speaker *s = arg;
    say(s->log, s->key, 0, FEW_LINES);
    return NULL;
}

static void threads_keep_their_order_across_rotated_files(void **state)
{
    (void)state;
    char folder[] = "/tmp/pintle-log-XXXXXX";
    assert_non_null(mkdtemp(folder));
    char *path = xasprintf("%s/a.log", folder);
    const struct log_rotation rotation = {.file_bytes_max = 30000};
    struct logger *l = started((const char *[]){path, NULL}, &rotation);
    struct speaker speakers[N_THREADS];
    for (unsigned i = 0; i < N_THREADS; i++) {
        speakers[i] = (struct speaker){.log = l, .key = {(char)('a' + i)}};
        assert_int_equal(pthread_create(&speakers[i].thread, NULL, speak, &speakers[i]), 0);
    }
    for (unsigned i = 0; i < N_THREADS; i++) {
        assert_int_equal(pthread_join(speakers[i].thread, NULL), 0);
    }
    log_destroy(&l);

    glob_t files;
    struct bytes all = {0};
    char *pattern = xasprintf("%s/*", folder);
    assert_int_equal(glob(pattern, 0, NULL, &files), 0);
    assert_true(files.gl_pathc > 2);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        int fd = open(files.gl_pathv[i], O_RDONLY | O_CLOEXEC);
        char *text = read_through(fd, NULL);
        assert_in_range(strlen(text), 1, rotation.file_bytes_max);
        bytes_add_str(&all, text);
        free(text);
        assert_int_equal(close(fd) | unlink(files.gl_pathv[i]), 0);
    }
    bytes_add(&all, "", 1);
    for (unsigned i = 0; i < N_THREADS; i++) {
        assert_int_equal(check_count((char *)all.data, speakers[i].key, FEW_LINES), 0);
    }
    assert_int_equal(rmdir(folder), 0);
    globfree(&files);
    bytes_deinit(&all);
    free(pattern);
    free(path);
}

static void the_child_of_a_fork_writes_by_itself(void **state)
{
    (void)state;
    struct pipe p = small_pipe();
    struct logger *l = started((const char *[]){p.path, NULL}, NULL);
    say(l, "n", 0, FEW_LINES);
    pid_t child = fork();
    if (child == 0) {
        say(l, "child", 0, 1);
        log_queue_flush_all();
        _exit(0);
    }
    char *text = read_through(p.reading, "\"n\":199");
    int status = -1;
    assert_int_equal(check_count(text, "n", FEW_LINES), 0);
    if (strstr(text, "child") == NULL) {
        free(read_through(p.reading, "child"));
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    assert_int_equal(poll(&(struct pollfd){.fd = p.reading, .events = POLLIN}, 1, 0), 0);
    free(text);
    log_destroy(&l);
    close_pipe(&p);
}

/* --- the end of a process --- */

enum end { BY_EXIT, BY_DESTROY, BY_FATAL, BY_EXEC, BY_ASSERTION, N_ENDS };

static _Noreturn void end_process(enum end end, struct logger *l)
{
    if (end == BY_EXIT) {
        exit(0);
    } else if (end == BY_DESTROY) {
        log_destroy(&l);
    } else if (end == BY_FATAL) {
        log_msg(l, LOG_FATAL, "the last words");
    } else if (end == BY_EXEC) {
        log_queue_flush_all();
        (void)execlp("true", "true", NULL);
    }
    ASSERT(end != BY_ASSERTION && "the last words");
    _exit(0);
}

/* Returns when the child has a queue full of lines, and is about to end. */
static pid_t start_ending(enum end end, const struct pipe *output)
{
    struct pipe ready = small_pipe();
    (void)fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        (void)signal(SIGABRT, SIG_DFL);
        (void)dup2(output->writing, STDERR_FILENO);
        struct logger *l = started((const char *[]){"stderr", NULL}, NULL);
        say(l, "n", 0, FEW_LINES);
        (void)!write(ready.writing, "ready\n", 6);
        end_process(end, l);
    }
    free(read_through(ready.reading, "ready"));
    close_pipe(&ready);
    assert_int_equal(close(output->writing), 0);
    return child;
}

static void expect_end(pid_t child, enum end end)
{
    int status = -1;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status & ~WCOREFLAG, end == BY_ASSERTION ? SIGABRT : 0);
}

static void a_late_reader_gets_all_lines_however_the_process_ends(void **state)
{
    (void)state;
    for (enum end end = 0; end < N_ENDS; end++) {
        struct pipe p = small_pipe();
        pid_t child = start_ending(end, &p);
        char *text = read_through(p.reading, NULL);
        assert_int_equal(check_count(text, "n", FEW_LINES), 0);
        bool has_last_words = strstr(strstr(text, "\"n\":199"), "the last words") != NULL;
        assert_int_equal(has_last_words, end == BY_FATAL || end == BY_ASSERTION);
        expect_end(child, end);
        free(text);
        assert_int_equal(close(p.reading), 0);
    }
}

static void the_process_ends_although_nobody_reads(void **state)
{
    (void)state;
    struct pipe pipes[N_ENDS];
    pid_t children[N_ENDS];
    for (enum end end = 0; end < N_ENDS; end++) {
        pipes[end] = small_pipe();
        children[end] = start_ending(end, &pipes[end]);
    }
    for (enum end end = 0; end < N_ENDS; end++) {
        expect_end(children[end], end);
        assert_int_equal(close(pipes[end].reading), 0);
    }
}

struct counted_waiter {
    struct log_waiter waiter; /* first, so that the waiter leads to the count */
    _Atomic unsigned n_calls;
};

static void count_call(struct log_waiter *waiter)
{
    ((struct counted_waiter *)waiter)->n_calls++;
}

/* Every other waiter is canceled while the writer catches up, so either side may come first. */
static void a_waiter_is_told_once_after_its_lines_unless_it_is_canceled(void **state)
{
    (void)state;
    struct pipe p = small_pipe();
    struct log_output *output = xalloc(sizeof(*output));
    ASSERT(log_output_open(output, p.path, NULL, &(struct err_ctx){{0}}) == OK);
    struct log_queue *queue = log_queue_open(&output, NULL);
    struct counted_waiter waiters[FEW_LINES] = {0};
    bool is_canceled[FEW_LINES] = {false};
    assert_false(log_queue_wait_begin(queue, &waiters[0].waiter));
    static const char more_than_a_pipe[1u << 17];
    log_queue_post(queue, LOG_INFO, slice_of(more_than_a_pipe, sizeof(more_than_a_pipe)));
    for (size_t i = 0; i < FEW_LINES; i++) {
        log_queue_post(queue, LOG_INFO, slice_str(i == 0 ? "first\n" : "next\n"));
        waiters[i].waiter.done = count_call;
        assert_true(log_queue_wait_begin(queue, &waiters[i].waiter));
    }
    assert_int_equal(waiters[0].n_calls, 0);
    is_canceled[0] = log_queue_wait_cancel(queue, &waiters[0].waiter);
    assert_true(is_canceled[0]);
    free(read_through(p.reading, "first"));
    for (size_t i = 2; i < FEW_LINES; i += 2) {
        is_canceled[i] = log_queue_wait_cancel(queue, &waiters[i].waiter);
    }
    log_queue_close(&queue);
    for (size_t i = 0; i < FEW_LINES; i++) {
        assert_int_equal(waiters[i].n_calls, !is_canceled[i]);
    }
    close_pipe(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_unread_output_keeps_the_newest_lines_and_counts_the_rest),
        cmocka_unit_test(a_blocked_output_does_not_hold_up_another),
        cmocka_unit_test(a_non_blocking_descriptor_loses_nothing),
        cmocka_unit_test(failed_writes_are_counted_and_reported_to_the_next_reader),
        cmocka_unit_test(two_loggers_of_one_stream_keep_their_order),
        cmocka_unit_test(threads_keep_their_order_across_rotated_files),
        cmocka_unit_test(a_waiter_is_told_once_after_its_lines_unless_it_is_canceled),
        cmocka_unit_test(the_child_of_a_fork_writes_by_itself),
        cmocka_unit_test(a_late_reader_gets_all_lines_however_the_process_ends),
        cmocka_unit_test(the_process_ends_although_nobody_reads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
