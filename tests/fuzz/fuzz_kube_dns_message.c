/* DNS messages: any bytes, as a question or as an upstream's reply, give a well-formed answer.
 * A message that was read has the same records after it has been written and read again. */
#include "tests/node/dns/mock_host.h"

#define COREFILE                                                                                   \
    ". {\nprometheus\nloadbalance\ncache\nrewrite name suffix .x .test answer auto\n"              \
    "autopath @kubernetes\nkubernetes c in-addr.arpa { pods verified }\nforward . ::1\n}"

static void check_round_trip(struct mock_host *m, const struct dns_message *first)
{
    struct dns_message second;
    ASSERT(dns_message_read(m->arena, mock_wire(m, first), &second));
    for (size_t section = 0; section < DNS_SECTIONS; section++) {
        const struct dns_records *x = &first->sections[section];
        const struct dns_records *y = &second.sections[section];
        ASSERT(y->n == x->n || (y->n < x->n && (second.flags & DNS_TC) != 0));
        for (size_t i = 0; i < y->n; i++) {
            ASSERT(str_eq(x->items[i].name, y->items[i].name));
            ASSERT(slice_eq(x->items[i].data, y->items[i].data));
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct mock_host m;
    mock_host_init(&m);
    m.reply = slice_of(data, size);
    struct dns_message message;
    if (dns_message_read(m.arena, m.reply, &message)) {
        check_round_trip(&m, &message);
    }
    struct dns_config *config = dns_config_load(&m.host, "C", COREFILE, 53, &(struct err_ctx){{0}});
    mock_send(&m, config, m.reply);
    mock_ask(&m, config, "a.x.", DNS_A);
    mock_ask(&m, config, "a.test.", DNS_A);
    mock_ask(&m, config, "ext.shop.svc.c.", DNS_A);
    dns_config_unref(&config);
    mock_host_deinit(&m);
    return 0;
}
