/* takeover.c - see takeover.h. */
#include "tools/pintle/takeover.h"

#include "engine/engine_internal.h"
#include "raft/member/quota_size.h"
#include "recovery/migrate/contents.h"
#include "recovery/migrate/form.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/migrate.h"
#include "recovery/migrate/survivor.h"
#include "tools/pintle/cluster.h"
#include "tools/pintle/flag_table.h"
#include "tools/pintle/heal/directory_owner.h"
#include "tools/pintle/tls_trial.h"
#include "wal/wal.h"

/* Whether the directory has a store at member/snap/db, but neither a log nor a store of ours, as a
 * restore script leaves it. If `db` is a directory, it is no store, but the guard against etcd on a
 * file system without symbolic links (recovery/migrate/guard.h). */
static bool has_only_db(const struct config *c)
{
    struct member_dirs dirs;
    member_dirs_init(&dirs, c->data_dir, c->wal_dir);
    bool has_log = false;
    return !swap_is_pending(c->data_dir) &&
           !files_exist(files_join(c->snap_dir, LAYOUT_ETCD_STORE "/.").text) &&
           files_kind(files_join(c->snap_dir, LAYOUT_ETCD_STORE).text) != FILE_ABSENT &&
           !contents_read(&dirs).own_store &&
           wal_exists(vfs_real(), c->wal_dir, &has_log, NULL) == OK && !has_log;
}

/* The term of the store `name`; 0 when it cannot be read. */
static uint64_t term_of(const struct config *c, const char *name)
{
    struct store_file file;
    enum err e = store_file_open(files_join(c->snap_dir, name).text, &file, NULL);
    e = e == OK ? store_file_read_head(&file, NULL) : e;
    uint64_t term = e == OK ? store_head_number(&file.head, BUCKET_META, ROW_TERM) : 0;
    store_file_close(&file);
    return term;
}

/* Refuses a freshly restored `db` that a script has put beside the store of a member that has run.
 * The server would ignore `db` and serve the old data, while the operator believes that the restore
 * has worked. */
static enum err refuse_two_stores(const struct config *c, struct err_ctx *ec)
{
    struct file_path db = files_join(c->snap_dir, LAYOUT_ETCD_STORE);
    if (files_same(db.text, files_join(c->snap_dir, LAYOUT_STORE).text) ||
        term_of(c, LAYOUT_ETCD_STORE) != FOUNDING_TERM ||
        term_of(c, LAYOUT_STORE) <= FOUNDING_TERM) {
        return OK;
    }
    return err_set(ec, ERR_FOREIGN,
                   "%s is a restored store beside another member's files; replace the whole "
                   "directory `member` with the restored one, or remove db to keep the old data",
                   db.text);
}

/* The form of a store that replaces the present one. The server has to start, so a store that is
 * too large in its plain form stays compressed. */
static struct form_request form_request_of(const struct config *c)
{
    return (struct form_request){.form = flag_yes(&c->flags, OPT_COMPRESS_VALUES) ? FORM_COMPRESSED
                                                                                  : FORM_PLAIN,
                                 .quota_bytes = quota_of_flag(c->quota_flag),
                                 .log = c->log,
                                 .may_stay_compressed = true};
}

static enum err found_on(const struct config *c, struct store_file *file,
                         const struct founders *founders, struct err_ctx *ec)
{
    const struct member_peer *own = founders_named(founders, c->name);
    if (own == NULL) {
        return err_set(ec, ERR_INVALID,
                       "couldn't find local name \"%s\" in the initial cluster configuration",
                       c->name);
    }
    struct store_sizes sizes;
    enum err e = store_file_read_sizes(file, &sizes, ec);
    if (e != OK) {
        return e;
    }
    log_info(c->log, "restoring a store that has no log", F_STR("snap-dir", c->snap_dir));
    const struct form_request request = form_request_of(c);
    struct founding founding = {.cluster_id = founders->cluster_id,
                                .peers = founders->peers,
                                .n_peers = founders->n,
                                .member_id = own->id,
                                .check_sum = file->has_sum,
                                .compresses = form_compresses(&request, sizes),
                                .limit = form_limit_of(&request, sizes, c->snap_dir)};
    struct member_swap swap;
    e = swap_open(&swap, c->data_dir, c->wal_dir, ec);
    e = e == OK ? swap_begin(&swap, ec) : e;
    e = e == OK ? migrate_found(file, &founding, &swap.next, ec) : e;
    e = e == OK ? swap_commit(&swap, LAYOUT_KEPT_STORE, ec) : e;
    swap_close(&swap);
    return e;
}

/* Whether a cluster may be founded on a store without a log. Without --force-new-cluster, only a
 * sole member may do so, because nothing shows that the other founders have the same file. */
static bool may_found(const struct config *c, const struct store_file *file,
                      const struct founders *founders)
{
    /* The file must also be a snapshot, which has a checksum, or a freshly restored store. Any
     * other is the store of a member that has run, whose missing log may have writes that the store
     * lacks. */
    bool needs_no_log = file->has_sum || term_of(c, LAYOUT_ETCD_STORE) == FOUNDING_TERM;
    return c->force_new_cluster || (founders->n == 1 && needs_no_log);
}

