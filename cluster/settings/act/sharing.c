/* sharing.c - see sharing.h. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cluster/host/act/datadir.h"
#include "cluster/settings/act/shared.h"
#include "cluster/settings/act/sharing_internal.h"
#include "cluster/settings/encryption.h"
#include "cluster/system/bucket.h"
#include "cluster/system/server_user.h"
#include "cluster/up/act/flags_file.h"

/* How long a starting server tries to get the named set. After that, it serves with the set that it
 * has. */
#define CATCH_UP_MS 20000u
#define WRITES_MAX 5u
/* The prefix of store keys, each followed by a set's digest, that say how to derive that set. The
 * value is the digest of its predecessor and the names of the flags to unset, separated by spaces.
 * This lets root unset a harmful flag even when the servers cannot call each other's API, without
 * putting any secret into the store. */
#define DERIVED STORED_PREFIX "unset/"

void sharing_note(char **text, const char *value)
{
    char *copy = xstrdup(str_or(value, ""));
    free(*text);
    *text = copy;
}

uint64_t sharing_now_ms(const struct sharing *sharing)
{
    return loop_now_ms(sharing->server->host->loop);
}

/* --- the set that this process runs with --- */

/* Loads the installed set into `sharing`. After an error, the one loaded before stays. */
static const char *load_set(struct sharing *sharing, struct arena *a)
{
    struct arena *next = xarena_create(0);
    const char *error = NULL;
    const struct fileset *set = shared_installed(next, sharing->server->host, &error);
    if (error != NULL) {
        error = str_copy(a, error);
        arena_destroy(&next);
        return error;
    }
    arena_destroy(&sharing->arena);
    sharing->arena = next;
    sharing->set = set;
    sharing_note(&sharing->digest, shared_digest(next, set));
    return NULL;
}

const struct kube_encryption_texts *sharing_encryption(struct sharing *sharing)
{
    if (fileset_find(sharing->set, FILESET_FLAGS) == NULL) {
        return NULL;
    }
    const struct encryption_plan plan = encryption_plan_of(sharing->arena, sharing->set);
    struct kube_encryption_texts *texts = xarena_alloc(sharing->arena, sizeof(*texts));
    *texts = (struct kube_encryption_texts){plan.writer, plan.offered, plan.former};
    return texts;
}

/* Installs a set without a restart. The API server gets the new encryption keys before the files
 * are written, so that a set whose keys it rejects is not installed. */
static const char *install(struct sharing *sharing, struct arena *a, const struct fileset *set)
{
    bool changes_keys = false;
    STRINGS_EACH (name, fileset_changes(a, sharing->set, set)) {
        changes_keys = changes_keys || str_starts(*name, ENCRYPTION_FILES);
    }
    const struct encryption_plan plan = encryption_plan_of(a, set);
    const struct kube_encryption_texts texts = {plan.writer, plan.offered, plan.former};
    struct err_ctx ec = {{0}};
    if (changes_keys && sharing->serve != NULL && fileset_find(set, FILESET_FLAGS) != NULL &&
        kube_encryption_replace(kube_serve_encryption(sharing->serve), &texts, &ec) != OK) {
        return str_copy(a, ec.text);
    }
    const char *error = shared_install(a, sharing->server->host, set);
    if (error != NULL) {
        return error;
    }
    error = load_set(sharing, a);
    if (error != NULL) {
        return error;
    }
    log_info(sharing->server->host->log, "installed the cluster's shared files",
             F_INT("version", set->version));
    return NULL;
}

