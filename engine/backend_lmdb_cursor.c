/* backend_lmdb_cursor.c - cursors over LMDB that detect damage, and the sums of the buckets.
 *
 * LMDB trusts its pages. So a cursor here checks the layout of each leaf that it enters, and that
 * the keys ascend. A cursor that has walked a whole bucket also compares the pairs that it saw with
 * the bucket's stored sum (lmdb_page.h), and ends with ERR_CORRUPT instead of ERR_END if they
 * differ. Neither a start nor a snapshot can therefore accept a bucket with a changed or a missing
 * row.
 *
 * In this file, to request a page means to ask the kernel to read it in the background. A long
 * value is one that LMDB keeps outside its leaf, in overflow pages.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/prefetch.h"
#include "base/rare.h"
#include "engine/backend_lmdb_internal.h"
#include "engine/format.h"
#include "engine/lmdb_search.h"

#define MAIN_DBI 1         /* LMDB's main tree, which maps each bucket's name to its root */
#define TREE_DEPTH_MAX 32u /* the deepest tree that LMDB supports */
/* A tree of at most 1/32 of the file's pages is assumed to fit into the page cache, so all of it
 * may be requested at once. */
#define SPARSE_TREE_SHARE 32u
/* Each time a walk has entered this many leaves, it requests twice as many pages ahead. */
#define REQUEST_LEAVES 32u
#define REQUEST_BYTES (2u << 20) /* of long values that are requested at a time */

struct backend_cursor {
    MDB_cursor *cursor;
    const struct backend_read *read;
    const struct lmdb_env *env;
    enum bucket bucket;
    MDB_val key;
    MDB_val value;
    /* The result of the LMDB call that fetched `key` and `value`. The cursor is one pair ahead of
     * its caller, which gets that pair next. */
    int rc;
    const uint8_t *leaf; /* the leaf whose layout was checked last */
    struct slice previous;
    size_t n_nodes;     /* of that leaf */
    bool reads_exactly; /* request leaves and long values, instead of relying on read-ahead */
    size_t n_leaves;    /* how many leaves the cursor has entered */
    size_t n_requested; /* how many of the leaf's next nodes have had their long values requested */
    bool whole;         /* the walk began at the first pair, so `sum` can be checked at its end */
    uint64_t sum;
};

/* The page that contains `key`. A read transaction returns pointers into the mapped file, so
 * rounding the address down gives the leaf. */
static const uint8_t *leaf_of(const struct lmdb_env *env, const uint8_t *key)
{
    return key - ((size_t)(key - env->map) & (env->page_bytes - 1));
}

/* Records are appended, so the next leaf is usually the next page of the file. A wrong guess is
 * harmless, because a CPU prefetch never causes a page fault. */
static void prefetch_next_leaf(const uint8_t *leaf, size_t page_bytes)
{
    prefetch_bytes(leaf + page_bytes, page_bytes);
}

/* The main tree's entry for BUCKET_KEY, which is an unaligned struct lmdb_tree. NULL if it is
 * missing or has the wrong size. */
static const uint8_t *records_row(MDB_txn *read)
{
    MDB_val name = val_of(slice_str(bucket_name(BUCKET_KEY)));
    MDB_val row;
    bool found = mdb_get(read, MAIN_DBI, &name, &row) == MDB_SUCCESS;
    return found && row.mv_size == sizeof(struct lmdb_tree) ? row.mv_data : NULL;
}

static uint64_t page_count(const struct lmdb_env *env)
{
    MDB_envinfo info;
    (void)mdb_env_info(env->mdb, &info); /* fails only for a NULL argument */
    return info.me_last_pgno + 1;
}

struct lmdb_map lmdb_map_of(const struct lmdb_env *env)
{
    return (struct lmdb_map){env->map, page_count(env), env->page_bytes, NULL};
}

