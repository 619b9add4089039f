/* test_rotation.c - rotations among hosts that crash, stay away and read their files late.
 *
 * A key is a word, and its certificate is that word in brackets. After each event, every host has
 * to accept what every other one presents, whether it is running or not.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/keys/rotation.h"
#include "cluster/settings/encryption.h"

#define SEEDS 60u
#define EVENTS 1500u
#define SERVERS 3u
#define NODES 3u
#define RELOAD_MS 1000u
#define GRACE_MS 4000u
#define N_SIGNING (ROTATE_TOKEN_KEY + 1)

struct keyring {
    const char *presents[N_SIGNING], *accepts[N_SIGNING];
};

/* A process goes on with `loaded` for a while after its files have changed. */
struct process {
    bool runs;
    struct keyring files, loaded;
    uint64_t changed_ms;
    const char *step;
};

struct node {
    struct process process;
    const char *begun;              /* the step for which it has renewed, since its start */
    const char *token, *token_read; /* the key behind its pod's file, and behind its memory */
    uint64_t token_ms;
    bool is_behind;
};

struct world {
    struct arena *arena;
    uint64_t random, now_ms;
    const struct fileset *set;
    struct rotation_progress progress;
    struct process servers[SERVERS];
    struct node nodes[NODES];
    size_t leader;
    struct rotation_memory memory;
    const char *objects_step;
    struct keyring before; /* the last rotation */
    unsigned n_keys, n_finished;
};

static const char *const names[] = {"a", "b", "c", "d", "e", "f"};

static unsigned draw(struct world *w, unsigned below)
{
    w->random = w->random * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(w->random >> 33) % below;
}

static const char *file_text(struct world *w, enum rotation_part part, const char *ending)
{
    const char *name = rotation_file_of(w->arena, part, ending);
    if (fileset_find(w->set, name) != NULL) {
        return (const char *)fileset_content(w->arena, w->set, name).data;
    }
    return str_eq(ending, ".key") ? "first" : str_eq(ending, ".crt") ? "[first]" : "";
}

static struct keyring keyring_of_set(struct world *w)
{
    struct keyring ring;
    for (enum rotation_part part = 0; part < N_SIGNING; part++) {
        ring.presents[part] = file_text(w, part, ".key");
        const char *own = str_printf(w->arena, "[%s]", ring.presents[part]);
        ring.accepts[part] =
            part == ROTATE_TOKEN_KEY
                ? str_printf(w->arena, "%s[%s]", own, file_text(w, part, ROTATION_SPARE_KEY))
                : file_text(w, part, ".crt");
        assert_true(str_starts(ring.accepts[part], own)); /* the first certificate signs */
    }
    return ring;
}

static struct world new_world(struct arena *a, uint64_t seed)
{
    struct world w = {.arena = a, .random = seed, .now_ms = 1, .objects_step = ""};
    struct fileset *set = fileset_copy(a, NULL);
    assert_non_null(fileset_put(a, set, FILESET_FLAGS, slice_str("{}")));
    assert_non_null(fileset_put(a, set, ENCRYPTION_OWN,
                                slice_str(encryption_own_config(a, "k", slice_str("first")))));
    w.set = set;
    assert_true(shape_decode(a, rotation_progress_shape, NULL, &w.progress));
    const struct keyring ring = keyring_of_set(&w);
    const struct process process = {.runs = true, .files = ring, .loaded = ring, .step = ""};
    for (size_t i = 0; i < SERVERS; i++) {
        w.servers[i] = process;
    }
    for (size_t i = 0; i < NODES; i++) {
        w.nodes[i] = (struct node){process, "", "first", "first", 0, false};
    }
    return w;
}

static struct rotation_view view_of(struct world *w)
{
    struct rotation_host *hosts = xarena_calloc(w->arena, SERVERS + NODES, sizeof(*hosts));
    for (size_t i = 0; i < SERVERS; i++) {
        hosts[i] = (struct rotation_host){names[i], true,
                                          w->servers[i].runs ? w->servers[i].step : NULL, ""};
    }
    for (size_t i = 0; i < NODES; i++) {
        hosts[SERVERS + i] =
            (struct rotation_host){names[SERVERS + i], false, w->nodes[i].process.step, ""};
    }
    return (struct rotation_view){w->set, &w->progress, hosts, SERVERS + NODES};
}

