/* up_smoke_test.c - see up.h. */
#include "cluster/checks/act/node_checks.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/service.h"
#include "cluster/runtime/act/runtime.h"
#include "cluster/up/act/health.h"
#include "cluster/up/act/up.h"

#define ROUND_MS 300000u /* longer than the sum of all timeouts in a round of the host checks */
#define LAST_ROUND_MS 1000u
#define FRESH_ROUND_MS 60000u
#define RETRY_MS 200u
/* How long to retry if the node's socket does not answer. A node that restarts for new settings is
 * back by then. */
#define ABSENT_MS 5000u

/* Whether the host is new to any cluster. A plain `server` that `up` adopts is not, because it may
 * have pods that work today. */
static bool is_new(const struct up_facts *facts, const struct up_plan *plan)
{
    return !host_has_joined(facts->state) && plan->course != UP_ADOPT;
}

static void add_server_ports(struct arena *a, const struct host *host, struct findings *findings)
{
    struct check_facts facts = {0};
    const struct port_facts ports[] = {
        {host->config.secure_port, "the API", "--secure-port"},
        {host->config.peer_port - 1, "the store", "--store-port"},
        {host->config.peer_port, "the store", "--store-port"},
    };
    for (size_t i = 0; i < ARRAY_LEN(ports); i++) {
        check_facts_add_port(&facts.machine, "0.0.0.0", ports[i]);
    }
    const struct findings *taken = checks_run(a, &facts);
    for (size_t i = 0; i < taken->n_items; i++) {
        findings_add(findings, taken->items[i]);
    }
}

/* A fault in the survey refuses `up` only on a new host. One that may be running pods today is
 * judged by the smoke test instead. The `up` that the systemd unit runs normally skips the node's
 * checks, because a server has to start even if its node cannot. */
const char *up_smoke_test_survey(struct arena *a, const struct host *host,
                                 const struct up_facts *facts, const struct up_plan *plan,
                                 const struct findings **findings)
{
    bool starts = plan->checks_node || (facts->by_service && !facts->is_healthy);
    struct findings *found = xarena_calloc(a, 1, sizeof(*found));
    *findings = found;
    if (facts->runs_node && starts) {
        const char *error = NULL;
        struct findings *of_node =
            up_check_host(a, host, host->config.node_flags,
                          host_has_joined(facts->state) ? NULL : facts->request.name, &error);
        if (error != NULL && plan->checks_node) {
            return error;
        }
        *findings = found = of_node != NULL ? of_node : found;
    }
    if (plan->is_server && !facts->runs && (is_new(facts, plan) || facts->by_service)) {
        add_server_ports(a, host, found);
    }
    if (!facts->runs_node) {
        ADD_FINDING(found, FINDING_UNCHECKED, "pods, because of --node=false");
    }
    const char *failure = is_new(facts, plan) ? findings_failure(a, found) : NULL;
    return failure != NULL ? str_printf(a, "%s\nNothing was changed.", failure) : NULL;
}

const char *up_smoke_test_explain(struct arena *a, const struct host *host, const char *error,
                                  const struct findings *survey)
{
    const struct findings *now =
        host->config.runs_node && !*host->stopping
            ? up_check_host(a, host, host->config.node_flags, NULL, &(const char *){NULL})
            : NULL;
    const struct findings *const both[] = {survey, now};
    for (size_t i = 0; i < ARRAY_LEN(both); i++) {
        for (size_t n = 0; both[i] != NULL && n < both[i]->n_items; n++) {
            const struct findings one = {.items = {both[i]->items[n]}, .n_items = 1};
            if (findings_have(&one, FINDING_FAULT | FINDING_SUSPECT) &&
                !one.items[0].stays_off_node && strstr(error, one.items[0].text) == NULL) {
                error = str_printf(a, "%s\n%s", error, findings_text(a, &one, ~0u, FINDINGS_CAUSE));
            }
        }
    }
    return error;
}

