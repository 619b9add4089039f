/* fuzz_s3.c - any text as a bucket's URL, as a shared file of settings, and as a server's answer. */
#include "api/s3/internal.h"

static void try_url(struct arena *a, const char *text)
{
    struct s3_url url;
    struct s3_address address;
    if (s3_url_parse(a, text, &url, NULL) != OK) {
        return;
    }
    ASSERT(url.prefix[0] == '\0' || str_ends(url.prefix, "/"));
    ASSERT(strpbrk(url.sse_kms_key_id, " \r\n") == NULL);
    const struct s3_settings settings = {
        .region = url.region, .endpoint = url.endpoint, .addressing = url.addressing};
    if (s3_address_of(a, url.bucket, &settings, &address, NULL) == OK) {
        ASSERT(strpbrk(address.host, "/@ \r\n") == NULL);
    }
}

static void try_answer(struct arena *a, struct slice body)
{
    const struct s3 s3 = {.url.prefix = "p/"};
    const struct s3_answer answer = {.status = 200, .etag = "", .xml = s3_xml_parse(a, body)};
    if (s3_judge(&(struct s3_request){"POST", .root = "ListBucketResult"}, &answer) != OK) {
        return;
    }
    ASSERT(answer.xml != NULL);
    for (const struct s3_xml *item = answer.xml->children; item != NULL; item = item->next) {
        const char *name = s3_listed_name(&s3, a, answer.xml, item, "Key");
        ASSERT(name == NULL || name[0] != '\0');
        (void)s3_listed_time_s(s3_xml_text(item, "LastModified"));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const char *text = str_of_slice(a, slice_of(data, size));
    struct s3_property *property = NULL;
    try_url(a, text);
    try_answer(a, slice_of(data, size));
    if (s3_properties_parse(a, text, &property, NULL) == OK && property != NULL) {
        ASSERT(strchr(property->value, '\n') == NULL);
    }
    arena_destroy(&a);
    return 0;
}
