/* shared.c - where each command takes the shared settings from; see host.h and restore.h. */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/size.h"
#include "base/string_list.h"
#include "raft/member/quota_size.h"
#include "recovery/migrate/layout.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/ask.h"
#include "tools/pintle/up/restore.h"

/* 0: the settings have none. */
static int64_t quota_in(const char *const *settings)
{
    const char *text = setting_in(settings, OPT_QUOTA_BACKEND_BYTES->name);
    return text != NULL ? quota_of_flag(strtoll(text, NULL, 0)) : 0;
}

static int64_t own_quota(struct host *h)
{
    return quota_in(string_list_concat(h->arena, h->settings, h->overrides));
}

static void check_quota(struct host *h, int64_t quota_bytes, int64_t usual_bytes,
                        int64_t size_bytes)
{
    if (shared_quota_is_refused(quota_bytes, usual_bytes, size_bytes)) {
        bool is_overridden = quota_in(h->overrides) == quota_bytes;
        host_fail(h,
                  "the store has %" PRId64 " bytes, and does not fit a quota of %" PRId64
                  ", so all writes would stop. %s %" PRId64 ", or first compact and defragment.",
                  size_bytes, quota_bytes,
                  is_overridden
                      ? str_printf(h->arena, "Raise the quota in %s to", h->overrides_file)
                      : "Give --quota-backend-bytes",
                  quota_needed_bytes(size_bytes));
    }
}

/* Sets h->shared to the note that follows `note`, with `settings` and the flag for the names. */
static void share(struct host *h, const char *note, const char *const *settings)
{
    struct arena *a = h->arena;
    const char *const *list = NULL;
    for (const struct flag *f = up_shared_flags; f->name != NULL; f++) {
        const char *off = f->kind == FLAG_BOOL ? "false" : "";
        list = setting_with(a, list, f->name, str_or(setting_in(settings, f->name), off));
    }
    const struct flag_value *names = flag(&h->flags, OPT_SHARED_TLS_SAN);
    if (names->changed) {
        list = setting_with(a, list, SHARED_NAMES, str_join(a, names->list, ","));
    }
    h->shared = string_list_with(a, NULL, shared_after(a, note, list));
}

/* --- up --- */

struct survey {
    int64_t size_bytes, quota_bytes; /* the largest of any member */
    const char *voter_url;
    const char *const *notes;
};

/* Asks each member once, because `up` must also start a member whose cluster has no quorum. */
static struct survey survey_members(struct host *h)
{
    struct member_dirs dirs;
    member_dirs_init(&dirs, h->data_dir, "");
    struct survey s = {.size_bytes = store_sizes_db_size(
                           store_sizes_at(files_join(dirs.snap.text, LAYOUT_STORE).text))};
    const char *url = NULL;
    for (const struct answer *m = ask_each(h, ask_urls_of(h, h->record.members)); m->url != NULL;
         m++) {
        if (m->status != NULL && m->status->header->cluster_id == h->record.cluster_id) {
            s.size_bytes = MAX(s.size_bytes, m->status->dbsize);
            s.quota_bytes = MAX(s.quota_bytes, quota_of_flag(m->status->dbsizequota));
            url = m->status->leader != 0 && !m->status->islearner ? m->url : url;
        }
    }
    const Etcdserverpb__AuthRoleListResponse *list = NULL;
    if (url != NULL && ask_call(h, url, "Auth/RoleList", NULL,
                                &etcdserverpb__auth_role_list_response__descriptor, &list) == OK) {
        s.notes = notes_joined(h->arena, ask_list(h, list->roles, list->n_roles), NOTE_SETTINGS);
        s.voter_url = url;
    }
    h->ec = (struct err_ctx){{0}};
    return s;
}

