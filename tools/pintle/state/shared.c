/* shared.c - see shared.h. */
#include "tools/pintle/state/shared.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/linked.h"
#include "base/string_list.h"
#include "base/url_escape.h"

#define FLAG_FILE "tools/pintle/state/shared_flags.def"
#include "tools/cli/define_tables.h"

static bool is_for(const char *setting, const char *name)
{
    return str_starts(setting, name) && setting[strlen(name)] == '=';
}

const char *setting_in(const char *const *list, const char *name)
{
    const char *value = NULL;
    STRINGS_EACH (setting, list) {
        value = is_for(*setting, name) ? *setting + strlen(name) + 1 : value;
    }
    return value;
}

const char *const *setting_with(struct arena *a, const char *const *list, const char *name,
                                const char *value)
{
    const char *added = str_printf(a, "%s=%s", name, value);
    const char **copy = string_list_concat(a, list, NULL);
    for (const char **setting = copy; *setting != NULL; setting++) {
        if (is_for(*setting, name)) {
            *setting = added;
            return copy;
        }
    }
    return string_list_with(a, list, added);
}

const char *shared_saved_form(const struct flag *f, const char *value)
{
    if (value == NULL || !str_eq(f->name, OPT_AUTO_COMPACTION_RETENTION->name)) {
        return value;
    }
    if (str_eq(value, RETENTION_AUTO)) {
        return SAVED_RETENTION_DEFAULT;
    }
    return str_eq(value, SAVED_RETENTION_DEFAULT) ? SAVED_RETENTION_CHOSEN : value;
}

const char *shared_flag_text(struct arena *a, const struct flag *f, const struct flag_value *v)
{
    if (f->kind == FLAG_BOOL) {
        return v->yes ? "true" : "false";
    }
    return f->kind == FLAG_STRING ? v->text : str_printf(a, "%" PRId64, v->number);
}

/* --- notes --- */

static uint64_t number_of(const char *note)
{
    return note != NULL ? strtoull(note, NULL, 10) : 0;
}

const char *const *shared_settings_of(struct arena *a, const char *note)
{
    const char *const *list = NULL;
    const char *query = str_or(strchr(str_or(note, ""), '/'), "/") + 1;
    for (struct url_param p; url_query_next(a, &query, &p);) {
        list = setting_with(a, list, str_of_slice(a, p.key), str_of_slice(a, p.value));
    }
    return list;
}

const char *const *shared_names_of(struct arena *a, const char *note)
{
    return str_split(a, str_or(setting_in(shared_settings_of(a, note), SHARED_NAMES), ""), ',');
}

const char *shared_newest(const char *const *notes)
{
    const char *newest = NULL;
    STRINGS_EACH (note, notes) {
        if (number_of(*note) > number_of(newest) ||
            (newest != NULL && number_of(*note) == number_of(newest) &&
             strcmp(*note, newest) > 0)) {
            newest = *note;
        }
    }
    return newest;
}

const char *shared_choose(const char *const *own, const char *const *clusters)
{
    const char *recorded = shared_newest(own);
    const char *noted = shared_newest(clusters);
    return number_of(recorded) > number_of(noted) ? recorded : noted;
}

const char *shared_after(struct arena *a, const char *note, const char *const *settings)
{
    const char *const *all = string_list_concat(a, shared_settings_of(a, note), settings);
    const char *const *written = NULL;
    struct bytes text = {0};
    STRINGS_EACH (setting, all) {
        const char *name = str_of_slice(a, slice_of(*setting, strcspn(*setting, "=")));
        if (!str_in(name, written)) {
            url_query_add(&text, name, setting_in(all, name));
            written = string_list_with(a, written, name);
        }
    }
    const char *query = str_printf(a, "/%s", str_take_bytes(a, &text));
    return note != NULL && str_ends(note, query)
               ? note
               : str_printf(a, "%" PRIu64 "%s", number_of(note) + 1, query);
}

/* --- decisions --- */

const char *const *shared_differences(struct arena *a, const char *const *x, const char *const *y)
{
    const char *const *flags = NULL;
    for (const struct flag *f = up_shared_flags; f->name != NULL; f++) {
        const char *value = setting_in(x, f->name);
        if (value != NULL && !str_eq(value, str_or(setting_in(y, f->name), value))) {
            flags = string_list_with(a, flags, str_printf(a, "--%s", f->name));
        }
    }
    return flags;
}

bool shared_compare(struct arena *a, const char *const *own, const char *const *offers,
                    const struct known_member *members, const char *const **differences)
{
    const char **found = string_list_concat(a, NULL, NULL);
    LINKED_EACH (m, members) {
        bool is_known = m->name[0] == '\0';
        STRINGS_EACH (offer, offers) {
            if (strtoull(*offer, NULL, 16) == m->id) {
                is_known = true;
                found = string_list_union(
                    a, found, shared_differences(a, own, shared_settings_of(a, *offer)));
            }
        }
        if (!is_known) {
            return false;
        }
    }
    qsort(found, string_list_count(found), sizeof(*found), string_list_order);
    *differences = found;
    return true;
}

bool shared_quota_is_refused(int64_t quota_bytes, int64_t usual_bytes, int64_t size_bytes)
{
    return size_bytes >= quota_bytes && quota_bytes < usual_bytes;
}
