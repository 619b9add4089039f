/* certificates.c - see certificates.h.
 *
 * An invitation has the values of CARRIED. For each file of the inviter it has only the word
 * REQUIRED, and for its advertised URLs only their scheme. So it has no path and no key.
 */
#include "tools/pintle/up/certificates.h"

#include <openssl/err.h>
#include <stdlib.h>

#include "api/tls/issue.h"
#include "api/tls/name.h"
#include "api/tls/path.h"
#include "api/tls/pki.h"
#include "base/string_list.h"
#include "tools/cli/text.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/tls.h"
#include "tools/pintle/up/trial.h"

#define REQUIRED "required"
#define ONE_CA "one-ca" /* in an invitation: the inviter's clients can act as peers */
#define JWT "jwt"

#define MUTUAL_TLS                                                                                 \
    FLAG_KEYS(OPT_CERT_FILE, OPT_KEY_FILE, OPT_TRUSTED_CA_FILE, OPT_PEER_CERT_FILE,                \
              OPT_PEER_KEY_FILE, OPT_PEER_TRUSTED_CA_FILE)
#define CARRIED                                                                                    \
    FLAG_KEYS(OPT_CLIENT_CERT_AUTH, OPT_CLIENT_CERT_ALLOWED_HOSTNAME, OPT_AUTO_TLS,                \
              OPT_PEER_CLIENT_CERT_AUTH, OPT_PEER_CERT_ALLOWED_CN, OPT_PEER_CERT_ALLOWED_HOSTNAME, \
              OPT_PEER_SKIP_CLIENT_SAN_VERIFICATION, OPT_PEER_AUTO_TLS,                            \
              OPT_SELF_SIGNED_CERT_VALIDITY, OPT_CIPHER_SUITES, OPT_TLS_MIN_VERSION,               \
              OPT_TLS_MAX_VERSION, OPT_EXPOSED_PORTS, OPT_CORS, OPT_HOST_WHITELIST,                \
              OPT_ENABLE_GRPC_GATEWAY, OPT_AUTH_TOKEN_TTL, OPT_BCRYPT_COST,                        \
              OPT_SNAPSHOT_REQUIRE_ENCRYPTION, OPT_AUTO_COMPACTION_MODE, OPT_MAX_TXN_OPS,          \
              OPT_MAX_REQUEST_BYTES, OPT_MAX_CONCURRENT_STREAMS, OPT_GRPC_KEEPALIVE_MIN_TIME,      \
              OPT_GRPC_KEEPALIVE_INTERVAL, OPT_GRPC_KEEPALIVE_TIMEOUT,                             \
              OPT_WATCH_PROGRESS_NOTIFY_INTERVAL, OPT_FEATURE_GATES, OPT_MAX_LEARNERS,             \
              OPT_STRICT_RECONFIG_CHECK, OPT_PRE_VOTE, OPT_CORRUPT_CHECK_TIME,                     \
              OPT_COMPACT_HASH_CHECK_TIME)

static bool is_file(const struct flag *f)
{
    return str_ends(f->name, "-file");
}

static bool has(const struct host *h, const struct flag_key *key)
{
    return host_setting(h, key)[0] != '\0';
}

static bool is_on(const struct host *h, const struct flag_key *key)
{
    bool value = false;
    return text_bool(host_setting(h, key), &value, &(struct err_ctx){{0}}) == OK && value;
}

/* As host_setting, for any list of settings. */
static const char *value_in(const struct host *h, const char *const *settings, const char *name)
{
    return str_or(setting_in(h->overrides, name), str_or(setting_in(settings, name), ""));
}

bool certificates_are_given(struct host *h)
{
    bool is_given = false;
    for (const struct flag *f = up_tls_flags; f->name != NULL; f++) {
        is_given |= host_given(h, f->name) != NULL;
    }
    return is_given;
}

/* --- choosing --- */

/* Whether the host has no settings for the cluster of h->cas yet. */
static bool is_newcomer(const struct host *h)
{
    return h->saved == NULL || !str_eq(str_or(h->record.cas.name, ""), str_or(h->cas.name, ""));
}

