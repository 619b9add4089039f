/* data.c - a trial conversion of the member or its snapshot; see checks.h. */
#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "base/size.h"
#include "engine/bolt_store.h"
#include "recovery/migrate/import.h"
#include "recovery/migrate/migrate.h"
#include "recovery/migrate/own_member.h"
#include "recovery/migrate/replay.h"
#include "tools/pintle/flag_table.h"
#include "tools/pintle/heal/ownership.h"
#include "tools/pintle/preflight/checks.h"
#include "tools/pintle/takeover.h"

#define SCRATCH_FACTOR 2u                /* a conversion at most doubles a store's size */
#define SCRATCH_SPARE_BYTES (256u << 20) /* left free for an etcd on the same disk */
#define FIX_SCRATCH "name a directory with more room in --scratch-dir"
#define FIX_SNAPSHOT "run `etcdctl snapshot save FILE`, and add --from-snapshot FILE"

/* Advances to `stage` if `e` is OK, and otherwise reports the error. A full scratch disk and a
 * running etcd are no obstacles to the takeover. They only leave the check incomplete. */
static void advance(struct preflight *p, enum preflight_stage stage, enum err e, const char *text)
{
    if (e == OK) {
        p->stage = stage;
    } else if (e == ERR_NO_DISK) {
        preflight_add(&p->findings, SEVERITY_UNCHECKED, FIX_SCRATCH, "%s", text);
    } else if (e == ERR_LOCKED) {
        preflight_add(&p->findings, SEVERITY_UNCHECKED, FIX_SNAPSHOT,
                      "etcd is running, so its data can only be checked in a snapshot");
        p->member_may_run = true;
    } else {
        preflight_absorb(&p->findings, e, text);
    }
}

/* Whether a start would convert the directory from etcd's format. Any other content is reported.
 * Only the names and the first bytes of the files are read, so etcd may be running. */
static bool holds_etcd(struct preflight *p, const struct member_dirs *dirs)
{
    const struct config *c = &p->server.config;
    struct preflight_findings *f = &p->findings;
    struct err_ctx ec = {{0}};
    struct contents found = contents_read(dirs);
    if ((eaccess(c->snap_dir, X_OK) != 0 && errno == EACCES) ||
        (eaccess(c->wal_dir, R_OK) != 0 && errno == EACCES)) {
        preflight_add(f, SEVERITY_UNCHECKED, "correct the permissions, and check again",
                      "the member's files cannot be listed");
        p->member_may_run = true;
    } else if (swap_is_pending(c->data_dir)) {
        preflight_add(f, SEVERITY_UNCHECKED, "start `pintle`, which finishes or repeats it",
                      "a conversion of %s was interrupted", c->data_dir);
    } else if (takeover_would_restore(c)) {
        preflight_add(f, p->snapshot != NULL ? SEVERITY_OK : SEVERITY_UNCHECKED,
                      "name member/snap/db in --from-snapshot",
                      "%s holds a store without a log, which a start restores", c->data_dir);
    } else if (import_check_contents(found, &ec) != OK) {
        preflight_add(f, SEVERITY_OBSTACLE, "check --data-dir and --wal-dir, or restore a snapshot",
                      "%s: %s", c->data_dir, ec.text);
    } else if (found.etcd_store) {
        if (swap_check_dirs(c->data_dir, dirs, &ec) != OK) {
            preflight_add(f, SEVERITY_OBSTACLE, str_copy(f->arena, ec.text),
                          "--wal-dir is the data directory itself");
        }
        return true;
    } else if (found.own_store || found.own_log) {
        preflight_add(f, SEVERITY_UNCHECKED, "use `pintleutl check` for a member of Pintle",
                      "%s is already Pintle's", c->data_dir);
        p->member_may_run = true;
    } else {
        preflight_add(f, p->snapshot != NULL ? SEVERITY_UNCHECKED : SEVERITY_OBSTACLE,
                      "give etcd's --data-dir, which its unit may set; `sudo pintle up --adopt` "
                      "reads all settings from the running etcd",
                      "%s holds no member, so a server would start without data", c->data_dir);
    }
    return false;
}

static void check_membership(struct config *c)
{
    struct err_ctx ec = {{0}};
    struct directory_owner owner = {0};
    if (!c->force_new_cluster && directory_owner_read(c, false, &owner)) {
        if (engine_member_removed(owner.engine, owner.id.member_id)) {
            preflight_add(c->findings, SEVERITY_OBSTACLE,
                          "add a new member with an empty directory",
                          "member %" PRIx64 " was removed from its cluster", owner.id.member_id);
        } else if (c->dial.files != NULL) {
            preflight_absorb(c->findings, ownership_check(c, &owner, &ec), ec.text);
        }
    }
    directory_owner_deinit(&owner);
}

static void open_snapshot(struct preflight *p)
{
    struct store_file *file = &p->etcd.store;
    struct err_ctx ec = {{0}};
    struct bolt_info info;
    enum err e = store_file_open(p->snapshot, file, &ec);
    if (e == OK) {
        e = file->has_sum ? store_file_check_sum(file, &ec) : bolt_check(&file->bolt, &info, &ec);
        file->sum_checked = file->has_sum;
    }
    p->member_may_run = true;
    if (e != OK) {
        preflight_add(&p->findings, SEVERITY_UNCHECKED, FIX_SNAPSHOT, "--from-snapshot: %s",
                      ec.text);
        return;
    }
    p->stage = STAGE_READ;
    preflight_add(&p->findings, SEVERITY_WARNING,
                  "once etcd has stopped, you can check again without --from-snapshot",
                  "a snapshot does not show the member's log, its identity or keys of the v2 API");
}