static struct rotation_keys new_keys(struct world *w)
{
    struct rotation_keys keys = {.id = str_printf(w->arena, "k%u", ++w->n_keys)};
    for (enum rotation_part part = 0; part < N_ROTATION_PARTS; part++) {
        keys.keys[part] = slice_str(keys.id);
        if (part < N_SIGNING) {
            keys.old_keys[part] = slice_str(file_text(w, part, ".key"));
        }
        if (part < ROTATE_TOKEN_KEY) {
            keys.certificates[part] = slice_str(str_printf(w->arena, "[%s]", keys.id));
            keys.old_certificates[part] = slice_str(file_text(w, part, ".crt"));
        }
    }
    keys.chain = slice_str(str_printf(w->arena, "%s by %s", keys.id, file_text(w, 0, ".key")));
    return keys;
}

static struct rotation_start start(struct world *w, struct rotation_request request)
{
    const struct rotation_view view = view_of(w);
    const struct rotation_keys keys = new_keys(w);
    request.grace_ms = GRACE_MS;
    return rotation_start(w->arena, &view, &request, &keys);
}

static void set_progress(struct world *w, const struct rotation_progress *progress)
{
    const struct val *stored = shape_encode(w->arena, rotation_progress_shape, progress);
    w->progress = (struct rotation_progress){0};
    assert_true(shape_decode(w->arena, rotation_progress_shape, stored, &w->progress));
    for (size_t i = 0; i < NODES; i++) {
        w->nodes[i].is_behind |= str_in(names[SERVERS + i], w->progress.left_behind);
    }
}

static void type_command(struct world *w, bool may_crash)
{
    const char *part = draw(w, 2) == 0 ? rotation_part_names[draw(w, N_ROTATION_PARTS)] : NULL;
    const char *host = draw(w, 6) == 0 ? names[draw(w, SERVERS + NODES)] : NULL;
    const struct rotation_start result =
        start(w, (struct rotation_request){.parts = STRINGS(part), .left_behind = STRINGS(host)});
    if (result.refusal != NULL) {
        assert_null(result.set);
        return;
    }
    if (result.set != NULL) {
        w->before = keyring_of_set(w);
        w->set = result.set;
    }
    if (!may_crash || draw(w, 3) != 0) {
        set_progress(w, &result.progress);
    }
}

static void check_old_keys_are_gone(struct world *w)
{
    const struct rotation rotation = rotation_of(w->arena, w->set);
    for (enum rotation_part part = 0; part < N_SIGNING; part++) {
        const char *old = str_printf(w->arena, "[%s]", w->before.presents[part]);
        bool stays = !rotation_has(&rotation, part) &&
                     !(part == ROTATE_TOKEN_KEY && rotation_has(&rotation, ROTATE_RSA_TOKEN_KEY));
        for (size_t i = 0; i < SERVERS; i++) {
            assert_int_equal(strstr(w->servers[i].loaded.accepts[part], old) != NULL, stays);
        }
        for (size_t i = 0; part == ROTATE_CA && i < NODES; i++) {
            const char *accepts = w->nodes[i].process.loaded.accepts[part];
            assert_true(w->nodes[i].is_behind || (strstr(accepts, old) != NULL) == stays);
        }
    }
    assert_true(!rotation_has(&rotation, ROTATE_ENCRYPTION_KEY) ||
                encryption_stage_of(w->set) == ENCRYPTION_SETTLED);
}

static void lead(struct world *w)
{
    const struct rotation_view view = view_of(w);
    const struct rotation rotation = rotation_of(w->arena, w->set);
    const char *step = rotation_step(w->arena, &rotation);
    const struct rotation_action action = rotation_next(w->arena, &view, &w->memory, w->now_ms);
    bool finishes = action.kind == ROTATION_WRITE_PROGRESS && action.progress.finished;
    if (finishes || action.kind == ROTATION_PROPOSE) {
        assert_string_equal(w->objects_step, step);
    }
    if (action.kind == ROTATION_UPDATE_OBJECTS) {
        w->objects_step = step;
        w->memory.objects_updated = true;
    } else if (action.kind == ROTATION_PROPOSE) {
        w->set = action.set;
    } else if (action.kind == ROTATION_WRITE_PROGRESS) {
        set_progress(w, &action.progress);
    }
    if (finishes) {
        check_old_keys_are_gone(w);
        w->n_finished++;
    }
}

static void install(struct world *w, struct process *server)
{
    const struct rotation rotation = rotation_of(w->arena, w->set);
    const char *step = rotation_step(w->arena, &rotation);
    if (server->runs && !str_eq(step, server->step)) {
        *server = (struct process){true, keyring_of_set(w), server->loaded, w->now_ms, step};
    }
}

