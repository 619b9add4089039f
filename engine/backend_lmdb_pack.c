/* backend_lmdb_pack.c - deleting many records, and packing those that remain into fewer leaves.
 *
 * A commit writes each leaf that has lost a record, however empty it is then, and LMDB merges
 * leaves only below a quarter of a page. So if adjacent leaves all lose records, the remaining ones
 * are taken out too, and put back in order. The README has the argument and the cost.
 *
 * A run is such a sequence of leaves below one branch page. Runs are found in the pages of the last
 * commit, which the open transaction never changes. They also supply the bytes that are put back.
 */
#include "base/rare.h"
#include "engine/backend_lmdb_internal.h"

/* With larger pages, LMDB before 0.9.30 may fail to split a leaf in the middle (ITS#9806). */
#define PAGE_BYTES 4096u
#define LEAF_BYTES (PAGE_BYTES - sizeof(struct lmdb_page_head))
#define GAIN_PARTS 8u /* packing must save an eighth of a run's leaves */
#define TREE_DEPTH_MAX 32u

struct deletion {
    struct lmdb *l;
    struct lmdb_map map;
    const struct slice *keys;
    size_t n_deleted;
    /* The run has the keys from n_deleted up to n_seen. */
    size_t n_seen, n_leaves;
    struct bytes pairs; /* all that the run's leaves have: an array of struct pair */
};

struct pair {
    struct slice key, value;
    bool goes;
    bool ends_leaf; /* the next pair that remains does not fit into the same leaf */
    bool is_out;    /* it has been taken out, and must be put back */
};

struct page {
    const uint8_t *data;
    size_t n_nodes; /* 0: the page is damaged */
};

static struct page page_at(const struct lmdb_map *map, uint64_t number, unsigned kind)
{
    if (number >= map->n_pages) {
        return (struct page){0};
    }
    const uint8_t *data = map->data + number * PAGE_BYTES;
    return (struct page){data, lmdb_page_nodes(data, PAGE_BYTES, kind)};
}

static size_t bytes_in_leaf(const struct pair *p)
{
    size_t node_bytes = sizeof(struct lmdb_node_head) + p->key.len + p->value.len;
    return sizeof(uint16_t) + node_bytes + node_bytes % 2;
}

/* --- changing the transaction --- */

static enum err delete_up_to(struct deletion *d, size_t end, struct err_ctx *ec)
{
    enum err e = OK;
    for (; e == OK && d->n_deleted < end; d->n_deleted++) {
        e = lmdb_del(&d->l->base, BUCKET_KEY, d->keys[d->n_deleted], ec);
    }
    return e;
}

/* This and put_back go straight to LMDB, because a pair that moves must change neither the bucket's
 * sum nor the copy of a defragmentation. */
static enum err take_out(struct lmdb *l, struct pair *p, struct err_ctx *ec)
{
    MDB_val key = val_of(p->key);
    MDB_val found;
    int rc = mdb_get(l->txn, l->current->dbis[BUCKET_KEY], &key, &found);
    if (rc == MDB_SUCCESS && !slice_eq(slice_of(found.mv_data, found.mv_size), p->value)) {
        return OK; /* the key is damaged, and names another record, which must stay */
    }
    rc = rc == MDB_SUCCESS ? mdb_del(l->txn, l->current->dbis[BUCKET_KEY], &key, NULL) : rc;
    p->is_out = rc == MDB_SUCCESS;
    return p->is_out || rc == MDB_NOTFOUND ? OK : lmdb_failed_write(l, rc, "move a record", ec);
}

static enum err put_back(struct lmdb *l, struct pair *p, struct err_ctx *ec)
{
    MDB_val key = val_of(p->key);
    MDB_val value = val_of(p->value);
    int rc = mdb_put(l->txn, l->current->dbis[BUCKET_KEY], &key, &value, MDB_NOOVERWRITE);
    p->is_out = false;
    return rc == MDB_SUCCESS ? OK : lmdb_failed_write(l, rc, "move a record", ec);
}

static enum err pack(struct deletion *d, struct pair *pairs, size_t n, struct err_ctx *ec)
{
    RARE("a compaction packs the remaining records of some leaves");
    enum err e = OK;
    /* A quarter of a leaf stays, or LMDB would refill it from the unchanged leaf before the run. */
    for (size_t i = 0, kept_bytes = 0; e == OK && i < n; i++) {
        if (pairs[i].goes) {
            e = delete_up_to(d, d->n_deleted + 1, ec);
        } else if (kept_bytes < LEAF_BYTES / 4) {
            kept_bytes += bytes_in_leaf(&pairs[i]);
        } else {
            e = take_out(d->l, &pairs[i], ec);
        }
    }
    /* When a leaf overflows at its end, LMDB moves its last pair to the new leaf too. The pairs that
     * are to end the leaves therefore come last, and fill those gaps. */
    for (size_t i = 0; e == OK && i < n; i++) {
        e = pairs[i].is_out && !pairs[i].ends_leaf ? put_back(d->l, &pairs[i], ec) : OK;
    }
    for (size_t i = 0; e == OK && i < n; i++) {
        e = pairs[i].is_out ? put_back(d->l, &pairs[i], ec) : OK;
    }
    return e;
}