void preflight_source(struct preflight *p)
{
    struct config *c = &p->server.config;
    struct err_ctx ec = {{0}};
    struct member_dirs *dirs = xarena_alloc(p->findings.arena, sizeof(*dirs));
    member_dirs_init(dirs, c->data_dir, c->wal_dir);
    preflight_absorb(&p->findings, datadir_check_restored(vfs_real(), c, &ec), ec.text);
    bool is_etcds = holds_etcd(p, dirs);
    if (p->snapshot != NULL) {
        open_snapshot(p);
    } else if (is_etcds) {
        advance(p, STAGE_READ, etcd_member_open(dirs, ETCD_READ, &p->etcd, &ec), ec.text);
        if (import_check_v2(&p->etcd, &ec) != OK) {
            preflight_add(&p->findings, SEVERITY_OBSTACLE, "first copy those that you need to v3",
                          "%s: %s", c->data_dir, ec.text);
        }
        check_membership(c);
    }
}

static enum err prepare_scratch(const struct preflight *p, struct err_ctx *ec)
{
    const char *dir = p->server.config.scratch_dir;
    struct vfs *vfs = vfs_real();
    /* How well the values compress is not known before the trial, so the plain size counts. */
    uint64_t needed = SCRATCH_FACTOR * p->etcd.store.bolt.size + SCRATCH_SPARE_BYTES;
    uint64_t free_bytes = 0;
    enum err e = vfs->ops->free_bytes(vfs, dir, &free_bytes, ec);
    if (e == OK && free_bytes < needed) {
        return err_set(ec, ERR_NO_DISK, "the trial conversion needs %s in %s, which has %s free",
                       SIZE_TEXT(needed), dir, SIZE_TEXT(free_bytes));
    }
    e = e == OK ? vfs->ops->mkdir(vfs, p->copy.snap.text, ec) : e;
    return e == OK ? vfs->ops->mkdir(vfs, p->copy.wal.text, ec) : e;
}

void preflight_convert(struct preflight *p)
{
    const struct member_peer self = {
        .id = 1, .name = "preflight", .peer_urls = STRINGS("http://localhost:2380")};
    bool compresses = flag_yes(&p->server.config.flags, OPT_COMPRESS_VALUES);
    const struct founding alone = {
        .cluster_id = 1, .peers = &self, .n_peers = 1, .member_id = 1, .compresses = compresses};
    struct err_ctx ec = {{0}};
    if (backend_lmdb_check_library(&ec) != OK) {
        preflight_add(&p->findings, SEVERITY_OBSTACLE, "use a release archive", "%s", ec.text);
        return;
    }
    enum err e = prepare_scratch(p, &ec);
    if (e == OK) {
        e = p->snapshot != NULL ? migrate_found(&p->etcd.store, &alone, &p->copy, &ec)
                                : import_write(&p->etcd, &p->copy, compresses, &ec);
    }
    e = e == OK ? store_growth_measure(&p->etcd, p->copy.snap.text, &p->growth, &ec) : e;
    advance(p, STAGE_CONVERTED, e, ec.text);
}

static void check_alarms(struct preflight_findings *f, const struct engine *engine)
{
    if (engine_alarm_active(engine, ETCDSERVERPB__ALARM_TYPE__NOSPACE)) {
        preflight_add(f, SEVERITY_OBSTACLE, "compact and defragment, then `etcdctl alarm disarm`",
                      "the alarm NOSPACE is raised, so neither etcd nor Pintle takes writes");
    }
    if (engine_alarm_active(engine, ETCDSERVERPB__ALARM_TYPE__CORRUPT)) {
        preflight_add(f, SEVERITY_OBSTACLE,
                      "replace the damaged member, then `etcdctl alarm disarm`",
                      "the alarm CORRUPT is raised, so neither etcd nor Pintle takes writes");
    }
}

void preflight_load(struct preflight *p)
{
    struct err_ctx ec = {{0}};
    struct own_member copy;
    struct engine *engine = NULL;
    enum err e = own_member_open(&p->copy, &copy, &ec);
    e = e == OK ? replay_open_copy(p->copy.snap.text, &engine, &ec) : e;
    /* Hash the copy before the log's remaining entries are applied to it. preflight_hash compares
     * it with etcd's store, which does not have those entries either. */
    e = e == OK ? engine_hash_kv(engine, 0, &p->hash, &ec) : e;
    e = e == OK ? replay_entries(engine, copy.entries, copy.n_entries, &ec) : e;
    if (e == OK) {
        const char *status = file_read_kernel(p->findings.arena, "/proc/self/status");
        p->memory_bytes = (uint64_t)file_number_in(status, "RssAnon:") << 10;
        check_alarms(&p->findings, engine);
    }
    engine_close(&engine);
    own_member_close(&copy);
    advance(p, STAGE_LOADED, e, ec.text);
}

void preflight_hash(struct preflight *p)
{
    struct err_ctx ec = {{0}};
    struct hash_kv source;
    enum err e = bolt_store_hash_kv(&p->etcd.store.bolt, 0, &source, &ec);
    preflight_absorb(&p->findings, e, ec.text);
    if (e == OK) {
        bool same = source.hash == p->hash.hash && source.hash_revision == p->hash.hash_revision;
        preflight_add(&p->findings, same ? SEVERITY_OK : SEVERITY_OBSTACLE, NULL,
                      "the copy %s the source's hash, %" PRIu32 " at revision %" PRId64,
                      same ? "has" : "does not have", source.hash, source.hash_revision);
    }
}
