/* status.c - the command `status`: it prints what cluster/status/diagnose.h finds. */
#include <inttypes.h>
#include <stdio.h>

#include "api/kube/object/json.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/object/words.h"
#include "cluster/keys/rotation.h"
#include "cluster/status/act/inspect.h"
#include "tools/cli/table.h"
#include "tools/pintle-kube/cluster/commands.h"

#define EXIT_UNCHECKED 7                 /* as that of `pintlectl status` */
#define TIME_MAX_S INT64_C(253402300799) /* the end of the year 9999; a later one is left out */

static void set_time(struct arena *a, struct val *map, const char *key, int64_t time_s)
{
    if (time_s > 0 && time_s <= TIME_MAX_S) {
        val_set_str(a, map, key, timestamp_text(a, time_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS));
    }
}

static struct val *backups_tree(struct arena *a, const struct local_backups *b)
{
    struct val *tree = val_new_map(a);
    val_set_str(a, tree, "directory", b->directory);
    val_set_bool(a, tree, "known", b->is_known);
    val_set_int(a, tree, "snapshots", b->n_snapshots);
    set_time(a, tree, "oldestSnapshot", b->oldest_s);
    set_time(a, tree, "newestSnapshot", b->newest_s);
    val_set_int(a, tree, "missingBytes", b->missing_bytes);
    return tree;
}

static void add_report(struct arena *a, struct val *host, const struct server_report *report)
{
    set_time(a, host, "lastBackup", report->last_backup_s);
    const struct local_backups backups = local_backups_checked(&report->backups);
    if (backups.directory != NULL) {
        val_add(host, "backups", backups_tree(a, &backups));
    }
    val_carry(a, host, report->source, "bucketLagSeconds");
    set_time(a, host, "certificateExpiry", report->certificate_expiry_s);
    set_time(a, host, "authorityExpiry", report->authority_expiry_s);
    set_time(a, host, "time", report->time_s);
    if (report->health.disk_bytes > 0) {
        val_set_int(a, host, "diskFreeBytes", report->health.disk_free_bytes);
    }
}

static struct val *host_tree(struct arena *a, const struct host_row *row)
{
    struct val *host = val_new_map(a);
    val_set_str(a, host, "name", row->name);
    val_set_str(a, host, "role", row->entry != NULL ? "server" : "worker");
    val_add_nonempty(a, host, "store", store_role_name(row->store));
    val_add_nonempty(a, host, "url", row->entry != NULL ? row->entry->url : NULL);
    val_add_nonempty(a, host, "version",
                     row->entry != NULL ? row->entry->version : row->node->version);
    val_add_nonempty(a, host, "error", row->probe != NULL ? row->probe->error : NULL);
    if (row->report != NULL) {
        add_report(a, host, row->report);
    }
    val_add_nonempty(a, host, "node", row->node_state);
    val_add_nonempty(a, host, "address", row->node != NULL ? row->node->address : NULL);
    return host;
}

static void add_rotation(struct arena *a, struct val *tree,
                         const struct rotation_progress *progress)
{
    if (progress->serial == 0) {
        return;
    }
    const char *wait = rotation_describe_wait(a, progress);
    val_set_str(a, tree, "rotation.phase", progress->phase);
    val_set_bool(a, tree, "rotation.finished", progress->finished);
    val_set_str(a, tree, "rotation.waitsFor", progress->waits_for);
    val_set_str(
        a, tree, "rotation.text",
        str_printf(a, "%s%s%s", rotation_describe(progress), wait[0] != '\0' ? "; " : "", wait));
}

/* The time is rounded up, so that --to-time with it includes the point. */
static struct val *point_tree(struct arena *a, struct bucket_point point)
{
    struct val *tree = val_new_map(a);
    val_set_int(a, tree, "revision", point.revision);
    set_time(a, tree, "time", point.time_ms / 1000 + (point.time_ms % 1000 > 0));
    return tree;
}

