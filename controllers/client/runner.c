/* runner.c - drive a manager from the loop. */
#include "controllers/client/runner.h"

#include <stdlib.h>

#include "api/http/watchdog.h"
#include "api/kube/object/json.h"
#include "base/back_off.h"
#include "base/clock_step.h"
#include "base/cpu_watch.h"
#include "base/crash.h"
#include "base/mem.h"
#include "base/pulse_page.h"
#include "controllers/client/informer.h"
#include "controllers/client/monitor.h"
#include "controllers/client/sender.h"
#include "controllers/client/served.h"
#include "controllers/frame/manager.h"

#define TURN_NS 2000000u       /* of syncs in one turn; answers and watches need the loop too */
#define SLEEP_MAX_MS 10000     /* the wall clock can jump */
#define DISCOVERY_SOON_MS 100u /* after a change or a failure; it doubles from there */
#define DISCOVERY_PERIOD_MS 30000u
#define FIRST_LISTS_MAX 4u /* of built-in resources at once; each costs the server a handshake */

struct runner {
    struct runner_config config;
    struct loop *loop;
    struct manager *manager;
    struct sender *sender;
    struct monitor *monitor;
    struct informer **informers; /* by the index of their table; NULL where there is none */
    size_t n_informers;
    bool informers_wait; /* for their turn to start */
    struct loop_hook hook;
    struct loop_timer alarm;
    bool has_news;
    uint64_t until_ms; /* 0: paused */
    char *work;        /* names the sync or the change under way; "" without one */
    char own_work[PULSE_PAGE_WORK_BYTES]; /* unless the configuration has a place for that */
    struct crash_work crash_work;
    uint64_t sync_began_ns; /* 0: no sync is under way */
    struct cpu_watch cpu;
    struct clock_step clock;

    struct loop_timer discovery_timer;
    struct fetch_call *discovery_call;
    struct arena *discovery_arena;
    struct val *documents; /* those that have come in this round */
    uint64_t discovery_pause_ms;
    uint64_t extension_changes; /* of definitions and API services, as last seen */
};

static int64_t wall_us(void)
{
    return (int64_t)(clock_wall_ns(clock_real()) / 1000u);
}

static void prepare(void *arg)
{
    struct runner *r = arg;
    manager_set_time(r->manager, wall_us());
    r->has_news = true;
    loop_again(r->loop);
}

static void on_done(void *arg, struct action *action, int code, struct slice reply)
{
    struct runner *r = arg;
    prepare(r);
    manager_complete(r->manager, action, code, reply);
}

static void on_alarm(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    CONTAINER_OF(timer, struct runner, alarm)->has_news = true;
}

static void set_no_later(struct runner *r, struct loop_timer *timer, uint64_t delay_ms)
{
    uint64_t at_ms = loop_now_ms(r->loop) + delay_ms;
    if (timer->heap_pos == 0 || at_ms < timer->at_ms) {
        loop_timer_set(r->loop, timer, at_ms);
    }
}

static void update_informers(struct runner *r)
{
    const struct dict *tables = &manager_cache(r->manager)->tables;
    r->informers = xrealloc(r->informers, tables->n * sizeof(*r->informers));
    for (; r->n_informers < tables->n; r->n_informers++) {
        r->informers[r->n_informers] = NULL;
    }
    size_t n_listing = 0;
    r->informers_wait = false;
    for (size_t i = 0; i < tables->n; i++) {
        struct cache_table *table = tables->entries[i].value;
        if (!table->served || table->detail == CACHE_NOTHING) {
            informer_stop(&r->informers[i]);
        } else if (!table->loaded && !table->failing && i < KUBE_RESOURCE_COUNT &&
                   r->config.client->bare != NULL && ++n_listing > FIRST_LISTS_MAX) {
            r->informers_wait = true;
        } else if (r->informers[i] == NULL) {
            r->informers[i] = informer_start(r->config.client, table, prepare, r);
        }
    }
}

static void on_document(void *arg, const struct fetch_result *result);

