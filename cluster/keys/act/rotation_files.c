/* rotation_files.c - see keys.h. */
#include <openssl/rand.h>

#include "api/kube/jws/jws.h"
#include "api/tls/issue.h"
#include "api/tls/pki.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/authority.h"
#include "cluster/keys/act/keys.h"
#include "cluster/settings/act/shared.h"
#include "cluster/settings/encryption.h"
#include "cluster/system/rsa_keys.h"

#define ID_DIGITS 12

struct rotation rotation_installed(struct arena *a, const struct host *host, const char **error)
{
    return rotation_parse(a, datadir_read(a, host, ROTATION_FILE, error));
}

/* Makes the new content of the token key's file. Outside verifiers of tokens may know only RSA, so
 * a file that has an RSA key also has one afterwards. */
static void make_token_keys(struct arena *a, struct task *task, const char *const *parts,
                            struct rotation_keys *keys)
{
    bool replaces = parts[0] == NULL || str_in(rotation_part_names[ROTATE_TOKEN_KEY], parts);
    bool wants_rsa = str_in(rotation_part_names[ROTATE_RSA_TOKEN_KEY], parts);
    struct jws_keys old = {0};
    if (jws_keys_add(&old, a, keys->old_keys[ROTATE_TOKEN_KEY], true, NULL) != OK) {
        keys->old_keys[ROTATE_TOKEN_KEY] = slice_str(""); /* an unusable key counts as missing */
    }
    for (size_t i = 0; replaces && i < old.n; i++) {
        wants_rsa = wants_rsa || EVP_PKEY_is_a(old.keys[i].key, "RSA");
    }
    bool is_rsa_only = old.n > 0 && EVP_PKEY_is_a(old.keys[0].key, "RSA");
    struct slice first = is_rsa_only              ? slice_str("")
                         : replaces || old.n == 0 ? pki_make_key(a)
                                                  : tls_pem_of_key(a, old.keys[0].key);
    jws_keys_deinit(&old);
    struct slice rsa = wants_rsa ? pki_make_rsa_key(a, task) : slice_str("");
    keys->keys[ROTATE_TOKEN_KEY] = slice_str(str_printf(a, "%s%s", first.data, rsa.data));
    keys->keys[ROTATE_RSA_TOKEN_KEY] = is_rsa_only ? slice_str("") : rsa;
}

/* Signs the certificate of a new CA. Its name includes the rotation's id, because a certificate
 * refers to its CA by name, and some clients try only one CA of each name. */
static struct slice certify(struct arena *a, const struct rotation_keys *keys,
                            enum rotation_part part, const struct tls_pair *issuer)
{
    const char *name =
        str_printf(a, AUTHORITY_NAME_PREFIX "%s@%s", rotation_part_names[part], keys->id);
    return pki_sign_authority(a, keys->keys[part], name, issuer);
}

const char *rotation_chain(struct arena *a, const struct host *host, const char **error)
{
    struct slice chain = datadir_read(a, host, ROTATION_CHAIN, error);
    const char *key = pki_fingerprint(a, chain);
    const char *signer = pki_fingerprint(a, datadir_read(a, host, "authority/ca.crt", error));
    return key != NULL && signer != NULL && str_eq(key, signer) ? (const char *)chain.data : "";
}

/* Most programs read ca.crt only once. So the old CA cross-signs the new one, and the API presents
 * that certificate, which lets those programs still verify it. */
static struct slice make_chain(struct arena *a, const struct host *host,
                               const struct rotation_keys *keys, const char **error)
{
    struct tls_pair old;
    bool can_sign =
        tls_pair_init(&old, keys->old_certificates[ROTATE_CA], keys->old_keys[ROTATE_CA]) == NULL;
    const char *chain = can_sign ? str_of_slice(a, certify(a, keys, ROTATE_CA, &old)) : "";
    tls_pair_deinit(&old);
    const char *const *earlier = pki_split(a, slice_str(rotation_chain(a, host, error)));
    for (size_t i = 0; chain[0] != '\0' && earlier[i] != NULL && i + 1 < ROTATION_CHAIN_MAX; i++) {
        chain = str_printf(a, "%s%s", chain, earlier[i]);
    }
    return slice_str(chain);
}