static struct val *bucket_tree(struct arena *a, const struct bucket_report *bucket,
                               const char *retention)
{
    struct val *tree = val_new_map(a);
    val_set_str(a, tree, "history", bucket->history);
    val_add_nonempty(a, tree, "retention", retention);
    if (bucket->to.revision != 0) {
        val_set_str(a, tree, "encryption", bucket->encryption);
        val_add(tree, "from", point_tree(a, bucket->from));
        val_add(tree, "to", point_tree(a, bucket->to));
        val_add(tree, "timeGaps", val_new_bool(a, bucket->has_time_gaps));
        val_add(tree, "newestSnapshot", point_tree(a, bucket->newest_snapshot));
    }
    struct val *earlier = val_add(tree, "earlier", val_new_list(a));
    for (size_t i = 0; i < bucket->n_earlier; i++) {
        val_push(earlier, point_tree(a, bucket->earlier[i]));
    }
    val_set_int(a, tree, "earlierCount", bucket->n_all_earlier);
    val_set_int(a, tree, "holes", bucket->n_holes);
    return tree;
}

/* A note is no fault, and leaves the exit status alone. */
static void add_root_notes(struct arena *a, struct val *tree, const char *host,
                           const struct host_health *health)
{
    const char *const rows[][2] = {{"server", health->server_as_root},
                                   {"DNS server", health->dns_as_root}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (str_or(rows[i][1], "")[0] != '\0') {
            struct val *note = val_append_map(a, tree, "notes");
            val_set_str(a, note, "host", host);
            val_set_str(a, note, "note",
                        str_printf(a, "the %s runs as root: %s", rows[i][0], rows[i][1]));
        }
    }
}

/* What -o json prints. */
static struct val *tree_of(struct arena *a, const struct cluster_facts *facts,
                           const struct diagnosis *found)
{
    struct val *tree = val_new_map(a);
    struct val *hosts = val_add(tree, "hosts", val_new_list(a));
    struct val *faults = val_add(tree, "faults", val_new_list(a));
    const char *own = facts->own.state->identity.name;
    add_root_notes(a, tree, own, &facts->own.health);
    for (size_t i = 0; i < found->n_hosts; i++) {
        val_push(hosts, host_tree(a, &found->hosts[i]));
        if (found->hosts[i].report != NULL && !str_eq(found->hosts[i].name, own)) {
            add_root_notes(a, tree, found->hosts[i].name, &found->hosts[i].report->health);
        }
    }
    for (const struct fault *f = found->faults; f != NULL && f < found->faults + found->n_faults;
         f++) {
        struct val *fault = val_push(faults, val_new_map(a));
        val_set_str(a, fault, "host", f->host);
        val_set_str(a, fault, "kind", fault_kind_name(f->kind));
        val_set_str(a, fault, "fault", f->text);
        val_set_str(a, fault, "fix", fault_fix_text(a, f));
    }
    for (const struct warning *w = found->warnings; w != NULL; w = w->next) {
        struct val *warning = val_append_map(a, tree, "warnings");
        val_set_str(a, warning, "host", w->host);
        val_set_str(a, warning, "warning", w->text);
        val_set_str(a, warning, "fix", w->fix);
    }
    val_add(tree, "unchecked", words_of(a, found->unchecked));
    val_set_bool(a, tree, "quorum", found->quorum == QUORUM_YES);
    val_set_bool(a, tree, "quorumKnown", found->quorum != QUORUM_UNKNOWN);
    val_set_int(a, tree, "voters", (int64_t)found->n_voters);
    val_set_int(a, tree, "votersUp", (int64_t)found->n_voters_up);
    set_time(a, tree, "nodeCertificateExpiry",
             facts->own.state->runs_node ? facts->own.node_expiry_s : 0);
    if (found->record != NULL) {
        val_set_str(a, tree, "id", found->record->id);
        add_rotation(a, tree, &found->record->rotation);
        if (found->bucket != NULL) {
            val_add(tree, "bucket", bucket_tree(a, found->bucket, found->record->backup_retention));
        }
        struct val *features = val_add(tree, "features", val_new_list(a));
        STRINGS_EACH (feature, record_built_ins(a, found->record)) {
            val_push(features, val_new_str(a, *feature));
        }
    }
    return tree;
}

