/* fuzz_url.c - the parts of any text lie inside it, in order, and an accepted port is a number. */
#include <ctype.h>

#include "base/assert.h"
#include "base/url.h"

static void check_parts(const struct url *url, struct slice text)
{
    const struct slice parts[] = {url->scheme,    url->opaque, url->user,  url->host.name,
                                  url->host.port, url->path,   url->query, url->fragment};
    const uint8_t *at = text.data;
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        if (parts[i].len > 0) {
            ASSERT(parts[i].data >= at);
            at = parts[i].data + parts[i].len;
            ASSERT(at <= text.data + text.len);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice text = slice_of(data, size);
    struct url url = url_split(text);
    check_parts(&url, text);
    for (enum url_rules rules = URL_ANY; rules <= URL_OF_MEMBER; rules++) {
        struct err_ctx ec = {{0}};
        if (url_parse(text, rules, &url, &ec) != OK) {
            ASSERT(ec.text[0] != '\0');
            continue;
        }
        check_parts(&url, text);
        for (size_t i = 0; i < url.host.port.len; i++) {
            ASSERT(isdigit(url.host.port.data[i]));
        }
    }
    return 0;
}