struct files_report sharing_report(const struct sharing *sharing, struct arena *a)
{
    static const char *const stages[] = {[ENCRYPTION_SETTLED] = "",
                                         [ENCRYPTION_READING] = "reading",
                                         [ENCRYPTION_REWRITING] = "rewriting"};
    const struct host *host = sharing->server->host;
    bool shares = fileset_find(sharing->set, FILESET_FLAGS) != NULL;
    bool keys_work = !shares || (sharing->serve != NULL &&
                                 kube_encryption_is_current(kube_serve_encryption(sharing->serve)));
    const char *error =
        sharing->rollout_error[0] != '\0' ? sharing->rollout_error : sharing->change_error;
    struct files_report report = {
        .runs = str_copy(a, keys_work ? sharing->digest : ""),
        .holds = str_copy(a, sharing->holds ? sharing->named : ""),
        .version = sharing->set != NULL ? sharing->set->version : 0,
        .shares_settings = shares,
        .encryption = stages[encryption_stage_of(sharing->set)],
        .refused_edit = str_copy(a, sharing->refused_edit),
        .error = keys_work || sharing->serve == NULL
                     ? str_copy(a, error)
                     : "a KMS plugin of the new encryption configuration does not answer",
    };
    report.uploads =
        sharing->server->backups.uploads && encryption_stage_of(sharing->set) == ENCRYPTION_READING;
    report.keys_are_uploaded = report.uploads && bucket_has_keys(a, host);
    struct fileset *set = fileset_copy(a, sharing->set);
    const struct settings_change own = {.flags = sharing->own_flags, .begins_sharing = true};
    if (!shares && settings_apply(a, host, set, &own) != NULL) {
        /* A file that a flag names cannot be read. Report no settings, so that this server shows as
         * different from those that have the file. */
        set = NULL;
    }
    report.error = str_or(settings_describe(a, host, set, &report), report.error);
    return report;
}

/* --- following the record --- */

/* Returns the successor of `base` that lacks the flags in `unset`, if it has this digest, and NULL
 * otherwise. */
static const struct fileset *without(struct arena *a, const struct fileset *base,
                                     const char *const *unset, const char *digest)
{
    struct fileset *set = fileset_copy(a, base);
    const char *error = settings_apply(a, NULL, set, &(struct settings_change){.unset = unset});
    shared_seal(a, base, set);
    return error == NULL && str_eq(shared_digest(a, set), digest) ? set : NULL;
}

/* Returns the set with this digest, if this server holds it or can derive it from a held one by
 * following at most `steps_max` DERIVED keys. Returns NULL otherwise. */
static const struct fileset *derive(struct server_pass *s, const char *digest, unsigned steps_max,
                                    const char **error)
{
    struct arena *a = s->arena;
    const struct fileset *held = shared_held(a, s->server->host, digest, error);
    struct stored_value value;
    if (held != NULL || steps_max == 0 ||
        stored_get(s, str_printf(a, DERIVED "%s", digest), true, &value) != NULL ||
        str_or(value.text, "")[0] == '\0') {
        return held;
    }
    const char *const *words = str_split(a, value.text, ' ');
    return without(a, derive(s, words[0], steps_max - 1, error), words + 1, digest);
}

static const char *fetch(struct server_pass *s)
{
    struct arena *a = s->arena;
    const struct record_files *files = &s->record->files;
    const char *error = NULL;
    const struct fileset *derived = derive(s, files->digest, SHARED_HELD_MAX, &error);
    if (derived != NULL) {
        return shared_hold(a, s->server->host, derived, files->digest);
    }
    error = str_or(error, "no other server is known");
    for (size_t i = 0; i < s->record->n_servers; i++) {
        const struct server_entry *entry = &s->record->servers[i];
        struct kube_client *client = server_client(s->server);
        if (str_eq(entry->member, server_member(s)) || entry->url[0] == '\0' || client == NULL) {
            continue;
        }
        const struct api_reply reply =
            cluster_call(client, s->task, a, STRINGS(entry->url), "GET",
                         str_printf(a, ROUTE_FILES "/%s", files->digest), NULL);
        const struct fileset *set = fileset_decode(a, reply.object);
        if (set != NULL && str_eq(shared_digest(a, set), files->digest)) {
            return shared_hold(a, s->server->host, set, files->digest);
        }
        error = str_printf(a, "%s: %s", entry->name, str_or(reply.error, "it sends other files"));
    }
    return str_printf(a, "cannot fetch version %" PRId64 " of the shared files: %s", files->version,
                      error);
}

