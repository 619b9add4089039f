/* fuzz_unpack.c - what the shortcut accepts, protobuf-c decodes to the same message. */
#include "api/proto/raft_internal.pb-c.h"
#include "tests/engine/unpack_support.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    (void)unpack_and_compare(&etcdserverpb__internal_raft_request__descriptor,
                             slice_of(data, size));
    (void)unpack_and_compare(&etcdserverpb__watch_request__descriptor, slice_of(data, size));
    return 0;
}
