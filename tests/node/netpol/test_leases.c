/* test_leases.c - three nodes with three addresses each start and stop pods, lose their links and
 * reboot. No node may take a running pod for another one. PINTLE_SEED=n starts at that seed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "node/netpol/leases.h"

#define SEEDS 40u
#define STEPS 3000u
#define N_NODES 3u
#define N_ADDRESSES 3u /* of each node, numbered from 1 */
#define N_SLOTS 3u     /* for the pods of each node */
#define NOT_READY_MS 55000u
#define LAG_MAX_MS 35000u /* of a watch whose link works */

/* Each shows that the test notices the lack of one part. */
enum flaw { SOUND, NO_LEASES, NO_FILE, NO_ASKING, NO_OWN_RULES, N_FLAWS };

struct status {
    unsigned uid, address; /* 0: none */
};

/* The API at one revision. */
struct snapshot {
    struct status statuses[N_NODES][N_SLOTS];
};

struct pod {
    unsigned uid, address; /* 0: none */
    bool runs;
    int64_t written; /* the revision of its last status */
};

struct node {
    struct address_leases leases;
    struct pod pods[N_SLOTS], in_rules[N_SLOTS];
    uint64_t ticket, programmed_ticket;
    int64_t own_view, peer_view, stamp; /* revisions; an own_view of 0 is not listed yet */
    bool is_cut, is_excused;
    uint64_t link_changed_ms, caught_up_ms;
};

struct world {
    struct arena *a;
    enum flaw flaw;
    uint64_t random, now_ms;
    struct node nodes[N_NODES];
    struct snapshot *history;
    int64_t revision;
    unsigned n_uids, n_starts;
};

static unsigned draw(struct world *w, unsigned n)
{
    w->random = w->random * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)((w->random >> 33) % n);
}

static const char *address_text(struct world *w, unsigned address)
{
    return address != 0 ? str_printf(w->a, "10.0.0.%u", address) : NULL;
}

static void claim(struct world *w, struct address_facts *facts, unsigned uid, unsigned address)
{
    struct address_claim *c = xarena_alloc(w->a, sizeof(*c));
    *c = (struct address_claim){facts->claims, str_printf(w->a, "%u", uid),
                                address_text(w, address)};
    facts->claims = c;
}

static void update(struct world *w, unsigned i, int64_t seen_revision)
{
    struct node *n = &w->nodes[i];
    struct address_facts facts = {.has_all_claims = n->own_view != 0,
                                  .now_ms = w->now_ms,
                                  .revision = n->own_view,
                                  .ticket = n->ticket,
                                  .programmed_ticket =
                                      w->flaw == NO_OWN_RULES ? n->ticket : n->programmed_ticket,
                                  .seen_revision = seen_revision};
    for (unsigned s = 0; s < N_SLOTS; s++) {
        const struct status stored = w->history[n->own_view].statuses[i][s];
        if (stored.address != 0) {
            claim(w, &facts, stored.uid, stored.address);
        }
        if (n->pods[s].address != 0) {
            claim(w, &facts, n->pods[s].uid, n->pods[s].address);
        }
        if (n->pods[s].written > n->own_view) {
            claim(w, &facts, n->pods[s].uid, 0);
        }
    }
    address_leases_update(&n->leases, &facts);
}

static void publish(struct world *w, unsigned i, unsigned slot, struct status status)
{
    w->history[w->revision + 1] = w->history[w->revision];
    w->history[++w->revision].statuses[i][slot] = status;
}

static void ask(struct world *w, unsigned i)
{
    int64_t seen = address_leases_awaited(&w->nodes[i].leases);
    for (unsigned k = 0; k < N_NODES && w->flaw != NO_ASKING; k++) {
        seen = k == i || w->nodes[k].is_excused ? seen : MIN(seen, w->nodes[k].stamp);
    }
    update(w, i, seen);
}

