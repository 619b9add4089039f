/* keeper.c - the record at the start, and the periodic task that makes the cluster follow it. */
#include "base/files.h"
#include "base/ip.h"
#include "base/version.h"
#include "controllers/frame/meta.h"
#include "controllers/hosts/ranges.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/pki.h"
#include "tools/lib/host/server/internal.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/cluster/home.h"
#include "tools/pintle-kube/cluster/record.h"

#define PASS_MS 1000u
#define RETRY_MS 100u
#define WARN_MS 30000u
#define RENEWAL_LOOK_MS 3600000u
#define RESTART_TURN_MS 3000u /* between two servers that restart for new settings */
#define EMPTY_REVISION 1
#define ROLE_LABEL "node-role.kubernetes.io/control-plane"

/* A store without a record is older than records, or is new. */
static struct val *record_at_start(struct keeper_pass *s, const struct val *copy)
{
    struct program *p = s->keeper->program;
    struct arena *a = p->arena;
    struct val *record = val_copy(a, s->record != NULL ? s->record : copy);
    if (record == NULL) {
        struct slice authority = file_read_bytes(a, plane_path(p, "authority/ca.crt"));
        return tree_record_seed(p, pki_fingerprint(a, authority),
                                s->store_revision <= EMPTY_REVISION);
    }
    if (copy != NULL && !str_eq(val_str(copy, "id"), val_str(record, "id"))) {
        options_fail("%s holds another cluster than this host has served. Put the right store "
                     "back, or remove %s to serve this one.",
                     plane_path(p, "store"), plane_path(p, DATADIR_RECORD));
    }
    if (val_bool(copy, "restored")) {
        val_carry_all(a, record, copy, STRINGS("epoch", "unforced"));
    }
    val_remove(record, "restored");
    return record;
}

/* A full store has to start too, so that objects can be deleted. */
bool keeper_open(struct keeper *k)
{
    struct program *p = k->program;
    const struct val *copy = home_record(p->arena, p);
    for (unsigned writes = 0; k->settings == NULL && !p->stopping;) {
        struct keeper_pass s = {.keeper = k, .task = p->task, .arena = xarena_create(0)};
        const char *fault = stored_read_record(&s);
        if (fault == NULL) {
            const struct val *stored = s.record;
            s.record = record_at_start(&s, copy);
            record_meet_flags(p, s.record);
            if (!val_equal(stored, s.record)) {
                fault = stored_write_record(&s);
            }
            bool goes_on = fault == NULL || ++writes > val_count(s.members, "");
            k->settings = goes_on ? val_copy(p->arena, s.record) : NULL;
            if (goes_on && fault != NULL) {
                log_warn(p->log, "cannot store the cluster's record", F_STR("error", fault));
            }
        }
        if (k->settings == NULL) {
            log_info(p->log, "waiting for the cluster's record", F_STR("reason", fault));
            task_await_for(p->task, &p->stopping, RETRY_MS);
        }
        arena_destroy(&s.arena);
    }
    const char *fault = k->settings != NULL
                            ? tree_record_save(p->arena, plane_path(p, DATADIR_RECORD), k->settings)
                            : NULL;
    if (fault != NULL) {
        log_warn(p->log, "cannot save the cluster's record", F_STR("error", fault));
    }
    return k->settings != NULL;
}

static const struct val *member_of(const struct keeper_pass *s, const struct val *server)
{
    return val_find(s->members, "id", val_str(server, "member"));
}

/* After a restore or a change of name, older entries may describe this host too. */
static const char *enter_self(struct keeper_pass *s)
{
    struct keeper *k = s->keeper;
    struct arena *a = s->arena;
    const char *id = stored_id_text(a, member_id(k->port->member));
    const char *name = k->member->enrolled_name != NULL ? k->member->enrolled_name
                                                        : flag_text(k->program->flags, "name");
    struct val *servers = val_ensure(a, s->record, "servers", VAL_LIST);
    struct val *own = val_find(servers, "member", id);
    VAL_EACH (server, servers) {
        bool same_place = k->url[0] != '\0' && val_str_is(server, "url", k->url);
        if (member_of(s, server) == NULL && (same_place || val_str_is(server, "name", name))) {
            val_detach(servers, server);
        }
    }
    own = own != NULL ? own : val_push(servers, val_new_map(a));
    val_set_str(a, own, "name", name);
    val_set_str(a, own, "member", id);
    val_set_str(a, own, "url", k->url);
    val_set_str(a, own, "version", str_printf(a, "%s (%s)", PINTLE_VERSION, pintle_commit));
    val_set_bool(a, own, "enrolled", k->member->enrolled_name != NULL);
    const struct val *member = member_of(s, own);
    if (k->member->enrolled_name == NULL || k->url[0] == '\0' || member == NULL ||
        val_str_is(member, "peerURL", k->member->peer_url)) {
        return NULL;
    }
    enum err e = stored_change_member(s, MEMBER_UPDATE, id, k->member->peer_url);
    return e == OK ? NULL : str_printf(a, "publish this server's address: %s", err_text(e));
}

