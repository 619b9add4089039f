/* fileset.c - see fileset.h. */
#include "cluster/settings/fileset.h"

#include "api/kube/object/names.h"
#include "cluster/keys/rotation.h"
#include "cluster/settings/encryption.h"

static const struct shape_member file_shape[] = {
    {SHAPE(struct shared_file, name, "name", SHAPE_TEXT)},
    {SHAPE(struct shared_file, base64, "content", SHAPE_TEXT)},
    {SHAPE(struct shared_file, has_paths, "hasPaths", SHAPE_BOOL)},
    {0},
};

static const struct shape_member set_shape[] = {
    {SHAPE(struct fileset, version, "version", SHAPE_INT)},
    {SHAPE(struct fileset, salt, "salt", SHAPE_TEXT)},
    {SHAPE_LIST_OF(struct fileset, files, "files", file_shape)},
    {0},
};

static bool is_valid_name(const char *name)
{
    return (str_starts(name, FILESET_AUTHORITY) || str_starts(name, FILESET_SETTINGS)) &&
           name_is_valid(NAME_CONFIG_KEY, strchr(name, '/') + 1) &&
           !str_eq(name, FILESET_INSTALLED);
}

const char *fileset_refusal(struct arena *a, const struct fileset *set)
{
    size_t bytes = 0;
    for (size_t i = 0; i < set->n_files; i++) {
        const struct shared_file *file = &set->files[i];
        struct slice content;
        if (!is_valid_name(file->name) || (i > 0 && strcmp(file[-1].name, file->name) >= 0) ||
            !str_unbase64(a, slice_str(file->base64), BASE64_PADDED, &content)) {
            return str_printf(a, "the shared file %s is malformed", str_quote(a, file->name));
        }
        bytes += content.len;
    }
    if (set->overflowed || bytes > FILESET_BYTES_MAX) {
        return str_printf(a,
                          "the files of the cluster's settings may number %u, with %zu KiB in all",
                          FILESET_FILES_MAX, FILESET_BYTES_MAX >> 10);
    }
    return NULL;
}

struct fileset *fileset_decode(struct arena *a, const struct val *tree)
{
    struct fileset *set = xarena_calloc(a, 1, sizeof(*set));
    return shape_decode(a, set_shape, tree, set) && set->version > 0 &&
                   fileset_refusal(a, set) == NULL
               ? set
               : NULL;
}

struct val *fileset_encode(struct arena *a, const struct fileset *set)
{
    return shape_encode(a, set_shape, set);
}

struct fileset *fileset_copy(struct arena *a, const struct fileset *set)
{
    struct fileset *copy = xarena_calloc(a, 1, sizeof(*copy));
    if (set != NULL) {
        *copy = *set;
    }
    return copy;
}

const struct shared_file *fileset_find(const struct fileset *set, const char *name)
{
    for (size_t i = 0; set != NULL && i < set->n_files; i++) {
        if (str_eq(set->files[i].name, name)) {
            return &set->files[i];
        }
    }
    return NULL;
}

struct slice fileset_content(struct arena *a, const struct fileset *set, const char *name)
{
    const struct shared_file *file = fileset_find(set, name);
    return file != NULL ? base64_content(a, slice_str(file->base64)) : slice_str("");
}

struct slice base64_content(struct arena *a, struct slice text)
{
    struct slice content;
    return str_unbase64(a, text, BASE64_PADDED, &content) ? content : slice_str("");
}

const char *const *fileset_names(struct arena *a, const struct fileset *set, const char *prefix)
{
    const char **names = xarena_calloc(a, FILESET_FILES_MAX + 1, sizeof(*names));
    for (size_t i = 0, n = 0; set != NULL && i < set->n_files; i++) {
        if (str_starts(set->files[i].name, prefix)) {
            names[n++] = set->files[i].name;
        }
    }
    return names;
}

const char *const *fileset_changes(struct arena *a, const struct fileset *x,
                                   const struct fileset *y)
{
    const char **names = xarena_calloc(a, 2 * FILESET_FILES_MAX + 1, sizeof(*names));
    size_t n = 0;
    for (size_t i = 0; x != NULL && i < x->n_files; i++) {
        const struct shared_file *other = fileset_find(y, x->files[i].name);
        if (other == NULL || !str_eq(other->base64, x->files[i].base64)) {
            names[n++] = x->files[i].name;
        }
    }
    for (size_t i = 0; y != NULL && i < y->n_files; i++) {
        if (fileset_find(x, y->files[i].name) == NULL) {
            names[n++] = y->files[i].name;
        }
    }
    return names;
}

bool fileset_needs_restart(struct arena *a, const struct fileset *x, const struct fileset *y)
{
    STRINGS_EACH (name, fileset_changes(a, x, y)) {
        if (!str_starts(*name, ENCRYPTION_FILES) && !str_ends(*name, FILESET_LIVE) &&
            !rotation_owns_file(*name)) {
            return true;
        }
    }
    return false;
}

struct shared_file *fileset_put(struct arena *a, struct fileset *set, const char *name,
                                struct slice content)
{
    name = str_copy(a, name);
    fileset_remove(set, name);
    if (set->n_files == FILESET_FILES_MAX) {
        set->overflowed = true;
        return NULL;
    }
    size_t at = set->n_files++;
    for (; at > 0 && strcmp(set->files[at - 1].name, name) > 0; at--) {
        set->files[at] = set->files[at - 1];
    }
    set->files[at] =
        (struct shared_file){.name = name, .base64 = str_base64(a, content, BASE64_PADDED)};
    return &set->files[at];
}

void fileset_remove(struct fileset *set, const char *name)
{
    const struct shared_file *file = fileset_find(set, name);
    if (file != NULL) {
        size_t at = (size_t)(file - set->files);
        set->n_files--;
        memmove(&set->files[at], file + 1, (set->n_files - at) * sizeof(*file));
    }
}
