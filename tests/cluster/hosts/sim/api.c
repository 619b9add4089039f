/* api.c - the API server's life, its chain of filters, and what the shared settings do to it. */
#include "tests/cluster/hosts/sim/api.h"

#include "api/http/identity.h"
#include "api/kube/identity/identity.h"
#include "api/kube/request/reply.h"
#include "api/kube/serve/target.h"
#include "api/kube/storage/storage.h"
#include "api/store/store.h"
#include "api/tls/pki.h"
#include "base/string_list.h"
#include "cluster/host/act/call.h"
#include "cluster/server/server.h"
#include "tools/pintle-kube/listener.h"

static const char *decoded(struct arena *a, const struct val *secret, const char *key)
{
    struct slice text;
    ASSERT(
        str_unbase64(a, val_slice(val_get(val_at(secret, "data"), key), ""), BASE64_PADDED, &text));
    return str_or(val_get_str(val_at(secret, "stringData"), key), str_of_slice(a, text));
}

static bool accept_token(struct http_exchange *x, struct val *groups)
{
    struct kube_request *r = &x->request;
    struct arena *a = r->arena;
    const char *const *parts =
        str_split(a, kube_header(r, "authorization") + strlen("Bearer "), '.');
    const struct row *row = data_get(
        sim.process->host->member->image.data,
        objects_key(a, x->serve, "secrets", str_printf(a, "bootstrap-token-%s", parts[0])));
    const struct val *secret = row != NULL ? kube_json_parse(a, slice_str(row->value), NULL) : NULL;
    r->user.name = str_printf(a, "system:bootstrap:%s", parts[0]);
    val_push(groups, val_new_str(a, decoded(a, secret, "auth-extra-groups")));
    return row != NULL && str_in(row->sealed_by, x->serve->keys) &&
           str_eq(decoded(a, secret, "token-secret"), parts[1]);
}

static bool authenticate(struct http_exchange *x)
{
    struct kube_request *r = &x->request;
    const struct sim_host *h = sim.process->host;
    struct val *groups = val_new_list(r->arena);
    r->user = (struct kube_user){.uid = "", .groups = groups};
    if (x->is_local) {
        r->user = kube_user_server(r->arena);
        return true;
    }
    if (!certificate_is_trusted(x->certificate, disk_read(h, x->serve->config.authn.client_ca_file),
                                host_clock_s(h))) {
        return kube_header(r, "authorization")[0] != '\0' && accept_token(x, groups);
    }
    const struct sim_certificate *c = certificate_of(x->certificate);
    r->user.name = c->name;
    STRINGS_EACH (group, c->groups) {
        val_push(groups, val_new_str(r->arena, *group));
    }
    return true;
}

static bool audit_fails(const struct kube_serve *serve)
{
    const struct audit_webhook_config *webhook = &serve->config.audit.webhook;
    return webhook->kubeconfig != NULL && webhook->mode == AUDIT_BLOCKING_STRICT &&
           sim.receiver_is_down;
}

bool api_is_broken(const struct sim_host *h)
{
    return h->api != NULL && (audit_fails(h->api) || !str_in("Node", h->api->config.authz.modes));
}

static struct kube_status *serve_api(struct kube_serve *serve, struct kube_request *r)
{
    bool allows_nodes = str_in("Node", serve->config.authz.modes);
    if (r->target.is_resource && kube_user_node(&r->user) != NULL &&
        (!allows_nodes || str_eq(r->target.plural, "secrets"))) {
        return kube_fail(r->arena, 403, "Forbidden", "%s may not do that", r->user.name);
    }
    if (!r->target.is_resource) { /* /readyz */
        kube_reply_bytes(r, 200, "", slice_str("ok"));
    } else if (str_eq(r->target.plural, "subjectaccessreviews")) {
        kube_reply_bytes(r, 201, "",
                         slice_str(allows_nodes ? "{\"status\":{\"allowed\":true}}" : "{}"));
    } else {
        return objects_handle(serve, r);
    }
    return NULL;
}

static struct kube_status *run_chain(struct http_exchange *x)
{
    struct kube_request *r = &x->request;
    const struct kube_filters *filters = &x->serve->config.filters;
    kube_target_parse(r);
    struct kube_status *failure = filters->unauthenticated(filters->arg, r);
    if (failure != NULL || r->code != 0) {
        return failure;
    }
    if (!authenticate(x)) {
        return kube_fail(r->arena, 401, "Unauthorized", "Unauthorized");
    }
    if (audit_fails(x->serve) && !str_starts(r->path, ROUTE_PREFIX)) {
        return kube_internal_error(r->arena, "failed to store audit event");
    }
    failure = filters->authenticated(filters->arg, r);
    return failure != NULL || r->code != 0 ? failure : serve_api(x->serve, r);
}

void api_handle(struct http_exchange *x)
{
    struct kube_request *r = &x->request;
    const struct kube_status *failure = run_chain(x);
    if (failure != NULL) {
        kube_reply_bytes(r, failure->code, "",
                         kube_json_encode(r->arena, kube_status_to_val(r->arena, failure), NULL));
    }
}

SIMULATE(kube_reply_bytes, void, struct kube_request *r, int code, const char *type,
         struct slice body)
{
    r->code = code;
    r->exchange->answer = body;
}

SIMULATE(http_exchange_certificate, struct x509_st *, const struct http_exchange *x)
{
    return (void *)(uintptr_t)certificate_of(x->certificate);
}

SIMULATE(kube_authn_client_key, const char *, const struct kube_request *r)
{
    return pki_fingerprint(r->arena, r->exchange->certificate);
}

SIMULATE(http_exchange_is_local, bool, const struct http_exchange *x)
{
    return x->is_local;
}

