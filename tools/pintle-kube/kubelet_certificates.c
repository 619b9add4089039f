/* kubelet_certificates.c - request, wait, store, switch over.
 *
 * The next key waits on disk, and its hash names the request. So a restart finds the request that
 * an administrator may be about to approve.
 */
#include "tools/pintle-kube/kubelet_certificates.h"

#include <inttypes.h>
#include <limits.h>
#include <math.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/kube/identity/cache.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/yaml.h"
#include "api/task/periodic.h"
#include "base/files.h"
#include "base/hash.h"
#include "base/replace.h"
#include "controllers/frame/action.h"
#include "controllers/frame/meta.h"
#include "controllers/kubelet/cluster/objects.h"
#include "controllers/kubelet/host/facts.h"

#define ASK_FIRST_MS 100u
#define ASK_MAX_MS 10000u
#define LOOK_MAX_S 600 /* the clock may jump */

struct renewal {
    struct program *program;
    struct periodic periodic;
    struct kube_client *client;
    struct pki_certificate wanted; /* its stem is that of the next key */
    const char *file;
    bool rotates;
    struct pki_validity life; /* as last read */
    struct counter *failures;
    uint64_t pause_ms;
    struct kubeconfig bootstrap; /* for a client without a valid certificate; no server: none */
};

static int64_t now_s(void)
{
    return kubelet_now_us() / TIMESTAMP_SECOND;
}

static bool is_serving(const struct renewal *r)
{
    return r->wanted.hosts != NULL;
}

static struct val *signing_request(const struct renewal *r, struct arena *a, const char *name)
{
    struct val *request = val_new_map(a);
    val_set_str(a, request, "metadata.name", name);
    val_set_str(a, request, "spec.request",
                str_base64(a, pki_signing_request(a, &r->wanted), BASE64_PADDED));
    val_set_str(a, request, "spec.signerName",
                is_serving(r) ? SIGNER_NAME_KUBELET_SERVING : SIGNER_NAME_KUBELET_CLIENT);
    struct val *usages = val_ensure(a, request, "spec.usages", VAL_LIST);
    val_push(usages, val_new_str(a, "digital signature"));
    val_push(usages, val_new_str(a, is_serving(r) ? "server auth" : "client auth"));
    return request;
}

/* Running calls finish with the old certificate. */
static enum err switch_client(const struct renewal *r, struct slice pem, struct err_ctx *ec)
{
    struct fetch_config tls = r->client->config.tls;
    struct fetch_client *fresh = NULL;
    tls.cert_pem = tls.key_pem = pem;
    enum err e = fetch_client_create(r->client->loop, &tls, &fresh, ec);
    if (e == OK) {
        fetch_client_destroy(&r->client->own);
        r->client->own = fresh;
    }
    return e;
}

/* One step towards a new certificate. OK means that it is in use. */
static enum err advance(const struct renewal *r, struct kube_client *client, struct task *task,
                        struct arena *a, struct err_ctx *ec)
{
    const struct kube_resource *requests = KUBE_RESOURCE(certificatesigningrequests);
    enum err e = pki_ensure_key(a, r->wanted.stem, ec);
    if (e != OK) {
        return e;
    }
    const char *key_file = str_printf(a, "%s.key", r->wanted.stem);
    const char *key = file_read(a, key_file);
    struct credential_digest digest = credential_digest(slice_str(key));
    const char *name = str_printf(a, "csr-%" PRIx64, hash64(&digest, sizeof(digest)));
    struct api_reply reply =
        kube_client_call(client, task, a, "GET", kube_path_of(a, requests, "", name), NULL);
    if (reply.code == 404) {
        reply = kube_client_call(client, task, a, "POST", kube_path_of(a, requests, "", ""),
                                 signing_request(r, a, name));
    }
    if (reply.fault != NULL) {
        return err_set(ec, ERR_IO, "%s", reply.fault);
    }
    struct slice chain = val_slice(reply.object, "status.certificate");
    bool refused = meta_condition_is(reply.object, "Denied", "True") ||
                   meta_condition_is(reply.object, "Failed", "True");
    if (chain.len == 0 && !refused) {
        return err_set(ec, ERR_BUSY, "request %s is not approved and signed yet", name);
    }
    (void)unlink(key_file); /* the next request needs a new key, whatever follows */
    bool decoded = str_unbase64(a, chain, BASE64_PADDED, &chain);
    struct slice pem = slice_str(decoded ? str_printf(a, "%s\n%s", chain.data, key) : "");
    if (pki_validity_of(pem).until_s <= now_s()) {
        return err_set(ec, ERR_PERM, "request %s was refused, or its certificate is unusable",
                       name);
    }
    e = replace_file(r->file, pem, 0600, ec);
    return e != OK || is_serving(r) ? e : switch_client(r, pem, ec);
}

