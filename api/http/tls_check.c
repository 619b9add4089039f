/* tls_check.c - the rules about certificates that stand beside the chain of signatures. */
#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api/http/tls_internal.h"
#include "api/tls/name.h"
#include "base/mem.h"
#include "base/string_list.h"

#define LISTED_BYTES 100u /* of the names in a reason; further ones are counted, so that its end is not cut off */

/* --- revocation --------------------------------------------------------------------------------------- */

static bool is_revoked(const struct tls_material *m, X509 *cert, char reason[TLS_REASON_BYTES])
{
    ASN1_INTEGER *serial = X509_get_serialNumber(cert);
    /* The list is sorted already, so threads may search it at once. */
    if (m->revoked.serials == NULL || sk_ASN1_INTEGER_find(m->revoked.serials, serial) < 0) {
        return false;
    }
    char hex[64] = "";
    for (int i = 0; i < serial->length && (size_t)i * 2 + 3 < sizeof(hex); i++) {
        (void)snprintf(hex + i * 2, 3, "%02x", serial->data[i]);
    }
    (void)snprintf(reason, TLS_REASON_BYTES, "transport: certificate serial %s revoked", hex);
    return true;
}

bool tls_presents_revoked(const struct tls_material *m, X509_STORE_CTX *x, char reason[TLS_REASON_BYTES])
{
    STACK_OF(X509) *presented = X509_STORE_CTX_get0_untrusted(x);
    bool revoked = is_revoked(m, X509_STORE_CTX_get0_cert(x), reason);
    for (int i = 0; !revoked && i < sk_X509_num(presented); i++) {
        revoked = is_revoked(m, sk_X509_value(presented, i), reason);
    }
    return revoked;
}

/* --- names -------------------------------------------------------------------------------------------- */

bool tls_is_allowed(const struct tls_config *cfg, X509_STORE_CTX *x)
{
    bool names = cfg->allowed_names != NULL && cfg->allowed_names[0] != NULL;
    bool hosts = cfg->allowed_hosts != NULL && cfg->allowed_hosts[0] != NULL;
    if (!names && !hosts) {
        return true;
    }
    bool allowed = false;
    char *own = names ? tls_common_name(X509_STORE_CTX_get0_cert(x)) : NULL;
    for (size_t i = 0; own != NULL && cfg->allowed_names[i] != NULL; i++) {
        allowed = allowed || strcmp(cfg->allowed_names[i], own) == 0;
    }
    free(own);
    for (size_t i = 0; hosts && cfg->allowed_hosts[i] != NULL; i++) {
        allowed = allowed || tls_name_matches(X509_STORE_CTX_get0_cert(x), cfg->allowed_hosts[i]);
    }
    return allowed;
}

/* --- where a client is ---------------------------------------------------------------------------------- */

static char *address_text(const ASN1_OCTET_STRING *ip)
{
    char text[INET6_ADDRSTRLEN];
    int family = ip->length == 4 ? AF_INET : AF_INET6;
    if ((ip->length != 4 && ip->length != 16) || inet_ntop(family, ip->data, text, sizeof(text)) == NULL) {
        return NULL;
    }
    return xstrdup(text);
}

void tls_sans_read(X509 *cert, struct tls_sans *out)
{
    GENERAL_NAMES *list = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
    int n = list == NULL ? 0 : sk_GENERAL_NAME_num(list);
    out->addresses = xcalloc((size_t)n + 1, sizeof(*out->addresses));
    out->names = xcalloc((size_t)n + 1, sizeof(*out->names));
    size_t n_addresses = 0;
    size_t n_names = 0;
    for (int i = 0; i < n; i++) {
        const GENERAL_NAME *g = sk_GENERAL_NAME_value(list, i);
        if (g->type == GEN_IPADD) {
            out->addresses[n_addresses] = address_text(g->d.iPAddress);
            n_addresses += out->addresses[n_addresses] != NULL ? 1u : 0u;
        } else if (g->type == GEN_DNS) {
            const ASN1_IA5STRING *s = g->d.dNSName;
            if (memchr(s->data, 0, (size_t)s->length) == NULL) {
                out->names[n_names++] = xstrndup((const char *)s->data, (size_t)s->length);
            }
        }
    }
    GENERAL_NAMES_free(list);
    ERR_clear_error();
}

void tls_sans_deinit(struct tls_sans *s)
{
    string_list_free(s->addresses);
    string_list_free(s->names);
    memset(s, 0, sizeof(*s));
}

bool tls_names_cover(char *const *names, const char *host)
{
    size_t len = strlen(host);
    len -= len > 0 && host[len - 1] == '.' ? 1u : 0u;
    for (; *names != NULL; names++) {
        const char *name = *names;
        size_t n = strlen(name);
        bool wild = n > 2 && name[0] == '*' && name[1] == '.';
        if (wild && len > n - 1 && strncasecmp(host + len - (n - 1), name + 1, n - 1) == 0) {
            return true;
        }
        if (!wild && len == n && strncasecmp(host, name, n) == 0) {
            return true;
        }
    }
    return false;
}

static void add_list(struct bytes *b, char *const *list, const char *separator, const char *quote)
{
    size_t start = b->len;
    size_t n_left = 0;
    for (size_t i = 0; list[i] != NULL; i++) {
        if (b->len - start < LISTED_BYTES) {
            bytes_printf(b, "%s%s%s%s", i > 0 ? separator : "", quote, list[i], quote);
        } else {
            n_left++;
        }
    }
    if (n_left > 0) {
        bytes_printf(b, " and %zu more", n_left);
    }
}

void tls_place_reason(const struct tls_sans *s, const char *address, const char *why, char reason[TLS_REASON_BYTES])
{
    struct bytes b = {0};
    bytes_printf(&b, "tls: \"%s\" does not match any of DNSNames [", address);
    add_list(&b, s->names, " ", "\"");
    bytes_printf(&b, "]%s%s%s", why[0] != '\0' ? " (" : "", why, why[0] != '\0' ? ")" : "");
    (void)snprintf(reason, TLS_REASON_BYTES, "%.*s", (int)b.len, (const char *)b.data);
    bytes_deinit(&b);
}

/* An address in one form: of mapped IPv4 the IPv4 part. */
static bool same_address(const char *a, const char *b)
{
    a += strncasecmp(a, "::ffff:", 7) == 0 && strchr(a, '.') != NULL ? 7 : 0;
    b += strncasecmp(b, "::ffff:", 7) == 0 && strchr(b, '.') != NULL ? 7 : 0;
    return strcasecmp(a, b) == 0;
}

enum tls_place tls_place_of(const struct tls_sans *s, const char *address, char reason[TLS_REASON_BYTES])
{
    if (s->addresses[0] == NULL && s->names[0] == NULL) {
        return TLS_PLACE_RIGHT;
    }
    for (size_t i = 0; s->addresses[i] != NULL; i++) {
        if (same_address(s->addresses[i], address)) {
            return TLS_PLACE_RIGHT;
        }
    }
    if (s->names[0] != NULL) {
        return TLS_PLACE_ASK;
    }
    struct bytes b = {0};
    add_list(&b, s->addresses, ", ", "");
    (void)snprintf(reason, TLS_REASON_BYTES, "x509: certificate is valid for %.*s, not %s", (int)b.len, (const char *)b.data, address);
    bytes_deinit(&b);
    return TLS_PLACE_WRONG;
}
