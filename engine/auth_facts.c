/* auth_facts.c - see auth_facts.h. */
#include "engine/auth_facts.h"

#include "base/text.h"
#include "base/url_escape.h"
#include "engine/auth_internal.h"

static void add(struct bytes *out, const char *before, struct slice field)
{
    bytes_add_str(out, before);
    url_escape(out, field, URL_PATH);
}

char *auth_facts(struct auth *a, struct arena *arena, uint64_t *revision)
{
    struct bytes out = {0};
    auth_lock_read(a);
    *revision = auth_revision(a);
    bytes_add_str(&out, auth_enabled(a) ? "" : FACT_OPEN "\n");
    for (size_t i = 0; i < a->users.n; i++) {
        const struct user *u = a->users.v[i];
        add(&out, "user ", slice_str(u->name));
        add(&out, "\npassword ", slice_str(u->name));
        add(&out, " ",
            slice_str(u->no_password
                          ? FACT_NO_PASSWORD
                          : str_base64(arena, bytes_slice(&u->password), BASE64_PADDED)));
        for (size_t k = 0; k < u->n_roles; k++) {
            add(&out, "\ngrant ", slice_str(u->name));
            add(&out, " ", slice_str(u->roles[k]));
        }
        bytes_add_str(&out, "\n");
    }
    for (size_t i = 0; i < a->roles.n; i++) {
        const struct role *r = a->roles.v[i];
        add(&out, "role ", slice_str(r->name));
        for (size_t k = 0; k < r->n; k++) {
            add(&out, "\npermission ", slice_str(r->name));
            add(&out, " ", permission_key(&r->v[k]));
            add(&out, " ", permission_end(&r->v[k]));
            bytes_printf(&out, " %d", r->v[k].type);
        }
        bytes_add_str(&out, "\n");
    }
    auth_unlock(a);
    return str_take_bytes(arena, &out);
}
