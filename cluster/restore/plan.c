/* plan.c - see plan.h. */
#include "cluster/restore/plan.h"

#include "cluster/record/bucket_setting.h"
#include "cluster/record/requested.h"

#define BUMP_PER_S 1000000 /* more revisions than a cluster writes in a second */
#define BUMP_MIN 1000000000
#define AGE_MAX_S INT64_C(10000000000) /* so that a wrong clock cannot overflow the revision */
#define EPOCH_MAX (INT64_MAX / 2)
#define HISTORY_ID_DIGITS 16

const struct cluster_record *restore_servers(const struct host_state *state,
                                             const struct restore_request *request)
{
    if (request->copy) {
        return NULL;
    }
    return state->record != NULL ? state->record : request->record;
}

bool restore_runs_up(const struct host_state *state, const struct restore_request *request)
{
    const struct cluster_record *record = request->record != NULL ? request->record : state->record;
    bool runs = host_has_joined(state) || request->copy;
    for (size_t i = 0; record != NULL && i < record->n_servers; i++) {
        runs = runs || record->servers[i].enrolled;
    }
    return runs;
}

static const char *check_copy(struct arena *a, const struct host_state *state,
                              const struct restore_request *request)
{
    if (request->record == NULL) {
        return request->file == NULL
                   ? "--copy needs the file of a backup"
                   : str_printf(a, "%s holds no keys: it is cut short, or is a plain snapshot",
                                request->file);
    }
    return state->unfinished == TASK_RESTORE_COPY || host_phase_of(state) == PHASE_EMPTY
               ? NULL
               : "--copy needs a host outside any cluster; `pintle-kube reset` takes this one out";
}

/* Checks a restore without a backup's attachment, which has to use this host's own keys and
 * record. */
static const char *check_own_keys(struct arena *a, const struct host_state *state,
                                  const struct restore_request *request)
{
    if (request->file == NULL && state->unfinished == TASK_RESTORE_FILE) {
        return host_unfinished_error(state);
    }
    if (state->record == NULL || !state->has_keys) {
        return request->file == NULL
                   ? "this is no server's data directory: give the file of a backup"
                   : str_printf(a,
                                "%s holds no keys, and this host is no server: it is cut short, or "
                                "is a plain snapshot, which needs a server's data directory",
                                request->file);
    }
    return request->file == NULL && !state->has_store && state->unfinished == TASK_NONE
               ? "this host has no store: give the file of a backup"
               : NULL;
}

/* Checks the files that could not be read. The plan replaces those, except for the operator's flags
 * and the keys. */
static const char *check_unread(const struct host_state *state,
                                const struct restore_request *request)
{
    if (state->unread[STATE_OTHER] != NULL || (request->copy && host_unread_error(state) != NULL)) {
        return "nothing was restored: repair that file, or move it away";
    }
    if (state->unread[STATE_RECORD] == NULL) {
        return NULL;
    }
    if (request->record == NULL) {
        return "nothing was restored: without that file, a backup of `pintle-kube` is needed";
    }
    return is_set(state->authority) && !str_eq(state->authority, request->authority)
               ? "nothing was restored: this host has another CA than the backup, so it may belong "
                 "to another cluster; `pintle-kube reset --force` takes it out"
               : NULL;
}

static const char *check_source(struct arena *a, const struct host_state *state,
                                const struct restore_request *request)
{
    const char *refusal = check_unread(state, request);
    if (refusal != NULL) {
        return refusal;
    }
    if (state->unfinished == TASK_RESET ||
        (state->unfinished == TASK_RESTORE_COPY && !request->copy)) {
        return host_unfinished_error(state);
    }
    if (request->record != NULL &&
        (request->record->epoch < 0 || request->record->epoch > EPOCH_MAX)) {
        return str_printf(a, "the record in %s is damaged", request->file);
    }
    if (request->copy) {
        return check_copy(a, state, request);
    }
    if (request->record == NULL) {
        return check_own_keys(a, state, request);
    }
    bool is_foreign = state->record != NULL ? !str_eq(state->record->id, request->record->id)
                                            : state->has_store && state->unfinished == TASK_NONE &&
                                                  !str_eq(state->authority, request->authority);
    return is_foreign ? str_printf(a,
                                   "this host belongs to another cluster than %s; `pintle-kube "
                                   "reset` takes it out",
                                   request->file)
                      : NULL;
}

/* Checks that the store in the file belongs to this cluster. A store without a record can do so
 * only if the cluster existed before it got its record, in which case founded_minor is 0. */
