/* heal_store.c - checks the store at the start, and handles damage. See heal.h.
 *
 * A child process checks the file. If the store is large, the parent loads it at the same time.
 * That is safe because loading writes nothing. Loading also verifies the checksum of every record,
 * so the child then skips those, and checks only the pages. If loading crashes on a damaged page,
 * the process restarts, and after a restart it always checks before it loads.
 *
 * A store with a saved index is not checked, because that would read all of it, which the saved
 * index is there to avoid. Each record is still verified when it is read, and the scrub begins
 * soon. Any sign of trouble deletes the saved index, so that the next start checks everything.
 *
 * Rebuilding needs no code here. A member without a store replays its log into an empty one, or
 * gets a snapshot from the leader if the log does not reach back to the first entry.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/files.h"
#include "engine/check.h"
#include "engine/resync.h"
#include "engine/saved_index.h"
#include "tools/pintle/heal/heal_internal.h"
#include "wal/repair.h"

/* An unreadable page counts as damage after this many restarts, which take 13 s together. */
#define READ_TRIES_MAX 7u
#define OVERLAP_BYTES_MIN (16 << 20) /* a smaller store is checked before it is loaded */

struct finding {
    enum err err;
    bool bad_sector;
    struct err_ctx ec;
};

static struct finding check_here(const struct heal *h, bool skip_record_sums)
{
    struct finding f = {0};
    char *path = xasprintf("%s/" LAYOUT_STORE, h->server->config.snap_dir);
    /* If the running member has met damage, the check must be as thorough as its read was.
     * Otherwise the store would be kept, and the next read would restart the member again. A
     * restart after a crash or a divergence has the same cause, and so decompresses too. */
    struct store_check check = {.skip_record_sums = skip_record_sums,
                                .decompresses = h->server->restart.cause == ERR_CORRUPT};
    f.err = store_check_file(path, &check, &f.ec);
    f.bad_sector = check.bad_sector;
    free(path);
    return f;
}

static void begin_check(struct heal *h, bool beside_loading)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return;
    }
    pid_t child = fork();
    if (child == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)dup2(ends[1], STDOUT_FILENO);
        /* The child must not keep the parent's listeners and locks alive. */
        closefrom(STDERR_FILENO + 1);
        struct finding f = check_here(h, beside_loading);
        _exit(write(STDOUT_FILENO, &f, sizeof(f)) != sizeof(f));
    }
    (void)close(ends[1]);
    if (child < 0) {
        (void)close(ends[0]);
        return;
    }
    h->checker = child;
    h->checker_pipe = ends[0];
}

/* Returns the child's result. If the child could not be started, or was killed, that says nothing
 * about the store, so the check is then made in this process. */
static struct finding end_check(struct heal *h)
{
    struct finding f = {0};
    bool answered = false;
    if (h->checker != 0) {
        answered = TEMP_FAILURE_RETRY(read(h->checker_pipe, &f, sizeof(f))) == sizeof(f);
        (void)close(h->checker_pipe);
        (void)waitpid(h->checker, NULL, 0);
        h->checker = 0;
    }
    return answered ? f : check_here(h, false);
}

/* Finds out whether the store is to blame when the member has failed to open although all pages are
 * sound. Its rows may still make no sense, which counts as damage. But if LMDB itself rejects a
 * file that has passed the check, the library may be at fault. That does not count as damage,
 * because every member with that library would then set its store aside. */
static struct finding try_loading(const struct heal *h)
{
    struct finding f = {0};
    struct engine_config cfg = {.quota_bytes = INT64_MAX};
    struct engine *engine = NULL;
    f.err = backend_lmdb_open(h->server->config.snap_dir, BACKEND_MAP_BYTES_DEFAULT, true,
                              &cfg.backend, &f.ec);
    if (f.err == ERR_CORRUPT) {
        f.err = err_wrap(&f.ec, ERR_UNSUPPORTED,
                         "LMDB rejects a store that has passed the check; it is left as it is");
    }
    f.err = f.err == OK ? engine_open(&cfg, &engine, &f.ec) : f.err;
    engine_close(&engine);
    return f;
}

static bool log_is_complete(const struct heal *h)
{
    return wal_reaches_first_entry(vfs_real(), h->server->config.wal_dir);
}

/* Sets a damaged store aside, and returns. If the finding may be temporary, or nothing could
 * rebuild the store, the process restarts or exits instead. */
static void set_aside(struct heal *h, struct finding *f)
{
    struct server *s = h->server;
    /* A read error may be temporary. It counts as a bad sector only if it persists over several
     * restarts. */
    if (f->bad_sector && s->restart.in_a_row < READ_TRIES_MAX) {
        server_restart(s, f->err, f->ec.text);
    }
    if ((f->err != ERR_CORRUPT && !f->bad_sector) || !s->config.self_heal) {
        server_die(s, f->err, f->ec.text);
    }
    if ((!s->origin.has_peers || s->config.force_new_cluster) && !log_is_complete(h)) {
        (void)err_wrap(&f->ec, f->err,
                       "neither a peer nor the log can rebuild the store; restore a snapshot");
        server_die(s, f->err, f->ec.text);
    }
    heal_keep_damaged(h, f->ec.text);
}

