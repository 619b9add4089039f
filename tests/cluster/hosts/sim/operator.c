/* operator.c - what a person at a host's terminal can do. */
#include <unistd.h>

#include "cluster/host/act/call.h"
#include "tests/cluster/hosts/sim/sim.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/cluster/commands.h"

#define BACKUPS_MAX 32u
#define PATIENCE_MS 60000u /* then the operator interrupts a command */

static struct backup {
    struct slice content;
    const char *cluster;
} backups[BACKUPS_MAX];
static size_t n_backups;

struct outcome operator_run(struct sim_host *h, const char *fmt, ...)
{
    const char *line = NULL;
    STR_FORMAT_ARGUMENTS(line, sim.arena, fmt);
    if (!h->is_on) {
        return (struct outcome){.output = ""};
    }
    struct process *p =
        process_start(h, str_split(sim.arena, str_printf(sim.arena, "pintle-kube %s", line), ' '));
    const struct inode *output = p->files[STDOUT_FILENO].inode = inode_create(false);
    bool is_status = process_is(p, "status");
    sim.n_changes += !is_status && !str_in("--peer", p->words);
    judge_command(p);
    p->waiter = sim.task;
    if (!task_await_for(sim.task, &p->has_ended, PATIENCE_MS)) {
        process_terminate(p);
    }
    process_await(p, PATIENCE_MS / 20);
    if (p->status == 0 && str_in("--join", p->words)) {
        judge_joined(h);
    }
    const char *text = (const char *)output->content.data;
    if (text[0] != '\0' && (!is_status || str_starts(text, "Error"))) {
        sim_trace(h, "%d has printed: %s", p->pid,
                  str_or(strstr(text, "Error"), p->status == 0 ? "its success" : text));
    }
    return (struct outcome){p->status == 0, p->has_stopped_unit, text};
}

static void run_kubectl(struct program *p)
{
    struct arena *a = p->arena;
    struct kube_client client = {.headers = ""}; /* it names no history */
    options_check(cluster_connect(a, &p->host, &client));
    options_check(
        cluster_call(&client, p->task, a, STRINGS(cluster_own_url(a, &p->host)),
                     flag_by_name(p->flags, "method")->text, options_argument(p->flags),
                     kube_json_parse(a, slice_str(flag_by_name(p->flags, "body")->text), NULL))
            .error);
    kube_client_deinit(&client);
}

static const struct flag flags[] = {
    {"method", 0, FLAG_STRING, NULL, .text = ""}, {"body", 0, FLAG_STRING, NULL, .text = ""}, {0}};
static const struct option_group options = {.flags = flags};
static const struct option_group *const groups[] = {&options, &datadir_options, NULL};
const struct kube_command sim_kubectl_command = {
    .name = "kubectl", .argument = "PATH", .options = groups, .run = run_kubectl, .brief = true};

bool operator_call(struct sim_host *h, const char *method, const char *path, const char *body)
{
    return h->api != NULL &&
           operator_run(h, "kubectl --method=%s %s --body=%s", method, path, body).succeeded;
}

struct outcome operator_join(struct sim_host *h, struct sim_host *server, bool as_server,
                             const char *more)
{
    const struct outcome invited = operator_run(server, "invite%s", as_server ? " --server" : "");
    if (!invited.succeeded) {
        return invited;
    }
    const char *token = str_split(sim.arena, strstr(invited.output, "--join "), ' ')[1];
    return operator_run(h, "up --join %s%s", token, more);
}

bool operator_back_up(struct sim_host *h)
{
    const struct cluster_record *record = disk_state(sim.arena, h).record;
    if (record == NULL || !operator_run(h, "backup /root/new").succeeded ||
        n_backups == BACKUPS_MAX) {
        return false;
    }
    backups[n_backups] = (struct backup){disk_read(h, "/root/new"), record->id};
    n_backups += backups[n_backups].content.len > 0; /* the disk may just have been lost */
    return true;
}

bool operator_fetch_backup(struct sim_host *h, const char *cluster)
{
    for (size_t i = cluster != NULL ? n_backups : 1 + sim_below(n_backups); i-- > 0;) {
        if (cluster == NULL || str_eq(backups[i].cluster, cluster)) {
            disk_write(h, BACKUP_FILE, backups[i].content);
            return true;
        }
    }
    return false;
}

void operator_mount(struct sim_host *h, bool is_mounted)
{
    struct inode *volume = disk_find(h, is_mounted ? UNMOUNTED : DATA "/store");
    sim_trace(h, "%s its volume", is_mounted ? "has" : "lacks");
    disk_put(h, UNMOUNTED, is_mounted ? NULL : volume);
    disk_put(h, DATA "/store", is_mounted ? volume : inode_create(true));
    disk_put(h, "/etc/fstab", NULL);
    if (!is_mounted) {
        disk_write(h, "/etc/fstab", slice_str(UNMOUNTED " " DATA "/store ext4 defaults 0 0\n"));
    }
    judge_accident(h);
}
