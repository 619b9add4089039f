/* bodies.c - see bodies.h. */
#include "controllers/cluster/members/bodies.h"

const struct shape_member host_request_shape[] = {
    {SHAPE(struct host_request, name, "name", SHAPE_TEXT)},
    {SHAPE_OF(struct host_request, machine, "machine", machine_shape)},
    {SHAPE(struct host_request, role, "role", SHAPE_TEXT)},
    {SHAPE(struct host_request, addresses, "addresses", SHAPE_TEXT)},
    {SHAPE(struct host_request, proof, "proof", SHAPE_TEXT)},
    {SHAPE(struct host_request, backdate, "backdate", SHAPE_BOOL)},
    {SHAPE(struct host_request, url, "url", SHAPE_TEXT)},
    {SHAPE(struct host_request, peer_url, "peerURL", SHAPE_TEXT)},
    {SHAPE(struct host_request, only_waits, "onlyWaits", SHAPE_BOOL)},
    {0},
};

struct host_request host_request_decode(struct arena *a, const struct val *body)
{
    struct host_request request = {0};
    ASSERT(shape_decode(a, host_request_shape, body, &request));
    struct machine *machine = &request.machine;
    bool fits = strlen(machine->id) <= HOLDER_TEXT_BYTES_MAX &&
                strlen(machine->address) <= HOLDER_TEXT_BYTES_MAX;
    *machine =
        (struct machine){.id = fits ? machine->id : "", .address = fits ? machine->address : ""};
    return request;
}