static enum err read_at(const struct lmdb_env *env, uint64_t page, size_t offset, void *out,
                        size_t n_bytes, struct err_ctx *ec)
{
    int fd = -1;
    (void)mdb_env_get_fd(env->mdb, &fd); /* fails only for a NULL argument */
    ssize_t n = pread(fd, out, n_bytes, (off_t)(page * env->page_bytes + offset));
    if (n < 0) {
        return lmdb_fail(ec, errno, "read the list of buckets");
    }
    return (size_t)n == n_bytes ? OK : err_set(ec, ERR_CORRUPT, "the list of buckets is cut off");
}

/* The offset in the file of the main tree's first key. That tree has only the names of the buckets
 * and their sums, so it is a single leaf. */
static enum err first_name_offset(const struct lmdb_env *env, uint64_t commit_number, uint64_t *out,
                                  struct err_ctx *ec)
{
    struct lmdb_commit commit;
    struct {
        struct lmdb_page_head head;
        uint16_t first_node;
    } leaf;
    enum err e =
        read_at(env, commit_number % LMDB_META_PAGES, LMDB_COMMIT_AT, &commit, sizeof(commit), ec);
    e = e == OK ? read_at(env, commit.names.root, 0, &leaf, sizeof(leaf), ec) : e;
    if (e != OK) {
        return e;
    }
    if (leaf.head.kind != LMDB_LEAF || leaf.first_node >= env->page_bytes) {
        return err_set(ec, ERR_CORRUPT, "the list of buckets is malformed");
    }
    *out = commit.names.root * env->page_bytes + leaf.first_node + sizeof(struct lmdb_node_head);
    return OK;
}

static enum err first_name(MDB_txn *read, MDB_val *out, struct err_ctx *ec)
{
    MDB_cursor *cursor = NULL;
    int rc = mdb_cursor_open(read, MAIN_DBI, &cursor);
    if (rc == MDB_SUCCESS) {
        rc = mdb_cursor_get(cursor, out, NULL, MDB_FIRST);
        mdb_cursor_close(cursor);
    }
    return rc == MDB_SUCCESS ? OK : lmdb_fail(ec, rc, "list of buckets");
}

/* Find the address at which LMDB has mapped the file, which its API does not tell. Subtracting one
 * key's offset in the file from that key's address in memory gives it. */
enum err lmdb_locate_map(struct lmdb_env *env, struct err_ctx *ec)
{
    MDB_stat stat;
    (void)mdb_env_stat(env->mdb, &stat); /* fails only for a NULL argument */
    env->page_bytes = stat.ms_psize;
    MDB_txn *read = NULL;
    int rc = mdb_txn_begin(env->mdb, NULL, MDB_RDONLY, &read);
    if (rc != MDB_SUCCESS) {
        return lmdb_fail(ec, rc, "begin read");
    }
    uint64_t offset = 0;
    MDB_val name = {0};
    enum err e = first_name_offset(env, mdb_txn_id(read), &offset, ec);
    e = e == OK ? first_name(read, &name, ec) : e;
    if (e == OK) {
        env->map = (const uint8_t *)name.mv_data - offset;
        env->resident = resident_create(env->map);
        /* Every read transaction begins by reading a meta page, before any check for cold pages, so
         * keep both in memory. If the process may not lock memory, a loop can occasionally wait for
         * the disk there. */
        (void)mlock(env->map, (size_t)LMDB_META_PAGES * env->page_bytes);
    }
    mdb_txn_abort(read);
    return e;
}

/* Whether the main tree's only page can be read without waiting for the disk. Its page number is
 * read with pread, because a commit may be rewriting the meta page in the map. A wrong number only
 * costs a page fault. */
static bool admits_names(const struct backend_read *r, struct gate *gate)
{
    const struct lmdb_env *env = r->env;
    struct lmdb_commit commit;
    return read_at(env, mdb_txn_id(r->txn) % LMDB_META_PAGES, LMDB_COMMIT_AT, &commit,
                   sizeof(commit), NULL) != OK ||
           commit.names.root >= page_count(env) ||
           gate_admits(gate, commit.names.root * env->page_bytes, env->page_bytes);
}

