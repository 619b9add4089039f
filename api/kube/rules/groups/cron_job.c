/* cron_job.c - the schedule, time zone and job template of a CronJob. */
#include <strings.h>

#include "api/kube/rules/groups/groups.h"
#include "base/cron.h"

#define NAME_BYTES_MAX 52 /* the controller appends 11 characters to name a Job */
#define ZONE_PART_BYTES_MAX 14

static bool names_zone(const struct val *cron_job)
{
    return strstr(val_str(cron_job, "spec.schedule"), "TZ") != NULL;
}

static void check_schedule(const struct check *c)
{
    struct cron schedule;
    const char *error = cron_parse(c->arena, check_string(c), NULL, &schedule);
    if (error != NULL) {
        cause_invalid(c, "", "%s", error);
    }
    if (names_zone(c->change->object) && !names_zone(c->change->old)) {
        cause_invalid(c, "", "cannot use TZ or CRON_TZ in schedule, use timeZone field instead");
    } else if (names_zone(c->change->object) && val_has(c->change->object, "spec.timeZone")) {
        cause_invalid(c, "", "cannot use both timeZone field and TZ or CRON_TZ in schedule");
    }
}

static const char *zone_error(struct arena *a, const char *name)
{
    if (*name == '\0') {
        return "timeZone must be nil or non-empty string";
    }
    if (strcasecmp(name, "Local") == 0) {
        return "timeZone must be an explicit time zone as defined in "
               "https://www.iana.org/time-zones";
    }
    for (const char **part = str_split(a, name, '/'); *part != NULL; part++) {
        if (!str_consists_of(*part, ALPHANUMERICS ".-_+") || strlen(*part) > ZONE_PART_BYTES_MAX ||
            strchr(".-", **part) != NULL) {
            return str_printf(a, "unknown time zone %s", name);
        }
    }
    const struct time_zone *zone;
    return time_zone_load(a, name, &zone);
}

static void check_time_zone(const struct check *c)
{
    const char *error = zone_error(c->arena, check_string(c));
    if (error != NULL) {
        cause_invalid(c, "", "%s", error);
    }
}

static void check_not_manual(const struct check *c)
{
    if (val_bool(c->v, "")) {
        cause_unsupported(c, "", STRINGS("nil", "false"));
    }
}

static bool name_too_long(const struct check *c)
{
    return val_slice(c->v, "metadata.name").len > NAME_BYTES_MAX;
}

const struct field_rule cron_job_fields[] = {
    {"spec.schedule", REQUIRED, .check = check_schedule},
    {"spec.startingDeadlineSeconds", NONNEGATIVE},
    {"spec.timeZone", .on = ON_NEW_VALUE, .check = check_time_zone},
    {"spec.concurrencyPolicy", ONE_OF("Allow", "Forbid", "Replace")},
    {"spec.jobTemplate.spec", ALWAYS, .fields = job_template_spec},
    {"spec.jobTemplate.spec.selector", .invalid = "`selector` will be auto-generated"},
    {"spec.jobTemplate.spec.manualSelector", .check = check_not_manual},
    {"spec.successfulJobsHistoryLimit", NONNEGATIVE},
    {"spec.failedJobsHistoryLimit", NONNEGATIVE},
    {"metadata.name", .applies = name_too_long, .on = ON_CREATE,
     .invalid = "must be no more than 52 characters"},
    {0},
};

void warn_cron_job(const struct check *c)
{
    warn_pod_name_prefix(c);
    if (is_new_generation(c)) {
        warn_job_spec(CHECK_AT(c, "spec.jobTemplate.spec"));
    }
    if (names_zone(c->v)) {
        kube_change_warn(c->change,
                         "cannot use TZ or CRON_TZ in spec.schedule, use timeZone instead");
    }
}
