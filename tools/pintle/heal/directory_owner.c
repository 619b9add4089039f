/* directory_owner.c - see directory_owner.h. */
#include "tools/pintle/heal/directory_owner.h"

#include <stdlib.h>

#include "engine/engine_internal.h"
#include "recovery/migrate/contents.h"
#include "recovery/migrate/etcd_member.h"
#include "recovery/migrate/layout.h"
#include "wal/read.h"
#include "wal/repair.h"

/* The log's changes of membership that the store does not have yet. */
struct changes {
    uint64_t applied;
    struct wal_entry *entries; /* owned */
    size_t n;
};

static void drop_from(struct changes *changes, uint64_t index)
{
    while (changes->n > 0 && changes->entries[changes->n - 1].index >= index) {
        buf_unref(&changes->entries[--changes->n].data);
    }
}

static enum err take_entry(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    struct changes *changes = arg;
    drop_from(changes, entry->index);
    if (entry->index > changes->applied && entry->type != 0 && entry->data != NULL) {
        changes->entries = xrealloc(changes->entries, (changes->n + 1) * sizeof(*entry));
        changes->entries[changes->n] = *entry;
        changes->entries[changes->n++].data = buf_ref(entry->data);
    }
    return OK;
}

static void apply_change(struct engine *engine, uint32_t type, struct slice data)
{
    struct apply_result result;
    engine_apply(engine, engine_applied_index(engine) + 1, 1, type, data, false, 0, &result);
}

static void replay_changes(const char *wal_dir, uint64_t applied, struct engine *engine)
{
    struct changes changes = {.applied = applied};
    const struct wal_visitor visitor = {.entry = take_entry, .arg = &changes};
    struct wal_identity id;
    uint64_t last = 0;
    if (wal_read(vfs_real(), wal_dir, false, &visitor, &id, &last, NULL) == OK) {
        for (size_t i = 0; i < changes.n; i++) {
            apply_change(engine, changes.entries[i].type, buf_slice(changes.entries[i].data));
        }
    }
    drop_from(&changes, 0);
    free(changes.entries);
}

static bool read_pintle(const struct config *c, bool replay, struct directory_owner *d)
{
    struct err_ctx ec = {{0}};
    bool has_entries = false;
    uint64_t stamp = 0;
    bool has_owner = wal_identity_of(vfs_real(), c->wal_dir, &d->id, &has_entries, &ec) == OK ||
                     wal_witness_owner(vfs_real(), c->wal_dir, &d->id, &stamp, &ec) == OK;
    if (!has_owner && !replay) {
        return false;
    }
    struct store_file store;
    if (store_file_open(files_join(c->snap_dir, LAYOUT_STORE).text, &store, &ec) != OK ||
        store_file_read_head(&store, &ec) != OK) {
        store_file_close(&store); /* go on with an empty store.head */
    }
    uint64_t applied = store_head_number(&store.head, BUCKET_META, ROW_CONSISTENT_INDEX);
    bool opened = store_head_open_members(&store.head, &d->engine, &ec) == OK;
    store_file_close(&store);
    d->is_current = replay || applied == 0;
    if (opened && d->is_current) {
        replay_changes(c->wal_dir, applied, d->engine);
    }
    return opened && has_owner;
}

static bool read_etcd(const struct member_dirs *dirs, struct directory_owner *d)
{
    struct err_ctx ec = {{0}};
    struct etcd_member etcd;
    bool opened = etcd_member_open(dirs, ETCD_READ, &etcd, &ec) == OK &&
                  store_head_open_members(&etcd.store.head, &d->engine, &ec) == OK;
    for (uint64_t i = etcd.applied + 1; opened && i <= etcd_wal_last(&etcd.log); i++) {
        const struct etcd_wal_entry *entry = etcd_wal_at(&etcd.log, i);
        struct slice data;
        if (entry->type != 0 && etcd_wal_data(&etcd.log, entry, &data, &ec) == OK) {
            apply_change(d->engine, entry->type, data);
        }
    }
    d->id = etcd.log.id;
    d->is_current = true;
    etcd_member_close(&etcd);
    return opened;
}

static bool is_in_use(const struct config *c)
{
    struct vfs *v = vfs_real();
    struct vfs_file *lock = NULL;
    if (v->ops->open(v, files_join(c->data_dir, LAYOUT_LOCK).text, 0, &lock, NULL) != OK) {
        return false;
    }
    bool locked = lock->ops->lock(lock, NULL) == ERR_LOCKED;
    lock->ops->close(lock);
    return locked;
}

bool directory_owner_read(const struct config *c, bool replay, struct directory_owner *out)
{
    *out = (struct directory_owner){0};
    if (is_in_use(c)) {
        return false;
    }
    struct member_dirs dirs;
    member_dirs_init(&dirs, c->data_dir, c->wal_dir);
    bool found = contents_are_etcds(contents_read(&dirs)) ? read_etcd(&dirs, out)
                                                          : read_pintle(c, replay, out);
    if (out->engine != NULL) {
        out->members = engine_members(out->engine, &out->n_members);
    }
    return found;
}

void directory_owner_deinit(struct directory_owner *d)
{
    free(d->members);
    engine_close(&d->engine);
    *d = (struct directory_owner){0};
}
