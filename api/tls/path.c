/* path.c - a depth-first search from the leaf. Each certificate is checked before it joins the
 * path. Name constraints and policies concern the whole path, so they are checked at its end. */
#include "api/tls/path.h"

#include <openssl/err.h>
#include <sys/param.h>

#include "api/tls/constraints.h"
#include "api/tls/form.h"
#include "api/tls/policy.h"
#include "base/assert.h"

#define COMPARISONS_MAX (1 << 20)   /* of names or policies in one search; over: refused */
#define PRESENTED_KEY_BITS_MAX 8192 /* as in Go; verifying with a larger RSA key is too slow */

/* The order in which possible issuers are tried: the key identifiers agree, only one of the two
 * certificates has one, or they differ. */
enum likelihood { SAME_KEY_ID, ONE_KEY_ID, OTHER_KEY_ID, N_LIKELIHOODS };

struct search {
    X509_STORE_CTX *x;
    bool of_client;
    int security_bits;
    STACK_OF(X509) * path; /* the leaf first; the certificates are borrowed */
    int n_candidates;
    int64_t comparisons_left;
    bool abandoned;
    enum tls_flaw flaw; /* to report if no path is found */
};

/* Returns whether `flaw` is TLS_NO_FLAW, and otherwise records it for the error message. The first
 * flaw is the one reported, except that any later one replaces a flaw of the dates. CA files often
 * keep expired CAs, so an expiry is seldom the real cause. */
static bool passes(struct search *s, enum tls_flaw flaw)
{
    if (flaw != TLS_NO_FLAW && (s->flaw == TLS_FLAW_NO_ISSUER || tls_flaw_is_of_date(s->flaw))) {
        s->flaw = flaw;
    }
    return flaw == TLS_NO_FLAW;
}

static bool require(struct search *s, bool condition, enum tls_flaw otherwise)
{
    return passes(s, condition ? TLS_NO_FLAW : otherwise);
}

/* --- one certificate --- */

static bool is_current(struct search *s, const X509 *cert)
{
    const X509_VERIFY_PARAM *p = X509_STORE_CTX_get0_param(s->x);
    time_t given = X509_VERIFY_PARAM_get_time(p);
    time_t *now =
        (X509_VERIFY_PARAM_get_flags(p) & X509_V_FLAG_USE_CHECK_TIME) != 0 ? &given : NULL;
    int start = X509_cmp_time(X509_get0_notBefore(cert), now);
    int end = X509_cmp_time(X509_get0_notAfter(cert), now);
    return require(s, start != 0 && end != 0, TLS_FLAW_MALFORMED) &&
           require(s, start < 0, TLS_FLAW_NOT_YET_VALID) && require(s, end > 0, TLS_FLAW_EXPIRED);
}

/* Checks critical extensions, dates and the extended key usage. A certificate that lists no usages
 * passes, because OpenSSL then returns all bits set. */
static bool is_valid(struct search *s, X509 *cert)
{
    uint32_t usage = XKU_ANYEKU | (s->of_client ? XKU_SSL_CLIENT : XKU_SSL_SERVER);
    return require(s, tls_form_is_understood(cert), TLS_FLAW_CRITICAL) && is_current(s, cert) &&
           require(s, (X509_get_extended_key_usage(cert) & usage) != 0, TLS_FLAW_USAGE);
}

/* Whether `cert` may be the next issuer on the path. A trusted certificate of X.509 version 1 or 2
 * cannot have extensions, so it counts as a CA without basic constraints. */
static bool may_issue(struct search *s, X509 *cert, bool trusted)
{
    bool is_ca = (X509_get_extension_flags(cert) & EXFLAG_CA) != 0 ||
                 (trusted && X509_get_version(cert) < X509_VERSION_3);
    bool may_sign = (X509_get_key_usage(cert) & KU_KEY_CERT_SIGN) != 0;
    long limit = X509_get_pathlen(cert);
    int n_intermediates = sk_X509_num(s->path) - 1;
    return require(s, is_ca && may_sign, TLS_FLAW_NOT_A_CA) &&
           require(s, limit < 0 || n_intermediates <= limit, TLS_FLAW_PATH_LENGTH);
}

