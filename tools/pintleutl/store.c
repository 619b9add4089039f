/* store.c - see store.h. */
#include "tools/pintleutl/store.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "base/vfs.h"
#include "raft/member/quota.h"
#include "raft/member/quota_size.h"
#include "recovery/migrate/layout.h"
#include "tools/cli/text.h"

#define STORE_FILE "store.mdb"
#define SNAP_FOLDER "/" LAYOUT_MEMBER "/snap"
#define RETRY_NS 20000000            /* of the lock */
#define GROWTH_BYTES_MIN (256 << 10) /* even an empty store is larger than its snapshot */

static bool is_file(const char *dir)
{
    struct vfs_stat st;
    struct err_ctx ignored = {{0}};
    char *path = xasprintf("%s/" STORE_FILE, dir);
    bool found = vfs_real()->ops->stat(vfs_real(), path, &st, &ignored) == OK && !st.is_dir &&
                 files_kind(path) != FILE_BBOLT;
    free(path);
    return found;
}

char *store_dir_of(const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *name = slash == NULL ? path : slash + 1;
    char *candidates[] = {
        xasprintf("%s" SNAP_FOLDER, path),
        xstrdup(path),
        strcmp(name, STORE_FILE) != 0 ? NULL
        : slash == NULL               ? xstrdup(".")
                                      : xstrndup(path, (size_t)(slash - path) + 1),
    };
    char *found = NULL;
    for (size_t i = 0; i < sizeof(candidates) / sizeof(candidates[0]); i++) {
        if (found == NULL && candidates[i] != NULL && is_file(candidates[i])) {
            found = candidates[i];
        } else {
            free(candidates[i]);
        }
    }
    return found;
}

struct file_owner store_owner(const char *dir)
{
    return files_owner(files_join(dir, STORE_FILE).text);
}

enum err store_open(struct utl *u, const char *dir, struct backend **out, struct err_ctx *ec)
{
    int64_t timeout_ns = flag_number(&u->flags, OPT_TIMEOUT);
    uint64_t start_ns = clock_now_ns(clock_real());
    for (;;) {
        enum err e = backend_lmdb_open(dir, BACKEND_MAP_BYTES_DEFAULT, false, out, ec);
        if (e != ERR_LOCKED) {
            return e;
        }
        if (timeout_ns != 0 && (int64_t)(clock_now_ns(clock_real()) - start_ns) >= timeout_ns) {
            char *path = xasprintf("%s/" STORE_FILE, dir);
            log_fatal(u->log, "failed to open database", F_STR("path", path),
                      F_STR("error", "timeout"));
            free(path);
            return e;
        }
        const struct timespec pause = {.tv_nsec = RETRY_NS};
        (void)nanosleep(&pause, NULL);
    }
}

enum err store_give_back(const char *dir, struct file_owner owner, enum err so_far,
                         struct err_ctx *ec)
{
    struct err_ctx *why = so_far == OK ? ec : NULL;
    enum err e = files_give(files_join(dir, STORE_FILE).text, owner, why);
    e = e == OK ? files_give(files_join(dir, STORE_FILE "-lock").text, owner, why) : e;
    return so_far == OK ? e : so_far;
}

int64_t store_quota(const struct utl *u)
{
    int64_t value = flag_number(&u->flags, OPT_QUOTA_BACKEND_BYTES);
    const char *text = getenv("ETCD_QUOTA_BACKEND_BYTES");
    bool is_known = flag(&u->flags, OPT_QUOTA_BACKEND_BYTES)->changed ||
                    (text != NULL && text_int(text, 0, &value, NULL) == OK);
    return is_known ? quota_of_flag(value) : 0;
}

static int64_t quota_or_default(const struct utl *u)
{
    return store_quota(u) != 0 ? store_quota(u) : QUOTA_DEFAULT_BYTES;
}

struct form_request store_form_request(const struct utl *u)
{
    bool compresses = flag_yes(&u->flags, OPT_COMPRESS_VALUES);
    const char *text = getenv("ETCD_COMPRESS_VALUES");
    bool is_given = flag(&u->flags, OPT_COMPRESS_VALUES)->changed;
    if (!is_given && text != NULL && text[0] != '\0') {
        is_given = text_bool(text, &compresses, NULL) == OK;
        if (!is_given) {
            log_warn(u->log, "ignoring ETCD_COMPRESS_VALUES, which is neither true nor false",
                     F_STR("value", text));
        }
    }
    enum record_form wanted = compresses ? FORM_COMPRESSED : FORM_PLAIN;
    return (struct form_request){
        .form = is_given ? wanted : FORM_UNCHANGED, .quota_bytes = quota_or_default(u), .log = u->log};
}

void store_advise_quota(const struct utl *u, const char *dir, int64_t source_bytes)
{
    int64_t size_bytes = store_sizes_db_size(store_sizes_at(files_join(dir, STORE_FILE).text));
    bool has_grown = size_bytes - GROWTH_BYTES_MIN > source_bytes;
    if (!quota_has_room(size_bytes, quota_or_default(u)) || (has_grown && store_quota(u) == 0)) {
        log_warn(u->log, "the restored store may need a larger quota",
                 F_INT("current-db-size-bytes", size_bytes),
                 F_INT("needed-quota-bytes", quota_needed_bytes(size_bytes)),
                 F_STR("next-step", "start each member with at least the needed "
                                    "--quota-backend-bytes, whose default is 2 GiB"));
    }
}
