/* files.h - file calls that moving whole directories needs, beyond base/vfs.h.
 *
 * What        Paths by value, the kind of a file by its first bytes, durable renames, removal.
 * Callers     tools/lib/migrate, tools/pintle/datadir.c, tools/pintleutl.
 * Thread      any.
 */
#ifndef TOOLS_LIB_MIGRATE_FILES_H
#define TOOLS_LIB_MIGRATE_FILES_H

#include <limits.h>
#include <sys/types.h>

#include "base/vfs.h"

/* One byte longer than the kernel accepts, so a path that was cut names no file. */
struct file_path {
    char text[PATH_MAX + 1];
};

enum file_kind { FILE_ABSENT, FILE_BBOLT, FILE_LMDB, FILE_OTHER };

/* `dir`/`name`. */
struct file_path files_join(const char *dir, const char *name);
/* Whether the name is taken, even by a symbolic link to nothing. */
bool files_exist(const char *path);
/* Whether both paths lead to one file or directory. */
bool files_same(const char *one, const char *other);
/* What the file is, by its magic number. Follows symbolic links. */
enum file_kind files_kind(const char *path);
/* The error in errno, with the text "`verb` `path`: reason". */
enum err files_fail(const char *verb, const char *path, struct err_ctx *ec);
/* Make the name `path`, or its absence, durable. */
MUST_CHECK enum err files_sync_parent(const char *path, struct err_ctx *ec);
MUST_CHECK enum err files_sync(const char *path, struct err_ctx *ec); /* a file's content */
/* Rename durably. */
MUST_CHECK enum err files_move(const char *from, const char *to, struct err_ctx *ec);
/* Remove a file or a whole directory as far as possible. Does not follow symbolic links. */
void files_remove(const char *path);

struct file_owner {
    uid_t user;
    gid_t group;
};
/* Follows symbolic links. Root, if there is no such file. */
struct file_owner files_owner(const char *path);
/* What root makes must belong to the user that runs the server: hand over a file, or a directory
 * with its content. Does nothing unless the caller is root. Does not follow symbolic links. */
MUST_CHECK enum err files_give(const char *path, struct file_owner owner, struct err_ctx *ec);

/* The sorted names in a directory. */
struct file_names {
    char **names; /* owned */
    size_t n;
};
/* An absent directory is empty. Call files_names_deinit after an error too. */
MUST_CHECK enum err files_list(const char *dir, struct file_names *out, struct err_ctx *ec);
/* ERR_EXISTS unless `dir` is absent or empty. The lost+found of a fresh volume does not count. */
MUST_CHECK enum err files_require_empty(const char *dir, struct err_ctx *ec);
/* Append a copy of `name`. */
void files_names_add(struct file_names *list, const char *name);
/* Free the names. */
void files_names_deinit(struct file_names *list);

#endif
