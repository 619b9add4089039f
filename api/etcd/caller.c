/* caller.c - see caller.h. */
#include "api/etcd/caller.h"

#include <stdlib.h>

#include "api/etcd/audit.h"
#include "api/etcd/auth_method.h"
#include "api/etcd/insight.h"
#include "api/grpc/local.h"
#include "base/mem.h"

/* --- identity ------------------------------------------------------------------------------------------------ */

/* Of the client's verified certificate. */
static struct slice common_name_of(const struct grpc_call *c)
{
    struct slice name = grpc_call_common_name(c);
    return name.len > 0 ? name : (struct slice){NULL, 0};
}

static struct auth_evidence evidence_of(const struct grpc_call *c)
{
    return (struct auth_evidence){
        .token = grpc_call_metadata(c, GRPC_KEY_TOKEN),
        .authorization = grpc_call_metadata(c, GRPC_KEY_AUTHORIZATION),
        .gateway = grpc_call_metadata(c, GRPC_KEY_GATEWAY_ACCEPT),
        .common_name = common_name_of(c),
        .client_cert_auth = server_of(c)->cfg.client_cert_auth,
    };
}

static enum err identify(struct etcd_server *s, const struct auth_evidence *ev, struct auth_who *out, struct err_ctx *ec)
{
    return auth_identify(engine_auth(s->engine), s->cfg.tokens, ev, member_status(s->member).applied_index, out, ec);
}

/* With authentication off, callers have no identity. Clearing the whole name buffer would be slow. */
static bool is_anonymous(struct etcd_server *s, struct auth_who *out)
{
    out->user[0] = '\0';
    out->revision = 0;
    out->source = AUTH_BY_NOTHING;
    out->wait_index = 0;
    return !auth_enabled(engine_auth(s->engine));
}

/* What is not applied by now is not waited for any more: that is done before a call runs. */
static enum err identify_now(struct etcd_server *s, const struct auth_evidence *ev, struct auth_who *out)
{
    struct err_ctx ec = {{0}};
    enum err e = identify(s, ev, out, &ec);
    if (e != OK) {
        char print[AUTH_FINGERPRINT_BYTES];
        auth_token_fingerprint(ev->token.data != NULL ? ev->token : ev->authorization, print);
        log_warn(s->cfg.log, "invalid auth token", F_STR("token-fingerprint", print), F_STR("error", e == ERR_BUSY ? "of an index to come" : ec.text));
        return e == ERR_AUTH_OLD_REVISION ? e : ERR_AUTH_TOKEN;
    }
    return OK;
}

static enum err resume(struct etcd_server *s, const struct caller_login *login, struct auth_who *out)
{
    struct auth *a = engine_auth(s->engine);
    memcpy(out->user, login->user, strlen(login->user) + 1);
    out->revision = auth_revision(a);
    out->source = AUTH_BY_LOGIN;
    uint64_t password = auth_password_mark(a, login->user);
    return password == 0 ? ERR_PERMISSION_DENIED : password == login->password ? OK : ERR_AUTH_TOKEN;
}

enum err caller_identify(struct grpc_call *c, struct auth_who *out)
{
    if (is_anonymous(server_of(c), out)) {
        return OK;
    }
    const struct caller_login *login = grpc_local_context(c);
    if (login != NULL && login->user != NULL) {
        return resume(server_of(c), login, out);
    }
    const struct auth_evidence ev = evidence_of(c);
    enum err e = identify_now(server_of(c), &ev, out);
    if (e == OK && out->user[0] != '\0') {
        (void)memccpy(client_of(c)->user, out->user, '\0', CLIENT_USER_BYTES - 1);
    }
    return e;
}

struct slice caller_name(struct grpc_call *c, struct auth_who *who)
{
    if (is_anonymous(server_of(c), who)) {
        return slice_str("");
    }
    const struct auth_evidence ev = evidence_of(c);
    return slice_str(identify(server_of(c), &ev, who, NULL) == OK ? who->user : "");
}

enum err caller_identify_token(struct etcd_server *s, struct slice token, struct auth_who *out)
{
    const struct auth_evidence ev = {.token = token};
    return is_anonymous(s, out) ? OK : identify_now(s, &ev, out);
}

enum err caller_login_identify(struct grpc_call *c, struct caller_login *login, struct auth_who *out)
{
    struct etcd_server *s = server_of(c);
    if (login->user != NULL) {
        return is_anonymous(s, out) ? OK : resume(s, login, out);
    }
    /* The password must be the one that the token was good for, so nothing may change in between. */
    for (unsigned tries = 0; tries < CALLER_TRIES_MAX; tries++) {
        enum err e = caller_identify(c, out);
        if (e != OK || out->source == AUTH_BY_NOTHING || out->source == AUTH_BY_CERTIFICATE) {
            return e;
        }
        uint64_t password = auth_password_mark(engine_auth(s->engine), out->user);
        if (out->revision >= auth_revision(engine_auth(s->engine))) {
            *login = (struct caller_login){.user = xstrdup(out->user), .password = password};
            return OK;
        }
        if (out->source == AUTH_BY_TOKEN && auth_tokens_kind(s->cfg.tokens) == AUTH_TOKENS_JWT) {
            break;
        }
    }
    return ERR_AUTH_OLD_REVISION;
}