static const char *cell(const struct val *host, const char *key)
{
    const char *text = val_get_str(host, key);
    return text != NULL && text[0] != '\0' ? text : "-";
}

/* A node writes its own status, which must not steer the terminal. */
static const char *printable(struct arena *a, const char *text)
{
    char *copy = str_copy(a, text);
    for (char *c = copy; *c != '\0'; c++) {
        *c = *c >= ' ' && *c <= '~' ? *c : '?';
    }
    return copy;
}

static void print_hosts(struct arena *a, const struct val *hosts)
{
    static const char *const keys[] = {"name",    "role",    "store",      "node",
                                       "address", "version", "lastBackup", "certificateExpiry"};
    static const char *const head[ARRAY_LEN(keys)] = {
        "host",    "role",    "store",       "node",
        "address", "version", "last backup", "certificate expires"};
    const char **cells = xarena_calloc(a, val_count(hosts, ""), sizeof(keys));
    size_t n = 0;
    VAL_EACH (host, hosts) {
        for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
            cells[n++] = printable(a, cell(host, keys[i]));
        }
    }
    table_print_plain(head, ARRAY_LEN(head), ARRAY_LEN(head), cells, n / ARRAY_LEN(head), stdout);
}

static void print_advice(struct arena *a, const struct val *list, const char *title,
                         const char *key)
{
    VAL_EACH (item, list) {
        const char *host = printable(a, val_str(item, "host"));
        printf("\n%s: %s%s%s\n  Fix: %s.\n", title, host, host[0] != '\0' ? ": " : "",
               printable(a, val_str(item, key)), printable(a, val_str(item, "fix")));
    }
}

static const char *point_text(struct arena *a, const struct val *point)
{
    return str_printf(a, "%s (revision %" PRId64 ")", cell(point, "time"),
                      val_int(point, "revision"));
}

static void print_bucket(struct arena *a, const struct val *bucket)
{
    printf("Bucket: history %s", printable(a, val_str(bucket, "history")));
    if (val_has(bucket, "retention")) {
        printf(", retention %s", printable(a, val_str(bucket, "retention")));
    }
    if (!val_has(bucket, "to")) {
        printf("\n  Nothing can be restored.\n");
        return;
    }
    printf(", encryption %s\n", printable(a, val_str(bucket, "encryption")));
    const struct val *from = val_at(bucket, "from");
    const struct val *to = val_at(bucket, "to");
    if (val_has(to, "time")) {
        printf("  Restores any moment from %s to %s\n", cell(from, "time"), cell(to, "time"));
    }
    printf("  Restores any revision from %" PRId64 " to %" PRId64 "%s\n", val_int(from, "revision"),
           val_int(to, "revision"), val_bool(bucket, "timeGaps") ? "; their times have gaps" : "");
    if (val_count(bucket, "earlier") > 0) {
        printf("  Earlier snapshots: %" PRId64 ", back to %s\n", val_int(bucket, "earlierCount"),
               point_text(a, val_first(val_at(bucket, "earlier"))));
    }
    if (val_int(bucket, "holes") > 0) {
        printf("  Holes in the log: %" PRId64 "\n", val_int(bucket, "holes"));
    }
}

static void print_backups(struct arena *a, const struct host_row *row)
{
    const struct local_backups backups = local_backups_checked(&row->report->backups);
    int64_t now_s = row->report->time_s > 0 ? row->report->time_s : 0;
    if (backups.directory != NULL) {
        printf("Backups of %s in %s\n", printable(a, row->name),
               printable(a, local_backups_lines(a, &backups, now_s)[0]));
    }
}

