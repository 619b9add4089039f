/* node_index.c - sets of keys that follow a view of the pods.
 *
 * A node's present set also covers earlier revisions, back to the last removal from it.
 */
#include "api/kube/storage/node_index.h"

#include <stdlib.h>

#include "api/kube/object/meta.h"
#include "api/kube/storage/view.h"
#include "base/dict.h"
#include "base/mem.h"

struct node_pods {
    struct dict keys; /* they point into the view's trees */
    int64_t valid_from;
    char node[];
};

struct node_index {
    struct kube_view *view; /* owned */
    struct dict nodes;      /* owned struct node_pods; none is empty */
    int64_t valid_from;     /* for nodes without pods */
};

static struct val *project(void *arg, struct arena *scratch, struct val *pod)
{
    (void)arg;
    struct val *kept = val_new_map(scratch);
    val_set_str(scratch, kept, "node", val_str(pod, "spec.nodeName"));
    val_set_str(scratch, kept, "key",
                str_join(scratch, STRINGS(meta_namespace(pod), meta_name(pod)), "/"));
    return kept;
}

static void free_pods(void *value)
{
    struct node_pods *pods = value;
    dict_deinit(&pods->keys);
    free(pods);
}

static void put_pod(struct node_index *index, const struct val *pod)
{
    struct slice node = val_slice(pod, "node");
    struct node_pods *pods = dict_get(&index->nodes, node);
    if (pods == NULL) {
        pods = xcalloc(1, sizeof(*pods) + node.len);
        pods->valid_from = index->valid_from;
        memcpy(pods->node, node.data, node.len);
        dict_put(&index->nodes, slice_of(pods->node, node.len), pods);
    }
    dict_put(&pods->keys, val_slice(pod, "key"), pod);
}

static void on_change(void *arg, const struct val *before, const struct val *after)
{
    struct node_index *index = arg;
    if (after != NULL) {
        put_pod(index, after);
    }
    struct node_pods *pods =
        before != NULL ? dict_get(&index->nodes, val_slice(before, "node")) : NULL;
    if (pods == NULL || dict_get(&pods->keys, val_slice(before, "key")) != before) {
        return; /* the pod is new, or stays on its node */
    }
    dict_remove(&pods->keys, val_slice(before, "key"));
    pods->valid_from = view_last_event(index->view);
    if (pods->keys.n == 0) {
        index->valid_from = pods->valid_from;
        free_pods(dict_remove(&index->nodes, val_slice(before, "node")));
    }
}

static struct node_index *create_index(struct kube_storage *storage)
{
    static const char *const paths[] = {"spec.nodeName", NULL};
    struct node_index *index = xcalloc(1, sizeof(*index));
    index->view = view_open(storage, &(struct view_config){.resource = KUBE_RESOURCE(pods),
                                                           .paths = paths,
                                                           .containing = "\"nodeName\":",
                                                           .project = project,
                                                           .changed = on_change,
                                                           .arg = index});
    return index;
}

struct val *node_index_find(const struct storage_call *call, const char *node, int64_t revision)
{
    if (call->storage->nodes == NULL) {
        call->storage->nodes = create_index(call->storage);
    }
    const struct node_index *index = call->storage->nodes;
    if (!view_await_revision(index->view, call->task, revision)) {
        return NULL;
    }
    const struct node_pods *pods = dict_get(&index->nodes, slice_str(node));
    if (revision < (pods != NULL ? pods->valid_from : index->valid_from)) {
        return NULL;
    }
    struct val *keys = val_new_list(call->arena);
    for (uint32_t i = 0; pods != NULL && i < pods->keys.n; i++) {
        val_push(keys, val_new_slice(call->arena, pods->keys.entries[i].key));
    }
    val_sort_strings(keys);
    return keys;
}

void node_index_destroy(struct node_index **index)
{
    if (*index == NULL) {
        return;
    }
    view_close(&(*index)->view);
    dict_clear(&(*index)->nodes, free_pods);
    free(*index);
    *index = NULL;
}