static void renew(struct world *w, struct node *node, const struct process *server)
{
    const char *step = w->progress.node_step;
    if (!node->process.runs || !server->runs || str_eq(node->process.step, step)) {
        return;
    }
    if (str_eq(node->begun, step)) {
        node->process.step = step;
        return;
    }
    node->begun = step;
    node->process.files = server->files;
    node->process.changed_ms = node->token_ms = w->now_ms;
    node->token = server->loaded.presents[ROTATE_TOKEN_KEY];
}

static void move_encryption(struct world *w)
{
    struct fileset *next = fileset_copy(w->arena, w->set);
    if (encryption_stage_of(next) == ENCRYPTION_READING) {
        encryption_promote(w->arena, next);
    } else if (encryption_stage_of(next) == ENCRYPTION_REWRITING) {
        encryption_drop_former(next);
    }
    w->set = next;
}

static void pass_time(struct world *w, uint64_t ms)
{
    w->now_ms += ms;
    for (size_t i = 0; i < SERVERS + NODES; i++) {
        struct process *p = i < SERVERS ? &w->servers[i] : &w->nodes[i - SERVERS].process;
        p->loaded = w->now_ms >= p->changed_ms + RELOAD_MS ? p->files : p->loaded;
    }
    for (struct node *node = w->nodes; node < w->nodes + NODES; node++) {
        node->token_read = w->now_ms >= node->token_ms + GRACE_MS ? node->token : node->token_read;
    }
}

static void check_accepts(const struct process *host, enum rotation_part part, const char *key)
{
    char certificate[32];
    (void)snprintf(certificate, sizeof(certificate), "[%s]", key);
    assert_non_null(strstr(host->files.accepts[part], certificate));
    assert_non_null(strstr(host->loaded.accepts[part], certificate));
}

static void check_presents(const struct process *to, const struct process *from,
                           enum rotation_part part)
{
    check_accepts(to, part, from->files.presents[part]);
    check_accepts(to, part, from->loaded.presents[part]);
}

static void check_all_understand_each_other(const struct world *w)
{
    for (const struct process *server = w->servers; server < w->servers + SERVERS; server++) {
        for (size_t i = 0; i < (size_t)SERVERS * N_SIGNING; i++) {
            check_presents(server, &w->servers[i % SERVERS], (enum rotation_part)(i / SERVERS));
        }
        for (const struct node *node = w->nodes; node < w->nodes + NODES; node++) {
            if (!node->is_behind) {
                check_presents(server, &node->process, ROTATE_CA);
                check_presents(&node->process, server, ROTATE_CA);
                check_accepts(server, ROTATE_TOKEN_KEY, node->token_read);
            }
        }
    }
}

static void disturb(struct world *w)
{
    size_t i = draw(w, SERVERS + NODES);
    if (i >= SERVERS) {
        w->nodes[i - SERVERS].process.runs = false;
        w->nodes[i - SERVERS].begun = "";
        return;
    }
    w->servers[i].runs = draw(w, 2) == 0;
    w->leader = draw(w, SERVERS);
    w->memory = (struct rotation_memory){0};
}

static void happen(struct world *w, bool is_calm)
{
    unsigned event = draw(w, 100);
    if (event < 30 && w->servers[w->leader].runs) {
        lead(w);
    } else if (event >= 30 && event < 42) {
        install(w, &w->servers[draw(w, SERVERS)]);
    } else if (event >= 42 && event < 62) {
        struct node *node = &w->nodes[draw(w, NODES)];
        renew(w, node, &w->servers[draw(w, SERVERS)]);
    } else if (event >= 62 && event < 85) {
        pass_time(w, draw(w, 900));
    } else if (event >= 85 && event < 95) {
        size_t i = draw(w, SERVERS + NODES);
        (i < SERVERS ? &w->servers[i] : &w->nodes[i - SERVERS].process)->runs = true;
    } else if (event == 95) {
        move_encryption(w);
    } else if (event == 96 && !is_calm) {
        type_command(w, true);
    } else if (event > 96 && !is_calm) {
        disturb(w);
    }
    check_all_understand_each_other(w);
}

static void finish(struct world *w)
{
    for (unsigned i = 0; i < 10 * EVENTS; i++) {
        const struct rotation_view view = view_of(w);
        if (!rotation_is_under_way(w->arena, &view)) {
            return;
        }
        happen(w, true);
    }
    fail_msg("the rotation does not end");
}

