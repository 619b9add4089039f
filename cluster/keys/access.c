/* access.c - see access.h. */
#include "cluster/keys/access.h"

#include "api/kube/object/names.h"

#define USER_CHARACTERS_MAX 64u /* of a certificate's common name */

static const struct shape_member credential_shape[] = {
    {SHAPE(struct credential, id, "id", SHAPE_TEXT)},
    {SHAPE(struct credential, user, "user", SHAPE_TEXT)},
    {SHAPE(struct credential, role, "role", SHAPE_TEXT)},
    {SHAPE(struct credential, namespace, "namespace", SHAPE_TEXT)},
    {SHAPE(struct credential, authority, "authority", SHAPE_TEXT)},
    {SHAPE(struct credential, history, "history", SHAPE_TEXT)},
    {SHAPE(struct credential, expires_s, "expires", SHAPE_INT)},
    {0},
};

const struct shape_member access_list_shape[] = {
    {SHAPE_LIST_OF(struct access_list, credentials, "credentials", credential_shape)},
    {SHAPE(struct access_list, barred_users, "barredUsers", SHAPE_TEXTS)},
    {SHAPE(struct access_list, revoked_keys, "revokedKeys", SHAPE_TEXTS)},
    {0},
};

const struct shape_member access_change_shape[] = {
    {SHAPE_OF(struct access_change, add, "add", credential_shape)},
    {SHAPE(struct access_change, revoke_id, "revokeID", SHAPE_TEXT)},
    {SHAPE(struct access_change, bar_user, "barUser", SHAPE_TEXT)},
    {SHAPE(struct access_change, unbar_user, "unbarUser", SHAPE_TEXT)},
    {SHAPE(struct access_change, revoke_keys, "revokeKeys", SHAPE_TEXTS)},
    {0},
};

struct access_list *access_list_decode(struct arena *a, const struct val *tree)
{
    struct access_list *list = xarena_calloc(a, 1, sizeof(*list));
    return val_is(tree, VAL_MAP) && shape_decode(a, access_list_shape, tree, list) ? list : NULL;
}

const struct credential *access_find(const struct access_list *list, const char *id)
{
    for (size_t i = 0; i < list->n_credentials; i++) {
        if (str_eq(list->credentials[i].id, id)) {
            return &list->credentials[i];
        }
    }
    return NULL;
}

const char *access_check_user(const char *user)
{
    if (!is_set(user) || !name_is_valid(NAME_PATH_SEGMENT, user) || str_starts(user, "system:")) {
        return "a user's name must not contain \"/\" or \"%\", or begin with \"system:\"";
    }
    size_t n_characters = 0;
    for (const char *at = user; *at != '\0'; at++) {
        n_characters += ((unsigned char)*at & 0xc0) != 0x80;
    }
    return n_characters > USER_CHARACTERS_MAX || strlen(user) > ACCESS_TEXT_BYTES_MAX
               ? "a user's name has at most 64 characters"
               : NULL;
}

/* The list `texts` with those in `added`, and without `removed`. Both may be NULL. Returns NULL if
 * the list or one of its strings would be too long. */
static const char *const *edited(struct arena *a, const char *const *texts,
                                 const char *const *added, const char *removed)
{
    const char **all = xarena_calloc(a, ACCESS_ENTRIES_MAX + 1, sizeof(*all));
    const char *const *const parts[] = {texts, added};
    size_t n = 0;
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        STRINGS_EACH (text, parts[i]) {
            if (!is_set(*text) || str_eq(*text, str_or(removed, "")) ||
                (i > 0 && str_in(*text, all))) {
                continue;
            }
            if (n == ACCESS_ENTRIES_MAX || strlen(*text) > ACCESS_TEXT_BYTES_MAX) {
                return NULL;
            }
            all[n++] = *text;
        }
    }
    return all;
}

/* Drops the credentials that the change revokes. Expired ones stay until their room is needed, so
 * that a server with a wrong clock hardly ever drops a valid one. */
static void drop_credentials(struct access_list *list, const struct access_change *change,
                             int64_t now_s)
{
    bool needs_room = is_set(change->add.id) && list->n_credentials == ACCESS_ENTRIES_MAX;
    size_t n = 0;
    for (size_t i = 0; i < list->n_credentials; i++) {
        const struct credential *c = &list->credentials[i];
        bool is_spared = is_set(change->spared_history) &&
                         str_eq(str_or(c->history, ""), change->spared_history);
        if (!str_eq(c->id, str_or(change->revoke_id, "")) &&
            (is_spared || !str_eq(c->user, str_or(change->bar_user, ""))) &&
            !(needs_room && c->expires_s < now_s)) {
            list->credentials[n++] = *c;
        }
    }
    list->n_credentials = n;
}

static const char *add_credential(struct access_list *list, const struct credential *added)
{
    const char *error = access_check_user(added->user);
    STRINGS_EACH (text, STRINGS(added->id, str_or(added->role, ""), str_or(added->namespace, ""))) {
        error = strlen(*text) > ACCESS_TEXT_BYTES_MAX ? "a name is too long" : error;
    }
    if (error != NULL || access_find(list, added->id) != NULL) {
        return error;
    }
    if (list->n_credentials == ACCESS_ENTRIES_MAX) {
        return "the cluster has too many valid kubeconfigs: revoke some, or use OpenID Connect";
    }
    list->credentials[list->n_credentials++] = *added;
    return NULL;
}

const char *access_apply(struct arena *a, struct access_list *list,
                         const struct access_change *change, int64_t now_s)
{
    const char *error = is_set(change->bar_user) ? access_check_user(change->bar_user) : NULL;
    if (error != NULL) {
        return error;
    }
    if (str_eq(str_or(change->bar_user, ""), ACCESS_ADMINISTRATOR)) {
        return "the servers have that name too: use `pintle-kube revoke admin`";
    }
    drop_credentials(list, change, now_s);
    list->barred_users =
        edited(a, list->barred_users, STRINGS(change->bar_user), change->unbar_user);
    list->revoked_keys = edited(a, list->revoked_keys, change->revoke_keys, NULL);
    if (list->barred_users == NULL || list->revoked_keys == NULL) {
        return "too many users or keys have been revoked";
    }
    return is_set(change->add.id) ? add_credential(list, &change->add) : NULL;
}

const char *access_refusal(const struct access_list *list, const struct access_bearer *bearer)
{
    if (bearer->id != NULL) {
        return access_find(list, bearer->id) != NULL
                   ? NULL
                   : "this kubeconfig was revoked, or is newer than a restored backup";
    }
    if (str_eq(bearer->user, ACCESS_ADMINISTRATOR) && list->revoked_keys[0] != NULL &&
        (bearer->key == NULL || str_in(bearer->key, list->revoked_keys))) {
        return "this admin.kubeconfig was revoked. If its server has no new one, run "
               "`pintle-kube revoke admin` there again";
    }
    return str_in(bearer->user, list->barred_users) ? "this user's certificates were revoked"
                                                    : NULL;
}

bool access_drop_others(struct access_list *list, const char *authority)
{
    size_t n = list->n_credentials;
    list->n_credentials = 0;
    for (size_t i = 0; i < n; i++) {
        const struct credential entry = list->credentials[i];
        if (str_in(entry.authority, STRINGS("", authority))) {
            list->credentials[list->n_credentials++] = entry;
        }
    }
    return list->n_credentials < n;
}