const char *up_smoke_test_bind(struct arena *a, const struct host *host,
                               const struct up_facts *facts, const struct up_plan *plan)
{
    return (is_new(facts, plan) || str_in("--node=false", facts->kept)) && facts->runs_node
               ? datadir_write(a, host, NODE_CHECKS_BINDING, slice_str(""))
               : NULL;
}

static bool has_passed(struct arena *a, const struct host *host, int64_t age_ms,
                       uint64_t timeout_ms)
{
    const struct findings *round =
        node_checks_ask(a, host, age_ms, timeout_ms, &(const char *){NULL});
    return round != NULL && round->proven != NULL && !findings_have(round, FINDING_FAULT);
}

/* A host that has lost its data directory looks new, but may still run pods. A rollback would
 * remove them. */
static bool has_pods(struct arena *a)
{
    return runtime_holds_pods(a, RUNTIME_ROOT) || runtime_inspect_system(a, NULL).holds_pods;
}

/* The node's last round may be an hour old, and a fault that has appeared since then must not be
 * blamed on the plan, so a new round has to pass. The last one is asked for first, because if that
 * has failed, there is no need to wait for a new one. */
bool up_smoke_test_undoes(struct arena *a, const struct host *host, const struct up_facts *facts,
                          const struct up_plan *plan)
{
    if (!facts->is_healthy || !facts->runs_node || plan->steps.n_steps == 0) {
        return is_new(facts, plan) && facts->runs_node && !has_pods(a);
    }
    return has_passed(a, host, NODE_CHECKS_ANY_AGE, LAST_ROUND_MS) &&
           has_passed(a, host, 0, FRESH_ROUND_MS);
}

static struct findings *await_round(struct arena *a, const struct host *host, uint64_t since_ms,
                                    const char **error)
{
    uint64_t began_ms = loop_now_ms(host->loop);
    uint64_t patience_ms = datadir_has(a, host, NODE_CHECKS_BINDING) ? HEALTH_WAIT_MS : ABSENT_MS;
    do {
        int64_t age_ms = (int64_t)(loop_now_ms(host->loop) - since_ms);
        struct findings *findings = node_checks_ask(a, host, age_ms, ROUND_MS, error);
        if (findings != NULL && findings->undecided == NULL) {
            return findings;
        }
        if (findings != NULL) {
            *error = findings->undecided;
            since_ms = loop_now_ms(host->loop);
        }
    } while (health_last_error(a, host) == NULL &&
             loop_now_ms(host->loop) < began_ms + patience_ms &&
             !task_await_for(host->task, host->stopping, RETRY_MS));
    return NULL;
}

const char *up_smoke_test_await(struct arena *a, const struct host *host, uint64_t since_ms,
                                const struct findings **findings)
{
    const char *error = NULL;
    struct findings *found = await_round(a, host, since_ms, &error);
    bool binds = datadir_has(a, host, NODE_CHECKS_BINDING);
    if (found == NULL && (binds || *host->stopping || health_last_error(a, host) != NULL)) {
        return str_or(
            health_last_error(a, host),
            str_printf(a, "the node has not run a test pod: %s; see " SERVICE_JOURNAL, error));
    }
    if (found == NULL) {
        found = xarena_calloc(a, 1, sizeof(*found));
        ADD_FINDING(found, FINDING_UNCHECKED, "whether pods work, because the node does not say");
    }
    *findings = found;
    return binds ? findings_failure(a, found) : NULL;
}

const char *up_smoke_test_remarks(struct arena *a, const struct findings *findings, bool is_dry)
{
    bool has_error = findings_have(findings, FINDING_FAULT);
    unsigned warnings =
        FINDING_FAULT | FINDING_WARNING | (is_dry || has_error ? FINDING_SUSPECT : 0u);
    struct bytes text = {0};
    if (findings->proven != NULL) {
        bytes_printf(&text, "A test pod %s.\n", findings->proven);
    }
    STRINGS_EACH (lines, STRINGS(findings_text(a, findings, FINDING_UNCHECKED, "Not checked: "),
                                 findings_text(a, findings, warnings, "Warning: "))) {
        bytes_printf(&text, "%s%s", *lines, **lines != '\0' ? "\n" : "");
    }
    return str_take_bytes(a, &text);
}
