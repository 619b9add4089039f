/* simulation.c - the steps of a scenario, and a shell that is as small as the machine allows. */
#include "tests/node/kubelet/pod/simulation.h"

#include "api/kube/object/normalize.h"
#include "api/kube/patch/patch.h"
#include "api/kube/rules/rules.h"
#include "node/kubelet/pod/admission.h"
#include "node/kubelet/pod/patch.h"

#define PATIENCE_MS 2000000u

struct val *sim_json(struct arena *a, const char *text)
{
    char *json = str_copy(a, text);
    for (char *at = strchr(json, '\''); at != NULL; at = strchr(at, '\'')) {
        *at = '"';
    }
    struct val *v = kube_json_parse(a, slice_str(json), NULL);
    assert_non_null(v);
    return v;
}

struct pod_host sim_host(struct arena *a)
{
    static const char *const ips[] = {"10.244.0.1", NULL};
    return (struct pod_host){
        .now_ms = 1,
        .wall_us = 1800000000 * TIMESTAMP_SECOND,
        .config = sim_json(a, "{'podLogsDir':'/var/log/pods','clusterDNS':['10.0.0.10'],"
                              "'clusterDomain':'cluster.local'}"),
        .back_off_max_ms = 300000,
        .cpu_period_us = 100000,
        .root_dir = "/var/lib/kubelet",
        .node = sim_json(a, "{'metadata':{'name':'node-1'}}"),
        .allocatable =
            sim_json(a, "{'cpu':'2','memory':'24683716Ki','pods':'110',"
                        "'hugepages-2Mi':'0','hugepages-1Gi':'0','ephemeral-storage':'9Gi'}"),
        .ips = ips,
        .memory_bytes = INT64_C(24683716) * 1024,
        .swap_accounting = true,
        .runtime_name = "containerd",
        .network_error = "",
    };
}

static struct objects others_than(struct simulation *sim, const struct sim_pod *p)
{
    struct objects others = {.items = xarena_calloc(sim->a, SIM_PODS_MAX, sizeof(void *))};
    for (const struct sim_pod *other = sim->pods; other < sim->pods + sim->n_pods; other++) {
        if (other != p && other->machine.pod != NULL && other->machine.stage == POD_ACTIVE) {
            others.items[others.n++] = other->machine.pod;
        }
    }
    return others;
}

/* Tell the kubelet of the stored pod. */
static void deliver(struct simulation *sim, struct sim_pod *p)
{
    struct arena *a = sim->a;
    if (sim->down) {
        return;
    }
    meta_set_annotation(a, p->stored, "kubernetes.io/config.source", "api");
    if (p->machine.pod == NULL) {
        struct objects victims;
        struct pod_verdict verdict = pod_check_support(a, &sim->host, p->stored);
        if (verdict.reason == NULL && !val_has(p->stored, "status.startTime")) {
            verdict = pod_check_fit(a, &sim->host, p->stored, others_than(sim, p), &victims);
        }
        pod_machine_init(&p->machine, a, p->stored);
        if (verdict.reason != NULL) {
            pod_machine_reject(&p->machine, a, verdict);
        }
    }
    pod_machine_want(&p->machine, a, p->stored);
    if (pod_size_differs(p->stored, p->machine.pod)) {
        pod_machine_resize(
            &p->machine, a, p->stored,
            pod_check_resize(a, &sim->host, p->stored, p->machine.pod, others_than(sim, p)));
    }
    p->wake_ms = 0;
}

static void set_down(struct simulation *sim, bool down)
{
    sim->down = down;
    for (struct sim_pod *p = sim->pods; p < sim->pods + sim->n_pods; p++) {
        if (p->machine.pod != NULL) {
            pod_machine_deinit(&p->machine);
        }
        p->calls = NULL;
        deliver(sim, p);
    }
}

