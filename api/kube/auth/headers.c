/* headers.c - an identity that is stated in request headers. */
#include "api/kube/auth/headers.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#include "base/dict.h"

static const char *find_name(const char *const *names, const char *header, bool is_prefix)
{
    for (; names != NULL && *names != NULL; names++) {
        if (((header[0] ^ (*names)[0]) & ~('a' ^ 'A')) != 0 && (*names)[0] != '\0') {
            continue; /* nearly all differ in their first letter */
        }
        if (strncasecmp(header, *names, strlen(*names) + (is_prefix ? 0 : 1)) == 0) {
            return *names;
        }
    }
    return NULL;
}

/* A key with a malformed escape stays as it is. */
static const char *unescape_key(struct arena *a, const char *key)
{
    char *decoded = str_copy(a, key);
    char *to = decoded;
    for (const char *from = key; *from != '\0'; from++) {
        if (*from != '%') {
            *to++ = *from;
            continue;
        }
        if (!isxdigit((uint8_t)from[1]) || !isxdigit((uint8_t)from[2]) || str_starts(from, "%00")) {
            return key;
        }
        *to++ = (char)strtol((const char[]){from[1], from[2], '\0'}, NULL, 16);
        from += 2;
    }
    *to = '\0';
    return decoded;
}

static struct val *first_value(struct arena *a, const struct val *headers, const char *const *names)
{
    for (; names != NULL && *names != NULL; names++) {
        const struct val *value = val_get(headers, str_lower(a, *names));
        if (value != NULL && value->len > 0) {
            return val_clone(a, value);
        }
    }
    return NULL;
}

static struct val *to_user_info(struct arena *a, const struct val *headers,
                                const struct identity_headers *names)
{
    struct val *info = val_new_map(a);
    val_put(a, info, "username", first_value(a, headers, names->user));
    val_put(a, info, "uid", first_value(a, headers, names->uid));
    struct dict extra = {.arena = a};
    VAL_EACH (header, headers) {
        const char *prefix = find_name(names->extra_prefix, header->key, true);
        if (prefix != NULL) {
            const char *key = unescape_key(a, header->key + strlen(prefix));
            struct val *values = dict_get(&extra, slice_str(key));
            if (values == NULL) {
                values = val_add(val_ensure(a, info, "extra", VAL_MAP), key, val_new_list(a));
                dict_put(&extra, slice_str(key), values);
            }
            val_push(values, val_new_str(a, header->string));
        } else if (find_name(names->group, header->key, false) != NULL) {
            val_push(val_ensure(a, info, "groups", VAL_LIST), val_new_str(a, header->string));
        }
    }
    return info->len > 0 ? info : NULL;
}

struct val *identity_headers_take(struct kube_request *r, const struct identity_headers *names)
{
    struct val taken = {.type = VAL_MAP};
    struct val *previous = NULL;
    VAL_EACH (header, r->headers) {
        const char *key = header->key;
        if (find_name(names->user, key, false) != NULL ||
            find_name(names->uid, key, false) != NULL ||
            find_name(names->group, key, false) != NULL ||
            find_name(names->extra_prefix, key, true) != NULL) {
            val_add(&taken, key, val_clone(r->arena, val_detach_after(r->headers, previous)));
        } else {
            previous = header;
        }
    }
    return taken.len > 0 ? to_user_info(r->arena, &taken, names) : NULL;
}
