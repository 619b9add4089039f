/* metrics.c - the pages that come from the registry and from the kubelet's own state.
 *
 * In `node`, the service proxy and the name server share the kubelet's registry. Their own pages
 * let a scraper reach them with its token, and tell when one of them alone has stopped. */
#include <inttypes.h>

#include "base/metrics_guest.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/run/probe_counts.h"
#include "node/kubelet/serve/metrics_page.h"
#include "node/kubelet/volume/certificates.h"

#define DNS_SILENCE_MAX_MS 25000u /* a name server that runs reports every 10 seconds */

#define CLAIM(field) .kind = ROW_CLAIM, offsetof(struct disk_stats, field)

static const struct page_family claim_families[] = {
    {"kubelet_volume_stats_available_bytes", CLAIM(free.bytes), "Free bytes"},
    {"kubelet_volume_stats_capacity_bytes", CLAIM(size.bytes), "Size"},
    {"kubelet_volume_stats_inodes", CLAIM(size.inodes), "All inodes"},
    {"kubelet_volume_stats_inodes_free", CLAIM(free.inodes), "Free inodes"},
    {"kubelet_volume_stats_inodes_used", CLAIM(used.inodes), "Used inodes"},
    {"kubelet_volume_stats_used_bytes", CLAIM(used.bytes), "Used bytes"},
    {0},
};

static bool starts_with_any(const char *name, const char *const *prefixes)
{
    STRINGS_EACH (prefix, prefixes) {
        if (str_starts(name, *prefix)) {
            return true;
        }
    }
    return false;
}

/* The registry's families that begin with one of `prefixes`. */
static void add_registry(struct metrics_page *p, const char *const *prefixes)
{
    struct arena *a = p->visit->arena;
    struct bytes all = {0};
    metrics_render(p->visit->kubelet->metrics, &all);
    for (const char **line = str_split(a, str_take_bytes(a, &all), '\n'); *line != NULL; line++) {
        const char *name = *line + (str_starts(*line, "# ") ? strlen("# HELP ") : 0);
        if (starts_with_any(name, prefixes)) {
            bytes_printf(&p->text, "%s\n", *line);
        }
    }
}

static void add_claims(struct metrics_page *p)
{
    struct node_visit *v = p->visit;
    const struct node_stats *node =
        node_stats_take(v->kubelet, v->task, v->arena, STATS_CLAIMS, NULL);
    LINKED_EACH (pod, node != NULL ? node->pods : NULL) {
        LINKED_EACH (volume, pod->volumes) {
            if (volume->disk.has_size) {
                page_add_row(p, ROW_CLAIM,
                             PAGE_LABELS(p, "namespace", pod->namespace, "persistentvolumeclaim",
                                         volume->claim),
                             &volume->disk);
            }
        }
    }
    page_add_families(p, claim_families);
}

static void add_pod_certificates(struct metrics_page *p)
{
    static const char name[] = "kubelet_podcertificate_states";
    const struct val *signers = volume_certificate_states(p->visit->kubelet, p->visit->arena);
    if (signers->len > 0) {
        page_add_head(p, name, "Sources of the kind podCertificate, by their state");
    }
    VAL_EACH (signer, signers) {
        VAL_EACH (count, signer) {
            bytes_printf(&p->text, "%s{%s} %" PRId64 "\n", name,
                         PAGE_LABELS(p, "signer_name", signer->key, "state", count->key),
                         count->integer);
        }
    }
}

void visit_metrics(struct node_visit *v)
{
    struct metrics_page p = {.visit = v};
    add_claims(&p);
    add_pod_certificates(&p);
    struct pod_views pods = pods_list(v->kubelet, v->arena);
    int64_t n_pods = 0;
    int64_t n_containers = 0;
    int64_t n_wanted_volumes = 0;
    int64_t n_volumes = 0;
    for (size_t i = 0; i < pods.n; i++) {
        n_pods += cri_running(pods.items[i].seen.sandboxes) != NULL;
        LINKED_EACH (container, pods.items[i].seen.containers) {
            n_containers += container->state == CRI_RUNNING;
        }
        LINKED_EACH (volume, node_volumes_of(v->kubelet, meta_uid(pods.items[i].object))) {
            n_wanted_volumes += volume->wanted;
            n_volumes += volume->path != NULL;
        }
    }
    page_add_gauge(&p, "kubelet_node_name", "Always 1",
                   PAGE_LABELS(&p, "node", v->kubelet->settings->name), 1);
    page_add_gauge(&p, "kubelet_running_pods", "Pods with a running sandbox", "", n_pods);
    page_add_gauge(&p, "kubelet_running_containers", "Containers", "container_state=\"running\"",
                   n_containers);
    page_add_gauge(&p, "volume_manager_total_volumes",
                   "Volumes that are set up, and that are wanted",
                   "state=\"actual_state_of_world\"", n_volumes);
    bytes_printf(&p.text,
                 "volume_manager_total_volumes{state=\"desired_state_of_world\"} %" PRId64 "\n",
                 n_wanted_volumes);
    page_add_gauge(&p, "kubernetes_build_info", "Always 1",
                   PAGE_LABELS(&p, "git_version", v->kubelet->settings->version), 1);
    metrics_render(v->kubelet->metrics, &p.text);
    page_send(&p);
}

void visit_probe_metrics(struct node_visit *v)
{
    struct metrics_page p = {.visit = v};
    page_add_head(&p, PROBE_COUNTS_FAMILY, "Probes, by their result");
    probe_counts_render(v->kubelet, v->arena, &p.text);
    add_registry(&p, STRINGS("process_start_time"));
    page_send(&p);
}

/* The checks of /healthz pass whenever the loop answers. */
void visit_health_metrics(struct node_visit *v)
{
    struct metrics_page p = {.visit = v};
    page_add_head(&p, "kubernetes_healthcheck", "1 while the check passes");
    STRINGS_EACH (check, STRINGS("log", "ping", "syncloop")) {
        bytes_printf(&p.text, "kubernetes_healthcheck{name=\"%s\",type=\"healthz\"} 1\n", *check);
    }
    page_send(&p);
}

void visit_proxy_metrics(struct node_visit *v)
{
    struct metrics_page p = {.visit = v};
    add_registry(&p, STRINGS("kubeproxy_", "pintle_proxy_"));
    if (p.text.len == 0) {
        visit_reply(v, 404, "this process runs no service proxy\n");
        return;
    }
    add_registry(&p, STRINGS("process_"));
    page_send(&p);
}

/* The name server is a child process, and the registry has its last report. */
void visit_dns_metrics(struct node_visit *v)
{
    struct metrics_page p = {.visit = v};
    uint64_t silence_ms =
        loop_now_ms(v->kubelet->loop) - metrics_guest_time_ms(v->kubelet->metrics);
    add_registry(&p, STRINGS("coredns_"));
    if (p.text.len == 0) {
        visit_reply(v, 404, "this process runs no DNS server\n");
    } else if (silence_ms > DNS_SILENCE_MAX_MS) {
        visit_reply(v, 503, "the DNS server has not reported for %" PRIu64 " s\n",
                    silence_ms / 1000);
        bytes_deinit(&p.text);
    } else {
        page_send(&p);
    }
}
