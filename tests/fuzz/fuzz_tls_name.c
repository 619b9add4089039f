/* fuzz_tls_name.c - the first line as a host, and the rest as a certificate's DNS and IP SAN. */
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdlib.h>

#include "api/tls/name.h"
#include "base/assert.h"
#include "base/mem.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static X509 *certificate_with(int type, struct slice san)
{
    X509 *leaf = X509_new();
    GENERAL_NAMES *names = GENERAL_NAMES_new();
    GENERAL_NAME *name = GENERAL_NAME_new();
    ASN1_STRING *value = ASN1_STRING_new();
    ASSERT(ASN1_STRING_set(value, san.data, (int)san.len) == 1);
    GENERAL_NAME_set0_value(name, type, value);
    ASSERT(sk_GENERAL_NAME_push(names, name) == 1);
    ASSERT(X509_add1_ext_i2d(leaf, NID_subject_alt_name, names, 0, 0) == 1);
    GENERAL_NAMES_free(names);
    return leaf;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;
    if (end == NULL) {
        return 0;
    }
    char *host = xstrndup((const char *)data, (size_t)(end - data));
    struct slice san = slice_of(end + 1, size - (size_t)(end - data) - 1);
    X509 *named = certificate_with(GEN_DNS, san), *addressed = certificate_with(GEN_IPADD, san);
    bool matches = tls_name_matches(named, host);
    ASSERT(!matches || (host[0] != '\0' && memchr(san.data, 0, san.len) == NULL));
    ASSERT(!tls_name_matches(addressed, host) || san.len == 4 || san.len == 16);
    ASSERT(ERR_peek_error() == 0);
    X509_free(named);
    X509_free(addressed);
    free(host);
    return 0;
}
