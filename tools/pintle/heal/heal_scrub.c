/* heal_scrub.c - reads log and store slowly, to find damage before it matters. See heal.h. */
#include <sys/param.h>

#include "engine/saved_index.h"
#include "engine/scrub.h"
#include "tools/pintle/heal/heal_internal.h"
#include "wal/format.h"
#include "wal/repair.h"

#define STEP_BYTES (256u << 10) /* read between two pauses */
/* By default, a large store is read fast enough for a pass to take this long. */
#define PASS_SECONDS 3600u
/* The next pass begins at most this long after a failed pass, or after a start that skipped the
 * check of the store. */
#define SOON_MS 60000u
#define BUSY_PAUSE_MS 1u
#define NS_PER_MS 1000000u

struct scrubber {
    struct heal *heal;
    struct scrub store;
    struct counter *bytes_read;
    uint64_t step_bytes;    /* read since the last pause */
    uint64_t step_began_ns; /* when that pause ended */
};

/* 0: no limit. */
static uint64_t bytes_per_second(const struct scrubber *s)
{
    const struct heal *h = s->heal;
    if (h->scrub_has_limit) {
        return h->scrub_bytes_per_s;
    }
    uint64_t store_bytes = (uint64_t)engine_backend_stats(s->store.engine).in_use_bytes;
    return MAX(h->scrub_bytes_per_s, store_bytes / PASS_SECONDS);
}

/* Sleep for what is left of the time that the step's bytes may take. false: the server is stopping. */
static bool pause_after_step(struct scrubber *s)
{
    uint64_t rate = bytes_per_second(s);
    uint64_t due_ms = rate == 0 ? 0 : s->step_bytes * 1000u / rate + 1;
    uint64_t took_ms = (clock_now_ns(clock_real()) - s->step_began_ns) / NS_PER_MS;
    bool running = heal_sleep(s->heal, due_ms - MIN(took_ms, due_ms));
    s->step_bytes = 0;
    s->step_began_ns = clock_now_ns(clock_real());
    return running;
}

static bool count_bytes(void *arg, size_t n_bytes)
{
    struct scrubber *s = arg;
    counter_add(s->bytes_read, n_bytes);
    s->step_bytes += n_bytes;
    return !s->heal->server->closing;
}

static enum err pace_log(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    struct scrubber *s = arg;
    (void)count_bytes(s, WAL_BATCH_HEAD_BYTES + WAL_RECORD_HEAD_BYTES + buf_slice(entry->data).len);
    return s->step_bytes < STEP_BYTES || pause_after_step(s) ? OK : ERR_CANCELED;
}

static enum err scrub_store(struct scrubber *s, struct err_ctx *ec)
{
    if (!heal_file_exists(s->heal, LAYOUT_STORE)) {
        return err_set(ec, ERR_CORRUPT, LAYOUT_STORE " was deleted");
    }
    for (;;) {
        bool finished = false;
        enum err e = scrub_step(&s->store, STEP_BYTES, &finished, ec);
        if (finished || (e != OK && e != ERR_BUSY)) {
            return e;
        }
        if (!pause_after_step(s) || (e == ERR_BUSY && !heal_sleep(s->heal, BUSY_PAUSE_MS))) {
            return ERR_CANCELED;
        }
    }
}

static bool scrub_once(struct scrubber *s, enum repair_subject subject)
{
    struct err_ctx ec = {{0}};
    const struct config *c = &s->heal->server->config;
    const struct wal_visitor paced = {.entry = pace_log, .arg = s};
    s->step_began_ns = clock_now_ns(clock_real());
    enum err e = subject == REPAIR_LOG ? wal_verify(vfs_real(), c->wal_dir, &paced, &ec)
                                       : scrub_store(s, &ec);
    e = err_wrap(&ec, e, "scrub");
    /* For the log, ERR_IO may only mean that the process has run out of file descriptors. The store
     * is already open, so there it means that the file cannot be read. */
    if (e == ERR_CORRUPT || (e == ERR_IO && subject == REPAIR_STORE)) {
        heal_damage(s->heal, subject, ec.text);
    } else if (e != OK && e != ERR_CANCELED) {
        log_warn(c->log, "postponed the scrub", F_STR("reason", ec.text));
    }
    if (e != OK) {
        scrub_deinit(&s->store); /* the failed step has left the page usage incomplete */
    }
    return e == OK;
}

void *heal_scrub_main(void *arg)
{
    struct heal *h = arg;
    struct metrics *metrics = h->server->metrics;
    struct scrubber s = {
        .heal = h,
        .store = {.engine = member_engine(h->server->member),
                  .check = {.pace = count_bytes, .arg = &s}},
        .bytes_read = metrics_counter(metrics, "pintle_scrub_bytes_total",
                                      "Bytes of log and store that the scrub has read.", NULL),
    };
    struct counter *passes = metrics_counter(metrics, "pintle_scrub_passes_total",
                                             "Scrubs that found log and store sound.", NULL);
    /* A start from a saved index has not checked the store, so the first pass comes soon. Otherwise
     * a member that restarts more often than the scrub interval would never be checked. With the
     * InitialCorruptCheck, the operator has asked for a check at the start, so it comes at once. */
    const uint64_t soon_ms = MIN(h->scrub_interval_ms, SOON_MS);
    uint64_t pause_ms = h->scrub_interval_ms;
    if (engine_start(s.store.engine)->from_saved_index) {
        pause_ms = h->checks_first ? 0 : soon_ms;
    }
    while (heal_sleep(h, pause_ms)) {
        bool is_checked = scrub_once(&s, REPAIR_STORE);
        is_checked = scrub_once(&s, REPAIR_LOG) && is_checked;
        counter_add(passes, is_checked);
        pause_ms = is_checked ? h->scrub_interval_ms : soon_ms;
    }
    scrub_deinit(&s.store);
    return NULL;
}
