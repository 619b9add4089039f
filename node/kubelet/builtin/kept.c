/* kept.c - see kept.h. The folder's names are the whole state, so a crash needs no recovery. */
#include "node/kubelet/builtin/kept.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "api/kube/object/names.h"

#define CONDEMNED "_erasing" /* no volume's name has an underscore */
#define CLOCK_FILE "clock"
#define TIME_DIGITS 15
#define FREE_PERCENT_MIN 15 /* upstream's default threshold for images */
#define LEAD_PERCENT 5      /* of the disk, ahead of every threshold */
#define LEAD_BYTES_MAX (INT64_C(4) << 30)
#define FREE_BYTES_MIN (INT64_C(256) << 20)

/* --- decisions --- */

bool kept_disk_is_short(const struct kept_rules *rules, struct host_usage size,
                        struct host_usage available)
{
    int64_t bytes = size.bytes / 100 * MAX(FREE_PERCENT_MIN, 100 - rules->image_gc_percent);
    bytes = MAX(bytes, FREE_BYTES_MIN + 2 * rules->store_bytes);
    int64_t inodes = 0;
    for (size_t i = 0; i < rules->eviction.n; i++) {
        const struct threshold *row = &rules->eviction.rows[i];
        if (row->signal == SIGNAL_NODE_BYTES || row->signal == SIGNAL_IMAGE_BYTES) {
            bytes = MAX(bytes, threshold_value(row->limit, size.bytes));
        } else if (row->signal == SIGNAL_NODE_INODES || row->signal == SIGNAL_IMAGE_INODES) {
            inodes = MAX(inodes, threshold_value(row->limit, size.inodes));
        }
    }
    return available.bytes - MIN(size.bytes / 100 * LEAD_PERCENT, LEAD_BYTES_MAX) < bytes ||
           (size.inodes > 0 && available.inodes - size.inodes / 100 * LEAD_PERCENT < inodes);
}

const struct kept_folder *kept_choose(const struct kept_list *list, bool needs_room)
{
    /* The clock may have been a step behind when the folder came. */
    if (list->n > 0 &&
        (needs_room || list->now_ms - list->items[0].since_ms >= KEPT_MS + KEPT_STEP_MS)) {
        return &list->items[0];
    }
    const struct kept_folder *chosen = NULL;
    size_t n_most = 0;
    for (size_t i = 0; list->n > KEPT_MAX && i + n_most < list->n; i++) {
        size_t n = 0;
        for (size_t k = i; k < list->n; k++) {
            n += str_eq(list->items[k].namespace, list->items[i].namespace);
        }
        if (n > n_most) {
            n_most = n;
            chosen = &list->items[i];
        }
    }
    return chosen;
}

const struct kept_folder *kept_find(const struct kept_list *list, const char *name)
{
    for (size_t i = 0; i < list->n; i++) {
        if (str_eq(list->items[i].name, name)) {
            return &list->items[i];
        }
    }
    return NULL;
}

/* --- files --- */

