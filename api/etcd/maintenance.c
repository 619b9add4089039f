/* maintenance.c - the Maintenance service. What walks the whole store runs on libuv's worker pool, never on a loop. */
#include "api/etcd/auth_method.h"
#include "api/etcd/caller.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

#include "api/etcd/cold.h"
#include "base/mem.h"
#include "engine/describe.h"
#include "engine/paced.h"
#include "raft/member/quota_size.h"
#include "raft/member/stuck_leases.h"

enum { FIELD_ALARM = 10 }; /* of InternalRaftRequest */

/* --- alarms ------------------------------------------------------------------------------------------------ */

void alarms_add_fields(struct bytes *out, const struct etcd_server *s, int type)
{
    struct alarm alarms[ENGINE_ALARMS_MAX];
    size_t n = engine_alarms(s->engine, alarms, ENGINE_ALARMS_MAX);
    for (size_t i = 0; i < n; i++) {
        struct bytes one = {0};
        wire_add_uint(&one, 1, alarms[i].member_id);
        wire_add_int(&one, 2, alarms[i].type);
        if (type == ETCDSERVERPB__ALARM_TYPE__NONE || (int64_t)type == (int64_t)alarms[i].type) {
            wire_add_message(out, 2, bytes_slice(&one));
        }
        bytes_deinit(&one);
    }
}

/* false: the call has been refused. */
static bool admit_alarm(struct grpc_call *c, const Etcdserverpb__AlarmRequest *q)
{
    struct auth_who who;
    enum err e = caller_identify(c, &who);
    if (e == OK) {
        const struct auth_identity id = auth_identity_of(&who);
        e = auth_alarm_admit(q, engine_auth(server_of(c)->engine), &id);
    }
    if (e != OK) {
        status_finish(c, e);
    }
    return e == OK;
}

static void propose_alarm(struct grpc_call *c, struct slice bytes, void (*finish)(struct request *r))
{
    struct request *r = request_create(c, MEMBER_PROPOSE, finish);
    if (r != NULL) {
        request_propose(r, FIELD_ALARM, bytes);
    }
}

static void change_alarm(struct grpc_call *c, void *message)
{
    const struct late_message *m = message;
    const Etcdserverpb__AlarmRequest *q = request_decode(c, &etcdserverpb__alarm_request__descriptor, slice_of(m->data, m->len));
    if (q != NULL && admit_alarm(c, q)) {
        propose_alarm(c, slice_of(m->data, m->len), request_finish_proposal);
    }
}

static void on_alarm(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__AlarmRequest *q = request_decode(c, &etcdserverpb__alarm_request__descriptor, bytes);
    if (q == NULL || !admit_alarm(c, q)) {
        return;
    }
    if (q->action != ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET) {
        caller_await_rights(c, bytes, change_alarm);
    } else if (server_is_bypassed(server_of(c))) {
        alarms_ask_start(c, (int)q->alarm); /* a list goes through the log, which an unfit member does not follow */
    } else {
        propose_alarm(c, bytes, request_finish_read);
    }
}

/* --- status ------------------------------------------------------------------------------------------------- */

static void add_errors(struct bytes *b, const struct etcd_server *s, const struct member_status *st)
{
    if (st->leader == 0) {
        wire_add_bytes(b, 8, slice_str("etcdserver: no leader"));
    }
    if (st->unfit != FIT && st->leader != 0) {
        char text[96];
        (void)snprintf(text, sizeof(text), "this member is unfit: %s", unfit_text(st->unfit));
        wire_add_bytes(b, 8, slice_str(text));
    }
    int64_t stuck_lease = member_stuck_lease(s->member);
    if (stuck_lease != 0) {
        char text[192];
        (void)snprintf(text, sizeof(text),
                       "an expired lease stays: deleting all keys of lease %016" PRIx64 " would not fit the disk or the memory limit; make room, or delete them in parts",
                       (uint64_t)stuck_lease);
        wire_add_bytes(b, 8, slice_str(text));
    }
    for (enum repair_subject subject = 0; subject < REPAIR_SUBJECTS; subject++) {
        char text[REPAIR_TEXT_BYTES];
        if (repair_status(s->cfg.repairs, subject, text)) {
            wire_add_bytes(b, 8, slice_str(text));
        }
    }
    struct alarm alarms[64];
    size_t n = engine_alarms(s->engine, alarms, 64);
    for (size_t i = 0; i < n && i < 64; i++) {
        Etcdserverpb__AlarmMember a = ETCDSERVERPB__ALARM_MEMBER__INIT;
        struct bytes text = {0};
        a.memberid = alarms[i].member_id;
        a.alarm = (Etcdserverpb__AlarmType)alarms[i].type;
        describe_message(&a.base, &text);
        wire_add_bytes(b, 8, slice_of(text.data, text.len - 1));
        bytes_deinit(&text);
    }
}

