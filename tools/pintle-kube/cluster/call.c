/* call.c - see call.h. */
#include "tools/pintle-kube/cluster/call.h"

#include <errno.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "tools/pintle-kube/cluster/home.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/server.h"

#define WRITE_MS 20000u /* beyond two changes of membership */

static void connect_with(struct arena *a, struct program *p, struct kube_client *client,
                         const char *authority, const char *stem)
{
    struct kubeconfig config = {.server = ""};
    struct err_ctx ec = {{0}};
    const char *path = home_path(a, p, stem);
    enum err e = str_read_file(a, home_path(a, p, authority), &config.tls.ca_pem, &ec);
    e = e != OK ? e : str_read_file(a, str_printf(a, "%s.crt", path), &config.tls.cert_pem, &ec);
    e = e != OK ? e : str_read_file(a, str_printf(a, "%s.key", path), &config.tls.key_pem, &ec);
    client->loop = p->loop;
    client->log = p->log;
    client->agent = client->agent != NULL ? client->agent : "pintle-kube";
    options_require(e != OK ? e : kube_client_connect(client, &config, &ec), &ec);
}

void cluster_connect_node(struct program *p, struct kube_client *client)
{
    connect_with(p->arena, p, client, HOME_CA, HOME_KEY);
}

void cluster_connect(struct arena *a, struct program *p, struct kube_client *client)
{
    const char *directory = home_path(a, p, "");
    if (home_has(a, p, "authority/sa.key")) {
        plane_ensure_administrator(a, p);
        connect_with(a, p, client, "authority/ca.crt", "pki/admin");
    } else if (home_has(a, p, HOME_HOST)) {
        connect_with(a, p, client, HOME_CA, HOME_KEY);
    } else if (access(directory, X_OK) != 0 && errno == EACCES) {
        options_fail("%s can be read only by its owner: use sudo", directory);
    } else {
        options_fail("%s belongs to no cluster: run `pintle-kube up`, or give --data-dir",
                     directory);
    }
}

const char *cluster_own_url(struct arena *a, const struct program *p)
{
    struct kubeconfig config;
    struct err_ctx ec = {{0}};
    enum err e = kubeconfig_load(a, home_path(a, p, "admin.kubeconfig"), NULL, &config, &ec);
    return e == OK ? config.server : NULL;
}

const char *const *cluster_urls(struct arena *a, const struct program *p)
{
    return record_urls(a, home_record(a, p), cluster_own_url(a, p));
}

const char *cluster_url_of(struct arena *a, const char *host, int64_t port)
{
    return str_printf(a, "https://%s", str_host_port(a, host, port));
}

struct node_reply cluster_call(struct kube_client *client, struct task *task, struct arena *a,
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
    struct node_reply reply = {.fault = "no server's address is known"};
    for (; *urls != NULL && (reply.code == 0 || reply.code >= 500); urls++) {
        struct val *answer = NULL;
        client->config.server = *urls; /* it is read before the task suspends */
        int code = kube_client_wait(client, task, &call, a, &answer);
        if (code / 100 == 2) {
            reply = (struct node_reply){.code = code, .object = answer};
        } else if (code != 0 || reply.code == 0) { /* a server's reason says more than a silence */
            reply = (struct node_reply){.code = code, .fault = val_str(answer, "message")};
        }
    }
    client->config.server = "";
    return reply;
}

struct val *cluster_status_of(struct kube_client *client, struct task *task, struct arena *a,
                              const char *url)
{
    return url == NULL || url[0] == '\0'
               ? NULL
               : cluster_call(client, task, a, STRINGS(url), "GET", ROUTE_STATUS, NULL).object;
}
