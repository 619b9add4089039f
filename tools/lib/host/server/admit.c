/* admit.c - who gets a name and its certificates, and how a server becomes a member. */
#include "api/etcd/peer_url.h"
#include "api/fetch/url.h"
#include "api/kube/identity/identity.h"
#include "api/kube/object/names.h"
#include "api/tls/issue.h"
#include "base/ip.h"
#include "controllers/hosts/token.h"
#include "tools/lib/host/keys.h"
#include "tools/lib/host/pki.h"
#include "tools/lib/host/server/internal.h"
#include "tools/pintle-kube/cluster/home.h"
#include "tools/pintle-kube/cluster/record.h"

#define CERTIFICATE_DAYS 365
#define TOKEN_USER "system:bootstrap:"
#define WRITES_MAX 5u

struct applicant {
    const char *name;
    const char *key; /* its fingerprint */
    bool as_server;
    const char *const *hosts; /* for the serving certificate */
};

const char *admit_key_of(const struct kube_user *user)
{
    VAL_EACH (group, kube_user_node(user) != NULL ? user->groups : NULL) {
        if (str_starts(group->string, HOST_KEY_GROUP)) {
            return group->string + strlen(HOST_KEY_GROUP);
        }
    }
    return NULL;
}

static struct kube_status *read_applicant(struct arena *a, const struct val *request,
                                          struct applicant *out)
{
    const char *name = val_str(request, "name");
    *out = (struct applicant){
        .name = name,
        .key = credentials_fingerprint(a, request),
        .as_server = val_str_is(request, "role", "server"),
        .hosts = str_split(a, str_printf(a, "%s,%s", name, val_str(request, "addresses")), ','),
    };
    if (!name_is_valid(NAME_DNS_SUBDOMAIN, name) || out->key == NULL) {
        return kube_bad_request(a, "a host needs a DNS name, and a request signed by an EC key");
    }
    for (size_t i = 1; out->hosts[i] != NULL; i++) {
        if (i > HOST_ADDRESSES_MAX || !ip_parse(slice_str(out->hosts[i]), &(struct ip){0})) {
            return kube_bad_request(a, "a host has up to %u IP addresses", HOST_ADDRESSES_MAX);
        }
    }
    return NULL;
}

static struct kube_status *check_right(struct arena *a, const struct kube_user *user,
                                       const struct applicant *host)
{
    bool for_servers = val_contains(user->groups, JOIN_GROUP "server");
    const char *key = admit_key_of(user);
    if (val_contains(user->groups, KUBE_MASTERS)) {
        return NULL;
    }
    if (for_servers || val_contains(user->groups, JOIN_GROUP "worker")) {
        return for_servers == host->as_server
                   ? NULL
                   : kube_fail(a, 403, "Forbidden", "the token was made for a %s, not for a %s",
                               for_servers ? "server" : "worker",
                               for_servers ? "worker" : "server");
    }
    bool renews = key != NULL && str_eq(key, host->key) &&
                  str_eq(kube_user_node(user), host->name) && !host->as_server;
    return renews ? NULL
                  : kube_fail(a, 403, "Forbidden",
                              "without a token, a node can only renew its own certificates");
}

static struct kube_status *check_proof(struct keeper_pass *s, const struct kube_user *user,
                                       struct slice given)
{
    const char *proof =
        str_starts(user->name, TOKEN_USER)
            ? keys_proof(s->arena, &s->keeper->program->host, user->name + strlen(TOKEN_USER))
            : NULL;
    bool holds = proof != NULL && given.len == strlen(proof) &&
                 CRYPTO_memcmp(proof, given.data, given.len) == 0;
    return holds ? NULL
                 : kube_fail(s->arena, 403, "Forbidden",
                             "the token is not one of `pintle-kube invite --server`");
}

static bool is_running(struct keeper_pass *s, const struct val *server)
{
    return val_str_is(server, "member",
                      stored_id_text(s->arena, member_id(s->keeper->port->member))) ||
           keeper_ask(s, server) != NULL;
}

/* A server's token gives all keys anyway, so it may take the place of a server that is down. */
static struct kube_status *check_name_is_free(struct keeper_pass *s, const struct applicant *host)
{
    const struct val *server = tree_record_server(s->record, host->name);
    if (server != NULL && host->as_server && !is_running(s, server)) {
        return NULL;
    }
    const struct api_reply node = keeper_call_node(s, "GET", host->name, NULL);
    if (server != NULL || node.object != NULL) {
        return kube_fail(s->arena, 409, "Conflict",
                         "another host has the name %s. Join with another --name or, if that host "
                         "is gone, first run `pintle-kube remove %s` on a server",
                         host->name, host->name);
    }
    return node.code == 404 ? NULL : keeper_unavailable(s->arena, node.fault);
}

