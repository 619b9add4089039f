/* call.c - see call.h. */
#include "tools/lib/host/call.h"

#include <errno.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "tools/lib/host/certificates.h"
#include "tools/lib/host/datadir.h"

#define WRITE_MS 20000u /* beyond two changes of membership */

static const char *connect_with(struct arena *a, const struct host *host,
                                struct kube_client *client, const char *authority, const char *stem)
{
    struct kubeconfig config = {.server = ""};
    struct err_ctx ec = {{0}};
    const char *path = datadir_path(a, host, stem);
    const struct kube_client_files files = {.ca = datadir_path(a, host, authority),
                                            .certificate = str_printf(a, "%s.crt", path),
                                            .key = str_printf(a, "%s.key", path)};
    enum err e = str_read_file(a, files.ca, &config.tls.ca_pem, &ec);
    e = e != OK ? e : str_read_file(a, files.certificate, &config.tls.cert_pem, &ec);
    e = e != OK ? e : str_read_file(a, files.key, &config.tls.key_pem, &ec);
    client->files = files;
    client->loop = host->loop;
    client->log = host->log;
    client->agent = str_or(client->agent, "pintle-kube");
    e = e != OK ? e : kube_client_connect(client, &config, &ec);
    return e == OK ? NULL : str_copy(a, ec.text);
}

const char *cluster_connect_node(struct arena *a, const struct host *host,
                                 struct kube_client *client)
{
    return connect_with(a, host, client, DATADIR_CA, DATADIR_KEY);
}

const char *cluster_connect(struct arena *a, const struct host *host, struct kube_client *client)
{
    const char *directory = datadir_path(a, host, "");
    if (datadir_has(a, host, "authority/sa.key")) {
        const char *fault = certificates_ensure_administrator(a, host);
        return fault != NULL ? fault
                             : connect_with(a, host, client, "authority/ca.crt", "pki/admin");
    }
    if (datadir_has(a, host, DATADIR_HOST)) {
        return cluster_connect_node(a, host, client);
    }
    return access(directory, X_OK) != 0 && errno == EACCES
               ? str_printf(a, "%s can be read only by its owner: use sudo", directory)
               : str_printf(a, "%s belongs to no cluster: run `pintle-kube up`, or give --data-dir",
                            directory);
}

const char *cluster_own_url(struct arena *a, const struct host *host)
{
    struct kubeconfig config;
    struct err_ctx ec = {{0}};
    enum err e = kubeconfig_load(a, datadir_path(a, host, "admin.kubeconfig"), NULL, &config, &ec);
    return e == OK ? config.server : NULL;
}

const char *const *cluster_urls(struct arena *a, const struct host *host)
{
    return record_urls(a, datadir_record(a, host), cluster_own_url(a, host));
}

const char *cluster_url_of(struct arena *a, const char *address, int64_t port)
{
    return str_printf(a, "https://%s", str_host_port(a, address, port));
}

struct api_reply cluster_call(struct kube_client *client, struct task *task, struct arena *a,
                              const char *const *urls, const char *method, const char *path,
                              const struct val *body)
{
    const struct kube_call call = {
        .method = method,
        .path = path,
        .body = slice_str(body != NULL ? kube_json_text(a, body) : ""),
        .timeout_ms = WRITE_MS,
        .head_timeout_ms = str_eq(method, "GET") ? CALL_GET_MS : 0,
    };
    struct api_reply reply = {.fault = "no server's address is known"};
    for (; *urls != NULL && (reply.code == 0 || reply.code >= 500); urls++) {
        struct val *answer = NULL;
        client->config.server = *urls; /* it is read before the task suspends */
        int code = kube_client_wait(client, task, &call, a, &answer);
        if (code / 100 == 2) {
            reply = (struct api_reply){.code = code, .object = answer};
        } else if (code != 0 || reply.code == 0) { /* a server's reason says more than a silence */
            reply = (struct api_reply){.code = code, .fault = val_str(answer, "message")};
        }
    }
    client->config.server = "";
    return reply;
}

enum call_outcome call_outcome_of(struct api_reply reply)
{
    if (reply.code == 0) {
        return strstr(reply.fault, "connection refused") != NULL ? CALL_PORT_CLOSED
               : strstr(reply.fault, "x509:") != NULL || strstr(reply.fault, "tls:") != NULL
                   ? CALL_UNTRUSTED
                   : CALL_SILENT;
    }
    if (reply.code == 410 || (reply.code == 401 && strstr(reply.fault, "was removed") != NULL)) {
        return CALL_REMOVED;
    }
    return reply.code / 100 == 2 ? CALL_ANSWERED
           : reply.code == 401   ? CALL_UNAUTHORIZED
           : reply.code == 421   ? CALL_OTHER_HISTORY
           : reply.code < 500    ? CALL_REFUSED
                                 : CALL_FAILED;
}

struct server_probe cluster_probe(struct kube_client *client, struct task *task, struct arena *a,
                                  const char *url)
{
    const struct api_reply reply =
        cluster_call(client, task, a, STRINGS(url != NULL && url[0] != '\0' ? url : NULL), "GET",
                     ROUTE_STATUS, NULL);
    struct server_probe probe = {url, call_outcome_of(reply), str_or(reply.fault, ""),
                                 report_decode(a, reply.object)};
    if (probe.outcome == CALL_ANSWERED && probe.report == NULL) {
        probe.outcome = CALL_FAILED;
        probe.error = "its answer is no report of a server";
    }
    return probe;
}

struct val *cluster_status_of(struct kube_client *client, struct task *task, struct arena *a,
                              const char *url)
{
    return url == NULL || url[0] == '\0'
               ? NULL
               : cluster_call(client, task, a, STRINGS(url), "GET", ROUTE_STATUS, NULL).object;
}
