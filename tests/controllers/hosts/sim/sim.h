/* sim.h - five hosts, their operators, and all that can happen to them.
 *
 * What        Each decision is made by controllers/hosts. This folder has the rest as a model:
 *             disks, processes, the network, and a store that is taken to be correct.
 *
 *               run.c        time, accidents, and the three parts of a run
 *               store.c      members, majorities and writes
 *               host.c       a disk, its actions, and the supervisor
 *               server.c     the process `server`, and its routes
 *               node.c       the process `node`
 *               commands.c   what operators type
 *               advice.c     an operator who does what `status` says
 *               judge.c      the invariants
 * Time        A tick is a second. Whatever waits runs further ticks within its call, so others act
 *             between its steps.
 */
#ifndef TESTS_CONTROLLERS_HOSTS_SIM_SIM_H
#define TESTS_CONTROLLERS_HOSTS_SIM_SIM_H

#include "controllers/hosts/presence.h"
#include "controllers/hosts/supervise.h"
#include "tests/sim/random.h"

#define HOSTS 5u
#define NAMES 9u /* "a" and the following letters */
#define MEMBERS_MAX 16u
#define LOGS_MAX 128u
#define KEPT_MAX 8u /* backups, and tokens; then an old one is replaced */
#define WRITE_WORDS 8u
#define NO_KEYS "the directory has a store, but no keys"
#define OTHER_CLUSTER "the store is another cluster's"

#define EACH_HOST(host, s)                                                                         \
    for (struct sim_host *host = (s)->hosts; (host) < (s)->hosts + HOSTS; (host)++)

/* A set of acknowledged writes. Each has one bit. */
struct writes {
    uint64_t bits[WRITE_WORDS];
};

/* All that is stored under one name. */
struct named {
    const char *key, *details; /* of its holder; NULL: never written */
    int64_t revision;
    const char *node_uid; /* NULL: there is no Node */
    struct machine node_machine;
    bool has_role;
};

/* One state of a store. It never changes. */
struct data {
    const struct cluster_record *record; /* NULL: none yet */
    int64_t revision, record_revision;
    struct named names[NAMES];
    struct store_member members[MEMBERS_MAX];
    size_t n_members;
    struct writes writes;
};

/* One Raft cluster. A founding or a restore begins it. */
struct log {
    const struct data *head;
    struct sim_host *leader; /* NULL: none */
    uint64_t heard_ms[NAMES];
    const struct log *parent; /* whose data it has begun with, or NULL */

    /* For the judge. */
    const struct cluster_record *record; /* with which it has first served; NULL: it has not */
    struct writes acknowledged;
    bool is_named[NAMES]; /* by --gone, so that its copies do not count */
    bool is_overruled; /* by --force or the choice of a side, so that none of its writes counts */
    bool may_remove[NAMES];
};

struct store {
    struct log *log; /* NULL: there is no store */
    const char *member;
    const struct data *data; /* NULL: it has yet to arrive */
};

struct disk {
    struct host_identity identity;
    struct identity place;
    struct service_note served;
    const struct cluster_record *record, *node_copy;
    enum host_task task;
    struct store store;
    const char *authority, *key; /* NULL: none */
    const char *certified;       /* the name in the node's certificate, or NULL */
    const char *own_url;         /* in admin.kubeconfig, or NULL */
    bool has_keys, has_credentials, has_flags, runs_node, is_enabled;
};

struct child {
    struct child_facts facts;
    uint64_t run; /* differs for each start */
};

struct sim_host {
    const char *label, *machine_id, *address;
    bool is_on;
    uint64_t boot; /* differs for each start */
    unsigned side; /* of a partition */
    int64_t clock_ahead_s;
    struct disk disk;
    struct store unmounted; /* on a volume that is missing until the next start */
    bool is_unmounted;
    bool is_busy; /* with a command */

    bool is_active, supervises; /* the unit, and its process */
    bool is_stepping;
    uint64_t restart_ms, run;
    struct supervision supervision;
    struct presence presence;

    struct child server;
    const char *server_address, *server_error;
    const char *refusal;                   /* the last one of a server or a command */
    const struct cluster_record *settings; /* NULL: the API is not open */
    struct membership_memory memory;
    const struct data *reconciled; /* of the last pass that had nothing to do */
    bool is_passing;

