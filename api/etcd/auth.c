/* auth.c - the Auth service. Everything goes through the log; what is special are passwords.
 *
 * They are hashed and compared on workers, since that is meant to be slow. A call waits for one until it ends. The log has hashes only.
 *
 *     Authenticate:  read barrier -> hash of the user -> compare -> propose -> token in the reply? -> answer
 *                                         ^                            \-> sign it (JWT) -----------^
 *                                         \------- users have changed meanwhile ----/
 *
 * Names are C strings from here on, so one with a NUL byte is refused before it can be taken for a shorter one.
 * Source: etcd-v3-api.md 8.3; CVE-2021-28235.
 */
#include <stdlib.h>

#include <openssl/rand.h>

#include "api/etcd/audit.h"
#include "api/etcd/auth_method.h"
#include "api/etcd/auth_prepare.h"
#include "api/etcd/caller.h"
#include "api/etcd/cold.h"
#include "api/etcd/reencode.h"
#include "api/http/workers.h"
#include "base/base64.h"
#include "base/mem.h"
#include "engine/auth_password.h"

enum { FIELD_AUTHENTICATE = 1012, FIELD_USER_ADD = 1100, FIELD_USER_CHANGE_PASSWORD = 1103 }; /* of InternalRaftRequest */
enum { REPLY_TOKEN = 2 };                                                                     /* of AuthenticateResponse */
enum { STATUS_ENABLED = 2, STATUS_REVISION = 3 }; /* of AuthStatusResponse */
enum { CLEAR_PASSWORD = 2 };                      /* of both requests that set a password */

#define WAITING_CALL_BYTES 2048u /* what a call and its stream take beside the arena, about */

/* Requests that go into the log as they come. */
static const struct {
    const char *path;
    const ProtobufCMessageDescriptor *request;
    uint32_t field; /* of InternalRaftRequest */
    bool lists;     /* its reply can be large */
} proposed[] = {
    {auth_path_auth_enable, &etcdserverpb__auth_enable_request__descriptor, 1000, false},
    {auth_path_auth_disable, &etcdserverpb__auth_disable_request__descriptor, 1011, false},
    {auth_path_auth_status, &etcdserverpb__auth_status_request__descriptor, 1013, false},
    {auth_path_auth_user_get, &etcdserverpb__auth_user_get_request__descriptor, 1102, true},
    {auth_path_auth_user_list, &etcdserverpb__auth_user_list_request__descriptor, 1106, true},
    {auth_path_auth_user_delete, &etcdserverpb__auth_user_delete_request__descriptor, 1101, false},
    {auth_path_auth_user_grant_role, &etcdserverpb__auth_user_grant_role_request__descriptor, 1104, false},
    {auth_path_auth_user_revoke_role, &etcdserverpb__auth_user_revoke_role_request__descriptor, 1105, false},
    {auth_path_auth_role_add, &etcdserverpb__auth_role_add_request__descriptor, 1200, false},
    {auth_path_auth_role_get, &etcdserverpb__auth_role_get_request__descriptor, 1202, true},
    {auth_path_auth_role_list, &etcdserverpb__auth_role_list_request__descriptor, 1107, true},
    {auth_path_auth_role_delete, &etcdserverpb__auth_role_delete_request__descriptor, 1201, false},
    {auth_path_auth_role_grant_permission, &etcdserverpb__auth_role_grant_permission_request__descriptor, 1203, false},
    {auth_path_auth_role_revoke_permission, &etcdserverpb__auth_role_revoke_permission_request__descriptor, 1204, false},
};

/* No field of type string holds a NUL. Keys are bytes and may. */
static bool strings_fit(const ProtobufCMessageDescriptor *d, struct slice message)
{
    struct wire_field f;
    while (wire_next(&message, &f) == OK) {
        const ProtobufCFieldDescriptor *fd = protobuf_c_message_descriptor_get_field(d, f.number);
        if (f.type == WIRE_LEN && f.bytes.len > 0 && fd != NULL && fd->type == PROTOBUF_C_TYPE_STRING && memchr(f.bytes.data, 0, f.bytes.len) != NULL) {
            return false;
        }
    }
    return true;
}

