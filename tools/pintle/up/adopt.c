/* adopt.c - `pintle up --adopt`, with --undo and --finish; see "Adoption" in README.md. */
#include "tools/pintle/up/adopt.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/task/systemctl.h"
#include "base/size.h"
#include "base/string_list.h"
#include "raft/member/quota.h"
#include "raft/member/quota_size.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/migrate.h"
#include "recovery/migrate/survivor.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/certificates.h"

#define RELEASED LAYOUT_MEMBER ".before-pintle"

/* --- finishing --- */

static void finish(struct host *h)
{
    const struct adopt_cluster *s = NULL;
    /* etcd's kept files hold the cluster at etcd's version. */
    bool is_held = migrate_keeps_original(h->data_dir);
    if (is_held && !flag_yes(&h->flags, OPT_FORCE) && !host_service_has_process(h)) {
        host_start(h, ""); /* an interrupted command may have stopped it */
    }
    if (is_held) {
        s = adopt_survey_if_up(h);
        if ((s == NULL && !flag_yes(&h->flags, OPT_FORCE)) || (s != NULL && s->etcds != NULL)) {
            host_fail(h, "all members must be up and adopted first, also %s",
                      s != NULL ? str_join(h->arena, s->etcds, ", ") : "this one");
        }
        printf(
            "The plan is to end the migration on this host, after which --undo is refused.\n"
            "  Once all hosts have done so, the cluster's version is 3.7, whatever etcd's was.\n");
    }
    if (is_held && !adopt_confirm(h, s, "for one restart")) {
        return;
    }
    if (s != NULL) {
        (void)adopt_prepare_stop(h, s->cluster.members);
    }
    STRINGS_EACH (place, is_held ? STRINGS(".", LAYOUT_SNAP) : NULL) {
        const char *kept = str_printf(h->arena, "%s/%s/" LAYOUT_KEPT_ETCD, h->data_dir, *place);
        const char *to = str_printf(h->arena, "%s/%s/" RELEASED, h->data_dir, *place);
        if (files_exist(kept)) {
            host_stop(h);
            host_check(h, files_move(kept, to, &h->ec));
        }
    }
    host_start(h, "The migration has ended on this host.\n");
    STRINGS_EACH (name, file_list(h->arena, h->data_dir, NULL)) {
        if (str_starts(*name, LAYOUT_KEPT_ETCD) || str_starts(*name, LAYOUT_KEPT_PINTLE) ||
            str_eq(*name, RELEASED)) {
            printf("You can delete the outdated copy %s.\n",
                   path_join(h->arena, h->data_dir, *name));
        }
    }
}

/* --- adopting --- */

static bool is_active(struct host *h, const char *unit)
{
    return systemctl_run(h->arena, NULL, STRINGS("systemctl", "is-active", unit)) == NULL;
}

/* All steps that follow the writing of the settings. Each may have been done before. */
static void complete(struct host *h, struct old_unit unit)
{
    bool is_own_unit = str_eq(unit.name, HOST_UNIT);
    bool is_enabled =
        !is_own_unit &&
        systemctl_run(h->arena, NULL, STRINGS("systemctl", "is-enabled", unit.name)) == NULL;
    bool switches = !files_exist(HOST_ADOPTED);
    if (switches || h->record.phase != PHASE_MEMBER) {
        bool is_repeated = h->change == NULL;
        host_change(h, "finish the interrupted adoption");
        if (is_repeated && switches && is_active(h, unit.name)) {
            (void)adopt_prepare_stop(h, h->record.members);
        }
        h->on_failure = adopt_undo_after_failure;
    }
    if (switches) {
        adopt_switch(h, unit, true);
    }
    /* Somebody may have started the old unit again between its stop and the rename. */
    if (h->on_failure != NULL && !is_own_unit) {
        adopt_stop_old_unit(h, unit);
    }
    host_start(h, "");
    h->on_failure = NULL;
    if (is_enabled) {
        host_change(h, "disable the old unit");
        adopt_set_enabled(h, "disable", unit.name);
    }
    if (migrate_keeps_original(h->data_dir)) {
        printf("To give this host back to etcd, run: " ADOPT_COMMAND " --undo --apply\n"
               "Once all hosts are adopted, and you will not go back, run on each: " ADOPT_COMMAND
               " --finish --apply\n");
    }
}