/* The runtime gives out any unused address: pins only make waiting rare. */
static void advance_pod(struct world *w, unsigned i, unsigned slot)
{
    struct node *n = &w->nodes[i];
    struct pod *pod = &n->pods[slot];
    const struct status stored = w->history[w->revision].statuses[i][slot];
    unsigned address = 1 + draw(w, N_ADDRESSES);
    for (unsigned s = 0; s < N_SLOTS; s++) {
        address = n->pods[s].address == address ? 0 : address;
    }
    if (!n->is_cut && pod->uid != 0 && stored.uid == pod->uid && stored.address != pod->address) {
        publish(w, i, slot, (struct status){pod->uid, pod->address});
        pod->written = w->revision;
    } else if (pod->uid != w->history[n->own_view].statuses[i][slot].uid && n->own_view != 0) {
        *pod = (struct pod){.uid = w->history[n->own_view].statuses[i][slot].uid};
        n->ticket++;
    } else if (pod->uid != 0 && pod->address == 0 && n->own_view != 0) {
        pod->address = address;
        n->ticket++;
    } else if (pod->address != 0 && !pod->runs) {
        pod->runs =
            w->flaw == NO_LEASES || address_leases_allow(&n->leases, address_text(w, pod->address),
                                                         str_printf(w->a, "%u", pod->uid));
        w->n_starts += pod->runs;
    }
}

static void reboot(struct world *w, struct node *n)
{
    const char *file = w->flaw == NO_FILE ? "" : address_leases_encode(&n->leases, w->a);
    address_leases_deinit(&n->leases);
    address_leases_decode(&n->leases, file);
    for (unsigned s = 0; s < N_SLOTS; s++) {
        n->pods[s] = n->in_rules[s] = (struct pod){0};
    }
    n->own_view = n->peer_view = 0;
}

static void catch_up(struct world *w, struct node *n)
{
    n->peer_view = w->revision;
    n->caught_up_ms = w->now_ms;
    n->is_excused = false;
}

/* A link that comes back stays until the watches have caught up. */
static void pass_time(struct world *w)
{
    w->now_ms += draw(w, 4000);
    for (struct node *n = w->nodes; n < w->nodes + N_NODES; n++) {
        n->is_excused |= n->is_cut && w->now_ms - n->link_changed_ms > NOT_READY_MS;
        if (!n->is_cut &&
            w->now_ms - MAX(n->link_changed_ms, n->caught_up_ms) > LAG_MAX_MS - 4000) {
            catch_up(w, n);
        }
    }
}

static void disturb(struct world *w, unsigned i, unsigned slot)
{
    struct node *n = &w->nodes[i];
    unsigned kind = draw(w, 10);
    if (kind < 6) { /* a deletion by force, and a successor */
        publish(w, i, slot, (struct status){.uid = ++w->n_uids});
    } else if (kind == 6) {
        reboot(w, n);
    } else if (n->is_cut || (kind == 7 && n->caught_up_ms >= n->link_changed_ms)) {
        n->is_cut = !n->is_cut;
        n->link_changed_ms = w->now_ms + 1;
        w->now_ms++;
    }
}

static void step(struct world *w, bool is_calm)
{
    unsigned i = draw(w, N_NODES);
    unsigned slot = draw(w, N_SLOTS);
    unsigned kind = draw(w, 20);
    struct node *n = &w->nodes[i];
    if (kind < 9) {
        advance_pod(w, i, slot);
    } else if (kind < 11) {
        pass_time(w);
    } else if (kind < 13 && !is_calm) {
        disturb(w, i, slot);
    } else if (kind == 13) {
        memcpy(n->in_rules, n->pods, sizeof(n->pods));
        n->programmed_ticket = n->ticket;
    } else if (n->is_cut) {
        n->is_cut = !is_calm;
    } else if (kind < 16) {
        n->own_view = w->revision;
    } else if (kind == 16) {
        catch_up(w, n);
    } else if (kind == 17) {
        n->stamp = MAX(n->stamp, n->peer_view);
    } else {
        ask(w, i);
    }
    update(w, i, 0);
    arena_reset(w->a);
}

