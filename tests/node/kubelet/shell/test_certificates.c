/* test_certificates.c - trust bundles and pod certificates, with a signer that fails and delays. */
#include <sys/stat.h>

#include "api/tls/bundle.h"
#include "api/tls/issue.h"
#include "node/kubelet/volume/certificates.h"
#include "tests/node/kubelet/shell/rig.h"

#define BUNDLES KUBE_RESOURCE(clustertrustbundles)
#define REQUESTS KUBE_RESOURCE(podcertificaterequests)
#define VOLUME RIG_ROOT "/pods/p/volumes/kubernetes.io~projected/v/"
#define CERTIFICATE                                                                                \
    "{podCertificate: {signerName: a.b/c, keyType: ED25519, credentialBundlePath: all}}"
#define HOUR_S INT64_C(3600)

static void start_with_pod(struct rig *r, const char *sources)
{
    api_put(r, KUBE_RESOURCE(serviceaccounts), rig_yaml(r, "{metadata: {name: robot}}"));
    rig_add_pod(r, "p",
                str_printf(r->a,
                           "serviceAccountName: robot, securityContext: {runAsUser: 0}, "
                           "volumes: [{name: v, projected: {sources: [%s]}}]",
                           sources),
                "volumeMounts: [{name: v, mountPath: /v}]");
    rig_start(r, "");
}

static const char *file(struct rig *r, const char *name)
{
    return file_read_kernel(r->a, str_printf(r->a, VOLUME "%s", name));
}

/* Takes `key`. */
static const char *certify(struct rig *r, EVP_PKEY *key, int64_t life_s)
{
    int64_t now_s = kubelet_now_us() / TIMESTAMP_SECOND;
    struct tls_terms terms = {.from_s = now_s - 2 * HOUR_S, .until_s = now_s + life_s};
    struct tls_subject own = tls_subject_of(EVP_EC_gen("P-256"), NULL, "signer", NULL);
    struct tls_pair signer = {tls_pem_certificate(tls_issue(r->a, &own, &terms, NULL)), own.key, 0,
                              0};
    struct tls_subject subject = tls_subject_of(key, NULL, "pod", NULL);
    struct slice pem = tls_issue(r->a, &subject, &terms, &signer);
    X509_free(signer.certificate);
    tls_subject_deinit(&own);
    tls_subject_deinit(&subject);
    return str_of_slice(r->a, pem);
}

static const char *any_certificate(struct rig *r)
{
    return certify(r, EVP_EC_gen("P-256"), HOUR_S);
}

static void put_bundle(struct rig *r, const char *name, const char *signer, const char *stage,
                       const char *text)
{
    struct val *bundle =
        rig_yaml(r, "{metadata: {name: %s, labels: {stage: %s}}, spec: {signerName: %s}}", name,
                 stage, signer);
    val_set_str(r->a, bundle, "spec.trustBundle", text);
    api_put(r, BUNDLES, bundle);
}

static void bundles_are_joined_without_repeats_and_followed(void **state)
{
    struct rig *r = *state;
    const char *x = any_certificate(r);
    const char *y = any_certificate(r);
    const char *z = any_certificate(r);
    const char *saved = str_join(r->a, str_split(r->a, y, '\n'), "\r\n");
    put_bundle(r, "b", "a.b/c", "live", str_printf(r->a, "\xEF\xBB\xBF%s\n# note\n%s", saved, x));
    put_bundle(r, "a", "a.b/c", "live", x);
    put_bundle(r, "c", "a.b/c", "old", z);
    put_bundle(r, "d", "a.b/other", "live", z);
    start_with_pod(r, "{clusterTrustBundle: {path: live, signerName: a.b/c, labelSelector: "
                      "{matchLabels: {stage: live}}}}, "
                      "{clusterTrustBundle: {path: all, signerName: a.b/c, labelSelector: {}}}, "
                      "{clusterTrustBundle: {path: none, signerName: a.b/c, optional: true}}, "
                      "{clusterTrustBundle: {path: named, name: late}}");
    RIG_AWAIT(r, 5, rig_has_event(r, "clustertrustbundle \"late\" not found"));
    assert_int_equal(runtime_items(r, "sandboxes", "p")->len, 0);
    put_bundle(r, "late", "''", "live", z);
    RIG_AWAIT(r, 2, rig_phase_is(r, "p", "Running"));
    assert_string_equal(file(r, "live"), str_printf(r->a, "%s%s", x, y));
    assert_string_equal(file(r, "all"), str_printf(r->a, "%s%s%s", x, y, z));
    assert_string_equal(file(r, "named"), z);
    struct stat status;
    assert_int_equal(stat(VOLUME "none", &status), 0);
    assert_int_equal(status.st_size, 0);

    put_bundle(r, "b", "a.b/c", "old", y);
    RIG_AWAIT(r, 2, str_eq(file(r, "live"), x));
    api_delete(r, BUNDLES, "a");
    RIG_AWAIT(r, 2, rig_has_event(r, "matched zero ClusterTrustBundles"));
    assert_string_equal(file(r, "live"), x);
    assert_int_equal(api_count_watches(r, BUNDLES), 1);
    rig_delete_pod(r, "p");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "gone") && api_count_watches(r, BUNDLES) == 0);
}

