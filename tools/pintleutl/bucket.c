/* bucket.c - `snapshot list` and `snapshot verify`: what a bucket holds, and whether it restores. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/size.h"
#include "base/timestamp.h"
#include "tools/cli/table.h"
#include "tools/lib/migrate/migrate.h"
#include "tools/lib/offsite/chain.h"
#include "tools/lib/offsite/fetch.h"
#include "tools/lib/offsite/inventory.h"
#include "tools/pintle/cluster.h"
#include "tools/pintleutl/utl.h"

enum { HISTORY, REVISION, TIME, SIZE, ENCRYPTED, LAST_REVISION, LAST_TIME, N_COLUMNS };

const struct flag verify_flags[] = {
    {"history", '\0', FLAG_STRING, NULL, "History to restore, if the bucket holds several"},
    {"identity", '\0', FLAG_STRING, NULL, "File with the age key that opens the bucket's backups"},
    {"to-revision", '\0', FLAG_STRING, NULL, "Restore this revision instead of the latest"},
    {"to-time", '\0', FLAG_STRING, NULL, "Restore the state at this RFC 3339 time"},
    {.name = NULL},
};

static struct utl_field number(const char *title, const char *column, const char *json,
                               int64_t value)
{
    struct utl_field f = {.title = title, .column = column, .json = json};
    (void)snprintf(f.plain, sizeof(f.plain), "%" PRId64, value);
    memcpy(f.shown, f.plain, sizeof(f.shown));
    return f;
}

static struct utl_field word(const char *title, const char *column, const char *json,
                             const char *value)
{
    struct utl_field f = {.title = title, .column = column, .json = json, .quoted = true};
    (void)snprintf(f.plain, sizeof(f.plain), "%.*s", (int)sizeof(f.plain) - 1, value);
    memcpy(f.shown, f.plain, sizeof(f.shown));
    return f;
}

/* Rounded up, so that --to-time with this text includes the moment. */
static struct utl_field moment(const char *title, const char *column, const char *json, uint64_t ms)
{
    char text[TIMESTAMP_BYTES];
    (void)timestamp_format((int64_t)(ms + 999) * 1000, TIMESTAMP_SECONDS, text);
    return word(title, column, json, text);
}

static struct utl_field history_field(struct offsite_history history)
{
    return word("History", "history", "history", offsite_history_text(history).text);
}

/* Returns 0, or the exit code. Both commands print a table unless another format is asked for. */
static int read_words(struct utl *u, enum utl_format *format)
{
    if (!s3_is_url(u->flags.args[0])) {
        return utl_fail(EXIT_BAD_ARGS,
                        "this command takes s3://BUCKET/PREFIX; for a file, use `pintleutl check`");
    }
    int code = utl_format(u, format);
    *format = code == 0 && *format == FORMAT_SIMPLE ? FORMAT_TABLE : *format;
    return code;
}

/* --- list --- */

struct rows {
    struct utl_field *fields; /* owned; N_COLUMNS for each row */
    size_t n;
};

static void add_row(struct rows *rows, const struct offsite_object *snapshot,
                    const struct offsite_object *end)
{
    rows->fields = xrealloc(rows->fields, (rows->n + 1) * N_COLUMNS * sizeof(*rows->fields));
    struct utl_field *f = &rows->fields[rows->n++ * N_COLUMNS];
    f[HISTORY] = history_field(snapshot->history);
    f[REVISION] = number("Revision", "revision", "revision", snapshot->revision);
    f[TIME] = moment("Time", "time", "time", snapshot->time_ms);
    f[SIZE] = number("Size", "size", "size", (int64_t)snapshot->bytes);
    (void)text_size(snapshot->bytes, f[SIZE].shown);
    f[ENCRYPTED] =
        word("Encrypted", "encrypted", "encrypted", snapshot->keys != 0 ? "true" : "false");
    f[ENCRYPTED].quoted = false;
    f[LAST_REVISION] = number("Last revision", "last revision", "lastRevision", end->revision);
    f[LAST_TIME] = moment("Last time", "last time", "lastTime", end->time_ms);
}

static void add_history(struct utl *u, struct rows *rows, struct offsite_set set)
{
    uint64_t reached = 0;
    for (size_t i = 0; i < set.n && set.objects[i].kind == OFFSITE_SNAPSHOT; i++) {
        const struct offsite_object *end = chain_end(set, &set.objects[i]);
        add_row(rows, &set.objects[i], end);
        reached = end->index;
    }
    const struct offsite_object *beyond = chain_beyond(set, reached);
    if (beyond != NULL) {
        log_warn(u->log, "no snapshot leads to the latest pieces of this history",
                 F_STR("first", offsite_name_of(beyond).text));
    }
}

static void print_rows(enum utl_format format, const struct rows *rows)
{
    if (format != FORMAT_TABLE) {
        for (size_t i = 0; i < rows->n; i++) {
            utl_print(format, &rows->fields[i * N_COLUMNS], N_COLUMNS);
        }
        return;
    }
    const char *head[N_COLUMNS];
    const char **cells = xcalloc(rows->n * N_COLUMNS, sizeof(*cells));
    for (size_t i = 0; i < rows->n * N_COLUMNS; i++) {
        head[i % N_COLUMNS] = rows->fields[i].column;
        cells[i] = rows->fields[i].shown;
    }
    table_print(head, N_COLUMNS, cells, rows->n, stdout);
    free(cells);
}

