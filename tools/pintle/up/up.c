/* up.c - `pintle up` without --join: found a cluster, or start a member with what has changed. */
#include <inttypes.h>

#include "base/string_list.h"
#include "recovery/backup/archive.h"
#include "recovery/migrate/survivor.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/ask.h"
#include "tools/pintle/up/certificates.h"
#include "tools/pintle/up/draft.h"

#define BY_HAND                                                                                    \
    "To take over a running member of etcd, or one that you have set up by hand, add --adopt."

bool host_has_backups(struct host *h)
{
    const char *error = NULL;
    bool has = false;
    STRINGS_EACH (name, file_list(h->arena, host_setting(h, OPT_SNAPSHOT_DIR), &error)) {
        has |= str_ends(*name, ARCHIVE_SNAPSHOT);
    }
    if (error != NULL) {
        host_fail(h, "%s", error);
    }
    return has;
}

static _Noreturn void refuse(struct host *h, enum up_verdict verdict)
{
    switch (verdict) {
    case UP_FOREIGN_DATA:
        host_fail(h,
                  "%s holds data that `pintle up` did not make, or that an interrupted restore "
                  "has left. Repeat that restore, or move the data away. " BY_HAND,
                  h->data_dir);
    case UP_FOREIGN_SETTINGS:
        host_refuse_foreign_settings(h);
        break;
    case UP_FOREIGN_BACKUPS:
        host_fail(
            h,
            "%s holds the backups of an earlier cluster. Join that cluster, or run `pintle "
            "restore`. For a new and empty one, move them away, or choose another --snapshot-dir.",
            host_setting(h, OPT_SNAPSHOT_DIR));
    case UP_LOST_FILES:
        host_fail(h,
                  "this host has been a member, but %s is gone. Run: " HOST_JOIN_COMMAND
                  "\nIf no other member is left, run `pintle recover` or `pintle restore`.",
                  h->saved == NULL ? h->settings_file
                                   : path_join(h->arena, h->state_dir, STATE_RECORD));
    case UP_UNFINISHED:
        host_fail(h, "a join or a restore was interrupted on this host. Repeat that command.");
    case UP_REMOVED:
        host_fail(
            h, "this host was removed from its cluster. To add it again, run: " HOST_JOIN_COMMAND);
    case UP_ALONE:
        host_fail(
            h,
            "this host was its cluster's only member, and %s is empty. Mount its volume, or "
            "run `pintle restore`. A host that has been a member never founds an empty cluster.",
            h->data_dir);
    case UP_FOUND:
    case UP_START:
        break;
    }
    UNREACHABLE();
}

/* Founds a new cluster. The record is written before the store, so that after a crash the repeated
 * command recognizes the store as its own, and not as foreign data. */
static void found(struct host *h, const struct local_data *data)
{
    struct draft draft;
    const char *administrator = host_has_operators_tls(h) ? certificates_check_founder(h) : NULL;
    host_change(h, "found a new cluster");
    host_stop(h);
    h->record = draft_new_record(h);
    h->record.phase = PHASE_FOUNDING;
    host_write_state(h);
    draft_begin(h, &draft);
    draft_open(h, &draft);
    if (administrator != NULL) {
        draft_enable_auth(h, &draft, administrator);
    }
    draft_finish(h, &draft, &(struct draft_edits){0}, &h->record, 0);
    host_commit_data(h, data);
    h->record.phase = PHASE_ADDED;
    host_write_state(h);
    host_start(h, str_printf(h->arena,
                             "To add a host, run there%s: " HOST_JOIN_COMMAND "\n"
                             "Three members survive the loss of one, and five the loss of two.\n",
                             administrator != NULL ? ", with the same flags for its files" : ""));
}

/* --- a member --- */

/* A known_member has only one of several URLs, so the saved settings must show a change of another. */
static bool is_listed_at_own_urls(struct host *h, const struct known_member *self)
{
    const char *name = OPT_INITIAL_ADVERTISE_PEER_URLS->name;
    const char **urls = host_peer_urls(h);
    return str_in(self->peer_url, urls) &&
           (urls[1] == NULL ||
            str_eq(str_or(setting_in(h->saved, name), ""), setting_in(h->settings, name)));
}

void host_announce_address(struct host *h, const struct target *cluster, uint64_t member_id)
{
    const struct known_member *self = host_record_find(cluster->members, member_id);
    Etcdserverpb__MemberUpdateRequest request = ETCDSERVERPB__MEMBER_UPDATE_REQUEST__INIT;
    const char **urls = host_peer_urls(h);
    request.id = member_id;
    request.peerurls = (char **)(uintptr_t)urls;
    request.n_peerurls = string_list_count(urls);
    if (self == NULL || is_listed_at_own_urls(h, self)) {
        return;
    }
    if (!flag(&h->flags, OPT_ADDRESS)->changed && !flag(&h->flags, OPT_PEER_PORT)->changed &&
        h->saved == NULL) {
        host_fail(h,
                  "the cluster lists this member at %s. Give that --address and --peer-port, or "
                  "the new ones if it has moved.",
                  self->peer_url);
    }
    host_refuse_copy(h, cluster->cluster_id, self);
    host_check(
        h, err_wrap(&h->ec,
                    ask_call(h, cluster->url, "Cluster/MemberUpdate", &request.base, NULL, NULL),
                    "cannot change this member's address"));
}

