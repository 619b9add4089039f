/* admit_routes.c - the handlers of the routes by which hosts join, check in and leave. Each reads
 * the state, lets admit.h or presence.h decide, and carries out the plan. */
#include "api/etcd/peer_url.h"
#include "api/fetch/url.h"
#include "api/kube/identity/identity.h"
#include "api/kube/object/names.h"
#include "api/tls/issue.h"
#include "api/tls/pki.h"
#include "base/ip.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/authority.h"
#include "cluster/keys/act/credentials.h"
#include "cluster/keys/act/keys.h"
#include "cluster/members/admit.h"
#include "cluster/members/presence.h"
#include "cluster/server/internal.h"
#include "controllers/frame/action.h"

#define TOKEN_USER "system:bootstrap:"

static struct membership_plan *new_plan(struct server_pass *s)
{
    return xarena_calloc(s->arena, 1, sizeof(struct membership_plan));
}

/* Executes the plan, and returns the refusal if there is one. If an action fails, the result is
 * 503, which makes the caller try again. */
static struct kube_status *carry_out(struct server_pass *s, struct admit_refusal refusal,
                                     const struct membership_plan *plan)
{
    size_t done = 0;
    const char *error = server_execute(s, plan, &done);
    return done < plan->n_actions ? route_unavailable(s->arena, error)
                                  : route_refusal(s->arena, refusal);
}

static bool is_short(const char *text)
{
    return strlen(text) <= HOLDER_TEXT_BYTES_MAX;
}

/* --- join --- */

static struct kube_status *check_join(struct arena *a, const struct join_request *request,
                                      const char *const *hosts)
{
    if (!name_is_valid(NAME_DNS_SUBDOMAIN, request->name) || request->key == NULL) {
        return kube_bad_request(a, "a host needs a DNS name, and a request signed by an EC key");
    }
    for (size_t i = 1; hosts[i] != NULL; i++) {
        if (i > HOST_ADDRESSES_MAX || !ip_parse(slice_str(hosts[i]), &(struct ip){0})) {
            return kube_bad_request(a, "a host has up to %u IP addresses", HOST_ADDRESSES_MAX);
        }
    }
    return NULL;
}

static void read_token(struct server_pass *s, struct route_call *call)
{
    struct arena *a = s->arena;
    const char *user = call->request->user.name;
    if (!str_starts(user, TOKEN_USER)) {
        return;
    }
    const char *id = user + strlen(TOKEN_USER);
    const char *proof = keys_proof(a, s->server->host, id);
    struct slice given = slice_str(host_request_decode(a, call->body).proof);
    call->caller.has_proof = proof != NULL && given.len == strlen(proof) &&
                             CRYPTO_memcmp(proof, given.data, given.len) == 0;
    const char *path = kube_path_of(a, KUBE_RESOURCE(secrets), "kube-system",
                                    str_printf(a, "bootstrap-token-%s", id));
    const struct val *secret = server_call(s, "GET", path, NULL).object;
    (void)str_to_int(val_str(secret, "metadata.resourceVersion"),
                     &call->caller.token_revision); /* else 0: the token counts as old */
}

/* Signs a client or serving certificate for the host. Only the public key is taken from its signing
 * request. The subject and the usage are set here. */
static const char *certify(struct server_pass *s, const struct val *request,
                           const struct join_request *host, const char *const *hosts, bool serving,
                           struct val *answer)
{
    struct arena *a = s->arena;
    const struct pki_certificate terms = {
        .stem = host->name,
        .issuer_stem =
            datadir_path(a, s->server->host, serving ? "pki/kubelet-ca" : "authority/ca"),
        .usage = serving ? "serverAuth" : "clientAuth",
        .days = CREDENTIALS_DAYS,
    };
    X509_REQ *parsed = tls_pem_request(val_slice(request, "request"));
    struct tls_subject subject =
        tls_subject_of(X509_REQ_get_pubkey(parsed), KUBE_NODES,
                       str_printf(a, KUBE_NODE_PREFIX "%s", host->name), serving ? hosts : NULL);
    X509_REQ_free(parsed);
    if (!serving) {
        tls_subject_add_organization(&subject, KUBE_JOINED_HOSTS);
        tls_subject_add_organization(&subject, str_printf(a, HOST_KEY_GROUP "%s", host->key));
    }
    struct slice pem = {0};
    struct err_ctx ec = {{0}};
    enum err e = pki_sign(a, &terms, &subject, &pem, &ec);
    tls_subject_deinit(&subject);
    val_add(answer, serving ? "servingCertificate" : "certificate", val_new_slice(a, pem));
    return e == OK ? NULL : str_copy(a, ec.text);
}

