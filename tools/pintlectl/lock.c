/* lock.c - hold a lock until a signal comes, or while a program runs. */
#include <inttypes.h>
#include <stdio.h>

#include "tools/pintlectl/advice.h"
#include "tools/pintlectl/child.h"
#include "tools/pintlectl/commands.h"
#include "tools/pintlectl/print.h"
#include "tools/pintlectl/session.h"

#define STOP_GRACE_MS 2000u /* from SIGTERM to SIGKILL */

/* What is known of the lock while the program ran, from best to worst. */
enum tenure { TENURE_HELD, TENURE_IN_DOUBT, TENURE_LOST };

/* Wait for the program to end; the lease is renewed meanwhile. Signals are the program's own
 * matter, but with `stops` it is in a process group that the terminal's do not reach. */
static enum tenure wait_child(struct session *s, const char *key, bool stops)
{
    enum tenure tenure = TENURE_HELD;
    for (;;) {
        enum session_news news = session_guard(s, key);
        if (news == SESSION_CHILD) {
            bool in_time = now_ns() < s->keepalive.promised;
            return tenure == TENURE_HELD && !in_time ? TENURE_IN_DOUBT : tenure;
        }
        if (news == SESSION_SIGNAL) {
            if (stops) {
                (void)kill(-s->child, s->signal);
            }
            continue;
        }
        if (stops) {
            (void)kill(-s->child, SIGTERM); /* before the log line, which may block */
        }
        if (news == SESSION_OVERDUE) {
            advice_for_overdue_lease();
        } else {
            advice_for_lost_key(s->failure.text);
        }
        tenure = news == SESSION_OVERDUE ? TENURE_IN_DOUBT : TENURE_LOST;
        if (stops) {
            s->child_status = child_end_group(s->child, STOP_GRACE_MS);
            s->child = 0;
            return TENURE_LOST;
        }
    }
}

/* A key that is still there settles any doubt: nobody else can have held the lock. */
static bool was_held(enum tenure tenure, enum session_release release)
{
    return release == RELEASE_DONE || (release == RELEASE_FAILED && tenure == TENURE_HELD);
}

static int run_locked(struct ctl *ctl, struct session *s, const struct session_place *p)
{
    struct bytes key = {0};
    struct bytes revision = {0};
    struct bytes why = {0};
    bytes_printf(&key, "ETCD_LOCK_KEY=%s", p->key);
    bytes_add(&key, "", 1);
    bytes_printf(&revision, "ETCD_LOCK_REV=%" PRId64, p->header_revision);
    bytes_add(&revision, "", 1);
    const char *const variables[] = {(const char *)key.data, (const char *)revision.data};
    bool stops = flag_yes(&ctl->flags, OPT_STOP_ON_LOSS);
    if (stops) {
        session_catch(s, SIGHUP);
        session_catch(s, SIGQUIT);
    }
    bool started = child_start(ctl->args + 1, ctl->n_args - 1, variables, ARRAY_LEN(variables),
                               stops ? CHILD_OWN_GROUP : 0, &s->child, &why);
    enum tenure tenure = started ? wait_child(s, p->key, stops) : TENURE_HELD;
    int code = started ? child_status(s->child_status, &why) : EXIT_ERROR;
    if (tenure == TENURE_LOST || !was_held(tenure, session_release(s, p->key))) {
        ctl_fail(code > 0 && !stops ? code : EXIT_ERROR, "lock lost while the command ran%s%.*s",
                 code != 0 ? ": " : "", (int)why.len, code != 0 ? (const char *)why.data : "");
    }
    if (code != 0) {
        ctl_fail(code, "%.*s", (int)why.len, (const char *)why.data);
    }
    bytes_deinit(&key);
    bytes_deinit(&revision);
    bytes_deinit(&why);
    return 0;
}

int lock_run(struct ctl *ctl)
{
    ctl_connect(ctl);
    struct session s;
    session_start(&s, ctl, flag_number(&ctl->flags, OPT_TTL));
    struct session_place p = session_enter(&s, ctl->args[0], "");
    Etcdserverpb__RangeResponse *r =
        session_acquire(&s, &p, p.first ? "lock lost on init" : "mutex: session is expired");
    if (!p.first) {
        p.header_revision = r->header == NULL ? 0 : r->header->revision;
    }
    if (ctl->n_args == 1) {
        print_get(ctl, r);
    }
    etcdserverpb__range_response__free_unpacked(r, NULL);
    int code = 0;
    if (ctl->n_args == 1) {
        session_hold(&s, p.key, "session expired");
    } else {
        code = run_locked(ctl, &s, &p);
    }
    session_end(&s);
    return code;
}
