/* retry.h - the retry policy: which member a call goes to, and when it is sent again.
 *
 * What        All commands share these rules. See tools/pintlectl/README.md, "Choosing a member".
 * Callers     conn.c and dialer.c.
 * Thread      any. Pure.
 * Invariants  A call that is not repeatable is sent again only if it has certainly had no effect.
 */
#ifndef TOOLS_PINTLECTL_RETRY_H
#define TOOLS_PINTLECTL_RETRY_H

#include <stdbool.h>
#include <stddef.h>

#define RETRY_ATTEMPTS_MAX 100U /* A unary call gives up after this many failures of one kind. */
/* A call gives up if its token is still refused after this many new logins. */
#define RETRY_LOGINS_MAX 10U

enum call_kind {
    CALL_STREAM,     /* a stream that resumes where it broke, for as long as its caller wants */
    CALL_WATCH,      /* the same, but it ends if no endpoint has a leader */
    CALL_LOGIN,      /* it is repeated until its deadline */
    CALL_REPEATABLE, /* a second execution does no harm */
    CALL_ONCE        /* a write, or other work that must not be done twice */
};

enum failure_kind {
    FAILURE_FINAL,       /* the cluster has answered, or the caller's time is over */
    FAILURE_TOKEN,       /* the call had no effect, and a new login may help */
    FAILURE_NOT_SERVED,  /* the member has not looked at the call */
    FAILURE_LEARNER,     /* the same, because it is a learner */
    FAILURE_BUSY,        /* the member has too many requests */
    FAILURE_NO_LEADER,   /* the member has no leader, but may have forwarded the call to one */
    FAILURE_UNAVAILABLE, /* the outcome is unknown, as after a lost connection */
    N_FAILURE_KINDS
};

/* The retry state of one call. The caller sets `call`, and zeroes the rest. */
struct retry {
    enum call_kind call;
    unsigned n_failures[N_FAILURE_KINDS];
};

enum retry_step {
    RETRY_GIVE_UP,
    RETRY_LOG_IN,   /* log in, and then send the call again */
    RETRY_ELSEWHERE /* send it again, to another endpoint if there is one */
};

/* Count a failure, and say what follows it. */
enum retry_step retry_next(struct retry *r, enum failure_kind failure, size_t n_endpoints);

enum endpoint_state {
    ENDPOINT_UNKNOWN, /* no attempt to connect has ended yet */
    ENDPOINT_UNREACHABLE,
    ENDPOINT_CONNECTED, /* connected, but not known to be a voter with a quorum */
    ENDPOINT_SERVING    /* a voter with a quorum, or the only endpoint */
};

/* Returns the endpoint to use, or `n` to go on waiting. It takes the first serving endpoint,
 * counting from `preferred`, or else the first connected one. With `may_wait`, it does not settle
 * for a connected one while the state of another is still unknown. */
size_t retry_choose(const enum endpoint_state *states, size_t n, size_t preferred, bool may_wait);

#endif
