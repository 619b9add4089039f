/* restore_operators.c - what a restore does differently with the operator's certificates; see
 * restore.h. */
#include <inttypes.h>

#include "base/linked.h"
#include "base/string_list.h"
#include "engine/auth_password.h"
#include "recovery/migrate/survivor.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/up/certificates.h"
#include "tools/pintle/up/restore.h"

/* --- the cluster's name --- */

bool restore_choose_name(struct host *h, struct restore *r)
{
    bool brings_files = certificates_are_given(h);
    /* The settings tell the host's kind even if its record is lost. */
    bool has_files = h->saved != NULL ? certificates_were_operators(h) : brings_files;
    bool is_operators = keys_are_operators(&h->record.cas) || (!host_has_keys(h) && has_files);
    if (r->has_invitation) {
        if (h->saved != NULL && is_operators && !keys_are_operators(&r->invitation.cas)) {
            host_fail(h, "the invitation is of a cluster with Pintle's CAs, and a restore never "
                         "changes this host to those. Use a blank host.");
        }
        return false;
    }
    if (is_operators && h->saved == NULL && !brings_files) {
        host_fail(h, "this host has lost its settings. Give --invitation, or its certificates with "
                     "--cert-file and the flags beside it.");
    }
    if (is_operators) {
        const char *name =
            str_printf(h->arena, KEYS_OPERATOR_PREFIX "%016" PRIx64, survivor_random_id());
        r->has_new_cas = h->record.phase < PHASE_ADDED;
        host_use_cas(h, keys_of_operator(str_or(h->record.cas.name, name)));
    }
    return is_operators;
}

void restore_take_name(struct host *h, struct restore *r, const char *const *noted)
{
    const struct authorities named = keys_of_operator(noted[0]);
    if (r->has_new_cas && !r->is_copy && keys_are_operators(&h->cas) && noted[0] != NULL &&
        keys_check(&named, NULL) == OK) {
        h->cas = named;
        r->has_new_cas = false;
    }
}

/* --- a source without a name --- */

void restore_place_source(struct host *h, struct restore *r)
{
    struct draft *d = &r->draft;
    const struct known_member *listed = notes_members(h->arena, d->engine);
    const char *const *roles = auth_names(engine_auth(d->engine), h->arena).roles;
    r->is_stranger = notes_of(h->arena, roles, NOTE_CA)[0] == NULL && r->member_ids != NULL;
    LINKED_EACH (m, listed) {
        r->is_stranger &= !restore_knows_member(h, r, m->id);
    }
    if (d->history == NULL) {
        bool is_present =
            r->data.kind == DATA_MEMBER && host_record_find(listed, r->data.member_id) != NULL;
        d->history = is_present ? r->data.history : UNNAMED_HISTORY;
    }
}

/* --- authentication --- */

void restore_keep_switch(struct host *h, struct restore *r, bool is_on)
{
    Etcdserverpb__AuthEnableRequest enable = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    if (!is_on) {
        return;
    }
    draft_apply(h, &r->draft, (Etcdserverpb__InternalRaftRequest){.auth_enable = &enable});
    if (!auth_enabled(engine_auth(r->draft.engine))) {
        host_fail(h,
                  "the cluster has authentication on, but this backup has no user root, and would "
                  "be open to all. %s",
                  flag_yes(&h->flags, OPT_BACKUP_ACCESS)
                      ? "Leave --backup-access out."
                      : "Use a host or a source that has the later users. To accept an open "
                        "cluster, delete the line `authentication on` from the invitation.");
    }
}

static bool is_root(struct auth *auth, const char *user)
{
    return user != NULL &&
           auth_check_root(auth, &(struct auth_identity){user, auth_revision(auth)}) == OK;
}

static bool has_root_password(const struct host *h, struct auth *auth)
{
    char hash[AUTH_HASH_BYTES];
    return h->admin.password != NULL && is_root(auth, h->admin.user) &&
           auth_password_of(auth, h->admin.user, hash, &(uint64_t){0}) == OK &&
           password_verify(h->admin.password, hash);
}

void restore_check_admin(struct host *h, const struct restore *r)
{
    struct auth *auth = engine_auth(r->draft.engine);
    if (!is_root(auth, certificates_admin_user(h)) && !has_root_password(h, auth)) {
        printf("  Warning: this host's credentials are not those of a restored user with the role "
               "root, so pintlectl will need flags, and `pintle invite` will fail. Give --user, or "
               "--cert and --key, to this command, or later to `pintle up`.\n");
    }
}
