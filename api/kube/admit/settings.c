/* settings.c - the file of --admission-control-config-file.
 *
 * A misspelled member is refused, because a policy that is silently off is worse than no start.
 */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/yaml.h"

static enum err read_document(struct arena *a, const char *path, struct val **out,
                              struct err_ctx *ec)
{
    struct slice text;
    enum err e = str_read_file(a, path, &text, ec);
    if (e != OK) {
        return e;
    }
    const char *error = NULL;
    *out = kube_yaml_parse(a, text, &error);
    return *out != NULL ? OK : err_set(ec, ERR_INVALID, "%s: %s", path, error);
}

static enum err read_entry(struct arena *a, const char *path, const struct val *entry,
                           struct val *all, struct err_ctx *ec)
{
    enum err e = admit_check_members(entry, STRINGS("name", "path", "configuration"), ec);
    struct val *settings = val_clone(a, val_at(entry, "configuration"));
    const char *own_path = val_str(entry, "path");
    if (e == OK && settings == NULL && *own_path != '\0') {
        const char *slash = *own_path == '/' ? NULL : strrchr(path, '/');
        e = read_document(a,
                          slash == NULL
                              ? own_path
                              : str_printf(a, "%.*s/%s", (int)(slash - path), path, own_path),
                          &settings, ec);
    }
    if (e == OK && val_get(all, val_str(entry, "name")) == NULL) {
        val_put(a, all, val_str(entry, "name"), settings);
    }
    return e;
}

enum err admit_read_settings(struct arena *a, const char *path, struct val **out,
                             struct err_ctx *ec)
{
    struct val *document = NULL;
    enum err e = read_document(a, path, &document, ec);
    if (e != OK) {
        return e;
    }
    const struct val *plugins = val_at(document, "plugins");
    if (!val_str_is(document, "kind", "AdmissionConfiguration") ||
        (plugins != NULL && !val_is(plugins, VAL_LIST))) {
        return err_set(ec, ERR_INVALID,
                       "%s: expected the kind AdmissionConfiguration with a list of plugins", path);
    }
    e = admit_check_members(document, STRINGS("apiVersion", "kind", "plugins"), ec);
    *out = val_new_map(a);
    for (const struct val *entry = val_first(plugins); entry != NULL && e == OK;
         entry = entry->next) {
        e = read_entry(a, path, entry, *out, ec);
    }
    return err_wrap(ec, e, "%s", path);
}

enum err admit_check_members(const struct val *settings, const char *const *known,
                             struct err_ctx *ec)
{
    if (settings != NULL && settings->type != VAL_NULL && settings->type != VAL_MAP) {
        return err_set(ec, ERR_INVALID, "expected a map with members such as \"%s\"", known[0]);
    }
    VAL_EACH (member, settings) {
        if (!str_in(member->key, known)) {
            return err_set(ec, ERR_INVALID, "the setting \"%s\" is not supported", member->key);
        }
    }
    return OK;
}
