/* notes.c - see notes.h. */
#include "tools/pintle/state/notes.h"

#include <stdlib.h>

#include "api/tls/pki.h"
#include "base/string_list.h"
#include "engine/engine.h"

#define PART_BYTES 160u

static bool is_word(const char *text)
{
    while (*text > ' ' && *text < 0x7f) {
        text++;
    }
    return *text == '\0';
}

const char *const *notes_of(struct arena *a, const char *const *roles, const char *kind)
{
    const char **found = xarena_calloc(a, string_list_count(roles) + 1, sizeof(*found));
    size_t n = 0;
    STRINGS_EACH (role, roles) {
        if (str_starts(*role, kind) && !str_eq(*role, kind) && is_word(*role)) {
            found[n++] = *role + strlen(kind);
        }
    }
    return found;
}

static const char *digest_of(struct arena *a, const char *value)
{
    return str_printf(a, "%.8s/", pki_digest(a, slice_str(value)));
}

const char *const *notes_split(struct arena *a, const char *value)
{
    const char *const *parts = NULL;
    for (size_t at = 0; value != NULL && at < strlen(value); at += PART_BYTES) {
        parts = string_list_with(a, parts,
                                 str_printf(a, "%s%04zu/%.*s", digest_of(a, value), at / PART_BYTES,
                                            (int)PART_BYTES, value + at));
    }
    return parts;
}

const char *const *notes_joined(struct arena *a, const char *const *roles, const char *kind)
{
    const char *const *values = NULL;
    const char *value = "";
    STRINGS_EACH (part, notes_of(a, roles, kind)) {
        const char *number = str_or(strchr(*part, '/'), "/") + 1;
        value = str_printf(a, "%s%s", str_starts(number, "0000/") ? "" : value,
                           str_or(strchr(number, '/'), "/") + 1);
        if (str_starts(*part, digest_of(a, value))) {
            values = string_list_with(a, values, value);
        }
    }
    return values;
}

bool notes_is_invited(const char *name)
{
    const char *plus = strrchr(name, '+');
    return plus != NULL && strlen(plus + 1) == INVITATION_ID_DIGITS &&
           strspn(plus + 1, "0123456789abcdef") == INVITATION_ID_DIGITS && is_word(name);
}

const char *const *notes_revoked(struct arena *a, struct auth_names names)
{
    const char **found = xarena_calloc(a, string_list_count(names.roles) + 1, sizeof(*found));
    size_t n_users = string_list_count(names.users);
    size_t n = 0;
    STRINGS_EACH (role, names.roles) {
        if (notes_is_invited(*role) &&
            bsearch(role, names.users, n_users, sizeof(*role), string_list_order) == NULL) {
            found[n++] = *role;
        }
    }
    return found;
}

const struct known_member *notes_members(struct arena *a, const struct engine *engine)
{
    size_t n = 0;
    struct member_info *listed = engine_members(engine, &n);
    struct known_member *first = NULL;
    for (size_t i = n < RECORD_MEMBERS_MAX ? n : RECORD_MEMBERS_MAX; i-- > 0;) {
        const struct member_info *m = &listed[i];
        struct known_member *known = host_record_member(
            a, m->id, m->name, m->peer_urls[0],
            host_record_client_url(a, (const char *const *)m->client_urls, m->peer_urls[0]));
        known->next = first;
        first = known;
    }
    free(listed);
    return first;
}

struct buf *notes_entry_of_root(struct engine *engine, uint64_t request_id,
                                Etcdserverpb__InternalRaftRequest request)
{
    char root[] = "root";
    Etcdserverpb__RequestHeader header = ETCDSERVERPB__REQUEST_HEADER__INIT;
    header.id = request_id;
    header.username = root;
    header.auth_revision = auth_revision(engine_auth(engine));
    request.base =
        (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(&etcdserverpb__internal_raft_request__descriptor);
    request.header = &header;
    struct buf *data = buf_create(protobuf_c_message_get_packed_size(&request.base));
    protobuf_c_message_pack(&request.base, data->data);
    return data;
}
