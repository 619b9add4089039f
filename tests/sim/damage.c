/* damage.c - members that lose data: a damaged log or store, an empty or an older directory.
 *
 * A member is wounded from the damage until it has caught up and has no doubt left. Wounds are
 * limited to a minority of the voters, or to one of two, so that progress can be demanded. The
 * worlds of losses.h have no such limit.
 */
#include "tests/sim/sim.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "raft/member/internal.h"
#include "tests/sim/lineage.h"
#include "wal/dir.h"

#define SECTOR ((size_t)512)
#define FILE_BYTES_MAX (64u << 20)
#define PACKET_LIFE_HEARTBEATS 40u /* the longest delay of bad_wires in faults.c */

enum harm { ZERO, FLIP, DUPLICATE, SWAP, ZERO_TO_END, TRUNCATE, DELETE, HARMS };

/* --- which member may be wounded --- */

static bool is_present(const struct node *n)
{
    return n->state != NODE_FREE && !node_is_gone(n);
}

bool damage_is_whole(const struct node *n)
{
    return !n->wound.open && !n->wound.doubts;
}

bool damage_allowed(struct node *victim)
{
    struct sim *s = victim->sim;
    const struct model *model = node_model(victim);
    size_t voters = 0;
    size_t earlier_voters = 0;
    size_t unfit = 0;
    for (size_t i = 0; i < model->n_members; i++) {
        const struct model_member *m = &model->members[i];
        const struct node *n = sim_node_of(s, m->id);
        earlier_voters += m->voted ? 1u : 0u;
        if (m->voter && !m->gone) {
            voters++;
            bool apart = n == NULL || n->history != victim->history;
            unfit += apart || n == victim || !damage_is_whole(n) ? 1u : 0u;
        }
    }
    bool one_of_two = voters == 2 && earlier_voters >= 2 && unfit == 1;
    return is_present(victim) && lineage_is_bound(victim) && (2 * unfit < voters || one_of_two);
}

void damage_observe(struct node *n)
{
    struct raft_status status;
    raft_status(n->m->raft, &status);
    n->wound.doubts = status.suspect || raft_doubt(n->m->raft) != RAFT_DOUBT_NONE ||
                      raft_doubt_of_vote(n->durable_vote) != RAFT_DOUBT_NONE ||
                      (n->wound.doubts && n->n_items > 0); /* its end is not durable yet */
    if (n->wound.open && !n->wound.doubts && n->n_items == 0 && status.applied > n->wound.index) {
        n->wound.open = false;
        n->wound.silent = false;
        n->sim->stats.healed++;
        sim_note(n->sim, n, status.applied, "is whole again");
    }
}

bool damage_needs_quiet(const struct sim *s)
{
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        if (is_present(&s->nodes[i]) && s->nodes[i].wound.silent) {
            return true;
        }
    }
    return false;
}

/* The judges forget the member's log and its terms, but not its votes. */
static void wound(struct node *n)
{
    node_stop(n, STOP_KILL);
    struct shadow *lost = n->wound.lost;
    shadow_deinit(&lost[SIM_LOST_LOGS - 1]);
    memmove(lost + 1, lost, (SIM_LOST_LOGS - 1) * sizeof(*lost));
    lost[0] = n->shadow;
    n->shadow = (struct shadow){0};
    n->wound.open = true;
    n->wound.unseen = true;
    n->wound.history = n->history;
    n->wound.index = node_model(n)->n;
    n->asks = false;
    n->booted = false;
    n->promised_term = 0;
    n->doubt_if_empty = RAFT_DOUBT_LOST;
    n->wound.rejoins = true;
    n->wound.has_run = rng_chance(&n->sim->rng, 500); /* those that know it may be away */
    /* A later power cut must not undo the store's last commit: that would be another wound. */
    struct backend *store = backend_mem_disk_open(n->store);
    ASSERT(n->place.finish(&n->place, store, NULL) == OK);
    store->ops->close(&store);
}

/* --- disks --- */

static void set_disk(struct node *n, struct vfs *disk)
{
    vfs_fault_destroy(&n->vfs);
    vfs_mem_destroy(&n->disk);
    n->disk = disk;
    n->vfs = vfs_fault_create(disk, &(struct vfs_fault_plan){0});
}

static void set_store(struct node *n, struct backend_mem_disk *store)
{
    backend_mem_disk_destroy(&n->store);
    n->store = store;
    n->place = store_place_mem(n->store);
}

static void add_path(void *paths, const char *name)
{
    bytes_printf(paths, "wal/%s%c", name, '\0');
}