static bool is_mistaken(const struct world *w, unsigned i, const struct pod *pod)
{
    bool mistaken = false;
    for (unsigned s = 0; s < N_SLOTS; s++) {
        const struct pod *own = &w->nodes[i].in_rules[s];
        mistaken |= own->address == pod->address && own->uid != pod->uid;
        for (unsigned k = 0; k < N_NODES; k++) {
            const struct status believed = w->history[w->nodes[k].peer_view].statuses[i][s];
            mistaken |= k != i && !w->nodes[k].is_excused && believed.address == pod->address &&
                        believed.uid != pod->uid;
        }
    }
    return mistaken;
}

/* Returns whether a pod was mistaken for another. */
static bool simulate(uint64_t seed, enum flaw flaw)
{
    struct world w = {.a = xarena_create(0), .flaw = flaw, .random = seed, .revision = 1};
    w.history = calloc(2 * STEPS + N_NODES * N_SLOTS + 2, sizeof(*w.history));
    bool mistaken = false;
    for (unsigned k = 0; k < N_NODES * N_SLOTS; k++) {
        publish(&w, k / N_SLOTS, k % N_SLOTS, (struct status){.uid = ++w.n_uids});
    }
    unsigned n_running = 0;
    for (unsigned turn = 0; turn < 2 * STEPS && !mistaken; turn++) {
        step(&w, turn >= STEPS);
        n_running = 0;
        for (unsigned k = 0; k < N_NODES * N_SLOTS; k++) {
            const struct pod *pod = &w.nodes[k / N_SLOTS].pods[k % N_SLOTS];
            mistaken |= pod->runs && is_mistaken(&w, k / N_SLOTS, pod);
            n_running += pod->runs;
        }
    }
    if (flaw == SOUND && (mistaken || n_running != N_NODES * N_SLOTS || w.n_starts < 20)) {
        fail_msg("PINTLE_SEED=%" PRIu64 ": mistaken: %d; %u pods run, after %u starts", seed,
                 mistaken, n_running, w.n_starts);
    }
    for (unsigned i = 0; i < N_NODES; i++) {
        address_leases_deinit(&w.nodes[i].leases);
    }
    free(w.history);
    arena_destroy(&w.a);
    return mistaken;
}

static void no_pod_is_mistaken_and_a_full_range_fills_again(void **state)
{
    (void)state;
    const char *given = getenv("PINTLE_SEED");
    uint64_t first = given != NULL ? strtoull(given, NULL, 10) : 1;
    for (uint64_t seed = first; seed - first < SEEDS; seed++) {
        simulate(seed, SOUND);
    }
}

static void each_flaw_is_noticed(void **state)
{
    (void)state;
    for (enum flaw flaw = NO_LEASES; flaw < N_FLAWS; flaw++) {
        for (uint64_t seed = 1; !simulate(seed, flaw); seed++) {
            if (seed == SEEDS) {
                fail_msg("flaw %d", flaw);
            }
        }
    }
}

static void without_answers_a_lease_ends_after_its_rest(void **state)
{
    (void)state;
    struct address_leases leases = {0};
    const struct address_claim unsettled = {.uid = "old"};
    struct address_facts facts = {.revision = 5};
    address_leases_decode(&leases, "\nFD00::0002 old\r\n../file old\n10.0.0.2\n");
    assert_int_equal(leases.all.n, 1);
    address_leases_update(&leases, &facts);
    facts.has_all_claims = true;
    facts.claims = &unsettled;
    address_leases_update(&leases, &facts);
    assert_int_equal(address_leases_awaited(&leases), 0);
    facts.claims = NULL;
    facts.now_ms = ADDRESS_REST_MS;
    address_leases_update(&leases, &facts);
    assert_int_equal(address_leases_awaited(&leases), 5);
    facts.now_ms += ADDRESS_REST_MS - 1;
    assert_true(address_leases_update(&leases, &facts));
    assert_true(address_leases_allow(&leases, "fd00::2", "old"));
    assert_false(address_leases_allow(&leases, "fd00::2", "new"));
    facts.now_ms++;
    assert_false(address_leases_update(&leases, &facts));
    assert_true(address_leases_allow(&leases, "fd00::2", "new"));
    address_leases_deinit(&leases);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_pod_is_mistaken_and_a_full_range_fills_again),
        cmocka_unit_test(each_flaw_is_noticed),
        cmocka_unit_test(without_answers_a_lease_ends_after_its_rest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
