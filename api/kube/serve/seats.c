/* seats.c - seats, loans between levels, and turns between flows. */
#include "api/kube/serve/seats.h"

#include <stdlib.h>

#include "base/mem.h"

struct seat_flow {
    char *name; /* owned */
    uint32_t n_waiting;
    TAILQ_HEAD(seat_queue, seat_ticket) queue;
    TAILQ_ENTRY(seat_flow) link;
};

static void free_level(void *value)
{
    struct seat_level *level = value;
    ASSERT(level->n_waiting == 0);
    dict_deinit(&level->flows);
    free(level->name);
    free(level);
}

void seats_deinit(struct seats *seats)
{
    dict_clear(&seats->levels, free_level);
}

struct seat_level *seats_level(struct seats *seats, const char *name)
{
    struct seat_level *level = dict_get(&seats->levels, slice_str(name));
    if (level == NULL) {
        level = xcalloc(1, sizeof(*level));
        level->name = xstrdup(name);
        TAILQ_INIT(&level->turns);
        dict_put(&seats->levels, slice_str(level->name), level);
    }
    return level;
}

void seats_forget_level(struct seats *seats, struct seat_level *level)
{
    ASSERT(level->n_seated == 0);
    free_level(dict_remove(&seats->levels, slice_str(level->name)));
}

/* Idle seats that may be lent, minus the seats that are borrowed. */
static int64_t spare_seats(const struct seats *seats)
{
    int64_t spare = 0;
    DICT_EACH_VALUE (const struct seat_level, level, &seats->levels) {
        int64_t idle = (int64_t)level->limits.seats - level->n_seated;
        spare += idle < level->limits.lendable ? idle : level->limits.lendable;
    }
    return spare;
}

static bool has_room(const struct seats *seats, const struct seat_level *level)
{
    return level->n_seated < level->limits.seats ||
           (level->n_seated - level->limits.seats < level->limits.borrowable &&
            spare_seats(seats) > 0);
}

static void seat(struct seat_level *level, struct seat_ticket *ticket)
{
    ticket->level = level;
    ticket->seated = true;
    level->n_seated++;
}

static void dequeue(struct seat_ticket *ticket)
{
    struct seat_level *level = ticket->level;
    struct seat_flow *flow = ticket->flow;
    TAILQ_REMOVE(&flow->queue, ticket, link);
    ticket->flow = NULL;
    level->n_waiting--;
    if (--flow->n_waiting == 0) {
        TAILQ_REMOVE(&level->turns, flow, link);
        dict_remove(&level->flows, slice_str(flow->name));
        free(flow->name);
        free(flow);
    }
}

bool seats_enter(struct seats *seats, struct seat_level *level, const char *flow,
                 struct seat_ticket *ticket)
{
    if (level->n_waiting == 0 && has_room(seats, level)) {
        seat(level, ticket);
        return true;
    }
    struct seat_flow *f = dict_get(&level->flows, slice_str(flow));
    if (level->n_waiting >= level->limits.waiting_max ||
        (f != NULL && f->n_waiting >= level->limits.flow_waiting_max)) {
        return false;
    }
    if (f == NULL) {
        f = xcalloc(1, sizeof(*f));
        f->name = xstrdup(flow);
        TAILQ_INIT(&f->queue);
        TAILQ_INSERT_TAIL(&level->turns, f, link);
        dict_put(&level->flows, slice_str(f->name), f);
    }
    ticket->level = level;
    ticket->flow = f;
    TAILQ_INSERT_TAIL(&f->queue, ticket, link);
    f->n_waiting++;
    level->n_waiting++;
    return true;
}

void seats_leave(struct seat_ticket *ticket)
{
    if (ticket->seated) {
        ticket->level->n_seated--;
    } else if (ticket->level != NULL) {
        dequeue(ticket);
    }
    ticket->seated = false;
    ticket->level = NULL;
}

struct seat_ticket *seats_next(struct seats *seats)
{
    DICT_EACH_VALUE (struct seat_level, level, &seats->levels) {
        if (level->n_waiting > 0 && has_room(seats, level)) {
            struct seat_flow *flow = TAILQ_FIRST(&level->turns);
            TAILQ_REMOVE(&level->turns, flow, link);
            TAILQ_INSERT_TAIL(&level->turns, flow, link);
            struct seat_ticket *ticket = TAILQ_FIRST(&flow->queue);
            dequeue(ticket);
            seat(level, ticket);
            return ticket;
        }
    }
    return NULL;
}
