/* keeper.c - see keeper.h. */
#include "tools/pintle/state/keeper.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "api/srv/own_names.h"
#include "api/tls/pki.h"
#include "base/files.h"
#include "base/linked.h"
#include "base/local_address.h"
#include "base/mem.h"
#include "base/string_list.h"
#include "base/thread.h"
#include "base/url.h"
#include "engine/history_name.h"
#include "tools/pintle/sd_notify.h"
#include "tools/pintle/state/erase.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/state/shared.h"
#include "tools/pintle/tls.h"

#define LOOK_MS 1000
#define KEYS_LOOK_S 60        /* how often the certificate files are checked */
#define COMPLAINT_PAUSE_S 600 /* least time between two logged failures */

static const struct guard *const guards[] = {
    &guard_follow, &guard_succession, &guard_access,       &guard_settings,
    &guard_alarms, &guard_custody,    &guard_applications, &guard_adopted,
};

struct keeper {
    struct config *config;
    const char *dir;
    const struct server_tls *tls; /* open from keeper_start on */
    struct member *member;        /* NULL before keeper_start */
    const struct member_transport *peers;
    struct metrics *metrics;
    pthread_t thread;
    int wake_fd;
    struct etcd_server *etcd;
    _Atomic bool serves, stops;
    _Atomic bool has_decided; /* a current round has ended */
    _Atomic(enum admission) admits;
    uint64_t applied_auth_revision; /* member loop only */

    /* The remaining fields belong to the keeper's thread while it runs, and otherwise to the main
     * thread. */
    struct arena *arena; /* owned; holds the next two */
    struct host_record record;
    const char *text;          /* `record` in its file format */
    uint64_t auth_revision;    /* of the auth store, when `names` was read */
    struct arena *names_arena; /* owned; holds `names` */
    struct auth_names names;
    void *states[ARRAY_LEN(guards)]; /* owned */
    struct arena *round_arena;       /* owned; that of the last round, which holds `gauges` */
    const struct round_gauge *gauges;
    bool has_keys;   /* this process has written the TLS files, from the present CAs */
    size_t n_former; /* of the record's former addresses, how many those files name */
    int64_t keys_looked_s, complained_s;
};

static void complain(struct keeper *k, const char *what, const struct err_ctx *ec)
{
    if (llabs(pki_now_s() - k->complained_s) >= COMPLAINT_PAUSE_S) {
        k->complained_s = pki_now_s();
        log_error(k->config->log, what, F_STR("state-dir", k->dir), F_STR("error", ec->text));
    }
}

/* --- certificates --- */

static const char *const *hosts_of(struct arena *a, char *const *urls, const char *const *more)
{
    const char *const *hosts = NULL;
    for (; urls != NULL && *urls != NULL; urls++) {
        hosts = string_list_union(a, hosts,
                                  STRINGS(str_of_slice(a, url_split(slice_str(*urls)).host.name)));
    }
    return string_list_union(a, hosts, more);
}

/* Issues new certificates at each start of the process, and later whenever they are due. Because a
 * start always issues them, they reflect every change of the CAs and of the advertised URLs, and
 * they are valid however long the host was off. */
static void renew_if_due(struct keeper *k, struct arena *a)
{
    const struct config *c = k->config;
    if (keys_are_operators(&k->record.cas)) {
        return;
    }
    /* Each round looks for the former addresses, because one may come late at a boot. */
    const char *const *former = NULL;
    STRINGS_EACH (address, k->record.former_addresses) {
        former =
            local_address_is_missing(*address) ? former : string_list_with(a, former, *address);
    }
    k->has_keys &= string_list_count(former) == k->n_former;
    k->n_former = string_list_count(former);
    if (k->has_keys && llabs(pki_now_s() - k->keys_looked_s) < KEYS_LOOK_S) {
        return;
    }
    k->keys_looked_s = pki_now_s();
    if (k->has_keys && !keys_are_due(a, k->dir, &k->record.cas)) {
        return;
    }
    /* The loopback names let a client verify the certificate when it connects through a port
     * forward or a tunnel. */
    const char *const *further =
        string_list_union(a, k->record.tls_sans, STRINGS("localhost", "127.0.0.1", "::1"));
    further = string_list_union(a, further, shared_names_of(a, shared_newest(k->record.shared)));
    further = string_list_union(a, string_list_union(a, further, former), own_names_load(a));
    const struct member_names names = {c->name, hosts_of(a, c->advertise_client, further),
                                       hosts_of(a, c->advertise_peer, NULL)};
    struct err_ctx ec = {{0}};
    k->has_keys = keys_write(a, k->dir, &k->record.cas, &names, &ec) == OK;
    if (k->has_keys) {
        log_info(c->log, "issued the certificates of this member", F_STR("state-dir", k->dir),
                 F_INT("days", KEYS_MEMBER_DAYS));
    } else {
        complain(k, "cannot issue the certificates of this member", &ec);
    }
}