static struct rollout_state state_of(struct sharing *sharing, struct server_pass *s,
                                     const struct fileset *named)
{
    struct store_member members[RECORD_SERVERS_MAX];
    size_t n = stored_members(s->arena, s->server, members);
    const struct server_entry *holder = record_server(s->record, s->record->files.restarting);
    return (struct rollout_state){
        .record = s->record,
        .name = s->server->name,
        .installed = sharing->digest,
        .holds = named != NULL,
        .needs_restart =
            fileset_needs_restart(s->arena, sharing->set, named) ||
            (named != sharing->set && server_user_needs_restart(s->arena, s->server->host, named)),
        .is_only_member = n == 1,
        .lock_is_void = holder == NULL || store_member_find(members, n, holder->member) == NULL,
        .serves = sharing->serve != NULL && kube_serve_is_ready(sharing->serve),
        .verifies = datadir_has(s->arena, s->server->host, SHARED_UNVERIFIED),
        .waited_ms = sharing_now_ms(sharing) - sharing->named_ms,
    };
}

static const char *restart_with(struct sharing *sharing, struct arena *a, const struct fileset *set)
{
    struct host *host = sharing->server->host;
    const char *error = shared_install(a, host, set);
    if (error == NULL) {
        host->restart(host, "the cluster's settings have changed");
    }
    return error;
}

static const char *step(struct sharing *sharing, struct server_pass *s, enum rollout_action *action)
{
    struct arena *a = s->arena;
    const char *error = stored_read_record(s);
    if (error != NULL || s->record == NULL || *s->server->host->stopping) {
        return NULL; /* a lost quorum is reported elsewhere, and is no error of the rollout */
    }
    struct record_files *files = &s->record->files;
    const struct fileset *named = str_eq(files->digest, sharing->digest)
                                      ? sharing->set
                                      : shared_held(a, s->server->host, files->digest, &error);
    if (named == NULL && error != NULL) {
        return error;
    }
    if (!str_eq(files->digest, sharing->named)) {
        sharing_note(&sharing->named, files->digest);
        sharing->named_ms = sharing_now_ms(sharing);
    }
    sharing->holds = named != NULL;
    const struct rollout_state state = state_of(sharing, s, named);
    switch (*action = rollout_next(&state)) {
    case ROLLOUT_NOTHING:
    case ROLLOUT_WAIT:
        return NULL;
    case ROLLOUT_FETCH:
        return fetch(s);
    case ROLLOUT_INSTALL:
        return install(sharing, a, named);
    case ROLLOUT_RESTART:
        return restart_with(sharing, a, named);
    case ROLLOUT_NAME_OWN:
        *files = (struct record_files){.version = sharing->set != NULL ? sharing->set->version : 0,
                                       .digest = str_copy(a, sharing->digest)};
        break;
    case ROLLOUT_TAKE_LOCK:
        files->restarting = s->server->name;
        files->restarting_for = files->version;
        break;
    case ROLLOUT_RELEASE_LOCK:
        files->restarting = "";
        files->restarting_for = 0;
        break;
    }
    /* The servers race for the restart lock, so this write often fails at first. A failure is
     * therefore reported only after ROLLOUT_PATIENCE_MS. */
    error = stored_write_record(s);
    *action = error != NULL ? ROLLOUT_WAIT : *action;
    return state.waited_ms >= ROLLOUT_PATIENCE_MS ? error : NULL;
}

static void note_rollout(struct sharing *sharing, const char *error)
{
    if (error != NULL && !str_eq(error, sharing->rollout_error)) {
        log_warn(sharing->server->host->log, "cannot follow the cluster's shared files",
                 F_STR("error", error));
    }
    sharing_note(&sharing->rollout_error, error);
}