static void hosts_understand_each_other_at_every_point(void **state)
{
    (void)state;
    const char *given = getenv("PINTLE_SEEDS");
    uint64_t n_seeds = given != NULL ? strtoull(given, NULL, 10) : SEEDS;
    unsigned n_finished = 0;
    for (uint64_t seed = 1; seed <= n_seeds; seed++) {
        struct arena *a = xarena_create(0);
        struct world w = new_world(a, seed);
        for (unsigned i = 0; i < EVENTS; i++) {
            happen(&w, false);
        }
        finish(&w);
        n_finished += w.n_finished;
        arena_destroy(&a);
    }
    assert_true(n_finished >= n_seeds);
}

static void begin_all(struct world *w)
{
    const struct rotation_start result = start(w, (struct rotation_request){0});
    assert_null(result.refusal);
    w->before = keyring_of_set(w);
    w->set = result.set;
}

static void a_host_that_is_off_is_named_and_only_a_node_is_left_behind(void **state)
{
    struct world w = new_world(*state, 1);
    w.servers[2].runs = w.nodes[0].process.runs = false;
    begin_all(&w);
    for (size_t absent = 2; absent <= SERVERS; absent++) {
        for (unsigned i = 0; i < 30; i++) {
            for (size_t k = 0; k < SERVERS; k++) {
                install(&w, &w.servers[k]);
                renew(&w, &w.nodes[k], &w.servers[0]);
            }
            lead(&w);
            pass_time(&w, 1000);
        }
        assert_string_equal(w.progress.phase, "trust");
        assert_string_equal(w.progress.waits_for, names[absent]);
        const struct rotation_start result =
            start(&w, (struct rotation_request){.left_behind = STRINGS(names[absent])});
        assert_int_equal(result.refusal != NULL, absent < SERVERS);
        assert_null(result.set);
        w.servers[2].runs = true;
    }
}

static void a_request_that_cannot_be_met_is_refused(void **state)
{
    struct world w = new_world(*state, 1);
    assert_non_null(start(&w, (struct rotation_request){.parts = STRINGS("CA")}).refusal);
    assert_non_null(start(&w, (struct rotation_request){.left_behind = STRINGS("x")}).refusal);

    const struct rotation_host unfit = {"a", true, "", "does not run under `up`"};
    const struct rotation_view view = {w.set, &w.progress, &unfit, 1};
    const struct rotation_keys keys = new_keys(&w);
    assert_string_equal(
        rotation_start(w.arena, &view, &(struct rotation_request){0}, &keys).refusal,
        "the server a does not run under `up`");

    const struct rotation_view all = view_of(&w);
    struct rotation_keys rsa_only = keys;
    rsa_only.keys[ROTATE_RSA_TOKEN_KEY] = slice_str("");
    const struct rotation_request second = {.parts = STRINGS("rsa-token-key")};
    assert_non_null(rotation_start(w.arena, &all, &second, &rsa_only).refusal);
    assert_false(str_in("rsa-token-key", start(&w, (struct rotation_request){0}).progress.parts));

    struct fileset *plain = fileset_copy(w.arena, w.set);
    fileset_remove(plain, ENCRYPTION_OWN);
    w.set = plain;
    assert_non_null(
        start(&w, (struct rotation_request){.parts = STRINGS("encryption-key")}).refusal);
    assert_string_equal(start(&w, (struct rotation_request){0}).note,
                        "this cluster has no encryption key");
    fileset_remove(plain, FILESET_FLAGS);
    assert_non_null(strstr(start(&w, (struct rotation_request){0}).note, "--share-settings"));

    w.set = start(&w, (struct rotation_request){.parts = STRINGS("ca")}).set;
    assert_non_null(start(&w, (struct rotation_request){.parts = STRINGS("token-key")}).refusal);
    assert_true(start(&w, (struct rotation_request){0}).note[0] != '\0');
}

/* Otherwise the next command would only wait for the old rotation, and report it as its own. */
static void a_store_from_before_the_keys_needs_no_host(void **state)
{
    struct world w = new_world(*state, 1);
    const struct rotation_progress restored = w.progress;
    begin_all(&w);
    finish(&w);
    w.progress = restored;
    w.memory = (struct rotation_memory){0};
    w.objects_step = "";
    w.servers[2].runs = false;
    assert_non_null(start(&w, (struct rotation_request){0}).set);
    lead(&w);
    lead(&w);
    assert_true(w.progress.finished);
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hosts_understand_each_other_at_every_point),
        cmocka_unit_test_prestate(a_host_that_is_off_is_named_and_only_a_node_is_left_behind, a),
        cmocka_unit_test_prestate(a_request_that_cannot_be_met_is_refused, a),
        cmocka_unit_test_prestate(a_store_from_before_the_keys_needs_no_host, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
