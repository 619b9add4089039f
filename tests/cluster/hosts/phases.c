/* phases.c - see phases.h. */
#include "tests/cluster/hosts/phases.h"

#define BIT(phase) (1u << (phase))
#define JOINED                                                                                     \
    (BIT(PHASE_FOUNDING) | BIT(PHASE_JOINING) | BIT(PHASE_SERVER) | BIT(PHASE_STORE_LOST) |        \
     BIT(PHASE_WORKER))
#define SHUT_OUT (BIT(PHASE_REMOVED) | BIT(PHASE_CLONE))

/* Beside these, each phase can lead to a reset, and each but that one to a restore. The moves back
 * to EMPTY, PLAIN, HALF_JOINED and WORKER are those of an `up` that fails. */
static const struct {
    const char *name;
    uint32_t next;
} phases[] = {
    [PHASE_EMPTY] = {"empty", BIT(PHASE_FOUNDING) | BIT(PHASE_PLAIN) | BIT(PHASE_HALF_JOINED)},
    [PHASE_PLAIN] = {"plain", BIT(PHASE_SERVER) | BIT(PHASE_HALF_JOINED) | BIT(PHASE_EMPTY)},
    [PHASE_HALF_JOINED] = {"half-joined", BIT(PHASE_JOINING) | BIT(PHASE_WORKER) |
                                              BIT(PHASE_PLAIN) | BIT(PHASE_EMPTY)},
    [PHASE_FOUNDING] = {"founding", BIT(PHASE_SERVER) | BIT(PHASE_JOINING) | BIT(PHASE_EMPTY) |
                                        BIT(PHASE_PLAIN) | SHUT_OUT},
    [PHASE_JOINING] = {"joining",
                       BIT(PHASE_SERVER) | BIT(PHASE_WORKER) | BIT(PHASE_HALF_JOINED) | SHUT_OUT},
    [PHASE_SERVER] = {"server", BIT(PHASE_JOINING) | BIT(PHASE_STORE_LOST) | BIT(PHASE_FOUNDING) |
                                    BIT(PHASE_PLAIN) | SHUT_OUT},
    /* The rollback of a first `up` removes the store, and then host.json. If the node already has
     * its certificate, what is left looks like a join that was cut short. */
    [PHASE_STORE_LOST] = {"store-lost", BIT(PHASE_SERVER) | BIT(PHASE_JOINING) | BIT(PHASE_PLAIN) |
                                            BIT(PHASE_HALF_JOINED) | SHUT_OUT},
    [PHASE_WORKER] = {"worker", BIT(PHASE_JOINING) | BIT(PHASE_HALF_JOINED) | SHUT_OUT},
    [PHASE_REMOVED] = {"removed", JOINED | BIT(PHASE_HALF_JOINED) | SHUT_OUT},
    [PHASE_CLONE] = {"clone", JOINED | SHUT_OUT},
    [PHASE_RESTORING] = {"restoring", BIT(PHASE_SERVER) | BIT(PHASE_PLAIN) | BIT(PHASE_JOINING) |
                                          BIT(PHASE_STORE_LOST) | SHUT_OUT},
    [PHASE_RESETTING] = {"resetting", BIT(PHASE_EMPTY)},
};

const char *host_phase_name(enum host_phase phase)
{
    return phases[phase].name;
}

bool host_may_move(enum host_phase from, enum host_phase to)
{
    return from == to || to == PHASE_RESETTING ||
           (to == PHASE_RESTORING && from != PHASE_RESETTING) || (phases[from].next & BIT(to)) != 0;
}
