/* heal_store.c - the check at start, and what follows from damage. See heal.h.
 *
 * A child process checks the file. A large store is loaded meanwhile: loading writes nothing
 * and verifies every record, so the child checks only their pages. If loading crashes, the process
 * restarts and then checks first.
 *
 * A store with a saved index is not checked, because that would read all of it. Its reads are still
 * verified, and the scrub begins soon. Any sign of trouble deletes the saved index, so that the next
 * start checks everything.
 *
 * A member without a store needs nothing special. Recovery replays the log into an empty store, or
 * has the leader send a snapshot when the log begins too late.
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
#include "tools/pintle/heal_internal.h"
#include "wal/repair.h"

#define READ_TRIES_MAX 7u            /* restarts, which take 13 s together */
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
    struct store_check check = {.skip_record_sums = skip_record_sums};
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
        closefrom(STDERR_FILENO + 1); /* listeners and locks must end with the parent */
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

/* A child that could not be started, or was killed, says nothing about the store. */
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

/* Sound pages may still hold rows that make no sense. But if LMDB cannot open a file that has passed
 * the check, the library may be at fault, and would then have every member set its store aside. */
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

/* Returns only if the store was set aside. */
static void set_aside(struct heal *h, struct finding *f)
{
    struct server *s = h->server;
    /* A page that stays unreadable over restarts is a bad sector. */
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

/* Whether the start may rely on a saved index. One that it may not use is deleted. */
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
    /* If that fails, the engine may still load the file, but only after the store's check. */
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
    /* It would not start again. While it runs, all that is undamaged can still be read. */
    if (!atomic_exchange(&h->beyond_repair, true)) {
        repair_step(h->server->repairs, subject, "no-source",
                    "no other copy can repair this damage; save the data before a restart: %s",
                    what);
    }
}