static const struct val *open_request(struct rig *r)
{
    VAL_EACH (request, api_list(r, REQUESTS)) {
        if (val_count(request, "status.conditions") == 0) {
            return request;
        }
    }
    return NULL;
}

/* The caller frees it. */
static EVP_PKEY *requested_key(struct rig *r, const struct val *request)
{
    struct slice der;
    assert_true(
        str_unbase64(r->a, val_slice(request, "spec.stubPKCS10Request"), BASE64_PADDED, &der));
    X509_REQ *stub = d2i_X509_REQ(NULL, &der.data, (long)der.len);
    EVP_PKEY *key = X509_REQ_get_pubkey(stub);
    assert_int_equal(X509_REQ_verify(stub, key), 1);
    X509_REQ_free(stub);
    return key;
}

static void answer(struct rig *r, const char *type, const char *chain, int64_t refresh_s)
{
    struct val *patch =
        rig_yaml(r, "{status: {conditions: [{type: %s, reason: Why, message: so}]}}", type);
    val_set_str(r->a, patch, "status.certificateChain", chain);
    timestamp_set(r->a, patch, "status.beginRefreshAt",
                  kubelet_now_us() + refresh_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS);
    api_patch(r, REQUESTS, meta_name(open_request(r)), patch);
}

/* Wait for a request and sign it. The times count from now. */
static const char *issue(struct rig *r, int64_t refresh_s, int64_t life_s)
{
    RIG_AWAIT(r, 70, open_request(r) != NULL);
    const char *chain = certify(r, requested_key(r, open_request(r)), life_s);
    answer(r, "Issued", str_printf(r->a, "a remark\n%s", chain), refresh_s);
    return chain;
}

static bool holds(struct rig *r, const char *chain)
{
    const char *all = file(r, "all");
    struct tls_pair pair;
    bool fits = tls_pair_init(&pair, slice_str(all), slice_str(all)) == NULL;
    tls_pair_deinit(&pair);
    return fits && str_starts(all, "-----BEGIN PRIVATE KEY-----") && str_ends(all, chain);
}

static const char *states(struct rig *r)
{
    return kube_json_text(r->a, val_get(volume_certificate_states(&r->kubelet, r->a), "a.b/c"));
}