/* Whether `trusted` may end the path. A CA file can mark a certificate as rejected, in a TRUSTED
 * CERTIFICATE block. The whole search is then abandoned, because otherwise the peer could bypass
 * the rejection by presenting its own copy of that certificate. */
static bool is_anchor(struct search *s, X509 *trusted)
{
    int use = s->of_client ? X509_TRUST_SSL_CLIENT : X509_TRUST_SSL_SERVER;
    s->abandoned |= X509_check_trust(trusted, use, 0) == X509_TRUST_REJECTED;
    return require(s, !s->abandoned, TLS_FLAW_DISTRUSTED) && passes(s, tls_form_flaw(trusted));
}

/* Checks a certificate that the peer has sent. Go parses all of them, so a malformed one fails the
 * handshake even if no path needs it. */
static bool may_be_presented(struct search *s, X509 *cert)
{
    const EVP_PKEY *key = X509_get0_pubkey(cert);
    return passes(s, tls_form_flaw(cert)) &&
           require(s, key == NULL || EVP_PKEY_get_bits(key) <= PRESENTED_KEY_BITS_MAX,
                   TLS_FLAW_KEY);
}

/* --- a whole path --- */

/* Called when the path has reached a trusted certificate. Checks what concerns the whole path, and
 * on success stores it as the verified chain. */
static bool complete(struct search *s)
{
    if (!require(s, tls_constraints_allow(s->path, &s->comparisons_left),
                 TLS_FLAW_NAME_CONSTRAINT) ||
        !require(s, tls_policies_allow(s->path, &s->comparisons_left), TLS_FLAW_POLICY)) {
        return false;
    }
    STACK_OF(X509) *verified = X509_chain_up_ref(s->path);
    ASSERT(verified != NULL);
    X509_STORE_CTX_set0_verified_chain(s->x, verified);
    return true;
}

/* --- the search --- */

static struct slice alt_names_of(const X509 *cert)
{
    int at = X509_get_ext_by_NID(cert, NID_subject_alt_name, -1);
    return at >= 0 ? tls_string_bytes(X509_EXTENSION_get_data(X509_get_ext(cert, at)))
                   : (struct slice){0};
}

/* Whether the path already has a certificate with the same subject, key and alternative names.
 * Those count as one, so that CAs which have signed each other cause no loop. */
static bool is_on_path(const struct search *s, const X509 *cert)
{
    bool found = false;
    for (int i = 0; !found && i < sk_X509_num(s->path); i++) {
        const X509 *other = sk_X509_value(s->path, i);
        found =
            tls_form_is_same_name(X509_get_subject_name(cert), X509_get_subject_name(other)) &&
            ASN1_STRING_cmp(X509_get0_pubkey_bitstr(cert), X509_get0_pubkey_bitstr(other)) == 0 &&
            slice_eq(alt_names_of(cert), alt_names_of(other));
    }
    return found;
}

static enum likelihood likelihood_of(X509 *issuer, X509 *child)
{
    const ASN1_OCTET_STRING *own = X509_get0_subject_key_id(issuer);
    const ASN1_OCTET_STRING *wanted = X509_get0_authority_key_id(child);
    if (own == NULL || wanted == NULL) {
        return own == wanted ? SAME_KEY_ID : ONE_KEY_ID;
    }
    return ASN1_OCTET_STRING_cmp(own, wanted) == 0 ? SAME_KEY_ID : OTHER_KEY_ID;
}

static bool extend(struct search *s, X509 *child);

/* Tries to continue the path with `issuer`. A signature that does not verify is not recorded as a
 * flaw, because it only means that the candidate is a different CA with the same name. */
static bool try_issuer(struct search *s, X509 *child, X509 *issuer, bool trusted)
{
    s->abandoned |= ++s->n_candidates > TLS_CANDIDATES_MAX;
    bool fits =
        require(s, !s->abandoned, TLS_FLAW_TOO_MANY) && !is_on_path(s, issuer) &&
        require(s, tls_form_has_usable_key(issuer, s->security_bits), TLS_FLAW_KEY) &&
        X509_verify(child, X509_get0_pubkey(issuer)) == 1 &&
        require(s, tls_form_has_usable_signature(child, s->security_bits), TLS_FLAW_ALGORITHM) &&
        (!trusted || is_anchor(s, issuer)) && may_issue(s, issuer, trusted) && is_valid(s, issuer);
    if (!fits) {
        return false;
    }
    ASSERT(sk_X509_push(s->path, issuer) > 0);
    bool found = trusted ? complete(s) : extend(s, issuer);
    (void)sk_X509_pop(s->path);
    return found;
}

