/* scene.h - a simulated world in which the scheduler binds the pods.
 *
 * What        Short ways to add nodes and pods, and to ask what became of a pod.
 * Callers     the tests of this folder.
 * Thread      one.
 */
#ifndef TESTS_CONTROLLERS_SCHEDULER_SCENE_H
#define TESTS_CONTROLLERS_SCHEDULER_SCENE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controllers/scheduler/scheduler.h"
#include "tests/controllers/world.h"

/* Its state is a world with the nodes n1 and n2 of 8 CPUs each, in the zones a and b. */
#define SCENE_TEST(test) cmocka_unit_test_setup_teardown(test, scene_set_up, scene_tear_down)
#define IN_ZONE(zone) "nodeSelector: {topology.kubernetes.io/zone: " zone "}"

struct world *scene_create(void);
int scene_set_up(void **state);
int scene_tear_down(void **state);

/* A pod with the label app=NAME. `spec` holds further fields in YAML. */
void scene_pod(struct world *w, const char *name, int cpus, const char *spec);
/* The pod's node, or else the message of its refusal, or "gone". */
const char *scene_outcome(const struct val *pod);
/* Run what is due now. The pod's outcome must then contain `part`, or be empty like it. */
#define expect_outcome(w, name, part) assert_string_equal(scene_look(w, name, part), part)
const char *scene_look(struct world *w, const char *name, const char *part);

#endif
