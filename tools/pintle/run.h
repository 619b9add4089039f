/* run.h - the whole store server as one function.
 *
 * What        Reads etcd's flags, serves until a signal or the member's removal, and cleans up.
 *             A guest can run beside the etcd services, with direct access to the member.
 * Callers     tools/pintle/main.c, tools/pintle-kube, tests.
 * Thread      main, which runs the first I/O loop. The guest's functions run on that loop.
 */
#ifndef TOOLS_PINTLE_RUN_H
#define TOOLS_PINTLE_RUN_H

#include "api/store/port.h"
#include "recovery/offsite/report.h"

struct arena;

struct server_guest {
    /* The member has reached a quorum. The guest tells systemd when it is ready. */
    void (*start)(void *arg, struct store_port *port);
    /* Before `start`, with the port of each further I/O loop. May be NULL. */
    void (*offer)(void *arg, struct store_port *port);
    /* Only after `start`. The member goes on serving until the guest calls `stopped`. */
    void (*stop)(void *arg, void (*stopped)(void *host), void *host);
    /* Only after `stop`. The loops have ended and are about to be destroyed. */
    void (*destroy)(void *arg);
    void *arg;
    /* As in struct backup_config, on the thread of scheduled backups. May be NULL. */
    enum err (*attach)(void *arg, struct bytes *out, struct err_ctx *ec);
    /* Every second. Returning true asks for a backup now, because the attachment has changed.
     * NULL: a bucket is refused. */
    bool (*bucket_tick)(void *arg, const struct offsite_report *report);
    struct err_ctx *backup_error; /* gets that of backup.h every second; may be NULL */
    uint64_t stop_ms; /* from `stop` to `stopped`; over: the process exits with status 1 */
    /* Members follow their hosts' addresses, so one may start at the address of another, and they
     * look for each other (find_peers.h). The guest then changes this member's URL. */
    bool members_move;
    /* With members_move: DNS names or addresses of some members, and NULL. On any thread. */
    const char *const *(*member_hints)(void *arg, struct arena *a);
};

struct server_end {
    int status; /* for the process */
    int signal; /* that stopped the server; 0: none */
};

/* Only read the flags, as for a guest. Returns 0, or a status after it has said what is wrong. */
int server_check_flags(int argc, char **argv, char **environment);
/* `guest` may be NULL. A start that fails after the flags were accepted ends the process. */
struct server_end server_main(int argc, char **argv, char **environment,
                              const struct server_guest *guest);

#endif
