/* undo.c - the commands `changes` and `undo`. */
#include <inttypes.h>
#include <unistd.h>

#include "base/quote.h"
#include "base/shell_word.h"
#include "base/timestamp.h"
#include "tools/pintlectl/commands.h"
#include "tools/pintlectl/print.h"
#include "tools/pintlectl/undo_plan.h"
#include "tools/pintleutl/usage_report.h"

static const struct {
    const char *action, *reason;
} steps[UNDO_STEPS] = {
    [UNDO_CREATE] = {"create", "deleted"},
    [UNDO_OVERWRITE] = {"overwrite", "changed"},
    [UNDO_DELETE] = {"delete", "created"},
    [UNDO_NEEDS_OVERWRITE] = {"skip", "needs --overwrite"},
    [UNDO_NEEDS_DELETE] = {"skip", "needs --delete"},
    [UNDO_LEASED] = {"skip", "has a lease"},
    [UNDO_TRANSIENT] = {"skip", "created and deleted within these revisions"},
    [UNDO_CHANGED_LATER] = {"conflict", "changed later"},
    [UNDO_DELETED_LATER] = {"conflict", "deleted later"},
    [UNDO_IN_PLACE] = {"done", "already as before"},
};

/* Gives the reader of the change history a connection. It logs in again each time, because the
 * token may have expired while the backups were read. */
static enum err lend_client(void *arg, struct client **out, struct err_ctx *ec)
{
    struct ctl *ctl = arg;
    struct failure failure;
    if (conn_log_in(ctl->conn, ctl_deadline(ctl), &failure) &&
        conn_fresh_client(ctl->conn, ctl_deadline(ctl), out, &failure)) {
        return OK;
    }
    return err_set(ec, ERR_IO, "%s", failure.text);
}

/* Opens the change history of the prefix in the command's argument, runs `body`, and closes it
 * again. */
static int with_change_history(struct ctl *ctl,
                               enum err (*body)(struct ctl *, struct change_history *,
                                                struct err_ctx *))
{
    ctl_connect(ctl);
    if (ctl->format != FORMAT_SIMPLE && ctl->format != FORMAT_JSON) {
        print_unsupported(ctl->format);
    }
    const char *from = flag_text(&ctl->flags, OPT_FROM);
    const char *own_backups = ctl->uses_host ? ctl->host.member.backups : NULL;
    struct change_history_config config = {
        .connect = lend_client,
        .connect_arg = ctl,
        .prefix = slice_str(ctl->args[0]),
        .backups = from[0] != '\0' ? from : own_backups,
        .identity_files = flag(&ctl->flags, OPT_IDENTITY)->list,
        .log = log_create(STDERR_FILENO, LOG_INFO, LOG_CONSOLE, clock_real())};
    struct change_history *change_history = NULL;
    struct err_ctx ec = {{0}};
    enum err e = change_history_open(&config, &change_history, &ec);
    e = e == OK ? body(ctl, change_history, &ec) : e;
    change_history_close(&change_history);
    log_destroy(&config.log);
    if (e != OK) {
        ctl_fail(EXIT_ERROR, "%s", ec.text);
    }
    return 0;
}

/* Prints one change, or one step of a plan. `name` is the JSON field that holds `remark`. `command`
 * is the command that would restore a deleted value, or NULL. */
static void print_line(const struct ctl *ctl, const char *action, struct slice key,
                       int64_t revision, const char *name, const char *remark, const char *command)
{
    struct bytes line = {0};
    if (ctl->format == FORMAT_JSON) {
        bytes_printf(&line, "{\"revision\":%" PRId64 ",\"action\":\"%s\",", revision, action);
        usage_json_text(&line, "key", binary(key));
        bytes_printf(&line, ",\"%s\":", name);
        quote_json(&line, slice_str(remark));
        if (command != NULL) {
            bytes_add_str(&line, ",\"deleted_value_command\":");
            quote_json(&line, slice_str(command));
        }
        bytes_add_str(&line, "}");
    } else {
        bytes_printf(&line, "%" PRId64 "  %-9s  ", revision, action);
        quote_text(&line, key);
        if (remark[0] != '\0') {
            bytes_printf(&line, "  (%s)", remark);
        }
        if (command != NULL) {
            bytes_printf(&line, "  * for its last value: %s", command);
        }
    }
    (void)printf("%.*s\n", (int)line.len, (const char *)line.data);
    bytes_deinit(&line);
}

static void warn_of_gap(int64_t after, int64_t last)
{
    (void)fprintf(stderr,
                  "Warning: no unbroken log has revisions %" PRId64 " to %" PRId64
                  ". They count as one, and the old values are those of revision %" PRId64 ".\n",
                  after + 1, last, after);
}

