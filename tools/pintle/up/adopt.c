/* adopt.c - `pintle up --adopt`, with --undo and --finish; see "Adoption" in README.md. */
#include "tools/pintle/up/adopt.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/task/systemctl.h"
#include "base/clock.h"
#include "base/linked.h"
#include "base/size.h"
#include "base/string_list.h"
#include "raft/member/quota_size.h"
#include "recovery/migrate/contents.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/migrate.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/ask.h"
#include "tools/pintle/up/certificates.h"

#define COMMAND "sudo pintle up --adopt"

/* The cluster, as this host's member lists it. */
struct survey {
    struct target cluster;
    const struct known_member *self;
    const char *const *etcds;     /* the names of the other members that are not known as Pintle */
    const struct answer *pintles; /* the status of the others; a NULL url ends the list */
    uint64_t successor_id;        /* a ready voter that can lead, Pintle if possible; or 0 */
};

static struct survey survey_cluster(struct host *h)
{
    const char *url = host_url(h, OPT_ADVERTISE_CLIENT_URLS);
    const struct answer *own = ask_each(h, STRINGS(url));
    if (own->status != NULL && (own->status->islearner || own->status->leader == 0)) {
        host_fail(h, "%s",
                  own->status->islearner ? "this member is a learner. Promote it first."
                                         : "this member has no leader. Mend that first.");
    }
    const struct target *cluster =
        own->status != NULL ? ask_quorum_of(h, STRINGS(url), own->status->header->cluster_id)
                            : NULL;
    if (cluster == NULL) {
        host_fail(h,
                  "the member at %s does not answer an administrator's calls: %s. Give an "
                  "administrator's --user, or --cacert, --cert and --key, as for etcdctl.",
                  url, own->status == NULL ? own->error : h->ec.text);
    }
    struct survey s = {*cluster, host_record_find(cluster->members, own->status->header->member_id),
                       NULL, NULL, 0};
    if (s.self == NULL || !str_eq(s.self->name, host_setting(h, OPT_NAME))) {
        host_fail(h, "another member than %s answers at %s", host_setting(h, OPT_NAME), url);
    }
    struct answer *pintles = xarena_calloc(h->arena, RECORD_MEMBERS_MAX + 1, sizeof(*pintles));
    s.pintles = pintles;
    LINKED_EACH (m, cluster->members) {
        const struct answer *other = m != s.self ? ask_each(h, STRINGS(m->client_url)) : own;
        bool answers = other->status != NULL && other->status->header->member_id == m->id;
        bool is_pintle = m != s.self && answers &&
                         (ask_call(h, m->client_url, "Insight/Timeline", NULL, NULL, NULL) == OK ||
                          !str_starts(h->ec.text, "unknown service"));
        if (is_pintle) {
            *pintles++ = *other;
        } else if (m != s.self) {
            s.etcds = string_list_with(h->arena, s.etcds, m->name[0] ? m->name : m->peer_url);
        }
        if (m != s.self && answers && !other->status->islearner && other->status->leader != 0 &&
            !ask_is_under_repair(other->status) && (is_pintle || s.successor_id == 0)) {
            s.successor_id = m->id;
        }
    }
    return s;
}

/* --- the plan --- */

/* Fails if the cluster could bear the member's stop, but cannot now. With fewer voters it never can. */
static void check_quorum(struct host *h, const struct survey *s)
{
    if (s->cluster.n_voters >= 3 && !flag_yes(&h->flags, OPT_FORCE)) {
        host_check_quorum_without(h, &s->cluster, s->self);
    }
}

/* Ends the plan. Returns whether to carry it out. */
static bool confirm(struct host *h, const struct survey *s, const char *how_long)
{
    if (s != NULL && s->cluster.n_voters < 3) {
        printf("  The cluster has fewer than three voters, so it is DOWN %s.\n", how_long);
    } else if (s != NULL) {
        printf("  The other voters serve %s. Work on one host at a time.\n", how_long);
    }
    if (!flag_yes(&h->flags, OPT_APPLY)) {
        printf("Nothing was changed. To carry this out, add --apply.\n");
        return false;
    }
    host_change(h, "carry out this plan");
    return true;
}

