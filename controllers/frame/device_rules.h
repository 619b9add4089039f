/* device_rules.h - which devices a DeviceTaintRule selects.
 *
 * What        An index of the rules by the driver and the pool that they name. A rule without a
 *             selector selects no device, and one with an empty selector selects all.
 * Callers     the scheduler, and the controller that evicts pods from tainted devices.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_FRAME_DEVICE_RULES_H
#define CONTROLLERS_FRAME_DEVICE_RULES_H

#include "controllers/frame/object_index.h"

/* For a `changed` function: add a cached rule to the index, or remove it. Accepts NULL. */
void device_rules_file(struct arena *a, struct object_index *index, const struct val *rule,
                       bool present);
/* The rules that select all devices of the pool, or one of them by name. */
struct objects device_rules_of_pool(struct arena *a, const struct object_index *index,
                                    const char *driver, const char *pool);
/* Whether a rule's selector matches the driver and pool, and whether it matches the device's name.
 * The rule selects a device if both hold. */
bool device_rule_selects_pool(const struct val *rule, const char *driver, const char *pool);
bool device_rule_selects_name(const struct val *rule, const char *device);

#endif