static const char *answer_join(struct server_pass *s, struct route_call *call,
                               const struct join_request *request, const char *const *hosts)
{
    struct arena *a = s->arena;
    const char *error = certify(s, call->body, request, hosts, false, call->answer);
    if (error != NULL) {
        return error;
    }
    error = certify(s, call->body, request, hosts, true, call->answer);
    if (error != NULL) {
        return error;
    }
    if (request->as_server) {
        struct val *keys = NULL;
        error = keys_pack(a, s->server->host, &keys);
        val_put(a, call->answer, "keys", keys);
    }
    val_add(call->answer, "authority",
            val_new_str(a, authority_certificates(a, s->server->host, &error)));
    val_add(call->answer, "record", record_encode(a, s->record));
    return error;
}

struct kube_status *route_join(struct server_pass *s, struct route_call *call)
{
    struct arena *a = s->arena;
    const struct host_request body = host_request_decode(a, call->body);
    const struct join_request request = {
        .name = body.name,
        .key = credentials_fingerprint(a, call->body),
        .as_server = str_eq(body.role, "server"),
        .machine = body.machine,
    };
    const char *const *hosts =
        str_split(a, str_printf(a, "%s,%s", request.name, body.addresses), ',');
    struct name_view name = {0};
    struct kube_status *failure = check_join(a, &request, hosts);
    if (failure == NULL) {
        failure = route_unavailable(a, stored_read_holder(s, request.name, false, &name.holder));
    }
    if (failure != NULL) {
        return failure;
    }
    read_token(s, call);
    name.node = server_read_node(s, request.name);
    struct cluster_view *view = server_view(s);
    const struct server_entry *entry = record_server(s->record, request.name);
    if (entry != NULL && call->caller.has_proof) {
        view->servers[entry - s->record->servers].report = server_ask(s, entry);
    }
    struct membership_plan *plan = new_plan(s);
    failure = carry_out(s, admit_join(a, view, &call->caller, &request, &name, plan), plan);
    if (failure != NULL) {
        return failure;
    }
    const char *error = answer_join(s, call, &request, hosts);
    if (error != NULL) {
        return kube_internal_error(a, "%s", error);
    }
    log_info(s->server->host->log, "certified a host", F_STR("name", request.name),
             F_STR("user", call->request->user.name), F_BOOL("server", request.as_server));
    return NULL;
}

/* --- members --- */

struct kube_status *route_members(struct server_pass *s, struct route_call *call)
{
    struct arena *a = s->arena;
    const struct host_request body = host_request_decode(a, call->body);
    struct member_request request = {
        .name = body.name,
        .key = credentials_fingerprint(a, call->body),
        .url = body.url,
        .peer_url = body.peer_url,
        .machine = body.machine,
    };
    struct fetch_url url;
    if (request.key == NULL || !name_is_valid(NAME_DNS_SUBDOMAIN, request.name) ||
        !fetch_url_parse(request.url, &url) || !fetch_url_parse(request.peer_url, &url)) {
        return kube_bad_request(a, "a server needs a name, a signed request and two URLs");
    }
    uint64_t salt = (uint64_t)s->store_revision << 32 ^ loop_now_ms(s->server->host->loop);
    request.new_member = stored_id_text(a, member_id_compute(STRINGS(request.peer_url), salt));
    struct holder holder;
    struct val *keys = NULL;
    const char *error = stored_read_holder(s, request.name, false, &holder);
    if (error == NULL) {
        error = keys_pack(a, s->server->host, &keys);
    }
    if (error != NULL) {
        return route_unavailable(a, error);
    }
    struct cluster_view *view = server_view(s);
    for (size_t i = 0; i < s->record->n_servers; i++) {
        if (admit_is_predecessor(&s->record->servers[i], &request)) {
            view->servers[i].report = server_ask(s, &s->record->servers[i]);
        }
    }
    struct membership_plan *plan = new_plan(s);
    struct kube_status *failure =
        carry_out(s, admit_member(a, view, &request, &holder, plan), plan);
    val_put(a, call->answer, "keys", keys);
    val_add(call->answer, "members", stored_members_tree(a, s->server));
    return failure;
}

