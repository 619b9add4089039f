/* main.c - pintle-kube: every command. */
#include "tools/kube/apiserver.h"
#include "tools/kube/controller_manager.h"
#include "tools/kube/dispatch.h"
#include "tools/kube/dns.h"
#include "tools/kube/kubelet.h"
#include "tools/kube/node.h"
#include "tools/kube/proxy.h"
#include "tools/kube/scheduler.h"
#include "tools/kube/server.h"

static const struct kube_command *const commands[] = {
    &server_command,
    &node_command,
    &apiserver_command,
    &controller_manager_command,
    &scheduler_command,
    &kubelet_command,
    &service_proxy_command,
    &dns_command,
    NULL,
};

int main(int argc, char **argv)
{
    return dispatch_command("pintle-kube", commands, argc, argv);
}
