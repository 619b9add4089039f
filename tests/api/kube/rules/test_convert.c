/* test_convert.c - an autoscaler loses nothing on its way through autoscaling/v1. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/rules/convert.h"
#include "api/kube/rules/rules.h"

#define JSON(...) kube_json_parse(*state, slice_str(#__VA_ARGS__), NULL)

static void an_autoscaler_survives_the_older_version(void **state)
{
    struct val *original = JSON({
        "apiVersion" : "autoscaling/v2",
        "metadata" : {"name" : "a"},
        "spec" : {
            "behavior" : {"scaleUp" : {"tolerance" : "50m"}},
            "metrics" : [
                {
                    "type" : "Object",
                    "object" : {
                        "describedObject" : {"kind" : "K", "name" : "n"},
                        "metric" : {"name" : "m"},
                        "target" : {"type" : "Value", "value" : "2"}
                    }
                },
                {
                    "type" : "External",
                    "external" : {
                        "metric" : {"name" : "m", "selector" : {}},
                        "target" : {"type" : "AverageValue", "averageValue" : "3"}
                    }
                },
                {
                    "type" : "Resource",
                    "resource" : {
                        "name" : "cpu",
                        "target" : {"type" : "Utilization", "averageUtilization" : 5}
                    }
                }
            ]
        },
        "status" : {
            "conditions" : [ {"type" : "AbleToScale", "status" : "True"} ],
            "currentMetrics" : [ {
                "type" : "Pods",
                "pods" : {"metric" : {"name" : "m"}, "current" : {"averageValue" : "1"}}
            } ]
        }
    });
    kube_apply_defaults(*state, KUBE_TYPE(autoscaling_v2_HorizontalPodAutoscaler), original);
    struct val *object = val_copy(*state, original);
    kube_convert(*state, object, "autoscaling/v2", "autoscaling/v1");
    assert_int_equal(val_int(object, "spec.targetCPUUtilizationPercentage"), 5);
    assert_int_equal(val_count(object, "metadata.annotations"), 4);
    kube_convert(*state, object, "autoscaling/v1", "autoscaling/v2");
    assert_string_equal((const char *)kube_json_encode(*state, object, NULL).data,
                        (const char *)kube_json_encode(*state, original, NULL).data);
}

static void a_malformed_annotation_is_ignored(void **state)
{
    struct val *object =
        JSON({"metadata" : {"annotations" : {"autoscaling.alpha.kubernetes.io/metrics" : "[7]"}}});
    kube_convert(*state, object, "autoscaling/v1", "autoscaling/v2");
    assert_false(val_has(object, "metadata.annotations"));
    assert_string_equal(val_str(val_first(val_at(object, "spec.metrics")), "resource.name"), "cpu");
}

int main(void)
{
    struct arena *a = xarena_create(4096);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(an_autoscaler_survives_the_older_version, a),
        cmocka_unit_test_prestate(a_malformed_annotation_is_ignored, a),
    };
    int n_failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return n_failed;
}
