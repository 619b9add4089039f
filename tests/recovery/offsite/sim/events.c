/* events.c - what clients, operators, machines and the bucket do. */
#include <sys/param.h>
#include <sys/stat.h>

#include "tests/recovery/offsite/sim/sim.h"

static struct sim_member *any_member(void)
{
    return &sim.live->members[below(sim.n_members)];
}

static void pause_briefly(void)
{
    world_pass(below(one_in(3) ? 20 * SECOND : 3 * SECOND));
}

/* --- clients and time --- */

void events_write(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        EACH_CLUSTER (c) {
            for (uint64_t k = c == sim.live ? 1 + below(2) : below(4); k > 0; k--) {
                cluster_commit(c, PUT);
            }
        }
        world_pass(below(3 * SECOND));
    }
}

void events_age(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        events_write((unsigned)below(2));
        world_pass(4 * SECOND);
        world_skip(sim.interval_ms - sim.now_ms % sim.interval_ms);
        world_pass(one_in(4) ? 30 * SECOND : 4 * SECOND);
    }
}

static void age(void)
{
    events_age(1 + (unsigned)below(4));
}

static void sleep_for_days(void)
{
    world_skip(below(3 * DAY));
}

static void idle(void)
{
    world_pass(below(4 * sim.survey_ms));
}

/* --- members --- */

static void elect(void)
{
    cluster_elect(sim.live, true);
}

static void restart_with(struct sim_member *m, struct flags flags)
{
    member_halt(m, one_in(2));
    m->flags = flags;
    member_boot(m);
}

static void restart(void)
{
    struct sim_member *m = any_member();
    restart_with(m, m->flags);
}

static void stop(void)
{
    member_halt(any_member(), one_in(2));
}

static void halt_all(struct cluster *c)
{
    bool is_clean = one_in(2);
    EACH_MEMBER (m, c) {
        member_halt(m, is_clean);
    }
}

static void boot_all(struct cluster *c)
{
    EACH_MEMBER (m, c) {
        member_boot(m);
    }
}

static void cycle_power(void)
{
    halt_all(sim.live);
    boot_all(sim.live);
}

static void cut_off(void)
{
    struct sim_member *m = any_member();
    m->is_cut_off = sim.n_members > 1;
    world_note("%s is cut off", m->name);
    cluster_elect(sim.live, false);
}

static void replace(void)
{
    struct sim_member *m = any_member();
    if (sim.n_members > 1 && sim.live->leader != NULL) {
        member_halt(m, false);
        world_note("%s is replaced", m->name);
        files_remove(m->dir);
        ASSERT(mkdir(m->dir, 0700) == 0);
        m->id = rng_next(&sim.rng);
        m->applied = sim.live->commit;
        m->saved_s = 0;
        m->archive = (struct archive){0};
        m->folder.branch = 0;
        m->moved_ms = 0;
        memset(m->log_of, 0, sizeof(m->log_of));
        member_boot(m);
    }
}

static int64_t draw_skew(void)
{
    const uint64_t bounds[] = {1, MINUTE, 3 * sim.interval_ms, 10 * DAY, 1000 * DAY};
    int64_t skew_ms = (int64_t)below(bounds[below(ARRAY_LEN(bounds))]);
    return one_in(3) ? -skew_ms : skew_ms;
}

static void jump_member_clocks(void)
{
    int64_t skew_ms = draw_skew();
    const struct sim_member *only = one_in(2) ? any_member() : NULL;
    EACH_MEMBER (m, sim.live) {
        if (only == NULL || m == only) {
            m->skew_ms = skew_ms;
            world_note("the clock of %s is off by %" PRId64 " ms", m->name, skew_ms);
        }
    }
    sim.member_clock_jumped = true;
    sim.skew_ms_max = MAX(sim.skew_ms_max, (uint64_t)llabs(skew_ms));
}

/* The clocks stay within what the proof of times allows for. */
static void spread_member_clocks(void)
{
    const uint64_t skew_ms_max = 2 * SECOND;
    EACH_MEMBER (m, sim.live) {
        m->skew_ms = (int64_t)below(2 * skew_ms_max) - (int64_t)skew_ms_max;
        world_note("the clock of %s is off by %" PRId64 " ms", m->name, m->skew_ms);
    }
    sim.member_clock_jumped = true;
    sim.skew_ms_max = MAX(sim.skew_ms_max, skew_ms_max);
}

/* --- flags and keys --- */

