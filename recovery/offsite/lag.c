/* lag.c - see lag.h. */
#include "recovery/offsite/lag.h"

#include <string.h>
#include <sys/param.h>

uint64_t lag_update(struct lag *lag, uint64_t applied, uint64_t safe, uint64_t now_ms)
{
    size_t n_safe = 0;
    while (n_safe < lag->n && lag->marks[n_safe].index <= safe) {
        n_safe++;
    }
    lag->n -= n_safe;
    memmove(lag->marks, lag->marks + n_safe, lag->n * sizeof(*lag->marks));
    if (applied > (lag->n > 0 ? lag->marks[lag->n - 1].index : safe)) {
        if (lag->n < LAG_MARKS) {
            lag->marks[lag->n++].since_ms = lag->noted_ms != 0 ? lag->noted_ms : now_ms;
        }
        lag->marks[lag->n - 1].index = applied;
    }
    lag->noted_ms = now_ms;
    return lag->n > 0 ? MAX(now_ms - lag->marks[0].since_ms, 1) : 0;
}