static const char *check_content(struct arena *a, const struct host_state *state,
                                 const struct restore_request *request)
{
    const struct restore_content *content = &request->content;
    const struct cluster_record *record = request->record != NULL ? request->record : state->record;
    bool fits = content->cluster != NULL ? str_eq(content->cluster, record->id)
                                         : content->has_objects && record->founded_minor == 0;
    return fits ? NULL
                : str_printf(a, "nothing was restored: %s holds the store of another cluster",
                             request->file);
}

static const char *name_at(const struct cluster_record *record, const struct server_probe *probe)
{
    for (size_t i = 0; i < record->n_servers; i++) {
        if (str_eq(record->servers[i].url, probe->url)) {
            return record->servers[i].name;
        }
    }
    return probe->url;
}

/* Whether a probe shows that other servers are still working, so that a restore would split the
 * cluster. This host's own server shows that if it has a leader and is not the only voter. Another
 * server that refuses the call may well be working, so it counts. One that holds nothing but the
 * data that is being restored has nothing to lose, so it does not. */
static bool shows_others_at_work(const struct server_probe *probe, bool is_own, const char *digest)
{
    if (probe->report != NULL) {
        return probe->report->has_leader &&
               (!is_own || store_voters(probe->report->members, probe->report->n_members) > 1) &&
               !history_holds_only(&probe->report->record, digest);
    }
    return !is_own && (probe->outcome == CALL_UNAUTHORIZED || probe->outcome == CALL_REMOVED ||
                       probe->outcome == CALL_OTHER_HISTORY || probe->outcome == CALL_REFUSED);
}

static const char *check_others_are_down(struct arena *a, const struct host_state *state,
                                         const struct restore_request *request)
{
    const char *working = NULL;
    for (size_t i = 0; i < request->n_probes; i++) {
        const char *name = name_at(restore_servers(state, request), &request->probes[i]);
        bool is_own = host_is_server(state) && !state->is_clone && !state->is_removed &&
                      state->unread[STATE_MACHINE] == NULL && str_eq(name, state->identity.name);
        if (shows_others_at_work(&request->probes[i], is_own, request->content.digest) &&
            (working == NULL || !is_own)) {
            working = name;
        }
    }
    return working == NULL
               ? NULL
               : str_printf(
                     a,
                     "the server %s still works. To repair this host, run `pintle-kube "
                     "reset` and join again. To take the whole cluster back, add --force. To "
                     "try a backup on a spare host, add --copy.",
                     working);
}

/* Turns the record into that of a new cluster, in which nothing leads to a host of the original. */
static void make_copy(struct arena *a, struct cluster_record *record,
                      const struct restore_request *request)
{
    record->history.copy_of = record->id;
    record->history.ancestors = str_split(a, "", ' ');
    record->history.overruled = record->history.ancestors;
    record->id = request->random;
    record->names = "";
    record->endpoint = record->peer = "";
    record->n_servers = 0;
    /* With the log archive on, the copy would save a backup at once. That would hold keys of the
     * original, and would stay on this host, because `reset` keeps backups. */
    record_switch(a, record, NULL, STRINGS(RECORD_LOG_ARCHIVE));
}

static struct cluster_record *next_record(struct arena *a, const struct host_state *state,
                                          const struct restore_request *request, const char *name)
{
    struct cluster_record *record =
        record_copy(a, request->record != NULL ? request->record : state->record);
    const struct cluster_record **replaced =
        xarena_calloc(a, request->n_probes + 2, sizeof(const struct cluster_record *));
    size_t n = 0;
    if (state->record != NULL && !request->copy) {
        replaced[n++] = state->record;
    }
    for (size_t i = 0; i < request->n_probes; i++) {
        const struct server_report *report = request->probes[i].report;
        if (report != NULL && str_eq(report->record.id, record->id)) {
            replaced[n++] = &report->record;
        }
    }
    const struct bucket_setting saved = bucket_setting_of(record);
    bucket_setting_keep_later(record, request->later);
    for (size_t i = 0; i < n; i++) {
        bucket_setting_keep_later(record, replaced[i]);
    }
    if (!state->has_flags && !bucket_setting_same(saved, bucket_setting_of(record))) {
        /* This host gets the backup's flags, which must not bring the former setting back. */
        record->bucket.set_on = "";
        record->bucket.is_binding = true;
    }
    /* If the server has not started since `restore --copy`, its store still has the original's
     * record. `copy_of` is kept, so that the next start completes the copy. */
    const char *copy_of = record->restored && request->file == NULL ? record->history.copy_of : "";
    const char *id = str_printf(a, "%.*s", HISTORY_ID_DIGITS, request->random);
    history_begin(a, record,
                  &(struct history_start){id, name, request->now_s, request->force, replaced,
                                          request->gone, request->content.digest,
                                          request->backup_access});
    record->history.copy_of = copy_of;
    if (request->copy) {
        make_copy(a, record, request);
    }
    return record;
}

