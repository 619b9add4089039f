/* cron_job.c - create a Job at each time of a CronJob's schedule.
 *
 * A Job is named after its minute, so two controllers cannot both start it. The next sync finds it
 * and enters it into the status. Nothing is created or deleted while the status is behind.
 */
#include <stdlib.h>

#include "base/cron.h"
#include "controllers/frame/dates.h"
#include "controllers/manager/all.h"
#include "controllers/manager/workload/adoption.h"
#include "controllers/manager/workload/job.h"

#define SCHEDULED_ANNOTATION "batch.kubernetes.io/cronjob-scheduled-timestamp"
#define MISSED_TIMES_MAX 100 /* over: a warning */

static const char *job_name(const struct sync *s, int64_t time_s)
{
    return str_printf(s->arena, "%s-%" PRId64, s->name, time_s / 60);
}

/* TIMESTAMP_ZERO for a Job that was made by hand. */
static int64_t scheduled_us(const struct sync *s, const struct val *job)
{
    int64_t time_us =
        timestamp_at(val_get(val_at(job, "metadata.annotations"), SCHEDULED_ANNOTATION), "");
    return str_eq(meta_name(job), job_name(s, time_us / TIMESTAMP_SECOND)) ? time_us
                                                                           : TIMESTAMP_ZERO;
}

static void raise_time(struct sync *s, struct val *cron_job, const char *path, int64_t time_us)
{
    if (time_us > sync_past_us(s, timestamp_at(cron_job, path)) && !sync_is_misdated(s, time_us)) {
        timestamp_set(s->arena, cron_job, path, time_us, TIMESTAMP_SECONDS);
    }
}

static void enter_jobs(struct sync *s, struct val *draft, struct objects jobs)
{
    struct arena *a = s->arena;
    struct val *active = val_ensure(a, draft, "status.active", VAL_LIST);
    struct dict known = dict_of_elements(a, active, "uid");
    int64_t last_us = sync_past_us(s, timestamp_at(draft, "status.lastScheduleTime"));
    OBJECTS_EACH (job, jobs) {
        if (meta_condition_is(job, "Complete", "True")) {
            raise_time(s, draft, "status.lastSuccessfulTime",
                       timestamp_at(job, "status.completionTime"));
        }
        if (dict_get(&known, slice_str(meta_uid(job))) != NULL) {
            continue;
        }
        if (scheduled_us(s, job) > last_us && !sync_is_misdated(s, scheduled_us(s, job))) {
            val_push(active, meta_object_reference(a, job));
            raise_time(s, draft, "status.lastScheduleTime", scheduled_us(s, job));
        } else if (job_ending(job) == NULL && !meta_is_deleting(job)) {
            act_event(s, draft, "Warning", "UnexpectedJob",
                      "Saw a job that the controller did not create or forgot: %s", meta_name(job));
        }
    }
}

static const struct val *job_of(const struct sync *s, const struct val *reference)
{
    const struct val *job =
        cached_get(s->cache, KUBE_RESOURCE(jobs), s->namespace, val_str(reference, "name"));
    return str_eq(meta_uid(job), val_str(reference, "uid")) ? job : NULL;
}

/* Ask the server for the active Jobs that the cache lacks. Returns whether answers are due. */
static bool ask_for_missing(struct sync *s, const struct val *cron_job)
{
    struct objects missing = objects_with_room(s->arena, val_count(cron_job, "status.active"));
    bool asks = false;
    VAL_EACH (reference, val_at(cron_job, "status.active")) {
        if (job_of(s, reference) == NULL && val_has(reference, "name")) {
            missing.items[missing.n++] = reference;
            asks = asks ||
                   workload_last_read(s, KUBE_RESOURCE(jobs), val_str(reference, "name")) == NULL;
        }
    }
    for (size_t i = 0; asks && i < missing.n; i++) {
        act_call(s, "GET", KUBE_RESOURCE(jobs), s->namespace, val_str(missing.items[i], "name"), "",
                 NULL);
    }
    return asks;
}

static bool is_still_active(struct sync *s, const struct val *reference)
{
    const struct val *job = job_of(s, reference);
    if (job != NULL) {
        return job_ending(job) == NULL;
    }
    const struct action *live =
        workload_last_read(s, KUBE_RESOURCE(jobs), val_str(reference, "name"));
    return live != NULL && action_succeeded(live) &&
           val_str_is(reference, "uid", meta_uid(live->reply));
}

