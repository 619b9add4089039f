/* attachment.h - what a packed snapshot carries beside the store, such as a cluster's keys.
 *
 * What        A skippable zstd frame, which other programs ignore. Only a label may follow it.
 * Callers     backup.c; tools/pintle-kube.
 * Thread      any.
 * Format      zstd's magic number and length, the content, then the content's length and its
 *             CRC-32C. Each number has 4 bytes, little-endian.
 */
#ifndef RECOVERY_BACKUP_ATTACHMENT_H
#define RECOVERY_BACKUP_ATTACHMENT_H

#include <stdio.h>

#include "base/err.h"
#include "base/slice.h"

#define ATTACHMENT_BYTES_MAX ((size_t)512 << 10) /* over: ERR_LIMIT */

MUST_CHECK enum err attachment_write(FILE *file, struct slice content, struct err_ctx *ec);
/* The content of the attachment that ends `tail`, or the label there. false: there is none. */
bool attachment_find(struct slice tail, struct slice *content);
/* Append the content to `out`. ERR_NOT_FOUND: the file has none that is whole. */
MUST_CHECK enum err attachment_read(const char *path, struct bytes *out, struct err_ctx *ec);

#endif
