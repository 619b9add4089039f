/* provider.h - image credential providers: their configuration, and what they are asked and answer.
 *
 * What        A provider is a program that reads a CredentialProviderRequest and prints a
 *             CredentialProviderResponse, both of credentialprovider.kubelet.k8s.io.
 * Callers     tools/pintle-kube reads the configuration; node/kubelet/run calls the programs.
 * Thread      the arena's owner. A function that returns an error returns NULL on success.
 */
#ifndef NODE_KUBELET_POD_PROVIDER_H
#define NODE_KUBELET_POD_PROVIDER_H

#include "api/kube/object/val.h"
#include "base/linked.h"

struct image_provider {
    struct image_provider *next;
    const char *name, *api_version;
    const char **words;     /* the program's path and its arguments */
    const char **variables; /* NAME=VALUE, beyond the kubelet's own */
    const struct val *patterns;
    uint64_t keep_ms; /* how long an answer is cached, unless it names a duration itself */
};

/* For which images an answer holds, from the narrowest. */
enum provider_scope { PROVIDER_IMAGE, PROVIDER_REGISTRY, PROVIDER_GLOBAL, N_PROVIDER_SCOPES };

struct provider_answer {
    enum provider_scope scope;
    uint64_t keep_ms;
    const char *credentials; /* as the text of a config.json */
};

/* Append the providers of a CredentialProviderConfig to *list. Their programs are in `directory`. */
MUST_CHECK const char *image_providers_parse(struct arena *a, struct slice text,
                                             const char *directory, struct image_provider **list);
bool image_provider_applies(struct arena *a, const struct image_provider *provider,
                            const char *image);
const char *image_provider_request(struct arena *a, const struct image_provider *provider,
                                   const char *image);
/* Parse a provider's output. The error never quotes the text, which may hold a password. */
MUST_CHECK const char *image_provider_read(struct arena *a, const struct image_provider *provider,
                                           struct slice text, struct provider_answer *out);
/* Returns the cache key for a provider's answer. It is equal for all images that share an answer of
 * this scope. */
const char *image_provider_key(struct arena *a, const struct image_provider *provider,
                               enum provider_scope scope, const char *image);

#endif
