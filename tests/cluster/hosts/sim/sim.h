/* sim.h - five machines that run the real commands of pintle-kube, in one thread and from one seed.
 *
 * What        The linker sends each call of a function that SIMULATE defines to that definition.
 *             Everything else is the product's own code. A seed runs in a process of its own, in
 *             which a real system call is a failure. See tests/cluster/hosts/README.md,
 *             "How the system is replaced".
 * Callers     this folder.
 * Invariants  Time passes only while all tasks wait. Memory of a killed process is not freed.
 */
#ifndef TESTS_CLUSTER_HOSTS_SIM_SIM_H
#define TESTS_CLUSTER_HOSTS_SIM_SIM_H

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/fetch/fetch.h"
#include "api/kube/object/json.h"
#include "base/mem.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/state.h"
#include "tests/sim/random.h"

/* The compiler checks the definition against the product's declaration. tests/kube.cmake collects
 * the names, so each stands on the macro's first line. */
#define SIMULATE(name, result, ...)                                                                \
    __typeof__(name) __wrap_##name, __real_##name;                                                 \
    result __wrap_##name(__VA_ARGS__)
#define REAL(name) __real_##name

#define HOSTS 5u
#define FILES_MAX 32 /* open ones of a process */
#define MEMBERS_MAX 12u
#define WRITES_MAX 64u      /* of users; sets of them are bits */
#define WRITE_NAME "write-" /* of a Secret, before its number */
#define DATA DATADIR_DEFAULT
#define VOLUMES "/var/lib/pintle-volumes" /* each is named after its node */
#define EACH_HOST(h) for (struct sim_host *h = sim.hosts; (h) < sim.hosts + HOSTS; (h)++)

/* A file or a folder. Contents never change in place, and end with a NUL that is not counted. */
struct inode {
    bool is_folder;
    struct dict entries;
    struct slice content, synced;
    int64_t changed_s;
    const struct process *locker; /* by fcntl */
    int n_flocks;                 /* -1: one that excludes others */
};

struct open_file {
    struct inode *inode; /* NULL: the descriptor is free */
    size_t offset;
    int flock;
};

struct process {
    struct process *next, *parent;
    struct sim_host *host;
    pid_t pid;
    const char *const *words;
    struct open_file files[FILES_MAX];
    struct dict variables;
    bool ends_with_parent, has_ended, has_stopped_unit;
    int status;           /* as waitpid gives it */
    struct task *waiter;  /* for its end */
    struct task *blocker; /* it is in a system call, so no other task of the process runs */
    uint64_t blocked_until_ms;
    void (*terminate)(void *arg); /* at SIGTERM; NULL: that ends it */
    void *terminate_arg;
    unsigned effects_left;     /* until it crashes; 0: it does not */
    bool cuts_power;           /* then */
    const struct log *acts_in; /* of a node */
};

struct unit {
    bool is_enabled, is_wanted, is_ready, is_stopping;
    struct process *main;
    uint64_t restart_ms;
};

struct sim_host {
    const char *label; /* its host name */
    const char *address;
    unsigned side; /* of a partition */
    bool is_on;
    int64_t clock_ahead_s;
    struct inode *root;
    struct renaming *journal; /* changes of names that a power cut may undo, the newest first */
    struct unit unit;
    struct member *member;  /* NULL: no store runs */
    struct kube_serve *api; /* NULL: the port is closed */
    struct process *node;
    bool runs_pods;
    bool reset_is_forced; /* the last one */
};

struct sim {
    uint64_t seed, now_ms, digest;
    struct rng rng;
    struct arena *arena;
    bool traces;
    struct sim_host hosts[HOSTS];
    struct process *processes; /* the newest first */
    struct process *process;   /* that runs */
    struct task *task;
    size_t n_effects, n_changes; /* the second counts what makes a report of `status` stale */
    unsigned crash_rate, stall_rate,
        loss_rate;         /* in a thousand: of commands, effects and answers */
    bool receiver_is_down; /* of the audit webhook */
    bool follows_advice;
    bool trusts_advice; /* it has not said that any data would be dropped */
};

