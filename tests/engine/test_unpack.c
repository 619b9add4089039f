/* test_unpack.c - the shortcut takes what clients send, and never differs from protobuf-c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/proto/raft_internal.pb-c.h"
#include "base/wire.h"
#include "tests/engine/unpack_support.h"

#define ENTRY (&etcdserverpb__internal_raft_request__descriptor)
#define PUT (&etcdserverpb__put_request__descriptor)
#define TXN (&etcdserverpb__txn_request__descriptor)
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_usual_form_is_taken),
        cmocka_unit_test(depth_and_number_of_messages_are_bounded),
        cmocka_unit_test(a_full_arena_declines),
        cmocka_unit_test(random_and_damaged_entries_agree),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