static uint64_t renew(void *arg, struct task *task, struct arena *a)
{
    struct renewal *r = arg;
    struct slice pem = file_read_bytes(a, r->file);
    struct pki_validity life = r->life = pki_validity_of(pem);
    int64_t percent = r->rotates ? 70 + (int64_t)(hash64(pem.data, pem.len) % 21) : 100;
    int64_t wait_s = life.from_s + (life.until_s - life.from_s) * percent / 100 - now_s();
    if (wait_s > 0) {
        r->pause_ms = 0;
        return (uint64_t)(wait_s < LOOK_MAX_S ? wait_s : LOOK_MAX_S) * 1000u;
    }
    struct err_ctx ec = {{0}};
    struct kube_client bootstrap = {
        .loop = r->client->loop, .log = r->client->log, .agent = r->client->agent};
    bool starts_over = life.until_s <= now_s() && r->bootstrap.server != NULL;
    enum err e = starts_over ? kube_client_connect(&bootstrap, &r->bootstrap, &ec) : OK;
    e = e != OK ? e : advance(r, starts_over ? &bootstrap : r->client, task, a, &ec);
    kube_client_deinit(&bootstrap);
    counter_add(r->failures, e != OK && e != ERR_BUSY);
    if (e == OK) {
        log_info(r->program->log, "a new certificate is in use", F_STR("path", r->file));
    } else {
        log_warn(r->program->log, "waiting for a certificate", F_STR("reason", ec.text));
    }
    return task_back_off(&r->pause_ms, ASK_FIRST_MS, ASK_MAX_MS);
}

static double seconds_left(void *arg)
{
    const struct pki_validity *life = arg;
    return life->until_s != 0 ? (double)(life->until_s - now_s()) : INFINITY;
}

struct counter *kubelet_certificate_metrics(struct metrics *metrics, bool serving,
                                            struct pki_validity *life)
{
    metrics_callback(metrics,
                     serving ? "kubelet_certificate_manager_server_ttl_seconds"
                             : "kubelet_certificate_manager_client_ttl_seconds",
                     "Time until the certificate expires", NULL, false, seconds_left, life);
    return metrics_counter(metrics,
                           serving ? "kubelet_server_expiration_renew_errors"
                                   : "kubelet_certificate_manager_client_expiration_renew_errors",
                           "Failed attempts to renew the certificate", NULL);
}

static void start_renewal(struct renewal *r)
{
    r->failures = kubelet_certificate_metrics(r->program->metrics, is_serving(r), &r->life);
    periodic_start(&r->periodic, r->program->tasks, renew, r);
}

static struct renewal *new_renewal(struct program *p, const char *node, const char *use,
                                   struct kube_client *client)
{
    const char *given = option_text(p->flags, "cert-dir");
    char folder[PATH_MAX];
    options_check(file_make_dirs(p->arena, given, 0700));
    options_check(realpath(given, folder) == NULL ? file_fault(p->arena, "resolve", given) : NULL);
    struct renewal *r = xarena_alloc(p->arena, sizeof(*r));
    *r = (struct renewal){
        .program = p,
        .client = client,
        .file = str_printf(p->arena, "%s/kubelet-%s-current.pem", folder, use),
        .wanted.stem = str_printf(p->arena, "%s/kubelet-%s-next", folder, use),
        .wanted.common_name = str_printf(p->arena, "system:node:%s", node),
        .wanted.organization = "system:nodes",
    };
    return r;
}

static struct val *add_entry(struct arena *a, struct val *file, const char *what)
{
    struct val *entry = val_append_map(a, file, str_printf(a, "%ss", what));
    val_set_str(a, entry, "name", "default");
    return val_add(entry, what, val_new_map(a));
}

