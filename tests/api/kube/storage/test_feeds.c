/* The feeds of two loops over a model store whose watches lag and fail at random. What a reader gets
 * is compared with its selectors applied to the trees of the whole history. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/storage/feed_internal.h"
#include "tests/api/kube/storage/draw.h"
#include "tests/api/kube/storage/model_store.h"

#define PODS KUBE_RESOURCE(pods)
#define N_SEEDS 120u
#define N_STEPS 500u
/* The strict build yields for each reader that it replays. It gets so many further turns in which
 * no time passes, or the journal would expire before a crowd is served. */
#define STRICT_TURNS 32u
#define N_READERS 14u
#define N_PLAIN_READERS 2u /* of those; they take events, as views do */
#define N_LOOPS 2u
#define TURN_MS 50u

static const char *const words[] = {"a", "b", "c"};
static const char *const label_texts[] = {
    "",     "",           "app=a", "app=b,tier=c",     "app in (a,b)", "app!=a",
    "tier", "!tier,app=", "tier=", "tier notin (b,c)", "app=a,tier",   "app in (b,c),tier=a"};
static const char *const field_texts[] = {"",
                                          "",
                                          "",
                                          "spec.nodeName=a",
                                          "spec.nodeName=",
                                          "status.phase!=b",
                                          "status.phase=c,spec.nodeName=b",
                                          "metadata.name=a",
                                          "metadata.name!=z",
                                          "metadata.name=z,status.phase=a",
                                          "metadata.namespace=b",
                                          "metadata.namespace!=a"};

struct world {
    struct store store;
    struct storage_call call;
    struct kube_storage *loops[N_LOOPS];
    const struct val *trees[MODEL_EVENTS_MAX][CHANGE_STATES];
    struct dice dice;
    size_t n_encoded;
    bool is_paused; /* the model's watches move only when the scenario says so */
    void (*scenario)(struct world *w);
    bool done;
};

struct follower {
    struct world *world;
    struct selector labels, fields;
    struct feed_form form;
    struct feed_spec spec;
    struct feed_reader *reader;
    size_t next; /* in the history */
    size_t n_taken;
    unsigned full_one_in; /* 0: never */
    int64_t full_at;
    int failure;
};

static unsigned draw(struct world *w, size_t bound)
{
    return roll(&w->dice, bound);
}

static const char *draw_word(struct world *w)
{
    return words[draw(w, ARRAY_LEN(words))];
}

static struct storage_change draw_put(struct world *w, const char *namespace, const char *name)
{
    static const char *const paths[] = {"metadata.labels.app", "metadata.labels.tier",
                                        "spec.nodeName", "status.phase"};
    struct arena *a = w->call.arena;
    struct val *pod = val_new_map(a);
    val_set_str(a, pod, "metadata.name", name);
    val_set_str(a, pod, "metadata.namespace", namespace);
    for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
        if (draw(w, 5) > 0) {
            val_set_str(a, pod, paths[i], draw(w, 6) > 0 ? draw_word(w) : "");
        }
    }
    return (struct storage_change){.resource = PODS,
                                   .namespace = namespace,
                                   .name = name,
                                   .revision = STORAGE_ANY_REVISION,
                                   .json = storage_encode(a, PODS, pod)};
}

static void put_pod(struct world *w, const char *namespace)
{
    struct storage_change change = draw_put(w, namespace, draw_word(w));
    assert_null(storage_commit(&w->call, &change, 1, NULL));
}

static void write_pods(struct world *w)
{
    struct storage_change changes[2];
    for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
        const char *namespace = draw_word(w);
        changes[i] = draw_put(w, namespace, i == 0 ? draw_word(w) : "z");
        changes[i].action = draw(w, 4) == 0 ? STORAGE_DELETE : STORAGE_PUT;
    }
    assert_null(storage_commit(&w->call, changes, 1 + draw(w, 2), NULL));
}

static void write_elsewhere(struct world *w)
{
    int64_t revision = 0;
    w->store.revision++; /* the model holds only the watched keys */
    assert_null(storage_revision(&w->call, &revision));
}

static void run_scenario(struct task *task, void *arg)
{
    struct world *w = arg;
    w->call.task = task;
    w->scenario(w);
    w->done = true;
}

