/* force_flag.c - see force_flag.h. */
#include "tools/pintle/heal/force_flag.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/files.h"
#include "base/mem.h"
#include "tools/pintle/heal/directory_owner.h"

#define MARK "FORCED"

/* Whether the cluster has a voter other than this member. That is also assumed if the member is not
 * listed as a voter, as when its store is damaged and lists nobody. Only peers could rebuild such a
 * store, so they must not be removed. If the log is lost, the member's id is unknown (`has_owner`
 * is false), and only the number of voters counts. */
static bool has_other_voters(const struct directory_owner *d, bool has_owner)
{
    size_t n_voters = 0;
    bool votes = false;
    for (size_t i = 0; i < d->n_members; i++) {
        n_voters += !d->members[i].is_learner;
        votes = votes || (d->members[i].id == d->id.member_id && !d->members[i].is_learner);
    }
    return n_voters > 1 || (has_owner && !votes);
}

void force_flag_check(struct config *c)
{
    struct file_path mark = files_join(c->snap_dir, MARK);
    if (!c->force_new_cluster || !files_exist(mark.text)) {
        return;
    }
    struct directory_owner d;
    bool has_owner = directory_owner_read(c, true, &d);
    if (has_other_voters(&d, has_owner)) {
        c->force_new_cluster = false;
        char *command = xasprintf("rm '%s'", mark.text);
        log_warn(c->log,
                 "ignoring --force-new-cluster: the last start had it too, and the cluster has "
                 "other voters; remove the flag",
                 F_STR("to-force-again", command));
        free(command);
    }
    directory_owner_deinit(&d);
}

enum err force_flag_note(struct config *c, struct err_ctx *ec)
{
    struct file_path mark = files_join(c->snap_dir, MARK);
    bool given = flag_yes(&c->flags, OPT_FORCE_NEW_CLUSTER);
    enum err e = files_find(mark.text, ec);
    if (e != OK && e != ERR_NOT_FOUND) {
        return e;
    }
    if (given == (e == OK)) {
        return OK;
    }
    if (given) {
        return vfs_write_file(vfs_real(), mark.text, slice_str(""), ec);
    }
    return unlink(mark.text) == 0 ? files_sync_parent(mark.text, ec)
                                  : files_fail("remove", mark.text, ec);
}
