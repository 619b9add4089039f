/* fuzz_fetch.c - a server's answer, and the same bytes as a URL and as the settings of a proxy.
 * The first byte sets the size of the pieces. */
#include <stdlib.h>

#include "api/fetch/answer.h"
#include "api/fetch/proxy.h"
#include "api/fetch/url.h"
#include "api/http/fields.h"
#include "base/assert.h"
#include "base/mem.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct fetch_answer answer = {0};
    enum err e = OK;
    for (size_t at = 1, n = 0; e == OK && !answer.complete; at += n) {
        n = size - at <= data[0] ? size - at : data[0] + 1u;
        e = fetch_answer_feed(&answer, slice_of(data + at, n), NULL);
    }
    ASSERT(answer.body.len < size);
    struct slice fields = bytes_slice(&answer.fields);
    for (struct http_field field; answer.status != 0 && http_fields_next(&fields, &field);) {
        ASSERT(strpbrk(field.name, " :\r\n") == NULL);
    }
    fetch_answer_deinit(&answer);

    char *text = xstrndup((const char *)data, size);
    struct fetch_url url;
    ASSERT(!fetch_url_parse(text, &url) || strpbrk(url.address.host, "/@ \r\n") == NULL);
    struct fetch_proxy proxy;
    ASSERT(fetch_proxy_choose("proxy", text, &(struct fetch_address){"a.b", 443}, &proxy) == NULL);
    ASSERT(fetch_proxy_choose(text, "", &(struct fetch_address){"a.b", 443}, &proxy) != NULL ||
           strlen(proxy.lines) - strcspn(proxy.lines, "\r\n") <= strlen("\r\n"));
    free(text);
    return 0;
}
