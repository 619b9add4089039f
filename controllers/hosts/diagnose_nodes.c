/* diagnose_nodes.c - what Nodes and their Leases show. */
#include <inttypes.h>

#include "controllers/hosts/diagnose_internal.h"

static void check_leases(struct diagnoser *d)
{
    struct arena *a = d->arena;
    const struct cluster_facts *facts = d->facts;
    struct fault fault = {
        FAULT_LEASES_BLOCKED, "",
        str_printf(a, "nodes cannot renew their Leases: %s", facts->lease_refusal),
        .steps = {{FIX_ACT, .text = "repair or delete the webhook or policy that refuses them"}}};
    const char *const *server = STRINGS(d->serving_name);
    if (is_set(facts->lease_webhook)) {
        fault.steps[0] =
            (struct fix){FIX_COMMAND, .hosts = server,
                         .text = str_printf(a, "kubectl delete %s", facts->lease_webhook)};
        fault.instead = (struct fix){FIX_ACT, .text = "bring its webhook back"};
        fault.instead_for = "to keep that configuration";
    }
    diagnosis_add(d, fault);
}

static void check_silent(struct diagnoser *d, const struct host_row *row)
{
    const struct node_facts *node = row->node;
    const char *const *host = STRINGS(row->name);
    struct fault fault = {
        FAULT_NODE_SILENT,
        row->name,
        node->readiness == NODE_UNHEARD
            ? str_printf(d->arena, "the node is not ready: %s", str_or(node->message, ""))
            : str_printf(d->arena, "the node has not renewed its Lease for %" PRId64 " s",
                         node->lease_age_s),
        .steps = {{FIX_BRING_BACK, .hosts = host}, {FIX_STATUS, .hosts = host}},
        .if_gone = diagnosis_if_gone(d, row->name),
    };
    if (diagnosis_is_own(d, row) || row->report != NULL) { /* the host runs */
        fault.steps[0] = (struct fix){FIX_RESTART, .hosts = host};
        fault.steps[1].kind = fault.if_gone.kind = FIX_NONE;
    }
    diagnosis_add(d, fault);
}

/* Whether an earlier fault already says why the host's node does not report. */
static bool is_explained(const struct diagnoser *d, const struct host_row *row, size_t n_earlier)
{
    bool is_down = row->store != STORE_NONE && row->store <= STORE_SPLIT;
    for (size_t i = 0; i < n_earlier; i++) {
        const struct fault *fault = &d->out.faults[i];
        if (str_eq(fault->host, row->name) &&
            (is_down || fault->kind == FAULT_HOST_STOPPED || fault->kind == FAULT_PROCESS_FAILS ||
             fault->kind == FAULT_HOST_GONE)) {
            return true;
        }
    }
    return false;
}

static void check_conditions(struct diagnoser *d, const struct host_row *row)
{
    struct arena *a = d->arena;
    const struct node_facts *node = row->node;
    const char *const *host = STRINGS(row->name);
    if (node->readiness == NODE_NOT_READY) {
        diagnosis_add(d, (struct fault){
                             FAULT_NODE_NOT_READY, row->name,
                             str_printf(a, "the node is not ready: %s", str_or(node->message, "")),
                             .steps = {{FIX_ACT, .hosts = host,
                                        .text = "remove that cause; usually containerd is stopped, "
                                                "or lacks the CNI plugins"}}});
    }
    if (is_set(node->pressure)) {
        diagnosis_add(
            d,
            (struct fault){
                FAULT_NODE_PRESSURE, row->name,
                str_printf(a, "the node is short of %s, so it evicts pods and turns new ones away",
                           node->pressure),
                .steps = {
                    {FIX_ACT, .hosts = host, .text = str_printf(a, "free some %s", node->pressure)},
                    {FIX_WAIT, .text = "the condition ends, by default five minutes later"}}});
    }
    if (is_set(node->network_problem)) {
        diagnosis_add(
            d, (struct fault){FAULT_NODE_NETWORK, row->name, node->network_problem,
                              .steps = {{FIX_ACT, .hosts = host,
                                         .text = "remove that cause; see \"When it does not work\" "
                                                 "in docs/kubernetes/network.md"}}});
    }
    if (row->store == STORE_NONE && node->has_lease) {
        diagnose_clock(d, row->name, str_or(d->serving_name, d->own), node->clock_ahead_s);
    }
}

void diagnose_nodes(struct diagnoser *d)
{
    const struct cluster_facts *facts = d->facts;
    if (d->serving == NULL) {
        return;
    }
    if (is_set(facts->nodes_error)) {
        diagnosis_add(d,
                      (struct fault){FAULT_NODES_UNLISTED, "",
                                     str_printf(d->arena, "the nodes cannot be listed: %s",
                                                facts->nodes_error),
                                     .steps = {{FIX_ACT, .hosts = STRINGS(d->serving_name),
                                                .text = "remove that cause; the log says more"}}});
        return;
    }
    if (is_set(facts->lease_refusal)) {
        check_leases(d);
    }
    size_t n_earlier = d->out.n_faults;
    bool has_own = false;
    for (const struct host_row *row = d->out.hosts; row < d->out.hosts + d->out.n_hosts; row++) {
        if (row->node == NULL) {
            continue;
        }
        has_own = has_own || str_eq(row->name, d->own);
        if (row->node->readiness != NODE_UNHEARD && !node_is_overdue(row->node)) {
            check_conditions(d, row);
        } else if (!is_set(facts->lease_refusal) && !is_explained(d, row, n_earlier)) {
            check_silent(d, row);
        }
    }
    const struct own_facts *own = &facts->own;
    if (!has_own && own->runs && own->state->runs_node &&
        !diagnosis_has(d, FAULT_PROCESS_FAILS, d->own)) {
        diagnosis_add(d, (struct fault){FAULT_NODE_MISSING, d->own, "this host has no Node",
                                        .steps = {{FIX_RESTART, .hosts = STRINGS(d->own)}}});
    }
}