static bool is_invited(const struct host *h)
{
    return host_has_operators_tls(h) && is_newcomer(h) && h->invited != NULL;
}

const char *certificates_invited_scheme(struct host *h, const struct flag_key *advertised)
{
    if (!is_invited(h)) {
        return NULL;
    }
    return str_eq(str_or(setting_in(h->invited, advertised->name), ""), "http") ? "http" : "https";
}

static void drop(struct host *h, const char *name)
{
    const char *const *kept = NULL;
    STRINGS_EACH (setting, h->settings) {
        bool is_it = setting_in(STRINGS(*setting), name) != NULL;
        kept = is_it ? kept : string_list_with(h->arena, kept, *setting);
    }
    h->settings = kept;
}

bool certificates_were_operators(struct host *h)
{
    const char *state_dir = str_or(setting_in(h->saved, OPT_STATE_DIR->name), h->state_dir);
    return !str_eq(str_or(setting_in(h->saved, OPT_CERT_FILE->name), ""),
                   path_join(h->arena, state_dir, STATE_SERVER ".crt"));
}

/* A host that moves between the two kinds of clusters keeps no TLS setting of the former one.
 * Returns whether it has saved ones that it keeps. */
static bool drop_other_kind(struct host *h)
{
    if (h->saved == NULL || certificates_were_operators(h) == host_has_operators_tls(h)) {
        return h->saved != NULL;
    }
    for (const struct flag *f = up_tls_flags; f->name != NULL; f++) {
        drop(h, f->name);
    }
    FLAG_KEYS_EACH (key, CARRIED) {
        drop(h, (*key)->name);
    }
    return false;
}

/* Makes the paths in the value of --auth-token absolute. */
static const char *with_full_paths(struct host *h, const char *value)
{
    const char **options = str_split(h->arena, value, ',');
    for (const char **option = options; *option != NULL; option++) {
        const char *key = strstr(*option, "-key=");
        if (key != NULL) {
            *option = str_printf(h->arena, "%.*s-key=%s", (int)(key - *option), *option,
                                 host_full_path(h, key + strlen("-key=")));
        }
    }
    return str_join(h->arena, options, ",");
}

static void take_flags(struct host *h)
{
    for (const struct flag *f = up_tls_flags; f->name != NULL; f++) {
        if (host_given(h, f->name) == NULL) {
            continue;
        }
        const char *value = shared_flag_text(h->arena, f, host_given(h, f->name));
        if (value[0] == '\0') {
            drop(h, f->name);
        } else {
            host_set(h, f->name,
                     is_file(f)                              ? host_full_path(h, value)
                     : str_eq(f->name, OPT_AUTH_TOKEN->name) ? with_full_paths(h, value)
                                                             : value);
        }
    }
}

/* Turning TLS on or off takes several steps on every host, and changes the clients too. */
static void refuse_switch(struct host *h, const char *const *before)
{
    FLAG_KEYS_EACH (key, MUTUAL_TLS) {
        bool had = value_in(h, before, (*key)->name)[0] != '\0';
        if (host_given(h, (*key)->name) != NULL && has(h, *key) != had) {
            host_fail(h,
                      "this cluster runs %s --%s, and a flag only changes the path of a file. To "
                      "turn TLS %s, change %s on each member in turn.",
                      had ? "with" : "without", (*key)->name, had ? "off" : "on",
                      h->overrides_file);
        }
    }
}

static void require_invited(struct host *h)
{
    const char *const *missing = NULL;
    for (const struct flag *f = up_tls_flags; f->name != NULL; f++) {
        const char *value = value_in(h, h->settings, f->name);
        if (str_eq(str_or(setting_in(h->invited, f->name), ""), REQUIRED) &&
            (is_file(f) ? value[0] == '\0' : !str_starts(value, JWT))) {
            missing = string_list_with(h->arena, missing, f->name);
        }
    }
    if (missing != NULL) {
        host_fail(h, "the members of this cluster have their own files, so this host needs --%s",
                  str_join(h->arena, missing, ", --"));
    }
}