/* --- changes --- */

static enum err print_change(void *ctl, const struct key_change *change, struct err_ctx *ec)
{
    (void)ec;
    char time[TIMESTAMP_BYTES] = "";
    if (change->time_ms != 0) {
        (void)timestamp_format((int64_t)change->time_ms * 1000, TIMESTAMP_SECONDS, time);
    }
    const char *action = change->after.mod_revision == 0    ? "deleted"
                         : change->before.mod_revision == 0 ? "created"
                                                            : "changed";
    print_line(ctl, action, change->key, change->revision, "time", time, NULL);
    return OK;
}

static enum err print_gap(void *ctl, int64_t after, int64_t last, struct err_ctx *ec)
{
    (void)ctl;
    (void)ec;
    warn_of_gap(after, last);
    return OK;
}

static enum err list_changes(struct ctl *ctl, struct change_history *change_history,
                             struct err_ctx *ec)
{
    const char *since = flag_text(&ctl->flags, OPT_SINCE);
    int64_t after = change_history_live_start(change_history);
    enum err e = OK;
    if (since[0] != '\0') {
        e = change_history_resolve(change_history, since, &after, ec);
    } else if (after > 1 && flag_text(&ctl->flags, OPT_FROM)[0] != '\0') {
        e = change_history_earlier_start(change_history, after, &after, ec);
    }
    if (e == OK && since[0] == '\0' && after > 1) {
        (void)fprintf(stderr, "These are the changes after revision %" PRId64 ".\n", after);
    }
    const struct change_history_visitor visit = {
        .change = print_change, .gap = print_gap, .arg = ctl};
    return e == OK ? change_history_read(change_history, after, &visit, ec) : e;
}

int changes_run(struct ctl *ctl)
{
    return with_change_history(ctl, list_changes);
}

/* --- undo --- */

static enum err pin(struct ctl *ctl, struct change_history *change_history, struct undo_plan *plan,
                    struct err_ctx *ec)
{
    const char *span = flag_text(&ctl->flags, OPT_REVISIONS);
    if (span[0] == '\0') {
        enum err e = change_history_resolve(change_history, flag_text(&ctl->flags, OPT_SINCE),
                                            &plan->first, ec);
        plan->first++;
        plan->last = change_history_present(change_history);
        return e;
    }
    return change_history_parse_span(change_history, span, &plan->first, &plan->last, ec);
}

static const char *command_for(struct arena *a, const struct ctl *ctl, int64_t revision)
{
    const char *from = flag_text(&ctl->flags, OPT_FROM);
    struct bytes command = {0};
    bytes_printf(&command, "pintlectl undo --apply --revisions %" PRId64, revision);
    if (from[0] != '\0') {
        bytes_printf(&command, " --from %s", shell_word(a, from));
    }
    const char *const *file = flag(&ctl->flags, OPT_IDENTITY)->list;
    for (; file != NULL && *file != NULL; file++) {
        bytes_printf(&command, " --identity %s", shell_word(a, *file));
    }
    bytes_printf(&command, "%s %s", ctl->args[0][0] == '-' ? " --" : "",
                 shell_word(a, ctl->args[0]));
    return str_take_bytes(a, &command);
}

static void print_plan(const struct ctl *ctl, const struct undo_plan *plan)
{
    size_t n[UNDO_STEPS] = {0}, n_marked = 0;
    struct arena *scratch = xarena_create(4096);
    DICT_EACH_VALUE (const struct undo_row, row, &plan->rows) {
        enum undo_step step = undo_decide(plan, row);
        bool is_conflict = step == UNDO_CHANGED_LATER || step == UNDO_DELETED_LATER;
        bool is_marked = undo_misses_deleted_value(row);
        print_line(ctl, steps[step].action, row->key,
                   is_conflict ? row->later_revision : row->revision, "reason", steps[step].reason,
                   is_marked ? command_for(scratch, ctl, row->revision) : NULL);
        arena_reset(scratch);
        n[step]++;
        n_marked += is_marked;
    }
    arena_destroy(&scratch);
    if (plan->gap_last != 0) {
        warn_of_gap(plan->gap_after, plan->gap_last);
    }
    size_t n_writes = n[UNDO_CREATE] + n[UNDO_OVERWRITE] + n[UNDO_DELETE];
    size_t n_conflicts = n[UNDO_CHANGED_LATER] + n[UNDO_DELETED_LATER];
    if (ctl->format == FORMAT_JSON) {
        (void)printf("{\"revisions\":\"%s\",\"writes\":%zu,\"has_gap\":%s}\n",
                     plan->first > plan->last
                         ? ""
                         : str_printf(ctl->arena, "%" PRId64 "-%" PRId64, plan->first, plan->last),
                     n_writes, yes_no(plan->gap_last != 0));
        return;
    }
    (void)printf("Plan: %zu to create, %zu to overwrite, %zu to delete, %zu in conflict, "
                 "%zu skipped.\n",
                 n[UNDO_CREATE], n[UNDO_OVERWRITE], n[UNDO_DELETE], n_conflicts,
                 plan->rows.n - n_writes - n_conflicts - n[UNDO_IN_PLACE]);
    if (n_marked > 0) {
        (void)printf("* Keys that were deleted with a value that this plan does not restore: %zu. "
                     "Their commands need your connection flags, and pass over keys that a plan "
                     "has already written.\n",
                     n_marked);
    }
    if (n_writes > 0 && !flag_yes(&ctl->flags, OPT_APPLY)) {
        (void)printf("Nothing was written. To go ahead, run the command with --revisions %" PRId64
                     "-%" PRId64 " --apply%s.\n",
                     plan->first, plan->last,
                     flag_text(&ctl->flags, OPT_SINCE)[0] != '\0' ? " in place of --since" : "");
    }
}

