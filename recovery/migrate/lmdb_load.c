/* lmdb_load.c - see lmdb_load.h.
 *
 * The B+tree is built bottom-up, from left to right. A full leaf is written and noted as a child in
 * levels[0]. When a level has enough children, they are written as a branch page, which is noted in
 * the level above. LMDB demands at least two children in every branch, so a full level keeps its
 * last two for its next page, which may be its last. The first node of a branch has no key.
 */
#include "recovery/migrate/lmdb_load.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/files.h"
#include "base/mem.h"
#include "engine/lmdb_page.h"
#include "engine/stored_record.h"
#include "recovery/migrate/sink.h"
#include "recovery/migrate/window.h"

/* How many children fit into a branch page, even with the longest keys. */
#define CHILDREN_IN(page_bytes) ((page_bytes) / LMDB_PAGE_BYTES_MIN * 144u)
#define CHILDREN_MIN 2u
#define LEVELS_MAX 8u

union page {
    struct lmdb_page_head head;
    uint8_t bytes[LMDB_PAGE_BYTES_MAX];
};

struct node_head {
    uint32_t size;  /* of the value; in a branch, the low bits of the child's page number */
    uint16_t flags; /* in a branch, the high bits of that number */
    uint16_t key_bytes;
};

struct child {
    uint64_t page;
    size_t key_bytes;
    uint8_t key[RECORD_KEY_BYTES_MAX];
};

struct level {
    struct child children[CHILDREN_IN(LMDB_PAGE_BYTES_MAX)];
    size_t n;
};

struct lmdb_loader {
    struct file_sink *sink; /* owned */
    size_t page_bytes;      /* the seed's */
    struct lmdb_commit commit;
    union page names; /* the only page of LMDB's main tree, which lists the buckets */
    uint64_t next_page;
    struct lmdb_tree tree;
    uint64_t sum;
    bool compresses;
    struct savings savings;
    union page leaf;
    struct level levels[LEVELS_MAX];
};

static void page_init(union page *page, size_t page_bytes, uint16_t kind)
{
    memset(page, 0, page_bytes);
    page->head.kind = kind;
    page->head.lower = sizeof(page->head);
    page->head.upper = (uint16_t)page_bytes;
}

static size_t node_bytes(size_t key_bytes, size_t value_bytes)
{
    return (sizeof(struct node_head) + key_bytes + value_bytes + 1) & ~(size_t)1;
}

/* LMDB's limit for a node in a leaf. A longer one has its value in overflow pages. */
static size_t node_bytes_max(size_t page_bytes)
{
    return (page_bytes - sizeof(struct lmdb_page_head)) / 2 - sizeof(uint16_t);
}

static bool page_fits(const union page *page, size_t n_bytes)
{
    return page->head.lower + sizeof(uint16_t) + n_bytes <= page->head.upper;
}

/* Adds a node with its key to the page. Returns where its `value_bytes` go, just after the key. */
static uint8_t *page_add(union page *page, struct node_head node, const uint8_t *key,
                         size_t value_bytes)
{
    size_t n_bytes = node_bytes(node.key_bytes, value_bytes);
    ASSERT(page_fits(page, n_bytes));
    page->head.upper -= (uint16_t)n_bytes;
    memcpy(page->bytes + page->head.lower, &page->head.upper, sizeof(uint16_t));
    page->head.lower += sizeof(uint16_t);
    return mempcpy(mempcpy(page->bytes + page->head.upper, &node, sizeof(node)), key,
                   node.key_bytes);
}

static void emit_branch(struct lmdb_loader *l, size_t height, size_t n);

/* Write the page, and make it a child of the level at `height`. */
static void emit(struct lmdb_loader *l, union page *page, struct slice first_key, size_t height)
{
    ASSERT(height + 1 < LEVELS_MAX);
    page->head.number = l->next_page++;
    file_sink_add(l->sink, slice_of(page, l->page_bytes));
    struct level *level = &l->levels[height];
    struct child *child = &level->children[level->n++];
    *child = (struct child){.page = page->head.number, .key_bytes = first_key.len};
    memcpy(child->key, first_key.data, first_key.len);
    if (level->n == CHILDREN_IN(l->page_bytes)) {
        emit_branch(l, height, level->n - CHILDREN_MIN);
    }
}

