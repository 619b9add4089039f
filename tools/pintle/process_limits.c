/* process_limits.c - see process_limits.h. */
#include "tools/pintle/process_limits.h"

#include <stdlib.h>
#include <sys/param.h>
#include <sys/resource.h>

#include "base/process.h"
#include "base/size.h"
#include "base/thread.h"
#include "tools/pintle/flag_table.h"
#include "wal/wal.h"

/* docs/internals/threads.md lists the threads. Those that the server can do without are not
 * counted. */
#define MEMBER_THREADS 8u /* member, log, store, warm, catch-up, peers, claim, stop deadline */
#define UPLOAD_THREADS 4u
#define LIBUV_THREADS 4u /* the default size of libuv's pool; it aborts if it cannot start them */
#define MEMBER_FILES 27u /* files that a sole member holds open, besides those of its I/O loops */
#define LOOP_FILES 5u

static unsigned count_threads(const struct config *c)
{
    const struct flag_set *f = &c->flags;
    const char *pool = getenv("UV_THREADPOOL_SIZE");
    unsigned long n_pool = pool != NULL ? strtoul(pool, NULL, 10) : LIBUV_THREADS;
    unsigned n = MEMBER_THREADS + (c->n_loops - 1) + (unsigned)MIN(MAX(n_pool, 1ul), 1024ul);
    n += c->self_heal && flag_number(f, OPT_DIGEST_INTERVAL) > 0;
    n += c->self_heal && flag_number(f, OPT_SCRUB_INTERVAL) > 0;
    n += flag_text(f, OPT_SNAPSHOT_SCHEDULE)[0] != '\0';
    return n + (flag_text(f, OPT_SNAPSHOT_URL)[0] != '\0' ? UPLOAD_THREADS : 0);
}

enum err process_limits_check_threads(const struct config *c, struct err_ctx *ec)
{
    unsigned n_needed = count_threads(c);
    unsigned n = thread_count_available(n_needed);
    if (n < n_needed) {
        return err_set(ec, ERR_LIMIT,
                       "cannot start enough threads: the server needs %u more, and may start %u",
                       n_needed, n);
    }
    return OK;
}

static rlim_t soft_limit(unsigned resource)
{
    struct rlimit limit;
    return getrlimit(resource, &limit) == 0 ? limit.rlim_cur : RLIM_INFINITY;
}

enum err process_limits_check_files(const struct config *c, struct err_ctx *ec)
{
    (void)process_connections_max(); /* called only because it raises the soft limit */
    rlim_t limit = soft_limit(RLIMIT_NOFILE);
    unsigned n_needed = MEMBER_FILES + LOOP_FILES * c->n_loops;
    if (limit < n_needed) {
        return err_set(ec, ERR_LIMIT,
                       "the limit of open files is %u, and the server needs %u before its first "
                       "connection",
                       (unsigned)limit, n_needed);
    }
    return OK;
}

enum err process_limits_check_file_size(struct err_ctx *ec)
{
    rlim_t limit = soft_limit(RLIMIT_FSIZE);
    if (limit < WAL_SEGMENT_BYTES_DEFAULT) {
        return err_set(ec, ERR_LIMIT, "the limit of a file's size is %s, and a log file takes %s",
                       SIZE_TEXT(limit), SIZE_TEXT(WAL_SEGMENT_BYTES_DEFAULT));
    }
    return OK;
}