/* While the scenario is suspended, time passes and every watch moves. */
static void play(void (*scenario)(struct world *w), unsigned n_seeds)
{
    for (unsigned seed = 1; seed <= n_seeds; seed++) {
        struct arena *a = xarena_create(0);
        struct world *w = xarena_calloc(a, 1, sizeof(*w));
        struct storage_config config = {.store = &w->store, .loop = loop_create(0)};
        config.tasks = task_pool_create(config.loop);
        w->store.arena = a;
        w->store.revision = 1;
        for (size_t i = 0; i < N_LOOPS; i++) {
            w->loops[i] = storage_create(&config);
            config.primary = w->loops[0];
        }
        w->call = (struct storage_call){.storage = w->loops[0], .arena = a};
        w->dice.state = seed;
        w->scenario = scenario;
        task_start(config.tasks, run_scenario, w);
        while (task_pool_count(config.tasks) > 0) {
            loop_skip(config.loop, TURN_MS);
            for (unsigned i = 0; STRICT_BUILD && i < STRICT_TURNS; i++) {
                loop_skip(config.loop, 0);
            }
            for (size_t i = 0; i < MODEL_WATCHES_MAX && !w->is_paused; i++) {
                model_advance(&w->store, i, 1 + draw(w, N_STEPS));
            }
        }
        assert_true(w->done);
        for (size_t i = N_LOOPS; i-- > 0;) {
            storage_destroy(&w->loops[i]);
        }
        task_pool_destroy(&config.tasks);
        loop_destroy(&config.loop);
        arena_destroy(&a);
    }
}

/* --- the simple way --- */

static bool find_in_tree(void *tree, const char *path, struct slice *value)
{
    *value = slice_str(val_str(tree, path));
    return true;
}

static bool selects(const struct follower *f, size_t index, enum change_state state)
{
    struct world *w = f->world;
    const struct store_event *event = &w->store.history[index];
    if (state == CHANGE_BEFORE ? event->previous.version == 0 : event->deleted) {
        return false;
    }
    const struct val **pod = &w->trees[index][state];
    if (*pod == NULL) {
        *pod = kube_json_parse_stored(
            w->call.arena, state == CHANGE_BEFORE ? event->previous.value : event->kv.value, NULL);
    }
    return (f->spec.namespace == NULL ||
            val_str_is(*pod, "metadata.namespace", f->spec.namespace)) &&
           selector_matches(&f->labels, val_at(*pod, "metadata.labels")) &&
           selector_matches_with(&f->fields, find_in_tree, (void *)(uintptr_t)*pod);
}

/* The next change that the follower has to get, or NULL. */
static const struct store_event *peek(struct follower *f)
{
    const struct store *store = &f->world->store;
    for (; f->next < store->n_events; f->next++) {
        if (store->history[f->next].kv.mod_revision > f->spec.revision &&
            (selects(f, f->next, CHANGE_BEFORE) || selects(f, f->next, CHANGE_AFTER))) {
            return &store->history[f->next];
        }
    }
    return NULL;
}

static const char *frame_text(struct arena *a, const struct follower *f,
                              enum change_verdict verdict, int64_t revision, struct slice json)
{
    return str_printf(a, "%u %d %" PRId64 " %s", f->form.id, verdict, revision,
                      str_of_slice(a, json));
}

/* --- followers --- */

static bool take(struct follower *f, int64_t revision)
{
    assert_int_equal(f->failure, 0);
    assert_true(f->full_at == 0 || f->full_at == revision);
    f->next++;
    f->n_taken++;
    f->full_at = f->full_one_in > 0 && draw(f->world, f->full_one_in) == 0 ? revision : f->full_at;
    return f->full_at == 0;
}

static bool on_event(void *arg, struct feed_event *event)
{
    struct follower *f = arg;
    const struct store_event *wanted = peek(f);
    assert_non_null(wanted);
    assert_int_equal(event->after.revision, wanted->kv.mod_revision);
    assert_true(slice_eq(event->after.json, wanted->deleted ? slice_str("") : wanted->kv.value));
    return take(f, event->after.revision);
}

static struct buf *encode(void *arg, struct arena *scratch, enum change_verdict verdict,
                          const struct stored *object)
{
    const struct follower *f = arg;
    f->world->n_encoded++;
    return buf_copy(slice_str(frame_text(scratch, f, verdict, object->revision, object->json)));
}

