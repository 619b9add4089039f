/* folder.c - see folder.h. */
#include "tools/backup/folder.h"

#include <time.h>

#include "tools/backup/archive.h"

#define STAMP_SHAPE "-00000000T000000.000Z"
#define EXTRA "-extra"

struct file_path backup_stem(const struct backup_folder *folder, uint64_t wall_ms, bool extra)
{
    char stamp[sizeof(STAMP_SHAPE)] = "";
    struct tm parts;
    (void)strftime(stamp, sizeof(stamp), "%Y%m%dT%H%M%S",
                   gmtime_r(&(time_t){(time_t)(wall_ms / 1000)}, &parts));
    struct file_path stem;
    (void)snprintf(stem.text, sizeof(stem.text), "%s/%s-%s.%03uZ%s", folder->path, folder->member,
                   stamp, (unsigned)(wall_ms % 1000), extra ? EXTRA : "");
    return stem;
}

struct file_path backup_file(const char *stem, const char *suffix)
{
    struct file_path path;
    if (snprintf(path.text, sizeof(path.text), "%s%s", stem, suffix) > PATH_MAX) {
        path.text[0] = '\0';
    }
    return path;
}

/* What follows the member and the stamp; NULL for any other name. */
static const char *after_stamp(const struct backup_folder *folder, const char *name)
{
    if (strncmp(name, folder->member, strlen(folder->member)) != 0) {
        return NULL;
    }
    const char *at = name + strlen(folder->member);
    for (const char *shape = STAMP_SHAPE; *shape != '\0'; shape++, at++) {
        if (*shape == '0' ? *at < '0' || *at > '9' : *at != *shape) {
            return NULL;
        }
    }
    return at;
}

void backup_prune(const struct backup_folder *folder, const char *newest)
{
    struct file_names list = {0};
    uint64_t limit = folder->retention == 0 ? UINT64_MAX : folder->retention;
    uint64_t n_scheduled = 0;
    uint64_t n_extra = 0;
    /* A folder that cannot be listed is tried again after the next backup. */
    for (size_t i = files_list(folder->path, &list, NULL) == OK ? list.n : 0; i-- > 0;) {
        const char *suffix = after_stamp(folder, list.names[i]);
        if (suffix == NULL) {
            continue;
        }
        bool extra = strncmp(suffix, EXTRA, strlen(EXTRA)) == 0;
        suffix += extra ? strlen(EXTRA) : 0;
        bool goes = strcmp(suffix, BACKUP_PARTIAL) == 0;
        if (strcmp(suffix, ARCHIVE_SNAPSHOT) == 0) {
            goes = n_scheduled >= limit || (extra && n_extra >= limit);
            n_scheduled += !extra;
            n_extra += extra;
        }
        struct file_path path = files_join(folder->path, list.names[i]);
        struct file_path stem = path;
        stem.text[archive_stem_length(stem.text, suffix)] = '\0';
        if (goes && strcmp(stem.text, newest) != 0) {
            files_remove(backup_file(stem.text, ARCHIVE_LOG).text);
            files_remove(path.text);
        }
    }
    files_names_deinit(&list);
}

void backup_drop_unfinished(const struct backup_folder *folder)
{
    backup_prune(&(struct backup_folder){.path = folder->path, .member = folder->member}, "");
}
