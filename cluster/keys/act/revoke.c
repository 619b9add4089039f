/* revoke.c - list and revoke kubeconfigs and join tokens. */
#include "api/kube/object/meta.h"
#include "api/kube/object/names.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"
#include "api/tls/pki.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/certificates.h"
#include "cluster/keys/act/invite.h"
#include "cluster/members/token.h"
#include "cluster/settings/fileset.h"
#include "controllers/frame/action.h"

/* --- the list --- */

static void add_row(struct arena *a, struct val *rows, const char *kind, const struct credential *c,
                    const char *state)
{
    struct val *row = val_push(rows, val_new_map(a));
    val_add_nonempty(a, row, "id", c->id);
    val_add_nonempty(a, row, "kind", kind);
    val_add_nonempty(a, row, "user", c->user);
    val_add_nonempty(a, row, "role", c->role);
    val_add_nonempty(a, row, "namespace", c->namespace);
    if (c->expires_s != 0) {
        val_add_nonempty(a, row, "expires",
                         timestamp_text(a, c->expires_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS));
    }
    bool expired = c->expires_s != 0 && c->expires_s <= pki_now_s();
    val_add_nonempty(a, row, "state", expired ? "expired" : state);
}

static const char *describe_people(struct access_session *s, const struct access_list *list,
                                   struct val *rows)
{
    struct arena *a = s->host->arena;
    for (size_t i = 0; i < list->n_credentials; i++) {
        const struct credential *c = &list->credentials[i];
        const struct api_reply binding = access_call(s, "GET", access_binding_path(a, c), NULL);
        if (binding.error != NULL && binding.code != 404) {
            return binding.error;
        }
        bool is_bound = val_find(val_get(binding.object, "subjects"), "name",
                                 str_printf(a, ACCESS_GROUP "%s", c->id)) != NULL;
        add_row(a, rows, "kubeconfig", c, is_bound ? "valid" : "unbound");
    }
    const struct credential *former = NULL;
    size_t n = 0;
    const char *error = access_list_unlisted(s, NULL, &former, &n);
    for (size_t i = 0; i < n; i++) {
        if (!str_in(former[i].user, list->barred_users)) {
            add_row(a, rows, "name", &former[i], "valid");
        }
    }
    STRINGS_EACH (user, list->barred_users) {
        add_row(a, rows, "name", &(struct credential){.user = *user}, "revoked");
    }
    return error;
}

static const char *secret_value(struct arena *a, const struct val *secret, const char *key)
{
    return str_of_slice(a, base64_content(a, val_slice(val_get(val_get(secret, "data"), key), "")));
}

static const char *describe_tokens(struct access_session *s, struct val *rows)
{
    struct arena *a = s->host->arena;
    const char *path = str_printf(a, "%s?fieldSelector=type%%3D" SECRET_TYPE_BOOTSTRAP_TOKEN,
                                  kube_path_of(a, KUBE_RESOURCE(secrets), "kube-system", ""));
    const struct api_reply reply = access_call(s, "GET", path, NULL);
    VAL_EACH (secret, val_get(reply.object, "items")) {
        const char *groups = secret_value(a, secret, "auth-extra-groups");
        int64_t expires_us = 0;
        (void)timestamp_parse(slice_str(secret_value(a, secret, "expiration")), TIMESTAMP_SECONDS,
                              &expires_us); /* a token may have no expiry */
        const struct credential c = {
            .id = secret_value(a, secret, "token-id"),
            .role = str_starts(groups, JOIN_GROUP) ? groups + strlen(JOIN_GROUP) : groups,
            .expires_s = expires_us / TIMESTAMP_SECOND};
        add_row(a, rows, "token", &c, meta_is_deleting(secret) ? "revoked" : "valid");
    }
    return reply.error;
}

const char *access_describe(struct access_session *s, struct val **out)
{
    struct arena *a = s->host->arena;
    const char *error = NULL;
    const struct credential administrator = {
        .id = INVITE_ADMIN_ID,
        .user = ACCESS_ADMINISTRATOR,
        .role = "cluster-admin",
        .expires_s =
            pki_validity_of_files(a, datadir_path(a, s->host, "pki/admin"), &error).until_s};
    *out = val_new_list(a);
    add_row(a, *out, "kubeconfig", &administrator, "valid");
    if (error != NULL) {
        return error;
    }
    const struct access_list *list = NULL;
    error = access_exchange(s, NULL, &list).error;
    if (error != NULL) {
        return error;
    }
    error = describe_people(s, list, *out);
    if (error != NULL) {
        return error;
    }
    return describe_tokens(s, *out);
}

/* --- revoking --- */

/* Removes the credential from its binding. A failure is only a note, because an admission webhook
 * may block this, and must not block the revocation. */
static void unbind(struct access_session *s, const struct credential *c)
{
    const char *error = access_set_subject(s, c, false);
    if (error != NULL) {
        words_addf(s->host->arena, s->notes, "Its binding stays: %s", error);
    }
}

/* The old key is revoked before it is replaced. If the command is interrupted in between, this
 * server's commands are refused with a message that says what to do. In the other order, a leaked
 * key could stay valid while it seems to be revoked. */
