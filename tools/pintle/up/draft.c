/* draft.c - see draft.h. */
#include "tools/pintle/up/draft.h"

#include <endian.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/proto/raft_internal.pb-c.h"
#include "base/string_list.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/migrate.h"
#include "recovery/migrate/replay.h"
#include "recovery/migrate/survivor.h"
#include "recovery/offsite/janitor.h"
#include "tools/cli/text.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/ask.h"

#define ROOT "root"

void draft_begin(struct host *h, struct draft *d)
{
    struct file_path scratch;
    host_provide_directory(h, h->data_dir);
    const char *parent = h->is_dry_run ? str_or(getenv("TMPDIR"), "/var/tmp") : h->data_dir;
    host_check(h, janitor_begin_folder(parent, LAYOUT_MEMBER ".draft-", &scratch, &h->ec));
    *d = (struct draft){.scratch = str_copy(h->arena, scratch.text)};
    d->store_dir = path_join(h->arena, d->scratch, "store");
}

void draft_open(struct host *h, struct draft *d)
{
    if (d->file.path != NULL && str_starts(d->file.path, d->scratch) && d->file.is_lmdb) {
        /* The file is already a private copy in the scratch directory, to which a log was applied.
         * So the engine can open it in place. */
        char *folder = path_parent(d->file.path);
        d->store_dir = str_copy(h->arena, folder);
        free(folder);
        store_file_close(&d->file);
    } else {
        host_check(h, vfs_real()->ops->mkdir(vfs_real(), d->store_dir, &h->ec));
    }
    host_check(h, d->file.path != NULL ? replay_open(&d->file, d->store_dir, &d->engine, &h->ec)
                                       : replay_open_copy(d->store_dir, &d->engine, &h->ec));
}

void draft_apply(struct host *h, struct draft *d, Etcdserverpb__InternalRaftRequest request)
{
    struct wal_entry entry = {.index = engine_applied_index(d->engine) + 1,
                              .term = MAX(engine_applied_term(d->engine), FOUNDING_TERM),
                              .data = notes_entry_of_root(d->engine, 0, request)};
    enum err e = replay_entries(d->engine, &entry, 1, &h->ec);
    buf_unref(&entry.data);
    host_check(h, e);
}

#define APPLY(field, message)                                                                      \
    draft_apply(h, d, (Etcdserverpb__InternalRaftRequest){.field = &(message)})

void draft_open_access(struct host *h, struct draft *d, uint64_t auth_revision)
{
    Etcdserverpb__AuthDisableRequest disable = ETCDSERVERPB__AUTH_DISABLE_REQUEST__INIT;
    /* No entry can set the revision. The next change of a user or role stores this one. */
    const uint64_t row = htobe64(auth_revision);
    host_check(h, auth_restore_row(engine_auth(d->engine), BUCKET_AUTH, slice_str("authRevision"),
                                   slice_of(&row, sizeof(row))));
    APPLY(auth_disable, disable);
}

static void add_role(struct host *h, struct draft *d, const char *kind, const char *text)
{
    Etcdserverpb__AuthRoleAddRequest add = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    add.name = str_printf(h->arena, "%s%s", kind, text);
    APPLY(auth_role_add, add);
}

void draft_enable_auth(struct host *h, struct draft *d, const char *administrator)
{
    Authpb__UserAddOptions options = AUTHPB__USER_ADD_OPTIONS__INIT;
    Etcdserverpb__AuthUserAddRequest user = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
    Etcdserverpb__AuthUserGrantRoleRequest grant = ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;
    Etcdserverpb__AuthEnableRequest enable = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    options.no_password = true;
    user.options = &options;
    grant.role = ASK_TEXT(ROOT);
    add_role(h, d, "", ROOT);
    STRINGS_EACH (name, STRINGS(ROOT, administrator)) {
        user.name = grant.user = ASK_TEXT(*name);
        APPLY(auth_user_add, user);
        APPLY(auth_user_grant_role, grant);
    }
    APPLY(auth_enable, enable);
    if (!auth_enabled(engine_auth(d->engine))) {
        host_fail(h, "cannot turn authentication on in the new store");
    }
}

