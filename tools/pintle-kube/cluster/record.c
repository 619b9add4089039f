/* record.c - reading, keeping and comparing records. */
#include "tools/pintle-kube/cluster/record.h"

#include "api/fetch/url.h"
#include "api/kube/object/json.h"
#include "base/files.h"
#include "base/replace.h"

struct val *tree_record_parse(struct arena *a, struct slice json)
{
    struct val *record = kube_json_parse(a, json, NULL);
    bool whole = val_str(record, "id")[0] != '\0' && val_str(record, "serviceRanges")[0] != '\0' &&
                 val_str(record, "domain")[0] != '\0';
    VAL_EACH (server, val_at(record, "servers")) {
        whole = whole && val_is(server, VAL_MAP);
    }
    return whole ? record : NULL;
}

struct val *tree_record_load(struct arena *a, const char *path)
{
    struct slice text;
    struct err_ctx ec = {{0}};
    enum err e = str_read_file(a, path, &text, &ec);
    if (e == ERR_NOT_FOUND) {
        return NULL;
    }
    options_require(e, &ec);
    struct val *record = tree_record_parse(a, text);
    if (record == NULL) {
        options_fail("%s is damaged. Remove it; on a worker, then join again.", path);
    }
    return record;
}

const char *tree_record_save(struct arena *a, const char *path, const struct val *record)
{
    struct bytes indented = {0};
    kube_json_indent(&indented, kube_json_encode(a, record, NULL), 0);
    bytes_add_str(&indented, "\n");
    const char *text = str_take_bytes(a, &indented);
    struct err_ctx ec = {{0}};
    return str_eq(file_read(a, path), text) || replace_file(path, slice_str(text), 0600, &ec) == OK
               ? NULL
               : str_copy(a, ec.text);
}

bool tree_record_has(const struct val *record, const char *feature)
{
    return val_contains(val_at(record, "features"), feature);
}

bool tree_record_is_newer(const struct val *x, const struct val *y)
{
    const char *order = val_int(x, "epoch") != val_int(y, "epoch") ? "epoch" : "generation";
    return x != NULL && str_eq(val_str(x, "id"), val_str(y, "id")) &&
           val_int(x, order) > val_int(y, order);
}

bool tree_record_same_settings(const struct val *x, const struct val *y)
{
    static const char *const settings[] = {"epoch",  "serviceRanges", "podRanges",
                                           "domain", "names",         "features"};
    bool same = true;
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        same = same && val_equivalent(val_get(x, settings[i]), val_get(y, settings[i]));
    }
    return same;
}

struct val *tree_record_server(const struct val *record, const char *name)
{
    return val_find(val_at(record, "servers"), "name", name);
}

const char *const *tree_record_urls(struct arena *a, const struct val *record, const char *first)
{
    const char **urls = xarena_calloc(a, val_count(record, "servers") + 2, sizeof(*urls));
    size_t n = first != NULL ? 1 : 0;
    urls[0] = first;
    VAL_EACH (server, val_at(record, "servers")) {
        const char *url = val_str(server, "url");
        struct fetch_url parts;
        if (fetch_url_parse(url, &parts) && parts.secure && parts.target.len == 0 &&
            !str_in(url, urls)) {
            urls[n++] = url;
        }
    }
    return urls;
}
