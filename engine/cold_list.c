/* cold_list.c - the list of cold.h. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/rare.h"
#include "engine/cold.h"

void cold_add(struct cold *cold, const struct rev *revs, size_t n)
{
    if (n == 0 || cold->n + n > COLD_RECORDS_MAX) {
        RARE_IF(n > 0, "the list of cold records is full");
        return;
    }
    if (cold->n + n > cold->cap) {
        cold->cap = 2 * cold->n + n;
        cold->revs = xrealloc(cold->revs, cold->cap * sizeof(*revs));
    }
    memcpy(cold->revs + cold->n, revs, n * sizeof(*revs));
    cold->n += n;
}

void cold_deinit(struct cold *cold)
{
    free(cold->revs);
    *cold = (struct cold){0};
}
