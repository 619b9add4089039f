/* node_renewal.c - see node_renewal.h. */
#include "cluster/keys/act/node_renewal.h"

#include <stdio.h>

#include "api/tls/pem.h"
#include "base/ip.h"
#include "cluster/host/act/address.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/credentials.h"
#include "cluster/keys/act/damage.h"
#include "cluster/keys/act/set_aside.h"
#include "controllers/frame/action.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/host/facts.h"
#include "node/kubelet/run/pods.h"
#include "node/kubelet/volume/volumes.h"

#define FIRST_RETRY_MS 20u
#define POLL_MS 2000u /* between checks of the node's addresses and of the clock */
#define TOKENS_POLL_MS 100u
#define RETRY_MAX_MS 30000u

static struct pki_validity life_on_disk(struct arena *a, const struct host *host,
                                        const char **error)
{
    return pki_validity_of_files(a, datadir_path(a, host, DATADIR_KEY), error);
}

/* Whether the node's copy of the CA's certificate is missing or not valid now. It is false after a
 * read error, because the file may be sound. */
static bool trust_is_unusable(struct arena *a, const struct host *host, const char **error)
{
    struct slice pem = datadir_read(a, host, DATADIR_CA, error);
    return *error == NULL && !pki_is_valid(pki_dates_of(pem), pki_now_s());
}

/* Whether `pem`, which came from an unverified server, is a certificate for the key of this host's
 * CA. If the host still has a copy of the CA's certificate, the keys are compared. Otherwise the
 * proof is that the key verifies the signature on this host's own certificate. That is safe only on
 * a fixed curve, here P-256, because an RSA key or a curve can be made up to fit a given
 * signature. */
static bool has_authority_key(struct arena *a, const struct host *host, struct slice pem)
{
    const char *error = NULL;
    struct slice trusted = datadir_read(a, host, DATADIR_CA, &error);
    if (error != NULL) {
        return false;
    }
    const char *known = pki_fingerprint(a, trusted);
    if (known != NULL) {
        return pki_is_signed_by(pem, trusted) && str_eq(pki_fingerprint(a, pem), known);
    }
    EVP_PKEY *key = tls_pem_public_key(pem);
    EVP_PKEY *sample = EVP_EC_gen("P-256");
    bool has_curve = key != NULL && sample != NULL && EVP_PKEY_is_a(key, "EC") &&
                     EVP_PKEY_parameters_eq(key, sample) == 1;
    EVP_PKEY_free(sample);
    EVP_PKEY_free(key);
    return has_curve && pki_is_signed_by(pem, pem) &&
           pki_is_signed_by(datadir_read(a, host, DATADIR_KEY ".crt", &error), pem);
}

/* Fetches the CA's certificate when this host's copy is lost or not valid now, so that no server
 * can be verified. The connection need not be trusted, because has_authority_key accepts only a
 * certificate that the right key has signed. */
static void refresh_trust(const struct node_client *node, struct task *task, struct arena *a)
{
    const struct host *host = node->host;
    struct kube_client unverified = {.loop = host->loop, .log = host->log, .agent = "pintle-node"};
    const struct kubeconfig config = {.server = "", .tls.insecure = true};
    struct err_ctx ec = {{0}};
    bool may_ask = kube_client_connect(&unverified, &config, &ec) == OK;
    STRINGS_EACH (url, may_ask ? node_client_urls(a, node) : NULL) {
        const struct val *answer =
            cluster_call(&unverified, task, a, STRINGS(*url), "GET", ROUTE_CA, NULL).object;
        STRINGS_EACH (text, pki_split(a, val_slice(answer, "authority"))) {
            struct slice pem = slice_str(*text);
            if (has_authority_key(a, host, pem) && pki_is_valid(pki_dates_of(pem), pki_now_s()) &&
                datadir_write(a, host, DATADIR_CA, pem) == NULL) {
                kube_client_deinit(&unverified);
                return;
            }
        }
    }
    kube_client_deinit(&unverified);
}

/* Asks a server for new certificates, and saves them. Returns NULL, or the error. A certificate
 * that has expired, or whose CA was replaced, gets a 401. The TLS handshake still proves the key
 * that holds the name, so the request is repeated with ROUTE_BY_KEY. */