static bool on_frame(void *arg, struct buf *bytes)
{
    struct follower *f = arg;
    const struct store_event *wanted = peek(f);
    assert_non_null(wanted);
    enum change_verdict verdict = !selects(f, f->next, CHANGE_AFTER)   ? CHANGE_DELETES
                                  : selects(f, f->next, CHANGE_BEFORE) ? CHANGE_MODIFIES
                                                                       : CHANGE_ADDS;
    struct arena *a = xarena_create(0);
    assert_string_equal(
        str_of_slice(a, buf_slice(bytes)),
        frame_text(a, f, verdict, wanted->kv.mod_revision,
                   verdict == CHANGE_DELETES ? wanted->previous.value : wanted->kv.value));
    arena_destroy(&a);
    return take(f, wanted->kv.mod_revision);
}

static void on_failure(void *arg, const struct kube_status *failure)
{
    struct follower *f = arg;
    assert_true(failure->code != 410 || feed_position(f->reader) < f->world->store.compacted);
    f->failure = failure->code;
}

static void prepare(struct world *w, struct follower *f, int64_t revision, const char *labels,
                    const char *fields)
{
    *f = (struct follower){.world = w, .form.encode = encode};
    assert_null(selector_parse_labels(w->call.arena, labels, &f->labels));
    assert_null(selector_parse_fields(w->call.arena, fields, &f->fields));
    f->spec = (struct feed_spec){.resource = PODS,
                                 .revision = revision,
                                 .labels = &f->labels,
                                 .fields = &f->fields,
                                 .form = &f->form,
                                 .frame = on_frame,
                                 .failed = on_failure,
                                 .arg = f};
}

static void start(struct follower *f, size_t loop)
{
    f->reader = feed_open(f->world->loops[loop % N_LOOPS], &f->spec);
}

/* A bookmark at the reader's position must not pass over a change. */
static void check_and_resume(struct follower *f)
{
    const struct store_event *wanted = peek(f);
    assert_true(wanted == NULL || wanted->kv.mod_revision > feed_position(f->reader));
    f->full_at = 0;
    feed_resume(f->reader);
}

static void settle(struct world *w, struct follower *followers, size_t n_followers)
{
    for (unsigned turn = 0, n_late = 1; n_late > 0; turn++) {
        assert_true(turn < N_STEPS);
        task_sleep(w->call.task, TURN_MS);
        n_late = 0;
        for (struct follower *f = followers; f < followers + n_followers; f++) {
            check_and_resume(f);
            n_late += f->failure == 0 && feed_position(f->reader) < w->store.revision;
        }
    }
}

static void finish(struct world *w, struct follower *followers, size_t n_followers, int failure)
{
    settle(w, followers, n_followers);
    for (struct follower *f = followers; f < followers + n_followers; f++) {
        assert_true(f->failure == 0 || f->failure == failure);
        feed_close(&f->reader);
    }
}

static size_t count_watches(const struct store *store)
{
    size_t n_watches = 0;
    for (size_t i = 0; i < MODEL_WATCHES_MAX; i++) {
        n_watches += store->watches[i].open;
    }
    return n_watches;
}

/* --- at random --- */

static void reopen(struct world *w, struct follower *f, bool is_plain)
{
    feed_close(&f->reader);
    int64_t revision = 1 + draw(w, (size_t)w->store.revision + 2);
    const char *labels = label_texts[draw(w, ARRAY_LEN(label_texts))];
    prepare(w, f, revision, labels, field_texts[draw(w, ARRAY_LEN(field_texts))]);
    f->spec.namespace = draw(w, 2) == 0 ? draw_word(w) : NULL;
    f->form.id = draw(w, 3);
    f->form.ages = f->form.id == 2;
    f->full_one_in = 8;
    if (is_plain) {
        f->spec.form = NULL;
        f->spec.event = on_event;
    }
    start(f, draw(w, N_LOOPS));
}

static void limit_journals(struct world *w, struct journal_limit limits[JOURNAL_PARTS])
{
    for (size_t part = 0; part < JOURNAL_PARTS; part++) {
        limits[part].bytes = (size_t)200 << draw(w, 12);
        limits[part].age_ms = draw(w, 4) == 0 ? 0 : 300000;
    }
    journals_destroy(&w->loops[0]->feeds->journals);
    w->loops[0]->feeds->journals = w->loops[1]->feeds->journals = journals_create(limits);
}