bool lmdb_find_records(struct backend_read *r, const struct slice *keys, size_t n, unsigned how,
                       struct slice *values)
{
    struct gate gate = gate_open(r->env->resident, (how & FIND_NO_WAIT) == 0);
    if (r->commit != mdb_txn_id(r->txn)) {
        const uint8_t *row = admits_names(r, &gate) ? records_row(r->txn) : NULL;
        if (row == NULL) {
            return !gate.refused;
        }
        r->commit = mdb_txn_id(r->txn);
        memcpy(&r->tree, row, sizeof(r->tree));
        r->map = lmdb_map_of(r->env);
    }
    struct lmdb_map map = r->map;
    map.gate = gate.waits && (how & FIND_AHEAD) != 0 ? NULL : &gate;
    ((how & FIND_NEIGHBOURS) != 0 ? lmdb_search_run : lmdb_search)(&map, &r->tree, keys, n, values);
    return !gate.refused;
}

bool lmdb_records_tree(const struct backend_read *r, struct lmdb_tree *out)
{
    const uint8_t *row = records_row(r->txn);
    if (row != NULL) {
        memcpy(out, row, sizeof(*out));
    }
    return row != NULL;
}

/* Request the pages below the branch page `number` that may hold keys from `from` on. *budget is
 * how many more pages may be requested. It also ends the recursion in a damaged tree. */
static void request_children(const struct lmdb_map *map, uint64_t number, unsigned depth,
                             struct slice from, uint64_t *budget)
{
    const uint8_t *page = map->data + number * map->page_bytes;
    size_t n = lmdb_page_nodes(page, map->page_bytes, LMDB_BRANCH);
    for (size_t i = 0; i < n && *budget != 0; i++) {
        if (i + 1 < n && slice_cmp(lmdb_page_node(page, LMDB_BRANCH, i + 1).key, from) <= 0) {
            continue;
        }
        (*budget)--;
        uint64_t child = lmdb_page_node(page, LMDB_BRANCH, i).page;
        if (child < map->n_pages &&
            gate_admits(map->gate, child * map->page_bytes, map->page_bytes) && depth > 2) {
            request_children(map, child, depth - 1, from, budget);
        }
    }
}

/* Request at most `n_max` of the tree's pages, from the key `from` on. */
static void request_tree(const struct backend_read *r, const struct lmdb_tree *tree,
                         struct slice from, uint64_t n_max)
{
    struct gate gate = gate_open(r->env->resident, true);
    const struct lmdb_map map = {r->env->map, page_count(r->env), r->env->page_bytes, &gate};
    uint64_t budget = MIN(MIN(tree->n_branches + tree->n_leaves, map.n_pages), n_max);
    if (tree->depth >= 2 && tree->depth <= TREE_DEPTH_MAX && tree->root < map.n_pages) {
        RARE("a walk asks for the pages of a sparse tree");
        request_children(&map, tree->root, tree->depth, from, &budget);
    }
}

/* Prepare a walk that reads only the keys of the records. If most of the file is long values, the
 * leaves lie between them, and the kernel's read-ahead around each leaf would read all the values
 * too. So request exactly the tree's own pages instead. */
void lmdb_expect_key_walk(struct backend_read *r)
{
    struct lmdb_tree tree;
    if (lmdb_records_tree(r, &tree) &&
        tree.n_branches + tree.n_leaves <= page_count(r->env) / SPARSE_TREE_SHARE) {
        request_tree(r, &tree, (struct slice){0}, UINT64_MAX);
    }
}

/* Prepare a walk that reads many whole records. New records fill the pages that compactions have
 * freed, so in an older file neighbouring records lie far apart, and the kernel's read-ahead would
 * mostly read the wrong pages. The cursors of this read request their own pages instead. */
void lmdb_expect_record_walk(struct backend_read *r)
{
    r->reads_exactly = true;
}

/* Request about REQUEST_BYTES of the long values in this leaf, from the key `from` on. Returns how
 * many nodes that has covered. */
