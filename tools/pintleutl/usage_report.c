/* usage_report.c - see usage_report.h. */
#include "tools/pintleutl/usage_report.h"

#include <inttypes.h>

#include "base/quote.h"
#include "base/size.h"
#include "base/text.h"
#include "engine/usage.h"
#include "tools/cli/table.h"
#include "tools/pintleutl/utl.h"

#define ARENA_BYTES 4096u

static const char *const head[] = {"prefix", "keys", "live", "history", "old versions", "share"};

uint32_t usage_flag_count(const struct flag_set *flags, const struct flag_key *key)
{
    uint64_t count = (uint64_t)flag_number(flags, key);
    return count < UINT32_MAX ? (uint32_t)count : UINT32_MAX;
}

Pintlepb__UsageRequest usage_query(const struct flag_set *flags, const char *prefix)
{
    Pintlepb__UsageRequest query = PINTLEPB__USAGE_REQUEST__INIT;
    query.prefix = (ProtobufCBinaryData){strlen(prefix), (uint8_t *)(uintptr_t)prefix};
    query.depth = usage_flag_count(flags, OPT_DEPTH);
    query.limit = usage_flag_count(flags, OPT_LIMIT);
    return query;
}

/* --- columns --- */

const char *usage_cell(struct arena *arena, ProtobufCBinaryData text)
{
    struct bytes cell = {0};
    quote_text(&cell, slice_of(text.data, text.len));
    return str_take_bytes(arena, &cell);
}

const char *usage_size_cell(struct arena *arena, uint64_t bytes)
{
    char text[TEXT_SIZE_BYTES];
    return str_copy(arena, text_size(bytes, text));
}

static void fill_counts(struct arena *arena, const char **cells,
                        const Pintlepb__UsageCounts *counts, uint64_t total_bytes)
{
    double share = total_bytes == 0 ? 0 : (double)usage_bytes(counts) / (double)total_bytes;
    cells[1] = str_printf(arena, "%" PRIu64, counts->keys);
    cells[2] = usage_size_cell(arena, counts->live_bytes);
    cells[3] = usage_size_cell(arena, counts->history_bytes);
    cells[4] = str_printf(arena, "%" PRIu64, counts->old_versions);
    cells[5] = str_printf(arena, "%.1f%%", 100 * share);
}

static const char *name_cell(struct arena *arena, const Pintlepb__UsageRow *row)
{
    if (row->prefix.len == 0) {
        return "(other keys)";
    }
    return str_printf(arena, "%s%s%s", usage_cell(arena, row->prefix), row->is_key ? "" : "*",
                      row->is_rest ? " (rest)" : "");
}

static void print_notes(struct arena *arena, const Pintlepb__UsageResponse *usage)
{
    (void)printf("\nThe file has %s", usage_size_cell(arena, (uint64_t)usage->file_bytes));
    if (usage->quota_bytes > 0) {
        (void)printf(", and its quota is %s", usage_size_cell(arena, (uint64_t)usage->quota_bytes));
    }
    if (usage->first_revision == usage->header->revision) {
        (void)printf(". Counted at revision %" PRId64 ".\n", usage->first_revision);
    } else {
        (void)printf(". Counted while the revision went from %" PRId64 " to %" PRId64 ".\n",
                     usage->first_revision, usage->header->revision);
    }
    if (usage->compresses || usage->plain_bytes > usage->file_bytes) {
        (void)printf("%s are compressed. Without that, the store would take %s.\n",
                     usage->compresses ? "Values" : "Only older values",
                     usage_size_cell(arena, (uint64_t)usage->plain_bytes));
    }
    if (usage->folded > 0) {
        (void)printf("Smaller prefixes and keys that count in a shorter row: %" PRIu64
                     ". A higher --limit shows more.\n",
                     usage->folded);
    }
}

void usage_print(const Pintlepb__UsageResponse *usage, bool framed)
{
    struct arena *arena = xarena_create(ARENA_BYTES);
    const char **cells = xarena_calloc(arena, usage->n_rows + 1, sizeof(head));
    const char **line = cells;
    for (size_t i = 0; i < usage->n_rows; i++, line += ARRAY_LEN(head)) {
        line[0] = name_cell(arena, usage->rows[i]);
        fill_counts(arena, line, usage->rows[i]->counts, usage_bytes(usage->total));
    }
    line[0] = "(total)";
    fill_counts(arena, line, usage->total, usage_bytes(usage->total));
    if (framed) {
        table_print(head, ARRAY_LEN(head), cells, usage->n_rows + 1, stdout);
    } else {
        table_print_plain(head, ARRAY_LEN(head), 1, cells, usage->n_rows + 1, stdout);
    }
    print_notes(arena, usage);
    arena_destroy(&arena);
}

/* --- JSON --- */

void usage_json_text(struct bytes *out, const char *name, ProtobufCBinaryData text)
{
    struct bytes escaped = {0};
    quote_text(&escaped, slice_of(text.data, text.len));
    bytes_printf(out, "\"%s\":", name);
    quote_json(out, bytes_slice(&escaped));
    bytes_deinit(&escaped);
}

static void add_counts(struct bytes *out, const Pintlepb__UsageCounts *counts)
{
    bytes_printf(out,
                 "\"keys\":%" PRIu64 ",\"live_bytes\":%" PRIu64 ",\"old_versions\":%" PRIu64
                 ",\"history_bytes\":%" PRIu64 "}",
                 counts->keys, counts->live_bytes, counts->old_versions, counts->history_bytes);
}

void usage_json(struct bytes *out, const Pintlepb__UsageResponse *usage)
{
    bytes_printf(out,
                 "{\"member_id\":\"%" PRIx64 "\",\"revision\":%" PRId64
                 ",\"first_revision\":%" PRId64 ",\"file_bytes\":%" PRId64
                 ",\"plain_bytes\":%" PRId64 ",\"compresses\":%s"
                 ",\"quota_bytes\":%" PRId64 ",\"folded\":%" PRIu64 ",\"total\":{",
                 usage->header->member_id, usage->header->revision, usage->first_revision,
                 usage->file_bytes, usage->plain_bytes, usage->compresses ? "true" : "false",
                 usage->quota_bytes, usage->folded);
    add_counts(out, usage->total);
    bytes_add_str(out, ",\"rows\":[");
    for (size_t i = 0; i < usage->n_rows; i++) {
        const Pintlepb__UsageRow *row = usage->rows[i];
        bytes_add_str(out, i == 0 ? "{" : ",{");
        usage_json_text(out, "prefix", row->prefix);
        bytes_printf(out, ",\"is_key\":%s,\"is_rest\":%s,", row->is_key ? "true" : "false",
                     row->is_rest ? "true" : "false");
        add_counts(out, row->counts);
    }
    bytes_add_str(out, "]}");
}
