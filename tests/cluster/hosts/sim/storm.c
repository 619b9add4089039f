/* storm.c - a cluster is set up as in the guide. Then commands and accidents come at random. */
#include "api/kube/object/built_ins.h"
#include "base/string_list.h"
#include "cluster/members/membership.h"
#include "cluster/settings/encryption.h"
#include "tests/cluster/hosts/sim/sim.h"

#define MANUAL "the manual's path works"

static unsigned n_writes, n_addresses, n_busy;
static bool is_busy[HOSTS]; /* with a command */

/* The storm has random numbers of its own, so that most changes of the product leave a seed its events. */
static struct rng rng;

static unsigned draw(size_t n)
{
    return (unsigned)rng_below(&rng, n);
}

static struct sim_host *any_host(void)
{
    return &sim.hosts[draw(HOSTS)];
}

static const char *one_of(const char *const *words)
{
    return words[draw(string_list_count(words))];
}

static struct sim_host *any_server(void)
{
    struct sim_host *servers[HOSTS] = {sim.hosts};
    size_t n = 0;
    EACH_HOST (h) {
        if (h->api != NULL) {
            servers[n++] = h;
        }
    }
    return servers[draw(MAX(n, 1))];
}

/* --- accidents --- */

static void move(struct sim_host *h)
{
    h->address = str_printf(sim.arena, "192.0.2.%u", ++n_addresses);
    sim_trace(h, "gets the address %s", h->address);
}

static void move_all(struct sim_host *first)
{
    EACH_HOST (h) {
        move(h);
    }
}

static void name_machine(struct sim_host *h)
{
    disk_write(h, "/etc/machine-id",
               slice_str(str_printf(sim.arena, "%032" PRIx64, rng_next(&sim.rng))));
}

static void install(struct sim_host *h)
{
    h->root = inode_create(true);
    h->unit.is_enabled = false;
    STRINGS_EACH (folder, STRINGS("/tmp", "/root", "/var/lib", "/run/systemd/system")) {
        disk_put(h, *folder, inode_create(true));
    }
    disk_write(h, "/etc/audit", slice_str("{}"));
    name_machine(h);
    judge_accident(h);
    host_power_on(h);
}

static void lose_disk(struct sim_host *h)
{
    host_power_off(h);
    install(h);
}

static void lose_store(struct sim_host *h)
{
    host_power_off(h);
    disk_put(h, DATA "/store", NULL);
    judge_accident(h);
}

/* The volume with the store is missing at one boot, and back at the next. */
static void toggle_volume(struct sim_host *h)
{
    if (h->member != NULL || disk_find(h, UNMOUNTED) != NULL) {
        host_power_off(h);
        operator_mount(h, disk_find(h, UNMOUNTED) != NULL);
        host_power_on(h);
    }
}

/* An image of a worker may keep its machine id. */
static void become_clone(struct sim_host *h)
{
    const struct sim_host *original = any_host();
    EACH_HOST (other) {
        if (host_phase_of(judge_state(other)) == PHASE_WORKER) {
            original = other;
        }
    }
    if (original == h || disk_find(original, UNMOUNTED) != NULL ||
        disk_find(original, DATA "/" DATADIR_IDENTITY) == NULL ||
        disk_find(h, DATA "/authority") != NULL) {
        return;
    }
    host_power_off(h);
    h->root = inode_copy(original->root);
    h->unit.is_enabled = original->unit.is_enabled;
    bool keeps_id = disk_find(h, DATA "/authority") == NULL && draw(2) == 0;
    sim_trace(h, "is a clone of %s, with %s machine id", original->label,
              keeps_id ? "its" : "a new");
    if (!keeps_id) {
        name_machine(h);
    }
    judge_accident(h);
    host_power_on(h);
}

static void cut_off(struct sim_host *h)
{
    h->side = 1 + (draw(4) == 0);
}

static void set_clock(struct sim_host *h)
{
    static const int64_t offsets_s[] = {90, -90, 32400, -32400, 40000000, -40000000};
    h->clock_ahead_s = offsets_s[draw(ARRAY_LEN(offsets_s))];
    sim_trace(h, "has its clock %" PRId64 " s ahead", h->clock_ahead_s);
}