void caller_login_deinit(struct caller_login *login)
{
    free(login->user);
    login->user = NULL;
}

bool caller_is_ahead(struct grpc_call *c)
{
    struct etcd_server *s = server_of(c);
    if (!auth_enabled(engine_auth(s->engine)) || auth_tokens_kind(s->cfg.tokens) != AUTH_TOKENS_SIMPLE) {
        return false;
    }
    struct err_ctx ec = {{0}};
    struct auth_who who;
    const struct auth_evidence ev = evidence_of(c);
    return identify(s, &ev, &who, &ec) == ERR_BUSY;
}

/* --- before a call runs ---------------------------------------------------------------------------------------- */

/* The row as its service wrote it. */
static const struct grpc_method *plain_row(struct grpc_call *c)
{
    const struct etcd_server *s = server_of(c);
    return s->plain[grpc_call_method(c) - s->methods];
}

bool caller_is_permitted(struct grpc_call *c)
{
    if (!auth_enabled(engine_auth(server_of(c)->engine))) {
        return true;
    }
    const char *path = grpc_call_method(c)->path;
    enum auth_need need = AUTH_NEED_NOTHING;
    bool listed = auth_method_need(path, &need);
    if (listed && need != AUTH_NEED_KNOWN && need != AUTH_NEED_ROOT && need != AUTH_NEED_CURRENT_ROOT && need != AUTH_NEED_LEASE) {
        return true; /* asked later, where its request is understood */
    }
    struct auth_who who;
    enum err e = caller_identify(c, &who);
    if (e == OK) {
        const struct auth_identity id = auth_identity_of(&who);
        e = auth_method_admit(path, engine_auth(server_of(c)->engine), &id);
    }
    if (e != OK) {
        audit_denial(c);
        status_finish(c, e);
    }
    return e == OK;
}

static void run_late(struct grpc_call *c, void *message)
{
    const struct late_message *m = message;
    if (caller_is_permitted(c)) {
        plain_row(c)->message(c, slice_of(m->data, m->len));
    }
}

struct late_message *late_message_of(struct grpc_call *c, struct slice bytes)
{
    struct late_message *m = arena_alloc(grpc_call_arena(c), sizeof(*m) + bytes.len);
    if (m == NULL) {
        status_finish(c, ERR_REQUEST_TOO_LARGE);
        return NULL;
    }
    m->len = bytes.len;
    if (bytes.len > 0) {
        memcpy(m->data, bytes.data, bytes.len);
    }
    return m;
}

void caller_admit(struct grpc_call *c, struct slice bytes)
{
    if (!outage_admit_message(c, bytes)) {
        return;
    }
    if (!auth_enabled(engine_auth(server_of(c)->engine))) {
        plain_row(c)->message(c, bytes);
        return;
    }
    if (!caller_is_ahead(c) && !auth_method_needs_barrier(grpc_call_method(c)->path)) {
        if (caller_is_permitted(c)) {
            plain_row(c)->message(c, bytes);
        }
        return;
    }
    caller_await_rights(c, bytes, run_late);
}

void caller_await_rights(struct grpc_call *c, struct slice bytes, void (*next)(struct grpc_call *c, void *late_message))
{
    struct late_message *m = late_message_of(c, bytes);
    if (m != NULL && auth_enabled(engine_auth(server_of(c)->engine))) {
        request_read_barrier(c, m, next);
    } else if (m != NULL) {
        next(c, m);
    }
}

/* --- local reads ------------------------------------------------------------------------------------------------- */

/* ERR_AUTH_OLD_REVISION: users have changed before, or while, it was read. */
static enum err try_read(struct grpc_call *c, const struct caller_read *r, struct auth_who *who)
{
    struct auth *a = engine_auth(server_of(c)->engine);
    enum err e = caller_identify(c, who);
    const struct auth_identity id = auth_identity_of(who);
    if (e == OK) {
        e = auth_check_demands(a, &id, r->demands, NULL, NULL);
    }
    if (e != OK || r->read == NULL) {
        return e;
    }
    e = r->read(c, r->arg);
    if (e == OK) {
        e = auth_check_current(a, &id);
        if (e != OK && r->undo != NULL) {
            r->undo(r->arg);
        }
    }
    return e;
}

enum err caller_read(struct grpc_call *c, const struct caller_read *r, struct auth_who *who)
{
    uint64_t before = 0;
    for (unsigned tries = 0; tries < CALLER_TRIES_MAX; tries++) {
        enum err e = try_read(c, r, who);
        if (e != ERR_AUTH_OLD_REVISION || who->revision == before) {
            return e; /* a token that carries its revision is not going to have a newer one */
        }
        before = who->revision;
    }
    return ERR_AUTH_OLD_REVISION;
}

void caller_renew(const struct etcd_server *s, struct auth_who *who)
{
    bool carried = who->source == AUTH_BY_TOKEN && auth_tokens_kind(s->cfg.tokens) == AUTH_TOKENS_JWT;
    if (who->revision != 0 && !carried) {
        who->revision = auth_revision(engine_auth(s->engine));
    }
}