static uint64_t run_rollout(void *arg, struct task *task, struct arena *a)
{
    struct sharing *sharing = arg;
    struct server_pass s = {.server = sharing->server, .task = task, .arena = a};
    if (server_user_has_lost_folder(a, s.server->host)) {
        s.server->host->restart(s.server->host,
                                "a subdirectory of the data directory has been removed");
        return SHARING_PASS_MS;
    }
    enum rollout_action action = ROLLOUT_NOTHING;
    const char *error = step(sharing, &s, &action);
    note_rollout(sharing, error);
    return error != NULL || action == ROLLOUT_NOTHING || action == ROLLOUT_WAIT ? SHARING_PASS_MS
                                                                                : 0;
}

/* When the server starts, follows the record until there is nothing left to do, for at most
 * CATCH_UP_MS. It retries only a failed read of the record or fetch of the set. It does not wait
 * for a write of the record to succeed, because a server whose store is full has to start too. */
static void catch_up(struct sharing *sharing)
{
    const struct host *host = sharing->server->host;
    uint64_t end_ms = sharing_now_ms(sharing) + CATCH_UP_MS;
    for (bool goes_on = true; goes_on && !*host->stopping && sharing_now_ms(sharing) < end_ms;) {
        struct server_pass s = {
            .server = sharing->server, .task = host->task, .arena = xarena_create(0)};
        enum rollout_action action = ROLLOUT_NOTHING;
        const char *error = step(sharing, &s, &action);
        note_rollout(sharing, error);
        goes_on = s.record == NULL || action == ROLLOUT_FETCH ||
                  (error == NULL && action != ROLLOUT_NOTHING && action != ROLLOUT_WAIT);
        if (goes_on && (error != NULL || s.record == NULL)) {
            task_await_for(host->task, host->stopping, SHARING_HURRY_MS);
        }
        arena_destroy(&s.arena);
    }
}

/* --- proposals --- */

/* Checks that this server could run with the set, and if so holds it. */
static const char *accept_set(struct sharing *sharing, struct task *task, struct arena *a,
                              const struct fileset *set)
{
    const struct host *host = sharing->server->host;
    const char *error = server_user_check_settings(a, host, task, set);
    return error != NULL ? error : shared_hold(a, host, set, sharing->named);
}

struct kube_status *route_files_get(struct server_pass *s, struct route_call *call)
{
    const char *error = NULL;
    const struct fileset *set = shared_held(s->arena, s->server->host, call->name, &error);
    if (set == NULL && error != NULL) {
        return route_unavailable(s->arena, error);
    }
    if (set == NULL) {
        return kube_fail(s->arena, 404, "NotFound", "this server does not hold those files");
    }
    val_assign(call->answer, fileset_encode(s->arena, set));
    return NULL;
}

struct kube_status *route_files_put(struct server_pass *s, struct route_call *call)
{
    const struct fileset *set = fileset_decode(s->arena, call->body);
    const char *error = set != NULL ? accept_set(s->server->sharing, s->task, s->arena, set)
                                    : "the shared files are malformed";
    return error != NULL ? kube_fail(s->arena, 422, "Invalid", "%s", error) : NULL;
}

/* Asks one server to check and hold the set. If `keys` is not NULL, the server's report must have
 * that digest of the encryption configuration, or the offer counts as refused. */
static struct offer offer_to(struct server_pass *s, const struct server_entry *entry,
                             const struct fileset *set, const char *keys)
{
    struct offer offer = {.server = entry->name, .result = OFFER_UNANSWERED, .error = "no report"};
    const struct server_report *report = server_ask(s, entry);
    struct kube_client *client = server_client(s->server);
    if (report == NULL || client == NULL || !str_eq(report->member, entry->member)) {
        return offer;
    }
    if (keys != NULL && !str_in(keys, report->files.flags)) {
        offer.result = OFFER_REFUSED;
        offer.error = "it has other encryption keys. First give all servers one file with all keys";
        return offer;
    }
    const struct api_reply reply = cluster_call(client, s->task, s->arena, STRINGS(entry->url),
                                                "PUT", ROUTE_FILES, fileset_encode(s->arena, set));
    offer.result = reply.error == NULL ? OFFER_HELD
                   : reply.code == 422 ? OFFER_REFUSED
                                       : OFFER_UNANSWERED;
    offer.error = str_or(reply.error, "");
    return offer;
}

