/* fuzz_informer.c - what an API server tells the controllers. The first line answers a list, and
 * the other lines a watch. The first line is also read as discovery documents. */
#include "api/kube/object/json.h"
#include "controllers/client/informer.h"
#include "controllers/client/served.h"
#include "controllers/frame/manager.h"

struct script {
    struct slice answers[2];
    size_t n_requests;
};

static void answer(void *arg, struct http_exchange *exchange, const struct http_request *request)
{
    (void)request;
    struct script *script = arg;
    size_t turn = script->n_requests++;
    http_respond(exchange, 200, "application/json", NULL, script->answers[turn > 0]);
}

static void prepare(void *manager)
{
    manager_set_time(manager, 0);
}

static void follow(struct manager *manager, struct script *script)
{
    struct kube_client client = {.loop = loop_create(0), .agent = "fuzz"};
    kube_client_connect_local(&client, (struct http_handler){.handle = answer, .arg = script});
    struct cache_table *table = cache_table_of(manager_cache(manager), KUBE_RESOURCE(pods));
    table->detail = CACHE_OBJECTS;
    struct informer *informer = informer_start(&client, table, prepare, manager);
    while (script->n_requests <= ARRAY_LEN(script->answers)) {
        loop_skip(client.loop, 100);
    }
    informer_stop(&informer);
    kube_client_deinit(&client);
    loop_destroy(&client.loop);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct controller *const controllers[] = {NULL};
    static const struct controller_settings settings = {.instance = "fuzz"};
    const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;
    if (end == NULL) {
        return 0;
    }
    size_t len = (size_t)(end - data);
    struct script script = {.answers = {slice_of(data, len), slice_of(end + 1, size - len - 1)}};
    struct arena *a = xarena_create(0);
    struct manager *manager = manager_create(controllers, &settings, 1);
    struct served served = served_resources(a, kube_json_parse_stored(a, script.answers[0], NULL));
    manager_discover(manager, served.resources, served.n, served.failures);
    follow(manager, &script);

    /* A request about an object without a name would reach its whole collection. */
    struct objects pods = cached_list(manager_cache(manager), a, KUBE_RESOURCE(pods), "");
    for (size_t i = 0; i < pods.n; i++) {
        ASSERT(meta_name(pods.items[i])[0] != '\0');
    }
    manager_destroy(&manager);
    arena_destroy(&a);
    return 0;
}
