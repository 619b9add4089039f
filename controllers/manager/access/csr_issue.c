/* csr_issue.c - the usages and the life of a certificate for a checked request. */
#include "controllers/manager/access/csr.h"

#define BACKDATE_S 300     /* for clocks that run behind */
#define SHORT_LIFE_S 28800 /* in a shorter life the backdated minutes do not count */

/* Each usage of the API, its synonym, and OpenSSL's name for it in one of two extensions. */
static const struct {
    const char *usage, *synonym, *name;
    int extension;
} usage_names[] = {
    {"digital signature", "signing", "digitalSignature", NID_key_usage},
    {"content commitment", NULL, "nonRepudiation", NID_key_usage},
    {"key encipherment", NULL, "keyEncipherment", NID_key_usage},
    {"data encipherment", NULL, "dataEncipherment", NID_key_usage},
    {"key agreement", NULL, "keyAgreement", NID_key_usage},
    {"cert sign", NULL, "keyCertSign", NID_key_usage},
    {"crl sign", NULL, "cRLSign", NID_key_usage},
    {"encipher only", NULL, "encipherOnly", NID_key_usage},
    {"decipher only", NULL, "decipherOnly", NID_key_usage},
    {"any", NULL, "anyExtendedKeyUsage", NID_ext_key_usage},
    {"server auth", NULL, "serverAuth", NID_ext_key_usage},
    {"client auth", NULL, "clientAuth", NID_ext_key_usage},
    {"code signing", NULL, "codeSigning", NID_ext_key_usage},
    {"email protection", "s/mime", "emailProtection", NID_ext_key_usage},
    {"ipsec end system", NULL, "ipsecEndSystem", NID_ext_key_usage},
    {"ipsec tunnel", NULL, "ipsecTunnel", NID_ext_key_usage},
    {"ipsec user", NULL, "ipsecUser", NID_ext_key_usage},
    {"timestamping", NULL, "timeStamping", NID_ext_key_usage},
    {"ocsp signing", NULL, "OCSPSigning", NID_ext_key_usage},
    {"microsoft sgc", NULL, "msSGC", NID_ext_key_usage},
    {"netscape sgc", NULL, "nsSGC", NID_ext_key_usage},
};

static const char *usages_of(struct arena *a, int extension, const struct val *usages)
{
    const char *names[ARRAY_LEN(usage_names) + 1] = {0};
    size_t n = 0;
    for (size_t i = 0; i < ARRAY_LEN(usage_names); i++) {
        const char *synonym = usage_names[i].synonym;
        if (usage_names[i].extension == extension &&
            (val_contains(usages, usage_names[i].usage) ||
             (synonym != NULL && val_contains(usages, synonym)))) {
            names[n++] = usage_names[i].name;
        }
    }
    return str_join(a, names, ",");
}

const char *csr_check_authority(const struct signer_files *files)
{
    struct tls_pair authority;
    const char *problem = tls_pair_init(&authority, files->certificate, files->key);
    tls_pair_deinit(&authority);
    return problem;
}

const char *csr_issue(struct arena *a, const struct csr *csr, const struct signer_files *files,
                      int64_t now_s, int64_t life_s, struct slice *pem)
{
    struct tls_pair authority;
    const char *problem = tls_pair_init(&authority, files->certificate, files->key);
    int64_t end_s = now_s + life_s - (life_s < SHORT_LIFE_S ? 0 : BACKDATE_S);
    const struct tls_terms terms = {
        .from_s = now_s - BACKDATE_S,
        .until_s = end_s < authority.until_s ? end_s : authority.until_s,
        .key_usage = usages_of(a, NID_key_usage, csr->usages),
        .extended_usage = usages_of(a, NID_ext_key_usage, csr->usages),
    };
    if (problem == NULL && authority.until_s <= now_s) {
        problem = "the signer has expired";
    } else if (problem == NULL) {
        *pem = tls_issue(a, &csr->subject, &terms, &authority);
        problem = pem->len > 0 ? NULL : "OpenSSL cannot make a certificate from this request";
    }
    tls_pair_deinit(&authority);
    return problem;
}