/* NULL after ending the call. */
static void *decode(struct grpc_call *c, const ProtobufCMessageDescriptor *d, struct slice bytes, enum err unfit)
{
    void *q = request_decode(c, d, bytes);
    if (q != NULL && !strings_fit(d, bytes)) {
        status_finish(c, unfit);
        return NULL;
    }
    return q;
}

static size_t proposed_row(const struct grpc_call *c)
{
    size_t i = 0;
    while (strcmp(proposed[i].path, grpc_call_method(c)->path) != 0) {
        i++;
        ASSERT(i < ARRAY_LEN(proposed));
    }
    return i;
}

static bool only_reads(const struct grpc_call *c)
{
    size_t row = proposed_row(c);
    return proposed[row].lists || proposed[row].path == auth_path_auth_status;
}

static void propose_late(struct grpc_call *c, void *message)
{
    const struct late_message *m = message;
    struct request *r = request_create(c, MEMBER_PROPOSE, only_reads(c) ? request_finish_read : request_finish_proposal);
    if (r != NULL) {
        request_propose(r, proposed[proposed_row(c)].field, slice_of(m->data, m->len));
    }
}

static void on_proposed(struct grpc_call *c, struct slice bytes)
{
    const ProtobufCMessage *q = decode(c, proposed[proposed_row(c)].request, bytes, ERR_AUTH_MANAGEMENT);
    if (q == NULL) {
        return;
    }
    if (!only_reads(c) && !audit_request(c, AUDIT_CHANGE, q)) {
        return;
    }
    struct buf *mended = reencode_if_ambiguous(q, bytes);
    struct late_message *m = late_message_of(c, mended != NULL ? buf_slice(mended) : bytes);
    buf_unref(&mended);
    if (m != NULL) {
        with_room(c, proposed[proposed_row(c)].lists ? UNSIZED_REPLY_BYTES : 0, propose_late, m);
    }
}

static void answer_status(struct grpc_call *c, void *message)
{
    (void)message;
    struct engine *engine = server_of(c)->engine;
    struct auth_who who;
    enum err e = caller_identify(c, &who);
    if (e != OK) {
        status_finish(c, e);
        return;
    }
    struct bytes body = {0};
    wire_add_bool(&body, STATUS_ENABLED, auth_enabled(engine_auth(engine)));
    wire_add_uint(&body, STATUS_REVISION, auth_revision(engine_auth(engine)));
    reply_send(c, engine_revision(engine), bytes_slice(&body));
    bytes_deinit(&body);
}

static void on_status(struct grpc_call *c, struct slice bytes)
{
    if (!server_may_have_etcd_3_4(server_of(c))) {
        on_proposed(c, bytes);
    } else if (request_decode(c, &etcdserverpb__auth_status_request__descriptor, bytes) != NULL) {
        request_read_barrier(c, NULL, answer_status);
    }
}

/* --- work on passwords ------------------------------------------------------------------------------------------- */

/* One visit to a worker. It is the call's state and lies in its arena. The call is referenced meanwhile; nobody else touches what belongs to the work. */
struct work {
    struct worker_job job;
    struct grpc_call *call;
    char *password; /* in the request */
    enum err err;
    void (*run)(struct work *w);  /* worker */
    void (*done)(struct work *w); /* loop; the call goes on */
    /* Hashing. */
    void *message; /* AuthUserAddRequest or AuthUserChangePasswordRequest */
    unsigned cost;
    uint8_t salt[PASSWORD_SALT_BYTES];
    uint8_t decoy[PASSWORD_SALT_BYTES]; /* see propose_hashed */
    bool sets_password;
    struct bytes encoded; /* what is to be proposed; released when it is */
    /* Logging in. */
    Etcdserverpb__AuthenticateRequest *login;
    char hash[AUTH_HASH_BYTES];
    uint64_t revision; /* of the users that `hash` is from */
    unsigned tries;
    struct auth_tokens *tokens;
    struct bytes token;
    int64_t reply_revision;
};

