/* patience.h - what succeeds with etcd within the caller's deadline succeeds here too.
 *
 * What        Injects one fault that passes, into a quiet cluster. Meanwhile two kinds of clients
 *             call one member each: those that try once, and etcd's Go client with its 100 attempts.
 *             With etcd, a call waits for a request timeout, and the Go client repeats reads.
 * Callers     gray.c, before its lasting faults; client.c brings the answers.
 * Thread      one.
 */
#ifndef TESTS_SIM_PATIENCE_H
#define TESTS_SIM_PATIENCE_H

#include "tests/sim/sim.h"

struct patient_call;

/* Returns when the fault has passed and every call has ended. `unit` is that of gray.c. */
void patience_run(struct sim *s, uint64_t unit);

void patience_answered(struct patient_call *call, const struct member_op *op);

/* In client.c. NULL: the member has not taken it. The op lasts until its answer. */
struct member_op *client_attempt(struct node *n, bool writes, struct member_caller caller,
                                 struct patient_call *call);
/* A member has learned that a message to `peer` was lost. */
void patience_link_failed(struct node *n, uint64_t peer);

#endif
