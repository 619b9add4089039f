/* own_log.c - see own_log.h. */
#include "tools/pintle/up/own_log.h"

#include <sys/param.h>

#include "raft/core/doubt.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/catalog.h"
#include "tools/pintle/state/notes.h"
#include "wal/read.h"

#define READINGS_MAX 3 /* the log of a running member may look damaged for a moment */

struct reading {
    struct local_log log;
    struct bytes writes; /* an array of struct log_position */
};

static bool is_write(const struct wal_entry *entry)
{
    if (entry->type != RAFT_ENTRY_NORMAL || entry->data == NULL) {
        return false;
    }
    const struct slice data = buf_slice(entry->data);
    Etcdserverpb__InternalRaftRequest *r =
        etcdserverpb__internal_raft_request__unpack(NULL, data.len, data.data);
    bool is = r == NULL || r->put != NULL || r->delete_range != NULL || r->txn != NULL ||
              r->auth_user_add != NULL || r->auth_user_delete != NULL ||
              r->auth_user_change_password != NULL || r->auth_user_grant_role != NULL ||
              r->auth_user_revoke_role != NULL || r->auth_role_grant_permission != NULL ||
              r->auth_role_revoke_permission != NULL || r->auth_enable != NULL ||
              r->auth_disable != NULL ||
              (r->auth_role_add != NULL && !str_starts(r->auth_role_add->name, NOTE_ANY)) ||
              (r->auth_role_delete != NULL && !str_starts(r->auth_role_delete->role, NOTE_ANY));
    etcdserverpb__internal_raft_request__free_unpacked(r, NULL);
    return is;
}

static enum err take_entry(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    struct reading *r = arg;
    const struct log_position *writes = (const void *)r->writes.data;
    if (r->log.end.index == 0) {
        r->log.start = (struct log_position){entry->term, entry->index - 1};
    }
    r->log.end = (struct log_position){entry->term, entry->index};
    /* An entry replaces those that the log had from its index on. */
    while (r->writes.len > 0 && writes[r->writes.len / sizeof(*writes) - 1].index >= entry->index) {
        r->writes.len -= sizeof(*writes);
    }
    if (is_write(entry)) {
        bytes_add(&r->writes, &r->log.end, sizeof(r->log.end));
    }
    return OK;
}

static enum err take_state(void *arg, const struct wal_hard_state *state)
{
    ((struct reading *)arg)->log.is_forked = raft_doubt_of_vote(state->vote) == RAFT_DOUBT_FORKED;
    return OK;
}

static void take_summary(void *arg, const struct frame_summary *summary)
{
    struct local_log *log = arg;
    if (summary->last >= local_log_last_write(log).index && summary->time_ms != 0) {
        log->written_ms = MIN(log->written_ms, summary->time_ms);
    }
}

/* No write is younger than the log's files. But a reboot changes those too, so the archived log,
 * which has the times of its entries, may prove an earlier time. */
static void find_time(struct host *h, const char *dir, const char *history, struct local_log *log)
{
    const char *error = NULL;
    STRINGS_EACH (name, file_list(h->arena, dir, &error)) {
        struct stat file;
        if (str_ends(*name, ".seg") && stat(path_join(h->arena, dir, *name), &file) == 0) {
            log->written_ms = MAX(log->written_ms, (uint64_t)file.st_mtim.tv_sec * 1000u +
                                                       (uint64_t)file.st_mtim.tv_nsec / 1000000u);
        }
    }
    /* Errors are ignored, because a backup that cannot be read only proves nothing. */
    struct catalog catalog = {.path = host_setting(h, OPT_SNAPSHOT_DIR)};
    (void)!catalog_refresh(&catalog, NULL, &h->ec);
    for (const struct catalog_entry *b = catalog.entries; b < catalog.entries + catalog.n; b++) {
        size_t torn_bytes = 0;
        if (str_eq(host_record_history(h->arena, b->label.history), history)) {
            (void)!archive_read_with_summaries(backup_file(b->stem, ARCHIVE_LOG).text,
                                               &(struct wal_visitor){.arg = log}, take_summary,
                                               &torn_bytes, NULL);
        }
    }
    catalog_deinit(&catalog);
}

struct local_log own_log_read(struct host *h, const struct local_data *data)
{
    struct member_dirs dirs;
    member_dirs_init(&dirs, h->data_dir, host_setting(h, OPT_WAL_DIR));
    for (int i = 0; data->kind == DATA_MEMBER && i < READINGS_MAX; i++) {
        struct reading r = {0};
        struct wal_identity id;
        uint64_t last = 0;
        enum err e =
            wal_read(vfs_real(), dirs.wal.text, false,
                     &(struct wal_visitor){take_entry, take_state, &r}, &id, &last, &h->ec);
        r.log.n_writes = r.writes.len / sizeof(*r.log.writes);
        r.log.writes = memcpy(xarena_alloc(h->arena, r.writes.len + 1),
                              r.writes.len > 0 ? r.writes.data : (const void *)"", r.writes.len);
        bytes_deinit(&r.writes);
        if (e == OK && r.log.end.index > 0) {
            find_time(h, dirs.wal.text, data->history, &r.log);
            return r.log;
        }
    }
    struct local_log unread = {0};
    find_time(h, dirs.wal.text, "", &unread);
    return unread;
}
