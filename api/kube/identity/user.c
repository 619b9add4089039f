/* user.c - the server's own identity, and identities as objects. */
#include "api/kube/identity/user.h"

struct kube_user kube_user_server(struct arena *a)
{
    struct val *groups = val_new_list(a);
    val_push(groups, val_new_str(a, "system:masters"));
    return (struct kube_user){.name = "system:apiserver", .uid = "", .groups = groups};
}

struct val *kube_user_to_val(struct arena *a, const struct kube_user *user)
{
    struct val *info = val_new_map(a);
    val_add_nonempty(a, info, "username", user->name);
    val_add_nonempty(a, info, "uid", user->uid);
    if (val_first(user->groups) != NULL) {
        val_add(info, "groups", val_copy(a, user->groups));
    }
    if (val_first(user->extra) != NULL) {
        val_sort_keys(val_add(info, "extra", val_copy(a, user->extra)));
    }
    return info;
}