static void store_status(struct simulation *sim, struct sim_pod *p, struct arena *a)
{
    struct val *next = val_clone(a, p->stored);
    assert_null(kube_patch_strategic(a, KUBE_TYPE(core_v1_Pod), next,
                                     pod_status_patch(a, p->stored, p->machine.status)));
    assert_null(kube_normalize(a, next, KUBE_TYPE(core_v1_Pod), NULL));
    struct kube_change change = {.arena = a,
                                 .resource = KUBE_RESOURCE(pods),
                                 .subresource = "status",
                                 .object = next,
                                 .old = p->stored};
    const struct kube_status *refusal = kube_validate(&change);
    assert_string_equal(refusal != NULL ? refusal->message : "", "");
    assert_int_equal(pod_status_digest(a, val_get(next, "status")),
                     pod_status_digest(a, p->machine.status));
    assert_false(pod_has_ended(p->stored) &&
                 !val_str_is(next, "status.phase", val_str(p->stored, "status.phase")));
    assert_false(pod_has_ended(next) &&
                 val_find(val_get(p->runtime, "containers"), "state", "CONTAINER_RUNNING"));
    val_carry(sim->a, p->stored, next, "status");
    val_push(p->history, val_copy(sim->a, val_get(next, "status")));
}

static const struct cri_item *observe(struct arena *a, const struct sim_pod *p, const char *list)
{
    struct val *reply = val_new_map(a);
    val_add(reply, "items", val_clone(a, val_get(p->runtime, list)));
    return cri_items_of(a, reply);
}

static void step(struct simulation *sim, struct sim_pod *p)
{
    struct arena *a = xarena_create(1u << 16);
    if (val_has(p->script, "evicted") && p->started->len > 0) {
        struct pod_verdict why = {"Evicted", val_str(p->script, "evicted.message")};
        pod_machine_evict(&p->machine, why, 1, val_bool(p->script, "evicted.disruption"));
    }
    p->gone |= meta_is_deleting(p->stored) && p->machine.stage >= POD_RELEASED;
    if (p->gone) {
        pod_machine_discard(&p->machine);
    }
    pod_machine_see(&p->machine,
                    (struct cri_pod){observe(a, p, "sandboxes"), observe(a, p, "containers")});
    struct pod_plan plan = pod_machine_step(&p->machine, a, &sim->host);
    for (const struct pod_action *action = plan.actions; action != NULL; action = action->next) {
        if (action->kind == POD_EVENT) {
            val_push(p->events, val_new_str(sim->a, action->reason));
            continue;
        }
        struct sim_call *call = xarena_alloc(sim->a, sizeof(*call));
        *call = (struct sim_call){p->calls, *action,
                                  sim->host.now_ms + sim_duration_ms(sim, p, action)};
        call->action.container = str_copy(sim->a, action->container);
        call->action.id = str_copy(sim->a, action->id);
        call->action.object = val_copy(sim->a, action->object);
        p->calls = call;
    }
    p->wake_ms = plan.wake_ms;
    if (plan.status_changed && !p->gone && !sim->is_unheard) {
        store_status(sim, p, a);
    }
    arena_destroy(&a);
}

static void end_calls(struct simulation *sim, struct sim_pod *p)
{
    static const struct pod_outcome lost = {.error = "the connection was closed",
                                            .undecided = true};
    for (struct sim_call **link = &p->calls; *link != NULL;) {
        struct sim_call *call = *link;
        if (call->ends_ms > sim->host.now_ms) {
            link = &call->next;
            continue;
        }
        *link = call->next;
        bool hit = ++sim->n_calls == sim->fault_at;
        bool skipped =
            hit && (sim->fault == SIM_KUBELET_BEFORE || sim->fault == SIM_RUNTIME_BEFORE);
        struct pod_outcome outcome = skipped ? lost : sim_perform(sim, p, &call->action);
        if (hit && sim->fault <= SIM_KUBELET_AFTER) {
            set_down(sim, false);
            return;
        }
        pod_machine_done(&p->machine, &sim->host, &call->action, hit ? lost : outcome);
        p->wake_ms = 0;
    }
}