static void require_mutual_tls(struct host *h)
{
    const char *const *missing = NULL;
    FLAG_KEYS_EACH (key, MUTUAL_TLS) {
        missing = has(h, *key) ? missing : string_list_with(h->arena, missing, (*key)->name);
    }
    if (missing != NULL) {
        host_fail(h, "without an invitation, a cluster with your own certificates also needs --%s",
                  str_join(h->arena, missing, ", --"));
    }
}

void certificates_choose(struct host *h)
{
    bool has_saved = drop_other_kind(h);
    if (!host_has_operators_tls(h)) {
        if (certificates_are_given(h)) {
            host_fail(h,
                      "this cluster has CAs of its own, so it takes no flag for certificates or "
                      "tokens. Other settings of the server go into %s.",
                      h->overrides_file);
        }
        return;
    }
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_TLS_SAN, OPT_SHARED_TLS_SAN)) {
        if (host_given(h, (*key)->name) != NULL) {
            host_fail(h,
                      "the certificates are yours, so have your CA add the names of --%s to them",
                      (*key)->name);
        }
    }
    if (is_invited(h)) {
        FLAG_KEYS_EACH (key, CARRIED) {
            drop(h, (*key)->name);
            if (setting_in(h->invited, (*key)->name) != NULL) {
                host_set(h, (*key)->name, setting_in(h->invited, (*key)->name));
            }
        }
        take_flags(h);
        require_invited(h);
        refuse_switch(h, h->invited);
    } else if (has_saved) {
        take_flags(h);
        refuse_switch(h, h->saved);
    } else if (certificates_are_given(h)) {
        host_set(h, OPT_CLIENT_CERT_AUTH->name, "true");
        host_set(h, OPT_PEER_CLIENT_CERT_AUTH->name, "true");
        host_set(h, OPT_MAX_LEARNERS->name, HOST_LEARNERS_MAX);
        take_flags(h);
        require_mutual_tls(h);
    }
}

/* --- checking --- */

/* It is empty if the file cannot be read. Other checks report that. */
static struct slice read_pem(struct host *h, const char *path)
{
    const char *unread = NULL;
    return file_read(h->arena, str_or(path, ""), &unread);
}

/* Whether the peer port takes the certificates of clients. The administrator's file may show an
 * intermediate CA that links the two CAs. */
static bool has_one_ca(struct host *h, const char *const *settings)
{
    struct arena *a = h->arena;
    if (value_in(h, settings, OPT_PEER_CERT_ALLOWED_CN->name)[0] != '\0' ||
        value_in(h, settings, OPT_PEER_CERT_ALLOWED_HOSTNAME->name)[0] != '\0') {
        return false;
    }
    const char *const *clients = string_list_concat(
        a, pki_split(a, read_pem(h, value_in(h, settings, OPT_TRUSTED_CA_FILE->name))),
        pki_split(a, read_pem(h, h->admin.tls.cert_file)));
    bool is_shared = false;
    STRINGS_EACH (
        ca, pki_split(a, read_pem(h, value_in(h, settings, OPT_PEER_TRUSTED_CA_FILE->name)))) {
        STRINGS_EACH (client, clients) {
            is_shared |=
                str_eq(*client, *ca) || pki_is_signed_by(slice_str(*client), slice_str(*ca));
        }
    }
    return is_shared;
}

static bool has_changed(const struct host *h, const char *name)
{
    return !str_eq(value_in(h, h->settings, name), value_in(h, h->saved, name));
}

/* Only what this command changes is tried. A flaw that an adopted member has had all along must not
 * keep it from starting. */
