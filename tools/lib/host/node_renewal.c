/* node_renewal.c - see node_renewal.h. */
#include "tools/lib/host/node_renewal.h"

#include "base/ip.h"
#include "controllers/kubelet/host/facts.h"
#include "tools/lib/host/address.h"
#include "tools/lib/host/call.h"
#include "tools/lib/host/credentials.h"
#include "tools/lib/host/datadir.h"

#define FIRST_RETRY_MS 20u
#define POLL_MS 2000u /* for a new address */
#define RETRY_MAX_MS 30000u

static struct pki_validity life_on_disk(struct arena *a, const struct host *host)
{
    return pki_validity_of_files(a, datadir_path(a, host, DATADIR_KEY));
}

/* Returns NULL, or the fault. */
static const char *certify(const struct node_client *node, struct task *task, struct arena *a,
                           struct kube_client *client, const char *addresses)
{
    struct val *request = NULL;
    const char *fault =
        credentials_request(a, node->host, node->name, "worker", addresses, &request);
    if (fault != NULL) {
        return fault;
    }
    const struct api_reply reply =
        cluster_call(client, task, a, node_client_urls(a, node), "POST", ROUTE_JOIN, request);
    return reply.fault != NULL ? reply.fault
                               : credentials_keep(a, node->host, request, reply.object);
}

/* Only a server can certify its node without a valid certificate. */
const char *node_renewal_await(struct node_client *client)
{
    const struct host *host = client->host;
    if (life_on_disk(host->arena, host).until_s > pki_now_s()) {
        return NULL;
    }
    if (client->role != FOLLOW_AS_SERVER) {
        return "this host's certificate has expired or is lost: run `pintle-kube up --join` with a "
               "new token";
    }
    struct kube_client admin = {0};
    const char *refusal = cluster_connect(host->arena, host, &admin);
    uint64_t pause_ms = 0;
    for (bool waits = refusal == NULL; waits;) {
        struct arena *a = xarena_create(0);
        const char *fault =
            certify(client, host->task, a, &admin, host_own_address(a, host, false));
        if (fault != NULL && pause_ms == POLL_MS) {
            log_warn(host->log, "waiting for the node's certificate", F_STR("reason", fault));
        }
        waits = fault != NULL;
        arena_destroy(&a);
        waits = waits && !task_await_for(host->task, host->stopping,
                                         task_back_off(&pause_ms, FIRST_RETRY_MS, POLL_MS));
    }
    kube_client_deinit(&admin);
    return refusal;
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
    struct node_renewal *r = arg;
    struct host *host = r->client->host;
    struct kube_client *client = &r->client->reader;
    const char *addresses = addresses_of(a, r->facts);
    bool is_due = pki_is_due(r->life, CREDENTIALS_DAYS);
    if (!is_due && slice_eq(slice_str(addresses), datadir_read(a, host, DATADIR_ADDRESSES))) {
        return POLL_MS;
    }
    fetch_client_close_idle(client->own); /* they may stem from an address that is gone */
    const char *fault = certify(r->client, task, a, client, addresses);
    if (fault != NULL) {
        counter_add(r->failures, 1);
        log_warn(host->log, "cannot renew the node's certificates", F_STR("error", fault));
        return task_back_off(&r->pause_ms, POLL_MS / 8, RETRY_MAX_MS);
    }
    r->pause_ms = 0;
    bool trusts_others = !slice_eq(client->config.tls.ca_pem, datadir_read(a, host, DATADIR_CA));
    bool is_fresh = !pki_is_due(life_on_disk(a, host), CREDENTIALS_DAYS);
    if (is_fresh && (is_due || trusts_others)) {
        host->restart(host, "the node has a new certificate");
    }
    return is_fresh ? POLL_MS : RETRY_MAX_MS; /* the clocks may differ */
}

void node_renewal_start(struct node_renewal *renewal)
{
    const struct host *host = renewal->client->host;
    renewal->life = life_on_disk(host->arena, host);
    periodic_start(&renewal->periodic, host->tasks, renew, renewal);
}
