/* file_system.h - the kind of file system that holds a path.
 *
 * What        Tells remote file systems from local ones.
 * Callers     tools/pintle/datadir.c.
 * Thread      any.
 * Source      statfs(2).
 */
#ifndef BASE_FILE_SYSTEM_H
#define BASE_FILE_SYSTEM_H

/* A name such as "NFS" if the file system is remote or shared between hosts. FUSE counts, because
 * the kernel does not tell what is behind it. NULL: it is local, or `path` cannot be examined. */
const char *file_system_remote_kind(const char *path);

#endif
