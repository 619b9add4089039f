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
#include "raft/member/quota_size.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/own_member.h"
#include "tools/cli/text.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/state/statement.h"
#include "tools/pintle/up/ask.h"
#include "tools/pintle/up/certificates.h"
#include "tools/pintle/up/own_log.h"
#include "tools/pintle/up/restore.h"

#define MARKER "unfinished-restore" /* in the state directory */
#define CHANGE "carry out the plan"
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

static void print_consequences(struct host *h, struct restore *r)
{
    printf("  This host becomes the only member of a new cluster, as %s at %s.\n",
           host_setting(h, OPT_NAME), host_url(h, OPT_ADVERTISE_CLIENT_URLS));
    printf("  The revision jumps ahead, and the old revisions are compacted, so watchers list "
           "again.\n");
    if (r->data.kind == DATA_MEMBER) {
        printf("  This host's store, of history %s, is set aside.\n", r->data.history);
    }
    if (host_has_operators_tls(h)) {
        printf("  Its client port has %s, and its peer port has %s.%s\n",
               certificates_describe(h, false), certificates_describe(h, true),
               r->is_copy
                   ? " It is a copy, with a new name and no bucket, and does not affect its "
                     "original. It has the backup's users, and trusts each certificate of your CA."
               : r->has_new_cas ? " The cluster gets a new name, and no bucket."
                                : "");
    } else if (r->is_copy) {
        printf("  It is a copy, with new CAs and no bucket, and does not affect its original. It "
               "keeps the backup's users and passwords, but each client needs a new invitation.\n");
    } else if (r->has_new_cas) {
        printf("  Without --invitation the cluster gets new CAs, so each application needs a new "
               "invitation.\n");
    }
    restore_print_old(h, r);
}

/* The new store is written without free pages, but with the old revisions that the draft has. */
static void refuse_unless_it_fits(struct host *h, const struct restore *r)
{
    const struct backend_stats stats = engine_backend_stats(r->draft.engine);
    bool compresses = false;
    int64_t quota = 0;
    /* host_check_settings has accepted both values. */
    (void)!text_bool(host_setting(h, OPT_COMPRESS_VALUES), &compresses, NULL);
    (void)str_to_int(host_setting(h, OPT_QUOTA_BACKEND_BYTES), &quota);
    quota = quota != 0 ? quota : QUOTA_DEFAULT_BYTES;
    int64_t size = compresses ? backend_db_size_in_use(stats) : backend_plain_bytes(stats);
    if (quota > 0 && size >= quota) {
        host_fail(h,
                  "nothing was changed, because the store takes %" PRId64 " bytes%s, and would "
                  "refuse all writes under its quota of %" PRId64 ". Add --quota-backend-bytes "
                  "%" PRId64 ".",
                  size, compresses ? "" : " without compression", quota, 2 * size);
    }
}

/* --- carrying it out --- */

/* The notes of the histories that the new cluster replaces: those of its source, of this host's
 * store, and of the cluster that the host's record names. The member must be stopped. */
static const char *const *notes_of_given_up(struct host *h, const struct restore *r)
{
    struct arena *a = h->arena;
    const struct known_member *const lists[] = {h->record.members, r->invitation.members,
                                                notes_members(a, r->draft.engine)};
    const char *const *ids = NULL, *const *notes = NULL;
    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        LINKED_EACH (m, lists[i]) {
            ids = string_list_union(a, ids, STRINGS(str_printf(a, "%" PRIx64, m->id)));
        }
    }
    size_t n = string_list_count(h->record.histories);
    const char *own = r->data.kind == DATA_MEMBER ? r->data.history : NULL;
    const char *const *histories = string_list_union(a, STRINGS(r->taken.history), STRINGS(own));
    histories = string_list_union(a, histories, n > 0 ? &h->record.histories[n - 1] : NULL);
    STRINGS_EACH (history, histories) {
        bool is_source = str_eq(*history, str_or(r->taken.history, ""));
        struct given_up note = is_source ? r->taken : (struct given_up){.history = *history};
        note.time_ms = r->began_ms;
        note.member_ids = ids;
        if (r->began_ms != 0 && str_eq(*history, str_or(own, ""))) {
            const struct log_position end = own_log_read(h, &r->data).end;
            if (log_position_is_after(end, (struct log_position){note.term, note.index})) {
                note.term = end.term;
                note.index = end.index;
            }
        }
        notes = string_list_with(a, notes, given_up_text(a, &note));
    }
    return notes;
}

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