static void start(struct host *h, const char *voter_url)
{
    const struct known_member *self = host_record_find(h->record.members, h->record.member_id);
    if (self != NULL && self->name[0] != '\0' && flag(&h->flags, OPT_NAME)->changed &&
        !str_eq(self->name, host_setting(h, OPT_NAME))) {
        host_fail(
            h, "this member is %s, and keeps its name. Remove it, and join it under the new one.",
            self->name);
    }
    if (!h->is_service) {
        /* If the member is running in another terminal, this fails, before the cluster is
         * changed. */
        host_stop(h);
    }
    const char *next_steps = host_change_cas(h);
    host_check_restart(h);
    /* Up to here, nothing was changed. */
    host_note_cas(h);
    if (self != NULL && !is_listed_at_own_urls(h, self) && host_has_changes(h)) {
        const struct target cluster = ask_own_cluster(h);
        host_announce_address(h, &cluster, h->record.member_id);
    }
    /* The member adds the note from its record before it admits clients. So under systemd the
     * cluster gets no settings with which the member exits. Nobody waits for a member in the
     * foreground, so there the note is added now, for the next host's command. */
    bool adds_note = voter_url != NULL && !h->is_service;
    STRINGS_EACH (part, adds_note ? notes_split(h->arena, h->shared[0]) : NULL) {
        if (ask_set_note(h, &(struct target){.url = voter_url}, NOTE_SETTINGS, *part, true) != OK) {
            break;
        }
    }
    host_write_admin(h);
    if (host_has_changes(h)) {
        host_stop(h);
        h->record.phase = h->record.phase == PHASE_FOUNDING ? PHASE_ADDED : h->record.phase;
        host_write_state(h);
    }
    host_start(h, next_steps);
}

/* Returns whether a flag asks for a change of the CAs. */
static bool check_flags(struct host *h)
{
    bool joins = flag(&h->flags, OPT_JOIN)->changed;
    unsigned n_ca_flags = 0;
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_NEW_CAS, OPT_CAS_FROM, OPT_DROP_OLD_CAS)) {
        n_ca_flags += flag(&h->flags, *key)->changed;
    }
    bool adopts = flag_yes(&h->flags, OPT_ADOPT);
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_APPLY, OPT_UNDO, OPT_FINISH, OPT_UNIT, OPT_SCRATCH_DIR)) {
        if (!adopts && flag(&h->flags, *key)->changed) {
            host_fail(h, "--%s needs --adopt", (*key)->name);
        }
    }
    if (flag_yes(&h->flags, OPT_UNDO) && flag_yes(&h->flags, OPT_FINISH)) {
        host_fail(h, "give only one of --undo and --finish");
    }
    if (n_ca_flags + joins + adopts + flag(&h->flags, OPT_ERASED)->changed > 1) {
        host_fail(
            h,
            "give only one of --adopt, --join, --new-cas, --cas-from, --drop-old-cas and --erased");
    }
    if (host_has_operators_tls(h) && n_ca_flags > 0) {
        host_fail(h,
                  "this cluster has no CAs of its own, so to replace yours, let each member's CA "
                  "files hold the old and the new ones while you renew the certificates");
    }
    if (host_has_operators_tls(h) && flag(&h->flags, OPT_ERASED)->changed) {
        host_fail(h, "no former host has keys of this cluster's CAs, so just revoke that host's "
                     "certificates, and change any password that it has stored");
    }
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_ENDPOINTS, OPT_REPLACE, OPT_DISCARD, OPT_FOUND)) {
        if (!joins && flag(&h->flags, *key)->changed) {
            host_fail(h, "--%s needs --join", (*key)->name);
        }
    }
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_SHARE_SETTINGS, OPT_SHARED_TLS_SAN)) {
        if (joins && flag(&h->flags, *key)->changed) {
            host_fail(h, "a join changes no setting of the cluster. Give --%s afterwards.",
                      (*key)->name);
        }
    }
    return n_ca_flags > 0;
}

void up_run(struct host *h)
{
    bool changes_cas = check_flags(h);
    if (flag(&h->flags, OPT_JOIN)->changed) {
        up_join_run(h);
        return;
    }
    if (flag_yes(&h->flags, OPT_ADOPT)) {
        up_adopt_run(h);
        return;
    }
    if (flag(&h->flags, OPT_ERASED)->changed) {
        host_confirm_erased(h);
        return;
    }
    host_lock(h);
    up_found_or_start(h, NULL, changes_cas);
}

void up_found_or_start(struct host *h, const struct host_record *invitation, bool changes_cas)
{
    bool is_operators_new = invitation == NULL && !host_has_keys(h) && certificates_are_given(h);
    if (is_operators_new) {
        host_use_cas(h, keys_of_operator(str_printf(h->arena, KEYS_OPERATOR_PREFIX "%016" PRIx64,
                                                    survivor_random_id())));
    }
    host_choose_settings(h, NULL, NULL);
    const struct up_facts facts = {.record = &h->record,
                                   .data = host_read_data(h),
                                   .has_settings = h->saved != NULL,
                                   .has_foreign_settings = host_find_foreign_settings(h) != NULL,
                                   .has_backups =
                                       h->record.phase == PHASE_NONE && host_has_backups(h)};
    enum up_verdict verdict = up_decide(&facts);
    if (verdict != UP_FOUND && verdict != UP_START) {
        refuse(h, verdict);
    }
    if (verdict == UP_FOUND && changes_cas) {
        host_fail(h, "this host is no member, so it has no CAs to replace");
    }
    if (!is_operators_new) {
        host_choose_cas(h, invitation);
    }
    const char *voter_url = host_choose_shared(h, verdict == UP_FOUND);
    host_check_settings(h);
    if (verdict == UP_FOUND) {
        found(h, &facts.data);
    } else {
        start(h, voter_url);
    }
}
