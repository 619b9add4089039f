/* fairness.c - the shell around seats.c and turnstile.c.
 *
 * Its routes are rebuilt after any change of the objects.
 */
#include "api/kube/serve/fairness.h"

#include <stdlib.h>

#include "api/kube/object/meta.h"
#include "api/kube/schema/resource.h"
#include "api/kube/serve/match.h"
#include "api/kube/serve/turnstile.h"
#include "api/kube/storage/view.h"
#include "base/mem.h"

/* A flow schema whose priority level exists. The pointers lead into the views. */
struct route {
    const struct val *schema;
    const char *name, *schema_uid, *level_uid, *distinguisher;
    int64_t precedence;
    struct seat_level *level;
    const char *labels;
    struct counter *dispatched;
    struct gauge *waiting;
};

struct kube_fairness {
    struct kube_server *server;
    uint32_t n_seats;
    struct seats seats;
    struct turnstile turnstile;
    struct loop_hook hook;
    struct kube_view *schemas, *levels; /* owned */
    bool stale;                         /* `routes` must be rebuilt before use */
    struct arena *arena;                /* owned: the routes */
    struct route *routes;               /* by precedence */
    size_t n_routes;
};

static uint32_t at_most(int64_t value, uint32_t limit)
{
    return value < limit ? (uint32_t)value : limit;
}

static int64_t shares_of(const struct val *level)
{
    return val_int(level, "spec.limited.nominalConcurrencyShares") +
           val_int(level, "spec.exempt.nominalConcurrencyShares");
}

static struct seat_limits limits_of(const struct val *level, int64_t n_seats, int64_t all_shares)
{
    const struct val *limited = val_at(level, "spec.limited");
    if (limited == NULL || n_seats == 0 || all_shares == 0) {
        return (struct seat_limits){.seats = UINT32_MAX};
    }
    int64_t seats = (n_seats * shares_of(level) + all_shares - 1) / all_shares;
    int64_t borrowing = val_int_or(limited, "borrowingLimitPercent", -1);
    const struct val *queuing = val_at(limited, "limitResponse.queuing");
    int64_t length = val_int(queuing, "queueLengthLimit");
    return (struct seat_limits){
        .seats = (uint32_t)seats,
        .lendable = (uint32_t)((seats * val_int(limited, "lendablePercent") + 50) / 100),
        .borrowable = at_most(borrowing < 0 ? n_seats : (seats * borrowing + 50) / 100, UINT32_MAX),
        .waiting_max = at_most(length * val_int(queuing, "queues"), FAIRNESS_WAITING_MAX),
        .flow_waiting_max =
            at_most(length * val_int(queuing, "handSize"), FAIRNESS_WAITING_MAX / 2),
    };
}

static void wake_seated(struct kube_fairness *f)
{
    for (struct seat_ticket *t = seats_next(&f->seats); t != NULL; t = seats_next(&f->seats)) {
        task_wake(t->owner);
    }
}

static void show_seats(struct kube_fairness *f, const struct seat_level *level)
{
    bool limited =
        level->limits.seats != UINT32_MAX && view_get(f->levels, "", level->name) != NULL;
    struct bytes labels = {0};
    metrics_label(&labels, "priority_level", level->name);
    gauge_set(metrics_gauge(f->server->metrics, "apiserver_flowcontrol_nominal_limit_seats",
                            "The seats of a level, before it lends or borrows any.",
                            str_take_bytes(f->arena, &labels)),
              limited ? level->limits.seats : 0);
}

static void share_seats(struct kube_fairness *f)
{
    DICT_EACH (entry, &f->seats.levels) { /* a deleted level only drains its queue */
        ((struct seat_level *)entry->value)->limits = (struct seat_limits){.seats = 1};
    }
    int64_t all_shares = 0;
    VIEW_EACH (level, f->levels, "") {
        all_shares += shares_of(level);
    }
    VIEW_EACH (level, f->levels, "") {
        seats_level(&f->seats, meta_name(level))->limits = limits_of(level, f->n_seats, all_shares);
    }
    DICT_EACH_VALUE (const struct seat_level, level, &f->seats.levels) {
        show_seats(f, level);
    }
    wake_seated(f);
}

static struct route route_of(struct kube_fairness *f, const struct val *schema,
                             const struct val *level)
{
    struct route route = {
        .schema = schema,
        .name = meta_name(schema),
        .schema_uid = meta_uid(schema),
        .level_uid = meta_uid(level),
        .distinguisher = val_str(schema, "spec.distinguisherMethod.type"),
        .precedence = val_int(schema, "spec.matchingPrecedence"),
        .level = seats_level(&f->seats, meta_name(level)),
    };
    struct bytes labels = {0};
    metrics_label(&labels, "flow_schema", route.name);
    metrics_label(&labels, "priority_level", route.level->name);
    route.labels = str_take_bytes(f->arena, &labels);
    struct metrics *metrics = f->server->metrics;
    route.dispatched = metrics_counter(metrics, "apiserver_flowcontrol_dispatched_requests_total",
                                       "Requests that got a seat.", route.labels);
    route.waiting = metrics_gauge(metrics, "apiserver_flowcontrol_current_inqueue_requests",
                                  "Requests that wait for a seat.", route.labels);
    return route;
}

static int by_precedence(const void *left, const void *right)
{
    const struct route *x = left;
    const struct route *y = right;
    int64_t difference = x->precedence - y->precedence;
    return difference != 0 ? (int)difference : strcmp(x->name, y->name);
}

