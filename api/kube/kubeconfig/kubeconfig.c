/* kubeconfig.c - read a kubeconfig, or a pod's service account. */
#include "api/kube/kubeconfig/kubeconfig.h"

#include <stdlib.h>

#include "api/kube/kubeconfig/plugin.h"
#include "api/kube/kubeconfig/users.h"
#include "api/kube/object/yaml.h"
#include "base/url.h"

#define POD_ACCOUNT "/var/run/secrets/kubernetes.io/serviceaccount"

/* A relative name starts at the kubeconfig's directory. NULL when the field is not set. */
static const char *file_named(struct arena *a, const char *path, const struct val *holder,
                              const char *field)
{
    const char *name = val_str(holder, field);
    int directory_len = name[0] == '/' ? 0 : (int)(basename(path) - path);
    return name[0] != '\0' ? str_printf(a, "%.*s%s", directory_len, path, name) : NULL;
}

static enum err read_pem(struct arena *a, const char *path, const struct val *holder,
                         const char *field, struct slice *out, struct err_ctx *ec)
{
    struct slice data = val_slice(holder, str_printf(a, "%s-data", field));
    if (data.len > 0) {
        return str_unbase64(a, data, BASE64_PADDED, out)
                   ? OK
                   : err_set(ec, ERR_INVALID, "%s-data is not base64", field);
    }
    const char *file = file_named(a, path, holder, field);
    return file != NULL ? str_read_file(a, file, out, ec) : OK;
}

/* The body of the entry `name` in the list "contexts", "clusters" or "users". */
static const struct val *entry(struct arena *a, const struct val *file, const char *what,
                               const char *name)
{
    return val_at(val_find(val_get(file, str_printf(a, "%ss", what)), "name", name), what);
}

/* Templates leave members null, "" or []. */
static bool is_set(const struct val *member)
{
    bool has_length = val_is(member, VAL_STRING) || val_is(member, VAL_LIST);
    return has_length ? member->len > 0 : member != NULL && !val_is(member, VAL_NULL);
}

static enum err check_tls(const struct fetch_config *tls, struct err_ctx *ec)
{
    if (tls->insecure && tls->ca_pem.len > 0) {
        return err_set(ec, ERR_INVALID,
                       "certificate-authority cannot be combined with insecure-skip-tls-verify");
    }
    if (tls->cert_pem.len > 0 && tls->key_pem.len == 0) {
        return err_set(ec, ERR_INVALID, "client-certificate needs a client-key");
    }
    return OK;
}

static enum err read_plugin(struct arena *a, const char *path, const struct val *cluster,
                            struct val *exec, struct kubeconfig *out, struct err_ctx *ec)
{
    const char *fault = exec != NULL ? plugin_check(a, exec) : NULL;
    if (fault != NULL) {
        return err_set(ec, ERR_INVALID, "exec: %s", fault);
    }
    if (strchr(val_str(exec, "command"), '/') != NULL) {
        val_set_str(a, exec, "command", file_named(a, path, exec, "command"));
    }
    bool has_others = out->token != NULL || out->token_file != NULL || out->tls.cert_pem.len > 0;
    out->plugin = has_others ? NULL : exec;
    out->plugin_settings = val_at(
        val_find(val_get(cluster, "extensions"), "name", "client.authentication.k8s.io/exec"),
        "extension");
    return OK;
}

static enum err read_context(struct arena *a, const char *path, const struct val *file,
                             struct kubeconfig *out, struct err_ctx *ec)
{
    const struct val *context = entry(a, file, "context", val_str(file, "current-context"));
    const struct val *cluster = entry(a, file, "cluster", val_str(context, "cluster"));
    const struct val *user = entry(a, file, "user", val_str(context, "user"));
    if ((context == NULL && !val_str_is(file, "current-context", "")) || cluster == NULL) {
        return err_set(ec, ERR_INVALID, "current-context \"%s\" names no context with a cluster",
                       val_str(file, "current-context"));
    }
    /* Files for webhooks often name a user and list none. With others listed it is a typo. */
    if (user == NULL && !val_str_is(context, "user", "") && val_count(file, "users") > 0) {
        return err_set(ec, ERR_INVALID, "there is no user \"%s\"", val_str(context, "user"));
    }
    static const char *const refused[] = {"auth-provider", "proxy-url", "username", "as",
                                          "as-uid",        "as-groups"};
    for (size_t i = 0; i < ARRAY_LEN(refused); i++) {
        if (is_set(val_get(user, refused[i])) || is_set(val_get(cluster, refused[i]))) {
            return err_set(ec, ERR_UNSUPPORTED, "\"%s\" is not implemented", refused[i]);
        }
    }
    out->server = val_str(cluster, "server");
    out->token = val_str_is(user, "token", "") ? NULL : val_str(user, "token");
    out->token_file = file_named(a, path, user, "tokenFile");
    out->tls.server_name = val_str(cluster, "tls-server-name");
    out->tls.insecure = val_bool(cluster, "insecure-skip-tls-verify");
    enum err e = read_pem(a, path, cluster, "certificate-authority", &out->tls.ca_pem, ec);
    e = e != OK ? e : read_pem(a, path, user, "client-certificate", &out->tls.cert_pem, ec);
    e = e != OK ? e : read_pem(a, path, user, "client-key", &out->tls.key_pem, ec);
    e = e != OK ? e : read_plugin(a, path, cluster, val_at(user, "exec"), out, ec);
    return e != OK ? e : check_tls(&out->tls, ec);
}

