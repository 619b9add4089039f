/* The listings of nft and iptables: nothing in them gives a printed command a shell's syntax. */
#include "node/kubelet/network/filters.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const char *text = str_of_slice(a, slice_of(data, size));
    const struct filters filters = {text, {{"iptables", false, text}}, 1};
    const struct filters_need need = {STRINGS("10.244.0.0/16", "fd00::/48"), size % 2 == 0};
    (void)filters_have_iptables(a, text, false);
    (void)filters_change(a, &filters, filters.tables, need);
    STRINGS_EACH (command, filters_advise(a, &filters, need).commands) {
        ASSERT(strpbrk(*command, "$`;&|<>'\"\\*()") == NULL);
    }
    arena_destroy(&a);
    return 0;
}
