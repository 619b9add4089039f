/* control.c - connect, elect, run. */
#include "tools/pintle-kube/control.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/utsname.h>

#include "tools/pintle-kube/control_port.h"

#define QPS_MIN 0.001

const struct option_group election_options = {.flags = election_flags,
                                              .ignored = "leader-elect-resource-lock"};

/* Tokens are reviewed through --kubeconfig. */
const struct option_group control_options = {
    .flags = control_flags,
    .ignored = "authentication-kubeconfig authentication-token-webhook-cache-ttl "
               "authorization-kubeconfig authorization-webhook-cache-authorized-ttl "
               "authorization-webhook-cache-unauthorized-ttl "
               "kube-api-content-type requestheader-allowed-names "
               "requestheader-client-ca-file requestheader-extra-headers-prefix "
               "requestheader-group-headers requestheader-uid-headers "
               "requestheader-username-headers",
    .ignored_switches = "authentication-skip-lookup authentication-tolerate-lookup-failure",
};

/* As in client-go, a negative rate is no limit. */
void control_read_rate(struct program *p, struct controller_settings *settings)
{
    const char *text = option_text(p->flags, OPT_KUBE_API_QPS);
    char *end = NULL;
    double rate = text != NULL ? strtod(text, &end) : 0;
    if (text != NULL && (*end != '\0' || !(rate <= 0 || rate >= QPS_MIN))) {
        options_fail("--kube-api-qps: \"%s\" is not 0 or a number of at least %g", text, QPS_MIN);
    }
    int64_t burst = option_number(p->flags, OPT_KUBE_API_BURST, INT32_MIN, INT32_MAX);
    settings->requests_per_s = rate > 0 ? rate : 0;
    settings->requests_burst = burst > 1 ? burst : 1;
}

struct controller_settings *control_settings(struct program *p)
{
    struct utsname host = {0};
    (void)uname(&host); /* fails only for a bad address */
    struct controller_settings *settings = xarena_calloc(p->arena, 1, sizeof(*settings));
    settings->instance = str_copy(p->arena, host.nodename);
    settings->metrics = p->metrics;
    settings->gates = p->gates;
    control_read_rate(p, settings);
    return settings;
}

void control_check_election(struct program *p)
{
    if (!option_on(p->flags, OPT_LEADER_ELECT)) {
        return;
    }
    uint64_t lease_ms = option_duration_ms(p->flags, OPT_LEADER_ELECT_LEASE_DURATION);
    uint64_t deadline_ms = option_duration_ms(p->flags, OPT_LEADER_ELECT_RENEW_DEADLINE);
    uint64_t retry_ms = option_duration_ms(p->flags, OPT_LEADER_ELECT_RETRY_PERIOD);
    if (retry_ms == 0 || deadline_ms <= retry_ms || lease_ms <= deadline_ms) {
        options_fail("leader election needs 0 < retry period < renew deadline < lease duration");
    }
}

void control_lead(struct program *p, struct task *task, struct election_config election,
                  const struct runner_config *work, const bool *stop)
{
    if (!option_on(p->flags, OPT_LEADER_ELECT)) {
        struct runner *runner = runner_start(work);
        task_await(task, stop);
        runner_stop(&runner);
        return;
    }
    control_check_election(p);
    uint64_t unique = 0;
    ASSERT(getrandom(&unique, sizeof(unique), 0) == sizeof(unique));
    election.identity = str_printf(p->arena, "%s_%016" PRIx64, work->settings->instance, unique);
    election.namespace = flag_text(p->flags, OPT_LEADER_ELECT_RESOURCE_NAMESPACE);
    election.lease_ms = option_duration_ms(p->flags, OPT_LEADER_ELECT_LEASE_DURATION);
    election.renew_deadline_ms = option_duration_ms(p->flags, OPT_LEADER_ELECT_RENEW_DEADLINE);
    election.retry_ms = option_duration_ms(p->flags, OPT_LEADER_ELECT_RETRY_PERIOD);
    if (option_given(p->flags, OPT_LEADER_ELECT_LEASE_DURATION) ||
        option_given(p->flags, OPT_LEADER_ELECT_RENEW_DEADLINE) ||
        option_given(p->flags, OPT_LEADER_ELECT_RETRY_PERIOD)) {
        election.is_sole = NULL;
    }
    election_run(task, &election, work, stop);
}

void control_run(struct program *p, const char *name, struct runner_config work,
                 const struct val *scheduler_file)
{
    struct err_ctx ec = {{0}};
    struct kubeconfig config;
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = name};
    options_require(kubeconfig_load(p->arena, option_text(p->flags, OPT_KUBECONFIG),
                                    option_text(p->flags, OPT_MASTER), &config, &ec),
                    &ec);
    options_require(kube_client_connect(&client, &config, &ec), &ec);
    const struct control_port_config port = {
        .name = name,
        .port = (int)option_number(p->flags, OPT_SECURE_PORT, 0, UINT16_MAX),
        .client = &client,
        .controllers = work.controllers,
        .scheduler_file = scheduler_file,
    };
    struct kube_listener *listener = control_port_open(p, &port);
    work.client = &client;
    work.metrics = p->metrics;
    const char *lease = option_text(p->flags, OPT_LEADER_ELECT_RESOURCE_NAME);
    control_lead(p, p->task, (struct election_config){.leases = {lease != NULL ? lease : name}},
                 &work, &p->stopping);
    control_port_close(listener);
    program_drain_tasks(p);
    kube_client_deinit(&client);
}
