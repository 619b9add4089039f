/* status.c - `snapshot status` and `version`. */
#include <inttypes.h>
#include <unistd.h>

#include "base/assert.h"
#include "engine/bolt_store.h"
#include "engine/history_name.h"
#include "tools/cli/text.h"
#include "tools/pintleutl/source.h"
#include "tools/pintleutl/utl.h"

static void print_status(enum utl_format format, const struct bolt_store_status *st)
{
    struct utl_field f[] = {
        {"Hash", "hash", "hash", "", "", false},
        {"Revision", "revision", "revision", "", "", false},
        {"Keys", "total keys", "totalKey", "", "", false},
        {"Size", "total size", "totalSize", "", "", false},
        {"Version", "version", "version", "", "", true},
    };
    (void)snprintf(f[0].shown, sizeof(f[0].shown), "%" PRIx32, st->hash);
    (void)snprintf(f[0].plain, sizeof(f[0].plain), "%" PRIu32, st->hash);
    (void)snprintf(f[1].shown, sizeof(f[1].shown), "%" PRId64, st->revision);
    (void)snprintf(f[1].plain, sizeof(f[1].plain), "%" PRId64, st->revision);
    (void)snprintf(f[2].shown, sizeof(f[2].shown), "%" PRIu64, st->n_keys);
    (void)snprintf(f[2].plain, sizeof(f[2].plain), "%" PRIu64, st->n_keys);
    char size[TEXT_SIZE_BYTES];
    text_size(st->bytes, size);
    (void)snprintf(f[3].shown, sizeof(f[3].shown), "%s", size);
    (void)snprintf(f[3].plain, sizeof(f[3].plain), "%" PRIu64, st->bytes);
    (void)snprintf(f[4].shown, sizeof(f[4].shown), "%s", st->version);
    (void)snprintf(f[4].plain, sizeof(f[4].plain), "%s", st->version);
    utl_print(format, f, ARRAY_LEN(f));
}

/* Scripts count columns and compare whole objects, so only `fields` gets one more line. The other
 * formats get it on a terminal. */
static void print_history(enum utl_format format, uint64_t history)
{
    if (history != 0 && format == FORMAT_FIELDS) {
        (void)printf("\"History\" : %" PRIx64 "\n", history);
    } else if (history != 0 && isatty(STDOUT_FILENO)) {
        (void)fprintf(stderr, "history %" PRIx64 "\n", history);
    }
}

/* As in etcdutl, damage to the pages has its own message, and goes before damage to a record.
 * Returns the exit code, or 0 if the pages are sound. */
static int tell_damaged_pages(const struct bolt_source *source)
{
    struct err_ctx why = {{0}};
    enum err e = bolt_check(source, &(struct bolt_info){0}, &why);
    return e == OK
               ? 0
               : utl_fail(EXIT_ERROR, "snapshot file integrity check failed. 1 errors found.\n%s",
                          why.text[0] != '\0' ? why.text : err_text(e));
}

int status_run(struct utl *u)
{
    struct err_ctx why = {{0}};
    struct store_file s;
    struct bolt_store_status st;
    enum utl_format format;
    if (u->flags.n_args != 1) {
        return utl_fail(EXIT_BAD_ARGS, "snapshot status requires exactly one argument");
    }
    const char *path = u->flags.args[0];
    if (utl_stat(path, &why) != OK) {
        return utl_fail(EXIT_ERROR, "%s", why.text);
    }
    int code = utl_format(u, &format);
    if (code != 0) {
        return code;
    }
    enum err e = source_open(path, &s, &why);
    if (e == OK) {
        e = bolt_store_status(&s.bolt, &st, &why);
        code = e == OK ? 0 : tell_damaged_pages(&s.bolt);
    }
    bool has_head = e == OK && store_file_read_head(&s, &(struct err_ctx){{0}}) == OK;
    uint64_t history = has_head ? store_head_number(&s.head, BUCKET_META, ROW_SNAPSHOT_HISTORY) : 0;
    store_file_close(&s);
    if (code == 0 && e != OK) {
        code = utl_fail(EXIT_ERROR, "%s", why.text[0] != '\0' ? why.text : err_text(e));
    }
    if (code == 0) {
        print_status(format, &st);
        print_history(format, history);
    }
    return code;
}

int version_run(struct utl *u)
{
    (void)printf("%s version: %s\nAPI version: %s\n", u->program, ETCD_VERSION, ETCD_API_VERSION);
    return 0;
}