/* --- the record --- */

/* Makes `record` the keeper's current one, by copying it into a new arena. */
static void keep(struct keeper *k, const struct host_record *record)
{
    struct arena *next = xarena_create(0);
    struct err_ctx ec = {{0}};
    const char *text = host_record_text(next, record);
    if (k->text != NULL && str_eq(text, k->text)) {
        arena_destroy(&next);
    } else if (host_record_parse(next, slice_str(text), &k->record, &ec) == OK) {
        arena_destroy(&k->arena);
        k->arena = next;
        k->text = text;
    } else {
        complain(k, "cannot record the peers of this member", &ec);
        arena_destroy(&next);
    }
}

/* This compares the file each time, so one that was deleted or changed is written again. */
static void save(struct keeper *k, struct arena *a)
{
    struct err_ctx ec = {{0}};
    if (!file_holds(path_join(a, k->dir, STATE_RECORD), slice_str(k->text)) &&
        host_record_save(a, k->dir, &k->record, &ec) != OK) {
        complain(k, "cannot record the peers of this member", &ec);
    }
}

/* Returns whether the host has no keys any more. */
static bool erase(struct arena *a, const struct config *c, struct host_record *record)
{
    const char *dir = flag_text(&c->flags, OPT_STATE_DIR);
    struct err_ctx ec = {{0}};
    enum err e = erase_keys_if_removed(a, dir, record, &ec);
    if (keys_are_operators(&record->cas)) {
        log_warn(c->log, "this host was removed, and keeps the operator's certificates",
                 F_STR("stored-credentials", e == OK ? "erased" : ec.text));
        return e == OK;
    }
    if (e != OK) {
        log_error(c->log, "this host was removed, but still has the keys of the CAs",
                  F_STR("error", ec.text),
                  F_STR("next-step", "erase the state directory, or replace the CAs"));
        return false;
    }
    log_warn(c->log, "this host was removed, and has erased its keys", F_STR("state-dir", dir));
    return true;
}

/* --- rounds --- */

static void read_names(struct keeper *k)
{
    struct auth *auth = engine_auth(member_engine(k->member));
    if (k->names_arena != NULL && auth_revision(auth) == k->auth_revision) {
        return;
    }
    k->auth_revision = auth_revision(auth);
    arena_destroy(&k->names_arena);
    k->names_arena = xarena_create(0);
    k->names = auth_names(auth, k->names_arena);
}

static void export_gauges(struct keeper *k, const struct round_gauge *gauges)
{
    LINKED_EACH (old, k->gauges) {
        const struct round_gauge *same = gauges;
        while (same != NULL && same->gauge != old->gauge) {
            same = same->next;
        }
        gauge_set(old->gauge, same != NULL ? same->value : 0);
    }
    LINKED_EACH (g, gauges) {
        gauge_set(g->gauge, g->value);
    }
    k->gauges = gauges;
}

static void admit(struct keeper *k, const struct round *r)
{
    const char *reason = str_or(r->reason, "its checks are not finished");
    etcd_server_restrict(k->etcd, r->admits, reason);
    enum admission lasting = r->is_current || r->admits == ADMIT_RESCUE ? r->admits : ADMIT_ALL;
    if (atomic_exchange(&k->admits, lasting) == lasting) {
        return;
    }
    if (lasting == ADMIT_ALL) {
        log_msg(k->config->log, LOG_INFO, "this member admits all clients again");
    } else {
        log_warn(k->config->log, "this member refuses clients", F_STR("reason", reason));
    }
}

/* Once the old CAs are dropped, this also ends the connections that were made with them. Each round
 * does so, because a handshake may have begun before the files changed. */
static struct tls_connection *take_connections(struct keeper *k, struct arena *a)
{
    struct tls *const listeners[] = {k->tls->client, k->tls->metrics, k->tls->peer};
    bool has_old = keys_are_being_replaced(&k->record.cas);
    struct tls_connection *all = NULL;
    for (size_t i = 0; i < ARRAY_LEN(listeners); i++) {
        struct tls_clients *clients = listeners[i] != NULL ? tls_clients_of(listeners[i]) : NULL;
        const struct authority *ca =
            listeners[i] == k->tls->peer ? &k->record.cas.peer : &k->record.cas.client;
        if (clients != NULL && !clients->is_watched) { /* the first round, before any connection */
            tls_clients_watch(clients, has_old ? ca->certificate : NULL);
        }
        all = clients != NULL ? tls_clients_take(clients, a, !has_old, all) : all;
    }
    return all;
}

