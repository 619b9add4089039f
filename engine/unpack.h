/* unpack.h - decoding a request in its usual form, in one pass and without copying its bytes.
 *
 * What        A shortcut in front of protobuf-c, which needs two passes, copies every value and
 *             must be guarded against deep nesting. It gives the same struct or declines.
 * Callers     engine/apply.c for entries; api/etcd for requests.
 * Thread      pure functions.
 * Invariants  What it accepts is well formed, and protobuf-c decodes it to an equal message.
 *             So does every etcd, which is why such a request may enter the log as it came.
 */
#ifndef ENGINE_UNPACK_H
#define ENGINE_UNPACK_H

#include <protobuf-c/protobuf-c.h>
#include <string.h>

#include "base/arena.h"
#include "base/rare.h"
#include "base/slice.h"

#define UNPACK_DEPTH_MAX 8u                       /* messages inside each other; deeper: declined */
#define UNPACK_MESSAGES_MAX THRESHOLD(1024u, 16u) /* in all; more: declined */
#define UNPACK_QUICK_BYTES 16384u                 /* these take protobuf-c at most 3 ms */

/* Most encoders omit it, and etcd before 3.7 may take it for "all keys from here on". */
static inline bool unpack_is_empty_end(const ProtobufCFieldDescriptor *field, size_t len)
{
    return len == 0 && strcmp(field->name, "range_end") == 0;
}

/* Decode a proto3 message into `arena`. Fields of type bytes point into `encoded`.
 * Returns NULL for anything unusual, valid or not: an unknown field, a repeated number, a message
 * to be merged, an overlong tag or length, a string that is not UTF-8, an empty range_end. The
 * caller then asks protobuf-c. */
void *unpack_usual(const ProtobufCMessageDescriptor *type, struct slice encoded,
                   struct arena *arena);

/* Decode with protobuf-c into `arena`. In a job it pauses; `effort` is otherwise NULL. Returns NULL
 * for bytes that it rejects, or if the arena is full. */
struct effort;
void *unpack_any(const ProtobufCMessageDescriptor *type, struct slice encoded, struct arena *arena,
                 struct effort *effort);

/* Whether a loop may decode this without a pause, because it is short or usual. */
bool unpack_is_quick(const ProtobufCMessageDescriptor *type, struct slice encoded);

#endif
