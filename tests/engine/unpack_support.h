/* unpack_support.h - holds both decoders to protobuf-c's result, for their test and their fuzzer. */
#ifndef TESTS_ENGINE_UNPACK_SUPPORT_H
#define TESTS_ENGINE_UNPACK_SUPPORT_H

#include "base/assert.h"
#include "base/wire.h"
#include "engine/unpack.h"

static inline void add_packed(struct bytes *out, const ProtobufCMessage *message)
{
    uint8_t *room = bytes_reserve(out, protobuf_c_message_get_packed_size(message));
    out->len += protobuf_c_message_pack(message, room);
}

/* Whether some message has a single message twice, or more unknown fields than unpack_any keeps.
 * protobuf-c merges otherwise than etcd, because a later zero does not replace an earlier value. */
static inline bool differs_by_design(const ProtobufCMessageDescriptor *type, struct slice rest)
{
    uint64_t seen = 0;
    size_t n_unknown = 0;
    struct wire_field f;
    enum err e;
    while ((e = wire_next(&rest, &f)) == OK) {
        const ProtobufCFieldDescriptor *known =
            protobuf_c_message_descriptor_get_field(type, f.number);
        n_unknown += known == NULL;
        if (known == NULL || known->type != PROTOBUF_C_TYPE_MESSAGE) {
            continue;
        }
        uint64_t bit = (uint64_t)1 << (known - type->fields);
        bool merges = known->label != PROTOBUF_C_LABEL_REPEATED &&
                      (known->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0;
        if ((merges && (seen & bit) != 0) || differs_by_design(known->descriptor, f.bytes)) {
            return true;
        }
        seen |= bit;
    }
    return e != ERR_END || n_unknown > UNPACK_UNKNOWN_MAX;
}

static inline void assert_equal_messages(const ProtobufCMessage *a, const ProtobufCMessage *b)
{
    struct bytes packed[2] = {{0}};
    add_packed(&packed[0], a);
    add_packed(&packed[1], b);
    ASSERT(slice_eq(bytes_slice(&packed[0]), bytes_slice(&packed[1])));
    bytes_deinit(&packed[0]);
    bytes_deinit(&packed[1]);
}

/* Returns whether the shortcut accepts `encoded`. Aborts if a decoder disagrees with protobuf-c.
 * That recurses without a bound, so long bytes that we reject are not shown to it. */
static inline bool unpack_and_compare(const ProtobufCMessageDescriptor *type, struct slice encoded)
{
    struct arena *arena = arena_create(0, SIZE_MAX / 4);
    bool is_proto2 = type->n_fields > 0 && type->fields[0].label == PROTOBUF_C_LABEL_OPTIONAL;
    const ProtobufCMessage *usual = is_proto2 ? NULL : unpack_usual(type, encoded, arena);
    const ProtobufCMessage *any = unpack_any(type, encoded, arena, NULL);
    ProtobufCMessage *theirs =
        any == NULL && encoded.len > 512
            ? NULL
            : protobuf_c_message_unpack(type, NULL, encoded.len, encoded.data);
    ASSERT((any == NULL) == (theirs == NULL));
    if (usual != NULL) {
        ASSERT(theirs != NULL);
        assert_equal_messages(usual, theirs);
    }
    if (any != NULL && !differs_by_design(type, encoded)) {
        assert_equal_messages(any, theirs);
    }
    protobuf_c_message_free_unpacked(theirs, NULL);
    arena_destroy(&arena);
    return usual != NULL;
}

#endif
