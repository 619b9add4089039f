/* unpack_support.h - holds unpack_usual to protobuf-c's result, for its test and its fuzzer. */
#ifndef TESTS_ENGINE_UNPACK_SUPPORT_H
#define TESTS_ENGINE_UNPACK_SUPPORT_H

#include "base/assert.h"
#include "engine/unpack.h"

static inline void add_packed(struct bytes *out, const ProtobufCMessage *message)
{
    uint8_t *room = bytes_reserve(out, protobuf_c_message_get_packed_size(message));
    out->len += protobuf_c_message_pack(message, room);
}

/* Returns whether the shortcut accepts `encoded`. Aborts if protobuf-c then disagrees. */
static inline bool unpack_and_compare(const ProtobufCMessageDescriptor *type, struct slice encoded)
{
    struct arena *arena = arena_create(0, SIZE_MAX / 4);
    const ProtobufCMessage *ours = unpack_usual(type, encoded, arena);
    if (ours != NULL) {
        ProtobufCMessage *theirs = protobuf_c_message_unpack(type, NULL, encoded.len, encoded.data);
        ASSERT(theirs != NULL);
        struct bytes packed[2] = {{0}};
        add_packed(&packed[0], ours);
        add_packed(&packed[1], theirs);
        ASSERT(slice_eq(bytes_slice(&packed[0]), bytes_slice(&packed[1])));
        bytes_deinit(&packed[0]);
        bytes_deinit(&packed[1]);
        protobuf_c_message_free_unpacked(theirs, NULL);
    }
    arena_destroy(&arena);
    return ours != NULL;
}

#endif
