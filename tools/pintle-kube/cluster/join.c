/* join.c - from a token to this host's credentials. The token is shown only to a server whose CA
 * has the token's fingerprint, and is not kept. */
#include <netinet/in.h>
#include <sys/socket.h>

#include <linux/in6.h> /* after netinet/in.h */

#include "api/fetch/url.h"
#include "api/kube/object/timestamp.h"
#include "api/srv/resolve.h"
#include "api/tls/pem.h"
#include "base/files.h"
#include "controllers/client/interfaces.h"
#include "controllers/hosts/token.h"
#include "controllers/kubelet/host/address.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/call.h"
#include "tools/lib/host/keys.h"
#include "tools/lib/host/pki.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/cluster/ranges.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/server.h"

#define PATIENCE_MS 20000u /* with a server that is starting, or has no leader */
#define RETRY_MS 200u

static struct api_reply call(struct program *p, struct kubeconfig config, const char *path,
                             const struct val *body)
{
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = "pintle-kube"};
    struct err_ctx ec = {{0}};
    options_require(kube_client_connect(&client, &config, &ec), &ec);
    const struct api_reply reply = cluster_call(&client, p->task, p->arena, STRINGS(config.server),
                                                body != NULL ? "POST" : "GET", path, body);
    kube_client_deinit(&client);
    return reply;
}

/* Empty unless `bundle` has that CA. */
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

/* Returns NULL, or why this server is of no use. */
static const char *trust(struct program *p, const struct join_token *token,
                         struct kubeconfig *config)
{
    const struct kubeconfig stranger = {.server = config->server, .tls.insecure = true};
    const struct api_reply reply = call(p, stranger, ROUTE_CA, NULL);
    config->tls.ca_pem =
        find_authority(p->arena, val_slice(reply.object, "authority"), token->fingerprint);
    return reply.fault != NULL           ? reply.fault
           : config->tls.ca_pem.len == 0 ? "its CA is not the token's"
                                         : NULL;
}

/* With two network cards, the way to the server may not be the default route. */
static void choose_address(struct program *p, const char *url)
{
    struct fetch_url parts;
    struct host_address server;
    if (!fetch_url_parse(url, &parts) ||
        !resolve_literal(parts.address.host, parts.address.port, &server)) {
        return;
    }
    struct sockaddr_storage own = {0};
    socklen_t len = sizeof(own);
    int fd = socket(server.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && server.any.sa_family == AF_INET6) { /* a temporary address would expire */
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, &(int){IPV6_PREFER_SRC_PUBLIC},
                         sizeof(int));
    }
    if (fd >= 0 && connect(fd, &server.any, server.len) == 0 &&
        getsockname(fd, (struct sockaddr *)&own, &len) == 0) {
        const struct ip ip = ip_of_socket_address((const struct sockaddr *)&own);
        const char *address = ip_text(p->arena, &ip);
        if (!str_eq(address, host_address(p->arena, ip.len != 4))) {
            option_give(p->flags, "advertise-address", address);
        }
    }
    file_close(fd);
}

static const char *explain(struct arena *a, const struct join_token *token, struct api_reply reply)
{
    if (reply.code != 401) {
        return reply.fault;
    }
    return token->expires_s <= pki_now_s()
               ? str_printf(
                     a, "the token expired at %s; make another with `pintle-kube invite`",
                     timestamp_text(a, token->expires_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS))
               : "the cluster does not know this token: it was revoked or altered";
}

