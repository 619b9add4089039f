/* heal_scrub.c - reads log and store slowly, to find damage before it matters. See heal.h. */
#include "engine/check.h"
#include "tools/pintle/heal_internal.h"
#include "wal/format.h"
#include "wal/repair.h"

#define STEP_BYTES (256u << 10) /* read between two pauses */
/* The store cannot reuse pages during a pass. The pass is given up when that costs this much. */
#define GROWTH_BYTES_MAX (64 << 20)
#define RETRY_MS 60000u /* after a pass that was given up */

struct scrub {
    struct heal *heal;
    struct engine *engine;
    struct counter *bytes_read;
    uint64_t step_bytes;
    struct backend_stats at_begin;
};

static bool pace(struct scrub *s, size_t n_bytes)
{
    counter_add(s->bytes_read, n_bytes);
    s->step_bytes += n_bytes;
    if (s->step_bytes < STEP_BYTES) {
        return true;
    }
    uint64_t rate = s->heal->scrub_bytes_per_s;
    uint64_t pause_ms = rate == 0 ? 0 : s->step_bytes * 1000u / rate + 1;
    s->step_bytes = 0;
    return heal_sleep(s->heal, pause_ms);
}

static enum err pace_log(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    size_t n_bytes = WAL_BATCH_HEAD_BYTES + WAL_RECORD_HEAD_BYTES + buf_slice(entry->data).len;
    return pace(arg, n_bytes) ? OK : ERR_CANCELED;
}

static bool pace_store(void *arg, size_t n_bytes)
{
    struct scrub *s = arg;
    if (s->step_bytes + n_bytes >= STEP_BYTES) {
        struct backend_stats now = engine_backend_stats(s->engine);
        int64_t grown = now.file_bytes - s->at_begin.file_bytes;
        int64_t added = now.in_use_bytes - s->at_begin.in_use_bytes;
        int64_t wasted = added > 0 ? grown - added : grown;
        if (wasted > GROWTH_BYTES_MAX || (wasted > 0 && !engine_quota_fits(s->engine, wasted))) {
            return false;
        }
    }
    return pace(s, n_bytes);
}

static enum err scrub_store(struct scrub *s, struct err_ctx *ec)
{
    if (!heal_file_exists(s->heal, LAYOUT_STORE)) {
        return err_set(ec, ERR_CORRUPT, LAYOUT_STORE " was deleted");
    }
    s->at_begin = engine_backend_stats(s->engine);
    enum err e = ERR_BUSY;
    while (e == ERR_BUSY && heal_sleep(s->heal, 1)) {
        e = engine_scrub(s->engine, &(struct store_check){.pace = pace_store, .arg = s}, ec);
    }
    return e;
}

static bool scrub_once(struct scrub *s, enum repair_subject subject)
{
    struct err_ctx ec = {{0}};
    const struct config *c = &s->heal->server->config;
    const struct wal_visitor paced = {.entry = pace_log, .arg = s};
    enum err e = subject == REPAIR_LOG ? wal_verify(vfs_real(), c->wal_dir, &paced, &ec)
                                       : scrub_store(s, &ec);
    e = err_wrap(&ec, e, "scrub");
    /* The log's ERR_IO may be a mere lack of descriptors. The store is open already. */
    if (e == ERR_CORRUPT || (e == ERR_IO && subject == REPAIR_STORE)) {
        heal_damage(s->heal, subject, ec.text);
    } else if (e != OK && !s->heal->server->closing) {
        log_warn(c->log, "postponed the scrub",
                 F_STR("reason", e == ERR_CANCELED ? "the store grows too fast" : ec.text));
    }
    return e == OK;
}

void *heal_scrub_main(void *arg)
{
    struct heal *h = arg;
    struct metrics *metrics = h->server->metrics;
    struct scrub s = {
        .heal = h,
        .engine = member_engine(h->server->member),
        .bytes_read = metrics_counter(metrics, "pintle_scrub_bytes_total",
                                      "Bytes of log and store that the scrub has read.", NULL),
    };
    struct counter *passes = metrics_counter(metrics, "pintle_scrub_passes_total",
                                             "Scrubs that found log and store sound.", NULL);
    uint64_t retry_ms = h->scrub_interval_ms < RETRY_MS ? h->scrub_interval_ms : RETRY_MS;
    bool sound = true;
    while (heal_sleep(h, sound ? h->scrub_interval_ms : retry_ms)) {
        sound = scrub_once(&s, REPAIR_STORE);
        sound = scrub_once(&s, REPAIR_LOG) && sound;
        counter_add(passes, sound);
    }
    return NULL;
}