static struct work *work_create(struct grpc_call *c, char *password)
{
    struct work *w = arena_calloc(grpc_call_arena(c), 1, sizeof(*w));
    if (w == NULL) {
        status_finish(c, ERR_TOO_MANY_REQUESTS);
        return NULL;
    }
    w->call = c;
    w->password = password;
    w->tokens = server_of(c)->cfg.tokens;
    w->cost = server_of(c)->cfg.bcrypt_cost;
    *grpc_call_state(c) = w;
    return w;
}

static void work_run(struct worker_job *job)
{
    struct work *w = CONTAINER_OF(job, struct work, job);
    w->run(w);
}

/* Nothing stays behind when the call does not go on. */
static void work_drop(struct work *w)
{
    password_wipe(w->password, strlen(w->password));
    bytes_deinit(&w->encoded);
    bytes_deinit(&w->token);
}

static void work_done(struct worker_job *job)
{
    struct work *w = CONTAINER_OF(job, struct work, job);
    struct grpc_call *c = w->call;
    if (w->err != OK) {
        work_drop(w);
        status_finish(c, w->err);
    } else if (grpc_call_ended(c)) {
        work_drop(w);
    } else {
        w->done(w);
    }
    grpc_call_unref(&c);
}

static void work_start(struct work *w, void (*run)(struct work *w), void (*done)(struct work *w))
{
    struct grpc_call *c = w->call;
    uint64_t now_ms = loop_now_ms(grpc_call_loop(c));
    uint64_t deadline_ms = grpc_call_deadline_ms(c);
    w->run = run;
    w->done = done;
    w->err = OK;
    w->job.run = work_run;
    w->job.done = work_done;
    w->job.loop = grpc_call_loop(c);
    w->job.connection = grpc_call_origin(c);
    w->job.bytes = WAITING_CALL_BYTES + arena_used(grpc_call_arena(c));
    w->job.timeout_ms = deadline_ms > now_ms ? deadline_ms - now_ms : 0;
    if (workers_submit(server_of(c)->password_workers, &w->job) != OK) {
        work_drop(w);
        status_finish(c, ERR_TOO_MANY_REQUESTS);
        return;
    }
    (void)grpc_call_ref(c);
}

/* The call has ended, or the member stops. In the second case its client can turn to another member. */
static void work_withdraw(struct grpc_call *c)
{
    struct work *w = *grpc_call_state(c);
    if (w != NULL && workers_withdraw(server_of(c)->password_workers, &w->job)) {
        w->err = ERR_STOPPED;
        work_done(&w->job);
    }
}

/* --- users with passwords ---------------------------------------------------------------------------------------- */

static void run_user_add(struct work *w)
{
    const Etcdserverpb__AuthUserAddRequest *q = w->message;
    w->sets_password = q->options == NULL || !q->options->no_password;
    w->err = auth_prepare_user_add(w->message, w->cost, w->salt, &w->encoded);
}

static void run_change_password(struct work *w)
{
    const Etcdserverpb__AuthUserChangePasswordRequest *q = w->message;
    w->sets_password = q->password[0] != '\0' || q->hashedpassword[0] != '\0';
    w->err = auth_prepare_change_password(w->message, w->cost, w->salt, &w->encoded);
}

