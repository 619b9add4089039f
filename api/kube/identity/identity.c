/* identity.c - the user names and groups that have a meaning. */
#include "api/kube/identity/identity.h"

#include "api/kube/object/names.h"
#include "api/kube/object/words.h"

const char *kube_user_node(const struct kube_user *user)
{
    bool is_node =
        str_starts(user->name, KUBE_NODE_PREFIX) && val_contains(user->groups, KUBE_NODES);
    return is_node ? user->name + strlen(KUBE_NODE_PREFIX) : NULL;
}

struct kube_user kube_user_from_val(const struct val *info)
{
    return (struct kube_user){val_str(info, "username"), val_str(info, "uid"),
                              val_at(info, "groups"), val_at(info, "extra")};
}

void kube_user_mark_authenticated(struct arena *a, struct val *info)
{
    struct val *groups = val_ensure(a, info, "groups", VAL_LIST);
    if (!val_str_is(info, "username", KUBE_ANONYMOUS) &&
        !val_contains(groups, KUBE_AUTHENTICATED) && !val_contains(groups, KUBE_UNAUTHENTICATED)) {
        words_add(a, groups, KUBE_AUTHENTICATED);
    }
}

void kube_user_add_extra(struct arena *a, struct val *info, const char *key, const char *value)
{
    if (*value != '\0') {
        val_put(a, val_ensure(a, info, "extra", VAL_MAP),
                str_printf(a, KUBE_EXTRA_PREFIX "%s", key), words_of(a, STRINGS(value)));
    }
}

const char *kube_account_user(struct arena *a, const char *namespace, const char *name)
{
    return str_printf(a, KUBE_ACCOUNT_PREFIX "%s:%s", namespace, name);
}

bool kube_account_split(struct arena *a, const char *user, const char **namespace,
                        const char **name)
{
    if (!str_starts(user, KUBE_ACCOUNT_PREFIX)) {
        return false;
    }
    const char **parts = str_split(a, user + strlen(KUBE_ACCOUNT_PREFIX), ':');
    if (parts[0] == NULL || parts[1] == NULL || parts[2] != NULL ||
        !name_is_valid(NAME_DNS_LABEL, parts[0]) || !name_is_valid(NAME_DNS_SUBDOMAIN, parts[1])) {
        return false;
    }
    *namespace = parts[0];
    *name = parts[1];
    return true;
}

struct val *kube_account_groups(struct arena *a, const char *namespace)
{
    return words_of(a, STRINGS("system:serviceaccounts",
                               str_printf(a, "system:serviceaccounts:%s", namespace)));
}