/* Offers the set to all members of the store. The first set that shares settings replaces each
 * server's own encryption configuration. So for that set all servers must answer, and must already
 * have the same keys, or values that one of them has encrypted could become unreadable. */
static struct rollout_refusal offer_to_all(struct server_pass *s, const struct sharing_view *view,
                                           const struct fileset *set)
{
    struct arena *a = s->arena;
    bool begins = fileset_find(set, FILESET_FLAGS) != NULL &&
                  fileset_find(view->named, FILESET_FLAGS) == NULL;
    struct files_report described = {0};
    const char *error = settings_describe(a, s->server->host, set, &described);
    if (error != NULL) {
        return (struct rollout_refusal){error, true};
    }
    struct store_member members[RECORD_SERVERS_MAX];
    struct offer offers[RECORD_SERVERS_MAX];
    size_t n = stored_members(a, s->server, members);
    size_t n_voters = 0;
    for (size_t i = 0; i < n; i++) {
        const struct server_entry *entry = record_server_of(view->record, members[i].id);
        offers[i] = str_eq(members[i].id, server_member(s))
                        ? (struct offer){s->server->name, .result = OFFER_HELD}
                    : entry != NULL ? offer_to(s, entry, set, begins ? described.flags[0] : NULL)
                                    : (struct offer){members[i].id, .result = OFFER_UNANSWERED,
                                                     .error = "it has no entry in the record"};
        offers[i].votes = !members[i].learner;
        n_voters += offers[i].votes;
    }
    return rollout_weigh_offers(a, offers, n, n_voters, begins);
}

/* Makes the record name `set`. If the set needs a restart and the restart lock is free, this server
 * takes the lock in the same write. It then restarts first and keeps the lock until it has verified
 * the change, so that the other servers do not restart with a harmful one. */
static const char *name_in_record(struct server_pass *s, const struct sharing_view *view,
                                  const struct fileset *set)
{
    const char *digest = shared_digest(s->arena, set);
    const char *error = NULL;
    for (unsigned i = 0; i < WRITES_MAX; i++) {
        error = stored_read_record(s);
        if (error != NULL || s->record == NULL || str_eq(s->record->files.digest, digest)) {
            return error != NULL || s->record != NULL ? error : "the cluster has no record";
        }
        if (!str_eq(s->record->files.digest, view->record->files.digest)) {
            return "another server has changed the shared files at the same time";
        }
        s->record->files.version = set->version;
        s->record->files.digest = digest;
        if (str_in(s->record->files.restarting, STRINGS("", s->server->name)) &&
            fileset_needs_restart(s->arena, view->named, set)) {
            s->record->files.restarting = s->server->name;
            s->record->files.restarting_for = set->version;
        }
        error = stored_write_record(s);
        if (error == NULL) {
            break;
        }
    }
    return error;
}