struct vfs *damage_copy_disk(struct vfs *from)
{
    struct vfs *to = vfs_mem_create();
    struct bytes paths = {0};
    ASSERT(to->ops->mkdir(to, "wal", NULL) == OK);
    ASSERT(to->ops->sync_dir(to, ".", NULL) == OK);
    ASSERT(from->ops->list(from, "wal", add_path, &paths, NULL) == OK);
    for (size_t at = 0; at < paths.len;) {
        const char *path = (const char *)paths.data + at;
        struct bytes content = {0};
        ASSERT(vfs_read_file(from, path, FILE_BYTES_MAX, &content, NULL) == OK);
        ASSERT(vfs_write_file(to, path, bytes_slice(&content), NULL) == OK);
        bytes_deinit(&content);
        at += strlen(path) + 1;
    }
    bytes_deinit(&paths);
    return to;
}

struct backend_mem_disk *damage_copy_store(struct backend_mem_disk *store)
{
    struct backend_mem_disk *copy = backend_mem_disk_create();
    struct store_place place = store_place_mem(copy);
    struct backend *from = backend_mem_disk_open(store);
    struct backend *to = backend_mem_disk_open(copy);
    struct backend_read *read = NULL;
    const struct slice none = {NULL, 0};
    ASSERT(from->ops->read_begin(from, &read, NULL) == OK);
    ASSERT(to->ops->begin(to, NULL) == OK);
    for (enum bucket bucket = 0; bucket < N_BUCKETS; bucket++) {
        struct backend_cursor *cursor = NULL;
        struct slice key;
        struct slice value;
        ASSERT(from->ops->cursor_open(read, bucket, none, &cursor, NULL) == OK);
        while (from->ops->cursor_next(cursor, &key, &value) == OK) {
            ASSERT(to->ops->put(to, bucket, key, value, none, true, NULL) == OK);
        }
        from->ops->cursor_close(&cursor);
    }
    ASSERT(to->ops->commit(to, NULL) == OK);
    ASSERT(place.finish(&place, to, NULL) == OK);
    from->ops->read_end(&read);
    from->ops->close(&from);
    to->ops->close(&to);
    return copy;
}

void damage_forget(struct wound *w)
{
    for (size_t i = 0; i < SIM_LOST_LOGS; i++) {
        shadow_deinit(&w->lost[i]);
    }
    backend_mem_disk_destroy(&w->store_copy);
    vfs_mem_destroy(&w->disk_copy);
}

/* --- the faults --- */

static void harm_bytes(struct rng *rng, enum harm harm, struct bytes *file)
{
    size_t used = file->len;
    while (used > 1 && file->data[used - 1] == 0) {
        used--;
    }
    if (used < SECTOR) {
        return; /* an earlier fault has left nothing to harm */
    }
    size_t at = (size_t)rng_below(rng, used);
    uint8_t *sector = file->data + rng_below(rng, used / SECTOR) * SECTOR;
    uint8_t *other = file->data + rng_below(rng, used / SECTOR) * SECTOR;
    uint8_t saved[SECTOR];
    memcpy(saved, sector, SECTOR);
    if (harm == ZERO) {
        memset(sector, 0, SECTOR);
    } else if (harm == FLIP) {
        file->data[at] ^= (uint8_t)(1u << rng_below(rng, 8));
    } else if (harm == DUPLICATE) {
        memcpy(other, saved, SECTOR);
    } else if (harm == SWAP) {
        memmove(sector, other, SECTOR);
        memcpy(other, saved, SECTOR);
    } else if (harm == ZERO_TO_END) {
        memset(file->data + at, 0, file->len - at);
    } else {
        file->len = at;
    }
}

void damage_log(struct node *n)
{
    struct rng *rng = &n->sim->rng;
    wound(n);
    enum harm harm = (enum harm)rng_below(rng, HARMS + 1);
    sim_note(n->sim, n, harm, "harm %d to the log", (int)harm);
    if (harm == HARMS) {
        set_disk(n, vfs_mem_create());
        return;
    }
    set_disk(n, damage_copy_disk(n->disk)); /* everything is on disk, the witness too */
    struct wal_names names;
    char name[WAL_NAME_BYTES];
    ASSERT(wal_names_read(n->disk, "wal", &names, NULL) == OK);
    wal_segment_name(names.segments[rng_below(rng, names.n_segments)], name);
    wal_names_deinit(&names);
    char *path = wal_path("wal", name);
    struct bytes file = {0};
    if (harm == DELETE) {
        ASSERT(n->disk->ops->unlink(n->disk, path, NULL) == OK);
        ASSERT(n->disk->ops->sync_dir(n->disk, "wal", NULL) == OK);
    } else {
        ASSERT(vfs_read_file(n->disk, path, FILE_BYTES_MAX, &file, NULL) == OK);
        if (file.len >= WAL_SEGMENT_BYTES_MIN && file.data[0] != 0) { /* not harmed before */
            harm_bytes(rng, harm, &file);
        }
        ASSERT(vfs_write_file(n->disk, path, bytes_slice(&file), NULL) == OK);
    }
    bytes_deinit(&file);
    free(path);
}

