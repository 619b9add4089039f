/* copy.c - what `up` says while the service copies the leader's store; see host.h. */
#include "base/clock.h"
#include "tools/pintle/up/ask.h"

#define FIRST_ASK_MS 3000u /* most starts are over by then, and ask nobody */
#define ASK_EVERY_MS 10000u

bool host_follow_copy(struct host *h, uint64_t *ask_at_ms, uint64_t *end_ms)
{
    uint64_t now_ms = clock_now_ms(clock_real());
    const struct flag_value *timeout = flag(&h->flags, OPT_TIMEOUT);
    if (h->on_failure != NULL) { /* an adoption, whose member may first convert its data */
        if (!timeout->changed && host_has_etcds_data(h)) {
            *end_ms = now_ms + (uint64_t)timeout->number / 1000000u;
        } else if (now_ms >= *end_ms) {
            host_fail(h, "the member is not ready in time.%s", host_journal(h, HOST_UNIT));
        }
        return true;
    }
    bool is_late = now_ms >= *end_ms;
    *ask_at_ms = *ask_at_ms != 0 ? *ask_at_ms : now_ms + FIRST_ASK_MS;
    if (now_ms < *ask_at_ms && !is_late) {
        return true;
    }
    const struct target *cluster =
        ask_quorum_of(h, ask_urls_of(h, h->record.members), h->record.cluster_id);
    const struct joining joining =
        ask_joining(h, cluster != NULL ? ask_leaders_page(h, cluster) : NULL, h->record.member_id);
    now_ms = clock_now_ms(clock_real());
    *ask_at_ms = now_ms + ASK_EVERY_MS;
    if (joining.state == JOINING_COPYING && is_late && timeout->changed) {
        host_fail(h,
                  "the member is still copying the store: %s. It goes on by itself, and `pintle "
                  "up` waits for it again.",
                  joining.text);
    } else if (joining.state == JOINING_COPYING) {
        printf("The member is copying the store: %s.\n", joining.text);
        (void)fflush(stdout);
        *end_ms = timeout->changed ? *end_ms : now_ms + (uint64_t)timeout->number / 1000000u;
    } else if (is_late && cluster != NULL && h->record.phase != PHASE_MEMBER) {
        /* A member that has run before may be unreachable only because it still opens its store. */
        host_fail(h, "the new member is not ready, although its cluster has a quorum. %s",
                  joining.fix[0] != '\0'
                      ? str_printf(h->arena, "%s %s", joining.text, joining.fix)
                      : "If it is copying the store, it goes on by itself. " HOST_JOURNAL
                        " shows what it waits for.");
    }
    return !is_late || joining.state == JOINING_COPYING;
}