static void each_type_of_key_is_made_and_all_are_asked_for_at_once(void **state)
{
    static const struct {
        const char *type, *algorithm;
        int bits;
    } keys[] = {{"ECDSAP256", "EC", 256},    {"ECDSAP384", "EC", 384}, {"ECDSAP521", "EC", 521},
                {"ED25519", "ED25519", 256}, {"RSA3072", "RSA", 3072}, {"RSA4096", "RSA", 4096}};
    struct rig *r = *state;
    const char *sources = "{downwardAPI: {}}";
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        sources = str_printf(r->a,
                             "%s, {podCertificate: {signerName: a.b/c, keyType: %s, keyPath: k%zu, "
                             "certificateChainPath: c%zu, maxExpirationSeconds: 7200, "
                             "userAnnotations: {a.b/x: z}}}",
                             sources, keys[i].type, i, i);
    }
    start_with_pod(r, sources);
    RIG_AWAIT(r, 5, api_list(r, REQUESTS)->len == ARRAY_LEN(keys));
    assert_string_equal(states(r), "{\"not_yet_issued\":6}");
    struct val *spec = val_clone(r->a, val_at(open_request(r), "spec"));
    val_remove(spec, "stubPKCS10Request");
    assert_true(val_equal(
        spec, rig_yaml(r, "{signerName: a.b/c, podName: p, podUID: p, serviceAccountName: robot, "
                          "serviceAccountUID: robot, nodeName: n1, nodeUID: n1, "
                          "maxExpirationSeconds: 7200, unverifiedUserAnnotations: {a.b/x: z}}")));
    assert_non_null(val_find(val_at(open_request(r), "metadata.ownerReferences"), "uid", "p"));
    while (open_request(r) != NULL) {
        issue(r, HOUR_S, 2 * HOUR_S);
    }
    RIG_AWAIT(r, 2, rig_phase_is(r, "p", "Running"));
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        const char *chain = file(r, str_printf(r->a, "c%zu", i));
        struct tls_pair pair;
        assert_null(tls_pair_init(&pair, slice_str(chain),
                                  slice_str(file(r, str_printf(r->a, "k%zu", i)))));
        assert_true(EVP_PKEY_is_a(pair.key, keys[i].algorithm));
        assert_int_equal(EVP_PKEY_get_bits(pair.key), keys[i].bits);
        assert_true(str_starts(chain, "-----BEGIN CERTIFICATE-----"));
        tls_pair_deinit(&pair);
    }
    struct stat status;
    assert_int_equal(stat(VOLUME "k0", &status), 0);
    assert_int_equal(status.st_mode & ACCESSPERMS, 0600);
    assert_true(host_is_mount(RIG_ROOT "/pods/p/volumes/kubernetes.io~projected/v"));
    rig_pass(r, 400);
    assert_int_equal(api_list(r, REQUESTS)->len, ARRAY_LEN(keys));
    assert_int_equal(api_count_watches(r, REQUESTS) + api_count_watches(r, BUNDLES), 0);
    assert_string_equal(states(r), "{\"fresh\":6}");
    assert_false(rig_has_event(r, "MountVolume"));
}

static void a_certificate_is_renewed_with_a_new_key_and_its_delay_is_told(void **state)
{
    struct rig *r = *state;
    start_with_pod(r, CERTIFICATE);
    const char *chain = issue(r, -310, HOUR_S);
    RIG_AWAIT(r, 2, holds(r, chain));
    rig_pass(r, 50);
    assert_null(open_request(r)); /* a clock that is ahead causes no storm */
    api_refuse(r, "stubPKCS10Request", 500);
    RIG_AWAIT(r, 20, rig_has_event(r, "cannot create a PodCertificateRequest: refused"));
    assert_true(holds(r, chain));
    assert_false(rig_has_event(r, "overdue"));
    api_refuse(r, NULL, 0);

    const char *first = str_of_slice(r->a, slice_of(file(r, "all"), 100));
    chain = issue(r, -HOUR_S, HOUR_S);
    RIG_AWAIT(r, 2, holds(r, chain) && rig_has_event(r, "PodCertificate refresh overdue"));
    assert_false(str_starts(file(r, "all"), first));
    assert_string_equal(states(r), "{\"overdue_for_refresh\":1}");
    assert_false(rig_has_event(r, "expired"));

    chain = issue(r, -HOUR_S, -1);
    RIG_AWAIT(r, 2, holds(r, chain) && rig_has_event(r, "PodCertificate expired"));
    assert_string_equal(states(r), "{\"expired\":1}");
    assert_int_equal(runtime_items(r, "containers", "p")->len, 1);
}

static void a_pod_waits_for_its_signer_and_asks_again_after_a_deletion(void **state)
{
    struct rig *r = *state;
    start_with_pod(r, CERTIFICATE);
    RIG_AWAIT(r, 30, rig_has_event(r, "the signer a.b/c has not answered"));
    assert_int_equal(api_list(r, REQUESTS)->len, 1);
    api_delete(r, REQUESTS, meta_name(open_request(r)));
    RIG_AWAIT(r, 2, rig_has_event(r, "was deleted before the signer"));
    const char *chain = issue(r, HOUR_S, HOUR_S);
    RIG_AWAIT(r, 2, holds(r, chain) && rig_phase_is(r, "p", "Running"));
}

