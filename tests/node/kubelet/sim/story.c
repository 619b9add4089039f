/* story.c - what happens in a seed, and what has to make progress meanwhile. */
#include <sys/mount.h>

#include "tests/node/kubelet/sim/sim.h"

#define EVENTS 10u
#define PROGRESS_MS 30000u /* for all that needs no troubled volume */
#define PROBLEM_MS 60000u  /* for a release that is stuck to be reported */
#define HALT_MS 66000u
#define CALM_MS 200000u /* for the last silent call to end, and all else after it */

static void add_volume(struct sim_pod *p, struct val *volume, const char *list)
{
    struct arena *a = sim.arena;
    struct val *container = val_first(val_at(p->object, "spec.containers"));
    val_carry(a, val_append_map(a, container, list), volume, "name");
    val_append(a, p->object, "spec.volumes", volume);
}

static void create_pod(struct sim_pod *p)
{
    bool is_privileged = p == STORAGE_POD && sim_below(2) == 0;
    p->name = TEXT("p%d", (int)(p - sim.pods));
    p->bit = 1u << (p - sim.pods);
    p->object =
        sim_yaml("{metadata: {name: %s, uid: %s}, spec: {hostNetwork: true, priority: %u, "
                 "restartPolicy: Always, containers: [{name: main, image: i, "
                 "securityContext: {privileged: %s}}]}}",
                 p->name, p->name, p == STORAGE_POD && !is_privileged ? 1000000000 : sim_below(2),
                 is_privileged ? "true" : "false");
    if (p == STORAGE_POD) {
        p->life = WANTED;
        return;
    }
    p->has_sub_paths = sim_below(4) == 0;
    p->has_empty_dir = sim_below(3) == 0;
    if (p->has_empty_dir) {
        add_volume(p, sim_yaml("{name: e, emptyDir: {}}"), "volumeMounts");
    }
    EACH_VOLUME(v)
    {
        unsigned n_names = sim_below(2) == 0 ? 0 : sim_below(8) == 0 ? 2 : 1;
        for (unsigned i = 0; i < n_names; i++) {
            v->users |= p->bit;
            add_volume(p,
                       sim_yaml("{name: %s%s, persistentVolumeClaim: {claimName: %s}}", v->name,
                                i > 0 ? "-again" : "", v->name),
                       v->is_block ? "volumeDevices" : "volumeMounts");
        }
    }
}

static void change(struct sim_pod *p, const char *what)
{
    sim_trace(p->name, what, "");
    p->changed_ms = sim.now_ms;
    if (sim.kubelet != NULL) {
        node_offer(p);
    }
}

static void delete_pod(struct sim_pod *p)
{
    p->life = sim_below(4) == 0 ? GONE : DELETING;
    timestamp_set(sim.arena, p->object, "metadata.deletionTimestamp", kubelet_now_us(),
                  TIMESTAMP_SECONDS);
    change(p, p->life == GONE ? "is deleted by force" : "is deleted");
}

static void inherit_pod(struct sim_pod *p)
{
    p->life = WANTED;
    if (sim_below(3) != 0) {
        runtime_begin(p, &p->sandbox, 0);
        runtime_begin(p, &p->container, 0);
    }
    EACH_VOLUME(v)
    {
        if ((v->users & p->bit) != 0) {
            storage_inherit(v, p);
        }
    }
    if (sim_below(2) == 0) {
        delete_pod(p);
    }
}

/* --- progress --- */

static uint64_t quiet_ms(const struct sim_pod *p)
{
    return sim.now_ms - MAX(p->changed_ms, sim.started_ms);
}

static void judge_pod(const struct sim_pod *p)
{
    const struct pod_record *r = pod_record_find(sim.kubelet->pods, p->name);
    bool is_troubled = false;
    EACH_VOLUME(v)
    {
        if ((v->users & p->bit) != 0) {
            is_troubled |= v->is_troubled;
            sim_require(v->is_troubled || p->has_leftover ||
                            ((v->published & p->bit) != 0) == (p->life == WANTED),
                        v->name, "a sound volume waits for no other one");
        }
    }
    if (p->life == WANTED) {
        sim_require(runtime_runs(&p->container) || (is_troubled && !runtime_runs(&p->sandbox)),
                    p->name, "a pod runs unless it lacks a troubled volume");
    } else if (r != NULL) {
        sim_require(r->machine.stage >= POD_STOPPED, p->name, "a deleted pod stops at once");
        sim_require(is_troubled || p->has_leftover, p->name, "a pod with sound volumes goes");
        sim_require(sim.has_problem || !p->has_leftover || quiet_ms(p) < PROBLEM_MS, p->name,
                    "a volume that cannot be released is reported");
    }
}

static void judge_progress(void)
{
    unsigned holders = 0;
    EACH_POD(p)
    {
        bool is_due = quiet_ms(p) >= PROGRESS_MS;
        if (is_due) {
            judge_pod(p);
        }
        holders |= !is_due || p->life == WANTED || p->has_leftover ? p->bit : 0;
    }
    EACH_VOLUME(v)
    {
        sim_require(!v->is_attached || v->is_troubled || (v->users & holders) != 0 ||
                        sim.now_ms - sim.started_ms < PROGRESS_MS,
                    v->name, "an unused volume leaves the node");
    }
}

