/* dispatch.c - find the command, or print the version or the usage. */
#include "tools/pintle-kube/dispatch.h"

#include <stdio.h>

#include "api/kube/request/server.h"
#include "base/version.h"
#include "cluster/system/probe_process.h"
#include "tools/pintle-kube/pod_probes.h"

static const struct kube_command *find_command(const struct command_menu *menu, const char *name)
{
    for (const struct command_list *list = menu->lists; list->heading != NULL; list++) {
        for (const struct kube_command *const *c = list->commands; *c != NULL; c++) {
            if (str_eq(name, (*c)->name)) {
                return *c;
            }
        }
    }
    return NULL;
}

/* "" when the name is none of upstream's. */
static const char *command_of_link(const char *name)
{
    if (str_starts(name, "kube-")) {
        return name + strlen("kube-");
    }
    if (str_eq(name, "coredns")) {
        return "dns";
    }
    return str_eq(name, "kubelet") ? name : "";
}

static void print_usage(FILE *out, const struct command_menu *menu)
{
    (void)fprintf(out, "Usage:\n  %s COMMAND [flags]\n", menu->program);
    for (const struct command_list *list = menu->lists; list->heading != NULL; list++) {
        (void)fprintf(out, "\n%s:\n", list->heading);
        for (const struct kube_command *const *c = list->commands; *c != NULL; c++) {
            if ((*c)->summary != UNLISTED) {
                (void)fprintf(out, "  %-20s%s\n", (*c)->name, (*c)->summary);
            }
        }
    }
    (void)fprintf(out,
                  "\nA link named kube-COMMAND, kubelet or coredns runs that command.\n"
                  "\"%s help COMMAND\" explains a command.\n",
                  menu->program);
}

static int refuse(const struct command_menu *menu, const char *word, const char *next)
{
    struct arena *a = xarena_create(0);
    const char *advice = menu->guess != NULL ? menu->guess(a, word, next) : NULL;
    (void)fprintf(stderr, "Error: unknown command \"%s\"\n%s\n", word, str_or(advice, ""));
    if (advice == NULL) {
        print_usage(stderr, menu);
    }
    arena_destroy(&a);
    return 1;
}

/* `words` are those behind "help". */
static int help(const struct command_menu *menu, char **words)
{
    if (words[0] == NULL || words[0][0] == '-' || str_in(words[0], STRINGS("help", "version"))) {
        printf("%s", str_or(menu->introduction, ""));
        print_usage(stdout, menu);
        return 0;
    }
    const struct kube_command *command = find_command(menu, words[0]);
    if (command == NULL) {
        return refuse(menu, words[0], words[1]);
    }
    return program_run(menu->program, command, (char *[]){"--help", NULL});
}

static int run(const char *program, const struct kube_command *command, char **argv, int n_names)
{
    int status = program_run(program, command, argv + n_names);
    if (status == PROGRAM_AGAIN) {
        program_become((const char *const *)argv);
    }
    return status;
}

int dispatch_command(const struct command_menu *menu, int argc, char **argv)
{
    const struct kube_command *command =
        find_command(menu, command_of_link(argc > 0 ? basename(argv[0]) : ""));
    if (command != NULL) {
        return run(menu->program, command, argv, 1);
    }
    if (argc < 2) {
        return help(menu, argv + argc);
    }
    if (str_eq(argv[1], PROBE_PROCESS_COMMAND)) {
        return pod_probes_main(argv[2]);
    }
    command = find_command(menu, argv[1]);
    if (command != NULL) {
        return run(menu->program, command, argv, 2);
    }
    if (str_in(argv[1], STRINGS("version", "--version"))) {
        printf("Kubernetes %s\n", KUBE_BUILD_VERSION);
        version_print();
        return 0;
    }
    if (str_in(argv[1], STRINGS("help", "--help", "--help-all", "-h"))) {
        return help(menu, argv + 2);
    }
    return refuse(menu, argv[1], argv[2]);
}
