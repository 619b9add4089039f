/* watch_spec.c - see watch_spec.h. */
#include "api/etcd/watch_spec.h"

static unsigned filters_of(const Etcdserverpb__WatchCreateRequest *q)
{
    unsigned filters = 0;
    for (size_t i = 0; i < q->n_filters; i++) {
        if (q->filters[i] == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT) {
            filters |= WATCH_NO_PUT;
        } else if (q->filters[i] == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE) {
            filters |= WATCH_NO_DELETE;
        }
    }
    return filters;
}

struct watch_spec watch_spec_of(const Etcdserverpb__WatchCreateRequest *q)
{
    return (struct watch_spec){.key = q->key.len == 0 ? slice_of("\0", 1)
                                                      : slice_of(q->key.data, q->key.len),
                               .range_end = slice_of(q->range_end.data, q->range_end.len),
                               .start_revision = q->start_revision,
                               .filters = filters_of(q),
                               .prev_kv = q->prev_kv};
}

bool watch_spec_is_empty(const struct watch_spec *spec)
{
    struct slice end = spec->range_end;
    bool to_the_end = end.len == 1 && end.data[0] == 0;
    return end.len > 0 && !to_the_end && slice_cmp(spec->key, end) >= 0;
}