static void follow_at_random(struct world *w)
{
    struct journal_limit limits[JOURNAL_PARTS];
    struct follower followers[N_READERS] = {0};
    limit_journals(w, limits);
    for (unsigned n = draw(w, 60); n > 0; n--) {
        write_pods(w);
    }
    for (size_t i = 0; i < N_READERS; i++) {
        reopen(w, &followers[i], i < N_PLAIN_READERS);
    }
    w->is_paused = true;
    for (unsigned step = 0; step < N_STEPS; step++) {
        unsigned choice = draw(w, 400);
        size_t i = draw(w, N_READERS);
        if (choice == 0) {
            w->store.compacted = w->store.revision;
        } else if (choice < 40) {
            reopen(w, &followers[i], i < N_PLAIN_READERS);
        } else if (choice < 55) {
            write_elsewhere(w);
        } else if (choice < 90) {
            write_pods(w);
        } else if (choice < 160) {
            check_and_resume(&followers[i]);
        } else if (choice < 200) {
            task_sleep(w->call.task, choice == 160 ? 30000 : TURN_MS);
        } else {
            model_advance(&w->store, draw(w, 10), 1 + choice % 8);
        }
        for (unsigned part = 0; part < JOURNAL_PARTS; part++) {
            assert_true(journals_bytes(w->loops[0]->feeds->journals, part) <= limits[part].bytes);
        }
    }
    w->is_paused = false;
    settle(w, followers, N_READERS);
    task_sleep(w->call.task, (uint64_t)10 * TURN_MS);
    assert_true(count_watches(&w->store) <= N_LOOPS);
    finish(w, followers, N_READERS, 410);
}

static void readers_get_each_change_once_and_end_on_the_shared_watches(void **state)
{
    (void)state;
    play(follow_at_random, N_SEEDS);
}

/* --- the work that it takes --- */

static void come_back_in_a_crowd(struct world *w)
{
    struct follower crowd[600];
    for (unsigned i = 0; i < 200; i++) {
        put_pod(w, draw_word(w));
    }
    for (size_t i = 0; i < ARRAY_LEN(crowd); i++) {
        prepare(w, &crowd[i], 1 + draw(w, 20), "", i % 10 == 0 ? "spec.nodeName=a" : "");
        crowd[i].full_one_in = 100;
        start(&crowd[i], i);
    }
    task_sleep(w->call.task, TURN_MS);
    assert_in_range(count_watches(&w->store), 1, 6 * N_LOOPS);
    finish(w, crowd, ARRAY_LEN(crowd), 0);
    assert_in_range(w->n_encoded, 180, 200 * 2);
    assert_in_range(w->store.n_events_shown, 180, 200 * 20);
}

static void a_crowd_shares_few_watches_and_each_frame(void **state)
{
    (void)state;
    play(come_back_in_a_crowd, 3);
}

/* Returns how many events the store had to show. */
static size_t resume(struct world *w, const char *namespace, const char *labels, size_t loop)
{
    struct follower f;
    size_t n_before = w->store.n_events_shown;
    prepare(w, &f, 1, labels, "");
    f.spec.namespace = namespace;
    start(&f, loop);
    finish(w, &f, 1, 0);
    return w->store.n_events_shown - n_before;
}

static void come_back_one_by_one(struct world *w)
{
    put_pod(w, "quiet");
    for (unsigned i = 0; i < 300; i++) {
        put_pod(w, "busy");
    }
    assert_int_equal(resume(w, "quiet", "", 0), 1);
    assert_int_not_equal(resume(w, NULL, "app=nothing", 0), 0);
    assert_int_equal(resume(w, NULL, "tier=nothing", 1), 0);
    assert_int_equal(resume(w, "other", "", 1), 0);
    assert_int_equal(w->n_encoded, 1);
    assert_int_not_equal(resume(w, "busy", "", 0), 0);
    assert_int_equal(resume(w, "busy", "", 1), 0);
    assert_int_equal(w->n_encoded, 301);
}

static void a_late_reader_reads_no_history_that_is_foreign_or_known(void **state)
{
    (void)state;
    play(come_back_one_by_one, 3);
}

static void watch_after_a_list(struct world *w)
{
    feed_expect(w->loops[0], PODS);
    for (unsigned i = 0; i < 200; i++) {
        put_pod(w, "busy");
    }
    task_sleep(w->call.task, 50000);
    assert_int_equal(resume(w, "quiet", "", 1), 0);
    task_sleep(w->call.task, 3700000);
    assert_int_equal(count_watches(&w->store), 0);
    feed_expect(w->loops[0], PODS);
    task_sleep(w->call.task, 70000);
    assert_int_equal(count_watches(&w->store), 0);
}

