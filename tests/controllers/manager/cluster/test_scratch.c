/* test_scratch.c - the memory of a sync follows the sum of two sizes, and not their product. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/controllers/world.h"

#define SMALL 20
#define GROWTH_MAX 20 /* for ten times both sizes; a product grows a hundredfold */

static const struct controller *measured;
static size_t peak_bytes;

static void measure_sync(struct sync *s)
{
    measured->sync(s);
    size_t used = arena_used(s->arena);
    peak_bytes = used > peak_bytes ? used : peak_bytes;
}

/* `n` times the text, in which each # stands for a number from 1 on. */
static const char *repeated(struct world *w, int n, const char *text)
{
    struct bytes list = {0};
    for (int i = 1; i <= n; i++) {
        for (const char *c = text; *c != '\0'; c++) {
            if (*c == '#') {
                bytes_printf(&list, "%d", i);
            } else {
                bytes_add(&list, c, 1);
            }
        }
        bytes_add_str(&list, ",");
    }
    return str_take_bytes(world_arena(w), &list);
}

static void put_service(struct world *w, int n, const char *port)
{
    for (int i = 0; i < n; i++) {
        world_put(w,
                  "{kind: Pod, metadata: {name: p%d, labels: {app: a}}, spec: {nodeName: n1, "
                  "containers: [{name: c, image: i, ports: [{name: media, containerPort: 9}]}]}}",
                  i);
    }
    world_put(w, "{kind: Service, metadata: {name: a}, spec: {selector: {app: a}, ports: [%s]}}",
              repeated(w, n, port));
}

static void put_numbered_ports(struct world *w, int n)
{
    put_service(w, n, "{name: p#, port: #}");
}

static void put_named_ports(struct world *w, int n)
{
    put_service(w, n, "{name: p#, port: #, targetPort: media}");
}

static void put_endpoints(struct world *w, int n)
{
    world_put(w, "{kind: Service, metadata: {name: a}, spec: {ports: [{port: 1}]}}");
    world_put(w,
              "{kind: Endpoints, metadata: {name: a}, subsets: [{addresses: [%s], ports: [%s]}]}",
              repeated(w, n, "{ip: 10.1.1.#}"), repeated(w, n, "{name: p#, port: #}"));
}

static void put_claims(struct world *w, int n)
{
    world_put(w, "{kind: ResourceClaimTemplate, metadata: {name: t}, spec: {spec: {}}}");
    world_put(w, "{kind: Pod, metadata: {name: p}, spec: {resourceClaims: [%s]}}",
              repeated(w, 5 * n, "{name: c#, resourceClaimTemplateName: t}"));
}

static void put_roles(struct world *w, int n)
{
    world_put(w, "{kind: ClusterRole, metadata: {name: part, labels: {a: b}}, rules: [%s]}",
              repeated(w, n, "{apiGroups: [g], resources: [r#], verbs: [get]}"));
    world_put(
        w,
        "{kind: ClusterRole, metadata: {name: all}, aggregationRule: {clusterRoleSelectors: [%s]}}",
        repeated(w, n, "{matchLabels: {a: b}}"));
}

static const struct row {
    const char *name;
    const struct controller *controller;
    void (*put)(struct world *w, int n);
    const char *result; /* the plural of what the controller makes */
} rows[] = {
    {"Endpoints of ports and pods", &endpoints_controller, put_numbered_ports, "endpoints"},
    {"Endpoints of named ports and pods", &endpoints_controller, put_named_ports, "endpoints"},
    {"slices of ports and pods", &endpoint_slice_controller, put_numbered_ports, "endpointslices"},
    {"slices of named ports and pods", &endpoint_slice_controller, put_named_ports,
     "endpointslices"},
    {"a mirror of ports and addresses", &endpoint_mirror_controller, put_endpoints,
     "endpointslices"},
    {"the claims of one pod", &resource_claim_controller, put_claims, "resourceclaims"},
    {"a role of selectors and rules", &role_aggregation_controller, put_roles, "clusterroles"},
};

static size_t peak_of(const struct row *row, int n)
{
    struct controller wrapper = *row->controller;
    wrapper.sync = measure_sync;
    measured = row->controller;
    peak_bytes = 0;
    struct world *w = WORLD_OF(&wrapper);
    world_add_node(w, "n1", "");
    row->put(w, n);
    world_advance(w, 100);
    assert_true(world_list(w, row->result, "").n > 0);
    world_destroy(&w);
    return peak_bytes;
}

static void ten_times_both_sizes_take_about_ten_times_the_memory(void **state)
{
    (void)state;
    size_t n_failed = 0;
    for (const struct row *row = rows; row < rows + ARRAY_LEN(rows); row++) {
        size_t small = peak_of(row, SMALL);
        size_t large = peak_of(row, 10 * SMALL);
        if (large > GROWTH_MAX * small) {
            print_error("%s: %zu bytes, then %zu\n", row->name, small, large);
            n_failed++;
        }
    }
    assert_int_equal(n_failed, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ten_times_both_sizes_take_about_ten_times_the_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
