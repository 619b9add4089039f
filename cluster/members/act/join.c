/* join.c - see join.h. */
#include "cluster/members/act/join.h"

#include <limits.h>
#include <unistd.h>

#include "api/fetch/url.h"
#include "api/kube/object/timestamp.h"
#include "api/tls/pem.h"
#include "api/tls/pki.h"
#include "base/files.h"
#include "base/local_address.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/execute.h"
#include "cluster/host/act/service.h"
#include "cluster/host/act/state_files.h"
#include "cluster/keys/act/credentials.h"
#include "node/kubelet/host/address.h"

#define PATIENCE_MS 20000u /* how long to retry a server that is starting, or has no leader */
#define RETRY_MS 200u
#define SCRATCH "node/new" /* a temporary data directory that holds only the new key */

static struct api_reply call_once(struct arena *a, const struct host *host,
                                  struct kubeconfig config, const char *path,
                                  const struct val *body)
{
    struct kube_client client = {.loop = host->loop, .log = host->log, .agent = "pintle-kube"};
    struct err_ctx ec = {{0}};
    const struct api_reply reply =
        kube_client_connect(&client, &config, &ec) != OK
            ? (struct api_reply){.error = str_copy(a, ec.text)}
            : cluster_call(&client, host->task, a, STRINGS(config.server),
                           body != NULL ? "POST" : "GET", path, body);
    kube_client_deinit(&client);
    return reply;
}

/* The certificate in `bundle` with that fingerprint, as PEM; empty if there is none. */
static struct slice find_authority(struct arena *a, struct slice bundle, const char *fingerprint)
{
    for (X509 *next; (next = tls_pem_next_certificate(&bundle)) != NULL;) {
        struct slice pem = tls_pem_of_certificate(a, next);
        X509_free(next);
        if (pem.len > 0 && str_eq(pki_fingerprint(a, pem), fingerprint)) {
            return pem;
        }
    }
    return slice_str("");
}

/* Fetches the server's CA without verifying the connection, and puts it into `config` if it has the
 * token's fingerprint. Returns NULL, or why this server cannot be used. */
static const char *trust(struct arena *a, const struct host *host, const struct join_token *token,
                         struct kubeconfig *config)
{
    const struct kubeconfig unverified = {.server = config->server, .tls.insecure = true};
    const struct api_reply reply = call_once(a, host, unverified, ROUTE_CA, NULL);
    config->tls.ca_pem =
        find_authority(a, val_slice(reply.object, "authority"), token->fingerprint);
    return reply.error != NULL           ? reply.error
           : config->tls.ca_pem.len == 0 ? "its CA is not the token's"
                                         : NULL;
}

/* On a host with two network cards, the server may not be reached by the default route. The host
 * then takes its address for the route to the server. */
static void choose_address(struct arena *a, struct join_call *call, const char *url)
{
    struct fetch_url parts;
    struct ip server;
    if (!fetch_url_parse(url, &parts) || !ip_parse(slice_str(parts.address.host), &server)) {
        return;
    }
    const struct local_route route = {.source = local_address_source(&server),
                                      .ip_len = server.len};
    if (route.source.len == 0) {
        return;
    }
    bool is_near = ip_is_loopback(&server) || ip_is_link_local(&server);
    const struct local_address *own =
        is_near ? NULL : local_address_choose(local_address_list(a), route);
    const char *address = ip_text(a, own != NULL ? &own->subnet.ip : &route.source);
    if (!str_eq(address, host_address(a, server.len != 4))) {
        call->address = address;
        call->moved = true;
    }
}

static const char *explain(struct arena *a, const struct join_token *token, struct api_reply reply)
{
    if (reply.code != 401) {
        return reply.error;
    }
    return token->expires_s <= pki_now_s()
               ? str_printf(
                     a, "the token expired at %s; make another with `pintle-kube invite`",
                     timestamp_text(a, token->expires_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS))
               : "the cluster does not know this token: it was revoked or altered";
}