/* The facts of the plan may be minutes old, so this asks again. */
static void prepare_stop(struct host *h)
{
    const struct survey s = survey_cluster(h);
    check_quorum(h, &s);
    Etcdserverpb__MoveLeaderRequest request = ETCDSERVERPB__MOVE_LEADER_REQUEST__INIT;
    request.targetid = s.successor_id;
    if (s.cluster.leader_id == s.self->id && s.successor_id != 0) {
        enum err e =
            ask_call(h, s.cluster.url, "Maintenance/MoveLeader", &request.base, NULL, NULL);
        host_check(h,
                   err_wrap(&h->ec, e, "cannot hand the leadership over, so repeat this command"));
    }
}

/* --- going back --- */

static void await_old_member(struct host *h, const char *unit)
{
    uint64_t end_ms = clock_now_ms(clock_real()) +
                      (uint64_t)MAX(flag_number(&h->flags, OPT_TIMEOUT), 0) / 1000000u;
    const char *const *url = STRINGS(host_url(h, OPT_ADVERTISE_CLIENT_URLS));
    for (;;) {
        const Etcdserverpb__StatusResponse *status = ask_each(h, url)->status;
        if (status != NULL && ask_quorum_of(h, url, status->header->cluster_id) != NULL) {
            return;
        }
        if (clock_now_ms(clock_real()) >= end_ms) {
            host_fail(h, "%s has all writes and is started, but does not serve yet.%s", unit,
                      host_journal(h, unit));
        }
        (void)poll(NULL, 0, ASK_PAUSE_MS);
    }
}

/* Until the switch, a failure starts the service again, which converts the data again if need be. */
static void export_for(struct host *h, struct old_unit unit)
{
    struct logger *log = log_create(STDERR_FILENO, LOG_ERROR, LOG_JSON, clock_real());
    const struct migration export = {
        .data_dir = h->data_dir, .wal_dir = host_setting(h, OPT_WAL_DIR), .log = log};
    bool was_converted = !host_has_etcds_data(h);
    enum err e = migrate_export(&export, &h->ec);
    log_destroy(&log);
    host_check(h, err_wrap(&h->ec, e, "cannot export the data, so the host stays with Pintle"));
    int64_t size_bytes = store_sizes_at(contents_store_path(h->data_dir).text).file_bytes;
    if (was_converted && size_bytes >= unit.quota_bytes && !flag_yes(&h->flags, OPT_FORCE)) {
        host_fail(h,
                  "etcd's store would take %s, and its quota was %s, so all writes would stop. The "
                  "host stays with Pintle. Raise the quota of %s, and run: " COMMAND
                  " --undo --force --apply",
                  SIZE_TEXT(size_bytes), SIZE_TEXT(unit.quota_bytes), unit.name);
    }
}

static void give_back(struct host *h)
{
    struct old_unit unit = adopt_read_unit(h, HOST_ADOPTED);
    if (unit.name != NULL) {
        host_systemctl(h, STRINGS("systemctl", "stop", HOST_UNIT));
        swap_close(&h->swap);
        h->has_stopped_service = true;
        if (unit.is_etcd) {
            export_for(h, unit);
        }
        adopt_switch(h, unit, false);
        h->has_stopped_service = false;
    }
    unit = adopt_read_unit(h, HOST_ADOPTING);
    const char *const *start = STRINGS("systemctl", "start", "--no-block", unit.name);
    systemctl_forget_failures(h->arena, NULL, HOST_UNIT);
    systemctl_forget_failures(h->arena, NULL, unit.name);
    if (!str_eq(unit.name, HOST_UNIT)) { /* that one must first get its former settings back */
        host_systemctl(h, start);
    }
    adopt_remove_files(h, unit);
    host_systemctl(h, start);
    if (h->saved != NULL) {
        await_old_member(h, unit.name);
    }
    printf("%s runs the member again, with every write.\n", unit.name);
}

/* A member that has served may only be waiting for its peers, so it stays. */
static void give_back_after_failure(struct host *h)
{
    if (h->record.phase != PHASE_MEMBER) {
        give_back(h);
    }
}

/* The survey of a running member, or NULL. One that is down costs its cluster nothing more. */
static const struct survey *survey_if_up(struct host *h)
{
    const char *const *url = STRINGS(host_url(h, OPT_ADVERTISE_CLIENT_URLS));
    if (!host_service_has_process(h) || flag_yes(&h->flags, OPT_FORCE) ||
        ask_each(h, url)->status == NULL) {
        return NULL;
    }
    struct survey *s = xarena_alloc(h->arena, sizeof(*s));
    *s = survey_cluster(h);
    check_quorum(h, s);
    return s;
}