/* Returns the quota for this host. It fails if an adopted member would raise the alarm once the last
 * etcd has left, which ends the doubling of its quota. */
static int64_t choose_quota(struct host *h, const struct adopt_cluster *s, int64_t own_bytes,
                            int64_t needed_bytes)
{
    int64_t quota_bytes = adoption_quota(own_bytes, needed_bytes);
    for (const struct answer *m = s->pintles; m->url != NULL; m++) {
        int64_t others_bytes = quota_of_flag(m->status->dbsizequota);
        if (!quota_has_room(m->status->dbsize, others_bytes)) {
            host_fail(
                h,
                "the store of %s has too little room in its quota, and could stop all writes once "
                "no etcd is left. First run there: sudo pintle up --quota-backend-bytes %" PRId64,
                m->url, adoption_quota(others_bytes, quota_needed_bytes(m->status->dbsize)));
        }
        quota_bytes = MAX(quota_bytes, others_bytes);
    }
    return quota_bytes;
}

/* A cluster that has been restored has another id, and keeps its name in a note. Before that note
 * exists, the id is what all hosts agree on. A sole member needs no agreement, and its id would be a
 * poor name, because all installations with etcd's default settings have the same one. */
static const char *name_of(struct host *h, const struct target *cluster)
{
    STRINGS_EACH (noted, notes_of(h->arena, cluster->roles, NOTE_CA)) {
        const struct authorities cas = keys_of_operator(*noted);
        if (keys_check(&cas, NULL) == OK) {
            return *noted;
        }
    }
    return str_printf(h->arena, KEYS_OPERATOR_PREFIX "%016" PRIx64,
                      cluster->members->next != NULL ? cluster->cluster_id : survivor_random_id());
}

/* Makes the old member's settings and user this host's, in memory only. */
static void take_settings(struct host *h, const struct old_process *old)
{
    if (!str_eq(old->unit, HOST_UNIT)) {
        h->saved = NULL;
        h->record.phase = PHASE_NONE;
        h->has_overrides = h->overrides != NULL;
        const char *file = files_exist(HOST_ADOPTING) ? NULL : host_find_foreign_settings(h);
        if (file != NULL) {
            host_fail(h, "%s has settings that would override those of %s. Take them out.", file,
                      old->unit);
        }
        if (host_service_has_process(h)) {
            host_fail(h, HOST_UNIT " runs beside %s. Stop it first.", old->unit);
        }
    } else {
        h->overrides = NULL; /* the process has them, and they move into the settings */
    }
    h->is_adopted = true;
    h->user = old->user;
    h->has_user = true;
    h->saved = adopt_read_settings(h, old);
    h->data_dir = host_setting(h, OPT_DATA_DIR);
    h->cas = keys_of_operator(KEYS_OPERATOR_PREFIX);
    host_choose_settings(h, NULL, NULL);
    /* Kubespray keeps an administrator's credentials among the member's variables. */
    h->admin = admin_of_variables(h->arena, old->variables);
    if (str_eq(host_setting(h, OPT_AUTO_TLS), "true") && h->admin.tls.ca_file == NULL &&
        host_setting(h, OPT_CERT_FILE)[0] == '\0') {
        h->admin.tls.ca_file = path_join(h->arena, h->data_dir, "fixtures/client/cert.pem");
    }
    host_aim_at_member(h);
    host_use_cas(h, h->cas);
}

/* etcd reads its peer URLs only when it founds a cluster, so the setting may be absent or stale. */
static void take_listed_peer_urls(struct host *h, const struct adopt_cluster *s)
{
    const Etcdserverpb__MemberListResponse *list = NULL;
    host_check(h, ask_call(h, s->cluster.url, "Cluster/MemberList", NULL,
                           &etcdserverpb__member_list_response__descriptor, &list));
    for (size_t i = 0; i < list->n_members; i++) {
        const Etcdserverpb__Member *m = list->members[i];
        if (m->id == s->self->id) {
            host_set(h, OPT_INITIAL_ADVERTISE_PEER_URLS->name,
                     str_join(h->arena, ask_list(h, m->peerurls, m->n_peerurls), ","));
        }
    }
}