/* --- removal --- */

struct kube_status *route_remove(struct server_pass *s, struct route_call *call)
{
    struct arena *a = s->arena;
    const struct host_request body = host_request_decode(a, call->body);
    const struct remove_request request = {
        .name = call->name,
        .key = str_or(credentials_fingerprint(a, call->body), ""),
        .machine = body.machine,
        .only_waits = body.only_waits,
    };
    struct name_view name = {0};
    const char *error = stored_read_holder(s, request.name, false, &name.holder);
    if (error != NULL) {
        return route_unavailable(a, error);
    }
    name.node = server_read_node(s, request.name);
    struct cluster_view *view = server_view(s);
    const struct server_entry *entry = record_server(s->record, request.name);
    bool asks = entry != NULL && !entry->leaving && call->caller.kind == CALLER_ADMINISTRATOR;
    for (size_t i = 0; asks && i < s->record->n_servers; i++) {
        const struct server_entry *other = &s->record->servers[i];
        view->servers[i].report = other != entry ? server_ask(s, other) : NULL;
    }
    struct membership_plan *plan = new_plan(s);
    bool gone = false;
    const struct admit_refusal refusal =
        admit_remove(a, view, &call->caller, &request, &name, plan, &gone);
    size_t done = 0;
    error = server_execute(s, plan, &done);
    periodic_wake(&s->server->revocations);
    if (entry != NULL) {
        periodic_wake(&s->server->membership);
    }
    call->answer = val_new_map(a);
    val_set_bool(a, call->answer, REMOVAL_GONE, gone);
    if (error != NULL && (done > 0 || name.holder.removed || s->in_doubt)) {
        /* A 503 promises the caller that nothing has changed, which may not be true here. */
        return kube_fail(a, 500, "InternalError", "%s", error);
    }
    return refusal.code != 0 ? route_refusal(a, refusal) : route_unavailable(a, error);
}

struct kube_status *route_unbar(struct server_pass *s, struct route_call *call)
{
    struct holder holder;
    struct membership_plan *plan = new_plan(s);
    const char *error = stored_read_holder(s, call->name, false, &holder);
    return error != NULL ? route_unavailable(s->arena, error)
                         : carry_out(s, admit_unbar(s->arena, call->name, &holder, plan), plan);
}

/* --- check-ins --- */

struct kube_status *route_check_in(struct server_pass *s, struct route_call *call)
{
    struct arena *a = s->arena;
    struct check_in request = {0};
    if (!shape_decode(a, check_in_shape, call->body, &request) ||
        !name_is_valid(NAME_DNS_SUBDOMAIN, request.name) || request.key[0] == '\0' ||
        request.instance[0] == '\0' || !is_short(request.key) || !is_short(request.instance)) {
        return kube_bad_request(a, "a check-in needs a name, a key and an instance");
    }
    request.machine = host_request_decode(a, call->body).machine;
    struct name_view name = {0};
    /* A local read is enough. The record was just read with a quorum, so this member has all writes
     * from before the request. */
    const char *error = stored_read_holder(s, request.name, true, &name.holder);
    if (error != NULL) {
        return route_unavailable(a, error);
    }
    if (presence_needs_node(&name.holder)) {
        name.node = server_read_node(s, request.name);
    }
    struct membership_plan *plan = new_plan(s);
    struct check_in_answer answer = {0};
    struct kube_status *failure = carry_out(
        s, presence_judge(a, server_view(s), &call->caller, &request, &name, plan, &answer), plan);
    if (failure == NULL && str_eq(answer.standing, "copy")) {
        log_warn(s->server->host->log, "refused a copy of a host", F_STR("name", request.name),
                 F_STR("address", request.machine.address));
    }
    call->answer = shape_encode(a, check_in_answer_shape, &answer);
    return failure;
}
