/* record.c - the record's JSON, and questions about it. */
#include "cluster/record/record.h"

#include <stdlib.h>

#include "api/kube/object/json.h"
#include "base/string_list.h"
#include "base/url.h"
#include "cluster/restore/history.h"

#define SCHEME "https://"

static const struct shape_member server_shape[] = {
    {SHAPE(struct server_entry, name, "name", SHAPE_TEXT), .always = true},
    {SHAPE(struct server_entry, url, "url", SHAPE_TEXT), .always = true},
    {SHAPE(struct server_entry, member, "member", SHAPE_TEXT)},
    {SHAPE(struct server_entry, version, "version", SHAPE_TEXT)},
    {SHAPE(struct server_entry, node_uid, "nodeUID", SHAPE_TEXT)},
    {SHAPE(struct server_entry, node_ranges, "nodeRanges", SHAPE_TEXT)},
    {SHAPE(struct server_entry, enrolled, "enrolled", SHAPE_BOOL), .always = true},
    {SHAPE(struct server_entry, runs_no_node, "runsNoNode", SHAPE_BOOL)},
    {SHAPE(struct server_entry, leaving, "leaving", SHAPE_BOOL)},
    {0},
};

const struct shape_member store_position_shape[] = {
    {SHAPE(struct store_position, history, "history", SHAPE_TEXT)},
    {SHAPE(struct store_position, term, "term", SHAPE_INT)},
    {SHAPE(struct store_position, revision, "revision", SHAPE_INT)},
    {SHAPE(struct store_position, written, "written", SHAPE_INT)},
    {SHAPE(struct store_position, digest, "digest", SHAPE_TEXT)},
    {0},
};

static const struct shape_member history_shape[] = {
    {SHAPE(struct cluster_history, epoch, "epoch", SHAPE_INT)},
    {SHAPE(struct cluster_history, id, "id", SHAPE_TEXT)},
    {SHAPE(struct cluster_history, by, "by", SHAPE_TEXT)},
    {SHAPE(struct cluster_history, time_s, "time", SHAPE_INT)},
    {SHAPE(struct cluster_history, forced, "forced", SHAPE_BOOL)},
    {SHAPE(struct cluster_history, ancestors, "ancestors", SHAPE_TEXTS)},
    {SHAPE(struct cluster_history, overruled, "overruled", SHAPE_TEXTS)},
    {SHAPE(struct cluster_history, gone, "gone", SHAPE_TEXTS)},
    {SHAPE(struct cluster_history, digest, "digest", SHAPE_TEXT)},
    {SHAPE(struct cluster_history, unwritten, "unwritten", SHAPE_BOOL)},
    {SHAPE(struct cluster_history, copy_of, "copyOf", SHAPE_TEXT)},
    {SHAPE(struct cluster_history, access_epoch, "accessEpoch", SHAPE_INT)},
    {SHAPE_LIST_OF(struct cluster_history, taken, "taken", store_position_shape)},
    {0},
};

static const struct shape_member files_shape[] = {
    {SHAPE(struct record_files, version, "version", SHAPE_INT)},
    {SHAPE(struct record_files, digest, "digest", SHAPE_TEXT)},
    {SHAPE(struct record_files, restarting, "restarting", SHAPE_TEXT)},
    {SHAPE(struct record_files, restarting_for, "restartingFor", SHAPE_INT)},
    {0},
};

const struct shape_member rotation_progress_shape[] = {
    {SHAPE(struct rotation_progress, id, "id", SHAPE_TEXT)},
    {SHAPE(struct rotation_progress, serial, "serial", SHAPE_INT)},
    {SHAPE(struct rotation_progress, phase, "phase", SHAPE_TEXT)},
    {SHAPE(struct rotation_progress, parts, "parts", SHAPE_TEXTS)},
    {SHAPE(struct rotation_progress, former_cas, "formerCAs", SHAPE_TEXTS)},
    {SHAPE(struct rotation_progress, node_step, "nodeStep", SHAPE_TEXT)},
    {SHAPE(struct rotation_progress, left_behind, "leftBehind", SHAPE_TEXTS)},
    {SHAPE(struct rotation_progress, waits_for, "waitsFor", SHAPE_TEXT)},
    {SHAPE(struct rotation_progress, reason, "reason", SHAPE_TEXT)},
    {SHAPE(struct rotation_progress, finished, "finished", SHAPE_BOOL)},
    {0},
};

