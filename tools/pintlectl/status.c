/* status.c - the command `status`: one look at what the dashboard shows all the time. */
#include <math.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/size.h"
#include "base/text.h"
#include "recovery/diagnosis/summary.h"
#include "tools/cli/table.h"
#include "tools/pintlectl/commands.h"
#include "tools/pintlectl/dashboard_poll.h"
#include "tools/pintlectl/print.h"

#define EXIT_UNCHECKED 7      /* etcdctl uses 1 to 6, and 128 */
#define PATIENCE_MS 3000U     /* how long to wait for a member, unless --command-timeout is set */
#define PATIENCE_MIN_MS 1000U /* the least wait; longer than the pause between two questions */
/* Further time, to ask members that are discovered late, and to take several readings of a slow
 * disk. */
#define SAMPLING_MS 3000U
#define LOOK_EVERY_MS 25U
#define NAME_BYTES_MAX 29U /* keeps a usual row within 100 columns */
#define TEXT_COLUMNS 3U
#define ARENA_BYTES 4096U
#define DURATION_MAX_S 1e15 /* fits an integer, whatever a member reports */
#define NS_PER_MS 1000000U

static const char *const head[] = {"name", "role",        "health", "store",
                                   "sync", "certificate", "backup", "release"};

/* Polls until no outstanding answer could change the diagnosis, or the time is up, and returns the
 * view of that moment. It lives in *arena. */
static struct store_view look(const struct ctl *ctl, struct arena **arena)
{
    const struct flag_value *timeout = flag(&ctl->flags, OPT_COMMAND_TIMEOUT);
    struct poller *poller = poller_start(ctl);
    uint64_t patience_ms = timeout->changed
                               ? MAX((uint64_t)timeout->number / NS_PER_MS, PATIENCE_MIN_MS)
                               : PATIENCE_MS;
    uint64_t end_ms = now_ns() / NS_PER_MS + patience_ms + SAMPLING_MS;
    for (;;) {
        *arena = xarena_create(ARENA_BYTES);
        struct store_view view = poller_view(poller, *arena, patience_ms);
        if (!view.needs_time || (view.facts->now_ms >= end_ms && !view.awaits_former)) {
            return view;
        }
        arena_destroy(arena);
        sleep_ms(LOOK_EVERY_MS);
    }
}

/* Shortens a long name for the table, without cutting a UTF-8 character in two. The findings below
 * the table show the whole name. */
static const char *name_cell(struct arena *a, const char *name)
{
    int len = NAME_BYTES_MAX - strlen("...");
    if (strlen(name) <= NAME_BYTES_MAX) {
        return name;
    }
    while (((unsigned char)name[len] & 0xc0) == 0x80) {
        len--;
    }
    return str_printf(a, "%.*s...", len, name);
}

static const char *duration_cell(struct arena *a, double s)
{
    return local_backups_duration(a, (int64_t)fmin(fmax(s, 0), DURATION_MAX_S));
}

static void fill_row(struct arena *a, const char **row, const struct member_view *m, double wall_s)
{
    row[0] = name_cell(a, m->name);
    row[1] = m->role[0] != '\0' ? m->role : "-";
    row[3] = isnan(m->store_bytes) ? "-" : str_copy(a, SIZE_TEXT(m->store_bytes));
    row[4] = isnan(m->sync_s) ? "-"
             : m->sync_s < 10 ? str_printf(a, "%.0f ms", ceil(1000 * m->sync_s))
                              : duration_cell(a, m->sync_s);
    row[5] = isnan(m->certificate_s)     ? "-"
             : m->certificate_s < wall_s ? "expired"
                                         : duration_cell(a, m->certificate_s - wall_s);
    row[6] = isnan(m->backup_s) ? "-"
             : m->backup_s == 0 ? "none"
                                : duration_cell(a, wall_s - m->backup_s);
    row[7] = str_eq(m->product, "etcd") ? str_trim(a, str_printf(a, "etcd %s", m->release))
             : m->release[0] != '\0'    ? m->release
                                        : "-";
}

