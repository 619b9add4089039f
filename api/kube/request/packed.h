/* packed.h - a gzip file joined from pieces that were compressed one by one.
 *
 * What        A piece is a run of deflate blocks that ends on a byte and refers to nothing before
 *             it. So pieces can be copied from one file into another without compressing again.
 * Callers     large_reply.c, api/kube/discovery.
 * Thread      its owner's.
 * Format      RFC 1951 and RFC 1952.
 */
#ifndef API_KUBE_REQUEST_PACKED_H
#define API_KUBE_REQUEST_PACKED_H

#include "base/buf.h"
#include "base/text.h"

struct packed {
    struct slice blocks;
    size_t len;   /* the length of the uncompressed text */
    uint32_t crc; /* the CRC-32 of the uncompressed text */
};

struct packer;   /* opaque */
struct unpacker; /* opaque */

struct packer *packer_create(void);
void packer_destroy(struct packer **packer);
/* Compress `text` into the arena. This does not add it to the file. */
struct packed packer_compress(struct packer *packer, struct arena *a, struct slice text);
/* Appends a compressed piece to the gzip file. Returns the offset of the piece's blocks in the
 * file. */
size_t packer_add(struct packer *packer, struct packed piece);
/* Appends a short text to the file without compressing it. */
void packer_add_text(struct packer *packer, struct slice text);
/* The complete file; *len is the length of its text. Call it once. */
struct buf *packer_finish(struct packer *packer, size_t *len);

/* `file` is from packer_finish, and borrowed until destroy. */
struct unpacker *unpacker_create(struct slice file);
void unpacker_destroy(struct unpacker **unpacker);
/* Write the next bytes of the text. Returns their number, which is below `room` only at the end. */
size_t unpacker_read(struct unpacker *unpacker, uint8_t *out, size_t room);

#endif