static void print_plan(struct host *h, const struct adopt_cluster *s, struct old_unit unit,
                       int64_t quota_bytes)
{
    printf("The plan is to adopt the member %s of %s, whose data is in %s.\n"
           "  Its ids, URLs, users, certificates and compaction stay. Its settings go into %s.\n",
           s->self->name, unit.name, h->data_dir, h->settings_file);
    if (!str_eq(unit.name, HOST_UNIT)) {
        printf("  %s stops, and is disabled. " HOST_UNIT " runs in its place, as the same user.\n",
               unit.name);
    }
    if (unit.is_etcd) {
        printf("  The preflight has passed. The data is converted, and etcd's files move to "
               "%s/" LAYOUT_KEPT_ETCD "%s.\n",
               h->data_dir, migrate_keeps_original(h->data_dir) ? ", with a number added" : "");
    }
    if (adopt_is_in_package(h)) {
        printf("  The package " ADOPT_PACKAGE
               " is put on hold, because its purge would delete the data.\n");
    }
    if (quota_bytes != unit.quota_bytes) {
        printf("  The quota becomes %s instead of %s.\n",
               quota_bytes == INT64_MAX ? "unlimited" : SIZE_TEXT(quota_bytes),
               SIZE_TEXT(unit.quota_bytes));
    }
    if (host_setting(h, OPT_SNAPSHOT_SCHEDULE)[0] != '\0') {
        printf("  Backups go to %s.\n", host_setting(h, OPT_SNAPSHOT_DIR));
    }
    printf("  The credentials for pintlectl%s go into %s/" STATE_ADMIN ".\n",
           h->admin.password != NULL ? ", with the password," : "", h->state_dir);
}

/* An interrupted command may have left the old member stopped, and the settings come from its
 * process. */
static void revive_old_member(struct host *h, struct old_unit unit)
{
    if (unit.name != NULL && !is_active(h, unit.name)) {
        host_change(h, "start the old unit, and adopt its member");
        host_systemctl(h, STRINGS("systemctl", "daemon-reload"));
        systemctl_forget_failures(h->arena, NULL, unit.name);
        host_systemctl(h, STRINGS("systemctl", "start", unit.name));
    }
}

static void adopt(struct host *h)
{
    host_write_as_root(h);
    const struct old_process old = adopt_find_process(h);
    take_settings(h, &old);
    const struct adopt_cluster s = adopt_survey(h);
    adopt_check_quorum(h, &s);
    take_listed_peer_urls(h, &s);
    const char *quota = OPT_QUOTA_BACKEND_BYTES->name;
    const struct old_unit unit = {
        .name = old.unit,
        .is_etcd = host_has_etcds_data(h),
        .holds_package = adopt_needs_hold(h),
        .quota_bytes = quota_of_flag(strtoll(str_or(setting_in(h->saved, quota), "0"), NULL, 0))};
    h->drop_in = adopt_drop_in(h, &old);
    host_check_settings(h);
    host_write_as_root(h);
    int64_t quota_bytes = quota_of_flag(strtoll(host_setting(h, OPT_QUOTA_BACKEND_BYTES), NULL, 0));
    if (unit.is_etcd) {
        quota_bytes =
            choose_quota(h, &s, quota_bytes, adopt_preflight(h, &old, s.cluster.url, quota_bytes));
    }
    print_plan(h, &s, unit, quota_bytes);
    if (!adopt_confirm(h, &s, unit.is_etcd ? "during the conversion" : "for one restart")) {
        return;
    }
    /* Other hosts may have been adopted while this one waited for its turn. */
    const struct adopt_cluster later = adopt_prepare_stop(h, s.cluster.members);
    quota_bytes = unit.is_etcd ? choose_quota(h, &later, quota_bytes, 0) : quota_bytes;
    host_set(h, quota,
             str_printf(h->arena, "%" PRId64, quota_bytes == INT64_MAX ? -1 : quota_bytes));
    adopt_prepare_units(h, &old, unit);
    host_provide_directory(h, h->state_dir);
    h->cas = keys_of_operator(name_of(h, &s.cluster));
    h->record = (struct host_record){.phase = PHASE_ADDED,
                                     .cluster_id = s.cluster.cluster_id,
                                     .member_id = s.self->id,
                                     .members = s.cluster.members,
                                     .cas = h->cas};
    host_write_admin(h);
    host_check(h, host_record_save(h->arena, h->state_dir, &h->record, &h->ec));
    host_provide_backups(h);
    host_write_settings(h);
    complete(h, unit);
}

