/* node.c - the command `node`: the real client and renewal, around a model of the kubelet.
 *
 * The model registers its Node, renews its Lease, runs pods, and reports a lost volume. */
#include "api/kube/object/built_ins.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/timestamp.h"
#include "base/exit_note.h"
#include "cluster/checks/act/node_checks.h"
#include "cluster/host/act/address.h"
#include "cluster/host/act/state_files.h"
#include "cluster/keys/act/node_renewal.h"
#include "cluster/up/act/health.h"
#include "node/kubelet/cluster/follow.h"
#include "node/kubelet/host/facts.h"
#include "node/kubelet/run/pods.h"
#include "node/kubelet/volume/volumes.h"
#include "tests/cluster/hosts/sim/sim.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/cluster/commands.h"

#define RENEW_MS 5000u /* twice as often as the real one, so that silence shows sooner */
#define LEASE_S 15
#define LEASES "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"

static const struct val *publish(struct node_client *c, struct arena *a, const char *collection,
                                 struct val *object)
{
    val_set_str(a, object, "metadata.name", c->name);
    const struct api_reply reply = kube_client_call(
        &c->kubelet, sim.task, a, "PATCH", str_printf(a, "%s/%s", collection, c->name), object);
    return reply.code == 404
               ? kube_client_call(&c->kubelet, sim.task, a, "POST", collection, object).object
               : reply.object;
}

static struct val *describe(struct node_client *c, struct arena *a, const char *address)
{
    const struct sim_host *h = sim.process->host;
    struct val *node = val_new_map(a);
    struct val *ready = val_append_map(a, node, "status.conditions");
    struct val *internal = val_append_map(a, node, "status.addresses");
    val_set_str(a, ready, "type", "Ready");
    val_set_str(a, ready, "status", "True");
    val_set_str(a, internal, "type", "InternalIP");
    val_set_str(a, internal, "address", address);
    val_set(a, node, "status.nodeInfo.machineID",
            val_new_slice(a, disk_read(h, "/etc/machine-id")));
    bool has_folder = disk_find(h, str_printf(a, VOLUMES "/%s", c->name)) != NULL;
    meta_set_annotation(a, node, LOCAL_MISSING_ANNOTATION,
                        has_folder ? "" : str_printf(a, "volume-%s", c->name));
    return node;
}

static void report(struct node_client *c, struct node_facts *facts)
{
    struct sim_host *h = sim.process->host;
    struct arena *a = xarena_create(8192);
    if (!str_eq(facts->ips[0], h->address) || facts->node == NULL) {
        facts->ips[0] = h->address;
        host_keep_address(a, c->host, h->address);
    }
    const struct val *node = publish(c, a, "/api/v1/nodes", describe(c, a, h->address));
    if (node != NULL) {
        free((void *)(uintptr_t)facts->node);
        facts->node = val_freeze(node);
        h->runs_pods = true;
        struct val *lease = val_new_map(a);
        val_set_str(a, lease, "metadata.namespace", "kube-node-lease");
        val_set_int(a, lease, "spec.leaseDurationSeconds", LEASE_S);
        timestamp_set(a, lease, "spec.renewTime", (int64_t)(clock_wall_ns(clock_real()) / 1000),
                      TIMESTAMP_MICROS);
        publish(c, a, LEASES, lease);
    }
    arena_destroy(&a);
}

static void serve(struct program *p, struct node_client *client)
{
    struct sim_host *h = sim.process->host;
    struct node_facts facts = {.ips = {h->address}};
    struct kubelet kubelet = {.facts = &facts};
    struct node_renewal renewal = {.client = client,
                                   .kubelet = &kubelet,
                                   .failures = metrics_counter(p->metrics, "failures", "", NULL)};
    options_check(node_client_connect(client, client->name, NULL));
    options_check(datadir_update(p->arena, &p->host, DATADIR_NODE_TRACE, slice_str("{}")));
    sim_require(h->node == NULL, h, "a host runs one node");
    h->node = sim.process;
    node_client_start(client);
    node_renewal_start(&renewal);
    exit_note_write("");
    do {
        report(client, &facts);
    } while (!task_await_for(p->task, &p->stopping, facts.node != NULL ? RENEW_MS : RENEW_MS / 5));
    program_drain_tasks(p);
    h->node = NULL;
}

static void run_node(struct program *p)
{
    if (option_on(p->flags, OPT_CHECK)) {
        return;
    }
    if (option_given(p->flags, OPT_END_WITH)) {
        program_end_with(flag_number(p->flags, OPT_END_WITH));
        health_note_errors(p->arena, &p->host, "node");
    }
    struct host_identity self;
    options_check(host_identity_load(p->arena, &p->host, &self));
    struct node_client client = {&p->host,
                                 str_eq(self.role, "server") ? FOLLOW_AS_SERVER : FOLLOW_AS_WORKER,
                                 self.name, .root_dir = "/var/lib/kubelet"};
    options_check(node_client_open(&client));
    if (option_on(p->flags, OPT_CLEANUP)) {
        sim_effect();
        sim_require(sim.process->host->node == NULL, sim.process->host,
                    "a node has stopped before its pods are removed");
        sim.process->host->runs_pods = false;
        exit_note_write("");
        options_check(datadir_remove(p->arena, &p->host, DATADIR_NODE_TRACE));
        node_client_forget(&client);
        return;
    }
    options_check(node_client_find_servers(&client));
    options_check(p->stopping ? NULL : node_renewal_await(&client));
    if (!p->stopping) {
        serve(p, &client);
    }
    node_client_close(&client);
}

static const struct flag flags[] = {
    {"check", 0, FLAG_BOOL, NULL, .text = ""},
    {"cleanup", 0, FLAG_BOOL, NULL, .text = ""},
    {"end-with", 0, FLAG_INT, NULL, .text = ""},
    {0},
};
static const struct option_group options = {
    .flags = flags, .ignored = "hostname-override node-ip", .ignored_switches = "check-host"};
static const struct option_group *const groups[] = {&options, &datadir_options, NULL};
const struct kube_command sim_node_command = {
    .name = "node", .options = groups, .run = run_node, .brief = true};

SIMULATE(node_checks_ask, struct findings *, struct arena *a, const struct host *host,
         int64_t age_ms, uint64_t timeout_ms, const char **error)
{
    *error = "the node does not run";
    return sim.process->host->node != NULL
               ? arena_dup(a, &(struct findings){.proven = "has run"}, sizeof(struct findings))
               : NULL;
}

SIMULATE(follower_start, struct follower *, struct kube_client *client,
         const struct follower_config *config)
{
    return NULL;
}

SIMULATE(pods_are_known, bool, const struct kubelet *k)
{
    return true;
}

SIMULATE(node_volumes_renew_tokens, void, struct kubelet *k)
{
}

SIMULATE(node_volumes_have_renewed_tokens, bool, const struct kubelet *k)
{
    return true;
}
