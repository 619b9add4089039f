/* tar.h - writes a tar archive into memory.
 *
 * What        Regular files of root, in the ustar format. The same calls give the same bytes.
 * Callers     cluster/runtime/act/pause.c, tools/lib/report.
 * Thread      the archive's owner.
 */
#ifndef BASE_TAR_H
#define BASE_TAR_H

#include "base/slice.h"

struct tar_file {
    const char *name; /* cut behind 99 bytes */
    uint16_t mode;
    uint32_t time_s;      /* since 1970 */
    struct slice content; /* less than 4 GiB */
};

void tar_add(struct bytes *tar, const struct tar_file *file);
void tar_finish(struct bytes *tar);

#endif