void certificates_check(struct host *h)
{
    bool has_new_file = false;
    for (const struct flag *f = up_tls_flags; f->name != NULL; f++) {
        has_new_file |= host_given(h, f->name) != NULL && has_changed(h, f->name);
    }
    bool has_moved = h->saved != NULL && (has_changed(h, OPT_ADVERTISE_CLIENT_URLS->name) ||
                                          has_changed(h, OPT_INITIAL_ADVERTISE_PEER_URLS->name));
    if (!host_has_operators_tls(h) || !(has_new_file || has_moved)) {
        return;
    }
    const char *flaw = h->is_service ? host_ask_service(h, TRIAL_TLS, h->state_dir)
                                     : trial_answer(h->arena, TRIAL_TLS, h->state_dir,
                                                    (char **)(uintptr_t)host_variables(h));
    if (flaw[0] != '\0') {
        host_fail(h, "the member could not use these certificates: %s", flaw);
    }
    bool had_one_ca =
        is_newcomer(h) ? setting_in(h->invited, ONE_CA) != NULL : has_one_ca(h, h->saved);
    if (!had_one_ca && has_one_ca(h, h->settings)) {
        host_fail(h, "the peer port would trust the clients' CA, so every client could act as a "
                     "member. Use another CA for the peers, or name them with "
                     "--peer-cert-allowed-cn or --peer-cert-allowed-hostname.");
    }
}

/* Fails unless a CA of `ca_file` vouches for the certificate in `file`, as in a handshake. */
static void verify(struct host *h, const char *file, bool of_client, const char *ca_file)
{
    struct slice pem = read_pem(h, file);
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *x = X509_STORE_CTX_new();
    STACK_OF(X509) *chain = sk_X509_new_null();
    ASSERT(store != NULL && x != NULL && chain != NULL);
    for (X509 *next = NULL; (next = tls_pem_next_certificate(&pem)) != NULL;) {
        ASSERT(sk_X509_push(chain, next) > 0);
    }
    const char *why = "a file cannot be read, or has no certificate";
    if (sk_X509_num(chain) > 0 && tls_pem_trust(store, read_pem(h, ca_file), &h->ec) == OK &&
        X509_STORE_CTX_init(x, store, sk_X509_value(chain, 0), chain) == 1) {
        enum tls_flaw flaw = tls_path_find(x, of_client);
        why = flaw == TLS_NO_FLAW ? NULL : X509_verify_cert_error_string(tls_flaw_code(flaw));
    }
    X509_STORE_CTX_free(x);
    sk_X509_pop_free(chain, X509_free);
    X509_STORE_free(store);
    ERR_clear_error();
    if (why != NULL) {
        host_fail(h, "%s does not vouch for %s: %s", ca_file, file, why);
    }
}

const char *certificates_admin_user(struct host *h)
{
    struct slice pem = read_pem(h, h->admin.tls.cert_file);
    X509 *certificate = is_on(h, OPT_CLIENT_CERT_AUTH) ? tls_pem_next_certificate(&pem) : NULL;
    char *found = certificate != NULL ? tls_common_name(certificate) : NULL;
    const char *name = found != NULL ? str_copy(h->arena, found) : NULL;
    free(found);
    X509_free(certificate);
    return name;
}

/* The new store has no password, so nobody could ever get in if these files did not work. */
const char *certificates_check_founder(struct host *h)
{
    require_mutual_tls(h);
    const struct client_tls *admin = &h->admin.tls;
    if (!is_on(h, OPT_CLIENT_CERT_AUTH) || !is_on(h, OPT_PEER_CLIENT_CERT_AUTH)) {
        host_fail(h, "a new cluster needs --client-cert-auth and --peer-client-cert-auth");
    }
    /* host_choose_admin falls back on the member's own certificate. */
    if (h->admin.user != NULL ||
        (host_given(h, OPT_CERT->name) == NULL &&
         str_eq(str_or(admin->cert_file, ""), host_setting(h, OPT_CERT_FILE)))) {
        host_fail(h, "a new cluster needs an administrator's --cert and --key, and no --user");
    }
    verify(h, admin->cert_file, true, host_setting(h, OPT_TRUSTED_CA_FILE));
    verify(h, host_setting(h, OPT_CERT_FILE), false, admin->ca_file);
    struct tls_pair pair;
    const char *why =
        tls_pair_init(&pair, read_pem(h, admin->cert_file), read_pem(h, admin->key_file));
    const char *name = why == NULL ? certificates_admin_user(h) : NULL;
    tls_pair_deinit(&pair);
    if (name == NULL) {
        host_fail(h, "cannot use --cert and --key for an administrator: %s",
                  str_or(why, "the certificate has no common name"));
    }
    return name;
}