/* Write the first `n` children of a level as a branch. */
static void emit_branch(struct lmdb_loader *l, size_t height, size_t n)
{
    struct level *level = &l->levels[height];
    struct child *children = level->children;
    union page page;
    page_init(&page, l->page_bytes, LMDB_BRANCH);
    for (size_t i = 0; i < n; i++) {
        struct node_head node = {(uint32_t)children[i].page, (uint16_t)(children[i].page >> 32),
                                 (uint16_t)(i == 0 ? 0 : children[i].key_bytes)};
        (void)page_add(&page, node, children[i].key, 0);
    }
    l->tree.n_branches++;
    emit(l, &page, slice_of(children[0].key, children[0].key_bytes), height + 1);
    level->n -= n;
    memmove(children, children + n, level->n * sizeof(*children));
}

static void emit_leaf(struct lmdb_loader *l)
{
    l->tree.n_leaves++;
    emit(l, &l->leaf, lmdb_page_node(l->leaf.bytes, LMDB_LEAF, 0).key, 0);
    page_init(&l->leaf, l->page_bytes, LMDB_LEAF);
}

static void emit_overflow(struct lmdb_loader *l, struct slice kv, struct slice checksum)
{
    static const uint8_t zeros[LMDB_PAGE_BYTES_MAX];
    struct lmdb_page_head head = {.number = l->next_page, .kind = LMDB_OVERFLOW};
    size_t n_bytes = sizeof(head) + kv.len + checksum.len;
    head.n_pages = (uint32_t)((n_bytes + l->page_bytes - 1) / l->page_bytes);
    file_sink_add(l->sink, slice_of(&head, sizeof(head)));
    file_sink_add(l->sink, kv);
    file_sink_add(l->sink, checksum);
    file_sink_add(l->sink, slice_of(zeros, (size_t)head.n_pages * l->page_bytes - n_bytes));
    l->next_page += head.n_pages;
    l->tree.n_overflow += head.n_pages;
}

static enum err adopt_page_size(struct lmdb_loader *l, struct file_window *seed, struct err_ctx *ec)
{
    struct lmdb_commit commit;
    struct slice bytes;
    enum err e = file_window_get(seed, LMDB_COMMIT_AT, sizeof(commit), &bytes, ec);
    if (e != OK) {
        return e;
    }
    memcpy(&commit, bytes.data, sizeof(commit));
    l->page_bytes = commit.free_lists.page_bytes;
    if (!lmdb_is_page_size(l->page_bytes)) {
        return err_set(ec, ERR_CORRUPT, "the new store has pages of %zu bytes", l->page_bytes);
    }
    page_init(&l->leaf, l->page_bytes, LMDB_LEAF);
    return OK;
}

static enum err copy_seed(struct lmdb_loader *l, struct file_window *seed, struct err_ctx *ec)
{
    for (; l->next_page <= l->commit.last_page; l->next_page++) {
        union page page = {.bytes = {0}};
        uint64_t offset = l->next_page * l->page_bytes;
        if (offset < seed->size) { /* the file may end before its last free pages */
            struct slice bytes;
            enum err e = file_window_get(seed, offset, l->page_bytes, &bytes, ec);
            if (e != OK) {
                return e;
            }
            memcpy(&page, bytes.data, l->page_bytes);
        }
        struct lmdb_commit commit;
        memcpy(&commit, page.bytes + LMDB_COMMIT_AT, sizeof(commit));
        if (l->next_page < LMDB_META_PAGES && commit.number >= l->commit.number) {
            l->commit = commit;
        } else if (l->next_page == l->commit.names.root) {
            l->names = page;
        }
        file_sink_add(l->sink, slice_of(&page, l->page_bytes));
    }
    return OK;
}

enum err lmdb_load_begin(const char *path, bool compresses, struct lmdb_loader **out,
                         struct err_ctx *ec)
{
    struct lmdb_loader *l = xcalloc(1, sizeof(*l));
    *out = l;
    l->compresses = compresses;
    struct file_window seed;
    enum err e = file_window_open(&seed, vfs_real(), path, ec);
    files_remove(path);
    e = e == OK ? file_sink_open(path, false, &l->sink, ec) : e;
    e = e == OK ? adopt_page_size(l, &seed, ec) : e;
    e = e == OK ? copy_seed(l, &seed, ec) : e;
    file_window_close(&seed);
    return e;
}