static void a_list_starts_the_journal_for_a_minute(void **state)
{
    (void)state;
    play(watch_after_a_list, 1);
}

static void watch_nothing_in_a_crowd(struct world *w)
{
    struct arena *a = w->call.arena;
    struct follower crowd[1000];
    for (unsigned i = 0; i < ARRAY_LEN(crowd); i++) {
        const char *texts[][2] = {
            {str_printf(a, "app=a,instance=%u", i), ""},
            {str_printf(a, "key-%u", i), ""},
            {str_printf(a, "app in (x%u,y%u)", i, i), ""},
            {"", str_printf(a, "status.phase=%u", i)},
            {"", "status.phase!=a,status.phase!=b,status.phase!=c,status.phase!="}};
        prepare(w, &crowd[i], 1, texts[i % ARRAY_LEN(texts)][0], texts[i % ARRAY_LEN(texts)][1]);
        start(&crowd[i], 0);
    }
    for (unsigned i = 0; i < 100; i++) {
        put_pod(w, "a");
    }
    settle(w, crowd, ARRAY_LEN(crowd));
    assert_in_range(crowd[0].reader->feed->live.n_judged, 100, 300);
    assert_int_equal(w->store.n_previous_chosen, 0);
    finish(w, crowd, ARRAY_LEN(crowd), 0);
}

static void a_change_does_not_visit_readers_that_cannot_match(void **state)
{
    (void)state;
    play(watch_nothing_in_a_crowd, 1);
}

/* Whoever opens the damaged value fails. */
static void pass_a_damaged_value(struct world *w)
{
    struct follower all[3];
    struct storage_change change = draw_put(w, "a", "z");
    assert_null(storage_commit(&w->call, &change, 1, NULL));
    prepare(w, &all[0], w->store.revision, "", "");
    prepare(w, &all[1], w->store.revision, "", "metadata.name=other");
    prepare(w, &all[2], w->store.revision, "app", "");
    assert_null(storage_commit(&w->call, &change, 1, NULL));
    struct store_event *event = &w->store.history[1];
    assert_true(selects(&all[0], 1, CHANGE_BEFORE));
    event->previous.value = slice_str("k8s:enc:aescbc:v1:lost:x");
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        start(&all[i], 0);
    }
    settle(w, all, ARRAY_LEN(all));
    assert_int_equal(all[0].n_taken, 1);
    assert_int_equal(all[0].failure + all[1].failure, 0);
    assert_int_equal(all[2].failure, 500);
    finish(w, all, ARRAY_LEN(all), 500);
}

static void only_a_reader_that_needs_the_old_state_opens_it(void **state)
{
    (void)state;
    play(pass_a_damaged_value, 1);
}

/* --- compactions --- */

static int failure_from(struct world *w, int64_t revision)
{
    struct follower f;
    prepare(w, &f, revision, "", "");
    start(&f, 0);
    finish(w, &f, 1, 410);
    return f.failure;
}

static void come_back_after_a_compaction(struct world *w)
{
    put_pod(w, "a");
    int64_t last_seen = w->store.revision;
    write_elsewhere(w);
    assert_int_equal(failure_from(w, last_seen - 1), 0);
    write_elsewhere(w);
    w->store.compacted = w->store.revision;
    put_pod(w, "a");
    task_sleep(w->call.task, (uint64_t)10 * TURN_MS);
    assert_int_equal(failure_from(w, last_seen), 0);
    assert_int_equal(failure_from(w, last_seen - 1), 410);
    task_sleep(w->call.task, 600000);
    assert_int_equal(failure_from(w, last_seen), 0);
}

static void a_compacted_change_expires_a_reader_but_a_quiet_time_does_not(void **state)
{
    (void)state;
    play(come_back_after_a_compaction, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(readers_get_each_change_once_and_end_on_the_shared_watches),
        cmocka_unit_test(a_crowd_shares_few_watches_and_each_frame),
        cmocka_unit_test(a_late_reader_reads_no_history_that_is_foreign_or_known),
        cmocka_unit_test(a_list_starts_the_journal_for_a_minute),
        cmocka_unit_test(a_change_does_not_visit_readers_that_cannot_match),
        cmocka_unit_test(only_a_reader_that_needs_the_old_state_opens_it),
        cmocka_unit_test(a_compacted_change_expires_a_reader_but_a_quiet_time_does_not),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