int list_run(struct utl *u)
{
    enum utl_format format = FORMAT_SIMPLE;
    int code = read_words(u, &format);
    if (code != 0) {
        return code;
    }
    struct err_ctx why = {{0}};
    struct s3 *s3 = NULL;
    struct inventory inventory = {0};
    struct rows rows = {0};
    enum err e = s3_open(u->flags.args[0], &s3, &why);
    e = e == OK ? inventory_list(&inventory, s3, NULL, NULL, &why) : e;
    for (struct offsite_set set = {0}; e == OK && inventory_next(&inventory, &set);) {
        add_history(u, &rows, set);
    }
    if (rows.n > 0) {
        print_rows(format, &rows);
    } else if (e == OK) {
        e = err_set(&why, ERR_NOT_FOUND, "%s holds no snapshots", s3_location(s3));
    }
    free(rows.fields);
    inventory_deinit(&inventory);
    s3_close(&s3);
    return e == OK ? 0 : utl_fail(EXIT_ERROR, "%s", why.text);
}

/* --- verify --- */

enum err utl_fetch(struct utl *u, const char *scratch, struct offsite_result *out,
                   struct err_ctx *ec)
{
    const struct offsite_request request = {.url = u->flags.args[0],
                                            .identity_file = flag_text(&u->flags, "identity"),
                                            .history = flag_text(&u->flags, "history"),
                                            .revision = flag_text(&u->flags, "to-revision"),
                                            .time = flag_text(&u->flags, "to-time"),
                                            .log = u->log};
    return offsite_fetch(&request, scratch, out, ec);
}

/* As `snapshot restore` does, with the log and the store in one directory. */
static enum err found_member(const char *store, const char *dir, struct err_ctx *ec)
{
    struct founders founders = {0};
    struct store_file file = {0};
    enum err e = founders_parse("default=http://localhost:2380", "verify", &founders, ec);
    const struct founding founding = {.cluster_id = founders.cluster_id,
                                      .peers = founders.peers,
                                      .n_peers = founders.n,
                                      .member_id = founders.peers[0].id};
    const struct member_dirs dirs = {files_join(dir, "."), files_join(dir, "wal")};
    e = e == OK ? vfs_real()->ops->mkdir(vfs_real(), dirs.wal.text, ec) : e;
    e = e == OK ? store_file_open(store, &file, ec) : e;
    e = e == OK ? migrate_found(&file, &founding, &dirs, ec) : e;
    store_file_close(&file);
    founders_deinit(&founders);
    return e;
}

static enum err hash_member(const char *dir, struct hash_kv *out, struct err_ctx *ec)
{
    struct engine_config config = {.quota_bytes = INT64_MAX};
    struct engine *engine = NULL;
    enum err e = backend_lmdb_open(dir, BACKEND_MAP_BYTES_DEFAULT, true, &config.backend, ec);
    e = e == OK ? engine_open(&config, &engine, ec) : e;
    e = e == OK ? engine_hash_kv(engine, 0, out, ec) : e;
    engine_close(&engine);
    return e;
}

static enum err verify(struct utl *u, enum utl_format format, const char *dir, struct err_ctx *ec)
{
    struct offsite_result fetched;
    struct hash_kv hash = {0};
    struct file_path scratch = files_join(dir, "fetched");
    enum err e = utl_fetch(u, scratch.text, &fetched, ec);
    e = e == OK ? found_member(fetched.store.text, dir, ec) : e;
    e = e == OK ? hash_member(dir, &hash, ec) : e;
    if (e != OK) {
        return e;
    }
    const struct utl_field fields[] = {
        history_field(fetched.history),
        number("Revision", "revision", "revision", hash.hash_revision),
        moment("Time", "time", "time", fetched.time_ms),
        number("Pieces", "pieces", "pieces", (int64_t)fetched.n_pieces),
        number("Hash", "hash", "hash", hash.hash),
        number("Compact revision", "compact revision", "compactRevision", hash.compact_revision),
    };
    utl_print(format, fields, ARRAY_LEN(fields));
    return fetched.n_damaged == 0
               ? OK
               : err_set(ec, ERR_CORRUPT,
                         "the restore works, but had to pass over damaged objects");
}

int verify_run(struct utl *u)
{
    enum utl_format format = FORMAT_SIMPLE;
    int code = read_words(u, &format);
    if (code != 0) {
        return code;
    }
    struct err_ctx why = {{0}};
    const char *parent = getenv("TMPDIR");
    struct file_path dir =
        files_join(parent != NULL && parent[0] != '\0' ? parent : "/tmp", "pintle-verify-XXXXXX");
    if (mkdtemp(dir.text) == NULL) {
        (void)files_fail("create", dir.text, &why);
        return utl_fail(EXIT_ERROR, "%s", why.text);
    }
    enum err e = verify(u, format, dir.text, &why);
    files_remove(dir.text);
    return e == OK ? 0 : utl_fail(EXIT_ERROR, "%s", why.text[0] != '\0' ? why.text : err_text(e));
}
