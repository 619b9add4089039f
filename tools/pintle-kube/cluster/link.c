/* link.c - see link.h. */
#include "tools/pintle-kube/cluster/link.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/files.h"
#include "base/hash.h"
#include "base/ip.h"
#include "controllers/kubelet/cluster/follow.h"
#include "controllers/kubelet/host/address.h"
#include "controllers/kubelet/host/facts.h"
#include "controllers/kubelet/kubelet.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/call.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/kubelet_certificates.h"

#define COPY_FILE "pintle-cluster.json"
#define VOLUMES_FOLDER "/var/lib/pintle-volumes"
#define LOOK_MS 20u
#define RENEWAL_LOOK_MS 2000u /* for a new address */
#define RECORD_LOOK_MS 300u
#define RECORD_LOOKS_MAX 20u
#define RETRY_MAX_MS 30000u

static const char *absolute_path(struct program *p, const char *name)
{
    char *here = get_current_dir_name();
    const char *path = datadir_path(p->arena, &p->host, name);
    path = path[0] == '/' || here == NULL ? path : path_join(p->arena, here, path);
    free(here);
    return path;
}

static const char *cluster_of(struct arena *a, const struct node_link *link)
{
    return link->record != NULL
               ? val_str(link->record, "id")
               : pki_fingerprint(a, file_read_bytes(a, datadir_path(a, &link->program->host,
                                                                    "authority/ca.crt")));
}

const char *node_link_cluster(const struct node_link *link)
{
    return cluster_of(link->program->arena, link);
}

static void give_defaults(const struct node_link *link, struct val *config)
{
    struct program *p = link->program;
    const struct val *record = link->record;
    const char *ranges = val_get_str(record, "podRanges");
    if (ranges != NULL) {
        const char *given = str_join(p->arena, option_list(p->flags, "cluster-cidr"), ",");
        if (option_given(p->flags, "cluster-cidr") && !option_on(p->flags, "cleanup") &&
            !str_eq(given, ranges)) {
            options_fail("--cluster-cidr is \"%s\", but the cluster has %s. Leave the flag out.",
                         given, ranges);
        }
        option_default(p->flags, "cluster-cidr", ranges);
    }
    val_set_str(p->arena, config, "clusterDomain",
                record != NULL ? val_str(record, "domain") : "cluster.local");
    STRINGS_EACH (name, STRINGS("network-policy", "vxlan")) {
        option_default(p->flags, *name, tree_record_has(record, *name) ? "true" : "false");
    }
    if (link->host.name != NULL && option_on(p->flags, "network-policy") &&
        !tree_record_has(record, "network-policy") && !option_on(p->flags, "cleanup")) {
        options_fail("--network-policy needs the right to read all pods, which this cluster does "
                     "not give its nodes. Leave the flag out, and start a server with "
                     "--enable=network-policy.");
    }
    option_default(p->flags, "local-storage-dir",
                   tree_record_has(record, "local-storage") ? VOLUMES_FOLDER : "");
}

void node_link_open(struct node_link *link, struct program *p, struct val *config)
{
    struct arena *a = p->arena;
    *link =
        (struct node_link){.program = p, .host = home_enrolment(a, p), .record = home_record(a, p)};
    link->copy = path_join(a, flag_text(p->flags, "root-dir"), COPY_FILE);
    const char *id = node_link_cluster(link);
    const struct val *own = tree_record_parse(a, file_read_bytes(a, link->copy));
    if (id != NULL && val_str_is(own, "id", id) && !tree_record_is_newer(link->record, own)) {
        link->record = own;
    }
    give_defaults(link, config);
    val_set_str(a, config, "authentication.x509.clientCAFile",
                absolute_path(p, link->host.name != NULL ? DATADIR_CA : "authority/ca.crt"));
    if (link->host.name != NULL) {
        option_default(p->flags, "hostname-override", link->host.name);
        val_set_str(a, config, "tlsCertFile", absolute_path(p, DATADIR_SERVING));
        val_set_str(a, config, "tlsPrivateKeyFile", absolute_path(p, DATADIR_KEY ".key"));
    }
}

/* A server's own API comes first. Workers spread over the servers by their names. */
static void set_servers(struct node_link *link, struct arena *a, const struct val *record)
{
    const char *const *urls = tree_record_urls(a, record, link->first_url);
    const char *name = link->host.name;
    if (urls[0] != NULL) {
        kube_servers_set(&link->servers, urls,
                         link->first_url != NULL ? 0 : hash64(name, strlen(name)),
                         loop_now_ms(link->program->loop));
    }
}

/* Returns NULL, or the fault. */
static const char *certify(struct node_link *link, struct task *task, struct arena *a,
                           struct kube_client *client, const char *addresses)
{
    struct program *p = link->program;
    const struct val *request = request_or_fail(a, p, link->host.name, "worker", addresses);
    const char *const *urls =
        str_split(a, str_join(a, link->servers.urls, " "), ' '); /* the list may change */
    const struct api_reply reply = cluster_call(client, task, a, urls, "POST", ROUTE_JOIN, request);
    return reply.fault != NULL ? reply.fault : credentials_keep(a, &p->host, request, reply.object);
}