    struct child node;
    const struct cluster_record *node_record;
    const char *node_url;
    uint64_t poll_ms;
    const struct log *acts_in; /* without a break, since acts_since_ms; NULL: nowhere */
    uint64_t acts_since_ms;

    /* Of the last `status` here. */
    uint64_t asked_ms;
    unsigned asked_gone, last_gone; /* names as bits: of all `--gone` then, and of the last */
    bool was_clean;
    unsigned n_moves; /* to an address at which a server has called it */
};

struct backup {
    struct store store;
    const struct cluster_record *record;
    const char *authority;
    bool runs_node;
};

struct token {
    bool for_server;
    const char *authority;
    const char *const *urls;
    unsigned write;
    int64_t revision;
};

/* What a command or a call has brought. */
struct parcel {
    const char *authority, *name;
    const struct backup *backup;
    struct store member; /* that the cluster has made for this host */
    bool runs_node, is_forced;
    struct membership_answer answer;
};

struct sim {
    uint64_t seed, now_ms, serial, digest;
    struct rng rng;
    struct arena *arena; /* of the whole run */
    bool traces, failed;
    size_t n_requests;
    unsigned depth; /* of ticks within ticks */

    struct sim_host hosts[HOSTS];
    struct log logs[LOGS_MAX];
    size_t n_logs;
    struct backup backups[KEPT_MAX];
    struct token tokens[KEPT_MAX];
    size_t n_backups, n_tokens; /* ever made */

    /* In a thousand. All are 0 outside the storm. */
    unsigned crash_rate, race_rate, command_rate, accident_rate;
    uint32_t commands_on, accidents_on; /* a bit for each kind */

    unsigned n_writes;
    struct writes forgiven; /* that an operator has asked to lose, or an accident has taken */
    uint64_t repaired_ms;   /* when the operator has last repaired the network */
    unsigned n_moves;       /* of hosts that the operator has given back an address */
    bool follows_advice;    /* so no command counts as the wish to lose a write */
};

/* --- run.c --- */

void sim_tick(struct sim *s);
void sim_wait(struct sim *s, unsigned seconds);
/* Sometimes others act before the caller's next step. */
void sim_race(struct sim *s);
/* After each action. Sometimes the power fails, or the process is killed: then false. */
bool sim_survives(struct sim *s, struct sim_host *h, struct child *process);
unsigned sim_below(struct sim *s, size_t n);
const char *sim_unique(struct sim *s, const char *kind);
int64_t sim_clock_s(const struct sim *s, const struct sim_host *h);
void sim_trace(struct sim *s, const struct sim_host *h, const char *fmt, ...) PRINTF_LIKE(3, 4);
/* A copy of `value` in the run's arena, by way of its JSON. */
void sim_keep(struct sim *s, const struct shape_member *shape, const void *value, void *out,
              size_t bytes);

/* --- store.c --- */

size_t name_index(const char *name);
const char *name_at(size_t index);
bool hosts_connect(const struct sim_host *x, const struct sim_host *y);
struct store store_found(struct sim *s, const struct store *from, const char *peer_url,
                         int64_t bump);
/* Elect leaders and replicate. Call it after any change of processes, links or members. */
void store_settle(struct sim *s);
bool store_has_leader(const struct sim_host *h);
/* Whether a running member could tell this host that its own member was removed. */
bool store_shows_removal(struct sim *s, const struct sim_host *h);
/* The next state, to be changed and committed. */
struct data *store_edit(struct sim *s, const struct log *log);
void store_commit(struct sim *s, struct log *log, struct data *data);
/* A client's write on a host with a leader. Returns its bit, or 0 when none is left. */
unsigned store_write(struct sim *s, struct sim_host *h);
/* Returns whether the store has accepted the change. */
bool store_change_member(struct sim *s, struct log *log, const struct membership_action *action);
bool writes_has(const struct writes *writes, unsigned write);

/* --- host.c --- */

const char *host_url(struct arena *a, const char *address, bool of_peer);
struct machine host_place(const struct sim_host *h);
struct disk disk_empty(struct sim *s);
struct host_state host_state_of(struct arena *a, const struct sim_host *h);
const char *host_key(struct sim *s, struct sim_host *h);
void host_power_on(struct sim *s, struct sim_host *h);
void host_power_off(struct sim *s, struct sim_host *h);
void host_replace_disk(struct sim *s, struct sim_host *h, struct disk disk);
void host_start_unit(struct sim *s, struct sim_host *h);
void host_stop_unit(struct sim *s, struct sim_host *h);
void child_end(struct sim *s, struct sim_host *h, struct child *child, int status);

