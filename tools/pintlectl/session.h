/* session.h - a lease that lives as long as this program, and what waits under its protection.
 *
 * What        Grants and renews a lease, waits for keys to vanish, for events and for signals, all
 *             at once.
 * Callers     lock.c, elect.c.
 * Thread      one.
 * Invariants  SIGINT, SIGTERM and SIGCHLD are blocked from session_start on and read from a
 *             descriptor.
 * Source      etcd's client/v3/concurrency: one key per waiter under a prefix, the oldest holds.
 */
#ifndef TOOLS_PINTLECTL_SESSION_H
#define TOOLS_PINTLECTL_SESSION_H

#include <signal.h>
#include <sys/types.h>

#include "tools/pintlectl/ctl.h"
#include "tools/pintlectl/keepalive.h"

struct session {
    struct ctl *ctl; /* borrowed */
    struct keepalive keepalive;
    int64_t lease;
    bool abandoned;         /* the lease is not renewed any more */
    struct failure failure; /* the reason for EXPIRED */
    sigset_t caught;
    int signals; /* signalfd */
    int signal;  /* of SESSION_SIGNAL */
    pid_t child; /* 0: none */
    int child_status;
    /* The watch, if one is wanted. */
    bool watching;
    struct key_range range;
    int64_t next_revision;
    struct stream stream;
    uint64_t open_at_ns;
};

enum session_news {
    SESSION_NONE,
    SESSION_EVENTS,
    SESSION_SIGNAL,
    SESSION_CHILD,
    SESSION_RENEWED,
    SESSION_OVERDUE, /* the lease may be gone; it is still being renewed */
    SESSION_EXPIRED, /* it is gone or cannot be renewed; the session is abandoned */
    SESSION_WATCH_LOST
};

#define SESSION_TTL_S 60 /* in the place of a time to live that is none */
void session_start(struct session *s, struct ctl *ctl, int64_t ttl);
void session_end(struct session *s);
/* Report this signal too. */
void session_catch(struct session *s, int signal);
/* Stop renewing and watching. Only signals and the child are still waited for. */
void session_abandon(struct session *s);
/* Watch from a revision on, in the place of what was watched. */
void session_watch(struct session *s, struct key_range range, int64_t revision);
void session_unwatch(struct session *s);
/* Wait for something. EVENTS gives the caller *events. */
MUST_CHECK enum session_news session_wait(struct session *s, Etcdserverpb__WatchResponse **events);

/* The key of this session among those that wait under "name/". */
struct session_place {
    const char *name, *key; /* the arena's */
    int64_t created, header_revision;
    bool first; /* nobody was there before */
};
const char *session_key(const struct session *s, const char *name);
/* Put the key unless it is there. */
struct session_place session_enter(struct session *s, const char *name, const char *value);
/* Wait until no key there is older and the lease is certain to live for a while. Returns the own
 * key, which the caller frees. A signal ends the program, as does a lost key, with `expired`. */
Etcdserverpb__RangeResponse *session_acquire(struct session *s, const struct session_place *p,
                                             const char *expired);
/* Keep the acquired key until SIGNAL, CHILD, OVERDUE or EXPIRED. The last includes its deletion. */
MUST_CHECK enum session_news session_guard(struct session *s, const char *key);
/* Delete the key, within --command-timeout, and abandon the session. */
enum session_release { RELEASE_DONE, RELEASE_TOO_LATE /* it was gone */, RELEASE_FAILED };
enum session_release session_release(struct session *s, const char *key);
/* Keep the acquired key until a signal comes, then delete it. The program ends with `expired` when
 * the key is lost before that, or may be. */
void session_hold(struct session *s, const char *key, const char *expired);
/* The range of all keys under "name/". */
struct key_range session_prefix(const struct session *s, const char *name);

#endif