static void undo(struct host *h, struct old_unit unit, bool is_switched)
{
    if (is_switched && !unit.is_etcd) {
        host_fail(h, "this member was Pintle before its adoption. To go to etcd, export it as "
                     "docs/migrate.md says.");
    }
    if (is_switched && !host_has_etcds_data(h) && !migrate_keeps_original(h->data_dir)) {
        host_fail(h, "the migration is finished, so the cluster's version may be above etcd's. "
                     "docs/migrate.md says how to export all members for an older one.");
    }
    const struct survey *s = is_switched ? survey_if_up(h) : NULL;
    printf(
        "The plan is to give this member back to %s.\n"
        "  Pintle stops, and its data is exported with every write. Its files move to "
        "%s/" LAYOUT_KEPT_PINTLE ".\n"
        "  etcd starts with its own settings. Scheduled backups end, and the existing ones stay.\n",
        unit.name, h->data_dir);
    if (confirm(h, s, "during the export")) {
        if (s != NULL) {
            prepare_stop(h);
        }
        give_back(h);
    }
}

/* --- finishing --- */

static void finish(struct host *h)
{
    const struct survey *s = NULL;
    bool is_held = migrate_keeps_original(h->data_dir);
    if (is_held) {
        s = survey_if_up(h);
        if ((s == NULL && !flag_yes(&h->flags, OPT_FORCE)) || (s != NULL && s->etcds != NULL)) {
            host_fail(h, "all members must be up and adopted first, also %s",
                      s != NULL ? str_join(h->arena, s->etcds, ", ") : "this one");
        }
        printf("The plan is to end the migration on this host, after which --undo is refused.\n"
               "  Once all hosts have done so, the cluster's version rises to 3.7.\n");
    }
    if (is_held && !confirm(h, s, "for one restart")) {
        return;
    }
    if (s != NULL) {
        prepare_stop(h);
    }
    STRINGS_EACH (place, is_held ? STRINGS(".", LAYOUT_SNAP) : NULL) {
        const char *kept = str_printf(h->arena, "%s/%s/" LAYOUT_KEPT_ETCD, h->data_dir, *place);
        const char *to =
            str_printf(h->arena, "%s/%s/" LAYOUT_MEMBER ".before-pintle", h->data_dir, *place);
        if (files_exist(kept)) {
            host_stop(h);
            host_check(h, files_move(kept, to, &h->ec));
        }
    }
    host_start(h, str_printf(h->arena,
                             "The migration has ended on this host. You can delete the folders "
                             "in %s whose names begin with \"" LAYOUT_MEMBER ".\".\n",
                             h->data_dir));
}

/* --- adopting --- */

/* All steps behind the switch. Each may have been done before. */
static void complete(struct host *h, struct old_unit unit)
{
    bool is_own_unit = str_eq(unit.name, HOST_UNIT);
    bool is_enabled =
        !is_own_unit &&
        systemctl_run(h->arena, NULL, STRINGS("systemctl", "is-enabled", unit.name)) == NULL;
    if (h->record.phase != PHASE_MEMBER) {
        bool is_repeated = h->change == NULL;
        host_change(h, "finish the interrupted adoption");
        if (is_repeated &&
            systemctl_run(h->arena, NULL, STRINGS("systemctl", "is-active", unit.name)) == NULL) {
            prepare_stop(h);
        }
        h->on_failure = give_back_after_failure;
    }
    if (is_own_unit) {
        adopt_take_over_unit(h);
    }
    if (h->on_failure != NULL) {
        /* Units that require the old one are the store's clients, and must go on running. */
        host_systemctl(h,
                       STRINGS("systemctl", "stop", "--job-mode=ignore-dependencies", unit.name));
    }
    host_start(h, "");
    h->on_failure = NULL;
    if (is_enabled) {
        host_change(h, "disable the old unit");
        adopt_set_enabled(h, "disable", unit.name);
    }
    if (migrate_keeps_original(h->data_dir)) {
        printf("Adopt the other hosts in turn. To give this one back, run: " COMMAND " --undo\n"
               "Once all are adopted, and you will not go back, run on each: " COMMAND
               " --finish\n");
    }
}

/* Returns the quota for this host. It fails if an adopted member would raise the alarm once the last
 * etcd has left, which ends the doubling of its quota. */
