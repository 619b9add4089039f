/* broker.h - root's end of base/broker.h.
 *
 * What        It takes the requests of one child, and answers each in a task of its own.
 * Callers     children.c, name_server.c.
 * Thread      the loop's.
 */
#ifndef CLUSTER_SYSTEM_BROKER_H
#define CLUSTER_SYSTEM_BROKER_H

#include "api/task/task.h"
#include "base/broker.h"
#include "base/text.h"

#define BROKER_CALLS_MAX 8u /* at a time; a further one gets no answer */

struct broker_call {
    struct broker_request request; /* as the child has sent it, so it is not trusted */
    struct arena *arena;
    struct task *task;
    const char *text; /* the answer's */
};

/* Returns 0 or an errno. */
typedef int broker_fn(void *arg, struct broker_call *call);

struct broker;

/* *child is to become the child's standard input; the caller closes it. NULL sets errno. */
struct broker *broker_open(struct loop *loop, struct task_pool *tasks, broker_fn *answer, void *arg,
                           int *child);
/* Suspends until the calls have ended. It accepts NULL. */
void broker_close(struct task *task, struct broker **broker);

/* The port of a request BROKER_BIND for an IP address; else 0. */
uint16_t broker_port_of(const struct broker_request *request);
/* Carry out such a request. */
int broker_do_bind(const struct broker_request *request);

/* server_broker.c: a broker_fn for a struct host, which it does not change. */
int server_broker_answer(void *arg, struct broker_call *call);

#endif
