/* access_edit.c - the requests that add and remove a fact; see access_memory.h. */
#include <stdlib.h>

#include "base/url_escape.h"
#include "tools/pintle/state/access_memory.h"

/* Applies a request of the type Etcdserverpb__Auth<type>Request, with the given fields. */
#define APPLY(field, type, ...)                                                                    \
    e->apply(e->arg,                                                                               \
             (Etcdserverpb__InternalRaftRequest){                                                  \
                 .auth_##field = &(Etcdserverpb__Auth##type##Request){                             \
                     PROTOBUF_C_MESSAGE_INIT(&etcdserverpb__auth_##field##_request__descriptor),   \
                     __VA_ARGS__}})

/* A fact's kind and its unescaped fields. Those that it lacks are empty. */
struct fields {
    char *text[5];
    ProtobufCBinaryData bytes[5];
};

static struct fields fields_of(struct arena *a, const char *fact)
{
    struct fields f;
    char *rest = str_copy(a, fact);
    for (size_t i = 0; i < ARRAY_LEN(f.text); i++) {
        struct slice field = slice_str(str_or(strsep(&rest, " "), ""));
        (void)url_unescape(a, field, URL_PATH, &field); /* a damaged field names nothing */
        f.text[i] = str_of_slice(a, field);
        f.bytes[i] = (ProtobufCBinaryData){field.len, (uint8_t *)f.text[i]};
    }
    return f;
}

static const char *find(const struct access *access, const char *prefix)
{
    const char *const *found = access_first_fact(access, prefix);
    return found != NULL ? *found : NULL;
}

void access_grant(const struct access_editor *e, const char *fact)
{
    const struct fields f = fields_of(e->arena, fact);
    if (str_starts(fact, "user ")) {
        const char *password = find(e->wanted, str_printf(e->arena, "password%s ", fact + 4));
        Authpb__UserAddOptions options = AUTHPB__USER_ADD_OPTIONS__INIT;
        char *hash = fields_of(e->arena, str_or(password, "")).text[2];
        options.no_password = str_eq(hash, FACT_NO_PASSWORD);
        APPLY(user_add, UserAdd, .name = f.text[1], .options = &options,
              .hashedpassword = options.no_password ? NULL : hash);
    } else if (str_starts(fact, "role ")) {
        APPLY(role_add, RoleAdd, .name = f.text[1]);
    } else if (str_starts(fact, "grant ")) {
        APPLY(user_grant_role, UserGrantRole, .user = f.text[1], .role = f.text[2]);
    } else if (str_starts(fact, "permission ")) {
        Authpb__Permission permission = AUTHPB__PERMISSION__INIT;
        permission.key = f.bytes[2];
        permission.range_end = f.bytes[3];
        permission.permtype = (Authpb__Permission__Type)strtol(f.text[4], NULL, 10);
        APPLY(role_grant_permission, RoleGrantPermission, .name = f.text[1], .perm = &permission);
    }
}

void access_withdraw(const struct access_editor *e, const char *fact)
{
    const struct fields f = fields_of(e->arena, fact);
    const char *last = strrchr(fact, ' ');
    const char *successor =
        last != NULL ? find(e->wanted, str_printf(e->arena, "%.*s ", (int)(last - fact), fact))
                     : NULL;
    if (str_starts(fact, "user ")) {
        APPLY(user_delete, UserDelete, .name = f.text[1]);
    } else if (str_starts(fact, "role ")) {
        APPLY(role_delete, RoleDelete, .role = f.text[1]);
    } else if (str_starts(fact, "grant ")) {
        APPLY(user_revoke_role, UserRevokeRole, .name = f.text[1], .role = f.text[2]);
    } else if (str_starts(fact, "permission ")) {
        APPLY(role_revoke_permission, RoleRevokePermission, .role = f.text[1], .key = f.bytes[2],
              .range_end = f.bytes[3]);
        access_grant(e, str_or(successor, ""));
    } else if (str_starts(fact, "password ")) {
        char *hash = fields_of(e->arena, str_or(successor, "")).text[2];
        bool has_none = str_eq(hash, FACT_NO_PASSWORD);
        /* No password matches an empty hash. */
        APPLY(user_change_password, UserChangePassword, .name = f.text[1],
              .hashedpassword = has_none ? NULL : hash);
        if (e->replaces_users && has_none != str_eq(f.text[2], FACT_NO_PASSWORD)) {
            APPLY(user_delete, UserDelete, .name = f.text[1]);
        }
    }
}

const char *access_fact_text(struct arena *a, const char *fact)
{
    const char **w = str_split(a, str_printf(a, "%s    ", fact), ' ');
    if (str_eq(w[0], "permission")) {
        return str_printf(a, "right of the role %s to %s %s%s%s", w[1],
                          str_eq(w[4], "0")   ? "read"
                          : str_eq(w[4], "1") ? "write"
                                              : "read and write",
                          w[2], w[3][0] != '\0' ? " up to " : "", w[3]);
    }
    return str_eq(w[0], "grant")      ? str_printf(a, "role %s of the user %s", w[2], w[1])
           : str_eq(w[0], "password") ? str_printf(a, "password of the user %s", w[1])
                                      : fact;
}