static int64_t choose_quota(struct host *h, const struct survey *s, int64_t own_bytes,
                            int64_t needed_bytes)
{
    int64_t quota_bytes = adoption_quota(own_bytes, needed_bytes);
    for (const struct answer *m = s->pintles; m->url != NULL; m++) {
        int64_t others_bytes = quota_of_flag(m->status->dbsizequota);
        if (shared_quota_is_refused(others_bytes, INT64_MAX, m->status->dbsize)) {
            host_fail(
                h,
                "the store of %s has outgrown its quota, and would stop all writes once no "
                "etcd is left. First run there: sudo pintle up --quota-backend-bytes %" PRId64,
                m->url, adoption_quota(others_bytes, quota_needed_bytes(m->status->dbsize)));
        }
        quota_bytes = MAX(quota_bytes, others_bytes);
    }
    return quota_bytes;
}

/* A cluster that has been restored has another id, and keeps its name in a note. */
static const char *name_of(struct host *h, const struct target *cluster)
{
    STRINGS_EACH (noted, notes_of(h->arena, cluster->roles, NOTE_CA)) {
        const struct authorities cas = keys_of_operator(*noted);
        if (keys_check(&cas, NULL) == OK) {
            return *noted;
        }
    }
    return str_printf(h->arena, KEYS_OPERATOR_PREFIX "%016" PRIx64, cluster->cluster_id);
}

/* Makes the old member's settings and user this host's, in memory only. */
static void take_settings(struct host *h, const struct old_process *old)
{
    if (!str_eq(old->unit, HOST_UNIT)) {
        h->saved = NULL;
        h->record.phase = PHASE_NONE;
        if (!files_exist(HOST_ADOPTING)) {
            host_refuse_foreign_settings(h);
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

static void print_plan(struct host *h, const struct survey *s, struct old_unit unit,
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
               "%s/" LAYOUT_KEPT_ETCD ".\n",
               h->data_dir);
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

static void adopt(struct host *h)
{
    host_write_as_root(h);
    const struct old_process old = adopt_find_process(h);
    take_settings(h, &old);
    const struct survey s = survey_cluster(h);
    check_quorum(h, &s);
    const char *quota = OPT_QUOTA_BACKEND_BYTES->name;
    const struct old_unit unit = {
        old.unit, host_has_etcds_data(h),
        quota_of_flag(strtoll(str_or(setting_in(h->saved, quota), "0"), NULL, 0))};
    h->drop_in = adopt_drop_in(h, &old);
    host_check_settings(h);
    host_write_as_root(h);
    int64_t quota_bytes = quota_of_flag(strtoll(host_setting(h, OPT_QUOTA_BACKEND_BYTES), NULL, 0));
    if (unit.is_etcd) {
        quota_bytes =
            choose_quota(h, &s, quota_bytes, adopt_preflight(h, &old, s.cluster.url, quota_bytes));
    }
    host_set(h, quota,
             str_printf(h->arena, "%" PRId64, quota_bytes == INT64_MAX ? -1 : quota_bytes));
    print_plan(h, &s, unit, quota_bytes);
    if (!confirm(h, &s, unit.is_etcd ? "during the conversion" : "for one restart")) {
        return;
    }
    prepare_stop(h);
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
    /* A member of HOST_UNIT itself reads the settings at its next start, so they are its switch. */
    if (!str_eq(old.unit, HOST_UNIT)) {
        host_write_settings(h);
    }
    adopt_switch(h, unit, true);
    host_write_settings(h);
    complete(h, unit);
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
    bool is_switched = files_exist(HOST_ADOPTED) && h->saved != NULL;
    const struct old_unit unit =
        adopt_read_unit(h, files_exist(HOST_ADOPTED) ? HOST_ADOPTED : HOST_ADOPTING);
    bool undoes = flag_yes(&h->flags, OPT_UNDO), finishes = flag_yes(&h->flags, OPT_FINISH);
    if (keys_are_operators(&h->record.cas) && (is_switched || undoes)) {
        host_use_cas(h, h->record.cas);
    }
    if (undoes && unit.name == NULL) {
        printf("This host is not adopted, so there is nothing to give back.\n");
    } else if (undoes) {
        undo(h, unit, is_switched);
    } else if (is_switched && h->record.phase != PHASE_ADDED && h->record.phase != PHASE_MEMBER) {
        host_fail(h, "this host was adopted, but is no member now. `pintle up` says what to do.");
    } else if (finishes && !is_switched) {
        host_fail(h, "this host is not adopted, so there is no migration to finish");
    } else if (finishes) {
        finish(h);
    } else if (is_switched) {
        host_write_admin(h);
        complete(h, unit);
    } else if (unit.name == NULL && (h->saved != NULL || h->record.phase != PHASE_NONE)) {
        host_fail(h, "this host is set up by `pintle up` already");
    } else {
        adopt(h);
    }
}