/* DowngradeInfo is always there. */
static void add_downgrade(struct bytes *b, const struct etcd_server *s)
{
    char target[16];
    struct bytes info = {0};
    if (engine_downgrade(s->engine, target)) {
        wire_add_bool(&info, 1, true);
        wire_add_bytes(&info, 2, slice_str(target));
    }
    wire_add_message(b, 13, bytes_slice(&info));
    bytes_deinit(&info);
}

static void answer_status(struct grpc_call *c, void *unused)
{
    (void)unused;
    const struct etcd_server *s = server_of(c);
    struct member_status st = member_status(s->member);
    struct backend_stats bs = engine_backend_stats(s->engine);
    struct bytes b = {0};
    wire_add_bytes(&b, 2, slice_str(ETCD_VERSION));
    wire_add_int(&b, 3, backend_db_size(bs));
    wire_add_uint(&b, 4, st.leader);
    wire_add_uint(&b, 5, st.committed_index);
    wire_add_uint(&b, 6, st.term);
    wire_add_uint(&b, 7, st.applied_index);
    add_errors(&b, s, &st);
    if (s->admits != ADMIT_ALL) {
        char text[ADMISSION_REASON_BYTES];
        admission_refusal(server_of(c), text);
        wire_add_bytes(&b, 8, slice_str(text));
    }
    wire_add_int(&b, 9, backend_db_size_in_use(bs));
    wire_add_bool(&b, 10, st.is_learner);
    char storage[16];
    server_storage_version(s, storage);
    wire_add_bytes(&b, 11, slice_str(storage));
    wire_add_int(&b, 12, s->cfg.quota_flag == 0 ? QUOTA_DEFAULT_BYTES : s->cfg.quota_flag);
    add_downgrade(&b, s);
    reply_send(c, engine_revision(s->engine), bytes_slice(&b));
    bytes_deinit(&b);
}

/* etcd's Status waits for a stalled disk, and kubeadm takes an answer for health. */
static void on_status(struct grpc_call *c, struct slice bytes)
{
    if (request_decode(c, &etcdserverpb__status_request__descriptor, bytes) == NULL) {
        return;
    }
    if (client_is_etcds(c) && member_status(server_of(c)->member).sync_is_late) {
        request_read_barrier(c, NULL, answer_status);
    } else {
        answer_status(c, NULL);
    }
}

/* --- defragment ----------------------------------------------------------------------------------------------- */

static void finish_defragment(struct request *r)
{
    if (r->op.err != OK) {
        status_finish(r->call, r->op.err);
        return;
    }
    if (r->op.must_convert && r->op.obstacle != NULL) {
        char *text = xasprintf("the store is defragmented, but stays compressed: %s", r->op.obstacle);
        grpc_finish(r->call, GRPC_FAILED_PRECONDITION, text);
        free(text);
        return;
    }
    grpc_reply(r->call, &(struct slice){NULL, 0}, 1); /* its reply has no header */
}

static void on_defragment(struct grpc_call *c, struct slice bytes)
{
    const Etcdserverpb__DefragmentRequest *request = request_decode(c, &etcdserverpb__defragment_request__descriptor, bytes);
    if (request == NULL) {
        return;
    }
    struct request *r = request_create(c, MEMBER_DEFRAG, finish_defragment);
    if (r != NULL) {
        r->op.must_convert = request->must_convert;
        request_submit(r);
    }
}

/* --- hashes ------------------------------------------------------------------------------------------------------ */

/* Hash keeps one of the store's readers while it runs. Reserving so much keeps their number low. */
#define WHOLE_HASH_BYTES (8u << 20)

struct hash_work {
    struct grpc_call *call;
    struct engine *engine;
    bool whole; /* Hash, else HashKV */
    int64_t revision;
    struct hash_kv kv;
};

