/* settings.c - see settings.h. */
#include "recovery/offsite/settings.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/hash.h"
#include "recovery/backup/schedule.h"
#include "recovery/offsite/inventory.h"

#define DAY_DIGITS_MAX 5u
#define INTERVAL_MS_MIN 1000u
#define INTERVAL_MS_MAX 3600000u
#define SURVEY_S_MIN 5u
#define SURVEY_S_MAX 300u
#define SAMPLES 64u /* intervals of a cron expression that are examined to find its shortest */
/* The samples begin at a fixed time, 2026-01-01, so that all members derive the same policy at
 * every start. */
#define SAMPLES_FROM_S 1767225600
#define JITTER_S 2u
#define PIECES_MAX 3456000u /* in the retention's span: 120 days at the default interval */

static_assert(PIECES_MAX + PIECES_MAX / 5 < INVENTORY_OBJECTS_MAX,
              "a listing has room for snapshots, and for expired pieces that await removal");

bool offsite_duration_parse(const char *text, uint64_t *ms)
{
    size_t n_digits = strspn(text, "0123456789");
    uint64_t days = 0;
    if (n_digits > 0 && n_digits <= DAY_DIGITS_MAX && text[n_digits] == 'd') {
        days = strtoull(text, NULL, 10);
        text += n_digits + 1;
    }
    int64_t ns = 0;
    if (text[0] != '\0' && (go_duration_parse(text, &ns) != OK || ns < 0)) {
        return false;
    }
    *ms = days * POLICY_DAY_S * 1000 + (uint64_t)ns / 1000000;
    return true;
}

static uint64_t shortest_interval_s(const struct cron *schedule)
{
    uint64_t shortest_s = UINT32_MAX;
    int64_t at_s = backup_schedule_next(schedule, SAMPLES_FROM_S);
    for (unsigned i = 0; i < SAMPLES && at_s != CRON_NEVER; i++) {
        int64_t next_s = backup_schedule_next(schedule, at_s);
        shortest_s = MIN(shortest_s, (uint64_t)(next_s - at_s));
        at_s = next_s;
    }
    return shortest_s;
}

/* The time that `count` scheduled snapshots cover, less an allowance for the variation of their
 * times. The policy keeps this span as well as the count, so that additional snapshots, as after a
 * jump of a clock, cannot shorten it. */
static uint64_t span_of_count_s(uint64_t count, uint64_t interval_s)
{
    uint64_t span_s = (MIN(MAX(count, 1), UINT32_MAX) - 1) * interval_s;
    return span_s - MIN(span_s, interval_s / 10 + JITTER_S);
}

enum err offsite_settings_read(struct arena *a, const struct uploader_config *config,
                               struct plan_settings *out, struct age_recipients *recipients,
                               struct err_ctx *ec)
{
    *out = (struct plan_settings){.unencrypted = config->unencrypted,
                                  .requires_encryption = config->require_encryption};
    uint64_t span_ms = 0;
    const char *error = backup_schedule_parse(a, config->schedule, &out->schedule);
    if (error != NULL) {
        return err_set(ec, ERR_INVALID, BACKUP_SCHEDULE_USAGE ": %s", error);
    }
    if (!offsite_duration_parse(config->bucket_retention, &span_ms)) {
        return err_set(ec, ERR_INVALID,
                       "--snapshot-bucket-retention takes a duration, such as 7d or 36h");
    }
    if (!offsite_duration_parse(config->bucket_interval, &out->interval_ms) ||
        out->interval_ms < INTERVAL_MS_MIN || out->interval_ms > INTERVAL_MS_MAX) {
        return err_set(ec, ERR_INVALID,
                       "--snapshot-bucket-interval takes a duration from 1s to 1h");
    }
    /* A bucket with more objects than a listing can hold can be neither pruned nor restored, so the
     * interval is raised until the retention's pieces fit. Refusing to start would be wrong,
     * because the retention can be set for a whole cluster, while each server has its own
     * interval. */
    if (out->interval_ms < span_ms / PIECES_MAX) {
        out->interval_ms = span_ms / PIECES_MAX;
        log_warn(config->log, "raised --snapshot-bucket-interval, so that the retention's log fits",
                 F_NS("interval", out->interval_ms * 1000000));
    }
    enum err e =
        config->recipients[0] != '\0' ? age_recipients_add(recipients, config->recipients, ec) : OK;
    if (e != OK) {
        return err_wrap(ec, e, "--snapshot-recipients");
    }
    /* The hash of the recipients does not depend on their order, and is never 0. */
    for (size_t i = 0; i < recipients->n; i++) {
        out->keys = (out->keys + 2 * crc32c(0, recipients->keys[i], AGE_KEY_BYTES)) | 1u;
    }
    uint64_t interval_s = shortest_interval_s(&out->schedule);
    uint64_t survey_s = MIN(MAX(interval_s, SURVEY_S_MIN), SURVEY_S_MAX);
    out->survey_ms = survey_s * 1000;
    out->policy = (struct policy){
        .count = config->retention,
        .span_s = MAX(span_ms / 1000, span_of_count_s(config->retention, interval_s)),
        .days = config->bucket_daily,
        .lease_s = PLAN_SURVEYS_PER_LEASE * survey_s,
        .encrypts = out->keys != 0};
    return OK;
}
