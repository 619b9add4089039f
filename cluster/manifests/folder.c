/* folder.c - see folder.h. */
#include "cluster/manifests/folder.h"

#include <errno.h>
#include <sys/stat.h>

#include "api/kube/object/manifest_folder.h"
#include "api/kube/object/words.h"
#include "base/files.h"

/* k3s writes its add-ons into the folder with the user's manifests. Here they would displace
 * Pintle's built-ins. */
#define K3S_ROLES "rolebindings.yaml"
#define K3S_ADD_ONS                                                                                \
    STRINGS("ccm.yaml", "coredns.yaml", "local-storage.yaml", "metrics-server", K3S_ROLES)

struct walk {
    struct manifests *m;
    struct dict seen; /* folders by device and inode, because links may form a loop */
    int64_t n_entries, bytes;
};

static void visit(struct walk *w, const char *path, bool is_wanted);

static bool is_within_limits(const struct walk *w)
{
    return w->n_entries <= MANIFESTS_ENTRIES_MAX && w->bytes <= (int64_t)MANIFESTS_MIB_MAX << 20;
}

/* The command whose input the folder is, if it is a Helm chart or a Kustomize folder. Its files are
 * then templates or patches, which would do harm if they were applied as whole objects. */
static const char *renderer_of(const char *const *names)
{
    return str_in("Chart.yaml", names) ? "helm template"
           : str_in("kustomization.yaml", names) || str_in("kustomization.yml", names)
               ? "kubectl kustomize"
               : NULL;
}

static void read_folder(struct walk *w, const char *folder)
{
    struct arena *a = w->m->arena;
    errno = 0;
    const char *const *names = file_list(a, folder, NULL);
    if (names[0] == NULL && errno != 0) {
        words_addf(a, w->m->errors, "%s: %s", folder, strerror(errno));
    } else if (renderer_of(names) != NULL) {
        words_addf(a, w->m->errors, "%s: this folder is input for `%s`; apply its output instead",
                   folder, renderer_of(names));
        return;
    }
    const char *error = NULL;
    bool is_of_k3s = strstr(file_read_text(a, path_join(a, folder, K3S_ROLES), &error),
                            "system:k3s-controller") != NULL;
    for (; *names != NULL && is_within_limits(w); names++) {
        const char *path =
            str_printf(a, "%s%s%s", folder, str_ends(folder, "/") ? "" : "/", *names);
        if (**names == '.' || file_find(a, str_printf(a, "%s.skip", path), &error)) {
            continue;
        }
        if (is_of_k3s && str_in(*names, K3S_ADD_ONS)) {
            words_addf(a, w->m->notes, "%s: skipped, because it is a part of k3s", path);
        } else {
            w->n_entries++;
            visit(w, path, manifest_has_extension(a, *names));
        }
    }
    if (error != NULL) {
        words_add(a, w->m->errors, error);
    }
}

static void visit(struct walk *w, const char *path, bool is_wanted)
{
    struct arena *a = w->m->arena;
    struct stat status;
    if (stat(path, &status) != 0) {
        if (is_wanted || errno != ENOENT) {
            words_addf(a, w->m->errors, "%s: %s", path, strerror(errno));
        }
    } else if (S_ISDIR(status.st_mode)) {
        if (dict_add(&w->seen, slice_str(str_printf(a, "%ju:%ju", (uintmax_t)status.st_dev,
                                                    (uintmax_t)status.st_ino)))) {
            read_folder(w, path);
        }
    } else if (is_wanted && !S_ISREG(status.st_mode)) {
        words_addf(a, w->m->errors, "%s: it is not a regular file", path);
    } else if (is_wanted) {
        struct slice text;
        struct err_ctx ec = {{0}};
        w->bytes += status.st_size;
        if (is_within_limits(w) && str_read_file(a, path, &text, &ec) == OK) {
            manifests_add(w->m, path, text);
        } else {
            words_addf(a, w->m->errors, "%s: %s", path, ec.text);
        }
    }
}

const char *manifests_read(struct manifests *m, const char *path)
{
    struct arena *a = m->arena;
    struct walk w = {.m = m, .seen.arena = a};
    visit(&w, path, true);
    if (!is_within_limits(&w)) {
        return str_printf(a, "%s has more than %d MiB of manifests, or more than %d files", path,
                          MANIFESTS_MIB_MAX, MANIFESTS_ENTRIES_MAX);
    }
    manifests_order(m);
    if (m->objects->len == 0 && m->n_left_out == 0) {
        words_addf(a, m->notes, "%s: no .yaml, .yml or .json file there has an object", path);
    }
    return m->objects->len == 0 && m->errors->len > 0 ? words_join(a, m->errors, "\n") : NULL;
}
