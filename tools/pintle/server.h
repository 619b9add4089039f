/* server.h - the running process: what it owns, and its way up and down.
 *
 * What        Loops, member, services and transport of one server, shared by the files that bring it up (serve.c) and take it down
 *             (stop.c).
 * Callers     tools/pintle/run.c.
 * Thread      main, which runs the first I/O loop. Callbacks of other threads post to that loop.
 */
#ifndef TOOLS_PINTLE_SERVER_H
#define TOOLS_PINTLE_SERVER_H

#include <pthread.h>
#include <uv.h>

#include "api/etcd/server.h"
#include "api/peer/transport.h"
#include "tools/pintle/bootstrap.h"
#include "tools/pintle/config.h"
#include "tools/pintle/confirmation.h"
#include "tools/pintle/datadir.h"
#include "tools/pintle/heal/heal.h"
#include "tools/pintle/operations.h"
#include "tools/pintle/heal/restart.h"
#include "tools/pintle/run.h"
#include "tools/pintle/state/keeper.h"
#include "tools/pintle/stop_deadline.h"
#include "tools/pintle/tls.h"

#define SERVER_REMOVED "the member has been permanently removed from the cluster"

struct server {
    struct config config;
    struct operations operations;
    struct origin origin;
    struct datadir datadir;
    struct metrics *metrics;
    struct repairs *repairs;
    struct restart restart;
    struct loop **loops; /* serve clients */
    pthread_t *threads;  /* of loops 1 and on */
    struct loop *peer_loop; /* serves the other members */
    pthread_t peer_thread;
    struct peer_transport *peers;
    struct store_place place;
    struct auth_tokens *tokens;
    struct etcd_server *etcd;
    struct grpc_server *grpc;
    struct http_server *http;         /* of --listen-client-http-urls; NULL: the clients' port serves HTTP as well */
    struct http_server *metrics_http; /* NULL: no listener for metrics alone */
    struct server_tls tls;
    struct member *member;
    struct heal *heal;
    struct keeper *keeper; /* NULL: no state directory */
    struct backup *backup; /* NULL: no schedule */
    struct offsite *offsite;   /* NULL: no bucket */
    const struct server_guest *guest; /* NULL: none */
    uint64_t grace_ms;                /* for the calls that are under way at the end */
    uv_signal_t signals[2];
    struct stop_deadline *stop_deadline;
    struct loop_timer removal; /* between being removed and going down */
    bool removed;              /* from the cluster, which is why the server stops */
    bool lingers;              /* that timer is set */
    bool drained;              /* the clients have gone meanwhile */
    struct loop_timer rescue;  /* until a quorum is found, or given up on */
    struct loop_timer keeper_wait; /* until the keeper has decided whom to admit */
    struct loop_timer backup_tick;
    struct confirmation confirmation;
    int signal;  /* that ended us; 0: none yet */
    bool accepting; /* clients can connect */
    bool serving; /* clients have been let in */
    _Atomic bool closing; /* the way down has begun */
};

/* --- failure.c --- */

/* The first step of a start. After a restart in place, it waits and prepares the files. Returns the
 * signal that ended the wait, else 0. */
int server_resume(struct server *s);
/* A start that cannot go on: etcd's line, exit status 1. A member that heals itself waits and tries
 * again instead if the disk is full, or still fails after a restart in place. */
_Noreturn void server_die(struct server *s, enum err e, const char *text);
/* The storage has failed: restart from disk in place. Exits with status 1 instead when healing is
 * off or the server is stopping. Any thread. */
_Noreturn void server_restart(struct server *s, enum err e, const char *what);

/* --- serve.c --- */

/* For a preflight check: create and destroy the services that can refuse their flags. */
void server_try_services(struct server *s);
/* Everything that is made before a thread runs, in this order. They end the process when they fail. */
void server_create_services(struct server *s);
void server_open_member(struct server *s);
/* Start all threads, serve until the end, hand leadership over, stop all threads. */
void server_run(struct server *s);
void server_tear_down(struct server *s);
void server_start_backups(struct server *s); /* on the first loop; again: nothing */

/* --- rescue.c --- */

/* Serve Status and Snapshot if no quorum comes. Before the first loop runs. */
void server_await_quorum(struct server *s);

/* --- listen.c --- */

void server_bind(struct server *s); /* after the services, before the member */
bool server_splits_http(const struct server *s); /* HTTP has listeners of its own */
void server_accept_clients(struct server *s); /* on the first loop; again: nothing */
void server_serve_clients(struct server *s); /* on the first loop */
void server_serve_metrics(struct server *s); /* at once, ready or not; before the first loop runs */

/* --- stop.c --- */

/* SIGTERM and SIGINT end the first loop, after clients were let go. Before the loops run. */
void server_catch_signals(struct server *s);
/* Before a restart in place, which would forget a signal that the first loop has not seen yet. From here on a signal ends the
 * process at once. Any thread. */
bool server_was_told_to_stop(struct server *s);
/* member_config.removed */
void server_on_removed(void *arg);
/* The loops of the clients have ended: let another member lead. */
void server_hand_over(struct server *s);
/* The member has stopped: close the links to the others and end their loop. */
void server_stop_peers(struct server *s);

#endif
