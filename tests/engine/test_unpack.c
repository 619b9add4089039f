/* test_unpack.c - the decoders agree with protobuf-c, and need little memory for any form. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/proto/raft.pb-c.h"
#include "api/proto/raft_internal.pb-c.h"
#include "base/wire.h"
#include "tests/engine/unpack_support.h"

#define ENTRY (&etcdserverpb__internal_raft_request__descriptor)
#define PUT (&etcdserverpb__put_request__descriptor)
#define TXN (&etcdserverpb__txn_request__descriptor)
#define WATCH (&etcdserverpb__watch_request__descriptor)
#define BYTES(text) text, sizeof(text) - 1

enum { TXN_SUCCESS = 2, OP_TXN = 4 };

static void only_the_usual_form_is_taken(void **state)
{
    (void)state;
    static const struct {
        const char *name;
        const ProtobufCMessageDescriptor *type;
        const char *bytes;
        size_t len;
        bool taken;
    } rows[] = {
        {"an empty message", PUT, BYTES(""), true},
        {"a put with a user's header", ENTRY, BYTES("\x22\x03\n\1k\xa2\x06\x03\x12\1u"), true},
        {"a negative lease", PUT, BYTES("\x18\xff\xff\xff\xff\xff\xff\xff\xff\xff\1"), true},
        {"a key that comes twice", PUT, BYTES("\n\1a\n\0"), true},
        {"an unknown field", PUT, BYTES("\x78\1"), false},
        {"field number 0", PUT, BYTES("\0\1"), false},
        {"a number in place of bytes", PUT, BYTES("\x08\1"), false},
        {"bytes in place of a number", PUT, BYTES("\x1a\1k"), false},
        {"a cut value", PUT, BYTES("\n\2k"), false},
        {"an overlong tag", PUT, BYTES("\x8a\x80\x80\x80\x80\0\1k"), false},
        {"an overlong length", PUT, BYTES("\n\x81\x80\x80\x80\x80\0k"), false},
        {"a message to be merged", ENTRY, BYTES("\x22\x03\n\1k\x22\x03\x12\1v"), false},
        {"a name that is not UTF-8", ENTRY, BYTES("\xa2\x06\x03\x12\1\xff"), false},
        {"two choices of a oneof", TXN, BYTES("\x12\x04\n\0\x12\0"), false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (unpack_and_compare(rows[i].type, slice_of(rows[i].bytes, rows[i].len)) !=
            rows[i].taken) {
            fail_msg("%s", rows[i].name);
        }
    }
}

static void depth_and_number_of_messages_are_bounded(void **state)
{
    (void)state;
    struct bytes txn = {0};
    for (unsigned n = 1; n <= UNPACK_MESSAGES_MAX + 1; n++) {
        assert_int_equal(unpack_and_compare(TXN, bytes_slice(&txn)), n <= UNPACK_MESSAGES_MAX);
        wire_add_message_head(&txn, TXN_SUCCESS, 0);
    }
    bytes_reset(&txn);
    for (unsigned depth = 1; depth <= UNPACK_DEPTH_MAX + 2; depth += 2) {
        assert_int_equal(unpack_and_compare(TXN, bytes_slice(&txn)), depth <= UNPACK_DEPTH_MAX);
        struct bytes op = {0};
        wire_add_message(&op, OP_TXN, bytes_slice(&txn));
        bytes_reset(&txn);
        wire_add_message(&txn, TXN_SUCCESS, bytes_slice(&op));
        bytes_deinit(&op);
    }
    bytes_deinit(&txn);
}

static void a_full_arena_declines(void **state)
{
    (void)state;
    static const char entry[] =
        "\x32\x0e\x12\x05\x12\x03\n\1k\x12\x05\x12\x03\n\1l\xa2\x06\x03\x12\1u";
    const Etcdserverpb__InternalRaftRequest *r = NULL;
    for (size_t room = 0; r == NULL; room += 16) {
        assert_true(room < 4096);
        struct arena *arena = arena_create(0, room);
        r = unpack_usual(ENTRY, slice_of(BYTES(entry)), arena);
        if (r != NULL) {
            assert_int_equal(r->txn->success[1]->request_put->key.data[0], 'l');
            assert_string_equal(r->header->username, "u");
        }
        arena_destroy(&arena);
    }
}

static void repeated_fields_take_bounded_memory(void **state)
{
    (void)state;
    enum { N = 100000 };
    static const struct {
        const char *name;
        const ProtobufCMessageDescriptor *type;
        const char *bytes;
        size_t len, bytes_each;
    } rows[] = {
        {"an unknown field", PUT, BYTES("\x78\1"), 0},
        {"a key", PUT, BYTES("\n\1k"), 0},
        {"a choice of a oneof", WATCH, BYTES("\n\0"), 0},
        {"a message to be merged", ENTRY, BYTES("\x22\0"), 0},
        {"an operation", TXN, BYTES("\x12\x05\n\x03\n\1k"), 208},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct bytes encoded = {0};
        for (size_t k = 0; k < N; k++) {
            bytes_add(&encoded, rows[i].bytes, rows[i].len);
        }
        struct arena *arena = arena_create(0, 1024 + N * rows[i].bytes_each);
        size_t measured = 0;
        if (unpack_any(rows[i].type, bytes_slice(&encoded), arena, NULL) == NULL ||
            !unpack_measure(rows[i].type, bytes_slice(&encoded), NULL, &measured) ||
            arena_used(arena) > measured) {
            fail_msg("%s", rows[i].name);
        }
        arena_destroy(&arena);
        bytes_deinit(&encoded);
    }
}

static void a_message_that_comes_twice_is_merged_as_in_etcd(void **state)
{
    (void)state;
    static const char entry[] = "\x22\x08\n\1k\x12\1v\x18\7\x22\x04\x12\0\x20\1";
    struct arena *arena = arena_create(0, 4096);
    const Etcdserverpb__InternalRaftRequest *r =
        unpack_any(ENTRY, slice_of(BYTES(entry)), arena, NULL);
    assert_int_equal(r->put->key.data[0], 'k');
    assert_int_equal(r->put->value.len, 0);
    assert_int_equal(r->put->lease, 7);
    assert_true(r->put->prev_kv);
    arena_destroy(&arena);
}

static uint64_t next(uint64_t *seed)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return *seed >> 33 | *seed << 31;
}

static void add_random_fields(const ProtobufCMessageDescriptor *type, unsigned depth,
                              uint64_t *seed, struct bytes *out)
{
    for (uint64_t n = next(seed) % 5; n > 0 && type->n_fields > 0 && depth < 6; n--) {
        size_t among = type == ENTRY && next(seed) % 2 == 0 ? 5 : type->n_fields;
        const ProtobufCFieldDescriptor *f = &type->fields[next(seed) % among];
        uint64_t number = next(seed);
        struct bytes inner = {0};
        if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
            add_random_fields(f->descriptor, depth + 1, seed, &inner);
            wire_add_message(out, f->id, bytes_slice(&inner));
        } else if (f->type == PROTOBUF_C_TYPE_BYTES || f->type == PROTOBUF_C_TYPE_STRING) {
            wire_add_message(out, f->id, slice_of(&number, next(seed) % sizeof(number)));
        } else {
            wire_add_uint(out, f->id, number >> next(seed) % 64);
        }
        bytes_deinit(&inner);
    }
}

static void random_and_damaged_entries_agree(void **state)
{
    (void)state;
    uint64_t seed = 1;
    size_t n_taken[2] = {0};
    struct bytes entry = {0};
    for (int round = 0; round < 50000; round++) {
        bytes_reset(&entry);
        add_random_fields(ENTRY, 1, &seed, &entry);
        if (entry.len > 0) {
            n_taken[0] += unpack_and_compare(ENTRY, bytes_slice(&entry));
            size_t at = next(&seed) % entry.len;
            entry.data[at] ^= (uint8_t)(1u << next(&seed) % 8);
            n_taken[1] += unpack_and_compare(ENTRY, bytes_slice(&entry));
        }
    }
    assert_true(n_taken[0] > 10000); /* the comparison is not vacuous */
    assert_true(n_taken[1] > 2500);
    bytes_deinit(&entry);
}