static struct kube_status *claim_name(struct keeper_pass *s, const struct kube_user *user,
                                      const struct applicant *host)
{
    struct host_claim claim;
    struct kube_status *failure =
        keeper_unavailable(s->arena, stored_read_claim(s, host->name, false, &claim));
    if (failure != NULL || (claim.key != NULL && str_eq(claim.key, host->key))) {
        return failure;
    }
    if (claim.key != NULL && admit_key_of(user) != NULL) {
        return kube_fail(s->arena, 401, "Unauthorized", "the host %s was removed or replaced",
                         host->name);
    }
    /* A node that has joined after the backup that was restored has a certificate and no claim. */
    bool is_entitled = val_contains(user->groups, KUBE_MASTERS) || admit_key_of(user) != NULL;
    failure = is_entitled ? NULL : check_name_is_free(s, host);
    claim.key = host->key;
    return failure != NULL ? failure
                           : keeper_unavailable(s->arena, stored_write_claim(s, host->name, claim));
}

/* Nothing of the request but its key goes into a certificate. */
static const char *certify(struct keeper_pass *s, const struct val *request,
                           const struct applicant *host, bool serving, struct val *answer)
{
    struct arena *a = s->arena;
    const struct pki_certificate terms = {
        .stem = host->name,
        .issuer_stem =
            datadir_path(a, &s->keeper->program->host, serving ? "pki/kubelet-ca" : "authority/ca"),
        .usage = serving ? "serverAuth" : "clientAuth",
        .days = CERTIFICATE_DAYS,
    };
    X509_REQ *parsed = tls_pem_request(val_slice(request, "request"));
    struct tls_subject subject = tls_subject_of(X509_REQ_get_pubkey(parsed), KUBE_NODES,
                                                str_printf(a, KUBE_NODE_PREFIX "%s", host->name),
                                                serving ? host->hosts : NULL);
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

static struct kube_status *check_room(struct keeper_pass *s, const char *name)
{
    const struct keeper *k = s->keeper;
    if (!val_has(s->record, "podRanges") || k->url[0] == '\0' ||
        (k->member->enrolled_name == NULL && k->member->alone)) {
        return kube_fail(s->arena, 409, "Conflict",
                         "other servers cannot reach this one: start it with `pintle-kube up`");
    }
    return val_count(s->record, "servers") < CLUSTER_SERVERS_MAX ||
                   tree_record_server(s->record, name) != NULL
               ? NULL
               : kube_fail(s->arena, 409, "Conflict", "the cluster has %u servers",
                           CLUSTER_SERVERS_MAX);
}

struct kube_status *admit_host(struct keeper_pass *s, const struct kube_user *user,
                               const struct val *request, struct val *answer)
{
    struct arena *a = s->arena;
    const struct program *p = s->keeper->program;
    struct applicant host;
    struct kube_status *failure = read_applicant(a, request, &host);
    failure = failure != NULL ? failure : check_right(a, user, &host);
    if (failure == NULL && host.as_server) {
        failure = check_proof(s, user, val_slice(request, "proof"));
        failure = failure != NULL ? failure : check_room(s, host.name);
    }
    failure = failure != NULL ? failure : claim_name(s, user, &host);
    if (failure != NULL) {
        return failure;
    }
    const char *fault = certify(s, request, &host, false, answer);
    fault = fault != NULL ? fault : certify(s, request, &host, true, answer);
    if (fault == NULL && host.as_server) {
        struct val *keys = NULL;
        fault = keys_pack(a, &p->host, &keys);
        val_add(answer, "keys", keys);
    }
    if (fault != NULL) {
        return kube_internal_error(a, "%s", fault);
    }
    val_set_str(a, answer, "authority", plane_public_authority(a, p));
    val_add(answer, "record", s->record);
    log_info(p->log, "certified a host", F_STR("name", host.name), F_STR("user", user->name),
             F_BOOL("server", host.as_server));
    return NULL;
}

/* --- members --- */

static struct kube_status *refusal_of(struct arena *a, enum err e)
{
    if (e == ERR_UNHEALTHY || e == ERR_NOT_ENOUGH_STARTED) {
        return keeper_unavailable(a, "a server is down or has just started. If it is gone, run "
                                     "`pintle-kube remove NAME` on a server");
    }
    return keeper_unavailable(a, e != OK ? err_text(e) : NULL);
}

static bool is_predecessor(const struct val *server, const struct val *request)
{
    return val_str_is(server, "name", val_str(request, "name")) ||
           val_str_is(server, "url", val_str(request, "url"));
}

/* The members of a server that had this name or this address. */
static struct kube_status *remove_predecessors(struct keeper_pass *s, const struct val *request)
{
    struct val *ids = val_new_list(s->arena);
    VAL_EACH (server, val_at(s->record, "servers")) {
        if (is_predecessor(server, request) &&
            (val_bool(server, "leaving") || is_running(s, server))) {
            return kube_fail(s->arena, val_bool(server, "leaving") ? 410 : 409, "Conflict",
                             "the server %s is %s", val_str(server, "name"),
                             val_bool(server, "leaving") ? "being removed" : "running elsewhere");
        }
        if (is_predecessor(server, request)) {
            val_push(ids, val_new_str(s->arena, val_str(server, "member")));
        }
    }
    enum err e = OK;
    VAL_EACH (member, s->members) {
        const char *id = val_str(member, "id");
        if (e == OK &&
            (val_contains(ids, id) || val_str_is(member, "peerURL", val_str(request, "peerURL")))) {
            e = stored_change_member(s, MEMBER_REMOVE, id, NULL);
        }
    }
    return refusal_of(s->arena, e);
}

/* Each member checks the number of learners as it applies the change, and only `up` allows more
 * than one. */
static struct kube_status *add_learner(struct keeper_pass *s, const char *id, const char *peer_url)
{
    bool has_learner = false;
    bool all_enrolled = true;
    VAL_EACH (member, s->members) {
        const struct val *server =
            val_find(val_at(s->record, "servers"), "member", val_str(member, "id"));
        has_learner = has_learner || val_bool(member, "learner");
        all_enrolled = all_enrolled && val_bool(server, "enrolled");
    }
    return has_learner && !all_enrolled
               ? keeper_unavailable(s->arena, "another server is joining")
               : refusal_of(s->arena, stored_change_member(s, MEMBER_ADD_LEARNER, id, peer_url));
}

static const char *enter_server(struct keeper_pass *s, const struct val *request, const char *id)
{
    struct arena *a = s->arena;
    const char *fault = stored_read_record(s);
    if (fault != NULL || s->record == NULL) {
        return fault != NULL ? fault : "the cluster has no record";
    }
    struct val *servers = val_ensure(a, s->record, "servers", VAL_LIST);
    VAL_EACH (server, servers) {
        if (is_predecessor(server, request)) {
            val_detach(servers, server);
        }
    }
    struct val *entry = val_push(servers, val_new_map(a));
    val_carry(a, entry, request, "name");
    val_carry(a, entry, request, "url");
    val_set_str(a, entry, "member", id);
    val_set_bool(a, entry, "enrolled", true);
    return stored_write_record(s);
}

static struct kube_status *check_member(struct keeper_pass *s, const struct val *request)
{
    struct arena *a = s->arena;
    const char *name = val_str(request, "name");
    const char *key = credentials_fingerprint(a, request);
    struct fetch_url url;
    if (key == NULL || !name_is_valid(NAME_DNS_SUBDOMAIN, name) ||
        !fetch_url_parse(val_str(request, "url"), &url) ||
        !fetch_url_parse(val_str(request, "peerURL"), &url)) {
        return kube_bad_request(a, "a server needs a name, a signed request and two URLs");
    }
    struct host_claim claim;
    struct kube_status *failure = keeper_unavailable(a, stored_read_claim(s, name, false, &claim));
    if (failure == NULL && claim.key != NULL && !str_eq(claim.key, key)) {
        return kube_fail(a, 410, "Gone", "the server %s was removed or replaced", name);
    }
    const struct keeper *k = s->keeper;
    if (failure == NULL && k->member->enrolled_name != NULL &&
        val_find(s->members, "peerURL", k->member->peer_url) == NULL) {
        return keeper_unavailable(a, "the server has not published its address yet");
    }
    return failure != NULL ? failure : check_room(s, name);
}

struct kube_status *admit_member(struct keeper_pass *s, const struct val *request,
                                 struct val *answer)
{
    struct arena *a = s->arena;
    const char *peer_url = val_str(request, "peerURL");
    const char *id =
        stored_id_text(a, member_id_compute(STRINGS(peer_url),
                                            (uint64_t)s->store_revision + (uint64_t)pki_now_s()));
    struct kube_status *failure = check_member(s, request);
    failure = failure != NULL ? failure : remove_predecessors(s, request);
    failure = failure != NULL ? failure : add_learner(s, id, peer_url);
    if (failure != NULL) {
        return failure;
    }
    const char *fault = enter_server(s, request, id);
    for (unsigned i = 1; fault != NULL && i < WRITES_MAX; i++) {
        fault = enter_server(s, request, id);
    }
    struct val *keys = NULL;
    fault = fault != NULL ? fault : keys_pack(a, &s->keeper->program->host, &keys);
    val_put(a, answer, "keys", keys);
    val_add(answer, "members", s->members);
    return keeper_unavailable(a, fault);
}