static void replace_notes(struct host *h, struct draft *d, const char *kind,
                          const char *const *texts)
{
    const char *const *roles = auth_names(engine_auth(d->engine), h->arena).roles;
    STRINGS_EACH (text, notes_of(h->arena, roles, kind)) {
        Etcdserverpb__AuthRoleDeleteRequest drop = ETCDSERVERPB__AUTH_ROLE_DELETE_REQUEST__INIT;
        drop.role = str_printf(h->arena, "%s%s", kind, *text);
        APPLY(auth_role_delete, drop);
    }
    STRINGS_EACH (text, texts) {
        add_role(h, d, kind, *text);
    }
}

static void edit(struct host *h, struct draft *d, const struct draft_edits *edits)
{
    if (!keys_are_operators(&h->cas)) {
        draft_enable_auth(h, d, NULL);
    }
    if (edits->is_copy) {
        replace_notes(h, d, NOTE_ANY, NULL);
    }
    if (edits->is_recovery) {
        replace_notes(h, d, str_printf(h->arena, NOTE_GAVE_UP "%s/", d->history), NULL);
    }
    STRINGS_EACH (note, edits->notes) {
        add_role(h, d, "", *note);
    }
    replace_notes(
        h, d, NOTE_CA,
        STRINGS(keys_fingerprint(h->arena, &h->cas), keys_old_fingerprint(h->arena, &h->cas)));
    replace_notes(h, d, NOTE_SETTINGS, notes_split(h->arena, h->shared[0]));
    replace_notes(h, d, NOTE_GONE, edits->gone);
    if (d->history != NULL && !edits->is_copy) {
        add_role(h, d, NOTE_RESTORED_FROM, d->history);
    }
}

void draft_finish(struct host *h, struct draft *d, const struct draft_edits *edits,
                  const struct host_record *next, int64_t revision)
{
    edit(h, d, edits);
    const struct member_peer self = {
        next->member_id, host_setting(h, OPT_NAME),
        str_split(h->arena, host_setting(h, OPT_INITIAL_ADVERTISE_PEER_URLS), ',')};
    /* An engine that was never written to reports revision 1, but its file has revision 0. The bump
     * is added to the file's revision. */
    int64_t stored = engine_revision(d->engine) > 1 ? engine_revision(d->engine) : 0;
    struct founding founding = {.cluster_id = next->cluster_id,
                                .peers = &self,
                                .n_peers = 1,
                                .member_id = self.id,
                                .bump = revision > 0 ? (uint64_t)(revision - stored) : 0};
    (void)!text_bool(host_setting(h, OPT_COMPRESS_VALUES), &founding.compresses,
                     NULL); /* host_check_settings has accepted the value */
    host_check(h, replay_close(&d->engine, OK, d->store_dir, &d->file, &h->ec));
    host_check(h, swap_begin(&h->swap, &h->ec));
    host_check(h, migrate_found(&d->file, &founding, &h->swap.next, &h->ec));
    draft_drop(d);
}

void draft_drop(struct draft *d)
{
    engine_close(&d->engine);
    store_file_close(&d->file);
    janitor_end();
}

struct host_record draft_new_record(struct host *h)
{
    struct host_record next = h->record;
    next.phase = PHASE_ADDED;
    next.cluster_id = survivor_random_id();
    next.member_id = survivor_random_id();
    next.members = host_record_member(h->arena, next.member_id, host_setting(h, OPT_NAME),
                                      host_url(h, OPT_INITIAL_ADVERTISE_PEER_URLS),
                                      host_url(h, OPT_ADVERTISE_CLIENT_URLS));
    return next;
}