static void print_unwritten(const struct ctl *ctl, const struct undo_row *row, const char *refusal)
{
    print_line(ctl, refusal != NULL ? "refused" : "conflict", row->key, row->revision, "reason",
               str_or(refusal, "changed just now"), NULL);
}

/* Fails if a key is not as it was before the mistake. Keys with a lease do not count, because they
 * come and go in a cluster's normal work. */
static enum err check_complete(const struct undo_plan *plan, const struct undo_result *result,
                               struct err_ctx *ec)
{
    size_t n[UNDO_STEPS] = {0};
    DICT_EACH_VALUE (const struct undo_row, row, &plan->rows) {
        n[undo_decide(plan, row)]++;
    }
    size_t n_conflicts = n[UNDO_CHANGED_LATER] + n[UNDO_DELETED_LATER] + result->n_overtaken;
    if (n_conflicts + n[UNDO_NEEDS_OVERWRITE] + n[UNDO_NEEDS_DELETE] == 0) {
        return OK;
    }
    return err_set(ec, ERR_EXISTS,
                   "keys were left out: %zu changed after these revisions, %zu need --overwrite, "
                   "and %zu need --delete",
                   n_conflicts, n[UNDO_NEEDS_OVERWRITE], n[UNDO_NEEDS_DELETE]);
}

static enum err carry_out(struct ctl *ctl, const struct undo_plan *plan, struct err_ctx *ec)
{
    struct undo_result result = {0};
    struct failure failure;
    (void)fflush(stdout);
    bool is_up = undo_apply(ctl, plan, print_unwritten, &result, &failure);
    if (ctl->format == FORMAT_JSON) {
        (void)printf("{\"written\":%zu}\n", result.n_written);
    } else {
        (void)printf("Keys written: %zu.\n", result.n_written);
    }
    if (!is_up) {
        return err_set(ec, ERR_IO, "%s; run the same command again to finish", failure.text);
    }
    return result.n_refused == 0
               ? check_complete(plan, &result, ec)
               : err_set(ec, ERR_INVALID, "the store refused %zu of the writes", result.n_refused);
}

static enum err undo(struct ctl *ctl, struct change_history *change_history, struct err_ctx *ec)
{
    struct undo_plan plan = {.may_overwrite = flag_yes(&ctl->flags, OPT_OVERWRITE),
                             .may_delete = flag_yes(&ctl->flags, OPT_DELETE)};
    enum err e = pin(ctl, change_history, &plan, ec);
    e = e == OK ? undo_plan_read(&plan, change_history, ec) : e;
    if (e == OK) {
        print_plan(ctl, &plan);
    }
    e = e == OK && flag_yes(&ctl->flags, OPT_APPLY) ? carry_out(ctl, &plan, ec) : e;
    undo_plan_deinit(&plan);
    return e;
}

int undo_run(struct ctl *ctl)
{
    bool is_pinned = flag_text(&ctl->flags, OPT_REVISIONS)[0] != '\0';
    if (is_pinned == (flag_text(&ctl->flags, OPT_SINCE)[0] != '\0')) {
        ctl_fail(EXIT_BAD_ARGS, "undo takes either --since or --revisions");
    }
    if (!is_pinned && flag_yes(&ctl->flags, OPT_APPLY)) {
        ctl_fail(EXIT_BAD_ARGS, "--apply needs --revisions, so that no later write is taken back; "
                                "the plan without --apply prints them");
    }
    return with_change_history(ctl, undo);
}