static void a_refusal_is_final_until_the_kubelet_restarts(void **state)
{
    struct rig *r = *state;
    const char *const rows[][3] = {
        {"Denied", "was denied, reason=\"Why\", message=\"so\"", "{\"denied\":1}"},
        {"Failed", "failed, reason=\"Why\"", "{\"failed\":1}"},
        {"Issued", "the key does not match the certificate", "{\"failed\":1}"},
    };
    start_with_pod(r, CERTIFICATE);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        RIG_AWAIT(r, 5, open_request(r) != NULL);
        answer(r, rows[i][0], any_certificate(r), HOUR_S);
        RIG_AWAIT(r, 2, rig_has_event(r, rows[i][1]));
        rig_pass(r, 200);
        assert_null(open_request(r));
        assert_string_equal(states(r), rows[i][2]);
        assert_int_equal(runtime_items(r, "sandboxes", "p")->len, 0);
        rig_stop(r);
        rig_start(r, "");
    }
}

static void a_restarted_kubelet_needs_no_signer_to_keep_a_pod_going(void **state)
{
    struct rig *r = *state;
    put_bundle(r, "a", "''", "live", any_certificate(r));
    start_with_pod(r, CERTIFICATE ", {clusterTrustBundle: {path: ca, name: a}}");
    const char *chain = issue(r, HOUR_S, 2 * HOUR_S);
    RIG_AWAIT(r, 2, rig_phase_is(r, "p", "Running"));
    rig_stop(r);
    runtime_end_container(r, "p");
    const char *other = any_certificate(r);
    put_bundle(r, "a", "''", "live", other);
    rig_start(r, "");
    RIG_AWAIT(r, 20, str_eq(file(r, "ca"), other));
    assert_null(open_request(r)); /* the volume has not waited for a new key */
    RIG_AWAIT(r, 20, runtime_running(r, "p") != NULL);
    assert_true(holds(r, chain));
    chain = issue(r, -HOUR_S, HOUR_S);
    RIG_AWAIT(r, 2, holds(r, chain));

    RIG_AWAIT(r, 70, open_request(r) != NULL);
    answer(r, "Denied", "", 0);
    RIG_AWAIT(r, 2, rig_has_event(r, "was denied"));
    put_bundle(r, "a", "''", "live", chain);
    RIG_AWAIT(r, 2, str_eq(file(r, "ca"), chain));
    assert_true(holds(r, chain));
}

static void a_pod_waits_until_the_api_server_is_upgraded(void **state)
{
    struct rig *r = *state;
    put_bundle(r, "a", "''", "live", any_certificate(r));
    api_lack(r, BUNDLES);
    start_with_pod(r, "{clusterTrustBundle: {path: ca, name: a, optional: true}}, " CERTIFICATE);
    RIG_AWAIT(r, 10,
              rig_has_event(r, ": the server could not find the requested resource; this "
                               "volume needs an API server of Kubernetes 1.37"));
    api_lack(r, REQUESTS);
    rig_stop(r);
    api_delete(r, REQUESTS, meta_name(open_request(r)));
    rig_start(r, "");
    RIG_AWAIT(r, 10,
              rig_has_event(r, "PodCertificateRequest: the server could not find the "
                               "requested resource; this volume needs"));
    assert_int_equal(runtime_items(r, "sandboxes", "p")->len, 0);
    api_lack(r, NULL);
    issue(r, HOUR_S, HOUR_S);
    RIG_AWAIT(r, 2, rig_phase_is(r, "p", "Running"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_CASE(bundles_are_joined_without_repeats_and_followed),
        RIG_CASE(each_type_of_key_is_made_and_all_are_asked_for_at_once),
        RIG_CASE(a_certificate_is_renewed_with_a_new_key_and_its_delay_is_told),
        RIG_CASE(a_pod_waits_for_its_signer_and_asks_again_after_a_deletion),
        RIG_CASE(a_refusal_is_final_until_the_kubelet_restarts),
        RIG_CASE(a_restarted_kubelet_needs_no_signer_to_keep_a_pod_going),
        RIG_CASE(a_pod_waits_until_the_api_server_is_upgraded),
    };
    rig_isolate();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
