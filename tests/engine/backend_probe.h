/* backend_probe.h - a layer over a backend that fails a chosen call, and makes records cold.
 *
 * What        The operations of a backend have no room for a context, so there is one probe for the
 *             process. All backends that it is attached to at a time must be of one kind.
 * Callers     tests/engine.   Thread  the test's.
 */
#ifndef TESTS_ENGINE_BACKEND_PROBE_H
#define TESTS_ENGINE_BACKEND_PROBE_H

#include "engine/backend.h"

struct backend_probe {
    uint64_t
        fail_in; /* each call that can fail counts this down, and the one that reaches 0 fails */
    enum err failure;
    void (*interruption)(void); /* is called once, before the next pair is read; may be NULL */
    uint64_t n_waits;           /* reads of a cold record */
    uint64_t n_commits;
    int64_t n_open; /* reads and cursors */
    bool is_writing;
};
extern struct backend_probe probe;

void probe_attach(struct backend *b);
/* Count a call that can fail, and tell whether it is the chosen one. */
bool probe_fails(void);
/* From now on, each record is cold until a read has waited for it. */
void probe_evict(void);

#endif