struct rollout_refusal sharing_offer(struct sharing *sharing, struct task *task, struct arena *a,
                                     const struct sharing_view *view, struct fileset *next,
                                     const char *const *unset)
{
    if (fileset_changes(a, view->named, next)[0] == NULL && !next->overflowed) {
        return (struct rollout_refusal){0};
    }
    shared_seal(a, view->named, next);
    const char *error = fileset_refusal(a, next);
    error = error != NULL ? error : accept_set(sharing, task, a, next);
    struct server_pass s = {.server = sharing->server, .task = task, .arena = a};
    struct rollout_refusal refusal =
        error != NULL ? (struct rollout_refusal){error, false} : offer_to_all(&s, view, next);
    const char *digest = shared_digest(a, next);
    if (refusal.may_pass && without(a, view->named, unset, digest) != NULL) {
        const char *text =
            str_printf(a, "%s %s", view->record->files.digest, str_join(a, unset, " "));
        refusal.reason = stored_put(&s, str_printf(a, DERIVED "%s", digest), text,
                                    &(int64_t){STORED_ANY_REVISION});
    }
    if (refusal.reason == NULL) {
        refusal = (struct rollout_refusal){name_in_record(&s, view, next), true};
        periodic_wake(&sharing->rollout);
    }
    return refusal;
}

const char *sharing_propose(struct sharing *sharing, struct task *task, struct arena *a,
                            const struct sharing_view *view, struct fileset *next)
{
    return sharing_offer(sharing, task, a, view, next, NULL).reason;
}

const char *sharing_read(struct sharing *sharing, struct task *task, struct arena *a,
                         struct sharing_view *out)
{
    struct server_pass s = {.server = sharing->server, .task = task, .arena = a};
    const char *error = stored_read_record(&s);
    if (error != NULL || s.record == NULL) {
        return str_or(error, "the cluster has no record");
    }
    const struct fileset *named = shared_held(a, s.server->host, s.record->files.digest, &error);
    struct fileset *set = fileset_copy(a, named);
    STRINGS_EACH (file, STRINGS("ca.crt", "ca.key", "store-ca.crt", "store-ca.key",
                                "front-proxy-ca.crt", "front-proxy-ca.key", "sa.key")) {
        const char *name = str_printf(a, FILESET_AUTHORITY "%s", *file);
        if (fileset_find(set, name) == NULL && datadir_find(a, s.server->host, name, &error)) {
            fileset_put(a, set, name, datadir_read(a, s.server->host, name, &error));
        }
    }
    if (error != NULL) {
        return error;
    }
    *out = (struct sharing_view){s.record, named, set};
    return named == NULL && (s.record->files.version != 0 || sharing->set != NULL)
               ? "this server lacks the cluster's shared files"
               : NULL;
}

const struct server_probe *sharing_probe(struct sharing *sharing, struct task *task,
                                         struct arena *a, const struct sharing_view *view)
{
    struct server_pass s = {.server = sharing->server, .task = task, .arena = a};
    struct server_probe *probes = xarena_calloc(a, RECORD_SERVERS_MAX, sizeof(*probes));
    struct server_report *own = xarena_calloc(a, 1, sizeof(*own));
    own->member = server_member(&s);
    own->files = sharing_report(sharing, a);
    for (size_t i = 0; i < view->record->n_servers; i++) {
        const struct server_entry *entry = &view->record->servers[i];
        probes[i].report = str_eq(entry->member, server_member(&s)) ? own : server_ask(&s, entry);
    }
    return probes;
}

/* --- start and stop --- */

static const char *found(struct arena *a, const struct host *host,
                         const struct settings_change *change)
{
    bool has_keys = val_str(change->flags, SETTINGS_ENCRYPTION)[0] != '\0';
    /* With the operator's own encryption configuration, the generated one is removed. The cluster
     * is new, so its key has encrypted nothing. */
    const char *error = has_keys ? datadir_remove(a, host, ENCRYPTION_OWN) : NULL;
    if (error != NULL) {
        return error;
    }
    struct fileset *set = fileset_copy(a, NULL);
    shared_seal(a, NULL, set);
    error = settings_apply(a, host, set, change);
    if (error != NULL) {
        return error;
    }
    if (change->flags->len > 0) {
        /* Submit the flags as a change too. Taking it makes the server record their files, which it
         * then watches for edits. */
        error = settings_submit(a, host, change);
        if (error != NULL) {
            return error;
        }
    }
    return shared_install(a, host, set);
}

