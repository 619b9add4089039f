/* admin.c - see admin.h. */
#include "tools/pintle/state/admin.h"

#include "base/env_file.h"
#include "base/files.h"

static const char *value_of(const struct env_file *file, const char *name)
{
    const char *value = env_file_get(file, name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

struct admin admin_of_variables(struct arena *a, const char *const *variables)
{
    const struct env_file file = {.variables = variables};
    struct admin admin = {.tls = {.ca_file = value_of(&file, "ETCDCTL_CACERT"),
                                  .cert_file = value_of(&file, "ETCDCTL_CERT"),
                                  .key_file = value_of(&file, "ETCDCTL_KEY")},
                          .user = value_of(&file, "ETCDCTL_USER"),
                          .password = value_of(&file, "ETCDCTL_PASSWORD")};
    const char *colon = admin.user != NULL ? strchr(admin.user, ':') : NULL;
    if (colon != NULL && admin.password == NULL) {
        admin.password = colon + 1;
        admin.user = str_of_slice(a, slice_of(admin.user, (size_t)(colon - admin.user)));
    }
    return admin;
}

struct admin admin_load(struct arena *a, const char *state_dir, const char **error)
{
    const struct slice text = file_read(a, path_join(a, state_dir, STATE_ADMIN), error);
    return admin_of_variables(a, env_file_parse(a, text).variables);
}

static void add_variable(struct bytes *text, const char *name, const char *value)
{
    if (value != NULL) {
        env_file_add(text, name, value);
    }
}

const char *admin_text(struct arena *a, const struct admin *admin)
{
    struct bytes text = {0};
    bytes_add_str(&text,
                  "# pintlectl and `pintle up` on this host reach the cluster with these.\n");
    add_variable(&text, "ETCDCTL_CACERT", admin->tls.ca_file);
    add_variable(&text, "ETCDCTL_CERT", admin->tls.cert_file);
    add_variable(&text, "ETCDCTL_KEY", admin->tls.key_file);
    add_variable(&text, "ETCDCTL_USER", admin->user);
    add_variable(&text, "ETCDCTL_PASSWORD", admin->password);
    return str_take_bytes(a, &text);
}

struct admin admin_merge(struct admin first, struct admin second)
{
    first.tls.ca_file = str_or(first.tls.ca_file, second.tls.ca_file);
    if (first.tls.cert_file == NULL) {
        first.tls.cert_file = second.tls.cert_file;
        first.tls.key_file = second.tls.key_file;
    }
    if (first.user == NULL) {
        first.user = second.user;
        first.password = second.password;
    }
    return first;
}