/* etcd 3.4 skips the hash and would set an empty password, so it gets a random one. All others prefer the hash. */
static void propose_hashed(struct work *w, uint32_t field)
{
    if (w->sets_password && server_may_have_etcd_3_4(server_of(w->call))) {
        struct bytes text = {0};
        base64_encode(slice_of(w->decoy, sizeof(w->decoy)), &text);
        wire_add_bytes(&w->encoded, CLEAR_PASSWORD, bytes_slice(&text));
        bytes_deinit(&text);
    }
    struct request *r = request_create(w->call, MEMBER_PROPOSE, request_finish_proposal);
    if (r != NULL) {
        request_propose(r, field, bytes_slice(&w->encoded));
    }
    work_drop(w);
}

static void done_user_add(struct work *w)
{
    propose_hashed(w, FIELD_USER_ADD);
}

static void done_change_password(struct work *w)
{
    propose_hashed(w, FIELD_USER_CHANGE_PASSWORD);
}

/* Who may not administer users anyway is told so before any time is spent on his password. */
static enum err check_administrator(struct grpc_call *c)
{
    struct auth_who who;
    enum err e = caller_identify(c, &who);
    const struct auth_identity id = auth_identity_of(&who);
    return e != OK ? e : auth_check_root(engine_auth(server_of(c)->engine), &id);
}

static void hash_start(struct grpc_call *c, void *message, char *password, void (*run)(struct work *w), void (*done)(struct work *w))
{
    enum err e = check_administrator(c);
    if (e != OK) {
        status_finish(c, e);
        return;
    }
    struct work *w = work_create(c, password);
    if (w == NULL) {
        return;
    }
    w->message = message;
    if (RAND_bytes(w->salt, sizeof(w->salt)) != 1 || RAND_bytes(w->decoy, sizeof(w->decoy)) != 1) {
        status_finish(c, ERR_IO);
        return;
    }
    work_start(w, run, done);
}

static void on_user_add(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__AuthUserAddRequest *q = decode(c, &etcdserverpb__auth_user_add_request__descriptor, bytes, ERR_AUTH_MANAGEMENT);
    if (q != NULL && audit_password_change(c, q->name)) {
        hash_start(c, q, q->password, run_user_add, done_user_add);
    }
}

static void on_user_change_password(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__AuthUserChangePasswordRequest *q = decode(c, &etcdserverpb__auth_user_change_password_request__descriptor, bytes, ERR_AUTH_MANAGEMENT);
    if (q != NULL && audit_password_change(c, q->name)) {
        hash_start(c, q, q->password, run_change_password, done_change_password);
    }
}

/* --- logging in ------------------------------------------------------------------------------------------------------ */

static void login_begin(struct work *w);

static void login_refuse(struct work *w, enum err e)
{
    if (e == ERR_AUTH_FAILED) {
        log_info(server_of(w->call)->cfg.log, "invalid password",
                 F_STR("user-name", w->login->name));
    }
    if (e != ERR_AUTH_NOT_ENABLED) {
        log_warn(server_of(w->call)->cfg.log, "invalid authentication was requested", F_STR("user", w->login->name),
                 F_STR("remote", grpc_call_origin(w->call)->address), F_STR("error", err_text(e)));
    }
    work_drop(w);
    status_finish(w->call, e);
}

static void login_answer(struct work *w)
{
    struct bytes body = {0};
    wire_add_bytes(&body, REPLY_TOKEN, bytes_slice(&w->token));
    reply_send(w->call, w->reply_revision, bytes_slice(&body));
    bytes_deinit(&body);
    work_drop(w);
}

static void run_sign(struct work *w)
{
    w->err = auth_tokens_sign(w->tokens, w->login->name, w->revision, &w->token);
}