static struct api_reply ask_server(struct arena *a, const struct host *host, struct join_call *call,
                                   const char *url)
{
    const struct join_token *token = call->token;
    struct kubeconfig config = {
        .server = url, .token = token->secret, .tls.alternative_name = CLUSTER_SERVER_NAME};
    struct api_reply reply = {.error = trust(a, host, token, &config)};
    if (reply.error == NULL && call->may_move) {
        choose_address(a, call, url);
    }
    if (reply.error == NULL) {
        reply.error =
            credentials_request(a, host, call->name, token->role, call->address, &call->request);
    }
    if (reply.error != NULL) {
        return reply;
    }
    val_set_str(a, call->request, "proof", token->proof);
    uint64_t end_ms = loop_now_ms(host->loop) + PATIENCE_MS;
    do {
        reply = call_once(a, host, config, ROUTE_JOIN, call->request);
    } while (reply.code == 503 && loop_now_ms(host->loop) < end_ms &&
             !task_await_for(host->task, host->stopping, RETRY_MS));
    return reply;
}

const char *join_ask(struct arena *a, const struct host *host, struct join_call *call)
{
    const char *errors = "";
    for (const char *const *url = call->token->urls; *url != NULL && !*host->stopping; url++) {
        const struct api_reply reply = ask_server(a, host, call, *url);
        if (reply.code / 100 == 2) {
            call->answer = reply.object;
            call->record = record_decode(a, val_at(reply.object, "record"));
            if (call->record != NULL) {
                cluster_keep_url(a, host, call->record, *url);
            }
            return call->record != NULL ? NULL : "the server's answer lacks the record";
        }
        /* After a 401 the next server is tried. One on the other side of a restore has the same CA,
         * but does not know the token. */
        if (reply.code != 0 && reply.code != 401 && reply.code < 500) {
            return reply.error;
        }
        errors = str_printf(a, "%s\n  %s: %s", errors, *url, explain(a, call->token, reply));
    }
    return str_printf(a, "no server has let this host in:%s", errors);
}

bool join_trusts(struct arena *a, const struct host *host, const struct join_token *token,
                 const char **error)
{
    const char *own =
        datadir_find(a, host, "authority/ca.crt", error) ? "authority/ca.crt" : DATADIR_CA;
    const struct cluster_record *record = datadir_read_record(a, host, error);
    return find_authority(a, datadir_read(a, host, own, error), token->fingerprint).len > 0 ||
           (record != NULL && str_in(token->fingerprint, record->rotation.former_cas));
}

bool copy_has_moved(struct arena *a, const struct host *host, const char *name, const char **error)
{
    char host_name[HOST_NAME_MAX + 1] = "";
    /* After a failure the name is empty, which counts as a different one. */
    (void)gethostname(host_name, HOST_NAME_MAX);
    return !str_eq(str_lower(a, host_name), name) ||
           !machine_is_same(identity_load(a, host, error).machine, host_machine(a, error));
}

const char *copy_accept(struct arena *a, const struct host *host)
{
    const char *error = service_stop(a, host, false);
    if (error != NULL) {
        return error;
    }
    struct identity identity = identity_load(a, host, &error);
    identity.moved = true;
    identity.is_copy = false;
    return error != NULL ? error : identity_save(a, host, &identity);
}

const char *copy_join_anew(struct arena *a, const struct host *host, const struct host_state *state,
                           struct join_call call)
{
    struct host scratch = *host;
    scratch.config.data_dir = datadir_path(a, host, SCRATCH);
    const char *error = join_ask(a, &scratch, &call);
    if (error != NULL) {
        return str_or(datadir_remove(a, host, SCRATCH), error);
    }
    struct slice key = datadir_read(a, &scratch, DATADIR_KEY ".key", &error);
    if (error != NULL) {
        return error;
    }
    const struct host_plan plan = copy_shed(state);
    struct host_payload payload = {.lock = -1};
    error = host_execute(a, host, &plan, &payload, NULL);
    file_close(payload.lock);
    if (error == NULL) {
        log_info(host->log, "this host has dropped the identity of its original",
                 F_STR("original", state->identity.name),
                 F_STR("store", str_or(payload.aside, "")));
    }
    return error != NULL ? error : datadir_write(a, host, DATADIR_KEY ".key", key);
}
