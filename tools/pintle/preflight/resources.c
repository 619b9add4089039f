/* resources.c - whether the member has the ports, quota, disk and memory it needs; see checks.h. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/size.h"
#include "base/url.h"
#include "base/url_socket.h"
#include "raft/member/quota_size.h"
#include "raft/member/space.h"
#include "tools/pintle/own_address.h"
#include "tools/pintle/preflight/checks.h"
#include "wal/wal_internal.h"

/* The room that a member needs to take writes, with the zeros ahead of its log, and small files. */
#define WRITING_BYTES (SPACE_LOW_BYTES + WAL_FILL_AHEAD_BYTES + SPACE_MIB)
#define REPAIR_SPARE_BYTES (512 * SPACE_MIB) /* beside a second copy of the store */
#define INDEX_SHARE 4u /* queues and buffers may take three quarters of a memory limit */

/* The errno that a listener would get, or 0. */
static int listen_error(const char *url, bool is_for_clients)
{
    const char *port = NULL;
    if (!url_is_socket(url)) {
        char *host = url_host_copy(url, &port);
        int error = own_address_bind_error(host, port);
        free(host);
        return error;
    }
    char *file = url_socket_file(url);
    char *parent = path_parent(is_for_clients ? url_address(url) : file);
    int error = eaccess(parent, W_OK | X_OK) == 0 ? 0 : errno;
    free(parent);
    free(file);
    return error;
}

static void try_listeners(struct preflight *p, const struct flag_key *key, bool is_for_clients)
{
    STRINGS_EACH (url, flag(&p->server.config.flags, key)->list) {
        struct err_ctx ec = {{0}};
        int error = listen_error(*url, is_for_clients);
        if (error != 0 && !(error == EADDRINUSE && p->member_may_run)) {
            enum err e =
                err_set(&ec, ERR_IO, "--%s %s: bind: %s", key->name, *url, strerror(error));
            preflight_absorb(&p->findings, e, ec.text);
        }
    }
}

void preflight_listeners(struct preflight *p)
{
    try_listeners(p, OPT_LISTEN_PEER_URLS, false);
    try_listeners(p, OPT_LISTEN_CLIENT_URLS, true);
    try_listeners(p, OPT_LISTEN_CLIENT_HTTP_URLS, true);
    try_listeners(p, OPT_LISTEN_METRICS_URLS, false);
}

void preflight_quota(struct preflight *p)
{
    static const enum severity severities[] = {[QUOTA_FIT_AMPLE] = SEVERITY_OK,
                                               [QUOTA_FIT_TIGHT] = SEVERITY_WARNING,
                                               [QUOTA_FIT_STAYS_FULL] = SEVERITY_OBSTACLE,
                                               [QUOTA_FIT_BECOMES_FULL] = SEVERITY_OBSTACLE};
    int64_t quota = quota_of_flag(p->server.config.quota_flag);
    const char *fix = str_printf(p->findings.arena,
                                 "set --quota-backend-bytes=%" PRId64 ", or compact etcd's history",
                                 store_growth_needed_quota(&p->growth));
    preflight_add(&p->findings, severities[store_growth_fit(&p->growth, quota, 0)], fix,
                  "the store takes %s in etcd and %s in Pintle; the quota is %s",
                  SIZE_TEXT(p->growth.source_bytes), SIZE_TEXT(p->growth.converted_bytes),
                  quota == INT64_MAX ? "off" : SIZE_TEXT(quota));
}

static void check_room(struct preflight_findings *f, const char *dir, int64_t least,
                       int64_t advised)
{
    struct err_ctx ec = {{0}};
    uint64_t room = 0;
    if (vfs_real()->ops->free_bytes(vfs_real(), dir, &room, &ec) != OK) {
        preflight_add(f, SEVERITY_UNCHECKED, "check the free space with `df`", "%s", ec.text);
        return;
    }
    enum severity severity = room < (uint64_t)least     ? SEVERITY_OBSTACLE
                             : room < (uint64_t)advised ? SEVERITY_WARNING
                                                        : SEVERITY_OK;
    preflight_add(f, severity, NULL, "%s has %s free; the takeover needs %s, and %s is advisable",
                  dir, SIZE_TEXT(room), SIZE_TEXT(least), SIZE_TEXT(advised));
}

void preflight_disk(struct preflight *p)
{
    struct preflight_findings *f = &p->findings;
    /* The copy may be on the disk that is measured. */
    files_remove(p->copy.snap.text);
    files_remove(p->copy.wal.text);
    const char *store_dir = path_nearest(f->arena, p->server.config.snap_dir);
    const char *log_dir = path_nearest(f->arena, p->server.config.wal_dir);
    int64_t size = p->growth.converted_bytes + p->growth.unapplied_bytes;
    check_room(f, store_dir, size + WRITING_BYTES, 2 * size + REPAIR_SPARE_BYTES);
    struct stat store, log;
    if (stat(store_dir, &store) == 0 && stat(log_dir, &log) == 0 && store.st_dev != log.st_dev) {
        check_room(f, log_dir, p->growth.unapplied_bytes + WRITING_BYTES, REPAIR_SPARE_BYTES);
    }
    datadir_warn_if_remote(&p->server.config);
}

void preflight_memory(struct preflight *p)
{
    uint64_t limit = p->server.config.memory_bytes;
    uint64_t installed = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t usable = limit != 0 && limit < installed ? limit : installed;
    uint64_t advised = INDEX_SHARE * p->memory_bytes;
    preflight_add(&p->findings, usable < advised ? SEVERITY_WARNING : SEVERITY_OK, NULL,
                  "the loaded store takes %s, so allow at least %s; this process may use %s",
                  SIZE_TEXT(p->memory_bytes), SIZE_TEXT(advised), SIZE_TEXT(usable));
}