struct rotation_keys rotation_make_keys(struct arena *a, const struct host *host, struct task *task,
                                        const char *const *parts, const char **error)
{
    struct rotation_keys keys = {.id = str_printf(a, "%.*s", ID_DIGITS, shared_random(a))};
    for (enum rotation_part part = 0; part <= ROTATE_TOKEN_KEY; part++) {
        keys.old_keys[part] = datadir_read(a, host, rotation_file_of(a, part, ".key"), error);
        if (part != ROTATE_TOKEN_KEY) {
            keys.keys[part] = pki_make_key(a);
            struct slice old = datadir_read(a, host, rotation_file_of(a, part, ".crt"), error);
            keys.old_certificates[part] = slice_str(str_join(a, pki_split(a, old), ""));
            keys.certificates[part] = certify(a, &keys, part, NULL);
        }
    }
    keys.old_fingerprint = pki_fingerprint(a, keys.old_certificates[ROTATE_CA]);
    keys.chain = make_chain(a, host, &keys, error);
    if (keys.chain.len == 0) {
        keys.old_keys[ROTATE_CA] = slice_str(""); /* a key that cannot sign counts as missing */
    }
    uint8_t *secret = xarena_alloc(a, ENCRYPTION_KEY_BYTES);
    ASSERT(RAND_priv_bytes(secret, ENCRYPTION_KEY_BYTES) == 1);
    keys.keys[ROTATE_ENCRYPTION_KEY] = slice_of(secret, ENCRYPTION_KEY_BYTES);
    make_token_keys(a, task, parts, &keys);
    return keys;
}

/* --- restores --- */

static struct rotation rotation_in(struct arena *a, const struct val *keys)
{
    return rotation_parse(a, keys_file(a, keys, ROTATION_FILE));
}

bool rotation_keys_are_later(struct arena *a, const struct val *x, const struct val *y)
{
    const struct rotation both[] = {rotation_in(a, x), rotation_in(a, y)};
    return rotation_is_later(&both[0], &both[1]);
}

/* The shared set with the latest keys; NULL if `keys` are the latest. */
static const struct fileset *later_set(struct arena *a, const struct host *host,
                                       const struct val *keys, const struct val *later,
                                       const char **error)
{
    const struct val *latest = rotation_keys_are_later(a, later, keys) ? later : keys;
    const struct rotation own = rotation_installed(a, host, error);
    const struct rotation saved = rotation_in(a, latest);
    return rotation_is_later(&own, &saved) ? shared_installed(a, host, error)
           : latest != keys                ? keys_set(a, latest)
                                           : NULL;
}

const struct val *rotation_keep_later_keys(struct arena *a, const struct host *host,
                                           const struct val *keys, const struct val *later,
                                           const char **error)
{
    const struct fileset *own = keys != NULL ? later_set(a, host, keys, later, error) : NULL;
    if (own == NULL) {
        return keys;
    }
    const struct fileset *saved = keys_set(a, keys);
    struct fileset *set = fileset_copy(a, saved);
    struct val *merged = val_clone(a, keys);
    STRINGS_EACH (name, fileset_names(a, saved, FILESET_AUTHORITY)) {
        if (rotation_owns_file(*name)) {
            fileset_remove(set, *name);
            val_put(a, merged, *name + strlen(FILESET_AUTHORITY), NULL);
        }
    }
    STRINGS_EACH (name, fileset_names(a, own, FILESET_AUTHORITY)) {
        if (rotation_owns_file(*name)) {
            ASSERT(fileset_put(a, set, *name, fileset_content(a, own, *name)) != NULL ||
                   set->overflowed);
            keys_put_file(a, merged, *name, fileset_content(a, own, *name));
        }
    }
    shared_seal(a, saved, set);
    keys_put_set(a, merged, set);
    return merged;
}

const char *rotation_describe_restore(struct arena *a, const struct host *host,
                                      const struct val *keys, const struct val *kept,
                                      const char **error)
{
    const char *back[N_ROTATION_PARTS + 1] = {0};
    const char *staying[N_ROTATION_PARTS + 1] = {0};
    size_t n_back = 0;
    size_t n_staying = 0;
    for (enum rotation_part part = 0; keys != NULL && part <= ROTATE_ENCRYPTION_KEY; part++) {
        const char *name =
            part == ROTATE_ENCRYPTION_KEY ? ENCRYPTION_OWN : rotation_file_of(a, part, ".key");
        struct slice next = keys_file(a, kept, name);
        if (!slice_eq(next, keys_file(a, keys, name))) {
            staying[n_staying++] = rotation_part_names[part];
        } else if (next.len > 0 && !slice_eq(next, datadir_read(a, host, name, error))) {
            back[n_back++] = rotation_part_names[part];
        }
    }
    const char *text =
        n_staying > 0
            ? str_printf(a,
                         "These keys were replaced after the backup, and stay as they are: %s.\n",
                         str_join(a, staying, ", "))
            : "";
    if (n_back > 0) {
        text = str_printf(a, "%sThese keys come back from the backup: %s.\n", text,
                          str_join(a, back, ", "));
    }
    const char *advice = str_in(rotation_part_names[ROTATE_CA], back)
                             ? "If `rotate` has replaced them since, whoever had them is let in "
                               "again. Run `pintle-kube rotate` again after the hosts of that time "
                               "have joined with new tokens.\n"
                         : n_back > 0 ? "To replace them again, run `pintle-kube rotate`.\n"
                                      : "";
    return str_trim(a, str_printf(a, "%s%s", text, advice));
}
