/* plugin.h - credential plugins: the `exec` of a kubeconfig's user.
 *
 * What        Runs the program with KUBERNETES_EXEC_INFO and without input, and reads the
 *             ExecCredential that it prints, of client.authentication.k8s.io/v1 or v1beta1.
 * Callers     kubeconfig.c.
 * Thread      the client's loop.
 */
#ifndef API_KUBE_KUBECONFIG_PLUGIN_H
#define API_KUBE_KUBECONFIG_PLUGIN_H

#include "api/kube/kubeconfig/kubeconfig.h"

#define PLUGIN_TIMEOUT_MS 60000u /* a plugin that runs longer is killed */
#define PLUGIN_PAUSE_MS 1000u    /* the shortest time between the starts of two runs */

struct plugin_credential {
    const char *token; /* may be "" */
    struct slice cert_pem, key_pem;
    int64_t expires_us; /* since 1970; INT64_MAX: never */
};

/* Check an ExecConfig, and return NULL or an error. It is normalized in place. */
MUST_CHECK const char *plugin_check(struct arena *a, struct val *exec);
/* Read what a plugin has printed. Returns NULL, or the error, which quotes no secret. */
MUST_CHECK const char *plugin_read(struct arena *a, const char *api_version, struct slice output,
                                   struct plugin_credential *out);
/* A client for config->plugin. `config` is copied. */
struct fetch_client *plugin_client(struct loop *loop, const struct kubeconfig *config);

#endif
