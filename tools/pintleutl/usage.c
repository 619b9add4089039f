/* usage.c - `usage` of a backup, a snapshot or a stopped member's store, ours or etcd's. */
#include "engine/usage.h"

#include <stdlib.h>

#include "base/mem.h"
#include "engine/bolt_store.h"
#include "recovery/migrate/contents.h"
#include "recovery/migrate/layout.h"
#include "tools/pintleutl/source.h"
#include "tools/pintleutl/usage_report.h"
#include "tools/pintleutl/utl.h"

/* The caller frees the path. */
static char *file_of(const char *path)
{
    struct file_path inside = contents_store_path(path);
    return xstrdup(files_exist(inside.text) ? inside.text : path);
}

static enum err count_file(const char *path, struct usage *usage, struct bolt_store_status *status,
                           struct err_ctx *ec)
{
    struct store_file file = {0};
    enum err e = utl_stat(path, ec);
    e = e == OK ? source_open(path, &file, ec) : e;
    e = e == OK ? bolt_store_usage(&file.bolt, usage, status, ec) : e;
    store_file_close(&file);
    return e;
}

static void print(enum utl_format format, struct usage *usage,
                  const struct bolt_store_status *status, struct store_sizes sizes)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    Pintlepb__UsageResponse result = *usage_finish(usage);
    result.header = &header;
    result.first_revision = header.revision = status->revision;
    result.file_bytes = sizes.is_compressed ? sizes.file_bytes : (int64_t)status->bytes;
    result.plain_bytes = sizes.is_compressed ? sizes.plain_bytes : result.file_bytes;
    result.compresses = sizes.is_compressed;
    if (format != FORMAT_JSON) {
        usage_print(&result, format == FORMAT_TABLE);
        return;
    }
    struct bytes json = {0};
    usage_json(&json, &result);
    (void)printf("%.*s\n", (int)json.len, (const char *)json.data);
    bytes_deinit(&json);
}

int usage_file_run(struct utl *u)
{
    enum utl_format format = FORMAT_SIMPLE;
    int code = utl_format(u, &format);
    if (code != 0) {
        return code;
    }
    if (format == FORMAT_FIELDS) {
        return utl_fail(EXIT_BAD_FEATURE, "fields not supported as output format");
    }
    if (u->flags.n_args < 1 || u->flags.n_args > 2) {
        return utl_fail(EXIT_BAD_ARGS, "usage takes a file and at most one prefix");
    }
    Pintlepb__UsageRequest query =
        usage_query(&u->flags, u->flags.n_args == 2 ? u->flags.args[1] : "");
    struct err_ctx why = {{0}};
    struct usage *usage = NULL;
    if (usage_create(&query, &usage, &why) != OK) {
        return utl_fail(EXIT_BAD_ARGS, "%s", why.text);
    }
    struct bolt_store_status status;
    char *path = file_of(u->flags.args[0]);
    enum err e = count_file(path, usage, &status, &why);
    if (e == OK) {
        bool is_ours = files_kind(path) == FILE_LMDB;
        print(format, usage, &status, is_ours ? store_sizes_at(path) : (struct store_sizes){0});
    }
    free(path);
    usage_destroy(&usage);
    return e == OK ? 0 : utl_fail(EXIT_ERROR, "%s", why.text[0] != '\0' ? why.text : err_text(e));
}
