/* check.h - checks a store's file for damage, page by page.
 *
 * What        Walks every page of one commit: meta pages, trees, lists of free pages, each record's
 *             checksum and each bucket's sum. It reads with pread and checks every bound, so that
 *             no content of the file can crash it. It changes nothing.
 * Callers     tools/pintle (at start), scrub.c, tools/pintleutl.
 * Thread      the caller's. Memory: one bit a page, and the longest value.
 */
#ifndef ENGINE_CHECK_H
#define ENGINE_CHECK_H

#include "engine/backend.h"

struct engine;

struct store_check {
    /* Called after each page that was read, so that the caller can limit the rate by sleeping.
     * Returning false ends the check with ERR_CANCELED. May be NULL. */
    bool (*pace)(void *arg, size_t n_bytes);
    void *arg;
    /* Do not verify the records' checksums, because the caller also loads the store, which does
     * that. */
    bool skip_record_sums;
    /* Also decompress each record whose checksum is verified. That finds one which was damaged in
     * memory before its checksum was computed. Records with a later release's dictionary are left
     * out, because such a store has to be refused for its format, and not repaired. */
    bool decompresses;
    /* The following results are valid if the check returns OK. */
    uint64_t applied_index;
    uint64_t n_records;
    uint64_t n_pages; /* pages that were read */
    /* false if the last commit is of data format 1, which has no bucket sums */
    bool has_sums;
    /* The following is valid if the check returns ERR_IO. */
    bool bad_sector; /* the error was the disk's or the file system's failure to read a page */
};

/* Check the file at `path`, which nothing writes meanwhile.
 * Errors: ERR_CORRUPT, with tree, page and reason; ERR_NOT_FOUND; ERR_IO; ERR_CANCELED. */
MUST_CHECK enum err store_check_file(const char *path, struct store_check *check,
                                     struct err_ctx *ec);

/* Some buckets of a file, and a function that gets their pairs in order. */
struct store_reading {
    unsigned buckets; /* bit n stands for enum bucket n */
    /* Called for each pair. A record's value is its KeyValue, decompressed and without the
     * checksum. The slices are valid only during the call. */
    enum err (*each)(void *arg, enum bucket bucket, struct slice key, struct slice value);
    void *arg;
};

/* Check only the buckets that `reading` names, and pass their pairs to its function. Errors: those
 * of store_check_file, and whatever `each` returns. */
MUST_CHECK enum err store_read_file(const char *path, const struct store_reading *reading,
                                    struct err_ctx *ec);

/* The scrub (scrub.c) checks a running store in steps, with the following functions. They require
 * LMDB as the backend, and have the errors of store_check_file. */

/* A bitmap of the pages that one commit uses or lists as free. The check sets a page's bit when it
 * finds a reference to the page, which it calls claiming the page. A second claim is damage. A
 * zeroed struct has no bitmap. */
struct page_usage {
    uint8_t *bits; /* owned; one bit for each page */
    uint64_t last_page;
    /* Identifies the file that the bitmap describes. Each defragmentation makes a new file with a
     * higher number. */
    uint64_t n_older_files;
    /* The key of the last record whose overflow pages were claimed, so that a repeated step does
     * not claim them again. */
    struct bytes last_key;
};
/* Whether `usage` has a bitmap, and that describes the file which `read` reads. */
bool page_usage_fit(const struct page_usage *usage, const struct backend_read *read);
void page_usage_deinit(struct page_usage *usage);

/* Check the commit that `read` sees, except for the leaves and the values of the records, and fill
 * `usage` with its pages. ERR_BUSY means that a later commit exists, so the caller has to try again
 * with a new read. */
MUST_CHECK enum err store_check_structure(const struct backend_read *read, struct page_usage *usage,
                                          struct store_check *check, struct err_ctx *ec);

struct record_range {
    struct slice from, to; /* keys of BUCKET_KEY; `to` is excluded */
    /* Called for each record, with its stored bytes, whose checksum has not been verified.
     * Returning ERR_END ends the walk without an error. */
    enum err (*each)(void *arg, struct slice key, struct slice value);
    void *arg;
};
/* Check the pages of the records in `range`, and claim the overflow pages of their long values in
 * `usage`. `usage` may have been made from an earlier commit than that of `read`, but all these
 * records must have existed in that commit. */
MUST_CHECK enum err store_check_records(const struct backend_read *read,
                                        const struct record_range *range, struct page_usage *usage,
                                        struct store_check *check, struct err_ctx *ec);

/* Register `found`, which is called on the thread of any read that meets damage, before that read
 * fails. It need not return, since it may restart the process. Register it before other threads use
 * the engine. */
void engine_on_damage(struct engine *e, void (*found)(void *arg, const char *what), void *arg);

#endif