static const char *certify(const struct node_client *node, struct task *task, struct arena *a,
                           struct kube_client *client, const char *addresses)
{
    struct val *request = NULL;
    const char *error = NULL;
    const struct key_damage damage = damage_of_node(a, node->host, &error);
    if (node->role != FOLLOW_AS_SERVER && damage.kind == DAMAGE_HOST_KEY) {
        return damage.text;
    }
    bool needs_trust =
        datadir_find(a, node->host, DATADIR_CA, &error) && trust_is_unusable(a, node->host, &error);
    if (error == NULL) {
        error = credentials_request(a, node->host, node->name, "worker", addresses, &request);
    }
    if (error != NULL) {
        return error;
    }
    if (needs_trust) {
        refresh_trust(node, task, a);
        kube_client_reload(client);
    }
    const char *const *urls = node_client_urls(a, node);
    struct api_reply reply = cluster_call(client, task, a, urls, "POST", ROUTE_JOIN, request);
    if (call_outcome_of(reply) == CALL_UNAUTHORIZED) {
        reply = cluster_call(client, task, a, urls, "POST",
                             str_printf(a, ROUTE_JOIN "?" ROUTE_BY_KEY "=%s", node->name), request);
    }
    if (reply.error != NULL) {
        return reply.error;
    }
    int64_t now_s = pki_now_s();
    if (!pki_is_valid(pki_dates_of(val_slice(reply.object, "certificate")), now_s) &&
        pki_is_valid(life_on_disk(a, node->host, &error), now_s)) {
        return "the new certificate is not valid now; check the clocks";
    }
    return error != NULL ? error : credentials_keep(a, node->host, request, reply.object);
}

/* On a server, the node gets its certificates with the administrator's credentials. That is also
 * needed after a restore, when it has to register its name again. */
static const char *await_as_server(struct node_client *client)
{
    const struct host *host = client->host;
    struct kube_client admin = {0};
    const char *refusal = cluster_connect(host->arena, host, &admin);
    uint64_t pause_ms = 0;
    for (bool waits = refusal == NULL; waits;) {
        struct arena *a = xarena_create(0);
        const char *error =
            certify(client, host->task, a, &admin, host_own_address(a, host, false));
        if (error != NULL && pause_ms == POLL_MS) {
            log_warn(host->log, "waiting for the node's certificate", F_STR("reason", error));
        }
        waits = error != NULL;
        arena_destroy(&a);
        waits = waits && !task_await_for(host->task, host->stopping,
                                         task_back_off(&pause_ms, FIRST_RETRY_MS, POLL_MS));
    }
    kube_client_deinit(&admin);
    return refusal;
}

/* Writes temporary self-signed certificates, so that a worker whose certificates are lost can start
 * without a server. Such a certificate still proves the key in a TLS handshake, and the first
 * renewal replaces both files. */
static const char *make_stand_ins(struct arena *a, const struct node_client *client)
{
    const struct host *host = client->host;
    const struct pki_certificate own = {.stem = datadir_path(a, host, DATADIR_KEY),
                                        .common_name = client->name,
                                        .usage = "clientAuth"};
    struct err_ctx ec = {{0}};
    const char *error = set_aside_of_node(a, host);
    bool is_lost = life_on_disk(a, host, &error).until_s == 0 && error == NULL;
    if (is_lost && pki_issue_certificate(a, &own, &ec) != OK) {
        return str_copy(a, ec.text);
    }
    struct slice pem = datadir_read(a, host, DATADIR_KEY ".crt", &error);
    return error != NULL ? error : datadir_write(a, host, DATADIR_SERVING, pem);
}

const char *node_renewal_await(struct node_client *client)
{
    const struct host *host = client->host;
    struct arena *a = host->arena;
    const char *error = NULL;
    struct key_damage damage = damage_of_node(a, host, &error);
    if (client->role == FOLLOW_AS_SERVER) {
        bool is_sound =
            damage.kind == DAMAGE_NONE && life_on_disk(a, host, &error).until_s > pki_now_s();
        return error != NULL || is_sound ? error : await_as_server(client);
    }
    if (damage.kind == DAMAGE_TRUST && trust_is_unusable(a, host, &error)) {
        refresh_trust(client, host->task, a);
        damage = damage_of_node(a, host, &error);
    }
    /* A crash in the middle of a renewal can leave a sound CA certificate that is newer than the
     * node's own. The next renewal repairs that. */
    bool is_ahead =
        damage.kind == DAMAGE_TRUST && pki_is_whole(datadir_read(a, host, DATADIR_CA, &error));
    if (error != NULL || is_ahead) {
        return error;
    }
    return damage.kind == DAMAGE_CERTIFICATE ? make_stand_ins(a, client)
                                             : damage_error(a, damage, NULL);
}

/* The addresses for the serving certificate, with commas. Besides the node's own, they include
 * those that a cloud controller has added to the Node. */
static const char *addresses_of(struct arena *a, const struct node_facts *facts)
{
    const char *all[HOST_ADDRESSES_MAX + 1] = {facts->ips[0], facts->ips[1]};
    size_t n = facts->ips[1] != NULL ? 2 : 1;
    VAL_EACH (item, val_at(facts->node, "status.addresses")) {
        const char *address = val_str(item, "address");
        if (n < HOST_ADDRESSES_MAX && !str_in(address, all) &&
            ip_parse(slice_str(address), &(struct ip){0})) {
            all[n++] = address;
        }
    }
    return str_join(a, all, ",");
}

/* The step of a rotation that the record asks nodes to take, if this Node's annotation does not
 * show it yet; else NULL. */