/* --- runs --- */

/* Set `ends_leaf`, and return the number of leaves that the remaining pairs need. */
static size_t plan_leaves(struct pair *pairs, size_t n)
{
    size_t n_leaves = 1;
    for (size_t i = 0, last = 0, bytes = 0; i < n; i++) {
        if (pairs[i].goes) {
            continue;
        }
        if (bytes + bytes_in_leaf(&pairs[i]) > LEAF_BYTES) {
            pairs[last].ends_leaf = true;
            n_leaves++;
            bytes = 0;
        }
        bytes += bytes_in_leaf(&pairs[i]);
        last = i;
    }
    return n_leaves;
}

static enum err end_run(struct deletion *d, struct err_ctx *ec)
{
    struct pair *pairs = (void *)d->pairs.data;
    size_t n = d->pairs.len / sizeof(*pairs);
    bool pays = plan_leaves(pairs, n) * GAIN_PARTS <= d->n_leaves * (GAIN_PARTS - 1);
    enum err e = pays ? pack(d, pairs, n, ec) : OK;
    bytes_reset(&d->pairs);
    d->n_leaves = 0;
    return e == OK ? delete_up_to(d, d->n_seen, ec) : e;
}

/* Add a leaf to the run, with the keys up to `end`. Returns false if it lacks one of them, or keeps
 * a value in overflow pages, which moving would write again. */
static bool extend_run(struct deletion *d, struct page leaf, size_t end)
{
    size_t old_len = d->pairs.len;
    size_t at = d->n_seen;
    bool can_move = true;
    for (size_t i = 0; i < leaf.n_nodes && can_move; i++) {
        struct lmdb_node node = lmdb_page_node(leaf.data, LMDB_LEAF, i);
        struct pair p = {.key = node.key, .value = node.value};
        p.goes = at < end && slice_eq(node.key, d->keys[at]);
        at += p.goes;
        can_move = p.goes || node.flags == 0;
        bytes_add(&d->pairs, &p, sizeof(p));
    }
    if (!can_move || at != end) {
        d->pairs.len = old_len;
        return false;
    }
    d->n_seen = end;
    d->n_leaves++;
    return true;
}

/* Delete the keys up to `end`, which lie below the branch page `number`, of a tree of `depth`. The
 * keys below a damaged page are deleted without packing. */
static enum err delete_below(struct deletion *d, uint64_t number, unsigned depth, size_t end,
                             struct err_ctx *ec)
{
    const struct page branch = page_at(&d->map, number, LMDB_BRANCH);
    enum err e = OK;
    for (size_t i = 0; e == OK && i < branch.n_nodes && d->n_seen < end; i++) {
        size_t child_end = i + 1 < branch.n_nodes ? d->n_seen : end;
        while (child_end < end &&
               slice_cmp(d->keys[child_end], lmdb_page_node(branch.data, LMDB_BRANCH, i + 1).key) <
                   0) {
            child_end++;
        }
        uint64_t child = lmdb_page_node(branch.data, LMDB_BRANCH, i).page;
        bool has_keys = child_end > d->n_seen;
        if (has_keys && depth > 2) {
            e = delete_below(d, child, depth - 1, child_end, ec);
        } else if (!has_keys || !extend_run(d, page_at(&d->map, child, LMDB_LEAF), child_end)) {
            d->n_seen = child_end;
            e = end_run(d, ec);
        }
    }
    d->n_seen = end;
    return e == OK ? end_run(d, ec) : e;
}

enum err lmdb_del_records(struct backend *b, const struct slice *keys, size_t n, struct err_ctx *ec)
{
    struct deletion d = {.l = lmdb_of(b), .keys = keys};
    struct lmdb_tree tree;
    struct backend_read *last_commit = NULL;
    enum err e = OK;
    if (n > 1 && d.l->current->page_bytes == PAGE_BYTES &&
        lmdb_read_begin(b, &last_commit, NULL) == OK && lmdb_records_tree(last_commit, &tree) &&
        tree.depth >= 2 && tree.depth <= TREE_DEPTH_MAX) {
        d.map = lmdb_map_of(last_commit->env);
        e = delete_below(&d, tree.root, tree.depth, n, ec);
    }
    lmdb_read_end(&last_commit);
    bytes_deinit(&d.pairs);
    return e == OK ? delete_up_to(&d, n, ec) : e;
}
