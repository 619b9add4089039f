/* bucket_target.c - see bucket_target.h. */
#include "cluster/record/act/bucket_target.h"

#include "base/url_escape.h"
#include "cluster/host/act/datadir.h"

static const char *with_file(struct arena *a, const struct host *host, const char *url,
                             const char *option, const char *file)
{
    if (strstr(url, str_printf(a, "%s=", option)) != NULL || !datadir_has(a, host, file)) {
        return url;
    }
    struct bytes text = {0};
    url_query_add(&text, option, datadir_path(a, host, file));
    return bucket_url_with(a, url, STRINGS(str_take_bytes(a, &text)));
}

struct bucket_setting bucket_target_of(struct arena *a, const struct host *host,
                                       const struct cluster_record *record, const char *name)
{
    const struct bucket_flags *own = &host->config.bucket;
    struct bucket_setting target = bucket_setting_in_use(name != NULL ? record : NULL, own, name);
    target.url = bucket_url_with(a, target.url, own->options);
    if (name != NULL && is_set(target.url)) {
        target.url = with_file(a, host, target.url, "credentials-file", BUCKET_CREDENTIALS);
        target.url = with_file(a, host, target.url, "ca-file", BUCKET_CA);
    }
    return target;
}
