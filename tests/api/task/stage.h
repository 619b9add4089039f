/* stage.h - a loop that a test turns by hand, and a peer that the test plays on plain sockets.
 *
 * What        Tasks run only within stage_turn and loop_skip, so a test decides the order of events.
 * Callers     tests of code that runs in tasks.
 * Thread      the test's.
 */
#ifndef TESTS_API_TASK_STAGE_H
#define TESTS_API_TASK_STAGE_H

#include "api/task/task.h"
#include "base/log.h"
#include "base/text.h"

struct stage {
    struct loop *loop;
    struct task_pool *tasks;
    struct arena *arena;
    struct logger *log;
    int listener;
    const char *address; /* "127.0.0.1:port" */
    const char *file;    /* the path of a file for the test's own use */

    /* Private. */
    int log_fd, file_fd;
    unsigned n_turns;
};

void stage_open(struct stage *s);
/* Stops the tasks, and waits for their end. */
void stage_drain(struct stage *s);
void stage_close(struct stage *s);

/* The process ends after so many turns that the test must be stuck. */
void stage_turn(struct stage *s);
#define STAGE_UNTIL(s, condition)                                                                  \
    while (!(condition)) {                                                                         \
        stage_turn(s);                                                                             \
    }

bool stage_is_readable(int fd);
/* These two turn the loop while they wait. */
int stage_accept(struct stage *s);
void stage_read(struct stage *s, int fd, void *out, size_t len);

void stage_save(const struct stage *s, const char *text);
/* How often the log has the text. */
unsigned stage_said(const struct stage *s, const char *text);

#endif
