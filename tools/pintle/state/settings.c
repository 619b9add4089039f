/* settings.c - keeps the note of the shared settings, and compares this member with it; see
 * guards.h. The metrics are open to applications, so a fault names flags, and never their values. */
#include <inttypes.h>

#include "base/files.h"
#include "base/string_list.h"
#include "tools/lib/report/settings.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/state/shared.h"

struct running {
    struct arena *arena; /* owned; holds the lists */
    const char *const *settings;
};

static void end(void *state)
{
    arena_destroy(&((struct running *)state)->arena);
}

static void read_running(struct running *s, const struct round *r)
{
    struct arena *a = s->arena = xarena_create(0);
    struct settings file = {.arena = a,
                            .tables = (const struct flag *const[]){up_shared_flags, NULL}};
    const char *unread = NULL; /* the service's user may lack the permission */
    settings_read_variables(&file, file_read(a, host_record_overrides_file(a, r->dir), &unread));
    for (const struct flag *f = up_shared_flags; f->name != NULL; f++) {
        const char *text = shared_flag_text(a, f, flag_by_name(&r->config->flags, f->name));
        const char *value = str_eq(text, RETENTION_AUTO) ? shared_saved_form(f, text) : text;
        for (size_t i = 0; i < file.n; i++) {
            if (str_eq(file.items[i].name, f->name)) {
                value = shared_saved_form(f, text);
            }
        }
        s->settings = setting_with(a, s->settings, f->name, value);
    }
}

/* A failure is ignored, because the next round decides again. Without a leader, the proposal would
 * only hold the round up. */
static void set_note(struct round *r, const char *kind, const char *text, bool is_wanted)
{
    bool goes_on = member_status(r->member).leader != 0 && r->admits != ADMIT_RESCUE;
    STRINGS_EACH (part, notes_split(r->arena, text)) {
        goes_on = goes_on && round_set_note(r, kind, *part, is_wanted) == OK;
    }
}

/* A cluster of 0.7 has no note. Each member tells its settings, and the leader writes the first
 * note once all have told the same. */
static void seek_agreement(const struct running *s, struct round *r, const char *const *offers)
{
    struct arena *a = r->arena;
    const char *first = shared_after(a, NULL, s->settings);
    const char *id = str_printf(a, "%" PRIx64 "/", member_id(r->member));
    const char *own = str_printf(a, "%s%s", id, strchr(first, '/') + 1);
    set_note(r, NOTE_SETTINGS_OF, own, true);
    STRINGS_EACH (offer, offers) {
        if (str_starts(*offer, id) && !str_eq(*offer, own)) {
            set_note(r, NOTE_SETTINGS_OF, *offer, false);
        }
    }
    const char *const *flags = NULL;
    if (!shared_compare(a, s->settings, offers, r->record.members, &flags)) {
        return;
    }
    if (flags[0] != NULL) {
        round_report(
            r,
            (struct round_fault){
                .kind = "settings-disagree",
                .title = str_printf(a, "The members disagree about %s", str_join(a, flags, ", ")),
                .fix =
                    "Run `sudo pintle up --share-settings` on the host whose settings are right, "
                    "and then `sudo pintle up` on each other host in turn."});
    } else if (member_status(r->member).is_leader) {
        set_note(r, NOTE_SETTINGS, first, true);
    }
}

static void compare(const struct running *s, struct round *r, const char *const *wanted)
{
    struct arena *a = r->arena;
    const char *const *flags = shared_differences(a, s->settings, wanted);
    if (flags == NULL) {
        return;
    }
    round_report(r, (struct round_fault){
                        .kind = "settings-differ",
                        .title = str_printf(a, "%s differs from the cluster's settings in %s",
                                            r->config->name, str_join(a, flags, ", ")),
                        .fix = str_printf(
                            a,
                            "While all members are up, run `sudo pintle up` on its host. If %s "
                            "overrides these settings, first take that out and stop the member, "
                            "or add --share-settings to give them to all.",
                            host_record_overrides_file(a, r->dir))});
}

static void check(void *state, struct round *r)
{
    struct running *s = state;
    if (s->arena == NULL) {
        read_running(s, r);
    }
    if (!r->is_current || r->record.phase != PHASE_MEMBER) {
        return;
    }
    const char *const *notes = notes_joined(r->arena, r->names.roles, NOTE_SETTINGS);
    const char *const *offers = notes_joined(r->arena, r->names.roles, NOTE_SETTINGS_OF);
    const char *note = shared_choose(r->record.shared, notes);
    if (note == NULL) {
        seek_agreement(s, r, offers);
        return;
    }
    r->record.shared = string_list_with(r->arena, NULL, note);
    compare(s, r, shared_settings_of(r->arena, note));
    set_note(r, NOTE_SETTINGS, note, true);
    /* The older notes go only when the log has the newest, so no snapshot is without one. */
    if (str_in(note, notes) && member_status(r->member).is_leader) {
        STRINGS_EACH (other, notes) {
            set_note(r, NOTE_SETTINGS, *other, str_eq(*other, note));
        }
        STRINGS_EACH (offer, offers) {
            set_note(r, NOTE_SETTINGS_OF, *offer, false);
        }
    }
}

const struct guard guard_settings = {sizeof(struct running), check, end};
