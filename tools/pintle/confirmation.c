/* confirmation.c - see confirmation.h. */
#include "tools/pintle/confirmation.h"

#include <poll.h>

#include "recovery/backup/backup.h"
#include "tools/pintle/server.h"

#define INTERVAL_MS 1000u
#define FINISH_MS 100u

static void on_answered(struct member_op *op)
{
    struct server *s = CONTAINER_OF(op, struct server, confirmation.op);
    uint64_t age_ms = clock_now_ms(clock_real()) - s->confirmation.began_ms + 1;
    if (op->err == OK) {
        etcd_server_note_confirmed(s->etcd, age_ms);
        backup_confirmed(s->backup, age_ms);
    }
    s->confirmation.is_pending = false;
}

/* Without a leader nothing is asked, since the barrier could only time out, and would be counted and
 * logged as a client's failed read. */
static void ask(struct server *s)
{
    struct confirmation *c = &s->confirmation;
    const struct member_status status = member_status(s->member);
    if (!c->is_pending && status.leader != 0 && status.outage == OUTAGE_NONE) {
        c->op = (struct member_op){.kind = MEMBER_READ_INDEX, .done = on_answered};
        c->began_ms = clock_now_ms(clock_real());
        c->is_pending = true;
        if (member_submit(s->member, &c->op) != OK) {
            c->is_pending = false;
        }
    }
}

static void on_timer(struct loop *l, struct loop_timer *t)
{
    ask(CONTAINER_OF(t, struct server, confirmation.timer));
    loop_timer_set(l, t, loop_now_ms(l) + INTERVAL_MS);
}

void confirmation_start(struct server *s)
{
    s->confirmation.timer.fire = on_timer;
    on_timer(s->loops[0], &s->confirmation.timer);
}

void confirmation_finish(struct server *s)
{
    if (s->serving && s->backup != NULL) {
        ask(s);
        for (unsigned ms = 0; ms < FINISH_MS && s->confirmation.is_pending; ms++) {
            (void)poll(NULL, 0, 1);
        }
    }
}
