/* restore_copy.c - what keeps `pintle restore --copy` apart from its original; see restore.h. */
#include "base/linked.h"
#include "tools/pintle/up/restore.h"

const char *restore_begin_copy(struct host *h, struct restore *r)
{
    const char *bucket = str_or(setting_in(r->invitation.settings, OPT_SNAPSHOT_URL->name), "");
    r->invitation = (struct host_record){0};
    r->has_invitation = false;
    if (h->flags.n_args == 0 && bucket[0] == '\0') {
        host_fail(h, "--copy needs a SOURCE, or an --invitation that names a bucket");
    }
    return bucket;
}

void restore_check_copy(struct host *h, const struct restore *r)
{
    bool is_blank = h->record.phase == PHASE_NONE && h->saved == NULL;
    if (r->data.kind == DATA_MEMBER || (!is_blank && h->record.phase != PHASE_PENDING)) {
        host_fail(h,
                  "this host is or was a member of a cluster, and a copy never replaces one. Use "
                  "a blank host, or a --data-dir below /home or /tmp with other ports.");
    }
    if (host_setting(h, OPT_SNAPSHOT_URL)[0] != '\0') {
        host_fail(h, "a copy must not upload to %s. Add --snapshot-url \"\", and name none in %s.",
                  host_setting(h, OPT_SNAPSHOT_URL), h->overrides_file);
    }
    bool may_share_ca = r->draft.engine != NULL && host_has_operators_tls(h);
    LINKED_EACH (m, may_share_ca ? notes_members(h->arena, r->draft.engine) : NULL) {
        if (str_eq(m->client_url, host_url(h, OPT_ADVERTISE_CLIENT_URLS))) {
            host_fail(h,
                      "the original has a member at %s, so its clients could write to the copy. "
                      "Choose another address, or another --client-port.",
                      m->client_url);
        }
    }
    if (host_has_backups(h)) {
        host_fail(h,
                  "%s has backups, which the copy's own would displace. Give it another "
                  "--snapshot-dir.",
                  host_setting(h, OPT_SNAPSHOT_DIR));
    }
}
