/* send.c - the command send: any unary calls, with a summary of their replies.
 *
 * For each number of a field, fieldN is the sum of its values over all replies. A field that is no
 * number counts as one, so a repeated field gives the count of its elements.
 */
#include <inttypes.h>
#include <stdio.h>

#include "bench/bodies.h"
#include "bench/fleet.h"

#define FIELDS_MAX 8u /* higher numbers are not summed */
enum { REPLY_HEADER = 1, HEADER_TERM = 4 };

struct sender {
    struct fleet fleet;
    uint64_t n_done, reply_bytes, term;
    int64_t revision;
    uint64_t sums[FIELDS_MAX + 1];
};

static void on_reply(void *arg, const struct client_status *status, struct slice reply)
{
    struct sender *s = arg;
    s->n_done++;
    if (status->code != CLIENT_CODE_OK) {
        bench_failed(&s->fleet.bench, status);
        return;
    }
    s->reply_bytes += reply.len;
    s->term = fleet_field(fleet_field(reply, REPLY_HEADER).bytes, HEADER_TERM).value;
    int64_t revision = fleet_revision(reply);
    s->revision = revision > s->revision ? revision : s->revision;
    for (struct wire_field field; wire_next(&reply, &field) == OK;) {
        if (field.number <= FIELDS_MAX) {
            s->sums[field.number] += field.type == WIRE_LEN ? 1 : field.value;
        }
    }
}

static bool report(const struct sender *s)
{
    const struct bench *b = &s->fleet.bench;
    if (b->n_failed > 0) {
        (void)fprintf(stderr, "pintle-bench: %" PRIu64 " of %" PRIu64 " calls failed: %s\n",
                      b->n_failed, s->n_done, b->first_failure);
        return false;
    }
    printf("replies=%" PRIu64 " bytes=%" PRIu64 " revision=%" PRId64 " term=%" PRIu64, s->n_done,
           s->reply_bytes, s->revision, s->term);
    for (unsigned number = REPLY_HEADER + 1; number <= FIELDS_MAX; number++) {
        printf(" field%u=%" PRIu64, number, s->sums[number]);
    }
    printf("\n");
    return true;
}

int bench_send(const struct options *o)
{
    struct bodies bodies;
    struct sender s = {0};
    bodies_read(&bodies, o->file);
    fleet_open(&s.fleet, o);
    uint64_t in_flight_max = (uint64_t)o->connections * o->depth;
    for (uint64_t n_sent = 0; s.n_done < o->requests; fleet_turn(&s.fleet, 0)) {
        for (; n_sent < o->requests && n_sent < s.n_done + in_flight_max; n_sent++) {
            enum err e = client_submit(fleet_client(&s.fleet, n_sent), o->path,
                                       bodies_next(&bodies), CALL_MS, on_reply, &s);
            fleet_require(e == OK, "the connection was lost");
        }
    }
    bool good = report(&s);
    fleet_close(&s.fleet);
    bodies_deinit(&bodies);
    return good ? 0 : 1;
}