static void write_kubeconfig(const struct renewal *r, const char *path)
{
    struct arena *a = r->program->arena;
    struct val *file = val_new_map(a);
    val_set_str(a, file, "apiVersion", "v1");
    val_set_str(a, file, "kind", "Config");
    val_set_str(a, file, "current-context", "default");
    struct val *context = add_entry(a, file, "context");
    val_set_str(a, context, "cluster", "default");
    val_set_str(a, context, "user", "default");
    struct val *cluster = add_entry(a, file, "cluster");
    val_set_str(a, cluster, "server", r->bootstrap.server);
    val_set_bool(a, cluster, "insecure-skip-tls-verify", r->bootstrap.tls.insecure);
    val_add_nonempty(a, cluster, "tls-server-name", r->bootstrap.tls.server_name);
    val_add_nonempty(a, cluster, "certificate-authority-data",
                     str_base64(a, r->bootstrap.tls.ca_pem, BASE64_PADDED));
    struct val *user = add_entry(a, file, "user");
    val_set_str(a, user, "client-certificate", r->file);
    val_set_str(a, user, "client-key", r->file);
    struct bytes text = {0};
    struct err_ctx ec = {{0}};
    kube_yaml_write(&text, file);
    options_require(replace_file(path, bytes_slice(&text), 0600, &ec), &ec);
    bytes_deinit(&text);
}

/* kubeadm's first node has its certificate inside the kubeconfig, and expects it in the file. */
static void use_newer_certificate(const struct renewal *r, struct kubeconfig *config)
{
    struct arena *a = r->program->arena;
    struct slice given = slice_str(str_printf(a, "%s\n%s", str_of_slice(a, config->tls.cert_pem),
                                              str_of_slice(a, config->tls.key_pem)));
    struct slice stored = file_read_bytes(a, r->file);
    struct err_ctx ec = {{0}};
    if (pki_validity_of(given).from_s > pki_validity_of(stored).from_s) {
        options_require(replace_file(r->file, given, 0600, &ec), &ec);
    } else if (pki_validity_of(stored).until_s > now_s()) {
        config->tls.cert_pem = config->tls.key_pem = stored;
    }
}

void kubelet_connect(struct program *p, const struct node_config *settings,
                     struct kube_client *client)
{
    struct renewal *r = new_renewal(p, settings->name, "client", client);
    const char *path = option_text(p->flags, "kubeconfig");
    const char *bootstrap = option_text(p->flags, "bootstrap-kubeconfig");
    struct kubeconfig config = {0};
    struct err_ctx ec = {{0}};
    enum err e = kubeconfig_load(p->arena, path, NULL, &config, &ec);
    /* kubeadm removes the bootstrap file once the node has joined. */
    if (bootstrap != NULL && (e == ERR_NOT_FOUND || access(bootstrap, F_OK) == 0)) {
        struct err_ctx why = {{0}};
        options_require(kubeconfig_load(p->arena, bootstrap, NULL, &r->bootstrap, &why), &why);
    }
    if (e == ERR_NOT_FOUND && bootstrap != NULL) {
        write_kubeconfig(r, path);
        config = (struct kubeconfig){.server = r->bootstrap.server, .tls = r->bootstrap.tls};
        config.tls.cert_pem = config.tls.key_pem = (struct slice){0};
        e = OK;
    }
    options_require(e, &ec);
    r->rotates = val_bool(settings->config, "rotateCertificates");
    if (r->rotates || r->bootstrap.server != NULL) {
        use_newer_certificate(r, &config);
        start_renewal(r);
    }
    options_require(kube_client_connect(client, &config, &ec), &ec);
}

const char *kubelet_serving_certificate(struct program *p, const struct kubelet *k)
{
    struct renewal *r = new_renewal(p, k->settings->name, "server", k->client);
    const char *hosts[] = {k->settings->name, k->facts->ips[0], k->facts->ips[1], NULL};
    r->wanted.hosts = arena_dup(p->arena, hosts, sizeof(hosts));
    r->rotates = true;
    start_renewal(r);
    while (!p->stopping && access(r->file, F_OK) != 0) {
        task_await_for(p->task, &p->stopping, r->pause_ms + ASK_FIRST_MS);
    }
    return r->file;
}
