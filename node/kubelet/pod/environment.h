/* environment.h - the variables of a container.
 *
 * What        Variables are a map of strings. Services come first, then envFrom, then env.
 * Callers     node/kubelet.
 * Thread      the arena's owner. A function that returns an error returns NULL on success.
 */
#ifndef NODE_KUBELET_POD_ENVIRONMENT_H
#define NODE_KUBELET_POD_ENVIRONMENT_H

#include "controllers/frame/cache.h"

/* The limit on the size of all variables, and on that of an expanded command line. No Linux process
 * can be started with more. */
#define POD_EXPANSION_BYTES_MAX ((size_t)6 << 20)
#define POD_EXPANSION_ERROR "the environment or the command is larger than 6 MiB"

struct variable_source {
    const struct val *content; /* the object, or a file's text; NULL on failure */
    const char *error;
    bool absent;
};

struct environment_inputs {
    const struct val *services; /* from pod_service_variables */
    const struct val *allocatable;
    struct variable_source (*object)(void *arg, bool secret, const char *name);
    struct variable_source (*file)(void *arg, const char *volume, const char *path);
    void *arg;
};

/* `services` are those of the pod's namespace. `api` is default/kubernetes, or NULL. */
struct val *pod_service_variables(struct arena *a, const struct val *pod, struct objects services,
                                  const struct val *api);
/* Fill the empty map `variables`. `pod` has the addresses in its status. */
MUST_CHECK const char *pod_environment(struct arena *a, const struct val *pod,
                                       const struct val *container,
                                       const struct environment_inputs *in, struct val *variables);
/* Returns a copy of `words` with each $(NAME) replaced, or NULL if it would exceed
 * POD_EXPANSION_BYTES_MAX. */
struct val *pod_expand_words(struct arena *a, const struct val *words, const struct val *variables);
/* The subPath of a volumeMount, or its subPathExpr expanded. */
MUST_CHECK const char *pod_sub_path(struct arena *a, const struct val *mount,
                                    const struct val *variables, const char **path);
/* Look a key up in lines of KEY='value'. *value is NULL when it is not there. */
MUST_CHECK const char *pod_env_file_value(struct arena *a, const char *text, const char *key,
                                          const char **value);

#endif
