/* restore.c - `snapshot restore`: a snapshot becomes a member of a new cluster.
 *
 * The member is built in DIR/member.restoring, on the disk where it is to stay, and gets its name
 * when all of it is durable; a separate log is built beside
 * its place, or inside it if that is an empty directory, and moved just before. So DIR either has a whole member or, marked by the folder that
 * is left, none, and then no server starts on it.
 *
 *     what a new member of a cluster of n finds: a store at entry n of term 1, whose members and
 *     configuration are those of --initial-cluster, and a log
 *     that begins behind it. Members that are added later get the store as a snapshot, since no log
 *     has what the file had.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/s3/s3.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/quote.h"
#include "base/string_list.h"
#include "base/timestamp.h"
#include "recovery/backup/label.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/migrate.h"
#include "recovery/offsite/fetch.h"
#include "recovery/offsite/janitor.h"
#include "tools/cli/text.h"
#include "tools/pintle/advertised.h"
#include "tools/pintle/cluster.h"
#include "tools/pintle/dirs.h"
#include "tools/pintle/url.h"
#include "recovery/backup/roll_forward.h"
#include "tools/pintleutl/store.h"
#include "tools/pintleutl/utl.h"

struct restore {
    struct utl *u;
    char *origin; /* owned; the file, or the bucket without its options */
    bool is_bucket;
    struct store_file source;
    struct store_sizes sizes; /* of the file that was named; zeros for a bucket */
    bool was_compressed;      /* the store that a scheduled backup was made of */
    struct founders founders;
    const struct member_peer *own;        /* one of them */
    char *data_dir, *snap_dir, *wal_dir;  /* owned; where things go */
    char *stage, *stage_snap, *stage_wal; /* owned; where they are made */
    bool wal_apart;
    bool wal_dir_stays; /* it exists, perhaps as a mount point */
    bool made_dir, has_stage;
    struct vfs_file *lock; /* owned */
};

/* --- flags
 * ------------------------------------------------------------------------------------------ */

/* --initial-advertise-peer-urls, sorted; in any case to be freed. */
static enum err read_advertised(const char *text, char ***out, struct err_ctx *ec)
{
    size_t n_max = 1;
    for (const char *p = text; *p != '\0'; p++) {
        n_max += *p == ',' ? 1u : 0u;
    }
    char **urls = xcalloc(n_max + 1, sizeof(*urls));
    enum err e = OK;
    size_t n = 0;
    for (const char *p = text; e == OK && n < n_max; p += strlen(urls[n - 1]) + 1) {
        urls[n++] = xstrndup(p, strcspn(p, ","));
        e = url_check(urls[n - 1], ec);
    }
    qsort(urls, n, sizeof(*urls), string_list_order);
    *out = urls;
    return e;
}

static enum err read_founders(struct restore *r, struct err_ctx *ec)
{
    const struct flag_set *f = &r->u->flags;
    char **advertised = NULL;
    enum err e = read_advertised(flag_text(f, OPT_INITIAL_ADVERTISE_PEER_URLS), &advertised, ec);
    if (e == OK) {
        e = founders_parse(flag_text(f, OPT_INITIAL_CLUSTER),
                           flag_text(f, OPT_INITIAL_CLUSTER_TOKEN), &r->founders, ec);
    }
    if (e == OK) {
        r->own = founders_named(&r->founders, flag_text(f, OPT_NAME));
        e = r->own != NULL
                ? OK
                : err_set(ec, ERR_INVALID,
                          "couldn't find local name \"%s\" in the initial cluster configuration",
                          flag_text(f, OPT_NAME));
    }
    if (e == OK) {
        e = advertised_check(r->own, (const char *const *)advertised, r->u->log, ec);
    }
    if (e == OK && founders_share_url(&r->founders)) {
        char *text = founders_text(&r->founders);
        e = err_set(ec, ERR_INVALID, "initial cluster %s has duplicate url", text);
        free(text);
    }
    string_list_free(advertised);
    return e;
}

static enum err read_origin(struct restore *r, struct err_ctx *ec)
{
    static const struct flag_key *const bucket_flags[] = {OPT_HISTORY, OPT_IDENTITY, OPT_TO_TIME};
    const char *text = r->u->flags.args[0];
    r->is_bucket = s3_is_url(text);
    for (size_t i = 0; !r->is_bucket && i < ARRAY_LEN(bucket_flags); i++) {
        if (flag(&r->u->flags, bucket_flags[i])->changed) {
            return err_set(ec, ERR_INVALID, "--%s is for a restore from s3://BUCKET/PREFIX",
                           bucket_flags[i]->name);
        }
    }
    struct s3 *s3 = NULL;
    enum err e = r->is_bucket ? s3_open(text, &s3, ec) : OK;
    r->origin = xstrdup(s3 != NULL ? s3_location(s3) : text);
    s3_close(&s3);
    return e;
}

