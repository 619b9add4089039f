/* host_ports.c - turns a listing of iptables into the script that undoes it. */
#include "controllers/kubelet/network/host_ports.h"

#include "api/task/child.h"
#include "base/text.h"

#define PREFIX "CNI-HOSTPORT-"
#define TIMEOUT_MS 30000u

static void remove_by(struct task *task, struct arena *a, const char *program)
{
    struct err_ctx ec = {{0}};
    struct bytes output = {0};
    const struct task_program list = {.words = STRINGS(program, "-w", "-t", "nat", "-S"),
                                      .output = &output,
                                      .timeout_ms = TIMEOUT_MS};
    enum err e = task_ask_program(task, &list, &ec);
    const char *listing = str_take_bytes(a, &output);
    if (e != OK || strstr(listing, "-N " PREFIX) == NULL ||
        strstr(listing, "-A " PREFIX "DNAT ") != NULL) {
        return;
    }
    const char *rules = "";
    const char *chains = "";
    for (const char **line = str_split(a, listing, '\n'); *line != NULL; line++) {
        if (str_starts(*line, "-N " PREFIX)) {
            rules = str_printf(a, "%s-F%s\n", rules, *line + strlen("-N"));
            chains = str_printf(a, "%s-X%s\n", chains, *line + strlen("-N"));
        } else if (str_starts(*line, "-A ") && strstr(*line, "-j " PREFIX) != NULL) {
            rules = str_printf(a, "%s-D%s\n", rules, *line + strlen("-A"));
        }
    }
    const char *script = str_printf(a, "*nat\n%s%sCOMMIT\n", rules, chains);
    (void)!task_run_program(task, STRINGS(str_printf(a, "%s-restore", program), "-w", "--noflush"),
                            slice_str(script), TIMEOUT_MS, &ec); /* empty chains do no harm */
}

void host_ports_remove_chains(struct task *task, struct arena *a)
{
    remove_by(task, a, "iptables");
    remove_by(task, a, "ip6tables");
}