const struct val *keeper_ask(struct keeper_pass *s, const struct val *server)
{
    struct keeper *k = s->keeper;
    if (k->others.loop == NULL) {
        options_check(cluster_connect(k->program->arena, &k->program->host, &k->others));
    }
    return cluster_status_of(&k->others, s->task, s->arena, val_str(server, "url"));
}

static size_t count_voters(const struct keeper_pass *s)
{
    size_t n = 0;
    VAL_EACH (member, s->members) {
        n += !val_bool(member, "learner");
    }
    return n;
}

/* Two voters stop when either fails. So a second server stays a learner until there is a third,
 * or until the only voter leaves. Returns whether a learner is about to vote. */
static bool promote(struct keeper_pass *s)
{
    const struct val *chosen = NULL;
    size_t n = count_voters(s);
    VAL_EACH (server, val_at(s->record, "servers")) {
        const struct val *member = member_of(s, server);
        if (val_bool(server, "leaving")) {
            n += member != NULL && !val_bool(member, "learner");
        } else if (val_bool(server, "enrolled") && val_bool(member, "learner") &&
                   val_bool(keeper_ask(s, server), "hasLeader")) {
            chosen = server;
            n++;
        }
    }
    if (chosen == NULL || n < 3) {
        return false;
    }
    /* A learner that lags is refused, and the next pass tries again. */
    if (stored_change_member(s, MEMBER_PROMOTE, val_str(chosen, "member"), NULL) == OK) {
        log_info(s->keeper->program->log, "a server now votes",
                 F_STR("name", val_str(chosen, "name")));
    }
    return true;
}

/* Only a Node that the record has seen counts as deleted. Both are in one store, so a restore
 * cannot set them apart. A Node from before a change of the pods' range has to be deleted, and its
 * server stays. */
static void follow_node(struct keeper_pass *s, struct val *server)
{
    struct arena *a = s->arena;
    const struct api_reply node = keeper_call_node(s, "GET", val_str(server, "name"), NULL);
    if (node.code == 404 && val_remove(server, "nodeUID") != NULL) {
        const char *ranges = val_str(s->record, "podRanges");
        val_set_bool(a, server, "leaving", ranges_cover(a, ranges, val_str(server, "nodeRanges")));
    } else if (node.object != NULL && !val_str_is(server, "nodeUID", meta_uid(node.object))) {
        val_set_str(a, server, "nodeUID", meta_uid(node.object));
        val_set_str(a, server, "nodeRanges", val_str(s->record, "podRanges"));
    }
    if (node.object != NULL && meta_label(node.object, ROLE_LABEL) == NULL) {
        struct val *patch = val_new_map(a);
        meta_set_label(a, patch, ROLE_LABEL, "");
        (void)keeper_call_node(s, "PATCH", val_str(server, "name"), patch); /* next pass */
    }
}

/* The mark is in the store before the member goes, since a removed leader can write no more. */
static const char *let_go(struct keeper_pass *s, struct val *server, bool has_successor)
{
    struct logger *log = s->keeper->program->log;
    const char *name = val_str(server, "name");
    const struct val *member = member_of(s, server);
    if (member == NULL) {
        const char *fault = val_bool(server, "leaving") ? keeper_retire(s, name) : NULL;
        if (fault == NULL) {
            log_info(log, "a server has left the cluster", F_STR("name", name));
            val_detach(val_at(s->record, "servers"), server);
        }
        return fault;
    }
    if (!val_bool(member, "learner") && count_voters(s) == 1) {
        if (!has_successor) {
            log_warn(log, "the last server stays in the cluster", F_STR("name", name));
            val_remove(server, "leaving");
        }
        return NULL;
    }
    enum err e = stored_change_member(s, MEMBER_REMOVE, val_str(member, "id"), NULL);
    return e == OK ? NULL : str_printf(s->arena, "remove the server %s: %s", name, err_text(e));
}