static void request_document(struct runner *r, const char *path)
{
    static const struct fetch_callbacks callbacks = {.done = on_document};
    struct kube_call call = {.path = path, .accept = SERVED_ACCEPT};
    r->discovery_call = kube_client_start(r->config.client, &call, &callbacks, r);
}

static void on_document(void *arg, const struct fetch_result *result)
{
    struct runner *r = arg;
    struct arena *a = r->discovery_arena;
    r->discovery_call = NULL;
    const char *error = kube_client_error(a, result);
    struct val *document = error == NULL ? kube_json_parse_stored(a, result->body, NULL) : NULL;
    if (val_count(document, "items") == 0) {
        log_warn(r->config.client->log, "discovery failed",
                 F_STR("error", error != NULL ? error : "the server has no aggregated discovery"));
    } else if (val_push(r->documents, document) == r->documents->first) {
        request_document(r, "/apis");
        return;
    } else {
        struct served served = served_resources(a, r->documents);
        prepare(r);
        manager_discover(r->manager, served.resources, served.n, served.failures);
        update_informers(r);
    }
    arena_reset(a);
    r->discovery_pause_ms = back_off_next(r->discovery_pause_ms, 0, DISCOVERY_PERIOD_MS);
    set_no_later(r, &r->discovery_timer, r->discovery_pause_ms);
}

static void discover(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    struct runner *r = CONTAINER_OF(timer, struct runner, discovery_timer);
    if (r->discovery_call == NULL) {
        r->documents = val_new_list(r->discovery_arena);
        request_document(r, "/api");
    }
}

static void notice_extensions(struct runner *r)
{
    const struct kube_cache *cache = manager_cache(r->manager);
    uint64_t changes = cache_table_of(cache, KUBE_RESOURCE(customresourcedefinitions))->n_changes +
                       cache_table_of(cache, KUBE_RESOURCE(apiservices))->n_changes;
    if (changes != r->extension_changes) {
        r->extension_changes = changes;
        r->discovery_pause_ms = DISCOVERY_SOON_MS;
        set_no_later(r, &r->discovery_timer, DISCOVERY_SOON_MS);
    }
}

/* This runs for each change and controller, so it avoids printf. `parts` may be NULL. */
static void name_work(struct runner *r, const char *const *parts)
{
    size_t len = 0;
    STRINGS_EACH (part, parts) {
        size_t n = strnlen(*part, sizeof(r->own_work) - 1 - len);
        memcpy(r->work + len, *part, n);
        len += n;
    }
    r->work[len] = '\0';
    (void)crash_set_work(len > 0 ? &r->crash_work : NULL);
}

/* Returns the time. */
static uint64_t end_sync(struct runner *r)
{
    uint64_t now_ns = clock_now_ns(clock_real());
    if (r->sync_began_ns != 0) {
        loop_blame(r->loop, r->work, now_ns - r->sync_began_ns);
        r->sync_began_ns = 0;
        name_work(r, NULL);
    }
    return now_ns;
}

static void on_sync(void *arg, const char *controller, const char *key)
{
    struct runner *r = arg;
    r->sync_began_ns = end_sync(r);
    name_work(r, STRINGS(controller, " ", key));
}

static void on_change(void *arg, const char *controller, const struct kube_resource *resource,
                      const struct val *object)
{
    if (controller == NULL) {
        name_work(arg, NULL);
        return;
    }
    const char *namespace = meta_namespace(object);
    name_work(arg, STRINGS(controller, " ", resource->plural, " ", namespace,
                           namespace[0] != '\0' ? "/" : "", meta_name(object)));
}

static int64_t cpu_us(void *arg)
{
    struct runner *r = arg;
    return (int64_t)(cpu_watch_read_ns(&r->cpu) / 1000u);
}

/* A long step may have outlasted the Lease within this very turn. */
static bool may_act(const struct runner *r)
{
    return loop_now_ms(r->loop) + loop_turn_ms(r->loop) < r->until_ms;
}