/* Returns NULL and the answer, or the fault. */
static const char *apply(struct program *p, const struct join_token *token, const char *name,
                         struct val **request, struct val **answer)
{
    struct arena *a = p->arena;
    const char *faults = "";
    for (const char *const *url = token->urls; *url != NULL && !p->stopping; url++) {
        struct kubeconfig config = {.server = *url, .token = token->secret};
        struct api_reply reply = {.fault = trust(p, token, &config)};
        if (reply.fault == NULL) {
            choose_address(p, *url);
            *request = request_or_fail(a, p, name, token->role, plane_own_address(a, p, NULL));
            val_set_str(a, *request, "proof", token->proof);
            uint64_t end_ms = loop_now_ms(p->loop) + PATIENCE_MS;
            do {
                reply = call(p, config, ROUTE_JOIN, *request);
            } while (reply.code == 503 && loop_now_ms(p->loop) < end_ms &&
                     !task_await_for(p->task, &p->stopping, RETRY_MS));
        }
        if (reply.code != 0 && reply.code < 500) {
            *answer = reply.object;
            return explain(a, token, reply);
        }
        faults = str_printf(a, "%s\n  %s: %s", faults, *url, reply.fault);
    }
    return str_printf(a, "no server has let this host in:%s", faults);
}

static void check_directory(struct program *p, const struct join_token *token,
                            struct enrolment host)
{
    struct arena *a = p->arena;
    const char *own =
        datadir_has(a, &p->host, "authority/ca.crt") ? "authority/ca.crt" : DATADIR_CA;
    struct slice bundle = file_read_bytes(a, datadir_path(a, &p->host, own));
    if ((bundle.len > 0 || datadir_has_store(a, &p->host)) &&
        find_authority(a, bundle, token->fingerprint).len == 0) {
        options_fail("this host belongs to another cluster; `pintle-kube reset` takes it out");
    }
    if (str_eq(token->role, "worker") &&
        (host.is_server || datadir_has(a, &p->host, "authority"))) {
        options_fail(
            "this host is a server, and the token is for a worker; run `pintle-kube reset` first");
    }
}

/* The process list would show the token for as long as `up` runs. */
const struct join_token *join_take_token(struct program *p)
{
    struct join_token *token = xarena_alloc(p->arena, sizeof(*token));
    const char *word = flag_text(p->flags, "join");
    options_check(join_token_parse(p->arena, word, token));
    memset((char *)(uintptr_t)word, '*', strlen(word));
    check_directory(p, token, home_enrolment(p->arena, p));
    return token;
}

void join_follow_record(struct arena *a, struct program *p, const struct val *record)
{
    const struct val *copy = home_record(a, p);
    if (copy != NULL && val_int(record, "epoch") > val_int(copy, "epoch") &&
        datadir_has_store(a, &p->host)) {
        log_warn(p->log,
                 "the cluster was restored; this server keeps its data aside and joins again",
                 F_STR("path", home_set_store_aside(a, p)));
    }
    if (copy == NULL || tree_record_is_newer(record, copy)) {
        options_check(tree_record_save(a, datadir_path(a, &p->host, DATADIR_RECORD), record));
    }
}

void join_cluster(struct program *p, const struct join_token *token)
{
    struct arena *a = p->arena;

    const struct enrolment before = home_enrolment(a, p);

    const struct enrolment host = {
        before.name != NULL ? before.name : up_choose_name(p, options_given(a, p->flags), true),
        str_eq(token->role, "server")};
    struct val *request = NULL;
    struct val *answer = NULL;
    const char *fault = apply(p, token, host.name, &request, &answer);
    if (fault != NULL && before.name != NULL && before.is_server == host.is_server) {
        log_warn(p->log, "going on without the token, since this host has joined before",
                 F_STR("error", fault));
        return;
    }
    if (fault != NULL) {
        options_fail("%s%s", fault,
                     before.name != NULL ? "\n`pintle-kube up` starts this host as a worker again."
                                         : "");
    }
    options_check(val_has(answer, "record.id") ? NULL : "the server's answer lacks the record");
    if (before.name == NULL && !datadir_has_store(a, &p->host)) {
        ranges_check_cluster(p, val_at(answer, "record"));
    }
    options_check(credentials_keep(a, &p->host, request, answer));
    join_follow_record(a, p, val_at(answer, "record"));
    options_check(host.is_server && !before.is_server
                      ? keys_unpack(a, &p->host, val_at(answer, "keys"))
                      : NULL);
    home_enrol(p, host);
    log_info(p->log, "joined the cluster", F_STR("name", host.name), F_STR("role", token->role));
}
