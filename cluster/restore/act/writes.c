/* writes.c - notes the first write by a user after a restore. Until then the history is
 * `unwritten`, and its servers may give it up for another restore of the same file. So the flag is
 * cleared, in the store and on disk, before such a write is handled. See
 * cluster/README.md, "A user's write". */
#include "api/kube/identity/identity.h"
#include "api/store/local.h"
#include "api/task/visit.h"
#include "api/tls/pki.h"
#include "cluster/host/act/datadir.h"
#include "cluster/server/internal.h"

/* Attempts to clear the flag, while other requests and servers contend for the record. After that
 * the request gets 503. */
#define MARK_TRIES 5u

/* Every request counts as a user's write, except those that store nothing, and those that the
 * cluster would repeat by itself. */
static bool is_users_write(const struct kube_request *r)
{
    if (str_in(r->method, STRINGS("GET", "HEAD")) || http_exchange_is_local(r->exchange) ||
        kube_user_node(&r->user) != NULL) {
        return false;
    }
    if (!r->target.is_resource) {
        return !str_in(r->path, STRINGS(ROUTE_JOIN, ROUTE_CHECK_IN)) &&
               kube_param(r, ROUTE_NOTES_WRITES) == NULL;
    }
    return !(r->target.group[0] == '\0' && str_eq(r->target.plural, "events")) &&
           !str_in(r->target.group, STRINGS("coordination.k8s.io", "events.k8s.io",
                                            "authentication.k8s.io", "authorization.k8s.io"));
}

struct marking {
    struct server_pass pass;
    const char *error;
    bool is_full;
};

static void mark_written(struct task *task, void *arg)
{
    struct marking *m = arg;
    struct server_pass *s = &m->pass;
    s->task = task;
    m->error = stored_read_record(s);
    if (m->error == NULL && s->record != NULL && s->record->history.unwritten) {
        s->record->history.unwritten = false;
        m->error = stored_write_record(s);
    }
    if (m->error == NULL && s->record != NULL) {
        m->error = record_save(s->arena, datadir_path(s->arena, s->server->host, DATADIR_RECORD),
                               s->record);
    }
    s->server->is_written |= m->error == NULL;
    m->is_full = store_local_refusal(s->server->store) != NULL;
}

struct kube_status *route_note_write(struct host_server *server, struct kube_request *r)
{
    if (!is_users_write(r)) {
        return NULL;
    }
    server->written_s = pki_now_s() / 60 * 60;
    struct marking m = {.pass = {.server = server, .arena = r->arena}};
    for (unsigned i = 0;
         server->settings->history.unwritten && !server->is_written && i < MARK_TRIES; i++) {
        task_visit(r->task, r->server->primary->tasks, mark_written, &m);
    }
    bool makes_room = m.is_full && str_eq(r->method, "DELETE");
    return route_unavailable(r->arena, server->is_written || makes_room ? NULL : m.error);
}