/* A trailing slash would make the log's stage a folder inside its place. */
static char *path_of(const char *text)
{
    size_t n = strlen(text);
    while (n > 1 && text[n - 1] == '/') {
        n--;
    }
    return xstrndup(text, n);
}

static void name_paths(struct restore *r)
{
    const struct flag_set *f = &r->u->flags;
    const char *data_dir = flag_text(f, OPT_DATA_DIR);
    const char *wal_dir = flag_text(f, OPT_WAL_DIR);
    r->data_dir =
        data_dir[0] != '\0' ? path_of(data_dir) : xasprintf("%s.etcd", flag_text(f, OPT_NAME));
    r->snap_dir = xasprintf("%s/" LAYOUT_MEMBER "/snap", r->data_dir);
    r->wal_apart = wal_dir[0] != '\0';
    r->wal_dir =
        r->wal_apart ? path_of(wal_dir) : xasprintf("%s/" LAYOUT_MEMBER "/wal", r->data_dir);
    r->stage = xasprintf("%s/" LAYOUT_RESTORING, r->data_dir);
    r->stage_snap = xasprintf("%s/snap", r->stage);
    r->wal_dir_stays = r->wal_apart && files_exist(r->wal_dir);
    r->stage_wal = r->wal_dir_stays ? xasprintf("%s/" LAYOUT_RESTORING, r->wal_dir)
                   : r->wal_apart   ? xasprintf("%s.restoring", r->wal_dir)
                                    : xasprintf("%s/wal", r->stage);
}

/* --- folders
 * ------------------------------------------------------------------------------------------ */

/* What was set aside stays: a script written for etcd moves or removes only `member`. */
static bool may_stay(const char *name)
{
    return strstr(name, LAYOUT_MEMBER ".") == name || strstr(name, LAYOUT_BACKUPS) == name ||
           strcmp(name, LAYOUT_LOCK) == 0 || strcmp(name, LAYOUT_NOTICE) == 0 ||
           strcmp(name, LAYOUT_LOST_FOUND) == 0;
}

static bool is_free(const struct restore *r, const char *dir)
{
    struct file_names list;
    bool all_stay = files_list(dir, &list, NULL) == OK;
    for (size_t i = 0; all_stay && i < list.n; i++) {
        all_stay = may_stay(list.names[i]) ||
                   (r->wal_apart && strcmp(list.names[i], LAYOUT_MEMBER) != 0 &&
                    files_same(files_join(dir, list.names[i]).text, r->wal_dir));
    }
    files_names_deinit(&list);
    return all_stay;
}

static enum err refuse(struct err_ctx *ec, const char *what, const char *path, const char *why)
{
    struct bytes q = {0};
    quote_go(&q, slice_str(path));
    enum err e = err_set(ec, ERR_EXISTS, "%s %.*s %s", what, (int)q.len, (const char *)q.data, why);
    bytes_deinit(&q);
    return e;
}

static enum err check_free(const struct restore *r, struct err_ctx *ec)
{
    if (!is_free(r, r->data_dir)) {
        return refuse(ec, "data-dir", r->data_dir, "not empty or could not be read");
    }
    return r->wal_apart && (!is_free(r, r->wal_dir) || files_same(r->wal_dir, r->data_dir))
               ? refuse(ec, "wal-dir", r->wal_dir, "exists")
               : OK;
}

/* From here on nobody else works in the directory, and no server starts in it. */
static enum err take_dir(struct restore *r, struct err_ctx *ec)
{
    struct vfs *v = vfs_real();
    bool made = false;
    enum err e = dirs_make(vfs_real(), r->data_dir, &r->made_dir, ec);
    char *path = xasprintf("%s/" LAYOUT_LOCK, r->data_dir);
    if (e == OK) {
        e = v->ops->open(v, path, VFS_CREATE, &r->lock, ec);
    }
    free(path);
    if (e == OK) {
        e = r->lock->ops->lock(r->lock, ec);
    }
    e = e == OK ? check_free(r, ec) : e;
    if (e != OK) {
        return e;
    }
    r->has_stage = true;
    files_remove(r->stage);
    files_remove(r->stage_wal);
    e = dirs_make(vfs_real(), r->stage_snap, &made, ec);
    e = e == OK ? dirs_make(vfs_real(), r->stage_wal, &made, ec) : e;
    return e == OK ? v->ops->sync_dir(v, r->data_dir, ec) : e;
}

static void give_up(struct restore *r)
{
    if (r->has_stage) {
        files_remove(r->stage_wal);
        files_remove(r->stage);
        /* The server could not open a lock that root has made. */
        files_remove(files_join(r->data_dir, LAYOUT_LOCK).text);
    }
    if (r->made_dir) {
        files_remove(r->data_dir);
    }
}

