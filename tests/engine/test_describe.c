/* What requests say in logs: etcd's text, no values, no passwords, bounded. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/proto/raft_internal.pb-c.h"
#include "engine_fixture.h"
#include "base/wire.h"
#include "base/mem.h"
#include "engine/describe.h"

static ProtobufCBinaryData bin(const char *s, size_t n)
{
    return (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)s, .len = n};
}

static void test_quotes(void **state)
{
    (void)state;
    static const struct {
        const char *key;
        size_t len;
        const char *today, *old;
    } rows[] = {
        {"\r\t\x1f ~\x7f", 6, "key:\"\\r\\t\\x1f ~\\x7f\"", "key:\"\\r\\t\\037 ~\\177\" "},
        {"\xc2\x9f\xc2\xa0", 4, "key:\"\\u009f\xc2\xa0\"", "key:\"\\302\\237\\302\\240\" "},
        {"key", 3, "key:\"key\"", "key:\"key\" "},
        {"\0\xff\"\\\n", 5, "key:\"\\x00\\xff\\\"\\\\\\n\"", "key:\"\\000\\377\\\"\\\\\\n\" "},
        {"\xe2\x9c\x93", 3, "key:\"\xe2\x9c\x93\"", "key:\"\\342\\234\\223\" "},
        {"\xc2\x85", 2, "key:\"\\u0085\"", "key:\"\\302\\205\" "},
        {"\xe2\x9c", 2, "key:\"\\xe2\\x9c\"", "key:\"\\342\\234\" "},       /* broken off */
        {"\xed\xa0\x80", 3, "key:\"\\xed\\xa0\\x80\"", "key:\"\\355\\240\\200\" "}, /* a surrogate */
        {"\xc0\x80", 2, "key:\"\\xc0\\x80\"", "key:\"\\300\\200\" "},       /* too long a form */
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        Etcdserverpb__RangeRequest r = ETCDSERVERPB__RANGE_REQUEST__INIT;
        Etcdserverpb__PutRequest p = ETCDSERVERPB__PUT_REQUEST__INIT;
        struct bytes today = {0}, old = {0};
        r.key = p.key = bin(rows[i].key, rows[i].len);
        describe_message(&r.base, &today);
        describe_put(&p, &old);
        assert_string_equal((const char *)today.data, rows[i].today);
        assert_string_equal((const char *)old.data, rows[i].old);
        bytes_deinit(&today);
        bytes_deinit(&old);
    }
}

static void test_entries(void **state)
{
    (void)state;
    Etcdserverpb__RequestHeader h = ETCDSERVERPB__REQUEST_HEADER__INIT;
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    Etcdserverpb__AuthUserAddRequest u = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
    uint8_t bytes[256];
    struct bytes text = {0};
    char name[] = "u", password[] = "secret";
    h.id = 7;
    u.name = name;
    u.password = password;
    r.header = &h;
    r.auth_user_add = &u;
    size_t n = etcdserverpb__internal_raft_request__pack(&r, bytes);
    describe_entry(slice_of(bytes, n), &text);
    assert_string_equal((const char *)text.data, "header:<ID:7> auth_user_add:<name:u>");
    bytes_deinit(&text);
    describe_entry(slice_of("\xff", 1), &text);
    assert_string_equal((const char *)text.data, "");
    bytes_deinit(&text);
}

static void test_bound(void **state)
{
    (void)state;
    size_t n = 2u * DESCRIBE_BYTES_MAX;
    char *key = xcalloc(1, n);
    Etcdserverpb__RangeRequest r = ETCDSERVERPB__RANGE_REQUEST__INIT;
    struct bytes text = {0};
    r.key = r.range_end = bin(key, n);
    describe_message(&r.base, &text);
    assert_int_equal(text.len, DESCRIBE_BYTES_MAX + 4);
    assert_string_equal((const char *)text.data + DESCRIBE_BYTES_MAX, "...");
    bytes_deinit(&text);
    free(key);
}

static void expect_text(struct bytes *text, const char *expected)
{
    assert_int_equal(text->len, strlen((const char *)text->data) + 1);
    assert_string_equal((const char *)text->data, expected);
    bytes_deinit(text);
}

