/* adopted.c - keeps the note with the name of a cluster that has the operator's certificates, and
 * tells what such a cluster lacks; see guards.h. */
#include <inttypes.h>

#include "base/linked.h"
#include "base/string_list.h"
#include "recovery/migrate/migrate.h"
#include "tools/pintle/flag_table.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/tls.h"

#define STEPS " The steps are in docs/security.md#close-an-adopted-cluster."

/* A store that began as another cluster's snapshot has that cluster's note, with which its backups
 * would count as the other's. Only the leader writes, so hosts that disagree cannot take turns. */
static void note_name(struct round *r)
{
    const char *name = r->record.cas.name;
    if (r->admits == ADMIT_ALL && member_status(r->member).is_leader &&
        round_set_note(r, NOTE_CA, name, true) == OK) {
        STRINGS_EACH (other, notes_of(r->arena, r->names.roles, NOTE_CA)) {
            (void)!round_set_note(r, NOTE_CA, *other, str_eq(*other, name)); /* or the next round */
        }
    }
}

/* The operator may have chosen each of these states, so none is a fault, and no alert fires. */
static void advise(struct round *r, const char *kind, const char *title, const char *fix)
{
    round_export(r, "pintle_up_advice",
                 "1 for each thing that a member with the operator's certificates lacks.",
                 STRINGS("advice", kind, "title", title, "fix", fix), 1);
}

static bool has_plain(char *const *urls)
{
    while (*urls != NULL && url_is_secure(*urls)) {
        urls++;
    }
    return *urls != NULL;
}

static void advise_on_security(struct round *r)
{
    const struct config *c = r->config;
    if (has_plain(c->listen_client)) {
        advise(
            r, "client-tls", "Clients can connect without TLS",
            "Give each member a certificate and an https URL, and move the clients there." STEPS);
    } else if (flag_text(&c->flags, OPT_TRUSTED_CA_FILE)[0] == '\0' &&
               !flag_yes(&c->flags, OPT_CLIENT_CERT_AUTH)) {
        advise(r, "client-certificates", "Clients need no certificate",
               "Give each client one, and then give each member their CA." STEPS);
    }
    if (has_plain(c->listen_peer) || (flag_text(&c->flags, OPT_PEER_TRUSTED_CA_FILE)[0] == '\0' &&
                                      !flag_yes(&c->flags, OPT_PEER_CLIENT_CERT_AUTH))) {
        advise(r, "peer-tls", "Whoever reaches a peer port can act as a member",
               "Open those ports only to the members, or give them mutual TLS." STEPS);
    }
    if (!auth_enabled(engine_auth(r->engine))) {
        advise(r, "authentication", "Authentication is off, so each client has all rights",
               "Give each client a user, and then run `sudo pintlectl auth enable`." STEPS);
    }
}

static void check(void *state, struct round *r)
{
    (void)state;
    if (!keys_are_operators(&r->record.cas) || !r->is_current) {
        return;
    }
    note_name(r);
    advise_on_security(r);
    bool has_etcd = false;
    LINKED_EACH (m, r->record.members) {
        if (round_may_run_etcd(r, m->id)) {
            has_etcd = true;
            round_export(r, "pintle_peer_runs_etcd",
                         "1 for each member of an adopted cluster that runs etcd, or may do so.",
                         STRINGS("To", str_printf(r->arena, "%" PRIx64, m->id)), 1);
        }
    }
    if (!has_etcd && migrate_keeps_original(r->config->data_dir)) {
        advise(r, "migration",
               str_printf(r->arena, "The migration of %s is not finished", r->config->name),
               "Once you will not go back to etcd, run `sudo pintle up --adopt --finish --apply` "
               "on its host.");
    }
}

const struct guard guard_adopted = {.check = check};