static void pass(uint64_t ms)
{
    for (uint64_t end_ms = sim.now_ms + ms; sim.now_ms < end_ms;) {
        sim.now_ms += TICK_MS;
        node_tick();
        if (sim.is_killed) {
            node_start();
        }
        storage_tick();
        EACH_POD(p)
        {
            if (p->life == DELETING &&
                pod_record_find(sim.kubelet->pods, p->name)->machine.stage >= POD_RELEASED) {
                p->life = GONE;
                change(p, "is gone");
            }
        }
        if (!sim.is_halting && sim.now_ms % 2000 == 0) {
            judge_progress();
        }
    }
}

/* --- events --- */

static const char *leftover_of(const struct sim_pod *p)
{
    return TEXT(ROOT "/pods/%s/volumes/kubernetes.io~empty-dir/e/bucket", p->name);
}

static void reboot(bool is_orderly)
{
    sim.steps_left = 0;
    if (is_orderly) {
        pass(PROGRESS_MS / 2); /* a halt does not wait for the sweep after a start */
        node_halt();
        for (uint64_t end_ms = sim.now_ms + HALT_MS; !sim.has_halted; pass(TICK_MS)) {
            sim_require(sim.now_ms < end_ms, "host", "a halt ends in time");
        }
    }
    sim_trace("host", "boots", "");
    EACH_POD(p)
    {
        sim_require(!is_orderly || !runtime_runs(&p->container), p->name, "a halt stops each pod");
        runtime_end(&p->container);
        runtime_end(&p->sandbox);
        p->has_leftover = false;
    }
    EACH_VOLUME(v)
    {
        v->is_staged = v->is_dirty = false;
        v->published = 0;
        v->work.method = NULL;
    }
    sim_boot();
    node_start();
}

static void disturb_pod(struct sim_pod *p)
{
    if (p->life == UNBORN) {
        p->life = WANTED;
        change(p, "is created");
    } else if (p->life != WANTED) {
        return;
    } else if (!runtime_runs(&p->container) || sim_below(2) == 0) {
        delete_pod(p);
    } else if (p->has_empty_dir && !p->has_leftover) {
        p->has_leftover = true;
        sim_bind(BUCKET, leftover_of(p));
        change(p, "mounts a bucket");
    } else {
        runtime_end(&p->container);
        change(p, "crashes");
    }
}

static void disturb(void)
{
    unsigned roll = sim_below(20);
    struct sim_volume *v = &sim.volumes[sim_below(VOLUMES)];
    if (roll == 0) {
        reboot(sim_below(4) != 0);
    } else if (roll < 3 && v->is_troubled) {
        storage_restart_driver(v);
    } else {
        if (roll >= 17) {
            sim.steps_left = 1 + sim_below(40);
        }
        disturb_pod(&sim.pods[1 + sim_below(PODS - 1)]);
    }
}

/* --- the end --- */

static bool is_settled(void)
{
    unsigned wanted = 0;
    bool settled = !sim.has_problem;
    EACH_POD(p)
    {
        wanted |= p->life == WANTED ? p->bit : 0;
        settled &= p->life == WANTED ? runtime_runs(&p->container)
                                     : pod_record_find(sim.kubelet->pods, p->name) == NULL;
    }
    EACH_VOLUME(v)
    {
        settled &= !v->is_called && v->is_attached == ((v->users & wanted) != 0) &&
                   (v->is_attached || !v->is_reported);
    }
    return settled;
}

static void settle(void)
{
    for (uint64_t end_ms = sim.now_ms + CALM_MS; !is_settled(); pass(1000)) {
        sim_require(sim.now_ms < end_ms, "node", "all settles once the drivers behave");
    }
}

static void calm_down(void)
{
    sim_trace("storm", "ends", "");
    sim.is_stormy = false;
    EACH_VOLUME(v)
    {
        if (v->is_away) {
            storage_restart_driver(v);
        }
    }
    EACH_POD(p)
    {
        if (p->has_leftover) {
            ASSERT(umount(leftover_of(p)) == 0);
            p->has_leftover = false;
            change(p, "loses its bucket");
        }
    }
    settle();
    EACH_POD(p)
    {
        if (p->life == WANTED) {
            delete_pod(p);
        }
    }
    settle();
    pass(PROGRESS_MS / 2);
}

void story_play(void)
{
    struct arena *a = sim.arena;
    sim_write(BUCKET "/data", "kept");
    EACH_VOLUME(v)
    {
        storage_create(v);
    }
    EACH_POD(p)
    {
        create_pod(p);
    }
    if (sim_below(3) == 0) {
        storage_inherit(&sim.volumes[0], NULL);
        inherit_pod(&sim.pods[1]);
        inherit_pod(&sim.pods[2]);
    }
    sim.is_stormy = true;
    node_start();
    for (unsigned i = 0; i < EVENTS; i++) {
        disturb();
        pass(sim_below(sim_below(3) == 0 ? 80000 : 3000));
    }
    calm_down();
    sim_require(host_list(a, ROOT "/pods")->len == 0, "node", "no pod's directory is left");
    sim_require(files_exist(BUCKET "/data"), "bucket", "nothing is removed below a mount");
    EACH_VOLUME(v)
    {
        sim_require(str_eq(file_read_kernel(a, TEXT("/run/%s/part/data", v->name)), "kept"),
                    v->name, "nothing is removed below a mount");
    }
}
