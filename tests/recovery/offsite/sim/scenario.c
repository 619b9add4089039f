/* scenario.c - the course of one seed: a beginning, one of four stories, and the recovery. */
#include <sys/param.h>

#include "tests/recovery/offsite/sim/sim.h"

#define SURVEYS_TO_RECOVER 10u
/* The most requests that one member may make, without faults. */
#define REQUESTS_PER_SURVEY 8u
#define REQUESTS_PER_OBJECT 7u

static void draw_settings(void)
{
    static const struct {
        const char *text;
        uint64_t ms;
    } schedules[] = {{"1m", MINUTE},   {"10m", 10 * MINUTE},        {"1h", HOUR},
                     {"6h", 6 * HOUR}, {"*/5 * * * *", 5 * MINUTE}, {"24h", DAY}};
    size_t i = below(ARRAY_LEN(schedules));
    sim.schedule = schedules[i].text;
    sim.interval_ms = schedules[i].ms;
    sim.survey_ms = MIN(sim.interval_ms, 5 * MINUTE);
    sim.piece_interval = one_in(5) ? "20s" : "3s";
    sim.n_members = one_in(3) ? 1 : MEMBERS_MAX;
    sim.bucket.lists_backwards = one_in(6);
    sim.bucket.overwrites = one_in(4);
    world_note("the schedule is %s, with a piece every %s", sim.schedule, sim.piece_interval);
}

static void begin(void)
{
    struct flags flags = {.retention = events_draw_retention()};
    flags.key = one_in(3) ? FIRST_KEY : NO_KEY;
    sim.live = cluster_add(NULL, 0);
    EACH_MEMBER (m, sim.live) {
        m->flags = flags;
        member_boot(m);
    }
}

/* A member that has parted from the others may need a new entry as proof of their folder. */
static const char *currency(uint64_t since_ms)
{
    EACH_MEMBER (m, sim.live) {
        if (m->folder.branch != sim.live->leader->folder.branch &&
            (sim.now_ms - since_ms) / sim.survey_ms == 2) {
            cluster_commit(sim.live, PUT);
        }
    }
    return judge_currency(sim.live);
}

static const char *size(uint64_t since_ms)
{
    return judge_size(sim.live, since_ms);
}

static void await(const char *claim, const char *(*find_amiss)(uint64_t since_ms))
{
    uint64_t since_ms = sim.now_ms;
    for (const char *amiss = NULL; !sim.result.failed && (amiss = find_amiss(since_ms)) != NULL;) {
        if (sim.now_ms - since_ms > SURVEYS_TO_RECOVER * sim.survey_ms) {
            world_violate(claim, "%s", amiss);
        }
        world_pass(11 * SECOND + (sim.now_ms - since_ms) / 8);
    }
}

/* --- the stories --- */

static void tell_mild(void)
{
    sim.is_mild = true;
    uint64_t began_ms = sim.now_ms;
    for (unsigned i = 0; i < 6; i++) {
        events_write((unsigned)below(8));
        world_pass(30 * SECOND + below(2 * sim.survey_ms));
    }
    uint64_t n_surveys = 1 + (sim.now_ms - began_ms) / sim.survey_ms;
    uint64_t limit =
        sim.n_members * (n_surveys * REQUESTS_PER_SURVEY + sim.bucket.n * REQUESTS_PER_OBJECT);
    if (sim.result.n_requests > limit) {
        world_violate("without faults requests are bounded", "%zu, over %" PRIu64,
                      sim.result.n_requests, limit);
    }
    sim.is_mild = false;
}

static void expect_fault(struct sim_member *m, enum offsite_fault fault)
{
    judge_report(m);
    if (!m->run.report.faults[fault]) {
        world_violate("a lasting refusal is reported", "%s lacks the fault %s", m->name,
                      offsite_fault_name(fault));
    }
}

