/* install.c - see install.h. */
#include "cluster/system/install.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/files.h"
#include "base/hash.h"
#include "base/linked.h"
#include "base/string_list.h"
#include "base/version.h"
#include "cluster/host/act/service.h"
#include "cluster/runtime/act/runtime.h"
#include "cluster/system/bundle.h"
#include "node/kubelet/host/files.h"

#define PACKAGE_PROGRAM "/usr/bin/pintle-kube"
#define STAGED "new"
#define FORMER "former"
#define DEPTH_MAX 8 /* of the archive's folders; deeper ones are left out */
#define UNREADABLE "unreadable"

static const struct {
    const char *name, *text;
} units[] = {
#include "cluster/system/units.inc"
};

static const char *checksum_of(struct arena *a, const void *data, size_t size)
{
    return str_printf(a, "%016" PRIx64, hash64(data, size));
}

static const char *link_target(struct arena *a, const char *path)
{
    char *target = xarena_calloc(a, PATH_MAX, 1);
    return readlink(path, target, PATH_MAX - 1) > 0 ? target : NULL;
}

/* Returns NULL if there is no such file. For a symbolic link it is the checksum of the link's
 * text. */
static const char *checksum_at(struct arena *a, const char *path, struct stat *st)
{
    if (lstat(path, st) != 0) {
        return errno == ENOENT || errno == ENOTDIR ? NULL : UNREADABLE;
    }
    const char *target = S_ISLNK(st->st_mode) ? link_target(a, path) : NULL;
    if (target != NULL) {
        return str_printf(a, "link-%s", checksum_of(a, target, strlen(target)));
    }
    size_t size = (size_t)st->st_size;
    if (!S_ISREG(st->st_mode) || size == 0) {
        return S_ISREG(st->st_mode) ? checksum_of(a, "", 0) : UNREADABLE;
    }
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    void *data = fd >= 0 ? mmap(NULL, size, PROT_READ, MAP_PRIVATE, fd, 0) : MAP_FAILED;
    file_close(fd);
    if (data == MAP_FAILED) {
        return UNREADABLE;
    }
    const char *checksum = checksum_of(a, data, size);
    (void)munmap(data, size);
    return checksum;
}

/* The mode of an installed file. Only the source's executable bit is used, because its other bits
 * depend on the umask of whoever unpacked the archive. */
static mode_t mode_for(const char *source)
{
    struct stat st;
    return source != NULL && stat(source, &st) == 0 && (st.st_mode & S_IXUSR) != 0 ? 0755 : 0644;
}

struct survey {
    struct arena *arena;
    const char *error;  /* of a file or folder that cannot be read */
    const char *prefix; /* of the archive */
    const char *list;
    struct install_file *files, **tail;
};

static void add(struct survey *s, struct install_file file)
{
    struct stat st;
    LINKED_EACH (known, s->files) {
        if (str_eq(known->path, file.path)) {
            return;
        }
    }
    file.present = checksum_at(s->arena, file.path, &st);
    file.is_loose = file.present != NULL && S_ISREG(st.st_mode) &&
                    (st.st_uid != 0 || (st.st_mode & ALLPERMS) != mode_for(file.source));
    *s->tail = arena_dup(s->arena, &file, sizeof(file));
    s->tail = &(*s->tail)->next;
}

/* Adds the archive's files at or below `name`. In share/, only those with "pintle-kube" in their
 * path count, because the archive may have been unpacked into a prefix that other programs use
 * too. */
static void add_tree(struct survey *s, const char *name, int depth)
{
    struct arena *a = s->arena;
    const char *source = path_join(a, s->prefix, name);
    const char *path = path_join(a, INSTALL_PREFIX, name);
    struct stat st;
    if (depth > DEPTH_MAX || basename(name)[0] == '.' || strchr(name, '\n') != NULL ||
        str_eq(path, INSTALL_LIST)) {
        return;
    }
    if (lstat(source, &st) != 0) {
        if (errno != ENOENT && errno != ENOTDIR) {
            s->error = file_error(a, "stat", source);
        }
        return;
    }
    if (S_ISDIR(st.st_mode)) {
        STRINGS_EACH (child, file_list(a, source, &s->error)) {
            add_tree(s, path_join(a, name, *child), depth + 1);
        }
    } else if (!str_starts(name, "share/") || strstr(name, "pintle-kube") != NULL) {
        add(s, (struct install_file){
                   .path = path, .wanted = checksum_at(a, source, &st), .source = source});
    }
}