static void start_manager(struct runner *r)
{
    const struct runner_config *config = &r->config;
    r->manager = manager_create(config->controllers, config->settings, (uint64_t)wall_us());
    r->sender = sender_create(config->client, config->use_accounts, on_done, r);
    r->discovery_pause_ms = DISCOVERY_SOON_MS;
    r->has_news = r->informers_wait = false;
    manager_set_time(r->manager, wall_us());
    manager_note_resumption(r->manager);
    manager_set_cpu_clock(r->manager, cpu_us, r);
    manager_on_sync(r->manager, on_sync, r);
    manager_on_change(r->manager, on_change, r);
    r->monitor = monitor_create(r->manager, config->client);
    discover(r->loop, &r->discovery_timer);
}

static void stop_manager(struct runner *r)
{
    loop_timer_clear(r->loop, &r->alarm);
    loop_timer_clear(r->loop, &r->discovery_timer);
    monitor_destroy(&r->monitor);
    fetch_cancel(&r->discovery_call);
    for (size_t i = 0; i < r->n_informers; i++) {
        informer_stop(&r->informers[i]);
    }
    sender_destroy(&r->sender);
    manager_destroy(&r->manager);
}

/* Queues, back-offs and the controllers' own notes hold dates. So after a step of the clock they all
 * start over, as under a new leader. */
static void on_granted(struct loop *loop, void *arg)
{
    struct runner *r = arg;
    int64_t now_us = wall_us(); /* before the look, so that no sync sees an unnoticed step */
    int64_t step_ms = clock_step_look(&r->clock);
    if (step_ms != 0) {
        log_warn(r->config.client->log, "the clock was set, so the controllers start over",
                 F_INT("seconds", step_ms / 1000));
        stop_manager(r);
        start_manager(r);
        loop_again(loop);
    }
    if (!r->has_news || !may_act(r)) {
        return;
    }
    uint64_t end_ns = clock_now_ns(clock_real()) + TURN_NS;
    manager_set_time(r->manager, now_us);
    do {
        r->has_news = manager_step(r->manager);
    } while (end_sync(r) < end_ns && r->has_news);
    if (!may_act(r)) {
        r->has_news = true;
        return;
    }
    for (struct action *action; (action = manager_next_action(r->manager)) != NULL;) {
        sender_send(r->sender, action);
    }
    if (r->informers_wait) {
        update_informers(r);
    }
    notice_extensions(r);
    monitor_note_turn(r->monitor);
    int64_t sleep_ms = (manager_wake_at_us(r->manager) - now_us) / 1000 + 1;
    if (r->has_news) {
        loop_again(loop);
    } else {
        set_no_later(r, &r->alarm, (uint64_t)(sleep_ms < SLEEP_MAX_MS ? sleep_ms : SLEEP_MAX_MS));
    }
}

struct runner *runner_start(const struct runner_config *config)
{
    struct runner *r = xalloc(sizeof(*r));
    *r = (struct runner){
        .config = *config,
        .loop = config->client->loop,
        .hook = {.run = on_granted, .arg = r},
        .until_ms = UINT64_MAX,
        .alarm.fire = on_alarm,
        .discovery_timer.fire = discover,
        .discovery_arena = xarena_create(0),
    };
    r->work = config->work != NULL ? config->work : r->own_work;
    r->crash_work = (struct crash_work){.activity = "running", .subject = r->work};
    config->client->metrics = config->metrics;
    (void)clock_step_look(&r->clock); /* the first reading */
    loop_hook_add(r->loop, &r->hook);
    start_manager(r);
    return r;
}

void runner_limit(struct runner *runner, uint64_t until_ms)
{
    if (!may_act(runner)) {
        prepare(runner);
        manager_note_resumption(runner->manager);
    }
    runner->until_ms = until_ms;
}

void runner_pause(struct runner *runner)
{
    runner->until_ms = 0;
    sender_abandon(runner->sender);
}

void runner_stop(struct runner **runner)
{
    struct runner *r = *runner;
    *runner = NULL;
    if (r == NULL) {
        return;
    }
    loop_hook_remove(r->loop, &r->hook);
    stop_manager(r);
    arena_destroy(&r->discovery_arena);
    free(r->informers);
    free(r);
}