static void tell_refusal(void)
{
    static const enum trouble_kind kinds[] = {REFUSES_ALL, REFUSES_UPLOADS, CLAIMS_EXISTENCE,
                                              DROPS_UPLOADS, CUTS_UPLOADS};
    enum trouble_kind kind = kinds[below(ARRAY_LEN(kinds))];
    bool takes_pieces = kind != REFUSES_ALL && one_in(2);
    events_age((unsigned)below(4));
    world_note("the bucket takes no %s, in manner %u", takes_pieces ? "snapshots" : "objects",
               kind);
    sim.bucket.troubles[kind] = (struct trouble){1000, takes_pieces ? SNAPSHOT : ANY_KIND, NULL};
    events_write(1);
    events_age(1);
    world_pass(4 * MINUTE);
    expect_fault(sim.live->leader, kind == REFUSES_ALL ? OFFSITE_FAULT_LIST : OFFSITE_FAULT_UPLOAD);
    EACH_MEMBER (m, sim.live) {
        expect_fault(m, takes_pieces ? OFFSITE_FAULT_SNAPSHOT_OVERDUE : OFFSITE_FAULT_LAG);
    }
}

/* The bucket is so far over its quota that it takes nothing, not even a policy. */
static void tell_full_bucket(void)
{
    events_age(6);
    world_note("the bucket is full");
    sim.bucket.quota_bytes = 1;
    events_write(1);
    world_pass(3 * MINUTE);
    expect_fault(sim.live->leader, OFFSITE_FAULT_FULL);
    events_restart_all(sim.live, (struct flags){{.count = 1}, .key = sim.live->leader->flags.key});
    world_pass(10 * SECOND);
    await("a lower retention frees a full bucket", size);
}

/* Each seed has only some kinds of events, so that those meet often. */
static void tell_chaos(void)
{
    uint64_t allowed = rng_next(&sim.rng);
    if (one_in(2)) {
        allowed &= rng_next(&sim.rng);
    }
    events_age((unsigned)below(5));
    for (uint64_t n = 4 + below(14); n > 0 && !sim.result.failed; n--) {
        events_draw(allowed);
        if (one_in(8)) {
            judge_sample(&sim.live->members[below(sim.n_members)]);
        }
    }
}

/* --- the recovery --- */

/* The operator gives all members the same flags, and does what a report about recipients asks. */
static void unify_flags(void)
{
    struct flags flags = sim.live->members[0].flags;
    for (size_t i = 0; i < sim.bucket.n; i++) {
        flags.unencrypted |= flags.key == NO_KEY && sim.bucket.objects[i]->flags.key != NO_KEY;
    }
    EACH_MEMBER (m, sim.live) {
        if (m->flags.key != flags.key || m->flags.unencrypted != flags.unencrypted ||
            memcmp(&m->flags.retention, &flags.retention, sizeof(flags.retention)) != 0) {
            member_halt(m, false);
            m->flags = flags;
            member_boot(m);
        }
    }
}

static void recover(void)
{
    struct cluster *live = sim.live;
    EACH_CLUSTER (c) {
        EACH_MEMBER (m, c) {
            m->skew_ms = 0;
            if (c != live) {
                member_halt(m, false);
            }
        }
    }
    sim.bucket.skew_ms = 0;
    events_heal();
    unify_flags();
    events_write((unsigned)below(2));
    world_pass(45 * SECOND); /* slow requests end */
    await("the bucket becomes current", currency);
    await("the bucket shrinks to the retention", size);
    await("the bucket becomes current", currency);
    if (!sim.result.failed && !judge_is_fooled(live->leader)) {
        restore_check(live, live->leader->run.report.history, live->log[live->commit].revision,
                      true);
    }
    judge_sample(live->leader);
}

struct sim_result sim_run(uint64_t seed)
{
    static void (*const stories[])(void) = {tell_mild, tell_refusal, tell_full_bucket};
    world_open(seed);
    draw_settings();
    uint64_t i = below(20);
    void (*tell)(void) = i < ARRAY_LEN(stories) ? stories[i] : tell_chaos;
    sim.pause_ms = tell == tell_mild || one_in(4) ? 0 : SECOND;
    begin();
    tell();
    recover();
    world_close();
    return sim.result;
}