static void add_listed(struct survey *s)
{
    STRINGS_EACH (path, install_listed_paths(s->arena, s->list)) {
        add(s, (struct install_file){.path = *path});
    }
}

/* Files are installed in this order. The program comes after the rest of the archive, so that the
 * new version finds all it needs if it is started in the middle of an install. */
static void add_all(void *arg)
{
    struct survey *s = arg;
    struct arena *a = s->arena;
    STRINGS_EACH (name, STRINGS(BUNDLE_FOLDER, "share", "bin/kubectl", "bin/pintle-kube")) {
        add_tree(s, *name, 0);
    }
    for (size_t i = 0; i < ARRAY_LEN(units); i++) {
        add(s, (struct install_file){.path = path_join(a, INSTALL_UNITS, units[i].name),
                                     .wanted = checksum_of(a, units[i].text, strlen(units[i].text)),
                                     .text = units[i].text});
    }
    add_listed(s);
}

static const char *first_program(const char *const *paths)
{
    STRINGS_EACH (path, paths) {
        if (access(*path, X_OK) == 0) {
            return *path;
        }
    }
    return NULL;
}

bool install_exists(void)
{
    return files_exist(INSTALL_LIST);
}

/* A program below /usr belongs to a package, even if it has a bundle. */
bool install_is_possible(struct arena *a, const struct host *host)
{
    const char *prefix = bundle_prefix(a);
    return prefix != NULL && !str_eq(prefix, "/usr") && geteuid() == 0 && service_is_possible(host);
}

struct install_plan install_survey(struct arena *a, const struct host *host, bool may_downgrade)
{
    if (!install_is_possible(a, host)) {
        const char *note = "The service runs " INSTALL_PROGRAM ", which came from an archive, and "
                           "not this program.";
        bool is_other = install_exists() && !files_same("/proc/self/exe", INSTALL_PROGRAM);
        return (struct install_plan){.notes = is_other ? string_list_with(a, NULL, note) : NULL};
    }
    struct survey s = {.arena = a, .prefix = bundle_prefix(a), .tail = &s.files};
    s.list = file_read_text(a, INSTALL_LIST, &s.error);
    host_offload(host->task, add_all, &s);
    if (s.error != NULL) {
        return (struct install_plan){.refusal = s.error};
    }
    if (!files_exist(path_join(a, s.prefix, "bin/pintle-kube"))) {
        return (struct install_plan){
            .refusal =
                str_printf(a, "%s lacks bin/pintle-kube: unpack the archive again", s.prefix)};
    }
    const struct install_facts facts = {
        .files = s.files,
        .list = s.list,
        .version = pintle_version,
        .package = files_exist(PACKAGE_PROGRAM) && !files_same(PACKAGE_PROGRAM, INSTALL_PROGRAM) &&
                           !files_same(PACKAGE_PROGRAM, "/proc/self/exe")
                       ? PACKAGE_PROGRAM
                       : NULL,
        .other_kubectl = first_program(STRINGS("/usr/bin/kubectl", "/snap/bin/kubectl")),
        .has_service = service_is_installed(a, host),
        .is_stale = service_is_stale(a, host),
        .may_downgrade = may_downgrade,
    };
    return install_plan(a, &facts);
}

static const char *folder_of(struct arena *a, const char *path)
{
    return str_of_slice(a, slice_of(path, (size_t)(strrchr(path, '/') - path)));
}

/* The path of a staged or former copy of a file. The name begins with a dot, so that systemd and
 * shells ignore it. */
static const char *beside(struct arena *a, const char *path, const char *ending)
{
    return str_printf(a, "%s/.%s.%s", folder_of(a, path), basename(path), ending);
}

