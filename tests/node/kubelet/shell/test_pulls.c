/* test_pulls.c - which credentials reach the runtime for a pull, and in which order. */
#include "api/kube/object/words.h"
#include "tests/node/kubelet/host/scratch.h"
#include "tests/node/kubelet/shell/rig.h"

#define ALWAYS "imagePullPolicy: Always"
#define MISSING "Unable to retrieve some image pull secrets (absent, opaque)"

static const char *login(struct rig *r, const char *key, const char *user)
{
    return str_printf(r->a, "{\"auths\":{\"%s\":{\"username\":\"%s\"}}}", key, user);
}

static void add_secret(struct rig *r, const char *name, const char *type, const char *key)
{
    api_put(r, KUBE_RESOURCE(secrets),
            rig_yaml(r, "{metadata: {name: %s}, type: '%s', data: {.dockerconfigjson: '%s'}}", name,
                     type, str_base64(r->a, slice_str(login(r, key, name)), BASE64_PADDED)));
}

static const char *users_tried(struct rig *r)
{
    return words_join_at(r->a, val_get(r->runtime->calls, "PullImage"), "auth.username", ",");
}

static void secrets_come_before_the_files_of_the_node(void **state)
{
    struct rig *r = *state;
    add_secret(r, "wide", "kubernetes.io/dockerconfigjson", "docker.io");
    add_secret(r, "narrow", "kubernetes.io/dockerconfigjson", "docker.io/library/a");
    put_file(r->a, RIG_ROOT "/config.json", "{");
    put_file(r->a, RIG_ROOT "/.dockercfg", "{\"docker.io\":{\"username\":\"node\"}}");
    rig_start(r, "");
    fake_break(r->runtime, "PullImage", "", FAULT_FAILS);
    rig_add_pod(r, "p", "imagePullSecrets: [{name: wide}, {name: narrow}]", ALWAYS);
    RIG_AWAIT(r, 5, rig_has_event(r, "Failed to pull"));
    assert_string_equal(users_tried(r), "narrow,wide,node");
}

static void a_stale_docker_login_keeps_no_public_image_away(void **state)
{
    static const char *const files[] = {"/run/absent", "/run/first", "/run/second", NULL};
    struct rig *r = *state;
    put_file(r->a, files[1], login(r, "https://index.docker.io/v1/", "stale"));
    put_file(r->a, files[2], login(r, "docker.io", "unread"));
    rig_start(r, "");
    r->settings.docker_files = files;
    fake_break(r->runtime, "PullImage", "stale", FAULT_FAILS);
    rig_add_pod(r, "p", "", ALWAYS);
    RIG_AWAIT(r, 5, rig_phase_is(r, "p", "Running"));
    assert_string_equal(users_tried(r), "stale,");
}

static void a_file_in_the_root_directory_hides_docker_logins(void **state)
{
    static const char *const files[] = {"/run/personal", NULL};
    struct rig *r = *state;
    put_file(r->a, files[0], login(r, "docker.io", "person"));
    put_file(r->a, RIG_ROOT "/config.json", "{}");
    rig_start(r, "");
    r->settings.docker_files = files;
    rig_add_pod(r, "p", "", ALWAYS);
    RIG_AWAIT(r, 5, rig_phase_is(r, "p", "Running"));
    assert_int_equal(fake_count(r->runtime, "PullImage", "person"), 0);
}

static void an_unusable_secret_is_named_only_when_the_pull_fails(void **state)
{
    static const char secrets[] = "imagePullSecrets: [{name: absent}, {}, {name: opaque}]";
    struct rig *r = *state;
    add_secret(r, "opaque", "Opaque", "docker.io");
    rig_start(r, "");
    rig_add_pod(r, "p", secrets, ALWAYS);
    RIG_AWAIT(r, 5, rig_phase_is(r, "p", "Running"));
    assert_string_equal(users_tried(r), "");
    assert_false(rig_has_event(r, MISSING));
    fake_break(r->runtime, "PullImage", "", FAULT_FAILS);
    rig_add_pod(r, "q", secrets, ALWAYS);
    RIG_AWAIT(r, 5, rig_has_event(r, MISSING));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_CASE(secrets_come_before_the_files_of_the_node),
        RIG_CASE(a_stale_docker_login_keeps_no_public_image_away),
        RIG_CASE(a_file_in_the_root_directory_hides_docker_logins),
        RIG_CASE(an_unusable_secret_is_named_only_when_the_pull_fails),
    };
    rig_isolate();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
