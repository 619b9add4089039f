/* fuzz_report.c - any bytes as a log, as settings and as metrics. Sieved JSON stays JSON. */
#include "base/text.h"
#include "tools/lib/report/records.h"
#include "tools/lib/report/settings.h"
#include "tools/lib/report/sieve.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct flag table[] = {{"name", .kind = FLAG_STRING},
                                    {"debug", .kind = FLAG_BOOL},
                                    {"timeout", .kind = FLAG_DURATION},
                                    {"store-flag", .kind = FLAG_WORDS},
                                    {0}};
static const struct flag *const tables[] = {table, NULL};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct slice input = slice_of(data, size);
    struct bytes out = {0};
    if (records_sieve_json(&out, input, tables)) {
        struct bytes again = {0};
        ASSERT(records_sieve_json(&again, bytes_slice(&out), tables));
        bytes_deinit(&again);
    }
    (void)records_sieve_log(&out, input, tables);
    bytes_reset(&out);
    sieve_metrics(&out, input);
    struct settings settings = {.arena = xarena_create(0), .tables = tables};
    settings_read_file(&settings, input);
    for (size_t i = 0; i < settings.n; i++) {
        setting_print(&out, &settings.items[i]);
    }
    ASSERT(out.len == 0 || memchr(out.data, '@', out.len) == NULL);
    arena_destroy(&settings.arena);
    bytes_deinit(&out);
    return 0;
}
