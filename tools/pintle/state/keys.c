/* keys.c - see keys.h. */
#include "tools/pintle/state/keys.h"

#include <sys/mman.h>
#include <unistd.h>

#include "api/client/client.h"
#include "api/tls/issue.h"
#include "api/tls/pki.h"
#include "base/files.h"

#define NAME_BYTES 128
/* How long a certificate of keys_issue_root is valid. That is more than the clocks of two hosts
 * should ever differ. */
#define COMMAND_DAYS 30

static const char *text_of(struct slice pem)
{
    ASSERT(pem.len > 0);
    return (const char *)pem.data;
}

/* A new key, and a certificate for it. */
static struct credentials issue(struct arena *a, const struct pki_certificate *wanted)
{
    struct slice key = pki_make_key(a);
    struct slice pem;
    struct tls_subject subject = tls_subject_of(tls_pem_private_key(key), wanted->organization,
                                                wanted->common_name, wanted->hosts);
    ASSERT(pki_sign(a, wanted, &subject, &pem, NULL) == OK);
    tls_subject_deinit(&subject);
    return (struct credentials){.certificate = text_of(pem), .key = text_of(key)};
}

/* Each CA gets a name of its own, because clients find an issuer by its name. */
static struct authority create_authority(struct arena *a, const char *purpose)
{
    const char *name = str_printf(a, "Pintle %s CA %.8s", purpose, pki_digest(a, pki_make_key(a)));
    const struct credentials made =
        issue(a, &(struct pki_certificate){.common_name = name, .days = KEYS_CA_DAYS});
    return (struct authority){made.certificate, made.key, "", ""};
}

struct authorities keys_create(struct arena *a)
{
    return (struct authorities){create_authority(a, "client"), create_authority(a, "peer"), NULL,
                                NULL};
}

struct authorities keys_of_operator(const char *name)
{
    const struct authority none = {"", "", "", ""};
    return (struct authorities){none, none, NULL, name};
}

bool keys_are_operators(const struct authorities *cas)
{
    return cas->name != NULL;
}

static bool is_whole(const struct authority *ca)
{
    struct slice certificate = slice_str(ca->certificate);
    struct tls_pair pair;
    bool can_sign = tls_pair_init(&pair, certificate, slice_str(ca->key)) == NULL &&
                    EVP_PKEY_is_a(pair.key, "EC") && pki_is_signed_by(certificate, certificate);
    /* A private key's file also holds the public key, which still matches the certificate if only
     * the secret part is damaged. The pairwise check detects that. */
    EVP_PKEY_CTX *context = can_sign ? EVP_PKEY_CTX_new(pair.key, NULL) : NULL;
    can_sign = context != NULL && EVP_PKEY_pairwise_check(context) == 1;
    EVP_PKEY_CTX_free(context);
    tls_pair_deinit(&pair);
    bool has_old = ca->old[0] != '\0' || ca->cross[0] != '\0';
    return can_sign && (!has_old || pki_is_signed_by(slice_str(ca->cross), slice_str(ca->old)));
}

enum err keys_check(const struct authorities *cas, struct err_ctx *ec)
{
    if (keys_are_operators(cas)) { /* the name becomes a part of the names of files and roles */
        size_t len = strspn(cas->name, "abcdefghijklmnopqrstuvwxyz0123456789-");
        return str_starts(cas->name, KEYS_OPERATOR_PREFIX) && cas->name[len] == '\0' &&
                       len < NAME_BYTES
                   ? OK
                   : err_set(ec, ERR_INVALID, "the cluster's name is damaged");
    }
    return is_whole(&cas->client) && is_whole(&cas->peer)
               ? OK
               : err_set(ec, ERR_INVALID, "a CA or its key is missing or damaged");
}

static const char *fingerprint_of(struct arena *a, const char *certificate)
{
    return str_printf(a, "%.32s", str_or(pki_fingerprint(a, slice_str(certificate)), ""));
}

const char *keys_fingerprint(struct arena *a, const struct authorities *cas)
{
    return keys_are_operators(cas) ? cas->name : fingerprint_of(a, cas->client.certificate);
}