static enum err restore_lone_store(const struct config *c, struct err_ctx *ec)
{
    struct file_path path = files_join(c->snap_dir, LAYOUT_ETCD_STORE);
    struct store_file file;
    struct founders founders = {0};
    enum err e = store_file_open(path.text, &file, ec);
    e = e == OK ? founders_parse(c->initial_cluster, c->cluster_token, &founders, ec) : e;
    if (e == OK && may_found(c, &file, &founders)) {
        e = found_on(c, &file, &founders, ec);
    }
    founders_deinit(&founders);
    store_file_close(&file);
    return err_wrap(ec, e, "cannot restore %s", path.text);
}

static bool was_removed(const struct config *c)
{
    struct directory_owner d;
    bool removed =
        directory_owner_read(c, true, &d) && engine_member_removed(d.engine, d.id.member_id);
    directory_owner_deinit(&d);
    return removed;
}

/* Carries out --force-new-cluster on a member that was removed. A removed id can never be used
 * again, so the member and its cluster get new ids, as with `pintleutl recover`. */
static enum err recover_removed(const struct config *c, struct err_ctx *ec)
{
    const struct member_peer self = {.name = c->name,
                                     .peer_urls = (const char *const *)c->advertise_peer};
    struct survivor survivor = {0};
    uint64_t cluster_id = 0;
    enum err e = survivor_open(&survivor, c->data_dir, c->wal_dir, ec);
    const struct form_request request = form_request_of(c);
    survivor.compresses = form_compresses(&request, survivor.sizes);
    survivor.limit = form_limit_of(&request, survivor.sizes, c->snap_dir);
    e = e == OK ? survivor_found_cluster(&survivor, &self, 0, &cluster_id, ec) : e;
    if (e == OK) {
        log_warn(c->log, "this member was removed, so --force-new-cluster gives it new ids",
                 F_HEX("cluster-id", cluster_id),
                 F_STR("original-store", survivor.swap.kept.snap.text),
                 F_STR("original-log", survivor.swap.kept.wal.text));
    }
    survivor_close(&survivor);
    const char *advice = e == ERR_NO_DISK ? "it needs room for two more copies of the store"
                                          : "`pintleutl check` says what can be saved";
    return err_wrap(ec, e, "cannot force a new cluster on a removed member (%s)", advice);
}

/* Before etcd's data is converted, checks that the TLS files work with Pintle. If they do not, the
 * start fails while the directory is still etcd's, so etcd can start again without an export. */
static enum err check_tls_before_import(const struct config *c, struct err_ctx *ec)
{
    struct member_dirs dirs;
    member_dirs_init(&dirs, c->data_dir, c->wal_dir);
    if (!contents_are_etcds(contents_read(&dirs))) {
        return OK;
    }
    struct arena *a = xarena_create(0);
    struct tls_findings found;
    tls_trial_run(c, a, &found);
    enum err e = OK;
    for (const struct tls_finding *f = found.at; f < found.at + found.n; f++) {
        log_warn(c->log, "found a problem with the TLS files", F_STR("error", f->cause),
                 F_STR("files", f->files), F_STR("next-step", f->fix));
        if (f->is_fatal) {
            e = err_set(ec, ERR_INVALID, "cannot take over %s: %s; %s", c->data_dir, f->cause,
                        f->fix);
        }
    }
    arena_destroy(&a);
    return e;
}

bool takeover_would_restore(const struct config *c)
{
    struct err_ctx ec = {{0}};
    struct store_file file = {0};
    struct founders founders = {0};
    bool restores =
        has_only_db(c) &&
        store_file_open(files_join(c->snap_dir, LAYOUT_ETCD_STORE).text, &file, &ec) == OK &&
        founders_parse(c->initial_cluster, c->cluster_token, &founders, &ec) == OK &&
        may_found(c, &file, &founders);
    founders_deinit(&founders);
    store_file_close(&file);
    return restores;
}

enum err takeover_run(const struct config *c, struct err_ctx *ec)
{
    struct migration migration = {.data_dir = c->data_dir,
                                  .wal_dir = c->wal_dir,
                                  .log = c->log,
                                  .compresses = flag_yes(&c->flags, OPT_COMPRESS_VALUES),
                                  .quota_bytes = quota_of_flag(c->quota_flag),
                                  .for_kubernetes = c->embedded};
    /* A member of `pintle up` refuses both ways to found a cluster. Unlike its own commands, they
     * would not raise the revision, keep revoked users out, or make sure that authentication is
     * on. */
    if (c->recorded.is_used && (c->force_new_cluster || has_only_db(c))) {
        return err_set(ec, ERR_INVALID,
                       "a member of `pintle up` takes neither --force-new-cluster nor a snapshot "
                       "as member/snap/db; use `pintle recover` or `pintle restore`");
    }
    enum err e = has_only_db(c) ? restore_lone_store(c, ec) : refuse_two_stores(c, ec);
    e = e == OK ? check_tls_before_import(c, ec) : e;
    e = e == OK ? migrate_import(&migration, ec) : e;
    return e == OK && c->force_new_cluster && was_removed(c) ? recover_removed(c, ec) : e;
}
