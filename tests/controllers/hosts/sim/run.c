/* run.c - one seed: a cluster is set up, goes through a storm, and is repaired by `status`. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "tests/controllers/hosts/sim/sim.h"
#include "tests/controllers/sim/seeds.h"

#define START_S INT64_C(1800000000)
#define DEPTH_MAX 4u
#define WRITE_RATE 120u /* on each server in each tick, in a thousand */

enum accident { POWER, CUT, CLOCK, ADDRESS, CLONE, DISK, STORE, VOLUME, N_KINDS };

unsigned sim_below(struct sim *s, size_t n)
{
    return (unsigned)rng_below(&s->rng, n);
}

const char *sim_unique(struct sim *s, const char *kind)
{
    return str_printf(s->arena, "%s%" PRIu64, kind, ++s->serial);
}

int64_t sim_clock_s(const struct sim *s, const struct sim_host *h)
{
    return START_S + (int64_t)(s->now_ms / 1000) + h->clock_ahead_s;
}

void sim_trace(struct sim *s, const struct sim_host *h, const char *fmt, ...)
{
    s->digest = s->digest * 31 + hash64(fmt, strlen(fmt)) + s->now_ms + (uint64_t)(h - s->hosts);
    if (s->traces && !s->failed) {
        va_list args;
        va_start(args, fmt);
        printf("%5" PRIu64 " %s/%-1s  ", s->now_ms / 1000, h->label, h->disk.identity.name);
        (void)vprintf(fmt, args); /* a trace is only a help */
        va_end(args);
        printf("\n");
    }
}

void sim_keep(struct sim *s, const struct shape_member *shape, const void *value, void *out,
              size_t bytes)
{
    const struct val *tree = val_copy(s->arena, shape_encode(s->arena, shape, value));
    memset(out, 0, bytes);
    ASSERT(shape_decode(s->arena, shape, tree, out));
}

bool sim_survives(struct sim *s, struct sim_host *h, struct child *process)
{
    if (!rng_chance(&s->rng, s->crash_rate)) {
        return true;
    }
    if (sim_below(s, 2) == 0) {
        host_power_off(s, h);
        return false;
    }
    sim_trace(s, h, "is killed");
    if (process != NULL) {
        child_end(s, h, process, 137);
    }
    return false;
}

/* --- accidents --- */

/* An image of a virtual machine often keeps the machine id. */
static void clone_host(struct sim *s, struct sim_host *h)
{
    const struct sim_host *original = &s->hosts[sim_below(s, HOSTS)];
    if (original != h && !original->is_unmounted && !h->disk.has_keys) {
        h->machine_id = sim_below(s, 3) == 0 ? original->machine_id : sim_unique(s, "machine");
        sim_trace(s, h, "becomes a clone of %s, with %s machine id", original->label,
                  h->machine_id == original->machine_id ? "its" : "a new");
        host_replace_disk(s, h, original->disk);
    }
}

/* The volume with the store is missing at one boot, and back at the next. */
static void toggle_volume(struct sim *s, struct sim_host *h)
{
    const struct store store = h->disk.store;
    if (store.log != NULL || h->is_unmounted) {
        host_power_off(s, h);
        h->disk.store = h->unmounted;
        h->is_unmounted = !h->is_unmounted;
        h->unmounted = h->is_unmounted ? store : (struct store){0};
        sim_trace(s, h, "%s its volume", h->is_unmounted ? "lacks" : "has");
        judge_store_gone(s, h, &store, true);
        host_power_on(s, h);
    }
}

/* Without an endpoint, a cluster has to keep some address that each host knows. */
static void move_host(struct sim *s, struct sim_host *h)
{
    bool is_known = h->disk.record == NULL || !h->disk.has_keys;
    size_t peers = 0;
    bool all_know = true;
    EACH_HOST (other, s) {
        const struct cluster_record *record = other->disk.record;
        peers += other->settings != NULL && other->disk.store.log == h->disk.store.log &&
                 store_has_leader(other);
        all_know = all_know && (record == NULL || h->disk.record == NULL ||
                                !str_eq(record->id, h->disk.record->id) ||
                                record->generation == h->disk.record->generation);
    }
    if (is_known || (peers >= 3 && all_know)) {
        h->address = str_printf(s->arena, "10.0.0.%" PRIu64, ++s->serial);
        sim_trace(s, h, "gets the address %s", h->address);
    }
}

static void have_accident(struct sim *s)
{
    static const int64_t offsets_s[] = {0, 90, -90, 32400, -32400, 40000000, -40000000};
    struct sim_host *h = &s->hosts[sim_below(s, HOSTS)];
    unsigned kind = sim_below(s, N_KINDS + 6);
    kind = kind < N_KINDS ? kind : kind < N_KINDS + 2 ? POWER : CUT;
    if ((s->accidents_on >> kind & 1) == 0 || !h->is_on) {
        return;
    }
    if (kind == POWER) {
        host_power_off(s, h);
    } else if (kind == CUT) {
        h->side = 1 + (sim_below(s, 4) == 0);
        sim_trace(s, h, "is on side %u", h->side);
    } else if (kind == CLOCK) {
        h->clock_ahead_s = offsets_s[sim_below(s, ARRAY_LEN(offsets_s))];
        sim_trace(s, h, "has its clock %" PRId64 " s ahead", h->clock_ahead_s);
    } else if (kind == ADDRESS) {
        move_host(s, h);
    } else if (kind == CLONE) {
        clone_host(s, h);
    } else if (kind == DISK || (kind == STORE && h->disk.store.log != NULL)) {
        struct disk disk = kind == DISK ? disk_empty(s) : h->disk;
        disk.store = (struct store){0};
        sim_trace(s, h, "loses its %s", kind == DISK ? "disk" : "store");
        host_replace_disk(s, h, disk);
    } else if (kind == VOLUME) {
        toggle_volume(s, h);
    }
}

