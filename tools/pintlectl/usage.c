/* usage.c - the commands `usage` and `top`. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/text.h"
#include "tools/cli/table.h"
#include "tools/pintlectl/commands.h"
#include "tools/pintlectl/insight.h"
#include "tools/pintlectl/print.h"
#include "tools/pintleutl/usage_report.h"

#define NS_PER_MS 1000000
#define TOP_TEXT_COLUMNS 3u
#define ARENA_BYTES 4096u

static const char *const top_head[] = {"client",  "method",     "prefix",
                                       "calls/s", "received/s", "sent/s"};

int usage_run(struct ctl *ctl)
{
    Pintlepb__UsageRequest query = usage_query(&ctl->flags, ctl->n_args == 1 ? ctl->args[0] : "");
    ctl_connect(ctl);
    if (ctl->format == FORMAT_FIELDS) {
        print_unsupported(ctl->format);
    }
    Pintlepb__UsageResponse *usage = NULL;
    struct failure failure;
    if (!insight_usage(ctl->conn, &query, ctl_deadline(ctl), &usage, &failure)) {
        char text[FAILURE_TEXT_MAX];
        insight_failure_text(&failure, text);
        ctl_fail(EXIT_ERROR, "%s", text);
    }
    if (ctl->format == FORMAT_JSON) {
        struct bytes json = {0};
        insight_usage_json(&json, usage);
        print_json_line(&json);
    } else if (ctl->format == FORMAT_PROTOBUF) {
        (void)print_message(ctl, &usage->base);
    } else {
        usage_print(usage, ctl->format == FORMAT_TABLE);
    }
    pintlepb__usage_response__free_unpacked(usage, NULL);
    return 0;
}

static const char *client_cell(struct arena *arena, const Pintlepb__TopRow *row)
{
    const char *address = usage_cell(arena, binary(slice_str(row->address)));
    if (row->other_clients) {
        return "(other clients)";
    }
    return row->user.len == 0 ? address
                              : str_printf(arena, "%s@%s", usage_cell(arena, row->user), address);
}

static const char *prefix_cell(struct arena *arena, const Pintlepb__TopRow *row)
{
    if (row->prefix.len == 0) {
        return row->other_prefixes ? "(rest)" : "-";
    }
    return str_printf(arena, "%s*%s", usage_cell(arena, row->prefix),
                      row->other_prefixes ? " (rest)" : "");
}

static void fill_rates(struct arena *arena, const char **cells, const Pintlepb__TopCounts *counts,
                       double seconds)
{
    cells[0] = str_printf(arena, "%.1f", (double)counts->calls / seconds);
    cells[1] = usage_size_cell(arena, (uint64_t)((double)counts->received_bytes / seconds));
    cells[2] = usage_size_cell(arena, (uint64_t)((double)counts->sent_bytes / seconds));
}

static void print_top(const struct ctl *ctl, const struct endpoint_list *endpoints, size_t at,
                      const void *answer)
{
    const Pintlepb__TopResponse *top = answer;
    if (ctl->format == FORMAT_JSON) {
        struct bytes json = {0};
        insight_top_json(&json, top);
        print_json_line(&json);
        return;
    }
    struct arena *arena = xarena_create(ARENA_BYTES);
    double seconds = (top->duration_ms > 0 ? top->duration_ms : 1) / 1e3;
    const char **cells = xarena_calloc(arena, top->n_rows + 1, sizeof(top_head));
    const char **line = cells;
    for (size_t i = 0; i < top->n_rows; i++, line += ARRAY_LEN(top_head)) {
        line[0] = client_cell(arena, top->rows[i]);
        line[1] = usage_cell(arena, binary(slice_str(top->rows[i]->method)));
        line[2] = prefix_cell(arena, top->rows[i]);
        fill_rates(arena, line + TOP_TEXT_COLUMNS, top->rows[i]->counts, seconds);
    }
    line[0] = "(total)";
    line[1] = line[2] = "";
    fill_rates(arena, line + TOP_TEXT_COLUMNS, top->total, seconds);
    (void)printf("%s, member %" PRIx64 ", over %.1f s\n",
                 insight_escaped(arena, endpoints->texts[at]), top->header->member_id, seconds);
    if (ctl->format == FORMAT_TABLE) {
        table_print(top_head, ARRAY_LEN(top_head), cells, top->n_rows + 1, stdout);
    } else {
        table_print_plain(top_head, ARRAY_LEN(top_head), TOP_TEXT_COLUMNS, cells, top->n_rows + 1,
                          stdout);
    }
    if (top->uncertain_calls > 0 || top->uncertain_bytes > 0) {
        (void)printf("There were too many clients and prefixes to count apart. Up to %.1f calls/s "
                     "and %s/s of a row may count in a coarser row.\n",
                     (double)top->uncertain_calls / seconds,
                     usage_size_cell(arena, (uint64_t)((double)top->uncertain_bytes / seconds)));
    }
    arena_destroy(&arena);
}

static void *ask_top(struct conn *conn, const void *request, deadline_ns deadline,
                     struct failure *failure)
{
    uint64_t duration_ms = ((const Pintlepb__TopRequest *)request)->duration_ms;
    deadline += deadline == 0 ? 0 : duration_ms * NS_PER_MS;
    Pintlepb__TopResponse *top = NULL;
    return insight_top(conn, request, deadline, &top, failure) ? top : NULL;
}

int top_run(struct ctl *ctl)
{
    int64_t duration_ms = flag_number(&ctl->flags, OPT_DURATION) / NS_PER_MS;
    Pintlepb__TopRequest request = PINTLEPB__TOP_REQUEST__INIT;
    /* A duration that does not fit the request is sent as 1 ms. The member refuses that, and its
     * error names the valid range. */
    request.duration_ms = duration_ms > 0 && duration_ms < UINT32_MAX ? (uint32_t)duration_ms : 1;
    request.limit = usage_flag_count(&ctl->flags, OPT_LIMIT);
    return insight_ask_each(ctl, &request, ask_top, print_top, NULL);
}