enum plan_end { PLAN_DONE, PLAN_FAILED, PLAN_CUT_SHORT };
/* `failed` may be NULL. */
enum plan_end host_execute(struct sim *s, struct sim_host *h, struct arena *a,
                           const struct host_plan *plan, struct parcel *parcel, size_t *failed);
void host_tick(struct sim *s, struct sim_host *h, struct arena *a);

/* --- server.c --- */

struct call {
    struct sim_host *from;
    const char *url;
    const struct cluster_record *history; /* that it names, or NULL */
    const struct token *token;            /* or else: */
    bool as_node;                         /* also on a server */
    const char *key;                      /* of a join, in place of the host's own */
    const char *authority;                /* of an administrator, in place of the host's own */

    /* Results. */
    struct sim_host *server;
    struct caller caller;
    int code; /* of HTTP; 0: no answer */
    enum call_outcome outcome;
};

void server_start(struct sim *s, struct sim_host *h, struct store new_member);
/* Another host that runs as this one's member, or NULL. */
struct sim_host *server_running_twin(struct sim *s, const struct sim_host *h);
void server_tick(struct sim *s, struct sim_host *h, struct arena *a);
/* Whether the call gets past TLS, history and the check of a node's name, to a server with a leader. */
bool call_reaches_store(struct sim *s, struct arena *a, struct call *call);
struct server_probe call_status(struct sim *s, struct arena *a, struct call call);
/* These return NULL or false unless the answer is 200. */
const struct cluster_record *call_join(struct sim *s, struct arena *a, struct call *call,
                                       const char *name, bool as_server);
void call_members(struct sim *s, struct arena *a, struct call *call, struct parcel *parcel);
bool call_remove(struct sim *s, struct arena *a, struct call *call,
                 const struct remove_request *request, bool *gone);
bool call_check_in(struct sim *s, struct arena *a, struct call *call,
                   const struct check_in *request, struct check_in_answer *answer);

/* --- node.c --- */

void node_start(struct sim *s, struct sim_host *h);
void node_tick(struct sim *s, struct sim_host *h, struct arena *a);

/* --- commands.c. Each returns whether it has succeeded. --- */

enum removal { REMOVAL_DONE, REMOVAL_REFUSED, REMOVAL_UNKNOWN };
enum removal host_remove(struct sim *s, struct sim_host *h, struct arena *a, const char *name,
                         bool is_self);

/* `token` may be NULL, and `name` counts only on a host that has none. */
bool command_up(struct sim *s, struct sim_host *h, const struct token *token, const char *name);
/* NULL after a failure. */
const struct token *command_invite(struct sim *s, struct sim_host *h, bool for_server);
bool command_backup(struct sim *s, struct sim_host *h);
bool command_remove(struct sim *s, struct sim_host *h, const char *name);
bool command_reset(struct sim *s, struct sim_host *h, bool force);
/* Without a backup, from the host's store. */
bool command_restore(struct sim *s, struct sim_host *h, const struct backup *backup, bool force,
                     bool copy, const char *const *gone);
/* A NULL name stands for --all. */
bool command_delete_node(struct sim *s, struct sim_host *h, const char *name);
void command_at_random(struct sim *s);

/* --- advice.c --- */

/* Returns whether `status` has no fault left on any host. */
bool advice_follow(struct sim *s);

/* --- judge.c --- */

void sim_require(struct sim *s, bool holds, const struct sim_host *h, const char *claim);
void judge_record_change(struct sim *s, const struct sim_host *h,
                         const struct cluster_record *next);
void judge_server_opens(struct sim *s, struct sim_host *h, const struct cluster_record *record);
void judge_members(struct sim *s, struct log *log, const struct data *before);
void judge_node_acts(struct sim *s, struct sim_host *h, const struct log *log);
/* The host's store has just gone. `is_asked`: by an accident, or by the operator's command. */
void judge_store_gone(struct sim *s, const struct sim_host *h, const struct store *gone,
                      bool is_asked);
/* A restore on this host is about to take effect, as `record`. */
void judge_restore(struct sim *s, const struct sim_host *h, const struct cluster_record *record,
                   bool is_forced, const char *const *gone);
/* The storm is over. */
void judge_calm(struct sim *s);
void judge_end(struct sim *s);

#endif
