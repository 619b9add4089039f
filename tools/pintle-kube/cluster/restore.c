/* restore.c - the command `restore`: this host becomes the only server, from a backup or its store. */
#include "cluster/restore/act/restore.h"
#include "cluster/runtime/act/runtime.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/files.h"
#include "base/timestamp.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/service.h"
#include "raft/member/quota.h"
#include "raft/member/quota_size.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/store_file.h"
#include "tools/pintle-kube/cluster/bucket.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/server.h"

/* Returns what is restored, in words. */
static const char *choose_source(struct program *p, struct restore_job *job)
{
    struct arena *a = p->arena;
    const struct offsite_request *request = bucket_request_of(p);
    struct offsite_result *download =
        request != NULL ? xarena_calloc(a, 1, sizeof(*download)) : NULL;
    options_check(request != NULL ? bucket_download(a, &p->host, request, download) : NULL);
    job->bucket = request;
    job->request.file = options_argument(p->flags);
    if (download == NULL) {
        job->snapshot = job->payload.store_file = job->request.file;
        job->payload.store_has_checksum = true;
        return job->request.file;
    }
    job->snapshot = download->snapshot.text;
    job->payload.store_file = download->store.text;
    char when[TIMESTAMP_BYTES];
    (void)timestamp_format((int64_t)download->time_ms * 1000, TIMESTAMP_SECONDS, when);
    return str_printf(a, "revision %" PRId64 " of %s from the bucket", download->revision, when);
}

/* Local volumes and their pods belong to a name, so a sole server's successor takes that over.
 * With --force, that server may still run. */
static const char *choose_name(struct program *p, const struct restore_request *request)
{
    const struct cluster_record *record = request->record;
    if (!request->copy && !request->force && record != NULL && record->n_servers == 1 &&
        record->servers[0].enrolled) {
        option_default(p->flags, OPT_NAME, record->servers[0].name);
    }
    return up_choose_name(p, NULL, true);
}

static void print_result(struct arena *a, const struct restore_job *job, const char *source)
{
    const char *aside = job->payload.aside;
    if (source == NULL) {
        printf("The cluster goes on from this host's store, at revision %" PRId64
               ". A copy is in %s.\n",
               job->payload.revision, aside);
    } else {
        printf("Restored %s.%s\n", source,
               aside != NULL ? str_printf(a, " The former store is in %s.", aside) : "");
    }
    VAL_EACH (notice, job->notices) {
        printf("%s\n", notice->string);
    }
    if (job->request.copy) {
        printf("This is a separate cluster, with keys of its own. It runs no pods until "
               "`pintle-kube up --node=true`.\n");
    }
}

static void print_needed_quota(struct arena *a, const struct host *host)
{
    const char *store = datadir_path(a, host, "store/" LAYOUT_SNAP "/" LAYOUT_STORE);
    int64_t size_bytes = store_sizes_db_size(store_sizes_at(store));
    if (!quota_has_room(size_bytes, plane_kept_quota_bytes(a, host))) {
        printf("The store is near or above its quota, and may refuse writes. Give each server "
               "--store-flag=--quota-backend-bytes=%" PRId64 " or more.\n",
               quota_needed_bytes(size_bytes));
    }
}

static void print_unnamed_servers(const struct restore_job *job)
{
    const struct restore_request *request = &job->request;
    const struct cluster_record *record = restore_servers(&job->state, request);
    for (size_t i = 0; record != NULL && !request->force && i < record->n_servers; i++) {
        const char *name = record->servers[i].name;
        if (!str_in(name, request->gone) &&
            !str_eq(name, str_or(request->name, job->state.identity.name))) {
            printf("--gone has not named the server %s. If it returns with other data, it keeps "
                   "them, and the cluster is split.\n",
                   name);
        }
    }
}

/* A service that ran before goes on as it was. */
static _Noreturn void fail(struct program *p, const struct restore_job *job, const char *error,
                           bool was_active)
{
    bool stays_stopped = job->has_stopped;
    if (job->has_stopped && was_active) {
        file_close(job->payload.lock);
        stays_stopped = service_start(p->arena, &p->host) != NULL;
    }
    options_fail("%s%s", error,
                 stays_stopped ? "\nThis host is stopped; `pintle-kube up` starts it as it was."
                               : "");
}

static void run_restore(struct program *p)
{
    struct arena *a = p->arena;
    struct restore_job job = {.request = {.force = option_on(p->flags, OPT_FORCE),
                                          .copy = option_on(p->flags, OPT_COPY),
                                          .backup_access = option_on(p->flags, OPT_BACKUP_ACCESS),
                                          .gone = option_list(p->flags, OPT_GONE)}};
    const char *source = choose_source(p, &job);
    options_check(restore_open(a, &p->host, &job));
    status_print_unread(&job.state);
    bool runs_up = restore_runs_up(&job.state, &job.request);
    if (runs_up && !host_has_joined(&job.state)) {
        job.request.name = choose_name(p, &job.request);
    }
    bool was_active = service_is_installed(a, &p->host) && service_is_active(a, &p->host);
    const char *error = restore_apply(a, &p->host, &job);
    if (error != NULL) {
        fail(p, &job, error, was_active);
    }
    print_result(a, &job, source);
    print_needed_quota(a, &p->host);
    if (!runs_up) {
        printf("Start `pintle-kube server` with its usual flags, but without --initial-cluster.\n");
        return;
    }
    print_unnamed_servers(&job);
    if (!host_has_joined(&job.state) && !job.state.has_store) { /* it has no runtime to keep */
        enum runtime_kind kind = runtime_kept(a, &p->host, &error);
        options_check(error != NULL ? error : runtime_keep(a, &p->host, kind));
    }
    (void)fflush(stdout);
    program_become(STRINGS("pintle-kube", "up", "--data-dir", flag_text(p->flags, OPT_DATA_DIR),
                           option_on(p->flags, OPT_FOREGROUND) ? "--foreground" : NULL));
}

static const struct option_group own_options = {.flags = cluster_restore_flags};
static const struct option_group *const groups[] = {&own_options, &bucket_download_options,
                                                    &datadir_options, NULL};

const struct kube_command restore_command = {
    .name = "restore",
    .summary = "Bring the cluster back from a backup or, without one, from this surviving server.",
    .argument = "[FILE|URL]",
    .options = groups,
    .run = run_restore,
    .brief = true,
};
