/* credentials.c - how a command reaches a cluster that has the operator's certificates; see host.h. */
#include <unistd.h>

#include "tools/pintle/state/keys.h"
#include "tools/pintle/up/certificates.h"

/* `invite` has none of these flags, and its --user means an application. */
static const char *given(struct host *h, const struct flag_key *key)
{
    bool has_flags = flags_find(&h->flags, OPT_CACERT->name, &(size_t){0});
    return has_flags ? flag_text(&h->flags, key) : "";
}

static const char *given_file(struct host *h, const struct flag_key *key)
{
    return given(h, key)[0] != '\0' ? host_full_path(h, given(h, key)) : "";
}

struct admin host_given_admin(struct host *h)
{
    struct arena *a = h->arena;
    struct admin admin = admin_of_variables(
        a, STRINGS(str_printf(a, "ETCDCTL_CACERT=%s", given_file(h, OPT_CACERT)),
                   str_printf(a, "ETCDCTL_CERT=%s", given_file(h, OPT_CERT)),
                   str_printf(a, "ETCDCTL_KEY=%s", given_file(h, OPT_KEY)),
                   str_printf(a, "ETCDCTL_USER=%s", given(h, OPT_USER)),
                   str_printf(a, "ETCDCTL_PASSWORD=%s", given(h, OPT_PASSWORD))));
    if ((admin.tls.cert_file == NULL) != (admin.tls.key_file == NULL)) {
        host_fail(h, "--cert and --key go together");
    }
    if (admin.user == NULL && admin.password != NULL) {
        host_fail(h, "--password needs --user");
    }
    return admin;
}

/* A stored path that is one of the member's own files follows a flag that moves that file. */
static const char *followed(const struct host *h, const char *path, const struct flag_key *key)
{
    bool is_own = path != NULL && str_eq(path, str_or(setting_in(h->saved, key->name), ""));
    return is_own ? str_or(setting_in(h->settings, key->name), path) : path;
}

void host_choose_admin(struct host *h)
{
    struct admin admin = host_given_admin(h);
    if (admin.user != NULL && admin.password == NULL && h->typed_password == NULL) {
        h->typed_password = str_copy(h->arena, str_or(getpass("Password: "), ""));
    }
    admin.password = str_or(admin.password, h->typed_password);
    const char *error = NULL;
    struct admin stored = admin_load(h->arena, h->state_dir, &error);
    stored.tls.ca_file = followed(h, stored.tls.ca_file, OPT_TRUSTED_CA_FILE);
    stored.tls.cert_file = followed(h, stored.tls.cert_file, OPT_CERT_FILE);
    stored.tls.key_file = followed(h, stored.tls.key_file, OPT_KEY_FILE);
    /* The stored password is for the recorded cluster, and an invitation may be of another one. */
    if (!h->is_adopting && !str_eq(str_or(h->record.cas.name, h->cas.name), h->cas.name)) {
        stored.user = stored.password = NULL;
    }
    admin = admin_merge(admin, stored);
    if (error != NULL) {
        host_fail(h, "%s", error);
    }
    const struct admin own = {.tls = {.ca_file = host_file(h, OPT_TRUSTED_CA_FILE)}};
    h->admin = admin_merge(admin_merge(admin, h->admin), own);
    /* A port that asks for no certificate is shown none. The member's own may lack clientAuth. */
    if (h->admin.tls.cert_file == NULL && own.tls.ca_file != NULL) {
        h->admin.tls.cert_file = host_file(h, OPT_CERT_FILE);
        h->admin.tls.key_file = host_file(h, OPT_KEY_FILE);
    }
    const char *detour = h->tls.detour;
    h->tls = h->admin.tls;
    h->tls.detour = detour;
    h->tls.insecure_skip_verify |= certificates_are_automatic(h, false);
}

static bool has_new_admin(struct host *h)
{
    return !file_holds(path_join(h->arena, h->state_dir, STATE_ADMIN),
                       slice_str(admin_text(h->arena, &h->admin)));
}

void host_write_admin(struct host *h)
{
    if (keys_are_operators(&h->cas) && has_new_admin(h)) {
        host_change(h, "store the administrator's credentials");
        host_check(h, replace_file(path_join(h->arena, h->state_dir, STATE_ADMIN),
                                   slice_str(admin_text(h->arena, &h->admin)), 0600, &h->ec));
    }
}