/* The functions that are simulated have no argument that could lead to it. */
extern struct sim sim;

/* --- run.c --- */

unsigned sim_below(size_t n);
void sim_trace(const struct sim_host *h, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* A claim that does not hold ends the seed. */
void sim_require(bool holds, const struct sim_host *h, const char *fmt, ...) PRINTF_LIKE(3, 4);

/* --- tasks.c --- */

_Noreturn void tasks_run(void);
void tasks_start(struct process *p, void (*run)(struct task *task, void *arg), void *arg);
void tasks_end(const struct process *p);
/* It does not return if the running task has been ended. */
void tasks_leave_if_ended(void);
void sim_sleep(uint64_t ms);
/* The same for all tasks of the running process. */
void sim_block(uint64_t ms);

/* --- processes.c --- */

void processes_init(void);
struct process *process_start(struct sim_host *h, const char *const *words);
/* The caller goes on, even if it belongs to `p`. */
void process_end(struct process *p, int status);
void process_terminate(struct process *p);
void process_await(struct process *p, uint64_t timeout_ms);
bool process_is(const struct process *p, const char *command);
/* Before each change of a file or of the store, and each call: the process may stall or crash. */
void sim_effect(void);
void host_power_off(struct sim_host *h);
void host_power_on(struct sim_host *h);

/* --- systemd.c --- */

bool unit_control(struct sim_host *h, const char *const *words);
void unit_tick(struct sim_host *h);

/* --- disk.c --- */

struct inode *inode_create(bool is_folder);
struct inode *inode_copy(const struct inode *inode);
struct inode *disk_find(const struct sim_host *h, const char *path);
/* The folder of `path`, and its last name. */
struct inode *disk_folder_of(const struct sim_host *h, const char *path, struct slice *name);
/* NULL removes the name. With `is_joined`, it lasts exactly if the change before it does. */
void disk_link(struct sim_host *h, const char *path, struct inode *inode, bool is_joined);
void disk_lose_unsynced(struct sim_host *h);
/* These act from outside, durably, and make missing folders. */
void disk_put(struct sim_host *h, const char *path, struct inode *inode);
void disk_write(struct sim_host *h, const char *path, struct slice content);
struct slice disk_read(const struct sim_host *h, const char *path);
struct host_state disk_state(struct arena *a, struct sim_host *h);

/* --- files.c, machine.c --- */

void files_close_all(struct process *p, int first);
int64_t host_clock_s(const struct sim_host *h);

/* --- x509.c --- */

struct sim_certificate {
    const struct sim_key *key, *signer;
    const char *name;
    const char *const *groups;
    int64_t from_s, until_s;
};

const struct sim_certificate *certificate_of(struct slice pem);
bool certificate_has_key(struct slice pem, struct slice key);
bool certificate_is_trusted(struct slice chain, struct slice authorities, int64_t now_s);

/* --- raft.c, store.c --- */

struct sim_member {
    uint64_t id;
    const char *name, *url;
    bool is_learner;
};

struct row {
    const char *key, *value;
    const char *sealed_by; /* the configuration that has encrypted it, or NULL */
    int64_t revision;
    uint64_t written_ms;
};

/* The content of a store after one entry. It does not change once it is committed. */
struct data {
    struct log *log;
    int64_t index, revision;
    int64_t key_revision; /* the last one that has changed a key, and so no bump */
    struct sim_member members[MEMBERS_MAX];
    size_t n_members;
    const struct row **rows; /* sorted */
    size_t n_rows;
    uint64_t writes;
    uint64_t revoked; /* the subjects of access.c */
};

/* All stores that one founding or restore has led to. */
struct log {
    struct log *next;
    const struct data *head;
    struct sim_host *leader;
    uint64_t leaderless_ms; /* since when */
    /* For the judge. */
    const struct cluster_record *record; /* with which it has first served */
    uint64_t acknowledged;
    bool is_overruled;
    const struct log *parent; /* of the data that it was founded from */
    struct dict given_up;     /* names of hosts */
};

/* What a member has in its files, and a snapshot in its first bytes. */
struct image {
    const struct data *data;
    uint64_t member;
};

struct member {
    struct sim_host *host;
    struct process *process;
    struct image image;
    const char *address;          /* at which it listens */
    const char *const *hints;     /* further addresses at which it looks for members */
    struct member *linked[HOSTS]; /* those with which a handshake has succeeded */
};

#define IMAGE_FILE "/member/wal/log" /* in the folder of a store */

struct image image_at(const struct sim_host *h, const char *path);
const struct data *raft_found(const struct data *from, struct sim_member self, uint64_t bump);
const struct sim_member *data_member(const struct data *data, uint64_t id);
const struct row *data_get(const struct data *data, const char *key);
/* A row without a value deletes its key. */
void data_put(struct data *data, struct row row);
bool raft_has_leader(const struct sim_host *h);
bool raft_shows_removal(const struct sim_host *h);
bool raft_await_leader(uint64_t timeout_ms);
struct data *raft_edit(const struct sim_host *h);
void raft_commit(struct data *data);
void raft_settle(void);
struct log *raft_logs(void);
#define EACH_LOG(one) for (struct log *one = raft_logs(); (one) != NULL; (one) = (one)->next)

/* --- network.c, api.c --- */

bool hosts_connect(const struct sim_host *x, const struct sim_host *y);
struct sim_host *host_at(const char *url);
/* Whether the server could give each of these writes to a user. */
uint64_t api_readable_writes(const struct sim_host *h);
bool api_is_broken(const struct sim_host *h); /* by its settings */

/* --- node.c --- */

extern const struct kube_command sim_node_command;

/* --- operator.c, storm.c, advice.c --- */

struct outcome {
    bool succeeded, has_stopped_unit;
    const char *output;
};

/* Run the words behind "pintle-kube", and wait for the end. */
struct outcome operator_run(struct sim_host *h, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* As the administrator, to this host's own server. */
bool operator_call(struct sim_host *h, const char *method, const char *path, const char *body);
struct outcome operator_join(struct sim_host *h, struct sim_host *server, bool as_server,
                             const char *flags);
bool operator_back_up(struct sim_host *h);
/* Copy a backup to BACKUP_FILE: the newest of the cluster with this id, or with NULL any. */
bool operator_fetch_backup(struct sim_host *h, const char *cluster);
void operator_mount(struct sim_host *h, bool is_mounted);
extern const struct kube_command sim_kubectl_command;
#define BACKUP_FILE "/root/backup"
#define UNMOUNTED "/dev/volume" /* has the store's folder while that is not mounted */

void storm_set_up(void);
void storm_run(void);
void advice_follow(void);

/* --- access.c --- */

void access_set_up(void);
void access_revoke(struct task *task, void *arg);
const char *access_any_choice(void); /* a flag of `restore`, or "" */
void access_note_commit(const struct data *before, struct data *data);
/* The host knows what `data` has revoked. With NULL it has forgotten everything. */
void access_learn(const struct sim_host *h, const struct data *data);
/* A task of a server, whose struct kube_serve is `arg`. */
void access_watch(struct task *task, void *arg);

/* --- judge.c --- */

/* After the running process has changed a name on its disk. */
void judge_file(const char *path);
/* After the world has changed a disk. */
void judge_accident(struct sim_host *h);
/* Unlike an accident, it excuses no lost write. */
void judge_power_cut(struct sim_host *h);
void judge_joined(const struct sim_host *h);
void judge_command(const struct process *p);
void judge_server_opens(struct sim_host *h, const struct cluster_record *record);
void judge_commit(const struct data *before, const struct data *data);
void judge_node_acts(struct sim_host *h, const char *name, struct log *log);
void judge_allow_removal(const char *name);
const struct host_state *judge_state(const struct sim_host *h);
/* NULL, or a claim about a sound cluster that does not hold for this host now. */
const char *judge_flaw(struct sim_host *h);
void judge_end(void);

#endif
