/* check.h - is a store file sound?
 *
 * What        Walks every page of one commit: meta pages, trees, lists of free pages, each record's
 *             checksum and each bucket's sum. It reads with pread and checks every bound, so that
 *             no content of the file can crash it. It changes nothing.
 * Callers     tools/pintle (at start, and the scrub), tools/pintleutl.
 * Thread      the caller's. Memory: one bit a page, and the longest value.
 */
#ifndef ENGINE_CHECK_H
#define ENGINE_CHECK_H

#include "engine/backend.h"

struct engine;

struct store_check {
    /* Called after each read; may sleep. false ends the check with ERR_CANCELED. May be NULL. */
    bool (*pace)(void *arg, size_t n_bytes);
    void *arg;
    bool skip_record_sums; /* the caller loads the store, which verifies them */
    /* Results, on OK. */
    uint64_t applied_index;
    uint64_t n_records;
    uint64_t n_pages; /* in use */
    bool has_sums;    /* false: a release without sums wrote the last commit */
    /* On ERR_IO. */
    bool bad_sector; /* the medium has failed to deliver a page */
};

/* Check the file at `path`, which nothing writes meanwhile.
 * Errors: ERR_CORRUPT, with tree, page and reason; ERR_NOT_FOUND; ERR_IO; ERR_CANCELED. */
MUST_CHECK enum err store_check_file(const char *path, struct store_check *check,
                                     struct err_ctx *ec);

/* Some buckets of a file, and a function that gets their pairs in order. */
struct store_reading {
    unsigned buckets; /* bit n stands for enum bucket n */
    /* A record comes without its checksum. The slices are valid during the call. */
    enum err (*each)(void *arg, enum bucket bucket, struct slice key, struct slice value);
    void *arg;
};

/* Check and read these buckets only. Errors: as store_check_file; what `each` returns. */
MUST_CHECK enum err store_read_file(const char *path, const struct store_reading *reading,
                                    struct err_ctx *ec);

/* Check the last commit of a running engine on LMDB. Pages that are freed meanwhile are not used
 * again before the end. Errors: as above; ERR_BUSY, a commit came between: try again. */
MUST_CHECK enum err engine_scrub(struct engine *e, struct store_check *check, struct err_ctx *ec);

/* Call `found` on the thread of any read that meets damage, before the read fails. It need not
 * return. Set before other threads use the engine. */
void engine_on_damage(struct engine *e, void (*found)(void *arg, const char *what), void *arg);

#endif
