/* format.h - the rows that say whether a store's file has compressed records.
 *
 * What        The row `format` is FORMAT_COMPRESSED exactly while the file has a compressed record, and older
 *             releases refuse it then. The row `savings` exists just as long, and holds the two
 *             numbers of struct savings, with 8 bytes each, big-endian.
 * Callers     the code that commits records; raft/member and recovery decide with format_choose.
 * Thread      that of the backend's writer.
 * Invariants  Both rows describe only the local file. They never travel in a snapshot or a resync.
 */
#ifndef ENGINE_FORMAT_H
#define ENGINE_FORMAT_H

#include "engine/backend.h"

#define ROW_FORMAT "format" /* both are in BUCKET_PINTLE */
#define ROW_SAVINGS "savings"
#define FORMAT_PLAIN 1u /* formats 2 and 3 left the row as it was */
#define FORMAT_COMPRESSED 4u

/* Put both rows into the open transaction. `savings` is usually what the backend has counted. */
MUST_CHECK enum err format_write(struct backend *b, struct savings savings, struct err_ctx *ec);
/* An absent or malformed row gives zeros. The bucket's sum reveals damage. */
struct savings format_decode_savings(struct slice row);

/* What decides the form of a new file. */
struct format_facts {
    bool wants_compression; /* --compress-values */
    bool is_compressed;     /* the present store has compressed records */
    int64_t plain_bytes;    /* its plain size */
    int64_t quota_bytes;
    int64_t disk_bytes; /* free, and available for the new file */
};

enum format_choice {
    CHOICE_PLAIN,
    CHOICE_COMPRESSED,
    /* Compression is not wanted, but it stays, because the plain store would not fit. */
    CHOICE_KEPT_FOR_QUOTA,
    CHOICE_KEPT_FOR_DISK,
};
enum format_choice format_choose(const struct format_facts *facts);

#endif