const char *host_choose_shared(struct host *h, bool founds)
{
    struct arena *a = h->arena;
    const struct survey s = founds ? (struct survey){0} : survey_members(h);
    const char *note = shared_choose(h->record.shared, s.notes);
    const char *const *noted = shared_settings_of(a, note);
    bool shares_own = flag_yes(&h->flags, OPT_SHARE_SETTINGS);
    bool is_changed = flag(&h->flags, OPT_SHARED_TLS_SAN)->changed;
    if (is_changed && note == NULL && !founds && !shares_own) {
        host_fail(h, "the members have not agreed on their settings yet. Add --share-settings, to "
                     "make this host's those of the cluster.");
    }
    for (const struct flag *f = up_shared_flags; f->name != NULL; f++) {
        is_changed |= flag_by_name(&h->flags, f->name)->changed;
    }
    /* The host of an etcd member may never be adopted, so its cluster gets no notes. */
    bool is_mixed =
        !founds && host_has_operators_tls(h) && ask_for_etcd(h, h->record.members) != NULL;
    if (is_mixed && shares_own) {
        host_fail(h, "a member still runs etcd. Adopt every host before you share the settings.");
    }
    host_choose_settings(h, shares_own ? NULL : noted, NULL);
    h->shared = string_list_with(a, NULL, note);
    if (shares_own || founds || (is_changed && note != NULL)) {
        share(h, note, shares_own ? host_shared_settings(h) : h->settings);
    }
    /* The operator's new quota must fit. Any other must not be below what has held so far. */
    int64_t former_bytes = quota_in(note != NULL ? noted : h->saved);
    int64_t next_bytes = quota_in(shares_own ? host_shared_settings(h) : h->settings);
    if (next_bytes != former_bytes) {
        check_quota(h, next_bytes, INT64_MAX, s.size_bytes);
    }
    int64_t held_bytes = MAX(MAX(former_bytes, quota_in(h->saved)), s.quota_bytes);
    check_quota(h, own_quota(h), note != NULL ? held_bytes : 0, s.size_bytes);
    return !is_mixed && h->shared[0] != NULL && !str_in(h->shared[0], s.notes) ? s.voter_url : NULL;
}

/* --- a join --- */

const char *const *host_take_shared(struct host *h, const struct target *cluster,
                                    const struct host_record *invitation)
{
    struct arena *a = h->arena;
    const char *noted =
        shared_choose(cluster->cluster_id == h->record.cluster_id ? h->record.shared : NULL,
                      notes_joined(a, cluster->roles, NOTE_SETTINGS));
    h->shared = string_list_with(a, NULL, noted);
    if (noted == NULL) { /* a cluster of 0.7 tells only its quota */
        const Etcdserverpb__StatusResponse *status = ask_each(h, STRINGS(cluster->url))->status;
        return status == NULL ? invitation->settings
                              : setting_with(a, invitation->settings, OPT_QUOTA_BACKEND_BYTES->name,
                                             str_printf(a, "%" PRId64, status->dbsizequota));
    }
    /* A script's flags can be as stale as its invitation. */
    for (const struct flag *f = up_shared_flags; f->name != NULL; f++) {
        struct flag_value *given =
            &h->flags.values[flag_by_name(&h->flags, f->name) - h->flags.values];
        if (given->changed &&
            !str_eq(shared_saved_form(f, shared_flag_text(a, f, given)),
                    str_or(setting_in(shared_settings_of(a, noted), f->name), ""))) {
            printf("A join takes --%s from the cluster. To change it there, give it to `pintle up` "
                   "afterwards.\n",
                   f->name);
        }
        given->changed = false;
    }
    return shared_settings_of(a, noted);
}

void host_check_joining_quota(struct host *h, const struct target *cluster)
{
    const Etcdserverpb__StatusResponse *status = ask_each(h, STRINGS(cluster->url))->status;
    if (status != NULL) {
        check_quota(h, own_quota(h), quota_of_flag(status->dbsizequota), status->dbsize);
    }
}

/* --- a restore --- */

void restore_choose_shared(struct host *h, const struct restore *r)
{
    struct arena *a = h->arena;
    const char *const *notes = string_list_concat(
        a, r->invitation.shared,
        notes_joined(a, auth_names(engine_auth(r->draft.engine), a).roles, NOTE_SETTINGS));
    bool is_own =
        h->record.shared != NULL && keys_compare(a, &h->record.cas, &h->cas) != KEYS_UNRELATED;
    const char *note = shared_choose(is_own ? h->record.shared : NULL, notes);
    const char *const *settings =
        note == NULL && h->saved == NULL ? r->invitation.settings : shared_settings_of(a, note);
    if (r->has_new_cas) { /* this is another cluster, which must not write into the bucket */
        settings = string_list_concat(
            a, settings,
            STRINGS("snapshot-url=", "snapshot-recipients=", "snapshot-unencrypted=false",
                    "snapshot-bucket-retention="));
    }
    host_choose_settings(h, settings, NULL);
    host_check_values(h);
    share(h, note, note != NULL ? h->settings : host_shared_settings(h));
}

void restore_print_shared(struct host *h)
{
    printf("  The quota is %s, and backups go to %s.\n",
           own_quota(h) == INT64_MAX ? "off" : SIZE_TEXT(own_quota(h)),
           host_setting(h, OPT_SNAPSHOT_URL)[0] != '\0' ? "a bucket" : "no bucket");
}