static void recover(struct sim *s)
{
    struct sim_host *h = &s->hosts[sim_below(s, HOSTS)];
    if (!h->is_on) {
        host_power_on(s, h);
    } else if (h->side != 0 && sim_below(s, 2) == 0) {
        h->side = 0;
        sim_trace(s, h, "is on side 0");
    }
}

/* --- time --- */

void sim_tick(struct sim *s)
{
    struct arena *a = xarena_create(0);
    s->now_ms += 1000;
    s->depth++;
    if (rng_chance(&s->rng, s->accident_rate)) {
        have_accident(s);
    }
    if (s->command_rate > 0 && sim_below(s, 4) == 0) {
        recover(s);
    }
    store_settle(s);
    for (size_t i = 0, first = sim_below(s, HOSTS); i < HOSTS; i++) {
        struct sim_host *h = &s->hosts[(first + i) % HOSTS];
        host_tick(s, h, a);
        server_tick(s, h, a);
        node_tick(s, h, a);
        if (s->command_rate > 0 && h->settings != NULL && store_has_leader(h) &&
            rng_chance(&s->rng, WRITE_RATE)) {
            (void)store_write(s, h); /* the judge knows it */
        }
    }
    arena_destroy(&a);
    if (s->depth < DEPTH_MAX && rng_chance(&s->rng, s->command_rate)) {
        command_at_random(s);
    }
    s->depth--;
}

void sim_wait(struct sim *s, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        sim_tick(s);
    }
}

void sim_race(struct sim *s)
{
    if (s->depth < DEPTH_MAX && rng_chance(&s->rng, s->race_rate)) {
        unsigned command_rate = s->command_rate;
        s->command_rate = 1; /* a command would hold the caller for longer than any call lasts */
        sim_tick(s);
        s->command_rate = command_rate;
    }
}

static void set_up(struct sim *s)
{
    static const unsigned n_servers[] = {1, 2, 3, 3, 3, 3, 4, 5};
    unsigned servers = n_servers[sim_below(s, ARRAY_LEN(n_servers))];
    unsigned workers = sim_below(s, HOSTS - servers + 1);
    EACH_HOST (h, s) {
        *h = (struct sim_host){.label = name_at((size_t)(h - s->hosts)),
                               .machine_id = sim_unique(s, "machine"),
                               .disk = disk_empty(s)};
        h->address = str_printf(s->arena, "10.0.0.%" PRIu64, ++s->serial);
    }
    EACH_HOST (h, s) {
        host_power_on(s, h);
    }
    for (unsigned i = 0; i < servers + workers; i++) {
        const struct token *token = i > 0 ? command_invite(s, s->hosts, i < servers) : NULL;
        sim_require(s, command_up(s, &s->hosts[i], token, s->hosts[i].label), &s->hosts[i],
                    "the manual's path works");
    }
    sim_wait(s, 4);
    sim_require(s, command_backup(s, s->hosts), s->hosts, "the manual's path works");
}

/* Each seed has only some kinds of trouble, so that the others do not hide them. */
static void storm(struct sim *s)
{
    static const unsigned rates[] = {0, 10, 30, 80};
    s->commands_on = (uint32_t)rng_next(&s->rng);
    s->commands_on |= (uint32_t)rng_next(&s->rng); /* three in four */
    s->accidents_on = (uint32_t)rng_next(&s->rng) | (sim_below(s, 2) == 0 ? 1u << CUT : 0);
    s->command_rate = 40 + rates[sim_below(s, ARRAY_LEN(rates))];
    s->accident_rate = 20 + 2 * rates[sim_below(s, ARRAY_LEN(rates))];
    s->crash_rate = rates[sim_below(s, ARRAY_LEN(rates))];
    s->race_rate = 4 * rates[sim_below(s, ARRAY_LEN(rates))];
    for (uint64_t end_ms = s->now_ms + (40 + sim_below(s, 200)) * UINT64_C(1000);
         s->now_ms < end_ms && !s->failed;) {
        sim_tick(s);
    }
    s->command_rate = s->accident_rate = s->crash_rate = s->race_rate = 0;
}

struct sim_result sim_run(uint64_t seed)
{
    struct arena *a = xarena_create(0);
    struct sim *s = xarena_calloc(a, 1, sizeof(*s));
    s->seed = s->rng.state = seed;
    s->arena = a;
    s->traces = getenv("PINTLE_WORLD_TRACE") != NULL;
    set_up(s);
    storm(s);
    sim_trace(s, s->hosts, "the storm is over");
    judge_calm(s);
    sim_require(s, advice_follow(s), NULL, "the advice of `status` leaves no fault");
    if (!s->failed) {
        judge_end(s);
    }
    const struct sim_result result = {s->failed, s->digest, s->n_requests,
                                      (int64_t)(s->now_ms / 1000)};
    arena_destroy(&a);
    return result;
}
