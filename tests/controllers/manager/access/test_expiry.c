/* test_expiry.c - tokens and certificate requests end on time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/controllers/world.h"

#define WORLD_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static int set_up(void **state)
{
    *state = WORLD_OF(&token_cleaner_controller, &bootstrap_signer_controller,
                      &legacy_token_cleaner_controller, &certificate_cleaner_controller);
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;
    world_destroy(&w);
    return 0;
}

#define HOUR_S INT64_C(3600)
#define DAY_S (24 * HOUR_S)

static const char request_pem[] =
    "-----BEGIN CERTIFICATE REQUEST-----\n"
    "MIGLMD8CAQAwDDEKMAgGA1UEAwwBYTAqMAUGAytlcAMhAAME1BsALsLKZh5NVm6u\n"
    "acoVQHhbFmUpsyl2gSgmUYutoAAwBQYDK2VwA0EANeigd4WpkSC7qle4UvrECoZQ\n"
    "9DMWs0da97nWha3rB3N/ed179oIKdJeVSsGv2cgLLSfxtXKJuSA1NqYgYUtjBw==\n"
    "-----END CERTIFICATE REQUEST-----\n";

static const char *encoded(struct world *w, const char *text)
{
    return str_base64(world_arena(w), slice_str(text), BASE64_PADDED);
}

static void a_bootstrap_token_signs_until_it_expires(void **state)
{
    struct world *w = *state;
    world_put(w, "{kind: ConfigMap, metadata: {name: cluster-info, namespace: kube-public}, data: "
                 "{kubeconfig: text}}");
    world_put(w,
              "{kind: Secret, metadata: {name: bootstrap-token-abcdef, namespace: kube-system}, "
              "type: bootstrap.kubernetes.io/token, data: {token-id: %s, token-secret: %s, "
              "usage-bootstrap-signing: %s, expiration: %s}}",
              encoded(w, "abcdef"), encoded(w, "0123456789abcdef"), encoded(w, "true"),
              encoded(w, "2026-01-02T00:00:00Z"));
    world_advance(w, DAY_S - 1);
    /* Computed with Python's hmac module. */
    assert_string_equal(world_column(w, "configmaps", "", "data.jws-kubeconfig-abcdef"),
                        "eyJhbGciOiJIUzI1NiIsImtpZCI6ImFiY2RlZiJ9.."
                        "v28Ea_KqmHOtFWksJ_4tbV6AFRNzMkrRUG_jsuLJz-4");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "configmaps", "", "data.jws-kubeconfig-abcdef"), "-");
    assert_string_equal(world_column(w, "secrets", "", "metadata.name"), "");
}

static void only_unused_generated_tokens_are_disabled_and_then_deleted(void **state)
{
    struct world *w = *state;
    world_options(w)->settings.access.unused_token_us = 365 * DAY_S * TIMESTAMP_SECOND;
    world_put(w, "{kind: ConfigMap, data: {since: '2025-01-01'}, metadata: {namespace: "
                 "kube-system, name: kube-apiserver-legacy-service-account-token-tracking}}");
    world_put(w, "{kind: ServiceAccount, metadata: {name: robot}, secrets: [{name: idle}, {name: "
                 "mounted}, {name: used}]}");
    for (const char *const *name = STRINGS("idle", "manual", "mounted", "used"); *name != NULL;
         name++) {
        world_put(w,
                  "{kind: Secret, type: kubernetes.io/service-account-token, metadata: {name: %s, "
                  "annotations: {kubernetes.io/service-account.name: robot}}}",
                  *name);
    }
    world_put(w, "{kind: Pod, metadata: {name: web}, spec: {volumes: [{name: v, secret: "
                 "{secretName: mounted}}]}}");
    const char *invalid = "kubernetes.io/legacy-token-invalid-since";
    world_advance(w, 364 * DAY_S);
    assert_int_equal(world_list(w, "secrets", invalid).n, 0);
    world_patch(w, "secrets/used",
                "{metadata: {labels: {kubernetes.io/legacy-token-last-used: '2026-12-31'}}}");
    world_advance(w, 363 * DAY_S);
    assert_string_equal(world_column(w, "secrets", invalid, "metadata.name"), "idle");
    world_advance(w, 6 * DAY_S);
    assert_string_equal(world_column(w, "secrets", "", "metadata.name"), "manual mounted used");
}

static void add_request(struct world *w, const char *name, const char *status)
{
    world_put(w,
              "{kind: CertificateSigningRequest, metadata: {name: %s}, status: {%s}, spec: "
              "{signerName: example.com/a, usages: [client auth], request: %s}}",
              name, status, encoded(w, request_pem));
}

static void settled_requests_stay_an_hour_and_others_a_day(void **state)
{
    struct world *w = *state;
    add_request(w, "pending", "");
    add_request(w, "unsigned", "conditions: [{type: Approved, status: 'True'}]");
    add_request(w, "denied", "conditions: [{type: Denied, status: 'True'}]");
    world_advance(w, HOUR_S - 1);
    assert_string_equal(world_column(w, "certificatesigningrequests", "", "metadata.name"),
                        "denied pending unsigned");
    world_advance(w, 23 * HOUR_S);
    assert_string_equal(world_column(w, "certificatesigningrequests", "", "metadata.name"),
                        "pending unsigned");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "certificatesigningrequests", "", "metadata.name"), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        WORLD_TEST(a_bootstrap_token_signs_until_it_expires),
        WORLD_TEST(only_unused_generated_tokens_are_disabled_and_then_deleted),
        WORLD_TEST(settled_requests_stay_an_hour_and_others_a_day),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