/* These have what entries lack: packed lists, and the optional fields of proto2. */
static void random_and_damaged_watches_and_changes_agree(void **state)
{
    (void)state;
    const ProtobufCMessageDescriptor *types[] = {WATCH, &raftpb__conf_change__descriptor,
                                                 &raftpb__conf_change_v2__descriptor};
    uint64_t seed = 2;
    struct bytes message = {0};
    (void)unpack_and_compare(WATCH, slice_of(BYTES("\n\x07\x2a\x03\1\x80\0\x28\1")));
    for (size_t round = 0; round < 30000; round++) {
        const ProtobufCMessageDescriptor *type = types[round % ARRAY_LEN(types)];
        bytes_reset(&message);
        add_random_fields(type, 1, &seed, &message);
        for (int flips = 0; flips < 3 && message.len > 0; flips++) {
            (void)unpack_and_compare(type, bytes_slice(&message));
            size_t at = next(&seed) % message.len;
            message.data[at] ^= (uint8_t)(1u << next(&seed) % 8);
        }
    }
    bytes_deinit(&message);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_usual_form_is_taken),
        cmocka_unit_test(depth_and_number_of_messages_are_bounded),
        cmocka_unit_test(a_full_arena_declines),
        cmocka_unit_test(repeated_fields_take_bounded_memory),
        cmocka_unit_test(a_message_that_comes_twice_is_merged_as_in_etcd),
        cmocka_unit_test(random_and_damaged_entries_agree),
        cmocka_unit_test(random_and_damaged_watches_and_changes_agree),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
