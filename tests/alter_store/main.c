/* main.c - changes one value in the store of a member that does not run, as no disk error could: its checksum is right again afterwards.
 *
 *     alter_store SNAP_DIR KEY NEW_VALUE [--undecodable]
 *     alter_store SNAP_DIR --row BUCKET KEY VALUE
 *
 * For the tests of corruption checks (tests/system/test_operations.py). Every record of the key gets the new value.
 * A compressed one stays compressed if that value gains by it. Exit code 0: at least one did.
 * With --undecodable, a bit of the compressed value is flipped before the last checksum is computed, as bad memory might do.
 * With --row, a row of another bucket is written, or deleted if VALUE is empty. KEY and VALUE are then hexadecimal.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "engine/backend.h"
#include "engine/format.h"
#include "engine/stored_record.h"

#define CHANGES_MAX 64u

struct change {
    uint8_t key[RECORD_KEY_BYTES_MAX];
    size_t key_len;
    struct buf *kv; /* owned; as it is stored, without the last checksum */
};

static struct buf *encode(struct slice record_key, const struct kv_view *kv, bool compresses)
{
    struct buf *plain = kv_encode_buf(kv);
    struct buf *compressed = compresses ? record_compress(record_key, buf_slice(plain), record_sum(record_key, buf_slice(plain))) : NULL;
    if (compressed == NULL) {
        return plain;
    }
    buf_unref(&plain);
    return compressed;
}

static size_t find_changes(struct backend *b, const char *key, const char *value, struct change *out)
{
    struct backend_read *read = NULL;
    struct backend_cursor *c = NULL;
    struct err_ctx ec = {{0}};
    struct slice k;
    struct slice stored;
    size_t n = 0;
    enum err e = b->ops->read_begin(b, &read, &ec);
    ASSERT(e == OK);
    e = b->ops->cursor_open(read, BUCKET_KEY, (struct slice){0}, &c, &ec);
    ASSERT(e == OK);
    while (n < CHANGES_MAX && b->ops->cursor_next(c, &k, &stored) == OK) {
        struct slice encoded;
        struct kv_view kv;
        struct buf *hold = NULL;
        encoded = stored;
        if (record_read(k, &encoded, &hold) == OK && kv_decode(encoded, &kv) == OK && slice_eq(kv.key, slice_str(key))) {
            kv.value = slice_str(value);
            memcpy(out[n].key, k.data, k.len);
            out[n].key_len = k.len;
            out[n++].kv = encode(k, &kv, record_is_compressed(stored));
        }
        buf_unref(&hold);
    }
    b->ops->cursor_close(&c);
    b->ops->read_end(&read);
    return n;
}

static struct slice from_hex(char *text)
{
    size_t n = strlen(text) / 2;
    for (size_t i = 0; i < n; i++) {
        const char digits[] = {text[2 * i], text[2 * i + 1], 0};
        text[i] = (char)strtoul(digits, NULL, 16);
    }
    return slice_of(text, n);
}

static enum err alter_row(struct backend *b, const char *name, struct slice key, struct slice value, struct err_ctx *ec)
{
    enum bucket bucket = 0;
    while (strcmp(bucket_name(bucket), name) != 0) {
        bucket++;
        ASSERT(bucket < N_BUCKETS);
    }
    return value.len == 0 ? b->ops->del(b, bucket, key, ec) : b->ops->put(b, bucket, key, value, (struct slice){0}, false, ec);
}

int main(int argc, char **argv)
{
    struct err_ctx ec = {{0}};
    struct backend *b = NULL;
    struct change changes[CHANGES_MAX];
    bool is_row = argc == 6 && strcmp(argv[2], "--row") == 0;
    if (!is_row && argc != 4 && (argc != 5 || strcmp(argv[4], "--undecodable") != 0)) {
        (void)fprintf(stderr, "usage: alter_store SNAP_DIR KEY NEW_VALUE [--undecodable] | SNAP_DIR --row BUCKET KEY VALUE\n");
        return 2;
    }
    if (backend_lmdb_open(argv[1], BACKEND_MAP_BYTES_DEFAULT, false, &b, &ec) != OK) {
        (void)fprintf(stderr, "%s\n", ec.text);
        return 2;
    }
    size_t n = is_row ? 0 : find_changes(b, argv[2], argv[3], changes);
    enum err e = b->ops->begin(b, &ec);
    if (e == OK && is_row) {
        e = alter_row(b, argv[3], from_hex(argv[4]), from_hex(argv[5]), &ec);
    }
    for (size_t i = 0; i < n; i++) {
        uint8_t sum[RECORD_SUM_BYTES];
        struct slice key = slice_of(changes[i].key, changes[i].key_len);
        if (argc == 5) {
            struct slice body = buf_slice(changes[i].kv);
            ASSERT(record_is_compressed(body));
            ((uint8_t *)(uintptr_t)body.data)[body.len - 1] ^= 1;
        }
        record_sum_encode(sum, key, buf_slice(changes[i].kv));
        if (e == OK) {
            e = b->ops->put(b, BUCKET_KEY, key, buf_slice(changes[i].kv), slice_of(sum, sizeof(sum)), false, &ec);
        }
        buf_unref(&changes[i].kv);
    }
    if (e == OK) {
        e = format_write(b, b->ops->savings(b), &ec);
    }
    if (e == OK) {
        e = b->ops->commit(b, &ec);
    }
    b->ops->close(&b);
    if (e != OK) {
        (void)fprintf(stderr, "%s\n", ec.text);
        return 2;
    }
    return is_row || n > 0 ? 0 : 1;
}
