/* usage.c - the commands `usage` and `top`. */
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/text.h"
#include "tools/cli/table.h"
#include "tools/pintlectl/commands.h"
#include "tools/pintlectl/endpoints.h"
#include "tools/pintlectl/insight.h"
#include "tools/pintlectl/print.h"
#include "tools/pintleutl/usage_report.h"

#define NS_PER_MS 1000000
#define TOP_TEXT_COLUMNS 3u
#define ARENA_BYTES 4096u

static const char *const top_head[] = {"client",  "method",     "prefix",
                                       "calls/s", "received/s", "sent/s"};

/* One endpoint's part of `top`. */
struct probe {
    pthread_t thread;
    const struct ctl *ctl;
    const Pintlepb__TopRequest *request;
    struct conn_options options;
    Pintlepb__TopResponse *top; /* owned; NULL: see `failure` */
    struct failure failure;
};

static void check_format(const struct ctl *ctl)
{
    if (ctl->format == FORMAT_FIELDS) {
        print_unsupported(ctl->format);
    }
}

/* Without the gRPC code, where the text is a sentence for the user. */
static void describe(const struct failure *failure, char text[FAILURE_TEXT_MAX])
{
    if (failure->code == CLIENT_CODE_UNIMPLEMENTED) {
        (void)snprintf(text, FAILURE_TEXT_MAX, "%s", failure->text);
    } else {
        failure_text(failure, text);
    }
}

int usage_run(struct ctl *ctl)
{
    if (ctl->n_args > 1) {
        ctl_fail(EXIT_BAD_ARGS, "usage takes at most one prefix");
    }
    Pintlepb__UsageRequest query = usage_query(&ctl->flags, ctl->n_args == 1 ? ctl->args[0] : "");
    ctl_connect(ctl);
    check_format(ctl);
    Pintlepb__UsageResponse *usage = NULL;
    struct failure failure;
    if (!insight_usage(ctl->conn, &query, ctl_deadline(ctl), &usage, &failure)) {
        char text[FAILURE_TEXT_MAX];
        describe(&failure, text);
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

static void print_top(const struct probe *probe)
{
    const Pintlepb__TopResponse *top = probe->top;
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
    (void)printf("%s, member %" PRIx64 ", over %.1f s\n", probe->options.endpoints[0],
                 top->header->member_id, seconds);
    if (probe->ctl->format == FORMAT_TABLE) {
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

static void *run_probe(void *arg)
{
    struct probe *probe = arg;
    struct conn *conn = NULL;
    if (conn_open(&probe->options, &conn, &probe->failure)) {
        deadline_ns deadline = ctl_deadline(probe->ctl);
        deadline += deadline == 0 ? 0 : (uint64_t)probe->request->duration_ms * NS_PER_MS;
        bool answered = insight_top(conn, probe->request, deadline, &probe->top, &probe->failure);
        ASSERT(answered == (probe->top != NULL));
    }
    conn_close(&conn);
    return NULL;
}

static void report(const struct probe *probe, bool is_first)
{
    if (probe->top == NULL) {
        char text[FAILURE_TEXT_MAX];
        describe(&probe->failure, text);
        (void)fprintf(stderr, "Error: %s: %s\n", probe->options.endpoints[0], text);
    } else if (probe->ctl->format == FORMAT_JSON) {
        struct bytes json = {0};
        insight_top_json(&json, probe->top);
        print_json_line(&json);
    } else if (probe->ctl->format == FORMAT_PROTOBUF) {
        (void)print_message(probe->ctl, &probe->top->base);
    } else {
        (void)fputs(is_first ? "" : "\n", stdout);
        print_top(probe);
    }
}

/* Each member sees only its own clients, so all endpoints are asked, and for the same time. */
int top_run(struct ctl *ctl)
{
    if (ctl->n_args != 0) {
        ctl_fail(EXIT_BAD_ARGS, "top takes no arguments");
    }
    int64_t duration_ms = flag_number(&ctl->flags, OPT_DURATION) / NS_PER_MS;
    Pintlepb__TopRequest request = PINTLEPB__TOP_REQUEST__INIT;
    /* The member names the range when it refuses 1. */
    request.duration_ms = duration_ms > 0 && duration_ms < UINT32_MAX ? (uint32_t)duration_ms : 1;
    request.limit = usage_flag_count(&ctl->flags, OPT_LIMIT);
    ctl_configure(ctl);
    check_format(ctl);
    struct endpoint_list endpoints = endpoints_of(ctl);
    struct probe *probes = cli_alloc(ctl->arena, (endpoints.n + 1) * sizeof(*probes));
    for (size_t i = 0; i < endpoints.n; i++) {
        probes[i] = (struct probe){
            .ctl = ctl, .request = &request, .options = ctl_options_for(ctl, &endpoints.texts[i])};
        if (pthread_create(&probes[i].thread, NULL, run_probe, &probes[i]) != 0) {
            ctl_fail(EXIT_ERROR, "cannot start a thread for %s", endpoints.texts[i]);
        }
    }
    int code = 0;
    for (size_t i = 0; i < endpoints.n; i++) {
        (void)pthread_join(probes[i].thread, NULL);
        report(&probes[i], i == 0);
        code = probes[i].top == NULL ? EXIT_ERROR : code;
        pintlepb__top_response__free_unpacked(probes[i].top, NULL);
    }
    return code;
}
