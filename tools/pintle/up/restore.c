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
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/ask.h"
#include "tools/pintle/up/draft.h"

#define MARKER "unfinished-restore" /* in the state directory */
#define USERS_SHOWN_MAX 50u
#define NEXT_STEPS                                                                                 \
    "On each other host, run: ssh THIS-HOST sudo pintle invite | sudo pintle up --join -\n"

struct restore {
    const char *command; /* the command and the arguments that choose its source */
    struct host_record invitation;
    bool has_invitation, has_new_cas;
    struct local_data data;
    struct draft draft;
    struct old_member *old;
};

/* --- the old members --- */

static void add_old(struct host *h, struct restore *r, const char *name, const char *url)
{
    struct old_member **link = &r->old;
    while (*link != NULL && !str_eq((*link)->url, url)) {
        link = &(*link)->next;
    }
    if (*link == NULL && url[0] != '\0' && !str_eq(url, host_url(h, OPT_ADVERTISE_CLIENT_URLS))) {
        *link = xarena_alloc(h->arena, sizeof(**link));
        **link = (struct old_member){.name = name, .url = url};
    }
}

/* Adds the other members of a list to r->old. A member that never ran has no client URL, and is
 * skipped. It has no data that it could come back with. */
static void add_members(struct host *h, struct restore *r, const struct known_member *members)
{
    LINKED_EACH (m, members) {
        if (m->id != h->record.member_id && m->id != r->data.member_id) {
            add_old(h, r, m->name, m->client_url);
        }
    }
}

static const char *const *old_urls(struct host *h, const struct restore *r)
{
    const char *const *urls = NULL;
    LINKED_EACH (m, r->old) {
        urls = string_list_with(h->arena, urls, m->url);
    }
    return urls;
}

/* Fails unless all old members are known to be stopped, because they could go on serving the old
 * data beside the new cluster. Anything that listens at an old member's address counts as that
 * member, since it may be frozen or have other CAs. But the address may now belong to another
 * program. The operator can say so by giving its URL to --gone, which is believed only if the
 * listener does not share this cluster's CAs. */
static void refuse_unless_gone(struct host *h, struct restore *r)
{
    const char *const *gone = flag(&h->flags, OPT_GONE)->list;
    const bool *listens = ask_who_listens(h, old_urls(h, r));
    LINKED_EACH (m, r->old) {
        m->answers =
            *listens++ && !(str_in(m->url, gone) && ask_each(h, STRINGS(m->url))->is_refused);
    }
    const struct restore_obstacles found = restore_obstacles_of(h->arena, r->old, gone);
    if (found.answering != NULL) {
        host_fail(h,
                  "nothing was changed, because old members still answer: %s. Stop them, with "
                  "`sudo systemctl stop pintle` on their hosts, and name them with --gone. If "
                  "another program has taken such an address, also give --gone its URL.",
                  str_join(h->arena, found.answering, ", "));
    }
    if (found.unnamed != NULL) {
        host_fail(h,
                  "nothing was changed, because these old members are silent, and may only be cut "
                  "off: %s. If you are sure that they are stopped or lost, add --gone %s.",
                  str_join(h->arena, found.unnamed, ", "),
                  str_join(h->arena, string_list_union(h->arena, gone, found.unnamed), ","));
    }
}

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

static const char *const *known_revocations(struct host *h, const struct restore *r)
{
    const char *const *known =
        host_record_append(h->arena, h->record.revoked, r->invitation.revoked);
    const char *const *users = auth_names(engine_auth(r->draft.engine), h->arena).users;
    size_t n_users = string_list_count(users);
    const char **present = xarena_calloc(h->arena, n_users + 1, sizeof(*present));
    size_t n = 0;
    STRINGS_EACH (user, known) {
        if (n < n_users && notes_is_invited(*user) &&
            bsearch(user, users, n_users, sizeof(*users), string_list_order) != NULL) {
            present[n++] = *user;
        }
    }
    return present;
}