/* Only a server can certify its node without a valid certificate. */
static bool await_certificate(struct node_link *link)
{
    struct program *p = link->program;
    if (pki_validity_of_files(p->arena, datadir_path(p->arena, &p->host, DATADIR_KEY)).until_s >
        pki_now_s()) {
        return true;
    }
    options_check(!link->host.is_server ? "this host's certificate has expired or is lost: run "
                                          "`pintle-kube up --join` with a new token"
                                        : NULL);
    struct kube_client client = {0};
    options_check(cluster_connect(p->arena, &p->host, &client));
    bool certified = false;
    uint64_t pause_ms = 0;
    do {
        struct arena *a = xarena_create(0);
        const char *fault = certify(link, p->task, a, &client, host_address(a, false));
        certified = fault == NULL;
        if (!certified && pause_ms == RENEWAL_LOOK_MS) {
            log_warn(p->log, "waiting for the node's certificate", F_STR("reason", fault));
        }
        arena_destroy(&a);
    } while (!certified && !task_await_for(p->task, &p->stopping,
                                           task_back_off(&pause_ms, LOOK_MS, RENEWAL_LOOK_MS)));
    kube_client_deinit(&client);
    return certified;
}

/* Beside a plain server. The kubelet gets only a node's rights, by a certificate for each start. */
static void connect_with_authority(struct node_link *link, const char *node)
{
    struct program *p = link->program;
    struct arena *a = p->arena;
    struct kubeconfig config;
    struct err_ctx ec = {{0}};
    options_require(
        kubeconfig_load(a, datadir_path(a, &p->host, "admin.kubeconfig"), NULL, &config, &ec), &ec);
    options_require(kube_client_connect(&link->reader, &config, &ec), &ec);
    link->first_url = config.server;
    const struct pki_certificate wanted = {
        .stem = path_join(a, option_text(p->flags, "cert-dir"), "node"),
        .issuer_stem = datadir_path(a, &p->host, "authority/ca"),
        .common_name = str_printf(a, "system:node:%s", node),
        .organization = "system:nodes",
        .usage = "clientAuth",
    };
    options_require(pki_issue_certificate(a, &wanted, &ec), &ec);
    config = (struct kubeconfig){.server = config.server, .tls = config.tls};
    config.tls.cert_pem = file_read_bytes(a, str_printf(a, "%s.crt", wanted.stem));
    config.tls.key_pem = file_read_bytes(a, str_printf(a, "%s.key", wanted.stem));
    options_require(kube_client_connect(&link->kubelet_client, &config, &ec), &ec);
}

static bool await_server(struct program *p)
{
    const char *path = datadir_path(p->arena, &p->host, "admin.kubeconfig");
    if (access(path, F_OK) != 0) {
        log_info(p->log, "waiting for the server's first start", F_STR("path", path));
    }
    while (access(path, F_OK) != 0 && !p->stopping) {
        task_await_for(p->task, &p->stopping, 5 * LOOK_MS);
    }
    return !p->stopping;
}

bool node_link_connect(struct node_link *link, const char *node)
{
    struct program *p = link->program;
    bool enrolled = link->host.name != NULL;
    if (enrolled && !str_eq(node, link->host.name)) {
        options_fail("this host has joined as %s; to rename it, reset it and join again",
                     link->host.name);
    }
    link->servers.log = p->log;
    link->reader = (struct kube_client){
        .loop = p->loop, .log = p->log, .agent = "pintle-node", .servers = &link->servers};
    link->kubelet_client = link->reader;
    link->kubelet_client.agent = "kubelet";
    if ((!enrolled ||
         (link->host.is_server && !datadir_has(p->arena, &p->host, DATADIR_KEY ".crt"))) &&
        !await_server(p)) {
        return false;
    }
    if (enrolled) {
        link->first_url = cluster_own_url(p->arena, &p->host);
    } else {
        connect_with_authority(link, node);
    }
    set_servers(link, p->arena, link->record);
    options_check(link->servers.n == 0 ? "no server's address is known: join again" : NULL);
    if (enrolled && await_certificate(link)) {
        options_check(cluster_connect_node(p->arena, &p->host, &link->reader));
        options_check(cluster_connect_node(p->arena, &p->host, &link->kubelet_client));
    }
    return !p->stopping;
}

/* Anyone who may write the ConfigMap could forge it, so it only prompts a call to a server. */
static void on_published(void *arg, const struct val *before, const struct val *after)
{
    (void)before;
    struct node_link *link = arg;
    struct arena *a = xarena_create(0);
    struct slice text = val_slice(val_get(val_at(after, "data"), RECORD_CONFIG_KEY), "");
    link->published_generation = val_int(tree_record_parse(a, text), "generation");
    link->looks_left = RECORD_LOOKS_MAX;
    periodic_wake(&link->record_task);
    arena_destroy(&a);
}