/* The server sets a damaged store aside, so the member opens an empty one. */
void damage_store(struct node *n)
{
    wound(n);
    set_store(n, backend_mem_disk_create());
}

bool node_lists_as_run(const struct node *n, uint64_t id)
{
    size_t count = 0;
    struct member_info *members = engine_members(member_engine(n->m), &count);
    bool known = false;
    for (size_t i = 0; i < count; i++) {
        known = known || (members[i].id == id && members[i].client_urls[0] != NULL);
    }
    free(members);
    return known;
}

static bool knows_durably(const struct node *n, uint64_t id)
{
    return n->state == NODE_UP && n->n_items == 0 && node_lists_as_run(n, id);
}

/* The founding is long past, and every member that can campaign knows that the victim has run. */
static bool is_known_founder(const struct node *victim)
{
    const struct sim *s = victim->sim;
    const struct model *model = node_model(victim);
    size_t founded = s->set.n_founders + 1u;
    bool known =
        s->set.admin_every == 0 && model->n >= founded &&
        s->now > model->log[founded].seen_at + MS * PACKET_LIFE_HEARTBEATS * s->set.heartbeat_ms;
    for (size_t i = 0; known && i < SIM_SLOTS; i++) {
        const struct node *n = &s->nodes[i];
        known = !is_present(n) || n->wound.open || knows_durably(n, victim->id);
    }
    return known;
}

void damage_empty(struct node *n)
{
    wound(n);
    set_disk(n, vfs_mem_create());
    set_store(n, backend_mem_disk_create());
    n->checked_applied = 0;
    sim_note(n->sim, n, 0xe397, "is emptied");
}

void damage_directory(struct node *n)
{
    bool reaches_no_peer = is_known_founder(n) && rng_chance(&n->sim->rng, 700);
    damage_empty(n);
    if (reaches_no_peer) {
        n->doubt_if_empty = RAFT_DOUBT_FOUNDER;
        n->wound.rejoins = false;
        n->wound.has_run = false;
    }
}

bool damage_is_quiet(struct sim *s)
{
    const struct node *leader = sim_leader(s);
    bool quiet = leader != NULL && s->set.admin_every == 0;
    for (size_t i = 0; quiet && i < SIM_SLOTS; i++) {
        const struct node *n = &s->nodes[i];
        quiet = !is_present(n) || (n->state == NODE_UP && damage_is_whole(n) && !n->fault_armed &&
                                   !n->crash_in_append && n->history == leader->history &&
                                   member_status(n->m).leader == leader->id);
    }
    return quiet;
}

void damage_take_image(struct node *n)
{
    struct wound *w = &n->wound;
    backend_mem_disk_destroy(&w->store_copy);
    vfs_mem_destroy(&w->disk_copy);
    w->disk_copy = damage_copy_disk(n->disk);
    w->store_copy = damage_copy_store(n->store);
    w->copy_history = n->history;
    sim_note(n->sim, n, 0x13a6e, "its disk is imaged");
}

void damage_restore_image(struct node *n)
{
    struct wound *w = &n->wound;
    wound(n);
    set_store(n, w->store_copy);
    set_disk(n, w->disk_copy);
    w->store_copy = NULL;
    w->disk_copy = NULL;
    w->silent = true;
    n->checked_applied = 0;
    sim_note(n->sim, n, 0x13a6f, "is rolled back to its image");
}

void damage_roll_back(struct node *n, bool only_fault)
{
    struct wound *w = &n->wound;
    if (w->disk_copy == NULL) {
        node_stop(n, STOP_KILL);
        damage_take_image(n);
        return;
    }
    if (only_fault && damage_is_quiet(n->sim)) {
        damage_restore_image(n);
        return;
    }
    wound(n);
    set_store(n, w->store_copy);
    w->store_copy = NULL;
    vfs_mem_destroy(&w->disk_copy);
}

bool damage_follow_advice(struct node *n, const char *refusal)
{
    bool store_too_old = strstr(refusal, "does not list this member") != NULL ||
                         strstr(refusal, "no other voter") != NULL;
    if (!n->wound.unseen || !store_too_old) {
        return false;
    }
    n->sim->stats.emptied++;
    damage_directory(n);
    return true;
}
