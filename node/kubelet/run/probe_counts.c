/* probe_counts.c - see probe_counts.h. */
#include "node/kubelet/run/probe_counts.h"

#include "base/metrics.h"
#include "node/kubelet/run/record.h"

void probe_counts_add(struct pod_record *r, struct arena *a, const char *container,
                      const char *type, const char *result)
{
    struct bytes labels = {0};
    metrics_label(&labels, "container", container);
    metrics_label(&labels, "namespace", meta_namespace(r->machine.pod));
    metrics_label(&labels, "pod", meta_name(r->machine.pod));
    metrics_label(&labels, "pod_uid", r->uid);
    metrics_label(&labels, "probe_type", type);
    metrics_label(&labels, "result", result);
    r->probe_counts = r->probe_counts != NULL ? r->probe_counts : metrics_create();
    counter_add(
        metrics_counter(r->probe_counts, PROBE_COUNTS_FAMILY, "", str_take_bytes(a, &labels)), 1);
}

void probe_counts_render(const struct kubelet *k, struct arena *a, struct bytes *out)
{
    struct bytes all = {0};
    for (size_t i = 0; k->pods != NULL && i < k->pods->records.n; i++) {
        const struct pod_record *r = k->pods->records.entries[i].value;
        if (r->probe_counts != NULL) {
            metrics_render(r->probe_counts, &all);
        }
    }
    STRINGS_EACH (line, str_split(a, str_take_bytes(a, &all), '\n')) {
        if (str_starts(*line, PROBE_COUNTS_FAMILY)) {
            bytes_printf(out, "%s\n", *line);
        }
    }
}
