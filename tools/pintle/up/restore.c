/* restore.c - `pintle restore` and `pintle recover`, which differ only in their source.
 *
 *     draft ─► plan ─► stop ─► settings and keys ─► marker ─► swap the store ─► record ─► start
 *
 * A crash before the swap leaves the old member's data as it was. After the swap, a reboot may
 * start the new cluster, which then accepts writes. An operator who repeats the interrupted command
 * must not lose those by restoring again. So a marker file names the new cluster and the command's
 * arguments, and a command that matches it only starts the member.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/tls/pki.h"
#include "base/clock.h"
#include "base/linked.h"
#include "base/string_list.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/own_member.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/ask.h"
#include "tools/pintle/up/restore.h"

#define MARKER "unfinished-restore" /* in the state directory */
#define NEXT_STEPS                                                                                 \
    "On each other host, run: ssh THIS-HOST sudo pintle invite | sudo pintle up --join -\n"

/* --- the plan --- */

static int64_t now_us(void)
{
    return (int64_t)(clock_wall_ns(clock_real()) / 1000u);
}

static int64_t known_revision(const struct host *h, const struct restore *r)
{
    return MAX(MAX(engine_revision(r->draft.engine), r->draft.highest_revision),
               MAX(h->record.revision, r->invitation.revision));
}

static void print_consequences(struct host *h, const struct restore *r)
{
    printf("  This host becomes the only member of a new cluster, as %s at %s.\n",
           host_setting(h, OPT_NAME), host_url(h, OPT_ADVERTISE_CLIENT_URLS));
    printf("  The revision jumps ahead, and the old revisions are compacted, so watchers list "
           "again.\n");
    if (r->data.kind == DATA_MEMBER) {
        printf("  This host's store, of history %s, is set aside.\n", r->data.history);
    }
    if (r->has_new_cas) {
        printf("  Without --invitation the cluster gets new CAs, so each application needs a new "
               "invitation.\n");
    }
    if (r->old != NULL) {
        printf("  Warning: if a majority of the old members returns, it serves the old data, and "
               "takes "
               "writes that this cluster never sees. `pintlectl status` keeps asking: %s\n",
               str_join(h->arena, restore_old_urls(h, r), ", "));
    }
}

/* --- carrying it out --- */

static const char *marker_of(struct host *h, const struct restore *r, uint64_t cluster_id)
{
    return str_printf(h->arena, "%" PRIx64 " %s\n", cluster_id,
                      pki_digest(h->arena, slice_str(r->command)));
}

void host_forget_restore(struct host *h)
{
    const char *path = path_join(h->arena, h->state_dir, MARKER);
    if (unlink(path) == 0) {
        host_check(h, files_sync_parent(path, &h->ec));
    }
}

static bool finish_interrupted(struct host *h, const struct restore *r)
{
    const char *path = path_join(h->arena, h->state_dir, MARKER);
    /* If other members have joined the new cluster, the restore was completed, and a marker that
     * still exists is stale. */
    bool has_grown = h->record.cluster_id == r->data.cluster_id && h->record.members != NULL &&
                     h->record.members->next != NULL;
    if (!flag_yes(&h->flags, OPT_APPLY) || r->data.kind != DATA_MEMBER || has_grown ||
        !file_holds(path, slice_str(marker_of(h, r, r->data.cluster_id)))) {
        return false;
    }
    printf("This command was interrupted after it had replaced the store, so it only starts the "
           "member. To restore once more, repeat it.\n");
    host_start(h, NEXT_STEPS);
    return true;
}

