/* compress.h - compresses single values with zstd and a built-in dictionary.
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

/* the number of the dictionary that new values are compressed with */
#define COMPRESS_DICTIONARY 1u
/* Smaller values are not compressed, because they would save too little for the CPU time. */
#define COMPRESS_BYTES_MIN THRESHOLD(257u, 48u)
/* A KeyValue of this size or more is not compressed. That bounds what a reader allocates for a
 * damaged record. */
#define COMPRESS_BYTES_MAX (16u << 20)

/* Whether a value may be worth compressing. This takes about 100 ns, and is false for a small value
 * and for one whose bytes look random, as encrypted and compressed ones do. */
bool compress_is_promising(struct slice value);

/* Compress `value` into a zstd frame at `out`, and return the frame's length. Returns 0 if it does
 * not fit into `room` bytes. With `favours_speed`, a large value takes half the time, and up to
 * three times the space. */
size_t compress_value(struct slice value, bool favours_speed, uint8_t *out, size_t room);

/* The plain length that the frame's header states. ERR_CORRUPT if it states none, or more than
 * COMPRESS_BYTES_MAX. */
MUST_CHECK enum err decompress_length(struct slice frame, size_t *out);
/* Decompress `frame` into `out`. ERR_CORRUPT if the frame is damaged, the dictionary is unknown, or
 * the result does not have exactly `n_bytes`. */
MUST_CHECK enum err decompress_value(unsigned dictionary, struct slice frame, uint8_t *out,
                                     size_t n_bytes);

/* The bytes of the file engine/dictionaries/1, which the build turns into a C source. */
extern const struct slice compress_dictionary_1;

#endif
