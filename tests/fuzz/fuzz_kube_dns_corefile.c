/* Corefiles: each is refused with a reason, or answers. Text behind a '~' is the file "file", for
 * imports, zones, hosts and resolv.conf. */
#include "tests/node/dns/mock_host.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const names[] = {
        ".", "c.", "a.z.", "x.w.z.", "web.shop.svc.c.", "a.shop.svc.c."};
    struct mock_host m;
    mock_host_init(&m);
    char *file = str_of_slice(m.arena, slice_of(data, size));
    const char *text = strsep(&file, "~");
    m.file = file;
    struct err_ctx ec = {{0}};
    struct dns_config *config = dns_config_load(&m.host, "C", text, 53, &ec);
    ASSERT(config != NULL || ec.text[0] != '\0');
    for (size_t i = 0; i < ARRAY_LEN(names) && config != NULL; i++) {
        ASSERT((mock_ask(&m, config, names[i], DNS_A).flags & DNS_QR) != 0);
        ASSERT((mock_ask(&m, config, names[i], DNS_SRV).flags & DNS_QR) != 0);
    }
    dns_config_unref(&config);
    mock_host_deinit(&m);
    return 0;
}