/* --- telling --- */

static size_t count_urls(struct host *h, const struct flag_key *key, bool is_secure)
{
    size_t n = 0;
    STRINGS_EACH (url, has(h, key) ? str_split(h->arena, host_setting(h, key), ',') : NULL) {
        n += url_is_secure(str_trim(h->arena, *url)) == is_secure;
    }
    return n;
}

const char *const *certificates_invite(struct host *h)
{
    struct arena *a = h->arena;
    const char *const *list =
        has_one_ca(h, h->settings) ? setting_with(a, NULL, ONE_CA, "true") : NULL;
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_ADVERTISE_CLIENT_URLS, OPT_INITIAL_ADVERTISE_PEER_URLS)) {
        list =
            setting_with(a, list, (*key)->name, count_urls(h, *key, true) > 0 ? "https" : "http");
    }
    FLAG_KEYS_EACH (key, CARRIED) {
        list = has(h, *key) ? setting_with(a, list, (*key)->name, host_setting(h, *key)) : list;
    }
    for (const struct flag *f = up_tls_flags; f->name != NULL; f++) {
        if (is_file(f) && value_in(h, h->settings, f->name)[0] != '\0') {
            list = setting_with(a, list, f->name, REQUIRED);
        }
    }
    bool has_jwt = str_starts(host_setting(h, OPT_AUTH_TOKEN), JWT);
    return has_jwt ? setting_with(a, list, OPT_AUTH_TOKEN->name, REQUIRED) : list;
}

bool certificates_are_automatic(struct host *h, bool is_peer)
{
    return is_on(h, is_peer ? OPT_PEER_AUTO_TLS : OPT_AUTO_TLS) &&
           !has(h, is_peer ? OPT_PEER_CERT_FILE : OPT_CERT_FILE);
}

struct client_tls certificates_for_peers(struct host *h)
{
    return (struct client_tls){
        .ca_file = host_file(h, OPT_PEER_TRUSTED_CA_FILE),
        .cert_file =
            str_or(host_file(h, OPT_PEER_CLIENT_CERT_FILE), host_file(h, OPT_PEER_CERT_FILE)),
        .key_file = str_or(host_file(h, OPT_PEER_CLIENT_KEY_FILE), host_file(h, OPT_PEER_KEY_FILE)),
        .insecure_skip_verify = certificates_are_automatic(h, true)};
}

bool certificates_are_mutual(struct host *h, bool is_peer)
{
    return has(h, is_peer ? OPT_PEER_TRUSTED_CA_FILE : OPT_TRUSTED_CA_FILE) ||
           is_on(h, is_peer ? OPT_PEER_CLIENT_CERT_AUTH : OPT_CLIENT_CERT_AUTH);
}

const char *certificates_describe(struct host *h, bool is_peer)
{
    size_t n_plain = 0, n_secure = 0;
    FLAG_KEYS_EACH (key, is_peer ? FLAG_KEYS(OPT_LISTEN_PEER_URLS)
                                 : FLAG_KEYS(OPT_LISTEN_CLIENT_URLS, OPT_LISTEN_CLIENT_HTTP_URLS)) {
        n_plain += count_urls(h, *key, false);
        n_secure += count_urls(h, *key, true);
    }
    bool is_mutual = certificates_are_mutual(h, is_peer);
    return n_secure == 0 ? "no TLS"
           : n_plain > 0 ? "URLs with and without TLS"
           : is_mutual   ? "mutual TLS"
                         : "TLS without client certificates";
}