static const struct shape_member bucket_shape[] = {
    {SHAPE(struct bucket_setting, url, "url", SHAPE_TEXT)},
    {SHAPE(struct bucket_setting, recipients, "recipients", SHAPE_TEXT)},
    {SHAPE(struct bucket_setting, unencrypted, "unencrypted", SHAPE_BOOL)},
    {SHAPE(struct bucket_setting, cluster, "cluster", SHAPE_TEXT)},
    {SHAPE(struct bucket_setting, serial, "serial", SHAPE_INT)},
    {SHAPE(struct bucket_setting, set_on, "setOn", SHAPE_TEXT)},
    {SHAPE(struct bucket_setting, is_binding, "binding", SHAPE_BOOL)},
    {0},
};

const struct shape_member record_shape[] = {
    {SHAPE(struct cluster_record, id, "id", SHAPE_TEXT)},
    {SHAPE(struct cluster_record, founded_s, "founded", SHAPE_INT)},
    {SHAPE(struct cluster_record, founded_minor, "foundedMinor", SHAPE_INT)},
    {SHAPE(struct cluster_record, generation, "generation", SHAPE_INT)},
    {SHAPE(struct cluster_record, epoch, "epoch", SHAPE_INT)},
    {SHAPE_OF(struct cluster_record, history, "history", history_shape)},
    {SHAPE(struct cluster_record, peer, "peer", SHAPE_TEXT)},
    {SHAPE(struct cluster_record, restored, "restored", SHAPE_BOOL)},
    {SHAPE(struct cluster_record, service_ranges, "serviceRanges", SHAPE_TEXT)},
    {SHAPE(struct cluster_record, service_ranges_changed, "serviceRangesChanged", SHAPE_BOOL)},
    {SHAPE(struct cluster_record, pod_ranges, "podRanges", SHAPE_TEXT)},
    {SHAPE(struct cluster_record, names, "names", SHAPE_TEXT), .always = true},
    {SHAPE(struct cluster_record, domain, "domain", SHAPE_TEXT)},
    {SHAPE(struct cluster_record, endpoint, "endpoint", SHAPE_TEXT)},
    {SHAPE(struct cluster_record, features, "features", SHAPE_TEXTS), .always = true},
    {SHAPE(struct cluster_record, disabled, "disabled", SHAPE_TEXTS)},
    {SHAPE(struct cluster_record, declines_log_archive, "declinesLogArchive", SHAPE_BOOL)},
    {SHAPE(struct cluster_record, loops_follow_cores, "loopsFollowCores", SHAPE_BOOL)},
    {SHAPE(struct cluster_record, backup_retention, "backupRetention", SHAPE_TEXT)},
    {SHAPE_OF(struct cluster_record, bucket, "bucket", bucket_shape)},
    {SHAPE_OF(struct cluster_record, files, "files", files_shape)},
    {SHAPE_OF(struct cluster_record, rotation, "rotation", rotation_progress_shape)},
    {SHAPE_LIST_OF(struct cluster_record, servers, "servers", server_shape)},
    {0},
};

struct cluster_record *record_decode(struct arena *a, const struct val *tree)
{
    struct cluster_record *record = xarena_calloc(a, 1, sizeof(*record));
    bool whole = shape_decode(a, record_shape, tree, record) && record->id[0] != '\0' &&
                 record->service_ranges[0] != '\0' && record->domain[0] != '\0';
    return whole ? record : NULL;
}

struct cluster_record *record_parse(struct arena *a, struct slice json)
{
    return record_decode(a, kube_json_parse(a, json, NULL));
}

struct val *record_encode(struct arena *a, const struct cluster_record *record)
{
    return shape_encode(a, record_shape, record);
}

struct cluster_record *record_copy(struct arena *a, const struct cluster_record *record)
{
    if (record == NULL) {
        return NULL;
    }
    struct cluster_record *copy = xarena_calloc(a, 1, sizeof(*copy));
    ASSERT(shape_decode(a, record_shape, val_copy(a, record_encode(a, record)), copy));
    return copy;
}

bool record_has(const struct cluster_record *record, const char *feature)
{
    if (str_in(feature, RECORD_STANDARD)) {
        return record == NULL || !str_in(feature, record->disabled);
    }
    return record != NULL && str_in(feature, record->features);
}