static bool fill(int fd, const struct install_file *file)
{
    if (file->source == NULL) {
        errno = ENOSPC; /* A short write sets no errno, so set the likely reason beforehand. */
        return write(fd, file->text, strlen(file->text)) == (ssize_t)strlen(file->text);
    }
    int from = open(file->source, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    ssize_t n = from >= 0 ? 1 : -1;
    while (n > 0) {
        n = sendfile(fd, from, NULL, INT32_MAX);
    }
    file_close(from);
    return n == 0;
}

static const char *stage(struct arena *a, const struct install_file *file)
{
    const char *path = beside(a, file->path, STAGED);
    mode_t mask = umask(022);
    const char *error = file_make_dirs(a, folder_of(a, path), 0755);
    (void)umask(mask);
    if (error != NULL) {
        return error;
    }
    (void)unlink(path); /* a killed `up` may have left it */
    const char *target = file->source != NULL ? link_target(a, file->source) : NULL;
    if (target != NULL) {
        return symlink(target, path) == 0 ? NULL : file_error(a, "write", file->path);
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool is_good = fd >= 0 && fill(fd, file) && fchown(fd, 0, 0) == 0 &&
                   fchmod(fd, mode_for(file->source)) == 0;
    if (is_good) {
        /* Start the writeback now, so that flush() has less to wait for. */
        (void)sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
    }
    file_close(fd);
    return is_good ? NULL : file_error(a, "write", file->path);
}

static const char *flush(struct arena *a, const struct install_file *file)
{
    struct err_ctx ec = {{0}};
    const char *path = beside(a, file->path, STAGED);
    struct stat st;
    return lstat(path, &st) != 0 || S_ISLNK(st.st_mode) || files_sync(path, &ec) == OK
               ? NULL
               : str_copy(a, ec.text);
}

static const char *flush_folders(struct arena *a, const struct install_file *files)
{
    struct err_ctx ec = {{0}};
    LINKED_EACH (file, files) {
        const char *folder = folder_of(a, file->path);
        bool is_last = file->next == NULL || !str_eq(folder, folder_of(a, file->next->path));
        if (is_last && files_exist(folder) && files_sync_parent(file->path, &ec) != OK) {
            return str_copy(a, ec.text);
        }
    }
    return NULL;
}

static const char *move(struct arena *a, const char *from, const char *to)
{
    return rename(from, to) == 0 ? NULL : file_error(a, "write", to);
}

/* Removes a file, and its parent folders that are then empty and have "pintle" in their path. Other
 * folders are shared with other programs, and stay. */
static const char *drop(struct arena *a, const char *path)
{
    if (unlink(path) != 0 && errno != ENOENT && errno != ENOTDIR) {
        return file_error(a, "remove", path);
    }
    do {
        path = folder_of(a, path);
    } while (strstr(path, "pintle") != NULL && rmdir(path) == 0);
    return NULL;
}

static const char *write_list(struct arena *a, const char *text)
{
    const char *staged = beside(a, INSTALL_LIST, STAGED);
    if (text[0] == '\0') {
        (void)unlink(staged); /* the staged list exists only after a failure */
        return drop(a, INSTALL_LIST);
    }
    if (file_holds(INSTALL_LIST, slice_str(text))) {
        return NULL;
    }
    const struct install_file list = {.path = INSTALL_LIST, .text = text};
    const char *error = stage(a, &list);
    if (error != NULL) {
        return error;
    }
    error = flush(a, &list);
    if (error != NULL) {
        return error;
    }
    error = move(a, staged, INSTALL_LIST);
    if (error != NULL) {
        return error;
    }
    return flush_folders(a, &list);
}

static const char *put_in_place(struct arena *a, const struct install_file *file)
{
    const char *former = beside(a, file->path, FORMER);
    if (file->wanted == NULL) {
        return move(a, file->path, former);
    }
    if (file->present != NULL && link(file->path, former) != 0) {
        return file_error(a, "keep a copy of", file->path);
    }
    return move(a, beside(a, file->path, STAGED), file->path);
}

/* Makes the changed files durable, and puts them into effect. Restarting containerd is safe,
 * because its containers keep running. */
static const char *conclude(struct arena *a, const struct host *host,
                            const struct install_plan *plan)
{
    const char *error = flush_folders(a, plan->changes);
    if (error != NULL) {
        return error;
    }
    if (plan->effect >= INSTALL_FIRST) {
        error = service_reload_units(a, host);
        if (error != NULL) {
            return error;
        }
    }
    if (plan->effect == INSTALL_UPGRADE && files_exist(INSTALL_UNITS "/" RUNTIME_UNIT)) {
        return service_restart_if_enabled(a, host, RUNTIME_UNIT);
    }
    return NULL;
}

struct copying {
    struct arena *arena;
    const struct install_plan *plan;
    const char *error;
};

/* All new files are written and synced before the first is renamed into place, so a full disk
 * leaves the installed version intact. */
static const char *replace_files(struct arena *a, const struct install_plan *plan)
{
    LINKED_EACH (file, plan->changes) {
        (void)unlink(beside(a, file->path, FORMER)); /* a killed `up` may have left it */
    }
    const char *error = write_list(a, plan->list_during);
    if (error != NULL) {
        return error;
    }
    LINKED_EACH (file, plan->changes) {
        error = file->wanted != NULL ? stage(a, file) : NULL;
        if (error != NULL) {
            return error;
        }
    }
    LINKED_EACH (file, plan->changes) {
        error = flush(a, file);
        if (error != NULL) {
            return error;
        }
    }
    LINKED_EACH (file, plan->changes) {
        error = put_in_place(a, file);
        if (error != NULL) {
            return error;
        }
    }
    return NULL;
}

static void copy_all(void *arg)
{
    struct copying *job = arg;
    job->error = replace_files(job->arena, job->plan);
}

const char *install_apply(struct arena *a, const struct host *host, const struct install_plan *plan)
{
    struct copying job = {.arena = a, .plan = plan};
    host_offload(host->task, copy_all, &job);
    return job.error != NULL ? job.error : conclude(a, host, plan);
}

/* Units have to be stopped before their files go, because systemd keeps a unit running when its
 * file is removed. */
static const char *disable_units(struct arena *a, const struct host *host)
{
    const char *error = NULL;
    for (size_t i = 0; error == NULL && i < ARRAY_LEN(units); i++) {
        error = service_disable_unit(a, host, units[i].name);
    }
    return error;
}

const char *install_revert(struct arena *a, const struct host *host,
                           const struct install_plan *plan)
{
    const char *error = plan->effect == INSTALL_FIRST ? disable_units(a, host) : NULL;
    LINKED_EACH (file, plan->changes) {
        const char *former = beside(a, file->path, FORMER);
        /* If this fails, the next `up` replaces the file. */
        (void)drop(a, beside(a, file->path, STAGED));
        if (files_exist(former)) {
            error = str_or(error, move(a, former, file->path));
        } else if (file->present == NULL && files_exist(file->path)) {
            error = str_or(error, drop(a, file->path));
        }
    }
    if (error == NULL && (plan->list_before[0] != '\0' || install_exists())) {
        error = write_list(a, plan->list_before);
    }
    return error != NULL ? error : conclude(a, host, plan);
}

static void drop_leftovers(struct arena *a, const char *list)
{
    STRINGS_EACH (path, install_listed_paths(a, list)) {
        STRINGS_EACH (ending, STRINGS(STAGED, FORMER)) {
            (void)drop(a, beside(a, *path, *ending)); /* a leftover only wastes space */
        }
    }
}

void install_settle(struct arena *a, const struct install_plan *plan)
{
    drop_leftovers(a, plan->list_during);
    /* If this fails, the longer list from during the install stays, which is also valid. */
    (void)write_list(a, plan->list_after);
}

/* The program and the list go last, so that the command can be repeated after a failure. */
const char *install_remove(struct arena *a, const struct host *host, const char *const **notes)
{
    struct survey s = {.arena = a, .tail = &s.files};
    s.list = file_read_text(a, INSTALL_LIST, &s.error);
    if (s.error != NULL) {
        return s.error;
    }
    add_listed(&s);
    const struct install_plan plan =
        install_plan_removal(a, &(struct install_facts){.files = s.files, .list = s.list});
    *notes = plan.notes;
    drop_leftovers(a, s.list);
    const char *error = disable_units(a, host);
    if (error != NULL) {
        return error;
    }
    LINKED_EACH (file, plan.changes) {
        error = str_eq(file->path, INSTALL_PROGRAM) ? NULL : drop(a, file->path);
        if (error != NULL) {
            return error;
        }
    }
    error = service_is_possible(host) ? service_reload_units(a, host) : NULL;
    if (error != NULL) {
        return error;
    }
    error = drop(a, INSTALL_PROGRAM);
    if (error != NULL) {
        return error;
    }
    return write_list(a, "");
}