static void doom_processes(struct sim_host *h)
{
    for (struct process *p = sim.processes; p != NULL; p = p->next) {
        if (p->host == h && !p->has_ended) {
            p->effects_left = 1 + draw(40);
            p->cuts_power = draw(2) == 0;
        }
    }
}

static void stop_receiver(struct sim_host *h)
{
    sim.receiver_is_down = true;
}

/* --- commands --- */

static void write_secret(struct sim_host *h)
{
    if (n_writes < WRITES_MAX) {
        operator_call(
            h, "POST", "/api/v1/namespaces/default/secrets",
            str_printf(sim.arena, "{\"metadata\":{\"name\":\"" WRITE_NAME "%u\"}}", n_writes++));
    }
}

static void run_up(struct sim_host *h)
{
    operator_run(h, "up%s", one_of(STRINGS("", "", " --v=1", " --tls-san=192.0.2.250")));
}

static void change_role(struct sim_host *h)
{
    bool runs_node = draw(3) == 0;
    bool succeeded = operator_run(h, "up --node=%s", runs_node ? "true" : "false").succeeded;
    sim_require(!succeeded || runs_node || !h->runs_pods, h, "a host without a node runs no pods");
}

static void join(struct sim_host *h)
{
    const char *name = draw(4) == 0 ? str_printf(sim.arena, " --name=%s", any_host()->label) : "";
    struct sim_host *server = any_server();
    operator_join(h, server, draw(3) != 0, name);
}

static void back_up(struct sim_host *h)
{
    operator_back_up(h);
}

static void remove_host(struct sim_host *h)
{
    operator_run(h, "remove %s", any_host()->label);
}

static void reset(struct sim_host *h)
{
    bool succeeded =
        operator_run(h, "reset%s", one_of(STRINGS("", "", " --force", " --keep-data"))).succeeded;
    sim_require(!succeeded || !h->runs_pods || sim.crash_rate > 0, h,
                "a host without a node runs no pods");
}

static const char *any_consent(const struct sim_host *h)
{
    const char *const *names = NULL;
    EACH_HOST (other) {
        if (other != h && draw(4) != 0) {
            names = string_list_with(sim.arena, names, other->label);
        }
    }
    return one_of(STRINGS(
        "", " --force",
        names != NULL ? str_printf(sim.arena, " --gone %s", str_join(sim.arena, names, ",")) : ""));
}

static void restore_store(struct sim_host *h)
{
    operator_run(h, "restore%s", any_consent(h));
}

static void restore_file(struct sim_host *h)
{
    operator_fetch_backup(h, NULL);
    operator_run(h, "restore " BACKUP_FILE "%s%s", draw(8) == 0 ? " --copy" : any_consent(h),
                 access_any_choice());
}

static void restore_apart(struct sim_host *h)
{
    cut_off(h);
    sim_sleep(1000);
    (draw(2) == 0 ? restore_file : restore_store)(h);
}

/* One file on two servers that do not see each other. */
static void restore_twice(struct sim_host *first)
{
    struct sim_host *const both[] = {first, any_server()};
    if (is_busy[both[1] - sim.hosts]) {
        return;
    }
    is_busy[both[1] - sim.hosts] = true;
    for (unsigned i = 0; i < ARRAY_LEN(both); i++) {
        both[i]->side = 1 + i;
        operator_fetch_backup(both[i], NULL);
        operator_run(both[i], "restore " BACKUP_FILE);
        if (draw(2) == 0) {
            write_secret(both[i]);
        }
    }
    is_busy[both[1] - sim.hosts] = false;
}

static void restore_damaged(struct sim_host *h)
{
    operator_fetch_backup(h, NULL);
    ((uint8_t *)(uintptr_t)disk_read(h, BACKUP_FILE).data)[sizeof(struct image)] ^= 1;
    const struct outcome outcome = operator_run(h, "restore " BACKUP_FILE " --force");
    sim_require(!outcome.succeeded && !outcome.has_stopped_unit, h,
                "a damaged backup stops nothing");
}

static void rotate(struct sim_host *h)
{
    operator_run(h, "rotate --wait=false --grace=1s%s",
                 one_of(STRINGS("", " --only=ca", " --only=encryption-key")));
}