const char *keys_old_fingerprint(struct arena *a, const struct authorities *cas)
{
    return keys_are_being_replaced(cas) ? fingerprint_of(a, cas->client.old) : NULL;
}

static struct authority follow(struct arena *a, const struct authority *old, struct authority next)
{
    struct tls_pair signer;
    char name[NAME_BYTES] = "";
    X509 *certificate = tls_pem_certificate(slice_str(next.certificate));
    (void)X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, name,
                                    sizeof(name));
    X509_free(certificate);
    ASSERT(tls_pair_init(&signer, slice_str(old->certificate), slice_str(old->key)) == NULL);
    next.old = old->certificate;
    next.cross = text_of(pki_sign_authority(a, slice_str(next.key), name, &signer));
    tls_pair_deinit(&signer);
    return next;
}

struct authorities keys_replace(struct arena *a, const struct authorities *cas)
{
    const struct authorities next = keys_create(a);
    return (struct authorities){
        follow(a, &cas->client, next.client), follow(a, &cas->peer, next.peer),
        host_record_append(a, cas->former, STRINGS(keys_fingerprint(a, cas))), NULL};
}

void keys_drop_old(struct authorities *cas)
{
    cas->client.old = cas->client.cross = cas->peer.old = cas->peer.cross = "";
}

bool keys_are_being_replaced(const struct authorities *cas)
{
    return cas->client.old[0] != '\0';
}

bool keys_are_old_dropped(struct arena *a, const struct authorities *cas, const char *const *noted)
{
    return keys_are_being_replaced(cas) && str_in(keys_fingerprint(a, cas), noted) &&
           !str_in(keys_old_fingerprint(a, cas), noted);
}

const char *keys_newest(struct arena *a, const struct authorities *cas, const char *const *noted)
{
    const char *own = keys_fingerprint(a, cas);
    STRINGS_EACH (other, keys_are_being_replaced(cas) ? NULL : noted) {
        if (!str_eq(*other, own) && !str_in(*other, cas->former)) {
            return *other;
        }
    }
    return own;
}

enum keys_relation keys_compare(struct arena *a, const struct authorities *own,
                                const struct authorities *other)
{
    const char *own_print = keys_fingerprint(a, own);
    const char *other_print = keys_fingerprint(a, other);
    if (str_eq(own_print, other_print)) {
        return KEYS_SAME;
    }
    if (str_in(other_print, own->former)) {
        return KEYS_OLDER;
    }
    /* If two hosts have each run `up --new-cas` on the same old CAs, neither result descends from
     * the other. Each then counts as newer than the other, so that the operator can move either
     * host to the other's CAs. */
    bool is_sibling =
        keys_are_being_replaced(own) && str_in(fingerprint_of(a, own->client.old), other->former);
    return is_sibling || str_in(own_print, other->former) ? KEYS_NEWER : KEYS_UNRELATED;
}

static const char *trusted_of(struct arena *a, const struct authority *ca)
{
    return str_printf(a, "%s%s", ca->certificate, ca->old);
}

struct credentials keys_issue_client(struct arena *a, const struct authorities *cas,
                                     const char *user, int days)
{
    const struct pki_issuer issuer = {cas->client.certificate, cas->client.key};
    /* Some libraries refuse a certificate without any subject, so each has an organization. */
    struct credentials made = issue(a, &(struct pki_certificate){.issuer = &issuer,
                                                                 .common_name = user,
                                                                 .organization = "Pintle clients",
                                                                 .usage = "clientAuth",
                                                                 .days = days});
    made.certificate = str_printf(a, "%s%s", made.certificate, cas->client.cross);
    made.trusted = trusted_of(a, &cas->client);
    return made;
}