static const char *lead(struct keeper_pass *s, bool *hurries)
{
    const char *fault = NULL;
    *hurries = promote(s);
    VAL_EACH (server, val_at(s->record, "servers")) {
        const char *failure = NULL;
        bool enrolled = val_bool(server, "enrolled");
        if (val_bool(server, "leaving") || (!enrolled && member_of(s, server) == NULL)) {
            failure = let_go(s, server, *hurries);
        } else if (enrolled) {
            follow_node(s, server);
        }
        fault = fault != NULL ? fault : failure;
    }
    return fault;
}

/* A server with flags of its own might undo the change at each start, so it is left alone. */
static void follow_settings(struct keeper_pass *s)
{
    struct keeper *k = s->keeper;
    uint64_t now_ms = loop_now_ms(k->program->loop);
    if (tree_record_same_settings(k->settings, s->record)) {
        k->outdated_ms = 0;
        return;
    }
    if (k->outdated_ms == 0) {
        log_info(k->program->log, "the cluster's settings have changed",
                 F_BOOL("needs-manual-restart", k->member->enrolled_name == NULL));
        k->outdated_ms = now_ms;
    }
    uint64_t turn_ms = k->outdated_ms + RESTART_TURN_MS;
    for (const struct val *member = val_first(s->members);
         member != NULL && !val_str_is(member, "peerURL", k->member->peer_url);
         member = member->next) {
        turn_ms += RESTART_TURN_MS;
    }
    if (k->member->enrolled_name != NULL && now_ms >= turn_ms) {
        program_restart(k->program, "the cluster's settings have changed");
    }
}

static const char *keep(struct keeper_pass *s, bool *hurries)
{
    struct keeper *k = s->keeper;
    const char *fault = stored_read_record(s);
    if (fault != NULL) {
        return fault;
    }
    const struct val *stored = s->record;
    s->record = val_copy(s->arena, stored != NULL ? stored : k->settings);
    bool leads = member_status(k->port->member).is_leader;
    const char *own_fault = enter_self(s);
    const char *lead_fault = leads ? lead(s, hurries) : NULL;
    fault = val_equal(stored, s->record) ? NULL : stored_write_record(s);
    if (fault != NULL) {
        *hurries = true;
        return fault;
    }
    follow_settings(s);
    fault = tree_record_save(s->arena, datadir_path(s->arena, &k->program->host, DATADIR_RECORD),
                             s->record);
    const char *publish_fault = leads ? keeper_publish(s) : NULL;
    fault = fault != NULL ? fault : publish_fault;
    return own_fault != NULL ? own_fault : lead_fault != NULL ? lead_fault : fault;
}

static uint64_t run_pass(void *arg, struct task *task, struct arena *a)
{
    struct keeper *k = arg;
    struct program *p = k->program;
    struct keeper_pass s = {.keeper = k, .task = task, .arena = a};
    bool hurries = false;
    const char *fault = keep(&s, &hurries);
    uint64_t now_ms = loop_now_ms(p->loop);
    if (fault != NULL && !p->stopping && now_ms >= k->warned_ms + WARN_MS) {
        log_warn(p->log, "cannot keep the cluster's record", F_STR("error", fault));
        k->warned_ms = now_ms;
    }
    if (now_ms >= k->renewal_ms) {
        k->renewal_ms = now_ms + RENEWAL_LOOK_MS;
        if (plane_credentials_are_due(a, p)) {
            program_restart(p, "certificates are due for renewal");
        }
    }
    return hurries && fault == NULL ? RETRY_MS : PASS_MS;
}

static bool is_loopback(const char *address)
{
    struct ip ip;
    return ip_parse(slice_str(address), &ip) && ip_is_loopback(&ip);
}

void keeper_start(struct keeper *k, struct http_handler api)
{
    struct program *p = k->program;
    const struct kube_settings settings = apiserver_settings(p);
    bool is_local =
        is_loopback(settings.advertise_address) || is_loopback(flag_text(p->flags, "bind-address"));
    k->url =
        is_local ? "" : cluster_url_of(p->arena, settings.advertise_address, settings.secure_port);
    k->api = (struct kube_client){.loop = p->loop, .log = p->log, .agent = "pintle-kube"};
    kube_client_connect_local(&k->api, api);
    k->started = true;
    k->warned_ms = loop_now_ms(p->loop); /* servers that start together contend for the record */
    k->renewal_ms = k->warned_ms + RENEWAL_LOOK_MS;
    periodic_start(&k->periodic, p->tasks, run_pass, k);
}

void keeper_deinit(struct keeper *k)
{
    kube_client_deinit(&k->api);
    kube_client_deinit(&k->others);
}
