/* diagnose_nodes.c - what Nodes, their Leases and their volumes show. */
#include <inttypes.h>

#include "base/shell_word.h"
#include "cluster/checks/checks.h"
#include "cluster/status/diagnose_internal.h"

/* Taints that indicate a problem, each with its fix. Nobody sets these to steer scheduling, and
 * each stays until its cause is dealt with. */
static const char *const stuck_taints[][2] = {
    {"node.cloudprovider.kubernetes.io/uninitialized:",
     "deploy or repair the cloud's controller manager, which removes it"},
    {"node.kubernetes.io/network-unavailable:",
     "repair the network add-on or the cloud's routes, whichever has set NetworkUnavailable"},
    {"node.kubernetes.io/out-of-service:", NULL},
};

void diagnosis_warn(struct diagnoser *d, const char *host, const char *text, const char *fix)
{
    struct warning **end = &d->out.warnings;
    while (*end != NULL) {
        end = &(*end)->next;
    }
    *end = xarena_alloc(d->arena, sizeof(**end));
    **end = (struct warning){host, text, fix, NULL};
}

static void check_host(struct diagnoser *d, const char *name, const char *message)
{
    const struct findings *findings = findings_of_message(d->arena, message);
    for (const struct finding *f = findings->items; f < findings->items + findings->n_items; f++) {
        diagnosis_add_act(d, FAULT_HOST_UNFIT, name, f->text, f->fix);
    }
}

static void check_taint(struct diagnoser *d, const char *name, const char *taint)
{
    struct arena *a = d->arena;
    for (size_t i = 0; i < ARRAY_LEN(stuck_taints); i++) {
        if (!str_starts(taint, stuck_taints[i][0])) {
            continue;
        }
        struct fault fault = {FAULT_NODE_TAINTED, name,
                              str_printf(a, "the taint %s keeps pods away from the node", taint),
                              .steps = {{FIX_ACT, .text = stuck_taints[i][1]}}};
        const char *const *server = STRINGS(d->serving_name);
        /* The taint is out-of-service, but the node is reporting again, so it can be removed. */
        if (stuck_taints[i][1] == NULL) {
            fault.steps[0] =
                (struct fix){FIX_COMMAND, server,
                             .text = str_printf(a, "kubectl taint node %s %s-", shell_word(a, name),
                                                shell_word(a, taint))};
        }
        diagnosis_add(d, fault);
    }
}

static void check_room(struct diagnoser *d)
{
    bool has_room = d->facts->n_nodes == 0;
    for (size_t i = 0; i < d->facts->n_nodes; i++) {
        has_room = has_room || d->facts->nodes[i].taints == NULL;
    }
    if (!has_room && !diagnosis_has(d, FAULT_NODE_TAINTED, NULL)) {
        diagnosis_warn(
            d, "",
            str_printf(d->arena, "each node has a taint that keeps pods away, such as %s on %s",
                       d->facts->nodes[0].taints[0], d->facts->nodes[0].name),
            "unless that is intended, remove one with `kubectl uncordon` or `kubectl taint`");
    }
}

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
        fault.steps[0] = (struct fix){
            FIX_COMMAND, .hosts = server,
            .text = str_printf(a, "kubectl delete %s", shell_word(a, facts->lease_webhook))};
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
        : node->is_silent
            ? "the node does not answer, so its pods have left their Services"
            : str_printf(d->arena, "the node has not renewed its Lease for %" PRId64 " s",
                         node->lease_age_s),
        .steps = {{FIX_BRING_BACK, .hosts = host}, {FIX_STATUS, .hosts = host}},
        .if_gone = diagnosis_if_gone(d, row->name),
    };
    /* The host is known to be up, so only its node needs a restart. */
    if (diagnosis_is_own(d, row) || row->report != NULL) {
        fault.steps[0] = (struct fix){FIX_RESTART, .hosts = host};
        fault.steps[1].kind = fault.if_gone.kind = FIX_NONE;
    }
    if (row->report != NULL && row->entry->runs_no_node) {
        fault.text = "the server runs no node, but its Node is left";
        fault.steps[0] = (struct fix){FIX_COMMAND, host,
                                      .text = str_printf(d->arena, "kubectl delete node %s",
                                                         shell_word(d->arena, row->name))};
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
             fault->kind == FAULT_HOST_GONE || fault->kind == FAULT_HOST_UNFIT)) {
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
    diagnose_exits_of_node(d, row);
    check_host(d, row->name, node->host_problem);
    if (node->readiness == NODE_NOT_READY) {
        bool awaits_add_on = strstr(str_or(node->message, ""), CHECK_NETWORK_IS_OFF) != NULL;
        diagnosis_add_act(d, FAULT_NODE_NOT_READY, row->name,
                          str_printf(a, "the node is not ready: %s", str_or(node->message, "")),
                          awaits_add_on ? CHECK_INSTALL_NETWORK
                                        : "remove that cause; usually containerd is stopped, "
                                          "or lacks the CNI plugins");
    }
    if (is_set(node->pressure)) {
        ADD_FAULT(
            d, FAULT_NODE_PRESSURE, row->name,
            str_printf(a, "the node is short of %s, so it evicts pods and turns new ones away",
                       node->pressure),
            .steps = {
                {FIX_ACT, .hosts = host, .text = str_printf(a, "free some %s", node->pressure)},
                {FIX_WAIT, .text = "the condition ends, by default five minutes later"}});
    }
    if (is_set(node->network_problem)) {
        diagnosis_add_act(
            d, FAULT_NODE_NETWORK, row->name, node->network_problem,
            "remove that cause; see \"When it does not work\" in docs/kubernetes/network.md");
    }
    const struct findings *stuck = findings_of_message(a, node->pod_problem);
    for (size_t i = 0; i < stuck->n_items; i++) {
        diagnosis_add_act(
            d, FAULT_POD_STUCK, row->name, stuck->items[i].text,
            "repair the file, plugin or driver that the error names, and the node tries again by "
            "itself; see \"A stuck pod\" in docs/kubernetes/troubleshoot.md");
    }
    STRINGS_EACH (taint, node->taints) {
        check_taint(d, row->name, *taint);
    }
    const struct findings *warnings = findings_of_message(a, node->host_warning);
    for (size_t i = 0; i < warnings->n_items; i++) {
        diagnosis_warn(d, row->name, warnings->items[i].text, warnings->items[i].fix);
    }
    if (row->store == STORE_NONE && node->has_lease) {
        diagnose_clock(d, row->name, str_or(d->serving_name, d->own), node->clock_ahead_s);
    }
}