/* --- encryption. A value can be read by the configuration that has written it. --- */

SIMULATE(kube_encryption_replace, enum err, struct kube_encryption *encryption,
         const struct kube_encryption_texts *texts, struct err_ctx *ec)
{
    struct kube_serve *serve = (void *)encryption;
    serve->keys = NULL;
    const char *const *const lists[] = {STRINGS(texts->writer, texts->offered), texts->former};
    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        STRINGS_EACH (text, lists[i]) {
            serve->keys = string_list_with(sim.arena, serve->keys, str_copy(sim.arena, *text));
        }
    }
    return OK;
}

SIMULATE(kube_encryption_is_current, bool, const struct kube_encryption *encryption)
{
    return true;
}

SIMULATE(kube_encryption_try, const char *, struct loop *loop, struct task_pool *tasks,
         struct task *task, struct arena *a, struct logger *log, const char *text)
{
    return NULL;
}

SIMULATE(storage_reencrypt, struct kube_status *, const struct storage_call *call, size_t *n_stale)
{
    const struct kube_serve *serve = (void *)call->storage;
    sim_effect();
    if (!raft_await_leader(STORE_TIMEOUT_MS)) {
        return kube_internal_error(call->arena, "no leader");
    }
    struct data *data = raft_edit(sim.process->host);
    *n_stale = 0;
    for (size_t i = 0; i < data->n_rows; i++) {
        struct row row = *data->rows[i];
        if (row.sealed_by != NULL && !str_in(row.sealed_by, serve->keys)) {
            return kube_internal_error(call->arena, "no key reads %s", row.key);
        }
        if (row.sealed_by != NULL && !str_eq(row.sealed_by, serve->keys[0])) {
            row.sealed_by = serve->keys[0];
            data_put(data, row);
            ++*n_stale;
        }
    }
    raft_commit(data);
    return NULL;
}

SIMULATE(storage_drop_history, struct kube_status *, const struct storage_call *call)
{
    return NULL;
}

uint64_t api_readable_writes(const struct sim_host *h)
{
    uint64_t writes = 0;
    for (unsigned i = 0; h->api != NULL && !audit_fails(h->api) && i < WRITES_MAX; i++) {
        const struct row *row =
            data_get(h->member->image.data, objects_key(sim.arena, h->api, "secrets",
                                                        str_printf(sim.arena, WRITE_NAME "%u", i)));
        writes |= (uint64_t)(row != NULL && str_in(row->sealed_by, h->api->keys)) << i;
    }
    return writes;
}

/* --- life --- */

SIMULATE(kube_serve_create, enum err, const struct kube_serve_config *config,
         struct kube_serve **out, struct err_ctx *ec)
{
    struct kube_serve *serve = *out = xarena_calloc(sim.arena, 1, sizeof(*serve));
    serve->server = (struct kube_server){.primary = &serve->server,
                                         .loop = config->loop,
                                         .tasks = config->tasks,
                                         .changes = kube_changes_create()};
    serve->config = *config;
    serve->process = sim.process;
    const struct kube_encryption_texts file = {
        .writer =
            (const char *)disk_read(sim.process->host, str_or(config->encryption.file, "")).data};
    return kube_encryption_replace(
        (void *)serve, config->encryption.texts != NULL ? config->encryption.texts : &file, ec);
}

SIMULATE(kube_serve_is_ready, bool, struct kube_serve *serve)
{
    const struct sim_host *h = sim.process->host;
    if (!serve->is_ready && raft_has_leader(h)) {
        struct data *data = raft_edit(h);
        data_put(data, (struct row){objects_key(sim.arena, serve, "namespaces", "default"),
                                    .value = "{}"});
        data_put(data, (struct row){objects_key(sim.arena, serve, "configmaps",
                                                "extension-apiserver-authentication"),
                                    .value = "{}"});
        raft_commit(data);
        serve->is_ready = true;
    }
    return serve->is_ready;
}

SIMULATE(kube_listener_open_as, struct kube_listener *, struct program *p,
         const struct listener_config *port, struct http_handler handler)
{
    sim.process->host->api = handler.arg;
    judge_server_opens(
        sim.process->host,
        ((struct host_server *)sim.process->host->api->config.filters.arg)->settings);
    task_start(sim.process->host->api->config.tasks, access_watch, handler.arg);
    return NULL;
}

SIMULATE(kube_listener_close, void, struct kube_listener *listener, uint64_t grace_ms)
{
    sim.process->host->api = NULL;
}

SIMULATE(kube_listener_check, void, struct program *p)
{
}

SIMULATE(kube_serve_check, enum err, const struct kube_serve_config *config, struct err_ctx *ec)
{
    return OK;
}

SIMULATE(kube_serve_handler, struct http_handler, struct kube_serve *serve)
{
    return (struct http_handler){.arg = serve};
}

SIMULATE(kube_serve_encryption, struct kube_encryption *, struct kube_serve *serve)
{
    return (void *)serve;
}

SIMULATE(kube_serve_storage, struct kube_storage *, struct kube_serve *serve)
{
    return (void *)serve;
}

SIMULATE(storage_store, struct store *, const struct kube_storage *storage)
{
    return NULL;
}

SIMULATE(kube_serve_authn, struct kube_authn *, struct kube_serve *serve)
{
    return NULL;
}

SIMULATE(kube_authn_await_signer, const char *, struct kube_authn *authn, struct task *task,
         struct arena *a, const bool *stopping)
{
    return NULL;
}

SIMULATE(kube_serve_withdraw, void, struct kube_serve *serve)
{
}

SIMULATE(kube_serve_end_watches, void, struct kube_serve *serve)
{
}

SIMULATE(kube_serve_destroy, void, struct kube_serve **serve)
{
}