/* A mistyped password must not replace the stored one. */
static void check_given_admin(struct host *h)
{
    const struct admin given = host_given_admin(h);
    if (given.user != NULL || given.tls.cert_file != NULL || given.tls.ca_file != NULL) {
        (void)adopt_survey(h);
    }
}

void up_adopt_run(struct host *h)
{
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_NAME, OPT_ADDRESS, OPT_LISTEN_ADDRESS, OPT_CLIENT_PORT,
                                   OPT_PEER_PORT, OPT_TLS_SAN, OPT_SHARED_TLS_SAN, OPT_DATA_DIR,
                                   OPT_STATE_DIR, OPT_SHARE_SETTINGS)) {
        if (flag(&h->flags, *key)->changed) {
            host_fail(h, "an adoption keeps the member's own settings, so it takes no --%s",
                      (*key)->name);
        }
    }
    if (certificates_are_given(h)) {
        host_fail(h,
                  "an adoption keeps the member's own TLS settings, so it takes no flag for them");
    }
    h->is_dry_run |= !flag_yes(&h->flags, OPT_APPLY);
    h->is_adopting = true;
    host_lock(h);
    if (!h->is_service) {
        host_fail(h, "an adoption needs root, systemd and the package's " HOST_UNIT);
    }
    const struct old_unit unit =
        adopt_read_unit(h, files_exist(HOST_ADOPTED) ? HOST_ADOPTED : HOST_ADOPTING);
    /* A member of HOST_UNIT itself reads the settings at its next start, so they are its switch. */
    bool is_midway = !files_exist(HOST_ADOPTED) && str_eq(str_or(unit.name, ""), HOST_UNIT);
    bool is_switched = (files_exist(HOST_ADOPTED) || is_midway) && h->saved != NULL;
    if (is_switched && is_midway) {
        h->overrides = NULL; /* they have moved into the settings, unless they had no effect */
        host_aim_at_member(h);
    }
    bool undoes = flag_yes(&h->flags, OPT_UNDO), finishes = flag_yes(&h->flags, OPT_FINISH);
    if (keys_are_operators(&h->record.cas) && (is_switched || undoes)) {
        host_use_cas(h, h->record.cas);
    }
    const char *named = flag_text(&h->flags, OPT_UNIT);
    if (is_switched && named[0] != '\0' &&
        !str_in(unit.name, STRINGS(named, str_printf(h->arena, "%s.service", named)))) {
        host_fail(h, "this host has adopted %s, and its service can be only one member", unit.name);
    }
    if (undoes && unit.name == NULL) {
        printf("This host is not adopted, so there is nothing to give back.\n");
    } else if (undoes) {
        adopt_undo(h, unit, is_switched);
    } else if (is_switched && h->record.phase != PHASE_ADDED && h->record.phase != PHASE_MEMBER) {
        host_fail(h, "this host was adopted, but is no member now. `pintle up` says what to do.");
    } else if (finishes && (!is_switched || is_midway || h->record.phase != PHASE_MEMBER)) {
        host_fail(h, "this host is not fully adopted, so there is no migration to finish");
    } else if (finishes) {
        finish(h);
    } else if (is_switched) {
        complete(h, unit);
        check_given_admin(h);
        host_write_admin(h);
    } else if (unit.name == NULL && (h->saved != NULL || h->record.phase != PHASE_NONE)) {
        host_fail(h, "this host is set up by `pintle up` already");
    } else {
        revive_old_member(h, unit);
        adopt(h);
    }
    adopt_end_turn(h);
}
