/* bucket_setting.c - see bucket_setting.h. */
#include "cluster/record/bucket_setting.h"

#include "base/string_list.h"

const char *bucket_url_with(struct arena *a, const char *url, const char *const *options)
{
    STRINGS_EACH (option, is_set(url) ? options : NULL) {
        url = str_printf(a, "%s%c%s", url, strchr(url, '?') != NULL ? '&' : '?', *option);
    }
    return url;
}

struct bucket_flags bucket_flags_of(struct arena *a, const char *url, const char *keys,
                                    bool unencrypted)
{
    struct bucket_flags own = {
        .setting = {.url = url,
                    .recipients = str_or(keys, ""),
                    .unencrypted = unencrypted && keys != NULL && !is_set(keys)}};
    const char *mark = url != NULL ? strchr(url, '?') : NULL;
    if (mark == NULL) {
        return own;
    }
    own.setting.url = str_of_slice(a, slice_of(url, (size_t)(mark - url)));
    STRINGS_EACH (option, str_split(a, mark + 1, '&')) {
        const char *name = str_of_slice(a, slice_of(*option, strcspn(*option, "=")));
        if (str_in(name, STRINGS("credentials-file", "profile", "ca-file"))) {
            own.options = string_list_with(a, own.options, *option);
        } else {
            own.setting.url = bucket_url_with(a, own.setting.url, STRINGS(*option));
        }
    }
    return own;
}

/* `restore --copy` gives the record a new id. That ends the setting, even in a copy that was made
 * by a release which does not know it. */
struct bucket_setting bucket_setting_of(const struct cluster_record *record)
{
    return record != NULL && str_eq(str_or(record->bucket.cluster, ""), record->id)
               ? record->bucket
               : (struct bucket_setting){0};
}

bool bucket_setting_same(struct bucket_setting x, struct bucket_setting y)
{
    return !is_set(x.url) || !is_set(y.url)
               ? is_set(x.url) == is_set(y.url)
               : str_eq(x.url, y.url) && x.unencrypted == y.unencrypted &&
                     str_eq(str_or(x.recipients, ""), str_or(y.recipients, ""));
}

/* A server without the flag changes nothing, even under the name in `set_on`, because it may be
 * the replacement of that server. */
void bucket_setting_apply(struct cluster_record *record, const struct bucket_flags *own,
                          const char *name)
{
    const struct bucket_setting former = bucket_setting_of(record);
    bool is_same = bucket_setting_same(former, own->setting);
    bool shares = own->shares && own->setting.url != NULL && !(is_same && former.is_binding);
    bool updates =
        is_set(own->setting.url) && !is_same && (former.serial == 0 || str_eq(former.set_on, name));
    if (shares || updates) {
        record->bucket = own->setting;
        record->bucket.cluster = record->id;
        record->bucket.serial = former.serial + 1;
        record->bucket.set_on = name;
        record->bucket.is_binding = shares || former.is_binding;
    }
}

struct bucket_setting bucket_setting_in_use(const struct cluster_record *record,
                                            const struct bucket_flags *own, const char *name)
{
    if (record == NULL) {
        return own->setting;
    }
    struct cluster_record next = *record;
    bucket_setting_apply(&next, own, name);
    const struct bucket_setting shared = bucket_setting_of(&next);
    return is_set(own->setting.url) && !shared.is_binding ? own->setting : shared;
}

void bucket_setting_keep_later(struct cluster_record *record, const struct cluster_record *other)
{
    if (other != NULL && str_eq(other->id, record->id) &&
        bucket_setting_of(other).serial >= bucket_setting_of(record).serial) {
        record->bucket = other->bucket;
    }
}