static bool try_issuers(struct search *s, X509 *child, STACK_OF(X509) * candidates, bool trusted)
{
    for (enum likelihood round = SAME_KEY_ID; round < N_LIKELIHOODS; round++) {
        for (int i = 0; !s->abandoned && i < sk_X509_num(candidates); i++) {
            X509 *issuer = sk_X509_value(candidates, i);
            if (tls_form_is_same_name(X509_get_subject_name(issuer), X509_get_issuer_name(child)) &&
                likelihood_of(issuer, child) == round && try_issuer(s, child, issuer, trusted)) {
                return true;
            }
        }
    }
    return false;
}

/* Tries all possible issuers of `child`, which is the last certificate of the path. The recursion
 * is bounded, because each level counts against TLS_CANDIDATES_MAX. */
static bool extend(struct search *s, X509 *child)
{
    STACK_OF(X509) *trusted = X509_STORE_CTX_get1_certs(s->x, X509_get_issuer_name(child));
    bool found = try_issuers(s, child, trusted, true) ||
                 try_issuers(s, child, X509_STORE_CTX_get0_untrusted(s->x), false);
    sk_X509_pop_free(trusted, X509_free);
    return found;
}

static bool is_pinned(struct search *s, const X509 *leaf)
{
    STACK_OF(X509) *trusted = X509_STORE_CTX_get1_certs(s->x, X509_get_subject_name(leaf));
    bool found = false;
    for (int i = 0; !found && i < sk_X509_num(trusted); i++) {
        X509 *cert = sk_X509_value(trusted, i);
        found = X509_cmp(cert, leaf) == 0 && is_anchor(s, cert);
    }
    sk_X509_pop_free(trusted, X509_free);
    return found;
}

static bool search_from(struct search *s, X509 *leaf)
{
    STACK_OF(X509) *presented = X509_STORE_CTX_get0_untrusted(s->x);
    bool valid = may_be_presented(s, leaf) && is_valid(s, leaf) &&
                 require(s, tls_form_has_usable_key(leaf, s->security_bits), TLS_FLAW_KEY);
    for (int i = 0; valid && i < sk_X509_num(presented); i++) {
        X509 *cert = sk_X509_value(presented, i);
        valid = cert == leaf || may_be_presented(s, cert);
    }
    /* The leaf may itself be in the trust store (pinned). That is tried last, because a lookup that
     * misses in the system's store reads the disk. */
    return valid && (extend(s, leaf) || (is_pinned(s, leaf) && complete(s)));
}

/* The bits of security that the security level of `x` requires of keys and signatures. */
static int security_bits_of(const X509_STORE_CTX *x)
{
    static const int bits_of_level[] = {80, 80, 112, 128, 192, 256};
    static const int top = (int)(sizeof(bits_of_level) / sizeof(bits_of_level[0])) - 1;
    int level = X509_VERIFY_PARAM_get_auth_level(X509_STORE_CTX_get0_param(x));
    return bits_of_level[level < 0 ? 0 : MIN(level, top)];
}

enum tls_flaw tls_path_find(X509_STORE_CTX *x, bool of_client)
{
    X509 *leaf = X509_STORE_CTX_get0_cert(x);
    struct search s = {.x = x,
                       .of_client = of_client,
                       .security_bits = security_bits_of(x),
                       .path = sk_X509_new_null(),
                       .comparisons_left = COMPARISONS_MAX,
                       .flaw = TLS_FLAW_NO_ISSUER};
    ASSERT(s.path != NULL && sk_X509_push(s.path, leaf) > 0);
    (void)ERR_set_mark();
    bool found = leaf != NULL && search_from(&s, leaf);
    (void)ERR_pop_to_mark();
    sk_X509_free(s.path);
    ASSERT(s.flaw != TLS_NO_FLAW);
    return found ? TLS_NO_FLAW : s.flaw;
}