static const char *shared_names(struct arena *a, const struct host_record *record)
{
    return str_join(a, shared_names_of(a, shared_newest(record->shared)), ",");
}

static void run_round(struct keeper *k, bool is_running)
{
    struct round r = {.arena = xarena_create(0),
                      .keeper = k,
                      .config = k->config,
                      .dir = k->dir,
                      .member = k->member,
                      .peers = k->peers,
                      .engine = member_engine(k->member),
                      .metrics = k->metrics,
                      .is_current = k->serves,
                      .is_running = is_running,
                      .record = k->record};
    /* This follows the reading of `serves`, so that the names of a current round are current. */
    read_names(k);
    r.names = k->names;
    r.connections = keys_are_operators(&k->record.cas) ? NULL : take_connections(k, r.arena);
    for (size_t i = 0; i < ARRAY_LEN(guards); i++) {
        guards[i]->check(k->states[i], &r);
    }
    export_gauges(k, r.gauges);
    admit(k, &r);
    k->has_keys &= str_eq(shared_names(r.arena, &k->record), shared_names(r.arena, &r.record));
    k->has_keys &=
        keys_are_being_replaced(&r.record.cas) == keys_are_being_replaced(&k->record.cas);
    keep(k, &r.record);
    save(k, r.arena);
    renew_if_due(k, r.arena);
    arena_destroy(&k->round_arena);
    k->round_arena = r.arena;
    k->has_decided = r.is_current;
}

static void *keeper_main(void *arg)
{
    struct keeper *k = arg;
    while (!k->stops) {
        eventfd_t count = 0;
        (void)poll(&(struct pollfd){.fd = k->wake_fd, .events = POLLIN}, 1, LOOK_MS);
        (void)eventfd_read(k->wake_fd, &count); /* it fails if nobody has woken this thread */
        run_round(k, true);
    }
    return NULL;
}

/* --- start and end --- */

/* Builds --initial-cluster from the record. The other members are entered under their ids instead
 * of their names, because a member that never ran has no name, and another may have the same name
 * as this one. */
static void name_peers(struct config *c, const struct host_record *record)
{
    struct bytes cluster = {0};
    const char *const *own_urls = (const char *const *)c->advertise_peer;
    STRINGS_EACH (url, own_urls) {
        bytes_printf(&cluster, "%s%s=%s", cluster.len > 0 ? "," : "", c->name, *url);
    }
    LINKED_EACH (m, record->members) {
        if (m->id != record->member_id && m->peer_url[0] != '\0' &&
            !str_in(m->peer_url, own_urls)) {
            bytes_printf(&cluster, ",%" PRIx64 "=%s", m->id, m->peer_url);
        }
    }
    free(c->initial_cluster);
    c->initial_cluster = xstrndup((const char *)cluster.data, cluster.len);
    bytes_deinit(&cluster);
}

struct keeper *keeper_open(struct config *c, const struct server_tls *tls)
{
    const char *dir = flag_text(&c->flags, OPT_STATE_DIR);
    if (dir[0] == '\0') {
        return NULL;
    }
    c->existing_cluster = true;
    c->recorded.is_used = true;
    struct arena *a = xarena_create(0);
    struct host_record record;
    struct err_ctx ec = {{0}};
    enum err e = host_record_load(a, dir, &record, &ec);
    if (e == OK && record.phase == PHASE_REMOVED) {
        bool is_erased = erase(a, c, &record);
        sd_notify_ready(c->log); /* or systemd would count the exit as a failure, and try again */
        exit(is_erased ? 0 : 1);
    }
    if (e == OK) {
        e = record.phase != PHASE_NONE
                ? keys_check(&record.cas, &ec)
                : err_set(&ec, ERR_NOT_FOUND, "it has no file " STATE_RECORD);
    }
    if (e != OK) {
        log_error(c->log, "the state directory is unusable, so no certificate will be renewed",
                  F_STR("state-dir", dir), F_STR("error", ec.text),
                  F_STR("next-step", "move the directory away, and run `pintle up --join`"));
        arena_destroy(&a);
        return NULL;
    }
    if (record.phase == PHASE_ADDED || record.phase == PHASE_MEMBER) {
        c->recorded.cluster_id = record.cluster_id;
        c->recorded.member_id = record.member_id;
        c->recorded.has_run = record.phase == PHASE_MEMBER;
    }
    c->recorded.has_operators_tls = keys_are_operators(&record.cas);
    name_peers(c, &record);
    struct keeper *k = xcalloc(1, sizeof(*k));
    *k = (struct keeper){.config = c, .dir = dir, .tls = tls, .record = record};
    for (size_t i = 0; i < ARRAY_LEN(guards); i++) {
        k->states[i] = xcalloc(1, guards[i]->state_bytes + 1);
    }
    keep(k, &record);
    renew_if_due(k, a);
    if (k->arena == NULL) { /* keep has refused the record, which is then still in `a` */
        k->text = host_record_text(a, &record);
        k->arena = a;
    } else {
        arena_destroy(&a);
    }
    return k;
}

