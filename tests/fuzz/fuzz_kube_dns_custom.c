/* The ConfigMap coredns-custom: each is refused with a reason, or opens no further port and reads
 * no file of the host. '~' separates a server block, an override and a key of data. */
#include "tests/node/dns/mock_custom.h"

static const char *read_only_resolv_conf(struct dns_host *host, struct arena *a, const char *path,
                                         bool watched, struct err_ctx *ec)
{
    ASSERT(path == host->custom->resolv_conf);
    return mock_read(host, a, path, watched, ec);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct mock_host m;
    mock_host_init(&m);
    m.host.read = read_only_resolv_conf;
    m.host.find = NULL;
    char *rest = str_of_slice(m.arena, slice_of(data, size));
    struct val *files = val_new_map(m.arena);
    STRINGS_EACH (key, STRINGS("a.server", "a.override", "data")) {
        val_put(m.arena, files, *key, val_new_str(m.arena, str_or(strsep(&rest, "~"), "")));
    }
    struct err_ctx ec = {{0}};
    struct dns_config *config = mock_custom_load(&m, files, &ec);
    ASSERT(config != NULL || ec.text[0] != '\0');
    if (config != NULL) {
        mock_custom_check(config);
        ASSERT((mock_ask(&m, config, "db.corp.", DNS_A).flags & DNS_QR) != 0);
    }
    dns_config_unref(&config);
    mock_host_deinit(&m);
    return 0;
}