static void change_settings(struct sim_host *h)
{
    uint64_t key[ENCRYPTION_KEY_BYTES / 8] = {rng_next(&sim.rng)};
    disk_write(h, "/etc/keys",
               slice_str(encryption_own_config(sim.arena, "given", slice_of(key, sizeof(key)))));
    operator_run(h, "up %s",
                 one_of(STRINGS("--anonymous-auth=false", "--unset=anonymous-auth",
                                "--encryption-provider-config=/etc/keys",
                                "--unset=encryption-provider-config")));
}

static void break_api(struct sim_host *h)
{
    operator_run(
        h, "up %s",
        one_of(STRINGS("--etcd-prefix=/other", "--authorization-mode=RBAC",
                       "--audit-policy-file=/etc/audit --audit-webhook-config-file=/etc/audit "
                       "--audit-webhook-mode=blocking-strict")));
    if (draw(2) == 0) {
        stop_receiver(h);
    }
}

static void delete_node(struct sim_host *h)
{
    const char *name = any_host()->label;
    judge_allow_removal(name);
    operator_call(h, "DELETE", str_printf(sim.arena, "/api/v1/nodes/%s", name), "");
}

/* `kubectl delete node --all`, in one instant. Only the Node of a single server asks for its removal. */
static void delete_nodes(struct sim_host *h)
{
    if (h->api == NULL || !raft_has_leader(h) ||
        data_get(h->member->image.data, RECORD_KEY) == NULL) {
        return;
    }
    struct data *data = raft_edit(h);
    const struct cluster_record *record =
        record_parse(sim.arena, slice_str(data_get(data, RECORD_KEY)->value));
    size_t n_known = 0;
    for (size_t i = 0; i < record->n_servers; i++) {
        n_known += record->servers[i].node_uid[0] != '\0' && !record->servers[i].leaving;
    }
    EACH_HOST (other) {
        data_put(data,
                 (struct row){.key = str_printf(sim.arena, "/registry/minions/%s", other->label)});
        if (n_known < 3 || n_busy > 1) {
            judge_allow_removal(other->label);
        }
    }
    raft_commit(data);
    if (draw(2) == 0) { /* that server cannot register again in time */
        struct sim_host *late = any_server();
        host_power_off(late);
        sim_sleep(2 * MEMBERSHIP_NODE_WAIT_MS);
    }
}

enum place { ACCIDENT, ON_ANY_HOST, ON_A_SERVER };

#define EVENT(run, place)                                                                          \
    {                                                                                              \
#run, run, place                                                                           \
    }
static const struct event {
    const char *name;
    void (*run)(struct sim_host *h);
    enum place place;
} events[] = {
    EVENT(host_power_off, ACCIDENT),
    EVENT(host_power_off, ACCIDENT),
    EVENT(cut_off, ACCIDENT),
    EVENT(cut_off, ACCIDENT),
    EVENT(move, ACCIDENT),
    EVENT(move_all, ACCIDENT),
    EVENT(lose_disk, ACCIDENT),
    EVENT(lose_store, ACCIDENT),
    EVENT(toggle_volume, ACCIDENT),
    EVENT(become_clone, ACCIDENT),
    EVENT(set_clock, ACCIDENT),
    EVENT(doom_processes, ACCIDENT),
    EVENT(run_up, ON_ANY_HOST),
    EVENT(change_role, ON_A_SERVER),
    EVENT(join, ON_ANY_HOST),
    EVENT(join, ON_ANY_HOST),
    EVENT(back_up, ON_A_SERVER),
    EVENT(remove_host, ON_A_SERVER),
    EVENT(reset, ON_ANY_HOST),
    EVENT(restore_store, ON_A_SERVER),
    EVENT(restore_file, ON_ANY_HOST),
    EVENT(restore_apart, ON_A_SERVER),
    EVENT(restore_damaged, ON_A_SERVER),
    EVENT(restore_twice, ON_A_SERVER),
    EVENT(rotate, ON_A_SERVER),
    EVENT(change_settings, ON_A_SERVER),
    EVENT(break_api, ON_A_SERVER),
    EVENT(delete_node, ON_A_SERVER),
    EVENT(delete_nodes, ON_A_SERVER),
};