static void resume_divergence(struct heal *h)
{
    h->diverged = heal_file_exists(h, LAYOUT_DIVERGED);
    if (!h->diverged) {
        return;
    }
    if (h->digest_interval_ms == 0) {
        server_die(h->server, ERR_CORRUPT,
                   "this member's state differs from the majority's; turn healing on, or remove "
                   "the file " LAYOUT_SNAP "/" LAYOUT_DIVERGED " to serve it as it is");
    }
    heal_discard_copy(h);
    if (heal_file_exists(h, HEAL_RESYNCED)) {
        heal_keep_sound(h, LAYOUT_STORE);
        heal_file_rename(h, HEAL_RESYNCED, LAYOUT_STORE);
    }
    repair_step(h->server->repairs, REPAIR_DIGEST, "aside",
                "clients are not served until a majority has confirmed this member's state");
}

bool heal_scrubs(const struct heal *h)
{
    return h->scrub_interval_ms > 0;
}

static bool has_crashed_since(const struct heal *h, const struct stat *saved)
{
    struct stat report;
    if (stat(files_join(h->server->config.data_dir, LAYOUT_CRASHES).text, &report) != 0) {
        return false;
    }
    return report.st_size > 0 && report.st_mtime >= saved->st_mtime;
}

/* Returns whether there is a saved index that the start may rely on. A saved index is deleted if
 * scrubs are off, or if there is any sign of trouble. */
static bool keep_saved_index(struct heal *h)
{
    const struct server *s = h->server;
    struct stat saved;
    if (fstatat(h->dir, SAVED_INDEX_NAME, &saved, 0) != 0) {
        return false;
    }
    if (heal_scrubs(h) && s->restart.in_a_row == 0 && !h->diverged &&
        !has_crashed_since(h, &saved)) {
        return true;
    }
    /* If the file cannot be deleted, the engine may still load it. That is safe, because the store
     * is checked in any case. */
    (void)unlinkat(h->dir, SAVED_INDEX_NAME, 0);
    return false;
}

void heal_before_open(struct heal *h)
{
    struct server *s = h->server;
    struct stat st;
    h->flags_name_peers = s->origin.has_peers;
    s->origin.has_peers = heal_file_exists(h, HEAL_PEERS) ||
                          (h->flags_name_peers && !heal_file_exists(h, HEAL_ALONE));
    heal_report_kept(h);
    resume_divergence(h);
    bool has_saved_index = keep_saved_index(h);
    if (fstatat(h->dir, LAYOUT_STORE, &st, 0) == 0) {
        bool overlap = st.st_size >= OVERLAP_BYTES_MIN && s->config.self_heal &&
                       s->restart.in_a_row == 0 && !s->config.force_new_cluster &&
                       flag_count(&s->config.flags, OPT_BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES) == 0;
        h->is_unchecked = overlap && has_saved_index;
        if (!h->is_unchecked) {
            begin_check(h, overlap);
        }
        bool waits = !h->is_unchecked && (!overlap || h->checker == 0);
        struct finding f = waits ? end_check(h) : (struct finding){0};
        if (f.err == OK) {
            heal_resume_crash(&s->restart, s->config.log);
        } else {
            set_aside(h, &f);
        }
    }
    if (s->config.self_heal && s->origin.restarting && !heal_file_exists(h, LAYOUT_STORE)) {
        repair_step(s->repairs, REPAIR_STORE, "rebuild", "rebuilding the store from %s",
                    log_is_complete(h) ? "this member's log" : "a peer");
    }
    heal_catch_crashes(s->config.self_heal);
}

static void on_store_damage(void *arg, const char *what)
{
    heal_damage(arg, REPAIR_STORE, what);
}

void heal_after_open(struct heal *h, enum err opened)
{
    struct server *s = h->server;
    struct finding f = h->checker != 0 ? end_check(h) : (struct finding){0};
    if (h->is_unchecked &&
        (opened != OK || !engine_start(member_engine(s->member))->from_saved_index)) {
        f = check_here(h, opened == OK);
    }
    if (f.err == OK && opened == ERR_CORRUPT) {
        f = try_loading(h);
    }
    if (f.err != OK) {
        set_aside(h, &f);
        server_restart(s, f.err, "the store was set aside");
    }
    if (opened == OK && s->config.self_heal) {
        engine_on_damage(member_engine(s->member), on_store_damage, h);
        engine_set_doubted(member_engine(s->member), h->diverged);
    }
}

void heal_damage(struct heal *h, enum repair_subject subject, const char *what)
{
    engine_distrust_index(member_engine(h->server->member));
    if (heal_has_peers(h) || (subject == REPAIR_STORE && log_is_complete(h))) {
        heal_note_peers(h);
        server_restart(h->server, ERR_CORRUPT, what);
    }
    /* Nothing could repair the damage, so after a restart the member would refuse to start. It
     * keeps running instead, so that the operator can still read all undamaged data. */
    if (!atomic_exchange(&h->beyond_repair, true)) {
        repair_step(h->server->repairs, subject, "no-source",
                    "no other copy can repair this damage; save the data before a restart: %s",
                    what);
    }
}
