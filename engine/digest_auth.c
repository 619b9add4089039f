/* digest_auth.c - the share of users, roles and the auth switch in the tables' digest (digest.h).
 *
 * Each user and role keeps its checksum, and each table their sum, so a change hashes only what it
 * has changed. The checksums are of the meaning and not of the rows, which may differ between sound
 * members (engine/README.md, "The digest of leases and users").
 */
#include "base/hash.h"
#include "base/wire.h"
#include "engine/auth_internal.h"

enum { FIELD_USER = 1, FIELD_ROLE = 2, FIELD_KEY = 3, FIELD_END = 4, FIELD_RIGHTS = 5 };
enum { RIGHT_READ = 1, RIGHT_WRITE = 2 };

static void replace_checksum(uint64_t *sum, uint64_t *checksum, struct bytes *content)
{
    *sum -= *checksum;
    *checksum = hash64(content->data, content->len);
    *sum += *checksum;
    bytes_deinit(content);
}

void user_rehash(struct user_table *t, struct user *u)
{
    struct bytes content = {0};
    wire_add_message(&content, FIELD_USER, slice_str(u->name));
    for (size_t i = 0; i < u->n_roles; i++) {
        wire_add_message(&content, FIELD_ROLE, slice_str(u->roles[i]));
    }
    replace_checksum(&t->sum, &u->checksum, &content);
}

static unsigned rights_of(const struct permission *p)
{
    bool both = p->type == AUTHPB__PERMISSION__TYPE__READWRITE;
    return (both || p->type == AUTHPB__PERMISSION__TYPE__READ ? RIGHT_READ : 0u) |
           (both || p->type == AUTHPB__PERMISSION__TYPE__WRITE ? RIGHT_WRITE : 0u);
}

static bool same_range(const struct permission *a, const struct permission *b)
{
    return slice_eq(permission_key(a), permission_key(b)) &&
           slice_eq(permission_end(a), permission_end(b));
}

void role_rehash(struct role_table *t, struct role *r)
{
    struct bytes content = {0};
    unsigned rights = 0;
    wire_add_message(&content, FIELD_ROLE, slice_str(r->name));
    for (size_t i = 0; i < r->n; i++) {
        /* A role that etcd has written may list a range several times. That counts once. */
        rights |= rights_of(&r->v[i]);
        if (i + 1 == r->n || !same_range(&r->v[i], &r->v[i + 1])) {
            wire_add_message(&content, FIELD_KEY, permission_key(&r->v[i]));
            wire_add_message(&content, FIELD_END, permission_end(&r->v[i]));
            wire_add_uint(&content, FIELD_RIGHTS, rights);
            rights = 0;
        }
    }
    replace_checksum(&t->sum, &r->checksum, &content);
}

uint64_t auth_sum(const struct auth *a)
{
    return a->users.sum + a->roles.sum + auth_enabled(a);
}