static void tick(struct simulation *sim)
{
    sim->host.now_ms += SIM_TICK_MS;
    sim->host.wall_us += SIM_TICK_MS * INT64_C(1000);
    for (struct sim_pod *p = sim->pods; p < sim->pods + sim->n_pods; p++) {
        bool ended = sim_end_runs(sim, p, false);
        end_calls(sim, p);
        if (!sim->down && (ended || p->wake_ms <= sim->host.now_ms)) {
            step(sim, p);
        }
    }
}

/* See tests/kube/scenarios/README.md. */
static bool matches(const struct val *wanted, const struct val *found)
{
    if (wanted->type == VAL_NULL) {
        return val_count(found, "") == 0;
    }
    if (wanted->type < VAL_LIST) {
        return val_int(wanted, "") == val_int(found, "") &&
               val_bool(wanted, "") == val_bool(found, "") &&
               str_eq(val_str(wanted, ""), val_str(found, ""));
    }
    VAL_EACH (part, wanted) {
        const char *key = val_has(part, "type") ? "type" : "name";
        if (!matches(part, wanted->type == VAL_MAP ? val_get(found, part->key)
                                                   : val_find(found, key, val_str(part, key)))) {
            return false;
        }
    }
    return found != NULL;
}

static void expect(struct simulation *sim, struct sim_pod *p, const struct val *line)
{
    const struct val *wanted = val_get(line, "status");
    uint64_t begun_ms = sim->host.now_ms;
    while (!matches(wanted, p->history->first)) {
        while (p->history->len < 2 && sim->host.now_ms < PATIENCE_MS) {
            tick(sim);
        }
        if (p->history->len < 2) {
            (void)fprintf(stderr, "wanted: %s\nlast: %s\n", kube_json_text(sim->a, wanted),
                          kube_json_text(sim->a, p->history->first));
            fail_msg("fault %d at call %u", sim->fault, sim->fault_at);
        }
        val_detach_after(p->history, NULL);
    }
    if (val_has(line, "after") && sim->fault_at == 0) {
        assert_int_equal((sim->host.now_ms - begun_ms + 500) / 1000, val_int(line, "after"));
    }
}

static void expect_gone(struct simulation *sim, struct sim_pod *p, const struct val *events)
{
    while (p->machine.stage != POD_PURGED) {
        assert_true(sim->host.now_ms < PATIENCE_MS);
        tick(sim);
    }
    assert_int_equal(val_count(p->runtime, "containers") + val_count(p->runtime, "sandboxes"), 0);
    assert_false(p->has_volumes);
    VAL_EACH (reason, sim->fault_at == 0 ? events : NULL) {
        if (str_in(reason->string, STRINGS("Killing", "SandboxChanged", "DeadlineExceeded",
                                           "ResizeStarted", "ResizeCompleted"))) {
            assert_true(val_contains(p->events, reason->string));
        }
    }
}

static void create(struct simulation *sim, struct val *line)
{
    struct arena *a = sim->a;
    assert_true(sim->n_pods < SIM_PODS_MAX);
    struct sim_pod *p = &sim->pods[sim->n_pods++];
    *p = (struct sim_pod){
        .script = line,
        .stored = val_get(line, "create"),
        .runtime = sim_json(a, "{'sandboxes':[],'containers':[]}"),
        .history = sim_json(a, "[{}]"),
        .events = val_new_list(a),
        .started = val_new_list(a),
    };
    assert_null(kube_normalize(a, p->stored, KUBE_TYPE(core_v1_Pod), NULL));
    kube_apply_defaults(a, KUBE_TYPE(core_v1_Pod), p->stored);
    val_set_str(a, p->stored, "metadata.resourceVersion", "1");
    val_set_str(a, p->stored, "status.qosClass", pod_qos_class(p->stored));
    deliver(sim, p);
}