static void add_record(struct lmdb_loader *loader, struct slice key, struct slice kv)
{
    uint8_t checksum[RECORD_SUM_BYTES];
    record_sum_encode(checksum, key, kv);
    size_t size = kv.len + sizeof(checksum);
    bool is_big = node_bytes(key.len, size) > node_bytes_max(loader->page_bytes);
    size_t in_leaf = is_big ? sizeof(loader->next_page) : size;
    if (!page_fits(&loader->leaf, node_bytes(key.len, in_leaf))) {
        emit_leaf(loader);
    }
    struct node_head node = {(uint32_t)size, is_big ? LMDB_NODE_BIG : 0, (uint16_t)key.len};
    uint8_t *value = page_add(&loader->leaf, node, key.data, in_leaf);
    if (is_big) {
        memcpy(value, &loader->next_page, in_leaf);
        emit_overflow(loader, kv, slice_of(checksum, sizeof(checksum)));
    } else {
        memcpy(mempcpy(value, kv.data, kv.len), checksum, sizeof(checksum));
    }
    loader->tree.n_pairs++;
    loader->sum += lmdb_pair_hash(BUCKET_KEY, key, slice_of(NULL, size));
}

enum err lmdb_load_record(struct lmdb_loader *loader, struct slice key, struct slice kv)
{
    ASSERT(key.len <= RECORD_KEY_BYTES_MAX);
    struct buf *body = loader->compresses ? record_compress(key, kv, record_sum(key, kv)) : NULL;
    add_record(loader, key, body != NULL ? buf_slice(body) : kv);
    if (body != NULL) {
        /* record_count_savings expects the stored length, which includes the checksum. It reads
         * only the record's first bytes, so the slice may be longer than `body`. */
        record_count_savings(&loader->savings, 1,
                             slice_of(body->data, body->len + RECORD_SUM_BYTES));
        buf_unref(&body);
    }
    return file_sink_failed(loader->sink) ? ERR_IO : OK;
}

int64_t lmdb_load_bytes(const struct lmdb_loader *loader)
{
    return (int64_t)(loader->next_page * loader->page_bytes);
}

struct savings lmdb_load_savings(const struct lmdb_loader *loader)
{
    return loader->savings;
}

static void finish_tree(struct lmdb_loader *l)
{
    emit_leaf(l);
    size_t height = 0;
    for (; l->levels[height].n > 1; height++) {
        emit_branch(l, height, l->levels[height].n);
    }
    l->tree.root = l->levels[height].children[0].page;
    l->tree.depth = (uint16_t)(height + 1);
}

/* Finds the value of a row in the main tree. The row must exist, because LMDB has just written it
 * into the seed. */
static uint8_t *named_value(struct lmdb_loader *l, const char *name, size_t n_bytes)
{
    size_t n = lmdb_page_nodes(l->names.bytes, l->page_bytes, LMDB_LEAF);
    for (size_t i = 0;; i++) {
        ASSERT(i < n);
        struct lmdb_node node = lmdb_page_node(l->names.bytes, LMDB_LEAF, i);
        if (slice_eq(node.key, slice_str(name)) && node.value.len == n_bytes) {
            return l->names.bytes + (node.value.data - l->names.bytes);
        }
    }
}

static void enter_tree(struct lmdb_loader *l)
{
    memcpy(named_value(l, bucket_name(BUCKET_KEY), sizeof(l->tree)), &l->tree, sizeof(l->tree));
    struct lmdb_sums sums;
    uint8_t *stored = named_value(l, LMDB_SUMS_KEY, sizeof(sums));
    memcpy(&sums, stored, sizeof(sums));
    sums.of[BUCKET_KEY] = l->sum;
    lmdb_sums_seal(&sums, l->commit.number);
    memcpy(stored, &sums, sizeof(sums));
    l->commit.last_page = l->next_page - 1;
    file_sink_patch(l->sink, l->commit.names.root * l->page_bytes,
                    slice_of(&l->names, l->page_bytes));
    file_sink_patch(l->sink, l->commit.number % LMDB_META_PAGES * l->page_bytes + LMDB_COMMIT_AT,
                    slice_of(&l->commit, sizeof(l->commit)));
}

enum err lmdb_load_end(struct lmdb_loader **loader, enum err so_far, struct err_ctx *ec)
{
    struct lmdb_loader *l = *loader;
    *loader = NULL;
    if (so_far == OK && l->tree.n_pairs > 0) {
        finish_tree(l);
        enter_tree(l);
    }
    enum err e = file_sink_close(&l->sink, so_far, ec);
    free(l);
    return e;
}