/* By how much the restored store's revision is raised. It grows with the time since the backup's
 * history began, so that a second restore of the same backup lands above every revision that was
 * written after the first. */
static uint64_t bump_for(const struct cluster_record *source, int64_t epoch)
{
    int64_t since_s = source->epoch != 0 ? source->epoch : source->founded_s;
    int64_t age_s = since_s >= 0 && epoch > since_s ? epoch - since_s : 0;
    return BUMP_MIN + (uint64_t)(age_s < AGE_MAX_S ? age_s : AGE_MAX_S) * BUMP_PER_S;
}

static void plan_store(struct host_plan *plan, const struct host_state *state,
                       const struct restore_request *request, int64_t epoch)
{
    const struct cluster_record *source = request->record != NULL ? request->record : state->record;
    if (request->file != NULL) {
        HOST_PLAN(plan, HOST_STAGE_STORE, .number = bump_for(source, epoch));
    }
    HOST_PLAN(plan, HOST_STOP_SERVICE);
    if (request->file == NULL) {
        HOST_PLAN(plan, HOST_MARK, .task = TASK_RESTORE_STORE);
        HOST_PLAN(plan, HOST_REFOUND_STORE, .number = BUMP_MIN);
        return;
    }
    HOST_PLAN(plan, HOST_MARK, .task = request->copy ? TASK_RESTORE_COPY : TASK_RESTORE_FILE);
    HOST_PLAN(plan, HOST_SET_STORE_ASIDE);
    HOST_PLAN(plan, HOST_INSTALL_STORE);
}

struct host_plan restore_plan(struct arena *a, const struct host_state *state,
                              const struct restore_request *request)
{
    struct host_plan plan = {.refusal = check_source(a, state, request)};
    if (plan.refusal == NULL && request->content.digest != NULL) {
        plan.refusal = check_content(a, state, request);
    }
    if (plan.refusal == NULL && !request->force && !request->copy) {
        plan.refusal = check_others_are_down(a, state, request);
    }
    if (plan.refusal != NULL) {
        return plan;
    }
    struct host_identity *identity = xarena_alloc(a, sizeof(*identity));
    *identity = state->identity;
    identity->name = host_has_joined(state) ? identity->name : str_or(request->name, "");
    identity->role = "server";
    const struct cluster_record *record = next_record(a, state, request, identity->name);

    plan_store(&plan, state, request, record->epoch);
    if (request->copy) {
        HOST_PLAN(&plan, HOST_CREATE_KEYS);
        HOST_PLAN(&plan, HOST_SAVE_DATA_KEYS);
    } else if (request->record != NULL) {
        HOST_PLAN(&plan, HOST_SAVE_KEYS);
    }
    if (request->copy || (request->has_flags && !state->has_flags)) {
        HOST_PLAN(&plan, HOST_SAVE_FLAGS);
    }
    if (state->unread[STATE_SERVED] != NULL) {
        HOST_PLAN(&plan, HOST_SAVE_SERVED, .served = &state->served);
    }
    HOST_PLAN(&plan, HOST_DROP_CERTIFICATE);
    HOST_PLAN(&plan, HOST_SAVE_RECORD, .record = record);
    if (restore_runs_up(state, request)) {
        HOST_PLAN(&plan, HOST_SAVE_IDENTITY, .identity = identity);
    }
    HOST_PLAN(&plan, HOST_MARK, .task = TASK_NONE);
    return plan;
}

struct host_plan restore_undo(const struct host_state *before, const struct host_plan *plan,
                              size_t failed)
{
    struct host_plan undo = {0};
    bool is_marked = host_plan_has_before(plan, failed, HOST_MARK);
    enum host_action_kind kind = plan->actions[failed].kind;
    if (kind == HOST_REFOUND_STORE || (kind == HOST_MARK && !is_marked)) {
        HOST_PLAN(&undo, HOST_MARK, .task = before->unfinished);
    } else if (is_marked) {
        undo.refusal = "the restore is not complete, and this host stays stopped. Repair that, and "
                       "run the same command again";
    }
    return undo;
}
