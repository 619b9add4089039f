/* joining.c - see joining.h. */
#include "recovery/diagnosis/joining.h"

#include <math.h>

#include "base/size.h"
#include "base/text.h"
#include "recovery/diagnosis/view.h"

struct joining joining_of(struct arena *a, const struct metric_facts *leader, uint64_t member_id)
{
    const struct reported_peer p = metric_facts_peer(leader, member_id);
    /* A copy that fills a thin link can make the leader's other connections time out. */
    if (p.is_sending && p.copy_error[0] == '\0') {
        return p.size_bytes == 0
                   ? (struct joining){JOINING_COPYING, NAN, NAN, "the leader prepares it", ""}
                   : (struct joining){JOINING_COPYING, p.sent_bytes, p.size_bytes,
                                      str_printf(a, "%s of about %s", SIZE_TEXT(p.sent_bytes),
                                                 SIZE_TEXT(p.size_bytes)),
                                      ""};
    }
    if (p.dial_error[0] != '\0') {
        return (struct joining){
            JOINING_UNREACHED, NAN, NAN,
            str_printf(a, "The leader cannot reach it: %s.", store_view_text(a, p.dial_error)),
            "Open its peer port to the members, and check that they can use its address."};
    }
    if (p.copy_error[0] != '\0') {
        return (struct joining){
            JOINING_COPY_FAILS, NAN, NAN,
            str_printf(a, "The leader fails to send it the store: %s.",
                       store_view_text(a, p.copy_error)),
            "Check its log, its free disk space, and the MTU between it and the leader."};
    }
    return (struct joining){p.is_reached ? JOINING_REACHED : JOINING_UNKNOWN, NAN, NAN, "", ""};
}
