/* terms.h - the table of terms, which says where each leader's entries begin in the log.
 *
 * What        A record describes the first entry of one term. A table is a run of encoded records
 *             by ascending term, and has that form in memory and in messages. The store has a row
 *             of BUCKET_PINTLE for each record, so no hash, backup or file for etcd contains one.
 * Callers     raft/member/forks.c; install.c and resync.c, which carry the rows into a new store.
 * Thread      the member loop for the functions that take an engine; any for the others.
 * Invariants  A store has a record only if it has applied the entry that the record describes.
 * Source      raft/README.md, "Forks"
 */
#ifndef ENGINE_TERMS_H
#define ENGINE_TERMS_H

#include "engine/engine.h"

#define TERM_RECORD_BYTES 32u /* the four numbers below, big-endian */

struct term_record {
    uint64_t term;
    uint64_t first_index;
    uint64_t previous_term; /* of the entry before `first_index` */
    uint64_t id;            /* the leader's random number; 0: there is no record */
};

static inline size_t terms_count(struct slice table)
{
    return table.len / TERM_RECORD_BYTES;
}

struct term_record terms_at(struct slice table, size_t i);
void terms_encode(struct term_record record, uint8_t out[TERM_RECORD_BYTES]);

/* Whether the row of BUCKET_PINTLE with this key holds a record. */
bool terms_is_row(struct slice key);

/* Appends the stored table to `out`. Errors: ERR_CORRUPT, ERR_IO. */
MUST_CHECK enum err engine_load_terms(struct engine *e, struct bytes *out, struct err_ctx *ec);

/* Add or remove a row in the same commit as the entry that is applied next. That entry must be one
 * that cannot pause. */
void engine_add_term(struct engine *e, struct term_record record);
void engine_remove_term(struct engine *e, uint64_t term);

/* Writes the rows of `table` into the open transaction of a new store. Errors: the backend's. */
MUST_CHECK enum err terms_put(struct backend *b, struct slice table, struct err_ctx *ec);

#endif