static enum err keep_in_memory(struct arena *a, struct credentials made, struct client_tls *out,
                               struct err_ctx *ec)
{
    const char *const texts[] = {made.trusted, made.certificate, made.key};
    const char *paths[ARRAY_LEN(texts)];
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        int fd = memfd_create("tls", MFD_CLOEXEC);
        if (fd < 0 || write(fd, texts[i], strlen(texts[i])) != (ssize_t)strlen(texts[i])) {
            return files_fail("create", "a file in memory", ec);
        }
        paths[i] = str_printf(a, "/proc/self/fd/%d", fd);
    }
    *out = (struct client_tls){.ca_file = paths[0], .cert_file = paths[1], .key_file = paths[2]};
    return OK;
}

enum err keys_issue_root(struct arena *a, const struct authorities *cas, struct client_tls *out,
                         struct err_ctx *ec)
{
    return keep_in_memory(a, keys_issue_client(a, cas, "root", COMMAND_DAYS), out, ec);
}

enum err keys_issue_server(struct arena *a, const struct authorities *cas, const char *address,
                           struct client_tls *out, struct err_ctx *ec)
{
    const struct pki_issuer issuer = {cas->client.certificate, cas->client.key};
    struct credentials made = issue(a, &(struct pki_certificate){.issuer = &issuer,
                                                                 .common_name = "blank host",
                                                                 .hosts = STRINGS(address),
                                                                 .usage = "serverAuth",
                                                                 .days = KEYS_MEMBER_DAYS});
    made.trusted = trusted_of(a, &cas->client);
    return keep_in_memory(a, made, out, ec);
}

static enum err write_trusted(struct arena *a, const char *path, const struct authority *ca,
                              struct err_ctx *ec)
{
    struct slice text = slice_str(trusted_of(a, ca));
    return file_holds(path, text) ? OK : replace_file(path, text, 0644, ec);
}

enum err keys_write(struct arena *a, const char *state_dir, const struct authorities *cas,
                    const struct member_names *names, struct err_ctx *ec)
{
    /* The client CA signs the client port's certificate, whose common name is the member's name.
     * That certificate lacks clientAuth, so it cannot be used to log in as a user of that name. */
    const struct {
        const char *stem, *name, *usage, *const *hosts;
        const struct authority *ca;
    } leaves[] = {
        {STATE_PEER, names->name, "serverAuth,clientAuth", names->peer_hosts, &cas->peer},
        {STATE_SERVER, names->name, "serverAuth", names->client_hosts, &cas->client},
        {STATE_ROOT, "root", "clientAuth", NULL, &cas->client},
    };
    enum err e = write_trusted(a, path_join(a, state_dir, STATE_CLIENT_CA), &cas->client, ec);
    if (e == OK) {
        e = write_trusted(a, path_join(a, state_dir, STATE_PEER_CA), &cas->peer, ec);
    }
    for (size_t i = 0; e == OK && i < ARRAY_LEN(leaves); i++) {
        const struct pki_issuer issuer = {leaves[i].ca->certificate, leaves[i].ca->key};
        const struct pki_certificate wanted = {.stem = path_join(a, state_dir, leaves[i].stem),
                                               .issuer = &issuer,
                                               .common_name = leaves[i].name,
                                               .hosts = leaves[i].hosts,
                                               .usage = leaves[i].usage,
                                               .days = KEYS_MEMBER_DAYS,
                                               .chain = leaves[i].ca->cross};
        e = pki_issue_certificate(a, &wanted, ec);
    }
    return e;
}

bool keys_are_due(struct arena *a, const char *state_dir, const struct authorities *cas)
{
    STRINGS_EACH (stem, STRINGS(STATE_PEER, STATE_SERVER, STATE_ROOT)) {
        const char *unread = NULL; /* an unreadable file counts as due; keys_write reports why */
        if (pki_is_due(pki_validity_of_files(a, path_join(a, state_dir, *stem), &unread),
                       KEYS_MEMBER_DAYS)) {
            return true;
        }
    }
    return !file_holds(path_join(a, state_dir, STATE_CLIENT_CA),
                       slice_str(trusted_of(a, &cas->client))) ||
           !file_holds(path_join(a, state_dir, STATE_PEER_CA),
                       slice_str(trusted_of(a, &cas->peer)));
}
