/* metrics_page.h - one page of statistics in Prometheus' text format.
 *
 * What        A page collects rows, such as one for each container. A table of families then says
 *             which number of which kind of row each family shows.
 * Callers     the metrics*.c of this folder.
 * Thread      the loop's, in the request's task.
 */
#ifndef NODE_KUBELET_SERVE_METRICS_PAGE_H
#define NODE_KUBELET_SERVE_METRICS_PAGE_H

#include "node/kubelet/housekeeping/stats.h"
#include "node/kubelet/serve/visit.h"

/* The kinds of rows, with the struct that holds their numbers. */
enum page_row_kind {
    ROW_NODE,      /* node_stats */
    ROW_POD,       /* pod_stats */
    ROW_CONTAINER, /* container_stats */
    ROW_DETAILS,   /* cgroup_details */
    ROW_OOM_KILLS, /* one int64_t */
    ROW_LINK,      /* link_stats */
    ROW_DEVICE,    /* cgroup_io */
    ROW_CLAIM,     /* disk_stats */
    N_ROW_KINDS
};

/* The end of the name gives type and unit: _total is a counter, _seconds_total is read as
 * nanoseconds, and _time_seconds as microseconds. A negative number has no sample. */
struct page_family {
    const char *name; /* adjacent entries of a table may have the same name */
    enum page_row_kind kind;
    size_t offset; /* where the value, an int64_t, is in the row's struct */
    const char *help;
    const char *labels; /* further labels, added after those of the row; may be NULL */
};

/* Set `visit`, and zero the rest. */
struct metrics_page {
    struct node_visit *visit;
    int64_t time_us; /* the timestamp of the rows' samples; 0: they get none */
    struct bytes text;
    struct page_row *rows[N_ROW_KINDS], *last_rows[N_ROW_KINDS];
    struct dict taken;
};

/* PAGE_LABELS(page, "name", value, ...) gives name="value",... without the empty values. */
#define PAGE_LABELS(page, ...) page_labels(page, STRINGS(__VA_ARGS__))
const char *page_labels(const struct metrics_page *p, const char *const *pairs);

/* `numbers` is borrowed until page_add_families. If several rows have the same kind and labels,
 * only the first is kept: two pods may share a claim, or for a moment a name. */
void page_add_row(struct metrics_page *p, enum page_row_kind kind, const char *labels,
                  const void *numbers);
/* The table ends with {0}. */
void page_add_families(struct metrics_page *p, const struct page_family *families);
void page_add_head(struct metrics_page *p, const char *name, const char *help);
/* A family of one sample. */
void page_add_gauge(struct metrics_page *p, const char *name, const char *help, const char *labels,
                    int64_t value);
/* Answer the request, and free the text. */
void page_send(struct metrics_page *p);

#endif