static void test_each_kind_of_entry(void **state)
{
    (void)state;
    static const struct {
        const char *field, *encoded, *text;
    } rows[] = {
        {"lease_grant", "\x08\5\x10\x1f", "header:<> lease_grant:<ttl:5-second id:000000000000001f>"},
        {"lease_revoke", "\x08\x1f", "header:<> lease_revoke:<id:000000000000001f>"},
        {"authenticate", "\n\1u\x12\6secret", "header:<> authenticate:<name:u>"},
        {"auth_user_change_password", "\n\1u\x12\6secret",
         "header:<> auth_user_change_password:<name:u>"},
        {"put", "\n\1k\x12\6secret\x18\7\x20\1\x28\1\x30\1",
         "header:<> put:<key:\"k\" value_size:6 lease:7 prev_kv:true ignore_value:true "
         "ignore_lease:true >"},
        {"txn", "", "header:<> txn:<compare:<> success:<> failure:<>>"},
        {"header", "\x08\7\x12\1u", "header:{ID:7 username:\"u\"} "},
        {"compaction", "\x08\x09\x10\1", "header:{} compaction:{revision:9 physical:true}"},
        {"alarm", "\x08\1\x10\2\x18\x09", "header:{} alarm:{action:ACTIVATE memberID:2 alarm:9}"},
        {"lease_checkpoint", "\n\2\x08\1\n\2\x08\2",
         "header:{} lease_checkpoint:{checkpoints:{ID:1} checkpoints:{ID:2}}"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field_by_name(
            &etcdserverpb__internal_raft_request__descriptor, rows[i].field);
        struct bytes entry = {0};
        struct bytes text = {0};
        wire_add_message(&entry, field->id, slice_str(rows[i].encoded));
        describe_entry(bytes_slice(&entry), &text);
        expect_text(&text, rows[i].text);
        bytes_deinit(&entry);
    }
}

static void test_transactions(void **state)
{
    (void)state;
    Etcdserverpb__Compare c[4];
    for (size_t i = 0; i < ARRAY_LEN(c); i++) {
        etcdserverpb__compare__init(&c[i]);
        c[i].target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VALUE;
    }
    c[0].result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__NOT_EQUAL;
    c[0].target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE;
    c[0].key = c[0].range_end = c[1].key = c[2].key = bin("k", 1);
    c[0].value = bin("secret", 6);
    c[1].result = c[0].result + 1;
    c[1].target = c[0].target + 1;
    c[3].target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RangeRequest range = fixture_range_request("r", "", -1);
    Etcdserverpb__TxnRequest inner = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__TxnRequest outer = ETCDSERVERPB__TXN_REQUEST__INIT;
    put.value = c[0].value;
    Etcdserverpb__RequestOp ops[] = {fixture_op(&put.base), fixture_op(&range.base),
                                     fixture_op(&inner.base)};
    outer.compare = (Etcdserverpb__Compare *[]){c, c + 1, c + 2, c + 3};
    outer.n_compare = 4;
    outer.success = (Etcdserverpb__RequestOp *[]){ops + 1, ops + 2};
    outer.n_success = 2;
    inner.failure = (Etcdserverpb__RequestOp *[]){ops};
    inner.n_failure = 1;
    struct bytes text = {0};
    describe_txn(&outer, &text);
    expect_text(&text, "compare:<result:NOT_EQUAL target:LEASE key:\"k\" value_size:6 "
                       "range_end:\"k\"  key:\"k\"  key:\"k\"  mod_revision:0> "
                       "success:<request_range:{key:\"r\" revision:-1} request_txn:<compare:<> "
                       "success:<> failure:<request_put:<value_size:6 >>>> failure:<>");
    Etcdserverpb__HashResponse hash = ETCDSERVERPB__HASH_RESPONSE__INIT;
    hash.hash = UINT32_MAX;
    describe_message(&hash.base, &text);
    expect_text(&text, "hash:4294967295");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_quotes),
        cmocka_unit_test(test_entries),
        cmocka_unit_test(test_bound),
        cmocka_unit_test(test_each_kind_of_entry),
        cmocka_unit_test(test_transactions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
