/* alarms.c - ends the quota alarm of a member that was removed; see guards.h. */
#include "raft/member/space.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/notes.h"

/* Only the member that has raised this alarm clears it, so it would block all later writes. The
 * leader disarms it with the same entry as `alarm disarm`, which every release applies alike. A
 * CORRUPT alarm stays, because a removal does not prove that the right member was blamed. */
static void check(void *state, struct round *r)
{
    (void)state;
    struct alarm alarms[RECORD_MEMBERS_MAX];
    size_t n = engine_alarms(r->engine, alarms, ARRAY_LEN(alarms));
    if (!r->is_current || !member_status(r->member).is_leader) {
        return;
    }
    for (size_t i = 0; i < n && i < ARRAY_LEN(alarms); i++) {
        Etcdserverpb__AlarmRequest disarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
        disarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
        disarm.alarm = ETCDSERVERPB__ALARM_TYPE__NOSPACE;
        disarm.memberid = alarms[i].member_id;
        if (alarms[i].type == (int)disarm.alarm && disarm.memberid != 0 &&
            disarm.memberid != SPACE_ALARM_ID &&
            host_record_find(notes_members(r->arena, r->engine), disarm.memberid) == NULL) {
            /* After a failure, the next round finds the alarm again. */
            (void)!round_apply(r, (Etcdserverpb__InternalRaftRequest){.alarm = &disarm});
        }
    }
}

const struct guard guard_alarms = {.check = check};