/* Returns whether the status had to change. */
static bool update_status(struct sync *s, const struct val *cron_job, struct objects jobs)
{
    struct arena *a = s->arena;
    struct val *draft = val_clone(a, cron_job);
    struct val *active = val_new_list(a);
    struct val *ended = val_new_list(a);
    enter_jobs(s, draft, jobs);
    VAL_EACH (reference, val_at(draft, "status.active")) {
        val_push(is_still_active(s, reference) ? active : ended, val_clone(a, reference));
    }
    val_set(a, draft, "status.active", active);
    struct action *update = act_update(s, KUBE_RESOURCE(cronjobs), "status", cron_job, draft);
    VAL_EACH (reference, ended) {
        const char *name = val_str(reference, "name");
        const struct val *ending = job_ending(job_of(s, reference));
        if (ending != NULL) {
            act_on_success(s, update, cron_job, "SawCompletedJob",
                           "Saw completed job: %s, condition: %s", name, val_str(ending, "type"));
        } else {
            act_on_success(s, update, cron_job, "MissingJob", "Active job went missing: %s", name);
        }
    }
    return update != NULL;
}

static struct action *delete_job(struct sync *s, const struct val *cron_job, const struct val *job)
{
    struct action *removal = act_delete(s, KUBE_RESOURCE(jobs), job);
    val_set_str(s->arena, removal->body, "propagationPolicy", "Background");
    act_on_success(s, removal, cron_job, "SuccessfulDelete", "Deleted job %s", meta_name(job));
    act_on_failure(s, removal, cron_job, "FailedDelete", "Deleted job: ");
    return removal;
}

static int by_start(const struct val *x, const struct val *y)
{
    return strcmp(val_str(x, "status.startTime"), val_str(y, "status.startTime"));
}

/* `jobs` is sorted by start. Old Jobs also go when a quota has just refused the new one. */
static void trim_history(struct sync *s, const struct val *cron_job, struct objects jobs,
                         const char *ending, const char *limit_path)
{
    int64_t room = val_int_or(cron_job, limit_path, INT64_MAX);
    for (size_t i = jobs.n; i > 0; i--) {
        const struct val *job = jobs.items[i - 1];
        if (meta_condition_is(job, ending, "True") && room-- <= 0 && !meta_is_deleting(job)) {
            action_set_apart(delete_job(s, cron_job, job))->news = NULL;
        }
    }
}

/* This reads the zone's file, which is the one system call of any workload controller. */
static bool load_schedule(struct sync *s, const struct val *cron_job, struct cron *schedule)
{
    struct arena *a = s->arena;
    const char *text = val_str(cron_job, "spec.schedule");
    const char *zone_name = val_str(cron_job, "spec.timeZone");
    const struct time_zone *zone = NULL;
    const char *error = time_zone_load(a, zone_name[0] != '\0' ? zone_name : "Local", &zone);
    if (error != NULL && zone_name[0] != '\0') {
        act_event(s, cron_job, "Warning", "UnknownTimeZone", "invalid timeZone: %s: %s",
                  str_quote(a, zone_name), error);
        return false;
    }
    if (strstr(text, "TZ") != NULL) {
        act_event(s, cron_job, "Warning", "UnsupportedSchedule",
                  "CRON_TZ or TZ used in schedule %s is not officially supported, see "
                  "https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more "
                  "details",
                  str_quote(a, text));
    }
    error = cron_parse(a, text, zone, schedule);
    if (error != NULL) {
        act_event(s, cron_job, "Warning", "UnparseableSchedule", "unparseable schedule: %s : %s",
                  str_quote(a, text), error);
    }
    return error == NULL;
}

/* The last time of the schedule up to `now_s`, found by halving. `first_s` is such a time. */
static int64_t latest_time(const struct cron *schedule, int64_t first_s, int64_t now_s)
{
    if (schedule->every_s > 0) {
        return now_s - (now_s - first_s) % schedule->every_s;
    }
    int64_t found_s = first_s;
    for (int64_t limit_s = now_s; found_s < limit_s;) {
        int64_t middle_s = found_s + (limit_s - found_s) / 2;
        int64_t next_s = cron_next(schedule, middle_s);
        if (next_s <= limit_s) {
            found_s = next_s;
        } else {
            limit_s = middle_s;
        }
    }
    return found_s;
}

/* The time for which a Job is owed, or CRON_NEVER. It also queues the key for the next time. */
static int64_t owed_time(struct sync *s, const struct val *cron_job, const struct cron *schedule)
{
    int64_t now_s = s->now_us / TIMESTAMP_SECOND;
    int64_t last_us = timestamp_at(cron_job, "status.lastScheduleTime");
    int64_t since_us = last_us != TIMESTAMP_ZERO ? last_us : meta_created_us(cron_job);
    int64_t first_s = cron_next(schedule, sync_past_us(s, since_us) / TIMESTAMP_SECOND);
    if (first_s == CRON_NEVER) {
        act_event(s, cron_job, "Warning", "InvalidSchedule",
                  "invalid schedule: %s : time difference between two schedules is less than 1 "
                  "second",
                  val_str(cron_job, "spec.schedule"));
    }
    if (first_s > now_s) {
        sync_enqueue_at(s, s->key, seconds_after(0, first_s));
        return CRON_NEVER;
    }
    int64_t owed_s = latest_time(schedule, first_s, now_s);
    sync_enqueue_at(s, s->key, seconds_after(0, cron_next(schedule, owed_s)));
    int64_t deadline_s = val_int_or(cron_job, "spec.startingDeadlineSeconds", INT64_MAX);
    if (now_s - owed_s >= deadline_s) {
        return CRON_NEVER;
    }
    int64_t period_s = smaller_of(cron_next(schedule, first_s), now_s + 1) - first_s;
    if (smaller_of(now_s - first_s, deadline_s) >= MISSED_TIMES_MAX * period_s) {
        act_event(s, cron_job, "Warning", "TooManyMissedTimes",
                  "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or "
                  "check clock skew");
    }
    return owed_s;
}

