/* anchor.c - anchors come from exact labels and from `In` expressions. */
#include "controllers/frame/anchor.h"

struct anchor *anchors_of(struct arena *a, const struct val *selector, const struct val *labels)
{
    const struct val *const maps[] = {labels, val_get(selector, "matchLabels")};
    const struct val *expressions = val_get(selector, "matchExpressions");
    size_t n_max = val_count(maps[0], "") + val_count(maps[1], "") + val_count(expressions, "");
    struct anchor *anchors = xarena_calloc(a, n_max + 1, sizeof(*anchors));
    struct anchor *next = anchors;
    for (size_t i = 0; i < ARRAY_LEN(maps); i++) {
        VAL_EACH (label, maps[i]) {
            *next++ = (struct anchor){label->key, label, 1};
        }
    }
    VAL_EACH (expression, expressions) {
        if (val_str_is(expression, "operator", "In")) {
            *next++ = (struct anchor){val_str(expression, "key"),
                                      val_first(val_get(expression, "values")),
                                      val_count(expression, "values")};
        }
    }
    return anchors;
}

size_t anchor_count(const struct kube_cache *cache, const char *namespace, struct anchor anchor)
{
    if (anchor.key == NULL) {
        return cached_count(cache, KUBE_RESOURCE(pods), namespace);
    }
    size_t n_pods = 0;
    const struct val *value = anchor.values;
    for (size_t i = 0; i < anchor.n_values; i++, value = value->next) {
        n_pods += cached_count_pods_labeled(cache, namespace, anchor.key, val_str(value, ""));
    }
    return n_pods;
}

struct anchor anchor_rarest(const struct kube_cache *cache, const char *namespace,
                            const struct anchor *anchors)
{
    struct anchor rarest = anchors[0];
    if (rarest.key == NULL || anchors[1].key == NULL) {
        return rarest;
    }
    size_t fewest = SIZE_MAX;
    for (; anchors->key != NULL; anchors++) {
        size_t n_pods = anchor_count(cache, namespace, *anchors);
        if (n_pods < fewest) {
            fewest = n_pods;
            rarest = *anchors;
        }
    }
    return rarest;
}

struct objects anchor_pods(const struct kube_cache *cache, struct arena *a, const char *namespace,
                           struct anchor anchor)
{
    if (anchor.key == NULL) {
        return cached_list(cache, a, KUBE_RESOURCE(pods), namespace);
    }
    if (anchor.n_values == 1) {
        return cached_pods_labeled(cache, a, namespace, anchor.key, val_str(anchor.values, ""));
    }
    size_t n_max = cached_count(cache, KUBE_RESOURCE(pods), namespace);
    struct objects all = {.items = xarena_alloc(a, (n_max + 1) * sizeof(*all.items))};
    struct dict seen = {.arena = a}; /* a list may repeat a value */
    const struct val *value = anchor.values;
    for (size_t i = 0; i < anchor.n_values; i++, value = value->next) {
        if (dict_add(&seen, val_slice(value, ""))) {
            struct objects part =
                cached_pods_labeled(cache, a, namespace, anchor.key, val_str(value, ""));
            memcpy(all.items + all.n, part.items, part.n * sizeof(*part.items));
            all.n += part.n;
        }
    }
    return all;
}

static const char *topic_of(struct arena *a, const char *namespace, const char *key,
                            const struct val *value)
{
    return str_join(a, STRINGS(namespace, key, val_str(value, "")), "/");
}

const char **anchor_topics(struct arena *a, const char *namespace, struct anchor anchor)
{
    const char **topics = xarena_calloc(a, anchor.n_values + 2, sizeof(*topics));
    topics[0] = anchor.key == NULL ? namespace : NULL;
    const struct val *value = anchor.values;
    for (size_t i = 0; anchor.key != NULL && i < anchor.n_values; i++, value = value->next) {
        topics[i] = topic_of(a, namespace, anchor.key, value);
    }
    return topics;
}

const char **anchor_topics_of_labels(struct arena *a, const char *namespace,
                                     const struct val *labels)
{
    const char **topics = xarena_calloc(a, val_count(labels, "") + 2, sizeof(*topics));
    size_t n = 0;
    topics[n++] = namespace;
    VAL_EACH (label, labels) {
        topics[n++] = topic_of(a, namespace, label->key, label);
    }
    return topics;
}