static size_t request_long_values(const struct lmdb_env *env, const uint8_t *leaf, size_t n_nodes,
                                  struct slice from)
{
    struct gate gate = gate_open(env->resident, true);
    uint64_t n_pages = page_count(env);
    size_t n_passed = 0;
    for (size_t i = 0, n_requested = 0; i < n_nodes && n_requested < REQUEST_BYTES; i++) {
        struct lmdb_node node = lmdb_page_node(leaf, LMDB_LEAF, i);
        size_t n_bytes = sizeof(struct lmdb_page_head) + node.value.len;
        if (n_passed == 0 && slice_cmp(node.key, from) < 0) {
            continue;
        }
        n_passed++;
        if (node.flags == LMDB_NODE_BIG && node.page < n_pages &&
            n_bytes <= (n_pages - node.page) * env->page_bytes) {
            (void)gate_admits(&gate, node.page * env->page_bytes, n_bytes);
            n_requested += n_bytes;
        }
    }
    return n_passed;
}

/* Request the pages that the cursor will need next. It stands at `key`, in c->leaf. */
static void request_ahead(struct backend_cursor *c, struct slice key, bool is_new_leaf)
{
    struct lmdb_tree tree;
    if (is_new_leaf && c->n_leaves++ % REQUEST_LEAVES == 0 && lmdb_records_tree(c->read, &tree)) {
        request_tree(c->read, &tree, key, (uint64_t)2 * REQUEST_LEAVES);
    }
    if (is_new_leaf || c->n_requested == 0) {
        c->n_requested = request_long_values(c->env, c->leaf, c->n_nodes, key);
    }
    c->n_requested -= c->n_requested > 0;
}

static enum err stored_sums(MDB_txn *read, struct lmdb_sums *out)
{
    MDB_val key = val_of(slice_str(LMDB_SUMS_KEY));
    MDB_val value;
    enum err e = lmdb_err(mdb_get(read, MAIN_DBI, &key, &value));
    return e == OK ? lmdb_sums_decode(slice_of_val(value), mdb_txn_id(read), out) : e;
}

static enum err end_of(const struct backend_cursor *c)
{
    struct lmdb_sums sums;
    enum err e = c->whole ? stored_sums(mdb_cursor_txn(c->cursor), &sums) : ERR_NOT_FOUND;
    if (e == OK) {
        return sums.of[c->bucket] == c->sum ? ERR_END : ERR_CORRUPT;
    }
    return e == ERR_NOT_FOUND ? ERR_END : e;
}

enum err lmdb_cursor_open(struct backend_read *r, enum bucket k, struct slice from,
                          struct backend_cursor **out, struct err_ctx *ec)
{
    MDB_cursor *cursor = NULL;
    int rc = mdb_cursor_open(r->txn, r->env->dbis[k], &cursor);
    if (rc != MDB_SUCCESS) {
        return lmdb_fail(ec, rc, "open cursor");
    }
    struct backend_cursor *c = xalloc(sizeof(*c));
    *c = (struct backend_cursor){
        .cursor = cursor,
        .read = r,
        .env = r->env,
        .bucket = k,
        .reads_exactly = r->reads_exactly && k == BUCKET_KEY,
        .whole = from.len == 0,
    };
    if (c->whole) {
        c->rc = mdb_cursor_get(cursor, &c->key, &c->value, MDB_FIRST);
    } else {
        /* LMDB cannot search for a key above its maximum length, so `from` is truncated. The key
         * that is found may then be below `from`, and has to be skipped. */
        size_t len = from.len < BACKEND_KEY_BYTES_MAX ? from.len : BACKEND_KEY_BYTES_MAX;
        c->key = val_of(slice_of(from.data, len));
        c->rc = mdb_cursor_get(cursor, &c->key, &c->value, MDB_SET_RANGE);
        if (c->rc == MDB_SUCCESS && slice_cmp(slice_of_val(c->key), from) < 0) {
            RARE("a cursor starts at a key that is too long for LMDB");
            c->rc = mdb_cursor_get(cursor, &c->key, &c->value, MDB_NEXT);
        }
    }
    *out = c;
    return OK;
}

