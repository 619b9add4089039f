/* announce.c - see announce.h. */
#include "raft/member/announce.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/size.h"
#include "base/wire.h"
#include "engine/own_alarm.h"
#include "engine/saved_index.h"
#include "raft/member/internal.h"
#include "raft/member/quota_size.h"

#define MESSAGE_BYTES 128u
#define ALARM_REMINDER_MS (10u * 60u * 1000u)
#define FIELD_ALARM 10u /* of InternalRaftRequest */
#define LOCAL(m) F_HEX("local-member-id", (m)->cfg.member_id)
#define CLUSTER(m) F_HEX("cluster-id", (m)->cfg.cluster_id)

/* --- elections --- */

/* Logs a line in the form of etcd's raft library, which has the ids and the term in the message
 * itself and not only in fields. */
PRINTF_LIKE(3, 4)
static void raft_line(struct member *m, const struct raft_actions *a, const char *format, ...)
{
    char message[MESSAGE_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(message, sizeof(message), format, args);
    va_end(args);
    log_info(m->cfg.log, message, F_STR("logger", "raft"), LOCAL(m), F_HEX("leader", a->leader),
             F_UINT("term", a->term));
}

void announce_election(struct member *m, const struct raft_actions *a, uint64_t old_leader)
{
    static const char *const roles[] = {
        [RAFT_FOLLOWER] = "follower",
        [RAFT_CANDIDATE] = "candidate",
        [RAFT_LEADER] = "leader",
        [RAFT_PRE_CANDIDATE] = "pre-candidate",
    };
    struct announced *told = &m->announced;
    uint64_t id = m->cfg.member_id;
    if (told->role == RAFT_FOLLOWER && a->role != RAFT_FOLLOWER) {
        raft_line(m, a, "%" PRIx64 " is starting a new election at term %" PRIu64, id,
                  a->role == RAFT_PRE_CANDIDATE ? a->term : a->term - 1);
    }
    if (told->role != a->role || told->term != a->term) {
        raft_line(m, a, "%" PRIx64 " became %s at term %" PRIu64, id, roles[a->role], a->term);
    }
    told->role = a->role;
    told->term = a->term;
    if (old_leader == a->leader) {
        return;
    }
    if (old_leader == RAFT_NONE) {
        raft_line(m, a, "raft.node: %" PRIx64 " elected leader %" PRIx64 " at term %" PRIu64, id,
                  a->leader, a->term);
    } else if (a->leader == RAFT_NONE) {
        raft_line(m, a, "raft.node: %" PRIx64 " lost leader %" PRIx64 " at term %" PRIu64, id,
                  old_leader, a->term);
    } else {
        raft_line(m, a,
                  "raft.node: %" PRIx64 " changed leader from %" PRIx64 " to %" PRIx64
                  " at term %" PRIu64,
                  id, old_leader, a->leader, a->term);
    }
}

/* --- alarms --- */

static bool clears_itself(const struct member *m, int type)
{
    return type == ETCDSERVERPB__ALARM_TYPE__NOSPACE && m->cfg.quota_alarm_clears &&
           engine_has_own_alarm(m->engine);
}

static const char *alarm_next_step(const struct member *m, int type)
{
    if (type == ETCDSERVERPB__ALARM_TYPE__CORRUPT) {
        return "compare `pintlectl endpoint hashkv --cluster`, replace a member that still "
               "differs, then run `pintlectl alarm disarm`";
    }
    if (clears_itself(m, type)) {
        return "delete keys and run `pintlectl compaction REVISION`, or raise "
               "--quota-backend-bytes; the alarm clears itself below 80% of the quota";
    }
    if (backend_db_size(engine_backend_stats(m->engine)) < engine_quota_bytes(m->engine)) {
        return "once every member has room below --quota-backend-bytes and on its disk, run "
               "`pintlectl alarm disarm`";
    }
    return "run `pintlectl compaction REVISION` and `pintlectl defrag --cluster`, or raise "
           "--quota-backend-bytes; then run `pintlectl alarm disarm`";
}

/* The alarm's name in log lines; NULL for a type that blocks no requests. */
static const char *alarm_name(int type)
{
    if (type == ETCDSERVERPB__ALARM_TYPE__NOSPACE) {
        return "NOSPACE";
    }
    return type == ETCDSERVERPB__ALARM_TYPE__CORRUPT ? "CORRUPT" : NULL;
}

static void remind_of_alarm(struct member *m, int type)
{
    if (engine_alarm_active(m->engine, type)) {
        log_warn(m->cfg.log,
                 clears_itself(m, type)
                     ? "an alarm is still active; writes are refused until there is room"
                     : "an alarm is still active; writes are refused until `alarm disarm`",
                 F_STR("alarm", alarm_name(type)),
                 F_INT("current-db-size-bytes", backend_db_size(engine_backend_stats(m->engine))),
                 F_INT("quota-size-bytes", engine_quota_bytes(m->engine)),
                 F_STR("next-step", alarm_next_step(m, type)));
    }
}

static void alarm_changed(struct member *m, struct slice request)
{
    Etcdserverpb__AlarmRequest *r =
        etcdserverpb__alarm_request__unpack(NULL, request.len, request.data);
    const char *name = r == NULL ? NULL : alarm_name((int)r->alarm);
    if (name != NULL && r->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE) {
        log_warn(m->cfg.log, "alarm raised", F_STR("alarm", name), F_HEX("from", r->memberid),
                 F_STR("next-step", alarm_next_step(m, (int)r->alarm)));
    } else if (name != NULL && r->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE &&
               !engine_alarm_active(m->engine, (int)r->alarm)) {
        log_warn(m->cfg.log, "alarm disarmed", F_STR("alarm", name), F_HEX("from", r->memberid));
    }
    etcdserverpb__alarm_request__free_unpacked(r, NULL);
}

/* --- users and roles --- */

static const struct audit {
    uint32_t field; /* of InternalRaftRequest */
    const char *message;
    const char *keys[2]; /* for the request's fields 1 and 2; NULL: not logged */
} audits[] = {
    {1000, "enabled authentication", {NULL}},
    {1011, "disabled authentication", {NULL}},
    {1100, "added a user", {"user-name"}},
    {1101, "deleted a user", {"user-name"}},
    {1103, "changed a password of a user", {"user-name"}},
    {1104, "granted a role to a user", {"user-name", "added-role-name"}},
    {1105, "revoked a role from a user", {"user-name", "revoked-role-name"}},
    {1200, "created a role", {"role-name"}},
    {1201, "deleted a role", {"role-name"}},
    /* etcd says "user", but the name is a role's */
    {1203, "granted/updated a permission to a user", {"user-name"}},
    {1204, "revoked a permission on range", {"role-name", "key"}},
};

/* Returns the string field `number` of a protobuf message, which the caller frees. If the field
 * occurs twice the last one counts, as it does when the request is applied. */
static char *text_field(struct slice message, size_t number)
{
    struct slice text = slice_str("");
    for (struct wire_field f; message.len > 0 && wire_next(&message, &f) == OK;) {
        text = f.number == number && f.type == WIRE_LEN ? f.bytes : text;
    }
    return xstrndup((const char *)text.data, text.len);
}

static void audit_line(struct member *m, const struct audit *audit, struct slice request)
{
    struct log_field fields[ARRAY_LEN(audit->keys)] = {0};
    char *texts[ARRAY_LEN(audit->keys)];
    size_t n = 0;
    for (; n < ARRAY_LEN(fields) && audit->keys[n] != NULL; n++) {
        texts[n] = text_field(request, n + 1);
        fields[n] = (struct log_field)F_STR(audit->keys[n], texts[n]);
    }
    log_emit(m->cfg.log, LOG_INFO, __FILE__, __LINE__, audit->message, fields, n);
    for (size_t i = 0; i < n; i++) {
        free(texts[i]);
    }
}

static void request_applied(struct member *m, struct slice data)
{
    for (struct wire_field f; data.len > 0 && wire_next(&data, &f) == OK;) {
        if (f.number == FIELD_ALARM && f.type == WIRE_LEN) {
            alarm_changed(m, f.bytes);
        }
        for (size_t i = 0; i < ARRAY_LEN(audits) && f.type == WIRE_LEN; i++) {
            if (audits[i].field == f.number) {
                audit_line(m, &audits[i], f.bytes);
            }
        }
    }
}

/* --- membership --- */

static void add_ids(struct bytes *out, const char *name, const uint64_t *ids, size_t n)
{
    bytes_printf(out, " %s=(", name);
    for (size_t i = 0; i < n; i++) {
        bytes_printf(out, "%s%" PRIu64, i > 0 ? " " : "", ids[i]);
    }
    bytes_add_str(out, ")");
}

static void configuration_line(struct member *m)
{
    struct engine_conf conf;
    struct bytes text = {0};
    engine_conf(m->engine, &conf);
    bytes_printf(&text, "%" PRIx64 " switched to configuration", m->cfg.member_id);
    add_ids(&text, "voters", conf.voters, conf.n_voters);
    if (conf.n_learners > 0) {
        add_ids(&text, "learners", conf.learners, conf.n_learners);
    }
    bytes_add(&text, "", 1);
    log_info(m->cfg.log, (const char *)text.data, F_STR("logger", "raft"));
    bytes_deinit(&text);
}

/* Logs one membership change. The engine has applied it but raft has not yet, so a member that is a
 * voter in the engine and a learner in raft has just been promoted. */
static void member_changed(struct member *m, const struct raft_conf_change_single *change)
{
    struct logger *log = m->cfg.log;
    uint64_t id = change->node;
    if (change->type == RAFT_CONF_REMOVE_NODE) {
        log_info(log, "removed member", CLUSTER(m), LOCAL(m), F_HEX("removed-remote-peer-id", id));
        return;
    }
    size_t n = 0;
    struct member_info *members = engine_members(m->engine, &n);
    for (size_t i = 0; i < n; i++) {
        const char *const *urls = (const char *const *)members[i].peer_urls;
        if (members[i].id != id) {
            continue;
        }
        if (change->type == RAFT_CONF_UPDATE_NODE) {
            log_info(log, "updated member", CLUSTER(m), LOCAL(m),
                     F_HEX("updated-remote-peer-id", id), F_STRS("updated-remote-peer-urls", urls));
        } else if (!members[i].is_learner && raft_ids_has(&raft_conf(m->raft)->learners, id)) {
            log_info(log, "promote member", CLUSTER(m), LOCAL(m), F_HEX("promoted-member-id", id));
        } else {
            log_info(log, "added member", CLUSTER(m), LOCAL(m), F_HEX("added-peer-id", id),
                     F_STRS("added-peer-peer-urls", urls),
                     F_BOOL("added-peer-is-learner", members[i].is_learner));
        }
    }
    free(members);
}

void announce_applied(struct member *m, const struct raft_entry *e)
{
    struct raft_conf_change change;
    if (e->type == RAFT_ENTRY_NORMAL) {
        request_applied(m, buf_slice(e->data));
    } else if (raft_conf_change_decode(e->type, buf_slice(e->data), &change) == OK) {
        configuration_line(m);
        for (size_t i = 0; i < change.n_changes; i++) {
            member_changed(m, &change.changes[i]);
        }
    }
}

void announce_rejected(struct member *m, const struct member_change *change, enum err why)
{
    static const char *const verbs[] = {
        [MEMBER_ADD] = "add",       [MEMBER_ADD_LEARNER] = "add", [MEMBER_REMOVE] = "remove",
        [MEMBER_UPDATE] = "update", [MEMBER_PROMOTE] = "promote",
    };
    const char *verb = verbs[change->kind];
    char *message = NULL;
    const char *next_step = NULL;
    if (why == ERR_UNHEALTHY) {
        message = xasprintf("rejecting member %s request; local member has not been connected to "
                            "%s peers, reconfigure breaks active quorum",
                            verb, change->kind == MEMBER_REMOVE ? "all" : "majority");
        next_step = "start or remove the members that are down, and try again after five seconds";
    } else if (why == ERR_NOT_ENOUGH_STARTED) {
        message = xasprintf("rejecting member %s request; not enough healthy members", verb);
        next_step = "start or remove the members that `pintlectl member list` shows as unstarted";
    } else {
        return;
    }
    log_warn(m->cfg.log, message, LOCAL(m), F_HEX("requested-member-id", change->id),
             F_STR("next-step", next_step));
    free(message);
}

/* --- the store --- */

void announce_use_limits(struct member *m, limits_reader *read)
{
    m->announced.read_limits = read;
}

void announce_store_limits(const struct member *m)
{
    if (m->announced.read_limits == NULL) {
        return;
    }
    struct lmdb_limits limits = m->announced.read_limits(m->engine);
    if (limits.reduced_map_bytes > 0 && limits.reduced_map_bytes <= engine_quota_bytes(m->engine)) {
        log_warn(m->cfg.log, "the store will run out of address space before it reaches its quota",
                 F_INT("map-size-bytes", limits.reduced_map_bytes),
                 F_STR("next-step", "raise `ulimit -v` or LimitAS=, or lower "
                                    "--quota-backend-bytes; then restart the member"));
    }
    if (limits.has_faulty_split) {
        log_warn(m->cfg.log, "this LMDB can fail with MDB_PAGE_FULL on pages larger than 4 KiB",
                 F_STR("next-step", "install LMDB 0.9.30 or a later 0.9, or use the programs of "
                                    "a release's archive; the data needs no conversion"));
    }
}

static void state_at_start(struct member *m)
{
    struct logger *log = m->cfg.log;
    int64_t quota = engine_quota_bytes(m->engine);
    if (quota == INT64_MAX) {
        log_msg(log, LOG_INFO, "disabled backend quota");
    } else {
        log_info(log,
                 quota == QUOTA_DEFAULT_BYTES ? "enabled backend quota with default value"
                                              : "enabled backend quota",
                 F_SIZE("quota-size", quota));
    }
    size_t n = 0;
    struct member_info *members = engine_members(m->engine, &n);
    for (size_t i = 0; i < n; i++) {
        if (members[i].client_urls[0] != NULL) { /* only a member that has run has client URLs */
            log_info(
                log, "recovered/added member from store", CLUSTER(m), LOCAL(m),
                F_HEX("recovered-remote-peer-id", members[i].id),
                F_STRS("recovered-remote-peer-urls", (const char *const *)members[i].peer_urls));
        }
    }
    free(members);
    log_info(log, "kvstore restored", F_INT("current-rev", engine_revision(m->engine)));
    if (engine_compact_revision(m->engine) > 0) {
        log_info(log, "restored last compact revision",
                 F_INT("restored-compact-revision", engine_compact_revision(m->engine)));
    }
}

static void announce_unpublished(const struct member *m)
{
    if (m->install != NULL || atomic_load(&m->staging)) {
        log_info(
            m->cfg.log, "this member is copying the leader's store, and serves afterwards",
            LOCAL(m),
            F_STR("next-step", "wait; `pintlectl status` on another member shows the progress"));
        return;
    }
    log_warn(
        m->cfg.log, "failed to publish local member to cluster through raft", LOCAL(m),
        F_NS("publish-timeout", m->request_timeout_ms * 1000000u),
        F_STR("error", "etcdserver: request timed out"),
        F_STR("next-step",
              atomic_load(&m->leader) != RAFT_NONE
                  ? "this member has a leader, and serves once it has caught up: if that lasts, "
                    "run `pintlectl status` on another member"
                  : "clients are served once there is a quorum: start a majority of the "
                    "members and check that their peer URLs can be reached"));
}

void announce_turn(struct member *m)
{
    struct announced *told = &m->announced;
    if (!told->started) {
        told->started = true;
        told->unpublished_at_ms = m->now_ms + m->request_timeout_ms;
        state_at_start(m);
        announce_store_limits(m);
    }
    if (m->now_ms >= told->alarms_at_ms) {
        told->alarms_at_ms = m->now_ms + ALARM_REMINDER_MS;
        remind_of_alarm(m, ETCDSERVERPB__ALARM_TYPE__NOSPACE);
        remind_of_alarm(m, ETCDSERVERPB__ALARM_TYPE__CORRUPT);
    }
    if (!m->ready_told && m->now_ms >= told->unpublished_at_ms) {
        told->unpublished_at_ms = m->now_ms + m->request_timeout_ms;
        announce_unpublished(m);
    }
}

void announce_saved_index(const struct member *m)
{
    const struct engine_start *start = engine_start(m->engine);
    if (start->from_saved_index) {
        log_info(m->cfg.log, "loaded the saved index", F_UINT("records-read", start->n_scanned),
                 F_UINT("records", engine_backend_stats(m->engine).n_records));
    } else if (start->rejection.text[0] != '\0') {
        log_info(m->cfg.log, "read the whole store instead of the saved index",
                 F_STR("reason", start->rejection.text));
    }
}

void announce_defragment_begun(const struct member *m, struct backend_stats before)
{
    log_msg(m->cfg.log, LOG_INFO, "starting defragment");
    log_info(m->cfg.log, "defragmenting", F_SIZE("current-db-size", backend_db_size(before)),
             F_SIZE("current-db-size-in-use", backend_db_size_in_use(before)));
}

void announce_defragment_done(struct member *m, struct backend_stats before, uint64_t began_ns)
{
    struct logger *log = m->cfg.log;
    struct backend_stats now = engine_backend_stats(m->engine);
    log_info(log, "finished defragmenting directory",
             F_INT("current-db-size-bytes-diff", backend_db_size(now) - backend_db_size(before)),
             F_SIZE("current-db-size", backend_db_size(now)),
             F_INT("current-db-size-in-use-bytes-diff",
                   backend_db_size_in_use(now) - backend_db_size_in_use(before)),
             F_SIZE("current-db-size-in-use", backend_db_size_in_use(now)),
             F_NS("took", clock_now_ns(m->cfg.clock) - began_ns));
    log_msg(log, LOG_INFO, "finished defragment");
    announce_store_limits(m);
    remind_of_alarm(m, ETCDSERVERPB__ALARM_TYPE__NOSPACE);
}
