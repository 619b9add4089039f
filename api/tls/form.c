/* form.c - see form.h. */
#include "api/tls/form.h"

#include <ctype.h>
#include <openssl/core_names.h>

#include "api/tls/constraints.h"

#define EXTENSIONS_MAX 100 /* of one certificate; over: it counts as malformed */
#define NESTING_MAX 30     /* depth of its ASN.1 elements; over: it counts as malformed */
#define RSA_BITS_MIN 1024

/* Whether the bytes are strict DER, as Go requires. OpenSSL also accepts BER: padded and indefinite
 * lengths, strings in several pieces, and any nonzero byte for TRUE. */
static bool is_der(const uint8_t *at, long n_bytes, int depth)
{
    bool valid = depth < NESTING_MAX;
    while (valid && n_bytes > 0) {
        const uint8_t *content = at;
        long length = 0;
        int tag = 0;
        int class = 0;
        int form = ASN1_get_object(&content, &length, &tag, &class, n_bytes);
        bool is_universal = class == V_ASN1_UNIVERSAL;
        if (form == V_ASN1_CONSTRUCTED) {
            valid = (!is_universal || tag == V_ASN1_SEQUENCE || tag == V_ASN1_SET) &&
                    is_der(content, length, depth + 1);
        } else if (form != 0) {
            return false; /* an error, or an indefinite length */
        } else if (is_universal && tag == V_ASN1_BOOLEAN) {
            valid = length == 1 && (content[0] == 0 || content[0] == UINT8_MAX);
        }
        long whole = content + length - at;
        valid = valid && whole == ASN1_object_size(0, (int)length, tag);
        at += whole;
        n_bytes -= whole;
    }
    return valid;
}

/* Whether the signed part of the certificate is DER. Encoding the certificate again shows that,
 * because OpenSSL keeps the signed bytes as it received them, and re-encodes only the rest. */
static bool is_signed_as_der(const X509 *cert)
{
    uint8_t *encoded = NULL;
    int n_bytes = i2d_X509(cert, &encoded);
    bool valid = n_bytes > 0 && is_der(encoded, n_bytes, 0);
    OPENSSL_free(encoded);
    return valid;
}

/* Whether each number of the OID fits in 31 bits. Go requires that of all OIDs except those of
 * policies. */
static bool has_small_arcs(const ASN1_OBJECT *oid)
{
    const uint8_t *bytes = OBJ_get0_data(oid);
    uint64_t arc = 0;
    for (size_t i = 0; i < OBJ_length(oid); i++) {
        arc = arc << 7 | (bytes[i] & 0x7fu);
        if (arc > INT32_MAX) {
            return false;
        }
        arc = (bytes[i] & 0x80u) != 0 ? arc : 0;
    }
    return true;
}

/* Whether Go accepts the string as part of a name. UTF-8 needs no check here, because OpenSSL has
 * already refused invalid UTF-8. */
static bool is_valid_string(const ASN1_STRING *string)
{
    int type = ASN1_STRING_type(string);
    if (type == V_ASN1_UTF8STRING || type == V_ASN1_T61STRING || type == V_ASN1_BMPSTRING) {
        return true;
    }
    struct slice text = tls_string_bytes(string);
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        bool is_printable = isalnum(c) || (c != '\0' && strchr(" &'()*+,-./:=?", c) != NULL);
        if (!isascii(c) || (type == V_ASN1_PRINTABLESTRING && !is_printable) ||
            (type == V_ASN1_NUMERICSTRING && !isdigit(c) && c != ' ')) {
            return false;
        }
    }
    return type == V_ASN1_PRINTABLESTRING || type == V_ASN1_NUMERICSTRING ||
           type == V_ASN1_IA5STRING;
}

static bool is_valid_name(const X509_NAME *name)
{
    bool valid = true;
    for (int i = 0; valid && i < X509_NAME_entry_count(name); i++) {
        const X509_NAME_ENTRY *entry = X509_NAME_get_entry(name, i);
        valid = has_small_arcs(X509_NAME_ENTRY_get_object(entry)) &&
                is_valid_string(X509_NAME_ENTRY_get_data(entry));
    }
    return valid;
}

static bool decodes_as(X509_EXTENSION *extension, const ASN1_ITEM *type)
{
    ASN1_VALUE *value = ASN1_item_unpack(X509_EXTENSION_get_data(extension), type);
    bool decodes = value != NULL;
    ASN1_item_free(value, type);
    return decodes;
}

/* Whether the extension has the same bytes after it is decoded and encoded again. If not, OpenSSL
 * and Go could see different names: OpenSSL joins a name that is encoded in several pieces, which
 * Go ignores, and it skips trailing bytes. */
