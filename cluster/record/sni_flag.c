/* sni_flag.c - see sni_flag.h. */
#include "cluster/record/sni_flag.h"

#include "base/string_list.h"

static const char *const *trimmed_parts(struct arena *a, const char *text)
{
    const char **parts = str_split(a, str_trim(a, text), ',');
    for (const char **part = parts; *part != NULL; part++) {
        *part = str_trim(a, *part);
    }
    return parts;
}

const char *sni_flag_parse(struct arena *a, const char *value, struct sni_flag *out)
{
    char *rest = str_copy(a, value);
    const char *const *files = trimmed_parts(a, strsep(&rest, ":"));
    if (string_list_count(files) != 2 || str_in("", files)) {
        return str_printf(a, "%s is not CERT,KEY or CERT,KEY:NAME,...", str_quote(a, value));
    }
    const char *const *names = rest != NULL ? trimmed_parts(a, rest) : NULL;
    if (names != NULL && names[0] == NULL) {
        return str_printf(a, "%s has no name behind its colon", str_quote(a, value));
    }
    *out = (struct sni_flag){files[0], files[1], names};
    return NULL;
}