/* Once the servers share settings, a shared flag in flags.yaml is a request to change them, as
 * after a join or an edit of that file. It is merged into any change that is still pending. */
const char *sharing_prepare(struct arena *a, const struct host *host, const struct val *given)
{
    struct val *saved = NULL;
    const char *error = flags_file_load(a, host, &saved);
    if (error != NULL) {
        return error;
    }
    struct settings_change change = {.id = shared_random(a), .begins_sharing = true};
    const struct fileset *installed = shared_installed(a, host, &error);
    bool founds = installed == NULL && datadir_find(a, host, DATADIR_HOST, &error) &&
                  !datadir_has_store(a, host) && !datadir_find(a, host, DATADIR_RECORD, &error);
    if (error != NULL) {
        return error;
    }
    if (founds) {
        change.flags = given;
        return found(a, host, &change);
    }
    if (fileset_find(installed, FILESET_FLAGS) == NULL || settings_among(a, saved)->len == 0) {
        return NULL;
    }
    const struct settings_change *pending = settings_pending(a, host, &error);
    if (error != NULL) {
        return error;
    }
    change = pending != NULL ? *pending : change;
    struct val *flags = pending != NULL ? val_copy(a, pending->flags) : val_new_map(a);
    VAL_EACH (flag, given) {
        if (val_get(saved, flag->key) != NULL) {
            val_put(a, flags, flag->key, val_copy(a, flag));
        }
    }
    change.flags = flags;
    error = settings_submit(a, host, &change);
    if (error != NULL) {
        return error;
    }
    return settings_strip_saved_flags(a, host);
}

/* A submitted change is tried here, before the API starts, because it may repair the setting that
 * keeps the API from starting. */
const char *sharing_open(struct host_server *server, const struct val *own_flags, bool cannot_serve,
                         struct sharing **out)
{
    struct sharing *sharing = xalloc(sizeof(*sharing));
    *sharing = (struct sharing){.server = server, .own_flags = own_flags};
    char **texts[] = {&sharing->named, &sharing->rollout_error, &sharing->change_error,
                      &sharing->edit, &sharing->refused_edit};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        sharing_note(texts[i], "");
    }
    const struct host *host = server->host;
    const char *error = load_set(sharing, host->arena);
    if (error != NULL) {
        sharing_close(&sharing);
        return error;
    }
    bool stays = cannot_serve && server->settings->n_servers > 1;
    uint64_t end_ms = sharing_now_ms(sharing) + CATCH_UP_MS;
    struct arena *a = xarena_create(0);
    do {
        catch_up(sharing);
        const char *unread = NULL; /* ignored: the periodic task reports the same error */
        if (!*host->stopping && settings_pending(a, host, &unread) != NULL) {
            /* A failure is ignored, because the periodic task tries again. */
            (void)sharing_take_change(sharing, host->task, a);
            catch_up(sharing);
        }
    } while (stays && sharing_now_ms(sharing) < end_ms &&
             !task_await_for(host->task, host->stopping, SHARING_PASS_MS));
    sharing->takes_key_edit = sharing_edited_keys(sharing, a).len > 0;
    arena_destroy(&a);
    *out = sharing;
    return NULL;
}

void sharing_start(struct sharing *sharing, struct kube_serve *serve)
{
    struct task_pool *tasks = sharing->server->host->tasks;
    sharing->serve = serve;
    periodic_start(&sharing->rollout, tasks, run_rollout, sharing);
    periodic_start(&sharing->changes, tasks, sharing_run_changes, sharing);
}

void sharing_close(struct sharing **sharing)
{
    struct sharing *s = *sharing;
    if (s != NULL) {
        char *texts[] = {s->digest,       s->named, s->rollout_error,
                         s->change_error, s->edit,  s->refused_edit};
        for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
            free(texts[i]);
        }
        arena_destroy(&s->arena);
        free(s);
        *sharing = NULL;
    }
}
