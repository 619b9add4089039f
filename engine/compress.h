/* compress.h - one value, compressed alone with zstd and a built-in dictionary.
 *
 * What        The dictionaries are the files of engine/dictionaries, and have the numbers of their
 *             names. Stores refer to them by number, so a released one never changes or goes away.
 * Callers     stored_record.c.
 * Thread      any. Each thread keeps its own zstd contexts until it ends.
 */
#ifndef ENGINE_COMPRESS_H
#define ENGINE_COMPRESS_H

#include "base/err.h"
#include "base/rare.h"
#include "base/slice.h"

#define COMPRESS_DICTIONARY 1u /* the one that new values get */
/* A smaller value would save too little for its CPU time. */
#define COMPRESS_BYTES_MIN THRESHOLD(257u, 48u)
#define COMPRESS_BYTES_MAX (16u << 20) /* of a KeyValue; it bounds what a reader allocates */

/* Whether a value may be worth compressing. This takes about 100 ns, and is false for a small value
 * and for one whose bytes look random, as encrypted and compressed ones do. */
bool compress_is_promising(struct slice value);

/* Write a zstd frame to `out`, and return its length. 0: it does not fit into `room`. */
size_t compress_value(struct slice value, uint8_t *out, size_t room);

/* The length that a frame announces for its value. ERR_CORRUPT. */
MUST_CHECK enum err decompress_length(struct slice frame, size_t *out);
/* Fill exactly `n_bytes` of `out`. ERR_CORRUPT, also for an unknown dictionary. */
MUST_CHECK enum err decompress_value(unsigned dictionary, struct slice frame, uint8_t *out,
                                     size_t n_bytes);

/* The build generates it from engine/dictionaries/1. */
extern const struct slice compress_dictionary_1;

#endif
