/* peer_url.c - see peer_url.h. */
#include "api/etcd/peer_url.h"

#include <ctype.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "api/etcd/internal.h"
#include "base/assert.h"
#include "base/string_list.h"
#include "base/url.h"

/* Bytes above ASCII would be written with percent signs, which no address of a member needs. */
static bool is_network_address(const char *text)
{
    struct url url;
    bool valid = url_parse(slice_str(text), URL_OF_MEMBER, &url, NULL) == OK &&
                 url_host_has_form(&url.host) && url.path.len == 0;
    for (size_t i = 0; valid && i < url.host.name.len; i++) {
        valid = isascii(url.host.name.data[i]) && (url.host.bracketed || url.host.name.data[i] != '%');
    }
    return valid;
}

bool peer_url_clean(const char *url, char *out)
{
    url += strspn(url, " \t\n\v\f\r");
    size_t n = strlen(url);
    while (n > 0 && strchr(" \t\n\v\f\r", url[n - 1]) != NULL) {
        n--;
    }
    memcpy(out, url, n);
    out[n] = '\0';
    for (size_t i = 0; i < n; i++) {
        if ((unsigned char)out[i] <= ' ' || out[i] == 0x7f) {
            return false;
        }
    }
    const struct url parts = url_split(slice_str(out));
    for (size_t i = 0; i < parts.scheme.len; i++) {
        out[i] = (char)tolower(out[i]);
    }
    bool network = url_scheme_is(&parts, "http") || url_scheme_is(&parts, "https");
    return network ? is_network_address(out)
                   : url_scheme_is(&parts, "unix") || url_scheme_is(&parts, "unixs");
}

const char *const *peer_urls_sorted(char *const *urls, size_t n, struct arena *a)
{
    const char **list = arena_calloc(a, n + 1, sizeof(*list));
    if (list != NULL && n > 0) {
        memcpy((void *)(uintptr_t)list, urls, n * sizeof(*list));
        qsort((void *)(uintptr_t)list, n, sizeof(*list), string_list_order);
    }
    return list;
}

enum err peer_urls_clean(char *const *urls, size_t n, struct arena *a, const char *const **out)
{
    if (n == 0 || n > MEMBER_URLS_ASKED_MAX) {
        return ERR_INVALID;
    }
    char *clean[MEMBER_URLS_ASKED_MAX];
    for (size_t i = 0; i < n; i++) {
        size_t len = strlen(urls[i]);
        if (len > MEMBER_URL_BYTES_MAX) {
            return ERR_INVALID;
        }
        clean[i] = arena_alloc(a, len + 1);
        if (clean[i] == NULL) {
            return ERR_NO_MEM;
        }
        if (!peer_url_clean(urls[i], clean[i])) {
            return ERR_INVALID;
        }
    }
    *out = peer_urls_sorted(clean, n, a);
    return *out == NULL ? ERR_NO_MEM : OK;
}

uint64_t member_id_compute(const char *const *sorted_urls, uint64_t unix_seconds)
{
    struct bytes b = {0};
    for (size_t i = 0; sorted_urls[i] != NULL; i++) {
        bytes_add_str(&b, sorted_urls[i]);
    }
    bytes_printf(&b, "%" PRIu64, unix_seconds);
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned len = 0;
    int ok = EVP_Digest(b.data, b.len, digest, &len, EVP_sha1(), NULL);
    ASSERT(ok == 1);
    ASSERT(len >= 8);
    bytes_deinit(&b);
    uint64_t id = 0;
    for (unsigned i = 0; i < 8; i++) {
        id = id << 8 | digest[i];
    }
    return id;
}
