/* scheduled_backups.c - see scheduled_backups.h. */
#include "cluster/system/scheduled_backups.h"

#include "cluster/host/act/datadir.h"
#include "cluster/up/act/flags_file.h"
#include "node/kubelet/host/files.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/attachment.h"
#include "recovery/backup/label.h"
#include "recovery/migrate/layout.h"

#define FOLDER_FLAG "--snapshot-dir="

static bool holds_keys(const char *path)
{
    struct bytes keys = {0};
    bool found = attachment_read(path, &keys, NULL) == OK;
    bytes_deinit(&keys);
    return found;
}

static int newest_first(const struct val *x, const struct val *y)
{
    return strcmp(y->string, x->string);
}

const char *scheduled_folder(struct arena *a, const struct host *host, const struct val *flags)
{
    const char *folder = datadir_path(
        a, host, datadir_has(a, host, DATADIR_HOST) ? DATADIR_BACKUPS : "store/" LAYOUT_BACKUPS);
    STRINGS_EACH (word, flags_file_words(a, val_get(flags, "store-flag"))) {
        if (str_starts(*word, FOLDER_FLAG)) {
            folder = *word + strlen(FOLDER_FLAG);
        }
    }
    return files_exist(folder) ? folder : NULL;
}

const char *scheduled_newest(struct arena *a, const char *folder)
{
    const char *newest = NULL;
    uint64_t sequence = 0;
    struct val *names = host_list(a, folder);
    val_sort(names, newest_first); /* the names decide among backups without a label */
    VAL_EACH (name, names) {
        const char *path = path_join(a, folder, name->string);
        struct backup_label label = {0};
        if (!str_ends(path, ARCHIVE_SNAPSHOT)) {
            continue;
        }
        (void)backup_label_read(path, &label); /* without a label, the sequence stays 0 */
        if ((newest == NULL || label.sequence > sequence) && !label.unconfirmed &&
            holds_keys(path)) {
            newest = path;
            sequence = label.sequence;
        }
    }
    return newest;
}