/* Each member's spans are listed apart, since a restore reads the directory of one host. */
static void print_backups(struct arena *a, const struct store_view *view)
{
    const char *heading = "\nRestorable now:\n";
    EACH_MEMBER (m, view) {
        const char *const *lines = local_backups_lines(a, &m->backups, view->facts->wall_s);
        for (size_t i = 0; lines[i] != NULL; i++, heading = "") {
            (void)printf("%s  %s%s%s\n", heading, i == 0 ? m->name : "", i == 0 ? " in " : "",
                         lines[i]);
        }
    }
    const struct member_view *reporter = view->bucket_reporter;
    if (reporter != NULL && reporter->metrics->bucket.end_revision > 0) {
        const struct metric_facts *x = reporter->metrics;
        (void)printf("%s  the bucket: revisions %.0f to %.0f\n", heading, x->bucket_first_revision,
                     x->bucket.end_revision);
        double from_s = ceil(x->bucket_from_s), to_s = floor(x->bucket_to_s);
        if (from_s > 0 && from_s <= to_s && to_s < LOCAL_TIME_END_S) {
            (void)printf("    %s to %s\n", local_backups_time(a, (int64_t)from_s),
                         local_backups_time(a, (int64_t)to_s));
        }
    }
}

static void print_text(struct arena *a, const struct store_view *view,
                       const struct store_finding *findings)
{
    const char **cells = xarena_calloc(a, view->n_members, sizeof(head));
    const char **row = cells;
    EACH_MEMBER (m, view) {
        fill_row(a, row, m, (double)view->facts->wall_s);
        row[2] = store_health_of(m, findings);
        row += ARRAY_LEN(head);
    }
    table_print_plain(head, ARRAY_LEN(head), TEXT_COLUMNS, cells, view->n_members, stdout);
    EACH_MEMBER (m, view) {
        if (m->joining.state == JOINING_COPYING) {
            (void)printf("\n%s at %s is copying the store: %s.\n", m->name, m->peer_url,
                         m->joining.text);
        }
    }
    print_backups(a, view);
    (void)fputs(findings == NULL || findings->level == STORE_ADVICE ? "\nNo faults.\n" : "",
                stdout);
    for (const struct store_finding *f = findings; f != NULL; f = f->next) {
        (void)printf("\n%s: %s.\n",
                     f->level == STORE_ADVICE      ? "Advice"
                     : f->level == STORE_UNCHECKED ? "Not checked"
                                                   : "Fault",
                     f->title);
        if (f->detail[0] != '\0') {
            (void)printf("  %s\n", f->detail);
        }
        (void)printf("  Fix: %s\n", f->fix);
        STRINGS_EACH (command, f->commands) {
            (void)printf("    %s\n", *command);
        }
    }
}

int ctl_status_run(struct ctl *ctl)
{
    ctl_configure(ctl);
    if (ctl->format == FORMAT_FIELDS || ctl->format == FORMAT_PROTOBUF) {
        print_unsupported(ctl->format);
    }
    struct arena *a = NULL;
    const struct store_view view = look(ctl, &a);
    const struct store_finding *findings = store_findings_of(a, &view);
    if (ctl->format == FORMAT_JSON) {
        struct bytes json = {0};
        bytes_add_str(&json, "{");
        store_summary_json(&json, &view, findings);
        bytes_add_str(&json, "}");
        print_json_line(&json);
    } else {
        print_text(a, &view, findings);
    }
    int code = 0;
    if (findings != NULL &&
        findings->level != STORE_ADVICE) { /* they are sorted with the worst first */
        code = findings->level == STORE_UNCHECKED ? EXIT_UNCHECKED : EXIT_ERROR;
    }
    /* Skip the exit handlers. The poller's threads may still be waiting for members, and use what
     * those handlers would free. */
    _exit(fflush(stdout) == 0 ? code : EXIT_ERROR);
}
