/* backup.c - see backup.h. */
#include "tests/sim/backup.h"

#include "base/assert.h"
#include "engine/engine_internal.h"
#include "recovery/migrate/head.h"
#include "tests/sim/lineage.h"

#define READ_BYTES 65536u
#define FOUNDING_TERM 1u

/* The number of the newest value as of `revision`; 0: no key exists. No value is written twice. */
static uint64_t newest_value(const struct model *m, int64_t revision)
{
    const struct model_event *newest = NULL;
    for (uint32_t key = 0; key < SIM_KEYS; key++) {
        const struct model_event *e = model_at(m, key, revision);
        newest = e != NULL && (newest == NULL || e->revision > newest->revision) ? e : newest;
    }
    return newest == NULL ? 0 : newest->value;
}

static bool is_new_state(const struct node *n, uint64_t index)
{
    uint64_t value = newest_value(node_model(n), node_model(n)->log[index].revision);
    for (const struct sim_history *h = n->sim->histories; h != NULL; h = h->next) {
        if (lineage_is_start(h) && newest_value(&h->model, h->model.revision) == value) {
            return false;
        }
    }
    return true;
}

bool backup_save(struct node *n)
{
    struct engine_snapshot *snapshot = NULL;
    struct snapshot_info info;
    if (!lineage_is_bound(n) || n->arriving != NULL ||
        engine_snapshot_open(member_engine(n->m), &snapshot, &info, NULL) != OK) {
        return false;
    }
    bool wanted = is_new_state(n, info.index);
    if (wanted) {
        struct sim_history *start = lineage_add_restored(n->sim, n->history, info.index);
        size_t got = 0;
        do {
            uint8_t *room = bytes_reserve(&start->backup, READ_BYTES);
            ASSERT(engine_snapshot_read(snapshot, room, READ_BYTES, &got, NULL) == OK);
            start->backup.len += got;
        } while (got > 0);
        sim_note(n->sim, n, info.index, "its backup is start %u", start->number);
    }
    engine_snapshot_close(&snapshot);
    return wanted;
}

static void unpack(struct node *n, const struct bytes *backup)
{
    struct bolt_source source = net_bolt_source(backup);
    struct engine_config config = {.quota_bytes = INT64_MAX};
    struct staged *staged = NULL;
    ASSERT(engine_stage(&config, &n->place, &source, &staged, NULL) == OK);
    ASSERT(staged_install(staged, NULL) == OK);
    staged_discard(&staged);
}

static void clear(struct backend *b, struct backend_read *read, enum bucket bucket)
{
    struct backend_cursor *cursor = NULL;
    struct slice key;
    struct slice value;
    ASSERT(b->ops->cursor_open(read, bucket, (struct slice){0}, &cursor, NULL) == OK);
    while (b->ops->cursor_next(cursor, &key, &value) == OK) {
        ASSERT(b->ops->del(b, bucket, key, NULL) == OK);
    }
    b->ops->cursor_close(&cursor);
}

static void founding_rows(const struct sim *s, struct store_head *head)
{
    for (size_t i = 0; i < s->set.n_founders; i++) {
        const struct node *founder = &s->nodes[i];
        char *none[] = {NULL};
        struct member_info member = {.id = founder->id,
                                     .name = (char *)(uintptr_t)founder->name,
                                     .peer_urls = (char **)(uintptr_t)founder->urls,
                                     .client_urls = none};
        store_head_put_member(head, &member);
    }
    store_head_put_number(head, BUCKET_PINTLE, ROW_FORMAT, FORMAT_PLAIN);
    ASSERT(store_head_set_position(head, s->set.n_founders, FOUNDING_TERM, NULL) == OK);
}

static void found_store(struct node *n)
{
    struct store_head head = {0};
    founding_rows(n->sim, &head);
    struct backend *b = backend_mem_disk_open(n->store);
    struct backend_read *read = NULL;
    ASSERT(b->ops->read_begin(b, &read, NULL) == OK);
    ASSERT(b->ops->begin(b, NULL) == OK);
    clear(b, read, BUCKET_MEMBERS);
    clear(b, read, BUCKET_MEMBERS_REMOVED);
    clear(b, read, BUCKET_PINTLE);
    for (size_t i = 0; i < head.n; i++) {
        const struct head_row *row = &head.rows[i];
        ASSERT(b->ops->put(b, row->bucket, buf_slice(row->key), buf_slice(row->value),
                           (struct slice){0}, false, NULL) == OK);
    }
    ASSERT(b->ops->commit(b, NULL) == OK);
    ASSERT(n->place.finish(&n->place, b, NULL) == OK);
    b->ops->read_end(&read);
    b->ops->close(&b);
    store_head_deinit(&head);
}

static void found_log(struct node *n)
{
    uint64_t founders = n->sim->set.n_founders;
    struct wal_config config = {
        .vfs = n->disk, .dir = "wal", .segment_bytes = WAL_SEGMENT_BYTES_MIN};
    struct wal_batch batch = {.has_hard_state = true,
                              .hard_state = {.term = FOUNDING_TERM, .commit = founders}};
    struct wal *log = NULL;
    struct wal_identity id = {SIM_CLUSTER_ID, n->id};
    ASSERT(wal_create(&config, id, founders + 1, &log, NULL) == OK);
    ASSERT(wal_append(log, &batch, NULL, NULL) == OK);
    wal_close(&log);
}

void backup_restore(struct node *n, const struct sim_history *start)
{
    unpack(n, &start->backup);
    found_store(n);
    found_log(n);
}