static const char *step_to_take(struct arena *a, const struct node_renewal *r)
{
    const struct val *node = r->kubelet->facts->node;
    const char *shown = str_or(meta_annotation(node, ROTATION_ANNOTATION), "");
    return node == NULL || r->wanted_step[0] == '\0' || str_eq(shown, r->wanted_step)
               ? NULL
               : str_copy(a, r->wanted_step);
}

static const char *renew_certificates(struct node_renewal *r, struct task *task, struct arena *a,
                                      const char *addresses)
{
    struct node_client *node = r->client;
    /* Idle connections may be bound to an address that the host no longer has. */
    fetch_client_close_idle(node->reader.own);
    const char *error = certify(node, task, a, &node->reader, addresses);
    kube_client_reload(&node->reader);
    kube_client_reload(&node->kubelet);
    r->life = life_on_disk(a, node->host, &error);
    r->trust = pki_dates_of(datadir_read(a, node->host, DATADIR_CA, &error));
    r->is_refused = r->is_refused && error != NULL;
    r->is_damaged = r->is_damaged && error != NULL;
    counter_add(r->failures, error != NULL);
    return error;
}

static const char *show_step(struct node_renewal *r, struct task *task, struct arena *a,
                             const char *step)
{
    struct val *patch = val_new_map(a);
    meta_set_annotation(a, patch, ROTATION_ANNOTATION, step);
    const char *path = kube_path_of(a, KUBE_RESOURCE(nodes), "", r->client->name);
    return kube_client_call(&r->client->kubelet, task, a, "PATCH", path, patch).error;
}

static bool is_due(const struct node_renewal *r)
{
    return pki_is_due(r->life, CREDENTIALS_DAYS) || !pki_is_valid(r->trust, pki_now_s());
}

static uint64_t renew(void *arg, struct task *task, struct arena *a)
{
    struct node_renewal *r = arg;
    const struct host *host = r->client->host;
    const char *addresses = addresses_of(a, r->kubelet->facts);
    const char *step = step_to_take(a, r);
    bool begins_step = step != NULL && !str_eq(step, r->begun_step);
    const char *error = NULL;
    if (begins_step || r->is_refused || r->is_damaged || is_due(r) ||
        !datadir_holds(a, host, DATADIR_ADDRESSES, slice_str(addresses))) {
        error = renew_certificates(r, task, a, addresses);
    }
    if (error == NULL && begins_step) {
        (void)snprintf(r->begun_step, sizeof(r->begun_step), "%s", step);
        node_volumes_renew_tokens(r->kubelet);
    }
    if (error == NULL && step != NULL) {
        if (!pods_are_known(r->kubelet) || !node_volumes_have_renewed_tokens(r->kubelet)) {
            return is_due(r) ? POLL_MS : TOKENS_POLL_MS;
        }
        error = show_step(r, task, a, step);
    }
    if (error != NULL) {
        log_warn(host->log, "cannot renew the node's certificates", F_STR("error", error));
        return task_back_off(&r->pause_ms, POLL_MS / 8, RETRY_MAX_MS);
    }
    r->pause_ms = 0;
    /* A new certificate that is due at once means that the clocks differ, so do not keep asking. */
    return is_due(r) ? RETRY_MAX_MS : POLL_MS;
}

static void on_polled(struct node_observer *self, struct task *task, struct arena *a,
                      const struct server_probe *probes, size_t n)
{
    (void)task;
    (void)a;
    struct node_renewal *r = CONTAINER_OF(self, struct node_renewal, observer);
    r->is_refused = false;
    for (size_t i = 0; i < n && probes[n - 1].outcome != CALL_ANSWERED; i++) {
        r->is_refused = r->is_refused || probes[i].outcome == CALL_UNAUTHORIZED;
    }
}

static void on_record(struct node_observer *self, const struct cluster_record *record)
{
    struct node_renewal *r = CONTAINER_OF(self, struct node_renewal, observer);
    if (!str_eq(r->wanted_step, record->rotation.node_step)) {
        (void)snprintf(r->wanted_step, sizeof(r->wanted_step), "%s", record->rotation.node_step);
        periodic_wake(&r->periodic);
    }
}

void node_renewal_start(struct node_renewal *renewal)
{
    const struct host *host = renewal->client->host;
    /* After a read error, the first pass renews the certificates, and reports the error if it
     * persists. */
    const char *error = NULL;
    renewal->life = life_on_disk(host->arena, host, &error);
    renewal->trust = pki_dates_of(datadir_read(host->arena, host, DATADIR_CA, &error));
    renewal->is_damaged =
        damage_of_node(host->arena, host, &error).kind != DAMAGE_NONE || error != NULL;
    renewal->observer = (struct node_observer){.polled = on_polled, .record_changed = on_record};
    node_client_observe(renewal->client, &renewal->observer);
    periodic_start(&renewal->periodic, host->tasks, renew, renewal);
}
