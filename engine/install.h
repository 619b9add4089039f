/* install.h - a snapshot that came from elsewhere takes the place of all state.
 *
 * What        Two steps. Staging, slow, beside a running engine: a bbolt file or a stream of pairs is checked and copied
 *             record by record into a fresh backend, and an engine is opened on that. Installing, quick: one rename puts the new
 *             store in the place of the old one, and engine_adopt swaps what is in memory.
 * Callers     raft/member (stage, install, adopt), tests/sim (with stores in memory).
 * Thread      stage on a worker; install on the store thread with no write under way; adopt on the member loop.
 * Crash       Before the rename the old store is whole; after it the new one. The new store says in its own bucket that the log has to begin
 *             behind its index (engine_installed); the row goes with the first commit after engine_log_follows.
 */
#ifndef ENGINE_INSTALL_H
#define ENGINE_INSTALL_H

#include "engine/bolt.h"
#include "engine/engine.h"
#include "engine/history_name.h"

/* Where stores lie. LMDB: a folder (store_place_lmdb). In memory: tests. */
struct store_place {
    /* A fresh, empty backend beside the one in use; leftovers of an earlier one are removed. */
    enum err (*stage)(const struct store_place *p, struct backend **out, struct err_ctx *ec);
    /* Write to the disk what `staged` has committed, so that little is left for `finish`. May be NULL. */
    enum err (*sync)(const struct store_place *p, struct backend *staged, struct err_ctx *ec);
    /* Until then commits to a staged backend are not durable; from then on they are, and so is everything before. */
    enum err (*finish)(const struct store_place *p, struct backend *staged, struct err_ctx *ec);
    /* What `staged` has committed durably takes the place of the store in use. The old backend stays readable until it is closed. */
    enum err (*install)(const struct store_place *p, struct backend *staged, struct err_ctx *ec);
    /* Close it and, unless it was installed, remove its files. */
    void (*discard)(const struct store_place *p, struct backend **staged);
    /* Private to the implementation. */
    const char *dir;
    uint64_t map_bytes;
    bool no_sync;
    struct backend_mem_disk *disk;
};
/* Over the folder that backend_lmdb_open got. `dir` is borrowed. */
struct store_place store_place_lmdb(const char *dir, uint64_t map_bytes, bool no_sync);

struct staged; /* opaque: a store that is built and not yet in use, and an engine over it */

/* Check `src` (bolt_check, every record readable, consistent index and confState present) and build. `cfg` is the running engine's, its
 * backend is not looked at. Gauges in cfg->metrics are left alone until adopt. Errors: ERR_CORRUPT, with the reason; ERR_IO, ERR_NO_DISK. */
MUST_CHECK enum err engine_stage(const struct engine_config *cfg, const struct store_place *place, const struct bolt_source *src, struct staged **out,
                                 struct err_ctx *ec);
/* What the message says that came with a file. */
struct snapshot_origin {
    uint64_t index, term;
    struct engine_conf conf;
    struct history history;
    struct slice terms; /* its table of terms (terms.h) */
};
/* As engine_stage, for a file that may be of an older etcd: before 3.5 it names neither term nor configuration, and its index may be behind by entries that
 * changed nothing. The staged state is then of `origin` in all three. ERR_CORRUPT also when the file is ahead of it. */
MUST_CHECK enum err engine_stage_of(const struct engine_config *cfg, const struct store_place *place, const struct bolt_source *src,
                                    const struct snapshot_origin *origin, struct staged **out, struct err_ctx *ec);

/* Staging a stream of pairs (pairs.h) while it arrives: begin, write any number of times, and end. Each call may come from another
 * thread. After an error, the caller can only discard it. Errors: as of engine_stage. */
MUST_CHECK enum err staged_begin(const struct store_place *place, bool compresses, struct staged **out, struct err_ctx *ec);
/* The next bytes of the stream. The pairs that they complete are committed, but not synced. */
MUST_CHECK enum err staged_write(struct staged *s, struct slice piece, struct err_ctx *ec);
MUST_CHECK enum err staged_sync(struct staged *s, struct err_ctx *ec);
/* Open the engine, if the stream has ended with the right checksum and is of exactly `origin`. Only then may it be installed. */
MUST_CHECK enum err staged_end(struct staged *s, const struct engine_config *cfg, const struct snapshot_origin *origin, struct err_ctx *ec);

uint64_t staged_index(const struct staged *s); /* applied */
uint64_t staged_term(const struct staged *s);
void staged_discard(struct staged **s); /* also after an install that failed */

/* Put it in the place of the store in use. An error is as final as one of engine_flush: it may be known only after a restart which store is there. [store] */
MUST_CHECK enum err staged_install(struct staged *s, struct err_ctx *ec);
/* All of `e` is what was staged, from now on; *s is gone. Open stepped reads of the old state end with ERR_LEADER_CHANGED at their next step; the old backend is
 * closed when the last of them is. Leases start again as after a restart (demoted). No events.changed is made: the shell tells the watch hubs. [member] */
void engine_adopt(struct engine *e, struct staged **s);

/* The store was installed from a snapshot of (*index, *term) and the log did not follow yet: it has to begin behind that index. false: no such thing. */
bool engine_installed(const struct engine *e, uint64_t *index, uint64_t *term);
/* The log follows durably: forget the fact with the next commit. [member] */
void engine_log_follows(struct engine *e);

/* --- in memory, for simulation and tests ------------------------------------------------------------------- */

/* A simulated disk that holds one store. Backends of it are closed like others, and the store stays; it is opened again, as after a restart. Installing is one
 * moment: a crash before staged_install leaves the old store, one after it the new store, all of it. Used by one member at a time. */
struct backend_mem_disk;
struct backend_mem_disk *backend_mem_disk_create(void);
void backend_mem_disk_destroy(struct backend_mem_disk **d); /* every backend of it is closed */
/* The store, which is not open. */
struct backend *backend_mem_disk_open(struct backend_mem_disk *d);
/* A power cut; every backend of it was closed before (engine_close, staged_discard), which writes nothing. What was not committed is gone and, with
 * `undo_last`, the last commit too (but never the state that was installed). */
void backend_mem_disk_crash(struct backend_mem_disk *d, bool undo_last);
struct store_place store_place_mem(struct backend_mem_disk *d);

#endif
