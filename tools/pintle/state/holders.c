/* holders.c - see holders.h. */
#include "tools/pintle/state/holders.h"

#include "base/string_list.h"
#include "base/url_escape.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"

const char *holders_text(struct arena *a, struct holder holder)
{
    struct bytes text = {0};
    bytes_printf(&text, "%s/%s/", holder.ca, holder.id);
    url_escape(&text, slice_str(str_printf(a, "%.64s", holder.name)), URL_QUERY);
    bytes_add_str(&text, "/");
    url_escape(&text, slice_str(holder.url), URL_QUERY);
    return str_take_bytes(a, &text);
}

struct holder *holders_of(struct arena *a, const char *const *roles)
{
    struct holder *all = NULL;
    STRINGS_EACH (text, notes_of(a, roles, NOTE_HOLDER)) {
        const char **parts = str_split(a, *text, '/');
        struct slice name;
        struct slice url;
        if (string_list_count(parts) == 4 &&
            url_unescape(a, slice_str(parts[2]), URL_QUERY, &name) &&
            url_unescape(a, slice_str(parts[3]), URL_QUERY, &url)) {
            struct holder *one = xarena_alloc(a, sizeof(*one));
            *one = (struct holder){parts[0], parts[1], str_of_slice(a, name), str_of_slice(a, url),
                                   all};
            all = one;
        }
    }
    return all;
}

bool holders_is_at_large(struct arena *a, const struct holder *holder, const char *const *roles,
                         const struct host_record *record)
{
    const struct authorities *cas = &record->cas;
    return !str_in(str_printf(a, NOTE_ERASED "%s", holder->id), roles) &&
           str_in(holder->ca, STRINGS(keys_newest(a, cas, notes_of(a, roles, NOTE_CA)),
                                      keys_fingerprint(a, cas), keys_old_fingerprint(a, cas)));
}