static enum err read_file(struct arena *a, const char *path, struct kubeconfig *out,
                          struct err_ctx *ec)
{
    struct slice text;
    enum err e = str_read_file(a, path, &text, ec);
    if (e != OK) {
        return e;
    }
    const char *fault = NULL;
    const struct val *file = kube_yaml_parse(a, text, &fault);
    e = file != NULL ? read_context(a, path, file, out, ec) : err_set(ec, ERR_INVALID, "%s", fault);
    return err_wrap(ec, e, "%s", path);
}

static enum err read_user(struct arena *a, const char *path, const struct val *user,
                          struct kubeconfig_user *out, struct err_ctx *ec)
{
    for (const char *const *name = STRINGS("auth-provider", "exec", "as", "as-uid", "as-groups");
         *name != NULL; name++) {
        if (is_set(val_get(user, *name))) {
            return err_set(ec, ERR_UNSUPPORTED, "\"%s\" is not implemented", *name);
        }
    }
    const char *token_file = file_named(a, path, user, "tokenFile");
    struct slice token = val_slice(user, "token");
    enum err e = token_file != NULL ? str_read_file(a, token_file, &token, ec) : OK;
    const char *pair = str_printf(a, "%s:%s", val_str(user, "username"), val_str(user, "password"));
    if (token.len > 0) {
        out->authorization = str_printf(a, "Bearer %s", str_trim(a, str_of_slice(a, token)));
    } else if (!str_eq(pair, ":")) {
        out->authorization =
            str_printf(a, "Basic %s", str_base64(a, slice_str(pair), BASE64_PADDED));
    }
    e = e != OK ? e : read_pem(a, path, user, "client-certificate", &out->cert_pem, ec);
    return e != OK ? e : read_pem(a, path, user, "client-key", &out->key_pem, ec);
}

enum err kubeconfig_load_users(struct arena *a, const char *path, struct dict *users,
                               struct err_ctx *ec)
{
    struct slice text;
    enum err e = str_read_file(a, path, &text, ec);
    const char *fault = NULL;
    const struct val *file = e == OK ? kube_yaml_parse(a, text, &fault) : NULL;
    if (e != OK || !val_is(val_get(file, "users"), VAL_LIST)) {
        return e != OK ? e
                       : err_set(ec, ERR_INVALID, "%s", file != NULL ? "it has no users" : fault);
    }
    VAL_EACH (named, val_get(file, "users")) {
        struct kubeconfig_user *user = xarena_calloc(a, 1, sizeof(*user));
        e = dict_put_new(users, val_slice(named, "name"), user)
                ? read_user(a, path, val_get(named, "user"), user, ec)
                : err_set(ec, ERR_INVALID, "the name is given twice");
        if (e != OK) {
            return err_wrap(ec, e, "user %s", str_quote(a, val_str(named, "name")));
        }
    }
    const struct val *context = entry(a, file, "context", val_str(file, "current-context"));
    const struct kubeconfig_user *usual = dict_get(users, val_slice(context, "user"));
    if (context != NULL && usual != NULL) {
        dict_put_new(users, slice_str("*"), usual);
    }
    return OK;
}

static enum err read_pod_account(struct arena *a, struct kubeconfig *out, struct err_ctx *ec)
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST");
    const char *port = getenv("KUBERNETES_SERVICE_PORT");
    if (host == NULL || port == NULL) {
        return err_set(ec, ERR_INVALID, "give --kubeconfig or --master, or run inside a pod");
    }
    out->server = strchr(host, ':') != NULL ? str_printf(a, "https://[%s]:%s", host, port)
                                            : str_printf(a, "https://%s:%s", host, port);
    out->token_file = POD_ACCOUNT "/token";
    return str_read_file(a, POD_ACCOUNT "/ca.crt", &out->tls.ca_pem, ec);
}

enum err kubeconfig_load(struct arena *a, const char *path, const char *server,
                         struct kubeconfig *out, struct err_ctx *ec)
{
    struct kubeconfig config = {.server = ""};
    enum err e = OK;
    if (path != NULL) {
        e = read_file(a, path, &config, ec);
    } else if (server == NULL) {
        e = read_pod_account(a, &config, ec);
    }
    if (e != OK) {
        return e;
    }
    const char *url = server != NULL ? server : config.server;
    const struct fetch_config *tls = &config.tls;
    if (*url != '\0' && strstr(url, "://") == NULL &&
        (tls->insecure || tls->ca_pem.len + tls->cert_pem.len > 0)) {
        url = str_printf(a, "https://%s", url);
    }
    const struct url parts = url_split(slice_str(url));
    bool plain = url_scheme_is(&parts, "http");
    if ((!plain && !url_scheme_is(&parts, "https")) || parts.host.whole.data == NULL) {
        return err_set(ec, ERR_INVALID, "the server \"%s\" must begin with https://", url);
    }
    if (plain) {
        config.token = config.token_file = NULL; /* as client-go: no credentials in the clear */
        config.plugin = NULL;
    }
    const char *address = url_address(url);
    config.server = str_printf(a, "%s://%.*s", plain ? "http" : "https",
                               (int)(strlen(address) - str_ends(address, "/")), address);
    *out = config;
    return OK;
}

enum err kubeconfig_connect(struct loop *loop, const struct kubeconfig *config,
                            struct fetch_client **out, struct err_ctx *ec)
{
    /* With a plugin this only checks the authority. The kubelet may have added a certificate. */
    enum err e = fetch_client_create(loop, &config->tls, out, ec);
    if (e == OK && config->plugin != NULL && config->tls.cert_pem.len == 0) {
        fetch_client_destroy(out);
        *out = plugin_client(loop, config);
    }
    return e;
}