static bool encodes_back(X509_EXTENSION *extension, const ASN1_ITEM *type)
{
    ASN1_VALUE *value = ASN1_item_unpack(X509_EXTENSION_get_data(extension), type);
    ASN1_STRING *again = value != NULL ? ASN1_item_pack(value, type, NULL) : NULL;
    bool is_same = again != NULL && slice_eq(tls_string_bytes(again),
                                             tls_string_bytes(X509_EXTENSION_get_data(extension)));
    ASN1_STRING_free(again);
    ASN1_item_free(value, type);
    return is_same;
}

static bool has_valid_usages(X509_EXTENSION *extension)
{
    EXTENDED_KEY_USAGE *list = X509V3_EXT_d2i(extension);
    bool valid = list != NULL;
    for (int i = 0; valid && i < sk_ASN1_OBJECT_num(list); i++) {
        valid = has_small_arcs(sk_ASN1_OBJECT_value(list, i));
    }
    EXTENDED_KEY_USAGE_free(list);
    return valid;
}

static int compare_policies(const POLICYINFO *const *x, const POLICYINFO *const *y)
{
    return OBJ_cmp((*x)->policyid, (*y)->policyid);
}

static bool has_distinct_policies(X509_EXTENSION *extension)
{
    CERTIFICATEPOLICIES *list = X509V3_EXT_d2i(extension);
    if (list == NULL) {
        return false;
    }
    (void)sk_POLICYINFO_set_cmp_func(list, compare_policies);
    sk_POLICYINFO_sort(list);
    bool distinct = sk_POLICYINFO_num(list) > 0;
    for (int i = 1; distinct && i < sk_POLICYINFO_num(list); i++) {
        distinct = OBJ_cmp(sk_POLICYINFO_value(list, i - 1)->policyid,
                           sk_POLICYINFO_value(list, i)->policyid) != 0;
    }
    CERTIFICATEPOLICIES_free(list);
    return distinct;
}

static bool is_parsed_by_go(int nid)
{
    return nid == NID_basic_constraints || nid == NID_key_usage || nid == NID_ext_key_usage ||
           nid == NID_subject_alt_name || nid == NID_name_constraints ||
           nid == NID_subject_key_identifier || nid == NID_authority_key_identifier ||
           nid == NID_info_access || nid == NID_crl_distribution_points ||
           nid == NID_certificate_policies || nid == NID_policy_constraints ||
           nid == NID_policy_mappings || nid == NID_inhibit_any_policy;
}

/* Whether Go would parse the extension. Some extensions that Go parses, such as basic constraints,
 * have no case here: OpenSSL checks their structure, and has_valid_extensions reads the result from
 * EXFLAG_INVALID. */
static bool is_valid_extension(X509_EXTENSION *extension)
{
    bool is_critical = X509_EXTENSION_get_critical(extension) == 1;
    int nid = OBJ_obj2nid(X509_EXTENSION_get_object(extension));
    struct slice value = tls_string_bytes(X509_EXTENSION_get_data(extension));
    if (is_parsed_by_go(nid) && !is_der(value.data, (long)value.len, 0)) {
        return false;
    }
    switch (nid) {
    case NID_subject_key_identifier:
    case NID_authority_key_identifier:
        return !is_critical;
    case NID_info_access:
        return !is_critical && decodes_as(extension, ASN1_ITEM_rptr(AUTHORITY_INFO_ACCESS));
    case NID_subject_alt_name:
        return encodes_back(extension, ASN1_ITEM_rptr(GENERAL_NAMES)) &&
               tls_alt_names_form(extension) != TLS_NAMES_MALFORMED;
    case NID_name_constraints:
        return encodes_back(extension, ASN1_ITEM_rptr(NAME_CONSTRAINTS)) &&
               tls_constraints_form(extension) != TLS_NAMES_MALFORMED;
    case NID_ext_key_usage:
        return has_valid_usages(extension);
    case NID_certificate_policies:
        return has_distinct_policies(extension);
    case NID_policy_constraints:
        return decodes_as(extension, ASN1_ITEM_rptr(POLICY_CONSTRAINTS));
    case NID_policy_mappings:
        return decodes_as(extension, ASN1_ITEM_rptr(POLICY_MAPPINGS));
    case NID_inhibit_any_policy:
        return decodes_as(extension, ASN1_ITEM_rptr(ASN1_INTEGER));
    default:
        return has_small_arcs(X509_EXTENSION_get_object(extension));
    }
}

static bool has_valid_extensions(X509 *cert)
{
    int n = X509_get_ext_count(cert);
    long version = X509_get_version(cert);
    bool valid = version == X509_VERSION_3
                     ? n <= EXTENSIONS_MAX
                     : n == 0 && (version == X509_VERSION_1 || version == X509_VERSION_2);
    for (int i = 0; valid && i < n; i++) {
        X509_EXTENSION *extension = X509_get_ext(cert, i);
        bool is_repeated = X509_get_ext_by_OBJ(cert, X509_EXTENSION_get_object(extension), i) >= 0;
        valid = !is_repeated && is_valid_extension(extension);
    }
    return valid && (X509_get_extension_flags(cert) & EXFLAG_INVALID) == 0;
}

