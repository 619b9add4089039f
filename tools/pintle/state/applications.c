/* applications.c - watches the certificates of the invited applications; see guards.h. */
#include "api/tls/pki.h"
#include "base/linked.h"
#include "base/string_list.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/issued.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"

#define WARNING_S (30 * PKI_DAY_S)
/* `pintlectl status` reads only a few faults of a member, so further applications share one. */
#define FAULTS_MAX 6u
#define FIX                                                                                        \
    "Run `sudo pintle invite --user %s --out DIRECTORY`, which keeps its rights, and give it the " \
    "new files. If it is out of use, delete its users."

/* Writes the notes of connected applications whose newest certificate is unknown or in doubt. Only
 * this member may see that connection, so it does not leave this to the leader. */
static void learn(struct round *r, const struct issued *all)
{
    struct arena *a = r->arena;
    LINKED_EACH (app, all) {
        const char *prefix = str_printf(a, "%s+", app->application);
        for (struct tls_connection *c = app->end_s == 0 || app->is_doubtful ? r->connections : NULL;
             c != NULL; c = LIST_NEXT(c, link)) {
            if (str_starts(c->name, prefix) && str_in(c->name, r->names.users) &&
                notes_is_invited(c->name) &&
                round_set_note(r, NOTE_CERTIFICATE, issued_text(a, c->name, c->end_s, 0), true) !=
                    OK) {
                return;
            }
        }
    }
}

static void check(void *state, struct round *r)
{
    (void)state;
    struct arena *a = r->arena;
    bool invites = !keys_are_operators(&r->record.cas);
    const struct issued *all = r->is_current && invites ? issued_newest(a, r->names) : NULL;
    const char *const *further = NULL;
    size_t n_faults = 0;
    if (member_status(r->member).leader != 0) {
        learn(r, all);
    }
    LINKED_EACH (app, all) {
        const char *const *labels = STRINGS("application", app->application);
        if (app->end_s == 0) {
            round_export(r, "pintle_application_certificate_unknown",
                         "1 for each invited application whose certificate has an unknown end.",
                         labels, 1);
            continue;
        }
        round_export(r, "pintle_application_certificate_expiry_timestamp_seconds",
                     "When the newest certificate of an invited application expires, or 0 once its "
                     "users are deleted.",
                     labels, (double)app->end_s);
        if (app->end_s - WARNING_S >= pki_now_s()) {
            continue;
        }
        if (++n_faults > FAULTS_MAX) {
            further = string_list_with(a, further, app->application);
            continue;
        }
        const char *title =
            str_printf(a, "The certificate of the application %s %s", app->user,
                       app->end_s < pki_now_s() ? "has expired" : "expires within 30 days");
        round_report(r, (struct round_fault){"application-certificate", title,
                                             str_printf(a, FIX, app->application), false});
    }
    if (further != NULL) {
        round_report(r, (struct round_fault){
                            "application-certificate",
                            "The certificates of further applications have less than 30 days left",
                            str_printf(a, FIX " They are: %s.", "NAME", str_join(a, further, ", ")),
                            false});
    }
}

const struct guard guard_applications = {.check = check};
