/* format.h - the rows that say whether a store's file has compressed records.
 *
 * What        The row `format` is FORMAT_COMPRESSED exactly while the file has a compressed record.
 *             A program refuses a format that it does not know, instead of misreading it. The row
 *             `savings` exists only during that time, and holds the two numbers of struct savings,
 *             with 8 bytes each, big-endian.
 * Callers     the code that commits records; raft/member and recovery decide with format_choose.
 * Thread      that of the backend's writer.
 * Invariants  Both rows describe only the local file. They never travel in a snapshot or a resync.
 */
#ifndef ENGINE_FORMAT_H
#define ENGINE_FORMAT_H

#include "engine/backend.h"

#define ROW_FORMAT "format" /* both are in BUCKET_PINTLE */
#define ROW_SAVINGS "savings"
#define FORMAT_PLAIN 1u /* data formats 2 and 3 also have the value 1 in this row */
#define FORMAT_COMPRESSED 4u

/* Write both rows in the backend's open transaction, so that they change together with the records.
 * `savings` is usually the backend's own count. */
MUST_CHECK enum err format_write(struct backend *b, struct savings savings, struct err_ctx *ec);
/* Decode the row `savings`. An absent or malformed row gives zeros. That hides no damage, because a
 * changed row fails the bucket's sum. */
struct savings format_decode_savings(struct slice row);

/* The facts from which format_choose decides whether a new file, such as a defragmentation's copy,
 * is compressed. */
struct format_facts {
    bool wants_compression; /* --compress-values */
    bool is_compressed;     /* the present store has compressed records */
    int64_t plain_bytes;    /* an estimate of the present store's size without compression */
    int64_t quota_bytes;
    int64_t disk_bytes; /* the free disk space that the new file may use */
};

enum format_choice {
    CHOICE_PLAIN,
    CHOICE_COMPRESSED,
    /* Compression is turned off, but the store stays compressed, because its plain form would not
     * fit into the quota or onto the disk. */
    CHOICE_KEPT_FOR_QUOTA,
    CHOICE_KEPT_FOR_DISK,
};
/* This is only advice, because it trusts the estimate. A conversion goes by format_plain_limit. */
enum format_choice format_choose(const struct format_facts *facts);

/* The real size at which a plain copy of a compressed store is given up, and the reason for that. */
struct format_limit {
    int64_t bytes; /* above 0 */
    enum format_choice obstacle;
};
struct format_limit format_plain_limit(const struct format_facts *facts);

/* Why a store stays compressed, and what to do about it. `obstacle` is a CHOICE_KEPT_FOR_ value. */
const char *format_obstacle_text(enum format_choice obstacle);

#endif
