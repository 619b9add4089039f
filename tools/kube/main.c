/* main.c - pintle-kube: choose a command by the first word, or by the program's own name. */
#include <stdio.h>

#include "api/kube/request/server.h"
#include "tools/kube/apiserver.h"
#include "tools/kube/controller_manager.h"
#include "tools/kube/dns.h"
#include "tools/kube/kubelet.h"
#include "tools/kube/node.h"
#include "tools/kube/proxy.h"
#include "tools/kube/scheduler.h"
#include "tools/kube/server.h"

static const struct kube_command *const commands[] = {
    &server_command,    &node_command,    &apiserver_command,     &controller_manager_command,
    &scheduler_command, &kubelet_command, &service_proxy_command, &dns_command,
};

static const struct kube_command *find_command(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(commands); i++) {
        if (str_eq(name, commands[i]->name)) {
            return commands[i];
        }
    }
    return NULL;
}

static void print_usage(FILE *out)
{
    (void)fputs("Usage:\n  pintle-kube COMMAND [flags]\n\nCommands:\n", out);
    for (size_t i = 0; i < ARRAY_LEN(commands); i++) {
        (void)fprintf(out, "  %-20s%s\n", commands[i]->name, commands[i]->summary);
    }
    (void)fputs("\nA link named kube-COMMAND or kubelet runs that command.\n"
                "\"pintle-kube COMMAND --help\" lists its flags.\n",
                out);
}

int main(int argc, char **argv)
{
    const char *self = argc > 0 ? basename(argv[0]) : "";
    const struct kube_command *command =
        str_starts(self, "kube-") ? find_command(self + strlen("kube-")) : NULL;
    command = str_eq(self, kubelet_command.name) ? &kubelet_command : command;
    command = str_eq(self, "coredns") ? &dns_command : command;
    if (command != NULL) {
        return program_run(command, argv + 1);
    }
    const char *word = argc > 1 ? argv[1] : "help";
    command = find_command(word);
    if (command != NULL) {
        return program_run(command, argv + 2);
    }
    if (str_in(word, STRINGS("version", "--version"))) {
        printf("Kubernetes %s\n", KUBE_BUILD_VERSION);
        return 0;
    }
    if (str_in(word, STRINGS("help", "--help", "-h"))) {
        print_usage(stdout);
        return 0;
    }
    (void)fprintf(stderr, "Error: unknown command \"%s\"\n\n", word);
    print_usage(stderr);
    return 1;
}
