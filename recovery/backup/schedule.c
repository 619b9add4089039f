/* schedule.c - see schedule.h. */
#include "recovery/backup/schedule.h"

#include "base/log.h"

#define NS_PER_S 1000000000

const char *backup_schedule_parse(struct arena *a, const char *text, struct cron *out)
{
    int64_t every_ns = 0;
    if (go_duration_parse(text, &every_ns) != OK) {
        return cron_parse(a, text, NULL, out);
    }
    *out = (struct cron){.every_s = every_ns / NS_PER_S};
    return out->every_s > 0 ? NULL : "it is shorter than a second";
}

/* An interval counts from the Unix epoch, so restarts do not postpone a backup. */
int64_t backup_schedule_next(const struct cron *schedule, int64_t after_s)
{
    int64_t every_s = schedule->every_s;
    return every_s > 0 ? (after_s / every_s + 1) * every_s : cron_next(schedule, after_s);
}
