/* name.c - see name.h. Names are slices, because a SAN may contain NUL bytes. */
#include "api/tls/name.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "base/ip.h"
#include "base/mem.h"

static int lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c;
}

/* Whether each label consists of letters, digits, underscores and hyphens, is not empty, and does
 * not begin with a hyphen. */
static bool is_well_formed(struct slice name)
{
    int previous = '.';
    for (size_t i = 0; i < name.len; i++) {
        int c = lower(name.data[i]);
        bool may_begin = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_';
        if (!may_begin && (previous == '.' || (c != '-' && c != '.'))) {
            return false;
        }
        previous = c;
    }
    return previous != '.';
}

typedef bool name_rule(struct slice san, struct slice host);

/* Whether `rule` holds for a SAN of `type`, which is GEN_DNS or GEN_IPADD. */
static bool any_san(X509 *leaf, int type, name_rule *rule, struct slice host)
{
    GENERAL_NAMES *sans = X509_get_ext_d2i(leaf, NID_subject_alt_name, NULL, NULL);
    bool found = false;
    for (int i = 0; !found && i < sk_GENERAL_NAME_num(sans); i++) {
        int own_type = 0;
        const ASN1_STRING *san = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(sans, i), &own_type);
        found = own_type == type &&
                rule(slice_of(ASN1_STRING_get0_data(san), (size_t)ASN1_STRING_length(san)), host);
    }
    GENERAL_NAMES_free(sans);
    ERR_clear_error();
    return found;
}

/* Compares two names, ignoring ASCII case. The empty name and "." equal nothing, not even
 * themselves. */
static bool names_equal(struct slice x, struct slice y)
{
    bool equal = x.len == y.len && tls_name_without_final_dot(x).len > 0;
    for (size_t i = 0; equal && i < x.len; i++) {
        equal = lower(x.data[i]) == lower(y.data[i]);
    }
    return equal;
}

/* What follows the first dot; empty if there is none. */
static struct slice parent_of(struct slice name)
{
    const uint8_t *dot = memchr(name.data, '.', name.len);
    size_t skipped = dot != NULL ? (size_t)(dot - name.data) + 1 : name.len;
    return slice_of(name.data + skipped, name.len - skipped);
}

static bool covers_name(struct slice san, struct slice host)
{
    struct slice name = tls_name_without_final_dot(host);
    struct slice fixed = san;
    bool is_wildcard = str_skip(&fixed, "*.");
    if (!is_well_formed(name) || !is_well_formed(fixed)) {
        return names_equal(san, host);
    }
    return names_equal(fixed, is_wildcard ? parent_of(name) : name);
}

/* ip_parse has shortened an IPv4-mapped host to four bytes, so the same is done to the SAN. */
static bool covers_address(struct slice san, struct slice address)
{
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
    if (san.len == 16 && memcmp(san.data, mapped, sizeof(mapped)) == 0) {
        san = slice_of(san.data + sizeof(mapped), 4);
    }
    return slice_eq(san, address);
}

bool tls_name_matches(X509 *leaf, const char *host)
{
    struct slice text = slice_str(host);
    if (host[0] == '[' && str_ends(host, "]")) {
        text = slice_of(host + 1, text.len - 2);
    }
    struct ip ip;
    if (ip_parse(text, &ip) && !ip.leading_zeros) {
        return any_san(leaf, GEN_IPADD, covers_address, slice_of(ip.bytes, ip.len));
    }
    return any_san(leaf, GEN_DNS, covers_name, slice_str(host));
}

bool tls_name_is_listed(X509 *leaf, const char *name)
{
    return any_san(leaf, GEN_DNS, names_equal, slice_str(name));
}

char *tls_common_name(X509 *cert)
{
    X509_NAME *subject = X509_get_subject_name(cert);
    int at = -1;
    for (int next = at; (next = X509_NAME_get_index_by_NID(subject, NID_commonName, next)) >= 0;) {
        at = next; /* the last counts, as in Go */
    }
    if (at < 0) {
        return NULL;
    }
    unsigned char *text = NULL;
    int n = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    if (n < 0) {
        ERR_clear_error();
        return NULL;
    }
    char *name = memchr(text, 0, (size_t)n) == NULL && n > 0
                     ? xstrndup((const char *)text, (size_t)n)
                     : NULL;
    OPENSSL_free(text);
    return name;
}

struct slice tls_name_without_final_dot(struct slice name)
{
    return slice_of(name.data, name.len - (name.len > 0 && name.data[name.len - 1] == '.'));
}