struct retention_flags events_draw_retention(void)
{
    struct retention_flags r = {.count = one_in(15) ? 0 : 1 + below(5)};
    if (one_in(2)) {
        r.span_ms = one_in(4) ? 7 * DAY : (1 + below(8)) * sim.interval_ms;
    }
    if (one_in(3)) {
        r.n_days = 1 + below(5);
    }
    return r;
}

void events_restart_all(struct cluster *c, struct flags flags)
{
    EACH_MEMBER (m, c) {
        restart_with(m, flags);
        pause_briefly();
    }
}

static void change_flags(struct sim_member *m, struct flags flags)
{
    if (one_in(2)) {
        restart_with(m, flags);
    } else {
        events_restart_all(sim.live, flags);
    }
}

static void change_retention(void)
{
    struct sim_member *m = any_member();
    struct flags flags = m->flags;
    flags.retention = events_draw_retention();
    change_flags(m, flags);
}

static void change_key(void)
{
    struct sim_member *m = any_member();
    enum key key = m->flags.key == FIRST_KEY ? SECOND_KEY : FIRST_KEY;
    change_flags(m, (struct flags){m->flags.retention, .key = key});
}

static void forget_key(void)
{
    struct sim_member *m = any_member();
    change_flags(m, (struct flags){.retention = m->flags.retention});
}

static void end_encryption(void)
{
    struct sim_member *m = any_member();
    sim.live->is_secret = false;
    change_flags(m, (struct flags){m->flags.retention, .unencrypted = true});
}

/* As `pintle-kube rotate` does. */
static void request_snapshots(void)
{
    for (uint64_t n = 1 + below(6); n > 0; n--) {
        struct sim_member *m = any_member();
        if (is_up(m)) {
            world_note("%s is asked for a snapshot", m->name);
            spool_request(m->run.spool);
        }
        events_write(1);
    }
}

/* --- restores and copies --- */

static bool is_all_encrypted(void)
{
    bool has_snapshot = false;
    for (size_t i = 0; i < sim.bucket.n; i++) {
        const struct object *o = sim.bucket.objects[i];
        if (o->kind != POLICY && !o->is_encrypted) {
            return false;
        }
        has_snapshot |= o->kind == SNAPSHOT && is_sound(o);
    }
    return has_snapshot;
}

static void restore(void)
{
    if (sim.n_clusters == CLUSTERS_MAX) {
        return;
    }
    halt_all(sim.live);
    world_note("the cluster is restored");
    sim.live = cluster_add(sim.live, 1 + below(sim.live->commit));
    sim.live->is_secret = is_all_encrypted();
    bool forgets_key = one_in(3);
    EACH_MEMBER (m, sim.live) {
        m->flags.unencrypted = false;
        if (forgets_key) {
            m->flags.key = NO_KEY;
        }
    }
    boot_all(sim.live);
}

/* The first call takes the image, and the next one uses it. */
static struct cluster *take_image(void)
{
    struct cluster *image = sim.image;
    sim.image = NULL;
    if (image == NULL && sim.n_clusters < CLUSTERS_MAX) {
        bool with_backups = !one_in(3);
        world_note("the disks are copied%s", with_backups ? "" : " without the backups");
        sim.image = cluster_copy(sim.live, with_backups);
    }
    return image;
}

static void reset_disks(void)
{
    struct cluster *image = take_image();
    if (image != NULL) {
        halt_all(sim.live);
        sim.live = image;
        boot_all(image);
    }
}

static void run_clone(void)
{
    struct cluster *image = take_image();
    if (image == NULL && one_in(2)) {
        events_write((unsigned)below(4));
        image = take_image();
    }
    if (image != NULL) {
        boot_all(image);
        events_write((unsigned)below(4));
        pause_briefly();
        if (!one_in(4)) {
            halt_all(image);
        }
    }
}

/* As the manual advises. A member that joins then has to find the folder that is left. */
static void remove_old_branches(void)
{
    struct cluster *live = sim.live;
    struct offsite_history kept = live->members[0].folder;
    bool is_settled =
        kept.branch > 0 && live->members[0].run.report.coverage.to.revision > 0 && !sim.was_damaged;
    EACH_CLUSTER (c) {
        EACH_MEMBER (m, c) {
            is_settled &= c == live ? m->folder.branch == kept.branch : !is_up(m);
        }
    }
    if (!is_settled) {
        return;
    }
    for (size_t i = 0; i < sim.bucket.n; i++) {
        struct object *o = sim.bucket.objects[i];
        if (o->is_present && o->named.history.name == kept.name &&
            o->named.history.branch < kept.branch) {
            bucket_remove(o);
        }
    }
    live->first_branch = kept.branch;
    sim.image = NULL;
    replace();
}

/* --- the bucket --- */

