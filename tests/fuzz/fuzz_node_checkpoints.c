/* fuzz_node_checkpoints.c - a checkpoint or a list of IDs is refused, or reads back as it is written. */
#include "api/kube/object/json.h"
#include "node/kubelet/device/claim_list.h"
#include "node/kubelet/device/ledger.h"
#include "node/kubelet/pod/cpu_set.h"
#include "node/kubelet/pod/user_ids.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_ledger(struct arena *a, struct slice text)
{
    const struct val *registered = NULL;
    const struct val *ledger = ledger_decode(a, text, &registered);
    if (ledger == NULL) {
        return;
    }
    struct val *extras = val_new_map(a);
    VAL_EACH (entry, ledger) {
        (void)ledger_ids(a, entry);
        (void)!ledger_add_answer(a, entry, extras);
    }
    const char *again = ledger_encode(a, ledger, val_new_map(a));
    ASSERT(val_equal(ledger, ledger_decode(a, slice_str(again), &registered)));
}

/* The input stands for the list, because it would hardly ever have the right checksum. */
static void check_claims(struct arena *a, struct slice text)
{
    (void)claim_list_decode(a, text);
    const struct val *list = kube_json_parse(a, text, NULL);
    if (!val_is(list, VAL_LIST)) {
        return;
    }
    const struct val *pod = kube_json_parse(
        a, slice_str("{\"spec\":{\"resourceClaims\":[{\"resourceClaimName\":\"c\"}]}}"), NULL);
    const struct val *container =
        kube_json_parse(a, slice_str("{\"resources\":{\"claims\":[{\"request\":\"a\"}]}}"), NULL);
    (void)claims_of_container(a, claim_list_decode(a, slice_str(claim_list_encode(a, list))), pod,
                              container);
}

static void check_user_ids(struct arena *a, struct slice text)
{
    struct id_range range = id_range_decode(a, text);
    ASSERT(id_range_decode(a, slice_str(id_range_encode(a, range))).first == range.first);
    const char *lines = str_of_slice(a, text);
    ASSERT(id_pool_of(a, lines, lines, ID_RANGE_UNIT, &range) != NULL || range.first > 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    check_ledger(a, slice_of(data, size));
    check_claims(a, slice_of(data, size));
    check_user_ids(a, slice_of(data, size));
    struct cpu_set cpus = cpu_set_of(a, str_of_slice(a, slice_of(data, size)));
    struct cpu_set again = cpu_set_of(a, cpu_set_text(a, cpus));
    ASSERT(memcmp(&cpus, &again, sizeof(cpus)) == 0);
    arena_destroy(&a);
    return 0;
}
