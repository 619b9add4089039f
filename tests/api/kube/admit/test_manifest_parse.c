/* test_manifest_parse.c - which manifests a plugin's folder may hold. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/admit/manifest_parse.h"
#include "api/kube/object/words.h"

#define HEAD(kind) "apiVersion: admissionregistration.k8s.io/v1, kind: " kind
#define NAME(name) "metadata: {name: " name ".static.k8s.io}"
#define HOOKS(name, client)                                                                        \
    NAME(name)                                                                                     \
    ", webhooks: [{name: a.b.c, sideEffects: None, admissionReviewVersions: [v1], "                \
    "clientConfig: {" client "}}]"
#define URL "url: 'https://a'"
#define WEBHOOK(name) "{" HEAD("ValidatingWebhookConfiguration") ", " HOOKS(name, URL) "}"
#define POLICY(name, more)                                                                         \
    "{" HEAD("ValidatingAdmissionPolicy") ", " NAME(                                               \
        name) ", spec: {matchConstraints: "                                                        \
              "{resourceRules: [{apiGroups: [a], apiVersions: [v], operations: [CREATE], "         \
              "resources: [r]}]}, " more "}}"
#define TRUE "validations: [{expression: 'true'}]"
#define BINDING(name, more)                                                                        \
    "{" HEAD("ValidatingAdmissionPolicyBinding") ", " NAME(                                        \
        name) ", spec: {validationActions: "                                                       \
              "[Deny], policyName: p.static.k8s.io" more "}}"

struct row {
    const char *first, *second;
    const char *outcome; /* the names that are taken, or a part of the fault */
};

static void check_rows(struct manifest_kinds kinds, const struct row *rows, size_t n_rows)
{
    struct arena *a = xarena_create(0);
    for (const struct row *row = rows; row < rows + n_rows; row++) {
        struct val *files = val_new_map(a);
        val_add_nonempty(a, files, "1.yaml", row->first);
        val_add_nonempty(a, files, "2.yaml", row->second);
        struct val *all = NULL;
        const char *said = manifest_parse(a, kinds, files, &all);
        if (said == NULL) {
            said = str_printf(a, "took %s;%s.",
                              words_join_at(a, val_get(all, "main"), "metadata.name", " "),
                              words_join_at(a, val_get(all, "bindings"), "metadata.name", " "));
        }
        if (strstr(said, row->outcome) == NULL) {
            fail_msg("row %td: %s", row - rows, said);
        }
    }
    arena_destroy(&a);
}

static void webhooks_are_checked_strictly_and_sorted(void **state)
{
    (void)state;
    static const struct row rows[] = {
        {NULL, NULL, "took ;."},
        {"# only a comment\n---\n", NULL, "took ;."},
        {WEBHOOK("b"), WEBHOOK("a"), "took a.static.k8s.io b.static.k8s.io;."},
        {"\xEF\xBB\xBF" WEBHOOK("a") "\r\n---\r\n\r\n---\r\n" WEBHOOK("b"), NULL,
         " b.static.k8s.io;."},
        {"{apiVersion: v1, kind: List, items: [" WEBHOOK("a") "]}", NULL, "took a.static"},
        {"{" HEAD("ValidatingWebhookConfigurationList") ", items: [{" HOOKS("a", URL) "}]}", NULL,
         "took a.static"},
        {"{apiVersion: v1, kind: List, item: [" WEBHOOK("a") "]}", NULL, "unknown field \"item\""},
        {"{" HEAD("ValidatingWebhookConfigurationList") ", items: [1]}", NULL, "no object"},
        {WEBHOOK("a"), WEBHOOK("a"), "duplicate name, which 1.yaml has too"},
        {WEBHOOK("a"), "[", "2.yaml: yaml:"},
        {WEBHOOK("a") "\n---\n{a: 1, a: 2}", NULL, "already set"},
        {"{" HEAD("ValidatingWebhookConfiguration") ", metadata: {name: a}}", NULL, "name ending"},
        {"{" HEAD("ValidatingWebhookConfiguration") ", " NAME("a") ", webhook: []}", NULL,
         "unknown field \"webhook\""},
        {"{" HEAD("ValidatingWebhookConfiguration") ", " HOOKS("a", "url: 'http://a'") "}", NULL,
         "webhooks[0].clientConfig.url"},
        {"{" HEAD("ValidatingWebhookConfiguration") ", " HOOKS(
             "a", "service: {name: a, namespace: b}") "}",
         NULL, "not a service"},
        {"{" HEAD("MutatingWebhookConfiguration") ", " HOOKS("a", URL) "}", NULL,
         "does not belong"},
        {POLICY("p", TRUE), NULL, "does not belong"},
    };
    check_rows((struct manifest_kinds){.main = KUBE_RESOURCE(validatingwebhookconfigurations)},
               rows, ARRAY_LEN(rows));
}

static void policies_depend_on_nothing_outside_their_folder(void **state)
{
    (void)state;
    static const struct row rows[] = {
        {BINDING("p", ""), POLICY("p", TRUE), "took p.static.k8s.io;p.static.k8s.io."},
        {POLICY("p", TRUE), NULL, "took p.static.k8s.io;."},
        {BINDING("b", ""), POLICY("q", TRUE), "not in this directory"},
        {POLICY("p", "validations: [{expression: '1 +'}]"), NULL, "spec.validations[0].expression"},
        {POLICY("p", TRUE ", paramKind: {apiVersion: v1, kind: ConfigMap}"), NULL,
         "spec.paramKind"},
        {BINDING("b", ", paramRef: {name: a, parameterNotFoundAction: Deny}"), POLICY("p", TRUE),
         "spec.paramRef is not supported"},
        {WEBHOOK("a"), NULL, "does not belong"},
    };
    check_rows((struct manifest_kinds){KUBE_RESOURCE(validatingadmissionpolicies),
                                       KUBE_RESOURCE(validatingadmissionpolicybindings)},
               rows, ARRAY_LEN(rows));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(webhooks_are_checked_strictly_and_sorted),
        cmocka_unit_test(policies_depend_on_nothing_outside_their_folder),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