/* --- store and log
 * -------------------------------------------------------------------------------------- */

static void tell_members(const struct restore *r)
{
    char cluster[20];
    (void)snprintf(cluster, sizeof(cluster), "%llx", (unsigned long long)r->founders.cluster_id);
    for (size_t i = 0; i < r->founders.n; i++) {
        const struct member_peer *p = &r->founders.peers[i];
        log_info(r->u->log, "added member", F_STR("cluster-id", cluster),
                 F_STR("local-member-id", "0"), F_HEX("added-peer-id", p->id),
                 F_STRS("added-peer-peer-urls", p->peer_urls),
                 F_BOOL("added-peer-is-learner", false));
    }
}

static enum err fetch_source(struct restore *r, const char *scratch, struct err_ctx *ec)
{
    struct offsite_result fetched;
    /* The stage itself stays after a signal, so that no server starts on the directory. */
    enum err e = janitor_begin(STRINGS(scratch, r->stage_snap, r->stage_wal), ec);
    e = e == OK ? utl_fetch(r->u, scratch, &fetched, ec) : e;
    if (e != OK) {
        return e;
    }
    char time[TIMESTAMP_BYTES];
    (void)timestamp_format((int64_t)fetched.time_ms * 1000, TIMESTAMP_MICROS, time);
    log_info(r->u->log, "applied the archived log", F_INT("revision", fetched.revision),
             F_STR("time", time), F_STR("history", offsite_history_text(fetched.history).text));
    struct backup_label label;
    r->was_compressed = backup_label_read(fetched.snapshot.text, &label) && label.compressed;
    files_remove(fetched.snapshot.text);
    return store_file_open(fetched.store.text, &r->source, ec);
}

/* A snapshot is plain, whatever its store was. Only a store file has a form that can be kept. */
static void choose_form(const struct restore *r, struct founding *founding)
{
    struct form_request request = store_form_request(r->u);
    if (request.form == FORM_UNCHANGED && r->was_compressed) {
        log_warn(r->u->log,
                 "the backup is of a compressed store, but the restored one will be plain",
                 F_STR("next-step", "for a smaller store, restore with --compress-values"));
    }
    founding->compresses = form_compresses(&request, r->sizes);
    /* The backup of a compressed store may be too large for that store's own quota. It is refused
     * only if the quota was given, so that a guess never stops a restore. */
    struct store_sizes original = r->sizes;
    original.is_compressed |= r->was_compressed && store_quota(r->u) != 0;
    request.form = founding->compresses ? FORM_COMPRESSED : FORM_PLAIN;
    founding->limit = form_limit_of(&request, original, r->stage);
}

static enum err make_member(struct restore *r, struct err_ctx *ec)
{
    uint64_t bump = (uint64_t)flag_number(&r->u->flags, OPT_BUMP_REVISION);
    struct founding founding = {.cluster_id = r->founders.cluster_id,
                                .peers = r->founders.peers,
                                .n_peers = r->founders.n,
                                .member_id = r->own->id,
                                .bump = bump,
                                .check_sum = !flag_yes(&r->u->flags, OPT_SKIP_HASH_CHECK)};
    struct member_dirs stage = {files_join(r->stage_snap, "."), files_join(r->stage_wal, ".")};
    struct file_path scratch = files_join(r->stage, "rolled");
    enum err e = OK;
    if (r->is_bucket) {
        founding.check_sum = false;
        e = fetch_source(r, scratch.text, ec);
    } else if (flag(&r->u->flags, OPT_TO_REVISION)->changed) {
        int64_t reached = 0;
        founding.check_sum = false;
        e = roll_forward(&r->source, r->u->flags.args[0], flag_text(&r->u->flags, OPT_TO_REVISION),
                         0, scratch.text, r->u->log, &reached, ec);
        if (e == OK) {
            log_info(r->u->log, "applied the archived log", F_INT("revision", reached));
        }
    }
    if (e == OK) {
        choose_form(r, &founding);
        e = migrate_found(&r->source, &founding, &stage, ec);
    }
    files_remove(scratch.text);
    int64_t revision = r->source.revision;
    if (e == OK && bump > 0) {
        log_info(r->u->log, "bumping latest revision", F_INT("latest-revision", revision),
                 F_UINT("bump-amount", bump),
                 F_INT("new-latest-revision", revision + (int64_t)bump));
        log_info(r->u->log, "marking revision compacted",
                 F_INT("revision", revision + (int64_t)bump));
    }
    return e;
}