static void carry_out(struct host *h, struct restore *r)
{
    struct arena *a = h->arena;
    const struct draft *d = &r->draft;
    host_stop(h);
    r->data = host_read_data(h);
    const struct draft_edits edits = {restore_old_urls(h, r)};
    const char *const *ancestors =
        notes_of(a, auth_names(engine_auth(d->engine), a).roles, NOTE_RESTORED_FROM);

    h->record.phase = h->record.phase < PHASE_ADDED ? PHASE_PENDING : h->record.phase;
    h->record.revoked = host_record_append(a, h->record.revoked, r->invitation.revoked);
    h->record.revision = restore_revision(known_revision(h, r), now_us());
    struct host_record next = draft_new_record(h);
    next.histories =
        host_record_append(a, next.histories, string_list_union(a, ancestors, STRINGS(d->history)));
    draft_finish(h, &r->draft, &edits, &next, next.revision);
    host_write_state(h);
    host_check(h, replace_file(path_join(a, h->state_dir, MARKER),
                               slice_str(marker_of(h, r, next.cluster_id)), 0600, &h->ec));
    host_commit_data(h, &r->data);
    h->record = next;
    host_write_state(h);
    printf("The new cluster begins at revision %" PRId64 ".\n", next.revision);
    host_start(h, NEXT_STEPS);
}

/* Prints the plan for a draft whose source has been read, and carries it out with --apply. `loss`
 * is the sentence that says which writes the new cluster will lack. */
static void conclude(struct host *h, struct restore *r, const char *loss)
{
    struct draft *d = &r->draft;
    draft_open(h, d);
    restore_keep_access(h, r);
    const char *const *roles = auth_names(engine_auth(d->engine), h->arena).roles;
    restore_check_cas(h, r, notes_of(h->arena, roles, NOTE_CA));
    restore_add_members(h, r, notes_members(h->arena, d->engine));
    STRINGS_EACH (url, notes_of(h->arena, roles, NOTE_GONE)) {
        restore_add_old(h, r, "", *url);
    }
    printf("Plan:\n  Restore revision %" PRId64 " of history %s, from %s.\n  %s\n",
           engine_revision(d->engine), str_or(d->history, "unknown"), d->source, loss);
    print_consequences(h, r);
    restore_print_users(h, r);
    if (restore_revision(known_revision(h, r), now_us()) ==
        restore_revision(known_revision(h, r), 0)) {
        printf("  Warning: this host's clock seems to be behind. Correct it, or the revisions of a "
               "restore that this host has not seen may be used again.\n");
    }
    if (r->data.kind == DATA_MEMBER && !str_eq(r->data.history, str_or(d->history, ""))) {
        printf("  That is not this host's present history, so its peers will need --discard %s to "
               "join.\n",
               r->data.history);
    }
    restore_refuse_unless_gone(h, r);
    if (flag_yes(&h->flags, OPT_APPLY)) {
        carry_out(h, r);
    } else {
        printf("Nothing was changed. To carry this out, add --apply.\n");
        draft_drop(d);
    }
}

/* Returns false if an interrupted run of this command only had to be finished. */
static bool prepare(struct host *h, struct restore *r)
{
    host_lock(h);
    host_refuse_foreign_settings(h);
    r->data = host_read_data(h);
    restore_choose_cas(h, r);
    host_choose_settings(h, h->saved == NULL ? r->invitation.settings : NULL, NULL);
    host_check_settings(h);
    if (finish_interrupted(h, r)) {
        return false;
    }
    bool is_blank = h->record.phase == PHASE_NONE && h->saved == NULL;
    if (r->data.kind == DATA_FOREIGN || (is_blank && r->data.kind == DATA_MEMBER)) {
        host_fail(h, "%s holds data that `pintle up` did not make. Move it away first.",
                  h->data_dir);
    }
    if (str_eq(r->command, "recover") && r->data.kind != DATA_MEMBER) {
        host_fail(h, "%s holds no store. Choose another survivor, or run `pintle restore`.",
                  h->data_dir);
    }
    restore_add_members(h, r, h->record.members);
    restore_add_members(h, r, r->invitation.members);
    if (flag_yes(&h->flags, OPT_APPLY)) {
        /* Check this early too, before the slow work on the draft, and before this member is
         * stopped. */
        restore_refuse_unless_gone(h, r);
    }
    return true;
}

static void read_invitation(struct host *h, struct restore *r)
{
    r->has_invitation = flag(&h->flags, OPT_INVITATION)->changed;
    if (r->has_invitation) {
        r->invitation = host_read_invitation(h, flag_text(&h->flags, OPT_INVITATION));
    }
}

