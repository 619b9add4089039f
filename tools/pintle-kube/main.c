/* main.c - pintle-kube: every command. */
#include "base/crash.h"
#include "base/pulse_page.h"
#include "base/version.h"
#include "cluster/runtime/act/runtime_repair.h"
#include "cluster/system/bundle.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/control_process.h"
#include "tools/pintle-kube/controller_manager.h"
#include "tools/pintle-kube/dispatch.h"
#include "tools/pintle-kube/dns.h"
#include "tools/pintle-kube/envtest_command.h"
#include "tools/pintle-kube/guesses.h"
#include "tools/pintle-kube/kubelet.h"
#include "tools/pintle-kube/node.h"
#include "tools/pintle-kube/pod_dns.h"
#include "tools/pintle-kube/proxy.h"
#include "tools/pintle-kube/sandbox.h"
#include "tools/pintle-kube/scheduler.h"
#include "tools/pintle-kube/server.h"

static const struct kube_command *const cluster[] = {
    &up_command,     &invite_command, &credentials_command, &revoke_command,   &status_command,
    &report_command, &backup_command, &restore_command,     &undelete_command, &rotate_command,
    &remove_command, &reset_command,  &sandbox_command,     &envtest_command,  NULL,
};
static const struct kube_command *const parts[] = {&server_command, &node_command, &runtime_command,
                                                   &pod_dns_command, NULL};
static const struct kube_command *const drop_ins[] = {&apiserver_command,
                                                      &controller_manager_command,
                                                      &scheduler_command,
                                                      &kubelet_command,
                                                      &service_proxy_command,
                                                      &dns_command,
                                                      NULL};

static const struct command_list lists[] = {
    {"Cluster commands", cluster},
    {"Lower-level commands", parts},
    {"Drop-in commands", drop_ins},
    {0},
};

static const struct command_menu menu = {
    .program = "pintle-kube",
    .introduction =
        "Kubernetes in one program.\n\n"
        "Examples:\n"
        "  sudo pintle-kube up                  create a cluster on this host\n"
        "  sudo pintle-kube invite              print the command that adds another host\n"
        "  sudo pintle-kube status              show the cluster, and each fault with its fix\n"
        "  pintle-kube sandbox -- bash          try a temporary control plane, without root\n\n",
    .lists = lists,
    .guess = guess_command,
};

int main(int argc, char **argv)
{
    crash_install("pintle-kube", pintle_version, pintle_commit);
    if (argc > 0 && str_eq(basename(argv[0]), ENVTEST_STORE_LINK)) {
        return envtest_store_main(argc, argv);
    }
    if (argc == 2 && str_eq(argv[1], RUNTIME_LAYER_COMMAND)) {
        return runtime_layer_main();
    }
    pulse_page_reset_own();
    bundle_enter();
    if (argc > 1 && str_eq(argv[1], control_process_command.name)) {
        return program_run(menu.program, &control_process_command, argv + 2);
    }
    return dispatch_command(&menu, argc, argv);
}