/* Returns `histories` without those that are newer than `own`, the history of the present store. An
 * operator who puts an earlier store back has undone a restore. The history which that restore
 * began is abandoned, so the next restore must not choose its backups by default. */
static const char *const *histories_up_to(struct arena *a, const char *const *histories,
                                          uint64_t own)
{
    const char **kept = string_list_concat(a, histories, NULL);
    for (size_t i = 0; kept[i] != NULL; i++) {
        if (str_eq(kept[i], host_record_history(a, own))) {
            kept[i + 1] = NULL;
        }
    }
    return kept;
}

void keeper_start(struct keeper *k, struct member *member, const struct member_transport *peers,
                  struct etcd_server *etcd, struct metrics *metrics)
{
    if (k == NULL) {
        return;
    }
    k->member = member;
    k->peers = peers;
    k->etcd = etcd;
    k->metrics = metrics;
    gauge_set(metrics_gauge(metrics, "pintle_certificate_renewal_enabled",
                            "On a member of `pintle up`: 1 if it renews its own certificates, or 0 "
                            "if they are the operator's.",
                            NULL),
              !keys_are_operators(&k->record.cas));
    /* The ids in the data directory take precedence over those in the record. They differ if a
     * command was interrupted after it had replaced the store, or if an operator has put an earlier
     * store back. */
    struct arena *a = xarena_create(0);
    struct host_record record = k->record;
    uint64_t cluster_id = member_cluster_id(member);
    if (record.cluster_id != cluster_id || record.member_id != member_id(member) ||
        record.phase < PHASE_ADDED) {
        record.phase = PHASE_ADDED;
        if (record.cluster_id != 0 && record.cluster_id != cluster_id) {
            record.left = host_record_append(a, record.left,
                                             STRINGS(str_printf(a, "%" PRIx64, record.cluster_id)));
        }
        record.cluster_id = cluster_id;
        record.member_id = member_id(member);
        record.members = notes_members(a, member_engine(member));
        record.histories =
            histories_up_to(a, record.histories, engine_history_name(member_engine(member)).name);
        keep(k, &record);
    }
    arena_destroy(&a);
    k->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (k->wake_fd < 0) {
        thread_die("keeper", errno);
    }
    run_round(k, false);
    thread_start(&k->thread, "keeper", keeper_main, k);
}

void keeper_wake(const struct keeper *k)
{
    (void)eventfd_write(k->wake_fd, 1); /* the counter cannot overflow */
}

bool keeper_serves(struct keeper *k)
{
    if (k != NULL && !atomic_exchange(&k->serves, true)) {
        keeper_wake(k);
    }
    return k == NULL || k->has_decided;
}

struct succession *keeper_succession(const struct keeper *k)
{
    for (size_t i = 0; k != NULL && i < ARRAY_LEN(guards); i++) {
        if (guards[i] == &guard_succession) {
            return k->states[i];
        }
    }
    return NULL;
}

enum admission keeper_admits(const struct keeper *k)
{
    return k != NULL ? k->admits : ADMIT_ALL;
}

/* Wakes the keeper after a change of the members, users or roles. Such a change is recorded at
 * once, and not at the next periodic check, because the host may lose its data a moment later. */
void keeper_applied(struct keeper *k, const struct raft_entry *entry)
{
    if (k == NULL) {
        return;
    }
    uint64_t revision = auth_revision(engine_auth(member_engine(k->member)));
    if (entry->type != RAFT_ENTRY_NORMAL || revision != k->applied_auth_revision) {
        k->applied_auth_revision = revision;
        keeper_wake(k);
    }
}

void keeper_close(struct keeper **kp, bool is_removed)
{
    struct keeper *k = *kp;
    *kp = NULL;
    if (k == NULL) {
        return;
    }
    k->stops = true;
    keeper_wake(k);
    pthread_join(k->thread, NULL);
    if (is_removed) {
        k->record.phase = PHASE_REMOVED;
    }
    run_round(k, false);
    if (is_removed) {
        (void)erase(k->round_arena, k->config, &k->record); /* the next start tries again */
    }
    for (size_t i = 0; i < ARRAY_LEN(guards); i++) {
        if (guards[i]->end != NULL) {
            guards[i]->end(k->states[i]);
        }
        free(k->states[i]);
    }
    (void)close(k->wake_fd);
    arena_destroy(&k->arena);
    arena_destroy(&k->names_arena);
    arena_destroy(&k->round_arena);
    free(k);
}
