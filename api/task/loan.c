/* loan.c - the loans of the task that runs on this thread. */
#include "api/task/loan.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/dict.h"
#include "base/strict.h"

#if STRICT_BUILD

struct loan {
    void *block; /* owned; may be NULL */
    const void *lock;
    char key[];
};

/* Global, because lenders such as view_get are not told which task calls them. */
static _Thread_local struct {
    struct loop *loop; /* NULL: no task runs */
    struct dict by_key;
} task_loans;

static void free_loan(void *value)
{
    struct loan *loan = value;
    free(loan->block);
    free(loan);
}

void task_loans_begin(struct loop *loop)
{
    task_loans.loop = loop;
}

void task_loans_end(void)
{
    dict_clear(&task_loans.by_key, free_loan);
    task_loans.loop = NULL;
}

struct loop *task_loans_loop(void)
{
    return task_loans.loop;
}

void **task_loan(struct slice key, const void *lock)
{
    ASSERT(task_loans.loop != NULL);
    struct loan *loan = dict_ensure(&task_loans.by_key, key, offsetof(struct loan, key));
    loan->lock = lock;
    return &loan->block;
}

void task_loans_end_under(const void *lock)
{
    DICT_EACH_VALUE (struct loan, loan, &task_loans.by_key) {
        if (loan->lock == lock) {
            free(loan->block);
            loan->block = NULL;
        }
    }
}

#endif