/* The directory may be shared, and what another user has put there must not become a volume. */
static bool is_private(const char *path)
{
    struct stat status;
    return lstat(path, &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == geteuid() &&
           (status.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

/* Negative unless `text` is a time. */
static int64_t time_of(const char *text)
{
    bool is_time = strlen(text) == TIME_DIGITS && strspn(text, "0123456789") == TIME_DIGITS;
    return is_time ? strtoll(text, NULL, 10) : -1;
}

static const char *time_text(struct arena *a, int64_t ms)
{
    return str_printf(a, "%0*" PRId64, TIME_DIGITS, ms);
}

static const char *sync_name(struct arena *a, const char *path)
{
    struct err_ctx ec = {{0}};
    enum err e = files_sync_parent(path, &ec);
    return e == OK || e == ERR_NOT_FOUND ? NULL : str_copy(a, ec.text);
}

static const char *erase_condemned(struct arena *a, const char *path)
{
    if (!files_exist(path)) {
        return NULL;
    }
    (void)sync_name(a, path); /* a full disk may refuse, and has to get its room */
    return host_remove_tree(a, path);
}

static const char *erase(struct arena *a, const char *path)
{
    const char *condemned = str_printf(a, "%s" CONDEMNED, path);
    const char *error = erase_condemned(a, condemned);
    if (error != NULL) {
        return error;
    }
    if (rename(path, condemned) == 0 || errno == ENOENT) {
        return erase_condemned(a, condemned);
    }
    return host_remove_tree(a, path); /* a full disk may have no room for a name */
}

const char *kept_read(struct arena *a, const char *directory, struct kept_list *out)
{
    const char *folder = path_join(a, directory, KEPT_FOLDER);
    *out = (struct kept_list){0};
    if (!is_private(folder)) {
        return NULL;
    }
    struct file_names names = {0};
    struct err_ctx ec = {{0}};
    enum err e = files_list(folder, &names, &ec);
    const char *error = e == OK ? NULL : str_copy(a, ec.text);
    int64_t noted_ms = time_of(file_read_text(a, path_join(a, folder, CLOCK_FILE), &error));
    out->now_ms = MAX(noted_ms, 0);
    out->items = xarena_calloc(a, names.n + 1, sizeof(*out->items));
    for (size_t i = 0; e == OK && i < names.n; i++) {
        const char **parts = str_split(a, names.names[i], '_');
        int64_t since_ms = time_of(parts[0]);
        if (since_ms >= 0 && parts[1] != NULL && parts[2] != NULL && parts[3] == NULL) {
            out->items[out->n++] = (struct kept_folder){path_join(a, folder, names.names[i]),
                                                        parts[1], parts[2], since_ms};
            out->now_ms = MAX(out->now_ms, since_ms);
        }
    }
    files_names_deinit(&names);
    return error;
}

const char *kept_release(struct arena *a, const char *directory, const char *namespace,
                         const char *name, bool keeps)
{
    const char *path = path_join(a, directory, name);
    const char *error = host_check_removal(a, path);
    if (error != NULL) {
        return error;
    }
    struct kept_list list;
    error = kept_read(a, directory, &list);
    bool exists = file_find(a, path, &error);
    const struct kept_folder *earlier = kept_find(&list, name);
    /* An earlier folder would come back in place of the later data. */
    if (error == NULL && exists && earlier != NULL) {
        error = erase(a, earlier->path);
    }
    if (error != NULL) {
        return error;
    }
    if (exists && keeps && name_is_valid(NAME_DNS_SUBDOMAIN, namespace)) {
        const char *folder = path_join(a, directory, KEPT_FOLDER);
        const char *kept =
            str_printf(a, "%s/%s_%s_%s", folder, time_text(a, list.now_ms + 1), namespace, name);
        (void)mkdir(folder, S_IRWXU); /* it may exist */
        if (is_private(folder) && rename(path, kept) == 0) {
            return str_or(sync_name(a, kept), sync_name(a, path));
        }
    }
    return erase(a, path);
}

const char *kept_put_back(struct arena *a, const char *directory, const char *namespace,
                          const char *name)
{
    const char *path = path_join(a, directory, name);
    struct kept_list list;
    const char *error = kept_read(a, directory, &list);
    const struct kept_folder *kept = kept_find(&list, name);
    if (kept != NULL && str_eq(kept->namespace, namespace)) {
        bool is_settled = rename(kept->path, path) == 0 || errno == ENOENT; /* a sweep was first */
        error = is_settled ? sync_name(a, kept->path) : file_error(a, "put back", kept->path);
    }
    return str_or(error, sync_name(a, path));
}

static bool needs_room(const struct kept_rules *rules, const char *folder)
{
    struct statvfs disk;
    if (rules->erases_all || statvfs(folder, &disk) != 0) {
        return rules->erases_all;
    }
    return kept_disk_is_short(
        rules, (struct host_usage){(int64_t)(disk.f_blocks * disk.f_frsize), (int64_t)disk.f_files},
        (struct host_usage){(int64_t)(disk.f_bavail * disk.f_frsize), (int64_t)disk.f_favail});
}

/* A folder that resists does not hold up the others. */
const char *kept_sweep(struct arena *a, const char *directory, const struct kept_rules *rules,
                       int64_t elapsed_ms, size_t *n_left)
{
    const char *folder = path_join(a, directory, KEPT_FOLDER);
    *n_left = 0;
    if (!is_private(folder)) {
        return NULL;
    }
    const char *error = NULL;
    STRINGS_EACH (name, file_list(a, folder, &error)) {
        if (str_ends(*name, CONDEMNED)) {
            error = str_or(erase_condemned(a, path_join(a, folder, *name)), error);
        }
    }
    struct kept_list list;
    const char *unread = kept_read(a, directory, &list);
    if (unread != NULL) {
        *n_left = list.n;
        return unread;
    }
    list.now_ms += elapsed_ms;
    struct err_ctx ec = {{0}};
    if (elapsed_ms > 0 && replace_file(path_join(a, folder, CLOCK_FILE),
                                       slice_str(time_text(a, list.now_ms)), 0600, &ec) != OK) {
        error = str_copy(a, ec.text);
    }
    for (const struct kept_folder *next;
         (next = kept_choose(&list, needs_room(rules, folder))) != NULL;) {
        error = str_or(erase(a, next->path), error);
        size_t i = (size_t)(next - list.items);
        list.n--;
        memmove(&list.items[i], next + 1, (list.n - i) * sizeof(*next));
    }
    *n_left = list.n;
    return error;
}