static void print_users(struct host *h, const struct restore *r)
{
    const char *const *revoked = known_revocations(h, r);
    size_t n = 0;
    printf("  Authentication will be on. The users are: root");
    STRINGS_EACH (user, auth_names(engine_auth(r->draft.engine), h->arena).users) {
        if (!str_eq(*user, "root") && !str_in(*user, revoked) && ++n <= USERS_SHOWN_MAX) {
            printf(", %s", host_record_member(h->arena, 0, *user, NULL, NULL)->name);
        }
    }
    if (n > USERS_SHOWN_MAX) {
        printf(", and %zu more, which `pintlectl user list` will show", n - USERS_SHOWN_MAX);
    }
    printf(".\n  Delete any that was revoked without this host's knowledge.\n");
    if (revoked[0] != NULL) {
        printf("  These stay revoked: %s.\n", str_join(h->arena, revoked, ", "));
    }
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
               str_join(h->arena, old_urls(h, r), ", "));
    }
}

/* Fails unless h->cas are the CAs that the backup names in its notes (`noted`), or their
 * successors. Unrelated CAs would lock the cluster's applications out, and older ones would bring
 * back keys that were replaced.
 *
 * There are two exceptions. A blank host without an invitation creates new CAs. And a snapshot of a
 * cluster that `up` did not make names no CAs, so the host may keep its own. */
static void check_cas(struct host *h, const struct restore *r, const char *const *noted)
{
    bool are_the_backups = r->has_new_cas || (noted[0] == NULL && !r->has_invitation);
    STRINGS_EACH (print,
                  string_list_with(h->arena, h->cas.former, keys_fingerprint(h->arena, &h->cas))) {
        are_the_backups |= str_in(*print, noted);
    }
    if (!are_the_backups) {
        host_fail(h,
                  "the CAs of %s are not those of the backup. They are of another cluster, or were "
                  "replaced. Give --invitation a current one of the backup's cluster.",
                  r->has_invitation ? "the invitation" : "this host");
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
    const struct draft_edits edits = {known_revocations(h, r), old_urls(h, r)};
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
    const char *const *roles = auth_names(engine_auth(d->engine), h->arena).roles;
    check_cas(h, r, notes_of(h->arena, roles, NOTE_CA));
    add_members(h, r, notes_members(h->arena, d->engine));
    STRINGS_EACH (url, notes_of(h->arena, roles, NOTE_GONE)) {
        add_old(h, r, "", *url);
    }
    printf("Plan:\n  Restore revision %" PRId64 " of history %s, from %s.\n  %s\n",
           engine_revision(d->engine), str_or(d->history, "unknown"), d->source, loss);
    print_consequences(h, r);
    print_users(h, r);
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
    refuse_unless_gone(h, r);
    if (flag_yes(&h->flags, OPT_APPLY)) {
        carry_out(h, r);
    } else {
        printf("Nothing was changed. To carry this out, add --apply.\n");
        draft_drop(d);
    }
}

/* Chooses the CAs of the new cluster. An invitation that was made during a replacement of the CAs
 * also has the old ones. They are dropped, because the cluster may have stopped trusting them
 * since, and it can no longer be asked. */
static void choose_cas(struct host *h, struct restore *r)
{
    r->has_new_cas = h->record.phase < PHASE_ADDED && !r->has_invitation;
    keys_drop_old(&r->invitation.cas);
    if (r->has_new_cas) {
        host_use_cas(h, keys_create(h->arena));
    } else {
        host_choose_cas(h, r->has_invitation ? &r->invitation : NULL);
    }
}

/* Returns false if an interrupted run of this command only had to be finished. */
static bool prepare(struct host *h, struct restore *r)
{
    host_lock(h);
    host_refuse_foreign_settings(h);
    r->data = host_read_data(h);
    choose_cas(h, r);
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
    add_members(h, r, h->record.members);
    add_members(h, r, r->invitation.members);
    if (flag_yes(&h->flags, OPT_APPLY)) {
        /* Check this early too, before the slow work on the draft, and before this member is
         * stopped. */
        refuse_unless_gone(h, r);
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
    refuse_unless_gone(h, r);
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