/* Whether Go would parse the public key. Go leaves a key of an unknown type unparsed, so such a key
 * is not an error here. */
static bool has_valid_key(const X509 *cert)
{
    ASN1_OBJECT *type = NULL;
    const uint8_t *key = NULL;
    int key_bytes = 0;
    X509_ALGOR *algorithm = NULL;
    (void)X509_PUBKEY_get0_param(&type, &key, &key_bytes, &algorithm, X509_get_X509_PUBKEY(cert));
    int tag = 0;
    const void *parameter = NULL;
    X509_ALGOR_get0(NULL, &tag, &parameter, algorithm);
    int curve = tag == V_ASN1_OBJECT ? OBJ_obj2nid(parameter) : NID_undef;
    bool is_decoded = X509_get0_pubkey(cert) != NULL && key_bytes > 0;
    switch (OBJ_obj2nid(type)) {
    case NID_rsaEncryption:
        return is_decoded && tag == V_ASN1_NULL;
    case NID_X9_62_id_ecPublicKey:
        return is_decoded && key[0] == POINT_CONVERSION_UNCOMPRESSED &&
               (curve == NID_X9_62_prime256v1 || curve == NID_secp384r1 || curve == NID_secp521r1 ||
                curve == NID_secp224r1);
    case NID_ED25519:
        return is_decoded;
    default:
        return true;
    }
}

enum tls_flaw tls_form_flaw(X509 *cert)
{
    if (ASN1_STRING_type(X509_get0_serialNumber(cert)) == V_ASN1_NEG_INTEGER) {
        return TLS_FLAW_MALFORMED;
    }
    if (!has_valid_key(cert)) {
        return TLS_FLAW_KEY;
    }
    const X509_ALGOR *algorithm = NULL;
    X509_get0_signature(NULL, &algorithm, cert);
    bool valid = is_signed_as_der(cert) &&
                 X509_ALGOR_cmp(algorithm, X509_get0_tbs_sigalg(cert)) == 0 &&
                 is_valid_name(X509_get_subject_name(cert)) &&
                 is_valid_name(X509_get_issuer_name(cert)) && has_valid_extensions(cert);
    return valid ? TLS_NO_FLAW : TLS_FLAW_MALFORMED;
}

static bool is_understood(X509_EXTENSION *extension)
{
    int nid = OBJ_obj2nid(X509_EXTENSION_get_object(extension));
    switch (nid) {
    case NID_subject_alt_name:
        return tls_alt_names_form(extension) == TLS_NAMES_UNDERSTOOD;
    case NID_name_constraints:
        return tls_constraints_form(extension) == TLS_NAMES_UNDERSTOOD;
    default:
        return is_parsed_by_go(nid);
    }
}

bool tls_form_is_understood(const X509 *cert)
{
    for (int i = -1; (i = X509_get_ext_by_critical(cert, 1, i)) >= 0;) {
        if (!is_understood(X509_get_ext(cert, i))) {
            return false;
        }
    }
    return true;
}

bool tls_form_has_usable_key(const X509 *cert, int security_bits)
{
    const EVP_PKEY *key = X509_get0_pubkey(cert);
    if (key == NULL || EVP_PKEY_get_security_bits(key) < security_bits) {
        return false;
    }
    int type = EVP_PKEY_get_base_id(key);
    if (type != EVP_PKEY_RSA) {
        return type == EVP_PKEY_EC || type == EVP_PKEY_ED25519;
    }
    size_t exponent = 0;
    return EVP_PKEY_get_bits(key) >= RSA_BITS_MIN &&
           EVP_PKEY_get_size_t_param(key, OSSL_PKEY_PARAM_RSA_E, &exponent) == 1 && exponent > 1 &&
           exponent <= INT32_MAX && exponent % 2 == 1;
}

/* For RSA-PSS, X509_SIG_INFO_TLS means that the salt and the mask match the digest, as Go requires. */
bool tls_form_has_usable_signature(X509 *cert, int security_bits)
{
    int digest = NID_undef;
    int scheme = NID_undef;
    int bits = 0;
    uint32_t flags = 0;
    return X509_get_signature_info(cert, &digest, &scheme, &bits, &flags) == 1 &&
           bits >= security_bits && (flags & X509_SIG_INFO_TLS) != 0 &&
           (scheme == NID_ED25519 || digest == NID_sha256 || digest == NID_sha384 ||
            digest == NID_sha512);
}

bool tls_form_is_same_name(const X509_NAME *x, const X509_NAME *y)
{
    struct slice a = {0};
    struct slice b = {0};
    return X509_NAME_get0_der(x, &a.data, &a.len) == 1 &&
           X509_NAME_get0_der(y, &b.data, &b.len) == 1 && slice_eq(a, b);
}
