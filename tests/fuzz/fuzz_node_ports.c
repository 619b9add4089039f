/* The file of host ports, sshd_config, and the listings of portmap's rules. */
#include "node/kubelet/network/port_rules.h"
#include "node/kubelet/network/portmap.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const char *text = str_of_slice(a, slice_of(data, size));
    struct port_rules rules = port_rules_decode(a, slice_str(text));
    struct port_rules again = port_rules_decode(a, slice_str(port_rules_encode(a, rules)));
    ASSERT(str_eq(port_rules_table(a, rules, NULL), port_rules_table(a, again, NULL)));
    reserved_add_ssh(a, &(const struct reserved_port *){NULL}, text);
    (void)portmap_undo_iptables(a, text, NULL);
    (void)portmap_undo_nftables(a, text, "ip", STRINGS("10.244.0.0/16", "fd00:244::/56"), NULL);
    arena_destroy(&a);
    return 0;
}
