/* pass_lead.h - a leader that goes on running lets the best of the other voters lead.
 *
 * What        A function for an op of the kind MEMBER_CALL, which is answered as MEMBER_TRANSFER is.
 * Callers     `pintle-kube server`, whose controllers run beside the store's leader.
 * Thread      the member loop. Defined in change.c.
 */
#ifndef RAFT_MEMBER_PASS_LEAD_H
#define RAFT_MEMBER_PASS_LEAD_H

#include "raft/member/member.h"

bool member_pass_lead(struct member *m, struct member_op *op);

#endif
