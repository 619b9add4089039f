/* token.c - see token.h. */
#include "cluster/members/token.h"

#include <ctype.h>
#include <inttypes.h>

#include "base/hash.h"

enum { SECRET, EXPIRY, FINGERPRINT, URLS, PROOF, SUM, N_FIELDS };

const char *join_token_text(struct arena *a, const struct join_token *token)
{
    const char *fields =
        str_printf(a, "%s %" PRId64 " %s %s %s", token->secret, token->expires_s,
                   token->fingerprint, str_join(a, token->urls, ","), token->proof);
    uint32_t sum = crc32c(crc32c(0, token->role, strlen(token->role)), fields, strlen(fields));
    const char *whole = str_printf(a, "%s %08" PRIx32, fields, sum);
    return str_printf(a, "pintle-%s-%s", token->role,
                      str_base64(a, slice_str(whole), BASE64_URL_UNPADDED));
}

static const char *without_space(struct arena *a, const char *text)
{
    char *kept = xarena_calloc(a, strlen(text) + 1, 1);
    for (char *end = kept; *text != '\0'; text++) {
        if (!isspace((unsigned char)*text)) {
            *end++ = *text;
        }
    }
    return kept;
}

/* The token without the rest of the command that `invite` has printed around it. */
static const char *without_command(struct arena *a, const char *text)
{
    text = str_or(strstr(text, "pintle-server-"), str_or(strstr(text, "pintle-worker-"), ""));
    return str_of_slice(a, slice_of(text, strcspn(text, "|")));
}

const char *join_token_parse(struct arena *a, const char *text, struct join_token *out)
{
    text = strlen(text) <= JOIN_TOKEN_BYTES_MAX ? without_command(a, without_space(a, text)) : "";
    *out = (struct join_token){.role = str_starts(text, "pintle-server-") ? "server" : "worker"};
    const char *prefix = str_printf(a, "pintle-%s-", out->role);
    if (!str_starts(text, prefix)) {
        return "this is no token of `pintle-kube invite`";
    }
    struct slice decoded = {0};
    bool whole = str_unbase64(a, slice_str(text + strlen(prefix)), BASE64_URL_UNPADDED, &decoded);
    const char **fields = str_split(a, whole ? (const char *)decoded.data : "", ' ');
    for (size_t i = 0; whole && i < N_FIELDS; i++) {
        whole = fields[i] != NULL && fields[i][0] != '\0';
    }
    if (whole && str_to_int(fields[EXPIRY], &out->expires_s)) {
        out->secret = fields[SECRET];
        out->proof = fields[PROOF];
        out->fingerprint = fields[FINGERPRINT];
        out->urls = str_split(a, fields[URLS], ',');
        if (str_eq(join_token_text(a, out), text)) {
            return NULL;
        }
    }
    return "the token was altered or cut short; copy it again";
}
