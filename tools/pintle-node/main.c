/* main.c - pintle-node: the commands of a worker, without the store and its libraries. */
#include "base/crash.h"
#include "base/version.h"
#include "tools/pintle-kube/dispatch.h"
#include "tools/pintle-kube/dns.h"
#include "tools/pintle-kube/kubelet.h"
#include "tools/pintle-kube/proxy.h"

static const struct kube_command *const commands[] = {&kubelet_command, &service_proxy_command,
                                                      &dns_command, NULL};
static const struct command_list lists[] = {{"Commands", commands}, {0}};
static const struct command_menu menu = {.program = "pintle-node", .lists = lists};

int main(int argc, char **argv)
{
    crash_install("pintle-node", pintle_version, pintle_commit);
    return dispatch_command(&menu, argc, argv);
}
