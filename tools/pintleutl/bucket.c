/* bucket.c - see bucket.h. */
#include "tools/pintleutl/bucket.h"

#include <inttypes.h>

#include "api/s3/s3.h"
#include "base/timestamp.h"
#include "recovery/offsite/fetch.h"

struct utl_field bucket_number(const char *title, const char *column, const char *json,
                               int64_t value)
{
    struct utl_field f = {.title = title, .column = column, .json = json};
    (void)snprintf(f.plain, sizeof(f.plain), "%" PRId64, value);
    memcpy(f.shown, f.plain, sizeof(f.shown));
    return f;
}

struct utl_field bucket_word(const char *title, const char *column, const char *json,
                             const char *value)
{
    struct utl_field f = {.title = title, .column = column, .json = json, .quoted = true};
    (void)snprintf(f.plain, sizeof(f.plain), "%.*s", (int)sizeof(f.plain) - 1, value);
    memcpy(f.shown, f.plain, sizeof(f.shown));
    return f;
}

struct utl_field bucket_moment(const char *title, const char *column, const char *json, uint64_t ms)
{
    char text[TIMESTAMP_BYTES];
    (void)timestamp_format((int64_t)(ms + 999) * 1000, TIMESTAMP_SECONDS, text);
    return bucket_word(title, column, json, text);
}

struct utl_field bucket_history(struct offsite_history history)
{
    return bucket_word("History", "history", "history", offsite_history_text(history).text);
}

int bucket_read_words(struct utl *u, enum utl_format *format)
{
    if (!s3_is_url(u->flags.args[0])) {
        return utl_fail(EXIT_BAD_ARGS,
                        "this command takes s3://BUCKET/PREFIX; for a file, use `pintleutl check`");
    }
    int code = utl_format(u, format);
    *format = code == 0 && *format == FORMAT_SIMPLE ? FORMAT_TABLE : *format;
    return code;
}

enum err utl_fetch(struct utl *u, const char *scratch, struct offsite_result *out,
                   struct err_ctx *ec)
{
    const struct offsite_request request = {.url = u->flags.args[0],
                                            .identity_files = flag(&u->flags, OPT_IDENTITY)->list,
                                            .history = flag_text(&u->flags, OPT_HISTORY),
                                            .revision = flag_text(&u->flags, OPT_TO_REVISION),
                                            .time = flag_text(&u->flags, OPT_TO_TIME),
                                            .log = u->log};
    return offsite_fetch(&request, scratch, out, ec);
}
