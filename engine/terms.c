/* terms.c - see terms.h. */
#include "engine/terms.h"

#include "engine/engine_internal.h"

#define TERM_ROW_PREFIX "term/" /* the term follows, big-endian */
#define PREFIX_BYTES (sizeof(TERM_ROW_PREFIX) - 1)
#define KEY_BYTES (PREFIX_BYTES + sizeof(uint64_t))

static struct slice key_of(uint64_t term, uint8_t key[KEY_BYTES])
{
    memcpy(key, TERM_ROW_PREFIX, PREFIX_BYTES);
    be64_put(key + PREFIX_BYTES, term);
    return slice_of(key, KEY_BYTES);
}

bool terms_is_row(struct slice key)
{
    return key.len == KEY_BYTES && memcmp(key.data, TERM_ROW_PREFIX, PREFIX_BYTES) == 0;
}

struct term_record terms_at(struct slice table, size_t i)
{
    const uint8_t *p = table.data + i * TERM_RECORD_BYTES;
    return (struct term_record){be64_get(p), be64_get(p + 8), be64_get(p + 16), be64_get(p + 24)};
}

void terms_encode(struct term_record record, uint8_t out[TERM_RECORD_BYTES])
{
    be64_put(out, record.term);
    be64_put(out + 8, record.first_index);
    be64_put(out + 16, record.previous_term);
    be64_put(out + 24, record.id);
}

enum err engine_load_terms(struct engine *e, struct bytes *out, struct err_ctx *ec)
{
    struct store_read read = {0};
    lock_read(e);
    enum err err = store_read_begin(e, &read, ec);
    unlock(e);
    if (err != OK) {
        return err;
    }
    const struct backend_ops *ops = store_read_ops(&read);
    struct backend_cursor *cursor = NULL;
    struct slice key;
    struct slice row;
    err = ops->cursor_open(read.read, BUCKET_PINTLE, (struct slice){0}, &cursor, ec);
    while (err == OK && (err = ops->cursor_next(cursor, &key, &row)) == OK) {
        if (terms_is_row(key) && row.len == TERM_RECORD_BYTES) {
            bytes_add(out, row.data, row.len);
        }
    }
    ops->cursor_close(&cursor);
    store_read_end(&read);
    return err == ERR_END ? OK : err_wrap(ec, err, "load the table of terms");
}

void engine_add_term(struct engine *e, struct term_record record)
{
    uint8_t key[KEY_BYTES];
    uint8_t row[TERM_RECORD_BYTES];
    terms_encode(record, row);
    rows_add(&e->entry_rows, BUCKET_PINTLE, key_of(record.term, key), slice_of(row, sizeof(row)));
}

void engine_remove_term(struct engine *e, uint64_t term)
{
    uint8_t key[KEY_BYTES];
    rows_add_delete(&e->entry_rows, BUCKET_PINTLE, key_of(term, key));
}

enum err terms_put(struct backend *b, struct slice table, struct err_ctx *ec)
{
    enum err e = OK;
    for (size_t i = 0; e == OK && i < terms_count(table); i++) {
        uint8_t key[KEY_BYTES];
        struct slice row = slice_of(table.data + i * TERM_RECORD_BYTES, TERM_RECORD_BYTES);
        e = b->ops->put(b, BUCKET_PINTLE, key_of(terms_at(table, i).term, key), row,
                        (struct slice){0}, false, ec);
    }
    return e;
}
