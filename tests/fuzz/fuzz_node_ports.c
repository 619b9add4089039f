/* The file of host ports, and sshd_config. */
#include "node/kubelet/network/port_rules.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const char *text = str_of_slice(a, slice_of(data, size));
    struct port_rules rules = port_rules_decode(a, slice_str(text));
    struct port_rules again = port_rules_decode(a, slice_str(port_rules_encode(a, rules)));
    ASSERT(str_eq(port_rules_table(a, rules, NULL), port_rules_table(a, again, NULL)));
    reserved_add_ssh(a, &(const struct reserved_port *){NULL}, text);
    arena_destroy(&a);
    return 0;
}