static enum err hash_run(void *arg, struct effort *effort)
{
    struct hash_work *w = arg;
    struct err_ctx ec = {{0}};
    return w->whole ? engine_hash_paced(w->engine, effort, &w->kv.hash, &w->kv.live_revision, &ec)
                    : engine_hash_kv_paced(w->engine, w->revision, effort, &w->kv, &ec);
}

static void hash_done(void *arg, enum err e)
{
    struct hash_work *w = arg;
    if (e != OK) {
        status_finish(w->call, e);
    } else {
        struct bytes b = {0};
        wire_add_uint(&b, 2, w->kv.hash);
        if (!w->whole) {
            wire_add_int(&b, 3, w->kv.compact_revision);
            wire_add_int(&b, 4, w->kv.hash_revision);
        }
        reply_send(w->call, w->kv.live_revision, bytes_slice(&b));
        bytes_deinit(&b);
    }
    free(w);
}

static void hash_start(struct grpc_call *c, bool whole, int64_t revision)
{
    struct hash_work *w = xcalloc(1, sizeof(*w));
    w->call = c;
    w->engine = server_of(c)->engine;
    w->whole = whole;
    w->revision = revision;
    cold_read(c, whole ? WHOLE_HASH_BYTES : COSTLY_READ_BYTES, hash_run, hash_done, w);
}

static void finish_flush(struct request *r)
{
    if (r->op.err != OK) {
        status_finish(r->call, r->op.err);
    } else if (!grpc_call_ended(r->call)) {
        hash_start(r->call, true, 0);
    }
}

static void on_hash(struct grpc_call *c, struct slice bytes)
{
    if (request_decode(c, &etcdserverpb__hash_request__descriptor, bytes) == NULL) {
        return;
    }
    struct request *r = request_create(c, MEMBER_FLUSH, finish_flush);
    if (r != NULL) {
        request_submit(r);
    }
}

static void on_hash_kv(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__HashKVRequest *q = request_decode(c, &etcdserverpb__hash_kvrequest__descriptor, bytes);
    if (q != NULL) {
        hash_start(c, false, q->revision);
    }
}

/* --- leadership ----------------------------------------------------------------------------------------------------- */

static void finish_move(struct request *r)
{
    if (r->op.err != OK) {
        status_finish(r->call, r->op.err == ERR_TIMEOUT ? ERR_TIMEOUT_TRANSFER : r->op.err);
        return;
    }
    grpc_reply(r->call, &(struct slice){NULL, 0}, 1); /* its reply has no header */
}

static void on_move_leader(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__MoveLeaderRequest *q = request_decode(c, &etcdserverpb__move_leader_request__descriptor, bytes);
    if (q == NULL) {
        return;
    }
    struct etcd_server *s = server_of(c);
    if (!member_status(s->member).is_leader) {
        status_finish(c, ERR_NOT_LEADER);
        return;
    }
    if (q->targetid == member_id(s->member)) {
        grpc_reply(c, &(struct slice){NULL, 0}, 1);
        return;
    }
    struct request *r = request_create(c, MEMBER_TRANSFER, finish_move);
    if (r != NULL) {
        r->op.target = q->targetid;
        request_submit(r);
    }
}

const struct grpc_method maintenance_methods[] = {
    {.path = "/etcdserverpb.Maintenance/Alarm", .kind = GRPC_UNARY, .message = on_alarm},
    {.path = "/etcdserverpb.Maintenance/Status", .kind = GRPC_UNARY, .message = on_status},
    {.path = "/etcdserverpb.Maintenance/Defragment", .kind = GRPC_UNARY, .message = on_defragment},
    {.path = "/etcdserverpb.Maintenance/Hash", .kind = GRPC_UNARY, .message = on_hash},
    {.path = "/etcdserverpb.Maintenance/HashKV", .kind = GRPC_UNARY, .message = on_hash_kv},
    {.path = "/etcdserverpb.Maintenance/Snapshot", .kind = GRPC_SERVER_STREAM, .message = snapshot_on_message, .ended = snapshot_on_ended},
    {.path = "/etcdserverpb.Maintenance/MoveLeader", .kind = GRPC_UNARY, .message = on_move_leader},
    {.path = "/etcdserverpb.Maintenance/Downgrade", .kind = GRPC_UNARY, .message = downgrade_on_message},
    {.path = NULL},
};
