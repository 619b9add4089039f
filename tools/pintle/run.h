/* run.h - the whole store server as one function.
 *
 * What        Reads etcd's flags, serves until a signal or the member's removal, and cleans up. A
 *             program can embed the server, as `pintle-kube server` does. It is then called the
 *             guest: it runs beside the etcd services, with direct access to the member.
 * Callers     tools/pintle/main.c, tools/pintle-kube, tests.
 * Thread      main, which runs the first I/O loop. The guest's functions run on that loop.
 */
#ifndef TOOLS_PINTLE_RUN_H
#define TOOLS_PINTLE_RUN_H

#include "api/store/port.h"
#include "recovery/backup/report.h"
#include "recovery/offsite/report.h"

struct arena;

struct server_guest {
    /* Called when the member has reached a quorum. The guest, and not the server, then tells
     * systemd that the service is ready. */
    void (*start)(void *arg, struct store_port *port);
    /* Called before `start`, once with the store port of each I/O loop but the first. May be
     * NULL. */
    void (*offer)(void *arg, struct store_port *port);
    /* Asks the guest to stop, and is called only after `start`. The member goes on serving until
     * the guest calls `stopped`. */
    void (*stop)(void *arg, void (*stopped)(void *host), void *host);
    /* Frees the guest, and is called only after `stop`. The loops have ended and are about to be
     * destroyed. */
    void (*destroy)(void *arg);
    void *arg;
    /* Gives the data to attach to each scheduled backup, as in struct backup_config. It is called
     * on the thread of those backups. May be NULL. */
    enum err (*attach)(void *arg, struct bytes *out, struct err_ctx *ec);
    double (*eviction_share)(void *arg); /* as in struct backup_config; may be NULL */
    /* Called every second with the state of the uploads to the bucket. Returning true asks for a
     * backup now, because the attachment has changed. If this is NULL, the server refuses
     * --snapshot-url. */
    bool (*bucket_tick)(void *arg, const struct offsite_report *report);
    /* Receives the last failure of the scheduled backups (backup.h) every second. May be NULL. */
    struct err_ctx *backup_error;
    struct backup_report *backup_report; /* likewise; it is set if `backup_error` is */
    /* The time allowed from `stop` to `stopped`. After it, the process exits with status 1. */
    uint64_t stop_ms;
    /* Members follow their hosts' addresses, which may change. So a member may start at an address
     * that is listed for another one, and members search for each other (find_peers.h). The guest
     * updates this member's URL afterwards. */
    bool members_move;
    /* With members_move: returns a NULL-terminated list of DNS names or addresses at which members
     * may be found. It is called on any thread. */
    const char *const *(*member_hints)(void *arg, struct arena *a);
};

struct server_end {
    int status; /* the exit status for the process */
    int signal; /* the signal that stopped the server; 0: none */
};

/* Check the flags as they would be read for a guest, without starting anything. Returns 0, or an
 * exit status after it has printed what is wrong. */
int server_check_flags(int argc, char **argv, char **environment);
/* `guest` may be NULL. A start that fails after the flags were accepted ends the process. */
struct server_end server_main(int argc, char **argv, char **environment,
                              const struct server_guest *guest);

#endif
