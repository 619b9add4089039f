/* checks.h - the checks of `pintle preflight`, and the state that they share.
 *
 * What        Each check adds to the findings. command.c lists their order.
 * Callers     command.c.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_PREFLIGHT_CHECKS_H
#define TOOLS_PINTLE_PREFLIGHT_CHECKS_H

#include "recovery/migrate/growth.h"
#include "tools/pintle/preflight/findings.h"
#include "tools/pintle/server.h"

/* How far the checks have come. A check is skipped if it needs a stage that was not reached. */
enum preflight_stage { STAGE_BEGUN, STAGE_CONFIGURED, STAGE_READ, STAGE_CONVERTED, STAGE_LOADED };

struct preflight {
    enum preflight_stage stage;
    struct preflight_findings findings;
    char **environment;
    const char *snapshot; /* NULL: the source is the data directory */
    struct member_dirs copy;
    /* From STAGE_CONFIGURED on. */
    struct server server; /* holds the configuration, and is never started */
    bool member_may_run;  /* the real member may be running, and holding its ports */
    /* From STAGE_READ on. */
    struct etcd_member etcd; /* with a snapshot, only its `store` is filled */
    /* From STAGE_CONVERTED on. */
    struct store_growth growth;
    /* From STAGE_LOADED on. */
    struct hash_kv hash; /* of the converted copy */
    uint64_t memory_bytes;
};

typedef void preflight_check(struct preflight *p);

/* command.c */
/* Borrows `environment`. It ends the process if it has no file descriptor left. */
struct preflight *preflight_create(struct arena *a, char **environment);
void preflight_destroy(struct preflight **p);
/* Where temporary copies go, if `named` is the value of --scratch-dir. */
const char *preflight_scratch_parent(const char *named);
/* Create a folder there that lasts until janitor_end. */
MUST_CHECK enum err preflight_begin_scratch(const char *parent, struct file_path *out,
                                            struct err_ctx *ec);
void preflight_run_checks(struct preflight *p, const char *scratch_dir);
/* settings.c */
preflight_check preflight_flags, preflight_tls, preflight_permissions;
/* data.c */
preflight_check preflight_source, preflight_convert, preflight_load, preflight_hash;
/* listeners.c */
preflight_check preflight_listeners;
/* resources.c */
preflight_check preflight_limits, preflight_quota, preflight_disk, preflight_memory;

#endif