static void print_text(struct arena *a, const struct val *tree, const struct diagnosis *found)
{
    print_hosts(a, val_at(tree, "hosts"));
    if (val_int(tree, "voters") > 0) { /* only a server that answers knows them */
        printf("\nVoters up: %d of %d", (int)val_int(tree, "votersUp"),
               (int)val_int(tree, "voters"));
    }
    printf("\nBuilt in:");
    VAL_EACH (feature, val_at(tree, "features")) {
        printf(" %s", printable(a, val_str(feature, "")));
    }
    printf("\n");
    for (size_t i = 0; i < found->n_hosts; i++) {
        if (found->hosts[i].report != NULL) {
            print_backups(a, &found->hosts[i]);
        }
    }
    if (val_has(tree, "bucket")) {
        print_bucket(a, val_at(tree, "bucket"));
    }
    if (val_has(tree, "rotation") && !val_bool(tree, "rotation.finished")) {
        printf("Rotation: %s\n", printable(a, val_str(tree, "rotation.text")));
    }
    VAL_EACH (note, val_at(tree, "notes")) {
        printf("Note: %s: %s\n", printable(a, val_str(note, "host")),
               printable(a, val_str(note, "note")));
    }
    print_advice(a, val_at(tree, "faults"), "Fault", "fault");
    print_advice(a, val_at(tree, "warnings"), "Warning", "warning");
    STRINGS_EACH (text, found->unchecked) {
        printf("\nNot checked: %s\n", printable(a, *text));
    }
    printf("%s", found->n_faults == 0 && found->unchecked == NULL ? "No faults.\n" : "");
}

void status_print_volume(struct arena *a, const struct volume_facts *volume, const char *remark)
{
    const char *claim = volume->claim != NULL
                            ? str_printf(a, " (claim %s/%s)", volume->namespace, volume->claim)
                            : "";
    printf("The volume %s on %s%s %s.\n", printable(a, volume->path), volume->node,
           printable(a, claim), remark);
}

void status_print_unread(const struct host_state *state)
{
    for (size_t i = 0; i < N_STATE_FILES; i++) {
        if (state->unread[i] != NULL) {
            (void)fprintf(stderr, "Warning: %s\n", state->unread[i]);
        }
    }
}

static void run_status(struct program *p)
{
    struct arena *a = p->arena;
    const char *format = flag_text(p->flags, OPT_OUTPUT);
    options_check(!str_in(format, STRINGS("text", "json")) ? "--output must be text or json"
                                                           : NULL);
    struct cluster_facts *facts = xarena_calloc(a, 1, sizeof(*facts));
    facts->gone = option_list(p->flags, OPT_GONE);
    options_check(host_inspect(a, &p->host, facts));
    const struct diagnosis found = diagnose(a, facts);
    STRINGS_EACH (name, facts->gone) {
        if (!diagnosis_lists(&found, *name)) {
            (void)fprintf(stderr, "Warning: --gone: no host %s is known here\n",
                          str_quote(a, *name));
        }
    }
    const struct val *tree = tree_of(a, facts, &found);
    if (str_eq(format, "json")) {
        struct bytes text = {0};
        kube_json_indent(&text, kube_json_encode(a, tree, NULL), 0);
        printf("%s\n", str_take_bytes(a, &text));
    } else {
        print_text(a, tree, &found);
    }
    p->exit_status = found.n_faults > 0 ? 1 : found.unchecked != NULL ? EXIT_UNCHECKED : 0;
}

static const struct option_group own_options = {.flags = status_flags};
static const struct option_group *const groups[] = {&own_options, &datadir_options, NULL};

const struct kube_command status_command = {
    .name = "status",
    .summary = "Show hosts, quorum, backups and each fault with its fix. A fault gives status 1.",
    .options = groups,
    .run = run_status,
    .brief = true,
};