static const char *local_time_text(struct arena *a, const struct time_zone *zone, int64_t time_s)
{
    int offset_s = (int)time_zone_offset(zone, time_s);
    const char *text = timestamp_text(a, (time_s + offset_s) * TIMESTAMP_SECOND, TIMESTAMP_SECONDS);
    if (offset_s == 0) {
        return text;
    }
    return str_printf(a, "%.*s%c%02d:%02d", (int)strlen(text) - 1, text, offset_s < 0 ? '-' : '+',
                      abs(offset_s) / 3600, abs(offset_s) / 60 % 60);
}

static void create_job(struct sync *s, const struct val *cron_job, const struct time_zone *zone,
                       int64_t time_s)
{
    struct arena *a = s->arena;
    const struct val *template = val_at(cron_job, "spec.jobTemplate");
    struct val *job = workload_new_child(a, cron_job);
    val_set_str(a, job, "metadata.name", job_name(s, time_s));
    val_carry_all(a, job, template, STRINGS("metadata.labels", "metadata.annotations", "spec"));
    meta_set_annotation(a, job, SCHEDULED_ANNOTATION, local_time_text(a, zone, time_s));
    struct action *create = act_create(s, KUBE_RESOURCE(jobs), job);
    create->harmless_code = 409;
    act_on_success(s, create, cron_job, "SuccessfulCreate", "Created job %s", meta_name(job));
    act_on_failure(s, create, cron_job, "FailedCreate", "Error creating job: ");
}

/* Apply the concurrencyPolicy. Returns whether a Job may start. */
static bool make_room(struct sync *s, const struct val *cron_job)
{
    const char *policy = val_str(cron_job, "spec.concurrencyPolicy");
    if (val_count(cron_job, "status.active") == 0 || str_eq(policy, "Allow")) {
        return true;
    }
    if (str_eq(policy, "Forbid")) {
        act_event(s, cron_job, "Normal", "JobAlreadyActive",
                  "Not starting job because prior execution is running and concurrency policy is "
                  "Forbid");
        return false;
    }
    VAL_EACH (reference, val_at(cron_job, "status.active")) {
        const struct val *job = job_of(s, reference);
        if (job == NULL) {
            return false; /* the cache is behind */
        }
        delete_job(s, cron_job, job);
    }
    struct val *draft = val_clone(s->arena, cron_job);
    val_unset(draft, "status.active");
    act_update(s, KUBE_RESOURCE(cronjobs), "status", cron_job, draft);
    return true;
}

static void follow_schedule(struct sync *s, const struct val *cron_job)
{
    struct cron schedule;
    if (!load_schedule(s, cron_job, &schedule)) {
        return;
    }
    int64_t time_s = owed_time(s, cron_job, &schedule);
    if (time_s != CRON_NEVER &&
        cached_get(s->cache, KUBE_RESOURCE(jobs), s->namespace, job_name(s, time_s)) == NULL &&
        make_room(s, cron_job)) {
        create_job(s, cron_job, val_has(cron_job, "spec.timeZone") ? schedule.zone : NULL, time_s);
    }
}

static void sync_cron_job(struct sync *s)
{
    const struct val *cron_job = sync_object(s, KUBE_RESOURCE(cronjobs));
    if (cron_job == NULL || ask_for_missing(s, cron_job)) {
        return;
    }
    struct objects jobs = adoption_children(s, KUBE_RESOURCE(jobs), cron_job);
    objects_sort(jobs, by_start);
    if (update_status(s, cron_job, jobs) || meta_is_deleting(cron_job)) {
        return;
    }
    if (!val_bool(cron_job, "spec.suspend")) {
        follow_schedule(s, cron_job);
    }
    trim_history(s, cron_job, jobs, "Complete", "spec.successfulJobsHistoryLimit");
    trim_history(s, cron_job, jobs, "Failed", "spec.failedJobsHistoryLimit");
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(cronjobs), sync_enqueue_object},
    {KUBE_RESOURCE(jobs), sync_enqueue_owner},
    {0},
};

const struct controller cron_job_controller = {
    .name = "cronjob-controller",
    .alias = "cronjob",
    .account = "cronjob-controller",
    .watches = watches,
    .sync = sync_cron_job,
};