enum err lmdb_cursor_next(struct backend_cursor *c, struct slice *key, struct slice *value)
{
    if (c->rc != MDB_SUCCESS) {
        return c->rc == MDB_NOTFOUND ? end_of(c) : lmdb_err(c->rc);
    }
    struct slice found = slice_of_val(c->key);
    const uint8_t *leaf = leaf_of(c->env, found.data);
    bool is_new_leaf = leaf != c->leaf;
    if (is_new_leaf) {
        prefetch_next_leaf(leaf, c->env->page_bytes);
        c->n_nodes = lmdb_page_nodes(leaf, c->env->page_bytes, LMDB_LEAF);
    }
    if (c->n_nodes == 0 || slice_cmp(found, c->previous) <= 0) {
        return ERR_CORRUPT;
    }
    c->leaf = leaf;
    if (c->reads_exactly) {
        request_ahead(c, found, is_new_leaf);
    }
    c->previous = found;
    *key = found;
    *value = slice_of_val(c->value);
    if (c->whole) {
        c->sum += lmdb_pair_hash(c->bucket, *key, *value);
    }
    c->rc = mdb_cursor_get(c->cursor, &c->key, &c->value, MDB_NEXT);
    return OK;
}

void lmdb_cursor_close(struct backend_cursor **c)
{
    if (*c != NULL) {
        mdb_cursor_close((*c)->cursor);
        free(*c);
        *c = NULL;
    }
}

static enum err add_up(struct backend_read *r, struct lmdb_sums *out, struct err_ctx *ec)
{
    enum err e = ERR_END;
    for (unsigned k = 0; k < N_BUCKETS && e == ERR_END; k++) {
        struct backend_cursor *c = NULL;
        struct slice key;
        struct slice value;
        e = lmdb_cursor_open(r, (enum bucket)k, (struct slice){0}, &c, ec);
        while (e == OK && c != NULL) {
            e = lmdb_cursor_next(c, &key, &value);
            out->of[k] = c->sum;
        }
        lmdb_cursor_close(&c);
    }
    return e == ERR_END ? OK : e;
}

enum err lmdb_sums_load(struct lmdb_env *env, struct lmdb_sums *out, struct err_ctx *ec)
{
    struct backend_read read = {.env = env};
    int rc = mdb_txn_begin(env->mdb, NULL, MDB_RDONLY, &read.txn);
    if (rc != MDB_SUCCESS) {
        return lmdb_fail(ec, rc, "begin read");
    }
    enum err e = stored_sums(read.txn, out);
    if (e == ERR_NOT_FOUND) {
        RARE("a store without sums is added up");
        e = add_up(&read, out, ec);
    }
    mdb_txn_abort(read.txn);
    return err_wrap(ec, e, "sums of the buckets");
}

enum err lmdb_describe_commit(struct lmdb *l, struct err_ctx *ec)
{
    struct backend_read read = {.env = l->current};
    struct lmdb_tree tree;
    struct lmdb_sums sums;
    int rc = mdb_txn_begin(read.env->mdb, NULL, MDB_RDONLY, &read.txn);
    if (rc != MDB_SUCCESS) {
        return lmdb_fail(ec, rc, "begin read");
    }
    l->n_records = lmdb_records_tree(&read, &tree) ? tree.n_pairs : 0;
    l->fingerprint = stored_sums(read.txn, &sums) == OK ? sums.checksum : 0;
    MDB_val key = val_of(slice_str(ROW_SAVINGS));
    MDB_val row = {0};
    /* A store without the row `savings` has no compressed records. Any other failure of this lookup
     * is reported later, when the engine loads the store. */
    (void)mdb_get(read.txn, read.env->dbis[BUCKET_PINTLE], &key, &row);
    lmdb_set_savings(l, format_decode_savings(slice_of_val(row)));
    mdb_txn_abort(read.txn);
    return OK;
}

int lmdb_sums_commit(MDB_txn *txn, struct lmdb_sums *sums)
{
    lmdb_sums_seal(sums, mdb_txn_id(txn));
    MDB_val key = val_of(slice_str(LMDB_SUMS_KEY));
    MDB_val value = {.mv_size = sizeof(*sums), .mv_data = sums};
    int rc = mdb_put(txn, MAIN_DBI, &key, &value, 0);
    if (rc != MDB_SUCCESS) {
        mdb_txn_abort(txn);
        return rc;
    }
    return mdb_txn_commit(txn);
}
