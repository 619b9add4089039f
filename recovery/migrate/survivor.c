/* survivor.c - see survivor.h. */
#include "recovery/migrate/survivor.h"

#include <stdlib.h>
#include <sys/random.h>

#include "base/assert.h"
#include "engine/engine_internal.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/migrate.h"
#include "recovery/migrate/replay.h"

static enum err describe(struct survivor *s, struct engine *engine, struct err_ctx *ec)
{
    s->revision = engine_revision(engine);
    size_t n = 0;
    s->members = engine_members(engine, &n);
    for (size_t i = 0; i < n; i++) {
        s->self = s->members[i].id == s->own.id.member_id ? &s->members[i] : s->self;
        s->n_voters += !s->members[i].is_learner;
    }
    struct hash_kv hash = {0};
    enum err e = engine_hash_kv(engine, 0, &hash, ec);
    s->digest = hash.hash;
    return e;
}

enum err survivor_read(struct survivor *s, const char *data_dir, const char *wal_dir,
                       struct err_ctx *ec)
{
    if (!files_exist(files_join(data_dir, LAYOUT_MEMBER).text)) {
        return err_set(ec, ERR_NOT_FOUND, "not a data directory");
    }
    enum err e = swap_open(&s->swap, data_dir, wal_dir, ec);
    e = e == OK ? own_member_open(&s->swap.live, &s->own, ec) : e;
    if (e == ERR_FOREIGN && files_exist(files_join(data_dir, LAYOUT_KEPT_PINTLE).text)) {
        return err_set(ec, e,
                       "it was exported to etcd's format. For --before-index, put back your copy "
                       "from before the export, which lacks etcd's writes since. To keep all that "
                       "etcd has applied, run `pintleutl import` instead");
    }
    e = e == OK ? store_file_read_sizes(&s->own.store, &s->sizes, ec) : e;
    if (e != OK) {
        return e;
    }
    s->compresses = s->sizes.is_compressed;
    struct history history;
    struct slice row = store_head_get(&s->own.store.head, BUCKET_PINTLE, ROW_HISTORY);
    s->history = history_decode(row, &history) == OK ? history.name : 0;
    const struct own_member *own = &s->own;
    s->end.term = own->n_entries > 0 ? own->entries[own->n_entries - 1].term : own->applied_term;
    s->end.index = own->applied + own->n_entries;
    return OK;
}

enum err survivor_apply(struct survivor *s, size_t n_entries, struct err_ctx *ec)
{
    ASSERT(n_entries <= s->own.n_entries);
    s->scratch = files_join(s->swap.data_dir, "recover.tmp");
    files_remove(s->scratch.text);
    struct engine *engine = NULL;
    enum err e = vfs_real()->ops->mkdir(vfs_real(), s->scratch.text, ec);
    e = e == OK ? replay_open(&s->own.store, s->scratch.text, &engine, ec) : e;
    e = e == OK ? replay_entries(engine, s->own.entries, n_entries, ec) : e;
    e = e == OK ? describe(s, engine, ec) : e;
    e = replay_close(&engine, e, s->scratch.text, &s->own.store, ec);
    if (e == OK) {
        s->sizes.plain_bytes = store_sizes_at(s->own.store.path).plain_bytes;
    }
    return e;
}

enum err survivor_open(struct survivor *s, const char *data_dir, const char *wal_dir,
                       struct err_ctx *ec)
{
    enum err e = survivor_read(s, data_dir, wal_dir, ec);
    return e == OK ? survivor_apply(s, s->own.n_entries, ec) : e;
}

uint64_t survivor_random_id(void)
{
    uint64_t id = 0;
    ASSERT(getrandom(&id, sizeof(id), 0) == sizeof(id));
    return id / 2 + 1; /* 0 and the highest ids are reserved */
}

enum err survivor_found_cluster(struct survivor *s, const struct member_peer *as, uint64_t bump,
                                uint64_t *cluster_id, struct err_ctx *ec)
{
    if (as == NULL && s->self == NULL) {
        return err_set(ec, ERR_INVALID,
                       "it was removed from the cluster; use `export --snapshot` and restore that");
    }
    *cluster_id = survivor_random_id();
    const struct member_peer self = {
        .id = survivor_random_id(),
        .name = as != NULL ? as->name : s->self->name,
        .peer_urls = as != NULL ? as->peer_urls : (const char *const *)s->self->peer_urls};
    const struct founding founding = {.cluster_id = *cluster_id,
                                      .peers = &self,
                                      .n_peers = 1,
                                      .member_id = self.id,
                                      .bump = bump,
                                      .compresses = s->compresses,
                                      .limit = s->limit};
    enum err e = swap_begin(&s->swap, ec);
    e = e == OK ? migrate_found(&s->own.store, &founding, &s->swap.next, ec) : e;
    return e == OK ? swap_commit(&s->swap, LAYOUT_KEPT_PINTLE, ec) : e;
}

void survivor_close(struct survivor *s)
{
    own_member_close(&s->own);
    if (s->scratch.text[0] != '\0') {
        files_remove(s->scratch.text);
    }
    swap_close(&s->swap);
    free(s->members);
}
