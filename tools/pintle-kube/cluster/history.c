/* history.c - see history.h. Hosts compare ages, so their clocks need not agree. */
#include "tools/pintle-kube/cluster/history.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/files.h"
#include "tools/lib/host/pki.h"
#include "tools/pintle-kube/cluster/home.h"

#define ROUNDING_S 2      /* of two ages in whole seconds */
#define ONE_ATTEMPT_S 600 /* restores that are this close are one, repeated on several hosts */

const char *history_note_service(struct arena *a, const struct program *p)
{
    const char *path = datadir_path(a, &p->host, DATADIR_SERVED);
    const char *fault = datadir_has(a, &p->host, DATADIR_SERVED)
                            ? NULL
                            : datadir_write(a, &p->host, DATADIR_SERVED, slice_str(""));
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = pki_now_s()}};
    return fault != NULL || utimensat(AT_FDCWD, path, times, 0) == 0 ? fault
                                                                     : file_fault(a, "touch", path);
}

void history_describe(struct arena *a, const struct program *p, struct val *status)
{
    struct stat served;
    val_set_int(a, status, "time", pki_now_s());
    if (stat(datadir_path(a, &p->host, DATADIR_SERVED), &served) == 0) {
        val_set_int(a, status, "idle", pki_now_s() - served.st_mtime);
    }
}

/* An earlier release keeps the mark when it restores, so the mark names its epoch. */
bool tree_is_unforced(const struct val *record)
{
    return val_int_or(record, "unforced.epoch", -1) == val_int(record, "epoch");
}

bool history_yields(const struct val *own, const struct val *statuses, const struct val *restored)
{
    const struct val *theirs = val_at(restored, "record");
    int64_t epoch = val_int(own, "epoch");
    int64_t age_s = val_int(restored, "time") - val_int(theirs, "unforced.time");
    /* Servers that meet the later restore only after a long time have writes to lose. */
    bool is_repeat = age_s < ONE_ATTEMPT_S && epoch > val_int(theirs, "unforced.parent") &&
                     val_int(theirs, "epoch") < epoch + ONE_ATTEMPT_S;
    if (!tree_is_unforced(theirs) || is_repeat) {
        return true;
    }
    VAL_EACH (status, statuses) {
        if (val_int(status, "record.epoch") == epoch &&
            (val_bool(status, "hasLeader") ||
             val_int_or(status, "idle", INT64_MAX) < age_s - ROUNDING_S)) {
            return false;
        }
    }
    return true;
}