/* A member catches up on writes that the bucket lacks, and then is the only one left to upload. */
static void leave_laggard(void)
{
    struct sim_member *laggard = any_member();
    const struct trouble before = sim.bucket.troubles[REFUSES_UPLOADS];
    world_note("%s is cut off, while the bucket refuses uploads", laggard->name);
    sim.bucket.troubles[REFUSES_UPLOADS] = (struct trouble){1000, ANY_KIND, NULL};
    laggard->is_cut_off = sim.n_members > 1;
    cluster_elect(sim.live, false);
    events_write(1);
    world_pass(below(20 * SECOND));
    laggard->is_cut_off = false;
    cluster_elect(sim.live, false);
    world_pass(3 * SECOND);
    EACH_MEMBER (m, sim.live) {
        if (m != laggard) {
            member_halt(m, false);
        }
    }
    sim.bucket.troubles[REFUSES_UPLOADS] = before;
    world_pass(40 * SECOND);
    judge_sample(laggard);
    boot_all(sim.live);
}

static void begin_trouble(void)
{
    static const char *const names[N_TROUBLES] = {
        [REFUSES_ALL] = "refuses everything",  [REFUSES_LISTINGS] = "refuses listings",
        [REFUSES_UPLOADS] = "refuses uploads", [CLAIMS_EXISTENCE] = "claims that names are taken",
        [DROPS_UPLOADS] = "drops uploads",     [CUTS_UPLOADS] = "cuts uploads",
        [LOSES_REPLIES] = "loses replies",     [IS_SLOW] = "is slow",
        [LOCKS_OBJECTS] = "locks objects"};
    uint64_t kind = 1 + below(N_TROUBLES - 1);
    struct trouble *t = &sim.bucket.troubles[kind];
    t->of_thousand = one_in(2) ? 1000 : 300;
    t->kinds = one_in(2) ? ANY_KIND : 1 + (unsigned)below(ANY_KIND);
    t->victim = one_in(3) ? any_member() : NULL;
    world_note("the bucket %s: %u in 1000, kinds %u, for %s", names[kind], t->of_thousand, t->kinds,
               t->victim != NULL ? t->victim->name : "all");
}

static void fill_bucket(void)
{
    world_note("the bucket is nearly full");
    sim.bucket.quota_bytes = 1 + bucket_bytes() + below(1000);
}

static void damage_objects(void)
{
    sim.was_damaged = true;
    uint64_t odds = one_in(10) ? 1 : 8;
    for (size_t i = 0; i < sim.bucket.n; i++) {
        struct object *o = sim.bucket.objects[i];
        if (!o->is_present || !one_in(odds)) {
            continue;
        }
        if (one_in(2)) {
            bucket_cut(o);
        } else {
            bucket_remove(o);
        }
    }
    EACH_CLUSTER (c) {
        c->is_secret &= is_all_encrypted();
    }
}

static void jump_bucket_clock(void)
{
    sim.bucket.skew_ms = draw_skew();
    sim.bucket_clock_jumped = true;
    world_note("the bucket's clock is off by %" PRId64 " ms", sim.bucket.skew_ms);
}

void events_heal(void)
{
    world_note("the faults end");
    memset(sim.bucket.troubles, 0, sizeof(sim.bucket.troubles));
    sim.bucket.quota_bytes = 0;
    EACH_MEMBER (m, sim.live) {
        m->is_cut_off = false;
    }
    boot_all(sim.live);
    cluster_elect(sim.live, false);
}

void events_draw(uint64_t allowed)
{
    static void (*const always[])(void) = {age, age, idle, events_heal};
    static void (*const optional[])(void) = {sleep_for_days,
                                             elect,
                                             restart,
                                             stop,
                                             cycle_power,
                                             cut_off,
                                             replace,
                                             jump_member_clocks,
                                             spread_member_clocks,
                                             change_retention,
                                             change_key,
                                             forget_key,
                                             end_encryption,
                                             request_snapshots,
                                             restore,
                                             reset_disks,
                                             run_clone,
                                             begin_trouble,
                                             begin_trouble,
                                             begin_trouble,
                                             fill_bucket,
                                             leave_laggard,
                                             damage_objects,
                                             jump_bucket_clock,
                                             remove_old_branches};
    uint64_t i = 0;
    do {
        i = below(ARRAY_LEN(optional) + ARRAY_LEN(always));
    } while (i < ARRAY_LEN(optional) && (allowed >> i & 1) == 0);
    (i < ARRAY_LEN(optional) ? optional[i] : always[i - ARRAY_LEN(optional)])();
    events_write((unsigned)below(3));
    pause_briefly();
}
