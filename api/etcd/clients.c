/* clients.c - tracks who the clients are: a record for each connection, and for each lease a note
 * of the client that last granted or renewed it.
 *
 * Nobody tells this file when a lease ends. Instead, a sweep on the member loop removes the notes
 * of leases that are gone. It looks at four notes for each new one, which keeps the table in
 * proportion to the leases that exist. */
#include <stdlib.h>
#include <sys/param.h>

#include "api/etcd/caller.h"
#include "api/etcd/insight.h"
#include "base/budget.h"
#include "base/mem.h"
#include "engine/lease.h"

#define NOTES_BYTES_MAX (32u << 20) /* beyond it, further leases get no note */
#define NOTE_BYTES 256u             /* the approximate size of a note with a long name */
#define NEW_NOTES_PER_SWEEP (CLIENTS_STEP / 4)

static void release_client(void *client)
{
    LIST_REMOVE((struct etcd_client *)client, link);
    free(client);
}

struct etcd_client *client_of(struct grpc_call *call)
{
    struct client_origin *origin = grpc_call_origin(call);
    if (origin->state == NULL) {
        struct etcd_server *server = server_of(call);
        struct etcd_client *client = xalloc(sizeof(*client));
        *client = (struct etcd_client){.origin = origin, .number = ++server->n_clients_ever};
        client->is_host_root =
            server->cfg.has_own_cas && slice_eq(grpc_call_common_name(call), slice_str("root"));
        LIST_INSERT_HEAD(&loop_of(server, grpc_call_loop(call))->clients, client, link);
        origin->state = client;
        origin->release = release_client;
    }
    return origin->state;
}

/* One step of the sweep. It runs on the member loop, which alone may read the table of leases. It
 * does nothing while a Clients call walks the notes, because removing a note reorders them. */
static bool sweep(struct member *member, struct member_op *op)
{
    struct lease_notes *notes = CONTAINER_OF(op, struct lease_notes, sweep.op);
    (void)pthread_mutex_lock(&notes->lock);
    for (size_t i = 0; i < CLIENTS_STEP && notes->n_listings == 0; i++) {
        struct lease_note *note = dict_value_at(&notes->by_id, notes->sweep_at);
        if (note == NULL) {
            notes->sweep_at = 0;
        } else if (lease_exists(engine_leases(member_engine(member)), note->id)) {
            notes->sweep_at++;
        } else {
            /* The last note moves into the gap, and is looked at next. */
            free(dict_remove(&notes->by_id, slice_of(&note->id, sizeof(note->id))));
        }
    }
    (void)pthread_mutex_unlock(&notes->lock);
    return true;
}

static void on_swept(struct request *request)
{
    CONTAINER_OF(request, struct lease_notes, sweep)->is_sweeping = false;
}

/* The caller holds the lock of the notes. */
static void sweep_if_due(struct etcd_loop *loop, struct lease_notes *notes)
{
    if (notes->is_sweeping || notes->n_unswept < NEW_NOTES_PER_SWEEP) {
        return;
    }
    notes->is_sweeping = true;
    notes->n_unswept -= NEW_NOTES_PER_SWEEP;
    notes->sweep = (struct request){.finish = on_swept, .op = {.kind = MEMBER_CALL, .call = sweep}};
    request_submit_on(loop, &notes->sweep);
}

static struct lease_note *create_note(struct grpc_call *call, int64_t id)
{
    struct auth_who who;
    struct slice host = origin_host(grpc_call_origin(call));
    struct slice user = caller_name(call, &who);
    user.len = MIN(user.len, CLIENT_USER_BYTES - 1);
    size_t name_bytes = host.len + 1 + user.len + 1;
    struct lease_note *note = xcalloc(1, sizeof(*note) + name_bytes);
    note->id = id;
    note->client = client_of(call)->number;
    note->name_bytes = name_bytes;
    memcpy(note->name, host.data, host.len);
    memcpy(note->name + host.len + 1, user.data, user.len);
    return note;
}

void client_note_lease(struct grpc_call *call, int64_t id, bool is_renewal)
{
    struct etcd_server *server = server_of(call);
    struct etcd_client *client = client_of(call);
    struct lease_notes *notes = &server->lease_notes;
    size_t n_max = budget_of(server->cfg.memory_bytes, BUDGET_CACHE, NOTES_BYTES_MAX) / NOTE_BYTES;
    if (!is_renewal) {
        /* Grants may fill only seven eighths of the table. The rest is kept for leases that are
         * being renewed, so that a flood of leaked leases cannot hide who holds a lock. */
        n_max -= n_max / 8;
    }
    (void)pthread_mutex_lock(&notes->lock);
    struct lease_note *note = dict_get(&notes->by_id, slice_of(&id, sizeof(id)));
    bool is_new = note == NULL;
    bool changes_client = !is_new && note->client != client->number;
    if (changes_client || (is_new && notes->by_id.n < n_max)) {
        note = create_note(call, id);
        free(dict_put(&notes->by_id, slice_of(&note->id, sizeof(note->id)), note));
        client->uses_leases = true;
    }
    if (note != NULL) {
        note->renewed_ms = is_renewal ? loop_now_ms(grpc_call_loop(call)) : 0;
    }
    if (is_new) {
        notes->n_unswept++; /* also if the table is full, because only a sweep makes room */
    }
    sweep_if_due(loop_of(server, grpc_call_loop(call)), notes);
    (void)pthread_mutex_unlock(&notes->lock);
}