static void finish_login(struct request *r)
{
    struct work *w = r->message;
    struct auth *a = engine_auth(server_of(r->call)->engine);
    struct buf *body = r->op.result.body;
    r->op.result.body = NULL;
    if (grpc_call_ended(r->call)) {
        work_drop(w);
    } else if (r->op.err != OK) {
        work_drop(w);
        status_finish(r->call, r->op.err);
    } else if (auth_revision(a) != w->revision) {
        log_info(server_of(r->call)->cfg.log, "revision when password checked became stale; retrying", F_UINT("revision", w->revision));
        login_begin(w);
    } else if (buf_slice(body).len > 0) {
        reply_send(r->call, r->op.result.revision, buf_slice(body));
        work_drop(w);
    } else {
        w->reply_revision = r->op.result.revision;
        w->job.is_sequel = true;
        work_start(w, run_sign, login_answer);
    }
    buf_unref(&body);
}

static void done_compare(struct work *w)
{
    char letters[AUTH_TOKEN_LETTERS_BYTES];
    enum err e = w->hash[0] == '\0' ? ERR_AUTH_FAILED : auth_tokens_letters(w->tokens, letters);
    if (e != OK) {
        login_refuse(w, e);
        return;
    }
    struct request *r = request_create(w->call, MEMBER_PROPOSE, finish_login);
    if (r == NULL) {
        work_drop(w);
        return;
    }
    struct bytes encoded = {0};
    auth_prepare_authenticate(w->login->name, letters, &encoded);
    r->message = w;
    request_propose_as_nobody(r, FIELD_AUTHENTICATE, bytes_slice(&encoded));
    bytes_deinit(&encoded);
}

/* A hash that does not match is made none. */
static void run_compare(struct work *w)
{
    if (!password_verify(w->login->password, w->hash)) {
        w->hash[0] = '\0';
    }
}

static void login_begin(struct work *w)
{
    if (w->tries == CALLER_TRIES_MAX) {
        work_drop(w);
        status_finish(w->call, ERR_AUTH_OLD_REVISION);
        return;
    }
    w->tries++;
    char matched[AUTH_HASH_BYTES];
    memcpy(matched, w->hash, sizeof(matched));
    enum err e = auth_password_of(engine_auth(server_of(w->call)->engine), w->login->name, w->hash, &w->revision);
    if (e != OK) {
        login_refuse(w, e);
    } else if (matched[0] != '\0' && strcmp(matched, w->hash) == 0) {
        done_compare(w); /* if it waited again, changes of other users could overtake it each time */
    } else {
        work_start(w, run_compare, done_compare);
    }
}

static void login_serve(struct grpc_call *c, void *message)
{
    Etcdserverpb__AuthenticateRequest *q = message;
    struct work *w = work_create(c, q->password);
    if (w != NULL) {
        w->login = q;
        login_begin(w);
    }
}

static void on_authenticate(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__AuthenticateRequest *q = decode(c, &etcdserverpb__authenticate_request__descriptor, bytes, ERR_AUTH_FAILED);
    if (q != NULL) {
        request_read_barrier(c, q, login_serve);
    }
}

const struct grpc_method auth_methods[] = {
    {.path = "/etcdserverpb.Auth/AuthEnable", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/AuthDisable", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/AuthStatus", .kind = GRPC_UNARY, .message = on_status},
    {.path = "/etcdserverpb.Auth/Authenticate", .kind = GRPC_UNARY, .message = on_authenticate, .draining = work_withdraw, .ended = work_withdraw},
    {.path = "/etcdserverpb.Auth/UserAdd", .kind = GRPC_UNARY, .message = on_user_add, .draining = work_withdraw, .ended = work_withdraw},
    {.path = "/etcdserverpb.Auth/UserGet", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/UserList", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/UserDelete", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/UserChangePassword", .kind = GRPC_UNARY, .message = on_user_change_password, .draining = work_withdraw, .ended = work_withdraw},
    {.path = "/etcdserverpb.Auth/UserGrantRole", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/UserRevokeRole", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/RoleAdd", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/RoleGet", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/RoleList", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/RoleDelete", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/RoleGrantPermission", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = "/etcdserverpb.Auth/RoleRevokePermission", .kind = GRPC_UNARY, .message = on_proposed},
    {.path = NULL},
};