static void rebuild(struct kube_fairness *f)
{
    share_seats(f);
    arena_reset(f->arena);
    f->routes = xarena_calloc(f->arena, view_count(f->schemas, "") + 1, sizeof(*f->routes));
    f->n_routes = 0;
    VIEW_EACH (schema, f->schemas, "") {
        const struct val *level =
            view_get(f->levels, "", val_str(schema, "spec.priorityLevelConfiguration.name"));
        if (level != NULL) {
            f->routes[f->n_routes++] = route_of(f, schema, level);
        }
    }
    qsort(f->routes, f->n_routes, sizeof(*f->routes), by_precedence);
    f->stale = false;
}

static void on_change(void *arg, const struct val *before, const struct val *after)
{
    (void)before;
    (void)after;
    ((struct kube_fairness *)arg)->stale = true;
}

static void on_turn_end(struct loop *loop, void *arg)
{
    (void)loop;
    struct turnstile *t = arg;
    turnstile_turn(t);
    for (struct turnstile_waiter *w = turnstile_next(t); w != NULL; w = turnstile_next(t)) {
        task_wake(w->owner);
    }
}

struct kube_fairness *kube_fairness_create(struct kube_server *server, uint32_t n_seats)
{
    struct kube_fairness *f = xalloc(sizeof(*f));
    *f = (struct kube_fairness){.server = server, .n_seats = n_seats, .arena = xarena_create(0)};
    turnstile_init(&f->turnstile);
    f->hook = (struct loop_hook){.run = on_turn_end, .arg = &f->turnstile};
    loop_hook_add(server->loop, &f->hook);
    struct view_config config = {.changed = on_change, .arg = f};
    config.resource = KUBE_RESOURCE(flowschemas);
    f->schemas = view_open(server->storage, &config);
    config.resource = KUBE_RESOURCE(prioritylevelconfigurations);
    f->levels = view_open(server->storage, &config);
    return f;
}

void kube_fairness_destroy(struct kube_fairness **fairness)
{
    struct kube_fairness *f = *fairness;
    *fairness = NULL;
    if (f != NULL) {
        view_close(&f->schemas);
        view_close(&f->levels);
        loop_hook_remove(f->server->loop, &f->hook);
        turnstile_deinit(&f->turnstile);
        seats_deinit(&f->seats);
        arena_destroy(&f->arena);
        free(f);
    }
}

struct kube_status *kube_too_many_requests(struct arena *a)
{
    struct kube_status *s =
        kube_fail(a, 429, "TooManyRequests", "Too many requests, please try again later.");
    s->retry_after_s = 1;
    return s;
}

static struct kube_status *reject(struct kube_request *r, const char *labels, const char *reason)
{
    counter_add(metrics_counter(r->server->metrics, "apiserver_flowcontrol_rejected_requests_total",
                                "Requests that got no seat.",
                                str_printf(r->arena, "%s,reason=\"%s\"", labels, reason)),
                1);
    return kube_too_many_requests(r->arena);
}

static const char *flow_of(const struct route *route, struct kube_request *r)
{
    if (route->distinguisher[0] == '\0') {
        return route->name;
    }
    const char *part = str_eq(route->distinguisher, "ByUser") ? r->user.name : r->target.namespace;
    return str_printf(r->arena, "%s/%s", route->name, part);
}

/* A node's or a leader's request for its Lease. Authorization comes later, so the priority level
 * has to show who the caller is. */
static bool is_heartbeat(const struct route *route, const struct kube_target *t)
{
    return t->is_resource && str_eq(t->plural, "leases") &&
           str_in(t->verb, STRINGS("get", "update", "patch")) &&
           str_in(route->level->name, STRINGS("node-high", "leader-election"));
}

/* `route` is a copy, because the routes can be rebuilt during the wait. */
static struct kube_status *take_seat(struct kube_fairness *f, struct route route,
                                     struct kube_request *r, struct seat_ticket *ticket)
{
    kube_add_header(r, "X-Kubernetes-Pf-Flowschema-Uid", route.schema_uid);
    kube_add_header(r, "X-Kubernetes-Pf-Prioritylevel-Uid", route.level_uid);
    ticket->owner = r->task;
    if (!seats_enter(&f->seats, route.level, flow_of(&route, r), ticket)) {
        bool queues = route.level->limits.waiting_max > 0;
        return reject(r, route.labels, queues ? "queue-full" : "concurrency-limit");
    }
    if (!ticket->seated) {
        const char *labels = str_copy(r->arena, route.labels);
        uint64_t now_ms = loop_now_ms(f->server->loop);
        gauge_add(route.waiting, 1);
        task_await_for(r->task, &ticket->seated,
                       r->deadline_ms > now_ms ? (r->deadline_ms - now_ms) / 4 : 0);
        gauge_add(route.waiting, -1);
        if (!ticket->seated) {
            seats_leave(ticket);
            return reject(r, labels, "time-out");
        }
    }
    counter_add(route.dispatched, 1);
    struct turnstile_waiter waiter = {.owner = r->task,
                                      .precedence = route.precedence,
                                      .is_heartbeat = is_heartbeat(&route, &r->target)};
    turnstile_enter(&f->turnstile, route.level->name, &waiter);
    task_await(r->task, &waiter.passed);
    return NULL;
}

struct kube_status *kube_fairness_enter(struct kube_fairness *f, struct kube_request *r,
                                        struct seat_ticket *ticket)
{
    if (f->stale) {
        rebuild(f);
    }
    for (size_t i = 0; i < f->n_routes; i++) {
        if (kube_flow_schema_matches(f->routes[i].schema, r)) {
            return take_seat(f, f->routes[i], r, ticket);
        }
    }
    return NULL; /* only until the schema catch-all has been created */
}

void kube_fairness_leave(struct kube_fairness *f, struct seat_ticket *ticket)
{
    seats_leave(ticket);
    wake_seated(f);
}