/* Reports a bound volume whose directory or Node is missing. Neither `if_gone` fix destroys data:
 * one creates an empty directory, and the other deletes a volume without a Node, which leaves its
 * directory alone. */
static void check_volume(struct diagnoser *d, const struct volume_facts *volume)
{
    struct arena *a = d->arena;
    const char *const *host = STRINGS(volume->node);
    const char *const *server = STRINGS(d->serving_name);
    struct fault fault = {
        FAULT_VOLUME_MISSING,
        volume->node,
        str_printf(a, "the volume %s has no %s, so the pods of the claim %s/%s cannot start",
                   volume->name, volume->lacks_node ? "Node" : "directory", volume->namespace,
                   volume->claim),
        .steps = {{FIX_ACT, host, .text = str_printf(a, "put its data back at %s", volume->path)}},
        .if_gone = {FIX_COMMAND, host,
                    .text = str_printf(a, "(umask 077 && mkdir -p -m 777 %s)",
                                       shell_word(a, volume->path))},
        .if_gone_means = "they may start without that data"};
    if (volume->lacks_node) {
        fault.kind = FAULT_VOLUME_STRANDED;
        fault.steps[0] =
            record_server(d->out.record, volume->node) != NULL
                ? (struct fix){FIX_COMMAND, host, .text = "pintle-kube up --node=true"}
                : (struct fix){FIX_ACT,
                               .text = str_printf(a, "join a host that has %s, with --name %s",
                                                  volume->path, shell_word(a, volume->node))};
        fault.if_gone.hosts = server;
        fault.if_gone.text = str_printf(a, "kubectl delete --wait=false -n %s pvc/%s pv/%s",
                                        shell_word(a, volume->namespace),
                                        shell_word(a, volume->claim), shell_word(a, volume->name));
    }
    diagnosis_add(d, fault);
}

static void warn_of_kept(struct diagnoser *d, const struct volume_facts *volume)
{
    diagnosis_warn(d, volume->node,
                   str_printf(d->arena,
                              "the data of the claim %s/%s is still among the deleted volumes, "
                              "which are erased after a day",
                              volume->namespace, volume->claim),
                   str_printf(d->arena,
                              "wait until the node puts it back at %s. If this lasts, see "
                              "\"Deleted volumes\" in docs/kubernetes/storage.md",
                              volume->path));
}

void diagnose_nodes(struct diagnoser *d)
{
    const struct cluster_facts *facts = d->facts;
    if (d->serving == NULL) {
        return;
    }
    if (is_set(facts->nodes_error)) {
        ADD_FAULT(d, FAULT_NODES_UNLISTED, "",
                  str_printf(d->arena, "the nodes cannot be listed: %s", facts->nodes_error),
                  .steps = {{FIX_ACT, .hosts = STRINGS(d->serving_name),
                             .text = "fix the cause of this error"}});
        return;
    }
    if (is_set(facts->lease_refusal)) {
        check_leases(d);
    }
    if (facts->own.findings != NULL && !diagnosis_has(d, FAULT_PROCESS_FAILS, d->own)) {
        check_host(
            d, d->own,
            findings_message(d->arena, facts->own.findings, FINDING_FAULT | FINDING_SUSPECT));
    }
    size_t n_earlier = d->out.n_faults;
    bool has_own = false;
    for (const struct host_row *row = d->out.hosts; row < d->out.hosts + d->out.n_hosts; row++) {
        if (row->node == NULL) {
            continue;
        }
        has_own = has_own || str_eq(row->name, d->own);
        if (row->node->readiness != NODE_UNHEARD && !node_is_overdue(row->node) &&
            !row->node->is_silent) {
            check_conditions(d, row);
        } else if (!is_set(facts->lease_refusal) && !is_explained(d, row, n_earlier)) {
            check_silent(d, row);
        }
    }
    check_room(d);
    for (const struct volume_facts *v = facts->volumes; v != NULL; v = v->next) {
        if (v->claim != NULL && v->is_kept) {
            warn_of_kept(d, v);
        } else if (v->claim != NULL && (v->lacks_node || v->lacks_folder)) {
            check_volume(d, v);
        }
    }
    const struct own_facts *own = &facts->own;
    if (!has_own && own->runs && own->state->runs_node &&
        !diagnosis_has(d, FAULT_PROCESS_FAILS, d->own) &&
        !diagnosis_has(d, FAULT_HOST_UNFIT, d->own)) {
        ADD_FAULT(d, FAULT_NODE_MISSING, d->own, "this host has no Node",
                  .steps = {{FIX_RESTART, .hosts = STRINGS(d->own)}});
    }
}