/* Without a copy on disk the process would restart again and again. */
static void take_record(struct node_link *link, struct arena *a, const struct val *record)
{
    struct program *p = link->program;
    set_servers(link, a, record);
    const char *fault = tree_record_save(a, link->copy, record);
    if (fault == NULL && link->host.name != NULL && !link->host.is_server) {
        fault = tree_record_save(a, datadir_path(a, &p->host, DATADIR_RECORD),
                                 record); /* for the commands */
    }
    if (fault != NULL) {
        log_warn(p->log, "cannot save the cluster's record", F_STR("error", fault));
    } else if (!tree_record_same_settings(record, link->record)) {
        program_restart(p, "the cluster's settings have changed");
    }
}

/* A server's copy may be a moment behind the ConfigMap. */
static uint64_t fetch_record(void *arg, struct task *task, struct arena *a)
{
    struct node_link *link = arg;
    if (link->looks_left == 0) {
        return PERIODIC_WHEN_WOKEN;
    }
    const struct val *status =
        kube_client_call(&link->reader, task, a, "GET", ROUTE_STATUS, NULL).object;
    const struct val *record = val_at(status, "record");
    const char *id = cluster_of(a, link);
    if (id != NULL && val_str_is(record, "id", id) &&
        (link->record == NULL || tree_record_is_newer(record, link->record))) {
        take_record(link, a, record);
    }
    bool has_arrived =
        record != NULL && val_int(record, "generation") >= link->published_generation;
    link->looks_left = has_arrived ? 0 : link->looks_left - (record != NULL);
    return status != NULL ? RECORD_LOOK_MS : RENEWAL_LOOK_MS;
}

/* With commas. A cloud's controller may have given the Node further ones. */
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

/* The listener reads a new serving certificate by itself. The clients need a restart. */
static uint64_t renew(void *arg, struct task *task, struct arena *a)
{
    struct node_link *link = arg;
    struct program *p = link->program;
    const struct fetch_config *tls = &link->reader.config.tls;
    const char *addresses = addresses_of(a, link->kubelet->facts);
    bool is_due = pki_is_due(link->life, CREDENTIALS_DAYS);
    if (!is_due && str_eq(addresses, file_read(a, datadir_path(a, &p->host, DATADIR_ADDRESSES)))) {
        return RENEWAL_LOOK_MS;
    }
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = "pintle-node"};
    struct err_ctx ec = {{0}};
    const char *fault = kube_client_connect(&client, &link->reader.config, &ec) == OK
                            ? certify(link, task, a, &client, addresses)
                            : ec.text;
    kube_client_deinit(&client);
    if (fault != NULL) {
        counter_add(link->failed_renewals, 1);
        log_warn(p->log, "cannot renew the node's certificates", F_STR("error", fault));
        return task_back_off(&link->pause_ms, RENEWAL_LOOK_MS / 8, RETRY_MAX_MS);
    }
    link->pause_ms = 0;
    bool trusts_others =
        !slice_eq(tls->ca_pem, file_read_bytes(a, datadir_path(a, &p->host, DATADIR_CA)));
    bool is_fresh = !pki_is_due(pki_validity_of_files(a, datadir_path(a, &p->host, DATADIR_KEY)),
                                CREDENTIALS_DAYS);
    if (is_fresh && (is_due || trusts_others)) {
        program_restart(p, "the node has a new certificate");
    }
    return is_fresh ? RENEWAL_LOOK_MS : RETRY_MAX_MS; /* the clocks may differ */
}

void node_link_follow(struct node_link *link, const struct kubelet *kubelet)
{
    struct program *p = link->program;
    const struct follower_config config = {.resource = KUBE_RESOURCE(configmaps),
                                           .namespace = "kube-system",
                                           .fields = "metadata.name=" RECORD_CONFIG_MAP,
                                           .changed = on_published,
                                           .arg = link};
    link->kubelet = kubelet;
    periodic_start(&link->record_task, p->tasks, fetch_record, link);
    link->follower = follower_start(&link->reader, &config);
    if (link->host.name != NULL) {
        link->life = pki_validity_of_files(p->arena, datadir_path(p->arena, &p->host, DATADIR_KEY));
        link->failed_renewals = kubelet_certificate_metrics(p->metrics, false, &link->life);
        periodic_start(&link->renewal_task, p->tasks, renew, link);
    }
}

void node_link_close(struct node_link *link)
{
    follower_stop(&link->follower);
    kube_client_deinit(&link->kubelet_client);
    kube_client_deinit(&link->reader);
    kube_servers_deinit(&link->servers);
}

void node_link_forget(const struct node_link *link)
{
    (void)unlink(link->copy); /* it may be absent */
}