/* Commands on different hosts run side by side. */
static void run_event(struct task *task, void *arg)
{

    const struct event *event = arg;
    struct sim_host *h = event->place == ON_A_SERVER ? any_server() : any_host();
    if (event->place == ACCIDENT) {
        sim_trace(h, "EVENT %s", event->name);
        event->run(h);
    } else if (!is_busy[h - sim.hosts] && (event->place == ON_ANY_HOST || h->api != NULL)) {
        sim_trace(h, "EVENT %s", event->name);
        is_busy[h - sim.hosts] = true;
        event->run(h);
        is_busy[h - sim.hosts] = false;
    }
    n_busy--;
}

static void run_write(struct task *task, void *arg)
{
    write_secret(any_server());
}

static void add_volume(struct sim_host *h)
{
    const char *path = str_printf(sim.arena, VOLUMES "/%s", h->label);

    const char *volume = str_printf(
        sim.arena,
        "{\"metadata\":{\"name\":\"%s\",\"uid\":\"volume-%s\",\"labels\":{\"" LOCAL_NODE_LABEL
        "\":\"%s\"}},"
        "\"spec\":{\"local\":{\"path\":\"%s\"},\"claimRef\":{\"name\":\"db\"}},\"status\":{"
        "\"phase\":\"Bound\"}}",
        h->label, h->label, h->label, path);
    sim_require(operator_call(sim.hosts, "POST", "/api/v1/persistentvolumes", volume), h, MANUAL);
}

void storm_set_up(void)
{
    static const unsigned n_servers[] = {1, 1, 2, 2, 3, 3, 3, 3, 3, 4};
    rng.state = ~sim.seed;
    unsigned servers = n_servers[draw(ARRAY_LEN(n_servers))];
    unsigned hosts = servers + draw(2);
    EACH_HOST (h) {
        move(h);
        install(h);
        disk_put(h, str_printf(sim.arena, VOLUMES "/%s", h->label), inode_create(true));
    }
    sim_require(operator_run(sim.hosts, "up").succeeded, sim.hosts, MANUAL);
    for (unsigned i = 1; i < hosts; i++) {
        sim_require(operator_join(&sim.hosts[i], sim.hosts, i < servers, "").succeeded,
                    &sim.hosts[i], MANUAL);
    }
    struct sim_host *h = &sim.hosts[draw(hosts)];
    add_volume(h);
    if (draw(10) == 0) {
        const struct outcome again = operator_run(h, "up");
        sim_require(again.succeeded && !again.has_stopped_unit, h, "a repeated `up` does nothing");
    }
    access_set_up();
    sim_sleep(2000);
    write_secret(sim.hosts);
    sim_require(operator_back_up(sim.hosts), sim.hosts, MANUAL);
}

/* Each seed has only a few kinds of trouble, so that the others do not hide them. Its number names the first. */
void storm_run(void)
{
    static const unsigned rates[] = {0, 0, 10, 40};
    const struct event *chosen[4] = {&events[sim.seed % ARRAY_LEN(events)]};
    size_t next = 0;
    for (size_t i = 1; i < ARRAY_LEN(chosen); i++) {
        chosen[i] = &events[draw(ARRAY_LEN(events))];
    }
    sim.crash_rate = 15 * rates[draw(ARRAY_LEN(rates))];
    sim.stall_rate = rates[draw(ARRAY_LEN(rates))] / 2;
    sim.loss_rate = rates[draw(ARRAY_LEN(rates))];
    for (unsigned i = 0; i < 3; i++) {
        access_revoke(sim.task, NULL);
    }
    for (unsigned n = 2 + draw(5); n > 0 || n_busy > 0; n -= n > 0) {
        if (n > 0) {
            n_busy++;
            tasks_start(sim.process, run_event, (void *)(uintptr_t)chosen[next]);
            next = draw(ARRAY_LEN(chosen));
        }
        sim_sleep(draw(8000));
        tasks_start(sim.process, run_write, NULL);
        tasks_start(sim.process, access_revoke, NULL);
        struct sim_host *h = any_host();
        if (!h->is_on) {
            host_power_on(h);
        } else if (h->side != 0) {
            sim_trace(h, "is connected again");
            h->side = 0;
        }
    }
    sim.crash_rate = sim.stall_rate = sim.loss_rate = 0;
}
