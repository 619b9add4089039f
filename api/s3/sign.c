/* sign.c - the canonical request, and its HMAC under a key for one day, region and service. */
#include "api/s3/sign.h"

#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdlib.h>

#include "base/timestamp.h"

#define ALGORITHM "AWS4-HMAC-SHA256"

static int compare_names(const void *x, const void *y)
{
    return strcmp(((const struct s3_pair *)x)->name, ((const struct s3_pair *)y)->name);
}

static struct slice hmac(struct arena *a, struct slice key, const char *text)
{
    uint8_t *mac = xarena_alloc(a, SHA256_DIGEST_LENGTH);
    ASSERT(HMAC(EVP_sha256(), key.data, (int)key.len, (const uint8_t *)text, strlen(text), mac,
                NULL) != NULL);
    return slice_of(mac, SHA256_DIGEST_LENGTH);
}

void s3_pairs_add(struct s3_pairs *pairs, const char *name, const char *value)
{
    if (value != NULL) {
        ASSERT(pairs->n < S3_PAIRS_MAX);
        pairs->at[pairs->n++] = (struct s3_pair){name, value};
    }
}

const char *s3_escape(struct arena *a, const char *text, const char *kept)
{
    struct bytes out = {0};
    for (const char *c = text; *c != '\0'; c++) {
        bool is_plain = (*c >= 'a' && *c <= 'z') || (*c >= 'A' && *c <= 'Z') ||
                        (*c >= '0' && *c <= '9') || strchr("-._~", *c) != NULL;
        if (is_plain || strchr(kept, *c) != NULL) {
            bytes_add(&out, c, 1);
        } else {
            bytes_printf(&out, "%%%02X", (uint8_t)*c);
        }
    }
    return str_take_bytes(a, &out);
}

const char *s3_query(struct arena *a, struct s3_pairs parameters)
{
    qsort(parameters.at, parameters.n, sizeof parameters.at[0], compare_names);
    struct bytes out = {0};
    for (size_t i = 0; i < parameters.n; i++) {
        bytes_printf(&out, "%s%s=%s", i > 0 ? "&" : "", parameters.at[i].name,
                     s3_escape(a, parameters.at[i].value, ""));
    }
    return str_take_bytes(a, &out);
}

const char *s3_hash(struct arena *a, struct slice data)
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    ASSERT(EVP_Digest(data.data, data.len, hash, NULL, EVP_sha256(), NULL) == 1);
    return str_hex(a, slice_of(hash, sizeof hash));
}

void s3_sign(struct arena *a, const struct s3_settings *settings, int64_t now_s,
             struct s3_message *message)
{
    struct civil_time t = civil_from_seconds(now_s);
    const char *day = str_printf(a, "%04d%02d%02d", t.year, t.month, t.day);
    const char *date = str_printf(a, "%sT%02d%02d%02dZ", day, t.hour, t.minute, t.second);
    struct s3_pairs *headers = &message->headers;
    s3_pairs_add(headers, "x-amz-date", date);
    s3_pairs_add(headers, "x-amz-content-sha256", message->body_hash);
    s3_pairs_add(headers, "x-amz-security-token",
                 settings->token[0] != '\0' ? settings->token : NULL);
    qsort(headers->at, headers->n, sizeof headers->at[0], compare_names);

    struct bytes lines = {0}, list = {0};
    for (size_t i = 0; i < headers->n; i++) {
        bytes_printf(&lines, "%s:%s\n", headers->at[i].name, headers->at[i].value);
        bytes_printf(&list, "%s%s", i > 0 ? ";" : "", headers->at[i].name);
    }
    const char *names = str_take_bytes(a, &list);
    const char *canonical =
        str_printf(a, "%s\n%s\n%s\n%s\n%s\n%s", message->method, message->path, message->query,
                   str_take_bytes(a, &lines), names, message->body_hash);
    const char *scope = str_printf(a, "%s/%s/s3/aws4_request", day, settings->region);
    const char *statement =
        str_printf(a, ALGORITHM "\n%s\n%s\n%s", date, scope, s3_hash(a, slice_str(canonical)));

    struct slice mac = slice_str(str_printf(a, "AWS4%s", settings->secret));
    STRINGS_EACH (text, STRINGS(day, settings->region, "s3", "aws4_request", statement)) {
        mac = hmac(a, mac, *text);
    }
    s3_pairs_add(headers, "authorization",
                 str_printf(a, ALGORITHM " Credential=%s/%s, SignedHeaders=%s, Signature=%s",
                            settings->key_id, scope, names, str_hex(a, mac)));
}
