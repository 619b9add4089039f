/* seed_board.h - where the loops of a server show each other the seeds of KMS plugins.
 *
 * What        While a plugin is down, a value is readable only with a seed in memory. That must not
 *             depend on the loop that a client has reached.
 * Callers     kms.c.
 * Thread      any.
 */
#ifndef API_KUBE_STORAGE_SEED_BOARD_H
#define API_KUBE_STORAGE_SEED_BOARD_H

#include <pthread.h>

#include "base/arena.h"
#include "base/dict.h"

/* One decrypted seed that a loop offers to the others. Neither this struct nor what it points to
 * may change while it is on the board. */
struct seed_notice {
    const void *loop;
    uint64_t made_ms;
    struct slice source, secret;
};

struct seed_board {
    pthread_mutex_t lock;
    struct dict notices;
};

/* Posts `notice` under `name`, unless the name is taken. Both are borrowed until they are
 * withdrawn. */
void seed_board_post(struct seed_board *board, struct slice name, const struct seed_notice *notice);
/* Removes `notice` from the board. It does nothing if `name` has another notice, or none. */
void seed_board_withdraw(struct seed_board *board, struct slice name,
                         const struct seed_notice *notice);
/* Copies the notice under `name` into `a`. Returns false unless a loop other than `loop` has posted
 * one. The caller wipes the copy of the secret. */
bool seed_board_copy(struct seed_board *board, struct arena *a, struct slice name, const void *loop,
                     struct seed_notice *out);

#endif
