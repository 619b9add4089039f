/* download.c - see download.h. */
#include "recovery/offsite/download.h"

#include "base/files.h"
#include "base/hash.h"
#include "recovery/backup/archive.h"

#define PIECE_BYTES_MAX (2 * ARCHIVE_FRAME_BYTES_MAX)
#define PATIENCE_MS 300000u

enum err downloader_open(struct downloader *d, const char *url, const char *const *identity_files,
                         struct err_ctx *ec)
{
    enum err e = s3_open(url, &d->s3, ec);
    if (e == OK) {
        s3_set_patience(d->s3, PATIENCE_MS);
    }
    STRINGS_EACH (file, identity_files) {
        if (e == OK && (*file)[0] != '\0') {
            e = age_identities_add(&d->identities, *file, ec);
        }
    }
    return e;
}

void downloader_close(struct downloader *d)
{
    age_identities_wipe(&d->identities);
    s3_close(&d->s3);
}

struct checked {
    struct byte_sink out;
    const struct offsite_object *object;
    struct fetch_progress *progress;
    uint64_t n_bytes;
    uint32_t sum;
};

static enum err write_checked(void *arg, struct slice data, struct err_ctx *ec)
{
    struct checked *c = arg;
    c->n_bytes += data.len;
    if (c->object->kind == OFFSITE_SNAPSHOT) {
        fetch_progress_set(c->progress, FETCH_DOWNLOADING, c->n_bytes, c->object->bytes);
    } else if (c->n_bytes > PIECE_BYTES_MAX) {
        return err_set(ec, ERR_CORRUPT, "it is too large");
    }
    c->sum = crc32c(c->sum, data.data, data.len);
    return byte_sink_write(c->out, data, ec);
}

/* Decryption fails with ERR_PERM if no identity fits, and a damaged header looks the same. Both
 * concern only this object, so they become ERR_CORRUPT here. ERR_PERM from the bucket, which
 * refuses access, does not pass through this function and ends the restore. */
static enum err write_encrypted(void *age, struct slice data, struct err_ctx *ec)
{
    enum err e = byte_sink_write(age_sink(age), data, ec);
    return e == ERR_PERM ? ERR_CORRUPT : e;
}

enum err download(struct downloader *d, const struct offsite_object *object, struct byte_sink out,
                  struct err_ctx *ec)
{
    if (object->keys != 0 && d->identities.n == 0) {
        return err_set(ec, ERR_INVALID,
                       "it is encrypted; name the secret key's file in --identity");
    }
    struct checked checked = {.out = out, .object = object, .progress = d->progress};
    struct byte_sink sink = {write_checked, &checked};
    struct age_stream *age = object->keys != 0 ? age_decrypt_begin(&d->identities, sink) : NULL;
    sink = age != NULL ? (struct byte_sink){write_encrypted, age} : sink;
    struct bytes ahead = {0};
    enum err e = prefetch_take(d->prefetch, object, &ahead)
                     ? byte_sink_write(sink, bytes_slice(&ahead), ec)
                     : s3_get(d->s3, offsite_name_of(object).text, sink, ec);
    bytes_deinit(&ahead);
    e = e == ERR_NOT_FOUND ? ERR_CORRUPT : e; /* it was removed since the listing */
    e = e == OK && age != NULL ? age_commit(&age, ec) : e;
    age_abort(&age);
    return e == OK && checked.sum != object->sum
               ? err_set(ec, ERR_CORRUPT, "it is cut or altered: the checksum in its name differs")
               : e;
}

enum err download_piece(struct downloader *d, struct offsite_object *piece, struct logger *log,
                        struct bytes *out, struct err_ctx *ec)
{
    bytes_reset(out);
    enum err e = download(d, piece, byte_sink_to_bytes(out), ec);
    e = err_wrap(ec, e, "%s", offsite_name_of(piece).text);
    if (e == ERR_CORRUPT) {
        log_warn(log, "an object in the bucket cannot be used", F_STR("error", ec->text));
        piece->is_spoiled = true;
        bytes_reset(out);
    }
    return e == ERR_CORRUPT ? OK : e;
}

enum err download_to_file(struct downloader *d, const struct offsite_object *object,
                          const char *path, struct err_ctx *ec)
{
    FILE *file = fopen(path, "we");
    if (file == NULL) {
        return files_fail("create", path, ec);
    }
    fetch_progress_set(d->progress, FETCH_DOWNLOADING, 0, object->bytes);
    enum err e = download(d, object, byte_sink_to_file(file), ec);
    return fclose(file) != 0 && e == OK ? files_fail("write", path, ec) : e;
}
