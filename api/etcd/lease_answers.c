/* lease_answers.c - see lease_answers.h.
 *
 * A request is in its lease's list until it is answered, and in the stream's list until it is sent
 * or overtaken. It is freed when it has left both.
 */
#include "api/etcd/lease_answers.h"

#include <stdlib.h>

#include "base/mem.h"

#define KEPT_SLOTS_MAX 8u /* of the table of leases; an idle stream frees a larger one */

struct lease_request {
    struct lease_request *next_of_stream, *next_of_lease;
    uint64_t number;
    bool is_answered, is_overtaken;
    struct lease_answer answer;
};

static struct slice key_of(const int64_t *id)
{
    return slice_of(id, sizeof(*id));
}

static void send_and_free(struct lease_answers *all, struct lease_request *r)
{
    all->send(all, &r->answer);
    all->n--;
    free(r);
}

static void free_lease(void *value)
{
    struct asked_lease *lease = value;
    for (struct lease_request *r = lease->first, *next; r != NULL; r = next) {
        next = r->next_of_lease;
        free(r);
    }
    free(lease);
}

void lease_answers_deinit(struct lease_answers *all)
{
    for (struct lease_request *r = all->first, *next; r != NULL; r = next) {
        next = r->next_of_stream;
        if (r->is_answered) {
            free(r);
        }
    }
    dict_clear(&all->leases, free_lease);
    *all = (struct lease_answers){0};
}

struct asked_lease *lease_answers_ask(struct lease_answers *all, int64_t id)
{
    struct lease_request *r = xalloc(sizeof(*r));
    *r = (struct lease_request){.number = ++all->n_ever};
    all->n++;
    struct asked_lease *lease = dict_get(&all->leases, key_of(&id));
    bool is_new = lease == NULL;
    if (is_new) {
        lease = xalloc(sizeof(*lease));
        *lease = (struct asked_lease){.id = id, .first = r};
        (void)dict_put(&all->leases, key_of(&lease->id), lease);
    } else {
        r->is_overtaken = lease->last->is_overtaken;
        lease->last->next_of_lease = r;
    }
    lease->last = r;
    if (!r->is_overtaken) {
        *(all->first == NULL ? &all->first : &all->last->next_of_stream) = r;
        all->last = r;
    }
    return is_new ? lease : NULL;
}

void lease_answers_begin(struct asked_lease *lease, int64_t revision)
{
    lease->last_covered = lease->last->number;
    lease->revision = revision;
}

bool lease_answers_end(struct lease_answers *all, struct asked_lease *lease, enum err e,
                       int64_t ttl_s)
{
    while (lease->first != NULL && lease->first->number <= lease->last_covered) {
        struct lease_request *r = lease->first;
        lease->first = r->next_of_lease;
        r->is_answered = true;
        r->answer = (struct lease_answer){lease->id, ttl_s, lease->revision, e};
        all->last_answered = r->number > all->last_answered ? r->number : all->last_answered;
        if (r->is_overtaken) {
            send_and_free(all, r);
        }
    }
    lease_answers_overtake(all, 0);
    if (lease->first != NULL) {
        return true;
    }
    free(dict_remove(&all->leases, key_of(&lease->id)));
    if (all->leases.n == 0 && all->leases.capacity > KEPT_SLOTS_MAX) {
        dict_deinit(&all->leases);
    }
    return false;
}

bool lease_answers_are_held(const struct lease_answers *all)
{
    return all->first != NULL && all->first->number < all->last_answered;
}

void lease_answers_overtake(struct lease_answers *all, uint64_t last)
{
    while (all->first != NULL && (all->first->is_answered || all->first->number <= last)) {
        struct lease_request *r = all->first;
        all->first = r->next_of_stream;
        if (r->is_answered) {
            send_and_free(all, r);
        } else {
            r->is_overtaken = true;
        }
    }
}

bool lease_answers_are_sent(const struct lease_answers *all)
{
    return all->n == 0;
}

size_t lease_answers_bytes(const struct lease_answers *all)
{
    return all->n * sizeof(struct lease_request) +
           all->leases.n * (sizeof(struct asked_lease) + 2 * sizeof(struct dict_entry));
}