bool host_restored_refuses_admin(struct host *h, const char *url)
{
    if (!host_has_operators_tls(h) || h->record.phase != PHASE_MEMBER ||
        !files_exist(path_join(h->arena, h->state_dir, MARKER)) ||
        verdict_against(h->arena, h->record.verdicts, h->record.cluster_id) != NULL ||
        !*ask_who_listens(h, STRINGS(url))) {
        return false;
    }
    const struct answer *own = ask_each(h, STRINGS(url));
    if (own->status == NULL) {
        printf("The member is up at %s, but this host's credentials get no status from it: %s\n",
               url, own->error);
    }
    return own->status == NULL;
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
    host_change(h, CHANGE);
    host_stop(h);
    restore_refuse_unless_gone(h, r); /* the member that held the port has stopped only now */
    r->data = host_read_data(h);
    struct draft_edits edits = {.gone = restore_old_urls(h, r),
                                .notes = r->is_copy ? NULL : notes_of_given_up(h, r),
                                .is_copy = r->is_copy,
                                .is_recovery = r->began_ms == 0};
    const char *const *ancestors =
        notes_of(a, auth_names(engine_auth(d->engine), a).roles, NOTE_RESTORED_FROM);

    h->record.phase = h->record.phase < PHASE_ADDED ? PHASE_PENDING : h->record.phase;
    h->record.revoked = host_record_append(a, h->record.revoked, r->invitation.revoked);
    h->record.revision = restore_revision(known_revision(h, r), now_us());
    struct host_record next = draft_new_record(h);
    ancestors = r->is_copy ? NULL : string_list_union(a, ancestors, STRINGS(d->history));
    next.histories = host_record_append(a, next.histories, ancestors);
    edits.notes = string_list_union(a, edits.notes, restore_succeed(h, r, &next));
    edits.notes =
        string_list_union(a, edits.notes, host_holder_notes(h, r->has_new_cas ? NULL : r->old));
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
    if (host_has_operators_tls(h)) {
        restore_place_source(h, r);
    }
    r->taken = (struct given_up){.history = d->history, .revision = engine_revision(d->engine)};
    if (!r->may_lack_writes) {
        r->taken.term = engine_applied_term(d->engine);
        r->taken.index = engine_applied_index(d->engine);
    }
    restore_keep_access(h, r);
    const char *const *roles = auth_names(engine_auth(d->engine), h->arena).roles;
    restore_check_cas(h, r, notes_of(h->arena, roles, NOTE_CA));
    host_follow_notes(h, notes_of(h->arena, roles, NOTE_CA));
    if (r->is_copy) {
        restore_check_copy(h, r);
    } else {
        restore_add_members(h, r, notes_members(h->arena, d->engine));
        STRINGS_EACH (url, notes_of(h->arena, roles, NOTE_GONE)) {
            restore_add_old(h, r, "", *url);
        }
    }
    restore_choose_shared(h, r);
    refuse_unless_it_fits(h, r);
    bool is_named = !str_eq(str_or(d->history, UNNAMED_HISTORY), UNNAMED_HISTORY);
    printf("Plan:\n  Restore revision %" PRId64 " of history %s, from %s.\n  %s\n",
           engine_revision(d->engine), is_named ? d->history : "unknown", d->source, loss);
    if (r->is_stranger) {
        printf("  The source names no cluster, and none of the present members. Make sure that it "
               "is the right one.\n");
    }
    print_consequences(h, r);
    restore_print_shared(h);
    restore_print_users(h, r);
    if (restore_revision(known_revision(h, r), now_us()) ==
        restore_revision(known_revision(h, r), 0)) {
        printf("  Warning: this host's clock seems to be behind. Correct it, or the revisions of a "
               "restore that this host has not seen may be used again.\n");
    }
    if (r->data.kind == DATA_MEMBER && !str_eq(r->data.history, str_or(d->history, ""))) {
        printf("  That is not this host's present history. All writes of history %s are lost "
               "too.\n",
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
    host_choose_settings(h,
                         h->saved == NULL
                             ? r->invitation.settings
                             : shared_settings_of(h->arena, shared_newest(h->record.shared)),
                         NULL);
    host_check_settings(h);
    if (finish_interrupted(h, r)) {
        return false;
    }
    if (r->is_copy) {
        restore_check_copy(h, r);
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
    restore_add_members(h, r, r->is_copy ? NULL : h->record.members);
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
    bool is_copy = flag_yes(&h->flags, OPT_COPY);
    struct restore r = {.began_ms = (uint64_t)now_us() / 1000u,
                        .is_copy = is_copy,
                        .command = str_join(h->arena,
                                            STRINGS(is_copy ? "copy" : "restore", source,
                                                    flag_text(&h->flags, OPT_TO_TIME),
                                                    flag_text(&h->flags, OPT_TO_REVISION),
                                                    flag_text(&h->flags, OPT_HISTORY)),
                                            "\n")};
    read_invitation(h, &r);
    const char *bucket = is_copy ? restore_begin_copy(h, &r) : "";
    source = source[0] != '\0' ? source : bucket;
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
             is_copy                      ? "The copy lacks all later writes."
             : r.data.kind == DATA_MEMBER ? "All later writes are lost. To keep all that this host "
                                            "has, use `pintle recover` instead."
                                          : "All later writes are lost.");
}

/* --- recover --- */

#define RECOVERY_LOSS                                                                              \
    "Writes that this host has not received are lost. Of several survivors, choose the highest "   \
    "term, and then the highest index."
#define REPAIR_WARNING                                                                             \
    "\n  Warning: this store is under repair, and may lack acknowledged writes that its log "      \
    "seems "                                                                                       \
    "to have. So this needs --accept-loss, and the joins of other survivors need --discard."

static void check_loss(struct host *h, bool is_under_repair)
{
    if (is_under_repair && flag_yes(&h->flags, OPT_APPLY) &&
        !flag_yes(&h->flags, OPT_ACCEPT_LOSS)) {
        host_fail(h, "nothing was changed, because this host's store is under repair, and may lack "
                     "acknowledged writes. Choose another survivor, or add --accept-loss.");
    }
}

/* Prints the plan of `recover` for a running member, from its status. The member's files cannot be
 * read while it runs, and neither a dry run nor a command without --apply may stop it. */
static void plan_from_status(struct host *h, struct restore *r)
{
    const struct answer *own = ask_each(h, STRINGS(host_url(h, OPT_ADVERTISE_CLIENT_URLS)));
    if (own->status == NULL) {
        host_fail(
            h, "this host's member runs, but gives no status. Stop it, and repeat this command.");
    }
    printf("Plan:\n  Restore this host's store, which has reached revision %" PRId64
           ". Stop the member to see its term and index.\n  " RECOVERY_LOSS "%s\n",
           own->status->header->revision, ask_is_under_repair(own->status) ? REPAIR_WARNING : "");
    print_consequences(h, r);
    restore_refuse_unless_gone(h, r);
    if (flag_yes(&h->flags, OPT_APPLY)) {
        check_loss(h, ask_is_under_repair(own->status));
        host_change(h, CHANGE);
    }
    printf("Nothing was changed. To carry this out, add --apply.\n");
}

static void read_own_store(struct host *h, struct restore *r)
{
    struct own_member own = {0};
    struct draft *d = &r->draft;
    const char *copy = path_join(h->arena, d->scratch, "applied");
    struct member_dirs dirs;
    member_dirs_init(&dirs, h->data_dir, host_setting(h, OPT_WAL_DIR));
    if (own_member_open(&dirs, &own, &h->ec) != OK) {
        host_fail(
            h,
            "cannot read this host's store: %s. Choose another survivor, or run `pintle restore`.",
            h->ec.text);
    }
    r->may_lack_writes = own.is_under_repair;
    check_loss(h, r->may_lack_writes);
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
    if ((h->is_dry_run || !flag_yes(&h->flags, OPT_APPLY)) &&
        *ask_who_listens(h, STRINGS(host_url(h, OPT_ADVERTISE_CLIENT_URLS)))) {
        plan_from_status(h, &r);
        return;
    }
    if (h->is_dry_run) {
        host_refuse_running(h);
    } else {
        host_stop(h);
    }
    draft_begin(h, &r.draft);
    read_own_store(h, &r);
    conclude(h, &r, r.may_lack_writes ? RECOVERY_LOSS REPAIR_WARNING : RECOVERY_LOSS);
    host_resume(h);
}
