/* unpack.h - decoding a request without copying its bytes.
 *
 * What        unpack_usual is a shortcut that needs one pass, and declines all but the usual form.
 *             unpack_any takes every form. Both give the structs of protobuf-c.
 * Callers     engine/apply.c for entries; api/etcd for requests.
 * Thread      pure functions.
 * Invariants  What the shortcut accepts is well formed, and protobuf-c decodes it to an equal message.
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
#define UNPACK_QUICK_BYTES 16384u                 /* these take any decoder at most 3 ms */
#define UNPACK_UNKNOWN_MAX                                                                         \
    2u /* unknown fields that a message keeps: enough to tell one from several */

/* Most encoders omit it, and etcd before 3.7 may take it for "all keys from here on". */
static inline bool unpack_is_empty_end(const ProtobufCFieldDescriptor *field, size_t len)
{
    return len == 0 && strcmp(field->name, "range_end") == 0;
}

/* Decode a proto3 message into `arena`. Fields of type bytes point into `encoded`.
 * Returns NULL for anything unusual, valid or not: an unknown field, a repeated number, a message
 * to be merged, an overlong tag or length, a string that is not UTF-8, an empty range_end. The
 * caller then asks unpack_any. */
void *unpack_usual(const ProtobufCMessageDescriptor *type, struct slice encoded,
                   struct arena *arena);

/* Decode any form into `arena`. Fields of type bytes point into `encoded`. In a job it pauses;
 * `effort` is otherwise NULL. Returns NULL for bytes that protobuf-c rejects, if the arena is full,
 * or if the job is cancelled. */
struct effort;
void *unpack_any(const ProtobufCMessageDescriptor *type, struct slice encoded, struct arena *arena,
                 struct effort *effort);
/* Whether unpack_any accepts `encoded`. If so, *bytes is about the most that it takes of its arena. */
bool unpack_measure(const ProtobufCMessageDescriptor *type, struct slice encoded,
                    struct effort *effort, size_t *bytes);

/* Whether a loop may decode this without a pause, because it is short or usual. */
bool unpack_is_quick(const ProtobufCMessageDescriptor *type, struct slice encoded);

#endif
