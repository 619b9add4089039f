/* metrics_page.c - see metrics_page.h. */
#include "node/kubelet/serve/metrics_page.h"

#include <inttypes.h>

#include "api/kube/object/json.h"
#include "api/kube/object/timestamp.h"
#include "base/metrics.h"

struct page_row {
    struct page_row *next;
    const char *labels;
    const char *numbers;
};

const char *page_labels(const struct metrics_page *p, const char *const *pairs)
{
    struct bytes labels = {0};
    for (; pairs[0] != NULL; pairs += 2) {
        if (pairs[1][0] != '\0') {
            metrics_label(&labels, pairs[0], pairs[1]);
        }
    }
    return str_take_bytes(p->visit->arena, &labels);
}

void page_add_row(struct metrics_page *p, enum page_row_kind kind, const char *labels,
                  const void *numbers)
{
    struct arena *a = p->taken.arena = p->visit->arena;
    if (!dict_add(&p->taken, slice_str(str_printf(a, "%d %s", (int)kind, labels)))) {
        return;
    }
    struct page_row *row = xarena_alloc(a, sizeof(*row));
    *row = (struct page_row){.labels = labels, .numbers = numbers};
    *(p->rows[kind] != NULL ? &p->last_rows[kind]->next : &p->rows[kind]) = row;
    p->last_rows[kind] = row;
}

static void add_series(struct metrics_page *p, const char *name, const char *labels,
                       const char *more)
{
    if (labels[0] == '\0') {
        bytes_printf(&p->text, "%s ", name);
    } else {
        bytes_printf(&p->text, "%s{%s%s%s} ", name, labels, more != NULL ? "," : "",
                     str_or(more, ""));
    }
}

static void add_sample(struct metrics_page *p, const struct page_family *f,
                       const struct page_row *row)
{
    int64_t value = 0;
    memcpy(&value, row->numbers + f->offset, sizeof(value));
    if (value < 0) {
        return;
    }
    add_series(p, f->name, row->labels, f->labels);
    if (str_ends(f->name, "_time_seconds")) {
        bytes_printf(&p->text, "%" PRId64 "\n", value / TIMESTAMP_SECOND);
        return;
    }
    kube_json_write_double(&p->text,
                           (double)value / (str_ends(f->name, "_seconds_total") ? 1e9 : 1));
    if (p->time_us != 0) {
        bytes_printf(&p->text, " %" PRId64, p->time_us / 1000);
    }
    bytes_add_str(&p->text, "\n");
}

void page_add_families(struct metrics_page *p, const struct page_family *families)
{
    for (const struct page_family *f = families; f->name != NULL; f++) {
        if (f == families || !str_eq(f->name, f[-1].name)) {
            page_add_head(p, f->name, f->help);
        }
        LINKED_EACH (row, p->rows[f->kind]) {
            add_sample(p, f, row);
        }
    }
}

void page_add_head(struct metrics_page *p, const char *name, const char *help)
{
    bytes_printf(&p->text, "# HELP %s %s\n# TYPE %s %s\n", name, help, name,
                 str_ends(name, "_total") ? "counter" : "gauge");
}

void page_add_gauge(struct metrics_page *p, const char *name, const char *help, const char *labels,
                    int64_t value)
{
    page_add_head(p, name, help);
    add_series(p, name, labels, NULL);
    bytes_printf(&p->text, "%" PRId64 "\n", value);
}

void page_send(struct metrics_page *p)
{
    http_respond(p->visit->exchange, 200, "text/plain; version=0.0.4; charset=utf-8", NULL,
                 bytes_slice(&p->text));
    bytes_deinit(&p->text);
}