static const char *replace_administrator(struct access_session *s)
{
    struct arena *a = s->host->arena;
    const struct host *host = s->host;
    const char *error = NULL;
    const char *key = pki_fingerprint(a, datadir_read(a, host, "pki/admin.crt", &error));
    const char *former = (const char *)datadir_read(a, host, CERTIFICATES_FORMER_KEYS, &error).data;
    if (error != NULL) {
        return error;
    }
    const char *keys = str_printf(a, "%s%s\n", former, str_or(key, ""));
    const struct access_change change = {.revoke_keys = str_split(a, keys, '\n')};
    const struct api_reply reply = access_exchange(s, &change, NULL);
    if (reply.error != NULL && reply.code != 401) {
        return reply.error;
    }
    error = datadir_write(a, host, CERTIFICATES_FORMER_KEYS, slice_str(keys));
    if (error == NULL) {
        error = certificates_replace_administrator(a, host, s->urls[0]);
    }
    if (error != NULL) {
        return str_printf(a, "%s. This server's commands are refused until you repeat this one",
                          error);
    }
    kube_client_deinit(&s->client);
    s->client = (struct kube_client){0};
    error = cluster_connect(a, host, &s->client);
    if (error != NULL) {
        return error;
    }
    /* Repeating the change shows that the new key works. If the first call got a 401, it also
     * stores the revocation. */
    error = access_exchange(s, &change, NULL).error;
    if (error == NULL) {
        words_addf(a, s->notes,
                   "Replaced %s. Its copies are refused; those of other servers stay valid.",
                   datadir_path(a, host, "admin.kubeconfig"));
    }
    return error;
}

static const char *revoke_token(struct access_session *s, const char *id)
{
    struct arena *a = s->host->arena;
    const char *name = str_printf(a, INVITE_TOKEN_SECRET "%s", id);
    const struct api_reply reply =
        name_is_valid(NAME_DNS_SUBDOMAIN, name)
            ? access_call(s, "DELETE", kube_path_of(a, KUBE_RESOURCE(secrets), "kube-system", name),
                          NULL)
            : (struct api_reply){.code = 404};
    if (reply.code == 404) {
        return str_printf(
            a, "no credential has the ID %s: see `pintle-kube credentials`, or give --user",
            str_quote(a, id));
    }
    if (reply.error == NULL) {
        words_addf(a, s->notes, "Revoked the token %s. Hosts that have joined with it stay.", id);
    }
    return reply.error;
}

const char *revoke_id(struct access_session *s, const char *id)
{
    if (str_eq(id, INVITE_ADMIN_ID)) {
        return replace_administrator(s);
    }
    const struct access_list *list = NULL;
    const char *error = access_exchange(s, NULL, &list).error;
    const struct credential *c = error == NULL ? access_find(list, id) : NULL;
    if (c == NULL) {
        return error != NULL ? error : revoke_token(s, id);
    }
    unbind(s, c);
    error = access_exchange(s, &(struct access_change){.revoke_id = id}, NULL).error;
    if (error != NULL) {
        return error;
    }
    words_addf(s->host->arena, s->notes, "Revoked the kubeconfig %s of %s.", id, c->user);
    return NULL;
}

const char *revoke_user(struct access_session *s, const char *user)
{
    struct arena *a = s->host->arena;
    const struct access_list *list = NULL;
    const struct credential *former = NULL;
    size_t n_former = 0;
    const char *error = access_check_user(user);
    if (error != NULL) {
        return error;
    }
    error = access_exchange(s, NULL, &list).error;
    if (error != NULL) {
        return error;
    }
    error = access_list_unlisted(s, user, &former, &n_former);
    if (error != NULL) {
        return error;
    }
    error = access_exchange(s, &(struct access_change){.bar_user = user}, NULL).error;
    if (error != NULL) {
        return error;
    }
    size_t n = n_former;
    for (size_t i = 0; i < list->n_credentials; i++) {
        if (str_eq(list->credentials[i].user, user)) {
            unbind(s, &list->credentials[i]);
            n++;
        }
    }
    for (size_t i = 0; i < n_former; i++) {
        unbind(s, &former[i]);
    }
    words_addf(a, s->notes, "Revoked all certificates of %s. A new invitation works.", user);
    if (n == 0) {
        words_addf(a, s->notes, "Warning: no invitation of %s is known. Check the name.", user);
    }
    return NULL;
}

const char *revoke_user_undo(struct access_session *s, const char *user)
{
    const struct access_list *list = NULL;
    const char *error = access_exchange(s, NULL, &list).error;
    if (error == NULL && !str_in(user, list->barred_users)) {
        return str_printf(s->host->arena, "the name %s is not revoked", user);
    }
    if (error == NULL) {
        error = access_exchange(s, &(struct access_change){.unbar_user = user}, NULL).error;
    }
    if (error == NULL) {
        words_addf(s->host->arena, s->notes,
                   "Certificates of %s that have no ID are accepted again. Deleted bindings and "
                   "revoked IDs stay gone.",
                   user);
    }
    return error;
}
