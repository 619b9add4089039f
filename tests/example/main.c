/* main.c - an example controller, which docs/internals/contributing.md explains.
 *
 * For each Deployment it keeps a ConfigMap NAME-images with the image of each container.
 */
#include <signal.h>
#include <stdio.h>
#include <unistd.h>
#include <uv.h>

#include "controllers/client/runner.h"

static struct val *images_of(struct arena *a, const struct val *deployment)
{
    struct val *images = val_new_map(a);
    VAL_EACH (container, val_at(deployment, "spec.template.spec.containers")) {
        val_put(a, images, val_str(container, "name"), val_new_str(a, val_str(container, "image")));
    }
    return images;
}

static void sync_deployment(struct sync *s)
{
    struct arena *a = s->arena;
    const struct kube_resource *maps = KUBE_RESOURCE(configmaps);
    const struct val *deployment = sync_object(s, KUBE_RESOURCE(deployments));
    if (deployment == NULL || meta_is_deleting(deployment)) {
        return; /* the garbage collector removes what it owned */
    }
    const char *name = str_printf(a, "%s-images", s->name);
    const struct val *current = cached_get(s->cache, maps, s->namespace, name);
    if (current != NULL && meta_is_controlled_by(current, deployment)) {
        struct val *changed = val_clone(a, current);
        val_set(a, changed, "data", images_of(a, deployment));
        act_update(s, maps, "", current, changed); /* sends nothing if the two are equal */
        return;
    }
    /* If somebody else's map has the name, this fails and is retried with a growing delay. */
    struct val *map = val_new_map(a);
    val_set_str(a, map, "metadata.name", name);
    val_set_str(a, map, "metadata.namespace", s->namespace);
    val_push(val_ensure(a, map, "metadata.ownerReferences", VAL_LIST),
             meta_controller_reference(a, deployment));
    val_set(a, map, "data", images_of(a, deployment));
    act_on_failure(s, act_create(s, maps, map), deployment, "FailedCreate", "Cannot list images: ");
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(deployments), sync_enqueue_object},
    {KUBE_RESOURCE(configmaps), sync_enqueue_owner},
    {0},
};

static const struct controller images_controller = {
    .name = "images-controller",
    .watches = watches,
    .sync = sync_deployment,
};

struct running {
    struct loop *loop;
    struct runner *runner;
};

static void on_signal(uv_signal_t *handle, int number)
{
    (void)number;
    struct running *running = handle->data;
    runner_stop(&running->runner);
    uv_close((uv_handle_t *)handle, NULL);
    loop_stop(running->loop);
}

static void run_until_sigterm(struct kube_client *client)
{
    struct runner_config work = {
        .client = client,
        .metrics = metrics_create(),
        .controllers = (const struct controller *[]){&images_controller, NULL},
        .settings = &(struct controller_settings){.instance = "example"},
    };
    struct running running = {client->loop, runner_start(&work)};
    uv_signal_t terminate = {.data = &running};
    ASSERT(uv_signal_init(loop_uv(client->loop), &terminate) == 0);
    ASSERT(uv_signal_start(&terminate, on_signal, SIGTERM) == 0);
    loop_run(client->loop);
    metrics_destroy(&work.metrics);
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        (void)fputs("usage: example-controller KUBECONFIG\n", stderr);
        return 2;
    }
    struct arena *arena = xarena_create(0);
    struct kube_client client = {
        .loop = loop_create(0),
        .log = log_create(STDERR_FILENO, LOG_INFO, LOG_CONSOLE, clock_real()),
        .agent = "example-controller",
    };
    struct err_ctx ec = {{0}};
    struct kubeconfig config;
    bool connected = kubeconfig_load(arena, argv[1], NULL, &config, &ec) == OK &&
                     kube_client_connect(&client, &config, &ec) == OK;
    if (connected) {
        run_until_sigterm(&client);
    } else {
        log_error(client.log, "cannot connect", F_STR("error", ec.text));
    }
    kube_client_deinit(&client);
    loop_destroy(&client.loop);
    log_destroy(&client.log);
    arena_destroy(&arena);
    return connected ? 0 : 1;
}