void up_restore_run(struct host *h)
{
    const char *source = h->flags.n_args > 0 ? h->flags.args[0] : "";
    struct restore r = {.command =
                            str_join(h->arena,
                                     STRINGS("restore", source, flag_text(&h->flags, OPT_TO_TIME),
                                             flag_text(&h->flags, OPT_TO_REVISION),
                                             flag_text(&h->flags, OPT_HISTORY)),
                                     "\n")};
    read_invitation(h, &r);
    if (!prepare(h, &r)) {
        return;
    }
    if (source[0] == '\0') {
        bool takes_bucket = host_setting(h, OPT_SNAPSHOT_URL)[0] != '\0' && !host_has_backups(h);
        source = host_setting(h, takes_bucket ? OPT_SNAPSHOT_URL : OPT_SNAPSHOT_DIR);
    }
    draft_begin(h, &r.draft);
    draft_read_backups(h, &r.draft, source);
    r.backups = source;
    conclude(h, &r,
             r.data.kind == DATA_MEMBER ? "All later writes are lost. To keep all that this host "
                                          "has, use `pintle recover` instead."
                                        : "All later writes are lost.");
}

/* --- recover --- */

#define RECOVERY_LOSS                                                                              \
    "Writes that this host has not received are lost. Of several survivors, choose the highest "   \
    "term, and then the highest index."

/* Prints the plan of `recover` for a running member, from its status. The member's files cannot be
 * read while it runs, and a command without --apply must not stop it. */
static void plan_from_status(struct host *h, struct restore *r)
{
    const struct answer *own = ask_each(h, STRINGS(host_url(h, OPT_ADVERTISE_CLIENT_URLS)));
    if (own->status == NULL) {
        host_fail(
            h, "this host's member runs, but gives no status. Stop it, and repeat this command.");
    }
    if (ask_is_under_repair(own->status)) {
        host_fail(h, "this host's member is under repair. Choose another survivor, or stop this "
                     "one and repeat the command.");
    }
    printf("Plan:\n  Restore this host's store, which has reached revision %" PRId64
           ". Stop the member to see its term and index.\n  " RECOVERY_LOSS "\n",
           own->status->header->revision);
    print_consequences(h, r);
    restore_refuse_unless_gone(h, r);
    printf("Nothing was changed. To carry this out, add --apply.\n");
}

static void read_own_store(struct host *h, struct restore *r)
{
    struct own_member own = {0};
    struct draft *d = &r->draft;
    const char *copy = path_join(h->arena, d->scratch, "applied");
    if (own_member_open(&h->swap.live, &own, &h->ec) != OK) {
        host_fail(
            h,
            "cannot read this host's store: %s. Choose another survivor, or run `pintle restore`.",
            h->ec.text);
    }
    if (own.is_under_repair) {
        host_fail(h, "this host's store was under repair, and may lack acknowledged writes. Choose "
                     "another survivor, or run `pintle restore`.");
    }
    uint64_t term = own.n_entries > 0 ? own.entries[own.n_entries - 1].term : own.applied_term;
    d->source = str_printf(
        h->arena, "this host's store, whose log ends at term %" PRIu64 " and index %" PRIu64, term,
        own.applied + own.n_entries);
    d->history = r->data.history;
    host_check(h, vfs_real()->ops->mkdir(vfs_real(), copy, &h->ec));
    host_check(h, own_member_apply(&own, copy, &h->ec));
    own_member_close(&own);
    host_check(h, store_file_open(path_join(h->arena, copy, LAYOUT_STORE), &d->file, &h->ec));
}

void up_recover_run(struct host *h)
{
    struct restore r = {.command = "recover"};
    read_invitation(h, &r);
    if (!prepare(h, &r)) {
        return;
    }
    if (!flag_yes(&h->flags, OPT_APPLY) &&
        *ask_who_listens(h, STRINGS(host_url(h, OPT_ADVERTISE_CLIENT_URLS)))) {
        plan_from_status(h, &r);
        return;
    }
    host_stop(h);
    draft_begin(h, &r.draft);
    read_own_store(h, &r);
    conclude(h, &r, RECOVERY_LOSS);
    host_resume(h);
}
