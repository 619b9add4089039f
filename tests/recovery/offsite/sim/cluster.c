/* cluster.c - a committed log in place of consensus, and a real engine for its snapshots. */
#include <openssl/sha.h>
#include <sys/stat.h>

#include "base/hash.h"
#include "base/stack.h"
#include "base/wire.h"
#include "recovery/backup/archive.h"
#include "recovery/migrate/replay.h"
#include "tests/recovery/offsite/sim/sim.h"

enum { PUT_KEY = 1, PUT_VALUE = 2, REQUEST_ID = 1, REQUEST_PUT = 4 }; /* field numbers */

uint64_t cluster_hash(uint64_t so_far, uint64_t value)
{
    const uint64_t both[] = {so_far, value};
    return hash64(both, sizeof(both));
}

struct cluster *cluster_add(const struct cluster *origin, uint64_t index)
{
    ASSERT(sim.n_clusters < CLUSTERS_MAX);
    struct cluster *c = &sim.clusters[sim.n_clusters++];
    c->history = rng_next(&sim.rng) | 1;
    c->log[0].revision = 1;
    c->commit = index;
    if (origin != NULL) {
        memcpy(c->log, origin->log, (index + 1) * sizeof(*c->log));
    }
    EACH_MEMBER (m, c) {
        *m = (struct sim_member){
            .cluster = c,
            .name = {(char)('A' + (c - sim.clusters)), (char)('1' + (m - c->members))},
            .id = rng_next(&sim.rng),
            .applied = index};
        if (origin != NULL) {
            m->flags = origin->members[m - c->members].flags;
        }
        m->dir = xasprintf("%s/%s", sim.dir, m->name);
        ASSERT(mkdir(m->dir, 0700) == 0);
    }
    return c;
}

static void copy_files(const char *from, const char *to, bool with_backups)
{
    struct arena *a = sim.arena;
    for (const char *const *name = file_list(a, from, NULL); *name != NULL; name++) {
        if (with_backups || archive_stem_length(*name, ".zst") == 0) {
            const char *fault = NULL;
            struct slice content = file_read(a, path_join(a, from, *name), &fault);
            ASSERT(fault == NULL);
            ASSERT(file_write(a, path_join(a, to, *name), content, 0600) == NULL);
        }
    }
}

struct cluster *cluster_copy(const struct cluster *origin, bool with_backups)
{
    struct cluster *c = cluster_add(origin, origin->commit);
    c->history = origin->history;
    EACH_MEMBER (m, c) {
        const struct sim_member *from = &origin->members[m - c->members];
        m->id = from->id;
        m->applied = from->applied;
        m->n_backups = from->n_backups;
        m->saved_s = from->saved_s;
        m->folder = from->folder;
        m->moved_ms = from->moved_ms;
        if (with_backups) {
            m->archive = from->archive;
            memcpy(m->log_of, from->log_of, sizeof(m->log_of));
        }
        copy_files(from->dir, m->dir, with_backups);
    }
    return c;
}

void cluster_close(struct cluster *c)
{
    EACH_MEMBER (m, c) {
        member_halt(m, false);
        for (size_t i = 0; i < N_JOBS; i++) {
            task_stack_destroy(&m->jobs[i].stack);
        }
        free(m->dir);
    }
    engine_close(&c->engine);
    bytes_deinit(&c->snapshot);
}

static bool is_linked(const struct sim_member *m)
{
    return is_up(m) && !m->is_cut_off;
}

bool cluster_serves(const struct sim_member *m)
{
    return is_linked(m) && m->cluster->leader != NULL;
}

/* Followers apply an entry at once, or at their next tick. */
void cluster_commit(struct cluster *c, enum entry_kind kind)
{
    if (c->leader == NULL) {
        return;
    }
    uint64_t value = kind == EMPTY ? 0 : rng_next(&sim.rng);
    ASSERT(c->commit + 1 < ENTRIES_MAX);
    struct entry entry = c->log[c->commit];
    entry.kind = kind;
    entry.acknowledged_ms = sim.now_ms;
    entry.value = value;
    entry.lineage = cluster_hash(entry.lineage, value);
    if (kind == EMPTY) {
        entry.term++;
    } else if (kind == PUT) {
        entry.revision++;
        entry.state = cluster_hash(entry.state, value);
    }
    c->log[++c->commit] = entry;
    EACH_MEMBER (m, c) {
        if (m == c->leader || (is_linked(m) && !one_in(4))) {
            archiver_catch_up(m);
        }
    }
    world_note("%s commits %" PRIu64 ", revision %" PRId64 "%s", c->leader->name, c->commit,
               entry.revision, kind == EMPTY ? ", as the new leader" : "");
}

void cluster_elect(struct cluster *c, bool is_forced)
{
    struct sim_member *voters[MEMBERS_MAX];
    size_t n = 0;
    EACH_MEMBER (m, c) {
        if (is_linked(m)) {
            voters[n++] = m;
        }
    }
    if (n == 0 || 2 * n <= sim.n_members) {
        c->leader = NULL;
    } else if (is_forced || c->leader == NULL || !is_linked(c->leader)) {
        c->leader = voters[below(n)];
        cluster_commit(c, EMPTY);
    }
}

struct buf *cluster_entry_data(const struct entry *entry)
{
    struct bytes put = {0};
    struct bytes request = {0};
    wire_add_uint(&request, REQUEST_ID, entry->value);
    if (entry->kind == PUT) {
        wire_add_bytes(&put, PUT_KEY, slice_str("key"));
        wire_add_bytes(&put, PUT_VALUE, slice_of(&entry->value, sizeof(entry->value)));
        wire_add_message(&request, REQUEST_PUT, bytes_slice(&put));
    }
    struct buf *data = buf_copy(bytes_slice(&request));
    bytes_deinit(&put);
    bytes_deinit(&request);
    return data;
}

static void pack_store(struct engine *engine, struct bytes *out)
{
    bool more = false;
    struct engine_snapshot *snapshot = NULL;
    struct snapshot_info info;
    ASSERT(engine_flush(engine, true, &more, NULL) == OK);
    ASSERT(engine_snapshot_open(engine, &snapshot, &info, NULL) == OK);
    uint8_t *file = xalloc(info.bytes + SHA256_DIGEST_LENGTH);
    size_t n = 0;
    ASSERT(engine_snapshot_read(snapshot, file, info.bytes, &n, NULL) == OK);
    (void)SHA256(file, n, file + n);
    archive_pack(slice_of(file, n + SHA256_DIGEST_LENGTH), out);
    free(file);
    engine_snapshot_close(&snapshot);
}

struct slice cluster_snapshot(struct cluster *c)
{
    if (c->engine == NULL) {
        const struct engine_config config = {.backend = backend_mem_create(),
                                             .quota_bytes = INT64_MAX,
                                             .compaction_batch_limit = 1000};
        ASSERT(engine_open(&config, &c->engine, NULL) == OK);
    }
    for (uint64_t i = engine_applied_index(c->engine) + 1; i <= c->commit; i++) {
        struct wal_entry entry = {i, c->log[i].term, 0, cluster_entry_data(&c->log[i])};
        ASSERT(replay_entries(c->engine, &entry, 1, NULL) == OK);
        buf_unref(&entry.data);
        bytes_reset(&c->snapshot);
    }
    if (c->snapshot.len == 0) {
        pack_store(c->engine, &c->snapshot);
    }
    return bytes_slice(&c->snapshot);
}