/* The names of `x` and `y` that are not in `without`, sorted, each once. */
static const char *const *join_names(struct arena *a, const char *const *x, const char *const *y,
                                     const char *const *without)
{
    const char **names = string_list_union(a, without, string_list_concat(a, x, y));
    names += string_list_count(without); /* the union begins with `without`, so skip those */
    qsort(names, string_list_count(names), sizeof(*names), string_list_order);
    return names;
}

const char *const *record_built_ins(struct arena *a, const struct cluster_record *record)
{
    return record == NULL ? join_names(a, RECORD_STANDARD, NULL, NULL)
                          : join_names(a, RECORD_STANDARD, record->features, record->disabled);
}

void record_switch(struct arena *a, struct cluster_record *record, const char *const *on,
                   const char *const *off)
{
    const char *const *all = join_names(a, record_built_ins(a, record), on, off);
    record->features = join_names(a, all, NULL, RECORD_STANDARD);
    record->disabled = join_names(a, RECORD_STANDARD, NULL, all);
    record->declines_log_archive |= str_in(RECORD_LOG_ARCHIVE, off);
}

bool record_is_newer(const struct cluster_record *x, const struct cluster_record *y)
{
    return x != NULL && y != NULL && str_eq(x->id, y->id) &&
           (history_compare(x, y) != 0 ? history_compare(x, y) > 0 : x->generation > y->generation);
}

static bool has_features_of(const struct cluster_record *x, const struct cluster_record *y)
{
    bool has = true;
    STRINGS_EACH (feature, y->features) {
        has = has && record_has(x, *feature);
    }
    STRINGS_EACH (feature, y->disabled) {
        has = has && !record_has(x, *feature);
    }
    return has;
}

bool record_same_settings(const struct cluster_record *x, const struct cluster_record *y)
{
    return x != NULL && y != NULL && history_compare(x, y) == 0 &&
           str_eq(x->service_ranges, y->service_ranges) && str_eq(x->pod_ranges, y->pod_ranges) &&
           str_eq(x->domain, y->domain) && str_eq(x->names, y->names) && has_features_of(x, y) &&
           has_features_of(y, x);
}

static struct server_entry *find(const struct cluster_record *record, const char *text,
                                 bool by_name)
{
    for (size_t i = 0; record != NULL && i < record->n_servers; i++) {
        const struct server_entry *server = &record->servers[i];
        if (str_eq(by_name ? server->name : server->member, text)) {
            return (struct server_entry *)(uintptr_t)server;
        }
    }
    return NULL;
}

struct server_entry *record_server(const struct cluster_record *record, const char *name)
{
    return find(record, name, true);
}

struct server_entry *record_server_of(const struct cluster_record *record, const char *member)
{
    return find(record, member, false);
}

static bool is_origin(const char *url)
{
    const char *host = str_starts(url, SCHEME) ? url + strlen(SCHEME) : "";
    return url_split_host(slice_str(host)).name.len > 0 && strpbrk(host, "/?#@ ") == NULL;
}

const char *const *urls_with(struct arena *a, const char *const *urls, const char *url)
{
    bool is_new = url != NULL && url[0] != '\0' && !str_in(url, urls);
    return string_list_with(a, urls, is_new ? url : NULL);
}

const char *const *record_urls(struct arena *a, const struct cluster_record *record,
                               const char *first)
{
    const char *const *urls = urls_with(a, NULL, first);
    for (size_t i = 0; record != NULL && i < record->n_servers; i++) {
        if (is_origin(record->servers[i].url)) {
            urls = urls_with(a, urls, record->servers[i].url);
        }
    }
    return urls;
}

struct server_entry *record_add_server(struct arena *a, struct cluster_record *record)
{
    if (record->n_servers == RECORD_SERVERS_MAX) {
        return NULL;
    }
    struct server_entry *server = &record->servers[record->n_servers++];
    *server = (struct server_entry){0};
    ASSERT(shape_decode(a, server_shape, NULL, server));
    return server;
}

void record_drop_server(struct cluster_record *record, const struct server_entry *server)
{
    record->n_servers--;
    for (size_t i = (size_t)(server - record->servers); i < record->n_servers; i++) {
        record->servers[i] = record->servers[i + 1];
    }
}