static enum err move_log(const struct restore *r, struct err_ctx *ec)
{
    if (!r->wal_dir_stays) {
        return files_move(r->stage_wal, r->wal_dir, ec);
    }
    struct file_names list;
    enum err e = files_list(r->stage_wal, &list, ec);
    for (size_t i = 0; e == OK && i < list.n; i++) {
        e = files_move(files_join(r->stage_wal, list.names[i]).text,
                       files_join(r->wal_dir, list.names[i]).text, ec);
    }
    files_names_deinit(&list);
    files_remove(r->stage_wal);
    return e;
}

/* Everything is durable under the names of the stage. */
static enum err put_in_place(struct restore *r, struct err_ctx *ec)
{
    struct vfs *v = vfs_real();
    char *member = xasprintf("%s/" LAYOUT_MEMBER, r->data_dir);
    struct file_owner owner = files_owner(r->data_dir);
    enum err e = files_give(r->stage, owner, ec);
    e = e == OK ? v->ops->sync_dir(v, r->stage, ec) : e;
    if (e == OK && r->wal_apart) {
        e = files_give(r->stage_wal, owner, ec);
        e = e == OK ? move_log(r, ec) : e;
    }
    e = e == OK ? v->ops->rename(v, r->stage, member, ec) : e;
    r->has_stage = e != OK;
    r->made_dir = r->made_dir && e != OK;
    e = e == OK ? v->ops->sync_dir(v, r->data_dir, ec) : e;
    e = e == OK ? files_sync_parent(r->data_dir, ec) : e;
    free(member);
    return e;
}

/* --- the command
 * -------------------------------------------------------------------------------------------- */

static void tell(const struct restore *r, const char *what)
{
    log_info(
        r->u->log, what, F_STR("path", r->origin), F_STR("wal-dir", r->wal_dir),
        F_STR("data-dir", r->data_dir), F_STR("snap-dir", r->snap_dir),
        F_UINT("initial-memory-map-size", flag_number(&r->u->flags, OPT_INITIAL_MEMORY_MAP_SIZE)));
}

static enum err restore(struct restore *r, struct err_ctx *ec)
{
    enum err e = read_founders(r, ec);
    name_paths(r);
    e = e == OK ? read_origin(r, ec) : e;
    e = e == OK ? check_free(r, ec) : e;
    if (e != OK) {
        return e;
    }
    tell(r, "restoring snapshot");
    struct backup_label label = {0};
    if (backup_label_read(r->u->flags.args[0], &label) && label.unconfirmed) {
        log_warn(r->u->log,
                 "no quorum has confirmed this backup; other members may have had later writes",
                 F_STR("path", r->u->flags.args[0]));
    }
    r->was_compressed = label.compressed;
    if (!r->is_bucket) {
        e = store_file_open(r->origin, &r->source, ec);
        e = e == OK ? store_file_read_sizes(&r->source, &r->sizes, ec) : e;
    }
    e = e == OK ? take_dir(r, ec) : e;
    e = e == OK ? make_member(r, ec) : e;
    e = e == OK ? put_in_place(r, ec) : e;
    janitor_end();
    if (e != OK) {
        give_up(r);
        return e;
    }
    /* Scripts move `member` away and expect an empty directory, as after etcdutl. */
    files_remove(files_join(r->data_dir, LAYOUT_LOCK).text);
    tell_members(r);
    tell(r, "restored snapshot");
    /* After an archived log, the size that the member had is not known, so growth is no sign. */
    bool has_rolled = r->is_bucket || flag(&r->u->flags, OPT_TO_REVISION)->changed;
    store_advise_quota(r->u, r->snap_dir, has_rolled ? INT64_MAX : store_sizes_db_size(r->sizes));
    return OK;
}

static void restore_deinit(struct restore *r)
{
    char *const owned[] = {r->data_dir, r->snap_dir,   r->wal_dir,  r->origin,
                           r->stage,    r->stage_snap, r->stage_wal};
    for (size_t i = 0; i < ARRAY_LEN(owned); i++) {
        free(owned[i]);
    }
    if (r->lock != NULL) {
        r->lock->ops->close(r->lock);
    }
    store_file_close(&r->source);
    founders_deinit(&r->founders);
}

int restore_run(struct utl *u)
{
    if (u->flags.n_args != 1) {
        return utl_fail(EXIT_BAD_ARGS, "snapshot restore requires exactly one argument");
    }
    if ((flag_number(&u->flags, OPT_BUMP_REVISION) != 0) !=
        flag_yes(&u->flags, OPT_MARK_COMPACTED)) {
        return utl_fail(EXIT_BAD_ARGS, "--mark-compacted required if --revision-bump > 0");
    }
    struct restore *r = xcalloc(1, sizeof(*r));
    struct err_ctx why = {{0}};
    r->u = u;
    enum err e = restore(r, &why);
    restore_deinit(r);
    free(r);
    return e == OK ? 0 : utl_fail(EXIT_ERROR, "%s", why.text[0] != '\0' ? why.text : err_text(e));
}