static void play_on_pod(struct simulation *sim, struct sim_pod *p, struct val *line)
{
    if (val_has(line, "expect")) {
        expect(sim, p, line);
    } else if (val_has(line, "gone")) {
        expect_gone(sim, p, val_get(line, "events"));
    } else if (val_has(line, "change")) {
        kube_patch_merge(sim->a, p->stored, val_get(line, "pod"));
        assert_null(kube_normalize(sim->a, p->stored, KUBE_TYPE(core_v1_Pod), NULL));
        deliver(sim, p);
    } else {
        timestamp_set(sim->a, p->stored, "metadata.deletionTimestamp", sim->host.wall_us,
                      TIMESTAMP_SECONDS);
        val_set_int(sim->a, p->stored, "metadata.deletionGracePeriodSeconds",
                    val_int(line, "grace"));
        p->gone = val_int(line, "grace") == 0;
        deliver(sim, p);
    }
}

static void halt(struct simulation *sim, const struct val *line)
{
    uint64_t begun_ms = sim->host.now_ms;
    sim->is_unheard = val_bool(line, "unheard");
    for (struct sim_pod *p = sim->pods; p < sim->pods + sim->n_pods; p++) {
        pod_machine_halt(&p->machine, val_int(line, "grace"));
        p->wake_ms = 0;
    }
    for (const struct sim_pod *p = sim->pods; p < sim->pods + sim->n_pods; p++) {
        while (!p->machine.at_rest) {
            assert_true(sim->host.now_ms < PATIENCE_MS);
            tick(sim);
        }
        assert_null(val_find(val_get(p->runtime, "containers"), "state", "CONTAINER_RUNNING"));
        assert_null(val_find(val_get(p->runtime, "sandboxes"), "state", "SANDBOX_READY"));
    }
    assert_int_equal((sim->host.now_ms - begun_ms + 500) / 1000, val_int(line, "after"));
    sim->is_unheard = false;
}

static void play(struct simulation *sim, struct val *line)
{
    if (val_has(line, "create")) {
        create(sim, line);
    } else if (val_has(line, "object")) {
        val_push(sim->objects, val_remove(line, "object"));
    } else if (val_has(line, "wait")) {
        for (int64_t ms = 0; ms < val_int(line, "wait") * 1000; ms += SIM_TICK_MS) {
            tick(sim);
        }
    } else if (val_str_is(line, "node", "memory pressure")) {
        sim->host.memory_pressure = true;
    } else if (val_str_is(line, "node", "halt")) {
        halt(sim, line);
    } else if (val_str_is(line, "node", "lose sandboxes")) {
        for (size_t i = 0; i < sim->n_pods; i++) {
            VAL_EACH (sandbox, val_get(sim->pods[i].runtime, "sandboxes")) {
                val_set_str(sim->a, sandbox, "state", "SANDBOX_NOTREADY");
            }
            sim->pods[i].wake_ms = sim->host.now_ms;
        }
    } else if (val_has(line, "node")) {
        set_down(sim, !val_str_is(line, "node", "start"));
        for (size_t i = 0; i < sim->n_pods; i++) {
            sim_end_runs(sim, &sim->pods[i], val_str_is(line, "node", "reboot"));
            if (val_str_is(line, "node", "forget")) {
                val_set(sim->a, sim->pods[i].runtime, "containers", val_new_list(sim->a));
            }
        }
    } else if (!val_has(line, "about")) {
        size_t i = 0;
        while (!val_str_is(val_first(line), "", meta_name(sim->pods[i].stored))) {
            assert_true(++i < sim->n_pods);
        }
        play_on_pod(sim, &sim->pods[i], line);
    }
}

unsigned sim_play(const char *path, unsigned fault_at, enum sim_fault fault)
{
    struct arena *a = xarena_create(0);
    struct simulation sim = {.a = a,
                             .host = sim_host(a),
                             .objects = val_new_list(a),
                             .fault_at = fault_at,
                             .fault = fault};
    struct slice text;
    struct err_ctx ec = {0};
    assert_int_equal(str_read_file(a, path, &text, &ec), OK);
    for (const char **line = str_split(a, str_trim(a, str_of_slice(a, text)), '\n'); *line != NULL;
         line++) {
        play(&sim, kube_json_parse(a, slice_str(*line), NULL));
    }
    set_down(&sim, true);
    arena_destroy(&a);
    return sim.n_calls;
}
